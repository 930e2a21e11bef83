"""Keycloak from Maven Central, in production mode: create a group and a user in it, rename the user, and log in."""

import shutil
from typing import TYPE_CHECKING

from journey_support import (
    ADMIN_PASSWORD,
    DOWNLOADS,
    Client,
    download_once,
    execute,
    expect,
    journey_directory,
    run,
    setting,
    temporary_server,
)

if TYPE_CHECKING:
    from pathlib import Path

VERSION = "26.5.6"
DISTRIBUTION = DOWNLOADS / f"keycloak-{VERSION}"


def download(staging: Path) -> Path:
    """Also builds the server for MySQL, which every start would do otherwise."""
    artifact = f"org.keycloak:keycloak-quarkus-dist:{VERSION}:zip"
    run("mvn", "-q", "-B", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={staging}", cwd=staging)
    run("unzip", "-q", f"keycloak-quarkus-dist-{VERSION}.zip", cwd=staging)
    home = staging / DISTRIBUTION.name
    run(home / "bin/kc.sh", "build", "--db=mysql")
    return home


def install() -> None:
    download_once(DISTRIBUTION, download)


def log_in(client: Client, realm: str, username: str, password: str) -> str:
    form = {"grant_type": "password", "client_id": "admin-cli", "username": username, "password": password}
    return str(client.request("POST", f"/realms/{realm}/protocol/openid-connect/token", form=form)["access_token"])


def setup() -> None:
    """Keycloak writes beside its scripts, so each run has a copy of all but the libraries."""
    home = journey_directory() / "keycloak"
    shutil.copytree(DISTRIBUTION, home, ignore=shutil.ignore_patterns("lib"))
    (home / "lib").symlink_to(DISTRIBUTION / "lib")
    with temporary_server("keycloak", "/realms/master", home) as client:
        client.headers["Authorization"] = f"Bearer {log_in(client, 'master', 'admin', ADMIN_PASSWORD)}"
        client.request("POST", "/admin/realms", {"realm": "shop", "enabled": True}, status=201)


def serve() -> None:
    environment = {
        "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1",  # The optimizing compiler only slows a short run.
        "KC_DB_URL_HOST": setting("MYSQL_HOST"),
        "KC_DB_URL_PORT": setting("MYSQL_TCP_PORT"),
        "KC_DB_URL_DATABASE": setting("MYSQL_DATABASE"),
        "KC_DB_USERNAME": setting("MYSQL_USER"),
        "KC_DB_PASSWORD": setting("MYSQL_PWD"),
        "KC_HTTP_ENABLED": "true",
        "KC_HTTP_HOST": "127.0.0.1",
        "KC_HTTP_PORT": setting("PORT"),
        "KC_HOSTNAME": setting("SERVER_URL"),
        "KC_CACHE": "local",  # The default listens for other members of a cluster.
        "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
        "KC_BOOTSTRAP_ADMIN_PASSWORD": ADMIN_PASSWORD,
    }
    home = journey_directory() / "keycloak"
    execute(home / "bin/kc.sh", "start", "--optimized", cwd=home, env=environment)


def test() -> None:
    client, realm, password = Client(setting("SERVER_URL")), "/admin/realms/shop", "only-for-alice"
    client.headers["Authorization"] = f"Bearer {log_in(client, 'master', 'admin', ADMIN_PASSWORD)}"
    client.request("POST", f"{realm}/groups", {"name": "staff"}, status=201)
    profile = {"username": "alice", "email": "alice@example.com", "firstName": "Alice", "lastName": "Example"}
    account = {"enabled": True, "groups": ["staff"], "credentials": [{"type": "password", "value": password}]}
    client.request("POST", f"{realm}/users", {**profile, **account}, status=201)
    users = client.request("GET", f"{realm}/users?username=alice&exact=true")
    expect("users", [user["email"] for user in users], [profile["email"]])
    path = f"{realm}/users/{users[0]['id']}"
    client.request("PUT", path, {**profile, "lastName": "Sample"}, status=204)
    log_in(Client(client.url), "shop", "alice", password)

    expect("last name", client.request("GET", path)["lastName"], "Sample")
    expect("groups", [group["name"] for group in client.request("GET", f"{path}/groups")], ["staff"])
