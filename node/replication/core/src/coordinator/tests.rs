use bytes::Bytes;

use super::*;
use crate::fixtures::{quorum, up_to};
use crate::ids::{BulkPayloadId, WriterSlot};
use crate::membership::DiskGeneration;
use crate::round_trip::TIMEOUT_MIN_MS;
use crate::wire::{FencedTxn, Promise, RecordedTxnOutcome, Vote};

const FIRST: TxnId = TxnId { writer_slot: WriterSlot(0), epoch: Epoch(1), seq: Seq(1) };
const SECOND: TxnId = TxnId { seq: Seq(2), ..FIRST };

fn proposal(ticket: u64, key: &'static [u8], deps: VersionVector) -> Proposal {
    let write = Write { key: Bytes::from_static(key), base: None, value: None };
    Proposal { ticket, deps, writes: vec![write], checks: vec![], bulk: None }
}

/// Returns a coordinator that holds its writer slot and has one proposal in flight.
fn with_one_proposal(mode: ClusterMode, nodes: u8) -> Coordinator {
    let mut coordinator = Coordinator::new(quorum(usize::from(nodes), mode), Incarnation(1));
    (0..nodes).for_each(|node| coordinator.node_up(StorageId(node)));
    let (writer_slot, epoch) = (WriterSlot(0), Epoch(1));
    coordinator.acquire_writer_slot(writer_slot, epoch);
    let ballot = Ballot { round: 2, proposer: Incarnation(1) };
    let (settled, older, closures) = (vec![], vec![], vec![]);
    coordinator.receive(
        0..nodes,
        &Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures },
        0,
    );
    coordinator.receive(0..nodes, &Reply::ActivateOk { writer_slot, epoch, ballot }, 0);
    assert!(
        coordinator.out.contains(&CoordinatorAction::WriterSlotAcquired(TxnStreamId { writer_slot, epoch }))
    );
    coordinator.on_feed_applied(&up_to(0, 0));
    coordinator.propose(proposal(7, b"k", up_to(0, 0)));
    coordinator.out.clear();
    coordinator
}

impl Coordinator {
    /// Delivers the same reply from each of the nodes at time `now`.
    fn receive(&mut self, nodes: impl IntoIterator<Item = u8>, reply: &Reply, now: Millis) {
        self.now = now;
        nodes.into_iter().for_each(|node| self.handle_reply(StorageId(node), reply.clone()));
    }
    fn accepts(&mut self, nodes: impl IntoIterator<Item = u8>, txn: TxnId, now: Millis) {
        self.receive(nodes, &Reply::Voted { txn, vote: Vote::Accept }, now);
    }
    fn tick_at(&mut self, now: Millis) {
        self.now = now;
        self.tick();
    }
    /// Returns the tickets of finished proposals, and whether each committed.
    fn finished(&self) -> Vec<(u64, bool)> {
        let finish = |action: &CoordinatorAction| match action {
            CoordinatorAction::Finish(ticket, finish) => {
                Some((*ticket, matches!(finish, ProposalResult::Committed(_))))
            }
            _ => None,
        };
        self.out.iter().filter_map(finish).collect()
    }
    fn second_rounds(&self) -> Vec<TxnOutcome> {
        let value = |action: &CoordinatorAction| match action {
            CoordinatorAction::Broadcast(Request::Accept { value, .. }) => Some(*value),
            _ => None,
        };
        self.out.iter().filter_map(value).collect()
    }
    /// Returns the ballots of all prepare requests sent.
    fn recovery_ballots(&self) -> Vec<Ballot> {
        let ballot = |action: &CoordinatorAction| match action {
            CoordinatorAction::Broadcast(Request::Prepare { ballot, .. }) => Some(*ballot),
            _ => None,
        };
        self.out.iter().filter_map(ballot).collect()
    }
}

