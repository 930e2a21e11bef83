"""Runs random statements that start, end or configure a transaction, explicitly or implicitly.

After each one, it compares the result, the status flags, and the rows and locks that a second session sees. That session
also increments a counter, which shows when the first one takes its snapshots.
"""

from typing import TYPE_CHECKING

from rounds import Cases, compare_steps
from schedules import execute
from templates import Expander

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pymysql.connections import Connection
    from report import Difference
    from statements import Server

STEPS = 14
# SERVER_STATUS_IN_TRANS, SERVER_STATUS_AUTOCOMMIT and SERVER_STATUS_IN_TRANS_READONLY.
TRANSACTION_FLAGS = 0x2003
COM_RESET_CONNECTION = 0x1F
SCHEMA = (
    "DROP DATABASE IF EXISTS control",
    "CREATE DATABASE control",
    "USE control",
    "CREATE TABLE t (id INT PRIMARY KEY)",
    "CREATE TABLE counter (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE other (id INT)",
    "CREATE FUNCTION constant() RETURNS INT NO SQL RETURN 1",
    "CREATE FUNCTION counted() RETURNS INT READS SQL DATA RETURN (SELECT n FROM counter)",
    "CREATE FUNCTION added(x INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO t VALUES (x); RETURN x; END",
    "CREATE PROCEDURE complete(x INT) BEGIN START TRANSACTION; INSERT INTO t VALUES (x); COMMIT; END",
    "CREATE PROCEDURE add_two(x INT) BEGIN INSERT INTO t VALUES (x + 1); INSERT INTO t VALUES (x); END",
    "CREATE PROCEDURE read_twice() BEGIN DO constant(); SELECT n INTO @n FROM counter; SELECT n FROM counter; END",
)
TERMS = {
    "ID": "{1|2|3|4}",
    "MODE": "READ {ONLY|WRITE}",
    "LEVEL": "ISOLATION LEVEL {READ COMMITTED|REPEATABLE READ|SERIALIZABLE}",
}
STATEMENTS = (
    "{BEGIN|START TRANSACTION {$MODE|WITH CONSISTENT SNAPSHOT}}",
    "{COMMIT|ROLLBACK}{|| AND CHAIN}",
    "{SAVEPOINT|SAVEPOINT|ROLLBACK TO|ROLLBACK TO|RELEASE SAVEPOINT} {a|a|b}",
    "SET {|SESSION }TRANSACTION {$MODE|$LEVEL|$LEVEL}",
    "SET {autocommit = {0|1}|{@@|}transaction_{read_only = {0|1}|isolation = 'READ-COMMITTED'}}{|||, sql_mode = 'wrong'}",
    "{INSERT INTO t VALUES ($ID){|, ($ID)}|DELETE FROM t WHERE id = $ID|SELECT added($ID)}",
    "SELECT {n FROM counter|n FROM counter|counted()|* FROM t{|| FOR SHARE| FOR UPDATE}}",
    "{SELECT n FROM counter|CALL {complete($ID)|add_two($ID)|read_twice()}}",
    "{SELECT {1|constant()|* FROM missing|* FROM performance_schema.users WHERE user = ''}|SET @n = {1|counted()}|USE control}",
    "{{CREATE TEMPORARY TABLE own {(id INT)|SELECT n FROM counter}|DROP TEMPORARY TABLE own}|INSERT INTO own VALUES (1)|TABLE own}",
    (
        "{LOCK TABLES {t {READ|WRITE}, counter READ|missing READ}|UNLOCK TABLES|DROP TABLE {|IF EXISTS }missing|FLUSH STATUS"
        "|ALTER TABLE {other|missing} COMMENT ''|CHECK TABLE other|XA {START 'x'|END 'x'|COMMIT 'x' ONE PHASE|ROLLBACK 'x'}}"
    ),
)
# InnoDB's purge and statistics threads lock tables too.
METADATA_LOCKS = (
    "SELECT DISTINCT object_name, lock_type IN ('SHARED_READ_ONLY', 'SHARED_NO_READ_WRITE') "
    "FROM performance_schema.metadata_locks WHERE object_schema = 'control' AND object_name IN ('t', 'counter') "
    "AND owner_thread_id IN (SELECT thread_id FROM performance_schema.threads WHERE type = 'FOREGROUND') ORDER BY 1, 2"
)


def observe(session: Connection, observer: Connection, sql: str) -> list[str]:
    result = execute(session, sql)
    # An error packet has no status flags.
    session.ping(reconnect=False)
    seen = [result, hex(session.server_status & TRANSACTION_FLAGS)]
    with observer.cursor() as cursor:
        cursor.execute(METADATA_LOCKS)
        locks = cursor.fetchall()
    if any(int(is_explicit) for _, is_explicit in locks):
        return [*seen, "LOCK TABLES"]
    counter = execute(observer, "SELECT n FROM counter FOR UPDATE NOWAIT")
    if not counter.startswith("error"):
        observer.query("UPDATE counter SET n = n + 1")
    return [*seen, str(locks), counter, execute(observer, "SELECT * FROM t")]


def run_script(pairs: list[tuple[Connection, Connection]], script: Sequence[str]) -> Difference | None:
    for session, observer in pairs:
        session._execute_command(COM_RESET_CONNECTION, b"")  # noqa: SLF001 (PyMySQL has no method for this command)
        session._read_ok_packet()  # noqa: SLF001
        for sql in ("DELETE FROM t", "REPLACE INTO counter VALUES (1, 0)"):
            observer.query(sql)
    return compare_steps((), script, lambda sql: [observe(*pair, sql) for pair in pairs])


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    pairs = []
    for server in servers:
        observer = server.connect(None)
        for sql in SCHEMA:
            observer.query(sql)
        pairs.append((server.connect("control"), observer))
    for number in range(count):
        expander = Expander(f"{seed} {number}", TERMS)
        templates = ["SET autocommit = {0|1}", *expander.choices(STATEMENTS, k=STEPS)]
        yield run_script(pairs, [expander.expand(template) for template in templates])
    for session, _ in pairs:
        session.close()
