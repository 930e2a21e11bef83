"""Lets Borealis follow a real MySQL, through faults on both sides and through events that it must refuse."""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

import pymysql
from assertions import require_equal, wait_until

from fixtures.servers import Borealis, Login, MySql, mysql_home

from .proxy import Proxy
from .readers import GTID_OPTIONS, Row, query
from .workload import SCHEMA, Workload, connect

if TYPE_CHECKING:
    from collections.abc import Iterable

# A killed source must not lose a transaction that its log has.
SOURCE_OPTIONS = (*GTID_OPTIONS, "--innodb-flush-log-at-trx-commit=2", "--max-binlog-size=1000000")
UNUSUAL_VALUES = {
    "TIME(1)": ["'-00:00:00.1'", "'-838:59:58.9'", "'00:00:01.5'"],
    "TIME(4)": ["'-00:00:00.0001'", "'-12:00:00.5'"],
    "TIME(6)": ["'-00:00:00.000001'", "'800:00:00.999999'"],
    "YEAR": ["0", "1901"],
    "MEDIUMINT": ["-1"],
    "MEDIUMINT UNSIGNED": ["16777215"],
    "TINYINT UNSIGNED": ["255"],
    "BIT(64)": ["18446744073709551615"],
    "DATE": ["'0000-00-00'", "'2024-00-10'", "'9999-12-31'"],
    "DATETIME(2)": ["'0000-00-00'", "'0001-01-01 00:00:00.01'"],
    "TIMESTAMP(6) NULL": ["0", "'2001-01-01 00:00:00.999999'"],
    "FLOAT": ["0.1", "3.4e38"],
    "FLOAT(5,2)": ["999.99"],
    "DECIMAL(20,0)": ["-1", "99999999999999999999"],
    "DECIMAL(12,9)": ["-0.000000001", "0"],
    "ENUM('2','1')": ["'1'", "'wrong'"],
    "SET('1','2','4')": ["'4'", "''"],
    "BINARY(4)": ["''", "x'0100'"],
    "CHAR(70) CHARACTER SET utf16": ["'😀 '", "''"],
    "TEXT CHARACTER SET gbk": ["'日本'"],
    "VARCHAR(5) CHARACTER SET latin1": ["x'80819dff'"],
    "JSON": [
        "JSON_ARRAY(DATE '2024-02-29', TIMESTAMP '2024-02-29 01:02:03', TIME '-01:02:03.5', 1e100, x'00ff')",
        "JSON_ARRAY(1.25, 19.90, -0.050, 0.00, 12345678901234567890.1)",
    ],
    "LONGBLOB": ["REPEAT('x', 20000000)"],
}
KEYED_TABLE = "CREATE TABLE t (id INT PRIMARY KEY, n INT DEFAULT 7, body TEXT, doc JSON, twice INT AS (n * 2) STORED)"
CHANGES = ["INSERT INTO t (id) VALUES (1), (2), (3)", "UPDATE t SET n = id, id = id + 10", "DELETE FROM t WHERE n = 2"]
# Each script runs in an empty database, after which the replica has the source's rows.
SCRIPTS = {
    "unusual values": [
        "SET sql_mode = ''",
        *(
            sql
            for number, (ty, values) in enumerate(UNUSUAL_VALUES.items())
            for sql in (
                f"CREATE TABLE t{number} (n INT, v {ty})",
                f"INSERT INTO t{number} VALUES {', '.join(f'({n}, {value})' for n, value in enumerate(values))}",
                f"UPDATE t{number} SET n = n + 1",
            )
        ),
    ],
    "minimal images": ["SET binlog_row_image = MINIMAL", KEYED_TABLE, *CHANGES],
    "stored columns that depend on the session": [
        "SET time_zone = '+05:00', div_precision_increment = 10",
        (
            "CREATE TABLE t (n INT, made TIMESTAMP, day DATE AS (DATE(made)) STORED PRIMARY KEY, "
            "third DECIMAL(20,12) AS (n / 3) STORED, next DATE AS (day + INTERVAL 1 DAY))"
        ),
        "INSERT INTO t (n, made) VALUES (1, '2020-01-02 01:00'), (2, '2020-01-05 01:00')",
        "SET binlog_row_image = MINIMAL",
        "UPDATE t SET n = 7 WHERE n = 1",
        "UPDATE t SET made = '2020-01-09 01:00' WHERE n = 2",
    ],
    "rebuilds that only an empty table allows": [
        "CREATE TABLE t (id INT)",
        "SET auto_increment_increment = 5",
        "ALTER TABLE t ADD serial INT AUTO_INCREMENT, ADD KEY (serial)",
    ],
    "conversions whose values leave no choice": [
        "CREATE TABLE t (id INT PRIMARY KEY, a BOOL, b BIT(1), c YEAR, d DOUBLE, e INT, f INT, g VARCHAR(9))",
        "INSERT INTO t VALUES (1, 0, 0, 0, 0.1, 0, NULL, 'abcdef'), (2, 1, 1, 2024, -2.5, 1, 999, NULL)",
        "ALTER TABLE t MODIFY a BIT(1), MODIFY b BOOL, MODIFY c SMALLINT, MODIFY d TEXT, MODIFY e ENUM('0', '1')",
        "SET sql_mode = ''",
        "ALTER TABLE t MODIFY f TINYINT NOT NULL, MODIFY g VARCHAR(3) NOT NULL",
    ],
    "characters that both servers map alike": [
        "CREATE TABLE t (a TEXT CHARSET sjis, b CHAR(4) CHARSET gbk, c CHAR(2) CHARSET latin1, d DOUBLE)",
        "INSERT INTO t VALUES ('日本語です。', '简體', 'é€', 1.25)",
        "ALTER TABLE t MODIFY a TEXT, MODIFY b CHAR(4), MODIFY c BINARY(2), MODIFY d DOUBLE(10,2)",
    ],
    "numbering in a known order": [
        "CREATE TABLE heap (a INT, KEY (a))",
        *("INSERT INTO heap VALUES (3), (1)", "INSERT INTO heap VALUES (2)"),
        "ALTER TABLE heap ADD id SERIAL FIRST",
        "CREATE TABLE t (code VARCHAR(5) COLLATE utf8mb4_general_ci PRIMARY KEY)",
        "INSERT INTO t VALUES ('b'), ('A'), ('_'), ('a b')",
        "ALTER TABLE t ADD id SERIAL",
    ],
    "a generated primary key": [
        "SET sql_generate_invisible_primary_key = ON",
        "CREATE TABLE t (a INT)",
        "ALTER TABLE t ADD b TEXT FIRST",
        "INSERT INTO t VALUES ('b', 1)",
    ],
    "a truncated KEY partition": [
        "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY KEY (id) PARTITIONS 4",
        "INSERT INTO t VALUES (1), (2), (3), (4), (5), (6), (7), (8)",
        "ALTER TABLE t TRUNCATE PARTITION p0",
    ],
    "an exchanged partition": [
        "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2",
        "CREATE TABLE u (id INT PRIMARY KEY)",
        "INSERT INTO t VALUES (1), (2), (3)",
        "ALTER TABLE t EXCHANGE PARTITION p1 WITH TABLE u",
    ],
    "a definer that only the source has": [
        "CREATE DEFINER = root@localhost VIEW v AS SELECT 1 AS a",
        "CREATE DEFINER = root@localhost VIEW w AS SELECT a FROM v",
        "DROP VIEW v, w",
    ],
    "loading time zones": [
        "USE mysql",
        "TRUNCATE TABLE time_zone_leap_second",
        "INSERT INTO time_zone (Use_leap_seconds) VALUES ('N')",
        "ALTER TABLE mysql.time_zone_leap_second ORDER BY Transition_time",
    ],
    "a savepoint in double quotes": [
        "CREATE TABLE t (id INT)",
        "SET sql_mode = ANSI_QUOTES",
        *("BEGIN", "INSERT INTO t VALUES (1)", "SAVEPOINT a", "INSERT INTO t VALUES (2)", "COMMIT"),
    ],
    "an insert without columns": [
        "SET binlog_row_image = MINIMAL",
        "CREATE TABLE t (id INT PRIMARY KEY DEFAULT 1, n INT DEFAULT (id + 1))",
        "INSERT INTO t VALUES ()",
    ],
    "images without blobs": ["SET binlog_row_image = NOBLOB", KEYED_TABLE, *CHANGES],
    "compressed transactions": ["SET binlog_transaction_compression = 1", KEYED_TABLE, *CHANGES],
    "statements beside the rows": ["SET binlog_rows_query_log_events = 1", KEYED_TABLE, *CHANGES],
    "equal rows without a key": [
        "CREATE TABLE t (a INT, b CHAR(1), KEY (a))",
        "INSERT INTO t VALUES (1, 'a'), (1, 'a'), (1, 'A'), (NULL, NULL), (2, 'b')",
        "DELETE FROM t WHERE a = 1 LIMIT 1",
        "UPDATE t SET a = 5 WHERE BINARY b = 'A' OR b IS NULL",
        "UPDATE t SET a = a + 1 ORDER BY a DESC",
    ],
    "a unique key": [
        "CREATE TABLE t (a INT UNIQUE, b INT)",
        "INSERT INTO t VALUES (1, 1), (NULL, 2)",
        "UPDATE t SET b = 3",
    ],
    "unchecked foreign keys": [
        "SET foreign_key_checks = 0",
        "CREATE TABLE child (parent INT, FOREIGN KEY (parent) REFERENCES parent (id) ON UPDATE CASCADE)",
        "CREATE TABLE parent (id INT PRIMARY KEY)",
        "INSERT INTO child VALUES (1), (2)",
        "INSERT INTO parent VALUES (1), (2)",
        "UPDATE parent SET id = 3 WHERE id = 1",
        "SET foreign_key_checks = 1",
        "UPDATE parent SET id = 4 WHERE id = 2",
    ],
    "the settings of DDL": [
        "CREATE TABLE t (id INT)",
        "INSERT INTO t VALUES (1)",
        "SET sql_mode = ANSI_QUOTES, time_zone = '+05:00', timestamp = 1700000000.25, NAMES latin1",
        """ALTER TABLE "t" ADD made DATETIME(6) DEFAULT NOW(6), ADD name VARCHAR(5) DEFAULT 'é'""",
    ],
    "another engine": [
        "CREATE TABLE t (id INT) ENGINE = MyISAM",
        "INSERT INTO t VALUES (1)",
        "OPTIMIZE TABLE t",
        "ANALYZE TABLE t",
        "FLUSH PRIVILEGES",
    ],
    "events": [
        "CREATE TABLE t (id INT)",
        "CREATE EVENT e ON SCHEDULE EVERY 1 SECOND STARTS NOW() + INTERVAL 1 DAY DO INSERT INTO t VALUES (1)",
        "ALTER EVENT e ENABLE",
        "ALTER USER CURRENT_USER FAILED_LOGIN_ATTEMPTS 0",
    ],
}
INSERT = "INSERT INTO t (id, doc) VALUES (5, '{\"a\": 1}')"


