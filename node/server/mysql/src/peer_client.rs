//! A minimal MySQL client for connections between instances of one cluster. It logs in with a shared secret
//! and sends commands whose responses are single-column rows.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Stream};

use crate::auth::{AuthPlugin, native_response};
use crate::codec::{MalformedPacket, PayloadReader};
use crate::constants::capability;
use crate::error::MysqlError;
use crate::packet::{PacketReader, PacketWriter};

/// Capability flags of this client.
const CAPABILITIES: u32 = capability::PROTOCOL_41
    | capability::TRANSACTIONS
    | capability::SECURE_CONNECTION
    | capability::PLUGIN_AUTH
    | capability::DEPRECATE_EOF;
const COM_QUERY: u8 = 3;
const READ_BUFFER_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    #[error("lost the connection to the other instance")]
    ConnectionLost(#[from] io::Error),
    #[error("{0:?}")]
    Refused(MysqlError),
}

impl From<MalformedPacket> for PeerError {
    fn from(error: MalformedPacket) -> Self {
        Self::ConnectionLost(io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

/// A client socket, in plain text or wrapped in TLS.
#[derive(Debug)]
struct PeerStream {
    socket: TcpStream,
    tls: Option<Box<ClientConnection>>,
}

impl Read for PeerStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.socket.read(buffer),
            Some(tls) => Stream::new(tls.as_mut(), &mut self.socket).read(buffer),
        }
    }
}

impl Write for PeerStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.socket.write(bytes),
            Some(tls) => Stream::new(tls.as_mut(), &mut self.socket).write(bytes),
        }
    }
    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            None => self.socket.flush(),
            Some(tls) => Stream::new(tls.as_mut(), &mut self.socket).flush(),
        }
    }
}

/// A client connection to another instance.
#[derive(Debug)]
pub struct PeerConnection {
    stream: PeerStream,
    reader: PacketReader,
    out: PacketWriter,
    connection_id: u32,
}

