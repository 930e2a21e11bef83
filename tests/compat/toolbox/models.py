"""sqlacodegen writes models of a schema; Alembic compares them with it, and migrates an empty database to them."""

from pathlib import Path

from bench import HOST, INSTALLED, PASSWORD, PORT, USER, databases, heard, say, say_contents, sql

PROGRAMS = INSTALLED / "python/bin"
SERVER = f"mysql+pymysql://{USER}:{PASSWORD}@{HOST}:{PORT}"
ENVIRONMENT = f"""
import sqlalchemy, generated
from alembic import context
with sqlalchemy.create_engine("{SERVER}/" + context.get_x_argument()[0]).begin() as connection:
    context.configure(connection, target_metadata=generated.Base.metadata, compare_server_default=True)
    context.run_migrations()
"""


def alembic(database: str, *command: str) -> None:
    said = heard(PROGRAMS / "alembic", "-x", database, *command)
    say(f"alembic {command[0]} on {database}", said, {"0x[0-9a-f]{8,}": "", r"^  .*": ""})


with databases("shop", "migrated"):
    sql("shop", "DROP INDEX lower_title ON book")  # sqlacodegen writes it without its expression.
    say("sqlacodegen", heard(PROGRAMS / "sqlacodegen", "--noviews", "--outfile", "generated.py", f"{SERVER}/shop"))
    say("models", Path("generated.py").read_text())
    say(
        "views",
        heard(PROGRAMS / "sqlacodegen", "--generator", "tables", "--tables", "bestseller,plain", f"{SERVER}/shop"),
    )
    heard(PROGRAMS / "alembic", "init", "migrations")
    Path("migrations/env.py").write_text(ENVIRONMENT)
    alembic("shop", "check")
    alembic("migrated", "revision", "--autogenerate", "--rev-id", "1", "-m", "first")
    alembic("migrated", "upgrade", "head")
    alembic("migrated", "check")
    say_contents("migrated", "migrated")
