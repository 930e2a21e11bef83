//! The transaction body that is proposed, voted on, stored and replicated.
//!
//! A small transaction carries its writes in its body. A large transaction's writes form a *bulk payload*,
//! which is sent to the storage nodes in fragments before the proposal. Other messages only reference it.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::ids::{BulkPayloadId, Height, Key, KeyVersion, TxnId, VersionVector};
use crate::wire::{DecodeError, Wire, WireReader, WireWriter};

/// A transaction counts as large if its writes and read checks take more than about this many bytes.
pub const BULK_BYTES_MIN: usize = 256 << 10;
/// Approximate encoded size of a write, excluding its key and value.
pub(crate) const WRITE_OVERHEAD_BYTES: usize = 24;
/// Maximum number of key ranges per index that summarize the keys written by a large transaction.
const RANGES_MAX: usize = 256;
/// Length of the key prefix that identifies the table and index. A range never spans two prefixes.
const PREFIX_BYTES: usize = 6;
/// The keys of the catalog begin with table id 0.
pub(crate) const CATALOG_PREFIX: [u8; 4] = [0; 4];
/// The keys of the catalog rows that queue a dropped table or index for deletion begin with these bytes.
pub const PENDING_DELETION_PREFIX: [u8; 5] = [0, 0, 0, 0, 4];
/// The ID of the hidden table that holds the cluster's locks.
pub const LOCKS_TABLE: u32 = 2;
/// The ID of the hidden table that holds the binary log.
pub const LOG_TABLE: u32 = 0xffff_fffd;
/// If a large transaction has keys longer than this, its written keys are summarized in proportionally fewer
/// ranges.
const LONG_KEY_BYTES: usize = 128;

/// An insert, update or deletion of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub key: Key,
    /// The committed version that this write replaces. It is `None` if the key was never written, and a
    /// placeholder ([`crate::purge::floor`]) if the key may have been purged.
    pub base: Option<KeyVersion>,
    /// The new value; `None` deletes the key (the version stays as a tombstone until it is purged).
    pub value: Option<Bytes>,
}

impl Write {
    /// Returns the version number that this write gives the key. Only one transaction may commit a given
    /// version number of a key.
    pub fn height(&self) -> Height {
        Height(self.base.map_or(0, |base| base.height.0) + 1)
    }
    /// Returns the version that this write creates.
    pub fn version(&self, txn: TxnId) -> KeyVersion {
        KeyVersion { height: self.height(), txn }
    }
}

/// A key that must still be at this version when the transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadCheck {
    pub key: Key,
    /// The committed version that the key must still have, encoded like [`Write::base`].
    pub base: Option<KeyVersion>,
}

impl ReadCheck {
    /// Returns the version number that the key must still have at commit.
    pub fn height(&self) -> Height {
        self.base.map_or(Height(0), |base| base.height)
    }
}

/// An inclusive range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub first: Key,
    pub last: Key,
}

impl KeyRange {
    fn overlaps(&self, other: &KeyRange) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// A reference to a large transaction's separately stored writes. It takes their place in the transaction
/// body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkPayloadRef {
    pub record: BulkPayloadId,
    pub bytes: u64,
    /// Sorted ranges that contain every written key.
    pub ranges: Vec<KeyRange>,
}

/// A transaction as proposed to the volume. It is immutable once proposed, so it can be shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    pub id: TxnId,
    /// The version vector of the transactions that this one has seen: its snapshot, plus the writers of all
    /// row versions that it replaces.
    pub deps: VersionVector,
    /// The writes, sorted by key, one per key. Empty for a large transaction whose payload is not loaded.
    pub writes: Vec<Write>,
    /// The keys that must be unchanged, sorted. A key that is also written is *sealed*: this transaction
    /// cannot commit together with one that has checked the key and is not visible in `deps`. The list
    /// ends with the bounds of the transaction's read ranges ([`crate::read_ranges`]).
    pub checks: Vec<ReadCheck>,
    /// For a large transaction, the reference to its payload, whether or not `writes` is loaded.
    pub bulk: Option<Arc<BulkPayloadRef>>,
}

pub type SharedTxn = Arc<Txn>;

