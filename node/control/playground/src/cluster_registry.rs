//! The public names and addresses of the clusters that share one data directory.
//!
//! A cluster's directory and the name in its `playground.json` never change. A blue/green switchover changes its
//! public name, and without `--domain` its MySQL addresses. Those are in one file, so that a switchover moves them
//! all at once, whether or not the supervisors run. Each supervisor follows that file.
//!
//! A cluster is listed if it has DNS names, or has ever been part of a deployment.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::path::Path;

use crds::validate::validate_spec;
use serde::{Deserialize, Serialize};

use crate::data_dir::{DataDir, DataDirError, PlaygroundMetadata};
use crate::status::{HostEntry, join_names};
use crate::{PlaygroundError, instance_list};

pub(crate) const REGISTRY_FILE: &str = "playground-clusters.json";
pub(crate) const HOSTS_FILE: &str = "hosts";
/// The key of the cluster in the data directory itself. As `--cluster`, it selects the given directory's own cluster.
pub(crate) const OWN_CLUSTER: &str = ".";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterIdentity {
    /// The public name without `suffix`.
    pub(crate) base_name: String,
    /// Ends the names of the cluster and of its instances, such as `-old1`.
    pub(crate) suffix: String,
    /// The cluster endpoint, the reader endpoint, the instances by number, and the manifest's custom endpoints.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The port block from which `addresses` were allocated.
    pub(crate) address_block: u16,
    /// Empty without `--domain`.
    pub(crate) hosts: Vec<HostEntry>,
}

/// Replaces the suffix of an instance's name.
pub(crate) fn replace_suffix(name: &str, old: &str, new: &str) -> String {
    format!("{}{new}", name.strip_suffix(old).unwrap_or(name))
}

impl ClusterIdentity {
    pub(crate) fn name(&self) -> String {
        format!("{}{}", self.base_name, self.suffix)
    }

    pub(crate) fn set_suffix(&mut self, suffix: &str) {
        // A custom endpoint's name is unrelated to its cluster's.
        for host in self.hosts.iter_mut().filter(|host| !host.name.contains(".cluster-custom-")) {
            if let Some((label, domain)) = host.name.split_once('.') {
                host.name = format!("{}.{domain}", replace_suffix(label, &self.suffix, suffix));
            }
        }
        suffix.clone_into(&mut self.suffix);
    }
}

/// A deployment. Its sides are keys of [`ClusterRegistry::clusters`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeploymentEntry {
    pub(crate) id: String,
    pub(crate) blue: String,
    pub(crate) green: String,
    /// Blue's suffix before the switchover, and green's after it.
    pub(crate) public_suffix: String,
    pub(crate) has_moved_endpoints: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterRegistry {
    /// By the name of the directory in `clusters/`, or [`OWN_CLUSTER`].
    pub(crate) clusters: BTreeMap<String, ClusterIdentity>,
    /// The cluster on which commands act, if it has replaced the data directory's own one.
    pub(crate) successor: Option<String>,
    /// Oldest first.
    pub(crate) deployments: Vec<DeploymentEntry>,
}

impl ClusterRegistry {
    /// Reads the registry of the data directory that contains this cluster.
    pub(crate) fn read(layout: &DataDir) -> Result<Self, DataDirError> {
        let path = layout.top().root().join(REGISTRY_FILE);
        match fs::read(&path) {
            Ok(bytes) => {
                serde_json::from_slice(&bytes).map_err(|source| DataDirError::CorruptRecord { path, source })
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(source) => Err(DataDirError::io("read", &path)(source)),
        }
    }

    /// Changes the registry and the hosts file, while no other process does. An error changes nothing.
    pub(crate) fn update<T, E: From<DataDirError>>(
        layout: &DataDir,
        change: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let top = layout.top();
        let lock = File::open(top.root()).and_then(|dir| dir.lock().map(|()| dir));
        let _lock = lock.map_err(DataDirError::io("lock", top.root()))?;
        let before = Self::read(layout)?;
        let mut registry = before.clone();
        let value = change(&mut registry)?;
        let (path, hosts) = (top.root().join(REGISTRY_FILE), top.root().join(HOSTS_FILE));
        let has_hosts = |it: &Self| it.clusters.values().any(|cluster| !cluster.hosts.is_empty());
        if registry.clusters.is_empty() && !before.clusters.is_empty() {
            fs::remove_file(&path).map_err(DataDirError::io("remove", &path))?;
        } else if registry != before {
            let text = serde_json::to_vec_pretty(&registry).expect("plain data becomes JSON");
            node_atomic_file::write(&path, text).map_err(DataDirError::io("write", &path))?;
        }
        if has_hosts(&registry) {
            overwrite(&hosts, &registry.format_hosts()).map_err(DataDirError::io("write", &hosts))?;
        } else if has_hosts(&before) {
            let _ = fs::remove_file(&hosts);
        }
        Ok(value)
    }

    pub(crate) fn identity(&self, layout: &DataDir) -> Option<&ClusterIdentity> {
        self.clusters.get(&layout.registry_key())
    }

    /// Returns the key of the cluster on which commands act by default.
    pub(crate) fn default_key(&self) -> &str {
        self.successor.as_deref().unwrap_or(OWN_CLUSTER)
    }

    pub(crate) fn is_in_deployment(&self, key: &str) -> bool {
        self.deployments.iter().any(|it| it.blue == key || it.green == key)
    }

    /// Returns the addresses that a cluster gets again at its next start, because a deployment has assigned them.
    pub(crate) fn kept_addresses(&self, key: &str) -> &[SocketAddr] {
        let is_assigned = |it: &&ClusterIdentity| {
            self.is_in_deployment(key)
                || self.successor.is_some()
                || it.hosts.is_empty() && key != OWN_CLUSTER
        };
        self.clusters.get(key).filter(is_assigned).map_or(&[], |it| &it.addresses)
    }

    fn format_hosts(&self) -> String {
        let entries = self.clusters.values().flat_map(|cluster| &cluster.hosts);
        let lines = entries.map(|HostEntry { address, name }| format!("{address}  {name}\n"));
        std::iter::once("127.0.0.1  localhost\n".to_owned()).chain(lines).collect()
    }
}

/// Keeps the file's inode, so that a bind mount sees the change. A reader never finds the file empty.
fn overwrite(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).truncate(false).write(true).open(path)?;
    let mut bytes = text.as_bytes().to_vec();
    bytes.resize(bytes.len().max(file.metadata()?.len() as usize), b'\n');
    file.write_all(&bytes)?;
    file.set_len(text.len() as u64)
}

