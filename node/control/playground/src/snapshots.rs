//! A playground's snapshot directory: naming, listing, creating and removing snapshots.
//!
//! ```text
//! DATA_DIR/snapshots/NAME/       a snapshot (`node_base_backup`)
//! DATA_DIR/snapshots/.NAME/      an incomplete or temporary snapshot
//! ```
//! A snapshot shares files with its source disk and with the disks restored from it, and outlives both.
//!
//! Each cluster writes its snapshots to its own directory. The cluster on which commands act also *inherits* those of
//! the data directory's other clusters, such as old blue after a switchover, whether or not they still exist.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fs;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crds::snapshots::is_valid_name;
use node_atomic_file::AtomicFile;
use node_base_backup::{BackupManifest, BaseBackup, BaseBackupError};
use serde::Serialize;

use crate::cluster_registry::ClusterRegistry;
use crate::data_dir::{DataDir, DataDirError, command_hint, sync_dir};
use crate::status::format_columns;

/// Name prefix of the snapshots that are taken automatically to undo a restore.
const UNDO_PREFIX: &str = "before-restore-";
/// Number of undo snapshots to keep.
pub(crate) const MAX_UNDO_SNAPSHOTS: usize = 10;
/// An empty file that marks an undo snapshot. Snapshots created by users or by earlier releases lack it and
/// are never removed automatically.
const UNDO_MARKER_FILE: &str = "automatic";
const MAX_NAMES_IN_ERROR: usize = 20;
/// Stands for the data directory's first cluster in a name of the form `NAME@DIRECTORY`.
const ORIGINAL_CLUSTER: &str = "original";

#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error(
        "{0:?} is not a valid snapshot name: use up to 63 letters, digits, dots, hyphens and underscores, starting with a \
         letter or a digit"
    )]
    InvalidName(String),
    #[error(
        "snapshot {name} already exists: choose another name, or delete it with {}",
        command_hint(data_dir, &format!("snapshots {name} --delete"))
    )]
    AlreadyExists { name: String, data_dir: PathBuf },
    #[error("snapshot {name} not found. {}", describe_available_snapshots(others))]
    NotFound { name: String, others: Vec<String> },
    #[error(
        "no snapshot was created. To list the snapshots, run {}. To create one, choose a name other than {name:?}",
        command_hint(data_dir, "snapshots")
    )]
    ReservedName { name: String, data_dir: PathBuf },
    #[error("name the snapshot to export: `snapshots NAME --export FILE`")]
    ExportWithoutName,
    #[error("{0:?} already exists: choose another file name")]
    FileExists(PathBuf),
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error(transparent)]
    Layout(#[from] DataDirError),
}

/// Lists the newest snapshot names for an error message. `names` is sorted oldest first.
fn describe_available_snapshots(names: &[String]) -> String {
    match names.len().saturating_sub(MAX_NAMES_IN_ERROR) {
        _ if names.is_empty() => "There are no snapshots".to_owned(),
        0 => format!("Available snapshots: {}", names.join(", ")),
        older => format!("Newest of {} snapshots: {}", names.len(), names[older..].join(", ")),
    }
}

/// A snapshot in the JSON output of `snapshot` and `snapshots`. A corrupt snapshot has only a name.
#[derive(Serialize)]
pub(crate) struct SnapshotReport {
    name: String,
    corrupt: bool,
    cluster: Option<String>,
    /// Milliseconds since the Unix epoch.
    created_at: Option<u64>,
    bytes: Option<u64>,
    /// The disk space that deleting the snapshot would free.
    exclusive_bytes: Option<u64>,
}

impl SnapshotReport {
    pub(crate) fn new(name: &str, backup: Option<&BaseBackup>) -> SnapshotReport {
        let manifest = backup.map(BaseBackup::manifest);
        SnapshotReport {
            name: name.to_owned(),
            corrupt: backup.is_none(),
            cluster: manifest.map(|manifest| manifest.cluster.clone()),
            created_at: manifest.map(|manifest| manifest.created_at_ms),
            bytes: manifest.map(BackupManifest::total_bytes),
            exclusive_bytes: backup.map(BaseBackup::exclusive_bytes),
        }
    }
}

