//! Decides which feed items and time index entries are appended to the archive next.
//!
//! Invariants:
//! - Items are recorded in an order in which they can be applied, whichever storage nodes sent them.
//! - A time index entry follows all transactions that it covers.
//! - The version vector of a later entry covers that of an earlier one.

use std::collections::VecDeque;

use node_core::ids::VersionVector;
use node_core::wire::FeedItem;

use crate::TimeIndexEntry;

/// Tracks the archive's position in the change log.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    /// The version vector up to which the change log has been recorded.
    at: VersionVector,
    /// Lower bound for the time and the version vector of future time index entries.
    lower_bound: TimeIndexEntry,
    /// Time index entries whose transactions have not all been received yet.
    waiting: VecDeque<TimeIndexEntry>,
}

impl Recorder {
    /// Creates a recorder that resumes at `at`. `last` is the most recent time index entry in the archive.
    pub fn new(at: VersionVector, last: Option<TimeIndexEntry>) -> Recorder {
        Recorder { at, lower_bound: last.unwrap_or_default(), waiting: VecDeque::new() }
    }
    pub fn at(&self) -> &VersionVector {
        &self.at
    }
    /// Returns the feed items that are not recorded yet, and advances the position past them.
    pub fn accept_items(&mut self, mut items: Vec<FeedItem>) -> Vec<FeedItem> {
        items.retain(|item| {
            let (writer_slot, to) = item.end_position();
            self.at.advance(writer_slot, to)
        });
        items
    }
    /// Queues a time index entry, built from a storage node's response, until the transactions that it covers
    /// are recorded.
    pub fn queue_time_entry(&mut self, mut entry: TimeIndexEntry) {
        // Keep entries monotonic: clocks can jump, and storage nodes can differ in their unacknowledged
        // transactions.
        entry.requested_at = entry.requested_at.max(self.lower_bound.requested_at);
        entry.responded_at = entry.responded_at.max(entry.requested_at);
        entry.at.join(&self.lower_bound.at);
        self.lower_bound = entry.clone();
        self.waiting.push_back(entry);
    }
    /// Ensures that future time index entries cover the base backup at `at`, so that they can be restored
    /// from it.
    pub fn note_base_backup(&mut self, at: &VersionVector) {
        self.lower_bound.at.join(at);
    }
    /// Removes and returns the queued time index entries whose transactions have all been recorded.
    pub fn take_ready_entries(&mut self) -> Vec<TimeIndexEntry> {
        let due = self.waiting.iter().take_while(|entry| self.at.covers(&entry.at)).count();
        self.waiting.drain(..due).collect()
    }
    /// Returns whether no time index entry is still waiting for its transactions.
    pub fn is_caught_up(&self) -> bool {
        self.waiting.is_empty()
    }
}
