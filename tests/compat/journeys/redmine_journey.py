"""Debian's Redmine on Puma, in production mode: create an issue, log time, resolve it, and read it."""

import base64
import os
import shutil
from pathlib import Path

from journey_support import ADMIN_PASSWORD, Client, execute, expect, install_packages, journey_directory, run, setting

PACKAGE = Path("/usr/share/redmine")
ENVIRONMENT = {
    "RAILS_ENV": "production",
    "RAILS_LOG_TO_STDOUT": "1",
    "REDMINE_INSTANCE": "default",
    "REDMINE_LANG": "en",
    "SECRET_KEY_BASE": "only-for-this-test",
}
DATABASE = """\
production:
  adapter: mysql2
  host: <%= ENV["MYSQL_HOST"] %>
  port: <%= ENV["MYSQL_TCP_PORT"] %>
  database: <%= ENV["MYSQL_DATABASE"].to_json %>
  username: <%= ENV["MYSQL_USER"].to_json %>
  password: <%= ENV["MYSQL_PWD"].to_json %>
  encoding: utf8mb4
"""
SEED = f"""
Redmine::DefaultData::Loader.load("en")
Setting.rest_api_enabled = "1"
User.find_by_login("admin").update!(password: "{ADMIN_PASSWORD}", must_change_passwd: false)
Project.create!(name: "Shop", identifier: "shop")
"""


def install() -> None:
    install_packages("dbconfig-no-thanks", "redmine-mysql", "redmine", "puma")


def rails_environment() -> dict[str, str]:
    """Removes $DATABASE_URL, which Rails would prefer to database.yml although it has no adapter for the scheme."""
    os.environ.pop("DATABASE_URL", None)
    return ENVIRONMENT


def setup() -> None:
    """Copies the application, because it keeps its configuration and its list of gems in its own directory."""
    home = journey_directory() / "redmine"
    shutil.copytree(PACKAGE, home, ignore=shutil.ignore_patterns("instances", "Gemfile.lock", "database.yml", "public"))
    (home / "public").symlink_to(PACKAGE / "public")
    (home / "Gemfile.local").write_text('gem "mysql2"\ngem "puma"\n')
    for name in ("config", "files", "log", "public", "tmp"):
        (home / "instances/default" / name).mkdir(parents=True)
    # Without a configuration.yml, Redmine sends no mail.
    (home / "instances/default/config/database.yml").write_text(DATABASE)
    run("bundle", "install", "--local", cwd=home, env=rails_environment())
    run("ruby", "bin/rails", "db:migrate", cwd=home, env=rails_environment())
    run("ruby", "bin/rails", "runner", SEED, cwd=home, env=rails_environment())


def serve() -> None:
    address = f"tcp://127.0.0.1:{setting('PORT')}"
    execute("bundle", "exec", "puma", "--bind", address, cwd=journey_directory() / "redmine", env=rails_environment())


def find_id(client: Client, path: str, name: str) -> int:
    [items] = client.request("GET", path).values()
    return next(int(item["id"]) for item in items if item["name"] == name)


def test() -> None:
    client = Client(setting("SERVER_URL"))
    client.headers["Authorization"] = "Basic " + base64.b64encode(f"admin:{ADMIN_PASSWORD}".encode()).decode()
    issue = {"project_id": "shop", "subject": "The cart is empty", "estimated_hours": 2}
    issue_id = client.request("POST", "/issues.json", {"issue": issue}, status=201)["issue"]["id"]
    activity = find_id(client, "/enumerations/time_entry_activities.json", "Development")
    time_entry = {"issue_id": issue_id, "hours": 1.5, "activity_id": activity, "comments": "Debugging"}
    client.request("POST", "/time_entries.json", {"time_entry": time_entry}, status=201)
    resolution = {
        "status_id": find_id(client, "/issue_statuses.json", "Resolved"),
        "done_ratio": 100,
        "notes": "Fixed.",
    }
    client.request("PUT", f"/issues/{issue_id}.json", {"issue": resolution}, status=204)

    stored = client.request("GET", f"/issues/{issue_id}.json?include=journals")["issue"]
    expect("status", stored["status"]["name"], "Resolved")
    expect("spent hours", stored["spent_hours"], 1.5)
    expect("notes", [journal["notes"] for journal in stored["journals"]], ["Fixed."])
    issues = client.request("GET", "/projects/shop/issues.json")["issues"]
    expect("issues", [listed["id"] for listed in issues], [issue_id])
