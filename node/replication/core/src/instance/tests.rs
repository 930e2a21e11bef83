use std::collections::VecDeque;

use bytes::Bytes;

use super::*;
use crate::election::{FIRST_WAIT_MS, LEASE_MS};
use crate::fixtures::{Fuzzer, instance, quorum};
use crate::ids::{Seq, StreamPosition};
use crate::storage_links::HEARTBEAT_MS;
use crate::txn::{Txn, Write};
use crate::wire::{Vote, WriterSlotInfo};

const ALL: [StorageId; 3] = [StorageId(0), StorageId(1), StorageId(2)];
const TIMEOUT_MS: Millis = 20_000;

/// Identifies sessions by number.
pub(super) struct TestSessions;

impl ReplyHandleTypes for TestSessions {
    type Commit = u32;
    type ReadIndex = u32;
    type BlockRead = u32;
    type StepDown = u32;
}

/// How storage nodes answer a proposal.
type VotePolicy = fn(TxnId) -> Option<Reply>;

fn accept(txn: TxnId) -> Option<Reply> {
    Some(Reply::Voted { txn, vote: Vote::Accept })
}
fn full(txn: TxnId) -> Option<Reply> {
    Some(Reply::Unable { txn, reason: "the disk is full".to_owned() })
}
fn locked(txn: TxnId) -> Option<Reply> {
    Some(Reply::Voted { txn, vote: Vote::Locked { by: TxnId { writer_slot: WriterSlot(9), ..txn } } })
}

/// An instance on a new volume whose three storage nodes respond immediately. It records all actions.
struct InstanceHarness {
    machine: InstanceStateMachine<TestSessions>,
    now: Millis,
    votes: VotePolicy,
    /// Whether the storage nodes answer heartbeats.
    answer_heartbeats: bool,
    actions: Vec<InstanceAction<TestSessions>>,
}

