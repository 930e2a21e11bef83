//! The data directory: where everything lies, who holds it, and what is kept between runs.
//!
//! ```text
//! DATA_DIR/playground.json    what this directory is, and the ports of the last run (written by the supervisor)
//! DATA_DIR/lock               held by the supervisor for as long as it lives
//! DATA_DIR/control.sock       where it takes orders
//! DATA_DIR/password           of the database user, readable by the owner only
//! DATA_DIR/tls/               certificates for clients that want TLS: ca.crt is theirs
//! DATA_DIR/storage/NAME/      a storage node's disk
//! DATA_DIR/storage.new/       the disks that take their place, while `restore` is at it
//! DATA_DIR/snapshots/NAME/    a snapshot
//! DATA_DIR/aws/               what `up --aws` keeps
//! DATA_DIR/clusters/NAME/     a cluster that AWS's clients have made, laid out like this
//! DATA_DIR/clones/NUMBER/     a cluster that was cloned in the console, laid out like this
//! DATA_DIR/archive/           the history since, if the cluster can go back to any moment
//! DATA_DIR/logs/NAME.log      what a process printed
//! DATA_DIR/run/NAME.pid       its process id while it runs
//! ```
//! Nothing outside these names is ever removed.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crds::certificates::{self, CertificateError};
use crds::cluster::AuroraClusterSpec;
use crds::names::Component;
use crds::peers::Authorities;
use node_base_backup::Seed;
use serde::{Deserialize, Serialize};

use crate::roster::Named;
use crate::snapshots::SnapshotError;
use crate::status::for_shell;

/// The directory of snapshots.
const SNAPSHOTS: &str = "snapshots";
/// The directory of what serves AWS's clients, and that of the clusters that they have made beside the first one.
const AWS: &str = "aws";
const CLUSTERS: &str = "clusters";
/// The directory of clones that the console has made.
const CLONES: &str = "clones";
/// Where a snapshot file is unpacked until the disks have it.
pub(crate) const UNPACKED: &str = "unpacked";
const CONTROL_SOCKET: &str = "control.sock";
/// Length of a generated password, in characters: 24 of 62 kinds are 142 bits.
const PASSWORD_CHARS: usize = 24;
/// A log larger than this is moved aside before its process starts again, in bytes.
const LOG_BYTES_MAX: u64 = 16 << 20;
/// How far from a log's end its last lines are looked for, in bytes.
const LOG_TAIL_BYTES: u64 = 16 << 10;

#[derive(Debug, thiserror::Error)]
pub enum LayoutError {
    #[error("there is no default data directory because HOME is not set: pass --data-dir DIR")]
    NoHome,
    #[error(
        "{path:?} is not empty and is not a playground's data directory: pass another one with --data-dir"
    )]
    Foreign { path: PathBuf },
    #[error(
        "a playground is already running on {path:?}: stop it with {}, or pass another --data-dir",
        hint(path, "down --keep-data")
    )]
    Running { path: PathBuf },
    #[error(
        "there is no playground in {path:?}: start one with {}, or pass another --data-dir",
        hint(path, "up")
    )]
    Absent { path: PathBuf },
    #[error(
        "there is a cluster in {path:?} already: pass another directory, or start that cluster with {}",
        hint(path, "up")
    )]
    Used { path: PathBuf },
    #[error("cannot {action} {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{path:?} is damaged: remove the directory if its rows are not needed")]
    Damaged { path: PathBuf, source: serde_json::Error },
    #[error("cannot make certificates for TLS")]
    Certificate(#[source] CertificateError),
    #[error("cannot get random bytes for a password: {reason}")]
    Random { reason: String },
}

impl LayoutError {
    /// For `map_err`: a file cannot be used.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LayoutError {
        move |source| LayoutError::Io { action, path: path.to_path_buf(), source }
    }
}

