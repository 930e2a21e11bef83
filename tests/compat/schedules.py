"""Runs random interleavings of two or three transactions on MySQL and Borealis, and compares results and waits."""

import random
import select
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pymysql
from pymysql.constants.COMMAND import COM_QUERY
from report import Difference
from statements import Server

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pymysql.connections import Connection
    from rounds import Cases

    from fixtures.servers import Login

LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
FOREIGN_KEY = "ALTER TABLE t ADD FOREIGN KEY (k) REFERENCES p (id) ON DELETE {0} ON UPDATE {0}"
# What each schema adds to the two tables. Schedules use them in turn, which gives InnoDB time to purge deleted rows.
SCHEMAS = (
    "DO 0",
    FOREIGN_KEY.format("CASCADE"),
    "DO 0",
    FOREIGN_KEY.format("RESTRICT"),
    "CREATE TRIGGER copy BEFORE INSERT ON t FOR EACH ROW SET NEW.v = (SELECT v FROM p WHERE id = NEW.k)",
    FOREIGN_KEY.format("SET NULL"),
    "CREATE TRIGGER total AFTER DELETE ON t FOR EACH ROW UPDATE p SET v = v - 1 WHERE id = OLD.k",
) * 3
# In these templates, {a} and {b} are small numbers, {key} may also be an unused key, and {c} is a column of `t`.
CONDITIONS = (
    *["{c} = {a}"] * 3,
    "{c} >= {a}",
    "{c} < {a}",
    "{c} IN ({a}, {b})",
    "{c} BETWEEN {a} AND {a} + 1",
    "{c} = {a} AND v < 4",
)
STATEMENTS = (
    *["SELECT * FROM t WHERE {where}", "UPDATE t SET {change} WHERE {where}{limit}"] * 4,
    *["UPDATE t SET {change} WHERE id = {a}", "DELETE FROM t WHERE {where}{limit}", "INSERT INTO t VALUES {row}"] * 2,
    *["SELECT * FROM t WHERE {where}{limit} FOR UPDATE", "DELETE FROM p WHERE id = {a}"] * 2,
    "SELECT * FROM t WHERE {where}{limit} FOR SHARE",
    "SELECT t.id FROM t LEFT JOIN p ON p.id = t.k WHERE t.id = {a} FOR UPDATE",
    "UPDATE t SET k = {a} WHERE id <= {b}",
    "REPLACE INTO t VALUES {row}",
    "INSERT IGNORE INTO t VALUES {row}",
    "INSERT INTO t VALUES {row} ON DUPLICATE KEY UPDATE v = v + 10",
    "UPDATE t JOIN p ON p.id = t.k SET t.v = t.v + p.v WHERE t.id = {a}",
    "UPDATE p SET v = (SELECT COUNT(*) FROM t WHERE {where}) WHERE id = {a}",
    "INSERT INTO p SELECT {key}, COUNT(*) FROM t WHERE {where}",
    "WITH c AS (SELECT SUM(v) AS s FROM t WHERE {where}) UPDATE p SET v = (SELECT s FROM c) WHERE id = {a}",
    "SET @total = (SELECT SUM(v) FROM t WHERE {where})",
    "UPDATE p SET v = v + 1 WHERE id = {a}",
    "UPDATE p SET id = {key} WHERE id = {a}",
)
WAITS, DEADLOCK = "waits", "error 1213"
OTHER_WAIT, OTHER_RESULT = "a wait or deadlock differs", "a result differs"
STEP_TIMEOUT_SECONDS = 30

# A session's number, its statement, and the result.
Event = tuple[int, str, str]


@dataclass
class Schedule:
    database: str
    level: str
    rows: str
    steps: list[tuple[int, str]]


