use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::fixtures::{EmptyNode, quorum, txn as id};
use crate::ids::{Ballot, StreamPosition};
use crate::readmission::FullCopyStartState;
use crate::txn::{ReadCheck, Write};

fn ver(height: u64, txn: TxnId) -> KeyVersion {
    KeyVersion { height: Height(height), txn }
}

fn txn(id: TxnId, writes: &[(&str, Option<KeyVersion>)], checks: &[(&str, Option<KeyVersion>)]) -> SharedTxn {
    let key = |name: &str| Bytes::from(name.to_owned());
    Arc::new(Txn {
        id,
        deps: VersionVector::new(),
        writes: writes
            .iter()
            .map(|(name, base)| Write { key: key(name), base: *base, value: Some(Bytes::from_static(b"v")) })
            .collect(),
        checks: checks.iter().map(|(name, base)| ReadCheck { key: key(name), base: *base }).collect(),
        bulk: None,
    })
}

struct TestAcceptor {
    acceptor: Acceptor,
    log: Vec<LogRecord>,
}

impl TestAcceptor {
    fn new() -> TestAcceptor {
        TestAcceptor { acceptor: Acceptor::new(quorum(6, ClusterMode::MultiMaster)), log: Vec::new() }
    }
    /// Returns the replies to a request, and asserts that log records come before replies.
    fn request(&mut self, request: Request) -> Vec<Reply> {
        let mut out = Vec::new();
        self.acceptor.handle(request, &mut EmptyNode, &mut out);
        let mut replies = Vec::new();
        for action in out {
            match action {
                AcceptorAction::Persist(record) | AcceptorAction::PersistLazily(record) => {
                    assert!(replies.is_empty(), "a record comes after a reply");
                    self.log.push(record);
                }
                AcceptorAction::Reply(reply) => replies.push(reply),
                AcceptorAction::Feed(_)
                | AcceptorAction::ContradictoryDecision(_)
                | AcceptorAction::WriterSlotsChanged
                | AcceptorAction::GenerationsChanged => {}
            }
        }
        replies
    }
    fn vote(&mut self, txn: &SharedTxn) -> Vote {
        match self.request(Request::Propose(txn.clone())).as_slice() {
            [Reply::Voted { vote, .. }] => vote.clone(),
            other => panic!("no vote: {other:?}"),
        }
    }
}

fn ballot(round: u32) -> Ballot {
    Ballot { round, proposer: Incarnation(9) }
}

#[test]
fn first_claim_on_a_version_slot_wins_and_the_vote_is_final() {
    let mut node = TestAcceptor::new();
    let (first, loser) = (txn(id(0, 1), &[("x", None)], &[]), txn(id(1, 1), &[("x", None)], &[]));
    assert_eq!(node.vote(&first), Vote::Accept);
    let locked = Vote::Locked { by: first.id };
    assert_eq!(node.vote(&loser), locked);
    // Read checks share a key and block its next writer.
    assert_eq!(node.vote(&txn(id(0, 2), &[("a", None)], &[("y", None)])), Vote::Accept);
    assert_eq!(node.vote(&txn(id(1, 2), &[("b", None)], &[("y", None)])), Vote::Accept);
    assert!(matches!(node.vote(&txn(id(2, 1), &[("y", None)], &[])), Vote::Locked { .. }));
    node.request(Request::Decide { txn: first.id, outcome: TxnOutcome::Commit, body: Some(first) });
    assert_eq!(node.vote(&loser), locked);
    assert_eq!(node.vote(&txn(id(2, 2), &[("x", None)], &[])), Vote::Stale);
}

