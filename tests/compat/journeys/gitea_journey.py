"""Gitea from conda-forge: open an issue, comment on it, close it, and read it."""

import os
import pwd
import stat
from typing import TYPE_CHECKING

from journey_support import (
    ADMIN_PASSWORD,
    DOWNLOADS,
    Client,
    execute,
    expect,
    journey_directory,
    run,
    setting,
    temporary_server,
)

if TYPE_CHECKING:
    from pathlib import Path

VERSION = "1.25.5"
PREFIX = DOWNLOADS / f"gitea-{VERSION}"
GITEA = PREFIX / "bin/gitea"
CONFIGURATION = """\
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = {url}
DISABLE_SSH = true
OFFLINE_MODE = true

[database]
DB_TYPE = mysql
HOST = {MYSQL_HOST}:{MYSQL_TCP_PORT}
NAME = {MYSQL_DATABASE}
USER = {MYSQL_USER}
PASSWD = `{MYSQL_PWD}`

[security]
INSTALL_LOCK = true

[cron.update_checker]
ENABLED = false

[mailer]
ENABLED = false
"""


def install() -> None:
    if not GITEA.exists():
        run("micromamba", "create", "-y", "-p", PREFIX, "--override-channels", "-c", "conda-forge", f"gitea={VERSION}")


def configure(home: Path, port: str, url: str) -> list[str | Path]:
    """Writes app.ini with the current connection settings, and returns the command that runs Gitea with it.

    Gitea must not run as root, so root runs it as the user nobody.
    """
    home.mkdir(exist_ok=True)
    path = home / "app.ini"
    path.write_text(CONFIGURATION.format_map({**os.environ, "port": port, "url": url}))
    user, prefix = pwd.getpwuid(os.getuid()), []
    if user.pw_uid == 0:
        user = pwd.getpwnam("nobody")
        prefix = ["setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups", "--pdeathsig=keep"]
        home.parent.chmod(home.parent.stat().st_mode | stat.S_IXOTH)
        for owned in (home, path):
            os.chown(owned, user.pw_uid, user.pw_gid)
    return [*prefix, "env", f"HOME={home}", f"USER={user.pw_name}", GITEA, f"--work-path={home}", f"--config={path}"]


def setup() -> None:
    home = journey_directory() / "gitea"
    gitea = configure(home, "3000", "http://127.0.0.1:3000")  # These commands do not listen.
    run(*gitea, "migrate", cwd=home)
    account = ["--username=alice", f"--password={ADMIN_PASSWORD}", "--email=alice@example.com", "--admin"]
    run(*gitea, "admin", "user", "create", *account, "--must-change-password=false", cwd=home)
    token = run(*gitea, "admin", "user", "generate-access-token", "--username=alice", "--raw", cwd=home).split()[-1]
    (home / "token").write_text(token)
    with temporary_server("gitea", "/api/healthz", home) as client:
        client.headers["Authorization"] = f"token {token}"
        client.request("POST", "/api/v1/user/repos", {"name": "shop", "auto_init": True}, status=201)


def serve() -> None:
    """Gitea locks its queues and its index, so each copy of the server gets a copy of the files that setup has left."""
    home = original = journey_directory() / "gitea"
    if "SERVER_COPY" in os.environ:
        home = original.with_name(f"gitea-{setting('SERVER_COPY')}")
        if not home.exists():
            run("cp", "-a", original, home)
    execute(*configure(home, setting("PORT"), setting("SERVER_URL")), "web", cwd=home, env={})


def test() -> None:
    client, repository = Client(setting("SERVER_URL")), "/api/v1/repos/alice/shop"
    client.headers["Authorization"] = f"token {(journey_directory() / 'gitea/token').read_text()}"
    issue = {"title": "The cart is empty", "body": "It had two items."}
    number = client.request("POST", f"{repository}/issues", issue, status=201)["number"]
    path = f"{repository}/issues/{number}"
    client.request("POST", f"{path}/comments", {"body": "Fixed."}, status=201)
    client.request("PATCH", path, {"state": "closed"}, status=201)

    stored = client.request("GET", path)
    expect("issue", (stored["title"], stored["state"], stored["comments"]), (issue["title"], "closed", 1))
    expect("comments", [comment["body"] for comment in client.request("GET", f"{path}/comments")], ["Fixed."])
    expect("open issues", client.request("GET", repository)["open_issues_count"], 0)
