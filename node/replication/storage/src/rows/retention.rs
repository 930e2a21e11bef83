//! Retention of transaction records for subscribers and peers that are behind.

use fjall::AbstractTree;
use node_core::ids::{StreamPosition, TxnId, VersionVector, WriterSlot};

use super::{META_RETAINED_FROM, RowStoreError, RowWriter, encode, keys};

/// Files of dropped transaction records are deleted once the dropped records amount to `1 / TRIM_DIVISOR` of
/// the retention limit.
const TRIM_DIVISOR: u64 = 16;
/// Maximum number of transaction records, and of bytes, that are tracked together as one [`RetainedTxnRecordGroup`]
/// group.
const RECORDS_PER_ENTRY: usize = 256;
const BYTES_PER_ENTRY: u64 = 4 << 20;

/// A group of consecutive transaction records of one writer slot.
pub(super) struct RetainedTxnRecordGroup {
    last: TxnId,
    records: usize,
    bytes: u64,
}

impl RowWriter {
    pub(super) fn track_retained_record(&mut self, txn: TxnId, bytes: u64) {
        self.retained_bytes += bytes;
        let newest =
            self.retained.iter_mut().rev().take(4).find(|entry| entry.last.writer_slot == txn.writer_slot);
        match newest {
            Some(entry) if entry.records < RECORDS_PER_ENTRY && entry.bytes < BYTES_PER_ENTRY => {
                *entry = RetainedTxnRecordGroup {
                    last: txn,
                    records: entry.records + 1,
                    bytes: entry.bytes + bytes,
                };
            }
            _ => self.retained.push_back(RetainedTxnRecordGroup { last: txn, records: 1, bytes }),
        }
    }

    /// Drops the oldest transaction records until they fit within the retention limit.
    pub(super) fn enforce_retention_limit(&mut self) -> Result<(), RowStoreError> {
        self.drop_records(self.retained_limit, |_| true)?;
        if self.untrimmed >= self.retained_limit / TRIM_DIVISOR {
            self.delete_dropped_files()
        } else {
            Ok(())
        }
    }

    /// Drops the oldest transaction records that all peers and the archive have received, until the remaining
    /// records fit in `bytes_min`.
    pub(crate) fn drop_delivered_records(
        &mut self,
        delivered: &VersionVector,
        bytes_min: u64,
    ) -> Result<(), RowStoreError> {
        self.drop_records(bytes_min, |txn| delivered.sees(txn))?;
        if self.untrimmed >= (4 * bytes_min).min(self.retained_limit / TRIM_DIVISOR) {
            self.delete_dropped_files()
        } else {
            Ok(())
        }
    }

    fn drop_records(
        &mut self,
        bytes_max: u64,
        is_droppable: impl Fn(TxnId) -> bool,
    ) -> Result<(), RowStoreError> {
        let before = self.retained_bytes;
        while self.retained_bytes > bytes_max
            && self.retained.len() > 1
            && let Some(RetainedTxnRecordGroup { last, bytes, .. }) =
                self.retained.pop_front_if(|entry| is_droppable(entry.last))
        {
            self.retained_bytes -= bytes;
            self.untrimmed += bytes;
            match self.retained_from.iter_mut().find(|(writer_slot, _)| *writer_slot == last.writer_slot) {
                Some((_, from)) => *from = (*from).max(last.position()),
                None => self.retained_from.push((last.writer_slot, last.position())),
            }
        }
        if self.retained_bytes < before { self.persist_retained_from() } else { Ok(()) }
    }

    /// Durably stores the position from which transaction records are retained. Compactions then drop older
    /// records.
    pub(super) fn persist_retained_from(&mut self) -> Result<(), RowStoreError> {
        let noted = self.store.meta.insert(META_RETAINED_FROM, &encode(&self.retained_from)[..]);
        noted.map_err(self.store.store_error("change"))?;
        self.store.memtable.set_retained_from(self.retained_from.clone());
        self.store.sync()?;
        *self.store.purged.records.write() = to_version_vector(&self.retained_from);
        Ok(())
    }

    /// Deletes the SSTables that hold only transaction records that are no longer retained. Compaction would
    /// rarely do so, because records are appended in key order and new files do not overlap old ones.
    fn delete_dropped_files(&mut self) -> Result<(), RowStoreError> {
        self.untrimmed = 0;
        for (writer_slot, from) in &self.retained_from {
            let range =
                &keys::writer_slot_prefix(*writer_slot)[..]..&keys::txn_key_after(*writer_slot, *from)[..];
            self.store
                .txns
                .tree
                .drop_range(range)
                .map_err(|error| self.store.store_error("trim")(error.into()))?;
        }
        Ok(())
    }
}

pub(super) fn to_version_vector(positions: &[(WriterSlot, StreamPosition)]) -> VersionVector {
    let mut vector = VersionVector::new();
    for (writer_slot, position) in positions {
        vector.advance(*writer_slot, *position);
    }
    vector
}
