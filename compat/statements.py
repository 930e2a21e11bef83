"""Plays the SQL of MariaDB's test suite on MySQL 8.0 and on Borealis, and judges every difference between their answers.

A table that Borealis could not make or fill as MySQL did gets MySQL's rows, so that one difference hides no other; what
touches something else that differs already is a "follow-up" and not judged again, nor is what MySQL does not know either.
"""

import json
import re
import struct
import time
import tomllib
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TextIO

import pymysql
from mysqltest import Step, read
from pymysql.connections import Connection
from pymysql.constants import SERVER_STATUS
from servers import Login

HERE = Path(__file__).parent
# Where Debian's package has the scripts.
SUITE = HERE.parent / "target/compat/mariadb-test/usr/share/mysql/mysql-test"
SESSION = (
    "SET NAMES utf8mb4",
    "SET time_zone = '+00:00'",
    "SET innodb_lock_wait_timeout = 2",
    # What MariaDB's scripts are written for.
    "SET sql_mode = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION'",
    # Some change it for all that follow.
    "SET default_storage_engine = InnoDB",
)
STATEMENT_SECONDS = 10
# A server that has fallen is back by then.
BACK_SECONDS = 60
# A statement that ends like this on MySQL is not MySQL's, or speaks of what is not there.
UNKNOWN = (1046, 1051, 1064, 1115, 1146, 1193, 1273, 1305)
# Statements that write more rows are left out, and larger tables are not copied.
ROWS_MAX = 20_000
COPIED_MAX = 3_000


# What the driver raises when a connection breaks, or brings what it does not understand.
BROKEN = (pymysql.MySQLError, OSError, AttributeError, ValueError, IndexError, AssertionError, struct.error)

# The columns, by name or by type, and the rows.
Result = tuple[Sequence[Any], Sequence[tuple[Any, ...]]]
# A line of a log: a difference, or how much was alike.
Record = dict[str, Any]
Note = Callable[..., None]


def pattern(text: str) -> re.Pattern[str]:
    return re.compile(text, re.I | re.S | re.X)


# What would change the server for the scripts that follow.
NEVER = pattern(
    r"""(shutdown|kill|reset|purge|change\s+master|(start|stop)\s+(all\s+)?slaves?|(un)?install|backup|grant|revoke
    |(create|drop|alter|rename)\s+(or\s+replace\s+)?(user|role|server)|flush\s+tables.*read\s+lock
    |set\s+(password|role|default\s+role|global|persist|@@global)|set\s.*\b(debug(_dbug|_sync)?|\w*storage_engine)
    |(create|alter|drop|rename|truncate|insert|replace|update|delete)\b[^(;']*\bmysql\.\w+)\b"""
)
# The names that a statement makes, drops or writes.
WRITTEN = pattern(
    r"""(?:\b(?:create|alter|drop|rename|truncate)\b[^(;]*?\b(?:table|view|procedure|function|trigger|event|database|schema)s?
        \s+(?:if\s+(?:not\s+)?exists\s+)?
    |\b(?:insert|(?<!or\ )replace|into|(?<!key\ )(?<!for\ )update|delete\b.*?\bfrom)\s+
        (?:(?:ignore|low_priority|high_priority|delayed|quick|into|table)\s+)*
    |\b(?:insert|update|delete)\s+on\s+|^prepare\s+)`?(?:[\w$]+`?\.`?)?([\w$]+)"""
)
PROGRAM = pattern(r"create\b[^(;]*?\b(view|procedure|function|trigger|event)\b")
DESCRIBES = pattern(r"(show|desc)\b|.*information_schema")
# Columns of SHOW and information_schema that describe the storage.
STORAGE = set(
    """cardinality data_length create_time update_time check_time avg_row_length row_format version data_free
    index_length max_data_length checksum engine auto_increment rows table_rows create_options max_index_length temporary
    created last_altered""".split()
)


