//! The protocol messages. Requests go to a storage node from an instance or another storage node, and replies
//! come back. Several messages can share a frame. A reply identifies its transaction or request, so order
//! does not matter.
//!
//! A reply's `id` is that of its request, and every `reason` is a human-readable sentence.

use bytes::Bytes;

use super::codec::{DecodeError, Wire, WireReader, WireWriter, wire_enum, wire_struct};
use crate::acceptor::{AcceptorCheckpoint, is_plausible};
use crate::ids::{
    Ballot, BulkPayloadId, Epoch, Incarnation, Key, KeyVersion, Seq, StorageId, StreamPosition, TxnId,
    TxnOutcome, VersionVector, WriterSlot,
};
use crate::membership::{DiskGeneration, DiskGenerations, JoinReport};
use crate::purge::PurgeStatus;
use crate::txn::SharedTxn;

/// The newest wire version that this build supports. A new message or field is marked with the version
/// `since` which it exists. Any other change needs a new message.
///
/// Two things are the same in all versions, so that incompatible builds can report the mismatch: a frame
/// starts with its version, and [`Reply::Refused`] is the byte 2 followed by a string.
pub const WIRE_VERSION: u8 = 6;
/// The oldest supported wire version. It must include the previous release's, because upgrades replace one
/// node at a time.
pub const WIRE_OLDEST: u8 = 4;
/// The wire version of stored data and bulk payloads, whatever version the peers use. Changing it needs a new
/// disk format version.
pub const STORED_VERSION: u8 = 4;

/// Identifies the process that opens a connection to a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerIdentity {
    /// An instance, with its name (such as `shop-0`), its ordinal (0 to 15) and its promotion tier (0 to 15,
    /// lowest first).
    Instance { name: String, ordinal: u16, tier: u8, incarnation: Incarnation },
    /// Another storage node of the volume.
    Storage { id: StorageId, incarnation: Incarnation },
    /// The archiver, which stores the change log. A release that predates this variant closes the connection.
    Archive { incarnation: Incarnation },
}
wire_enum!(PeerIdentity { 1 => Instance { name, ordinal, tier, incarnation }, 2 => Storage { id, incarnation }, 3 => Archive { incarnation } });

/// An instance's role, shown in status output and used by the election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InstanceRole {
    /// The instance holds a writer slot and may write.
    Writer,
    /// The instance only follows the feed.
    #[default]
    Reader,
}
wire_enum!(InstanceRole { 1 => Writer, 2 => Reader });

/// A node's fast vote on a proposal. Durable before it is sent; never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// No conflict. The transaction now has a write intent on its version slots at this node.
    Accept,
    /// A key has a newer committed version.
    Stale,
    /// Another undecided transaction has a conflicting write intent.
    Locked { by: TxnId },
    /// A conflicting transaction is being recovered and has reserved a version slot.
    Reserved { by: TxnId },
}
wire_enum!(Vote { 1 => Accept, 2 => Stale, 3 => Locked { by }, 4 => Reserved { by } });

/// What a node knows about the outcome of a settled transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettledOutcome {
    /// The node knows the decision.
    Decided(TxnOutcome),
    /// The transaction was decided long ago and its outcome is forgotten here. It must not be treated as
    /// either outcome.
    Unknown,
}
wire_enum!(SettledOutcome { 1 => Decided(outcome), 2 => Unknown });

/// The reply to `Prepare`: a node's promise for one transaction, and what it has voted and accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promise {
    pub txn: TxnId,
    pub ballot: Ballot,
    /// The node's fast vote, if any: true for accept, false for reject.
    pub vote: Option<bool>,
    /// The highest classic ballot accepted, and its value.
    pub accepted: Option<(Ballot, TxnOutcome)>,
    /// The transaction body, if the node has it.
    pub body: Option<SharedTxn>,
    /// Undecided transactions whose write intents at this node conflict with the transaction's *writes*.
    pub holders: Vec<SharedTxn>,
}
wire_struct!(Promise { txn, ballot, vote, accepted, body, holders });

/// A transaction of an older epoch, as reported in the reply to a fence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencedTxn {
    /// The node's promise at the fence's ballot.
    pub promise: Promise,
    /// The decision, if known.
    pub decided: Option<TxnOutcome>,
}
wire_struct!(FencedTxn { promise, decided });

