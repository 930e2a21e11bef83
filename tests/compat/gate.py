"""Decides whether a comparison passes `--check`.

A comparison's default sample must show exactly the differences in known/COMPARISON.toml. For any other sample, a rule of
differences.toml must explain each difference.

If a listed difference depends on chance, move it to the list's table `optional`. An update leaves it there. MariaDB's
statements are listed by script and line, so a new version of the package mariadb-test-data may need an update.
"""

import json
import re
import textwrap
import tomllib
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from explanations import explain

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from report import Difference, Report

DIRECTORY = Path(__file__).with_name("known")
TOO_FEW_CASES = "too few cases"
# A difference's kind, and its case.
Key = tuple[str, str]
# The text for the user, by the difference that it is about.
Problems = dict[Key, str]


@dataclass
class KnownDifferences:
    minimum_cases: int
    required: set[Key] = field(default_factory=set)
    # These depend on timing or on an unspecified order, so a run may or may not show them.
    optional: set[Key] = field(default_factory=set)

    @staticmethod
    def parse(text: str) -> KnownDifferences:
        content = tomllib.loads(text)
        required, optional = (
            {(kind, str(case)) for kind, cases in content.get(name, {}).items() for case in cases}
            for name in ("required", "optional")
        )
        return KnownDifferences(content["minimum_cases"], required, optional)

    @staticmethod
    def load(comparison: str) -> KnownDifferences:
        return KnownDifferences.parse((DIRECTORY / f"{comparison}.toml").read_text())

    def render(self, comparison: str) -> str:
        lines = [
            f"# Written by `tests/compat/run.sh --comparisons {comparison} --update`.",
            f"minimum_cases = {self.minimum_cases}",
        ]
        for name, keys in (("required", self.required), ("optional", self.optional)):
            cases = defaultdict(list)
            for kind, case in sorted(keys, key=natural_order):
                cases[kind].append(case if case.isdigit() else json.dumps(case, ensure_ascii=False))
            lines += ["", f"[{name}]"] if keys else []
            lines += [render_array(json.dumps(kind), values) for kind, values in cases.items()]
        return "\n".join(lines) + "\n"


def natural_order(key: Key) -> tuple[str, str]:
    return key[0], re.sub(r"\d+", lambda number: number[0].zfill(9), key[1])


def render_array(name: str, values: list[str]) -> str:
    joined = ", ".join(values)
    if len(name) + len(joined) < 115:
        return f"{name} = [{joined}]"
    has_spaces = any(" " in value for value in values)
    lines = [f"{value}," for value in values] if has_spaces else textwrap.wrap(joined, 118, break_on_hyphens=False)
    return "\n".join([f"{name} = [", *(f"  {line}" for line in lines), "]"])


def gate_of(comparison: str, difference: Difference) -> str:
    """A rule can make a result optional or ignored, but never an error or a lost connection to Borealis."""
    rule = explain(comparison, difference)
    return rule.gate if rule and not re.match(r"(no )?error \d|no answer$", difference.found) else "required"


def gated(comparison: str, differences: Iterable[Difference]) -> dict[Key, Difference]:
    return {(one.kind, one.case): one for one in differences if gate_of(comparison, one) != "ignored"}


def count_problems(report: Report, minimum: int) -> Problems:
    if report.cases >= max(minimum, 1):
        return {}
    return {(TOO_FEW_CASES, ""): f"compared {report.cases} cases, but expected at least {max(minimum, 1)}"}


def check_list(comparison: str, report: Report, known: KnownDifferences) -> Problems:
    found = gated(comparison, report.differences)
    listed = known.required | known.optional
    new = {key: f"not listed: {one}" for key, one in found.items() if key not in listed}
    gone = {key: f"listed, but no longer occurs: {key[1]}: {key[0]}" for key in sorted(known.required - found.keys())}
    return count_problems(report, known.minimum_cases) | new | gone


def check_rules(comparison: str, report: Report, minimum: int) -> Problems:
    unexplained = (one for one in report.differences if not one.follows and not explain(comparison, one))
    return count_problems(report, minimum) | {(one.kind, one.case): f"unexplained: {one}" for one in unexplained}


def confirm(problems: Problems, repeatable_kinds: str | None, check_again: Callable[[], Problems]) -> Problems:
    """If the host's load can have caused every problem, returns those that a second run also has."""
    if not problems or repeatable_kinds is None or not all(re.search(repeatable_kinds, kind) for kind, _ in problems):
        return problems
    second = check_again()
    return {key: text for key, text in second.items() if key in problems or not re.search(repeatable_kinds, key[0])}


def updated(comparison: str, report: Report, minimum: int, previous: KnownDifferences) -> KnownDifferences:
    """Keeps the optional entries, because one run cannot show that they are gone."""
    found = gated(comparison, report.differences)
    optional = previous.optional | {key for key, one in found.items() if gate_of(comparison, one) == "optional"}
    return KnownDifferences(minimum, found.keys() - optional, optional)
