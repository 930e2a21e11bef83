"""The contract of the RDS API, which the playground and Kubernetes must both meet. Each test continues from the last.

The few tests of one back end's own behaviour are here too, because they use the same cluster.
"""

import json
import subprocess
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import boto3
import pymysql
import pytest
from backends import BACKEND
from botocore.exceptions import ClientError
from here import HERE, SOON
from shop import ENGINE, LOGIN, RDS, ask, cluster, events, fail_over_under_load, until, writer

if TYPE_CHECKING:
    from collections.abc import Callable

# With `--port 0`, the endpoints take a port from the block that also holds the instances' HTTP ports.
PLAYGROUND_OPTIONS = ("--port", "0")
DATA, SECRETS = (boto3.client(service, **HERE) for service in ("rds-data", "secretsmanager"))
ARN = "arn:aws:rds:eu-west-1:000000000000:cluster:shop"
SHOP = {"DBClusterIdentifier": "shop"}
FAMILY = {"DBParameterGroupFamily": "aurora-mysql8.0", "Description": "-"}
# On Kubernetes, the second instance gets the pod of its name, which the first one had until then.
INSTANCES = ("first", "shop-0")
COUNT = "SELECT COUNT(*) FROM app.numbers"

only_playground = pytest.mark.skipif(BACKEND.name != "playground", reason="concerns only the playground")
only_kubernetes = pytest.mark.skipif(BACKEND.name != "kubernetes", reason="concerns only Kubernetes")


def error_code(call: Callable, **arguments: object) -> str | None:
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def wait(waiter: str, **arguments: str) -> None:
    RDS.get_waiter(waiter).wait(**arguments, WaiterConfig=SOON)


def query(sql: str, name: str = "shop") -> object:
    described = cluster(name)
    return ask(described["Endpoint"], sql, described["Port"])


def try_ask(host: str, sql: str, **options: object) -> object:
    try:
        return ask(host, sql, **options)
    except pymysql.err.OperationalError:
        return None


def execute(sql: str) -> dict:
    return DATA.execute_statement(resourceArn=ARN, secretArn="master-login", sql=sql)


def reader() -> str:
    return next(name for name in INSTANCES if name != writer())


def address(instance: str) -> str:
    return RDS.describe_db_instances(DBInstanceIdentifier=instance)["DBInstances"][0]["Endpoint"]["Address"]


def snapshots() -> dict[str, str]:
    listed = RDS.describe_db_cluster_snapshots()["DBClusterSnapshots"]
    return {one["DBClusterSnapshotIdentifier"]: one["Status"] for one in listed}


def parameters(name: str, value: int, method: str = "immediate") -> list[dict]:
    return [{"ParameterName": name, "ParameterValue": str(value), "ApplyMethod": method}]


def set_parameter(name: str, value: int, method: str = "immediate") -> None:
    RDS.modify_db_cluster_parameter_group(
        DBClusterParameterGroupName="mine", Parameters=parameters(name, value, method)
    )


def create_cluster(name: str, **more: object) -> None:
    login = {"MasterUsername": LOGIN["user"], "MasterUserPassword": LOGIN["password"]}
    RDS.create_db_cluster(DBClusterIdentifier=name, Engine=ENGINE, **login, **more)


def add_instances(name: str, *instances: str, **more: object) -> None:
    for instance in instances:
        RDS.create_db_instance(
            DBInstanceIdentifier=instance,
            DBClusterIdentifier=name,
            Engine=ENGINE,
            DBInstanceClass="db.serverless",
            **more,
        )
    wait_until_available(name)


def wait_until_available(name: str = "shop") -> None:
    for member in cluster(name)["DBClusterMembers"]:
        wait("db_instance_available", DBInstanceIdentifier=member["DBInstanceIdentifier"])
    until(lambda: cluster(name)["Status"] == "available" and writer(name))


def delete_instances(name: str) -> None:
    instances = [member["DBInstanceIdentifier"] for member in cluster(name)["DBClusterMembers"]]
    for instance in instances:
        RDS.delete_db_instance(DBInstanceIdentifier=instance, SkipFinalSnapshot=True)
    for instance in instances:
        wait("db_instance_deleted", DBInstanceIdentifier=instance)


