//! Ordered range scans that merge the memtable and the LSM trees.

use std::cmp::Ordering;

use bytes::BytesMut;
use fjall::{Readable, UserKey, UserValue};
use node_core::ids::{Height, Key, KeyVersion, TxnId, VersionVector};
use node_core::wire::{BlockRowsBuilder, RowVersion, RowVersions, decode_live_version};

use super::memtable::{MemtableRange, VersionChain};
use super::trees::StoredRows;
use super::{RowStore, RowStoreError, VERSION_BYTES, decode, decode_shared, keys};

/// The size of the allocations that consecutive scanned rows share.
const ROW_BUFFER_BYTES: usize = 8 << 10;

/// A cursor over a key range.
pub(super) struct RangeScan<'a> {
    store: &'a RowStore,
    /// The version vector of the transactions that the scan sees.
    pub(super) at: VersionVector,
    pub(super) complete_from: VersionVector,
    /// The key at which the scan ends early, if the memtable's rows in the range exceeded the size limit.
    pub(super) limit_key: Option<Key>,
    /// Whether all rows are being copied from another storage node. The LSM tree may then hold versions newer
    /// than `at`, and the scan returns them.
    copying: bool,
    reverse: bool,
    memory: std::iter::Peekable<std::vec::IntoIter<(Key, VersionChain)>>,
    stored: StoredRows,
    next_stored: Option<(UserKey, UserValue)>,
    row_buffer: BytesMut,
}

/// A scanned row with the versions found so far, newest first.
pub(super) struct ScannedRow {
    pub(super) key: Key,
    versions: VersionChain,
}

impl ScannedRow {
    pub(super) fn newest_version(&self) -> &RowVersion {
        &self.versions[0]
    }
    /// Returns the row with only its newest version.
    pub(super) fn into_newest(mut self) -> RowVersions {
        self.versions.truncate(1);
        RowVersions { key: self.key, versions: self.versions }
    }
}

impl RowStore {
    /// Starts a scan of a key range. It ends early after about `bytes_max` of memtable rows.
    pub(super) fn scan(
        &self,
        (start, end): (&Key, Option<&Key>),
        reverse: bool,
        bytes_max: usize,
    ) -> Result<RangeScan<'_>, RowStoreError> {
        // Clamp the end, so that an empty range does not start after its end.
        let end = end.map(|end| end.max(start).clone());
        let trees = self.index_trees.read();
        let part = self.memtable.read_range(&self.db, (start, end.as_ref()), reverse, bytes_max);
        let MemtableRange { at, complete_from, copying, dropping, snapshot, rows, limit_key } = part;
        let (from, to) = match (&limit_key, reverse) {
            (Some(limit_key), false) => (start, Some(limit_key)),
            (Some(limit_key), true) => (limit_key, end.as_ref()),
            (None, _) => (start, end.as_ref()),
        };
        let stored = StoredRows::new((&self.latest, &trees), snapshot, (from, to), reverse, dropping);
        drop(trees);
        let mut scan = RangeScan {
            store: self,
            at,
            complete_from,
            limit_key,
            copying,
            reverse,
            memory: rows.into_iter().peekable(),
            stored,
            next_stored: None,
            row_buffer: BytesMut::new(),
        };
        scan.advance()?;
        Ok(scan)
    }
}

