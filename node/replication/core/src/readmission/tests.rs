use super::*;
use crate::acceptor::Acceptor;
use crate::fixtures::{quorum, txn};
use crate::ids::{Epoch, Seq, TxnId, TxnOutcome};
use crate::quorum::ClusterMode;

const VOLUME: u64 = 7;
const OWN: StorageId = StorageId(2);
const BEFORE: DiskGeneration = DiskGeneration { number: 4, disk: 1 };

/// The readmission of node 2 of three, with its context.
struct JoinHarness {
    join: Readmission,
    peers: CatchUpTracker,
    ordering: TxnApplyOrder,
    applied: VersionVector,
    now: Millis,
}

impl JoinHarness {
    fn new() -> JoinHarness {
        let join = Readmission::new(
            OWN,
            quorum(3, ClusterMode::SingleMaster),
            Incarnation(9),
            BEFORE,
            55,
            ReadmissionLimits::default(),
        );
        let peers = CatchUpTracker::new(OWN, 3);
        JoinHarness { join, peers, ordering: TxnApplyOrder::default(), applied: VersionVector::new(), now: 0 }
    }
    fn status(&mut self, peer: u8, settled: u64) {
        let (peer, membership) = (StorageId(peer), Membership::Member(VOLUME));
        let settled = vec![(WriterSlot(0), Epoch(1), Seq(settled))];
        let (durable, writer_slots, closures) = (VersionVector::new(), Vec::new(), Vec::new());
        let reply = Reply::StatusIs { membership, settled: settled.clone(), durable, writer_slots, closures };
        let (rest, actions) = self.join(|join, context| join.handle_reply(peer, reply, context));
        assert!(rest.is_some() && actions.is_empty(), "a status is not only its business");
        self.peers.on_peer_status(peer, membership, settled, VersionVector::new());
    }
    fn join<R>(
        &mut self,
        act: impl FnOnce(&mut Readmission, ReadmissionContext) -> R,
    ) -> (R, Vec<ReadmissionAction>) {
        let (now, ordering, peers, applied) = (self.now, &self.ordering, &self.peers, &self.applied);
        let result =
            act(&mut self.join, ReadmissionContext { now, ordering, peers, applied, released: true });
        (result, std::mem::take(&mut self.join.out))
    }
    fn reply(&mut self, peer: u8, reply: Reply) -> Vec<ReadmissionAction> {
        let (rest, actions) = self.join(|join, context| join.handle_reply(StorageId(peer), reply, context));
        assert!(rest.is_none(), "it was the business of a disk that joins: {rest:?}");
        actions
    }
    fn tick(&mut self, milliseconds: Millis) -> Vec<ReadmissionAction> {
        self.now += milliseconds;
        self.join(Readmission::tick).1
    }
    /// Disconnects a peer.
    fn down(&mut self, peer: u8) -> Vec<ReadmissionAction> {
        self.peers.on_peer_down(StorageId(peer));
        self.join(|join, context| join.peer_down(StorageId(peer), context)).1
    }
    /// Connects two members and makes the new generation durable.
    fn announced(&mut self) -> DiskGeneration {
        self.status(0, 3);
        self.status(1, 5);
        let generation = announced(&self.tick(TICK_MS));
        assert_eq!(
            join_recipients(&self.join(|join, context| join.on_generation_durable(generation, context)).1),
            vec![0, 1]
        );
        generation
    }
    fn report(&mut self, peer: u8, generation: DiskGeneration, report: JoinReport) -> Vec<ReadmissionAction> {
        self.reply(peer, Reply::JoinOk(OWN, generation, report))
    }
    /// Delivers both members' reports. Returns the recipient and id of the checkpoint request.
    fn reported(&mut self, undecided: &[TxnId]) -> (u8, u64) {
        let generation = self.announced();
        let report = JoinReport { undecided: undecided.to_vec(), ..JoinReport::default() };
        assert!(self.report(0, generation, report).is_empty());
        checkpoint_request(&self.report(1, generation, JoinReport::default()))
    }
    /// Runs the readmission until all rows are copied.
    fn copied(&mut self, undecided: &[TxnId]) {
        let (from, id) = self.reported(undecided);
        let actions = self.reply(from, Reply::Base(id, checkpoint()));
        let id = block_request(&actions);
        let actions = self.reply(from, Reply::Block(block(id, Some("m"))));
        assert!(
            matches!(actions[0], ReadmissionAction::Node(StorageAction::InsertCopiedRows(..))),
            "{actions:?}"
        );
        let id = block_request(&actions);
        let actions = self.reply(from, Reply::Block(block(id, None)));
        assert!(
            matches!(actions[..], [ReadmissionAction::Node(StorageAction::InsertCopiedRows(..))]),
            "{actions:?}"
        );
    }
}

