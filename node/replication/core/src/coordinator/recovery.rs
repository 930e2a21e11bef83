//! Recovery of an undecided transaction by Paxos ballots (RFC 1, section 3). Any node may start one at any
//! time.
//!
//! A *view* is the set of promises from a quorum of storage nodes. It forces COMMIT in two cases: its highest
//! accepted value is COMMIT, or it has no accepted value and the nodes outside the view could complete a fast
//! commit. Otherwise the outcome is ABORT.
//!
//! In the second case, conflicts are resolved first (the RFC's rule CONFLICT-FIRST). Before COMMIT is
//! proposed, every transaction in the view whose write intent conflicts with this transaction's writes is
//! recovered, and its ABORT is delivered.

use std::collections::BTreeMap;

use super::{Coordinator, CoordinatorAction, Millis, NodeSet, PROMISE_GRACE_MS, RESEND_MS, iter_nodes};
use crate::ids::{Ballot, StorageId, TxnId, TxnOutcome};
use crate::injected_bugs::{self, InjectedBug};
use crate::invariants::assert_invariant;
use crate::quorum::Quorum;
use crate::txn::SharedTxn;
use crate::wire::{Promise, Request};

pub(super) struct TxnRecovery {
    body: Option<SharedTxn>,
    /// Whether every node that sent a promise had the transaction body. Only then are their lists of
    /// conflicting write intents complete.
    body_sent: bool,
    phase: RecoveryPhase,
    /// Whether another recovery or a writer slot acquisition is waiting for the outcome, so that this
    /// recovery must not be cancelled.
    pub(super) required: bool,
    tries: u32,
    /// When the last attempt began.
    began: Millis,
}

enum RecoveryPhase {
    /// Waiting, in case the transaction is decided without recovery.
    Wait { until: Millis },
    /// Paxos phase 1: collecting promises.
    Prepare { ballot: Ballot, promises: BTreeMap<StorageId, Promise>, since: Millis, sent: Millis },
    /// The promises require the outcome COMMIT, but these conflicting transactions must be decided first.
    Conflicts { ballot: Ballot, on: Vec<TxnId> },
    /// Paxos phase 2: proposing the value. `blocked` lists the transactions whose write intents block it on
    /// some node.
    Accept { ballot: Ballot, value: TxnOutcome, accepted: NodeSet, blocked: Vec<TxnId>, sent: Millis },
}

impl TxnRecovery {
    pub(super) fn describe(&self) -> String {
        match &self.phase {
            RecoveryPhase::Wait { until } => format!("waiting until {until}"),
            RecoveryPhase::Prepare { ballot, promises, .. } => {
                format!("{} promises at {ballot:?}", promises.len())
            }
            RecoveryPhase::Conflicts { on, .. } => format!("waiting for conflicting transactions {on:?}"),
            RecoveryPhase::Accept { ballot, value, accepted, .. } => {
                format!("{value:?} at {ballot:?}: {accepted:?}")
            }
        }
    }
    /// Asserts that Paxos allows proposing `value` in `ballot`.
    fn assert_may_propose(&self, txn: TxnId, ballot: Ballot, value: TxnOutcome, quorum: Quorum) {
        let (prepared, may_abort) = match &self.phase {
            RecoveryPhase::Prepare { ballot, promises, .. } if promises.len() >= quorum.write() => {
                let non_accepts = promises.values().filter(|promise| promise.vote != Some(true)).count();
                let may_abort = match promises.values().filter_map(|promise| promise.accepted).max() {
                    Some((_, accepted)) => accepted == TxnOutcome::Abort,
                    None => non_accepts + quorum.fast() > quorum.nodes(),
                };
                (Some(*ballot), may_abort)
            }
            RecoveryPhase::Conflicts { ballot, on } if on.is_empty() => (Some(*ballot), false),
            _ => (None, false),
        };
        assert_invariant!(
            prepared == Some(ballot),
            "a ballot proposes one value, after the promises of a write quorum: {txn}, {}",
            self.describe()
        );
        assert_invariant!(
            value == TxnOutcome::Commit || may_abort,
            "recovery never aborts a transaction that may have committed: {txn}, {}",
            self.describe()
        );
    }
    /// Returns the outstanding request, for retransmission or for a node that has just connected.
    pub(super) fn request(&self, txn: TxnId) -> Option<Request> {
        match &self.phase {
            RecoveryPhase::Wait { .. } | RecoveryPhase::Conflicts { .. } => None,
            RecoveryPhase::Prepare { ballot, .. } => {
                Some(Request::Prepare { txn, ballot: *ballot, body: self.body.clone() })
            }
            RecoveryPhase::Accept { ballot, value, .. } => {
                Some(Request::Accept { txn, ballot: *ballot, value: *value, body: self.body.clone() })
            }
        }
    }
}

