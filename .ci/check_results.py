"""Keeps the last result of each check, in results.txt and in a state directory.

CI cannot commit, so every run saves its results outside the checkout. Each check has its own file there, which is
replaced atomically, so concurrent runs need no lock. Of a check's two results, the later one counts.
"""

import dataclasses
import datetime as dt
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Self

from check_definitions import ChecksError

if TYPE_CHECKING:
    from collections.abc import Collection

RECORD = ".ci/results.txt"
RECORD_HEADER = """\
# The last result of each check of long_checks.toml. `make check` and `make release-check` update this file; commit it.
# A commit with + had uncommitted changes. FILES is a digest of the check's command and of the files that it owned.
#
# CHECK                  RESULT  COMMIT     FINISHED              SECONDS  FILES
"""


@dataclasses.dataclass(frozen=True)
class Result:
    has_passed: bool
    commit: str
    finished: dt.datetime
    seconds: int
    digest: str

    @classmethod
    def parse(cls, fields: list[str]) -> Self:
        outcome, commit, timestamp, seconds, digest = fields
        if outcome not in ("passed", "failed") or not commit.removesuffix("+").isalnum() or not seconds.isdigit():
            raise ValueError(fields)
        finished = dt.datetime.fromisoformat(timestamp)
        # A date without a time means midnight in UTC.
        finished = finished.astimezone(dt.UTC) if finished.tzinfo else finished.replace(tzinfo=dt.UTC)
        return cls(outcome == "passed", commit, finished, int(seconds), digest)

    def __str__(self) -> str:
        outcome = "passed" if self.has_passed else "failed"
        return f"{outcome}  {self.commit:9}  {self.finished:%Y-%m-%dT%H:%M:%SZ}  {self.seconds:7}  {self.digest}"


def warn(message: str) -> None:
    print(f"warning: {message}", file=sys.stderr, flush=True)


def state_directory() -> Path:
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state", "borealis", "checks")


def read_record() -> dict[str, Result]:
    results = {}
    for number, line in enumerate(Path(RECORD).read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            name, *fields = line.split()
            try:
                results[name] = Result.parse(fields)
            except ValueError:
                raise ChecksError(
                    f"{RECORD}:{number} is not a result. Delete the line to run its check again."
                ) from None
    return results


def read_state(names: Collection[str]) -> dict[str, Result]:
    results = {}
    try:
        paths = sorted(state_directory().glob("*.txt"))
    except OSError as error:
        warn(f"the saved results are ignored: {error}")
        return {}
    for path in paths:
        if path.stem not in names:
            warn(f"{path} is ignored, because this checkout has no such check. Delete it if the check is gone.")
            continue
        try:
            results[path.stem] = Result.parse(path.read_text().split())
        except OSError, ValueError:
            warn(f"{path} is ignored, because it has no readable result. The check's next run replaces it.")
    return results


def read_results(names: Collection[str]) -> dict[str, Result]:
    """Returns the latest result of each of the named checks that has one."""
    sources = [read_state(names), read_record()]
    candidates = {name: [source[name] for source in sources if name in source] for name in names}
    return {name: max(found, key=lambda result: result.finished) for name, found in candidates.items() if found}


def replace_file(path: Path, text: str) -> None:
    temporary = path.with_name(f"{path.name}.{os.getpid()}.new")
    try:
        temporary.write_text(text)
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


def save_result(name: str, result: Result) -> None:
    try:
        state_directory().mkdir(parents=True, exist_ok=True)
        replace_file(state_directory() / f"{name}.txt", f"{result}\n")
    except OSError as error:
        warn(f"the result of {name} is not saved in {state_directory()}: {error}")


def write_record(names: Collection[str], results: dict[str, Result]) -> None:
    text = RECORD_HEADER + "".join(f"{name:24} {results[name]}\n" for name in names if name in results)
    if text != Path(RECORD).read_text():
        replace_file(Path(RECORD), text)