impl InstanceHarness {
    fn new(mode: ClusterMode) -> InstanceHarness {
        InstanceHarness::connected_at(1_000, mode)
    }
    fn connected_at(now: Millis, mode: ClusterMode) -> InstanceHarness {
        let quorum = quorum(ALL.len(), mode);
        let (incarnation, name, ordinal) = (Incarnation(5), "shop-0".to_owned(), 0);
        let (commit_timeout, read_timeout) = (TIMEOUT_MS, TIMEOUT_MS);
        let machine = InstanceStateMachine::new(StateMachineConfig {
            incarnation,
            name,
            ordinal,
            quorum,
            commit_timeout,
            read_timeout,
        });
        let mut volume =
            InstanceHarness { machine, now, votes: accept, answer_heartbeats: true, actions: Vec::new() };
        for node in ALL {
            volume.deliver(InstanceEvent::NodeUp { node, near: false });
            volume.deliver(InstanceEvent::NodeReply(
                node,
                Reply::Topology { writer_slots: Vec::new(), instances: vec![instance(0, 1, incarnation)] },
            ));
        }
        volume
    }
    fn writer(mode: ClusterMode) -> InstanceHarness {
        let mut volume = InstanceHarness::new(mode);
        volume.advance_time(FIRST_WAIT_MS + 50);
        assert!(volume.machine.writer_slot().is_some(), "{}", volume.machine.describe());
        volume.actions.clear();
        volume
    }
    fn answer(&self, request: &Request) -> Option<Reply> {
        match request {
            Request::Heartbeat { beat, .. } => {
                self.answer_heartbeats.then_some(Reply::Beat { beat: *beat, lease: 1 })
            }
            Request::Fence { writer_slot, epoch, ballot, .. } => {
                let (writer_slot, epoch, ballot) = (*writer_slot, *epoch, *ballot);
                let (settled, older, closures) = (Vec::new(), Vec::new(), Vec::new());
                Some(Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures })
            }
            Request::Activate(closure) => Some(Reply::ActivateOk {
                writer_slot: closure.writer_slot,
                epoch: closure.epoch,
                ballot: closure.ballot,
            }),
            Request::Activated(closure) => {
                let to = StreamPosition { epoch: closure.epoch, seq: Seq(0) };
                let items = vec![ChangeFeedItem::Advance { writer_slot: closure.writer_slot, to }];
                Some(Reply::Feed { items, low: VersionVector::new() })
            }
            Request::Subscribe { number, .. } => Some(Reply::Subscribed { number: *number }),
            Request::Propose(txn) => (self.votes)(txn.id),
            Request::Readers { txn, .. } => {
                Some(Reply::Readers { txn: *txn, readers: Vec::new(), earlier: true })
            }
            _ => None,
        }
    }
    /// Delivers an event, followed by all storage node replies that it causes.
    fn deliver(&mut self, event: InstanceEvent<TestSessions>) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let from = self.actions.len();
            self.machine.step(event, Duration::from_millis(self.now), &mut self.actions);
            for action in &self.actions[from..] {
                let (nodes, request) = match action {
                    InstanceAction::Send(node, request) => (std::slice::from_ref(node), request),
                    InstanceAction::Broadcast(request) => (&ALL[..], request),
                    _ => continue,
                };
                let reply_from =
                    |node: &StorageId| Some(InstanceEvent::NodeReply(*node, self.answer(request)?));
                events.extend(nodes.iter().filter_map(reply_from));
            }
        }
    }
    fn advance_time(&mut self, milliseconds: Millis) {
        let end = self.now + milliseconds;
        while self.now < end {
            self.now += 5;
            self.deliver(InstanceEvent::EndOfBatch { low: VersionVector::new() });
        }
    }
    fn commit(&mut self, session: u32) {
        let write = Write { key: Bytes::from_static(b"k"), base: None, value: Some(Bytes::new()) };
        let deps = self.machine.applied().clone();
        let proposal = Proposal { ticket: 0, deps, writes: vec![write], checks: Vec::new(), bulk: None };
        self.deliver(InstanceEvent::Request(SessionRequest::Commit(proposal, session)));
    }
    fn step_down(&mut self, permanent: bool) {
        self.deliver(InstanceEvent::Request(SessionRequest::StepDown { permanent, requester: 0 }));
    }
    /// Returns the result of the session's commit, if it has finished.
    fn outcome(&self, session: u32) -> Option<&Result<TxnId, CommitError>> {
        self.actions.iter().find_map(|action| match action {
            InstanceAction::Respond(SessionResponse::Commit(of, result)) if *of == session => Some(result),
            _ => None,
        })
    }
    fn position_of(&self, predicate: impl Fn(&InstanceAction<TestSessions>) -> bool) -> Option<usize> {
        self.actions.iter().position(predicate)
    }
    fn has_stepped_down(&self) -> bool {
        self.position_of(|action| matches!(action, InstanceAction::Respond(SessionResponse::StepDown(_))))
            .is_some()
    }
}

#[test]
fn new_replica_catches_up_as_soon_as_it_is_connected() {
    let mut volume = InstanceHarness::connected_at(0, ClusterMode::SingleMaster);
    volume.advance_time(10);
    let probe =
        volume.position_of(|action| matches!(action, InstanceAction::Broadcast(Request::ReadIndex { .. })));
    assert!(probe.is_some() && !volume.machine.status().following);
}

#[test]
fn commit_is_applied_before_it_is_acknowledged() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let mut volume = InstanceHarness::writer(mode);
        volume.commit(1);
        volume.advance_time(20);
        assert!(matches!(volume.outcome(1), Some(Ok(_))));
        let applied = volume.position_of(|action| matches!(action, InstanceAction::Apply(_)));
        let answered = volume.position_of(|action| matches!(action, InstanceAction::Respond(_)));
        assert!(applied.is_some() && applied < answered);
    }
}

