//! A client connection: reads packets, authenticates the client and executes its commands.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

use bytes::Bytes;
use node_error_codes::{ER_NET_PACKET_TOO_LARGE, ER_NET_PACKETS_OUT_OF_ORDER, ER_NET_UNCOMPRESS_ERROR};
use node_locks::memory_budget;

use crate::client::{Client, PostCommandAction};
use crate::compression::CompressionAlgorithm;
use crate::constants::capability;
use crate::encode::{write_error, write_ok};
use crate::error::MysqlError;
use crate::handler::{ConnectionInfo, StatementOutcome};
use crate::handshake::HandshakeResponse;
use crate::login::{Login, LoginStep};
use crate::packet::{PacketError, PacketReader, PacketWriter};
use crate::registry::{ConnectionEntry, ConnectionRegistry};
use crate::responder::ClientInput;
use crate::server_context::ServerContext;
use crate::transport::Transport;

/// Maximum payload size before authentication, in bytes.
const LOGIN_PACKET_MAX: usize = 64 << 10;

/// Why `Connection::serve` returned.
pub(crate) enum ConnectionServeOutcome {
    /// The client has sent nothing for a while.
    Idle,
    /// The connection has been closed.
    Closed,
}

enum ConnectionPhase {
    /// Authentication is in progress. During COM_CHANGE_USER, this also holds the existing session.
    Login(Box<Login>, Option<Box<Client>>),
    Commands(Box<Client>),
    Closed,
}

pub(crate) struct Connection {
    transport: Transport,
    registry: Arc<ConnectionRegistry>,
    reader: PacketReader,
    writer: PacketWriter,
    phase: ConnectionPhase,
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Drop the session first: code that waits for an empty registry assumes that all sessions are gone.
        self.phase = ConnectionPhase::Closed;
        self.registry.remove(self.transport.entry.id);
    }
}

impl Connection {
    pub(crate) fn send_greeting(
        shared: &ServerContext,
        entry: Arc<ConnectionEntry>,
    ) -> io::Result<Box<Self>> {
        let mut connection = Box::new(Self {
            transport: Transport::new(entry, &shared.config),
            registry: Arc::clone(&shared.registry),
            reader: PacketReader::new(LOGIN_PACKET_MAX),
            writer: PacketWriter::default(),
            phase: ConnectionPhase::Closed,
        });
        let entry = &connection.transport.entry;
        let client = (entry.host(), entry.socket.local_addr().ok());
        let mut login = Login::start_with_greeting(&shared.config, entry.id, client, &mut connection.writer)?;
        login.unix_socket = entry.is_unix_socket();
        connection.phase = ConnectionPhase::Login(Box::new(login), None);
        connection.send()?;
        Ok(connection)
    }
    pub(crate) fn entry(&self) -> &Arc<ConnectionEntry> {
        &self.transport.entry
    }
    pub(crate) fn shrink_buffers(&mut self) {
        self.reader.shrink_buffers();
        self.writer.shrink_buffers();
    }

    fn send(&mut self) -> io::Result<()> {
        self.writer.send(&mut self.transport)
    }

