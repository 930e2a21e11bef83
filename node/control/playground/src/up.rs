//! The `up` command, which starts a cluster in the foreground or in the background.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::args::UpArgs;
use crate::blue_green::siblings;
use crate::cluster_registry::{self, OWN_CLUSTER};
use crate::commands::{
    self, DEFAULT_USER, fetch_status, print_line, print_notice, system_error, wait_for_status_change,
};
use crate::container::ParameterValidator;
use crate::container::socket::ClientSocket;
use crate::control::ControlError;
use crate::data_dir::{DataDir, DataDirError, command_hint};
use crate::default_dirs::DefaultDataDirs;
use crate::manifest::{self, ValidatedManifest};
use crate::sql_setup::SqlSetup;
use crate::startup::ReservedCluster;
use crate::startup_progress::{PROGRESS_INTERVAL, StartupProgress};
use crate::status::{StatusReport, shell_quote};
use crate::supervisor::ShutdownCause;
use crate::{PlaygroundError, aws, process, snapshots};

/// Interval between checks of whether the background process is listening.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Name of the background process's log.
const SUPERVISOR_LOG: &str = "playground";

pub(crate) fn up(
    args: &UpArgs,
    data_dir: Option<&Path>,
    cluster: Option<&str>,
    check: ParameterValidator,
) -> Result<(), PlaygroundError> {
    if let Some(port) = args.aws {
        if args.file.as_deref().is_some_and(manifest::is_standard_input) {
            return Err(manifest::ManifestError::StandardInputWithAws.into());
        }
        let layout = choose_data_dir(args, data_dir, DefaultDataDirs::first)?;
        make_default_playground(&layout)?;
        return aws::up(args, port, &layout, check);
    }
    if args.supervise {
        process::detach_from_terminal();
    }
    if !args.supervise
        && args.file.is_none()
        && args.from_snapshot.is_none()
        && start_missing_clusters(data_dir, cluster)?
    {
        return Ok(());
    }
    let (mut accepted, layout) = read_manifest(args, data_dir, cluster)?;
    if args.one_storage_node {
        accepted.cluster.storage_nodes = 1;
    }
    let has_siblings =
        cluster.is_none() && !args.supervise && layout == cluster_registry::default_cluster(&layout.top())?;
    let stopped_siblings = if has_siblings { siblings::stopped(&layout)? } else { Vec::new() };
    let mut args = args.clone();
    if args.is_started_by_user() {
        manifest::check_parameters(&accepted, check)?;
        args.ignored_options.extend(manifest::ignored_fields(&accepted.manifest.spec));
    }
    let last = layout.record()?;
    let was_8_4 = last.as_ref().is_some_and(|last| last.spec.selected_engine_version().is_some());
    if was_8_4 && accepted.manifest.spec.selected_engine_version().is_none() && !args.supervise {
        print_notice(
            "Warning: the cluster goes from version 8.4 back to 8.0, which Aurora does not allow. \
             To stay on 8.4, set engineVersion in the manifest.",
        );
    }
    let last_user = last.and_then(|last| last.user);
    let user = args.user.clone().or(last_user).unwrap_or_else(|| DEFAULT_USER.to_owned());
    let ValidatedManifest { manifest, cluster, .. } = accepted.clone();
    let reserved = ReservedCluster::reserve(&args, &layout, accepted)?;
    if args.supervise {
        return run(reserved, args, &layout, &user, None, Vec::new()).map(drop);
    }
    make_default_playground(&layout.top())?;
    let name = cluster_registry::public_record(&layout)?.map_or(cluster.name.to_string(), |it| it.cluster);
    let progress = StartupProgress::begin(&name);
    if args.detach {
        // All validation errors have been reported in the foreground by now.
        let (path, text) = (layout.validated_manifest_path(), serde_json::to_string(&manifest));
        std::fs::write(&path, text.expect("a manifest serializes to JSON"))
            .map_err(DataDirError::io("write", &path))?;
        drop(reserved);
        start_detached(&args, &name, &layout, progress)?;
        return match stopped_siblings.is_empty() {
            true => Ok(()),
            false => siblings::start_all(&stopped_siblings, &siblings::enroll(&layout)?),
        };
    }
    let cause = run(reserved, args, &layout, &user, Some(progress), stopped_siblings)?;
    if has_siblings && matches!(cause, ShutdownCause::Signal) {
        // After a switchover, commands act on another cluster.
        let default = cluster_registry::default_cluster(&layout.top())?;
        siblings::stop_all(&default)?;
        if default != layout {
            commands::stop(&default)?;
        }
    }
    let layout = cluster_registry::command_dir(&layout);
    match cause {
        ShutdownCause::Signal => print_line(&format!(
            "\nStopped. The data is kept in {}.\n{}",
            layout.root().display(),
            format_hints(layout.root(), &[("Start again:", "up"), ("Delete the data:", "down")])
        )),
        ShutdownCause::Request => print_line("Stopped by `borealis-node playground down`."),
    }
    Ok(())
}

