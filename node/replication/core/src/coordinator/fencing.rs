//! Acquiring a writer slot (RFC 1, section 3): fence its older epochs, resolve their undecided
//! transactions, and close them.
//!
//! ```text
//! Fence ─ Q promises ─▶ Resolve every listed transaction ─▶ Activate ─ Q accepted ─▶ Activated: acquired
//! ```
//!
//! Invariants: each ballot has one set of promises and one list. Nothing is proposed before the epoch closure
//! is chosen. The list includes aborted transactions.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Coordinator, CoordinatorAction, LEASED_RETRY_MS, Millis, NodeSet, PROMISE_GRACE_MS, RESEND_MS, iter_nodes,
};
use crate::acceptor::{is_aborted_by_closure, opened_stream};
use crate::apply_order::OVER;
use crate::ids::{Ballot, Epoch, Incarnation, Seq, StorageId, TxnId, TxnOutcome, WriterSlot};
use crate::invariants::debug_assert_invariant;
use crate::txn::SharedTxn;
use crate::wire::{EpochClosure, FencedTxn, Promise, Request};

/// Identifies the attempt to acquire a writer slot that a reply belongs to.
type FenceId = (WriterSlot, Epoch, Ballot);

pub(super) struct FenceAttempt {
    writer_slot: WriterSlot,
    epoch: Epoch,
    ballot: Ballot,
    since: Millis,
    sent: Millis,
    /// When the fence request was last resent to the nodes that refused it because of the current writer's
    /// lease.
    leased_asked_at: Millis,
    tries: u32,
    /// Nodes that granted this epoch to a competing instance. The attempt continues with the other nodes.
    refused: NodeSet,
    phase: FencePhase,
}

/// One storage node's report on the writer slot's older epochs.
pub(super) struct FenceReport {
    pub(super) settled: Vec<(Epoch, Seq)>,
    pub(super) older: BTreeMap<TxnId, FencedTxn>,
    pub(super) closures: Vec<EpochClosure>,
}

enum FencePhase {
    Wait {
        until: Millis,
    },
    /// Collecting the storage nodes' reports on the older epochs. `leased` holds the nodes that refuse for
    /// now because of the current writer's lease.
    Fence {
        reports: BTreeMap<StorageId, FenceReport>,
        leased: NodeSet,
    },
    Resolve {
        closure: EpochClosure,
        waiting: BTreeSet<TxnId>,
    },
    Activate {
        closure: EpochClosure,
        accepted: NodeSet,
    },
}

impl FenceAttempt {
    pub(super) fn describe(&self) -> String {
        let phase = match &self.phase {
            FencePhase::Wait { until } => format!("backing off until {until}"),
            FencePhase::Fence { reports, leased } => {
                format!(
                    "{} storage nodes have responded; {} of them are waiting for the current writer's lease to expire",
                    reports.len(),
                    leased.len()
                )
            }
            FencePhase::Resolve { waiting, .. } => format!("resolving {waiting:?}"),
            FencePhase::Activate { accepted, .. } => {
                format!("storage nodes {accepted:?} have agreed on the previous writer's last transaction")
            }
        };
        format!(
            "becoming writer number {} with epoch {} (election round {:?}): {phase}",
            self.writer_slot.0, self.epoch.0, self.ballot
        )
    }
    pub(super) fn request(&self, incarnation: Incarnation) -> Option<Request> {
        match &self.phase {
            FencePhase::Wait { .. } | FencePhase::Resolve { .. } => None,
            FencePhase::Fence { .. } => Some(Request::Fence {
                writer_slot: self.writer_slot,
                epoch: self.epoch,
                incarnation,
                ballot: self.ballot,
            }),
            FencePhase::Activate { closure, .. } => Some(Request::Activate(closure.clone())),
        }
    }
}

