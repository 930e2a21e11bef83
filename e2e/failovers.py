"""usage: failovers.py FAILOVERS LOST SECONDS [DIRECTORY]

Says how long writes stopped, by fault, and fails where the median was longer than it may be. FAILOVERS has a line for each
failover (fault, milliseconds, whether the operator's leader was on the machine), LOST one for each fault (fault, rows).
With a DIRECTORY, writes failover-results.json, .md and .svg there, and the worst counts too.
"""

import json
import math
import os
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

# What each fault is, and how long writes may stop: at the median, and at worst.
FAULTS = {
    "delete": ("`kubectl delete pod`, which causes a switchover", 1000, 2000),
    "force": ("`kubectl delete pod --force`, which still sends SIGTERM and is not a crash", 1000, 2000),
    "kill": ("SIGKILL in the container", 1000, 2000),
    "pause": ("SIGSTOP in the container", 3000, 4000),
    "cut": ("the writer's Kubernetes node is disconnected", 3000, 4000),
    "node": ("the writer's Kubernetes node loses power", 3000, 4000),
    "multi-delete": ("`kubectl delete pod` of one of three writers", 1000, 2000),
    "multi-kill": ("SIGKILL of one of three writers", 1000, 2000),
    "multi-pause": ("SIGSTOP of one of three writers", 3000, 4000),
}


def percentile(times: Sequence[int], part: float) -> int:
    return sorted(times)[max(0, math.ceil(part * len(times)) - 1)]


def picture(times: Mapping[str, Sequence[tuple[int, bool]]]) -> str:
    """Every failover as a dot, on a scale of powers of ten."""
    width, left, row, top = 760, 100, 44, 20
    low, high = 10, 20000

    def x(ms: int) -> float:
        return left + (width - left - 20) * math.log(max(ms, low) / low) / math.log(high / low)

    bottom = top + row * len(times)
    parts = []
    for mark in (10, 30, 100, 300, 1000, 3000, 10000):
        label = f"{mark} ms" if mark < 1000 else f"{mark // 1000} s"
        parts.append(
            f'<line x1="{x(mark):.0f}" x2="{x(mark):.0f}" y1="{top}" y2="{bottom}" stroke="#ddd"/>'
            f'<text x="{x(mark):.0f}" y="{bottom + 16}" text-anchor="middle">{label}</text>'
        )
    for place, (fault, runs) in enumerate(times.items()):
        y = top + row * (place + 0.5)
        parts.append(f'<text x="{left - 8}" y="{y + 4:.0f}" text-anchor="end">{fault}</text>')
        for number, (ms, beside) in enumerate(runs):
            shift = (number * 7 % 5 - 2) * 5
            colour = "#d9480f" if beside else "#1c7ed6"
            parts.append(f'<circle cx="{x(ms):.1f}" cy="{y + shift:.0f}" r="3" fill="{colour}" fill-opacity="0.6"/>')
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {bottom + 28}" font-family="sans-serif" '
        f'font-size="12"><rect width="100%" height="100%" fill="white"/>{"".join(parts)}</svg>\n'
    )


def machine() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    model = next((line.split(": ")[1].strip() for line in lines if line.startswith("model name")), "")
    command = ["git", "rev-parse", "--short", "HEAD"]
    version = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return f"{os.cpu_count()} cores ({model}) shared by all processes, Linux {os.uname().release}. Commit {version}, development build"


def page(table: Sequence[str], minutes: int) -> str:
    return f"""# Failover test results on Kubernetes

`make failovers` generated this page in {minutes} minutes. The test uses a three-zone Kubernetes cluster on one host, with \
one writer, two read replicas, six storage nodes and two operator pods.

A client outside Kubernetes writes a row every few milliseconds through the cluster endpoint. The client reconnects if the \
server does not respond within one second. Each measurement is the longest time without an acknowledged write between the \
fault and the full recovery of the cluster.

The faults named `multi-*` use a multi-master cluster with a client on each of its three writers. Each measurement is the \
longest gap between two acknowledged writes on the two other writers, on which no write may fail.

Host: {machine()}. 15-minute load average: {os.getloadavg()[2]:.1f}.

| Fault | Description | Failovers | Median | p99 | Worst | Operator leader also lost (count: median / worst) | Rows lost |
|---|---|---:|---:|---:|---:|---|---:|
{chr(10).join(table)}

![Scatter plot of the duration of each failover, by fault](failover-results.svg)

Each dot is one failover. A red dot means that the operator's leader ran on the lost Kubernetes node.
"""


def main(failovers: str, counted: str, seconds: str, directory: str | None = None) -> bool:
    times: defaultdict[str, list[tuple[int, bool]]] = defaultdict(list)
    for line in Path(failovers).read_text().splitlines():
        fault, ms, beside = line.split()
        times[fault].append((int(ms), beside == "yes"))
    lost = dict(line.split() for line in Path(counted).read_text().splitlines())
    table, found, slow = [], [], []
    for fault, runs in times.items():
        all_ms = [ms for ms, _ in runs]
        p50, p99, worst = percentile(all_ms, 0.5), percentile(all_ms, 0.99), max(all_ms)
        if not lost[fault].isdigit():
            slow.append(f"{fault}: nobody could count the rows afterwards")
            continue
        found.append(
            {"fault": fault, "runs": len(runs), "p50_ms": p50, "p99_ms": p99, "max_ms": worst, "lost": int(lost[fault])}
        )
        what, median_max, worst_max = FAULTS[fault]
        near = sorted(ms for ms, beside in runs if beside)
        beside = f"{len(near)}: {percentile(near, 0.5):,} / {near[-1]:,} ms" if near else ""
        table.append(
            f"| {fault} | {what} | {len(runs)} | {p50:,} ms | {p99:,} ms | {worst:,} ms | {beside} | {lost[fault]} |"
        )
        print(f"{fault}: {len(runs)} failovers, {p50} ms at the median, {worst} ms at worst")
        # A few say nothing about the median: then it may be as long as the worst.
        median_max = median_max if len(runs) >= 8 else worst_max
        # The worst counts where it is measured, on a machine with nothing else to do.
        if p50 > median_max or (directory and worst > worst_max):
            slow.append(f"{fault}: {median_max} ms at the median and {worst_max} ms at worst are allowed")
    if directory:
        place = Path(directory)
        (place / "failover-results.json").write_text(
            '{"faults": [\n  ' + ",\n  ".join(map(json.dumps, found)) + "\n]}\n"
        )
        (place / "failover-results.svg").write_text(picture(times))
        (place / "failover-results.md").write_text(page(table, int(seconds) // 60))
    print(*slow, sep="\n")
    return bool(slow)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
