//! Runs a script's statements with the calls that the SQL layer makes, and shows their results to the oracle.

use std::collections::BTreeMap;

use bytes::Bytes;
use consistency_checker::list_append::{ListAction, Operation};
use node_core::ids::Key;
use node_core::locks::LockMode;
use node_engine::{EngineStore, EngineTxn};
use node_locks::runtime;
use node_sql_types::isolation::IsolationLevel;
use node_store_api::keys::key_after;
use node_store_api::row_store::{
    GapLockKind, Isolation, KeyRange, LockWait, ReadFreshness, ReadMode, RowStore, StoreError, StoreTxn,
    TxnOptions,
};

use super::binary_log::log_change;
use super::replica::RowEvent;
use super::session::{LOCK_WAIT_TIMEOUT, OpenTxn};
use super::threads::{sleep, with_host};
use super::unique_rows;
use super::workload::{
    CHILDREN, TxnScript, WorkloadOp, append_element, child_key, decode_list, list_row_key, padding_row_key,
    table_end_key, table_start_key,
};
use crate::context::SimContext;
use crate::net::Micros;

pub(super) struct ScriptRunner<'a> {
    session: usize,
    store: &'a EngineStore,
    script: &'a TxnScript,
    txn: EngineTxn,
    statement_began: Micros,
    /// The results of the locking reads.
    locked_reads: Vec<(Key, Option<Bytes>)>,
}

