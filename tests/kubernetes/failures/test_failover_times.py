"""Measures FAILOVERS failovers of each fault. With FAILOVER_DOCS, it writes the report into that directory.

A client on this host writes a row every few milliseconds. In single-master mode, a measurement is the longest time
without an acknowledged write between the fault and the full recovery. In multi-master mode, it is the longest gap
between two writes on the two other writers.
"""

import os
import re
import signal
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
from failover_report import FAULTS, Failover, percentile, write_report

from fixtures.commands import BackgroundProcess, run
from fixtures.kubernetes.clients import WriteLoad, ping_from_host
from fixtures.kubernetes.examples import running_example
from fixtures.kubernetes.kubectl import NAMESPACE, kubectl
from fixtures.kubernetes.operator_release import operator_kubectl, operator_leader, operator_log, operator_pods
from fixtures.kubernetes.provider import control_node
from fixtures.waiting import attempts, eventually, now_ms, wait_until

pytestmark = pytest.mark.local_cluster("can fail its nodes")

COUNT = int(os.environ.get("FAILOVERS") or 1)
REPORT_DIRECTORY = os.environ.get("FAILOVER_DOCS")


@pytest.fixture(scope="module")
def results():
    started, failovers = time.monotonic(), {}
    yield failovers
    if REPORT_DIRECTORY:
        assert failovers.keys() == FAULTS.keys(), "the report needs a result for every fault"
        write_report(Path(REPORT_DIRECTORY), failovers, minutes=int(time.monotonic() - started) // 60)


def check_times(results, fault, failovers):
    results[fault] = failovers
    times = [one.milliseconds for one in failovers]
    median, limits = percentile(times, 0.5), FAULTS[fault]
    print(f"{len(times)} failovers: median {median} ms, worst {max(times)} ms")
    # A few failovers say nothing about the median.
    assert median <= (limits.median_ms if len(times) >= 8 else limits.worst_ms)
    # Only a measurement for the report has an idle host.
    assert not REPORT_DIRECTORY or max(times) <= limits.worst_ms


def find_process(pod):
    uid = kubectl.field(f"pod/{pod}", "metadata.uid")
    for pid in run("pgrep", "-f", "^borealis-node instance").split():
        with suppress(OSError):
            if uid in Path(f"/proc/{pid}/cgroup").read_text().replace("_", "-"):
                return int(pid)
    pytest.fail(f"no process runs in the pod {pod}")


@contextmanager
def broken(fault, pod):
    """Breaks the pod, and after the block ends what would not end without help."""
    node = kubectl.node_of(pod)
    with ExitStack() as repair:
        match fault:
            case "delete":
                kubectl("delete", "pod", pod, "--wait=false")
            case "force":
                kubectl.force_delete_pod(pod)
            case "kill":
                os.kill(find_process(pod), signal.SIGKILL)
                # Kubernetes delays the restart of a container that crashes repeatedly.
                repair.callback(kubectl, "delete", "pod", pod, "--wait=false")
            case "pause":
                pid = find_process(pod)
                os.kill(pid, signal.SIGSTOP)
                repair.callback(os.kill, pid, signal.SIGCONT)
            case "cut":
                control_node("cut", node)
                repair.callback(control_node, "heal", node)
            case "node":
                control_node("kill", node)
                repair.callback(control_node, "start", node)
        yield


class StatusWatch(BackgroundProcess):
    """Follows the status of `shop` with one process. Polling it would take a third of the host's CPU time."""

    def __init__(self):
        fields = '{.status.epoch} {.status.writer} {.status.conditions[?(@.type=="Ready")].status}{"\\n"}'
        super().__init__("kubectl", "-n", NAMESPACE, "get", "auroracluster/shop", "--watch", "-o", f"jsonpath={fields}")

    def epoch_and_writer(self):
        """Requires that the cluster has been Ready for a second."""
        status = self.find(r"^(\d+) (\S+) True\n\Z")
        assert time.time() - Path(self.log.name).stat().st_mtime >= 1, "the status has just changed"
        return int(status[1]), status[2]

    def assert_recovered_after(self, epoch):
        # The name does not show a failover, because an instance that returns soon may be elected again.
        assert self.epoch_and_writer()[0] > epoch, "there is no new writer"


def assert_pods_respond(cluster):
    """Kubernetes and the operator report a lost node's pods as ready for some seconds, so this asks each pod."""
    urls = [f"http://{pod['status'].get('podIP', '')}:8080/readyz" for pod in cluster.pods() + operator_pods()]
    run("curl", "--fail", "--fail-early", "--silent", "--max-time", 1, *urls)


def move_writer(shop, status, *, to_leader):
    """Moves the writer onto the node of the operator's leader, or off it."""
    leader_node = operator_kubectl.node_of(operator_leader())
    epoch, writer = eventually(30, status.epoch_and_writer)
    suitable = [pod for pod in shop.pod_uids("instance") if (kubectl.node_of(pod) == leader_node) == to_leader]
    assert suitable, f"no instance is in the right place; the operator's leader is on {leader_node}"
    if writer not in suitable:
        shop.annotate(f"borealis.dev/failover-to={suitable[0]}")
        eventually(30, lambda: status.assert_recovered_after(epoch))


def measure_failover(shop, status, load, fault):
    epoch, writer = eventually(30, status.epoch_and_writer)
    started = now_ms()
    with broken(fault, writer):
        # These faults stop all writes at once, so an outage that has ended before is another one.
        since = now_ms() if fault in {"pause", "cut", "node"} else started
        try:
            wait_until(
                40, f"writes resume after {fault} of {writer}", lambda: load.longest_outage_ms(since) is not None
            )
        except AssertionError as error:
            error.add_note(f"{load.output[-500:]}\nThe endpoint leads to {kubectl.endpoint_targets('shop-cluster')}")
            error.add_note(operator_log()[-3000:])
            raise
    for attempt in attempts(120):
        with attempt:
            status.assert_recovered_after(epoch)
            assert_pods_respond(shop)
    return load.longest_outage_ms(started)


class TestSingleMaster:
    @pytest.fixture(scope="class")
    @staticmethod
    def shop():
        with running_example("single-master") as cluster:
            yield cluster

    @pytest.mark.parametrize("fault", ["delete", "force", "kill", "pause", "cut", "node"])
    def test_writes_resume_quickly(self, shop, results, fault):
        failovers = []
        with StatusWatch() as status, WriteLoad(shop) as load:
            for number in range(COUNT):
                # A third of the lost nodes take the operator's leader with them.
                loses_leader = fault in {"cut", "node"} and number % 3 == 0
                if fault in {"cut", "node"}:
                    move_writer(shop, status, to_leader=loses_leader)
                failovers.append(Failover(measure_failover(shop, status, load, fault), loses_leader))
            load.stop()
        check_times(results, fault, failovers)


def measure_writer_loss(orders, fault):
    uid = orders.pod_uids()["orders-0"]
    with (
        WriteLoad(orders, "orders-0") as first,
        WriteLoad(orders, "orders-1") as second,
        WriteLoad(orders, "orders-2") as third,
    ):
        with broken(fault, "orders-0"):
            wait_until(60, "orders-0 is missing", lambda: not orders.is_ready())
        for attempt in attempts(120):
            with attempt:
                orders.assert_ready()
                assert fault == "pause" or orders.pod_uids().get("orders-0", uid) != uid, "the pod is not replaced"
        eventually(60, lambda: ping_from_host(orders, "orders-0"))
        first.stop()
        gap_ms = max(second.stop().longest_gap_ms, third.stop().longest_gap_ms)
        failed_writes = re.findall(r"^(?:refused|broken) .*", second.output + third.output, re.MULTILINE)
    assert failed_writes == []
    return gap_ms


class TestMultiMaster:
    @pytest.fixture(scope="class")
    @staticmethod
    def orders():
        with running_example("multi-master") as cluster:
            yield cluster

    @pytest.mark.parametrize("fault", ["delete", "kill", "pause"])
    def test_other_writers_continue(self, orders, results, fault):
        failovers = [Failover(measure_writer_loss(orders, fault), loses_leader=False) for _ in range(COUNT)]
        check_times(results, f"multi-{fault}", failovers)