/// Votes (`+` accept, `-` reject) come from nodes 0, 1, …
#[test]
fn fast_votes_decide_in_one_round_trip_or_in_two() {
    use ClusterMode::{MultiMaster, SingleMaster};
    use TxnOutcome::{Abort, Commit};
    let cases = [
        (MultiMaster, 6, "++++", None, None),
        (MultiMaster, 6, "+++++", Some(true), None),
        (MultiMaster, 6, "++++--", None, Some(Commit)),
        // An even split, and an abort that is decided immediately.
        (MultiMaster, 6, "+++---", None, Some(Abort)),
        (MultiMaster, 6, "----", Some(false), Some(Abort)),
        (SingleMaster, 6, "++++", Some(true), None),
        (SingleMaster, 3, "++", Some(true), None),
        // With three nodes, a fast commit needs all three.
        (MultiMaster, 3, "++", None, None),
        (MultiMaster, 3, "+++", Some(true), None),
        (MultiMaster, 3, "++-", None, Some(Commit)),
    ];
    for (mode, nodes, votes, finish, second) in cases {
        let mut coordinator = with_one_proposal(mode, nodes);
        for (node, vote) in (0..).zip(votes.chars()) {
            let vote = if vote == '+' { Vote::Accept } else { Vote::Stale };
            coordinator.receive([node], &Reply::Voted { txn: FIRST, vote }, 1);
        }
        let finished = coordinator.finished().first().map(|(_, committed)| *committed);
        let round = coordinator.second_rounds().first().copied();
        assert_eq!((finished, round), (finish, second), "{mode:?} of {nodes} with {votes}");
    }
}

#[test]
fn write_quorum_starts_second_round_when_the_last_vote_is_late() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.accepts(0..4, FIRST, 1);
    coordinator.tick_at(TIMEOUT_MIN_MS + 1);
    assert_eq!(coordinator.second_rounds(), [TxnOutcome::Commit]);
}

#[test]
fn split_vote_does_not_wait_for_a_node_that_refuses_proposals() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.accepts(0..3, FIRST, 1);
    coordinator.receive(3..5, &Reply::Voted { txn: FIRST, vote: Vote::Stale }, 1);
    coordinator.tick_at(STUCK_TIMEOUT_MS);
    assert_eq!(coordinator.recovery_ballots(), []);
    coordinator.receive([5], &Reply::Unable { txn: FIRST, reason: "the disk is full".to_owned() }, 1);
    coordinator.tick_at(STUCK_TIMEOUT_MS);
    assert_eq!(coordinator.recovery_ballots().len(), 1);
}

#[test]
fn slow_votes_extend_the_wait_for_a_fast_quorum() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.accepts(0..4, FIRST, 30);
    coordinator.tick_at(60);
    coordinator.accepts([4], FIRST, 60);
    assert_eq!((coordinator.second_rounds(), coordinator.finished()), (vec![], vec![(7, true)]));
}

#[test]
fn votes_after_the_decision_change_nothing() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 3);
    coordinator.accepts(0..2, FIRST, 1);
    coordinator.out.clear();
    coordinator.receive([2], &Reply::Voted { txn: FIRST, vote: Vote::Stale }, 2);
    assert_eq!(coordinator.out, []);
}

#[test]
fn a_later_commit_waits_for_the_earlier_one_of_the_stream() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 3);
    coordinator.propose(proposal(8, b"other", up_to(0, 0)));
    coordinator.accepts(0..2, SECOND, 2);
    assert_eq!(coordinator.finished(), [], "the first is undecided");
    coordinator.accepts(0..2, FIRST, 3);
    assert_eq!(coordinator.finished(), [(7, true), (8, true)]);
}

#[test]
fn commit_waits_until_its_dependencies_are_applied() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 3);
    coordinator.accepts(0..2, FIRST, 1);
    let elsewhere = up_to(1, 5);
    let mut deps = up_to(0, 0);
    deps.join(&elsewhere);
    coordinator.propose(proposal(8, b"other", deps));
    coordinator.out.clear();
    coordinator.accepts(0..2, SECOND, 2);
    let applies = |coordinator: &Coordinator| {
        coordinator.out.iter().any(|action| matches!(action, CoordinatorAction::Apply(_)))
    };
    assert!(!applies(&coordinator), "its effect would be seen before its cause");
    assert_eq!(coordinator.finished(), []);
    coordinator.on_feed_applied(&elsewhere);
    assert!(applies(&coordinator));
    assert_eq!(coordinator.finished(), [(8, true)]);
}

