"""Runs the RDS API's contract suite, which the playground also passes."""

import json
import sys
from urllib.parse import urlsplit

import pytest

from fixtures.commands import run_with_progress
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import NAMESPACE, OPERATOR_NAMESPACE, kubectl
from fixtures.kubernetes.operator_release import install_operator
from fixtures.paths import ROOT, TARGET
from fixtures.tools import call_shell_function

SUITE = ROOT / "tests/playground/aws"
INNER_ADDRESS = "127.0.0.1:6443"


@pytest.fixture
def rds_api(namespace):  # noqa: ARG001 - The API must be uninstalled before the namespace is cleaned.
    install_operator(
        "--set",
        f"aws.enabled=true,aws.namespace={NAMESPACE},aws.template.storage.nodes=3,aws.template.storage.size=1Gi",
    )
    yield
    for name in kubectl.names("auroraclusters"):
        Cluster(name.partition("/")[2]).patch(deletionProtection=False)
    install_operator()


def run_isolated(directory, *command, env):
    """Runs a command in a network namespace that reaches only the Kubernetes API server, so that it cannot reach Amazon."""
    config = json.loads(kubectl("config", "view", "--minify", "--flatten", "-o", "json"))
    cluster = config["clusters"][0]["cluster"]
    server = urlsplit(cluster["server"])
    cluster.setdefault("tls-server-name", server.hostname)
    cluster["server"] = f"https://{INNER_ADDRESS}"
    (directory / "kubeconfig").write_text(json.dumps(config))
    bridge, socket = (sys.executable, SUITE / "bridge.py"), directory / "socket"
    isolate = ("bash", "-c", '. "$0/skip.sh"; . "$0/alone.sh"; alone "$@"', ROOT / "tests/fixtures")
    run_with_progress(
        *(
            *bridge,
            socket,
            f"{server.hostname}:{server.port or 443}",
            *isolate,
            *bridge,
            INNER_ADDRESS,
            socket,
            *command,
        ),
        env={**env, "KUBECONFIG": str(directory / "kubeconfig"), "CI": "true"},
    )


@pytest.mark.usefixtures("rds_api")
def test_contract_suite_passes(tmp_path_factory):
    programs = call_shell_function("tests/playground/aws/client.sh", f"client_python '{TARGET}'")
    env = {
        "AWS_EC2_METADATA_DISABLED": "true",
        "BOREALIS_API_NAMESPACE": OPERATOR_NAMESPACE,
        "BOREALIS_CLUSTER_NAMESPACE": NAMESPACE,
    }
    options = ("-q", "-x", "--tb=short", "-p", "no:cacheprovider")
    run_isolated(tmp_path_factory.mktemp("rds"), f"{programs}/pytest", *options, SUITE / "test_contract.py", env=env)
