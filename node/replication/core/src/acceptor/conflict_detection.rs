//! Conflict detection between the writes, read checks and read ranges of undecided transactions.

use std::cmp::Ordering;

use smallvec::SmallVec;

use crate::ids::{Height, Key, KeyMap, KeyVersion, TxnId};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::parent_checks::is_parent_check;
use crate::purge::is_purge_floor_version;
use crate::read_ranges::{ReadRanges, is_phantom_for};
use crate::txn::{ReadCheck, SharedTxn, Txn, Write};

/// The accesses of a transaction whose base versions must still be the newest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BaseScope {
    Writes,
    /// The writes and the read checks, except for parent checks.
    Exact,
    All,
}

impl BaseScope {
    fn includes(self, access: KeyAccess) -> bool {
        match self {
            BaseScope::Writes => access.writes(),
            BaseScope::Exact => access.kind != AccessKind::ParentCheck,
            BaseScope::All => true,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AccessKind {
    Put,
    Delete,
    Check,
    ParentCheck,
}

/// A transaction's write or read check of one key.
#[derive(Clone, Copy)]
struct KeyAccess {
    kind: AccessKind,
    /// The version number of the key that the transaction read or replaces.
    base: Height,
    /// Whether the base version is a placeholder for a key that may have been purged
    /// ([`crate::purge::floor`]). Its version number then does not identify a real version.
    floor: bool,
}

impl KeyAccess {
    fn new(kind: AccessKind, base: Option<KeyVersion>) -> KeyAccess {
        let floor = is_purge_floor_version(base) && !is_injected(InjectedBug::FloorComparedByHeight);
        KeyAccess { kind, base: base.map_or(Height(0), |base| base.height), floor }
    }
    fn writes(self) -> bool {
        matches!(self.kind, AccessKind::Put | AccessKind::Delete)
    }
    /// Returns whether two claims on a key conflict: they are based on the same version, and at least one is
    /// a write. If either is based on the placeholder for a purged key, version numbers cannot be compared,
    /// so the bases count as equal unless one transaction has seen the other.
    ///
    /// A parent check does not conflict with a new value. If that write is a seal, [`breaks_seal`] finds it.
    fn conflicts_with(self, txn: &Txn, other_claim: KeyAccess, other: &Txn) -> bool {
        let rivals = match self.floor || other_claim.floor {
            true => !txn.deps.sees(other.id) && !other.deps.sees(txn.id),
            false => self.base == other_claim.base,
        };
        let is_parent_update = matches!(
            (self.kind, other_claim.kind),
            (AccessKind::ParentCheck, AccessKind::Put) | (AccessKind::Put, AccessKind::ParentCheck)
        );
        (self.writes() || other_claim.writes()) && rivals && !is_parent_update
    }
    /// Returns whether `version` is newer than the version on which this write or read check is based.
    fn precedes(self, txn: &Txn, version: KeyVersion) -> bool {
        if self.floor { !txn.deps.sees(version.txn) } else { version.height > self.base }
    }
}

/// Index of the keys that undecided transactions write or check.
#[derive(Default)]
pub(super) struct KeyAccessIndex {
    keys: KeyMap<SmallVec<(SharedTxn, KeyAccess), 2>>,
    /// Large transactions. They are not indexed by key; lookups search their sorted key lists.
    large: Vec<SharedTxn>,
    /// Small transactions that seal (both write and read-check) at least one key.
    sealing: Vec<SharedTxn>,
    /// Small transactions that have read ranges.
    range_readers: Vec<SharedTxn>,
}

impl KeyAccessIndex {
    pub(super) fn add(&mut self, txn: &SharedTxn) {
        if txn.bulk.is_some() {
            return upsert_txn(&mut self.large, txn);
        }
        if seals_any_key(txn) {
            upsert_txn(&mut self.sealing, txn);
        }
        if !ReadRanges::of(&txn.checks).is_empty() {
            upsert_txn(&mut self.range_readers, txn);
        }
        for (key, claim) in key_claims(txn) {
            let entry = self.keys.entry(key.clone()).or_default();
            if !entry.iter().any(|(other, _)| other.id == txn.id) {
                entry.push((txn.clone(), claim));
            }
        }
    }
    pub(super) fn remove(&mut self, txn: &Txn) {
        if txn.bulk.is_some() {
            return self.large.retain(|other| other.id != txn.id);
        }
        self.sealing.retain(|other| other.id != txn.id);
        self.range_readers.retain(|other| other.id != txn.id);
        for (key, _) in key_claims(txn) {
            if let Some(entry) = self.keys.get_mut(key) {
                entry.retain(|(other, _)| other.id != txn.id);
                if entry.is_empty() {
                    self.keys.remove(key);
                }
            }
        }
    }
    /// Returns the other undecided transactions that conflict with `txn`, or only with its writes if
    /// `writes_only` is set. It is also a conflict if one transaction seals (writes and read-checks) a key on
    /// which the other has a read check.
    pub(super) fn find_conflicts(&self, txn: &Txn, writes_only: bool) -> SmallVec<TxnId, 2> {
        let mut found = SmallVec::new();
        let mut any_common_key = |own_claim: KeyAccess, held: &[(SharedTxn, KeyAccess)]| {
            let others = held.iter().filter(|(other, other_claim)| {
                other.id != txn.id && own_claim.conflicts_with(txn, *other_claim, other)
            });
            found.extend(others.map(|(other, _)| other.id));
        };
        let counts = |own_claim: KeyAccess| !writes_only || own_claim.writes();
        if self.keys.len() < txn.writes.len() + txn.checks.len() {
            for (key, held) in &self.keys {
                claim(txn, key)
                    .filter(|own_claim| counts(*own_claim))
                    .into_iter()
                    .for_each(|own_claim| any_common_key(own_claim, held));
            }
            found.sort_unstable(); // hash map order is not deterministic
        } else {
            for (key, own_claim) in key_claims(txn).filter(|(_, own_claim)| counts(*own_claim)) {
                self.keys.get(key).into_iter().for_each(|held| any_common_key(own_claim, held));
            }
        }
        let large =
            self.large.iter().filter(|other| other.id != txn.id && txns_conflict(txn, writes_only, other));
        found.extend(large.map(|other| other.id));
        let sealing = self.sealing.iter().filter(|other| other.id != txn.id && breaks_seal(txn, other));
        found.extend(sealing.map(|other| other.id));
        if seals_any_key(txn) {
            let written =
                |check: &ReadCheck| Some((self.keys.get(&check.key)?, find_write(txn, &check.key)?));
            for (held, write) in txn.checks.iter().filter_map(written) {
                let older = |other: &Txn, other_claim: KeyAccess| {
                    !other_claim.writes() && other_claim.precedes(other, write.version(txn.id))
                };
                let unseen = |id: TxnId| id != txn.id && !txn.deps.sees(id);
                let children =
                    held.iter().filter(|(other, other_claim)| older(other, *other_claim) && unseen(other.id));
                found.extend(children.map(|(other, _)| other.id));
            }
        }
        if !is_injected(InjectedBug::RangeIgnoresIntents) {
            found.extend(self.find_range_conflicts(txn, writes_only));
        }
        found
    }
    /// Returns whether another small transaction writes a version slot that `txn` writes. This is for assertions, so
    /// it compares the writes themselves and shares no rule with [`KeyAccessIndex::find_conflicts`].
    pub(super) fn has_rival_writer(&self, txn: &Txn) -> bool {
        txn.writes.iter().any(|write| {
            let is_rival = |other: &Txn| {
                let Some(other_write) = find_write(other, &write.key) else { return false };
                match is_purge_floor_version(write.base) || is_purge_floor_version(other_write.base) {
                    true => !txn.deps.sees(other.id) && !other.deps.sees(txn.id),
                    false => write.height() == other_write.height(),
                }
            };
            let mut claims = self.keys.get(&write.key).into_iter().flatten();
            claims.any(|(other, _)| other.id != txn.id && is_rival(other))
        })
    }
    /// Returns the undecided transactions into whose read ranges `txn` writes and, unless `writes_only` is
    /// set, those that write into the read ranges of `txn`.
    fn find_range_conflicts(&self, txn: &Txn, writes_only: bool) -> Vec<TxnId> {
        let readers =
            self.range_readers.iter().chain(&self.large).filter(|reader| is_phantom_for(txn, reader));
        let mut found: Vec<TxnId> = readers.map(|reader| reader.id).collect();
        let ranges = ReadRanges::of(&txn.checks);
        if !writes_only && !ranges.is_empty() {
            let within = self.keys.iter().filter(|(key, _)| ranges.contains(key)).flat_map(|(_, held)| held);
            let small = within.filter(|(_, claim)| claim.writes()).map(|(writer, _)| writer);
            let writers = small.chain(&self.large).filter(|writer| is_phantom_for(writer, txn));
            found.extend(writers.map(|writer| writer.id));
        }
        found.sort_unstable(); // hash map order is not deterministic
        found.dedup();
        found
    }
}

/// Adds the transaction to the list, replacing any entry with the same id.
pub(super) fn upsert_txn(large: &mut Vec<SharedTxn>, txn: &SharedTxn) {
    large.retain(|other| other.id != txn.id);
    large.push(txn.clone());
}

/// Returns whether `other` wrote a newer version of a key that `txn` accesses within the scope.
pub(super) fn is_invalidated_by(txn: &Txn, scope: BaseScope, other: &Txn) -> bool {
    let newer = |own_claim: KeyAccess, other_write: &Write| {
        scope.includes(own_claim) && own_claim.precedes(txn, other_write.version(other.id))
    };
    any_common_key(&txn.writes, &other.writes, |own_claim, other_write| newer(own_claim.claim(), other_write))
        || scope != BaseScope::Writes
            && any_common_key(&txn.checks, &other.writes, |own_claim, other_write| {
                newer(own_claim.claim(), other_write)
            })
}

/// Returns whether the transaction has both a write and a read check for the same key.
pub(super) fn seals_any_key(txn: &Txn) -> bool {
    any_common_key(&txn.checks, &txn.writes, |_, _| true)
}

/// Returns whether `parent` seals (writes and read-checks) a key on which `child` has a read check, and
/// `parent` has not seen `child`. For example, `parent` deletes a row that `child` references by a foreign
/// key. The two need not have read the same version of the key, because a third transaction may have changed
/// it in between.
pub(super) fn breaks_seal(child: &Txn, parent: &Txn) -> bool {
    let sealed = |key: &Key| parent.checks.binary_search_by(|check| check.key.cmp(key)).is_ok();
    let older = |check: &ReadCheck, write: &Write| {
        check.claim().precedes(child, write.version(parent.id))
            && sealed(&write.key)
            && find_write(child, &check.key).is_none()
    };
    !parent.deps.sees(child.id)
        && seals_any_key(parent)
        && any_common_key(&child.checks, &parent.writes, older)
}

/// Returns whether at most one of the two transactions may commit.
fn txns_conflict(txn: &Txn, writes_only: bool, other: &Txn) -> bool {
    let conflict =
        |own_claim: KeyAccess, other_claim: KeyAccess| own_claim.conflicts_with(txn, other_claim, other);
    any_common_key(&txn.writes, &other.writes, |own_claim, other_claim| {
        conflict(own_claim.claim(), other_claim.claim())
    }) || any_common_key(&txn.writes, &other.checks, |own_claim, other_claim| {
        conflict(own_claim.claim(), other_claim.claim())
    }) || !writes_only
        && any_common_key(&txn.checks, &other.writes, |own_claim, other_claim| {
            conflict(own_claim.claim(), other_claim.claim())
        })
        || breaks_seal(txn, other)
        || breaks_seal(other, txn)
}

/// Returns whether `condition` holds for some key that is in both sorted lists. Keys that are in only one
/// list are skipped by exponential search, so large transactions on disjoint rows are cheap to compare.
fn any_common_key<A: HasKey, B: HasKey>(
    mut left: &[A],
    mut right: &[B],
    condition: impl Fn(&A, &B) -> bool,
) -> bool {
    while let (Some(a), Some(b)) = (left.first(), right.first()) {
        match a.key().cmp(b.key()) {
            Ordering::Less => left = &left[count_keys_before(left, b.key())..],
            Ordering::Greater => right = &right[count_keys_before(right, a.key())..],
            Ordering::Equal if condition(a, b) => return true,
            Ordering::Equal => (left, right) = (&left[1..], &right[1..]),
        }
    }
    false
}

/// Counts the entries that sort before `key`, by exponential search. The first entry must sort before `key`.
fn count_keys_before<T: HasKey>(list: &[T], key: &Key) -> usize {
    let mut end = 1;
    while end < list.len() && list[end].key() < key {
        end *= 2;
    }
    let from = end / 2;
    from + list[from..end.min(list.len())].partition_point(|one| one.key() < key)
}

trait HasKey {
    fn key(&self) -> &Key;
    fn claim(&self) -> KeyAccess;
}
impl HasKey for Write {
    fn claim(&self) -> KeyAccess {
        KeyAccess::new(if self.value.is_some() { AccessKind::Put } else { AccessKind::Delete }, self.base)
    }
    fn key(&self) -> &Key {
        &self.key
    }
}
impl HasKey for ReadCheck {
    fn claim(&self) -> KeyAccess {
        let kind = if is_parent_check(self.base) { AccessKind::ParentCheck } else { AccessKind::Check };
        KeyAccess::new(kind, self.base)
    }
    fn key(&self) -> &Key {
        &self.key
    }
}

/// Returns the transaction's claim on the key, preferring a write over a read check.
fn claim(txn: &Txn, key: &Key) -> Option<KeyAccess> {
    let check = || {
        let found = txn.checks.binary_search_by(|check| check.key.cmp(key)).ok()?;
        Some(txn.checks[found].claim())
    };
    find_write(txn, key).map(HasKey::claim).or_else(check)
}

/// Returns whether `version` is newer than the version of `key` on which the transaction based its write or
/// read check.
pub(super) fn is_newer_than_base(txn: &Txn, scope: BaseScope, key: &Key, version: KeyVersion) -> bool {
    claim(txn, key).is_some_and(|own_claim| scope.includes(own_claim) && own_claim.precedes(txn, version))
}

pub(super) fn find_write<'a>(txn: &'a Txn, key: &Key) -> Option<&'a Write> {
    txn.writes.binary_search_by(|write| write.key.cmp(key)).ok().map(|found| &txn.writes[found])
}

fn key_claims(txn: &Txn) -> impl Iterator<Item = (&Key, KeyAccess)> {
    let writes = txn.writes.iter().map(|write| (&write.key, write.claim()));
    writes.chain(txn.checks.iter().map(|check| (&check.key, check.claim())))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn writes(keys: &[u8]) -> Vec<Write> {
        keys.iter()
            .map(|key| Write { key: Bytes::copy_from_slice(&[*key]), base: None, value: None })
            .collect()
    }

    #[test]
    fn common_keys_are_found_at_any_position() {
        let all: Vec<u8> = (0..=200).collect();
        let never = |_: &Write, _: &Write| false;
        assert!(!any_common_key(&writes(&all), &writes(&all), never));
        for (ours, other_claim, common) in [
            (&all[..], &[150][..], true),
            (&[7], &all, true),
            (&[1, 3, 5, 201], &[0, 2, 4, 6, 199, 201], true),
            (&[1, 3, 5], &[0, 2, 4, 6], false),
            (&[], &all, false),
            (&all, &[201, 202], false),
        ] {
            assert_eq!(
                any_common_key(&writes(ours), &writes(other_claim), |_, _| true),
                common,
                "{ours:?} {other_claim:?}"
            );
        }
    }
}
