//! The data directory: its layout, its lock, and the state kept between runs.
//!
//! ```text
//! DATA_DIR/playground.json    the cluster's spec and the ports of the last run (written by the supervisor)
//! DATA_DIR/lock               locked by the supervisor while it runs
//! DATA_DIR/control.sock       the supervisor's control socket, except in a container
//! DATA_DIR/mysql.sock         a link to a container's socket for MySQL clients
//! DATA_DIR/password           the database administrator's password, readable only by the owner
//! DATA_DIR/setup.json         the users' passwords and the pending init SQL, readable only by the owner
//! DATA_DIR/tls/               TLS certificates; clients trust ca.crt
//! DATA_DIR/storage/NAME/      a storage node's disk
//! DATA_DIR/storage.new/       replacement disks, during `restore`
//! DATA_DIR/snapshots/NAME/    a snapshot
//! DATA_DIR/aws/               state of `up --aws`
//! DATA_DIR/clusters/NAME/     a green cluster or one created through the RDS API, with the same layout
//! DATA_DIR/playground-clusters.json    the clusters' public names, and their deployments
//! DATA_DIR/hosts              the clusters' DNS names, with `--domain`
//! DATA_DIR/clones/NUMBER/     a cluster cloned in the console, with the same layout
//! DATA_DIR/archive/           the change log for point-in-time recovery, if enabled
//! DATA_DIR/logs/NAME.log      a process's output
//! DATA_DIR/run/NAME.pid       a running process's ID
//! DATA_DIR/run/sockets        a link to a container's sockets
//! ```
//! Other files are never removed.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crds::certificates::{self, CertificateError};
use crds::cluster::AuroraClusterSpec;
use crds::names::Component;
use crds::node_tls::CertificateAuthorities;
use node_base_backup::BaseBackup;
use serde::{Deserialize, Serialize};

use crate::cluster_registry::{ClusterRegistry, HOSTS_FILE, OWN_CLUSTER, REGISTRY_FILE, replace_suffix};
use crate::instance_list::InstanceListEntry;
use crate::snapshots::SnapshotError;
use crate::status::shell_quote;

/// The directory of snapshots.
const SNAPSHOTS: &str = "snapshots";
/// The directories of the RDS API server and of the additional clusters created through it.
const AWS: &str = "aws";
const CLUSTERS: &str = "clusters";
/// The directory of clones created in the console.
const CLONES: &str = "clones";
/// The directory into which a snapshot file is unpacked before it is installed on the disks.
pub(crate) const UNPACKED: &str = "unpacked";
const CONTROL_SOCKET: &str = "control.sock";
/// The Unix socket for MySQL clients in a container, or a link to it.
pub(crate) const MYSQL_SOCKET: &str = "mysql.sock";
/// Length of a generated password. 24 characters from an alphabet of 62 give 142 bits.
const PASSWORD_CHARS: usize = 24;
/// A log larger than this is rotated before its process starts again.
const LOG_BYTES_MAX: u64 = 16 << 20;
/// How much of a log's end is read to find its last lines.
const LOG_TAIL_BYTES: u64 = 16 << 10;

#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    #[error("there is no default data directory because HOME is not set: pass --data-dir DIR")]
    HomeNotSet,
    #[error(
        "{path:?} is not empty and is not a playground's data directory: pass another one with --data-dir"
    )]
    NotADataDir { path: PathBuf },
    #[error(
        "a playground is already running on {path:?}: stop it with {}, or pass another --data-dir",
        command_hint(path, "down --keep-data")
    )]
    AlreadyRunning { path: PathBuf },
    #[error(
        "no playground found in {path:?}: start one with {}, or pass another --data-dir",
        command_hint(path, "up")
    )]
    NotFound { path: PathBuf },
    #[error(
        "{path:?} already contains a cluster: pass another directory, or start that cluster with {}",
        command_hint(path, "up")
    )]
    ClusterExists { path: PathBuf },
    #[error("cannot {action} {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{path:?} is corrupt: remove the data directory if you do not need its data")]
    CorruptRecord { path: PathBuf, source: serde_json::Error },
    #[error("cannot create TLS certificates")]
    Certificate(#[source] CertificateError),
    #[error("cannot get random bytes for a password: {reason}")]
    Random { reason: String },
}

