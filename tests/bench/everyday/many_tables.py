"""Workloads on a schema of many small tables."""

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from server import Server, Step, execute, fresh_database, sql

if TYPE_CHECKING:
    from collections.abc import Iterator


def create_table(n: int) -> str:
    """A table with 12 columns, 4 secondary indexes and 2 foreign keys. Many tables refer to t0, as to `users`."""
    keys = (
        ""
        if n == 0
        else f""",
        CONSTRAINT fk_{n}_owner FOREIGN KEY (owner_id) REFERENCES t0 (id),
        CONSTRAINT fk_{n}_parent FOREIGN KEY (parent_id) REFERENCES t{n // 2} (id) ON DELETE CASCADE"""
    )
    return f"""CREATE TABLE t{n} (id BIGINT AUTO_INCREMENT PRIMARY KEY, owner_id BIGINT, parent_id BIGINT,
        code VARCHAR(64) NOT NULL, name VARCHAR(255), body TEXT, amount DECIMAL(12,4), position INT DEFAULT 0,
        active TINYINT(1) NOT NULL DEFAULT 1, settings JSON, created_at DATETIME(6), updated_at DATETIME(6),
        UNIQUE KEY (code), KEY (owner_id), KEY (parent_id), KEY (active, created_at){keys})"""


def table_count(server: Server) -> int:
    return int(100 * server.scale)


def schema(server: Server) -> Iterator[Step]:
    """Load a schema of 100 tables with indexes and foreign keys."""
    connection = fresh_database(server, "wl_schema")
    yield sql("CREATE TABLE, all", connection, *map(create_table, range(table_count(server))), writes=True)


def migrate(server: Server) -> Iterator[Step]:
    """200 migrations on the empty tables of the schema, whatever its size."""
    connection = server.connect("wl_schema")
    tables = [f"t{n * table_count(server) // 40}" for n in range(40)]
    for label, text in [
        ("ADD COLUMN", "ALTER TABLE {0} ADD COLUMN extra INT"),
        ("ADD INDEX", "CREATE INDEX by_extra ON {0} (extra)"),
        ("RENAME COLUMN", "ALTER TABLE {0} RENAME COLUMN extra TO other"),
        ("DROP COLUMN", "ALTER TABLE {0} DROP COLUMN other"),
    ]:
        yield sql(f"40 x {label}", connection, *(text.format(table) for table in tables), writes=True)
    renames = [
        text.format(table)
        for table in tables[1:21]
        for text in ("RENAME TABLE {0} TO {0}_x", "RENAME TABLE {0}_x TO {0}")
    ]
    yield sql("40 x RENAME TABLE", connection, *renames, writes=True)


def cleanup(server: Server) -> Iterator[Step]:
    """Ways to empty the schema between tests. Each test has written to ten tables."""
    connection = server.connect("wl_schema")
    tables = [f"t{n}" for n in range(table_count(server))]
    inserts = [f"INSERT INTO {table} (code) VALUES ('a'), ('b'), ('c')" for table in tables[:10]]
    for verb in "TRUNCATE", "DELETE FROM":
        execute(connection, *inserts)
        yield sql(
            f"{verb}, all tables",
            connection,
            "SET foreign_key_checks = 0",
            *(f"{verb} {table}" for table in tables),
            "SET foreign_key_checks = 1",
            writes=True,
        )
    test = [
        "BEGIN",
        *(text for insert in inserts for text in ("SAVEPOINT s", insert, "RELEASE SAVEPOINT s")),
        "SAVEPOINT s",
        "UPDATE t1 SET position = 1",
        "ROLLBACK TO SAVEPOINT s",
        "SELECT * FROM t1",
        "ROLLBACK",
    ]
    yield sql("100 tests that roll back", connection, *test * 100)
    fixtures = [f"INSERT INTO t1 (code) VALUES ('f{n}')" for n in range(10 * table_count(server))]
    nested = [text for fixture in fixtures for text in ("SAVEPOINT s", fixture, "RELEASE SAVEPOINT s")]
    yield sql("one transaction, 10 savepoints per table", connection, "BEGIN", *nested, "ROLLBACK")


