//! The hidden table that holds the binary log.

pub use node_core::txn::LOG_TABLE;
use node_sql_types::error::SqlError;

use crate::row_store::{Key, KeyRange};

/// The indexes of the hidden table.
#[derive(Clone, Copy)]
pub enum Index {
    /// Has one row, which says where this volume was cloned from another one's log.
    Origin = 2,
    /// Has only tombstones, each of which stands for the child rows with one value of a foreign key.
    References = 3,
    Pages = 4,
    Chunks = 5,
    Outbox = 6,
    // Every instance reads these, and a read also caches the keys that follow, so they come last.
    ClosedFiles = 7,
    Head = 8,
}

impl Index {
    pub fn key(self, numbers: &[u64]) -> Key {
        let mut key = Vec::with_capacity(6 + 8 * numbers.len());
        key.extend(LOG_TABLE.to_be_bytes());
        key.extend([0, self as u8]);
        numbers.iter().for_each(|number| key.extend(number.to_be_bytes()));
        key.into()
    }

    pub fn range(self, start: &[u64], end: u64) -> KeyRange {
        KeyRange { start: self.key(start), end: Some(self.key(&[end])) }
    }
}

pub fn is_log_key(key: &[u8]) -> bool {
    key.starts_with(&LOG_TABLE.to_be_bytes())
}

pub fn corrupt_row(error: impl std::fmt::Display) -> SqlError {
    SqlError::internal(format!("a row of the binary log is corrupt: {error}"))
}
