use std::sync::Arc;

use super::log_buffer::{LAZY_WRITE_DELAY_MS, LOG_RETRY_MS};
use super::*;
use crate::fixtures::{EmptyNode, quorum, txn, up_to};
use crate::ids::{Ballot, BulkPayloadId, Seq, WriterSlot};
use crate::txn::{BulkPayloadRef, Txn, Write};
use crate::wire::{EpochClosure, Vote};

pub(super) const CLIENT: ConnectionId = ConnectionId(1);

impl StorageNodeAccess for EmptyNode {
    fn rows(&mut self) -> &mut dyn AcceptorRowReader {
        self
    }
    fn with_instances(&mut self, act: &mut dyn FnMut(&mut ConnectedInstances)) {
        act(&mut ConnectedInstances::new(0, 0, 0));
    }
}

fn propose(seq: u64) -> Request {
    let write = Write { key: Bytes::from(seq.to_string()), base: None, value: None };
    let proposed =
        Txn { id: txn(0, seq), deps: VersionVector::new(), writes: vec![write], checks: vec![], bulk: None };
    Request::Propose(Arc::new(proposed))
}

fn commit(seq: u64) -> Request {
    Request::Decide { txn: txn(0, seq), outcome: TxnOutcome::Commit, body: None }
}

pub(super) fn machine_with(
    membership: Membership,
    mode: ClusterMode,
    limits: StorageLimits,
) -> StorageStateMachine {
    let (id, incarnation, name, damage, segment) = (StorageId(1), Incarnation(1), 2, None, None);
    let disk = DiskIdentity {
        id,
        incarnation,
        random_id: name,
        membership,
        generation: DiskGeneration::default(),
        damage,
        segment,
    };
    StorageStateMachine::new(disk, Acceptor::new(quorum(3, mode)), limits)
}

pub(super) fn member_machine(mode: ClusterMode, limits: StorageLimits) -> StorageStateMachine {
    let mut member_machine = machine_with(Membership::Member(7), mode, limits);
    run_batch(&mut member_machine, 0, 0, vec![open_first_epoch(WriterSlot(0))]);
    written(&mut member_machine, Ok(None));
    member_machine
}

fn open_first_epoch(writer_slot: WriterSlot) -> Request {
    Request::Activated(EpochClosure {
        writer_slot,
        epoch: Epoch(1),
        incarnation: Incarnation(5),
        ballot: Ballot::default(),
        settled: vec![],
        listed: vec![],
        bodies: vec![],
    })
}

/// Runs one batch at time `now` with the rows durable up to `durable`, and returns the actions.
fn run_batch(
    machine: &mut StorageStateMachine,
    now: Millis,
    durable: u64,
    requests: Vec<Request>,
) -> Vec<StorageAction> {
    let mut out = Vec::new();
    let rows = up_to(0, durable);
    let applied = machine.acceptor().ordering().ordered().clone();
    machine.begin_batch(
        StorageBatchContext { now, applied: &applied, durable: &rows, write_error: None },
        &mut out,
    );
    for request in requests {
        machine.handle_request(CLIENT, request, &mut EmptyNode, &mut out);
    }
    machine.end_batch(&mut EmptyNode, &mut out);
    out
}

fn written(machine: &mut StorageStateMachine, written: Result<Option<u64>, &str>) -> Vec<StorageAction> {
    let mut out = Vec::new();
    machine.on_log_written(written.map_err(str::to_owned), &mut EmptyNode, &mut out);
    out
}

fn replies(actions: &[StorageAction]) -> Vec<&Reply> {
    fn reply(action: &StorageAction) -> Option<&Reply> {
        match action {
            StorageAction::Reply(_, reply) => Some(reply),
            _ => None,
        }
    }
    actions.iter().filter_map(reply).collect()
}

