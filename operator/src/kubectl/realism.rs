//! The `realism` command, which shows or changes `spec.realism`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::realism::RealismSpec;
use node_api::{InstanceStatus, NodeStatus};
use serde_json::{Value, json};

use super::client::{CLUSTERS, Kubectl, print_line};
use super::cluster::{cluster_name, resolve_cluster, resolve_with_arguments};
use super::error::PluginError;

const APPLY_TIMEOUT: Duration = Duration::from_secs(15);
const FIELD_MANAGER: &str = "kubectl-aurora-realism";
const DISOWN_ATTEMPTS_MAX: usize = 5;

/// Updates the realism settings if there are arguments, and prints the resulting settings.
pub(super) fn run_realism(
    kubectl: &Kubectl,
    name: Option<&str>,
    args: &[String],
) -> Result<ExitCode, PluginError> {
    // A cluster may have the name of a preset, such as `aurora`. Arguments that are valid settings stay settings.
    let (cluster, args) = match RealismSpec::parse_args(args.iter().map(String::as_str)) {
        Ok(_) => (resolve_cluster(kubectl, name)?, args),
        Err(_) => resolve_with_arguments(kubectl, name, args)?,
    };
    let name = cluster_name(&cluster);
    let mut settings = cluster.spec.realism.clone();
    if !args.is_empty() {
        settings =
            RealismSpec::parse_args(args.iter().map(String::as_str)).map_err(PluginError::InvalidRealism)?;
        let patch = RealismSpec::patch(settings.as_ref()).to_string();
        kubectl.run(&[
            "patch",
            CLUSTERS,
            name,
            "--type=merge",
            "--field-manager",
            FIELD_MANAGER,
            "--patch",
            &patch,
        ])?;
        if !(0..DISOWN_ATTEMPTS_MAX).any(|_| disown_fields(kubectl, name).is_ok()) {
            eprintln!(
                "Warning: {FIELD_MANAGER} still manages spec.realism. Helm 4 may need --force-conflicts."
            );
        }
        wait_until_applied(kubectl, &cluster, settings.as_ref());
    }
    let parameters = cluster.spec.parameters.iter().map(|(name, value)| (name.clone(), value.to_string()));
    let summary = RealismSpec::describe_with_parameters(settings.as_ref(), &parameters.collect());
    print_line(&format!("{name}: {summary}"));
    Ok(ExitCode::SUCCESS)
}

/// Gives up the ownership of the patched fields. Helm 4 and other users of server-side apply could otherwise not set
/// them again.
fn disown_fields(kubectl: &Kubectl, name: &str) -> Result<(), PluginError> {
    let cluster: Value = kubectl.get_json(&["get", CLUSTERS, name, "--show-managed-fields"])?;
    let Some(patch) = disowning_patch(&cluster) else { return Ok(()) };
    kubectl.run(&["patch", CLUSTERS, name, "--type=json", "--patch", &patch.to_string()]).map(drop)
}

/// Returns a JSON patch that removes this command's entry from `managedFields`, and fails if that has moved.
fn disowning_patch(cluster: &Value) -> Option<Value> {
    let entries = cluster["metadata"]["managedFields"].as_array()?;
    let index = entries.iter().position(|entry| entry["manager"] == FIELD_MANAGER)?;
    let path = format!("/metadata/managedFields/{index}");
    let test = json!({ "op": "test", "path": format!("{path}/manager"), "value": FIELD_MANAGER });
    Some(json!([test, { "op": "remove", "path": path }]))
}

/// Waits until the ready instances have the new settings, and warns about those that cannot confirm it.
fn wait_until_applied(kubectl: &Kubectl, before: &AuroraCluster, settings: Option<&RealismSpec>) {
    let [old, new] = [before.spec.realism.as_ref(), settings]
        .map(|it| it.map(RealismSpec::parameters).unwrap_or_default());
    let is_applied = |status| {
        let NodeStatus::Instance(InstanceStatus { settings: Some(settings), .. }) = status else {
            return false;
        };
        let mut names =
            old.keys().chain(new.keys()).filter(|name| !before.spec.parameters.contains_key(*name));
        names.all(|name| settings.told.parameters.get(name) == new.get(name))
    };
    let began = Instant::now();
    for instance in
        before.status.iter().flat_map(|status| &status.instances).filter(|instance| instance.ready)
    {
        loop {
            match kubectl.node_status(before, &instance.name).map(is_applied) {
                Ok(true) => break,
                Ok(false)
                    if began.elapsed() < APPLY_TIMEOUT
                        && kubectl.wait_before_next_poll("realism").is_ok() => {}
                Ok(false) | Err(_) => {
                    eprintln!(
                        "Warning: {} has not confirmed the settings. The operator applies them later.",
                        instance.name
                    );
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_field_manager_is_removed() {
        let patch = |entries: Value| disowning_patch(&json!({ "metadata": { "managedFields": entries } }));
        assert_eq!(patch(json!([{ "manager": "helm" }])), None);
        let removal = patch(json!([{ "manager": "helm" }, { "manager": FIELD_MANAGER }])).unwrap();
        assert_eq!(removal[1], json!({ "op": "remove", "path": "/metadata/managedFields/1" }));
    }
}
