//! The rules for assigning a system variable, which sessions share with stored functions and triggers.

use node_error_codes::{
    ER_CANT_CHANGE_TX_CHARACTERISTICS, ER_INSIDE_TRANSACTION_PREVENTS_SWITCH_SQL_LOG_BIN,
};
use node_sql_catalog::variables::AssignedValue;
use node_sql_parser::ast::VariableScope;
use node_sql_types::error::{SqlError, SqlResult};

use crate::connection::QueryEngine;

impl QueryEngine {
    /// On Aurora, no account has the privileges for SET GLOBAL.
    pub(crate) fn check_scope_allowed(&self, scope: VariableScope) -> SqlResult<()> {
        if scope == VariableScope::Global
            && !self.context.session.lock().variables.is_enabled("borealis_allow_set_global")
        {
            return Err(SqlError::specific_access_denied_error("SUPER or SYSTEM_VARIABLES_ADMIN"));
        }
        Ok(())
    }

    /// Checks that the cluster and the state of the session allow an assignment.
    pub(crate) fn check_assignment(
        &self,
        scope: VariableScope,
        name: &str,
        to: &AssignedValue,
        in_transaction: bool,
    ) -> SqlResult<()> {
        // A level can also be given as its position in the list of levels.
        let is_serializable = || matches!(to, AssignedValue::Value(value) if ["SERIALIZABLE", "3"].iter().any(|text| value.text().eq_ignore_ascii_case(text)));
        self.check_scope_allowed(scope)?;
        match name {
            "aurora_mm_session_consistency_level" | "aurora_replica_read_consistency" if in_transaction => {
                let text = format!("Variable '{name}' cannot be changed while a transaction is open");
                Err(SqlError::new(ER_CANT_CHANGE_TX_CHARACTERISTICS, text))
            }
            "sql_log_bin" if in_transaction => Err(SqlError::new(
                ER_INSIDE_TRANSACTION_PREVENTS_SWITCH_SQL_LOG_BIN,
                "Cannot modify @@session.sql_log_bin inside a transaction",
            )),
            "transaction_isolation" | "tx_isolation"
                if is_serializable() && !self.store.supports_serializable() =>
            {
                Err(SqlError::not_serializable())
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn assign_variable(
        &self,
        scope: VariableScope,
        name: &str,
        to: AssignedValue,
    ) -> SqlResult<()> {
        self.context.session.lock().set_variable(scope, name, to)?;
        if scope == VariableScope::Global {
            self.context.instance.host.on_global_variable_set(&self.context.instance.variables);
        }
        Ok(())
    }
}
