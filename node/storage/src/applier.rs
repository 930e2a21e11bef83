//! The thread that applies decided transactions to the rows, off the commit path and in batches.

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use node_core::feed::{item_bytes, record_bytes};
use node_core::ids::{Key, RecordId, TxnId, Vector};
use node_core::purge::Stage;
use node_core::wire::{FeedItem, RowVersions};
use node_locks::{Condvar, Mutex};
use rustix::process::setpriority_process;
use tokio::sync::oneshot;

use crate::disk::{self, Space};
use crate::reads::chain;
use crate::reclaim::{Conditions, Reclaimer};
use crate::records::{RecordError, Records};
use crate::rows::{FLUSH_BYTES, Files, Fix, Huge, RowWriter, RowsError, RowsHandle};
use crate::shared::{Shared, Work};
use crate::status::count;

/// How long decided transactions gather, unless a read waits for them.
const GATHER: Duration = Duration::from_millis(10);
/// Items in one atomic change.
const BATCH_ITEMS_MAX: usize = 1024;
/// Bytes of items in one atomic change, about.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Tasks that may be queued: a copied block each.
const TASKS_MAX: usize = 4;
/// While more than this is queued the storage thread waits for the rows at each turn, the longer the more it is: whoever
/// writes is slowed down, not stopped, until a huge transaction is written.
const QUEUE_BYTES_SLOW: usize = 64 << 20;
/// It goes no further while this much is queued.
const QUEUE_BYTES_MAX: usize = 512 << 20;
/// How long it waits just before that.
const SLOW_MAX: Duration = Duration::from_millis(200);
/// Rows that could not be written are opened again once this much is free (or a twentieth of a small disk).
const REOPEN_BYTES: u64 = 16 << 20;
/// How often they are opened again although there is room, if nobody knows why a write failed, before the node
/// ends.
const REOPEN_TRIES_MAX: u32 = 3;
/// Between one time and the next.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);
/// A huge transaction gives way to everything else until so much is queued behind it: whoever wants the rows of the present must not
/// wait for all that somebody has loaded.
const BEHIND_BYTES_MAX: usize = 64 << 20;
/// Against 0 of all others: about a tenth of what they get.
const ASIDE_NICE: i32 = 10;
/// How soon a read that the transaction does not touch is let through.
const LOOK_FOR_READS: Duration = Duration::from_millis(10);
/// When reclaiming is tried again on a disk that is no member, or whose free space is unknown.
const RECLAIM_RETRY: Duration = Duration::from_secs(1);
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// What is done to the rows at once.
pub(crate) enum Batch {
    /// Decided transactions. True: all that came before is made durable, too.
    Items(Vec<FeedItem>, bool),
    /// Forget everything: the rows are as of this vector, and their content comes as copies.
    Begin(Vector),
    /// Copied rows.
    Copy(Vec<RowVersions>),
    /// Everything is copied, up to this vector: make it durable, and say so.
    End(Vector),
    /// Make rows what most storage nodes have, and say how many were not.
    Repair(Vec<Fix>, oneshot::Sender<usize>),
    /// Say which files the rows are, with everything that came before.
    HandOut(oneshot::Sender<Result<Files, RowsError>>),
    /// Move the rows on to this stage of purging.
    Stage(Stage),
    /// The time for the next step of [`Reclaimer`] has come.
    Reclaim,
}

#[derive(Default)]
struct Queue {
    /// Done before the items.
    tasks: VecDeque<Batch>,
    items: VecDeque<FeedItem>,
    bytes: usize,
    /// Of the bulk records that they name.
    records: usize,
    /// Of those that were taken last.
    taken: usize,
    /// How many wait for a seed, which is to have all that there is.
    seeds: usize,
    /// What is queued is to be made durable.
    flush: bool,
    hurry: bool,
    stopped: bool,
    stuck: bool,
}

/// Decided transactions on their way into the rows.
#[derive(Default)]
pub(crate) struct RowsQueue {
    queue: Mutex<Queue>,
    changed: Condvar,
    drained: Condvar,
}

/// Somebody waits for a seed.
pub(crate) struct SeedWanted<'a>(&'a RowsQueue);

