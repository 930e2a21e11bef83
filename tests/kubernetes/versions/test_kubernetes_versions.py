"""Runs the smoke test and the kind quickstart on other versions of the local cluster, and without IPv4."""

import sys
from pathlib import Path

import pytest

from fixtures.commands import run_with_progress
from fixtures.kubernetes.provider import choose_provider, local_setting
from fixtures.paths import ROOT
from fixtures.tools import call_shell_function, skip_unless_ci


@pytest.fixture(autouse=True)
def kubernetes():
    """Replaces the shared Kubernetes, because each test starts its own."""
    if choose_provider() != "local":
        skip_unless_ci(
            "other versions of Kubernetes run only on tests/local-kubernetes, and without other directories of tests"
        )


def can_install_versions():
    return call_shell_function("tests/local-kubernetes/version.sh", "! can_install || echo yes") == "yes"


def run_smoke_test(**env):
    tests = [ROOT / "tests/kubernetes/core" / name for name in ("test_validation_cost.py", "test_small_example.py")]
    run_with_progress(sys.executable, "-m", "pytest", *tests, env=env)


def test_oldest_version():
    if not can_install_versions():
        skip_unless_ci("other versions of Kubernetes need micromamba on x86-64")
    run_smoke_test(KUBERNETES=local_setting("oldest"))


def test_version_that_is_built_from_source():
    version = local_setting("built")
    if not Path(local_setting("cache"), "kubernetes", version, "bin/kube").exists():
        pytest.skip(
            f"`KUBERNETES={version} tests/local-kubernetes/build.sh` takes fifteen minutes, and has not run on this host"
        )
    run_smoke_test(KUBERNETES=version)


def test_kind_quickstart_on_the_most_used_version():
    version = local_setting("most_used" if can_install_versions() else "KUBERNETES")
    run_with_progress(ROOT / "tests/docs/quickstart.sh", "stand-in", env={"KUBERNETES": version})


def test_ipv6_only():
    run_smoke_test(FAMILY="ipv6")
