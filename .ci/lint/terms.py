"""Rejects retired words in Rust code and Markdown, vague type names, and Rust files that are too long.

usage: terms.py FILE...

docs/reference/glossary.md has the terms to use. A released spelling, such as a JSON key, may appear in backticks or as a
string literal without spaces.
"""

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

MAX_RUST_LINES = 800
RETIRED = {
    r"who(m)?ever|(some|any|every|no)body": "name the actor: client, user, node, caller",
    r"anew": "again, rebuilt",
    r"mend(s|ed|ing)?": "repair, recover",
    r"patience": "timeout",
    r"carriers?": "transport",
    r"keepers?": "storage state machine",
    r"seat(s|ed)?": "writer slot",
    r"side doors?|ushers?": "socket handoff",
    r"shelf": "metadata store, directory",
    r"askers?": "requester",
    r"heed(s|ed)?": "apply, handle",
    r"misfortunes?": "fault",
    r"moments?": "point in time, restore point",
    r"processor time": "CPU time",
    r"stands (in|under)": "appears in, is set in",
    r"of the present": "linearizable",
    r"by itself": "automatically",
    r"for good": "permanently",
    r"again and again": "repeatedly",
}
ANY_RETIRED = re.compile(rf"\b({'|'.join(RETIRED)})\b", re.IGNORECASE)
VAGUE_TYPES = (
    "About Again Asked Before Begun Done Door Doors Ended Found Given Gives Gone Held Kept Known Like Made News Own Place "
    "Said Seen Shown Standing Taken Takes Then Told Wanted Way What Who Why"
).split()
VAGUE_TYPE = re.compile(rf"\b(?:struct|enum|trait|type) ({'|'.join(VAGUE_TYPES)})\b")
# These fields are named after their JSON keys, which are stored or which the last release reads.
RELEASED_FIELDS = {"moment", "seat", "seats"}
EXEMPT = re.compile(r"""`[^`\n]*`|"[^"\s]*"|'[^'\s]*'|\{\w+(:[^}]*)?\}|--[\w-]+|[?&]\w+=|\]\([^)\s]*\)""")
COMMENT_OR_STRING = re.compile(r"""//.*|'(?:[^'\\]|\\.)'|r(#+)"(?s:.*?)"\1|"(?:[^"\\]|\\(?s:.))*\"""")


def blank(match: re.Match[str]) -> str:
    """Removes a match but keeps its line breaks, so that line numbers stay right."""
    return " " + "\n" * match[0].count("\n")


def rust_words(source: str) -> str:
    """Returns the source with each identifier split into words."""

    def split(code: str) -> str:
        code = re.sub(rf"\b({'|'.join(RELEASED_FIELDS)})\b(?!\(| = )", " ", code)
        return re.sub(r"_|(?<=[a-z])(?=[A-Z])", " ", code)

    parts, position = [], 0
    for match in COMMENT_OR_STRING.finditer(source):
        parts += [split(source[position : match.start()]), EXEMPT.sub(blank, match[0])]
        position = match.end()
    return "".join([*parts, split(source[position:])])


def problems(path: str) -> Iterator[str]:
    source = Path(path).read_text()
    is_rust = path.endswith(".rs")
    text = rust_words(source) if is_rust else EXEMPT.sub(blank, source)
    for match in ANY_RETIRED.finditer(text):
        advice = next(use for word, use in RETIRED.items() if re.fullmatch(word, match[0], re.IGNORECASE))
        line = text.count("\n", 0, match.start()) + 1
        yield f'{path}:{line}: "{match[0]}" is retired; use: {advice}'
    if is_rust:
        yield from (
            f"{path}: the type name {name} is vague; use a specific noun" for name in VAGUE_TYPE.findall(source)
        )
        if source.count("\n") > MAX_RUST_LINES:
            yield f"{path}: more than {MAX_RUST_LINES} lines; split it by subject"


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit("usage: terms.py FILE...")
    found = [problem for path in sys.argv[1:] for problem in problems(path)]
    if found:
        sys.exit("\n".join(found))


main()
