//! The metadata locks of a session's transaction.

use node_coordination::table_locks::{
    DefinitionWaitGuard, MetadataLockKey, MetadataLockMode, MetadataLockSet,
};
use node_schema_change::SessionLocks;
use node_sql_catalog::plan::Query;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::StoreTxn;
use node_tables::definition::TableDef;

use super::QueryEngine;

impl QueryEngine {
    /// Takes a metadata lock on a table until the transaction ends.
    pub(crate) fn lock_table(&self, table: &TableDef, mode: MetadataLockMode) -> SqlResult<()> {
        self.has_used_table.set(self.has_used_table.get() || table.id != 0);
        if table.id == 0 || table.temporary.is_some() {
            return Ok(());
        }
        let key = MetadataLockKey::table(&table.database, &table.name);
        self.metadata_locks.borrow_mut().acquire(key, mode, &self.context)
    }
    /// Takes metadata locks on all tables of a query.
    pub(crate) fn lock_query_tables(&self, query: &Query) -> SqlResult<()> {
        query.tables.iter().try_for_each(|used| {
            self.lock_table(
                &used.table,
                if used.access.is_exclusive() { MetadataLockMode::Write } else { MetadataLockMode::Read },
            )
        })
    }
    /// Takes metadata locks that outlive the transaction.
    pub(crate) fn acquire_explicit_locks(
        &self,
        locks: &[(MetadataLockKey, MetadataLockMode)],
    ) -> SqlResult<MetadataLockSet> {
        let mut holds = self.metadata_locks.borrow().new_with_same_owner();
        holds.acquire_all(locks, &self.context)?;
        Ok(holds)
    }
    pub(crate) fn metadata_lock_owner(&self) -> u64 {
        self.metadata_locks.borrow().owner()
    }
    pub(crate) fn metadata_lock_count(&self) -> usize {
        self.metadata_locks.borrow().count()
    }
    /// Releases the metadata locks that the transaction has taken since it had `count` of them.
    pub(crate) fn release_metadata_locks_after(&self, count: usize) {
        self.metadata_locks.borrow_mut().release_after(count);
    }
    /// Releases the transaction's metadata locks.
    pub(crate) fn release_metadata_locks(&self) {
        self.metadata_locks.borrow_mut().release_all();
    }
}

impl SessionLocks for QueryEngine {
    /// Commits a transaction of this session that has writes, subject to the locks that hold across instances.
    fn commit(&self, mut txn: Box<dyn StoreTxn>) -> SqlResult<()> {
        if let Some(cluster) = self.context.instance.coordination.cluster_locks.get() {
            let own = self.context.session.lock().cluster_locks.clone();
            cluster.guard_commit(&mut *txn, &own, &self.metadata_locks.borrow())?;
        }
        Ok(txn.commit()?)
    }
    fn register_definition_wait(&self, table: MetadataLockKey) -> Option<DefinitionWaitGuard> {
        Some(self.metadata_locks.borrow().register_definition_wait(table))
    }
}
