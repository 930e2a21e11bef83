//! Row reads: a small thread pool, and the queue of reads that are waiting for transactions to be applied.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::feed::txn_bytes;
use node_core::ids::{BulkPayloadId, Key, TxnId, TxnOutcome, VersionVector};
use node_core::wire::{BlockRequest, ChangeFeedItem, Reply};
use node_locks::{Condvar, Mutex};
use tokio::sync::oneshot;

use crate::bulk_payloads::BulkPayloadStore;
use crate::connection::Connection;
use crate::damage;
use crate::node_context::StorageContext;
use crate::rows::{RowStoreError, RowStoreHandle};
use crate::status::add_to_counter;

/// Number of reader threads.
pub(crate) const READERS: usize = 2;
/// Maximum number of reads waiting for transactions to be applied. Further reads are refused.
const WAITING_MAX: usize = 10_000;
/// Maximum number of jobs waiting for a reader thread. Further remote requests are refused.
const JOBS_MAX: usize = 10_000;
/// Maximum size of the transactions in one reply to a peer that is catching up. The peer requests the
/// remaining transactions again.
const FETCHED_BYTES_MAX: usize = 8 << 20;
/// How long a read waits for transactions to be applied before it is refused.
const WAIT_MAX: Duration = Duration::from_secs(5);

#[expect(clippy::large_enum_variant, reason = "most jobs are reads of blocks")]
enum ReadJob {
    /// An instance's read of a contiguous range of rows.
    Block { connection: Arc<Connection>, request: BlockRequest },
    /// Any other work that needs the row store.
    Work(Box<dyn FnOnce(&RowStoreHandle) + Send>),
}

struct WaitingRead {
    connection: Arc<Connection>,
    request: BlockRequest,
    until: Instant,
}

#[derive(Default)]
struct ReadQueue {
    jobs: VecDeque<ReadJob>,
    waiting: Vec<WaitingRead>,
    applied: VersionVector,
    stopped: bool,
}

impl ReadQueue {
    /// Moves the waiting reads that satisfy `ready` to the job queue.
    fn unblock_ready_reads(&mut self, ready: impl Fn(&BlockRequest) -> bool) {
        let ready = self.waiting.extract_if(.., |waiting| ready(&waiting.request));
        self.jobs.extend(
            ready.map(|WaitingRead { connection, request, .. }| ReadJob::Block { connection, request }),
        );
    }
}

#[derive(Default)]
pub(crate) struct ReaderPool {
    queue: Mutex<ReadQueue>,
    changed: Condvar,
}