#[test]
fn parent_check_conflicts_only_with_deletions_and_seals() {
    let child = txn(id(0, 1), &[("child", None)], &[("parent", Some(crate::parent_checks::base()))]);
    let update = txn(id(1, 1), &[("parent", None)], &[]);
    let seal = txn(id(1, 1), &[("parent", None)], &[("parent", None)]);
    let writes = vec![Write { value: None, ..update.writes[0].clone() }];
    let deletion = Arc::new(Txn { writes, ..(*update).clone() });
    for (parent, is_accepted) in [(update, true), (seal, false), (deletion, false)] {
        for (first, second) in [(&child, &parent), (&parent, &child)] {
            let mut node = TestAcceptor::new();
            assert_eq!(node.vote(first), Vote::Accept);
            assert_eq!(node.vote(second) == Vote::Accept, is_accepted, "{first:?} before {second:?}");
        }
        // A later update does not hide the removal.
        let (mut node, later) =
            (TestAcceptor::new(), txn(id(1, 2), &[("parent", Some(ver(1, parent.id)))], &[]));
        for committed in [parent, later] {
            node.request(Request::Decide {
                txn: committed.id,
                outcome: TxnOutcome::Commit,
                body: Some(committed),
            });
        }
        assert_eq!(node.vote(&child), if is_accepted { Vote::Accept } else { Vote::Stale });
    }
}

#[test]
fn read_range_conflicts_with_unseen_writes_in_it_also_after_a_restart() {
    let (start, end) = (Bytes::from_static(b"m"), Bytes::from_static(b"p"));
    let reader = |id, key| {
        let checks = crate::read_ranges::encode([(&start, Some(&end))].into_iter());
        Arc::new(Txn { checks, ..(*txn(id, &[(key, None)], &[])).clone() })
    };
    let (first, mut before) = (reader(id(0, 1), "m"), TestAcceptor::new());
    assert_eq!(before.vote(&first), Vote::Accept);
    let mut node = TestAcceptor::new();
    before.log.into_iter().for_each(|record| node.acceptor.replay(record, &mut EmptyNode, &mut Vec::new()));

    let (insert, locked) = (txn(id(1, 1), &[("n", None)], &[]), Vote::Locked { by: first.id });
    assert_eq!(node.vote(&insert), locked, "a write into an accepted range");
    assert_eq!(node.vote(&reader(id(2, 1), "a")), locked, "a range around an accepted write");
    assert_eq!(node.vote(&txn(id(1, 2), &[("p", None)], &[])), Vote::Accept, "the end is excluded");
    let second_round = |txn: &SharedTxn| Request::Accept {
        txn: txn.id,
        ballot: ballot(1),
        value: TxnOutcome::Commit,
        body: Some(txn.clone()),
    };
    assert!(matches!(node.request(second_round(&insert))[..], [Reply::Blocked(..)]));

    node.request(Request::Decide { txn: first.id, outcome: TxnOutcome::Commit, body: None });
    let late = reader(id(2, 2), "b");
    assert_eq!(node.vote(&late), Vote::Stale);
    assert!(matches!(node.request(second_round(&late))[..], [Reply::Accepted { .. }]), "rule K1");
}

#[test]
fn a_lagging_node_learns_from_a_proposal_and_accepts_it() {
    let mut node = TestAcceptor::new();
    let first = txn(id(0, 1), &[("x", None)], &[]);
    node.vote(&first);
    // The second proposal certifies that the first one committed, which this node did not know.
    assert_eq!(node.vote(&txn(id(1, 1), &[("x", Some(ver(1, id(0, 1))))], &[])), Vote::Accept);
    let known = node.acceptor.ordering().outcome(id(0, 1));
    assert_eq!(known, Some(RecordedTxnOutcome::Decided(TxnOutcome::Commit)));
}

#[test]
fn second_round_validates_writes_but_not_read_checks() {
    let mut node = TestAcceptor::new();
    let writer = txn(id(1, 1), &[("x", None)], &[]);
    let checker = txn(id(0, 1), &[("y", None)], &[("x", None)]);
    node.vote(&writer);
    let accept = |txn: &SharedTxn| Request::Accept {
        txn: txn.id,
        ballot: ballot(1),
        value: TxnOutcome::Commit,
        body: Some(txn.clone()),
    };
    assert!(matches!(node.request(accept(&checker)).as_slice(), [Reply::Accepted { .. }]));
    let rival = txn(id(2, 1), &[("x", None)], &[]);
    assert!(matches!(node.request(accept(&rival)).as_slice(), [Reply::Blocked(..)]));
}