#[test]
fn a_vote_is_sent_when_it_is_durable() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    let actions = run_batch(&mut machine, 0, 0, vec![propose(1), propose(2)]);
    assert!(matches!(actions[..], [StorageAction::WriteLog]), "{actions:?}");
    assert_eq!(machine.pending_records().len(), 2);
    let actions = written(&mut machine, Ok(None));
    let accepts = |reply: &&Reply| matches!(reply, Reply::Voted { vote: Vote::Accept, .. });
    assert_eq!(replies(&actions).iter().filter(|reply| accepts(reply)).count(), 2);
    assert!(machine.pending_records().is_empty());
}

#[test]
fn failed_log_write_withholds_the_vote_and_is_retried_first() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    assert!(replies(&written(&mut machine, Err("no room"))).is_empty());
    let actions = run_batch(&mut machine, 10, 0, vec![propose(2)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { reason, .. }] if reason == "no room"));
    assert!(!actions.iter().any(|action| matches!(action, StorageAction::WriteLog)), "it is too early");
    let actions = run_batch(&mut machine, LOG_RETRY_MS, 0, vec![]);
    assert!(matches!(actions.last(), Some(StorageAction::WriteLog)));
    assert_eq!(machine.pending_records().len(), 1);
    written(&mut machine, Ok(None));
    run_batch(&mut machine, LOG_RETRY_MS, 0, vec![propose(1), propose(2)]);
    assert_eq!(replies(&written(&mut machine, Ok(None))).len(), 2);
}

#[test]
fn lease_holders_are_not_reported_until_a_failed_log_write_succeeds() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    let query = || Request::Readers { txn: txn(0, 1), late: false };
    // By this time, leases from before the node's start have expired.
    let now = 10_000;
    run_batch(&mut machine, now, 0, vec![propose(1)]);
    written(&mut machine, Ok(None));
    assert!(replies(&run_batch(&mut machine, now, 0, vec![commit(1), query()])).is_empty());
    assert!(replies(&written(&mut machine, Err("no room"))).is_empty());
    assert!(replies(&run_batch(&mut machine, now + 1, 0, vec![query()])).is_empty());
    run_batch(&mut machine, now + LOG_RETRY_MS, 0, vec![]);
    written(&mut machine, Ok(None));
    let actions = run_batch(&mut machine, now + LOG_RETRY_MS, 0, vec![query()]);
    assert!(matches!(replies(&actions)[..], [Reply::Readers { .. }]), "{actions:?}");
}

#[test]
fn decision_reaches_rows_after_logging_and_a_read_expedites_it() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    written(&mut machine, Ok(None));
    let actions = run_batch(&mut machine, 1, 0, vec![commit(1)]);
    assert!(matches!(actions[..], [StorageAction::Feed(_)]), "{actions:?}");
    assert_eq!(machine.next_deadline(), Some(1 + LAZY_WRITE_DELAY_MS));
    assert!(matches!(
        run_batch(&mut machine, 1 + LAZY_WRITE_DELAY_MS, 0, vec![])[..],
        [StorageAction::WriteLog]
    ));
    assert!(matches!(written(&mut machine, Ok(None))[..], [StorageAction::ApplyToRows]));
    run_batch(&mut machine, 100, 0, vec![propose(2)]);
    written(&mut machine, Ok(None));
    run_batch(&mut machine, 101, 0, vec![commit(2)]);
    machine.expedite_log();
    assert!(matches!(run_batch(&mut machine, 102, 0, vec![])[..], [StorageAction::WriteLog]));
}

#[test]
fn segment_is_deleted_once_its_transactions_are_durable_in_rows() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    written(&mut machine, Ok(Some(1)));
    let actions = run_batch(&mut machine, 1, 0, vec![commit(1), propose(2)]);
    assert!(
        matches!(actions.first(), Some(StorageAction::DeleteSegmentsBefore(1))),
        "nothing was decided before it"
    );
    written(&mut machine, Ok(Some(2)));
    assert!(run_batch(&mut machine, 2, 0, vec![]).is_empty(), "the rows lack transaction 1");
    assert!(matches!(run_batch(&mut machine, 3, 1, vec![])[..], [StorageAction::DeleteSegmentsBefore(2)]));
}

