"""Runs random statements on MySQL and Borealis with their literals bound as parameters, in both protocols."""

import random
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import TextIO

import binary_protocol
import generated
import grammar
from binary_protocol import Parameter
from pymysql.connections import Connection
from pymysql.constants import FIELD_TYPE
from statements import BROKEN, Answer, Explained, Server, told

# In a statement's text, this encloses a literal and names the type code with which it is bound.
MARKER = re.compile(r"«(\d+) (.*?)»")
# For each form of literal, the types with which an application may bind it, besides a string.
TYPES = {
    r"-?\d+": [FIELD_TYPE.LONGLONG] * 4 + [FIELD_TYPE.NEWDECIMAL, FIELD_TYPE.DOUBLE],
    r"-?\d+\.\d+": [FIELD_TYPE.NEWDECIMAL, FIELD_TYPE.DOUBLE],
    r"[\d.]+e\d": [FIELD_TYPE.DOUBLE],
    r"DATE'[^']*'": [FIELD_TYPE.DATE],
    r"TIMESTAMP'[^']*'": [FIELD_TYPE.DATETIME],
    r"TIME'[^']*'": [FIELD_TYPE.TIME],
    r"'[^']*'": [FIELD_TYPE.VAR_STRING] * 3 + [FIELD_TYPE.BLOB],
}
IDENTICAL, MYSQL_SPECIFIC = "identical", "a MySQL-specific result"
OTHER_RESULT, OTHER_ERROR = "a result differs", "only one server reports an error"
WITH_LITERALS = ", also with literals"
TRAILING_ZEROS, WARNED = "only trailing zeros differ", "another result with a warning"
AS_OTHER_PLAN, AS_LITERALS = "MySQL's result with another plan", "MySQL's result with literals"
# A result that depends on these settings is not defined by the statement.
OTHER_PLANS = [
    "derived_merge=off,derived_condition_pushdown=off,semijoin=off,materialization=off,block_nested_loop=off",
    "semijoin=off,subquery_materialization_cost_based=off",
]


def mark_literals(statement: grammar.Part, rng: random.Random) -> None:
    for part in statement.each():
        literal = part.parts[0] if part.kind == "expression" and len(part.parts) == 1 else None
        if literal == "NULL":
            part.parts = (f"«{FIELD_TYPE.NULL} NULL»",)
        for form, types in TYPES.items():
            if isinstance(literal, str) and re.fullmatch(form, literal):
                part.parts = (f"«{rng.choice([*types, FIELD_TYPE.VAR_STRING])} {literal}»",)


def with_literals(sql: str) -> str:
    return MARKER.sub(r"\2", sql)


def with_hidden_conditions(part: grammar.Part | str) -> str:
    """Returns an equivalent statement with each predicate in COALESCE, where MySQL's optimizer cannot rewrite it."""
    if isinstance(part, str):
        return part
    sql = "".join(map(with_hidden_conditions, part.parts))
    is_predicate = part.kind == "truth" and any(isinstance(inner, str) and " " in inner for inner in part.parts)
    return f"COALESCE({sql})" if is_predicate else sql


def variable_value(kind: int, text: str) -> str:
    """Returns SQL for a user variable of the parameter's type. A variable holds a time as a string."""
    if kind == FIELD_TYPE.DOUBLE:
        return f"{float(text):e}"
    if kind == FIELD_TYPE.BLOB:
        return f"_binary'{text}'"
    if kind == FIELD_TYPE.NEWDECIMAL and "." not in text:
        return f"{text}.0"
    return text if kind in (FIELD_TYPE.LONGLONG, FIELD_TYPE.NEWDECIMAL, FIELD_TYPE.NULL) else f"'{text}'"


def execute_using(parameters: list[Parameter]) -> tuple[str, str]:
    """Returns the SET and the EXECUTE that run the prepared statement `s` with these values."""
    assignments = ", ".join(f"@p{at} = {variable_value(*value)}" for at, value in enumerate(parameters))
    return f"SET {assignments}", "EXECUTE s USING " + ", ".join(f"@p{at}" for at in range(len(parameters)))