/// Starts the stopped clusters beside a running one, or the named cluster with the running one's options. Returns
/// false if there is no such cluster.
fn start_missing_clusters(data_dir: Option<&Path>, cluster: Option<&str>) -> Result<bool, PlaygroundError> {
    let given = data_dir.map_or_else(|| DefaultDataDirs::from_environment()?.current(), DataDir::at)?;
    let default = cluster_registry::default_cluster(&given)?;
    if cluster == Some(OWN_CLUSTER) || !default.is_running() {
        return Ok(false);
    }
    let (selected, mut stopped) = (cluster_registry::select(&given, cluster)?, siblings::stopped(&default)?);
    stopped.retain(|sibling| cluster.is_none() || *sibling == selected);
    if stopped.is_empty() {
        return Ok(false);
    }
    siblings::start_all(&stopped, &siblings::enroll(&default)?)?;
    for sibling in stopped {
        print_line(&format!(
            "Started the cluster in {} with the running one's options.",
            sibling.root().display()
        ));
    }
    Ok(true)
}

/// Reads and validates the manifest, and chooses the data directory for its cluster.
fn read_manifest(
    args: &UpArgs,
    data_dir: Option<&Path>,
    cluster: Option<&str>,
) -> Result<(ValidatedManifest, DataDir), PlaygroundError> {
    let choose = |name| {
        let layout = choose_data_dir(args, data_dir, |dirs| dirs.for_cluster(name))?;
        // A supervisor in the background is given its cluster's own directory.
        if args.supervise { Ok(layout) } else { cluster_registry::select(&layout, cluster) }
    };
    // The file may be a pipe, which can be read only once.
    let file = args.accepted_manifest.as_ref().or(args.file.as_ref());
    let (mut manifest, origin) = match (file, &args.from_snapshot) {
        (Some(file), _) => manifest::read(Some(file), None)?,
        (None, Some(snapshot)) => {
            manifest::read_from_snapshot(snapshot, &snapshots::read_backup_manifest(snapshot)?)?
        }
        (None, None) => manifest::read(None, choose(None)?.record()?.as_ref())?,
    };
    if let Some(path) = &args.accepted_manifest {
        // If the temporary copy of the manifest cannot be removed now, `down` removes it.
        let _ = std::fs::remove_file(path);
    }
    let name = manifest::validate_for_playground(manifest.clone(), origin.clone())?.cluster.name;
    let layout = choose((file.is_some() || args.from_snapshot.is_some()).then(|| name.as_str()))?;
    let is_public_name =
        cluster_registry::public_record(&layout)?.is_some_and(|it| it.cluster == name.as_str());
    if let Some(record) = layout.record()?.filter(|_| is_public_name) {
        manifest::rename_instances(&mut manifest.spec, name.as_str(), &record.cluster);
        manifest.metadata.name = record.cluster;
    }
    Ok((manifest::validate_for_playground(manifest, origin)?, layout))
}

