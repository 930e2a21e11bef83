"""A former writer must not appear healthy, nor keep the sessions that came through the cluster endpoint."""

import re
from contextlib import ExitStack

import pytest

from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.failover import wait_for_new_writer
from fixtures.kubernetes.kubectl import aurora, aurora_status
from fixtures.kubernetes.namespace import clean_namespace
from fixtures.kubernetes.operator_release import operator_pods, operator_stopped
from fixtures.waiting import attempts, wait_for_value, wait_until


@pytest.fixture(scope="module")
def shop():
    with clean_namespace():
        yield Cluster.start(example_manifest("single-master"))


def test_isolated_former_writer_is_not_ready(shop):
    writer = shop.writer
    aurora("break", "isolate", writer, "--for", "10m")
    try:
        for attempt in attempts(60):
            with attempt:
                assert shop.writer != writer
                status = shop.field("status")
                assert (status["phase"], status["ready"]) == ("Degraded", "2/3")
        assert not shop.is_ready()
        assert re.search(f"{writer} +fenced +isolated, not ready", aurora_status("shop"))
    finally:
        aurora("break", "heal", "shop")
    shop.wait_until_ready()


def test_failover_without_the_operator_strands_no_session(shop):
    # The endpoint stays on the former writer until the operator returns.
    writer = shop.writer
    with ExitStack() as sessions:
        with operator_stopped():
            wait_until(60, "no operator runs", lambda: not operator_pods())
            aurora("break", "keep-down", writer, "--for", "3s")
            wait_for_value(60, lambda: shop.sql("SELECT @@innodb_read_only", connect_timeout=2), "1")
            session = sessions.enter_context(shop.start_mysql("-e", "DO SLEEP(90); DO 0"))
            wait_until(20, "the session is open", lambda: "SLEEP(90)" in shop.sql("SHOW PROCESSLIST"))
        session.process.wait(timeout=120)
        session.find("ERROR 20(06|13|26)")
    wait_for_new_writer(shop, writer, "Disconnected", "Silent")
