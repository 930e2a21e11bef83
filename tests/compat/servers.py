"""The one launcher of MySQL for Python, and the Borealis cluster that is compared with it. The caller stops both."""

import ctypes
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "launcher"))
from typing import TYPE_CHECKING

from playground import Playground

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

ROOT = Path(__file__).resolve().parents[2]
# Downloads, logs and reports.
KEPT = ROOT / "target/compat"
# The release that is installed for each version of MySQL.
MYSQL_RELEASES = {"8.0": "8.0.33", "8.4": "8.4.2"}
# In addition to the options of `MySql`, which turn off the doublewrite buffer and the flush at commit.
MYSQL_OPTIONS_FOR_TESTS = """--skip-log-bin --performance-schema=OFF --innodb-flush-method=nosync
--innodb-file-per-table=OFF --innodb-stats-persistent=OFF""".split()


# Borealis' administrator, and one of MySQL's by the same name: what both define belongs to the same.
ADMINISTRATOR = "admin"


@dataclass
class Login:
    port: int
    user: str
    password: str


def run(*command: str | Path, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> str:
    """What a command says; if it fails, everybody is to see that."""
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=cwd, env=env, check=False
    )
    if done.returncode:
        raise SystemExit(f"{' '.join(map(str, command))}\n{done.stdout[-3000:]}")
    return done.stdout


def example_manifest(
    name: str,
    parameters: Mapping[str, str] | None = None,
    *,
    is_small: bool = False,
    version: str | None = None,
) -> str:
    """Returns an example manifest without the archive, which the comparisons do not use."""
    lines = (ROOT / f"examples/{name}.yaml").read_text().splitlines(keepends=True)
    if is_small:
        # The result of a statement does not depend on replicas, and every node costs CPU time.
        smaller = {"  instances: 3\n": "  instances: 1\n", "    nodes: 6\n": "    nodes: 3\n"}
        lines = [smaller.get(line, line) for line in lines]
    if version:
        lines.insert(lines.index("spec:\n") + 1, f'  engineVersion: "{version}"\n')
    if parameters:
        lines += [] if "  parameters:\n" in lines else ["  parameters:\n"]
        start = lines.index("  parameters:\n") + 1
        lines[start:start] = [f'    {name}: "{value}"\n' for name, value in parameters.items()]
    return "".join(line for line in lines if not line.startswith("  backtrackWindow:"))


def apart() -> None:
    """From here on this process, and those that it starts, reach nobody but each other, and mount what others do not see."""
    new_mounts, new_network = 0x20000, 0x40000000
    if ctypes.CDLL(None, use_errno=True).unshare(new_mounts | new_network):
        raise SystemExit(f"a network of its own needs root: {os.strerror(ctypes.get_errno())}")
    run("mount", "--make-rprivate", "/")
    run("ip", "link", "set", "lo", "up")


class MySql:
    """A MySQL that is started again when it ends by itself."""

    name = "MySQL"

    def __init__(
        self, home: Path, directory: Path, options: Sequence[str] = ("--skip-log-bin",), *, is_template: bool = False
    ) -> None:
        self.home, self.directory, self.options = home, directory, options
        directory.mkdir()
        self.own = ["--no-defaults", f"--datadir={directory}/data", *(["--user=root"] if os.getuid() == 0 else [])]
        if is_template:
            run(home / "bin/mysqld", *self.own, "--initialize-insecure")
        else:
            run("cp", "--archive", "--sparse=always", data_template(home), directory / "data")
        self.login = Login(free_port(), ADMINISTRATOR, "")
        self.start()

    def start(self) -> None:
        port = self.login.port
        command: list[str | Path] = [
            self.home / "bin/mysqld",
            *self.own,
            f"--port={port}",
            f"--socket={self.directory}/socket",
            "--bind-address=127.0.0.1",
        ]
        # As Aurora has it; what is written is not needed again.
        command += [
            "--character-set-server=utf8mb4",
            "--loose-default-authentication-plugin=mysql_native_password",
            "--local-infile=ON",
        ]
        command += ["--innodb-flush-log-at-trx-commit=0", "--innodb-doublewrite=OFF"]
        command += [*self.options, "--mysqlx=OFF", "--log-error-verbosity=1"]
        with (self.directory / "log").open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        self.client = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", "mysql"]
        until = time.monotonic() + 180
        while subprocess.run([*self.client, "-e", "SELECT 1"], capture_output=True, check=False).returncode:
            if self.process.poll() is not None or time.monotonic() > until:
                self.process.kill()
                raise SystemExit(f"MySQL does not start:\n{(self.directory / 'log').read_text()[-3000:]}")
            time.sleep(0.1)

    def revive(self) -> None:
        if self.process.poll() is not None:
            self.start()

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


