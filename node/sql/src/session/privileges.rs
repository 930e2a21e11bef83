//! The session's privileges, and privilege checks for protocol commands.

use std::sync::Arc;

use node_sql_catalog::accounts::{EffectivePrivileges, Privileges};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::ProcessInfo;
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

    /// Returns whether the session may kill a connection. Another user's connection requires
    /// CONNECTION_ADMIN, and also SYSTEM_USER if that user has it.
    pub fn may_kill(&self, id: u64) -> bool {
        let instance = &self.context.instance;
        let Some(process) = instance.host.processes().into_iter().find(|process| process.id == id) else {
            return true;
        };
        let origin = instance
            .forwarded_sessions
            .lock()
            .get(&id)
            .map(|origin| (origin.user.clone(), origin.host.clone()));
        let (user, host) = origin.unwrap_or_else(|| {
            let host = process.host.rsplit_once(':').map_or(process.host.as_str(), |(host, _)| host);
            (process.user.clone(), host.to_owned())
        });
        if user == self.context.session.lock().user {
            return true;
        }
        let (Ok(rights), Ok(accounts)) = (self.privileges(), self.schema_view().accounts()) else {
            return false;
        };
        let protected = accounts
            .find_for_login(&user, &host)
            .is_some_and(|account| accounts.is_system_user(&account.name));
        rights.global().intersects(Privileges::SUPER.union(Privileges::CONNECTION_ADMIN))
            && (!protected || rights.global().contains(Privileges::SYSTEM_USER))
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
