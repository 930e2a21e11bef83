"""The consistency checker breaks a cluster at random for FAULT_SECONDS, from FAULT_SEED."""

import os

import pytest

from fixtures.commands import run_with_progress
from fixtures.kubernetes.clients import checker_command
from fixtures.kubernetes.cluster import Cluster, example_manifest


@pytest.mark.usefixtures("namespace")
@pytest.mark.parametrize("example", ["single-master", "multi-master"])
def test_no_write_is_lost_and_no_read_is_wrong(example):
    cluster = Cluster.start(example_manifest(example))
    seed = os.environ.get("FAULT_SEED")
    options = ["--seconds", os.environ.get("FAULT_SECONDS") or 30, *(["--seed", seed] if seed else [])]
    run_with_progress(*checker_command("kubernetes", cluster), *options)
    cluster.delete()
