"""Runs random changes of rows and columns on a random table with triggers, a view and a child table.

After each one, it compares what an application can observe: the status, generated IDs, trigger calls and all rows.
"""

import re
from typing import TYPE_CHECKING

from rounds import Cases, compare_steps, run_cases
from schedules import execute
from templates import Expander

if TYPE_CHECKING:
    from pymysql.connections import Connection
    from report import Difference
    from statements import Server

STEPS = 12
TERMS = {
    "ID": "{NULL|NULL|0|DEFAULT|1|2|7|20}",
    "KEY": "{1|2|3|4|5|6|NULL}",
    "VALUE": "{1|2|2|13|NULL|1000|2.5|'3'|DEFAULT}",
    "TEXT": "{'a'|'A'|'b '|'toolong'|12|NULL|DEFAULT}",
    "ROW": "($ID, $KEY, $VALUE, $TEXT)",
    "ROWS": "{t|t|t|w} (id, u, v, s) VALUES $ROW{|, $ROW|, $ROW, $ROW}",
    "SET": "{v = $VALUE|v = v + 1|v = v|u = $KEY|u = u + 1|s = $TEXT|s = v|id = id + 1|id = id + 30|at = at|v = g}",
    "UPSERT": "ON DUPLICATE KEY UPDATE {$SET|$SET, $SET|v = VALUES(v)|s = VALUES(s), id = LAST_INSERT_ID(id)}",
    "WHERE": "{|WHERE id = $KEY|WHERE u >= $KEY|WHERE s = 'a'} ORDER BY id {|DESC} {||LIMIT 2}",
    "IGNORE": "{||IGNORE}",
    "ACTION": "{CASCADE|CASCADE|SET NULL|RESTRICT}",
    "NEW": "NEW.id, NEW.u, NEW.v, NEW.s, NEW.g",
    "OLD": "OLD.id, OLD.u, OLD.v, OLD.s, OLD.g, OLD.at",
    "LOG": "ON t FOR EACH ROW INSERT INTO log SET entry = CONCAT_WS(',',",
    "ADJUST": "ON t FOR EACH ROW SET {NEW.v = IFNULL(NEW.v, 9)|NEW.v = NEW.v * 20|NEW.s = UPPER(NEW.s)|NEW.u = NEW.v}",
}
TABLES = (
    (
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, v TINYINT {|NOT NULL} {|DEFAULT 4} {|CHECK (v <> 13)}, "
        "s {CHAR|VARCHAR}(3) {|NOT NULL} {|DEFAULT 'd'|DEFAULT (LOWER('E'))}, g INT AS (IFNULL(v, 0) + 1) {STORED|VIRTUAL}, "
        "at DATETIME DEFAULT NOW() ON UPDATE NOW(){||, KEY (g)|, UNIQUE (s, v)})"
    ),
    "CREATE TABLE child (n INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES t ({id|u}) ON DELETE $ACTION ON UPDATE $ACTION)",
    "CREATE TABLE log (n INT AUTO_INCREMENT PRIMARY KEY, entry TEXT) AUTO_INCREMENT = 500",
    "CREATE VIEW w AS SELECT * FROM t WHERE v < 3",
    "CREATE VIEW checked AS SELECT * FROM w WITH CHECK OPTION",
    "INSERT INTO t (u, v, s) VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'A')",
    "INSERT INTO child VALUES (1, 2), (2, 3), (3, NULL)",
)
TRIGGERS = (
    "CREATE TRIGGER adjust_insert BEFORE INSERT $ADJUST",
    "CREATE TRIGGER adjust_update BEFORE UPDATE $ADJUST",
    "CREATE TRIGGER may_fail {BEFORE|AFTER} {INSERT|UPDATE} ON t FOR EACH ROW INSERT INTO log VALUES (NEW.v, 'once')",
    "CREATE TRIGGER bi BEFORE INSERT $LOG 'bi', $NEW)",
    "CREATE TRIGGER ai AFTER INSERT $LOG 'ai', $NEW, LAST_INSERT_ID())",
    "CREATE TRIGGER bu BEFORE UPDATE $LOG 'bu', $OLD, $NEW)",
    "CREATE TRIGGER au AFTER UPDATE $LOG 'au', $OLD, $NEW, NEW.at)",
    "CREATE TRIGGER bd BEFORE DELETE $LOG 'bd', $OLD)",
    "CREATE TRIGGER ad AFTER DELETE $LOG 'ad', $OLD, (SELECT COUNT(p) FROM child))",
)
CHANGES = (
    "INSERT $IGNORE INTO $ROWS",
    "INSERT $IGNORE INTO $ROWS $UPSERT",
    "INSERT $IGNORE INTO t SET u = $KEY{|, v = u|, v = 1, s = LAST_INSERT_ID()} {|$UPSERT}",
    "INSERT $IGNORE INTO t (u, v, s) SELECT n + $KEY, {n|p}, 'c' FROM child ORDER BY n {|$UPSERT}",
    "REPLACE INTO $ROWS",
    "UPDATE $IGNORE {t|t|w|checked} SET $SET{|, $SET} $WHERE",
    "UPDATE $IGNORE {t|t|w} SET {$SET|v = LAST_INSERT_ID(v + 1)} $WHERE",
    "UPDATE $IGNORE child {|LEFT} JOIN t ON id = p SET {$SET|v = n|v = 1, p = NULL} WHERE n = $KEY",
    "DELETE $IGNORE FROM {t|w} $WHERE",
    "DELETE $IGNORE t FROM t LEFT JOIN child ON id = p WHERE id = $KEY",
    "{INSERT $IGNORE|REPLACE} INTO child VALUES ($KEY, $KEY), ($KEY, LAST_INSERT_ID())",
    "{BEGIN|ROLLBACK|SET sql_mode = {''|'NO_AUTO_VALUE_ON_ZERO'}|SET auto_increment_increment = 3|SET foreign_key_checks = 0}",
    (
        "ALTER TABLE t {MODIFY v {INT|DECIMAL(4,1)} {|NOT NULL} {|FIRST}|MODIFY s {CHAR(1)|VARCHAR(9)|BINARY(3)}"
        "|ALTER v {SET DEFAULT 7|DROP DEFAULT}|ADD x INT NOT NULL {|DEFAULT 3} {|AFTER id}|AUTO_INCREMENT = {1|50}|FORCE}"
    ),
)
OBSERVATIONS = (
    "SELECT ROW_COUNT(), LAST_INSERT_ID()",
    "SELECT * FROM t ORDER BY id",
    "SELECT * FROM child ORDER BY n",
    "SELECT entry FROM log ORDER BY n",
)
RESET = (
    "DROP DATABASE IF EXISTS changes",
    "CREATE DATABASE changes",
    "USE changes",
    "SET sql_mode = DEFAULT, auto_increment_increment = 1, foreign_key_checks = 1, timestamp = 1700000000",
)


