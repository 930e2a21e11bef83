"""Measures the copy and the reset of a test database, and writes a report. Run it through database-reset.sh."""

import argparse
import os
import re
import statistics
import tempfile
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pymysql
from pymysql.constants import CLIENT

from fixtures.servers import KEPT, MYSQL_OPTIONS_FOR_TESTS, Login, MySql, mysql_home, mysql_version, run

TABLES, SEEDED_TABLES, SEED_ROWS = 150, 30, 100
CHANGED_TABLES = (1, 2, 40, 41, 42)
WORKERS = 8
TESTS_PER_ROUND = 20
START = "From the start of `playground run` to the end of a first query"


def schema(*, is_postgres: bool) -> str:
    key, moment = ("BIGSERIAL", "TIMESTAMP(6)") if is_postgres else ("BIGINT AUTO_INCREMENT", "DATETIME(6)")
    statements = []
    for n in range(TABLES):
        parent = f", FOREIGN KEY (parent_id) REFERENCES t{n % SEEDED_TABLES} (id)" if n >= SEEDED_TABLES else ""
        statements += [
            (
                f"CREATE TABLE t{n} (id {key} PRIMARY KEY, parent_id BIGINT, code VARCHAR(64) NOT NULL UNIQUE,"
                " name VARCHAR(200), body TEXT, price DECIMAL(10,2), quantity INT NOT NULL DEFAULT 0, extra JSON,"
                f" created {moment}, updated {moment}{parent})"
            ),
            f"CREATE INDEX by_parent_{n} ON t{n} (parent_id)",
            f"CREATE INDEX by_created_{n} ON t{n} (created)",
        ]
    rows = ", ".join(
        f"('c{i}', 'name {i}', 'some text {i}', {i}.5, '2026-01-01 00:00:{i % 60:02}')" for i in range(SEED_ROWS)
    )
    statements += [f"INSERT INTO t{n} (code, name, body, price, created) VALUES {rows}" for n in range(SEEDED_TABLES)]
    return ";".join(statements)


def a_test() -> str:
    """Three transactions that change five tables. A second run fails unless the first one's rows are gone."""
    statements = []
    for number in range(3):
        inserts = [f"INSERT INTO t{n} (parent_id, code) VALUES (1, 'test{number}')" for n in CHANGED_TABLES]
        statements += ["BEGIN", *inserts, "UPDATE t1 SET quantity = quantity + 1 WHERE id = 1", "COMMIT"]
    return ";".join(statements)


def mysql_cleanup() -> str:
    """Empties and refills only the changed tables, in one transaction and one round trip."""
    deletes = [f"DELETE FROM t{n}" for n in CHANGED_TABLES]
    inserts = [f"INSERT INTO t{n} SELECT * FROM app.t{n}" for n in CHANGED_TABLES if n < SEEDED_TABLES]
    return ";".join(["SET foreign_key_checks = 0", "BEGIN", *deletes, *inserts, "COMMIT", "SET foreign_key_checks = 1"])


class Session:
    def __init__(self, login: Login) -> None:
        self.connection = pymysql.connect(
            host="127.0.0.1",
            port=login.port,
            user=login.user,
            password=login.password,
            autocommit=True,
            ssl_disabled=True,
            client_flag=CLIENT.MULTI_STATEMENTS,
        )

    def run(self, statements: str) -> float:
        """Returns the elapsed milliseconds."""
        start = time.monotonic()
        with self.connection.cursor() as cursor:
            cursor.execute(statements)
            while cursor.nextset():
                pass
        return 1000 * (time.monotonic() - start)

    def close(self) -> None:
        self.connection.close()


def median_cleanup(workers: list[tuple[Session, str]]) -> float:
    def work(session: Session, cleanup: str) -> list[float]:
        return [(session.run(a_test()), session.run(cleanup))[1] for _ in range(TESTS_PER_ROUND)]

    with ThreadPoolExecutor(len(workers)) as pool:
        return statistics.median(ms for times in pool.map(work, *zip(*workers, strict=True)) for ms in times)


def copy_on_postgres() -> float:
    copy = "CREATE DATABASE copy TEMPLATE app STRATEGY FILE_COPY"
    output = run("psql", "-X", "-c", r"\timing", "-c", copy, "-c", "DROP DATABASE copy")
    return float(re.findall(r"Time: ([\d.]+) ms", output)[0])


