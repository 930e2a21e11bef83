use std::sync::Arc;

use super::*;
use crate::fixtures::txn;
use crate::ids::StreamPosition;
use crate::txn::Txn;

const VOLUME: Membership = Membership::Member(7);

fn body(seq: u64) -> SharedTxn {
    Arc::new(Txn {
        id: txn(0, seq),
        deps: VersionVector::new(),
        writes: Vec::new(),
        checks: Vec::new(),
        bulk: None,
    })
}

fn settled(seq: u64) -> SettledPositions {
    vec![(WriterSlot(0), Epoch(1), Seq(seq))]
}

/// Returns an ordering with one open stream, settled up to `to`.
fn ordering(to: u64) -> TxnApplyOrder {
    let mut ordering = TxnApplyOrder::default();
    ordering.open_epoch(WriterSlot(0), Epoch(1), &[]);
    for seq in 1..=to {
        ordering.settle(txn(0, seq), TxnOutcome::Commit, Some(body(seq)));
    }
    ordering.drain();
    ordering
}

/// Returns the state of node 1 of three, after its peers have sent the same status twice.
fn catch_up(peers: [u64; 3]) -> CatchUpTracker {
    let mut catch_up = CatchUpTracker::new(StorageId(1), 3);
    for _ in 0..2 {
        for (peer, seq) in [(0, peers[0]), (2, peers[2])] {
            catch_up.on_peer_status(StorageId(peer), VOLUME, settled(seq), VersionVector::new());
        }
    }
    catch_up
}

fn expect_fetch(next: Option<(StorageId, Request)>) -> (u8, u64, Vec<TxnId>) {
    match next {
        Some((peer, Request::Fetch { id, txns })) => (peer.0, id, txns),
        other => panic!("not a question: {other:?}"),
    }
}

#[test]
fn missed_transactions_are_fetched_oldest_first() {
    let mut me = catch_up([5, 0, 5]);
    let (peer, _, txns) = expect_fetch(me.next_fetch(&ordering(3), 0));
    assert_eq!((peer, txns), (0, vec![txn(0, 4), txn(0, 5)]));
}

#[test]
fn transactions_in_transit_are_not_fetched() {
    let mut me = CatchUpTracker::new(StorageId(1), 3);
    me.on_peer_status(StorageId(0), VOLUME, settled(5), VersionVector::new());
    assert!(me.next_fetch(&ordering(3), 0).is_none());
    me.on_peer_status(StorageId(0), VOLUME, settled(9), VersionVector::new());
    assert_eq!(expect_fetch(me.next_fetch(&ordering(3), 0)).2, vec![txn(0, 4), txn(0, 5)]);
}

#[test]
fn fetches_go_only_to_members() {
    let mut me = CatchUpTracker::new(StorageId(1), 3);
    for _ in 0..2 {
        me.on_peer_status(StorageId(0), Membership::Lost(7), settled(5), VersionVector::new());
    }
    assert!(me.next_fetch(&ordering(0), 0).is_none());
}

#[test]
fn commit_without_body_is_fetched_but_known_abort_is_not() {
    let mut ordering = ordering(0);
    ordering.settle(txn(0, 1), TxnOutcome::Commit, None);
    ordering.settle(txn(0, 2), TxnOutcome::Abort, None);
    assert_eq!(expect_fetch(catch_up([2, 0, 0]).next_fetch(&ordering, 0)).2, vec![txn(0, 1)]);
}

#[test]
fn one_fetch_is_in_flight_until_response_timeout_or_disconnect() {
    let (mut me, ordering) = (catch_up([5, 0, 5]), ordering(0));
    let (_, first, _) = expect_fetch(me.next_fetch(&ordering, 0));
    assert!(me.next_fetch(&ordering, RESPONSE_TIMEOUT_MS - 1).is_none());
    let (_, second, _) = expect_fetch(me.next_fetch(&ordering, RESPONSE_TIMEOUT_MS));
    assert_ne!(first, second);
    me.on_peer_down(StorageId(0));
    assert_eq!(expect_fetch(me.next_fetch(&ordering, RESPONSE_TIMEOUT_MS)).0, 2);
}

#[test]
fn fetched_commit_without_body_is_ignored() {
    let mut me = catch_up([2, 0, 0]);
    let (peer, id, _) = expect_fetch(me.next_fetch(&ordering(0), 0));
    let known = vec![(txn(0, 1), TxnOutcome::Commit), (txn(0, 2), TxnOutcome::Commit)];
    let (decisions, barren) = me.on_fetched(StorageId(peer), id, known, vec![body(2)], 0);
    assert!(!barren);
    assert!(
        matches!(&decisions[..], [Request::Decide { txn: found, body: Some(_), .. }] if *found == txn(0, 2)),
        "{decisions:?}"
    );
}

#[test]
fn unhelpful_peer_is_skipped_during_backoff() {
    let (mut me, ordering) = (catch_up([5, 0, 5]), ordering(0));
    let (peer, id, _) = expect_fetch(me.next_fetch(&ordering, 0));
    assert!(me.on_fetched(StorageId(peer), id, Vec::new(), Vec::new(), 10).1);
    assert_eq!((peer, expect_fetch(me.next_fetch(&ordering, 10)).0), (0, 2));
    let (peer, ..) = expect_fetch(me.next_fetch(&ordering, 10 + PEER_BACKOFF_MS));
    assert_eq!(peer, 0);
}