def random_statement(rng: random.Random) -> str:
    def fill(templates: Sequence[str], **more: str) -> str:
        column = rng.choice(["id", "id", "k", "k", "u", "v"])
        numbers = {"a": rng.randint(1, 5), "b": rng.randint(1, 5), "key": rng.randint(1, 7)}
        return rng.choice(templates).format(c=column, **numbers, **more)

    return fill(
        STATEMENTS,
        where=fill(CONDITIONS),
        limit=fill(["", "", "", " ORDER BY id LIMIT 1", " ORDER BY k DESC, id DESC LIMIT 1"]),
        change=fill(["v = v + 1", "v = v + 1", "k = {a}", "k = {a}", "u = {key}", "id = {key}"]),
        row=fill(["({key}, {a}, {u}, {b})"], u=fill(["{key}", "NULL"])),
    )


def random_schedule(seed: int, number: int) -> Schedule:
    rng = random.Random(f"{seed} {number}")
    scripts = []
    for _ in range(rng.choice([2, 2, 3])):
        script = [random_statement(rng) for _ in range(rng.randint(1, 3))]
        if rng.random() < 0.15:
            script[-1:] = ["SAVEPOINT s", script[-1], "ROLLBACK TO s"]
        snapshot = rng.choice([[], ["SELECT COUNT(*) FROM p"]])
        index_read = rng.choice([[], [f"SELECT * FROM t WHERE {rng.choice('ku')} >= {rng.randint(1, 4)}"]])
        scripts.append([*snapshot, *script, *index_read, rng.choice(["COMMIT"] * 4 + ["ROLLBACK"])])
    order = [session for session, script in enumerate(scripts) for _ in script]
    rng.shuffle(order)
    keys = zip(sorted(rng.sample(range(1, 6), 4)), rng.sample(range(1, 6), 4), strict=True)
    rows = ", ".join(f"({key}, {rng.randint(1, 4)}, {unique}, {rng.randint(1, 5)})" for key, unique in keys)
    steps = [(session, scripts[session].pop(0)) for session in order]
    return Schedule(f"schedule{number % len(SCHEMAS)}", rng.choice(LEVELS), rows, steps)


def send(session: Connection, sql: str) -> None:
    session._execute_command(COM_QUERY, sql)  # noqa: SLF001 (query() would wait for the result)


def receive(session: Connection) -> str:
    try:
        affected = session._read_query_result()  # noqa: SLF001
    except pymysql.MySQLError as error:
        return f"error {error.args[0]}"
    result = session._result  # noqa: SLF001
    if result and result.field_count:
        return "; ".join(
            sorted(b" ".join(b"NULL" if cell is None else cell for cell in row).decode() for row in result.rows)
        )
    return f"{affected} affected"


def execute(session: Connection, sql: str) -> str:
    send(session, sql)
    return receive(session)


