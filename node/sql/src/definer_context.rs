//! Stored programs and views run with their definer's privileges.

use std::sync::Arc;

use node_locks::Mutex;
use node_sql_catalog::accounts::Who;
use node_sql_catalog::context::{Context, SessionState};
use node_sql_catalog::program::Program;
use node_sql_types::error::SqlResult;

/// While this exists, the session's account is a definer. That applies to everything the session does meanwhile: programs with
/// invoker privileges, prepared statements, `information_schema` and CURRENT_USER().
pub(crate) struct DefinerContext {
    session: Arc<Mutex<SessionState>>,
    account: Who,
    roles: Vec<Who>,
    login: Option<Who>,
}

impl DefinerContext {
    pub(crate) fn enter(context: &Context, definer: Who, roles: Vec<Who>) -> Self {
        let mut session = context.session.lock();
        let account = std::mem::replace(&mut session.account, definer);
        let roles = std::mem::replace(&mut session.roles, roles);
        let login = session.login.clone();
        session.login.get_or_insert_with(|| account.clone());
        Self { session: context.session.clone(), account, roles, login }
    }

    /// `None`: the program runs with its invoker's privileges.
    pub(crate) fn of_program(context: &Context, program: &Program) -> SqlResult<Option<Self>> {
        if let Some(refusal) = &program.refusal {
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
