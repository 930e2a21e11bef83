//! Cleans up after schema changes that have ended or failed.

use node_schema_change::{RollbackOutcome, RunningChange};
use node_sql_types::error::SqlResult;

use super::DdlExecutor;

impl DdlExecutor<'_> {
    /// Tries to make a table writable by rolling back an abandoned change or upgrading its storage format.
    /// Returns false if the table is still not writable.
    pub(crate) fn try_make_writable(&mut self, table: u32) -> SqlResult<bool> {
        match self.catalog_session().poll_change(table)? {
            RollbackOutcome::NoChange => {}
            outcome => return Ok(self.note_rollback(outcome)),
        }
        match self
            .outdated_tables()?
            .into_iter()
            .find(|other| other.id == table && other.needs_index_rebuild())
        {
            Some(table) if self.store.is_writable() => self.upgrade_table(&table),
            outdated => Ok(outdated.is_none()),
        }
    }

    /// Rolls back every schema change that a failed instance left unfinished.
    pub(crate) fn roll_back_abandoned_changes(&mut self) -> SqlResult<()> {
        self.has_garbage |= self.catalog_session().roll_back_all_orphans()?;
        Ok(())
    }

    /// Rolls back a table's unfinished schema change, unless a session is still working on it.
    pub(crate) fn roll_back_orphaned_change(&mut self, table: u32) -> SqlResult<()> {
        self.note_rollback(self.catalog_session().roll_back_orphan(table)?);
        Ok(())
    }

    /// Drops a table that this session created with CREATE TABLE ... SELECT but could not fill.
    pub(crate) fn drop_unfilled_table(&mut self, change: &RunningChange, table: u32) {
        self.catalog_session().cancel(change, [table].into_iter());
        self.changing_tables.push(table);
        self.has_garbage = true;
    }

    pub(crate) fn collect_garbage(&self) -> SqlResult<()> {
        self.catalog_session().collect_garbage()
    }

    /// Returns whether a change was rolled back.
    fn note_rollback(&mut self, outcome: RollbackOutcome) -> bool {
        let is_rolled_back = outcome == RollbackOutcome::RolledBack;
        self.has_garbage |= is_rolled_back;
        is_rolled_back
    }
}
