//! Cleanup after an instance becomes the writer: rolls back the previous writer's unfinished schema changes,
//! and upgrades tables stored by an earlier release. Only statements on affected tables wait for it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;

use super::SessionManager;

/// Pause between attempts to clean up after a promotion, while work remains.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The errors of a rebuild that do not depend on the rows: outages, conflicts and concurrent schema changes.
const TRANSIENT_ERRORS: [u16; 8] = [1030, 1146, 1205, 1213, 1290, 1412, 3024, 3170];

impl SessionManager {
    /// Starts a thread that rolls back the previous writer's unfinished schema changes and upgrades tables
    /// stored by an earlier release. It exits when it is done or this instance is no longer the writer.
    pub fn start_takeover_cleanup(self: &Arc<Self>) -> io::Result<JoinHandle<()>> {
        let sessions = self.clone();
        let reign = self.instance.host.writer_term();
        let work = move || {
            let is_writer = || sessions.writable() && sessions.instance.host.writer_term() == reign;
            let mut skipped = Vec::new();
            while is_writer() {
                match sessions.run_takeover_cleanup(&is_writer, &mut skipped) {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => {
                        tracing::warn!(%error, "cleanup after the previous writer failed; retrying")
                    }
                }
                KillSignal::default().wait(RETRY_PAUSE);
            }
        };
        thread::Builder::new().name("takeover".to_owned()).spawn(work)
    }

    /// Makes one attempt to roll back unfinished schema changes and upgrade old tables. Returns false if work
    /// remains. A failure on one table does not stop the others. `skipped` collects the tables that need the
    /// user to correct a row first, such as a new duplicate.
    fn run_takeover_cleanup(&self, is_writer: &dyn Fn() -> bool, skipped: &mut Vec<u32>) -> SqlResult<bool> {
        let mut session = self.open_internal()?;
        session.with_ddl_executor(|executor| executor.roll_back_abandoned_changes())?;
        session.with_ddl_executor(|executor| executor.collect_garbage())?;
        // While an earlier release runs, new tables are stored in its format too.
        let is_upgraded = session.with_ddl_executor(|executor| executor.supports_unicode_weights())?;
        let tables = session.with_ddl_executor(|executor| executor.outdated_tables())?;
        let (mut left, mut failed) = (tables.len(), None);
        let gauge = &self.instance.outdated_tables;
        gauge.store(left, Ordering::Relaxed);
        for table in &tables {
            if skipped.contains(&table.id) || !is_upgraded && !table.needs_index_rebuild() {
                continue;
            }
            if !is_writer() {
                return Ok(false);
            }
            tracing::info!(
                table.database,
                table.name,
                left,
                "rebuilding a table that an earlier release stored in an older format"
            );
            match session.with_ddl_executor(|executor| executor.upgrade_table(table)) {
                Ok(true) => {
                    left -= 1;
                    gauge.store(left, Ordering::Relaxed);
                }
                Ok(false) => {}
                Err(error) if !TRANSIENT_ERRORS.contains(&error.code) && !table.needs_index_rebuild() => {
                    tracing::warn!(table.database, table.name, %error, "the table keeps its old sort order; correct its rows and run ALTER TABLE ... FORCE");
                    skipped.push(table.id);
                }
                Err(error) => failed = Some(error),
            }
        }
        let rejected = tables.iter().filter(|table| skipped.contains(&table.id)).count();
        failed.map_or(Ok(is_upgraded && left == rejected), Err)
    }
}