#[test]
fn rows_are_flushed_when_segments_pile_up_or_one_is_damaged() {
    let mut machine = member_machine(ClusterMode::MultiMaster, StorageLimits::default());
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    written(&mut machine, Ok(None));
    run_batch(&mut machine, 0, 0, vec![commit(1)]);
    let flushes = |machine: &mut StorageStateMachine, segment: u64| {
        run_batch(machine, segment, 0, vec![propose(1 + segment)]);
        written(machine, Ok(Some(segment))).iter().any(|action| matches!(action, StorageAction::FlushRows))
    };
    let flushed: Vec<bool> =
        (1..=SEGMENTS_MAX as u64).map(|segment| flushes(&mut machine, segment)).collect();
    assert_eq!(flushed, [false, false, false, true]);
    run_batch(&mut machine, 10, 1, vec![]);
    machine.request_new_segment();
    assert!(flushes(&mut machine, 11));
}

#[test]
fn overloaded_node_accepts_only_usable_decisions() {
    let mut machine = member_machine(
        ClusterMode::MultiMaster,
        StorageLimits { undecided_max: 2, ..StorageLimits::default() },
    );
    run_batch(&mut machine, 0, 0, vec![propose(2), propose(3)]);
    written(&mut machine, Ok(None));
    let actions = run_batch(&mut machine, 1, 0, vec![propose(4), commit(9)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { txn: of, .. }] if *of == txn(0, 4)));
    let ordering =
        |machine: &StorageStateMachine, seq| machine.acceptor().ordering().outcome(txn(0, seq)).is_some();
    assert!(!ordering(&machine, 9), "it is fetched later");
    run_batch(&mut machine, 2, 0, vec![commit(3), commit(9)]);
    assert!(ordering(&machine, 3) && ordering(&machine, 9), "one is decided: there is room");
}

/// One burst of proposals can fill the buffers of all nodes, and no instance sends these messages again.
#[test]
fn node_with_a_full_log_buffer_keeps_what_no_peer_may_have() {
    let mut machine = member_machine(
        ClusterMode::MultiMaster,
        StorageLimits { stuck_bytes_max: 1, ..StorageLimits::default() },
    );
    run_batch(&mut machine, 0, 0, vec![propose(1), commit(1), commit(2), open_first_epoch(WriterSlot(1))]);
    let is_decided = |seq| machine.acceptor().ordering().outcome(txn(0, seq)).is_some();
    assert!(is_decided(1));
    assert!(!is_decided(2), "it is fetched from a node that has voted");
    assert_eq!(machine.acceptor().closures().count(), 2);
}

/// Otherwise an overloaded node would wait forever for decisions that it never received.
#[test]
fn overloaded_node_fetches_missed_decisions() {
    let mut machine = member_machine(
        ClusterMode::MultiMaster,
        StorageLimits { undecided_max: 1, ..StorageLimits::default() },
    );
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    written(&mut machine, Ok(None));
    let (membership, settled) = (Membership::Member(7), vec![(WriterSlot(0), Epoch(1), Seq(1))]);
    let (durable, writer_slots, closures) = (VersionVector::new(), vec![], vec![]);
    let status = Reply::StatusIs { membership, settled, durable, writer_slots, closures };
    let mut out = Vec::new();
    // Transactions in a peer's previous status are no longer in transit.
    machine.handle_peer_reply(StorageId(0), status.clone(), &mut EmptyNode, &mut out);
    machine.handle_peer_reply(StorageId(0), status, &mut EmptyNode, &mut out);
    let actions = run_batch(&mut machine, 1, 0, vec![]);
    let asks = |action: &StorageAction| matches!(action, StorageAction::SendToPeer(StorageId(0), Request::Fetch { txns, .. }) if *txns == [txn(0, 1)]);
    assert!(actions.iter().any(asks), "{actions:?}");
}

