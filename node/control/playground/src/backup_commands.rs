//! The `snapshot`, `snapshots`, `clone`, `backtrack` and `restore` commands, and bootstrapping `up` from a
//! snapshot.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use crds::target_time::TargetTime;
use crds::validate::ValidatedCluster;
use node_archive::Archive;
use node_base_backup::BaseBackup;
use serde_json::json;

use crate::PlaygroundError;
use crate::args::{BacktrackArgs, CloneArgs, OutputFormat, SnapshotOutputArgs, SnapshotsArgs};
use crate::commands::{print_json, print_line, send_request, system_error};
use crate::control::{ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, DataDirError, UNPACKED, command_hint};
use crate::point_in_time;
use crate::process;
use crate::snapshots::{self, SnapshotDir, SnapshotError, SnapshotReport, format_size};
use crate::sql_setup::SqlSetup;
use crate::status::shell_quote;

/// Copies the current rows of the base backup in `from`, without deleted rows or old versions, to a new base
/// backup in the empty directory `into`.
pub type ExportBackupFn = fn(from: &Path, into: &Path) -> Result<(), ExportError>;
/// An error from the storage layer. It is boxed because this crate does not depend on that layer.
pub type ExportError = Box<dyn std::error::Error + Send + Sync>;

/// Words after `snapshot` that are more likely meant as a subcommand than as a name.
const RESERVED_NAMES: [&str; 2] = ["list", "ls"];

/// Creates a snapshot, and exports it to a file if requested. If the user gave no snapshot name, only the
/// exported file is kept.
pub(crate) fn snapshot(
    layout: &DataDir,
    name: Option<String>,
    output: &SnapshotOutputArgs,
    export: ExportBackupFn,
) -> Result<(), PlaygroundError> {
    if let Some(name) = name.clone().filter(|name| RESERVED_NAMES.contains(&name.as_str())) {
        return Err(SnapshotError::ReservedName { name, data_dir: layout.root().to_owned() }.into());
    }
    let (format, output) = (output.output, output.export.as_deref());
    if let Some(path) = output.filter(|path| path.exists()) {
        return Err(SnapshotError::FileExists(path.to_owned()).into());
    }
    let hidden = name.is_none() && output.is_some();
    let name = request_snapshot(layout, name, hidden)?;
    let snapshot_dir = SnapshotDir::new(layout);
    let backup = BaseBackup::open(&snapshot_dir.dir().join(&name)).map_err(SnapshotError::from)?;
    let Some(path) = output else {
        if format == OutputFormat::Json {
            print_json(&SnapshotReport::new(&name, Some(&backup)));
            return Ok(());
        }
        let (bytes, restore) =
            (format_size(backup.manifest().total_bytes()), layout.command_hint(&format!("restore {name}")));
        print_line(&format!("Created snapshot {name} ({bytes}). To restore it, run {restore}."));
        return Ok(());
    };
    let written = export_to_file(&snapshot_dir, &backup, path, export);
    if hidden {
        snapshot_dir.remove(&name)?;
    }
    written
}

/// Writes a snapshot's current rows, without deleted rows or old versions, into a new file.
fn export_to_file(
    snapshot_dir: &SnapshotDir,
    backup: &BaseBackup,
    path: &Path,
    export: ExportBackupFn,
) -> Result<(), PlaygroundError> {
    if path.exists() {
        return Err(SnapshotError::FileExists(path.to_owned()).into());
    }
    let (_, hidden) = snapshot_dir.reserve_name(None, ".export")?;
    let dir = snapshot_dir.dir().join(&hidden);
    let packed = export(backup.dir(), &dir).map_err(PlaygroundError::Export).and_then(|()| {
        let live = BaseBackup::open(&dir).map_err(SnapshotError::from)?;
        snapshots::write_snapshot_file(&live, path)?;
        Ok(format_size(live.manifest().total_bytes()))
    });
    snapshot_dir.remove(&hidden)?;
    let up = command_hint(
        Path::new("NEW_DIR"),
        &format!("up --from-snapshot {}", shell_quote(&path.to_string_lossy())),
    );
    print_line(&format!(
        "Exported the snapshot to {} ({}). To start a cluster from it, run {up}.",
        path.display(),
        packed?
    ));
    Ok(())
}

