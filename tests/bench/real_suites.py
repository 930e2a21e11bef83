"""Runs real projects' test suites with the pytest plugin and on MySQL, and prints a report. See real-suites.sh.

The projects come from their source distributions, and run in a network namespace that has only loopback.
"""

import argparse
import hashlib
import os
import re
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import astuple, dataclass
from pathlib import Path

from fixtures.paths import ROOT
from fixtures.servers import KEPT, MYSQL_OPTIONS_FOR_TESTS, MySql, apart, mysql_home, mysql_version, run

DOWNLOADS = ROOT / "target/real-suites"
PYTHON = DOWNLOADS / "python/bin/python"
DEPENDENCIES = (
    "Jinja2==3.1.6",
    "MarkupSafe==3.0.4",
    "nh3==0.3.8",
)
TIMEOUT_SECONDS = 600
INI_SECTION = "[tool.pytest.ini_options]\n"
# Runs borealis-node, and logs the CPU time of all its descendants, including the orphans.
CPU_METER = """#!{python} -IS
import contextlib, ctypes, os, resource, sys
PR_SET_CHILD_SUBREAPER = 36
ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
code = os.spawnv(os.P_WAIT, {node!r}, [{node!r}, *sys.argv[1:]])
with contextlib.suppress(ChildProcessError):
    while os.wait():
        pass
with open({log!r}, "a") as log:
    print(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), file=log)
sys.exit(code)
"""


@dataclass(frozen=True)
class Edit:
    """Replaces `old` in a file. Without `old`, it appends."""

    file: str
    new: str
    old: str = ""

    def apply(self, directory: Path) -> None:
        (directory / self.file).touch()
        text = (directory / self.file).read_text()
        if self.old not in text:
            sys.exit(f"{self.file} does not contain {self.old!r}")
        (directory / self.file).write_text(text.replace(self.old, self.new) if self.old else text + self.new)

    def changed_lines(self) -> int:
        return len(set(self.new.splitlines()) - set(self.old.splitlines()))


@dataclass(frozen=True)
class Project:
    name: str
    version: str
    sha256: str
    tests: str
    # Both servers need the first edits. The others connect the suite to one server.
    edits: list[Edit]
    borealis_edits: list[Edit]
    mysql_edits: list[Edit]
    # The project's migrations are kept for a second run, by the plugin's cache or by `--reuse-db`.
    has_migrations: bool


PROJECTS = [
    Project(
        "sqlalchemy_continuum",
        "2.0.0",
        "f725be86ea008965232377275ed1790b09e9aad7ae272f58620d2cba2db2b85b",
        "tests/test_insert.py tests/test_update.py tests/test_delete.py tests/test_revert.py tests/test_savepoints.py"
        " tests/test_sessions.py tests/test_transaction.py tests/test_vacuum.py tests/test_versions.py tests/revert",
        edits=[Edit("tests/__init__.py", " TO admin", " TO root")],
        borealis_edits=[
            Edit(
                "pyproject.toml",
                f'{INI_SECTION}usefixtures = ["borealis"]\nborealis_env = ["DB=mysql",\n'
                '  "DATABASE_URL=mysql+pymysql://{user}:{password}@{host}:{port}/{database}?ssl_disabled=true"]\n',
                INI_SECTION,
            )
        ],
        mysql_edits=[],
        has_migrations=False,
    ),
    Project(
        "django_post_office",
        "3.13.0",
        "fe572f758ed9d0393bd7fb04aa36ddc7ebe924ddf8114902dc7c7c39634b3802",
        # Several of the excluded tests, and those of test_commands.py, fail on MySQL. Others need an idle host.
        "tests/test_mail.py tests/test_tasks.py tests/test_models.py tests/test_utils.py"
        " -k 'not (timeout or processes or connection)'",
        edits=[
            Edit("tests/__init__.py", ""),  # The source distribution leaves this empty file out.
            Edit(
                "tests/test_settings.py",
                "import pymysql\npymysql.install_as_MySQLdb()\n"
                "DATABASES = {'default': {'ENGINE': 'django.db.backends.mysql', 'OPTIONS': {'ssl_disabled': True}}}\n",
            ),
        ],
        borealis_edits=[Edit("pyproject.toml", f"{INI_SECTION}borealis_django = true\n", INI_SECTION)],
        mysql_edits=[
            Edit(
                "tests/test_settings.py",
                "DATABASES['default'].update(HOST='127.0.0.1', PORT=os.environ['DB_PORT'], USER='admin', NAME='app')\n",
            )
        ],
        has_migrations=True,
    ),
]


@dataclass(frozen=True)
class Sample:
    passed: int
    wall_seconds: float
    server_cpu_seconds: float
    load: float


def download(project: Project) -> Path:
    archive = DOWNLOADS / f"{project.name}-{project.version}.tar.gz"
    if not archive.exists():
        options = ("--quiet", "--no-deps", "--no-binary", project.name, "--dest")
        run(PYTHON, "-m", "pip", "download", *options, DOWNLOADS, f"{project.name}=={project.version}")
    if hashlib.sha256(archive.read_bytes()).hexdigest() != project.sha256:
        sys.exit(f"{archive} does not have the SHA-256 {project.sha256}; delete it to download it again")
    return archive