def delete_cluster(name: str) -> None:
    delete_instances(name)
    RDS.delete_db_cluster(DBClusterIdentifier=name, SkipFinalSnapshot=True)


def test_a_cluster_is_created_with_its_master_user_and_parameters() -> None:
    assert RDS.describe_db_clusters()["DBClusters"] == []
    assert boto3.client("sts", **HERE).get_caller_identity()["Account"] == "000000000000"
    RDS.create_db_cluster_parameter_group(DBClusterParameterGroupName="mine", **FAMILY)
    set_parameter("max_connections", 77)
    RDS.create_db_parameter_group(DBParameterGroupName="instances", **FAMILY)
    RDS.modify_db_parameter_group(DBParameterGroupName="instances", Parameters=parameters("lock_wait_timeout", 55))
    create_cluster(
        "shop",
        DatabaseName="app",
        DBClusterParameterGroupName="mine",
        BacktrackWindow=3600,
        DeletionProtection=True,
        EnableHttpEndpoint=True,
        ServerlessV2ScalingConfiguration={"MinCapacity": 0, "MaxCapacity": 2, "SecondsUntilAutoPause": 3600},
        Tags=[{"Key": "env", "Value": "test"}],
    )
    assert cluster()["DBClusterMembers"] == []
    assert error_code(create_cluster, name="shop") == "DBClusterAlreadyExistsFault"
    add_instances("shop", *INSTANCES, DBParameterGroupName="instances")

    assert (cluster()["MasterUsername"], query("SELECT CURRENT_USER()")) == ("root", "root@%")
    assert query("SELECT CONCAT_WS(' ', @@max_connections, @@lock_wait_timeout, @@innodb_read_only)") == "77 55 0"
    until(lambda: try_ask(cluster()["ReaderEndpoint"], "SELECT @@innodb_read_only") == 1)
    assert BACKEND.spec()["autoPause"] == {"after": "3600s"}
    versions = RDS.describe_db_engine_versions(Engine=ENGINE)["DBEngineVersions"]
    version = str(query("SELECT AURORA_VERSION()"))
    assert any(one["EngineVersion"].endswith(version) for one in versions)


def test_the_data_api_runs_statements_with_a_secret() -> None:
    login = {"username": LOGIN["user"], "password": LOGIN["password"]}
    SECRETS.create_secret(Name="master-login", SecretString=json.dumps(login))
    assert execute("SELECT @@max_connections")["records"] == [[{"longValue": 77}]]


def test_a_failover_under_load_loses_nothing() -> None:
    fail_over_under_load(lambda to: RDS.failover_db_cluster(**SHOP, TargetDBInstanceIdentifier=to))
    wait_until_available()


def test_parameters_apply_at_once_or_after_a_reboot() -> None:
    instance, sql = reader(), "SELECT @@max_connections"
    set_parameter("max_connections", 88)
    until(lambda: try_ask(address(instance), sql) == 88)
    assert error_code(set_parameter, name="colour", value=1) == "InvalidParameterValue"
    set_parameter("max_connections", 99, "pending-reboot")
    assert ask(address(instance), sql) == 88
    assert {one["DBClusterParameterGroupStatus"] for one in cluster()["DBClusterMembers"]} == {"pending-reboot"}
    RDS.reboot_db_instance(DBInstanceIdentifier=instance)
    wait("db_instance_available", DBInstanceIdentifier=instance)
    until(lambda: try_ask(address(instance), sql) == 99)


def test_a_new_password_reaches_running_instances() -> None:
    for password in ("another-word", LOGIN["password"]):
        RDS.modify_db_cluster(**SHOP, MasterUserPassword=password, ApplyImmediately=True)
        for host in map(address, INSTANCES):
            until(lambda host=host, password=password: try_ask(host, "SELECT 1", password=password), 150)


