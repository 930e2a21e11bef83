//! The byte stream of a client connection, in plain text or over TLS.

use std::io::{self, IoSlice, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use node_os::socket::{set_read_timeout, try_send};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustls::{ServerConfig, ServerConnection, Stream};

use crate::registry::ConnectionEntry;
use crate::server_context::ServerOptions;

/// How long a closing connection waits for the client to read the final error.
const LINGER: Duration = Duration::from_secs(5);
/// Retry interval of a blocked write. `poll` reports a socket as writable only when a third of its buffer is
/// free, and a client that reads slowly must not count as stalled.
const WRITE_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A client's socket, with a timeout for writes.
///
/// `SO_SNDTIMEO` is not enough: a write that has queued a few bytes succeeds after the timeout, and the next one waits again.
struct Socket {
    entry: Arc<ConnectionEntry>,
    write_timeout: Duration,
    /// Whether a write has timed out. Later writes then fail immediately; otherwise TLS would retry the
    /// failed write and wait again.
    stalled: bool,
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&self.entry.socket).read(buffer)
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }
    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut deadline = None;
        while !self.stalled {
            match try_send(&self.entry.socket, parts) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => return sent,
            }
            let now = Instant::now();
            let left = deadline.get_or_insert(now + self.write_timeout).saturating_duration_since(now);
            if left.is_zero() {
                tracing::info!(connection = self.entry.id, "closing a connection after net_write_timeout");
                self.stalled = true;
            }
            let wait = Timespec::try_from(left.min(WRITE_RETRY_INTERVAL))
                .expect("the retry interval fits in a timespec");
            match poll(&mut [PollFd::new(&self.entry.socket, PollFlags::OUT)], Some(&wait)) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(io::ErrorKind::ConnectionAborted.into())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A blocking, bidirectional byte stream to a client.
pub(crate) struct Transport {
    pub(crate) entry: Arc<ConnectionEntry>,
    socket: Socket,
    tls: Option<Box<ServerConnection>>,
    /// The read timeout currently set on the socket.
    read_timeout: Duration,
    /// Read timeout while the client uploads a file.
    pub(crate) net_read_timeout: Duration,
}

impl Transport {
    pub(crate) fn new(entry: Arc<ConnectionEntry>, config: &ServerOptions) -> Self {
        let socket = Socket { entry: entry.clone(), write_timeout: config.net_write_timeout, stalled: false };
        Self {
            entry,
            socket,
            tls: None,
            read_timeout: Duration::ZERO,
            net_read_timeout: config.net_read_timeout,
        }
    }
    pub(crate) fn set_timeouts(&mut self, read: Duration, write: Duration) {
        (self.net_read_timeout, self.socket.write_timeout) = (read, write);
    }
    /// Returns the TLS version and cipher suite, if the connection is encrypted.
    pub(crate) fn encryption(&self) -> Option<TlsInfo> {
        let tls = self.tls.as_ref()?;
        let version = match tls.protocol_version()? {
            rustls::ProtocolVersion::TLSv1_2 => "TLSv1.2",
            _ => "TLSv1.3",
        };
        let suite = tls.negotiated_cipher_suite()?.suite();
        Some(TlsInfo { version, cipher: suite.as_str().unwrap_or_default().replace("TLS13_", "TLS_") })
    }
    /// Switches to TLS. `buffered` holds the handshake bytes that were read together with the SSLRequest.
    pub(crate) fn start_tls(&mut self, config: Arc<ServerConfig>, mut buffered: &[u8]) -> io::Result<()> {
        let mut tls = Box::new(ServerConnection::new(config).map_err(io::Error::other)?);
        while !buffered.is_empty() {
            tls.read_tls(&mut buffered)?;
            tls.process_new_packets().map_err(io::Error::other)?;
        }
        self.tls = Some(tls);
        Ok(())
    }
    /// Reads available bytes, waiting up to `timeout` for the first. Returns 0 at EOF.
    pub(crate) fn read(&mut self, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
        if self.read_timeout != timeout {
            set_read_timeout(&self.entry.socket, timeout)?;
            self.read_timeout = timeout;
        }
        let socket = &mut self.socket;
        let result = match &mut self.tls {
            None => socket.read(buffer),
            Some(tls) => Stream::new(tls.as_mut(), socket).read(buffer),
        };
        match result {
            // The client disconnected without a TLS close_notify.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            other => {
                let length = *other.as_ref().unwrap_or(&0) as u64;
                self.entry.traffic.received.fetch_add(length, Ordering::Relaxed);
                other
            }
        }
    }
    /// Shuts down the write side and drains the client's input for a while. Closing a socket with unread data
    /// would reset the connection, and the client would lose the last packet.
    pub(crate) fn linger(&mut self, scratch: &mut [u8]) {
        let mut socket = &self.entry.socket;
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            // If this write fails, the client still sees the connection close.
            let _ = tls.write_tls(&mut self.socket);
        }
        if socket.shutdown(Shutdown::Write).is_err() {
            return;
        }
        let deadline = Instant::now() + LINGER;
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            // A zero timeout would mean no timeout.
            if socket.set_read_timeout(Some(left.max(Duration::from_millis(1)))).is_err() {
                return;
            }
            match socket.read(scratch) {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return,
            }
        }
    }
}

impl Write for Transport {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let socket = &mut self.socket;
        let written = match &mut self.tls {
            None => socket.write(bytes),
            Some(tls) => Stream::new(tls.as_mut(), socket).write(bytes),
        }?;
        self.entry.traffic.sent.fetch_add(written as u64, Ordering::Relaxed);
        Ok(written)
    }
    fn flush(&mut self) -> io::Result<()> {
        let socket = &mut self.socket;
        match &mut self.tls {
            None => Ok(()),
            Some(tls) => Stream::new(tls.as_mut(), socket).flush(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsInfo {
    /// Protocol version, such as `TLSv1.3`.
    pub version: &'static str,
    /// Cipher suite, such as `TLS_AES_256_GCM_SHA384`.
    pub cipher: String,
}
