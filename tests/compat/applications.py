"""Applications and drivers from their own packages, unmodified, in a network that has nobody else in it.

Each is installed, migrated and used by a program of ours in programs/, which says a line for each thing done.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Self

from suites import Command, Outcome, Tools, ask, outcome, said_by

from fixtures.servers import Borealis, Login, MySql, free_port, run

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

KEYCLOAK, GHOST, DIRECTUS = "26.5.6", "5.99.1", "11.1.2"
# These releases of Ghost and Directus do not support a current Node.js. Directus's node-gyp needs distutils.
OLD_RUNTIMES = ("nodejs=20", "python=3.11")
PROGRAMS = Path(__file__).parent / "programs"
MAVEN = ("mvn", "-q", "-B")
NPM = ("npm", "install", "--no-audit", "--no-fund")


def installed(tools: Tools) -> None:
    """What programs on drivers need."""
    place = tools.directory / "applications"
    place.mkdir(exist_ok=True)
    libraries = ("-f", PROGRAMS / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={place}/lib")
    once(place / "lib", lambda: run(*MAVEN, *libraries))
    packages = ("aws-advanced-nodejs-wrapper@2.0.1", "mysql2@3.27.0")
    once(place / "node_modules", lambda: run(*NPM, "--prefix", place, *packages))
    once(place / "python", lambda: python(place))
    for program in PROGRAMS.iterdir():
        shutil.copy(program, place)
    classes = ["Hibernate.java", "Migrations.java", "Flowable.java", "Failover.java"]
    run("javac", "-nowarn", "-parameters", "-cp", "lib/*", "-d", "classes", *classes, cwd=place)


def installed_applications(tools: Tools, selection: Sequence[str]) -> None:
    place = tools.directory / "applications"
    if "Keycloak" in selection:
        once(place / "keycloak", lambda: keycloak_files(place))
    if "WordPress" in selection:
        once(place / "wordpress", lambda: wordpress_files(place))
    if "Ghost" in selection or "Directus" in selection:
        create = ("micromamba", "create", "--yes", "--prefix", place / "node", "--channel", "conda-forge")
        once(place / "node", lambda: run(*create, *OLD_RUNTIMES))
    if "Ghost" in selection:
        once(place / "ghost", lambda: ghost_files(place))
    if "Directus" in selection:
        once(place / "directus", lambda: directus_files(place))


def once(made: Path, make: Callable[[], object]) -> None:
    """What is there is complete: whatever fails takes it away again."""
    if not made.exists():
        try:
            make()
        except BaseException:
            shutil.rmtree(made, ignore_errors=True)
            raise


def python(place: Path) -> None:
    run(sys.executable, "-m", "venv", place / "python")
    # The wrapper treats a read timeout as a network error only with the connector's C extension. That extension has no
    # build for Python 3.15, which is why .python-version has 3.14.
    packages = ("aws-advanced-python-wrapper==3.1.0", "mysql-connector-python==26.10.0")
    run(place / "python/bin/pip", "install", "--quiet", *packages)


def keycloak_files(place: Path) -> None:
    artifact = f"org.keycloak:keycloak-quarkus-dist:{KEYCLOAK}:zip"
    run(*MAVEN, "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={place}", cwd=place)
    archive = place / f"keycloak-quarkus-dist-{KEYCLOAK}.zip"
    run("unzip", "-q", archive, cwd=place)
    archive.unlink()
    (place / f"keycloak-{KEYCLOAK}").rename(place / "keycloak")


def wordpress_files(place: Path) -> None:
    run("apt-get", "download", "wordpress", cwd=place)
    [archive] = place.glob("wordpress_*.deb")
    run("dpkg", "-x", archive, place / "debian")
    archive.unlink()
    (place / "debian/usr/share/wordpress").rename(place / "wordpress")
    shutil.rmtree(place / "debian")


def node_environment(place: Path) -> dict[str, str]:
    """Selects the Node.js of Ghost and Directus, and its headers for native modules."""
    return {
        **os.environ,
        "PATH": f"{place}/node/bin:{os.environ['PATH']}",
        "npm_config_nodedir": f"{place}/node",
        # conda-forge's libuv is separate from Node.js, and current compilers no longer include <cstdint> indirectly.
        "CXXFLAGS": f"-I{place}/node/include -include cstdint",
        "LDFLAGS": f"-L{place}/node/lib",
    }


def ghost_files(place: Path) -> None:
    run("npm", "pack", "--silent", f"ghost@{GHOST}", cwd=place)
    archive = place / f"ghost-{GHOST}.tgz"
    shutil.unpack_archive(archive, place / "unpacked")
    archive.unlink()
    (place / "unpacked/package").rename(place / "ghost")
    # What only its developers need is not all in the registry, nor is where the lock file looks for the rest.
    manifest = json.loads((place / "ghost/package.json").read_text())
    del manifest["devDependencies"]
    # As in the lock file: it cannot load later ones.
    manifest["resolutions"]["cron-validate"] = "1.4.5"
    (place / "ghost/package.json").write_text(json.dumps(manifest))
    (place / "ghost/yarn.lock").unlink()
    options = ["--production", "--ignore-scripts", "--ignore-optional", "--ignore-engines", "--non-interactive"]
    options += ["--registry", "https://registry.npmjs.org", "--network-concurrency", "4", "--network-timeout", "600000"]
    run("npx", "--yes", "yarn@1.22.22", "install", *options, cwd=place / "ghost", env=node_environment(place))


def directus_files(place: Path) -> None:
    directory, environment = place / "directus", node_environment(place)
    directory.mkdir()
    run(*NPM, "--ignore-scripts", "--prefix", directory, f"directus@{DIRECTUS}", "mysql2@3.11.3", env=environment)
    # The only part that it cannot do without and that has to be built.
    run("npm", "rebuild", "isolated-vm", cwd=directory, env={**environment, "npm_config_build_from_source": "true"})


def java(place: Path, program: str) -> list[str]:
    return ["java", "-cp", f"{place}/classes:{place}/lib/*", program]


class Served:
    """An application that runs while a program talks to it."""

    def __init__(self, command: Command, ready: str, log: Path, cwd: Path, env: Mapping[str, str]) -> None:
        self.log = log.open("w")
        self.process = subprocess.Popen(command, cwd=cwd, env={**os.environ, **env}, stdout=self.log, stderr=self.log)
        until = time.monotonic() + 1800
        while ready not in log.read_text(errors="replace"):
            if self.process.poll() is not None or time.monotonic() > until:
                self.__exit__()
                raise SystemExit(f"{command[0]} does not start; see {log}")
            time.sleep(0.5)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.wait()
        self.log.close()


def applications(tools: Tools, server: MySql | Borealis, log: Path, selection: Sequence[str]) -> Outcome:
    place, login = tools.directory / "applications", server.login
    served = {"Keycloak": keycloak, "Ghost": ghost, "Directus": directus}
    said = {}
    for name in selection:
        database = name.lower()
        ask(server, f"CREATE DATABASE {database} CHARACTER SET utf8mb4")
        access = [str(login.port), login.user, login.password, database]
        if name in served:
            said[name] = served[name](place, login, log.with_suffix(f".{database}.log"))
        elif name == "WordPress":
            said[name] = said_by(["php", place / "wordpress.php", place / "wordpress", *access])
        else:
            said[name] = said_by([*java(place, name), *access], {**os.environ, "KIND": "mysql"})
    return outcome(said, log)


def keycloak(place: Path, login: Login, log: Path) -> list[str]:
    port, password = free_port(), "only-here"
    options = [
        "--db=mysql",
        f"--db-url=jdbc:mysql://127.0.0.1:{login.port}/keycloak",
        f"--db-username={login.user}",
        "--cache=local",
    ]
    secrets = {
        "KC_DB_PASSWORD": login.password,
        "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
        "KC_BOOTSTRAP_ADMIN_PASSWORD": password,
    }
    ports = [f"--http-port={port}", f"--http-management-port={free_port()}"]
    with Served(
        ["bin/kc.sh", "start-dev", *options, *ports], "Profile dev activated", log, place / "keycloak", secrets
    ):
        return said_by([sys.executable, place / "keycloak.py", f"http://127.0.0.1:{port}", password])


def ghost(place: Path, login: Login, log: Path) -> list[str]:
    address = f"http://127.0.0.1:{(port := free_port())}"
    settings = {
        "url": address,
        "server__host": "127.0.0.1",
        "server__port": str(port),
        "mail__transport": "stub",
        "logging__transports": '["stdout"]',
        "database__client": "mysql",
        "database__connection__host": "127.0.0.1",
        "database__connection__port": str(login.port),
        "database__connection__user": login.user,
        "database__connection__password": login.password,
        "database__connection__database": "ghost",
        **{
            f"privacy__{what}": "false" for what in ("useUpdateCheck", "useGravatar", "useRpcPing", "useStructuredData")
        },
        "paths__contentPath": str(place / "ghost/content"),
        "NODE_ENV": "production",
    }
    with Served([place / "node/bin/node", "index.js"], "Ghost booted", log, place / "ghost", settings):
        return said_by([sys.executable, place / "ghost.py", address])


def directus(place: Path, login: Login, log: Path) -> list[str]:
    address, email, password = f"http://127.0.0.1:{(port := free_port())}", "admin@example.com", "only-here"
    settings = {
        "HOST": "127.0.0.1",
        "PORT": str(port),
        "PUBLIC_URL": address,
        "SECRET": "x" * 32,
        "ADMIN_EMAIL": email,
        "ADMIN_PASSWORD": password,
        "DB_CLIENT": "mysql",
        "DB_HOST": "127.0.0.1",
        "DB_PORT": str(login.port),
        "DB_USER": login.user,
        "DB_PASSWORD": login.password,
        "DB_DATABASE": "directus",
        "TELEMETRY": "false",
        "SERVE_APP": "false",
        "EMAIL_VERIFY_SETUP": "false",
        # On a busy host, Directus would refuse requests.
        "PRESSURE_LIMITER_ENABLED": "false",
    }
    command: Command = [place / "node/bin/node", "node_modules/directus/cli.js"]
    run(*command, "bootstrap", cwd=place / "directus", env={**os.environ, **settings})
    with Served([*command, "start"], "Server started", log, place / "directus", settings):
        return said_by([sys.executable, place / "directus.py", address, email, password])