/// Uses a child of row x, a deletion of that parent row, and another deletion that has seen the child.
#[test]
fn seal_and_unseen_read_check_conflict_in_every_round() {
    let child = txn(id(0, 1), &[("y", None)], &[("x", None)]);
    let deletion = txn(id(1, 1), &[("x", None)], &[("x", None)]);
    let deps = crate::fixtures::up_to(0, 1);
    let aware = Arc::new(Txn { id: id(2, 1), deps, ..(*deletion).clone() });
    let accept = |txn: &SharedTxn| {
        let (id, body) = (txn.id, Some(txn.clone()));
        Request::Accept { txn: id, ballot: ballot(1), value: TxnOutcome::Commit, body }
    };
    let mut node = TestAcceptor::new();
    assert_eq!(node.vote(&deletion), Vote::Accept);
    assert!(matches!(node.request(accept(&child)).as_slice(), [Reply::Blocked(..)]));
    let mut node = TestAcceptor::new();
    assert_eq!(node.vote(&aware), Vote::Accept);
    assert!(matches!(node.request(accept(&child)).as_slice(), [Reply::Accepted { .. }]));
    // A third transaction changed the row between the two.
    let mut node = TestAcceptor::new();
    let (change, base) = (txn(id(3, 1), &[("x", None)], &[]), Some(ver(1, id(3, 1))));
    assert_eq!(node.vote(&child), Vote::Accept);
    let later = txn(id(1, 2), &[("x", base)], &[("x", base)]);
    assert_eq!(node.vote(&later), Vote::Locked { by: child.id });
    node.request(Request::Decide { txn: child.id, outcome: TxnOutcome::Commit, body: None });
    node.request(Request::Decide { txn: change.id, outcome: TxnOutcome::Commit, body: Some(change) });
    assert_eq!(node.vote(&txn(id(1, 3), &[("x", base)], &[("x", base)])), Vote::Stale);
    let aware =
        Txn { id: id(2, 2), writes: later.writes.clone(), checks: later.checks.clone(), ..(*aware).clone() };
    assert_eq!(node.vote(&Arc::new(aware)), Vote::Accept);
}

#[test]
fn promise_blocks_fast_votes_and_lower_ballots_and_reserves_slots() {
    let mut node = TestAcceptor::new();
    let recovered = txn(id(0, 1), &[("x", None)], &[]);
    let prepare = Request::Prepare { txn: recovered.id, ballot: ballot(5), body: Some(recovered.clone()) };
    assert!(matches!(node.request(prepare).as_slice(), [Reply::Promised(_)]));
    let old = Request::Accept { txn: recovered.id, ballot: ballot(4), value: TxnOutcome::Abort, body: None };
    assert!(matches!(node.request(old).as_slice(), [Reply::Nack { promised, .. }] if *promised == ballot(5)));
    assert!(matches!(node.request(Request::Propose(recovered)).as_slice(), [Reply::InRecovery(..)]));
    assert_eq!(node.vote(&txn(id(1, 1), &[("x", None)], &[])), Vote::Reserved { by: id(0, 1) });
}

#[test]
fn fenced_epoch_gets_no_vote_and_an_epoch_has_one_holder() {
    let mut node = TestAcceptor::new();
    let fence = |incarnation: u64| Request::Fence {
        writer_slot: WriterSlot(0),
        epoch: Epoch(2),
        incarnation: Incarnation(incarnation),
        ballot: Ballot { round: 2, proposer: Incarnation(incarnation) },
    };
    assert!(matches!(node.request(fence(1)).as_slice(), [Reply::FenceOk { .. }]));
    assert!(matches!(node.request(fence(2)).as_slice(), [Reply::FenceNack { .. }]));
    let late = Request::Propose(txn(id(0, 1), &[("x", None)], &[]));
    assert!(matches!(node.request(late).as_slice(), [Reply::Fenced(..)]));
}

#[test]
fn a_restart_from_the_log_rebuilds_the_same_state() {
    let mut node = TestAcceptor::new();
    let first = txn(id(0, 1), &[("x", None)], &[]);
    node.vote(&first);
    node.vote(&txn(id(1, 1), &[("x", None)], &[("y", None)]));
    node.request(Request::Prepare { txn: id(2, 1), ballot: ballot(3), body: None });
    node.request(Request::Decide { txn: first.id, outcome: TxnOutcome::Commit, body: None });
    node.request(Request::Fence {
        writer_slot: WriterSlot(2),
        epoch: Epoch(4),
        incarnation: Incarnation(7),
        ballot: ballot(6),
    });
    let mut restarted = Acceptor::new(node.acceptor.quorum);
    for record in node.log.drain(..) {
        restarted.replay(record, &mut EmptyNode, &mut Vec::new());
    }
    assert_eq!(restarted.checkpoint(), node.acceptor.checkpoint());
}