#[test]
fn reconnected_node_receives_recent_decisions() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 3);
    coordinator.accepts(0..2, FIRST, 1);
    coordinator.node_down(StorageId(1));
    coordinator.node_up(StorageId(1));
    let decide = Request::Decide { txn: FIRST, outcome: TxnOutcome::Commit, body: None };
    assert!(coordinator.out.contains(&CoordinatorAction::Send(StorageId(1), decide)));
}

/// The feed reports an abort only implicitly, by the items that follow it. A recovery that is backing off
/// would otherwise miss the abort, and all later commits of the stream would wait forever.
#[test]
fn proposal_passed_over_by_the_feed_is_aborted() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.propose(proposal(8, b"other", up_to(0, 0)));
    let ballot = |round, incarnation| Ballot { round, proposer: Incarnation(incarnation) };
    coordinator.receive([0], &Reply::InRecovery(FIRST, ballot(9, 2)), 2);
    let refused = Reply::Nack { txn: FIRST, ballot: ballot(10, 1), promised: ballot(11, 2) };
    coordinator.receive([0], &refused, 3);
    let second = coordinator.open[&SECOND].txn.clone();
    coordinator.on_own_feed_item(&ChangeFeedItem::Commit(second));
    assert_eq!(coordinator.finished(), [(7, false), (8, true)]);
    assert_eq!(coordinator.in_flight(), 0);
}

#[test]
fn proposal_skipped_by_a_feed_reset_is_recovered_not_aborted() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.propose(proposal(8, b"other", up_to(0, 0)));
    coordinator.on_feed_reset(&up_to(0, 1));
    assert!(!coordinator.recovery_ballots().is_empty());
    let second = coordinator.open[&SECOND].txn.clone();
    coordinator.on_own_feed_item(&ChangeFeedItem::Commit(second));
    coordinator.on_feed_applied(&up_to(0, 1));
    assert_eq!(coordinator.finished(), []);
    let settled = RecordedTxnOutcome::Decided(TxnOutcome::Commit);
    coordinator.receive([0], &Reply::Settled { txn: FIRST, settled }, 4);
    assert_eq!(coordinator.finished(), [(7, true), (8, true)]);
}

/// Returns the generations after storage node 5 rejoined with a new disk.
fn generations_after_replacement() -> DiskGenerations {
    DiskGenerations::default().with(StorageId(5), DiskGeneration { number: 1, disk: 77 })
}

#[test]
fn votes_given_before_and_after_a_disk_was_replaced_do_not_count_together() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    // Votes from the disk that is about to be lost and from three others.
    coordinator.accepts([5, 0, 1, 2], FIRST, 1);
    coordinator.receive([3], &Reply::Generations(generations_after_replacement()), 1);
    coordinator.accepts([3], FIRST, 1);
    assert_eq!(coordinator.finished(), [], "the fifth accept counts together with the lost disk's");
    // The other nodes learn of the replacement and repeat their votes. The fifth vote is the new disk's.
    for node in [0, 1, 2, 5] {
        assert_eq!(coordinator.finished(), []);
        coordinator.receive([node], &Reply::Generations(generations_after_replacement()), 1);
        let again = |action: &CoordinatorAction| matches!(action, CoordinatorAction::Send(to, _) if *to == StorageId(node));
        assert!(coordinator.out.iter().any(again), "node {node} was not asked again");
        coordinator.accepts([node], FIRST, 1);
    }
    assert_eq!(coordinator.finished(), [(7, true)]);
}

#[test]
fn node_with_old_generations_is_updated_before_it_counts() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 6);
    coordinator.receive([0], &Reply::Generations(generations_after_replacement()), 1);
    let told = CoordinatorAction::Send(StorageId(1), Request::Generations(generations_after_replacement()));
    assert!(coordinator.out.contains(&told));
    assert_eq!(coordinator.nodes_up(), 1);
    coordinator.accepts(1..6, FIRST, 1);
    assert_eq!(coordinator.in_flight(), 1, "answers under older generations were counted");
}

