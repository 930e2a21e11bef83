//! The `upgrade` command, which sets `spec.image` and prints the progress of the rolling update.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionReason, ConditionType};
use crds::status::{AuroraClusterStatus, Condition};
use serde_json::json;

use super::client::{Kubectl, cluster_name, print_line};
use super::error::PluginError;
use super::status::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for the operator to start the upgrade.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn upgrade(
    kubectl: &Kubectl,
    name: Option<&str>,
    image: Option<&str>,
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(name, None)?;
    let name = cluster_name(&cluster);
    let current = cluster.spec.image.as_deref().unwrap_or("its original image");
    let offered = cluster.status.as_ref().and_then(|status| status.upgrade_available.as_deref());
    let Some(image) = image.or(offered) else {
        print_line(&format!(
            "{name} is up to date: it runs {current}, and the operator offers no other image"
        ));
        return Ok(ExitCode::SUCCESS);
    };
    let patch = json!({ "spec": { "image": image } }).to_string();
    let patch = ["patch", "auroraclusters.borealis.dev", name, "--type=merge", "--patch", &patch];
    kubectl.run(&patch)?;
    print_line(&format!(
        "Upgrading {name} from {current} to {image}. The upgrade continues if you interrupt this command."
    ));
    watch_rollout(kubectl, name)
}

/// Prints the progress until all pods are up to date or the rollout stalls.
fn watch_rollout(kubectl: &Kubectl, name: &str) -> Result<ExitCode, PluginError> {
    let (started_at, mut last_message) = (Instant::now(), String::new());
    loop {
        let cluster: AuroraCluster = kubectl.get_json(&["get", "auroraclusters.borealis.dev", name])?;
        let status = cluster.status.clone().unwrap_or_default();
        let is_current = Some(status.observed_generation) == cluster.metadata.generation;
        match updating_condition(&status).filter(|_| is_current) {
            Some(condition) if condition.status == "True" => {
                if last_message != condition.message {
                    print_line(&format!("  {}", condition.message));
                    last_message = condition.message.clone();
                }
                if condition.reason == ConditionReason::Stalled.to_string() {
                    return Err(PluginError::UpgradeStalled { cause: condition.message.clone() });
                }
            }
            Some(condition) => {
                print_line(&format!("{name}: {}", condition.message));
                return Ok(ExitCode::SUCCESS);
            }
            None if started_at.elapsed() > OPERATOR_TIMEOUT => {
                return Err(PluginError::UpgradeTimeout);
            }
            None => {}
        }
        sleep(POLL_INTERVAL);
    }
}

fn updating_condition(status: &AuroraClusterStatus) -> Option<&Condition> {
    let kind = ConditionType::Updating.to_string();
    status.conditions.iter().find(|one| one.condition_type == kind)
}
