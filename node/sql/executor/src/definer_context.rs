//! Stored programs and views run with their definer's privileges.

use std::sync::Arc;

use node_locks::Mutex;
use node_sql_catalog::context::{SessionContext, SessionState};
use node_sql_parser::stored_program::StoredProgram;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::SqlResult;

/// Switches the session to the account of a view's or stored program's definer until it is dropped.
/// Meanwhile, that account also applies to programs with invoker privileges, prepared statements,
/// `information_schema` and CURRENT_USER().
pub(crate) struct DefinerContext {
    session: Arc<Mutex<SessionState>>,
    account: AccountName,
    roles: Vec<AccountName>,
    login: Option<AccountName>,
}

impl DefinerContext {
    pub(crate) fn enter(context: &SessionContext, definer: AccountName, roles: Vec<AccountName>) -> Self {
        let mut session = context.session.lock();
        let account = std::mem::replace(&mut session.account, definer);
        let roles = std::mem::replace(&mut session.roles, roles);
        let login = session.login.clone();
        session.login.get_or_insert_with(|| account.clone());
        Self { session: context.session.clone(), account, roles, login }
    }

    /// Enters the program's definer context. Returns `None` if the program runs with its invoker's
    /// privileges.
    pub(crate) fn for_program(context: &SessionContext, program: &StoredProgram) -> SqlResult<Option<Self>> {
        if let Some(refusal) = &program.definer_error {
            return Err(refusal.clone());
        }
        Ok(program
            .definer
            .clone()
            .map(|definer| Self::enter(context, definer, program.definer_roles.clone())))
    }
}

impl Drop for DefinerContext {
    fn drop(&mut self) {
        let mut session = self.session.lock();
        session.account = std::mem::take(&mut self.account);
        session.roles = std::mem::take(&mut self.roles);
        session.login = self.login.take();
    }
}
