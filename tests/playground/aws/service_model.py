"""Prints node/control/aws/src/model.txt: the request fields of the served actions, according to AWS's service models.

To update that file, run this script with the Python that tests/playground/aws/client.sh installs.
"""

import re
from pathlib import Path
from typing import TYPE_CHECKING

import botocore.session

if TYPE_CHECKING:
    from botocore.model import OperationModel, Shape

SOURCES = Path(__file__).parents[3] / "node/control/aws/src"
HEADER = """\
# Generated from AWS's service models by tests/playground/aws/service_model.py. Do not edit.
# Each action is followed by its request fields: the name on the wire, the type or the allowed values, and the path of
# the element in which a DBCluster or DBInstance returns the field.
"""
# Response members that cannot be derived from the name of the request field.
RENAMED = {
    "CACertificateIdentifier": ["CertificateDetails.CAIdentifier"],
    "CloudwatchLogsExportConfiguration": ["EnabledCloudwatchLogsExports"],
    "DBSubnetGroupName": ["DBSubnetGroup.DBSubnetGroupName", "DBSubnetGroup"],
    "EnableCloudwatchLogsExports": ["EnabledCloudwatchLogsExports"],
    "MasterUserSecretKmsKeyId": ["MasterUserSecret.KmsKeyId"],
    "OptionGroupName": [
        "DBClusterOptionGroupMemberships.DBClusterOptionGroupName",
        "OptionGroupMemberships.OptionGroupName",
    ],
    "VpcSecurityGroupIds": ["VpcSecurityGroups"],
}


def served_actions() -> list[OperationModel]:
    """Returns the actions in actions.rs, and all actions of the JSON services."""
    names = set(re.findall(r'^ +(\w+)\("', (SOURCES / "actions.rs").read_text(), re.M))
    session, actions = botocore.session.get_session(), []
    for service in ("rds", "ec2", "sts", "secretsmanager", "rds-data"):
        model = session.get_service_model(service)
        is_json = "json" in model.protocol
        actions += [model.operation_model(name) for name in sorted(model.operation_names) if is_json or name in names]
    return actions


def element_path(shape: Shape, members: str) -> str | None:
    """Returns the XML path of a dotted member of a structure, or None if the structure has no such member."""
    path = []
    for name in members.split("."):
        if shape.type_name == "list":
            shape = shape.member
            path.append(shape.serialization["name"])
        if shape.type_name != "structure" or name not in shape.members:
            return None
        shape = shape.members[name]
        path.append(name)
    return "/".join(path)


def response_element(action: OperationModel, field: str) -> str | None:
    results = action.output_shape.members if action.output_shape else {}
    resource = results.get("DBCluster") or results.get("DBInstance")
    if not resource or not action.name.startswith(("Create", "Modify", "Restore")):
        return None
    candidates = [field, field.removeprefix("Enable") + "Enabled", *RENAMED.get(field, [])]
    return next(filter(None, (element_path(resource, candidate) for candidate in candidates)), None)


def describe_field(action: OperationModel, field: str, shape: Shape) -> str:
    name = field
    if action.service_model.protocol == "ec2":
        name = shape.serialization.get("queryName") or shape.serialization.get("name", field)
        name = name[0].upper() + name[1:]
    kind = "|".join(getattr(shape, "enum", [])) or shape.type_name
    return " ".join(filter(None, [name, kind, response_element(action, field)]))


def table() -> str:
    lines = []
    for action in served_actions():
        lines.append(f"{action.service_model.service_name}:{action.name}")
        fields = action.input_shape.members if action.input_shape else {}
        lines += sorted(f"  {describe_field(action, field, shape)}" for field, shape in fields.items())
    return HEADER + "".join(f"{line}\n" for line in lines)


if __name__ == "__main__":
    print(table(), end="")
