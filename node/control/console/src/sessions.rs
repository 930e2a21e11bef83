//! SQL sessions for the console's interactive lessons. They use ordinary MySQL connections, so the web page
//! shows exactly what an application would see. Each session has its own thread, because the MySQL client
//! blocks.

use std::collections::HashMap;
use std::io;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, Value};
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, mpsc, oneshot, watch};

use crate::cluster_view::EndpointView;

/// Maximum number of concurrent sessions.
const SESSIONS_MAX: usize = 32;
/// Maximum number of rows returned for a statement.
pub(crate) const ROWS_MAX: usize = 200;
/// A session is closed after it has been idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SESSION_LOST: &str = "the session's connection has closed, so its transaction was rolled back";

/// The administrator's credentials and the default database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleLogin {
    pub user: String,
    pub password: String,
    pub database: String,
}

impl ConsoleLogin {
    /// Derives the console's access key from the administrator's credentials, so that all operator replicas
    /// compute the same key and a password change invalidates it.
    pub fn access_key(&self) -> String {
        let digest = Sha256::digest(format!("borealis console\0{}\0{}", self.user, self.password));
        digest.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Body of `POST /v1/sql`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SqlRequest {
    /// A name chosen by the client. Statements with the same name share a session.
    pub(crate) session: String,
    /// Name of the endpoint to connect to.
    pub(crate) endpoint: String,
    pub(crate) sql: String,
    /// Whether to close the session after this statement.
    #[serde(default)]
    pub(crate) last: bool,
    /// The `connection` of an earlier response. If that connection has closed, the statement fails instead of
    /// running on a new one.
    pub(crate) connection: Option<String>,
}

impl SqlRequest {
    pub(crate) fn new(session: &str, endpoint: &str, sql: &str, last: bool) -> SqlRequest {
        SqlRequest {
            session: session.into(),
            endpoint: endpoint.into(),
            sql: sql.into(),
            last,
            connection: None,
        }
    }
}

/// The result of a statement.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct SqlResponse {
    /// The instance that executed the statement.
    server: Option<String>,
    /// Identifies the connection, also across restarts of the console.
    connection: Option<String>,
    columns: Vec<String>,
    rows: Vec<Vec<Option<String>>>,
    affected: u64,
    error: Option<SqlErrorInfo>,
    milliseconds: f64,
}

impl SqlResponse {
    /// Returns the rows, or `None` if the statement failed.
    pub(crate) fn into_rows(self) -> Option<Vec<Vec<Option<String>>>> {
        self.error.is_none().then_some(self.rows)
    }

    pub(crate) fn error(&self) -> Option<&SqlErrorInfo> {
        self.error.as_ref()
    }
}

/// The error that an application would receive.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SqlErrorInfo {
    /// The MySQL error code; `None` if the connection was lost.
    pub(crate) code: Option<u16>,
    pub(crate) text: String,
}

type QueuedStatement = (String, oneshot::Sender<SqlResponse>);

/// The instance and the connection ID on which a statement is running.
pub(crate) type RunningStatement = (String, u32);

#[derive(Debug)]
struct OpenSession {
    connection: String,
    running: watch::Receiver<Option<RunningStatement>>,
    /// Dropping the sender makes the session's thread exit after the queued statements.
    statements: mpsc::UnboundedSender<QueuedStatement>,
}

/// The open sessions, by session name and endpoint.
#[derive(Debug)]
pub(crate) struct SqlSessions {
    open: Mutex<HashMap<(String, String), OpenSession>>,
    idle_timeout: Duration,
}

impl Default for SqlSessions {
    fn default() -> SqlSessions {
        SqlSessions { open: Mutex::default(), idle_timeout: IDLE_TIMEOUT }
    }
}

impl SqlSessions {
    /// Returns sessions that stay open until they are closed.
    pub(crate) fn without_idle_timeout() -> SqlSessions {
        SqlSessions { idle_timeout: Duration::MAX, ..SqlSessions::default() }
    }

    pub(crate) async fn running_statements(&self) -> Vec<RunningStatement> {
        self.open.lock().await.values().filter_map(|session| session.running.borrow().clone()).collect()
    }

    pub(crate) async fn close_all(&self) {
        self.open.lock().await.clear();
    }

    /// Executes a statement. Returns `None` if the session limit has been reached.
    pub(crate) async fn run_statement(
        &self,
        statement: SqlRequest,
        login: &ConsoleLogin,
        endpoint: &EndpointView,
    ) -> Option<SqlResponse> {
        let (reply, response) = oneshot::channel();
        let key = (statement.session, statement.endpoint);
        {
            let mut open = self.open.lock().await;
            open.retain(|_, session| !session.statements.is_closed());
            let current = open.get(&key).map(|session| &session.connection);
            if statement.connection.is_some() && statement.connection.as_ref() != current {
                return Some(connection_lost_response(SESSION_LOST.into()));
            }
            let session = match open.remove(&key) {
                Some(session) => session,
                None if open.len() >= SESSIONS_MAX => return None,
                None => match self.open_session(login, endpoint) {
                    Ok(session) => session,
                    Err(error) => {
                        return Some(connection_lost_response(format!("cannot start a session: {error}")));
                    }
                },
            };
            // If the session has just ended, the reply's sender is dropped.
            let _ = session.statements.send((statement.sql, reply));
            if !statement.last {
                open.insert(key, session);
            }
        }
        Some(response.await.unwrap_or_else(|_| connection_lost_response(SESSION_LOST.into())))
    }

