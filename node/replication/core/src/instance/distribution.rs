//! Delivers the commits of a shared round through the relay, so that a round's messages grow linearly with the
//! writers (RFC 21).
//!
//! ```text
//! writer ◀─ Votes ───── relay ── RelayedCommit ─▶ every other instance
//! writer ◀─ AppliedBy ─ relay ◀─ Applied ──────── every other instance
//! ```
//!
//! A fast quorum of accepts chooses COMMIT, in any process that counts them. The relay therefore need not wait for the writer.
//! The writer still counts the votes and the lease holders itself, and acknowledges by the same rule. If the relay's
//! report is late, the writer sends the commit to the other instances directly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{InstanceAction, InstanceStateMachine, ReplyHandleTypes};
use crate::ids::{Incarnation, StorageId, TxnId, TxnOutcome, WriterSlot};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::invariants::assert_invariant;
use crate::txn::SharedTxn;
use crate::wire::{InstanceMessage, Reply, Vote, WriterSlotSet};

/// How long the relay waits for the readers, and the writer for the relay. A writer whose client is waiting has
/// taken over before then.
const REPORT_TIMEOUT: Duration = Duration::from_millis(250);

/// Another writer's commit that this instance has distributed.
struct DistributedCommit {
    txn: TxnId,
    writer: Incarnation,
    /// The recipients that hold a read lease.
    readers: Vec<Incarnation>,
    deadline: Duration,
}

/// One of this instance's commits that a relay has distributed.
pub(super) struct DelegatedCommit {
    pub(super) relay: Incarnation,
    txn: SharedTxn,
    recipients: WriterSlotSet,
    deadline: Duration,
}

#[derive(Default)]
pub(super) struct CommitDistribution {
    distributed: Vec<DistributedCommit>,
    delegated: BTreeMap<TxnId, DelegatedCommit>,
}

