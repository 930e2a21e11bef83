"""A major version upgrade with a blue/green deployment, using version 2 of `aws`. The tests go on from one another."""

import re

import pymysql
import pytest
from backends import BACKEND
from shop import ENGINE, LOGIN, RDS, Load, ask, cluster, events, until, writer
from test_cli import SHOP, add, rds, run

ARN = "arn:aws:rds:eu-west-1:000000000000"
CREATE = f"create-blue-green-deployment --blue-green-deployment-name upgrade --source {ARN}:cluster:shop"
READ_ONLY_ERROR = 1290


def deployment() -> dict:
    (only,) = RDS.describe_blue_green_deployments()["BlueGreenDeployments"]
    return only


def identifier() -> str:
    return f"--blue-green-deployment-identifier {deployment()['BlueGreenDeploymentIdentifier']}"


def green_name() -> str:
    return deployment()["Target"].rsplit(":", 1)[1]


def instances() -> dict[str, dict]:
    return {one["DBInstanceIdentifier"]: one for one in RDS.describe_db_instances()["DBInstances"]}


def cluster_names() -> list[str]:
    return [one["DBClusterIdentifier"] for one in RDS.describe_db_clusters()["DBClusters"]]


def wait_until_available() -> None:
    until(lambda: {one["DBInstanceStatus"] for one in instances().values()} == {"available"})
    until(lambda: all(writer(name) for name in cluster_names()))


def set_parameter(group: str, name: str, value: str) -> None:
    parameter = f"ParameterName={name},ParameterValue={value},ApplyMethod=immediate"
    rds(f"modify-db-cluster-parameter-group --db-cluster-parameter-group-name {group} --parameters {parameter}")


def assert_read_only(name: str) -> None:
    with pytest.raises(pymysql.err.MySQLError) as refusal:
        ask(cluster(name)["Endpoint"], "INSERT INTO app.numbers VALUES (-1)")
    assert refusal.value.args[0] == READ_ONLY_ERROR


def delete_cluster(name: str) -> None:
    for member in cluster(name)["DBClusterMembers"]:
        rds(f"delete-db-instance --db-instance-identifier {member['DBInstanceIdentifier']}")
    rds(f"delete-db-cluster --db-cluster-identifier {name} --skip-final-snapshot")
    until(lambda: name not in cluster_names())


def test_source_needs_the_binary_log() -> None:
    for group, version in (("old", "8.0"), ("new", "8.4")):
        family = f"--db-parameter-group-family aurora-mysql{version} --description {group}"
        rds(f"create-db-cluster-parameter-group --db-cluster-parameter-group-name {group} {family}")
    set_parameter("new", "binlog_format", "ROW")
    login = f"--master-username {LOGIN['user']} --master-user-password {LOGIN['password']}"
    options = "--db-cluster-parameter-group-name old --tags Key=team,Value=sales"
    rds(f"create-db-cluster {SHOP} --engine {ENGINE} {login} {options}")
    add("a", "b")
    assert "(SourceClusterNotSupportedFault)" in run(f"rds {CREATE}").stderr
    set_parameter("old", "binlog_format", "ROW")
    until(lambda: ask(cluster()["Endpoint"], "SELECT @@log_bin"))
    ask(cluster()["Endpoint"], "CREATE TABLE app.numbers (number INT PRIMARY KEY)")


def test_green_is_deleted_with_its_deployment() -> None:
    rds(CREATE)
    until(lambda: deployment()["Status"] == "AVAILABLE")
    assert rds(f"delete-blue-green-deployment {identifier()} --delete-target")["BlueGreenDeployment"]["DeleteTime"]
    until(lambda: cluster_names() == ["shop"])
    assert len(BACKEND.leftovers()) == 1


def test_green_follows_blue_across_a_restart() -> None:
    target = "--target-engine-version 8.4 --target-db-cluster-parameter-group-name new"
    assert rds(f"{CREATE} {target}")["BlueGreenDeployment"]["Status"] == "PROVISIONING"
    until(lambda: deployment()["Status"] == "AVAILABLE")
    before = deployment()
    BACKEND.restart_api()
    until(lambda: deployment() == before)
    wait_until_available()
    ask(cluster()["Endpoint"], "INSERT INTO app.numbers VALUES (0)")
    green = cluster(green_name())["Endpoint"]
    until(lambda: ask(green, "SELECT COUNT(*) FROM app.numbers") == 1)
    assert str(ask(green, "SELECT VERSION()")).startswith("8.4")
    assert_read_only(green_name())