fn choose_data_dir(
    args: &UpArgs,
    requested: Option<&Path>,
    choose_default: impl FnOnce(&DefaultDataDirs) -> Result<DataDir, DataDirError>,
) -> Result<DataDir, DataDirError> {
    // The foreground process of `up --detach` has already chosen the directory.
    if let Some(path) = args.accepted_manifest.as_deref().and_then(Path::parent).or(requested) {
        return DataDir::at(path);
    }
    let dirs = DefaultDataDirs::from_environment()?;
    if !args.supervise {
        dirs.ensure_current_is_stopped()?;
    }
    choose_default(&dirs)
}

/// Makes this playground the one that later commands use when `--data-dir` is omitted. Only a playground in a
/// default directory qualifies.
fn make_default_playground(layout: &DataDir) -> Result<(), DataDirError> {
    DefaultDataDirs::from_environment().map_or(Ok(()), |dirs| dirs.set_current(layout))
}

/// Runs the cluster in this process until it is shut down.
fn run(
    reserved: ReservedCluster,
    args: UpArgs,
    layout: &DataDir,
    user: &str,
    progress: Option<StartupProgress>,
    stopped_siblings: Vec<DataDir>,
) -> Result<ShutdownCause, PlaygroundError> {
    let socket = args.socket.clone();
    let prepared = reserved.prepare(args, layout.clone(), user)?;
    if let Some(path) = socket {
        let socket = ClientSocket::start(&[path], prepared.mode(), prepared.routes());
        socket.map_err(system_error("create the Unix socket"))?.open_to_all();
    }
    let endpoints = prepared.pending_endpoints().open()?;
    let arguments = prepared.sibling_arguments();
    let cause = std::thread::scope(|scope| {
        scope.spawn(|| siblings::warn_about(siblings::start_all(&stopped_siblings, &arguments)));
        prepared.run(progress)
    })?;
    // The endpoint thread exits because the supervisor has closed the channel that sends it routing updates.
    let _ = endpoints.join();
    Ok(cause)
}

