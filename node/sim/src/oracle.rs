//! The oracle observes the whole simulation and panics as soon as an invariant is violated.
//!
//! | invariant | checked by |
//! |---|---|
//! | a decision never changes | [`Oracle::record_decision`] |
//! | no two committed transactions fill the same version slot | [`Oracle::record_decision`] |
//! | a stream has no gaps: all processes agree that skipped transactions were aborted | [`Oracle::check_applied_txns`] |
//! | the applied transactions are causally closed | [`Oracle::check_applied_txns`] |
//! | a snapshot is the same wherever it is read | [`Oracle::check_value`], [`Oracle::check_block`] |
//! | a write has seen the version that it follows, purged or not | [`Oracle::check_base_versions`] |
//! | a replica can apply the binary log, and ends with the same rows | [`Oracle::check_binary_log`] |
//! | no lock outlives its transaction | `SimInstance::end_transaction` |
//! | no transaction commits after an unseen write into its read ranges | [`Oracle::check_read_ranges`] |

mod ranges;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use consistency_checker::list_append::{History, ListAction, Transaction};
use node_core::coordinator::Proposal;
use node_core::dead_ranges::marker_key;
use node_core::ids::{
    BulkPayloadId, Epoch, Height, Key, KeyVersion, Seq, StreamPosition, TxnId, TxnOutcome, TxnStreamId,
    VersionVector, WriterSlot,
};
use node_core::parent_checks::is_parent_check;
use node_core::purge::is_purge_floor_version;
use node_core::quorum::ClusterMode;
use node_core::read_ranges::ReadRanges;
use node_core::storable;
use node_core::txn::{ReadCheck, SharedTxn, Write};
use node_core::wire::{ChangeFeedItem, InstanceMessage, Reply, Request, RowBlock, RowVersion, Vote};

use crate::checkpoints::VolumeCheckpoint;
use crate::instance::{Protection, ReceivedEvents, ReplicaRows, Workload, parent_key};

/// Statistics of one simulation run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SimReport {
    /// Acknowledged transactions, including read-only ones.
    pub committed: u64,
    /// Transactions that failed because of a conflict.
    pub conflicts: u64,
    /// Proposals that the volume rejected, including those that their transactions repeated.
    pub rejected: u64,
    pub deadlocks: u64,
    /// Transactions rejected because the instance was not the writer.
    pub read_only: u64,
    /// Transactions that failed because storage was unavailable or a wait timed out.
    pub unavailable: u64,
    /// Transactions whose client did not learn the outcome.
    pub unknown: u64,
    /// Number of blocks of rows that instances read from storage.
    pub fetches: u64,
    /// Committed transactions that wrote something.
    pub written: u64,
    pub writer_slots_acquired: u64,
    pub faults: u64,
    pub readmitted: u64,
    /// Ballots started to recover transactions.
    pub ballots: u64,
    /// Number of checkpoints (consistent copies of a storage node's rows) taken for base backups.
    pub checkpoints: u64,
    /// Acknowledged schema changes.
    pub schema_changes: u64,
    /// Schema changes that another session rolled back.
    pub schema_rollbacks: u64,
    /// Acknowledged increments of counters.
    pub increments: u64,
    /// Committed transactions that had read ranges.
    pub ranges_validated: u64,
    /// Transactions that were proposed in a commit group after its first member.
    pub merged: u64,
    /// Tombstones that storage nodes removed.
    pub purged: u64,
    /// Proposals that a writer sent through another instance.
    pub relayed: u64,
    pub messages: u64,
    /// The longest time from the end of all faults until every writer had committed again.
    pub recovery_ms: u64,
}

