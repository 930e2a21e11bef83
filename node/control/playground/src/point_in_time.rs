//! Point-in-time recovery: finds restore points in the archive and rebuilds snapshots from them
//! (`docs/rfcs/0013-archive.md`).

use std::process::{Command, Stdio};

use crds::target_time::TargetTime;
use node_api::command::RebuildFromArchiveCommand;
use node_archive::{Archive, ArchiveError, RestorePoint};
use node_base_backup::BaseBackup;

use crate::PlaygroundError;
use crate::commands::system_error;
use crate::data_dir::{DataDir, DataDirError};
use crate::manifest;
use crate::process;
use crate::snapshots::{SnapshotDir, SnapshotError};

/// Describes the restorable time ranges for the user. Returns `None` if there is no archive.
pub(crate) fn describe_restorable_ranges(layout: &DataDir) -> Result<Option<String>, PlaygroundError> {
    let archive = Archive::new(&layout.archive_dir());
    if !archive.exists() {
        return Ok(None);
    }
    let spans = archive.restorable_ranges().map_err(PlaygroundError::Archive)?;
    let spans = spans.iter().map(|(begin, end)| format!("  from {begin} to {end}"));
    let spans: Vec<String> = spans.collect();
    Ok(Some(match spans.is_empty() {
        true => "No point in time is restorable yet.".to_owned(),
        false => format!(
            "Restorable time ranges, for {} and {}:\n{}",
            layout.command_hint("backtrack --to TIME"),
            layout.command_hint("clone --at TIME --to DIR"),
            spans.join("\n")
        ),
    }))
}

/// Returns the latest restore point at or before the given time.
pub(crate) fn find_restore_point(
    layout: &DataDir,
    when: TargetTime,
) -> Result<RestorePoint, PlaygroundError> {
    let target_time = RestorePoint(when.to_unix_ms());
    match Archive::new(&layout.archive_dir()).find(target_time) {
        Ok(found) => Ok(found.time_entry.requested_at),
        Err(ArchiveError::NotCovered { before, after }) => {
            Err(PlaygroundError::Rejected(not_restorable_message(target_time, before, after)))
        }
        Err(error @ ArchiveError::Blocked { .. }) => Err(PlaygroundError::Rejected(error.to_string())),
        Err(error) => Err(PlaygroundError::Archive(error)),
    }
}

/// Builds a snapshot of the cluster at a past time from the archive, and names it after that time. Returns
/// the snapshot's name and the restore point.
pub(crate) fn rebuild_snapshot(
    layout: &DataDir,
    when: TargetTime,
) -> Result<(String, RestorePoint), PlaygroundError> {
    let (archive, restore_point) = (layout.archive_dir(), find_restore_point(layout, when)?);
    let snapshot_dir = SnapshotDir::new(layout);
    let (name, hidden) = snapshot_dir.reserve_name(None, &restore_point.to_string().replace(':', "."))?;
    let mut command =
        Command::new(process::current_binary().map_err(system_error("locate the borealis-node binary"))?);
    let rebuild = RebuildFromArchiveCommand {
        archive_dir: archive,
        target_time: restore_point.0,
        into: snapshot_dir.dir().join(&hidden),
    };
    command.args(["--log", "warn"]).args(rebuild.build());
    let output = command.stdin(Stdio::null()).output().map_err(system_error("read the archive"))?;
    if !output.status.success() {
        snapshot_dir.remove(&hidden)?;
        return Err(PlaygroundError::Rejected(String::from_utf8_lossy(&output.stderr).trim().replacen(
            "borealis-node: ",
            "",
            1,
        )));
    }
    let record =
        layout.record()?.ok_or_else(|| DataDirError::NotFound { path: layout.root().to_path_buf() })?;
    let (manifest, _) = manifest::read(None, Some(&record))?;
    let text = serde_json::to_string(&manifest).expect("plain data becomes JSON");
    let described = BaseBackup::open(&snapshot_dir.dir().join(&hidden))
        .and_then(|mut backup| backup.set_cluster_manifest(text));
    described.map_err(SnapshotError::from)?;
    snapshot_dir.commit(&hidden, &name)?;
    Ok((name, restore_point))
}

fn not_restorable_message(
    target_time: RestorePoint,
    before: Option<RestorePoint>,
    after: Option<RestorePoint>,
) -> String {
    match (before, after) {
        (None, None) => {
            "no point in time is restorable: set spec.backtrackWindow in the manifest, for example to 24h, to start archiving changes"
                .to_owned()
        }
        _ => format!("cannot restore to {target_time}: {}", node_archive::describe_nearest_points(before, after)),
    }
}
