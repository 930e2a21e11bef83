//! The queue of inputs for the driver, which also decides which thread runs the next batch.
//!
//! At most one thread runs a batch at a time, and that thread continues until the queue is empty. A network
//! thread runs the requests that it has read. The `storage` thread runs all other inputs, and the batches that
//! are due at a deadline.

use std::sync::Arc;
use std::time::Instant;

use node_core::feed::txn_bytes;
use node_core::ids::{BulkPayloadId, StorageId};
use node_core::wire::{Reply, Request};
use node_locks::{Condvar, Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use crate::accept_log::Segment;
use crate::connection::Connection;

/// Connections stop being read while this many requests are queued for the driver.
const INBOX_REQUESTS_MAX: usize = 20_000;
/// Connections also stop being read while the queued transactions reach about this size.
const INBOX_BYTES_MAX: usize = 64 << 20;

/// An input for the driver.
pub(crate) enum DriverInput {
    /// Causes the first batch, which sets the timers. A node without peers would otherwise never run one.
    Start,
    /// Requests from one connection, in order.
    Requests { connection: Arc<Connection>, requests: Vec<Request> },
    /// Replies from another storage node.
    Replies { peer: StorageId, replies: Vec<Reply> },
    /// The connection to another storage node was lost.
    PeerDown(StorageId),
    /// A read is waiting for transactions to be applied.
    ReadWaiting,
    /// The data of a large transaction, which is being fetched from a peer, is now stored up to this offset.
    PayloadProgress { record: BulkPayloadId, upto: u64 },
    /// This node, which is rejoining the volume as a new disk, has durably copied all rows from its peers.
    CopyFinished,
    /// Requests the list of live accept log segments.
    ListLogSegments(oneshot::Sender<Vec<Segment>>),
    /// Reports a damaged accept log segment. The reply says whether it was still part of the log and is being
    /// replaced.
    LogDamaged { generation: u64, reply: oneshot::Sender<bool> },
    /// Requests a callback once the row store includes all transactions acknowledged so far, or with an error
    /// if that takes too long.
    Checkpoint(CheckpointCallback),
}

/// Called by the driver once the row store includes all transactions that were acknowledged before
/// the request, or with an error if that fails. Must not block.
pub(crate) type CheckpointCallback = Box<dyn FnOnce(Result<(), CheckpointError>) + Send>;

/// The reason why the row store could not be brought up to date with all acknowledged transactions for a
/// checkpoint.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CheckpointError(pub(crate) String);

impl DriverInput {
    /// Returns the number of requests and the approximate bytes that this input counts towards the inbox
    /// limits.
    fn size(&self) -> (usize, usize) {
        match self {
            DriverInput::Requests { requests, .. } => {
                (requests.len(), requests.iter().map(request_bytes).sum())
            }
            DriverInput::Replies { replies, .. } => (replies.len(), replies.iter().map(reply_bytes).sum()),
            _ => (1, 0),
        }
    }
}

fn reply_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::Fetched { bodies, .. } => bodies.iter().map(|txn| txn_bytes(txn)).sum(),
        _ => 0,
    }
}

fn request_bytes(request: &Request) -> usize {
    match request {
        Request::Propose(txn) => txn_bytes(txn),
        Request::Accept { body: Some(txn), .. }
        | Request::Prepare { body: Some(txn), .. }
        | Request::Decide { body: Some(txn), .. } => txn_bytes(txn),
        Request::Activate(closure) | Request::Activated(closure) => {
            closure.bodies.iter().map(|txn| txn_bytes(txn)).sum()
        }
        _ => 0,
    }
}

#[derive(Default)]
struct InboxState {
    work: Vec<DriverInput>,
    requests: usize,
    bytes: usize,
    /// Whether a thread is running a batch.
    is_running: bool,
    /// When the next batch must run even without an input.
    deadline: Option<Instant>,
    /// When the `storage` thread's current wait times out.
    wakes_at: Option<Instant>,
    stopped: bool,
}

