"""usage: quickstart.py TARGET_DIRECTORY PAGE

Runs a page that uses `make kind` as it is written; see docs.py. The page's last block must delete the kind cluster.
The quickstart follows the README's commands for kind, as it does for a newcomer. Before the cluster is deleted, the
endpoints on the host must have followed the failovers, the example Job must start, and recovery must not wait for the
DNS cache.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING

from docs import ROOT, PageError, Session, Step, open_session, parse, wait_until

if TYPE_CHECKING:
    from collections.abc import Callable

README, QUICKSTART = ROOT / "README.md", ROOT / "docs/getting-started/kind.md"
# `make kind` creates a Kubernetes cluster in a single block.
BLOCK_TIMEOUT_SECONDS = 600
# The container engine needs the caller's environment, but these variables would change what the page's commands do.
HIDDEN_VARIABLES = {"BUILDER", "CARGO_TARGET_DIR", "MAKEFLAGS", "MANIFEST", "PROFILE"}
# The session has an empty home directory, but needs the tools in the real one.
TOOL_DIRECTORIES = {"XDG_CACHE_HOME": ".cache", "XDG_DATA_HOME": ".local/share"}
TOOL_DIRECTORIES |= {"CARGO_HOME": ".cargo", "RUSTUP_HOME": ".rustup"}
STORAGE_NODES, WRITE_QUORUM = 6, 4
RECOVERY_LIMIT_SECONDS = 2.0


def printed_ports(session: Session) -> dict[str, str]:
    """Return the host port of each endpoint, as `make kind` has printed it. Later runs must not have changed it."""
    output = "".join(terminal.output() for terminal in session.terminals)
    printed = set(re.findall(r"^(\S+) +127\.0\.0\.1:(\d+)$", output, re.MULTILINE))
    if len(dict(printed)) != len(printed):
        raise PageError(f"an endpoint's port has changed: {sorted(printed)}")
    return dict(printed)


class Client:
    """A client on the host with the administrator's password of one database cluster."""

    def __init__(self, session: Session, cluster: str) -> None:
        self.session, self.environment = session, session.environment
        password = self.kubectl(f"get secret {cluster}-admin -o 'go-template={{{{base64decode .data.password}}}}'")
        self.environment = session.environment | {"MYSQL_PWD": password}
        self.ports = printed_ports(session)

    def kubectl(self, arguments: str) -> str:
        return subprocess.check_output(
            ["kubectl", *shlex.split(arguments)], env=self.environment, text=True, timeout=120
        )

    def query(self, endpoint: str, statement: str) -> str | None:
        """Run a statement on a new connection. Return None if it fails."""
        port = self.ports[endpoint]
        command = ["mysql", "-h127.0.0.1", f"-P{port}", "-uadmin", "--connect-timeout=5", "-Ne", statement, "app"]
        result = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=120, check=False)
        return result.stdout.strip() if result.returncode == 0 else None

    def instance_at(self, endpoint: str) -> str | None:
        return self.query(endpoint, "SELECT @@aurora_server_id")


def require(condition: Callable[[], bool], description: str) -> None:
    if not wait_until(condition):
        raise PageError(f"timed out waiting until {description}")


def check_failovers(shop: Client) -> str:
    """A slow write also prints a gap, so the page's output alone does not prove that the writer has changed."""
    status = shop.kubectl("get auroracluster shop -o jsonpath={.status.epoch},{.status.lastFailover.reason}")
    epoch, reason = status.split(",")
    if int(epoch) < 3 or reason == "Resigned":
        raise PageError(f"expected a switchover and then a crash, but found epoch {epoch} and the reason {reason}")
    return f"the writer has changed twice, most recently with the reason {reason}"


