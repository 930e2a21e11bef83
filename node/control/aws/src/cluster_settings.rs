//! Cluster settings that need more than a stored value: Serverless v2 scaling, log exports, IAM roles and the
//! activity stream.

use std::time::Duration;

use crate::call_context::ApiCall;
use crate::engine::ClassSize;
use crate::error::ApiError;
use crate::field_policy::Resource;
use crate::query_fields::RequestFields;
use crate::xml::Xml;

/// Request field that enables the Data API.
pub(crate) const HTTP_ENDPOINT_FIELD: &str = "EnableHttpEndpoint";
/// Request field that lets readers forward writes to the writer.
pub(crate) const WRITE_FORWARDING_FIELD: &str = "EnableLocalWriteForwarding";
pub(crate) const SECURITY_GROUPS: &str = "VpcSecurityGroupIds.VpcSecurityGroupId";
/// Fields that take effect and are stored unchanged.
const EFFECTIVE_FIELDS: [&str; 4] =
    ["DBClusterParameterGroupName", "EngineVersion", HTTP_ENDPOINT_FIELD, WRITE_FORWARDING_FIELD];

const MIN_CAPACITY: &str = "ServerlessV2ScalingConfiguration.MinCapacity";
const MAX_CAPACITY: &str = "ServerlessV2ScalingConfiguration.MaxCapacity";
const PAUSE_SECONDS: &str = "ServerlessV2ScalingConfiguration.SecondsUntilAutoPause";
const PAUSE_SECONDS_DEFAULT: u32 = 300;
const PAUSE_SECONDS_MAX: u32 = 86_400;
/// Capacities are counted in halves of an Aurora capacity unit (ACU), each of which stands for 1 GiB of memory.
const HALF_UNITS_MAX: u32 = 512;

const LOG_EXPORTS: &str = "EnableCloudwatchLogsExports.member";
const LOG_TYPES: [&str; 6] = ["audit", "error", "general", "iam-db-auth-error", "instance", "slowquery"];
const ROLES: &str = "AssociatedRoles.DBClusterAssociatedRole";
/// Names of the stored attributes and response elements of a started activity stream.
const STREAM_ATTRIBUTES: [&str; 3] =
    ["ActivityStreamMode", "ActivityStreamKmsKeyId", "ActivityStreamKinesisStreamName"];

/// Validates the settings in a request, and returns a cluster's attributes with these settings applied.
pub(crate) fn merge_request(
    before: &RequestFields,
    request: &RequestFields,
) -> Result<RequestFields, ApiError> {
    request.number("BackupRetentionPeriod", 1, 35)?;
    let mut attributes = before.clone();
    Resource::Cluster.store(&mut attributes, request);
    attributes.merge_from(request, &EFFECTIVE_FIELDS);
    merge_log_exports(&mut attributes, request)?;
    merge_scaling(&mut attributes, request)?;
    Ok(attributes)
}

fn merge_log_exports(attributes: &mut RequestFields, request: &RequestFields) -> Result<(), ApiError> {
    const CHANGES: &str = "CloudwatchLogsExportConfiguration";
    let [enabled, disabled] =
        ["Enable", "Disable"].map(|verb| request.string_list(&format!("{CHANGES}.{verb}LogTypes.member")));
    let mut requested = request.string_list(LOG_EXPORTS).into_iter().chain(enabled.clone());
    if let Some(unknown) = requested.find(|log| !LOG_TYPES.contains(&log.as_str())) {
        let text = format!("You cannot use the log type '{unknown}'. Valid types: {}.", LOG_TYPES.join(", "));
        return Err(ApiError::invalid_combination(text));
    }
    let mut logs = attributes.string_list(LOG_EXPORTS);
    logs.retain(|log| !disabled.contains(log) && !enabled.contains(log));
    attributes.set_string_list(LOG_EXPORTS, logs.into_iter().chain(enabled));
    attributes.remove(CHANGES);
    Ok(())
}