def test_switchover_keeps_every_write() -> None:
    endpoint = "--db-cluster-endpoint-identifier reports"
    rds(f"create-db-cluster-endpoint {SHOP} {endpoint} --endpoint-type ANY --static-members b")
    blue, green, green_writer, before = cluster(), cluster(green_name()), writer(green_name()), instances()
    load = Load()
    load.thread.start()
    try:
        until(lambda: len(load.acknowledged) > 100)
        started = rds(f"switchover-blue-green-deployment {identifier()} --switchover-timeout 60")
        assert started["BlueGreenDeployment"]["Status"] == "SWITCHOVER_IN_PROGRESS"
        until(lambda: deployment()["Status"] != "SWITCHOVER_IN_PROGRESS", 90)
        assert deployment()["Status"] == "SWITCHOVER_COMPLETED"
        count = len(load.acknowledged)
        until(lambda: len(load.acknowledged) > count + 100)
    finally:
        load.ended = True
        load.thread.join()
    acknowledged = ",".join(map(str, load.acknowledged))
    rows = ask(blue["Endpoint"], f"SELECT COUNT(*) FROM app.numbers WHERE number IN ({acknowledged})")
    assert rows == len(load.acknowledged)
    print(f"{rows} rows acknowledged and there; longest gap {load.gap * 1000:.0f} ms")

    wait_until_available()
    assert cluster_names() == ["shop", "shop-old1"]
    assert list(instances()) == ["a", "a-old1", "b", "b-old1"]
    assert instances()["a-old1"]["DbiResourceId"] == before["a"]["DbiResourceId"]
    for field in ("DbClusterResourceId", "DBClusterParameterGroup", "EngineVersion"):
        assert (cluster()[field], cluster("shop-old1")[field]) == (green[field], blue[field])
    assert (cluster()["Endpoint"], cluster()["TagList"]) == (blue["Endpoint"], blue["TagList"])
    (reports,) = cluster()["CustomEndpoints"]
    assert str(ask(reports, "SELECT CONCAT(@@aurora_server_id, VERSION())")).startswith("b8.4")
    assert_read_only("shop-old1")
    (message,) = events("db-instance", str(green_writer), "notification")
    assert re.fullmatch(
        r"Binary log coordinates in green environment after switchover: file \S+ and position \d+", message
    )


def test_old_blue_goes_without_harming_green() -> None:
    assert (
        "(InvalidBlueGreenDeploymentStateFault)"
        in run(f"rds delete-blue-green-deployment {identifier()} --delete-target").stderr
    )
    rds(f"delete-blue-green-deployment {identifier()}")
    assert rds("describe-blue-green-deployments") == {"BlueGreenDeployments": []}
    ask(cluster("shop-old1")["Endpoint"], "INSERT INTO app.numbers VALUES (-1)")
    delete_cluster("shop-old1")
    set_parameter("new", "max_connections", "88")
    count = ask(cluster()["Endpoint"], "SELECT COUNT(*) FROM app.numbers WHERE number >= 0")
    BACKEND.restart_api()
    wait_until_available()
    assert list(instances()) == ["a", "b"]
    ask(cluster()["Endpoint"], "INSERT INTO app.numbers VALUES (-2)")
    assert ask(cluster()["Endpoint"], "SELECT COUNT(*) - 1 FROM app.numbers") == count
    assert str(ask(cluster()["Endpoint"], "SELECT CONCAT(@@max_connections, ' ', VERSION())")).startswith("88 8.4")


def test_second_switchover_completes_after_a_restart() -> None:
    rds(CREATE)
    until(lambda: deployment()["Status"] == "AVAILABLE")
    green = cluster(green_name())
    rds(f"switchover-blue-green-deployment {identifier()}")
    # Green's names move more than a second before the switchover completes.
    until(lambda: "shop-old1" in cluster_names())
    BACKEND.restart_api()
    until(lambda: deployment()["Status"] == "SWITCHOVER_COMPLETED")
    wait_until_available()
    assert cluster()["DbClusterResourceId"] == green["DbClusterResourceId"]
    delete_cluster("shop-old1")
    rds(f"delete-blue-green-deployment {identifier()}")
    ask(cluster()["Endpoint"], "INSERT INTO app.numbers VALUES (-3)")
    delete_cluster("shop")
    assert not BACKEND.leftovers()
