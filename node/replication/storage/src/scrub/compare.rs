//! Compares key ranges with the peers, and repairs local rows that differ from the majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::ids::{Key, StorageId};
use node_core::wire::{Reply, Request, RowBlock, RowVersion, RowVersions};
use tokio::sync::{mpsc, oneshot};

use super::ScrubThrottle;
use crate::connection::Connection;
use crate::damage;
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::{RangeDigest, RowRepair, RowStoreError, RowStoreHandle, digest, row_bytes};
use crate::status::add_to_counter;

/// Approximate size of one compared range.
const RANGE_BYTES: u32 = 256 << 10;
/// Maximum bytes that a peer reads to hash one key range. If the peer has more data in the range, its rows
/// count as different.
const REPLY_BYTES_MAX: usize = 1 << 20;
/// Maximum wait for the peers' replies.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of attempts to compare each key range, because rows may change during a comparison.
const ATTEMPTS_MAX: usize = 5;
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Minimum number of storage nodes, including this one, that must supply a hash for the comparison of a key
/// range to be valid.
const DIGESTS_MIN: usize = 3;
/// After comparing a range, the pass sleeps for this multiple of the time taken. Comparison is CPU-bound, so
/// this backs off when the CPU is contended.
const COOLDOWN_FACTOR: u32 = 30;
/// Upper limit on the comparison time from which the pause after each range is computed. Any time beyond it
/// was spent waiting for replies.
const WORK_MAX: Duration = Duration::from_millis(100);
/// Maximum number of rows repaired individually in one pass. Beyond that, the whole row store is rebuilt.
const REPAIRS_MAX: usize = 1_000;

pub(super) async fn scrub_rows(shared: &Arc<StorageContext>, throttle: &mut ScrubThrottle) {
    let mut pass = PeerRowComparer { shared: shared.clone(), next_id: 0, repaired: 0 };
    let mut start = Bytes::new();
    while !shared.stop.is_cancelled() {
        let mut checked = RangeComparisonOutcome::Inconclusive(None);
        let mut repairs = 0;
        for _ in 0..ATTEMPTS_MAX {
            let began = Instant::now();
            checked = pass.compare_range(&start).await;
            let took = began.elapsed().min(WORK_MAX);
            // Every attempt counts against the rate limit, because under heavy writes most ranges need
            // several.
            let bytes = if let RangeComparisonOutcome::Compared(bytes, _) = &checked {
                *bytes
            } else {
                RANGE_BYTES as usize
            };
            throttle.wait_for_budget(bytes, shared.config.peers.len()).await;
            tokio::time::sleep(COOLDOWN_FACTOR * took).await;
            match &checked {
                RangeComparisonOutcome::Repaired(_) => repairs += 1,
                RangeComparisonOutcome::Inconclusive(_) => tokio::time::sleep(RETRY_DELAY).await,
                RangeComparisonOutcome::Compared(..) | RangeComparisonOutcome::Aborted => break,
            }
        }
        if repairs == ATTEMPTS_MAX {
            let reason = format!(
                "the rows starting at {start:?} still differ from those on most storage nodes after repeated repairs"
            );
            return damage::mark_damaged_and_stop(shared, reason);
        }
        let end = match checked {
            RangeComparisonOutcome::Aborted => return,
            RangeComparisonOutcome::Compared(_, end) => end,
            RangeComparisonOutcome::Inconclusive(end) | RangeComparisonOutcome::Repaired(end) => {
                add_to_counter(&shared.counters.scrub_ranges_skipped, 1);
                end
            }
        };
        add_to_counter(&shared.counters.scrub_ranges, 1);
        match end {
            Some(end) => start = end,
            None => return,
        }
    }
}

/// The result of comparing one range, with the start key of the next range.
enum RangeComparisonOutcome {
    /// The range was compared. Holds the size of its local rows in bytes.
    Compared(usize, Option<Key>),
    /// The range differed and was repaired, so it must be compared again.
    Repaired(Option<Key>),
    /// The range could not be compared in this attempt.
    Inconclusive(Option<Key>),
    /// The scrub pass must stop.
    Aborted,
}

struct PeerRowComparer {
    shared: Arc<StorageContext>,
    next_id: u64,
    repaired: usize,
}

type DigestReply = (Option<RangeDigest>, Vec<RowVersions>);