impl Coordinator {
    /// Starts acquiring the writer slot. `epoch` must be above every epoch known to be granted.
    pub(crate) fn acquire_writer_slot(&mut self, writer_slot: WriterSlot, epoch: Epoch) {
        self.start_fence(writer_slot, epoch, 0, NodeSet::default());
    }

    fn start_fence(&mut self, writer_slot: WriterSlot, epoch: Epoch, tries: u32, refused: NodeSet) {
        let (now, ballot) = (self.now, self.next_ballot());
        let phase = FencePhase::Fence { reports: BTreeMap::new(), leased: NodeSet::default() };
        self.fencing = Some(FenceAttempt {
            writer_slot,
            epoch,
            ballot,
            since: now,
            sent: now,
            leased_asked_at: now,
            tries,
            refused,
            phase,
        });
        self.out.push(CoordinatorAction::Broadcast(Request::Fence {
            writer_slot,
            epoch,
            incarnation: self.incarnation,
            ballot,
        }));
    }

    pub(super) fn retry_fence(&mut self) {
        let Some(fencing) = &self.fencing else { return };
        let (writer_slot, epoch, tries, refused) =
            (fencing.writer_slot, fencing.epoch, fencing.tries + 1, fencing.refused);
        self.start_fence(writer_slot, epoch, tries, refused);
    }

    fn current_fence(&mut self, fence: FenceId) -> Option<&mut FenceAttempt> {
        self.fencing.as_mut().filter(|fencing| (fencing.writer_slot, fencing.epoch, fencing.ballot) == fence)
    }

    pub(super) fn on_fence_ok(&mut self, node: StorageId, fence: FenceId, report: FenceReport) {
        let Some(fencing) = self.current_fence(fence) else { return };
        let FencePhase::Fence { reports, leased } = &mut fencing.phase else { return };
        reports.insert(node, report);
        leased.remove(node);
        self.evaluate_fence_reports();
    }

    /// Handles a node that refuses the fence because the current writer's lease is still valid. The fence is
    /// retried soon, or abandoned if every node refuses for this reason.
    pub(super) fn on_fence_leased(&mut self, node: StorageId, fence: FenceId) {
        let up = self.up;
        let Some(fencing) = self.current_fence(fence) else { return };
        let others = up.difference(fencing.refused);
        let FencePhase::Fence { reports, leased } = &mut fencing.phase else { return };
        leased.add(node);
        if reports.is_empty() && others.difference(*leased).len() == 0 {
            let before = Epoch(fencing.epoch.0.saturating_sub(1));
            self.fencing = None;
            return self.out.push(CoordinatorAction::AcquireFailed(before));
        }
        self.evaluate_fence_reports();
    }

    fn evaluate_fence_reports(&mut self) {
        let (up, now, quorum, incarnation) = (self.up, self.now, self.quorum.write(), self.incarnation);
        let Some(fencing) = self.fencing.as_mut() else { return };
        let others = up.difference(fencing.refused);
        let FencePhase::Fence { reports, leased } = &mut fencing.phase else { return };
        let complete = iter_nodes(others).all(|node| reports.contains_key(&node) || leased.contains(node));
        if reports.len() < quorum || !(complete || now.saturating_sub(fencing.since) >= PROMISE_GRACE_MS) {
            return;
        }
        let reports = std::mem::take(reports);
        let mut closure = EpochClosure {
            writer_slot: fencing.writer_slot,
            epoch: fencing.epoch,
            incarnation,
            ballot: fencing.ballot,
            settled: max_settled_seq_per_epoch(&reports),
            listed: Vec::new(),
            bodies: Vec::new(),
        };
        let mut waiting = BTreeSet::new();
        let mut views = Vec::new();
        for (txn, view) in listed(&reports, &closure) {
            match view {
                ReportedTxn::Decided(outcome, body) => {
                    closure.listed.push((txn, outcome));
                    closure.bodies.extend(body);
                }
                ReportedTxn::Undecided(promises) => {
                    waiting.insert(txn);
                    views.push((txn, promises));
                }
            }
        }
        let ballot = fencing.ballot;
        fencing.phase = FencePhase::Resolve { closure, waiting };
        for (txn, promises) in views {
            self.start_recovery_from_fence(txn, ballot, promises);
        }
        self.close_epochs_if_resolved();
    }