pub(crate) struct Oracle {
    /// The history of client operations. A restarted instance counts as a separate instance, because it may
    /// show an older state than before the restart.
    pub(crate) history: History,
    pub(crate) workload: Workload,
    /// Every key that the workload can use.
    pub(crate) keys: Vec<Key>,
    pub(crate) counts: SimReport,
    /// Whether the clients have stopped starting new transactions.
    pub(crate) clients_stopped: bool,
    /// Time since which storage has been available to all instances.
    pub(crate) available_since: u64,
    /// The outcome of every decided transaction.
    pub(crate) decisions: BTreeMap<TxnId, TxnOutcome>,
    bodies: HashMap<TxnId, SharedTxn>,
    /// The committed versions, by key and version number.
    versions: BTreeMap<Key, BTreeMap<Height, (TxnId, Option<Bytes>)>>,
    /// The last sequence number of each writer epoch that has ended, as concluded by any process.
    ends: BTreeMap<TxnStreamId, Seq>,
    /// For each storage node, the position up to which it has put the decided transactions in order.
    nodes: Vec<VersionVector>,
    /// For each large transaction, the bytes of its data that have been sent to any storage node.
    records: BTreeMap<BulkPayloadId, Vec<u8>>,
    /// Transactions that a storage node rejected because they were based on an outdated version.
    stale: BTreeSet<TxnId>,
    /// Transactions that were first proposed after a write into their read ranges had been decided.
    proposed_after_phantom: BTreeSet<TxnId>,
    pub(crate) elements: u32,
    pub(crate) log_events: ReceivedEvents,
    /// The rows that precede the binary log.
    pub(crate) initial_replica: ReplicaRows,
    /// When each instance last incremented each counter.
    pub(crate) last_increments: BTreeMap<(usize, Protection), u64>,
    /// The latest acknowledged commit of each writer slot.
    pub(crate) acknowledged: VersionVector,
    pub(crate) last_checkpoint: Option<VolumeCheckpoint>,
    /// Whether any storage node has started purging.
    pub(crate) purging: bool,
    pub(crate) purged: VersionVector,
}

impl Oracle {
    pub(crate) fn new(nodes: usize, mode: ClusterMode, workload: Workload) -> Oracle {
        // Incarnations are numbered from 1.
        let places = vec!["nowhere".to_owned()];
        let one_order = mode == ClusterMode::SingleMaster;
        Oracle {
            history: History { instances: places, total_order: one_order, ..History::default() },
            keys: workload.keys(),
            workload,
            counts: SimReport::default(),
            clients_stopped: false,
            available_since: u64::MAX,
            decisions: BTreeMap::new(),
            bodies: HashMap::new(),
            versions: BTreeMap::new(),
            ends: BTreeMap::new(),
            nodes: vec![VersionVector::new(); nodes],
            records: BTreeMap::new(),
            stale: BTreeSet::new(),
            proposed_after_phantom: BTreeSet::new(),
            elements: 0,
            log_events: ReceivedEvents::default(),
            initial_replica: ReplicaRows::default(),
            last_increments: BTreeMap::new(),
            acknowledged: VersionVector::new(),
            last_checkpoint: None,
            purging: false,
            purged: VersionVector::new(),
        }
    }
    /// Returns whether any transaction has written the key.
    pub(crate) fn was_written(&self, key: &Key) -> bool {
        self.versions.contains_key(key)
    }
    /// Registers a row that existed before the simulation started.
    pub(crate) fn add_initial_row(&mut self, key: &Key, RowVersion { ver, value }: &RowVersion) {
        self.versions.entry(key.clone()).or_default().insert(ver.height, (ver.txn, value.clone()));
    }
    pub(crate) fn next_element(&mut self) -> u32 {
        self.elements += 1;
        self.elements
    }
    pub(crate) fn record_node_start(&mut self, node: usize, ordered: &VersionVector) {
        self.nodes[node] = ordered.clone();
    }
    /// Observes a request from an instance to the storage nodes.
    pub(crate) fn observe_request(&mut self, request: &Request) {
        match request {
            Request::Propose(txn) => {
                let record = txn.bulk.as_ref().and_then(|bulk| self.records.get(&bulk.record));
                let with_payload = record.map(|record| {
                    txn.with_payload(Bytes::copy_from_slice(record))
                        .expect("the payload is the one that was sent")
                });
                if !self.bodies.contains_key(&txn.id) {
                    let body = with_payload.map_or_else(|| txn.clone(), Arc::new);
                    self.proposed_after_phantom.extend(self.has_phantom(&body).then_some(txn.id));
                    self.bodies.insert(txn.id, body);
                }
            }
            Request::Decide { txn, outcome, .. } => self.record_decision(*txn, *outcome),
            Request::Prepare { .. } => self.counts.ballots += 1,
            Request::Piece { record, from, bytes, .. } => {
                let sent = self.records.entry(*record).or_default();
                let known = sent.len().saturating_sub(*from as usize);
                sent.extend(bytes.iter().skip(known));
            }
            _ => {}
        }
    }
    /// Observes a message from one instance to another.
    pub(crate) fn observe_instance_message(&mut self, message: &InstanceMessage) {
        match message {
            InstanceMessage::Propose { txn, committed } => {
                self.counts.relayed += 1;
                self.observe_request(&Request::Propose(txn.clone()));
                committed.iter().for_each(|txn| self.record_decision(*txn, TxnOutcome::Commit));
            }
            InstanceMessage::RelayedCommit(txn) => self.record_decision(txn.id, TxnOutcome::Commit),
            _ => {}
        }
    }
    /// Observes a reply from a storage node to an instance.
    pub(crate) fn observe_reply(&mut self, reply: &Reply) {
        if let Reply::Voted { txn, vote: Vote::Stale } = reply {
            self.stale.insert(*txn);
        }
    }
    /// Records a decision that some process has reached, and asserts that it is consistent with all earlier
    /// ones.
    pub(crate) fn record_decision(&mut self, txn: TxnId, outcome: TxnOutcome) {
        if let Some(before) = self.decisions.insert(txn, outcome) {
            assert_eq!(before, outcome, "the decision of {txn} changed");
            return;
        }
        if outcome == TxnOutcome::Abort {
            return;
        }
        if let Some(end) = self.ends.get(&txn.stream()) {
            assert!(txn.seq <= *end, "{txn} is committed, but its stream ended at {}", end.0);
        }
        let body = self.bodies.get(&txn).cloned();
        for write in body.iter().flat_map(|body| &body.writes) {
            let slots = self.versions.entry(write.key.clone()).or_default();
            let before = slots.insert(write.height(), (txn, write.value.clone()));
            if let Some((other, _)) = before {
                panic!("{other} and {txn} both committed the same version slot of {:?}", write.key);
            }
        }
    }

