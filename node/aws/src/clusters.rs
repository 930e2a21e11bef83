//! RDS actions on DB clusters.

use crate::backtrack;
use crate::call_context::ApiCall;
use crate::deletion_protection;
use crate::error::ApiError;
use crate::instances::require_instance_available;
use crate::metadata::ResourceMetadata;
use crate::parameter_and_subnet_groups::subnet_group_not_found;
use crate::platform::{DbCluster, NewCluster, ResourceState, RestoreSource};
use crate::secrets;
use crate::xml::Xml;

/// Cluster attributes that are stored and reported back but have no effect. Each entry has the request
/// field's name, the response element's name and the default value.
const ECHOED_FIELDS: [(&str, &str, Option<&str>); 14] = [
    ("EngineVersion", "EngineVersion", Some(ENGINE_VERSION)),
    ("DatabaseName", "DatabaseName", None),
    ("BackupRetentionPeriod", "BackupRetentionPeriod", Some("1")),
    ("PreferredBackupWindow", "PreferredBackupWindow", Some("03:00-03:30")),
    ("PreferredMaintenanceWindow", "PreferredMaintenanceWindow", Some("sun:04:00-sun:04:30")),
    ("StorageEncrypted", "StorageEncrypted", Some("false")),
    ("KmsKeyId", "KmsKeyId", None),
    ("StorageType", "StorageType", None),
    ("NetworkType", "NetworkType", Some("IPV4")),
    ("CopyTagsToSnapshot", "CopyTagsToSnapshot", Some("false")),
    ("AutoMinorVersionUpgrade", "AutoMinorVersionUpgrade", Some("true")),
    ("CharacterSetName", "CharacterSetName", None),
    ("DBSubnetGroupName", "DBSubnetGroup", Some("default")),
    ("EnableIAMDatabaseAuthentication", "IAMDatabaseAuthenticationEnabled", Some("false")),
];
/// Cluster attributes that are stored but cannot simply be copied into a response, such as lists and the
/// parameter group's name.
const OTHER_STORED_FIELDS: [&str; 8] = [
    "AvailabilityZones",
    "BacktrackWindow",
    "DBClusterParameterGroupName",
    "EnableCloudwatchLogsExports",
    HTTP_ENDPOINT_FIELD,
    "MasterUserSecretKmsKeyId",
    "ServerlessV2ScalingConfiguration",
    "VpcSecurityGroupIds",
];
/// Request field that makes the API generate the master password and store it as a secret.
pub(crate) const MANAGE_PASSWORD_FIELD: &str = "ManageMasterUserPassword";
/// Request field that enables the Data API.
const HTTP_ENDPOINT_FIELD: &str = "EnableHttpEndpoint";
/// Attributes that a restored or cloned cluster inherits from its source.
const INHERITED_FIELDS: [&str; 5] =
    ["EngineVersion", "DatabaseName", "StorageEncrypted", "KmsKeyId", "BackupRetentionPeriod"];
/// The only supported engine.
pub(crate) const ENGINE: &str = "aurora-mysql";
pub(crate) const ENGINE_VERSION: &str = "8.0.mysql_aurora.3.08.0";
/// The parameter group of clusters that do not name one.
pub(crate) const DEFAULT_GROUP: &str = "default.aurora-mysql8.0";
/// User names reserved by the server.
const RESERVED_USERS: [&str; 2] = ["rdsadmin", "root"];

fn stored_field_names() -> Vec<&'static str> {
    ECHOED_FIELDS.iter().map(|(field, ..)| *field).chain(OTHER_STORED_FIELDS).collect()
}

pub(crate) fn describe_clusters(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let clusters = match call.fields.get("DBClusterIdentifier") {
        Some(_) => vec![call.requested_cluster()?],
        None => call.platform.clusters(),
    };
    let clusters = call.apply_filters(
        clusters,
        &[("db-cluster-id", |one| one.name.clone()), ("engine", |_| ENGINE.to_owned())],
    )?;
    let all = clusters.iter().map(|one| (one.name.clone(), render_cluster(call, one))).collect();
    call.paginate("DBClusters", "DBCluster", all)
}

