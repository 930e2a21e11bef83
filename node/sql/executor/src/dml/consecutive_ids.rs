//! Consecutive AUTO_INCREMENT values in multi-master mode (`docs/rfcs/0032-auto-increment.md`).
//!
//! A single row gets an *interleaved* value from its writer's own series, which needs no coordination. A range of
//! consecutive values crosses all series, so the writer first reserves it in a separate transaction. That
//! transaction raises the table's reservation key, above which every writer generates its values. The other writers
//! then report the values in the range that they had already given out, and the statement uses the rest.
//!
//! A writer that does not report may have an uncommitted value in the range. If the column is unique, the two inserts
//! write the same key and conflict. Otherwise an interleaved insert has a read check on its writer's guard key, which
//! the reservation seals.

use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use node_core::wire::ReservedIds;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{Isolation, StoreError, StoreTxn, TxnOptions, WriterIds};
use node_tables::definition::TableDef;

use super::DmlExecutor;
use crate::auto_increment::{reservation_conflict_key, reservation_key};
use crate::rows::with_txn;

/// A callback that returns the largest value that any writer has committed or reserved.
type LastUsedFn<'a> = &'a mut dyn FnMut() -> Result<u64, StoreError>;

/// Returns whether no unique index would detect two rows with the same AUTO_INCREMENT value.
fn needs_id_conflict_key(table: &TableDef) -> bool {
    let column = table.auto_increment_column();
    !table.indexes.iter().any(|index| index.unique && index.columns == column.as_slice())
}

impl DmlExecutor<'_> {
    /// Returns whether a multi-master writer must reserve consecutive values instead of interleaved ones.
    pub(super) fn should_reserve_consecutive_ids(&self, is_only_row: bool) -> bool {
        let variables = &self.engine.context.session.lock().variables;
        variables.auto_increment().0 == 1 && (!is_only_row || variables.is_auto_increment_step_assigned())
    }

    /// Makes the transaction conflict with reservations on other writers, unless a unique index detects equal
    /// values. Call this before generating interleaved values.
    pub(super) fn conflict_with_id_reservations(&self, table: &TableDef) -> SqlResult<()> {
        if !needs_id_conflict_key(table) {
            return Ok(());
        }
        let key = reservation_conflict_key(table.id, self.store.auto_increment_step().1);
        with_txn(&self.engine.slot, |txn| txn.add_read_check(&key))
    }

    /// Reserves `count` consecutive values on all writers and returns the first.
    pub(super) fn reserve_consecutive_ids(
        &self,
        table: &TableDef,
        count: u64,
        last_used: LastUsedFn<'_>,
    ) -> SqlResult<u64> {
        if table.temporary.is_some() {
            return Ok(self.store.reserve_consecutive_auto_increment(table.id, count, last_used()?));
        }
        let options = {
            let session = self.engine.context.session.lock();
            TxnOptions {
                isolation: Isolation::ReadCommitted,
                single_statement: true,
                lock_wait: session.variables.lock_wait_timeout(),
                killed: session.kill.flag(),
                connection: session.connection_id,
                ..TxnOptions::default()
            }
        };
        let reset_count = table.auto_increment_resets.unwrap_or(0);
        let announce =
            |last| self.store.announce_reserved_ids(ReservedIds { table: table.id, reset_count, last });
        let is_guarded = needs_id_conflict_key(table);
        // The writers that are expected to report their values.
        let mut writers = if is_guarded { announce(0) } else { Vec::new() };
        let (started, mut spare) = (Instant::now(), 0_u64);
        loop {
            let span = count.saturating_add(spare);
            if let Some(first) = self.commit_reservation(table, span, &writers, &options, last_used)? {
                let last = first.saturating_add(span - 1);
                let reports = announce(last);
                let has_reported =
                    |writer: &WriterIds| reports.iter().any(|it| it.instance == writer.instance);
                let free =
                    reports.iter().map(|it| it.used.last_within.saturating_add(1)).fold(first, u64::max);
                if free.saturating_add(count - 1) > last {
                    // Leave room for the values that the other writers generate during the next commit.
                    spare = spare.saturating_mul(2).saturating_add(self.store.auto_increment_step().0);
                } else if !is_guarded || writers.iter().all(has_reported) {
                    return Ok(free);
                }
                writers = reports;
            }
            if options.killed.load(Ordering::Relaxed) {
                return Err(SqlError::interrupted());
            }
            if started.elapsed() >= options.lock_wait {
                return Err(SqlError::lock_timeout());
            }
        }
    }

    /// Raises the table's reservation key by `span` values. Returns the first, or `None` after a conflict.
    fn commit_reservation(
        &self,
        table: &TableDef,
        span: u64,
        writers: &[WriterIds],
        options: &TxnOptions,
        last_used: LastUsedFn<'_>,
    ) -> SqlResult<Option<u64>> {
        let mut txn = self.store.begin(options.clone());
        txn.allow_commit_groups();
        let reserved = match self.lock_reservation_keys(table, writers, options, &mut *txn) {
            Ok(()) => {
                // An error here belongs to the session's transaction, so it must not cause a retry.
                let used = writers.iter().map(|writer| writer.used.last).fold(last_used()?, u64::max);
                let first = self.store.reserve_consecutive_auto_increment(table.id, span, used);
                let last = Bytes::copy_from_slice(&first.saturating_add(span - 1).to_be_bytes());
                txn.put(reservation_key(table.id), last).and_then(|()| txn.commit()).map(|()| first)
            }
            Err(error) => Err(error),
        };
        match reserved {
            Ok(first) => Ok(Some(first)),
            Err(StoreError::Conflict { .. }) => Ok(None),
            // The outcome of the client's own transaction is not in doubt.
            Err(StoreError::OutcomeUnknown { reason }) => Err(StoreError::Unavailable { reason }.into()),
            Err(error) => Err(error.into()),
        }
    }

    /// Locks the table's reservation key. If the table needs guard keys, seals all but those of `writers`.
    fn lock_reservation_keys(
        &self,
        table: &TableDef,
        writers: &[WriterIds],
        options: &TxnOptions,
        txn: &mut dyn StoreTxn,
    ) -> Result<(), StoreError> {
        txn.lock(&reservation_key(table.id), self.wait)?;
        if !needs_id_conflict_key(table) {
            return Ok(());
        }
        // This instance's counter already excludes its own uncommitted values.
        let (offsets, own_offset) = self.store.auto_increment_step();
        let will_report = |offset| writers.iter().any(|writer| u64::from(writer.writer_slot.0) + 1 == offset);
        for offset in (1..=offsets).filter(|offset| *offset != own_offset && !will_report(*offset)) {
            let key = reservation_conflict_key(table.id, offset);
            txn.put(key.clone(), Bytes::from_static(&[0; 8]))?;
            txn.seal(&key, None)?;
        }
        // A writer does not report the values of its previous process, whose last commits were never acknowledged.
        self.store.wait_for_other_writers(&options.killed)
    }
}
