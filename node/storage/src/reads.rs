//! Reads of rows: a small pool of threads, and the queue of reads that wait for rows to be applied.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::feed::txn_bytes;
use node_core::ids::{Key, Outcome, RecordId, TxnId, Vector};
use node_core::purge::WIRE_SINCE;
use node_core::wire::{FeedItem, ReadBlock, Reply};
use node_locks::{Condvar, Mutex};
use tokio::sync::oneshot;

use crate::connection::Connection;
use crate::records::Records;
use crate::repair;
use crate::rows::{RowsError, RowsHandle};
use crate::shared::Shared;
use crate::status::count;

/// Threads that read rows.
pub(crate) const READERS: usize = 2;
/// Reads that may wait; more are refused.
const WAITING_MAX: usize = 10_000;
/// Jobs that may wait for a reader; more of what others ask for is refused.
const JOBS_MAX: usize = 10_000;
/// Records that one answer to a peer holds, in bytes: it asks for the rest again.
const FETCHED_BYTES_MAX: usize = 8 << 20;
/// How long a read waits for the rows before it is refused.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// What a node of a release from before purging is told once the volume purges.
pub(crate) const RELEASE_TOO_OLD: &str = "the volume purges deleted rows, which this node's release does not support: upgrade it to the release of the storage nodes";

enum Job {
    /// Rows, for an instance.
    Block { connection: Arc<Connection>, request: ReadBlock },
    /// Anything else.
    Work(Box<dyn FnOnce(&RowsHandle) + Send>),
}

struct Waiting {
    connection: Arc<Connection>,
    request: ReadBlock,
    until: Instant,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    waiting: Vec<Waiting>,
    applied: Vector,
    stopped: bool,
}

impl Queue {
    /// Starts the reads that waited and are `ready`.
    fn start(&mut self, ready: impl Fn(&ReadBlock) -> bool) {
        let ready = self.waiting.extract_if(.., |waiting| ready(&waiting.request));
        self.jobs.extend(ready.map(|Waiting { connection, request, .. }| Job::Block { connection, request }));
    }
}

#[derive(Default)]
pub(crate) struct Reads {
    queue: Mutex<Queue>,
    changed: Condvar,
}

