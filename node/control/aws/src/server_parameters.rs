//! Derives a cluster's server variables from its parameter groups and settings, and applies them.
//!
//! All instances of a cluster have the same variables. A value from a DB parameter group therefore applies only if
//! the group of every instance has it, and formulas use the smallest instance class.

use std::collections::BTreeMap;

use crate::call_context::ApiCall;
use crate::cluster_settings::{self, WRITE_FORWARDING_FIELD};
use crate::engine::{self, ClassSize, DEFAULT_SIZE, MajorVersion, SERVERLESS_CLASS, V8_0, VERSION_VARIABLE};
use crate::error::ApiError;
use crate::formulas;
use crate::metadata::{ApiMetadata, GroupParameter, ResourceMetadata};
use crate::parameter_groups::GroupKind;
use crate::platform::{ClusterParameters, DbCluster, ResourceState};

const WRITE_FORWARDING_VARIABLE: &str = "borealis_local_write_forwarding";
/// RDS parameter values that describe what the server does anyway, and that MySQL would not accept.
const IMPLICIT_VALUES: [(&str, &str); 2] = [("binlog_format", "OFF"), ("read_only", "{TrueIfReplica}")];

/// Converts a group's parameter to a server variable and its value. Returns `None` if the parameter needs no
/// variable.
pub(crate) fn to_variable(
    parameter: &str,
    value: &str,
    size: ClassSize,
) -> Result<Option<(String, String)>, ApiError> {
    // RDS spells some parameters like command-line options, such as `gtid-mode`.
    let name = parameter.replace('-', "_");
    if IMPLICIT_VALUES.iter().any(|implicit| implicit.0 == name && implicit.1.eq_ignore_ascii_case(value)) {
        return Ok(None);
    }
    if !formulas::is_formula(value) {
        return Ok(Some((name, value.to_owned())));
    }
    let invalid = |reason| {
        ApiError::invalid_value(format!("Invalid parameter value: {value} for: {parameter}: {reason}"))
    };
    Ok(Some((name, formulas::evaluate(value, size).map_err(invalid)?)))
}

/// Returns the names of the instances that are not being deleted.
pub(crate) fn members(cluster: &DbCluster) -> Vec<String> {
    let remaining = cluster.instances.iter().filter(|instance| instance.state != ResourceState::Deleting);
    remaining.map(|instance| instance.name.clone()).collect()
}

fn instance_parameters(metadata: &ApiMetadata, instance: &str) -> BTreeMap<String, GroupParameter> {
    let stored = metadata.instances.get(instance);
    stored.map(|stored| GroupKind::Instance.parameters_of(metadata, stored)).unwrap_or_default()
}

/// Returns the parameters that have the same value in the DB parameter groups of all the instances.
fn shared_parameters(metadata: &ApiMetadata, instances: &[String]) -> BTreeMap<String, GroupParameter> {
    let mut groups = instances.iter().map(|instance| instance_parameters(metadata, instance));
    let mut shared = groups.next().unwrap_or_default();
    for group in groups {
        shared.retain(|name, parameter| group.get(name).is_some_and(|other| other.value == parameter.value));
    }
    shared
}

/// Returns the `ParameterApplyStatus` of an instance's DB parameter group.
pub(crate) fn apply_status(metadata: &ApiMetadata, cluster: &DbCluster, instance: &str) -> &'static str {
    let (own, members) = (instance_parameters(metadata, instance), members(cluster));
    let is_pending = metadata.instances.get(instance).is_some_and(|stored| stored.pending_reboot);
    if members.len() > 1 && shared_parameters(metadata, &members).len() < own.len() {
        "failed-to-apply"
    } else if is_pending && !own.is_empty() {
        "pending-reboot"
    } else {
        "in-sync"
    }
}

fn smallest_size(metadata: &ApiMetadata, cluster: &ResourceMetadata, instances: &[String]) -> ClassSize {
    let classes = engine::provisioned_classes();
    let size =
        |instance: &String| match metadata.instances.get(instance)?.attributes.get("DBInstanceClass")? {
            SERVERLESS_CLASS => cluster_settings::serverless_size(&cluster.attributes),
            class => classes.iter().find(|(name, _)| name == class).map(|(_, size)| *size),
        };
    instances.iter().map(|instance| size(instance).unwrap_or(DEFAULT_SIZE)).min().unwrap_or(DEFAULT_SIZE)
}

