//! RDS actions on DB clusters.

use crate::call_context::ApiCall;
use crate::cluster_settings::{self, HTTP_ENDPOINT_FIELD};
use crate::engine::{self, ENGINE};
use crate::error::ApiError;
use crate::field_policy::Resource;
use crate::instances::require_instance_available;
use crate::metadata::ResourceMetadata;
use crate::parameter_groups::GroupKind;
use crate::platform::{DbCluster, NewCluster, ResourceState, RestoreSource};
use crate::query_fields::RequestFields;
use crate::xml::Xml;
use crate::{backtrack, deletion_protection, deployments, secrets, server_parameters, subnet_groups};

/// Values that a cluster and its instances report for fields that no request has set.
pub(crate) const DEFAULTS: [(&str, &str); 5] = [
    ("BackupRetentionPeriod", "1"),
    ("DBSubnetGroupName", "default"),
    ("EnableIAMDatabaseAuthentication", "false"),
    ("NetworkType", "IPV4"),
    ("StorageEncrypted", "false"),
];
/// Request field that makes the API generate the master password and store it as a secret.
pub(crate) const MANAGE_PASSWORD_FIELD: &str = "ManageMasterUserPassword";
/// Name of the stored attribute and response element that a cluster shares with its clones.
pub(crate) const CLONE_GROUP: &str = "CloneGroupId";
/// Request field that assigns a DB parameter group to all instances of a cluster.
const INSTANCE_GROUP_FIELD: &str = "DBInstanceParameterGroupName";
const SECRET_KEY_FIELD: &str = "MasterUserSecretKmsKeyId";
/// Attributes that a restored or cloned cluster inherits from its source.
const INHERITED_FIELDS: [&str; 5] =
    ["EngineVersion", "DatabaseName", "StorageEncrypted", "KmsKeyId", "BackupRetentionPeriod"];
/// The user name that RDS reserves for itself.
const RESERVED_USER: &str = "rdsadmin";

pub(crate) fn resource_id(call: &mut ApiCall<'_>, cluster: &str) -> String {
    call.metadata.clusters.entry(cluster.to_owned()).or_default().resource_id("cluster", cluster)
}

pub(crate) fn describe_clusters(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let clusters = match call.fields.get("DBClusterIdentifier") {
        Some(_) => vec![call.requested_cluster()?],
        None => call.platform.clusters(),
    };
    let with_metadata =
        |one: DbCluster| (call.metadata.clusters.entry(one.name.clone()).or_default().clone(), one);
    let clusters: Vec<_> = clusters.into_iter().map(with_metadata).collect();
    let clusters = call.apply_filters(
        clusters,
        &[
            ("clone-group-id", |(stored, _)| {
                stored.attributes.get(CLONE_GROUP).unwrap_or_default().to_owned()
            }),
            ("db-cluster-id", |(_, one)| one.name.clone()),
            ("db-cluster-resource-id", |(stored, one)| stored.resource_id("cluster", &one.name)),
            ("domain", |_| String::new()),
            ("engine", |_| ENGINE.to_owned()),
        ],
    )?;
    let all = clusters.iter().map(|(_, one)| (one.name.clone(), render_cluster(call, one))).collect();
    call.paginate("DBClusters", "DBCluster", all)
}

fn engine_mode(cluster: &DbCluster) -> &'static str {
    if cluster.multi_master { "multimaster" } else { "provisioned" }
}

/// Builds the response of an action that changed a cluster.
fn cluster_response(call: &mut ApiCall<'_>, name: &str) -> Result<Xml, ApiError> {
    let cluster = call.cluster(name)?;
    Ok(Xml::default().element("DBCluster", &render_cluster(call, &cluster)))
}