def test_iam_tokens_admit_only_the_user_they_name() -> None:
    host, port = cluster()["Endpoint"], cluster()["Port"]
    query("CREATE USER app IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
    options = {"user": "app", "ssl": {"check_hostname": False}}
    token = RDS.generate_db_auth_token(host, port, "app")
    assert ask(host, "SELECT CURRENT_USER()", password=token, **options) == "app@%"
    guessed = boto3.client("rds", **HERE | {"aws_secret_access_key": "guessed"})
    for wrong in [
        {"password": "a-password"},
        {"password": token, "ssl_disabled": True},
        {"password": RDS.generate_db_auth_token(host, port, "root")},
        {"password": RDS.generate_db_auth_token(host, port + 1, "app")},
        {"password": guessed.generate_db_auth_token(host, port, "app")},
    ]:
        with pytest.raises(pymysql.err.OperationalError) as refused:
            ask(host, "SELECT 1", **options | wrong)
        assert refused.value.args[0] == 1045


def reports_endpoint() -> dict:
    return RDS.describe_db_cluster_endpoints(DBClusterEndpointIdentifier="reports")["DBClusterEndpoints"][0]


def wait_until_reports_routes_to(instance: str) -> None:
    server_id = "SELECT @@aurora_server_id"
    until(lambda: reports_endpoint()["Status"] == "available")
    expected = ask(address(instance), server_id)
    until(lambda: try_ask(reports_endpoint()["Endpoint"], server_id) == expected)


def test_a_custom_endpoint_routes_to_its_members() -> None:
    endpoint = {"DBClusterEndpointIdentifier": "reports"}
    RDS.create_db_cluster_endpoint(**SHOP, **endpoint, EndpointType="ANY", StaticMembers=[reader()])
    wait_until_reports_routes_to(reader())
    RDS.modify_db_cluster_endpoint(**endpoint, StaticMembers=[writer()])
    wait_until_reports_routes_to(writer())
    listed = RDS.describe_db_cluster_endpoints(**SHOP)["DBClusterEndpoints"]
    assert sorted(one["EndpointType"] for one in listed) == ["CUSTOM", "READER", "WRITER"]


def test_everything_survives_a_restart_of_the_api() -> None:
    member = writer()
    RDS.add_tags_to_resource(ResourceName=ARN, Tags=[{"Key": "team", "Value": "blue"}])
    RDS.remove_tags_from_resource(ResourceName=ARN, TagKeys=["env"])
    BACKEND.restart_api()
    wait_until_available()
    assert cluster()["TagList"] == [{"Key": "team", "Value": "blue"}]
    listed = RDS.describe_db_cluster_parameters(DBClusterParameterGroupName="mine", Source="user")["Parameters"]
    assert [one["ParameterValue"] for one in listed] == ["99"]
    assert execute("SELECT 1")["records"] == [[{"longValue": 1}]]
    wait_until_reports_routes_to(member)
    host = reports_endpoint()["Endpoint"]
    RDS.delete_db_cluster_endpoint(DBClusterEndpointIdentifier="reports")
    assert cluster().get("CustomEndpoints", []) == []
    until(lambda: try_ask(host, "SELECT 1") is None)


def test_a_snapshot_restores_the_rows_of_its_time() -> None:
    rows = query(COUNT)
    RDS.create_db_cluster_snapshot(**SHOP, DBClusterSnapshotIdentifier="monday")
    wait("db_cluster_snapshot_available", DBClusterSnapshotIdentifier="monday")
    query("INSERT INTO app.numbers VALUES (-1)")
    RDS.restore_db_cluster_from_snapshot(DBClusterIdentifier="copy", SnapshotIdentifier="monday", Engine=ENGINE)
    if BACKEND.name == "kubernetes":
        # The data is copied only when the first instance is created.
        code = error_code(RDS.delete_db_cluster_snapshot, DBClusterSnapshotIdentifier="monday")
        assert code == "InvalidDBClusterSnapshotStateFault"
    add_instances("copy", "copy-0")
    assert (query(COUNT, "copy"), query(COUNT)) == (rows, rows + 1)
    delete_cluster("copy")
    RDS.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="monday")
    assert snapshots() == {}


