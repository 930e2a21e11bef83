"""Compares how often MySQL and Borealis call a stored function in random statements."""

import random
from typing import TYPE_CHECKING

from comparison import observation_difference
from report import Difference
from rounds import Cases, run_cases
from schedules import execute

if TYPE_CHECKING:
    from pymysql.connections import Connection
    from statements import Server

SCHEMA = (
    "DROP DATABASE IF EXISTS side_effects",
    "CREATE DATABASE side_effects",
    "USE side_effects",
    "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, c BIGINT UNSIGNED)",
    "CREATE TABLE u (id INT PRIMARY KEY)",
    "INSERT INTO t VALUES (1, 3, 1, 0), (2, 1, 2, 0), (3, 4, 3, 0), (4, 2, 1, 0)",
    "INSERT INTO u VALUES (1), (2)",
    "CREATE FUNCTION counted() RETURNS INT NO SQL BEGIN SET @calls = @calls + 1; RETURN @calls % 3 + 1; END",
)
# Each {} is an expression whose value is a positive number.
EXPRESSIONS = (
    "({} + {})",
    "({} * {})",
    "ABS({})",
    "ROUND({} * 1.5)",
    "COALESCE({}, {})",
    "GREATEST({}, {})",
    "IF({} > 1, {}, {})",
    "IFNULL(NULLIF({}, 2), 1)",
    "CASE {} WHEN 1 THEN {} WHEN 2 THEN 5 ELSE {} END",
    "IF({} BETWEEN 2 AND 3.5, 1, 2)",
    "IF({} IN (1, 3), 1, 2)",
    "IF({} > 1 AND {} > 1, 1, 2)",
    "(1 + ({} > 1 AND {} > 1))",
    "(1 + ({} > 2 OR {} > 1))",
    "IF(EXISTS (SELECT 1 FROM u WHERE u.id = 2) OR {} > 1, 1, 2)",
    "LENGTH(CONCAT({}, {}))",
    "IF({} LIKE '1%', 1, 2)",
    "IF({} >= ALL (SELECT id FROM u), 1, 2)",
    "(SELECT {})",
    "(SELECT {} FROM u WHERE u.id = 1)",
    "(@v := {})",
)
STATEMENTS = (
    "SELECT {}, {}",
    "SELECT id, {} FROM t",
    "SELECT id, {} FROM t ORDER BY a LIMIT 2",
    "SELECT id FROM t WHERE id = {}",
    "SELECT SUM({}) FROM t",
    "SELECT AVG({}) FROM t",
    "SELECT x, x FROM (SELECT {} AS x FROM t LIMIT 3) AS d",
    "UPDATE t SET a = {}, b = a",
    "UPDATE t SET c = {} * 1.5",
    "UPDATE t SET b = {} ORDER BY a LIMIT 2",
    "DELETE FROM t WHERE a > {}",
    "DELETE FROM t WHERE (SELECT COUNT(*) FROM u WHERE u.id = t.id) > 0 AND counted() > 1",
    "UPDATE t SET b = 9 WHERE EXISTS (SELECT 1 FROM u WHERE u.id = t.id) AND counted() > 2",
    "INSERT INTO t (id, a, b) VALUES (8, {}, a), (9, {}, a + 1)",
    "INSERT INTO t (id) VALUES (1), (2) ON DUPLICATE KEY UPDATE a = {}, b = a",
    "INSERT INTO t (id, c) SELECT id + 10, {} * 1.5 FROM u",
    "SET @x = {}, @y = {}",
)


def fill(template: str, rng: random.Random, depth: int) -> str:
    def operand() -> str:
        return fill(rng.choice(EXPRESSIONS), rng, depth - 1) if depth and rng.random() < 0.6 else "counted()"

    return template.format(*(operand() for _ in range(template.count("{}"))))


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    rng = random.Random(seed)

    def run_case(sessions: list[Connection], _: int) -> Difference | None:
        statement = fill(rng.choice(STATEMENTS), rng, 2)
        script = ("SET @calls = 0", "BEGIN", statement, "SELECT @calls", "SELECT * FROM t", "ROLLBACK")
        mysql, borealis = ([execute(session, sql) for sql in script][2:-1] for session in sessions)
        found = observation_difference(mysql, borealis)
        return Difference(found, statement, str(mysql), str(borealis)) if found else None

    return run_cases(servers, SCHEMA, run_case, count)