fn checkpoint() -> AcceptorCheckpoint {
    Acceptor::new(quorum(3, ClusterMode::SingleMaster)).checkpoint_for_join()
}

fn block(id: u64, end: Option<&'static str>) -> RowBlock {
    let end = end.map(|end| Key::from_static(end.as_bytes()));
    RowBlock { id, start: Key::new(), end, rows: Default::default(), at: VersionVector::new(), purged: false }
}

fn announced(actions: &[ReadmissionAction]) -> DiskGeneration {
    match actions {
        [ReadmissionAction::Node(StorageAction::PersistMembership(Membership::Lost(VOLUME), generation))] => {
            *generation
        }
        other => panic!("it does not announce itself: {other:?}"),
    }
}

fn join_recipients(actions: &[ReadmissionAction]) -> Vec<u8> {
    let to = |action: &ReadmissionAction| match action {
        ReadmissionAction::Node(StorageAction::SendToPeer(to, Request::Join(OWN, ..))) => to.0,
        other => panic!("not a question of a disk that joins: {other:?}"),
    };
    actions.iter().map(to).collect()
}

fn checkpoint_request(actions: &[ReadmissionAction]) -> (u8, u64) {
    match actions {
        [.., ReadmissionAction::Node(StorageAction::SendToPeer(to, Request::Base(id)))] => (to.0, *id),
        other => panic!("no question for a copy: {other:?}"),
    }
}

fn block_request(actions: &[ReadmissionAction]) -> u64 {
    match actions {
        [.., ReadmissionAction::Node(StorageAction::SendToPeer(_, Request::Read(read)))] => read.id,
        other => panic!("no question for rows: {other:?}"),
    }
}

fn finishes(actions: &[ReadmissionAction]) -> bool {
    actions.iter().any(|action| matches!(action, ReadmissionAction::Node(StorageAction::FinishCopy(_))))
}

#[test]
fn new_generation_is_requested_with_a_write_quorum_until_durable() {
    let mut world = JoinHarness::new();
    world.status(0, 3);
    assert!(world.tick(TICK_MS).is_empty());
    world.status(1, 5);
    assert_eq!(announced(&world.tick(TICK_MS)), announced(&world.tick(REQUEST_RETRY_MS)));
}

#[test]
fn generation_is_announced_only_once_durable_and_then_repeatedly() {
    let mut world = JoinHarness::new();
    let generation = world.announced();
    assert_eq!(generation, DiskGeneration { number: BEFORE.number + 1, disk: 55 });
    assert!(world.tick(TICK_MS).is_empty());
    assert_eq!(join_recipients(&world.tick(REQUEST_RETRY_MS)), vec![0, 1]);
}

#[test]
fn a_generation_that_another_disk_has_is_replaced_by_a_higher_one() {
    for ahead in [7, 0] {
        let mut world = JoinHarness::new();
        let number = world.announced().number + ahead;
        let current = DiskGeneration { number, disk: 3 };
        assert!(world.reply(0, Reply::JoinNack(OWN, current)).is_empty());
        assert_eq!(announced(&world.tick(REQUEST_RETRY_MS)).number, number + 1);
    }
}

