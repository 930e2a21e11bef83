"""usage: quickstart.py TARGET_DIRECTORY PAGE

Runs a page that uses `make kind` as it is written; see docs.py. The page's last block must delete the kind cluster.
For the quickstart, first checks that the endpoints on the host have followed the failovers, and that recovery does not
wait for the DNS cache.
"""

import os
import shlex
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

from docs import ROOT, PageError, Session, Step, open_session, parse, wait_until

QUICKSTART = ROOT / "docs/getting-started/kind.md"
# `make kind` creates a Kubernetes cluster in a single block.
BLOCK_TIMEOUT_SECONDS = 600
# The container engine needs the caller's environment, but these variables would change what the page's commands do.
HIDDEN_VARIABLES = {"BUILDER", "CARGO_TARGET_DIR", "MAKEFLAGS", "MANIFEST", "PROFILE"}
# The session has an empty home directory, but needs the tools in the real one.
TOOL_DIRECTORIES = {"XDG_CACHE_HOME": ".cache", "XDG_DATA_HOME": ".local/share"}
TOOL_DIRECTORIES |= {"CARGO_HOME": ".cargo", "RUSTUP_HOME": ".rustup"}
STORAGE_NODES, WRITE_QUORUM = 6, 4
RECOVERY_LIMIT_SECONDS = 2.0


class Client:
    """A client on the host with the administrator's password of one database cluster."""

    def __init__(self, session: Session, cluster: str) -> None:
        self.session, self.environment = session, session.environment
        password = self.kubectl(f"get secret {cluster}-admin -o 'go-template={{{{base64decode .data.password}}}}'")
        self.environment = session.environment | {"MYSQL_PWD": password}

    def kubectl(self, arguments: str) -> str:
        return subprocess.check_output(
            ["kubectl", *shlex.split(arguments)], env=self.environment, text=True, timeout=120
        )

    def query(self, port: int, statement: str) -> str | None:
        """Run a statement on a new connection. Return None if it fails."""
        command = ["mysql", "-h127.0.0.1", f"-P{port}", "-uadmin", "--connect-timeout=5", "-Ne", statement, "app"]
        result = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=120, check=False)
        return result.stdout.strip() if result.returncode == 0 else None

    def instance_at(self, port: int) -> str | None:
        return self.query(port, "SELECT @@aurora_server_id")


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
    """After the page's failovers and its second `make kind`, each port must reach the documented endpoint."""
    instances = ["shop-0", "shop-1", "shop-2"]
    require(lambda: [shop.instance_at(30002 + n) for n in range(3)] == instances, "the instances of shop respond")
    orders = Client(shop.session, "orders")
    require(
        lambda: all(orders.instance_at(30005 + n) == f"orders-{n}" for n in range(3)), "the writers of orders respond"
    )
    writer = shop.kubectl("get auroracluster shop -o jsonpath={.status.writer}")
    require(lambda: shop.instance_at(30000) == writer, f"the cluster endpoint routes to {writer}")
    require(lambda: shop.instance_at(30001) in set(instances) - {writer}, "the reader endpoint routes to a replica")
    return "the cluster, reader and instance endpoints are reachable from the host"


def record_quorum_time(watch: "subprocess.Popen[str]", old_uids: list[str], times: list[float]) -> None:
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
    require(
        lambda: shop.query(30000, "CREATE TABLE IF NOT EXISTS r (id INT PRIMARY KEY)") is not None, "a table exists"
    )
    pods = "get pods -l app.kubernetes.io/instance=shop,app.kubernetes.io/component=storage"
    old_uids = shop.kubectl(f"{pods} -o jsonpath={{.items[*].metadata.uid}}").split()
    # The start time and the end time of each acknowledged write, by row ID.
    writes: dict[int, tuple[float, float]] = {}
    quorum_times: list[float] = []
    stop = threading.Event()

    def write_rows() -> None:
        for row in range(100_000):
            started = time.monotonic()
            if shop.query(30000, f"INSERT INTO r VALUES ({row})") is not None:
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
            shop.kubectl("delete pod " + " ".join(f"shop-storage-{node}" for node in range(WRITE_QUORUM)))
            require(lambda: bool(quorum_times), "a quorum of storage pods is ready")
            require(lambda: max(dict(writes).values())[0] > quorum_times[0], "writes resume")
        finally:
            stop.set()
            watch.terminate()
            writer.join()
    delay = min(ended for _, ended in writes.values() if ended > quorum_times[0]) - quorum_times[0]
    if lost := set(writes) - set(map(int, (shop.query(30000, "SELECT id FROM r") or "").split())):
        raise PageError(f"{len(lost)} of {len(writes)} acknowledged rows are missing")
    result = f"writes resumed {delay:.2f} s after a quorum of storage pods was ready"
    if delay > RECOVERY_LIMIT_SECONDS:
        raise PageError(f"{result}; the limit is {RECOVERY_LIMIT_SECONDS} s")
    return result


def run_blocks(session: Session, page: Path, steps: list[Step]) -> None:
    started = time.monotonic()
    session.run_all(steps)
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
            run_blocks(session, page, steps)
            if page.samefile(QUICKSTART):
                for check in (check_failovers, check_host_endpoints, check_storage_recovery):
                    print(f"ok    {check(Client(session, 'shop'))}", flush=True)
            run_blocks(session, page, [clean_up])
        except PageError as error:
            print(f"FAIL  {page.name}: {error}", flush=True)
            state = ["kubectl", "--context=kind-borealis", "get", "auroraclusters,pods", "-A", "--request-timeout=10s"]
            subprocess.run(state, env=session.environment, check=False)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], ROOT / sys.argv[2]) if len(sys.argv) == 3 else __doc__)