@dataclass
class Answer:
    """What a server says: results with rows, or an error."""

    results: list[Result] = field(default_factory=list)
    affected: int = 0
    code: int = 0
    message: str = ""
    lost: bool = False

    def __str__(self) -> str:
        if self.code or self.lost:
            return f"{self.code} {self.message}"
        lines = [" | ".join(map(shown, row)) for _, rows in self.results for row in rows[:8]]
        return "; ".join(lines) if self.results else f"{self.affected} rows affected"


def shown(cell: bytes | None) -> str:
    return "NULL" if cell is None else cell.decode("utf-8", "replace")


def literal(cell: bytes | None) -> str:
    """What stands for it in a statement."""
    if cell is None:
        return "NULL"
    return f"'{cell.decode()}'" if re.fullmatch(rb"[\w .:+-]*", cell) else f"x'{cell.hex()}'"


def told(error: Exception) -> tuple[int, str]:
    """The code and the text of an error; without a code, 0."""
    code = error.args[0] if error.args and isinstance(error.args[0], int) else 0
    return code, str(error.args[-1] if error.args else error)


def cut(session: Connection) -> None:
    """Ends a session without a word: its server may be gone."""
    session._force_close()  # noqa: SLF001 (close() speaks to the server)


class Server:
    def __init__(self, login: Login, revive: Callable[[], None] = lambda: None) -> None:
        self.login, self.revive = login, revive

    def connect(self, database: str | None = "test", seconds: int = STATEMENT_SECONDS) -> Connection:
        until = time.monotonic() + BACK_SECONDS
        while True:
            try:
                session = pymysql.connect(
                    host="127.0.0.1",
                    port=self.login.port,
                    user=self.login.user,
                    password=self.login.password,
                    conv={},
                    use_unicode=False,
                    autocommit=None,
                    read_timeout=seconds,
                    charset="utf8mb4",
                )
                break
            except pymysql.OperationalError:
                if time.monotonic() > until:
                    raise
                self.revive()
                time.sleep(0.1)
        for sql in (*SESSION, *([f"USE `{database}`"] if database else [])):
            session.query(sql)
        return session

    def ask(self, session: Connection, sql: str) -> Answer:
        try:
            with session.cursor() as cursor:
                cursor.execute(sql.encode("utf-8", "surrogateescape"))
                answer = Answer(affected=cursor.rowcount)
                while True:
                    if cursor.description:
                        answer.results.append(([column[0] for column in cursor.description], cursor.fetchall()))
                    if not cursor.nextset():
                        return answer
        except BROKEN as error:
            code, message = told(error)
            lost = not isinstance(error, pymysql.MySQLError) or code in (0, 2006, 2013, 2014, 2027)
            return Answer(code=code, message=message, lost=lost)

    def begin_anew(self) -> None:
        with self.connect(None, 300) as session:
            self.ask(session, "SET foreign_key_checks = 0")
            for (name,) in self.ask(session, "SHOW DATABASES").results[0][1]:
                if name.decode() not in ("mysql", "information_schema", "performance_schema", "sys"):
                    self.ask(session, f"DROP DATABASE `{name.decode()}`")
            self.ask(session, "CREATE DATABASE test")
            # Scripts name it as the definer of programs.
            self.ask(session, "CREATE USER IF NOT EXISTS root@localhost")
            self.ask(session, "GRANT ALL ON *.* TO root@localhost WITH GRANT OPTION")

    def end_of(self, session: Connection) -> None:
        """Ends what a session that does not answer is still doing."""
        with self.connect(None) as other:
            self.ask(other, f"KILL {session.thread_id()}")


# ---- the difference between two answers ----


def plain(cell: bytes | None) -> str:
    """A definition without what is different for every server."""
    text = cell.decode("utf-8", "replace").lower() if cell else ""
    for old, new in (
        (r"(engine|row_format|auto_increment|checksum|pack_keys)=\w+", ""),
        (r"\s+", " "),
    ):
        text = re.sub(old, new, text)
    return text.strip()


def common(result: Result, other: Result) -> Result:
    """The columns of a description that both servers have."""
    names = {name.lower() for name in other[0]} - STORAGE
    kept = [at for at, name in enumerate(result[0]) if name.lower() in names]
    return [result[0][at] for at in kept], [tuple(plain(row[at]) for at in kept) for row in result[1]]


