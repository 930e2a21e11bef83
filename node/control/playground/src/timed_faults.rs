//! The `break` command. It writes the nodes' fault files, and the nodes do the rest
//! (`docs/rfcs/0026-timed-faults.md`).

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use clap::Subcommand;
use node_api::client::NodeClient;
use node_api::fault_command::TimedFaultCommand;
use node_api::{Fault, FaultKind};
use tokio::task::JoinSet;

use crate::PlaygroundError;
use crate::commands::{fetch_resumed_status, fetch_status, print_line, send_request, wait_for_status_change};
use crate::control::{ControlRequest, ProcessAction};
use crate::data_dir::{DataDir, DataDirError};
use crate::process_commands::{WRITER, processes, resolve_targets};
use crate::status::{ProcessState, StatusReport, join_names};

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const NOTIFY_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, Subcommand)]
pub(crate) enum BreakCommand {
    #[command(flatten)]
    Start(TimedFaultCommand),
    /// End the faults of some nodes early, or all faults and network partitions.
    Heal {
        /// Instances, storage nodes or zones. Default: all nodes.
        #[arg(value_name = "TARGET")]
        targets: Vec<String>,
    },
}

pub(crate) fn run(layout: &DataDir, command: &BreakCommand) -> Result<(), PlaygroundError> {
    match command {
        BreakCommand::Start(command) => start(layout, command),
        BreakCommand::Heal { targets } => heal(layout, targets).map(|text| print_line(&text)),
    }
}

fn start(layout: &DataDir, command: &TimedFaultCommand) -> Result<(), PlaygroundError> {
    let (kind, args) = command.kind_and_args();
    let report = fetch_resumed_status(layout)?;
    let default = [WRITER.to_owned()];
    let targets = if args.targets.is_empty() { &default[..] } else { &args.targets };
    let mut names = Vec::new();
    for node in resolve_targets(&report, ProcessAction::Kill, targets)? {
        let is_running =
            !matches!(node.state, ProcessState::Paused | ProcessState::Stopped | ProcessState::Dead);
        let problem = match node.zone {
            None => "is the archive: name an instance, a storage node or a zone",
            Some(_) if !is_running && !report.faults.contains_key(node.name) => {
                "is not running: start or resume it first"
            }
            Some(_) => {
                names.push(node.name.to_owned());
                continue;
            }
        };
        return Err(PlaygroundError::Rejected(format!("{} {problem}", node.name)));
    }
    let fault = Some(Fault::starting_now(kind, args.duration));
    let written =
        names.iter().try_for_each(|name| write_fault(layout, name, fault)).map_err(PlaygroundError::from);
    notify_nodes(&report, &names);
    if let Err(error) = written.and_then(|()| wait_until_applied(layout, &names, fault)) {
        names.iter().try_for_each(|name| write_fault(layout, name, report.faults.get(name).copied()))?;
        return Err(error);
    }
    for name in names {
        print_line(&format!("{name} is {} for {} s.", kind.describe(), args.duration.as_secs()));
    }
    Ok(())
}

fn heal(layout: &DataDir, targets: &[String]) -> Result<String, PlaygroundError> {
    if targets.iter().any(|target| target == WRITER) {
        let text = "the writer changes during a fault: name the instance, or no target to end all faults";
        return Err(PlaygroundError::Rejected(text.to_owned()));
    }
    let report = fetch_status(layout)?;
    let selected = resolve_targets(&report, ProcessAction::Start, targets)?;
    let is_selected = |name: &str| targets.is_empty() || selected.iter().any(|node| node.name == name);
    let nodes =
        report.instances.iter().map(|one| &one.name).chain(report.storage.iter().map(|one| &one.name));
    let names: Vec<String> = nodes.filter(|name| is_selected(name)).cloned().collect();
    names.iter().try_for_each(|name| end_fault(layout, name))?;
    wait_until_applied(layout, &names, None)?;
    let ended = report.faults.iter().filter(|(name, _)| is_selected(name));
    let mut lines: Vec<_> =
        ended.map(|(name, fault)| format!("{name} is no longer {}.", fault.kind.describe())).collect();
    if targets.is_empty() && report.partitions.as_ref().is_some_and(|partitions| !partitions.is_empty()) {
        send_request(layout, &ControlRequest::Heal { name: None, other: None })?;
        lines.push("The network partitions are healed.".to_owned());
    }
    Ok(if lines.is_empty() { "There is no fault to end.".to_owned() } else { lines.join("\n") })
}

/// Returns the processes of a node or a zone, or all processes.
fn select(report: &StatusReport, target: Option<&String>) -> Result<Vec<String>, PlaygroundError> {
    let selected = match target {
        Some(target) => resolve_targets(report, ProcessAction::Start, std::slice::from_ref(target))?,
        None => processes(report).collect(),
    };
    Ok(selected.iter().map(|process| process.name.to_owned()).collect())
}

