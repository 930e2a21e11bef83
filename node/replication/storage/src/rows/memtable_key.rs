//! The memtable's key type, which stores the first bytes of a key inline.
//!
//! A key's bytes are in the network frame that delivered them, so each comparison in a tree search would be a
//! CPU cache miss. The inline prefix decides most comparisons without reading those bytes.

use node_core::ids::Key;

/// Number of 8-byte words in the prefix. They hold an index id and two integer columns.
const PREFIX_WORDS: usize = 3;

/// A key that sorts like its bytes. The derived order compares the prefix first, and the whole key if the
/// prefixes are equal.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemtableKey {
    /// The key's first bytes as big-endian words, padded with zeros.
    prefix: [u64; PREFIX_WORDS],
    pub(super) key: Key,
}

impl MemtableKey {
    pub(super) fn new(key: Key) -> MemtableKey {
        let mut words = [[0; 8]; PREFIX_WORDS];
        let length = key.len().min(8 * PREFIX_WORDS);
        words.as_flattened_mut()[..length].copy_from_slice(&key[..length]);
        MemtableKey { prefix: words.map(u64::from_be_bytes), key }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_like_their_bytes_at_every_length() {
        let with_ending = |length: usize| {
            let endings: [&[u8]; 6] = [&[], &[0], &[0, 0], &[0, 1], &[1], &[255]];
            endings.map(|ending| Key::from([&vec![1; length][..], ending].concat()))
        };
        let keys: Vec<Key> = (0..=8 * PREFIX_WORDS + 1).flat_map(with_ending).collect();
        for left in &keys {
            for right in &keys {
                let order = MemtableKey::new(left.clone()).cmp(&MemtableKey::new(right.clone()));
                assert_eq!(order, left.cmp(right), "{left:?} and {right:?}");
            }
        }
    }
}