impl DataDirError {
    /// Returns a `map_err` closure that wraps an I/O error with the action and path.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DataDirError {
        move |source| DataDirError::Io { action, path: path.to_path_buf(), source }
    }
}

/// Formats a command to suggest to the user. The command always includes `--data-dir`, so that it cannot act
/// on the default directory by mistake.
pub(crate) fn command_hint(data_dir: &Path, words: &str) -> String {
    format!("`borealis-node playground {words} --data-dir {}`", shell_quote(&data_dir.to_string_lossy()))
}

/// The contents of `playground.json`: the cluster's spec and ports. They persist between runs, and playground
/// commands read them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PlaygroundMetadata {
    /// The name in the nodes' `--cluster` option. After a blue/green switchover, the public name differs.
    pub(crate) cluster: String,
    /// The end of the names in `roster`, such as `-old1`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) suffix: String,
    /// The spec from the cluster's manifest.
    pub(crate) spec: AuroraClusterSpec,
    /// The DNS suffix of the endpoint names.
    #[serde(default)]
    pub(crate) domain: Option<String>,
    /// The instances, if any were added or removed at run time. If none were, the manifest determines the
    /// instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) roster: Option<Vec<InstanceListEntry>>,
    /// The database administrator's name, if it is not the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<String>,
    /// The `--bind` address, if one was given.
    #[serde(default)]
    pub(crate) bind: Option<IpAddr>,
    /// Whether the cluster was created from a snapshot. If so, the event scheduler is disabled unless the
    /// manifest enables it.
    #[serde(default)]
    #[serde(rename = "seeded")]
    pub(crate) from_snapshot: bool,
    /// The first of the consecutive ports that are used for everything except MySQL connections.
    #[serde(rename = "block")]
    pub(crate) port_block: Option<u16>,
    /// The first MySQL port and the console's port of the last run, which the next `up` prefers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mysql_port: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) console_port: Option<u16>,
    /// Path of the control socket, which release 0.4.0 requires after a downgrade. The path is wrong if the
    /// directory has been copied or moved.
    pub(crate) control: PathBuf,
}

