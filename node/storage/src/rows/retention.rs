//! Which records of transactions the store keeps for subscribers and peers that are behind.

use fjall::AbstractTree;
use node_core::ids::{Position, Seat, TxnId, Vector};

use super::{RETAINED_FROM, RowWriter, RowsError, encode, keys};

/// Files of dropped records are deleted once so much of what may be kept has been dropped since: one part of this many.
const TRIM_PARTS: u64 = 16;
/// How many records, or how many bytes of them, share one entry of the retention list.
const RECORDS_PER_ENTRY: usize = 256;
const BYTES_PER_ENTRY: u64 = 4 << 20;

/// Some consecutive records of one seat.
pub(super) struct Retained {
    last: TxnId,
    records: usize,
    bytes: u64,
}

impl RowWriter {
    pub(super) fn retain(&mut self, txn: TxnId, bytes: u64) {
        self.retained_bytes += bytes;
        let newest = self.retained.iter_mut().rev().take(4).find(|entry| entry.last.seat == txn.seat);
        match newest {
            Some(entry) if entry.records < RECORDS_PER_ENTRY && entry.bytes < BYTES_PER_ENTRY => {
                *entry = Retained { last: txn, records: entry.records + 1, bytes: entry.bytes + bytes };
            }
            _ => self.retained.push_back(Retained { last: txn, records: 1, bytes }),
        }
    }

    /// Drops the oldest records while there are too many.
    pub(super) fn drop_excess(&mut self) -> Result<(), RowsError> {
        self.drop_records(self.retained_limit, |_| true)?;
        if self.untrimmed >= self.retained_limit / TRIM_PARTS { self.delete_dropped() } else { Ok(()) }
    }

    /// Drops the oldest records that nobody needs any more, down to so many bytes.
    pub(crate) fn drop_delivered(&mut self, delivered: &Vector, bytes_min: u64) -> Result<(), RowsError> {
        self.drop_records(bytes_min, |txn| delivered.sees(txn))?;
        if self.untrimmed >= self.retained_limit / TRIM_PARTS { self.delete_dropped() } else { Ok(()) }
    }

    fn drop_records(&mut self, bytes_max: u64, may_go: impl Fn(TxnId) -> bool) -> Result<(), RowsError> {
        let before = self.retained_bytes;
        while self.retained_bytes > bytes_max
            && self.retained.len() > 1
            && let Some(Retained { last, bytes, .. }) = self.retained.pop_front_if(|entry| may_go(entry.last))
        {
            self.retained_bytes -= bytes;
            self.untrimmed += bytes;
            match self.retained_from.iter_mut().find(|(seat, _)| *seat == last.seat) {
                Some((_, from)) => *from = (*from).max(last.position()),
                None => self.retained_from.push((last.seat, last.position())),
            }
        }
        if self.retained_bytes < before { self.note_retained_from() } else { Ok(()) }
    }

    /// Has the store say from where on it keeps records. Compactions leave out the older ones from then on.
    pub(super) fn note_retained_from(&mut self) -> Result<(), RowsError> {
        let noted = self.store.meta.insert(RETAINED_FROM, &encode(&self.retained_from)[..]);
        noted.map_err(self.store.failed("change"))?;
        self.store.memory.set_retained_from(self.retained_from.clone());
        self.store.sync()?;
        *self.store.purged.records.write() = as_vector(&self.retained_from);
        Ok(())
    }

    /// Deletes files that hold nothing but dropped records. Compaction alone would hardly do it: records only come behind
    /// those that are there, so nothing overlaps with the old ones.
    fn delete_dropped(&mut self) -> Result<(), RowsError> {
        self.untrimmed = 0;
        for (seat, from) in &self.retained_from {
            let range = &keys::first(*seat)[..]..&keys::after(*seat, *from)[..];
            self.store
                .txns
                .tree
                .drop_range(range)
                .map_err(|error| self.store.failed("trim")(error.into()))?;
        }
        Ok(())
    }
}

pub(super) fn as_vector(positions: &[(Seat, Position)]) -> Vector {
    let mut vector = Vector::new();
    for (seat, position) in positions {
        vector.advance(*seat, *position);
    }
    vector
}