def run_pytest(project: Project, source: Path, environment: dict[str, str], *options: str) -> tuple[int, float]:
    """Returns the number of tests that passed, and the wall time."""
    tests = shlex.split(project.tests)
    start = time.monotonic()
    result = subprocess.run(
        [PYTHON, "-m", "pytest", "--quiet", "--tb=short", "--show-capture=no", *options, *tests],
        cwd=source,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    passed = re.search(r"(\d+) passed", result.stdout)
    if result.returncode or not passed:
        sys.exit(f"{project.name} failed:\n{result.stdout[-8000:]}{result.stderr}")
    return int(passed[1]), time.monotonic() - start


def measure_borealis(project: Project, source: Path, node: Path) -> Sample:
    meter, log = source.parent / "borealis-node", source.parent / "cpu"
    meter.write_text(CPU_METER.format(python=sys.executable, node=str(node), log=str(log)))
    meter.chmod(0o755)
    log.write_text("")
    environment = {"BOREALIS_NODE": str(meter), "PYTHONPATH": str(ROOT / "packages/python")}
    passed, seconds = run_pytest(project, source, environment, "-p", "borealis_db.plugin")
    return Sample(passed, seconds, sum(map(float, log.read_text().split())), os.getloadavg()[0])


def measure_mysql(project: Project, source: Path, mysql: MySql) -> Sample:
    url = f"mysql+pymysql://admin@127.0.0.1:{mysql.login.port}/app?ssl_disabled=true"
    environment = {"DB": "mysql", "DATABASE_URL": url, "DB_PORT": str(mysql.login.port)}
    # This is how Linux numbers the CPU clock of a process.
    clock = ~mysql.process.pid << 3 | 2
    before = time.clock_gettime(clock)
    passed, seconds = run_pytest(project, source, environment, "--reuse-db")
    return Sample(passed, seconds, time.clock_gettime(clock) - before, os.getloadavg()[0])


def measure(project: Project, node: Path, home: Path | None) -> list[Sample]:
    """Runs a new copy of the project on the MySQL in `home`, or else on Borealis."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        shutil.unpack_archive(download(project), directory)
        source = directory / f"{project.name}-{project.version}"
        for edit in project.edits + (project.mysql_edits if home else project.borealis_edits):
            edit.apply(source)
        runs = range(2 if project.has_migrations else 1)
        if not home:
            return [measure_borealis(project, source, node) for _ in runs]
        memory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))
        stack.callback((mysql := MySql(home, memory / "mysql", MYSQL_OPTIONS_FOR_TESTS)).stop)
        run(*mysql.client, "-e", "CREATE DATABASE app")
        return [measure_mysql(project, source, mysql) for _ in runs]


def print_report(samples: dict[tuple[str, str], list[Sample]], machine: str, rounds: int) -> None:
    print(f"""# Real test suites

Generated by `tests/bench/real-suites.sh`. Each figure is the median of {rounds} round(s), with one pytest process. \
Borealis's figures include starting and removing its clusters. MySQL is already running, on tmpfs, \
without syncs, the binary log or the performance schema. \
A second run reuses the migrations, from the plugin's cache or with `--reuse-db`.

| Suite | Server | Tests passed | Wall time, s | Server CPU time, s | Load average |
|---|---|---:|---:|---:|---:|""")
    for (suite, server), runs in sorted(samples.items()):
        medians = (statistics.median(values) for values in zip(*map(astuple, runs), strict=True))
        print("| {} | {} | {:.0f} | {:.1f} | {:.1f} | {:.1f} |".format(suite, server, *medians))
    print("\n| Project | Changed lines | Subset |\n|---|---:|---|")
    for project in PROJECTS:
        lines = sum(edit.changed_lines() for edit in project.edits + project.borealis_edits)
        print(f"| {project.name} {project.version} | {lines} | `{project.tests}` |")
    print(f"\n{machine}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("node", type=Path)
    parser.add_argument("--servers", choices=["borealis,mysql", "borealis", "mysql"], required=True)
    parser.add_argument("--rounds", type=int, required=True)
    parser.add_argument("--machine", required=True)
    arguments = parser.parse_args()
    run(sys.executable, "-m", "venv", DOWNLOADS / "python")
    run(PYTHON, "-m", "pip", "install", "--requirement", ROOT / "packages/python/tests/requirements.txt", *DEPENDENCIES)
    # Django 6.1 refuses MySQL 8.0, with which the suites are compared.
    run(PYTHON, "-m", "pip", "install", "Django==6.0.11")
    for project in PROJECTS:
        download(project)
    homes = [mysql_home(KEPT) if server == "mysql" else None for server in arguments.servers.split(",")]
    apart()
    samples = defaultdict(list)
    for number in range(arguments.rounds):
        for project in PROJECTS:
            for home in homes[:: -1 if number % 2 else 1]:
                server = f"MySQL {mysql_version(home)}" if home else "Borealis"
                results = measure(project, arguments.node.resolve(), home)
                for label, sample in zip(("", ", second run"), results, strict=False):
                    print(f"{project.name}{label} on {server}: {sample}", file=sys.stderr)
                    samples[project.name + label, server].append(sample)
    print_report(samples, arguments.machine, arguments.rounds)


main()
