"""drizzle-kit: a schema is pushed, pushed again, changed, pulled and migrated; one that it has not made is pulled."""

import json
from pathlib import Path

from bench import HERE, HOST, INSTALLED, PASSWORD, PORT, USER, databases, heard, say, say_contents

# How often it shows its progress is a matter of time.
PROGRESS = {
    r"\[[^✓i]\] .*?(?=\[[^\]]\]|$)": "",
    r"\d{4}_\w+\.sql": "first.sql",
    r"^\s+at .*": "",
    r"^(No config|Reading|~).*": "",
}


def kit(title: str, database: str, *command: str) -> None:
    login = {"host": HOST, "port": int(PORT), "user": USER, "password": PASSWORD, "database": database}
    settings = {"dialect": "mysql", "schema": "schema.ts", "out": database, "dbCredentials": login}
    Path("drizzle.config.json").write_text(json.dumps(settings))
    say(title, heard("node", "node_modules/drizzle-kit/bin.cjs", *command), PROGRESS)


def pull(database: str) -> None:
    kit(f"pull {database}", database, "pull")
    for file in sorted(Path(database).glob("*.ts")):
        say(f"{database}/{file.name}", file.read_text(), {"^import .*": ""})


Path("node_modules").symlink_to(INSTALLED / "drizzle/node_modules")
schema = (HERE / "drizzle.mjs").read_text()
Path("schema.ts").write_text(schema)
with databases("legacy", "pushed", "migrated"):
    kit("push", "pushed", "push", "--force")
    kit("push again", "pushed", "push", "--force", "--verbose")
    Path("schema.ts").write_text(schema.replace("length: 60", "length: 80").replace("// later: ", ""))
    kit("push a change", "pushed", "push", "--force", "--verbose")
    say_contents("pushed", "pushed")
    pull("pushed")
    pull("legacy")
    kit("generate", "migrated", "generate")
    kit("migrate", "migrated", "migrate")
    kit("push after migrate", "migrated", "push", "--force", "--verbose")
