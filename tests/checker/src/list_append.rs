//! The list-append check: transactions append to lists and read them.
//!
//! Every element is appended once per run, and lists only grow. The final lists therefore give the order of
//! all writes to each list. Every read must be a prefix of the final list, and its length tells which writes
//! it saw. From this the check builds a dependency graph ([`dependencies`]) with two nodes per transaction:
//! its snapshot, which serves its plain reads, and its commit, at which its writes and locking reads take
//! effect.
//!
//! InnoDB's REPEATABLE READ allows other transactions to commit between the snapshot and the commit. An
//! append may therefore extend a version that the snapshot does not show, and a later read by the same
//! transaction shows that version. With `innodb_snapshot_isolation`, lists that are written or locked must
//! not change in between. At READ COMMITTED every statement has its own snapshot.
//!
//! Between instances, parallel snapshot isolation applies: each instance applies unrelated writes in its own
//! order, so snapshots on *different* instances may disagree about that order. Single-master mode has one
//! total order. SERIALIZABLE transactions have no snapshot, and must fit into one order of all commits in
//! both modes.

mod anomaly_format;
mod dependencies;

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::{Anomaly, AnomalyKind, ClientOutcome, Micros};

/// An append to a list, or a read of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListAction {
    /// An element was appended to a list.
    Append {
        /// ID of the list.
        list: u32,
        /// The appended element, which is unique within the run.
        element: u32,
    },
    /// A whole list was read.
    Read {
        /// ID of the list.
        list: u32,
        /// The elements that the read returned.
        elements: Vec<u32>,
        /// Whether the read used FOR UPDATE.
        locking: bool,
    },
}

/// A successful operation within a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Time at which the statement was sent.
    pub began: Micros,
    /// Time at which the response arrived.
    pub ended: Micros,
    /// The append or read that the statement performed.
    pub action: ListAction,
}

/// The isolation level, which determines the snapshot that plain reads use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Isolation {
    /// A new snapshot for each statement.
    ReadCommitted,
    /// One snapshot per transaction, taken by the first plain read.
    RepeatableRead,
    /// One snapshot per transaction, taken by the first statement. Rows that are written or locked must not
    /// have changed since the snapshot. This is REPEATABLE READ with `innodb_snapshot_isolation = ON`.
    Snapshot,
    /// No snapshot: every read is a locking read, and a transaction that only reads also has a place in the
    /// order of commits.
    Serializable,
}

/// A transaction as its client saw it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// ID of the client that ran the transaction.
    pub client: u32,
    /// ID of the connection. IDs are never reused.
    pub connection: u64,
    /// The instance that ran the transaction, as an index into [`History::instances`].
    #[serde(rename = "place")]
    pub instance: usize,
    /// A time no later than the sending of the first statement.
    pub began: Micros,
    /// Time at which the client saw the transaction end.
    pub ended: Micros,
    /// Outcome of the transaction as the client saw it.
    pub outcome: ClientOutcome,
    /// If true, each read must show every commit that any instance acknowledged before the read's statement
    /// began. If false, a read must show only the commits acknowledged by the instance that serves it.
    pub fresh: bool,
    /// Isolation level of the transaction.
    pub isolation: Isolation,
    /// All reads and appends in order, including appends whose outcome is unknown. Operations of the same
    /// statement have the same start time.
    pub operations: Vec<Operation>,
}

/// All transactions of one test run, and the final contents of the lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Names of instances.
    #[serde(rename = "places")]
    pub instances: Vec<String>,
    /// Whether all instances apply all writes in the same order, as in single-master mode.
    #[serde(rename = "one_order")]
    pub total_order: bool,
    /// The transactions of all clients. The transactions of one connection are in execution order;
    /// transactions of different connections are in arbitrary order.
    pub transactions: Vec<Transaction>,
    /// Contents of every list at the end of the run.
    #[serde(rename = "ends")]
    pub final_lists: BTreeMap<u32, Vec<u32>>,
}

/// Lookup tables computed from a history.
struct HistoryIndex<'a> {
    history: &'a History,
    /// Maps each element to the transaction that appended it.
    writers: HashMap<u32, usize>,
    /// Whether each transaction committed: either the commit was acknowledged, or the transaction's writes
    /// are in the final lists.
    committed: Vec<bool>,
    /// The number of list elements that each read returned, excluding the reader's own appends, indexed by
    /// transaction and operation. `None` for an append, and for a read that was already reported as an
    /// anomaly.
    lengths: Vec<Vec<Option<usize>>>,
}