    pub(crate) fn committed_transactions(&self) -> Vec<TxnId> {
        self.decisions
            .iter()
            .filter(|(_, outcome)| **outcome != TxnOutcome::Abort)
            .map(|(txn, _)| *txn)
            .collect()
    }
    /// Asserts that a transaction which failed for lack of storage began before storage had recovered.
    pub(crate) fn assert_failure_allowed(&self, record: usize, how: &str) {
        let began = self.history.transactions[record].began;
        assert!(
            began < self.available_since,
            "T{record} began {} ms after storage had recovered, but ended as {how}",
            (began - self.available_since) / 1_000
        );
    }
    /// Records the outcome that a client saw.
    pub(crate) fn record_client_outcome(
        &mut self,
        record: usize,
        outcome: consistency_checker::ClientOutcome,
        now: u64,
    ) {
        let txn = &mut self.history.transactions[record];
        (txn.outcome, txn.ended) = (outcome, now);
    }

    // ---- ordering of transactions ----

    /// Checks the decided transactions that a storage node has put in order for its subscribers.
    pub(crate) fn check_feed_order(&mut self, node: usize, items: &[ChangeFeedItem]) {
        let mut at = std::mem::take(&mut self.nodes[node]);
        self.check_applied_txns(&mut at, items);
        self.nodes[node] = at;
    }

    /// Checks the decided transactions that a process at position `at` applies, and advances `at`.
    /// Transactions that it has already applied are skipped.
    pub(crate) fn check_applied_txns(&mut self, at: &mut VersionVector, items: &[ChangeFeedItem]) {
        for item in items {
            match item {
                ChangeFeedItem::Commit(txn) if at.sees(txn.id) => {
                    self.record_decision(txn.id, TxnOutcome::Commit)
                }
                ChangeFeedItem::Commit(txn) => {
                    self.bodies.entry(txn.id).or_insert_with(|| txn.clone());
                    self.record_decision(txn.id, TxnOutcome::Commit);
                    let to = txn.id.position();
                    self.record_skipped_as_aborted(txn.id.writer_slot, at.get(txn.id.writer_slot), to, true);
                    at.advance(txn.id.writer_slot, to);
                    let missed = txn.deps.iter().find(|(writer_slot, to)| {
                        self.has_commit_between(*writer_slot, at.get(*writer_slot), *to)
                    });
                    assert!(missed.is_none(), "{} is applied before its dependency {missed:?}", txn.id);
                }
                ChangeFeedItem::Advance { writer_slot, to } => {
                    self.record_skipped_as_aborted(*writer_slot, at.get(*writer_slot), *to, false);
                    at.advance(*writer_slot, *to);
                }
            }
        }
    }

