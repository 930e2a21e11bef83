//! The table of supported API actions, which `docs/reference/rds-api.md` reproduces.

use crate::call_context::ApiCall;
use crate::ec2::rules::Direction;
use crate::error::ApiError;
use crate::parameter_groups::GroupKind;
use crate::query_fields::RequestFields;
pub(crate) use crate::secrets::ACTIONS as SECRETS;
use crate::xml::Xml;
use crate::{
    backtrack, cluster_settings, clusters, data_api, deployments, ec2, endpoints, field_policy,
    informational_actions, instances, secrets, snapshots, subnet_groups, tags,
};

/// An API action and its handler. The response is XML or JSON, depending on the service.
pub(crate) struct ApiAction<Output: 'static = Xml> {
    pub(crate) name: &'static str,
    /// Space-separated names of the request fields that the handler uses. [`field_policy`] decides what happens to
    /// the other fields in the service model.
    pub(crate) fields: &'static str,
    /// Note for the documentation on how the action behaves in Borealis. May be empty.
    pub(crate) remark: &'static str,
    pub(crate) act: fn(&mut ApiCall<'_>) -> Result<Output, ApiError>,
}

impl<Output> ApiAction<Output> {
    /// Returns whether the action changes no state.
    pub(crate) fn is_read_only(&self) -> bool {
        ["Describe", "List", "Get", "BatchGet", "Validate"].iter().any(|word| self.name.starts_with(word))
    }

    /// Returns whether the action changes no cluster, so that restoring the metadata undoes it.
    pub(crate) fn changes_only_metadata(&self) -> bool {
        let starts_with = |verbs: [&str; 2]| verbs.iter().any(|verb| self.name.starts_with(verb));
        ["Tags", "SubnetGroup", "SecurityGroup", "HttpEndpoint", "Role", "ActivityStream"]
            .iter()
            .any(|word| self.name.contains(word))
            || self.name.ends_with("ParameterGroup") && starts_with(["Create", "Delete"])
            || secrets::changes_only_metadata(self.name)
    }
}

macro_rules! actions {
    ($($name:ident($fields:literal) $act:expr, $remark:literal;)*) => {
        &[$(ApiAction { name: stringify!($name), fields: $fields, remark: $remark, act: $act }),*]
    };
}

