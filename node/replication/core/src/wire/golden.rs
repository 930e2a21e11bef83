//! Golden bytes of every message in wire version 9, as written by the release that uses it. They must not
//! change while [`WIRE_OLDEST`] is 9.

use bytes::Bytes;

use super::*;
use crate::acceptor::golden::{ballot, checkpoint, closure, generations, id, large, txn, ver, writer_slots};
use crate::ids::{BulkPayloadId, Epoch, Incarnation, Seq, StorageId, TxnOutcome, VersionVector, WriterSlot};
use crate::locks::messages::*;
use crate::locks::{LockMode, RecordGap};
use crate::membership::{DiskGeneration, JoinReport};
use crate::purge::{PurgeStage, PurgeStatus};

const RELEASED: &str = include_str!("golden-9.txt");

fn up_to(seq: u64) -> VersionVector {
    let mut vector = VersionVector::new();
    vector.advance(WriterSlot(1), id(seq).position());
    vector
}

fn key(golden_text: &'static str) -> Bytes {
    Bytes::from_static(golden_text.as_bytes())
}

fn record() -> BulkPayloadId {
    BulkPayloadId { incarnation: Incarnation(9), number: 4 }
}

fn address() -> InstanceAddress {
    InstanceAddress { socket: ([10, 0, 0, 1], 7_400).into(), token: 300 }
}

fn rows() -> Vec<RowVersions> {
    let version = |height, value| RowVersion { ver: ver(height, 5), value };
    vec![RowVersions {
        key: key("a"),
        versions: vec![version(300, Some(key("one"))), version(2, None)].into(),
    }]
}

fn requests() -> Vec<Request> {
    let (writer_slot, epoch, incarnation, number) = (WriterSlot(1), Epoch(3), Incarnation(9), record());
    let instance = PeerIdentity::Instance { name: "shop-0".to_owned(), ordinal: 1, tier: 15, incarnation };
    let read = BlockRequest {
        more: vec![BlockRange { start: key("c"), end: None, bytes_max: 300 }],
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
        Request::Hello {
            peer: PeerIdentity::Storage { id: StorageId(5), incarnation },
            cluster: "shop".to_owned(),
        },
        Request::Heartbeat {
            beat: 7,
            role: InstanceRole::Writer,
            epoch,
            applied: up_to(4),
            low: up_to(3),
            lag_us: 1_200,
        },
        Request::Heartbeat {
            beat: 8,
            role: InstanceRole::Reader,
            epoch: Epoch(0),
            applied: VersionVector::new(),
            low: up_to(3),
            lag_us: 0,
        },
        Request::Propose(txn(5)),
        Request::Propose(large(6)),
        Request::Accept { txn: id(5), ballot: ballot(), value: TxnOutcome::Commit, body: Some(txn(5)) },
        Request::Prepare { txn: id(5), ballot: ballot(), body: None },
        Request::Decide { txn: id(5), outcome: TxnOutcome::Abort, body: None },
        Request::Fence { writer_slot, epoch, incarnation, ballot: ballot() },
        Request::Activate(closure()),
        Request::Activated(closure()),
        Request::ReadIndex { id: 300, holds: Some((writer_slot, epoch)) },
        Request::Subscribe { number: 2, from: up_to(4) },
        Request::Read(read),
        Request::Fetch { id: 300, txns: vec![id(5), id(6)] },
        Request::Status { membership: Membership::Member(77), settled: vec![(writer_slot, epoch, Seq(4))] },
        Request::Generations(generations()),
        Request::Join(StorageId(1), DiskGeneration { number: 2, disk: 3 }),
        Request::Base(300),
        Request::Piece { record: number, total: 400_000, from: 262_144, bytes: key("piece") },
        Request::Forget(number),
        Request::Pull { record: number, from: 5 },
        Request::Readers { txn: id(5), late: true },
        Request::Applied(up_to(5)),
        Request::Unsubscribe,
        Request::Digest { id: 300, start: key("a"), end: None, at: up_to(5), rows: true },
        Request::LiveDigest { id: 300, start: key("a"), end: None, at: up_to(5), rows: true },
        Request::InstanceAttributes { tier: 3, reads: 2 },
        Request::TimeIndex(300),
        Request::BaseBackup(300),
        Request::DirectLinks { address: address(), writers: [writer_slot].into_iter().collect() },
        Request::ReachableQuorum(ReachableQuorum::Read),
    ]
}