class Runner:
    """Three sessions, spread over the writers of one server or cluster."""

    def __init__(self, writers: Sequence[Login]) -> None:
        self.admin, *self.sessions = (Server(writers[n % len(writers)]).connect(None, 120) for n in range(4))
        self.analyzed = set[str]()
        for session in self.sessions:
            session.query(f"SET innodb_lock_wait_timeout = {2 * STEP_TIMEOUT_SECONDS}")
        for number, addition in enumerate(SCHEMAS):
            for command in ("DROP DATABASE IF EXISTS", "CREATE DATABASE", "USE"):
                self.admin.query(f"{command} schedule{number}")
            self.admin.query("CREATE TABLE p (id INT PRIMARY KEY, v INT)")
            self.admin.query("CREATE TABLE t (id INT PRIMARY KEY, k INT, u INT, v INT, KEY (k), UNIQUE (u))")
            self.admin.query(addition)

    def load(self, schedule: Schedule) -> None:
        self.admin.select_db(schedule.database)
        parents = "INSERT INTO p VALUES (1, 1), (2, 2), (3, 3), (4, 4)"
        for sql in (
            "BEGIN",
            "DELETE FROM t",
            "DELETE FROM p",
            parents,
            f"INSERT INTO t VALUES {schedule.rows}",
            "COMMIT",
        ):
            self.admin.query(sql)
        if schedule.database not in self.analyzed:
            # Otherwise MySQL's choice of index would change whenever InnoDB first computes the statistics.
            self.admin.query("ANALYZE TABLE p, t")
            self.analyzed.add(schedule.database)

    def settle(self, running: dict[int, str]) -> list[Event]:
        """Collects results until all running statements wait for locks, without a deadlock among them."""
        events, confirmations, started = [], 0, time.monotonic()
        while running and confirmations < 2:
            if (elapsed := time.monotonic() - started) > STEP_TIMEOUT_SECONDS:
                raise SystemExit(f"these statements neither finish nor appear in data_lock_waits: {running}")
            sockets = {self.sessions[number]._sock: number for number in running}  # noqa: SLF001
            ready = [sockets[socket] for socket in select.select(sockets, [], [], 0.01)[0]]
            events += [(number, running.pop(number), receive(self.sessions[number])) for number in ready]
            confirmations = confirmations + 1 if not ready and self.count_waiters(elapsed) >= len(running) else 0
        return events

    def count_waiters(self, elapsed: float) -> int:
        """Returns 0 while InnoDB's background thread may yet break a deadlock. It overlooks some."""
        columns = "REQUESTING_ENGINE_TRANSACTION_ID, BLOCKING_ENGINE_TRANSACTION_ID"
        listed = execute(self.admin, f"SELECT {columns} FROM performance_schema.data_lock_waits")
        waits = cycle = [row.split() for row in listed.split("; ") if row]
        for _ in self.sessions:
            cycle = [wait for wait in cycle if any(wait[1] == other[0] for other in cycle)]
        return 0 if cycle and elapsed < 2 else len({waiter for waiter, _ in waits})

    def run(self, schedule: Schedule) -> list[list[Event]]:
        """Returns the events after each step, and then the final rows as each index has them."""
        for number in {number for number, _ in schedule.steps}:
            for sql in (f"USE {schedule.database}", f"SET TRANSACTION ISOLATION LEVEL {schedule.level}", "BEGIN"):
                self.sessions[number].query(sql)
        steps, running, trace = list(schedule.steps), dict[int, str](), []
        while steps:
            number, sql = step = next(step for step in steps if step[0] not in running)
            steps.remove(step)
            running[number] = sql
            send(self.sessions[number], sql)
            events = self.settle(running) + [(number, sql, WAITS)] * (number in running)
            victims = [session for session, _, result in events if result == DEADLOCK]
            steps = [step for step in steps if step[0] not in victims]
            trace.append(sorted(events))
        queries = (f"SELECT * FROM {schedule.database}.{rest}" for rest in ("p", "t", "t WHERE k > 0", "t WHERE u > 0"))
        return [*trace, [(-1, sql, execute(self.admin, sql)) for sql in queries]]


def classify(expected: list[Event], found: list[Event]) -> str:
    def waits(events: list[Event]) -> list[tuple[int, bool, bool]]:
        return [(session, result == WAITS, result == DEADLOCK) for session, _, result in events]

    return OTHER_RESULT if waits(expected) == waits(found) else OTHER_WAIT


def compare(mysql: Login, writers: Sequence[Login], seed: int, count: int) -> Cases:
    """Reports the first difference of each schedule."""
    runners = [Runner([mysql]), Runner(writers)]
    for number in range(-len(SCHEMAS), count):
        if number >= 0:
            schedule = random_schedule(seed, number)
            steps = list(zip(*(runner.run(schedule) for runner in runners), strict=False))
            position = next((at for at, (expected, found) in enumerate(steps) if expected != found), None)
            if position is None:
                yield None
            else:
                setup = f"{schedule.level}; {schedule.rows}; {SCHEMAS[number % len(SCHEMAS)]}"
                history = "\n".join([setup, *(str(events) for events, _ in steps[:position])])
                expected, found = steps[position]
                yield Difference(classify(expected, found), history, str(expected), str(found))
        for runner in runners:
            runner.load(random_schedule(seed, number + len(SCHEMAS)))