#[test]
fn a_second_round_is_not_completed_across_a_replaced_disk() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    coordinator.accepts(0..4, FIRST, 1);
    coordinator.receive(4..6, &Reply::Voted { txn: FIRST, vote: Vote::Stale }, 1);
    let accepted = Reply::Accepted { txn: FIRST, ballot: Ballot::COORDINATOR, value: TxnOutcome::Commit };
    coordinator.receive([5, 0, 1], &accepted, 1);
    coordinator.receive([2], &Reply::Generations(generations_after_replacement()), 1);
    coordinator.receive([2], &accepted, 1);
    assert_eq!(coordinator.finished(), []);
    assert!(!coordinator.recovery_ballots().is_empty(), "what is not sure is recovered by ballots");
}

#[test]
fn delayed_recovery_starts_immediately_when_the_writer_fails() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 6);
    let txn = TxnId { writer_slot: WriterSlot(3), ..FIRST };
    for (timeout, now, begins) in [(5_000, 10, false), (5_000, 100, false), (0, 200, true)] {
        coordinator.now = now;
        coordinator.resolve(txn, timeout);
        coordinator.tick();
        assert_eq!(!coordinator.recovery_ballots().is_empty(), begins, "at {now}");
    }
}

#[test]
fn proposal_is_aborted_by_ballots_if_too_many_nodes_cannot_vote() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let mut coordinator = with_one_proposal(mode, 6);
        coordinator.accepts(0..2, FIRST, 1);
        coordinator.receive(2..6, &Reply::Unable { txn: FIRST, reason: "full".to_owned() }, 1);
        coordinator.tick_at(UNABLE_TIMEOUT_MS - 1);
        assert_eq!(coordinator.recovery_ballots(), [], "they may yet have room");
        coordinator.tick_at(UNABLE_TIMEOUT_MS);
        let [ballot] = coordinator.recovery_ballots()[..] else { panic!("then it is recovered") };
        for node in 0..6 {
            let vote = (node < 2).then_some(true);
            let promise = Promise { txn: FIRST, ballot, vote, accepted: None, body: None, holders: vec![] };
            coordinator.receive([node], &Reply::Promised(promise), UNABLE_TIMEOUT_MS + 1);
        }
        coordinator.tick_at(UNABLE_TIMEOUT_MS + 2 + PROMISE_GRACE_MS);
        let accepted = Reply::Accepted { txn: FIRST, ballot, value: TxnOutcome::Abort };
        coordinator.receive(0..4, &accepted, UNABLE_TIMEOUT_MS + 30);
        let finish = CoordinatorAction::Finish(7, ProposalResult::Aborted { stale: false, blockers: vec![] });
        assert!(coordinator.out.contains(&finish), "{mode:?}: {:?}", coordinator.out);
    }
}

#[test]
fn vote_clears_the_unable_state_of_a_node() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 3);
    coordinator.receive(1..3, &Reply::Unable { txn: FIRST, reason: "full".to_owned() }, 1);
    coordinator.accepts(0..2, FIRST, 2);
    assert_eq!(coordinator.finished(), [(7, true)]);
}

/// Two instances campaign at the same time, and one node of six has granted the epoch to the rival.
#[test]
fn writer_slot_is_acquired_if_a_write_quorum_grants_it() {
    let (writer_slot, epoch) = (WriterSlot(0), Epoch(1));
    let begin = || {
        let mut coordinator = Coordinator::new(quorum(6, ClusterMode::SingleMaster), Incarnation(1));
        (0..6).for_each(|node| coordinator.node_up(StorageId(node)));
        coordinator.acquire_writer_slot(writer_slot, epoch);
        coordinator
    };
    let ballot = Ballot { round: 2, proposer: Incarnation(1) };
    let refusal = Reply::FenceNack { writer_slot, epoch, ballot, promised: ballot, granted: epoch };
    let mut first = begin();
    first.receive(0..1, &refusal, 1);
    let (settled, older, closures) = (vec![], vec![], vec![]);
    first.receive(1..6, &Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures }, 1);
    first.receive(0..1, &Reply::ActivateNack { writer_slot, epoch, ballot, promised: ballot }, 2);
    first.receive(1..5, &Reply::ActivateOk { writer_slot, epoch, ballot }, 2);
    assert!(
        first.out.contains(&CoordinatorAction::WriterSlotAcquired(TxnStreamId { writer_slot, epoch })),
        "{:?}",
        first.out
    );
    let mut second = begin();
    second.receive(0..3, &refusal, 1);
    assert!(
        second.out.contains(&CoordinatorAction::AcquireFailed(epoch)),
        "three are left of the four that it takes"
    );
}

