"""Checks that the binaries still offer the names that the last release's manual and help show.

usage: PYTHONPATH=tests python3 tests/interfaces/released.py [--record]
It checks the debug build against released.txt. For a release, --record replaces that file with the names of the debug
build and the manual.
"""

import json
import re
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import binaries

from fixtures.paths import BINARIES, ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator

RELEASED = Path(__file__).with_name("released.txt")


def command_lines(directory: Path) -> Iterator[str]:
    for program in binaries.PROGRAMS:
        for command, text in binaries.help_pages([program], directory):
            name = " ".join(command)
            yield f"cli {name}"
            for short, long in re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE):
                yield from (f"cli {name} {flag}" for flag in (short, long) if flag and long != "--help")
            yield from (f"env {program} {variable}" for variable in re.findall(r"\[env:\s+(\w+)", text))


def crd(directory: Path) -> Iterator[str]:
    for kind, version in binaries.crd_versions(directory).items():
        prefix = "" if kind == "AuroraCluster" else f"{kind} "
        yield from (prefix + line for line in crd_fields(version))


def crd_fields(version: dict[str, Any]) -> Iterator[str]:
    yield from (f"column {column['name']} {column['jsonPath']}" for column in version["additionalPrinterColumns"])
    for path, field in binaries.schema_fields(version["schema"]["openAPIV3Schema"]):
        yield f"crd {path} {field.get('type', 'any')}"
        yield from (f"crd {path} value {value}" for value in field.get("enum", []) if value is not None)
        if "default" in field and not isinstance(field["default"], dict):
            yield f"crd {path} default {json.dumps(field['default'])}"


def json_keys(value: Any, path: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        for key, child in value.items():
            yield f"{path}.{key}"
            yield from json_keys(child, f"{path}.{key}")
    elif isinstance(value, list):
        for child in value:
            yield from json_keys(child, f"{path}[]")


def responses(status: dict[str, Any]) -> Iterator[str]:
    documents = {"playground-status": status}
    for role, port in binaries.node_ports(status).items():
        yield from (f"metric {role} {metric.name} {metric.kind}" for metric in binaries.node_metrics(role, port))
        documents[f"{role}-status"] = json.loads(binaries.get(port, "/v1/status"))
    console_port = urlsplit(status["console"]).port or 80
    credentials = "{user}:{password}".format(**status["credentials"])
    documents["console-cluster"] = json.loads(binaries.get(console_port, "/v1/cluster", credentials))
    for name, document in documents.items():
        # The console embeds the nodes' status documents, which are listed on their own.
        yield from (f"json {name} {key}" for key in json_keys(document) if "[].status." not in key)


def running_cluster(directory: Path, released: set[str]) -> set[str]:
    """Returns the metrics and JSON keys. A new cluster fills in some keys late, so this waits for the released ones."""
    metrics = binaries.parse_metrics(binaries.operator_metrics(directory))
    offered = {f"metric operator {metric.name} {metric.kind}" for metric in metrics}
    expected = {line for line in released if line.startswith("json ")}
    with binaries.sample_cluster(directory) as status:
        deadline = time.monotonic() + binaries.TIMEOUT_SECONDS
        while True:
            offered.update(responses(status))
            if expected <= offered or time.monotonic() > deadline:
                return offered
            time.sleep(0.2)


def without_undocumented_keys(lines: set[str]) -> set[str]:
    """Removes the JSON keys whose names appear in no code span and no code block of the manual."""
    pages = (page for page in (ROOT / "docs").rglob("*.md") if page.parent.name not in ("rfcs", "internals"))
    code = re.findall(r"```.*?```|`[^`]*`", "\n".join(page.read_text() for page in pages), re.DOTALL)
    words = set(re.findall(r"\w+", " ".join(code)))
    return {line for line in lines if not line.startswith("json ") or set(re.findall(r"\.(\w+)", line)) <= words}


def main(directory: Path) -> None:
    released = set(RELEASED.read_text().splitlines())
    offered = {*command_lines(directory), *crd(directory), *running_cluster(directory, released)}
    if sys.argv[1:] == ["--record"]:
        RELEASED.write_text("".join(f"{line}\n" for line in sorted(without_undocumented_keys(offered))))
        return
    missing = sorted(released - offered)
    if missing:
        sys.exit("These released interfaces are gone:\n" + "\n".join(missing))
    print(f"all {len(released)} released interfaces are present")


if __name__ == "__main__":
    main(BINARIES)