/// A command to suggest to the user. It always names the directory: without it the command would act on the default one.
pub(crate) fn hint(data_dir: &Path, words: &str) -> String {
    format!("`borealis-node playground {words} --data-dir {}`", for_shell(&data_dir.to_string_lossy()))
}

/// What is kept about a playground between runs, and found by commands during one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The cluster's name.
    pub(crate) cluster: String,
    /// What its manifest said.
    pub(crate) spec: AuroraClusterSpec,
    /// What the endpoints' names ended with.
    #[serde(default)]
    pub(crate) domain: Option<String>,
    /// Its instances, where some were added or removed while it ran. Otherwise they are as the manifest counts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) roster: Option<Vec<Named>>,
    /// The database user, where it is not the usual one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<String>,
    /// The address that everything listened on, where one was named.
    #[serde(default)]
    pub(crate) bind: Option<IpAddr>,
    /// It began from a snapshot: events that its source had do not run unless its manifest says so.
    #[serde(default)]
    pub(crate) seeded: bool,
    /// First of the ports that are not MySQL's.
    pub(crate) block: Option<u16>,
    /// Where the supervisor took orders. Earlier releases read it; it is wrong in a copied or moved directory.
    pub(crate) control: PathBuf,
}

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    root: PathBuf,
}

/// Proof that this process holds the directory: its lock, released when dropped.
pub(crate) type Held = File;

impl Layout {
    /// The directory that a command line names, or the default.
    pub(crate) fn of(given: Option<&Path>) -> Result<Layout, LayoutError> {
        let root = match given {
            Some(path) => path.to_path_buf(),
            None => default_root(std::env::var_os("XDG_DATA_HOME"), std::env::var_os("HOME"))
                .ok_or(LayoutError::NoHome)?,
        };
        let root = std::path::absolute(&root).map_err(LayoutError::io("use", &root))?;
        Ok(Layout { root })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }
    /// A command for this directory, to suggest to the user.
    pub(crate) fn hint(&self, words: &str) -> String {
        hint(&self.root, words)
    }
    /// Of what serves AWS's clients: laid out like a cluster's, without the cluster.
    pub(crate) fn aws(&self) -> Layout {
        Layout { root: self.root.join(AWS) }
    }
    /// Where clusters are that AWS's clients have made beside the first one.
    pub(crate) fn clusters_dir(&self) -> PathBuf {
        self.root.join(CLUSTERS)
    }
    pub(crate) fn password_file(&self) -> PathBuf {
        self.root.join("password")
    }
    pub(crate) fn tls_dir(&self) -> PathBuf {
        self.root.join("tls")
    }
    /// With what members of this kind show each other.
    pub(crate) fn peer_dir(&self, part: Component) -> PathBuf {
        self.tls_dir().join(part.label())
    }
    pub(crate) fn storage_dir(&self, name: &str) -> PathBuf {
        self.root.join("storage").join(name)
    }
    pub(crate) fn snapshots_dir(&self) -> PathBuf {
        self.root.join(SNAPSHOTS)
    }
    /// For a new clone that is given no place.
    pub(crate) fn place_for_clone(&self) -> PathBuf {
        let places = (1_u64..).map(|number| self.root.join(CLONES).join(number.to_string()));
        places.into_iter().find(|place| !place.exists()).expect("there are more numbers than clones")
    }
    pub(crate) fn archive_dir(&self) -> PathBuf {
        self.root.join("archive")
    }
    pub(crate) fn log_file(&self, name: &str) -> PathBuf {
        self.root.join("logs").join(format!("{name}.log"))
    }
    pub(crate) fn pid_file(&self, name: &str) -> PathBuf {
        self.root.join("run").join(format!("{name}.pid"))
    }
    /// Where `up --detach` leaves the manifest for its background process.
    pub(crate) fn accepted_manifest(&self) -> PathBuf {
        self.root.join("manifest.accepted")
    }
    fn record_file(&self) -> PathBuf {
        self.root.join("playground.json")
    }
    fn lock_file(&self) -> PathBuf {
        self.root.join("lock")
    }

