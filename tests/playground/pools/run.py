#!/usr/bin/env python3
"""Connection pools against a stale cluster endpoint, as on Aurora (docs/development/simulating-aurora.md).

A plain pool goes on writing to the old writer after the endpoint has moved, and is refused with error 1290, as is reported of
Aurora; one that has been taught to leave writes again. AWS's own drivers ask the cluster who writes, and never see that error. Whatever is not installed is left out, and said. `make suites SUITE=pools ONLY="python go"` has only those two.
"""

import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING

from fixtures.paths import TARGET
from fixtures.playground import Playground, temporary_playground

if TYPE_CHECKING:
    from collections.abc import Callable

HERE = Path(__file__).resolve().parent
TOOLS = TARGET / "pools"
PYTHON = ["pymysql==1.2.4", "cryptography==51.0.1", "sqlalchemy==2.1.11"]
AWS_PYTHON = ["aws-advanced-python-wrapper==3.1.0", "mysql-connector-python==26.10.0"]
# Names as Aurora's, by which AWS's drivers know a cluster. They are known, and nobody else can be reached, where these run.
DOMAIN = "abc123.eu-west-1.rds.amazonaws.com"
ALONE = "BOREALIS_POOLS_ALONE"
STALE = int(os.environ.get("STALE", "5"))  # seconds for which the endpoint leads to the old writer
PATIENCE = 40
READ_ONLY = "1290"
MANIFEST = f"""
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata: {{name: shop}}
spec: {{instances: 2, storage: {{nodes: 3}}, realism: {{staleEndpointSeconds: {STALE}}}}}
"""


def run(*command: str | Path, cwd: Path = TOOLS) -> str:
    return subprocess.run(
        [str(word) for word in command], cwd=cwd, check=True, stdout=subprocess.PIPE, text=True
    ).stdout


def environment(name: str, packages: list[str]) -> str:
    place = TOOLS / name
    if not (place / "installed").exists():
        run(sys.executable, "-m", "venv", place)
        run(place / "bin/pip", "install", "--quiet", "--disable-pip-version-check", *packages)
        (place / "installed").touch()
    return str(place / "bin/python")


def python() -> list[str]:
    return [environment("python", PYTHON), str(HERE / "pool.py")]


def aws_python() -> list[str]:
    return [environment("aws-python", AWS_PYTHON), str(HERE / "aws_driver.py")]


def go() -> list[str]:
    run("go", "vet", ".", cwd=HERE)
    run("go", "build", "-o", TOOLS / "pool", ".", cwd=HERE)
    return [str(TOOLS / "pool")]


def java() -> list[str]:
    lib, wanted = TOOLS / "lib", HERE / "pom.xml"
    if not lib.exists() or lib.stat().st_mtime < wanted.stat().st_mtime:
        copy = ["dependency:copy-dependencies", f"-DoutputDirectory={TOOLS}/lib.new"]
        run("mvn", "--quiet", "--batch-mode", "--file", wanted, *copy)
        shutil.rmtree(lib, ignore_errors=True)
        (TOOLS / "lib.new").rename(lib)
    run("javac", "-Xlint:all", "-Werror", "-cp", f"{TOOLS}/lib/*", "-d", TOOLS / "classes", HERE / "Pool.java")
    return ["java", "-cp", f"{TOOLS}/classes:{TOOLS}/lib/*", "Pool"]


TAUGHT = ("plain", "taught")
POOLS = {
    "SQLAlchemy with PyMySQL": (python, ["python3"], TAUGHT),
    "AWS's wrapper for Python": (aws_python, ["python3"], ("aws",)),
    "Go's database/sql": (go, ["go"], TAUGHT),
    "HikariCP": (java, ["java", "javac", "mvn"], TAUGHT),
    "HikariCP with AWS's wrapper for JDBC": (java, ["java", "javac", "mvn"], ("aws",)),
}


class Pool:
    """A program that writes row after row, and says how each went."""

    def __init__(self, command: list[str]) -> None:
        self.said: list[tuple[float, str]] = []
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        for line in self.process.stdout or ():
            self.said.append((time.monotonic(), line.strip()))

    def since(self, begin: float) -> list[str]:
        return [what for when, what in self.said if when >= begin]


