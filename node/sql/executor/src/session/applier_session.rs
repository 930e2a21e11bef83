//! The session in which inbound replication applies a source's rows, and runs its statements with the settings that
//! their events carry. The applier reaches the session only through [`ApplierSession`].

use std::sync::Arc;

use mysql_common::binlog::consts::RowsEventFlags;
use mysql_common::binlog::events::{QueryEvent, RowsEventData};
use node_binlog::StatementSettings;
use node_binlog_store::Progress;
use node_error_codes::{ER_PASSWORD_FORMAT, ER_UNKNOWN_COLLATION};
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{InstanceState, KillSignal, SessionKind};
use node_sql_catalog::variables::AssignedValue;
use node_sql_parser::ast::{Command, DdlCommand, EventSpec, Statement, VariableScope};
use node_sql_parser::lexer::decode_statement;
use node_sql_parser::{parse, parse_statement, without_overrides};
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::programs::{EventStatus, Routine};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;
use node_store_api::row_store::{LockWait, RowStore, StoreTxn};

use super::call::DiscardSink;
use super::{Session, SessionInterrupt, SessionManager};
use crate::binary_log::{SourceDdl, SourceDdlLogging};
use crate::connection::BindValues;
use crate::dml::DmlExecutor;
use crate::replication::deployment::Deployment;
use crate::replication::insert_order::InsertOrder;
use crate::replication::is_ignored_table;
use crate::replication::source::{damaged_event, unsupported_event};
use crate::replication::source_table::SourceTable;
use crate::rows::with_txn;
use crate::schema::SchemaView;

const ROW_SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', timestamp = DEFAULT, lc_time_names = 'en_US', \
    sql_mode = '', autocommit = 1, transaction_isolation = 'READ-COMMITTED', transaction_read_only = 0, \
    sql_require_primary_key = 0, sql_generate_invisible_primary_key = 0, innodb_strict_mode = 0";

/// The statement of a source that the applier is running.
pub(super) struct ReplicatedStatement {
    pub(super) source: SourceDdl,
    invoker: Option<AccountName>,
}

/// Recognizes the DDL with which `mysql_tzinfo_to_sql` loads the time zones.
fn changes_ignored_table(text: &str, mode: SqlMode, default_database: &str) -> bool {
    let (database, table) = match parse(text, mode) {
        Ok((Statement::Command(command), _)) => match *command {
            Command::Ddl(DdlCommand::Truncate(name)) => (name.database, name.table),
            _ => return false,
        },
        Ok((Statement::AlterTable(name, _), _)) => name.into_parts(),
        _ => return false,
    };
    is_ignored_table(if database.is_empty() { default_database } else { &database }, &table)
}

/// A session with all privileges, whose writes pass the fence of a blue/green deployment.
pub(crate) struct ApplierSession(Session);

impl ApplierSession {
    pub(crate) fn open(sessions: &SessionManager) -> SqlResult<Self> {
        sessions.create_session(SessionKind::Applier, 0, "", "localhost", Account::default()).map(Self)
    }

    pub(crate) fn instance(&self) -> &Arc<InstanceState> {
        &self.0.context.instance
    }

    pub(crate) fn store(&self) -> &dyn RowStore {
        &*self.0.store
    }

    pub(crate) fn catalog(&self) -> SchemaView {
        self.0.schema_view()
    }

    pub(crate) fn interrupt(&self) -> Arc<SessionInterrupt> {
        self.0.interrupt()
    }

    pub(crate) fn kill(&self) -> &KillSignal {
        &self.0.interrupt.kill
    }

    /// Returns the owner of the session's metadata locks.
    pub(crate) fn lock_owner(&self) -> u64 {
        self.0.engine.metadata_lock_owner()
    }

    /// Sets the Unix time at which the next changes are logged.
    pub(crate) fn set_time(&self, seconds: u32) {
        self.0.context.session.lock().statement.start_micros = i64::from(seconds) * 1_000_000;
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.0.in_transaction()
    }

    /// Starts a statement, and a transaction if none is open.
    pub(crate) fn begin_statement(&mut self) -> SqlResult<()> {
        if !self.0.in_transaction() {
            self.0.start_transaction(Some(false));
        }
        self.0.begin_statement()
    }

