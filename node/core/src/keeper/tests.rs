use std::sync::Arc;

use super::*;
use crate::fixtures::{Bare, quorum, txn, up_to};
use crate::ids::{Ballot, RecordId, Seat, Seq};
use crate::txn::{Bulk, Txn, Write};
use crate::wire::{Closing, Vote};

pub(super) const ASKER: ConnectionId = ConnectionId(1);

impl Node for Bare {
    fn rows(&mut self) -> &mut dyn Rows {
        self
    }
    fn instances(&mut self, act: &mut dyn FnMut(&mut Instances)) {
        act(&mut Instances::new(0, 0, 0));
    }
}

fn propose(seq: u64) -> Request {
    let write = Write { key: Bytes::from(seq.to_string()), base: None, value: None };
    let proposed =
        Txn { id: txn(0, seq), deps: Vector::new(), writes: vec![write], checks: vec![], bulk: None };
    Request::Propose(Arc::new(proposed))
}

fn commit(seq: u64) -> Request {
    Request::Decide { txn: txn(0, seq), outcome: Outcome::Commit, body: None }
}

pub(super) fn keeper_of(membership: Membership, mode: Mode, limits: Limits) -> Keeper {
    let (id, run, name, damage, segment) = (StorageId(1), RunId(1), 2, None, None);
    let disk = Disk { id, run, name, membership, generation: Generation::default(), damage, segment };
    Keeper::new(disk, Acceptor::new(quorum(3, mode)), limits)
}

pub(super) fn keeper(mode: Mode, limits: Limits) -> Keeper {
    let mut keeper = keeper_of(Membership::Member(7), mode, limits);
    // The seat's first epoch is open.
    let (seat, epoch, run, ballot) = (Seat(0), Epoch(1), RunId(5), Ballot::default());
    let closing = Closing { seat, epoch, run, ballot, settled: vec![], listed: vec![], bodies: vec![] };
    turn(&mut keeper, 0, 0, vec![Request::Activated(closing)]);
    written(&mut keeper, Ok(None));
    keeper
}

/// One turn at a time, with rows that are durable up to there. What the node has to do.
fn turn(keeper: &mut Keeper, now: Millis, durable: u64, requests: Vec<Request>) -> Vec<Action> {
    let mut out = Vec::new();
    let rows = up_to(0, durable);
    let applied = keeper.acceptor().ordering().ordered().clone();
    keeper.begin(Standing { now, applied: &applied, durable: &rows, trouble: None }, &mut out);
    for request in requests {
        keeper.request(ASKER, request, &mut Bare, &mut out);
    }
    keeper.end(&mut Bare, &mut out);
    out
}

fn written(keeper: &mut Keeper, written: Result<Option<u64>, &str>) -> Vec<Action> {
    let mut out = Vec::new();
    keeper.written(written.map_err(str::to_owned), &mut Bare, &mut out);
    out
}

fn replies(actions: &[Action]) -> Vec<&Reply> {
    fn reply(action: &Action) -> Option<&Reply> {
        match action {
            Action::Reply(_, reply) => Some(reply),
            _ => None,
        }
    }
    actions.iter().filter_map(reply).collect()
}

#[test]
fn a_vote_is_sent_when_it_is_durable() {
    let mut keeper = keeper(Mode::MultiMaster, Limits::default());
    let actions = turn(&mut keeper, 0, 0, vec![propose(1), propose(2)]);
    assert!(matches!(actions[..], [Action::Write]), "{actions:?}");
    assert_eq!(keeper.pending().len(), 2);
    let actions = written(&mut keeper, Ok(None));
    let accepts = |reply: &&Reply| matches!(reply, Reply::Voted { vote: Vote::Accept, .. });
    assert_eq!(replies(&actions).iter().filter(|reply| accepts(reply)).count(), 2);
    assert!(keeper.pending().is_empty());
}

#[test]
fn a_vote_that_cannot_be_written_is_not_sent_and_written_again_before_others_are_given() {
    let mut keeper = keeper(Mode::MultiMaster, Limits::default());
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    assert!(replies(&written(&mut keeper, Err("no room"))).is_empty());
    let actions = turn(&mut keeper, 10, 0, vec![propose(2)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { reason, .. }] if reason == "no room"));
    assert!(!actions.iter().any(|action| matches!(action, Action::Write)), "it is too early");
    let actions = turn(&mut keeper, LOG_RETRY_MS, 0, vec![]);
    assert!(matches!(actions.last(), Some(Action::Write)));
    assert_eq!(keeper.pending().len(), 1);
    written(&mut keeper, Ok(None));
    turn(&mut keeper, LOG_RETRY_MS, 0, vec![propose(1), propose(2)]);
    assert_eq!(replies(&written(&mut keeper, Ok(None))).len(), 2);
}

