"""Runs the SQL migrations of real projects on MySQL 8.0 and 8.4, and compares the schemas, also on replicas.

The files come from Go modules. Before you add or upgrade one, check that its SQL names no other host and no file.
"""

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from report import Difference, Report, percent

from fixtures.servers import KEPT, MYSQL_RELEASES, run

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

TITLE = "the migration histories of Temporal, Mattermost, Authelia and Ory Hydra, directly and through replicas"


class Project(NamedTuple):
    module: str
    # The module's checksum, as in go.sum.
    checksum: str
    directory: str
    # Returns the migrations in their order.
    list_files: Callable[[Path], list[Path]]


def up_files(directory: Path) -> list[Path]:
    """A file for MySQL replaces the general one of the same version."""
    general = [
        path for path in directory.glob("*.up.sql") if not re.search(r"\.(postgres|cockroach|sqlite)\.", path.name)
    ]
    by_version = {path.name.split("_")[0]: path for path in sorted(general, key=lambda path: ".mysql." in path.name)}
    return [by_version[version] for version in sorted(by_version)]


def manifest_files(directory: Path) -> list[Path]:
    versions = sorted(directory.iterdir(), key=lambda path: [int(part) for part in path.name[1:].split(".")])
    manifests = [(path, json.loads((path / "manifest.json").read_text())) for path in versions]
    return [path / name for path, manifest in manifests for name in manifest["SchemaUpdateCqlFiles"]]


TEMPORAL = ("go.temporal.io/server@v1.25.2", "h1:AVlFfNStYVvgyIG/QlfPsp1RgiP+IBuMnEX/kIYAHJ4=")
PROJECTS = {
    "Temporal": Project(*TEMPORAL, "schema/mysql/v8/temporal/versioned", manifest_files),
    "Temporal's visibility store": Project(*TEMPORAL, "schema/mysql/v8/visibility/versioned", manifest_files),
    "Mattermost": Project(
        "github.com/mattermost/mattermost-server/v6@v6.7.2",
        "h1:rRss2/R5LNbyc/P1OA4kSWuVq+rmnxwepuwGpTwL+U4=",
        "db/migrations/mysql",
        up_files,
    ),
    "Authelia": Project(
        "github.com/authelia/authelia/v4@v4.38.17",
        "h1:mVKOzmQpskx8tRbW6hVFYLUz+/nCM/P/gCs4vMBVmIQ=",
        "internal/storage/migrations/mysql",
        up_files,
    ),
    "Ory Hydra": Project(
        "github.com/ory/hydra/v2@v2.2.0",
        "h1:tUnKqbFzYJOU6ynfYcIL/22asyse45ePB4VSnEHxQP4=",
        "persistence/sql/migrations",
        up_files,
    ),
}


def download(project: Project) -> list[Path]:
    output = run("go", "mod", "download", "-json", project.module, cwd=KEPT)
    module = json.loads(output[output.index("{") :])
    if module["Sum"] != project.checksum:
        raise SystemExit(f"{project.module} has the checksum {module['Sum']} instead of {project.checksum}")
    return [path for path in project.list_files(Path(module["Dir"], project.directory)) if path.read_text().strip()]


def compare(version: str, histories: dict[str, list[Path]]) -> Iterator[Difference | None]:
    """Yields a result for each migration, and for each final schema."""
    from topology import topology

    with topology(version) as servers:
        for name, files in histories.items():
            servers.reset()
            for path in files:
                difference = servers.run(path.read_text())
                yield difference and replace(difference, case=f"{name} on {version}: {path.name}")
                # A history may use a word that 8.4 has reserved, but it must be complete on 8.0.
                if servers.is_refused and version == "8.0":
                    raise SystemExit(f"MySQL 8.0 refuses {path}")
            difference = servers.compare()
            yield difference and replace(difference, case=f"{name} on {version}")


def judge() -> Report:
    histories = {name: download(project) for name, project in PROJECTS.items()}
    results = [result for version in MYSQL_RELEASES for result in compare(version, histories)]
    differences = [result for result in results if result]
    identical, total = len(results) - len(differences), len(results)
    row = f"| {TITLE} | {identical:,} of {total:,} migrations and schemas | {percent(identical, total)} |"
    return Report(row, total, differences)