#[test]
fn stale_response_is_used_but_causes_no_backoff() {
    let (mut me, ordering) = (catch_up([5, 0, 0]), ordering(0));
    let (_, old, _) = expect_fetch(me.next_fetch(&ordering, 0));
    expect_fetch(me.next_fetch(&ordering, RESPONSE_TIMEOUT_MS));
    let (_, barren) = me.on_fetched(StorageId(0), old, Vec::new(), Vec::new(), RESPONSE_TIMEOUT_MS);
    assert!(!barren);
    let (decisions, _) = me.on_fetched(
        StorageId(0),
        old,
        vec![(txn(0, 1), TxnOutcome::Abort)],
        Vec::new(),
        RESPONSE_TIMEOUT_MS,
    );
    assert_eq!(decisions.len(), 1);
}

#[test]
fn full_copy_fetches_from_peers_that_lacked_earlier_transactions() {
    let mut me = with_unhelpful_peers([5, 0, 0], &ordering(0));
    me.on_copy_started();
    let (peer, _, txns) = expect_fetch(me.next_fetch(&ordering(4), 10));
    assert_eq!((peer, txns), (0, vec![txn(0, 5)]));
}

/// Returns a state in which every peer has failed to help since time 0.
fn with_unhelpful_peers(peers: [u64; 3], ordering: &TxnApplyOrder) -> CatchUpTracker {
    let mut me = catch_up(peers);
    while let Some(next) = me.next_fetch(ordering, 0) {
        let (peer, id, _) = expect_fetch(Some(next));
        me.on_fetched(StorageId(peer), id, Vec::new(), Vec::new(), 0);
    }
    me
}

#[test]
fn node_leaves_only_after_all_peers_fail_to_help_for_some_time() {
    let ordering = ordering(1);
    let mut me = with_unhelpful_peers([5, 0, 5], &ordering);
    assert!(!me.needs_full_copy(&ordering, BEHIND_MIN_MS - 1));
    assert!(me.needs_full_copy(&ordering, BEHIND_MIN_MS));
}

#[test]
fn catching_up_resets_the_leave_timer() {
    let behind = ordering(1);
    let mut me = with_unhelpful_peers([5, 0, 5], &behind);
    assert!(!me.needs_full_copy(&ordering(5), BEHIND_MIN_MS));
    assert!(!me.needs_full_copy(&behind, BEHIND_MIN_MS));
}

#[test]
fn node_stays_if_a_peer_is_not_a_member_or_a_lower_node_lags() {
    let ordering = ordering(1);
    let mut gone = with_unhelpful_peers([5, 0, 5], &ordering);
    gone.on_peer_down(StorageId(2));
    assert!(!gone.needs_full_copy(&ordering, BEHIND_MIN_MS));
    let mut second = with_unhelpful_peers([1, 0, 5], &ordering);
    assert!(!second.needs_full_copy(&ordering, BEHIND_MIN_MS));
    let mut first = with_unhelpful_peers([5, 0, 1], &ordering);
    assert!(first.needs_full_copy(&ordering, BEHIND_MIN_MS));
}

#[test]
fn most_advanced_peer_has_settled_most_across_streams() {
    let me = catch_up([5, 0, 6]);
    assert_eq!(me.most_advanced_peer(&[StorageId(0), StorageId(2)]), Some(StorageId(2)));
    assert_eq!(me.most_advanced_peer(&[StorageId(0)]), Some(StorageId(0)));
    assert_eq!(me.members(), vec![StorageId(0), StorageId(2)]);
}

#[test]
fn closures_are_accepted_only_from_members_of_the_same_volume() {
    let (lost, other) = (Membership::Lost(7), Membership::Member(8));
    assert!(accepts_closures_from(VOLUME, false, VOLUME) && accepts_closures_from(lost, true, VOLUME));
    assert!(!accepts_closures_from(VOLUME, false, other) && !accepts_closures_from(VOLUME, false, lost));
    assert!(!accepts_closures_from(lost, false, VOLUME) && !accepts_closures_from(lost, true, lost));
    assert!(!accepts_closures_from(Membership::Empty, false, VOLUME));
}

#[test]
fn fetch_reply_contains_only_decided_transactions() {
    let mut ordering = ordering(1);
    ordering.settle(txn(0, 3), TxnOutcome::Abort, None);
    let told = known_outcomes(&ordering, &[txn(0, 1), txn(0, 2), txn(0, 3)]);
    assert_eq!(told, vec![(txn(0, 1), TxnOutcome::Commit), (txn(0, 3), TxnOutcome::Abort)]);
}

#[test]
fn status_omits_transactions_that_are_not_applied() {
    let positions = |seqs: [u64; 3]| -> SettledPositions {
        (1..).map(Epoch).zip(seqs).map(|(epoch, seq)| (WriterSlot(0), epoch, Seq(seq))).collect()
    };
    let mut applied = VersionVector::new();
    assert_eq!(clamp_to_applied(positions([9, 5, 4]), &applied), positions([0, 0, 0]));
    applied.advance(WriterSlot(0), StreamPosition { epoch: Epoch(2), seq: Seq(3) });
    assert_eq!(clamp_to_applied(positions([9, 5, 4]), &applied), positions([9, 3, 0]));
}
