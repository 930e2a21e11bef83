//! Watches the status of every node over one long-lived stream per pod. Unlike polling, this detects a new
//! writer within one round trip of its election.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use node_api::client::NodeClient;
use node_api::{Fault, NodeStatus, StorageStatus, WriterSlotPosition};
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio_util::task::TaskTracker;
use tracing::{debug, info};

use crate::child_cache::{ClusterChangeNotifier, ClusterRef};
use crate::metrics::OperatorMetrics;

/// Initial delay between attempts to reach a node.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(500);

/// The last observed status of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ObservedNode {
    /// Whether at least one attempt to reach the node has succeeded or failed.
    pub(crate) contacted: bool,
    /// Whether the node's status stream is open, and no fault keeps the node down or frozen.
    pub(crate) reachable: bool,
    /// The last status that the node reported while it was reachable.
    pub(crate) status: Option<NodeStatus>,
    /// The simulated fault that the node last reported.
    pub(crate) fault: Option<Fault>,
    /// For a storage node, the log positions that it must reach to count as caught up: the newest that its
    /// peers had when its current process first reported a status.
    catch_up_target: Vec<WriterSlotPosition>,
    cluster: Option<ClusterRef>,
}

impl ObservedNode {
    /// Returns whether a storage node has everything that was decided before it started.
    pub(crate) fn has_caught_up(&self) -> bool {
        let Some(NodeStatus::Storage(StorageStatus { ordered: Some(positions), .. })) = &self.status else {
            return true;
        };
        let position_key = |at: &WriterSlotPosition| (at.epoch, at.seq);
        self.catch_up_target.iter().all(|target| {
            positions.iter().any(|at| at.seat == target.seat && position_key(at) >= position_key(target))
        })
    }

    #[cfg(test)]
    pub(crate) fn with_status(status: Option<NodeStatus>, reachable: bool) -> ObservedNode {
        ObservedNode { contacted: true, reachable, status, ..ObservedNode::default() }
    }
}

/// Returns, for each writer slot, the newest log position that any storage node of the cluster has reported.
fn newest_positions(
    observed: &HashMap<String, ObservedNode>,
    cluster: &ClusterRef,
) -> Vec<WriterSlotPosition> {
    let mut newest: Vec<WriterSlotPosition> = Vec::new();
    for node in observed.values().filter(|node| node.cluster.as_ref() == Some(cluster)) {
        let Some(NodeStatus::Storage(storage)) = &node.status else { continue };
        for at in storage.ordered.iter().flatten() {
            match newest.iter_mut().find(|known| known.seat == at.seat) {
                Some(known) if (known.epoch, known.seq) < (at.epoch, at.seq) => *known = at.clone(),
                Some(_) => {}
                None => newest.push(at.clone()),
            }
        }
    }
    newest
}

/// Returns the incarnation ID from a storage node's status, which changes whenever the node's process
/// restarts.
fn storage_incarnation(status: Option<&NodeStatus>) -> Option<&str> {
    match status {
        Some(NodeStatus::Storage(storage)) => Some(&storage.run),
        Some(NodeStatus::Instance(_) | NodeStatus::Archive(_)) | None => None,
    }
}

/// A pod whose node status is watched.
#[derive(Clone, Debug)]
pub(crate) struct NodeWatchTarget {
    pub(crate) uid: String,
    pub(crate) name: String,
    pub(crate) address: IpAddr,
    pub(crate) cluster: ClusterRef,
}

/// Maintains the status streams of all nodes.
pub(crate) struct NodeStatusWatcher {
    watched: Mutex<HashMap<String, ActiveWatch>>,
    observed: Arc<Mutex<HashMap<String, ObservedNode>>>,
    tasks: TaskTracker,
    notifier: ClusterChangeNotifier,
    metrics: Arc<OperatorMetrics>,
}

struct ActiveWatch {
    address: IpAddr,
    task: AbortHandle,
}

impl NodeStatusWatcher {
    pub(crate) fn new(notifier: ClusterChangeNotifier, metrics: Arc<OperatorMetrics>) -> NodeStatusWatcher {
        NodeStatusWatcher {
            watched: Mutex::default(),
            observed: Arc::default(),
            tasks: TaskTracker::new(),
            notifier,
            metrics,
        }
    }

