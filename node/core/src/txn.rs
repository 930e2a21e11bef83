//! A transaction's record: what is proposed, voted on, stored and replicated.
//!
//! A small transaction's changes are in its record, wherever that goes. A large one's are a *bulk record*: it goes
//! to the storage nodes ahead of the proposal, in pieces, and everything else only names it.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::ids::{Height, Key, RecordId, TxnId, Vector, Ver};
use crate::wire::{DecodeError, Reader, Wire, Writer};

/// A transaction whose changes take more than this is large, about.
pub const BULK_BYTES_MIN: usize = 256 << 10;
/// What a change takes beside its key and its value, about.
const WRITE_BYTES: usize = 24;
/// How many ranges a bulk record is described by, if they all are of one table's index.
const RANGES_MAX: usize = 256;
/// Keys that differ in their first bytes are of different tables or indexes: no range leads from one to the other.
const PREFIX_BYTES: usize = 6;
/// The keys of the catalog begin with table id 0.
const CATALOG_PREFIX: [u8; 4] = [0; 4];
/// Keys this long are named in fewer ranges.
const LONG_KEY_BYTES: usize = 128;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub key: Key,
    /// The committed version it replaces; `None` if the key was never written, a [`crate::purge::floor`] if it may have been.
    pub base: Option<Ver>,
    /// The new value; `None` deletes the key (the version stays as a tombstone until it is purged).
    pub value: Option<Bytes>,
}

impl Write {
    /// The height this write gives its key: with the key it names the slot that one transaction may fill.
    pub fn height(&self) -> Height {
        Height(self.base.map_or(0, |base| base.height.0) + 1)
    }
    /// The version this write makes.
    pub fn version(&self, txn: TxnId) -> Ver {
        Ver { height: self.height(), txn }
    }
}

/// A key that must still be at this version when the transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub key: Key,
    /// The committed version it must still have, as [`Write::base`].
    pub base: Option<Ver>,
}

impl Check {
    /// Height the key must still have.
    pub fn height(&self) -> Height {
        self.base.map_or(Height(0), |base| base.height)
    }
}

/// Keys from the first to the last, both included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub first: Key,
    pub last: Key,
}

impl KeyRange {
    /// Whether any key can be in both.
    fn meets(&self, other: &KeyRange) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// What stands in a large transaction's record in place of its changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bulk {
    pub record: RecordId,
    pub bytes: u64,
    /// Every key that it writes lies in one of these, which are in order.
    pub ranges: Vec<KeyRange>,
}

/// A transaction as the volume sees it. Immutable once proposed, so it is shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    pub id: TxnId,
    /// Everything it depends on: its snapshot, joined with the positions of every base it replaces.
    pub deps: Vector,
    /// Its changes; at most one per key, sorted by key. None while a large transaction is only named.
    pub writes: Vec<Write>,
    /// What it needs unchanged, sorted by key. A key that it also writes it *seals*: it does not commit together with any
    /// transaction that has checked the key, and that its `deps` do not see.
    pub checks: Vec<Check>,
    /// Of a large transaction: where its changes are, whether they are here as well or not.
    pub bulk: Option<Arc<Bulk>>,
}

pub type SharedTxn = Arc<Txn>;

impl Txn {
    /// The ranges in which it writes.
    fn ranges(&self) -> Vec<KeyRange> {
        match &self.bulk {
            Some(bulk) => bulk.ranges.clone(),
            None => {
                self.writes.iter().map(|w| KeyRange { first: w.key.clone(), last: w.key.clone() }).collect()
            }
        }
    }
    /// Whether both may write one key. Large ones are only compared by their ranges.
    pub(crate) fn may_overlap(&self, other: &Txn) -> bool {
        let (mine, theirs) = (self.ranges(), other.ranges());
        let (mut mine, mut theirs) = (mine.iter().peekable(), theirs.iter().peekable());
        while let (Some(a), Some(b)) = (mine.peek(), theirs.peek()) {
            if a.meets(b) {
                return true;
            }
            if a.last < b.first {
                mine.next()
            } else {
                theirs.next()
            };
        }
        false
    }
    /// The transaction with its changes, from its bulk record.
    pub fn with_record(&self, record: Bytes) -> Result<Txn, DecodeError> {
        let mut reader = Reader::new(record);
        let (writes, checks) = (Wire::get(&mut reader)?, Wire::get(&mut reader)?);
        Ok(Txn { id: self.id, deps: self.deps.clone(), writes, checks, bulk: self.bulk.clone() })
    }
}

