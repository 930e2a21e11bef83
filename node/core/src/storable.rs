//! What the row store takes: said once, for whoever writes, votes or applies.
//!
//! A statement that writes something else fails, and a storage node votes against it. What was decided all the same, by
//! builds that did not ask, is set aside where it is applied; everything else goes on.

use crate::txn::Write;

/// The longest key, in bytes: the store counts them in 16 bits. Superseded versions of long keys have shorter ones.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// The longest value, in bytes: the store counts them in 32 bits, and what a version is called comes on top.
pub const VALUE_BYTES_MAX: usize = u32::MAX as usize - 64;
/// The longest value that a statement writes, in bytes: it is read back in one message.
pub const ROW_BYTES_MAX: usize = 255 << 20;

/// Whether the store takes the key.
pub fn takes_key(key: &[u8]) -> bool {
    takes_lengths(key.len(), 0)
}

/// Whether the store takes what is written.
pub fn takes(write: &Write) -> bool {
    takes_lengths(write.key.len(), write.value.as_ref().map_or(0, |value| value.len() as u64))
}

/// Whether the store takes a transaction's changes: each, and in the order of their keys, one for a key.
pub fn takes_all(writes: &[Write]) -> bool {
    writes.iter().all(takes) && writes.is_sorted_by(|a, b| a.key < b.key)
}

/// [`takes`], of something that has not been read yet.
pub fn takes_lengths(key: usize, value: u64) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key) && value <= VALUE_BYTES_MAX as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_up_to_their_limits_are_taken_and_no_others() {
        for (key, value, taken) in [
            (0, 0, false),
            (1, 0, true),
            (KEY_BYTES_MAX, VALUE_BYTES_MAX as u64, true),
            (KEY_BYTES_MAX + 1, 0, false),
            (1, VALUE_BYTES_MAX as u64 + 1, false),
        ] {
            assert_eq!(takes_lengths(key, value), taken, "{key} {value}");
        }
        assert!(takes_key(&vec![0; KEY_BYTES_MAX]) && !takes_key(&vec![0; KEY_BYTES_MAX + 1]));
    }
}
