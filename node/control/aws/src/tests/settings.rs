use super::*;

const MODIFY: &str = "ModifyDBCluster&DBClusterIdentifier=shop";
const ARN: &str = "arn:aws:rds:eu-west-1:000000000000:cluster:shop";

#[test]
fn minimum_capacity_of_zero_enables_auto_pause() {
    let client = TestClient::new();
    let seconds =
        || client.platform.auto_pause.lock().expect("the lock is not poisoned").map(|idle| idle.as_secs());
    let created = client.expect_success(&format!("{CREATE}&{SCALING}MinCapacity=0.0&{SCALING}MaxCapacity=2"));
    assert_eq!(texts(&created, "SecondsUntilAutoPause"), ["300"]);
    assert_eq!(seconds(), Some(300));
    client.expect_success(&format!("{MODIFY}&{SCALING}SecondsUntilAutoPause=600"));
    for invalid in [
        "SecondsUntilAutoPause=299",
        "SecondsUntilAutoPause=86401",
        "MinCapacity=0.25",
        "MinCapacity=2.5",
        "MaxCapacity=0.5",
        "MaxCapacity=257",
        &format!("MinCapacity=1&{SCALING}SecondsUntilAutoPause=300"),
    ] {
        assert_eq!(
            client.expect_error(&format!("{MODIFY}&{SCALING}{invalid}")).1,
            "InvalidParameterValue",
            "{invalid}"
        );
    }
    assert_eq!(seconds(), Some(600));
    let modified = client.expect_success(&format!("{MODIFY}&{SCALING}MinCapacity=0.5"));
    assert!(
        modified.contains("<MinCapacity>0.5</MinCapacity><MaxCapacity>2</MaxCapacity></Serverless"),
        "{modified}"
    );
    assert_eq!(seconds(), None);
}

#[test]
fn log_exports_the_data_api_and_the_backtrack_window_can_be_modified() {
    let client = TestClient::new();
    let logs = "EnableCloudwatchLogsExports.member";
    client.expect_success(&format!("{CREATE}&BacktrackWindow=3600&{logs}.1=error&{logs}.2=audit"));
    let changes = "CloudwatchLogsExportConfiguration";
    let modified = client.expect_success(&format!(
        "{MODIFY}&{changes}.EnableLogTypes.member.1=general&{changes}.DisableLogTypes.member.1=error&EnableHttpEndpoint=true&BacktrackWindow=60"
    ));
    assert_eq!(texts(&modified, "member"), ["audit", "general"]);
    assert_eq!(texts(&modified, "HttpEndpointEnabled"), ["true"]);
    assert_eq!(texts(&modified, "BacktrackWindow"), ["60"]);
    client.expect_success(&format!("{MODIFY}&BacktrackWindow=0"));
    assert_eq!(client.platform.clusters()[0].restorable_range, None);
    let refused = client.expect_error(&format!("{MODIFY}&BacktrackWindow=60&EnableHttpEndpoint=false"));
    assert_eq!(refused.1, "InvalidParameterValue");
    assert_eq!(texts(&client.expect_success("DescribeDBClusters"), "HttpEndpointEnabled"), ["true"]);
}

#[test]
fn roles_and_the_activity_stream_are_stored() {
    let client = TestClient::with_cluster();
    let described = |element| texts(&client.expect_success("DescribeDBClusters"), element);
    let (add, remove) =
        ("AddRoleToDBCluster&DBClusterIdentifier=shop", "RemoveRoleFromDBCluster&DBClusterIdentifier=shop");
    client.expect_success(&format!("{add}&RoleArn=one&FeatureName=s3Import"));
    client.expect_success(&format!("{add}&RoleArn=two"));
    assert_eq!(client.expect_error(&format!("{add}&RoleArn=two")).1, "DBClusterRoleAlreadyExists");
    assert_eq!(described("FeatureName"), ["s3Import"]);
    client.expect_success(&format!("{remove}&RoleArn=one"));
    assert_eq!(
        client.expect_error(&format!("{remove}&RoleArn=one")),
        (404, "DBClusterRoleNotFound".to_owned())
    );
    assert_eq!(described("RoleArn"), ["two"]);

    let (start, stop) = (
        format!("StartActivityStream&ResourceArn={ARN}&Mode=async&KmsKeyId=k"),
        format!("StopActivityStream&ResourceArn={ARN}"),
    );
    assert_eq!(client.expect_error(&stop).1, "InvalidDBClusterStateFault");
    client.expect_success(&start);
    assert_eq!(client.expect_error(&start).1, "InvalidDBClusterStateFault");
    assert_eq!(described("ActivityStreamStatus"), ["started"]);
    client.expect_success(&stop);
    assert_eq!(described("ActivityStreamStatus"), ["stopped"]);
}

