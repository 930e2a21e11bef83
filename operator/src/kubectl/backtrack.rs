//! The `backtrack` command, which restores a point in time or a snapshot in place.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionType, Phase};
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::target_time::{TargetTime, format_unix_ms};
use kube::ResourceExt;

use super::client::{CLUSTERS, Kubectl, print_line};
use super::cluster::{cluster_name, is_condition_true, require_archive, require_not_paused, resolve_cluster};
use super::error::PluginError;
use super::status::list_events;
use crate::operations::status::{has_only_pending_change, has_only_setup_failure};
use crate::requests::{pending_request, unique_request_annotation_value};

/// How long to wait for the operator to start the backtrack.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(20);
/// How far the cluster's clock may be ahead of this host's clock.
const CLOCK_SKEW_MAX_MS: u64 = 10_000;
const REFUSED: [&str; 1] = ["BacktrackRefused"];

/// Formats the target time of a backtrack or a clone, and refuses a time in the future.
pub(super) fn format_past_time(time: TargetTime) -> Result<String, PluginError> {
    let (time_ms, now_ms) = (time.to_unix_ms(), TargetTime::Ago(Duration::ZERO).to_unix_ms());
    if time_ms > now_ms + CLOCK_SKEW_MAX_MS {
        return Err(PluginError::FutureTime { time: format_unix_ms(time_ms), now: format_unix_ms(now_ms) });
    }
    Ok(format_unix_ms(time_ms))
}

/// Requests a backtrack to a time or a snapshot, and prints its progress.
pub(super) fn backtrack(
    kubectl: &Kubectl,
    selected: Option<&str>,
    to: &str,
) -> Result<ExitCode, PluginError> {
    let cluster = resolve_cluster(kubectl, selected)?;
    let name = cluster_name(&cluster);
    require_archive(&cluster)?;
    require_not_paused(&cluster)?;
    let (started_at, earlier_events) = (Instant::now(), list_events(kubectl, name, &REFUSED)?);
    let value = request_backtrack(kubectl, name, to)?;
    print_line(&format!(
        "Backtracking {name} to {to}. The backtrack continues if you interrupt this command."
    ));
    let mut last_stage = None;
    loop {
        let cluster = kubectl.get_cluster(name)?;
        let is_pending = cluster.annotations().get(ANNOTATION_BACKTRACK_TO) == Some(&value);
        let status = cluster.status.clone().unwrap_or_default();
        let is_serving = is_condition_true(&cluster, ConditionType::Ready)
            || has_only_setup_failure(&cluster)
            || has_only_pending_change(&cluster)
            || (status.incomplete_backtrack.is_some() && status.phase == Phase::Degraded.to_string());
        let seconds = started_at.elapsed().as_secs_f64();
        if let Some(other) = current_target(&cluster).filter(|target| *target != to) {
            return Err(PluginError::BacktrackSuperseded { cluster: name.to_owned(), to: other.to_owned() });
        } else if let Some(request) = &status.requested_backtrack {
            if last_stage.replace(request.stage) != Some(request.stage) {
                print_line(&format!("  {} ({seconds:.0} s)", format!("{:?}", request.stage).to_lowercase()));
            }
        } else if let Some((_, message)) =
            list_events(kubectl, name, &REFUSED)?.into_iter().find(|event| !earlier_events.contains(event))
        {
            return Err(PluginError::Refused(message));
        } else if last_stage.is_some() && !is_pending && is_serving {
            print_line(&format!("Backtrack of {name} completed in {seconds:.0} s"));
            for node in status.storage.nodes.iter().filter(|node| !node.voting) {
                print_line(&format!(
                    "  {} is unavailable; it will be brought up to date when it returns",
                    node.name
                ));
            }
            return Ok(ExitCode::SUCCESS);
        }
        if last_stage.is_none() && started_at.elapsed() > OPERATOR_TIMEOUT {
            kubectl.withdraw_request(name, ANNOTATION_BACKTRACK_TO, &value)?;
            return Err(PluginError::BacktrackTimeout);
        }
        kubectl.wait_before_next_poll(&format!("the backtrack of {name}"))?;
    }
}

/// Returns the target of the backtrack that is running, or else of the one that has been requested.
fn current_target(cluster: &AuroraCluster) -> Option<&str> {
    let running = cluster.status.as_ref().and_then(|status| status.requested_backtrack.as_ref());
    running.map(|request| request.to.as_str()).or_else(|| pending_request(cluster, ANNOTATION_BACKTRACK_TO))
}

/// Sets the backtrack annotation unless another backtrack is running. Returns the annotation's value.
fn request_backtrack(kubectl: &Kubectl, name: &str, to: &str) -> Result<String, PluginError> {
    loop {
        let cluster = kubectl.get_cluster(name)?;
        if let Some(other) = current_target(&cluster) {
            return Err(PluginError::BacktrackInProgress { cluster: name.to_owned(), to: other.to_owned() });
        }
        let value = unique_request_annotation_value(&cluster, ANNOTATION_BACKTRACK_TO, to);
        let annotation = format!("{ANNOTATION_BACKTRACK_TO}={value}");
        // The resource version makes the check and the update atomic, so only one of two commands succeeds.
        let version = format!("--resource-version={}", cluster.resource_version().unwrap_or_default());
        match kubectl.run(&["annotate", "--overwrite", &version, CLUSTERS, name, &annotation]) {
            Err(PluginError::KubectlFailed { stderr }) if stderr.contains("(Conflict)") => {
                kubectl.wait_before_next_poll(&format!("the request to backtrack {name}"))?;
            }
            result => return result.map(|_| value),
        }
    }
}
