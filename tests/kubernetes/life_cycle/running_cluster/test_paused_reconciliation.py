from fixtures.kubernetes.clients import ping_from_pod
from fixtures.kubernetes.kubectl import kubectl
from fixtures.waiting import attempts


def test_paused_operator_changes_only_the_endpoints(shop):
    writer = shop.writer
    shop.annotate("borealis.dev/paused=true")
    try:
        shop.wait_for_condition("Updating", reason="Paused", seconds=20)
        kubectl("scale", "statefulset/shop", "--replicas=3")
        kubectl("delete", "pod", writer, "--wait=false")
        for attempt in attempts(30):
            with attempt:
                assert shop.writer != writer
                ping_from_pod(shop)
        assert kubectl.field("statefulset/shop", "spec.replicas") == 3, "the operator has changed the StatefulSet back"
    finally:
        shop.annotate("borealis.dev/paused-")
    for attempt in attempts(60):
        with attempt:
            assert kubectl.field("statefulset/shop", "spec.replicas") == 2
            assert shop.pod_uids("instance").keys() == {"shop-0", "shop-1"}
            shop.assert_ready()
