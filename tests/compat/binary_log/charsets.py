"""Compares the events of every character set with MySQL's, and then lets MySQL apply them as a replica."""

from typing import TYPE_CHECKING

from assertions import require_equal, wait_until

from .events import capture
from .readers import executed_gtids, query, start_replica

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from fixtures.servers import Login

DATABASE = "charsets"
QUICK_CHARSETS = ["latin1", "gbk", "ujis", "gb18030", "utf32"]
LETTERS = "😀한中日กაԱאبяλłéz"
# A length prefix grows above 255 bytes, which each width of a character reaches at another length.
LENGTHS = (1, 63, 64, 85, 86, 127, 128, 255)


def common_letters(servers: list[Login], charset: str) -> str:
    """Returns the letters that both servers have in a character set."""
    sql = f"SELECT CONVERT(CONVERT('{LETTERS}' USING {charset}) USING utf8mb4) AS letters"
    converted = [query(server, sql)[0]["letters"] for server in servers]
    letters = "".join(letter for letter in LETTERS if all(letter in text for text in converted))
    # Borealis has the Big5 of the Encoding Standard, in which Cyrillic letters have other codes than in MySQL.
    return letters.replace("я", "") if charset == "big5" else letters


def columns(charset: str, letters: str) -> dict[str, str]:
    """Returns the column types, each with a value. The value for TINYTEXT is truncated to 255 bytes."""
    strings = {f"{kind}({length})": (letters * length)[:length] for kind in ("CHAR", "VARCHAR") for length in LENGTHS}
    texts = {"TINYTEXT": letters[0] * 300, "TEXT": letters[0] * 300, "MEDIUMTEXT": letters, "LONGTEXT": letters}
    # In Borealis, the members of an ENUM or a SET are never binary.
    clause = " CHARSET ascii" if charset == "binary" else ""
    return strings | texts | {f"{kind}('a', '{letters}'){clause}": letters for kind in ("ENUM", "SET")}


def statements(samples: dict[str, str]) -> Iterator[str]:
    yield from ["FLUSH BINARY LOGS", f"CREATE DATABASE {DATABASE}", f"USE {DATABASE}", "SET sql_mode = ''"]
    for charset, letters in samples.items():
        types, values = zip(*columns(charset, letters).items(), strict=True)
        definitions = ", ".join(f"c{number} {kind}" for number, kind in enumerate(types))
        yield f"CREATE TABLE `{charset}` (id INT PRIMARY KEY, {definitions}) CHARSET {charset}"
        for number, row in enumerate([values, ["a"] * len(values), ["a "] * len(values)]):
            yield f"INSERT INTO `{charset}` VALUES ({number}, {', '.join(map(repr, row))})"
        yield f"UPDATE `{charset}` SET id = 3 WHERE id = 0"
        yield f"DELETE FROM `{charset}` WHERE id = 2"


def stored_bytes(login: Login, samples: dict[str, str]) -> dict[str, object]:
    values = ", ".join(f"HEX(c{number}) AS c{number}" for number in range(len(columns("ascii", "z"))))
    return {name: query(login, f"SELECT id, {values} FROM {DATABASE}.`{name}` ORDER BY id") for name in samples}


def compare(home: Path, mysql: Login, borealis: Login, directory: Path, *, is_quick: bool) -> None:
    """Leaves MySQL running as a replica of Borealis. A quick run compares all widths, but only some events."""
    servers = [mysql, borealis]
    widths = [{row["Charset"]: row["Maxlen"] for row in query(server, "SHOW CHARACTER SET")} for server in servers]
    require_equal(widths[1], widths[0], "the widths of the character sets")
    names = QUICK_CHARSETS if is_quick else sorted(widths[0])
    samples = {name: "z" if name == "binary" else common_letters(servers, name) for name in names}
    before = executed_gtids(borealis)
    expected, found = (capture(home, server, directory, statements(samples)) for server in servers)
    require_equal(dict(enumerate(found[2])), dict(enumerate(expected[2])), "the table maps of the character sets")
    require_equal(dict(enumerate(found[1])), dict(enumerate(expected[1])), "the rows events of the character sets")

    for sql in (f"DROP DATABASE {DATABASE}", "RESET MASTER", f"SET GLOBAL gtid_purged = '{before}'"):
        query(mysql, sql)
    start_replica(mysql, borealis)

    def has_caught_up() -> bool:
        [status] = query(mysql, "SHOW REPLICA STATUS")
        require_equal(status["Last_SQL_Error"] + status["Last_IO_Error"], "", "the replica's error")
        return executed_gtids(mysql) == executed_gtids(borealis)

    wait_until(has_caught_up, "the replica")
    require_equal(stored_bytes(mysql, samples), stored_bytes(borealis, samples), "the replica")
