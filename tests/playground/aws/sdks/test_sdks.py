"""The Data API, Secrets Manager and IAM tokens from four SDKs, on one cluster that requires TLS. aws.sh runs this file.

The tests of boto3 are in this file. The tests of the other SDKs run as programs.
"""

import json
import os
import subprocess
from collections.abc import Iterator

import boto3
import pymysql
import pytest
from backends import BACKEND
from here import HERE, SOON

RDS, DATA, SECRETS = (boto3.client(name, **HERE) for name in ("rds", "rds-data", "secretsmanager"))
BUILD = os.environ["SDK_BUILD_DIR"]
PROGRAMS = {
    "javascript": ["node", "--test", "--test-reporter=spec", f"{BUILD}/node/sdk.test.mjs"],
    "go": [f"{BUILD}/go.test", "-test.v"],
    "java": [
        *("java", "-cp", f"{BUILD}/java/classes:{BUILD}/java/*", "org.junit.platform.console.ConsoleLauncher"),
        *("execute", "--disable-banner", "--disable-ansi-colors", "--fail-if-no-tests", "--select-class", "SdkTest"),
    ],
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[dict]:
    BACKEND.start()
    group = {"DBClusterParameterGroupName": "secure"}
    RDS.create_db_cluster_parameter_group(**group, DBParameterGroupFamily="aurora-mysql8.0", Description="TLS only")
    parameter = {"ParameterName": "require_secure_transport", "ParameterValue": "ON", "ApplyMethod": "immediate"}
    RDS.modify_db_cluster_parameter_group(**group, Parameters=[parameter])
    shop = {"DBClusterIdentifier": "shop", "Engine": "aurora-mysql"}
    RDS.create_db_cluster(
        **shop, **group, MasterUsername="boss", ManageMasterUserPassword=True, EnableHttpEndpoint=True
    )
    RDS.create_db_instance(**shop, DBInstanceIdentifier="a", DBInstanceClass="db.r6g.large")
    RDS.get_waiter("db_instance_available").wait(DBInstanceIdentifier="a", WaiterConfig=SOON)
    (created,) = RDS.describe_db_clusters(DBClusterIdentifier="shop")["DBClusters"]
    run(created, "CREATE USER 'app user' IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
    yield created
    BACKEND.stop()


def target(cluster: dict) -> dict:
    return {"resourceArn": cluster["DBClusterArn"], "secretArn": cluster["MasterUserSecret"]["SecretArn"]}


def run(cluster: dict, sql: str, **options: object) -> dict:
    return DATA.execute_statement(**target(cluster), database="app", sql=sql, **options)


def log_in(cluster: dict, **keys: str) -> str:
    host, port = cluster["Endpoint"], cluster["Port"]
    token = boto3.client("rds", **HERE | keys).generate_db_auth_token(host, port, "app user")
    with (
        pymysql.connect(
            host=host, port=port, user="app user", password=token, ssl={"check_hostname": False}
        ) as session,
        session.cursor() as cursor,
    ):
        cursor.execute("SELECT CURRENT_USER()")
        return cursor.fetchone()[0]


def test_python_values_keep_their_types(cluster: dict) -> None:
    values = [{"longValue": -1}, {"blobValue": b"\0\xff"}, {"isNull": True}, {"doubleValue": 2}, {"stringValue": "é'"}]
    parameters = [{"name": name, "value": value} for name, value in zip("abcde", values, strict=True)]
    assert run(cluster, "SELECT :a, :b, :c, :d, :e", parameters=parameters)["records"] == [values]
    with pytest.raises(DATA.exceptions.DatabaseErrorException):
        run(cluster, "SELEKT")


def test_python_secret_is_a_login_that_needs_tls(cluster: dict) -> None:
    login = json.loads(SECRETS.get_secret_value(SecretId=target(cluster)["secretArn"])["SecretString"])
    address = {"host": cluster["Endpoint"], "port": cluster["Port"]}
    with pytest.raises(pymysql.OperationalError, match="3159"):
        pymysql.connect(**address, user=login["username"], password=login["password"], ssl_disabled=True)


def test_python_token_is_a_password(cluster: dict) -> None:
    assert log_in(cluster) == "app user@%"
    assert log_in(cluster, aws_session_token="a/b+c=") == "app user@%"  # noqa: S106
    with pytest.raises(pymysql.OperationalError, match="1045"):
        log_in(cluster, aws_secret_access_key="wrong")  # noqa: S106


@pytest.mark.parametrize("language", PROGRAMS)
def test_other_sdk(cluster: dict, language: str) -> None:
    variables = {
        "CLUSTER_ARN": cluster["DBClusterArn"],
        "SECRET_ARN": cluster["MasterUserSecret"]["SecretArn"],
        "DB_HOST": cluster["Endpoint"],
        "DB_PORT": str(cluster["Port"]),
    }
    assert subprocess.run(PROGRAMS[language], env=os.environ | variables, timeout=300, check=False).returncode == 0