impl RangeScan<'_> {
    fn advance(&mut self) -> Result<(), RowStoreError> {
        self.next_stored = self.stored.next_row().map_err(self.store.store_error("read"))?;
        Ok(())
    }
    /// Adds the next row of a forward scan to `rows` and returns its size, if the row is in the LSM tree, and has
    /// the same version in every snapshot from `oldest` on. Most rows are, and they need no allocation.
    pub(super) fn pack_settled_row(
        &mut self,
        oldest: &VersionVector,
        rows: &mut BlockRowsBuilder,
    ) -> Result<Option<usize>, RowStoreError> {
        let Some((key, value)) = &self.next_stored else { return Ok(None) };
        let is_next = self.memory.peek().is_none_or(|(other, _)| key[..] < other[..]);
        let version =
            decode_live_version(value).filter(|(ver, _)| oldest.sees(ver.txn) && self.at.sees(ver.txn));
        let Some((ver, value)) = version.filter(|_| is_next) else { return Ok(None) };
        rows.push_version(key, ver, value);
        let bytes = key.len() + VERSION_BYTES + value.len();
        self.advance().map(|()| Some(bytes))
    }
    /// Returns the next row, or `None` at the end of the range or at `limit_key`.
    pub(super) fn next_row(&mut self) -> Result<Option<ScannedRow>, RowStoreError> {
        loop {
            let order = match (self.memory.peek(), &self.next_stored) {
                (None, None) => return Ok(None),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((a, _)), Some((b, _))) if self.reverse => b[..].cmp(a),
                (Some((a, _)), Some((b, _))) => a[..].cmp(b),
            };
            let (mut key, mut versions) = self.memory.next_if(|_| order.is_le()).unwrap_or_default();
            if let Some((stored_key, value)) = self.next_stored.take_if(|_| order.is_ge()) {
                let length = stored_key.len() + value.len();
                if self.row_buffer.capacity() < length {
                    self.row_buffer = BytesMut::with_capacity(length.max(ROW_BUFFER_BYTES));
                }
                let [stored_key, value] = [stored_key, value].map(|part| {
                    self.row_buffer.extend_from_slice(&part);
                    self.row_buffer.split().freeze()
                });
                key = stored_key;
                let stored: RowVersion = decode_shared("row", value)?;
                if self.copying || self.at.sees(stored.ver.txn) {
                    insert_version(&mut versions, stored);
                } else if versions.is_empty() {
                    versions.extend(self.previous_visible_version(&key)?);
                }
                self.advance()?;
            }
            if !versions.is_empty() {
                return Ok(Some(ScannedRow { key, versions }));
            }
        }
    }
    /// Returns a row's superseded versions from the LSM tree, newest first, each with the transaction that
    /// superseded it.
    fn superseded_versions(
        &self,
        key: &Key,
    ) -> impl Iterator<Item = Result<(TxnId, RowVersion), RowStoreError>> {
        let stored = self.stored.snapshot().prefix(&self.store.history, keys::history_prefix(key));
        stored.map(move |guard| {
            let value = guard.value().map_err(self.store.store_error("read"))?;
            decode("old row", &value)
        })
    }
    /// Returns the version that a row had before a transaction that is being written directly to SSTables and
    /// is not visible yet.
    fn previous_visible_version(&self, key: &Key) -> Result<Option<RowVersion>, RowStoreError> {
        for older in self.superseded_versions(key) {
            let (by, older) = older?;
            if self.at.sees(older.ver.txn) {
                return Ok(Some(if self.at.sees(by) { inferred_tombstone(by, &older) } else { older }));
            }
        }
        Ok(None)
    }
    /// Returns a row with its newest version and the older versions that a snapshot at or after `from` may
    /// see.
    pub(super) fn load_versions(
        &self,
        found: ScannedRow,
        from: &VersionVector,
    ) -> Result<RowVersions, RowStoreError> {
        let ScannedRow { key, mut versions } = found;
        let mut oldest_needed = versions.iter().position(|version| from.sees(version.ver.txn));
        if oldest_needed.is_none() && versions.last().is_some_and(|oldest| oldest.ver.height > Height(1)) {
            for older in self.superseded_versions(&key) {
                let (by, older) = older?;
                // Infer a purged tombstone from a missing successor version only if the snapshot `from` is
                // still readable. For an older snapshot, the successor may instead have been removed as
                // obsolete.
                if from.covers(&self.complete_from)
                    && self.at.sees(by)
                    && versions.iter().all(|newer| newer.ver.txn != by)
                {
                    insert_version(&mut versions, inferred_tombstone(by, &older));
                    if from.sees(by) {
                        oldest_needed = Some(versions.len() - 1);
                        break;
                    }
                }
                let last = from.sees(older.ver.txn);
                insert_version(&mut versions, older);
                if last {
                    oldest_needed = Some(versions.len() - 1);
                    break;
                }
            }
        }
        versions.truncate(oldest_needed.map_or(versions.len(), |oldest_needed| oldest_needed + 1));
        Ok(RowVersions { key, versions })
    }
}

/// Reconstructs the missing version with which transaction `by` superseded the row version `of`. The missing
/// version can only have been a tombstone: one that was purged, or that was overwritten by a transaction that
/// assumed it had been purged.
fn inferred_tombstone(by: TxnId, of: &RowVersion) -> RowVersion {
    RowVersion { ver: KeyVersion { height: Height(of.ver.height.0 + 1), txn: by }, value: None }
}

/// Inserts a row version into a list sorted by height (version number), unless one of the same height is
/// present. The inserted version can be the newest only while rows are being copied from another node.
fn insert_version(versions: &mut VersionChain, version: RowVersion) {
    let position =
        versions.iter().position(|have| have.ver.height <= version.ver.height).unwrap_or(versions.len());
    if versions.get(position).is_none_or(|have| have.ver.height != version.ver.height) {
        versions.insert(position, version);
    }
}
