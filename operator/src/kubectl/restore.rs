//! The `backtrack` and `clone` commands, which restore a point in time or a snapshot in place or into a new
//! cluster.

use std::io::Write;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use crds::bootstrap::{BootstrapSpec, PointInTime, SnapshotSource};
use crds::cluster::{API_VERSION, AuroraCluster, AuroraClusterSpec, KIND};
use crds::conditions::Phase;
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::status::AuroraClusterStatus;
use crds::target_time::{TargetTime, format_unix_ms};
use kube::ResourceExt;
use serde_json::json;

use super::client::{Kubectl, cluster_name, print_line, spawn_error};
use super::error::PluginError;
use super::status::{list_events, sleep};
use crate::requests::unique_request_annotation_value;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for the operator to start the backtrack.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(20);

/// Requests a backtrack to a time or a snapshot, and prints its progress.
pub(super) fn backtrack(
    kubectl: &Kubectl,
    selected: Option<&str>,
    to: &str,
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(selected, None)?;
    let name = cluster_name(&cluster);
    let (started_at, earlier_events) = (Instant::now(), list_events(kubectl, name, &["BacktrackRefused"])?);
    let value = unique_request_annotation_value(&cluster, ANNOTATION_BACKTRACK_TO, to);
    let request = format!("{ANNOTATION_BACKTRACK_TO}={value}");
    kubectl.run(&["annotate", "--overwrite", "auroraclusters.borealis.dev", name, &request])?;
    print_line(&format!(
        "Backtracking {name} to {to}. The backtrack continues if you interrupt this command."
    ));
    let (mut last, mut has_started) = (String::new(), false);
    loop {
        let cluster: AuroraCluster = kubectl.get_json(&["get", "auroraclusters.borealis.dev", name])?;
        let is_pending = cluster.annotations().get(ANNOTATION_BACKTRACK_TO) == Some(&value);
        let status = cluster.status.unwrap_or_default();
        if let Some(request) = &status.requested_backtrack {
            let stage = format!("{:?}", request.stage);
            if last != stage {
                print_line(&format!(
                    "  {} ({:.0} s)",
                    stage.to_lowercase(),
                    started_at.elapsed().as_secs_f64()
                ));
                last = stage;
            }
            has_started = true;
        } else if let Some(refused) = list_events(kubectl, name, &["BacktrackRefused"])?
            .into_iter()
            .find(|event| !earlier_events.contains(event))
        {
            return Err(PluginError::Refused(refused.1));
        } else if has_started && !is_pending && (is_ready(&status) || is_serving_degraded(&status)) {
            print_line(&format!(
                "Backtrack of {name} completed in {:.0} s",
                started_at.elapsed().as_secs_f64()
            ));
            for node in status.storage.nodes.iter().filter(|node| !node.voting) {
                print_line(&format!(
                    "  {} is unavailable; it will be brought up to date when it returns",
                    node.name
                ));
            }
            return Ok(ExitCode::SUCCESS);
        }
        if !has_started && started_at.elapsed() > OPERATOR_TIMEOUT {
            return Err(PluginError::BacktrackTimeout);
        }
        sleep(POLL_INTERVAL);
    }
}

fn is_serving_degraded(status: &AuroraClusterStatus) -> bool {
    status.incomplete_backtrack.is_some() && status.phase == Phase::Degraded.to_string()
}

fn is_ready(status: &AuroraClusterStatus) -> bool {
    status.conditions.iter().any(|one| one.condition_type == "Ready" && one.status == "True")
}

/// Creates a clone with the source cluster's spec and data, and waits until it is ready.
pub(super) fn clone_cluster(
    kubectl: &Kubectl,
    source: Option<&str>,
    name: &str,
    at: Option<TargetTime>,
    snapshot: Option<String>,
) -> Result<ExitCode, PluginError> {
    let source = kubectl.resolve_cluster(source, None)?;
    let (cluster, time) = (cluster_name(&source).to_owned(), at.map(|at| format_unix_ms(at.to_unix_ms())));
    let bootstrap = match snapshot {
        None => {
            BootstrapSpec { point_in_time: Some(PointInTime { cluster, time }), ..BootstrapSpec::default() }
        }
        Some(name) => BootstrapSpec {
            snapshot: Some(SnapshotSource { cluster, name, time }),
            ..BootstrapSpec::default()
        },
    };
    let spec = clone_spec(&source.spec, bootstrap);
    let manifest =
        json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": { "name": name }, "spec": spec });
    let mut create = kubectl.command(&["create", "-f", "-"]);
    let mut create =
        create.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().map_err(spawn_error("kubectl"))?;
    // If the write fails, kubectl prints the reason itself.
    let _ = create.stdin.take().expect("stdin is piped").write_all(manifest.to_string().as_bytes());
    let created = create.wait().map_err(spawn_error("kubectl"))?;
    if !created.success() {
        return Err(PluginError::CreateCluster { name: name.to_owned() });
    }
    let mut last = String::new();
    loop {
        let cluster: AuroraCluster = kubectl.get_json(&["get", "auroraclusters.borealis.dev", name])?;
        let status = cluster.status.unwrap_or_default();
        if is_ready(&status) {
            print_line(&format!(
                "{name} is ready, with the event scheduler disabled by default. Connect with `kubectl aurora connect -c {name}`"
            ));
            return Ok(ExitCode::SUCCESS);
        }
        let condition = status.conditions.into_iter().find(|one| one.condition_type == "Bootstrapped");
        if let Some(condition) = condition.filter(|condition| condition.message != last) {
            print_line(&format!("  {}", condition.message));
            last = condition.message;
        }
        sleep(POLL_INTERVAL);
    }
}

/// Returns the clone's spec: that of the source, without the fields that apply only to the source.
fn clone_spec(spec: &AuroraClusterSpec, bootstrap: BootstrapSpec) -> AuroraClusterSpec {
    AuroraClusterSpec {
        bootstrap: Some(bootstrap),
        backup: None,
        promotion_tiers: Default::default(),
        credentials: Default::default(),
        deletion_protection: false,
        hibernated: false,
        ..spec.clone()
    }
}

#[cfg(test)]
mod tests {
    use crds::validate::validate_spec;

    use super::*;

    #[test]
    fn clone_spec_omits_source_specific_fields() {
        let mut spec = AuroraClusterSpec { instances: 2, deletion_protection: true, ..Default::default() };
        spec.promotion_tiers.insert("shop-1".to_owned(), 0);
        spec.credentials.secret_name = Some("mine".to_owned());
        let point_in_time = Some(PointInTime { cluster: "shop".to_owned(), time: None });
        let bootstrap = BootstrapSpec { point_in_time, ..BootstrapSpec::default() };
        let copied = validate_spec("other", &clone_spec(&spec, bootstrap)).expect("it is allowed");
        assert_eq!((copied.instances, copied.secret_name.as_str()), (2, "other-admin"));
        assert_eq!(copied.parameters["event_scheduler"], "OFF");
        assert!(!copied.deletion_protection);
    }
}
