"""Snapshots that the volumes' storage keeps too. The VolumeSnapshot API is Kubernetes' own, and the driver a stand-in."""

import json
import os
import sys
from pathlib import Path

import pytest

from fixtures.commands import BackgroundProcess, fails_with, run
from fixtures.kubernetes.cluster import THREE_NODES, Cluster
from fixtures.kubernetes.history import History, snapshot_time
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.waiting import attempts

pytestmark = [pytest.mark.local_cluster("has volumes that the stand-in can copy"), pytest.mark.usefixtures("namespace")]

DRIVER = "copying.borealis.dev"
STORAGE = {**THREE_NODES, "storageClassName": "copying"}


@pytest.fixture
def driver():
    metadata = {"name": "copying"}
    kubectl.apply(
        {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": metadata, "provisioner": DRIVER}
    )
    script = Path(__file__).with_name("snapshot_driver.py")
    with BackgroundProcess(sys.executable, script, Path(os.environ["KUBECONFIG"]).parent, 3) as process:
        yield
        assert process.process.poll() is None, process.output


def install_snapshot_api(directory):
    module = "github.com/kubernetes-csi/external-snapshotter/client/v8@v8.2.0"
    source = json.loads(run("go", "-C", directory, "mod", "download", "-json", module))["Dir"]
    for kind in ("volumesnapshotclasses", "volumesnapshotcontents", "volumesnapshots"):
        kubectl("apply", "-f", f"{source}/config/crd/snapshot.storage.k8s.io_{kind}.yaml")
    kubectl("wait", "--for=condition=Established", "crd/volumesnapshots.snapshot.storage.k8s.io", "--timeout=30s")
    snapshot_class = {
        "apiVersion": "snapshot.storage.k8s.io/v1",
        "kind": "VolumeSnapshotClass",
        "metadata": {"name": "copying"},
    }
    kubectl.apply({**snapshot_class, "driver": DRIVER, "deletionPolicy": "Delete"})


def wait_for_volume_snapshot(cluster, snapshot, seconds):
    for attempt in attempts(seconds):
        with attempt:
            name = cluster.snapshots().get(snapshot, {}).get("volumeSnapshot")
            assert name, f"the snapshot {snapshot} has no VolumeSnapshot"
    return name


@pytest.mark.usefixtures("driver")
def test_cluster_is_restored_from_a_volume_snapshot(tmp_path):
    shop = Cluster.create("shop", backup={"volumeSnapshots": {"className": "copying"}}, storage=STORAGE)
    shop.wait_until_restorable()

    # A snapshot gets its VolumeSnapshot once the API exists, and is deleted with it.
    aurora("snapshot", "shop", "early")
    shop.wait_for_condition("Snapshots", message="snapshot.storage.k8s.io/v1 is not installed", seconds=30)
    install_snapshot_api(tmp_path)
    volume_snapshot = wait_for_volume_snapshot(shop, "early", 150)
    aurora("snapshots", "shop", "early", "--delete")
    with fails_with("not found"):
        kubectl("get", "volumesnapshot", volume_snapshot)

    with History(shop) as history:
        history.wait_for_more(500)
        aurora("snapshot", "shop", "Before.v2")
        history.wait_for_more(200)
        volume_snapshot = wait_for_volume_snapshot(shop, "Before.v2", 60)
    time = snapshot_time(shop, "Before.v2")
    shop.delete()
    kubectl.delete("pvc", "--all")

    spec = {"instances": 2, "bootstrap": {"volumeSnapshot": volume_snapshot}, "storage": STORAGE}
    Cluster.create("shop", **spec)
    history.assert_restored_to(shop, time)
    assert shop.field("status.bootstrapTime")
    shop.delete()

    # Another cluster does not take over the volumes that remain.
    shop.apply(**spec)
    shop.wait_for_condition("Bootstrapped", message="belongs to a previous cluster", seconds=30)
    shop.delete()
