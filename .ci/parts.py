#!/usr/bin/env python3
"""Runs the long checks of parts.toml, and reports their results. CONTRIBUTING.md describes the selection."""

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

from part_definitions import DEFINITIONS, Definitions, Part, PartsError, git
from part_results import RECORD, Result, read_results, save_result, warn, write_record
from part_schedule import PART_SECONDS_MAX, Schedule, is_ancestor, list_uncommitted_files
from stage import GRACE_SECONDS, TIMEOUT_EXIT_CODE

# A part is stopped, and fails, if it takes this many times longer than expected, plus the time to install its tools.
TIMEOUT_FACTOR = 3
INSTALL_SECONDS = 900
# If the run's time limit stops a part earlier, the part fails only when it has been running for this much longer.
OVERRUN_FACTOR = 2
OVERRUN_SECONDS = 300
LOG_LINES = 100
COMMANDS = {
    "status": "print each part's last result, its age, and whether the part is due",
    "plan": "print what CI would run, and what else is due",
    "ci": "run the parts that fit CI's budget, without changing the checkout",
    "release": "run the parts that a release still needs, oldest first; fail while any is left",
    "record": f"copy the results from the state directory to {RECORD}",
    "owners": "print each owned file and its part",
    "targets": "print the arguments of make for each part",
}


def now() -> dt.datetime:
    return dt.datetime.now(dt.UTC).replace(microsecond=0)


def make_environment() -> dict[str, str]:
    """An inherited option of the Makefile, such as ONLY or SEED, would select only some of a target's tests."""
    options = ["MAKEFLAGS", *re.findall(r"^(\w+) \?=", Path("Makefile").read_text(), re.MULTILINE)]
    return {name: value for name, value in os.environ.items() if name not in options}