/// The directory that holds a playground's snapshots.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotDir {
    dir: PathBuf,
    layout: DataDir,
}

impl SnapshotDir {
    pub(crate) fn new(layout: &DataDir) -> SnapshotDir {
        SnapshotDir { dir: layout.snapshots_dir(), layout: layout.clone() }
    }
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }
    /// Returns the names of the cluster's own snapshots, including corrupt ones.
    pub(crate) fn names(&self) -> Result<Vec<String>, SnapshotError> {
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(DataDirError::io("read", &self.dir))?,
        };
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| is_valid_name(name)).collect())
    }
    /// Returns the names and paths of the inherited snapshots. If snapshots share a name, it belongs to the cluster's
    /// own one, or else to the newest. The others are called `NAME@DIRECTORY`.
    pub(crate) fn inherited(&self) -> Result<Vec<(String, PathBuf)>, SnapshotError> {
        let top = self.layout.top();
        // The RDS API searches all directories itself.
        if top.aws_api_dir().root().exists()
            || ClusterRegistry::read(&top)?.default_key() != self.layout.registry_key()
        {
            return Ok(Vec::new());
        }
        let mut found = Vec::new();
        for other in top.with_members().filter(|other| *other != self.layout) {
            let directory = other.root().file_name().filter(|_| other != top);
            let origin = directory.map_or(ORIGINAL_CLUSTER.into(), |name| name.to_string_lossy());
            for name in SnapshotDir::new(&other).names()? {
                let path = other.snapshots_dir().join(&name);
                let created_ms = BaseBackup::open(&path).ok().map(|backup| backup.manifest().created_at_ms);
                found.push((Reverse(created_ms), format!("{name}@{origin}"), name, path));
            }
        }
        found.sort();
        let mut taken: HashSet<String> = self.names()?.into_iter().collect();
        let named = |(_, qualified, name, path): (_, String, String, PathBuf)| {
            (if taken.insert(name.clone()) { name } else { qualified }, path)
        };
        Ok(found.into_iter().map(named).collect())
    }
    /// Returns the names and paths of the cluster's own snapshots and of the inherited ones.
    fn paths(&self) -> Result<Vec<(String, PathBuf)>, SnapshotError> {
        let own = self.names()?.into_iter().map(|name| (name.clone(), self.dir.join(name)));
        Ok(own.chain(self.inherited()?).collect())
    }
    /// Returns all snapshots, also inherited ones, oldest first. A corrupt snapshot is listed with `None`.
    pub(crate) fn list(&self) -> Result<Vec<(String, Option<BaseBackup>)>, SnapshotError> {
        let opened = |(name, path): (String, PathBuf)| (name, BaseBackup::open(&path).ok());
        let mut all: Vec<_> = self.paths()?.into_iter().map(opened).collect();
        all.sort_by_key(|(name, backup)| {
            (backup.as_ref().map(|backup| backup.manifest().created_at_ms), name.clone())
        });
        Ok(all)
    }
    /// Returns the path of the snapshot that is listed under this name, even if it is corrupt.
    pub(crate) fn locate(&self, name: &str) -> Result<PathBuf, SnapshotError> {
        if let Some((_, path)) = self.paths()?.into_iter().find(|(listed, _)| listed == name) {
            return Ok(path);
        }
        let others = self.list()?.into_iter().map(|(name, _)| name).collect();
        Err(SnapshotError::NotFound { name: name.to_owned(), others })
    }
    /// Opens the snapshot that is listed under this name.
    pub(crate) fn find(&self, name: &str) -> Result<BaseBackup, SnapshotError> {
        Ok(BaseBackup::open(&self.locate(name)?)?)
    }
    /// Deletes the snapshot that is listed under this name, even if it is corrupt.
    pub(crate) fn delete(&self, name: &str) -> Result<(), SnapshotError> {
        let path = self.locate(name)?;
        Ok(fs::remove_dir_all(&path).map_err(DataDirError::io("remove", &path))?)
    }
    /// Reserves a name for a new snapshot: the requested one, or else `default_prefix` with the next free
    /// number. Only a requested name can hide an inherited snapshot. Returns that name and the name of an empty staging directory.
    pub(crate) fn reserve_name(
        &self,
        requested: Option<&str>,
        default_prefix: &str,
    ) -> Result<(String, String), SnapshotError> {
        if let Some(name) = requested.filter(|name| !is_valid_name(name)) {
            return Err(SnapshotError::InvalidName(name.to_owned()));
        }
        fs::create_dir_all(&self.dir).map_err(DataDirError::io("create", &self.dir))?;
        let inherited = if requested.is_none() { self.inherited()? } else { Vec::new() };
        for number in 1_u64.. {
            let name = requested.map_or_else(|| format!("{default_prefix}-{number}"), str::to_owned);
            if inherited.iter().any(|(other, _)| *other == name) {
                continue;
            }
            let staging_name = format!(".{name}");
            let snapshot_path = self.dir.join(&staging_name);
            // Creating the directory is atomic, so only one of two concurrent callers gets the name.
            match fs::create_dir(&snapshot_path) {
                Ok(()) if !self.dir.join(&name).exists() => return Ok((name, staging_name)),
                Ok(()) => self.remove(&staging_name)?,
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(DataDirError::io("create", &snapshot_path)(error).into()),
            }
            if requested.is_some() {
                return Err(self.already_exists_error(&name));
            }
        }
        unreachable!("an unbounded range contains an unused number")
    }
    /// Empties a staging directory after a failed attempt to create a snapshot in it.
    pub(crate) fn clear_staging(&self, staging_name: &str) -> Result<(), SnapshotError> {
        self.remove(staging_name)?;
        let snapshot_path = self.dir.join(staging_name);
        Ok(fs::create_dir(&snapshot_path).map_err(DataDirError::io("create", &snapshot_path))?)
    }
    /// Renames a staging directory to its final name. Fails if that name has been taken in the meantime.
    pub(crate) fn commit(&self, staging_name: &str, name: &str) -> Result<(), SnapshotError> {
        let snapshot_path = self.dir.join(name);
        if snapshot_path.exists() {
            return Err(self.already_exists_error(name));
        }
        fs::rename(self.dir.join(staging_name), &snapshot_path)
            .map_err(DataDirError::io("create", &snapshot_path))?;
        Ok(sync_dir(&self.dir)?)
    }
    fn already_exists_error(&self, name: &str) -> SnapshotError {
        SnapshotError::AlreadyExists { name: name.to_owned(), data_dir: self.layout.root().to_owned() }
    }
    /// Returns the numbers and names of the snapshots that are named like undo snapshots, in ascending order.
    fn undo_snapshot_names(&self) -> Result<Vec<(u32, String)>, SnapshotError> {
        let numbered = |(name, _): (String, _)| Some((name.strip_prefix(UNDO_PREFIX)?.parse().ok()?, name));
        let mut all: Vec<(u32, String)> = self.paths()?.into_iter().filter_map(numbered).collect();
        all.sort();
        Ok(all)
    }
    /// Returns the name for the next undo snapshot, which saves the state before a restore. The numbers of
    /// deleted undo snapshots are not reused.
    pub(crate) fn next_undo_name(&self) -> Result<String, SnapshotError> {
        let last = self.undo_snapshot_names()?.last().map_or(0, |(number, _)| u64::from(*number));
        Ok(format!("{UNDO_PREFIX}{}", last + 1))
    }
    /// Marks the snapshot `newest` as an automatic undo snapshot, and removes the cluster's own oldest
    /// such snapshots beyond the limit, except `in_use`. Returns the removed names.
    pub(crate) fn rotate_undo_snapshots(
        &self,
        newest: &str,
        in_use: &str,
    ) -> Result<Vec<String>, SnapshotError> {
        let marker = |name: &str| self.dir.join(name).join(UNDO_MARKER_FILE);
        fs::write(marker(newest), "").map_err(DataDirError::io("write", &marker(newest)))?;
        let names = self.undo_snapshot_names()?.into_iter().map(|(_, name)| name);
        let mut old: Vec<String> = names.filter(|name| marker(name).exists()).collect();
        old.truncate(old.len().saturating_sub(MAX_UNDO_SNAPSHOTS));
        old.retain(|name| name != in_use);
        old.iter().try_for_each(|name| self.remove(name))?;
        Ok(old)
    }
    /// Removes a snapshot or staging directory, if it exists.
    pub(crate) fn remove(&self, name: &str) -> Result<(), SnapshotError> {
        let snapshot_path = self.dir.join(name);
        match fs::remove_dir_all(&snapshot_path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => Ok(removed.map_err(DataDirError::io("remove", &snapshot_path))?),
        }
    }
    /// Moves the listed snapshots to the directory of another cluster, so that each name keeps its meaning there. A
    /// snapshot that is listed as `NAME@DIRECTORY` becomes `NAME-old1`, with the first unused number.
    pub(crate) fn move_all_to(&self, target: &SnapshotDir) -> Result<(), SnapshotError> {
        let mut all = self.paths()?;
        let mut taken: HashSet<String> = all.iter().map(|(name, _)| name.clone()).collect();
        // A hidden snapshot in `target` must first release its name.
        all.sort_by_key(|(name, _)| is_valid_name(name));
        for (mut name, path) in all {
            if let Some((shared, _)) = name.split_once('@') {
                let mut names = (1_u32..).map(|number| format!("{shared:.50}-old{number}"));
                name = names.find(|it| taken.insert(it.clone())).expect("some number is unused");
            }
            let moved =
                fs::create_dir_all(&target.dir).and_then(|()| fs::rename(&path, target.dir.join(name)));
            moved.map_err(DataDirError::io("move a snapshot to", &target.dir))?;
        }
        Ok(())
    }
    /// Removes the staging directories left by a process that died.
    pub(crate) fn remove_incomplete(&self) {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let staging_name = entries.filter_map(|entry| entry.file_name().into_string().ok());
        for name in staging_name.filter(|name| name.starts_with('.')) {
            // A leftover staging directory is harmless, and the next start tries to remove it again.
            let _ = self.remove(&name);
        }
        // Remove the snapshot directory itself, which succeeds only if it is empty.
        let _ = fs::remove_dir(&self.dir);
    }
    /// Formats the snapshots as a table for the user.
    pub(crate) fn format_table(&self) -> Result<String, SnapshotError> {
        let mut rows = vec![["NAME", "AGE", "CLUSTER", "SIZE", "FREED BY --delete"].map(str::to_owned)];
        for (name, backup) in self.list()? {
            rows.push(match backup {
                Some(backup) => {
                    let BackupManifest { cluster, created_at_ms: created_ms, .. } = backup.manifest();
                    [
                        name,
                        format_age(*created_ms),
                        cluster.clone(),
                        format_size(backup.manifest().total_bytes()),
                        format_size(backup.exclusive_bytes()),
                    ]
                }
                None => [name, "damaged".to_owned(), "-".to_owned(), "-".to_owned(), "-".to_owned()],
            });
        }
        Ok(match rows.len() {
            1 => format!(
                "There are no snapshots. To create one, run {}.",
                command_hint(self.layout.root(), "snapshot")
            ),
            _ => format_columns(&rows).trim_end().to_owned(),
        })
    }
}

