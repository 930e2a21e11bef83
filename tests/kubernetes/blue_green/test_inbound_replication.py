"""spec.replication"""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.cluster import cluster_manifest
from fixtures.kubernetes.kubectl import kubectl
from fixtures.kubernetes.replication import create_follower, create_source, put_source_secret
from fixtures.waiting import attempts, wait_for_value

SOURCE = {"host": "db", "secretName": "source"}


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ({"replication": SOURCE}, "either logFile and logPosition"),
        (
            {"mode": "MultiMaster", "replication": {**SOURCE, "autoPosition": True}},
            "replication requires mode SingleMaster",
        ),
    ],
)
def test_invalid_source_is_refused(spec, error):
    with fails_with(error):
        kubectl.apply(cluster_manifest("wrong", **spec))


@pytest.mark.usefixtures("namespace")
def test_condition_reports_each_state_of_replication():
    shop = create_source()
    follower = create_follower(shop, "CREATE TABLE copied (id INT PRIMARY KEY); INSERT INTO copied VALUES (1)")
    follower.wait_for_condition(
        "Replicating", reason="SetupFailed", message="^Secret source does not exist", seconds=60
    )
    put_source_secret(shop, "wrong")
    follower.wait_for_condition("Replicating", reason="ReplicationConnecting", message="Access denied", seconds=60)
    put_source_secret(shop)
    follower.wait_for_condition("Replicating", reason="ReplicationRunning", seconds=60)
    wait_for_value(30, lambda: follower.sql("SELECT id FROM copied"), "1")

    for cluster in (follower, shop):
        cluster.sql("INSERT INTO copied VALUES (2)")
    follower.wait_for_condition("Replicating", reason="ReplicationFailed", message="error 1062", seconds=60)

    follower.patch(replication=None)
    for attempt in attempts(30):
        with attempt:
            assert follower.sql("SHOW REPLICA STATUS") == ""
            assert follower.condition("Replicating").status is None
