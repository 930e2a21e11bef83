"""Checks that fault rules and `playground test` find the bugs of these programs, and accuse no corrected one.

usage: make suites SUITE=bugs [ONLY="NAME..."], where NAME is rules, shop, bank, tickets, ledger or server
`shop:corrected` and `shop:bugs` select half of a program's checks.
With FULL=1, each rule is tried 100 times, and a buggy program runs through all scenarios instead of one.
"""

import contextlib
import io
import json
import os
import runpy
import shlex
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import sqlalchemy

from fixtures.playground import temporary_playground

HERE = Path(__file__).resolve().parent
EXAMPLES = HERE.parents[2] / "examples"
TARGET = Path(sys.argv[1]).resolve()
NODE = TARGET / (os.environ.get("PROFILE") or "debug") / "borealis-node"
PROGRAMS = {
    "shop": [sys.executable, "shop.py"],
    "bank": [str(TARGET / "buggy/bank")],
    "tickets": ["node", "tickets.mjs"],
}
# The program, its bug, the scenario that exposes the bug, and the expected problem.
BUGS = [
    ("shop", "new-key-per-attempt", "lost-reply", "applied-twice"),
    ("shop", "no-deadlock-retry", "deadlock", "unhandled-error"),
    ("shop", "ignores-errors", "lost-commit", "silently-lost"),
    ("shop", "evicts-only-1290", "failover", "old-writer"),
    ("shop", "no-timeout", "hang", "missing-timeout"),
    ("bank", "no-idempotency-key", "lost-reply", "applied-twice"),
    ("bank", "retries-statement", "deadlock", "partial-transaction"),
    ("bank", "ignores-commit-error", "lost-commit", "silently-lost"),
    ("bank", "keeps-read-only", "failover", "old-writer"),
    ("bank", "one-writer", "writer-loss", "no-other-writer"),
    ("tickets", "no-transaction", "lost-write", "silently-lost"),
    ("tickets", "no-conflict-retry", "conflict", "unhandled-error"),
    ("tickets", "trusts-replica", "replica-lag", "stale-read"),
    ("tickets", "counts-on-replica", "replica-lag", "stale-read"),
]
# Each program of ledger.py, the mode and the scenarios that it is tested with, and its expected problem.
LEDGER = [
    ("lost-update", "single-master", "race,deadlock", "race"),
    ("next-number", "multi-master", "race,conflict", "race"),
    ("write-skew", "single-master", "race", "race"),
    ("failed-read", "single-master", "lost-read", "wrong-data"),
    ("restarts-import", "single-master", "deadlock", "applied-twice"),
    ("one-replica", "single-master", "replica-removed,replica-added", "unhandled-error"),
    ("suite", "single-master", "lost-reply", "failed-assertion"),
]
# The findings of server.py in single-master mode, and the additional ones with several writers.
SERVER_FINDINGS = {
    "race: POST /redeem with a later one",
    "race: POST /withdrawals with another idempotency key",
    "half-applied: POST /transfers",
    "silently-lost: POST /ratings",
    "failed-but-applied: POST /comments",
    "applied-twice-on-retry: POST /transfers",
    "missing-timeout: POST /redeem",
}
SEVERAL_WRITERS_FINDINGS = {"race: POST /bookings with itself", "half-applied: POST /transfers with itself"}
# Only the refused coupon changes nothing.
SERVER_COVERAGE = {"recorded": 10, "tested": 9, "read_only": 1, "untested": 0}
# The shop deletes its carts, and the test suite does not assert on its migration.
INVISIBLE = {"INSERT carts", "INSERT migrations"}
RULES = ["DISCONNECT AFTER COMMIT ON orders", "ERROR 1213 BEFORE WRITE ON orders"]
HOLD_REPLICAS = "100 PERCENT READ REPLICA FAILURE FOR INTERVAL 1 MINUTE"
ROUNDS = 100 if os.environ.get("FULL") else 5


def check_program(name: str, bug: str = "corrected", scenario: str = "", problem: str = "") -> bool:
    mode = {"": "both", "conflict": "multi-master", "writer-loss": "multi-master"}.get(scenario, "single-master")
    options = ["--init", "schema.sql", "-o", "json", "--mode", mode]
    if scenario and not os.environ.get("FULL"):
        options += ["--scenarios", scenario, "--recovery-timeout", "10"]
    return check_verdict(f"{name} {bug}", [*options, "--", *PROGRAMS[name], bug], scenario, problem)


