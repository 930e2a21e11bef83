//! The graph of what must have come before what, and its contradictions.
//!
//! Nodes: snapshots, locking reads, commits and moments of time. Where all instances apply all writes in one order
//! (single-master mode) there is one graph. Elsewhere each instance's order is a graph of its own, with the snapshots
//! taken there, and one more has all commits in the order in which they were decided. Edges:
//!
//! | from | to | because |
//! |---|---|---|
//! | commit | commit | the second's element follows the first's in a list |
//! | commit | commit | the second's transaction has read the first's element |
//! | commit | snapshot | the snapshot shows the first's element last |
//! | snapshot, locking read | commit | it does not show the first element that follows |
//! | commit | commit | the first's transaction, which had locked a list, did not see the first element that follows; not in the order of one instance, since locks are unknown to the others |
//! | snapshot | commit | of one transaction |
//! | commit | snapshot | an atomic transaction wrote a list: the element before is within its snapshot |
//! | snapshot | snapshot | of one connection, one after the other |
//! | commit | snapshot, locking read | it was acknowledged before the statement began, anywhere if that is promised, or else by the same instance |
//! | commit | commit | it was acknowledged before the other transaction's last lock; in the order of one instance: by the same one |

use std::collections::{BTreeSet, HashMap};

use super::{Action, Index, Isolation, Transaction, story};
use crate::graph::{Graph, Why};
use crate::{Anomaly, Kind, Micros, Outcome};

/// Contradictions of one order that are told; each says enough.
const TOLD_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Node {
    Snapshot(usize),
    LockingRead(usize),
    Commit(usize),
    Moment,
}

/// What began or ended when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    /// It counts among those of this instance only; `None`: everywhere.
    place: Option<usize>,
    at: Micros,
    /// Of two at one moment neither came first: beginnings are sorted before ends.
    ended: bool,
    node: u32,
}

struct Order<'a> {
    index: &'a Index<'a>,
    /// The instance whose order it is; `None`: of all.
    site: Option<usize>,
    graph: Graph,
    nodes: Vec<Node>,
    /// By transaction.
    commits: Vec<Option<u32>>,
    events: Vec<Event>,
}

/// Finds contradictions of the history.
pub(super) fn contradictions(index: &Index<'_>) -> Vec<Anomaly> {
    let mut sites = vec![None];
    if !index.history.one_order {
        let places: BTreeSet<usize> = index.history.transactions.iter().map(|one| one.place).collect();
        sites.extend(places.into_iter().map(Some));
    }
    let mut found = Vec::new();
    for site in sites {
        for anomaly in Order::new(index, site).told() {
            // What commits contradict by themselves shows in every order.
            if !found.contains(&anomaly) {
                found.push(anomaly);
            }
        }
    }
    found
}

