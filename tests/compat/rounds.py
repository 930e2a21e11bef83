"""Runs generated cases on one session of each server."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from comparison import NO_REFERENCE, is_only_error_code, observation_difference
from pymysql.connections import Connection
from report import Difference
from statements import BROKEN, Server

# For each case in turn, its difference or None.
Cases = Iterator[Difference | None]


def run_cases(
    servers: list[Server],
    setup: Sequence[str],
    run_case: Callable[[list[Connection], int], Difference | None],
    count: int,
) -> Cases:
    """Calls `run_case` with each case's number. If MySQL loses the connection, both sessions start over."""
    sessions = list[Connection]()
    for number in range(count):
        if not sessions:
            sessions = [server.connect(None) for server in servers]
            for session in sessions:
                for sql in setup:
                    session.query(sql)
        try:
            yield run_case(sessions, number)
        except BROKEN as error:
            mysql, borealis = sessions
            if mysql.open or not borealis.open:
                raise
            yield Difference(NO_REFERENCE, mysql=repr(error))
            borealis.close()
            sessions = []


def compare_steps(
    setup: Sequence[str], steps: Iterable[str], observe: Callable[[str], list[list[str]]]
) -> Difference | None:
    """Runs a script up to its first difference. Another error code does not end it, because the states still agree."""
    script, first = list(setup), None
    for sql in steps:
        script.append(sql)
        mysql, borealis = observe(sql)
        if found := observation_difference(mysql, borealis):
            difference = Difference(found, ";\n".join(script), str(mysql), str(borealis))
            if not is_only_error_code(found):
                return difference
            first = first or difference
    return first
