"""Statements whose events cover every column type, DDL, triggers and cascades."""

import random
import threading
from collections import Counter
from typing import TYPE_CHECKING

import pymysql

if TYPE_CHECKING:
    from pymysql.connections import Connection

    from fixtures.servers import Login

MEMBERS = ",".join(f"'m{number}'" for number in range(40))
# Each column type, with some of its values.
TYPES = {
    "TINYINT": ["-128", "127"],
    "SMALLINT UNSIGNED": ["0", "65535"],
    "MEDIUMINT": ["-8388608", "70000"],
    "INT UNSIGNED": ["4294967295", "1"],
    "BIGINT": ["-9223372036854775808", "9007199254740993"],
    "BIGINT UNSIGNED": ["18446744073709551615", "2"],
    "DECIMAL(10,2)": ["-12.5", "0", "99999999.99"],
    "DECIMAL(65,30)": ["-12345678901234567890.000000000123456789", "0.5"],
    "DECIMAL(3,3)": ["0.125", "-0.001"],
    "FLOAT": ["1.5", "-0.25"],
    "DOUBLE": ["0.1", "-1e300"],
    "BIT(1)": ["0", "1"],
    "BIT(19)": ["5", "524287"],
    "YEAR": ["1901", "2155"],
    "DATE": ["'1970-01-02'", "'2024-02-29'"],
    "TIME": ["'00:00:00'", "'838:59:59'", "'-01:30:00'"],
    "TIME(3)": ["'10:20:30.125'"],
    "DATETIME": ["'2024-02-29 23:59:59'"],
    "DATETIME(6)": ["'1999-12-31 00:00:00.000001'"],
    "TIMESTAMP(2) NULL": ["'2038-01-19 03:14:07.99'", "'1970-01-01 00:00:01.01'"],
    "CHAR(3)": ["''", "'é '"],
    "CHAR(255)": ["REPEAT('😀', 255)", "'a'"],
    "VARCHAR(20) CHARACTER SET latin1": ["'café '", "''"],
    "VARCHAR(300)": ["REPEAT('ß', 300)", "'it''s'"],
    "BINARY(4)": ["x'00ff0001'", "'abcd'"],
    "VARBINARY(10)": ["x'00ff00'", "''"],
    "TINYTEXT": ["'a\\nb'"],
    "TEXT": ["REPEAT('text', 100)"],
    "MEDIUMBLOB": ["x'80'", "REPEAT(x'fe', 300)"],
    "LONGTEXT": ["'long'"],
    "ENUM('a','é','c')": ["'é'", "'c'"],
    f"SET({MEMBERS})": ["'m0,m39'", "'m7'"],
    "JSON": ["""'{"b": [1, -70000, 5000000000, 1.5, true, null], "aa": {"é": "x"}}'""", "'[]'", "'7'"],
    "POINT": ["POINT(1, 2)"],
    "GEOMETRY": ["ST_GeomFromText('LINESTRING(0 0, 1 1)')"],
}
TABLES = ("every_type", "parent", "child", "audit", "counter", "changing")
SCHEMA = [
    f"CREATE TABLE every_type (id INT PRIMARY KEY, {', '.join(f'c{n} {ty}' for n, ty in enumerate(TYPES))})",
    "CREATE TABLE parent (id INT PRIMARY KEY, code INT UNIQUE, twice INT AS (id * 2), KEY ((id + 1)))",
    "CREATE TABLE child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE)",
    "CREATE TABLE audit (id BIGINT AUTO_INCREMENT PRIMARY KEY, what LONGTEXT)",
    "CREATE TRIGGER audited AFTER INSERT ON child FOR EACH ROW INSERT INTO audit (what) VALUES (UUID())",
    "CREATE TABLE counter (id INT PRIMARY KEY, n INT)",
    "INSERT INTO counter VALUES (1, 0)",
    "CREATE TABLE changing (id INT PRIMARY KEY, n INT)",
]
# Conflicts, outages, and DDL that another session has already run or undone.
EXPECTED_ERRORS = {1030, 1050, 1051, 1053, 1060, 1061, 1062, 1091, 1146, 1205, 1213, 1290, 1304, 1396, 1412, 1452, 3024}


