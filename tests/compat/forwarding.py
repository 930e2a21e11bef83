"""Runs the same random transactions on the writer and through a replica that forwards writes."""

import random
from typing import TYPE_CHECKING

from report import Difference
from schedules import execute
from statements import Server

if TYPE_CHECKING:
    from pymysql.connections import Connection
    from rounds import Cases

    from fixtures.servers import Login

SCHEMA = (
    "CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(10, 2))",
    "CREATE PROCEDURE complete(x INT) BEGIN START TRANSACTION; UPDATE t SET n = n + 1; INSERT INTO t VALUES (x, 0); COMMIT; END",
    "CREATE PROCEDURE leave_open(x INT) BEGIN START TRANSACTION; REPLACE INTO t VALUES (x, 1); END",
    "CREATE PROCEDURE end_transaction(x INT) IF x > 2 THEN COMMIT; ELSE ROLLBACK; END IF",
    "CREATE PROCEDURE set_autocommit(x INT) SET autocommit = x % 2",
    "CREATE PROCEDURE total(OUT x INT) SELECT COUNT(*) INTO x FROM t",
)
STATEMENTS = (
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "COMMIT AND CHAIN",
    "SET autocommit = {} % 2",
    "SET TRANSACTION READ ONLY",
    "SET transaction_read_only = {} DIV 4",
    "INSERT INTO t VALUES ({}, 1)",
    "DELETE FROM t WHERE id = {}",
    "UPDATE t SET n = n + {}",
    "SELECT *, @n FROM t",
    "SET @n = (SELECT SUM(n) FROM t)",
    "CALL complete({})",
    "CALL leave_open({})",
    "CALL end_transaction({})",
    "CALL set_autocommit({})",
    "EXECUTE multiply USING @factor",
    "EXECUTE total USING @n",
    "EXECUTE measure USING @factor",
    "EXECUTE measure USING @code",
)
START = (
    "SET aurora_replica_read_consistency = 'GLOBAL', @factor = 1.5, @code = '007'",
    "SELECT COUNT(*) FROM forwarding.t",
    "USE forwarding",
    "PREPARE multiply FROM 'UPDATE t SET n = n * ?'",
    "PREPARE total FROM 'CALL total(?)'",
    "PREPARE measure FROM 'UPDATE t SET n = LENGTH(?)'",
)


def run(script: list[str], session: Connection, observer: Connection) -> list[tuple[str, str, str]]:
    """Returns each statement's result, and the committed rows after it."""
    for sql in ("SET autocommit = 1, transaction_read_only = 0, @n = 0", "DELETE FROM t"):
        session.query(sql)
    return [(sql, execute(session, sql), execute(observer, "SELECT * FROM t")) for sql in [*script, "ROLLBACK"]]


def compare(writer: Login, replica: Login, seed: int, count: int) -> Cases:
    observer, *sessions = (Server(login).connect(None) for login in (writer, writer, replica))
    for sql in ("DROP DATABASE IF EXISTS forwarding", "CREATE DATABASE forwarding", "USE forwarding", *SCHEMA):
        observer.query(sql)
    for session in sessions:
        for sql in START:
            session.query(sql)
    rng = random.Random(seed)
    for _ in range(count):
        script = [rng.choice(STATEMENTS).format(rng.randint(1, 4)) for _ in range(12)]
        expected, found = (run(script, session, observer) for session in sessions)
        # The writer takes MySQL's place as the reference.
        yield (
            None if expected == found else Difference("a result differs", "; ".join(script), str(expected), str(found))
        )