#[test]
fn documented_filters_select_clusters_and_endpoints() {
    let client = TestClient::with_cluster();
    let id = texts(&client.expect_success("DescribeDBClusters"), "DbClusterResourceId").remove(0);
    let restore =
        format!("RestoreDBClusterToPointInTime&SourceDbClusterResourceId={id}&UseLatestRestorableTime=true");
    client.expect_success(&format!("{restore}&DBClusterIdentifier=copy"));
    let clone =
        client.expect_success(&format!("{restore}&DBClusterIdentifier=clone&RestoreType=copy-on-write"));
    let clusters = |name: &str, value: &str| {
        texts(
            &client.expect_success(&format!("DescribeDBClusters&{}", filter(name, value))),
            "DBClusterIdentifier",
        )
    };
    assert_eq!(clusters("clone-group-id", &texts(&clone, "CloneGroupId")[0]), ["clone", "shop"]);
    assert_eq!(clusters("db-cluster-resource-id", &id), ["shop"]);
    assert_eq!(clusters("db-cluster-id", ARN), ["shop"]);
    assert!(clusters("domain", "d-1").is_empty());

    client.expect_success(
        "CreateDBClusterEndpoint&DBClusterIdentifier=shop&DBClusterEndpointIdentifier=e&EndpointType=READER",
    );
    for (name, value, types) in [
        ("custom-type", "reader", &["CUSTOM"][..]),
        ("custom-type", "any", &[][..]),
        ("status", "available", &["WRITER", "READER", "CUSTOM"][..]),
        ("status", "creating", &[][..]),
    ] {
        let filter = filter(&format!("db-cluster-endpoint-{name}"), value);
        let listed =
            client.expect_success(&format!("DescribeDBClusterEndpoints&DBClusterIdentifier=shop&{filter}"));
        assert_eq!(texts(&listed, "EndpointType"), types, "{filter}");
    }
}

#[test]
fn versions_and_classes_are_listed() {
    let client = TestClient::new();
    let default = ["8.0.mysql_aurora.3.08.0"];
    assert_eq!(
        texts(&client.expect_success(&format!("{CREATE}&EngineVersion=8.0")), "EngineVersion"),
        default
    );
    let versions = |fields: &str| {
        texts(&client.expect_success(&format!("DescribeDBEngineVersions&{fields}")), "EngineVersion")
    };
    assert_eq!(versions("Engine=aurora-mysql&EngineVersion=8.0&DefaultOnly=true"), default);
    assert_eq!(versions(&filter("engine-version", default[0])), default);
    assert_eq!(versions(&filter("engine-mode", "provisioned")), versions(""));
    assert_eq!(versions("DefaultOnly=true"), default);
    assert_eq!(
        versions("DBParameterGroupFamily=aurora-mysql8.4&DefaultOnly=true"),
        ["8.4.mysql_aurora.8.4.7"]
    );
    assert!(versions("").contains(&"8.0.mysql_aurora.3.10.1".to_owned()));
    for none in [
        "Engine=aurora",
        "EngineVersion=5.7",
        &filter("engine", "aurora-postgresql"),
        &filter("engine-mode", "global"),
    ] {
        assert!(versions(none).is_empty(), "{none}");
    }
    let offered = client.expect_success(
        "DescribeOrderableDBInstanceOptions&Engine=aurora-mysql&EngineVersion=8.0.mysql_aurora.3.09.0&DBInstanceClass=db.r8g.2xlarge",
    );
    assert_eq!(texts(&offered, "EngineVersion"), ["8.0.mysql_aurora.3.09.0"]);
}
