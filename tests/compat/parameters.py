"""Runs random statements on MySQL and Borealis with their literals bound as parameters, in both protocols."""

import random
import re
from dataclasses import replace
from typing import TYPE_CHECKING

import binary_protocol
import generated
import grammar
from binary_protocol import Parameter
from comparison import TRAILING_ZEROS, Answer, first_difference, is_only_error_code, without_trailing_zeros
from pymysql.constants import FIELD_TYPE
from statements import BROKEN, Server, told

if TYPE_CHECKING:
    from collections.abc import Callable

    from pymysql.connections import Connection
    from report import Difference
    from rounds import Cases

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
OTHER_RESULT, OTHER_ERROR = "a result differs", "only one server reports an error"
OTHER_CODE, WARNED = "the error codes differ", "another result with a warning"
WITH_LITERALS = ", also with literals"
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


class BindingPlayer(generated.Player):
    def classify_result(self, sql: str, table: str | None) -> str:
        """Looks for evidence that a different result is not silently wrong."""
        mysql, borealis, warns = self.run(sql, table, reads_warnings=True)

        def agrees(answers: list[Answer]) -> bool:
            return not first_difference(sql, *(map(without_trailing_zeros, each) for each in (answers, borealis)))

        if agrees(mysql):
            return TRAILING_ZEROS
        for switches in OTHER_PLANS:
            self.pair.ask(f"SET optimizer_switch = '{switches}'")
            replanned = self.run(sql, table).mysql
            self.pair.ask("SET optimizer_switch = DEFAULT")
            if agrees(replanned):
                return AS_OTHER_PLAN
        if agrees(self.run(re.sub(r"\bt\d AS a\d+", r"\g<0> USE INDEX ()", sql), table).mysql):
            return AS_OTHER_PLAN
        if agrees(self.run(with_literals(sql), table).mysql):
            return AS_LITERALS
        return WARNED if warns else OTHER_RESULT

    def classify(self, sql: str, table: str | None) -> Difference | None:
        if not (difference := self.differs(sql, table)):
            return None
        if "error" in difference.found:
            return replace(difference, verdict=OTHER_CODE if is_only_error_code(difference.found) else OTHER_ERROR)
        is_result = difference.found in ("other rows", "other number of affected rows")
        return replace(difference, verdict=self.classify_result(sql, table) if is_result else difference.found)

    def keeps(self, table: str | None, *verdicts: str) -> Callable[[str], bool]:
        """Returns a test for shrinking, which must not turn a difference into a lesser one."""
        return lambda sql: bool((difference := self.classify(sql, table)) and difference.verdict in verdicts)

    def is_caused_by_optimizer(self, statement: grammar.Part, table: str | None) -> bool:
        sql = str(statement)
        mysql = self.run(with_hidden_conditions(statement), table).mysql
        return not first_difference(sql, mysql, self.run(sql, table).borealis)

    def play(self, statement: grammar.Part, table: str | None) -> Difference | None:
        """Runs a statement. If its result differs, shrinks it and looks for the cause."""
        if not (difference := self.classify(str(statement), table)):
            return None
        if difference.verdict in (OTHER_ERROR, OTHER_CODE) and self.differs(with_literals(difference.sql), table):
            return replace(difference, verdict=difference.verdict + WITH_LITERALS)
        if difference.verdict == WARNED:
            # The warning may come from an unrelated part of the statement.
            generated.shrink(statement, self.keeps(table, OTHER_RESULT, WARNED))
            difference = self.classify(str(statement), table) or difference
        if difference.verdict != OTHER_RESULT:
            return difference
        if self.is_caused_by_optimizer(statement, table):
            return replace(difference, verdict=AS_OTHER_PLAN)
        still_differs = self.keeps(table, OTHER_RESULT)
        generated.shrink(statement, still_differs)
        unbind_irrelevant_parameters(statement, still_differs)
        generated.shrink(statement, still_differs)
        difference = self.differs(str(statement), table) or difference
        return replace(difference, verdict=OTHER_RESULT + WITH_LITERALS * (not MARKER.search(difference.sql)))


def unbind_irrelevant_parameters(statement: grammar.Part, still_differs: Callable[[str], bool]) -> None:
    for part in statement.each():
        if len(before := part.parts) == 1 and isinstance(before[0], str) and MARKER.fullmatch(before[0]):
            part.parts = (with_literals(before[0]),)
            if not still_differs(str(statement)):
                part.parts = before


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    """Runs `count` statements that have literals: even cases in the binary protocol, and odd cases with EXECUTE."""
    pair, rng = BindingPair(servers, "parameters"), random.Random(seed)
    player = BindingPlayer(pair)
    for number in range(count):
        if number % generated.ROUND == 0:
            definitions, tables = grammar.tables(f"{seed} {number}")
            pair.begin(definitions)
        statement, table = grammar.Part(""), None
        while not MARKER.search(str(statement)):
            statement, table = grammar.Writer(str(rng.random()), tables).statement()
            mark_literals(statement, rng)
        pair.is_binary = number % 2 == 0
        yield player.play(statement, table)