impl ScriptRunner<'_> {
    pub(super) fn run(session: usize, store: &EngineStore, script: &TxnScript) -> Result<(), StoreError> {
        let mut txn = store.txn(TxnOptions {
            isolation: if script.committed { Isolation::ReadCommitted } else { Isolation::RepeatableRead },
            requested_isolation: if script.serializable {
                IsolationLevel::Serializable
            } else {
                IsolationLevel::default()
            },
            freshness: if script.global { ReadFreshness::Global } else { ReadFreshness::Local },
            snapshot_isolation: script.isolated,
            single_statement: script.autocommit,
            cluster_row_locks: with_host(|_, context| context.oracle.workload.cluster_row_locks),
            lock_wait: LOCK_WAIT_TIMEOUT,
            ..TxnOptions::default()
        });
        if script.autocommit {
            txn.allow_commit_groups();
        }
        let mut runner =
            ScriptRunner { session, store, script, txn, statement_began: 0, locked_reads: Vec::new() };
        for op in &script.ops {
            runner.statement_began = with_host(|_, context| context.now);
            runner.txn.begin_statement()?;
            runner.run_statement(op)?;
            // The checker tells statements apart by their start times.
            sleep(1 + if script.autocommit { 0 } else { runtime::random_u64() % 2_000 });
        }
        runner.commit()
    }

    fn with_record<R: 'static>(&self, call: impl FnOnce(&mut OpenTxn, &mut SimContext) -> R + 'static) -> R {
        let session = self.session;
        with_host(move |instance, context| {
            call(instance.sessions[session].txn.as_mut().expect("a transaction is open"), context)
        })
    }

    fn commit(mut self) -> Result<(), StoreError> {
        let reads = std::mem::take(&mut self.locked_reads);
        let must_be_current = self.txn.validates_reads() && !self.txn.has_writes();
        let is_stale = self.with_record(move |txn, context| {
            txn.is_committing = true;
            must_be_current
                && reads.iter().any(|(key, value)| context.oracle.newest_value(key) != value.as_ref())
        });
        Box::new(self.txn).commit()?;
        assert!(!is_stale, "a SERIALIZABLE transaction has committed stale reads");
        Ok(())
    }

    fn run_statement(&mut self, op: &WorkloadOp) -> Result<(), StoreError> {
        match *op {
            WorkloadOp::Think(time) => sleep(time),
            WorkloadOp::Get(ref lists) => {
                self.take_snapshot()?;
                for list in lists {
                    let key = list_row_key(*list);
                    let value = self.txn.get(&key, ReadMode::Snapshot)?;
                    self.record_read(*list, value.as_ref(), false);
                    self.check_snapshot_reads(vec![(key, value)])?;
                }
            }
            WorkloadOp::Scan => self.scan()?,
            WorkloadOp::Lock(list, mode) => {
                let key = list_row_key(list);
                let value = self
                    .txn
                    .get(&key, if mode == LockMode::Shared { ReadMode::Share } else { ReadMode::Update })?;
                // READ COMMITTED does not lock an absent row.
                if value.is_some() || !self.script.committed {
                    self.record_read(list, value.as_ref(), true);
                    self.locked_reads.push((key, value));
                }
            }
            WorkloadOp::LockRange(first, last) => self.lock_range(first, last)?,
            WorkloadOp::Append(list) => {
                let element = with_host(|_, context| context.oracle.next_element());
                let value = self.txn.lock(&list_row_key(list), LockWait::UpTo(LOCK_WAIT_TIMEOUT))?;
                self.txn.put(list_row_key(list), append_element(value.as_ref(), element))?;
                log_change(&mut self.txn, RowEvent::Append(list, element.into()))?;
                self.record(ListAction::Append { list: list as u32, element });
            }
            WorkloadOp::WritePadding(row, size) => {
                self.txn.put(padding_row_key(row), vec![runtime::random_u64() as u8; size + 1].into())?;
                self.txn.note_parent_update();
                log_change(&mut self.txn, RowEvent::WriteParent(row))?;
            }
            WorkloadOp::InsertChild(row, number) => {
                let parent = padding_row_key(row);
                // The lock on a missing parent would conflict with its insert.
                let is_skipped = with_host(|_, context| context.oracle.workload.shared_parents)
                    && self.txn.get(&parent, ReadMode::Latest)?.is_none();
                if !is_skipped && self.txn.lock_parent(&parent)? {
                    self.txn.put(child_key(row, number), Bytes::from_static(b"child"))?;
                    log_change(&mut self.txn, RowEvent::WriteChild(row, number))?;
                }
            }
            WorkloadOp::DeletePadding(row) => self.delete_with_children(row)?,
            WorkloadOp::UniqueRow(op) => unique_rows::run(op, &mut self.txn)?,
            WorkloadOp::Undone(ref op) => {
                let savepoint = self.txn.savepoint();
                self.run_statement(op)?;
                self.txn.rollback_to(savepoint);
            }
            WorkloadOp::WriteInvalidKey => self.with_record(|txn, _| txn.writes_invalid_key = true),
        }
        Ok(())
    }

    fn record(&self, action: ListAction) {
        let began = self.statement_began;
        self.with_record(move |txn, context| {
            let operation = Operation { began, ended: context.now, action };
            context.oracle.history.transactions[txn.record].operations.push(operation);
        });
    }

    fn record_read(&self, list: u64, value: Option<&Bytes>, locking: bool) {
        // A doomed transaction reads the state before its conflict, and can never commit.
        if !self.txn.is_doomed() {
            self.record(ListAction::Read { list: list as u32, elements: decode_list(value), locking });
        }
    }

    /// Takes the snapshot, and records whether it must include all acknowledged commits.
    fn take_snapshot(&mut self) -> Result<(), StoreError> {
        self.txn.take_snapshot()?;
        let is_fresh = self.script.global || self.store.is_writable();
        self.with_record(move |txn, context| {
            context.oracle.history.transactions[txn.record].fresh &= is_fresh
        });
        Ok(())
    }

    fn check_snapshot_reads(&mut self, mut reads: Vec<(Key, Option<Bytes>)>) -> Result<(), StoreError> {
        reads.retain(|(key, _)| !self.txn.has_written(key));
        let snapshot = self.txn.snapshot()?;
        with_host(move |_, context| {
            reads.iter().for_each(|(key, value)| context.oracle.check_value(key, &snapshot, value.as_ref()))
        });
        Ok(())
    }

    fn scan_range(
        &mut self,
        start: Key,
        end: Key,
        mode: ReadMode,
    ) -> Result<BTreeMap<Key, Bytes>, StoreError> {
        let is_reverse = runtime::random_u64().is_multiple_of(4);
        Ok(self
            .txn
            .scan(&KeyRange { start, end: Some(end) }, is_reverse, usize::MAX, mode)?
            .into_iter()
            .collect())
    }

    fn scan(&mut self) -> Result<(), StoreError> {
        self.take_snapshot()?;
        let mut rows = self.scan_range(table_start_key(), table_end_key(), ReadMode::Snapshot)?;
        let (lists, keys) =
            with_host(|_, context| (context.oracle.workload.lists, context.oracle.keys.clone()));
        (0..lists).for_each(|list| self.record_read(list, rows.get(&list_row_key(list)), false));
        self.check_snapshot_reads(keys.into_iter().map(|key| (key.clone(), rows.remove(&key))).collect())
    }

    fn lock_range(&mut self, first: u64, last: u64) -> Result<(), StoreError> {
        let mut rows = self.scan_range(padding_row_key(first), padding_row_key(last + 1), ReadMode::Share)?;
        self.txn.lock_gap(&padding_row_key(last + 1), GapLockKind::SearchEnd)?;
        let is_protected = self.txn.validates_gap_locks() || !self.txn.has_other_writers();
        for key in
            (first..=last).map(padding_row_key).filter(|key| is_protected && !self.txn.has_written(key))
        {
            self.locked_reads.push((key.clone(), rows.get(&key).cloned()));
            if rows.remove(&key).is_none() {
                self.with_record(|txn, _| txn.absent_rows.push(key));
            }
        }
        Ok(())
    }

    /// Deletes a row with ON DELETE CASCADE. The children are looked up without locks.
    fn delete_with_children(&mut self, row: u64) -> Result<(), StoreError> {
        if self.txn.get(&padding_row_key(row), ReadMode::Update)?.is_none() {
            return Ok(());
        }
        self.txn.delete(padding_row_key(row))?;
        let children =
            KeyRange { start: child_key(row, 0), end: Some(key_after(&child_key(row, CHILDREN - 1))) };
        self.txn.seal(&padding_row_key(row), Some(children))?;
        log_change(&mut self.txn, RowEvent::DeleteParent(row))?;
        for key in (0..CHILDREN).map(|number| child_key(row, number)) {
            if self.txn.get(&key, ReadMode::Latest)?.is_some() {
                self.txn.delete(key)?;
            }
        }
        Ok(())
    }
}