/// Writes a snapshot to a single file, which must not exist yet.
pub(crate) fn write_snapshot_file(backup: &BaseBackup, path: &Path) -> Result<(), SnapshotError> {
    if path.exists() {
        return Err(SnapshotError::FileExists(path.to_owned()));
    }
    // Restrict the permissions, because the file contains password hashes.
    let file = AtomicFile::create_private(path).map_err(DataDirError::io("create", path))?;
    backup.pack(path, &mut BufWriter::new(file.as_file()))?;
    Ok(file.commit().map_err(DataDirError::io("write", path))?)
}

/// Reads the metadata of a snapshot file or directory.
pub(crate) fn read_backup_manifest(path: &Path) -> Result<BackupManifest, SnapshotError> {
    Ok(match path.is_dir() {
        true => BaseBackup::open(path)?.manifest().clone(),
        false => BaseBackup::read_packed_manifest(path)?,
    })
}

/// Formats the time since `created_ms`, using the largest time unit in which the value is at least 2.
fn format_age(created_ms: u64) -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH + Duration::from_millis(created_ms));
    let seconds = since.unwrap_or_default().as_secs();
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

pub(crate) fn format_size(bytes: u64) -> String {
    match bytes >> 20 {
        0 => format!("{} KiB", bytes >> 10),
        mebibytes @ 1..10_240 => format!("{mebibytes} MiB"),
        mebibytes => format!("{} GiB", mebibytes >> 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_snapshot_dir() -> (tempfile::TempDir, SnapshotDir) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let layout = DataDir::at(&dir.path().join("play")).expect("a path");
        (dir, SnapshotDir::new(&layout))
    }

    #[test]
    fn names_are_unique_and_cannot_escape_the_directory() {
        let (_dir, snapshots) = test_snapshot_dir();
        for name in ["", "..", ".hidden", "a/b", "-f", "ä", &"x".repeat(64)] {
            assert!(
                matches!(snapshots.reserve_name(Some(name), "x"), Err(SnapshotError::InvalidName(_))),
                "{name}"
            );
            assert!(matches!(snapshots.find(name), Err(SnapshotError::NotFound { .. })), "{name}");
        }
        let (name, staging_name) = snapshots.reserve_name(Some("monday.1"), "x").expect("free");
        assert!(snapshots.list().expect("read").is_empty(), "it is in the making");
        let already_exists_error = || {
            matches!(snapshots.reserve_name(Some("monday.1"), "x"), Err(SnapshotError::AlreadyExists { .. }))
        };
        assert!(already_exists_error());
        snapshots.commit(&staging_name, &name).expect("kept");
        assert!(already_exists_error() && already_exists_error());
        let text = snapshots.find("tuesday").expect_err("unknown").to_string();
        assert_eq!(text, "snapshot tuesday not found. Available snapshots: monday.1");
    }

    #[test]
    fn unnamed_snapshots_are_numbered() {
        let (_dir, snapshots) = test_snapshot_dir();
        let names = [(); 2].map(|()| snapshots.reserve_name(None, "snapshot").expect("free"));
        assert_eq!([&names[0].0, &names[1].0], ["snapshot-1", "snapshot-2"]);
        snapshots.commit(&names[0].1, &names[0].0).expect("kept");
        assert_eq!(snapshots.reserve_name(None, "snapshot").expect("free").0, "snapshot-3");
    }

    #[test]
    fn cleanup_removes_incomplete_snapshots_and_an_empty_directory() {
        let (_dir, snapshots) = test_snapshot_dir();
        snapshots.reserve_name(Some("half"), "x").expect("made");
        snapshots.remove_incomplete();
        assert!(!snapshots.dir().exists());
    }

    #[test]
    fn only_the_oldest_automatic_snapshots_are_rotated() {
        let (_dir, snapshots) = test_snapshot_dir();
        let make = || {
            let (name, staging_name) =
                snapshots.reserve_name(Some(&snapshots.next_undo_name().expect("read")), "").expect("free");
            snapshots.commit(&staging_name, &name).expect("kept");
            name
        };
        assert_eq!(make(), "before-restore-1", "a user or an earlier release has made it");
        for _ in 0..MAX_UNDO_SNAPSHOTS {
            assert!(snapshots.rotate_undo_snapshots(&make(), "ready").expect("rotated").is_empty());
        }
        assert!(
            snapshots.rotate_undo_snapshots(&make(), "before-restore-2").expect("rotated").is_empty(),
            "it is in use"
        );
        assert_eq!(
            snapshots.rotate_undo_snapshots(&make(), "ready").expect("rotated"),
            ["before-restore-2", "before-restore-3"]
        );
        assert_eq!(snapshots.names().expect("read").len(), MAX_UNDO_SNAPSHOTS + 1);
        assert_eq!(make(), "before-restore-14");
    }

    /// Returns the directories of a first cluster, of its successor, and of that one's successor, on which commands act.
    fn three_generations(dir: &Path) -> [SnapshotDir; 3] {
        let top = DataDir::at(dir).expect("a path");
        let registry = r#"{"successor": "third"}"#;
        fs::write(dir.join(crate::cluster_registry::REGISTRY_FILE), registry).expect("a new file");
        [".", "second", "third"].map(|key| SnapshotDir::new(&top.member(key)))
    }

    fn add(snapshots: &SnapshotDir, name: Option<&str>) -> String {
        let (name, staging_name) = snapshots.reserve_name(name, "snapshot").expect("free");
        fs::write(snapshots.dir().join(&staging_name).join("origin"), snapshots.layout.registry_key())
            .expect("a new file");
        snapshots.commit(&staging_name, &name).expect("kept");
        name
    }

    /// Returns each listed name with the cluster that has created that snapshot.
    fn origins(snapshots: &SnapshotDir) -> Vec<String> {
        let describe = |(name, _): (String, _)| {
            let origin = fs::read_to_string(snapshots.locate(&name).expect("listed").join("origin"));
            format!("{name} {}", origin.expect("a file"))
        };
        snapshots.list().expect("read").into_iter().map(describe).collect()
    }

    #[test]
    fn snapshots_that_share_a_name_all_stay_reachable() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [first, second, third] = three_generations(dir.path());
        for snapshots in [&first, &second, &third] {
            add(snapshots, Some("ready"));
        }
        add(&second, Some("ready-old1"));
        assert_eq!(origins(&first), ["ready ."], "only the current cluster inherits");
        assert_eq!(
            origins(&third),
            ["ready third", "ready-old1 second", "ready@original .", "ready@second second"]
        );
        third.delete("ready@second").expect("deleted");
        third.move_all_to(&first).expect("moved");
        assert_eq!(origins(&first), ["ready third", "ready-old1 second", "ready-old2 ."]);
    }

    #[test]
    fn generated_names_hide_no_inherited_snapshot() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [first, _, third] = three_generations(dir.path());
        assert_eq!([add(&first, None), add(&third, None)], ["snapshot-1", "snapshot-2"]);
        add(&first, Some("before-restore-1"));
        first.rotate_undo_snapshots("before-restore-1", "").expect("rotated");
        assert_eq!(third.next_undo_name().expect("read"), "before-restore-2");
        for _ in 0..=MAX_UNDO_SNAPSHOTS {
            let name = add(&third, Some(&third.next_undo_name().expect("read")));
            third.rotate_undo_snapshots(&name, "").expect("rotated");
        }
        assert!(third.locate("before-restore-1").is_ok() && third.locate("before-restore-2").is_err());
    }

    #[test]
    fn an_error_lists_only_the_newest_names() {
        let names: Vec<String> = (1..=200).map(|number| format!("s{number}")).collect();
        assert!(describe_available_snapshots(&names).starts_with("Newest of 200 snapshots: s181, s182"));
    }

    #[test]
    fn ages_are_formatted_compactly() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64;
        let ago = |seconds: u64| format_age(now - seconds * 1000);
        assert_eq!([ago(5), ago(600), ago(8_000), ago(400_000)], ["5s", "10m", "2h", "4d"]);
    }
}
