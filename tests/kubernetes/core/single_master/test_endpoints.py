import pytest

from fixtures.kubernetes.clients import ping_from_host, ping_from_pod


@pytest.mark.parametrize("service", ["shop-cluster", "shop-cluster-ro", "shop-1"])
def test_pod_connects(shop, service):
    ping_from_pod(shop, service)


@pytest.mark.parametrize("service", ["shop-cluster", "shop-cluster-ro"])
def test_host_connects(shop, service):
    ping_from_host(shop, service)
