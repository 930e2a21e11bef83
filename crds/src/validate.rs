//! From a manifest to a cluster that needs no further checks. Pure; says of every mistake what is allowed, in
//! the API server's own sentences ([`crate::rules`]).
//!
//! What forbids a change (of the mode, say) is checked by [`validate_change`].

use std::collections::BTreeMap;
use std::time::Duration;

use crate::backup::{Backup, VolumeSnapshotsSpec};
use crate::bootstrap::{BootstrapSpec, Origin, Source};
use crate::cluster::{
    API_VERSION, AuroraClusterSpec, CredentialsSpec, IntOrText, KIND, MaintenanceSpec, Mode, PodTemplate,
    ServiceSpec, StorageSpec,
};
use crate::endpoints::{self, CustomEndpoint};
use crate::maintenance::Window;
use crate::manifest::AuroraClusterManifest;
use crate::names::ClusterName;
use crate::quantity::units;
use crate::realism::{OF_REPLICAS, RealismSpec};
use crate::rules;
use crate::snapshots::Schedule;
use crate::tls::{BetweenNodes, TlsMode, TlsSpec};

/// One mistake in a manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct SpecError {
    /// Where: the field's path, such as `spec.instances`.
    pub field: String,
    /// What is allowed there, in one sentence.
    pub message: String,
}

impl SpecError {
    pub(crate) fn new(field: impl Into<String>, message: impl Into<String>) -> SpecError {
        SpecError { field: field.into(), message: message.into() }
    }
}

/// A cluster whose every field is allowed.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidatedCluster {
    /// Its name.
    pub name: ClusterName,
    /// Its mode.
    pub mode: Mode,
    /// Image of the pods, where one is given.
    pub image: Option<String>,
    /// When the operator may upgrade the cluster by itself; `None`: never.
    pub auto_upgrade: Option<Window>,
    /// Nothing runs.
    pub hibernated: bool,
    /// Kubernetes shall refuse to delete the resource.
    pub deletion_protection: bool,
    /// How long ago a moment may be to which the cluster can go back; `None`: nothing is said of it.
    pub backtrack_window: Option<Duration>,
    /// The cluster with whose rows it has begun, or will.
    pub begins_from: Option<Origin>,
    /// The same, from elsewhere.
    pub recovers: Option<Source>,
    /// The copy of its history in a store.
    pub backup: Option<Backup>,
    /// When snapshots are made by themselves.
    pub snapshots: Option<Schedule>,
    /// How the volumes' storage keeps them, too.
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
    /// Name of the Secret with user name and password.
    pub secret_name: String,
    /// Server variables, as text; those that make [`crate::realism`] so are among them.
    pub parameters: BTreeMap<String, String>,
    /// Encryption between its nodes, where something is said of it.
    pub between_nodes: Option<BetweenNodes>,
    /// The endpoints' Services.
    pub service: ServiceSpec,
    /// Endpoints that lead to some of the instances.
    pub endpoints: Vec<CustomEndpoint>,
    /// Additions to the instances' pods.
    pub instance_template: PodTemplate,
    /// Additions to the storage nodes' pods.
    pub storage_template: PodTemplate,
    tiers: BTreeMap<u16, u8>,
}

/// How long moments stay that a backup is made of, where nothing is said of it.
const FOR_BACKUP: Duration = Duration::from_hours(24);

impl ValidatedCluster {
    /// How long ago a moment may be to which the cluster itself can go back, if its history is kept.
    pub fn window(&self) -> Option<Duration> {
        let asked = self.backtrack_window.filter(|window| !window.is_zero());
        let kept = self.backup.is_some() || self.snapshots.is_some() || self.volume_snapshots.is_some();
        asked.or(kept.then_some(FOR_BACKUP))
    }

    /// Promotion tier of an instance: 0 is first, 15 last, and 1 where none is given.
    pub fn tier(&self, ordinal: u16) -> u8 {
        self.tiers.get(&ordinal).copied().unwrap_or(1)
    }

    /// The instances whose tier is given, by ordinal, whether they exist at this number of instances or not.
    pub fn tiers(&self) -> impl Iterator<Item = (u16, u8)> + '_ {
        self.tiers.iter().map(|(ordinal, tier)| (*ordinal, *tier))
    }
}

/// Checks a manifest.
///
/// # Errors
///
/// Every mistake in it, not only the first.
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