pub(crate) fn render_cluster(call: &mut ApiCall<'_>, cluster: &DbCluster) -> Xml {
    let name = &cluster.name;
    let stored = call.cluster_metadata(cluster).clone();
    let failing =
        cluster.state == ResourceState::Available && call.event_tracker.is_failing_over(call.now, name);
    let xml = Xml::default()
        .text_element("DBClusterIdentifier", name)
        .text_element("DBClusterArn", call.arn("cluster", name))
        .text_element("DbClusterResourceId", stored.resource_id("cluster", name))
        .text_element("Status", if failing { "failing-over" } else { cluster.state.as_str() })
        .text_element("Engine", ENGINE)
        .text_element("EngineVersion", engine::cluster_version(&stored.attributes))
        .text_element("EngineMode", engine_mode(cluster))
        .text_element("MasterUsername", &cluster.user)
        .text_element("Port", cluster.port)
        .optional_element("Endpoint", cluster.endpoint.as_ref().map(|host| call.host(host)))
        .optional_element("ReaderEndpoint", cluster.reader.as_ref().map(|host| call.host(host)))
        .text_element("MultiAZ", cluster.instances.len() > 1)
        .text_element("ClusterCreateTime", stored.created)
        .optional_element(CLONE_GROUP, stored.attributes.get(CLONE_GROUP))
        .text_element("HttpEndpointEnabled", is_data_api_enabled(&stored))
        .text_element(deletion_protection::FIELD, deletion_protection::is_enabled(call.metadata, cluster))
        .text_element("DBClusterParameterGroup", GroupKind::Cluster.group_of(&stored, &stored))
        .string_list("CustomEndpoints", "member", cluster.custom_endpoints.values().cloned());
    let zones = stored.attributes.string_list("AvailabilityZones.AvailabilityZone");
    let zones = if zones.is_empty() { (0..3).map(|zone| zone_name(call, zone)).collect() } else { zones };
    let mut echoed = stored.attributes.clone();
    // The key is part of `MasterUserSecret`.
    echoed.remove(SECRET_KEY_FIELD);
    xml.string_list("AvailabilityZones", "AvailabilityZone", zones)
        .append(&Resource::Cluster.render(&echoed, &DEFAULTS))
        .append(&cluster_settings::render(&stored.attributes))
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

/// Renders `MasterUserSecret` if the cluster's password is managed as a secret.
fn secret(call: &ApiCall<'_>, cluster: &str, stored: &ResourceMetadata) -> Xml {
    let Some(arn) = secrets::managed_secret_arn(call, cluster) else { return Xml::default() };
    let key = stored.attributes.get(SECRET_KEY_FIELD).unwrap_or("alias/aws/secretsmanager");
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

/// Checks the engine and the groups that a request names.
fn check_references(call: &ApiCall<'_>) -> Result<(), ApiError> {
    engine::check_request(call.fields)?;
    subnet_groups::check_reference(call)?;
    GroupKind::Cluster.check_reference(call, GroupKind::Cluster.name_field())
}

pub(crate) fn create_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let fields = call.fields;
    fields.required("Engine")?;
    engine::check_request(fields)?;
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
    if user == RESERVED_USER {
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
    let mut attributes = RequestFields::default();
    attributes.merge_from(fields, &["DatabaseName"]);
    let (requested, stored) = prepare_cluster(call, &attributes, user.clone())?;
    let database = fields.get("DatabaseName").map(str::to_owned);
    let new = NewCluster { multi_master, password: Some(password.clone()), database, ..requested };
    let name = create_cluster_and_metadata(call, new, stored)?;
    if managed {
        secrets::store_managed_password(call, &name, &user, &password);
    }
    cluster_response(call, &name)
}

/// Creates a cluster from a snapshot or another cluster.
pub(crate) fn create_cluster_from_source(
    call: &mut ApiCall<'_>,
    from: RestoreSource,
    source_metadata: &ResourceMetadata,
    user: String,
    clone_group: Option<&str>,
) -> Result<Xml, ApiError> {
    require_value(call, "EngineMode", "provisioned", "a restored cluster has a single writer")?;
    let mut attributes = RequestFields::default();
    attributes.merge_from(&source_metadata.attributes, &INHERITED_FIELDS);
    if let Some(group) = clone_group {
        attributes.set(CLONE_GROUP, group);
    }
    let (requested, stored) = prepare_cluster(call, &attributes, user)?;
    engine::is_major_upgrade(&attributes, &stored.attributes)?;
    let name = create_cluster_and_metadata(call, NewCluster { from: Some(from), ..requested }, stored)?;
    cluster_response(call, &name)
}

/// Validates the settings that all requests for a new cluster have. Returns the cluster and its metadata, in which
/// the request overrides `attributes`.
fn prepare_cluster(
    call: &ApiCall<'_>,
    attributes: &RequestFields,
    user: String,
) -> Result<(NewCluster, ResourceMetadata), ApiError> {
    let name = validate_new_name(call)?;
    check_references(call)?;
    let mut attributes = cluster_settings::merge_request(attributes, call.fields)?;
    attributes.merge_from(call.fields, &[backtrack::WINDOW_FIELD]);
    let mut stored = ResourceMetadata { created: call.now, attributes, ..ResourceMetadata::default() };
    let parameters = server_parameters::derive(call.metadata, &stored, &[])?.values;
    stored.applied_variables = Some(parameters.clone());
    let new = NewCluster {
        name,
        multi_master: false,
        user,
        password: None,
        database: None,
        parameters,
        port: port(call)?,
        backtrack_window: backtrack::requested_window_seconds(call)?,
        deletion_protection: call.fields.flag(deletion_protection::FIELD)?,
        auto_pause: cluster_settings::auto_pause(&stored.attributes),
        from: None,
    };
    Ok((new, stored))
}

/// Creates the cluster on Kubernetes or in the playground, and stores its metadata and tags. Returns the
/// cluster's name.
fn create_cluster_and_metadata(
    call: &mut ApiCall<'_>,
    new: NewCluster,
    stored: ResourceMetadata,
) -> Result<String, ApiError> {
    let name = new.name.clone();
    call.platform.create(new).map_err(ApiError::invalid_value)?;
    call.metadata.clusters.insert(name.clone(), stored);
    call.store_request_tags("cluster", &name);
    if let Ok(created) = call.cluster(&name) {
        deletion_protection::apply_request(call, &created)?;
    }
    Ok(name)
}

/// Fails if the request gives a field any other value than the only possible one.
pub(crate) fn require_value(
    call: &ApiCall<'_>,
    field: &str,
    value: &str,
    reason: &str,
) -> Result<(), ApiError> {
    match call
        .fields
        .get(field)
        .filter(|requested| *requested != "0" && !requested.eq_ignore_ascii_case(value))
    {
        Some(requested) => {
            Err(ApiError::invalid_combination(format!("{field} must be {value}, not {requested}: {reason}.")))
        }
        None => Ok(()),
    }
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
    let rename =
        "a cluster cannot be renamed, because its endpoints and volumes have its name; clone it instead";
    require_value(call, "NewDBClusterIdentifier", &cluster.name, rename)?;
    require_value(call, "Port", &cluster.port.to_string(), "the port is fixed when the cluster is created")?;
    require_value(
        call,
        "EngineMode",
        engine_mode(&cluster),
        "the mode is fixed when the cluster is created",
    )?;
    check_references(call)?;
    GroupKind::Instance.check_reference(call, INSTANCE_GROUP_FIELD)?;
    let before = attributes_mut(call, &cluster).clone();
    let attributes = cluster_settings::merge_request(&before, call.fields)?;
    if engine::is_major_upgrade(&before, &attributes)? {
        check_can_upgrade(call, &cluster)?;
    }
    let window = backtrack::changed_window(call, &cluster)?;

    // Each step stores its own setting, so that the metadata stays true if a later step fails.
    change_password(call, &cluster)?;
    deletion_protection::apply_request(call, &cluster)?;
    if let Some(seconds) = window {
        call.platform.set_backtrack_window(&cluster.name, seconds).map_err(ApiError::not_applied)?;
        attributes_mut(call, &cluster).set(backtrack::WINDOW_FIELD, &seconds.to_string());
    }
    let auto_pause = cluster_settings::auto_pause(&attributes);
    if cluster_settings::has_scaling(call.fields)
        && auto_pause.or(cluster_settings::auto_pause(&before)).is_some()
    {
        call.platform.set_auto_pause(&cluster.name, auto_pause).map_err(ApiError::not_applied)?;
        attributes_mut(call, &cluster).merge_from(&attributes, &["ServerlessV2ScalingConfiguration"]);
    }
    store_settings_and_apply_parameters(call, &cluster)?;
    cluster_response(call, &cluster.name)
}

/// Only a running instance can tell whether the prechecks pass.
fn check_can_upgrade(call: &ApiCall<'_>, cluster: &DbCluster) -> Result<(), ApiError> {
    if call.fields.flag("AllowMajorVersionUpgrade")? != Some(true) {
        return Err(ApiError::invalid_combination("A new major version requires AllowMajorVersionUpgrade."));
    }
    let is_resuming = call.platform.resume_if_paused(&cluster.name).map_err(ApiError::not_applied)?;
    let has_instance = cluster.instances.iter().any(|instance| instance.state == ResourceState::Available);
    if is_resuming || !has_instance || cluster.state != ResourceState::Available {
        let text = "A major version upgrade needs a running instance for its prechecks. Try again when one is available.";
        return Err(ApiError::invalid_cluster_state(text));
    }
    Ok(())
}

fn attributes_mut<'a>(call: &'a mut ApiCall<'_>, cluster: &DbCluster) -> &'a mut RequestFields {
    &mut call.cluster_metadata(cluster).attributes
}

/// Stores the settings of a `ModifyDBCluster` request, unless the cluster rejects the resulting server variables.
fn store_settings_and_apply_parameters(call: &mut ApiCall<'_>, cluster: &DbCluster) -> Result<(), ApiError> {
    let (request, members) = (call.fields, server_parameters::members(cluster));
    let before = (call.metadata.clusters.clone(), call.metadata.instances.clone());
    let attributes = attributes_mut(call, cluster);
    *attributes = cluster_settings::merge_request(attributes, request)?;
    if let Some(group) = request.get(INSTANCE_GROUP_FIELD) {
        for instance in &members {
            let stored = call.metadata.instances.entry(instance.clone()).or_default();
            stored.attributes.set(GroupKind::Instance.name_field(), group);
        }
    }
    let applied = match request.get(GroupKind::Cluster.name_field()) {
        Some(_) => server_parameters::apply(call, cluster, &members),
        None => server_parameters::apply_if_changed(call, cluster, &members),
    };
    if applied.is_err() {
        (call.metadata.clusters, call.metadata.instances) = before;
        // A cluster that still had the version would start the upgrade as soon as its prechecks pass.
        if request.get("EngineVersion").is_some()
            && let Err(error) = server_parameters::apply(call, cluster, &members)
        {
            tracing::warn!(cluster = cluster.name, %error, "failed to withdraw the engine version");
        }
    }
    applied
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

pub(crate) fn delete_cluster(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    let name = cluster.name.clone();
    deployments::require_no_switchover(call.metadata, &name)?;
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
