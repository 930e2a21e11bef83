//! Implementations of the `up`, `status` and `down` commands, and helpers shared by all commands.

use std::ffi::OsStr;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crds::node_api::Role;

use crate::PlaygroundError;
use crate::args::{OutputFormat, UpArgs};
use crate::control::{self, ControlError, ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::{DataDir, LayoutError, command_hint};
use crate::manifest;
use crate::process;
use crate::snapshots::{self, SnapshotDir};
use crate::start::ReservedCluster;
use crate::status::StatusReport;

/// Timeout for a request that only reads the status or sends a signal.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for `stop` and `down`: the processes' grace period plus a margin.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between checks of whether the background process is listening.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Name of the background process's log.
const SUPERVISOR_LOG: &str = "playground";
/// Default name of the database administrator, the same as on Kubernetes.
pub(crate) const DEFAULT_USER: &str = "admin";

/// Returns a `map_err` closure that wraps an I/O error with the action that failed.
pub(crate) fn system_error(action: &'static str) -> impl FnOnce(std::io::Error) -> PlaygroundError {
    move |source| PlaygroundError::System { action, source }
}

pub(crate) fn up(args: &UpArgs, layout: DataDir) -> Result<(), PlaygroundError> {
    if args.supervise {
        process::detach_from_terminal();
    }
    // The file may be a pipe, which can be read only once.
    let file = args.accepted_manifest.as_ref().or(args.file.as_ref());
    let (manifest, origin) = match (file, &args.seed) {
        (None, Some(snapshot_path)) => {
            manifest::read_from_snapshot(snapshot_path, &snapshots::read_backup_manifest(snapshot_path)?)?
        }
        (file, _) => manifest::read(file.map(PathBuf::as_path), layout.record()?.as_ref())?,
    };
    if args.accepted_manifest.is_some() {
        // If this fails, `down` removes the file.
        let _ = std::fs::remove_file(layout.accepted_manifest());
    }
    let accepted_cluster = manifest::validate_for_playground(manifest, origin)?;
    let last = layout.record()?.and_then(|last| last.user);
    let user = args.user.clone().or(last).unwrap_or_else(|| DEFAULT_USER.to_owned());
    let name = accepted_cluster.cluster.name.clone();
    let text = serde_json::to_string(&accepted_cluster.manifest).expect("plain data becomes JSON");
    let reserved = ReservedCluster::reserve(args, &layout, accepted_cluster)?;
    if args.detach && !args.supervise {
        // All validation errors have been reported in the foreground by now.
        let accepted = layout.accepted_manifest();
        std::fs::write(&accepted, text).map_err(LayoutError::io("write", &accepted))?;
        drop(reserved);
        return detach(args, name.as_str(), &layout);
    }
    let ready = reserved.prepare(args.clone(), layout, &user)?;
    let endpoints = ready.pending_endpoints().open()?;
    ready.run()?;
    // The endpoint thread exits because the supervisor has dropped the routes' sender.
    let _ = endpoints.join();
    Ok(())
}

/// Starts the supervisor in the background and waits until the cluster is ready.
fn detach(args: &UpArgs, cluster: &str, layout: &DataDir) -> Result<(), PlaygroundError> {
    let started = std::time::Instant::now();
    let timeout = Duration::from_secs(args.wait);
    let accepted = layout.accepted_manifest();
    let mut supervisor =
        start_in_background(layout, &["--accepted-manifest".as_ref(), accepted.as_os_str()])?;
    let socket = layout.control_socket();
    loop {
        match control::send_request(
            &socket,
            &ControlRequest::WaitUntilReady,
            timeout.saturating_sub(started.elapsed()).max(POLL_INTERVAL),
        ) {
            Ok(ControlResponse::Status(report)) => {
                print_ready_message(&report, layout.root(), started.elapsed());
                return Ok(());
            }
            Ok(ControlResponse::Success(text) | ControlResponse::Rejected(text)) => {
                return Err(PlaygroundError::Rejected(text));
            }
            // The supervisor is not listening yet, or did not respond in time.
            Err(ControlError::NotRunning { .. } | ControlError::NoResponse { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Ok(Some(status)) = supervisor.try_wait() {
            let log = layout.log_tail(SUPERVISOR_LOG, 5).join("\n");
            return Err(PlaygroundError::BackgroundExited { how: status.to_string(), log });
        }
        if started.elapsed() >= timeout {
            return Err(not_ready_error(cluster, layout, timeout));
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

pub(crate) fn start_in_background(layout: &DataDir, more: &[&OsStr]) -> Result<Child, PlaygroundError> {
    let failed = || system_error("start the background process");
    let log = layout.open_log(SUPERVISOR_LOG)?;
    let mut command = Command::new(process::current_binary().map_err(failed())?);
    // Reuse the command line, including its logging options.
    command.args(std::env::args_os().skip(1)).arg("--supervise").args(more);
    command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed())?).stderr(log);
    command.spawn().map_err(failed())
}

fn not_ready_error(cluster: &str, layout: &DataDir, timeout: Duration) -> PlaygroundError {
    let missing =
        match control::send_request(&layout.control_socket(), &ControlRequest::Status, REQUEST_TIMEOUT) {
            Ok(ControlResponse::Status(report)) => report.unready_processes(),
            Ok(ControlResponse::Success(_) | ControlResponse::Rejected(_)) | Err(_) => Vec::new(),
        };
    let lines = missing.iter().map(|(name, state)| {
        let last_log_line = layout.log_tail(name, 1).join("");
        format!("  {name} is {state:?}: {last_log_line}")
    });
    PlaygroundError::NotReady {
        cluster: cluster.to_owned(),
        seconds: timeout.as_secs(),
        missing: lines.collect::<Vec<_>>().join("\n"),
        data_dir: layout.root().to_owned(),
    }
}

/// Prints the endpoints of a cluster that has become ready.
pub(crate) fn print_ready_message(report: &StatusReport, data_dir: &Path, took: Duration) {
    let endpoints = report.format_endpoints();
    let writer = report.instances.iter().find(|instance| instance.role == Role::Writer);
    let writer = writer.map_or("NAME", |instance| instance.name.as_str());
    print_line(&format!("Ready after {:.1} s.\n\n{endpoints}", took.as_secs_f64()));
    if let Some(names) = report.format_dns_instructions() {
        print_line(&names);
    }
    if let Some(console) = &report.console {
        print_line(&format!("Web console: {console}"));
    }
    print_line(&format!("Data, logs and the password are in {}.", data_dir.display()));
    let ca_file = data_dir.join("tls/ca.crt");
    print_line(&format!("TLS: --ssl-mode=VERIFY_IDENTITY --ssl-ca={}", ca_file.display()));
    for (purpose, words) in [
        ("Kill the writer:", format!("kill {writer}")),
        ("Start it again:", format!("start {writer}")),
        ("Show the status:", "status".to_owned()),
        ("Stop, keep data:", "down --keep-data".to_owned()),
        ("Stop, delete data:", "down".to_owned()),
    ] {
        print_line(&format!("{purpose:<19}{}", command_hint(data_dir, &words).trim_matches('`')));
    }
}

/// Prints a line to standard output, ignoring a pipe closed by a reader such as `head`.
pub(crate) fn print_line(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

pub(crate) fn status(layout: &DataDir, output: OutputFormat) -> Result<(), PlaygroundError> {
    if let ControlResponse::Status(report) = send_request(layout, &ControlRequest::Status)? {
        match output {
            OutputFormat::Table => print_line(report.format_table().trim_end()),
            OutputFormat::Json => {
                print_line(&serde_json::to_string(&report).expect("plain values serialise"))
            }
        }
    }
    Ok(())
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

pub(crate) fn down(layout: &DataDir, keep_data: bool) -> Result<(), PlaygroundError> {
    match send_request(layout, &ControlRequest::Down) {
        // The data can be deleted even if the cluster is not running.
        Ok(_) | Err(PlaygroundError::Control(ControlError::NotRunning { .. })) => {}
        Err(PlaygroundError::Layout(LayoutError::NotFound { .. })) if layout.is_unstarted() => {}
        Err(error) => return Err(error),
    }
    let dir_lock = layout.lock_after_supervisor_exits()?;
    if keep_data {
        print_line(&format!(
            "Stopped. The data is kept in {}. To start again, run {}.",
            layout.root().display(),
            layout.command_hint("up")
        ));
        return Ok(());
    }
    layout.remove(dir_lock)?;
    print_line(&format!("Stopped. The data was deleted from {}.", layout.root().display()));
    if SnapshotDir::new(layout).list().is_ok_and(|all| !all.is_empty()) {
        print_line(&format!("Snapshots were kept. To list them, run {}.", layout.command_hint("snapshots")));
    }
    Ok(())
}

pub(crate) fn send_request(
    layout: &DataDir,
    request: &ControlRequest,
) -> Result<ControlResponse, PlaygroundError> {
    let record =
        layout.record()?.ok_or_else(|| LayoutError::NotFound { path: layout.root().to_path_buf() })?;
    let timeout = match request {
        ControlRequest::Down | ControlRequest::Process(ProcessAction::Stop, _) => SHUTDOWN_TIMEOUT,
        ControlRequest::Snapshot { .. } | ControlRequest::Restore { .. } => control::SNAPSHOT_TIMEOUT,
        _ => REQUEST_TIMEOUT,
    };
    match control::send_request(&layout.control_socket_for(&record), request, timeout)? {
        ControlResponse::Rejected(text) => Err(PlaygroundError::Rejected(text)),
        answer => Ok(answer),
    }
}