    /// Returns the observed state of the node in the pod with this UID.
    pub(crate) fn get(&self, uid: &str) -> ObservedNode {
        self.observed.lock().get(uid).cloned().unwrap_or_default()
    }

    /// Starts watching a node, unless it is already watched at the same address.
    pub(crate) fn watch(&self, target: NodeWatchTarget) {
        let mut watched = self.watched.lock();
        if watched.get(&target.uid).is_some_and(|old| old.address == target.address) {
            return;
        }
        let uid = target.uid.clone();
        let address = target.address;
        let task =
            self.tasks.spawn(watch_node(target, self.observed.clone(), self.notifier.clone())).abort_handle();
        if let Some(old) = watched.insert(uid, ActiveWatch { address, task }) {
            old.task.abort();
        }
        self.metrics.watched_nodes.set(i64::try_from(watched.len()).unwrap_or(i64::MAX));
    }

    /// Stops watching a deleted pod and drops its status.
    pub(crate) fn unwatch(&self, uid: &str) {
        let mut watched = self.watched.lock();
        if let Some(old) = watched.remove(uid) {
            old.task.abort();
        }
        self.observed.lock().remove(uid);
        self.metrics.watched_nodes.set(i64::try_from(watched.len()).unwrap_or(i64::MAX));
    }