def test_clones_and_a_backtrack_return_to_a_point_in_time() -> None:
    rows = query(COUNT)
    # Restorable times are whole seconds, and the operator updates the latest one only once a minute.
    good = datetime.now(UTC) + timedelta(seconds=1)
    until(lambda: cluster().get("LatestRestorableTime", good) > good, 180)
    query("DELETE FROM app.numbers")
    for name, options, expected in (
        ("past", {"RestoreToTime": good}, rows),
        ("twin", {"RestoreType": "copy-on-write", "UseLatestRestorableTime": True}, 0),
    ):
        RDS.restore_db_cluster_to_point_in_time(DBClusterIdentifier=name, SourceDBClusterIdentifier="shop", **options)
        add_instances(name, f"{name}-0")
        assert query(COUNT, name) == expected
        delete_cluster(name)

    RDS.modify_db_cluster(**SHOP, BacktrackWindow=7200)
    assert (cluster()["BacktrackWindow"], BACKEND.spec()["backtrackWindow"]) == (7200, "120m")
    until(lambda: "EarliestBacktrackTime" in cluster())
    started = RDS.backtrack_db_cluster(**SHOP, BacktrackTo=good)
    assert (started["Status"], cluster()["Status"]) == ("applying", "backtracking")
    until(lambda: cluster()["Status"] == "available", 180)
    wait_until_available()
    assert query(COUNT) == rows
    (done,) = RDS.describe_db_cluster_backtracks(**SHOP)["DBClusterBacktracks"]
    assert (done["BacktrackIdentifier"], done["Status"]) == (started["BacktrackIdentifier"], "completed")
    RDS.modify_db_cluster(**SHOP, BacktrackWindow=0)
    until(lambda: "EarliestBacktrackTime" not in cluster())


def test_a_paused_cluster_stays_available_and_the_data_api_resumes_it() -> None:
    def pause_events() -> list[str]:
        return events("db-instance", "first", "serverless")

    restarts = events("db-instance", "first", "availability")
    BACKEND.set_idle_time("2s")
    until(lambda: "Successfully paused the DB instance." in pause_events(), 120)
    instances = RDS.describe_db_instances()["DBInstances"]
    assert {cluster()["Status"]} | {one["DBInstanceStatus"] for one in instances} == {"available"}
    assert writer() in INSTANCES
    assert error_code(execute, sql="SELECT 1") == "DatabaseResumingException"
    until(lambda: error_code(execute, sql="SELECT 1") != "DatabaseResumingException", 120)
    assert execute("SELECT 1")["records"] == [[{"longValue": 1}]]
    RDS.modify_db_cluster(**SHOP, ServerlessV2ScalingConfiguration={"MinCapacity": 0.5, "MaxCapacity": 2})
    assert "autoPause" not in BACKEND.spec()
    until(lambda: pause_events()[-1] == "Successfully resumed the DB instance.")
    wait_until_available()
    assert events("db-instance", "first", "availability") == restarts


def test_a_stopped_cluster_keeps_its_instances_and_rows() -> None:
    rows = query(COUNT)
    RDS.stop_db_cluster(**SHOP)
    until(lambda: cluster()["Status"] == "stopped", 120)
    BACKEND.restart_api()
    instances = RDS.describe_db_instances()["DBInstances"]
    assert {one["DBInstanceIdentifier"]: one["DBInstanceStatus"] for one in instances} == dict.fromkeys(
        INSTANCES, "stopped"
    )
    RDS.start_db_cluster(**SHOP)
    wait_until_available()
    assert query(COUNT) == rows


@only_kubernetes
def test_kubernetes_names_services_after_instances_and_verifies_signatures() -> None:
    hosts = [cluster()["Endpoint"], *map(address, INSTANCES)]
    assert [host.split(".")[0] for host in hosts] == ["shop-cluster", "shop-1", "shop-0"]
    guessed = boto3.client("rds", **HERE | {"aws_secret_access_key": "guessed"})
    assert error_code(guessed.describe_db_clusters) == "SignatureDoesNotMatch"


@only_kubernetes
def test_kubernetes_shares_deletion_protection_with_the_resource() -> None:
    assert BACKEND.spec()["deletionProtection"]
    BACKEND.patch_spec("shop", {"deletionProtection": False})
    assert not cluster()["DeletionProtection"]
    RDS.modify_db_cluster(**SHOP, DeletionProtection=True)
    assert BACKEND.spec()["deletionProtection"]


