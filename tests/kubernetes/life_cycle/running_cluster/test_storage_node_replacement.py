import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.operator_release import operator_kubectl, operator_leader
from fixtures.kubernetes.provider import control_node
from fixtures.waiting import wait_for_value


@pytest.mark.usefixtures("shop")
def test_unknown_storage_node_cannot_be_replaced():
    with fails_with("shop-storage-7"):
        aurora("replace", "shop-storage-7")


@pytest.mark.local_cluster("can power off a node")
def test_storage_node_of_a_lost_machine_moves_to_a_new_volume(shop):
    # The operator's leader stays up, so that the test is about the database alone.
    leader_node = operator_kubectl.node_of(operator_leader())
    pod = next(pod for pod in shop.pod_uids("storage") if kubectl.node_of(pod) != leader_node)
    node = kubectl.node_of(pod)
    control_node("kill", node)
    try:
        wait_for_value(
            30, lambda: [one["name"] for one in shop.field("status.storage.nodes") if not one["voting"]], [pod]
        )
        # Until then, Kubernetes may schedule the new pod on the lost node again.
        kubectl("wait", "--for=condition=Ready=Unknown", f"node/{node}", "--timeout=90s")
        aurora("replace", pod)
        assert kubectl.node_of(pod) != node
        wait_for_value(30, lambda: aurora("connect", "-c", "shop", "--", "-Ne", "SELECT COUNT(*) FROM kept"), "3")
    finally:
        control_node("start", node)
        kubectl("wait", "--for=condition=Ready", f"node/{node}", "--timeout=60s")
    shop.wait_until_ready()
