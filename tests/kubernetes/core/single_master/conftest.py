"""The tests of this directory share the single-master example."""

import pytest

from fixtures.kubernetes.examples import running_example


@pytest.fixture(scope="package")
def shared_cluster():
    with running_example("single-master") as cluster:
        yield cluster


@pytest.fixture
def shop(shared_cluster):
    shared_cluster.wait_until_ready()
    return shared_cluster
