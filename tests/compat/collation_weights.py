"""Records the weights of the collations from a MySQL server's WEIGHT_STRING().

usage: PYTHONPATH=tests python3 tests/compat/collation_weights.py PORT USER [PASSWORD]

node/common/sql-types/src/collation/weight_table.rs describes the files. Stored keys depend on them, so any change needs a new
entry in WEIGHT_VERSIONS.
"""

import string
import sys
from collections import defaultdict
from itertools import product, zip_longest
from typing import TYPE_CHECKING

from pymysql.connections import Connection

from fixtures.paths import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator

OUTPUT = ROOT / "node/common/sql-types/weights"
ROOT_COLLATIONS = ("0900_as_cs", "unicode_520_ci", "unicode_ci", "general_ci")
# These reorder most characters, so each has a whole table. ja_0900_as_cs ignores the fourth level.
REORDERED = ("ja_0900_as_cs_ks", "zh_0900_as_cs")
# These use the weights of utf8mb4, or need no table.
UNICODE_CHARSETS = ("utf", "ucs2", "binary")
SKIPPED = ("gb18030_unicode_520_ci", "tis620_thai_ci")
LETTERS = string.ascii_letters + "žŽиИ"
MARKS = "".join(map(chr, range(0x300, 0x340)))
KANA = "".join(
    map(chr, [*range(0x3041, 0x3097), *range(0x30A1, 0x30FB), *range(0x31F0, 0x3200), *range(0xFF66, 0xFF9E)])
)
KANA_MARKS = "ーｰゝゞヽヾ\u3099\u309a"
FIRST_IDEOGRAPH = 0x3400
# A string's weights on each level.
Weights = list[list[int]]


def query(session: Connection, sql: str) -> list[list[str]]:
    cursor = session.cursor()
    cursor.execute(sql)
    return [[cell.decode() for cell in row] for row in cursor.fetchall()]


def weight_sql(collation: str) -> str:
    charset = collation.split("_", maxsplit=1)[0]
    if collation == "big5_chinese_ci":
        # MySQL compares these characters by their codes, although WEIGHT_STRING() counts their strokes.
        return "HEX(IF(code < 128, WEIGHT_STRING(CONVERT(s USING big5)), CAST(CONVERT(s USING big5) AS BINARY)))"
    return f"HEX(WEIGHT_STRING(CONVERT(s USING {charset}) COLLATE {collation}))"


def parse(digits: str, collation: str) -> Weights:
    if collation == "latin2_czech_cs":
        # White space is dropped at the end of a string, and has the weight 2 elsewhere.
        return [[2]] * 4 if digits == "01010100" else [list(it) for it in bytes.fromhex(digits)[:-1].split(b"\1")]
    if not collation.startswith("utf8"):
        weights = list(bytes.fromhex(digits))
        half = len(weights) // 2
        return [weights[:half], weights[half:]] if collation == "cp1250_czech_cs" else [weights]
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


def list_lines(weights: dict[int, Weights]) -> Iterator[str]:
    lists: list[tuple[Weights, list[str]]] = []
    for code in sorted(weights, key=weights.__getitem__):
        if not lists or weights[code] != advance(lists[-1][0], len(lists[-1][1])):
            lists.append((weights[code], []))
        lists[-1][1].append(chr(code))
    return (f":{''.join(characters)} {show(start)}\n" for start, characters in lists)


def character_lines(session: Connection, collation: str, condition: str, *, uses_lists: bool = False) -> Iterator[str]:
    rows = query(session, f"SELECT code, {weight_sql(collation)} FROM characters WHERE {condition} ORDER BY code")
    weights = {int(code): parse(digits, collation) for code, digits in rows}
    last, listed = -1, {}
    for first, start in weights.items():
        if first <= last:
            continue
        last, step = first, int(weights.get(first + 1) != start)
        while weights.get(last + 1) == advance(start, step * (last + 1 - first)):
            last += 1
        # Unicode normalization would change the compatibility ideographs in a list.
        is_ideograph = FIRST_IDEOGRAPH <= first <= last < 0xA000 or 0x20000 <= first <= last < 0x2F800
        if uses_lists and is_ideograph and last - first < 8:
            listed.update({code: weights[code] for code in range(first, last + 1)})
            continue
        end = f"{'=-'[step]}{last:X}" if last > first else ""
        yield f"{first:X}{end} {show(start)}\n"
    yield from list_lines(listed)


