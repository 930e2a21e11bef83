"""Reads the public interfaces from built binaries: command lines, the CRD, metrics and JSON responses."""

import base64
import json
import os
import re
import socket
import subprocess
import time
import urllib.error
import urllib.request
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from fixtures.playground import Playground

if TYPE_CHECKING:
    from collections.abc import Iterator

PROGRAMS = ("borealis-node", "kubectl-aurora", "borealis-operator")
TIMEOUT_SECONDS = 60
# Other variables would show up in the help.
ENVIRONMENT = {"PATH": os.environ["PATH"], "COLUMNS": "100"}
MANIFEST = """
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata: {name: sample}
spec: {instances: 2, backtrackWindow: 1h, storage: {nodes: 3}}
"""
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(command: list[str], directory: Path) -> subprocess.CompletedProcess[str]:
    """Runs one of PROGRAMS."""
    binary = "borealis-operator" if command[0] == "kubectl-aurora" else command[0]
    return subprocess.run(
        command,
        executable=directory / binary,
        env=ENVIRONMENT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )


def output(command: list[str], directory: Path) -> str:
    result = run(command, directory)
    if result.returncode != 0:
        raise SystemExit(f"{' '.join(command)} failed: {result.stderr}")
    return result.stdout


def help_pages(command: list[str], directory: Path) -> Iterator[tuple[list[str], str]]:
    """Yields the help of a command and of all its visible subcommands."""
    text = output([*command, "--help"], directory)
    yield command, text
    listing = re.search(r"^Commands:\n((?: .*\n)+)", text, re.MULTILINE)
    for name in re.findall(r"^  ([a-z][\w-]*)", listing[1] if listing else "", re.MULTILINE):
        if name != "help":
            yield from help_pages([*command, name], directory)


def crd_versions(directory: Path) -> dict[str, dict[str, Any]]:
    """Returns the served version of each kind's CRD. AuroraCluster is read as released scripts read it."""
    definitions = json.loads(output(["borealis-operator", "crd", "--all"], directory))["items"]
    definitions.append(json.loads(output(["borealis-operator", "crd"], directory)))
    return {crd["spec"]["names"]["kind"]: crd["spec"]["versions"][0] for crd in definitions}


def schema_fields(schema: dict[str, Any], path: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields the path and schema of each field below an OpenAPI schema."""
    for name, field in schema.get("properties", {}).items():
        child = f"{path}.{name}".removeprefix(".")
        yield child, field
        yield from schema_fields(field, child)
    for key, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(key), dict):
            yield from schema_fields(schema[key], path + suffix)


def get(port: int, path: str, credentials: str = "") -> str:
    """Returns a page from a local port, retrying until the server is up."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}")
    if credentials:
        request.add_header("Authorization", f"Basic {base64.b64encode(credentials.encode()).decode()}")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                return str(response.read().decode())
        except urllib.error.URLError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


@contextmanager
def sample_cluster(directory: Path) -> Iterator[dict[str, Any]]:
    """Runs a small cluster, and yields its status."""
    with TemporaryDirectory() as work:
        playground = Playground(Path(work, "data"), directory / "borealis-node", ENVIRONMENT, TIMEOUT_SECONDS)
        with playground.running(manifest=MANIFEST):
            yield playground.status()


def node_ports(status: dict[str, Any]) -> dict[str, int]:
    """Returns the HTTP port of one node of each role."""
    ports = {instance["role"]: instance["http"] for instance in status["instances"]}
    return {
        "writer": ports["writer"],
        "replica": ports["reader"],
        "storage": status["storage"][0]["http"],
        "archive": status["archive"]["http"],
    }


def operator_metrics(directory: Path) -> str:
    """Starts the operator against a local socket that never responds, and returns its metrics page."""
    with TemporaryDirectory() as work, socket.create_server(("127.0.0.1", 0)) as api_server:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        kubeconfig = {
            "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{api_server.getsockname()[1]}"}}],
            "contexts": [{"name": "c", "context": {"cluster": "c"}}],
            "current-context": "c",
        }
        Path(work, "config").write_text(json.dumps(kubeconfig))
        arguments = ["--image=none", "--identity=none", "--lease-namespace=none", f"--http=127.0.0.1:{port}"]
        command = [str(directory / "borealis-operator"), "run", *arguments]
        with subprocess.Popen(command, env={"KUBECONFIG": f"{work}/config"}, stderr=subprocess.DEVNULL) as operator:
            try:
                return get(port, "/metrics")
            finally:
                operator.kill()


@dataclass(frozen=True, order=True)
class Metric:
    name: str
    kind: str
    description: str


def parse_metrics(page: str) -> set[Metric]:
    declarations = re.findall(r"^# HELP (\S+) (.*)\n# TYPE \1 (\w+)", page, re.MULTILINE)
    return {
        Metric(name + "_total" * (kind == "counter"), kind, description.rstrip(".") + ".")
        for name, description, kind in declarations
    }


def node_metrics(role: str, port: int) -> set[Metric]:
    """Returns a node's metrics. A replica exports its lag only after it has measured one."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while "replica_lag" not in (page := get(port, "/metrics")) and role == "replica" and time.monotonic() < deadline:
        time.sleep(0.05)
    return parse_metrics(page)