/// Otherwise a replica's recovery could commit a transaction that the writer, reading under its lease, does
/// not see yet.
#[test]
fn leased_writers_transactions_cannot_be_recovered_by_others() {
    let mut machine = member_machine(ClusterMode::SingleMaster, StorageLimits::default());
    run_batch(&mut machine, 0, 0, vec![propose(1)]);
    written(&mut machine, Ok(None));
    let prepare = |incarnation| {
        let ballot = Ballot { round: 2, proposer: Incarnation(incarnation) };
        vec![Request::Prepare { txn: txn(0, 1), ballot, body: None }]
    };
    assert!(run_batch(&mut machine, 1, 0, prepare(9)).is_empty());
    assert!(
        matches!(run_batch(&mut machine, 1, 0, prepare(5))[..], [StorageAction::WriteLog]),
        "the writer itself may"
    );
}

/// Each proposal is compared with all large transactions behind a gap, so a node that kept voting would fall
/// further behind.
#[test]
fn node_with_a_gap_before_large_transactions_votes_after_catch_up() {
    let mut machine = member_machine(
        ClusterMode::MultiMaster,
        StorageLimits { ahead_large_max: 2, ..StorageLimits::default() },
    );
    let large = |seq| {
        let Request::Propose(small) = propose(seq) else { panic!("it is a proposal") };
        let record = BulkPayloadId { incarnation: Incarnation(1), number: seq };
        let bulk = Some(Arc::new(BulkPayloadRef { record, bytes: 1, ranges: Vec::new() }));
        let body = Some(Arc::new(Txn { bulk, ..(*small).clone() }));
        Request::Decide { txn: txn(0, seq), outcome: TxnOutcome::Commit, body }
    };
    run_batch(&mut machine, 0, 0, vec![large(2), large(3)]);
    written(&mut machine, Ok(None));
    let actions = run_batch(&mut machine, 1, 0, vec![propose(4)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { .. }]), "{actions:?}");
    run_batch(&mut machine, 1, 0, vec![propose(1)]);
    let actions = written(&mut machine, Ok(None));
    assert!(
        matches!(replies(&actions)[..], [Reply::Voted { .. }]),
        "the missing one is refused: {actions:?}"
    );
    run_batch(&mut machine, 2, 0, vec![large(1)]);
    written(&mut machine, Ok(None));
    run_batch(&mut machine, 3, 0, vec![propose(4)]);
    let actions = written(&mut machine, Ok(None));
    assert!(matches!(replies(&actions)[..], [Reply::Voted { vote: Vote::Accept, .. }]), "{actions:?}");
}

#[test]
fn checkpoint_waits_for_transactions_accepted_by_other_nodes() {
    let mut machine = member_machine(ClusterMode::SingleMaster, StorageLimits::default());
    let member = |settled| {
        let (membership, durable) = (Membership::Member(7), VersionVector::new());
        Reply::StatusIs { membership, settled, durable, writer_slots: vec![], closures: vec![] }
    };
    let mut out = Vec::new();
    for peer in [0, 2].map(StorageId) {
        machine.handle_peer_reply(peer, member(vec![]), &mut EmptyNode, &mut out);
    }
    machine.request_checkpoint(5);
    let asked = run_batch(&mut machine, 10, 0, vec![]);
    let id = asked.iter().find_map(|action| match action {
        StorageAction::SendToPeer(StorageId(2), Request::ReadIndex { id, holds: None }) => Some(*id),
        _ => None,
    });
    let (id, pending) = (id.expect("the others are asked"), vec![txn(0, 1)]);
    let index = Reply::Index { id, committed: VersionVector::new(), pending, current: true, lease: 0 };
    machine.handle_peer_reply(StorageId(2), index, &mut EmptyNode, &mut out);
    let cut = |actions: Vec<StorageAction>| {
        actions.iter().any(|action| matches!(action, StorageAction::CheckpointReady(5)))
    };
    assert!(!cut(run_batch(&mut machine, 20, 0, vec![])), "it may have been acknowledged");
    assert!(machine.next_deadline().is_some());
    let decided = run_batch(&mut machine, 30, 0, vec![propose(1), commit(1)]);
    assert!(!cut(decided), "it is not in the rows yet");
    assert!(cut(run_batch(&mut machine, 40, 0, vec![])));
}

