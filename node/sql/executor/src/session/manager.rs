//! Opens sessions.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;

use node_error_codes::{ER_ACCESS_DENIED_ERROR, ER_SERVER_SHUTDOWN};
use node_locks::Mutex;
use node_sql_catalog::accounts::{Account, Accounts};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{
    InstanceState, KillSignal, SessionContext, SessionKind, SessionState, StatementState,
};
use node_sql_catalog::session::forwarding::WriteForwardingEndpoint;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::VolumeSettings;
use node_store_api::row_store::RowStore;

use super::background_tasks::BackgroundTasks;
use super::fault_rules::SessionFaults;
use super::locks::ExplicitLocks;
use super::plan_cache::PlanCache;
use super::store::SessionStore;
use super::transactions::TransactionState;
use super::{Session, SessionInterrupt, now_micros};
use crate::binary_log::{LogAgentState, WrittenDdl};
use crate::connection::QueryEngine;
use crate::information_schema::conflicts::{ConflictDescription, describe_conflicts};
use crate::information_schema::upgrade_prechecks::upgrade_refusal;
use crate::schema::{SchemaCache, SchemaView};
use crate::virtual_table::SystemTableProvider;

/// Opens sessions and holds the state that all sessions of an instance share.
pub struct SessionManager {
    pub(super) store: Arc<dyn RowStore>,
    pub(super) instance: Arc<InstanceState>,
    pub(super) schema: Arc<SchemaCache>,
    pub(super) incarnation: u64,
    pub(super) background: Arc<BackgroundTasks>,
}

impl SessionManager {
    /// Returns the recent write conflicts with a number above `after`, as the administrator sees them.
    pub fn conflicts(&self, after: u64) -> SqlResult<Vec<ConflictDescription>> {
        describe_conflicts(&self.schema.catalog_view_for_login(), after, |_, _| true)
    }