/// Starts the supervisor in the background and waits until the cluster is ready.
fn start_detached(
    args: &UpArgs,
    cluster: &str,
    layout: &DataDir,
    mut progress: StartupProgress,
) -> Result<(), PlaygroundError> {
    let (started, timeout) = (Instant::now(), Duration::from_secs(args.wait));
    let accepted = layout.validated_manifest_path();
    let mut supervisor =
        start_in_background(layout, &["--accepted-manifest".as_ref(), accepted.as_os_str()])?;
    let mut last_report: Option<StatusReport> = None;
    loop {
        let wait = timeout.saturating_sub(started.elapsed()).min(PROGRESS_INTERVAL);
        let response = match &last_report {
            Some(last) => wait_for_status_change(layout, last.clone(), wait),
            None => fetch_status(layout).map(Some),
        };
        match response {
            Ok(report) => last_report = report.or(last_report),
            // The supervisor is not listening yet, or has exited.
            Err(
                PlaygroundError::Layout(DataDirError::NotFound { .. })
                | PlaygroundError::Control(ControlError::NotRunning { .. } | ControlError::NoResponse { .. }),
            ) => std::thread::park_timeout(POLL_INTERVAL),
            // The supervisor rejects status requests only while it shuts down.
            Err(error @ PlaygroundError::Rejected(_)) => {
                supervisor.wait().map_err(system_error("wait for the background process"))?;
                return Err(error);
            }
            Err(error) => return Err(error),
        }
        if let Some(report) = &last_report {
            progress.update(report);
            if report.is_ready() {
                print_ready_message(report, layout, started.elapsed());
                return Ok(());
            }
        }
        if let Ok(Some(status)) = supervisor.try_wait() {
            let log = layout.log_tail(SUPERVISOR_LOG, 5).join("\n");
            return Err(PlaygroundError::BackgroundExited { how: status.to_string(), log });
        }
        if started.elapsed() >= timeout {
            return Err(not_ready_error(cluster, layout, timeout, last_report.as_ref()));
        }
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

/// Describes a start that timed out. The cluster is left running, because it may only be slow, and because
/// `lose-disk` and `restore` need the supervisor to repair it.
fn not_ready_error(
    cluster: &str,
    layout: &DataDir,
    timeout: Duration,
    report: Option<&StatusReport>,
) -> PlaygroundError {
    let missing = report.map(StatusReport::unready_processes).unwrap_or_default();
    let lines = missing.iter().map(|(name, state)| {
        let node = report.and_then(|report| report.storage.iter().find(|node| node.name == *name));
        let write_error = node.and_then(|node| node.write_error.clone());
        format!("  {name} is {state:?}: {}", write_error.unwrap_or_else(|| layout.log_tail(name, 1).join("")))
    });
    PlaygroundError::NotReady {
        cluster: cluster.to_owned(),
        seconds: timeout.as_secs(),
        missing: lines
            .chain(
                report
                    .filter(|report| report.applying_setup)
                    .map(|_| "  the init SQL has not finished".to_owned()),
            )
            .collect::<Vec<_>>()
            .join("\n"),
        data_dir: PathBuf::from(layout.root()),
    }
}

/// Prints the endpoints of a cluster that has become ready, and the commands to try next.
pub(crate) fn print_ready_message(report: &StatusReport, layout: &DataDir, took: Duration) {
    let layout = cluster_registry::command_dir(layout);
    let data_dir = layout.root();
    print_line(&format!("Ready after {:.1} s.\n\n{}", took.as_secs_f64(), report.format_endpoints()));
    if let Some(names) = report.format_dns_instructions() {
        print_line(&names);
    }
    if let Some(console) = &report.console {
        print_line(&format!("Web console: {console}"));
    }
    if cfg!(debug_assertions) {
        print_line("This development build is not for load tests. For those, run make with PROFILE=release.");
    }
    print_line(&format!("Data, logs and the password are in {}.", data_dir.display()));
    let ca_file = shell_quote(&data_dir.join("tls/ca.crt").to_string_lossy());
    print_line(&format!("TLS options for MySQL's client:   --ssl-mode=VERIFY_IDENTITY --ssl-ca={ca_file}"));
    print_line(&format!("TLS options for MariaDB's client: --ssl-verify-server-cert --ssl-ca={ca_file}\n"));
    let kill_instance = report.instances.first().map(|instance| format!("kill {}", instance.name));
    let mut hints = vec![("Run SQL:", "connect"), ("Show the status:", "status")];
    hints.extend(match report.writer() {
        Some(_) => Some(("Kill the writer:", "kill writer")),
        None => kill_instance.as_deref().map(|words| ("Kill an instance:", words)),
    });
    hints.extend([("Stop, keep data:", "down --keep-data"), ("Stop, delete data:", "down")]);
    print_line(&format_hints(data_dir, &hints));
}

/// Formats one line for each suggested command, with its purpose.
fn format_hints(data_dir: &Path, hints: &[(&str, &str)]) -> String {
    let line = |(purpose, words): &(&str, &str)| {
        format!("{purpose:<19}{}", command_hint(data_dir, words).trim_matches('`'))
    };
    hints.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Runs the `validate` command, which applies the same checks to a manifest as `up`.
pub(crate) fn validate(file: &Path, check: ParameterValidator) -> Result<(), PlaygroundError> {
    let (manifest, origin) = manifest::read(Some(file), None)?;
    let accepted = manifest::validate_for_playground(manifest, origin)?;
    manifest::check_parameters(&accepted, check)?;
    for (_, warning) in manifest::ignored_fields(&accepted.manifest.spec) {
        print_notice(&format!("Warning: {warning}."));
    }
    SqlSetup::default().resolve(&accepted)?;
    let cluster = &accepted.cluster;
    print_line(&format!(
        "The manifest is valid: cluster {}, {} mode, instances: {}, storage nodes: {}.",
        cluster.name.as_str(),
        cluster.mode.argument(),
        cluster.instances,
        cluster.storage_nodes
    ));
    Ok(())
}