impl InboxState {
    fn is_full(&self) -> bool {
        self.requests >= INBOX_REQUESTS_MAX || self.bytes >= INBOX_BYTES_MAX
    }
}

/// The driver's queue. The methods that begin a batch move its inputs into an empty vector of the caller.
#[derive(Default)]
pub(crate) struct Inbox {
    state: Mutex<InboxState>,
    wake_storage_thread: Condvar,
    wait_for_space: Notify,
}

impl Inbox {
    /// Queues an input, and wakes the `storage` thread unless a batch is running.
    pub(crate) fn push(&self, work: DriverInput) {
        self.push_without_waking(work);
        self.wake();
    }
    /// Queues an input. The caller must then call [`Inbox::try_begin_batch`] or [`Inbox::wake`].
    pub(crate) fn push_without_waking(&self, work: DriverInput) {
        let (requests, bytes) = work.size();
        let mut state = self.state.lock();
        state.requests += requests;
        state.bytes += bytes;
        state.work.push(work);
    }
    /// Wakes the `storage` thread if inputs are queued and no batch is running.
    pub(crate) fn wake(&self) {
        let state = self.state.lock();
        let is_needed = !state.is_running && !state.work.is_empty();
        drop(state);
        if is_needed {
            self.wake_storage_thread.notify_one();
        }
    }
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().is_full()
    }
    /// Waits until the inbox is below its limits.
    pub(crate) async fn wait_for_space(&self) {
        loop {
            let space_available = self.wait_for_space.notified();
            tokio::pin!(space_available);
            space_available.as_mut().enable();
            if !self.is_full() {
                return;
            }
            space_available.await;
        }
    }
    /// Begins a batch, unless the queue is empty or another thread is running a batch.
    pub(crate) fn try_begin_batch(&self, batch: &mut Vec<DriverInput>) -> bool {
        let state = self.state.lock();
        let can_begin = !state.is_running && !state.work.is_empty();
        if can_begin {
            self.begin_batch(state, batch);
        }
        can_begin
    }
    /// Waits until the `storage` thread must run a batch, and begins it. Returns false once the inbox is
    /// stopped and no further batch can begin.
    pub(crate) fn wait_for_batch(&self, batch: &mut Vec<DriverInput>) -> bool {
        let mut state = self.state.lock();
        loop {
            let is_due = state.deadline.is_some_and(|at| !state.stopped && at <= Instant::now());
            if !state.is_running && (is_due || !state.work.is_empty()) {
                self.begin_batch(state, batch);
                return true;
            }
            if state.stopped {
                return false;
            }
            state.wakes_at = state.deadline.filter(|_| !is_due);
            state = match state.wakes_at {
                None => self.wake_storage_thread.wait(state),
                Some(at) => self.wake_storage_thread.wait_until(state, at).0,
            };
        }
    }
    /// Ends the caller's batch. If more inputs are queued, begins another batch and returns true. Otherwise
    /// the `storage` thread runs the next batch at `deadline`, unless an input arrives earlier.
    pub(crate) fn end_batch(&self, deadline: Option<Instant>, batch: &mut Vec<DriverInput>) -> bool {
        let mut state = self.state.lock();
        if !state.work.is_empty() {
            self.begin_batch(state, batch);
            return true;
        }
        (state.is_running, state.deadline) = (false, deadline);
        // Almost every batch moves the deadline. A later deadline needs no wake-up, because the `storage`
        // thread finds it when its current wait times out.
        if deadline.is_some_and(|deadline| state.wakes_at.is_none_or(|at| deadline < at)) {
            state.wakes_at = deadline;
            drop(state);
            self.wake_storage_thread.notify_one();
        }
        false
    }
    fn begin_batch(&self, mut state: MutexGuard<'_, InboxState>, batch: &mut Vec<DriverInput>) {
        let was_full = state.is_full();
        (state.is_running, state.requests, state.bytes) = (true, 0, 0);
        std::mem::swap(&mut state.work, batch);
        drop(state);
        if was_full {
            self.wait_for_space.notify_waiters();
        }
    }
    /// Tells the `storage` thread to exit after the queued inputs. The network threads must have exited.
    pub(crate) fn stop(&self) {
        self.state.lock().stopped = true;
        self.wake_storage_thread.notify_one();
    }
    pub(crate) fn len(&self) -> usize {
        self.state.lock().requests
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use node_core::ids::{Epoch, Seq, TxnId, VersionVector, WriterSlot};
    use node_core::txn::{SharedTxn, Txn, Write};

    use super::*;

    fn body(bytes: usize) -> SharedTxn {
        let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(1) };
        let write = Write { key: Bytes::from("k"), base: None, value: Some(vec![0; bytes].into()) };
        Arc::new(Txn { id, deps: VersionVector::new(), writes: vec![write], checks: vec![], bulk: None })
    }

    /// Builds peer replies, which count towards the inbox limits as requests do.
    fn work(requests: usize, bytes: usize) -> DriverInput {
        let mut replies = vec![Reply::Beat { beat: 1, lease: 0 }; requests - 1];
        replies.push(Reply::Fetched { id: 1, known: vec![], bodies: vec![body(bytes)] });
        DriverInput::Replies { peer: StorageId(1), replies }
    }

    #[test]
    fn full_inbox_applies_backpressure_until_drained() {
        use futures::FutureExt;
        for (requests, bytes) in [(INBOX_REQUESTS_MAX, 1), (1, INBOX_BYTES_MAX)] {
            let inbox = Inbox::default();
            inbox.push(work(1, 1));
            assert!(inbox.wait_for_space().now_or_never().is_some());
            assert!(!inbox.is_full());
            inbox.push(work(requests, bytes));
            assert!(inbox.is_full());
            let mut space_available = Box::pin(inbox.wait_for_space());
            assert!(space_available.as_mut().now_or_never().is_none(), "{requests} requests, {bytes} bytes");
            let mut batch = Vec::new();
            assert!(inbox.try_begin_batch(&mut batch));
            assert_eq!(batch.len(), 2);
            assert!(space_available.now_or_never().is_some(), "there is room again");
        }
        assert!(request_bytes(&Request::Propose(body(1000))) >= 1000);
    }

    #[test]
    fn inputs_that_arrive_during_a_batch_go_to_the_thread_that_runs_it() {
        let (inbox, mut batch) = (Inbox::default(), Vec::new());
        assert!(!inbox.try_begin_batch(&mut batch), "there is no work");
        inbox.push_without_waking(work(1, 1));
        assert!(inbox.try_begin_batch(&mut batch));
        batch.clear();
        inbox.push_without_waking(work(1, 1));
        assert!(!inbox.try_begin_batch(&mut Vec::new()), "another thread runs a batch");
        assert!(inbox.end_batch(None, &mut batch));
        assert_eq!(std::mem::take(&mut batch).len(), 1);
        assert!(!inbox.end_batch(None, &mut batch));
    }

    #[test]
    fn storage_thread_runs_a_batch_at_the_deadline_that_another_thread_set() {
        let (inbox, mut batch) = (Inbox::default(), Vec::new());
        inbox.push_without_waking(work(1, 1));
        assert!(inbox.try_begin_batch(&mut batch));
        batch.clear();
        std::thread::scope(|scope| {
            let storage_thread = scope.spawn(|| (inbox.wait_for_batch(&mut Vec::new()), Instant::now()));
            let deadline = Instant::now() + std::time::Duration::from_millis(5);
            assert!(!inbox.end_batch(Some(deadline), &mut batch));
            let (has_begun, at) = storage_thread.join().expect("no panic");
            assert!(has_begun && at >= deadline);
        });
        inbox.stop();
        assert!(!inbox.wait_for_batch(&mut batch), "a batch that never ended does not prevent the stop");
    }
}