/// Builds the response of an action that changed a cluster.
fn cluster_response(call: &mut ApiCall<'_>, name: &str) -> Result<Xml, ApiError> {
    let cluster = call.cluster(name)?;
    Ok(Xml::default().element("DBCluster", &render_cluster(call, &cluster)))
}

pub(crate) fn render_cluster(call: &mut ApiCall<'_>, cluster: &DbCluster) -> Xml {
    let name = &cluster.name;
    let stored = call.metadata.clusters.entry(name.clone()).or_default().clone();
    let failing =
        cluster.state == ResourceState::Available && call.event_tracker.is_failing_over(call.now, name);
    let mut xml = Xml::default()
        .text_element("DBClusterIdentifier", name)
        .text_element("DBClusterArn", call.arn("cluster", name))
        .text_element("DbClusterResourceId", stored.resource_id("cluster", name))
        .text_element("Status", if failing { "failing-over" } else { cluster.state.as_str() })
        .text_element("Engine", ENGINE)
        .text_element("EngineMode", if cluster.multi_master { "multimaster" } else { "provisioned" })
        .text_element("MasterUsername", &cluster.user)
        .text_element("Port", cluster.port)
        .optional_element("Endpoint", cluster.endpoint.as_ref().map(|host| call.host(host)))
        .optional_element("ReaderEndpoint", cluster.reader.as_ref().map(|host| call.host(host)))
        .text_element("MultiAZ", cluster.instances.len() > 1)
        .text_element("ClusterCreateTime", stored.created)
        .text_element("AllocatedStorage", 1)
        .text_element("HttpEndpointEnabled", is_data_api_enabled(&stored))
        .text_element(deletion_protection::FIELD, deletion_protection::is_enabled(call.metadata, cluster))
        .text_element("DBClusterParameterGroup", parameter_group_name(&stored))
        .string_list("CustomEndpoints", "member", cluster.custom_endpoints.values().cloned());
    for (field, element, default_value) in ECHOED_FIELDS {
        xml = xml.optional_element(element, stored.attributes.get(field).or(default_value));
    }
    let zones = stored.attributes.string_list("AvailabilityZones.AvailabilityZone");
    let zones = if zones.is_empty() { (0..3).map(|zone| zone_name(call, zone)).collect() } else { zones };
    let logs = stored.attributes.string_list("EnableCloudwatchLogsExports.member");
    xml.string_list("AvailabilityZones", "AvailabilityZone", zones)
        .string_list("EnabledCloudwatchLogsExports", "member", logs)
        .append(&render_security_groups(&stored))
        .append(&render_scaling_configuration(&stored))
        .append(&secret(call, name, &stored))
        .append(&backtrack::render_backtrack_window(call, cluster))
        .list("DBClusterMembers", "DBClusterMember", render_members(call, cluster))
        .append(&call.render_tags("cluster", name))
}

fn render_members(call: &ApiCall<'_>, cluster: &DbCluster) -> Vec<Xml> {
    let member = |instance: &crate::platform::DbInstance| {
        let waits = call.metadata.instances.get(&instance.name).is_some_and(|stored| stored.pending_reboot);
        Xml::default()
            .text_element("DBInstanceIdentifier", &instance.name)
            .text_element("IsClusterWriter", instance.writer)
            .text_element("DBClusterParameterGroupStatus", if waits { "pending-reboot" } else { "in-sync" })
            .text_element("PromotionTier", instance.tier)
    };
    cluster.instances.iter().map(member).collect()
}

pub(crate) fn zone_name(call: &ApiCall<'_>, zone: u8) -> String {
    format!("{}{}", call.region, char::from(b'a' + zone))
}

pub(crate) fn render_security_groups(stored: &ResourceMetadata) -> Xml {
    let groups = stored.attributes.string_list("VpcSecurityGroupIds.VpcSecurityGroupId").into_iter();
    let group = |id| Xml::default().text_element("VpcSecurityGroupId", id).text_element("Status", "active");
    Xml::default().list("VpcSecurityGroups", "VpcSecurityGroupMembership", groups.map(group))
}

