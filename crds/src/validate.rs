//! Validates a manifest and turns it into a [`ValidatedCluster`]. The error messages are the same as the API
//! server's ([`crate::rules`]).
//!
//! [`validate_change`] checks the immutable fields, such as the mode.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::backup::{ObjectStoreBackup, VolumeSnapshotsSpec};
use crate::bootstrap::{BootstrapSpec, RecoverySource, SourceCluster};
use crate::cluster::{
    API_VERSION, AuroraClusterSpec, ClusterMode, CredentialsSpec, ENGINE_VERSION_PARAMETER, KIND,
    MaintenanceSpec, PodTemplate, ServiceSpec, StorageSpec,
};
use crate::endpoints::{CustomEndpoint, validate_endpoints};
use crate::maintenance::MaintenanceWindow;
use crate::manifest::AuroraClusterManifest;
use crate::names::ClusterName;
use crate::node_ports;
use crate::pod_settings;
use crate::quantity::parse_quantity;
use crate::realism::{RealismSpec, SINGLE_MASTER_PARAMETERS};
use crate::replication::ValidatedReplication;
use crate::rules;
use crate::setup::SetupSpec;
use crate::snapshots::Schedule;
use crate::tls::{NodeTlsMode, TlsMode, TlsSpec};

/// A validation error in a manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct SpecError {
    /// Path of the invalid field, such as `spec.instances`.
    pub field: String,
    /// A message that says which values are allowed.
    pub message: String,
}

impl fmt::Display for SpecError {
    /// Writes the field's path and the error message. If the message itself starts with the field's name, as
    /// the messages of the CEL rules do, the name is not repeated.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SpecError { field, message } = self;
        let mut segment_starts = std::iter::once(0).chain(field.match_indices('.').map(|(dot, _)| dot + 1));
        let is_repeated = |start: &usize| {
            message.strip_prefix(&field[*start..]).is_some_and(|rest| rest.starts_with([' ', '.']))
        };
        match segment_starts.find(is_repeated) {
            Some(start) => write!(f, "{}{message}", &field[..start]),
            None => write!(f, "{field}: {message}"),
        }
    }
}

impl SpecError {
    pub(crate) fn new(field: impl Into<String>, message: impl Into<String>) -> SpecError {
        SpecError { field: field.into(), message: message.into() }
    }
}

/// A cluster spec that has passed validation, with defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidatedCluster {
    /// The cluster's name, from `metadata.name`.
    pub name: ClusterName,
    /// Single-master or multi-master.
    pub mode: ClusterMode,
    /// The pods' image, if the spec sets one.
    pub image: Option<String>,
    /// The maintenance window for automatic upgrades; `None` if they are disabled.
    pub auto_upgrade: Option<MaintenanceWindow>,
    /// Whether all pods should be stopped.
    pub hibernated: bool,
    /// How long the cluster must be idle before it pauses; `None` if auto-pause is disabled.
    pub auto_pause: Option<Duration>,
    /// The minimum time that a resume from auto-pause takes.
    pub resume_delay: Duration,
    /// Whether the API server should reject deletion of the resource.
    pub deletion_protection: bool,
    /// Whether the PersistentVolumeClaims are deleted with the resource.
    pub delete_volumes: bool,
    /// The backtrack window; `None` if the spec does not set one.
    pub backtrack_window: Option<Duration>,
    /// The source cluster, if this cluster is bootstrapped from another one.
    pub begins_from: Option<SourceCluster>,
    /// The backup or VolumeSnapshot, if this cluster is bootstrapped from one.
    pub recovers: Option<RecoverySource>,
    /// The source of inbound replication, if the spec has one.
    pub replication: Option<ValidatedReplication>,
    /// The backup to object storage, if configured.
    pub backup: Option<ObjectStoreBackup>,
    /// The schedule for automatic snapshots, if configured.
    pub snapshots: Option<Schedule>,
    /// The settings for VolumeSnapshots, if they are enabled.
    pub volume_snapshots: Option<VolumeSnapshotsSpec>,
    /// Number of instances, 1 to 16.
    pub instances: u16,
    /// Number of storage nodes, 3 or 6.
    pub storage_nodes: u8,
    /// Size of a storage node's volume, as a Kubernetes quantity.
    pub storage_size: String,
    /// Storage class of the volumes.
    pub storage_class: Option<String>,
    /// Size of the archive's volume.
    pub archive_size: String,
    /// The database created at first start.
    pub database: String,
    /// The import, databases, users and scripts, which the operator applies with SQL.
    pub setup: SetupSpec,
    /// Name of the Secret with user name and password.
    pub secret_name: String,
    /// The server variables as strings, including those derived from [`crate::realism`].
    pub parameters: BTreeMap<String, String>,
    /// The TLS mode between nodes, if the spec sets one.
    pub between_nodes: Option<NodeTlsMode>,
    /// Settings for the endpoint Services.
    pub service: ServiceSpec,
    /// The validated custom endpoints.
    pub endpoints: Vec<CustomEndpoint>,
    /// Overrides for the instance pods.
    pub instance_template: PodTemplate,
    /// Overrides for the storage pods.
    pub storage_template: PodTemplate,
    tiers: BTreeMap<u16, u8>,
}

