//! The `failover` command, and the wait for a new writer that `kill writer` shares with it.

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use crds::realism::max_failover_delay;

use crate::PlaygroundError;
use crate::commands::{fetch_resumed_status, fetch_status, print_line, send_request, wait_for_status_change};
use crate::control::ControlRequest;
use crate::data_dir::DataDir;
use crate::manifest;
use crate::status::{InstanceReport, ProcessState, StatusReport, join_names};

/// How long to wait for a new writer, in addition to the simulated failover time.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FailoverError {
    #[error("cannot fail over: in multi-master mode every instance is a writer")]
    MultiMaster,
    #[error("cannot fail over: the cluster currently has no writer")]
    NoWriter,
    #[error("cannot fail over: no replica is ready")]
    NoReplica,
    #[error("cannot fail over to {target:?}: {reason}. Ready replicas: {}", join_names(replicas))]
    InvalidTarget { target: String, reason: &'static str, replicas: Vec<String> },
    #[error("{writer} became the writer instead of {target}")]
    OtherWriter { target: String, writer: String },
    #[error("no instance has become the writer after {seconds} s: run {status_command} for details")]
    TimedOut { seconds: u64, status_command: String },
}

/// Checks that a switchover to `target`, or to any replica, is possible. Returns the current writer.
pub(crate) fn check_switchover<'a>(
    report: &'a StatusReport,
    target: Option<&str>,
) -> Result<&'a InstanceReport, FailoverError> {
    if report.mode == ClusterMode::MultiMaster {
        return Err(FailoverError::MultiMaster);
    }
    let writer = report.writer().ok_or(FailoverError::NoWriter)?;
    let ready = report.ready_instances().map(|instance| instance.name.clone());
    let replicas: Vec<String> = ready.filter(|name| *name != writer.name).collect();
    let reason = match target {
        None if replicas.is_empty() => return Err(FailoverError::NoReplica),
        None => return Ok(writer),
        Some(target) if replicas.iter().any(|name| name == target) => return Ok(writer),
        Some(target) if target == writer.name => "that instance is already the writer",
        Some(target) if report.instances.iter().any(|instance| instance.name == target) => {
            "that instance is not ready"
        }
        Some(_) => "no such instance",
    };
    Err(FailoverError::InvalidTarget { target: target.unwrap_or_default().to_owned(), reason, replicas })
}

pub(crate) fn fail_over(layout: &DataDir, target: Option<&str>) -> Result<(), PlaygroundError> {
    let report = fetch_resumed_status(layout)?;
    let old_writer = check_switchover(&report, target)?;
    let started = Instant::now();
    send_request(layout, &ControlRequest::FailOver(target.map(str::to_owned)))?;
    print_line(&format!("The writer {} is stepping down.", old_writer.name));
    match (report_new_writer(layout, old_writer, started)?, target) {
        (None, _) => Err(FailoverError::NoWriter.into()),
        (Some(writer), Some(target)) if writer != target => {
            Err(FailoverError::OtherWriter { target: target.to_owned(), writer }.into())
        }
        (Some(_), _) => Ok(()),
    }
}

/// Waits until another process is the writer, and prints its name and the time since `started`. Returns
/// `None`, after printing the reason, if no instance can take over.
pub(crate) fn report_new_writer(
    layout: &DataDir,
    old_writer: &InstanceReport,
    started: Instant,
) -> Result<Option<String>, PlaygroundError> {
    let timeout = ELECTION_TIMEOUT + simulated_failover_time(layout)?;
    let mut report = fetch_status(layout)?;
    loop {
        // Compare process IDs instead of names, because the old writer can restart and win the election
        // again.
        if let Some(writer) = report.writer().filter(|writer| writer.pid != old_writer.pid) {
            let (name, took) = (&writer.name, format_duration(started.elapsed()));
            print_line(&format!("{name} is the new writer. The failover took {took}."));
            if let Some(stale) = report.stale_cluster_target() {
                print_line(&format!("The cluster endpoint still points to {stale} (simulated DNS delay)."));
            }
            return Ok(Some(name.clone()));
        }
        if let Some(obstacle) = reason_failover_is_blocked(&report, old_writer) {
            print_line(&format!("No failover is possible: {obstacle}."));
            return Ok(None);
        }
        let remaining = timeout.saturating_sub(started.elapsed());
        report =
            wait_for_status_change(layout, report, remaining)?.ok_or_else(|| FailoverError::TimedOut {
                seconds: timeout.as_secs(),
                status_command: layout.command_hint("status"),
            })?;
    }
}

/// Returns why no instance can become the writer until the user intervenes, or `None` if one can.
fn reason_failover_is_blocked(report: &StatusReport, old_writer: &InstanceReport) -> Option<String> {
    let runs = |state| matches!(state, ProcessState::Ready | ProcessState::Starting | ProcessState::Unready);
    if !report.instances.iter().any(|instance| instance.name != old_writer.name && runs(instance.state)) {
        return Some("no other instance is running".to_owned());
    }
    // Storage nodes that are still starting may yet restore the quorum.
    let running_nodes = report.storage.iter().filter(|node| runs(node.state)).count();
    report.describe_quorum_loss().filter(|_| running_nodes <= report.storage.len() / 2)
}

fn simulated_failover_time(layout: &DataDir) -> Result<Duration, PlaygroundError> {
    let (manifest, origin) = manifest::read(None, layout.record()?.as_ref())?;
    Ok(max_failover_delay(&manifest::validate_for_playground(manifest, origin)?.cluster.parameters))
}

fn format_duration(duration: Duration) -> String {
    match duration.as_millis() {
        milliseconds @ 0..1_000 => format!("{milliseconds} ms"),
        _ => format!("{:.1} s", duration.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::healthy_report;

    #[test]
    fn invalid_target_is_named_with_the_ready_replicas() {
        let mut report = healthy_report();
        report.instances[2].state = ProcessState::Dead;
        let error = |target| check_switchover(&report, Some(target)).expect_err("invalid").to_string();
        assert_eq!(
            error("shop-9"),
            r#"cannot fail over to "shop-9": no such instance. Ready replicas: shop-1"#
        );
        assert!(error("shop-0").contains("already the writer") && error("shop-2").contains("not ready"));
        assert_eq!(check_switchover(&report, Some("shop-1")).expect("ready").name, "shop-0");
        report.instances[1].state = ProcessState::Paused;
        assert_eq!(check_switchover(&report, None), Err(FailoverError::NoReplica));
    }

    #[test]
    fn no_election_is_awaited_without_a_replica_or_a_quorum() {
        let mut report = healthy_report();
        let writer = report.instances[0].clone();
        assert_eq!(reason_failover_is_blocked(&report, &writer), None);
        report.storage[..3].iter_mut().for_each(|node| node.state = ProcessState::Dead);
        assert!(reason_failover_is_blocked(&report, &writer).is_some_and(|reason| reason.contains("quorum")));
        report.storage[0].state = ProcessState::Starting;
        assert_eq!(reason_failover_is_blocked(&report, &writer), None);
        report.instances[1..].iter_mut().for_each(|instance| instance.state = ProcessState::Stopped);
        assert_eq!(
            reason_failover_is_blocked(&report, &writer).as_deref(),
            Some("no other instance is running")
        );
    }
}
