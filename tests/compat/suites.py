"""Other projects' own test suites, from their own packages, unmodified, on a server.

None of the tests that run here talks to anything but the server: those that would are left out by name.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from report import Difference, Report, line_differences, suite_row

from fixtures.servers import Borealis, MySql, run

DJANGO, SQLALCHEMY, GO_DRIVER = "5.2.20", "2.0.59", "v1.11.0"
# What SQLAlchemy's requirements and Django's settings need to know of MySQL beside the address.
SETTINGS = """
import os
def database(name):
    return {"ENGINE": "django.db.backends.mysql", "NAME": name, "USER": os.environ["DB_USER"], "PASSWORD": os.environ["DB_PASSWORD"],
            "HOST": "127.0.0.1", "PORT": os.environ["DB_PORT"], "TEST": {"CHARSET": "utf8mb4"}}
DATABASES = {"default": database("one"), "other": database("two")}
SECRET_KEY, USE_TZ, DEFAULT_AUTO_FIELD = "x", False, "django.db.models.AutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
"""


Command = Sequence[str | Path]


@dataclass
class Outcome:
    """How many tests passed, and which did not."""

    passed: int
    failed: set[str]
    # What programs have said, each line a test.
    lines: tuple[str, ...] = ()


class Tools:
    """What the suites need, kept between runs: a Python environment and the sources."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir(parents=True, exist_ok=True)
        self.python = directory / "python/bin/python"
        if not self.python.exists():
            run(sys.executable, "-m", "venv", directory / "python")
            self.install("pymysql==1.2.4")

    def install(self, *packages: str) -> None:
        run(self.python, "-m", "pip", "install", "--quiet", *packages)

    def source(self, package: str, version: str) -> Path:
        """The source distribution, which has the tests."""
        place = self.directory / f"{package}-{version}"
        if not place.exists():
            options = ("--quiet", "--no-deps", "--no-binary", package, "--dest")
            run(self.python, "-m", "pip", "download", *options, self.directory, f"{package}=={version}")
            shutil.unpack_archive(self.directory / f"{package}-{version}.tar.gz", self.directory)
        return place

    def debian(self, name: str, *packages: str) -> Path:
        """What is in packages of Debian's, unpacked and not installed."""
        place = self.directory / name
        if not place.exists():
            with tempfile.TemporaryDirectory(dir=self.directory) as got:
                run("apt-get", "download", *packages, cwd=Path(got))
                for archive in Path(got).glob("*.deb"):
                    run("dpkg", "-x", archive, place)
        return place

    def scripts(self) -> None:
        """MariaDB's test suite."""
        self.debian("mariadb-test", "mariadb-test-data")


def logged(command: Command, log: Path, cwd: Path, env: Mapping[str, str] | None = None) -> str:
    with log.open("w") as out:
        subprocess.run(command, stdout=out, stderr=subprocess.STDOUT, cwd=cwd, env=env, timeout=3600, check=False)
    return log.read_text(errors="replace")


def number(pattern: str, text: str) -> int:
    """What a suite counts; nothing where it does not speak of it."""
    found = re.search(pattern, text, re.M)
    return int(found[1]) if found else 0


def ask(server: MySql | Borealis, sql: str) -> None:
    login = server.login
    command = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{login.port}", f"-u{login.user}", "-e", sql]
    run(*command, env={**os.environ, "MYSQL_PWD": login.password})


def django(tools: Tools, server: MySql | Borealis, log: Path, selection: Sequence[str]) -> Outcome:
    tools.install(f"django=={DJANGO}", "mysqlclient==2.2.7")
    tests = tools.source("django", DJANGO) / "tests"
    (tools.directory / "django_settings.py").write_text(SETTINGS)
    login = server.login
    env = {
        **os.environ,
        "PYTHONPATH": str(tools.directory),
        "DB_PORT": str(login.port),
        "DB_USER": login.user,
        "DB_PASSWORD": login.password,
    }
    options = ["--settings=django_settings", "--noinput", "--parallel=1"]
    text = logged([tools.python, "runtests.py", *options, *sorted(selection)], log, tests, env)
    ran = number(r"^Ran (\d+) tests", text)
    skipped = number(r"skipped=(\d+)", text)
    failed = set(re.findall(r"^(?:FAIL|ERROR): (\w+ \([\w.]+\))", text, re.M))
    return Outcome(ran - skipped - len(failed), failed)