impl Coordinator {
    pub(super) fn start_recovery(&mut self, txn: TxnId, body: Option<SharedTxn>, delay: Millis) {
        if let Some(recovery) = self.recoveries.get_mut(&txn) {
            if recovery.body.is_none() {
                recovery.body = body;
            }
            // Shorten the initial wait, because the writer may have failed since. A backoff between attempts
            // is never shortened.
            if let (RecoveryPhase::Wait { until }, 0) = (&mut recovery.phase, recovery.tries) {
                *until = (*until).min(self.now + delay);
            }
            return;
        }
        let phase = RecoveryPhase::Wait { until: self.now + delay };
        self.recoveries.insert(
            txn,
            TxnRecovery { body, body_sent: false, phase, required: false, tries: 0, began: self.now },
        );
        if delay == 0 {
            self.send_prepare(txn);
        }
    }

    fn require_recovery(&mut self, txn: &SharedTxn, delay: Millis) {
        self.start_recovery(txn.id, Some(txn.clone()), delay);
        if let Some(recovery) = self.recoveries.get_mut(&txn.id) {
            recovery.required = true;
        }
    }

    /// Starts recovering a transaction with the Paxos promises that were already collected while fencing its
    /// epoch.
    pub(super) fn start_recovery_from_fence(
        &mut self,
        txn: TxnId,
        ballot: Ballot,
        promises: BTreeMap<StorageId, Promise>,
    ) {
        let body = promises.values().find_map(|promise| promise.body.clone());
        // A node that lacks the transaction body could neither report conflicting write intents nor reserve
        // the transaction's keys. If the votes then required COMMIT, they could also require it for a
        // conflicting transaction, and the two would block each other forever.
        let body_sent = promises.values().all(|promise| promise.body.is_some());
        let phase = RecoveryPhase::Prepare { ballot, promises, since: 0, sent: self.now };
        self.recoveries
            .insert(txn, TxnRecovery { body, body_sent, phase, required: true, tries: 0, began: self.now });
        self.evaluate_promises(txn);
    }

    fn send_prepare(&mut self, txn: TxnId) {
        let ballot = self.next_ballot();
        let now = self.now;
        let Some(recovery) = self.recoveries.get_mut(&txn) else { return };
        recovery.phase = RecoveryPhase::Prepare { ballot, promises: BTreeMap::new(), since: now, sent: now };
        recovery.body_sent = recovery.body.is_some();
        recovery.tries += 1;
        recovery.began = now;
        self.out.push(CoordinatorAction::Broadcast(Request::Prepare {
            txn,
            ballot,
            body: recovery.body.clone(),
        }));
    }

    /// Restarts all active recoveries after a storage node's disk was replaced, because the replies counted
    /// so far may include the old disk's.
    pub(super) fn restart_recoveries(&mut self) {
        let asked = |recovery: &TxnRecovery| !matches!(recovery.phase, RecoveryPhase::Wait { .. });
        let all: Vec<TxnId> =
            self.recoveries.iter().filter(|(_, recovery)| asked(recovery)).map(|(txn, _)| *txn).collect();
        for txn in all {
            self.send_prepare(txn);
        }
    }

    /// Schedules a retry with a higher ballot after a random delay.
    fn back_off(&mut self, txn: TxnId) {
        let Some(recovery) = self.recoveries.get(&txn) else { return };
        let (tries, began) = (recovery.tries, recovery.began);
        let until = self.now + self.recovery_backoff(tries, began);
        if let Some(recovery) = self.recoveries.get_mut(&txn) {
            recovery.phase = RecoveryPhase::Wait { until };
        }
    }

    pub(super) fn on_promise(&mut self, node: StorageId, promise: Promise) {
        let txn = promise.txn;
        let Some(recovery) = self.recoveries.get_mut(&txn) else { return };
        let RecoveryPhase::Prepare { ballot, promises, .. } = &mut recovery.phase else { return };
        if *ballot != promise.ballot {
            return;
        }
        if recovery.body.is_none() {
            recovery.body = promise.body.clone();
        }
        promises.insert(node, promise);
        self.evaluate_promises(txn);
    }