/// Returns sample replies to an instance's requests.
fn replies() -> Vec<Reply> {
    let (writer_slot, epoch, incarnation, membership) =
        (WriterSlot(1), Epoch(3), Incarnation(9), Membership::Member(77));
    let info = InstanceInfo {
        name: "shop-0".to_owned(),
        ordinal: 1,
        tier: 15,
        incarnation,
        role: InstanceRole::Writer,
        applied: up_to(4),
        lag_us: 1_200,
        silent_ms: 40,
        connected: true,
        reads: 7,
        address: Some(address()),
        quorum: ReachableQuorum::Read,
    };
    let writer_slots = vec![WriterSlotInfo { writer_slot, epoch, incarnation, active: true }];
    let items =
        vec![ChangeFeedItem::Commit(txn(5)), ChangeFeedItem::Advance { writer_slot, to: id(6).position() }];
    let block = RowBlock {
        id: 300,
        start: key("a"),
        end: Some(key("b")),
        rows: rows().into_iter().collect(),
        at: up_to(5),
        purged: true,
    };
    let reason = || "not now".to_owned();
    vec![
        Reply::Welcome { id: StorageId(5), incarnation, membership, zone: "a".to_owned() },
        Reply::Refused { reason: reason() },
        Reply::Beat { beat: 7, lease: 3 },
        Reply::Topology { writer_slots, instances: vec![info] },
        Reply::Index { id: 300, committed: up_to(5), pending: vec![id(6)], current: true, lease: 2 },
        Reply::Feed { items, low: up_to(3) },
        Reply::FeedReset { at: up_to(5) },
        Reply::Block(block.clone()),
        Reply::with_blocks(vec![block.clone(), block]),
        Reply::Purging,
        Reply::ReadRefused { id: 300, reason: reason() },
        Reply::ReadLater { id: 300 },
        Reply::Readers { txn: id(5), readers: vec![incarnation], earlier: true },
        Reply::Applied { incarnation, applied: up_to(5) },
        Reply::Subscribed { number: 2 },
        Reply::Held { record: record(), upto: 5 },
        Reply::Unheld { record: record(), reason: reason() },
        Reply::Lacks(record()),
    ]
}

/// Returns sample replies about transactions and writer slots.
fn votes() -> Vec<Reply> {
    let (writer_slot, epoch, ballot) = (WriterSlot(1), Epoch(3), ballot());
    let accepted = Some((ballot, TxnOutcome::Commit));
    let (vote, body) = (Some(true), Some(txn(5)));
    let promise = Promise { txn: id(5), ballot, vote, accepted, body, holders: vec![txn(6)] };
    let older = vec![FencedTxn { promise: promise.clone(), decided: Some(TxnOutcome::Commit) }];
    let settled = vec![(Epoch(2), Seq(4))];
    vec![
        Reply::Voted { txn: id(5), vote: Vote::Accept },
        Reply::Voted { txn: id(5), vote: Vote::Stale },
        Reply::Voted { txn: id(5), vote: Vote::Locked { by: id(4) } },
        Reply::Voted { txn: id(5), vote: Vote::Reserved { by: id(4) } },
        Reply::InRecovery(id(5), ballot),
        Reply::Fenced(id(5), epoch),
        Reply::Unable { txn: id(5), reason: "the disk is full".to_owned() },
        Reply::Settled { txn: id(5), settled: RecordedTxnOutcome::Decided(TxnOutcome::Commit) },
        Reply::Settled { txn: id(5), settled: RecordedTxnOutcome::Unknown },
        Reply::Accepted { txn: id(5), ballot, value: TxnOutcome::Commit },
        Reply::Nack { txn: id(5), ballot, promised: ballot },
        Reply::Blocked(id(5), ballot, vec![txn(6)]),
        Reply::StaleSlot(id(5), ballot),
        Reply::Promised(promise),
        Reply::FenceOk { writer_slot, epoch, ballot, settled, older, closures: vec![closure()] },
        Reply::FenceNack { writer_slot, epoch, ballot, promised: ballot, granted: Epoch(4) },
        Reply::Leased(writer_slot, epoch, ballot),
        Reply::ActivateOk { writer_slot, epoch, ballot },
        Reply::ActivateNack { writer_slot, epoch, ballot, promised: ballot },
    ]
}

/// Returns sample replies between storage nodes.
fn peers() -> Vec<Reply> {
    let (writer_slot, epoch, incarnation) = (WriterSlot(1), Epoch(3), Incarnation(9));
    let settled = vec![(writer_slot, epoch, Seq(4))];
    let report = JoinReport {
        writer_slots: writer_slots(),
        settled: settled.clone(),
        decided: vec![(id(5), TxnOutcome::Commit, Some(txn(5)))],
        undecided: vec![id(6)],
    };
    let (node, generation) = (StorageId(1), DiskGeneration { number: 2, disk: 3 });
    vec![
        Reply::Fetched { id: 300, known: vec![(id(5), TxnOutcome::Commit)], bodies: vec![txn(5)] },
        Reply::StatusIs {
            membership: Membership::Lost(77),
            settled,
            durable: up_to(4),
            writer_slots: vec![WriterSlotInfo { writer_slot, epoch, incarnation, active: false }],
            closures: vec![closure()],
        },
        Reply::Generations(generations()),
        Reply::JoinOk(node, generation, report),
        Reply::JoinNack(node, generation),
        Reply::Base(300, checkpoint()),
        Reply::Piece { record: record(), total: 400_000, from: 262_144, bytes: key("piece") },
        Reply::DigestIs { id: 300, digest: Some((1, u64::MAX)), rows: rows() },
        Reply::TimeIndexed { id: 300, at: up_to(5) },
        Reply::BaseBackup(key("ab")),
        Reply::PurgeStatus(PurgeStatus {
            stage: PurgeStage::Prepared,
            generations: generations(),
            archived: Some(up_to(5)),
        }),
    ]
}