impl PeerRowComparer {
    /// Compares the range that begins at `start`, and repairs it locally if necessary.
    async fn compare_range(&mut self, start: &Key) -> RangeComparisonOutcome {
        if !self.shared.is_member() {
            return RangeComparisonOutcome::Aborted;
        }
        let start = start.clone();
        let read =
            move |rows: &RowStoreHandle| rows.read(|store| store.read_block_to_compare(&start, RANGE_BYTES));
        let local = match self.shared.reads.execute(read).await {
            Some(Ok(local)) => local,
            // The row store is damaged or temporarily closed.
            Some(Err(error)) => {
                damage::stop_if_damaged(&self.shared, &error);
                return RangeComparisonOutcome::Aborted;
            }
            None => return RangeComparisonOutcome::Aborted,
        };
        let local_rows = local.rows.to_vec();
        let (start, end, local_digest) = (&local.start.clone(), local.end.clone(), digest(&local_rows));
        let bytes = local_rows.iter().map(row_bytes).sum();
        let replies = self.query_peers(start, &local, None).await;
        let mut votes: BTreeMap<RangeDigest, usize> = BTreeMap::from([(local_digest, 1)]);
        for digest in replies.values().filter_map(|(digest, _)| *digest) {
            *votes.entry(digest).or_default() += 1;
        }
        let total: usize = votes.values().sum();
        if total < DIGESTS_MIN {
            return RangeComparisonOutcome::Inconclusive(end);
        }
        let majority = votes.iter().find(|(_, count)| **count * 2 > total).map(|(digest, _)| *digest);
        match majority {
            Some(majority) if majority == local_digest => {
                self.report_diverged_peers(start, &replies, majority);
                RangeComparisonOutcome::Compared(bytes, end)
            }
            Some(majority) => {
                let peer = replies.iter().find(|(_, (digest, _))| *digest == Some(majority));
                let Some((peer, _)) = peer else { return RangeComparisonOutcome::Inconclusive(end) };
                self.repair_range(start, local, majority, *peer).await
            }
            None => {
                let finding = format!(
                    "{total} storage nodes disagree about the rows starting at {start:?}, and no version has a majority"
                );
                tracing::error!(%finding, "rows differ between the storage nodes and cannot be repaired, because no version has a majority");
                self.shared.scrub.record_finding(finding, &self.shared.counters.scrub_ranges_undecided);
                RangeComparisonOutcome::Compared(bytes, end)
            }
        }
    }

    fn report_diverged_peers(
        &self,
        start: &Key,
        replies: &BTreeMap<StorageId, DigestReply>,
        majority: RangeDigest,
    ) {
        for (peer, _) in replies.iter().filter(|(_, (digest, _))| digest.is_some_and(|it| it != majority)) {
            let finding = format!(
                "storage node {} differs from the majority in the rows starting at {start:?}",
                peer.0
            );
            tracing::warn!(%finding, "another storage node's rows differ from those on most storage nodes; that node will repair them in its own integrity check");
            self.shared.scrub.record_finding(finding, &self.shared.counters.scrub_ranges_wrong_elsewhere);
        }
    }

    /// Replaces the local rows of a range with the majority's, fetched from `peer`.
    async fn repair_range(
        &mut self,
        start: &Key,
        local: RowBlock,
        majority: RangeDigest,
        peer: StorageId,
    ) -> RangeComparisonOutcome {
        let end = local.end.clone();
        let peer_rows = self.query_peers(start, &local, Some(peer)).await.remove(&peer);
        let Some((_, peer_rows)) = peer_rows.filter(|(_, rows)| digest(rows) == majority) else {
            return RangeComparisonOutcome::Inconclusive(end);
        };
        let local_rows = local.rows.to_vec();
        let mut fixes = diff_rows(&local_rows, &peer_rows);
        // Skip quarantined rows, which are known to be missing and cannot be stored.
        fixes.retain(|fix| !self.shared.quarantine.has_failed(&fix.key));
        if fixes.is_empty() {
            return RangeComparisonOutcome::Compared(local_rows.iter().map(row_bytes).sum(), end);
        }
        let wrong = fixes.len();
        let finding = format!(
            "{wrong} rows starting at {start:?} differ from the majority of storage nodes: {}",
            format_keys(&fixes)
        );
        tracing::error!(%finding, peer = peer.0, "this storage node's rows differ from those on most storage nodes; repairing them from another node");
        self.shared.scrub.record_finding(finding.clone(), &self.shared.counters.scrub_ranges_wrong);
        self.repaired += wrong;
        if self.repaired > REPAIRS_MAX {
            damage::mark_damaged_and_stop(
                &self.shared,
                format!("too many rows differ from those on most storage nodes; last finding: {finding}"),
            );
            return RangeComparisonOutcome::Aborted;
        }
        let (reply, repaired) = oneshot::channel();
        self.shared.apply_queue.request_repair(fixes, reply);
        match repaired.await {
            Ok(repaired) => {
                add_to_counter(&self.shared.counters.scrub_rows_repaired, repaired as u64);
                RangeComparisonOutcome::Repaired(end)
            }
            Err(_) => RangeComparisonOutcome::Aborted,
        }
    }

