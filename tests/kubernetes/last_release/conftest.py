import pytest

from fixtures.kubernetes.last_release import LastRelease
from fixtures.kubernetes.namespace import clean_namespace


@pytest.fixture(scope="session")
def loaded_release(tmp_path_factory):
    return LastRelease.load(tmp_path_factory.mktemp("release"))


@pytest.fixture
def release(loaded_release):
    """The test starts with the last release's operator, and upgrades it."""
    loaded_release.install_operator()
    with clean_namespace():
        yield loaded_release