/// Retention of the archive if backups are configured but `backtrackWindow` is not.
const DEFAULT_BACKUP_WINDOW: Duration = Duration::from_hours(24);

impl ValidatedCluster {
    /// Returns the effective backtrack window, or `None` if the cluster has no archive.
    pub fn effective_backtrack_window(&self) -> Option<Duration> {
        let requested = self.backtrack_window.filter(|window| !window.is_zero());
        let has_backups =
            self.backup.is_some() || self.snapshots.is_some() || self.volume_snapshots.is_some();
        requested.or(has_backups.then_some(DEFAULT_BACKUP_WINDOW))
    }

    /// Returns an instance's promotion tier, from 0 (first) to 15 (last). The default is 1.
    pub fn tier(&self, ordinal: u16) -> u8 {
        self.tiers.get(&ordinal).copied().unwrap_or(1)
    }

    /// Returns the explicitly configured tiers by ordinal, including ordinals beyond the current number of
    /// instances.
    pub fn tiers(&self) -> impl Iterator<Item = (u16, u8)> + '_ {
        self.tiers.iter().map(|(ordinal, tier)| (*ordinal, *tier))
    }
}

/// Validates a manifest.
///
/// # Errors
///
/// Returns all validation errors, not only the first.
pub fn validate(manifest: &AuroraClusterManifest) -> Result<ValidatedCluster, Vec<SpecError>> {
    let mut errors = Vec::new();
    if manifest.api_version != API_VERSION {
        errors.push(SpecError::new("apiVersion", format!("apiVersion must be {API_VERSION}")));
    }
    if manifest.kind != KIND {
        errors.push(SpecError::new("kind", format!("kind must be {KIND}")));
    }
    match validate_spec(&manifest.metadata.name, &manifest.spec) {
        Ok(cluster) if errors.is_empty() => Ok(cluster),
        Ok(_) => Err(errors),
        Err(more) => {
            errors.extend(more);
            Err(errors)
        }
    }
}

