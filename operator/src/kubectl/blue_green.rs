//! The `blue-green` commands, which manage an `AuroraBlueGreen` resource.

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use crds::blue_green::{AuroraBlueGreen, AuroraBlueGreenStatus, DeploymentState, ResumePosition};
use crds::cluster::API_VERSION;
use kube::ResourceExt;
use serde_json::{Map, Value, json};

use super::args::{OutputFormat, parse_duration};
use super::client::{CLUSTERS, Kubectl, print_json, print_line};
use super::cluster::{require_not_hibernated, require_not_paused, resolve_cluster};
use super::error::PluginError;
use crate::blue_green::green::refusal;
use crate::blue_green::role::BlueGreenRole;

const DEPLOYMENTS: &str = "aurorabluegreens.borealis.dev";
/// How much longer than its timeout a switchover is awaited, because a decided one is not rolled back.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Subcommand)]
pub(super) enum BlueGreenCommand {
    /// Create a read-only green copy that follows the cluster, and wait until it is available.
    Create {
        /// Name of the blue cluster, as an alternative to --cluster.
        #[arg(value_name = "CLUSTER")]
        name: Option<String>,
        /// Engine version of green. Defaults to that of blue.
        #[arg(long, value_name = "VERSION", value_parser = ["8.0", "8.4"])]
        engine_version: Option<String>,
        /// A server variable in which green differs from blue. Can be repeated.
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_parameter)]
        parameter: Vec<(String, String)>,
    },
    /// Show the state of a deployment.
    Status {
        /// Name of the deployment or of one of its clusters. Optional if the namespace has only one deployment.
        #[arg(value_name = "CLUSTER")]
        name: Option<String>,
        /// Output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: OutputFormat,
    },
    /// Move the endpoints from blue to green, and wait. Exits with code 1 after a rollback.
    Switchover {
        /// Name of the deployment or of one of its clusters. Optional if the namespace has only one deployment.
        #[arg(value_name = "CLUSTER")]
        name: Option<String>,
        /// Time after which the switchover is rolled back, up to 3600 seconds.
        #[arg(long, value_name = "SECONDS", default_value = "300", value_parser = parse_timeout)]
        timeout: Duration,
    },
    /// Delete a deployment. By default, both clusters are kept and accept writes.
    Delete {
        /// Name of the deployment or of one of its clusters. Optional if the namespace has only one deployment.
        #[arg(value_name = "CLUSTER")]
        name: Option<String>,
        /// Also delete green. Only before a switchover.
        #[arg(long, conflicts_with = "delete_old")]
        delete_green: bool,
        /// Also delete the former blue cluster. Only after a switchover.
        #[arg(long)]
        delete_old: bool,
    },
}

fn parse_parameter(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Accepts the units of the global option too, which this one replaces.
fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let timeout = text.parse().map(Duration::from_secs).or_else(|_| parse_duration(text)).ok();
    timeout.filter(|timeout| (1..=3600).contains(&timeout.as_secs())).ok_or("must be 1 to 3600 seconds")
}

impl BlueGreenCommand {
    pub(super) fn take_cluster_argument(&mut self) -> Option<String> {
        let (Self::Create { name, .. }
        | Self::Status { name, .. }
        | Self::Switchover { name, .. }
        | Self::Delete { name, .. }) = self;
        name.take()
    }
}

