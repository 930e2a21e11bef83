//! The statements that isolate the tests of a database from each other (`docs/rfcs/0034-test-isolation.md`).
//!
//! Each step can be repeated, so a statement that fails or is interrupted is simply run again.

use node_coordination::cluster_locks::{KillOutcome, KillRequest};
use node_error_codes::{ER_KILL_DENIED_ERROR, ER_LOCK_WAIT_TIMEOUT, ER_UNKNOWN_ERROR};
use node_fault_rules::rules::StoredRule;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::ReaderKind;
use node_sql_catalog::plan::Statement;
use node_sql_frontend::can_inject_faults;
use node_sql_parser::ast::LockStatement;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::faults::{InjectedFault, TestStep};
use node_sql_types::literals::quote_identifier;
use node_store_api::row_store::{ReadMode, TxnOptions};
use node_tables::catalog_rows::replica_fault_key;

use super::Session;
use super::call::DiscardSink;
use crate::connection::{BindValues, translate_in_session};
use crate::ddl::TestCopy;
use crate::interpreter::is_in_stored_program;

/// How long a copy waits for a lock. MySQL's default for metadata locks is a year.
const LOCK_WAIT_SECONDS: i64 = 10;

impl Session {
    /// Returns whether the caller must wait until the replicas have applied the step.
    pub(super) fn execute_test_step(&mut self, step: TestStep, database: &str) -> SqlResult<bool> {
        let instance = self.context.instance.clone();
        let refuse = |reason| Err(SqlError::new(ER_UNKNOWN_ERROR, format!("ALTER SYSTEM {step} {reason}")));
        if is_in_stored_program() {
            return refuse("cannot run in a stored program");
        }
        if !self.store.is_writable() {
            return Err(SqlError::read_only_server());
        }
        // Some of these steps copy the database, which is DDL, so all of them commit.
        if !matches!(step, TestStep::Begin | TestStep::End) {
            self.commit()?;
        }
        let has_replica = !instance.host.multi_master() && instance.host.replicas().len() > 1;
        match step {
            TestStep::SaveBaseline => self.save_baseline(database)?,
            TestStep::Begin => self.begin_test(database)?,
            TestStep::End => self.end_test(database)?,
            TestStep::SyncReader => self.sync_reader(database)?,
            TestStep::HoldReader | TestStep::ReleaseReader if !instance.is_temporary => {
                return refuse(
                    "needs the cluster of `playground run`. Use SIMULATE STALE READS on a replica",
                );
            }
            TestStep::HoldReader if instance.host.multi_master() => {
                return refuse("needs a single-master cluster, because only that mode has replicas");
            }
            TestStep::HoldReader => self.change_reader(database, Some(true))?,
            TestStep::ReleaseReader => self.change_reader(database, Some(false))?,
        }
        // Other kinds of reader wait for the commits themselves.
        let concerns_reader = !matches!(step, TestStep::SaveBaseline | TestStep::End);
        Ok(concerns_reader && has_replica && instance.reader == ReaderKind::Live)
    }

    fn save_baseline(&mut self, database: &str) -> SqlResult<()> {
        self.copy_database(database, &TestCopy::Baseline.name(database))?;
        self.with_ddl_executor(|executor| executor.record_baseline_events(database))
    }

    fn begin_test(&mut self, database: &str) -> SqlResult<()> {
        let baseline = TestCopy::Baseline.name(database);
        let has_baseline = self.schema_view().database(&baseline)?.is_some();
        if !has_baseline && !self.context.instance.is_temporary {
            let text = format!("Database '{database}' has no baseline. Run ALTER SYSTEM SAVE BASELINE first");
            return Err(SqlError::new(ER_UNKNOWN_ERROR, text));
        }
        self.release_own_leftovers()?;
        // A hanging statement continues when its rule ends, and may then commit.
        self.end_test_rules(database)?;
        // An event that is dropped only after the reset could start once more.
        if has_baseline && self.schema_view().events()?.iter().any(|event| event.database == database) {
            self.with_ddl_executor(|executor| executor.drop_new_events(database))?;
        }
        let has_closed = self.close_leftovers(database)?;
        if has_baseline {
            self.copy_database(&baseline, database)?;
        } else {
            self.save_baseline(database)?;
        }
        if self.context.instance.reader == ReaderKind::Stale {
            self.copy_database(database, &TestCopy::Reader.name(database))?;
        }
        self.with_ddl_executor(|executor| executor.record_reader_change(database, None))?;
        if has_closed {
            let text = "Connections were closed, because an earlier test left a transaction or lock open";
            self.context.session.lock().warn(WarningLevel::Warning, ER_UNKNOWN_ERROR, text);
        }
        Ok(())
    }

    fn end_test(&self, database: &str) -> SqlResult<()> {
        let ended = self.end_test_rules(database)?;
        let unfired = Vec::from_iter(ended.iter().filter(|it| it.hits() == 0).map(|it| it.rule.to_string()));
        if unfired.is_empty() {
            return Ok(());
        }
        let is_own = |stored: &StoredRule| stored.hits() == 0 && stored.creator == self.cluster_wide_id();
        let hint =
            if ended.iter().any(is_own) { ". A rule never matches the connection that added it" } else { "" };
        let rules = unfired.join("; ");
        let text = format!("This fault never fired, so the test did not exercise it: {rules}{hint}");
        Err(SqlError::new(ER_UNKNOWN_ERROR, text))
    }