def unlogged(*statements: str) -> list[str]:
    return ["SET sql_log_bin = 0", *statements, "SET sql_log_bin = 1"]


def refused_conversion(old_type: str, value: str, new_type: str) -> tuple[list[str], list[str], int, int]:
    setup = [f"ALTER TABLE t MODIFY body {old_type}", f"UPDATE t SET body = {value}"]
    return setup, [*unlogged(*setup), f"ALTER TABLE t MODIFY body {new_type}"], 1235, 1


# The replica's statements, the source's, the error, and the number of transactions to skip.
REFUSALS = {
    "a duplicate": ([INSERT], [INSERT], 1062, 1),
    "a missing row": (["DELETE FROM t"], ["UPDATE t SET n = 8"], 1032, 1),
    "a missing table": (["DROP TABLE t"], [INSERT], 1146, 1),
    "another type": (["ALTER TABLE t MODIFY n BIGINT"], [INSERT], 13146, 1),
    "failing DDL": (["ALTER TABLE t ADD more INT"], ["ALTER TABLE t ADD more INT"], 1060, 1),
    "another default collation": (
        [],
        ["SET default_collation_for_utf8mb4 = utf8mb4_general_ci", "CREATE TABLE u (a TEXT) CHARSET utf8mb4"],
        1235,
        1,
    ),
    "numbering in steps": (
        [],
        ["SET auto_increment_increment = 5", "ALTER TABLE t ADD serial INT AUTO_INCREMENT UNIQUE"],
        1235,
        1,
    ),
    "a number that MySQL formats differently": refused_conversion("DOUBLE", "1e-7 / 3", "TEXT"),
    "a number that MySQL does not round": refused_conversion("DOUBLE", "1.004", "DOUBLE(10,2)"),
    "padding that MySQL keeps": refused_conversion("CHAR(4) CHARSET latin1", "'a'", "BINARY(4)"),
    "a character that MySQL maps differently": refused_conversion("TEXT CHARSET sjis", "_sjis x'8160'", "TEXT"),
    "numbering the rows of another engine": (
        ["ALTER TABLE t ENGINE = MyISAM", "INSERT INTO t (id) VALUES (9), (8)"],
        [
            "SET sql_log_bin = 0",
            "ALTER TABLE t ENGINE = MyISAM",
            "INSERT INTO t (id) VALUES (9), (8)",
            "SET sql_log_bin = 1",
            "ALTER TABLE t ENGINE = InnoDB, ADD serial INT AUTO_INCREMENT UNIQUE",
        ],
        1235,
        1,
    ),
    "statement format": ([], ["SET binlog_format = STATEMENT", INSERT], 1235, 1),
    "partial JSON": (
        [],
        ["SET binlog_row_value_options = PARTIAL_JSON", "UPDATE t SET doc = JSON_SET(doc, '$.a', 2)"],
        1235,
        1,
    ),
    "XA": ([], ["XA START 'x'", INSERT, "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"], 1235, 2),
}


