"""What people do with boto3 and its waiters, on clusters that really run. The tests go on from one another."""

import boto3
import pymysql
import pytest
from botocore.exceptions import ClientError
from here import HERE, SOON
from shop import ENGINE, LOGIN, RDS, ask, cluster, fail_over_under_load, until, writer


def add(instance: str, of: str = "shop") -> None:
    RDS.create_db_instance(
        DBInstanceIdentifier=instance, DBClusterIdentifier=of, Engine=ENGINE, DBInstanceClass="db.r6g.large"
    )


def serves(instance: str) -> None:
    RDS.get_waiter("db_instance_available").wait(DBInstanceIdentifier=instance, WaiterConfig=SOON)


def test_a_cluster_is_made_with_its_parameters() -> None:
    assert RDS.describe_db_clusters()["DBClusters"] == []
    RDS.create_db_cluster_parameter_group(
        DBClusterParameterGroupName="mine", DBParameterGroupFamily="aurora-mysql8.0", Description="-"
    )
    set_connections("77")
    RDS.create_db_cluster(
        DBClusterIdentifier="shop",
        Engine=ENGINE,
        MasterUsername=LOGIN["user"],
        MasterUserPassword=LOGIN["password"],
        DatabaseName="app",
        DBClusterParameterGroupName="mine",
        Tags=[{"Key": "env", "Value": "test"}],
    )
    for name in ("writer-of-all", "second", "third"):
        add(name)
    RDS.get_waiter("db_cluster_available").wait(DBClusterIdentifier="shop", WaiterConfig=SOON)
    for name in ("writer-of-all", "second", "third"):
        serves(name)
    shop = cluster()
    assert shop["TagList"] == [{"Key": "env", "Value": "test"}]
    assert ask(shop["Endpoint"], "SELECT @@max_connections") == 77
    assert ask(shop["Endpoint"], "SELECT @@aurora_server_id") == writer()
    assert ask(shop["ReaderEndpoint"], "SELECT @@innodb_read_only") == 1
    versions = RDS.describe_db_engine_versions(Engine=ENGINE)["DBEngineVersions"]
    assert versions[0]["EngineVersion"].endswith(str(ask(shop["Endpoint"], "SELECT AURORA_VERSION()")))


def set_connections(number: str, method: str = "immediate") -> None:
    parameter = {"ParameterName": "max_connections", "ParameterValue": number, "ApplyMethod": method}
    RDS.modify_db_cluster_parameter_group(DBClusterParameterGroupName="mine", Parameters=[parameter])


def test_changes_reach_running_servers() -> None:
    set_connections("88")
    assert ask(cluster()["ReaderEndpoint"], "SELECT @@max_connections") == 88
    RDS.modify_db_cluster(DBClusterIdentifier="shop", MasterUserPassword="another-word", ApplyImmediately=True)

    def changed() -> bool:
        try:
            return ask(cluster()["Endpoint"], "SELECT 1", "another-word") == 1
        except pymysql.err.OperationalError:
            return False

    until(changed)
    RDS.modify_db_cluster(DBClusterIdentifier="shop", MasterUserPassword=LOGIN["password"], ApplyImmediately=True)
    until(lambda: can_connect(cluster()["Endpoint"]))


def can_connect(host: str) -> bool:
    try:
        return ask(host, "SELECT 1") == 1
    except pymysql.err.OperationalError:
        return False


def test_tokens_of_iam_let_in_whom_they_name() -> None:
    host, port = cluster()["Endpoint"], cluster()["Port"]
    ask(host, "CREATE USER app IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")

    def login(token: str, **more: object) -> str:
        encrypted = {"ssl": {"check_hostname": False}} | more
        with (
            pymysql.connect(host=host, port=port, user="app", password=token, **encrypted) as connection,
            connection.cursor() as cursor,
        ):
            cursor.execute("SELECT CURRENT_USER()")
            return cursor.fetchone()[0]

    token = RDS.generate_db_auth_token(host, port, "app")
    assert login(token) == "app@%"
    guessed = boto3.client("rds", **HERE | {"aws_secret_access_key": "guessed"})
    for wrong, more in [
        ("a-password", {}),
        (token, {"ssl_disabled": True}),
        (RDS.generate_db_auth_token(host, port, "boss"), {}),
        (RDS.generate_db_auth_token(host, port + 1, "app"), {}),
        (guessed.generate_db_auth_token(host, port, "app"), {}),
    ]:
        with pytest.raises(pymysql.err.OperationalError) as refused:
            login(wrong, **more)
        assert refused.value.args[0] == 1045