fn render_scaling_configuration(stored: &ResourceMetadata) -> Xml {
    let words = ["MinCapacity", "MaxCapacity", "SecondsUntilAutoPause"];
    let field = |word: &str| stored.attributes.get(&format!("ServerlessV2ScalingConfiguration.{word}"));
    let inner = words.iter().fold(Xml::default(), |xml, word| xml.optional_element(word, field(word)));
    match inner == Xml::default() {
        true => inner,
        false => Xml::default().element("ServerlessV2ScalingConfiguration", &inner),
    }
}

/// Renders `MasterUserSecret` if the cluster's password is managed as a secret.
fn secret(call: &ApiCall<'_>, cluster: &str, stored: &ResourceMetadata) -> Xml {
    let Some(arn) = secrets::managed_secret_arn(call, cluster) else { return Xml::default() };
    let key = stored.attributes.get("MasterUserSecretKmsKeyId").unwrap_or("alias/aws/secretsmanager");
    let inner = Xml::default()
        .text_element("SecretArn", arn)
        .text_element("SecretStatus", "active")
        .text_element("KmsKeyId", key);
    Xml::default().element("MasterUserSecret", &inner)
}

pub(crate) fn is_data_api_enabled(stored: &ResourceMetadata) -> bool {
    stored.attributes.get(HTTP_ENDPOINT_FIELD) == Some("true")
}

pub(crate) fn enable_data_api(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    set_data_api_enabled(call, true)
}

pub(crate) fn disable_data_api(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    set_data_api_enabled(call, false)
}

fn set_data_api_enabled(call: &mut ApiCall<'_>, on: bool) -> Result<Xml, ApiError> {
    let cluster = call.fields.identifier("ResourceArn")?;
    let cluster = call.cluster(cluster.rsplit(':').next().unwrap_or_default());
    let cluster = cluster.map_err(|missing| ApiError::new("ResourceNotFoundFault", missing.message))?;
    call.metadata
        .clusters
        .entry(cluster.name.clone())
        .or_default()
        .attributes
        .set(HTTP_ENDPOINT_FIELD, &on.to_string());
    let arn = call.arn("cluster", &cluster.name);
    Ok(Xml::default().text_element("ResourceArn", arn).text_element("HttpEndpointEnabled", on))
}

pub(crate) fn parameter_group_name(stored: &ResourceMetadata) -> String {
    stored.attributes.get("DBClusterParameterGroupName").unwrap_or(DEFAULT_GROUP).to_ascii_lowercase()
}

pub(crate) fn create_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let fields = call.fields;
    check_engine(call)?;
    let multi_master = match fields.get("EngineMode") {
        None | Some("provisioned") => false,
        Some("multimaster") => true,
        Some(mode) => {
            return Err(ApiError::invalid_combination(format!(
                "The engine mode {mode} you requested is currently unavailable."
            )));
        }
    };
    let user = fields.required("MasterUsername")?.to_owned();
    if RESERVED_USERS.contains(&user.as_str()) {
        return Err(ApiError::invalid_value(format!(
            "MasterUsername {user} cannot be used as it is a reserved word used by the engine"
        )));
    }
    let managed = fields.flag(MANAGE_PASSWORD_FIELD)? == Some(true);
    let password = match fields.get("MasterUserPassword") {
        Some(_) if managed => return Err(managed_password_error()),
        None if managed => secrets::password(),
        _ => validate_password(fields.required("MasterUserPassword")?)?,
    };
    let new = NewCluster {
        name: validate_new_name(call)?,
        multi_master,
        user: user.clone(),
        password: Some(password.clone()),
        database: fields.get("DatabaseName").map(str::to_owned),
        parameters: call.metadata.parameters(&validate_groups(call)?).values,
        port: port(call)?,
        backtrack_window: backtrack::requested_window_seconds(call)?,
        deletion_protection: fields.flag(deletion_protection::FIELD)?,
        auto_pause: None,
        from: None,
    };
    let stored = ResourceMetadata { created: call.now, ..ResourceMetadata::default() };
    let name = create_cluster_and_metadata(call, new, stored)?;
    if managed {
        secrets::store_managed_password(call, &name, &user, &password);
    }
    cluster_response(call, &name)
}

