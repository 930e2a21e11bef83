//! The applier thread, which applies decided transactions to the row store in batches, off the commit path.

mod stall;

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use node_core::feed::{item_bytes, payload_bytes};
use node_core::ids::{BulkPayloadId, Key, TxnId, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::{ChangeFeedItem, RowVersions};
use node_locks::{Condvar, Mutex};
use tokio::sync::oneshot;

use crate::bulk_payloads::{BulkPayloadError, BulkPayloadStore};
use crate::inbox::DriverInput;
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::{
    FLUSH_BYTES, RowRepair, RowStoreError, RowStoreFiles, RowStoreHandle, RowWriter, SstableWriteProgress,
};
use crate::space_reclamation::{Reclaimer, SpaceReclaimInputs};
use crate::status::add_to_counter;

/// How long decided transactions accumulate before they are applied, unless a read is waiting for them.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// Maximum number of decided transactions applied to the row store in one atomic batch.
const BATCH_ITEMS_MAX: usize = 1024;
/// Approximate maximum size of the decided transactions applied to the row store in one atomic batch.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Maximum number of queued tasks while this node copies all rows from a peer. Each task holds one block of
/// copied rows.
const TASKS_MAX: usize = 4;
/// When more than this many bytes are waiting to be applied, the driver is delayed on every batch, in
/// proportion to the excess. This throttles writers without stopping them while a huge transaction is
/// written.
const THROTTLE_THRESHOLD_BYTES: usize = 64 << 20;
/// When more than this many bytes are waiting to be applied, the driver blocks.
const QUEUE_BYTES_MAX: usize = 512 << 20;
/// The throttling delay when the queue is just below [`QUEUE_BYTES_MAX`].
const THROTTLE_DELAY_MAX: Duration = Duration::from_millis(200);
/// A row store that has no worker thread is reopened with one at most this often.
const WORKER_RESUME_INTERVAL: Duration = Duration::from_secs(60);
/// A huge transaction is written at low CPU priority only until this many bytes of later transactions are
/// waiting, so that linearizable reads do not wait for an entire bulk load.
const LOW_PRIORITY_BACKLOG_BYTES: usize = 64 << 20;
/// While a huge transaction is written, waiting reads that it does not affect are released at this interval.
const READ_RELEASE_INTERVAL: Duration = Duration::from_millis(10);
/// Delay before disk space reclamation is retried if this node is not a voting member of the volume.
const RECLAIM_RETRY: Duration = Duration::from_secs(1);
const STALLED_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// One unit of work for the applier thread.
pub(crate) enum ApplyTask {
    /// Apply decided transactions. If the flag is set, also make everything applied so far durable.
    Items(Vec<ChangeFeedItem>, bool),
    /// Start copying all rows from a peer: discard the local rows and set the applied position to this
    /// version vector.
    BeginCopy(VersionVector),
    /// Insert rows copied from a peer.
    CopyRows(Vec<RowVersions>),
    /// Finish copying all rows from a peer at this version vector, make the copy durable and notify the
    /// driver.
    FinishCopy(VersionVector),
    /// Replace rows that differ from those on the majority of storage nodes, and reply with how many were
    /// replaced.
    Repair(Vec<RowRepair>, oneshot::Sender<usize>),
    /// Flush the row store and reply with its files, for a base backup.
    ExportFiles(oneshot::Sender<Result<RowStoreFiles, RowStoreError>>),
    /// Advance the row store to this stage of enabling the purge of deleted rows.
    SetPurgeStage(PurgeStage),
    /// Run the next step of the [`Reclaimer`].
    Reclaim,
}

#[derive(Default)]
struct ApplyQueueState {
    /// Queued maintenance and copy tasks, which run before the transactions in `items`.
    tasks: VecDeque<ApplyTask>,
    items: VecDeque<ChangeFeedItem>,
    bytes: usize,
    /// Total size of the separately stored data of the large transactions in `items`.
    bulk_bytes: usize,
    /// Total size of the separately stored data of the large transactions that are being applied.
    applying_bulk_bytes: usize,
    /// Number of base backups that are waiting for the queue to drain.
    pending_backups: usize,
    /// Whether the queued items must be made durable after they are applied.
    flush: bool,
    skip_delay: bool,
    /// Whether the last task applied transactions, so that more are likely to follow.
    expects_items: bool,
    /// Whether the applier is waiting for [`BATCH_DELAY`], so that new transactions need not wake it.
    is_batching: bool,
    stopped: bool,
    stalled: bool,
}

/// The queue of decided transactions and tasks for the applier thread.
#[derive(Default)]
pub(crate) struct ApplyQueue {
    queue: Mutex<ApplyQueueState>,
    changed: Condvar,
    drained: Condvar,
}

/// Keeps the applier at full speed while a base backup is pending.
pub(crate) struct PendingBackupGuard<'a>(&'a ApplyQueue);