impl Drop for SeedWanted<'_> {
    fn drop(&mut self) {
        self.0.queue.lock().seeds -= 1;
    }
}

/// How long the storage thread waits while so much is queued.
fn patience(bytes: usize) -> Duration {
    let over = bytes.saturating_sub(QUEUE_BYTES_SLOW) as f64 / (QUEUE_BYTES_MAX - QUEUE_BYTES_SLOW) as f64;
    SLOW_MAX.mul_f64(over.min(1.0))
}

impl RowsQueue {
    /// Queues items; waits if much is queued.
    pub(crate) fn push(&self, items: impl Iterator<Item = FeedItem>) {
        let mut queue = self.queue.lock();
        let until = Instant::now() + patience(queue.bytes);
        let mut late = false;
        while queue.bytes > QUEUE_BYTES_SLOW && !queue.stopped && !queue.stuck && !late {
            (queue, late) = match queue.bytes > QUEUE_BYTES_MAX {
                true => (self.drained.wait(queue), false),
                false => self.drained.wait_until(queue, until),
            };
        }
        let was_empty = queue.items.is_empty();
        for item in items {
            queue.bytes += item_bytes(&item);
            queue.records += record_bytes(&item);
            queue.items.push_back(item);
        }
        if was_empty {
            self.changed.notify_one();
        }
    }
    /// Has everything queued so far made durable.
    pub(crate) fn flush(&self) {
        self.queue.lock().flush = true;
        self.changed.notify_one();
    }
    /// Queues what a disk that joins asks of the rows; waits while much of that is queued.
    pub(crate) fn copy(&self, task: Batch) {
        let mut queue = self.queue.lock();
        while queue.tasks.len() >= TASKS_MAX && !queue.stopped {
            queue = self.drained.wait(queue);
        }
        if let Batch::Begin(_) = task {
            // What was decided before is not for the rows that come.
            queue.items.clear();
            (queue.bytes, queue.records, queue.flush) = (0, 0, false);
        }
        queue.tasks.push_back(task);
        self.changed.notify_one();
    }
    /// Somebody waits for rows: do not gather.
    pub(crate) fn hurry(&self) {
        self.queue.lock().hurry = true;
        self.changed.notify_one();
    }
    /// Somebody wants a seed: nothing gathers or gives way until he has it, or has left.
    pub(crate) fn hurry_for_seed(&self) -> SeedWanted<'_> {
        self.queue.lock().seeds += 1;
        self.changed.notify_one();
        SeedWanted(self)
    }
    /// Whether a huge transaction may take its time.
    fn may_wait(&self) -> bool {
        let queue = self.queue.lock();
        queue.seeds == 0 && queue.records <= BEHIND_BYTES_MAX
    }
    /// Whether large transactions have been decided that are not in the rows yet.
    pub(crate) fn is_behind(&self) -> bool {
        let queue = self.queue.lock();
        queue.records > 0 || queue.taken > 0
    }
    /// Has rows replaced that are wrong, and says how many were.
    pub(crate) fn repair(&self, fixes: Vec<Fix>, answer: oneshot::Sender<usize>) {
        self.queue.lock().tasks.push_back(Batch::Repair(fixes, answer));
        self.changed.notify_one();
    }
    /// Has the files of the rows named as they are now.
    pub(crate) fn hand_out(&self, answer: oneshot::Sender<Result<Files, RowsError>>) {
        self.queue.lock().tasks.push_back(Batch::HandOut(answer));
        self.changed.notify_one();
    }
    /// Has the rows moved on to a stage of purging, before any later task.
    pub(crate) fn reach_stage(&self, stage: Stage) {
        let mut queue = self.queue.lock();
        if !queue.tasks.iter().any(|task| matches!(task, Batch::Stage(queued) if *queued >= stage)) {
            queue.tasks.push_back(Batch::Stage(stage));
            self.changed.notify_one();
        }
    }
    /// Lets the applier end when the queue is empty.
    pub(crate) fn stop(&self) {
        self.queue.lock().stopped = true;
        self.changed.notify_one();
        self.drained.notify_all();
    }
    /// What is queued now or within [`LOOK_AGAIN`]; `None` once stopped.
    fn take_soon(&self) -> Option<Vec<FeedItem>> {
        let mut queue = self.queue.lock();
        if queue.stopped {
            return None;
        }
        if queue.items.is_empty() {
            queue = self.changed.wait_for(queue, LOOK_AGAIN).0;
        }
        (queue.bytes, queue.records) = (0, 0);
        Some(std::mem::take(&mut queue.items).into())
    }
    /// Puts back what [`RowsQueue::take_soon`] gave.
    fn give_back(&self, items: Vec<FeedItem>) {
        let mut queue = self.queue.lock();
        queue.bytes += items.iter().map(item_bytes).sum::<usize>();
        queue.records += items.iter().map(record_bytes).sum::<usize>();
        items.into_iter().rev().for_each(|item| queue.items.push_front(item));
    }
    /// The rows cannot be written: nobody waits for room in the queue, which then takes what was decided
    /// already and is bounded by the storage node taking nothing new.
    pub(crate) fn set_stuck(&self, stuck: bool) {
        self.queue.lock().stuck = stuck;
        self.drained.notify_all();
    }
    fn queued(&self) -> Vec<FeedItem> {
        self.queue.lock().items.iter().cloned().collect()
    }
    pub(crate) fn len(&self) -> usize {
        self.queue.lock().items.len()
    }

    /// The next batch, after gathering unless it is `awaited`; a flush only behind everything that came
    /// before it. [`Batch::Reclaim`] from `reclaim_at` on. `None` at the end.
    fn take(&self, reclaim_at: Instant, awaited: impl Fn() -> bool) -> Option<Batch> {
        let mut queue = self.queue.lock();
        queue.taken = 0;
        if !queue.stopped && reclaim_at <= Instant::now() {
            return Some(Batch::Reclaim);
        }
        while queue.items.is_empty() && queue.tasks.is_empty() && !queue.flush {
            if queue.stopped {
                return None;
            }
            queue.hurry = false;
            if reclaim_at <= Instant::now() {
                return Some(Batch::Reclaim);
            }
            queue = self.changed.wait_until(queue, reclaim_at).0;
        }
        if let Some(task) = queue.tasks.pop_front() {
            drop(queue);
            self.drained.notify_all();
            return Some(task);
        }
        if !queue.hurry
            && queue.seeds == 0
            && !queue.stopped
            && queue.items.len() < BATCH_ITEMS_MAX
            && !awaited()
        {
            // A wake-up before its time means that somebody is in a hurry, or nothing worse.
            queue = self.changed.wait_for(queue, GATHER).0;
        }
        let mut bytes = 0;
        // Of large transactions: they are read when they are applied.
        let mut records = 0;
        let mut items = Vec::new();
        while items.len() < BATCH_ITEMS_MAX
            && bytes + records < BATCH_BYTES_MAX
            && let Some(item) = queue.items.pop_front()
        {
            bytes += item_bytes(&item);
            records += record_bytes(&item);
            items.push(item);
        }
        (queue.bytes, queue.records, queue.taken) = (queue.bytes - bytes, queue.records - records, records);
        let flush = queue.items.is_empty() && std::mem::take(&mut queue.flush);
        if queue.items.is_empty() {
            queue.hurry = false;
        }
        drop(queue);
        self.drained.notify_all();
        Some(Batch::Items(items, flush))
    }
}

