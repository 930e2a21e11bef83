//! Quarantine for committed writes that the row store cannot store. They are reported and skipped, so that
//! other transactions can still be applied.
//!
//! All storage nodes skip the same writes ([`node_core::storable`]), unless only one node's row store fails
//! on a write. Transaction records stay complete for subscribers and peers.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use node_core::ids::{Key, TxnId};
use node_core::wire::{DecodeError, Wire, WireReader, WireWriter};
use node_locks::Mutex;

/// Maximum number of quarantined writes that are listed.
const ENTRIES_MAX: usize = 64;
/// Number of key bytes shown in messages. The table and index IDs come first.
const KEY_PREFIX_BYTES: usize = 16;

/// A committed write of a row or index entry that was skipped because the row store could not store it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuarantinedWrite {
    pub(crate) txn: TxnId,
    pub(crate) key: Key,
    /// Whether the row store failed on the write for an unknown reason, rather than because of a known limit.
    pub(crate) unexpected: bool,
}

impl Wire for QuarantinedWrite {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.txn.put(out);
        self.key.put(out);
        self.unexpected.put(out);
    }
    fn get(from: &mut WireReader) -> Result<QuarantinedWrite, DecodeError> {
        Ok(QuarantinedWrite { txn: Wire::get(from)?, key: Wire::get(from)?, unexpected: Wire::get(from)? })
    }
}

impl fmt::Display for QuarantinedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key.is_empty() {
            return write!(f, "transaction {}: some or all of its changes cannot be read", self.txn);
        }
        let reason = if self.unexpected {
            "the storage node failed to write it"
        } else {
            "the storage node cannot store it"
        };
        write!(f, "transaction {}: a key of {} bytes, ", self.txn, self.key.len())?;
        self.key.iter().take(KEY_PREFIX_BYTES).try_for_each(|byte| write!(f, "{byte:02x}"))?;
        write!(f, "{}: {reason}", if self.key.len() > KEY_PREFIX_BYTES { "…" } else { "" })
    }
}

/// The list of quarantined writes. Clones share the same list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quarantine(Arc<Mutex<Vec<QuarantinedWrite>>>);

impl Quarantine {
    /// Replaces the list with the one stored in the row store's metadata.
    pub(super) fn reset(&self, entries: Vec<QuarantinedWrite>) {
        *self.0.lock() = entries;
    }
    /// Quarantines a write that the row store cannot store. An empty key stands for the unreadable part of a
    /// large transaction.
    pub(crate) fn add_unstorable_write(&self, txn: TxnId, key: &Key) {
        self.insert(QuarantinedWrite { txn, key: key.clone(), unexpected: false });
    }
    /// Quarantines a write on which the row store failed. Returns false if the quarantine list is full,
    /// because so many failures suggest that the individual writes are not the cause.
    pub(super) fn add_failed_write(&self, txn: TxnId, key: &Key) -> bool {
        self.insert(QuarantinedWrite { txn, key: key.clone(), unexpected: true });
        self.has_failed(key)
    }
    fn insert(&self, mut new: QuarantinedWrite) {
        let mut entries = self.0.lock();
        if entries.len() < ENTRIES_MAX
            && !entries.iter().any(|known| known.txn == new.txn && known.key == new.key)
        {
            tracing::error!(what = %new, "quarantined a committed write that cannot be stored; other transactions are unaffected");
            new.key = Bytes::copy_from_slice(&new.key);
            entries.push(new);
        }
    }
    /// Returns the keys of the writes that were quarantined because the row store failed to write them.
    pub(super) fn failed_keys(&self) -> impl Iterator<Item = Key> {
        self.list().into_iter().filter(|entries| entries.unexpected).map(|entries| entries.key)
    }
    /// Returns whether a write of this key was quarantined because the row store failed to write it.
    pub(crate) fn has_failed(&self, key: &[u8]) -> bool {
        self.0.lock().iter().any(|entries| entries.unexpected && entries.key == key)
    }
    pub(crate) fn list(&self) -> Vec<QuarantinedWrite> {
        self.0.lock().clone()
    }
}
