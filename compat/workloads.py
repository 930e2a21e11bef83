"""The parts that generate what applications do: bound parameters, side effects and concurrent transactions."""

from collections import Counter
from typing import NamedTuple, TextIO

from servers import Borealis, MySql


class Workload(NamedTuple):
    title: str
    full_count: int
    # With --check, this many cases run, and this percentage of them must be identical.
    check_count: int
    least_percent: float
    mode: str = "single-master"


WORKLOADS = {
    "parameters": Workload("random statements with bound parameters", 50_000, 400, 96.0),
    "repreparation": Workload("prepared statements that run four times with changing types", 10_000, 400, 100.0),
    "values": Workload("functions and conversions on random column values, also bound", 50_000, 2_500, 100.0),
    "side-effects": Workload("random statements that call a counting function", 5_000, 300, 99.0),
    "stored-programs": Workload("random procedures, functions and triggers with handlers", 2_000, 150, 100.0),
    "changes": Workload("random scripts of changes with triggers, views and foreign keys", 1_000, 60, 100.0),
    "transaction-control": Workload("random scripts that start, end and configure transactions", 2_000, 60, 100.0),
    "forwarding": Workload("random sessions on a forwarding replica, compared with the writer", 200, 20, 100.0),
    "schedules": Workload("random schedules of transactions on one writer", 5_000, 100, 93.0),
    "cluster-schedules": Workload(
        "random schedules across writers, with cluster-wide row locks", 5_000, 100, 90.0, "multi-master"
    ),
}


def compare(part: str, servers: tuple[MySql, Borealis], seed: int, count: int, log: TextIO) -> Counter[str]:
    """Runs a part, and counts its cases by verdict."""
    import changes
    import forwarding
    import parameters
    import repreparation
    import schedules
    import side_effects
    import stored_programs
    import transaction_control
    import values
    from statements import Server

    mysql, borealis = servers
    pair = [Server(server.login, server.revive) for server in servers]
    on_one_instance = {
        "parameters": parameters.compare,
        "repreparation": repreparation.compare,
        "values": values.compare,
        "side-effects": side_effects.compare,
        "stored-programs": stored_programs.compare,
        "changes": changes.compare,
        "transaction-control": transaction_control.compare,
    }
    if part in on_one_instance:
        return on_one_instance[part](pair, seed, count, log)
    if part == "forwarding":
        return forwarding.compare(borealis.login, borealis.reader, seed, count, log)
    if part == "cluster-schedules":
        for writer in borealis.writers:
            Server(writer).connect(None).query("SET GLOBAL borealis_row_locks = 'CLUSTER'")
    return schedules.compare(mysql.login, borealis.writers, seed, count, log)
