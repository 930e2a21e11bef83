//! Simulates the commit groups of autocommit statements (RFC 20), like `grouping` in `node_instance::engine`.

use std::collections::BTreeMap;
use std::task::Poll;

use consistency_checker::list_append::ListAction;
use node_core::cache::CacheLookup;
use node_core::commit_groups::{self, GroupId, MemberStep, RowAccess, RowRequest};
use node_core::coordinator::Millis;
use node_core::ids::Height;

use super::{
    ClusterMode, CommitError, Key, LockMode, LockOwner, MS, ReadView, RowVersion, SessionRequest,
    SessionWait, SimContext, SimInstance, SimSession, SimTxn, StatementStopReason, StepResult, TxnFailure,
    TxnId, WorkloadOp,
};
use crate::SimBug;

/// A transaction's part in commit groups.
#[derive(Default)]
pub(super) struct GroupParticipation {
    /// The uncommitted rows that the transaction has inherited.
    pub(super) inherited: BTreeMap<Key, RowVersion>,
    /// Whether the transaction has waited for a lock, a group or a turn.
    pub(super) is_contended: bool,
    pub(super) is_member: bool,
    /// The group that this member has proposed.
    proposed: Option<GroupId>,
    /// The first row that the transaction locked exclusively, with the height that it read.
    pub(super) first_row: Option<(Key, Height)>,
}

impl SimTxn {
    /// Removes the reads of a failed statement that has inherited a value. Its client never receives them.
    pub(super) fn discard_unconfirmed_reads(&self, context: &mut SimContext) {
        if !self.group.inherited.is_empty() {
            let operations = &mut context.oracle.history.transactions[self.record].operations;
            operations.retain(|operation| !matches!(operation.action, ListAction::Read { .. }));
        }
    }

    fn may_join_groups(&self) -> bool {
        let stays_out = |op: &WorkloadOp| matches!(op, WorkloadOp::Schema(_) | WorkloadOp::LockRange(..));
        let script = &self.script;
        script.autocommit && !script.isolated && !script.serializable && !script.ops.iter().any(stays_out)
    }
}

impl SimInstance {
    pub(in crate::instance) fn millis(&self, context: &SimContext) -> Millis {
        self.clock.time(context.now).as_millis() as Millis
    }

    /// Returns the wait that lasts until the session is woken, or until a time on the instance's clock.
    fn group_wait(&mut self, until: Option<Millis>, context: &mut SimContext) -> StatementStopReason {
        self.wake_group_waiters(context);
        let left = until.map(|until| until.saturating_sub(self.millis(context)) * MS);
        StatementStopReason::Wait(SessionWait::Group(left.map(|left| context.now + left)))
    }

    pub(in crate::instance) fn wake_group_waiters(&mut self, context: &mut SimContext) {
        let woken = self.engine.groups.take_wakeups();
        self.wake_all(woken, context);
    }

    /// Returns the uncommitted row that the transaction reads under its lock, or `None` if it reads the
    /// committed row.
    pub(super) fn access_locked_row(
        &mut self,
        txn: &mut SimTxn,
        (key, mode): (&Key, LockMode),
        context: &mut SimContext,
    ) -> StepResult<Option<RowVersion>> {
        let Some(owner) = txn.owner.filter(|_| !txn.held.contains_key(key)) else {
            return Ok(txn.group.inherited.get(key).cloned());
        };
        let may_inherit = txn.may_join_groups() && mode != LockMode::Shared;
        let takes_turns = may_inherit && txn.group.first_row.is_none();
        let now = self.millis(context);
        txn.group.inherited.remove(key);
        let request = RowRequest { owner, key, may_inherit, takes_turns };
        match self.engine.groups.access_row(request, now, txn.session) {
            RowAccess::Committed => Ok(None),
            RowAccess::Inherited(row) => {
                txn.group.is_contended = true;
                txn.group.inherited.insert(key.clone(), row.clone());
                Ok(Some(row))
            }
            RowAccess::Wait(until) => {
                txn.group.is_contended = true;
                Err(self.group_wait(until, context))
            }
        }
    }

    /// Waits until the groups that the transaction has inherited from have committed.
    pub(super) fn await_dependencies(&mut self, txn: &SimTxn, context: &mut SimContext) -> StepResult {
        let Some(owner) = txn.owner else { return Ok(()) };
        match self.engine.groups.poll_dependencies(owner, txn.session) {
            Poll::Ready(result) => Ok(result.map_err(TxnFailure::from)?),
            Poll::Pending => Err(self.group_wait(None, context)),
        }
    }