    /// Closes all status streams.
    pub(crate) async fn stop(&self) {
        for (_, old) in self.watched.lock().drain() {
            old.task.abort();
        }
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Keeps one node's observed status up to date, reconnecting as needed, until the task is aborted.
async fn watch_node(
    target: NodeWatchTarget,
    observed: Arc<Mutex<HashMap<String, ObservedNode>>>,
    notifier: ClusterChangeNotifier,
) {
    let mut retry = RETRY_DELAY_MIN;
    loop {
        match NodeClient::for_pod(target.address).watch_status().await {
            Err(error) => {
                debug!(node = target.name, %error, "failed to open a node's status stream");
                mark_unreachable(&target, &observed, &notifier);
            }
            Ok(mut stream) => loop {
                match stream.next().await {
                    Ok(Some(status)) => {
                        retry = RETRY_DELAY_MIN;
                        record_status(&target, &observed, &notifier, status);
                    }
                    // The node may have merely closed the stream. The node counts as unreachable only if
                    // reconnecting fails.
                    Ok(None) => break,
                    Err(error) => {
                        info!(node = target.name, %error, "lost the connection that reports a database pod's status");
                        mark_unreachable(&target, &observed, &notifier);
                        break;
                    }
                }
            },
        }
        tokio::time::sleep(retry).await;
        retry = (retry * 2).min(RETRY_DELAY_MAX);
    }
}

fn record_status(
    target: &NodeWatchTarget,
    observed: &Mutex<HashMap<String, ObservedNode>>,
    notifier: &ClusterChangeNotifier,
    status: NodeStatus,
) {
    let (mut observed, fault) = (observed.lock(), status.fault());
    if fault.is_some_and(|fault| fault.kind.stops_node()) {
        return update_unreachable(target, observed.entry(target.uid.clone()).or_default(), notifier, fault);
    }
    let before = observed.get(&target.uid);
    let known = before
        .filter(|before| storage_incarnation(before.status.as_ref()) == storage_incarnation(Some(&status)));
    let catch_up_target = known
        .map_or_else(|| newest_positions(&observed, &target.cluster), |known| known.catch_up_target.clone());
    let cluster = Some(target.cluster.clone());
    let now = ObservedNode {
        contacted: true,
        reachable: true,
        status: Some(status),
        fault,
        catch_up_target,
        cluster,
    };
    let old = observed.entry(target.uid.clone()).or_default();
    let changed = without_volatile_fields(old) != without_volatile_fields(&now);
    *old = now;
    if changed {
        notifier.notify(&target.cluster);
    }
}

fn mark_unreachable(
    target: &NodeWatchTarget,
    observed: &Mutex<HashMap<String, ObservedNode>>,
    notifier: &ClusterChangeNotifier,
) {
    let mut observed = observed.lock();
    let old = observed.entry(target.uid.clone()).or_default();
    // A fault outlasts a restart of the container.
    let fault = old.fault.filter(|fault| fault.remaining().is_some());
    update_unreachable(target, old, notifier, fault);
}

fn update_unreachable(
    target: &NodeWatchTarget,
    node: &mut ObservedNode,
    notifier: &ClusterChangeNotifier,
    fault: Option<Fault>,
) {
    if node.reachable || !node.contacted || node.fault != fault {
        (node.contacted, node.reachable, node.fault) = (true, false, fault);
        notifier.notify(&target.cluster);
    }
}

/// Clears the fields that change constantly, so that they do not trigger reconciliations.
fn without_volatile_fields(observed: &ObservedNode) -> ObservedNode {
    let mut observed = observed.clone();
    match &mut observed.status {
        Some(NodeStatus::Instance(instance)) => {
            instance.applied.clear();
            instance.lag_ms = instance.lag_ms.map(|lag| round_up_lag(lag) as f64);
            instance.connections = 0;
            instance.idle_seconds = None;
        }
        Some(NodeStatus::Storage(storage)) => {
            storage.seats.clear();
            storage.ordered = None;
        }
        Some(NodeStatus::Archive(archive)) => {
            archive.latest_restorable_time = None;
            archive.store.iter_mut().for_each(|store| store.latest_restorable_time = None);
            archive.restorable.iter_mut().next_back().into_iter().for_each(|last| last.1 = 0);
        }
        None => {}
    }
    observed
}

/// Rounds a lag in milliseconds up to 10, 100, 1000 and so on.
pub(crate) fn round_up_lag(milliseconds: f64) -> i64 {
    let mut limit = 10;
    while milliseconds > limit as f64 && limit < 1_000_000_000 {
        limit *= 10;
    }
    limit
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_api::InstanceStatus;

    #[test]
    fn lag_is_rounded_up_to_power_of_ten() {
        assert_eq!([0.0, 9.9, 10.1, 250.0].map(round_up_lag), [10, 10, 100, 1000]);
        assert_eq!(round_up_lag(f64::NAN), 10);
        assert_eq!(round_up_lag(f64::INFINITY), 1_000_000_000);
    }

    #[test]
    fn restarted_storage_node_catches_up_to_peer_positions_at_start() {
        let observed = Mutex::default();
        let cluster = ClusterRef { namespace: "prod".into(), name: "shop".into() };
        let report = |id: u8, storage_incarnation: &str, seq: Option<u64>| {
            let name = format!("shop-storage-{id}");
            let address = IpAddr::from([10, 0, 0, id]);
            let target = NodeWatchTarget { uid: name.clone(), name, address, cluster: cluster.clone() };
            let ordered = seq.map(|seq| vec![WriterSlotPosition { seat: 0, epoch: 1, seq }]);
            let status = StorageStatus {
                id,
                run: storage_incarnation.to_owned(),
                ordered,
                ..StorageStatus::default()
            };
            record_status(&target, &observed, &ClusterChangeNotifier::default(), NodeStatus::Storage(status));
            observed.lock()[&target.uid].has_caught_up()
        };
        assert!(report(0, "a", Some(10)), "there are no peers");
        assert!(!report(1, "b", Some(3)));
        assert!(report(0, "a", Some(50)), "what comes later is no debt");
        assert!(!report(1, "b", Some(9)));
        assert!(report(1, "b", Some(10)));
        assert!(!report(1, "c", Some(10)), "another run has a debt of its own");
    }

    #[test]
    fn role_change_triggers_reconciliation_but_lag_jitter_does_not() {
        let observed = |lag, role| {
            let status = InstanceStatus { lag_ms: Some(lag), role, ..Default::default() };
            ObservedNode::with_status(Some(NodeStatus::Instance(status)), true)
        };
        use node_api::Role::{Reader, Writer};
        assert_eq!(
            without_volatile_fields(&observed(1.0, Reader)),
            without_volatile_fields(&observed(8.0, Reader))
        );
        assert_ne!(
            without_volatile_fields(&observed(1.0, Reader)),
            without_volatile_fields(&observed(1.0, Writer))
        );
    }
}