    /// Returns whether any transaction of the writer slot committed between the two positions. Aborted
    /// transactions do not count, because a subscriber that is catching up learns of them late.
    fn has_commit_between(&self, writer_slot: WriterSlot, from: StreamPosition, to: StreamPosition) -> bool {
        let id = |at: StreamPosition| TxnId { writer_slot, epoch: at.epoch, seq: at.seq };
        let mut between = self.decisions.range(..=id(to)).rev().take_while(|(txn, _)| **txn > id(from));
        to > from && between.any(|(_, outcome)| *outcome == TxnOutcome::Commit)
    }

    /// Records the transactions after `from` and up to `to` as aborted, except for `to` itself if `applied`
    /// is set.
    fn record_skipped_as_aborted(
        &mut self,
        writer_slot: WriterSlot,
        from: StreamPosition,
        to: StreamPosition,
        applied: bool,
    ) {
        if to <= from {
            return;
        }
        let mut first = from.seq.0 + 1;
        if to.epoch > from.epoch {
            self.record_stream_end(TxnStreamId { writer_slot, epoch: from.epoch }, from.seq);
            for epoch in from.epoch.0 + 1..to.epoch.0 {
                self.record_stream_end(TxnStreamId { writer_slot, epoch: Epoch(epoch) }, Seq(0));
            }
            first = 1;
        }
        let holes = first..to.seq.0 + u64::from(!applied);
        for seq in holes {
            self.record_decision(TxnId { writer_slot, epoch: to.epoch, seq: Seq(seq) }, TxnOutcome::Abort);
        }
    }

    fn record_stream_end(&mut self, stream: TxnStreamId, at: Seq) {
        let end = self.ends.entry(stream).or_insert(at);
        *end = (*end).min(at);
        let first = TxnId { writer_slot: stream.writer_slot, epoch: stream.epoch, seq: Seq(end.0 + 1) };
        let last = TxnId { writer_slot: stream.writer_slot, epoch: stream.epoch, seq: Seq(u64::MAX) };
        let beyond = self.decisions.range(first..=last).find(|(_, outcome)| **outcome == TxnOutcome::Commit);
        assert!(
            beyond.is_none(),
            "{stream:?} ended at {}, but a later transaction committed: {beyond:?}",
            at.0
        );
    }

    // ---- snapshots ----

    /// Returns the version of a key that a snapshot must see, according to all decisions.
    fn visible_version(&self, key: &Key, at: &VersionVector) -> Option<(KeyVersion, &Option<Bytes>)> {
        let slots = self.versions.get(key)?.iter().rev();
        let (height, (txn, value)) = slots.into_iter().find(|(_, (txn, _))| at.sees(*txn))?;
        Some((KeyVersion { height: *height, txn: *txn }, value))
    }
    /// Asserts that a session's snapshot read returned the correct value.
    pub(crate) fn check_value(&self, key: &Key, at: &VersionVector, read: Option<&Bytes>) {
        let expected = self.visible_version(key, at).and_then(|(_, value)| value.as_ref());
        assert_eq!(read, expected, "the snapshot {at} of {key:?}");
    }
    /// Returns whether a snapshot sees a marker for the key's table or index.
    fn is_dead(&self, key: &Key, at: &VersionVector) -> bool {
        let mut prefixes = [4, 6].into_iter().filter_map(|length| key.get(..length));
        prefixes.any(|prefix| self.visible_version(&marker_key(prefix), at).is_some())
    }
    /// Asserts that a snapshot read returned the correct version.
    pub(crate) fn check_read(&self, key: &Key, at: &VersionVector, read: Option<&RowVersion>) {
        let expected = self.visible_version(key, at);
        let same = read_matches_expected_version(expected, read, self.purging)
            || read.is_none() && self.is_dead(key, at);
        assert!(same, "the snapshot {at} of {key:?} is {expected:?}, but {read:?} was read");
    }
    /// Asserts that a full scan of a snapshot returned the correct versions.
    pub(crate) fn check_scan(&self, rows: &[(Key, RowVersion)], at: &VersionVector) {
        let rows: BTreeMap<&Key, &RowVersion> = rows.iter().map(|(key, version)| (key, version)).collect();
        for key in self.versions.keys() {
            self.check_read(key, at, rows.get(key).copied());
        }
    }
    /// Asserts that a block of rows from a storage node contains the correct versions.
    pub(crate) fn check_block(&self, block: &RowBlock, node: usize) {
        let is_before_end = |key: &&Key| block.end.as_ref().is_none_or(|end| *key < end);
        let rows = block.rows.to_vec();
        let mut rows = rows.iter().map(|row| (&row.key, &row.versions[0])).peekable();
        for key in self.versions.range(block.start.clone()..).map(|(key, _)| key).take_while(is_before_end) {
            let row = rows.next_if(|(have, _)| *have == key).map(|(_, version)| version);
            let expected = self.visible_version(key, &block.at);
            let same = read_matches_expected_version(expected, row, block.purged)
                || row.is_none() && self.is_dead(key, &block.at);
            assert!(same, "{key:?} at {} is {expected:?}, but node {node} has {row:?}", block.at);
        }
        assert!(rows.next().is_none(), "node {node} has rows that were never written");
    }

