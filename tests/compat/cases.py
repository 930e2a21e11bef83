"""What tools and people have asked other MySQL-compatible servers, and got no answer: our own cases, each with its source.

Questions (cases/questions) are statements of ours in the way of such tools; scripts (cases/*.sql) go through MySQL's own
client, programs (cases/*.sh) use MySQL's own tools, and programs/pool_and_transfers.py writes while the writer changes.
"""

import os
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

from suites import Outcome, Tools, heard, outcome, said_by

from fixtures.servers import Borealis, MySql, mysql_home

if TYPE_CHECKING:
    from collections.abc import Sequence

CASES = Path(__file__).parent / "cases"
PERCONA = ("percona-toolkit", "libdbi-perl", "libdbd-mysql-perl", "libterm-readkey-perl")


def cases(tools: Tools, server: MySql | Borealis, log: Path, _selection: Sequence[str]) -> Outcome:
    """Every line that a server says is a test of its own."""
    login = server.login
    home = mysql_home(tools.directory)
    percona = tools.debian("percona-toolkit", *PERCONA)
    modules = [percona / "usr/share/perl5", *percona.glob("usr/lib/*/perl5/*")]
    environment = {
        **os.environ,
        "PATH": f"{home / 'bin'}:{os.environ['PATH']}:{percona / 'usr/bin'}",
        "PERL5LIB": ":".join(map(str, modules)),
        "HOST": "127.0.0.1",
        "PORT": str(login.port),
        "DBUSER": login.user,
        "MYSQL_PWD": login.password,
    }
    login_words = (str(login.port), login.user, login.password)
    said = {"questions": said_by([tools.python, CASES / "questions.py", *login_words])}
    tools.install("sqlalchemy==2.0.59")
    failover = server.playground.command_line("failover") if isinstance(server, Borealis) else []
    said["failover"] = said_by([tools.python, CASES.parent / "programs/pool_and_transfers.py", *login_words, *failover])
    client = ["mysql", "-h127.0.0.1", f"-P{login.port}", f"-u{login.user}", "--force", "--unbuffered", "--table"]
    client += ["--comments", "--default-character-set=utf8mb4"]
    for case in sorted(CASES.glob("*.s[qh]*")):
        if case.suffix == ".sh":
            said[case.stem] = heard(["bash", case], environment, CASES).stdout.splitlines()
        elif case.name != "schema.sql":
            with case.open("rb") as statements:
                done = subprocess.run(
                    client,
                    stdin=statements,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    env=environment,
                    cwd=CASES,
                    timeout=300,
                    check=False,
                )
            said[case.stem] = done.stdout.decode(errors="replace").splitlines()
    return outcome(said, log)