    /// Runs `body` in the open transaction.
    pub(crate) fn with_txn<T>(
        &self,
        body: impl FnOnce(&mut dyn StoreTxn, LockWait) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let wait = self.0.lock_wait();
        with_txn(&self.0.slot, |txn| Ok(body(txn, wait)))?
    }

    pub(crate) fn commit(&mut self) -> SqlResult<()> {
        self.0.commit()
    }

    pub(crate) fn roll_back(&mut self) {
        self.0.reset_transaction();
    }

    /// Runs `body` in a separate transaction, which is retried after a conflict.
    pub(crate) fn run_own_transaction<T>(
        &mut self,
        mut body: impl FnMut(&mut dyn StoreTxn, LockWait) -> SqlResult<T>,
    ) -> SqlResult<T> {
        self.0.with_ddl_executor(|executor| {
            let wait = executor.wait;
            executor.transaction(|_, txn| body(txn, wait))
        })
    }

    /// Applies an event's rows in the open transaction. `inserted_by` is the source's connection if they are new.
    pub(crate) fn apply_rows(
        &self,
        source: &SourceTable,
        rows: &RowsEventData<'_>,
        insert_order: &mut InsertOrder,
        inserted_by: Option<u32>,
    ) -> SqlResult<()> {
        let checks_keys = !rows.flags().contains(RowsEventFlags::NO_FOREIGN_KEY_CHECKS);
        self.0.set_own_variable("foreign_key_checks", checks_keys.into())?;
        let view = self.0.schema_view();
        let executor = DmlExecutor::new(&self.0.engine, &view, BindValues::default());
        executor.lock_table_definition(&source.table)?;
        insert_order.record_change(&self.0.slot, &source.table, inserted_by)?;
        let mut last_found = None;
        source.for_each_row(rows, |before, after| {
            executor.apply_replicated_row(source, (before, after), &mut last_found)
        })
    }

    /// Sets the variables under which rows are applied.
    pub(crate) fn reset_settings(&mut self) -> SqlResult<()> {
        self.0.query(ROW_SETTINGS, false, &mut DiscardSink)
    }

    /// `progress` is stored by the transaction in which the statement takes effect.
    pub(crate) fn run_statement(
        &mut self,
        event: &QueryEvent<'_>,
        text: &[u8],
        seconds: u32,
        progress: &Progress,
        logging: SourceDdlLogging,
        insert_order: &InsertOrder,
    ) -> SqlResult<()> {
        let settings = StatementSettings::decode(event.status_vars_raw());
        let settings = settings.ok_or_else(|| damaged_event("the settings of a statement are cut short"))?;
        let source = SourceDdl {
            progress: progress.clone(),
            logging,
            has_auto_increment_step: settings.has_auto_increment_step,
            insert_order: insert_order.clone(),
        };
        let has_other_default =
            settings.utf8mb4_collation.is_some_and(|id| id != Collation::default().info().id);
        let invoker = self.adopt_event_settings(settings, seconds)?;
        let text = self.0.charsets().0.map_or_else(|| decode_statement(text), |charset| charset.decode(text));
        let mode = self.0.context.session.lock().variables.sql_mode();
        let text = without_overrides(&text, mode)?;
        // The statement's own execution reports a syntax error.
        let facts = parse_statement(&text, mode).map(|parsed| parsed.facts).unwrap_or_default();
        if has_other_default && facts.uses_default_utf8mb4_collation {
            return Err(unsupported_event(
                "a statement that depends on default_collation_for_utf8mb4",
                "Run it here with COLLATE clauses and sql_log_bin = 0, and skip it",
            ));
        }
        // The event of CREATE DATABASE names the database that does not exist yet.
        let database = self.0.schema_view().database(&fold_name(event.schema().into_owned()))?;
        let accounts = self.0.schema_view().accounts()?;
        let account =
            invoker.as_ref().filter(|_| facts.names_current_user).and_then(|name| accounts.get(name));
        self.0.run_as(account.unwrap_or(&Account::default()));
        {
            let mut session = self.0.context.session.lock();
            database.iter().for_each(|database| session.variables.set_database_collation(database.collation));
            session.database = database.map(|database| database.name);
        }
        self.0.replicated = Some(ReplicatedStatement { source, invoker });
        let result = self.0.query(&text, false, &mut DiscardSink);
        self.0.replicated = None;
        self.0.run_as(&Account::default());
        match result {
            Err(_) if changes_ignored_table(&text, mode, &event.schema()) => {}
            // If the account exists, MySQL changes nothing and logs the password in place of its hash.
            Err(error)
                if error.code == ER_PASSWORD_FORMAT
                    && text.starts_with("CREATE USER IF NOT EXISTS")
                    && text.matches(" IDENTIFIED WITH ").count() == 1 => {}
            result => result?,
        }
        self.reset_settings()
    }

