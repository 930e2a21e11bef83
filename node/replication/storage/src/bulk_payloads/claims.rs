//! Claims the disk space for a bulk payload and its rows while the payload arrives, and so before the vote.

use std::collections::HashMap;

use node_core::ids::BulkPayloadId;

use super::{BulkPayloadEntry, BulkPayloadError, BulkPayloadState, BulkPayloadStore, PayloadFragment};
use crate::disk_budget::DiskClaim;

impl BulkPayloadEntry {
    /// Returns the space that the rest of the payload and its rows need, or 0 if the payload has no claim.
    fn claimed_bytes(&self) -> u64 {
        match self.stored_bytes {
            0 => 0,
            rows => rows.saturating_add(self.total - self.written_bytes),
        }
    }
}

impl BulkPayloadStore {
    /// Raises a payload's claim to the latest estimate of its rows, or fails if the disk has no room for that.
    pub(super) fn claim_space(
        &self,
        fragment: &PayloadFragment,
        stored_bytes: u64,
    ) -> Result<(), BulkPayloadError> {
        let headroom = self.budget.measure();
        let mut entries = self.entries.lock();
        let Some(entry) = entries.get_mut(&fragment.record) else { return Ok(()) };
        if stored_bytes <= entry.stored_bytes {
            return Ok(());
        }
        let available = match fragment.is_missed {
            true => headroom.available_to_commits.saturating_sub(headroom.catch_up_floor()),
            false => (headroom.available + entry.claimed_bytes()).saturating_sub(headroom.reserve),
        };
        let (needed_bytes, available_bytes) =
            (stored_bytes.saturating_add(entry.total), available + entry.written_bytes);
        if needed_bytes > available_bytes {
            self.budget.record_shortage();
            return Err(BulkPayloadError::NoRoom { needed_bytes, available_bytes });
        }
        entry.stored_bytes = stored_bytes;
        self.publish_claims(&entries);
        Ok(())
    }

    pub(super) fn publish_claims(&self, entries: &HashMap<BulkPayloadId, BulkPayloadEntry>) {
        let (mut uploads, mut committed) = (0, 0);
        for entry in entries.values() {
            match entry.state {
                BulkPayloadState::Uncommitted => uploads += entry.claimed_bytes(),
                BulkPayloadState::Committed(_) => committed += entry.claimed_bytes(),
                BulkPayloadState::Retained(_) => {}
            }
        }
        self.budget.set_claim(DiskClaim::Payloads, committed);
        self.budget.set_claim(DiskClaim::Uploads, uploads);
    }
}