/// Creates a cluster from a snapshot or another cluster. `stored` is the source's metadata.
pub(crate) fn create_cluster_from_source(
    call: &mut ApiCall<'_>,
    from: RestoreSource,
    stored: ResourceMetadata,
    user: String,
) -> Result<Xml, ApiError> {
    let new = NewCluster {
        name: validate_new_name(call)?,
        multi_master: false,
        user,
        password: None,
        database: None,
        parameters: call.metadata.parameters(&validate_groups(call)?).values,
        port: port(call)?,
        backtrack_window: backtrack::requested_window_seconds(call)?,
        deletion_protection: call.fields.flag(deletion_protection::FIELD)?,
        auto_pause: None,
        from: Some(from),
    };
    let mut copied = ResourceMetadata { created: call.now, ..ResourceMetadata::default() };
    copied.attributes.merge_from(&stored.attributes, &INHERITED_FIELDS);
    let name = create_cluster_and_metadata(call, new, copied)?;
    cluster_response(call, &name)
}

/// Creates the cluster on Kubernetes or in the playground, and stores its metadata and tags. Returns the
/// cluster's name.
fn create_cluster_and_metadata(
    call: &mut ApiCall<'_>,
    new: NewCluster,
    mut stored: ResourceMetadata,
) -> Result<String, ApiError> {
    let name = new.name.clone();
    call.platform.create(new).map_err(ApiError::invalid_value)?;
    stored.attributes.merge_from(call.fields, &stored_field_names());
    call.metadata.clusters.insert(name.clone(), stored);
    call.store_request_tags("cluster", &name);
    if let Ok(created) = call.cluster(&name) {
        deletion_protection::apply_request(call, &created)?;
    }
    Ok(name)
}

fn validate_new_name(call: &ApiCall<'_>) -> Result<String, ApiError> {
    let name = call.fields.new_identifier("DBClusterIdentifier")?;
    match call.cluster(&name) {
        Ok(_) => {
            Err(ApiError::new("DBClusterAlreadyExistsFault", format!("DB Cluster {name} already exists")))
        }
        Err(_) => Ok(name),
    }
}

fn port(call: &ApiCall<'_>) -> Result<Option<u16>, ApiError> {
    let port = call.fields.number("Port", 1150, 65_535)?;
    Ok(port.map(|port| u16::try_from(port).expect("the port was range-checked")))
}

fn check_engine(call: &ApiCall<'_>) -> Result<(), ApiError> {
    match call.fields.required("Engine")? {
        ENGINE => {}
        other => {
            return Err(ApiError::invalid_value(format!(
                "Invalid DB engine: {other}. Only {ENGINE} is supported."
            )));
        }
    }
    check_version(call)
}

fn check_version(call: &ApiCall<'_>) -> Result<(), ApiError> {
    let is_supported = |version: &str| version == "8.0" || version.starts_with("8.0.mysql_aurora.3.");
    match call.fields.get("EngineVersion").filter(|version| !is_supported(version)) {
        Some(version) => {
            Err(ApiError::invalid_combination(format!("Cannot find version {version} for {ENGINE}")))
        }
        None => Ok(()),
    }
}

fn managed_password_error() -> ApiError {
    ApiError::invalid_combination(
        "You can't specify MasterUserPassword while ManageMasterUserPassword is enabled.",
    )
}

fn validate_password(password: &str) -> Result<String, ApiError> {
    let reason = match password {
        _ if password.len() < 8 => "it is shorter than 8 characters",
        _ if password.len() > 41 => "it is longer than 41 characters",
        _ if !password.bytes().all(|byte| byte.is_ascii_graphic() && !b"/@\"".contains(&byte)) => {
            "only printable ASCII characters besides '/', '@', '\"', ' ' may be used"
        }
        _ => return Ok(password.to_owned()),
    };
    Err(ApiError::invalid_value(format!(
        "The parameter MasterUserPassword is not a valid password because {reason}."
    )))
}

