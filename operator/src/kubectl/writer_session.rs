//! Runs the plugin's own queries on a writer, as the administrator.

use std::net::Ipv4Addr;
use std::time::Duration;

use crds::cluster::AuroraCluster;
use mysql::Conn;
use node_api::MYSQL_PORT;
use node_setup::sql::SqlError;

use super::client::Kubectl;
use super::cluster::{has_fault, read_credentials};
use super::error::PluginError;
use super::tunnel::Tunnel;
use crate::setup::connection::Connector;

/// Returns `None` if no writer runs. A paused cluster stays paused.
pub(super) fn query_writer<T: Send + 'static>(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
    timeout: Duration,
    query: impl FnOnce(&mut Conn) -> Result<T, SqlError> + Send + 'static,
) -> Result<Option<T>, PluginError> {
    let mut instances = cluster.status.iter().flat_map(|status| &status.instances);
    let writer = instances.find(|one| one.role == "writer" && one.ready && !has_fault(cluster, &one.name));
    let Some(writer) = writer else { return Ok(None) };
    let credentials = read_credentials(kubectl, cluster)?;
    let session = async {
        let tunnel = Tunnel::open(kubectl, &format!("pod/{}", writer.name), MYSQL_PORT).await?;
        let result = async {
            // Dropping the relay closes the connection, which ends the blocking query after a timeout.
            let (connector, _relay) =
                Connector::start((Ipv4Addr::LOCALHOST, tunnel.port).into(), credentials).await?;
            let run = move || query(&mut connector.connect_for_script()?);
            tokio::task::spawn_blocking(run).await.expect("the query does not panic")
        };
        result.await.map_err(|error| PluginError::Refused(error.to_string()))
    };
    let timed_out =
        |_| PluginError::EndpointTimeout { service: writer.name.clone(), seconds: timeout.as_secs() };
    kubectl.block_on(async { tokio::time::timeout(timeout, session).await }).map_err(timed_out)?.map(Some)
}