def recreate(server: Server) -> Iterator[Step]:
    """DROP DATABASE and CREATE DATABASE. Add the time of `schema` for a complete reset."""
    connection, name = server.connect("wl_schema"), "wl_schema"
    yield sql("DROP and CREATE DATABASE", connection, f"DROP DATABASE {name}", f"CREATE DATABASE {name}", writes=True)
    execute(connection, f"DROP DATABASE {name}")


def parallel(server: Server) -> Iterator[Step]:
    """Eight test workers, each with its own database of 10 tables."""
    count = int(10 * server.scale)
    connections = [fresh_database(server, f"wl_worker_{n}") for n in range(8)]

    def everywhere(label: str, statements: list[str]) -> Step:
        def run() -> None:
            with ThreadPoolExecutor(8) as pool:
                list(
                    pool.map(lambda n: execute(connections[n], *(s.replace("%", str(n)) for s in statements)), range(8))
                )

        return Step(label, run, writes=True)

    yield everywhere("8 x CREATE TABLE, all", [create_table(n) for n in range(count)])
    yield everywhere("8 x 10 ADD COLUMN", [f"ALTER TABLE t{n} ADD COLUMN extra INT" for n in range(min(10, count))])
    test = [
        text
        for n in range(count)
        for text in (f"INSERT INTO t{n} (code) VALUES ('a')", f"UPDATE t{n} SET position = 1", f"TRUNCATE t{n}")
    ]
    yield everywhere("8 x INSERT, UPDATE, TRUNCATE, all", ["SET foreign_key_checks = 0", *test])
    yield everywhere("8 x DROP DATABASE", ["DROP DATABASE wl_worker_%"])


def introspect(server: Server) -> Iterator[Step]:
    """The kinds of catalog queries that ORMs send: for each of 20 tables, and for the whole schema."""
    connection = server.connect("wl_schema")
    tables = [f"t{n * table_count(server) // 20}" for n in range(20)]
    this = "WHERE table_schema = DATABASE() AND table_name = '{0}'"
    for label, text in [
        ("table exists", f"SELECT table_name FROM information_schema.tables {this}"),
        (
            "columns",
            f"SELECT column_name, column_type FROM information_schema.columns {this} ORDER BY ordinal_position",
        ),
        ("indexes", f"SELECT index_name, column_name FROM information_schema.statistics {this} ORDER BY seq_in_index"),
        (
            "foreign keys (join)",
            """SELECT k.column_name, k.referenced_table_name, r.delete_rule
            FROM information_schema.referential_constraints r
            JOIN information_schema.key_column_usage k USING (constraint_schema, constraint_name)
            WHERE k.referenced_column_name IS NOT NULL AND k.table_schema = DATABASE() AND k.table_name = '{0}'
            AND r.constraint_schema = DATABASE() AND r.table_name = '{0}'""",
        ),
        (
            "constraints (join)",
            """SELECT k.constraint_name, k.column_name, c.constraint_type
            FROM information_schema.key_column_usage k JOIN information_schema.table_constraints c
            ON c.table_schema = k.table_schema AND c.table_name = k.table_name AND c.constraint_name = k.constraint_name
            WHERE k.table_schema = DATABASE() AND k.table_name = '{0}'""",
        ),
        (
            "columns (LIKE)",
            """SELECT column_name FROM information_schema.columns
            WHERE table_schema = DATABASE() AND table_name LIKE '{0}'""",
        ),
        ("SHOW FULL COLUMNS", "SHOW FULL COLUMNS FROM {0}"),
        ("SHOW INDEX", "SHOW INDEX FROM {0}"),
        ("SHOW CREATE TABLE", "SHOW CREATE TABLE {0}"),
        ("SHOW TABLES LIKE", "SHOW TABLES LIKE '{0}'"),
        ("SHOW TABLE STATUS LIKE", "SHOW TABLE STATUS LIKE '{0}'"),
    ]:
        yield sql(f"20 x {label}", connection, *(text.format(table) for table in tables))
    for view in "tables", "columns", "statistics", "key_column_usage":
        yield sql(f"all {view}", connection, f"SELECT * FROM information_schema.{view} WHERE table_schema = DATABASE()")