def test_custom_endpoints_lead_to_their_members() -> None:
    reader = next(one["DBInstanceIdentifier"] for one in cluster()["DBClusterMembers"] if not one["IsClusterWriter"])
    made = RDS.create_db_cluster_endpoint(
        DBClusterIdentifier="shop", DBClusterEndpointIdentifier="reports", EndpointType="ANY", StaticMembers=[reader]
    )
    assert ask(made["Endpoint"], "SELECT @@aurora_server_id") == reader
    RDS.modify_db_cluster_endpoint(DBClusterEndpointIdentifier="reports", StaticMembers=[writer()])
    assert ask(made["Endpoint"], "SELECT @@aurora_server_id") == writer()
    listed = RDS.describe_db_cluster_endpoints(DBClusterIdentifier="shop")["DBClusterEndpoints"]
    assert sorted(one["EndpointType"] for one in listed) == ["CUSTOM", "READER", "WRITER"]
    RDS.delete_db_cluster_endpoint(DBClusterEndpointIdentifier="reports")
    with pytest.raises(pymysql.err.OperationalError):
        ask(made["Endpoint"], "SELECT 1")


def test_a_failover_under_load() -> None:
    fail_over_under_load(lambda to: RDS.failover_db_cluster(DBClusterIdentifier="shop", TargetDBInstanceIdentifier=to))


def test_restarts_keep_the_rows() -> None:
    rows = ask(cluster()["Endpoint"], "SELECT COUNT(*) FROM app.numbers")
    second = RDS.describe_db_instances(DBInstanceIdentifier="second")["DBInstances"][0]["Endpoint"]["Address"]
    set_connections("99", "pending-reboot")
    assert ask(second, "SELECT @@max_connections") == 88
    assert {one["DBClusterParameterGroupStatus"] for one in cluster()["DBClusterMembers"]} == {"pending-reboot"}
    RDS.reboot_db_instance(DBInstanceIdentifier="second")
    serves("second")
    assert ask(second, "SELECT @@max_connections") == 99
    RDS.stop_db_cluster(DBClusterIdentifier="shop")
    until(lambda: cluster()["Status"] == "stopped")
    RDS.start_db_cluster(DBClusterIdentifier="shop")
    RDS.get_waiter("db_cluster_available").wait(DBClusterIdentifier="shop", WaiterConfig=SOON)
    for name in ("writer-of-all", "second", "third"):
        serves(name)
    assert ask(cluster()["Endpoint"], "SELECT COUNT(*) FROM app.numbers") == rows


def test_snapshots_and_clones_have_the_rows_and_a_life_of_their_own() -> None:
    rows = ask(cluster()["Endpoint"], "SELECT COUNT(*) FROM app.numbers")
    RDS.create_db_cluster_snapshot(DBClusterIdentifier="shop", DBClusterSnapshotIdentifier="monday")
    RDS.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="monday", WaiterConfig=SOON)
    ask(cluster()["Endpoint"], "DELETE FROM app.numbers WHERE number = 1")
    RDS.restore_db_cluster_from_snapshot(DBClusterIdentifier="old", SnapshotIdentifier="monday", Engine=ENGINE)
    RDS.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="twin",
        SourceDBClusterIdentifier="shop",
        RestoreType="copy-on-write",
        UseLatestRestorableTime=True,
    )
    for name, there in (("old", rows), ("twin", rows - 1)):
        add(f"{name}-0", name)
        serves(f"{name}-0")
        assert ask(cluster(name)["Endpoint"], "SELECT COUNT(*) FROM app.numbers") == there
        remove(name)
    RDS.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="monday")


def remove(name: str) -> None:
    for member in cluster(name)["DBClusterMembers"]:
        RDS.delete_db_instance(DBInstanceIdentifier=member["DBInstanceIdentifier"], SkipFinalSnapshot=True)
    for member in cluster(name)["DBClusterMembers"]:
        RDS.get_waiter("db_instance_deleted").wait(
            DBInstanceIdentifier=member["DBInstanceIdentifier"], WaiterConfig=SOON
        )
    RDS.delete_db_cluster(DBClusterIdentifier=name, SkipFinalSnapshot=True)
    RDS.get_waiter("db_cluster_deleted").wait(DBClusterIdentifier=name, WaiterConfig=SOON)


def test_everything_goes() -> None:
    with pytest.raises(ClientError) as refused:
        RDS.delete_db_cluster(DBClusterIdentifier="shop", SkipFinalSnapshot=True)
    assert refused.value.response["Error"]["Code"] == "InvalidDBClusterStateFault"
    remove("shop")
    RDS.delete_db_cluster_parameter_group(DBClusterParameterGroupName="mine")
    with pytest.raises(RDS.exceptions.DBClusterNotFoundFault):
        cluster()
    assert boto3.client("sts", **HERE).get_caller_identity()["Account"] == "000000000000"