#[test]
fn reports_to_an_older_generation_do_not_count() {
    let mut world = JoinHarness::new();
    let generation = world.announced();
    let older = DiskGeneration { number: generation.number - 1, ..generation };
    assert!(world.report(0, older, JoinReport::default()).is_empty());
    assert!(world.report(1, generation, JoinReport::default()).is_empty());
}

#[test]
fn first_source_is_the_most_advanced_member_and_retries_rotate() {
    let mut world = JoinHarness::new();
    let (first, _) = world.reported(&[]);
    assert_eq!(first, 1);
    let actions = world.tick(ReadmissionLimits::default().response_timeout_ms);
    assert!(matches!(
        actions[0],
        ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopyRestarted(
            CopyRetryReason::Timeout
        )))
    ));
    assert_eq!(checkpoint_request(&actions).0, 0);
}

#[test]
fn lost_source_is_replaced_or_waited_for() {
    let mut world = JoinHarness::new();
    let (first, _) = world.reported(&[]);
    let actions = world.down(first);
    assert!(matches!(
        actions[0],
        ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopyRestarted(
            CopyRetryReason::PeerDisconnected
        )))
    ));
    assert_eq!(checkpoint_request(&actions).0, 0);
    let actions = world.down(0);
    assert!(
        !actions
            .iter()
            .any(|action| matches!(action, ReadmissionAction::Node(StorageAction::SendToPeer(..)))),
        "{actions:?}"
    );
    assert!(world.join.describe().contains("that responded earlier"), "{}", world.join.describe());
    world.status(0, 3);
    assert_eq!(checkpoint_request(&world.tick(REQUEST_RETRY_MS)).0, 0);
}

#[test]
fn copy_installs_checkpoint_then_reported_decisions_then_rows() {
    let mut world = JoinHarness::new();
    let generation = world.announced();
    let decided = vec![(txn(0, 6), TxnOutcome::Abort, None)];
    world.report(0, generation, JoinReport { decided, ..JoinReport::default() });
    let (from, id) = checkpoint_request(&world.report(1, generation, JoinReport::default()));
    assert!(!world.join.is_following());
    assert!(world.reply(from, Reply::Base(id + 1, checkpoint())).is_empty());
    let mut actions = world.reply(from, Reply::Base(id, checkpoint()));
    assert!(
        matches!(
            &actions[..],
            [ReadmissionAction::StartCopy(_), ReadmissionAction::ApplyDecision(Request::Decide { .. }), ReadmissionAction::Node(StorageAction::SendToPeer(StorageId(1), Request::Read(_)))]
                if world.join.is_following()
        ),
        "{actions:?}"
    );
    let ReadmissionAction::StartCopy(begin) = actions.remove(0) else { panic!("it begins") };
    assert_eq!(begin.generations.get(OWN), generation);
}

#[test]
fn rows_that_a_member_refuses_are_copied_from_another_one() {
    let mut world = JoinHarness::new();
    let (from, id) = world.reported(&[]);
    let id = block_request(&world.reply(from, Reply::Base(id, checkpoint())));
    let refused = |id| Reply::ReadRefused { id, reason: "too old".to_owned() };
    assert!(world.reply(from, refused(id + 1)).is_empty());
    let actions = world.reply(from, refused(id));
    assert!(
        matches!(
            &actions[..],
            [ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopySourceChanged(
                CopyRetryReason::Refused(_)
            )))]
        ),
        "{actions:?}"
    );
    assert!(world.tick(TICK_MS).is_empty(), "not at once");
    let actions = world.tick(REFUSED_PAUSE_MS);
    let [ReadmissionAction::Node(StorageAction::SendToPeer(StorageId(0), Request::Read(read)))] =
        &actions[..]
    else {
        panic!("{actions:?}")
    };
    assert!(read.newest && world.join.is_following());
}