/// Closes all older epochs of a writer slot. Unsettled transactions that it does not list are aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochClosure {
    pub writer_slot: WriterSlot,
    /// The new epoch. All older epochs end with this closure.
    pub epoch: Epoch,
    /// The holder of the new epoch.
    pub incarnation: Incarnation,
    /// The fence's ballot.
    pub ballot: Ballot,
    /// Per older epoch, the highest position settled on some node of the fencer's quorum.
    pub settled: Vec<(Epoch, Seq)>,
    /// The known transactions beyond the settled positions, in order, with their outcomes.
    pub listed: Vec<(TxnId, TxnOutcome)>,
    /// The bodies of the committed transactions in `listed`.
    pub bodies: Vec<SharedTxn>,
}

impl Wire for EpochClosure {
    fn put(&self, out: &mut WireWriter<'_>) {
        (self.writer_slot, self.epoch, self.incarnation).put(out);
        self.ballot.put(out);
        self.settled.put(out);
        self.listed.put(out);
        self.bodies.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (writer_slot, epoch, incarnation) = Wire::get(from)?;
        let (ballot, settled) = (Wire::get(from)?, Wire::get(from)?);
        let (listed, bodies) = (Wire::get(from)?, Wire::get(from)?);
        let closure = EpochClosure { writer_slot, epoch, incarnation, ballot, settled, listed, bodies };
        match is_plausible(&closure) {
            true => Ok(closure),
            false => Err(DecodeError::Range { what: "an epoch closure" }),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockRequest {
    pub id: u64,
    pub start: Key,
    /// Exclusive end of the range, or `None` if unbounded.
    pub end: Option<Key>,
    /// Whether to read downward from `end` instead of upward from `start`.
    pub reverse: bool,
    /// Approximate size limit of the response.
    pub bytes_max: u32,
    /// The oldest snapshot to serve. The response must include every version visible from this vector on.
    pub from: VersionVector,
    /// Whether to return only the newest versions, for a full copy. `from` is then ignored.
    pub newest: bool,
    /// The response must include everything up to this vector. The node waits until it does.
    pub at_least: VersionVector,
}
wire_struct!(BlockRequest { id, start, end, reverse, bytes_max, from, newest, at_least });

/// One version of a row. A version without a value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersion {
    pub ver: KeyVersion,
    pub value: Option<Bytes>,
}
wire_struct!(RowVersion { ver, value });

/// A row with at least one version, newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersions {
    pub key: Key,
    pub versions: Vec<RowVersion>,
}
wire_struct!(RowVersions { key, versions });

/// Rows of a contiguous key range, complete as of a vector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowBlock {
    pub id: u64,
    pub start: Key,
    /// Exclusive end of the range, or `None` if unbounded.
    pub end: Option<Key>,
    /// Every row in the range, in key order, with every version that may be needed.
    pub rows: Vec<RowVersions>,
    /// The vector up to which the block includes all writes.
    pub at: VersionVector,
    /// Whether tombstones visible in the request's snapshot may have been purged ([`crate::purge`]).
    pub purged: bool,
}
wire_struct!(RowBlock { id, start, end, rows, at } since 6 { purged });

/// One item of the feed of decided transactions, which is in apply order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedItem {
    /// A committed transaction.
    Commit(SharedTxn),
    /// The writer slot is settled up to this position. Transactions that were not sent were aborted.
    Advance { writer_slot: WriterSlot, to: StreamPosition },
}
impl FeedItem {
    /// Returns the writer slot and position that a subscriber reaches by applying this item.
    pub fn end_position(&self) -> (WriterSlot, StreamPosition) {
        match self {
            FeedItem::Commit(txn) => (txn.id.writer_slot, txn.id.position()),
            FeedItem::Advance { writer_slot, to } => (*writer_slot, *to),
        }
    }
}
wire_enum!(FeedItem { 1 => Commit(txn), 2 => Advance { writer_slot, to } });

