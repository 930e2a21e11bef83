"""Runs random statements on MySQL and Borealis with their literals bound as parameters, in both protocols."""

import random
import re
from collections import Counter
from typing import TextIO

import binary_protocol
import generated
import grammar
from binary_protocol import Parameter
from pymysql.connections import Connection
from pymysql.constants import FIELD_TYPE
from statements import BROKEN, Answer, Server, told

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
    r"'[^']*'": [],
}
# Shrinking a difference takes as long as running hundreds of statements, so only the first ones are shrunk.
STATEMENTS_PER_SHRINK = 500
IDENTICAL, LITERALS_DIFFER = "identical", "differs with literals too"
OTHER_RESULT, OTHER_ERROR = "a result differs", "only one server reports an error"
RESULT_OF_LITERALS = "binding changes only MySQL's result"


def mark_literals(statement: grammar.Part, rng: random.Random) -> None:
    for part in statement.each():
        literal = part.parts[0] if part.kind == "expression" and len(part.parts) == 1 else None
        if literal == "NULL":
            part.parts = (f"«{FIELD_TYPE.NULL} NULL»",)
        for form, types in TYPES.items():
            if isinstance(literal, str) and re.fullmatch(form, literal):
                part.parts = (f"«{rng.choice([*types, FIELD_TYPE.VAR_STRING])} {literal}»",)


def variable_value(kind: int, text: str) -> str:
    """Returns SQL for a user variable of the parameter's type. A variable holds a time as a string."""
    if kind == FIELD_TYPE.DOUBLE:
        return f"{float(text):e}"
    if kind == FIELD_TYPE.NEWDECIMAL and "." not in text:
        return f"{text}.0"
    return text if kind in (FIELD_TYPE.LONGLONG, FIELD_TYPE.NEWDECIMAL, FIELD_TYPE.NULL) else f"'{text}'"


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
        super().ask("SET " + ", ".join(f"@p{at} = {variable_value(*value)}" for at, value in enumerate(parameters)))
        prepared = super().ask("PREPARE s FROM '{}'".format(sql.replace("'", "''")))
        executed = super().ask("EXECUTE s USING " + ", ".join(f"@p{at}" for at in range(len(parameters))))
        return [first if first.code else second for first, second in zip(prepared, executed, strict=True)]

    @staticmethod
    def execute_binary(session: Connection, sql: str, parameters: list[Parameter]) -> Answer:
        try:
            return binary_protocol.execute(session, sql, parameters)
        except BROKEN as error:
            code, message = told(error)
            return Answer(code=code, message=message, lost=code in (0, 2006, 2013))


class BindingPlayer(generated.Player):
    def differs(self, sql: str, table: str | None) -> str | None:
        """Reports only the differences that the statement does not have with literals."""
        self.bound_difference = super().differs(sql, table)
        self.bound_answers = self.answers
        if self.answers[0].lost:
            # Some statements crash MySQL 8.0.33.
            self.pair.begin(self.pair.tables)
            return None
        if self.bound_difference and super().differs(MARKER.sub(r"\2", sql), table):
            return None
        return self.bound_difference

    def answers_as_for_literals(self, sql: str) -> bool:
        """After a difference, returns whether binding has changed only MySQL's result."""
        literal, bound = self.answers[1], self.bound_answers[1]
        return len(literal.results) == len(bound.results) and not generated.difference(sql, literal, bound)


def compare(servers: list[Server], seed: int, count: int, log: TextIO) -> Counter[str]:
    """Runs `count` statements that have literals, and writes each difference to the log."""
    for server in servers:
        server.connect(None).query("CREATE DATABASE IF NOT EXISTS parameters")
    pair, verdicts, rng = BindingPair(servers, "parameters"), Counter[str](), random.Random(seed)
    player = BindingPlayer(pair, seed, print)
    for number in range(count):
        if number % generated.ROUND == 0:
            definitions, tables = grammar.tables(f"{seed} {number}")
            pair.begin(definitions)
        statement, table = grammar.Part(""), None
        while not MARKER.search(str(statement)):
            statement, table = grammar.Writer(str(rng.random()), tables).statement()
            mark_literals(statement, rng)
        pair.is_binary = number % 2 == 0
        if not (found := player.differs(str(statement), table)):
            verdicts[LITERALS_DIFFER if player.bound_difference else IDENTICAL] += 1
            continue
        verdict = OTHER_RESULT if found.startswith("other") else OTHER_ERROR
        if verdict == OTHER_RESULT and player.answers_as_for_literals(str(statement)):
            verdict = RESULT_OF_LITERALS
        verdicts[verdict] += 1
        if verdict == OTHER_RESULT and verdicts[verdict] <= count // STATEMENTS_PER_SHRINK:
            player.shrink(statement, table)
            player.differs(str(statement), table)
        protocol = "binary" if pair.is_binary else "text"
        print(
            f"{protocol}: {verdict}", statement, *generated.only(*player.bound_answers), sep="\t", file=log, flush=True
        )
    return verdicts
