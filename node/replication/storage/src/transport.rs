//! The message transport between nodes: framed messages over one TCP connection per pair of processes.
//!
//! The transport does not interpret messages. Sending never blocks: the sending thread writes a frame to the
//! socket directly, and whatever the socket does not accept stays in the outbox until the connection's task
//! writes it. (A transaction crosses about twenty such hops, and waking another thread for each would be a
//! third of its cost.)
//!
//! ```text
//! connection   the server sends "borealis", then an empty frame if it supports TLS; the client may start a TLS handshake;
//!              then frames flow in both directions
//! frame        length u32, little-endian, of what follows; wire version u8; messages
//! ```
//!
//! The client first offers its newest wire version, encoded in the oldest one: an empty two-part message
//! whose first part has the version number in place of the "last part" flag. Each side sends the newest version
//! that it knows the peer to support, from the offer or from frames it has received. The version is therefore
//! fixed after the initial exchange.
//!
//! Bulk data (feeds, blocks and payload fragments) has a separate queue. It is sent in order, in parts of at
//! most [`PART_BYTES`], interleaved with all other messages. A large message is split into frames whose
//! version byte has the high bit set, and is reassembled by the receiver. Senders of bulk data wait for
//! [`Sender::ready`] first, so that a slow peer delays only its own data and memory use stays bounded. If the
//! outbox exceeds [`OUTBOX_BYTES_MAX`], the connection is closed.
//!
//! Dropping the receiver, or every clone of the sender, closes the connection, which ends the peer's receiver
//! immediately.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use node_core::storable::ROW_BYTES_MAX;
use node_core::wire::{
    DecodeError, Reply, Request, WIRE_OLDEST, WIRE_VERSION, Wire, WireWriter, decode_frame, decode_refusal,
};
use node_locks::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncReadExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::address_hints;
use crate::certificates::{Certificates, NodeRole};
use crate::isolation::{self, Traffic};

mod polled;
mod tls;
mod tls_records;

use polled::WriteSocket;
pub(crate) use polled::{PolledReceiver, ReadOutcome};
use tls::TlsState;
use tls_records::RecordEncryptor;

/// The first bytes that the server sends, from which the client knows that it has reached a Borealis node.
const GREETING: &[u8; 8] = b"borealis";
const LENGTH_BYTES: usize = 4;
/// Maximum amount of bulk data in one frame.
const PART_BYTES: usize = 64 << 10;
/// Once a message exceeds this size, capacity for the largest message is reserved at once. Untouched capacity
/// uses no memory, whereas repeatedly growing a large buffer would stall a thread that also sends heartbeats.
const LARGE_MESSAGE_BYTES: usize = 1 << 20;
/// Flag in a frame's version byte that marks one part of a split message. The next byte says whether it is
/// the last part.
const PART_FLAG: u8 = 0x80;
/// High-water mark: senders of bulk data wait while this much is queued.
pub const BULK_BYTES_HIGH: usize = 4 << 20;
/// A connection whose outbox exceeds this size is closed, because the peer is not reading.
pub const OUTBOX_BYTES_MAX: usize = 64 << 20;
/// Maximum accepted size of a frame or a reassembled message.
pub const FRAME_BYTES_MAX: usize = 256 << 20;
/// Buffer space reserved for each socket read.
const READ_BYTES: usize = 16 << 10;
/// The receiver yields after reading this much. Otherwise, while data keeps arriving, the runtime polls the
/// same task dozens of times before any other connection.
const YIELD_AFTER_BYTES: usize = 256 << 10;
/// Limit on unsent data in the kernel's socket buffer. Urgent messages cannot overtake that data, so the
/// socket buffers are only large enough to keep the link busy.
const UNSENT_BYTES: u32 = 128 << 10;
const RECEIVE_BUFFER_BYTES: usize = 512 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How long sent data may remain unacknowledged before the connection fails.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay after a failure to accept or duplicate a socket, which may mean that file descriptors are exhausted.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

