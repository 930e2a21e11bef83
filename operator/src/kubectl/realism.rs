//! The `realism` command, which shows or changes `spec.realism`.

use std::process::ExitCode;

use crds::realism::RealismSpec;

use super::client::{Kubectl, cluster_name, print_line};
use super::error::PluginError;

/// Updates the realism settings if there are arguments, and prints the resulting settings.
pub(super) fn run_realism(
    kubectl: &Kubectl,
    name: Option<&str>,
    args: &[String],
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(name, None)?;
    let name = cluster_name(&cluster);
    let mut settings = cluster.spec.realism.clone();
    if !args.is_empty() {
        settings =
            RealismSpec::parse_args(args.iter().map(String::as_str)).map_err(PluginError::InvalidRealism)?;
        let patch = RealismSpec::patch(settings.as_ref()).to_string();
        kubectl.run(&["patch", "auroraclusters.borealis.dev", name, "--type=merge", "--patch", &patch])?;
    }
    let parameters = cluster.spec.parameters.iter().map(|(name, value)| (name.clone(), value.to_string()));
    let summary = RealismSpec::describe_with_parameters(settings.as_ref(), &parameters.collect());
    print_line(&format!("{name}: {summary}"));
    Ok(ExitCode::SUCCESS)
}