#[test]
fn step_down_completes_after_commits_drain_and_nodes_confirm() {
    let mut volume = InstanceHarness::writer(ClusterMode::SingleMaster);
    volume.votes = |_| None;
    volume.commit(1);
    volume.step_down(false);
    volume.commit(2);
    assert_eq!(volume.outcome(2), Some(&Err(CommitError::Fenced)), "nothing new is begun");
    volume.advance_time(100);
    assert!(volume.machine.writer_slot().is_some(), "the first one is undecided");
    (volume.votes, volume.answer_heartbeats) = (accept, false);
    volume.advance_time(1_000);
    assert!(matches!(volume.outcome(1), Some(Ok(_))), "it was asked again");
    assert!(
        volume.machine.writer_slot().is_none() && volume.has_stepped_down(),
        "the step-down completes without confirmation"
    );
    let mut volume = InstanceHarness::writer(ClusterMode::SingleMaster);
    volume.answer_heartbeats = false;
    volume.step_down(false);
    volume.advance_time(100);
    assert!(volume.machine.writer_slot().is_none() && !volume.has_stepped_down());
    volume.answer_heartbeats = true;
    volume.advance_time(HEARTBEAT_MS);
    assert!(volume.has_stepped_down());
}

/// The delay can be as long as Aurora's, although storage nodes forget a departed instance after ten seconds.
#[test]
fn failover_takes_the_configured_delay_and_reports_its_duration() {
    let other = Incarnation(9);
    for (least, most) in [(0, 0), (12_000, 12_000), (2_000, 3_000)] {
        let mut volume = InstanceHarness::new(ClusterMode::SingleMaster);
        volume.machine.set_failover_delay(least, most);
        let topology = |volume: &mut InstanceHarness, active, others: &[InstanceInfo]| {
            let writer_slot = WriterSlotInfo {
                writer_slot: SINGLE_MASTER_SLOT,
                epoch: Epoch(1),
                incarnation: other,
                active,
            };
            let instances = [&[instance(0, 1, Incarnation(5))], others].concat();
            for node in ALL {
                let instances = instances.clone();
                volume.deliver(InstanceEvent::NodeReply(
                    node,
                    Reply::Topology { writer_slots: vec![writer_slot], instances },
                ));
            }
        };
        let writer = InstanceInfo { role: InstanceRole::Writer, ..instance(1, 1, other) };
        topology(&mut volume, true, std::slice::from_ref(&writer));
        volume.advance_time(5_000);
        assert_eq!(volume.machine.writer_slot(), None, "there is a writer");
        topology(&mut volume, false, &[InstanceInfo { connected: false, ..writer }]);
        volume.advance_time(least.saturating_sub(10).clamp(5, 11_000));
        assert!(volume.machine.writer_slot().is_none() || least == 0, "too early");
        topology(&mut volume, false, &[]);
        volume.advance_time(most + 100);
        let takeover = volume.machine.status().takeover.expect("it writes");
        assert_eq!(takeover.from.as_deref(), Some("shop-1"));
        assert!((least..=most + 50).contains(&takeover.milliseconds), "{takeover:?}");
    }
}

/// There is no delay for a writer that existed before the whole cluster restarted.
#[test]
fn failover_delay_does_not_apply_at_cluster_start() {
    let mut volume = InstanceHarness::new(ClusterMode::SingleMaster);
    volume.machine.set_failover_delay(10_000, 10_000);
    volume.advance_time(FIRST_WAIT_MS + 50);
    assert!(volume.machine.writer_slot().is_some());
}

#[test]
fn permanent_step_down_cancels_an_acquisition_in_progress() {
    let mut volume = InstanceHarness::new(ClusterMode::MultiMaster);
    volume.step_down(true);
    volume.advance_time(10_000);
    assert!(volume.has_stepped_down() && volume.machine.writer_slot().is_none());
}

/// Reports that another process with the same ordinal holds epoch 2 of the writer slot.
fn report_namesake(volume: &mut InstanceHarness, connected: bool) {
    let other = Incarnation(6);
    let holder =
        WriterSlotInfo { writer_slot: WriterSlot(0), epoch: Epoch(2), incarnation: other, active: true };
    let namesake = crate::wire::InstanceInfo { connected, ..instance(0, 1, other) };
    for node in ALL {
        let instances = vec![instance(0, 1, Incarnation(5)), namesake.clone()];
        volume.deliver(InstanceEvent::NodeReply(
            node,
            Reply::Topology { writer_slots: vec![holder], instances },
        ));
    }
}

