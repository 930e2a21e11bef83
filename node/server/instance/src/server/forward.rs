//! Write forwarding: a replica's connections to the writer, and the writer's handler for them.
//!
//! Forwarding uses the MySQL protocol, so the writer needs no extra port. A request is sent as the text of a
//! command, and each response chunk is a row with one column. `node_sql::forward` defines their contents.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use node_error_codes::{ER_CON_COUNT_ERROR, ER_CONNECT_TO_FOREIGN_DATA_SOURCE, ER_UNKNOWN_COM_ERROR};
use node_locks::Mutex;
use node_mysql::{
    Column, ConnectionInfo, Handler, Interrupt, MysqlError, Parameter, PeerConnection, PeerError,
    PeerShutdownHandle, PreparedMetadata, ResultWriter, SessionStatus, StatementOutcome, Value,
};
use node_sql::forward::{ForwardRequestError, WriteForwarder, WriteForwardingEndpoint};
use node_sql::session::{ForwardedStatementHandler, SessionInterrupt, SessionManager};
use node_sql_catalog::context::KillSignal;
use node_sql_types::error::{SqlError, SqlResult};
use node_storage::certificates::{Certificates, NodeRole};
use node_storage::isolation::{self, Traffic};

use super::backend::to_mysql_error;

/// The user name with which replicas log in to the writer to forward writes. It is not a real account; its
/// password is a secret that the writer publishes to the replicas.
pub(super) const FORWARDING_USER: &str = "borealis.forward";
/// Prefix of the command that interrupts the statement on the writer's connection with the given id.
const INTERRUPT_COMMAND: &[u8] = b"interrupt ";
/// Timeout for connecting to the writer and logging in.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection that has been idle for this long is pinged before use, because the writer may have closed it.
const PING_AFTER_IDLE: Duration = Duration::from_secs(1);

/// The connections of a replica's sessions to the writer.
pub(super) struct ForwardingConnections {
    next: AtomicU64,
    open: Mutex<HashMap<u64, PeerShutdownHandle>>,
    certificates: Option<Arc<Certificates>>,
}

impl ForwardingConnections {
    pub(super) fn new(certificates: Option<Arc<Certificates>>) -> ForwardingConnections {
        ForwardingConnections { next: AtomicU64::default(), open: Mutex::default(), certificates }
    }
    fn connect(&self, endpoint: &WriteForwardingEndpoint) -> Result<PeerConnection, PeerError> {
        check_not_isolated()?;
        let connect = |tls| {
            PeerConnection::connect(
                &endpoint.address,
                FORWARDING_USER,
                &endpoint.secret,
                CONNECT_TIMEOUT,
                tls,
            )
        };
        let Some(certificates) = &self.certificates else { return connect(None) };
        match connect(Some((
            certificates.client_config(),
            certificates.names().for_role(NodeRole::Instance).clone(),
        ))) {
            // A writer without a cluster certificate presents another certificate, which fails verification.
            // Retry without TLS, unless TLS is required.
            Err(PeerError::ConnectionLost(error))
                if !certificates.required() && error.kind() == ErrorKind::InvalidData =>
            {
                connect(None)
            }
            connected => connected,
        }
    }
    pub(super) fn open(
        self: &Arc<Self>,
        endpoint: &WriteForwardingEndpoint,
    ) -> SqlResult<ForwardingConnection> {
        let peer = self.connect(endpoint).map_err(refused)?;
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let breaker = peer.shutdown_handle().map_err(|error| refused(error.into()))?;
        self.open.lock().insert(number, breaker);
        Ok(ForwardingConnection {
            peer,
            number,
            connections: self.clone(),
            endpoint: endpoint.clone(),
            last_used: Instant::now(),
        })
    }
    /// Closes all connections after a writer change, because the old writer may never respond or disconnect.
    pub(super) fn close_all(&self) {
        self.open.lock().values().for_each(PeerShutdownHandle::shutdown);
    }
}