    /// Makes the directory ready for `up` and takes it.
    pub(crate) fn prepare(&self) -> Result<Held, LayoutError> {
        // A new disk of its own has one folder already, and snapshots stay when a cluster goes.
        let foreign = |entry: io::Result<fs::DirEntry>| {
            entry.is_ok_and(|entry| {
                ![SNAPSHOTS, AWS, CLUSTERS, CLONES, "lost+found"].map(Into::into).contains(&entry.file_name())
            })
        };
        let used = fs::read_dir(&self.root).is_ok_and(|mut entries| entries.any(foreign));
        if used && !self.record_file().exists() && !self.lock_file().exists() {
            return Err(LayoutError::Foreign { path: self.root.clone() });
        }
        let create = |dir: &Path| {
            DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(LayoutError::io("create", dir))
        };
        create(&self.root)?;
        // The lock file comes first: after an interruption it identifies the directory as a playground's.
        let held = self.hold()?;
        ["storage", "logs", "run"].into_iter().try_for_each(|dir| create(&self.root.join(dir)))?;
        self.finish_replacing()?;
        Ok(held)
    }

    /// Gives every storage node another disk, which begins from the seed. All do or none does, whenever this process dies.
    pub(crate) fn replace_disks(&self, seed: &Seed, names: &[String]) -> Result<(), SnapshotError> {
        let (disks, new, old) = self.disks();
        self.finish_replacing()?;
        let place = |name: &String| -> Result<(), SnapshotError> {
            seed.place(&new.join(name).join("seed"))?;
            Ok(sync_dir(&new.join(name))?)
        };
        if let Err(error) = names.iter().try_for_each(place) {
            // The next start removes whatever cannot be removed now.
            let _ = fs::remove_dir_all(&new);
            return Err(error);
        }
        sync_dir(&new)?;
        fs::rename(&disks, &old).map_err(LayoutError::io("rename", &disks))?;
        Ok(self.finish_replacing()?)
    }

    /// Whether a storage node has ever run on one of the disks.
    pub(crate) fn has_volume(&self) -> Result<bool, LayoutError> {
        let (disks, ..) = self.disks();
        let entries = fs::read_dir(&disks).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(LayoutError::io("read", &disks))?;
        let used = |disk: &fs::DirEntry| {
            ["volume.json", "log", "rows"].iter().any(|name| disk.path().join(name).exists())
        };
        Ok(entries.iter().any(used))
    }

    /// Whether the directory holds only what an `up` or a `clone` has left that was interrupted before the first start.
    pub(crate) fn is_unstarted(&self) -> bool {
        self.lock_file().exists()
            && !self.has_record()
            && matches!(self.has_volume(), Ok(false))
            && self.hold().is_ok()
    }

    /// Removes the seeds that an interrupted `clone` or `up --seed` has left, so that a new cluster does not begin with them.
    pub(crate) fn discard_seeds(&self) -> Result<(), LayoutError> {
        let (disks, ..) = self.disks();
        for disk in fs::read_dir(&disks).map_err(LayoutError::io("read", &disks))?.flatten() {
            let seed = disk.path().join("seed");
            if seed.is_dir() {
                fs::remove_dir_all(&seed).map_err(LayoutError::io("remove", &seed))?;
            }
        }
        Ok(())
    }

    /// The disks, those that take their place, and those that were there.
    fn disks(&self) -> (PathBuf, PathBuf, PathBuf) {
        (self.root.join("storage"), self.root.join("storage.new"), self.root.join("storage.old"))
    }

    /// Once the old disks are put aside the new ones are the cluster's.
    fn finish_replacing(&self) -> Result<(), LayoutError> {
        let (disks, new, old) = self.disks();
        if old.exists() && new.exists() {
            // `prepare` has made an empty one.
            absent_is_fine(fs::remove_dir(&disks)).map_err(LayoutError::io("remove", &disks))?;
            fs::rename(&new, &disks).map_err(LayoutError::io("rename", &new))?;
            sync_dir(&self.root)?;
        }
        for rest in [old, new] {
            absent_is_fine(fs::remove_dir_all(&rest)).map_err(LayoutError::io("remove", &rest))?;
        }
        Ok(())
    }