/// Applies what is queued until the queue is stopped and empty.
///
/// A full disk does not end it: reads go on from the rows as they are, and what could not be written is
/// applied once there is room, the store being opened again for it.
pub(crate) fn run(shared: &Shared, rows: &RowsHandle, mut writer: RowWriter) -> Result<(), RowsError> {
    let (mut reclaimer, mut reclaim_at) = (Reclaimer::default(), Instant::now());
    while let Some(batch) = shared.rows_queue.take(reclaim_at, || shared.reads.anybody_waits()) {
        let mut tries = 0;
        loop {
            let done = match &batch {
                Batch::Items(items, flush) => change(shared, &mut writer, items, *flush),
                Batch::Begin(base) => writer.begin_copy(base),
                Batch::Copy(rows) => writer.copy(rows),
                Batch::End(reach) => writer.end_copy(reach),
                Batch::Stage(stage) => writer.reach_stage(*stage),
                Batch::Reclaim => reclaim(shared, &mut reclaimer, &mut writer)
                    .map(|pause| reclaim_at = Instant::now() + pause),
                Batch::Repair(..) | Batch::HandOut(_) => Ok(()),
            };
            match done {
                Ok(()) => break,
                Err(error) => match recover(shared, rows, writer, error, &batch, &mut tries)? {
                    Some(again) => writer = again,
                    // The log has what is missing: it is applied at the next start.
                    None => return Ok(()),
                },
            }
        }
        if !matches!(batch, Batch::Items(..)) {
            // An older batch may have said more than a copy begins with.
            shared.reads.set_applied(writer.applied());
            *shared.applied.lock() = writer.applied().clone();
        }
        match batch {
            Batch::End(_) => shared.inbox.push(Work::Copied),
            Batch::Repair(fixes, answer) => match writer.repair(&fixes) {
                // If nobody waits any more, the next pass sees that they are right.
                Ok(repaired) => drop(answer.send(repaired)),
                // Without an answer the pass tries again; a full disk shows again with the next change.
                Err(error) => tracing::error!(error = %chain(&error), "rows cannot be repaired"),
            },
            // A full disk shows again with the next change.
            Batch::HandOut(answer) => drop(answer.send(writer.hand_out())),
            Batch::Stage(_) => {
                tracing::info!(stage = ?writer.stage(), "purging of deleted rows");
                *shared.stage.lock() = writer.stage();
            }
            Batch::Items(..) | Batch::Begin(_) | Batch::Copy(_) | Batch::Reclaim => {}
        }
        if tries > 0 {
            tracing::info!("the rows can be written again");
            shared.set_rows_stuck(None);
        }
    }
    match writer.persist() {
        // The log has what is missing.
        Err(error) if error.is_full() || error.is_poisoned() => {
            tracing::warn!(error = %chain(&error), "the rows end without their newest changes");
            Ok(())
        }
        result => result,
    }
}