impl PeerConnection {
    /// Connects and logs in. With `encryption`, uses TLS and requires the given name in the server's
    /// certificate; a mismatch is reported as an `InvalidData` error.
    pub fn connect(
        address: &str,
        user: &str,
        secret: &str,
        timeout: Duration,
        encryption: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    ) -> Result<Self, PeerError> {
        let socket_address = address.to_socket_addrs()?.next();
        let socket_address = socket_address.ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to any address")
        })?;
        let socket = TcpStream::connect_timeout(&socket_address, timeout)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        let (reader, out) = (PacketReader::new(usize::MAX), PacketWriter::default());
        let mut peer = Self { stream: PeerStream { socket, tls: None }, reader, out, connection_id: 0 };
        let greeting = peer.read_payload()?;
        let salt = peer.parse_greeting(&greeting)?;
        peer.out.set_sequence(peer.reader.response_sequence());
        let tls = if encryption.is_some() { capability::SSL } else { 0 };
        let begin = |payload: &mut Vec<u8>| {
            payload.extend_from_slice(&(CAPABILITIES | tls).to_le_bytes());
            payload.extend_from_slice(&u32::MAX.to_le_bytes());
            payload.extend_from_slice(&[45]);
            payload.extend_from_slice(&[0; 23]);
        };
        if let Some((config, name)) = encryption {
            peer.out.packet(begin);
            peer.out.send(&mut peer.stream)?;
            peer.stream.tls = Some(Box::new(ClientConnection::new(config, name).map_err(io::Error::other)?));
        }
        peer.out.packet(|payload| {
            begin(payload);
            payload.extend_from_slice(user.as_bytes());
            payload.extend_from_slice(&[0, 20]);
            payload.extend_from_slice(&native_response(secret, &salt));
            payload.extend_from_slice(AuthPlugin::Native.name().as_bytes());
            payload.push(0);
        });
        peer.out.send(&mut peer.stream)?;
        peer.reader.expect_sequence(peer.out.sequence());
        let answer = peer.read_payload()?;
        check_error_packet(&answer)?;
        peer.stream.socket.set_read_timeout(None)?;
        Ok(peer)
    }

    /// Parses the server greeting, stores the connection id and returns the challenge.
    fn parse_greeting(&mut self, greeting: &[u8]) -> Result<Vec<u8>, PeerError> {
        check_error_packet(greeting)?;
        let mut reader = PayloadReader::new(greeting);
        reader.u8()?;
        reader.nul_terminated()?;
        self.connection_id = reader.u32()?;
        let mut salt = reader.take(8)?.to_vec();
        // Skip the capabilities, collation, status flags and padding.
        reader.take(19)?;
        salt.extend_from_slice(reader.take(12)?);
        Ok(salt)
    }

    /// Returns the connection id that the server assigned.
    pub fn connection_id(&self) -> u32 {
        self.connection_id
    }

    /// Returns a handle that can close the connection while another thread waits for a response.
    pub fn shutdown_handle(&self) -> io::Result<PeerShutdownHandle> {
        self.stream.socket.try_clone().map(PeerShutdownHandle)
    }

    /// Sends a command and calls `on_row` for each row of the response.
    ///
    /// # Errors
    ///
    /// Errors from `on_row` are passed through. After any error other than [`PeerError::Refused`], the
    /// connection is unusable.
    pub fn query<E: From<PeerError>>(
        &mut self,
        command: &[u8],
        mut on_row: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let lost = |error: io::Error| E::from(PeerError::ConnectionLost(error));
        self.out.set_sequence(0);
        self.out.packet(|payload| {
            payload.push(COM_QUERY);
            payload.extend_from_slice(command);
        });
        let sent = self.out.send(&mut self.stream);
        self.out.shrink_buffers();
        sent.map_err(lost)?;
        self.reader.expect_sequence(self.out.sequence());
        // Skip the column count and the single column definition.
        for _ in 0..2 {
            let payload = self.read_payload().map_err(lost)?;
            check_error_packet(&payload)?;
        }
        loop {
            let payload = self.read_payload().map_err(lost)?;
            check_error_packet(&payload)?;
            if payload.first() == Some(&0xfe) && payload.len() < 0xff_ffff {
                self.reader.shrink_buffers();
                return Ok(());
            }
            on_row(PayloadReader::new(&payload).lenenc_bytes().map_err(PeerError::from)?)?;
        }
    }

    fn read_payload(&mut self) -> io::Result<Bytes> {
        let mut buffer = [0; READ_BUFFER_BYTES];
        loop {
            let broken = |error| io::Error::new(io::ErrorKind::InvalidData, error);
            if let Some(payload) = self.reader.next().map_err(broken)? {
                return Ok(payload);
            }
            match self.stream.read(&mut buffer)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                length => self.reader.extend(&buffer[..length]),
            }
        }
    }
}

/// Closes a peer connection from another thread.
#[derive(Debug)]
pub struct PeerShutdownHandle(TcpStream);

impl PeerShutdownHandle {
    pub fn shutdown(&self) {
        // The connection may already be closed.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// Fails with the server's error if `payload` is an ERR packet.
fn check_error_packet(payload: &[u8]) -> Result<(), PeerError> {
    if payload.first() != Some(&0xff) {
        return Ok(());
    }
    let mut reader = PayloadReader::new(&payload[1..]);
    let code = reader.u16()?;
    let state = match reader.rest() {
        [b'#', rest @ ..] if rest.len() >= 5 => rest,
        rest => {
            return Err(PeerError::Refused(MysqlError::with_sqlstate(
                code,
                "HY000",
                String::from_utf8_lossy(rest),
            )));
        }
    };
    let (state, text) = state.split_at(5);
    let state = str::from_utf8(state).unwrap_or("HY000");
    Err(PeerError::Refused(MysqlError::with_sqlstate(code, state, String::from_utf8_lossy(text))))
}
