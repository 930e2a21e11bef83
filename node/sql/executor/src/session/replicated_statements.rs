//! Runs a source's statement with the settings that its event carries.

use mysql_common::binlog::events::QueryEvent;
use node_binlog::StatementSettings;
use node_binlog_store::Progress;
use node_error_codes::{ER_PASSWORD_FORMAT, ER_UNKNOWN_COLLATION};
use node_sql_catalog::accounts::Account;
use node_sql_catalog::catalog::Catalog;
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

use super::Session;
use super::call::DiscardSink;
use crate::binary_log::{SourceDdl, SourceDdlLogging};
use crate::replication::deployment::Deployment;
use crate::replication::insert_order::InsertOrder;
use crate::replication::source::{damaged_event, unsupported_event};

const ROW_SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', timestamp = DEFAULT, lc_time_names = 'en_US', \
    sql_mode = '', autocommit = 1, transaction_isolation = 'READ-COMMITTED', transaction_read_only = 0, \
    sql_require_primary_key = 0, sql_generate_invisible_primary_key = 0, innodb_strict_mode = 0";

/// The statement of a source that the applier is running.
pub(super) struct ReplicatedStatement {
    pub(super) source: SourceDdl,
    invoker: Option<AccountName>,
}

/// Returns whether a source's changes of a table are ignored. Amazon RDS logs those of its own tables, such as its
/// heartbeat. The time zones are built in.
pub(super) fn is_ignored_table(database: &str, name: &str) -> bool {
    database == "mysql" && (name.starts_with("rds_") || name.starts_with("time_zone"))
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

impl Session {
    /// Sets the variables under which rows are applied.
    pub(super) fn reset_replication_settings(&mut self) -> SqlResult<()> {
        self.query(ROW_SETTINGS, false, &mut DiscardSink)
    }

    pub(super) fn set_replication_variable(&self, name: &str, value: Value) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        if session.variables.get(name)? == value {
            return Ok(());
        }
        session.set_variable(VariableScope::Session, name, AssignedValue::Value(value))
    }

    /// `progress` is stored by the transaction in which the statement takes effect.
    pub(super) fn run_replicated_statement(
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
        let text = self.charsets().0.map_or_else(|| decode_statement(text), |charset| charset.decode(text));
        let mode = self.context.session.lock().variables.sql_mode();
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
        let database = self.schema_view().database(&fold_name(event.schema().into_owned()))?;
        let accounts = self.schema_view().accounts()?;
        let account =
            invoker.as_ref().filter(|_| facts.names_current_user).and_then(|name| accounts.get(name));
        self.run_as(account.unwrap_or(&Account::default()));
        {
            let mut session = self.context.session.lock();
            database.iter().for_each(|database| session.variables.set_database_collation(database.collation));
            session.database = database.map(|database| database.name);
        }
        self.replicated = Some(ReplicatedStatement { source, invoker });
        let result = self.query(&text, false, &mut DiscardSink);
        self.replicated = None;
        self.run_as(&Account::default());
        match result {
            Err(_) if changes_ignored_table(&text, mode, &event.schema()) => {}
            // If the account exists, MySQL changes nothing and logs the password in place of its hash.
            Err(error)
                if error.code == ER_PASSWORD_FORMAT
                    && text.starts_with("CREATE USER IF NOT EXISTS")
                    && text.matches(" IDENTIFIED WITH ").count() == 1 => {}
            result => result?,
        }
        self.reset_replication_settings()
    }

    /// Runs a source's SAVEPOINT or ROLLBACK TO, whose name has the quotes of that session's SQL mode.
    pub(super) fn run_replicated_savepoint(&mut self, text: &str) -> SqlResult<()> {
        self.set_replication_variable("sql_mode", "ANSI_QUOTES".into())?;
        self.query(text, false, &mut DiscardSink)?;
        self.set_replication_variable("sql_mode", "".into())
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

    /// Returns the account that CURRENT_USER means.
    fn adopt_event_settings(
        &self,
        settings: StatementSettings,
        seconds: u32,
    ) -> SqlResult<Option<AccountName>> {
        let set = |name, value| self.set_replication_variable(name, value);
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
        if self.context.session.lock().variables.sql_mode().version().is_8_4() {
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
