"""`kubectl aurora watch` and `port-forward` follow the cluster endpoint to the new writer."""

import pytest

from fixtures.commands import run
from fixtures.kubernetes.clients import WriteLoad
from fixtures.kubernetes.failover import wait_for_new_writer
from fixtures.kubernetes.kubectl import aurora, start_aurora
from fixtures.kubernetes.watch import assert_watch_has_moved
from fixtures.waiting import eventually


@pytest.mark.parametrize(
    ("fault", "reasons", "options"),
    [
        pytest.param("delete", ["Resigned"], [], id="deleted writer"),
        pytest.param("delete", ["Resigned"], ["--port-forward"], id="deleted writer, through a tunnel"),
        pytest.param("kill", ["Disconnected", "Silent"], [], id="crashed writer"),
    ],
)
def test_watch_and_port_forward_follow_a_failover(shop, fault, reasons, options):
    old_writer = shop.writer
    with (
        start_aurora("port-forward", "shop", "cluster", "--port", 0) as forward,
        start_aurora("watch", "shop", *options) as watch,
        WriteLoad(shop) as plain_client,
    ):
        port = eventually(30, lambda: forward.find(r"127\.0\.0\.1:(\d+)"))[1]
        eventually(30, lambda: watch.find(f"writing to {old_writer}"))
        query = (
            "mysql",
            "--protocol=tcp",
            "-h",
            "127.0.0.1",
            "-P",
            port,
            "-u",
            "admin",
            "-Ne",
            "SELECT @@aurora_server_id",
        )
        env = {"MYSQL_PWD": shop.credentials()["password"]}
        assert run(*query, env=env) == old_writer
        aurora("break", fault, "shop")
        new_writer = wait_for_new_writer(shop, old_writer, *reasons)
        assert run(*query, env=env) == new_writer, forward.output
        assert_watch_has_moved(watch, plain_client, new_writer)
