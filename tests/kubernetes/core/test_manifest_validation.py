"""The API server refuses invalid manifests, and the operator reports what it cannot create."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import THREE_NODES, Cluster, cluster_manifest
from fixtures.kubernetes.kubectl import NAMESPACE, kubectl
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.operator_release import helm
from fixtures.paths import CHARTS


@pytest.fixture(scope="module")
def existing():
    with clean_namespace():
        cluster = Cluster("fixed")
        cluster.apply()
        yield cluster


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ({"instances": 0}, "instances must be between 1 and 16"),
        ({"instances": 17}, "instances must be between 1 and 16"),
        ({"storage": {"nodes": 4}}, "storage.nodes must be 3 or 6"),
        ({"promotionTiers": {"wrong-1": 16}}, "promotionTiers values must be between 0 (promoted first) and 15"),
        ({"promotionTiers": {"other-1": 1}}, "promotionTiers keys must be instance names"),
        ({"replicas": 3}, 'unknown field "spec.replicas"'),
        ({"mode": "Multi"}, 'supported values: "SingleMaster", "MultiMaster"'),
    ],
)
def test_invalid_spec_is_refused(spec, error):
    with fails_with(error):
        kubectl.apply(cluster_manifest("wrong", **spec))


def test_mode_cannot_change(existing):
    with fails_with("mode cannot change"):
        existing.apply(mode="MultiMaster")


def test_number_of_storage_nodes_cannot_change(existing):
    with fails_with("storage.nodes cannot change"):
        existing.apply(storage={"nodes": 6, "size": "1Gi"})


def test_cluster_chart_is_accepted():
    manifest = helm("template", "--kube-version", "1.29.0", "chart", CHARTS / "aurora-cluster", "-n", NAMESPACE)
    assert "auroracluster" in kubectl("apply", "--dry-run=server", "-f", "-", stdin=manifest)


@pytest.mark.usefixtures("existing")
def test_service_of_another_application_is_left_alone():
    kubectl("create", "service", "clusterip", "taken-storage", "--clusterip=None")
    version = kubectl.field("service/taken-storage", "metadata.resourceVersion")
    cluster = Cluster("taken")
    cluster.apply()
    cluster.wait_for_condition("Ready", message="Service taken-storage", seconds=30)
    assert kubectl.names("statefulsets,secrets", "-l", cluster.label) == []
    kubectl.delete(cluster.resource)
    assert kubectl.field("service/taken-storage", "metadata.resourceVersion") == version


@pytest.mark.usefixtures("existing")
def test_missing_storage_class_is_reported():
    cluster = Cluster("classless")
    cluster.apply(storage={**THREE_NODES, "storageClassName": "absent"})
    cluster.wait_for_condition(
        "Ready", reason="VolumeNotBound", message='storageclass.storage.k8s.io "absent" not found', seconds=60
    )
    assert cluster.condition("Resizing").reason == "VolumeNotBound"
