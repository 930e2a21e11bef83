//! The `connect` and `console` commands. Both use a port-forward that closes when the plugin exits.

use std::process::{Command, ExitCode};

use node_api::MYSQL_PORT;
use serde_json::Value;

use super::client::{Kubectl, list_items, print_line, spawn_error};
use super::cluster::{
    cluster_name, find_writer, read_login, require_instance, resolve_cluster, resolve_with_pod,
    resume_if_auto_paused,
};
use super::console_proxy;
use super::error::PluginError;
use super::forwarder::bind;
use super::interrupts::Interrupts;
use super::tunnel::Tunnel;

/// Port of the operator's console Service.
const CONSOLE_PORT: u16 = 8090;

pub(super) fn connect(
    kubectl: &Kubectl,
    selected: Option<&str>,
    instance: Option<&String>,
    arguments: &[String],
) -> Result<ExitCode, PluginError> {
    let (cluster, instance) = resolve_with_pod(kubectl, selected, instance)?;
    let cluster = resume_if_auto_paused(kubectl, cluster)?;
    let instance = instance.map_or_else(|| find_writer(&cluster), |instance| Ok(instance.to_owned()))?;
    require_instance(&cluster, &instance)?;
    let login = read_login(kubectl, &cluster)?;
    let tunnel = kubectl.block_on(Tunnel::open(kubectl, &format!("pod/{instance}"), MYSQL_PORT))?;
    let mut mysql = Command::new("mysql");
    mysql.args(["--protocol=tcp", "--host=127.0.0.1", &format!("--port={}", tunnel.port)]);
    mysql.arg(format!("--user={}", login.user)).args(arguments).arg(login.database);
    let exit_status = mysql.env("MYSQL_PWD", login.password).status().map_err(spawn_error("mysql"))?;
    Ok(exit_status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

pub(super) fn open_console(
    kubectl: &Kubectl,
    selected: Option<&str>,
    port: u16,
    operator: &str,
) -> Result<ExitCode, PluginError> {
    let cluster = resolve_cluster(kubectl, selected)?;
    let key = read_login(kubectl, &cluster)?.access_key();
    let system = kubectl.with_namespace(operator);
    let label = "app.kubernetes.io/name=borealis-operator,app.kubernetes.io/component=console";
    let services: Value = system.get_json(&["get", "services", "-l", label])?;
    let service = list_items(&services).find_map(|service| service["metadata"]["name"].as_str());
    let service = service.ok_or_else(|| PluginError::NoConsole { operator: operator.to_owned() })?;
    let (listener, port) = kubectl.block_on(async { bind(port) })?;
    let mut tunnel = kubectl.block_on(Tunnel::open(&system, &format!("service/{service}"), CONSOLE_PORT))?;
    let interrupts = Interrupts::listen(kubectl)?;
    let (namespace, name) =
        (cluster.metadata.namespace.as_deref().unwrap_or_default(), cluster_name(&cluster));
    let proxy = console_proxy::router(kubectl, namespace, name, tunnel.port);
    print_line(&format!("http://127.0.0.1:{port}/{namespace}/{name}/?key={key}"));
    print_line(
        "Anyone with this URL has administrator access to the cluster. Press Ctrl-C to stop forwarding.",
    );
    let forwarding = async {
        tokio::spawn(axum::serve(listener, proxy).into_future());
        tunnel.closed().await;
    };
    if kubectl.block_on(interrupts.run_until_first(forwarding)).is_some() {
        print_line(
            "The port-forward to the operator has closed. Run the command again to reopen the console.",
        );
    }
    Ok(ExitCode::SUCCESS)
}