impl Reads {
    /// Has a reader do something for somebody else, unless too much waits: whoever is not answered asks again, or
    /// another node.
    pub(crate) fn offer(&self, work: impl FnOnce(&RowsHandle) + Send + 'static) {
        let mut queue = self.queue.lock();
        if queue.jobs.len() < JOBS_MAX {
            queue.jobs.push_back(Job::Work(Box::new(work)));
            drop(queue);
            self.changed.notify_one();
        }
    }
    /// Has a reader look something up for this node. `None`: the node stops.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RowsHandle) -> T + Send + 'static,
    ) -> Option<T> {
        let (answer, result) = oneshot::channel();
        // If whoever asks has left, nobody takes the answer.
        let work = move |rows: &RowsHandle| drop(answer.send(read(rows)));
        self.queue.lock().jobs.push_back(Job::Work(Box::new(work)));
        self.changed.notify_one();
        result.await.ok()
    }
    /// Takes a read of rows. True if it has to wait for rows to be applied.
    pub(crate) fn read(&self, connection: Arc<Connection>, request: ReadBlock, now: Instant) -> bool {
        let mut queue = self.queue.lock();
        if queue.jobs.len() >= JOBS_MAX {
            drop(queue);
            refuse(&connection, request.id, "too many reads wait at the storage node");
            return false;
        }
        if queue.applied.covers(&request.at_least) {
            queue.jobs.push_back(Job::Block { connection, request });
            drop(queue);
            self.changed.notify_one();
            return false;
        }
        if queue.waiting.len() >= WAITING_MAX {
            drop(queue);
            refuse(&connection, request.id, "too many reads wait for rows");
            return false;
        }
        queue.waiting.push(Waiting { connection, request, until: now + WAIT_MAX });
        true
    }
    /// The rows include everything up to `applied`: starts the reads that waited for it.
    pub(crate) fn set_applied(&self, applied: &Vector) {
        let mut queue = self.queue.lock();
        queue.applied = applied.clone();
        if queue.waiting.is_empty() {
            return;
        }
        queue.start(|request| applied.covers(&request.at_least));
        drop(queue);
        self.changed.notify_all();
    }
    /// The rows include what is `done` as well, and will include `missing` next, which takes long: starts the reads whose
    /// rows none of that touches.
    pub(crate) fn pass(&self, done: &[FeedItem], missing: impl FnOnce() -> Vec<FeedItem>) {
        if !self.anybody_waits() {
            return;
        }
        let missing = missing();
        let mut queue = self.queue.lock();
        let mut reach = queue.applied.clone();
        for (seat, to) in done.iter().chain(&missing).map(FeedItem::reaches) {
            reach.advance(seat, to);
        }
        queue.start(|request| {
            reach.covers(&request.at_least) && !missing.iter().any(|item| touches(item, request))
        });
        drop(queue);
        self.changed.notify_all();
    }
    /// Sends those away that have waited too long: to come again, unless the rows are `stuck`. Forgets what nobody waits
    /// for.
    pub(crate) fn expire(&self, now: Instant, stuck: Option<&str>) {
        let expired: Vec<Waiting> = {
            let mut queue = self.queue.lock();
            if queue.waiting.is_empty() {
                return;
            }
            let over = |waiting: &mut Waiting| waiting.until <= now || waiting.connection.sender.is_closed();
            queue.waiting.extract_if(.., over).collect()
        };
        for Waiting { connection, request: ReadBlock { id, .. }, .. } in expired {
            match stuck {
                Some(reason) => refuse(&connection, id, reason),
                None => _ = connection.sender.send(&Reply::ReadLater { id }),
            }
        }
    }
    /// The low-water mark, held back by the reads that are queued: what they were promised stays until they are done.
    pub(crate) fn hold(&self, low: &Vector) -> Vector {
        let queue = self.queue.lock();
        let queued = queue.jobs.iter().filter_map(|job| match job {
            Job::Block { request, .. } => Some(&request.from),
            Job::Work(_) => None,
        });
        let waiting = queue.waiting.iter().map(|waiting| &waiting.request.from);
        let asked = queued.chain(waiting).filter(|from| !from.is_empty());
        asked.fold(low.clone(), |low, from| low.meet(from))
    }
    /// True if reads wait for rows.
    pub(crate) fn anybody_waits(&self) -> bool {
        !self.queue.lock().waiting.is_empty()
    }
    /// Lets the readers end; what nobody has begun is dropped.
    pub(crate) fn stop(&self) {
        let mut queue = self.queue.lock();
        queue.stopped = true;
        queue.jobs.clear();
        drop(queue);
        self.changed.notify_all();
    }
    /// Does jobs until [`Reads::stop`].
    pub(crate) fn run(&self, shared: &Shared, store: &RowsHandle) {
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
                Job::Block { connection, request } => {
                    read_block(shared, store, &connection, &request);
                    count(&shared.counters.blocks, 1);
                }
                Job::Work(work) => work(store),
            };
            if catch_unwind(AssertUnwindSafe(read)).is_err() {
                tracing::error!("a read has panicked: whoever asked asks another storage node");
            }
        }
    }
}

/// Whether the read may find something that the item changes.
fn touches(item: &FeedItem, ReadBlock { start, end, .. }: &ReadBlock) -> bool {
    let FeedItem::Commit(txn) = item else { return false };
    let before_end = |key: &Key| end.as_ref().is_none_or(|end| key < end);
    match &txn.bulk {
        Some(bulk) => bulk.ranges.iter().any(|range| range.last >= *start && before_end(&range.first)),
        None => {
            let behind = txn.writes.partition_point(|write| write.key < *start);
            txn.writes.get(behind).is_some_and(|write| before_end(&write.key))
        }
    }
}

/// Answers a read with a reason instead of rows.
pub(crate) fn refuse(connection: &Connection, id: u64, reason: &str) {
    // A closed connection needs no answer.
    let _ = connection.sender.send(&Reply::ReadRefused { id, reason: reason.to_owned() });
}