/// Returns a cluster's `playground.json` with the current public names of the cluster and its instances. Do not
/// store the result.
pub(crate) fn public_record(layout: &DataDir) -> Result<Option<PlaygroundMetadata>, DataDirError> {
    let Some(mut record) = layout.record()? else { return Ok(None) };
    if let Some(identity) = ClusterRegistry::read(layout)?.identity(layout) {
        record.set_suffix(&identity.suffix);
        if record.roster.is_none() && !identity.suffix.is_empty() {
            let cluster = validate_spec(&record.cluster, &record.spec).ok();
            record.roster =
                cluster.map(|it| instance_list::with_names(&it, &identity.base_name, &identity.suffix));
        }
        record.cluster = identity.name();
    }
    Ok(Some(record))
}

/// Returns the directory of the cluster on which commands act without `--cluster`.
pub(crate) fn default_cluster(layout: &DataDir) -> Result<DataDir, DataDirError> {
    Ok(match layout.registry_key() == OWN_CLUSTER {
        true => layout.member(ClusterRegistry::read(layout)?.default_key()),
        false => layout.clone(),
    })
}

/// Returns the directory of the cluster with this public name, or of the default one.
pub(crate) fn select(layout: &DataDir, name: Option<&str>) -> Result<DataDir, PlaygroundError> {
    let name = match name {
        None => return Ok(default_cluster(layout)?),
        Some(OWN_CLUSTER) => return Ok(layout.clone()),
        Some(name) => name,
    };
    let top = layout.top();
    let entries = fs::read_dir(top.clusters_dir()).into_iter().flatten().flatten();
    let keys = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names = Vec::new();
    for member in keys.chain([OWN_CLUSTER.to_owned()]).map(|key| top.member(&key)) {
        match public_record(&member)? {
            Some(record) if record.cluster == name => return Ok(member),
            record => names.extend(record.map(|record| record.cluster)),
        }
    }
    names.sort();
    Err(PlaygroundError::Rejected(format!("unknown cluster {name:?}. Valid names: {}", join_names(&names))))
}

/// Returns the directory to name in messages: the whole playground's, if commands on that reach this cluster.
pub(crate) fn command_dir(layout: &DataDir) -> DataDir {
    let is_default = ClusterRegistry::read(layout).is_ok_and(|it| it.default_key() == layout.registry_key());
    if is_default { layout.top() } else { layout.clone() }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn hosts_file_follows_a_rename_in_place_and_ends_with_the_last_cluster() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (layout, hosts) = (DataDir::at(dir.path()).expect("a path"), dir.path().join(HOSTS_FILE));
        let update = |change: &dyn Fn(&mut ClusterRegistry)| {
            let result = ClusterRegistry::update(&layout, |registry| {
                change(registry);
                Ok::<_, DataDirError>(())
            });
            result.expect("the registry is writable");
        };
        let names = ["shop-green-abc123.cluster-a.test", "shop-0-green-abc123.a.test"];
        let identity = ClusterIdentity {
            base_name: "shop".into(),
            suffix: "-green-abc123".into(),
            addresses: Vec::new(),
            address_block: 0,
            hosts: names.map(|name| HostEntry { address: "127.1.0.1".into(), name: name.into() }).into(),
        };
        update(&|registry| _ = registry.clusters.insert(OWN_CLUSTER.into(), identity.clone()));
        let inode = fs::metadata(&hosts).expect("a file").ino();
        update(&|registry| registry.clusters.values_mut().for_each(|it| it.set_suffix("")));
        assert_eq!(
            fs::read_to_string(&hosts).expect("a file"),
            "127.0.0.1  localhost\n127.1.0.1  shop.cluster-a.test\n127.1.0.1  shop-0.a.test\n"
        );
        assert_eq!(fs::metadata(&hosts).expect("a file").ino(), inode);
        update(&|registry| registry.clusters.clear());
        assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
    }
}