def execute(login: Login, statements: Iterable[str]) -> None:
    with connect(login) as session:
        for sql in statements:
            session.query(sql)


def all_rows(login: Login) -> dict[str, list[str]]:
    tables = [name for row in query(login, "SHOW TABLES IN app") for name in row.values()]
    return {table: sorted(map(repr, query(login, f"SELECT * FROM app.{table}"))) for table in tables}


def log_end(source: Login) -> tuple[str, int]:
    last = query(source, "SHOW BINARY LOGS")[-1]
    return last["Log_name"], last["File_size"]


class Target:
    """A cluster that follows the source."""

    def __init__(self, cluster: Borealis, source: Login) -> None:
        self.cluster, self.login, self.source = cluster, cluster.login, source

    def call(self, procedure: str) -> None:
        query(self.login, f"CALL mysql.rds_{procedure}")

    def start(self, *, uses_gtids: bool, port: int | None = None) -> None:
        """Starts at the end of the log. Only a direct connection has TLS."""
        login = f"'127.0.0.1', {port or self.source.port}, '{self.source.user}', '{self.source.password}'"
        if uses_gtids:
            [row] = query(self.source, "SELECT @@gtid_executed AS gtids")
            self.call(f"gtid_purged('{row['gtids']}')")
            self.call(f"set_external_source_with_auto_position({login}, {int(port is None)})")
        else:
            file, position = log_end(self.source)
            self.call(f"set_external_source({login}, '{file}', {position}, {int(port is None)})")
        self.call("start_replication")

    def status(self) -> Row:
        [status] = query(self.login, "SHOW REPLICA STATUS")
        return status

    def wait(self) -> int:
        """Waits until replication has applied what the source has now, or has stopped. Returns its error."""
        end = log_end(self.source)

        def has_ended() -> bool:
            status = self.status()
            applied = status["Relay_Source_Log_File"], status["Exec_Source_Log_Pos"]
            return applied >= end or status["Replica_SQL_Running"] == "No"

        wait_until(has_ended, "replication")
        status = self.status()
        return int(status["Last_SQL_Errno"] or status["Last_IO_Errno"]) if status["Replica_SQL_Running"] == "No" else 0

    def require_error(self, code: int, what: str) -> None:
        found, status = self.wait(), self.status()
        require_equal(found, code, f"{what}: {status['Last_SQL_Error']}{status['Last_IO_Error']}")

    def verify(self, what: str) -> None:
        self.require_error(0, what)
        require_equal(all_rows(self.login), all_rows(self.source), what)

    def empty_database(self) -> None:
        execute(self.source, ["DROP DATABASE app", "CREATE DATABASE app"])

    def create_table(self) -> None:
        self.empty_database()
        execute(self.source, [KEYED_TABLE, "CREATE TABLE log (id INT)", INSERT.replace("5", "1")])
        self.verify("a new table")


