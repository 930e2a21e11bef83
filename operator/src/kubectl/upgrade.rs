//! The `upgrade` command, which sets `spec.image` and prints the progress of the rolling update.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::conditions::{ConditionReason, ConditionType};
use serde_json::json;

use super::client::{CLUSTERS, Kubectl, print_line};
use super::cluster::{cluster_name, find_condition, require_not_paused, resolve_cluster};
use super::error::PluginError;

/// How long to wait for the operator to start the upgrade.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn upgrade(
    kubectl: &Kubectl,
    name: Option<&str>,
    image: Option<&str>,
) -> Result<ExitCode, PluginError> {
    let cluster = resolve_cluster(kubectl, name)?;
    let name = cluster_name(&cluster);
    let current = cluster.spec.image.as_deref().unwrap_or("its original image");
    let offered = cluster.status.as_ref().and_then(|status| status.upgrade_available.as_deref());
    let Some(image) = image.or(offered) else {
        print_line(&format!(
            "{name} is up to date: it runs {current}, and the operator offers no other image"
        ));
        return Ok(ExitCode::SUCCESS);
    };
    require_not_paused(&cluster)?;
    let patch = json!({ "spec": { "image": image } }).to_string();
    let patch = ["patch", CLUSTERS, name, "--type=merge", "--patch", &patch];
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
        let cluster = kubectl.get_cluster(name)?;
        let status = cluster.status.clone().unwrap_or_default();
        let is_current = Some(status.observed_generation) == cluster.metadata.generation;
        let is_finishing = find_condition(&cluster, ConditionType::Ready)
            .is_some_and(|ready| ready.reason == ConditionReason::EndpointsPending.to_string());
        match find_condition(&cluster, ConditionType::Updating).filter(|_| is_current) {
            Some(condition) if condition.status == "True" => {
                if last_message != condition.message {
                    print_line(&format!("  {}", condition.message));
                    last_message = condition.message.clone();
                }
                if condition.reason == ConditionReason::Stalled.to_string() {
                    return Err(PluginError::UpgradeStalled { cause: condition.message.clone() });
                }
            }
            Some(_) if is_finishing => {}
            Some(condition) => {
                print_line(&format!("{name}: {}", condition.message));
                return Ok(ExitCode::SUCCESS);
            }
            None if started_at.elapsed() > OPERATOR_TIMEOUT => {
                return Err(PluginError::UpgradeTimeout);
            }
            None => {}
        }
        kubectl.wait_before_next_poll(&format!("the upgrade of {name}"))?;
    }
}