fn check_not_isolated() -> Result<(), PeerError> {
    match isolation::is_blocked(Traffic::Both) {
        true => Err(PeerError::ConnectionLost(ErrorKind::HostUnreachable.into())),
        false => Ok(()),
    }
}

fn refused(error: PeerError) -> SqlError {
    match error {
        PeerError::Refused(error) => SqlError::new(error.code, error.message),
        PeerError::ConnectionLost(error) => SqlError::new(
            ER_CONNECT_TO_FOREIGN_DATA_SOURCE,
            format!("Unable to connect to foreign data source: the writer: {error}"),
        ),
    }
}

/// A session's connection to the writer.
pub(super) struct ForwardingConnection {
    peer: PeerConnection,
    number: u64,
    connections: Arc<ForwardingConnections>,
    endpoint: WriteForwardingEndpoint,
    last_used: Instant,
}

impl Drop for ForwardingConnection {
    fn drop(&mut self) {
        self.connections.open.lock().remove(&self.number);
    }
}

/// An error from the writer's connection, or from the consumer of the response.
enum ResponseStreamError {
    Peer(PeerError),
    Consumer(SqlError),
}

impl From<PeerError> for ResponseStreamError {
    fn from(error: PeerError) -> Self {
        Self::Peer(error)
    }
}

impl ForwardingConnection {
    /// Asks the writer to interrupt this session's statement, over a separate connection.
    fn interrupt(connections: &ForwardingConnections, endpoint: &WriteForwardingEndpoint, number: u32) {
        let command = [INTERRUPT_COMMAND, number.to_string().as_bytes()].concat();
        let result = connections
            .connect(endpoint)
            .and_then(|mut peer| peer.query(&command, |_| Ok::<_, PeerError>(())));
        if let Err(error) = result {
            tracing::warn!(%error, "cannot interrupt a statement that was forwarded to the writer");
        }
    }
}

impl WriteForwarder for ForwardingConnection {
    fn send_request(
        &mut self,
        request: &[u8],
        kill: &KillSignal,
        part: &mut dyn FnMut(&[u8]) -> SqlResult<()>,
    ) -> Result<(), ForwardRequestError> {
        check_not_isolated().map_err(|error| ForwardRequestError::Refused(refused(error)))?;
        if self.last_used.elapsed() > PING_AFTER_IDLE {
            let here = self.peer.query(&[], |_| Ok::<_, PeerError>(()));
            here.map_err(|error| ForwardRequestError::Refused(refused(error)))?;
        }
        let (over, number) = (AtomicBool::new(false), self.peer.connection_id());
        let (connections, endpoint) = (&self.connections, &self.endpoint);
        let result = std::thread::scope(|scope| {
            let watch = || {
                if kill.wait_until_finished(&over) {
                    Self::interrupt(connections, endpoint, number);
                }
            };
            // If the thread cannot be spawned, the statement still runs but cannot be interrupted.
            let _watch = std::thread::Builder::new().name("interrupt".to_owned()).spawn_scoped(scope, watch);
            let result = self.peer.query(request, |row| part(row).map_err(ResponseStreamError::Consumer));
            kill.notify_finished(&over);
            result
        });
        self.last_used = Instant::now();
        result.map_err(|error| match error {
            ResponseStreamError::Consumer(error) => ForwardRequestError::Cancelled(error),
            ResponseStreamError::Peer(PeerError::Refused(error)) => {
                ForwardRequestError::Refused(SqlError::new(error.code, error.message))
            }
            ResponseStreamError::Peer(PeerError::ConnectionLost(error)) => {
                ForwardRequestError::ConnectionLost(error.to_string())
            }
        })
    }
}

/// Executes the forwarded requests of one replica session on the writer.
pub(super) struct ForwardedSessionHandler {
    deputy: ForwardedStatementHandler,
    interrupt: Arc<DeferredInterrupt>,
    /// Interrupts the connection with the given id.
    kill: Box<dyn Fn(u64) + Send>,
    idle: Duration,
    open: Arc<AtomicUsize>,
}