def same_document(one: bytes, other: bytes) -> bool:
    """Documents are written with other blanks and in another order."""
    try:
        return one[:1] in (b"{", b"[") and bool(json.loads(one) == json.loads(other))
    except (TypeError, ValueError):
        return False


def other_rows(ours: Result, theirs: Result) -> str | None:
    if len(ours[1]) != len(theirs[1]):
        return f"{len(theirs[1])} rows for {len(ours[1])}"
    mine, other = Counter(ours[1]), Counter(theirs[1])
    pairs = zip(*(sorted(only.elements(), key=repr) for only in (mine - other, other - mine)), strict=True)
    for left, right in pairs:
        for name, one, another in zip(ours[0], left, right, strict=True):
            if one != another and not same_document(one, another):
                return f"other value of {name[:60]}"
    return None


def equal_where_ordered(terms: str, mine: Result, other: Result) -> bool:
    """Whether rows differ only beside the columns of ORDER BY: those that it leaves equal come in any order."""
    names = [name.lower() for name in mine[0]]
    places = []
    for term in re.sub(r"\s+limit\b.*", "", terms.lower(), flags=re.S).split(","):
        name = re.sub(r"\s+(asc|desc)$", "", term.strip()).replace("`", "").split(".")[-1]
        if not name.isdigit() and name not in names:
            return False
        places.append(int(name) - 1 if name.isdigit() else names.index(name))
    keys = [[[str(row[place]).lower() for place in places] for row in rows] for _, rows in (mine, other)]
    return keys[0] == keys[1]


def difference(sql: str, ours: Answer, theirs: Answer) -> str | None:
    """How Borealis answers otherwise than MySQL; None if it does not."""
    if theirs.lost:
        return "no answer: " + theirs.message
    if ours.code and theirs.code:
        return None if ours.code == theirs.code else f"error {theirs.code} for {ours.code}"
    if theirs.code:
        return f"error {theirs.code}: " + re.sub(r"\d+", "N", re.sub(r"'[^']*'", "'…'", theirs.message))
    if ours.code:
        return f"no error {ours.code}"
    if len(ours.results) != len(theirs.results):
        return "other number of results"
    for mine, other in zip(ours.results, theirs.results, strict=True):
        describes = DESCRIBES.match(sql) or any(name.startswith(("Create ", "SQL ")) for name in mine[0])
        one, another = (common(mine, other), common(other, mine)) if describes else (mine, other)
        if len(one[0]) != len(another[0]):
            return "other number of columns"
        if found := other_rows(one, another):
            return found
        if [name.lower() for name in one[0]] != [name.lower() for name in another[0]]:
            return "other names of columns"
        ordered = re.search(r"\border\s+by\b([^)]*)$", sql, re.I)
        if not describes and one[1] != another[1] and ordered and not equal_where_ordered(ordered[1], mine, other):
            return "other order"
    if re.match("insert|replace|update|delete", sql, re.I) and ours.affected != theirs.affected:
        return "other number of affected rows"
    return None


class Explained:
    """`differences.toml`: why answers differ."""

    def __init__(self, part: str = "difference") -> None:
        entries = tomllib.loads((HERE / "differences.toml").read_text()).get(part, ())
        for entry in entries:
            answers = re.sub(r"\(\d{4}[^)]*\)(\([^)]*\))?", "0000", entry.get("answer", "")).split("|")
            if "file" in entry and "sql" not in entry and not all(re.search(r"\d{4}", answer) for answer in answers):
                raise SystemExit(f"differences.toml: this entry needs `sql` or error codes: {entry['why']}")
        parts = ("file", "sql", "answer", "mysql", "borealis")
        self.entries = [
            (entry["kind"], entry["why"], [pattern(entry.get(part, "")) for part in parts]) for entry in entries
        ]

    def why(self, file: str, sql: str, found: str, rows: tuple[str, str] = ("", "")) -> tuple[str, str]:
        """`rows` has the rows that only MySQL returns, and those that only Borealis returns."""
        for kind, why, patterns in self.entries:
            if all(one.search(text) for one, text in zip(patterns, (file, sql, found, *rows), strict=True)):
                return kind, why
        return "unexplained", found


