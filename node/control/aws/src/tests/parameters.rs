use super::*;

fn variable(client: &TestClient, name: &str) -> Option<String> {
    client.platform.parameters.lock().expect("the lock is not poisoned").get(name).cloned()
}

/// Returns the request that sets a parameter. `kind` is `DB` or `DBCluster`.
fn set(kind: &str, group: &str, name: &str, value: &str) -> String {
    format!(
        "Modify{kind}ParameterGroup&{kind}ParameterGroupName={group}&Parameters.Parameter.1.ParameterName={name}&Parameters.Parameter.1.ParameterValue={value}"
    )
}

fn create_group(client: &TestClient, kind: &str, group: &str, max_connections: &str) {
    client.expect_success(&format!(
        "Create{kind}ParameterGroup&{kind}ParameterGroupName={group}&DBParameterGroupFamily=aurora-mysql8.0&Description=d"
    ));
    client.expect_success(&set(kind, group, "max_connections", max_connections));
}

#[test]
fn db_parameter_group_overrides_the_cluster_group_if_all_instances_agree() {
    let client = TestClient::new();
    create_group(&client, "DBCluster", "g", "10");
    create_group(&client, "DB", "g", "20");
    client.expect_success(&format!("{CREATE}&DBClusterParameterGroupName=g"));
    let connections = || variable(&client, "max_connections").expect("it is set");
    let statuses = || texts(&client.expect_success("DescribeDBInstances"), "ParameterApplyStatus");
    assert_eq!(connections(), "10");
    client.expect_success(&format!("{}&DBParameterGroupName=g", instance("a")));
    assert_eq!(connections(), "20");
    client.expect_success(&set("DB", "g", "max_connections", "21"));
    assert_eq!(connections(), "21");

    client.expect_success(&instance("b"));
    assert_eq!(connections(), "10");
    assert_eq!(statuses(), ["failed-to-apply", "in-sync"]);
    client.expect_success("ModifyDBInstance&DBInstanceIdentifier=b&DBParameterGroupName=G");
    assert_eq!(connections(), "21");
    assert_eq!(statuses(), ["in-sync", "in-sync"]);
    client.expect_success(&instance("c"));
    client.expect_success("DeleteDBInstance&DBInstanceIdentifier=c");
    assert_eq!(connections(), "21");

    let delete = "DeleteDBParameterGroup&DBParameterGroupName=g";
    assert_eq!(client.expect_error(delete).1, "InvalidDBParameterGroupState");
    client.expect_success(
        "ModifyDBCluster&DBClusterIdentifier=shop&DBInstanceParameterGroupName=default.aurora-mysql8.0",
    );
    assert_eq!(connections(), "10");
    client.expect_success(delete);
    client.expect_success("DescribeDBClusterParameterGroups&DBClusterParameterGroupName=g");
}

#[test]
fn formulas_follow_the_smallest_instance_class() {
    let client = TestClient::new();
    let formula = "{DBInstanceClassMemory/1073741824}";
    create_group(&client, "DBCluster", "g", formula);
    client.expect_success(&format!(
        "{CREATE}&DBClusterParameterGroupName=g&{SCALING}MinCapacity=1&{SCALING}MaxCapacity=4"
    ));
    for (name, class, gib) in [("a", "r8g.2xlarge", "64"), ("b", "serverless", "8"), ("c", "t4g.medium", "4")]
    {
        client.expect_success(&instance(name).replace("r6g.large", class));
        assert_eq!(variable(&client, "max_connections").as_deref(), Some(gib));
    }
    let described = client.expect_success("DescribeDBClusterParameters&DBClusterParameterGroupName=g");
    assert_eq!(texts(&described, "ParameterValue"), [formula]);
    assert_eq!(
        client.expect_error(&set("DBCluster", "g", "max_connections", "{Colour}")).1,
        "InvalidParameterValue"
    );
}

#[test]
fn rds_spellings_are_translated_and_returned_unchanged() {
    let client = TestClient::new();
    create_group(&client, "DBCluster", "g", "10");
    client.expect_success(&format!("{CREATE}&DBClusterParameterGroupName=g"));
    client.expect_success(&set("DBCluster", "g", "gtid-mode", "OFF"));
    client.expect_success(&set("DBCluster", "g", "binlog_format", "OFF"));
    assert_eq!(variable(&client, "gtid_mode").as_deref(), Some("OFF"));
    assert_eq!(variable(&client, "binlog_format"), None);
    let described = client.expect_success(&format!(
        "DescribeDBClusterParameters&DBClusterParameterGroupName=g&{}",
        filter("parameter-name", "gtid-mode")
    ));
    assert_eq!(texts(&described, "ParameterName"), ["gtid-mode"]);
}