/// Asks the running cluster to create a snapshot, and returns its name.
pub(crate) fn request_snapshot(
    layout: &DataDir,
    name: Option<String>,
    hidden: bool,
) -> Result<String, PlaygroundError> {
    match send_request(layout, &ControlRequest::Snapshot { name, hidden })? {
        ControlResponse::Success(name) => Ok(name),
        _ => Err(PlaygroundError::Rejected("unexpected response to the snapshot request".into())),
    }
}

/// Lists the snapshots, or shows, deletes or exports one.
pub(crate) fn snapshots(
    layout: &DataDir,
    args: &SnapshotsArgs,
    export: ExportBackupFn,
) -> Result<(), PlaygroundError> {
    let snapshot_dir = SnapshotDir::new(layout);
    let (format, file) = (args.output.output, args.output.export.as_deref());
    let Some(name) = &args.name else {
        if file.is_some() {
            return Err(SnapshotError::ExportWithoutName.into());
        }
        if format == OutputFormat::Json {
            return print_snapshots_as_json(layout);
        }
        print_line(&snapshot_dir.format_table()?);
        point_in_time::describe_restorable_ranges(layout)?.iter().for_each(|text| print_line(text));
        return Ok(());
    };
    if args.delete {
        snapshot_dir.delete(name)?;
        print_line(&format!("Deleted snapshot {name}."));
        return Ok(());
    }
    let backup = snapshot_dir.find(name)?;
    match file {
        Some(path) => export_to_file(&snapshot_dir, &backup, path, export)?,
        None if format == OutputFormat::Json => print_json(&SnapshotReport::new(name, Some(&backup))),
        None => print_line(&format!(
            "Snapshot {name} is in {} ({}).",
            backup.dir().display(),
            format_size(backup.manifest().total_bytes())
        )),
    }
    Ok(())
}

/// Prints the snapshots and the restorable time ranges, in milliseconds since the Unix epoch.
fn print_snapshots_as_json(layout: &DataDir) -> Result<(), PlaygroundError> {
    let all = SnapshotDir::new(layout).list()?;
    let snapshots: Vec<_> =
        all.iter().map(|(name, backup)| SnapshotReport::new(name, backup.as_ref())).collect();
    let archive = Archive::new(&layout.archive_dir());
    let ranges = match archive.exists() {
        true => archive.restorable_ranges().map_err(PlaygroundError::Archive)?,
        false => Vec::new(),
    };
    let restorable: Vec<_> = ranges.iter().map(|(start, end)| (start.0, end.0)).collect();
    print_json(&json!({ "snapshots": snapshots, "restorable": restorable }));
    Ok(())
}

/// Starts a clone of the cluster in another data directory.
pub(crate) fn clone(layout: &DataDir, args: &CloneArgs) -> Result<(), PlaygroundError> {
    let began = Instant::now();
    let snapshot_dir = SnapshotDir::new(layout);
    let to = DataDir::at(&args.to)?;
    if to.record()?.is_some() {
        return Err(DataDirError::ClusterExists { path: to.root().to_path_buf() }.into());
    }
    let dir_lock = to.create_and_lock()?;
    let (backup, hidden) = match &args.snapshot {
        Some(name) => (snapshot_dir.find(name)?, None),
        // Create a temporary snapshot for the clone.
        None => {
            let name = match args.at {
                Some(when) => point_in_time::rebuild_snapshot(layout, when)?.0,
                None => request_snapshot(layout, None, true)?,
            };
            (BaseBackup::open(&snapshot_dir.dir().join(&name)).map_err(SnapshotError::from)?, Some(name))
        }
    };
    // The clone keeps the password, so applications only need to change the port.
    to.copy_password_from(layout)?;
    SqlSetup::load(layout)?.for_clone().store(&to)?;
    drop(dir_lock);
    let mut up =
        Command::new(process::current_binary().map_err(system_error("locate the borealis-node binary"))?);
    up.args(["playground", "up", "--detach", "--data-dir"])
        .arg(to.root())
        .arg("--from-snapshot")
        .arg(backup.dir());
    up.args(args.file.iter().flat_map(|file| ["--file".as_ref(), file.as_os_str()]));
    up.args(args.port.iter().flat_map(|port| ["--port".to_owned(), port.to_string()]));
    // Skip verification for a snapshot of the current state, which the source cluster's supervisor has just
    // verified.
    up.args((args.snapshot.is_none() && args.at.is_none()).then_some("--skip-verification"));
    let exit_status = up.status().map_err(system_error("start the clone"));
    if let Some(name) = &hidden {
        snapshot_dir.remove(name)?;
    }
    match exit_status? {
        status if status.success() => {
            let (source, seconds) = (layout.root().display(), began.elapsed().as_secs_f64());
            print_line(&format!(
                "Cloned the cluster in {source} in {seconds:.1} s. The clone's event scheduler is disabled."
            ));
            Ok(())
        }
        _ => Err(PlaygroundError::Rejected("the clone did not start; see the error above".to_owned())),
    }
}

