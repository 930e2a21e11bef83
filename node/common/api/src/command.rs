//! Builders for the command lines of `borealis-node`.
//!
//! The operator puts these command lines into pod templates, for images of earlier releases too. Therefore
//! the builders use the released spelling of each option, and the order of the options never changes. A new
//! option must be optional.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::{ClusterMode, NodeTlsMode};

/// Name of the node binary in the image.
pub const NODE_BINARY: &str = "borealis-node";
/// Instance option that is repeated for each server variable.
pub const PARAMETER_FLAG: &str = "--parameter";
/// Instance option with the size of the cache.
pub const CACHE_FLAG: &str = "--cache-bytes";

/// The arguments of `borealis-node`, without the name of the binary. Pass them to `Command::args`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLine(Vec<OsString>);

impl CommandLine {
    /// Returns the `command` of a Kubernetes container: the name of the binary, then the arguments.
    pub fn container_command(self) -> Vec<String> {
        [NODE_BINARY.to_owned()].into_iter().chain(self.into_strings()).collect()
    }

    /// Returns the arguments as strings. Invalid UTF-8 in a path is replaced.
    pub fn into_strings(self) -> Vec<String> {
        self.0.iter().map(|argument| argument.to_string_lossy().into_owned()).collect()
    }

    fn new(subcommand: &str) -> CommandLine {
        CommandLine(vec![subcommand.into()])
    }

    fn flag(mut self, name: &str, enabled: bool) -> CommandLine {
        self.0.extend(enabled.then(|| name.into()));
        self
    }

    fn option(mut self, name: &str, value: impl AsRef<OsStr>) -> CommandLine {
        self.0.extend([name.into(), value.as_ref().to_owned()]);
        self
    }

    /// Adds the option once for each value. If `values` is empty or `None`, nothing is added.
    fn options(self, name: &str, values: impl IntoIterator<Item = impl AsRef<OsStr>>) -> CommandLine {
        values.into_iter().fold(self, |line, value| line.option(name, value))
    }

    fn append(mut self, more: impl Into<Option<CommandLine>>) -> CommandLine {
        self.0.extend(more.into().unwrap_or_default());
        self
    }
}

impl IntoIterator for CommandLine {
    type Item = OsString;
    type IntoIter = std::vec::IntoIter<OsString>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// The options that storage nodes, instances and archives share.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's mode.
    pub mode: ClusterMode,
    /// The `host:port` of every storage node, in the order of their IDs.
    pub storage_addresses: Vec<String>,
    /// The listen address of the HTTP API.
    pub http: SocketAddr,
    /// The node's availability zone. On Kubernetes, the zone is passed in an environment variable instead.
    pub zone: Option<String>,
    /// Mutual TLS between nodes. A pod gets these settings from environment variables instead.
    pub tls: Option<NodeTlsOptions>,
}

impl NodeOptions {
    fn cluster_options(&self) -> CommandLine {
        CommandLine::default().option("--cluster", &self.cluster).option("--mode", self.mode.argument())
    }

    fn process_options(&self) -> CommandLine {
        let line =
            CommandLine::default().option("--http", self.http.to_string()).options("--zone", &self.zone);
        line.append(self.tls.as_ref().map(NodeTlsOptions::build))
    }
}

/// The options for mutual TLS between nodes.
#[derive(Clone, Debug)]
pub struct NodeTlsOptions {
    certificates_dir: PathBuf,
    mode: NodeTlsMode,
}

impl NodeTlsOptions {
    /// Returns the options for this mode, or `None` if the mode disables TLS.
    pub fn new(mode: NodeTlsMode, certificates_dir: impl Into<PathBuf>) -> Option<NodeTlsOptions> {
        (mode != NodeTlsMode::Disabled)
            .then(|| NodeTlsOptions { certificates_dir: certificates_dir.into(), mode })
    }

    fn build(&self) -> CommandLine {
        CommandLine::default()
            .option("--peer-certificates", &self.certificates_dir)
            .option("--peer-tls", self.mode.argument())
    }
}

/// The options that locate an S3 bucket.
#[derive(Clone, Debug)]
pub struct BucketOptions {
    /// The bucket's name.
    pub bucket: String,
    /// The key prefix within the bucket.
    pub prefix: Option<String>,
    /// The URL of an S3-compatible service.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: Option<String>,
    /// The file or directory with the access key; `None` reads the key from the environment.
    pub credentials: Option<PathBuf>,
}

impl BucketOptions {
    /// Returns the command-line options that select the bucket, without a subcommand.
    pub fn build(&self) -> CommandLine {
        CommandLine::default()
            .option("--store-bucket", &self.bucket)
            .options("--store-prefix", &self.prefix)
            .options("--store-endpoint", &self.endpoint)
            .options("--store-region", &self.region)
            .options("--store-keys", &self.credentials)
    }
}

