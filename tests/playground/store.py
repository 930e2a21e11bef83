"""A cluster that has lost all its disks comes back from an object store, as it was at a moment. `tests/playground/store.sh` runs it.

What comes back is what had been acknowledged by then, and nothing later; also if the store was away for a while.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from fixtures.playground import Playground, PlaygroundError

if TYPE_CHECKING:
    from collections.abc import Callable

BUCKET, STORE = "backups", "http://127.0.0.1:8333"
KEYS = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
MANIFEST = f"""
apiVersion: borealis.dev/v1alpha1
kind: AuroraCluster
metadata: {{name: shop}}
spec:
  instances: 1
  storage: {{nodes: 3}}
  backup: {{store: {{s3: {{bucket: {BUCKET}, prefix: tests/one, endpoint: "{STORE}"}}}}, retention: 2d}}
"""
# A mark may have what came while it was asked for, and says only when that began.
ANSWERED = 2.0
# A value of this size needs a multipart upload.
LARGE_BYTES = 9 << 20


def expect(what: object, text: str) -> None:
    """Ends the test with that text unless there is something, or it is true."""
    if not what:
        raise AssertionError(text)


def until(what: str, seconds: float, look: Callable[[], Any]) -> Any:
    """Waits for something to be there, and gives it back."""
    begun, seen = time.monotonic(), None
    while time.monotonic() - begun < seconds:
        if seen := look():
            print(f"{what}: after {time.monotonic() - begun:.1f} s", flush=True)
            return seen
        time.sleep(0.1)
    raise AssertionError(f"{what}: not within {seconds} s")


class Store:
    """SeaweedFS, whose disk outlives it."""

    def __init__(self, work: Path) -> None:
        self.work = work
        identity = {
            "name": "test",
            "credentials": [{"accessKey": KEYS["AWS_ACCESS_KEY_ID"], "secretKey": KEYS["AWS_SECRET_ACCESS_KEY"]}],
            "actions": ["Admin"],
        }
        (work / "keys.json").write_text(json.dumps({"identities": [identity]}))
        (work / "disk").mkdir()
        self.start()
        until("the store has a bucket", 60, lambda: self.ask("PUT", f"/{BUCKET}") in ("200", "409"))

    def start(self) -> None:
        command = ["weed", "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={self.work}/disk"]
        command += [f"-s3.config={self.work}/keys.json", "-master.volumeSizeLimitMB=64", "-volume.max=20"]
        with (self.work / "weed.log").open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.work)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def ask(self, method: str, path: str) -> str:
        return self.request(method, path, "--output", "/dev/null", "--write-out", "%{http_code}")

    def largest_object_bytes(self) -> int:
        sizes = re.findall(r"<Size>(\d+)</Size>", self.request("GET", f"/{BUCKET}?list-type=2"))
        return max(map(int, sizes), default=0)

    def request(self, method: str, path: str, *options: str) -> str:
        user = ":".join(KEYS.values())
        command = ["curl", "--silent", "--max-time", "5", *options]
        command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user, "--request", method, STORE + path]
        return subprocess.run(command, check=False, capture_output=True, text=True).stdout


class Cluster:
    """A playground that has the store's keys."""

    def __init__(self, data: Path, *options: str) -> None:
        self.playground = Playground(data, environment=os.environ | KEYS)
        self.said = self.playground.up(*options, manifest=MANIFEST)

    def with_keys(self, keys: dict[str, str]) -> Playground:
        return replace(self.playground, environment=os.environ | keys)

    def stored(self) -> Any:
        return self.playground.status()["archive"].get("store") or {}

    def client(self) -> list[str]:
        status = self.playground.status()
        address, login = status["cluster"], status["credentials"]
        place = ["-h", address["host"], "-P", str(address["port"]), "-u", login["user"], f"-p{login['password']}"]
        return ["mysql", *place, "-N", "-B", "--unbuffered", login["database"]]

    def ask(self, text: str) -> list[str]:
        return subprocess.run([*self.client(), "-e", text], capture_output=True, text=True, check=True).stdout.split()

    def lose_everything(self) -> None:
        """The machine is gone, with its disks."""
        pids = [int(path.read_text()) for path in (self.playground.directory / "run").glob("*.pid")]
        supervisor = int(Path(f"/proc/{pids[0]}/stat").read_text().rsplit(")", 1)[1].split()[1])
        os.kill(supervisor, signal.SIGKILL)
        until("all processes have gone with it", 10, lambda: not any(Path(f"/proc/{pid}/exe").exists() for pid in pids))
        shutil.rmtree(self.playground.directory)


