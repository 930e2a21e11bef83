//! The `blue-green` commands.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Subcommand, value_parser};
use node_api::blue_green::{DeploymentState, DeploymentStatus, Side};
use serde::Serialize;

use super::{Deployment, GreenOptions, NewDeployment, POLL_INTERVAL, siblings};
use crate::PlaygroundError;
use crate::args::{OutputArgs, OutputFormat};
use crate::cluster_registry::{ClusterRegistry, command_dir};
use crate::commands::{print_json, print_line, print_notice};
use crate::container::ParameterValidator;
use crate::data_dir::DataDir;
use crate::ports::local_connect_address;
use crate::status::{EndpointAddress, format_columns};

/// How long green may take to connect to blue, and a decided switchover to end.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Subcommand, Debug)]
pub(crate) enum BlueGreenCommand {
    /// Start green, a read-only copy that follows the cluster's binary log, and wait until it is available.
    #[command(after_help = "Example:\n  borealis-node playground blue-green create --engine-version 8.4")]
    Create {
        /// Engine version of green: 8.0 or 8.4. Default: blue's.
        #[arg(long, value_name = "VERSION")]
        engine_version: Option<String>,
        /// Server variable in which green differs from blue. May be repeated.
        #[arg(long = "parameter", value_name = "NAME=VALUE", value_parser = parse_parameter)]
        parameters: Vec<(String, String)>,
    },
    /// Show the deployment's state and its two clusters.
    #[command(after_help = "Example:\n  borealis-node playground blue-green status -o json")]
    Status(OutputArgs),
    /// Give blue's names and endpoints to green, without losing a write. Exits with code 1 unless it completes.
    #[command(after_help = "Example:\n  borealis-node playground blue-green switchover --timeout 30")]
    Switchover {
        /// Roll back if green has not caught up after this time.
        #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..=3600))]
        timeout: u64,
    },
    /// End the deployment. Without an option, both clusters stay and accept writes.
    #[command(after_help = "Example:\n  borealis-node playground blue-green delete --delete-old")]
    Delete {
        /// Also delete green and its data. Only before a switchover.
        #[arg(long, conflicts_with = "delete_old")]
        delete_green: bool,
        /// Also delete old blue and its data. Only after a switchover.
        #[arg(long)]
        delete_old: bool,
    },
}

