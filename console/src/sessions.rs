//! SQL sessions for the console's interactive lessons. They use ordinary MySQL connections, so the web page
//! shows exactly what an application would see. Each session has its own thread, because the MySQL client
//! blocks.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, Value};
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, mpsc, oneshot};

/// Maximum number of concurrent sessions.
const SESSIONS_MAX: usize = 32;
/// Maximum number of rows returned for a statement.
pub(crate) const ROWS_MAX: usize = 200;
/// A session is closed after it has been idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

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
}

/// The result of a statement.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct SqlResponse {
    /// The instance that executed the statement.
    server: Option<String>,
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
}

/// The error that an application would receive.
#[derive(Clone, Debug, Serialize)]
struct SqlErrorInfo {
    /// The MySQL error code; `None` if the connection was lost.
    code: Option<u16>,
    text: String,
}

type QueuedStatement = (String, oneshot::Sender<SqlResponse>);

/// The open sessions, by session name and endpoint.
#[derive(Debug, Default)]
pub(crate) struct SqlSessions {
    open: Mutex<HashMap<(String, String), mpsc::UnboundedSender<QueuedStatement>>>,
}

impl SqlSessions {
    /// Executes a statement. Returns `None` if the session limit has been reached.
    pub(crate) async fn run_statement(
        &self,
        statement: SqlRequest,
        login: &ConsoleLogin,
        host: &str,
        port: u16,
    ) -> Option<SqlResponse> {
        let (reply, response) = oneshot::channel();
        let key = (statement.session, statement.endpoint);
        let mut queued = (statement.sql, reply);
        {
            let mut open = self.open.lock().await;
            open.retain(|_, session| !session.is_closed());
            if let Some(session) = open.get(&key) {
                match session.send(queued) {
                    Ok(()) => {
                        if statement.last {
                            // Dropping the sender makes the session's thread exit.
                            open.remove(&key);
                        }
                        drop(open);
                        return Some(
                            response.await.unwrap_or_else(|_| {
                                connection_lost_response("the session was closed".into())
                            }),
                        );
                    }
                    Err(returned) => queued = returned.0,
                }
            }
            if open.len() >= SESSIONS_MAX {
                return None;
            }
            let (sender, receiver) = mpsc::unbounded_channel();
            let _ = sender.send(queued);
            // The certificate may be self-signed, and it does not name a pod's address.
            let options = ConnectionBuilder::tcp(host, port, TlsPolicy::Required)
                .login(&login.user, &login.password)
                .database(Some(&login.database))
                // The server ignores the handshake's character set if `character_set_client_handshake` is OFF.
                .init_statements(&["SET NAMES utf8mb4"]);
            let thread = std::thread::Builder::new().name("console-sql".into());
            // For a session's last statement, the channel's sender is dropped instead of stored, so the
            // thread exits after running the statement.
            if thread.spawn(move || run_session(options, receiver)).is_ok() && !statement.last {
                open.insert(key, sender);
            }
        }
        Some(
            response.await.unwrap_or_else(|_| {
                connection_lost_response("failed to start a thread for the session".into())
            }),
        )
    }
}

/// Executes a session's statements until the connection is lost or the idle timeout expires.
fn run_session(options: ConnectionBuilder, mut statements: mpsc::UnboundedReceiver<QueuedStatement>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let Ok(runtime) = runtime else { return };
    let mut next = || {
        runtime.block_on(async { tokio::time::timeout(IDLE_TIMEOUT, statements.recv()).await.ok().flatten() })
    };
    let started_at = Instant::now();
    let mut connection = match options.connect() {
        Ok(connection) => connection,
        Err(error) => {
            if let Some((_, reply)) = next() {
                let _ = reply
                    .send(SqlResponse { milliseconds: elapsed_ms(started_at), ..error_response(&error) });
            }
            return;
        }
    };
    let server: Option<String> = connection.query_first("SELECT @@aurora_server_id").ok().flatten();
    while let Some((sql, reply)) = next() {
        let started_at = Instant::now();
        let mut response = SqlResponse::default();
        if let Err(error) = execute(&mut connection, &sql, &mut response) {
            response.error = error_response(&error).error;
        }
        response.milliseconds = elapsed_ms(started_at);
        response.server.clone_from(&server);
        let disconnected = response.error.as_ref().is_some_and(|error| error.code.is_none());
        let _ = reply.send(response);
        if disconnected {
            return;
        }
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

fn error_response(error: &mysql::Error) -> SqlResponse {
    match error {
        mysql::Error::MySqlError(error) => SqlResponse {
            error: Some(SqlErrorInfo { code: Some(error.code), text: error.message.clone() }),
            ..SqlResponse::default()
        },
        error => connection_lost_response(error.to_string()),
    }
}

fn connection_lost_response(text: String) -> SqlResponse {
    SqlResponse { error: Some(SqlErrorInfo { code: None, text }), ..SqlResponse::default() }
}

fn elapsed_ms(started_at: Instant) -> f64 {
    started_at.elapsed().as_secs_f64() * 1000.0
}