/// Checks that the requested parameter group and subnet group exist. Returns the parameter group's name.
fn validate_groups(call: &ApiCall<'_>) -> Result<String, ApiError> {
    if let Some(subnets) = call.fields.get("DBSubnetGroupName").map(str::to_ascii_lowercase)
        && subnets != "default"
        && !call.metadata.subnet_groups.contains_key(&subnets)
    {
        return Err(subnet_group_not_found(&subnets));
    }
    let group = call.fields.get("DBClusterParameterGroupName").unwrap_or(DEFAULT_GROUP).to_ascii_lowercase();
    if group == DEFAULT_GROUP || call.metadata.parameter_groups.contains_key(&group) {
        return Ok(group);
    }
    Err(ApiError::new(
        "DBClusterParameterGroupNotFound",
        format!("DBClusterParameterGroup not found: {group}"),
    ))
}

/// Fails unless the cluster is in the `available` state.
pub(crate) fn require_available(cluster: &DbCluster) -> Result<(), ApiError> {
    let state = cluster.state.as_str();
    match cluster.state {
        ResourceState::Available => Ok(()),
        _ => Err(ApiError::invalid_cluster_state(format!(
            "DbCluster {} is not currently in the available state. It is {state}.",
            cluster.name
        ))),
    }
}

pub(crate) fn modify_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    check_version(call)?;
    let group = validate_groups(call)?;
    change_password(call, &cluster)?;
    if call.fields.get("DBClusterParameterGroupName").is_some() {
        apply_parameters(call, &cluster, &group)?;
    }
    deletion_protection::apply_request(call, &cluster)?;
    call.metadata
        .clusters
        .entry(cluster.name.clone())
        .or_default()
        .attributes
        .merge_from(call.fields, &stored_field_names());
    cluster_response(call, &cluster.name)
}

/// Changes the master password if the request sets, generates or rotates one.
fn change_password(call: &mut ApiCall<'_>, cluster: &DbCluster) -> Result<(), ApiError> {
    let (fields, name) = (call.fields, &cluster.name);
    let has_secret = secrets::managed_secret_arn(call, name).is_some();
    let managed = fields.flag(MANAGE_PASSWORD_FIELD)?.unwrap_or(has_secret);
    let rotate = fields.flag("RotateMasterUserPassword")? == Some(true);
    if rotate && !managed {
        return Err(ApiError::invalid_combination(
            "RotateMasterUserPassword requires ManageMasterUserPassword to be enabled.",
        ));
    }
    let password = match fields.get("MasterUserPassword") {
        Some(_) if managed => return Err(managed_password_error()),
        Some(given) => validate_password(given)?,
        None if has_secret && !managed => {
            return Err(ApiError::invalid_combination(
                "MasterUserPassword is required when you disable ManageMasterUserPassword.",
            ));
        }
        None if managed && (!has_secret || rotate) => secrets::password(),
        None => return Ok(()),
    };
    require_available(cluster)?;
    call.platform.change_password(name, &password).map_err(ApiError::invalid_cluster_state)?;
    match managed {
        true => secrets::store_managed_password(call, name, &cluster.user, &password),
        false => call.metadata.secrets.retain(|_, secret| secret.cluster.as_ref() != Some(name)),
    }
    Ok(())
}

/// Applies a parameter group to a cluster and records whether its instances need a reboot.
pub(crate) fn apply_parameters(
    call: &mut ApiCall<'_>,
    cluster: &DbCluster,
    group: &str,
) -> Result<(), ApiError> {
    let parameters = call.metadata.parameters(group);
    let waiting = call
        .platform
        .apply_parameters(&cluster.name, Some(&parameters), &<_>::default())
        .map_err(ApiError::parameters_not_applied)?;
    for instance in &cluster.instances {
        call.metadata.instances.entry(instance.name.clone()).or_default().pending_reboot =
            !waiting.is_empty();
    }
    Ok(())
}

