"""Plays random statements on two servers.

One that they answer differently is made as small as it still differs; what is left of it, without names and values,
stands for its cause.
"""

import json
import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import grammar
from pymysql.connections import Connection
from pymysql.constants.COMMAND import COM_QUERY
from servers import Login
from statements import BROKEN, Answer, Explained, Note, Record, Result, Server, cut, told

# So many statements see the same tables.
ROUND = 1000
SHRINKING_SECONDS = 5
# How often tables are made before that counts as impossible.
BEGINNINGS = 3
NUMBERS = {0, 1, 2, 3, 4, 5, 8, 9, 13, 16, 246}  # MySQL's codes of types
TEXTS = re.compile(
    r"\b(DISTINCT|GROUP BY|UNION|INTERSECT|EXCEPT|MIN|MAX|GREATEST|LEAST|NULLIF|PARTITION|GROUP_CONCAT)\b"
)


class Pair:
    """A session on each server."""

    def __init__(self, servers: list[Server], database: str) -> None:
        self.servers, self.database = servers, database
        self.sessions: list[Connection] = []
        self.tables: list[str] = []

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
        """New sessions and tables. Meanwhile a statement of the other player may be the end of a server."""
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


def same_cell(one: Any, other: Any, *, number: bool) -> bool:
    if one == other:
        return True
    if one is None or other is None:
        return False
    try:
        one, other = float(one), float(other)
        return number and abs(one - other) <= 1e-7 * max(abs(one), abs(other), 1e-6)
    except ValueError:
        return False


def folded(cell: bytes | None) -> str | None:
    """A text without what collations do not tell apart."""
    return None if cell is None else cell.decode("utf-8", "replace").casefold().replace("é", "e")


def rounded(row: tuple[Any, ...]) -> list[str]:
    """A row with numbers of six digits, to put it in order."""
    return [re.sub(r"\d+(\.\d+)?(e[+-]?\d+)?", lambda it: f"{float(it[0]):.6g}", str(cell)) for cell in row]


def same_rows(ours: Result, theirs: Result, sql: str) -> bool:
    (types, mine), (_, other) = ours, theirs
    if mine == other:
        return True
    ordered = " ORDER BY " in sql and re.search(r"ORDER BY [^()]*$", sql)
    if len(mine) != len(other):
        return False
    if not ordered and Counter(mine) == Counter(other):
        return True
    if TEXTS.search(sql):  # Which of several equal texts is shown is open.
        mine, other = ([tuple(map(folded, row)) for row in rows] for rows in (mine, other))
    if not ordered:
        mine, other = sorted(mine, key=rounded), sorted(other, key=rounded)
    # In a union with texts numbers are texts, with more or fewer digits.
    united = bool(re.search(r"\b(UNION|EXCEPT|INTERSECT)\b", sql))
    numbers = [united or code in NUMBERS for code in types]
    pairs = zip(mine, other, strict=True)
    return all(
        same_cell(left, right, number=number)
        for one, another in pairs
        for left, right, number in zip(one, another, numbers, strict=True)
    )


def difference(sql: str, ours: Answer, theirs: Answer) -> str | None:
    """How the second answer differs; None if it does not."""
    if ours.lost or theirs.lost:
        return "no answer" if theirs.lost else None
    if theirs.code == 1105:
        return "a failure: " + theirs.message[:60]
    if ours.code or theirs.code:
        if ours.code and theirs.code:
            return None
        return f"error {theirs.code}" if theirs.code else f"no error {ours.code}"
    if ours.affected != theirs.affected:
        return "other number of affected rows"
    if ours.results and not same_rows(ours.results[0], theirs.results[0], sql):
        return "other rows"
    return None


def only(ours: Answer, theirs: Answer) -> tuple[str, str]:
    """What each of the answers has alone."""
    if ours.results and theirs.results:
        mine, other = (Counter(answer.results[0][1]) for answer in (ours, theirs))
        ours, theirs = Answer([((), [*(mine - other).elements()])]), Answer([((), [*(other - mine).elements()])])
    return str(ours)[:300], str(theirs)[:300]


