"""examples/small.yaml as it is, which is also the smoke test for other versions of Kubernetes."""

import pytest

from fixtures.kubernetes.clients import ping_from_host, ping_from_pod
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl, resource
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.operations import wait_for_operation
from fixtures.kubernetes.updates import assert_server_side_apply_can_change_defaults
from fixtures.paths import EXAMPLES
from fixtures.waiting import attempts


def apply_example():
    kubectl("apply", "-f", EXAMPLES / "small.yaml")
    Cluster("small").wait_until_ready()


@pytest.fixture(scope="module")
def small():
    with clean_namespace():
        apply_example()
        yield Cluster("small")
        Cluster("small").delete()


def test_pod_connects_through_the_cluster_endpoint(small):
    ping_from_pod(small)


def test_host_connects_through_the_cluster_endpoint(small):
    small.expose()
    small.wait_until_ready()
    ping_from_host(small)


def test_server_side_apply_can_change_the_image(small):
    assert_server_side_apply_can_change_defaults(small)


def test_snapshot_completes(small):
    snapshot = resource("AuroraSnapshot", "example", cluster=small.name)
    kubectl.apply(snapshot)
    wait_for_operation(snapshot, "Completed", "Succeeded")
    kubectl.delete("aurorasnapshot/example", "--timeout=20s")


def test_cluster_applied_right_after_its_deletion_accepts_its_new_password(small):
    kubectl.delete(small.resource)
    apply_example()
    ping_from_pod(small)


@pytest.mark.usefixtures("small")
def test_claims_are_protected_from_pruning():
    for attempt in attempts(20):
        with attempt:
            assert "Prune=false" in str(kubectl.field("pvc/data-small-storage-0", "metadata.annotations"))