    /// Asserts that no commit within a proposal's `deps` has replaced one of its bases. The storage nodes
    /// test only later commits.
    pub(crate) fn check_proposed_bases(&self, Proposal { writes, checks, deps, .. }: &Proposal) {
        let writes = writes.iter().map(|write| (&write.key, write.base));
        for (key, base) in writes.chain(checks.iter().map(|check| (&check.key, check.base))) {
            let visible = self.visible_version(key, deps);
            if is_parent_check(base) {
                assert!(matches!(visible, Some((_, Some(_)))), "the parent {key:?} does not exist at {deps}");
                continue;
            }
            let Some((newest, Some(_))) = visible else { continue };
            assert_eq!(base, Some(newest), "the base of {key:?} is not the newest version at {deps}");
        }
    }

    // ---- final checks ----

    /// Asserts that every committed write directly follows the version that it claims to replace.
    pub(crate) fn check_base_versions(&self) {
        for (txn, _) in self.decisions.iter().filter(|(_, outcome)| **outcome == TxnOutcome::Commit) {
            let Some(body) = self.bodies.get(txn) else { continue };
            for write in &body.writes {
                let before = self.versions[&write.key].range(..write.height()).next_back();
                let is_valid = match write.base.filter(|_| !is_purge_floor_version(write.base)) {
                    Some(base) => before
                        .is_some_and(|(height, (by, _))| KeyVersion { height: *height, txn: *by } == base),
                    None => before.is_none_or(|(_, (by, value))| value.is_none() && body.deps.sees(*by)),
                };
                assert!(
                    is_valid,
                    "{txn} is based on {:?} of {:?}, but follows {before:?}",
                    write.base, write.key
                );
            }
        }
    }
    pub(crate) fn committed(&self) -> impl Iterator<Item = &SharedTxn> + Clone {
        let committed = self.decisions.iter().filter(|(_, outcome)| **outcome == TxnOutcome::Commit);
        committed.filter_map(|(txn, _)| self.bodies.get(txn))
    }
    /// Asserts that a replica can apply the binary log, and that it ends with the volume's rows.
    pub(crate) fn check_binary_log(&self, rows: &BTreeMap<Key, RowVersion>) {
        let mut replica = self.initial_replica.clone();
        self.log_events.replay(&mut replica);
        assert_eq!(
            replica,
            ReplicaRows::of_volume(rows, &self.workload),
            "the binary log leads to other rows"
        );
    }
    /// Asserts that no row was deleted while a transaction that the deletion had not seen referenced it.
    pub(crate) fn check_no_orphan_rows(&self, rows: &BTreeMap<Key, RowVersion>) {
        let writes = |txn: &SharedTxn, key: &Key| txn.writes.iter().any(|write| write.key == *key);
        let mut checked: BTreeMap<&Key, Vec<(&SharedTxn, &ReadCheck)>> = BTreeMap::new();
        for txn in self.committed() {
            for check in txn.checks.iter().filter(|check| !writes(txn, &check.key)) {
                checked.entry(&check.key).or_default().push((txn, check));
            }
        }
        for txn in self.committed() {
            for write in &txn.writes {
                let sealed = txn.checks.iter().any(|check| check.key == write.key);
                let mut children = checked.get(&write.key).into_iter().flatten();
                let is_older = |child: &SharedTxn, check: &ReadCheck| match is_parent_check(check.base) {
                    true => !child.deps.sees(txn.id),
                    false => check.height() < write.height(),
                };
                let orphan = children
                    .find(|(child, check)| sealed && is_older(child, check) && !txn.deps.sees(child.id))
                    .map(|(child, _)| child.id);
                assert!(orphan.is_none(), "{} has deleted {:?} and not seen {orphan:?}", txn.id, write.key);
            }
        }
        let exists = |key: &Key| rows.get(key).is_some_and(|version| version.value.is_some());
        let orphan =
            rows.keys().find(|key| exists(key) && parent_key(key).is_some_and(|parent| !exists(&parent)));
        assert!(orphan.is_none(), "{orphan:?} has no parent");
    }
    /// Asserts that a transaction was rejected as stale only if one of its keys really had a newer version.
    /// Transactions that the row store could not have applied anyway are exempt.
    pub(crate) fn check_stale_rejections(&self) {
        // Count only versions written by other transactions, because this transaction may have committed
        // despite one node's rejection.
        let replaced = |key: &Key, base: Option<KeyVersion>, body: &SharedTxn| {
            let mut others =
                self.versions.get(key).into_iter().flatten().filter(|(_, (by, _))| *by != body.id);
            others.any(|(height, (by, _))| match is_purge_floor_version(base) {
                true => !body.deps.sees(*by),
                false => Some(*height) > base.map(|base| base.height),
            })
        };
        let bodies = self.stale.iter().filter_map(|txn| self.bodies.get(txn));
        for body in bodies.filter(|body| storable::are_storable(&body.writes)) {
            let seals = |write: &Write| body.checks.iter().any(|check| check.key == write.key);
            // A node also rejects a seal or a read range if it lacks the records of some unseen commits.
            let overtaken = body.writes.iter().any(seals)
                || !ReadRanges::of(&body.checks).is_empty()
                || body.writes.iter().any(|write| replaced(&write.key, write.base, body))
                || body.checks.iter().any(|check| replaced(&check.key, check.base, body))
                || !body.deps.covers(&self.purged);
            assert!(overtaken, "{} was rejected as stale, but no version is newer than its bases", body.id);
        }
    }
    /// Returns whether this incarnation of an instance has acknowledged a list append that began at `since`
    /// or later.
    pub(crate) fn has_committed_since(&self, run: u64, since: u64) -> bool {
        let acknowledged = |txn: &Transaction| {
            let mut actions = txn.operations.iter().map(|operation| &operation.action);
            txn.outcome == consistency_checker::ClientOutcome::Committed
                && actions.any(|action| matches!(action, ListAction::Append { .. }))
        };
        let recent = self.history.transactions.iter().rev().take_while(|txn| txn.began >= since);
        recent.into_iter().any(|txn| txn.instance == run as usize && acknowledged(txn))
    }
    /// Returns the number of committed transactions that wrote something.
    pub(crate) fn committed_write_count(&self) -> u64 {
        self.decisions.values().filter(|outcome| **outcome == TxnOutcome::Commit).count() as u64
    }
}