class Application(threading.Thread):
    """Writes one row after the other, and knows when each was begun and acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        cluster.ask("CREATE TABLE orders (id INT PRIMARY KEY, body VARCHAR(200))")
        self.mysql = subprocess.Popen(cluster.client(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.rows: list[tuple[float, float]] = []
        self.over = False
        self.start()

    def run(self) -> None:
        if not self.mysql.stdin or not self.mysql.stdout:
            return
        while not self.over:
            number, begun = len(self.rows), time.time()
            self.mysql.stdin.write(f"INSERT INTO orders VALUES ({number}, REPEAT('x', 200)); SELECT {number};\n")
            self.mysql.stdin.flush()
            if self.mysql.stdout.readline().strip() != str(number):
                return
            self.rows.append((begun, time.time()))
            time.sleep(0.005)

    def end(self) -> None:
        self.over = True
        self.join()
        self.mysql.kill()

    def slowest(self, since: float) -> float:
        return max(acknowledged - begun for begun, acknowledged in self.rows if begun >= since)

    def judge(self, cluster: Cluster) -> float:
        """Compares what has come back with what had been acknowledged then. The moment."""
        found = re.search(r"Restored the data as of (\S+)\.\n", cluster.said)
        if not found:
            raise AssertionError(cluster.said)
        moment = datetime.fromisoformat(found[1]).timestamp()
        back = {int(number) for number in cluster.ask("SELECT id FROM orders")}
        missing = [
            number for number, (_, acknowledged) in enumerate(self.rows) if acknowledged < moment and number not in back
        ]
        early = [number for number, (begun, _) in enumerate(self.rows) if begun > moment + ANSWERED and number in back]
        expect(not missing and not early, f"at {found[1]}: {missing[:5]} are missing, {early[:5]} are too early")
        print(f"{len(back)} of {len(self.rows)} rows at {found[1]}, as they had been acknowledged", flush=True)
        return moment


def play(work: Path, store: Store) -> None:
    cluster = Cluster(work / "first")
    cluster.ask(f"CREATE TABLE large (body LONGBLOB); INSERT INTO large VALUES (REPEAT('x', {LARGE_BYTES}))")
    application = Application(cluster)

    def reaches(moment: float) -> bool:
        return (cluster.stored().get("latest_restorable_time") or 0) > moment * 1000

    early = time.time()
    until("a moment is in the store", 60, lambda: reaches(early))
    before = len(application.rows)
    cluster.playground.run("snapshot", "monday")
    after = len(application.rows) + 1
    store.stop()
    away = time.time()
    trouble = until("the store is missed", 45, lambda: cluster.stored().get("trouble"))
    print(f"  {trouble}\n  the slowest write since took {1000 * application.slowest(away):.0f} ms", flush=True)
    store.start()
    late = time.time()
    until("the store has caught up", 45, lambda: reaches(late) and not cluster.stored()["trouble"])
    expect(store.largest_object_bytes() > LARGE_BYTES, "no object needed a multipart upload")
    profiles = work / "credentials"
    profiles.write_text("[backup]\n" + "".join(f"{name.lower()} = {value}\n" for name, value in KEYS.items()))
    verified = cluster.with_keys({"AWS_SHARED_CREDENTIALS_FILE": str(profiles), "AWS_PROFILE": "backup"}).run("verify")
    print(verified, end="", flush=True)
    expect(f"ok     store s3://{BUCKET}/tests/one/shop: restored" in verified, "the store was not verified")
    application.end()
    cluster.lose_everything()

    begun = time.monotonic()
    second = Cluster(work / "second", "--from-store")
    expect(application.judge(second) > late, "the last moment there is older than that")
    expect(second.ask("SELECT LENGTH(body) FROM large") == [str(LARGE_BYTES)], "the large value was not restored")
    print(f"a new cluster after {time.monotonic() - begun:.1f} s", flush=True)
    then = datetime.fromtimestamp((early + away) / 2).astimezone().isoformat()
    third = Cluster(work / "third", "--from-store", "--drill", "--at", then)
    expect(abs(application.judge(third) - (early + away) / 2) < ANSWERED, "it is another moment")
    fourth = Cluster(work / "fourth", "--from-store", "--snapshot", "monday")
    (count,) = fourth.ask("SELECT COUNT(*) FROM orders")
    expect(before <= int(count) <= after, f"{count} rows are in the snapshot, not {before} to {after}")
    print(f"{count} rows in the snapshot, made between the {before}th and the {after}th", flush=True)
    for wrong, expected in [
        (dict.fromkeys(KEYS, "wrong"), "denied access"),
        (dict.fromkeys(KEYS, ""), "no credentials for the object store"),
    ]:
        try:
            cluster.with_keys(wrong).up("--from-store", manifest=MANIFEST)
        except PlaygroundError as error:
            expect(expected in str(error), str(error))
        else:
            raise AssertionError("it begins with wrong keys")
    # Nobody mixes two clusters: the first one was there a moment ago.
    until("the new one waits for its turn", 30, lambda: "another cluster" in (second.stored().get("trouble") or ""))
    fourth.playground.down()
    second.playground.down("--keep-data")
    second = Cluster(work / "second", "--take-over-store")
    second.ask("INSERT INTO orders VALUES (-1, 'after the recovery')")
    written = time.time() * 1000
    until("its backups resume", 60, lambda: (second.stored().get("latest_restorable_time") or 0) > written)
    expect("restore drill" in (third.stored().get("trouble") or ""), "the drill does not say what it is")
    second.playground.down()
    third.playground.down()
    third = Cluster(work / "third", "--from-store", "--drill")
    expect(third.ask("SELECT COUNT(*) FROM orders WHERE id = -1") == ["1"], "the recovered cluster was not backed up")
    third.playground.down()
    fourth = Cluster(work / "fourth", "--from-store", "--drill", "--at", then)
    expect(abs(application.judge(fourth) - (early + away) / 2) < ANSWERED, "the earlier history is hidden")
    fourth.playground.down()


def main() -> None:
    work = Path(tempfile.mkdtemp(prefix="borealis-store."))
    store = Store(work)
    try:
        play(work, store)
    finally:
        for data in ("first", "second", "third", "fourth"):
            Playground(work / data).clean_up()
        store.process.terminate()
        store.process.wait()
        shutil.rmtree(work)


if __name__ == "__main__":
    main()
