"""Executes each prepared statement several times, with values whose types change between the executions."""

import random
import re
from typing import TYPE_CHECKING

import binary_protocol
from binary_protocol import Parameter
from comparison import TRAILING_ZEROS, Answer, exact_difference, only
from parameters import execute_using
from pymysql.constants import FIELD_TYPE
from report import Difference
from rounds import Cases, run_cases
from statements import BROKEN, Server, told

if TYPE_CHECKING:
    from pymysql.connections import Connection

EXECUTIONS = 4
SETUP = [
    "DROP DATABASE IF EXISTS repreparation",
    "CREATE DATABASE repreparation",
    "USE repreparation",
    "CREATE TABLE t (id INT PRIMARY KEY, k INT, u BIGINT UNSIGNED, p DECIMAL(10, 2), c VARCHAR(40), d DATE, j JSON)",
    """INSERT INTO t VALUES (1, 1, 1, 1.15, '01', '2024-01-01', '{"a": 1}'), (2, 0, 7, 2.5, 'abc', '2024-01-02', '{"a": "1"}'),
        (3, 7, 0, 1.5, '1', '2024-02-29', '{"a": "abc"}'), (4, NULL, NULL, NULL, NULL, NULL, NULL)""",
]
NULL = (FIELD_TYPE.NULL, "NULL")
NUMBERS = [
    *((FIELD_TYPE.LONGLONG, text) for text in ("0", "1", "7")),
    *((kind, "1.5") for kind in (FIELD_TYPE.NEWDECIMAL, FIELD_TYPE.DOUBLE, FIELD_TYPE.VAR_STRING)),
    *((FIELD_TYPE.VAR_STRING, text) for text in ("1", "007")),
    NULL,
]
DATES = [
    *((kind, "2024-01-02") for kind in (FIELD_TYPE.DATE, FIELD_TYPE.VAR_STRING)),
    *((kind, "2024-01-01 10:20:30") for kind in (FIELD_TYPE.DATETIME, FIELD_TYPE.VAR_STRING)),
    NULL,
]
STRINGS = [*((FIELD_TYPE.VAR_STRING, text) for text in ("abc", "", "12ab")), NULL]
# In a template, ?n is a number, ?d a date, and ?a a number or another string.
VALUES = {"n": NUMBERS, "d": DATES, "s": STRINGS, "a": NUMBERS + STRINGS}
EXPRESSIONS = """?n; c = ?a; k = ?a; u >= ?n; c IN (?a, ?a); c LIKE ?a; k BETWEEN ?n AND ?n; k * ?n; p * ?n; ?n + ?n; ROUND(p, ?n);
    CONCAT(c, ?a); LENGTH(?a); CAST(?a AS CHAR); COALESCE(p, ?n); COALESCE(?a, c); IF(k, ?a, c); NULLIF(?n, ''); ?a IS NULL;
    JSON_ARRAY(?a); j->'$.a' = ?a; j->>'$.a' = ?a; d < ?d; COALESCE(d, ?d); DATEDIFF(d, ?d); d + INTERVAL ?n DAY"""
ASSIGNMENTS = """c = ?a; c = ?d; k = ?n; p = ?n; d = ?d; k = k + ?n; p = p * ?n; c = CONCAT(c, ?a); c = COALESCE(?a, c);
    j = JSON_SET(j, '$.a', ?a)"""


def random_template(rng: random.Random) -> str:
    def some(choices: str) -> str:
        return ", ".join(choice.strip() for choice in rng.sample(choices.split(";"), rng.randint(1, 2)))

    return rng.choice(
        [
            *[f"SELECT {some(EXPRESSIONS)} FROM t ORDER BY id"] * 3,
            f"UPDATE t SET {some(ASSIGNMENTS)} WHERE id >= ?n",
            "INSERT INTO t (id, c, k, p) VALUES (9, ?a, ?n, 2 * ?n)",
        ]
    )


def run(
    server: Server, session: Connection, sql: str, executions: list[list[Parameter]], *, is_binary: bool
) -> list[Answer]:
    """Returns the error code or the rows after each execution. Changes are rolled back."""
    handle, outcomes = binary_protocol.prepare(session, sql), list[Answer]()
    session.query(f'PREPARE s FROM "{sql}"')
    for parameters in executions:
        session.query("BEGIN")
        if is_binary:
            try:
                answer = binary_protocol.execute_prepared(session, handle, parameters)
            except BROKEN as error:
                answer = Answer(code=told(error)[0], lost=not session.open)
        else:
            assignment, execution = execute_using(parameters)
            session.query(assignment)
            answer = server.ask(session, execution)
        if not answer.results and not answer.code:
            answer = server.ask(session, "SELECT * FROM t ORDER BY id")
        outcomes.append(answer)
        session.query("ROLLBACK")
    binary_protocol.close(session, handle)
    return outcomes


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    """Runs `count` statements, and reports the first different execution of each. Trailing zeros come last."""
    rng = random.Random(seed)

    def run_case(sessions: list[Connection], number: int) -> Difference | None:
        template, is_binary = random_template(rng), number % 2 == 0
        sql, kinds = re.sub(r"\?\w", "?", template), re.findall(r"\?(\w)", template)
        if len(kinds) > 1:
            # If another parameter makes MySQL prepare the statement again, a word that follows a number becomes binary.
            kinds = [kind.replace("a", rng.choice("ns")) for kind in kinds]
        executions = [[rng.choice(VALUES[kind]) for kind in kinds] for _ in range(EXECUTIONS)]
        outcomes = (run(*each, sql, executions, is_binary=is_binary) for each in zip(servers, sessions, strict=True))
        differences = [
            Difference(found, f"{sql} with {executions[:done]}", *only(*answers))
            for done, answers in enumerate(zip(*outcomes, strict=True), 1)
            if (found := exact_difference(*answers))
        ]
        return min(differences, key=lambda one: one.found == TRAILING_ZEROS, default=None)

    return run_cases(servers, SETUP, run_case, count)