#[test]
fn replaced_writer_leaves_its_slot_to_its_replacement_while_that_runs() {
    let mut volume = InstanceHarness::writer(ClusterMode::MultiMaster);
    report_namesake(&mut volume, true);
    volume.advance_time(1_000);
    assert_eq!(volume.machine.writer_slot(), None);
    report_namesake(&mut volume, false);
    volume.advance_time(100);
    assert_eq!(volume.machine.writer_slot().map(|stream| stream.epoch), Some(Epoch(3)));
}

#[test]
fn new_writer_takes_its_slot_from_a_running_predecessor() {
    let mut volume = InstanceHarness::new(ClusterMode::MultiMaster);
    report_namesake(&mut volume, true);
    volume.advance_time(100);
    assert_eq!(volume.machine.writer_slot().map(|stream| stream.epoch), Some(Epoch(3)));
}

#[test]
fn commit_blocked_by_undecided_transactions_is_retried() {
    let mut volume = InstanceHarness::writer(ClusterMode::MultiMaster);
    volume.votes = locked;
    volume.commit(1);
    assert_eq!((volume.outcome(1), volume.machine.reproposal_count()), (None, 0));
    volume.votes = accept;
    volume.advance_time(100);
    assert!(matches!(volume.outcome(1), Some(Ok(_))));
    assert_eq!(volume.machine.reproposal_count(), 1);
    volume.votes = locked;
    volume.commit(2);
    volume.advance_time(5_000);
    assert!(matches!(volume.outcome(2), Some(Err(CommitError::Conflict(_)))), "but not for ever");
}

#[test]
fn blocked_commit_is_retried_only_if_the_blocker_leaves_its_rows_unchanged() {
    for (written, is_retried) in [(b"k", false), (b"x", true)] {
        let mut volume = InstanceHarness::writer(ClusterMode::MultiMaster);
        volume.votes = locked;
        volume.commit(1);
        volume.votes = accept;
        volume.advance_time(15);
        assert_eq!(volume.outcome(1), None, "the blocker is undecided");
        let id = TxnId { writer_slot: WriterSlot(9), epoch: Epoch(1), seq: Seq(1) };
        let writes = vec![Write { key: Bytes::from_static(written), base: None, value: None }];
        let items = vec![ChangeFeedItem::Commit(Txn { id, writes, ..Txn::default() }.into())];
        let source = volume.machine.links.feed.expect("the instance has subscribed");
        volume.deliver(InstanceEvent::NodeReply(source, Reply::Feed { items, low: VersionVector::new() }));
        volume.advance_time(50);
        assert_eq!(volume.outcome(1).map(Result::is_ok), Some(is_retried));
        assert_eq!(volume.machine.reproposal_count(), u64::from(is_retried));
    }
}

#[test]
fn full_disks_get_one_probe_per_second_and_other_commits_fail_fast() {
    let mut volume = InstanceHarness::writer(ClusterMode::SingleMaster);
    volume.votes = full;
    volume.commit(1);
    let tried = |volume: &InstanceHarness, session| volume.outcome(session).is_none();
    volume.advance_time(400);
    assert!(tried(&volume, 1), "the refusal may be brief");
    volume.advance_time(200);
    volume.commit(2);
    assert!(tried(&volume, 2), "one finds out");
    volume.commit(3);
    let Some(Err(CommitError::Unavailable(reason))) = volume.outcome(3) else {
        panic!("it cannot be written")
    };
    assert!(reason.contains("0 of 3") && reason.contains("the disk is full"), "{reason}");
    volume.advance_time(1_000);
    volume.commit(4);
    assert!(tried(&volume, 4));
    volume.votes = accept;
    volume.advance_time(2_000);
    // The commits wait for earlier ones, but all are proposed.
    for session in 5..8 {
        volume.commit(session);
        assert!(tried(&volume, session));
    }
}

