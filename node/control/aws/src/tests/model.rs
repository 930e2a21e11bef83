//! Compares the served actions with AWS's service models, and sends each field.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::actions::{ApiAction, EC2, RDS, SECRETS, STS};
use crate::data_api::OPERATIONS;
use crate::field_policy::{REFUSED, Resource, Treatment, treatment};
use crate::model::{self, ModelField};

const SERVICES: [(&str, &[ApiAction]); 3] = [("rds", RDS), ("ec2", EC2), ("sts", STS)];

fn fields(service: &str, action: &str) -> &'static [ModelField] {
    model::fields(service, action)
        .unwrap_or_else(|| panic!("model.txt lacks {service}:{action}; regenerate it"))
}

/// Returns a form parameter that sets the field, and the text that a response has if it returns the field.
fn sample(field: &ModelField) -> (String, String) {
    let (member, value) = match (field.name, field.kind) {
        ("AssociatedRoles", _) => (".DBClusterAssociatedRole.1.RoleArn", "sample"),
        ("AvailabilityZones", _) => (".AvailabilityZone.1", "sample"),
        ("CloudwatchLogsExportConfiguration", _) => (".EnableLogTypes.member.1", "audit"),
        ("EnableCloudwatchLogsExports", _) => (".member.1", "audit"),
        ("VpcSecurityGroupIds", _) => (".VpcSecurityGroupId.1", "sample"),
        ("EngineVersion", _) => ("", "8.0.mysql_aurora.3.10.1"),
        ("DBSubnetGroupName", _) => ("", "subnets"),
        (_, "list" | "structure") => (".member.1", "sample"),
        ("AutoMinorVersionUpgrade", _) => ("", "false"),
        (_, "boolean") => ("", "true"),
        (_, "integer" | "long") => ("", "23"),
        (_, "timestamp") => ("", "2026-01-01T00:00:00Z"),
        (_, kind) => ("", kind.split_once('|').map_or("sample", |(first, _)| first)),
    };
    let element = field.response_path.and_then(|path| path.rsplit('/').next()).filter(|_| field.is_scalar());
    let returned = element.map_or_else(|| format!(">{value}<"), |element| format!("<{element}>{value}<"));
    (format!("{}{member}={value}", field.name), returned)
}

/// Returns a client for which [`valid_request`] succeeds.
fn prepared_client() -> TestClient {
    let client = TestClient::new();
    client.expect_success("CreateDBSubnetGroup&DBSubnetGroupName=subnets&DBSubnetGroupDescription=d&SubnetIds.SubnetIdentifier.1=x");
    client.expect_success(&CREATE.replace("MasterUserPassword=secret-word", "ManageMasterUserPassword=true"));
    client.expect_success(&instance("a"));
    client.expect_success("CreateDBClusterSnapshot&DBClusterIdentifier=shop&DBClusterSnapshotIdentifier=s");
    client
}

/// Returns the required fields of the actions that store attributes.
fn valid_request(action: &str) -> Option<&'static str> {
    Some(match action {
        "CreateDBCluster" => {
            "DBClusterIdentifier=new&Engine=aurora-mysql&MasterUsername=root&ManageMasterUserPassword=true"
        }
        "ModifyDBCluster" => "DBClusterIdentifier=shop",
        "RestoreDBClusterFromSnapshot" => "DBClusterIdentifier=new&Engine=aurora-mysql&SnapshotIdentifier=s",
        "RestoreDBClusterToPointInTime" => {
            "DBClusterIdentifier=new&SourceDBClusterIdentifier=shop&UseLatestRestorableTime=true"
        }
        "CreateDBInstance" => {
            "DBInstanceIdentifier=b&DBClusterIdentifier=shop&Engine=aurora-mysql&DBInstanceClass=db.r8g.large"
        }
        "ModifyDBInstance" => "DBInstanceIdentifier=a",
        _ => return None,
    })
}

