"""`helm upgrade` of the operator restarts no database pod, and the new operator manages the old clusters."""

import pytest

from fixtures.kubernetes.clients import create_load_table
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.failover import wait_for_new_writer, writes_continue, writes_resume
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.last_release import wait_until_adopted
from fixtures.kubernetes.operator_release import install_operator
from fixtures.kubernetes.updates import assert_server_side_apply_can_change_defaults
from fixtures.waiting import wait_until


def read_pods_and_templates():
    """A changed pod template shows in the StatefulSet's revision, even if the operator has not replaced a pod yet."""
    label = ("-l", "app.kubernetes.io/name=borealis")
    pods = {
        pod["metadata"]["name"]: (
            pod["metadata"]["uid"],
            [one["restartCount"] for one in pod["status"]["containerStatuses"]],
        )
        for pod in kubectl.items("pods", *label)
    }
    templates = {
        one["metadata"]["name"]: (one["metadata"]["uid"], one["status"]["updateRevision"])
        for one in kubectl.items("statefulsets", *label)
    }
    assert pods
    return pods, templates


@pytest.mark.own_image
def test_operator_upgrade_leaves_the_clusters_running(release):
    shop, orders = release.start_example("single-master"), Cluster.start(release.example("multi-master"))
    with_archive = release.example("small")
    with_archive["spec"]["backtrackWindow"] = "1h"
    small = Cluster.start(with_archive)
    small.wait_until_restorable()
    before = read_pods_and_templates()

    def assert_pods_are_unchanged():
        for cluster in (shop, orders, small):
            wait_until_adopted(cluster)
            cluster.wait_until_ready()
        assert read_pods_and_templates() == before

    install_operator("--reuse-values")
    assert_pods_are_unchanged()
    assert_server_side_apply_can_change_defaults(small)
    small.annotate("borealis.dev/snapshot=upgraded")
    wait_until(60, "small lists the snapshot", lambda: "upgraded" in small.snapshots())
    for manifest in (release.example("single-master"), release.example("multi-master"), with_archive):
        kubectl.apply(manifest)
    assert_pods_are_unchanged()
    small.wait_until_restorable()

    create_load_table(orders)
    with writes_continue(orders):
        kubectl("delete", "pod", "orders-1", "--wait=false")
    writer = shop.writer
    with writes_resume(shop):
        kubectl("delete", "pod", writer, "--wait=false")
        wait_for_new_writer(shop, writer, "Resigned")
