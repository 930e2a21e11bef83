"""A multi-master cluster routes around a lost writer, and moves it off a partitioned node."""

import pytest

from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.operator_release import operator_pods
from fixtures.kubernetes.provider import control_node
from fixtures.waiting import attempts, wait_for_value

WRITE = "CREATE TABLE IF NOT EXISTS t (n INT); INSERT INTO t VALUES (1)"


@pytest.fixture(scope="module")
def orders():
    with clean_namespace():
        yield Cluster.start(example_manifest("multi-master-one-host"))


def test_custom_endpoint_avoids_an_isolated_writer(orders):
    aurora("break", "isolate", "orders-0", "--for", "10m")
    try:
        wait_for_value(30, lambda: kubectl.endpoint_targets("orders-custom-all"), ["orders-1", "orders-2"])
    finally:
        aurora("break", "heal", "orders")
    orders.wait_until_ready()
    assert kubectl.endpoint_targets("orders-custom-all") == ["orders-0", "orders-1", "orders-2"]
    orders.sql(WRITE, "orders-custom-all", connect_timeout=2)


@pytest.mark.local_cluster("can partition a node")
def test_instance_leaves_a_partitioned_node(orders):
    # An operator pod that is cut off from the API server rightly logs errors.
    operator_nodes = {pod["spec"]["nodeName"] for pod in operator_pods()}
    candidates = [pod for pod in orders.pod_uids("instance") if kubectl.node_of(pod) not in operator_nodes]
    assert candidates, "every instance shares its node with an operator pod"
    pod, node, storage_pods = candidates[0], kubectl.node_of(candidates[0]), orders.pod_uids("storage")
    control_node("cut", node)
    try:
        for attempt in attempts(120):
            with attempt:
                assert kubectl.node_of(pod) != node
                orders.sql(WRITE, pod, connect_timeout=2)
        assert kubectl.events(f"NodeLost deleting pod {pod}")
        epoch = kubectl.node_status(pod)["epoch"]
    finally:
        control_node("heal", node)
    orders.wait_until_ready()
    assert orders.pod_uids("storage") == storage_pods
    orders.sql(WRITE, pod, connect_timeout=2)
    # The old process has kept running beside its replacement.
    assert kubectl.node_status(pod)["epoch"] == epoch, "the old process has displaced the new one"