#[test]
fn join_persists_the_new_generation_before_reporting() {
    let mut node = TestAcceptor::new();
    let open = txn(id(0, 1), &[("x", None)], &[]);
    node.vote(&open);
    node.request(Request::Decide { txn: id(1, 2), outcome: TxnOutcome::Abort, body: None });
    let generation = DiskGeneration { number: 1, disk: 5 };
    let join = Request::Join(StorageId(3), generation);
    let replies = node.request(join.clone());
    let [Reply::JoinOk(.., report)] = replies.as_slice() else { panic!("no report: {replies:?}") };
    assert_eq!(report.undecided, vec![id(0, 1)]);
    assert_eq!(report.decided, vec![(id(1, 2), TxnOutcome::Abort, None)]);
    let now = DiskGenerations::default().with(StorageId(3), generation);
    assert_eq!(node.log.last(), Some(&LogRecord::Generations(now)));
    // A repeated join gets the report again. Another disk with the same generation number is rejected.
    assert!(matches!(node.request(join).as_slice(), [Reply::JoinOk(..)]));
    let other = Request::Join(StorageId(3), DiskGeneration { number: 1, disk: 6 });
    assert_eq!(node.request(other), vec![Reply::JoinNack(StorageId(3), generation)]);
}

#[test]
fn generations_survive_a_restart_from_a_checkpoint() {
    let mut node = TestAcceptor::new();
    let generations = DiskGenerations::default().with(StorageId(1), DiskGeneration { number: 2, disk: 9 });
    node.request(Request::Generations(generations));
    for records in [node.log.clone(), node.acceptor.checkpoint_records()] {
        let mut again = Acceptor::new(quorum(6, ClusterMode::MultiMaster));
        for record in records {
            again.replay(record, &mut EmptyNode, &mut Vec::new());
        }
        assert_eq!(again.generations(), generations);
    }
}

#[test]
fn new_disk_inherits_writer_slot_promises_from_reports() {
    let (mut member, mut reporter) = (TestAcceptor::new(), TestAcceptor::new());
    let (writer_slot, epoch, incarnation) = (WriterSlot(0), Epoch(4), Incarnation(9));
    reporter.request(Request::Fence { writer_slot, epoch, incarnation, ballot: ballot(3) });
    let join = Request::Join(StorageId(2), DiskGeneration { number: 1, disk: 1 });
    let mut joiner = crate::membership::JoinReports::new(quorum(6, ClusterMode::MultiMaster));
    for (from, node) in [(0, &mut member), (1, &mut reporter)] {
        let Some(Reply::JoinOk(.., report)) = node.request(join.clone()).pop() else { panic!("no report") };
        joiner.add_report(StorageId(from), report);
    }
    let mut new = TestAcceptor::new();
    let (checkpoint, generations) = (member.acceptor.checkpoint_for_join(), member.acceptor.generations());
    let begin = FullCopyStartState {
        from: StorageId(0),
        checkpoint,
        writer_slots: joiner.writer_slots(),
        generations,
    };
    new.acceptor.install_peer_checkpoint(begin, &mut EmptyNode, &mut Vec::new());
    let old = txn(id(0, 7), &[("x", None)], &[]);
    assert_eq!(new.request(Request::Propose(old)), vec![Reply::Fenced(id(0, 7), epoch)]);
    let rival = Request::Fence { writer_slot, epoch, incarnation: Incarnation(8), ballot: ballot(9) };
    assert!(matches!(new.request(rival).as_slice(), [Reply::FenceNack { .. }]));
}

#[test]
fn unopened_epoch_is_not_reported_as_settled() {
    let mut node = TestAcceptor::new();
    let first = txn(id(0, 1), &[("a", None)], &[]);
    node.request(Request::Decide { txn: first.id, outcome: TxnOutcome::Commit, body: Some(first.clone()) });
    assert_eq!(
        node.acceptor.settled_positions(),
        vec![],
        "a peer would take it for one that has the closing"
    );
    node.request(Request::Activated(closure(1, 2, &[], &[])));
    assert_eq!(node.acceptor.settled_positions(), vec![(WriterSlot(0), Epoch(1), Seq(1))]);
}