/// Node 3 lacks the body of the old epoch's transaction, so it could neither report conflicting write intents
/// nor reserve the version slots. A rival could be accepted there and forced to commit in another view. The
/// two would then wait for each other, forever if two of the first three nodes fail.
#[test]
fn fencer_sends_the_body_to_all_nodes_before_a_forced_commit() {
    let mut coordinator = Coordinator::new(quorum(6, ClusterMode::MultiMaster), Incarnation(1));
    (0..4).for_each(|node| coordinator.node_up(StorageId(node)));
    let (writer_slot, epoch) = (WriterSlot(0), Epoch(2));
    coordinator.acquire_writer_slot(writer_slot, epoch);
    let ballot = Ballot { round: 2, proposer: Incarnation(1) };
    let Proposal { deps, writes, checks, .. } = proposal(7, b"k", VersionVector::new());
    let body = Some(Arc::new(Txn { id: FIRST, deps, writes, checks, bulk: None }));
    let promise = Promise { txn: FIRST, ballot, vote: Some(true), accepted: None, body, holders: vec![] };
    let known = vec![FencedTxn { promise, decided: None }];
    for (nodes, older) in [(0..3, known), (3..4, vec![])] {
        let (settled, closures) = (vec![], vec![]);
        coordinator.receive(
            nodes,
            &Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures },
            1,
        );
    }
    let asks = |action: &CoordinatorAction| matches!(action, CoordinatorAction::Broadcast(Request::Prepare { body: Some(_), ballot: again, .. }) if *again > ballot);
    assert!(coordinator.out.iter().any(asks), "{:?}", coordinator.out);
    assert_eq!(coordinator.second_rounds(), []);
}

#[test]
fn proposal_overlapping_any_abandoned_commit_is_rejected() {
    let mut coordinator = with_one_proposal(ClusterMode::SingleMaster, 6);
    assert!(coordinator.abandon(7));
    for ticket in (100..).take(ABANDONED_MAX) {
        let mut other = proposal(ticket, b"", up_to(0, 0));
        other.writes[0].key = Bytes::from(ticket.to_string());
        coordinator.propose(other);
        assert!(coordinator.abandon(ticket));
    }
    assert_eq!(coordinator.finished(), []);
    coordinator.propose(proposal(8, b"k", up_to(0, 0)));
    assert_eq!(coordinator.finished(), [(8, false)]);
    coordinator.propose(proposal(9, b"k", up_to(0, 1)));
    assert_eq!(coordinator.finished().len(), 1, "it knows what became of the first");
}

#[test]
fn stalled_upload_does_not_extend_the_commit_timeout() {
    let mut coordinator = with_one_proposal(ClusterMode::MultiMaster, 6);
    let record = BulkPayload::new(&vec![Write { key: "k".into(), base: None, value: None }], &vec![]);
    let id = BulkPayloadId { incarnation: Incarnation(1), number: 1 };
    let bulk = Some(record);
    coordinator.propose(Proposal { bulk, writes: vec![], ..proposal(8, b"", up_to(0, 0)) });
    let further = |coordinator: &mut Coordinator, upto: u64, now: Millis| {
        coordinator.out.clear();
        coordinator.receive([0], &Reply::Held { record: id, upto }, now);
        coordinator.out.contains(&CoordinatorAction::UploadProgress(8))
    };
    assert!(!further(&mut coordinator, 0, 1), "nothing has come");
    assert!(further(&mut coordinator, 2, 2));
    let refused = Reply::Unheld { record: id, reason: "the disk is full".to_owned() };
    coordinator.receive([0], &refused, 3);
    assert!(!further(&mut coordinator, 0, 4));
    assert!(coordinator.out.is_empty(), "that is the answer to a piece from before: {:?}", coordinator.out);
    coordinator.tick_at(3 + 2 * RESEND_MS);
    let again = [0, 2, 3].map(|upto| further(&mut coordinator, upto, 5 + 2 * RESEND_MS));
    assert_eq!(again, [false, false, true]);
}