impl Drop for PendingBackupGuard<'_> {
    fn drop(&mut self) {
        self.0.queue.lock().pending_backups -= 1;
    }
}

/// Returns how long the driver is delayed when `bytes` are queued.
fn throttle_delay(bytes: usize) -> Duration {
    let over = bytes.saturating_sub(THROTTLE_THRESHOLD_BYTES) as f64
        / (QUEUE_BYTES_MAX - THROTTLE_THRESHOLD_BYTES) as f64;
    THROTTLE_DELAY_MAX.mul_f64(over.min(1.0))
}

impl ApplyQueue {
    /// Queues decided transactions for the applier thread, blocking the caller if the queue is too large.
    pub(crate) fn push(&self, items: impl Iterator<Item = ChangeFeedItem>) {
        let mut queue = self.queue.lock();
        let until = Instant::now() + throttle_delay(queue.bytes);
        let mut timed_out = false;
        while queue.bytes > THROTTLE_THRESHOLD_BYTES && !queue.stopped && !queue.stalled && !timed_out {
            (queue, timed_out) = match queue.bytes > QUEUE_BYTES_MAX {
                true => (self.drained.wait(queue), false),
                false => self.drained.wait_until(queue, until),
            };
        }
        let was_empty = queue.items.is_empty();
        for item in items {
            queue.bytes += item_bytes(&item);
            queue.bulk_bytes += payload_bytes(&item);
            queue.items.push_back(item);
        }
        if was_empty && !queue.is_batching {
            drop(queue);
            self.changed.notify_one();
        }
    }
    /// Requests that everything queued so far be made durable.
    pub(crate) fn request_flush(&self) {
        self.queue.lock().flush = true;
        self.changed.notify_one();
    }
    /// Queues one step of copying all rows from a peer, blocking while [`TASKS_MAX`] tasks are queued.
    pub(crate) fn push_copy_task(&self, task: ApplyTask) {
        let mut queue = self.queue.lock();
        while queue.tasks.len() >= TASKS_MAX && !queue.stopped {
            queue = self.drained.wait(queue);
        }
        if let ApplyTask::BeginCopy(_) = task {
            // Transactions that were queued before the copy from a peer started must not be applied to the
            // copied rows.
            queue.items.clear();
            (queue.bytes, queue.bulk_bytes, queue.flush) = (0, 0, false);
        }
        queue.tasks.push_back(task);
        self.changed.notify_one();
    }
    /// Skips the batching delay, because a read is waiting.
    pub(crate) fn expedite(&self) {
        self.queue.lock().skip_delay = true;
        self.changed.notify_one();
    }
    /// Disables the batching delay and low-priority writing until the returned guard is dropped.
    pub(crate) fn expedite_for_backup(&self) -> PendingBackupGuard<'_> {
        self.queue.lock().pending_backups += 1;
        self.changed.notify_one();
        PendingBackupGuard(self)
    }
    /// Returns whether a huge transaction may be written at low priority.
    fn allows_low_priority(&self) -> bool {
        let queue = self.queue.lock();
        queue.pending_backups == 0 && queue.bulk_bytes <= LOW_PRIORITY_BACKLOG_BYTES
    }
    /// Returns whether any large transaction has been committed but not yet applied to the row store.
    pub(crate) fn has_bulk_backlog(&self) -> bool {
        let queue = self.queue.lock();
        queue.bulk_bytes > 0 || queue.applying_bulk_bytes > 0
    }
    /// Queues the replacement of incorrect rows. The number of replaced rows is sent to `reply`.
    pub(crate) fn request_repair(&self, fixes: Vec<RowRepair>, reply: oneshot::Sender<usize>) {
        self.queue.lock().tasks.push_back(ApplyTask::Repair(fixes, reply));
        self.changed.notify_one();
    }
    /// Queues a request for the current files of the row store.
    pub(crate) fn request_row_store_files(
        &self,
        reply: oneshot::Sender<Result<RowStoreFiles, RowStoreError>>,
    ) {
        self.queue.lock().tasks.push_back(ApplyTask::ExportFiles(reply));
        self.changed.notify_one();
    }
    /// Queues a change to the row store's stage of purging deleted rows. It runs before any task queued
    /// later.
    pub(crate) fn request_purge_stage(&self, stage: PurgeStage) {
        let mut queue = self.queue.lock();
        if !queue
            .tasks
            .iter()
            .any(|task| matches!(task, ApplyTask::SetPurgeStage(queued) if *queued >= stage))
        {
            queue.tasks.push_back(ApplyTask::SetPurgeStage(stage));
            self.changed.notify_one();
        }
    }
    /// Tells the applier thread to exit once the queue is empty.
    pub(crate) fn stop(&self) {
        self.queue.lock().stopped = true;
        self.changed.notify_one();
        self.drained.notify_all();
    }
    /// Takes all queued items, waiting up to [`STALLED_POLL_INTERVAL`] for some. Returns `None` once the
    /// queue is stopped.
    fn poll_items(&self) -> Option<Vec<ChangeFeedItem>> {
        let mut queue = self.queue.lock();
        if queue.stopped {
            return None;
        }
        if queue.items.is_empty() {
            queue = self.changed.wait_for(queue, STALLED_POLL_INTERVAL).0;
        }
        (queue.bytes, queue.bulk_bytes) = (0, 0);
        Some(std::mem::take(&mut queue.items).into())
    }
    /// Puts items from [`ApplyQueue::poll_items`] back at the front of the queue.
    fn requeue(&self, items: Vec<ChangeFeedItem>) {
        let mut queue = self.queue.lock();
        queue.bytes += items.iter().map(item_bytes).sum::<usize>();
        queue.bulk_bytes += items.iter().map(payload_bytes).sum::<usize>();
        items.into_iter().rev().for_each(|item| queue.items.push_front(item));
    }
    /// Sets whether the row store is unwritable. While it is, pushes do not block. The queue stays bounded
    /// because the storage node accepts no new proposals.
    pub(crate) fn set_stalled(&self, stalled: bool) {
        self.queue.lock().stalled = stalled;
        self.drained.notify_all();
    }
    fn queued_items(&self) -> Vec<ChangeFeedItem> {
        self.queue.lock().items.iter().cloned().collect()
    }
    pub(crate) fn len(&self) -> usize {
        self.queue.lock().items.len()
    }

    /// Waits for the applier thread's next task. Transactions are batched for [`BATCH_DELAY`], unless
    /// `awaited` reports that a read is waiting for them. A requested flush runs after all transactions
    /// queued before it. Returns [`ApplyTask::Reclaim`] once `reclaim_at` has passed, and `None` when the
    /// queue is stopped and empty.
    fn next_task(&self, reclaim_at: Instant, awaited: impl Fn() -> bool) -> Option<ApplyTask> {
        let mut queue = self.queue.lock();
        queue.applying_bulk_bytes = 0;
        if !queue.stopped && reclaim_at <= Instant::now() {
            return Some(ApplyTask::Reclaim);
        }
        let can_delay = |queue: &ApplyQueueState| {
            !queue.skip_delay
                && queue.pending_backups == 0
                && !queue.stopped
                && queue.items.len() < BATCH_ITEMS_MAX
                && !awaited()
        };
        let is_idle =
            |queue: &ApplyQueueState| queue.items.is_empty() && queue.tasks.is_empty() && !queue.flush;
        // Under steady writes, the delay starts before the first transaction arrives. The thread then wakes
        // once per batch instead of twice, and the driver makes no system call to wake it.
        let mut has_delayed = false;
        if std::mem::take(&mut queue.expects_items) && is_idle(&queue) && can_delay(&queue) {
            queue.is_batching = true;
            queue = self.changed.wait_for(queue, BATCH_DELAY).0;
            (queue.is_batching, has_delayed) = (false, !queue.items.is_empty());
        }
        while is_idle(&queue) {
            if queue.stopped {
                return None;
            }
            queue.skip_delay = false;
            if reclaim_at <= Instant::now() {
                return Some(ApplyTask::Reclaim);
            }
            queue = self.changed.wait_until(queue, reclaim_at).0;
        }
        if let Some(task) = queue.tasks.pop_front() {
            drop(queue);
            self.drained.notify_all();
            return Some(task);
        }
        if !has_delayed && can_delay(&queue) {
            // If the wait ends early, either the batch has become urgent or the wake-up is spurious. Applying
            // it early is harmless.
            queue = self.changed.wait_for(queue, BATCH_DELAY).0;
        }
        let mut bytes = 0;
        // Count the separately stored data of large transactions too, because it is read when the batch is
        // applied.
        let mut records = 0;
        let mut items = Vec::new();
        while items.len() < BATCH_ITEMS_MAX
            && bytes + records < BATCH_BYTES_MAX
            && let Some(item) = queue.items.pop_front()
        {
            bytes += item_bytes(&item);
            records += payload_bytes(&item);
            items.push(item);
        }
        (queue.bytes, queue.bulk_bytes, queue.applying_bulk_bytes) =
            (queue.bytes - bytes, queue.bulk_bytes - records, records);
        queue.expects_items = !items.is_empty();
        let flush = queue.items.is_empty() && std::mem::take(&mut queue.flush);
        if queue.items.is_empty() {
            queue.skip_delay = false;
        }
        drop(queue);
        self.drained.notify_all();
        Some(ApplyTask::Items(items, flush))
    }
}

