//! When tombstones may be removed, and how a key is written that may have had one (`docs/rfcs/0016-purge.md`).
//!
//! Every storage node and every cache purges on its own schedule, so two writers may find a tombstone and nothing for the
//! same key. Three rules make that safe:
//!
//! - A write or check of a key without a version is based on a [`floor`], which is higher than every version that the
//!   transaction can have seen. The heights of a key therefore still grow.
//! - Where a floor is involved, conflicts are decided by what the transactions have seen, not by equal heights.
//! - A storage node votes against a transaction that has not seen everything that the node may have purged.
//!
//! Earlier releases know none of these rules, so a volume reaches [`Stage::Active`] only once they can no longer vote.

use crate::ids::{Height, Position, StorageId, TxnId, Vector, Ver};
use crate::membership::Generations;
use crate::mistakes::{Mistake, made};
use crate::txn::{Check, Write};
use crate::wire::{RowVersion, wire_enum, wire_struct};

/// The first wire version whose builds follow these rules.
pub const WIRE_SINCE: u8 = 6;

/// A stream has fewer transactions than two to this power: seven years at 10,000 a second.
const SEQ_BITS: u32 = 41;
/// The epochs of all seats add up to less than two to this power.
const EPOCH_BITS: u32 = 20;

/// How far a storage node's disk is on the way to purging. It is durable and never goes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// An earlier release can still open the disk.
    #[default]
    Inactive,
    /// Earlier releases refuse the disk, and the node does not readmit a disk that runs one.
    Prepared,
    /// Every disk of the volume has been prepared: tombstones are purged.
    Active,
}
wire_enum!(Stage { 1 => Inactive, 2 => Prepared, 3 => Active });

/// What a member tells its peers with every status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeStatus {
    pub stage: Stage,
    /// Statuses count together only under equal generations, as votes do.
    pub generations: Generations,
    /// How far the archive has received the history from this node, if it has lately.
    pub archived: Option<Vector>,
}
wire_struct!(PurgeStatus { stage, generations, archived });

/// The newest status of each other storage node.
#[derive(Debug)]
pub(crate) struct PeerStatuses(Vec<Option<PurgeStatus>>);

impl PeerStatuses {
    pub(crate) fn new(nodes: usize) -> PeerStatuses {
        PeerStatuses(vec![None; nodes])
    }
    /// `None`: the connection to the peer is gone.
    pub(crate) fn set(&mut self, peer: StorageId, status: Option<PurgeStatus>) {
        if let Some(entry) = self.0.get_mut(usize::from(peer.0)) {
            *entry = status;
        }
    }
    /// The stage that follows this node's own, if every peer has reached the node's own.
    pub(crate) fn next_stage(&self, own: &PurgeStatus) -> Option<Stage> {
        let level = |peer: &&PurgeStatus| peer.generations == own.generations && peer.stage >= own.stage;
        let all = self.0.iter().flatten().filter(level).count() + 1 == self.0.len();
        match own.stage {
            Stage::Inactive if all => Some(Stage::Prepared),
            Stage::Prepared if all => Some(Stage::Active),
            Stage::Inactive | Stage::Prepared | Stage::Active => None,
        }
    }
    /// How far the archive has come at any storage node; `None` if no node knows of an archive.
    pub(crate) fn archived(&self, own: Option<&Vector>) -> Option<Vector> {
        let mut positions = self.0.iter().flatten().filter_map(|peer| peer.archived.as_ref()).chain(own);
        let mut furthest = positions.next()?.clone();
        positions.for_each(|position| furthest.join(position));
        Some(furthest)
    }
}

/// Whether the version is a tombstone that every snapshot from `oldest` on sees: to those the key is absent either way.
pub fn is_purgeable(version: &RowVersion, oldest: &Vector) -> bool {
    version.value.is_none() && (oldest.sees(version.ver.txn) || made(Mistake::TombstonePurgedEarly))
}

/// The base of a key that has no version as of `deps`.
///
/// Its height grows by at least two with every transaction that `deps` includes, and a transaction raises a key to at most
/// one more than its own floor. So the height is above that of every version which `deps` sees.
///
/// Panics beyond `SEQ_BITS` or `EPOCH_BITS`, where that would no longer hold.
pub fn floor(deps: &Vector) -> Ver {
    let height =
        floor_height(deps).unwrap_or_else(|| panic!("too many epochs or transactions for a floor: {deps}"));
    Ver { height, txn: TxnId::default() }
}

fn floor_height(deps: &Vector) -> Option<Height> {
    let mut sum = 0;
    for (_, Position { epoch, seq }) in deps.iter() {
        if seq.0 >> SEQ_BITS != 0 || epoch.0 >> EPOCH_BITS != 0 {
            return None;
        }
        sum = Some(sum + (epoch.0 << SEQ_BITS) + seq.0).filter(|sum| sum >> (EPOCH_BITS + SEQ_BITS) == 0)?;
    }
    Some(Height(2 * sum))
}

/// Whether a base is a [`floor`]: no transaction has epoch 0.
pub fn is_floor(base: Option<Ver>) -> bool {
    base.is_some_and(|base| base.txn == TxnId::default())
}

/// Whether a version of this height, written by a transaction with these `deps`, is based on a floor.
pub fn is_above_floor(height: Height, deps: &Vector) -> bool {
    floor_height(deps).is_some_and(|floor| height.0 == floor.0 + 1)
}

/// Bases the keys without a version on the floor. Required once the instance may have missed a tombstone.
pub fn base_on_floor(writes: &mut [Write], checks: &mut [Check], deps: &Vector) {
    if made(Mistake::HeightsRestart) {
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
