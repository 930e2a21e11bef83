"""Runs Flyway and golang-migrate from three processes at once, each on its own writer of a multi-master cluster.

Every migration inserts its version into a table without a unique key, so a migration that ran twice leaves two rows.
"""

import os
import shutil
import subprocess
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from applications import MAVEN, PROGRAMS, java, once
from report import Report

from fixtures.servers import Login, run, temporary_borealis

if TYPE_CHECKING:
    from collections.abc import Sequence

    from suites import Command, Tools

TITLE = "concurrent migrations: Flyway and golang-migrate, each from three processes on three writers"
GO_MODULES = ("github.com/golang-migrate/migrate/v4@v4.20.1", "github.com/go-sql-driver/mysql@v1.11.0")
VERSIONS = range(1, 6)
TIMEOUT_SECONDS = 300


@dataclass
class MigrationTool:
    name: str
    database: str
    command: Command
    # The name of a migration's file, with a placeholder for the version.
    file_name: str
    # A query on the tool's own table that returns the last version, if no migration has failed.
    version_query: str


def install(tools: Tools) -> None:
    place = tools.directory / "migrations"
    place.mkdir(exist_ok=True)
    libraries = ("-f", PROGRAMS / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={place}/lib")
    once(place / "lib", lambda: run(*MAVEN, *libraries))
    run("javac", "-cp", "lib/*", "-d", "classes", PROGRAMS / "FlywayMigrate.java", cwd=place)
    shutil.copy(PROGRAMS / "migrate.go", place)
    if not (place / "go.mod").exists():
        run("go", "mod", "init", "migrations", cwd=place)
    run("go", "get", *GO_MODULES, cwd=place)
    run("go", "build", "-mod=mod", "-o", "migrate", "migrate.go", cwd=place)


def migration_sql(version: int) -> str:
    """Returns a migration that lasts long enough for the other processes to wait for the tool's lock."""
    if version == VERSIONS[0]:
        change = "CREATE TABLE IF NOT EXISTS applied (id BIGINT AUTO_INCREMENT PRIMARY KEY, version INT, instance TEXT)"
    else:
        change = f"ALTER TABLE applied ADD column_{version} INT, ADD KEY (column_{version})"
    record = f"INSERT INTO applied (version, instance) VALUES ({version}, @@aurora_server_id)"
    return f"{change};\nDO SLEEP(0.5);\n{record};\n"


def query(login: Login, sql: str) -> list[str]:
    client = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{login.port}", f"-u{login.user}", "-NBe", sql]
    return run(*client, env={**os.environ, "MYSQL_PWD": login.password}).splitlines()


def run_processes(tool: MigrationTool, writers: Sequence[Login], files: Path) -> list[str]:
    """Starts a process for each writer, releases all processes together, and returns their output."""
    with ExitStack() as stack:
        processes = []
        for login in writers:
            process = subprocess.Popen(
                [*tool.command, str(login.port), login.user, tool.database, files],
                env={**os.environ, "MYSQL_PWD": login.password, "REDGATE_DISABLE_TELEMETRY": "true"},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            processes.append(process)
        for process in processes:
            if process.stdout and (line := process.stdout.readline()) != "ready\n":
                raise SystemExit(f"{tool.name} did not start: {line}")
        for process in processes:
            if process.stdin:
                process.stdin.write("\n")
                process.stdin.flush()
        outputs = [process.communicate(timeout=TIMEOUT_SECONDS)[0].strip() for process in processes]
        if any(process.returncode for process in processes):
            raise SystemExit("\n".join([f"a {tool.name} process failed:", *outputs]))
        return outputs


def check_tool(tool: MigrationTool, writers: Sequence[Login], files: Path) -> None:
    """Exits with an error unless every process succeeds and every writer shows each migration once."""
    files.mkdir()
    for version in VERSIONS:
        (files / tool.file_name.format(version)).write_text(migration_sql(version))
    query(writers[0], f"CREATE DATABASE {tool.database}")
    for number, output in enumerate(run_processes(tool, writers, files)):
        print(f"{tool.name}, process on writer {number}: {output}")
    for row in query(writers[0], f"SELECT version, instance FROM {tool.database}.applied ORDER BY id"):
        print("{}: migration {} ran on {}".format(tool.name, *row.split("\t")), flush=True)
    for login in writers:
        applied = query(login, f"SELECT version FROM {tool.database}.applied ORDER BY id")
        if applied != [str(version) for version in VERSIONS]:
            raise SystemExit(f"{tool.name} applied the versions {applied}, but each version must be applied once")
        if (recorded := query(login, tool.version_query)) != [str(VERSIONS[-1])]:
            raise SystemExit(f"{tool.name} recorded the version {recorded} instead of {VERSIONS[-1]}")


def judge(tools: Tools) -> Report:
    """The report has no differences, because any failure ends the run."""
    place = tools.directory / "migrations"
    flyway_version = "SELECT COUNT(*) FROM flyway.flyway_schema_history HAVING MIN(success)"
    go_version = "SELECT version FROM golang.schema_migrations WHERE NOT dirty"
    migration_tools = [
        MigrationTool("Flyway", "flyway", java(place, "FlywayMigrate"), "V{}__step.sql", flyway_version),
        MigrationTool("golang-migrate", "golang", [place / "migrate"], "{}_step.up.sql", go_version),
    ]
    with tempfile.TemporaryDirectory() as directory, temporary_borealis("multi-master") as cluster:
        for tool in migration_tools:
            check_tool(tool, cluster.writers, Path(directory, tool.database))
    total = len(migration_tools) * len(VERSIONS)
    return Report(f"| {TITLE} | {total} of {total} migrations applied once | 100.0 % |", total)
