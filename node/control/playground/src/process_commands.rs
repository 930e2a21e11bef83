//! The commands that act on processes: `kill`, `stop`, `start`, `pause`, `resume` and `lose-disk`.

use std::time::Instant;

use crds::cluster::ClusterMode;

use crate::PlaygroundError;
use crate::commands::{fetch_resumed_status, fetch_status, print_line, send_request};
use crate::control::{ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::DataDir;
use crate::failover;
use crate::status::{InstanceReport, ProcessState, StatusReport, join_names};

/// The command-line target that selects the current writer instance, as in `kill writer`.
pub(crate) const WRITER: &str = "writer";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProcessTargetError {
    #[error("unknown process {name:?}. Valid names: {}", join_names(valid))]
    Unknown { name: String, valid: Vec<String> },
    #[error("in multi-master mode every instance is a writer. Name one of them: {}", join_names(instances))]
    SeveralWriters { instances: Vec<String> },
    #[error("the cluster currently has no writer. Name one of its instances: {}", join_names(instances))]
    NoWriter { instances: Vec<String> },
    #[error("{0} is not a storage node: only a storage node can lose its disk")]
    NotAStorageNode(String),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Process<'a> {
    pub(crate) name: &'a str,
    /// `None` for the archive.
    pub(crate) zone: Option<&'a str>,
    pub(crate) state: ProcessState,
    has_disk: bool,
}

pub(crate) fn processes(report: &StatusReport) -> impl Iterator<Item = Process<'_>> {
    let process = |name, zone, state, has_disk| Process { name, zone, state, has_disk };
    let instances =
        report.instances.iter().map(move |one| process(&one.name, Some(&one.zone), one.state, false));
    let storage = report.storage.iter().map(move |one| process(&one.name, Some(&one.zone), one.state, true));
    let archive = report.archive.iter().map(move |one| process(&one.name, None, one.state, false));
    instances.chain(storage).chain(archive)
}

/// Returns the writer of a single-master cluster.
pub(crate) fn find_writer(report: &StatusReport) -> Result<&InstanceReport, ProcessTargetError> {
    report.writer().ok_or_else(|| {
        let instances = report.instances.iter().map(|instance| instance.name.clone()).collect();
        match report.mode {
            ClusterMode::MultiMaster => ProcessTargetError::SeveralWriters { instances },
            ClusterMode::SingleMaster => ProcessTargetError::NoWriter { instances },
        }
    })
}

/// Resolves process names, zones and `writer` to distinct processes. The writer comes last, so that a replica
/// that is also a target cannot be promoted in between.
pub(crate) fn resolve_targets<'a>(
    report: &'a StatusReport,
    action: ProcessAction,
    targets: &[String],
) -> Result<Vec<Process<'a>>, ProcessTargetError> {
    let needs_disk = action == ProcessAction::LoseDisk;
    let mut names = Vec::new();
    for target in targets {
        if processes(report).any(|process| process.name == target) {
            names.push(target.as_str());
        } else if target == WRITER {
            names.push(&find_writer(report)?.name);
        } else if processes(report).any(|process| process.zone == Some(target)) {
            let in_zone = processes(report).filter(|process| process.zone == Some(target));
            names.extend(
                in_zone.filter(|process| process.has_disk || !needs_disk).map(|process| process.name),
            );
        } else {
            return Err(ProcessTargetError::Unknown { name: target.clone(), valid: valid_targets(report) });
        }
    }
    let mut selected: Vec<_> = processes(report).filter(|process| names.contains(&process.name)).collect();
    if let Some(process) = selected.iter().find(|process| needs_disk && !process.has_disk) {
        return Err(ProcessTargetError::NotAStorageNode(process.name.to_owned()));
    }
    selected.sort_by_key(|process| report.writer().is_some_and(|writer| writer.name == process.name));
    Ok(selected)
}

fn valid_targets(report: &StatusReport) -> Vec<String> {
    let zones: std::collections::BTreeSet<_> = processes(report).filter_map(|process| process.zone).collect();
    let writer = (report.mode == ClusterMode::SingleMaster).then_some(WRITER);
    let names = processes(report).map(|process| process.name);
    writer.into_iter().chain(names).chain(zones).map(str::to_owned).collect()
}

/// Applies an action, such as kill or pause, to every process named on the command line. No process is
/// touched if any name is invalid.
pub(crate) fn apply_to_targets(
    layout: &DataDir,
    action: ProcessAction,
    targets: &[String],
) -> Result<(), PlaygroundError> {
    let mut report = fetch_status(layout)?;
    // Storage nodes can be stopped and repaired while the cluster stays paused.
    if !targets.iter().all(|target| report.storage.iter().any(|node| node.name == *target)) {
        report = fetch_resumed_status(layout)?;
    }
    let mut failover = None;
    for Process { name, state, .. } in resolve_targets(&report, action, targets)? {
        let started = Instant::now();
        let response = send_request(layout, &ControlRequest::Process(action, name.to_owned()))?;
        let writer = report.writer().filter(|writer| writer.name == name);
        let was_running =
            !matches!(state, ProcessState::Dead | ProcessState::Stopped) || report.faults.contains_key(name);
        let verb = match action {
            ProcessAction::Kill if was_running => Some("Killed"),
            ProcessAction::Stop if was_running => Some("Stopped"),
            ProcessAction::Pause => Some("Paused"),
            _ => None,
        };
        match (verb, response) {
            (Some(verb), _) => {
                print_line(&format!("{verb} {}{name}.", if writer.is_some() { "the writer " } else { "" }));
                // A script that names the instance explicitly waits for the failover itself, often to measure
                // how long it takes.
                let is_named = targets.iter().any(|target| target == name);
                failover = writer.filter(|_| !is_named).map(|writer| (writer, started));
            }
            (None, ControlResponse::Success(text)) => print_line(&text),
            (None, _) => {}
        }
    }
    if let Some((old_writer, started)) = failover {
        failover::report_new_writer(layout, old_writer, started)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::healthy_report;

    fn names(
        report: &StatusReport,
        action: ProcessAction,
        targets: &str,
    ) -> Result<String, ProcessTargetError> {
        let targets: Vec<String> = targets.split(' ').map(str::to_owned).collect();
        let selected = resolve_targets(report, action, &targets)?;
        Ok(selected.iter().map(|process| process.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn targets_are_names_zones_or_the_writer() {
        let report = healthy_report();
        for (action, targets, expected) in [
            (ProcessAction::Kill, "writer", "shop-0"),
            (ProcessAction::Kill, "writer shop-1 shop-0", "shop-1 shop-0"),
            (ProcessAction::Pause, "zone-1", "shop-storage-0 shop-storage-3 shop-0"),
            (ProcessAction::LoseDisk, "zone-2", "shop-storage-1 shop-storage-4"),
        ] {
            assert_eq!(names(&report, action, targets).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn one_invalid_target_rejects_the_whole_command() {
        let mut report = healthy_report();
        let error = |report: &StatusReport, action, targets| {
            names(report, action, targets).expect_err("invalid").to_string()
        };
        let unknown = error(&report, ProcessAction::Kill, "shop-1 shop-9");
        assert!(unknown.contains(r#""shop-9". Valid names: writer, shop-0"#) && unknown.ends_with("zone-3"));
        assert!(
            error(&report, ProcessAction::LoseDisk, "zone-1 shop-1").starts_with("shop-1 is not a storage")
        );
        report.mode = ClusterMode::MultiMaster;
        assert!(
            error(&report, ProcessAction::Kill, "writer").ends_with("one of them: shop-0, shop-1, shop-2")
        );
    }
}
