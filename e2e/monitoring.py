"""Configures and queries a Prometheus for the group `monitoring` of run.sh.

usage: monitoring.py configure RULE_FILE < SERVICE_MONITORS_JSON
       monitoring.py query ADDRESS EXPRESSION
       monitoring.py dashboard ADDRESS FILE NAMESPACE CLUSTER START_UNIX_SECONDS
"""

import json
import math
import os
import re
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
META = "__meta_kubernetes_"
STEP = "2s"
RATE_INTERVAL = "20s"


def require_known_fields(value: dict[str, Any], *known: str) -> None:
    """Refuses a ServiceMonitor field that this script would otherwise ignore silently."""
    if unknown := value.keys() - known:
        sys.exit(f"monitoring.py cannot translate the ServiceMonitor fields {sorted(unknown)}")


def relabel_configs(selector: dict[str, Any], endpoint: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yields the target selection and the target labels that the Prometheus Operator derives from a ServiceMonitor."""

    def keep(source: str, value: str) -> dict[str, Any]:
        return {"action": "keep", "source_labels": [META + re.sub(r"\W", "_", source)], "regex": value}

    for name, value in selector["matchLabels"].items():
        yield keep(f"service_label_{name}", value)
    for expression in selector.get("matchExpressions", []):
        yield keep(f"service_labelpresent_{expression['key']}", {"Exists": "true"}[expression["operator"]])
    yield keep("endpoint_port_name", endpoint["port"])
    sources = {"namespace": "namespace", "service": "service_name", "pod": "pod_name", "job": "service_name"}
    for label, source in sources.items():
        yield {"source_labels": [META + source], "target_label": label}
    yield {"target_label": "endpoint", "replacement": endpoint["port"]}
    for rule in endpoint.get("relabelings", []):
        require_known_fields(rule, "action", "sourceLabels", "targetLabel")
        yield {"action": rule["action"], "source_labels": rule["sourceLabels"], "target_label": rule["targetLabel"]}


def scrape_config(monitor: dict[str, Any]) -> dict[str, Any]:
    metadata, spec = monitor["metadata"], monitor["spec"]
    [endpoint] = spec["endpoints"]
    require_known_fields(spec, "selector", "namespaceSelector", "endpoints")
    require_known_fields(endpoint, "port", "path", "interval", "honorLabels", "relabelings")
    namespaces = spec.get("namespaceSelector", {"matchNames": [metadata["namespace"]]})["matchNames"]
    return {
        "job_name": metadata["name"],
        "metrics_path": endpoint["path"],
        "scrape_interval": endpoint["interval"],
        "honor_labels": endpoint.get("honorLabels", False),
        "kubernetes_sd_configs": [
            {"role": "endpoints", "kubeconfig_file": os.environ["KUBECONFIG"], "namespaces": {"names": namespaces}}
        ],
        "relabel_configs": list(relabel_configs(spec["selector"], endpoint)),
    }


def configure(rule_file: str) -> None:
    """Prints a Prometheus configuration for the ServiceMonitors on standard input, which has one object per line."""
    monitors = [resource for resource in map(json.loads, sys.stdin) if resource["kind"] == "ServiceMonitor"]
    jobs = [scrape_config(monitor) for monitor in monitors]
    json.dump({"global": {"evaluation_interval": STEP}, "rule_files": [rule_file], "scrape_configs": jobs}, sys.stdout)


def request(address: str, path: str, parameters: dict[str, str]) -> Any:
    try:
        with HTTP.open(f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=30) as response:
            return json.load(response)["data"]
    except urllib.error.HTTPError as error:
        sys.exit(f"Prometheus refused {parameters}: {error.read().decode()}")
    except urllib.error.URLError as error:
        sys.exit(f"cannot reach Prometheus at {address}: {error.reason}")


def query(address: str, expression: str) -> None:
    """Prints the values of an instant query, and fails if there are none."""
    series = request(address, "query", {"query": expression})["result"]
    if not series:
        sys.exit(f"no result: {expression}")
    print(*(one["value"][1] for one in series))


def target_problems(address: str, target: dict[str, Any], expression: str, start: str) -> Iterator[str]:
    if target.get("instant"):
        series = request(address, "query", {"query": expression})["result"]
    else:
        window = {"start": start, "end": str(time.time()), "step": STEP}
        series = request(address, "query_range", {"query": expression, **window})["result"]
    samples = [sample for one in series for sample in one.get("values") or [one["value"]]]
    if not any(math.isfinite(float(value)) for _, value in samples):
        yield f"no data for {expression}"
    for label in re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]):
        if any(label not in one["metric"] for one in series):
            yield f"the legend's label {label} is missing from {expression}"


def check_dashboard(address: str, file: str, namespace: str, cluster: str, start: str) -> None:
    """Fails unless the dashboard's variables offer the cluster and every query returns a number for it."""
    dashboard = json.loads(Path(file).read_text())
    variables = {
        "namespace": namespace,
        "aurora_cluster": cluster,
        "__rate_interval": RATE_INTERVAL,
        "__range": f"{int(time.time()) - int(start)}s",
    }

    def expand(expression: str) -> str:
        return re.sub(r"\$(\w+)", lambda match: variables[match[1]], expression)

    problems = []
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = variable["query"].removeprefix("label_values(").removesuffix(")").rsplit(", ", 1)
            if variables[variable["name"]] not in request(
                address, f"label/{label}/values", {"match[]": expand(selector)}
            ):
                problems.append(f"the variable {variable['name']} does not offer the test's cluster")
    targets = [(panel["title"], target) for panel in dashboard["panels"] for target in panel.get("targets", [])]
    for title, target in targets:
        problems += [f"{title}: {text}" for text in target_problems(address, target, expand(target["expr"]), start)]
    if problems or not targets:
        sys.exit("\n".join(problems) or "the dashboard has no queries")
    print(f"{len(targets)} queries")


def main() -> None:
    match sys.argv[1:]:
        case ["configure", rule_file]:
            configure(rule_file)
        case ["query", address, expression]:
            query(address, expression)
        case ["dashboard", address, file, namespace, cluster, start]:
            check_dashboard(address, file, namespace, cluster, start)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