impl ReaderPool {
    /// Queues work for a remote request, or drops it if the queue is full. The requester then retries or uses
    /// another node.
    pub(crate) fn try_submit(&self, work: impl FnOnce(&RowStoreHandle) + Send + 'static) {
        let mut queue = self.queue.lock();
        if queue.jobs.len() < JOBS_MAX {
            queue.jobs.push_back(ReadJob::Work(Box::new(work)));
            drop(queue);
            self.changed.notify_one();
        }
    }
    /// Runs `read` on a reader thread and returns its result, or `None` if the node is stopping.
    pub(crate) async fn execute<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RowStoreHandle) -> T + Send + 'static,
    ) -> Option<T> {
        let (answer, result) = oneshot::channel();
        // The send fails only if the caller has stopped waiting.
        let work = move |rows: &RowStoreHandle| drop(answer.send(read(rows)));
        self.queue.lock().jobs.push_back(ReadJob::Work(Box::new(work)));
        self.changed.notify_one();
        result.await.ok()
    }
    /// Queues an instance's read of a range of rows. Returns true if the read must wait for transactions to
    /// be applied.
    pub(crate) fn submit_block_read(
        &self,
        connection: Arc<Connection>,
        request: BlockRequest,
        now: Instant,
    ) -> bool {
        let mut queue = self.queue.lock();
        if queue.jobs.len() >= JOBS_MAX {
            drop(queue);
            refuse_read(&connection, request.id, "too many reads are queued on the storage node");
            return false;
        }
        if queue.applied.covers(&request.at_least) {
            queue.jobs.push_back(ReadJob::Block { connection, request });
            drop(queue);
            self.changed.notify_one();
            return false;
        }
        if queue.waiting.len() >= WAITING_MAX {
            drop(queue);
            refuse_read(&connection, request.id, "too many reads are waiting for transactions to be applied");
            return false;
        }
        queue.waiting.push(WaitingRead { connection, request, until: now + WAIT_MAX });
        true
    }
    /// Records the row store's applied position and releases the reads that were waiting for it.
    pub(crate) fn set_applied(&self, applied: &VersionVector) {
        let mut queue = self.queue.lock();
        queue.applied = applied.clone();
        if queue.waiting.is_empty() {
            return;
        }
        queue.unblock_ready_reads(|request| applied.covers(&request.at_least));
        drop(queue);
        self.changed.notify_all();
    }
    /// Unblocks waiting reads while a huge transaction is being applied. `done` holds the transactions
    /// applied so far and `missing` returns those still to apply. A read can proceed if none of the latter
    /// touches its key range.
    pub(crate) fn unblock_unaffected_reads(
        &self,
        done: &[ChangeFeedItem],
        missing: impl FnOnce() -> Vec<ChangeFeedItem>,
    ) {
        if !self.has_waiting_reads() {
            return;
        }
        let missing = missing();
        let mut queue = self.queue.lock();
        let mut reach = queue.applied.clone();
        for (writer_slot, to) in done.iter().chain(&missing).map(ChangeFeedItem::end_position) {
            reach.advance(writer_slot, to);
        }
        queue.unblock_ready_reads(|request| {
            reach.covers(&request.at_least) && !missing.iter().any(|item| affects_read(item, request))
        });
        drop(queue);
        self.changed.notify_all();
    }
    /// Expires reads that have waited too long or whose connection has closed. The client is told to retry,
    /// or refused if `stall_reason` is set.
    pub(crate) fn expire(&self, now: Instant, stall_reason: Option<&str>) {
        let expired: Vec<WaitingRead> = {
            let mut queue = self.queue.lock();
            if queue.waiting.is_empty() {
                return;
            }
            let is_expired =
                |waiting: &mut WaitingRead| waiting.until <= now || waiting.connection.sender.is_closed();
            queue.waiting.extract_if(.., is_expired).collect()
        };
        for WaitingRead { connection, request: BlockRequest { id, .. }, .. } in expired {
            match stall_reason {
                Some(reason) => refuse_read(&connection, id, reason),
                None => _ = connection.sender.send(&Reply::ReadLater { id }),
            }
        }
    }
    /// Returns `low`, the oldest read snapshot in use, lowered to cover the queued reads, so that the row
    /// versions they need are kept until they finish.
    pub(crate) fn limit_low_water_mark(&self, low: &VersionVector) -> VersionVector {
        let queue = self.queue.lock();
        let queued = queue.jobs.iter().filter_map(|job| match job {
            ReadJob::Block { request, .. } => Some(&request.from),
            ReadJob::Work(_) => None,
        });
        let waiting = queue.waiting.iter().map(|waiting| &waiting.request.from);
        let snapshots = queued.chain(waiting).filter(|from| !from.is_empty());
        snapshots.fold(low.clone(), |low, from| low.meet(from))
    }
    /// Returns whether any read is waiting for transactions to be applied.
    pub(crate) fn has_waiting_reads(&self) -> bool {
        !self.queue.lock().waiting.is_empty()
    }
    /// Stops the reader threads and drops the jobs that have not started.
    pub(crate) fn stop(&self) {
        let mut queue = self.queue.lock();
        queue.stopped = true;
        queue.jobs.clear();
        drop(queue);
        self.changed.notify_all();
    }
    /// Runs jobs until [`ReaderPool::stop`] is called.
    pub(crate) fn run(&self, shared: &StorageContext, store: &RowStoreHandle) {
        loop {
            let job = {
                let mut queue = self.queue.lock();
                loop {
                    if queue.stopped {
                        return;
                    }
                    if let Some(job) = queue.jobs.pop_front() {
                        break job;
                    }
                    queue = self.changed.wait(queue);
                }
            };
            let read = || match job {
                ReadJob::Block { connection, request } => {
                    read_block(shared, store, &connection, &request);
                    add_to_counter(&shared.counters.blocks, 1);
                }
                ReadJob::Work(work) => work(store),
            };
            if catch_unwind(AssertUnwindSafe(read)).is_err() {
                tracing::error!("a read panicked; the client will retry on another storage node");
            }
        }
    }
}

/// Returns whether a decided transaction may change a row in one of the read's key ranges.
fn affects_read(item: &ChangeFeedItem, request: &BlockRequest) -> bool {
    affects_range(item, &request.start, &request.end)
        || request.more.iter().any(|range| affects_range(item, &range.start, &range.end))
}

fn affects_range(item: &ChangeFeedItem, start: &Key, end: &Option<Key>) -> bool {
    let ChangeFeedItem::Commit(txn) = item else { return false };
    let before_end = |key: &Key| end.as_ref().is_none_or(|end| key < end);
    match &txn.bulk {
        Some(bulk) => bulk.ranges.iter().any(|range| range.last >= *start && before_end(&range.first)),
        None => {
            let behind = txn.writes.partition_point(|write| write.key < *start);
            txn.writes.get(behind).is_some_and(|write| before_end(&write.key))
        }
    }
}

/// Replies to a read with a refusal.
pub(crate) fn refuse_read(connection: &Connection, id: u64, reason: &str) {
    // Ignore the error: a closed connection needs no reply.
    let _ = connection.sender.send(&Reply::ReadRefused { id, reason: reason.to_owned() });
}

