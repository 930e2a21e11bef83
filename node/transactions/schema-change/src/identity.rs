//! The identity of a schema change: a random ID that is stored in each of its pending rows.
//!
//! The instance's name is not enough. After a change has been rolled back, another statement of the same instance
//! can write a pending row for the same table.

use std::sync::Arc;

use bytes::Bytes;
use node_coordination::CoordinationState;
use node_core::injected_bugs::{InjectedBug, is_injected};
use node_locks::runtime;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{KeysPendingDeletion, PendingDdl, decode, encode, pending_ddl_key};
use node_tables::definition::TableDef;

/// Tells the instance that a session is working on a change. Once it is dropped, any session of the instance may roll
/// back what is left of the change.
pub struct RunningChange {
    id: u64,
    instance: Arc<CoordinationState>,
}

impl RunningChange {
    /// Gives a new change its identity.
    pub fn new(instance: &Arc<CoordinationState>) -> Self {
        // The pending rows of earlier releases have the ID 0.
        Self { id: runtime::random_u64().max(1), instance: instance.clone() }
    }

    /// Writes the pending row by which the change owns a table.
    pub(crate) fn write_pending_row(
        &self,
        txn: &mut dyn StoreTxn,
        table: u32,
        pending: PendingDdl,
    ) -> SqlResult<()> {
        self.instance.running_schema_changes.lock().insert((table, self.id));
        Ok(txn.put(pending_ddl_key(table), encode(1, &PendingDdl { change_id: self.id, ..pending })?)?)
    }

    /// Deletes the change's pending row of a table. Fails with 1412 if the change has been rolled back.
    pub(crate) fn delete_pending_row(
        &self,
        txn: &mut dyn StoreTxn,
        table: u32,
        wait: LockWait,
    ) -> SqlResult<()> {
        let key = pending_ddl_key(table);
        check_owner(txn.lock(&key, wait)?, self.id, &self.instance)?;
        Ok(txn.delete(key)?)
    }

    pub(crate) fn owns(&self, pending: &PendingDdl) -> bool {
        belongs_to_change(pending, self.id, &self.instance)
    }

    pub(crate) fn claim(&self, tables: impl Iterator<Item = u32>) -> ChangeClaim {
        ChangeClaim { id: self.id, tables: tables.collect() }
    }
}

impl Drop for RunningChange {
    fn drop(&mut self) {
        let mut running = self.instance.running_schema_changes.lock();
        if is_injected(InjectedBug::LiveChangeTakenForOrphan) {
            let own: Vec<u32> = running.iter().filter(|(_, id)| *id == self.id).map(|it| it.0).collect();
            running.retain(|(table, _)| !own.contains(table));
        }
        running.retain(|(_, id)| *id != self.id);
    }
}

/// The tables that a change has made read-only.
#[derive(Clone, Debug)]
pub struct ChangeClaim {
    id: u64,
    tables: Arc<[u32]>,
}

impl ChangeClaim {
    /// Makes a transaction's commit depend on the change's pending rows. Fails with 1412 if one is already gone.
    pub(crate) fn verify(&self, txn: &mut dyn StoreTxn, instance: &CoordinationState) -> SqlResult<()> {
        if ignores_identity() {
            return Ok(());
        }
        self.tables.iter().try_for_each(|table| {
            check_owner(txn.get(&pending_ddl_key(*table), ReadMode::Share)?, self.id, instance)
        })
    }
}

fn ignores_identity() -> bool {
    is_injected(InjectedBug::ChangeKnownByInstance) || is_injected(InjectedBug::LiveChangeTakenForOrphan)
}

fn belongs_to_change(pending: &PendingDdl, id: u64, instance: &CoordinationState) -> bool {
    pending.change_id == id || ignores_identity() && is_from_instance(pending, instance)
}

fn check_owner(row: Option<Bytes>, id: u64, instance: &CoordinationState) -> SqlResult<()> {
    match row {
        Some(row) if belongs_to_change(&decode(&row)?, id, instance) => Ok(()),
        _ => Err(SqlError::stale_definition()),
    }
}

/// Returns whether this instance wrote the row during its current term as a writer.
pub(crate) fn is_from_instance(pending: &PendingDdl, instance: &CoordinationState) -> bool {
    pending.owner == instance.host.server_id() && pending.writer_term == instance.host.writer_term()
}

/// Returns a record that names this instance as a table's owner, and lists the keys to discard if it fails.
pub(crate) fn owner_record(
    instance: &CoordinationState,
    table: &TableDef,
    unfinished: &[KeysPendingDeletion],
) -> PendingDdl {
    let (first, more) = unfinished.split_first().unwrap_or((&KeysPendingDeletion::NONE, &[]));
    PendingDdl {
        database: table.database.clone(),
        table: table.stored_name().to_owned(),
        owner: instance.host.server_id(),
        writer_term: instance.host.writer_term(),
        change_id: 0,
        unfinished: first.clone(),
        more_unfinished: more.to_vec(),
        created_table: false,
    }
}