    /// Adds a recovered transaction to the epoch closure, the final list of the older epochs' transactions.
    /// `decided` is `None` if the transaction's body is unknown, or if it was decided so long ago that its
    /// outcome is forgotten.
    pub(super) fn on_fenced_txn_resolved(&mut self, txn: TxnId, decided: Option<(TxnOutcome, SharedTxn)>) {
        let outcome = self.resolved.get(&txn).copied();
        let Some(FenceAttempt { phase: FencePhase::Resolve { closure, waiting }, .. }) =
            self.fencing.as_mut()
        else {
            return;
        };
        if !waiting.remove(&txn) {
            return;
        }
        match (decided, outcome) {
            (Some((outcome, body)), _) => {
                closure.listed.push((txn, outcome));
                closure.bodies.extend((outcome == TxnOutcome::Commit).then_some(body));
            }
            (None, Some(outcome)) => closure.listed.push((txn, outcome)),
            // A node decided the transaction long ago and has forgotten its outcome. Fence again: the new
            // reports will show that the transaction needs no recovery.
            (None, None) => return self.retry_fence(),
        }
        self.close_epochs_if_resolved();
    }

    fn close_epochs_if_resolved(&mut self) {
        let now = self.now;
        let Some(fencing) = self.fencing.as_mut() else { return };
        let FencePhase::Resolve { closure, waiting } = &mut fencing.phase else { return };
        if !waiting.is_empty() {
            return;
        }
        closure.listed.sort();
        debug_assert_invariant!(
            closure.listed.is_sorted_by(|(earlier, _), (later, _)| earlier < later),
            "an epoch closure has one outcome for each transaction: {:?}",
            closure.listed
        );
        let closure = closure.clone();
        self.out.push(CoordinatorAction::Broadcast(Request::Activate(closure.clone())));
        fencing.sent = now;
        fencing.phase = FencePhase::Activate { closure, accepted: NodeSet::default() };
    }

    pub(super) fn on_activate_ok(&mut self, node: StorageId, fence: FenceId) {
        let quorum = self.quorum.write();
        let Some(fencing) = self.current_fence(fence) else { return };
        let FencePhase::Activate { closure, accepted } = &mut fencing.phase else { return };
        accepted.add(node);
        if accepted.len() < quorum {
            return;
        }
        let closure = closure.clone();
        self.fencing = None;
        self.next = Seq(1);
        self.out.push(CoordinatorAction::Broadcast(Request::Activated(closure.clone())));
        self.out.push(CoordinatorAction::WriterSlotAcquired(opened_stream(&closure)));
        self.closure = Some(closure);
    }

    /// Handles a rejected fence or epoch closure. `granted` is the highest epoch that the node is known to
    /// have granted.
    pub(super) fn on_fence_nack(&mut self, node: StorageId, fence: FenceId, granted: Epoch) {
        let (up, quorum) = (self.up, self.quorum.write());
        let Some(fencing) = self.current_fence(fence) else { return };
        let epoch = fencing.epoch;
        if granted == epoch {
            fencing.refused.add(node);
        }
        if granted > epoch || up.difference(fencing.refused).len() < quorum {
            self.fencing = None;
            return self.out.push(CoordinatorAction::AcquireFailed(granted.max(epoch)));
        }
        if fencing.refused.contains(node) {
            return self.evaluate_fence_reports();
        }
        let (tries, since) = (fencing.tries, fencing.since);
        let until = self.now + self.recovery_backoff(tries, since);
        if let Some(fencing) = &mut self.fencing {
            fencing.phase = FencePhase::Wait { until };
        }
    }

