"""Plays random statements on two servers.

A statement with different answers is shrunk as far as the difference stays, so that it shows the cause.
"""

from typing import TYPE_CHECKING, NamedTuple

import grammar
from comparison import Answer, difference, only
from explanations import explain
from pymysql.constants.COMMAND import COM_QUERY
from report import Difference
from statements import BROKEN, Server, cut, told

if TYPE_CHECKING:
    from collections.abc import Callable

    from pymysql.connections import Connection
    from rounds import Cases

# So many statements see the same tables.
ROUND = 1000
# A count, not a time, so that a busy host shrinks a statement to the same text.
SHRINKING_ATTEMPTS = 500
# How often tables are made before that counts as impossible.
BEGINNINGS = 3


class Pair:
    """A session on each server."""

    def __init__(self, servers: list[Server], database: str) -> None:
        self.servers, self.database = servers, database
        self.sessions: list[Connection] = []
        self.tables: list[str] = []
        for server in servers:
            with server.connect(None) as session:
                session.query(f"CREATE DATABASE IF NOT EXISTS {database}")

    def open(self) -> None:
        # A statement that has timed out on Borealis is still running, and holds its metadata locks.
        if self.sessions and not self.sessions[-1].open:
            self.servers[-1].end_of(self.sessions[-1])
        for session in self.sessions:
            cut(session)
        self.sessions = [server.connect(self.database) for server in self.servers]
        for session in self.sessions:
            session.query("SET sql_mode = CONCAT(@@sql_mode, ',ONLY_FULL_GROUP_BY')")

    def ask(self, sql: str) -> list[Answer]:
        """Both work at the same time."""
        text = sql.encode()
        try:
            for session in self.sessions:
                session._execute_command(COM_QUERY, text)  # noqa: SLF001 (query() would wait for the answer)
        except BROKEN:  # a session that was lost with the last statement, and maybe the last rows with the server
            self.begin(self.tables)
            return self.ask(sql)
        return [self.answer(session) for session in self.sessions]

    def answer(self, session: Connection) -> Answer:
        try:
            affected = session._read_query_result()  # noqa: SLF001
        except BROKEN as error:
            code, message = told(error)
            return Answer(code=code, message=message, lost=code in (0, 2006, 2013))
        result = session._result  # noqa: SLF001
        if result and result.field_count:
            return Answer([([field.type_code for field in result.fields], result.rows)])
        return Answer(affected=affected)

    def begin(self, statements: list[str]) -> None:
        """New sessions and tables. A server may still be restarting after a crash."""
        self.tables = statements
        for left in reversed(range(BEGINNINGS)):
            try:
                self.open()
                return self.make(statements)
            except BROKEN:
                if not left:
                    raise
        return None

    def make(self, statements: list[str]) -> None:
        for session in self.sessions:
            session.query(f"DROP DATABASE IF EXISTS {self.database}")
            session.query(f"CREATE DATABASE {self.database} CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci")
            session.query(f"USE {self.database}")
            for sql in statements:
                session.query(sql)


class Execution(NamedTuple):
    """Each server's answer to a statement, followed by the rows of the table that it has changed."""

    mysql: list[Answer]
    borealis: list[Answer]
    borealis_warns: bool


class Player:
    def __init__(self, pair: Pair) -> None:
        self.pair = pair

    def run(self, sql: str, table: str | None, *, reads_warnings: bool = False) -> Execution:
        """Runs a statement, and rolls its change back."""
        if table:
            self.pair.ask("BEGIN")
        answers = [self.pair.ask(sql)]
        if any(answer.lost for answer in answers[0]):
            # Some statements time out, or crash MySQL 8.0.33.
            self.pair.begin(self.pair.tables)
        warns = reads_warnings and any(rows for _, rows in self.pair.ask("SHOW WARNINGS")[1].results)
        if table:
            answers.append(self.pair.ask(f"SELECT * FROM {table} ORDER BY id"))
            self.pair.ask("ROLLBACK")
        return Execution([mysql for mysql, _ in answers], [borealis for _, borealis in answers], warns)

    def differs(self, sql: str, table: str | None) -> Difference | None:
        execution = self.run(sql, table)
        for text, mysql, borealis in zip((sql, ""), execution.mysql, execution.borealis, strict=False):
            if found := difference(text, mysql, borealis):
                return Difference(found, sql, *only(mysql, borealis))
        return None

    def play(self, statement: grammar.Part, table: str | None) -> Difference | None:
        first = self.differs(str(statement), table)
        # A known error needs no smaller statement, but only a small one shows the cause of other rows.
        if not first or first.found.startswith("no answer") or ("error" in first.found and explain("random", first)):
            return first
        shrink(statement, lambda sql: bool((smaller := self.differs(sql, table)) and smaller.found == first.found))
        return self.differs(str(statement), table) or first


def shrink(statement: grammar.Part, still_differs: Callable[[str], bool]) -> None:
    attempts, is_smaller = 0, True
    while is_smaller:
        is_smaller = False
        for part in statement.each():
            for parts in part.smaller():
                before, length = part.parts, len(str(statement))
                part.parts = parts
                if len(sql := str(statement)) < length:
                    attempts += 1
                    if still_differs(sql):
                        is_smaller = True
                        break
                part.parts = before
                if attempts > SHRINKING_ATTEMPTS:
                    return


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    player = Player(Pair(servers, "random_statements"))
    for number in range(count):
        if number % ROUND == 0:
            definitions, tables = grammar.tables(f"{seed} {number // ROUND}")
            player.pair.begin(definitions)
        yield player.play(*grammar.Writer(f"{seed} {number}", tables).statement())
