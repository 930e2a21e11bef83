//! Decides which feed items and time index entries are appended to the archive next.
//!
//! Invariants:
//! - Items are recorded in an order in which they can be applied, whichever storage nodes sent them.
//! - A time index entry follows all transactions that it covers.
//! - The version vector of a later entry covers that of an earlier one.

use std::collections::VecDeque;

use node_core::ids::VersionVector;
use node_core::wire::ChangeFeedItem;

use crate::TimeIndexEntry;

/// Tracks the archive's position in the change log.
#[derive(Clone, Debug, Default)]
pub struct ChangeLogRecorder {
    /// The version vector up to which the change log has been recorded.
    position: VersionVector,
    /// Lower bound for future time index entries: neither their time nor their change log position may be
    /// earlier than this entry's.
    lower_bound: TimeIndexEntry,
    /// Time index entries whose transactions have not all been received yet.
    waiting: VecDeque<TimeIndexEntry>,
}

impl ChangeLogRecorder {
    /// Creates a recorder that resumes at the change log position `at`. `last` is the most recent time index
    /// entry in the archive.
    pub fn new(at: VersionVector, last: Option<TimeIndexEntry>) -> ChangeLogRecorder {
        ChangeLogRecorder { position: at, lower_bound: last.unwrap_or_default(), waiting: VecDeque::new() }
    }
    pub fn position(&self) -> &VersionVector {
        &self.position
    }
    /// Returns those of the received change log items that have not been archived yet, and advances the
    /// archive's position past them.
    pub fn accept_items(&mut self, mut items: Vec<ChangeFeedItem>) -> Vec<ChangeFeedItem> {
        items.retain(|item| {
            let (writer_slot, to) = item.end_position();
            self.position.advance(writer_slot, to)
        });
        items
    }
    /// Queues a time index entry, which maps a time to a change log position, until the archive has recorded
    /// all transactions up to that position.
    pub fn queue_time_entry(&mut self, mut entry: TimeIndexEntry) {
        // Never let the time or the position go backwards. The clock can jump, and one storage node may
        // report unacknowledged transactions that the next one does not have yet.
        entry.requested_at = entry.requested_at.max(self.lower_bound.requested_at);
        entry.responded_at = entry.responded_at.max(entry.requested_at);
        entry.at.join(&self.lower_bound.at);
        self.lower_bound = entry.clone();
        self.waiting.push_back(entry);
    }
    /// Ensures that future restore points are at or after the position `at` of a new base backup, so that
    /// they can be restored from that backup.
    pub fn note_base_backup(&mut self, at: &VersionVector) {
        self.lower_bound.at.join(at);
    }
    /// Removes and returns the queued time index entries whose transactions have all been recorded.
    pub fn take_ready_entries(&mut self) -> Vec<TimeIndexEntry> {
        let due = self.waiting.iter().take_while(|entry| self.position.covers(&entry.at)).count();
        self.waiting.drain(..due).collect()
    }
    /// Returns whether the archive has recorded all transactions that the queued time index entries refer to,
    /// so that the queue is empty.
    pub fn is_caught_up(&self) -> bool {
        self.waiting.is_empty()
    }
}
