"""The NetworkPolicy of the cluster's chart. Kubernetes keeps enforcing policies after this test."""

import socket

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.clients import ClientPod, ping_from_pod
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.console import assert_console_works
from fixtures.kubernetes.kubectl import NAMESPACE, aurora, kubectl
from fixtures.kubernetes.operator_release import helm
from fixtures.kubernetes.provider import local_cluster
from fixtures.paths import CHARTS
from fixtures.waiting import wait_until


def reaches_storage_node():
    try:
        socket.create_connection((kubectl.field("pod/shop-storage-0", "status.podIP"), 7400), timeout=2).close()
    except OSError:
        return False
    return True


@pytest.mark.local_cluster("is known to enforce NetworkPolicies")
@pytest.mark.usefixtures("namespace")
def test_policy_admits_only_the_cluster_the_operator_and_listed_clients():
    values = "instances=2,storage.nodes=3,networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.may=connect"
    helm("install", "shop", CHARTS / "aurora-cluster", "-n", NAMESPACE, "--set", values)
    shop = Cluster("shop")
    shop.wait_until_ready()
    assert reaches_storage_node()
    local_cluster("policies")
    wait_until(20, "the storage node's port is closed to this host", lambda: not reaches_storage_node())

    # New pods reach each other, and the operator reaches them.
    kubectl.delete("pods", "-l", shop.label)
    shop.wait_until_ready()
    ClientPod(shop, "ping", "shop-cluster", labels={"may": "connect"}).finish()
    with fails_with("Could not connect"):
        ping_from_pod(shop)

    # A replica forwards writes.
    aurora("connect", shop.writer, "--", "-Ne", "CREATE TABLE app.forwarded (id INT PRIMARY KEY)")
    write = "SET aurora_replica_read_consistency = 'SESSION'; INSERT INTO app.forwarded VALUES (1); SELECT COUNT(*) FROM app.forwarded"
    assert aurora("connect", shop.first_replica(), "--", "-Ne", write) == "1"
    assert_console_works(shop)
    helm("uninstall", "shop", "-n", NAMESPACE)
    shop.delete()