    /// Creates a session manager for a row store.
    pub fn new(store: Arc<dyn RowStore>, instance: Arc<InstanceState>) -> Self {
        instance.store.get_or_init(|| store.clone());
        let schema = Arc::new(SchemaCache::new(store.clone(), instance.clone()));
        let incarnation = RandomState::new().build_hasher().finish();
        Self { store, instance, schema, incarnation, background: Arc::default() }
    }
    pub(crate) fn store(&self) -> &dyn RowStore {
        &*self.store
    }
    pub(crate) fn instance(&self) -> &InstanceState {
        &self.instance
    }
    /// Returns the catalog without any session's temporary tables.
    pub(crate) fn catalog(&self) -> SchemaView {
        self.schema.catalog_view_for_login()
    }
    pub(crate) fn log_agent_state(&self) -> &LogAgentState {
        &self.background.log_agent
    }
    /// Changes the administrator's name or password. This takes effect at the next login.
    pub fn set_administrator(&self, user: &str, password: &str) {
        self.instance.administrator.set(Account::administrator(user, password));
        self.schema.invalidate_accounts();
    }
    /// Returns whether this instance accepts writes.
    pub fn writable(&self) -> bool {
        self.store.is_writable()
    }
    /// Returns the account that matches a user and client host. While the cluster's storage is unreadable,
    /// only the administrator's account is found.
    pub fn account(&self, user: &str, host: &str) -> Option<Account> {
        let found = || {
            let known = self.schema.catalog_view_for_login().accounts();
            let accounts = known.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot read the accounts; only the administrator can log in");
                Arc::new(Accounts::new(Vec::new(), &self.instance.administrator.current()))
            });
            accounts.find_for_login(user, host).cloned()
        };
        found().or_else(|| {
            self.store.wait_for_acknowledged_commits(&Default::default()).ok()?;
            found()
        })
    }
    /// Opens a client session. Fails with 1045 if the account does not exist, and with 1049 if the database
    /// does not.
    pub fn open(
        &self,
        connection_id: u64,
        user: &str,
        client_host: &str,
        database: Option<&str>,
    ) -> SqlResult<Session> {
        let account = self.account(user, client_host).ok_or_else(|| {
            let text = format!("Access denied for user '{user}'@'{client_host}' (using password: YES)");
            SqlError::new(ER_ACCESS_DENIED_ERROR, text)
        })?;
        if self.instance.faults.tracer.is_down_for(user) {
            return Err(SqlError::new(ER_SERVER_SHUTDOWN, "Server shutdown in progress"));
        }
        let (account_name, rules) = (account.name.clone(), account.policy.clone());
        let mut session =
            self.create_session(SessionKind::Client, connection_id, user, client_host, account)?;
        self.instance.usage.open_connection(&account_name, &rules)?;
        session.limits = Some((account_name, rules));
        session.faults = SessionFaults::for_client(&self.instance);
        session.activity = Some(self.background.clients.register(&session));
        if let Some(database) = database {
            session.use_database(database)?;
        }
        Ok(session)
    }
    /// Returns the volume's settings. A new volume gets the `requested` ones from its first writer.
    pub fn volume_settings(
        &self,
        requested: VolumeSettings,
        writer: bool,
    ) -> SqlResult<Option<VolumeSettings>> {
        self.open_internal()?.with_ddl_executor(|executor| executor.volume_settings(requested, writer))
    }
    /// Runs the prechecks for an upgrade to version 8.4, and returns the reason to refuse it.
    pub fn upgrade_refusal(&self) -> SqlResult<Option<String>> {
        let session = self.open_internal()?;
        upgrade_refusal(&session.schema_view(), &session.context)
    }
    /// Publishes the address at which this writer accepts writes forwarded by replicas.
    pub fn publish_forwarding_address(&self, address: &WriteForwardingEndpoint) -> SqlResult<()> {
        self.open_internal()?.with_ddl_executor(|executor| executor.publish_forwarding_address(address))
    }
    /// Marks a table as having a schema change in progress on this instance.
    #[cfg(test)]
    pub(crate) fn simulate_schema_change(&self, table: u32) {
        self.instance.coordination.running_schema_changes.lock().insert((table, 0));
    }
    /// Returns the number of sessions waiting for a metadata lock.
    #[cfg(test)]
    pub(crate) fn metadata_lock_waiters(&self) -> usize {
        self.instance.coordination.table_locks.wait_states().len()
    }
    /// Returns the wait state of a connection, if it is waiting for a metadata lock.
    #[cfg(test)]
    pub(crate) fn wait_state(&self, connection: u64) -> Option<&'static str> {
        self.instance.coordination.table_locks.wait_states().get(&connection).copied()
    }
    /// Opens an internal session with all privileges.
    pub fn open_internal(&self) -> SqlResult<Session> {
        self.create_session(SessionKind::Internal, 0, "", "localhost", Account::default())
    }
    pub(super) fn create_session(
        &self,
        kind: SessionKind,
        connection_id: u64,
        user: &str,
        client_host: &str,
        account: Account,
    ) -> SqlResult<Session> {
        let kill = Arc::new(KillSignal::default());
        let state = SessionState {
            user: user.to_owned(),
            client_host: client_host.to_owned(),
            statement: StatementState { start_micros: now_micros(), ..StatementState::default() },
            kill: kill.clone(),
            ..SessionState::new(kind, connection_id, account, &self.instance)
        };
        let context =
            SessionContext { session: Arc::new(Mutex::new(state)), instance: self.instance.clone() };
        let computed = SystemTableProvider { schema: self.schema.clone(), context: context.clone() };
        let store = Arc::new(SessionStore::new(self.store.clone()));
        let engine = QueryEngine::open(store.clone(), computed)?;
        let interrupt = Arc::new(SessionInterrupt { kill, sqlite: engine.interrupt_handle() });
        let performance = &self.instance.performance;
        let is_instrumented = kind.runs_user_statements() && performance.enabled;
        let thread =
            is_instrumented.then(|| performance.statements.register_thread(connection_id, user, client_host));
        Ok(Session {
            store: store.clone(),
            own_store: store,
            schema: self.schema.clone(),
            context,
            slot: engine.slot.clone(),
            engine,
            interrupt,
            found_rows: false,
            transaction: TransactionState::default(),
            faults: SessionFaults::default(),
            catalog_at_plan: 0,
            is_caught_up: false,
            stale_database: None,
            plans: PlanCache::default(),
            written_ddl: WrittenDdl::default(),
            replicated: None,
            prepared: HashMap::new(),
            named: HashMap::new(),
            open_handlers: HashMap::new(),

            next_handle: 1,
            next_temporary: 0,
            dropped_temporary_tables: Vec::new(),
            incarnation: self.incarnation,
            background: self.background.clone(),
            explicit_locks: ExplicitLocks::default(),
            forwarder: None,
            has_forwarded_write: false,

            thread,
            activity: None,
            limits: None,
        })
    }
}