pub(super) fn run(
    kubectl: &Kubectl,
    selected: Option<&str>,
    command: BlueGreenCommand,
) -> Result<ExitCode, PluginError> {
    match command {
        BlueGreenCommand::Create { engine_version, parameter, .. } => {
            create(kubectl, selected, engine_version, parameter)?
        }
        BlueGreenCommand::Status { output, .. } => print_status(&resolve(kubectl, selected)?, output),
        BlueGreenCommand::Switchover { timeout, .. } => {
            let mut kubectl = kubectl.clone();
            kubectl.timeout = timeout + COMPLETION_TIMEOUT;
            switch_over(&kubectl, &resolve(&kubectl, selected)?, timeout)?;
        }
        BlueGreenCommand::Delete { delete_green, delete_old, .. } => {
            delete(kubectl, &resolve(kubectl, selected)?, delete_green, delete_old)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn list(kubectl: &Kubectl) -> Result<Vec<AuroraBlueGreen>, PluginError> {
    let mut list: Value = kubectl.get_json(&["get", DEPLOYMENTS])?;
    serde_json::from_value(list["items"].take()).map_err(PluginError::InvalidOutput)
}

fn status_of(deployment: &AuroraBlueGreen) -> AuroraBlueGreenStatus {
    deployment.status.clone().unwrap_or_default()
}

fn resolve(kubectl: &Kubectl, selected: Option<&str>) -> Result<AuroraBlueGreen, PluginError> {
    let mut deployments = list(kubectl)?;
    if let Some(name) = selected {
        // A cluster can be green in a completed deployment and blue in the next.
        let is_named = |one: &AuroraBlueGreen| one.name_any() == name || one.spec.blue == name;
        let has_named = deployments.iter().any(is_named);
        deployments.retain(|one| {
            if has_named { is_named(one) } else { status_of(one).green.as_deref() == Some(name) }
        });
    }
    let names: Vec<String> = deployments.iter().map(ResourceExt::name_any).collect();
    match deployments.pop() {
        Some(deployment) if deployments.is_empty() => Ok(deployment),
        Some(_) => Err(PluginError::Refused(format!(
            "there are several deployments; name one of them: {}",
            names.join(", ")
        ))),
        None => Err(PluginError::Refused(
            "no such deployment; create one with `kubectl aurora blue-green create`".to_owned(),
        )),
    }
}

fn print_status(deployment: &AuroraBlueGreen, output: OutputFormat) {
    let status = status_of(deployment);
    if matches!(output, OutputFormat::Json) {
        let mut fields = json!(status);
        (fields["name"], fields["blue"]) = (json!(deployment.name_any()), json!(deployment.spec.blue));
        return print_json(&fields);
    }
    let rows = [
        ("Deployment", Some(deployment.name_any())),
        ("Status", Some(format!("{:?}", status.phase))),
        ("Details", Some(status.details).filter(|details| !details.is_empty())),
        ("Blue", Some(deployment.spec.blue.clone())),
        ("Green", status.green),
        ("Lag", status.seconds_behind.map(|seconds| format!("{seconds} s"))),
        (
            "Resume at",
            status
                .resume_at
                .map(|ResumePosition { file, position }| format!("file {file} and position {position}")),
        ),
    ];
    for (label, value) in rows {
        value.inspect(|value| print_line(&format!("{label:<12}{value}")));
    }
}

/// Prints the progress until `is_finished` holds for the deployment's status.
fn wait(
    kubectl: &Kubectl,
    name: &str,
    operation: &str,
    is_finished: impl Fn(&AuroraBlueGreenStatus) -> bool,
) -> Result<AuroraBlueGreen, PluginError> {
    let mut last_details = String::new();
    loop {
        let deployment: AuroraBlueGreen = kubectl.get_json(&["get", DEPLOYMENTS, name])?;
        let status = status_of(&deployment);
        if Some(status.observed_generation) == deployment.metadata.generation {
            if is_finished(&status) {
                return Ok(deployment);
            }
            if !status.details.is_empty() && status.details != last_details {
                print_line(&format!("  {}", status.details));
                last_details = status.details;
            }
        }
        kubectl.wait_before_next_poll(operation)?;
    }
}

fn create(
    kubectl: &Kubectl,
    selected: Option<&str>,
    engine_version: Option<String>,
    parameters: Vec<(String, String)>,
) -> Result<(), PluginError> {
    let blue = resolve_cluster(kubectl, selected)?;
    require_not_hibernated(&blue)?;
    require_not_paused(&blue)?;
    refusal(&blue).map_or(Ok(()), |reason| Err(PluginError::Refused(reason)))?;
    let name = blue.name_any();
    let parameters: Map<String, Value> =
        parameters.into_iter().map(|(name, value)| (name, json!(value))).collect();
    let spec =
        json!({ "blue": name, "green": { "engineVersion": engine_version, "parameters": parameters } });
    let manifest = json!({ "apiVersion": API_VERSION, "kind": "AuroraBlueGreen", "metadata": { "name": name }, "spec": spec });
    kubectl.submit("create", &manifest)?;
    let deployment = wait(kubectl, &name, "the creation of green", |status| {
        status.phase != DeploymentState::Provisioning
    })?;
    let status = status_of(&deployment);
    if status.phase == DeploymentState::InvalidConfiguration {
        if status.green.is_none() {
            // The operator would otherwise create green at some later time.
            kubectl.run(&["delete", DEPLOYMENTS, &name])?;
        }
        return Err(PluginError::Refused(status.details));
    }
    print_status(&deployment, OutputFormat::Table);
    Ok(())
}

fn switch_over(
    kubectl: &Kubectl,
    deployment: &AuroraBlueGreen,
    timeout: Duration,
) -> Result<(), PluginError> {
    let (name, before) = (deployment.name_any(), status_of(deployment));
    let refusal = match before.phase {
        DeploymentState::Available | DeploymentState::SwitchoverFailed => None,
        DeploymentState::SwitchoverInProgress => Some("a switchover is already running".to_owned()),
        DeploymentState::SwitchoverCompleted => Some("the switchover has already completed".to_owned()),
        _ => Some(format!("the deployment is not available: {}", before.details)),
    };
    refusal.map_or(Ok(()), |reason| Err(PluginError::Refused(reason)))?;
    let attempt = before.switchover.saturating_add(1);
    let request = |attempt: i32| {
        let patch = json!({ "spec": { "switchover": attempt, "timeoutSeconds": timeout.as_secs() } });
        kubectl.run(&["patch", DEPLOYMENTS, &name, "--type=merge", "-p", &patch.to_string()])
    };
    request(attempt)?;
    let finished = wait(kubectl, &name, "the switchover", |status| match status.phase {
        DeploymentState::SwitchoverCompleted | DeploymentState::InvalidConfiguration => true,
        DeploymentState::SwitchoverFailed => status.switchover >= attempt,
        _ => false,
    });
    if !finished.as_ref().is_ok_and(|deployment| status_of(deployment).switchover >= attempt) {
        // A request that has not started must not start after this command has failed.
        request(before.switchover)?;
    }
    let deployment = finished?;
    let status = status_of(&deployment);
    if status.phase != DeploymentState::SwitchoverCompleted {
        return Err(PluginError::Refused(format!("the switchover has failed: {}", status.details)));
    }
    print_status(&deployment, OutputFormat::Table);
    Ok(())
}

fn delete(
    kubectl: &Kubectl,
    deployment: &AuroraBlueGreen,
    delete_green: bool,
    delete_old: bool,
) -> Result<(), PluginError> {
    let (name, status) = (deployment.name_any(), status_of(deployment));
    let is_completed = status.phase == DeploymentState::SwitchoverCompleted;
    let is_requested = deployment.spec.switchover > status.switchover;
    let green = status.green.as_deref().filter(|_| delete_green);
    let clusters = kubectl.list_clusters()?;
    let role = |name: &str| clusters.iter().find(|one| one.name_any() == name).map(BlueGreenRole::of);
    let has_taken_over = green.and_then(role).is_some_and(|green| green.inherited_name.is_some());
    // Another cluster may have been created with the name of a deleted blue.
    let is_blue_in_use = role(&deployment.spec.blue).is_some_and(|blue| blue.replaced_by.is_none());
    let refusal = if status.phase == DeploymentState::SwitchoverInProgress {
        Some("a switchover is running; wait until it has ended")
    } else if delete_old && (!is_completed || is_blue_in_use) {
        Some("blue is still in use; --delete-old requires a completed switchover")
    } else if delete_green && (is_completed || has_taken_over) {
        Some("green has replaced blue; use --delete-old to delete the former blue cluster")
    } else {
        (delete_green && is_requested).then_some("a switchover is requested; set spec.switchover back first")
    };
    refusal.map_or(Ok(()), |reason| Err(PluginError::Refused(reason.to_owned())))?;
    // The cluster goes first, because the deletion of the deployment waits for the writers of those that remain.
    if let Some(cluster) = green.or(delete_old.then_some(&deployment.spec.blue)) {
        kubectl.run(&["delete", CLUSTERS, cluster, "--ignore-not-found"])?;
        print_line(&format!("deleted the cluster {cluster}"));
    }
    kubectl.run(&["delete", DEPLOYMENTS, &name, "--wait=false"])?;
    while list(kubectl)?.iter().any(|one| one.uid() == deployment.uid()) {
        kubectl.wait_before_next_poll("the deletion")?;
    }
    print_line(&format!("deleted the deployment {name}"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::args::{PluginArgs, PluginCommand};
    use super::*;

    #[test]
    fn timeout_of_a_switchover_is_in_seconds() {
        let timeout = |line: &str| match PluginArgs::parse_normalized(line.split(' ')).ok()?.command {
            PluginCommand::BlueGreen(BlueGreenCommand::Switchover { timeout, .. }) => Some(timeout.as_secs()),
            _ => None,
        };
        assert_eq!(timeout("kubectl-aurora blue-green switchover"), Some(300));
        assert_eq!(timeout("kubectl-aurora blue-green switchover shop --timeout 30"), Some(30));
        assert_eq!(timeout("kubectl-aurora --timeout 2m blue-green switchover"), Some(120));
        assert_eq!(timeout("kubectl-aurora blue-green switchover --timeout 0"), None);
    }
}
