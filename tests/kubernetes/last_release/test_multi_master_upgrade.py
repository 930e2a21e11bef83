import pytest

from fixtures.kubernetes.clients import WriteLoad
from fixtures.kubernetes.last_release import start_checker, upgrade_cluster, wait_until_adopted
from fixtures.kubernetes.operator_release import install_operator


@pytest.mark.own_image
def test_upgrade_under_load_loses_no_write(release):
    orders = release.start_example("multi-master")
    with WriteLoad(orders, "orders-0", "orders-1", "orders-2") as load, start_checker(orders) as checker:
        install_operator()
        wait_until_adopted(orders)
        upgrade_cluster(orders)
        print(f"no write for {load.stop().longest_gap_ms} ms at most")
        checker.finish()
