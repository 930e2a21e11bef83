//! The session's privileges, and privilege checks for protocol commands.

use std::sync::Arc;

use node_sql_catalog::accounts::EffectivePrivileges;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::ProcessInfo;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;

impl Session {
    /// Returns the session's effective privileges.
    pub(super) fn privileges(&self) -> SqlResult<Arc<EffectivePrivileges>> {
        let (account, roles) = {
            let session = self.context.session.lock();
            (session.account.clone(), session.roles.clone())
        };
        self.schema_view().effective_privileges(&account, &roles)
    }

    /// Returns whether the user has SUPER or CONNECTION_ADMIN.
    pub fn is_connection_admin(&self) -> SqlResult<bool> {
        let privileges = self.privileges()?.global();
        Ok(privileges.contains(Privileges::SUPER) || privileges.contains(Privileges::CONNECTION_ADMIN))
    }

    /// Returns the process list without statement texts, for `mysqladmin debug`.
    pub fn debug_process_list(&self) -> SqlResult<Vec<ProcessInfo>> {
        if !self.privileges()?.global().contains(Privileges::SUPER) {
            return Err(SqlError::specific_access_denied_error("SUPER"));
        }
        let processes = self.context.instance.host.processes().into_iter();
        Ok(processes.map(|process| ProcessInfo { info: None, ..process }).collect())
    }
}
