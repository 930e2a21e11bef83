"""SQL by HTTP, and secrets: the Data API and Secrets Manager by boto3. The tests go on from one another."""

import json
import time

import boto3
import pytest
from botocore.exceptions import ClientError
from here import HERE, SOON

RDS, DATA, SECRETS = (boto3.client(name, **HERE) for name in ("rds", "rds-data", "secretsmanager"))
PLACE = {"resourceArn": "arn:aws:rds:eu-west-1:000000000000:cluster:shop"}


def run(sql: str, transaction: str | None = None, **more: object) -> dict:
    if transaction:
        more["transactionId"] = transaction
    return DATA.execute_statement(**PLACE, sql=sql, **more)


def value(sql: str, **more: object) -> object:
    (((field),),) = run(sql, **more)["records"]
    return next(iter(field.values()))


def fault(call, *given: object, **more: object) -> tuple[str, str]:
    with pytest.raises(ClientError) as refused:
        call(*given, **more)
    error = refused.value.response["Error"]
    return error["Code"], error["Message"]


def test_a_cluster_keeps_its_own_password_as_a_secret() -> None:
    # The Data API must work whatever the cluster requires of other clients.
    group = {"DBClusterParameterGroupName": "strict"}
    RDS.create_db_cluster_parameter_group(**group, DBParameterGroupFamily="aurora-mysql8.0", Description="strict")
    parameters = [
        {"ParameterName": name, "ParameterValue": setting, "ApplyMethod": "immediate"}
        for name, setting in (("require_secure_transport", "ON"), ("autocommit", "0"))
    ]
    RDS.modify_db_cluster_parameter_group(**group, Parameters=parameters)
    RDS.create_db_cluster(
        **group,
        DBClusterIdentifier="shop",
        Engine="aurora-mysql",
        MasterUsername="boss",
        ManageMasterUserPassword=True,
        DatabaseName="app",
    )
    RDS.create_db_instance(
        DBInstanceIdentifier="a", DBClusterIdentifier="shop", Engine="aurora-mysql", DBInstanceClass="db.r6g.large"
    )
    RDS.get_waiter("db_instance_available").wait(DBInstanceIdentifier="a", WaiterConfig=SOON)
    secret = RDS.describe_db_clusters(DBClusterIdentifier="shop")["DBClusters"][0]["MasterUserSecret"]["SecretArn"]
    assert "secret:rds!cluster-" in secret
    assert json.loads(SECRETS.get_secret_value(SecretId=secret)["SecretString"])["username"] == "boss"
    PLACE["secretArn"] = secret
    assert fault(run, "SELECT 1")[0] == "HttpEndpointNotEnabledException"
    assert RDS.enable_http_endpoint(ResourceArn=PLACE["resourceArn"])["HttpEndpointEnabled"]
    assert value("SELECT @@require_secure_transport + 0", schema="ignored") == 1


def test_all_types_go_in_and_come_back() -> None:
    PLACE["database"] = "app"
    run(
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, big BIGINT UNSIGNED, flag BOOLEAN, one BIT, ratio DOUBLE,"
        " price DECIMAL(10, 2), name VARCHAR(20), file BLOB, day DATE, at DATETIME(3), document JSON)"
    )
    given = {
        "big": ({"longValue": 1 << 40}, None),
        "flag": ({"booleanValue": True}, None),
        "one": ({"booleanValue": True}, None),
        "ratio": ({"doubleValue": 0.1}, None),
        "price": ({"stringValue": "12.50"}, "DECIMAL"),
        "name": ({"stringValue": "O'Neill \\ 'é' :id"}, None),
        "file": ({"blobValue": b"\x00\x01\xff"}, None),
        "day": ({"stringValue": "2026-12-24"}, "DATE"),
        "at": ({"stringValue": "2026-12-24 10:00:00.5"}, "TIMESTAMP"),
        "document": ({"stringValue": '{"a": "b\\"c"}'}, "JSON"),
    }
    parameters = [
        {"name": name, "value": field} | ({"typeHint": hint} if hint else {}) for name, (field, hint) in given.items()
    ]
    names = ", ".join(given)
    values = ", ".join(f":{name}" for name in given)
    done = run(f"INSERT INTO t ({names}) VALUES ({values})", parameters=parameters)
    assert done["numberOfRecordsUpdated"] == 1
    assert done["generatedFields"] == [{"longValue": 1}]
    answer = run("SELECT * FROM t WHERE id = :id", parameters=[parameter(id=1)], includeResultMetadata=True)
    (row,) = answer["records"]
    assert row == [
        {"longValue": 1},
        {"longValue": 1 << 40},
        {"booleanValue": True},
        {"booleanValue": True},
        {"doubleValue": 0.1},
        {"stringValue": "12.50"},
        {"stringValue": "O'Neill \\ 'é' :id"},
        {"blobValue": b"\x00\x01\xff"},
        {"stringValue": "2026-12-24"},
        {"stringValue": "2026-12-24 10:00:00.500"},
        {"stringValue": '{"a": "b\\"c"}'},
    ]
    columns = [(one["label"], one["typeName"], one["type"], one["precision"]) for one in answer["columnMetadata"]]
    assert columns[:2] == [("id", "INT", 4, 10), ("big", "BIGINT UNSIGNED", -5, 20)]
    assert columns[5:7] == [("price", "DECIMAL", 3, 10), ("name", "VARCHAR", 12, 20)]
    assert answer["columnMetadata"][0]["isAutoIncrement"]
    asked = "SELECT id AS number, price, NULL AS nothing, name FROM t"
    as_json = run(asked, formatRecordsAs="JSON", resultSetOptions={"decimalReturnType": "DOUBLE_OR_LONG"})
    assert as_json["formattedRecords"] == '[{"number":1,"price":12.5,"nothing":null,"name":"O\'Neill \\\\ \'é\' :id"}]'
    assert "records" not in as_json