/// Applies queued tasks until the queue is stopped and empty.
///
/// A full disk does not stop the thread. Reads continue from the existing rows, and once there is disk space,
/// the failed writes are repeated.
pub(crate) fn run(
    shared: &StorageContext,
    rows: &RowStoreHandle,
    mut writer: RowWriter,
) -> Result<(), RowStoreError> {
    let (mut reclaimer, mut reclaim_at) = (Reclaimer::default(), Instant::now());
    let mut resume_worker_at = Instant::now();
    writer.allow_index_trees();
    while let Some(batch) = shared.apply_queue.next_task(reclaim_at, || shared.reads.has_waiting_reads()) {
        let mut tries = 0;
        loop {
            let done = match &batch {
                ApplyTask::Items(items, flush) => apply_batch(shared, &mut writer, items, *flush),
                ApplyTask::BeginCopy(base) => writer.begin_copy(base),
                ApplyTask::CopyRows(rows) => writer.insert_copied_rows(rows),
                ApplyTask::FinishCopy(reach) => writer.finish_copy(reach),
                ApplyTask::SetPurgeStage(stage) => writer.advance_purge_stage(*stage),
                ApplyTask::Reclaim => reclaim(shared, &mut reclaimer, &mut writer)
                    .map(|pause| reclaim_at = Instant::now() + pause),
                ApplyTask::Repair(..) | ApplyTask::ExportFiles(_) => Ok(()),
            };
            match done {
                Ok(()) => break,
                Err(error) => {
                    match stall::reopen_after_failure(shared, rows, Some(writer), error, &batch, &mut tries)?
                    {
                        Some(reopened) => writer = reopened,
                        // The unapplied transactions are in the accept log and are replayed at the next start.
                        None => return Ok(()),
                    }
                }
            }
        }
        if matches!(batch, ApplyTask::Reclaim)
            && resume_worker_at <= Instant::now()
            && writer.can_resume_worker()
        {
            resume_worker_at = Instant::now() + WORKER_RESUME_INTERVAL;
            writer = match rows.reopen(Some(writer), true) {
                Ok(reopened) => reopened,
                Err(error) => {
                    match stall::reopen_after_failure(shared, rows, None, error, &batch, &mut tries)? {
                        Some(reopened) => reopened,
                        None => return Ok(()),
                    }
                }
            };
        }
        if !matches!(batch, ApplyTask::Items(..)) {
            // Copying all rows from a peer may have moved the applied position backwards, so tell the reader
            // threads the current one.
            shared.reads.set_applied(writer.applied());
            *shared.applied.lock() = writer.applied().clone();
        }
        match batch {
            ApplyTask::FinishCopy(_) => shared.inbox.push(DriverInput::CopyFinished),
            ApplyTask::Repair(fixes, reply) => match writer.repair(&fixes) {
                // If the scrubber has stopped waiting for the reply, its next pass finds the rows repaired.
                Ok(repaired) => drop(reply.send(repaired)),
                // Without a reply, the scrubber retries. A full disk is detected again by the next write.
                Err(error) => {
                    tracing::error!(error = %error_chain(&error), "failed to repair rows that differ from those on the other storage nodes; the repair will be retried")
                }
            },
            // A full disk needs no handling here, because the next write to the row store detects it again.
            ApplyTask::ExportFiles(reply) => drop(reply.send(writer.capture_files())),
            ApplyTask::SetPurgeStage(_) => {
                tracing::info!(stage = ?writer.purge_stage(), "the cleanup of deleted rows has entered a new stage");
                *shared.purge_stage.lock() = writer.purge_stage();
            }
            ApplyTask::Items(..) | ApplyTask::BeginCopy(_) | ApplyTask::CopyRows(_) | ApplyTask::Reclaim => {}
        }
        if tries > 0 {
            tracing::info!("this storage node can write its data files again");
            shared.set_stall_reason(None);
        }
    }
    match writer.persist() {
        // The unflushed transactions are still in the accept log.
        Err(error) if error.is_disk_full() || error.is_poisoned() => {
            tracing::warn!(error = %error_chain(&error), "failed to flush the data files at shutdown; the write-ahead log will be replayed at the next start");
            Ok(())
        }
        result => result,
    }
}