#[test]
fn the_rows_are_given_a_decision_when_the_log_has_it_which_is_at_once_if_a_read_waits() {
    let mut keeper = keeper(Mode::MultiMaster, Limits::default());
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    written(&mut keeper, Ok(None));
    let actions = turn(&mut keeper, 1, 0, vec![commit(1)]);
    assert!(matches!(actions[..], [Action::Feed(_)]), "{actions:?}");
    assert_eq!(keeper.due(), Some(1 + NOTES_DELAY_MS));
    assert!(matches!(turn(&mut keeper, 1 + NOTES_DELAY_MS, 0, vec![])[..], [Action::Write]));
    assert!(matches!(written(&mut keeper, Ok(None))[..], [Action::Rows]));
    turn(&mut keeper, 100, 0, vec![propose(2)]);
    written(&mut keeper, Ok(None));
    turn(&mut keeper, 101, 0, vec![commit(2)]);
    keeper.hurry();
    assert!(matches!(turn(&mut keeper, 102, 0, vec![])[..], [Action::Write]));
}

#[test]
fn a_segment_goes_when_the_rows_have_durably_what_the_next_begins_with() {
    let mut keeper = keeper(Mode::MultiMaster, Limits::default());
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    written(&mut keeper, Ok(Some(1)));
    let actions = turn(&mut keeper, 1, 0, vec![commit(1), propose(2)]);
    assert!(matches!(actions.first(), Some(Action::Free(1))), "nothing was decided before it");
    written(&mut keeper, Ok(Some(2)));
    assert!(turn(&mut keeper, 2, 0, vec![]).is_empty(), "the rows lack transaction 1");
    assert!(matches!(turn(&mut keeper, 3, 1, vec![])[..], [Action::Free(2)]));
}

#[test]
fn rows_are_made_durable_when_many_segments_wait_or_one_is_damaged() {
    let mut keeper = keeper(Mode::MultiMaster, Limits::default());
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    written(&mut keeper, Ok(None));
    turn(&mut keeper, 0, 0, vec![commit(1)]);
    let flushes = |keeper: &mut Keeper, segment: u64| {
        turn(keeper, segment, 0, vec![propose(1 + segment)]);
        written(keeper, Ok(Some(segment))).iter().any(|action| matches!(action, Action::Flush))
    };
    let flushed: Vec<bool> = (1..=SEGMENTS_MAX as u64).map(|segment| flushes(&mut keeper, segment)).collect();
    assert_eq!(flushed, [false, false, false, true]);
    turn(&mut keeper, 10, 1, vec![]);
    keeper.renew_log();
    assert!(flushes(&mut keeper, 11));
}

#[test]
fn a_crowded_node_takes_the_decisions_that_it_can_use() {
    let mut keeper = keeper(Mode::MultiMaster, Limits { undecided_max: 2, ..Limits::default() });
    turn(&mut keeper, 0, 0, vec![propose(2), propose(3)]);
    written(&mut keeper, Ok(None));
    let actions = turn(&mut keeper, 1, 0, vec![propose(4), commit(9)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { txn: of, .. }] if *of == txn(0, 4)));
    let ordering = |keeper: &Keeper, seq| keeper.acceptor().ordering().outcome(txn(0, seq)).is_some();
    assert!(!ordering(&keeper, 9), "it is fetched later");
    turn(&mut keeper, 2, 0, vec![commit(3), commit(9)]);
    assert!(ordering(&keeper, 3) && ordering(&keeper, 9), "one is decided: there is room");
}

/// Found by the simulation: it waited for ever for decisions that it had not been told.
#[test]
fn a_crowded_node_asks_its_peers_for_the_decisions_that_it_missed() {
    let mut keeper = keeper(Mode::MultiMaster, Limits { undecided_max: 1, ..Limits::default() });
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    written(&mut keeper, Ok(None));
    let (membership, settled) = (Membership::Member(7), vec![(Seat(0), Epoch(1), Seq(1))]);
    let (durable, seats, closings) = (Vector::new(), vec![], vec![]);
    let status = Reply::StatusIs { membership, settled, durable, seats, closings };
    let mut out = Vec::new();
    // What a peer had one status ago is no longer on its way.
    keeper.reply(StorageId(0), status.clone(), &mut Bare, &mut out);
    keeper.reply(StorageId(0), status, &mut Bare, &mut out);
    let actions = turn(&mut keeper, 1, 0, vec![]);
    let asks = |action: &Action| matches!(action, Action::Ask(StorageId(0), Request::Fetch { txns, .. }) if *txns == [txn(0, 1)]);
    assert!(actions.iter().any(asks), "{actions:?}");
}

/// Found by the simulation: a reader had a transaction committed that the writer, which read on its lease, was still
/// waiting for.
#[test]
fn nobody_else_decides_what_a_writer_with_a_lease_has_under_way() {
    let mut keeper = keeper(Mode::SingleMaster, Limits::default());
    turn(&mut keeper, 0, 0, vec![propose(1)]);
    written(&mut keeper, Ok(None));
    let prepare = |run| {
        let ballot = Ballot { round: 2, proposer: RunId(run) };
        vec![Request::Prepare { txn: txn(0, 1), ballot, body: None }]
    };
    assert!(turn(&mut keeper, 1, 0, prepare(9)).is_empty());
    assert!(matches!(turn(&mut keeper, 1, 0, prepare(5))[..], [Action::Write]), "the writer itself may");
}

