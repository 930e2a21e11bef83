//! Consecutive AUTO_INCREMENT values in multi-master mode, for sessions with `auto_increment_increment = 1`.
//!
//! By default, each writer generates *interleaved* values from its own series and needs no coordination. A
//! range of consecutive values crosses all series, so the writer first reserves the range in a separate
//! transaction. That transaction raises the table's reservation key, and the storage nodes' vote orders
//! concurrent reservations. Every writer generates values above that key.
//!
//! A range can contain an interleaved value that another writer has generated but not committed yet. If the
//! column is unique, the two inserts write the same key and conflict. Otherwise the interleaved insert has a
//! read check on its writer's guard key, and a reservation seals the guard keys of all other writers.

use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use node_sql_types::error::{NO_EFFECT_WARNING, SqlError, SqlResult, WarningLevel};
use node_store_api::row_store::{Isolation, StoreError, StoreTxn, TxnOptions};
use node_tables::definition::TableDef;
use node_tables::format_versions::ID_RESERVATIONS;

use super::DmlExecutor;
use crate::auto_increment::{reservation_conflict_key, reservation_key};
use crate::rows::with_txn;

/// Returns whether no unique index would detect two rows with the same AUTO_INCREMENT value.
fn needs_id_conflict_key(table: &TableDef) -> bool {
    let column = table.auto_increment_column();
    !table.indexes.iter().any(|index| index.unique && index.columns == column.as_slice())
}

impl DmlExecutor<'_> {
    /// Returns whether a multi-master writer must reserve `count` consecutive values instead of interleaved
    /// ones.
    pub(super) fn should_reserve_consecutive_ids(&self, count: u64) -> SqlResult<bool> {
        let context = &self.engine.context;
        if context.session.lock().variables.auto_increment().0 != 1 {
            return Ok(false);
        }
        // An earlier release keeps generating its own series, even where a reservation has used those values.
        if context.instance.host.all_instances_support_format(ID_RESERVATIONS)? {
            return Ok(true);
        }
        if count > 1 {
            let text = "Setting 'auto_increment_increment' to 1 has no effect until all instances have been upgraded. The generated IDs are not consecutive";
            context.session.lock().warn(WarningLevel::Warning, NO_EFFECT_WARNING, text.to_owned());
        }
        Ok(false)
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

    /// Reserves `count` consecutive values on all writers and returns the first. `last_used` returns the
    /// largest value that any writer has committed or reserved.
    pub(super) fn reserve_consecutive_ids(
        &self,
        table: &TableDef,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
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
        let started = Instant::now();
        while started.elapsed() < options.lock_wait {
            let mut txn = self.store.begin(options.clone());
            let reserved = match self.lock_reservation_keys(table, &mut *txn) {
                Ok(()) => {
                    // An error here belongs to the session's transaction, so it must not cause a retry.
                    let used = last_used()?;
                    let first = self.store.reserve_consecutive_auto_increment(table.id, count, used);
                    let last = Bytes::copy_from_slice(&first.saturating_add(count - 1).to_be_bytes());
                    txn.put(reservation_key(table.id), last).and_then(|()| txn.commit()).map(|()| first)
                }
                Err(error) => Err(error),
            };
            match reserved {
                Err(StoreError::Conflict { .. }) if options.killed.load(Ordering::Relaxed) => {
                    return Err(SqlError::interrupted());
                }
                Err(StoreError::Conflict { .. }) => {}
                // The outcome of the client's own transaction is not in doubt.
                Err(StoreError::OutcomeUnknown { reason }) => {
                    return Err(StoreError::Unavailable { reason }.into());
                }
                result => return Ok(result?),
            }
        }
        Err(SqlError::lock_timeout())
    }

    /// Locks the table's reservation key, and seals the other writers' guard keys if the table needs them.
    fn lock_reservation_keys(&self, table: &TableDef, txn: &mut dyn StoreTxn) -> Result<(), StoreError> {
        txn.lock(&reservation_key(table.id), self.wait)?;
        if needs_id_conflict_key(table) {
            // This instance's counter already excludes its own uncommitted values.
            let (writers, own_offset) = self.store.auto_increment_step();
            for offset in (1..=writers).filter(|offset| *offset != own_offset) {
                let key = reservation_conflict_key(table.id, offset);
                txn.put(key.clone(), Bytes::from_static(&[0; 8]))?;
                txn.seal(&key, None)?;
            }
        }
        Ok(())
    }
}
