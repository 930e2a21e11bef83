//! A connection's bytes: in the clear, or through TLS.

use std::io::{self, IoSlice, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use rustls::{ServerConfig, ServerConnection, Stream};

use crate::registry::Entry;
use crate::shared::Config;

/// How long a client that is told to go away may take to read that.
const LINGER: Duration = Duration::from_secs(5);
/// How often a blocked write tries again. `poll` reports a socket only when a third of its buffer is free, and a client that
/// reads slowly must not count as stalled.
const WRITE_RETRY: Duration = Duration::from_millis(250);

/// A client's socket, with a timeout for writes.
///
/// `SO_SNDTIMEO` is not enough: a write that has queued a few bytes succeeds after the timeout, and the next one waits again.
struct Socket {
    entry: Arc<Entry>,
    write_timeout: Duration,
    /// A write has timed out. Later writes fail at once, because TLS retries a write that has failed.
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
            let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
            match sendmsg(&self.entry.socket, parts, &mut SendAncillaryBuffer::default(), flags) {
                Err(Errno::AGAIN) => {}
                sent => return Ok(sent?),
            }
            let now = Instant::now();
            let left = deadline.get_or_insert(now + self.write_timeout).saturating_duration_since(now);
            if left.is_zero() {
                tracing::info!(connection = self.entry.id, "closing a connection after net_write_timeout");
                self.stalled = true;
            }
            let wait = Timespec::try_from(left.min(WRITE_RETRY)).expect("less than a second fits");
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

/// A blocking, two-way stream of bytes.
pub(crate) struct Transport {
    pub(crate) entry: Arc<Entry>,
    socket: Socket,
    tls: Option<Box<ServerConnection>>,
    /// The socket's.
    read_timeout: Duration,
    /// How long the client may be silent in the middle of a file.
    pub(crate) net_read_timeout: Duration,
}

impl Transport {
    pub(crate) fn new(entry: Arc<Entry>, config: &Config) -> Self {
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
    /// Version and cipher suite, if the connection is encrypted.
    pub(crate) fn encryption(&self) -> Option<Encryption> {
        let tls = self.tls.as_ref()?;
        let version = match tls.protocol_version()? {
            rustls::ProtocolVersion::TLSv1_2 => "TLSv1.2",
            _ => "TLSv1.3",
        };
        let suite = tls.negotiated_cipher_suite()?.suite();
        Some(Encryption { version, cipher: suite.as_str().unwrap_or_default().replace("TLS13_", "TLS_") })
    }
    /// Goes over to TLS. `arrived` is what has been read behind the client's request: its first bytes.
    pub(crate) fn start_tls(&mut self, config: Arc<ServerConfig>, mut arrived: &[u8]) -> io::Result<()> {
        let mut tls = Box::new(ServerConnection::new(config).map_err(io::Error::other)?);
        while !arrived.is_empty() {
            tls.read_tls(&mut arrived)?;
            tls.process_new_packets().map_err(io::Error::other)?;
        }
        self.tls = Some(tls);
        Ok(())
    }
    /// Reads what has arrived; waits so long for the first byte. 0 at the end.
    pub(crate) fn read(&mut self, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
        if self.read_timeout != timeout {
            self.entry.socket.set_read_timeout(Some(timeout))?;
            self.read_timeout = timeout;
        }
        let socket = &mut self.socket;
        let result = match &mut self.tls {
            None => socket.read(buffer),
            Some(tls) => Stream::new(tls.as_mut(), socket).read(buffer),
        };
        match result {
            // The other side left without TLS's goodbye.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            other => {
                let length = *other.as_ref().unwrap_or(&0) as u64;
                self.entry.traffic.received.fetch_add(length, Ordering::Relaxed);
                other
            }
        }
    }
    /// Ends the way out and reads what the client still sends, for a while: closing a socket with unread
    /// bytes would reset the connection, and the client would not see the last packet.
    pub(crate) fn linger(&mut self, scratch: &mut [u8]) {
        let mut socket = &self.entry.socket;
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            // Whoever does not hear it sees the end of the connection.
            let _ = tls.write_tls(&mut self.socket);
        }
        if socket.shutdown(Shutdown::Write).is_err() {
            return;
        }
        let deadline = Instant::now() + LINGER;
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            // A timeout of zero would mean none at all.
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
pub struct Encryption {
    /// `TLSv1.3`.
    pub version: &'static str,
    /// `TLS_AES_256_GCM_SHA384`.
    pub cipher: String,
}
