"""Runs the same tests on Borealis and MySQL 8.0, and writes docs/internals/compatibility-results.md.

The page keeps the last results of every other comparison. A comparison's differences are in target/compat/COMPARISON.log, and their causes
are counted in COMPARISON.md.
"""

import argparse
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter
from pathlib import Path

import gate
import pieces
import runner
from comparison import NO_REFERENCE
from explanations import explain, rules
from page import put
from report import Report, combine_pieces
from suites import Tools
from workloads import WORKLOADS

from fixtures.paths import ROOT
from fixtures.servers import KEPT, MYSQL_RELEASES, mysql_home, mysql_version, run

DEFAULT_SEED = 1
SAMPLE_SCRIPTS = r"^main/(func_|union|subselect\.|view\.|trigger\.)"
# The kinds of difference that a busy host can cause, such as through a timeout or InnoDB's purge. They fail --check only
# if a second run confirms them.
LOAD_DEPENDENT = {
    **dict.fromkeys(("random", "parameters"), f"^{NO_REFERENCE}$"),
    # Other projects' scripts have results that depend on timing, but a lost connection to Borealis always counts.
    **dict.fromkeys(("statements", "cases", "tools", "go-sql-driver"), "^(?!no answer$)"),
    **dict.fromkeys(("schedules", "cluster-schedules"), "^a wait or deadlock differs$"),
    "drivers": "^not one exception$",
}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/compat/run.sh", description=__doc__)
    add, add_mode = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add(
        "--comparisons",
        default=",".join(runner.TITLES),
        help=f"a comma-separated list of: {', '.join(runner.TITLES)}; or of these pieces, which keep the page: "
        + ", ".join(pieces.SUITE_OF_PIECE),
    )
    add("--only", default="", metavar="REGEX", help="run the matching scripts of MariaDB's suite, and keep the page")
    add("--seconds", type=int, help="the time limit for each script")
    add("--count", "--statements", type=int, help="how many cases to generate, or how many writers to kill")
    add("--seed", type=int, default=DEFAULT_SEED, help="the same seed generates the same cases")
    add("--again", action="store_true", help="use the last results, such as those of --check, or with other rules")
    add("--no-cache", action="store_true", help="make --check run MySQL even if its result is cached")
    add("--output", type=Path, default=ROOT / "docs/internals/compatibility-results.md", help="the page to write")
    add_mode(
        "--check",
        action="store_true",
        help="run a sample, and fail unless its differences are those in tests/compat/known; with another seed, count or "
        "set of scripts, fail if tests/compat/differences.toml does not explain a difference",
    )
    add_mode(
        "--update", action="store_true", help="run the sample of --check, and rewrite its list in tests/compat/known"
    )
    options = parser.parse_args()
    options.comparisons, options.is_sample = options.comparisons.split(","), options.check or options.update
    if options.is_sample:
        options.only = options.only or SAMPLE_SCRIPTS
        options.comparisons = pieces.expand(options.comparisons)
    for comparison in options.comparisons:
        if pieces.suite_of(comparison) not in runner.TITLES:
            parser.error(f"there is no comparison {comparison}")
        if options.update and not has_list(comparison, options):
            parser.error(f"only the default sample of {comparison} has a list; leave out --seed, --count and --only")
    return options


def has_list(comparison: str, options: argparse.Namespace) -> bool:
    if comparison in WORKLOADS:
        return (options.seed, runner.case_count(comparison, options)) == (
            DEFAULT_SEED,
            WORKLOADS[comparison].check_count,
        )
    return comparison != "statements" or options.only == SAMPLE_SCRIPTS


def write_details(comparison: str, report: Report) -> None:
    explained = [(one, explain(comparison, one)) for one in report.differences]
    log = (f"{one}\n  cause: {rule.why if rule else 'unexplained'}\n\n" for one, rule in explained)
    (KEPT / f"{comparison}.log").write_text("".join(log))
    causes = Counter(
        f"{rule.why} | {rule.kind}" if rule else "An earlier difference. |" if one.follows else "Unexplained. |"
        for one, rule in explained
    )
    lines = [
        f"# {runner.title_of(comparison)}",
        "",
        *report.notes,
        "",
        "| Differences | Cause | Category |",
        "|---:|---|---|",
    ]
    lines += [f"| {count:,} | {cause} |" for cause, count in causes.most_common()]
    used = {rule for _, rule in explained}
    if unused := [f"- {rule.why}" for rule in rules(comparison) if rule not in used]:
        lines += ["", "Rules that matched nothing in this run:", "", *unused]
    (KEPT / f"{comparison}.md").write_text("\n".join(lines) + "\n")


