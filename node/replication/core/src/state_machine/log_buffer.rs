//! The records that a storage node has not written to its accept log yet.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::coordinator::Millis;
use crate::ids::VersionVector;

/// Maximum delay before writing log records that no reply waits for, unless a vote triggers a write sooner.
pub(super) const LAZY_WRITE_DELAY_MS: Millis = 50;
/// Retry delay after a failed log write.
pub(super) const LOG_RETRY_MS: Millis = 200;

/// Records waiting to be written to the accept log, and the state of its segments.
#[derive(Default)]
pub(super) struct LogBuffer {
    pub(super) pending: Vec<Bytes>,
    pub(super) bytes: usize,
    /// When the oldest pending record was buffered, or when the last write failed.
    pub(super) since: Option<Millis>,
    /// Whether a reply is waiting for the pending records.
    pub(super) awaited: bool,
    /// Whether the next write must start a new segment because an older one is damaged.
    pub(super) force_new_segment: bool,
    /// The error of the last write, if it failed.
    pub(super) failed: Option<String>,
    /// The log segments, each with the version vector up to which the row store must be durable before older
    /// segments can be deleted.
    pub(super) segments: VecDeque<(u64, VersionVector)>,
}

impl LogBuffer {
    /// Returns when the pending records must be written even if no reply waits for them.
    pub(super) fn due(&self) -> Option<Millis> {
        let delay = if self.failed.is_some() { LOG_RETRY_MS } else { LAZY_WRITE_DELAY_MS };
        self.since.map(|since| since + delay)
    }
    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty() && !self.force_new_segment
    }
    pub(super) fn clear(&mut self) {
        self.pending.clear();
        (self.bytes, self.since, self.awaited) = (0, None, false);
    }
}