/// Validates a cluster's name and spec.
///
/// # Errors
///
/// Returns all validation errors, not only the first.
pub fn validate_spec(name: &str, spec: &AuroraClusterSpec) -> Result<ValidatedCluster, Vec<SpecError>> {
    // Destructured exhaustively, so that a new field must be handled here.
    let AuroraClusterSpec {
        mode,
        engine_version,
        image,
        maintenance,
        hibernated,
        auto_pause,
        deletion_protection,
        delete_volumes,
        backtrack_window,
        bootstrap,
        replication,
        backup,
        instances,
        promotion_tiers,
        storage: StorageSpec { nodes, size, storage_class_name, archive_size },
        database,
        databases: _,
        users: _,
        credentials: CredentialsSpec { secret_name },
        parameters,
        realism,
        tls: TlsSpec { mode: TlsMode::Disabled, between_nodes },
        service,
        endpoints,
        instance_template,
        storage_template,
    } = spec;
    let mut errors = Vec::new();
    let mut require = |allowed: bool, field: &str, message: &str| {
        if !allowed {
            errors.push(SpecError::new(field, message));
        }
    };
    // If the cluster name is invalid, skip the checks that depend on it, so that one mistake gives one error.
    let valid_name = Some(name).filter(|name| ClusterName::is_valid(name));
    require(valid_name.is_some(), "metadata.name", rules::NAME);
    require(valid_name.is_none_or(|name| !name.ends_with("-storage")), "metadata.name", rules::NAME_SUFFIX);
    require((1..=rules::INSTANCES_MAX).contains(instances), "spec.instances", rules::INSTANCES);
    validate_storage(&spec.storage, &mut require);
    require(is_database_name(database), "spec.database", rules::DATABASE);
    let is_secret_name = secret_name.as_deref().is_none_or(is_subdomain);
    require(is_secret_name, "spec.credentials.secretName", rules::SECRET_NAME);
    require(parameters.keys().all(|key| is_variable_name(key)), "spec.parameters", rules::PARAMETER_NAMES);
    require(engine_version.as_deref().is_none_or(is_version), "spec.engineVersion", rules::ENGINE_VERSION);
    require(image.as_deref().is_none_or(is_image_reference), "spec.image", rules::IMAGE);
    let parsed_window = backtrack_window.as_deref().map(parse_backtrack_window);
    require(parsed_window != Some(None), "spec.backtrackWindow", rules::BACKTRACK_WINDOW);
    bootstrap.iter().for_each(|bootstrap| bootstrap.validate(&mut require));
    let replication = replication.as_ref().and_then(|source| source.validate(*mode, &mut require));
    let setup = SetupSpec::validated(name, spec, &mut require);
    let volume_snapshots = backup.as_ref().and_then(|backup| backup.volume_snapshots.clone());
    let (backup, snapshots) = backup.as_ref().map(|backup| backup.validate(&mut require)).unwrap_or_default();
    let auto_upgrade = validate_maintenance(maintenance, &mut require);
    let auto_pause = auto_pause.as_ref().and_then(|auto_pause| auto_pause.validate(&mut require));
    realism.iter().for_each(|realism| realism.validate(*mode, &mut require));
    pod_settings::validation::validate(spec, &mut require);
    node_ports::validate(service, valid_name, *mode, &mut require);
    validate_mode(spec, &mut require);
    let tiers = validate_tiers(promotion_tiers, valid_name, &mut require);
    let ordinal = |instance: &str| parse_ordinal(name, instance);
    let endpoints = valid_name.map(|name| validate_endpoints(endpoints, name, *mode, ordinal, &mut require));
    let secret_name = secret_name.clone().unwrap_or_else(|| format!("{name}-admin"));

    let backup_bucket = backup.as_ref().map(|backup| &backup.s3);
    let recovers = bootstrap.as_ref().and_then(|bootstrap| bootstrap.source(name, backup_bucket));
    let (Some(name), true) = (ClusterName::new(name), errors.is_empty()) else { return Err(errors) };
    Ok(ValidatedCluster {
        name,
        mode: *mode,
        image: image.clone(),
        auto_upgrade,
        hibernated: *hibernated,
        auto_pause,
        resume_delay: realism.as_ref().map(RealismSpec::resume_delay).unwrap_or_default(),
        deletion_protection: *deletion_protection,
        delete_volumes: *delete_volumes,
        backtrack_window: parsed_window.flatten(),
        begins_from: bootstrap.as_ref().and_then(BootstrapSpec::origin),
        recovers,
        replication,
        backup,
        snapshots,
        volume_snapshots,
        instances: u16::try_from(*instances).expect("instances was validated to be 1 to 16"),
        storage_nodes: u8::try_from(*nodes).expect("storage.nodes was validated to be 3 or 6"),
        storage_size: size.clone(),
        storage_class: storage_class_name.clone(),
        archive_size: archive_size.clone().unwrap_or_else(|| default_archive_size(size)),
        database: database.clone(),
        setup,
        secret_name,
        parameters: effective_parameters(spec),
        between_nodes: *between_nodes,
        service: service.clone(),
        endpoints: endpoints.unwrap_or_default(),
        instance_template: instance_template.clone(),
        storage_template: storage_template.clone(),
        tiers,
    })
}

