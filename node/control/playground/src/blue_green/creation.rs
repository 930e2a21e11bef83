//! Creates green's playground from a snapshot of blue.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crds::cluster::{ClusterMode, ENGINE_VERSION_PARAMETER};
use crds::names::ClusterName;
use crds::validate::ValidatedCluster;
use node_api::blue_green::{DeploymentMember, Side};
use node_setup::blue_green::VersionChange;

use super::{Deployment, siblings};
use crate::PlaygroundError;
use crate::backup_commands::{bootstrap_from_snapshot, request_snapshot};
use crate::cluster_registry::{ClusterIdentity, ClusterRegistry, DeploymentEntry};
use crate::container::ParameterValidator;
use crate::data_dir::{DataDir, DataDirError, PlaygroundMetadata, random_password};
use crate::manifest;
use crate::ports::{self, PortBlock};
use crate::snapshots::SnapshotDir;
use crate::sql_setup::SqlSetup;
use crate::status::HostEntry;

/// How green differs from blue.
#[derive(Clone, Debug, Default)]
pub(crate) struct GreenOptions {
    /// `8.0` or `8.4`. Default: blue's.
    pub(crate) engine_version: Option<String>,
    pub(crate) parameters: BTreeMap<String, String>,
    /// Whether `parameters` replace all of blue's, as another parameter group does.
    pub(crate) replaces_parameters: bool,
}

/// A deployment whose green side has a name but no data yet.
pub(crate) struct NewDeployment {
    pub(crate) deployment: Deployment,
    /// The options of `up` that green shares with blue.
    pub(crate) up_arguments: Vec<String>,
    record: PlaygroundMetadata,
    cluster: ValidatedCluster,
    /// Keeps other playgrounds off green's addresses.
    _block: PortBlock,
}

fn rejected(text: impl Into<String>) -> PlaygroundError {
    PlaygroundError::Rejected(text.into())
}

fn random_letters(count: usize) -> Result<String, DataDirError> {
    Ok(random_password()?[..count].to_ascii_lowercase())
}

impl NewDeployment {
    /// Checks that the running cluster in `blue` can be copied like this, and makes it the blue side. The
    /// deployment's ID is `bgd-` and 16 characters.
    pub(crate) fn begin(
        blue: &DataDir,
        options: &GreenOptions,
        check: ParameterValidator,
    ) -> Result<Self, PlaygroundError> {
        let source = blue.record()?.ok_or_else(|| DataDirError::NotFound { path: blue.root().into() })?;
        if source.spec.mode == ClusterMode::MultiMaster {
            return Err(rejected("a blue/green deployment requires single-master mode"));
        }
        let up_arguments = siblings::enroll(blue)?;
        let registry = ClusterRegistry::read(blue)?;
        let blue_identity =
            registry.identity(blue).ok_or_else(|| rejected("the cluster has been deleted"))?;
        let (block, identity) = allocate_identity(&registry, blue_identity)?;
        let mut record = green_record(&source, &identity, options)?;
        (record.port_block, record.mysql_port, record.console_port) = (Some(block.first()), None, None);
        let (manifest, _) = manifest::read(None, Some(&record))?;
        let origin = manifest::ManifestOrigin::without_file("green's configuration");
        let accepted = manifest::validate_for_playground(manifest, origin)?;
        manifest::check_parameters(&accepted, check)?;
        let entry = DeploymentEntry {
            id: format!("bgd-{}", random_letters(16)?),
            blue: blue.registry_key(),
            green: identity.name(),
            public_suffix: blue_identity.suffix.clone(),
            has_moved_endpoints: false,
        };
        let deployment = Deployment::from_entry(blue, &entry);
        let members = [member(&source, blue_identity), member(&record, &identity)];
        // The entry comes first, so that a deployment that blue has stored can always be deleted.
        ClusterRegistry::update(blue, |registry| {
            let is_conflict = |it: &&DeploymentEntry| {
                it.blue == entry.blue || it.green == entry.blue && !it.has_moved_endpoints
            };
            if let Some(DeploymentEntry { id, .. }) = registry.deployments.iter().find(is_conflict) {
                return Err(rejected(format!(
                    "the cluster is already part of the deployment {id}; delete that one first"
                )));
            }
            registry.clusters.insert(entry.green.clone(), identity);
            registry.deployments.push(entry);
            Ok(())
        })?;
        let upgrades = VersionChange::between(&source.spec, &record.spec) == VersionChange::Upgrade;
        let [blue_member, green_member] = members;
        let mut controller = deployment.controller();
        if let Err(error) = controller.begin(blue_member, green_member, upgrades) {
            // Blue may have stored the record before the connection failed.
            let _ = controller.remove(&[Side::Blue]);
            deployment.unregister()?;
            return Err(error.into());
        }
        Ok(Self { deployment, up_arguments, record, cluster: accepted.cluster, _block: block })
    }