# ---- playing ----


class Ended(Exception):  # noqa: N818
    """The script ends here."""


class Player:
    """Plays a script on both servers."""

    def __init__(self, servers: Sequence[Server], seconds: int, note: Note) -> None:
        self.servers, self.note = servers, note
        self.end = time.monotonic() + seconds
        self.alike = 0
        self.variables: dict[str, str] = {}
        # None: of another user, and what it says is left out.
        self.sessions: dict[str, list[Connection] | None] = {}
        self.current = "default"
        # Names that differ by now; those that cannot be made the same again; what a program or prepared statement writes.
        self.different, self.hopeless = set[str](), set[str]()
        self.programs: dict[str, set[str]] = {}
        self.left_out = False
        for server in servers:
            server.begin_anew()
        self.open("default")

    def open(self, name: str, database: str | None = "test") -> None:
        self.close(name)
        self.sessions[name] = [server.connect(database) for server in self.servers]

    def close(self, name: str) -> None:
        for session in self.sessions.pop(name, None) or ():
            cut(session)

    def play(self, steps: Iterable[Step], path: Path) -> None:
        for step in steps:
            if time.monotonic() > self.end:
                raise Ended
            try:
                if step.command == "while":
                    while self.holds(step.text):
                        self.play(step.steps, path)
                elif step.command == "if":
                    self.play(step.steps if self.holds(step.text) else [], path)
                elif step.command in ("", "eval", "evalp", "query", "query_vertical", "query_horizontal"):
                    if not self.left_out:
                        self.statement(step.line, self.expand(step.text) if step.command else step.text)
                    self.left_out = False
                else:
                    self.command(step.command, step.text.rstrip("; "), path)
            except KeyError:  # a variable that only MariaDB's player knows
                pass

    def command(self, command: str, text: str, path: Path) -> None:
        match command:
            case "let":
                name, _, value = (part.strip() for part in text.partition("="))
                self.variables.pop(name.lstrip("$"), None)
                if "query_get_value" not in value:
                    self.variables[name.lstrip("$")] = self.value(value)
            case "inc" | "dec":
                name = text.lstrip("$")
                self.variables[name] = str(int(self.variables[name] or 0) + (1 if command == "inc" else -1))
            case "source":
                name = self.expand(text)
                # Those ask about the server, or do something to it.
                about = r"(have|not|no|wait|count|restart|start|kill|shut|check|is|default|maybe|big|analyze|explain|show|assert)_[\w.-]*$"
                found = next((place for place in (SUITE / name, path.parent / name) if place.is_file()), None)
                if found and not re.search(about, name):
                    self.play(read(found), found)
            case "connect":
                parts = [part.strip(" '\"") for part in self.expand(text).strip("() ").split(",")] + [""] * 4
                name, _, user, _, database = parts[:5]
                self.close(name)
                self.sessions[name] = None
                if user in ("root", ""):
                    self.open(name, None if "*" in database else database or "test")
                self.current = name
            case "connection":
                self.current = self.expand(text)
            case "disconnect" | "dirty_close" if text != "default":
                self.close(text)
            case "reset_connection":
                self.open(self.current)
            case "send" | "send_eval":  # would wait for another session
                self.left_out = not text
            case "exit" | "skip" | "die":
                raise Ended

    def expand(self, text: str) -> str:
        return re.sub(r"\$(\w+)", lambda name: self.variables[name[1]], text)

    def value(self, text: str) -> str:
        """What a variable, a query in backquotes (MySQL answers) or a plain text says."""
        text = self.expand(text.strip())
        if text.startswith("`") and (sessions := self.sessions.get(self.current)):
            answer = self.servers[0].ask(sessions[0], text.strip("`"))
            rows = answer.results[0][1] if answer.results else ()
            return shown(rows[0][0] or b"") if rows else ""
        return text.strip("'\"")

    def holds(self, condition: str) -> bool:
        condition = re.sub(r"^\((.*)\)$", r"\1", condition.strip(), flags=re.S).strip()
        if parts := re.fullmatch(r"(\$\w+)\s*(==|!=|<=|>=|<|>)\s*(.*)", condition, re.S):
            one, other = self.value(parts[1]), self.value(parts[3])
            order = (one > other) - (one < other)
            if re.fullmatch(r"-?\d+", one) and re.fullmatch(r"-?\d+", other):
                order = int(one) - int(other)
            return {
                "==": order == 0,
                "!=": order != 0,
                "<=": order <= 0,
                ">=": order >= 0,
                "<": order < 0,
                ">": order > 0,
            }[parts[2]]
        return (self.value(condition.lstrip("! ")) not in ("", "0")) != condition.startswith("!")

    def statement(self, line: int, sql: str) -> None:
        sessions = self.sessions.get(self.current)
        bare = re.sub(r"^(\s|/\*(?![!M]).*?\*/|--\s.*?\n|#.*?\n|\()+", "", sql, flags=re.S)
        if not sessions or not bare or NEVER.match(bare):
            return
        words = {word.lower() for word in re.findall(r"@?[\w$]+", sql)}
        written = {name.lower() for name in WRITTEN.findall(bare)}
        if not re.match("drop", bare, re.I):
            made = written if re.match("create", bare, re.I) else set()
            for name in words & self.different - self.hopeless - made:
                if self.copy(name, sessions[0]):
                    self.different.discard(name)
        sql = re.sub(
            r"\bengine\s*=?\s*[`'\"]?(myisam|aria|maria|memory|heap|archive|csv)\b[`'\"]?",
            "ENGINE=InnoDB",
            sql,
            flags=re.I,
        )
        ours = self.servers[0].ask(sessions[0], sql)
        if ours.lost or ours.affected > ROWS_MAX:
            self.different |= written
            self.hopeless |= written
            if ours.lost:
                self.servers[0].end_of(sessions[0])
                self.open(self.current)
            return
        theirs = self.servers[1].ask(sessions[1], sql)
        found = difference(bare, ours, theirs)
        if found:
            # It says itself what is missing, or else may be due to a name that differs already.
            missing = re.search(r"\.(\w+) does not exist", theirs.message) if theirs.code == 1305 else None
            own = theirs.lost or theirs.code in (1064, 1115, 1193, 1235, 1273, 1305)
            own = own and not (missing and missing[1].lower() in self.different)
            follows = bool(words & self.different) and not own
            answers = {"mysql": str(ours)[:600], "borealis": str(theirs)[:600]}
            self.note(line=line, follows=follows, found=found, sql=bare[:1500], **answers)
        elif ours.code not in UNKNOWN:
            self.alike += 1
        self.remember(bare, words, written, found, sessions)
        if theirs.lost:
            self.servers[1].end_of(sessions[1])
            self.open(self.current)

    def remember(
        self, bare: str, words: set[str], written: set[str], found: str | None, sessions: Sequence[Connection]
    ) -> None:
        """Keeps account of what differs between the servers from here on."""
        first = WRITTEN.search(bare)
        if first and (PROGRAM.match(bare) or re.match("prepare", bare, re.I)):
            self.programs[first[1].lower()] = written
        if found:
            written = written.union(*(self.programs[word] for word in words & self.programs.keys()))
            if re.match(r"create\b[^(]*?\b(trigger|event)\b", bare, re.I):
                self.hopeless |= written
            if not re.match(r"select\b(?!.*\binto\b)|show|desc|explain|drop", bare, re.I | re.S):
                self.different |= written | set(re.findall(r"@\w+(?=\s*:?=)|(?<=into )@\w+", bare.lower()))
        elif re.match(r"create|drop", bare, re.I):
            self.different -= written
            self.hopeless -= written
        elif words & self.different and not re.match(r"select|show|set", bare, re.I):
            self.different |= written
        dropped = re.match(
            r"drop\s+(?:temporary\s+)?(table|view|procedure|function|trigger)\s+(?:if\s+exists\s+)?(.*?)(\s+(cascade|restrict))?\s*$",
            bare,
            re.I | re.S,
        )
        if dropped:
            names = {name.strip("` ").lower() for name in re.split(r"[,.\s]+", dropped[2])}
            self.different -= names
            self.hopeless -= names
            if found and dropped[1].lower() in ("table", "view"):
                for name in re.split(r"\s*,\s*", dropped[2]):
                    for server, session in zip(self.servers, sessions, strict=True):
                        server.ask(session, f"DROP TABLE IF EXISTS {name}")
                        server.ask(session, f"DROP VIEW IF EXISTS {name}")

    def copy(self, name: str, session: Connection) -> bool:
        """Gives Borealis the table as MySQL has it; false if that cannot be."""
        self.hopeless.add(name)

        def ask(sql: str) -> Answer:
            return self.servers[0].ask(session, sql)

        triggers = ask(f"SHOW TRIGGERS LIKE '{name}'").results
        if triggers and triggers[0][1]:
            return False  # They would go with the table.
        table = Answer() if name.startswith("@") else ask(f"SHOW CREATE TABLE `{name}`")
        rows = ask(f"SELECT * FROM `{name}` LIMIT {COPIED_MAX + 1}") if table.results else Answer()
        if not rows.results or len(rows.results[0][1]) > COPIED_MAX or "Create Table" not in table.results[0][0]:
            return False
        if session.server_status & SERVER_STATUS.SERVER_STATUS_IN_TRANS:
            return False
        if ask("SELECT DATABASE()").results[0][1] != ((b"test",),):
            return False
        if ask(f"SHOW TRIGGERS LIKE '{name}'").results[0][1]:  # would be lost
            return False
        text = table.results[0][1][0][1].decode("utf-8", "replace").replace("CREATE TEMPORARY", "CREATE")
        columns, _, options = text.rpartition("\n)")
        options = " ".join(
            re.findall(r"AUTO_INCREMENT=\d+|DEFAULT CHARSET=\w+|COLLATE=\w+|COMMENT='(?:[^']|'')*'", options)
        )
        values = ["(" + ",".join(map(literal, row)) + ")" for row in rows.results[0][1]]
        statements = [
            "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0",
            f"DROP TABLE IF EXISTS `{name}`",
        ]
        statements.append(f"{columns}\n) {options}")
        statements += [
            f"INSERT INTO `{name}` VALUES {','.join(values[at : at + 500])}" for at in range(0, len(values), 500)
        ]
        zone = ask("SELECT @@time_zone").results[0][1][0][0].decode()
        statements.insert(0, f"SET time_zone = '{zone}'")
        with self.servers[1].connect() as helper:
            if any(self.servers[1].ask(helper, sql).code for sql in statements):
                return False
        self.hopeless.discard(name)
        return True


def play(name: str, servers: Sequence[Server], seconds: int, details: TextIO) -> None:
    """Plays a script; writes every difference down, and at last how many statements were answered alike."""

    def note(**about: object) -> None:
        print(json.dumps({"file": name, **about}), file=details, flush=True)

    player = Player(servers, seconds, note)
    with suppress(Ended):
        player.play(read(SUITE / name), SUITE / name)
    for session in list(player.sessions):
        player.close(session)
    note(alike=player.alike)


def judge(records: Iterable[Record]) -> tuple[Mapping[str, Counter[str]], Counter[tuple[str, str]]]:
    """What `play` has written, by script: how many statements there are of each kind. And the reasons of what differs."""
    explained = Explained()
    scripts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    reasons = Counter[tuple[str, str]]()
    for record in records:
        if "alike" in record:
            scripts[record["file"]]["alike"] += record["alike"]
            continue
        kind, why = explained.why(record["file"], record["sql"], record["found"])
        if record["follows"] and kind != "about the server":
            kind = "follow-up"
        scripts[record["file"]][kind] += 1
        reasons[kind, why] += 1
    return scripts, reasons