/// Runs the `backtrack` command.
pub(crate) fn backtrack(layout: &DataDir, args: &BacktrackArgs) -> Result<(), PlaygroundError> {
    // Check that the cluster is running before the archive is read.
    send_request(layout, &ControlRequest::Status)?;
    let when = args.to.or(args.ago).expect("clap requires AGO or --to");
    if let ControlResponse::Success(text) = backtrack_to(layout, when, args.options.force)? {
        print_line(&text);
    }
    Ok(())
}

/// Rebuilds a snapshot of the point in time from the archive and restores the running cluster from it.
pub(crate) fn backtrack_to(
    layout: &DataDir,
    when: TargetTime,
    force: bool,
) -> Result<ControlResponse, PlaygroundError> {
    let (name, restore_point) = point_in_time::rebuild_snapshot(layout, when)?;
    let response = verify_and_restore(layout, &name, restore_point.to_string(), force);
    SnapshotDir::new(layout).remove(&name)?;
    response
}

/// Restores the running cluster from a snapshot.
pub(crate) fn restore(layout: &DataDir, name: &str, force: bool) -> Result<(), PlaygroundError> {
    if let ControlResponse::Success(text) = verify_and_restore(layout, name, name.to_owned(), force)? {
        print_line(&text);
    }
    Ok(())
}

/// Verifies the whole snapshot, then asks the supervisor to restore it. Verifying first means that a damaged
/// snapshot causes no downtime. The verification runs in this process because the supervisor rejects other
/// requests during a restore.
fn verify_and_restore(
    layout: &DataDir,
    name: &str,
    label: String,
    force: bool,
) -> Result<ControlResponse, PlaygroundError> {
    SnapshotDir::new(layout).find(name)?.verify().map_err(SnapshotError::from)?;
    send_request(layout, &ControlRequest::Restore { name: name.to_owned(), label, force })
}

/// Installs a snapshot (a directory or a file) on every disk of a new cluster, replacing any leftovers of an
/// interrupted attempt.
pub(crate) fn bootstrap_from_snapshot(
    path: &Path,
    skip_verification: bool,
    layout: &DataDir,
    cluster: &ValidatedCluster,
) -> Result<(), PlaygroundError> {
    if layout.has_volume()? {
        return Err(DataDirError::ClusterExists { path: layout.root().to_path_buf() }.into());
    }
    let unpacked: PathBuf = layout.root().join(UNPACKED);
    let install = || -> Result<(), SnapshotError> {
        let backup = match path.is_dir() {
            true => BaseBackup::open(path)?,
            false => BaseBackup::unpack(path, &unpacked)?,
        };
        if path.is_dir() && !skip_verification {
            backup.verify()?;
        }
        let names: Vec<String> = (0..cluster.storage_nodes).map(|id| cluster.name.storage_node(id)).collect();
        layout.replace_disks(&backup, &names)
    };
    let installed = install();
    let _ = std::fs::remove_dir_all(&unpacked);
    Ok(installed?)
}