#[test]
fn checkpoint_timeout_reports_a_reason() {
    let mut machine = machine_with(Membership::Lost(7), ClusterMode::SingleMaster, StorageLimits::default());
    machine.request_checkpoint(1);
    run_batch(&mut machine, 10, 0, vec![]);
    let late = run_batch(&mut machine, 10 + checkpoints::CHECKPOINT_TIMEOUT_MS, 0, vec![]);
    let reason = late.iter().find_map(|action| match action {
        StorageAction::CheckpointFailed(1, reason) => Some(reason.as_str()),
        _ => None,
    });
    assert!(reason.is_some_and(|reason| reason.contains("lost its disk")), "{late:?}");
}

#[test]
fn full_disk_accepts_deletes_and_catalog_writes_within_its_reserve() {
    let votes_on = |key: &'static [u8], value: Option<Bytes>, reserve| {
        let mut machine = member_machine(ClusterMode::SingleMaster, StorageLimits::default());
        machine
            .set_disk_space_state(DiskSpaceState { reserve_available: reserve, ..DiskSpaceState::default() });
        let (mut out, nothing) = (Vec::new(), VersionVector::new());
        let trouble = Some("the disk is full".to_owned());
        machine.begin_batch(
            StorageBatchContext { now: 0, applied: &nothing, durable: &nothing, write_error: trouble },
            &mut out,
        );
        let writes = vec![Write { key: Bytes::from_static(key), base: None, value }];
        let proposed = Arc::new(Txn { id: txn(0, 1), writes, ..Txn::default() });
        machine.handle_request(CLIENT, Request::Propose(proposed), &mut EmptyNode, &mut out);
        machine.acceptor().undecided_count() == 1
    };
    assert!(votes_on(b"row", None, true) && votes_on(b"\0\0\0\0table", Some(Bytes::new()), true));
    assert!(!votes_on(b"row", Some(Bytes::new()), true) && !votes_on(b"row", None, false));
}

#[test]
fn full_disk_fetches_missed_transactions_while_its_reserve_lasts() {
    const PEER: StorageId = StorageId(0);
    let mut machine = member_machine(ClusterMode::SingleMaster, StorageLimits::default());
    for _ in 0..2 {
        let settled = vec![(WriterSlot(0), Epoch(1), Seq(9))];
        machine.catch_up.on_peer_status(PEER, Membership::Member(7), settled, VersionVector::new());
    }
    // Returns whether the node asks for transaction `seq`. If so, the peer sends a row with this value.
    let mut fetches = |seq, value: Option<usize>, full: bool, reserve_available| {
        machine.set_disk_space_state(DiskSpaceState { reserve_available, ..DiskSpaceState::default() });
        machine.write_error = full.then(|| "the disk is full".to_owned());
        let mut out = Vec::new();
        machine.fetch_missed_txns(&mut EmptyNode, &mut out);
        let [StorageAction::SendToPeer(PEER, Request::Fetch { id, .. })] = out[..] else { return false };
        let value = value.map(|bytes| Bytes::from(vec![0; bytes]));
        let writes = vec![Write { key: Bytes::from(format!("row {seq}")), base: None, value }];
        let bodies = vec![Arc::new(Txn { id: txn(0, seq), writes, ..Txn::default() })];
        let known = vec![(txn(0, seq), TxnOutcome::Commit)];
        machine.handle_peer_reply(PEER, Reply::Fetched { id, known, bodies }, &mut EmptyNode, &mut out);
        true
    };
    let large = Some(4 << 20);
    assert!(!fetches(1, large, true, false), "the reserve is used up");
    assert!(fetches(1, large, true, true) && fetches(2, None, true, true) && fetches(3, large, true, true));
    assert!(
        fetches(4, large, true, true) && !fetches(5, large, true, false) && fetches(5, large, false, false)
    );
}
