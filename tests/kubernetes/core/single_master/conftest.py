"""The tests of this directory share the single-master example."""

import pytest

from fixtures.kubernetes.clients import create_load_table
from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.namespace import clean_namespace


@pytest.fixture(scope="package")
def shared_cluster():
    with clean_namespace():
        cluster = Cluster.start(example_manifest("single-master"))
        create_load_table(cluster)
        yield cluster
        cluster.delete()


@pytest.fixture
def shop(shared_cluster):
    shared_cluster.wait_until_ready()
    return shared_cluster
