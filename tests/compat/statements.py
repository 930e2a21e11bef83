"""Plays the SQL of MariaDB's test suite on MySQL 8.0 and on Borealis, and judges every difference between their answers.

A table that Borealis could not make or fill as MySQL did gets MySQL's rows, so that one difference hides no other; what
touches something else that differs already is a "follow-up". A statement that neither server knows is not counted.
"""

import re
import struct
import time
from contextlib import suppress
from typing import TYPE_CHECKING

import pymysql
from comparison import Answer, script_difference, shown
from explanations import pattern
from mysqltest import Step, read
from pymysql.constants import SERVER_STATUS
from report import Difference

from fixtures.servers import KEPT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from pathlib import Path

    from pymysql.connections import Connection

    from fixtures.servers import Login

# Where Debian's package has the scripts.
SUITE = KEPT / "mariadb-test/usr/share/mysql/mysql-test"
# Both servers read the same clock, on every day: 2024-06-15 12:34:56 UTC.
TIMESTAMP = 1718454896
SESSION = (
    f"SET timestamp = {TIMESTAMP}",
    "SET NAMES utf8mb4",
    "SET time_zone = '+00:00'",
    "SET innodb_lock_wait_timeout = 2",
    # What MariaDB's scripts are written for.
    "SET sql_mode = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION'",
    # Some change it for all that follow.
    "SET default_storage_engine = InnoDB",
)
# Long enough that only a hanging statement reaches it, even on a busy host.
STATEMENT_SECONDS = 60
# A server that has fallen is back by then.
BACK_SECONDS = 60
# A statement that ends like this on MySQL is not MySQL's, or speaks of what is not there.
UNKNOWN = (1046, 1051, 1064, 1115, 1146, 1193, 1273, 1305)
# Statements that write more rows are left out, and larger tables are not copied.
ROWS_MAX = 20_000
COPIED_MAX = 3_000


# What the driver raises when a connection breaks, or brings what it does not understand.
BROKEN = (pymysql.MySQLError, OSError, AttributeError, ValueError, IndexError, AssertionError, struct.error)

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
# The player runs one statement at a time, so no other session would end a wait.
LOCK_WAIT_SECONDS = 5
LONG_USER_LOCK = pattern(r"(\bget_lock\s*\('\w*',\s*)\d{2,}")
# MySQL doubles the string without a limit, and KILL does not stop it.
ENDLESS = pattern(r"(hex\(){30}")
REAL_CLOCK = pattern(r"^(set\b.*\btimestamp\s*=\s*)(default|0)(?![\w.])")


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
    def __init__(
        self, login: Login, revive: Callable[[], None] = lambda: None, seconds: int = STATEMENT_SECONDS
    ) -> None:
        self.login, self.revive, self.seconds = login, revive, seconds

    def connect(self, database: str | None = "test", seconds: int | None = None) -> Connection:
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
                    read_timeout=seconds or self.seconds,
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


class Ended(Exception):  # noqa: N818
    """The script ends here."""


class Player:
    """Plays a script on both servers."""

    def __init__(self, script: str, servers: Sequence[Server], seconds: int) -> None:
        self.script, self.servers = script, servers
        self.differences: list[Difference] = []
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
        self.sessions[name] = sessions = [server.connect(database) for server in self.servers]
        for session in sessions:
            session.query(f"SET lock_wait_timeout = {LOCK_WAIT_SECONDS}")

    def close(self, name: str) -> None:
        for session in self.sessions.pop(name, None) or ():
            cut(session)

    def play(self, steps: Iterable[Step], path: Path) -> None:
        for step in steps:
            if time.monotonic() > self.end:
                self.differences.append(Difference("not finished in time", case=f"{self.script}:0"))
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
        if not sessions or not bare or NEVER.match(bare) or ENDLESS.search(bare):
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
        sql = REAL_CLOCK.sub(rf"\g<1>{TIMESTAMP}", sql)
        sql = LONG_USER_LOCK.sub(rf"\g<1>{LOCK_WAIT_SECONDS}", sql)
        ours = self.servers[0].ask(sessions[0], sql)
        if ours.lost or ours.affected > ROWS_MAX:
            self.different |= written
            self.hopeless |= written
            if ours.lost:
                self.servers[0].end_of(sessions[0])
                self.open(self.current)
            return
        theirs = self.servers[1].ask(sessions[1], sql)
        found = script_difference(bare, ours, theirs)
        if found:
            # It says itself what is missing, or else may be due to a name that differs already.
            missing = re.search(r"\.(\w+) does not exist", theirs.message) if theirs.code == 1305 else None
            own = theirs.lost or theirs.code in (1064, 1115, 1193, 1235, 1273, 1305)
            own = own and not (missing and missing[1].lower() in self.different)
            follows = bool(words & self.different) and not own
            answers = str(ours)[:600], str(theirs)[:600]
            self.differences.append(Difference(found, bare[:1500], *answers, f"{self.script}:{line}", follows=follows))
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


def play(name: str, servers: Sequence[Server], seconds: int) -> tuple[int, list[Difference]]:
    """Plays a script. Returns the number of statements with identical answers, and the differences."""
    player = Player(name, servers, seconds)
    with suppress(Ended):
        player.play(read(SUITE / name), SUITE / name)
    for session in list(player.sessions):
        player.close(session)
    return player.alike, player.differences
