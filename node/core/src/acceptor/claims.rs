//! What undecided transactions claim, and who conflicts with whom.

use std::cmp::Ordering;

use smallvec::SmallVec;

use crate::ids::{Height, Key, KeyMap, TxnId, Ver};
use crate::mistakes::{Mistake, made};
use crate::purge::is_floor;
use crate::txn::{Check, SharedTxn, Txn, Write};

/// A write or a check of one key.
#[derive(Clone, Copy)]
struct Claim {
    writes: bool,
    /// The height of its base.
    base: Height,
    /// The base is a floor: its height does not tell which version came before.
    floor: bool,
}

impl Claim {
    fn new(writes: bool, base: Option<Ver>) -> Claim {
        let floor = is_floor(base) && !made(Mistake::FloorComparedByHeight);
        Claim { writes, base: base.map_or(Height(0), |base| base.height), floor }
    }
    /// One of the two writes, and both have the same base. A floor stands for any base that its transaction has not seen
    /// replaced.
    fn conflicts(self, txn: &Txn, theirs: Claim, other: &Txn) -> bool {
        let rivals = match self.floor || theirs.floor {
            true => !txn.deps.sees(other.id) && !other.deps.sees(txn.id),
            false => self.base == theirs.base,
        };
        (self.writes || theirs.writes) && rivals
    }
    /// Whether the version came after the base.
    fn precedes(self, txn: &Txn, version: Ver) -> bool {
        if self.floor { !txn.deps.sees(version.txn) } else { version.height > self.base }
    }
}

/// Which undecided transactions claim which keys.
#[derive(Default)]
pub(super) struct Claims {
    keys: KeyMap<SmallVec<[(SharedTxn, Claim); 2]>>,
    /// Large ones are as they came: others' keys are looked for in them.
    large: Vec<SharedTxn>,
    /// So are those that seal keys.
    sealing: Vec<SharedTxn>,
}

