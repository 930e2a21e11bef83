"""Every instance has an endpoint, and the others continue when one fails."""

import base64

import pytest

from fixtures.kubernetes.clients import WriteLoad, ping_from_host, ping_from_pod
from fixtures.kubernetes.examples import running_example
from fixtures.kubernetes.failover import first_writer_broken, writes_continue
from fixtures.kubernetes.kubectl import aurora, aurora_unchecked, kubectl, start_aurora
from fixtures.kubernetes.watch import assert_watch_has_moved
from fixtures.waiting import eventually


@pytest.fixture(scope="module")
def orders():
    with running_example("multi-master") as cluster:
        yield cluster


@pytest.mark.parametrize("instance", ["orders-0", "orders-1", "orders-2"])
def test_pod_and_host_connect_to_an_instance(orders, instance):
    ping_from_pod(orders, instance)
    ping_from_host(orders, instance)


@pytest.mark.usefixtures("orders")
def test_there_is_no_cluster_endpoint():
    assert kubectl.names("service", "orders-cluster") == []


def test_writes_continue_when_another_instance_is_deleted(orders):
    with writes_continue(orders):
        kubectl("delete", "pod", "orders-1", "--wait=false")


def test_writes_continue_when_another_instance_is_force_deleted(orders):
    with writes_continue(orders):
        kubectl.force_delete_pod("orders-2")


def test_writes_continue_while_another_instance_is_kept_down(orders):
    with first_writer_broken(orders, 4, "keep-down", "orders-0"):
        pass


def test_watch_continues_on_the_next_writer_after_a_crash(orders):
    instances = ("orders-2", "orders-0")
    with start_aurora("watch", "orders", *instances) as watch, WriteLoad(orders, *instances) as plain_client:
        eventually(30, lambda: watch.find("writing to orders-2"))
        aurora("break", "kill", "orders-2")
        assert_watch_has_moved(watch, plain_client, "orders-0")


@pytest.mark.local_cluster("lets this host reach a Service's address")
def test_watch_connects_directly_only_to_a_verified_server(orders):
    def watch():
        result = aurora_unchecked("watch", "orders", "orders-0", "--duration", "1s")
        assert result.stdout.endswith("Lost rows: 0\n"), result.stderr
        return result.stdout + result.stderr

    def set_ca(certificate):
        kubectl.patch("secret/orders-admin", {"data": {"ca.crt": base64.b64encode(certificate.encode()).decode()}})

    assert "port-forward" not in watch()
    original_ca = orders.credentials()["ca.crt"]
    set_ca(kubectl.field("configmap/kube-root-ca.crt", "data")["ca.crt"])
    try:
        assert "port-forward" in watch()
    finally:
        set_ca(original_ca)