/// Checks a specification and the name of its cluster.
///
/// # Errors
///
/// Every mistake in it, not only the first.
pub fn validate_spec(name: &str, spec: &AuroraClusterSpec) -> Result<ValidatedCluster, Vec<SpecError>> {
    // A new field fails to compile here.
    let AuroraClusterSpec {
        mode,
        image,
        maintenance: MaintenanceSpec { window, auto_upgrade },
        hibernated,
        deletion_protection,
        backtrack_window,
        bootstrap,
        backup,
        instances,
        promotion_tiers,
        storage: StorageSpec { nodes, size, storage_class_name, archive_size },
        database,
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
    require(ClusterName::is_well_formed(name), "metadata.name", rules::NAME);
    require(!name.ends_with("-storage"), "metadata.name", rules::NAME_SUFFIX);
    require((1..=rules::INSTANCES_MAX).contains(instances), "spec.instances", rules::INSTANCES);
    require(matches!(nodes, 3 | 6), "spec.storage.nodes", rules::STORAGE_NODES);
    require(is_size(size), "spec.storage.size", rules::STORAGE_SIZE);
    require(archive_size.as_deref().is_none_or(is_size), "spec.storage.archiveSize", rules::ARCHIVE_SIZE);
    require(is_database(database), "spec.database", rules::DATABASE);
    let secret_name = secret_name.clone().unwrap_or_else(|| format!("{name}-admin"));
    require(is_subdomain(&secret_name), "spec.credentials.secretName", rules::SECRET_NAME);
    require(parameters.keys().all(|key| is_variable(key)), "spec.parameters", rules::PARAMETER_NAMES);
    require(image.as_deref().is_none_or(is_image), "spec.image", rules::IMAGE);
    let back = backtrack_window.as_deref().map(backtrack);
    require(back != Some(None), "spec.backtrackWindow", rules::BACKTRACK_WINDOW);
    bootstrap.iter().for_each(|bootstrap| bootstrap.check(&mut require));
    let volume_snapshots = backup.as_ref().and_then(|backup| backup.volume_snapshots.clone());
    let (backup, snapshots) = backup.as_ref().map(|backup| backup.check(&mut require)).unwrap_or_default();
    let parsed = window.as_deref().and_then(Window::parse);
    require(window.is_some() == parsed.is_some(), "spec.maintenance.window", rules::WINDOW);
    require(!auto_upgrade || window.is_some(), "spec.maintenance", rules::AUTO_UPGRADE);
    realism.iter().for_each(|realism| realism.check(*mode, &mut require));
    let single = matches!(mode, Mode::SingleMaster);
    let of_replicas = parameters.keys().any(|name| OF_REPLICAS.contains(&name.as_str()));
    require(single || !of_replicas, "spec.parameters", rules::REALISM_MODE);
    require(single || promotion_tiers.is_empty(), "spec.promotionTiers", rules::TIER_MODE);
    let values_allowed = promotion_tiers.values().all(|tier| (0..=rules::TIER_MAX).contains(tier));
    require(values_allowed, "spec.promotionTiers", rules::TIER_VALUES);
    let tiers: BTreeMap<u16, u8> = promotion_tiers
        .iter()
        .filter_map(|(instance, tier)| Some((ordinal_of(name, instance)?, u8::try_from(*tier).ok()?)))
        .collect();
    let names_allowed = promotion_tiers.keys().all(|instance| ordinal_of(name, instance).is_some());
    require(names_allowed, "spec.promotionTiers", rules::TIER_NAMES);
    let own = |instance: &str| ordinal_of(name, instance);
    let endpoints = endpoints::check(endpoints, name, *mode, own, &mut require);

    let own_store = backup.as_ref().map(|backup| &backup.s3);
    let recovers = bootstrap.as_ref().and_then(|bootstrap| bootstrap.source(name, own_store));
    let (Some(name), true) = (ClusterName::new(name), errors.is_empty()) else { return Err(errors) };
    Ok(ValidatedCluster {
        name,
        mode: *mode,
        image: image.clone(),
        auto_upgrade: parsed.filter(|_| *auto_upgrade),
        hibernated: *hibernated,
        deletion_protection: *deletion_protection,
        backtrack_window: back.flatten(),
        begins_from: bootstrap.as_ref().and_then(BootstrapSpec::origin),
        recovers,
        backup,
        snapshots,
        volume_snapshots,
        instances: u16::try_from(*instances).expect("it is within 1 to 16"),
        storage_nodes: u8::try_from(*nodes).expect("it is 3 or 6"),
        storage_size: size.clone(),
        storage_class: storage_class_name.clone(),
        archive_size: archive_size.clone().unwrap_or_else(|| twice(size)),
        database: database.clone(),
        secret_name,
        parameters: all_parameters(realism.as_ref(), bootstrap.is_some(), parameters),
        between_nodes: *between_nodes,
        service: service.clone(),
        endpoints,
        instance_template: instance_template.clone(),
        storage_template: storage_template.clone(),
        tiers,
    })
}

/// Checks that nothing changed which cannot.
///
/// # Errors
///
/// Every field that changed and cannot.
pub fn validate_change(old: &AuroraClusterSpec, new: &AuroraClusterSpec) -> Result<(), Vec<SpecError>> {
    let fixed = [
        (old.mode == new.mode, "spec.mode", rules::MODE_FIXED),
        (old.storage.nodes == new.storage.nodes, "spec.storage.nodes", rules::STORAGE_NODES_FIXED),
        (
            units(&old.storage.size) <= units(&new.storage.size),
            "spec.storage.size",
            rules::STORAGE_SIZE_GROWS,
        ),
        (
            old.storage.storage_class_name == new.storage.storage_class_name,
            "spec.storage.storageClassName",
            rules::STORAGE_CLASS_FIXED,
        ),
        (
            old.storage.archive_size == new.storage.archive_size
                || [old, new].iter().any(|spec| !spec.goes_back()),
            "spec.storage.archiveSize",
            rules::ARCHIVE_SIZE_FIXED,
        ),
        (
            match (&old.bootstrap, &new.bootstrap) {
                (Some(old), Some(new)) => old.may_become(new),
                (old, new) => old == new,
            },
            "spec.bootstrap",
            rules::BOOTSTRAP_FIXED,
        ),
        (old.database == new.database, "spec.database", rules::DATABASE_FIXED),
    ];
    let errors: Vec<SpecError> = fixed
        .iter()
        .filter(|(same, ..)| !same)
        .map(|(_, field, message)| SpecError::new(*field, *message))
        .collect();
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// What stands under `parameters` counts before what `realism` makes of them. In a copy nothing is done a second time unasked.
fn all_parameters(
    realism: Option<&RealismSpec>,
    is_copy: bool,
    given: &BTreeMap<String, IntOrText>,
) -> BTreeMap<String, String> {
    let mut all = realism.map(RealismSpec::parameters).unwrap_or_default();
    all.extend(is_copy.then(|| ("event_scheduler".to_owned(), "OFF".to_owned())));
    all.extend(given.iter().map(|(key, value)| (key.clone(), value.to_string())));
    all
}

/// The ordinal of an instance's name: `shop-2` of `shop` is 2.
fn ordinal_of(cluster: &str, instance: &str) -> Option<u16> {
    let digits = instance.strip_prefix(cluster)?.strip_prefix('-')?;
    let ordinal: u16 = digits.parse().ok()?;
    (ordinal.to_string() == digits && i32::from(ordinal) < rules::INSTANCES_MAX).then_some(ordinal)
}

/// Minutes or hours, or nothing at all.
fn backtrack(text: &str) -> Option<Duration> {
    let (digits, seconds, most) = match text.strip_suffix('h') {
        Some(digits) => (digits, 3_600, 72),
        None if text == "0" => return Some(Duration::ZERO),
        None => (text.strip_suffix('m')?, 60, 999),
    };
    let usual = digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    let count: u64 = digits.parse().ok().filter(|count| usual && (1..=most).contains(count))?;
    Some(Duration::from_secs(count * seconds))
}

fn is_size(size: &str) -> bool {
    let digits = size.bytes().take_while(u8::is_ascii_digit).count();
    let unit = &size[digits..];
    (1..=9).contains(&digits)
        && !size.starts_with('0')
        && matches!(unit, "Ki" | "Mi" | "Gi" | "Ti" | "k" | "M" | "G" | "T")
}

/// Room for the rows at two moments at least, and for what happens in between.
fn twice(size: &str) -> String {
    let digits = size.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = size.split_at(digits);
    format!("{}{unit}", number.parse::<u64>().unwrap_or_default().saturating_mul(2))
}

fn is_database(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !["mysql", "information_schema", "performance_schema", "sys"]
            .contains(&name.to_ascii_lowercase().as_str())
}

fn is_image(name: &str) -> bool {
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

fn is_variable(name: &str) -> bool {
    (1..=64).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
}

#[cfg(test)]
mod tests;