pub(crate) fn delete_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    let name = cluster.name.clone();
    if deletion_protection::is_enabled(call.metadata, &cluster) {
        let text = "Cannot delete protected Cluster, please disable deletion protection and try again.";
        return Err(ApiError::invalid_combination(text));
    }
    let is_not_deleting = |instance: &crate::platform::DbInstance| instance.state != ResourceState::Deleting;
    if cluster.instances.iter().any(is_not_deleting) {
        let text = "Cluster cannot be deleted, it still contains DB instances in non-deleting state.";
        return Err(ApiError::invalid_cluster_state(text));
    }
    let final_snapshot = match (
        call.fields.flag("SkipFinalSnapshot")?,
        call.fields.get("FinalDBSnapshotIdentifier"),
    ) {
        (Some(true), None) => None,
        (Some(true), Some(_)) => {
            return Err(ApiError::invalid_combination(
                "FinalDBSnapshotIdentifier can not be specified when deleting a cluster with SkipFinalSnapshot",
            ));
        }
        (_, None) => {
            return Err(ApiError::invalid_combination(
                "FinalDBSnapshotIdentifier is required unless SkipFinalSnapshot is specified.",
            ));
        }
        (_, Some(_)) => {
            let snapshot = call.fields.new_identifier("FinalDBSnapshotIdentifier")?;
            crate::snapshots::start_snapshot(call, &cluster, &snapshot, |platform| {
                platform.take_final_snapshot(&name, &snapshot)
            })?;
            Some(snapshot)
        }
    };
    call.platform.delete(&name, final_snapshot.as_deref()).map_err(ApiError::invalid_cluster_state)?;
    let rendered = render_cluster(call, &DbCluster { state: ResourceState::Deleting, ..cluster });
    // If a final snapshot was requested, the deletion is aborted when that snapshot fails. In that case keep
    // the custom endpoints until the cluster is gone.
    if final_snapshot.is_none() {
        call.metadata.endpoints.retain(|_, endpoint| endpoint.cluster != name);
    }
    Ok(Xml::default().element("DBCluster", &rendered))
}

pub(crate) fn fail_over(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    require_available(&cluster)?;
    let to = match call.fields.get("TargetDBInstanceIdentifier") {
        Some(_) => Some(call.fields.identifier("TargetDBInstanceIdentifier")?),
        None => None,
    };
    if let Some(to) = &to {
        match cluster.instances.iter().find(|instance| instance.name == *to) {
            None => return Err(ApiError::instance_not_found(to)),
            Some(instance) if instance.writer => {
                return Err(ApiError::new(
                    "InvalidDBInstanceState",
                    format!("{to} is already the writer of the cluster"),
                ));
            }
            Some(instance) => require_instance_available(instance)?,
        }
    }
    call.event_tracker.record_failover_request(call.now, &cluster);
    if let Err(reason) = call.platform.fail_over(&cluster.name, to.as_deref()) {
        call.event_tracker.cancel_failover_request(&cluster.name);
        return Err(ApiError::invalid_cluster_state(format!("Cannot fail over {}: {reason}", cluster.name)));
    }
    cluster_response(call, &cluster.name)
}

pub(crate) fn start_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    if cluster.state != ResourceState::Stopped {
        let text = format!(
            "DbCluster {} is in {} state and can not be started.",
            cluster.name,
            cluster.state.as_str()
        );
        return Err(ApiError::invalid_cluster_state(text));
    }
    call.platform.start(&cluster.name).map_err(ApiError::invalid_cluster_state)?;
    cluster_response(call, &cluster.name)
}

pub(crate) fn stop_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    require_available(&cluster)?;
    call.platform.stop(&cluster.name).map_err(ApiError::invalid_cluster_state)?;
    cluster_response(call, &cluster.name)
}

/// Restarts the writer; Aurora restarts its replicas only if they lag behind.
pub(crate) fn reboot_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    require_available(&cluster)?;
    for instance in cluster.instances.iter().filter(|instance| instance.writer) {
        call.platform
            .restart_instance(&cluster.name, &instance.name)
            .map_err(ApiError::invalid_cluster_state)?;
    }
    cluster_response(call, &cluster.name)
}

/// Handles `DescribeGlobalClusters`. Global clusters are not supported, so the list is always empty.
pub(crate) fn describe_global_clusters(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    match call.fields.get("GlobalClusterIdentifier") {
        Some(name) => {
            Err(ApiError::new("GlobalClusterNotFoundFault", format!("Global cluster {name} not found")))
        }
        None => call.paginate("GlobalClusters", "GlobalClusterMember", Vec::new()),
    }
}