def check_ledger(program: str, mode: str, scenarios: str, problem: str) -> bool:
    arguments = ["--init", "schema.sql", "-o", "json", "--mode", mode, "--scenarios", scenarios]
    arguments += ["--", sys.executable, "ledger.py", program]
    is_found = check_verdict(program, arguments, scenarios.partition(",")[0], problem)
    return check_verdict(f"{program} fixed", [*arguments, "fixed"], "", "") and is_found


def check_server(variant: str, mode: str, expected: set[str]) -> bool:
    """The fixed multi-master server locks a directory, so its copies cannot start."""
    began, program = time.monotonic(), [sys.executable, "server.py"]
    options = ["--init", "server.sql", "--mode", mode]
    options += ["--scenarios", "race,conflict", "--jobs", "2"] if mode == "multi-master" else []
    has_lock = (variant, mode) == ("fixed", "multi-master")
    with tempfile.TemporaryDirectory() as kept:
        options += ["--serve", shlex.join(["flock", "-n", kept] * has_lock + [*program, "serve", variant])]
        options += ["--recovery-timeout", "5", "--keep", kept, "-o", "json", "--", *program, "test", variant]
        run = subprocess.run(
            [NODE, "playground", "test", *options], cwd=HERE, capture_output=True, text=True, check=False
        )
        texts = [run.stdout, run.stderr, *(file.read_text() for file in Path(kept).rglob("*.log"))]
    results = json.loads(run.stdout)["scenarios"]
    found = {f"{one['problem']}: {one['request']}" for one in results if one["problem"]}
    is_right = (run.returncode, found) == (int(bool(expected)), expected) and all(one["judged"] for one in results)
    is_right &= bool(json.loads(run.stdout)["coverage"] == SERVER_COVERAGE)
    is_right &= ("No further scenarios run in parallel" if has_lock else "Copy 1 of the server") in run.stderr
    if mode == "single-master":
        # The hang and the failover each get a copy.
        is_right &= "Copy 2 of the server" in run.stderr
    is_right &= {one["problem"] for one in results if one["advice"]} <= {"applied-twice-on-retry", "missing-timeout"}
    is_right &= not any("token-of-the-customer" in text for text in texts)
    print(
        f"{'ok' if is_right else 'FAIL':6}{variant} server, {mode}: {len(results)} scenarios in {time.monotonic() - began:.0f} s"
    )
    if not is_right:
        print(run.stderr, f"Unexpected or missing: {found ^ expected}", sep="\n")
    return is_right


def check_cache() -> bool:
    """A restart must make a request repeatable without the slow tests before it."""
    program = [sys.executable, "server.py"]
    options = ["--init", "server.sql", "--serve", shlex.join([*program, "serve", "buggy"]), "-o", "json"]
    options += ["--scenarios", "lost-commit", "--", *program, "slow-test", "buggy"]
    run = subprocess.run([NODE, "playground", "test", *options], cwd=HERE, capture_output=True, text=True, check=False)
    problems = {one["problem"] for one in json.loads(run.stdout)["scenarios"]}
    is_right = "half-applied" in problems and "so each run restarts it." in run.stderr
    print(f"{'ok' if is_right else 'FAIL':6}server with a cache", *([] if is_right else [run.stderr]))
    return is_right


def check_servers() -> list[bool]:
    on_writers = {
        one for one in SERVER_FINDINGS if one.startswith(("race", "half", "silently"))
    } | SEVERAL_WRITERS_FINDINGS
    modes = {"single-master": SERVER_FINDINGS, "multi-master": on_writers}
    verdicts = [check_server("buggy", *case) for case in modes.items()]
    return [*verdicts, *(check_server("fixed", mode, set()) for mode in modes), check_cache()]


def has_expected_outcome(result: dict[str, Any]) -> bool:
    """For a corrected program. Only the replica scenarios may find nothing to exercise."""
    if result["outcome"] == "not-exercised":
        return not result["rule"] and result["scenario"].startswith("replica-")
    return bool(result["outcome"] == ("cannot-judge" if result["transaction"] in INVISIBLE else "passed"))


