"""What people type: version 2 of `aws`, with its waiters. The tests go on from one another."""

import json
import shlex
import subprocess
from typing import Any

from shop import ENGINE, LOGIN, RDS, ask, cluster, fail_over_under_load, until

SHOP = "--db-cluster-identifier shop"
GROUP = "--db-cluster-parameter-group-name mine"


def run(line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["aws", *shlex.split(line)], capture_output=True, text=True, timeout=120, check=False)


def rds(line: str) -> Any:
    done = run(f"rds {line}")
    assert done.returncode == 0, f"{line}\n{done.stderr}"
    return json.loads(done.stdout or "null")


def add(*instances: str) -> None:
    for name in instances:
        rds(
            f"create-db-instance {SHOP} --db-instance-identifier {name} --engine {ENGINE} --db-instance-class db.r6g.large"
        )
    # Its waiters look every 30 s, and cannot be told otherwise.
    until(lambda: all(one["DBInstanceStatus"] == "available" for one in RDS.describe_db_instances()["DBInstances"]))
    rds(f"wait db-instance-available --db-instance-identifier {instances[-1]}")


def set_connections(number: int) -> None:
    parameter = f"ParameterName=max_connections,ParameterValue={number},ApplyMethod=immediate"
    rds(f"modify-db-cluster-parameter-group {GROUP} --parameters {parameter}")


def test_a_cluster_is_made_and_changed() -> None:
    assert run("--version").stdout.startswith("aws-cli/2.")
    rds(f"create-db-cluster-parameter-group {GROUP} --db-parameter-group-family aurora-mysql8.0 --description mine")
    set_connections(77)
    login = f"--master-username {LOGIN['user']} --master-user-password {LOGIN['password']}"
    rds(f"create-db-cluster {SHOP} --engine {ENGINE} {login} --database-name app {GROUP}")
    add("a", "b")
    rds(f"wait db-cluster-available {SHOP}")
    assert ask(rds("describe-db-clusters --query DBClusters[0].Endpoint"), "SELECT @@max_connections") == 77
    add("c")
    set_connections(88)
    members = "--endpoint-type ANY --static-members c"
    reports = rds(f"create-db-cluster-endpoint {SHOP} --db-cluster-endpoint-identifier reports {members}")
    assert ask(reports["Endpoint"], "SELECT CONCAT(@@aurora_server_id, @@max_connections)") == "c88"


def test_a_failover_under_load() -> None:
    fail_over_under_load(lambda to: rds(f"failover-db-cluster {SHOP} --target-db-instance-identifier {to}"))


def test_everything_goes() -> None:
    delete = f"delete-db-cluster {SHOP} --skip-final-snapshot"
    assert "(InvalidDBClusterStateFault)" in run(f"rds {delete}").stderr
    for name in ("a", "b", "c"):
        rds(f"delete-db-instance --db-instance-identifier {name} --skip-final-snapshot")
    until(lambda: not cluster()["DBClusterMembers"])
    rds("wait db-instance-deleted --db-instance-identifier c")
    rds(delete)
    until(lambda: not RDS.describe_db_clusters()["DBClusters"])
    rds(f"wait db-cluster-deleted {SHOP}")
    rds(f"delete-db-cluster-parameter-group {GROUP}")