fn apply_batch(
    shared: &StorageContext,
    writer: &mut RowWriter,
    items: &[ChangeFeedItem],
    flush: bool,
) -> Result<(), RowStoreError> {
    apply_and_release_reads(shared, writer, items)?;
    match flush {
        true => writer.persist()?,
        false => writer.flush_if_due()?,
    }
    publish_durable_position(shared, writer);
    Ok(())
}

fn publish_durable_position(shared: &StorageContext, writer: &RowWriter) {
    if *writer.durable() != *shared.durable.lock() {
        shared.bulk_payloads.mark_durable(writer.durable());
        *shared.durable.lock() = writer.durable().clone();
    }
}

/// Runs one step of disk space reclamation and returns the delay until the next one.
fn reclaim(
    shared: &StorageContext,
    reclaimer: &mut Reclaimer,
    writer: &mut RowWriter,
) -> Result<Duration, RowStoreError> {
    // Skip reclamation if this node is not a voting member: its rows are about to be replaced, or are being
    // compared with those of its peers to form a new volume.
    if !shared.is_member() {
        if !writer.is_compacting()? {
            writer.resume_compaction()?;
            writer.delete_unused_files()?;
        }
        return Ok(RECLAIM_RETRY);
    }
    let headroom = shared.budget.measure();
    let conditions = SpaceReclaimInputs {
        now: Instant::now(),
        low: shared.low.lock().clone(),
        delivered: shared.delivered.lock().clone(),
        free_bytes: headroom.free,
        available_bytes: headroom.available,
        reserve_bytes: headroom.reserve,
        has_shortage: shared.budget.has_shortage(),
    };
    let pause = reclaimer.step(writer, &shared.bulk_payloads, &conditions)?;
    publish_durable_position(shared, writer);
    Ok(pause)
}

