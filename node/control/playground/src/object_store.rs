//! Backups in an object store: the arguments passed to child processes, and bootstrapping a cluster from a
//! backup.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use crds::backup::ObjectStoreBackup;
use crds::target_time::TargetTime;
use crds::validate::ValidatedCluster;
use node_api::command::{BackupSource, BackupTakeoverPolicy, RecoverFromBackupCommand};
use node_archive::RestorePoint;

use crate::PlaygroundError;
use crate::backup_commands;
use crate::commands::{print_line, system_error};
use crate::data_dir::DataDir;
use crate::process;

/// Directory that holds the downloaded backup until it is installed on the disks.
const DOWNLOAD_DIR: &str = "recovered";
/// A file in the archive directory that marks the cluster, across restarts, as a test restore that never
/// writes to the object store.
const DRILL_MARKER_FILE: &str = "drill";

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Restore options")]
pub(crate) struct RestoreFromStoreArgs {
    /// Create the cluster from the backup in the object store that the manifest names (spec.backup). Restores
    /// to the latest restorable time by default.
    #[arg(long, conflicts_with = "from_snapshot")]
    pub(crate) from_store: bool,
    /// Restore to this point in time: 2026-12-24T08:30:00Z, or 5m for five minutes ago.
    #[arg(long, value_name = "TIME", requires = "from_store")]
    pub(crate) at: Option<TargetTime>,
    /// Restore this snapshot from the object store.
    #[arg(long, value_name = "NAME", requires = "from_store", conflicts_with = "at")]
    pub(crate) snapshot: Option<String>,
    /// ID of the cluster volume to restore, if several clusters of the same name have used the object store.
    #[arg(long, value_name = "ID", requires = "from_store")]
    pub(crate) volume: Option<String>,
    /// Restore only to test the backup. This cluster never writes to the object store.
    #[arg(long, requires = "from_store")]
    pub(crate) drill: bool,
    /// Take ownership of the backup prefix immediately. The previous owner stops writing backups there.
    #[arg(long, conflicts_with = "drill")]
    pub(crate) take_over_store: bool,
    /// File that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the object store, one per line.
    /// Default: the standard AWS credential chain.
    #[arg(long, value_name = "FILE", env = "BOREALIS_STORE_KEYS")]
    pub(crate) store_keys: Option<PathBuf>,
}

/// Returns under which condition the archive process may write to the object store.
pub(crate) fn backup_ownership(args: &RestoreFromStoreArgs, layout: &DataDir) -> BackupTakeoverPolicy {
    if args.take_over_store {
        // If the restore drill marker file cannot be removed, the cluster stops writing backups again at its
        // next start, and its status says so.
        let _ = set_restore_drill_marker(layout, false);
        return BackupTakeoverPolicy::TakeOver;
    }
    let is_drill = layout.archive_dir().join(DRILL_MARKER_FILE).exists();
    if is_drill { BackupTakeoverPolicy::Drill } else { BackupTakeoverPolicy::WhenFree }
}

fn set_restore_drill_marker(layout: &DataDir, drill: bool) -> io::Result<()> {
    let (dir, path) = (layout.archive_dir(), layout.archive_dir().join(DRILL_MARKER_FILE));
    if drill {
        std::fs::create_dir_all(&dir)?;
        return node_atomic_file::write(&path, "");
    }
    if path.exists() { std::fs::remove_file(path) } else { Ok(()) }
}

/// Downloads a backup from the object store and installs it on every disk of a new cluster.
pub(crate) fn bootstrap_from_object_store(
    args: &RestoreFromStoreArgs,
    layout: &DataDir,
    cluster: &ValidatedCluster,
) -> Result<(), PlaygroundError> {
    let Some(backup) = &cluster.backup else {
        let text = "no object store is configured: set spec.backup.store in the manifest and pass the manifest with -f";
        return Err(PlaygroundError::Rejected(text.to_owned()));
    };
    let into = layout.root().join(DOWNLOAD_DIR);
    let result = recover(args, backup, cluster.name.as_str(), &into).and_then(|restore_point| {
        set_restore_drill_marker(layout, args.drill).map_err(system_error("record whether this is a drill"))?;
        backup_commands::bootstrap_from_snapshot(&into, true, layout, cluster)?;
        print_line(&format!("Restored the data as of {restore_point}."));
        match (args.drill, args.take_over_store) {
            (true, _) => print_line("This is a restore drill: the cluster never writes to the object store."),
            (false, true) => print_line("Backups resume now."),
            (false, false) => print_line(&format!(
                "Backups resume once the original cluster is gone and has been silent for five minutes: see {}. To only test a \
                 backup, pass --drill.",
                layout.command_hint("status")
            )),
        }
        if cluster.parameters.get("event_scheduler").is_none_or(|value| value == "OFF") {
            print_line("The event scheduler is disabled, also after restarts. To enable it, set the parameter event_scheduler to ON in the manifest.");
        }
        Ok(())
    });
    let _ = std::fs::remove_dir_all(&into);
    result
}

fn recover(
    args: &RestoreFromStoreArgs,
    backup: &ObjectStoreBackup,
    cluster: &str,
    into: &Path,
) -> Result<RestorePoint, PlaygroundError> {
    // Remove the leftovers of an interrupted start.
    let _ = std::fs::remove_dir_all(into);
    std::fs::create_dir(into).map_err(system_error("create a directory for the downloaded backup"))?;
    let mut command =
        Command::new(process::current_binary().map_err(system_error("locate the borealis-node binary"))?);
    let recover = RecoverFromBackupCommand {
        cluster: cluster.to_owned(),
        into: into.to_owned(),
        restore_id: None,
        source: BackupSource::Bucket {
            bucket: backup.s3.bucket_options(args.store_keys.clone()),
            target_time: args.at.map(|at| at.to_unix_ms()),
            volume: args.volume.clone(),
        },
        snapshot: args.snapshot.clone(),
    };
    command.args(["--log", "warn"]).args(recover.build());
    let output = command.stdin(Stdio::null()).output().map_err(system_error("read from the object store"))?;
    let to_text = |text: &[u8]| String::from_utf8_lossy(text).trim().to_owned();
    match to_text(&output.stdout).parse() {
        Ok(restore_point) if output.status.success() => {
            to_text(&output.stderr).lines().for_each(print_line);
            Ok(RestorePoint(restore_point))
        }
        // Strip the child's program name prefix, because this process adds its own.
        _ => Err(PlaygroundError::Rejected(to_text(&output.stderr).replacen("borealis-node: ", "", 1))),
    }
}
