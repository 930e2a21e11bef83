"""Runs one comparison, and returns its report."""

import concurrent.futures
import re
import statistics
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

import concurrent_migrations
import drivers
import gate
import migration_histories
import mysql_cache
import pieces
import workloads
from applications import applications, installed, installed_applications
from cases import cases
from report import Difference, Report, percent
from suites import SUITES, Outcome, Tools, compare_outcomes
from tools import TITLE, installed_tools, use_tools

from fixtures.servers import (
    KEPT,
    Borealis,
    MySql,
    apart,
    data_template,
    mysql_home,
    mysql_version,
    server_pair,
    temporary_borealis,
    temporary_mysql,
)

if TYPE_CHECKING:
    import argparse
    from collections.abc import Sequence

SCRIPT_WORKERS = 2


def play_answers(_tools: Tools, server: MySql | Borealis, log: Path, _selection: Sequence[str]) -> Outcome:
    """Plays each file of recorded answers. If MySQL disagrees with one, the file is wrong."""
    import answers

    paths = sorted(answers.FILES.rglob("*.slt"))
    wrong = {str(path.relative_to(answers.FILES)): answers.play(server.login, path) for path in paths}
    failed = {name for name, differences in wrong.items() if differences}
    log.write_text("\n\n".join(line for differences in wrong.values() for line in differences))
    if failed and server.name == MySql.name:
        raise SystemExit(f"MySQL does not give the recorded answers of {sorted(failed)}; see {log}")
    return Outcome(len(wrong) - len(failed), failed)


SUITES["answers"] = ("statements with recorded MySQL results, in node/sql/executor/answers", play_answers)
SUITES["applications"] = (
    "Hibernate, Flyway, Liquibase, Flowable, Keycloak, WordPress, Ghost and Directus, run by test programs",
    applications,
)
SUITES["tools"] = (TITLE, use_tools)
SUITES["cases"] = ("queries from clients, BI tools, migrations, dumps and monitors", cases)
# The comparisons in the order of the page, and their titles there.
TITLES = {
    "statements": "MariaDB's own test suite",
    **{comparison: workload.title for comparison, workload in workloads.WORKLOADS.items()},
    **{comparison: title for comparison, (title, _) in SUITES.items()},
    "privileges": "the privilege matrix: sets of grants against statements and system tables",
    "drivers": drivers.TITLE,
    "migrations": concurrent_migrations.TITLE,
    "migration-histories": migration_histories.TITLE,
    "binary-log": "binary log readers under writer kills, in both modes",
    "replication": "replication from MySQL under faults on both sides",
    "blue-green": "a switchover with the blue/green plugins of AWS's JDBC and (corrected) Python wrappers, and Debezium",
}


