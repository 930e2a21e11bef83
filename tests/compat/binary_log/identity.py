"""Puts a cluster between two real MySQL servers, one of which also follows it, as a migration with a fallback does."""

import re
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pymysql
from assertions import require_equal, wait_until

from fixtures.servers import Borealis, Login, MySql, mysql_home

from .inbound import SCRIPTS, Target, all_rows, execute
from .readers import GTID_OPTIONS, executed_gtids, query, start_replica

SOURCE_ID = 100
TABLE_WITH_ROWS = "a table that is created with its rows"
MORE_SCRIPTS = {
    TABLE_WITH_ROWS: ["CREATE TABLE t SELECT 1 AS id UNION SELECT 2", "CREATE TABLE u SELECT id FROM t WHERE FALSE"],
    "transactions that change nothing": [
        "DROP TABLE IF EXISTS missing",
        "SET gtid_next = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:7'",
        *("BEGIN", "COMMIT"),
    ],
}


def copy_with_default_dump(home: Path, source: Login, target: Login) -> str:
    """Returns the errors of the load."""

    def client(name: str, login: Login) -> list[str | Path]:
        account = [f"--user={login.user}", f"--password={login.password}"]
        return [home / "bin" / name, "--no-defaults", "-h127.0.0.1", f"-P{login.port}", *account]

    options = ["--single-transaction", "--databases", "app"]
    dump = subprocess.run([*client("mysqldump", source), *options], capture_output=True, check=True).stdout
    load = subprocess.run(client("mysql", target), input=dump, capture_output=True, check=False)
    return load.stderr.decode() if load.returncode else ""


def require_same_gtids(servers: list[Login], what: str) -> None:
    def have_converged() -> bool:
        for server in servers:
            [status] = query(server, "SHOW REPLICA STATUS")
            require_equal(status["Last_SQL_Error"] + status["Last_IO_Error"], "", f"the errors after {what}")
        return len({executed_gtids(server) for server in servers}) == 1

    wait_until(have_converged, f"equal GTIDs after {what}")


def require_same_rows(servers: list[Login], what: str) -> None:
    require_same_gtids(servers, what)
    expected = all_rows(servers[0])
    for server in servers[1:]:
        require_equal(all_rows(server), expected, what)


def check_repeated_alter(target: Target, servers: list[Login]) -> None:
    """A user repeats an ALTER TABLE at which replication has stopped. That must not empty the source's table."""
    source, *others = servers
    alter = "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY"
    target.empty_database()
    for sql in ("CREATE TABLE t (n INT)", "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)", alter):
        execute(source, [sql])
    target.require_error(1235, "numbering the rows of two connections")
    try:
        execute(target.login, [alter])
    except pymysql.MySQLError as error:
        require_equal(error.args[0], 1235, "the error of the repeated ALTER TABLE")
    else:
        raise SystemExit("the repeated ALTER TABLE was logged")
    wait_until(lambda: executed_gtids(others[0]) == executed_gtids(others[1]), "the cluster's replica")
    for server in others:
        execute(server, ["SET sql_log_bin = 0", alter])
    target.call("skip_repl_error")
    require_same_rows(servers, "a repeated ALTER TABLE")


def run(cache: Path) -> int:
    """Returns the number of cases."""
    home = mysql_home(cache)
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        cleanup.callback((first := MySql(home, Path(name) / "first", GTID_OPTIONS)).stop)
        cleanup.callback((last := MySql(home, Path(name) / "last", (*GTID_OPTIONS, "--server-id=101"))).stop)
        parameters = {"binlog_format": "ROW", "gtid_mode": "ON"}
        cleanup.callback((cluster := Borealis(Path(name) / "cluster", parameters=parameters, is_small=True)).stop)
        source, middle, replica = servers = [first.login, cluster.login, last.login]
        query(replica, "RESET MASTER")
        query(source, "CREATE DATABASE app")
        execute(source, ["CREATE TABLE audit (note TEXT)", "INSERT INTO audit VALUES ('dumped')"])
        setup = executed_gtids(middle)

        require_equal(copy_with_default_dump(home, source, middle), "", "loading MySQL's dump")
        require_equal(
            re.findall(r"ERROR (\d+)", copy_with_default_dump(home, source, middle)), ["3546"], "a second load"
        )
        target = Target(cluster, source)
        target.call(f"set_external_source_with_auto_position('127.0.0.1', {source.port}, '{source.user}', '', 1)")
        target.call("start_replication")
        require_equal(copy_with_default_dump(home, middle, replica), "", "loading the cluster's dump")
        start_replica(replica, middle)
        query(source, f"SET GLOBAL gtid_purged = '+{setup}'")
        start_replica(source, middle)
        for server in (source, middle):
            execute(server, [f"INSERT INTO audit VALUES ('port {server.port}')"])
        require_same_rows(servers, "writes on both sides")
        require_equal(len(all_rows(source)["audit"]), 3, "the rows after writes on both sides")

        scripts = SCRIPTS | MORE_SCRIPTS
        # A MySQL replica computes these columns again, and gets other values even if it follows MySQL.
        del scripts["stored columns that depend on the session"]
        for what, script in scripts.items():
            target.empty_database()
            execute(source, script)
            require_same_rows(servers, what)
        events = query(middle, "SHOW BINLOG EVENTS")
        creations = [event for event in events if event["Info"].endswith("START TRANSACTION")]
        require_equal([event["Server_id"] for event in creations], [SOURCE_ID] * 2, TABLE_WITH_ROWS)

        check_repeated_alter(target, servers)

        # The next server gets the GTID of a skipped transaction, without its rows.
        target.create_table()
        execute(middle, ["SET sql_log_bin = 0", "INSERT INTO t (id) VALUES (2)"])
        execute(source, ["INSERT INTO t (id) VALUES (2)"])
        target.require_error(1062, "a duplicate")
        target.call("skip_repl_error")
        require_same_gtids(servers, "a skip")
        require_equal(query(replica, "SELECT id FROM app.t"), [{"id": 1}], "the rows after a skip")
    return len(scripts) + 4
