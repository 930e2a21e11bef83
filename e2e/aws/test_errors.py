"""Each action of RDS in the manual refuses a wrong call with an error that AWS's own description of that action has."""

import datetime as dt
import re
from pathlib import Path

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError
from shop import ENGINE, RDS

ACTIONS = re.findall(r"^\| `(\w+)` \|", (Path(__file__).parents[2] / "docs/reference/rds-api.md").read_text(), re.M)
ARN = "arn:aws:rds:eu-west-1:000000000000:cluster:nothing"
# What a field that has to be there says, unless that is "nothing", which is the name of nothing.
FIELDS = {
    "BacktrackTo": dt.datetime.now(dt.UTC),
    "DBInstanceClass": "db.r6g.large",
    "EndpointType": "ANY",
    "Engine": ENGINE,
    "Parameters": [{"ParameterName": "max_connections", "ParameterValue": "9", "ApplyMethod": "immediate"}],
    "ResourceArn": ARN,
    "ResourceName": ARN,
    "SubnetIds": ["subnet-1", "subnet-2"],
    "TagKeys": ["env"],
    "Tags": [{"Key": "env", "Value": "test"}],
}
# Fields that name what is not there, where none has to.
MISSING = {
    "CreateDBCluster": {"MasterUsername": "boss", "MasterUserPassword": "secret-word", "DBSubnetGroupName": "nothing"},
    "CreateDBInstance": {"DBClusterIdentifier": "nothing"},
    "DeleteDBCluster": {"SkipFinalSnapshot": True},
    "DescribeDBClusterEndpoints": {"DBClusterIdentifier": "nothing"},
    "DescribeDBClusterParameterGroups": {"DBClusterParameterGroupName": "nothing"},
    "DescribeDBClusterSnapshots": {"DBClusterSnapshotIdentifier": "nothing"},
    "DescribeDBClusters": {"DBClusterIdentifier": "nothing"},
    "DescribeDBInstances": {"DBInstanceIdentifier": "nothing"},
    "DescribeDBSubnetGroups": {"DBSubnetGroupName": "nothing"},
    "DescribeGlobalClusters": {"GlobalClusterIdentifier": "nothing"},
    "RestoreDBClusterToPointInTime": {"SourceDBClusterIdentifier": "other", "UseLatestRestorableTime": True},
}
# Actions that need nothing to be there get a wrong value, for which all have one code.
INVALID = {
    "CreateDBClusterParameterGroup": {"DBParameterGroupFamily": "nothing"},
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
