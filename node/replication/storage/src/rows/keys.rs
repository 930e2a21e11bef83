//! Order-preserving key encodings for the row store's keyspaces.

use std::ops::Bound;

use node_core::ids::{Height, StreamPosition, TxnId, WriterSlot};
use node_core::storable::KEY_BYTES_MAX;
use xxhash_rust::xxh3::xxh3_128;

pub(super) fn txn_key(txn: TxnId) -> [u8; 18] {
    let mut key = [0; 18];
    key[..2].copy_from_slice(&txn.writer_slot.0.to_be_bytes());
    key[2..10].copy_from_slice(&txn.epoch.0.to_be_bytes());
    key[10..].copy_from_slice(&txn.seq.0.to_be_bytes());
    key
}

pub(super) fn writer_slot_prefix(writer_slot: WriterSlot) -> [u8; 2] {
    writer_slot.0.to_be_bytes()
}

/// Returns the first key after all of a writer slot's transactions up to `position`.
pub(super) fn txn_key_after(writer_slot: WriterSlot, position: StreamPosition) -> [u8; 18] {
    let mut id = TxnId { writer_slot, epoch: position.epoch, seq: position.seq };
    id.seq.0 += 1;
    txn_key(id)
}

/// Returns the key prefix of a row's superseded versions. Zero bytes are escaped, so that no row's prefix is
/// a prefix of another's. A key that would become too long is replaced by its 128-bit hash, which is assumed
/// not to collide.
pub(super) fn history_prefix(key: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(key.len() + 12);
    for byte in key {
        out.push(*byte);
        if *byte == 0 {
            out.push(0xff);
        }
    }
    out.extend_from_slice(&[0, 1]);
    if out.len() + size_of::<Height>() > KEY_BYTES_MAX {
        out.clear();
        out.extend_from_slice(&[0, 2]);
        out.extend_from_slice(&xxh3_128(key).to_be_bytes());
    }
    out
}

/// Returns the key of a superseded version. A row's versions sort newest first.
pub(super) fn history_key(key: &[u8], height: Height) -> Vec<u8> {
    let mut out = history_prefix(key);
    out.extend_from_slice(&(!height.0).to_be_bytes());
    out
}

pub(super) type KeyBounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Converts a range to bounds within fjall's maximum key length. Returns `None` if the range cannot contain a
/// key.
pub(super) fn clamp_range<'a>(from: &'a [u8], to: Option<&'a [u8]>) -> Option<KeyBounds<'a>> {
    if to.is_some_and(|to| to <= from) {
        return None;
    }
    // A bound that exceeds the maximum key length is truncated. A key equal to the truncated bound sorts
    // before the original bound.
    let truncate =
        |bound: &'a [u8]| bound.get(..KEY_BYTES_MAX).filter(|truncate| truncate.len() < bound.len());
    let start = truncate(from).map_or(Bound::Included(from), Bound::Excluded);
    let end = match to {
        None => Bound::Unbounded,
        Some(to) if truncate(to).is_some() && truncate(to) == truncate(from) => return None,
        Some(to) => truncate(to).map_or(Bound::Excluded(to), Bound::Included),
    };
    Some((start, end))
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds;

    use super::*;

    #[test]
    fn history_key_fits_for_every_storable_key() {
        for key in [vec![0; KEY_BYTES_MAX], vec![7; KEY_BYTES_MAX], vec![0; 32_762], vec![0; 32_763], vec![]]
        {
            let (writer_slot_prefix, second) = (history_key(&key, Height(2)), history_key(&key, Height(1)));
            assert!(
                writer_slot_prefix.len() <= KEY_BYTES_MAX && writer_slot_prefix < second,
                "{}",
                key.len()
            );
            assert!(writer_slot_prefix.starts_with(&history_prefix(&key)));
        }
        assert_ne!(history_prefix(&vec![0; KEY_BYTES_MAX]), history_prefix(&vec![0; KEY_BYTES_MAX - 1]));
    }

    #[test]
    fn truncated_bounds_select_the_same_keys() {
        let long =
            |last: u8, more: usize| [&vec![5; KEY_BYTES_MAX - 1][..], &[last], &vec![0; more]].concat();
        let keys = [vec![4], vec![5], long(1, 0), long(2, 0), long(3, 0), vec![6]];
        let bounds = [vec![], vec![5], long(1, 0), long(1, 1), long(2, 0), long(2, 1), long(2, 9), vec![6]];
        for from in &bounds {
            for to in bounds.iter().map(Some).chain([None]) {
                let truncate = clamp_range(from, to.map(|to| &to[..]));
                for key in &keys {
                    let inside = key >= from && to.is_none_or(|to| key < to);
                    let found =
                        truncate.is_some_and(|truncate| RangeBounds::<&[u8]>::contains(&truncate, &&key[..]));
                    assert_eq!(found, inside, "{} {:?} {}", from.len(), to.map(Vec::len), key.len());
                }
            }
        }
    }
}