def until(condition: str, true: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE
    while not true():
        if time.monotonic() > end:
            raise SystemExit(f"not within {PATIENCE} s: {condition}")
        time.sleep(0.05)


def publish_endpoint(playground: Playground) -> list[str]:
    """Writes the cluster's names, if it has any, to the hosts file. Returns the arguments with which a pool connects."""
    status = playground.status()
    login, cluster = status["credentials"], status["cluster"]
    names = {one["address"]: one["name"] for one in status.get("hosts", [])}
    if names:
        lines = [f"{address} {name}" for address, name in names.items()]
        Path(os.environ[ALONE]).write_text("\n".join(["127.0.0.1 localhost", *lines, ""]))
    host = names.get(cluster["host"], cluster["host"])
    return [host, str(cluster["port"]), login["user"], login["password"], login["database"]]


def judge(name: str, manner: str, pool: Pool, asked: float, moved: float) -> bool:
    """Prints what happened to a pool; whether that was to be expected."""
    meanwhile = [what for when, what in pool.said if asked <= when < moved]
    after = pool.since(moved)
    refused, taken = after.count(READ_ONLY), after.count("ok")
    print(
        f"{name}, {manner}: {meanwhile.count(READ_ONLY)} times 1290 while the endpoint led to the old writer; "
        f"after it had moved {refused} times 1290, and {taken} rows written"
    )
    if manner == "aws":
        # It writes while the endpoint still leads elsewhere.
        return READ_ONLY not in meanwhile + after and "ok" in meanwhile and taken > 0
    if manner == "plain":
        return READ_ONLY in meanwhile and refused > 0 and taken == 0
    return taken > 0 and after[-1] == "ok"


def observe(playground: Playground, programs: dict[tuple[str, str], list[str]]) -> bool:
    access = publish_endpoint(playground)
    playground.run("connect", stdin="CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, pool VARCHAR(20))")
    pools = {(name, manner): Pool([*program, *access, manner]) for (name, manner), program in programs.items()}
    try:
        until("every pool writes", lambda: all("ok" in pool.since(0) for pool in pools.values()))
        asked = time.monotonic()
        playground.run("failover")
        # Those that have been taught find the new writer as soon as the endpoint leads there.
        taught = [pool for (_, manner), pool in pools.items() if manner == "taught"]
        begin = asked + STALE / 2
        until("the endpoint moves", lambda: all("ok" in pool.since(begin) for pool in taught))
        moved = time.monotonic()
        until("every pool is answered", lambda: all(len(pool.since(moved)) >= 20 for pool in pools.values()))
    finally:
        for pool in pools.values():
            pool.process.kill()
            pool.process.wait()
    # Each is told of, whatever became of the one before.
    verdicts = [judge(name, manner, pool, asked, moved) for (name, manner), pool in pools.items()]
    return all(verdicts)


def alone() -> list[str] | None:
    """What begins a command where there is no network but this machine's own, if that is possible."""
    for flags in (["--net", "--mount"], ["--map-root-user", "--net", "--mount"]):
        command = ["unshare", *flags]
        if (
            shutil.which("unshare")
            and not subprocess.run([*command, "true"], check=False, capture_output=True).returncode
        ):
            return command
    return None


def go_on_alone(command: list[str]) -> int:
    """Begins again there, where names are those of a file and nobody at Amazon can be reached."""
    hosts = TOOLS / "hosts"
    hosts.touch()
    inside = 'ip link set lo up && mount --bind "$0" /etc/hosts && exec "$@"'
    again = [*command, "sh", "-c", inside, str(hosts), sys.executable, __file__, *sys.argv[1:]]
    nobody = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true"}
    return subprocess.run(again, env=os.environ | nobody | {ALONE: str(hosts)}, check=False).returncode


def skip(reason: str) -> None:
    """Reports tests that cannot run; in CI that is a failure."""
    if os.environ.get("CI"):
        sys.exit(f"cannot skip in CI: {reason}")
    print(f"skipped: {reason}")


def main() -> None:
    TOOLS.mkdir(parents=True, exist_ok=True)
    programs: dict[tuple[str, str], list[str]] = {}
    for name, (make, needs, manners) in POOLS.items():
        if sys.argv[1:] and make.__name__.removeprefix("aws_") not in sys.argv[1:]:
            continue
        missing = [program for program in needs if not shutil.which(program)]
        if missing:
            skip(f"{name}, because {missing[0]} is not installed")
        else:
            program = make()
            programs |= {(name, manner): program for manner in manners}
    if ALONE not in os.environ:
        if command := alone():
            raise SystemExit(go_on_alone(command))
        skip("the AWS drivers, because their network namespace needs root or user namespaces")
        programs = {key: command for key, command in programs.items() if key[1] != "aws"}
    options, port = (["--domain", DOMAIN], None) if ALONE in os.environ else ([], 0)
    with temporary_playground(*options, manifest=MANIFEST, port=port) as playground:
        expected = observe(playground, programs)
    raise SystemExit(0 if expected else "that is not what was to be expected")


if __name__ == "__main__":
    main()