fn closure(epoch: u64, round: u32, settled: &[(u64, u64)], listed: &[(TxnId, TxnOutcome)]) -> EpochClosure {
    EpochClosure {
        writer_slot: WriterSlot(0),
        epoch: Epoch(epoch),
        incarnation: Incarnation(epoch),
        ballot: Ballot { round, proposer: Incarnation(epoch) },
        settled: settled.iter().map(|(epoch, seq)| (Epoch(*epoch), Seq(*seq))).collect(),
        listed: listed.to_vec(),
        bodies: Vec::new(),
    }
}

/// A reader recovered the first transaction after the fencer collected its reports, none of which mentioned
/// it. The second transaction is listed. Both are settled here when the closure arrives.
#[test]
fn closure_that_omits_a_commit_is_rejected() {
    let mut node = TestAcceptor::new();
    node.request(Request::Activated(closure(1, 2, &[], &[])));
    let (first, second) = (txn(id(0, 1), &[("x", None)], &[]), txn(id(0, 2), &[("y", None)], &[]));
    for txn in [&first, &second] {
        node.request(Request::Decide { txn: txn.id, outcome: TxnOutcome::Commit, body: Some(txn.clone()) });
    }
    assert_eq!(node.acceptor.settled_positions(), vec![(WriterSlot(0), Epoch(1), Seq(2))]);
    let leaves_out = closure(2, 3, &[(1, 0)], &[(second.id, TxnOutcome::Commit)]);
    let replies = node.request(Request::Activate(leaves_out));
    assert!(matches!(replies.as_slice(), [Reply::ActivateNack { .. }]), "{replies:?}");
    let names_both =
        closure(2, 4, &[(1, 0)], &[(first.id, TxnOutcome::Commit), (second.id, TxnOutcome::Commit)]);
    let replies = node.request(Request::Activate(names_both));
    assert!(matches!(replies.as_slice(), [Reply::ActivateOk { .. }]), "{replies:?}");
}

/// The next epoch's fencer found the first transaction settled as aborted, on a node that may have failed
/// since. Without the ABORT accepted here, a late vote on another node would look like a commit.
#[test]
fn accepted_abort_survives_a_newer_closure() {
    let mut node = TestAcceptor::new();
    node.request(Request::Activated(closure(1, 2, &[], &[])));
    let (first, second) = (id(0, 1), id(0, 2));
    let replies = node.request(Request::Activate(closure(2, 3, &[(1, 0)], &[(second, TxnOutcome::Commit)])));
    assert!(matches!(replies.as_slice(), [Reply::ActivateOk { .. }]), "{replies:?}");
    node.request(Request::Activated(closure(3, 4, &[(1, 2)], &[])));
    let replies = node.request(Request::Prepare { txn: first, ballot: ballot(9), body: None });
    let [Reply::Promised(promise)] = replies.as_slice() else { panic!("no promise: {replies:?}") };
    let of_closing = Ballot { round: 3, proposer: Incarnation(2) };
    assert_eq!(promise.accepted, Some((of_closing, TxnOutcome::Abort)));
}

/// A crashed writer's first proposal reached no node, while its second did and is listed. Only the closure
/// can decide the first.
#[test]
fn chosen_closure_aborts_transactions_unknown_to_all_nodes() {
    let mut node = TestAcceptor::new();
    node.request(Request::Activated(closure(1, 2, &[], &[])));
    node.request(Request::Activated(closure(2, 3, &[(1, 0)], &[(id(0, 2), TxnOutcome::Abort)])));
    let aborted = Some(RecordedTxnOutcome::Decided(TxnOutcome::Abort));
    assert_eq!(node.acceptor.ordering().outcome(id(0, 1)), aborted);
    let begin = StreamPosition { epoch: Epoch(2), seq: Seq(0) };
    assert_eq!(node.acceptor.ordering().ordered().get(WriterSlot(0)), begin, "the next epoch has begun");
    assert!(node.acceptor.ordering().missing(1).is_empty());
}