#[test]
fn no_field_of_a_query_service_is_unknown() {
    let client = TestClient::new();
    for (service, action) in
        SERVICES.iter().flat_map(|(service, all)| all.iter().map(move |one| (*service, one)))
    {
        let fields = fields(service, action.name);
        for name in action.fields.split_whitespace() {
            assert!(fields.iter().any(|field| field.name == name), "{} has no field {name}", action.name);
        }
        for field in fields {
            let request = format!("{}&{}", action.name, sample(field).0);
            let (status, answer) = client.send_to(service, "", &request);
            assert!(status < 500 && !answer.contains("no known parameter"), "{request}: {answer}");
            match treatment(action, field) {
                Treatment::Refused(reason) => assert!(answer.contains(reason), "{request}: {answer}"),
                _ => assert!(!answer.contains("cannot be used in Borealis"), "{request}: {answer}"),
            }
        }
        let (_, answer) = client.send_to(service, "", &format!("{}&Colour=red", action.name));
        assert!(answer.contains("no known parameter Colour"), "{answer}");
    }
}

#[test]
fn fields_without_effect_are_accepted_and_stored_fields_are_returned() {
    for action in RDS {
        let fields = fields("rds", action.name);
        let is_stored = |field: &&ModelField| matches!(treatment(action, field), Treatment::Stored(_));
        let Some(mut request) = valid_request(action.name).map(|valid| format!("{}&{valid}", action.name))
        else {
            assert_eq!(fields.iter().filter(is_stored).count(), 0, "{} stores fields", action.name);
            continue;
        };
        for field in fields {
            if !matches!(treatment(action, field), Treatment::Effective | Treatment::Refused(_)) {
                request = format!("{request}&{}", sample(field).0);
            }
        }
        let client = prepared_client();
        let describe =
            if action.name.ends_with("Instance") { "DescribeDBInstances" } else { "DescribeDBClusters" };
        for answer in [client.expect_success(&request), client.expect_success(describe)] {
            for (_, returned) in fields.iter().filter(is_stored).map(sample) {
                assert!(answer.contains(&returned), "{}: {returned} is not in {answer}", action.name);
            }
        }
    }
}

#[test]
fn misleading_and_malformed_values_are_refused() {
    let client = prepared_client();
    for (action, field, text) in [
        ("CreateDBCluster", "ClusterScalabilityType=limitless", "only to Aurora PostgreSQL"),
        ("CreateDBCluster", "MasterUserAuthenticationType=iam-db-auth", "always has a password"),
        ("CreateDBCluster", "MasterUsername=rdsadmin", "reserved word"),
        ("CreateDBCluster", "BackupRetentionPeriod=36", "between 1 and 35"),
        ("CreateDBCluster", "EnableCloudwatchLogsExports.member.1=postgresql", "log type"),
        ("ModifyDBCluster", "BackupRetentionPeriod=0", "between 1 and 35"),
        ("ModifyDBCluster", "Iops=many", "must be an integer"),
        ("ModifyDBCluster", "CopyTagsToSnapshot=yes", "true or false"),
        ("ModifyDBCluster", "DatabaseInsightsMode=some", "one of standard, advanced"),
        ("ModifyDBCluster", "NewDBClusterIdentifier=other", "cannot be renamed"),
        ("ModifyDBCluster", "Port=3307", "the port is fixed"),
        ("ModifyDBCluster", "EngineMode=multimaster", "the mode is fixed"),
        ("ModifyDBCluster", "EngineVersion=5.7", "Cannot find version"),
        ("RestoreDBClusterFromSnapshot", "Engine=aurora-postgresql", "Invalid DB engine"),
        ("RestoreDBClusterFromSnapshot", "EngineMode=serverless", "must be provisioned"),
        ("CreateDBInstance", "DBSubnetGroupName=subnets", "the setting of its cluster"),
        ("CreateDBInstance", "MasterUsername=other", "the setting of its cluster"),
        ("CreateDBInstance", "DBParameterGroupName=none", "DBParameterGroupNotFound"),
        ("ModifyDBInstance", "NewDBInstanceIdentifier=other", "cannot be renamed"),
    ] {
        let (status, answer) =
            client.send("", &format!("{action}&{}&{field}", valid_request(action).expect("known")));
        assert!(status != 200 && answer.contains(text), "{action} {field}: {answer}");
    }
    client.expect_success("ModifyDBCluster&DBClusterIdentifier=shop&NewDBClusterIdentifier=Shop&Port=3306&EnableGlobalWriteForwarding=false");
    client.expect_success(&format!(
        "{}&DBParameterGroupName=default.aurora-mysql8.0&MultiAZ=false",
        instance("b")
    ));
}

