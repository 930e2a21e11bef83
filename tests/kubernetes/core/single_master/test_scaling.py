from fixtures.kubernetes.clients import ping_from_pod
from fixtures.kubernetes.kubectl import kubectl
from fixtures.waiting import wait_for_value


def test_scaling_adds_and_removes_instances_without_restarting_the_others(shop):
    pods = shop.pod_uids("instance")
    try:
        kubectl("scale", shop.resource, "--replicas=4")
        shop.wait_until_ready()
        ping_from_pod(shop, "shop-3")
        kubectl("scale", shop.resource, "--replicas=2")
        shop.wait_until_ready()
        wait_for_value(60, lambda: kubectl.names("service/shop-3", "pod/shop-3"), [])
        wait_for_value(30, lambda: shop.pod_uids("instance"), {name: pods[name] for name in ("shop-0", "shop-1")})
    finally:
        kubectl("scale", shop.resource, "--replicas=3")