fn parse_parameter(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as max_connections=200")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The output of `blue-green status`. Scripts rely on its JSON format, so fields may only be added.
#[derive(Serialize)]
struct DeploymentReport {
    id: String,
    #[serde(flatten)]
    status: DeploymentStatus,
    /// `None` if the cluster has been deleted.
    blue: Option<MemberReport>,
    green: Option<MemberReport>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberReport {
    name: String,
    data_dir: PathBuf,
    running: bool,
    /// The cluster endpoint.
    endpoint: EndpointAddress,
    /// The cluster endpoint's name, with `--domain`.
    dns_name: Option<String>,
}

fn rejected(text: String) -> PlaygroundError {
    PlaygroundError::Rejected(text)
}

pub(crate) fn run(
    layout: &DataDir,
    command: &BlueGreenCommand,
    check: ParameterValidator,
) -> Result<(), PlaygroundError> {
    if layout.top().aws_api_dir().root().exists() && !matches!(command, BlueGreenCommand::Status(_)) {
        return Err(rejected("the RDS API manages this playground's clusters: use `aws rds`".to_owned()));
    }
    let hint = |words| command_dir(layout).command_hint(words);
    let found = Deployment::list(layout)?.into_iter().rfind(|it| it.blue == *layout || it.green == *layout);
    match (command, found) {
        (BlueGreenCommand::Create { engine_version, parameters }, None) => {
            let (engine_version, parameters) = (engine_version.clone(), parameters.iter().cloned().collect());
            let options = GreenOptions { engine_version, parameters, replaces_parameters: false };
            print_report(&create(layout, &options, check)?, OutputFormat::Table)
        }
        (BlueGreenCommand::Create { .. }, Some(Deployment { id, .. })) => Err(rejected(format!(
            "the cluster is already part of the deployment {id}: delete it with {}",
            hint("blue-green delete")
        ))),
        (_, None) => {
            Err(rejected(format!("there is no deployment: create one with {}", hint("blue-green create"))))
        }
        (BlueGreenCommand::Status(args), Some(deployment)) => print_report(&deployment, args.output),
        (BlueGreenCommand::Switchover { timeout }, Some(deployment)) => {
            let began = Instant::now();
            let status = switch_over(&deployment, Duration::from_secs(*timeout))?;
            print_line(&format!("The switchover completed after {:.1} s.", began.elapsed().as_secs_f64()));
            print_line(format_report(&report(&deployment, status)?).trim_end());
            Ok(())
        }
        (BlueGreenCommand::Delete { delete_green, delete_old }, Some(deployment)) => {
            delete(&deployment, delete_green.then_some(Side::Green).or(delete_old.then_some(Side::Blue)))
        }
    }
}

/// Creates a deployment, and waits until it is available. If green does not start, nothing is left.
fn create(
    blue: &DataDir,
    options: &GreenOptions,
    check: ParameterValidator,
) -> Result<Deployment, PlaygroundError> {
    let new = NewDeployment::begin(blue, options, check)?;
    let (deployment, arguments) = (new.deployment.clone(), new.up_arguments.clone());
    if let Err(error) = new.clone_blue().and_then(|()| siblings::start(&deployment.green, &arguments)) {
        let deleted = deployment.delete(Some(Side::Green));
        siblings::warn_about(deleted.and_then(|()| siblings::delete(&deployment.green)));
        return Err(error);
    }
    let status = wait_for(&deployment, COMPLETION_TIMEOUT, |it| it.state != DeploymentState::Provisioning)?;
    match status.state {
        DeploymentState::InvalidConfiguration => Err(rejected(format!(
            "green does not follow blue: {}. To delete it, run {}",
            status.details,
            command_dir(blue).command_hint("blue-green delete --delete-green")
        ))),
        _ => Ok(deployment),
    }
}

/// Starts a switchover, and waits until it has completed. A rollback is an error.
fn switch_over(deployment: &Deployment, timeout: Duration) -> Result<DeploymentStatus, PlaygroundError> {
    let attempt = deployment.request_switchover(timeout)?;
    let has_ended = |status: &DeploymentStatus| {
        let is_open = [DeploymentState::SwitchoverInProgress, DeploymentState::Provisioning];
        status.attempt >= attempt && !is_open.contains(&status.state)
    };
    let status = wait_for(deployment, timeout + COMPLETION_TIMEOUT, has_ended)?;
    match status.state {
        DeploymentState::SwitchoverCompleted => Ok(status),
        _ => Err(rejected(format!("the switchover was rolled back: {}", status.details))),
    }
}

fn wait_for(
    deployment: &Deployment,
    timeout: Duration,
    condition: impl Fn(&DeploymentStatus) -> bool,
) -> Result<DeploymentStatus, PlaygroundError> {
    let (mut controller, began) = (deployment.controller(), Instant::now());
    loop {
        let status = controller.status();
        if condition(&status) {
            return Ok(status);
        }
        let hint = |words| deployment.green.top().command_hint(words);
        if !deployment.green.is_running() {
            let (up, status) = (hint("up"), hint("blue-green status"));
            return Err(rejected(format!(
                "green has stopped, so the outcome is not known yet: start it with {up}, and see {status}"
            )));
        }
        if began.elapsed() > timeout {
            let (seconds, state, hint) = (timeout.as_secs(), describe(&status), hint("blue-green status"));
            return Err(rejected(format!("after {seconds} s, the deployment is still {state}: see {hint}")));
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

fn delete(deployment: &Deployment, discarded: Option<Side>) -> Result<(), PlaygroundError> {
    let other = if deployment.has_moved_endpoints { Side::Blue } else { Side::Green };
    let (name, dir) = (deployment.name(other)?, deployment.dir(other));
    deployment.delete(discarded)?;
    print_line(&format!("Deleted the deployment {}.", deployment.id));
    let Some(name) = name else { return Ok(()) };
    if discarded.is_some() || !dir.has_metadata_file() {
        siblings::delete(dir)?;
        print_line(&format!("Deleted the cluster {name}."));
    } else {
        let hint = dir.top().command_hint(&format!("down --cluster {name}"));
        print_notice(&format!("The cluster {name} is now independent. To delete it, run {hint}."));
    }
    Ok(())
}

fn report(deployment: &Deployment, status: DeploymentStatus) -> Result<DeploymentReport, PlaygroundError> {
    let registry = ClusterRegistry::read(&deployment.green)?;
    let member = |dir: &DataDir| {
        let identity = registry.identity(dir)?;
        let address = local_connect_address(*identity.addresses.first()?);
        Some(MemberReport {
            name: identity.name(),
            data_dir: dir.root().to_owned(),
            running: dir.is_running(),
            endpoint: EndpointAddress { host: address.ip().to_string(), port: address.port() },
            dns_name: identity.hosts.first().map(|host| host.name.clone()),
        })
    };
    let (blue, green) = (member(&deployment.blue), member(&deployment.green));
    Ok(DeploymentReport { id: deployment.id.clone(), status, blue, green })
}

fn print_report(deployment: &Deployment, format: OutputFormat) -> Result<(), PlaygroundError> {
    let report = report(deployment, deployment.status())?;
    match format {
        OutputFormat::Table => print_line(format_report(&report).trim_end()),
        OutputFormat::Json => print_json(&report),
    }
    Ok(())
}

fn describe(status: &DeploymentStatus) -> String {
    let state = format!("{:?}", status.state);
    if status.details.is_empty() { state } else { format!("{state} ({})", status.details) }
}

fn format_report(report: &DeploymentReport) -> String {
    let mut rows = vec![["SIDE", "NAME", "STATE", "ENDPOINT", "DATA DIRECTORY"].map(str::to_owned)];
    for (side, member) in [("blue", &report.blue), ("green", &report.green)] {
        rows.extend(member.iter().map(|MemberReport { name, data_dir, running, endpoint, dns_name }| {
            let state = if *running { "running" } else { "stopped" };
            let endpoint = format!("{}:{}", dns_name.as_ref().unwrap_or(&endpoint.host), endpoint.port);
            [side.to_owned(), name.clone(), state.to_owned(), endpoint, data_dir.display().to_string()]
        }));
    }
    let note = match (&report.status.resume_at, report.status.seconds_behind) {
        (Some(at), _) => format!("Binary log coordinates in green environment after switchover: {at}\n"),
        (None, Some(seconds)) => format!("Green is {seconds} s behind blue.\n"),
        (None, None) => String::new(),
    };
    format!("Deployment {}: {}\n{note}\n{}", report.id, describe(&report.status), format_columns(&rows))
}
