"""Decides which checks are due, and in which order they run.

CI's selection depends only on the checkout and the results, not on the date, so `long_checks.py plan` can predict it.
"""

import dataclasses
import datetime as dt
import subprocess
from typing import Self

from check_definitions import Check, Definitions, git
from check_results import RECORD, Result, read_results

# CI never selects a longer check.
CHECK_SECONDS_MAX = 30 * 60
# A check runs much more code than it owns. An older pass therefore does not count for a release.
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
        return cls(definitions, read_results(definitions.checks), read_history(), list_uncommitted_files())

    @property
    def checks(self) -> list[Check]:
        return list(self.definitions.checks.values())

    def expected_seconds(self, check: Check) -> int:
        """A pass that was too slow for CI, for example on a busy host, must not keep the check out of CI for good."""
        result = self.results.get(check.name)
        if result and result.has_passed and result.seconds <= CHECK_SECONDS_MAX:
            return result.seconds
        return round(60 * check.minutes)

    def last_finished(self, check: Check) -> dt.datetime:
        return self.results[check.name].finished if check.name in self.results else NEVER

    def has_failed(self, check: Check) -> bool:
        """A failure counts even if it came from other code. Only another run can tell whether this code has it too."""
        return check.name in self.results and not self.results[check.name].has_passed

    def why_due(self, check: Check) -> str | None:
        if check.name not in self.results:
            return "no result"
        if self.has_failed(check):
            return "failed"
        return "changed" if self.results[check.name].digest != check.digest else None

    def why_due_for_release(self, check: Check, now: dt.datetime, since: str) -> str | None:
        if reason := self.why_due(check):
            return reason
        result = self.results[check.name]
        if now - result.finished > RELEASE_AGE_MAX:
            return f"older than {RELEASE_AGE_MAX.days} days"
        if since and result.commit.endswith("+"):
            return "passed with uncommitted changes"
        return f"not after {since}" if since and not is_ancestor(since, result.commit) else None

    def commits_since_change(self, check: Check) -> int:
        """Returns -1 if the check has an uncommitted change."""
        changes = [self.uncommitted_files, *(commit.files for commit in self.history)]
        return next((age for age, files in enumerate(changes, -1) if files & check.files), len(self.history))

    def commits_since_result(self, result: Result) -> int:
        """If the result's commit is not in the history, for example after a rebase, its time decides."""
        for age, commit in enumerate(self.history):
            if commit.name.startswith(result.commit.removesuffix("+")):
                return age
        return sum(commit.timestamp > result.finished.timestamp() for commit in self.history)

    def is_overdue(self, check: Check) -> bool:
        """A check without a result has waited since the first commit that has any of its files."""
        if result := self.results.get(check.name):
            return self.commits_since_result(result) > self.definitions.overdue_commits
        return any(commit.files & check.files for commit in self.history[self.definitions.overdue_commits + 1 :])

    def order_for_ci(self, seconds_left: float) -> list[Check]:
        checks = [
            check for check in self.checks if self.expected_seconds(check) <= min(CHECK_SECONDS_MAX, seconds_left)
        ]
        oldest = sorted(checks, key=self.last_finished)
        failed = [check for check in oldest if self.has_failed(check)]
        # Without this step, a long check would never fit beside the checks that each submission makes due.
        overdue = [check for check in oldest if self.is_overdue(check)][:1]
        due = sorted(filter(self.why_due, oldest), key=self.commits_since_change)
        # Only a check that has passed before can show that these commits have broken something.
        due.sort(key=lambda check: check.name not in self.results)
        return list(dict.fromkeys(failed + overdue + due + oldest))

    def select_for_ci(self, seconds_left: float) -> list[Check]:
        """Returns the checks that fit both the budget and the time left. The first one may exceed the budget."""
        budget = min(self.definitions.budget_seconds, seconds_left)
        selected: list[Check] = []
        for check in self.order_for_ci(seconds_left):
            if not selected or self.expected_seconds(check) <= budget:
                selected.append(check)
                budget -= self.expected_seconds(check)
        return selected

    def order_for_release(self, now: dt.datetime, since: str) -> list[Check]:
        """A check that has just failed is the newest, so a resumed run gets further than the one before it."""
        due = [check for check in self.checks if self.why_due_for_release(check, now, since)]
        return sorted(due, key=self.last_finished)
