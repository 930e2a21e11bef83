"""Reads the scripts of MariaDB's test suite: SQL, and commands of its player between it."""

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

# Words that begin a command and no SQL.
COMMANDS = frozenset(
    """append_file cat_file change_user character_set chmod connect connection copy_file dec delimiter die diff_files
    dirty_close disconnect echo end end_timer error eval evalp exec exec_in_background execw exit file_exists
    horizontal_results if inc let list_files list_files_append_file list_files_write_file lowercase_result mkdir move_file
    output perl ping query query_horizontal query_vertical real_sleep reap remove_file remove_files_wildcard replace_column
    replace_numeric_round replace_regex replace_result require reset_connection result result_format rmdir
    save_master_pos send send_eval send_quit shutdown_server skip sleep sorted_result source start_timer
    sync_slave_with_master sync_with_master system vertical_results wait_for_slave_to_stop while write_file""".split()
)
# Commands that are followed by lines up to a word of their own.
TEXTS = ("append_file", "perl", "write_file")


@dataclass
class Step:
    """A statement (its command is empty) or a command of the player."""

    line: int
    command: str
    text: str
    steps: list[Step] = field(default_factory=list)


class Reader:
    def __init__(self, text: str) -> None:
        self.text, self.at, self.delimiter = text, 0, ";"

    def steps(self) -> list[Step]:
        """Everything up to the end of the block, or of the script."""
        steps: list[Step] = []
        while True:
            while self.text[self.at : self.at + 1].isspace():
                self.at += 1
            if self.at >= len(self.text) or self.text[self.at] == "}":
                self.at += 1
                return steps
            line = self.text.count("\n", 0, self.at) + 1
            step = self.short_line(line) if self.text.startswith(("#", "--"), self.at) else self.statement(line)
            if step:
                steps.append(step)

    def short_line(self, line: int) -> Step | None:
        """A comment, or `--command …`, which ends with the line."""
        end = self.text.find("\n", self.at) + 1 or len(self.text)
        body, self.at = self.text[self.at : end].strip(), end
        command, text = split(body[2:].strip()) if body.startswith("--") else ("", "")
        return self.command(line, command, text) if command else None

    def statement(self, line: int) -> Step | None:
        """What ends with the delimiter; `if (…) {` and `while (…) {` with the brace."""
        opens = re.compile(r"(if|while)\s*\(", re.I).match(self.text, self.at)
        stop = re.compile("|".join(["['\"`]", re.escape(self.delimiter)] + ["{"] * bool(opens)))
        begin = self.at
        while (found := stop.search(self.text, self.at)) and found[0] in "'\"`" and found[0] != self.delimiter:
            quoted = re.compile(rf"(?:[^\\{found[0]}]|\\.)*{found[0]}", re.S).match(self.text, found.end())
            self.at = quoted.end() if quoted else len(self.text)
        self.at = found.end() if found else len(self.text)
        body = self.text[begin : found.start() if found else len(self.text)].strip()
        command, text = split(body)
        if not command:
            return Step(line, "", body) if body else None
        if opens and found and found[0] != "{":
            self.at = self.text.find("{", self.at) + 1 or len(self.text)
        return self.command(line, command, text)

    def command(self, line: int, command: str, text: str) -> Step | None:
        if command == "delimiter":
            self.delimiter = text.removesuffix(self.delimiter).strip() or self.delimiter
            return None
        if command in TEXTS:
            words = text.rstrip("; ").split()[command != "perl" :] or ["EOF"]
            end = re.compile(rf"^\s*{re.escape(words[0])}\s*$", re.M).search(self.text, self.at)
            self.at = end.end() if end else len(self.text)
            return None
        return Step(line, command, text, self.steps() if command in ("if", "while") else [])


def split(body: str) -> tuple[str, str]:
    """A command and the rest; without one, nothing."""
    word = re.split(r"\W", body, maxsplit=1)[0]
    known = word.lower() in COMMANDS or word.lower().startswith(("enable_", "disable_"))
    return (word.lower(), body[len(word) :].strip()) if known else ("", "")


def read(path: Path) -> list[Step]:
    """The steps of a script."""
    text = path.read_bytes().decode("utf-8", "surrogateescape")
    return Reader(text.replace("\r\n", "\n")).steps()