def connect(login: Login, database: str | None = "app") -> Connection:
    return pymysql.connect(
        host="127.0.0.1",
        port=login.port,
        user=login.user,
        password=login.password,
        database=database,
        autocommit=True,
        init_command="SET time_zone = '+00:00'",
        read_timeout=120,
    )


def typed_row(rng: random.Random) -> list[str]:
    return [rng.choice([*values, "NULL"]) for values in TYPES.values()]


def schema_change(rng: random.Random) -> list[str]:
    return rng.choice(
        [
            ["ALTER TABLE changing ADD extra VARCHAR(5) AFTER id", "ALTER TABLE changing DROP extra"],
            ["ALTER TABLE changing DROP extra"],
            [f"ALTER TABLE changing MODIFY n {rng.choice(['INT', 'BIGINT'])}"],
            ["CREATE INDEX n ON changing (n)", "DROP INDEX n ON changing"],
            ["DROP TABLE IF EXISTS copy, old", "CREATE TABLE copy SELECT * FROM counter", "RENAME TABLE copy TO old"],
            ["CREATE TABLE IF NOT EXISTS old LIKE counter", "TRUNCATE old"],
            ["CREATE TEMPORARY TABLE t (a INT)", "INSERT INTO t VALUES (1)", "DROP TABLE IF EXISTS t, old"],
            ["CREATE OR REPLACE VIEW v AS SELECT * FROM parent"],
            ["DROP PROCEDURE IF EXISTS p", "CREATE PROCEDURE p() BEGIN DO 1; DO 2; END"],
            ["CREATE USER IF NOT EXISTS u IDENTIFIED BY 'a'", "SET PASSWORD FOR u = 'b'", "GRANT SELECT ON app.* TO u"],
        ]
    )


def statements(rng: random.Random) -> list[str]:
    if rng.random() < 0.002:
        return ["INSERT INTO audit (what) VALUES (REPEAT(UUID(), 9000))"]
    a, b = rng.sample(range(1, 12), 2)
    assignments = ", ".join(f"c{n} = {value}" for n, value in rng.sample([*enumerate(typed_row(rng))], 5))
    free_code = f"UPDATE parent SET code = NULL WHERE code = {b}"
    return rng.choice(
        [
            [f"REPLACE INTO every_type VALUES ({a}, {', '.join(typed_row(rng))})"],
            [f"UPDATE every_type SET {assignments} WHERE id IN ({a}, {b})"],
            [f"INSERT IGNORE INTO parent (id, code) VALUES ({a}, {b}), ({b}, {a})"],
            [f"INSERT IGNORE INTO child VALUES ({rng.randrange(99)}, {a}), ({rng.randrange(99)}, {b})"],
            [f"UPDATE child SET parent = {a} WHERE parent = {b}"],
            [f"DELETE FROM parent WHERE id = {a}"],
            ["BEGIN", free_code, f"UPDATE parent SET code = {b} WHERE id = {a}", rng.choice(["COMMIT", "ROLLBACK"])],
            ["BEGIN", free_code, "SAVEPOINT s", "DELETE FROM child", "ROLLBACK TO s", "COMMIT"],
            ["UPDATE counter SET n = n + 1 WHERE id = 1"] * 3,
            [f"INSERT INTO changing (id, n) VALUES ({a}, 0) ON DUPLICATE KEY UPDATE n = n + 1"],
        ]
    )


class Workload:
    """Four sessions that spread over the writers, and reconnect after any error."""

    def __init__(self, writers: list[Login], seed: int) -> None:
        self.writers, self.stopped = writers, threading.Event()
        self.ddl_share = 0.0
        self.completed, self.unexpected = 0, Counter[str]()
        self.threads = [threading.Thread(target=self.run, args=[random.Random(f"{seed} {n}")]) for n in range(4)]
        for thread in self.threads:
            thread.start()

    def run(self, rng: random.Random) -> None:
        while not self.stopped.wait(0.02):
            try:
                with connect(rng.choice(self.writers)) as session:
                    while not self.stopped.wait(0.005):
                        for sql in schema_change(rng) if rng.random() < self.ddl_share else statements(rng):
                            session.query(sql)
                        self.completed += 1
            except pymysql.MySQLError as error:
                if error.args[0] not in EXPECTED_ERRORS | {0, 2003, 2006, 2013}:
                    self.unexpected[str(error)] += 1

    def stop(self) -> None:
        self.stopped.set()
        for thread in self.threads:
            thread.join()