/// Returns whether a transaction is too large for the memtable and must be written directly to SSTables.
pub(crate) fn is_huge_transaction(item: &ChangeFeedItem) -> bool {
    payload_bytes(item) > FLUSH_BYTES
}

/// Callbacks that control how a huge transaction shares the CPU with other work.
pub(crate) struct HugeTransactionCpuHooks<'a> {
    /// Called periodically during the write, with the items that are not applied yet.
    pub(crate) on_progress: &'a dyn Fn(&[ChangeFeedItem]),
    /// Returns whether the write may run at low priority.
    pub(crate) allows_low_priority: &'a dyn Fn() -> bool,
}

/// Hooks for a caller that waits for the whole write and has no other work.
pub(crate) const FOREGROUND: HugeTransactionCpuHooks<'static> =
    HugeTransactionCpuHooks { on_progress: &|_: &[ChangeFeedItem]| (), allows_low_priority: &|| false };

/// Applies decided transactions in order: huge ones directly to SSTables, all others to the memtable.
pub(crate) fn apply_items(
    writer: &mut RowWriter,
    records: &BulkPayloadStore,
    items: &[ChangeFeedItem],
    low: &VersionVector,
    hooks: &HugeTransactionCpuHooks<'_>,
) -> Result<(), RowStoreError> {
    let mut remaining = items;
    let has_bulk_payload =
        |item: &ChangeFeedItem| matches!(item, ChangeFeedItem::Commit(txn) if txn.bulk.is_some());
    for items in items.chunk_by(|a, b| !has_bulk_payload(a) && !has_bulk_payload(b)) {
        // A large transaction whose data is stored in its own file is always alone in its group, so checking
        // the first item is enough.
        let huge = is_huge_transaction(&items[0]);
        if let [ChangeFeedItem::Commit(txn)] = items
            && let Some(bulk) = &txn.bulk
            && !writer.applied().sees(txn.id)
        {
            let written = match huge {
                true => write_huge_transaction(writer, records, (txn.id, bulk.record), remaining, hooks),
                false => records.read_writes(bulk.record).map_err(RowStoreError::BulkPayload).and_then(
                    |mut changes| {
                        let mut next_part = || changes.next_batch().map_err(RowStoreError::BulkPayload);
                        writer.stage_bulk_writes(txn.id, &mut next_part, low)
                    },
                ),
            };
            match written {
                // The transaction's data has a valid checksum, so it was already malformed when it was sent,
                // and the other storage nodes have the same bytes.
                Err(RowStoreError::BulkPayload(BulkPayloadError::Decode { .. })) => {
                    writer.quarantine().add_unstorable_write(txn.id, &Key::new())
                }
                written => written?,
            }
        }
        writer.apply(items, low);
        remaining = &remaining[items.len()..];
        if huge {
            // Flush now, so that a restart does not write the huge transaction again.
            writer.persist()?;
        }
    }
    Ok(())
}

