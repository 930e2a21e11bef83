//! The row store's size limits on keys and values, shared by the code that writes, votes and applies.
//!
//! A statement that exceeds them fails, and storage nodes reject its proposal. If a release without these
//! checks committed such a write, the write is quarantined (left out of the row store), and the other writes
//! are still applied.

use crate::txn::Write;

/// Maximum key length, because the row store encodes it in 16 bits. Superseded versions of long keys are
/// stored under shorter keys.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// Maximum value length. The row store encodes it in 32 bits, including the version header.
pub const VALUE_BYTES_MAX: usize = u32::MAX as usize - 64;
/// Maximum length of a value that a statement writes, because it must be read back in one message.
pub const ROW_BYTES_MAX: usize = 255 << 20;

/// Returns whether the key's length is within the row store's limits.
pub fn is_key_storable(key: &[u8]) -> bool {
    are_lengths_storable(key.len(), 0)
}

/// Returns whether the write's key and value are within the row store's limits.
pub fn is_storable(write: &Write) -> bool {
    are_lengths_storable(write.key.len(), write.value.as_ref().map_or(0, |value| value.len() as u64))
}

/// Returns whether every write is storable and the keys are strictly ascending.
pub fn are_storable(writes: &[Write]) -> bool {
    writes.iter().all(is_storable) && writes.is_sorted_by(|a, b| a.key < b.key)
}

/// Like [`is_storable`], for a write of which only the lengths are known.
pub fn are_lengths_storable(key: usize, value: u64) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key) && value <= VALUE_BYTES_MAX as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_are_storable_exactly_up_to_their_limits() {
        for (key, value, taken) in [
            (0, 0, false),
            (1, 0, true),
            (KEY_BYTES_MAX, VALUE_BYTES_MAX as u64, true),
            (KEY_BYTES_MAX + 1, 0, false),
            (1, VALUE_BYTES_MAX as u64 + 1, false),
        ] {
            assert_eq!(are_lengths_storable(key, value), taken, "{key} {value}");
        }
        assert!(is_key_storable(&vec![0; KEY_BYTES_MAX]) && !is_key_storable(&vec![0; KEY_BYTES_MAX + 1]));
    }
}
