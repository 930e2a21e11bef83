//! The session's privileges, and the checks of commands that are not statements.

use std::sync::Arc;

use node_sql_catalog::accounts::{Privileges, Rights};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::ProcessInfo;
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;

impl Session {
    /// What the session may do.
    pub(super) fn rights(&self) -> SqlResult<Arc<Rights>> {
        let (account, roles) = {
            let session = self.context.session.lock();
            (session.account.clone(), session.roles.clone())
        };
        self.view().rights(&account, &roles)
    }

    /// Whether the session may end that connection. One of another user needs CONNECTION_ADMIN, and SYSTEM_USER if that
    /// user has it.
    pub fn may_kill(&self, id: u64) -> bool {
        let instance = &self.context.instance;
        let Some(process) = instance.host.processes().into_iter().find(|process| process.id == id) else {
            return true;
        };
        let origin =
            instance.forwarded.lock().get(&id).map(|origin| (origin.user.clone(), origin.host.clone()));
        let (user, host) = origin.unwrap_or_else(|| {
            let host = process.host.rsplit_once(':').map_or(process.host.as_str(), |(host, _)| host);
            (process.user.clone(), host.to_owned())
        });
        if user == self.context.session.lock().user {
            return true;
        }
        let (Ok(rights), Ok(accounts)) = (self.rights(), self.view().accounts()) else { return false };
        let protected =
            accounts.of(&user, &host).is_some_and(|account| accounts.is_system_user(&account.who));
        rights.on_server().has_any(Privileges::SUPER.and(Privileges::CONNECTION_ADMIN))
            && (!protected || rights.on_server().has(Privileges::SYSTEM_USER))
    }

    /// Every connection without its statement, for `mysqladmin debug`.
    pub fn debug(&self) -> SqlResult<Vec<ProcessInfo>> {
        if !self.rights()?.on_server().has(Privileges::SUPER) {
            return Err(SqlError::specific_access_denied_error("SUPER"));
        }
        let processes = self.context.instance.host.processes().into_iter();
        Ok(processes.map(|process| ProcessInfo { info: None, ..process }).collect())
    }
}