def check_scripts(target: Target) -> None:
    for name, script in SCRIPTS.items():
        target.empty_database()
        execute(target.source, script)
        target.verify(name)
    [event] = query(target.login, "SHOW EVENTS IN app")
    require_equal((event["Status"], event["Definer"]), ("SLAVESIDE_DISABLED", "admin@%"), "a replicated event")
    for name, (local, remote, code, skips) in REFUSALS.items():
        target.create_table()
        execute(target.login, local)
        # These transactions arrive together, and the first must commit although the second fails.
        target.call("stop_replication")
        execute(target.source, ["INSERT INTO log VALUES (1)"])
        before = log_end(target.source)
        execute(target.source, [*remote, "SET binlog_format = ROW", "INSERT INTO log VALUES (2)"])
        target.call("start_replication")
        target.require_error(code, name)
        require_equal(target.status()["Exec_Source_Log_Pos"], before[1], f"the position at {name}")
        for skipped in range(1, skips + 1):
            require_equal(query(target.login, "SELECT id FROM app.log"), [{"id": 1}], name)
            target.call("skip_repl_error")
            target.require_error(code if skipped < skips else 0, f"skipping {name}")
        require_equal(query(target.login, "SELECT id FROM app.log"), [{"id": 1}, {"id": 2}], name)