impl CommitDistribution {
    /// Records that a relay has sent one of this instance's commits to `recipients`.
    pub(super) fn expect_report(
        &mut self,
        relay: Incarnation,
        txn: &SharedTxn,
        recipients: WriterSlotSet,
        now: Duration,
    ) {
        if !recipients.is_empty() {
            let deadline = now + REPORT_TIMEOUT;
            self.delegated.insert(txn.id, DelegatedCommit { relay, txn: txn.clone(), recipients, deadline });
        }
    }
    /// Returns the instances to which a relay has sent one of this instance's commits.
    pub(super) fn recipients_of(&self, txn: TxnId) -> WriterSlotSet {
        self.delegated.get(&txn).map(|commit| commit.recipients).unwrap_or_default()
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    /// Applies another writer's commit, and sends it to the other instances. Returns all instances that get it, or
    /// none if the writer must send it itself. `replies` are the storage nodes' replies to the proposal.
    pub(super) fn distribute(
        &mut self,
        writer: Incarnation,
        txn: &SharedTxn,
        replies: &[(StorageId, Reply)],
        out: &mut Vec<InstanceAction<A>>,
    ) -> WriterSlotSet {
        let accepts = replies.iter().filter(|(_, it)| matches!(it, Reply::Voted { vote: Vote::Accept, .. }));
        assert_invariant!(
            accepts.count() >= self.config.quorum.fast(),
            "a relay distributes only what a fast quorum has accepted: {}",
            txn.id
        );
        let mut recipients: Vec<_> = self.direct.confirmed().collect();
        if recipients.extract_if(.., |(instance, _)| *instance == writer).count() == 0 {
            return WriterSlotSet::default();
        }
        for (instance, _) in &recipients {
            out.push(InstanceAction::SendToInstance(*instance, InstanceMessage::RelayedCommit(txn.clone())));
        }
        recipients.push((self.config.incarnation, self.own_writer_slot()));
        self.on_direct_outcome(txn.id, Some(txn.clone()));
        self.decisions.queue_commit(txn.id, self.time, self.round_trip_timeout());
        let mut holders = BTreeSet::new();
        for (_, reply) in replies {
            if let Reply::Readers { readers, .. } = reply {
                holders.extend(readers.iter().copied());
            }
        }
        let readers = recipients.iter().map(|(instance, _)| *instance).filter(|it| holders.contains(it));
        let (readers, deadline) = (readers.collect(), self.time + REPORT_TIMEOUT);
        self.distribution.distributed.push(DistributedCommit { txn: txn.id, writer, readers, deadline });
        recipients.into_iter().map(|(_, writer_slot)| writer_slot).collect()
    }

    /// Returns whether the set has every other instance that is connected to the storage nodes.
    pub(super) fn includes_other_instances(&self, set: WriterSlotSet) -> bool {
        let others = self.election.instances().iter().filter(|it| it.incarnation != self.config.incarnation);
        !set.is_empty() && others.filter(|it| it.connected).all(|it| set.contains(WriterSlot(it.ordinal)))
    }

    /// Handles a relay's report that readers have applied one of this instance's commits.
    pub(super) fn on_distributed(
        &mut self,
        txn: TxnId,
        readers: &[Incarnation],
        out: &mut Vec<InstanceAction<A>>,
    ) {
        self.distribution.delegated.remove(&txn);
        readers.iter().for_each(|reader| self.awaiting_readers.applied_txn(*reader, txn));
        self.acknowledge_visible_commits(out);
    }

    /// Sends the selected commits, which a relay has not reported on, and their decisions directly. Returns whether
    /// there were any.
    pub(super) fn take_over_distribution(
        &mut self,
        is_selected: impl Fn(&DelegatedCommit) -> bool,
        out: &mut Vec<InstanceAction<A>>,
    ) -> bool {
        let commits: Vec<_> = self.distribution.delegated.extract_if(.., |_, it| is_selected(it)).collect();
        for (id, DelegatedCommit { txn, recipients, .. }) in &commits {
            self.send_outcome_directly(txn, TxnOutcome::Commit, |slot| recipients.contains(slot), out);
            self.decisions.queue_commit(*id, self.time, 0);
        }
        !commits.is_empty()
    }

    /// Tells the writers which of their commits the readers have applied, and handles the timeouts.
    pub(super) fn poll_distribution(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let now = self.time;
        self.take_over_distribution(|commit| commit.deadline <= now, out);
        self.apply_direct_outcomes(out);
        for mut commit in std::mem::take(&mut self.distribution.distributed) {
            let own = self.config.incarnation;
            commit.readers.retain(|reader| *reader == own || self.direct.is_connected(*reader));
            let has_applied = |reader: &Incarnation| match *reader == own {
                true => self.applied.sees(commit.txn),
                false => {
                    self.awaiting_readers.has_applied(*reader, commit.txn)
                        || is_injected(InjectedBug::RelayReportsUnappliedCommit)
                }
            };
            if commit.readers.iter().all(has_applied) {
                self.report_applied(commit, out);
                self.packer.restart_gathering(self.gather_scale(), now);
            } else if now < commit.deadline {
                self.distribution.distributed.push(commit);
            } else {
                commit.readers.retain(|reader| !has_applied(reader));
                commit.readers.into_iter().for_each(|late| self.unconfirm_link(late));
            }
        }
    }

    /// Tells the writer that the readers have applied its commit, after which it may acknowledge the commit.
    fn report_applied(&self, commit: DistributedCommit, out: &mut Vec<InstanceAction<A>>) {
        let DistributedCommit { txn, writer, readers, .. } = commit;
        for reader in &readers {
            assert_invariant!(
                self.awaiting_readers.has_applied(*reader, txn)
                    || *reader == self.config.incarnation && self.applied.sees(txn),
                "a relay reports only the readers that have applied a commit: {reader:?} lacks {txn}"
            );
        }
        out.push(InstanceAction::SendToInstance(writer, InstanceMessage::AppliedBy { txn, readers }));
    }
}