def sqlalchemy(tools: Tools, server: MySql | Borealis, log: Path, _selection: Sequence[str]) -> Outcome:
    tools.install(f"sqlalchemy=={SQLALCHEMY}", "mysqlclient==2.2.7", "pytest==8.4.2", "pytest-xdist==3.8.0")
    source = tools.source("sqlalchemy", SQLALCHEMY)
    for name in ("test", "test_schema", "test_schema_2"):
        ask(server, f"CREATE DATABASE IF NOT EXISTS {name}")
    login = server.login
    address = f"mysql+mysqldb://{login.user}:{login.password}@127.0.0.1:{login.port}/test?charset=utf8mb4"
    suites = ["test/dialect/test_suite.py", "test/dialect/mysql", "test/engine", "test/orm"]
    options = ["-q", "-rfE", "--tb=short", "-p", "no:warnings", "--maxfail=100000"]
    text = logged([tools.python, "-m", "pytest", *options, "--dburi", address, *suites], log, source)
    # Names of tests have the server's in them.
    failed = {re.sub(r"_(mysql|mariadb)\+\w+", "", name) for name in re.findall(r"^(?:FAILED|ERROR) (\S+)", text, re.M)}
    return Outcome(number(r"(\d+) passed", text), failed)


def go_driver(tools: Tools, server: MySql | Borealis, log: Path, _selection: Sequence[str]) -> Outcome:
    place = tools.directory / "go-sql-driver"
    if not place.exists():
        module = f"github.com/go-sql-driver/mysql@{GO_DRIVER}"
        found = json.loads(run("go", "mod", "download", "-json", module, cwd=tools.directory))
        shutil.copytree(found["Dir"], place)
        run("chmod", "-R", "u+w", place)
    run("go", "test", "-c", "-o", "suite.test", ".", cwd=place)
    ask(server, "CREATE DATABASE IF NOT EXISTS gotest")
    login = server.login
    env = {
        **os.environ,
        "MYSQL_TEST_USER": login.user,
        "MYSQL_TEST_PASS": login.password,
        "MYSQL_TEST_PROT": "tcp",
        "MYSQL_TEST_ADDR": f"127.0.0.1:{login.port}",
        "MYSQL_TEST_DBNAME": "gotest",
    }
    names = re.findall(r"^Test\w+", run("./suite.test", "-test.list", ".", cwd=place), re.M)
    passed, failed = 0, set[str]()
    with log.open("w") as out:
        for name in names:
            if name == "TestConnectorReturnsTimeout":  # dials an address of somebody else's
                continue
            # One at a time: a test that ends its process would take the others with it.
            command = ["./suite.test", "-test.v", "-test.timeout=300s", f"-test.run=^{name}$"]
            done = heard(command, env, place)
            out.write(done.stdout)
            if done.returncode:
                failed.add(name)
            elif f"--- SKIP: {name}" in done.stdout:
                reason = re.findall(r"\.go:\d+: (.*)", done.stdout)
                failed.add(f"{name}, which leaves itself out: {reason[-1] if reason else 'no reason is given'}")
            else:
                passed += 1
    return Outcome(passed, failed)


# The last line of a program that did not come to its end.
FAILED = "failed:"


def heard(command: Command, env: Mapping[str, str] | None, cwd: Path | None) -> subprocess.CompletedProcess[str]:
    """Runs a program that may fail, and keeps all that it says."""
    out = subprocess.PIPE
    return subprocess.run(
        command, stdout=out, stderr=subprocess.STDOUT, text=True, env=env, cwd=cwd, timeout=600, check=False
    )


