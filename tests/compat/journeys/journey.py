"""Real servers, each with one ordinary API test, for the server mode of `borealis-node playground test`.

install  Gets the application, unless it is there already. Debian packages need root.
setup    Creates the schema and the administrator, and the application's files in $JOURNEY_DIR.
serve    Runs the server in the foreground on 127.0.0.1:$PORT, with the public address $SERVER_URL.
settle   Runs the queued jobs. Only MediaWiki has this step.
test     Sends the journey's requests to $SERVER_URL. It expects the database as setup has left it.
run      Installs, and passes the other steps and your options to `$BOREALIS_NODE playground test`.
"""

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import gitea_journey
import keycloak_journey
import mediawiki_journey
import redmine_journey
from journey_support import REPOSITORY

APPLICATIONS = {
    "gitea": gitea_journey,
    "keycloak": keycloak_journey,
    "mediawiki": mediawiki_journey,
    "redmine": redmine_journey,
}


def run_in_playground(application: str, options: list[str]) -> int:
    APPLICATIONS[application].install()
    node = os.environ.get("BOREALIS_NODE", str(REPOSITORY / "target/debug/borealis-node"))
    program = [sys.executable, str(Path(__file__).resolve()), application]
    steps = ["--setup", shlex.join([*program, "setup"]), "--serve", "exec " + shlex.join([*program, "serve"])]
    if hasattr(APPLICATIONS[application], "settle"):
        steps += ["--settle", shlex.join([*program, "settle"])]
    with tempfile.TemporaryDirectory(prefix=f"journey-{application}-") as directory:
        command = [node, "playground", "test", *steps, *options, "--", *program, "test"]
        return subprocess.run(command, env={**os.environ, "JOURNEY_DIR": directory}, check=False).returncode


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("application", choices=APPLICATIONS)
    parser.add_argument("step", choices=["install", "setup", "serve", "settle", "test", "run"])
    parser.add_argument("options", nargs=argparse.REMAINDER, help="for run: options of playground test")
    arguments = parser.parse_args()
    if arguments.step == "run":
        sys.exit(run_in_playground(arguments.application, arguments.options))
    if arguments.options:
        parser.error(f"{arguments.step} takes no options: {shlex.join(arguments.options)}")
    getattr(APPLICATIONS[arguments.application], arguments.step)()


if __name__ == "__main__":
    main()