    /// Requests the hash of a key range from all peers, or the range's rows from the one peer that `rows_of`
    /// names. Waits for all replies or the timeout.
    async fn query_peers(
        &mut self,
        start: &Key,
        range: &RowBlock,
        rows_of: Option<StorageId>,
    ) -> BTreeMap<StorageId, DigestReply> {
        let (sender, mut replies) = mpsc::unbounded_channel();
        *self.shared.scrub.reply_sender.lock() = Some(sender);
        self.next_id += 1;
        let id = self.next_id;
        let (start, end, at) = (start.clone(), range.end.clone(), range.at.clone());
        let rows = rows_of.is_some();
        let digest_request = match range.purged {
            true => Request::LiveDigest { id, start, end, at, rows },
            false => Request::Digest { id, start, end, at, rows },
        };
        let mut request_count = 0;
        for (number, peer) in (0u8..).zip(&self.shared.peers) {
            if rows_of.is_none_or(|only| only == StorageId(number))
                && peer.lock().as_ref().is_some_and(|peer| peer.send(&digest_request).is_ok())
            {
                request_count += 1;
            }
        }
        let mut found = BTreeMap::new();
        let all = async {
            while found.len() < request_count
                && let Some((peer, reply)) = replies.recv().await
            {
                if let Reply::DigestIs { id: of, digest, rows } = reply
                    && of == id
                {
                    found.insert(peer, (digest, rows));
                }
            }
        };
        // Peers that reply too late are not counted.
        drop(tokio::time::timeout(REPLY_TIMEOUT, all).await);
        *self.shared.scrub.reply_sender.lock() = None;
        found
    }
}

/// Returns the repairs that turn the rows `found` into `expected`.
fn diff_rows(found: &[RowVersions], expected: &[RowVersions]) -> Vec<RowRepair> {
    let mut both: BTreeMap<&Key, (Option<&RowVersion>, Option<&RowVersion>)> = BTreeMap::new();
    for row in found {
        both.entry(&row.key).or_default().0 = row.versions.first();
    }
    for row in expected {
        both.entry(&row.key).or_default().1 = row.versions.first();
    }
    let wrong = both.into_iter().filter(|(_, (found, expected))| found != expected);
    wrong
        .map(|(key, (found, expected))| RowRepair {
            key: key.clone(),
            found: found.cloned(),
            expected: expected.cloned(),
        })
        .collect()
}

fn format_keys(fixes: &[RowRepair]) -> String {
    let first: Vec<String> = fixes.iter().take(3).map(|fix| format!("{:?}", fix.key)).collect();
    let more = if fixes.len() > first.len() { ", …" } else { "" };
    format!("{}{more}", first.join(", "))
}

/// Replies to a peer's request for the digest, and optionally the rows, of a range at a version vector.
pub(crate) fn handle_digest_request(
    shared: &StorageContext,
    rows: &RowStoreHandle,
    connection: &Connection,
    digest_request: &Request,
) {
    let (Request::Digest { id, start, end, at, rows: include_rows }
    | Request::LiveDigest { id, start, end, at, rows: include_rows }) = digest_request
    else {
        panic!("expected a Digest or LiveDigest request");
    };
    let live = matches!(digest_request, Request::LiveDigest { .. });
    let found = match rows.read(|store| store.read_range_at(start, end.as_ref(), at, REPLY_BYTES_MAX, live)) {
        Ok(found) => found,
        Err(RowStoreError::Closed { .. }) => return,
        Err(error) if error.is_corruption() => {
            return damage::mark_damaged_and_stop(shared, error_chain(&error));
        }
        Err(error) => {
            return tracing::error!(error = %error_chain(&error), "failed to read rows to compare them with another storage node's rows");
        }
    };
    let digest = found.as_deref().map(digest);
    let reply =
        Reply::DigestIs { id: *id, digest, rows: found.filter(|_| *include_rows).unwrap_or_default() };
    let _ = connection.sender.send_bulk(&reply);
}