/// Returns the server variables of a cluster that has these instances.
pub(crate) fn derive(
    metadata: &ApiMetadata,
    cluster: &ResourceMetadata,
    instances: &[String],
) -> Result<ClusterParameters, ApiError> {
    let major = MajorVersion::of_cluster(&cluster.attributes);
    GroupKind::Cluster.check_family(metadata, cluster, major)?;
    for instance in instances.iter().filter_map(|name| metadata.instances.get(name)) {
        GroupKind::Instance.check_family(metadata, instance, major)?;
    }
    let mut parameters = GroupKind::Cluster.parameters_of(metadata, cluster);
    parameters.extend(shared_parameters(metadata, instances));
    let (mut variables, size) = (ClusterParameters::default(), smallest_size(metadata, cluster, instances));
    for (parameter, GroupParameter { value, method }) in parameters {
        let Some((name, value)) = to_variable(&parameter, &value, size)? else { continue };
        if method == "pending-reboot" {
            variables.pending_reboot.insert(name.clone());
        }
        variables.values.insert(name, value);
    }
    if major != V8_0 {
        variables.values.insert(VERSION_VARIABLE.to_owned(), major.name.to_owned());
    }
    if let Some(enabled) = cluster.attributes.flag(WRITE_FORWARDING_FIELD)? {
        let value = if enabled { "ON" } else { "OFF" };
        variables.values.insert(WRITE_FORWARDING_VARIABLE.to_owned(), value.to_owned());
    }
    Ok(variables)
}

/// Like [`apply`], but leaves the cluster alone if this API has already applied the same values. That preserves
/// the variables of a cluster that is configured outside this API.
pub(crate) fn apply_if_changed(
    call: &mut ApiCall<'_>,
    cluster: &DbCluster,
    instances: &[String],
) -> Result<(), ApiError> {
    let stored = call.cluster_metadata(cluster).clone();
    let applied = stored.applied_variables.clone().unwrap_or_else(|| {
        let group = GroupKind::Cluster.parameters_of(call.metadata, &stored);
        let version = cluster.engine_version.clone().map(|version| (VERSION_VARIABLE.to_owned(), version));
        group.into_iter().map(|(name, parameter)| (name, parameter.value)).chain(version).collect()
    });
    if derive(call.metadata, &stored, instances)?.values == applied {
        return Ok(());
    }
    apply(call, cluster, instances)
}

/// Applies the variables that the cluster needs for `instances`, and records whether its current instances need a
/// reboot.
pub(crate) fn apply(
    call: &mut ApiCall<'_>,
    cluster: &DbCluster,
    instances: &[String],
) -> Result<(), ApiError> {
    let stored = call.cluster_metadata(cluster).clone();
    let (mut variables, running) = (derive(call.metadata, &stored, instances)?, members(cluster));
    if running.is_empty() {
        variables.pending_reboot.clear();
    }
    let waiting = call
        .platform
        .apply_parameters(&cluster.name, Some(&variables), &BTreeMap::new())
        .map_err(ApiError::not_applied)?;
    call.metadata.clusters.entry(cluster.name.clone()).or_default().applied_variables =
        Some(variables.values);
    // An upgrade does not wait for a reboot.
    let is_upgrade = waiting.iter().any(|name| name == VERSION_VARIABLE);
    for instance in running {
        let has_restarted = is_upgrade && call.platform.restart_instance(&cluster.name, &instance).is_ok();
        call.metadata.instances.entry(instance).or_default().pending_reboot =
            !waiting.is_empty() && !has_restarted;
    }
    Ok(())
}

/// Makes a cluster's variables follow a change that cannot fail any more. The next change retries after an error.
pub(crate) fn apply_or_warn(call: &mut ApiCall<'_>, cluster: &DbCluster, instances: &[String]) {
    if let Err(error) = apply_if_changed(call, cluster, instances) {
        tracing::warn!(cluster = cluster.name, %error, "failed to update the cluster's parameters");
    }
}