    /// Takes the directory, which must exist.
    pub(crate) fn hold(&self) -> Result<Held, LayoutError> {
        let lock = self.open_lock()?;
        match lock.try_lock() {
            Ok(()) => Ok(lock),
            Err(TryLockError::WouldBlock) => Err(LayoutError::Running { path: self.root.clone() }),
            Err(TryLockError::Error(source)) => Err(LayoutError::io("lock", &self.lock_file())(source)),
        }
    }

    /// Takes the directory once its supervisor, which is ending, has let it go.
    pub(crate) fn hold_after_its_end(&self) -> Result<Held, LayoutError> {
        let lock = self.open_lock()?;
        lock.lock().map_err(LayoutError::io("lock", &self.lock_file()))?;
        Ok(lock)
    }

    fn open_lock(&self) -> Result<File, LayoutError> {
        let path = self.lock_file();
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        opened.map_err(LayoutError::io("open", &path))
    }

    /// Whether a cluster has been started here, even if its record cannot be read.
    pub(crate) fn has_record(&self) -> bool {
        self.record_file().exists()
    }

    /// The record of the last run, if there was one.
    pub(crate) fn record(&self) -> Result<Option<Record>, LayoutError> {
        let path = self.record_file();
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|source| LayoutError::Damaged { path, source }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(LayoutError::io("read", &path)(source)),
        }
    }

    pub(crate) fn write_record(&self, record: &Record) -> Result<(), LayoutError> {
        let (path, temporary) = (self.record_file(), self.root.join("playground.json.new"));
        let text = serde_json::to_vec_pretty(record).expect("a record of plain values serialises");
        fs::write(&temporary, text).map_err(LayoutError::io("write", &temporary))?;
        fs::rename(&temporary, &path).map_err(LayoutError::io("write", &path))
    }

    /// Where the supervisor of this directory listens.
    pub(crate) fn control_socket(&self) -> PathBuf {
        self.root.join(CONTROL_SOCKET)
    }

    /// Where commands reach the supervisor. Earlier releases listened outside a directory with a long path; that socket is
    /// used only while a supervisor holds this very directory, which is never so in a copy.
    pub(crate) fn socket_of(&self, record: &Record) -> PathBuf {
        let outside = !record.control.ends_with(CONTROL_SOCKET) && !self.control_socket().exists();
        match outside && matches!(self.hold(), Err(LayoutError::Running { .. })) {
            true => record.control.clone(),
            false => self.control_socket(),
        }
    }

    /// Device and inode of the directory that has this path now.
    pub(crate) fn identity(&self) -> Option<(u64, u64)> {
        fs::metadata(&self.root).ok().map(|found| (found.dev(), found.ino()))
    }

    /// The database user's password: the one kept here, or a new random one.
    pub(crate) fn password(&self) -> Result<String, LayoutError> {
        if let Some(password) = self.stored_password()? {
            return Ok(password);
        }
        let password = random_password()?;
        self.write_password(&password)?;
        Ok(password)
    }

    /// The content of the password file, as instances read it; `None` if the file is missing or blank.
    pub(crate) fn stored_password(&self) -> Result<Option<String>, LayoutError> {
        let path = self.password_file();
        match fs::read_to_string(&path) {
            Ok(text) if text.trim().is_empty() => Ok(None),
            Ok(text) => Ok(Some(text.trim_end_matches(['\n', '\r']).to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(LayoutError::io("read", &path)(error)),
        }
    }

    /// Replaces the file atomically, because running instances read it every second.
    pub(crate) fn write_password(&self, password: &str) -> Result<(), LayoutError> {
        let (path, temporary) = (self.password_file(), self.root.join("password.new"));
        OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .mode(0o600)
            .open(&temporary)
            .and_then(|mut file| file.write_all(format!("{password}\n").as_bytes()))
            .and_then(|()| fs::rename(&temporary, &path))
            .map_err(LayoutError::io("write", &path))
    }

    /// Uses another playground's password.
    pub(crate) fn take_password(&self, of: &Layout) -> Result<(), LayoutError> {
        // A source that was removed has snapshots but no password: then a new one is generated.
        of.stored_password()?.map_or(Ok(()), |password| self.write_password(&password))
    }

    /// Makes certificates for the cluster's endpoints, unless there are some `valid` ones.
    pub(crate) fn certificates(
        &self,
        cluster: &str,
        names: Vec<String>,
        valid: bool,
    ) -> Result<(), LayoutError> {
        let dir = self.tls_dir();
        if valid && dir.join("tls.key").exists() {
            return Ok(());
        }
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into_iter().chain(names).collect();
        let made = certificates::issue(cluster, names).map_err(LayoutError::Certificate)?;
        write_certificates(&dir, [made.authority, made.certificate, made.key])
    }

    /// Makes certificates by which the members know each other: at every start, so that they are always valid.
    pub(crate) fn peer_certificates(&self, cluster: &str) -> Result<(), LayoutError> {
        let now = SystemTime::now();
        let authorities = Authorities::new(cluster, now).map_err(LayoutError::Certificate)?;
        for part in [Component::Storage, Component::Instance] {
            let made = authorities.issue(cluster, part, now).map_err(LayoutError::Certificate)?;
            write_certificates(&self.peer_dir(part), [authorities.believed(), made.certificate, made.key])?;
        }
        Ok(())
    }

    /// Opens a process's log for appending; a very large one is moved aside.
    pub(crate) fn open_log(&self, name: &str) -> Result<File, LayoutError> {
        let path = self.log_file(name);
        if fs::metadata(&path).is_ok_and(|found| found.len() > LOG_BYTES_MAX) {
            fs::rename(&path, path.with_extension("log.old")).map_err(LayoutError::io("rename", &path))?;
        }
        OpenOptions::new().create(true).append(true).open(&path).map_err(LayoutError::io("open", &path))
    }

    /// The last lines of a process's log.
    pub(crate) fn log_tail(&self, name: &str, lines: usize) -> Vec<String> {
        let mut bytes = Vec::new();
        // Where there is no log, there are no lines.
        let _ = File::open(self.log_file(name)).and_then(|mut log| {
            let length = log.metadata()?.len();
            log.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES)))?;
            log.read_to_end(&mut bytes)
        });
        let text = String::from_utf8_lossy(&bytes);
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].iter().map(|line| (*line).to_owned()).collect()
    }

    /// Removes everything a playground made here but its snapshots, and the directory if nothing else is in it.
    pub(crate) fn remove(&self, _held: Held) -> Result<(), LayoutError> {
        let _ = fs::remove_file(self.control_socket());
        for dir in ["storage", "storage.new", "storage.old", UNPACKED, "archive", "logs", "run", "tls"] {
            let path = self.root.join(dir);
            absent_is_fine(fs::remove_dir_all(&path)).map_err(LayoutError::io("remove", &path))?;
        }
        for file in [
            "password",
            "password.new",
            "manifest.accepted",
            "playground.json",
            "playground.json.new",
            "lock",
        ] {
            let path = self.root.join(file);
            absent_is_fine(fs::remove_file(&path)).map_err(LayoutError::io("remove", &path))?;
        }
        // Clones stay.
        let _ = fs::remove_dir(self.root.join(CLONES));
        // Fails if somebody keeps files of their own here, which is then not ours to remove.
        let _ = fs::remove_dir(&self.root);
        Ok(())
    }
}