#[test]
fn copy_resumes_after_its_source_disconnects_or_times_out() {
    let mut world = JoinHarness::new();
    let (first, id) = world.reported(&[]);
    let id = block_request(&world.reply(first, Reply::Base(id, checkpoint())));
    world.reply(first, Reply::Block(block(id, Some("m"))));
    let goes_on = |actions: &[ReadmissionAction]| match actions {
        [
            ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopySourceChanged(_))),
            ReadmissionAction::Node(StorageAction::SendToPeer(to, Request::Read(read))),
        ] => {
            assert_eq!(read.start, Key::from_static(b"m"));
            to.0
        }
        other => panic!("it does not go on: {other:?}"),
    };
    let second = goes_on(&world.tick(ReadmissionLimits::default().response_timeout_ms));
    assert_ne!(first, second);
    assert_eq!(goes_on(&world.down(second)), first);
    let actions = world.down(first);
    assert!(
        matches!(
            actions[..],
            [ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopySourceChanged(
                CopyRetryReason::PeerDisconnected
            )))]
        ),
        "{actions:?}"
    );
    assert!(world.join.describe().contains("a storage node to copy from"), "{}", world.join.describe());
    world.status(second, 3);
    assert_eq!(block_request(&world.tick(REQUEST_RETRY_MS)), id + 4);
}

#[test]
fn the_disk_is_a_member_once_all_rows_are_durable() {
    let mut world = JoinHarness::new();
    world.copied(&[]);
    assert!(finishes(&world.tick(TICK_MS)));
    assert!(world.tick(TICK_MS).is_empty() && !world.join.is_following());
    let (_, actions) = world.join(Readmission::on_rows_durable);
    assert!(
        matches!(
            actions[..],
            [ReadmissionAction::Node(StorageAction::Readmit(Membership::Member(VOLUME), _))]
        ),
        "{actions:?}"
    );
}

#[test]
fn reported_undecided_transactions_are_recovered_before_readmission() {
    let mut world = JoinHarness::new();
    world.copied(&[txn(0, 1)]);
    assert!(!finishes(&world.tick(TICK_MS)));
    let asks = |action: &ReadmissionAction| matches!(action, ReadmissionAction::Node(StorageAction::SendToPeer(_, Request::Prepare { txn: of, .. })) if *of == txn(0, 1));
    assert!(!world.tick(RESOLVE_RETRY_MS).iter().any(asks), "its own writer normally decides it");
    assert!(world.tick(RESOLVE_DELAY_MS).iter().any(asks));
    world.ordering.open_epoch(WriterSlot(0), Epoch(1), &[]);
    world.ordering.settle(txn(0, 1), TxnOutcome::Abort, None);
    world.ordering.drain();
    assert!(!finishes(&world.tick(TICK_MS)), "rows lag behind");
    world.applied = world.ordering.ordered().clone();
    assert!(finishes(&world.tick(TICK_MS)));
}

#[test]
fn copy_from_a_stuck_member_is_restarted() {
    let mut world = JoinHarness::new();
    world.copied(&[txn(0, 1)]);
    let actions = world.tick(ReadmissionLimits::default().settle_timeout_ms);
    let again = |action: &ReadmissionAction| {
        matches!(
            action,
            ReadmissionAction::Node(StorageAction::Notice(StorageLogEvent::CopyRestarted(
                CopyRetryReason::Undecided
            )))
        )
    };
    assert!(actions.iter().any(again), "{actions:?}");
    checkpoint_request(&actions);
}

#[test]
fn copy_that_cannot_catch_up_restarts_from_the_most_advanced_member() {
    for (settled_on_0, source) in [(3, 1), (9, 0)] {
        let mut world = JoinHarness::new();
        world.copied(&[txn(0, 1)]);
        world.status(0, settled_on_0);
        let actions = world.tick(ReadmissionLimits::default().settle_timeout_ms);
        assert_eq!(checkpoint_request(&actions).0, source);
    }
}
