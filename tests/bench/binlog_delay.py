"""usage: binlog_delay.py MYSQL_HOME USER PORTS

Measures the time from sending an INSERT to the first port until mysqlbinlog has its event from the last port.
"""

import random
import statistics
import subprocess
import sys
import time

SAMPLES = 100


def main(home: str, user: str, ports: str) -> None:
    login = ["--no-defaults", "-h127.0.0.1", f"-u{user}"]
    client = [f"{home}/bin/mysql", *login, f"-P{ports.partition(',')[0]}", "-N", "app"]
    status = subprocess.check_output([*client, "-e", "CREATE TABLE probe (n INT); SHOW MASTER STATUS"], text=True)
    file, position = status.split()[:2]
    follow = ["timeout", "60", "stdbuf", "-oL", f"{home}/bin/mysqlbinlog", *login, f"-P{ports.rpartition(',')[2]}"]
    follow += ["-R", "--stop-never", f"--start-position={position}", file]
    delays = []
    with (
        subprocess.Popen(client, stdin=subprocess.PIPE, text=True) as writer,
        subprocess.Popen(follow, stdout=subprocess.PIPE) as reader,
    ):
        for _ in range(SAMPLES):
            # The pause keeps the writes out of step with the server's polling.
            time.sleep(random.uniform(0, 0.1))
            start = time.monotonic()
            print("INSERT INTO probe VALUES (1);", file=writer.stdin, flush=True)
            next(line for line in reader.stdout or () if b"Xid" in line)
            delays.append(1000 * (time.monotonic() - start))
        reader.terminate()
    median, slowest = statistics.median(delays), max(delays)
    print(f"a waiting reader gets an INSERT after {median:.0f} ms (median of {SAMPLES}, at most {slowest:.0f} ms).")


main(*sys.argv[1:])