def describe_checkout() -> str:
    """The files in which checks record their results do not count as uncommitted changes."""
    changes = run("git", "-C", ROOT, "diff", "--name-only", "HEAD", "--", ":!.ci/results.txt", ":!*-results.md")
    return run("git", "-C", ROOT, "rev-parse", "--short=8", "HEAD").strip() + ("+" if changes.strip() else "")


def measure(comparison: str, options: argparse.Namespace, tools: Tools) -> Report:
    saved = KEPT / f"{comparison}.json"
    if comparison in pieces.PIECES:
        report = combine_pieces(
            runner.TITLES[comparison], [measure(piece, options, tools) for piece in pieces.PIECES[comparison]]
        )
    elif options.again:
        report = Report.load(saved)
    else:
        commit = describe_checkout()
        reference = (
            ""
            if comparison in ("drivers", "migrations", "blue-green")
            else f"MySQL {mysql_version(mysql_home(KEPT))}, "
        )
        if comparison in ("replicated-migrations", "migration-histories"):
            reference = f"MySQL {' and '.join(mysql_version(mysql_home(KEPT, one)) for one in MYSQL_RELEASES)}, "
        report = runner.run(comparison, options, tools)
        report.origin = f"{reference}{time.strftime('%Y-%m-%d')} | {commit}"
        report.save(saved)
    write_details(comparison, report)
    print(report.row, flush=True)
    return report


def passes(comparison: str, options: argparse.Namespace, tools: Tools) -> bool:
    def check(*, no_cache: bool) -> gate.Problems:
        report = measure(comparison, argparse.Namespace(**vars(options) | {"no_cache": no_cache}), tools)
        if has_list(comparison, options):
            known = gate.KnownDifferences.load(comparison)
            problems = gate.check_list(comparison, report, known)
        else:
            problems = gate.check_rules(
                comparison, report, runner.case_count(comparison, options) if comparison in WORKLOADS else 1
            )
        for text in problems.values():
            print(f"{comparison}: {text}", flush=True)
        return problems

    def check_again() -> gate.Problems:
        runner.say(f"{comparison}: running again, to see whether the host's load has caused this")
        return check(no_cache=True)

    # Rules explain what the load can cause, so a sample without a list needs no second run.
    repeatable = (
        LOAD_DEPENDENT.get(pieces.suite_of(comparison)) if has_list(comparison, options) and not options.again else None
    )
    problems = gate.confirm(check(no_cache=options.no_cache), repeatable, check_again)
    if problems and has_list(comparison, options):
        print(
            f"{comparison}: FAILED. If the change is intended, run `tests/compat/run.sh --comparisons {comparison} --update`."
        )
    elif problems:
        print(f"{comparison}: FAILED. Fix each difference, or explain it in tests/compat/differences.toml.")
    return not problems


def update(comparison: str, report: Report) -> None:
    path = gate.DIRECTORY / f"{comparison}.toml"
    previous = gate.KnownDifferences.parse(path.read_text()) if path.exists() else gate.KnownDifferences(0)
    # The number of tests that run in another project's suite varies slightly between hosts.
    minimum = report.cases if comparison in WORKLOADS else report.cases - report.cases // 100
    path.write_text(gate.updated(comparison, report, minimum, previous).render(comparison))


def main() -> None:
    options = parse_options()
    tools = Tools(KEPT)
    if Path(sys.executable) != tools.python:
        # Only that environment has the driver. The host's time zone and locale must not change any result.
        environment = {**os.environ, "TZ": "UTC", "LC_ALL": "C.UTF-8"}
        os.execve(tools.python, [str(tools.python), str(Path(__file__).parent), *sys.argv[1:]], environment)  # noqa: S606
    # Unwinding stops the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    # Workers start servers too, and inherit that handler only through a fork.
    multiprocessing.set_start_method("fork")
    if options.check:
        if failed := [comparison for comparison in options.comparisons if not passes(comparison, options, tools)]:
            raise SystemExit(f"these comparisons failed: {', '.join(failed)}")
        return
    for comparison in options.comparisons:
        report = measure(comparison, options, tools)
        if options.update:
            update(comparison, report)
        elif not options.only and comparison in runner.TITLES:
            put(options.output, [*runner.TITLES.values()], f"{report.row} {report.origin} |")


if __name__ == "__main__":
    main()
