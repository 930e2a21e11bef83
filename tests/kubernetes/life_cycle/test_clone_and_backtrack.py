"""A mistake drops a table under load. Snapshots, clones and backtracks must have exactly the acknowledged rows."""

import json
from dataclasses import dataclass

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import THREE_NODES, Cluster, cluster_manifest
from fixtures.kubernetes.history import History, snapshot_time, utc_now
from fixtures.kubernetes.kubectl import aurora, kubectl, start_aurora
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.operator_release import operator_kubectl, operator_leader
from fixtures.kubernetes.provider import is_local
from fixtures.waiting import attempts, eventually, now_ms, wait_until

MANIFEST = cluster_manifest("shop", instances=2, backup={"snapshots": {"schedule": "0 3 * * *"}}, storage=THREE_NODES)
BACKTRACK_MANIFEST = {
    **MANIFEST,
    "metadata": {"name": "shop", "annotations": {"borealis.dev/backtrack-to": "before-v2"}},
}


@dataclass
class Incident:
    shop: Cluster
    history: History
    snapshot_time: str


@pytest.fixture(scope="module")
def incident():
    with clean_namespace():
        shop = Cluster.start(MANIFEST)
        shop.wait_until_restorable()
        with History(shop) as history:
            history.wait_for_more(500)
            aurora("snapshot", "shop", "before-v2")
            aurora("verify", "shop")
            history.wait_for_more(500)
            shop.sql("DROP TABLE two")
        yield Incident(shop, history, snapshot_time(shop, "before-v2"))
        shop.delete()


def test_schedule_takes_a_snapshot(incident):
    wait_until(
        60,
        "a scheduled snapshot exists",
        lambda: any(name.startswith("scheduled-") for name in incident.shop.snapshots()),
    )


def test_clone_of_a_snapshot_has_no_later_transaction(incident):
    bootstrap = {"snapshot": {"cluster": "shop", "name": "before-v2"}}
    manifest = cluster_manifest("copy", bootstrap=bootstrap, instances=1, storage=THREE_NODES)
    copy = Cluster.start(manifest)
    incident.history.assert_restored_to(copy, incident.snapshot_time)
    assert copy.sql("SELECT @@event_scheduler") == "OFF"
    assert copy.condition("Bootstrapped").status == "True"
    # The manifest lacks the time that the operator has filled in.
    time = copy.field("status.bootstrapTime")
    assert time
    kubectl("replace", "-f", "-", stdin=json.dumps(manifest))
    assert copy.field("status.bootstrapTime") == time
    copy.delete()


def test_clone_of_the_current_state_has_every_transaction(incident):
    aurora("clone", "shop", "another")
    another = Cluster("another")
    another.wait_until_reachable()
    incident.history.assert_complete_in(another)
    another.delete()


@pytest.mark.usefixtures("incident")
def test_backtrack_to_a_time_outside_the_archive_is_refused():
    with fails_with("no data was changed"):
        aurora("backtrack", "shop", "3h")


@pytest.mark.local_cluster("has local volumes, so that a cordoned node keeps a storage pod from starting")
def test_backtrack_is_refused_while_a_storage_node_is_away(incident):
    node = kubectl.node_of("shop-storage-0")
    kubectl("cordon", node)
    try:
        kubectl.delete("pod/shop-storage-0")
        with fails_with("shop-storage-0"):
            aurora("backtrack", "shop", "--snapshot", "before-v2")
        incident.history.assert_complete_in(incident.shop)
    finally:
        kubectl("uncordon", node)
    incident.shop.wait_until_ready()


def backtrack_by_manifest(shop):
    before = len(kubectl.events("Backtracked"))
    kubectl.apply(BACKTRACK_MANIFEST)
    for attempt in attempts(180):
        with attempt:
            assert len(kubectl.events("Backtracked")) > before, "the backtrack has not finished"
            assert shop.condition("WriterAvailable").status == "True"
    shop.expose()
    eventually(20, lambda: shop.sql("DO 0"))


def backtrack_while_losing_a_storage_node(shop):
    # The backtrack replaces the storage pods, and the one with a volume on the cordoned node cannot start.
    node = kubectl.node_of("shop-storage-0")
    kubectl("cordon", node)
    try:
        backtrack_by_manifest(shop)
        shop.sql("CREATE TABLE later (id INT PRIMARY KEY); INSERT INTO later VALUES (1)")
    finally:
        kubectl("uncordon", node)
    shop.wait_until_ready()
    assert shop.sql("SELECT id FROM later") == "1"


def assert_manifest_is_not_applied_again(shop):
    events = kubectl.events("Backtrack")
    for option in ("--server-side=false", "--server-side=true"):
        kubectl.apply(BACKTRACK_MANIFEST, option)
        # When the operator has seen this later change, it has seen the annotation too.
        shop.patch(parameters={"wait_timeout": str(3600 + now_ms() % 1_000_000)})
        wait_until(
            30,
            "the operator has seen the manifest",
            lambda: shop.field("status.observedGeneration") == shop.field("metadata.generation"),
        )
        assert shop.field("status.requestedBacktrack") is None
        assert kubectl.events("Backtrack") == events


def backtrack_while_losing_the_operator(shop, time):
    with start_aurora("backtrack", "shop", "--to", time) as backtrack:
        stages = {"Recording", "Replacing", "Beginning"}
        wait_until(60, "the instances have stopped", lambda: shop.field("status.requestedBacktrack.stage") in stages)
        operator_kubectl.force_delete_pod(operator_leader())
        assert "Backtrack of shop completed" in backtrack.finish()


def test_backtrack_runs_once_and_can_be_undone(incident):
    shop, end = incident.shop, utc_now()
    if is_local():
        backtrack_while_losing_a_storage_node(shop)
    else:
        backtrack_by_manifest(shop)
    assert_manifest_is_not_applied_again(shop)
    incident.history.assert_restored_to(shop, incident.snapshot_time)
    aurora("snapshots", "shop", "before-v2", "--delete")

    backtrack_while_losing_the_operator(shop, end)
    assert_manifest_is_not_applied_again(shop)
    incident.history.assert_complete_in(shop)
