//! The `upgrade-check` command.

use std::process::ExitCode;
use std::time::Duration;

use node_setup::upgrade_check::UpgradeReport;

use super::args::OutputFormat;
use super::client::{Kubectl, print_json, print_line};
use super::cluster::resolve_cluster;
use super::error::PluginError;
use super::writer_session::query_writer;

const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn upgrade_check(
    kubectl: &Kubectl,
    cluster: Option<&str>,
    format: OutputFormat,
) -> Result<ExitCode, PluginError> {
    let report = query_writer(kubectl, &resolve_cluster(kubectl, cluster)?, TIMEOUT, UpgradeReport::read)?;
    let report =
        report.ok_or_else(|| PluginError::Refused("the prechecks need a running writer".to_owned()))?;
    match format {
        OutputFormat::Table => print_line(&report.to_string()),
        OutputFormat::Json => print_json(&serde_json::json!(report)),
    }
    Ok(if report.passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