/// Returns sample messages to and from the lock server.
fn lock_messages() -> (Vec<Request>, Vec<Reply>) {
    let txn = LockingTxn { number: 300, connection: 17, started_ms: 1 << 40, isolation: 2, weight: Some(3) };
    let targets = vec![
        LockTarget::Key { key: key("a"), mode: LockMode::Insert },
        LockTarget::Range { start: key("a"), end: Some(key("b")), lock_gap: true },
        LockTarget::Gap(RecordGap { start: key("a"), inside: key("b"), end: key("c") }),
    ];
    let requests = [
        LockRequest::Heartbeat { is_attached: true },
        LockRequest::Attach { instance_count: 3, committed: up_to(5), held: vec![(txn, targets.clone())] },
        LockRequest::Acquire { id: 300, txn, targets, may_wait: true },
        LockRequest::StopWaiting { txn: 300 },
        LockRequest::ReleaseKey { txn: 300, key: key("a") },
        LockRequest::Release { txn: 300, committed: up_to(5) },
        LockRequest::List { id: 300 },
    ]
    .map(Request::Locks);
    let locks = vec![ListedLock { key: key("a"), mode: LockMode::Shared, is_granted: true, is_gap: false }];
    let replies = [
        LockReply::Heartbeat { instance_count: 3 },
        LockReply::Detached,
        LockReply::Acquired { id: 300, outcome: LockOutcome::Busy, granted_count: 1, committed: up_to(5) },
        LockReply::Listing { id: 300, txns: vec![ListedTxn { ordinal: 1, txn, locks }] },
    ]
    .map(Reply::Locks);
    (requests.into(), replies.into())
}

fn all_requests() -> Vec<Request> {
    [requests(), lock_messages().0].concat()
}

fn all_replies() -> Vec<Reply> {
    [replies(), votes(), peers(), lock_messages().1].concat()
}

/// Formats one line per message, with its variant name and its bytes in hexadecimal.
fn golden_text<M: Wire + std::fmt::Debug>(messages: &[M], version: u8) -> String {
    let line = |message: &M| {
        let debug = format!("{message:?}");
        let name = debug.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        let bytes: String =
            message.encode_for_version(version).iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{name} {bytes}\n")
    };
    messages.iter().map(line).collect()
}

/// Returns the tags that are valid in a wire version.
fn known_tags<M: Wire>(version: u8) -> Vec<u8> {
    let known = |tag: &u8| {
        let read = M::get(&mut WireReader::with_version(Bytes::copy_from_slice(&[*tag]), version));
        !matches!(read, Err(DecodeError::Tag { .. }))
    };
    (0..=u8::MAX).filter(known).collect()
}

fn first_bytes<M: Wire>(messages: &[M]) -> Vec<u8> {
    let all = messages.iter().map(|message| message.encode_for_version(WIRE_OLDEST)[0]);
    all.collect::<std::collections::BTreeSet<u8>>().into_iter().collect()
}

#[test]
fn messages_match_the_released_bytes() {
    assert_eq!(first_bytes(&all_requests()), known_tags::<Request>(WIRE_OLDEST), "each has an example");
    assert_eq!(first_bytes(&all_replies()), known_tags::<Reply>(WIRE_OLDEST), "each has an example");
    let written = golden_text(&all_requests(), WIRE_OLDEST) + &golden_text(&all_replies(), WIRE_OLDEST);
    for (written, released) in written.lines().zip(RELEASED.lines()) {
        assert_eq!(written, released);
    }
    assert_eq!(written.lines().count(), RELEASED.lines().count());
}

fn assert_round_trip<M: Wire + PartialEq + std::fmt::Debug>(messages: &[M], version: u8) {
    for message in messages {
        let bytes = message.encode_for_version(version);
        for len in 0..bytes.len() {
            let truncated = M::get(&mut WireReader::with_version(bytes.slice(..len), version));
            assert!(truncated.is_err(), "{message:?} cut at {len}: {truncated:?}");
        }
        assert_eq!(M::get(&mut WireReader::with_version(bytes, version)).as_ref(), Ok(message));
    }
}

#[test]
fn messages_round_trip_in_each_version_and_reject_truncation() {
    for version in WIRE_OLDEST..=WIRE_VERSION {
        assert_round_trip(&all_requests(), version);
        assert_round_trip(&all_replies(), version);
    }
}
