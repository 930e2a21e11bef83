//! Simulates the commit of a transaction that is proposed alone.

use node_core::coordinator::Proposal;
use node_core::purge;
use node_core::txn::{BulkPayload, estimated_encoded_size};

use super::{
    CommitError, MS, SessionRequest, SessionWait, SimContext, SimInstance, SimSession, StatementStopReason,
    StepResult, TxnFailure, TxnId, locked_keys,
};

impl SimInstance {
    pub(super) fn commit(&mut self, session: &mut SimSession, context: &mut SimContext) -> StepResult {
        let Some(txn) = &mut session.txn else { return Ok(()) };
        if !txn.overlay.is_empty() && !self.engine.applied().covers(&txn.observed) {
            // Wait until the instance has applied everything that the transaction has read. The versions that
            // its writes replace must be the newest ones as of its dependencies.
            return Err(StatementStopReason::Wait(SessionWait::Thinking(context.now + 2 * MS)));
        }
        self.commit_in_group(session, context)?;
        let Some(txn) = &mut session.txn else { return Ok(()) };
        let changes = std::mem::take(&mut txn.overlay);
        let (mut writes, mut checks) = locked_keys::build_write_set(&mut txn.held, changes, self.engine.mode);
        if self.engine.cache.is_purging() {
            purge::use_purge_floor_as_base(&mut writes, &mut checks, self.engine.applied());
        }
        if writes.is_empty() {
            self.validate_reads(txn, context)?;
            self.end_transaction(session, Ok(()), context);
            return Err(StatementStopReason::Wait(session.state));
        }
        if !self.engine.writer {
            return Err(TxnFailure::ReadOnly.into());
        }
        checks.extend(self.read_ranges(txn, context));
        txn.snapshot = None;
        let large = context
            .oracle
            .workload
            .bulk_bytes
            .is_some_and(|(min, _)| estimated_encoded_size(&writes, &checks) > min);
        let deps = self.engine.applied().clone();
        let proposal = match large {
            true => {
                let bulk = Some(BulkPayload::new(&writes, &checks));
                Proposal { ticket: 0, deps, writes: Vec::new(), checks: Vec::new(), bulk }
            }
            false => Proposal { ticket: 0, deps, writes, checks, bulk: None },
        };
        self.queue_request(SessionRequest::Commit(proposal, session.number), context);
        Err(StatementStopReason::Wait(SessionWait::Commit))
    }

    pub(in crate::instance) fn on_commit_complete(
        &mut self,
        number: usize,
        result: Result<TxnId, CommitError>,
        context: &mut SimContext,
    ) {
        self.with_session(number, |instance, session| {
            assert_eq!(
                session.state,
                SessionWait::Commit,
                "only a committing session receives a commit outcome"
            );
            if !instance.finish_group(session, &result, context) {
                instance.end_transaction(session, result.map(drop).map_err(TxnFailure::from), context);
            }
        });
    }
}