    /// Runs a source's SAVEPOINT or ROLLBACK TO, whose name has the quotes of that session's SQL mode.
    pub(crate) fn run_savepoint(&mut self, text: &str) -> SqlResult<()> {
        self.0.set_own_variable("sql_mode", "ANSI_QUOTES".into())?;
        self.0.query(text, false, &mut DiscardSink)?;
        self.0.set_own_variable("sql_mode", "".into())
    }

    /// Returns the account that CURRENT_USER means.
    fn adopt_event_settings(
        &self,
        settings: StatementSettings,
        seconds: u32,
    ) -> SqlResult<Option<AccountName>> {
        let set = |name, value| self.0.set_own_variable(name, value);
        let collation = |id| {
            Collation::by_id(id)
                .ok_or_else(|| SqlError::new(ER_UNKNOWN_COLLATION, format!("Unknown collation: '{id}'")))
        };
        if let Some([client, connection, server]) = settings.collations {
            set("character_set_client", collation(client)?.info().charset.into())?;
            set("collation_connection", collation(connection)?.name().into())?;
            set("collation_server", collation(server)?.name().into())?;
        }
        // A MySQL 8.4 replica does not apply this restriction either.
        if self.0.context.session.lock().variables.sql_mode().version().is_8_4() {
            set("restrict_fk_on_non_standard_key", false.into())?;
        }
        let values = [
            ("foreign_key_checks", settings.checks_foreign_keys.map(Value::from)),
            ("sql_mode", settings.sql_mode.map(|mode| mode.to_string().into())),
            ("time_zone", settings.time_zone.map(Value::from)),
            ("lc_time_names", settings.locale.map(Value::from)),
            ("explicit_defaults_for_timestamp", settings.has_explicit_timestamp_defaults.map(Value::from)),
            ("timestamp", Some(Value::Double(f64::from(seconds) + settings.micros as f64 / 1e6))),
        ];
        values.into_iter().try_for_each(|(name, value)| value.map_or(Ok(()), |value| set(name, value)))?;
        Ok(settings.invoker.map(|[user, host]| AccountName::new(user, host)))
    }
}

impl Session {
    /// Sets a variable of a session that the server has opened for itself.
    pub(super) fn set_own_variable(&self, name: &str, value: Value) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        if session.variables.get(name)? == value {
            return Ok(());
        }
        session.set_variable(VariableScope::Session, name, AssignedValue::Value(value))
    }

    /// Lets the applier act as the account that has created a routine, whose automatic grants are not logged. Returns
    /// false if that account does not exist here.
    pub(super) fn adopt_routine_creator(&self, routine: &Routine) -> SqlResult<bool> {
        let Some(statement) = &self.replicated else { return Ok(true) };
        let creator =
            statement.invoker.clone().unwrap_or_else(|| AccountName::from_definer(&routine.definer));
        Ok(self.schema_view().accounts()?.get(&creator).map(|account| self.run_as(account)).is_some())
    }

    fn run_as(&self, account: &Account) {
        let mut session = self.context.session.lock();
        session.account = account.name.clone();
        session.roles = account.roles.iter().map(|(role, _)| role.clone()).collect();
    }

    /// Adapts an event of the source, which runs it and logs its changes. Green runs it once it is promoted.
    pub(super) fn adapt_replicated_event(&self, event: &mut EventSpec, is_new: bool) -> SqlResult<()> {
        let Some(statement) = &self.replicated else { return Ok(()) };
        if let Some(invoker) =
            statement.invoker.as_ref().filter(|_| event.definer == AccountName::default().to_string())
        {
            event.definer = invoker.to_string();
        }
        if event.status.map_or(is_new, |status| status == EventStatus::Enabled)
            && !Deployment::load(&*self.store, &self.context.instance)?.is_some_and(|it| it.follows_blue())
        {
            event.status = Some(EventStatus::DisabledOnReplica);
        }
        Ok(())
    }
}
