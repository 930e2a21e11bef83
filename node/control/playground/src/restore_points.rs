//! The console's view of snapshots and restorable times. Its backup and restore actions run the same CLI
//! commands that a user would.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use console::restore_points::{FetchRestorePoints, FindRestorePoint, RestorePoints, SnapshotInfo};
use console::{ActionError, ActionFuture};
use tokio::sync::oneshot;

use crate::cluster_registry::OWN_CLUSTER;
use crate::control::{self, ControlReplyTarget, ControlRequest, ControlResponse};
use crate::data_dir::DataDir;
use crate::snapshots::SnapshotDir;
use crate::status::StatusReport;
use crate::{error_chain, point_in_time, process};

/// Timeout for a new clone to report its console address.
const CLONE_STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the callback through which the console lists snapshots and restorable times.
pub(crate) fn restore_points_provider(
    send_request: Arc<impl Fn(ControlRequest, ControlReplyTarget) + Send + Sync + 'static>,
    layout: DataDir,
) -> FetchRestorePoints {
    Arc::new(move || {
        let (reply, response) = oneshot::channel();
        send_request(ControlRequest::Status, ControlReplyTarget::Channel(reply));
        let layout = layout.clone();
        Box::pin(async move {
            let Ok(ControlResponse::Status(report)) = response.await else { return None };
            tokio::task::spawn_blocking(move || collect_restore_points(&layout, *report)).await.ok()
        })
    })
}

pub(crate) fn restore_point_finder(layout: DataDir) -> FindRestorePoint {
    Arc::new(move |time: &str| {
        let time = time.parse().map_err(|rule| ActionError::Rejected(format!("the time {rule}")))?;
        let found = point_in_time::find_restore_point(&layout, time);
        found.map(|point| point.0).map_err(|error| ActionError::Rejected(error_chain(&error)))
    })
}

fn collect_restore_points(layout: &DataDir, report: StatusReport) -> RestorePoints {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let snapshots = SnapshotDir::new(layout).list().unwrap_or_default().into_iter();
    let snapshots = snapshots.filter_map(|(name, backup)| {
        backup.map(|backup| SnapshotInfo { name, created_at: backup.manifest().created_at_ms })
    });
    let archive_enabled = report.archive.is_some();
    let archive_state = report.archive.map(|archive| {
        let store = archive.store.and_then(|store| store.trouble);
        (archive.restorable, archive.last_error.or(store))
    });
    let (spans, last_error) = archive_state.unwrap_or_default();
    RestorePoints {
        at: now.as_millis() as u64,
        archiving: archive_enabled,
        spans,
        snapshots: snapshots.collect(),
        last_error,
    }
}

/// Runs a `playground` command on the cluster and returns its output.
pub(crate) fn run_command_async(layout: &DataDir, words: Vec<String>) -> ActionFuture {
    let root = layout.root().to_path_buf();
    Box::pin(async {
        tokio::task::spawn_blocking(|| run_playground_command(root, words))
            .await
            .map_err(ActionError::failed)?
    })
}

/// Starts a clone of the cluster, and returns a message with the address of the clone's web console.
pub(crate) fn start_clone(layout: &DataDir, at: Option<String>, snapshot: Option<String>) -> ActionFuture {
    let (root, clone_path) = (layout.root().to_path_buf(), layout.next_clone_dir());
    let mut words = vec!["clone".to_owned(), format!("--to={}", clone_path.display())];
    words.extend(at.map(|at| format!("--at={at}")));
    words.extend(snapshot.map(|name| format!("--snapshot={name}")));
    let start_clone = move || {
        run_playground_command(root, words)?;
        let clone_dir = DataDir::at(&clone_path).map_err(ActionError::failed)?;
        let response =
            control::send_request(&clone_dir.control_socket(), &ControlRequest::Status, CLONE_STATUS_TIMEOUT);
        let ControlResponse::Status(report) = response.map_err(ActionError::failed)? else {
            return Err(ActionError::Rejected("the clone started but did not report its status".to_owned()));
        };
        let console = report.console.unwrap_or_default();
        Ok(format!(
            "The clone is running on its own ports. Its console is at {console} . To delete it, run {}.",
            clone_dir.command_hint("down")
        ))
    };
    Box::pin(async { tokio::task::spawn_blocking(start_clone).await.map_err(ActionError::failed)? })
}

fn run_playground_command(root: PathBuf, words: Vec<String>) -> Result<String, ActionError> {
    let program = process::current_binary().map_err(ActionError::failed)?;
    let mut command = Command::new(program);
    command
        .args(["--log", "warn", "playground", "--cluster", OWN_CLUSTER, "--data-dir"])
        .arg(root)
        .args(words)
        .stdin(Stdio::null());
    let output = command.output().map_err(ActionError::failed)?;
    let to_text = |text: &[u8]| String::from_utf8_lossy(text).trim().to_owned();
    match output.status.success() {
        true => Ok(to_text(&output.stdout)),
        false => Err(ActionError::Rejected(to_text(&output.stderr).replacen("borealis-node: ", "", 1))),
    }
}
