"""An idle cluster stops its instances, and a connection resumes it."""

import time

import pytest

from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.operator_release import OPERATOR_LABEL, install_operator, operator_kubectl, uninstall_operator
from fixtures.waiting import attempts, eventually, wait_for_value, wait_until

pytestmark = pytest.mark.usefixtures("namespace")


def create_cluster(**spec):
    return Cluster.create("nap", instances=2, autoPause={"after": "4s"}, **spec)


def query(nap, service, statements="SELECT id FROM kept"):
    """Makes one attempt, so that any error of the connection fails the test."""
    return nap.sql(statements, service, connect_timeout=90)


def wait_for_stage(nap, stage, seconds=60):
    wait_for_value(seconds, lambda: nap.field("status.autoPause.stage"), stage)


def wait_until_paused(nap):
    for attempt in attempts(90):
        with attempt:
            assert nap.field("status.autoPause.stage") == "Paused"
            assert nap.pod_uids("instance") == {}
    assert nap.field("status.phase") == "AutoPaused"
    assert nap.condition("Ready").status == "True"
    assert nap.condition("Degraded").status == "False"


def assert_open_transaction_prevents_a_pause(nap, service):
    eventually(60, lambda: query(nap, service, "CREATE TABLE IF NOT EXISTS kept (id INT PRIMARY KEY)"))
    pods = nap.pod_uids("instance")
    query(nap, service, "BEGIN; INSERT INTO kept VALUES (7); DO SLEEP(10); COMMIT")
    assert nap.pod_uids("instance") == pods


def read_activator():
    return kubectl.field("endpointslice/nap-cluster", "metadata.annotations")["borealis.dev/activator"]


def test_single_master_cluster_pauses_and_resumes(subtests):
    nap = create_cluster(backtrackWindow="1h", users=[{"name": "web"}], endpoints={"reports": {"onlyReaders": True}})
    assert_open_transaction_prevents_a_pause(nap, "nap-cluster")
    with subtests.test("a connection during the pause succeeds"):
        wait_for_stage(nap, "Pausing")
        assert query(nap, "nap-cluster") == "7"
    wait_until_paused(nap)

    with subtests.test("a restart of the operator does not resume it"):
        activator = read_activator()
        operator_kubectl.delete("pods", "-l", OPERATOR_LABEL)
        wait_until(60, "the new leader holds the endpoint", lambda: read_activator() != activator)
        wait_until_paused(nap)
    with subtests.test("a snapshot does not resume it"):
        nap.annotate("borealis.dev/snapshot=asleep")
        wait_for_value(60, lambda: list(nap.snapshots()), ["asleep"])
        assert nap.field("status.autoPause.stage") == "Paused"
    with subtests.test("a custom endpoint resumes it"):
        assert query(nap, "nap-custom-reports", "SELECT id, @@innodb_read_only FROM kept") == "7 1"
    with subtests.test("a connection while the pods stop succeeds"):
        wait_for_stage(nap, "Paused")
        assert query(nap, "nap-cluster-ro") == "7"
    assert nap.field("status.lastFailover") is None, "a resume is not a failover"

    with subtests.test("a backtrack works while it is paused"):
        query(nap, "nap-cluster", "INSERT INTO kept VALUES (8)")
        wait_until_paused(nap)
        nap.annotate("borealis.dev/backtrack-to=asleep")
        wait_until(120, "the backtrack has ended", lambda: kubectl.events("Backtracked"))
        wait_until_paused(nap)
        assert query(nap, "nap-cluster") == "7"
    with subtests.test("a failover request resumes it"):
        wait_until_paused(nap)
        nap.annotate("borealis.dev/failover-to=")
        wait_for_value(90, lambda: nap.field("status.lastFailover.reason"), "Resigned")

    with subtests.test("uninstalling the operator resumes it"):
        nap.patch(autoPause={"after": "30s"})
        wait_for_stage(nap, "Active", 90)
        wait_for_stage(nap, "Paused", 120)
        uninstall_operator()
        assert query(nap, "nap-cluster") == "7"
    install_operator()
    nap.delete()


def test_multi_master_cluster_pauses_and_resumes(subtests):
    nap = create_cluster(mode="MultiMaster", realism={"resumeSeconds": 10})
    assert_open_transaction_prevents_a_pause(nap, "nap-0")
    with subtests.test("a connection during the pause succeeds"):
        wait_for_stage(nap, "Pausing")
        assert query(nap, "nap-1") == "7"
    with subtests.test("an instance endpoint resumes it in the simulated time"):
        wait_until_paused(nap)
        started = time.monotonic()
        assert query(nap, "nap-1", "SELECT id, @@aurora_server_id FROM kept") == "7 nap-1"
        assert time.monotonic() - started >= 10
    with subtests.test("disabling auto-pause resumes it"):
        wait_until_paused(nap)
        nap.patch(autoPause=None)
        nap.wait_until_ready()
        for attempt in attempts(30):
            with attempt:
                assert nap.field("status.autoPause") is None
                assert kubectl.names("endpointslice/nap-0") == [], "Kubernetes must route the endpoint again"
        assert query(nap, "nap-0") == "7"
    nap.delete()