def parameter(**values: int | str) -> dict:
    ((name, value),) = values.items()
    return {"name": name, "value": {"longValue" if isinstance(value, int) else "stringValue": value}}


def test_a_transaction_lasts_from_call_to_call() -> None:
    run("CREATE TABLE accounts (id INT AUTO_INCREMENT PRIMARY KEY, money INT)")
    sets = [[parameter(money=money)] for money in (10, 20, 30)]
    batch = DATA.batch_execute_statement(
        **PLACE, sql="INSERT INTO accounts (money) VALUES (:money)", parameterSets=sets
    )
    assert [one["generatedFields"] for one in batch["updateResults"]] == [[{"longValue": key}] for key in (1, 2, 3)]
    begin, end = DATA.begin_transaction, {name: PLACE[name] for name in ("resourceArn", "secretArn")}
    for finish, status, money in (
        (DATA.rollback_transaction, "Rollback Complete", 60),
        (DATA.commit_transaction, "Transaction Committed", 62),
    ):
        transaction = begin(**PLACE)["transactionId"]
        run("UPDATE accounts SET money = money + 2 WHERE id = 1", transaction)
        assert value("SELECT SUM(money) FROM accounts", transaction=transaction) == "62"
        assert value("SELECT SUM(money) FROM accounts") == "60"
        assert finish(**end, transactionId=transaction)["transactionStatus"] == status
        assert value("SELECT SUM(money) FROM accounts") == str(money)
        assert fault(run, "SELECT 1", transaction)[0] == "TransactionNotFoundException"
    many = run("INSERT INTO accounts (money) VALUES (1), (2)")
    assert many["generatedFields"] == [{"longValue": 4}, {"longValue": 5}]


def test_a_batch_runs_once_for_each_parameter_set() -> None:
    sql = "UPDATE accounts SET money = money + 1 WHERE id = 2"
    for sets, money in (([], 20), ([[], []], 22)):
        assert len(DATA.batch_execute_statement(**PLACE, sql=sql, parameterSets=sets)["updateResults"]) == len(sets)
        assert value("SELECT money FROM accounts WHERE id = 2") == money


def test_statements_after_an_implicit_commit_are_still_rolled_back() -> None:
    transaction = DATA.begin_transaction(**PLACE)["transactionId"]
    run("CREATE TABLE drafts (id INT PRIMARY KEY)", transaction)
    run("INSERT INTO drafts VALUES (1)", transaction)
    DATA.rollback_transaction(resourceArn=PLACE["resourceArn"], secretArn=PLACE["secretArn"], transactionId=transaction)
    assert value("SELECT COUNT(*) FROM drafts") == 0


def test_expressions_have_the_collation_of_tables() -> None:
    assert value("SELECT COUNT(*) FROM (SELECT CAST(1 AS CHAR) AS c) x JOIN t ON t.name = x.c") == 0


def test_decimal_with_an_exponent_stays_exact() -> None:
    for text, expected in (("1E+3", 1000), ("0E-8", "0.00000000")):
        assert value("SELECT :0", parameters=[parameter(**{"0": text}) | {"typeHint": "DECIMAL"}]) == expected


def test_only_generated_keys_are_reported() -> None:
    run("CREATE TABLE signed (id INT AUTO_INCREMENT PRIMARY KEY)")
    assert run("INSERT INTO signed VALUES (2000), (3000)")["generatedFields"] == []
    assert run("INSERT INTO signed VALUES (-5)")["generatedFields"] == []
    run(f"CREATE TABLE large (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = {2**63 - 1}")
    keys = run("INSERT INTO large VALUES (NULL), (NULL)")["generatedFields"]
    assert keys == [{"longValue": 2**63 - 1}, {"stringValue": str(2**63)}]


