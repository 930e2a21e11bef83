//! The keys that a transaction has locked, with their base versions, and the writes and read checks derived
//! from them at commit.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::ids::{Height, Key, KeyMap, KeyVersion};
use crate::locks::LockMode;
use crate::quorum::ClusterMode;
use crate::txn::{ReadCheck, Write};
use crate::wire::RowVersion;

#[derive(Clone, Copy, Debug)]
pub struct LockedKey {
    pub mode: LockMode,
    /// The newest committed version when the key was locked.
    pub base: Option<KeyVersion>,
    /// Whether the row existed, and was not deleted, when the key was locked.
    pub live: bool,
    /// Whether the commit requires the key to be unchanged even if the transaction does not write it.
    pub check: bool,
    /// Whether writing this key conflicts with concurrent transactions that have a read check on it, as when
    /// deleting a row that a foreign key may reference.
    pub sealed: bool,
    /// Whether the row was locked by FOR UPDATE or matched by an UPDATE. If the transaction writes any row,
    /// it also rewrites this one.
    pub for_update: bool,
    /// Whether a deletion of the key is written even if no committed row exists, so that it conflicts with
    /// concurrent writes of the key.
    pub needs_tombstone: bool,
    /// Whether the key is an index entry that no transaction can write without writing its locked row.
    pub follows_row: bool,
}

impl LockedKey {
    pub fn height(&self) -> Height {
        self.base.map_or(Height(0), |base| base.height)
    }
    /// Returns whether a commit that leaves the key with this value must write the key.
    pub(crate) fn is_written_by(&self, value: Option<&Bytes>) -> bool {
        value.is_some() || self.live || self.needs_tombstone
    }
    /// Returns whether the existing lock is at least as strong as `mode`.
    pub fn covers(&self, mode: LockMode) -> bool {
        self.mode == LockMode::Exclusive || mode == LockMode::Shared
    }
}

/// Records a lock and the row version that was read under it. If the key was locked before, the first version
/// read is kept. Returns false if the version has changed since, in which case the transaction can no longer
/// commit.
pub fn record_lock(
    locked: &mut KeyMap<LockedKey>,
    key: &Key,
    mode: LockMode,
    check: bool,
    version: Option<&RowVersion>,
) -> bool {
    let base = version.map(|version| version.ver);
    let live = version.is_some_and(|version| version.value.is_some());
    let new = LockedKey {
        mode,
        base,
        live,
        check,
        sealed: false,
        for_update: false,
        needs_tombstone: false,
        follows_row: false,
    };
    let locked = locked.entry(key.clone()).or_insert(new);
    if !locked.covers(mode) {
        locked.mode = mode;
    }
    locked.check |= check;
    // A tombstone and an absent key count as the same version. Between the two reads, the tombstone may have
    // been purged, or fetched again from a storage node that still has it.
    let purged = !live && !locked.live && (base.is_none() || locked.base.is_none());
    locked.base == base || purged
}

/// Builds a transaction's writes and, in multi-master mode, its read checks. Every changed key must be
/// locked. `unlocked` has further writes, in key order.
pub fn build_write_set(
    locked: &KeyMap<LockedKey>,
    changes: BTreeMap<Key, Option<Bytes>>,
    unlocked: Vec<Write>,
    mode: ClusterMode,
) -> (Vec<Write>, Vec<ReadCheck>) {
    let (has_unlocked, mut writes, mut checks) = (!unlocked.is_empty(), unlocked, Vec::new());
    writes.reserve(changes.len());
    for (key, value) in changes {
        let held @ LockedKey { base, sealed, .. } = locked[&key];
        // A key that is not written keeps its read check, if it had one.
        if held.is_written_by(value.as_ref()) {
            if sealed && mode == ClusterMode::MultiMaster {
                checks.push(ReadCheck { key: key.clone(), base });
            }
            writes.push(Write { key, base, value });
        }
    }
    if has_unlocked {
        writes.sort_by(|a, b| a.key.cmp(&b.key));
    }
    if mode == ClusterMode::MultiMaster && !writes.is_empty() {
        let is_written = |key: &Key| writes.binary_search_by(|write| write.key.cmp(key)).is_ok();
        let checked = locked.iter().filter(|(key, locked)| locked.check && !is_written(key));
        checks.extend(checked.map(|(key, locked)| ReadCheck { key: key.clone(), base: locked.base }));
        checks.sort_by(|a, b| a.key.cmp(&b.key));
    }
    (writes, checks)
}
