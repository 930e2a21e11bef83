"""Runs random everyday migrations on two tables with foreign keys, and compares which statements are refused."""

from typing import TYPE_CHECKING

from rounds import Cases, compare_steps, run_cases
from schedules import execute
from templates import Expander

if TYPE_CHECKING:
    from pymysql.connections import Connection
    from report import Difference
    from statements import Server

STEPS = 5
TERMS = {
    "TYPE": (
        "{INT|INT|BIGINT|INT UNSIGNED|SMALLINT|VARCHAR(10)|VARCHAR(20)|VARCHAR(50)|VARCHAR(255)|VARCHAR(1000)|CHAR(20)"
        "|VARCHAR(20) CHARACTER SET latin1|VARCHAR(20) COLLATE utf8mb4_bin|TEXT|DECIMAL(10,2)|BINARY(16)|VARBINARY(20)}"
    ),
    "NULL": "{||NULL|NOT NULL|NOT NULL}",
    "ACTION": "{|||ON DELETE CASCADE|ON DELETE SET NULL|ON UPDATE CASCADE}",
    "FORMAT": "ROW_FORMAT={DYNAMIC|COMPACT|REDUNDANT|COMPRESSED}",
    "PLACE": "{||||FIRST|AFTER n}",
    "COLUMN": "{id|code|n|name|ref}",
    "NEW": (
        "{$TYPE $NULL|$TYPE $NULL|INT NOT NULL DEFAULT 0|JSON|DATETIME DEFAULT NOW()|ENUM('a','b')|INT AS (n + 1) {VIRTUAL|STORED}"
        "|VARCHAR(36) DEFAULT (UUID())|VARCHAR(9000)|INT UNIQUE|INT AUTO_INCREMENT UNIQUE|INT CHECK (n > 0)}"
    ),
    "KEY": "{$COLUMN|$COLUMN|n, $COLUMN|name(10)|$COLUMN DESC|(n + 1)}",
    "CHANGE": (
        "{ADD {x|y} $NEW $PLACE|ADD {x|y} $NEW $PLACE|DROP {$COLUMN|x|extra}"
        "|MODIFY $COLUMN $TYPE $NULL $PLACE|MODIFY $COLUMN $TYPE $NULL"
        "|MODIFY {id|ref|n} INT $NULL {|||AUTO_INCREMENT|DEFAULT 1|COMMENT 'c'} $PLACE"
        "|MODIFY {code|name} VARCHAR({10|20|60|200}) $NULL $PLACE"
        "|CHANGE {id|ref|n} renamed {INT|INT|BIGINT} $NULL|CHANGE {code|name} renamed VARCHAR({20|60}) $NULL"
        "|RENAME COLUMN $COLUMN TO renamed|ALTER $COLUMN {SET DEFAULT 1|DROP DEFAULT|SET INVISIBLE}"
        "|ADD {INDEX|INDEX|UNIQUE} ($KEY)|ADD FULLTEXT ({name|code})|DROP INDEX {code|by_name|by_ref}"
        "|RENAME INDEX {code|by_name} TO other|ALTER INDEX {code|by_name} INVISIBLE"
        "|DROP PRIMARY KEY{|, ADD PRIMARY KEY ({n|id, n|code})}"
        "|ADD FOREIGN KEY {(ref) REFERENCES parent ({id|id|n})|(n) REFERENCES parent (id)|(name) REFERENCES parent (code)} $ACTION"
        "|DROP FOREIGN KEY {by_ref|by_code}|ADD CHECK ({n|ref|id} > 0)"
        "|CONVERT TO CHARACTER SET {latin1|utf8mb3|utf8mb4|utf8mb4 COLLATE utf8mb4_unicode_ci}"
        "|DEFAULT CHARACTER SET {latin1|utf8mb4}|$FORMAT|COMMENT 'c'|AUTO_INCREMENT = 100|ENGINE = InnoDB|FORCE}"
    ),
    "HOW": (
        "{|||, ALGORITHM={INSTANT|INSTANT|INPLACE|INPLACE|COPY}|, ALGORITHM={INSTANT|INPLACE}|, LOCK={NONE|NONE|SHARED}"
        "|, ALGORITHM=INPLACE, LOCK=NONE}"
    ),
    "REST": (
        "n INT $NULL, name VARCHAR({20|100|255}){|, KEY by_name (name(20))}"
        "{||||, extra TEXT|, extra TEXT, FULLTEXT (extra)|, extra INT AS (n * 2) {VIRTUAL|STORED}}"
    ),
    "OPTIONS": "{||||||$FORMAT}",
}
TABLES = (
    "CREATE TABLE parent (id INT {|AUTO_INCREMENT} PRIMARY KEY, code VARCHAR(20) $NULL UNIQUE, ref INT, $REST) $OPTIONS",
    (
        "CREATE TABLE child (id INT {|AUTO_INCREMENT} PRIMARY KEY, code VARCHAR(20), ref INT, $REST"
        "{|, CONSTRAINT by_ref FOREIGN KEY (ref) REFERENCES parent (id) $ACTION}"
        "{|, CONSTRAINT by_code FOREIGN KEY (code) REFERENCES parent (code) $ACTION}) $OPTIONS"
    ),
    "INSERT INTO parent (id, code, ref, n, name) VALUES (1, '1', 1, 1, '1'), (2, '2', 2, 2, '2')",
    "INSERT INTO child (id, code, ref, n, name) VALUES (1, '1', 1, 1, '1'), (2, '2', 2, 2, '2')",
    "SET foreign_key_checks = {1|1|1|0}, sql_mode = {DEFAULT|DEFAULT|''}",
)
MIGRATIONS = (
    *["ALTER TABLE {parent|child} $CHANGE{||, $CHANGE}$HOW"] * 12,
    "CREATE {INDEX|UNIQUE INDEX} made ON {parent|child} ($KEY) {|ALGORITHM={INSTANT|INPLACE}|LOCK=NONE}",
    "{TRUNCATE|DROP} TABLE parent",
    "CREATE TABLE other (id INT PRIMARY KEY, p $TYPE $NULL, FOREIGN KEY (p) REFERENCES parent ($COLUMN) $ACTION) $OPTIONS",
    "CREATE TABLE parent (id {INT|BIGINT} PRIMARY KEY, code VARCHAR(20) {|UNIQUE})",
    "CREATE TABLE wide (id INT PRIMARY KEY, #{5|12|25|45|220}#{TEXT|VARCHAR(40)|VARCHAR(60)|VARCHAR(255)|CHAR(50)}#) $OPTIONS",
)
RESET = (
    "SET foreign_key_checks = 1, sql_mode = DEFAULT",
    "DROP DATABASE IF EXISTS refusals",
    "CREATE DATABASE refusals",
    "USE refusals",
)


def repeat_columns(sql: str) -> str:
    """Replaces `#COUNT#TYPE#` with that many columns."""
    if "#" not in sql:
        return sql
    before, count, kind, after = sql.split("#")
    return before + ", ".join(f"c{number} {kind}" for number in range(int(count))) + after


def observe(session: Connection, sql: str) -> list[str]:
    status = execute(session, sql)
    return [status if status.startswith("error") else execute(session, "DO 0")]


def run_script(sessions: list[Connection], expander: Expander) -> Difference | None:
    script = [expander.expand(template) for template in TABLES]
    for session in sessions:
        for sql in (*RESET, *script):
            session.query(sql)
    steps = (repeat_columns(expander.expand(template)) for template in expander.choices(MIGRATIONS, k=STEPS))
    return compare_steps(script, steps, lambda sql: [observe(session, sql) for session in sessions])


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    def run_case(sessions: list[Connection], number: int) -> Difference | None:
        return run_script(sessions, Expander(f"{seed} {number}", TERMS))

    return run_cases(servers, (), run_case, count)
