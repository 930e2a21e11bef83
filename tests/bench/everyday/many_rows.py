"""Workloads on large tables."""

import random
import time
from typing import TYPE_CHECKING

from server import Server, Step, bulk_write, execute, fresh_database, sql

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from pymysql import Connection

ORDERS = """CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer_id INT NOT NULL,
    status VARCHAR(16) NOT NULL, total DECIMAL(10,2) NOT NULL, created_at DATETIME NOT NULL,
    email VARCHAR(255) NOT NULL, note TEXT, attrs JSON, KEY (customer_id), KEY (created_at))"""
WORDS = ["".join(random.Random(n).choices("abcdefghijklmnopqrstuvwxyz", k=7)) for n in range(5000)]


def row_count(server: Server) -> int:
    return int(100_000 * server.scale)


def order_rows(server: Server) -> Iterator[tuple[str, ...]]:
    generator, count, start = random.Random(1), row_count(server), 1_577_836_800
    for n in range(1, count + 1):
        status = ("paid", "shipped", "done", "done", "cancelled")[generator.randrange(5)]
        words = generator.choices(WORDS, k=20)
        yield (
            str(n),
            str(generator.randrange(count // 20) + 1),
            status,
            f"{generator.random() * 500:.2f}",
            time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(start + 60 * n)),
            f"{words[0]}{n}@example.com",
            " ".join(words[1:]),
            f'{{"size": {n % 50}, "tags": ["{words[1]}", "{words[2]}"], "colour": "c{n % 7}"}}',
        )


def data_file(server: Server, kind: str) -> Path:
    path = server.files / f"orders-{row_count(server)}.{kind}"
    if not path.exists():
        with path.open("w") as out:
            for n, row in enumerate(order_rows(server)):
                if kind == "tsv":
                    out.write("\t".join(row) + "\n")
                else:  # Statements of 1 MB, as mysqldump writes them.
                    out.write("," if n % 3300 else ";\n" * (n > 0) + "INSERT INTO orders VALUES ")
                    out.write("({},{},'{}',{},'{}','{}','{}','{}')".format(*row))
            out.write(";\n" * (kind == "sql"))
    return path


def insert_rows(connection: Connection, table: str, rows: Iterable[tuple[object, ...]]) -> None:
    rows = list(rows)
    with connection.cursor() as cursor:
        cursor.executemany(f"INSERT INTO {table} VALUES ({', '.join(['%s'] * len(rows[0]))})", rows)


def dump(server: Server) -> Iterator[Step]:
    """Load a dump of 100,000 rows (30 MB) into a table with two secondary indexes."""
    name, path = "wl_rows", data_file(server, "sql")
    connection = fresh_database(server, name)
    execute(connection, ORDERS, "CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(50), country CHAR(3))")
    insert_rows(
        connection, "customers", ((n + 1, WORDS[n % 5000], f"c{n % 40}") for n in range(row_count(server) // 20))
    )

    def run() -> None:
        with path.open() as source:
            server.client("mysql", name, stdin=source)

    yield Step("load the dump", run, writes=True, defers_work=True)


def load_data(server: Server) -> Iterator[Step]:
    """LOAD DATA LOCAL of the same rows, and TRUNCATE of the table."""
    connection, path = fresh_database(server, "wl_load"), data_file(server, "tsv")
    execute(connection, ORDERS)
    yield bulk_write("LOAD DATA", connection, f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE orders")
    yield bulk_write("TRUNCATE", connection, "TRUNCATE orders")
    execute(connection, "DROP DATABASE wl_load")


def mysqldump(server: Server) -> Iterator[Step]:
    """mysqldump of the rows."""
    name = "wl_rows"
    yield Step(
        "mysqldump",
        lambda: server.client("mysqldump", "--single-transaction", "--no-tablespaces", "--set-gtid-purged=OFF", name),
    )


def stream(server: Server) -> Iterator[Step]:
    """Stream all rows to a client."""
    name = "wl_rows"
    yield Step("SELECT *", lambda: server.client("mysql", "--quick", "-Be", "SELECT * FROM orders", name))


def queries(server: Server) -> Iterator[Step]:
    """Reports and pages over the rows. Each query runs once."""
    connection, count, generator = server.connect("wl_rows"), row_count(server), random.Random(2)
    for label, text in [
        ("COUNT(*)", "SELECT COUNT(*) FROM orders"),
        ("GROUP BY, no index", "SELECT status, COUNT(*), SUM(total) FROM orders GROUP BY status"),
        (
            "GROUP BY indexed column",
            "SELECT customer_id, COUNT(*) n FROM orders GROUP BY customer_id ORDER BY n DESC LIMIT 10",
        ),
        ("COUNT(*) of an index range", f"SELECT COUNT(*) FROM orders WHERE customer_id <= {count // 200}"),
        ("ORDER BY id, OFFSET", f"SELECT * FROM orders ORDER BY id LIMIT 20 OFFSET {count // 2}"),
        ("ORDER BY index, OFFSET", "SELECT * FROM orders ORDER BY created_at DESC LIMIT 20 OFFSET 2000"),
        ("ORDER BY, no index, OFFSET", "SELECT * FROM orders ORDER BY total DESC, id LIMIT 20 OFFSET 2000"),
        (
            "join, selective",
            """SELECT c.name, SUM(o.total) s FROM customers c JOIN orders o ON o.customer_id = c.id
            WHERE c.country = 'c7' GROUP BY c.id ORDER BY s DESC LIMIT 10""",
        ),
        (
            "join, all rows",
            """SELECT c.country, SUM(o.total) FROM orders o JOIN customers c ON c.id = o.customer_id
            GROUP BY c.country""",
        ),
        ("LIKE '%word%'", f"SELECT COUNT(*) FROM orders WHERE note LIKE '%{WORDS[7]}%'"),
        ("JSON path", "SELECT COUNT(*) FROM orders WHERE attrs->>'$.colour' = 'c3'"),
        ("JSON_CONTAINS", f"""SELECT COUNT(*) FROM orders WHERE JSON_CONTAINS(attrs, '"{WORDS[7]}"', '$.tags')"""),
    ]:
        yield sql(label, connection, text)
    for length in 1000, 10_000:
        values = ",".join(str(generator.randrange(count)) for _ in range(length))
        yield sql(f"IN, {length} ids", connection, f"SELECT SUM(total) FROM orders WHERE id IN ({values})")


def change(server: Server) -> Iterator[Step]:
    """A large UPDATE and a large DELETE, each of a fifth of the rows. The table keeps these changes."""
    connection = server.connect("wl_rows")
    yield sql("UPDATE a fifth", connection, "UPDATE orders SET total = total + 1 WHERE status = 'paid'", writes=True)
    yield bulk_write("DELETE a fifth", connection, f"DELETE FROM orders WHERE id > {row_count(server) * 4 // 5}")


def alter(server: Server) -> Iterator[Step]:
    """Migrations on the filled table."""
    connection = server.connect("wl_rows")
    for label, action, undo in [
        ("ADD COLUMN", "ADD COLUMN extra INT NOT NULL DEFAULT 0", "DROP COLUMN extra"),
        ("RENAME COLUMN", "RENAME COLUMN note TO remark", "RENAME COLUMN remark TO note"),
        (
            "ADD COLUMN DEFAULT CURRENT_TIMESTAMP",
            "ADD COLUMN seen DATETIME DEFAULT CURRENT_TIMESTAMP",
            "DROP COLUMN seen",
        ),
        ("ADD COLUMN VIRTUAL", "ADD COLUMN size INT AS (attrs->>'$.size') VIRTUAL", "DROP COLUMN size"),
    ]:
        yield sql(label, connection, f"ALTER TABLE orders {action}", writes=True)
        yield sql(f"{label}: undo", connection, f"ALTER TABLE orders {undo}", writes=True)
    yield bulk_write("ADD INDEX", connection, "ALTER TABLE orders ADD INDEX by_email (email)")
    yield sql("ADD INDEX: undo", connection, "ALTER TABLE orders DROP INDEX by_email", writes=True)


def create_posts(server: Server, count: int) -> Connection:
    connection = fresh_database(server, f"wl_posts_{count}")
    execute(
        connection,
        """CREATE TABLE posts (id INT PRIMARY KEY, slug VARCHAR(255), author VARCHAR(40), site INT,
        number INT, sent TINYINT, attrs JSON, title VARCHAR(200), KEY (slug(191)), KEY (author), KEY (site, number),
        KEY (sent), KEY ((CAST(attrs->>'$.ref' AS UNSIGNED))), KEY ((CAST(attrs->'$.tags' AS UNSIGNED ARRAY))),
        FULLTEXT (title))""",
    )
    generator = random.Random(3)
    rows = [
        (
            n,
            f"post-{n}",
            f"{WORDS[n % 5000]}{n}",
            n % 5,
            n // 5,
            int(n % (count // 10) > 0),
            f'{{"ref": {n}, "tags": [{n}]}}',
            " ".join(generator.choices(WORDS, k=3)) + f" tag{n // 10}",
        )
        for n in range(count)
    ]
    insert_rows(connection, "posts", rows)
    execute(connection, "ANALYZE TABLE posts")
    server.settle()
    return connection


def lookups(server: Server) -> Iterator[Step]:
    """Queries that find a few of 10,000 rows through an index. Their cost should not depend on --scale."""
    count = row_count(server) // 10
    connection = create_posts(server, count)
    execute(connection, "SELECT SUM(number) FROM posts")
    for label, text in [
        ("plain index", "WHERE author = '{word}{n}'"),
        ("prefix index", "WHERE slug = 'post-{n}'"),
        ("LIKE 'prefix%'", "WHERE author LIKE '{word}{n}%'"),
        ("rare flag value", "WHERE sent = 0"),
        ("functional index", "WHERE CAST(attrs->>'$.ref' AS UNSIGNED) = {n}"),
        ("multi-valued index", "WHERE {n} MEMBER OF (attrs->'$.tags')"),
        ("selective EXISTS", "p WHERE EXISTS (SELECT 1 FROM posts WHERE number = p.id AND author = '{word}{n}')"),
        ("full-text", "WHERE MATCH (title) AGAINST ('tag{tenth}')"),
        ("OR of two indexes", "WHERE id = {n} OR author = '{word}{n}'"),
        ("row IN", "WHERE (site, number) IN ((1, {tenth}), (2, {tenth}))"),
        ("two IN lists", "WHERE site IN (1, 2) AND number IN ({tenth}, 7)"),
        ("quoted ids", "WHERE id IN ('{n}', '7')"),
        ("keyset page", "WHERE site > 3 OR site = 3 AND number > {tenth} ORDER BY site, number LIMIT 10"),
        ("latest of a filter", "WHERE site = 2 ORDER BY id DESC LIMIT 10"),
        ("MAX in a subquery", "WHERE site = 2 AND number = (SELECT MAX(number) FROM posts WHERE site = 2)"),
    ]:
        picks = [n * count // 21 for n in range(1, 21)]
        texts = [text.format(n=n, word=WORDS[n % 5000], tenth=n // 10) for n in picks]
        yield sql(f"20 x {label}", connection, *(f"SELECT * FROM posts {text}" for text in texts))
    yield sql("20 x DISTINCT of an index", connection, *["SELECT DISTINCT site FROM posts"] * 20)
