"""Turns a database into statements that recreate everything that a template copies."""

from contextlib import closing
from typing import TYPE_CHECKING

from borealis_db.endpoints import BorealisError, Endpoint, Session, quote_name

if TYPE_CHECKING:
    from collections.abc import Iterator

# With these settings, every stored value reads back and loads unchanged.
SQL_MODE = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"
SETTINGS = f"sql_mode = '{SQL_MODE}', time_zone = '+00:00', foreign_key_checks = 0, sql_quote_show_create = 1"
MAX_INSERT_CHARACTERS = 1 << 20
NO_SUCH_TABLE = 1146
ESCAPES = str.maketrans({"\\": "\\\\", "'": "\\'", "\0": "\\0"})


def dump_database(endpoint: Endpoint) -> list[str]:
    with closing(Session(endpoint, SETTINGS)) as session:
        session.query(f"USE {quote_name(endpoint.database)}")
        (collation,) = session.column("SELECT @@collation_database")
        statements = [f"ALTER DATABASE COLLATE {collation}"]
        tables = session.query("SHOW FULL TABLES")
        for name in (name for name, kind in tables if kind != "VIEW"):
            statements += [session.query(f"SHOW CREATE TABLE {quote_name(name)}")[0][1], *dump_rows(session, name)]
        # Triggers follow the rows so that they do not fire. Views come last because they may call functions.
        statements += dump_programs(session)
        for name in (name for name, kind in tables if kind == "VIEW"):
            statements.append(session.query(f"SHOW CREATE VIEW {quote_name(name)}")[0][1])
        return statements


def load_database(endpoint: Endpoint, statements: list[str]) -> None:
    name = endpoint.database
    with closing(Session(endpoint, SETTINGS)) as session:
        session.query(f"DROP DATABASE IF EXISTS {quote_name(name)}")
        session.query(f"CREATE DATABASE {quote_name(name)}")
        session.query(f"USE {quote_name(name)}")
        while statements:
            # A view may select from one that comes later.
            postponed = []
            for statement in statements:
                try:
                    session.query(statement)
                except BorealisError as error:
                    postponed.append(statement)
                    if error.code != NO_SUCH_TABLE or len(postponed) == len(statements):
                        raise
            statements = postponed


def dump_rows(session: Session, table: str) -> Iterator[str]:
    columns = session.query(
        "SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = DATABASE()"
        f" AND table_name = {literal(table)} AND generation_expression = '' ORDER BY ordinal_position"
    )
    names = ", ".join(quote_name(name) for name, _ in columns)
    # A FLOAT is printed with only six digits.
    values = ", ".join(quote_name(name) + (" + 0e0" if kind == "float" else "") for name, kind in columns)
    rows = session.query(f"SELECT {values} FROM {quote_name(table)}")
    batch, size = [], 0
    for number, row in enumerate(rows, 1):
        batch.append(f"({', '.join(map(literal, row))})")
        size += len(batch[-1])
        if size > MAX_INSERT_CHARACTERS or number == len(rows):
            yield f"INSERT INTO {quote_name(table)} ({names}) VALUES {', '.join(batch)}"
            batch, size = [], 0


def dump_programs(session: Session) -> Iterator[str]:
    routines = "SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = DATABASE()"
    triggers = (
        "SELECT 'TRIGGER', trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE()"
        " ORDER BY action_order"
    )
    for kind, name in session.query(routines) + session.query(triggers):
        _, sql_mode, definition, _, collation, *_ = session.query(f"SHOW CREATE {kind} {quote_name(name)}")[0]
        yield f"SET sql_mode = '{sql_mode}', collation_connection = {collation}"
        yield definition
    yield f"SET NAMES utf8mb4, sql_mode = '{SQL_MODE}'"


def literal(value: str | bytes | None) -> str:
    if value is None:
        return "NULL"
    return f"X'{value.hex()}'" if isinstance(value, bytes) else f"'{value.translate(ESCAPES)}'"
