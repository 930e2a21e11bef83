"""The privilege matrix: each set of grants against each statement and system table.

MySQL's results are recorded in node/sql/executor/src/tests/access_control/privileges.tsv, which a test of node-sql replays without a MySQL.
"""

import itertools
from collections import defaultdict
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pymysql
from comparison import error_difference
from pymysql.constants import CLIENT
from report import Difference

from fixtures.paths import ROOT
from fixtures.servers import Login
from privileges.accounts import ACCOUNTS, Account

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

HERE = Path(__file__).parent
RECORDED = ROOT / "node/sql/executor/src/tests/access_control/privileges.tsv"
SYSTEM_TABLES = ROOT / "node/sql/frontend/src/system_tables/tables.txt"
VARIABLES = ROOT / "node/sql/catalog/src/variables/table.txt"
RESET = "DROP USER tested, carrier; CREATE USER tested; CREATE ROLE carrier"
# MySQL lacks a few of Aurora's tables and variables, and no account can set its read-only variables.
NOT_IN_MYSQL = {"1109", "1146", "1193", "1621"}
HEADER = """# MySQL 8.0's results for the privilege matrix, written by `make compat ONLY=privileges`. Do not edit.
# A statement has its mode (see tests/compat/privileges/statements.txt), text, undo, and each result with the accounts that got it.
"""


class Statement(NamedTuple):
    mode: str
    sql: str
    undo: str = ""
    # Only grants on the whole server or on a system database can matter, so other accounts skip it.
    server_only: bool = False


# For each statement, the result by the account's index.
Results = dict[Statement, dict[int, str]]


def lines(path: Path, comment: str) -> list[str]:
    return [line for line in path.read_text().splitlines() if line and not line.startswith(comment)]


def statements() -> Iterator[Statement]:
    for line in lines(HERE / "statements.txt", "#"):
        mode, text = (line[0], line[2:]) if line[0] in "?!" else ("-", line)
        sql, _, undo = text.partition(" => ")
        yield Statement(mode, sql, undo)
    for line in lines(SYSTEM_TABLES, "#"):
        database, table = line.split(":")[0].split()[0].split(".")
        if not table.startswith("!"):
            yield Statement("-", f"SELECT 1 FROM {database}.`{table}` LIMIT 1", server_only=True)
    for line in lines(VARIABLES, "#"):
        name, scope, effect, *_ = line.split()
        if scope != "global" and effect != "fixed":
            yield Statement("-", f"SET SESSION {name} = @@SESSION.{name}", server_only=True)


def connect(login: Login) -> pymysql.cursors.Cursor:
    connection = pymysql.connect(
        host="127.0.0.1",
        port=login.port,
        user=login.user,
        password=login.password,
        autocommit=True,
        local_infile=True,
        ssl_disabled=True,
        client_flag=CLIENT.MULTI_STATEMENTS,
    )
    return connection.cursor()


def run(cursor: pymysql.cursors.Cursor, sql: str) -> list[tuple[object, ...]]:
    cursor.execute(sql)
    rows = list(cursor.fetchall())
    while cursor.nextset():
        rows += cursor.fetchall()
    return rows


def result(cursor: pymysql.cursors.Cursor, statement: Statement) -> str:
    """The error's number, or `ok` with the number of rows (if it is compared) and whether they contain "secret"."""
    try:
        rows = run(cursor, statement.sql)
    except pymysql.MySQLError as error:
        return str(error.args[0])
    count = f" {len(rows)}" if statement.mode == "?" else ""
    # These show the texts of other statements of the matrix.
    shows_statements = statement.sql.startswith(("SHOW PROCESSLIST", "SHOW ENGINE", "SHOW PROFILES", "EXPLAIN"))
    return f"ok{count}{' secret' if not shows_statements and 'secret' in str(rows) else ''}"


def play(login: Login, played: Sequence[Statement], accounts: Iterable[tuple[int, Account]]) -> Results:
    results: Results = defaultdict(dict)
    administrator = connect(login)
    with closing(administrator.connection):
        for sql in lines(HERE / "schema.sql", "--"):
            run(administrator, sql)
        for index, account in accounts:
            run(administrator, f"{RESET}; {account.grants}")
            tested = connect(Login(login.port, "tested", ""))
            with closing(tested.connection):
                for statement in played:
                    if statement.server_only and not account.on_server:
                        continue
                    found = result(administrator if statement.mode == "!" else tested, statement)
                    results[statement][index] = found
                    if statement.undo and found.startswith("ok"):
                        run(administrator, statement.undo)
    return results


def ranges(indexes: Iterable[int]) -> str:
    """`0-3,7` for 0, 1, 2, 3 and 7."""
    runs = ([index for _, index in run] for _, run in itertools.groupby(enumerate(indexes), lambda it: it[1] - it[0]))
    return ",".join(f"{run[0]}-{run[-1]}" if len(run) > 1 else str(run[0]) for run in runs)


def record(results: Results) -> None:
    rows = [["setup", sql] for sql in lines(HERE / "schema.sql", "--")]
    rows += [["reset", RESET]]
    rows += [["account", str(index), account.name, account.grants] for index, account in enumerate(ACCOUNTS)]
    for statement, by_account in results.items():
        groups = [
            f"{found}:{ranges(index for index in by_account if by_account[index] == found)}"
            for found in sorted(set(by_account.values()))
        ]
        rows.append(["statement", statement.mode, statement.sql, statement.undo, *groups])
    RECORDED.write_text(HEADER + "".join("\t".join(row) + "\n" for row in rows))


def expected(mysql: Login) -> Results:
    results = play(mysql, list(statements()), enumerate(ACCOUNTS))
    return {
        statement: found
        for statement, found in results.items()
        if not (statement.server_only and NOT_IN_MYSQL & set(found.values()))
    }


def compare(mysql: Login, borealis: Login, *, records: bool) -> tuple[int, int, list[Difference]]:
    """Returns the numbers of all pairs and of identical pairs, and the differences, grouped by statement.

    Fails if Borealis allows what MySQL refuses, or shows other rows. No list of known differences can excuse that.
    """
    wanted = expected(mysql)
    if records:
        record(wanted)
    found = play(borealis, list(wanted), enumerate(ACCOUNTS))
    accounts = defaultdict(list)
    for statement, by_account in wanted.items():
        for index, reference in by_account.items():
            if reference != found[statement][index]:
                accounts[statement.sql, reference, found[statement][index]].append(ACCOUNTS[index].name)
    differences = []
    for (sql, reference, answer), names in accounts.items():
        if answer.startswith("ok"):
            raise SystemExit(
                f"Borealis allows or shows what MySQL does not: {sql} gives {answer} for {reference} to {names}"
            )
        kind = error_difference(0 if reference.startswith("ok") else int(reference), int(answer))
        differences.append(Difference(str(kind), borealis=", ".join(names), case=f"{sql} ({len(names)} accounts)"))
    total = sum(map(len, wanted.values()))
    return total, total - sum(map(len, accounts.values())), differences
