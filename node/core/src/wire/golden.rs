//! The bytes of every message in version 4, which the release before speaks: as that release has written them. They stay the
//! same as long as [`WIRE_OLDEST`] is 4.

use bytes::Bytes;

use super::*;
use crate::acceptor::golden::{ballot, checkpoint, closing, generations, id, large, seats, txn, ver};
use crate::ids::{Epoch, Outcome, RecordId, RunId, Seat, Seq, StorageId, Vector};
use crate::membership::{Generation, JoinReport};

const VERSION_4: &str = include_str!("golden-4.txt");

fn up_to(seq: u64) -> Vector {
    let mut vector = Vector::new();
    vector.advance(Seat(1), id(seq).position());
    vector
}

fn key(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn record() -> RecordId {
    RecordId { run: RunId(9), number: 4 }
}

fn rows() -> Vec<RowVersions> {
    let version = |height, value| RowVersion { ver: ver(height, 5), value };
    vec![RowVersions { key: key("a"), versions: vec![version(300, Some(key("one"))), version(2, None)] }]
}

fn requests() -> Vec<Request> {
    let (seat, epoch, run, number) = (Seat(1), Epoch(3), RunId(9), record());
    let instance = Peer::Instance { name: "shop-0".to_owned(), ordinal: 1, tier: 15, run };
    let read = ReadBlock {
        id: 300,
        start: key("a"),
        end: Some(key("b")),
        reverse: true,
        bytes_max: 65_536,
        from: up_to(2),
        newest: false,
        at_least: up_to(3),
    };
    vec![
        Request::Hello { peer: instance, cluster: "shop".to_owned() },
        Request::Hello { peer: Peer::Storage { id: StorageId(5), run }, cluster: "shop".to_owned() },
        Request::Heartbeat {
            beat: 7,
            role: Role::Writer,
            epoch,
            applied: up_to(4),
            low: up_to(3),
            lag_us: 1_200,
        },
        Request::Heartbeat {
            beat: 8,
            role: Role::Reader,
            epoch: Epoch(0),
            applied: Vector::new(),
            low: up_to(3),
            lag_us: 0,
        },
        Request::Propose(txn(5)),
        Request::Propose(large(6)),
        Request::Accept { txn: id(5), ballot: ballot(), value: Outcome::Commit, body: Some(txn(5)) },
        Request::Prepare { txn: id(5), ballot: ballot(), body: None },
        Request::Decide { txn: id(5), outcome: Outcome::Abort, body: None },
        Request::Fence { seat, epoch, run, ballot: ballot() },
        Request::Activate(closing()),
        Request::Activated(closing()),
        Request::ReadIndex { id: 300, holds: Some((seat, epoch)) },
        Request::Subscribe { number: 2, from: up_to(4) },
        Request::Read(read),
        Request::Fetch { id: 300, txns: vec![id(5), id(6)] },
        Request::Status { membership: Membership::Member(77), settled: vec![(seat, epoch, Seq(4))] },
        Request::Generations(generations()),
        Request::Join(StorageId(1), Generation { number: 2, disk: 3 }),
        Request::Base(300),
        Request::Piece { record: number, total: 400_000, from: 262_144, bytes: key("piece") },
        Request::Forget(number),
        Request::Pull { record: number, from: 5 },
        Request::Readers { txn: id(5), late: true },
        Request::Applied(up_to(5)),
        Request::Unsubscribe,
        Request::Digest { id: 300, start: key("a"), end: None, at: up_to(5), rows: true },
    ]
}

/// To an instance, and about what it asked.
fn replies() -> Vec<Reply> {
    let (seat, epoch, run, membership) = (Seat(1), Epoch(3), RunId(9), Membership::Member(77));
    let info = InstanceInfo {
        name: "shop-0".to_owned(),
        ordinal: 1,
        tier: 15,
        run,
        role: Role::Writer,
        applied: up_to(4),
        lag_us: 1_200,
        silent_ms: 40,
        connected: true,
        ..InstanceInfo::default()
    };
    let seats = vec![SeatInfo { seat, epoch, run, active: true }];
    let items = vec![FeedItem::Commit(txn(5)), FeedItem::Advance { seat, to: id(6).position() }];
    let block =
        Block { id: 300, start: key("a"), end: Some(key("b")), rows: rows(), at: up_to(5), purged: false };
    let reason = || "not now".to_owned();
    vec![
        Reply::Welcome { id: StorageId(5), run, membership, zone: "a".to_owned() },
        Reply::Refused { reason: reason() },
        Reply::Beat { beat: 7, lease: 3 },
        Reply::Topology { seats, instances: vec![info] },
        Reply::Index { id: 300, committed: up_to(5), pending: vec![id(6)], current: true, lease: 2 },
        Reply::Feed { items, low: up_to(3) },
        Reply::FeedReset { at: up_to(5) },
        Reply::Block(block),
        Reply::ReadRefused { id: 300, reason: reason() },
        Reply::ReadLater { id: 300 },
        Reply::Readers { txn: id(5), readers: vec![run], earlier: true },
        Reply::Applied { run, applied: up_to(5) },
        Reply::Subscribed { number: 2 },
        Reply::Held { record: record(), upto: 5 },
        Reply::Unheld { record: record(), reason: reason() },
        Reply::Lacks(record()),
    ]
}

/// About transactions and seats.
fn votes() -> Vec<Reply> {
    let (seat, epoch, ballot) = (Seat(1), Epoch(3), ballot());
    let accepted = Some((ballot, Outcome::Commit));
    let (vote, body) = (Some(true), Some(txn(5)));
    let promise = Promise { txn: id(5), ballot, vote, accepted, body, holders: vec![txn(6)] };
    let older = vec![FencedTxn { promise: promise.clone(), decided: Some(Outcome::Commit) }];
    let settled = vec![(Epoch(2), Seq(4))];
    vec![
        Reply::Voted { txn: id(5), vote: Vote::Accept },
        Reply::Voted { txn: id(5), vote: Vote::Stale },
        Reply::Voted { txn: id(5), vote: Vote::Locked { by: id(4) } },
        Reply::Voted { txn: id(5), vote: Vote::Reserved { by: id(4) } },
        Reply::InRecovery(id(5), ballot),
        Reply::Fenced(id(5), epoch),
        Reply::Unable { txn: id(5), reason: "the disk is full".to_owned() },
        Reply::Settled { txn: id(5), settled: Settled::Decided(Outcome::Commit) },
        Reply::Settled { txn: id(5), settled: Settled::Unknown },
        Reply::Accepted { txn: id(5), ballot, value: Outcome::Commit },
        Reply::Nack { txn: id(5), ballot, promised: ballot },
        Reply::Blocked(id(5), ballot, vec![txn(6)]),
        Reply::StaleSlot(id(5), ballot),
        Reply::Promised(promise),
        Reply::FenceOk { seat, epoch, ballot, settled, older, closings: vec![closing()] },
        Reply::FenceNack { seat, epoch, ballot, promised: ballot, granted: Epoch(4) },
        Reply::Leased(seat, epoch, ballot),
        Reply::ActivateOk { seat, epoch, ballot },
        Reply::ActivateNack { seat, epoch, ballot, promised: ballot },
    ]
}

/// Between storage nodes.
fn peers() -> Vec<Reply> {
    let (seat, epoch, run) = (Seat(1), Epoch(3), RunId(9));
    let settled = vec![(seat, epoch, Seq(4))];
    let report = JoinReport {
        seats: seats(),
        settled: settled.clone(),
        decided: vec![(id(5), Outcome::Commit, Some(txn(5)))],
        undecided: vec![id(6)],
    };
    let (node, generation) = (StorageId(1), Generation { number: 2, disk: 3 });
    vec![
        Reply::Fetched { id: 300, known: vec![(id(5), Outcome::Commit)], bodies: vec![txn(5)] },
        Reply::StatusIs {
            membership: Membership::Lost(77),
            settled,
            durable: up_to(4),
            seats: vec![SeatInfo { seat, epoch, run, active: false }],
            closings: vec![closing()],
        },
        Reply::Generations(generations()),
        Reply::JoinOk(node, generation, report),
        Reply::JoinNack(node, generation),
        Reply::Base(300, checkpoint()),
        Reply::Piece { record: record(), total: 400_000, from: 262_144, bytes: key("piece") },
        Reply::DigestIs { id: 300, digest: Some((1, u64::MAX)), rows: rows() },
    ]
}

fn all_replies() -> Vec<Reply> {
    [replies(), votes(), peers()].concat()
}

/// A line for each message: its name and its bytes.
fn text<M: Wire + std::fmt::Debug>(messages: &[M], version: u8) -> String {
    let line = |message: &M| {
        let said = format!("{message:?}");
        let name = said.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        let bytes: String = message.in_version(version).iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{name} {bytes}\n")
    };
    messages.iter().map(line).collect()
}

/// Tags that a version knows.
fn tags<M: Wire>(version: u8) -> Vec<u8> {
    let known = |tag: &u8| {
        let read = M::get(&mut Reader::of_version(Bytes::copy_from_slice(&[*tag]), version));
        !matches!(read, Err(DecodeError::Tag { .. }))
    };
    (0..=u8::MAX).filter(known).collect()
}

fn first_bytes<M: Wire>(messages: &[M]) -> Vec<u8> {
    let all = messages.iter().map(|message| message.in_version(4)[0]);
    all.collect::<std::collections::BTreeSet<u8>>().into_iter().collect()
}

#[test]
fn every_message_of_version_4_has_the_bytes_that_it_had_in_its_release() {
    assert_eq!(first_bytes(&requests()), tags::<Request>(4), "each has an example");
    assert_eq!(first_bytes(&all_replies()), tags::<Reply>(4), "each has an example");
    let written = text(&requests(), 4) + &text(&all_replies(), 4);
    for (written, released) in written.lines().zip(VERSION_4.lines()) {
        assert_eq!(written, released);
    }
    assert_eq!(written.lines().count(), VERSION_4.lines().count());
}

fn is_read_back<M: Wire + PartialEq + std::fmt::Debug>(messages: &[M], version: u8) {
    for message in messages {
        let bytes = message.in_version(version);
        for len in 0..bytes.len() {
            let cut = M::get(&mut Reader::of_version(bytes.slice(..len), version));
            assert!(cut.is_err(), "{message:?} cut at {len}: {cut:?}");
        }
        assert_eq!(M::get(&mut Reader::of_version(bytes, version)).as_ref(), Ok(message));
    }
}

#[test]
fn every_message_is_read_back_in_either_version_and_never_in_part() {
    for version in WIRE_OLDEST..=WIRE_VERSION {
        is_read_back(&requests(), version);
        is_read_back(&all_replies(), version);
    }
}

#[test]
fn what_came_later_is_left_out_for_a_peer_of_version_4() {
    let about = Request::About { tier: 3, reads: 2 };
    assert_eq!(about.in_version(4), Bytes::new());
    is_read_back(&[about, Request::Mark(300), Request::Seed(300)], 5);
    assert_eq!(Request::Mark(300).in_version(4), Bytes::new());
    is_read_back(&[Reply::Marked { id: 300, at: up_to(5) }, Reply::Seed(Bytes::from_static(b"ab"))], 5);
    let info = InstanceInfo { name: "shop-0".to_owned(), reads: 2, ..InstanceInfo::default() };
    let topology = |info: &InstanceInfo| Reply::Topology { seats: Vec::new(), instances: vec![info.clone()] };
    let read = |version| {
        Reply::get(&mut Reader::of_version(topology(&info).in_version(version), version)).expect("whole")
    };
    assert_eq!(read(4), topology(&InstanceInfo { reads: 0, ..info.clone() }));
    assert_eq!(read(5), topology(&info));
}

#[test]
fn what_purging_needs_is_left_out_for_a_peer_of_version_5() {
    use crate::purge::{PurgeStatus, Stage};
    let status = PurgeStatus { stage: Stage::Prepared, archived: Some(up_to(5)), ..PurgeStatus::default() };
    let replies = [Reply::PurgeStatus(status), Reply::Purging];
    let digest = Request::LiveDigest { id: 300, start: key("a"), end: None, at: up_to(5), rows: true };
    assert!(replies.iter().all(|reply| reply.in_version(5).is_empty()) && digest.in_version(5).is_empty());
    is_read_back(&replies, 6);
    is_read_back(&[digest], 6);
    let block = |purged| Block { id: 1, start: key("a"), end: None, rows: rows(), at: up_to(5), purged };
    assert_eq!(block(true).in_version(5), block(false).in_version(4));
    is_read_back(&[block(true), block(false)], 6);
}