def check_verdict(title: str, arguments: list[str], scenario: str, problem: str) -> bool:
    began = time.monotonic()
    run = subprocess.run(
        [NODE, "playground", "test", *arguments],
        cwd=HERE,
        capture_output=True,
        text=True,
        check=False,
    )
    results = json.loads(run.stdout)["scenarios"]
    if problem:
        is_right = run.returncode == 1 and any(
            (one["scenario"], one["problem"]) == (scenario, problem) for one in results
        )
    else:
        is_right = run.returncode == 0 and all(map(has_expected_outcome, results))
    print(f"{'ok' if is_right else 'FAIL':6}{title}: {len(results)} scenarios in {time.monotonic() - began:.0f} s")
    if not is_right:
        print(run.stderr, *(line for one in results for line in one["output"]), sep="\n")
    return is_right


def survives(admin: sqlalchemy.Connection, service: dict[str, Any], rule: str) -> bool:
    count = sqlalchemy.text("SELECT COUNT(*) FROM orders")
    before: int = admin.scalars(count).one()
    admin.exec_driver_sql(f"ALTER SYSTEM SIMULATE {rule}")
    try:
        order = service["place_order"]()
        if rule == HOLD_REPLICAS:
            with contextlib.redirect_stdout(io.StringIO()):
                service["print_receipt"](order)
    except sqlalchemy.exc.OperationalError, sqlalchemy.exc.NoResultFound:
        return False
    finally:
        if any(hits != 1 for _, hits in admin.exec_driver_sql("ALTER SYSTEM END SIMULATION")):
            sys.exit(f"{rule} did not fire once")
    return bool(admin.scalar(count) == before + 1)


def check_rules(mode: str) -> bool:
    """Runs the checkout example. In multi-master mode, the rule is set on another writer than the service uses."""
    manifest = (EXAMPLES / f"{mode}.yaml").read_text()
    with temporary_playground(manifest=manifest, node=NODE) as playground, contextlib.ExitStack() as cleanup:
        playground.run("connect", stdin=(EXAMPLES / "checkout/schema.sql").read_text())
        status = playground.status()
        endpoints = (
            [status[name] for name in ("cluster", "cluster", "reader")] if status["cluster"] else status["instances"]
        )
        urls = [
            f"mysql+pymysql://admin:{status['credentials']['password']}@127.0.0.1:{one['port']}/app"
            for one in endpoints
        ]
        os.environ.update(DATABASE_URL=urls[1], DATABASE_READER_URL=urls[2])
        sys.modules.pop("database", None)
        services = [runpy.run_path(str(EXAMPLES / "checkout" / name)) for name in ("buggy.py", "corrected.py")]
        admin = cleanup.enter_context(sqlalchemy.create_engine(urls[0], isolation_level="AUTOCOMMIT").connect())
        if not status["cluster"]:
            admin.exec_driver_sql("SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'")
        verdicts = []
        for rule in [*RULES, HOLD_REPLICAS] if status["cluster"] else RULES:
            buggy, corrected = (sum(survives(admin, service, rule) for _ in range(ROUNDS)) for service in services)
            verdicts.append((buggy, corrected) == (0, ROUNDS))
            print(
                f"{'ok' if verdicts[-1] else 'FAIL':6}{mode}, {rule}: buggy passes {buggy}, corrected {corrected} of {ROUNDS}"
            )
        return all(verdicts)


def main(names: list[str]) -> int:
    verdicts: list[bool] = []
    for name in names or ["rules", *PROGRAMS, "ledger", "server"]:
        if name == "rules":
            verdicts += map(check_rules, ["single-master", "multi-master"])
        elif name == "server":
            verdicts += check_servers()
        elif name == "ledger":
            verdicts += [check_ledger(*program) for program in LEDGER]
        else:
            program, _, half = name.partition(":")
            verdicts += [check_program(program)] if half != "bugs" else []
            verdicts += [check_program(*bug) for bug in BUGS if bug[0] == program and half != "corrected"]
    return 0 if verdicts and all(verdicts) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[2:]))
