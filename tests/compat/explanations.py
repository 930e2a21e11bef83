"""Reads differences.toml, whose rules say why answers differ."""

import re
import tomllib
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from pieces import SUITE_OF_PIECE

if TYPE_CHECKING:
    from report import Difference

FIELDS = ("file", "sql", "answer", "verdict", "mysql", "borealis")
KINDS = {"not there yet": "Borealis limitation", "about the server": "MySQL-specific"}
# The comparisons that use another comparison's rules.
SECTIONS = {"cluster-schedules": "schedules", **SUITE_OF_PIECE}


class Rule(NamedTuple):
    kind: str
    why: str
    gate: str
    patterns: tuple[re.Pattern[str], ...]

    def matches(self, it: Difference) -> bool:
        texts = (it.case.rpartition(":")[0], it.sql, it.found, it.verdict, it.mysql, it.borealis)
        return all(one.search(text) for one, text in zip(self.patterns, texts, strict=True))


def pattern(text: str) -> re.Pattern[str]:
    return re.compile(text, re.I | re.S | re.X)


def parse_rule(entry: dict[str, Any]) -> Rule:
    gate = entry.get("gate", "required")
    if entry.keys() - {"kind", "why", "gate", *FIELDS} or gate not in ("required", "optional", "ignored"):
        raise SystemExit(f"differences.toml: this rule has an unknown key or gate: {entry['why']}")
    answers = re.sub(r"\(\d{4}[^)]*\)(\([^)]*\))?", "0000", entry.get("answer", "")).split("|")
    if "file" in entry and "sql" not in entry and not all(re.search(r"\d{4}", answer) for answer in answers):
        raise SystemExit(f"differences.toml: this rule needs `sql` or error codes: {entry['why']}")
    return Rule(KINDS[entry["kind"]], entry["why"], gate, tuple(pattern(entry.get(name, "")) for name in FIELDS))


@cache
def rules(comparison: str) -> list[Rule]:
    sections = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())
    return [parse_rule(entry) for entry in sections.get(SECTIONS.get(comparison, comparison), ())]


def explain(comparison: str, difference: Difference) -> Rule | None:
    """Returns the first rule that matches."""
    # The causes that are known for literals explain an error with parameters, but not a wrong result.
    shared = rules("random") if comparison == "parameters" and "error" in difference.found else []
    if comparison == "replicated-migrations":
        shared = rules("refusals")
    return next((rule for rule in rules(comparison) + shared if rule.matches(difference)), None)
