#!/usr/bin/env python3
"""Runs the long checks of long_checks.toml, and reports their results. CONTRIBUTING.md describes the selection."""

import argparse
import datetime as dt
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

from check_definitions import DEFINITIONS, Check, ChecksError, Definitions, git
from check_results import RECORD, Result, read_results, save_result, warn, write_record
from check_schedule import CHECK_SECONDS_MAX, Schedule, is_ancestor, list_uncommitted_files
from stage import GRACE_SECONDS, TIMEOUT_EXIT_CODE

# A check is stopped, and fails, if it takes this many times longer than expected, plus the time to install its tools.
TIMEOUT_FACTOR = 3
INSTALL_SECONDS = 900
# If the run's time limit stops a check earlier, the check fails only when it has been running for this much longer.
OVERRUN_FACTOR = 2
OVERRUN_SECONDS = 300
LOG_LINES = 100
COMMANDS = {
    "status": "print each check's last result, its age, and whether the check is due",
    "plan": "print what CI would run, and what else is due",
    "ci": "run the checks that fit CI's budget, without changing the checkout",
    "release": "run the checks that a release still needs, oldest first; fail while any is left",
    "record": f"copy the results from the state directory to {RECORD}",
    "owners": "print each owned file and its checks",
    "targets": "print the arguments of make for each check",
}


def now() -> dt.datetime:
    return dt.datetime.now(dt.UTC).replace(microsecond=0)


def make_environment() -> dict[str, str]:
    """An inherited option of the Makefile, such as ONLY or SEED, would select only some of a target's tests."""
    options = ["MAKEFLAGS", *re.findall(r"^(\w+) \?=", Path("Makefile").read_text(), re.MULTILINE)]
    return {name: value for name, value in os.environ.items() if name not in options}