impl<'a> Order<'a> {
    fn new(index: &'a Index<'a>, site: Option<usize>) -> Order<'a> {
        let (graph, commits) = (Graph::default(), Vec::new());
        let mut order = Order { index, site, graph, nodes: Vec::new(), commits, events: Vec::new() };
        for number in 0..index.history.transactions.len() {
            let commit = order.commit(number);
            order.commits.push(commit);
        }
        order.lists();
        let mut connections = HashMap::new();
        for (number, transaction) in index.history.transactions.iter().enumerate() {
            let snapshots = order.snapshots(number, transaction);
            for (_, snapshot) in &snapshots {
                let before = connections.insert(transaction.connection, *snapshot);
                order.edge(before, Some(*snapshot), Why::Session);
            }
            order.reads(number, transaction, &snapshots);
        }
        order.time();
        order
    }

    fn node(&mut self, node: Node) -> u32 {
        self.nodes.push(node);
        self.graph.node()
    }

    fn edge(&mut self, from: Option<u32>, to: Option<u32>, why: Why) {
        if let (Some(from), Some(to)) = (from, to) {
            self.graph.edge(from, to, why);
        }
    }

    /// Whether the transaction's reads are of this order.
    fn shows(&self, transaction: &Transaction) -> bool {
        self.index.history.one_order || self.site == Some(transaction.place)
    }

    /// The commit of whoever appended the element at a place of a list.
    fn commit_at(&self, list: u32, at: usize) -> Option<u32> {
        self.commits[self.index.writer_at(list, at)?]
    }

    /// A transaction's commit, if it has one that means something to others.
    fn commit(&mut self, number: usize) -> Option<u32> {
        let transaction = self.index.transaction(number);
        let last_lock = transaction.last_lock()?;
        // Locks of the only writer last until the commit; those of others count if there is something to vote on.
        if !self.index.committed[number] || !(transaction.writes() || self.index.history.one_order) {
            return None;
        }
        let node = self.node(Node::Commit(number));
        let place = Some(transaction.place);
        if transaction.outcome == Outcome::Committed {
            self.events.push(Event { place: None, at: transaction.ended, ended: true, node });
            self.events.push(Event { place, at: transaction.ended, ended: true, node });
        }
        let place = place.filter(|_| self.site.is_some());
        self.events.push(Event { place, at: last_lock.began, ended: false, node });
        Some(node)
    }

    fn lists(&mut self) {
        for (list, elements) in &self.index.history.ends {
            for at in 1..elements.len() {
                let (first, second) = (self.commit_at(*list, at - 1), self.commit_at(*list, at));
                self.edge(first, second, Why::WriteWrite(*list));
            }
        }
    }

    /// A transaction's snapshots, each with the beginning of the statement that took it.
    fn snapshots(&mut self, number: usize, transaction: &Transaction) -> Vec<(Micros, u32)> {
        if !self.shows(transaction) || transaction.operations.is_empty() {
            return Vec::new();
        }
        let atomic = transaction.isolation == Isolation::Snapshot;
        let mut taken: Vec<Micros> = transaction.plain_reads().map(|operation| operation.began).collect();
        match transaction.isolation {
            Isolation::ReadCommitted => taken.dedup(),
            Isolation::RepeatableRead => taken.truncate(1),
            Isolation::Snapshot => taken = vec![transaction.began],
        }
        let mut snapshots = Vec::new();
        for at in taken {
            let node = self.node(Node::Snapshot(number));
            self.edge(Some(node), self.commits[number], Why::Own);
            self.began(transaction, at, node);
            snapshots.push((at, node));
        }
        if atomic && let Some((_, snapshot)) = snapshots.first() {
            self.atomic_writes(number, transaction, *snapshot);
        }
        snapshots
    }

    /// A read sees what had been acknowledged before.
    fn began(&mut self, transaction: &Transaction, at: Micros, node: u32) {
        let place = Some(transaction.place).filter(|_| !transaction.fresh);
        self.events.push(Event { place, at, ended: false, node });
    }

    /// What an atomic transaction appended to had not changed since its snapshot.
    fn atomic_writes(&mut self, number: usize, transaction: &Transaction, snapshot: u32) {
        let Some(commit) = self.commits[number] else { return };
        for (list, element) in transaction.appends() {
            let at = self.index.end_of(list).iter().position(|there| *there == element);
            let before = at.and_then(|at| self.commit_at(list, at.checked_sub(1)?));
            let before = before.filter(|before| *before != commit);
            self.edge(before, Some(snapshot), Why::Unchanged(list));
        }
    }

    /// What a transaction's reads tell about others.
    fn reads(&mut self, number: usize, transaction: &Transaction, snapshots: &[(Micros, u32)]) {
        let (index, commit) = (self.index, self.commits[number]);
        for (operation, length) in transaction.operations.iter().zip(&index.lengths[number]) {
            let (Action::Read { list, elements, locking }, Some(length)) = (&operation.action, *length)
            else {
                continue;
            };
            let last = length.checked_sub(1).and_then(|at| self.commit_at(*list, at));
            let next = self.commit_at(*list, length).filter(|next| Some(*next) != commit);
            self.edge(last, commit, Why::WriteRead(*list));
            // After an own append, which had locked the list, a locking read tells nothing new.
            let locked = *locking && elements.len() == length;
            if locked && self.site.is_none() {
                self.edge(commit, next, Why::ReadWrite(*list));
            }
            if locked && next.is_some() && self.shows(transaction) {
                let node = self.node(Node::LockingRead(number));
                self.began(transaction, operation.began, node);
                self.edge(Some(node), next, Why::ReadWrite(*list));
            }
            let snapshot = snapshots.iter().rfind(|(taken, _)| *taken <= operation.began);
            let Some(snapshot) = snapshot.map(|(_, node)| *node) else { continue };
            let plain = !locking && elements.len() == length;
            if plain || transaction.isolation == Isolation::Snapshot {
                self.edge(last, Some(snapshot), Why::WriteRead(*list));
                self.edge(Some(snapshot), next, Why::ReadWrite(*list));
            }
            if !locking && (transaction.fresh || !index.history.one_order) {
                let at = operation.ended;
                self.events.push(Event { place: None, at, ended: true, node: snapshot });
            }
        }
    }

    /// What had ended before something began came before it.
    fn time(&mut self) {
        let mut events = std::mem::take(&mut self.events);
        events.sort_unstable();
        for events in events.chunk_by(|one, other| one.place == other.place) {
            // The last moment at which something began, and the next one, if anything has ended since.
            let (mut now, mut next) = (None, None);
            for Event { ended, node, .. } in events {
                if *ended {
                    let next = *next.get_or_insert_with(|| self.node(Node::Moment));
                    self.graph.edge(*node, next, Why::Time);
                    continue;
                }
                if next.is_some() {
                    self.edge(now, next, Why::Time);
                    now = next.take();
                }
                self.edge(now, Some(*node), Why::Time);
            }
        }
    }

    fn told(&self) -> Vec<Anomaly> {
        self.graph.cycles(TOLD_MAX).iter().map(|cycle| self.tell(cycle)).collect()
    }

    fn tell(&self, cycle: &[(u32, Why)]) -> Anomaly {
        let mut concerned = Vec::new();
        let mut steps = Vec::new();
        for (at, why) in cycle {
            let (what, number) = match self.nodes[*at as usize] {
                Node::Snapshot(number) => ("snapshot", number),
                Node::LockingRead(number) => ("locking read", number),
                Node::Commit(number) => ("commit", number),
                Node::Moment => continue,
            };
            steps.push(format!("{what} of T{number} —{}→", story::reason(*why)));
            if !concerned.contains(&number) {
                concerned.push(number);
            }
        }
        let kind = self.kind(cycle, concerned.len());
        let what = format!(
            "each must have come before the next, and the last before the first: {}",
            steps.join(" ")
        );
        self.index.anomaly(kind, &what, &concerned)
    }

    fn kind(&self, cycle: &[(u32, Why)], transactions: usize) -> Kind {
        let any = |wanted: fn(&Why) -> bool| cycle.iter().any(|(_, why)| wanted(why));
        let missed: Vec<Node> = cycle
            .iter()
            .filter(|(_, why)| matches!(why, Why::ReadWrite(_)))
            .map(|(at, _)| self.nodes[*at as usize])
            .collect();
        if any(|why| matches!(why, Why::Unchanged(_))) {
            return Kind::LostUpdate;
        }
        if any(|why| matches!(why, Why::Time | Why::Session)) {
            return Kind::StaleRead;
        }
        if missed.iter().any(|node| matches!(node, Node::Commit(_))) {
            return Kind::LockingRead;
        }
        match missed.len() {
            0 if any(|why| matches!(why, Why::WriteRead(_))) => Kind::CircularFlow,
            0 => Kind::DirtyWrite,
            1 if transactions == 2 => Kind::FracturedRead,
            1 => Kind::ReadSkew,
            _ => Kind::LongFork,
        }
    }
}
