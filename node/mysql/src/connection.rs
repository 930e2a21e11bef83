//! One connection: reads packets, logs its client in, executes its commands.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

use bytes::Bytes;
use node_locks::large;

use crate::client::{Client, Next};
use crate::compression::Algorithm;
use crate::constants::capability;
use crate::encode::{write_error, write_ok};
use crate::error::MysqlError;
use crate::handler::{ConnectionInfo, Outcome};
use crate::handshake::Identity;
use crate::login::{Login, Step};
use crate::packet::{PacketError, PacketReader, PacketWriter};
use crate::registry::{Entry, Registry};
use crate::responder::Incoming;
use crate::shared::Shared;
use crate::transport::Transport;

/// Longest payload of a client that has not logged in.
const LOGIN_PACKET_MAX: usize = 64 << 10;

/// Where serving a connection has stopped.
pub(crate) enum Served {
    /// The client is silent.
    Silent,
    /// The connection is over.
    Over,
}

enum Phase {
    /// With a client: COM_CHANGE_USER is being authenticated.
    Login(Box<Login>, Option<Box<Client>>),
    Commands(Box<Client>),
    Over,
}

pub(crate) struct Connection {
    transport: Transport,
    registry: Arc<Registry>,
    reader: PacketReader,
    writer: PacketWriter,
    phase: Phase,
}

impl Drop for Connection {
    fn drop(&mut self) {
        // The session first: whoever waits for the registry to be empty relies on its being gone.
        self.phase = Phase::Over;
        self.registry.remove(self.transport.entry.id);
    }
}

impl Connection {
    pub(crate) fn greet(shared: &Shared, entry: Arc<Entry>) -> io::Result<Box<Self>> {
        let mut connection = Box::new(Self {
            transport: Transport::new(entry, &shared.config),
            registry: Arc::clone(&shared.registry),
            reader: PacketReader::new(LOGIN_PACKET_MAX),
            writer: PacketWriter::default(),
            phase: Phase::Over,
        });
        let entry = &connection.transport.entry;
        let client = (entry.host(), entry.socket.local_addr().ok());
        let login = Login::greet(&shared.config, entry.id, client, &mut connection.writer)?;
        connection.phase = Phase::Login(Box::new(login), None);
        connection.send()?;
        Ok(connection)
    }
    pub(crate) fn entry(&self) -> &Arc<Entry> {
        &self.transport.entry
    }
    pub(crate) fn shrink(&mut self) {
        self.reader.shrink();
        self.writer.shrink();
    }

    fn send(&mut self) -> io::Result<()> {
        self.writer.send(&mut self.transport)
    }

    /// Serves the client until it is silent or gone.
    pub(crate) fn serve(&mut self, shared: &Shared, scratch: &mut [u8]) -> io::Result<Served> {
        loop {
            match self.next_payload() {
                Ok(Some(_)) if self.transport.entry.closing().is_some() => {
                    return self.farewell(true, scratch);
                }
                Ok(Some(payload)) => {
                    self.writer.set_sequence(self.reader.answer_sequence());
                    large::begin_statement(self.reader.held());
                    self.payload(payload, shared)?;
                    self.reader.forget();
                    let silent = self.writer.pending().is_empty();
                    self.send()?;
                    if matches!(self.phase, Phase::Over) {
                        // With an error to be read, close gently; after COM_QUIT there is nothing to say.
                        if !silent {
                            self.transport.linger(scratch);
                        }
                        return Ok(Served::Over);
                    }
                    continue;
                }
                Ok(None) => {}
                Err(problem) => return self.broken(problem, scratch),
            }
            match self.transport.read(scratch, shared.linger()) {
                Ok(0) if self.transport.entry.closing().is_some() => return self.farewell(false, scratch),
                Ok(0) => return Ok(Served::Over),
                Ok(count) => self.reader.extend(&scratch[..count]),
                Err(error) => match error.kind() {
                    io::ErrorKind::Interrupted => {}
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => return Ok(Served::Silent),
                    _ => return Err(error),
                },
            }
        }
    }

    fn next_payload(&mut self) -> Result<Option<Bytes>, PacketError> {
        // Every command begins at 0; a login counts on.
        let sequence = if matches!(self.phase, Phase::Commands(_)) { 0 } else { self.writer.sequence() };
        self.reader.expect(sequence);
        self.reader.next()
    }

    /// Tells the client why it is closed from this side, which may have asked for something meanwhile.
    fn farewell(&mut self, asked: bool, scratch: &mut [u8]) -> io::Result<Served> {
        let Some(error) = self.transport.entry.closing().and_then(|reason| reason.error(asked)) else {
            return Ok(Served::Over);
        };
        let in_login = !matches!(self.phase, Phase::Commands(_));
        let sequence = if in_login { self.writer.sequence() } else { self.reader.answer_sequence() };
        self.dismiss(sequence, &error, scratch)
    }