fn change(shared: &Shared, writer: &mut RowWriter, items: &[FeedItem], flush: bool) -> Result<(), RowsError> {
    take(shared, writer, items)?;
    match flush {
        true => writer.persist()?,
        false => writer.write_if_due()?,
    }
    publish_durable(shared, writer);
    Ok(())
}

fn publish_durable(shared: &Shared, writer: &RowWriter) {
    if *writer.durable() != *shared.durable.lock() {
        shared.records.durable(writer.durable());
        *shared.durable.lock() = writer.durable().clone();
    }
}

/// Takes a step to give disk space back, and says when the next one is due.
fn reclaim(
    shared: &Shared,
    reclaimer: &mut Reclaimer,
    writer: &mut RowWriter,
) -> Result<Duration, RowsError> {
    // The rows of a disk that is no member are about to be replaced, or are compared with those of a new volume's peers.
    let space = disk::space(&shared.config.data_dir).ok().filter(|_| shared.is_member());
    let Some(space) = space else { return Ok(RECLAIM_RETRY) };
    let (low, delivered) = (shared.low.lock().clone(), shared.delivered.lock().clone());
    let (now, free_bytes, reserve_bytes) = (Instant::now(), space.free, space.reserve());
    let conditions = Conditions { now, low, delivered, free_bytes, reserve_bytes };
    let pause = reclaimer.step(writer, &shared.records, &conditions)?;
    publish_durable(shared, writer);
    Ok(pause)
}

/// Whether its changes go from their record straight to the store: they would fill memory.
pub(crate) fn is_huge(item: &FeedItem) -> bool {
    record_bytes(item) > FLUSH_BYTES
}

/// How huge transactions are written among other things.
pub(crate) struct Pace<'a> {
    /// Called again and again, with what is not applied yet.
    pub(crate) meanwhile: &'a dyn Fn(&[FeedItem]),
    /// Whether nobody waits for them.
    pub(crate) may_wait: &'a dyn Fn() -> bool,
}

/// Somebody waits for all of it, and for nothing else.
pub(crate) const AWAITED: Pace<'static> = Pace { meanwhile: &|_: &[FeedItem]| (), may_wait: &|| false };

