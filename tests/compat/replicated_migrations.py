"""Runs the migrations of refusals.py on MySQL 8.0 and 8.4 with the binary log on, directly and through replicas."""

from dataclasses import replace
from typing import TYPE_CHECKING

import refusals
from comparison import is_only_error_code
from templates import Expander
from topology import Topology, topology

from fixtures.servers import MYSQL_RELEASES

if TYPE_CHECKING:
    from report import Difference
    from rounds import Cases

TABLES = (
    "SET sql_generate_invisible_primary_key = {OFF|OFF|OFF|ON}",
    *refusals.TABLES[:-1],
    "CREATE TABLE heap (n INT, flag {BOOL|BIT(1)|YEAR|DOUBLE|INT}, mask BINARY(2) DEFAULT 0xFF00)",
    "INSERT INTO heap (n, flag) VALUES (3, 1), (1, {0|NULL})",
    # A key that 8.4 no longer creates.
    "SET @unused = 0 /*!80400 , restrict_fk_on_non_standard_key = OFF */",
    "{DO 0|DO 0|DO 0|ALTER TABLE parent ADD KEY (n); ALTER TABLE child ADD FOREIGN KEY (n) REFERENCES parent (n)}",
    "SET @unused = 0 /*!80400 , restrict_fk_on_non_standard_key = ON */",
    refusals.TABLES[-1],
)
MIGRATIONS = (
    *refusals.MIGRATIONS,
    "RENAME TABLE {parent|child} TO moved",
    (
        "SET foreign_key_checks = 0; ALTER TABLE parent CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci; "
        "ALTER TABLE child CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci"
    ),
    "ALTER TABLE heap MODIFY flag {BOOL|BIT(1)|SMALLINT|VARCHAR(30)|ENUM('0','1')} $NULL $PLACE",
    "ALTER TABLE heap ADD {id BIGINT AUTO_INCREMENT PRIMARY KEY|PRIMARY KEY (n)|net BINARY(2) DEFAULT 0xFE FIRST}$HOW",
)


def run_script(servers: Topology, expander: Expander) -> Difference | None:
    """Runs a script up to its first difference. Another error code does not end it, because the states still agree."""
    servers.reset()
    steps = [
        "; ".join(expander.expand(template) for template in TABLES),
        *(refusals.repeat_columns(expander.expand(one)) for one in expander.choices(MIGRATIONS, k=refusals.STEPS)),
    ]
    first = None
    for count, sql in enumerate(steps, 1):
        if difference := servers.run(sql) or (None if servers.is_refused else servers.compare()):
            difference = replace(difference, sql=";\n".join(steps[:count]))
            if not is_only_error_code(difference.found):
                return difference
            first = first or difference
    return first


def compare(seed: int, count: int) -> Cases:
    """The first half of the cases runs on 8.0, and the second on 8.4."""
    for half, version in enumerate(MYSQL_RELEASES):
        with topology(version) as servers:
            for number in range(half * count // 2, (half + 1) * count // 2):
                yield run_script(servers, Expander(f"{seed} {number}", refusals.TERMS))