/// An instance as a storage node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceInfo {
    pub name: String,
    pub ordinal: u16,
    /// Promotion tier.
    pub tier: u8,
    pub incarnation: Incarnation,
    /// The role that the instance last reported.
    pub role: InstanceRole,
    /// The vector that the instance has applied.
    pub applied: VersionVector,
    /// The last measured replication lag, in microseconds. It is 0 for the single-master writer.
    pub lag_us: u32,
    /// Milliseconds since the last heartbeat, or 0 while the instance is connected and responsive.
    pub silent_ms: u32,
    /// Whether the instance is connected to this storage node.
    pub connected: bool,
    /// The newest format version that the instance can read ([`Request::InstanceAttributes`]), or 0 if it has
    /// not reported one.
    pub reads: u8,
}
wire_struct!(InstanceInfo { name, ordinal, tier, incarnation, role, applied, lag_us, silent_ms, connected } since 5 { reads });

/// The holder of a writer slot, as known to one storage node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterSlotInfo {
    pub writer_slot: WriterSlot,
    /// The highest epoch granted. The next field is its holder.
    pub epoch: Epoch,
    pub incarnation: Incarnation,
    /// True once the older epochs are closed and the holder may write.
    pub active: bool,
}
wire_struct!(WriterSlotInfo { writer_slot, epoch, incarnation, active });

/// A storage node's membership state in its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// The disk is empty and has not joined a volume.
    Empty,
    /// The node is forming the volume with this id, which not all nodes have confirmed yet.
    Forming(u64),
    /// The node is a voting member of the volume with this id.
    Member(u64),
    /// The volume exists, but this node's disk was empty or damaged. The node does not vote.
    Lost(u64),
}
wire_enum!(Membership { 1 => Empty, 2 => Forming(volume), 3 => Member(volume), 4 => Lost(volume) });