/// Returns a capacity in half units. Fails if it is not between `least` half units and the maximum.
fn half_units(attributes: &RequestFields, field: &str, least: u32) -> Result<u32, ApiError> {
    let text = attributes.required(field)?;
    let doubled = text.parse::<f64>().ok().map(|units| units * 2.0);
    (least..=HALF_UNITS_MAX).find(|halves| Some(f64::from(*halves)) == doubled).ok_or_else(|| {
        ApiError::invalid_value(format!(
            "Invalid value {text} for {field}. Must be a multiple of 0.5 between {} and {}",
            least / 2,
            HALF_UNITS_MAX / 2
        ))
    })
}

/// Returns whether a request changes the Serverless v2 scaling configuration.
pub(crate) fn has_scaling(request: &RequestFields) -> bool {
    [MIN_CAPACITY, MAX_CAPACITY, PAUSE_SECONDS].iter().any(|field| request.get(field).is_some())
}

/// Merges the scaling configuration. Members that the request omits keep their values.
fn merge_scaling(attributes: &mut RequestFields, request: &RequestFields) -> Result<(), ApiError> {
    if !has_scaling(request) {
        return Ok(());
    }
    for field in [MIN_CAPACITY, MAX_CAPACITY, PAUSE_SECONDS] {
        if let Some(value) = request.get(field) {
            attributes.set(field, value);
        }
    }
    let (min, max) = (half_units(attributes, MIN_CAPACITY, 0)?, half_units(attributes, MAX_CAPACITY, 2)?);
    if min > max {
        return Err(ApiError::invalid_value("MinCapacity must not be greater than MaxCapacity."));
    }
    let has_seconds = request.number(PAUSE_SECONDS, PAUSE_SECONDS_DEFAULT, PAUSE_SECONDS_MAX)?.is_some();
    if min > 0 {
        if has_seconds {
            let text = "SecondsUntilAutoPause can only be specified when minimum capacity is 0.";
            return Err(ApiError::invalid_value(text));
        }
        attributes.remove(PAUSE_SECONDS);
    }
    Ok(())
}

/// Returns how long a cluster must be idle before it pauses, or `None` if it never pauses.
pub(crate) fn auto_pause(attributes: &RequestFields) -> Option<Duration> {
    let seconds = attributes.number(PAUSE_SECONDS, PAUSE_SECONDS_DEFAULT, PAUSE_SECONDS_MAX).ok().flatten();
    (half_units(attributes, MIN_CAPACITY, 0) == Ok(0))
        .then(|| Duration::from_secs(seconds.unwrap_or(PAUSE_SECONDS_DEFAULT).into()))
}

/// Returns the size of a serverless instance at the cluster's maximum capacity.
pub(crate) fn serverless_size(attributes: &RequestFields) -> Option<ClassSize> {
    let memory_gib = half_units(attributes, MAX_CAPACITY, 1).ok()?;
    Some(ClassSize { memory_gib, vcpus: memory_gib.div_ceil(8) })
}

/// Renders the settings that a cluster's instances also report.
pub(crate) fn render_shared(attributes: &RequestFields) -> Xml {
    let group = |id| Xml::default().text_element("VpcSecurityGroupId", id).text_element("Status", "active");
    let groups = attributes.string_list(SECURITY_GROUPS).into_iter().map(group);
    Xml::default().list("VpcSecurityGroups", "VpcSecurityGroupMembership", groups).string_list(
        "EnabledCloudwatchLogsExports",
        "member",
        attributes.string_list(LOG_EXPORTS),
    )
}

pub(crate) fn render(attributes: &RequestFields) -> Xml {
    let role = |role: RequestFields| {
        Xml::default()
            .optional_element("RoleArn", role.get("RoleArn"))
            .optional_element("FeatureName", role.get("FeatureName"))
            .text_element("Status", "ACTIVE")
    };
    let forwarding =
        attributes.get(WRITE_FORWARDING_FIELD).map(|on| if on == "true" { "enabled" } else { "disabled" });
    let mut xml = render_shared(attributes)
        .list("AssociatedRoles", "DBClusterRole", attributes.members(ROLES).into_iter().map(role))
        .optional_element("LocalWriteForwardingStatus", forwarding)
        .text_element(
            "ActivityStreamStatus",
            if has_activity_stream(attributes) { "started" } else { "stopped" },
        );
    for name in STREAM_ATTRIBUTES {
        xml = xml.optional_element(name, attributes.get(name));
    }
    if !has_scaling(attributes) {
        return xml;
    }
    let scaling = Xml::default()
        .optional_element("MinCapacity", attributes.get(MIN_CAPACITY))
        .optional_element("MaxCapacity", attributes.get(MAX_CAPACITY))
        .optional_element("SecondsUntilAutoPause", auto_pause(attributes).map(|idle| idle.as_secs()));
    xml.element("ServerlessV2ScalingConfiguration", &scaling)
}