def data_template(home: Path) -> Path:
    """Returns a data directory with the administrator and the time zones. Copying it is much faster than making it."""
    template = KEPT / f"mysql-data-{mysql_version(home)}"
    if template.exists():
        return template
    zones = subprocess.check_output(
        [home / "bin/mysql_tzinfo_to_sql", "/usr/share/zoneinfo"], stderr=subprocess.DEVNULL
    )
    account = f"CREATE USER {ADMINISTRATOR}; GRANT ALL ON *.* TO {ADMINISTRATOR} WITH GRANT OPTION;\n"
    KEPT.mkdir(parents=True, exist_ok=True)
    # The path of a socket has a length limit, which the checkout's path may exceed.
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory(dir=KEPT) as staging:
        server = MySql(home, Path(scratch, "mysql"), is_template=True)
        try:
            subprocess.run(server.client, input=account.encode() + zones, check=True, capture_output=True)
        finally:
            server.stop()
        # Each copy must generate its own server UUID.
        (server.directory / "data/auto.cnf").unlink()
        run("cp", "--archive", "--sparse=always", server.directory / "data", staging)
        # Another process may have finished first.
        with suppress(OSError):
            Path(staging, "data").rename(template)
    return template


def mysql_version(home: Path) -> str:
    return run(home / "bin/mysqld", "--version").split()[2]


def mysql_home(directory: Path, version: str = "8.0") -> Path:
    """Where MySQL is: MYSQL_HOME (MYSQL_84_HOME for 8.4), the PATH, or else what micromamba gets from conda-forge."""
    found = shutil.which("mysqld")
    variable, home = (
        ("MYSQL_HOME", directory / "mysql") if version == "8.0" else ("MYSQL_84_HOME", directory / "mysql-8.4")
    )
    places = [os.environ.get(variable), Path(found).parent.parent if found else None, home]
    for place in filter(None, places):
        mysqld = Path(place) / "bin/mysqld"
        if mysqld.exists() and f" {version}." in run(mysqld, "--version"):
            return Path(place)
    if not shutil.which("micromamba"):
        raise SystemExit(
            f"MySQL {version} is missing: set {variable} to where its bin/mysqld is, or install micromamba"
        )
    packages = (f"mysql-{name}={MYSQL_RELEASES[version]}" for name in ("server", "client"))
    run("micromamba", "create", "--yes", "--prefix", home, "--channel", "conda-forge", *packages)
    return home


class Borealis:
    name = "Borealis"

    def __init__(
        self,
        directory: Path,
        mode: str = "single-master",
        parameters: Mapping[str, str] | None = None,
        *,
        is_small: bool = False,
        version: str | None = None,
        domain: str | None = None,
    ) -> None:
        """With a domain, the endpoints have names and share port 3306, so the process must be `apart`."""
        self.playground = Playground(directory)
        manifest = example_manifest(mode, parameters, is_small=is_small, version=version)
        names, port = (["--domain", domain], 3306) if domain else ([], 0)
        self.playground.up("--wait", "300", *names, manifest=manifest, port=port)
        status = self.playground.status()
        account = status["credentials"]["user"], status["credentials"]["password"]
        writers = [status["cluster"]] if mode == "single-master" else status["instances"]
        self.writers = [Login(writer["port"], *account) for writer in writers]
        self.login = self.writers[0]
        self.reader = Login(status["reader"]["port"], *account) if mode == "single-master" else self.login

    def revive(self) -> None:
        """The playground does that."""

    def stop(self) -> None:
        self.playground.down()


@contextmanager
def server_directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="borealis-compat.", ignore_cleanup_errors=True) as name:
        Path(name).chmod(0o755)
        yield Path(name)


@contextmanager
def temporary_mysql(*, has_fixed_plans: bool = False) -> Iterator[MySql]:
    """With `has_fixed_plans`, no background thread changes MySQL's statistics."""
    options = ["--skip-log-bin", *(["--innodb-stats-auto-recalc=OFF"] if has_fixed_plans else [])]
    with server_directory() as directory, ExitStack() as stack:
        stack.callback((mysql := MySql(mysql_home(KEPT), directory / "mysql", options)).stop)
        yield mysql


@contextmanager
def temporary_borealis(mode: str = "single-master", *, is_small: bool = False) -> Iterator[Borealis]:
    with server_directory() as directory, ExitStack() as stack:
        stack.callback((borealis := Borealis(directory / "borealis", mode, is_small=is_small)).stop)
        yield borealis


@contextmanager
def server_pair(
    mode: str = "single-master", *, is_small: bool = False, has_fixed_plans: bool = False
) -> Iterator[tuple[MySql, Borealis]]:
    with (
        temporary_mysql(has_fixed_plans=has_fixed_plans) as mysql,
        temporary_borealis(mode, is_small=is_small) as borealis,
    ):
        yield mysql, borealis


def free_port() -> int:
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        return int(one.getsockname()[1])
