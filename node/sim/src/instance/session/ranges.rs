//! Simulates locking range reads and SERIALIZABLE transactions in multi-master mode (RFC 18), like
//! `read_validation` in `node_instance::engine`.

use node_core::ids::{Key, KeyVersion};
use node_core::instance::SessionRequest;
use node_core::locks::{AcquireResult, LockMode};
use node_core::quorum::ClusterMode;
use node_core::read_ranges;
use node_core::txn::ReadCheck;

use super::{
    LOCK_WAIT_TIMEOUT, ReadView, SessionWait, SimContext, SimInstance, SimTxn, StatementStopReason,
    StepResult, TxnFailure, TxnScript, WorkloadOp, padding_row_key,
};
use crate::SimBug;

/// What a transaction has read under its gap locks.
#[derive(Default)]
pub(super) struct RangeReads {
    /// Each key of the locked ranges that has been read, with its version if the row existed.
    versions: Vec<(Key, Option<KeyVersion>)>,
    /// Set when a transaction without writes begins its validation: whether a commit had already changed
    /// anything that the transaction read.
    was_stale: Option<bool>,
}

impl SimInstance {
    /// Adds range reads and the level SERIALIZABLE to some scripts, once the volume validates read ranges.
    pub(super) fn add_range_reads(&self, mut script: TxnScript, context: &mut SimContext) -> TxnScript {
        let workload = &context.oracle.workload;
        let is_enabled = self.engine.mode == ClusterMode::MultiMaster && self.engine.cache.is_purging();
        let is_schema = |op: &WorkloadOp| matches!(op, WorkloadOp::Schema(_));
        if !workload.range_reads || !is_enabled || script.ops.iter().any(is_schema) {
            return script;
        }
        let (lists, rows, random) = (workload.lists, workload.padding_rows, &mut context.random);
        if rows > 0 && random.chance(50) {
            // Like a booking: read a range, and then insert or delete a row in it.
            let first = random.below(rows);
            let last = random.between(first, rows - 1);
            let row = random.between(first, last);
            script.ops.truncate(1);
            script.ops.push(WorkloadOp::LockRange(first, last));
            match random.below(5) {
                0 => {}
                1 | 2 => script.ops.push(WorkloadOp::DeletePadding(row)),
                _ => script.ops.push(WorkloadOp::WritePadding(row, random.below(100) as usize)),
            }
            script.committed = false;
        }
        if random.chance(40) {
            let shared = |list| WorkloadOp::Lock(list, LockMode::Shared);
            let with_locks = |op| match op {
                WorkloadOp::Get(lists) => lists.into_iter().map(shared).collect(),
                WorkloadOp::Scan => (0..lists).map(shared).collect(),
                op => vec![op],
            };
            let ops = script.ops.into_iter().flat_map(with_locks).collect();
            script = TxnScript { ops, serializable: true, committed: false, isolated: false, ..script };
        }
        script
    }

    /// Gap-locks the padding rows from `first` to `last`, and locks those that exist.
    pub(super) fn lock_range(
        &mut self,
        txn: &mut SimTxn,
        (first, last): (u64, u64),
        context: &mut SimContext,
    ) -> StepResult {
        if !self.engine.writer {
            return Err(TxnFailure::ReadOnly.into());
        }
        self.await_read_index(txn, context)?;
        let owner = *txn.owner.get_or_insert_with(|| self.engine.register_lock_owner(txn.session));
        match self.engine.locks.lock_range(
            owner,
            (&padding_row_key(first), Some(&padding_row_key(last + 1))),
            true,
        ) {
            AcquireResult::Granted => {}
            AcquireResult::Deadlock => return Err(TxnFailure::Deadlock.into()),
            AcquireResult::Waiting => {
                return Err(StatementStopReason::Wait(SessionWait::Lock(context.now + LOCK_WAIT_TIMEOUT)));
            }
        }
        for key in (first..=last).skip(txn.found.len()).map(padding_row_key) {
            let version = self.read_row(txn.session, &key, ReadView::Newest, context)?;
            self.ensure_not_doomed(txn)?;
            let live = version.filter(|version| version.value.is_some()).map(|version| version.ver);
            if live.is_some() {
                self.lock_and_read(txn, &key, LockMode::Shared, true, context)?;
            }
            txn.found.push(live.is_some());
            txn.ranges.versions.push((key, live));
        }
        Ok(())
    }

    /// Returns the read checks that carry the transaction's gap locks.
    pub(super) fn read_ranges(&self, txn: &SimTxn, context: &SimContext) -> Vec<ReadCheck> {
        // Storage nodes test only the commits after `deps`, so the reads must be current as of `deps`. A row
        // that was deleted ahead of the feed is the exception: the storage nodes reject that proposal.
        for (key, read) in &txn.ranges.versions {
            context.oracle.check_range_read(key, self.engine.applied(), *read);
        }
        txn.owner.map_or(Vec::new(), |owner| read_ranges::encode(self.engine.locks.gap_ranges(owner)))
    }

    /// Makes a SERIALIZABLE transaction without writes wait for all earlier commits. A commit that changed
    /// one of its reads then dooms it before this function is called again.
    pub(super) fn validate_reads(&mut self, txn: &mut SimTxn, context: &mut SimContext) -> StepResult {
        if !txn.script.serializable {
            return Ok(());
        }
        if txn.ranges.was_stale.is_none() {
            let locked = txn.held.iter().map(|(key, held)| (key, held.base.filter(|_| held.live)));
            let mut reads = locked.chain(txn.ranges.versions.iter().map(|(key, read)| (key, *read)));
            txn.ranges.was_stale =
                Some(reads.any(|(key, read)| context.oracle.newest_live_version(key) != read));
            if context.injected_bug != SimBug::ReaderTrustsLease || !self.has_read_lease(context) {
                self.queue_request(SessionRequest::ReadIndex(txn.session), context);
                return Err(StatementStopReason::Wait(SessionWait::ReadIndex));
            }
        }
        assert!(
            txn.ranges.was_stale == Some(false),
            "T{} is SERIALIZABLE and commits stale reads",
            txn.record
        );
        Ok(())
    }
}
