//! Builds the dependency graph of a list-append history and reports its cycles.
//!
//! The nodes are snapshots, locking reads, commits and points in time. In single-master mode all instances
//! apply writes in the same order, so there is one graph. In multi-master mode, each instance has a graph
//! with the snapshots taken on it, and one more graph has all commits in decision order. The edges are:
//!
//! | from | to | reason |
//! |---|---|---|
//! | commit | commit | the second one's element follows the first one's in a list |
//! | commit | commit | the second transaction read the first one's element |
//! | commit | snapshot | the commit's element is the last that the snapshot shows |
//! | snapshot, locking read | commit | the commit's element is the first that the read does not show |
//! | commit | commit | the first transaction locked a list and did not see the second one's element; omitted from per-instance graphs, because locks are local to an instance |
//! | snapshot | commit | both belong to one transaction |
//! | commit | snapshot | a snapshot isolation transaction appended to a list, so the preceding element is in its snapshot |
//! | snapshot | snapshot | they are consecutive snapshots of one connection |
//! | commit | snapshot, locking read | the commit was acknowledged before the statement began: by any instance for a fresh read, otherwise by the same instance |
//! | commit | commit | the first was acknowledged before the second one's last lock; in a per-instance graph, by the same instance |

use std::collections::{BTreeSet, HashMap};

use super::{HistoryIndex, Isolation, ListAction, Transaction, anomaly_format};
use crate::graph::{Dependency, DependencyGraph};
use crate::{Anomaly, AnomalyKind, ClientOutcome, Micros};

/// Maximum number of cycles reported per graph.
const REPORTED_CYCLES_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GraphNode {
    Snapshot(usize),
    LockingRead(usize),
    Commit(usize),
    TimePoint,
}

/// The start or end of an operation. These events are used to order operations that did not overlap in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OperationBoundary {
    /// The instance whose timeline the event belongs to, or `None` for the global timeline.
    instance: Option<usize>,
    at: Micros,
    /// Whether this is the end of the operation. Starts sort before ends, so an operation that ends at the
    /// exact time when another starts is not ordered before it.
    ended: bool,
    node: u32,
}

struct TransactionOrderGraph<'a> {
    index: &'a HistoryIndex<'a>,
    /// The instance whose order of applying writes this graph describes, or `None` for the cluster-wide
    /// order.
    site: Option<usize>,
    graph: DependencyGraph,
    nodes: Vec<GraphNode>,
    /// The commit node of each transaction.
    commits: Vec<Option<u32>>,
    events: Vec<OperationBoundary>,
}

/// Returns an anomaly for each dependency cycle found in the history.
pub(super) fn find_cycles(index: &HistoryIndex<'_>) -> Vec<Anomaly> {
    let mut sites = vec![None];
    if !index.history.total_order {
        let instances: BTreeSet<usize> = index.history.transactions.iter().map(|one| one.instance).collect();
        sites.extend(instances.into_iter().map(Some));
    }
    let mut found = Vec::new();
    for site in sites {
        for anomaly in TransactionOrderGraph::new(index, site).anomalies() {
            // Skip duplicates: a cycle that consists only of commits is found again in the graph of every
            // instance.
            if !found.contains(&anomaly) {
                found.push(anomaly);
            }
        }
    }
    found
}

