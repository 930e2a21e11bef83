//! Scrubbing of files: rereads accept log segments and SSTables and verifies their checksums.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::oneshot;
use xxhash_rust::xxh3::Xxh3Default;

use super::{READ_BYTES, ScrubThrottle};
use crate::accept_log::{Segment, find_damage};
use crate::damage;
use crate::inbox::DriverInput;
use crate::node_context::StorageContext;

/// Number of times a file must fail verification before it is reported as damaged.
const READ_ATTEMPTS: usize = 2;

/// Reads a file up to `end` in throttled blocks on blocking threads. Returns false if the file no longer
/// exists.
async fn read_throttled(
    path: &Path,
    end: u64,
    throttle: &mut ScrubThrottle,
    mut consume: impl FnMut(&[u8]),
) -> io::Result<bool> {
    let open = {
        let path = path.to_owned();
        move || File::open(path).inspect(node_os::file::bypass_page_cache)
    };
    let file = match run_blocking(open).await {
        Ok(file) => Arc::new(file),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut at = 0;
    loop {
        let length = (end - at).min(READ_BYTES as u64);
        let file = file.clone();
        let block = run_blocking(move || {
            let mut block = Vec::with_capacity(length as usize);
            // This task is the handle's only user, so the file position tracks the progress.
            (&*file).take(length).read_to_end(&mut block)?;
            Ok(block)
        });
        let block = block.await?;
        if block.is_empty() {
            return Ok(true);
        }
        at += block.len() as u64;
        consume(&block);
        throttle.wait_for_budget(block.len(), 1).await;
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(io::Error::other(error)),
    }
}

// ---- the accept log ----

/// Verifies every live segment of the accept log, and has damaged ones replaced.
pub(super) async fn scrub_log(shared: &Arc<StorageContext>, throttle: &mut ScrubThrottle) {
    let (answer, segments) = oneshot::channel();
    shared.inbox.push(DriverInput::ListLogSegments(answer));
    // The driver does not reply if the node is stopping.
    let Ok(segments) = segments.await else { return };
    for segment in segments {
        match find_segment_damage(&segment, throttle).await {
            Ok(None) => {}
            Ok(Some(at)) => {
                let path = segment.path.display();
                let finding =
                    format!("{path} is damaged at byte {at}; no data is lost, because it is also in memory");
                let (answer, replaced) = oneshot::channel();
                shared.inbox.push(DriverInput::LogDamaged { generation: segment.generation, reply: answer });
                // A reply of `false` means that the segment is no longer part of the accept log. Its file may
                // have been reused while it was read, so the mismatch is not damage.
                if replaced.await == Ok(true) {
                    tracing::error!(%finding, "found a damaged write-ahead log file; rewriting its contents from memory");
                    shared.scrub.record_finding(finding, &shared.counters.scrub_log_damaged);
                }
            }
            Err(error) => {
                tracing::warn!(path = %segment.path.display(), %error, "the background integrity check failed to read a write-ahead log file");
            }
        }
    }
}

/// Returns the offset of the first damage in a segment, if there is any.
async fn find_segment_damage(segment: &Segment, throttle: &mut ScrubThrottle) -> io::Result<Option<usize>> {
    let mut damaged = None;
    for _ in 0..READ_ATTEMPTS {
        let mut data = Vec::new();
        let read =
            read_throttled(&segment.path, segment.end, throttle, |block| data.extend_from_slice(block));
        if !read.await? {
            return Ok(None);
        }
        damaged = find_damage(&data, segment);
        if damaged.is_none() {
            break;
        }
    }
    Ok(damaged)
}

// ---- SSTables ----

/// Verifies every SSTable, and stops the node if one is damaged.
pub(super) async fn scrub_sstables(shared: &Arc<StorageContext>, throttle: &mut ScrubThrottle) {
    let Some(sstables) = list_sstables(shared).await else { return };
    for (path, checksum) in sstables {
        let wrong = has_wrong_checksum(&path, checksum, throttle).await.unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "the background integrity check failed to read a data file");
            false
        });
        if wrong
            && list_sstables(shared)
                .await
                .is_some_and(|sstables| sstables.contains(&(path.clone(), checksum)))
        {
            let finding = format!("the checksum of {} is wrong", path.display());
            shared.scrub.record_finding(finding.clone(), &shared.counters.scrub_tables_damaged);
            return damage::mark_damaged_and_stop(shared, finding);
        }
    }
}

async fn list_sstables(shared: &Arc<StorageContext>) -> Option<Vec<(PathBuf, u128)>> {
    shared.reads.execute(|rows| rows.read(|store| Ok(store.sstable_files()))).await?.ok()
}

/// Returns whether a file's checksum differs from the expected one.
async fn has_wrong_checksum(path: &Path, checksum: u128, throttle: &mut ScrubThrottle) -> io::Result<bool> {
    for _ in 0..READ_ATTEMPTS {
        let mut hasher = Xxh3Default::new();
        let read = read_throttled(path, u64::MAX, throttle, |block| hasher.update(block));
        // A missing file has been removed by a compaction.
        if !read.await? || hasher.digest128() == checksum {
            return Ok(false);
        }
    }
    Ok(true)
}
