"""The measurements and the report of tests/bench/run.sh, which starts and stops the servers."""

import argparse
import dataclasses
import json
import os
import sys
import time
from pathlib import Path

from report import IDLE, Report
from sample import Sample, Settings
from subject import Address, Servers
from workloads import Workloads


def measure(arguments: argparse.Namespace, settings: Settings) -> None:
    """Prints one sample per test as a line of JSON."""
    pids = [int(pid) for pid in arguments.pids.split(",")]
    servers = Servers(arguments.writers, arguments.user, os.environ["MYSQL_PWD"], pids, arguments.storage_http)
    if arguments.startup_seconds is not None:
        memory = {kind: servers.median_memory_mib(kind) for kind in ("storage", "instance")}
        idle = Sample(arguments.subject, IDLE, arguments.round, {"startup": arguments.startup_seconds, **memory})
        print(json.dumps(dataclasses.asdict(idle)))
    workloads = Workloads(servers, settings)
    for test in arguments.tests.split(","):
        sample = Sample(arguments.subject, test, arguments.round)
        workloads.run(sample)
        print(json.dumps(dataclasses.asdict(sample)))
        progress = f"{sample.subject} {test} round {sample.round}: {sample.metrics['rate']:.0f}/s"
        print(time.strftime("%H:%M:%S"), progress, file=sys.stderr)


def report(arguments: argparse.Namespace, settings: Settings) -> None:
    samples = [Sample(**json.loads(line)) for line in arguments.samples.read_text().splitlines()]
    Report(samples, settings).write(arguments.output, arguments.machine)


def main() -> None:
    setting_names = [setting.name for setting in dataclasses.fields(Settings)]
    common = argparse.ArgumentParser(add_help=False)
    for name in setting_names:
        common.add_argument(f"--{name}", type=int, required=True)
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)

    measuring = commands.add_parser("measure", parents=[common], help="run tests; the password is in MYSQL_PWD")
    measuring.set_defaults(command=measure)
    for name in ("subject", "tests", "user", "pids"):
        measuring.add_argument(f"--{name}", required=True)
    measuring.add_argument("--round", type=int, required=True)
    measuring.add_argument("--writers", type=Address.parse_list, required=True)
    measuring.add_argument("--storage-http", type=Address.parse_list, default=[])
    measuring.add_argument("--startup-seconds", type=float)

    reporting = commands.add_parser("report", parents=[common], help="write the page and the chart")
    reporting.set_defaults(command=report)
    reporting.add_argument("--samples", type=Path, required=True)
    reporting.add_argument("--machine", required=True)
    reporting.add_argument("--output", type=Path, required=True)

    arguments = parser.parse_args()
    arguments.command(arguments, Settings(*(getattr(arguments, name) for name in setting_names)))


main()
