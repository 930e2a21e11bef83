//! The KILL statement and its privilege checks.

use node_coordination::cluster_locks::{KillOutcome, KillRequest};
use node_error_codes::{ER_KILL_DENIED_ERROR, ER_NO_SUCH_THREAD};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::InstanceState;
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};

use super::{Session, SessionManager};
use crate::schema::SchemaView;

/// Returns whether a request may kill its connection. Another user's connection requires CONNECTION_ADMIN, and
/// also SYSTEM_USER if that user has it.
pub(super) fn is_permitted(request: &KillRequest, instance: &InstanceState, view: &SchemaView) -> bool {
    let id = request.connection;
    let Some(process) = instance.host.processes().into_iter().find(|process| process.id == id) else {
        return true;
    };
    let origin =
        instance.forwarded_sessions.lock().get(&id).map(|origin| (origin.user.clone(), origin.host.clone()));
    let (user, host) = origin.unwrap_or_else(|| {
        let host = process.host.rsplit_once(':').map_or(process.host.as_str(), |(host, _)| host);
        (process.user.clone(), host.to_owned())
    });
    if user == request.user {
        return true;
    }
    let Ok(accounts) = view.accounts() else { return false };
    let protected =
        accounts.find_for_login(&user, &host).is_some_and(|account| accounts.is_system_user(&account.name));
    request.is_connection_admin && (!protected || request.is_system_user)
}

fn kill_locally(request: &KillRequest, instance: &InstanceState, view: &SchemaView) -> KillOutcome {
    if !is_permitted(request, instance, view) {
        return KillOutcome::Denied;
    }
    match instance.host.kill(request.connection, request.closes_connection) {
        true => KillOutcome::Killed,
        false => KillOutcome::UnknownConnection,
    }
}

impl SessionManager {
    /// Executes a KILL statement that a session on another instance ran.
    pub fn execute_forwarded_kill(&self, request: &KillRequest) -> KillOutcome {
        match &request.test_database {
            Some(database) => self.close_leftovers(request, database),
            None => kill_locally(request, &self.instance, &self.schema.catalog_view_for_login()),
        }
    }
}

impl Session {
    pub(super) fn kill_request(&self, connection: u64, closes_connection: bool) -> KillRequest {
        let privileges = self.privileges().ok();
        let has = |any| privileges.as_ref().is_some_and(|privileges| privileges.global().intersects(any));
        KillRequest {
            connection,
            closes_connection,
            user: self.context.session.lock().user.clone(),
            is_connection_admin: has(Privileges::SUPER.union(Privileges::CONNECTION_ADMIN)),
            is_system_user: has(Privileges::SYSTEM_USER),
            test_database: None,
        }
    }

    /// Returns whether the session may kill a connection of this instance.
    pub fn may_kill(&self, id: u64) -> bool {
        is_permitted(&self.kill_request(id, true), &self.context.instance, &self.schema_view())
    }

    /// Executes KILL. In multi-master mode, the connection may belong to any instance.
    pub(super) fn kill(&self, id: u64, closes_connection: bool) -> SqlResult<()> {
        let (request, instance) = (self.kill_request(id, closes_connection), &self.context.instance);
        let outcome = match (
            kill_locally(&request, instance, &self.schema_view()),
            instance.coordination.cluster_locks.get(),
        ) {
            (KillOutcome::UnknownConnection, Some(cluster)) => {
                cluster.forward_kill(request, &self.interrupt.kill.flag())?
            }
            (outcome, _) => outcome,
        };
        match outcome {
            KillOutcome::Killed => Ok(()),
            KillOutcome::Denied => {
                Err(SqlError::new(ER_KILL_DENIED_ERROR, format!("You are not owner of thread {id}")))
            }
            KillOutcome::UnknownConnection => {
                Err(SqlError::new(ER_NO_SUCH_THREAD, format!("Unknown thread id: {id}")))
            }
        }
    }
}
