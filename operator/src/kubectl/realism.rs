//! The `realism` command, which shows or changes `spec.realism`.

use std::process::ExitCode;

use crds::realism::RealismSpec;

use super::client::{Kubectl, cluster_name, print_line};
use super::error::PluginError;

/// Updates the realism settings if there are arguments, and prints the resulting settings.
pub(super) fn realism(
    kubectl: &Kubectl,
    name: Option<&str>,
    args: &[String],
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(name, None)?;
    let name = cluster_name(&cluster);
    let mut settings = cluster.spec.realism.clone();
    if !args.is_empty() {
        settings =
            RealismSpec::of_words(args.iter().map(String::as_str)).map_err(PluginError::InvalidRealism)?;
        let patch = RealismSpec::patch(settings.as_ref()).to_string();
        kubectl.run(&["patch", "auroraclusters.borealis.dev", name, "--type=merge", "--patch", &patch])?;
    }
    print_line(&format!("{name}: {}", RealismSpec::describe(settings.as_ref())));
    Ok(ExitCode::SUCCESS)
}
