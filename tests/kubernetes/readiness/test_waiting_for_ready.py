"""Queries a cluster right after Helm 3, Helm 4 and `kubectl wait` have returned, WAITS times each."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures.kubernetes.cluster_chart import ChartRelease, find_helm, init_sql
from fixtures.kubernetes.kubectl import kubectl

STATE = "SELECT SUM(n), @@global.wait_timeout, @@log_bin, LEFT(VERSION(), 3) FROM app.t"
MODES = ("SingleMaster", "MultiMaster")


def change_and_query(release):
    endpoints = ("0", "1") if release.values["mode"] == "MultiMaster" else ("cluster", "cluster-ro", "0", "1")
    release.deploy(bootstrap=init_sql("first"), parameters={"wait_timeout": 100})
    release.assert_answers(STATE, "1 100 0 8.0", *endpoints)
    release.deploy(parameters={"wait_timeout": 200, "binlog_format": "ROW"})
    release.assert_answers(STATE, "1 200 1 8.0", *endpoints)
    release.deploy(bootstrap=init_sql("first", "second"), engineVersion="8.4")
    release.assert_answers(STATE, "3 200 1 8.4", *endpoints)


@pytest.mark.usefixtures("namespace")
@pytest.mark.parametrize("mode", [MODES[run % 2] for run in range(int(os.environ.get("WAITS") or 2))])
def test_query_sees_the_data_the_parameters_and_the_engine_version(mode):
    # The threads must not install these at the same time.
    for version in (3, 4):
        find_helm(version)
    first = "CREATE TABLE t (n INT PRIMARY KEY); DO SLEEP(2); INSERT INTO t VALUES (1)"
    kubectl.put_config_map("scripts", {"first": first, "second": "INSERT INTO t VALUES (2)"})
    releases = [
        ChartRelease(tool, tool, {"mode": mode, "deleteVolumes": True}) for tool in ("helm3", "helm4", "kubectl")
    ]
    with ThreadPoolExecutor(len(releases)) as pool:
        list(pool.map(change_and_query, releases))
    for release in releases:
        release.uninstall()
    for release in releases:
        release.cluster.wait_until_volumes_are_deleted()