/// Checks a history and returns its anomalies.
pub fn check(history: &History) -> Vec<Anomaly> {
    let (mut index, mut anomalies) = HistoryIndex::new(history);
    index.check_final_lists(&mut anomalies);
    for number in 0..history.transactions.len() {
        let lengths = index.check_reads(number, &mut anomalies);
        index.lengths.push(lengths);
    }
    anomalies.extend(dependencies::find_cycles(&index));
    anomalies
}

impl<'a> HistoryIndex<'a> {
    fn new(history: &'a History) -> (HistoryIndex<'a>, Vec<Anomaly>) {
        let (mut writers, mut anomalies) = (HashMap::new(), Vec::new());
        for (number, transaction) in history.transactions.iter().enumerate() {
            for (_, element) in transaction.appends() {
                if writers.insert(element, number).is_some() {
                    let describe = format!("the clients appended element {element} twice");
                    anomalies.push(Anomaly { kind: AnomalyKind::Duplicate, description: describe });
                }
            }
        }
        let final_elements: HashSet<u32> = history.final_lists.values().flatten().copied().collect();
        let committed = history.transactions.iter().map(|transaction| match transaction.outcome {
            ClientOutcome::Committed => true,
            ClientOutcome::Refused => false,
            ClientOutcome::Unknown => {
                transaction.appends().any(|(_, element)| final_elements.contains(&element))
            }
        });
        let committed = committed.collect();
        (HistoryIndex { history, writers, committed, lengths: Vec::new() }, anomalies)
    }