/// Writes a huge transaction, which takes seconds of CPU time. Unless it is urgent, it runs at a lower
/// priority than votes, heartbeats and reads.
fn write_huge_transaction(
    writer: &mut RowWriter,
    records: &BulkPayloadStore,
    (txn, record): (TxnId, BulkPayloadId),
    remaining: &[ChangeFeedItem],
    hooks: &HugeTransactionCpuHooks<'_>,
) -> Result<(), RowStoreError> {
    let begin = || {
        run_in_background(remaining, hooks, || {
            records.read_writes(record).map_err(RowStoreError::BulkPayload)
        })
    };
    let (mut changes, mut last) = (begin()?, Key::new());
    loop {
        let mut next_part = || changes.next_batch().map_err(RowStoreError::BulkPayload);
        match run_in_background(remaining, hooks, || {
            writer.write_to_sstables(txn, &mut last, &mut next_part)
        })? {
            SstableWriteProgress::Partial => {}
            SstableWriteProgress::Complete => return Ok(()),
            SstableWriteProgress::Restart => (changes, last) = (begin()?, Key::new()),
        }
    }
}

/// Runs `work` on a separate thread, at low priority if the hooks allow it, and waits for the result.
fn run_in_background<T: Send>(
    remaining: &[ChangeFeedItem],
    hooks: &HugeTransactionCpuHooks<'_>,
    work: impl FnOnce() -> T + Send,
) -> T {
    let low_priority = (hooks.allows_low_priority)();
    // The channel closes when the work is finished.
    let (open, works) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let work = move || {
            if low_priority && let Err(error) = node_os::thread::lower_priority() {
                tracing::debug!(%error, "cannot lower the thread priority; writing a huge transaction at normal priority");
            }
            let done = work();
            drop(open);
            done
        };
        let working = thread::Builder::new().name("huge rows".to_owned()).spawn_scoped(scope, work);
        let working = working.expect("failed to spawn a thread");
        while works.recv_timeout(READ_RELEASE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            (hooks.on_progress)(remaining);
        }
        working.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Applies decided transactions to the row store and unblocks the reads that were waiting for them.
fn apply_and_release_reads(
    shared: &StorageContext,
    writer: &mut RowWriter,
    items: &[ChangeFeedItem],
) -> Result<(), RowStoreError> {
    let low = shared.low.lock().clone();
    // Spend at most a tenth of the time on finding and unblocking reads that the unapplied transactions do
    // not affect.
    let next = Cell::new(Instant::now());
    let on_progress = |remaining: &[ChangeFeedItem]| {
        let begin = Instant::now();
        if begin >= next.get() {
            let done = &items[..items.len() - remaining.len()];
            shared.reads.unblock_unaffected_reads(done, || {
                remaining.iter().cloned().chain(shared.apply_queue.queued_items()).collect()
            });
            next.set(begin + begin.elapsed() * 10);
        }
    };
    let hooks = HugeTransactionCpuHooks {
        on_progress: &on_progress,
        allows_low_priority: &|| shared.apply_queue.allows_low_priority(),
    };
    apply_items(writer, &shared.bulk_payloads, items, &low, &hooks)?;
    if *writer.applied() != *shared.applied.lock() {
        shared.reads.set_applied(writer.applied());
        *shared.applied.lock() = writer.applied().clone();
        let txns = items.iter().filter(|item| matches!(item, ChangeFeedItem::Commit(_))).count();
        add_to_counter(&shared.counters.rows_transactions, txns as u64);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_core::ids::{Epoch, Seq, StreamPosition, TxnId, WriterSlot};
    use node_core::txn::{Txn, Write};

    use super::*;

    #[test]
    fn items_queued_before_a_full_copy_are_discarded() {
        let queue = ApplyQueue::default();
        let to = StreamPosition { epoch: Epoch(1), seq: Seq(1) };
        queue.push([ChangeFeedItem::Advance { writer_slot: WriterSlot(0), to }].into_iter());
        queue.push_copy_task(ApplyTask::BeginCopy(VersionVector::new()));
        let later = Instant::now() + Duration::from_secs(3600);
        assert!(matches!(queue.next_task(later, || true), Some(ApplyTask::BeginCopy(_))));
        queue.stop();
        assert!(queue.next_task(later, || true).is_none());
    }

    #[test]
    fn writers_are_throttled_but_not_blocked_by_a_huge_transaction() {
        let queue = ApplyQueue::default();
        let item = |seq, bytes| {
            let value = Some(vec![0; bytes].into());
            let writes = vec![Write { key: "k".into(), base: None, value }];
            let id = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(seq) };
            let (deps, checks) = (VersionVector::new(), Vec::new());
            ChangeFeedItem::Commit(Arc::new(Txn { id, deps, writes, checks, bulk: None }))
        };
        queue.push([item(1, 2 * THROTTLE_THRESHOLD_BYTES)].into_iter());
        // No applier thread drains the queue in this test.
        queue.push([item(2, 1)].into_iter());
        assert_eq!(queue.len(), 2);
    }
}