class BindingPair(generated.Pair):
    """Sends a statement with marked literals as a prepared statement."""

    is_binary = False

    def ask(self, sql: str) -> list[Answer]:
        parameters = [(int(kind), re.sub(r"^\w*'|'$", "", literal)) for kind, literal in MARKER.findall(sql)]
        if not parameters:
            return super().ask(sql)
        sql = MARKER.sub("?", sql)
        if self.is_binary:
            return [self.execute_binary(session, sql, parameters) for session in self.sessions]
        assignment, execution = execute_using(parameters)
        super().ask(assignment)
        prepared = super().ask("PREPARE s FROM '{}'".format(sql.replace("'", "''")))
        executed = super().ask(execution)
        return [first if first.code else second for first, second in zip(prepared, executed, strict=True)]

    @staticmethod
    def execute_binary(session: Connection, sql: str, parameters: list[Parameter]) -> Answer:
        try:
            return binary_protocol.execute(session, sql, parameters)
        except BROKEN as error:
            code, message = told(error)
            return Answer(code=code, message=message, lost=code in (0, 2006, 2013))


def without_trailing_zeros(answer: Answer) -> Answer:
    def trim(cell: bytes | None) -> bytes | None:
        return cell and re.sub(rb"(?<=\d)(\.0+|(\.\d*[1-9])0+)(?!\d)", rb"\2", cell)

    return replace(answer, results=[(types, [tuple(map(trim, row)) for row in rows]) for types, rows in answer.results])


def first_difference(sql: str, mysql: Iterable[Answer], borealis: Iterable[Answer]) -> str | None:
    """Compares the answers to a statement, and then the rows of the table that it changes."""
    return next(filter(None, map(generated.difference, (sql, ""), mysql, borealis)), None)