    /// Serves the client until it is idle or disconnects.
    pub(crate) fn serve(
        &mut self,
        shared: &ServerContext,
        scratch: &mut [u8],
    ) -> io::Result<ConnectionServeOutcome> {
        loop {
            match self.next_payload() {
                Ok(Some(_)) if self.transport.entry.close_reason().is_some() => {
                    return self.send_close_reason(true, scratch);
                }
                Ok(Some(payload)) => {
                    self.writer.set_sequence(self.reader.response_sequence());
                    memory_budget::begin_statement(self.reader.reservation());
                    self.handle_payload(payload, shared)?;
                    self.reader.release_memory();
                    let no_response = self.writer.pending().is_empty();
                    self.send()?;
                    if matches!(self.phase, ConnectionPhase::Closed) {
                        // Keep the socket open briefly so that the client can read the error. This is
                        // unnecessary after COM_QUIT, which has no response.
                        if !no_response {
                            self.transport.linger(scratch);
                        }
                        return Ok(ConnectionServeOutcome::Closed);
                    }
                    continue;
                }
                Ok(None) => {}
                Err(problem) => return self.close_on_packet_error(problem, scratch),
            }
            match self.transport.read(scratch, shared.park_delay()) {
                Ok(0) if self.transport.entry.close_reason().is_some() => {
                    return self.send_close_reason(false, scratch);
                }
                Ok(0) => return Ok(ConnectionServeOutcome::Closed),
                Ok(count) => self.reader.extend(&scratch[..count]),
                Err(error) => match error.kind() {
                    io::ErrorKind::Interrupted => {}
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                        return Ok(ConnectionServeOutcome::Idle);
                    }
                    _ => return Err(error),
                },
            }
        }
    }

    fn next_payload(&mut self) -> Result<Option<Bytes>, PacketError> {
        // Each command restarts the sequence at 0; during login the sequence continues.
        let sequence =
            if matches!(self.phase, ConnectionPhase::Commands(_)) { 0 } else { self.writer.sequence() };
        self.reader.expect_sequence(sequence);
        self.reader.next()
    }

    /// Sends the error that explains why the server closes the connection. `request_pending` is set if the
    /// client has sent a request in the meantime.
    fn send_close_reason(
        &mut self,
        request_pending: bool,
        scratch: &mut [u8],
    ) -> io::Result<ConnectionServeOutcome> {
        let Some(error) =
            self.transport.entry.close_reason().and_then(|reason| reason.error(request_pending))
        else {
            return Ok(ConnectionServeOutcome::Closed);
        };
        let in_login = !matches!(self.phase, ConnectionPhase::Commands(_));
        let sequence = if in_login { self.writer.sequence() } else { self.reader.response_sequence() };
        self.close_with_error(sequence, &error, scratch)
    }

    /// Reports an unrecoverable packet error to the client and closes the connection.
    fn close_on_packet_error(
        &mut self,
        problem: PacketError,
        scratch: &mut [u8],
    ) -> io::Result<ConnectionServeOutcome> {
        tracing::info!(connection = self.transport.entry.id, %problem, "closing the connection after a protocol error");
        let (sequence, error) = match problem {
            PacketError::OutOfOrder { got, .. } => {
                (got, MysqlError::new(ER_NET_PACKETS_OUT_OF_ORDER, "Got packets out of order"))
            }
            PacketError::TooLarge { .. } => {
                let text = "Got a packet bigger than 'max_allowed_packet' bytes";
                (self.reader.response_sequence(), MysqlError::new(ER_NET_PACKET_TOO_LARGE, text))
            }
            PacketError::OutOfMemory(bytes) => {
                (self.reader.response_sequence(), MysqlError::out_of_memory("a packet", bytes))
            }
            PacketError::Corrupt => {
                let text = "Couldn't uncompress communication packet";
                (self.reader.response_sequence(), MysqlError::new(ER_NET_UNCOMPRESS_ERROR, text))
            }
        };
        self.close_with_error(sequence.wrapping_add(1), &error, scratch)
    }

    fn close_with_error(
        &mut self,
        sequence: u8,
        error: &MysqlError,
        scratch: &mut [u8],
    ) -> io::Result<ConnectionServeOutcome> {
        self.writer.set_sequence(sequence);
        write_error(&mut self.writer, error);
        self.send()?;
        self.transport.linger(scratch);
        Ok(ConnectionServeOutcome::Closed)
    }

    /// Handles one packet payload from the client. Unless this method sets the connection's next phase, the
    /// connection closes.
    fn handle_payload(&mut self, payload: Bytes, shared: &ServerContext) -> io::Result<()> {
        match std::mem::replace(&mut self.phase, ConnectionPhase::Closed) {
            ConnectionPhase::Login(mut login, client) => {
                let encrypted = self.transport.encryption().is_some();
                let step = login.handle_payload(&payload, encrypted, shared, &mut self.writer)?;
                self.apply_login_step(login, client, step, shared)?;
            }
            ConnectionPhase::Commands(mut client) => {
                let incoming = ClientInput { transport: &mut self.transport, reader: &mut self.reader };
                match client.handle_command(payload, shared, incoming, &mut self.writer) {
                    PostCommandAction::Command => self.phase = ConnectionPhase::Commands(client),
                    PostCommandAction::Close => {}
                    PostCommandAction::ChangeUser(body) => self.change_user(client, &body, shared)?,
                }
            }
            ConnectionPhase::Closed => {}
        }
        Ok(())
    }

    fn change_user(&mut self, client: Box<Client>, body: &[u8], shared: &ServerContext) -> io::Result<()> {
        match HandshakeResponse::parse_change_user(body, client.capabilities) {
            Ok(identity) => {
                let mut login = Login::change_user(
                    identity,
                    self.transport.entry.host(),
                    shared.backend.as_ref(),
                    &mut self.writer,
                )?;
                login.unix_socket = self.transport.entry.is_unix_socket();
                self.phase = ConnectionPhase::Login(Box::new(login), Some(client));
            }
            Err(_) => write_error(&mut self.writer, &MysqlError::malformed()),
        }
        Ok(())
    }

    fn apply_login_step(
        &mut self,
        login: Box<Login>,
        client: Option<Box<Client>>,
        step: LoginStep,
        shared: &ServerContext,
    ) -> io::Result<()> {
        match step {
            LoginStep::Continue => self.phase = ConnectionPhase::Login(login, client),
            LoginStep::StartTls(config) => {
                self.transport.start_tls(config, &self.reader.take_unread_bytes())?;
                self.phase = ConnectionPhase::Login(login, client);
            }
            LoginStep::Refused(error) => {
                tracing::info!(connection = self.transport.entry.id, %error, "client login refused");
                write_error(&mut self.writer, &error);
            }
            LoginStep::Authenticated(identity) => {
                match (identity.compression, self.open_session(identity, client, shared)) {
                    (compression, Ok(client)) => {
                        let outcome = StatementOutcome {
                            status: client.handler.status(),
                            changes: client.handler.take_changes(),
                            ..StatementOutcome::default()
                        };
                        write_ok(&mut self.writer, &outcome, 0);
                        if let Some(algorithm) = compression {
                            // The login response is the last uncompressed packet.
                            self.send()?;
                            self.writer.start_compression(algorithm);
                            self.reader.start_compression(algorithm);
                        }
                        self.reader.set_authenticated(shared.backend.max_allowed_packet());
                        self.phase = ConnectionPhase::Commands(client);
                    }
                    (_, Err(error)) => write_error(&mut self.writer, &error),
                }
            }
        }
        Ok(())
    }

    /// Opens a session for an authenticated client, or reuses the existing one for COM_CHANGE_USER.
    fn open_session(
        &self,
        identity: HandshakeResponse,
        client: Option<Box<Client>>,
        shared: &ServerContext,
    ) -> Result<Box<Client>, MysqlError> {
        let info = ConnectionInfo {
            id: self.transport.entry.id,
            user: identity.user.clone(),
            host: self.transport.entry.host(),
            database: identity.database,
            collation: identity.collation,
            tracks_session: identity.capabilities & capability::SESSION_TRACK != 0,
            found_rows: identity.capabilities & capability::FOUND_ROWS != 0,
            encryption: self.transport.encryption(),
            compression: identity.compression.or(self.writer.compression()).map(CompressionAlgorithm::name),
            attributes: identity.attributes,
        };
        let is_new = client.is_none();
        let mut client = match client {
            None => Box::new(Client::new(shared.backend.open(info)?, identity.capabilities)),
            Some(mut client) => {
                client.change_user(info)?;
                client
            }
        };
        let (id, max) = (self.transport.entry.id, shared.backend.max_connections());
        if !self.registry.admit(id, max, || client.handler.is_connection_admin()) {
            tracing::info!(connection = id, user = identity.user, "too many connections");
            return Err(MysqlError::too_many_connections());
        }
        let encrypted = self.transport.encryption().is_some();
        self.transport.entry.record_login(&identity.user, encrypted, client.handler.as_ref());
        if is_new {
            self.transport.entry.begin_command("Connect", None);
            let initialized = client.handler.initialize();
            self.transport.entry.end_command(client.handler.as_ref());
            initialized?;
        }
        Ok(client)
    }
}

/// Refuses a connection with an error, without allocating a thread or a session.
pub fn reject_connection(mut socket: &TcpStream, error: &MysqlError) {
    let mut writer = PacketWriter::default();
    // Omit the SQLSTATE, as MySQL does: the client has not yet announced that it understands one. Few clients
    // require it.
    writer.packet(|payload| {
        payload.push(0xff);
        payload.extend_from_slice(&error.code.to_le_bytes());
        payload.extend_from_slice(error.message.as_bytes());
    });
    // The send buffer of a new socket has space. If the write fails anyway, the client just sees the
    // connection close.
    let _ = socket.set_nonblocking(true);
    let _ = io::Write::write(&mut socket, writer.pending());
    // Shut down explicitly, because another process may also hold the socket.
    let _ = socket.shutdown(Shutdown::Write);
}
