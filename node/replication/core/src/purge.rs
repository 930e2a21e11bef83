//! Rules for purging tombstones and for writing a key that may have been purged (`docs/rfcs/0016-purge.md`).
//!
//! Every storage node and every cache purges on its own schedule, so for the same key one writer may find a
//! tombstone and another nothing. Three rules make that safe:
//!
//! - A write or read check of a key without a version is based on a [`floor`], which is higher than every
//!   version that the transaction can have seen. The heights of a key therefore still increase.
//! - If a floor is involved, conflicts are decided by what the transactions have seen, not by equal heights.
//! - A storage node rejects a transaction that has not seen everything that the node may have purged.
//!
//! A volume reaches [`PurgeStage::Active`] only once all of its disks have the format for purged rows.

use crate::ids::{Height, KeyVersion, StorageId, StreamPosition, TxnId, VersionVector};
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::membership::DiskGenerations;
use crate::txn::{ReadCheck, Write};
use crate::wire::{RowVersion, wire_enum, wire_struct};

/// One epoch of a writer slot must have fewer than 2^`SEQ_BITS` transactions, which is seven years at 10,000
/// per second.
const SEQ_BITS: u32 = 41;
/// The epochs of all writer slots must sum to less than 2^`EPOCH_BITS`.
const EPOCH_BITS: u32 = 20;

/// A storage node's progress toward enabling purging. It is durable and never decreases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PurgeStage {
    /// The disk has no purged rows.
    #[default]
    Inactive,
    /// The disk has the format for purged rows.
    Prepared,
    /// Every disk of the volume has been prepared: tombstones are purged.
    Active,
}
wire_enum!(PurgeStage { 1 => Inactive, 2 => Prepared, 3 => Active });

/// A storage node's progress toward tombstone purging, sent to its peers with every status reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeStatus {
    pub stage: PurgeStage,
    /// The disk generations known to the sender. Statuses are combined only if these are equal, so that a
    /// replaced disk's status is never counted.
    pub generations: DiskGenerations,
    /// The position up to which the backup archive has received this node's changes, or `None` if it has not
    /// received any recently.
    pub archived: Option<VersionVector>,
}
wire_struct!(PurgeStatus { stage, generations, archived });

/// The newest purge status of each other storage node.
#[derive(Debug)]
pub(crate) struct PeerPurgeStatuses(Vec<Option<PurgeStatus>>);

impl PeerPurgeStatuses {
    pub(crate) fn new(nodes: usize) -> PeerPurgeStatuses {
        PeerPurgeStatuses(vec![None; nodes])
    }
    /// Records a peer's status, or clears it with `None` when the peer disconnects.
    pub(crate) fn set(&mut self, peer: StorageId, status: Option<PurgeStatus>) {
        if let Some(entry) = self.0.get_mut(usize::from(peer.0)) {
            *entry = status;
        }
    }
    /// Returns the next purge stage for this node, once every peer has reached this node's current stage.
    pub(crate) fn next_stage(&self, own: &PurgeStatus) -> Option<PurgeStage> {
        let caught_up = |peer: &&PurgeStatus| peer.generations == own.generations && peer.stage >= own.stage;
        let all = self.0.iter().flatten().filter(caught_up).count() + 1 == self.0.len();
        match own.stage {
            PurgeStage::Inactive if all => Some(PurgeStage::Prepared),
            PurgeStage::Prepared if all => Some(PurgeStage::Active),
            PurgeStage::Inactive | PurgeStage::Prepared | PurgeStage::Active => None,
        }
    }
    /// Returns the furthest archive position on any storage node, or `None` if no node knows of an archive.
    pub(crate) fn archived(&self, own: Option<&VersionVector>) -> Option<VersionVector> {
        let mut positions = self.0.iter().flatten().filter_map(|peer| peer.archived.as_ref()).chain(own);
        let mut furthest = positions.next()?.clone();
        positions.for_each(|position| furthest.join(position));
        Some(furthest)
    }
}

/// Returns whether the version is a tombstone that is visible to every snapshot from `oldest` on, so that
/// removing it changes no read.
pub fn is_purgeable(version: &RowVersion, oldest: &VersionVector) -> bool {
    version.value.is_none()
        && (oldest.sees(version.ver.txn) || is_injected(InjectedBug::TombstonePurgedEarly))
}

/// Returns the floor: a placeholder base version for a key that has no version in the snapshot `deps`, but
/// may have had one that was purged.
///
/// Its height (version number) grows by at least two with every transaction that `deps` includes, and a
/// transaction raises a key to at most one more than its own floor. So the height is above that of every
/// version which `deps` sees.
///
/// Panics if `deps` exceeds `SEQ_BITS` or `EPOCH_BITS`, because that guarantee would no longer hold.
pub fn floor(deps: &VersionVector) -> KeyVersion {
    let height = purge_floor_height(deps)
        .unwrap_or_else(|| panic!("too many epochs or transactions for a floor: {deps}"));
    KeyVersion { height, txn: TxnId::default() }
}

fn purge_floor_height(deps: &VersionVector) -> Option<Height> {
    let mut sum = 0;
    for (_, StreamPosition { epoch, seq }) in deps.iter() {
        if seq.0 >> SEQ_BITS != 0 || epoch.0 >> EPOCH_BITS != 0 {
            return None;
        }
        sum = Some(sum + (epoch.0 << SEQ_BITS) + seq.0).filter(|sum| sum >> (EPOCH_BITS + SEQ_BITS) == 0)?;
    }
    Some(Height(2 * sum))
}

/// Returns whether a base version is the placeholder for a possibly purged key (a [`floor`]). Placeholders
/// use epoch 0, which no real transaction has.
pub fn is_purge_floor_version(base: Option<KeyVersion>) -> bool {
    base.is_some_and(|base| base.txn == TxnId::default())
}

/// Returns whether a version with this number, written by a transaction with these `deps`, replaced the
/// placeholder for a possibly purged key (a [`floor`]).
pub fn replaces_purge_floor(height: Height, deps: &VersionVector) -> bool {
    purge_floor_height(deps).is_some_and(|floor| height.0 == floor.0 + 1)
}

/// Gives every write and read check of an absent key the placeholder base version [`floor`]. This is required
/// once purging is enabled, because the key may have had a tombstone that this instance never saw.
pub fn use_purge_floor_as_base(writes: &mut [Write], checks: &mut [ReadCheck], deps: &VersionVector) {
    if is_injected(InjectedBug::HeightsRestart) {
        return;
    }
    let floor = floor(deps);
    let bases = writes.iter_mut().map(|write| &mut write.base);
    for base in bases.chain(checks.iter_mut().map(|check| &mut check.base)) {
        base.get_or_insert(floor);
    }
}

#[cfg(test)]
mod tests;