def observe(session: Connection, sql: str) -> list[str]:
    session.query("SET timestamp = @@timestamp + 1")
    status = execute(session, sql)
    if status.startswith("error"):
        # LAST_INSERT_ID() is undefined after an error.
        session.query("DO LAST_INSERT_ID(1)")
    elif sql.startswith("ALTER"):
        # The row count depends on the algorithm.
        status = execute(session, "DO 0")
    elif not re.search(r"\), \(|SELECT", sql):
        status += f", ID {session.insert_id()}"
    return [status, *(execute(session, query) for query in OBSERVATIONS)]


def run_script(sessions: list[Connection], expander: Expander) -> Difference | None:
    triggers = expander.sample(TRIGGERS, expander.choice([0, 2, 5]))
    script = [expander.expand(template) for template in (*TABLES, *triggers)]
    for session in sessions:
        for sql in (*RESET, *script):
            session.query(sql)
    steps = map(expander.expand, expander.choices(CHANGES, k=STEPS))
    return compare_steps(script, steps, lambda sql: [observe(session, sql) for session in sessions])


def compare(servers: list[Server], seed: int, count: int) -> Cases:
    def run_case(sessions: list[Connection], number: int) -> Difference | None:
        return run_script(sessions, Expander(f"{seed} {number}", TERMS))

    return run_cases(servers, (), run_case, count)
