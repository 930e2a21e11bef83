#!/usr/bin/env bash
# Analytics: the 22 queries of CH-benCHmark over the tables of TPC-C, on a single-master cluster beside MySQL 8.0. One
# command, one page:
#
#   tests/bench/analytics.sh [--warehouses 2] [--runs 3] [--limit 60] [--queries 1,2,…] [--binary FILE]
#                      [--output tests/bench/analytics.md]
#
# Both have the same rows and room for all of them in memory, where they are read to first. They answer one query after the
# other, in turns, --runs times; a query may take --limit seconds. Their answers have to be the same. What counts is the
# processor time of the server that answers: nothing waits for a disk, and whatever else the machine does counts less.
# --binary takes that borealis-node instead of building one.
#
# Everything is local, bounded, and stopped by its process id. MySQL comes from where `make compat` has it; go-tpc, which
# makes the rows and has the queries, from the Go module proxy.
set -euo pipefail
cd "$(dirname "$0")/../.."

warehouses=2 runs=3 limit=60 queries=$(seq -s, 22) binary='' output=tests/bench/analytics.md
# shellcheck source=tests/bench/lib.sh
. tests/bench/lib.sh
options "warehouses runs limit queries binary output" "$@"
need go golang
need mariadb mariadb-client
if [ -n "$binary" ]; then node=$binary; else build; fi

module=github.com/pingcap/go-tpc@v1.0.7
say "fetching go-tpc"
GOBIN=$work GOFLAGS=-modcacherw go install "${module/@//cmd/go-tpc@}"
source=$(cd "$work" && go mod download -json "$module" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')

sed "s/^  instances: .*/  instances: 1/" "$(example single-master)" >"$work/manifest.yaml"
"$node" playground up -f "$work/manifest.yaml" --data-dir "$work/playground" --port 0 --detach \
  --cache-bytes $((2 << 30)) >/dev/null
cluster_of "$work/playground"

MYSQL_PWD=$password python3 - "$work" "$source/ch/query.go" "${ports%%,*}" "$user" "$database" "$warehouses" "$runs" \
  "$limit" "$queries" "$output" "$node" "$(machine)" <<'P'
import json, os, pathlib, re, signal, statistics, subprocess, sys, time
from fixtures.servers import MySql, mysql_home, run
work, source, port, user, database, warehouses, runs, limit, wanted, output, node, machine = sys.argv[1:]
work = pathlib.Path(work)
signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
say = lambda *words: print(time.strftime("%H:%M:%S"), *words, file=sys.stderr, flush=True)
texts = {int(n): text for n, text in re.findall(r"\bq(\d+) = `\n(.*?);?\s*`", open(source).read(), re.S)}

def client(port, user, database, *more):
    return ["mariadb", "--no-defaults", "-N", "-h127.0.0.1", f"-P{port}", f"-u{user}", *more, database]

def cpu(pid):
    ticks = open(f"/proc/{pid}/stat").read().rsplit(") ", 1)[1].split()[11:13]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")

def ask(server, pid, text):
    """What a query costs, and its rows in one order; None if it takes too long."""
    begin = cpu(pid)
    done = subprocess.run([*server, "-e", f"SET max_execution_time = {int(limit) * 1000}; {text}"], capture_output=True)
    if b"ERROR 3024" in done.stderr: return None, None
    if done.returncode: sys.exit(done.stderr.decode())
    return cpu(pid) - begin, sorted(done.stdout.splitlines())

home = mysql_home(pathlib.Path(os.environ.get("CARGO_TARGET_DIR", "target")) / "compat")
password = os.environ.pop("MYSQL_PWD")
mysql = MySql(home, work / "mysql")
try:
    own = client(mysql.login.port, mysql.login.user, "ch")
    subprocess.run([*own[:-1], "-e", "SET GLOBAL innodb_buffer_pool_size = 2147483648; CREATE DATABASE ch"], check=True)
    say("making rows")
    common = ["--warehouses", warehouses, "-H", "127.0.0.1", "-P", str(mysql.login.port), "-U", mysql.login.user, "-D", "ch"]
    run(work / "go-tpc", "tpcc", *common, "prepare", "--no-check")
    run(work / "go-tpc", "ch", *common, "prepare")
    subprocess.run([*own, "-e", "ANALYZE TABLE order_line, orders, customer, stock, item, supplier, new_order, nation, region"],
                   check=True, stdout=subprocess.DEVNULL)
    version = run(home / "bin/mysqld", "--version").split("Ver ")[1].split()[0]
    say("copying them")
    view = re.search(r"create view revenue1.*?;", open(source.replace("query.go", "workload.go")).read(), re.S)[0]
    os.environ["MYSQL_PWD"] = password
    cluster = client(port, user, database)
    dump = subprocess.Popen(["env", "-u", "MYSQL_PWD", "mariadb-dump", "--no-defaults", "-h127.0.0.1", f"-P{mysql.login.port}",
                             f"-u{mysql.login.user}", "--skip-lock-tables", "--ignore-table=ch.revenue1", "ch"], stdout=subprocess.PIPE)
    subprocess.run(cluster, stdin=dump.stdout, check=True)
    if dump.wait(): sys.exit("the rows could not be copied")
    subprocess.run([*cluster, "-e", view], check=True)
    own = ["env", "-u", "MYSQL_PWD", *own]
    status = json.loads(run(node, "playground", "status", "--data-dir", work / "playground", "-o", "json"))
    writer = next(one["pid"] for one in status["instances"] if one["role"] == "writer")

    for server in (own, cluster):
        for table in ("order_line", "orders", "customer", "stock", "item", "supplier", "new_order"):
            subprocess.run([*server, "-e", f"CHECKSUM TABLE {table}"], check=True, stdout=subprocess.DEVNULL)

    rows, ratios = [], []
    for n in map(int, wanted.split(",")):
        times = {"MySQL": [], "Borealis": []}
        for _ in range(int(runs)):
            answers = {}
            for name, server, pid in (("MySQL", own, mysql.process.pid), ("Borealis", cluster, writer)):
                took, answers[name] = ask(server, pid, texts[n])
                times[name].append(took)
            if None not in answers.values() and answers["MySQL"] != answers["Borealis"]: sys.exit(f"query {n}: different answers")
            if None in answers.values(): break
        if None in answers.values():
            over = [name for name, answer in answers.items() if answer is None]
            rows.append(f"| {n} | | | over {limit} s: {', '.join(over)} |")
            ratios.append(float("inf") if over == ["Borealis"] else 1.0)
        else:
            theirs, ours = (max(statistics.median(times[name]), 0.01) for name in times)
            ratios.append(ours / theirs)
            rows.append(f"| {n} | {theirs:.2f} | {ours:.2f} | {ours / theirs:.1f} |")
        say(rows[-1])
finally:
    mysql.stop()

within = sum(ratio <= 2 for ratio in ratios)
built = "full optimization" if pathlib.Path(node).parent.name == "release" else "`cargo build`, which optimises less than a release"
page = f"""# Analytics

Generated by `tests/bench/analytics.sh`. One client runs the CH-benCHmark queries on {warehouses} warehouses, alternating between two servers on the same host. Runs per query: {runs}. The table shows the median CPU time in seconds, which equals the query's duration on an idle host.

The median ratio of Borealis's time to MySQL's time is {statistics.median(ratios):.1f}; {within} of {len(ratios)} queries take at most twice MySQL's time.

| query | MySQL {version} | Borealis | ratio |
|---:|---:|---:|---:|
{chr(10).join(rows)}

{machine}
borealis-node was built with {built}.
"""
open(output, "w").write(page)
print(page)
P