@only_kubernetes
def test_kubernetes_refuses_only_secrets_when_their_storage_is_full() -> None:
    *names, last = (f"large-{number}" for number in range(17))
    for name in names:
        SECRETS.create_secret(Name=name, SecretString="x" * 60_000)
    assert error_code(SECRETS.create_secret, Name=last, SecretString="x" * 60_000) == "LimitExceededException"
    assert error_code(SECRETS.get_secret_value, SecretId=last) == "ResourceNotFoundException"
    create_cluster("after")
    delete_cluster("after")
    for name in names:
        SECRETS.delete_secret(SecretId=name, ForceDeleteWithoutRecovery=True)


def test_protection_and_instances_prevent_the_deletion() -> None:
    assert cluster()["DeletionProtection"]
    for options in ({"SkipFinalSnapshot": True}, {"FinalDBSnapshotIdentifier": "last"}):
        assert error_code(RDS.delete_db_cluster, **SHOP, **options) == "InvalidParameterCombination"
    RDS.modify_db_cluster(**SHOP, DeletionProtection=False)
    assert not cluster()["DeletionProtection"]
    assert error_code(RDS.delete_db_cluster, **SHOP, SkipFinalSnapshot=True) == "InvalidDBClusterStateFault"
    assert snapshots() == {}


@only_playground
def test_playground_keeps_a_cluster_whose_final_snapshot_fails() -> None:
    def can_take_snapshot() -> bool:
        return subprocess.run(BACKEND.playground.command_line("snapshot"), check=False).returncode == 0

    delete_instances("shop")
    BACKEND.playground.run("snapshot", "older")
    with pytest.raises(ClientError, match="choose another name"):
        RDS.delete_db_cluster(**SHOP, FinalDBSnapshotIdentifier="older")
    nodes = [f"shop-storage-{number}" for number in range(6)]
    for node in nodes:
        BACKEND.playground.run("stop", node)
    RDS.delete_db_cluster(**SHOP, FinalDBSnapshotIdentifier="last")
    until(lambda: snapshots() == {"last": "failed"} and cluster()["Status"] == "available")
    RDS.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="last")
    for node in nodes:
        BACKEND.playground.run("start", node)
    until(can_take_snapshot)


def test_a_final_snapshot_outlives_its_cluster_and_restores_it_under_the_same_name() -> None:
    delete_instances("shop")
    assert RDS.delete_db_cluster(**SHOP, FinalDBSnapshotIdentifier="last")["DBCluster"]["Status"] == "deleting"
    if BACKEND.name == "kubernetes":
        # The API drives this deletion, and must continue it after a restart.
        BACKEND.restart_api()
    wait("db_cluster_deleted", **SHOP)
    assert snapshots() == {"last": "available"}
    if BACKEND.name == "kubernetes":
        until(lambda: [one["status"]["phase"] for one in BACKEND.get("auroraclusters")["items"]] == ["Hibernated"], 120)
        until(lambda: not BACKEND.get("pvc", "-l", "app.kubernetes.io/instance=shop")["items"])
    RDS.restore_db_cluster_from_snapshot(**SHOP, SnapshotIdentifier="last", Engine=ENGINE)
    add_instances("shop", "shop-0")
    assert query("SELECT MIN(number) FROM app.numbers") == -1
    RDS.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="last")


def test_nothing_is_left_after_the_deletion() -> None:
    assert BACKEND.leftovers()
    delete_cluster("shop")
    wait("db_cluster_deleted", **SHOP)
    assert error_code(cluster) == "DBClusterNotFoundFault"
    until(lambda: not RDS.describe_db_clusters()["DBClusters"])
    RDS.delete_db_cluster_parameter_group(DBClusterParameterGroupName="mine")
    RDS.delete_db_parameter_group(DBParameterGroupName="instances")
    SECRETS.delete_secret(SecretId="master-login", ForceDeleteWithoutRecovery=True)
    assert snapshots() == {}
    until(lambda: not BACKEND.leftovers(), 90)