    fn evaluate_promises(&mut self, txn: TxnId) {
        let Some(recovery) = self.recoveries.get(&txn) else { return };
        let RecoveryPhase::Prepare { ballot, promises, since, .. } = &recovery.phase else { return };
        let ballot = *ballot;
        let complete = iter_nodes(self.up).all(|node| promises.contains_key(&node));
        let waited = self.now.saturating_sub(*since) >= PROMISE_GRACE_MS;
        if promises.len() < self.quorum.write() || !(complete || waited) {
            return;
        }
        let Some((value, mut first)) = self.choose_value(recovery, promises) else {
            return self.send_prepare(txn);
        };
        first.retain(|holder| !self.resolved.contains_key(&holder.id));
        if first.is_empty() {
            return self.send_accept(txn, ballot, value);
        }
        // The promises of two different quorums can require COMMIT for each of two conflicting transactions,
        // which then wait for each other. A single quorum cannot require both. So on such a cycle both
        // recoveries restart, and a later attempt includes all responding nodes.
        let cycle = first.iter().any(|holder| self.waits_for(holder.id, txn));
        if let (false, Some(recovery)) = (cycle, self.recoveries.get_mut(&txn)) {
            recovery.phase =
                RecoveryPhase::Conflicts { ballot, on: first.iter().map(|holder| holder.id).collect() };
            recovery.required = true;
        } else {
            self.back_off(txn);
            first.iter().for_each(|holder| self.back_off(holder.id));
        }
        for holder in first {
            self.require_recovery(&holder, 0);
        }
    }

    fn waits_for(&self, waiting: TxnId, target: TxnId) -> bool {
        let phase = self.recoveries.get(&waiting).map(|recovery| &recovery.phase);
        let Some(RecoveryPhase::Conflicts { on, .. }) = phase else { return false };
        on.contains(&target) || on.iter().any(|next| *next != waiting && self.waits_for(*next, target))
    }

    /// Returns the outcome to propose, and the conflicting transactions to decide first. Returns `None` if
    /// the prepare request was sent without the transaction body and must be repeated with it.
    fn choose_value(
        &self,
        recovery: &TxnRecovery,
        promises: &BTreeMap<StorageId, Promise>,
    ) -> Option<(TxnOutcome, Vec<SharedTxn>)> {
        if let Some((_, value)) = promises.values().filter_map(|promise| promise.accepted).max() {
            return Some((value, Vec::new()));
        }
        let accepts = promises.values().filter(|promise| promise.vote == Some(true)).count();
        let must_commit = self.quorum.must_commit(promises.len(), accepts);
        if !must_commit || injected_bugs::is_injected(InjectedBug::SkipMustCommit) {
            return Some((TxnOutcome::Abort, Vec::new()));
        }
        if !recovery.body_sent {
            return None;
        }
        let mut holders: Vec<SharedTxn> = Vec::new();
        for holder in promises.values().flat_map(|promise| &promise.holders) {
            if !holders.iter().any(|have| have.id == holder.id) {
                holders.push(holder.clone());
            }
        }
        Some((TxnOutcome::Commit, holders))
    }

    fn send_accept(&mut self, txn: TxnId, ballot: Ballot, value: TxnOutcome) {
        let now = self.now;
        let Some(recovery) = self.recoveries.get_mut(&txn) else { return };
        recovery.assert_may_propose(txn, ballot, value, self.quorum);
        let body = recovery.body.clone();
        if value == TxnOutcome::Commit && body.is_none() {
            // Proposing COMMIT needs the transaction body. Some node accepted COMMIT and therefore has it, so
            // retry until that node responds.
            return self.back_off(txn);
        }
        let (accepted, blocked) = (NodeSet::default(), Vec::new());
        recovery.phase = RecoveryPhase::Accept { ballot, value, accepted, blocked, sent: now };
        self.out.push(CoordinatorAction::Broadcast(Request::Accept { txn, ballot, value, body }));
    }

    pub(super) fn on_recovery_accepted(&mut self, node: StorageId, txn: TxnId, at: Ballot, of: TxnOutcome) {
        let quorum = self.quorum.write();
        let Some(recovery) = self.recoveries.get_mut(&txn) else { return };
        let RecoveryPhase::Accept { ballot, value, accepted, .. } = &mut recovery.phase else { return };
        if *ballot != at || *value != of {
            return;
        }
        accepted.add(node);
        if accepted.len() >= quorum {
            self.finish_recovery(txn, of);
        }
    }

    pub(super) fn on_recovery_nack(&mut self, txn: TxnId, at: Ballot) {
        let Some(recovery) = self.recoveries.get(&txn) else { return };
        let current = match &recovery.phase {
            RecoveryPhase::Prepare { ballot, .. } | RecoveryPhase::Accept { ballot, .. } => *ballot == at,
            RecoveryPhase::Wait { .. } | RecoveryPhase::Conflicts { .. } => false,
        };
        if current {
            self.back_off(txn);
        }
    }