impl Txn {
    /// Returns sorted ranges that contain every written key.
    fn ranges(&self) -> Vec<KeyRange> {
        match &self.bulk {
            Some(bulk) => bulk.ranges.clone(),
            None => {
                self.writes.iter().map(|w| KeyRange { first: w.key.clone(), last: w.key.clone() }).collect()
            }
        }
    }
    /// Returns whether the two transactions may write a common key. Large ones are compared only by their
    /// ranges.
    pub(crate) fn may_overlap(&self, other: &Txn) -> bool {
        let (mine, others) = (self.ranges(), other.ranges());
        let (mut mine, mut others) = (mine.iter().peekable(), others.iter().peekable());
        while let (Some(a), Some(b)) = (mine.peek(), others.peek()) {
            if a.overlaps(b) {
                return true;
            }
            if a.last < b.first {
                mine.next()
            } else {
                others.next()
            };
        }
        false
    }
    /// Returns the transaction with the writes and read checks decoded from its bulk payload.
    pub fn with_payload(&self, record: Bytes) -> Result<Txn, DecodeError> {
        let mut reader = WireReader::new(record);
        let (writes, checks) = (Wire::get(&mut reader)?, Wire::get(&mut reader)?);
        Ok(Txn { id: self.id, deps: self.deps.clone(), writes, checks, bulk: self.bulk.clone() })
    }
}

/// A large transaction's encoded writes and read checks, ready for upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkPayload {
    /// The writes and read checks, in the format that [`Txn::with_payload`] reads.
    pub bytes: Bytes,
    /// Sorted key ranges that contain every written key. They are copied to [`BulkPayloadRef::ranges`].
    pub ranges: Vec<KeyRange>,
    /// The decoded writes for the writer's own cache, so that an import does not keep refetching what it just
    /// wrote. Empty if the payload exceeds [`LOCAL_APPLY_BYTES_MAX`].
    pub writes: Vec<Write>,
}

/// The writer applies a large transaction of up to this size to its own cache row by row. For a larger one,
/// it invalidates the written key ranges instead.
const LOCAL_APPLY_BYTES_MAX: usize = 8 << 20;

impl BulkPayload {
    /// Encodes writes and read checks, each sorted by key. This takes time and memory proportional to their
    /// size.
    pub fn new(writes: &Vec<Write>, checks: &Vec<ReadCheck>) -> BulkPayload {
        debug_assert!(
            writes.is_sorted_by_key(|write| &write.key) && checks.is_sorted_by_key(|check| &check.key)
        );
        let mut bytes = BytesMut::with_capacity(estimated_encoded_size(writes, checks));
        writes.put(&mut WireWriter::new(&mut bytes));
        checks.put(&mut WireWriter::new(&mut bytes));
        let own = if bytes.len() <= LOCAL_APPLY_BYTES_MAX { writes.clone() } else { Vec::new() };
        BulkPayload { bytes: bytes.freeze(), ranges: ranges(writes), writes: own }
    }
}

/// Returns whether the writes add nothing to a user's table, as in `DELETE`, `DROP` and `TRUNCATE`. A storage node with
/// a full disk still accepts these. A large transaction, whose writes are in its payload, does not qualify.
pub fn frees_space(writes: &[Write]) -> bool {
    !writes.is_empty() && writes.iter().all(|write| write.value.is_none() || is_system_key(&write.key))
}

/// Returns whether the writes may use the last part of a full disk, as the transactions of `DROP` and `TRUNCATE` do.
/// `DELETE` and `CREATE` do not qualify, because enough of them would leave no room for a `DROP`.
pub fn may_use_last_reserve(writes: &[Write]) -> bool {
    let adds_catalog_row = |write: &Write| {
        let is_new = write.base.is_none() || crate::purge::is_purge_floor_version(write.base);
        is_new && write.value.is_some() && write.key.starts_with(&CATALOG_PREFIX)
    };
    let drops_keys = |write: &Write| write.key.starts_with(&PENDING_DELETION_PREFIX);
    !writes.is_empty()
        && writes.iter().all(|write| is_system_key(&write.key))
        && (writes.iter().any(drops_keys) || !writes.iter().any(adds_catalog_row))
}

fn is_system_key(key: &[u8]) -> bool {
    [CATALOG_PREFIX, LOCKS_TABLE.to_be_bytes(), LOG_TABLE.to_be_bytes()]
        .iter()
        .any(|table| key.starts_with(table))
}

/// Returns the approximate encoded size of the writes and read checks.
pub fn estimated_encoded_size(writes: &[Write], checks: &[ReadCheck]) -> usize {
    let writes = writes.iter().map(|write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len));
    writes.chain(checks.iter().map(|check| check.key.len())).map(|bytes| bytes + WRITE_OVERHEAD_BYTES).sum()
}

