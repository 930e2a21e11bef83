//! Polls the instances of a multi-master cluster for write conflicts while a browser is connected.

use std::collections::{BTreeMap, VecDeque};

use crds::cluster::ClusterMode;
use futures::future::join_all;
use node_api::client::NodeClient;
use node_api::{Conflict, NodeStatus};
use serde::Serialize;

use crate::cluster_view::{ClusterView, NodeState};

/// Maximum number of conflicts that the console shows.
const MAX_CONFLICTS: usize = 50;

/// Payload of the `conflicts` event: the most recent conflicts, newest last.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct RecentConflicts {
    last: VecDeque<ConflictEntry>,
    /// Sequence number of the last conflict fetched from each instance, by instance name and the random ID of
    /// its current process (incarnation). An instance numbers its conflicts from the start again after each
    /// restart.
    #[serde(skip)]
    last_numbers: BTreeMap<(String, String), u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
struct ConflictEntry {
    /// The instance whose transaction was aborted.
    loser: String,
    /// The instance that changed the row first.
    winner: Option<String>,
    number: u64,
    at: f64,
    table: String,
    index: Option<String>,
    row: String,
    cause: String,
    #[serde(rename = "again")]
    retried: bool,
}

impl RecentConflicts {
    /// Fetches new write conflicts from the instances and returns whether there were any. `login` is the
    /// value of the `Authorization` header.
    pub(crate) async fn poll_instances(&mut self, cluster: &ClusterView, login: &str) -> bool {
        if cluster.mode == ClusterMode::SingleMaster {
            return false;
        }
        let serving = cluster.nodes.iter().filter(|one| one.instance && one.state == NodeState::Ready);
        let requests = serving.map(|one| {
            let run = match &one.status {
                Some(NodeStatus::Instance(status)) => status.run.clone(),
                _ => String::new(),
            };
            let instance_key = (one.name.clone(), run);
            let after = self.last_numbers.get(&instance_key).copied().unwrap_or(0);
            async move {
                let conflicts = NodeClient::new(one.http).conflicts(after, login).await;
                (instance_key, conflicts.unwrap_or_default())
            }
        });
        let mut new: Vec<ConflictEntry> = Vec::new();
        for (instance_key, conflicts) in join_all(requests).await {
            let loser = instance_key.0.clone();
            if let Some(last) = conflicts.last() {
                self.last_numbers.insert(instance_key, last.number);
            }
            new.extend(conflicts.into_iter().map(
                |Conflict { number, at, table, index, row, cause, winner, again: retried }| {
                    let winner = winner.and_then(|writer_slot| find_instance_by_slot(cluster, writer_slot));
                    ConflictEntry {
                        loser: loser.clone(),
                        winner,
                        number,
                        at,
                        table,
                        index,
                        row,
                        cause,
                        retried,
                    }
                },
            ));
        }
        new.sort_by(|one, other| one.at.total_cmp(&other.at));
        let any = !new.is_empty();
        self.last.extend(new);
        let surplus = self.last.len().saturating_sub(MAX_CONFLICTS);
        self.last.drain(..surplus);
        any
    }
}

/// Returns the name of the instance that writes under this writer slot number. In multi-master mode, the slot
/// number is the instance's ordinal.
fn find_instance_by_slot(cluster: &ClusterView, writer_slot: u16) -> Option<String> {
    let has = |status: &Option<NodeStatus>| matches!(status, Some(NodeStatus::Instance(one)) if one.ordinal == writer_slot);
    cluster.nodes.iter().find(|one| has(&one.status)).map(|one| one.name.clone())
}