pub(crate) fn add_role(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (cluster, arn) = (call.requested_cluster()?.name, call.fields.required("RoleArn")?);
    let attributes = &mut call.metadata.clusters.entry(cluster.clone()).or_default().attributes;
    let mut roles = attributes.members(ROLES);
    if roles.iter().any(|role| role.get("RoleArn") == Some(arn)) {
        let text = format!("Role {arn} is already associated with DB cluster {cluster}.");
        return Err(ApiError::new("DBClusterRoleAlreadyExists", text));
    }
    let mut role = RequestFields::default();
    role.merge_from(call.fields, &["RoleArn", "FeatureName"]);
    roles.push(role);
    attributes.set_members(ROLES, roles);
    Ok(Xml::default())
}

pub(crate) fn remove_role(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (cluster, arn) = (call.requested_cluster()?.name, call.fields.required("RoleArn")?);
    let feature = call.fields.get("FeatureName");
    let attributes = &mut call.metadata.clusters.entry(cluster.clone()).or_default().attributes;
    let mut roles = attributes.members(ROLES);
    let is_requested = |role: &RequestFields| {
        role.get("RoleArn") == Some(arn) && (feature.is_none() || role.get("FeatureName") == feature)
    };
    let Some(index) = roles.iter().position(is_requested) else {
        let text = format!("Role {arn} is not associated with DB cluster {cluster}.");
        return Err(ApiError::new("DBClusterRoleNotFound", text));
    };
    roles.remove(index);
    attributes.set_members(ROLES, roles);
    Ok(Xml::default())
}

fn has_activity_stream(attributes: &RequestFields) -> bool {
    attributes.get(STREAM_ATTRIBUTES[0]).is_some()
}

pub(crate) fn start_activity_stream(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.cluster(&call.fields.identifier("ResourceArn")?)?.name;
    let (mode, key) = (call.fields.required("Mode")?, call.fields.required("KmsKeyId")?);
    let stored = call.metadata.clusters.entry(cluster.clone()).or_default();
    if has_activity_stream(&stored.attributes) {
        let text = format!("The activity stream of DB cluster {cluster} is already started.");
        return Err(ApiError::invalid_cluster_state(text));
    }
    let stream = format!("aws-rds-das-{}", stored.resource_id("cluster", &cluster));
    for (name, value) in STREAM_ATTRIBUTES.into_iter().zip([mode, key, stream.as_str()]) {
        stored.attributes.set(name, value);
    }
    Ok(Xml::default()
        .text_element("KmsKeyId", key)
        .text_element("KinesisStreamName", stream)
        .text_element("Status", "started")
        .text_element("Mode", mode))
}

pub(crate) fn stop_activity_stream(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.cluster(&call.fields.identifier("ResourceArn")?)?.name;
    let attributes = &mut call.metadata.clusters.entry(cluster.clone()).or_default().attributes;
    if !has_activity_stream(attributes) {
        let text = format!("The activity stream of DB cluster {cluster} is not started.");
        return Err(ApiError::invalid_cluster_state(text));
    }
    let [_, key, stream] = STREAM_ATTRIBUTES.map(|name| attributes.get(name));
    let response = Xml::default()
        .optional_element("KmsKeyId", key)
        .optional_element("KinesisStreamName", stream)
        .text_element("Status", "stopped");
    STREAM_ATTRIBUTES.iter().for_each(|name| attributes.remove(name));
    Ok(response)
}
