"""Assertions for the comparisons that end at their first difference."""

import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def wait_until(condition: Callable[[], object], what: str, seconds: int = 180) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.1)


def require_equal(found: object, expected: object, what: str) -> None:
    if isinstance(found, dict) and isinstance(expected, dict):
        for key in found.keys() | expected.keys():
            require_equal(found.get(key), expected.get(key), f"{what}, {key}")
    elif found != expected:
        ours, theirs = repr(found), repr(expected)
        common = next((at for at, (a, b) in enumerate(zip(ours, theirs, strict=False)) if a != b), 0)
        start = max(0, common - 100)
        raise SystemExit(f"{what}: found {ours[start:]:.400}, expected {theirs[start:]:.400}")
