"""AuroraSnapshot and AuroraBacktrack."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl, resource
from fixtures.kubernetes.operations import wait_for_operation
from fixtures.waiting import wait_for_value, wait_until


@pytest.mark.parametrize(
    ("manifest", "error"),
    [
        (resource("AuroraSnapshot", "scheduled-2026-12-24-03-00", cluster="shop"), "reserved for scheduled snapshots"),
        (resource("AuroraBacktrack", "wrong", cluster="shop"), "exactly one of time and snapshot"),
        (resource("AuroraBacktrack", "wrong", cluster="shop", time="5m"), "time must be a UTC timestamp"),
    ],
)
def test_invalid_operation_is_refused(manifest, error):
    with fails_with(error):
        kubectl.apply(manifest)


@pytest.mark.usefixtures("namespace")
def test_operations_wait_for_their_cluster_and_run_once():
    initial = resource("AuroraSnapshot", "initial", cluster="shop")
    kubectl.apply(initial)
    wait_for_operation(initial, "Pending", "ClusterNotFound")
    with fails_with("spec cannot change"):
        kubectl.apply(resource("AuroraSnapshot", "initial", cluster="other"))
    shop = Cluster.create("shop", instances=2, backtrackWindow="1h")
    wait_for_operation(initial, "Completed", "Succeeded")

    shop.sql("CREATE TABLE operations (id INT PRIMARY KEY); INSERT INTO operations VALUES (1)")
    snapshot = resource("AuroraSnapshot", "one-row", cluster="shop", deletionPolicy="Delete")
    kubectl.apply(snapshot)
    wait_for_operation(snapshot, "Completed", "Succeeded")
    shop.sql("INSERT INTO operations VALUES (2)")

    # A failed backtrack does not block the next one.
    failing = resource("AuroraBacktrack", "nowhere", cluster="shop", snapshot="missing")
    backtrack = resource("AuroraBacktrack", "undo", cluster="shop", snapshot="one-row")
    kubectl.apply(failing)
    kubectl.apply(backtrack)
    wait_for_operation(failing, "Failed", "Refused")
    wait_for_operation(backtrack, "Completed", "Succeeded")
    shop.wait_until_ready()
    wait_for_value(30, lambda: shop.sql("SELECT id FROM operations"), "1")

    shop.sql("INSERT INTO operations VALUES (3)")
    kubectl.delete("aurorabacktrack/undo", "--timeout=20s")
    kubectl.apply(backtrack)
    wait_for_operation(backtrack, "Completed", "AlreadyCompleted")

    kubectl.delete("aurorasnapshots", "initial", "one-row", "--timeout=20s")
    wait_until(30, "the policy Delete has deleted the snapshot", lambda: "one-row" not in shop.snapshots())
    assert "initial" in shop.snapshots(), "the default policy must keep the snapshot"
    kubectl.apply(snapshot)
    wait_for_operation(snapshot, "Deleted", "SnapshotDeleted")
    assert shop.sql("SELECT GROUP_CONCAT(id ORDER BY id) FROM operations") == "1,3"