/// Applies items in order, in memory but for huge transactions.
pub(crate) fn apply(
    writer: &mut RowWriter,
    records: &Records,
    items: &[FeedItem],
    low: &Vector,
    pace: &Pace<'_>,
) -> Result<(), RowsError> {
    let mut left = items;
    let named = |item: &FeedItem| matches!(item, FeedItem::Commit(txn) if txn.bulk.is_some());
    for items in items.chunk_by(|a, b| !named(a) && !named(b)) {
        // One that names a record stands alone.
        let huge = is_huge(&items[0]);
        if let [FeedItem::Commit(txn)] = items
            && let Some(bulk) = &txn.bulk
            && !writer.applied().sees(txn.id)
        {
            let written = match huge {
                true => write_aside(writer, records, (txn.id, bulk.record), left, pace),
                false => records.changes(bulk.record).map_err(RowsError::Record).and_then(|mut changes| {
                    let mut next_part = || changes.next_part().map_err(RowsError::Record);
                    writer.take_changes(txn.id, &mut next_part, low)
                }),
            };
            match written {
                // It has the right checksum: it came so, and others have the same.
                Err(RowsError::Record(RecordError::Decode { .. })) => {
                    writer.aside().leave(txn.id, &Key::new())
                }
                written => written?,
            }
        }
        writer.take(items, low);
        left = &left[items.len()..];
        if huge {
            // So that a restart does not write it again.
            writer.persist()?;
        }
    }
    Ok(())
}

/// Writes a huge transaction. Unless somebody waits for it that gets less of the processor than votes, heartbeats and reads do
/// where it is scarce: it takes seconds of work.
fn write_aside(
    writer: &mut RowWriter,
    records: &Records,
    (txn, record): (TxnId, RecordId),
    left: &[FeedItem],
    pace: &Pace<'_>,
) -> Result<(), RowsError> {
    let begin = || beside(left, pace, || records.changes(record).map_err(RowsError::Record));
    let (mut changes, mut last) = (begin()?, Key::new());
    loop {
        let mut next_part = || changes.next_part().map_err(RowsError::Record);
        match beside(left, pace, || writer.write_huge(txn, &mut last, &mut next_part))? {
            Huge::Part => {}
            Huge::Whole => return Ok(()),
            Huge::Again => (changes, last) = (begin()?, Key::new()),
        }
    }
}

