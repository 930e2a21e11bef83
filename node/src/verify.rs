//! `verify`: proves that snapshots, an archive and a store can be restored. The playground and `kubectl aurora` run it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::Args;
use crds::backup::BackupPart;
use node_archive::{Archive, Fault, Moment};
use node_base_backup::Seed;
use node_object_store::{audit, fetch};
use node_storage::{chain, read_rows, rebuild};

use crate::role::RoleError;
use crate::store::StoreArgs;

/// Temporary files are among the snapshots, where hard links to the archive work and names with a dot are ignored.
const WORK: &str = ".verify";

#[derive(Args, Clone, Debug)]
pub(crate) struct VerifyArgs {
    /// The cluster's name.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// The archive's directory.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Where the cluster's snapshots are; in the archive's directory where absent.
    #[arg(long, value_name = "DIR")]
    snapshots: Option<PathBuf>,
    /// Verifies only this snapshot: a name, or the absolute path of an exported file.
    #[arg(long, value_name = "NAME", conflicts_with = "only")]
    snapshot: Option<PathBuf>,
    /// Verifies only this: snapshots, archive or store.
    #[arg(long, value_name = "PART")]
    only: Option<BackupPart>,
    /// Verifies only this volume of the store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    #[command(flatten)]
    store: StoreArgs,
}

/// What a check has proved, or why it failed.
type Verdict = Result<String, String>;

#[derive(Default)]
struct Report {
    checks: usize,
    failures: usize,
}

impl Report {
    fn add(&mut self, subject: &str, verdict: Verdict) {
        self.checks += 1;
        self.failures += usize::from(verdict.is_err());
        let word = if verdict.is_ok() { "ok" } else { "FAILED" };
        let (Ok(text) | Err(text)) = verdict;
        // A closed pipe must not leave the temporary files behind.
        let _ = writeln!(io::stdout(), "{word:<7}{subject}: {text}");
    }

    /// One line for each fault, or one that says that there is none.
    fn add_faults(&mut self, subject: &str, faults: Result<Vec<Fault>, String>, intact: String) {
        match faults {
            Ok(faults) if faults.is_empty() => self.add(subject, Ok(intact)),
            Ok(faults) => faults.iter().for_each(|fault| self.add(subject, Err(fault.to_string()))),
            Err(reason) => self.add(subject, Err(reason)),
        }
    }
}

pub(crate) async fn run(args: VerifyArgs) -> Result<(), RoleError> {
    let snapshots = args.snapshots.clone().unwrap_or_else(|| args.dir.join("snapshots"));
    let work = snapshots.join(WORK);
    let _lock = take(&work)?;
    let wanted = |part| args.snapshot.is_none() && args.only.is_none_or(|only| only == part);
    let mut report = Report::default();
    let names = match &args.snapshot {
        Some(name) => vec![name.clone()],
        None if wanted(BackupPart::Snapshots) => snapshot_names(&snapshots)?,
        None => Vec::new(),
    };
    for name in names {
        report.add(&format!("snapshot {}", name.display()), restore_snapshot(&snapshots.join(name), &work));
    }
    if wanted(BackupPart::Archive) && args.dir.exists() {
        let faults = Archive::of(&args.dir).verify().map_err(text);
        report.add_faults("archive", faults, "every file is intact".to_owned());
        report.add("archive", restore_archive(&args.dir, &work));
    }
    if wanted(BackupPart::Store) {
        verify_store(&args, &work, &mut report).await;
    }
    let _ = fs::remove_dir_all(&work);
    // This fails unless the directory is empty. An archive that runs may be about to use its own one.
    let _ = args.snapshots.as_ref().map(fs::remove_dir);
    match report {
        Report { checks: 0, .. } => Err(RoleError::Role(
            "there is no such backup to verify: make a snapshot, or set spec.backtrackWindow or spec.backup"
                .into(),
        )),
        Report { failures: 0, .. } => Ok(()),
        Report { checks, failures } => {
            Err(RoleError::Role(format!("{failures} of {checks} checks failed").into()))
        }
    }
}