def check_host_endpoints(shop: Client) -> str:
    """After the page's failovers and each `make kind`, every printed port must reach its endpoint."""
    instances = ["shop-0", "shop-1", "shop-2"]
    require(lambda: [shop.instance_at(name) for name in instances] == instances, "the instances of shop respond")
    orders, writers = Client(shop.session, "orders"), ["orders-0", "orders-1", "orders-2"]
    require(lambda: [orders.instance_at(name) for name in writers] == writers, "the writers of orders respond")
    writer = shop.kubectl("get auroracluster shop -o jsonpath={.status.writer}")
    require(lambda: shop.instance_at("shop-cluster") == writer, f"the cluster endpoint routes to {writer}")
    replicas = set(instances) - {writer}
    require(lambda: shop.instance_at("shop-cluster-ro") in replicas, "the reader endpoint routes to a replica")
    return "the cluster, reader and instance endpoints are reachable from the host"


def check_isolated_writer(client: Client) -> str:
    """The pod of an isolated writer stays ready, although the writer cannot commit."""
    ready = "get auroracluster/orders -o jsonpath={.status.ready}"
    # Only the page's terminals have the plugin on their PATH.
    client.session.run(Step(0, "", "kubectl aurora break isolate orders-2 --for 60s\n"))
    require(lambda: client.kubectl(ready) == "2/3", "the isolated writer does not count as ready")
    client.session.run(Step(0, "", "kubectl aurora break heal orders orders-2\n"))
    require(lambda: client.kubectl(ready) == "3/3", "the healed writer is ready")
    return "an isolated writer does not count as ready"


def check_example_job(client: Client) -> str:
    """`orders` has not opted in to tests. That refusal shows that the unedited Job starts, connects and logs in."""
    client.kubectl(f"apply --filename {shlex.quote(str(ROOT / 'examples/order-service/test-job.yaml'))}")
    job = "job/order-service-test"
    require(lambda: client.kubectl(f"get {job} -o jsonpath={{.status.failed}}") == "1", "the example Job has run")
    if "has not opted in" not in (log := client.kubectl(f"logs {job}")):
        raise PageError(f"the example Job did not reach orders: {log}")
    return "the example Job finds its image and the cluster"


def record_quorum_time(watch: subprocess.Popen[str], old_uids: list[str], times: list[float]) -> None:
    """Record when enough replacement pods are ready to form a write quorum with the pods that were not deleted."""
    ready: set[str] = set()
    for line in watch.stdout or ():
        uid, _, status = line.strip().partition(" ")
        if uid not in old_uids and status == "True":
            ready.add(uid)
        if len(ready) + STORAGE_NODES - WRITE_QUORUM >= WRITE_QUORUM:
            times.append(time.monotonic())
            return


def check_storage_recovery(shop: Client) -> str:
    """Delete a quorum of storage pods under load. Their replacements have new addresses, which DNS caches hide."""
    shop.kubectl("wait auroracluster/shop --for=condition=Ready --timeout=90s")
    create = "CREATE TABLE IF NOT EXISTS r (id INT PRIMARY KEY)"
    require(lambda: shop.query("shop-cluster", create) is not None, "a table exists")
    pods = "get pods -l app.kubernetes.io/instance=shop,app.kubernetes.io/component=storage"
    old_uids = shop.kubectl(f"{pods} -o jsonpath={{.items[*].metadata.uid}}").split()
    # The start time and the end time of each acknowledged write, by row ID.
    writes: dict[int, tuple[float, float]] = {}
    quorum_times: list[float] = []
    stop = threading.Event()

    def write_rows() -> None:
        for row in range(100_000):
            started = time.monotonic()
            if shop.query("shop-cluster", f"INSERT INTO r VALUES ({row})") is not None:
                writes[row] = (started, time.monotonic())
            if stop.wait(0.05):
                return

    template = """'jsonpath={.metadata.uid} {.status.conditions[?(@.type=="Ready")].status}{"\\n"}'"""
    command = shlex.split(f"kubectl {pods} --watch -o {template}")
    writer = threading.Thread(target=write_rows)
    with subprocess.Popen(command, env=shop.environment, stdout=subprocess.PIPE, text=True) as watch:
        try:
            threading.Thread(target=record_quorum_time, args=(watch, old_uids, quorum_times)).start()
            writer.start()
            require(lambda: len(writes) >= 10, "the load has started")
            # While it waits for several pods, kubectl can mistake a new one for the deleted one, and hang.
            shop.kubectl("delete pod --wait=false " + " ".join(f"shop-storage-{node}" for node in range(WRITE_QUORUM)))
            require(lambda: bool(quorum_times), "a quorum of storage pods is ready")
            require(lambda: max(dict(writes).values())[0] > quorum_times[0], "writes resume")
        finally:
            stop.set()
            watch.terminate()
            writer.join()
    delay = min(ended for _, ended in writes.values() if ended > quorum_times[0]) - quorum_times[0]
    if lost := set(writes) - set(map(int, (shop.query("shop-cluster", "SELECT id FROM r") or "").split())):
        raise PageError(f"{len(lost)} of {len(writes)} acknowledged rows are missing")
    result = f"writes resumed {delay:.2f} s after a quorum of storage pods was ready"
    if delay > RECOVERY_LIMIT_SECONDS:
        raise PageError(f"{result}; the limit is {RECOVERY_LIMIT_SECONDS} s")
    return result


