//! Chooses the isolation level at which a transaction runs, and warns if it is weaker than requested.

use node_sql_types::error::{NO_EFFECT_WARNING, SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;

use super::Session;

impl Session {
    /// Begins a transaction in the row store.
    pub(super) fn begin_store_transaction(&mut self) -> SqlResult<()> {
        if let Some(txn) = self.begin_stale_transaction()? {
            // The snapshot is older than every catalog version that a plan can have.
            self.transaction.catalog_at_begin = 0;
            let mut slot = self.slot.lock();
            (slot.txn, slot.isolation) = (Some(txn), IsolationLevel::RepeatableRead);
            return Ok(());
        }
        let mut isolation = self.isolation();
        if isolation == IsolationLevel::Serializable && !self.store.supports_serializable() {
            // SET refuses this level, so it comes from a cluster parameter. Earlier releases ignore that
            // parameter, and an error here would stop every statement during an upgrade.
            self.context.session.lock().add_warnings(&[SqlError::not_serializable()]);
            isolation = IsolationLevel::RepeatableRead;
        }
        // As in Aurora, a read replica ignores the weaker levels if `aurora_read_replica_read_committed` is off.
        if matches!(isolation, IsolationLevel::ReadUncommitted | IsolationLevel::ReadCommitted)
            && !self.store.is_writable()
            && !self.context.session.lock().variables.allows_read_committed_on_replica()
        {
            isolation = IsolationLevel::RepeatableRead;
        }
        let txn_options = self.txn_options_with_isolation(isolation);
        self.transaction.catalog_at_begin = self.store.catalog_version();
        let txn = self.store.begin(txn_options);
        // With one writer, a single statement needs no read locks, because its snapshot is a state that the
        // writer has been in. The same holds for any transaction on a replica. With several writers, snapshots
        // can disagree about the order of commits.
        if isolation == IsolationLevel::Serializable
            && !txn.validates_reads()
            && (!self.keeps_transaction_open() || !self.store.is_writable())
        {
            isolation = IsolationLevel::RepeatableRead;
        }
        let mut slot = self.slot.lock();
        (slot.txn, slot.isolation) = (Some(txn), isolation);
        Ok(())
    }

    /// Adds a warning if the statement's row locks did not reach the lock server.
    pub(super) fn report_lock_warning(&self) {
        if !self.context.instance.variables.has_cluster_row_locks() {
            return;
        }
        let warning = self.slot.lock().txn.as_mut().and_then(|txn| txn.take_lock_warning());
        if let Some(text) = warning {
            self.context.session.lock().add_warnings(&[SqlError::new(NO_EFFECT_WARNING, text)]);
        }
    }
}