/// Actions of the `rds` service, in documentation order.
pub(crate) const RDS: &[ApiAction] = actions! {
    CreateDBCluster("DBClusterIdentifier Engine EngineVersion MasterUsername MasterUserPassword ManageMasterUserPassword DatabaseName Tags EnableHttpEndpoint EnableLocalWriteForwarding DBClusterParameterGroupName DeletionProtection ServerlessV2ScalingConfiguration BacktrackWindow Port EngineMode") clusters::create_cluster, "creates a cluster with six storage nodes and no instances; `EngineMode=multimaster` creates a multi-master cluster";
    DescribeDBClusters("DBClusterIdentifier Filters MaxRecords Marker") clusters::describe_clusters, "";
    ModifyDBCluster("DBClusterIdentifier EngineVersion AllowMajorVersionUpgrade NewDBClusterIdentifier MasterUserPassword ManageMasterUserPassword RotateMasterUserPassword DBInstanceParameterGroupName EnableHttpEndpoint EnableLocalWriteForwarding DBClusterParameterGroupName DeletionProtection ServerlessV2ScalingConfiguration BacktrackWindow Port EngineMode") clusters::modify_cluster, "always applies immediately; the name, the port and the engine mode cannot change";
    DeleteDBCluster("DBClusterIdentifier SkipFinalSnapshot FinalDBSnapshotIdentifier") clusters::delete_cluster, "requires a cluster without instances";
    FailoverDBCluster("DBClusterIdentifier TargetDBInstanceIdentifier") clusters::fail_over, "performs a planned switchover";
    RebootDBCluster("DBClusterIdentifier") clusters::reboot_cluster, "restarts the writer after a switchover";
    StartDBCluster("DBClusterIdentifier") clusters::start_cluster, "";
    StopDBCluster("DBClusterIdentifier") clusters::stop_cluster, "stops the cluster and keeps its data";
    EnableHttpEndpoint("ResourceArn") clusters::enable_data_api, "enables the Data API";
    DisableHttpEndpoint("ResourceArn") clusters::disable_data_api, "";
    AddRoleToDBCluster("DBClusterIdentifier RoleArn FeatureName") cluster_settings::add_role, "stored but has no effect";
    RemoveRoleFromDBCluster("DBClusterIdentifier RoleArn FeatureName") cluster_settings::remove_role, "";
    StartActivityStream("ResourceArn Mode KmsKeyId") cluster_settings::start_activity_stream, "stored but has no effect: no activity is recorded";
    StopActivityStream("ResourceArn") cluster_settings::stop_activity_stream, "";
    DescribeGlobalClusters("GlobalClusterIdentifier Filters MaxRecords Marker") clusters::describe_global_clusters, "always returns an empty list";
    CreateDBInstance("DBInstanceIdentifier DBClusterIdentifier Engine PromotionTier Tags DBParameterGroupName DBSubnetGroupName DBName MasterUsername Port") instances::create_instance, "adds an instance to a cluster; `DBSubnetGroupName`, `DBName`, `MasterUsername` and `Port` must match the cluster's";
    DescribeDBInstances("DBInstanceIdentifier Filters MaxRecords Marker") instances::describe_instances, "";
    ModifyDBInstance("DBInstanceIdentifier NewDBInstanceIdentifier Engine PromotionTier DBParameterGroupName DBSubnetGroupName DBPortNumber") instances::modify_instance, "always applies immediately; the name, the port and the subnet group cannot change";
    DeleteDBInstance("DBInstanceIdentifier") instances::delete_instance, "deleting the writer causes a switchover first";
    RebootDBInstance("DBInstanceIdentifier") instances::reboot_instance, "rebooting the writer causes a switchover first";
    CreateDBClusterEndpoint("DBClusterEndpointIdentifier DBClusterIdentifier EndpointType StaticMembers ExcludedMembers Tags") endpoints::create_endpoint, "the endpoint routes to its members in turn";
    DescribeDBClusterEndpoints("DBClusterEndpointIdentifier DBClusterIdentifier Filters MaxRecords Marker") endpoints::describe_endpoints, "";
    ModifyDBClusterEndpoint("DBClusterEndpointIdentifier EndpointType StaticMembers ExcludedMembers") endpoints::modify_endpoint, "";
    DeleteDBClusterEndpoint("DBClusterEndpointIdentifier") endpoints::delete_endpoint, "";
    CreateDBClusterParameterGroup("DBClusterParameterGroupName DBParameterGroupFamily Description Tags") |call| GroupKind::Cluster.create(call), "";
    DescribeDBClusterParameterGroups("DBClusterParameterGroupName MaxRecords Marker") |call| GroupKind::Cluster.describe(call), "";
    DescribeDBClusterParameters("DBClusterParameterGroupName Source Filters MaxRecords Marker") |call| GroupKind::Cluster.describe_parameters(call), "lists only the parameters that a user has set";
    ModifyDBClusterParameterGroup("DBClusterParameterGroupName Parameters") |call| GroupKind::Cluster.modify(call), "dynamic parameters apply immediately; `pending-reboot` applies them at the next restart";
    ResetDBClusterParameterGroup("DBClusterParameterGroupName Parameters ResetAllParameters") |call| GroupKind::Cluster.reset(call), "";
    DeleteDBClusterParameterGroup("DBClusterParameterGroupName") |call| GroupKind::Cluster.delete(call), "";
    CreateDBParameterGroup("DBParameterGroupName DBParameterGroupFamily Description Tags") |call| GroupKind::Instance.create(call), "see [Parameter groups](#parameter-groups)";
    DescribeDBParameterGroups("DBParameterGroupName MaxRecords Marker") |call| GroupKind::Instance.describe(call), "";
    DescribeDBParameters("DBParameterGroupName Source Filters MaxRecords Marker") |call| GroupKind::Instance.describe_parameters(call), "lists only the parameters that a user has set";
    ModifyDBParameterGroup("DBParameterGroupName Parameters") |call| GroupKind::Instance.modify(call), "dynamic parameters apply immediately; `pending-reboot` applies them at the next restart";
    ResetDBParameterGroup("DBParameterGroupName Parameters ResetAllParameters") |call| GroupKind::Instance.reset(call), "";
    DeleteDBParameterGroup("DBParameterGroupName") |call| GroupKind::Instance.delete(call), "";
    CreateDBSubnetGroup("DBSubnetGroupName DBSubnetGroupDescription SubnetIds Tags") subnet_groups::create_subnet_group, "stored but has no effect";
    DescribeDBSubnetGroups("DBSubnetGroupName MaxRecords Marker") subnet_groups::describe_subnet_groups, "";
    ModifyDBSubnetGroup("DBSubnetGroupName DBSubnetGroupDescription SubnetIds") subnet_groups::modify_subnet_group, "";
    DeleteDBSubnetGroup("DBSubnetGroupName") subnet_groups::delete_subnet_group, "";
    CreateDBClusterSnapshot("DBClusterSnapshotIdentifier DBClusterIdentifier Tags") snapshots::create, "";
    DescribeDBClusterSnapshots("DBClusterSnapshotIdentifier DBClusterIdentifier DbClusterResourceId SnapshotType Filters MaxRecords Marker") snapshots::describe, "";
    DescribeDBClusterSnapshotAttributes("DBClusterSnapshotIdentifier") snapshots::describe_attributes, "";
    DeleteDBClusterSnapshot("DBClusterSnapshotIdentifier") snapshots::delete, "";
    RestoreDBClusterFromSnapshot("DBClusterIdentifier SnapshotIdentifier Engine EngineVersion Tags DBClusterParameterGroupName DeletionProtection ServerlessV2ScalingConfiguration BacktrackWindow Port EngineMode") snapshots::restore, "";
    RestoreDBClusterToPointInTime("DBClusterIdentifier SourceDBClusterIdentifier SourceDbClusterResourceId RestoreType UseLatestRestorableTime RestoreToTime Tags DBClusterParameterGroupName DeletionProtection ServerlessV2ScalingConfiguration BacktrackWindow Port EngineMode") snapshots::restore_to_point_in_time, "clones the current state or, with a `BacktrackWindow`, any point in time within it";
    BacktrackDBCluster("DBClusterIdentifier BacktrackTo UseEarliestTimeOnPointInTimeUnavailable") backtrack::start_backtrack, "requires a `BacktrackWindow`; you can backtrack again to a later time";
    DescribeDBClusterBacktracks("DBClusterIdentifier BacktrackIdentifier Filters MaxRecords Marker") backtrack::describe_backtracks, "";
    CreateBlueGreenDeployment("BlueGreenDeploymentName Source TargetEngineVersion TargetDBClusterParameterGroupName TargetDBParameterGroupName TargetDBInstanceClass Tags") deployments::create, "only in the playground; see [Blue/green deployments](#bluegreen-deployments)";
    DescribeBlueGreenDeployments("BlueGreenDeploymentIdentifier Filters MaxRecords Marker") deployments::describe, "";
    SwitchoverBlueGreenDeployment("BlueGreenDeploymentIdentifier SwitchoverTimeout") deployments::switch_over, "";
    DeleteBlueGreenDeployment("BlueGreenDeploymentIdentifier DeleteTarget") deployments::delete, "";
    ListTagsForResource("ResourceName") tags::list, "";
    AddTagsToResource("ResourceName Tags") tags::add, "";
    RemoveTagsFromResource("ResourceName TagKeys") tags::remove, "";
    DescribeEvents("SourceIdentifier SourceType StartTime EndTime Duration EventCategories MaxRecords Marker") informational_actions::describe_events, "reports real events, including those caused by `kill` in the playground";
    DescribeDBEngineVersions("Engine EngineVersion DBParameterGroupFamily DefaultOnly Filters MaxRecords Marker") informational_actions::describe_engine_versions, "minor versions run the same server";
    DescribeOrderableDBInstanceOptions("Engine EngineVersion DBInstanceClass LicenseModel Vpc MaxRecords Marker") informational_actions::describe_orderable_options, "";
};