def run_make(part: Part, limit_seconds: int) -> int:
    log = Path(os.environ.get("CARGO_TARGET_DIR", "target"), "ci", f"part-{part.name}.log")
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"=== part-{part.name}: make {part.make}", flush=True)
    command = [str(Path(__file__).with_name("stage.py")), f"part-{part.name}", str(limit_seconds), "make"]
    with log.open("w") as output:
        process = subprocess.Popen(
            [*command, *shlex.split(part.make)],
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


def run_part(schedule: Schedule, part: Part, deadline: float) -> bool | None:
    """Saves the result, and returns whether the part passed, or None if there was not enough time to find out."""
    expected = schedule.expected_seconds(part)
    limit = int(min(TIMEOUT_FACTOR * expected + INSTALL_SECONDS, deadline - time.monotonic() - GRACE_SECONDS))
    if limit < max(1, expected):
        return None
    # The checkout may have changed while the earlier parts ran.
    part = Definitions.load().parts.get(part.name, part)
    commit, started = describe_checkout(), time.monotonic()
    code = run_make(part, limit)
    seconds = round(time.monotonic() - started)
    if code == TIMEOUT_EXIT_CODE and limit < OVERRUN_FACTOR * expected + OVERRUN_SECONDS:
        return None
    schedule.definitions = Definitions.load()
    if schedule.definitions.parts.get(part.name) != part:
        warn(f"the result of {part.name} is not saved, because its files changed while it ran")
        return code == 0
    if describe_checkout() != commit:
        commit = commit.removesuffix("+") + "+"
    # The new result must win even if the last one came from a host whose clock was ahead.
    finished = max(now(), schedule.last_finished(part) + dt.timedelta(seconds=1))
    schedule.results[part.name] = Result(code == 0, commit, finished, seconds, part.digest)
    save_result(part.name, schedule.results[part.name])
    return code == 0


def print_parts(title: str, schedule: Schedule, parts: list[Part], since: str = "") -> None:
    if not parts:
        return
    minutes = sum(map(schedule.expected_seconds, parts)) / 60
    print(f"--- {title}: {len(parts)} of {len(schedule.parts)} parts, {minutes:.0f} minutes")
    for part in parts:
        seconds = schedule.expected_seconds(part)
        line = f"{part.name:24} {seconds / 60:4.1f} min"
        if result := schedule.results.get(part.name):
            age = f"{(now() - result.finished).days:3} days and {schedule.commits_since_result(result):3} commits ago"
            line += f"  {'passed' if result.has_passed else 'FAILED'} at {result.commit:9} {age}"
        if reason := schedule.why_due(part):
            line += f"  due: {reason}"
        elif reason := schedule.why_due_for_release(part, now(), since):
            line += f"  due for a release: {reason}"
        print(line + ("; too long for CI" if seconds > PART_SECONDS_MAX else ""), flush=True)


def print_status(schedule: Schedule, parts: list[Part], since: str) -> None:
    print_parts("last results", schedule, parts, since)
    due = [part for part in parts if schedule.why_due_for_release(part, now(), since)]
    print(
        f"A release needs {len(due)} of them, which take {sum(map(schedule.expected_seconds, due)) / 60:.0f} minutes."
    )
    print("The time of a part without a pass is an estimate.")


def print_plan(schedule: Schedule, selected: list[Part]) -> None:
    print_parts("this CI run", schedule, selected)
    print_parts(
        "also due", schedule, [part for part in filter(schedule.why_due, schedule.parts) if part not in selected]
    )


def run_for_ci(schedule: Schedule, named: list[Part], deadline: float) -> int:
    started = time.monotonic()
    seconds_left = deadline - started - GRACE_SECONDS
    order, selected = schedule.order_for_ci(seconds_left), named or schedule.select_for_ci(seconds_left)
    outcomes = {part: run_part(schedule, part, deadline) for part in selected}
    # If the selected parts were faster than expected, the next ones get the rest of the budget.
    budget_end = min(started + schedule.definitions.budget_seconds, deadline - GRACE_SECONDS)
    for part in [] if named else order:
        if part not in outcomes and time.monotonic() + schedule.expected_seconds(part) < budget_end:
            outcomes[part] = run_part(schedule, part, deadline)
    unfinished = [part for part, outcome in outcomes.items() if outcome is None]
    failed = [part for part, outcome in outcomes.items() if outcome is False]
    print_parts("still due", schedule, list(filter(schedule.why_due, schedule.parts)))
    print_parts("not finished within the time limit", schedule, unfinished)
    print_parts("failed in this run", schedule, failed)
    return 1 if failed or (named and unfinished) else 0


def record_results(schedule: Schedule) -> None:
    """Includes what concurrent runs have saved, and what this run could not save in the state directory."""
    for name, result in read_results(schedule.definitions.parts).items():
        if name not in schedule.results or result.finished > schedule.results[name].finished:
            schedule.results[name] = result
    write_record(schedule.definitions.parts, schedule.results)


def run_for_release(schedule: Schedule, named: list[Part], deadline: float, since: str) -> int:
    has_failed = False
    for part in named or schedule.order_for_release(now(), since):
        has_failed |= run_part(schedule, part, deadline) is False
        record_results(schedule)
    record_results(schedule)
    due = schedule.order_for_release(now(), since)
    print_parts("still due", schedule, due, since)
    print(f"{len(schedule.parts) - len(due)} of {len(schedule.parts)} parts have passed. The results are in {RECORD}.")
    if uncommitted := sorted(list_uncommitted_files()):
        print(f"A release needs a commit. Commit these files, and run this again: {' '.join(uncommitted[:10])}")
    return 1 if due or has_failed or uncommitted else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("command", choices=COMMANDS, help="\n".join(f"{name}: {use}" for name, use in COMMANDS.items()))
    parser.add_argument("--parts", default="", help="use these parts instead, separated by spaces or commas")
    parser.add_argument("--seconds", type=float, default=float("inf"), help="the time limit of the whole run")
    parser.add_argument("--since", default="", help="for a release, count only passes at or after this commit")
    options = parser.parse_args()
    deadline = time.monotonic() + options.seconds
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.chdir(git("rev-parse", "--show-toplevel").strip())
    definitions = Definitions.load()
    if definitions.mistakes:
        raise PartsError("\n".join(f"{DEFINITIONS}: {mistake}" for mistake in definitions.mistakes[:20]))
    if options.since and not is_ancestor(options.since, "HEAD"):
        raise PartsError(f'"{options.since}" is not a commit in the history of HEAD')
    names = options.parts.replace(",", " ").split()
    if unknown := [name for name in names if name not in definitions.parts]:
        raise PartsError(f'there is no part "{unknown[0]}"; use one of: {" ".join(definitions.parts)}')
    named = [definitions.parts[name] for name in dict.fromkeys(names)]
    schedule = Schedule.load(definitions)
    match options.command:
        case "ci":
            return run_for_ci(schedule, named, deadline)
        case "release":
            return run_for_release(schedule, named, deadline, options.since)
        case "status":
            print_status(schedule, named or schedule.parts, options.since)
        case "plan":
            print_plan(schedule, named or schedule.select_for_ci(options.seconds - GRACE_SECONDS))
        case "record":
            write_record(definitions.parts, schedule.results)
        case "owners":
            print(*sorted(f"{file} {part.name}" for part in named or schedule.parts for file in part.files), sep="\n")
        case "targets":
            print(*(part.make for part in named or schedule.parts), sep="\n")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except PartsError as error:
        print(f"error: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit("Interrupted. The results of the finished parts are kept.")
