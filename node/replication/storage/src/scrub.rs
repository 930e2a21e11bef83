//! Background scrubbing: continuously and slowly checks the disk for silent corruption, and repairs it.
//!
//! A pass has three stages:
//!
//! 1. *log*: verifies the checksum of every batch in the accept log. The acceptor holds the same state in
//!    memory, so a damaged segment is replaced by a checkpoint in a new one.
//! 2. *tables*: verifies the checksum of every SSTable. A mismatch means that the rows must be rebuilt from a
//!    peer ([`crate::damage`]).
//! 3. *rows*: compares key ranges with the peers at the same version vector. A node that differs from the
//!    majority of at least three nodes copies the majority's rows. Each node repairs only itself, in its own
//!    pass.
//!
//! Files are read bypassing the page cache. A pass is rate-limited, and pauses while the storage node is
//! busy. fjall's journal is not checked: its content is also in memory and, until it is flushed, mostly in
//! the accept log.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use node_core::ids::StorageId;
use node_core::wire::Reply;
use node_locks::Mutex;
use tokio::sync::mpsc;

use crate::node_context::StorageContext;
use crate::status::add_to_counter;

pub(crate) mod compare;
mod files;

/// A node with data is scrubbed soon after it starts, so that frequent restarts cannot prevent scrubbing.
const DELAY_AFTER_RESTART: Duration = Duration::from_secs(60);
/// Size of each file read, and the unit of rate limiting.
const READ_BYTES: usize = 1 << 20;
/// A scrub pass pauses while more requests than this are queued for the driver.
const BUSY_REQUESTS: usize = 1_000;
/// A scrub pass pauses while more decided transactions than this are waiting to be applied to the row store.
const BUSY_ROWS: usize = 10_000;
/// How often a paused scrub pass checks whether it may continue.
const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum pause before each read, so that a permanently busy node is still scrubbed.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Schedule and rate limit of scrubbing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubConfig {
    /// Delay from startup to the first scrub pass, instead of the default.
    pub initial_delay: Option<Duration>,
    /// Delay from the end of one scrub pass to the start of the next.
    pub period: Duration,
    /// Maximum read rate.
    pub bytes_per_second: u64,
}

impl Default for ScrubConfig {
    fn default() -> ScrubConfig {
        ScrubConfig { initial_delay: None, period: Duration::from_secs(6 * 3600), bytes_per_second: 8 << 20 }
    }
}

impl ScrubConfig {
    /// An empty disk needs no check, so it counts as having just been scrubbed.
    fn first_delay(&self, is_disk_empty: bool) -> Duration {
        self.initial_delay.unwrap_or(if is_disk_empty { self.period } else { DELAY_AFTER_RESTART })
    }
}

/// The progress and latest finding of scrubbing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubStatus {
    /// The stage of the running pass: `log`, `tables` or `rows`.
    pub stage: Option<&'static str>,
    /// A human-readable description of the most recent problem found.
    pub last_finding: Option<String>,
}

/// The scrubbing state that is shared with other tasks.
#[derive(Default)]
pub(crate) struct ScrubState {
    status: Mutex<ScrubStatus>,
    /// Receives the peers' digest replies while a comparison is waiting for them.
    reply_sender: Mutex<Option<mpsc::UnboundedSender<(StorageId, Reply)>>>,
}

impl ScrubState {
    pub(crate) fn status(&self) -> ScrubStatus {
        self.status.lock().clone()
    }
    fn record_finding(&self, finding: String, kind: &AtomicU64) {
        self.status.lock().last_finding = Some(finding);
        add_to_counter(kind, 1);
    }
    /// Removes the replies with key range hashes from a peer's `replies` and forwards them to the running
    /// scrub pass.
    pub(crate) fn route_digest_replies(&self, peer: StorageId, replies: &mut Vec<Reply>) {
        if !replies.iter().any(|reply| matches!(reply, Reply::DigestIs { .. })) {
            return;
        }
        let reply_sender = self.reply_sender.lock().clone();
        for reply in replies.extract_if(.., |reply| matches!(reply, Reply::DigestIs { .. })) {
            if let Some(reply_sender) = &reply_sender {
                // The scrub pass may have stopped waiting for this reply.
                let _ = reply_sender.send((peer, reply));
            }
        }
    }
}

