"""Starts the back end for each file of tests. A file may set PLAYGROUND_OPTIONS."""

from collections.abc import Iterator

import pytest
from backends import BACKEND


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "slow_on_kubernetes: runs on Kubernetes only in the group rds_full")


@pytest.fixture(scope="module", autouse=True)
def playground(request: pytest.FixtureRequest) -> Iterator[None]:
    BACKEND.start(*getattr(request.module, "PLAYGROUND_OPTIONS", ()))
    yield
    BACKEND.stop()
