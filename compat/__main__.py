"""`make compat` runs the same tests on Borealis and MySQL 8.0, and writes docs/internals/compatibility-results.md.

usage: python3 compat [--parts statements,random,parameters,repreparation,values,side-effects,stored-programs,changes,transaction-control,forwarding,schedules,cluster-schedules,cases,django,sqlalchemy,go-sql-driver,programs,answers,applications,tools,privileges,drivers,migrations,binary-log] [--only REGEX] [--output FILE]

--only        of MariaDB's scripts, those whose names match; the page stays as it is
--seconds     limit for each script
--statements  how many statements the part `random` makes up
--count       how many cases the parts from `parameters` to `cluster-schedules` generate, and how many writers `binary-log` kills
--seed        the same seed makes the same statements
--check       writes nothing, and fails if a part is worse than it has to be
--again       only judge again what the scripts and random statements gave last time: after a change of differences.toml

The page keeps the last results of every other part; each difference is in target/compat/.
"""

import argparse
import concurrent.futures
import json
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import concurrent_migrations
import drivers
import workloads
from applications import applications, installed, installed_applications
from cases import cases
from page import put
from servers import ROOT, Borealis, MySql, apart, mysql_home, run
from suites import FAILED, SUITES, Outcome, Tools
from tools import TITLE, installed_tools, use_tools

KEPT = ROOT / "target/compat"


def play_answers(_tools: Tools, server: MySql | Borealis, log: Path) -> Outcome:
    """Each of our own files of statements; what MySQL does not say is wrong in the file."""
    import answers

    wrong = {path.stem: answers.play(server.login, path) for path in sorted(answers.FILES.rglob("*.slt"))}
    failed = {name for name, differences in wrong.items() if differences}
    log.write_text("\n\n".join(line for differences in wrong.values() for line in differences))
    if failed and server.name == MySql.name:
        raise SystemExit(f"MySQL answers otherwise: {log}")
    return Outcome(len(wrong) - len(failed), failed)


SUITES["answers"] = ("statements with recorded MySQL results, in node/sql/executor/answers", play_answers)
SUITES["applications"] = (
    "Hibernate, Flyway, Liquibase, Flowable, Keycloak, WordPress, Ghost and Directus, run by test programs",
    applications,
)
SUITES["tools"] = (TITLE, use_tools)
SUITES["cases"] = ("queries from clients, BI tools, migrations, dumps and monitors", cases)
# The parts in the order of the page, and what they are called there.
TITLES = {
    "statements": "MariaDB's own test suite",
    "random": "random statements",
    **{part: workload.title for part, workload in workloads.WORKLOADS.items()},
    **{part: title for part, (title, _) in SUITES.items()},
    "privileges": "the privilege matrix: sets of grants against statements and system tables",
    "drivers": drivers.TITLE,
    "migrations": concurrent_migrations.TITLE,
    "binary-log": "binary log readers under writer kills, in both modes",
}
# Percent that have to be alike.
LEAST = {"statements": 97.0, "cases": 98.0, "privileges": 99.5, "binary-log": 100.0}
LEAST |= {part: workload.least_percent for part, workload in workloads.WORKLOADS.items()}
# Kinds of difference that count.
KINDS = ("not there yet", "unexplained")
# How the reports label each kind of explained difference.
CATEGORIES = {"not there yet": "Borealis limitation", "about the server": "MySQL-specific"}


# A row of the page's table, and the lines of target/compat/PART.md.
Verdict = tuple[str, list[str]]


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


class Pair:
    """A MySQL and a Borealis in a directory of their own."""

    def __init__(self, mode: str = "single-master") -> None:
        self.mode = mode

    def __enter__(self) -> tuple[MySql, Borealis]:
        self.directory = Path(tempfile.mkdtemp(prefix="borealis-compat."))
        self.directory.chmod(0o755)
        self.servers = (
            MySql(mysql_home(KEPT), self.directory / "mysql"),
            Borealis(self.directory / "borealis", self.mode),
        )
        return self.servers

    def __exit__(self, *_: object) -> None:
        for server in self.servers:
            server.stop()
        shutil.rmtree(self.directory, ignore_errors=True)


def play_scripts(names: Iterable[str], seconds: int, log: Path) -> None:
    """Plays scripts one after the other on a pair of servers."""
    import statements

    with Pair() as pair, log.open("w") as details:
        servers = [statements.Server(one.login, one.revive) for one in pair]
        for name in names:
            statements.play(name, servers, seconds, details)


def records(logs: Iterable[Path]) -> Iterator[dict[str, Any]]:
    return (json.loads(line) for log in logs for line in log.read_text().splitlines())


def share(counts: Counter[str]) -> float:
    judged = sum(counts[kind] for kind in ("alike", *KINDS))
    return counts["alike"] / judged if judged else 1.0


