"""Upgrades the operator and then a single-master cluster under load, UPGRADES times."""

import os
from contextlib import contextmanager

import pytest

from fixtures.kubernetes.clients import WriteLoad
from fixtures.kubernetes.kubectl import aurora
from fixtures.kubernetes.last_release import start_checker, wait_until_adopted
from fixtures.kubernetes.operator_release import install_operator
from fixtures.kubernetes.updates import assert_parameters_change_in_place
from fixtures.waiting import attempts, now_ms

OUTAGE_LIMIT_MS = 1000


@contextmanager
def short_outage(load):
    started = now_ms()
    yield
    outage_ms = load.longest_outage_ms(started) or 0
    print(f"no write for {outage_ms} ms at most, in {(now_ms() - started) // 1000} s")
    assert outage_ms <= OUTAGE_LIMIT_MS, load.output[-2000:]


@contextmanager
def rolling_update(cluster, load):
    """Requires that the block replaces pods, with one short failover."""
    epoch, pods = cluster.field("status.epoch"), cluster.pod_uids()
    with short_outage(load):
        yield
        for attempt in attempts(180):
            with attempt:
                cluster.assert_ready()
                assert cluster.condition("Updating").status == "False"
    assert cluster.pod_uids() != pods
    assert cluster.field("status.epoch") == epoch + 1


@pytest.mark.own_image
@pytest.mark.parametrize("number", range(int(os.environ.get("UPGRADES") or 2)))
def test_upgrade_causes_one_short_failover_and_loses_no_write(release, number):
    shop = release.start_example("single-master")
    with WriteLoad(shop) as load, start_checker(shop) as checker:
        pods = shop.pod_uids()
        with short_outage(load):
            install_operator(*([] if number % 2 else ["--reuse-values"]))
            wait_until_adopted(shop, 60)
        assert shop.pod_uids() == pods, "the operator's upgrade has replaced pods"

        with rolling_update(shop, load):
            aurora("upgrade", "-c", "shop")
        if number == 0:
            assert_parameters_change_in_place(shop, "shop-2")
        with rolling_update(shop, load):
            shop.patch(instanceTemplate={"resources": {"requests": {"cpu": "30m"}}})
        load.stop()
        checker.finish()
    shop.delete()
