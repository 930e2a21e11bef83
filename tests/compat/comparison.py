"""Decides whether two servers gave the same answer. Only FLOAT and DOUBLE values have a tolerance."""

import math
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

# The columns, by name or by type code, and the rows.
Result = tuple[Sequence[Any], Sequence[tuple[Any, ...]]]

# The type codes of FLOAT and DOUBLE. Their last digits depend on the order in which a plan adds values.
APPROXIMATE_TYPES = (4, 5)
RELATIVE_TOLERANCE, ABSOLUTE_TOLERANCE = 1e-12, 1e-13
NO_REFERENCE = "no answer from MySQL"
TRAILING_ZEROS = "only trailing zeros differ"
DESCRIBES = re.compile(r"(show|desc)\b|.*information_schema", re.I | re.S)
# Columns of SHOW and information_schema that describe the storage.
STORAGE = set(
    """cardinality data_length create_time update_time check_time avg_row_length row_format version data_free
    index_length max_data_length checksum engine auto_increment rows table_rows create_options max_index_length temporary
    created last_altered""".split()
)


@dataclass
class Answer:
    """A server's results, or its error."""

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


def only(mysql: Answer, borealis: Answer) -> tuple[str, str]:
    """Returns the rows that only MySQL has, and those that only Borealis has."""
    if mysql.results and borealis.results:
        one, other = (Counter(answer.results[0][1]) for answer in (mysql, borealis))
        mysql, borealis = (Answer([((), [*rows.elements()])]) for rows in (one - other, other - one))
    return str(mysql)[:300], str(borealis)[:300]


def error_difference(mysql: int, borealis: int) -> str | None:
    """Compares two error codes, of which 0 means success."""
    if mysql == borealis:
        return None
    if mysql and borealis:
        return f"error {borealis} for {mysql}"
    return f"error {borealis}" if borealis else f"no error {mysql}"


def status_difference(mysql: Answer, borealis: Answer) -> str | None:
    if borealis.lost or mysql.lost:
        return "no answer" if borealis.lost else NO_REFERENCE
    if found := error_difference(mysql.code, borealis.code):
        return found
    return "other number of results" if len(mysql.results) != len(borealis.results) else None


def is_only_error_code(found: str) -> bool:
    return bool(re.fullmatch(r"error \d+ for \d+", found))


def observation_difference(mysql: Sequence[str], borealis: Sequence[str]) -> str | None:
    """Compares a statement's status, such as `error 1062`, and everything that was observed after it."""
    if mysql == borealis:
        return None
    codes = [int(match[1]) if (match := re.match(r"error (\d+)", seen[0])) else 0 for seen in (mysql, borealis)]
    if all(codes) and mysql[1:] != borealis[1:]:
        return "other state after an error"
    return error_difference(*codes) or "other result or state"


# Generated statements, whose results have type codes.


def without_trailing_zeros(answer: Answer) -> Answer:
    def trim(cell: bytes | None) -> bytes | None:
        return cell and re.sub(rb"(?<=\d)(\.0+|(\.\d*[1-9])0+)(?!\d)", rb"\2", cell)

    return replace(answer, results=[(types, [tuple(map(trim, row)) for row in rows]) for types, rows in answer.results])


def exact_difference(mysql: Answer, borealis: Answer) -> str | None:
    """Compares ordered rows without any tolerance."""

    def rows(answer: Answer) -> list[list[tuple[Any, ...]]]:
        return [list(rows) for _, rows in answer.results]

    if found := status_difference(mysql, borealis):
        return found
    if rows(mysql) == rows(borealis):
        return None
    is_scale = rows(without_trailing_zeros(mysql)) == rows(without_trailing_zeros(borealis))
    return TRAILING_ZEROS if is_scale else "other rows"


def same_cell(one: bytes | None, other: bytes | None, *, is_approximate: bool) -> bool:
    if one == other or one is None or other is None or not is_approximate:
        return one == other
    return math.isclose(float(one), float(other), rel_tol=RELATIVE_TOLERANCE, abs_tol=ABSOLUTE_TOLERANCE)


def same_rows(mysql: Result, borealis: Result, *, is_ordered: bool) -> bool:
    (types, expected), (other_types, found) = mysql, borealis
    if len(types) != len(other_types) or len(expected) != len(found):
        return False
    approximate = [all(code in APPROXIMATE_TYPES for code in codes) for codes in zip(types, other_types, strict=True)]

    def same_row(one: tuple[Any, ...], other: tuple[Any, ...]) -> bool:
        return all(same_cell(*cells, is_approximate=it) for *cells, it in zip(one, other, approximate, strict=True))

    if is_ordered:
        return all(map(same_row, expected, found, strict=True))
    unmatched = list((Counter(found) - Counter(expected)).elements())
    for row in (Counter(expected) - Counter(found)).elements():
        match = next((other for other in unmatched if same_row(row, other)), None)
        if match is None:
            return False
        unmatched.remove(match)
    return True


