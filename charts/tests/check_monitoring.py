"""Checks the alerts and the dashboard against their tests, the troubleshooting page and the metrics reference."""

import json
import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parents[1]
MONITORING = ROOT / "charts/borealis-operator/monitoring"


def alert_problems(rules: str) -> Iterator[str]:
    alerts = dict(re.findall(r"- alert: (\w+)\n(.*?)(?=- alert: |\Z)", rules, re.DOTALL))
    tests = "".join(path.read_text() for path in TESTS.glob("*-alerts.yaml"))
    sections = set(re.findall(r"^### (Borealis\w+)$", (ROOT / "docs/troubleshooting.md").read_text(), re.MULTILINE))
    listed = set(
        re.findall(r"^\| \[(Borealis\w+)\]", (ROOT / "docs/operations/monitoring.md").read_text(), re.MULTILINE)
    )
    if not alerts:
        yield "alerts.yaml has no alerts"
    for name, rule in alerts.items():
        if f"runbook: docs/troubleshooting.md#{name.lower()}\n" not in rule:
            yield f"the runbook of {name} does not name its section"
        if not re.search(rf"alertname: {name}\s+exp_alerts:\s+- exp_labels", tests):
            yield f"{name} has no test in which it fires"
        if not re.search(rf"alertname: {name},?\s+exp_alerts: \[\]", tests):
            yield f"{name} has no test in which it does not fire"
    for page, names in (("docs/troubleshooting.md", sections), ("docs/operations/monitoring.md", listed)):
        yield from (f"{page} lacks the alert {name}" for name in sorted(alerts.keys() - names))
        yield from (f"{page} describes the unknown alert {name}" for name in sorted(names - alerts.keys()))


def metric_problems(path: Path) -> Iterator[str]:
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    documented = {
        name + suffix
        for name, kind in re.findall(r"^\| `(\w+)` \| (\w+) \|", reference, re.MULTILINE)
        for suffix in (("_bucket", "_sum", "_count") if kind == "histogram" else ("",))
    }
    used = set(re.findall(r"\bborealis_(?:node|operator)_\w+", path.read_text()))
    if not used:
        yield f"{path.name} uses no metrics"
    yield from (f"{path.name} uses {name}, which docs/reference/metrics.md lacks" for name in sorted(used - documented))


def dashboard_problems(dashboard: str) -> Iterator[str]:
    panels = json.loads(dashboard)["panels"]
    if len({panel["id"] for panel in panels}) != len(panels):
        yield "two panels of the dashboard have the same id"
    for panel in panels:
        for target in panel.get("targets", []):
            if re.search(
                r'borealis_\w+\b(?!\{namespace="\$namespace", aurora_cluster="\$aurora_cluster")', target["expr"]
            ):
                yield f"a query of the panel {panel['title']!r} is not restricted to the selected cluster"


def main() -> None:
    rules, dashboard = MONITORING / "alerts.yaml", MONITORING / "dashboard.json"
    problems = [*alert_problems(rules.read_text()), *dashboard_problems(dashboard.read_text())]
    for path in (rules, dashboard, ROOT / "docs/operations/monitoring.md", ROOT / "docs/troubleshooting.md"):
        problems += metric_problems(path)
    if problems:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