fn read_block(
    shared: &StorageContext,
    store: &RowStoreHandle,
    connection: &Connection,
    request: &BlockRequest,
) {
    if connection.sender.is_closed() {
        return;
    }
    match store.read(|store| store.read_blocks(request)) {
        Ok(mut blocks) => {
            // The rows are also valid at `at_least`, because the read was allowed to run only if no unapplied
            // transaction up to there touches them. See [`ReaderPool::unblock_unaffected_reads`].
            blocks.iter_mut().for_each(|block| block.at.join(&request.at_least));
            let _ = connection.sender.send_bulk(&Reply::with_blocks(blocks));
        }
        Err(error @ RowStoreError::SnapshotTooOld) => refuse_read(connection, request.id, &error.to_string()),
        Err(RowStoreError::Closed { .. }) => {
            refuse_read(
                connection,
                request.id,
                "the storage node is reopening its data files after a failed write",
            );
        }
        Err(error) => {
            tracing::error!(error = %error_chain(&error), "failed to read a block of rows from the data files");
            refuse_read(connection, request.id, "the storage node cannot read its data files");
            damage::stop_if_damaged(shared, &error);
        }
    }
}

/// Sends a peer the outcomes and contents of the transactions that it missed. Contents that are unavailable
/// here or do not fit into one reply are omitted, and the peer requests them again.
pub(crate) fn send_transaction_bodies(
    records: &BulkPayloadStore,
    store: &RowStoreHandle,
    connection: &Connection,
    id: u64,
    known: Vec<(TxnId, TxnOutcome)>,
) {
    let (mut bodies, mut bytes) = (Vec::new(), 0);
    for (txn, _) in known.iter().filter(|(_, outcome)| *outcome == TxnOutcome::Commit) {
        if bytes >= FETCHED_BYTES_MAX {
            break;
        }
        match store.read(|store| store.txn_record(*txn)) {
            Ok(Some(body)) if records.has_payload_for(&body) => {
                bytes += txn_bytes(&body);
                bodies.push(body);
            }
            // Omit a transaction that is not stored here, or a large one whose separately stored data is
            // missing.
            Ok(_) => {}
            Err(error) => {
                tracing::error!(%txn, error = %error_chain(&error), "failed to read a transaction record")
            }
        }
    }
    let _ = connection.sender.send_bulk(&Reply::Fetched { id, known, bodies });
}

/// Sends a peer one fragment of a large transaction's data.
pub(crate) fn send_payload_fragment(
    shared: &StorageContext,
    connection: &Connection,
    record: BulkPayloadId,
    from: u64,
) {
    let reply = match shared.bulk_payloads.read_fragment(record, from) {
        Ok(Some((total, bytes))) => Reply::Piece { record, total, from, bytes },
        Ok(None) => Reply::Unheld {
            record,
            reason: "this storage node does not have the data of the large transaction".to_owned(),
        },
        Err(error) => {
            tracing::error!(error = %error_chain(&error), "failed to read the data of a large transaction from disk");
            Reply::Unheld {
                record,
                reason: "the storage node cannot read the data of the large transaction".to_owned(),
            }
        }
    };
    let _ = connection.sender.send_bulk(&reply);
}

/// Formats an error and its sources on one line.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use node_core::ids::{Epoch, Incarnation, Seq, WriterSlot};
    use node_core::txn::{BulkPayloadRef, KeyRange, Txn, Write};

    use super::*;

    #[test]
    fn read_waits_only_for_transactions_that_touch_its_range() {
        let key = |text: &str| Key::copy_from_slice(text.as_bytes());
        let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(1) };
        let writes = ["b", "f"].map(|name| Write { key: key(name), base: None, value: None }).into();
        let small = Txn { id, writes, ..Txn::default() };
        let record = BulkPayloadId { incarnation: Incarnation(1), number: 1 };
        let ranges = [("b", "c"), ("f", "g")].map(|(a, b)| KeyRange { first: key(a), last: key(b) });
        let bulk = BulkPayloadRef { record, bytes: 1, ranges: ranges.into() };
        let large = Txn { writes: Vec::new(), bulk: Some(Arc::new(bulk)), ..small.clone() };
        let touched = |txn: &Txn, start: &str, end: Option<&str>| {
            let request = BlockRequest { start: key(start), end: end.map(key), ..BlockRequest::default() };
            affects_read(&ChangeFeedItem::Commit(Arc::new(txn.clone())), &request)
        };
        for txn in [&small, &large] {
            assert!(
                touched(txn, "a", None) && touched(txn, "a", Some("b0")) && touched(txn, "f", Some("f0"))
            );
            assert!(
                !touched(txn, "a", Some("b")) && !touched(txn, "d", Some("f")) && !touched(txn, "h", None)
            );
        }
        assert!(touched(&large, "b5", Some("b6")) && !touched(&small, "b5", Some("b6")));
    }

    #[test]
    fn jobs_beyond_the_queue_limit_are_dropped() {
        let reads = ReaderPool::default();
        for _ in 0..=JOBS_MAX {
            reads.try_submit(|_| ());
        }
        assert_eq!(reads.queue.lock().jobs.len(), JOBS_MAX);
    }
}