/// Actions of the `ec2` service.
pub(crate) const EC2: &[ApiAction] = actions! {
    CreateSecurityGroup("GroupName GroupDescription VpcId TagSpecification DryRun") ec2::create_group, "stored but filters no traffic; any VPC ID is accepted";
    DescribeSecurityGroups("GroupId GroupName Filter MaxResults NextToken DryRun") ec2::describe_groups, "";
    DeleteSecurityGroup("GroupId GroupName DryRun") ec2::delete_group, "fails while a cluster or another group refers to the group";
    AuthorizeSecurityGroupIngress("GroupId GroupName IpPermissions IpProtocol FromPort ToPort CidrIp SourceSecurityGroupName TagSpecification DryRun") |call| Direction::Ingress.authorize(call), "";
    AuthorizeSecurityGroupEgress("GroupId IpPermissions IpProtocol FromPort ToPort CidrIp SourceSecurityGroupName TagSpecification DryRun") |call| Direction::Egress.authorize(call), "";
    RevokeSecurityGroupIngress("GroupId GroupName SecurityGroupRuleId IpPermissions IpProtocol FromPort ToPort CidrIp SourceSecurityGroupName DryRun") |call| Direction::Ingress.revoke(call), "";
    RevokeSecurityGroupEgress("GroupId SecurityGroupRuleId IpPermissions IpProtocol FromPort ToPort CidrIp SourceSecurityGroupName DryRun") |call| Direction::Egress.revoke(call), "";
    DescribeSecurityGroupRules("SecurityGroupRuleId Filter MaxResults NextToken DryRun") ec2::rules::describe, "";
    ModifySecurityGroupRules("GroupId SecurityGroupRule DryRun") ec2::rules::modify, "";
    CreateTags("ResourceId Tag DryRun") ec2::create_tags, "for security groups and their rules";
    DeleteTags("ResourceId Tag DryRun") ec2::delete_tags, "";
    DescribeNetworkInterfaces("NetworkInterfaceId Filter MaxResults NextToken DryRun") ec2::describe_network_interfaces, "always returns an empty list";
};