def readme_steps() -> list[Step]:
    """Return the README's steps on kind. docs.sh skips them, and some of them are in its text."""
    text = README.read_text().partition("\n### Without Kubernetes")[0]
    start, faults = parse(text)
    *preparation, watch = start.commands.splitlines(keepends=True)
    (deletion,) = re.findall(r"Run `(kubectl [^`]+)` in a second terminal", text)
    # The error between the first two lines depends on the moment at which the pod stops.
    first_write, _, next_write, summary = start.expected
    # A reader takes longer than the deleted pod needs to return.
    wait = "kubectl wait auroracluster/orders --for=condition=Ready --timeout=2m\n"
    # `status` exits with 2 while the fault lasts.
    fault_commands = re.sub(r"(kubectl aurora status \w+)", r"\1 || [ $? = 2 ]", faults.commands)
    return [
        Step(start.line, "", "".join(preparation)),
        Step(start.line + len(preparation), "background", watch, [first_write]),
        Step(start.line + len(preparation) + 1, "", f"{deletion}\n"),
        Step(start.line, "later", expected=[next_write]),
        Step(start.line, "ctrl-c", expected=[summary]),
        Step(faults.line, "", wait + fault_commands),
    ]


def run_blocks(session: Session, page: Path, steps: list[Step]) -> None:
    started = time.monotonic()
    try:
        session.run_all(steps)
    except PageError as error:
        raise PageError(f"{page.name}, {error}") from error
    print(
        f"ok    {page.name}, lines {steps[0].line} to {steps[-1].line}: {time.monotonic() - started:.0f} s", flush=True
    )


def main(target: str, page: Path) -> int:
    # See main() in docs.py.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    signal.signal(signal.SIGINT, signal.default_int_handler)
    *steps, clean_up = [step for step in parse(page.read_text()) if step.marker != "skip"]
    with open_session(Path(target), clean_up.commands, BLOCK_TIMEOUT_SECONDS) as session:
        inherited = {name: value for name, value in os.environ.items() if name not in HIDDEN_VARIABLES}
        session.environment = inherited | session.environment
        for name, directory in TOOL_DIRECTORIES.items():
            session.environment[name] = os.environ.get(name, str(Path.home() / directory))
        session.environment["KUBECONFIG"] = str(session.home / ".kube/config")
        try:
            if page.samefile(QUICKSTART):
                run_blocks(session, README, readme_steps())
            run_blocks(session, page, steps)
            if page.samefile(QUICKSTART):
                checks = (check_failovers, check_host_endpoints, check_isolated_writer, check_example_job)
                for check in (*checks, check_storage_recovery):
                    print(f"ok    {check(Client(session, 'shop'))}", flush=True)
            run_blocks(session, page, [clean_up])
        except PageError as error:
            print(f"FAIL  {error}", flush=True)
            state = ["kubectl", "--context=kind-borealis", "get", "auroraclusters,pods", "-A", "--request-timeout=10s"]
            subprocess.run(state, env=session.environment, check=False)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], ROOT / sys.argv[2]) if len(sys.argv) == 3 else __doc__)