    /// Creates green's directory, with blue's data, passwords and certificates. After a failure, delete the
    /// deployment and that directory.
    pub(crate) fn clone_blue(self) -> Result<(), PlaygroundError> {
        let Deployment { blue, green, .. } = &self.deployment;
        let _lock = green.create_and_lock()?;
        let (name, snapshots) = (request_snapshot(blue, None, true)?, SnapshotDir::new(blue));
        let installed = bootstrap_from_snapshot(&snapshots.dir().join(&name), true, green, &self.cluster);
        snapshots.remove(&name)?;
        installed?;
        green.copy_password_from(blue)?;
        green.copy_certificates_from(blue)?;
        SqlSetup::load(blue)?.for_green().store(green)?;
        // The record comes last, because it marks the directory as a cluster that can start.
        Ok(green.write_metadata(&PlaygroundMetadata { control: green.control_socket(), ..self.record })?)
    }
}

/// Names green, and gives it addresses of the same kind as blue's.
fn allocate_identity(
    registry: &ClusterRegistry,
    blue: &ClusterIdentity,
) -> Result<(PortBlock, ClusterIdentity), PlaygroundError> {
    let has_shared_port = ports::have_shared_port(&blue.addresses);
    let is_used = |block: &PortBlock| registry.clusters.values().any(|it| it.address_block == block.first());
    let (mut block, mut blocks_of_stopped_clusters) = (PortBlock::reserve_any(has_shared_port)?, Vec::new());
    while is_used(&block) {
        blocks_of_stopped_clusters
            .push(std::mem::replace(&mut block, PortBlock::reserve_any(has_shared_port)?));
    }
    let (first, count) = (blue.addresses[0], blue.addresses.len());
    let addresses = match has_shared_port {
        true => ports::shared_port_addresses(Some(first.port()), count, &mut block)?,
        false => ports::mysql_addresses(first.ip(), Some(0), count, &mut block)?,
    };
    let counterpart = |host: &HostEntry| {
        let index = blue.addresses.iter().position(|it| it.ip().to_string() == host.address)?;
        Some(HostEntry { address: addresses[index].ip().to_string(), name: host.name.clone() })
    };
    let hosts = blue.hosts.iter().filter_map(counterpart).collect();
    let mut identity = ClusterIdentity { addresses, address_block: block.first(), hosts, ..blue.clone() };
    identity.set_suffix(&format!("{}-green-{}", blue.suffix, random_letters(6)?));
    Ok((block, identity))
}

/// Returns blue's record with green's name and settings. `from_snapshot` stays, and with it the event scheduler.
fn green_record(
    blue: &PlaygroundMetadata,
    identity: &ClusterIdentity,
    options: &GreenOptions,
) -> Result<PlaygroundMetadata, PlaygroundError> {
    let mut record = blue.clone();
    record.set_suffix(&identity.suffix);
    // The nodes accept a shorter name than the public one may be. Its random end keeps it unique.
    record.cluster = identity.name();
    while !ClusterName::is_valid(&record.cluster) && record.cluster.len() > "a-green-abc123".len() {
        record.cluster.remove(record.cluster.len() - "a-green-abc123".len());
    }
    let spec = &mut record.spec;
    manifest::rename_instances(spec, &blue.cluster, &record.cluster);
    // Green's source is blue, and the backup location belongs to blue.
    (spec.replication, spec.backup) = (None, None);
    if options.replaces_parameters {
        spec.parameters.clear();
    }
    spec.parameters.remove(ENGINE_VERSION_PARAMETER);
    spec.parameters.extend(manifest::to_spec_parameters(&options.parameters));
    spec.engine_version = options.engine_version.clone().or_else(|| blue.spec.selected_engine_version());
    match VersionChange::between(&blue.spec, spec) {
        VersionChange::Downgrade { blue_version } => {
            Err(rejected(format!("green cannot be older than blue, which has {blue_version}")))
        }
        VersionChange::Unchanged | VersionChange::Upgrade => Ok(record),
    }
}

fn member(record: &PlaygroundMetadata, identity: &ClusterIdentity) -> DeploymentMember {
    let address: SocketAddr = ports::local_connect_address(identity.addresses[0]);
    let endpoint = identity.hosts.first().map_or_else(|| address.ip().to_string(), |it| it.name.clone());
    DeploymentMember { cluster: record.cluster.clone(), endpoint, port: address.port() }
}