class Player:
    def __init__(self, pair: Pair, seed: int, note: Note) -> None:
        self.pair, self.seed, self.note = pair, seed, note
        self.explained = Explained("random")
        self.alike, self.refused = 0, 0
        self.answers: list[Answer] = []

    def differs(self, sql: str, table: str | None) -> str | None:
        """Plays a statement; a change is undone."""
        if not table:
            self.answers = self.pair.ask(sql)
            return difference(sql, *self.answers)
        self.pair.ask("BEGIN")
        self.answers = self.pair.ask(sql)
        found = difference(sql, *self.answers)
        if not found and not self.answers[0].code:
            self.answers = self.pair.ask(f"SELECT * FROM {table} ORDER BY id")
            found = difference("", *self.answers)
        self.pair.ask("ROLLBACK")
        return found

    def play(self, numbers: range) -> None:
        made, tables = None, dict[str, list[str]]()
        for number in numbers:
            if number // ROUND != made:
                made = number // ROUND
                statements, tables = grammar.tables(f"{self.seed} {made}")
                self.pair.begin(statements)
            statement, table = grammar.Writer(f"{self.seed} {number}", tables).statement()
            found = self.differs(str(statement), table)
            if not found:
                self.alike += 1
                self.refused += bool(self.answers[0].code)
                continue
            # An error that is known needs no smaller statement; of rows only a small one tells the cause.
            if "error" not in found or self.explained.why("", str(statement), found)[0] == "unexplained":
                self.shrink(statement, table)
            sql = str(statement)
            found = self.differs(sql, table) or found
            ours, theirs = only(*self.answers)
            self.note(number=number, sql=sql, found=found, mysql=ours, borealis=theirs)

    def shrink(self, statement: grammar.Part, table: str | None) -> None:
        until = time.monotonic() + SHRINKING_SECONDS
        smaller = True
        while smaller:
            smaller = False
            for part in statement.each():
                for parts in part.smaller():
                    before, length = part.parts, len(str(statement))
                    part.parts = parts
                    sql = str(statement)
                    if len(sql) < length and self.differs(sql, table):
                        smaller = True
                        break
                    part.parts = before
                    if time.monotonic() > until:
                        return


def play(logins: list[Login], database: str, numbers: range, seed: int, log: Path) -> None:
    """Plays the statements of these numbers; writes down every difference, and at last how many were answered alike."""
    servers = [Server(login) for login in logins]
    with log.open("w") as details:

        def note(**about: object) -> None:
            print(json.dumps(about), file=details, flush=True)

        for server in servers:
            with server.connect(None) as session:
                session.query(f"CREATE DATABASE IF NOT EXISTS {database}")
        player = Player(Pair(servers, database), seed, note)
        player.play(numbers)
        note(alike=player.alike, refused=player.refused)


def cause(record: Record) -> str:
    """A small statement without names and values."""
    sql = re.sub(r"'[^']*'", "'…'", record["sql"])
    sql = re.sub(r"\b[aqw]\d+\.|\s+AS \w+|^SELECT (DISTINCT )?| FROM t\d\b| ORDER BY [\w., ]+$", "", sql)
    sql = re.sub(r"\bt\d\b", "t", re.sub(r"\b\d[\d.e]*\b", "1", sql))
    return f"{sql} : {record['found']}"


def judge(records: Iterable[Record]) -> tuple[int, Counter[tuple[str, str]], list[list[Record]]]:
    """How many statements were alike, how many differ for each reason that is known, and for each cause that is not."""
    explained, alike = Explained("random"), 0
    known = Counter[tuple[str, str]]()
    unknown: defaultdict[str, list[Record]] = defaultdict(list)
    for record in records:
        if "alike" in record:
            alike += record["alike"]
            continue
        kind, why = explained.why("", record["sql"], record["found"], (record["mysql"], record["borealis"]))
        if kind == "unexplained":
            unknown[cause(record)].append(record)
        else:
            known[kind, why] += 1
    return alike, known, sorted(unknown.values(), key=len, reverse=True)
