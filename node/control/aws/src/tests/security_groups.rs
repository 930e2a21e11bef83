use super::*;

fn ec2(client: &TestClient, request: &str) -> String {
    let (status, answer) = client.send_to("ec2", "", request);
    assert_eq!(status, 200, "{request}: {answer}");
    answer
}

/// Sends a request that must fail with an error in EC2's form, and returns the code.
fn error_code(client: &TestClient, request: &str) -> String {
    let (_, answer) = client.send_to("ec2", "", request);
    assert!(answer.starts_with("<Response><Errors><Error><Code>"), "{request}: {answer}");
    texts(&answer, "Code").remove(0)
}

fn create(client: &TestClient, name: &str) -> String {
    let tag = "TagSpecification.1.Tag.1";
    let request =
        format!("CreateSecurityGroup&GroupName={name}&GroupDescription=d&{tag}.Key=Name&{tag}.Value={name}");
    texts(&ec2(client, &request), "groupId").remove(0)
}

const MYSQL: &str =
    "IpPermissions.1.IpProtocol=tcp&IpPermissions.1.FromPort=3306&IpPermissions.1.ToPort=3306";

#[test]
fn rules_are_added_changed_and_revoked() {
    let client = TestClient::new();
    let group = create(&client, "db");
    let rules = || {
        ec2(&client, &format!("DescribeSecurityGroupRules&Filter.1.Name=group-id&Filter.1.Value.1={group}"))
    };
    assert_eq!(texts(&rules(), "cidrIpv4"), ["0.0.0.0/0"]);
    let revoke = format!("RevokeSecurityGroupEgress&GroupId={group}&IpProtocol=-1&CidrIp=0.0.0.0/0");
    ec2(&client, &revoke);
    assert_eq!(error_code(&client, &revoke), "InvalidPermission.NotFound");

    let authorize = |blocks: &[&str]| {
        let ranges = (1..)
            .zip(blocks)
            .map(|(number, block)| format!("&IpPermissions.1.IpRanges.{number}.CidrIp={block}"));
        format!("AuthorizeSecurityGroupIngress&GroupId={group}&{MYSQL}{}", ranges.collect::<String>())
    };
    let id = texts(&ec2(&client, &authorize(&["10.0.0.0/8"])), "securityGroupRuleId").remove(0);
    assert_eq!(
        error_code(&client, &authorize(&["10.1.0.0/16", "10.0.0.0/8"])),
        "InvalidPermission.Duplicate"
    );
    assert_eq!(error_code(&client, &authorize(&["10.0.0.0/33"])), "InvalidParameterValue");
    assert_eq!(texts(&rules(), "cidrIpv4"), ["10.0.0.0/8"], "a failed request changes nothing");

    let new = "SecurityGroupRule.1.SecurityGroupRule";
    ec2(
        &client,
        &format!(
            "ModifySecurityGroupRules&GroupId={group}&{new}Id={id}&{new}.IpProtocol=6&{new}.FromPort=1&{new}.ToPort=2&{new}.CidrIpv4=10.2.0.0/16"
        ),
    );
    let described = ec2(&client, "DescribeSecurityGroups&GroupName.1=db");
    let permission = "<ipPermissions><item><ipProtocol>tcp</ipProtocol><fromPort>1</fromPort><toPort>2</toPort><ipRanges><item><cidrIp>10.2.0.0/16<";
    assert!(described.contains(permission), "{described}");
    let revoke = format!("RevokeSecurityGroupIngress&GroupId={group}&SecurityGroupRuleId.1={id}");
    assert_eq!(
        error_code(&client, &revoke.replace("Ingress", "Egress")),
        "InvalidSecurityGroupRuleId.NotFound"
    );
    ec2(&client, &revoke);
    assert!(texts(&rules(), "groupId").is_empty());
}

#[test]
fn group_in_use_cannot_be_deleted() {
    let client = TestClient::new();
    let (app, db) = (create(&client, "app"), create(&client, "db"));
    assert_eq!(
        error_code(&client, "CreateSecurityGroup&GroupName=db&GroupDescription=d"),
        "InvalidGroup.Duplicate"
    );
    ec2(
        &client,
        &format!("AuthorizeSecurityGroupIngress&GroupId={db}&{MYSQL}&IpPermissions.1.Groups.1.GroupId={app}"),
    );
    client.expect_success(&format!("{CREATE}&VpcSecurityGroupIds.VpcSecurityGroupId.1={db}"));
    let delete = |group: &str| format!("DeleteSecurityGroup&GroupId={group}");
    assert_eq!(error_code(&client, &delete(&app)), "DependencyViolation");
    assert_eq!(error_code(&client, &delete(&db)), "DependencyViolation");
    client.expect_success("DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true");
    assert_eq!(error_code(&client, &format!("{}&DryRun=true", delete(&db))), "DryRunOperation");
    ec2(&client, &delete(&db));
    ec2(&client, &delete(&app));
    assert_eq!(
        error_code(&client, &format!("DescribeSecurityGroups&GroupId.1={db}")),
        "InvalidGroup.NotFound"
    );
    assert!(texts(&ec2(&client, "DescribeSecurityGroupRules"), "groupId").is_empty());
    assert_eq!(error_code(&client, "CreateVpc"), "InvalidAction");
}

#[test]
fn filters_select_groups_by_name_tag_and_rule() {
    let client = TestClient::new();
    let (app, db) = (create(&client, "app"), create(&client, "db"));
    ec2(
        &client,
        &format!("AuthorizeSecurityGroupIngress&GroupId={db}&{MYSQL}&IpPermissions.1.Groups.1.GroupId={app}"),
    );
    ec2(&client, &format!("CreateTags&ResourceId.1={app}&Tag.1.Key=env&Tag.1.Value=dev"));
    ec2(&client, &format!("DeleteTags&ResourceId.1={app}&Tag.1.Key=Name&Tag.2.Key=env&Tag.2.Value=other"));
    let request = |name: &str, value: &str| {
        format!("DescribeSecurityGroups&Filter.1.Name={name}&Filter.1.Value.1={value}")
    };
    for (name, value, group) in [
        ("group-name", "*p?", "app"),
        ("tag:env", "dev", "app"),
        ("tag-key", "Name", "db"),
        ("ip-permission.group-id", app.as_str(), "db"),
    ] {
        assert_eq!(texts(&ec2(&client, &request(name, value)), "groupName"), [group], "{name}");
    }
    assert_eq!(error_code(&client, &request("colour", "red")), "InvalidParameterValue");
}
