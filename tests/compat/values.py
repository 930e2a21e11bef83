"""Evaluates the expressions of values.txt on rows of random values, and requires exactly MySQL's results.

grammar.py combines types freely but has few values. This does the opposite, to reach rounding ties, month ends and so on.
"""

import datetime as dt
import json
import re
from pathlib import Path
from typing import TYPE_CHECKING

from comparison import exact_difference, only
from parameters import BindingPair
from pymysql.constants import FIELD_TYPE
from report import Difference
from templates import Expander

if TYPE_CHECKING:
    from rounds import Cases
    from statements import Server

ROWS = 40
# Each letter names two columns, such as i1 and i2.
COLUMN_TYPES = {
    "i": "INT", "k": "TINYINT", "b": "BIGINT", "u": "BIGINT UNSIGNED", "n": "DECIMAL(14,3)", "w": "DECIMAL(38,18)",
    "x": "DOUBLE", "f": "FLOAT", "d": "DATE", "e": "DATETIME(6)", "t": "TIME(6)", "s": "VARCHAR(60)",
    "p": "VARCHAR(20)", "v": "VARCHAR(40)", "l": "TEXT", "j": "JSON",
}  # fmt: skip
BOUND_TYPES = {
    **dict.fromkeys("ikb", FIELD_TYPE.LONGLONG),
    **dict.fromkeys("nw", FIELD_TYPE.NEWDECIMAL),
    **dict.fromkeys("desp", FIELD_TYPE.VAR_STRING),
    "x": FIELD_TYPE.DOUBLE,
}


class Values(Expander):
    def integer(self, digits: int) -> int:
        return self.choice([1, 1, -1]) * self.randint(0, 10 ** self.randint(0, digits))

    def decimal(self, scale: int) -> str:
        return f"{self.integer(7)}.{self.randrange(10 ** (scale - 1)):0{scale - 1}}{self.choice('5550123489')}"

    def date(self) -> dt.date:
        first = dt.date(self.randint(1965, 2040), self.choice([1, 3, self.randint(1, 12)]), 1)
        return first + dt.timedelta(self.choice([self.randint(-4, 4), self.randint(0, 30)]))

    def time(self, hours: int) -> str:
        clock = f"{self.randint(1, hours):02}:{self.randrange(60):02}:{self.randrange(60):02}"
        fraction = self.choice(["", ".5", ".499999", ".9995", f".{self.randrange(10**6):06}"])
        return self.choice(["23:59:59", "12:00:00", clock, clock]) + fraction

    def text(self, length: int, alphabet: str = 'aaAbséÉßüİя中😀  ,._%10-"') -> str:
        return "".join(self.choices(alphabet, k=self.randint(0, length)))

    def document(self, depth: int) -> object:
        kind, size = self.randrange(3) if depth else 0, range(self.randrange(4))
        if kind == 1:
            return [self.document(depth - 1) for _ in size]
        if kind == 2:
            return {self.choice(["a", "bb", "c"]): self.document(depth - 1) for _ in size}
        return self.choice([self.integer(9), float(self.decimal(2)), self.decimal(2), self.text(2, "aAé1"), True, None])

    def of_each_type(self) -> dict[str, object]:
        return {
            "i": self.integer(9),
            "k": self.randint(-4, 12),
            "b": self.integer(18),
            "u": self.getrandbits(self.choice([8, 32, 64])),
            "n": self.decimal(3),
            "w": self.decimal(self.choice([2, 18])),
            "x": self.choice([self.decimal(2), self.decimal(3), 10 ** self.uniform(-2, 18)]),
            "f": self.decimal(2),
            "d": self.date(),
            "e": f"{self.date()} {self.time(23)}",
            "t": self.choice(["", "", "-"]) + self.time(self.choice([23, 400])),
            "s": self.text(8),
            "p": self.text(2),
            "v": self.choice([self.decimal(3), f"{self.integer(2)}e{self.randint(-3, 3)}", f" +0{self.randrange(99)}"]),
            "l": self.text(6, "aab, <-1\t\r\n\n"),
            "j": json.dumps(self.document(2), ensure_ascii=False),
        }

    def row(self) -> dict[str, str]:
        return {letter + digit: str(value) for digit in "12" for letter, value in self.of_each_type().items()}

    def constant(self, kind: int, value: str) -> str:
        if self.randrange(2):
            return f"«{kind} {value}»"
        return f"'{value}'" if kind == FIELD_TYPE.VAR_STRING else f"({value})"

    def with_constants(self, case: str, row: dict[str, str]) -> str:
        """Replaces `@`, or sometimes a column, with the row's value as a parameter or a literal."""
        columns = re.findall(rf"\b[{''.join(BOUND_TYPES)}][12]\b", case)
        if "@" in case:
            kind = self.choice([BOUND_TYPES[columns[0][0]], FIELD_TYPE.VAR_STRING])
            return case.replace("@", self.constant(kind, row[columns[0]]))
        if not columns or self.randrange(3) == 0 or re.search(r" over |\(select ", case):
            return case
        name = self.choice(columns)
        return re.sub(rf"\b{name}\b", self.constant(BOUND_TYPES[name[0]], row[name]), case, count=1)

    def expand(self, template: str) -> str:
        chosen = super().expand(template)
        return re.sub(r"\bN(?=[12])", lambda _: self.choice("ibunwxfv"), chosen)


def table_with(rows: list[dict[str, str]]) -> list[str]:
    columns = ", ".join(f"{name} {COLUMN_TYPES[name[0]]}" for name in rows[0])
    indexes = ", ".join(f"INDEX ({letter}2)" for letter in BOUND_TYPES)
    tuples = ", ".join(str((number, *row.values())) for number, row in enumerate(rows))
    return [f"CREATE TABLE t (id INT PRIMARY KEY, {columns}, {indexes})", f"INSERT INTO t VALUES {tuples}"]


def find_difference(pair: BindingPair, case: str) -> Difference | None:
    expression, _, column_type = case.partition(" INTO ")
    query = f"SELECT id, {expression} FROM t ORDER BY id"
    if column_type:
        pair.ask("DROP TABLE IF EXISTS target")
        pair.ask(f"CREATE TABLE target (id INT PRIMARY KEY, c {column_type})")
        inserted = pair.ask(f"INSERT IGNORE INTO target {query}")
        if inserted[0].code not in (0, 1690):
            return Difference("the case fails on MySQL", case, *only(*inserted))
        if found := exact_difference(*inserted):
            return Difference(found, case, *only(*inserted))
        query = "SELECT * FROM target ORDER BY id"
    answers = pair.ask(query)
    # Only an overflow may fail, so that a mistake in values.txt cannot pass.
    found = exact_difference(*answers) if answers[0].code in (0, 1690) else "the case fails on MySQL"
    return Difference(found, case, *only(*answers)) if found else None


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    pair, values = BindingPair(servers, "random_values"), Values(seed)
    pair.is_binary = True
    lines = Path(__file__).with_suffix(".txt").read_text().splitlines()
    templates = [line for line in lines if line and not line.startswith("#")]
    for number in range(count):
        if number % len(templates) == 0:
            rows = [values.row() for _ in range(ROWS)]
            pair.begin(table_with(rows))
        case = values.with_constants(values.expand(templates[number % len(templates)]), values.choice(rows))
        yield find_difference(pair, case)
