//! The `status` and `down` commands, and helpers shared by all commands.

use std::io::{ErrorKind, IsTerminal, Write};
use std::time::Duration;

use serde::Serialize;

use crate::PlaygroundError;
use crate::args::OutputFormat;
use crate::cluster_registry;
use crate::control::{self, ControlError, ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::{DataDir, DataDirError, DataDirLock};
use crate::snapshots::SnapshotDir;
use crate::status::StatusReport;

/// Timeout for a request that only reads the status or sends a signal.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Covers a pause that is in progress and the resume after it, even with the longest simulated resume time.
const RESUME_TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for `stop` and `down`: the processes' grace period plus a margin.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// Default name of the database administrator, the same as on Kubernetes.
pub(crate) const DEFAULT_USER: &str = "admin";

/// Returns a `map_err` closure that wraps an I/O error with the action that failed.
pub(crate) fn system_error(action: &'static str) -> impl FnOnce(std::io::Error) -> PlaygroundError {
    move |source| PlaygroundError::System { action, source }
}

/// Prints a line to standard output, ignoring a pipe closed by a reader such as `head`.
pub(crate) fn print_line(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// Prints progress or a warning to standard error.
pub(crate) fn print_notice(text: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

pub(crate) fn print_json(value: &impl Serialize) {
    print_line(&serde_json::to_string(value).expect("command output serializes to JSON"));
}

pub(crate) fn status(layout: &DataDir, output: OutputFormat) -> Result<(), PlaygroundError> {
    let report = fetch_status(layout)?;
    match output {
        OutputFormat::Table => print_line(report.format_table().trim_end()),
        OutputFormat::Json => print_json(&report.with_health()),
    }
    Ok(())
}

pub(crate) fn fetch_status(layout: &DataDir) -> Result<StatusReport, PlaygroundError> {
    into_status(send_request(layout, &ControlRequest::Status)?)
}

/// Returns the status of a cluster whose instances run. A paused cluster is resumed first.
pub(crate) fn fetch_resumed_status(layout: &DataDir) -> Result<StatusReport, PlaygroundError> {
    let report = fetch_status(layout)?;
    match report.auto_pause {
        Some(_) => into_status(send_request(layout, &ControlRequest::ResumeAndWait)?),
        None => Ok(report),
    }
}

/// Waits until the status differs from `last`. Returns `None` after the timeout.
pub(crate) fn wait_for_status_change(
    layout: &DataDir,
    last: StatusReport,
    timeout: Duration,
) -> Result<Option<StatusReport>, PlaygroundError> {
    if timeout.is_zero() {
        return Ok(None);
    }
    match send_request_within(layout, &ControlRequest::WaitForChange(Box::new(last)), timeout) {
        Err(PlaygroundError::Control(ControlError::NoResponse { source, .. }))
            if matches!(source.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) =>
        {
            Ok(None)
        }
        response => into_status(response?).map(Some),
    }
}

fn into_status(response: ControlResponse) -> Result<StatusReport, PlaygroundError> {
    match response {
        ControlResponse::Status(report) => Ok(*report),
        ControlResponse::Success(text) | ControlResponse::Rejected(text) => {
            Err(PlaygroundError::Rejected(text))
        }
        ControlResponse::SettingsApplied { .. }
        | ControlResponse::Enrolled { .. }
        | ControlResponse::Renamed { .. } => {
            Err(PlaygroundError::Rejected("unexpected response to the status request".into()))
        }
    }
}

/// Sends a control request and prints the message in its response.
pub(crate) fn send_and_print(layout: &DataDir, request: &ControlRequest) -> Result<(), PlaygroundError> {
    if let ControlResponse::Success(text) = send_request(layout, request)? {
        print_line(&text);
    }
    Ok(())
}

/// Asks a user at a terminal before `down` deletes rows. A script, whose input or output is redirected, is not asked.
pub(crate) fn confirm_deletion(layout: &DataDir) -> Result<(), PlaygroundError> {
    let has_data = layout.root().join("storage").exists() || layout.aws_api_dir().root().exists();
    if !has_data || !std::io::stdin().is_terminal() || !std::io::stdout().is_terminal() {
        return Ok(());
    }
    let (mut output, mut answer) = (std::io::stdout(), String::new());
    write!(output, "Delete all databases in {}? This cannot be undone. [y/N] ", layout.root().display())
        .and_then(|()| output.flush())
        .and_then(|()| std::io::stdin().read_line(&mut answer))
        .map_err(system_error("ask for confirmation"))?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(PlaygroundError::Rejected(format!(
            "nothing was stopped or deleted; to stop the cluster and keep its data, run {}",
            layout.command_hint("down --keep-data")
        ))),
    }
}

/// Stops the cluster if it runs, and locks its directory.
pub(crate) fn stop(layout: &DataDir) -> Result<DataDirLock, PlaygroundError> {
    match send_request(layout, &ControlRequest::Down) {
        // The data can be deleted even if the cluster is not running.
        Ok(_) | Err(PlaygroundError::Control(ControlError::NotRunning { .. })) => {}
        Err(PlaygroundError::Layout(DataDirError::NotFound { .. }))
            if layout.has_only_startup_leftovers() => {}
        Err(error) => return Err(error),
    }
    Ok(layout.lock_after_supervisor_exits()?)
}

pub(crate) fn down(layout: &DataDir, keep_data: bool) -> Result<(), PlaygroundError> {
    let dir_lock = stop(layout)?;
    if keep_data {
        let layout = cluster_registry::command_dir(layout);
        print_line(&format!(
            "Stopped. The data is kept in {}. To start again, run {}.",
            layout.root().display(),
            layout.command_hint("up")
        ));
        return Ok(());
    }
    layout.remove(dir_lock)?;
    report_deletion(layout);
    Ok(())
}

pub(crate) fn report_deletion(layout: &DataDir) {
    print_line(&format!("Stopped. The data was deleted from {}.", layout.root().display()));
    if SnapshotDir::new(layout).list().is_ok_and(|all| !all.is_empty()) {
        print_line(&format!("Snapshots were kept. To list them, run {}.", layout.command_hint("snapshots")));
    }
}

pub(crate) fn send_request(
    layout: &DataDir,
    request: &ControlRequest,
) -> Result<ControlResponse, PlaygroundError> {
    let timeout = match request {
        ControlRequest::Down | ControlRequest::Process(ProcessAction::Stop, _) => SHUTDOWN_TIMEOUT,
        ControlRequest::Snapshot { .. } | ControlRequest::Restore { .. } => control::SNAPSHOT_TIMEOUT,
        ControlRequest::ResumeAndWait | ControlRequest::EndSimulation => RESUME_TIMEOUT,
        _ => REQUEST_TIMEOUT,
    };
    send_request_within(layout, request, timeout)
}

pub(crate) fn send_request_within(
    layout: &DataDir,
    request: &ControlRequest,
    timeout: Duration,
) -> Result<ControlResponse, PlaygroundError> {
    layout.record()?.ok_or_else(|| DataDirError::NotFound { path: layout.root().to_path_buf() })?;
    match control::send_request(&layout.control_socket(), request, timeout)? {
        ControlResponse::Rejected(text) => Err(PlaygroundError::Rejected(text)),
        answer => Ok(answer),
    }
}