/// The `borealis-node` command that runs a storage node.
#[derive(Clone, Debug)]
pub struct StorageCommand {
    /// The options that all nodes share.
    pub node: NodeOptions,
    /// The storage node's ID; `None` takes the ID from the end of the host name.
    pub id: Option<u16>,
    /// The directory with the storage node's data.
    pub data_dir: PathBuf,
    /// The listen address for instances and other storage nodes.
    pub listen: SocketAddr,
    /// The directory in which the storage node creates base backups on request.
    pub snapshots_dir: Option<PathBuf>,
}

impl StorageCommand {
    /// Returns the command line that runs the storage node.
    pub fn build(&self) -> CommandLine {
        CommandLine::new("storage")
            .flag("--id-from-hostname", self.id.is_none())
            .options("--id", self.id.map(|id| id.to_string()))
            .append(self.node.cluster_options())
            .option("--nodes", self.node.storage_addresses.len().to_string())
            .option("--peers", self.node.storage_addresses.join(","))
            .option("--data-dir", &self.data_dir)
            .option("--listen", self.listen.to_string())
            .append(self.node.process_options())
            .options("--snapshots", &self.snapshots_dir)
    }
}

/// How an instance learns its name.
#[derive(Clone, Debug)]
pub enum InstanceIdentity {
    /// The name is the host name, and ends with the ordinal.
    FromHostname,
    /// The command line contains the identity.
    Explicit {
        /// The instance's name.
        name: String,
        /// The instance's zero-based index.
        ordinal: u16,
        /// The instance's promotion tier.
        tier: u8,
    },
}

/// How an instance learns the administrator's user name.
#[derive(Clone, Debug)]
pub enum AdminUser {
    /// The command line contains the user name.
    Name(String),
    /// This file contains the user name.
    File(PathBuf),
}

/// The `borealis-node` command that runs a database instance.
#[derive(Clone, Debug)]
pub struct InstanceCommand {
    /// The options that all nodes share.
    pub node: NodeOptions,
    /// The instance's name, ordinal and promotion tier.
    pub identity: InstanceIdentity,
    /// The listen address for MySQL clients.
    pub listen: SocketAddr,
    /// The port that clients connect to, if it differs from the listen port.
    pub advertised_port: Option<u16>,
    /// The size of the cache; `None` uses the node's default.
    pub cache_bytes: Option<u64>,
    /// The administrator's user name.
    pub user: AdminUser,
    /// The file with the administrator's password.
    pub password_file: PathBuf,
    /// The directory with the certificate for client connections.
    pub tls_dir: PathBuf,
    /// The database that is created at the first start.
    pub database: String,
    /// How long the instance keeps its network address after shutdown, so that clients are refused
    /// immediately instead of timing out.
    pub linger: Option<Duration>,
    /// The server variables.
    pub parameters: BTreeMap<String, String>,
}

impl InstanceCommand {
    /// Returns the command line that runs the instance.
    pub fn build(&self) -> CommandLine {
        let line = CommandLine::new("instance");
        let line = match &self.identity {
            InstanceIdentity::FromHostname => line.flag("--name-from-hostname", true),
            InstanceIdentity::Explicit { name, ordinal, tier } => line
                .option("--name", name)
                .option("--ordinal", ordinal.to_string())
                .option("--tier", tier.to_string()),
        };
        let line = line
            .append(self.node.cluster_options())
            .option("--storage", self.node.storage_addresses.join(","))
            .option("--listen", self.listen.to_string())
            .append(self.node.process_options())
            .options("--advertised-port", self.advertised_port.map(|port| port.to_string()))
            .options(CACHE_FLAG, self.cache_bytes.map(|bytes| bytes.to_string()));
        let line = match &self.user {
            AdminUser::Name(name) => line.option("--user", name),
            AdminUser::File(path) => line.option("--user-file", path),
        };
        line.option("--password-file", &self.password_file)
            .option("--tls-dir", &self.tls_dir)
            .option("--database", &self.database)
            .options("--linger-seconds", self.linger.map(seconds))
            .options(PARAMETER_FLAG, self.parameters.iter().map(|(name, value)| format!("{name}={value}")))
    }
}

/// When an archive may write backups to an object store prefix that another cluster may still be using.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupTakeoverPolicy {
    /// The archive writes once no other cluster owns the prefix.
    WhenFree,
    /// The archive takes ownership immediately.
    TakeOver,
    /// The archive never writes to the prefix, because the cluster is only a trial restore (restore drill).
    Drill,
}

/// The options for an archive's continuous backup to object storage.
#[derive(Clone, Debug)]
pub struct BackupOptions {
    /// The bucket to write to.
    pub bucket: BucketOptions,
    /// How long backups are kept.
    pub retention: Duration,
    /// When the archive may write to a bucket prefix that another cluster may still be using.
    pub ownership: BackupTakeoverPolicy,
}

impl BackupOptions {
    fn build(&self) -> CommandLine {
        self.bucket
            .build()
            .option("--store-retention-seconds", seconds(self.retention))
            .flag("--store-take-over", self.ownership == BackupTakeoverPolicy::TakeOver)
            .flag("--store-drill", self.ownership == BackupTakeoverPolicy::Drill)
    }
}