/// Runs scrub passes until the task is dropped.
pub(crate) async fn run_scrubber(shared: Arc<StorageContext>, is_disk_empty: bool) {
    tokio::time::sleep(shared.config.scrub.first_delay(is_disk_empty)).await;
    loop {
        if !shared.is_member() {
            // Postpone scrubbing while this node is not a member of the volume: its data is about to be
            // replaced, and damage that is already known should not be reported again.
            tokio::time::sleep(shared.config.scrub.first_delay(false).max(PAUSE_POLL_INTERVAL)).await;
            continue;
        }
        let stage = |stage| shared.scrub.status.lock().stage = stage;
        let before = shared.counters.now();
        let started = Instant::now();
        let mut throttle = ScrubThrottle::new(&shared);
        stage(Some("log"));
        files::scrub_log(&shared, &mut throttle).await;
        stage(Some("tables"));
        files::scrub_sstables(&shared, &mut throttle).await;
        stage(Some("rows"));
        compare::scrub_rows(&shared, &mut throttle).await;
        stage(None);
        add_to_counter(&shared.counters.scrub_passes, 1);
        let after = shared.counters.now();
        tracing::info!(
            seconds = started.elapsed().as_secs(),
            bytes = after.scrub_bytes - before.scrub_bytes,
            log_damaged = after.scrub_log_damaged - before.scrub_log_damaged,
            tables_damaged = after.scrub_tables_damaged - before.scrub_tables_damaged,
            ranges = after.scrub_ranges - before.scrub_ranges,
            ranges_skipped = after.scrub_ranges_skipped - before.scrub_ranges_skipped,
            ranges_wrong = after.scrub_ranges_wrong - before.scrub_ranges_wrong,
            rows_repaired = after.scrub_rows_repaired - before.scrub_rows_repaired,
            "the background integrity check has finished a pass"
        );
        tokio::time::sleep(shared.config.scrub.period).await;
    }
}

/// Limits the read rate of a scrub pass and pauses it while the node is busy.
struct ScrubThrottle {
    shared: Arc<StorageContext>,
    /// The time at which the rate limit allows the next read.
    next_read_at: Instant,
}

impl ScrubThrottle {
    fn new(shared: &Arc<StorageContext>) -> ScrubThrottle {
        ScrubThrottle { shared: shared.clone(), next_read_at: Instant::now() }
    }
    /// Charges `bytes` to the scrub rate limit and waits as long as the limit requires. The bytes are
    /// multiplied by `nodes`, the number of storage nodes, because each peer's scrub pass makes this node
    /// read the same data.
    async fn wait_for_budget(&mut self, bytes: usize, nodes: usize) {
        add_to_counter(&self.shared.counters.scrub_bytes, bytes as u64);
        let rate = self.shared.config.scrub.bytes_per_second.max(1);
        // Unused read budget does not accumulate, so there is no burst of reads after a pause.
        let delay = Duration::from_secs_f64((bytes * nodes) as f64 / rate as f64);
        self.next_read_at = self.next_read_at.max(Instant::now()) + delay;
        tokio::time::sleep_until(self.next_read_at.into()).await;
        let end = Instant::now() + PAUSE_MAX;
        let busy = || self.shared.inbox.len() > BUSY_REQUESTS || self.shared.apply_queue.len() > BUSY_ROWS;
        while busy() && Instant::now() < end {
            tokio::time::sleep(PAUSE_POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_disk_waits_for_a_period_unless_a_delay_is_set() {
        let delays =
            |config: ScrubConfig| [true, false].map(|is_empty| config.first_delay(is_empty).as_secs());
        assert_eq!(delays(ScrubConfig::default()), [6 * 3600, 60]);
        assert_eq!(
            delays(ScrubConfig { initial_delay: Some(Duration::from_secs(5)), ..ScrubConfig::default() }),
            [5, 5]
        );
    }
}
