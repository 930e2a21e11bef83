"""Debian's MediaWiki on PHP's built-in server: log in, create a page, edit it, and view it."""

import re
from typing import TYPE_CHECKING, Any

from journey_support import (
    ADMIN_PASSWORD,
    DOWNLOADS,
    Client,
    download_once,
    execute,
    expect,
    install_packages,
    journey_directory,
    run,
    setting,
)

if TYPE_CHECKING:
    from pathlib import Path

HOME = DOWNLOADS / "mediawiki"
SETTINGS = """
$wgServer = getenv( 'SERVER_URL' );
$wgDBserver = getenv( 'MYSQL_HOST' ) . ':' . getenv( 'MYSQL_TCP_PORT' );
$wgDBname = getenv( 'MYSQL_DATABASE' );
$wgDBuser = getenv( 'MYSQL_USER' );
$wgDBpassword = getenv( 'MYSQL_PWD' );

$wgEnableEmail = false;
$wgPingback = false;
$wgUseInstantCommons = false;

# Debian's defaults for these are under /var.
$wgCacheDirectory = __DIR__ . '/cache';
$wgDBerrorLog = 'php://stderr';
$wgDebugLogGroups = array_fill_keys( [ 'exception', 'error', 'fatal' ], 'php://stderr' );
"""


def download(staging: Path) -> Path:
    """Unpacks the packages, because installing them would install and start Apache."""
    run("apt-get", "download", "mediawiki", "mediawiki-classes", cwd=staging)
    for package in staging.glob("*.deb"):
        run("dpkg", "-x", package, staging / "root")
    home = staging / "root/usr/share/mediawiki"
    for link in ("LocalSettings.php", "config", "extensions", "images"):
        (home / link).unlink()
    (home / "extensions").mkdir()
    return home


def install() -> None:
    install_packages("php-cli", "php-intl", "php-mbstring", "php-mysql", "php-xml")
    download_once(HOME, download)


def setup() -> None:
    directory = journey_directory() / "mediawiki"
    directory.mkdir()
    options = [
        f"--dbserver={setting('MYSQL_HOST')}:{setting('MYSQL_TCP_PORT')}",
        f"--dbname={setting('MYSQL_DATABASE')}",
        f"--dbuser={setting('MYSQL_USER')}",
        f"--dbpass={setting('MYSQL_PWD')}",
        f"--confpath={directory}",
        f"--pass={ADMIN_PASSWORD}",
        "--scriptpath=",
    ]
    run("php", HOME / "maintenance/install.php", *options, "Journey", "Admin")
    path = directory / "LocalSettings.php"
    path.write_text(re.sub(r"(?m)^\$wg(Server|DB(server|name|user|password)) = .*\n", "", path.read_text()) + SETTINGS)


def serve() -> None:
    directory = journey_directory() / "mediawiki"
    environment = {"MW_CONFIG_FILE": str(directory / "LocalSettings.php"), "PHP_CLI_SERVER_WORKERS": "4"}
    execute("php", "-d", "opcache.enable=1", "-S", f"127.0.0.1:{setting('PORT')}", cwd=HOME, env=environment)


def settle() -> None:
    environment = {"MW_CONFIG_FILE": str(journey_directory() / "mediawiki/LocalSettings.php")}
    execute("php", "maintenance/runJobs.php", cwd=HOME, env=environment)


def call_api(client: Client, method: str, action: str, **parameters: str) -> Any:
    """MediaWiki reports an error with status 200, in the body."""
    path = f"/api.php?format=json&formatversion=2&action={action}"
    if method == "GET":
        response = client.request(method, path + "".join(f"&{name}={value}" for name, value in parameters.items()))
    else:
        response = client.request(method, path, form=parameters)
    expect(f"error of {action}", response.get("error") if isinstance(response, dict) else response[:500], None)
    return response[action]


def test() -> None:
    client = Client(setting("SERVER_URL"))
    token = call_api(client, "GET", "query", meta="tokens", type="login")["tokens"]["logintoken"]
    credentials = {"username": "Admin", "password": ADMIN_PASSWORD}
    login = call_api(client, "POST", "clientlogin", logintoken=token, loginreturnurl=client.url, **credentials)
    expect("login", login["status"], "PASS")
    token = call_api(client, "GET", "query", meta="tokens")["tokens"]["csrftoken"]

    page = {"title": "Aurora", "token": token, "assert": "user"}
    text = "An aurora is green. See the [[Main Page]]. [[Category:Sky]]"
    created = call_api(client, "POST", "edit", text=text, summary="Create", createonly="1", **page)
    expect("creation", (created["result"], created.get("new")), ("Success", True))
    text, revision = text.replace("green", "green or red"), created["newrevid"]
    edited = call_api(client, "POST", "edit", text=text, summary="Add red", baserevid=str(revision), **page)
    expect("edit", (edited["result"], edited.get("oldrevid")), ("Success", revision))

    expect("the page shows the edit", "green or red" in client.request("GET", "/index.php?title=Aurora"), expected=True)
    [history] = call_api(client, "GET", "query", prop="revisions", titles="Aurora", rvlimit="10")["pages"]
    revisions = [(revision["user"], revision["comment"]) for revision in history["revisions"]]
    expect("history", revisions, [("Admin", "Add red"), ("Admin", "Create")])
