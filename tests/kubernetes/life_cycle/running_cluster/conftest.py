"""The tests of this directory change one running cluster."""

import pytest

from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.namespace import clean_namespace

AVOID_NOISY_PODS = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "noisy"}}}
STORAGE_TEMPLATE = {
    "priorityClassName": "databases",
    "imagePullSecrets": [{"name": "registry"}],
    "topologySpreadConstraints": [
        {"topologyKey": "topology.kubernetes.io/zone", "maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}
    ],
    "affinity": {
        "podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": AVOID_NOISY_PODS}]
        }
    },
}


@pytest.fixture(scope="package")
def shared_cluster():
    kubectl.apply(
        {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": "databases"},
            "value": 1000,
        }
    )
    with clean_namespace():
        cluster = Cluster.create(
            "shop", instances=2, parameters={"innodb_flush_log_at_trx_commit": "2"}, storageTemplate=STORAGE_TEMPLATE
        )
        cluster.sql("CREATE TABLE kept (id INT PRIMARY KEY); INSERT INTO kept VALUES (1), (2), (3)")
        yield cluster
        cluster.delete()


@pytest.fixture
def shop(shared_cluster):
    shared_cluster.wait_until_ready()
    return shared_cluster
