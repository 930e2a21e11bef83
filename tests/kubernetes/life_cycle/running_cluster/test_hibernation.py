from fixtures.kubernetes.clients import ping_from_pod
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.waiting import attempts, wait_for_value


def test_hibernated_cluster_has_no_pods_and_returns_with_its_rows(shop):
    shop.patch(hibernated=True)
    try:
        wait_for_value(90, lambda: shop.field("status.phase"), "Hibernated")
        assert shop.pod_uids() == {}
        assert kubectl.names("endpointslices", "-l", "endpointslice.kubernetes.io/managed-by=borealis-operator") == []
    finally:
        shop.patch(hibernated=False)
    shop.wait_until_ready()
    for attempt in attempts(30):
        with attempt:
            assert aurora("connect", "-c", "shop", "--", "-Ne", "SELECT COUNT(*) FROM kept") == "3"
            ping_from_pod(shop)
