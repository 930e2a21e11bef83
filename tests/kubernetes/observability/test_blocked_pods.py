"""If pods or volumes are blocked, the conditions give Kubernetes' reason, and the remedy that they name works."""

import json
import re
import shlex

import pytest

from fixtures.commands import fails_with, run
from fixtures.kubernetes.cluster import THREE_NODES, Cluster, cluster_manifest
from fixtures.kubernetes.images import IMAGE
from fixtures.kubernetes.kubectl import aurora_status, kubectl
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.volume_expansion import expansion_allowed, finish_expansion, requested_size, template_size
from fixtures.waiting import attempts, wait_for_value

UNSCHEDULABLE = {"nodeSelector": {"absent": "label"}}


def wait_until_blocked(cluster, reason, text, condition="Ready"):
    cluster.wait_for_condition(condition, reason=reason, message=re.escape(text), seconds=60)


@pytest.mark.usefixtures("namespace")
def test_status_has_the_command_that_removes_pending_claims_of_a_deleted_cluster():
    cluster = Cluster("classless")
    cluster.apply(storage={**THREE_NODES, "storageClassName": "absent"})
    wait_until_blocked(cluster, "VolumeNotBound", 'storageclass.storage.k8s.io "absent" not found')
    kubectl.delete(cluster.resource)
    cluster.apply(backtrackWindow="1h")
    wait_until_blocked(cluster, "VolumeNotBound", "pod/classless-storage-2")
    run(*shlex.split(re.search(r"kubectl delete [^`\n]*", aurora_status("classless"))[0]))
    cluster.wait_until_ready()


@pytest.fixture(scope="module")
def shop():
    """A ResourceQuota rejects the pods at first."""
    with clean_namespace():
        kubectl("create", "quota", "blocked", "--hard=limits.memory=100Gi")
        cluster = Cluster("shop")
        cluster.apply(backtrackWindow="1h")
        wait_until_blocked(cluster, "PodCreationRefused", "must specify limits.memory")
        limits = {"resources": {"limits": {"memory": "512Mi"}}}
        cluster.patch(instanceTemplate=limits, storageTemplate=limits)
        cluster.wait_until_ready()
        kubectl.delete("quota/blocked")
        yield cluster


def test_unschedulable_pod_is_reported(shop):
    shop.patch(instanceTemplate=UNSCHEDULABLE)
    wait_until_blocked(shop, "PodUnschedulable", "node affinity/selector")
    shop.patch(instanceTemplate={"nodeSelector": None})
    shop.wait_until_ready()


def test_wrong_image_is_reported_and_the_archive_follows_its_correction(shop):
    # The name is invalid, so the kubelet contacts no registry.
    shop.patch(image="localhost/Invalid:name")
    wait_until_blocked(shop, "ImagePullFailed", "InvalidImageName")
    wait_until_blocked(shop, "ArchiveTrouble", "cannot pull the image of pod shop-storage-log-0", "Backtrack")
    shop.patch(image=IMAGE)
    for attempt in attempts(90):
        with attempt:
            assert kubectl.field("pod/shop-storage-log-0", "spec.containers")[0]["image"] == IMAGE
            shop.assert_restorable()
    shop.wait_until_ready()


@pytest.mark.local_cluster("has volumes that the test can expand")
def test_excessive_size_can_be_lowered_and_the_archive_grows(shop):
    shop.wait_for_condition("Updating", "False", seconds=60)
    pods = shop.pod_uids()
    with expansion_allowed():
        for storage, archive_size in (
            ({"size": "200Ti"}, "400Ti"),
            ({"size": "20Gi"}, "40Gi"),
            ({"archiveSize": "50Gi"}, "50Gi"),
        ):
            shop.patch(storage=storage)
            wait_for_value(30, lambda: requested_size("pvc/data-shop-storage-log-0"), archive_size)
        finish_expansion(shop, "50Gi")
        wait_for_value(30, lambda: template_size("shop-storage-log"), "50Gi")
        wait_for_value(30, lambda: kubectl.field("statefulset/shop-storage-log", "status.readyReplicas"), 1)
        shop.wait_for_condition("Resizing", "False", seconds=30)
    assert shop.pod_uids() == pods
    # The API server compares a new size with the status.
    wait_for_value(30, lambda: shop.field("status.storage.archiveSize"), "50Gi")
    with fails_with("archiveSize cannot be less"):
        shop.patch(storage={"archiveSize": "45Gi"})


def test_clone_reports_a_deleted_source_and_keeps_its_time(shop):
    """This deletes the source, so it must be the last test."""
    copy, bootstrap = Cluster("copy"), {"pointInTime": {"cluster": "shop"}}
    copy.apply(bootstrap=bootstrap, storageTemplate=UNSCHEDULABLE)
    wait_until_blocked(copy, "PodUnschedulable", "node affinity/selector")
    kubectl.delete(shop.resource)
    wait_until_blocked(copy, "SourceUnavailable", "shop was deleted")

    # The manifest lacks the time that the operator has filled in.
    spec_time, status_time = copy.field("spec.bootstrap.pointInTime.time"), copy.field("status.bootstrapTime")
    assert spec_time
    assert status_time
    kubectl(
        "replace",
        "-f",
        "-",
        stdin=json.dumps(cluster_manifest("copy", instances=1, storage=THREE_NODES, bootstrap=bootstrap)),
    )
    assert copy.field("status.bootstrapTime") == status_time
    wait_for_value(30, lambda: copy.field("spec.bootstrap.pointInTime.time"), spec_time)
    with fails_with("bootstrap cannot change"):
        copy.patch(bootstrap={"pointInTime": {"time": "2020-01-01T00:00:00Z"}})
