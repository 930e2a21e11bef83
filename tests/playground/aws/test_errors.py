"""Compares the served actions with AWS's service models: their error codes and their request fields."""

import datetime as dt
import re
from pathlib import Path

import boto3
import pytest
import service_model
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError
from botocore.utils import ArgumentGenerator
from here import HERE
from shop import ENGINE, RDS

MANUAL = (Path(__file__).parents[3] / "docs/reference/rds-api.md").read_text()
SERVED = re.findall(r"^\| `(?:([\w-]+):)?(\w+)` \|", MANUAL.split("\n## ")[1], re.M)
ACTIONS = [action for service, action in SERVED if not service]
ARN = "arn:aws:rds:eu-west-1:000000000000:cluster:nothing"
# What a field that has to be there says, unless that is "nothing", which is the name of nothing.
FIELDS = {
    "BacktrackTo": dt.datetime.now(dt.UTC),
    "DBInstanceClass": "db.r6g.large",
    "EndpointType": "ANY",
    "Engine": ENGINE,
    "Mode": "async",
    "Parameters": [{"ParameterName": "max_connections", "ParameterValue": "9", "ApplyMethod": "immediate"}],
    "ResourceArn": ARN,
    "ResourceName": ARN,
    "RoleArn": "arn:aws:iam::000000000000:role/nothing",
    "Source": ARN,
    "SubnetIds": ["subnet-1", "subnet-2"],
    "TagKeys": ["env"],
    "Tags": [{"Key": "env", "Value": "test"}],
}
# Fields that name what is not there, where none has to.
MISSING = {
    "CreateDBCluster": {"MasterUsername": "boss", "MasterUserPassword": "secret-word", "DBSubnetGroupName": "nothing"},
    "CreateDBInstance": {"DBClusterIdentifier": "nothing"},
    "DeleteDBCluster": {"SkipFinalSnapshot": True},
    "DescribeBlueGreenDeployments": {"BlueGreenDeploymentIdentifier": "nothing"},
    "DescribeDBClusterEndpoints": {"DBClusterIdentifier": "nothing"},
    "DescribeDBClusterParameterGroups": {"DBClusterParameterGroupName": "nothing"},
    "DescribeDBClusterSnapshots": {"DBClusterSnapshotIdentifier": "nothing"},
    "DescribeDBClusters": {"DBClusterIdentifier": "nothing"},
    "DescribeDBInstances": {"DBInstanceIdentifier": "nothing"},
    "DescribeDBParameterGroups": {"DBParameterGroupName": "nothing"},
    "DescribeDBSubnetGroups": {"DBSubnetGroupName": "nothing"},
    "DescribeGlobalClusters": {"GlobalClusterIdentifier": "nothing"},
    "RestoreDBClusterToPointInTime": {"SourceDBClusterIdentifier": "other", "UseLatestRestorableTime": True},
}
# Actions that need nothing to be there get a wrong value, for which all have one code.
INVALID = {
    "CreateDBClusterParameterGroup": {"DBParameterGroupFamily": "nothing"},
    "CreateDBParameterGroup": {"DBParameterGroupFamily": "nothing"},
    "CreateDBSubnetGroup": {"DBSubnetGroupName": "no/name"},
    "DescribeDBEngineVersions": {"MaxRecords": 5},
    "DescribeEvents": {"MaxRecords": 5},
    "DescribeOrderableDBInstanceOptions": {"MaxRecords": 5},
}


@pytest.mark.parametrize("action", ACTIONS)
def test_a_wrong_call_has_auroras_code(action: str) -> None:
    described = RDS.meta.service_model.operation_model(action)
    fields = {name: FIELDS.get(name, "nothing") for name in described.input_shape.required_members}
    with pytest.raises(ClientError) as refused:
        getattr(RDS, xform_name(action))(**fields | MISSING.get(action, {}) | INVALID.get(action, {}))
    answer = refused.value.response
    errors = [shape.metadata["error"] for shape in described.error_shapes]
    missing = [(error["code"], error["httpStatusCode"]) for error in errors if "NotFound" in error["code"]]
    wanted = [("InvalidParameterValue", 400)] if action in INVALID else missing
    assert (answer["Error"]["Code"], answer["ResponseMetadata"]["HTTPStatusCode"]) in wanted, answer["Error"]


def test_the_table_of_fields_matches_the_service_models() -> None:
    assert (service_model.SOURCES / "model.txt").read_text() == service_model.table()


def with_blobs(value: object) -> object:
    """Replaces None, which is the SDK's placeholder for binary data."""
    if isinstance(value, dict):
        return {name: with_blobs(member) for name, member in value.items()}
    if isinstance(value, list):
        return [with_blobs(member) for member in value]
    return b"binary" if value is None else value


@pytest.mark.parametrize("service", sorted({service or "rds" for service, _ in SERVED}))
def test_no_field_that_the_sdk_sends_is_unknown(service: str) -> None:
    """Sends each field of each action in its own request. The values are placeholders, so most calls fail."""
    client = boto3.client(service, config=Config(parameter_validation=False, retries={"max_attempts": 0}), **HERE)
    for action in (action for prefix, action in SERVED if (prefix or "rds") == service):
        shape = client.meta.service_model.operation_model(action).input_shape
        fields = ArgumentGenerator(use_member_names=True).generate_skeleton(shape)
        # The SDK replaces this field with a presigned URL for another region.
        fields.pop("SourceRegion", None)
        for field, value in fields.items():
            error = {}
            try:
                getattr(client, xform_name(action))(**{field: with_blobs(value)})
            except ClientError as refused:
                error = refused.response["Error"]
            assert not re.search("no known parameter|unknown field|InvalidAction|Internal", str(error)), (action, field)
