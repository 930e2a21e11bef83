//! Reads the incoming connections of a storage node on its two `network` threads.
//!
//! Both threads wait on one epoll instance, and the kernel wakes one of them for each event. That thread reads
//! every ready connection and then runs the queued requests as a batch, so a vote needs no second thread.
//!
//! Invariant: one thread always keeps reading, so a heartbeat never waits for the disk. Only one thread at a
//! time runs a batch ([`crate::inbox`]), and that thread holds no unread event and no lock of a connection.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use node_core::ids::ConnectionId;
use node_core::wire::Request;
use node_locks::Mutex;
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{EventfdFlags, eventfd};
use rustix::io::Errno;
use tokio::sync::oneshot;

use crate::driver::DriverError;
use crate::isolation::{self, Traffic};
use crate::node::StorageError;
use crate::transport::{PolledReceiver, ReadOutcome, TransportError};

/// One thread may run a batch while the other thread reads.
pub(crate) const NETWORK_THREADS: usize = 2;
/// Maximum number of events per epoll call.
const EVENTS_MAX: usize = 64;
/// Maximum size of one socket read.
const READ_BYTES: usize = 64 << 10;
/// The epoll token of the stop signal. The token of a connection is its ID.
const STOP_TOKEN: u64 = u64::MAX;
/// The events are edge-triggered, because a level-triggered event would wake both threads.
const INTEREST: EventFlags = EventFlags::IN.union(EventFlags::RDHUP).union(EventFlags::ET);
const CLOSING: EventFlags = EventFlags::RDHUP.union(EventFlags::HUP).union(EventFlags::ERR);

/// Whether a connection may be read further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadFlow {
    Continue,
    Pause,
}

/// The receiver if its connection was paused, or `None` if the connection was closed.
type ReadResult = Result<Option<PolledReceiver<Request>>, TransportError>;

struct ConnectionReader {
    receiver: PolledReceiver<Request>,
    dispatch: Box<dyn FnMut(Vec<Request>) -> ReadFlow + Send>,
    result: oneshot::Sender<ReadResult>,
}

/// The lock keeps a connection's requests in order when both threads receive an event for the connection.
type ReaderSlot = Mutex<Option<ConnectionReader>>;

pub(crate) struct ConnectionPoller {
    epoll: OwnedFd,
    stop: OwnedFd,
    readers: Mutex<BTreeMap<u64, Arc<ReaderSlot>>>,
}

/// Removes a connection from the poller when dropped. No request of the connection is dispatched afterwards.
struct PollerRegistration<'a> {
    poller: &'a ConnectionPoller,
    token: u64,
}

impl Drop for PollerRegistration<'_> {
    fn drop(&mut self) {
        let slot = self.poller.readers.lock().remove(&self.token);
        if let Some(slot) = slot {
            self.poller.take_reader(&mut slot.lock());
        }
    }
}

impl ConnectionPoller {
    pub(crate) fn new() -> io::Result<ConnectionPoller> {
        let (epoll, stop) = (epoll::create(CreateFlags::CLOEXEC)?, eventfd(0, EventfdFlags::CLOEXEC)?);
        epoll::add(&epoll, &stop, EventData::new_u64(STOP_TOKEN), EventFlags::IN)?;
        Ok(ConnectionPoller { epoll, stop, readers: Mutex::default() })
    }

    /// Passes the connection's requests to `dispatch` on the network threads, until `dispatch` or a simulated
    /// partition pauses the connection, or the connection ends. `dispatch` must not block.
    pub(crate) async fn read_until_paused(
        &self,
        ConnectionId(token): ConnectionId,
        receiver: PolledReceiver<Request>,
        dispatch: impl FnMut(Vec<Request>) -> ReadFlow + Send + 'static,
    ) -> ReadResult {
        isolation::wait_until_open(Traffic::Inbound).await;
        let (result, finished) = oneshot::channel();
        let slot = Arc::new(ReaderSlot::default());
        self.readers.lock().insert(token, slot.clone());
        let _registration = PollerRegistration { poller: self, token };
        {
            let mut slot = slot.lock();
            epoll::add(&self.epoll, &receiver, EventData::new_u64(token), INTEREST)
                .map_err(|error| TransportError::Poll(error.into()))?;
            *slot = Some(ConnectionReader { receiver, dispatch: Box::new(dispatch), result });
        }
        finished.await.expect("a registered reader is dropped only after it has sent its result")
    }

    /// Reads connections until [`ConnectionPoller::stop`] is called, and calls `run_batches` after each set
    /// of events.
    pub(crate) fn run(
        &self,
        mut run_batches: impl FnMut() -> Result<(), DriverError>,
    ) -> Result<(), StorageError> {
        let (mut events, mut scratch) = (Vec::with_capacity(EVENTS_MAX), vec![0; READ_BYTES]);
        loop {
            match epoll::wait(&self.epoll, spare_capacity(&mut events), None) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(StorageError::Poll(error.into())),
            }
            for event in events.drain(..) {
                match (event.data.u64(), event.flags) {
                    (STOP_TOKEN, _) => return Ok(()),
                    (token, flags) => self.read_connection(token, &mut scratch, flags.intersects(CLOSING)),
                }
            }
            run_batches()?;
        }
    }

    /// Makes the network threads return from [`ConnectionPoller::run`].
    pub(crate) fn stop(&self) {
        rustix::io::write(&self.stop, &1u64.to_ne_bytes()).expect("an eventfd accepts a small increment");
    }

    fn read_connection(&self, token: u64, scratch: &mut [u8], is_closing: bool) {
        let Some(slot) = self.readers.lock().get(&token).cloned() else { return };
        let mut slot = slot.lock();
        let Some(reader) = &mut *slot else { return };
        let (outcome, flow) = if isolation::is_blocked(Traffic::Inbound) {
            (ReadOutcome::Yielded, ReadFlow::Pause)
        } else {
            let (requests, outcome) = reader.receiver.read(scratch, is_closing);
            (outcome, (reader.dispatch)(requests))
        };
        let end = match (outcome, flow) {
            (ReadOutcome::Ended(end), _) => Some(end),
            (_, ReadFlow::Pause) => None,
            (ReadOutcome::Drained, ReadFlow::Continue) => return,
            // Modifying the registration queues a new event behind the events of the other connections.
            (ReadOutcome::Yielded, ReadFlow::Continue) => {
                match epoll::modify(&self.epoll, &reader.receiver, EventData::new_u64(token), INTEREST) {
                    Ok(()) => return,
                    Err(error) => Some(Err(TransportError::Poll(error.into()))),
                }
            }
        };
        if let Some(ConnectionReader { receiver, result, .. }) = self.take_reader(&mut slot) {
            // The connection's task stops waiting only when the node stops.
            let _ = result.send(end.map_or(Ok(Some(receiver)), |end| end.map(|()| None)));
        }
    }

    fn take_reader(&self, slot: &mut Option<ConnectionReader>) -> Option<ConnectionReader> {
        // Deleting cannot fail, because a reader is in its slot only while its socket is registered.
        slot.take().inspect(|reader| _ = epoll::delete(&self.epoll, &reader.receiver))
    }
}