/// Returns the window for automatic upgrades, if they are enabled.
fn validate_maintenance(
    MaintenanceSpec { window, auto_upgrade }: &MaintenanceSpec,
    require: &mut impl FnMut(bool, &str, &str),
) -> Option<MaintenanceWindow> {
    let parsed = window.as_deref().and_then(MaintenanceWindow::parse);
    require(window.is_some() == parsed.is_some(), "spec.maintenance.window", rules::WINDOW);
    require(!auto_upgrade || window.is_some(), "spec.maintenance", rules::AUTO_UPGRADE);
    parsed.filter(|_| *auto_upgrade)
}

fn validate_storage(storage: &StorageSpec, require: &mut impl FnMut(bool, &str, &str)) {
    let StorageSpec { nodes, size, archive_size, .. } = storage;
    require(matches!(nodes, 3 | 6), "spec.storage.nodes", rules::STORAGE_NODES);
    require(is_size(size), "spec.storage.size", rules::STORAGE_SIZE);
    require(archive_size.as_deref().is_none_or(is_size), "spec.storage.archiveSize", rules::ARCHIVE_SIZE);
}

/// Rejects the settings of single-master mode in a multi-master cluster.
fn validate_mode(spec: &AuroraClusterSpec, require: &mut impl FnMut(bool, &str, &str)) {
    let single = matches!(spec.mode, ClusterMode::SingleMaster);
    let needs_single = spec.parameters.keys().any(|name| SINGLE_MASTER_PARAMETERS.contains(&name.as_str()));
    require(single || !needs_single, "spec.parameters", rules::REALISM_MODE);
    require(single || spec.promotion_tiers.is_empty(), "spec.promotionTiers", rules::TIER_MODE);
}

/// Validates the promotion tiers and returns them by ordinal. The keys are checked only if the cluster's name
/// is valid.
fn validate_tiers(
    tiers: &BTreeMap<String, i32>,
    cluster: Option<&str>,
    require: &mut impl FnMut(bool, &str, &str),
) -> BTreeMap<u16, u8> {
    let values_allowed = tiers.values().all(|tier| (0..=rules::TIER_MAX).contains(tier));
    require(values_allowed, "spec.promotionTiers", rules::TIER_VALUES);
    let Some(cluster) = cluster else { return BTreeMap::new() };
    let names_allowed = tiers.keys().all(|instance| parse_ordinal(cluster, instance).is_some());
    require(names_allowed, "spec.promotionTiers", rules::TIER_NAMES);
    tiers
        .iter()
        .filter_map(|(instance, tier)| Some((parse_ordinal(cluster, instance)?, u8::try_from(*tier).ok()?)))
        .collect()
}

