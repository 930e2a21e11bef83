//! The table of supported API actions, which `docs/reference/rds-api.md` reproduces.

use crate::call_context::ApiCall;
use crate::error::ApiError;
pub(crate) use crate::secrets::ACTIONS as SECRETS;
use crate::xml::Xml;
use crate::{
    backtrack, clusters, data_api, endpoints, informational_actions, instances, parameter_and_subnet_groups,
    secrets, snapshots, tags,
};

/// An API action and its handler. The response is XML or JSON, depending on the service.
pub(crate) struct ApiAction<Output: 'static = Xml> {
    pub(crate) name: &'static str,
    /// Space-separated names of the accepted request fields. A request with any other field is rejected.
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
        ["Tags", "SubnetGroup", "HttpEndpoint"].iter().any(|word| self.name.contains(word))
            || matches!(self.name, "CreateDBClusterParameterGroup" | "DeleteDBClusterParameterGroup")
            || secrets::changes_only_metadata(self.name)
    }
}

macro_rules! actions {
    ($($name:ident($fields:literal) $act:path, $remark:literal;)*) => {
        &[$(ApiAction { name: stringify!($name), fields: $fields, remark: $remark, act: $act }),*]
    };
}

/// Actions of the `rds` service, in documentation order.
pub(crate) const RDS: &[ApiAction] = actions! {
    CreateDBCluster("DBClusterIdentifier Engine EngineVersion EngineMode MasterUsername MasterUserPassword DatabaseName Port DBClusterParameterGroupName DBSubnetGroupName Tags DeletionProtection BackupRetentionPeriod PreferredBackupWindow PreferredMaintenanceWindow StorageEncrypted KmsKeyId StorageType NetworkType CopyTagsToSnapshot AutoMinorVersionUpgrade CharacterSetName AvailabilityZones EnableCloudwatchLogsExports ServerlessV2ScalingConfiguration VpcSecurityGroupIds EnableIAMDatabaseAuthentication EnableHttpEndpoint ManageMasterUserPassword MasterUserSecretKmsKeyId BacktrackWindow") clusters::create_cluster, "creates a cluster with six storage nodes and no instances; `EngineMode=multimaster` creates a multi-master cluster";
    DescribeDBClusters("DBClusterIdentifier Filters MaxRecords Marker IncludeShared") clusters::describe_clusters, "";
    ModifyDBCluster("DBClusterIdentifier ApplyImmediately EngineVersion AllowMajorVersionUpgrade MasterUserPassword DBClusterParameterGroupName DeletionProtection BackupRetentionPeriod PreferredBackupWindow PreferredMaintenanceWindow StorageType NetworkType CopyTagsToSnapshot AutoMinorVersionUpgrade ServerlessV2ScalingConfiguration VpcSecurityGroupIds EnableIAMDatabaseAuthentication ManageMasterUserPassword RotateMasterUserPassword MasterUserSecretKmsKeyId") clusters::modify_cluster, "always applies immediately; password and parameter changes reach the running instances";
    DeleteDBCluster("DBClusterIdentifier SkipFinalSnapshot FinalDBSnapshotIdentifier DeleteAutomatedBackups") clusters::delete_cluster, "requires a cluster without instances";
    FailoverDBCluster("DBClusterIdentifier TargetDBInstanceIdentifier") clusters::fail_over, "performs a planned switchover";
    RebootDBCluster("DBClusterIdentifier") clusters::reboot_cluster, "restarts the writer after a switchover";
    StartDBCluster("DBClusterIdentifier") clusters::start_cluster, "";
    StopDBCluster("DBClusterIdentifier") clusters::stop_cluster, "stops the cluster and keeps its data";
    EnableHttpEndpoint("ResourceArn") clusters::enable_data_api, "enables the Data API";
    DisableHttpEndpoint("ResourceArn") clusters::disable_data_api, "";
    DescribeGlobalClusters("GlobalClusterIdentifier Filters MaxRecords Marker") clusters::describe_global_clusters, "always returns an empty list";
    CreateDBInstance("DBInstanceIdentifier DBInstanceClass Engine EngineVersion DBClusterIdentifier PromotionTier Tags AvailabilityZone AutoMinorVersionUpgrade PubliclyAccessible CopyTagsToSnapshot PreferredMaintenanceWindow PreferredBackupWindow MonitoringInterval MonitoringRoleArn EnablePerformanceInsights PerformanceInsightsRetentionPeriod CACertificateIdentifier") instances::create_instance, "adds an instance to a cluster; the instance class has no effect";
    DescribeDBInstances("DBInstanceIdentifier Filters MaxRecords Marker") instances::describe_instances, "";
    ModifyDBInstance("DBInstanceIdentifier ApplyImmediately PromotionTier DBInstanceClass EngineVersion AutoMinorVersionUpgrade PubliclyAccessible CopyTagsToSnapshot PreferredMaintenanceWindow MonitoringInterval MonitoringRoleArn EnablePerformanceInsights PerformanceInsightsRetentionPeriod CACertificateIdentifier CertificateRotationRestart") instances::modify_instance, "a new promotion tier takes effect immediately";
    DeleteDBInstance("DBInstanceIdentifier SkipFinalSnapshot DeleteAutomatedBackups") instances::delete_instance, "deleting the writer causes a switchover first";
    RebootDBInstance("DBInstanceIdentifier") instances::reboot_instance, "rebooting the writer causes a switchover first";
    CreateDBClusterEndpoint("DBClusterEndpointIdentifier DBClusterIdentifier EndpointType StaticMembers ExcludedMembers Tags") endpoints::create_endpoint, "the endpoint routes to the member with the fewest connections";
    DescribeDBClusterEndpoints("DBClusterEndpointIdentifier DBClusterIdentifier Filters MaxRecords Marker") endpoints::describe_endpoints, "";
    ModifyDBClusterEndpoint("DBClusterEndpointIdentifier EndpointType StaticMembers ExcludedMembers") endpoints::modify_endpoint, "";
    DeleteDBClusterEndpoint("DBClusterEndpointIdentifier") endpoints::delete_endpoint, "";
    CreateDBClusterParameterGroup("DBClusterParameterGroupName DBParameterGroupFamily Description Tags") parameter_and_subnet_groups::create_parameter_group, "";
    DescribeDBClusterParameterGroups("DBClusterParameterGroupName Filters MaxRecords Marker") parameter_and_subnet_groups::describe_parameter_groups, "";
    DescribeDBClusterParameters("DBClusterParameterGroupName Source Filters MaxRecords Marker") parameter_and_subnet_groups::describe_parameters, "lists only the parameters that a user has set";
    ModifyDBClusterParameterGroup("DBClusterParameterGroupName Parameters") parameter_and_subnet_groups::modify_parameter_group, "dynamic parameters apply immediately; `pending-reboot` applies them at the next restart";
    ResetDBClusterParameterGroup("DBClusterParameterGroupName Parameters ResetAllParameters") parameter_and_subnet_groups::reset_parameter_group, "";
    DeleteDBClusterParameterGroup("DBClusterParameterGroupName") parameter_and_subnet_groups::delete_parameter_group, "";
    CreateDBSubnetGroup("DBSubnetGroupName DBSubnetGroupDescription SubnetIds Tags") parameter_and_subnet_groups::create_subnet_group, "stored but has no effect";
    DescribeDBSubnetGroups("DBSubnetGroupName Filters MaxRecords Marker") parameter_and_subnet_groups::describe_subnet_groups, "";
    ModifyDBSubnetGroup("DBSubnetGroupName DBSubnetGroupDescription SubnetIds") parameter_and_subnet_groups::modify_subnet_group, "";
    DeleteDBSubnetGroup("DBSubnetGroupName") parameter_and_subnet_groups::delete_subnet_group, "";
    CreateDBClusterSnapshot("DBClusterSnapshotIdentifier DBClusterIdentifier Tags") snapshots::create, "";
    DescribeDBClusterSnapshots("DBClusterSnapshotIdentifier DBClusterIdentifier SnapshotType Filters MaxRecords Marker IncludeShared IncludePublic") snapshots::describe, "";
    DescribeDBClusterSnapshotAttributes("DBClusterSnapshotIdentifier") snapshots::describe_attributes, "";
    DeleteDBClusterSnapshot("DBClusterSnapshotIdentifier") snapshots::delete, "";
    RestoreDBClusterFromSnapshot("DBClusterIdentifier SnapshotIdentifier Engine EngineVersion EngineMode Port DBClusterParameterGroupName DBSubnetGroupName Tags DeletionProtection KmsKeyId StorageType NetworkType CopyTagsToSnapshot AvailabilityZones EnableCloudwatchLogsExports ServerlessV2ScalingConfiguration VpcSecurityGroupIds EnableIAMDatabaseAuthentication BacktrackWindow") snapshots::restore, "";
    RestoreDBClusterToPointInTime("DBClusterIdentifier SourceDBClusterIdentifier RestoreType UseLatestRestorableTime RestoreToTime Port DBClusterParameterGroupName DBSubnetGroupName Tags DeletionProtection KmsKeyId StorageType NetworkType CopyTagsToSnapshot EnableCloudwatchLogsExports ServerlessV2ScalingConfiguration VpcSecurityGroupIds EnableIAMDatabaseAuthentication BacktrackWindow") snapshots::restore_to_point_in_time, "clones the current state or, with a `BacktrackWindow`, any point in time within it";
    BacktrackDBCluster("DBClusterIdentifier BacktrackTo Force UseEarliestTimeOnPointInTimeUnavailable") backtrack::start_backtrack, "requires a `BacktrackWindow`; you can backtrack again to a later time";
    DescribeDBClusterBacktracks("DBClusterIdentifier BacktrackIdentifier Filters MaxRecords Marker") backtrack::describe_backtracks, "";
    ListTagsForResource("ResourceName Filters") tags::list, "";
    AddTagsToResource("ResourceName Tags") tags::add, "";
    RemoveTagsFromResource("ResourceName TagKeys") tags::remove, "";
    DescribeEvents("SourceIdentifier SourceType StartTime EndTime Duration EventCategories Filters MaxRecords Marker") informational_actions::describe_events, "reports real events, including those caused by `kill` in the playground";
    DescribeDBEngineVersions("Engine EngineVersion DBParameterGroupFamily DefaultOnly ListSupportedCharacterSets ListSupportedTimezones IncludeAll Filters MaxRecords Marker") informational_actions::describe_engine_versions, "";
    DescribeOrderableDBInstanceOptions("Engine EngineVersion DBInstanceClass LicenseModel Vpc Filters MaxRecords Marker") informational_actions::describe_orderable_options, "";
};

/// Actions of the `sts` service.
pub(crate) const STS: &[ApiAction] = actions! {
    GetCallerIdentity("") informational_actions::get_caller_identity, "returns the same identity for every caller";
};

/// Renders the supported actions as the Markdown table in `docs/reference/rds-api.md`.
pub fn actions_markdown_table() -> String {
    let mut text = String::from("| action | remark |\n|---|---|\n");
    let mut row = |service: &str, name: &str, remark: &str| {
        text.push_str(&format!("| `{service}{name}` | {remark} |\n"));
    };
    RDS.iter().for_each(|action| row("", action.name, action.remark));
    data_api::OPERATIONS.iter().for_each(|operation| row("rds-data:", operation.name, operation.remark));
    SECRETS.iter().for_each(|action| row("secretsmanager:", action.name, action.remark));
    STS.iter().for_each(|action| row("sts:", action.name, action.remark));
    text
}
