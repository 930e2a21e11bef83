#!/usr/bin/env python3
"""Selects and runs the long checks of parts.toml, and keeps their results in results.txt.

A part is due until it has passed on the files that it covers. The selection depends only on the checkout, not on the
date or the host, so a repeated CI run repeats the same parts.
"""

import argparse
import dataclasses
import datetime as dt
import fnmatch
import hashlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Self

from stage import GRACE_SECONDS, TIMEOUT_EXIT_CODE

DEFINITIONS = ".ci/parts.toml"
KUBERNETES_GROUPS = "e2e/groups.txt"
RECORD = ".ci/results.txt"
RECORD_HEADER = """\
# The last result of each part of parts.toml. `make release-check` writes this file; commit it afterwards.
# FILES is a digest of the part's command and of the files that it covered.
#
# PART               RESULT  COMMIT    DATE        SECONDS  FILES
"""
# A part lists the code that it is about, but runs much more. An older pass therefore does not count for a release.
RELEASE_AGE_MAX = dt.timedelta(days=30)
# A part is stopped, and fails, if it takes this many times longer than expected, plus the time to install its tools.
TIMEOUT_FACTOR = 3
INSTALL_SECONDS = 900
# If the run's time limit stops a part earlier, the part fails only when it has been running for this much longer.
OVERRUN_FACTOR = 2
OVERRUN_SECONDS = 300
HISTORY_COMMITS = 1000
LOG_LINES = 100


class PartsError(Exception):
    """A problem that the user can correct."""


@dataclasses.dataclass(frozen=True)
class Result:
    has_passed: bool
    commit: str
    date: dt.date
    seconds: int
    digest: str

    @classmethod
    def parse(cls, fields: list[str]) -> Self:
        outcome, commit, date, seconds, digest = fields
        if outcome not in ("passed", "failed"):
            raise ValueError(outcome)
        return cls(outcome == "passed", commit, dt.date.fromisoformat(date), int(seconds), digest)

    def __str__(self) -> str:
        outcome = "passed" if self.has_passed else "failed"
        return f"{outcome}  {self.commit}  {self.date}  {self.seconds:7}  {self.digest}"


@dataclasses.dataclass
class Part:
    name: str
    make: str
    minutes: float
    files: frozenset[str]
    # The covered files that each of the part's paths matches.
    paths: list[frozenset[str]]
    digest: str
    result: Result | None

    @property
    def expected_seconds(self) -> int:
        return self.result.seconds if self.result and self.result.has_passed else round(60 * self.minutes)

    @property
    def has_failed(self) -> bool:
        return self.result is not None and not self.result.has_passed

    @property
    def is_due(self) -> bool:
        return self.result is None or self.has_failed or self.result.digest != self.digest

    def is_due_for_release(self, today: dt.date) -> bool:
        return self.result is None or self.is_due or today - self.result.date > RELEASE_AGE_MAX

    def __str__(self) -> str:
        if self.result is None:
            state = "has no recorded result"
        else:
            state = f"{'FAILED' if self.has_failed else 'passed'} at {self.result.commit} on {self.result.date}"
            if self.result.digest != self.digest:
                state += "; its files have changed"
        return f"{self.name:20} {self.expected_seconds / 60:4.1f} min  {state}"


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", "-c", "core.quotePath=false", *arguments], text=True)


def list_uncommitted_files() -> set[str]:
    changed = git("diff", "--name-only", "--no-renames", "HEAD") + git("ls-files", "--others", "--exclude-standard")
    return set(changed.splitlines()) - {RECORD}