class BindingPlayer(generated.Player):
    def __init__(self, pair: BindingPair, seed: int) -> None:
        super().__init__(pair, seed, print)
        self.explained_when_bound = Explained("parameters")
        self.difference: str | None = None
        # Shrinking must not turn a difference into a lesser one.
        self.kept_verdicts = {OTHER_RESULT}

    def run(self, sql: str, table: str | None) -> tuple[list[Answer], list[Answer], bool]:
        """Returns MySQL's answers, Borealis's answers and whether Borealis warns. A change is rolled back."""
        self.pair.ask("BEGIN")
        answers = [self.pair.ask(sql)]
        warns = any(rows for _, rows in self.pair.ask("SHOW WARNINGS")[1].results)
        if table:
            answers.append(self.pair.ask(f"SELECT * FROM {table} ORDER BY id"))
        self.pair.ask("ROLLBACK")
        return [mysql for mysql, _ in answers], [borealis for _, borealis in answers], warns

    def classify_result(self, sql: str, table: str | None) -> str:
        """Looks for evidence that a different result is not silently wrong."""
        mysql, borealis, warns = self.run(sql, table)

        def agrees(answers: list[Answer]) -> bool:
            trimmed = (map(without_trailing_zeros, each) for each in (answers, borealis))
            return not any(answer.lost for answer in answers) and not first_difference(sql, *trimmed)

        if agrees(mysql):
            return TRAILING_ZEROS
        for switches in OTHER_PLANS:
            self.pair.ask(f"SET optimizer_switch = '{switches}'")
            replanned, _, _ = self.run(sql, table)
            self.pair.ask("SET optimizer_switch = DEFAULT")
            if agrees(replanned):
                return AS_OTHER_PLAN
        if agrees(self.run(re.sub(r"\bt\d AS a\d+", r"\g<0> USE INDEX ()", sql), table)[0]):
            return AS_OTHER_PLAN
        if agrees(self.run(with_literals(sql), table)[0]):
            return AS_LITERALS
        return WARNED if warns else OTHER_RESULT

    def classify(self, sql: str, table: str | None) -> str:
        self.difference = super().differs(sql, table)
        if any(answer.lost for answer in self.answers):
            # Some statements time out, or crash MySQL 8.0.33.
            self.pair.begin(self.pair.tables)
        if not self.difference:
            return IDENTICAL
        return self.classify_result(sql, table) if self.difference.startswith("other") else OTHER_ERROR

    def differs(self, sql: str, table: str | None) -> str | None:
        return self.difference if self.classify(sql, table) in self.kept_verdicts else None

    def unbind_irrelevant_parameters(self, statement: grammar.Part, table: str | None) -> None:
        for part in statement.each():
            if len(before := part.parts) == 1 and isinstance(before[0], str) and MARKER.fullmatch(before[0]):
                part.parts = (with_literals(before[0]),)
                if not self.differs(str(statement), table):
                    part.parts = before

    def classify_without_unrelated_warnings(self, statement: grammar.Part, table: str | None) -> str:
        """Shrinks a statement that differs and warns, because the warning may come from another part of it."""
        self.kept_verdicts = {OTHER_RESULT, WARNED}
        self.shrink(statement, table)
        self.kept_verdicts = {OTHER_RESULT}
        return self.classify(str(statement), table)

    def is_caused_by_optimizer(self, statement: grammar.Part, table: str | None) -> bool:
        sql = str(statement)
        mysql, borealis = self.run(with_hidden_conditions(statement), table)[0], self.run(sql, table)[1]
        return not any(answer.lost for answer in mysql) and not first_difference(sql, mysql, borealis)

    def verdict(self, statement: grammar.Part, table: str | None) -> str:
        """Runs a statement. If its result differs, shrinks it and looks for the cause in differences.toml."""
        verdict = self.classify(str(statement), table)
        if verdict == WARNED:
            verdict = self.classify_without_unrelated_warnings(statement, table)
        if verdict == OTHER_RESULT and (found := self.difference):
            if self.is_caused_by_optimizer(statement, table):
                return AS_OTHER_PLAN
            self.shrink(statement, table)
            self.unbind_irrelevant_parameters(statement, table)
            self.shrink(statement, table)
            sql = str(statement)
            # The causes that are known for literals do not explain a difference that needs a parameter.
            is_bound = bool(MARKER.search(sql))
            explained = self.explained_when_bound if is_bound else self.explained
            kind, _ = explained.why("", sql, self.differs(sql, table) or found, generated.only(*self.answers))
            return MYSQL_SPECIFIC if kind == "about the server" else OTHER_RESULT + WITH_LITERALS * (not is_bound)
        if verdict == OTHER_ERROR and self.classify(with_literals(str(statement)), table) != IDENTICAL:
            return OTHER_ERROR + WITH_LITERALS
        return verdict


def compare(servers: list[Server], seed: int, count: int, log: TextIO) -> Counter[str]:
    """Runs `count` statements that have literals, and writes each difference to the log."""
    for server in servers:
        server.connect(None).query("CREATE DATABASE IF NOT EXISTS parameters")
    pair, verdicts, rng = BindingPair(servers, "parameters"), Counter[str](), random.Random(seed)
    player = BindingPlayer(pair, seed)
    for number in range(count):
        if number % generated.ROUND == 0:
            definitions, tables = grammar.tables(f"{seed} {number}")
            pair.begin(definitions)
        statement, table = grammar.Part(""), None
        while not MARKER.search(str(statement)):
            statement, table = grammar.Writer(str(rng.random()), tables).statement()
            mark_literals(statement, rng)
        pair.is_binary = number % 2 == 0
        verdict = player.verdict(statement, table)
        verdicts[verdict] += 1
        if verdict != IDENTICAL:
            player.differs(str(statement), table)
            protocol = "binary" if pair.is_binary else "text"
            label = f"{protocol} {number}: {verdict}"
            print(label, statement, *generated.only(*player.answers), sep="\t", file=log, flush=True)
    return verdicts