    fn sync_reader(&mut self, database: &str) -> SqlResult<()> {
        self.require_database(database)?;
        let follows_default = self.schema_view().test_state(database)?.is_reader_held.is_none();
        if follows_default && self.context.instance.reader == ReaderKind::Stale {
            self.change_reader(database, None)?;
        }
        Ok(())
    }

    /// Makes the reader show all commits so far.
    fn change_reader(&mut self, database: &str, is_held: Option<bool>) -> SqlResult<()> {
        if is_held != Some(false) {
            self.copy_database(database, &TestCopy::Reader.name(database))?;
        }
        self.with_ddl_executor(|executor| executor.record_reader_change(database, is_held))
    }

    fn require_database(&self, name: &str) -> SqlResult<()> {
        self.schema_view().database(name)?.map(drop).ok_or_else(|| SqlError::unknown_database(name))
    }

    /// Ends the database's rules, and returns them. An account that may start any fault also ends those that belong to
    /// no database.
    fn end_test_rules(&self, database: &str) -> SqlResult<Vec<StoredRule>> {
        let (ends_all, store) = (can_inject_faults(&*self.privileges()?), self.fault_rule_store());
        let is_ended = |stored: &StoredRule| stored.rule.scope().map_or(ends_all, |scope| scope == database);
        let mut ends_replica_fault = false;
        if ends_all {
            self.context.instance.host.inject_fault(&InjectedFault::End)?;
            let row =
                self.store.begin(TxnOptions::default()).get(&replica_fault_key(), ReadMode::Snapshot)?;
            ends_replica_fault = row.is_some();
        }
        if !ends_replica_fault && !store.read()?.rules.iter().any(is_ended) {
            return Ok(Vec::new());
        }
        store.update(|rules, txn| {
            if ends_replica_fault {
                txn.delete(replica_fault_key())?;
            }
            Ok(rules.rules.extract_if(.., |stored| is_ended(stored)).collect())
        })
    }

    /// Leaves this session without a transaction, locks or temporary tables.
    fn release_own_leftovers(&mut self) -> SqlResult<()> {
        self.detach_xa_branch();
        self.reset_transaction();
        self.execute_lock_statement(&LockStatement::UnlockTables)?;
        self.context.release_all_named_locks();
        if !self.context.session.lock().temporary_tables.is_empty() {
            self.drop_all_temporary_tables();
            self.plans = Default::default();
        }
        Ok(())
    }

    /// Closes the leftovers on all writers, and returns whether there were any.
    fn close_leftovers(&self, database: &str) -> SqlResult<bool> {
        let (instance, own) = (&self.context.instance, self.kill_request(self.cluster_wide_id().1, true));
        let request = KillRequest {
            is_connection_admin: own.is_connection_admin || instance.is_temporary,
            is_system_user: own.is_system_user || instance.is_temporary,
            test_database: Some(database.to_owned()),
            ..own
        };
        let mut outcomes = vec![self.session_manager().close_leftovers(&request, database)];
        if let Some(cluster) = instance.coordination.cluster_locks.get() {
            outcomes.extend(cluster.broadcast_kill(&request, &self.interrupt.kill.flag())?);
        }
        if outcomes.contains(&KillOutcome::Denied) {
            let text = format!("Closing another user's connection to '{database}' needs CONNECTION_ADMIN");
            return Err(SqlError::new(ER_KILL_DENIED_ERROR, text));
        }
        Ok(outcomes.contains(&KillOutcome::Killed))
    }

    /// Makes the database `to` equal to `from`. On a temporary cluster, the account needs no privileges for the copy.
    fn copy_database(&mut self, from: &str, to: &str) -> SqlResult<()> {
        let verb = if self.schema_view().database(to)?.is_some() { "RESET" } else { "CREATE" };
        let sql =
            format!("{verb} DATABASE {} FROM TEMPLATE {}", quote_identifier(to), quote_identifier(from));
        let swap_account = |account| std::mem::replace(&mut self.context.session.lock().account, account);
        let own = self.context.instance.is_temporary.then(|| swap_account(AccountName::default()));
        let plan = translate_in_session(&self.context, &sql, &self.schema_view());
        own.map(swap_account);
        let Statement::Ddl(ddl) = plan?.statement else {
            return Err(SqlError::internal("the copy of a database is not planned as DDL"));
        };
        let timeouts = self.context.session.lock().variables.limit_lock_waits(LOCK_WAIT_SECONDS);
        let result = self.execute_ddl(&ddl, BindValues::default(), &mut DiscardSink);
        let mut session = self.context.session.lock();
        session.variables.restore_after_hints(timeouts);
        // The only warning is that events are not copied, and they stay in their database.
        session.clear_warnings();
        result.map_err(|mut error| {
            if error.code == ER_LOCK_WAIT_TIMEOUT && error.retry_reason().is_none() {
                error.message +=
                    ". A prepared XA transaction or a lock from outside the database blocks the copy";
            }
            error
        })
    }
}
