"""The limits of failover times, and their report in the manual."""

import json
import math
import os
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


class Fault(NamedTuple):
    description: str
    # How long writes may stop.
    median_ms: int
    worst_ms: int


class Failover(NamedTuple):
    milliseconds: int
    loses_leader: bool


FAULTS = {
    "delete": Fault("`kubectl delete pod`, which causes a switchover", 1000, 2000),
    "force": Fault("`kubectl delete pod --force`, which still sends SIGTERM and is not a crash", 1000, 2000),
    "kill": Fault("SIGKILL in the container", 1000, 2000),
    "pause": Fault("SIGSTOP in the container", 3000, 4000),
    "cut": Fault("the writer's Kubernetes node is disconnected", 3000, 4000),
    "node": Fault("the writer's Kubernetes node loses power", 3000, 4000),
    "multi-delete": Fault("`kubectl delete pod` of one of three writers", 1000, 2000),
    "multi-kill": Fault("SIGKILL of one of three writers", 1000, 2000),
    "multi-pause": Fault("SIGSTOP of one of three writers", 3000, 4000),
}


def percentile(times: Sequence[int], part: float) -> int:
    return sorted(times)[max(0, math.ceil(part * len(times)) - 1)]


def plot(times: Mapping[str, Sequence[Failover]]) -> str:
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
        for number, (ms, loses_leader) in enumerate(runs):
            shift = (number * 7 % 5 - 2) * 5
            colour = "#d9480f" if loses_leader else "#1c7ed6"
            parts.append(f'<circle cx="{x(ms):.1f}" cy="{y + shift:.0f}" r="3" fill="{colour}" fill-opacity="0.6"/>')
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {bottom + 28}" font-family="sans-serif" '
        f'font-size="12"><rect width="100%" height="100%" fill="white"/>{"".join(parts)}</svg>\n'
    )


def describe_host() -> str:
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

Host: {describe_host()}. 15-minute load average: {os.getloadavg()[2]:.1f}.

| Fault | Description | Failovers | Median | p99 | Worst | Operator leader also lost (count: median / worst) | Rows lost |
|---|---|---:|---:|---:|---:|---|---:|
{chr(10).join(table)}

![Scatter plot of the duration of each failover, by fault](failover-results.svg)

Each dot is one failover. A red dot means that the operator's leader ran on the lost Kubernetes node.
"""


def write_report(directory: Path, failovers: Mapping[str, Sequence[Failover]], minutes: int) -> None:
    """A fault that has lost a row fails its test and has no result."""
    table, summaries = [], []
    for fault, runs in failovers.items():
        times = [one.milliseconds for one in runs]
        p50, p99, worst = percentile(times, 0.5), percentile(times, 0.99), max(times)
        summaries.append({"fault": fault, "runs": len(runs), "p50_ms": p50, "p99_ms": p99, "max_ms": worst, "lost": 0})
        times = [one.milliseconds for one in runs if one.loses_leader]
        with_leader = f"{len(times)}: {percentile(times, 0.5):,} / {max(times):,} ms" if times else ""
        table.append(
            f"| {fault} | {FAULTS[fault].description} | {len(runs)} | {p50:,} ms | {p99:,} ms | {worst:,} ms | {with_leader} | 0 |"
        )
    (directory / "failover-results.json").write_text(
        '{"faults": [\n  ' + ",\n  ".join(map(json.dumps, summaries)) + "\n]}\n"
    )
    (directory / "failover-results.svg").write_text(plot(failovers))
    (directory / "failover-results.md").write_text(page(table, minutes))