/// Checks that an update leaves the immutable fields unchanged.
///
/// # Errors
///
/// Returns an error for each immutable field that changed.
pub fn validate_change(old: &AuroraClusterSpec, new: &AuroraClusterSpec) -> Result<(), Vec<SpecError>> {
    let immutable = [
        (old.mode == new.mode, "spec.mode", rules::MODE_IMMUTABLE),
        (old.storage.nodes == new.storage.nodes, "spec.storage.nodes", rules::STORAGE_NODES_IMMUTABLE),
        (
            parse_quantity(&old.storage.size) <= parse_quantity(&new.storage.size),
            "spec.storage.size",
            rules::STORAGE_SIZE_NO_SHRINK,
        ),
        (
            old.storage.storage_class_name == new.storage.storage_class_name,
            "spec.storage.storageClassName",
            rules::STORAGE_CLASS_IMMUTABLE,
        ),
        (
            old.storage
                .archive_size
                .as_deref()
                .zip(new.storage.archive_size.as_deref())
                .is_none_or(|(old, new)| parse_quantity(old) <= parse_quantity(new))
                || [old, new].iter().any(|spec| !spec.has_archive()),
            "spec.storage.archiveSize",
            rules::ARCHIVE_SIZE_NO_SHRINK,
        ),
        (
            old.bootstrap
                .clone()
                .unwrap_or_default()
                .can_change_to(&new.bootstrap.clone().unwrap_or_default()),
            "spec.bootstrap",
            rules::BOOTSTRAP_IMMUTABLE,
        ),
        (old.database == new.database, "spec.database", rules::DATABASE_IMMUTABLE),
    ];
    let errors: Vec<SpecError> = immutable
        .iter()
        .filter(|(same, ..)| !same)
        .map(|(_, field, message)| SpecError::new(*field, *message))
        .collect();
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Merges the server variables. Explicit `parameters` override those derived from `realism`. A bootstrapped
/// cluster disables the event scheduler by default, so that it does not repeat its source's scheduled jobs.
fn effective_parameters(spec: &AuroraClusterSpec) -> BTreeMap<String, String> {
    let mut all = spec.realism.as_ref().map(RealismSpec::parameters).unwrap_or_default();
    all.extend(spec.selected_engine_version().map(|version| (ENGINE_VERSION_PARAMETER.to_owned(), version)));
    let is_copy = spec.bootstrap.as_ref().is_some_and(BootstrapSpec::has_source);
    all.extend(is_copy.then(|| ("event_scheduler".to_owned(), "OFF".to_owned())));
    all.extend(spec.parameters.iter().map(|(key, value)| (key.clone(), value.to_string())));
    all
}

fn is_version(text: &str) -> bool {
    matches!(text, "8.0" | "8.4")
}

/// Parses the ordinal from an instance name: 2 for `shop-2` in cluster `shop`.
pub(crate) fn parse_ordinal(cluster: &str, instance: &str) -> Option<u16> {
    let digits = instance.strip_prefix(cluster)?.strip_prefix('-')?;
    let ordinal: u16 = digits.parse().ok()?;
    (ordinal.to_string() == digits && i32::from(ordinal) < rules::INSTANCES_MAX).then_some(ordinal)
}

/// Parses a number of minutes or hours, or `0`.
fn parse_backtrack_window(text: &str) -> Option<Duration> {
    let (digits, seconds, max) = match text.strip_suffix('h') {
        Some(digits) => (digits, 3_600, 72),
        None if text == "0" => return Some(Duration::ZERO),
        None => (text.strip_suffix('m')?, 60, 999),
    };
    let is_canonical = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    let count: u64 = digits.parse().ok().filter(|count| is_canonical && (1..=max).contains(count))?;
    Some(Duration::from_secs(count * seconds))
}

fn is_size(size: &str) -> bool {
    let digits = size.bytes().take_while(u8::is_ascii_digit).count();
    let unit = &size[digits..];
    (1..=9).contains(&digits)
        && !size.starts_with('0')
        && matches!(unit, "Ki" | "Mi" | "Gi" | "Ti" | "k" | "M" | "G" | "T")
}

/// Returns the default size of the archive's volume: twice the storage `size`, which is enough for at least
/// two base backups and the change log between them.
fn default_archive_size(size: &str) -> String {
    let digits = size.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = size.split_at(digits);
    format!("{}{unit}", number.parse::<u64>().unwrap_or_default().saturating_mul(2))
}

fn is_database_name(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !["mysql", "information_schema", "performance_schema", "sys"]
            .contains(&name.to_ascii_lowercase().as_str())
}

fn is_image_reference(name: &str) -> bool {
    (1..=512).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:/@".contains(&byte))
}

pub(crate) fn is_subdomain(name: &str) -> bool {
    let alphanumeric = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = name.as_bytes();
    (1..=253).contains(&bytes.len())
        && bytes.iter().all(|&byte| alphanumeric(byte) || byte == b'-' || byte == b'.')
        && bytes.first().copied().is_some_and(alphanumeric)
        && bytes.last().copied().is_some_and(alphanumeric)
}

fn is_variable_name(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
}

#[cfg(test)]
mod tests;