    pub(super) fn poll_fencing(&mut self) {
        let (now, incarnation) = (self.now, self.incarnation);
        let Some(fencing) = &mut self.fencing else { return };
        match &fencing.phase {
            FencePhase::Wait { until } if *until <= now => self.retry_fence(),
            FencePhase::Fence { .. } | FencePhase::Activate { .. }
                if now.saturating_sub(fencing.sent) >= RESEND_MS =>
            {
                fencing.sent = now;
                self.out.extend(fencing.request(incarnation).map(CoordinatorAction::Broadcast));
            }
            FencePhase::Fence { leased, .. } => {
                let leased = *leased;
                if now.saturating_sub(fencing.leased_asked_at) >= LEASED_RETRY_MS
                    && let Some(request) = fencing.request(incarnation)
                {
                    fencing.leased_asked_at = now;
                    self.out.extend(
                        iter_nodes(leased).map(|node| CoordinatorAction::Send(node, request.clone())),
                    );
                }
                self.evaluate_fence_reports();
            }
            FencePhase::Wait { .. } | FencePhase::Resolve { .. } | FencePhase::Activate { .. } => {}
        }
    }
}

enum ReportedTxn {
    Decided(TxnOutcome, Option<SharedTxn>),
    Undecided(BTreeMap<StorageId, Promise>),
}

/// Returns, for each older epoch, the highest sequence number up to which any reporting node knows all
/// decisions. An epoch that one node reports as completely finished is finished on all.
fn max_settled_seq_per_epoch(reports: &BTreeMap<StorageId, FenceReport>) -> Vec<(Epoch, Seq)> {
    let mut settled: BTreeMap<Epoch, Seq> = BTreeMap::new();
    for (epoch, seq) in reports.values().flat_map(|report| &report.settled) {
        let max_settled_seq_per_epoch = settled.entry(*epoch).or_default();
        *max_settled_seq_per_epoch = (*max_settled_seq_per_epoch).max(*seq);
    }
    let over = settled.iter().rev().find(|(_, seq)| **seq == OVER).map(|(epoch, _)| *epoch);
    settled.into_iter().filter(|(epoch, _)| over.is_none_or(|over| *epoch >= over)).collect()
}

/// Returns the reported transactions of older epochs that the epoch closure must list: those after the
/// position up to which everything is already decided.
fn listed(reports: &BTreeMap<StorageId, FenceReport>, closure: &EpochClosure) -> Vec<(TxnId, ReportedTxn)> {
    let all = reports.values().flat_map(|report| report.older.keys().copied());
    let txns: BTreeSet<TxnId> = all.filter(|txn| is_aborted_by_closure(closure, *txn)).collect();
    let mut listed = Vec::new();
    for txn in txns {
        let mut promises = BTreeMap::new();
        let mut decided = None;
        let mut body = None;
        for (node, report) in reports {
            let own = report.older.get(&txn);
            decided = decided.or(own.and_then(|older| older.decided));
            body = body.or_else(|| own.and_then(|older| older.promise.body.clone()));
            let covered = report
                .closures
                .iter()
                .filter(|other| other.epoch <= closure.epoch && is_aborted_by_closure(other, txn));
            let covered = covered.map(|other| (other.ballot, TxnOutcome::Abort)).max();
            let mut promise =
                own.map_or_else(|| empty_promise(txn, closure.ballot), |older| older.promise.clone());
            promise.accepted = promise.accepted.max(covered);
            promises.insert(*node, promise);
        }
        listed.push(match decided {
            Some(outcome) => (txn, ReportedTxn::Decided(outcome, body)),
            None => (txn, ReportedTxn::Undecided(promises)),
        });
    }
    listed
}

/// Returns the implicit promise of a node that does not know the transaction and has not voted on it.
fn empty_promise(txn: TxnId, ballot: Ballot) -> Promise {
    Promise { txn, ballot, vote: None, accepted: None, body: None, holders: Vec::new() }
}
