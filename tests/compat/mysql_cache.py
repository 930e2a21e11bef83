"""Keeps MySQL's outcome of the slow suites in the user's cache, so that `--check` needs to run only Borealis.

- An entry's name has MySQL's version and a digest of the suite's other inputs.
- Only the outcome of a comparison that passed is stored, so an interrupted, short or broken run never is.
- An entry never makes a check fail: if the comparison with it does not pass, MySQL runs again.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import pieces
from suites import Outcome
from tools import DEBIAN

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

COMPAT = Path(__file__).parent
# These have the pinned versions, MySQL's options, and the format of an entry.
SHARED_SOURCES = ("suites.py", "../fixtures/servers.py", "runner.py", "mysql_cache.py")
HOST_FILES = (Path("/etc/os-release"), Path("/usr/share/zoneinfo/tzdata.zi"))


@dataclass(frozen=True)
class Inputs:
    """What determines a suite's outcome, besides MySQL and the selection."""

    # Patterns in compat.
    sources: Sequence[str] = ()
    # Patterns in target/compat, for the versions of dependencies that are not pinned.
    installed: Sequence[str] = ()
    # Commands that print the versions of the host's programs.
    versions: Sequence[Sequence[str]] = ()


def python_packages(environment: str, *names: str) -> list[str]:
    return [f"{environment}/lib/*/site-packages/{name}-*.dist-info/METADATA" for name in names]


GO, JAVA, NODE, PHP = ("go", "version"), ("java", "-version"), ("node", "--version"), ("php", "--version")
DEBIAN_TOOLS = ("dpkg-query", "--show", *DEBIAN)
APPLICATIONS, TOOLS = ("applications.py", "programs/*"), ("tools.py", "toolbox/*", "cases/schema.sql")
DEBIAN_CHANGELOGS = "tools/debian/usr/share/doc/*/changelog.Debian.gz"
# By comparison, or by the suite of a piece.
INPUTS = {
    "django": Inputs(installed=python_packages("python", "asgiref", "sqlparse")),
    "sqlalchemy": Inputs(installed=python_packages("python", "greenlet", "typing_extensions")),
    "go-sql-driver": Inputs(installed=["go-sql-driver/go.sum"], versions=[GO]),
    "programs": Inputs(
        ["programs/*"],
        ["programs/package-lock.json", "programs/go.sum", *python_packages("programs/python", "*")],
        [GO, NODE],
    ),
    "applications-java": Inputs(APPLICATIONS, ["applications/lib/*", "applications/keycloak/version.txt"], [JAVA]),
    "applications-cms": Inputs(
        APPLICATIONS,
        [
            "applications/wordpress/wp-includes/version.php",
            "applications/ghost/yarn.lock",
            "applications/directus/package-lock.json",
        ],
        [NODE, PHP],
    ),
    "tools-web": Inputs(TOOLS, [DEBIAN_CHANGELOGS], [DEBIAN_TOOLS]),
    "tools-cli": Inputs(
        TOOLS,
        [DEBIAN_CHANGELOGS, "tools/drizzle/package-lock.json", "tools/lib/*", *python_packages("tools/python", "*")],
        [DEBIAN_TOOLS, JAVA, NODE],
    ),
}


def inputs_of(comparison: str) -> Inputs | None:
    return INPUTS.get(comparison) or INPUTS.get(pieces.suite_of(comparison))


def file_digests(directory: Path, patterns: Sequence[str]) -> Iterator[tuple[str, str]]:
    """The names are relative, so that all checkouts share their entries."""
    for path in sorted({path for pattern in patterns for path in directory.glob(pattern) if path.is_file()}):
        yield str(path.relative_to(directory)), hashlib.sha256(path.read_bytes()).hexdigest()


def program_version(command: Sequence[str]) -> str:
    if not shutil.which(command[0]):
        return "missing"
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout


def entry_path(comparison: str, mysql_version: str, inputs: Inputs, installed: Path, sources: Path = COMPAT) -> Path:
    """The suite must already be installed."""
    key = {
        "selection": pieces.selection(comparison),
        "sources": list(file_digests(sources, [*SHARED_SOURCES, *inputs.sources])),
        "installed": list(file_digests(installed, inputs.installed)),
        "versions": [sys.version, *map(program_version, inputs.versions)],
        "host": [path.read_text() for path in HOST_FILES if path.exists()],
    }
    digest = hashlib.sha256(json.dumps(key).encode()).hexdigest()[:32]
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "borealis/mysql-results" / f"{comparison}-{mysql_version}-{digest}.json"


def load(entry: Path) -> Outcome | None:
    try:
        content = json.loads(entry.read_text())
    except OSError, ValueError:
        return None
    match content:
        case {"passed": int(passed), "failed": list(failed), "lines": list(lines)}:
            if all(isinstance(text, str) for text in failed + lines):
                return Outcome(passed, set(failed), tuple(lines))
    return None


def store(entry: Path, outcome: Outcome) -> None:
    content = {"passed": outcome.passed, "failed": sorted(outcome.failed), "lines": outcome.lines}
    try:
        entry.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=entry.parent) as staging:
            Path(staging, entry.name).write_text(json.dumps(content))
            Path(staging, entry.name).replace(entry)
    except OSError as error:
        print(f"cannot cache MySQL's result, so the next check runs MySQL again: {error}", flush=True)


def mysql_outcome(
    entry: Path,
    borealis: Outcome,
    run_mysql: Callable[[], Outcome],
    passes_against: Callable[[Outcome], bool],
    *,
    reads_cache: bool,
) -> Outcome:
    """Returns the cached outcome if Borealis passes against it, and otherwise that of a new run."""
    mysql = load(entry) if reads_cache else None
    if mysql and passes_against(mysql):
        print(f"using MySQL's cached result {entry}", flush=True)
    else:
        if mysql:
            print("the check fails against MySQL's cached result, so MySQL runs again", flush=True)
        mysql = run_mysql()
        if not passes_against(mysql):
            return mysql
    # A test may have failed on MySQL by chance. That must not excuse a later failure on Borealis.
    store(entry, replace(mysql, failed=mysql.failed & borealis.failed))
    return mysql