    fn transaction(&self, number: usize) -> &'a Transaction {
        &self.history.transactions[number]
    }

    fn final_list(&self, list: u32) -> &'a [u32] {
        self.history.final_lists.get(&list).map_or(&[], Vec::as_slice)
    }

    /// Returns the transaction that appended the element at this position of the list, if it committed.
    fn appending_txn_at(&self, list: u32, at: usize) -> Option<usize> {
        let writer = self.writers.get(self.final_list(list).get(at)?).copied()?;
        self.committed[writer].then_some(writer)
    }

    fn anomaly(&self, kind: AnomalyKind, summary: &str, involved: &[usize]) -> Anomaly {
        Anomaly { kind, description: anomaly_format::describe_anomaly(self.history, summary, involved) }
    }

    /// Checks that every acknowledged element exists once, that no rejected element exists, and that
    /// transactions are atomic.
    fn check_final_lists(&self, anomalies: &mut Vec<Anomaly>) {
        let mut list_by_element: HashMap<u32, u32> = HashMap::new();
        for (list, elements) in &self.history.final_lists {
            for element in elements {
                let writer = self.writers.get(element).copied();
                if list_by_element.insert(*element, *list).is_some() {
                    let summary = format!(
                        "{element} occurs more than once in the final lists, including in list {list}"
                    );
                    anomalies.push(self.anomaly(AnomalyKind::Duplicate, &summary, writer.as_slice()));
                }
                match writer {
                    None => {
                        let summary =
                            format!("{element} is in the final list {list}, but no transaction appended it");
                        anomalies.push(self.anomaly(AnomalyKind::Garbage, &summary, &[]));
                    }
                    Some(writer) if self.transaction(writer).outcome == ClientOutcome::Refused => {
                        let summary = format!(
                            "{element} is in the final list {list}, but its transaction was rejected"
                        );
                        anomalies.push(self.anomaly(AnomalyKind::RefusedPresent, &summary, &[writer]));
                    }
                    Some(_) => {}
                }
            }
        }
        for (number, transaction) in self.history.transactions.iter().enumerate() {
            if !self.committed[number] {
                continue;
            }
            for (list, element) in transaction.appends() {
                if list_by_element.get(&element) != Some(&list) {
                    let summary = format!("{element} is missing from the final list {list}");
                    anomalies.push(self.anomaly(AnomalyKind::LostWrite, &summary, &[number]));
                }
            }
        }
    }

    /// Checks each read of a transaction separately, without the dependency graph. Returns the number of
    /// other transactions' elements that each read saw, for [`HistoryIndex::lengths`].
    fn check_reads(&self, number: usize, anomalies: &mut Vec<Anomaly>) -> Vec<Option<usize>> {
        let mut own: Vec<(u32, u32)> = Vec::new();
        let judge = |operation: &Operation| match &operation.action {
            ListAction::Append { list, element } => {
                own.push((*list, *element));
                None
            }
            ListAction::Read { list, elements, .. } => {
                let own_appends: Vec<u32> =
                    own.iter().filter(|(of, _)| of == list).map(|(_, own_appends)| *own_appends).collect();
                let violation = match elements.strip_suffix(&own_appends[..]) {
                    Some(others) => self.check_read(number, *list, others),
                    None => {
                        let summary =
                            format!("own appends {own_appends:?} are not at the end of {elements:?}");
                        Some(self.anomaly(AnomalyKind::OwnWriteNotSeen, &summary, &[number]))
                    }
                };
                let length = violation.is_none().then(|| elements.len() - own_appends.len());
                anomalies.extend(violation);
                length
            }
        };
        self.transaction(number).operations.iter().map(judge).collect()
    }

    /// Checks the list elements that one read returned. `others` excludes the reading transaction's own
    /// appends.
    fn check_read(&self, number: usize, list: u32, others: &[u32]) -> Option<Anomaly> {
        let found = |kind, summary: String, writer: Option<usize>| {
            let involved: Vec<usize> = [Some(number), writer].into_iter().flatten().collect();
            Some(self.anomaly(kind, &summary, &involved))
        };
        let early = self.transaction(number).appends().find(|(_, element)| others.contains(element));
        if let Some((_, element)) = early {
            return found(
                AnomalyKind::OwnWriteNotSeen,
                format!("{element} was read before it was appended"),
                None,
            );
        }
        let end = self.final_list(list);
        if !end.starts_with(others) {
            // The read is not a prefix of the final list, so find the element that is wrong. A read that is a
            // prefix needs no such check, because errors in the final list have already been reported.
            for (at, element) in others.iter().enumerate() {
                let writer = self.writers.get(element).copied();
                if others[..at].contains(element) {
                    let summary = format!("list {list} was read with {element} twice");
                    return found(AnomalyKind::Duplicate, summary, writer);
                }
                let Some(writer) = writer else {
                    return found(
                        AnomalyKind::Garbage,
                        format!("{element} was read, but no transaction appended it"),
                        None,
                    );
                };
                if self.transaction(writer).outcome == ClientOutcome::Refused {
                    return found(
                        AnomalyKind::DirtyRead,
                        format!("{element} was read, but its transaction was rejected"),
                        Some(writer),
                    );
                }
            }
            let differs = others.iter().zip(end).position(|(a, b)| a != b).unwrap_or(end.len());
            let summary = format!(
                "list {list} was read with {} at position {differs}, but the final list has {:?} there",
                others[differs],
                end.get(differs)
            );
            return found(
                AnomalyKind::IncompatibleOrder,
                summary,
                self.writers.get(&others[differs]).copied(),
            );
        }
        let last = *others.last()?;
        let writer = *self.writers.get(&last)?;
        let following = self.transaction(writer).appends().filter(|(to, _)| *to == list);
        if following.last() != Some((list, last)) {
            let summary = format!(
                "{last} was read as the last element of list {list}, without its transaction's later appends"
            );
            return found(AnomalyKind::IntermediateRead, summary, Some(writer));
        }
        None
    }
}

impl Transaction {
    fn appends(&self) -> impl Iterator<Item = (u32, u32)> {
        self.operations.iter().filter_map(|operation| match operation.action {
            ListAction::Append { list, element } => Some((list, element)),
            ListAction::Read { .. } => None,
        })
    }

    fn has_writes(&self) -> bool {
        self.appends().next().is_some()
    }

    fn plain_reads(&self) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(|operation| !self.takes_lock(operation))
    }

    /// Returns whether the operation is an append or a locking read.
    fn takes_lock(&self, operation: &Operation) -> bool {
        self.isolation == Isolation::Serializable
            || !matches!(operation.action, ListAction::Read { locking: false, .. })
    }

    /// Returns the transaction's last operation that locks a list: an append or a locking read. The list must
    /// not change between that operation and the commit.
    fn last_locking_operation(&self) -> Option<&Operation> {
        self.operations.iter().rev().find(|operation| self.takes_lock(operation))
    }
}