    /// The stream of packets cannot be followed any more.
    fn broken(&mut self, problem: PacketError, scratch: &mut [u8]) -> io::Result<Served> {
        tracing::info!(connection = self.transport.entry.id, %problem, "closing a connection");
        let (sequence, error) = match problem {
            PacketError::OutOfOrder { got, .. } => {
                (got, MysqlError::new(1156, "08S01", "Got packets out of order"))
            }
            PacketError::TooLarge { .. } => {
                let text = "Got a packet bigger than 'max_allowed_packet' bytes";
                (self.reader.answer_sequence(), MysqlError::new(1153, "08S01", text))
            }
            PacketError::NoMemory(bytes) => {
                (self.reader.answer_sequence(), MysqlError::no_memory("a packet", bytes))
            }
            PacketError::Damaged => {
                let text = "Couldn't uncompress communication packet";
                (self.reader.answer_sequence(), MysqlError::new(1157, "08S01", text))
            }
        };
        self.dismiss(sequence.wrapping_add(1), &error, scratch)
    }

    fn dismiss(&mut self, sequence: u8, error: &MysqlError, scratch: &mut [u8]) -> io::Result<Served> {
        self.writer.set_sequence(sequence);
        write_error(&mut self.writer, error);
        self.send()?;
        self.transport.linger(scratch);
        Ok(Served::Over)
    }

    /// Acts on a payload. The connection is over unless this sets its next phase.
    fn payload(&mut self, payload: Bytes, shared: &Shared) -> io::Result<()> {
        match std::mem::replace(&mut self.phase, Phase::Over) {
            Phase::Login(mut login, client) => {
                let encrypted = self.transport.encryption().is_some();
                let step = login.feed(&payload, encrypted, shared, &mut self.writer)?;
                self.login_step(login, client, step, shared)?;
            }
            Phase::Commands(mut client) => {
                let incoming = Incoming { transport: &mut self.transport, reader: &mut self.reader };
                match client.command(payload, shared, incoming, &mut self.writer) {
                    Next::Command => self.phase = Phase::Commands(client),
                    Next::Close => {}
                    Next::ChangeUser(body) => self.change_user(client, &body)?,
                }
            }
            Phase::Over => {}
        }
        Ok(())
    }

    fn change_user(&mut self, client: Box<Client>, body: &[u8]) -> io::Result<()> {
        match Identity::parse_change_user(body, client.capabilities) {
            Ok(identity) => {
                let login = Login::change_user(identity, self.transport.entry.host(), &mut self.writer)?;
                self.phase = Phase::Login(Box::new(login), Some(client));
            }
            Err(_) => write_error(&mut self.writer, &MysqlError::malformed()),
        }
        Ok(())
    }

    fn login_step(
        &mut self,
        login: Box<Login>,
        client: Option<Box<Client>>,
        step: Step,
        shared: &Shared,
    ) -> io::Result<()> {
        match step {
            Step::Continue => self.phase = Phase::Login(login, client),
            Step::Encrypt(config) => {
                self.transport.start_tls(config, &self.reader.take_rest())?;
                self.phase = Phase::Login(login, client);
            }
            Step::Refused(error) => {
                tracing::info!(connection = self.transport.entry.id, %error, "refusing a client");
                write_error(&mut self.writer, &error);
            }
            Step::Done(who) => match (who.compression, self.open(who, client, shared)) {
                (begins, Ok(client)) => {
                    let outcome = Outcome { status: client.handler.status(), ..Outcome::default() };
                    write_ok(&mut self.writer, &outcome, 0);
                    if let Some(algorithm) = begins {
                        // The answer to the login is the last that is not.
                        self.send()?;
                        self.writer.start_compression(algorithm);
                        self.reader.start_compression(algorithm);
                    }
                    self.reader.logged_in(shared.backend.max_allowed_packet());
                    self.phase = Phase::Commands(client);
                }
                (_, Err(error)) => write_error(&mut self.writer, &error),
            },
        }
        Ok(())
    }

    /// The session of a client that has proven who it is: a new one, or the one that it takes over.
    fn open(
        &self,
        who: Identity,
        client: Option<Box<Client>>,
        shared: &Shared,
    ) -> Result<Box<Client>, MysqlError> {
        let info = ConnectionInfo {
            id: self.transport.entry.id,
            user: who.user.clone(),
            host: self.transport.entry.host(),
            database: who.database,
            collation: who.collation,
            found_rows: who.capabilities & capability::FOUND_ROWS != 0,
            encryption: self.transport.encryption(),
            compression: who.compression.or(self.writer.compression()).map(Algorithm::name),
            attributes: who.attributes,
        };
        let client = match client {
            None => Box::new(Client::new(shared.backend.open(info)?, who.capabilities)),
            Some(mut client) => {
                client.change_user(info)?;
                client
            }
        };
        let encrypted = self.transport.encryption().is_some();
        self.transport.entry.logged_in(&who.user, encrypted, client.handler.as_ref());
        Ok(client)
    }
}

/// Refuses a client before anything is spent on it: no thread, no session.
pub fn turn_away(mut socket: &TcpStream, error: &MysqlError) {
    let mut writer = PacketWriter::default();
    // Without SQLSTATE: the client has not said yet that it understands one. Few clients insist; MySQL's
    // own server leaves it out as well.
    writer.packet(|payload| {
        payload.push(0xff);
        payload.extend_from_slice(&error.code.to_le_bytes());
        payload.extend_from_slice(error.message.as_bytes());
    });
    // The buffer of a new socket has room; should it not, the client sees only the end of the connection.
    let _ = socket.set_nonblocking(true);
    let _ = io::Write::write(&mut socket, writer.pending());
    // Another process may have the socket too.
    let _ = socket.shutdown(Shutdown::Write);
}
