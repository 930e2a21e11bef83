use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::acceptor::{Acceptor, AcceptorAction, AcceptorRowReader};
use crate::fixtures::{quorum, txn, up_to};
use crate::ids::{BulkPayloadId, Epoch, Key, Seq, WriterSlot};
use crate::membership::DiskGeneration;
use crate::quorum::ClusterMode;
use crate::txn::{SharedTxn, Txn};
use crate::wire::{Reply, Request, Vote};

/// A row store that returns the same version for every key.
struct OneRow {
    latest: Option<KeyVersion>,
    purged: VersionVector,
}

impl AcceptorRowReader for OneRow {
    fn latest_version(&mut self, _: &Key, _: &VersionVector) -> Option<KeyVersion> {
        self.latest
    }
    fn payload_bytes_stored(&mut self, _: BulkPayloadId) -> u64 {
        0
    }
    fn load_large_txn(&mut self, _: &SharedTxn) -> Option<SharedTxn> {
        None
    }
    fn purge_horizon(&mut self) -> VersionVector {
        self.purged.clone()
    }
}

/// Returns the tombstone of a key that writer slot 0 created in transaction 1 and deleted in transaction 2.
fn tombstone() -> KeyVersion {
    KeyVersion { height: Height(2), txn: txn(0, 2) }
}

/// Returns a writer slot's first transaction, which has seen slot 0 up to `observed`. Without a base it uses
/// the floor.
fn writer(writer_slot: u16, observed: u64, base: Option<KeyVersion>) -> Txn {
    let mut writes = vec![Write { key: Bytes::from_static(b"k"), base, value: Some(Bytes::new()) }];
    use_purge_floor_as_base(&mut writes, &mut [], &up_to(0, observed));
    Txn { id: txn(writer_slot, 1), deps: up_to(0, observed), writes, ..Txn::default() }
}

fn checker(writer_slot: u16, observed: u64, base: Option<KeyVersion>) -> Txn {
    let mut txn = writer(writer_slot, observed, base);
    txn.checks = txn.writes.drain(..).map(|Write { key, base, .. }| ReadCheck { key, base }).collect();
    txn
}

/// Returns one storage node's votes on the transactions, proposed in order.
fn votes<const N: usize>(latest: Option<KeyVersion>, purged: u64, txns: [Txn; N]) -> [Vote; N] {
    let mut acceptor = Acceptor::new(quorum(3, ClusterMode::MultiMaster));
    let purged = if purged == 0 { VersionVector::new() } else { up_to(0, purged) };
    let mut rows = OneRow { latest, purged };
    txns.map(|txn| {
        let mut out = Vec::new();
        acceptor.handle(Request::Propose(Arc::new(txn)), &mut rows, &mut out);
        match out.pop() {
            Some(AcceptorAction::Reply(Reply::Voted { vote, .. })) => vote,
            other => panic!("no vote: {other:?}"),
        }
    })
}

#[test]
fn writers_based_on_a_tombstone_and_on_a_floor_conflict() {
    let expected = [Vote::Accept, Vote::Locked { by: txn(1, 1) }];
    for (first, second) in [(None, Some(tombstone())), (Some(tombstone()), None), (None, None)] {
        for (latest, purged) in [(Some(tombstone()), 0), (None, 2)] {
            assert_eq!(votes(latest, purged, [writer(1, 2, first), writer(2, 7, second)]), expected);
            assert_eq!(votes(latest, purged, [writer(1, 2, first), checker(2, 7, second)]), expected);
            assert_eq!(votes(latest, purged, [checker(1, 2, first), writer(2, 7, second)]), expected);
            let checkers = [checker(1, 2, first), checker(2, 7, second)];
            assert_eq!(votes(latest, purged, checkers), [Vote::Accept, Vote::Accept]);
        }
    }
}

#[test]
fn floor_is_stale_against_any_unseen_version() {
    let unseen = Some(KeyVersion { height: Height(3), txn: txn(3, 1) });
    assert_eq!(votes(unseen, 0, [writer(1, 2, None), checker(2, 2, None)]), [Vote::Stale, Vote::Stale]);
}

#[test]
fn a_writer_that_has_not_seen_a_purged_deletion_is_stale() {
    let live = Some(KeyVersion { height: Height(1), txn: txn(0, 1) });
    assert_eq!(votes(None, 2, [writer(1, 1, live), writer(2, 2, None)]), [Vote::Stale, Vote::Accept]);
}

#[test]
fn the_floor_grows_with_every_transaction_and_every_epoch() {
    let mut deps = up_to(0, 1_000_000);
    let mut before = floor(&deps).height;
    for (writer_slot, epoch, seq) in [(0, 1, 1_000_001), (1, 1, 1), (0, 2, 0), (1, 1, 2), (15, 9, 1)] {
        deps.advance(WriterSlot(writer_slot), StreamPosition { epoch: Epoch(epoch), seq: Seq(seq) });
        let height = floor(&deps).height;
        assert!(height.0 > before.0 + 1, "{deps}");
        assert!(
            replaces_purge_floor(Height(height.0 + 1), &deps)
                && !replaces_purge_floor(Height(before.0 + 2), &deps)
        );
        before = height;
    }
}

#[test]
fn stage_advances_only_when_all_peers_match_under_equal_generations() {
    let status = |stage| PurgeStatus { stage, ..PurgeStatus::default() };
    let mut peers = PeerPurgeStatuses::new(3);
    peers.set(StorageId(1), Some(status(PurgeStage::Active)));
    assert_eq!(peers.next_stage(&status(PurgeStage::Inactive)), None, "one peer may run an earlier release");
    peers.set(StorageId(2), Some(status(PurgeStage::Inactive)));
    assert_eq!(peers.next_stage(&status(PurgeStage::Inactive)), Some(PurgeStage::Prepared));
    assert_eq!(peers.next_stage(&status(PurgeStage::Prepared)), None, "one peer can still be rolled back");
    let generations = DiskGenerations::default().with(StorageId(1), DiskGeneration { number: 1, disk: 7 });
    peers.set(StorageId(2), Some(PurgeStatus { generations, ..status(PurgeStage::Prepared) }));
    assert_eq!(peers.next_stage(&status(PurgeStage::Prepared)), None, "the first status is of a lost disk");
    peers.set(StorageId(2), Some(status(PurgeStage::Prepared)));
    assert_eq!(peers.next_stage(&status(PurgeStage::Prepared)), Some(PurgeStage::Active));
}
