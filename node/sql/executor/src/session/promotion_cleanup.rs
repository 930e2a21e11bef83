//! Cleanup after an instance becomes the writer: rolls back the previous writer's unfinished schema changes,
//! and upgrades tables stored by an earlier release. Only statements on affected tables wait for it.
//!
//! Tables that only a user can repair are listed in the instance's status until they are repaired. This release creates
//! no such table in a cluster that has none, so the catalog is watched only while the list is not empty.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use node_error_codes::{ER_CAPACITY_EXCEEDED, ER_NO_SUCH_TABLE};
use node_sql_catalog::context::KillSignal;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::TableName;
use node_tables::definition::TableDef;

use super::{Session, SessionManager};
use crate::ddl::{TableSurvey, stored_name};

/// Pause between attempts to clean up after a promotion, while work remains.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of tables that the status names.
const WARNINGS_MAX: usize = 10;

impl SessionManager {
    /// Starts a thread that rolls back the previous writer's unfinished schema changes and upgrades tables
    /// stored by an earlier release. It exits when it is done or this instance is no longer the writer.
    pub fn start_takeover_cleanup(self: &Arc<Self>) -> io::Result<JoinHandle<()>> {
        let sessions = self.clone();
        let term = self.instance.host.writer_term();
        let work = move || {
            let mut skipped = BTreeSet::new();
            while sessions.is_writer_in(term) {
                match sessions.run_takeover_cleanup(term, &mut skipped) {
                    Ok(true) => return sessions.start_repair_watch(term),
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

    /// Returns a message for each table that needs a user's repair. Only a writer keeps the list up to date.
    pub fn table_warnings(&self) -> Vec<String> {
        self.background.table_warnings.lock().clone()
    }

    fn is_writer_in(&self, term: u64) -> bool {
        self.writable() && self.instance.host.writer_term() == term
    }

    /// Makes one attempt to roll back unfinished schema changes and upgrade old tables. Returns false if work
    /// remains. A failure on one table does not stop the others. `skipped` collects the tables that need the
    /// user to correct a row first, such as a new duplicate.
    fn run_takeover_cleanup(&self, term: u64, skipped: &mut BTreeSet<TableName>) -> SqlResult<bool> {
        let mut session = self.open_internal()?;
        session.with_ddl_executor(|executor| executor.roll_back_abandoned_changes())?;
        session.with_ddl_executor(|executor| executor.collect_garbage())?;
        let mut survey = self.publish_survey(&mut session, |name| skipped.contains(name))?;
        // While an earlier release runs, new tables are stored in its format too.
        let is_upgraded = session.with_ddl_executor(|executor| executor.supports_current_weights())?;
        let mut failed = None;
        for table in survey.outdated.iter().filter(|table| is_upgraded || table.needs_index_rebuild()) {
            if !self.is_writer_in(term) {
                return Ok(false);
            }
            let result = match is_upgraded {
                true => self.upgrade_with_linked_tables(&mut session, table, &survey, skipped),
                false => session.with_ddl_executor(|executor| executor.upgrade_table(table)).map(drop),
            };
            failed = result.err().or(failed);
        }
        if !survey.outdated.is_empty() {
            survey = self.publish_survey(&mut session, |name| skipped.contains(name))?;
        }
        let is_done =
            is_upgraded && survey.outdated.iter().all(|table| skipped.contains(&stored_name(table)));
        failed.map_or(Ok(is_done), Err)
    }

    /// Upgrades a table together with those that are linked to it, or adds them all to `skipped`.
    fn upgrade_with_linked_tables(
        &self,
        session: &mut Session,
        table: &TableDef,
        survey: &TableSurvey,
        skipped: &mut BTreeSet<TableName>,
    ) -> SqlResult<()> {
        let name = stored_name(table);
        if skipped.contains(&name) {
            return Ok(());
        }
        let group = session.with_ddl_executor(|executor| executor.upgrade_group(&name))?;
        if group.is_empty() {
            return Ok(());
        }
        let names: Vec<TableName> = group.iter().map(stored_name).collect();
        // A rebuild would hide that rows are missing.
        if survey.damaged.iter().any(|(damaged, _)| names.contains(damaged)) {
            skipped.extend(names);
            return Ok(());
        }
        let gauge = &self.instance.outdated_tables;
        let (left, linked) = (gauge.load(Ordering::Relaxed), group.len() - 1);
        tracing::info!(
            table.database,
            table.name,
            linked,
            left,
            "rebuilding a table that an earlier release stored in an older format"
        );
        match session.with_ddl_executor(|executor| executor.upgrade_together(&group)) {
            Ok(()) => gauge.store(left.saturating_sub(group.len()), Ordering::Relaxed),
            // Another session is changing one of the tables.
            Err(error) if error.retry_reason().is_some() => {}
            // These errors do not depend on the rows, so the user has nothing to correct.
            Err(error)
                if error.is_transient()
                    || matches!(error.code, ER_NO_SUCH_TABLE | ER_CAPACITY_EXCEEDED)
                    || group.iter().any(TableDef::needs_index_rebuild) =>
            {
                return Err(error);
            }
            Err(error) => {
                for TableDef { database, name, .. } in &group {
                    tracing::warn!(table.database = database, table.name = name, linked, %error, "the table keeps its old sort order; correct the row that the error names and run ALTER TABLE ... FORCE");
                }
                skipped.extend(names);
            }
        }
        Ok(())
    }

    /// Reads the catalog, and updates what the instance's status says about tables.
    fn publish_survey(
        &self,
        session: &mut Session,
        is_left_to_user: impl Fn(&TableName) -> bool,
    ) -> SqlResult<TableSurvey> {
        let survey = session.with_ddl_executor(|executor| executor.survey_tables())?;
        let mut warnings = survey.warnings(is_left_to_user);
        if warnings.len() > WARNINGS_MAX {
            let count = warnings.len();
            warnings.truncate(WARNINGS_MAX);
            warnings.push(format!("{count} tables need repair in all. CHECK TABLE finds the others."));
        }
        *self.background.table_warnings.lock() = warnings;
        self.instance.outdated_tables.store(survey.outdated.len(), Ordering::Relaxed);
        Ok(survey)
    }

    fn start_repair_watch(self: &Arc<Self>, term: u64) {
        if self.table_warnings().is_empty() && self.instance.outdated_tables.load(Ordering::Relaxed) == 0 {
            return;
        }
        let sessions = Arc::downgrade(self);
        let thread = thread::Builder::new().name("repair-watch".to_owned());
        if let Err(error) = thread.spawn(move || watch_repairs(&sessions, term)) {
            tracing::warn!(%error, "cannot watch the tables that need repair; the status keeps listing them");
        }
    }
}

/// Updates the status after each change of the catalog, until no table needs repair or the writer's term ends.
fn watch_repairs(sessions: &Weak<SessionManager>, term: u64) {
    let mut surveyed_version = None;
    while let Some(sessions) = sessions.upgrade().filter(|sessions| sessions.is_writer_in(term)) {
        let version = Some(sessions.store.catalog_version());
        if version != surveyed_version {
            match sessions
                .open_internal()
                .and_then(|mut session| sessions.publish_survey(&mut session, |_| true))
            {
                Ok(survey) if survey.outdated.is_empty() && survey.damaged.is_empty() => return,
                Ok(_) => surveyed_version = version,
                Err(error) => tracing::warn!(%error, "cannot list the tables that need repair; retrying"),
            }
        }
        KillSignal::default().wait(RETRY_PAUSE);
    }
}
