"""Records the weights of the Unicode collations from a MySQL server's WEIGHT_STRING().

usage: python3 compat/collation_weights.py PORT USER [PASSWORD]

node/common/sql-types/src/collation/weight_table.rs describes the files. Stored keys depend on them, so any change needs a new
COLLATION_VERSION.
"""

import string
import sys
from collections import defaultdict
from collections.abc import Iterator
from itertools import product

from pymysql.connections import Connection
from servers import ROOT

OUTPUT = ROOT / "node/common/sql-types/weights"
ROOT_COLLATIONS = ("0900_as_cs", "unicode_520_ci", "unicode_ci", "general_ci")
# These reorder tens of thousands of characters, and get the root collation's weights instead.
SKIPPED = ("ja_", "zh_")
LETTERS = string.ascii_letters + "žŽиИ"
MARKS = "".join(map(chr, range(0x300, 0x340)))
# The primary, secondary and tertiary weights of a string.
Weights = list[list[int]]


def query(session: Connection, sql: str) -> list[list[str]]:
    cursor = session.cursor()
    cursor.execute(sql)
    return [[cell.decode() for cell in row] for row in cursor.fetchall()]


def weight_sql(collation: str) -> str:
    return f"HEX(WEIGHT_STRING(s COLLATE utf8mb4_{collation}))"


def parse(digits: str, collation: str) -> Weights:
    levels: Weights = [[]]
    for at in range(0, len(digits), 4):
        weight = int(digits[at : at + 4], 16)
        if weight == 0 and "0900" in collation:
            levels.append([])
        else:
            levels[-1].append(weight)
    return levels


def show(weights: Weights) -> str:
    return ";".join(",".join(f"{weight:X}" for weight in level) for level in weights)


def advance(weights: Weights, by: int) -> Weights:
    primary, *rest = weights
    return [primary[:-1] + [last + by for last in primary[-1:]], *rest]


def character_lines(session: Connection, collation: str, condition: str) -> Iterator[str]:
    rows = query(session, f"SELECT code, {weight_sql(collation)} FROM characters WHERE {condition} ORDER BY code")
    weights = {int(code): parse(digits, collation) for code, digits in rows}
    last = -1
    for first, start in weights.items():
        if first <= last:
            continue
        last, step = first, int(weights.get(first + 1) != start)
        while weights.get(last + 1) == advance(start, step * (last + 1 - first)):
            last += 1
        end = f"{'=-'[step]}{last:X}" if last > first else ""
        yield f"{first:X}{end} {show(start)}\n"


def contraction_lines(session: Connection, collation: str) -> Iterator[str]:
    def weigh(texts: list[str]) -> dict[str, Weights]:
        rows = ",".join(f"ROW(CAST('{text}' AS CHAR(20)))" for text in texts)
        found = query(session, f"SELECT s, {weight_sql(collation)} FROM (VALUES {rows}) AS t (s)")
        return {text: parse(digits, collation) for text, digits in found}

    known, prefixes = weigh(list(LETTERS + MARKS)), list(LETTERS)
    while prefixes:
        longer = weigh(["".join(parts) for parts in product(prefixes, LETTERS + MARKS)])
        prefixes = []
        for text, weights in longer.items():
            if weights != [head + tail for head, tail in zip(known[text[:-1]], known[text[-1]], strict=True)]:
                known[text] = weights
                prefixes.append(text)
                yield "+".join(f"{ord(char):X}" for char in text) + f" {show(weights)}\n"


def main() -> None:
    port, user, password = [*sys.argv[1:], ""][:3]
    session = Connection(host="127.0.0.1", port=int(port), user=user, password=password, conv={}, use_unicode=False)
    for sql in (
        "CREATE DATABASE collation_weights",
        "USE collation_weights",
        "SET NAMES utf8mb4, cte_max_recursion_depth = 2000000",
        """CREATE TABLE characters (code INT PRIMARY KEY, s VARCHAR(20))
        WITH RECURSIVE n (code) AS (SELECT 0 UNION ALL SELECT code + 1 FROM n WHERE code < 0x10FFFF)
        SELECT code, CHAR(code USING utf32) AS s FROM n WHERE code NOT BETWEEN 0xD800 AND 0xDFFF""",
    ):
        session.query(sql)
    for name in ROOT_COLLATIONS:
        (OUTPUT / f"{name}.txt").write_text("".join(character_lines(session, name, "TRUE")))
    tailorings: defaultdict[str, list[str]] = defaultdict(list)
    for full_name, *_ in query(session, "SHOW COLLATION WHERE Charset = 'utf8mb4'"):
        name = full_name.removeprefix("utf8mb4_")
        if name in ROOT_COLLATIONS or name.startswith(SKIPPED) or name.endswith(("bin", "_ai_ci", "_as_ci")):
            continue
        root = "0900_as_cs" if "0900" in name else "unicode_ci"
        differs = f"code < 0x20000 AND {weight_sql(name)} <> {weight_sql(root)}"
        tailorings["".join([*character_lines(session, name, differs), *contraction_lines(session, name)])].append(name)
    sections = (f"[{' '.join(names)}]\n{lines}" for lines, names in tailorings.items())
    (OUTPUT / "tailorings.txt").write_text("".join(sections))
    session.query("DROP DATABASE collation_weights")


if __name__ == "__main__":
    main()
