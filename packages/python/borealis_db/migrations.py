"""Runs a suite's migrations in a scratch cluster, and caches the result as a dump.

A run that finds no cached dump loads the new one too, so the first run and later runs get the same database.
"""

import fcntl
import hashlib
import json
import os
import tempfile
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from borealis_db import dump
from borealis_db.cluster import Cluster, run_command
from borealis_db.endpoints import BorealisError, Endpoint, Session

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from borealis_db.settings import Settings

MAX_CACHED_DUMPS = 8
# The playground records its init scripts here.
SETUP_DATABASE = "borealis_operator"


@dataclass(frozen=True)
class Migration:
    """A migration in Python. Its result depends only on `files`, `values` and `borealis_migration_files`."""

    run: Callable[[Endpoint], object]
    files: Sequence[Path] = ()
    values: Sequence[str] = ()
    # Otherwise only `borealis_migration_files` can say which files it reads.
    has_known_inputs: bool = False


def migrated_dump(
    settings: Settings, migration: Migration | None, cluster: Cluster, cache: Path | None, *, is_forced: bool
) -> list[str]:
    """With `is_forced`, a cached dump is replaced."""
    # The project file may name scripts and a setup command too.
    has_unknown_inputs = settings.setup or settings.project_files or (migration and not migration.has_known_inputs)
    if not cache or (has_unknown_inputs and not settings.migration_files):
        return migrate(settings, migration, cluster)
    path = cache / f"{cache_key(settings, migration, cluster)}.json"
    # Other workers wait here. The kernel releases the lock of a worker that dies.
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if is_forced:
            path.unlink(missing_ok=True)
        try:
            statements: list[str] = json.loads(path.read_text())
        except FileNotFoundError, ValueError:
            # An interrupted write leaves invalid JSON.
            statements = migrate(settings, migration, cluster)
            path.write_text(json.dumps(statements))
        path.touch()
        for old in sorted(cache.glob("*.json"), key=os.path.getmtime)[:-MAX_CACHED_DUMPS]:
            old.unlink()
    return statements


def cache_key(settings: Settings, migration: Migration | None, cluster: Cluster) -> str:
    files = [
        Path(dump.__file__),
        *settings.project_files,
        *settings.manifests,
        *settings.init_files,
        *settings.migration_files,
    ]
    values = [run_command([cluster.binary, "--version"]), settings.setup, cluster.endpoints.writer.database]
    values += [cluster.endpoints.writer.user, *settings.schema_options()]
    if migration:
        files += migration.files
        values += migration.values
    contents = [(os.path.relpath(file, settings.root), hashlib.sha256(file.read_bytes()).hexdigest()) for file in files]
    return hashlib.sha256(json.dumps([values, contents]).encode()).hexdigest()


def migrate(settings: Settings, migration: Migration | None, cluster: Cluster) -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        # The other cluster has the project's fixed port and socket.
        options = ["--reader=live", "--port=0", f"--socket={directory}/mysql.sock"]
        options += [f"--init={file}" for file in settings.init_files]
        with closing(Cluster([*settings.cluster_options(), *options], settings.root)) as scratch:
            return migrate_in(scratch, settings, migration, cluster)


def migrate_in(scratch: Cluster, settings: Settings, migration: Migration | None, cluster: Cluster) -> list[str]:
    if settings.setup:
        run_command(["sh", "-c", settings.setup], scratch.environment, cwd=str(settings.root))
    if migration:
        migration.run(scratch.endpoints.writer)
    writer = scratch.as_administrator(scratch.endpoints.writer)
    if outside := other_objects(writer) - other_objects(cluster.as_administrator(cluster.endpoints.writer)):
        raise BorealisError(
            f"the migrations created {', '.join(sorted(outside))}, but only the database {writer.database} is"
            " kept. Create everything else in the manifest of borealis_manifest, or in a script of borealis.toml."
        )
    return dump.dump_database(writer)


def other_objects(endpoint: Endpoint) -> set[str]:
    """Describes what a dump of the endpoint's database does not have."""
    is_other = f"NOT IN ('{SETUP_DATABASE}', {dump.literal(endpoint.database)})"
    queries = (
        f"SELECT 'the database', schema_name FROM information_schema.schemata WHERE schema_name {is_other}",
        f"SELECT 'the table', CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE table_schema {is_other}",
        "SELECT 'the account', user FROM mysql.user",
        "SELECT 'a grant of', privilege_type, 'to', grantee FROM information_schema.user_privileges WHERE privilege_type <> 'USAGE'",
        "SELECT 'a grant of', privilege_type, 'on', table_schema, 'to', grantee FROM information_schema.schema_privileges",
        "SELECT 'a grant of', privilege_type, 'on', table_name, 'to', grantee FROM information_schema.table_privileges",
    )
    with closing(Session(endpoint, dump.SETTINGS)) as session:
        return {" ".join(row) for query in queries for row in session.query(query)}
