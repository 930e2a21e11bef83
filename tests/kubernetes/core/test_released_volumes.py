"""Opens the volumes that each release has written. They are in node/tests/released, with their queries and results."""

import re
import shutil
import tarfile

import pytest

from fixtures.commands import run, run_unchecked
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import kubectl
from fixtures.paths import ROOT
from fixtures.waiting import eventually, wait_for_value

pytestmark = [pytest.mark.local_cluster("lets a test fill a volume"), pytest.mark.usefixtures("namespace")]

RELEASED = ROOT / "node/tests/released"
RELEASES = ["f42e9e9", "07946d1", "4134f1c", "b1a5f53", "352d208", "953ef06", "2c793b6"]


def fill_volumes(release, directory):
    """Copies each storage node's directory into a volume of another machine, and creates the node's claim for it."""
    with tarfile.open(RELEASED / f"{release}.tar.xz") as archive:
        archive.extractall(directory, filter="data")
    available = [one for one in kubectl.items("persistentvolumes") if one["status"]["phase"] == "Available"]
    for node in range(3):
        volume = next(one for one in available if one["metadata"]["name"].startswith(f"bnode{node + 1}-"))
        path = volume["spec"]["local"]["path"]
        shutil.copytree(directory / f"storage/stored-storage-{node}", path, dirs_exist_ok=True)
        run("chown", "-R", "65532:65532", path)
        run("chmod", "777", path)
        metadata = {"name": f"data-stored-storage-{node}", "labels": {"app.kubernetes.io/instance": "stored"}}
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "local",
            "volumeName": volume["metadata"]["name"],
            "resources": {"requests": {"storage": "1Gi"}},
        }
        kubectl.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})


def without_counters(text):
    """The early releases did not store which AUTO_INCREMENT values they had allocated."""
    return re.sub(r"AUTO_INCREMENT=\d+", "AUTO_INCREMENT=", text).splitlines()


def assert_released_answers(cluster, release, instance):
    eventually(10, lambda: cluster.sql("DO 0", instance))
    command, env = cluster.mysql_command(instance)
    result = run_unchecked(
        *command, "--force", "--column-names", stdin=(RELEASED / f"{release}.ask.sql").read_text(), env=env
    )
    assert result.returncode == 0, result.stderr
    assert without_counters(result.stdout) == without_counters(
        (RELEASED / f"{release}.answers").read_text(errors="backslashreplace")
    )


@pytest.mark.parametrize("release", RELEASES)
def test_every_instance_has_the_released_data_before_and_after_its_migration(release, tmp_path):
    fill_volumes(release, tmp_path)
    kubectl("apply", "-f", RELEASED / "stored.yaml")
    stored = Cluster("stored")
    if release == RELEASES[0]:
        # This interrupts the migration of the tables, unless that is faster.
        kubectl.force_delete_pod(eventually(60, lambda: stored.writer))
    stored.wait_until_ready()
    for instance in ("stored-0", "stored-1"):
        assert_released_answers(stored, release, instance)
    wait_for_value(60, lambda: kubectl.node_status(stored.writer)["outdated_tables"], 0)
    for instance in ("stored-0", "stored-1"):
        assert_released_answers(stored, release, instance)
    stored.delete()
