"""`kubectl aurora break keep-down`, `freeze` and `isolate` last for FAULT_HOLD_SECONDS, while the other writers continue."""

import json
import os

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.console import open_console
from fixtures.kubernetes.examples import running_example
from fixtures.kubernetes.failover import first_writer_broken, wait_for_outage
from fixtures.kubernetes.kubectl import aurora, aurora_status, kubectl
from fixtures.kubernetes.operator_release import operator_stopped
from fixtures.waiting import attempts, wait_until

SECONDS = int(os.environ.get("FAULT_HOLD_SECONDS") or 12)


@pytest.fixture(scope="module")
def orders():
    with running_example("multi-master") as cluster:
        yield cluster


@pytest.mark.usefixtures("orders")
def test_fault_needs_the_permission_to_exec(tmp_path):
    kubectl("create", "role", "no-exec", "--verb=*", "--resource=auroraclusters,pods")
    kubectl("create", "rolebinding", "no-exec", "--role=no-exec", "--user=developer")
    config = json.loads(kubectl("config", "view", "--minify", "--flatten", "-o", "json"))
    config["users"][0]["user"]["as"] = "developer"
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    with fails_with("pods/exec"):
        aurora("--kubeconfig", tmp_path / "kubeconfig", "break", "freeze", "orders-0")


def test_fault_is_visible_and_can_end_early(orders):
    aurora(
        "connect", "orders", "--", "-e", "ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT ON borealis_e2e SKIP 1000000"
    )
    aurora("break", "freeze", "orders-storage-2", "--for", "1h")
    for attempt in attempts(20):
        with attempt:
            assert "fault: orders-storage-2 is frozen until" in aurora_status("orders")
    assert "fault rule: " in aurora_status("orders")
    with open_console(orders) as console:
        assert '"fault":{"kind":"freeze"' in console.get("v1/cluster")
    assert kubectl.events("FaultStarted orders-storage-2 is frozen")

    aurora("connect", "orders", "--", "-e", "ALTER SYSTEM END SIMULATION")
    assert "orders-storage-2 is no longer frozen" in aurora("break", "heal", "orders").splitlines()
    wait_until(20, "an Event reports the end", lambda: kubectl.events("FaultEnded orders-storage-2"))
    orders.wait_until_ready()
    assert "fault" not in aurora("status", "orders")


def test_deleting_a_frozen_pod_ends_its_fault(orders):
    aurora("break", "freeze", "orders-2", "--for", "1h")
    kubectl("delete", "pod", "orders-2", "--timeout=15s")
    wait_until(30, "an Event reports the end", lambda: kubectl.events("FaultEnded orders-2"))
    orders.wait_until_ready()


def test_fault_ends_without_the_operator(orders):
    with first_writer_broken(orders, SECONDS, "keep-down", "orders-0") as load, operator_stopped():
        wait_for_outage(load, SECONDS)


@pytest.mark.parametrize(
    "fault",
    [
        "freeze orders-0",
        "isolate orders-0",
        "isolate orders-0 --direction inbound",
        "isolate orders-0 --direction outbound",
    ],
)
def test_fault_lasts_for_its_duration(orders, fault):
    with first_writer_broken(orders, SECONDS, *fault.split()):
        pass


def test_freeze_outlasts_a_restart_of_the_container(orders):
    with first_writer_broken(orders, SECONDS, "freeze", "orders-0", restarts=1):
        assert "killed the process" in aurora("break", "kill", "orders-0")


def test_zone_stays_down(orders):
    with first_writer_broken(orders, SECONDS, "keep-down", "orders", orders.field("status.instances")[0]["zone"]):
        pass
