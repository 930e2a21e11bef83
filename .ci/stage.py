#!/usr/bin/env python3
"""Runs one stage of the checks with a time limit, and prints its elapsed time and CPU time.

The CPU time includes detached processes, such as playgrounds and pods, once they have exited.
"""

import argparse
import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
# How long a stage may take to clean up after it has been told to stop.
GRACE_SECONDS = 30
TIMEOUT_EXIT_CODE = 124
# With less free disk space, test clusters may not start.
LOW_DISK_BYTES = 2 << 30


def lower_priority() -> None:
    """Linux divides CPU time between sessions first, so the command needs its own session with a low priority."""
    os.setsid()
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text("19")


def run(command: list[str], limit_seconds: int, *, idle: bool) -> int:
    # Orphans become children of this process, so that their CPU time is counted.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    received: list[int] = []
    prepare = lower_priority if idle else os.setpgrp
    process = subprocess.Popen(command, preexec_fn=prepare)  # noqa: PLW1509 - There is only one thread.

    def stop(number: int, _frame: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL if received and number == signal.SIGALRM else signal.SIGTERM)
        received.append(number)
        signal.alarm(GRACE_SECONDS)

    for number in (signal.SIGALRM, signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, stop)
    signal.alarm(limit_seconds)
    while (exited := os.wait())[0] != process.pid:
        pass
    if received:
        return TIMEOUT_EXIT_CODE if received[0] == signal.SIGALRM else 128 + received[0]
    code = os.waitstatus_to_exitcode(exited[1])
    return code if code >= 0 else 128 - code


def report_low_disk_space() -> None:
    for directory in (Path.cwd(), tempfile.gettempdir()):
        if (free_bytes := shutil.disk_usage(directory).free) < LOW_DISK_BYTES:
            print(f"The failure may come from a full disk: {directory} has {free_bytes >> 20} MiB free.")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--idle", action="store_true", help="use only CPU time that no other process needs")
    parser.add_argument("name")
    parser.add_argument("seconds", type=int, help="the time limit")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    # A background job inherits these signals as ignored, but the tests send them.
    for number in (signal.SIGINT, signal.SIGQUIT):
        signal.signal(number, signal.SIG_DFL)
    print(f"=== {options.name} (at most {options.seconds} s)", flush=True)
    started = time.monotonic()
    code = run(options.command, options.seconds, idle=options.idle)
    result = {0: "ok", TIMEOUT_EXIT_CODE: "FAILED, timed out"}.get(code, f"FAILED with exit code {code}")
    if code != 0:
        report_low_disk_space()
    cpu_seconds = os.times().children_user + os.times().children_system
    print(f"=== {options.name}: {result}, {time.monotonic() - started:.0f} s elapsed, {cpu_seconds:.0f} s CPU time")
    return code


if __name__ == "__main__":
    sys.exit(main())