/// Two incarnations campaigned for one epoch, and this node granted it to the loser.
#[test]
fn active_epoch_belongs_to_the_incarnation_that_activated_it() {
    let mut node = TestAcceptor::new();
    let loser = Ballot { round: 2, proposer: Incarnation(9) };
    node.request(Request::Fence {
        writer_slot: WriterSlot(0),
        epoch: Epoch(2),
        incarnation: Incarnation(9),
        ballot: loser,
    });
    node.request(Request::Activated(closure(2, 3, &[], &[])));
    let holder = WriterSlotInfo {
        writer_slot: WriterSlot(0),
        epoch: Epoch(2),
        incarnation: Incarnation(2),
        active: true,
    };
    assert_eq!(node.acceptor.writer_slots(), vec![holder]);
}

fn into_large(txn: &SharedTxn) -> SharedTxn {
    let record = BulkPayloadId { incarnation: Incarnation(1), number: txn.id.seq.0 };
    let bulk = Arc::new(crate::txn::BulkPayloadRef { record, bytes: 1, ranges: Vec::new() });
    Arc::new(Txn { bulk: Some(bulk), ..(**txn).clone() })
}

proptest::proptest! {
    #[test]
    fn large_and_small_transactions_have_the_same_conflicts(
        txns in proptest::collection::vec((0_u8.., 0_u8.., 0_u64..3, proptest::bool::ANY), 1..12),
        asked in (0_u8.., 0_u8.., 0_u64..3, proptest::bool::ANY),
        writes_only in proptest::bool::ANY,
        removed in 0_usize..12,
    ) {
        // One bit for each of eight keys. A key is written or, failing that, checked.
        let make = |seq: u64, (written, checked, height, _): (u8, u8, u64, bool)| {
            let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
            let base = (height > 0).then(|| ver(height, id(9, 1)));
            let chosen = |bits: u8| names.iter().enumerate().filter(move |(at, _)| bits >> at & 1 == 1);
            let writes: Vec<_> = chosen(written).map(|(_, name)| (*name, base)).collect();
            let checks: Vec<_> = chosen(checked).map(|(_, name)| (*name, base)).collect();
            txn(id(1, seq), &writes, &checks)
        };
        let (mut small, mut mixed) = (KeyAccessIndex::default(), KeyAccessIndex::default());
        for (seq, of) in (1..).zip(&txns) {
            let txn = make(seq, *of);
            small.add(&txn);
            mixed.add(&if of.3 { into_large(&txn) } else { txn });
        }
        if let Some(of) = txns.get(removed) {
            let txn = make(removed as u64 + 1, *of);
            small.remove(&txn);
            mixed.remove(&*if of.3 { into_large(&txn) } else { txn });
        }
        let question = make(100, asked);
        let found = |claims: &KeyAccessIndex, txn: &Txn| claims.find_conflicts(txn, writes_only).into_iter().collect::<BTreeSet<_>>();
        let expected = found(&small, &question);
        proptest::prop_assert_eq!(&found(&mixed, &question), &expected);
        proptest::prop_assert_eq!(&found(&mixed, &into_large(&question)), &expected);
    }
}

#[test]
fn unstorable_write_is_rejected_by_fast_votes_but_not_by_ballots() {
    let longest = "x".repeat(storable::KEY_BYTES_MAX);
    let longer = format!("{longest}x");
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let mut node = TestAcceptor { acceptor: Acceptor::new(quorum(6, mode)), log: Vec::new() };
        assert_eq!(node.vote(&txn(id(0, 1), &[("a", None), (&longest, None)], &[])), Vote::Accept);
        let unfit: [&[(&str, Option<KeyVersion>)]; 4] = [
            &[("b", None), (&longer, None)],
            &[("", None)],
            &[("d", None), ("c", None)],
            &[("e", None), ("e", None)],
        ];
        for (seq, writes) in (2..).zip(unfit) {
            let txn = txn(id(0, seq), writes, &[]);
            assert_eq!(node.vote(&txn), Vote::Stale, "{seq}");
            let (txn, value) = (txn.id, TxnOutcome::Commit);
            let accept = Request::Accept { txn, ballot: ballot(2), value, body: None };
            assert_eq!(node.request(accept), [Reply::Accepted { txn, ballot: ballot(2), value }]);
        }
    }
}