def judge_statements(options: argparse.Namespace, tools: Tools) -> Verdict:
    """What the page says of MariaDB's own test suite."""
    import statements

    logs = [KEPT / f"statements-{half}.jsonl" for half in (0, 1)]
    if not options.again:
        tools.scripts()
        files = (Path(__file__).parent / "scripts.txt").read_text().split()
        files = [name for name in files if re.search(options.only, name)]
        if not files:
            raise SystemExit(f"--only {options.only}: no script in compat/scripts.txt has such a name")
        say(f"statements: {len(files)} scripts")
        with concurrent.futures.ProcessPoolExecutor(len(logs)) as workers:
            halves = [
                workers.submit(play_scripts, files[half::2], options.seconds, log) for half, log in enumerate(logs)
            ]
            for half in halves:
                half.result()
    scripts, reasons = statements.judge(records(logs))
    total = sum(scripts.values(), Counter[str]())
    shares = sorted(share(one) for one in scripts.values())
    judged = sum(total[kind] for kind in ("alike", *KINDS))
    median = f"median script {100 * shares[len(shares) // 2]:.1f} %"
    line = (
        f"| {TITLES['statements']}, {len(scripts)} scripts | {total['alike']:,} of {judged:,} statements "
        f"| {100 * share(total):.1f} % ({median}) |"
    )
    beside = (
        f"The totals exclude {total['follow-up']:,} statements that depend on an earlier difference, and "
        f"{total['about the server']:,} statements whose results are specific to the server."
    )
    notes = [
        "",
        "## MariaDB's own test suite: differences from MySQL",
        "",
        beside,
        "",
        "| Statements | Difference | Category |",
        "|---:|---|---|",
    ]
    notes += [
        f"| {count:,} | {why} | {CATEGORIES[kind]} |"
        for (kind, why), count in reasons.most_common()
        if kind in KINDS[:1]
    ]
    notes += [f"| {total['unexplained']:,} | Not yet investigated. | |"]
    return line, notes


def judge_random(options: argparse.Namespace) -> Verdict:
    """What the page says of random statements."""
    import generated

    logs = [KEPT / f"random-{half}.jsonl" for half in (0, 1)]
    if not options.again:
        say(f"random: {options.statements} statements, seed {options.seed}")
        half = options.statements // len(logs)
        with Pair() as pair, concurrent.futures.ProcessPoolExecutor(len(logs)) as workers:
            logins = [one.login for one in pair]
            plays = []
            for place, log in enumerate(logs):
                numbers = range(place * half, (place + 1) * half)
                plays.append(workers.submit(generated.play, logins, f"random{place}", numbers, options.seed, log))
            # A statement may be the end of a server.
            while concurrent.futures.wait(plays, 1).not_done:
                for one in pair:
                    one.revive()
            for play in plays:
                play.result()
    alike, known, unknown = generated.judge(records(logs))
    for same in unknown:
        shortest = min(same, key=lambda record: len(record["sql"]))
        print(len(same), shortest["found"], shortest["sql"], "", sep="\n", file=sys.stderr)
    total = alike + known.total() + sum(map(len, unknown))
    line = (
        f"| {TITLES['random']}, seed {options.seed} | {alike:,} of {total:,} statements | {100 * alike / total:.2f} % |"
    )
    notes = [
        "",
        "## Random statements: differences from MySQL",
        "",
        "| Statements | Difference | Category |",
        "|---:|---|---|",
    ]
    notes += [f"| {count:,} | {why} | {CATEGORIES[kind]} |" for (kind, why), count in known.most_common()]
    notes += [f"| {len(same):,} | `{same[0]['sql'].replace('|', '&#124;')}` | |" for same in unknown]
    return line, notes


def judge_suite(part: str, tools: Tools) -> Verdict:
    title, suite = SUITES[part]
    outcomes = []
    with Pair() as servers:
        for server in servers:
            say(f"{part} on {server.name}")
            outcomes.append(suite(tools, server, KEPT / f"{part}-{server.name}.log"))
    mysql, borealis = outcomes
    if broken := [line for line in mysql.lines if f": {FAILED}" in line]:
        raise SystemExit(f"{broken} on MySQL: the program itself is broken")
    # A line said twice has to come twice.
    lines = Counter(mysql.lines) - Counter(borealis.lines)
    only = sorted(borealis.failed - mysql.failed) + list(lines.elements())
    # What only Borealis makes a suite skip has not passed either.
    alike = min(mysql.passed - len(only), borealis.passed)
    # Of an answer the page has the question: what MySQL says to it is in the log.
    named = dict.fromkeys(name.partition(" → ")[0].replace("`", "") for name in only)
    notes = ["", f"## {title}", "", "Tests that fail only on Borealis:", "", *(f"- `{name}`" for name in named)]
    found = f"{alike:,} of {mysql.passed:,} tests that pass on MySQL"
    return f"| {title} | {found} | {100 * alike / mysql.passed:.1f} % |", notes if only else []


