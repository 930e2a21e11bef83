//! Reads a cluster's fault rules for `kubectl aurora status`. They can quote the application's SQL, so they are not
//! part of the cluster's status, and reading them needs the administrator's credentials.

use std::net::Ipv4Addr;
use std::time::Duration;

use crds::cluster::AuroraCluster;
use mysql::prelude::Queryable;
use node_api::MYSQL_PORT;
use node_setup::sql::SqlError;
use serde::Serialize;

use super::client::Kubectl;
use super::cluster::{has_fault, read_credentials};
use super::error::PluginError;
use super::tunnel::Tunnel;
use crate::setup::connection::Connector;

const RULES_SQL: &str = "SELECT RULE, HITS FROM information_schema.BOREALIS_FAULTS WHERE STATE = 'ACTIVE'";
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Serialize)]
pub(super) struct FaultRule {
    pub(super) rule: String,
    pub(super) hits: u64,
}

/// Returns the active rules, or `None` if no writer runs. A paused cluster stays paused.
pub(super) fn read(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
) -> Result<Option<Vec<FaultRule>>, PluginError> {
    let Some(status) = &cluster.status else { return Ok(None) };
    let writer = status
        .instances
        .iter()
        .find(|one| one.role == "writer" && one.ready && !has_fault(cluster, &one.name));
    let Some(writer) = writer else { return Ok(None) };
    let credentials = read_credentials(kubectl, cluster)?;
    let query = async {
        let tunnel = Tunnel::open(kubectl, &format!("pod/{}", writer.name), 0, MYSQL_PORT).await?;
        let rules = async {
            // Dropping the relay closes the connection, which ends the blocking query after a timeout.
            let (connector, _relay) =
                Connector::start((Ipv4Addr::LOCALHOST, tunnel.port).into(), credentials).await?;
            let to_rule = |(rule, hits)| FaultRule { rule, hits };
            let query =
                move || Ok::<_, SqlError>(connector.connect_for_script()?.query_map(RULES_SQL, to_rule)?);
            tokio::task::spawn_blocking(query).await.expect("the query does not panic")
        };
        rules.await.map_err(|error| PluginError::Refused(error.to_string()))
    };
    let timed_out =
        |_| PluginError::EndpointTimeout { service: writer.name.clone(), seconds: TIMEOUT.as_secs() };
    kubectl.block_on(async { tokio::time::timeout(TIMEOUT, query).await }).map_err(timed_out)?.map(Some)
}
