"""Starts Kubernetes and the operator once for all tests."""

import os
import signal

import pytest

from fixtures.kubernetes.images import load_test_images
from fixtures.kubernetes.kubectl import NAMESPACE, kubectl
from fixtures.kubernetes.namespace import clean_namespace, create_namespace, describe_namespace
from fixtures.kubernetes.operator_release import install_operator, operator_leader, uninstall_operator
from fixtures.kubernetes.provider import choose_provider, is_local, running_kubernetes
from fixtures.paths import BINARIES
from fixtures.waiting import eventually


def pytest_configure():
    # A time limit ends the run with SIGTERM, and the fixtures must still clean up.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_runtest_setup(item):
    if (marker := item.get_closest_marker("local_cluster")) and not (is_local() or choose_provider() == "local"):
        pytest.skip(f"only tests/local-kubernetes {marker.args[0]}")
    if item.get_closest_marker("own_image") and os.environ.get("BOREALIS_IMAGE"):
        pytest.skip("BOREALIS_IMAGE has no other versions")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.failed and os.environ.get("KUBECONFIG"):
        report.sections.append((f"Namespace {NAMESPACE}", describe_namespace()))
    return report


@pytest.fixture(scope="session", autouse=True)
def kubernetes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("kubernetes")
    (directory / "kubectl-aurora").symlink_to(BINARIES / "borealis-operator")
    # kubectl and Kubernetes spend much of their CPU time in garbage collection.
    os.environ |= {"PATH": f"{directory}:{os.environ['PATH']}", "GOGC": "400"}
    is_temporary = choose_provider() != "existing"
    with running_kubernetes(directory):
        load_test_images()
        create_namespace()
        install_operator()
        eventually(30, operator_leader)
        yield
        if not is_temporary:
            kubectl("delete", "namespace", NAMESPACE, "--timeout=180s")
            uninstall_operator()


@pytest.fixture
def namespace():
    """For a test that creates its own clusters. A cluster that several tests share has `clean_namespace` in its fixture."""
    with clean_namespace():
        yield
