//! The SET statement: system variables, user variables, character sets and transaction characteristics. Also
//! the settings that apply when a client connects.

use std::borrow::Cow;

use node_sql_catalog::plan::{SetItem, SetValue};
use node_sql_catalog::variables::AssignedValue;
use node_sql_parser::ast::VariableScope;
use node_sql_parser::client_text::decode_client_text;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::types::Value;

use super::{ResultSink, Session};
use crate::connection::BindValues;

/// The cluster stores this variable, unlike all others.
fn is_gtid_purged(scope: VariableScope, name: &str) -> bool {
    scope == VariableScope::Global && name.eq_ignore_ascii_case("gtid_purged")
}

impl Session {
    /// Converts a statement from `character_set_client`.
    pub fn decode_statement<'s>(&self, sql: &'s [u8]) -> Cow<'s, str> {
        let (charset, mode) = {
            let variables = &self.context.session.lock().variables;
            (variables.charsets().0, variables.sql_mode())
        };
        decode_client_text(sql, charset, mode)
    }

    /// Applies the collation that the client requested at login, or the server's collation if
    /// `character_set_client_handshake` is OFF.
    pub fn negotiate_collation(&mut self, requested: u16) {
        let id = {
            let variables = &self.context.session.lock().variables;
            let follows_client = variables.is_enabled("character_set_client_handshake");
            if follows_client { requested } else { variables.server_collation().info().id }
        };
        self.set_collation(id);
        // The client knows its own character set, so the login does not report it as a change.
        self.context.session.lock().variables.take_assigned();
    }

    /// Runs the statements of `init_connect`. Administrators skip them, so that they can repair a value that
    /// fails.
    ///
    /// # Errors
    ///
    /// Returns the error of the first statement that fails.
    pub fn run_init_connect(&mut self, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let statements = self.context.instance.variables.get("init_connect")?;
        let statements = statements.text();
        if statements.trim().is_empty() || self.is_connection_admin()? {
            return Ok(());
        }
        self.query(&statements, true, sink)
    }

    /// Executes SET. As in MySQL, all values are evaluated and checked before the first one is assigned.
    pub(super) fn set(&mut self, items: &[SetItem], values: BindValues<'_>) -> SqlResult<()> {
        let (mut assigned, mut has_side_effects) = (Vec::with_capacity(items.len()), false);
        for item in items {
            let value = item.value().map_or(Ok(None), |value| self.evaluate_set_value(value, values));
            assigned
                .push(value.map_err(|error| if has_side_effects { error.without_retry() } else { error })?);
            has_side_effects |= item.query().is_some_and(|query| query.calls_stored_functions);
        }
        for (item, value) in items.iter().zip(&assigned) {
            self.check_set_item(item, value.as_ref())?;
        }
        items
            .iter()
            .zip(assigned)
            .try_for_each(|(item, value)| self.set_item(item, value))
            .map_err(SqlError::without_retry)
    }

    fn check_set_item(&self, item: &SetItem, assigned: Option<&Value>) -> SqlResult<()> {
        let SetItem::Variable { scope, name, is_one_shot, persists_only, .. } = item else { return Ok(()) };
        if *is_one_shot && self.in_transaction() {
            return Err(SqlError::transaction_in_progress());
        }
        let to = assigned.cloned().map_or(AssignedValue::Default, AssignedValue::Value);
        self.engine.check_assignment(*scope, name, &to, self.in_transaction())?;
        let variables = &self.context.session.lock().variables;
        if *persists_only {
            variables.check_persist_only(name, to)
        } else if is_gtid_purged(*scope, name) {
            Ok(())
        } else {
            variables.check(*scope, name, to)
        }
    }

    fn set_item(&mut self, item: &SetItem, assigned: Option<Value>) -> SqlResult<()> {
        match item {
            SetItem::Variable { scope, name, .. } if is_gtid_purged(*scope, name) => {
                self.set_purged_gtids(assigned.as_ref())?;
            }
            SetItem::Variable { scope, name, is_one_shot, .. } => {
                let to = assigned.map_or(AssignedValue::Default, AssignedValue::Value);
                if *is_one_shot {
                    self.set_for_next_transaction(name, to)?;
                } else {
                    self.set_variable(*scope, name, to)?;
                }
            }
            SetItem::User { name, value } => {
                let ty = value.user_variable_type();
                let value = assigned.unwrap_or(Value::Null);
                self.context.session.lock().set_user_variable(name, value, ty)?;
            }
            // The interpreter assigns a stored program's local variables.
            SetItem::Local { .. } => {}
            SetItem::Names { charset, collation, literals } => {
                let mut session = self.context.session.lock();
                session.variables.set_names(charset.as_deref(), collation.as_deref(), *literals)?;
            }
        }
        Ok(())
    }

    /// Evaluates the value of an assignment. Returns `None` for DEFAULT.
    fn evaluate_set_value(&mut self, value: &SetValue, values: BindValues<'_>) -> SqlResult<Option<Value>> {
        Ok(match value {
            SetValue::Default => None,
            SetValue::Constant(value) => Some(value.clone()),
            SetValue::Expression(query) => Some(self.query_scalar(query, values)?),
        })
    }

    fn set_variable(&mut self, scope: VariableScope, name: &str, to: AssignedValue) -> SqlResult<()> {
        let before = self.autocommit();
        self.update_overrides(scope, name == "transaction_isolation", name == "transaction_read_only");
        self.engine.assign_variable(scope, name, to)?;
        if name == "autocommit" && !before && self.autocommit() {
            // MySQL commits the open transaction when autocommit is switched on.
            self.keep_characteristics(Self::commit)?;
        }
        Ok(())
    }

    /// Executes `SET @@transaction_isolation` or `SET @@transaction_read_only`.
    fn set_for_next_transaction(&mut self, name: &str, to: AssignedValue) -> SqlResult<()> {
        let mut variables = self.context.session.lock().variables.clone();
        variables.set(VariableScope::Session, name, to)?;
        if name == "transaction_isolation" {
            self.set_transaction(None, Some(variables.isolation()), None)
        } else {
            self.set_transaction(None, None, Some(variables.is_enabled("transaction_read_only")))
        }
    }

    /// Precedes a change of the session's isolation level or access mode. The change replaces an earlier SET
    /// TRANSACTION, but does not affect an open transaction.
    fn update_overrides(&mut self, scope: VariableScope, isolation: bool, read_only: bool) {
        if self.in_transaction() {
            self.pin_characteristics();
        } else if scope == VariableScope::Session {
            self.transaction.overrides.isolation.take_if(|_| isolation);
            self.transaction.overrides.read_only.take_if(|_| read_only);
        }
    }

    pub(super) fn set_transaction(
        &mut self,
        scope: Option<VariableScope>,
        isolation: Option<IsolationLevel>,
        read_only: Option<bool>,
    ) -> SqlResult<()> {
        if isolation == Some(IsolationLevel::Serializable) && !self.store.supports_serializable() {
            return Err(SqlError::not_serializable());
        }
        let Some(scope) = scope else {
            if self.in_transaction() {
                return Err(SqlError::transaction_in_progress());
            }
            self.transaction.overrides.isolation = isolation.or(self.transaction.overrides.isolation);
            self.transaction.overrides.read_only = read_only.or(self.transaction.overrides.read_only);
            return Ok(());
        };
        self.engine.check_scope_allowed(scope)?;
        self.update_overrides(scope, isolation.is_some(), read_only.is_some());
        let mut session = self.context.session.lock();
        if let Some(level) = isolation {
            session.variables.set_isolation(scope, level)?;
        }
        if let Some(read_only) = read_only {
            let value = AssignedValue::Value(Value::Int(i64::from(read_only)));
            session.variables.set(scope, "transaction_read_only", value)?;
        }
        Ok(())
    }
}
