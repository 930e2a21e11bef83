"""Decides which parts are due, and in which order they run.

CI's selection depends only on the checkout and the results, not on the date, so `parts.py plan` can predict it.
"""

import dataclasses
import datetime as dt
import subprocess
from typing import Self

from part_definitions import Definitions, Part, git
from part_results import RECORD, Result, read_results

# CI never selects a longer part.
PART_SECONDS_MAX = 30 * 60
# A part runs much more code than it owns. An older pass therefore does not count for a release.
RELEASE_AGE_MAX = dt.timedelta(days=30)
HISTORY_COMMITS = 1000
NEVER = dt.datetime.min.replace(tzinfo=dt.UTC)


@dataclasses.dataclass(frozen=True)
class Commit:
    name: str
    timestamp: int
    files: frozenset[str]


def read_history() -> list[Commit]:
    """Returns the latest commits, starting with HEAD."""
    log = git("log", f"--max-count={HISTORY_COMMITS}", "--no-renames", "--name-only", "--format=%x00%H%n%ct")
    entries = [entry.splitlines() for entry in log.split("\0")[1:]]
    return [Commit(name, int(timestamp), frozenset(files)) for name, timestamp, *files in entries]


def list_uncommitted_files() -> set[str]:
    changed = git("diff", "--name-only", "--no-renames", "HEAD") + git("ls-files", "--others", "--exclude-standard")
    return set(changed.splitlines()) - {RECORD}


def is_ancestor(ancestor: str, commit: str) -> bool:
    """A commit is its own ancestor. A commit that this clone does not have has none."""
    command = ["git", "merge-base", "--is-ancestor", ancestor, commit]
    return subprocess.run(command, stderr=subprocess.DEVNULL, check=False).returncode == 0


@dataclasses.dataclass
class Schedule:
    definitions: Definitions
    results: dict[str, Result]
    history: list[Commit]
    uncommitted_files: set[str]

    @classmethod
    def load(cls, definitions: Definitions) -> Self:
        return cls(definitions, read_results(definitions.parts), read_history(), list_uncommitted_files())

    @property
    def parts(self) -> list[Part]:
        return list(self.definitions.parts.values())

    def expected_seconds(self, part: Part) -> int:
        """A pass that was too slow for CI, for example on a busy host, must not keep the part out of CI for good."""
        result = self.results.get(part.name)
        if result and result.has_passed and result.seconds <= PART_SECONDS_MAX:
            return result.seconds
        return round(60 * part.minutes)

    def last_finished(self, part: Part) -> dt.datetime:
        return self.results[part.name].finished if part.name in self.results else NEVER

    def has_failed(self, part: Part) -> bool:
        """A failure counts even if it came from other code. Only another run can tell whether this code has it too."""
        return part.name in self.results and not self.results[part.name].has_passed

    def why_due(self, part: Part) -> str | None:
        if part.name not in self.results:
            return "no result"
        if self.has_failed(part):
            return "failed"
        return "changed" if self.results[part.name].digest != part.digest else None

    def why_due_for_release(self, part: Part, now: dt.datetime, since: str) -> str | None:
        if reason := self.why_due(part):
            return reason
        result = self.results[part.name]
        if now - result.finished > RELEASE_AGE_MAX:
            return f"older than {RELEASE_AGE_MAX.days} days"
        if since and result.commit.endswith("+"):
            return "passed with uncommitted changes"
        return f"not after {since}" if since and not is_ancestor(since, result.commit) else None

    def commits_since_change(self, part: Part) -> int:
        """Returns -1 if the part has an uncommitted change."""
        changes = [self.uncommitted_files, *(commit.files for commit in self.history)]
        return next((age for age, files in enumerate(changes, -1) if files & part.files), len(self.history))

    def commits_since_result(self, result: Result) -> int:
        """If the result's commit is not in the history, for example after a rebase, its time decides."""
        for age, commit in enumerate(self.history):
            if commit.name.startswith(result.commit.removesuffix("+")):
                return age
        return sum(commit.timestamp > result.finished.timestamp() for commit in self.history)

    def is_overdue(self, part: Part) -> bool:
        """A part without a result has waited since the first commit that has any of its files."""
        if result := self.results.get(part.name):
            return self.commits_since_result(result) > self.definitions.overdue_commits
        return any(commit.files & part.files for commit in self.history[self.definitions.overdue_commits + 1 :])

    def order_for_ci(self, seconds_left: float) -> list[Part]:
        parts = [part for part in self.parts if self.expected_seconds(part) <= min(PART_SECONDS_MAX, seconds_left)]
        oldest = sorted(parts, key=self.last_finished)
        failed = [part for part in oldest if self.has_failed(part)]
        # Without this step, a long part would never fit beside the parts that each submission makes due.
        overdue = [part for part in oldest if self.is_overdue(part)][:1]
        due = sorted(filter(self.why_due, oldest), key=self.commits_since_change)
        # Only a part that has passed before can show that these commits have broken something.
        due.sort(key=lambda part: part.name not in self.results)
        return list(dict.fromkeys(failed + overdue + due + oldest))

    def select_for_ci(self, seconds_left: float) -> list[Part]:
        """Returns the parts that fit both the budget and the time left. The first one may exceed the budget."""
        budget = min(self.definitions.budget_seconds, seconds_left)
        selected: list[Part] = []
        for part in self.order_for_ci(seconds_left):
            if not selected or self.expected_seconds(part) <= budget:
                selected.append(part)
                budget -= self.expected_seconds(part)
        return selected

    def order_for_release(self, now: dt.datetime, since: str) -> list[Part]:
        """A part that has just failed is the newest, so a resumed run gets further than the one before it."""
        due = [part for part in self.parts if self.why_due_for_release(part, now, since)]
        return sorted(due, key=self.last_finished)