    pub(super) fn on_recovery_blocked(&mut self, txn: TxnId, at: Ballot, by: Vec<SharedTxn>) {
        let Some(recovery) = self.recoveries.get_mut(&txn) else { return };
        let RecoveryPhase::Accept { ballot, blocked, .. } = &mut recovery.phase else { return };
        if *ballot != at {
            return;
        }
        blocked.extend(by.iter().map(|holder| holder.id));
        for holder in by {
            if let Some(outcome) = self.resolved.get(&holder.id).copied() {
                let decision = Request::Decide { txn: holder.id, outcome, body: Some(holder) };
                self.out.push(CoordinatorAction::Broadcast(decision));
            } else {
                self.require_recovery(&holder, PROMISE_GRACE_MS);
            }
        }
    }

    /// Ends the recovery of a transaction whose outcome was decided long ago and forgotten. It has no write
    /// intents left, but it may have committed, so the recoveries that waited for it must collect new
    /// promises.
    pub(super) fn on_outcome_forgotten(&mut self, txn: TxnId) {
        if self.recoveries.remove(&txn).is_some() {
            self.unblock_recoveries(txn, TxnOutcome::Commit);
            self.on_fenced_txn_resolved(txn, None);
        }
    }

    pub(super) fn finish_recovery(&mut self, txn: TxnId, outcome: TxnOutcome) {
        let Some(recovery) = self.recoveries.remove(&txn) else { return };
        self.remember_outcome(txn, outcome);
        self.out.push(CoordinatorAction::Broadcast(Request::Decide {
            txn,
            outcome,
            body: recovery.body.clone(),
        }));
        self.out.push(CoordinatorAction::Resolved(txn, outcome));
        if self.open.contains_key(&txn) {
            self.decide_own_txn(txn, outcome);
        }
        self.unblock_recoveries(txn, outcome);
        self.on_fenced_txn_resolved(txn, recovery.body.map(|body| (outcome, body)));
    }

    /// Resumes the recoveries that waited for `txn`, whose decision has been broadcast.
    pub(super) fn unblock_recoveries(&mut self, txn: TxnId, outcome: TxnOutcome) {
        let waiting: Vec<TxnId> = self
            .recoveries
            .iter()
            .filter(|(_, recovery)| matches!(&recovery.phase, RecoveryPhase::Conflicts { on, .. } if on.contains(&txn)))
            .map(|(id, _)| *id)
            .collect();
        for id in waiting {
            let Some(recovery) = self.recoveries.get_mut(&id) else { continue };
            let RecoveryPhase::Conflicts { ballot, on } = &mut recovery.phase else { continue };
            let ballot = *ballot;
            on.retain(|other| *other != txn);
            let clear = on.is_empty();
            // If `txn` committed, it may have written the same key version as the waiting transaction. Only
            // new promises can show that.
            if outcome == TxnOutcome::Commit {
                self.send_prepare(id);
            } else if clear {
                self.send_accept(id, ballot, TxnOutcome::Commit);
            }
        }
        for (id, recovery) in &mut self.recoveries {
            let RecoveryPhase::Accept { blocked, .. } = &mut recovery.phase else { continue };
            let before = blocked.len();
            blocked.retain(|other| *other != txn);
            if blocked.len() < before {
                self.out.extend(recovery.request(*id).map(CoordinatorAction::Broadcast));
            }
        }
    }

    pub(super) fn poll_recoveries(&mut self) {
        let now = self.now;
        let due: Vec<TxnId> = self.recoveries.keys().copied().collect();
        for txn in due {
            let Some(recovery) = self.recoveries.get_mut(&txn) else { continue };
            match &mut recovery.phase {
                RecoveryPhase::Wait { until } if *until <= now => self.send_prepare(txn),
                RecoveryPhase::Prepare { sent, .. } | RecoveryPhase::Accept { sent, .. }
                    if now.saturating_sub(*sent) >= RESEND_MS =>
                {
                    *sent = now;
                    self.out.extend(recovery.request(txn).map(CoordinatorAction::Broadcast));
                }
                RecoveryPhase::Prepare { .. } => self.evaluate_promises(txn),
                RecoveryPhase::Wait { .. }
                | RecoveryPhase::Conflicts { .. }
                | RecoveryPhase::Accept { .. } => {}
            }
        }
    }
}
