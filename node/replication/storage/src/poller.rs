//! Reads the incoming connections of a storage node on its two `network` threads.
//!
//! Both threads wait on one poller, and the kernel wakes one of them for each event. That thread reads
//! every ready connection and then runs the queued requests as a batch, so a vote needs no second thread.
//!
//! Invariant: one thread always keeps reading, so a heartbeat never waits for the disk. Only one thread at a
//! time runs a batch ([`crate::inbox`]), and that thread holds no unread event and no lock of a connection.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, PipeWriter, Write};
use std::sync::Arc;

use node_core::ids::ConnectionId;
use node_core::wire::Request;
use node_locks::Mutex;
use node_os::poller::{Event, Events, Poller, Trigger};
use tokio::sync::oneshot;

use crate::driver::DriverError;
use crate::isolation::{self, Traffic};
use crate::node::StorageError;
use crate::transport::{PolledReceiver, ReadOutcome, TransportError};

/// One thread may run a batch while the other thread reads.
pub(crate) const NETWORK_THREADS: usize = 2;
/// Maximum number of events per wait.
const EVENTS_MAX: usize = 64;
/// Maximum size of one socket read.
const READ_BYTES: usize = 64 << 10;
/// The poller's token of the stop signal. The token of a connection is its ID.
const STOP_TOKEN: u64 = u64::MAX;
/// A level-triggered event would wake both threads.
const TRIGGER: Trigger = Trigger::Edge;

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
    sockets: Poller,
    stop: (PipeReader, PipeWriter),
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
        let (sockets, stop) = (Poller::new()?, io::pipe()?);
        sockets.add(&stop.0, STOP_TOKEN, Trigger::Level)?;
        Ok(ConnectionPoller { sockets, stop, readers: Mutex::default() })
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
            self.sockets.add(&receiver, token, TRIGGER).map_err(TransportError::Poll)?;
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
        let (mut events, mut scratch) = (Events::with_capacity(EVENTS_MAX), vec![0; READ_BYTES]);
        loop {
            for event in self.sockets.wait(&mut events, None).map_err(StorageError::Poll)? {
                match event {
                    Event { token: STOP_TOKEN, .. } => return Ok(()),
                    Event { token, is_closing } => self.read_connection(token, &mut scratch, is_closing),
                }
            }
            run_batches()?;
        }
    }

    /// Makes the network threads return from [`ConnectionPoller::run`].
    pub(crate) fn stop(&self) {
        (&self.stop.1).write_all(&[0]).expect("an open pipe has room for a few bytes");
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
            // Rearming queues a new event behind the events of the other connections.
            (ReadOutcome::Yielded, ReadFlow::Continue) => {
                match self.sockets.rearm(&reader.receiver, token, TRIGGER) {
                    Ok(()) => return,
                    Err(error) => Some(Err(TransportError::Poll(error))),
                }
            }
        };
        if let Some(ConnectionReader { receiver, result, .. }) = self.take_reader(&mut slot) {
            // The connection's task stops waiting only when the node stops.
            let _ = result.send(end.map_or(Ok(Some(receiver)), |end| end.map(|()| None)));
        }
    }

    fn take_reader(&self, slot: &mut Option<ConnectionReader>) -> Option<ConnectionReader> {
        // Removing cannot fail, because a reader is in its slot only while its socket is registered.
        slot.take().inspect(|reader| _ = self.sockets.remove(&reader.receiver))
    }
}
