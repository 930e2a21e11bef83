"""Upgrades a source, its replica and the green of a blue/green deployment under load."""

import pytest

from fixtures.kubernetes.clients import WriteLoad, unused_row_id
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import aurora, kubectl, resource
from fixtures.kubernetes.last_release import upgrade_cluster, wait_until_adopted
from fixtures.kubernetes.operator_release import install_operator
from fixtures.kubernetes.replication import (
    CREATE_KEYLESS_LOAD_TABLE,
    create_follower,
    create_source,
    deployment_status,
    put_source_secret,
    switchover_under_load,
)
from fixtures.waiting import wait_for_value, wait_until


def wait_until_green_is_available():
    wait_for_value(180, lambda: deployment_status("upgrade", "phase"), "Available")


@pytest.mark.own_image
@pytest.mark.usefixtures("release")
def test_replicas_have_each_row_once_after_the_upgrade():
    shop = create_source()
    put_source_secret(shop)
    follower = create_follower(shop, CREATE_KEYLESS_LOAD_TABLE)
    kubectl.apply(resource("AuroraBlueGreen", "upgrade", blue="shop"))
    follower.wait_for_condition("Replicating", reason="ReplicationRunning", seconds=60)
    wait_until_green_is_available()
    green = Cluster(deployment_status("upgrade", "green"))

    with WriteLoad(shop) as load:
        wait_until(30, "follower has a row", lambda: follower.sql("SELECT id FROM borealis_e2e LIMIT 1"))
        install_operator()
        for cluster in (shop, follower, green):
            wait_until_adopted(cluster)
        # The new release first follows the former one, and then the former release follows the new one.
        for cluster in (follower, shop, green):
            upgrade_cluster(cluster)
        load.stop()

    summary = f"SELECT COUNT(*), SUM(id) FROM borealis_e2e WHERE id < {unused_row_id()}"
    rows = shop.sql(summary)
    follower.wait_for_condition("Replicating", reason="ReplicationRunning", seconds=60)
    wait_for_value(60, lambda: follower.sql(summary), rows)
    kubectl("delete", follower.resource, "secret/source", "--wait=false")

    wait_until_green_is_available()
    with switchover_under_load(shop, green):
        aurora("blue-green", "switchover", "shop", "--timeout", 90)
    wait_for_value(60, lambda: shop.sql(summary), rows)
