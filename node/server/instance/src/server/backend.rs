//! Authenticates accounts and opens SQL sessions for the MySQL protocol server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_error_codes::{
    ER_ACCOUNT_HAS_BEEN_LOCKED, ER_MUST_CHANGE_PASSWORD_LOGIN,
    ER_USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK,
};
use node_mysql::{Account, Backend, ConnectionInfo, Handler, MysqlError};
use node_sql::session::{ResultSink, SessionManager, StatementCompletion};
use node_sql_catalog::context::InstanceState;
use node_sql_parser::credentials::Credential;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};
use node_store_api::row_store::RowStore;
use tracing::info;

use super::forward::{FORWARDING_USER, ForwardedSessionHandler};
use super::iam_tokens::IamAccessKeys;
use super::integer_variable;
use super::session::SqlHandler;
use crate::role::ClientActivity;
use crate::stats::StatementStats;

/// Authenticates connections and opens a SQL session for each.
pub(super) struct SqlBackend {
    pub(super) instance: Arc<InstanceState>,
    pub(super) sessions: Arc<SessionManager>,
    pub(super) statement_stats: Arc<StatementStats>,
    pub(super) activity: Arc<ClientActivity>,
    token_keys: IamAccessKeys,
    forwarded: Arc<AtomicUsize>,
    /// Whether forwarding connections from replicas must use TLS.
    certificates_required: bool,
}

impl SqlBackend {
    pub(super) fn new(
        store: Arc<dyn RowStore>,
        instance: Arc<InstanceState>,
        certificates_required: bool,
        token_keys: IamAccessKeys,
    ) -> Self {
        Self {
            sessions: Arc::new(SessionManager::new(store, Arc::clone(&instance))),
            instance,
            statement_stats: Arc::default(),
            activity: Arc::default(),
            token_keys,
            forwarded: Arc::default(),
            certificates_required,
        }
    }

    fn open_forwarded_session(&self, info: &ConnectionInfo) -> Result<ForwardedSessionHandler, MysqlError> {
        let variable = |name, default| integer_variable(&self.instance.variables, name, default);
        let limit =
            self.max_connections() * variable("aurora_fwd_writer_max_connections_pct", 10) as usize / 100;
        let host = self.instance.host.clone();
        let kill = Box::new(move |id| _ = host.kill(id, false));
        let idle = Duration::from_secs(variable("aurora_fwd_writer_idle_timeout", 60));
        ForwardedSessionHandler::open(self.sessions.clone(), info, kill, idle, (&self.forwarded, limit))
    }

    /// Executes an internal statement in a new session.
    pub(super) fn execute_internal(&self, sql: &str) -> SqlResult<()> {
        let mut session = self.sessions.open_internal()?;
        session.query(sql, false, &mut DiscardingResultSink)
    }
}

/// Receives the results of statements that no client has sent.
pub(super) struct DiscardingResultSink;

impl ResultSink for DiscardingResultSink {
    fn columns(&mut self, _columns: &[ColumnMeta]) -> SqlResult<()> {
        Ok(())
    }
    fn row(&mut self, _values: &[Value]) -> SqlResult<()> {
        Ok(())
    }
    fn done(&mut self, _completion: &StatementCompletion) -> SqlResult<()> {
        Ok(())
    }
}

fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

pub(super) fn to_mysql_error(error: SqlError) -> MysqlError {
    MysqlError::with_sqlstate(error.code, &error.sqlstate, error.message)
}

impl Backend for SqlBackend {
    fn account(&self, user: &str, host: &str) -> Option<Account> {
        if user == FORWARDING_USER {
            let (endpoint, requires_tls) =
                (self.instance.forwarding_endpoint.lock(), self.certificates_required);
            let account = |secret| Account { is_cluster_peer: true, requires_tls, ..Account::new(secret) };
            return endpoint.as_ref().map(|endpoint| account(&endpoint.secret));
        }
        let account = self.sessions.account(user, host)?;
        let blocked = self.instance.usage.login_lockout_message(&account.name, &account.policy);
        let closed = if let Some(reason) = blocked {
            let text = format!("Access denied for user '{user}'@'{host}'. {reason}");
            Some(MysqlError::new(ER_USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK, text))
        } else if account.locked {
            let text = format!("Access denied for user '{user}'@'{host}'. Account is locked.");
            Some(MysqlError::new(ER_ACCOUNT_HAS_BEEN_LOCKED, text))
        } else if account.is_expired(now_seconds()) {
            let text = "Your password has expired. To log in you must change it using a client that supports \
                        expired passwords.";
            Some(MysqlError::new(ER_MUST_CHANGE_PASSWORD_LOGIN, text))
        } else {
            None
        };
        let (current, retained) = (&account.credential, account.retained_credential.as_ref());
        let sha2 = |it: &Credential| {
            it.sha2.or_else(|| self.instance.login_cache.cached_digest(it.salted.as_ref()?))
        };
        Some(Account {
            // The plugin is chosen before the password is known, so it must be able to verify both.
            native: current.native.filter(|_| retained.is_none_or(|it| it.native.is_some())),
            sha2: sha2(current),
            retained_native: retained.and_then(|it| it.native),
            retained_sha2: retained.and_then(sha2),
            has_salted_hash: retained.into_iter().chain([current]).any(|it| it.salted.is_some()),
            uses_token: current.iam,
            requires_tls: account.requires_tls,
            is_cluster_peer: false,
            login_error: closed,
        })
    }
    fn verify_password(&self, user: &str, host: &str, password: &[u8]) -> bool {
        let Some(account) = self.sessions.account(user, host) else { return false };
        let mut hashes =
            [account.credential].into_iter().chain(account.retained_credential).filter_map(|it| it.salted);
        hashes.any(|salted| self.instance.login_cache.verify_and_cache(&salted, password))
    }
    fn verify_token(&self, user: &str, reached: Option<SocketAddr>, token: &[u8]) -> bool {
        let refused = self.token_keys.verify_token(token, user, reached, now_seconds()).err();
        if let Some(why) = refused {
            info!(user, why, "rejected an IAM authentication token");
        }
        refused.is_none()
    }
    fn record_failed_login(&self, user: &str, host: &str) {
        if let Some(account) = self.sessions.account(user, host)
            && account.policy.failed_logins > 0
        {
            self.instance.usage.record_failed_login(&account.name);
        }
    }
    fn open(&self, info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError> {
        if info.user == FORWARDING_USER {
            return Ok(Box::new(self.open_forwarded_session(&info)?));
        }
        let guard = self.activity.admit(&info.attributes)?;
        let handler =
            SqlHandler::open(Arc::clone(&self.sessions), Arc::clone(&self.statement_stats), info, guard);
        Ok(Box::new(handler.map_err(to_mysql_error)?))
    }
    fn requires_tls(&self) -> bool {
        integer_variable(&self.instance.variables, "require_secure_transport", 0) != 0
    }
    fn max_connections(&self) -> usize {
        integer_variable(&self.instance.variables, "max_connections", 151) as usize
    }
    fn max_allowed_packet(&self) -> usize {
        integer_variable(&self.instance.variables, "max_allowed_packet", 64 << 20) as usize
    }
    fn connect_timeout(&self) -> Duration {
        Duration::from_secs(integer_variable(&self.instance.variables, "connect_timeout", 10))
    }
    fn statistics(&self) -> String {
        self.instance.counters.summary(self.instance.host.processes().len())
    }
}