/// Ends the faults and the network partitions of a node or a zone, or of all nodes.
pub(crate) fn heal_node(layout: &DataDir, target: Option<String>) -> Result<String, PlaygroundError> {
    let text = heal(layout, target.as_slice())?;
    let report = fetch_status(layout)?;
    let mut names = select(&report, target.as_ref())?;
    names.retain(|name| report.partitions.iter().flatten().any(|cut| cut.from == *name || cut.to == *name));
    for name in &names {
        send_request(layout, &ControlRequest::Heal { name: Some(name.clone()), other: None })?;
    }
    Ok(if names.is_empty() {
        text
    } else {
        format!("The network partitions of {} are healed.", names.join(", "))
    })
}

/// Undoes `break`, `partition`, `pause`, `kill` and `stop`, for a node or a zone, or for all processes.
pub(crate) fn recover(layout: &DataDir, target: Option<String>) -> Result<String, PlaygroundError> {
    let names = select(&fetch_status(layout)?, target.as_ref())?;
    let apply = |action, states: &[ProcessState]| -> Result<(), PlaygroundError> {
        let report = fetch_status(layout)?;
        // The instances of a paused cluster are stopped, but have no fault.
        let is_auto_paused =
            |process: &str| report.is_auto_paused() && report.instances.iter().any(|one| one.name == process);
        let selected = processes(&report).filter(|process| {
            states.contains(&process.state)
                && names.iter().any(|name| name == process.name)
                && !is_auto_paused(process.name)
        });
        for process in selected {
            send_request(layout, &ControlRequest::Process(action, process.name.to_owned()))?;
        }
        Ok(())
    };
    // A paused process could not confirm the end of its fault.
    apply(ProcessAction::Resume, &[ProcessState::Paused])?;
    heal_node(layout, target.clone())?;
    apply(ProcessAction::Start, &[ProcessState::Dead, ProcessState::Stopped])?;
    Ok(format!("Ended the faults of {}.", target.as_deref().unwrap_or("all nodes")))
}

pub(crate) fn is_kept_down(layout: &DataDir, name: &str) -> bool {
    let fault = Fault::read(&layout.fault_file(name));
    fault.is_some_and(|fault| fault.kind == FaultKind::KeepDown)
}

pub(crate) fn end_fault(layout: &DataDir, name: &str) -> Result<(), DataDirError> {
    write_fault(layout, name, None)
}

fn write_fault(layout: &DataDir, name: &str, fault: Option<Fault>) -> Result<(), DataDirError> {
    let file = layout.fault_file(name);
    if Fault::read(&file) == fault {
        return Ok(());
    }
    node_atomic_file::write(&file, Fault::file_contents(fault)).map_err(DataDirError::io("write", &file))
}

/// Requests the nodes' status, which makes them read their fault files now instead of within a few seconds.
fn notify_nodes(report: &StatusReport, names: &[String]) {
    let instances = report.instances.iter().map(|one| (&one.name, one.host.parse().ok(), Some(one.http)));
    let nodes = instances.chain(report.storage.iter().map(|one| (&one.name, None, one.http)));
    let requests = nodes.filter(|(name, ..)| names.contains(name)).filter_map(|(_, host, port)| {
        let address = SocketAddr::new(host.unwrap_or(Ipv4Addr::LOCALHOST.into()), port?);
        Some(async move { drop(NodeClient::new(address).with_timeout(NOTIFY_TIMEOUT).watch_status().await) })
    });
    if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() {
        runtime.block_on(async { requests.collect::<JoinSet<()>>().join_all().await });
    }
}

fn wait_until_applied(
    layout: &DataDir,
    names: &[String],
    fault: Option<Fault>,
) -> Result<(), PlaygroundError> {
    let pending = |report: &StatusReport| -> Vec<String> {
        names.iter().filter(|name| report.faults.get(*name) != fault.as_ref()).cloned().collect()
    };
    let limit = fault.map_or(CONFIRMATION_TIMEOUT, |fault| fault.remaining().unwrap_or_default());
    let (deadline, mut report) = (Instant::now() + limit.min(CONFIRMATION_TIMEOUT), fetch_status(layout)?);
    loop {
        let names = pending(&report);
        if names.is_empty() {
            return Ok(());
        }
        let changed =
            wait_for_status_change(layout, report, deadline.saturating_duration_since(Instant::now()))?;
        report = changed.ok_or_else(|| {
            let (names, logs) = (join_names(&names), layout.command_hint("logs"));
            PlaygroundError::Rejected(format!("no confirmation from {names}: run {logs} for details"))
        })?;
    }
}
