"""Tools of administrators and developers from their own packages, unmodified, in a network that has nobody else in it.

Each is used by a program of ours in toolbox/, which says what the tool shows, without what is the server's own affair.
"""

import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from applications import MAVEN, NPM, once
from suites import Outcome, Tools, ask, outcome, said_by

from fixtures.servers import Borealis, Login, MySql, mysql_home, run

if TYPE_CHECKING:
    from collections.abc import Sequence

TITLE = (
    "tools: phpMyAdmin, Adminer, mysqld_exporter, ActiveRecord, drizzle-kit, Percona Toolkit, mydumper, mycli, "
    "Alembic and SchemaCrawler"
)
TOOLBOX = Path(__file__).parent / "toolbox"
# Debian keeps only the last revision of each, so the release says the versions. PHP for CGI stands in for Apache.
DEBIAN = """phpmyadmin adminer php-mysql php-cgi dbconfig-no-thanks prometheus-mysqld-exporter ruby ruby-activerecord
ruby-mysql2 mydumper percona-toolkit""".split()
NODE_PACKAGES = ("drizzle-kit@0.31.11", "drizzle-orm@0.45.4", "mysql2@3.27.0")
PYTHON_PACKAGES = ("mycli==2.30.1", "sqlacodegen==4.0.4", "alembic==1.20.1", "sqlalchemy==2.0.59")


def installed_tools(tools: Tools, selection: Sequence[str]) -> None:
    place = tools.directory / "tools"
    place.mkdir(exist_ok=True)
    mysql_home(tools.directory)
    once(place / "debian", lambda: tools.debian("tools/debian", *missing_packages()))
    (settings := place / "debian/etc/phpmyadmin/conf.d").mkdir(parents=True, exist_ok=True)
    shutil.copy(TOOLBOX / "phpmyadmin.php", settings)
    if "drizzle" in selection:
        once(place / "drizzle", lambda: run(*NPM, "--ignore-scripts", "--prefix", place / "drizzle", *NODE_PACKAGES))
    if "prompt" in selection or "models" in selection:
        once(place / "python", lambda: python(place / "python"))
    if "crawler" in selection:
        libraries = ("-f", TOOLBOX / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={place}/lib")
        once(place / "lib", lambda: run(*MAVEN, *libraries))


def missing_packages() -> list[str]:
    """What this machine lacks of Debian's tools and of all that they need."""
    plan = run("apt-get", "install", "--simulate", "--no-install-recommends", *DEBIAN)
    return re.findall(r"^Inst (\S+) \(", plan, re.M)


def python(place: Path) -> None:
    run(sys.executable, "-m", "venv", place)
    run(place / "bin/pip", "install", "--quiet", *PYTHON_PACKAGES)


def lay_over(place: Path) -> None:
    """Debian's programs find their files only where they would be installed. Only for a process that is `apart`."""
    if not os.path.ismount("/usr/share"):
        for folder in ("usr/share", "usr/lib", "usr/bin", "etc"):
            run("mount", "-t", "overlay", "-o", f"lowerdir={place}/debian/{folder}:/{folder}", "overlay", f"/{folder}")


def used(program: str, tools: Tools, login: Login) -> list[str]:
    """What a program says. It begins in an empty folder, which is its home too."""
    with tempfile.TemporaryDirectory(prefix="borealis-tool.") as home:
        environment = {
            "PATH": f"{mysql_home(tools.directory)}/bin:{os.environ['PATH']}",
            "HOME": home,
            "LANG": "C.UTF-8",
            "LD_LIBRARY_PATH": ":".join(map(str, tools.directory.glob("tools/debian/lib/*-gnu"))),
            "DO_NOT_TRACK": "1",
            "INSTALLED": str(tools.directory / "tools"),
            "PORT": str(login.port),
            "DBUSER": login.user,
            "MYSQL_PWD": login.password,
        }
        return said_by([tools.python, TOOLBOX / f"{program}.py"], environment, Path(home))


def use_tools(tools: Tools, server: MySql | Borealis, log: Path, selection: Sequence[str]) -> Outcome:
    lay_over(tools.directory / "tools")
    if not server.login.password:  # Adminer lets nobody in without one.
        ask(server, "ALTER USER CURRENT_USER() IDENTIFIED BY 'only-here'")
        server.login.password = "only-here"  # noqa: S105
    return outcome({program: used(program, tools, server.login) for program in selection}, log)