impl Claims {
    pub(super) fn add(&mut self, txn: &SharedTxn) {
        if txn.bulk.is_some() {
            return put_large(&mut self.large, txn);
        }
        if seals(txn) {
            put_large(&mut self.sealing, txn);
        }
        for (key, claim) in claims(txn) {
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
        for (key, _) in claims(txn) {
            if let Some(entry) = self.keys.get_mut(key) {
                entry.retain(|(other, _)| other.id != txn.id);
                if entry.is_empty() {
                    self.keys.remove(key);
                }
            }
        }
    }
    /// Others that conflict with the transaction, or only with what it writes; and those of which one seals what the other
    /// has checked.
    pub(super) fn against(&self, txn: &Txn, writes_only: bool) -> SmallVec<[TxnId; 2]> {
        let mut found = SmallVec::new();
        let mut meet = |mine: Claim, held: &[(SharedTxn, Claim)]| {
            let others = held
                .iter()
                .filter(|(other, theirs)| other.id != txn.id && mine.conflicts(txn, *theirs, other));
            found.extend(others.map(|(other, _)| other.id));
        };
        let counts = |mine: Claim| !writes_only || mine.writes;
        if self.keys.len() < txn.writes.len() + txn.checks.len() {
            for (key, held) in &self.keys {
                claim(txn, key).filter(|mine| counts(*mine)).into_iter().for_each(|mine| meet(mine, held));
            }
            found.sort_unstable(); // in no order until now
        } else {
            for (key, mine) in claims(txn).filter(|(_, mine)| counts(*mine)) {
                self.keys.get(key).into_iter().for_each(|held| meet(mine, held));
            }
        }
        let large = self.large.iter().filter(|other| other.id != txn.id && clash(txn, writes_only, other));
        found.extend(large.map(|other| other.id));
        let sealing = self.sealing.iter().filter(|other| other.id != txn.id && orphans(txn, other));
        found.extend(sealing.map(|other| other.id));
        if seals(txn) {
            let written = |check: &Check| Some((self.keys.get(&check.key)?, written(txn, &check.key)?));
            for (held, write) in txn.checks.iter().filter_map(written) {
                let older = |other: &Txn, theirs: Claim| {
                    !theirs.writes && theirs.precedes(other, write.version(txn.id))
                };
                let unseen = |id: TxnId| id != txn.id && !txn.deps.sees(id);
                let children =
                    held.iter().filter(|(other, theirs)| older(other, *theirs) && unseen(other.id));
                found.extend(children.map(|(other, _)| other.id));
            }
        }
        found
    }
}

/// In place of what was known of it before.
pub(super) fn put_large(large: &mut Vec<SharedTxn>, txn: &SharedTxn) {
    large.retain(|other| other.id != txn.id);
    large.push(txn.clone());
}

/// Whether the other has made a newer version of something that the transaction replaces or checks.
pub(super) fn overtaken_by(txn: &Txn, writes_only: bool, other: &Txn) -> bool {
    let newer = |mine: Claim, theirs: &Write| mine.precedes(txn, theirs.version(other.id));
    meet(&txn.writes, &other.writes, |mine, theirs| newer(mine.claim(), theirs))
        || !writes_only && meet(&txn.checks, &other.writes, |mine, theirs| newer(mine.claim(), theirs))
}

/// Whether the transaction seals a key.
pub(super) fn seals(txn: &Txn) -> bool {
    meet(&txn.checks, &txn.writes, |_, _| true)
}

/// Whether the parent seals what the child has checked, and has not seen it. Which version the child has checked does not
/// matter: another transaction that the parent has seen, and the child's commit has not, may have changed the key since.
pub(super) fn orphans(child: &Txn, parent: &Txn) -> bool {
    let sealed = |key: &Key| parent.checks.binary_search_by(|check| check.key.cmp(key)).is_ok();
    let older = |check: &Check, write: &Write| {
        check.claim().precedes(child, write.version(parent.id))
            && sealed(&write.key)
            && written(child, &check.key).is_none()
    };
    !parent.deps.sees(child.id) && seals(parent) && meet(&child.checks, &parent.writes, older)
}

/// Whether one of the two may not commit if the other does.
fn clash(txn: &Txn, writes_only: bool, other: &Txn) -> bool {
    let conflict = |mine: Claim, theirs: Claim| mine.conflicts(txn, theirs, other);
    meet(&txn.writes, &other.writes, |mine, theirs| conflict(mine.claim(), theirs.claim()))
        || meet(&txn.writes, &other.checks, |mine, theirs| conflict(mine.claim(), theirs.claim()))
        || !writes_only
            && meet(&txn.checks, &other.writes, |mine, theirs| conflict(mine.claim(), theirs.claim()))
        || orphans(txn, other)
        || orphans(other, txn)
}

/// Whether the condition holds for a key that both name. Both are in order: what lies between two common keys is leapt
/// over, so that two large transactions of different rows cost next to nothing.
fn meet<A: Keyed, B: Keyed>(mut ours: &[A], mut theirs: &[B], condition: impl Fn(&A, &B) -> bool) -> bool {
    while let (Some(a), Some(b)) = (ours.first(), theirs.first()) {
        match a.key().cmp(b.key()) {
            Ordering::Less => ours = &ours[before(ours, b.key())..],
            Ordering::Greater => theirs = &theirs[before(theirs, a.key())..],
            Ordering::Equal if condition(a, b) => return true,
            Ordering::Equal => (ours, theirs) = (&ours[1..], &theirs[1..]),
        }
    }
    false
}

/// How many keys come before this one, of which the first does.
fn before<T: Keyed>(list: &[T], key: &Key) -> usize {
    let mut end = 1;
    while end < list.len() && list[end].key() < key {
        end *= 2;
    }
    let from = end / 2;
    from + list[from..end.min(list.len())].partition_point(|one| one.key() < key)
}

trait Keyed {
    fn key(&self) -> &Key;
    fn claim(&self) -> Claim;
}
impl Keyed for Write {
    fn claim(&self) -> Claim {
        Claim::new(true, self.base)
    }
    fn key(&self) -> &Key {
        &self.key
    }
}
impl Keyed for Check {
    fn claim(&self) -> Claim {
        Claim::new(false, self.base)
    }
    fn key(&self) -> &Key {
        &self.key
    }
}

/// What the transaction claims of a key.
fn claim(txn: &Txn, key: &Key) -> Option<Claim> {
    let check = || {
        let found = txn.checks.binary_search_by(|check| check.key.cmp(key)).ok()?;
        Some(txn.checks[found].claim())
    };
    written(txn, key).map(Keyed::claim).or_else(check)
}

/// Whether the version is newer than what the transaction replaces or checks.
pub(super) fn overtakes(txn: &Txn, writes_only: bool, key: &Key, version: Ver) -> bool {
    claim(txn, key).is_some_and(|mine| (mine.writes || !writes_only) && mine.precedes(txn, version))
}

pub(super) fn written<'a>(txn: &'a Txn, key: &Key) -> Option<&'a Write> {
    txn.writes.binary_search_by(|write| write.key.cmp(key)).ok().map(|found| &txn.writes[found])
}

fn claims(txn: &Txn) -> impl Iterator<Item = (&Key, Claim)> {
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
    fn common_keys_are_found_wherever_they_stand() {
        let all: Vec<u8> = (0..=200).collect();
        let never = |_: &Write, _: &Write| false;
        assert!(!meet(&writes(&all), &writes(&all), never));
        for (ours, theirs, common) in [
            (&all[..], &[150][..], true),
            (&[7], &all, true),
            (&[1, 3, 5, 201], &[0, 2, 4, 6, 199, 201], true),
            (&[1, 3, 5], &[0, 2, 4, 6], false),
            (&[], &all, false),
            (&all, &[201, 202], false),
        ] {
            assert_eq!(meet(&writes(ours), &writes(theirs), |_, _| true), common, "{ours:?} {theirs:?}");
        }
    }
}
