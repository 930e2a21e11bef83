"""Starts the back end for each file of tests. A file may set PLAYGROUND_OPTIONS."""

from collections.abc import Iterator

import pytest
from backends import BACKEND


@pytest.fixture(scope="module", autouse=True)
def playground(request: pytest.FixtureRequest) -> Iterator[None]:
    BACKEND.start(*getattr(request.module, "PLAYGROUND_OPTIONS", ()))
    yield
    BACKEND.stop()