def test_size_limit_applies_to_the_response_and_not_to_a_row() -> None:
    assert len(value("SELECT REPEAT('x', 500000)")) == 500_000
    nulls = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT {} FROM n"
    assert fault(run, nulls.format(", ".join(["NULL"] * 100)))[0] == "UnsupportedResultException"


def test_oversized_request_gets_an_error_with_a_request_id() -> None:
    with pytest.raises(DATA.exceptions.BadRequestException) as refused:
        run("SELECT :text", parameters=[parameter(text="x" * (4 << 20))])
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 413
    assert refused.value.response["ResponseMetadata"]["RequestId"]
    assert run("SELECT 1")["ResponseMetadata"]["RequestId"]


def test_stored_program_is_one_statement() -> None:
    run("/* a comment */ CREATE PROCEDURE labelled() l:BEGIN SELECT 'a\\\\;'; LEAVE l; SELECT 2; END;")
    assert value("CALL labelled()") == "a\\;"
    for body in ("SELECT 1", "BEGIN SELECT 1; SELECT 2; END"):
        refusal = fault(run, f"CREATE PROCEDURE second() {body}; DROP TABLE drafts")
        assert refusal == ("ValidationException", "Multistatements aren't supported.")
    assert "1064" in fault(run, "CREATE PROCEDURE second() BEGIN SELECT 1; SELEKT 2; END")[1]
    assert "1305" in fault(run, "CALL second()")[1]
    assert value("SELECT COUNT(*) FROM drafts") == 0


def test_what_goes_wrong_has_auroras_names() -> None:
    missing = fault(run, "SELECT * FROM nowhere")
    assert missing == (
        "DatabaseErrorException",
        "Table 'app.nowhere' doesn't exist; Error code: 1146; SQLState: 42S02",
    )
    assert fault(run, "SELECT 1; SELECT 2") == ("ValidationException", "Multistatements aren't supported.")
    assert fault(run, "SELECT :x") == ("BadRequestException", "Cannot find parameter: x")
    many = (
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT REPEAT('x', 2000) FROM n"
    )
    assert fault(run, many)[0] == "UnsupportedResultException"
    assert len(json.loads(run(many, formatRecordsAs="JSON")["formattedRecords"])) == 900
    other = PLACE | {"resourceArn": PLACE["resourceArn"] + "x"}
    assert fault(DATA.execute_statement, **other, sql="SELECT 1")[0] == "DatabaseNotFoundException"
    other = PLACE | {"secretArn": "nothing-like-it"}
    assert fault(DATA.execute_statement, **other, sql="SELECT 1")[0] == "SecretsErrorException"


def wait_for_login() -> None:
    """Waits until the secret's password works. The server applies a new password within a second."""
    end = time.monotonic() + 10
    while True:
        try:
            assert value("SELECT 1") == 1
            break
        except DATA.exceptions.DatabaseErrorException:
            assert time.monotonic() < end
            time.sleep(0.1)


def test_rotation_changes_the_master_password() -> None:
    secret = {"SecretId": PLACE["secretArn"]}
    before = SECRETS.get_secret_value(**secret)["SecretString"]
    SECRETS.rotate_secret(**secret, RotationRules={"AutomaticallyAfterDays": 7})
    assert SECRETS.get_secret_value(**secret)["SecretString"] != before
    wait_for_login()


def test_secrets_are_made_changed_and_deleted() -> None:
    login = json.dumps({"username": "boss", "password": "guessed"})
    made = SECRETS.create_secret(Name="shop/boss-login", SecretString=login, Tags=[{"Key": "env", "Value": "test"}])
    wrong = PLACE | {"secretArn": "shop/boss-login"}
    code, text = fault(DATA.execute_statement, **wrong, sql="SELECT 1")
    assert (code, "Access denied" in text) == ("DatabaseErrorException", True)
    RDS.modify_db_cluster(
        DBClusterIdentifier="shop",
        ManageMasterUserPassword=False,
        MasterUserPassword="a-new-word",
        ApplyImmediately=True,
    )
    SECRETS.put_secret_value(SecretId=made["ARN"], SecretString=login.replace("guessed", "a-new-word"))
    PLACE["secretArn"] = made["ARN"]
    wait_for_login()
    assert SECRETS.describe_secret(SecretId="shop/boss-login")["Tags"] == [{"Key": "env", "Value": "test"}]
    assert [one["Name"] for one in SECRETS.list_secrets()["SecretList"]] == ["shop/boss-login"]
    SECRETS.delete_secret(SecretId="shop/boss-login", RecoveryWindowInDays=7)
    assert fault(SECRETS.get_secret_value, SecretId="shop/boss-login")[0] == "InvalidRequestException"
    SECRETS.restore_secret(SecretId="shop/boss-login")
    SECRETS.delete_secret(SecretId="shop/boss-login", ForceDeleteWithoutRecovery=True)
    assert fault(SECRETS.get_secret_value, SecretId="shop/boss-login")[0] == "ResourceNotFoundException"