def check_unknown_row_orders(target: Target) -> None:
    """In each case, MySQL numbers the rows in another order than the log has inserted them."""
    insert = "INSERT INTO heap VALUES (2), (1)"
    cases = {
        "overlapping transactions": ([], ["BEGIN", insert], ["INSERT INTO heap VALUES (3)"]),
        "sorted rows": ([insert], ["ALTER TABLE heap ORDER BY n"], []),
        "a former key": ([insert], ["CREATE UNIQUE INDEX n ON heap (n)", "DROP INDEX n ON heap"], []),
    }
    for name, (before, first, second) in cases.items():
        target.empty_database()
        with connect(target.source) as session:
            for sql in ("CREATE TABLE heap (n INT NOT NULL)", *before, *first):
                session.query(sql)
            execute(target.source, second)
            session.commit()
        target.verify(name)
        execute(target.source, ["ALTER TABLE heap ADD id SERIAL"])
        target.require_error(1235, name)
        target.call("skip_repl_error")


def check_unreadable_events(target: Target, proxy: Proxy) -> None:
    """Each case continues after its cause is removed."""
    target.create_table()
    proxy.replacement = b"marker", b"broken"
    execute(target.source, ["UPDATE t SET body = 'marker'"])
    target.require_error(1743, "a damaged event")
    proxy.replacement = None
    query(target.login, "SET GLOBAL replica_max_allowed_packet = 10240")
    target.call("start_replication")
    execute(target.source, ["UPDATE t SET body = REPEAT('x', 20000)"])
    target.require_error(1153, "an oversized event")
    query(
        target.login, "SET GLOBAL replica_max_allowed_packet = DEFAULT, GLOBAL replica_type_conversions = ALL_NON_LOSSY"
    )
    execute(target.login, ["ALTER TABLE t MODIFY n BIGINT, MODIFY body LONGTEXT"])
    target.call("start_replication")
    target.verify("converted types")
    target.call("stop_replication")
    execute(target.source, [INSERT, "FLUSH BINARY LOGS"])

    def is_purged() -> bool:
        query(target.source, f"PURGE BINARY LOGS TO '{log_end(target.source)[0]}'")
        return len(query(target.source, "SHOW BINARY LOGS")) == 1

    wait_until(is_purged, "the source to purge its log")
    target.call("start_replication")
    target.require_error(13114, "a purged position")


