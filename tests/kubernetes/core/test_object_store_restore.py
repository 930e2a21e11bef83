"""A cluster that has lost all its disks comes back from an object store."""

from dataclasses import dataclass

import pytest

from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.history import History, snapshot_time, utc_now
from fixtures.kubernetes.kubectl import aurora, kubectl, lookup
from fixtures.kubernetes.namespace import clean_namespace, delete_volumes
from fixtures.kubernetes.object_store import ObjectStore, put_store_keys, s3_location, s3_request
from fixtures.waiting import now_ms, wait_until

pytestmark = pytest.mark.local_cluster("is known to reach a store on this host")

BACKUP = {"store": {"s3": s3_location("keys")}}


@dataclass
class Backup:
    history: History
    snapshot_time: str
    outage_time: str


def wait_until_store_is_current():
    now = now_ms()
    wait_until(
        90,
        "the store has caught up",
        lambda: (lookup(kubectl.node_status("shop-storage-log-0"), "store.latest_restorable_time") or 0) > now,
    )


def create_cluster_before_its_keys():
    shop = Cluster.create("shop", backup=BACKUP)
    shop.wait_for_condition("Backup", message="no credentials", seconds=60)
    put_store_keys("keys")
    # A changed pod makes the kubelet read its Secrets now, not within a minute or two.
    kubectl("annotate", "pod", "shop-storage-log-0", "test/keys=given")
    shop.wait_for_condition("Backup", "True", seconds=150)
    return shop


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    """Backs up `shop` under load, with a snapshot and an outage of the store, and then erases its disks."""
    with ObjectStore(tmp_path_factory.mktemp("store")) as store, clean_namespace():
        shop = create_cluster_before_its_keys()
        with History(shop) as history:
            history.wait_for_more(500)
            aurora("snapshot", "shop", "monday")
            monday = snapshot_time(shop, "monday")
            history.wait_for_more(100)
            wait_until(
                60,
                "the store has the snapshot",
                lambda: "/snapshots/monday<" in s3_request("backups?list-type=2&prefix=tests%2Fshop%2F"),
            )
            store.stop()
            shop.wait_for_condition("Backup", "False")
            outage_time = utc_now()
            # Commits do not wait for the store.
            history.wait_for_more(500)
            store.start()
            wait_until_store_is_current()
        wait_until_store_is_current()
        shop.delete()
        delete_volumes()
        yield Backup(history, monday, outage_time)


def from_store(secret_name, **target):
    return {"store": {"cluster": "shop", "s3": s3_location(secret_name), **target}}


@pytest.fixture(scope="module")
def restored(backup):  # noqa: ARG001 - The backup must exist.
    shop = Cluster.create("shop", instances=2, backup=BACKUP, bootstrap={"store": {}})
    yield shop
    shop.delete()


def test_restored_cluster_has_all_acknowledged_transactions(backup, restored):
    backup.history.assert_complete_in(restored)
    assert restored.field("status.bootstrapTime")


def test_restore_to_a_time_during_the_outage_needs_the_right_keys(backup):
    put_store_keys("wrong-keys", "wrong")
    copy = Cluster("try")
    copy.apply(bootstrap=from_store("wrong-keys", time=backup.outage_time))
    copy.wait_for_condition("Bootstrapped", message="denied access", seconds=60)
    copy.delete()
    Cluster.create("try", bootstrap=from_store("keys", time=backup.outage_time))
    backup.history.assert_restored_to(copy, backup.outage_time)
    copy.delete()


def test_restore_from_a_snapshot_has_no_later_transaction(backup):
    copy = Cluster.create("named", bootstrap=from_store("keys", snapshot="monday"))
    backup.history.assert_restored_to(copy, backup.snapshot_time)
    copy.delete()
