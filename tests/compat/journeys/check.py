"""Runs the test command on each journey, and checks its findings, its share of verdicts and its time.

usage: check.py [REPEATS [APPLICATION...]]
"""

import json
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
# The problems and the requests of each application's findings.
EXPECTED: dict[str, list[str]] = json.loads((HERE / "findings.json").read_text())
# This finding needs a fault at a read of the issue, and Gitea's background workers run the same statement.
MAY_BE_MISSING = {"half-applied: POST /api/v1/repos/alice/shop/issues/{id}/comments"}
JUDGED_SHARE_MIN = 0.9


def check(application: str) -> bool:
    program = [sys.executable, str(HERE / "journey.py"), application]
    began = time.monotonic()
    # A busy host must not skip scenarios, or stop Keycloak's setup.
    command = [*program, "run", "-o", "json", "--time-limit", "3000", "--timeout", "400"]
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds, report = time.monotonic() - began, json.loads(run.stdout)
    scenarios = report["scenarios"]
    judged = sum(one["judged"] for one in scenarios)
    found = {f"{one['problem']}: {one['request']}" for one in scenarios if one["problem"]}
    wrong = found.symmetric_difference(EXPECTED[application]) - MAY_BE_MISSING
    skipped = {one["request"] for one in report.get("requests", []) if "--time-limit" in (one["reason"] or "")}
    is_right = not (report["error"] or wrong or skipped) and judged >= JUDGED_SHARE_MIN * len(scenarios)
    summary = (
        f"{judged} of {len(scenarios)} scenarios judged, {len(report.get('findings', []))} findings, {seconds:.0f} s"
    )
    print(f"{'ok' if is_right else 'FAIL':6}{application}: {summary}", flush=True)
    if not is_right:
        print(run.stderr, f"Unexpected or missing: {sorted(wrong)}", f"Out of time: {sorted(skipped)}", sep="\n")
    return is_right


if __name__ == "__main__":
    repeats, applications = int(sys.argv[1]) if sys.argv[1:] else 1, sys.argv[2:] or list(EXPECTED)
    for name in applications:
        subprocess.run([sys.executable, HERE / "journey.py", name, "install"], check=True)
    # A test mostly waits, so two share the host.
    with ThreadPoolExecutor(2) as pool:
        verdicts = list(pool.map(check, applications * repeats))
    sys.exit(0 if verdicts and all(verdicts) else 1)