#[test]
fn brief_refusal_by_storage_nodes_fails_no_commit() {
    let mut volume = InstanceHarness::writer(ClusterMode::MultiMaster);
    volume.votes = full;
    volume.commit(1);
    volume.commit(2);
    volume.advance_time(100);
    volume.votes = accept;
    volume.commit(3);
    volume.advance_time(1_000);
    for session in 1..4 {
        assert!(matches!(volume.outcome(session), Some(Ok(_))), "{:?}", volume.outcome(session));
    }
}

#[test]
fn commits_beyond_the_limit_are_refused_with_a_reason() {
    let mut volume = InstanceHarness::writer(ClusterMode::SingleMaster);
    volume.votes = |_| None;
    (0..10_000).for_each(|session| volume.commit(session));
    assert!(volume.position_of(|action| matches!(action, InstanceAction::Respond(_))).is_none());
    volume.commit(10_000);
    let Some(Err(CommitError::Unavailable(reason))) = volume.outcome(10_000) else { panic!("too many") };
    assert!(reason.contains("10000") && reason.contains("try again"), "{reason}");
}

#[test]
fn timed_out_commit_is_unknown_only_if_it_was_proposed() {
    let mut volume = InstanceHarness::writer(ClusterMode::MultiMaster);
    volume.votes = |_| None;
    volume.commit(1);
    volume.deliver(InstanceEvent::NodeDown(ALL[0]));
    volume.deliver(InstanceEvent::NodeDown(ALL[1]));
    volume.commit(2);
    volume.advance_time(TIMEOUT_MS - 100);
    assert!(volume.outcome(1).is_none() && volume.outcome(2).is_none());
    volume.advance_time(100);
    assert!(matches!(volume.outcome(1), Some(Err(CommitError::Unknown(_)))));
    let Some(Err(CommitError::Unavailable(reason))) = volume.outcome(2) else {
        panic!("nothing was proposed")
    };
    assert!(reason.contains("1 of 3 storage nodes are connected and 2 are needed"), "{reason}");
}

/// A read after the writer slot is lost must see the loss before it sees that no lease is required.
#[test]
fn lease_is_withdrawn_before_disconnect_and_lifted_after_slot_loss() {
    let mut volume = InstanceHarness::writer(ClusterMode::SingleMaster);
    let until = volume.machine.reads_until;
    assert!(until > volume.now && until <= volume.now + LEASE_MS);
    volume.deliver(InstanceEvent::NodeDown(ALL[0]));
    assert!(volume.machine.reads_until > volume.now, "two are a read quorum");
    volume.deliver(InstanceEvent::NodeDown(ALL[1]));
    let struck = volume.position_of(|action| matches!(action, InstanceAction::ReadsUntil(0)));
    let closed =
        volume.position_of(|action| matches!(action, InstanceAction::Close(node) if *node == ALL[1]));
    assert!(struck.is_some() && struck < closed);
    volume.deliver(InstanceEvent::NodeReply(
        ALL[2],
        Reply::Index {
            id: 0,
            committed: VersionVector::new(),
            pending: Vec::new(),
            current: false,
            lease: 0,
        },
    ));
    let lost = volume.position_of(|action| matches!(action, InstanceAction::WriterSlot(None)));
    let free = volume.position_of(|action| matches!(action, InstanceAction::ReadsUntil(Millis::MAX)));
    assert!(lost.is_some() && lost < free);
}

#[test]
fn random_messages_do_not_crash_an_instance() {
    for seed in 1..300 {
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            let (mut garbage, mut volume) = (Fuzzer::new(seed), InstanceHarness::writer(mode));
            for session in 0..100 {
                let node = StorageId(garbage.below(ALL.len() as u64) as u8);
                volume.deliver(InstanceEvent::NodeReply(node, garbage.message(41)));
                if garbage.below(4) == 0 {
                    volume.commit(session);
                    volume.advance_time(garbage.below(100));
                }
            }
        }
    }
}
