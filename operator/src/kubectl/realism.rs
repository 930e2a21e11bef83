//! The `realism` command, which shows or changes `spec.realism`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::realism::RealismSpec;
use node_api::{InstanceStatus, NodeStatus};

use super::client::{CLUSTERS, Kubectl, print_line};
use super::cluster::{cluster_name, resolve_cluster, resolve_with_arguments};
use super::error::PluginError;

const APPLY_TIMEOUT: Duration = Duration::from_secs(15);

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
        kubectl.run(&["patch", CLUSTERS, name, "--type=merge", "--patch", &patch])?;
        wait_until_applied(kubectl, &cluster, settings.as_ref());
    }
    let parameters = cluster.spec.parameters.iter().map(|(name, value)| (name.clone(), value.to_string()));
    let summary = RealismSpec::describe_with_parameters(settings.as_ref(), &parameters.collect());
    print_line(&format!("{name}: {summary}"));
    Ok(ExitCode::SUCCESS)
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
