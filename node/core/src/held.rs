//! What a transaction has locked, each key at its *base*, and what follows for its commit.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::ids::{Height, Key, KeyMap, Ver};
use crate::locks::LockMode;
use crate::quorum::Mode;
use crate::txn::{Check, Write};
use crate::wire::RowVersion;

#[derive(Clone, Copy, Debug)]
pub struct Held {
    pub mode: LockMode,
    /// The newest committed version when it was locked.
    pub base: Option<Ver>,
    /// That version was not a tombstone.
    live: bool,
    /// The commit needs the key unchanged even if the transaction does not write it.
    pub check: bool,
    /// If the transaction writes the key, nobody may have checked it unseen.
    pub sealed: bool,
    /// The row was locked by FOR UPDATE, or matched by an UPDATE. A transaction that writes anything writes this row too.
    pub write_intent: bool,
}

impl Held {
    pub fn height(&self) -> Height {
        self.base.map_or(Height(0), |base| base.height)
    }
    /// Whether a lock of this mode adds nothing.
    pub fn covers(&self, mode: LockMode) -> bool {
        self.mode == LockMode::Exclusive || mode == LockMode::Shared
    }
}

/// Remembers what was locked, and read under the lock. The base that was read first stays: false if the key has another
/// one now, and the transaction is lost.
pub fn note(
    held: &mut KeyMap<Held>,
    key: &Key,
    mode: LockMode,
    check: bool,
    version: Option<&RowVersion>,
) -> bool {
    let base = version.map(|version| version.ver);
    let live = version.is_some_and(|version| version.value.is_some());
    let new = Held { mode, base, live, check, sealed: false, write_intent: false };
    let held = held.entry(key.clone()).or_insert(new);
    if !held.covers(mode) {
        held.mode = mode;
    }
    held.check |= check;
    // A tombstone may be purged, or read again from a storage node that still has it, between the two reads.
    let purged = !live && !held.live && (base.is_none() || held.base.is_none());
    held.base == base || purged
}

/// What a transaction writes and, where storage nodes look at that, checks. Each changed key is held.
pub fn proposal(
    held: &mut KeyMap<Held>,
    changes: BTreeMap<Key, Option<Bytes>>,
    mode: Mode,
) -> (Vec<Write>, Vec<Check>) {
    let (mut writes, mut checks) = (Vec::new(), Vec::new());
    for (key, value) in changes {
        let Held { base, live, sealed, .. } = held[&key];
        // Deleting what is not there changes nothing; the key remains a check if it was one.
        if value.is_some() || live {
            held.remove(&key);
            if sealed && mode == Mode::MultiMaster {
                checks.push(Check { key: key.clone(), base });
            }
            writes.push(Write { key, base, value });
        }
    }
    if mode == Mode::MultiMaster && !writes.is_empty() {
        let checked = held.iter().filter(|(_, held)| held.check);
        checks.extend(checked.map(|(key, held)| Check { key: key.clone(), base: held.base }));
        checks.sort_by(|a, b| a.key.cmp(&b.key));
    }
    (writes, checks)
}