fn json_sample(field: &ModelField) -> Value {
    match field.kind {
        "list" => json!([]),
        "structure" | "map" => json!({}),
        "boolean" => json!(true),
        "integer" | "long" => json!(7),
        kind => json!(kind.split_once('|').map_or("sample", |(first, _)| first)),
    }
}

#[test]
fn no_field_of_a_json_service_is_unknown() {
    let client = TestClient::new();
    let send = |service: &str, action: &str, path: &str, extra: Option<&str>| {
        let mut headers = signed_headers(service);
        headers.insert("x-amz-target", format!("{service}.{action}").parse().expect("a value"));
        let values = fields(service, action).iter().map(|field| (field.name, json_sample(field)));
        let body: Value = values.chain(extra.map(|name| (name, json!("red")))).collect();
        client.state.dispatch(path, &headers, body.to_string().as_bytes()).text
    };
    for action in SECRETS {
        for field in fields("secretsmanager", action.name) {
            assert_eq!(treatment(action, field), Treatment::Effective, "{}: {}", action.name, field.name);
        }
        let answer = send("secretsmanager", action.name, "/", None);
        assert!(!answer.contains("no known parameter"), "{}: {answer}", action.name);
        assert!(send("secretsmanager", action.name, "/", Some("Colour")).contains("no known parameter"));
    }
    for operation in OPERATIONS {
        let answer = send("rds-data", operation.name, operation.path, None);
        assert!(!answer.contains("unknown field"), "{}: {answer}", operation.name);
        let answer = send("rds-data", operation.name, operation.path, Some("colour"));
        assert!(answer.contains("unknown field `colour`"), "{}: {answer}", operation.name);
    }
}

/// Returns the Markdown list of the RDS fields that get this treatment in any action.
fn field_list(wanted: Treatment) -> String {
    let mut names = BTreeSet::new();
    for action in RDS {
        for field in fields("rds", action.name).iter().filter(|field| treatment(action, field) == wanted) {
            // The name takes effect for a new cluster, so the manual says where it does not.
            names.insert(match field.name {
                "DatabaseName" => format!("`DatabaseName` (in `{}`)", action.name),
                name => format!("`{name}`"),
            });
        }
    }
    Vec::from_iter(names).join(", ")
}

#[test]
fn manual_lists_the_fields_that_do_not_take_effect() {
    let stored = format!(
        "| resource | fields |\n|---|---|\n| cluster | {} |\n| instance | {} |\n| instance, which returns the cluster's value | {} |\n",
        field_list(Treatment::Stored(Resource::Cluster)),
        field_list(Treatment::Stored(Resource::Instance)),
        field_list(Treatment::ClusterSetting),
    );
    let mut ignored = String::from("| request | fields |\n|---|---|\n");
    for (service, actions) in SERVICES {
        for action in actions {
            let all = fields(service, action.name).iter();
            let names: Vec<_> =
                all.filter(|one| treatment(action, one) == Treatment::Ignored).map(|one| one.name).collect();
            if !names.is_empty() {
                ignored.push_str(&format!("| {} | `{}` |\n", action.name, names.join("`, `")));
            }
        }
    }
    let mut refused = String::from("| fields | reason |\n|---|---|\n");
    for (names, reason) in REFUSED {
        refused.push_str(&format!("| `{}` | {reason} |\n", names.replace(' ', "`, `")));
    }
    let missing: Vec<_> =
        [stored, ignored, refused].into_iter().filter(|table| !MANUAL.contains(table)).collect();
    assert!(
        missing.is_empty(),
        "docs/reference/rds-api.md must contain these tables:\n{}",
        missing.join("\n")
    );
}
