"""The comparisons that generate their cases from a seed."""

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from comparison import is_only_error_code
from report import Difference, Report, percent

from fixtures.servers import Borealis, MySql, server_pair

if TYPE_CHECKING:
    from collections.abc import Iterator


class Workload(NamedTuple):
    title: str
    full_count: int
    # The size of the default sample of --check.
    check_count: int
    mode: str = "single-master"
    is_small: bool = True


WORKLOADS = {
    "random": Workload("random statements", 200_000, 5_000),
    "parameters": Workload("random statements with bound parameters", 50_000, 400),
    "repreparation": Workload("prepared statements that run four times with changing types", 10_000, 400),
    "values": Workload("functions and conversions on random column values, also bound", 50_000, 2_500),
    "side-effects": Workload("random statements that call a counting function", 5_000, 300),
    "stored-programs": Workload("random procedures, functions and triggers with handlers", 2_000, 150),
    "changes": Workload("random scripts of changes with triggers, views and foreign keys", 1_000, 60),
    "refusals": Workload("random scripts of five everyday migrations", 1_000, 60),
    "replicated-migrations": Workload("random migrations with replicas, on MySQL 8.0 and 8.4", 1_000, 80),
    "transaction-control": Workload("random scripts that start, end and configure transactions", 2_000, 60),
    "forwarding": Workload(
        "random sessions on a forwarding replica, compared with the writer", 200, 20, is_small=False
    ),
    "schedules": Workload("random schedules of transactions on one writer", 5_000, 100),
    "cluster-schedules": Workload(
        "random schedules across writers, with cluster-wide row locks", 5_000, 100, "multi-master", is_small=False
    ),
}


def run(comparison: str, seed: int, count: int) -> Report:
    workload = WORKLOADS[comparison]
    if comparison == "replicated-migrations":
        import replicated_migrations

        cases = list(replicated_migrations.compare(seed, count))
    else:
        with server_pair(workload.mode, is_small=workload.is_small, has_fixed_plans=True) as servers:
            cases = list(compare(comparison, servers, seed, count))
    differences = [replace(one, case=str(number)) for number, one in enumerate(cases) if one]
    identical = len(cases) - len(differences)
    verdicts = Counter(one.verdict or verdict(one.found) for one in differences)
    others = "".join(f"; {name}: {number:,}" for name, number in verdicts.most_common())
    found = f"{identical:,} of {len(cases):,}{' statements' if comparison == 'random' else others}"
    share = percent(identical, len(cases), 2 if comparison == "random" else 1)
    return Report(f"| {workload.title}, seed {seed} | {found} | {share} |", len(cases), differences)


def verdict(found: str) -> str:
    if is_only_error_code(found):
        return "the error codes differ"
    if found.startswith(("error", "no error")):
        return "only one server reports an error"
    return "a result differs" if found.startswith("other") else found


def compare(comparison: str, servers: tuple[MySql, Borealis], seed: int, count: int) -> Iterator[Difference | None]:
    import changes
    import forwarding
    import generated
    import parameters
    import refusals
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
        "random": generated.compare,
        "parameters": parameters.compare,
        "repreparation": repreparation.compare,
        "values": values.compare,
        "side-effects": side_effects.compare,
        "stored-programs": stored_programs.compare,
        "changes": changes.compare,
        "refusals": refusals.compare,
        "transaction-control": transaction_control.compare,
    }
    if comparison in on_one_instance:
        return on_one_instance[comparison](pair, seed, count)
    if comparison == "forwarding":
        return forwarding.compare(borealis.login, borealis.reader, seed, count)
    if comparison == "cluster-schedules":
        for writer in borealis.writers:
            Server(writer).connect(None).query("SET GLOBAL borealis_row_locks = 'CLUSTER'")
    return schedules.compare(mysql.login, borealis.writers, seed, count)