def said_by(command: Command, env: Mapping[str, str] | None = None, cwd: Path | None = None) -> list[str]:
    """What a program says, a line for each thing that it has done."""
    done = heard(command, env, cwd)
    return done.stdout.splitlines() + ([f"{FAILED} {done.returncode}"] if done.returncode else [])


def programs(tools: Tools, server: MySql | Borealis, log: Path, _selection: Sequence[str]) -> Outcome:
    """Small programs of ours on other people's libraries: every line that a program prints is a test of its own."""
    own = Path(__file__).parent / "programs"
    place = tools.directory / "programs"
    if not place.exists():
        place.mkdir()
        wanted = ["sequelize@6.37.8", "mysql2@3.27.0", "typeorm@1.1.4", "reflect-metadata@0.2.2", "knex@3.3.0"]
        run("npm", "install", "--no-audit", "--no-fund", "--prefix", place, *wanted)
        run("go", "mod", "init", "programs", cwd=place)
        run("go", "get", "gorm.io/gorm@v1.31.2", "gorm.io/driver/mysql@v1.6.1", cwd=place)
        run(sys.executable, "-m", "venv", place / "python")
        run(place / "python/bin/pip", "install", "--quiet", "mlflow==3.19.0", "pymysql==1.2.4")
    for program in own.iterdir():
        shutil.copy(program, place)
    run("go", "build", "-o", "gorm", "gorm.go", cwd=place)
    login = server.login
    quiet = {**os.environ, "MLFLOW_DISABLE_TELEMETRY": "true", "DO_NOT_TRACK": "true", "PYTHONWARNINGS": "ignore"}
    commands = {name: ["node", f"{name}.js"] for name in ("sequelize", "typeorm", "knex")} | {"gorm": ["./gorm"]}
    said = {}
    for name, command in commands.items():
        ask(server, f"CREATE DATABASE {name}")
        said[name] = said_by([*command, str(login.port), login.user, login.password, name], os.environ, place)
    ask(server, "CREATE DATABASE mlflow")
    uri = f"mysql+pymysql://{login.user}:{login.password}@127.0.0.1:{login.port}/mlflow"
    run(place / "python/bin/mlflow", "db", "upgrade", uri, env=quiet)
    said["mlflow"] = said_by([place / "python/bin/python", "experiments.py", uri], quiet, place)
    return outcome(said, log)


def outcome(said: Mapping[str, Sequence[str]], log: Path) -> Outcome:
    """Every line that a program says is a test that has passed."""
    lines = tuple(f"{name}: {line}" for name, told in said.items() for line in told)
    log.write_text("\n".join(lines))
    return Outcome(len(lines), set(), lines)


def compare_outcomes(title: str, mysql: Outcome, borealis: Outcome) -> Report:
    if broken := [line for line in mysql.lines if f": {FAILED}" in line]:
        raise SystemExit(f"{broken} on MySQL: the program itself is broken")
    failed = sorted(borealis.failed - mysql.failed)
    differences = [Difference("fails", case=name) for name in failed] + line_differences(mysql.lines, borealis.lines)
    missing = (Counter(mysql.lines) - Counter(borealis.lines)).total()
    identical = mysql.passed - len(failed) - missing
    if borealis.passed < identical:
        # Only Borealis makes the suite skip these tests, or end before them.
        differences.append(Difference("tests that do not run", case=str(identical - borealis.passed)))
        identical = borealis.passed
    return Report(suite_row(title, identical, mysql.passed), mysql.passed, differences)


# By their names: what the page calls them, and what plays them. Only the suites of pieces.py use the selection.
SUITES: dict[str, tuple[str, Callable[[Tools, MySql | Borealis, Path, Sequence[str]], Outcome]]] = {
    "django": (f"Django {DJANGO}, its tests that use a database", django),
    "sqlalchemy": (f"SQLAlchemy {SQLALCHEMY}: dialect suite, test/dialect/mysql, test/engine, test/orm", sqlalchemy),
    "go-sql-driver": (f"go-sql-driver/mysql {GO_DRIVER}", go_driver),
    "programs": ("programs that use Sequelize, TypeORM, Knex, GORM and MLflow", programs),
}