def title_of(comparison: str) -> str:
    return TITLES.get(comparison) or f"the piece {comparison}"


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def play_scripts(names: Sequence[str], seconds: int) -> list[tuple[int, list[Difference]]]:
    import statements

    with server_pair(is_small=True, has_fixed_plans=True) as pair:
        # One statement may take a sixth of its script's time.
        servers = [statements.Server(one.login, one.revive, max(seconds // 6, 10)) for one in pair]
        return [statements.play(name, servers, seconds) for name in names]


def run_statements(tools: Tools, only: str, seconds: int) -> Report:
    tools.scripts()
    every = Path(__file__).with_name("scripts.txt").read_text().split()
    names = [name for name in every if re.search(only, name)]
    if not names:
        raise SystemExit(f"--only {only}: no script in tests/compat/scripts.txt has such a name")
    say(f"statements: {len(names)} scripts")
    data_template(mysql_home(KEPT))
    with concurrent.futures.ProcessPoolExecutor(SCRIPT_WORKERS) as workers:
        shares = [workers.submit(play_scripts, names[at::SCRIPT_WORKERS], seconds) for at in range(SCRIPT_WORKERS)]
        scripts = [script for share in shares for script in share.result()]
    identical = sum(count for count, _ in scripts)
    differences = [one for _, found in scripts for one in found]
    total = identical + len(differences)
    median = statistics.median([count / (count + len(found)) for count, found in scripts if count or found] or [0])
    sample = f"{len(names)} of {len(every)}" if names != every else len(names)
    row = (
        f"| {TITLES['statements']}, {sample} scripts | {identical:,} of {total:,} statements "
        f"| {percent(identical, total)} (median script {100 * median:.1f} %) |"
    )
    return Report(row, total, differences)


def run_suite(comparison: str, tools: Tools, options: argparse.Namespace) -> Report:
    _, suite = SUITES[pieces.suite_of(comparison)]

    def run_on(server: MySql | Borealis) -> Outcome:
        say(f"{comparison} on {server.name}")
        return suite(tools, server, KEPT / f"{comparison}-{server.name}.log", pieces.selection(comparison))

    def run_mysql() -> Outcome:
        with temporary_mysql() as server:
            outcome = run_on(server)
            if server.process.poll() is not None:
                raise SystemExit(
                    f"MySQL has exited during {comparison}:\n{(server.directory / 'log').read_text()[-3000:]}"
                )
            return outcome

    def compare(mysql: Outcome) -> Report:
        return compare_outcomes(title_of(comparison), mysql, borealis)

    def passes_against(mysql: Outcome) -> bool:
        return not gate.check_list(comparison, compare(mysql), gate.KnownDifferences.load(comparison))

    # Borealis runs first, because the cache's key depends on what the suite installs.
    with temporary_borealis() as server:
        borealis = run_on(server)
    inputs = mysql_cache.inputs_of(comparison)
    if not (options.check and inputs):
        return compare(run_mysql())
    entry = mysql_cache.entry_path(comparison, mysql_version(mysql_home(KEPT)), inputs, tools.directory)
    return compare(
        mysql_cache.mysql_outcome(entry, borealis, run_mysql, passes_against, reads_cache=not options.no_cache)
    )


def run_privileges(*, records: bool) -> Report:
    import privileges

    with server_pair(is_small=True) as (mysql, borealis):
        say("privileges")
        total, identical, differences = privileges.compare(mysql.login, borealis.login, records=records)
    row = f"| {TITLES['privileges']} | {identical:,} of {total:,} pairs | {percent(identical, total)} |"
    return Report(row, total, differences)


def run_binary_log(tools: Tools, kills: int, seed: int, *, is_quick: bool) -> Report:
    """Any difference ends the run."""
    tools.install("mysql-replication==1.0.17")
    import binary_log

    compared, summary = binary_log.run(KEPT, kills, seed, is_quick=is_quick)
    return Report(f"| {TITLES['binary-log']} | {summary} | 100.0 % |", compared)


def run_replication(tools: Tools, kills: int, seed: int) -> Report:
    """Any difference ends the run."""
    tools.install("mysql-replication==1.0.17")
    from binary_log import identity, inbound

    cases, summary = inbound.run(KEPT, kills, seed)
    cases += identity.run(KEPT)
    return Report(f"| {TITLES['replication']} | {summary} | 100.0 % |", cases)


def run_blue_green() -> Report:
    """Any difference ends the run."""
    import blue_green

    blue_green.install()
    with concurrent.futures.ProcessPoolExecutor(1, initializer=apart) as alone:
        return Report(f"| {TITLES['blue-green']} | {alone.submit(blue_green.run).result()} | 100.0 % |", 4)


def run_isolated(comparison: str, tools: Tools, options: argparse.Namespace) -> Report:
    """Installs a comparison's programs, and runs them in a network namespace, because some would call other hosts."""
    if pieces.suite_of(comparison) == "tools":
        installed_tools(tools, pieces.selection(comparison))
    elif comparison == "migrations":
        concurrent_migrations.install(tools)
    else:
        installed(tools)
    if pieces.suite_of(comparison) == "applications":
        installed_applications(tools, pieces.selection(comparison))
    with concurrent.futures.ProcessPoolExecutor(1, initializer=apart) as alone:
        if comparison == "drivers":
            return alone.submit(drivers.judge, tools, KEPT / "drivers.log").result()
        if comparison == "migrations":
            return alone.submit(concurrent_migrations.judge, tools).result()
        return alone.submit(run_suite, comparison, tools, options).result()


def case_count(comparison: str, options: argparse.Namespace) -> int:
    workload = workloads.WORKLOADS[comparison]
    return int(options.count or (workload.check_count if options.is_sample else workload.full_count))


def run(comparison: str, options: argparse.Namespace, tools: Tools) -> Report:
    if comparison == "statements":
        return run_statements(tools, options.only, options.seconds or (900 if options.is_sample else 60))
    if comparison in workloads.WORKLOADS:
        say(f"{comparison}: {case_count(comparison, options)} cases, seed {options.seed}")
        return workloads.run(comparison, options.seed, case_count(comparison, options))
    if comparison == "privileges":
        return run_privileges(records=not options.is_sample)
    if comparison == "migration-histories":
        return migration_histories.judge()
    kills = options.count or (3 if options.is_sample else 20)
    if comparison == "blue-green":
        return run_blue_green()
    if comparison == "replication":
        return run_replication(tools, kills, options.seed)
    if comparison == "binary-log":
        return run_binary_log(tools, kills, options.seed, is_quick=options.is_sample)
    if pieces.suite_of(comparison) in ("applications", "tools", "drivers", "migrations"):
        return run_isolated(comparison, tools, options)
    return run_suite(comparison, tools, options)
