//! Reads a cluster's fault rules for `kubectl aurora status`. They can quote the application's SQL, so they are not
//! part of the cluster's status, and reading them needs the administrator's credentials.

use std::time::Duration;

use crds::cluster::AuroraCluster;
use mysql::prelude::Queryable;
use serde::Serialize;

use super::client::Kubectl;
use super::error::PluginError;
use super::writer_session::query_writer;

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
    let to_rule = |(rule, hits)| FaultRule { rule, hits };
    query_writer(kubectl, cluster, TIMEOUT, move |connection| Ok(connection.query_map(RULES_SQL, to_rule)?))
}
