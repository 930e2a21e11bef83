import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.volume_expansion import expansion_allowed, finish_expansion, requested_size, template_size
from fixtures.waiting import wait_for_value

pytestmark = pytest.mark.local_cluster("has volumes that the test can expand")


def test_size_that_the_storage_class_refuses_can_be_taken_back(shop):
    pods = shop.pod_uids()
    shop.patch(storage={"size": "20Gi"})
    shop.wait_for_condition("Resizing", reason="GrowthRefused", seconds=20)
    shop.patch(storage={"size": "1Gi"})
    shop.wait_for_condition("Resizing", "False", seconds=20)
    assert shop.pod_uids() == pods


def test_volumes_grow_without_a_restart_and_cannot_shrink(shop):
    pods, old_stateful_set = shop.pod_uids(), kubectl.field("statefulset/shop-storage", "metadata.uid")
    with expansion_allowed():
        shop.patch(storage={"size": "20Gi"})
        shop.wait_for_condition(
            "Resizing", reason="Growing", message="0 of 3 volumes have been expanded to 20Gi", seconds=60
        )
        assert [requested_size(claim) for claim in shop.claims()] == ["20Gi"] * 3
        finish_expansion(shop, "20Gi")
        wait_for_value(30, lambda: template_size("shop-storage"), "20Gi")
        shop.wait_for_condition("Resizing", "False", seconds=20)
    # A claim template is immutable, so a new StatefulSet adopts the pods.
    wait_for_value(20, lambda: kubectl.field("statefulset/shop-storage", "status.readyReplicas"), 3)
    assert kubectl.field("statefulset/shop-storage", "metadata.uid") != old_stateful_set
    assert shop.pod_uids() == pods
    assert "frames" not in str(kubectl.field("service/shop-storage", "metadata.annotations"))
    wait_for_value(20, lambda: shop.field("status.storage.size"), "20Gi")
    with fails_with("storage.size cannot be less"):
        shop.patch(storage={"size": "10Gi"})