#[test]
fn write_forwarding_is_set_only_on_request() {
    let client = TestClient::with_cluster();
    let forwarding = || variable(&client, "borealis_local_write_forwarding");
    let modify =
        |field: &str| client.expect_success(&format!("ModifyDBCluster&DBClusterIdentifier=shop&{field}"));
    client.platform.parameters.lock().expect("the lock is not poisoned").insert("outside".into(), "1".into());
    assert!(!modify("CopyTagsToSnapshot=true").contains("LocalWriteForwardingStatus"));
    client.expect_success(&instance("c"));
    assert_eq!((forwarding(), variable(&client, "outside").as_deref()), (None, Some("1")));

    assert_eq!(
        texts(&modify("EnableLocalWriteForwarding=false"), "LocalWriteForwardingStatus"),
        ["disabled"]
    );
    create_group(&client, "DBCluster", "g", "10");
    modify("DBClusterParameterGroupName=g");
    assert_eq!(forwarding().as_deref(), Some("OFF"));
    assert_eq!(texts(&modify("EnableLocalWriteForwarding=true"), "LocalWriteForwardingStatus"), ["enabled"]);
    assert_eq!(forwarding().as_deref(), Some("ON"));
    client.expect_success(&format!("{}&EnableLocalWriteForwarding=false", CREATE.replace("Shop", "other")));
    assert_eq!(forwarding().as_deref(), Some("OFF"));
}

#[test]
fn cluster_of_an_earlier_release_keeps_its_variables() {
    let client = TestClient::with_cluster();
    let path = client.folder.path().join("released.json");
    let released = serde_json::json!({
        "clusters": {"shop": {
            "created": "2026-01-01T00:00:00Z",
            "said": {"DBClusterParameterGroupName": "g", "EngineVersion": "8.0"},
        }},
        "parameter_groups": {"g": {
            "family": "aurora-mysql8.0",
            "description": "d",
            "parameters": {"max_connections": {"value": "10", "method": "immediate"}},
        }},
    });
    std::fs::write(&path, released.to_string()).expect("the folder exists");
    let service = RdsService::open(client.platform.clone(), FileMetadataStore(path), None).expect("it opens");
    let client = TestClient { state: ApiState::new(Arc::new(service)), ..client };
    client.platform.parameters.lock().expect("the lock is not poisoned").insert("outside".into(), "1".into());
    assert_eq!(texts(&client.expect_success(&instance("c")), "EngineVersion"), ["8.0.mysql_aurora.3.08.0"]);
    assert_eq!(variable(&client, "outside").as_deref(), Some("1"));
}

#[test]
fn major_upgrade_needs_consent_and_groups_of_the_new_family() {
    let client = TestClient::new();
    create_group(&client, "DBCluster", "g", "10");
    client.expect_success(&format!("{CREATE}&DBClusterParameterGroupName=g"));
    let modify = "ModifyDBCluster&DBClusterIdentifier=shop&EngineVersion=";
    let (consent, group) =
        ("&AllowMajorVersionUpgrade=true", "&DBClusterParameterGroupName=default.aurora-mysql8.4");
    assert_eq!(client.expect_error(&format!("{modify}8.4{consent}{group}")).1, "InvalidDBClusterStateFault");
    client.expect_success(&instance("a"));
    for incomplete in [consent, group] {
        assert_eq!(client.expect_error(&format!("{modify}8.4{incomplete}")).1, "InvalidParameterCombination");
        assert_eq!(variable(&client, "borealis_engine_version"), None);
    }
    client.expect_success(&format!("{modify}8.4{consent}{group}"));
    assert_eq!(variable(&client, "borealis_engine_version").as_deref(), Some("8.4"));
    let described = client.expect_success("DescribeDBInstances");
    assert_eq!(texts(&described, "EngineVersion"), ["8.4.mysql_aurora.8.4.7"]);
    assert_eq!(texts(&described, "DBParameterGroupName"), ["default.aurora-mysql8.4"]);
    assert_eq!(client.expect_error(&format!("{modify}8.0{consent}")).1, "InvalidParameterCombination");
}
