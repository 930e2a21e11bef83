"""Clones and backtracks a cluster under load and faults to RESTORES random points in time, from FAULT_SEED."""

import os

import pytest

from fixtures.commands import run_with_progress
from fixtures.kubernetes.clients import checker_command
from fixtures.kubernetes.cluster import Cluster


@pytest.mark.usefixtures("namespace")
def test_restored_data_is_as_it_was():
    shop = Cluster.create("shop", instances=2, backtrackWindow="1h")
    shop.wait_until_restorable()
    seed = os.environ.get("FAULT_SEED")
    options = ["--count", os.environ.get("RESTORES") or 10, *(["--seed", seed] if seed else [])]
    run_with_progress(*checker_command("restore", shop), *options)
    shop.delete()
