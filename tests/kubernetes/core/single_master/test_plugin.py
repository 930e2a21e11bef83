"""The commands of `kubectl aurora`."""

import tarfile

from fixtures.commands import fails_with
from fixtures.kubernetes.kubectl import aurora


def test_status_names_the_writer(shop):
    assert shop.writer in aurora("status")


def test_failover_goes_to_the_named_instance_and_straight_back(shop):
    for instance in (shop.first_replica(), shop.writer):
        aurora("failover", instance)
        assert shop.writer == instance
    shop.wait_until_ready()


def test_failover_to_the_writer_is_refused(shop):
    with fails_with("is already the writer"):
        aurora("failover", shop.writer)


def test_connect_reaches_the_writer(shop):
    assert aurora("connect", "--", "-Ne", "SELECT @@aurora_server_id") == shop.writer


def test_killed_storage_node_returns(shop):
    assert "killed the process of shop-storage-1" in aurora("break", "kill", "shop-storage-1")
    shop.wait_until_ready()


def test_report_has_the_state_and_the_logs_but_no_password(shop, tmp_path):
    aurora("report", "-c", "shop", "-o", tmp_path / "report.tar.gz")
    with tarfile.open(tmp_path / "report.tar.gz") as archive:
        files = {member.name: archive.extractfile(member).read() for member in archive if member.isfile()}
    for name in (
        "cluster.yaml",
        "objects.yaml",
        "nodes/shop-0.status",
        "nodes/shop-storage-5.metrics",
        "logs/shop-storage-0.log",
    ):
        assert files.get(f"borealis-shop/{name}"), f"{name} is missing or empty"
    password = shop.credentials()["password"].encode()
    assert [name for name, content in files.items() if password in content] == []