fn write_certificates(dir: &Path, texts: [String; 3]) -> Result<(), LayoutError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(LayoutError::io("create", dir))?;
    // The key comes last: with it they are complete.
    for (name, text) in ["ca.crt", "tls.crt", "tls.key"].into_iter().zip(texts) {
        let path = dir.join(name);
        let mut options = OpenOptions::new();
        options.create(true).truncate(true).write(true).mode(0o600);
        let written = options.open(&path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(LayoutError::io("write", &path))?;
    }
    Ok(())
}

/// Makes a directory's entries durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), LayoutError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(LayoutError::io("write", dir))
}

fn absent_is_fine(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn default_root(data_home: Option<std::ffi::OsString>, home: Option<std::ffi::OsString>) -> Option<PathBuf> {
    let base = match data_home.map(PathBuf::from).filter(|path| path.is_absolute()) {
        Some(path) => path,
        None => PathBuf::from(home.filter(|home| !home.is_empty())?).join(".local/share"),
    };
    Some(base.join("borealis/playground"))
}

pub(crate) fn random_password() -> Result<String, LayoutError> {
    const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    let mut password = String::with_capacity(PASSWORD_CHARS);
    while password.len() < PASSWORD_CHARS {
        let mut bytes = [0_u8; 32];
        getrandom::fill(&mut bytes).map_err(|error| LayoutError::Random { reason: error.to_string() })?;
        // Bytes beyond a multiple of 62 are dropped, so that no character is likelier than another.
        let usable = bytes.iter().filter(|byte| usize::from(**byte) < 4 * ALPHABET.len());
        let room = PASSWORD_CHARS - password.len();
        password
            .extend(usable.take(room).map(|byte| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()])));
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout() -> (tempfile::TempDir, Layout) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let layout = Layout::of(Some(&dir.path().join("play"))).expect("a path");
        (dir, layout)
    }

    #[test]
    fn password_is_made_once_and_readable_by_the_owner_only() {
        use std::os::unix::fs::PermissionsExt;
        let (_dir, layout) = layout();
        let _held = layout.prepare().expect("prepared");
        let first = layout.password().expect("a password");
        assert_eq!(first.len(), PASSWORD_CHARS);
        assert_eq!(layout.password().expect("the same"), first);
        let mode = fs::metadata(layout.password_file()).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn second_holder_is_refused_until_the_first_lets_go() {
        let (_dir, layout) = layout();
        let held = layout.prepare().expect("prepared");
        assert!(matches!(layout.hold(), Err(LayoutError::Running { .. })));
        drop(held);
        layout.hold().expect("free again");
    }

    #[test]
    fn directory_with_other_files_is_refused() {
        let (dir, _) = layout();
        fs::write(dir.path().join("thesis.tex"), "years of work").expect("written");
        let layout = Layout::of(Some(dir.path())).expect("a path");
        assert!(matches!(layout.prepare(), Err(LayoutError::Foreign { .. })));
    }

    #[test]
    fn removal_leaves_foreign_files_alone() {
        let (_dir, layout) = layout();
        let held = layout.prepare().expect("prepared");
        layout.password().expect("a password");
        fs::write(layout.root().join("notes.txt"), "mine").expect("written");
        layout.remove(held).expect("removed");
        let left: Vec<_> =
            fs::read_dir(layout.root()).expect("kept").map(|e| e.expect("entry").file_name()).collect();
        assert_eq!(left, ["notes.txt"]);
    }

    #[test]
    fn default_directory_follows_xdg_then_home() {
        let path = |text: &str| Some(std::ffi::OsString::from(text));
        assert_eq!(default_root(path("/x"), path("/h")), Some("/x/borealis/playground".into()));
        assert_eq!(
            default_root(path("relative"), path("/h")),
            Some("/h/.local/share/borealis/playground".into())
        );
        assert_eq!(default_root(None, None), None);
    }

    #[test]
    fn a_hint_names_the_directory_as_a_shell_takes_it() {
        let text = hint(Path::new("/tmp/my data"), "down");
        assert_eq!(text, "`borealis-node playground down --data-dir '/tmp/my data'`");
    }
}