/// A message to a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// The first message on a connection. A node of another cluster closes the connection.
    Hello { peer: PeerIdentity, cluster: String },
    /// Reports an instance's liveness, its applied position and its oldest open snapshot (`low`).
    Heartbeat {
        /// The heartbeat's sequence number, echoed in the reply.
        beat: u64,
        role: InstanceRole,
        /// The single-master writer's epoch, for which it requests a lease. It is 0 for other instances.
        epoch: Epoch,
        applied: VersionVector,
        low: VersionVector,
        /// The last measured replication lag, in microseconds. It is 0 for the single-master writer.
        lag_us: u32,
    },
    /// An instance's promotion tier and the newest format version that it can read. Sent after the handshake
    /// and on every change.
    InstanceAttributes { tier: u8, reads: u8 },
    /// Requests a fast vote on the transaction.
    Propose(SharedTxn),
    /// Paxos phase 2, from the coordinator's second round or from a recoverer. A COMMIT always includes the
    /// body.
    Accept { txn: TxnId, ballot: Ballot, value: TxnOutcome, body: Option<SharedTxn> },
    /// Paxos phase 1: requests a promise to reject lower ballots. It includes the body if the recoverer has
    /// it.
    Prepare { txn: TxnId, ballot: Ballot, body: Option<SharedTxn> },
    /// Announces the decision. It includes the body if the node may lack it.
    Decide { txn: TxnId, outcome: TxnOutcome, body: Option<SharedTxn> },
    /// Requests the writer slot for an incarnation, and a promise to reject older epochs. The ballot applies
    /// to every transaction of those epochs.
    Fence { writer_slot: WriterSlot, epoch: Epoch, incarnation: Incarnation, ballot: Ballot },
    /// Asks the node to accept an epoch closure.
    Activate(EpochClosure),
    /// Announces that a quorum has accepted the epoch closure, so it is chosen.
    Activated(EpochClosure),
    /// Requests the node's committed and pending transactions, for a linearizable read. A writer includes its
    /// writer slot and epoch, and learns whether it has been fenced.
    ReadIndex { id: u64, holds: Option<(WriterSlot, Epoch)> },
    /// In multi-master mode, asks which read lease holders lack the sender's transaction. Only nodes that
    /// know it to be committed reply. With `late`, the leases of those holders are no longer renewed.
    Readers { txn: TxnId, late: bool },
    /// Reports a reader's applied position, which writers wait for.
    Applied(VersionVector),
    /// Subscribes to the feed from this vector and cancels any older subscription. `number` counts the
    /// instance's subscriptions.
    Subscribe { number: u64, from: VersionVector },
    /// Cancels the feed subscription.
    Unsubscribe,
    /// Requests a block of rows.
    Read(BlockRequest),
    /// Requests the outcomes and bodies of these transactions, for a peer or a recoverer.
    Fetch { id: u64, txns: Vec<TxnId> },
    /// Requests a digest of a key range at vector `at`, so that storage nodes can detect corruption. `end` is
    /// exclusive, or `None` if unbounded. With `rows`, the rows are returned too.
    Digest { id: u64, start: Key, end: Option<Key>, at: VersionVector, rows: bool },
    /// Like `Digest`, but ignores tombstones, which differ between nodes that purge.
    LiveDigest { id: u64, start: Key, end: Option<Key>, at: VersionVector, rows: bool },
    /// The archiver's request for a vector that covers every commit acknowledged so far. It retries if there
    /// is no reply.
    TimeIndex(u64),
    /// Requests a base backup as one file. The archiver sends 0 to get the current rows. A request to the
    /// archiver carries a target time, in milliseconds since 1970.
    BaseBackup(u64),
    /// Requests a peer's membership and progress, and reports the sender's own.
    Status { membership: Membership, settled: Vec<(WriterSlot, Epoch, Seq)> },
    /// Announces the current disk generations.
    Generations(DiskGenerations),
    /// Announces a new disk for this storage node, and requests a report of all known transactions.
    Join(StorageId, DiskGeneration),
    /// A joining disk's request for an initial checkpoint. The number is the request id.
    Base(u64),
    /// A fragment of a bulk payload of `total` bytes, sent before the transaction that references it. An
    /// empty fragment only asks how many bytes the node has.
    Piece { record: BulkPayloadId, total: u64, from: u64, bytes: Bytes },
    /// Discards a bulk payload that no committed transaction will reference.
    Forget(BulkPayloadId),
    /// Requests one fragment of a bulk payload from a peer, starting at offset `from`.
    Pull { record: BulkPayloadId, from: u64 },
}
wire_enum!(Request {
    1 => Hello { peer, cluster },
    2 => Heartbeat { beat, role, epoch, applied, low, lag_us },
    3 => Propose(txn),
    4 => Accept { txn, ballot, value, body },
    5 => Prepare { txn, ballot, body },
    6 => Decide { txn, outcome, body },
    7 => Fence { writer_slot, epoch, incarnation, ballot },
    8 => Activate(closure),
    9 => Activated(closure),
    10 => ReadIndex { id, holds },
    11 => Subscribe { number, from },
    12 => Read(read),
    13 => Fetch { id, txns },
    14 => Status { membership, settled },
    20 => Generations(generations),
    21 => Join(node, generation),
    22 => Base(id),
    23 => Piece { record, total, from, bytes },
    24 => Forget(record),
    25 => Pull { record, from },
    26 => Readers { txn, late },
    27 => Applied(applied),
    28 => Unsubscribe,
    29 => InstanceAttributes { tier, reads } since 5,
    30 => TimeIndex(id) since 5,
    31 => BaseBackup(target_time) since 5,
    40 => Digest { id, start, end, at, rows },
    41 => LiveDigest { id, start, end, at, rows } since 6,
});