impl PlaygroundMetadata {
    pub(crate) fn set_suffix(&mut self, suffix: &str) {
        for instance in self.roster.iter_mut().flatten().filter(|_| self.suffix != suffix) {
            instance.name = replace_suffix(&instance.name, &self.suffix, suffix);
        }
        suffix.clone_into(&mut self.suffix);
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DataDir {
    root: PathBuf,
}

/// The exclusive lock on a data directory, released when dropped.
pub(crate) type DataDirLock = File;

impl DataDir {
    pub(crate) fn at(path: &Path) -> Result<DataDir, DataDirError> {
        Ok(DataDir { root: std::path::absolute(path).map_err(DataDirError::io("use", path))? })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }
    /// Formats a command for this directory to suggest to the user.
    pub(crate) fn command_hint(&self, words: &str) -> String {
        command_hint(&self.root, words)
    }
    /// Returns the directory of the RDS API server, which is laid out like a cluster's.
    pub(crate) fn aws_api_dir(&self) -> DataDir {
        DataDir { root: self.root.join(AWS) }
    }
    /// Returns the parent directory of additional clusters created through the RDS API.
    pub(crate) fn clusters_dir(&self) -> PathBuf {
        self.root.join(CLUSTERS)
    }
    /// Returns the data directory whose `clusters/` contains this one, or else this one.
    pub(crate) fn top(&self) -> DataDir {
        let top = self.root.parent().filter(|parent| parent.ends_with(CLUSTERS)).and_then(Path::parent);
        let is_playground =
            |top: &&Path| top.join(REGISTRY_FILE).exists() || top.join(AWS).join("lock").exists();
        DataDir { root: top.filter(is_playground).unwrap_or(&self.root).to_owned() }
    }
    /// Returns the key of this directory's cluster in the registry.
    pub(crate) fn registry_key(&self) -> String {
        let name = self.root.file_name().filter(|_| self.top() != *self);
        name.map_or_else(|| OWN_CLUSTER.to_owned(), |name| name.to_string_lossy().into_owned())
    }
    /// Returns the directory of the cluster that has this key in the registry.
    pub(crate) fn member(&self, key: &str) -> DataDir {
        let top = self.top();
        if key == OWN_CLUSTER { top } else { DataDir { root: top.clusters_dir().join(key) } }
    }
    /// Returns this directory and those in its `clusters/`, including those of deleted clusters.
    pub(crate) fn with_members(&self) -> impl Iterator<Item = DataDir> + use<> {
        let entries = fs::read_dir(self.clusters_dir()).into_iter().flatten().flatten();
        let members = entries.map(|entry| entry.path()).filter(|path| path.is_dir());
        std::iter::once(self.clone()).chain(members.filter_map(|path| DataDir::at(&path).ok()))
    }
    pub(crate) fn password_file(&self) -> PathBuf {
        self.root.join("password")
    }
    pub(crate) fn setup_file(&self) -> PathBuf {
        self.root.join("setup.json")
    }
    pub(crate) fn tls_dir(&self) -> PathBuf {
        self.root.join("tls")
    }
    /// Returns the directory of a component's mutual TLS certificates.
    pub(crate) fn peer_certificate_dir(&self, component: Component) -> PathBuf {
        self.tls_dir().join(component.label())
    }
    pub(crate) fn storage_dir(&self, name: &str) -> PathBuf {
        self.root.join("storage").join(name)
    }
    pub(crate) fn snapshots_dir(&self) -> PathBuf {
        self.root.join(SNAPSHOTS)
    }
    /// Returns an unused directory for a new clone.
    pub(crate) fn next_clone_dir(&self) -> PathBuf {
        let candidates = (1_u64..).map(|number| self.root.join(CLONES).join(number.to_string()));
        candidates
            .into_iter()
            .find(|candidate| !candidate.exists())
            .expect("an unbounded range contains an unused number")
    }
    pub(crate) fn archive_dir(&self) -> PathBuf {
        self.root.join("archive")
    }
    pub(crate) fn logs_dir(&self) -> PathBuf {
        self.root.join("logs")
    }
    pub(crate) fn log_file(&self, name: &str) -> PathBuf {
        self.logs_dir().join(format!("{name}.log"))
    }
    pub(crate) fn run_dir(&self) -> PathBuf {
        self.root.join("run")
    }
    fn faults_dir(&self) -> PathBuf {
        self.run_dir().join("faults")
    }
    pub(crate) fn fault_file(&self, name: &str) -> PathBuf {
        self.faults_dir().join(format!("{name}.json"))
    }
    pub(crate) fn pid_file(&self, name: &str) -> PathBuf {
        self.run_dir().join(format!("{name}.pid"))
    }
    /// Returns the path at which `up --detach` leaves the manifest for its background process.
    pub(crate) fn validated_manifest_path(&self) -> PathBuf {
        self.root.join("manifest.accepted")
    }
    fn metadata_file(&self) -> PathBuf {
        self.root.join("playground.json")
    }
    fn lock_file(&self) -> PathBuf {
        self.root.join("lock")
    }

    /// Creates the directory structure for `up` and locks the directory.
    pub(crate) fn create_and_lock(&self) -> Result<DataDirLock, DataDirError> {
        // A new file system already has `lost+found`, and snapshots remain after a cluster is deleted. Hidden
        // files such as `.gitkeep` are allowed, as in MySQL.
        let foreign = |entry: io::Result<fs::DirEntry>| {
            entry.is_ok_and(|entry| {
                let name = entry.file_name();
                let expected =
                    [SNAPSHOTS, AWS, CLUSTERS, CLONES, MYSQL_SOCKET, REGISTRY_FILE, HOSTS_FILE, "lost+found"];
                !name.as_encoded_bytes().starts_with(b".") && !expected.map(Into::into).contains(&name)
            })
        };
        let used = fs::read_dir(&self.root).is_ok_and(|mut entries| entries.any(foreign));
        if used && !self.metadata_file().exists() && !self.lock_file().exists() {
            return Err(DataDirError::NotADataDir { path: self.root.clone() });
        }
        let create = |dir: &Path| {
            DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(DataDirError::io("create", dir))
        };
        create(&self.root)?;
        // Create the lock file first: if `up` is interrupted, that file identifies the directory as a
        // playground's.
        let dir_lock = self.try_lock()?;
        ["storage", "logs", "run"].into_iter().try_for_each(|dir| create(&self.root.join(dir)))?;
        // Faults do not outlast the playground's run.
        let faults = self.faults_dir();
        ignore_not_found(fs::remove_dir_all(&faults)).map_err(DataDirError::io("remove", &faults))?;
        create(&faults)?;
        self.finish_disk_replacement()?;
        Ok(dir_lock)
    }

    /// Replaces every storage node's disk with one that bootstraps from the base backup. The replacement is
    /// atomic, even if this process crashes.
    pub(crate) fn replace_disks(&self, backup: &BaseBackup, names: &[String]) -> Result<(), SnapshotError> {
        let (disks, new, old) = self.disk_dirs();
        self.finish_disk_replacement()?;
        let install = |name: &String| -> Result<(), SnapshotError> {
            backup.copy_to(&new.join(name).join("seed"))?;
            Ok(sync_dir(&new.join(name))?)
        };
        if let Err(error) = names.iter().try_for_each(install) {
            // The next start removes whatever cannot be removed now.
            let _ = fs::remove_dir_all(&new);
            return Err(error);
        }
        sync_dir(&new)?;
        fs::rename(&disks, &old).map_err(DataDirError::io("rename", &disks))?;
        Ok(self.finish_disk_replacement()?)
    }

    /// Whether a storage node has ever run on one of the disks.
    pub(crate) fn has_volume(&self) -> Result<bool, DataDirError> {
        let (disks, ..) = self.disk_dirs();
        let entries = fs::read_dir(&disks).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(DataDirError::io("read", &disks))?;
        let used = |disk: &fs::DirEntry| {
            ["volume.json", "log", "rows"].iter().any(|name| disk.path().join(name).exists())
        };
        Ok(entries.iter().any(used))
    }

    /// Returns whether the directory holds only the leftovers of an `up` or `clone` that was interrupted
    /// before the first start.
    pub(crate) fn has_only_startup_leftovers(&self) -> bool {
        self.lock_file().exists()
            && !self.has_metadata_file()
            && matches!(self.has_volume(), Ok(false))
            && self.try_lock().is_ok()
    }

    /// Removes the base backups left by an interrupted `clone` or `up --from-snapshot`, so that a new cluster does not
    /// bootstrap from them.
    pub(crate) fn discard_staged_backups(&self) -> Result<(), DataDirError> {
        let (disks, ..) = self.disk_dirs();
        for disk in fs::read_dir(&disks).map_err(DataDirError::io("read", &disks))?.flatten() {
            let backup_dir = disk.path().join("seed");
            if backup_dir.is_dir() {
                fs::remove_dir_all(&backup_dir).map_err(DataDirError::io("remove", &backup_dir))?;
            }
        }
        Ok(())
    }

    /// Returns the directories of the storage nodes' current disks, of their replacements during a restore,
    /// and of the replaced disks.
    fn disk_dirs(&self) -> (PathBuf, PathBuf, PathBuf) {
        (self.root.join("storage"), self.root.join("storage.new"), self.root.join("storage.old"))
    }

    /// Completes or rolls back a disk replacement. Once the old disks have been renamed, the new ones are
    /// committed.
    fn finish_disk_replacement(&self) -> Result<(), DataDirError> {
        let (disks, new, old) = self.disk_dirs();
        if old.exists() && new.exists() {
            // `create_and_lock` may have created an empty `storage` directory.
            ignore_not_found(fs::remove_dir(&disks)).map_err(DataDirError::io("remove", &disks))?;
            fs::rename(&new, &disks).map_err(DataDirError::io("rename", &new))?;
            sync_dir(&self.root)?;
        }
        for rest in [old, new] {
            ignore_not_found(fs::remove_dir_all(&rest)).map_err(DataDirError::io("remove", &rest))?;
        }
        Ok(())
    }

    /// Locks the directory, which must exist, without waiting.
    pub(crate) fn try_lock(&self) -> Result<DataDirLock, DataDirError> {
        let lock = self.open_lock()?;
        match lock.try_lock() {
            Ok(()) => Ok(lock),
            Err(TryLockError::WouldBlock) => Err(DataDirError::AlreadyRunning { path: self.root.clone() }),
            Err(TryLockError::Error(source)) => Err(DataDirError::io("lock", &self.lock_file())(source)),
        }
    }

    /// Returns whether a supervisor has locked the directory.
    pub(crate) fn is_running(&self) -> bool {
        self.lock_file().exists() && matches!(self.try_lock(), Err(DataDirError::AlreadyRunning { .. }))
    }

    /// Locks the directory, waiting for a supervisor that is shutting down to release it.
    pub(crate) fn lock_after_supervisor_exits(&self) -> Result<DataDirLock, DataDirError> {
        let lock = self.open_lock()?;
        lock.lock().map_err(DataDirError::io("lock", &self.lock_file()))?;
        Ok(lock)
    }

    fn open_lock(&self) -> Result<File, DataDirError> {
        let path = self.lock_file();
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        opened.map_err(DataDirError::io("open", &path))
    }

    /// Returns whether a cluster has been started in this directory, even if its `playground.json` cannot be
    /// read.
    pub(crate) fn has_metadata_file(&self) -> bool {
        self.metadata_file().exists()
    }

    /// Reads `playground.json`, which describes the last run. Returns `None` if no cluster has run here.
    pub(crate) fn record(&self) -> Result<Option<PlaygroundMetadata>, DataDirError> {
        let path = self.metadata_file();
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|source| DataDirError::CorruptRecord { path, source }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(DataDirError::io("read", &path)(source)),
        }
    }

    pub(crate) fn write_metadata(&self, record: &PlaygroundMetadata) -> Result<(), DataDirError> {
        let path = self.metadata_file();
        let text = serde_json::to_vec_pretty(record).expect("a record of plain values serialises");
        node_atomic_file::write(&path, text).map_err(DataDirError::io("write", &path))
    }

    /// Returns the path of the supervisor's control socket.
    pub(crate) fn control_socket(&self) -> PathBuf {
        self.root.join(CONTROL_SOCKET)
    }

    /// Returns the device and inode of the directory currently at this path.
    pub(crate) fn device_and_inode(&self) -> Option<(u64, u64)> {
        fs::metadata(&self.root).ok().map(|found| (found.dev(), found.ino()))
    }

    /// Returns the database administrator's password, generating and storing one if necessary.
    pub(crate) fn password(&self) -> Result<String, DataDirError> {
        if let Some(password) = self.stored_password()? {
            return Ok(password);
        }
        let password = random_password()?;
        self.write_password(&password)?;
        Ok(password)
    }

    /// The content of the password file, as instances read it; `None` if the file is missing or blank.
    pub(crate) fn stored_password(&self) -> Result<Option<String>, DataDirError> {
        let path = self.password_file();
        match fs::read_to_string(&path) {
            Ok(text) if text.trim().is_empty() => Ok(None),
            Ok(text) => Ok(Some(text.trim_end_matches(['\n', '\r']).to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(DataDirError::io("read", &path)(error)),
        }
    }

    /// Replaces the password file atomically, because running instances read it every second.
    pub(crate) fn write_password(&self, password: &str) -> Result<(), DataDirError> {
        let path = self.password_file();
        node_atomic_file::write_private(&path, format!("{password}\n"))
            .map_err(DataDirError::io("write", &path))
    }

    /// Copies another playground's password.
    pub(crate) fn copy_password_from(&self, source: &DataDir) -> Result<(), DataDirError> {
        // If the source playground was deleted, it has snapshots but no password. A new password is then
        // generated at startup.
        source.stored_password()?.map_or(Ok(()), |password| self.write_password(&password))
    }

    /// Copies the certificates of another playground's endpoints, so that its clients trust this one too.
    pub(crate) fn copy_certificates_from(&self, source: &DataDir) -> Result<(), DataDirError> {
        let read = |name| {
            let path = source.tls_dir().join(name);
            fs::read_to_string(&path).map_err(DataDirError::io("read", &path))
        };
        write_certificates(&self.tls_dir(), [read("ca.crt")?, read("tls.crt")?, read("tls.key")?])
    }

    /// Issues certificates for the cluster's endpoints, unless they exist and are still `valid`.
    pub(crate) fn ensure_server_certificates(
        &self,
        cluster: &str,
        names: Vec<String>,
        valid: bool,
    ) -> Result<(), DataDirError> {
        let dir = self.tls_dir();
        if valid && dir.join("tls.key").exists() {
            return Ok(());
        }
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into_iter().chain(names).collect();
        let issued = certificates::issue(cluster, names).map_err(DataDirError::Certificate)?;
        write_certificates(&dir, [issued.authority, issued.certificate, issued.key])
    }

    /// Issues the certificates for mutual TLS between nodes. This happens at every start, so they are always
    /// valid.
    pub(crate) fn issue_peer_certificates(&self, cluster: &str) -> Result<(), DataDirError> {
        let now = SystemTime::now();
        let authorities = CertificateAuthorities::new(cluster, now).map_err(DataDirError::Certificate)?;
        for component in [Component::Storage, Component::Instance] {
            let issued = authorities.issue(cluster, component, now).map_err(DataDirError::Certificate)?;
            write_certificates(
                &self.peer_certificate_dir(component),
                [authorities.trust_bundle(), issued.certificate, issued.key],
            )?;
        }
        Ok(())
    }

    /// Opens a process's log for appending, after rotating it if it is very large.
    pub(crate) fn open_log(&self, name: &str) -> Result<File, DataDirError> {
        let path = self.log_file(name);
        if fs::metadata(&path).is_ok_and(|found| found.len() > LOG_BYTES_MAX) {
            fs::rename(&path, path.with_extension("log.old")).map_err(DataDirError::io("rename", &path))?;
        }
        OpenOptions::new().create(true).append(true).open(&path).map_err(DataDirError::io("open", &path))
    }

    /// Returns the last lines of a process's log.
    pub(crate) fn log_tail(&self, name: &str, lines: usize) -> Vec<String> {
        let mut bytes = Vec::new();
        // A missing log yields no lines.
        let _ = File::open(self.log_file(name)).and_then(|mut log| {
            let length = log.metadata()?.len();
            log.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES)))?;
            log.read_to_end(&mut bytes)
        });
        let text = String::from_utf8_lossy(&bytes);
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].iter().map(|line| (*line).to_owned()).collect()
    }

    /// Removes everything that the playground created except snapshots, and then the directory if it is
    /// empty. Clients of a cluster that has replaced this one still find the password and the certificates here.
    pub(crate) fn remove(&self, _held: DataDirLock) -> Result<(), DataDirError> {
        let (top, key) = (self.top(), self.registry_key());
        let has_successor =
            key == OWN_CLUSTER && ClusterRegistry::read(self).is_ok_and(|it| it.successor.is_some());
        let is_removed = |name: &&str| !has_successor || !["tls", "password", "lock"].contains(name);
        let _ = fs::remove_file(self.control_socket());
        for dir in ["storage", "storage.new", "storage.old", UNPACKED, "archive", "logs", "run", "tls"]
            .into_iter()
            .filter(is_removed)
        {
            let path = self.root.join(dir);
            ignore_not_found(fs::remove_dir_all(&path)).map_err(DataDirError::io("remove", &path))?;
        }
        for file in [
            "password",
            "password.new",
            "password.part",
            "manifest.accepted",
            "playground.json",
            "playground.json.new",
            "playground.json.part",
            "setup.json",
            "setup.json.part",
            "lock",
        ]
        .into_iter()
        .filter(is_removed)
        {
            let path = self.root.join(file);
            ignore_not_found(fs::remove_file(&path)).map_err(DataDirError::io("remove", &path))?;
        }
        ClusterRegistry::update(self, |registry| {
            registry.clusters.remove(&key);
            registry.successor.take_if(|successor| *successor == key);
            Ok::<_, DataDirError>(())
        })?;
        let _ = fs::remove_dir(self.clusters_dir());
        // Removing the clones directory fails if it is not empty, so existing clones are kept.
        let _ = fs::remove_dir(self.root.join(CLONES));
        // Removing the data directory fails if the user has other files in it, which must be kept.
        let _ = fs::remove_dir(self.snapshots_dir());
        let _ = fs::remove_dir(&self.root);
        let _ = fs::remove_dir(top.clusters_dir());
        Ok(())
    }
}