fn read_block(shared: &Shared, store: &RowsHandle, connection: &Connection, request: &ReadBlock) {
    if connection.sender.is_closed() {
        return;
    }
    match store.read(|store| store.read_block(request)) {
        Ok(block) if block.purged && connection.version < WIRE_SINCE => {
            refuse(connection, request.id, RELEASE_TOO_OLD)
        }
        Ok(mut block) => {
            // What the rows lack of that does not touch these: [`Reads::pass`].
            block.at.join(&request.at_least);
            let _ = connection.sender.send_bulk(&Reply::Block(block));
        }
        Err(error @ RowsError::TooOld) => refuse(connection, request.id, &error.to_string()),
        Err(RowsError::Closed { .. }) => {
            refuse(connection, request.id, "the storage node opens its rows again after a failed write");
        }
        Err(error) => {
            tracing::error!(error = %chain(&error), "a block cannot be read");
            refuse(connection, request.id, "the storage node cannot read its rows");
            repair::notice(shared, &error);
        }
    }
}

/// Answers a peer with outcomes and records. A commit whose record is not here is left out: the asker asks elsewhere.
/// What is too much for one answer is left out as well: the asker asks again.
pub(crate) fn read_bodies(
    records: &Records,
    store: &RowsHandle,
    connection: &Connection,
    id: u64,
    known: Vec<(TxnId, Outcome)>,
) {
    let (mut bodies, mut bytes) = (Vec::new(), 0);
    for (txn, _) in known.iter().filter(|(_, outcome)| *outcome == Outcome::Commit) {
        if bytes >= FETCHED_BYTES_MAX {
            break;
        }
        match store.read(|store| store.txn(*txn)) {
            Ok(Some(body)) if records.has_of(&body) => {
                bytes += txn_bytes(&body);
                bodies.push(body);
            }
            // One that names a bulk record is of no use without.
            Ok(_) => {}
            Err(error) => tracing::error!(%txn, error = %chain(&error), "a record cannot be read"),
        }
    }
    let _ = connection.sender.send_bulk(&Reply::Fetched { id, known, bodies });
}

/// Answers a peer that lacks a bulk record with a piece of it.
pub(crate) fn read_piece(shared: &Shared, connection: &Connection, record: RecordId, from: u64) {
    let reply = match shared.records.piece(record, from) {
        Ok(Some((total, bytes))) => Reply::Piece { record, total, from, bytes },
        Ok(None) => Reply::Unheld { record, reason: "the bulk record is not here".to_owned() },
        Err(error) => {
            tracing::error!(error = %chain(&error), "a bulk record cannot be read");
            Reply::Unheld { record, reason: "the bulk record cannot be read".to_owned() }
        }
    };
    let _ = connection.sender.send_bulk(&reply);
}

/// An error with everything that caused it, on one line.
pub fn chain(error: &dyn std::error::Error) -> String {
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
    use node_core::ids::{Epoch, RunId, Seat, Seq};
    use node_core::txn::{Bulk, KeyRange, Txn, Write};

    use super::*;

    #[test]
    fn a_read_waits_only_for_what_touches_its_rows() {
        let key = |text: &str| Key::copy_from_slice(text.as_bytes());
        let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(1) };
        let writes = ["b", "f"].map(|name| Write { key: key(name), base: None, value: None }).into();
        let small = Txn { id, writes, ..Txn::default() };
        let record = RecordId { run: RunId(1), number: 1 };
        let ranges = [("b", "c"), ("f", "g")].map(|(a, b)| KeyRange { first: key(a), last: key(b) });
        let bulk = Bulk { record, bytes: 1, ranges: ranges.into() };
        let large = Txn { writes: Vec::new(), bulk: Some(Arc::new(bulk)), ..small.clone() };
        let touched = |txn: &Txn, start: &str, end: Option<&str>| {
            let request = ReadBlock { start: key(start), end: end.map(key), ..ReadBlock::default() };
            touches(&FeedItem::Commit(Arc::new(txn.clone())), &request)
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
    fn work_beyond_the_limit_is_not_taken() {
        let reads = Reads::default();
        for _ in 0..=JOBS_MAX {
            reads.offer(|_| ());
        }
        assert_eq!(reads.queue.lock().jobs.len(), JOBS_MAX);
    }
}