def contraction_lines(
    session: Connection, collation: str, starts: str = LETTERS, ends: str = LETTERS + MARKS
) -> Iterator[str]:
    def weigh(texts: list[str]) -> dict[str, Weights]:
        rows = ",".join(f"ROW(CAST('{text}' AS CHAR(20)))" for text in texts)
        found = query(session, f"SELECT s, {weight_sql(collation)} FROM (VALUES {rows}) AS t (s)")
        return {text: parse(digits, collation) for text, digits in found}

    known, prefixes = weigh(list(starts + ends)), list(starts)
    while prefixes:
        longer = weigh(["".join(parts) for parts in product(prefixes, ends)])
        prefixes = []
        for text, weights in longer.items():
            levels = zip_longest(known[text[:-1]], known[text[-1]])
            if weights != [(head or []) + (tail or []) for head, tail in levels]:
                known[text] = weights
                # The marks after a kana depend on only one character.
                if text[0] not in KANA:
                    prefixes.append(text)
                yield "+".join(f"{ord(char):X}" for char in text) + f" {show(weights)}\n"


def write_sections(file: str, sections: dict[str, str]) -> None:
    names: defaultdict[str, list[str]] = defaultdict(list)
    for name, lines in sections.items():
        names[lines].append(name)
    (OUTPUT / file).write_text("".join(f"[{' '.join(group)}]\n{lines}" for lines, group in names.items()))


def write_unicode_weights(session: Connection) -> None:
    for name in ROOT_COLLATIONS:
        (OUTPUT / f"{name}.txt").write_text("".join(character_lines(session, f"utf8mb4_{name}", "TRUE")))
    (OUTPUT / "tolower_ci.txt").write_text("".join(character_lines(session, "utf8mb3_tolower_ci", "code < 0x10000")))
    tailorings = {}
    for collation, *_ in query(session, "SHOW COLLATION WHERE Charset = 'utf8mb4'"):
        name = collation.removeprefix("utf8mb4_")
        if name in ROOT_COLLATIONS or name.startswith(("ja_", "zh_")) or name.endswith(("bin", "_ai_ci", "_as_ci")):
            continue
        root = "utf8mb4_0900_as_cs" if "0900" in name else "utf8mb4_unicode_ci"
        differs = f"code < 0x20000 AND {weight_sql(collation)} <> {weight_sql(root)}"
        tailorings[name] = "".join(
            [*character_lines(session, collation, differs), *contraction_lines(session, collation)]
        )
    write_sections("tailorings.txt", tailorings)


def write_reordered_weights(session: Connection) -> None:
    for name, (starts, ends) in zip(REORDERED, [(KANA, KANA_MARKS), ("重沈藏", "庆阳文")], strict=True):
        collation = f"utf8mb4_{name}"
        lines = [
            *character_lines(session, collation, "TRUE", uses_lists=True),
            *contraction_lines(session, collation),
            *contraction_lines(session, collation, starts, ends),
        ]
        (OUTPUT / f"{name}.txt").write_text("".join(lines))


def write_charset_weights(session: Connection) -> None:
    """Records only the characters whose weights are not their encoded bytes."""
    sections = {}
    for collation, charset, *_ in query(session, "SHOW COLLATION"):
        if (
            charset.startswith(UNICODE_CHARSETS)
            or collation in SKIPPED
            or collation.endswith("_bin")
            or charset == "ascii"
        ):
            continue
        encoded = f"CONVERT(s USING {charset})"
        exists = f"code < 0x10000 AND (code = 0x3F OR HEX({encoded}) <> '3F')"
        if charset == "gb18030":
            # WEIGHT_STRING() turns these two letters into I and S, but a comparison does not.
            exists = "code NOT IN (0x131, 0x17F)"
        lines = list(
            character_lines(
                session, collation, f"{exists} AND {weight_sql(collation)} <> HEX({encoded})", uses_lists=True
            )
        )
        if collation.endswith("_czech_cs"):
            lines += contraction_lines(session, collation, string.ascii_letters, string.ascii_letters)
        sections[collation] = "".join(lines)
    write_sections("charsets.txt", sections)


def main() -> None:
    port, user, password = [*sys.argv[1:], ""][:3]
    session = Connection(
        host="127.0.0.1", port=int(port), user=user, password=password, conv={}, use_unicode=False, autocommit=None
    )
    for sql in (
        "CREATE DATABASE collation_weights",
        "USE collation_weights",
        "SET NAMES utf8mb4, cte_max_recursion_depth = 2000000",
        """CREATE TABLE characters (code INT PRIMARY KEY, s VARCHAR(20))
        WITH RECURSIVE n (code) AS (SELECT 0 UNION ALL SELECT code + 1 FROM n WHERE code < 0x10FFFF)
        SELECT code, CHAR(code USING utf32) AS s FROM n WHERE code NOT BETWEEN 0xD800 AND 0xDFFF""",
    ):
        session.query(sql)
    write_unicode_weights(session)
    write_reordered_weights(session)
    write_charset_weights(session)
    session.query("DROP DATABASE collation_weights")


if __name__ == "__main__":
    main()