/// The `borealis-node` command that runs an archive, which records a cluster's changes for point-in-time
/// recovery.
#[derive(Clone, Debug)]
pub struct ArchiveCommand {
    /// The options that all nodes share.
    pub node: NodeOptions,
    /// The directory with the archive's data.
    pub dir: PathBuf,
    /// The backtrack window.
    pub window: Duration,
    /// The address on which new storage nodes download the data of a restore point; `None` if the archive
    /// does not serve such downloads.
    pub listen: Option<SocketAddr>,
    /// The backup to object storage, if one is configured.
    pub backup: Option<BackupOptions>,
    /// The directory with a playground's snapshots, which the backup includes.
    pub snapshots_dir: Option<PathBuf>,
}

impl ArchiveCommand {
    /// Returns the command line that runs the archive.
    pub fn build(&self) -> CommandLine {
        CommandLine::new("archive")
            .append(self.node.cluster_options())
            .option("--storage", self.node.storage_addresses.join(","))
            .option("--dir", &self.dir)
            .option("--window-seconds", seconds(self.window))
            .options("--listen", self.listen.map(|address| address.to_string()))
            .append(self.node.process_options())
            .append(self.backup.as_ref().map(BackupOptions::build))
            .options("--snapshots", &self.snapshots_dir)
    }
}

/// The `borealis-node` command that initializes a storage node's disk with the data of a past point in time,
/// downloaded from an archive.
#[derive(Clone, Debug)]
pub struct BootstrapStorageCommand {
    /// The name of the cluster that owns the archive.
    pub cluster: String,
    /// The archive's `host:port`.
    pub archive: String,
    /// The target time, in milliseconds since the Unix epoch.
    pub target_time: u64,
    /// A unique name for this bootstrap request. Repeating the command with the same name on the same disk
    /// has no effect.
    pub name: String,
    /// The directory with the storage node's data.
    pub data_dir: PathBuf,
    /// Whether existing data is erased.
    pub replace: bool,
    /// Mutual TLS with the archive.
    pub tls: Option<NodeTlsOptions>,
}

impl BootstrapStorageCommand {
    /// Returns the command line that initializes the storage node's disk.
    pub fn build(&self) -> CommandLine {
        CommandLine::new("begin")
            .option("--cluster", &self.cluster)
            .option("--archive", &self.archive)
            .option("--moment", self.target_time.to_string())
            .option("--name", &self.name)
            .option("--data-dir", &self.data_dir)
            .flag("--replace", self.replace)
            .append(self.tls.as_ref().map(NodeTlsOptions::build))
    }
}

/// The location of the backup that a [`RecoverFromBackupCommand`] reads.
#[derive(Clone, Debug)]
pub enum BackupSource {
    /// A backup in object storage.
    Bucket {
        /// The bucket to read from.
        bucket: BucketOptions,
        /// The target time, in milliseconds since the Unix epoch; `None` means the latest.
        target_time: Option<u64>,
        /// The volume's ID, if several clusters with the same name have used the bucket.
        volume: Option<String>,
    },
    /// A copy of an archive's directory, restored from a VolumeSnapshot.
    ArchiveCopy(PathBuf),
}

/// Creates a base backup from a backup in object storage, or from a copy of an archive.
#[derive(Clone, Debug)]
pub struct RecoverFromBackupCommand {
    /// The name of the cluster that was backed up.
    pub cluster: String,
    /// The directory to create the base backup in.
    pub into: PathBuf,
    /// An ID that makes the command idempotent: if a run with the same ID has already succeeded, the command
    /// does nothing.
    pub restore_id: Option<String>,
    /// The location of the backup.
    pub source: BackupSource,
    /// The snapshot to restore, instead of a point in time.
    pub snapshot: Option<String>,
}

impl RecoverFromBackupCommand {
    /// Returns the command line that restores the backup.
    pub fn build(&self) -> CommandLine {
        let line = CommandLine::new("recover")
            .option("--cluster", &self.cluster)
            .option("--into", &self.into)
            .options("--once", &self.restore_id);
        match &self.source {
            BackupSource::Bucket { bucket, target_time, volume } => line
                .append(bucket.build())
                .options("--moment", target_time.map(|time| time.to_string()))
                .options("--snapshot", &self.snapshot)
                .options("--volume", volume),
            BackupSource::ArchiveCopy(dir) => {
                line.option("--copied", dir).options("--snapshot", &self.snapshot)
            }
        }
    }
}

/// The `borealis-node` command that reconstructs the data of a past point in time from a local archive
/// directory and saves it as a base backup.
#[derive(Clone, Debug)]
pub struct RebuildFromArchiveCommand {
    /// The directory with the archive's data.
    pub archive_dir: PathBuf,
    /// The target time, in milliseconds since the Unix epoch.
    pub target_time: u64,
    /// The directory to create the base backup in.
    pub into: PathBuf,
}

impl RebuildFromArchiveCommand {
    /// Returns the command line that creates the base backup from the archive.
    pub fn build(&self) -> CommandLine {
        CommandLine::new("rebuild")
            .option("--moment", self.target_time.to_string())
            .option("--archive", &self.archive_dir)
            .option("--into", &self.into)
    }
}

fn seconds(duration: Duration) -> String {
    duration.as_secs().to_string()
}
