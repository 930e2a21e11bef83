"""Runs generated cases on one session of each server."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import TextIO

from pymysql.connections import Connection
from statements import BROKEN, Server


def count_verdicts(
    servers: list[Server],
    setup: Sequence[str],
    run_case: Callable[[list[Connection], int], str],
    count: int,
    log: TextIO,
) -> Counter[str]:
    """Calls `run_case` with each case's number. If MySQL loses the connection, both sessions start over."""
    sessions, verdicts = list[Connection](), Counter[str]()
    for number in range(count):
        if not sessions:
            sessions = [server.connect(None) for server in servers]
            for session in sessions:
                for sql in setup:
                    session.query(sql)
        try:
            verdicts[run_case(sessions, number)] += 1
        except BROKEN as error:
            mysql, borealis = sessions
            if mysql.open or not borealis.open:
                raise
            print(f"case {number}: MySQL lost the connection: {error!r}", file=log, flush=True)
            verdicts["MySQL loses the connection"] += 1
            borealis.close()
            sessions = []
    return verdicts
