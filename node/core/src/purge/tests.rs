use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::acceptor::{Acceptor, Action, Rows};
use crate::fixtures::{quorum, txn, up_to};
use crate::ids::{Epoch, Key, RecordId, Seat, Seq};
use crate::membership::Generation;
use crate::quorum::Mode;
use crate::txn::{SharedTxn, Txn};
use crate::wire::{Reply, Request, Vote};

/// Rows with at most one version, of whatever key.
struct OneRow {
    latest: Option<Ver>,
    purged: Vector,
}

impl Rows for OneRow {
    fn latest(&mut self, _: &Key, _: &Vector) -> Option<Ver> {
        self.latest
    }
    fn held(&mut self, _: RecordId) -> u64 {
        0
    }
    fn whole(&mut self, _: &SharedTxn) -> Option<SharedTxn> {
        None
    }
    fn purged(&mut self) -> Vector {
        self.purged.clone()
    }
}

/// The key was created by transaction 1 of seat 0 and deleted by transaction 2.
fn tombstone() -> Ver {
    Ver { height: Height(2), txn: txn(0, 2) }
}

/// A seat's first transaction, which has seen so much of seat 0. Without a base it uses the floor.
fn writer(seat: u16, seen: u64, base: Option<Ver>) -> Txn {
    let mut writes = vec![Write { key: Bytes::from_static(b"k"), base, value: Some(Bytes::new()) }];
    base_on_floor(&mut writes, &mut [], &up_to(0, seen));
    Txn { id: txn(seat, 1), deps: up_to(0, seen), writes, ..Txn::default() }
}

fn checker(seat: u16, seen: u64, base: Option<Ver>) -> Txn {
    let mut txn = writer(seat, seen, base);
    txn.checks = txn.writes.drain(..).map(|Write { key, base, .. }| Check { key, base }).collect();
    txn
}

/// The votes of one storage node on the transactions, in this order.
fn votes<const N: usize>(latest: Option<Ver>, purged: u64, txns: [Txn; N]) -> [Vote; N] {
    let mut acceptor = Acceptor::new(quorum(3, Mode::MultiMaster));
    let purged = if purged == 0 { Vector::new() } else { up_to(0, purged) };
    let mut rows = OneRow { latest, purged };
    txns.map(|txn| {
        let mut out = Vec::new();
        acceptor.handle(Request::Propose(Arc::new(txn)), &mut rows, &mut out);
        match out.pop() {
            Some(Action::Reply(Reply::Voted { vote, .. })) => vote,
            other => panic!("no vote: {other:?}"),
        }
    })
}

#[test]
fn writers_that_found_a_tombstone_or_nothing_exclude_each_other() {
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
fn a_floor_is_overtaken_by_an_unseen_version_however_low_that_is() {
    let unseen = Some(Ver { height: Height(3), txn: txn(3, 1) });
    assert_eq!(votes(unseen, 0, [writer(1, 2, None), checker(2, 2, None)]), [Vote::Stale, Vote::Stale]);
}

#[test]
fn a_writer_that_has_not_seen_a_purged_deletion_is_stale() {
    let live = Some(Ver { height: Height(1), txn: txn(0, 1) });
    assert_eq!(votes(None, 2, [writer(1, 1, live), writer(2, 2, None)]), [Vote::Stale, Vote::Accept]);
}

#[test]
fn the_floor_grows_with_every_transaction_and_every_epoch() {
    let mut deps = up_to(0, 1_000_000);
    let mut before = floor(&deps).height;
    for (seat, epoch, seq) in [(0, 1, 1_000_001), (1, 1, 1), (0, 2, 0), (1, 1, 2), (15, 9, 1)] {
        deps.advance(Seat(seat), Position { epoch: Epoch(epoch), seq: Seq(seq) });
        let height = floor(&deps).height;
        assert!(height.0 > before.0 + 1, "{deps}");
        assert!(is_above_floor(Height(height.0 + 1), &deps) && !is_above_floor(Height(before.0 + 2), &deps));
        before = height;
    }
}

#[test]
fn a_node_advances_only_when_every_peer_is_level_under_the_same_generations() {
    let status = |stage| PurgeStatus { stage, ..PurgeStatus::default() };
    let mut peers = PeerStatuses::new(3);
    peers.set(StorageId(1), Some(status(Stage::Active)));
    assert_eq!(peers.next_stage(&status(Stage::Inactive)), None, "one peer may run an earlier release");
    peers.set(StorageId(2), Some(status(Stage::Inactive)));
    assert_eq!(peers.next_stage(&status(Stage::Inactive)), Some(Stage::Prepared));
    assert_eq!(peers.next_stage(&status(Stage::Prepared)), None, "one peer can still be rolled back");
    let generations = Generations::default().with(StorageId(1), Generation { number: 1, disk: 7 });
    peers.set(StorageId(2), Some(PurgeStatus { generations, ..status(Stage::Prepared) }));
    assert_eq!(peers.next_stage(&status(Stage::Prepared)), None, "the first status is of a lost disk");
    peers.set(StorageId(2), Some(status(Stage::Prepared)));
    assert_eq!(peers.next_stage(&status(Stage::Prepared)), Some(Stage::Active));
}