/// Every proposal was compared with all large transactions ahead of a missing one: the node fell ever further behind.
#[test]
fn a_node_that_misses_something_ahead_of_large_transactions_votes_again_once_it_has_that() {
    let mut keeper = keeper(Mode::MultiMaster, Limits { ahead_large_max: 2, ..Limits::default() });
    let large = |seq| {
        let Request::Propose(small) = propose(seq) else { panic!("it is a proposal") };
        let record = RecordId { run: RunId(1), number: seq };
        let bulk = Some(Arc::new(Bulk { record, bytes: 1, ranges: Vec::new() }));
        let body = Some(Arc::new(Txn { bulk, ..(*small).clone() }));
        Request::Decide { txn: txn(0, seq), outcome: Outcome::Commit, body }
    };
    turn(&mut keeper, 0, 0, vec![large(2), large(3)]);
    written(&mut keeper, Ok(None));
    let actions = turn(&mut keeper, 1, 0, vec![propose(4)]);
    assert!(matches!(replies(&actions)[..], [Reply::Unable { .. }]), "{actions:?}");
    turn(&mut keeper, 2, 0, vec![large(1)]);
    written(&mut keeper, Ok(None));
    turn(&mut keeper, 3, 0, vec![propose(4)]);
    let actions = written(&mut keeper, Ok(None));
    assert!(matches!(replies(&actions)[..], [Reply::Voted { vote: Vote::Accept, .. }]), "{actions:?}");
}

#[test]
fn a_cut_waits_for_what_another_node_has_voted_for() {
    let mut keeper = keeper(Mode::SingleMaster, Limits::default());
    let member = |settled| {
        let (membership, durable) = (Membership::Member(7), Vector::new());
        Reply::StatusIs { membership, settled, durable, seats: vec![], closings: vec![] }
    };
    let mut out = Vec::new();
    for peer in [0, 2].map(StorageId) {
        keeper.reply(peer, member(vec![]), &mut Bare, &mut out);
    }
    keeper.cut(5);
    let asked = turn(&mut keeper, 10, 0, vec![]);
    let id = asked.iter().find_map(|action| match action {
        Action::Ask(StorageId(2), Request::ReadIndex { id, holds: None }) => Some(*id),
        _ => None,
    });
    let (id, pending) = (id.expect("the others are asked"), vec![txn(0, 1)]);
    let index = Reply::Index { id, committed: Vector::new(), pending, current: true, lease: 0 };
    keeper.reply(StorageId(2), index, &mut Bare, &mut out);
    let cut = |actions: Vec<Action>| actions.iter().any(|action| matches!(action, Action::Cut(5)));
    assert!(!cut(turn(&mut keeper, 20, 0, vec![])), "it may have been acknowledged");
    assert!(keeper.due().is_some());
    let decided = turn(&mut keeper, 30, 0, vec![propose(1), commit(1)]);
    assert!(!cut(decided), "it is not in the rows yet");
    assert!(cut(turn(&mut keeper, 40, 0, vec![])));
}

#[test]
fn who_waits_for_a_cut_in_vain_is_told_why() {
    let mut keeper = keeper_of(Membership::Lost(7), Mode::SingleMaster, Limits::default());
    keeper.cut(1);
    turn(&mut keeper, 10, 0, vec![]);
    let late = turn(&mut keeper, 10 + cuts::PATIENCE_MS, 0, vec![]);
    let why = late.iter().find_map(|action| match action {
        Action::NoCut(1, why) => Some(why.as_str()),
        _ => None,
    });
    assert!(why.is_some_and(|why| why.contains("lost its disk")), "{late:?}");
}

#[test]
fn a_full_disk_takes_deletions_and_changes_of_the_catalog_while_its_reserve_lasts() {
    let votes_on = |key: &'static [u8], value: Option<Bytes>, reserve| {
        let mut keeper = keeper(Mode::SingleMaster, Limits::default());
        keeper.set_space(Space { reserve, ..Space::default() });
        let (mut out, nothing) = (Vec::new(), Vector::new());
        let trouble = Some("the disk is full".to_owned());
        keeper.begin(Standing { now: 0, applied: &nothing, durable: &nothing, trouble }, &mut out);
        let writes = vec![Write { key: Bytes::from_static(key), base: None, value }];
        let proposed = Arc::new(Txn { id: txn(0, 1), writes, ..Txn::default() });
        keeper.request(ASKER, Request::Propose(proposed), &mut Bare, &mut out);
        keeper.acceptor().undecided() == 1
    };
    assert!(votes_on(b"row", None, true) && votes_on(b"\0\0\0\0table", Some(Bytes::new()), true));
    assert!(!votes_on(b"row", Some(Bytes::new()), true) && !votes_on(b"row", None, false));
}
