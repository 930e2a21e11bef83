"""The two back ends of the RDS API, behind the one interface that the contract suite uses.

The playground is the default. tests/kubernetes/serverless selects Kubernetes by setting BOREALIS_API_NAMESPACE.
"""

import base64
import json
import os
import re
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pymysql

from fixtures.playground import Playground

if TYPE_CHECKING:
    from collections.abc import Iterator

TIMEOUT_SECONDS = 120


def run(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS).stdout


class PlaygroundBackend:
    name = "playground"
    api_port = 4566
    access_key = ("test", "test")

    @property
    def playground(self) -> Playground:
        return Playground(Path(os.environ["BOREALIS_PLAYGROUND_DIR"]), timeout_seconds=TIMEOUT_SECONDS)

    def start(self, *options: str) -> None:
        self.options = options
        self.playground.up("--aws", str(self.api_port), *options, port=None)

    def stop(self) -> None:
        self.playground.down()

    def restart_api(self) -> None:
        self.playground.down("--keep-data")
        self.start(*self.options)

    def connect(self, host: str, port: int, **options: object) -> pymysql.Connection:
        return pymysql.connect(host=host, port=port, **options)

    def control(self, request: object) -> dict:
        """Sends a control request to the first cluster."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.playground.directory / "control.sock"))
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())

    def spec(self) -> dict:
        """Returns the spec of the cluster `shop`."""
        return json.loads((self.playground.directory / "playground.json").read_text())["spec"]

    def set_idle_time(self, after: str) -> None:
        """Makes `shop` pause sooner than the RDS API allows."""
        assert "done" in self.control({"set_auto_pause": after})

    def leftovers(self) -> list[str]:
        """Returns the storage of clusters that still exists."""
        return [str(path) for path in self.playground.directory.rglob("*-storage-0")]


class KubernetesBackend:
    name = "kubernetes"

    def __init__(self, api_namespace: str, namespace: str) -> None:
        self.api_namespace, self.namespace, self.forwarded = api_namespace, namespace, ExitStack()
        with socket.create_server(("127.0.0.1", 0)) as unused:
            self.api_port = unused.getsockname()[1]
        secret = self.get("secret", "borealis-aws")["data"]
        self.access_key = tuple(
            base64.b64decode(secret[key]).decode() for key in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
        )

    def kubectl(self, *arguments: str) -> str:
        return run("kubectl", "-n", self.namespace, *arguments)

    def get(self, *arguments: str) -> dict:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def patch_spec(self, cluster: str, spec: dict) -> None:
        self.kubectl("patch", "auroracluster", cluster, "--type", "merge", "-p", json.dumps({"spec": spec}))

    @contextmanager
    def forward(self, namespace: str, target: str, ports: str) -> Iterator[int]:
        command = ["kubectl", "-n", namespace, "port-forward", "--address", "127.0.0.1", target, ports]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                listening = re.search(r"127\.0\.0\.1:(\d+)", process.stdout.readline())
                if not listening:
                    raise pymysql.err.OperationalError(2003, f"cannot forward a port to {target}")
                yield int(listening[1])
            finally:
                process.kill()

    def start(self, *_playground_options: str) -> None:
        api = self.forward(self.api_namespace, "deployment/borealis-aws", f"{self.api_port}:4566")
        self.forwarded.enter_context(api)

    def stop(self) -> None:
        self.forwarded.close()

    def restart_api(self) -> None:
        self.stop()
        for action in (["restart"], ["status", "--timeout=60s"]):
            run("kubectl", "-n", self.api_namespace, "rollout", *action, "deployment/borealis-aws")
        self.start()

    @contextmanager
    def connect(self, host: str, port: int, **options: object) -> Iterator[pymysql.Connection]:
        """Connects to a pod behind the Service that `host` names. Services cannot be reached from outside kind."""
        service, namespace, *_ = host.split(".")
        assert namespace == self.namespace
        slices = self.get("endpointslices", "-l", f"kubernetes.io/service-name={service}")["items"]
        endpoints = [endpoint for one in slices for endpoint in one.get("endpoints") or []]
        pods = [one["targetRef"]["name"] for one in endpoints if one["conditions"].get("ready", True)]
        if not pods:
            raise pymysql.err.OperationalError(2003, f"{host} has no endpoints")
        with (
            self.forward(self.namespace, f"pod/{pods[0]}", f":{port}") as local_port,
            pymysql.connect(host="127.0.0.1", port=local_port, **options) as connection,
        ):
            yield connection

    def spec(self) -> dict:
        return self.get("auroracluster", "shop")["spec"]

    def set_idle_time(self, after: str) -> None:
        self.patch_spec("shop", {"autoPause": {"after": after}})

    def leftovers(self) -> list[str]:
        kinds = "auroraclusters,statefulsets,pvc"
        pods = self.kubectl("get", "pods", "-l", "app.kubernetes.io/name=borealis", "-o", "name")
        return (self.kubectl("get", kinds, "-o", "name") + pods).split()


API_NAMESPACE = os.environ.get("BOREALIS_API_NAMESPACE")
BACKEND = (
    KubernetesBackend(API_NAMESPACE, os.environ["BOREALIS_CLUSTER_NAMESPACE"]) if API_NAMESPACE else PlaygroundBackend()
)
