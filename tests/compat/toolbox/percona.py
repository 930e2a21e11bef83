"""Percona Toolkit: grants, keys, a summary, rows that are archived, compared and brought into line, and a query killed."""

import contextlib
import re
import threading

import pymysql

from bench import HOST, PASSWORD, PORT, USER, Hidden, databases, heard, say, sql

SERVER = f"h={HOST},P={PORT},u={USER},p={PASSWORD}"
LOGIN = ("--host", HOST, "--port", PORT, "--user", USER, "--password", PASSWORD)
# These would ask their makers for new versions.
CURIOUS = "archiver duplicate-key-checker find heartbeat kill table-checksum table-sync deadlock-logger fk-error-logger".split()


def tool(name: str, *options: str, hidden: Hidden | None = None, title: str = "") -> None:
    quiet = ["--no-version-check"] if name in CURIOUS else []
    say(f"pt-{name} {title}".strip(), heard(f"pt-{name}", *quiet, *options), hidden)


def sleep() -> None:
    with contextlib.suppress(pymysql.MySQLError):
        sql("shop", "SELECT SLEEP(20) FROM author")


def grants() -> None:
    sql(
        "shop",
        "CREATE ROLE reading",
        "CREATE USER clerk IDENTIFIED BY 'only-here' WITH MAX_USER_CONNECTIONS 5 PASSWORD EXPIRE INTERVAL 90 DAY",
        "GRANT SELECT, SHOW VIEW ON shop.* TO reading",
        "GRANT reading TO clerk",
        "GRANT PROCESS ON *.* TO clerk",
        "GRANT INSERT, UPDATE (title, price) ON book TO clerk WITH GRANT OPTION",
        "GRANT EXECUTE ON PROCEDURE raise_prices TO clerk",
        "SET DEFAULT ROLE reading TO clerk",
    )
    tool("show-grants", "--only", "clerk,reading", "--no-header", SERVER)
    tool("show-grants", "--only", "reading", "--no-header", "--revoke", SERVER, title="--revoke")
    sql(None, "DROP USER clerk, reading")


def summary() -> None:
    """Its figures are the server's own; that it has one for each name is not."""
    text = heard("pt-mysql-summary", "--sleep", "1", "--databases", "shop", *LOGIN)
    before, _, rest = text.partition("# Schema #")
    schema, _, after = rest.partition("# Noteworthy Technologies #")
    say("pt-mysql-summary, schema", schema)
    for name, value in re.findall(r"^ *(\w[^|\n]*?) \|(.*)", before + after, re.M):
        say(f"pt-mysql-summary, {name}", "has a value" if value.strip() else "is empty")
    say(
        "pt-mysql-summary",
        "\n".join(
            re.findall(r"^(?:# (?!Report On Port)\w.*?(?= #)|exit \d+|.*(?:ERROR \d|rror:|line \d+).*)", text, re.M)
        ),
    )


with databases("shop", "copy", "percona"):
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)"
    sql(
        "shop",
        "CREATE TABLE visit (id int PRIMARY KEY, page varchar(20), day date, spent float, KEY a (page), KEY b (page, day), KEY c (day, id))",
        f"INSERT INTO visit {numbers} SELECT i, CONCAT('p', i % 7), '2020-01-01' + INTERVAL i DAY, i / 8 FROM n",
        "CREATE TABLE copy.visit LIKE visit",
        "ANALYZE TABLE visit",
    )
    grants()
    tool("duplicate-key-checker", "--databases", "shop", SERVER, hidden={r"(Size Duplicate Indexes) +\d+": r"\1"})
    tool("find", *LOGIN, "shop", "--engine", "InnoDB", "--printf", r"%D.%N %E %R %L %P\n")
    tool("find", *LOGIN, "shop", "--trigger", "TRIM", "--or", "--procedure", "price", "--view", "author", title="code")
    summary()
    source, target = f"{SERVER},D=shop,t=visit", f"{SERVER},D=copy,t=visit"
    chunks = ("--limit", "40", "--commit-each", "--no-check-charset")
    tool("archiver", "--source", source, "--dest", target, "--where", "id <= 100", *chunks, "--why-quit")
    bulk = ("--bulk-insert", "--bulk-delete", "--where", "id <= 200")
    tool("archiver", "--source", f"{source},L=1", "--dest", f"{target},L=1", *bulk, *chunks, title="in bulk")
    say("archived", str(sql("shop", "SELECT COUNT(*), (SELECT SUM(id) FROM copy.visit) FROM visit")))
    sql("shop", "INSERT INTO visit SELECT * FROM copy.visit", "INSERT IGNORE INTO copy.visit SELECT * FROM visit")
    for algorithm in ("Chunk", "Nibble", "GroupBy", "Stream"):
        sql("copy", "DELETE FROM visit WHERE id = 7", "UPDATE visit SET page = 'x' WHERE id = 250")
        options = ("--execute", "--print", "--algorithms", algorithm, "--chunk-size", "50", "--no-check-slave")
        tool("table-sync", *options, source, target, hidden={r"/\*percona.*": ""}, title=algorithm)
    checks = ("--no-check-binlog-format", "--recursion-method", "none", "--chunk-size", "100", "--chunk-time", "0")
    times = {r"^\d\d-\d\dT[\d:]+": "", r" \d+\.\d{3} ": " "}
    tool("table-checksum", "--databases", "shop", *checks, SERVER, hidden=times)
    with contextlib.suppress(pymysql.ProgrammingError):  # The tool has said why there is no table.
        for row in sql(
            "percona", "SELECT tbl, chunk, lower_boundary, upper_boundary, this_crc, this_cnt FROM checksums"
        ):
            say("checksums", str(row))
    tool("heartbeat", "-D", "percona", "--create-table", "--update", "--run-time", "1", SERVER)
    tool("fk-error-logger", "--iterations", "1", SERVER, hidden={r"(?s)\A.*(?=^exit)": ""})
    tool("deadlock-logger", "--iterations", "1", SERVER)
    sleeper = threading.Thread(target=sleep)
    sleeper.start()
    victim = ("--match-db", "shop", "--match-info", "SLEEP", "--kill", "--print", "--interval", "1", "--run-time", "2")
    tool("kill", *victim, SERVER, hidden={r"KILL \d+ \(Query \d+": "KILL ("})
    sleeper.join()