    /// Prepares a read of the newest version of a key that the transaction has not locked.
    pub(super) fn await_writes_of(
        &mut self,
        txn: &SimTxn,
        key: &Key,
        context: &mut SimContext,
    ) -> StepResult {
        let end = Key::from([&key[..], &[0]].concat());
        let overlaps = |owner| self.engine.groups.depends_on_writes_within(owner, (key, Some(&end)));
        if txn.owner.is_some_and(overlaps) { self.await_dependencies(txn, context) } else { Ok(()) }
    }

    /// Commits the transaction in a group. Returns `Ok` if the transaction must commit alone instead.
    pub(super) fn commit_in_group(
        &mut self,
        session: &mut SimSession,
        context: &mut SimContext,
    ) -> StepResult {
        let Some(txn) = &mut session.txn else { return Ok(()) };
        let Some(owner) = txn.owner.filter(|_| txn.may_join_groups() && txn.group.is_contended) else {
            return Ok(());
        };
        if txn.overlay.is_empty() && context.injected_bug == SimBug::AnswerPrecedesGroup {
            return Ok(());
        }
        let bytes = commit_groups::member_bytes(&txn.held, &txn.overlay, self.engine.mode);
        if !bytes.is_some_and(|bytes| self.engine.groups.can_join(owner, bytes)) {
            self.await_dependencies(txn, context)?;
        }
        if bytes.is_none() {
            self.engine.groups.rebase(owner, &mut txn.held);
            return Ok(());
        }
        let (changes, now) = (std::mem::take(&mut txn.overlay), self.millis(context));
        let keys = self.engine.groups.join(owner, &mut txn.held, changes, now);
        (txn.group.is_member, txn.snapshot) = (true, None);
        let woken = self.engine.locks.release_keys(owner, &keys);
        if woken.is_empty() {
            self.engine.groups.on_last_member(owner);
        }
        let sessions = self.engine.notify_locks_granted(&woken);
        self.wake_all(sessions, context);
        self.run_member(session, owner, context)
    }

    /// Performs the next step of a transaction that has joined a group.
    pub(super) fn run_member(
        &mut self,
        session: &mut SimSession,
        owner: LockOwner,
        context: &mut SimContext,
    ) -> StepResult {
        let (applied, now) = (self.engine.applied().clone(), self.millis(context));
        let position = (&applied, self.engine.cache.is_purging());
        match self.engine.groups.poll_member(owner, position, now, session.number) {
            MemberStep::Wait(until) => Err(self.group_wait(until, context)),
            MemberStep::Propose { group, proposal, members } => {
                self.wake_group_waiters(context);
                context.oracle.counts.merged += members as u64 - 1;
                context.oracle.check_group_bases(&proposal);
                session.txn.iter_mut().for_each(|txn| txn.group.proposed = Some(group));
                self.queue_request(SessionRequest::Commit(proposal, session.number), context);
                Err(StatementStopReason::Wait(SessionWait::Commit))
            }
            MemberStep::Finished(result) => {
                self.end_transaction(session, result.map_err(TxnFailure::from), context);
                Err(StatementStopReason::Wait(session.state))
            }
        }
    }

    /// Passes a commit's result to the group that the session has proposed. Returns false if there is none.
    pub(super) fn finish_group(
        &mut self,
        session: &mut SimSession,
        result: &Result<TxnId, CommitError>,
        context: &mut SimContext,
    ) -> bool {
        let Some(group) = session.txn.as_mut().and_then(|txn| txn.group.proposed.take()) else {
            return false;
        };
        self.engine.groups.finish(group, result.clone());
        session.state = SessionWait::Group(None);
        self.wake_all(vec![session.number], context);
        self.wake_group_waiters(context);
        true
    }

    /// Ends a transaction's part in commit groups.
    pub(super) fn leave_groups(
        &mut self,
        txn: &SimTxn,
        result: Result<(), TxnFailure>,
        context: &mut SimContext,
    ) {
        txn.owner.into_iter().for_each(|owner| self.engine.groups.leave(owner));
        if result.is_err() {
            txn.discard_unconfirmed_reads(context);
        }
        if let (Err(TxnFailure::Conflict), Some((key, read))) = (result, &txn.group.first_row)
            && txn.may_join_groups()
            && self.engine.mode == ClusterMode::MultiMaster
        {
            let newest = match self.engine.cache.get(key, ReadView::Newest) {
                CacheLookup::Hit(Some(row)) => Some((row.ver.height, self.engine.other_writer(row.ver.txn))),
                _ => None,
            };
            let now = self.millis(context);
            self.engine.groups.on_lost_conflict(key, *read, newest, now);
        }
    }
}
