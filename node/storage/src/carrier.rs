//! Moves frames of messages between processes: one TCP connection each.
//!
//! Nothing here knows what the messages mean. Whoever sends never waits: a frame goes to the socket at once, from the
//! thread that sends it, and what the socket does not take stays in the outbox until a task of the connection has
//! written it. (A transaction crosses some twenty such hops; a wake-up of another thread for each was a third of its
//! cost.)
//!
//! ```text
//! connection   the accepting side begins with "borealis", and an empty frame if it takes TLS; whoever wants that begins it;
//!              then frames in both directions
//! frame        length u32, little-endian, of what follows; wire version u8; messages
//! ```
//!
//! Whoever connects first offers the newest version that it speaks, in the oldest one: a message in two parts without a
//! byte, of which the first says 5, say, where others say whether they are the last. A build that knows nothing of offers
//! takes it for nothing. Each side sends in the newest version that it knows the other to read: by the offer, or by what has
//! come in it. So a connection is settled once it is greeted.
//!
//! Bulk data (feeds, blocks, pieces of records) has a queue of its own: it leaves in order, in parts of at most
//! [`PART_BYTES`], and everything else goes in between. A large message is several frames whose version byte has its
//! first bit set, and is put together again at the other side. Whoever has much of it waits for [`Sender::ready`]
//! before it is queued, so that a slow peer holds back its own data and nobody's memory; an outbox that outgrows
//! [`OUTBOX_BYTES_MAX`] closes the connection.
//!
//! Dropping the receiver, or every clone of the sender, closes the connection, and the other
//! side's receiver ends at once.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use node_core::storable::ROW_BYTES_MAX;
use node_core::wire::{
    DecodeError, Reply, Request, WIRE_OLDEST, WIRE_VERSION, Wire, Writer, decode_frame, refusal,
};
use node_locks::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncReadExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::certificates::{Certificates, Part};

mod records;
mod tls;

use records::Sealer;
use tls::Sealed;

/// What the accepting side says first: whoever connects knows by it that the other side listens, and is one of ours.
const GREETING: &[u8; 8] = b"borealis";
const LENGTH_BYTES: usize = 4;
/// As much of a bulk message leaves at a time.
const PART_BYTES: usize = 64 << 10;
/// A message of more than this gets room for the longest at once. That takes no memory before it is written to; but to
/// copy megabytes into larger and larger buffers takes too long for a thread that has heartbeats to send.
const LONG_BYTES: usize = 1 << 20;
/// In a frame's version byte: a part of one message. A byte follows that says whether it is the last.
const PART: u8 = 0x80;
/// Bulk data is held back while this much is queued.
pub const BULK_BYTES_HIGH: usize = 4 << 20;
/// A connection whose outbox holds more than this is closed: its peer does not read.
pub const OUTBOX_BYTES_MAX: usize = 64 << 20;
/// The largest frame, and the largest message in parts, that is read.
pub const FRAME_BYTES_MAX: usize = 256 << 20;
/// Read at once, if there is as much.
const READ_BYTES: usize = 16 << 10;
/// After so much other connections of the same thread get their turn: while there is more to read, the runtime goes back to
/// the same task dozens of times before it looks at anything else.
const TURN_BYTES: usize = 256 << 10;
/// What is in the socket's buffers goes before what is not: so they hold no more than keeps the way full.
const UNSENT_BYTES: u32 = 128 << 10;
const UNREAD_BYTES: usize = 512 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How long what was sent may go without an acknowledgement.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// After a connection could not be accepted: there may be no file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

const _: () = assert!(BULK_BYTES_HIGH < OUTBOX_BYTES_MAX, "bulk data must wait before the outbox is full");
const _: () = assert!(OUTBOX_BYTES_MAX < FRAME_BYTES_MAX, "a full outbox must fit into one frame");
const _: () = assert!(ROW_BYTES_MAX < FRAME_BYTES_MAX, "a row must fit into one message");