fn write_certificates(dir: &Path, texts: [String; 3]) -> Result<(), DataDirError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(DataDirError::io("create", dir))?;
    // Write the key last, because its presence marks the set as complete.
    for (name, text) in ["ca.crt", "tls.crt", "tls.key"].into_iter().zip(texts) {
        let path = dir.join(name);
        node_atomic_file::write_private(&path, text).map_err(DataDirError::io("write", &path))?;
    }
    Ok(())
}

/// Makes a directory's entries durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), DataDirError> {
    node_atomic_file::sync_dir(dir).map_err(DataDirError::io("write", dir))
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

pub(crate) fn random_password() -> Result<String, DataDirError> {
    const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    let mut password = String::with_capacity(PASSWORD_CHARS);
    while password.len() < PASSWORD_CHARS {
        let mut bytes = [0_u8; 32];
        getrandom::fill(&mut bytes).map_err(|error| DataDirError::Random { reason: error.to_string() })?;
        // Bytes beyond a multiple of 62 are dropped, so that no character is likelier than another.
        let usable = bytes.iter().filter(|byte| usize::from(**byte) < 4 * ALPHABET.len());
        let remaining = PASSWORD_CHARS - password.len();
        password.extend(
            usable.take(remaining).map(|byte| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()])),
        );
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout() -> (tempfile::TempDir, DataDir) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let layout = DataDir::at(&dir.path().join("play")).expect("a path");
        (dir, layout)
    }

    #[test]
    fn password_is_generated_once_and_readable_only_by_the_owner() {
        use std::os::unix::fs::PermissionsExt;
        let (_dir, layout) = layout();
        let _held = layout.create_and_lock().expect("prepared");
        let first = layout.password().expect("a password");
        assert_eq!(first.len(), PASSWORD_CHARS);
        assert_eq!(layout.password().expect("the same"), first);
        let mode = fs::metadata(layout.password_file()).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn directory_lock_is_exclusive() {
        let (_dir, layout) = layout();
        let dir_lock = layout.create_and_lock().expect("prepared");
        assert!(matches!(layout.try_lock(), Err(DataDirError::AlreadyRunning { .. })));
        drop(dir_lock);
        layout.try_lock().expect("free again");
    }

    #[test]
    fn directory_with_other_files_is_refused() {
        let (dir, _) = layout();
        fs::write(dir.path().join("thesis.tex"), "years of work").expect("written");
        let layout = DataDir::at(dir.path()).expect("a path");
        assert!(matches!(layout.create_and_lock(), Err(DataDirError::NotADataDir { .. })));
    }

    #[test]
    fn removal_keeps_unrelated_files() {
        let (_dir, layout) = layout();
        let dir_lock = layout.create_and_lock().expect("prepared");
        layout.password().expect("a password");
        fs::write(layout.root().join("notes.txt"), "mine").expect("written");
        layout.remove(dir_lock).expect("removed");
        let left: Vec<_> =
            fs::read_dir(layout.root()).expect("kept").map(|e| e.expect("entry").file_name()).collect();
        assert_eq!(left, ["notes.txt"]);
    }

    #[test]
    fn command_hint_quotes_the_directory_for_the_shell() {
        let text = command_hint(Path::new("/tmp/my data"), "down");
        assert_eq!(text, "`borealis-node playground down --data-dir '/tmp/my data'`");
    }
}