def read_record() -> dict[str, Result]:
    results = {}
    for number, line in enumerate(Path(RECORD).read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            name, *fields = line.split()
            try:
                results[name] = Result.parse(fields)
            except ValueError:
                raise PartsError(f"{RECORD}:{number} is not a result. Delete the line to run its part again.") from None
    return results


def write_record(parts: list[Part]) -> None:
    temporary = Path(f"{RECORD}.new")
    temporary.write_text(RECORD_HEADER + "".join(f"{part.name:20} {part.result}\n" for part in parts if part.result))
    temporary.replace(RECORD)


def match_files(patterns: list[str], groups: dict[str, frozenset[str]], files: list[str]) -> frozenset[str]:
    """A pattern that matches nothing is an error, because its part would never again be selected for those files."""
    matched: set[str] = set()
    for pattern in patterns:
        path = pattern.removeprefix("!")
        if path.startswith("@"):
            found = groups.get(path[1:], frozenset())
        else:
            expression = re.compile(f"{fnmatch.translate(path)}|{fnmatch.translate(path + '/*')}")
            found = frozenset(filter(expression.match, files))
        if not found:
            raise PartsError(f'{DEFINITIONS}: "{pattern}" matches no file')
        matched = matched - found if pattern.startswith("!") else matched | found
    return frozenset(matched)


def read_recipes(arguments: str) -> str:
    """Returns the Makefile's variables, and the rules of the targets among the arguments."""
    variables, _, rules = Path("Makefile").read_text().partition("\n##@")
    targets = "|".join(re.escape(word) for word in arguments.split())
    return variables + "".join(re.findall(rf"^(?:{targets}):.*\n(?:[\t#].*\n)*", rules, re.MULTILINE))


@dataclasses.dataclass
class Checkout:
    parts: list[Part]
    budget_seconds: int
    longest_seconds: int

    @classmethod
    def load(cls) -> Self:
        definitions = tomllib.loads(Path(DEFINITIONS).read_text())
        listed = git("ls-files", "--cached", "--others", "--exclude-standard").splitlines()
        hashes = {file: hashlib.sha256(Path(file).read_bytes()).digest() for file in listed if Path(file).is_file()}
        files = sorted(hashes)
        groups: dict[str, frozenset[str]] = {}
        for name, patterns in definitions["groups"].items():
            groups[name] = match_files(patterns, groups, files)
        shared = match_files(definitions["shared_paths"], groups, files)
        results, parts = read_record(), []
        for name, definition in definitions["parts"].items():
            if set(definition) != {"make", "minutes", "paths"}:
                raise PartsError(f"{DEFINITIONS}: the part {name} needs exactly the keys make, minutes and paths")
            make, patterns = definition["make"], definition["paths"]
            covered = match_files(patterns, groups, files)
            paths = [match_files([path], groups, files) & covered for path in patterns if not path.startswith("!")]
            digest = hashlib.sha256((make + read_recipes(make)).encode())
            for file in sorted(covered | shared):
                digest.update(file.encode() + hashes[file])
            minutes, result = definition["minutes"], results.get(name)
            parts.append(Part(name, make, minutes, covered, paths, digest.hexdigest()[:16], result))
        required = match_files(definitions["required_paths"], groups, files)
        if uncovered := required.difference(*(part.files for part in parts)):
            raise PartsError(f"{DEFINITIONS}: no part covers {', '.join(sorted(uncovered)[:10])}")
        return cls(parts, 60 * definitions["ci_minutes"], 60 * definitions["ci_longest_minutes"])

    def find(self, names: list[str]) -> list[Part]:
        by_name = {part.name: part for part in self.parts}
        if unknown := [name for name in names if name not in by_name]:
            raise PartsError(f'there is no part "{unknown[0]}"; use one of: {" ".join(by_name)}')
        return [by_name[name] for name in names]

    def select(self) -> list[Part]:
        """Returns the parts that fit the budget: failed ones, then those with the newest changes, then the oldest."""
        log = git("log", f"--max-count={HISTORY_COMMITS}", "--no-renames", "--name-only", "--format=%x00")
        changes = [list_uncommitted_files(), *(set(commit.splitlines()) for commit in log.split("\0")[1:])]

        def rank(part: Part) -> tuple[int, int, int, dt.date, str]:
            # The digest breaks ties differently after each change, so that equal parts take turns.
            turn = part.result.date if part.result else dt.date.min, part.digest
            if not part.is_due:
                return 2, 0, 0, *turn
            for age, changed in enumerate(changes):
                # A part that names a few files is more likely to be about them than one that names their layer.
                if sizes := [len(files) for files in part.paths if files & changed]:
                    return 0 if part.has_failed else 1, age, min(sizes), *turn
            return 0 if part.has_failed else 1, len(changes), 0, *turn

        selected: list[Part] = []
        seconds_left = self.budget_seconds
        for part in sorted(self.parts, key=rank):
            is_first_due = part.is_due and not selected
            if part.expected_seconds <= (self.longest_seconds if is_first_due else seconds_left):
                selected.append(part)
                seconds_left -= part.expected_seconds
        return selected


def make_environment() -> dict[str, str]:
    """An inherited option of the Makefile, such as ONLY or SEED, would select only some of a target's tests."""
    options = ["MAKEFLAGS", *re.findall(r"^(\w+) \?=", Path("Makefile").read_text(), re.MULTILINE)]
    return {name: value for name, value in os.environ.items() if name not in options}


def run_part(part: Part, seconds_left: float) -> bool | None:
    """Returns whether the part passed, or None if there was not enough time to find out."""
    limit = int(min(TIMEOUT_FACTOR * part.expected_seconds + INSTALL_SECONDS, seconds_left - GRACE_SECONDS))
    if limit < max(1, part.expected_seconds):
        return None
    log = Path(os.environ.get("CARGO_TARGET_DIR", "target"), "ci", f"part-{part.name}.log")
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"=== part-{part.name}: make {part.make}", flush=True)
    command = [str(Path(__file__).with_name("stage.py")), f"part-{part.name}", str(limit), "make"]
    with log.open("w") as output:
        process = subprocess.Popen(
            [*command, *shlex.split(part.make)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            # With CI set, a suite whose tools are missing fails instead of being skipped.
            env=make_environment() | {"CI": "true"},
        )
        try:
            code = process.wait()
        except KeyboardInterrupt:
            process.terminate()
            process.wait()
            raise
    lines = log.read_text(errors="replace").splitlines()
    print(*lines[-1 if code == 0 else -LOG_LINES :], sep="\n", flush=True)
    if code == TIMEOUT_EXIT_CODE and limit < OVERRUN_FACTOR * part.expected_seconds + OVERRUN_SECONDS:
        return None
    return code == 0


def print_parts(title: str, parts: list[Part]) -> None:
    if parts:
        print(f"--- {title}", *parts, sep="\n", flush=True)


def check_kubernetes_sets(parts: list[Part]) -> None:
    """A set of Kubernetes groups that no part names would never run."""
    rows = [line.split() for line in Path(KUBERNETES_GROUPS).read_text().splitlines() if not line.startswith("#")]
    named = {word for part in parts if part.make.startswith("e2e ") for word in part.make.split()}
    if missing := {row[1] for row in rows if row[1] != "always" and f"ONLY={row[1]}" not in named}:
        raise PartsError(f"{DEFINITIONS}: no part runs these sets of {KUBERNETES_GROUPS}: {' '.join(sorted(missing))}")


def print_plan(checkout: Checkout, selected: list[Part]) -> int:
    print_parts("the parts of this CI run", selected)
    due = [part for part in checkout.parts if part.is_due and part not in selected]
    print_parts("also due; `make release-check` runs them", due)
    return 0


def run_for_ci(checkout: Checkout, named: list[Part], deadline: float) -> int:
    selected = named or checkout.select()
    outcomes = {part.name: run_part(part, deadline - time.monotonic()) for part in selected}
    due = [part for part in checkout.parts if part.is_due and outcomes.get(part.name) is None]
    print_parts("still due; `make release-check` runs them", due)
    unfinished = [part for part in selected if outcomes[part.name] is None]
    print_parts("not finished within the time limit", unfinished)
    failed = [part for part in selected if outcomes[part.name] is False]
    print_parts("failed in this run", failed)
    return 1 if failed or (named and unfinished) else 0


def find_clean_commit() -> str:
    if uncommitted := list_uncommitted_files():
        raise PartsError(f"a result needs a commit, but these files have changed: {' '.join(sorted(uncommitted)[:10])}")
    return git("rev-parse", "HEAD")[:8]


def run_for_release(checkout: Checkout, named: list[Part], deadline: float) -> int:
    commit, today = find_clean_commit(), dt.datetime.now(dt.UTC).date()
    due = [part for part in checkout.parts if part.is_due_for_release(today)]
    # Failed parts come last, so that a resumed run gets further than the one before it.
    for part in named or sorted(due, key=lambda part: (part.has_failed, part.expected_seconds)):
        started = time.monotonic()
        has_passed = run_part(part, deadline - started)
        if has_passed is not None:
            if find_clean_commit() != commit:
                raise PartsError(f"the checkout left {commit} while {part.name} ran, so its result is not recorded")
            part.result = Result(has_passed, commit, today, round(time.monotonic() - started), part.digest)
            write_record(checkout.parts)
    due = [part for part in checkout.parts if part.is_due_for_release(today)]
    print_parts("still due", due)
    print(f"{len(checkout.parts) - len(due)} of {len(checkout.parts)} parts have passed. The results are in {RECORD}.")
    return 1 if due else 0


def main() -> int:
    commands = {
        "plan": "print what CI would run, and what else is due",
        "ci": "run the parts that fit CI's budget, without recording the results",
        "release": "run all due parts and record the results; fail while any part is due",
        "targets": "print the arguments of make for each part",
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("command", choices=commands, help="\n".join(f"{name}: {use}" for name, use in commands.items()))
    parser.add_argument("--parts", default="", help="run these parts instead, separated by spaces or commas")
    parser.add_argument("--seconds", type=float, default=float("inf"), help="the time limit of the whole run")
    options = parser.parse_args()
    deadline = time.monotonic() + options.seconds
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.chdir(git("rev-parse", "--show-toplevel").strip())
    checkout = Checkout.load()
    check_kubernetes_sets(checkout.parts)
    named = checkout.find(options.parts.replace(",", " ").split())
    if options.command == "release":
        return run_for_release(checkout, named, deadline)
    if options.command == "targets":
        print(*(part.make for part in named or checkout.parts), sep="\n")
        return 0
    if options.command == "ci":
        return run_for_ci(checkout, named, deadline)
    return print_plan(checkout, named or checkout.select())


if __name__ == "__main__":
    try:
        sys.exit(main())
    except PartsError as error:
        print(f"error: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit("Interrupted. The results of the finished parts are kept.")