/// Returns whether a read found the expected version. With purging, a missing row is equivalent to a
/// tombstone.
fn read_matches_expected_version(
    expected: Option<(KeyVersion, &Option<Bytes>)>,
    read: Option<&RowVersion>,
    purging: bool,
) -> bool {
    let purged = purging && read.is_none() && expected.is_some_and(|(_, value)| value.is_none());
    purged || expected == read.map(|read| (read.ver, &read.value))
}

impl std::ops::AddAssign for SimReport {
    fn add_assign(&mut self, other: SimReport) {
        self.committed += other.committed;
        self.conflicts += other.conflicts;
        self.deadlocks += other.deadlocks;
        self.read_only += other.read_only;
        self.unavailable += other.unavailable;
        self.unknown += other.unknown;
        self.fetches += other.fetches;
        self.written += other.written;
        self.writer_slots_acquired += other.writer_slots_acquired;
        self.faults += other.faults;
        self.readmitted += other.readmitted;
        self.ballots += other.ballots;
        self.checkpoints += other.checkpoints;
        self.schema_changes += other.schema_changes;
        self.schema_rollbacks += other.schema_rollbacks;
        self.ranges_validated += other.ranges_validated;
        self.purged += other.purged;
        self.increments += other.increments;
        self.merged += other.merged;
        self.rejected += other.rejected;
        self.relayed += other.relayed;
        self.messages += other.messages;
        self.recovery_ms = self.recovery_ms.max(other.recovery_ms);
    }
}