const _: () = assert!(BULK_BYTES_HIGH < OUTBOX_BYTES_MAX, "bulk data must wait before the outbox is full");
const _: () = assert!(OUTBOX_BYTES_MAX < FRAME_BYTES_MAX, "a full outbox must fit into one frame");
const _: () = assert!(ROW_BYTES_MAX < FRAME_BYTES_MAX, "a row must fit into one message");

#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    #[error("failed to connect to {0}")]
    Connect(String, #[source] io::Error),
    /// The peer is not a storage node, or runs an incompatible build.
    #[error("{0} is not a storage node, or runs an incompatible version")]
    UnknownProtocol(String),
    #[error("connection lost: {0}")]
    Broken(io::Error),
    /// This process lacks a resource, such as a file descriptor. The peer is still connected.
    #[error("failed to register the connection with the poller")]
    Poll(#[source] io::Error),
    #[error("the other node sent a network message that cannot be decoded")]
    Decode(#[source] DecodeError),
    /// The peer uses a different wire version and rejected this one.
    #[error("the peer refused the connection: {0}")]
    Refused(String),
    /// One side does not trust the other's certificate.
    #[error("TLS handshake or certificate verification failed: {0}")]
    Untrusted(rustls::Error),
    /// One side requires TLS and the other does not use it.
    #[error("{0}")]
    Unencrypted(String),
}

impl TransportError {
    fn from_io(error: io::Error, otherwise: impl FnOnce(io::Error) -> TransportError) -> TransportError {
        error.downcast().map_or_else(otherwise, TransportError::Untrusted)
    }
    /// Returns a human-readable reason if the error is a protocol, wire version or certificate mismatch.
    pub fn incompatibility_reason(&self) -> Option<String> {
        match self {
            TransportError::Decode(source @ DecodeError::Version { .. }) => Some(source.to_string()),
            TransportError::Refused(reason) => Some(reason.clone()),
            TransportError::UnknownProtocol(_)
            | TransportError::Untrusted(_)
            | TransportError::Unencrypted(_) => Some(self.to_string()),
            TransportError::Connect(..)
            | TransportError::Broken(_)
            | TransportError::Poll(_)
            | TransportError::Decode(_) => None,
        }
    }
}

/// The connection is closed; nothing more can be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed")]
pub struct ConnectionClosed;

struct OutboxState {
    socket: WriteSocket,
    /// The newest wire version that the peer is known to support.
    version: u8,
    /// Encrypts frames just before they are written.
    encryptor: Option<Box<RecordEncryptor>>,
    /// Whether a TLS handshake is in progress, during which frames are held back.
    handshaking: bool,
    /// Bytes being written to the socket. Nothing else is sent until all of them have been written.
    write_buffer: BytesMut,
    /// Frames to send next.
    frames: BytesMut,
    /// Bulk messages with their wire versions, sent when no other frame is waiting. `bulk_offset` bytes of
    /// the first one have already been sent.
    bulk: VecDeque<(u8, Bytes)>,
    bulk_bytes: usize,
    bulk_offset: usize,
    /// Whether the socket's buffer is full or a simulated partition blocks it, in which case the connection's writer
    /// task sends the remaining data.
    would_block: bool,
    /// A sender is waiting for the outbox to drain.
    has_waiter: bool,
    closed: bool,
    /// This side closed the connection while the peer was still connected.
    aborted: bool,
    /// The socket has been shut down.
    shut_down: bool,
}

impl OutboxState {
    fn bytes(&self) -> usize {
        self.write_buffer.len() + self.frames.len() + self.bulk_bytes
    }
    /// Moves the next part of the queued bulk (low-priority) messages into a frame.
    fn frame_next_bulk_chunk(&mut self) {
        let Some((version, first)) = self.bulk.front().cloned() else { return };
        if first.len() <= PART_BYTES {
            return put_frame(&mut self.frames, version, |frame| {
                let mut remaining = PART_BYTES;
                let fits = |next: &mut (u8, Bytes), remaining| next.0 == version && next.1.len() <= remaining;
                while let Some((_, message)) = self.bulk.pop_front_if(|next| fits(next, remaining)) {
                    remaining -= message.len();
                    self.bulk_bytes -= message.len();
                    frame.put_slice(&message);
                }
            });
        }
        let part = first.slice(self.bulk_offset..first.len().min(self.bulk_offset + PART_BYTES));
        self.bulk_offset += part.len();
        self.bulk_bytes -= part.len();
        let last = self.bulk_offset == first.len();
        if last {
            self.bulk_offset = 0;
            self.bulk.pop_front();
        }
        put_frame(&mut self.frames, version | PART_FLAG, |frame| {
            frame.put_u8(u8::from(last));
            frame.put_slice(&part);
        });
    }
    /// Discards everything that is queued.
    fn clear(&mut self) {
        (self.write_buffer, self.frames) = (BytesMut::new(), BytesMut::new());
        (self.bulk, self.bulk_bytes, self.bulk_offset) = (VecDeque::new(), 0, 0);
    }
}

fn put_frame(frames: &mut BytesMut, version: u8, put: impl FnOnce(&mut BytesMut)) {
    let start = frames.len();
    frames.put_u32_le(0);
    frames.put_u8(version);
    put(frames);
    let length = u32::try_from(frames.len() - start - LENGTH_BYTES).unwrap_or(u32::MAX);
    frames[start..start + LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
}

struct Outbox {
    queued: Mutex<OutboxState>,
    /// Wakes the writer task when the socket would block or the connection has ended.
    wake_writer: Notify,
    /// Notified when the outbox has drained or the connection has closed.
    drained: Notify,
}

impl Outbox {
    /// Creates an outbox and spawns the task that writes whatever the socket does not accept immediately.
    fn new(socket: OwnedWriteHalf, first: &[u8]) -> Arc<Outbox> {
        let queued = OutboxState {
            socket: WriteSocket::new(socket),
            version: WIRE_OLDEST,
            encryptor: None,
            handshaking: false,
            write_buffer: first.into(),
            frames: BytesMut::new(),
            bulk: VecDeque::new(),
            bulk_bytes: 0,
            bulk_offset: 0,
            would_block: false,
            has_waiter: false,
            closed: false,
            aborted: false,
            shut_down: false,
        };
        let (queued, wake_writer, drained) = (Mutex::new(queued), Notify::new(), Notify::new());
        let outbox = Arc::new(Outbox { queued, wake_writer, drained });
        tokio::spawn(outbox.clone().run_writer());
        outbox.flush(&mut outbox.queued.lock());
        outbox
    }
    async fn run_writer(self: Arc<Outbox>) {
        loop {
            let full_socket = {
                let queued = self.queued.lock();
                if queued.shut_down {
                    return;
                }
                queued.would_block.then(|| queued.socket.clone())
            };
            let Some(socket) = full_socket else {
                self.wake_writer.notified().await;
                continue;
            };
            isolation::run_while_open(Traffic::Outbound, socket.writable()).await;
            let mut queued = self.queued.lock();
            queued.would_block = false;
            self.flush(&mut queued);
        }
    }
    /// Writes as much queued data as the socket accepts.
    fn flush(&self, queued: &mut OutboxState) {
        let is_isolated = isolation::is_blocked(Traffic::Outbound);
        if is_isolated && !queued.would_block {
            queued.would_block = true;
            self.wake_writer.notify_one();
        }
        while !queued.would_block && !queued.shut_down {
            if queued.write_buffer.is_empty() {
                if queued.handshaking && queued.closed {
                    queued.clear();
                }
                if queued.handshaking {
                    break;
                }
                if queued.frames.is_empty() {
                    queued.frame_next_bulk_chunk();
                }
                if queued.frames.is_empty() {
                    break;
                }
                // Reuse the emptied buffer.
                queued.write_buffer.clear();
                let OutboxState { encryptor, frames, write_buffer, .. } = &mut *queued;
                match encryptor.as_mut().map(|encryptor| encryptor.encrypt(frames, write_buffer)) {
                    None => std::mem::swap(write_buffer, frames),
                    Some(Ok(())) => {}
                    Some(Err(_)) => {
                        queued.clear();
                        queued.closed = true;
                    }
                }
            }
            match queued.socket.try_write(&queued.write_buffer) {
                Ok(count) => queued.write_buffer.advance(count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    queued.would_block = true;
                    self.wake_writer.notify_one();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // The peer has gone. The receiver reports the error.
                Err(_) => {
                    queued.clear();
                    queued.closed = true;
                }
            }
        }
        if queued.closed && queued.bytes() == 0 && !queued.shut_down && !is_isolated {
            queued.shut_down = true;
            queued.socket.shut_down();
            self.wake_writer.notify_one();
        }
        if queued.has_waiter && (queued.closed || queued.bytes() < BULK_BYTES_HIGH) {
            queued.has_waiter = false;
            self.drained.notify_waiters();
        }
    }
    fn close(&self) {
        let mut queued = self.queued.lock();
        queued.closed = true;
        self.flush(&mut queued);
    }
    /// Queues data unless the connection is closed. Aborts the connection if the outbox grows too large.
    fn append(&self, put: impl FnOnce(&mut OutboxState)) -> Result<(), ConnectionClosed> {
        let mut queued = self.queued.lock();
        if queued.closed {
            return Err(ConnectionClosed);
        }
        // The size limit applies only if the outbox already holds data, so that a single larger message can
        // still be sent.
        let before = queued.bytes();
        put(&mut queued);
        if before > 0 && queued.bytes() > OUTBOX_BYTES_MAX {
            (queued.closed, queued.aborted) = (true, true);
            queued.clear();
        }
        self.flush(&mut queued);
        Ok(())
    }
    /// Records that the peer supports `version`, capped at this build's newest wire version.
    fn note_peer_version(&self, version: u8) {
        let mut queued = self.queued.lock();
        queued.version = version.min(WIRE_VERSION).max(queued.version);
    }
}

/// Closes the outbox when the last clone of a sender is dropped.
struct CloseOnDrop(Arc<Outbox>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Sends messages; clones share one connection.
#[derive(Clone)]
pub struct Sender<M> {
    outbox: Arc<CloseOnDrop>,
    message: PhantomData<fn(M)>,
}

impl<M: Wire> Sender<M> {
    /// Queues a message without blocking.
    pub fn send(&self, message: &M) -> Result<(), ConnectionClosed> {
        self.outbox.0.append(|queued| {
            let version = queued.version;
            put_frame(&mut queued.frames, version, |frame| {
                message.put(&mut WireWriter::with_version(frame, version));
            });
        })
    }
    /// Queues messages that are already encoded in `version` ([`Wire::put`]), so that one encoding can be
    /// sent to many connections.
    pub fn send_encoded(&self, version: u8, messages: &[u8]) -> Result<(), ConnectionClosed> {
        self.outbox
            .0
            .append(|queued| put_frame(&mut queued.frames, version, |frame| frame.put_slice(messages)))
    }
    /// Queues a bulk message. Bulk messages are sent in order, but other messages may overtake them.
    pub fn send_bulk(&self, message: &M) -> Result<(), ConnectionClosed> {
        let version = self.version();
        self.send_encoded_bulk(version, message.encode_for_version(version))
    }
    /// Like [`Sender::send_bulk`], for a message that is already encoded in `version`.
    pub fn send_encoded_bulk(&self, version: u8, message: Bytes) -> Result<(), ConnectionClosed> {
        self.outbox.0.append(|queued| {
            queued.bulk_bytes += message.len();
            queued.bulk.push_back((version, message));
        })
    }
    /// Returns the newest wire version that the peer is known to support. It does not change after the
    /// initial exchange.
    pub fn version(&self) -> u8 {
        self.outbox.0.queued.lock().version
    }
    /// Sends this build's newest wire version to the server.
    fn offer_version(&self) -> Result<(), ConnectionClosed> {
        self.outbox.0.append(|queued| {
            for part in [WIRE_VERSION, 1] {
                put_frame(&mut queued.frames, WIRE_OLDEST | PART_FLAG, |frame| frame.put_u8(part));
            }
        })
    }
    /// Waits until the outbox has drained enough for another bulk (low-priority) message to be queued.
    pub async fn wait_for_bulk_capacity(&self) -> Result<(), ConnectionClosed> {
        loop {
            let drained = self.outbox.0.drained.notified();
            tokio::pin!(drained);
            drained.as_mut().enable();
            {
                let mut queued = self.outbox.0.queued.lock();
                if queued.closed {
                    return Err(ConnectionClosed);
                }
                if queued.bytes() < BULK_BYTES_HIGH {
                    return Ok(());
                }
                queued.has_waiter = true;
            }
            drained.await;
        }
    }
    pub fn queued_bytes(&self) -> usize {
        self.outbox.0.queued.lock().bytes()
    }
    /// Overrides the negotiated wire version.
    #[doc(hidden)]
    pub fn set_version(&self, version: u8) {
        self.outbox.0.queued.lock().version = version;
    }
    pub fn is_closed(&self) -> bool {
        self.outbox.0.queued.lock().closed
    }
    /// Closes the connection after the queued data has been sent.
    pub fn close(&self) {
        self.outbox.0.close();
    }
    /// Like [`Sender::close`], but records that the peer did not expect the connection to end.
    pub fn abort(&self) {
        {
            let mut queued = self.outbox.0.queued.lock();
            queued.aborted |= !queued.closed;
        }
        self.outbox.0.close();
    }
    /// Returns whether this side closed the connection while the peer was still connected, through
    /// [`Sender::abort`] or because the outbox exceeded [`OUTBOX_BYTES_MAX`].
    pub fn was_aborted(&self) -> bool {
        self.outbox.0.queued.lock().aborted
    }
}

/// Receives messages until the connection closes.
pub struct Receiver<M> {
    /// `None` inside a [`PolledReceiver`], which reads the socket without the runtime.
    socket: Option<OwnedReadHalf>,
    /// TLS state, present if the connection is encrypted or may still become so.
    tls: Option<Box<TlsState>>,
    buffer: BytesMut,
    /// The parts of a split message received so far.
    parts: BytesMut,
    /// Bytes read since the task last yielded.
    bytes_since_yield: usize,
    /// The newest wire version that the peer has used or offered.
    version: u8,
    /// An error to report after the messages that preceded it.
    pending_error: Option<TransportError>,
    outbox: Arc<Outbox>,
    message: PhantomData<fn() -> M>,
}

impl<M> Drop for Receiver<M> {
    fn drop(&mut self) {
        self.outbox.close();
    }
}

impl<M: Wire> Receiver<M> {
    /// Waits for at least one message and returns all that have arrived. Returns `None` once the connection
    /// is closed.
    pub async fn recv(&mut self) -> Result<Option<Vec<M>>, TransportError> {
        let end = loop {
            let messages = self.decode_buffered();
            if !messages.is_empty() {
                return Ok(Some(messages));
            }
            if let Some(error) = self.pending_error.take() {
                // Keep the connection open, so that the caller can send the peer a reason.
                return Err(error);
            }
            if self.bytes_since_yield >= YIELD_AFTER_BYTES {
                self.bytes_since_yield = 0;
                tokio::task::yield_now().await;
            }
            match self.fill_buffer().await {
                Ok(0) => break Ok(None),
                Ok(_) => {}
                Err(error) => break Err(TransportError::from_io(error, TransportError::Broken)),
            }
        };
        self.outbox.close();
        end
    }
    async fn fill_buffer(&mut self) -> io::Result<usize> {
        let bytes = match &mut self.tls {
            None => &mut self.buffer,
            Some(tls) => &mut tls.bytes,
        };
        bytes.reserve(if self.parts.is_empty() { READ_BYTES } else { PART_BYTES });
        let socket = self.socket.as_mut().expect("a polled receiver never reads asynchronously");
        let count = isolation::run_while_open(Traffic::Inbound, socket.read_buf(bytes)).await?;
        self.bytes_since_yield += count;
        if self.tls.is_some() && count > 0 {
            self.decrypt_received()?;
        }
        Ok(count)
    }
    /// Decodes the messages of all complete frames in the buffer.
    fn decode_buffered(&mut self) -> Vec<M> {
        let mut messages = Vec::new();
        while self.pending_error.is_none()
            && let Some((length, rest)) = self.buffer.split_first_chunk::<LENGTH_BYTES>()
        {
            let length = u32::from_le_bytes(*length) as usize;
            if length == 0 || self.parts.len() + length > FRAME_BYTES_MAX {
                self.pending_error = Some(TransportError::Decode(DecodeError::Incomplete));
                break;
            }
            let Some(frame) = rest.get(..length) else {
                let missing = length - rest.len();
                self.buffer.reserve(missing);
                break;
            };
            let newest = match frame {
                [version, offered] if version & PART_FLAG != 0 => (version & !PART_FLAG).max(*offered),
                [version, ..] => version & !PART_FLAG,
                [] => 0,
            };
            if newest > self.version {
                self.version = newest;
                self.outbox.note_peer_version(newest);
            }
            let frame = match frame {
                [version, last, part @ ..] if version & PART_FLAG != 0 => {
                    if self.parts.is_empty() {
                        self.parts.put_u8(version & !PART_FLAG);
                    }
                    if self.parts.len() >= LARGE_MESSAGE_BYTES
                        && self.parts.capacity() < self.parts.len() + part.len()
                    {
                        self.parts.reserve(OUTBOX_BYTES_MAX);
                    }
                    self.parts.put_slice(part);
                    (*last == 1).then(|| std::mem::take(&mut self.parts).freeze())
                }
                // Copy the frame, so that a long-lived message does not keep the whole buffer alive.
                frame => Some(Bytes::copy_from_slice(frame)),
            };
            self.buffer.advance(LENGTH_BYTES + length);
            match frame.map(|frame| decode(frame, self.version)).transpose() {
                Ok(Some(first)) if messages.is_empty() => messages = first,
                Ok(more) => messages.extend(more.into_iter().flatten()),
                Err(error) => self.pending_error = Some(error),
            }
        }
        messages
    }
}

/// Decodes a frame from a peer whose newest wire version is `peer_version`.
fn decode<M: Wire>(frame: Bytes, peer_version: u8) -> Result<Vec<M>, TransportError> {
    let frame = match &frame[..] {
        // The offers of TLS and of a version have no messages.
        [_] => return Ok(Vec::new()),
        // Until its first reply, a client of release 0.4.0 labels its frames with version 4, whatever it has offered.
        // Those messages have the same encoding in version 9.
        [version, messages @ ..] if *version < WIRE_OLDEST => {
            [&[peer_version.min(WIRE_OLDEST)], messages].concat().into()
        }
        _ => frame,
    };
    decode_frame(frame.clone()).map_err(|source| match (source, decode_refusal(&frame)) {
        (DecodeError::Version { .. }, Some(reason)) => TransportError::Refused(reason),
        (source, _) => TransportError::Decode(source),
    })
}

/// Splits a stream into a sender and a receiver. `first` is sent before anything else. If certificates are
/// given, the peer may start TLS.
fn open<S: Wire, R>(
    stream: TcpStream,
    first: &[u8],
    offered: Option<Arc<Certificates>>,
) -> io::Result<(Sender<S>, Receiver<R>)> {
    let socket = SockRef::from(&stream);
    socket.set_tcp_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    socket.set_tcp_keepalive(&keepalive)?;
    node_os::socket::limit_outstanding_data(&socket, UNSENT_BYTES, KEEPALIVE_TIMEOUT)?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    let (socket, write) = stream.into_split();
    let outbox = Outbox::new(write, first);
    let (buffer, parts) = (BytesMut::new(), BytesMut::new());
    let tls = offered.map(TlsState::offered);
    let receiver = Receiver {
        socket: Some(socket),
        tls,
        buffer,
        parts,
        bytes_since_yield: 0,
        version: 0,
        pending_error: None,
        outbox: outbox.clone(),
        message: PhantomData,
    };
    let sender = Sender { outbox: Arc::new(CloseOnDrop(outbox)), message: PhantomData };
    Ok((sender, receiver))
}

/// Connects to a storage node at `host:port`, resolving the name on every call. Times out after two seconds.
/// Uses TLS if certificates are given and the server supports it.
pub async fn connect(
    address: &str,
    certificates: Option<&Certificates>,
) -> Result<(Sender<Request>, Receiver<Reply>), TransportError> {
    connect_to(address, certificates, NodeRole::Storage).await
}

/// Like [`connect`], for a server with the given role.
pub(crate) async fn connect_to(
    address: &str,
    certificates: Option<&Certificates>,
    role: NodeRole,
) -> Result<(Sender<Request>, Receiver<Reply>), TransportError> {
    connect_stream(address, address_hints::connect(address), certificates, role).await
}

/// Like [`connect`], for any message types and for a `stream` that the caller opens. `address` names the
/// server in errors.
pub async fn connect_stream<S: Wire, R: Wire>(
    address: &str,
    stream: impl Future<Output = io::Result<TcpStream>>,
    certificates: Option<&Certificates>,
    role: NodeRole,
) -> Result<(Sender<S>, Receiver<R>), TransportError> {
    let failed =
        |error| TransportError::from_io(error, |error| TransportError::Connect(address.to_owned(), error));
    let open = async {
        let stream = isolation::run_while_open(Traffic::Both, stream).await.map_err(failed)?;
        let (sender, mut receiver) = open::<S, R>(stream, &[], None).map_err(failed)?;
        while receiver.buffer.len() < GREETING.len() {
            if receiver.fill_buffer().await.map_err(failed)? == 0 {
                return Err(failed(io::ErrorKind::ConnectionAborted.into()));
            }
        }
        match receiver.buffer.starts_with(GREETING) {
            true => receiver.buffer.advance(GREETING.len()),
            false => return Err(TransportError::UnknownProtocol(address.to_owned())),
        }
        if let Some(certificates) = certificates {
            if tls::is_tls_offer(&receiver.buffer) {
                receiver.start_tls(certificates, role).await.map_err(failed)?;
            } else if certificates.required() {
                return Err(TransportError::Unencrypted(format!(
                    "{address} does not support TLS, which this node requires"
                )));
            }
        }
        // If the peer has already disconnected, the first read reports it.
        let _ = sender.offer_version();
        Ok((sender, receiver))
    };
    let answered = tokio::time::timeout(CONNECT_TIMEOUT, open).await;
    answered.unwrap_or_else(|_| Err(failed(io::ErrorKind::TimedOut.into())))
}

/// An incoming connection.
pub struct IncomingConnection<S = Reply, R = Request> {
    pub remote: SocketAddr,
    pub sender: Sender<S>,
    pub receiver: Receiver<R>,
}

/// Accepts connections until `shutdown` and passes each to `accept`, which must not block. With certificates,
/// TLS is offered or required.
pub async fn serve<S: Wire, R>(
    listener: TcpListener,
    certificates: Option<Arc<Certificates>>,
    accept: impl Fn(IncomingConnection<S, R>),
    shutdown: CancellationToken,
) {
    let mut greeting = GREETING.to_vec();
    if certificates.is_some() {
        greeting.extend_from_slice(&tls::TLS_OFFER);
    }
    loop {
        let accepted = tokio::select! {
            accepted = isolation::run_while_open(Traffic::Both, listener.accept()) => accepted,
            () = shutdown.cancelled() => return,
        };
        let opened = accepted
            .and_then(|(stream, remote)| Ok((open(stream, &greeting, certificates.clone())?, remote)));
        match opened {
            Ok(((sender, receiver), remote)) => accept(IncomingConnection { remote, sender, receiver }),
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests;
