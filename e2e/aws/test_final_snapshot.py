"""A cluster is deleted only if its final snapshot succeeds, by boto3."""

import subprocess

import pytest
from botocore.exceptions import ClientError
from here import SOON
from shop import ENGINE, LOGIN, RDS, cluster, until


def playground(*words: str) -> None:
    subprocess.run(["borealis-node", "playground", *words], check=True)


def status(snapshot: str) -> str:
    return RDS.describe_db_cluster_snapshots(DBClusterSnapshotIdentifier=snapshot)["DBClusterSnapshots"][0]["Status"]


def test_a_failed_final_snapshot_stops_the_deletion() -> None:
    RDS.create_db_cluster(
        DBClusterIdentifier="shop", Engine=ENGINE, MasterUsername=LOGIN["user"], MasterUserPassword=LOGIN["password"]
    )
    until(lambda: cluster()["Status"] == "available")
    playground("snapshot", "older")
    with pytest.raises(ClientError, match="choose another name"):
        RDS.delete_db_cluster(DBClusterIdentifier="shop", FinalDBSnapshotIdentifier="older")

    nodes = [f"shop-storage-{number}" for number in range(6)]
    for node in nodes:
        playground("stop", node)
    RDS.delete_db_cluster(DBClusterIdentifier="shop", FinalDBSnapshotIdentifier="last")
    until(lambda: status("last") == "failed" and cluster()["Status"] == "available")
    RDS.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="last")

    for node in nodes:
        playground("start", node)
    until(lambda: subprocess.run(["borealis-node", "playground", "snapshot"], check=False).returncode == 0)
    RDS.delete_db_cluster(DBClusterIdentifier="shop", FinalDBSnapshotIdentifier="last")
    RDS.get_waiter("db_cluster_deleted").wait(DBClusterIdentifier="shop", WaiterConfig=SOON)
    assert status("last") == "available"