def judge_privileges() -> Verdict:
    """What the page says of the privilege matrix."""
    import privileges

    with Pair() as (mysql, borealis):
        say("privileges")
        total, different = privileges.compare(mysql.login, borealis.login, KEPT / "privileges.log")
    title, alike = TITLES["privileges"], total - different.total()
    notes = [
        "",
        f"## {title}",
        "",
        "Borealis allows nothing that MySQL refuses. For these statements, Borealis requires more privileges:",
        "",
    ]
    notes += [f"- `{sql}`" for sql in different]
    return f"| {title} | {alike:,} of {total:,} pairs | {100 * alike / total:.1f} % |", notes if different else []


def judge_binary_log(options: argparse.Namespace, tools: Tools) -> Verdict:
    """Any difference ends the run."""
    tools.install("mysql-replication==1.0.17")
    import binary_log

    summary = binary_log.run(KEPT, options.count or (3 if options.check else 20), options.seed, is_quick=options.check)
    return f"| {TITLES['binary-log']} | {summary} | 100.0 % |", []


def judge_workload(part: str, options: argparse.Namespace) -> Verdict:
    workload, log = workloads.WORKLOADS[part], KEPT / f"{part}.log"
    count = options.count or (workload.check_count if options.check else workload.full_count)
    say(f"{part}: {count} cases, seed {options.seed}")
    with Pair(workload.mode) as servers, log.open("w") as differences:
        verdicts = workloads.compare(part, servers, options.seed, count, differences)
    if options.check and part.endswith("schedules") and verdicts["a result differs"]:
        raise SystemExit(f"{part}: a result differs although no wait does; see {log}")
    alike = verdicts.pop("identical", 0)
    others = "".join(f"; {verdict}: {number:,}" for verdict, number in verdicts.most_common())
    return (
        f"| {workload.title}, seed {options.seed} | {alike:,} of {count:,}{others} | {100 * alike / count:.1f} % |",
        [],
    )


def judge(part: str, options: argparse.Namespace, tools: Tools) -> Verdict:
    if part == "statements":
        return judge_statements(options, tools)
    if part == "random":
        return judge_random(options)
    if part in workloads.WORKLOADS:
        return judge_workload(part, options)
    if part in ("privileges", "binary-log"):
        return judge_privileges() if part == "privileges" else judge_binary_log(options, tools)
    if part not in ("applications", "tools", "drivers", "migrations"):
        return judge_suite(part, tools)
    if part == "tools":
        installed_tools(tools)
    elif part == "migrations":
        concurrent_migrations.install(tools)
    else:
        installed(tools)
    if part == "applications":
        installed_applications(tools)
    # What these are made of would like to talk to others.
    with concurrent.futures.ProcessPoolExecutor(1, initializer=apart) as alone:
        if part == "drivers":
            return alone.submit(drivers.judge, tools, KEPT / "drivers.log").result()
        if part == "migrations":
            return alone.submit(concurrent_migrations.judge, tools).result()
        return alone.submit(judge_suite, part, tools).result()


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, usage=argparse.SUPPRESS
    )
    parser.add_argument("--parts", default=",".join(TITLES))
    parser.add_argument("--only", default="")
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--statements", type=int, default=200_000)
    parser.add_argument("--count", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--again", action="store_true")
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--output", type=Path, default=ROOT / "docs/internals/compatibility-results.md")
    options = parser.parse_args()
    # Whoever ends it by a signal leaves no server behind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    parts = options.parts.split(",")
    if unknown := [part for part in parts if part not in TITLES]:
        parser.error(f"there is no part {unknown[0]}")
    tools = Tools(KEPT)
    if "pymysql" not in sys.modules and Path(sys.executable) != tools.python:
        # In the environment that has the driver.
        again: list[str | Path] = [tools.python, Path(__file__).parent, *sys.argv[1:]]
        raise SystemExit(subprocess.run(again, check=False).returncode)
    version = run(mysql_home(KEPT) / "bin/mysqld", "--version").split()[2]
    commit = run("git", "-C", ROOT, "describe", "--always", "--dirty=+", "--exclude=*").strip()
    for part in parts:
        line, notes = judge(part, options, tools)
        # Results that are only judged again keep the date and the commit of the run that produced them.
        origin = KEPT / f"{part}.origin"
        if not (options.again and part in ("statements", "random") and origin.exists()):
            beside = "" if part in ("drivers", "migrations") else f"MySQL {version}, "
            origin.write_text(f"{beside}{time.strftime('%Y-%m-%d')} | {commit}")
        print(line)
        if options.check:
            [reached, *_] = re.findall(r"([\d.]+) %", line)
            if float(reached) < LEAST[part]:
                raise SystemExit(f"{part}: at least {LEAST[part]} % have to be alike; the differences are in {KEPT}")
            continue
        (KEPT / f"{part}.md").write_text("\n".join(notes).strip() + "\n")
        if options.only:  # some scripts say nothing of all
            continue
        put(options.output, [*TITLES.values()], f"{line} {origin.read_text()} |")


if __name__ == "__main__":
    main()