def first_query(node: Path) -> float:
    query = 'mariadb --no-defaults -h "$MYSQL_HOST" -u "$MYSQL_USER" -e "SELECT 1" >&2 && date +%s.%N'
    start = time.time()
    return 1000 * (float(run(node, "playground", "run", "--", "sh", "-c", query).split()[-1]) - start)


def measure(node: Path, login: Login, mysql_login: Login, rounds: int) -> dict[tuple[str, str], list[float]]:
    admin, tables = Session(login), schema(is_postgres=False)
    admin.run(f"USE app; {tables}")
    with closing(Session(mysql_login)) as session:
        session.run(f"CREATE DATABASE app; USE app; {tables}")
    run("createdb", "app")
    with tempfile.NamedTemporaryFile("w") as script:
        print(schema(is_postgres=True), file=script, flush=True)
        run("psql", "-X", "--set=ON_ERROR_STOP=1", "--file", script.name, "app")
    own = [(Session(login), f"RESET DATABASE w{n}") for n in range(WORKERS)]
    peer = [(Session(mysql_login), mysql_cleanup()) for _ in range(WORKERS)]
    for n in range(WORKERS):
        own[n][0].run(f"CREATE DATABASE w{n} FROM TEMPLATE app; USE w{n}")
        peer[n][0].run(f"CREATE DATABASE w{n}; USE w{n}; {tables}")
    samples = defaultdict(list)
    for number in range(rounds):
        for count, label in ((1, "Reset, one worker"), (WORKERS, f"Reset, {WORKERS} workers")):
            for server, workers in [("own", own), ("peer", peer)][:: -1 if number % 2 else 1]:
                samples[label, server].append(median_cleanup(workers[:count]))
        samples["Copy", "peer"].append(copy_on_postgres())
        samples["Copy", "own"].append(admin.run(f"CREATE DATABASE copy{number} FROM TEMPLATE app"))
        samples[START, "own"].append(first_query(node))
    return samples


def report(samples: dict[tuple[str, str], list[float]], mysql: str, rounds: int, machine: str) -> str:
    def cell(values: list[float]) -> str:
        return f"{statistics.median(values):.1f} ({min(values):.1f} to {max(values):.1f})"

    start, rows = samples.pop((START, "own")), []
    postgres = "PostgreSQL " + run("psql", "-XAtc", "SHOW server_version").split()[0]
    for step in dict.fromkeys(step for step, _ in samples):
        own, peer = samples[step, "own"], samples[step, "peer"]
        name, ratio = postgres if step == "Copy" else mysql, statistics.median(own) / statistics.median(peer)
        rows.append(f"| {step} | {cell(own)} | {name} | {cell(peer)} | {ratio:.2f} |\n")
    return f"""# Copying and resetting a test database

Generated by `tests/bench/database-reset.sh`. The schema has {TABLES} tables and {SEEDED_TABLES * SEED_ROWS:,} seed rows, and each \
test changes five tables. Times are in milliseconds, as the median and the range of {rounds} rounds.

Borealis runs under `playground run`. The peers are on tmpfs and do not sync. MySQL is told which tables have changed, and \
deletes and refills them in one transaction and one round trip, without resetting their counters.

| Step | Borealis | Peer | Peer's time | Ratio |
|---|---:|---|---:|---:|
{"".join(rows)}
{START}: {cell(start)} ms.

{machine}
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("node", type=Path)
    parser.add_argument("report", type=Path)
    parser.add_argument("--rounds", type=int, required=True)
    parser.add_argument("--machine", required=True)
    arguments = parser.parse_args()
    # MySQL's own client would also use these variables.
    _, port, user, password = (os.environ.pop(f"MYSQL_{name}") for name in ("HOST", "TCP_PORT", "USER", "PWD"))
    login, home = Login(int(port), user, password), mysql_home(KEPT)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
        mysql = MySql(home, Path(directory) / "mysql", MYSQL_OPTIONS_FOR_TESTS)
        try:
            samples = measure(arguments.node, login, mysql.login, arguments.rounds)
        finally:
            mysql.stop()
    arguments.report.write_text(report(samples, f"MySQL {mysql_version(home)}", arguments.rounds, arguments.machine))


main()