/// Does a part of it on a thread of its own, which may give way.
fn beside<T: Send>(left: &[FeedItem], pace: &Pace<'_>, work: impl FnOnce() -> T + Send) -> T {
    let gives_way = (pace.may_wait)();
    // Closed when it is done.
    let (open, works) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let work = move || {
            // Of the thread, not the process. Where it is not allowed the thread is one of many.
            if gives_way && let Err(error) = setpriority_process(None, ASIDE_NICE) {
                tracing::debug!(%error, "a huge transaction is written at the priority of everything else");
            }
            let done = work();
            drop(open);
            done
        };
        let working = thread::Builder::new().name("huge rows".to_owned()).spawn_scoped(scope, work);
        let working = working.expect("the system has threads left");
        while works.recv_timeout(LOOK_FOR_READS) == Err(RecvTimeoutError::Timeout) {
            (pace.meanwhile)(left);
        }
        working.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Applies items, and starts the reads that waited for them.
fn take(shared: &Shared, writer: &mut RowWriter, items: &[FeedItem]) -> Result<(), RowsError> {
    let low = shared.low.lock().clone();
    // A tenth of the time at most goes into reads that need not wait.
    let next = Cell::new(Instant::now());
    let meanwhile = |left: &[FeedItem]| {
        let begin = Instant::now();
        if begin >= next.get() {
            let done = &items[..items.len() - left.len()];
            shared.reads.pass(done, || left.iter().cloned().chain(shared.rows_queue.queued()).collect());
            next.set(begin + begin.elapsed() * 10);
        }
    };
    let pace = Pace { meanwhile: &meanwhile, may_wait: &|| shared.rows_queue.may_wait() };
    apply(writer, &shared.records, items, &low, &pace)?;
    if *writer.applied() != *shared.applied.lock() {
        shared.reads.set_applied(writer.applied());
        *shared.applied.lock() = writer.applied().clone();
        let txns = items.iter().filter(|item| matches!(item, FeedItem::Commit(_))).count();
        count(&shared.counters.rows_transactions, txns as u64);
    }
    Ok(())
}

/// Opens the store again after a failed write, once there is room. `None`: the node stops meanwhile. An error: what
/// failed, if it was not for want of room, or goes on failing although there is some.
fn recover(
    shared: &Shared,
    rows: &RowsHandle,
    writer: RowWriter,
    mut error: RowsError,
    batch: &Batch,
    tries: &mut u32,
) -> Result<Option<RowWriter>, RowsError> {
    let mut writer = Some(writer);
    // What came meanwhile and needs room, or is behind what does.
    let mut waiting = Vec::new();
    // It forgets what the rows include, and what is in memory.
    let forgets = matches!(batch, Batch::Begin(_));
    let behind = forgets || matches!(batch, Batch::Items(items, _) if items.iter().any(is_huge));
    loop {
        let enough = |space: Space| space.free >= REOPEN_BYTES.min(space.total / 20);
        let room = || disk::space(&shared.config.data_dir).map_or(true, enough);
        *tries += 1;
        // A write in the background that failed tells nothing but that it did.
        let for_room = error.is_full() || error.is_poisoned() && (!room() || *tries <= REOPEN_TRIES_MAX);
        if !for_room {
            return Err(error);
        }
        let reason = shared.describe_full();
        tracing::error!(error = %chain(&error), %reason, "the rows cannot be written: they wait for room");
        shared.set_rows_stuck(Some(reason));
        // At once the first time: somebody may have made room in the meantime.
        let pause = if *tries == 1 { Duration::ZERO } else { REOPEN_PAUSE };
        let end = Instant::now() + pause;
        while Instant::now() < end || !room() {
            let Some(items) = shared.rows_queue.take_soon() else { return Ok(None) };
            waiting.extend(items);
            // Memory has room: what is decided meanwhile is read, up to a huge transaction.
            if let Some(writer) = writer.as_mut().filter(|_| !behind) {
                let small = waiting.iter().position(is_huge).unwrap_or(waiting.len());
                take(shared, writer, &waiting[..small])?;
                waiting.drain(..small);
            }
        }
        match rows.reopen(writer.take()) {
            Ok(writer) => {
                let had = shared.applied.lock().clone();
                if !forgets && !writer.applied().covers(&had) {
                    let found = writer.applied().clone();
                    return Err(RowsError::Older { had: Box::new(had), found: Box::new(found) });
                }
                count(&shared.counters.rows_reopened, 1);
                shared.rows_queue.give_back(waiting);
                return Ok(Some(writer));
            }
            Err(again) => error = again,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_core::ids::{Epoch, Position, Seat, Seq, TxnId};
    use node_core::txn::{Txn, Write};

    use super::*;

    #[test]
    fn what_was_decided_before_a_copy_begins_is_not_applied_to_it() {
        let queue = RowsQueue::default();
        let to = Position { epoch: Epoch(1), seq: Seq(1) };
        queue.push([FeedItem::Advance { seat: Seat(0), to }].into_iter());
        queue.copy(Batch::Begin(Vector::new()));
        let later = Instant::now() + Duration::from_secs(3600);
        assert!(matches!(queue.take(later, || true), Some(Batch::Begin(_))));
        queue.stop();
        assert!(queue.take(later, || true).is_none());
    }

    #[test]
    fn who_writes_beside_a_huge_transaction_is_slowed_down_and_not_stopped() {
        let queue = RowsQueue::default();
        let item = |seq, bytes| {
            let value = Some(vec![0; bytes].into());
            let writes = vec![Write { key: "k".into(), base: None, value }];
            let id = TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(seq) };
            let (deps, checks) = (Vector::new(), Vec::new());
            FeedItem::Commit(Arc::new(Txn { id, deps, writes, checks, bulk: None }))
        };
        queue.push([item(1, 2 * QUEUE_BYTES_SLOW)].into_iter());
        // Nobody takes anything.
        queue.push([item(2, 1)].into_iter());
        assert_eq!(queue.len(), 2);
    }
}
