"""Tests the binary log against MySQL's own, and with real clients while writers are killed."""

import tempfile
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from assertions import require_equal, wait_until

from fixtures.servers import Borealis, MySql, mysql_home

from . import charsets, events, schema_changes
from .proxy import Proxy
from .readers import GTID_OPTIONS, LAST_ID, Debezium, MysqlBinlog, PythonReader, Reader, Replica, executed_gtids, query
from .workload import SCHEMA, Workload, connect

PARAMETERS = {"binlog_format": "ROW", "gtid_mode": "ON", "binlog_row_metadata": "FULL", "max_binlog_size": "1000000"}


def compare_events(cache: Path, *, is_quick: bool) -> int:
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        directory, home = Path(name), mysql_home(cache)
        cleanup.callback((mysql := MySql(home, directory / "mysql", GTID_OPTIONS)).stop)
        cleanup.callback((borealis := Borealis(directory / "borealis", parameters=PARAMETERS)).stop)
        query(mysql.login, "RESET MASTER")
        expected, found = (events.logged(cache, server.login, directory) for server in (mysql, borealis))
        require_equal(dict(enumerate(found[0])), dict(enumerate(expected[0])), "the rows events")
        require_equal(dict(enumerate(found[1])), dict(enumerate(expected[1])), "the parsed events")
        charsets.compare(home, mysql.login, borealis.login, directory, is_quick=is_quick)
        return len(found[0])


def follow(cache: Path, mode: str, kinds: list[type[Reader]], kills: int, seed: int) -> int:
    """Returns the number of logged transactions."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        cleanup.callback((cluster := Borealis(Path(name) / "borealis", mode, PARAMETERS)).stop)
        proxy = Proxy(cluster.login.port)
        source = cluster.login if mode == "single-master" else replace(cluster.login, port=proxy.server_address[1])
        with connect(source) as session:
            for sql in SCHEMA:
                session.query(sql)
        cleanup.callback((workload := Workload(cluster.writers, seed)).stop)
        readers = [kind(source, Path(name) / kind.__name__, cache) for kind in kinds]
        for reader in readers:
            reader.directory.mkdir()
            cleanup.callback(reader.stop)
            reader.start()
        # As on MySQL, rebuilding a table would have failed Debezium's snapshot with error 1412.
        workload.ddl_share = 0.02

        def are_all_connected() -> bool:
            for reader in readers:
                reader.require_running()
            dumps = "SELECT 1 FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"
            return len(query(source, dumps)) >= len(readers)

        def wait_for_readers_and_writes() -> None:
            wait_until(
                lambda: all(one["state"] == "ready" for one in cluster.playground.status()["instances"]),
                "the instances",
            )
            goal = workload.completed + 150
            wait_until(lambda: workload.completed >= goal, "the workload")
            wait_until(are_all_connected, "all readers to connect", 90)

        for number in range(kills):
            wait_for_readers_and_writes()
            writers = [one["name"] for one in cluster.playground.status()["instances"] if one["role"] == "writer"]
            proxy.target = cluster.writers[(number + 1) % len(writers)].port
            for command in ("kill", "start"):
                cluster.playground.run(command, writers[number % len(writers)])
        wait_for_readers_and_writes()
        workload.stop()
        require_equal(workload.unexpected, {}, "errors of the workload")
        query(source, f"INSERT INTO app.counter VALUES ({LAST_ID}, 0)")
        for reader in readers:
            reader.verify()
        return int(executed_gtids(source).rsplit("-", 1)[1])


def run(cache: Path, kills: int, seed: int, *, is_quick: bool) -> tuple[int, str]:
    """Returns the number of compared events and scripts, and a summary.

    A quick run leaves out Debezium, mysqlbinlog, most character sets and most scripts with schema changes.
    """
    kinds: list[type[Reader]] = [Replica, PythonReader]
    if not is_quick:
        kinds += [MysqlBinlog, Debezium]
    compared = compare_events(cache, is_quick=is_quick)
    scripts = schema_changes.run(cache, PARAMETERS, seed, is_quick=is_quick)
    transactions = sum(follow(cache, mode, kinds, kills, seed) for mode in ("single-master", "multi-master"))
    return compared + scripts, (
        f"{len(kinds)} clients end with equal rows after {transactions:,} transactions and {kills} kills in each mode; "
        f"{compared} rows events equal MySQL's; a replica has equal rows after {scripts} scripts"
    )
