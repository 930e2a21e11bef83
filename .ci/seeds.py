#!/usr/bin/env python3
"""Runs the randomized tests on fresh seeds, or replays the seeds of seeds.txt."""

import argparse
import itertools
import re
import secrets
import shlex
import subprocess
import sys
import time
from pathlib import Path

from long_checks import make_environment

HERE = Path(__file__).resolve().parent
# The arguments of make for one seed. Each test has a fixed size, so that a replay does the same work on any host.
TESTS = {
    "simulation": "sim FIRST_SEED={seed} SEEDS=200",
    "fuzzers": "fuzz SEED={seed} SECONDS=",
    "properties": "properties-test SEED={seed}",
    "random-statements": "compat-check ONLY=random SEED={seed} COUNT=2000",
    "parameters": "compat-check ONLY=parameters SEED={seed}",
    "repreparation": "compat-check ONLY=repreparation SEED={seed}",
    "values": "compat-check ONLY=values SEED={seed}",
    "side-effects": "compat-check ONLY=side-effects SEED={seed}",
    "stored-programs": "compat-check ONLY=stored-programs SEED={seed}",
    "changes": "compat-check ONLY=changes SEED={seed}",
    "refusals": "compat-check ONLY=refusals SEED={seed}",
    "transaction-control": "compat-check ONLY=transaction-control SEED={seed}",
    "forwarding": "compat-check ONLY=forwarding SEED={seed}",
    "schedules": "compat-check ONLY=schedules SEED={seed}",
    "cluster-schedules": "compat-check ONLY=cluster-schedules SEED={seed}",
    "single-master-faults": "faults MODE=single-master SECONDS=30 SEED={seed}",
    "multi-master-faults": "faults MODE=multi-master SECONDS=30 SEED={seed}",
    "random-ddl": "faults MODE=multi-master WORKLOAD=random-ddl SECONDS=30 SEED={seed}",
}
SEED_MAX = 10**9
# A test that takes longer counts as hung.
TIMEOUT_SECONDS = 900
LOG_LINES = 30


def run(arguments: str) -> list[str]:
    """Runs one test, and returns a line of seeds.txt for each seed that failed."""
    command = [str(HERE / "stage.py"), arguments, str(TIMEOUT_SECONDS), "make", *shlex.split(arguments)]
    result = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=make_environment(),
        text=True,
        errors="replace",
        check=False,
    )
    lines = result.stdout.splitlines()
    print(*lines[-1 if result.returncode == 0 else -LOG_LINES :], sep="\n", flush=True)
    if result.returncode == 0:
        return []
    seeds = re.findall(r"^seed (\d+) failed$", result.stdout, re.MULTILINE) if arguments.startswith("sim ") else []
    return [f"sim SEED={seed}" for seed in seeds] or [arguments]


def explore(names: list[str], seconds: float) -> list[str]:
    """Gives each test an equal share of the time. The test that is running at the end is finished."""
    spent = dict.fromkeys(secrets.SystemRandom().sample(names, len(names)), 0.0)
    failed: list[str] = []
    while sum(spent.values()) < seconds:
        name, started = min(spent, key=spent.__getitem__), time.monotonic()
        for line in run(TESTS[name].format(seed=secrets.randbelow(SEED_MAX))):
            print(f"failed: {line}", flush=True)
            failed.append(line)
        spent[name] += time.monotonic() - started
    if unused := sorted(name for name in spent if not spent[name]):
        print(f"There was no time for: {' '.join(unused)}")
    return failed


def replay(seeds: Path) -> list[str]:
    lines = [line.strip() for line in seeds.read_text().splitlines()]
    return list(itertools.chain.from_iterable(run(line) for line in lines if line and not line.startswith("#")))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["explore", "replay"])
    parser.add_argument("--seconds", type=float, default=600, help="how long to explore")
    parser.add_argument("--only", default="", help=f"the tests to explore: {', '.join(TESTS)}")
    options = parser.parse_args()
    names = list(dict.fromkeys(options.only.replace(",", " ").split() or TESTS))
    if unknown := [name for name in names if name not in TESTS]:
        parser.error(f'there is no test "{unknown[0]}"; use one of: {" ".join(TESTS)}')
    if not options.seconds > 0:
        parser.error("the time to explore must be positive")
    failed = explore(names, options.seconds) if options.command == "explore" else replay(Path(".ci/seeds.txt"))
    if failed:
        advice = "Repeat a line with `make LINE`"
        advice += ", and add it to .ci/seeds.txt with the fix" if options.command == "explore" else ""
        print(f"--- These seeds failed. {advice}:", *failed, sep="\n")
    else:
        print("No seed failed.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
