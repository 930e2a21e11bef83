//! The `verify` command, which checks that snapshots, an archive and an object store backup can be restored.
//! The playground and `kubectl aurora` run it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::Args;
use crds::backup::BackupLocation;
use node_archive::{Archive, RestorePoint, UnusableFile};
use node_base_backup::BaseBackup;
use node_object_store::{audit, fetch};
use node_storage::{error_chain, read_rows, rebuild};

use crate::object_store::ObjectStoreArgs;
use crate::role::NodeRoleError;

/// Directory for temporary files. It is inside the snapshot directory, where hard links to the archive work
/// and names that start with a dot are ignored.
const WORK_DIR: &str = ".verify";

#[derive(Args, Clone, Debug)]
pub(crate) struct VerifyArgs {
    /// Name of the cluster.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Directory in which the archive stores its backups and change log.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Directory of the cluster's snapshots. Default: the snapshots directory in the archive.
    #[arg(long, value_name = "DIR")]
    snapshots: Option<PathBuf>,
    /// Absolute path of a snapshot in another directory that the playground lists as the cluster's.
    #[arg(long = "inherited-snapshot", hide = true)]
    inherited_snapshots: Vec<PathBuf>,
    /// Verify only this snapshot: a name, or the absolute path of an exported file.
    #[arg(long, value_name = "NAME", conflicts_with = "only")]
    snapshot: Option<PathBuf>,
    /// Verify only one kind of backup: snapshots, archive or store.
    #[arg(long, value_name = "PART")]
    only: Option<BackupLocation>,
    /// Verify only this volume in the object store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    #[command(flatten)]
    store: ObjectStoreArgs,
}

/// The reason why a check failed.
#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error("{0}")]
    CorruptFile(UnusableFile),
    #[error("no point in time can be restored yet")]
    NoRestorePoint,
    /// The backup cannot be read or restored.
    #[error(transparent)]
    Unreadable(Box<dyn std::error::Error>),
}

impl CheckError {
    fn unreadable(error: impl std::error::Error + 'static) -> CheckError {
        CheckError::Unreadable(Box::new(error))
    }
}

/// A description of what a check verified, or the reason why it failed.
type CheckResult = Result<String, CheckError>;

#[derive(Default)]
struct VerifyReport {
    checks: usize,
    failures: usize,
}

impl VerifyReport {
    fn add(&mut self, subject: &str, verdict: CheckResult) {
        self.checks += 1;
        self.failures += usize::from(verdict.is_err());
        let word = if verdict.is_ok() { "ok" } else { "FAILED" };
        let text = verdict.unwrap_or_else(|error| error_chain(&error));
        // A closed pipe must not leave the temporary files behind.
        let _ = writeln!(io::stdout(), "{word:<7}{subject}: {text}");
    }

    /// Prints one line per fault, or the `intact` message if there are none.
    fn add_faults(&mut self, subject: &str, faults: Result<Vec<UnusableFile>, CheckError>, intact: String) {
        match faults {
            Ok(faults) if faults.is_empty() => self.add(subject, Ok(intact)),
            Ok(faults) => {
                faults.into_iter().for_each(|fault| self.add(subject, Err(CheckError::CorruptFile(fault))))
            }
            Err(reason) => self.add(subject, Err(reason)),
        }
    }
}

pub(crate) async fn run(args: VerifyArgs) -> Result<(), NodeRoleError> {
    let snapshots = args.snapshots.clone().unwrap_or_else(|| args.dir.join("snapshots"));
    let work = snapshots.join(WORK_DIR);
    let _lock = lock_work_dir(&work)?;
    let is_selected = |part| args.snapshot.is_none() && args.only.is_none_or(|only| only == part);
    let mut report = VerifyReport::default();
    let names = match &args.snapshot {
        Some(name) => vec![name.clone()],
        None if is_selected(BackupLocation::Snapshots) => {
            [snapshot_names(&snapshots)?, args.inherited_snapshots.clone()].concat()
        }
        None => Vec::new(),
    };
    for name in names {
        report.add(&format!("snapshot {}", name.display()), restore_snapshot(&snapshots.join(name), &work));
    }
    if is_selected(BackupLocation::Archive) && args.dir.exists() {
        let faults = Archive::new(&args.dir).verify().map_err(CheckError::unreadable);
        report.add_faults("archive", faults, "every file is intact".to_owned());
        report.add("archive", restore_archive(&args.dir, &work));
    }
    if is_selected(BackupLocation::Store) {
        verify_store(&args, &work, &mut report).await;
    }
    let _ = fs::remove_dir_all(&work);
    // Remove a custom snapshot directory, which succeeds only if it is empty. The default directory is left
    // alone, because a running archive may be about to use it.
    let _ = args.snapshots.as_ref().map(fs::remove_dir);
    match report {
        VerifyReport { checks: 0, .. } => Err(NodeRoleError::Role(
            "no matching backup to verify: create a snapshot, or set spec.backtrackWindow or spec.backup"
                .into(),
        )),
        VerifyReport { failures: 0, .. } => Ok(()),
        VerifyReport { checks, failures } => {
            Err(NodeRoleError::Role(format!("{failures} of {checks} checks failed").into()))
        }
    }
}

