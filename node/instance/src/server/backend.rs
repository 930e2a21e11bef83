//! Accounts and sessions for the protocol server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_locks::Mutex;
use node_mysql::{Account, Backend, ConnectionInfo, Handler, MysqlError};
use node_sql::accounts::Credential;
use node_sql::context::Instance;
use node_sql::error::{SqlError, SqlResult};
use node_sql::session::{Completion, ResultSink, Sessions};
use node_sql::store::Store;
use node_sql::types::{ColumnMeta, Value};
use tracing::info;

use super::forward::{DeputyHandler, FORWARDER};
use super::number;
use super::session::SqlHandler;
use super::tokens::TokenKeys;

/// A session for each connection.
pub(super) struct SqlBackend {
    pub(super) instance: Arc<Instance>,
    pub(super) sessions: Arc<Sessions>,
    /// What a replica has to know that passes writes on to this instance.
    pub(super) door: Mutex<Option<String>>,
    token_keys: TokenKeys,
    forwarded: Arc<AtomicUsize>,
    /// Replicas, too, have to encrypt.
    certificates_required: bool,
}

impl SqlBackend {
    pub(super) fn new(
        store: Arc<dyn Store>,
        instance: Arc<Instance>,
        certificates_required: bool,
        token_keys: TokenKeys,
    ) -> Self {
        Self {
            sessions: Arc::new(Sessions::new(store, Arc::clone(&instance))),
            instance,
            door: Mutex::default(),
            token_keys,
            forwarded: Arc::default(),
            certificates_required,
        }
    }

    fn open_deputy(&self, info: &ConnectionInfo) -> Result<DeputyHandler, MysqlError> {
        let of = |name, otherwise| number(&self.instance.variables, name, otherwise);
        let most = self.max_connections() * of("aurora_fwd_writer_max_connections_pct", 10) as usize / 100;
        let host = self.instance.host.clone();
        let kill = Box::new(move |id| _ = host.kill(id, false));
        let idle = Duration::from_secs(of("aurora_fwd_writer_idle_timeout", 60));
        DeputyHandler::open(self.sessions.clone(), info, kill, idle, (&self.forwarded, most))
    }

    /// Executes a statement in a session of its own, for the instance itself.
    pub(super) fn execute_alone(&self, sql: &str) -> SqlResult<()> {
        struct Nobody;
        impl ResultSink for Nobody {
            fn columns(&mut self, _columns: &[ColumnMeta]) -> SqlResult<()> {
                Ok(())
            }
            fn row(&mut self, _values: &[Value]) -> SqlResult<()> {
                Ok(())
            }
            fn done(&mut self, _completion: &Completion) -> SqlResult<()> {
                Ok(())
            }
        }
        let mut session = self.sessions.open_alone()?;
        session.query(sql, false, &mut Nobody)
    }
}

fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

pub(super) fn to_mysql(error: SqlError) -> MysqlError {
    MysqlError::new(error.code, &error.sqlstate, error.message)
}

impl Backend for SqlBackend {
    fn account(&self, user: &str, host: &str) -> Option<Account> {
        if user == FORWARDER {
            let (secret, requires_tls) = (self.door.lock(), self.certificates_required);
            let account = |secret| Account { of_cluster: true, requires_tls, ..Account::new(secret) };
            return secret.as_deref().map(account);
        }
        let account = self.sessions.account(user, host)?;
        let blocked = self.instance.usage.blocked(&account.who, &account.rules);
        let closed = if let Some(why) = blocked {
            let text = format!("Access denied for user '{user}'@'{host}'. {why}");
            Some(MysqlError::new(3955, "HY000", text))
        } else if account.locked {
            let text = format!("Access denied for user '{user}'@'{host}'. Account is locked.");
            Some(MysqlError::new(3118, "HY000", text))
        } else if account.is_expired(now_seconds()) {
            let text = "Your password has expired. To log in you must change it using a client that supports \
                        expired passwords.";
            Some(MysqlError::new(1862, "HY000", text))
        } else {
            None
        };
        let Credential { native, sha2, salted, iam } = account.credential;
        let sha2 = sha2.or_else(|| self.instance.logins.digest(salted.as_ref()?));
        Some(Account {
            native,
            sha2,
            salted: salted.is_some(),
            by_token: iam,
            requires_tls: account.requires_tls,
            of_cluster: false,
            closed,
        })
    }
    fn has_password(&self, user: &str, host: &str, password: &[u8]) -> bool {
        let salted = self.sessions.account(user, host).and_then(|account| account.credential.salted);
        salted.is_some_and(|salted| self.instance.logins.prove(&salted, password))
    }
    fn has_token(&self, user: &str, reached: Option<SocketAddr>, token: &[u8]) -> bool {
        let refused = self.token_keys.check(token, user, reached, now_seconds()).err();
        if let Some(why) = refused {
            info!(user, why, "a token of IAM is refused");
        }
        refused.is_none()
    }
    fn refused(&self, user: &str, host: &str) {
        if let Some(account) = self.sessions.account(user, host)
            && account.rules.failed_logins > 0
        {
            self.instance.usage.fail(&account.who);
        }
    }
    fn open(&self, info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError> {
        if info.user == FORWARDER {
            return Ok(Box::new(self.open_deputy(&info)?));
        }
        let handler = SqlHandler::open(Arc::clone(&self.sessions), info);
        Ok(Box::new(handler.map_err(to_mysql)?))
    }
    fn requires_tls(&self) -> bool {
        number(&self.instance.variables, "require_secure_transport", 0) != 0
    }
    fn max_connections(&self) -> usize {
        number(&self.instance.variables, "max_connections", 151) as usize
    }
    fn max_allowed_packet(&self) -> usize {
        number(&self.instance.variables, "max_allowed_packet", 64 << 20) as usize
    }
    fn connect_timeout(&self) -> Duration {
        Duration::from_secs(number(&self.instance.variables, "connect_timeout", 10))
    }
    fn statistics(&self) -> String {
        self.instance.counters.summary(self.instance.host.processes().len())
    }
}
