//! The `connect` and `console` commands. Both use a port-forward that closes when the plugin exits.

use std::process::{Command, ExitCode};

use console::ConsoleLogin;
use crds::cluster::AuroraCluster;
use node_api::MYSQL_PORT;
use serde_json::Value;

use super::client::{Kubectl, cluster_name, list_items, print_line, read_credentials, spawn_error};
use super::error::PluginError;

/// Port of the operator's console Service.
const CONSOLE_PORT: u16 = 8090;

pub(super) fn connect(
    kubectl: &Kubectl,
    name: Option<&str>,
    instance: Option<&str>,
    arguments: &[String],
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(name, instance)?;
    let to = match instance {
        Some(instance) => instance.to_owned(),
        None => find_writer(&cluster)?,
    };
    let [user, password, database] = read_credentials(kubectl, &cluster)?;
    let forward = kubectl.port_forward(&format!("pod/{to}"), 0, MYSQL_PORT)?;
    let mut mysql = Command::new("mysql");
    mysql.args(["--protocol=tcp", "--host=127.0.0.1", &format!("--port={}", forward.port)]);
    mysql.args([format!("--user={user}")]).args(arguments).arg(database).env("MYSQL_PWD", password);
    let exit_status = mysql.status().map_err(spawn_error("mysql"))?;
    Ok(exit_status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Returns the name of a ready instance that accepts writes.
pub(super) fn find_writer(cluster: &AuroraCluster) -> Result<String, PluginError> {
    let status = cluster.status.clone().unwrap_or_default();
    let writes = status.instances.into_iter().find(|one| one.role == "writer" && one.ready);
    let writes = writes.map(|one| one.name);
    writes.ok_or_else(|| PluginError::NoWriter { cluster: cluster_name(cluster).to_owned() })
}

pub(super) fn open_console(
    kubectl: &Kubectl,
    name: Option<&str>,
    port: u16,
    operator: &str,
) -> Result<ExitCode, PluginError> {
    let cluster = kubectl.resolve_cluster(name, None)?;
    let [user, password, database] = read_credentials(kubectl, &cluster)?;
    let system = kubectl.with_namespace(operator);
    let label = "app.kubernetes.io/name=borealis-operator,app.kubernetes.io/component=console";
    let services: Value = system.get_json(&["get", "services", "-l", label])?;
    let service = list_items(&services).find_map(|service| service["metadata"]["name"].as_str());
    let service = service.ok_or_else(|| PluginError::NoConsole { operator: operator.to_owned() })?;
    let forward = system.port_forward(&format!("service/{service}"), port, CONSOLE_PORT)?;
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let key = ConsoleLogin { user, password, database }.access_key();
    print_line(&format!(
        "http://127.0.0.1:{}/{namespace}/{}/?key={key}",
        forward.port,
        cluster_name(&cluster)
    ));
    print_line(
        "Anyone with this URL has administrator access to the cluster. Press Ctrl-C to stop forwarding.",
    );
    forward.wait();
    Ok(ExitCode::SUCCESS)
}