#[derive(Debug, thiserror::Error)]
pub enum CarrierError {
    #[error("failed to connect to {0}")]
    Connect(String, #[source] io::Error),
    /// Somebody listens there who is no storage node, or one of a build that speaks otherwise.
    #[error("{0} does not answer as a storage node of this build does")]
    Foreign(String),
    #[error("the connection broke: {0}")]
    Broken(io::Error),
    #[error("the peer sent a frame that cannot be read")]
    Decode(#[source] DecodeError),
    /// The peer speaks another wire version, and says that it refuses this one.
    #[error("the other side refuses: {0}")]
    Refused(String),
    /// One of the two does not believe the other's certificate.
    #[error("the certificates do not do: {0}")]
    Untrusted(rustls::Error),
    /// One of the two must encrypt, and the other does not.
    #[error("{0}")]
    Unencrypted(String),
}

impl CarrierError {
    fn of(error: io::Error, otherwise: impl FnOnce(io::Error) -> CarrierError) -> CarrierError {
        error.downcast().map_or_else(otherwise, CarrierError::Untrusted)
    }
    /// Why the two sides cannot talk, if their wire versions differ or their certificates do not do: a sentence for a person.
    pub fn other_version(&self) -> Option<String> {
        match self {
            CarrierError::Decode(source @ DecodeError::Version { .. }) => Some(source.to_string()),
            CarrierError::Refused(reason) => Some(reason.clone()),
            CarrierError::Foreign(_) | CarrierError::Untrusted(_) | CarrierError::Unencrypted(_) => {
                Some(self.to_string())
            }
            CarrierError::Connect(..) | CarrierError::Broken(_) | CarrierError::Decode(_) => None,
        }
    }
}

/// The connection is closed; nothing more can be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed")]
pub struct Closed;

#[derive(Default)]
struct Queued {
    /// The newest that the peer is known to read.
    version: u8,
    /// Encrypts frames when they begin to leave.
    sealer: Option<Box<Sealer>>,
    /// Frames wait for the end of the handshake.
    shakes_hands: bool,
    /// Being written: nothing else leaves before its end.
    leaving: BytesMut,
    /// Frames that leave next.
    frames: BytesMut,
    /// Leaves when there is no frame, each in its version; of the first one, `left` bytes have left already.
    bulk: VecDeque<(u8, Bytes)>,
    bulk_bytes: usize,
    left: usize,
    /// The socket takes no more for now: the connection's task goes on.
    full: bool,
    /// Somebody waits for room.
    awaited: bool,
    closed: bool,
    /// This side has closed it while the peer was there.
    cut: bool,
    /// Nothing will be written any more.
    ended: bool,
}

impl Queued {
    fn bytes(&self) -> usize {
        self.leaving.len() + self.frames.len() + self.bulk_bytes
    }
    /// Makes a frame of what bulk data leaves next.
    fn put_bulk(&mut self) {
        let Some((version, first)) = self.bulk.front().cloned() else { return };
        if first.len() <= PART_BYTES {
            return put_frame(&mut self.frames, version, |frame| {
                let mut room = PART_BYTES;
                let fits = |next: &mut (u8, Bytes), room| next.0 == version && next.1.len() <= room;
                while let Some((_, message)) = self.bulk.pop_front_if(|next| fits(next, room)) {
                    room -= message.len();
                    self.bulk_bytes -= message.len();
                    frame.put_slice(&message);
                }
            });
        }
        let part = first.slice(self.left..first.len().min(self.left + PART_BYTES));
        self.left += part.len();
        self.bulk_bytes -= part.len();
        let last = self.left == first.len();
        if last {
            self.left = 0;
            self.bulk.pop_front();
        }
        put_frame(&mut self.frames, version | PART, |frame| {
            frame.put_u8(u8::from(last));
            frame.put_slice(&part);
        });
    }
    /// What is queued is for nobody.
    fn clear(&mut self) {
        (self.leaving, self.frames) = (BytesMut::new(), BytesMut::new());
        (self.bulk, self.bulk_bytes, self.left) = (VecDeque::new(), 0, 0);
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
    socket: OwnedWriteHalf,
    queued: Mutex<Queued>,
    /// The socket is full, or the connection has ended.
    stuck: Notify,
    /// There is room again, or the connection closed.
    drained: Notify,
}

impl Outbox {
    /// With a task that writes what the socket does not take at once.
    fn new(socket: OwnedWriteHalf, first: &[u8]) -> Arc<Outbox> {
        let queued = Queued { version: WIRE_OLDEST, leaving: first.into(), ..Queued::default() };
        let (queued, stuck, drained) = (Mutex::new(queued), Notify::new(), Notify::new());
        let outbox = Arc::new(Outbox { socket, queued, stuck, drained });
        tokio::spawn(outbox.clone().keep_writing());
        outbox.flush(&mut outbox.queued.lock());
        outbox
    }
    async fn keep_writing(self: Arc<Outbox>) {
        loop {
            let (full, ended) = {
                let queued = self.queued.lock();
                (queued.full, queued.ended)
            };
            if ended {
                return;
            }
            if !full {
                self.stuck.notified().await;
                continue;
            }
            // An error shows at the next write.
            let _ = self.socket.writable().await;
            let mut queued = self.queued.lock();
            queued.full = false;
            self.flush(&mut queued);
        }
    }
    /// Writes as much as the socket takes.
    fn flush(&self, queued: &mut Queued) {
        while !queued.full && !queued.ended {
            if queued.leaving.is_empty() {
                if queued.shakes_hands && queued.closed {
                    queued.clear();
                }
                if queued.shakes_hands {
                    break;
                }
                if queued.frames.is_empty() {
                    queued.put_bulk();
                }
                if queued.frames.is_empty() {
                    break;
                }
                // The emptied buffer serves again.
                queued.leaving.clear();
                let Queued { sealer, frames, leaving, .. } = &mut *queued;
                match sealer.as_mut().map(|sealer| sealer.seal(frames, leaving)) {
                    None => std::mem::swap(leaving, frames),
                    Some(Ok(())) => {}
                    Some(Err(_)) => {
                        queued.clear();
                        queued.closed = true;
                    }
                }
            }
            match self.socket.try_write(&queued.leaving) {
                Ok(count) => queued.leaving.advance(count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    queued.full = true;
                    self.stuck.notify_one();
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // Nobody is there any more; the receiver says so.
                Err(_) => {
                    queued.clear();
                    queued.closed = true;
                }
            }
        }
        if queued.closed && queued.bytes() == 0 && !queued.ended {
            queued.ended = true;
            // Fails only if the peer has gone first.
            let _ = SockRef::from(self.socket.as_ref()).shutdown(Shutdown::Both);
            self.stuck.notify_one();
        }
        if queued.awaited && (queued.closed || queued.bytes() < BULK_BYTES_HIGH) {
            queued.awaited = false;
            self.drained.notify_waiters();
        }
    }
    fn close(&self) {
        let mut queued = self.queued.lock();
        queued.closed = true;
        self.flush(&mut queued);
    }
    /// Queues something, unless the connection is closed; a peer that lets too much wait is cut off.
    fn append(&self, put: impl FnOnce(&mut Queued)) -> Result<(), Closed> {
        let mut queued = self.queued.lock();
        if queued.closed {
            return Err(Closed);
        }
        // One message may be as large as it likes.
        let before = queued.bytes();
        put(&mut queued);
        if before > 0 && queued.bytes() > OUTBOX_BYTES_MAX {
            (queued.closed, queued.cut) = (true, true);
            queued.clear();
        }
        self.flush(&mut queued);
        Ok(())
    }
    /// The peer reads this version, or a newer one than this build speaks.
    fn reads(&self, version: u8) {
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
    /// Queues a message; never waits.
    pub fn send(&self, message: &M) -> Result<(), Closed> {
        self.outbox.0.append(|queued| {
            let version = queued.version;
            put_frame(&mut queued.frames, version, |frame| {
                message.put(&mut Writer::of_version(frame, version));
            });
        })
    }
    /// Queues messages that are already bytes of this version ([`Wire::put`]), so that one encoding serves many
    /// connections.
    pub fn send_encoded(&self, version: u8, messages: &[u8]) -> Result<(), Closed> {
        self.outbox
            .0
            .append(|queued| put_frame(&mut queued.frames, version, |frame| frame.put_slice(messages)))
    }
    /// Queues a message of bulk data: it leaves behind those before it, and in between what is not bulk.
    pub fn send_bulk(&self, message: &M) -> Result<(), Closed> {
        let version = self.version();
        self.send_encoded_bulk(version, message.in_version(version))
    }
    /// The same with one that is already bytes of this version.
    pub fn send_encoded_bulk(&self, version: u8, message: Bytes) -> Result<(), Closed> {
        self.outbox.0.append(|queued| {
            queued.bulk_bytes += message.len();
            queued.bulk.push_back((version, message));
        })
    }
    /// The newest version that the peer is known to read. It stays once one has greeted the other.
    pub fn version(&self) -> u8 {
        self.outbox.0.queued.lock().version
    }
    /// Tells the accepting side up to which version this one reads.
    fn offer(&self) -> Result<(), Closed> {
        self.outbox.0.append(|queued| {
            for part in [WIRE_VERSION, 1] {
                put_frame(&mut queued.frames, WIRE_OLDEST | PART, |frame| frame.put_u8(part));
            }
        })
    }
    /// Waits until bulk data may be queued.
    pub async fn ready(&self) -> Result<(), Closed> {
        loop {
            let drained = self.outbox.0.drained.notified();
            tokio::pin!(drained);
            drained.as_mut().enable();
            {
                let mut queued = self.outbox.0.queued.lock();
                if queued.closed {
                    return Err(Closed);
                }
                if queued.bytes() < BULK_BYTES_HIGH {
                    return Ok(());
                }
                queued.awaited = true;
            }
            drained.await;
        }
    }
    pub fn queued_bytes(&self) -> usize {
        self.outbox.0.queued.lock().bytes()
    }
    /// Has the peer taken for one that reads this version.
    #[doc(hidden)]
    pub fn set_version(&self, version: u8) {
        self.outbox.0.queued.lock().version = version;
    }
    pub fn is_closed(&self) -> bool {
        self.outbox.0.queued.lock().closed
    }
    /// Closes the connection once what is queued has left.
    pub fn close(&self) {
        self.outbox.0.close();
    }
    /// As [`Sender::close`], for a peer that does not know of it and would go on.
    pub fn cut(&self) {
        {
            let mut queued = self.outbox.0.queued.lock();
            queued.cut |= !queued.closed;
        }
        self.outbox.0.close();
    }
    /// Whether this side closed the connection although the peer was there: it was cut, or what was queued
    /// outgrew [`OUTBOX_BYTES_MAX`].
    pub fn was_cut(&self) -> bool {
        self.outbox.0.queued.lock().cut
    }
}

/// Receives messages until the connection closes.
pub struct Receiver<M> {
    socket: OwnedReadHalf,
    /// Of a connection that is encrypted, or may be.
    sealed: Option<Box<Sealed>>,
    buffer: BytesMut,
    /// What has come of a message that comes in parts.
    parts: BytesMut,
    /// Bytes read since others had their turn.
    read: usize,
    /// The newest version that has come, or was offered.
    version: u8,
    /// To be reported once what came before it has been.
    failed: Option<CarrierError>,
    outbox: Arc<Outbox>,
    message: PhantomData<fn() -> M>,
}

impl<M> Drop for Receiver<M> {
    fn drop(&mut self) {
        self.outbox.close();
    }
}

impl<M: Wire> Receiver<M> {
    /// Every message that has arrived, at least one; `None` once the connection is closed.
    pub async fn recv(&mut self) -> Result<Option<Vec<M>>, CarrierError> {
        let end = loop {
            let messages = self.arrived();
            if !messages.is_empty() {
                return Ok(Some(messages));
            }
            if let Some(error) = self.failed.take() {
                // The peer is there, and may be told.
                return Err(error);
            }
            if self.read >= TURN_BYTES {
                self.read = 0;
                tokio::task::yield_now().await;
            }
            match self.fill().await {
                Ok(0) => break Ok(None),
                Ok(_) => {}
                Err(error) => break Err(CarrierError::of(error, CarrierError::Broken)),
            }
        };
        self.outbox.close();
        end
    }
    async fn fill(&mut self) -> io::Result<usize> {
        let bytes = match &mut self.sealed {
            None => &mut self.buffer,
            Some(sealed) => &mut sealed.bytes,
        };
        bytes.reserve(if self.parts.is_empty() { READ_BYTES } else { PART_BYTES });
        let count = self.socket.read_buf(bytes).await?;
        self.read += count;
        if self.sealed.is_some() && count > 0 {
            self.unseal()?;
        }
        Ok(count)
    }
    /// The messages of all frames that are here as a whole.
    fn arrived(&mut self) -> Vec<M> {
        let mut messages = Vec::new();
        while self.failed.is_none()
            && let Some((length, rest)) = self.buffer.split_first_chunk::<LENGTH_BYTES>()
        {
            let length = u32::from_le_bytes(*length) as usize;
            if length == 0 || self.parts.len() + length > FRAME_BYTES_MAX {
                self.failed = Some(CarrierError::Decode(DecodeError::Incomplete));
                break;
            }
            let Some(frame) = rest.get(..length) else {
                let missing = length - rest.len();
                self.buffer.reserve(missing);
                break;
            };
            let newest = match frame {
                [version, offered] if version & PART != 0 => (version & !PART).max(*offered),
                [version, ..] => version & !PART,
                [] => 0,
            };
            if newest > self.version {
                self.version = newest;
                self.outbox.reads(newest);
            }
            let frame = match frame {
                [version, last, part @ ..] if version & PART != 0 => {
                    if self.parts.is_empty() {
                        self.parts.put_u8(version & !PART);
                    }
                    if self.parts.len() >= LONG_BYTES && self.parts.capacity() < self.parts.len() + part.len()
                    {
                        self.parts.reserve(OUTBOX_BYTES_MAX);
                    }
                    self.parts.put_slice(part);
                    (*last == 1).then(|| std::mem::take(&mut self.parts).freeze())
                }
                // What is kept of a message must not keep the whole buffer.
                frame => Some(Bytes::copy_from_slice(frame)),
            };
            self.buffer.advance(LENGTH_BYTES + length);
            match frame.map(decode).transpose() {
                Ok(more) => messages.extend(more.into_iter().flatten()),
                Err(error) => self.failed = Some(error),
            }
        }
        messages
    }
}

fn decode<M: Wire>(frame: Bytes) -> Result<Vec<M>, CarrierError> {
    decode_frame(frame.clone()).map_err(|source| match (source, refusal(&frame)) {
        (DecodeError::Version { .. }, Some(reason)) => CarrierError::Refused(reason),
        (source, _) => CarrierError::Decode(source),
    })
}

/// Both halves of a connection; `first` leaves before anything else. Whoever gives certificates takes TLS.
fn open<S: Wire, R>(
    stream: TcpStream,
    first: &[u8],
    offered: Option<Arc<Certificates>>,
) -> io::Result<(Sender<S>, Receiver<R>)> {
    let socket = SockRef::from(&stream);
    socket.set_tcp_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(KEEPALIVE_TIMEOUT))?;
    socket.set_tcp_notsent_lowat(UNSENT_BYTES)?;
    socket.set_recv_buffer_size(UNREAD_BYTES)?;
    let (socket, write) = stream.into_split();
    let outbox = Outbox::new(write, first);
    let (buffer, parts) = (BytesMut::new(), BytesMut::new());
    let sealed = offered.map(Sealed::offered);
    let receiver = Receiver {
        socket,
        sealed,
        buffer,
        parts,
        read: 0,
        version: WIRE_OLDEST,
        failed: None,
        outbox: outbox.clone(),
        message: PhantomData,
    };
    let sender = Sender { outbox: Arc::new(CloseOnDrop(outbox)), message: PhantomData };
    Ok((sender, receiver))
}

/// Connects to a storage node at `host:port`; the name is resolved anew every time. Gives up after two seconds. Encrypted if
/// there are certificates and the other side takes them.
pub async fn connect(
    address: &str,
    certificates: Option<&Certificates>,
) -> Result<(Sender<Request>, Receiver<Reply>), CarrierError> {
    connect_to(address, certificates, Part::Storage).await
}

/// The same with a process that plays another part.
pub(crate) async fn connect_to(
    address: &str,
    certificates: Option<&Certificates>,
    part: Part,
) -> Result<(Sender<Request>, Receiver<Reply>), CarrierError> {
    let failed = |error| CarrierError::of(error, |error| CarrierError::Connect(address.to_owned(), error));
    let open = async {
        let stream = TcpStream::connect(address).await.map_err(failed)?;
        let (sender, mut receiver) = open(stream, &[], None).map_err(failed)?;
        while receiver.buffer.len() < GREETING.len() {
            if receiver.fill().await.map_err(failed)? == 0 {
                return Err(failed(io::ErrorKind::ConnectionAborted.into()));
            }
        }
        match receiver.buffer.starts_with(GREETING) {
            true => receiver.buffer.advance(GREETING.len()),
            false => return Err(CarrierError::Foreign(address.to_owned())),
        }
        if let Some(certificates) = certificates {
            if tls::is_offered(&receiver.buffer) {
                receiver.encrypt(certificates, part).await.map_err(failed)?;
            } else if certificates.required() {
                return Err(CarrierError::Unencrypted(format!("{address} does not encrypt")));
            }
        }
        // One that has hung up already shows at the first read.
        let _ = sender.offer();
        Ok((sender, receiver))
    };
    let answered = tokio::time::timeout(CONNECT_TIMEOUT, open).await;
    answered.unwrap_or_else(|_| Err(failed(io::ErrorKind::TimedOut.into())))
}

/// A connection somebody opened to this process.
pub struct Accepted {
    pub remote: SocketAddr,
    pub sender: Sender<Reply>,
    pub receiver: Receiver<Request>,
}

/// Accepts connections until `shutdown`, handing each to `accept`, which must not block. With certificates they may be
/// encrypted, or have to be.
pub async fn serve(
    listener: TcpListener,
    certificates: Option<Arc<Certificates>>,
    accept: impl Fn(Accepted),
    shutdown: CancellationToken,
) {
    let mut greeting = GREETING.to_vec();
    if certificates.is_some() {
        greeting.extend_from_slice(&tls::OFFER);
    }
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown.cancelled() => return,
        };
        let opened = accepted
            .and_then(|(stream, remote)| Ok((open(stream, &greeting, certificates.clone())?, remote)));
        match opened {
            Ok(((sender, receiver), remote)) => accept(Accepted { remote, sender, receiver }),
            Err(error) => {
                tracing::warn!(%error, "a connection cannot be accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests;
