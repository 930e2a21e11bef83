//! The oracle's checks of read ranges (RFC 18).

use bytes::Bytes;
use node_core::ids::{Key, TxnId, TxnOutcome, VersionVector};
use node_core::read_ranges::{ReadRanges, is_phantom_for};
use node_core::txn::Txn;

use super::Oracle;

impl Oracle {
    /// Returns the newest committed value of the key, unless the row is deleted.
    pub(crate) fn newest_value(&self, key: &Key) -> Option<&Bytes> {
        self.versions.get(key)?.last_key_value()?.1.1.as_ref()
    }

    /// Asserts that a transaction with these `deps` has not missed a row of a range that it has locked.
    pub(crate) fn check_no_phantom(&self, key: &Key, deps: &VersionVector) {
        let Some((version, Some(_))) = self.visible_version(key, deps) else { return };
        let mut later = self.versions[key].range(version.height..).skip(1);
        let was_deleted_ahead = later.any(|(_, (_, value))| value.is_none());
        assert!(was_deleted_ahead, "{key:?} is a phantom: {deps} includes {version:?}");
    }

    /// Returns whether a committed transaction that `txn` has not seen has written into its read ranges.
    pub(super) fn has_phantom(&self, txn: &Txn) -> bool {
        let ranges = ReadRanges::of(&txn.checks);
        let within = self.versions.iter().filter(|(key, _)| ranges.contains(key));
        let mut writers = within.flat_map(|(_, slots)| slots.values()).map(|(writer, _)| *writer);
        !ranges.is_empty() && writers.any(|writer: TxnId| writer != txn.id && !txn.deps.sees(writer))
    }

    /// Asserts that no transaction committed after an unseen write into its read ranges. That is certain if
    /// the write was decided before the transaction was proposed, or if each wrote into the other's ranges.
    pub(crate) fn check_read_ranges(&mut self) {
        let is_committed = |txn: &&TxnId| self.decisions.get(*txn) == Some(&TxnOutcome::Commit);
        let late = self.proposed_after_phantom.iter().find(is_committed);
        assert!(late.is_none(), "{late:?} was proposed after a write into its read ranges, and committed");
        let readers: Vec<_> =
            self.committed().filter(|txn| !ReadRanges::of(&txn.checks).is_empty()).collect();
        for (first, second) in
            readers.iter().flat_map(|first| readers.iter().map(move |second| (first, second)))
        {
            let is_skew = is_phantom_for(first, second) && is_phantom_for(second, first);
            assert!(!is_skew, "{} and {} wrote into each other's read ranges", first.id, second.id);
        }
        self.counts.ranges_validated = readers.len() as u64;
    }
}