def folded(result: Result) -> Result:
    """Removes the letter case and the accent that the generated strings have."""
    types, rows = result
    return types, [
        tuple(cell and cell.lower().replace(b"\xc3\x89", b"e").replace(b"\xc3\xa9", b"e") for cell in row)
        for row in rows
    ]


def difference(sql: str, mysql: Answer, borealis: Answer) -> str | None:
    """Returns how the answers to a generated statement differ. An empty `sql` stands for ordered rows."""
    if found := status_difference(mysql, borealis):
        return found
    if mysql.affected != borealis.affected:
        return "other number of affected rows"
    is_ordered = not sql or bool(re.search(r" ORDER BY [^()]*$", sql))
    if not mysql.results or same_rows(mysql.results[0], borealis.results[0], is_ordered=is_ordered):
        return None
    if same_rows(*(without_trailing_zeros(it).results[0] for it in (mysql, borealis)), is_ordered=is_ordered):
        return TRAILING_ZEROS
    if same_rows(folded(mysql.results[0]), folded(borealis.results[0]), is_ordered=is_ordered):
        return "other letter case or accent"
    return "other rows"


def first_difference(sql: str, mysql: Iterable[Answer], borealis: Iterable[Answer]) -> str | None:
    """Compares the answers to a statement, and then the rows of the table that it changes."""
    return next(filter(None, map(difference, (sql, ""), mysql, borealis, strict=False)), None)


# MariaDB's scripts, whose results have column names.


def without_storage(result: Result) -> Result:
    """Removes the columns and table options of a description that depend on the storage engine."""

    def trim(cell: bytes | None) -> bytes | None:
        return cell and re.sub(rb" (ENGINE|ROW_FORMAT|AUTO_INCREMENT|CHECKSUM|PACK_KEYS)=\w+", b"", cell)

    names, rows = result
    kept = [at for at, name in enumerate(names) if name.lower() not in STORAGE]
    return [names[at] for at in kept], [tuple(trim(row[at]) for at in kept) for row in rows]


def unordered_difference(mysql: Result, borealis: Result) -> str | None:
    if len(mysql[0]) != len(borealis[0]):
        return "other number of columns"
    if len(mysql[1]) != len(borealis[1]):
        return f"{len(borealis[1])} rows for {len(mysql[1])}"
    expected, found = Counter(mysql[1]), Counter(borealis[1])
    if expected != found:
        one, other = (min(rows, key=repr) for rows in (expected - found, found - expected))
        name = next(name for name, left, right in zip(mysql[0], one, other, strict=True) if left != right)
        return f"other value of {name[:60]}"
    return "other names of columns" if list(mysql[0]) != list(borealis[0]) else None


def equal_where_ordered(terms: str, mysql: Result, borealis: Result) -> bool:
    """Whether the columns of ORDER BY are equal. Rows that tie in them may come in any order."""
    names = [name.lower() for name in mysql[0]]
    places = []
    for term in re.sub(r"\s+limit\b.*", "", terms.lower(), flags=re.S).split(","):
        name = re.sub(r"\s+(asc|desc)$", "", term.strip()).replace("`", "").split(".")[-1]
        if not name.isdigit() and name not in names:
            return False
        places.append(int(name) - 1 if name.isdigit() else names.index(name))
    keys = [[[str(row[place]).lower() for place in places] for row in rows] for _, rows in (mysql, borealis)]
    return keys[0] == keys[1]


def script_difference(sql: str, mysql: Answer, borealis: Answer) -> str | None:
    """Returns how the answers to a statement of MariaDB's suite differ."""
    if found := status_difference(mysql, borealis):
        return found
    for one, other in zip(mysql.results, borealis.results, strict=True):
        describes = DESCRIBES.match(sql) or any(name.startswith(("Create ", "SQL ")) for name in one[0])
        if found := unordered_difference(*(map(without_storage, (one, other)) if describes else (one, other))):
            return found
        ordered = re.search(r"\border\s+by\b([^)]*)$", sql, re.I)
        if not describes and one[1] != other[1] and ordered and not equal_where_ordered(ordered[1], one, other):
            return "other order"
    if re.match("insert|replace|update|delete", sql, re.I) and mysql.affected != borealis.affected:
        return "other number of affected rows"
    return None