/// Locks the directory for temporary files, and removes what an interrupted run left there.
fn take(work: &Path) -> Result<File, RoleError> {
    let failed = |source| RoleError::System { action: "make a directory for temporary files", source };
    let lock = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(work)
        .and_then(|()| File::open(work))
        .map_err(failed)?;
    lock.try_lock().map_err(|_| RoleError::Role("another `verify` is running: wait for its end".into()))?;
    for entry in fs::read_dir(work).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.map_err(failed)?;
    }
    Ok(lock)
}

fn text(error: impl std::error::Error) -> String {
    chain(&error)
}

fn snapshot_names(dir: &Path) -> Result<Vec<PathBuf>, RoleError> {
    let entries = fs::read_dir(dir).map_err(|source| RoleError::File { path: dir.to_owned(), source })?;
    let names = entries.flatten().map(|entry| PathBuf::from(entry.file_name()));
    let mut names: Vec<PathBuf> = names.filter(|name| !name.to_string_lossy().starts_with('.')).collect();
    names.sort();
    Ok(names)
}

/// Opens a seed as a storage node would, and reads all of it.
fn read(seed: &Seed, work: &Path) -> Verdict {
    let mut keys = 0_u64;
    read_rows(seed, &work.join("rows"), |_, _| keys += 1).map_err(text)?;
    Ok(format!("restored {} and read {keys} rows and index entries", Moment(seed.about().made)))
}

/// Runs a check that needs an empty directory for a seed.
fn with_seed_dir(work: &Path, check: impl FnOnce(&Path) -> Verdict) -> Verdict {
    let dir = work.join("seed");
    fs::create_dir(&dir).map_err(text)?;
    let verdict = check(&dir);
    let _ = fs::remove_dir_all(&dir);
    verdict
}

fn restore_snapshot(path: &Path, work: &Path) -> Verdict {
    with_seed_dir(work, |dir| {
        let seed = if path.is_file() { Seed::unpack(path, dir) } else { Seed::open(path) };
        read(&seed.map_err(text)?, work)
    })
}

fn restore_moment(archive: &Path, moment: Moment, work: &Path) -> Verdict {
    with_seed_dir(work, |dir| {
        rebuild(archive, moment, dir).map_err(text)?;
        read(&Seed::open(dir).map_err(text)?, work)
    })
}

fn restore_archive(archive: &Path, work: &Path) -> Verdict {
    let latest = Archive::of(archive).spans().map_err(text)?.into_iter().map(|(_, last)| last).max();
    restore_moment(archive, latest.ok_or("no point in time can be restored yet")?, work)
}

async fn verify_store(args: &VerifyArgs, work: &Path, report: &mut Report) {
    let bucket = match args.store.bucket(&args.cluster) {
        Ok(Some(bucket)) => bucket,
        Ok(None) => return,
        Err(error) => return report.add("store", Err(text(error))),
    };
    let (subject, volume) = (format!("store {}", bucket.url()), args.volume.as_deref());
    let found = match audit(&bucket, volume, work).await {
        Ok(found) => found,
        Err(error) => return report.add(&subject, Err(text(error))),
    };
    if found.objects > 0 {
        let snapshots = found.snapshots.iter().map(|name| format!("\n         snapshot {name}"));
        let volumes = found.volumes.iter().map(|volume| format!("\n         volume {volume}"));
        let intact = format!("every object is intact{}", volumes.chain(snapshots).collect::<String>());
        report.add_faults(&subject, Ok(found.faults), intact);
    }
    let archive = work.join("archive");
    let fetched = fetch(&bucket, &args.cluster, volume, None, &archive).await.map_err(text);
    report.add(&subject, fetched.and_then(|fetched| restore_moment(&archive, fetched.moment, work)));
}
