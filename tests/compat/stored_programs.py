"""Runs random procedures, functions and triggers, and compares their control flow, conditions and changes with MySQL's."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from comparison import observation_difference
from report import Difference
from rounds import Cases, run_cases
from schedules import execute
from templates import Expander

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pymysql.connections import Connection
    from statements import Server

SCHEMA = (
    "DROP DATABASE IF EXISTS stored_programs",
    "CREATE DATABASE stored_programs",
    "USE stored_programs",
    "CREATE TABLE t (id INT PRIMARY KEY, v TINYINT NOT NULL, n DECIMAL(5,1), CHECK (v <> 13))",
    "CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id))",
    "CREATE TABLE ids (id INT AUTO_INCREMENT PRIMARY KEY)",
    "CREATE TABLE fired (id INT PRIMARY KEY)",
    "INSERT INTO t (id, v) VALUES (1, 1), (2, 5), (3, 5)",
    "INSERT INTO child VALUES (3)",
)
SIMPLE_STATEMENTS = (
    "SET {a|b|@u} = {a + 1|b - 1|2|NULL|1000|'x'|1 / 0|2.5|@u|(SELECT v FROM t WHERE id >= a)}",
    "SET a = {1|b|1000}, b = {a|1000}",
    "SELECT {v|COUNT(*)|v * 100} INTO {a|b|@u} FROM t WHERE id {=|>} {a|1|2|9}",
    "{INSERT|INSERT IGNORE|REPLACE} INTO t (id, v) VALUES ({4|5|a}, 1){|, (1, 2)|, (6, 13)|, (6, 1000)|, (6, b)}",
    "INSERT INTO t (id, v) VALUES ({1|a|7}, 1) ON DUPLICATE KEY UPDATE v = {v|v + 1|b}",
    "UPDATE {|IGNORE} t SET {v = v + 8|v = v * 30|v = b|v = 5|n = 1.25} WHERE id {=|>=} {a|1|9}",
    "DELETE {|IGNORE} FROM t WHERE id {=|>=} {a|2|9}",
    "UPDATE t SET v = {5|v + 1} WHERE id >= {a|1}; {SET b = ROW_COUNT()|GET DIAGNOSTICS b = ROW_COUNT}",
    "INSERT INTO ids VALUES (); SET b = LAST_INSERT_ID() = (SELECT MAX(id) FROM ids)",
    "SELECT v INTO a FROM t WHERE id = {1|9}; SET b = FOUND_ROWS()",
    "SIGNAL SQLSTATE '{45000|01000|02000|23000}'{| SET MYSQL_ERRNO = 1062}",
    "{OPEN c|OPEN c; FETCH c INTO a|FETCH c INTO b|FETCH c INTO a|CLOSE c}",
)
# After a savepoint in a function or trigger, MySQL rolls back only part of a failed statement.
SAVEPOINTS = ("{SAVEPOINT s|SAVEPOINT s|ROLLBACK TO s|RELEASE SAVEPOINT s}",)
CALLS = (
    "CALL inner_procedure({a|b|@u})",
    "SET {a|@u} = inner_function({1|b})",
    "SELECT SUM(inner_function(id)) INTO @u FROM child",
    "SELECT {'1x' + 0|1 / 0} INTO @u",
)
IN_HANDLER = (
    "RESIGNAL{|| SET MYSQL_ERRNO = 5| SQLSTATE '45001'| SQLSTATE '01001'}",
    "GET STACKED DIAGNOSTICS CONDITION 1 @code = {MYSQL_ERRNO|RETURNED_SQLSTATE}",
)
CONDITION = (
    "{a = 1|a < b|b IS NULL|a|TRUE|FALSE|(SELECT v FROM t WHERE id >= a) = 5|EXISTS (SELECT 1 FROM t WHERE id = b)}"
)
HANDLED = ("SQLEXCEPTION", "SQLEXCEPTION", "SQLWARNING", "NOT FOUND", "1062", "1264", "SQLSTATE '23000'")
DECLARATIONS = "DECLARE b TINYINT DEFAULT 2; DECLARE c CURSOR FOR SELECT v FROM t WHERE id > a ORDER BY id;"
# The kind and name of each program, and the text before and after its body.
INNER_PROGRAMS = (
    ("PROCEDURE inner_procedure", "(INOUT a TINYINT) BEGIN", "END"),
    ("FUNCTION inner_function", "(a TINYINT) RETURNS INT READS SQL DATA BEGIN", "RETURN a; END"),
)
OUTER_PROGRAMS = {
    "CALL p(@u)": ("PROCEDURE p", "(INOUT a TINYINT) BEGIN", "END"),
    "SELECT f(1)": ("FUNCTION f", "(a TINYINT) RETURNS INT READS SQL DATA BEGIN", "RETURN a; END"),
    "INSERT INTO fired VALUES (1), (2)": (
        "TRIGGER g", "BEFORE INSERT ON fired FOR EACH ROW BEGIN DECLARE a TINYINT DEFAULT NEW.id;", "END",
    ),
}  # fmt: skip


@dataclass
class Step:
    """A statement. It stays valid when any of the steps in its body is removed."""

    before: str
    body: list[Step] = field(default_factory=list)
    after: str = ""

    def __str__(self) -> str:
        return " ".join([self.before, *map(str, self.body), self.after]).strip()

    def each(self) -> Iterator[Step]:
        yield self
        for step in self.body:
            yield from step.each()


class Writer(Expander):
    def trace(self) -> Step:
        return Step(f"SET @trace = CONCAT_WS(' ', @trace, '#{self.randrange(100)}', a, b);")

    def steps(self, depth: int, extra: tuple[str, ...]) -> list[Step]:
        return [step for _ in range(self.randint(1, 3)) for step in (self.step(depth, extra), self.trace())]

    def block(self, depth: int, extra: tuple[str, ...]) -> Step:
        handlers = [
            Step(
                self.expand(f"DECLARE {{CONTINUE|CONTINUE|EXIT}} HANDLER FOR {condition} BEGIN"),
                [self.trace(), *self.sample([self.step(depth - 1, IN_HANDLER * 3)], self.randrange(2))],
                "END;",
            )
            for condition in dict.fromkeys(self.sample(HANDLED, 3))
        ]
        variable = self.expand("{|||DECLARE b TINYINT;|DECLARE b TINYINT DEFAULT a * 50;}")
        return Step(f"BEGIN {variable} BEGIN", handlers + self.steps(depth, extra), "END; END;")

    def loop(self, depth: int, extra: tuple[str, ...]) -> Step:
        label, condition = f"loop{depth}", self.expand(CONDITION)
        start, end = self.choice(
            [("LOOP", "END LOOP"), (f"WHILE {condition} DO", "END WHILE"), ("REPEAT", f"UNTIL {condition} END REPEAT")]
        )
        limit = f"SET i = i + 1; IF i > 2 THEN LEAVE {label}; END IF;"
        body = self.steps(depth, (*extra, f"ITERATE {label}", f"LEAVE {label}"))
        return Step(f"BEGIN DECLARE i INT DEFAULT 0; {label}: {start} {limit}", body, f"{end}; END;")

    def branch(self, depth: int, extra: tuple[str, ...]) -> Step:
        start, end = self.choice(
            [(f"IF {CONDITION}", "IF"), (f"CASE WHEN {CONDITION}", "CASE"), ("CASE a WHEN 1", "CASE")]
        )
        otherwise = self.choice(["", f"ELSE {self.trace()}"])
        return Step(f"{self.expand(start)} THEN BEGIN", self.steps(depth, extra), f"END; {otherwise} END {end};")

    def step(self, depth: int, extra: tuple[str, ...]) -> Step:
        if depth > 0 and self.randrange(3) == 0:
            return self.choice([self.block, self.loop, self.branch])(depth - 1, extra)
        return Step(self.expand(self.choice(SIMPLE_STATEMENTS + extra)) + ";")

    def program(self, name: str, start: str, end: str, extra: tuple[str, ...] = ()) -> Step:
        return Step(f"CREATE {name} {start} {DECLARATIONS}", [self.block(2, extra), self.step(0, extra)], end)


def run(session: Connection, programs: list[Step], call: str) -> list[str]:
    for program in programs:
        session.query("DROP {1} IF EXISTS {2}".format(*program.before.split()))
        session.query(str(program))
    session.query("SET @trace = '', @u = 1, @code = NULL")
    session.query("BEGIN")
    return [execute(session, sql) for sql in (call, "SELECT @trace, @u + 0e0, @code", "SELECT * FROM t", "ROLLBACK")]


def shrink(sessions: list[Connection], programs: list[Step], call: str) -> None:
    for parent in (step for program in programs for step in program.each()):
        for position in reversed(range(len(parent.body))):
            removed = parent.body.pop(position)
            if run(sessions[0], programs, call) == run(sessions[1], programs, call):
                parent.body.insert(position, removed)


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    writer = Writer(seed)

    def run_case(sessions: list[Connection], _: int) -> Difference | None:
        call, outer = writer.choice(list(OUTER_PROGRAMS.items()))
        extra = CALLS + SAVEPOINTS * call.startswith("CALL")
        programs = [*(writer.program(*inner) for inner in INNER_PROGRAMS), writer.program(*outer, extra)]
        if not (found := observation_difference(*(run(session, programs, call) for session in sessions))):
            return None
        shrink(sessions, programs, call)
        mysql, borealis = (str(run(session, programs, call)) for session in sessions)
        return Difference(found, "\n".join(str(program) for program in programs if program.body), mysql, borealis)

    return run_cases(servers, SCHEMA, run_case, count)