/// A message from a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The reply to `Hello`.
    Welcome { id: StorageId, incarnation: Incarnation, membership: Membership, zone: String },
    /// The connection is refused for the given reason, and the node closes it.
    Refused { reason: String },
    /// The reply to `Heartbeat`, with the number of the lease granted or renewed ([`crate::lease`],
    /// [`crate::read_leases`]), or 0 for none.
    Beat { beat: u64, lease: u64 },
    /// The writer slot holders and the connected instances. Sent immediately on a change.
    Topology { writer_slots: Vec<WriterSlotInfo>, instances: Vec<InstanceInfo> },
    /// A durable fast vote.
    Voted { txn: TxnId, vote: Vote },
    /// Not a vote: the transaction is in recovery here, and this ballot was promised.
    InRecovery(TxnId, Ballot),
    /// Not a vote: the transaction's epoch was superseded by this one.
    Fenced(TxnId, Epoch),
    /// Not a vote: the node cannot accept proposals now, because its disk is full or empty, or it is
    /// overloaded.
    Unable { txn: TxnId, reason: String },
    /// The transaction is settled.
    Settled { txn: TxnId, settled: SettledOutcome },
    /// The value was accepted at the ballot.
    Accepted { txn: TxnId, ballot: Ballot, value: TxnOutcome },
    /// The ballot is refused: a higher one was promised.
    Nack { txn: TxnId, ballot: Ballot, promised: Ballot },
    /// COMMIT cannot be accepted at this ballot while these transactions have conflicting write intents here.
    Blocked(TxnId, Ballot, Vec<SharedTxn>),
    /// COMMIT cannot be accepted at this ballot: a write of the transaction is at or below a committed version.
    StaleSlot(TxnId, Ballot),
    /// The reply to `Prepare`.
    Promised(Promise),
    /// The fence is accepted, with a report on the older epochs.
    FenceOk {
        writer_slot: WriterSlot,
        epoch: Epoch,
        ballot: Ballot,
        /// Per older epoch, the position up to which this node has settled everything.
        settled: Vec<(Epoch, Seq)>,
        /// Every known transaction of an older epoch beyond those positions.
        older: Vec<FencedTxn>,
        /// The epoch closures that this node has accepted for the writer slot, which imply accepted ABORTs.
        closures: Vec<EpochClosure>,
    },
    /// The fence is refused for now, because the current writer has a lease from this node or may have one
    /// from before its restart ([`crate::lease`]).
    Leased(WriterSlot, Epoch, Ballot),
    /// The fence is refused: a higher ballot or epoch was promised.
    FenceNack {
        writer_slot: WriterSlot,
        epoch: Epoch,
        ballot: Ballot,
        /// The highest ballot promised for the writer slot or one of its transactions.
        promised: Ballot,
        /// The highest epoch granted for the writer slot if it went to another incarnation, otherwise 0.
        granted: Epoch,
    },
    /// The epoch closure was accepted.
    ActivateOk { writer_slot: WriterSlot, epoch: Epoch, ballot: Ballot },
    /// The epoch closure is refused. `promised` is the highest ballot promised.
    ActivateNack { writer_slot: WriterSlot, epoch: Epoch, ballot: Ballot, promised: Ballot },
    /// The reply to `ReadIndex`.
    Index {
        id: u64,
        /// The highest committed position known per writer slot.
        committed: VersionVector,
        /// Undecided transactions that this node has accepted.
        pending: Vec<TxnId>,
        /// False if the requester's epoch has been superseded.
        current: bool,
        /// The number of the read lease granted with this reply ([`crate::read_leases`]), or 0 for none.
        lease: u64,
    },
    /// The read lease holders that may lack this transaction, which the node has. Sent with every accept and
    /// in reply to `Readers`. `earlier` means that the node also has the stream's earlier transactions.
    Readers { txn: TxnId, readers: Vec<Incarnation>, earlier: bool },
    /// Relays another instance's applied position.
    Applied { incarnation: Incarnation, applied: VersionVector },
    /// The following feed items belong to this subscription.
    Subscribed { number: u64 },
    /// The next feed items, in order, and the low-water mark.
    Feed { items: Vec<FeedItem>, low: VersionVector },
    /// The requested history is no longer available. The subscriber must drop its cache and continue from
    /// this vector.
    FeedReset { at: VersionVector },
    /// The reply to `Read`.
    Block(RowBlock),
    /// This node cannot serve the read now.
    ReadRefused { id: u64, reason: String },
    /// The node is still applying the rows that the read needs. The requester should retry.
    ReadLater { id: u64 },
    /// The reply to `Fetch`: the known outcomes, and the bodies of commits.
    Fetched { id: u64, known: Vec<(TxnId, TxnOutcome)>, bodies: Vec<SharedTxn> },
    /// The reply to `Digest`.
    DigestIs {
        id: u64,
        /// The digest of the rows, or `None` if the node has not reached the vector or no longer has its
        /// versions.
        digest: Option<(u64, u64)>,
        /// The rows at the requested vector, if they were requested.
        rows: Vec<RowVersions>,
    },
    /// The reply to `TimeIndex`, with a vector that the node's row store has reached.
    TimeIndexed { id: u64, at: VersionVector },
    /// The next bytes of the requested base backup. An empty value marks the end.
    BaseBackup(Bytes),
    /// The reply to `Status`.
    StatusIs {
        membership: Membership,
        /// How far the node has settled each stream.
        settled: Vec<(WriterSlot, Epoch, Seq)>,
        /// The vector that is durable in the node's row store.
        durable: VersionVector,
        writer_slots: Vec<WriterSlotInfo>,
        /// The epoch closures that opened each writer slot's current epoch, for a peer that missed them.
        closures: Vec<EpochClosure>,
    },
    /// A member's second reply to `Status`.
    PurgeStatus(PurgeStatus),
    /// Sent to an instance with the heartbeat reply: the volume purges tombstones, so the instance's cache
    /// may too.
    Purging,
    /// The disk generations under which all following replies are sent. Sent after `Welcome` and on every
    /// change.
    Generations(DiskGenerations),
    /// The reply to `Join`, with this member's report.
    JoinOk(StorageId, DiskGeneration, JoinReport),
    /// The join is refused, because this other disk has the same or a later generation number.
    JoinNack(StorageId, DiskGeneration),
    /// The reply to `Base`, with its request id: the member's state without its votes and promises.
    Base(u64, AcceptorCheckpoint),
    /// The reply to `Piece`: how many bytes of the bulk payload the node has. The full length is reported
    /// only once it is durable.
    Held { record: BulkPayloadId, upto: u64 },
    /// Not a vote: the transaction's bulk payload is missing or incomplete here.
    Lacks(BulkPayloadId),
    /// The node cannot store the bulk payload now because its disk is full or empty, or it lacks a payload
    /// that was requested.
    Unheld { record: BulkPayloadId, reason: String },
    /// The reply to `Pull`: a fragment of a bulk payload of `total` bytes.
    Piece { record: BulkPayloadId, total: u64, from: u64, bytes: Bytes },
}
wire_enum!(Reply {
    1 => Welcome { id, incarnation, membership, zone },
    2 => Refused { reason },
    3 => Beat { beat, lease },
    4 => Topology { writer_slots, instances },
    5 => Voted { txn, vote },
    6 => InRecovery(txn, ballot),
    7 => Fenced(txn, epoch),
    8 => Unable { txn, reason },
    9 => Settled { txn, settled },
    10 => Accepted { txn, ballot, value },
    11 => Nack { txn, ballot, promised },
    12 => Blocked(txn, ballot, by),
    13 => StaleSlot(txn, ballot),
    14 => Promised(promise),
    15 => FenceOk { writer_slot, epoch, ballot, settled, older, closures },
    16 => FenceNack { writer_slot, epoch, ballot, promised, granted },
    17 => ActivateOk { writer_slot, epoch, ballot },
    18 => ActivateNack { writer_slot, epoch, ballot, promised },
    19 => Index { id, committed, pending, current, lease },
    20 => Feed { items, low },
    21 => FeedReset { at },
    22 => Block(block),
    23 => ReadRefused { id, reason },
    24 => Fetched { id, known, bodies },
    25 => StatusIs { membership, settled, durable, writer_slots, closures },
    26 => Generations(generations),
    27 => JoinOk(node, generation, report),
    28 => JoinNack(node, current),
    29 => Base(id, checkpoint),
    30 => Leased(writer_slot, epoch, ballot),
    31 => Held { record, upto },
    32 => Unheld { record, reason },
    33 => Piece { record, total, from, bytes },
    34 => Lacks(record),
    35 => ReadLater { id },
    36 => Readers { txn, readers, earlier },
    37 => Applied { incarnation, applied },
    38 => Subscribed { number },
    39 => TimeIndexed { id, at } since 5,
    40 => DigestIs { id, digest, rows },
    41 => BaseBackup(bytes) since 5,
    42 => PurgeStatus(status) since 6,
    43 => Purging since 6,
});

/// Returns the reason if the frame is a [`Reply::Refused`] in any wire version.
pub fn decode_refusal(frame: &Bytes) -> Option<String> {
    let mut reader = WireReader::new(frame.clone());
    let _version = reader.read_byte().ok()?;
    reader.read_byte().ok().filter(|tag| *tag == 2)?;
    String::get(&mut reader).ok()
}

/// Decodes all messages in a frame.
pub fn decode_frame<M: Wire>(bytes: Bytes) -> Result<Vec<M>, DecodeError> {
    let version = *bytes.first().ok_or(DecodeError::Incomplete)?;
    if !(WIRE_OLDEST..=WIRE_VERSION).contains(&version) {
        return Err(DecodeError::Version { version });
    }
    let mut reader = WireReader::with_version(bytes.slice(1..), version);
    let mut messages = Vec::new();
    while !reader.is_empty() {
        messages.push(M::get(&mut reader)?);
    }
    Ok(messages)
}