def follow_through_faults(mysql: MySql, targets: list[Target], kills: int, seed: int) -> int:
    """Returns the number of restarts of the source."""
    execute(mysql.login, SCHEMA)
    workload, restarts = Workload([mysql.login], seed), 0
    workload.ddl_share = 0.05
    try:
        for number in range(kills):
            goal = workload.completed + 150
            wait_until(lambda goal=goal: workload.completed >= goal, "the workload")  # type: ignore[misc]
            for target in targets:
                target.require_error(0, "under faults")
                [writer] = [
                    one["name"] for one in target.cluster.playground.status()["instances"] if one["role"] == "writer"
                ]
                target.cluster.playground.run("kill", writer)
                target.cluster.playground.run("start", writer)
            if number % 4 == 1:
                restarts += 1
                (mysql.process.kill if restarts % 2 else mysql.process.terminate)()
                mysql.process.wait()
                mysql.start()
            for target in targets:
                wait_until(lambda target=target: is_running(target), "the new writer")  # type: ignore[misc]
    finally:
        workload.stop()
    # MySQL interrupts the running statements when it shuts down.
    unexpected = {error: count for error, count in workload.unexpected.items() if not error.startswith("(1317,")}
    require_equal(unexpected, {}, "errors of the workload")
    for target in targets:
        target.verify("after the faults")
    return restarts


def is_running(target: Target) -> bool:
    try:
        return bool(query(target.login, "SHOW REPLICA STATUS"))
    except pymysql.MySQLError:
        return False


def run(cache: Path, kills: int, seed: int) -> tuple[int, str]:
    """Returns the number of cases, and a summary."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as cleanup:
        cleanup.callback((mysql := MySql(mysql_home(cache), Path(name) / "mysql", SOURCE_OPTIONS)).stop)
        query(mysql.login, "CREATE DATABASE app")
        cleanup.callback((large := Borealis(Path(name) / "large", parameters={"binlog_format": "ROW"})).stop)
        cleanup.callback((small := Borealis(Path(name) / "small", is_small=True)).stop)
        by_position, by_gtids, proxy = Target(large, mysql.login), Target(small, mysql.login), Proxy(mysql.login.port)
        by_position.start(uses_gtids=False)
        by_gtids.start(uses_gtids=True, port=proxy.server_address[1])
        restarts = follow_through_faults(mysql, [by_position, by_gtids], kills, seed)
        transactions = int(by_gtids.status()["Executed_Gtid_Set"].rsplit("-", 1)[1])
        by_position.call("stop_replication")
        check_scripts(by_gtids)
        check_unknown_row_orders(by_gtids)
        check_unreadable_events(by_gtids, proxy)
    cases = len(SCRIPTS) + len(REFUSALS)
    return cases, (
        f"equal rows after {transactions:,} transactions, {kills} writer kills and {restarts} restarts of the source, "
        f"by position and by GTIDs; {cases} scripts are applied or refused as expected"
    )