/// Locks the directory for temporary files, and removes what an interrupted run left there.
fn lock_work_dir(work: &Path) -> Result<File, NodeRoleError> {
    let failed = |source| NodeRoleError::System { action: "create a directory for temporary files", source };
    let lock = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(work)
        .and_then(|()| File::open(work))
        .map_err(failed)?;
    lock.try_lock()
        .map_err(|_| NodeRoleError::Role("another `verify` is running: wait for it to finish".into()))?;
    for entry in fs::read_dir(work).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.map_err(failed)?;
    }
    Ok(lock)
}

fn snapshot_names(dir: &Path) -> Result<Vec<PathBuf>, NodeRoleError> {
    let entries = fs::read_dir(dir).map_err(|source| NodeRoleError::File { path: dir.to_owned(), source })?;
    let names = entries.flatten().map(|entry| PathBuf::from(entry.file_name()));
    let mut names: Vec<PathBuf> = names.filter(|name| !name.to_string_lossy().starts_with('.')).collect();
    names.sort();
    Ok(names)
}

/// Opens a base backup as a storage node would, and reads all its rows.
fn read_all_rows(backup: &BaseBackup, work: &Path) -> CheckResult {
    let mut keys = 0_u64;
    read_rows(backup, &work.join("rows"), |_, _| keys += 1).map_err(CheckError::unreadable)?;
    Ok(format!(
        "restored {} and read {keys} rows and index entries",
        RestorePoint(backup.manifest().created_at_ms)
    ))
}

/// Runs a check that needs an empty directory for a base backup.
fn with_scratch_dir(work: &Path, check: impl FnOnce(&Path) -> CheckResult) -> CheckResult {
    let dir = work.join("seed");
    fs::create_dir(&dir).map_err(CheckError::unreadable)?;
    let verdict = check(&dir);
    let _ = fs::remove_dir_all(&dir);
    verdict
}

fn restore_snapshot(path: &Path, work: &Path) -> CheckResult {
    with_scratch_dir(work, |dir| {
        let backup = if path.is_file() { BaseBackup::unpack(path, dir) } else { BaseBackup::open(path) };
        read_all_rows(&backup.map_err(CheckError::unreadable)?, work)
    })
}

fn restore_point_in_time(archive: &Path, restore_point: RestorePoint, work: &Path) -> CheckResult {
    with_scratch_dir(work, |dir| {
        rebuild(archive, restore_point, dir).map_err(CheckError::unreadable)?;
        read_all_rows(&BaseBackup::open(dir).map_err(CheckError::unreadable)?, work)
    })
}

fn restore_archive(archive: &Path, work: &Path) -> CheckResult {
    let latest = Archive::new(archive)
        .restorable_ranges()
        .map_err(CheckError::unreadable)?
        .into_iter()
        .map(|(_, last)| last)
        .max();
    restore_point_in_time(archive, latest.ok_or(CheckError::NoRestorePoint)?, work)
}

async fn verify_store(args: &VerifyArgs, work: &Path, report: &mut VerifyReport) {
    let bucket = match args.store.bucket(&args.cluster) {
        Ok(Some(bucket)) => bucket,
        Ok(None) => return,
        Err(error) => return report.add("store", Err(CheckError::unreadable(error))),
    };
    let (subject, volume) = (format!("store {}", bucket.url()), args.volume.as_deref());
    let found = match audit(&bucket, volume, work).await {
        Ok(found) => found,
        Err(error) => return report.add(&subject, Err(CheckError::unreadable(error))),
    };
    if found.objects > 0 {
        let snapshots = found.snapshots.iter().map(|name| format!("\n         snapshot {name}"));
        let volumes = found.volumes.iter().map(|volume| format!("\n         volume {volume}"));
        let intact = format!("every object is intact{}", volumes.chain(snapshots).collect::<String>());
        report.add_faults(&subject, Ok(found.faults), intact);
    }
    let archive = work.join("archive");
    let fetched = fetch(&bucket, &args.cluster, volume, None, &archive).await.map_err(CheckError::unreadable);
    report.add(
        &subject,
        fetched.and_then(|fetched| restore_point_in_time(&archive, fetched.restore_point, work)),
    );
}