/// An interrupt handle for a forwarded session, which does not exist until the first request arrives.
#[derive(Default)]
struct DeferredInterrupt(Mutex<Option<Arc<SessionInterrupt>>>);

impl Interrupt for DeferredInterrupt {
    fn interrupt(&self) {
        if let Some(session) = &*self.0.lock() {
            session.interrupt();
        }
    }
    fn clear_interrupt(&self) {
        if let Some(session) = &*self.0.lock() {
            session.clear();
        }
    }
}

impl ForwardedSessionHandler {
    /// Creates the handler for a forwarding connection. `open` counts these connections; more than `limit`
    /// fail with error 1040 (too many connections).
    pub(super) fn open(
        sessions: Arc<SessionManager>,
        info: &ConnectionInfo,
        kill: Box<dyn Fn(u64) + Send>,
        idle: Duration,
        (open, limit): (&Arc<AtomicUsize>, usize),
    ) -> Result<Self, MysqlError> {
        let deputy = ForwardedStatementHandler::new(sessions, info.id.into());
        let handler = Self { deputy, interrupt: Arc::default(), kill, idle, open: open.clone() };
        if open.fetch_add(1, Ordering::Relaxed) >= limit {
            let text = "Not enough connections on writer to handle your request";
            return Err(MysqlError::new(ER_CON_COUNT_ERROR, text));
        }
        Ok(handler)
    }
}

impl Drop for ForwardedSessionHandler {
    fn drop(&mut self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }
}

fn unsupported_command<T>() -> Result<T, MysqlError> {
    Err(MysqlError::new(
        ER_UNKNOWN_COM_ERROR,
        "This connection only accepts requests forwarded by other instances",
    ))
}

impl Handler for ForwardedSessionHandler {
    fn query(&mut self, request: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        const BLOB: u8 = 252;
        let part = Column { name: "part", kind: BLOB, collation: 63, length: u32::MAX, ..Column::default() };
        out.columns(&[part])?;
        if let Some(number) = request.strip_prefix(INTERRUPT_COMMAND) {
            if let Some(number) = str::from_utf8(number).ok().and_then(|number| number.parse().ok()) {
                (self.kill)(number);
            }
        } else if !request.is_empty() {
            let interrupt = &self.interrupt;
            let opened = |session| *interrupt.0.lock() = Some(session);
            let mut refused = None;
            let executed = self.deputy.handle_request(request, opened, &mut |part| {
                out.row(&[Value::Bytes(part)]).map_err(|error| {
                    let sql = SqlError::new(error.code, error.message.clone());
                    refused = Some(error);
                    sql
                })
            });
            if let Err(error) = executed {
                return Err(refused.unwrap_or_else(|| to_mysql_error(error)));
            }
        }
        out.end(&StatementOutcome::default())
    }
    fn prepare(&mut self, _id: u32, _sql: &[u8]) -> Result<PreparedMetadata<'_>, MysqlError> {
        unsupported_command()
    }
    fn execute(&mut self, _: u32, _: &[Parameter<'_>], _: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        unsupported_command()
    }
    fn close(&mut self, _id: u32) {}
    fn fields(&mut self, _: &str, _: &str, _: &mut dyn FnMut(&Column<'_>)) -> Result<(), MysqlError> {
        unsupported_command()
    }
    fn init_db(&mut self, _database: &str) -> Result<(), MysqlError> {
        unsupported_command()
    }
    fn reset(&mut self) -> Result<(), MysqlError> {
        unsupported_command()
    }
    fn change_user(&mut self, _info: ConnectionInfo) -> Result<(), MysqlError> {
        unsupported_command()
    }
    fn may_kill(&self, _id: u32) -> bool {
        false
    }
    fn set_multi_statements(&mut self, _allowed: bool) {}
    fn status(&self) -> SessionStatus {
        SessionStatus::default()
    }
    fn database(&self) -> Option<String> {
        None
    }
    fn wait_timeout(&self) -> Duration {
        self.idle
    }
    fn interrupt_handle(&self) -> Arc<dyn Interrupt> {
        self.interrupt.clone()
    }
}
