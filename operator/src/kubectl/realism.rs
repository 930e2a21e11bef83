//! The `realism` command, which shows or changes `spec.realism`.

use std::process::ExitCode;

use crds::realism::RealismSpec;

use super::client::{CLUSTERS, Kubectl, print_line};
use super::cluster::{cluster_name, resolve_cluster, resolve_with_arguments};
use super::error::PluginError;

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
    }
    let parameters = cluster.spec.parameters.iter().map(|(name, value)| (name.clone(), value.to_string()));
    let summary = RealismSpec::describe_with_parameters(settings.as_ref(), &parameters.collect());
    print_line(&format!("{name}: {summary}"));
    Ok(ExitCode::SUCCESS)
}
