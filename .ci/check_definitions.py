"""Reads long_checks.toml: the command of each check, the files that it owns, and a digest of both."""

import dataclasses
import fnmatch
import hashlib
import re
import shlex
import subprocess
import tomllib
from pathlib import Path
from typing import Self

DEFINITIONS = ".ci/long_checks.toml"


class ChecksError(Exception):
    """A problem that the user can correct."""


@dataclasses.dataclass(frozen=True)
class Check:
    name: str
    make: str
    minutes: float
    files: frozenset[str]
    digest: str


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", "-c", "core.quotePath=false", *arguments], text=True)


def match_files(patterns: list[str], files: set[str]) -> set[str]:
    expression = "|".join(fnmatch.translate(pattern + suffix) for pattern in patterns for suffix in ("", "/*"))
    return set(filter(re.compile(expression).fullmatch, files))


def assign_files(
    patterns: dict[str, list[str]], files: set[str], sources: set[str]
) -> tuple[dict[str, set[str]], list[str]]:
    """Returns each check's files, and the mistakes in the patterns. A file goes to the patterns with the fewest files."""
    claims = [
        ({pattern} if pattern in files else match_files([pattern], sources), check, pattern)
        for check, owns in patterns.items()
        for pattern in owns
    ]
    fewest: dict[str, int] = {}
    owned: dict[str, set[str]] = {check: set() for check in patterns}
    for matched, check, _ in sorted(claims, key=lambda claim: len(claim[0])):
        owned[check] |= {file for file in matched if fewest.setdefault(file, len(matched)) == len(matched)}
    return owned, [f'"{pattern}" matches no file' for matched, _, pattern in claims if not matched]


def read_recipes(arguments: str) -> str:
    """Returns the Makefile's variables that have a value, and the rules of the targets among the arguments."""
    variables, _, rules = Path("Makefile").read_text().partition("\n##@")
    variables = re.sub(r"^(#.*|\w+ \?=)\n", "", variables + "\n", flags=re.MULTILINE)
    targets = "|".join(re.escape(word) for word in shlex.split(arguments))
    recipes = re.findall(rf"^(?:{targets}):.*\n(?:[\t#].*\n)*", rules, re.MULTILINE)
    return variables + re.sub(r" ## .*", "", "".join(recipes))


def compute_digest(make: str, files: frozenset[str]) -> str:
    digest = hashlib.sha256((make + read_recipes(make)).encode())
    for file in sorted(files):
        digest.update(file.encode() + hashlib.sha256(Path(file).read_bytes()).digest())
    return digest.hexdigest()[:16]


@dataclasses.dataclass(frozen=True)
class Definitions:
    checks: dict[str, Check]
    budget_seconds: int
    overdue_commits: int
    # These stop a command from starting. A run that is in progress continues while someone edits the checkout.
    mistakes: list[str]

    @classmethod
    def load(cls) -> Self:
        settings = tomllib.loads(Path(DEFINITIONS).read_text())
        for name, check in settings["checks"].items():
            if set(check) != {"make", "minutes", "owns"}:
                raise ChecksError(f"{DEFINITIONS}: the check {name} needs exactly the keys make, minutes and owns")
        listed = git("ls-files", "--cached", "--others", "--exclude-standard").splitlines()
        files = {file for file in listed if Path(file).is_file()}
        sources = files - match_files(settings["unit_tests"], files)
        patterns = {name: check["owns"] for name, check in settings["checks"].items()}
        files_of, mistakes = assign_files(patterns, files, sources)
        checks = {}
        for name, check in settings["checks"].items():
            owned = frozenset(files_of[name])
            checks[name] = Check(name, check["make"], check["minutes"], owned, compute_digest(check["make"], owned))
        for pattern in settings["required_paths"]:
            if not (required := match_files([pattern], sources)):
                mistakes.append(f'"{pattern}" matches no file')
            mistakes += [f"no check owns {file}" for file in sorted(required.difference(*files_of.values()))]
        return cls(checks, 60 * settings["ci_minutes"], settings["overdue_commits"], mistakes)
