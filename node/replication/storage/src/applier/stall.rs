//! Keeps a storage node readable while its row store cannot be written, and repeats the write once there is space.

use std::time::{Duration, Instant};

use node_core::wire::ChangeFeedItem;

use super::{ApplyTask, apply_and_release_reads, is_huge_transaction};
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::{RowStoreError, RowStoreHandle, RowWriter};
use crate::status::add_to_counter;

/// A failed write is repeated only once this fraction of the reserve is free. A `DROP` leaves more than that.
const RETRY_RESERVE_DIVISOR: u64 = 16;
/// How many times the row store is reopened after an unexplained write failure, with disk space available,
/// before the node exits.
const REOPEN_TRIES_MAX: u32 = 3;
/// Delay between attempts. The longer one applies while the claims exceed the free space. They are only estimates, so
/// the write may still succeed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const UNLIKELY_RETRY_PAUSE: Duration = Duration::from_secs(20);

fn has_space(shared: &StorageContext) -> bool {
    let headroom = shared.budget.measure();
    headroom.free > headroom.reserve / RETRY_RESERVE_DIVISOR
}

/// Reopens the row store after a failed write, which deletes the unfinished files, and waits for disk space. Returns
/// `None` if the node stops first. Returns the write error if it was not caused by a full disk, or if it persists
/// although there is space.
pub(super) fn reopen_after_failure(
    shared: &StorageContext,
    rows: &RowStoreHandle,
    mut writer: Option<RowWriter>,
    mut error: RowStoreError,
    batch: &ApplyTask,
    tries: &mut u32,
) -> Result<Option<RowWriter>, RowStoreError> {
    loop {
        *tries += 1;
        // A failed background write does not report its cause, so assume that the disk was full.
        let is_out_of_space =
            error.is_disk_full() || error.is_poisoned() && (!has_space(shared) || *tries <= REOPEN_TRIES_MAX);
        if !is_out_of_space {
            return Err(error);
        }
        let reason = shared.disk_full_message();
        tracing::error!(error = %error_chain(&error), %reason, "this storage node cannot write its data files and is waiting for free disk space");
        shared.set_stall_reason(Some(reason));
        match rows.reopen(writer.take(), false) {
            Ok(reopened) => {
                let (had, found) = (shared.applied.lock().clone(), reopened.applied().clone());
                // Starting to copy all rows from a peer discards the applied position.
                if !matches!(batch, ApplyTask::BeginCopy(_)) && !found.covers(&had) {
                    return Err(RowStoreError::Regressed { had: Box::new(had), found: Box::new(found) });
                }
                add_to_counter(&shared.counters.rows_reopened, 1);
                writer = Some(reopened);
            }
            Err(reopen_error) => error = reopen_error,
        }
        // Retry immediately the first time, because the unfinished files may have been all that was in the way.
        let pause = if *tries == 1 { Duration::ZERO } else { RETRY_PAUSE };
        if !wait_for_space(shared, writer.as_mut(), batch, pause)? {
            return Ok(None);
        }
        if writer.is_some() {
            return Ok(writer);
        }
    }
}

/// Serves reads until the failed write is worth repeating. Returns false if the node stops first.
fn wait_for_space(
    shared: &StorageContext,
    mut writer: Option<&mut RowWriter>,
    batch: &ApplyTask,
    pause: Duration,
) -> Result<bool, RowStoreError> {
    // Later transactions cannot be applied before a huge one, or to rows that are about to be discarded.
    let (mut unapplied, must_hold_items): (Vec<ChangeFeedItem>, bool) = match batch {
        ApplyTask::Items(items, _) if items.iter().any(is_huge_transaction) => (items.clone(), true),
        _ => (Vec::new(), false),
    };
    let (failed_items, began) = (unapplied.len(), Instant::now());
    let is_retry_due = || {
        let is_likely = shared.budget.measure().available_to_commits > 0;
        has_space(shared) && began.elapsed() >= if is_likely { pause } else { UNLIKELY_RETRY_PAUSE }
    };
    while !is_retry_due() {
        let Some(items) = shared.apply_queue.poll_items() else { return Ok(false) };
        unapplied.extend(items);
        let Some(writer) = writer.as_mut().filter(|_| !matches!(batch, ApplyTask::BeginCopy(_))) else {
            continue;
        };
        if !must_hold_items {
            // Keep applying to the memtable, up to the first huge transaction, so that reads see new commits.
            let small = unapplied.iter().position(is_huge_transaction).unwrap_or(unapplied.len());
            apply_and_release_reads(shared, writer, &unapplied[..small])?;
            unapplied.drain(..small);
        }
        shared.reads.unblock_unaffected_reads(&[], || unapplied.clone());
        let delivered = shared.delivered.lock().clone();
        shared.bulk_payloads.delete_delivered_payloads(&delivered, 0, Duration::ZERO);
    }
    shared.apply_queue.requeue(unapplied.split_off(failed_items));
    Ok(true)
}