fn ranges(writes: &[Write]) -> Vec<KeyRange> {
    let longest = writes.iter().map(|write| write.key.len()).max().unwrap_or(0);
    let max_ranges = (RANGES_MAX * LONG_KEY_BYTES / longest.max(LONG_KEY_BYTES)).max(1);
    let each = writes.len().div_ceil(max_ranges).max(1);
    let same = |a: &Write, b: &Write| {
        a.key[..a.key.len().min(PREFIX_BYTES)] == b.key[..b.key.len().min(PREFIX_BYTES)]
    };
    let copy = |write: &Write| Bytes::copy_from_slice(&write.key);
    let of = |part: &[Write]| Some(KeyRange { first: copy(part.first()?), last: copy(part.last()?) });
    writes.chunk_by(same).flat_map(|index| index.chunks(each)).filter_map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, Incarnation, Seq, WriterSlot};

    fn writes(keys: &[&str]) -> Vec<Write> {
        let value = Some(Bytes::from_static(b"value"));
        keys.iter()
            .map(|key| Write { key: Bytes::from((*key).to_owned()), base: None, value: value.clone() })
            .collect()
    }

    #[test]
    fn only_drops_and_bookkeeping_may_use_the_last_reserve() {
        let put =
            |key: &[u8]| Write { key: Bytes::copy_from_slice(key), base: None, value: Some(Bytes::new()) };
        let delete = |key: &[u8]| Write { value: None, ..put(key) };
        let (definition, row) = (&[0, 0, 0, 0, 3][..], &[0, 0, 1, 0][..]);
        let (log, lock) = (put(&LOG_TABLE.to_be_bytes()), put(&LOCKS_TABLE.to_be_bytes()));
        let cases = [
            ("INSERT", vec![put(row), log.clone()], (false, false)),
            ("DELETE", vec![delete(row), log.clone()], (true, false)),
            ("CREATE", vec![put(definition), log.clone()], (true, false)),
            ("DROP", vec![delete(definition), put(&PENDING_DELETION_PREFIX), log], (true, true)),
            ("LOCK TABLES", vec![lock], (true, true)),
            ("a large transaction", vec![], (false, false)),
        ];
        for (name, writes, expected) in cases {
            assert_eq!((frees_space(&writes), may_use_last_reserve(&writes)), expected, "{name}");
        }
    }

    fn txn(keys: &[&str], large: bool) -> Txn {
        let (id, writes) = (TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(1) }, writes(keys));
        let record = BulkPayloadId { incarnation: Incarnation(1), number: 1 };
        let bulk = large.then(|| Arc::new(BulkPayloadRef { record, bytes: 0, ranges: ranges(&writes) }));
        Txn {
            id,
            deps: VersionVector::new(),
            writes: if large { vec![] } else { writes },
            checks: vec![],
            bulk,
        }
    }

    #[test]
    fn ranges_cover_every_key_and_never_span_indexes() {
        let many: Vec<String> = (0..5000).map(|row| format!("table{}{row:05}", row / 2500)).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        let ranges = ranges(&writes(&many));
        assert!(ranges.len() <= RANGES_MAX + 2, "{}", ranges.len());
        let within = |key: &[u8]| ranges.iter().any(|range| range.first <= key && range.last >= key);
        assert!(many.iter().all(|key| within(key.as_bytes())));
        assert!(ranges.iter().all(|range| range.first[..6] == range.last[..6]));
        assert!(!within(b"table0x"));
    }

    #[test]
    fn two_transactions_overlap_where_they_may_write_one_key() {
        let cases = [
            (vec!["a", "c"], vec!["b"], false, false),
            (vec!["a", "c"], vec!["b", "c"], false, true),
            (vec!["prefix-a", "prefix-c"], vec!["prefix-d"], true, false),
            (vec!["prefix-a", "prefix-c"], vec!["other-b", "prefix-c"], true, true),
        ];
        for (mine, others, large, expected) in cases {
            let (mine, others) = (txn(&mine, large), txn(&others, false));
            assert_eq!((mine.may_overlap(&others), others.may_overlap(&mine)), (expected, expected));
        }
    }

    #[test]
    fn bulk_payload_round_trips() {
        let checks = vec![ReadCheck { key: Bytes::from_static(b"x"), base: None }];
        let record = BulkPayload::new(&writes(&["a", "b"]), &checks);
        let whole = txn(&["a", "b"], true).with_payload(record.bytes.clone()).expect("it is one");
        assert_eq!((whole.writes, whole.checks), (writes(&["a", "b"]), checks));
        assert!(txn(&[], true).with_payload(record.bytes.slice(..9)).is_err());
    }
}