/// A large transaction's changes on their way to the storage nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkRecord {
    /// The changes and checks, as [`Txn::with_record`] reads them.
    pub bytes: Bytes,
    /// What [`Bulk::ranges`] will say.
    pub ranges: Vec<KeyRange>,
    /// The changes themselves, for the cache of the instance that makes them: an import would read what it has just
    /// written again and again. None if they are more than [`OWN_BYTES_MAX`].
    pub writes: Vec<Write>,
}

/// A record up to this size is applied to its writer's own cache row by row; of a larger one that forgets the ranges.
const OWN_BYTES_MAX: usize = 8 << 20;

impl BulkRecord {
    /// From changes and checks, each sorted by key. Takes time and memory in proportion to them.
    pub fn new(writes: &Vec<Write>, checks: &Vec<Check>) -> BulkRecord {
        debug_assert!(
            writes.is_sorted_by_key(|write| &write.key) && checks.is_sorted_by_key(|check| &check.key)
        );
        let mut bytes = BytesMut::with_capacity(changes_bytes(writes, checks));
        writes.put(&mut Writer::new(&mut bytes));
        checks.put(&mut Writer::new(&mut bytes));
        let own = if bytes.len() <= OWN_BYTES_MAX { writes.clone() } else { Vec::new() };
        BulkRecord { bytes: bytes.freeze(), ranges: ranges(writes), writes: own }
    }
}

/// Whether the changes only delete rows or change the catalog, as `DELETE`, `DROP` and `TRUNCATE` do. A storage node with a
/// full disk still accepts these. A large transaction, whose changes are elsewhere, does not qualify.
pub fn frees_space(writes: &[Write]) -> bool {
    !writes.is_empty()
        && writes.iter().all(|write| write.value.is_none() || write.key.starts_with(&CATALOG_PREFIX))
}

/// About how many bytes the changes and checks take in a record.
pub fn changes_bytes(writes: &[Write], checks: &[Check]) -> usize {
    let writes = writes.iter().map(|write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len));
    writes.chain(checks.iter().map(|check| check.key.len())).map(|bytes| bytes + WRITE_BYTES).sum()
}

fn ranges(writes: &[Write]) -> Vec<KeyRange> {
    let longest = writes.iter().map(|write| write.key.len()).max().unwrap_or(0);
    let most = (RANGES_MAX * LONG_KEY_BYTES / longest.max(LONG_KEY_BYTES)).max(1);
    let each = writes.len().div_ceil(most).max(1);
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
    use crate::ids::{Epoch, RunId, Seat, Seq};

    fn writes(keys: &[&str]) -> Vec<Write> {
        let value = Some(Bytes::from_static(b"value"));
        keys.iter()
            .map(|key| Write { key: Bytes::from((*key).to_owned()), base: None, value: value.clone() })
            .collect()
    }

    fn txn(keys: &[&str], large: bool) -> Txn {
        let (id, writes) = (TxnId { seat: Seat(0), epoch: Epoch(1), seq: Seq(1) }, writes(keys));
        let record = RecordId { run: RunId(1), number: 1 };
        let bulk = large.then(|| Arc::new(Bulk { record, bytes: 0, ranges: ranges(&writes) }));
        Txn { id, deps: Vector::new(), writes: if large { vec![] } else { writes }, checks: vec![], bulk }
    }

    #[test]
    fn ranges_hold_every_key_and_never_lead_from_one_index_to_another() {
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
        for (mine, theirs, large, expected) in cases {
            let (mine, theirs) = (txn(&mine, large), txn(&theirs, false));
            assert_eq!((mine.may_overlap(&theirs), theirs.may_overlap(&mine)), (expected, expected));
        }
    }

    #[test]
    fn a_bulk_record_gives_back_what_was_put_in() {
        let checks = vec![Check { key: Bytes::from_static(b"x"), base: None }];
        let record = BulkRecord::new(&writes(&["a", "b"]), &checks);
        let whole = txn(&["a", "b"], true).with_record(record.bytes.clone()).expect("it is one");
        assert_eq!((whole.writes, whole.checks), (writes(&["a", "b"]), checks));
        assert!(txn(&[], true).with_record(record.bytes.slice(..9)).is_err());
    }
}
