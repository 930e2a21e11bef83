"""Runs the same tests on Borealis and MySQL 8.0, and writes docs/internals/compatibility-results.md.

The page keeps the last results of every other part. A part's differences are in target/compat/PART.log, and their causes
are counted in PART.md.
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
import parts
import pieces
from comparison import NO_REFERENCE
from explanations import explain, rules
from page import put
from report import Report, combine_pieces
from servers import KEPT, MYSQL_RELEASES, ROOT, mysql_home, mysql_version, run
from suites import Tools
from workloads import WORKLOADS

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
    parser = argparse.ArgumentParser(prog="python3 compat", description=__doc__)
    add, add_mode = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add(
        "--parts",
        default=",".join(parts.TITLES),
        help=f"a comma-separated list of: {', '.join(parts.TITLES)}; or of these pieces, which keep the page: "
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
        help="run a sample, and fail unless its differences are those in compat/known; with another seed, count or "
        "set of scripts, fail if compat/differences.toml does not explain a difference",
    )
    add_mode("--update", action="store_true", help="run the sample of --check, and rewrite its list in compat/known")
    options = parser.parse_args()
    options.parts, options.is_sample = options.parts.split(","), options.check or options.update
    if options.is_sample:
        options.only = options.only or SAMPLE_SCRIPTS
        options.parts = pieces.expand(options.parts)
    for part in options.parts:
        if pieces.suite_of(part) not in parts.TITLES:
            parser.error(f"there is no part {part}")
        if options.update and not has_list(part, options):
            parser.error(f"only the default sample of {part} has a list; leave out --seed, --count and --only")
    return options


def has_list(part: str, options: argparse.Namespace) -> bool:
    if part in WORKLOADS:
        return (options.seed, parts.case_count(part, options)) == (DEFAULT_SEED, WORKLOADS[part].check_count)
    return part != "statements" or options.only == SAMPLE_SCRIPTS


def write_details(part: str, report: Report) -> None:
    explained = [(one, explain(part, one)) for one in report.differences]
    log = (f"{one}\n  cause: {rule.why if rule else 'unexplained'}\n\n" for one, rule in explained)
    (KEPT / f"{part}.log").write_text("".join(log))
    causes = Counter(
        f"{rule.why} | {rule.kind}" if rule else "An earlier difference. |" if one.follows else "Unexplained. |"
        for one, rule in explained
    )
    lines = [f"# {parts.title_of(part)}", "", *report.notes, "", "| Differences | Cause | Category |", "|---:|---|---|"]
    lines += [f"| {count:,} | {cause} |" for cause, count in causes.most_common()]
    used = {rule for _, rule in explained}
    if unused := [f"- {rule.why}" for rule in rules(part) if rule not in used]:
        lines += ["", "Rules that matched nothing in this run:", "", *unused]
    (KEPT / f"{part}.md").write_text("\n".join(lines) + "\n")


def describe_checkout() -> str:
    """The files in which checks record their results do not count as uncommitted changes."""
    changes = run("git", "-C", ROOT, "diff", "--name-only", "HEAD", "--", ":!.ci/results.txt", ":!*-results.md")
    return run("git", "-C", ROOT, "rev-parse", "--short=8", "HEAD").strip() + ("+" if changes.strip() else "")


def measure(part: str, options: argparse.Namespace, tools: Tools) -> Report:
    saved = KEPT / f"{part}.json"
    if part in pieces.PIECES:
        report = combine_pieces(parts.TITLES[part], [measure(piece, options, tools) for piece in pieces.PIECES[part]])
    elif options.again:
        report = Report.load(saved)
    else:
        commit = describe_checkout()
        reference = (
            "" if part in ("drivers", "migrations", "blue-green") else f"MySQL {mysql_version(mysql_home(KEPT))}, "
        )
        if part in ("replicated-migrations", "migration-histories"):
            reference = f"MySQL {' and '.join(mysql_version(mysql_home(KEPT, one)) for one in MYSQL_RELEASES)}, "
        report = parts.run(part, options, tools)
        report.origin = f"{reference}{time.strftime('%Y-%m-%d')} | {commit}"
        report.save(saved)
    write_details(part, report)
    print(report.row, flush=True)
    return report


def passes(part: str, options: argparse.Namespace, tools: Tools) -> bool:
    def check(*, no_cache: bool) -> gate.Problems:
        report = measure(part, argparse.Namespace(**vars(options) | {"no_cache": no_cache}), tools)
        if has_list(part, options):
            known = gate.KnownDifferences.load(part)
            problems = gate.check_list(part, report, known)
        else:
            problems = gate.check_rules(part, report, parts.case_count(part, options) if part in WORKLOADS else 1)
        for text in problems.values():
            print(f"{part}: {text}", flush=True)
        return problems

    def check_again() -> gate.Problems:
        parts.say(f"{part}: running again, to see whether the host's load has caused this")
        return check(no_cache=True)

    # Rules explain what the load can cause, so a sample without a list needs no second run.
    repeatable = LOAD_DEPENDENT.get(pieces.suite_of(part)) if has_list(part, options) and not options.again else None
    problems = gate.confirm(check(no_cache=options.no_cache), repeatable, check_again)
    if problems and has_list(part, options):
        print(f"{part}: FAILED. If the change is intended, run `python3 compat --parts {part} --update`.")
    elif problems:
        print(f"{part}: FAILED. Fix each difference, or explain it in compat/differences.toml.")
    return not problems


def update(part: str, report: Report) -> None:
    path = gate.DIRECTORY / f"{part}.toml"
    previous = gate.KnownDifferences.parse(path.read_text()) if path.exists() else gate.KnownDifferences(0)
    # The number of tests that run in another project's suite varies slightly between hosts.
    minimum = report.cases if part in WORKLOADS else report.cases - report.cases // 100
    path.write_text(gate.updated(part, report, minimum, previous).render(part))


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
        if failed := [part for part in options.parts if not passes(part, options, tools)]:
            raise SystemExit(f"these parts failed: {', '.join(failed)}")
        return
    for part in options.parts:
        report = measure(part, options, tools)
        if options.update:
            update(part, report)
        elif not options.only and part in parts.TITLES:
            put(options.output, [*parts.TITLES.values()], f"{report.row} {report.origin} |")


if __name__ == "__main__":
    main()