/// Actions of the `sts` service.
pub(crate) const STS: &[ApiAction] = actions! {
    GetCallerIdentity("") informational_actions::get_caller_identity, "returns the same identity for every caller";
};

/// Finds an action of a service by name, and checks the fields of the request.
pub(crate) fn resolve<T>(
    actions: &'static [ApiAction<T>],
    service: &str,
    name: &str,
    request: &RequestFields,
) -> Result<&'static ApiAction<T>, ApiError> {
    let unsupported =
        || ApiError::new("InvalidAction", format!("The action {service}:{name} is not supported."));
    let action = actions.iter().find(|action| action.name == name).ok_or_else(unsupported)?;
    field_policy::check_request(service, action, request)?;
    if service == "ec2" && request.flag("DryRun")? == Some(true) {
        return Err(ApiError::new(
            "DryRunOperation",
            "Request would have succeeded, but DryRun flag is set.",
        ));
    }
    Ok(action)
}

/// Renders the supported actions as the Markdown table in `docs/reference/rds-api.md`.
pub fn actions_markdown_table() -> String {
    let mut text = String::from("| action | remark |\n|---|---|\n");
    let mut row = |service: &str, name: &str, remark: &str| {
        text.push_str(&format!("| `{service}{name}` | {remark} |\n"));
    };
    RDS.iter().for_each(|action| row("", action.name, action.remark));
    data_api::OPERATIONS.iter().for_each(|operation| row("rds-data:", operation.name, operation.remark));
    SECRETS.iter().for_each(|action| row("secretsmanager:", action.name, action.remark));
    EC2.iter().for_each(|action| row("ec2:", action.name, action.remark));
    STS.iter().for_each(|action| row("sts:", action.name, action.remark));
    text
}