impl<'a> TransactionOrderGraph<'a> {
    fn new(index: &'a HistoryIndex<'a>, site: Option<usize>) -> TransactionOrderGraph<'a> {
        let (graph, commits) = (DependencyGraph::default(), Vec::new());
        let mut order =
            TransactionOrderGraph { index, site, graph, nodes: Vec::new(), commits, events: Vec::new() };
        for number in 0..index.history.transactions.len() {
            let commit = order.add_commit(number);
            order.commits.push(commit);
        }
        order.add_write_order_edges();
        let mut connections = HashMap::new();
        for (number, transaction) in index.history.transactions.iter().enumerate() {
            let snapshots = order.add_snapshots(number, transaction);
            for (_, snapshot) in &snapshots {
                let before = connections.insert(transaction.connection, *snapshot);
                order.add_edge(before, Some(*snapshot), Dependency::Session);
            }
            order.add_read_edges(number, transaction, &snapshots);
        }
        order.add_real_time_edges();
        order
    }

    fn add_node(&mut self, node: GraphNode) -> u32 {
        self.nodes.push(node);
        self.graph.add_node()
    }

    fn add_edge(&mut self, from: Option<u32>, to: Option<u32>, dependency: Dependency) {
        if let (Some(from), Some(to)) = (from, to) {
            self.graph.add_edge(from, to, dependency);
        }
    }

    /// Returns whether the transaction's reads belong in this graph.
    fn includes_reads_of(&self, transaction: &Transaction) -> bool {
        self.index.history.total_order || self.site == Some(transaction.instance)
    }

    /// Returns the commit node of the transaction that appended the element at this position of the list.
    fn commit_node_at(&self, list: u32, at: usize) -> Option<u32> {
        self.commits[self.index.appending_txn_at(list, at)?]
    }

    /// Adds a commit node for the transaction if its commit affects other transactions.
    fn add_commit(&mut self, number: usize) -> Option<u32> {
        let transaction = self.index.transaction(number);
        let last_lock = transaction.last_locking_operation()?;
        // In single-master mode, every transaction holds its locks until it commits. In multi-master mode,
        // locks are checked against other instances only if the transaction writes, so a read-only
        // transaction needs no commit node. At SERIALIZABLE it has one, but only in the cluster-wide order,
        // because no instance applies its commit.
        let is_validated = transaction.isolation == Isolation::Serializable && self.site.is_none();
        if !self.index.committed[number]
            || !(transaction.has_writes() || self.index.history.total_order || is_validated)
        {
            return None;
        }
        let node = self.add_node(GraphNode::Commit(number));
        let instance = Some(transaction.instance);
        if transaction.outcome == ClientOutcome::Committed {
            self.events.push(OperationBoundary { instance: None, at: transaction.ended, ended: true, node });
            self.events.push(OperationBoundary { instance, at: transaction.ended, ended: true, node });
        }
        let instance = instance.filter(|_| self.site.is_some());
        self.events.push(OperationBoundary { instance, at: last_lock.began, ended: false, node });
        Some(node)
    }

    fn add_write_order_edges(&mut self) {
        for (list, elements) in &self.index.history.final_lists {
            for at in 1..elements.len() {
                let (first, second) = (self.commit_node_at(*list, at - 1), self.commit_node_at(*list, at));
                self.add_edge(first, second, Dependency::WriteWrite(*list));
            }
        }
    }

    /// Adds the transaction's snapshot nodes, and returns each with the start time of the statement that took
    /// it.
    fn add_snapshots(&mut self, number: usize, transaction: &Transaction) -> Vec<(Micros, u32)> {
        if !self.includes_reads_of(transaction) || transaction.operations.is_empty() {
            return Vec::new();
        }
        let atomic = transaction.isolation == Isolation::Snapshot;
        let mut taken: Vec<Micros> = transaction.plain_reads().map(|operation| operation.began).collect();
        match transaction.isolation {
            Isolation::ReadCommitted | Isolation::Serializable => taken.dedup(),
            Isolation::RepeatableRead => taken.truncate(1),
            Isolation::Snapshot => taken = vec![transaction.began],
        }
        // In multi-master mode, a transaction that did not commit may have been doomed at any time after its
        // first lock. Its snapshot then precedes the conflicting commit, and no longer advances.
        let may_be_doomed = !self.index.history.total_order && !self.index.committed[number];
        let first_lock = transaction.operations.iter().find(|operation| transaction.takes_lock(operation));
        let fresh_until =
            first_lock.filter(|_| may_be_doomed).map_or(Micros::MAX, |operation| operation.began);
        let mut snapshots = Vec::new();
        for at in taken {
            let node = self.add_node(GraphNode::Snapshot(number));
            self.add_edge(Some(node), self.commits[number], Dependency::SameTransaction);
            self.record_read_start(transaction, fresh_until.min(at), node);
            snapshots.push((at, node));
        }
        if atomic && let Some((_, snapshot)) = snapshots.first() {
            self.add_snapshot_isolation_edges(number, transaction, *snapshot);
        }
        snapshots
    }

    /// Records the start of a read, which must see all commits acknowledged before it.
    fn record_read_start(&mut self, transaction: &Transaction, at: Micros, node: u32) {
        let instance = (!transaction.fresh).then_some(transaction.instance);
        self.events.push(OperationBoundary { instance, at, ended: false, node });
    }

    /// Adds edges which require that the lists a snapshot isolation transaction appended to were unchanged
    /// since its snapshot.
    fn add_snapshot_isolation_edges(&mut self, number: usize, transaction: &Transaction, snapshot: u32) {
        let Some(commit) = self.commits[number] else { return };
        for (list, element) in transaction.appends() {
            let at = self.index.final_list(list).iter().position(|there| *there == element);
            let before = at.and_then(|at| self.commit_node_at(list, at.checked_sub(1)?));
            let before = before.filter(|before| *before != commit);
            self.add_edge(before, Some(snapshot), Dependency::Unchanged(list));
        }
    }

    /// Adds the write-read and read-write dependencies that follow from the transaction's reads.
    fn add_read_edges(&mut self, number: usize, transaction: &Transaction, snapshots: &[(Micros, u32)]) {
        let (index, commit) = (self.index, self.commits[number]);
        for (operation, length) in transaction.operations.iter().zip(&index.lengths[number]) {
            let (ListAction::Read { list, elements, .. }, Some(length)) = (&operation.action, *length) else {
                continue;
            };
            let locking = transaction.takes_lock(operation);
            let last = length.checked_sub(1).and_then(|at| self.commit_node_at(*list, at));
            let next = self.commit_node_at(*list, length).filter(|next| Some(*next) != commit);
            self.add_edge(last, commit, Dependency::WriteRead(*list));
            // If the result contains the transaction's own append, that append had already locked the list,
            // and the locking read adds no dependency.
            let locked = locking && elements.len() == length;
            if locked && self.site.is_none() {
                self.add_edge(commit, next, Dependency::ReadWrite(*list));
            }
            if locked && next.is_some() && self.includes_reads_of(transaction) {
                let node = self.add_node(GraphNode::LockingRead(number));
                self.record_read_start(transaction, operation.began, node);
                self.add_edge(Some(node), next, Dependency::ReadWrite(*list));
            }
            let snapshot = snapshots.iter().rfind(|(taken, _)| *taken <= operation.began);
            let Some(snapshot) = snapshot.map(|(_, node)| *node) else { continue };
            let plain = !locking && elements.len() == length;
            if plain || transaction.isolation == Isolation::Snapshot {
                self.add_edge(last, Some(snapshot), Dependency::WriteRead(*list));
                self.add_edge(Some(snapshot), next, Dependency::ReadWrite(*list));
            }
            if !locking && (transaction.fresh || !index.history.total_order) {
                let at = operation.ended;
                self.events.push(OperationBoundary { instance: None, at, ended: true, node: snapshot });
            }
        }
    }

    /// Orders each operation after all operations that ended before it began.
    fn add_real_time_edges(&mut self) {
        let mut events = std::mem::take(&mut self.events);
        events.sort_unstable();
        for events in events.chunk_by(|one, other| one.instance == other.instance) {
            // `now` is the graph node for the time at which the latest operation started. `next` is the node
            // for the following point in time, created once some operation has ended.
            let (mut now, mut next) = (None, None);
            for OperationBoundary { ended, node, .. } in events {
                if *ended {
                    let next = *next.get_or_insert_with(|| self.add_node(GraphNode::TimePoint));
                    self.graph.add_edge(*node, next, Dependency::RealTime);
                    continue;
                }
                if next.is_some() {
                    self.add_edge(now, next, Dependency::RealTime);
                    now = next.take();
                }
                self.add_edge(now, Some(*node), Dependency::RealTime);
            }
        }
    }

    fn anomalies(&self) -> Vec<Anomaly> {
        self.graph.cycles(REPORTED_CYCLES_MAX).iter().map(|cycle| self.describe_cycle(cycle)).collect()
    }

    fn describe_cycle(&self, cycle: &[(u32, Dependency)]) -> Anomaly {
        let mut involved = Vec::new();
        let mut steps = Vec::new();
        for (at, dependency) in cycle {
            let (what, number) = match self.nodes[*at as usize] {
                GraphNode::Snapshot(number) => ("snapshot", number),
                GraphNode::LockingRead(number) => ("locking read", number),
                GraphNode::Commit(number) => ("commit", number),
                GraphNode::TimePoint => continue,
            };
            steps.push(format!("{what} of T{number} —{}→", anomaly_format::describe_dependency(*dependency)));
            if !involved.contains(&number) {
                involved.push(number);
            }
        }
        let kind = self.classify_cycle(cycle, involved.len());
        let what = format!(
            "dependency cycle (each step must precede the next, and the last must precede the first): {}",
            steps.join(" ")
        );
        self.index.anomaly(kind, &what, &involved)
    }

    fn classify_cycle(&self, cycle: &[(u32, Dependency)], transactions: usize) -> AnomalyKind {
        let any =
            |predicate: fn(&Dependency) -> bool| cycle.iter().any(|(_, dependency)| predicate(dependency));
        let missed: Vec<GraphNode> = cycle
            .iter()
            .filter(|(_, dependency)| matches!(dependency, Dependency::ReadWrite(_)))
            .map(|(at, _)| self.nodes[*at as usize])
            .collect();
        if any(|dependency| matches!(dependency, Dependency::Unchanged(_))) {
            return AnomalyKind::LostUpdate;
        }
        if any(|dependency| matches!(dependency, Dependency::RealTime | Dependency::Session)) {
            return AnomalyKind::StaleRead;
        }
        if missed.iter().any(|node| matches!(node, GraphNode::Commit(_))) {
            return AnomalyKind::StaleLockingRead;
        }
        match missed.len() {
            0 if any(|dependency| matches!(dependency, Dependency::WriteRead(_))) => {
                AnomalyKind::CircularFlow
            }
            0 => AnomalyKind::DirtyWrite,
            1 if transactions == 2 => AnomalyKind::FracturedRead,
            1 => AnomalyKind::ReadSkew,
            _ => AnomalyKind::LongFork,
        }
    }
}
