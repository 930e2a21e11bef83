//! The `upgrade-check` command.

use std::net::ToSocketAddrs;

use node_setup::upgrade_check::UpgradeReport;

use crate::args::OutputFormat;
use crate::commands::{fetch_resumed_status, print_json, print_line, system_error};
use crate::connect::{ConnectError, find_endpoint};
use crate::data_dir::DataDir;
use crate::{PlaygroundError, sql_setup};

pub(crate) fn upgrade_check(layout: &DataDir, format: OutputFormat) -> Result<(), PlaygroundError> {
    let status = fetch_resumed_status(layout)?;
    let endpoint = find_endpoint(&status, None)?;
    let addresses = (endpoint.host.as_str(), endpoint.port).to_socket_addrs();
    let address = addresses
        .map_err(system_error("resolve the endpoint"))?
        .next()
        .ok_or(ConnectError::NoReadyInstance)?;
    let report = sql_setup::connect(address, &status.credentials)
        .and_then(|mut connection| UpgradeReport::read(&mut connection))
        .map_err(|error| PlaygroundError::Rejected(format!("cannot run the prechecks: {error}")))?;
    match format {
        OutputFormat::Table => print_line(&report.to_string()),
        OutputFormat::Json => print_json(&report),
    }
    match report.passed {
        true => Ok(()),
        false => Err(PlaygroundError::Rejected("an upgrade to version 8.4 would be refused".to_owned())),
    }
}
