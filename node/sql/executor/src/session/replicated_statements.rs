//! Runs a source's statement with the settings that its event carries.

use mysql_common::binlog::events::{QueryEvent, StatusVarVal};
use mysql_common::constants::Flags2;
use node_binlog::locale_name;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::variables::AssignedValue;
use node_sql_parser::ast::VariableScope;
use node_sql_parser::lexer::decode_statement;
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;

use super::Session;
use super::call::DiscardSink;
use crate::replication::records::Progress;

const ROW_SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', timestamp = DEFAULT, lc_time_names = 'en_US', \
    sql_mode = '', autocommit = 1, transaction_isolation = 'READ-COMMITTED', transaction_read_only = 0, \
    sql_require_primary_key = 0";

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
    ) -> SqlResult<()> {
        let invoker = self.adopt_event_settings(event, seconds)?;
        let text = self.charsets().0.map_or_else(|| decode_statement(text), |charset| charset.decode(text));
        // The event of CREATE DATABASE names the database that does not exist yet.
        let database = self.schema_view().database(&fold_name(event.schema().into_owned()))?;
        let own_account = {
            let mut session = self.context.session.lock();
            database.iter().for_each(|database| session.variables.set_database_collation(database.collation));
            session.database = database.map(|database| database.name);
            let invoker = invoker.filter(|_| text.to_ascii_uppercase().contains("CURRENT_USER"));
            invoker.map(|invoker| std::mem::replace(&mut session.account, invoker))
        };
        self.source_progress = Some(progress.clone());
        let result = self.query(&text, false, &mut DiscardSink);
        self.source_progress = None;
        own_account.into_iter().for_each(|account| self.context.session.lock().account = account);
        result?;
        self.reset_replication_settings()
    }

    /// Returns the account that CURRENT_USER means.
    fn adopt_event_settings(&self, event: &QueryEvent<'_>, seconds: u32) -> SqlResult<Option<AccountName>> {
        let set = |name, value| self.set_replication_variable(name, value);
        let collation = |id| {
            Collation::by_id(id).ok_or_else(|| SqlError::new(1273, format!("Unknown collation: '{id}'")))
        };
        let (mut micros, mut invoker) = (0, None);
        for variable in event.status_vars().iter() {
            match variable.get_value() {
                Ok(StatusVarVal::Flags2(flags)) => {
                    set(
                        "foreign_key_checks",
                        (!flags.get().contains(Flags2::OPTION_NO_FOREIGN_KEY_CHECKS)).into(),
                    )?;
                }
                Ok(StatusVarVal::SqlMode(mode)) => {
                    set("sql_mode", SqlMode::from_mysql_bits(mode.0).to_string().into())?
                }
                Ok(StatusVarVal::Charset { charset_client, collation_connection, collation_server }) => {
                    set("character_set_client", collation(charset_client)?.info().charset.into())?;
                    set("collation_connection", collation(collation_connection)?.name().into())?;
                    set("collation_server", collation(collation_server)?.name().into())?;
                }
                Ok(StatusVarVal::TimeZone(zone)) => set("time_zone", zone.as_str().into_owned().into())?,
                Ok(StatusVarVal::LcTimeNames(number)) => set("lc_time_names", locale_name(number).into())?,
                Ok(StatusVarVal::ExplicitDefaultsForTimestamp(is_on)) => {
                    set("explicit_defaults_for_timestamp", is_on.into())?
                }
                Ok(StatusVarVal::Microseconds(fraction)) => micros = fraction,
                Ok(StatusVarVal::Invoker { username, hostname }) => {
                    invoker = Some(AccountName::new(username.as_str(), hostname.as_str()));
                }
                Ok(_) | Err(_) => {}
            }
        }
        set("timestamp", Value::Double(f64::from(seconds) + f64::from(micros) / 1e6))?;
        Ok(invoker)
    }
}