    fn open_session(&self, login: &ConsoleLogin, endpoint: &EndpointView) -> io::Result<OpenSession> {
        let (connection, (statements, receiver)) = (random_id()?, mpsc::unbounded_channel());
        // The certificate may be self-signed, and it does not name a pod's address.
        let options = ConnectionBuilder::tcp(&endpoint.host, endpoint.port, TlsPolicy::Required)
            .login(&login.user, &login.password)
            .database(Some(&login.database))
            // The server ignores the handshake's character set if `character_set_client_handshake` is OFF.
            .init_statements(&["SET NAMES utf8mb4"]);
        let (id, idle_timeout) = (connection.clone(), self.idle_timeout);
        let thread = std::thread::Builder::new().name("console-sql".into());
        let (progress, running) = watch::channel(None);
        thread.spawn(move || run_session(options, &id, idle_timeout, receiver, &progress))?;
        Ok(OpenSession { connection, running, statements })
    }
}

pub(crate) fn random_id() -> io::Result<String> {
    getrandom::u64()
        .map(|number| format!("{number:016x}"))
        .map_err(|error| io::Error::other(error.to_string()))
}

/// Executes a session's statements until the connection is lost or the idle timeout expires.
fn run_session(
    options: ConnectionBuilder,
    id: &str,
    idle_timeout: Duration,
    mut statements: mpsc::UnboundedReceiver<QueuedStatement>,
    running: &watch::Sender<Option<RunningStatement>>,
) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let Ok(runtime) = runtime else { return };
    let next = |statements: &mut mpsc::UnboundedReceiver<QueuedStatement>| {
        runtime.block_on(async { tokio::time::timeout(idle_timeout, statements.recv()).await.ok().flatten() })
    };
    let started_at = Instant::now();
    let mut connection = match options.connect() {
        Ok(connection) => connection,
        Err(error) => {
            if let Some((_, reply)) = next(&mut statements) {
                statements.close();
                let error = Some(describe_error(&error, "cannot connect to the server"));
                let _ =
                    reply.send(SqlResponse { milliseconds: elapsed_ms(started_at), error, ..<_>::default() });
            }
            return;
        }
    };
    let server: Option<String> = connection.query_first("SELECT @@aurora_server_id").ok().flatten();
    while let Some((sql, reply)) = next(&mut statements) {
        let started_at = Instant::now();
        let mut response =
            SqlResponse { server: server.clone(), connection: Some(id.to_owned()), ..<_>::default() };
        running.send_replace(server.clone().map(|server| (server, connection.connection_id())));
        if let Err(error) = execute(&mut connection, &sql, &mut response) {
            response.error = Some(describe_error(&error, "the connection to the server was lost"));
        }
        running.send_replace(None);
        response.milliseconds = elapsed_ms(started_at);
        if response.error.as_ref().is_some_and(|error| error.code.is_none()) {
            // The session is closed first, so that the client's next statement opens a new one.
            statements.close();
            let _ = reply.send(response);
            return;
        }
        let _ = reply.send(response);
    }
}

/// Reads every result of `sql` up to the first error. `response` gets the first result set and the total of the
/// affected rows.
fn execute(connection: &mut Conn, sql: &str, response: &mut SqlResponse) -> mysql::Result<()> {
    let mut results = connection.query_iter(sql)?;
    while let Some(result) = results.iter() {
        response.affected += result.affected_rows();
        let is_first = response.columns.is_empty();
        if is_first {
            response.columns =
                result.columns().as_ref().iter().map(|column| column.name_str().into_owned()).collect();
        }
        for row in result {
            let row = row?;
            if is_first && response.rows.len() < ROWS_MAX {
                response.rows.push(row.unwrap().into_iter().map(text).collect());
            }
        }
    }
    Ok(())
}

fn text(value: Value) -> Option<String> {
    match value {
        Value::NULL => None,
        Value::Bytes(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        other => Some(other.as_sql(true)),
    }
}

/// Returns the server's error, or else `fallback`. The driver's own messages name its types and libraries.
fn describe_error(error: &mysql::Error, fallback: &str) -> SqlErrorInfo {
    match error {
        mysql::Error::MySqlError(error) => {
            SqlErrorInfo { code: Some(error.code), text: error.message.clone() }
        }
        error => {
            tracing::debug!(%error, "a connection of the console has failed");
            SqlErrorInfo { code: None, text: fallback.to_owned() }
        }
    }
}

fn connection_lost_response(text: String) -> SqlResponse {
    SqlResponse { error: Some(SqlErrorInfo { code: None, text }), ..SqlResponse::default() }
}

fn elapsed_ms(started_at: Instant) -> f64 {
    started_at.elapsed().as_secs_f64() * 1000.0
}