def run_make(check: Check, limit_seconds: int) -> int:
    log = Path(os.environ.get("CARGO_TARGET_DIR", "target"), "ci", f"check-{check.name}.log")
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"=== check-{check.name}: make {check.make}", flush=True)
    command = [str(Path(__file__).with_name("stage.py")), f"check-{check.name}", str(limit_seconds), "make"]
    with log.open("w") as output:
        process = subprocess.Popen(
            [*command, *shlex.split(check.make)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            # With CI set, a suite whose tools are missing fails instead of being skipped.
            env=make_environment() | {"CI": "true"},
        )
        try:
            code = process.wait()
        except KeyboardInterrupt:
            process.terminate()
            process.wait()
            raise
    lines = log.read_text(errors="replace").splitlines()
    print(*lines[-1 if code == 0 else -LOG_LINES :], sep="\n", flush=True)
    return code


def describe_checkout() -> str:
    return git("rev-parse", "HEAD")[:8] + ("+" if list_uncommitted_files() else "")


def run_check(schedule: Schedule, check: Check, deadline: float) -> bool | None:
    """Saves the result, and returns whether the check passed, or None if there was not enough time to find out."""
    expected = schedule.expected_seconds(check)
    limit = int(min(TIMEOUT_FACTOR * expected + INSTALL_SECONDS, deadline - time.monotonic() - GRACE_SECONDS))
    if limit < max(1, expected):
        return None
    # The checkout may have changed while the earlier checks ran.
    check = Definitions.load().checks.get(check.name, check)
    commit, started = describe_checkout(), time.monotonic()
    code = run_make(check, limit)
    seconds = round(time.monotonic() - started)
    if code == TIMEOUT_EXIT_CODE and limit < OVERRUN_FACTOR * expected + OVERRUN_SECONDS:
        return None
    schedule.definitions = Definitions.load()
    if schedule.definitions.checks.get(check.name) != check:
        warn(f"the result of {check.name} is not saved, because its files changed while it ran")
        return code == 0
    if describe_checkout() != commit:
        commit = commit.removesuffix("+") + "+"
    # The new result must win even if the last one came from a host whose clock was ahead.
    finished = max(now(), schedule.last_finished(check) + dt.timedelta(seconds=1))
    schedule.results[check.name] = Result(code == 0, commit, finished, seconds, check.digest)
    save_result(check.name, schedule.results[check.name])
    return code == 0


def print_checks(title: str, schedule: Schedule, checks: list[Check], since: str = "") -> None:
    if not checks:
        return
    minutes = sum(map(schedule.expected_seconds, checks)) / 60
    print(f"--- {title}: {len(checks)} of {len(schedule.checks)} checks, {minutes:.0f} minutes")
    for check in checks:
        seconds = schedule.expected_seconds(check)
        line = f"{check.name:24} {seconds / 60:4.1f} min"
        if result := schedule.results.get(check.name):
            age = f"{(now() - result.finished).days:3} days and {schedule.commits_since_result(result):3} commits ago"
            line += f"  {'passed' if result.has_passed else 'FAILED'} at {result.commit:9} {age}"
        if reason := schedule.why_due(check):
            line += f"  due: {reason}"
        elif reason := schedule.why_due_for_release(check, now(), since):
            line += f"  due for a release: {reason}"
        print(line + ("; too long for CI" if seconds > CHECK_SECONDS_MAX else ""), flush=True)


def print_status(schedule: Schedule, checks: list[Check], since: str) -> None:
    print_checks("last results", schedule, checks, since)
    due = [check for check in checks if schedule.why_due_for_release(check, now(), since)]
    print(
        f"A release needs {len(due)} of them, which take {sum(map(schedule.expected_seconds, due)) / 60:.0f} minutes."
    )
    print("The time of a check without a pass is an estimate.")


def print_plan(schedule: Schedule, selected: list[Check]) -> None:
    print_checks("this CI run", schedule, selected)
    print_checks(
        "also due", schedule, [check for check in filter(schedule.why_due, schedule.checks) if check not in selected]
    )


def run_for_ci(schedule: Schedule, named: list[Check], deadline: float) -> int:
    started = time.monotonic()
    seconds_left = deadline - started - GRACE_SECONDS
    order, selected = schedule.order_for_ci(seconds_left), named or schedule.select_for_ci(seconds_left)
    outcomes = {check: run_check(schedule, check, deadline) for check in selected}
    # If the selected checks were faster than expected, the next ones get the rest of the budget.
    budget_end = min(started + schedule.definitions.budget_seconds, deadline - GRACE_SECONDS)
    for check in [] if named else order:
        if check not in outcomes and time.monotonic() + schedule.expected_seconds(check) < budget_end:
            outcomes[check] = run_check(schedule, check, deadline)
    unfinished = [check for check, outcome in outcomes.items() if outcome is None]
    failed = [check for check, outcome in outcomes.items() if outcome is False]
    print_checks("still due", schedule, list(filter(schedule.why_due, schedule.checks)))
    print_checks("not finished within the time limit", schedule, unfinished)
    print_checks("failed in this run", schedule, failed)
    return 1 if failed or (named and unfinished) else 0


def record_results(schedule: Schedule) -> None:
    """Includes what concurrent runs have saved, and what this run could not save in the state directory."""
    for name, result in read_results(schedule.definitions.checks).items():
        if name not in schedule.results or result.finished > schedule.results[name].finished:
            schedule.results[name] = result
    write_record(schedule.definitions.checks, schedule.results)


def run_for_release(schedule: Schedule, named: list[Check], deadline: float, since: str) -> int:
    has_failed = False
    for check in named or schedule.order_for_release(now(), since):
        has_failed |= run_check(schedule, check, deadline) is False
        record_results(schedule)
    record_results(schedule)
    due = schedule.order_for_release(now(), since)
    print_checks("still due", schedule, due, since)
    print(
        f"{len(schedule.checks) - len(due)} of {len(schedule.checks)} checks have passed. The results are in {RECORD}."
    )
    if uncommitted := sorted(list_uncommitted_files()):
        print(f"A release needs a commit. Commit these files, and run this again: {' '.join(uncommitted[:10])}")
    return 1 if due or has_failed or uncommitted else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("command", choices=COMMANDS, help="\n".join(f"{name}: {use}" for name, use in COMMANDS.items()))
    parser.add_argument("--only", default="", help="use these checks instead, separated by spaces or commas")
    parser.add_argument("--seconds", type=float, default=float("inf"), help="the time limit of the whole run")
    parser.add_argument("--since", default="", help="for a release, count only passes at or after this commit")
    options = parser.parse_args()
    deadline = time.monotonic() + options.seconds
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.chdir(git("rev-parse", "--show-toplevel").strip())
    definitions = Definitions.load()
    if definitions.mistakes:
        raise ChecksError("\n".join(f"{DEFINITIONS}: {mistake}" for mistake in definitions.mistakes[:20]))
    if options.since and not is_ancestor(options.since, "HEAD"):
        raise ChecksError(f'"{options.since}" is not a commit in the history of HEAD')
    names = options.only.replace(",", " ").split()
    if unknown := [name for name in names if name not in definitions.checks]:
        raise ChecksError(f'there is no check "{unknown[0]}"; use one of: {" ".join(definitions.checks)}')
    named = [definitions.checks[name] for name in dict.fromkeys(names)]
    schedule = Schedule.load(definitions)
    match options.command:
        case "ci":
            return run_for_ci(schedule, named, deadline)
        case "release":
            return run_for_release(schedule, named, deadline, options.since)
        case "status":
            print_status(schedule, named or schedule.checks, options.since)
        case "plan":
            print_plan(schedule, named or schedule.select_for_ci(options.seconds - GRACE_SECONDS))
        case "record":
            write_record(definitions.checks, schedule.results)
        case "owners":
            print(
                *sorted(f"{file} {check.name}" for check in named or schedule.checks for file in check.files), sep="\n"
            )
        case "targets":
            print(*(check.make for check in named or schedule.checks), sep="\n")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except ChecksError as error:
        print(f"error: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit("Interrupted. The results of the finished checks are kept.")
