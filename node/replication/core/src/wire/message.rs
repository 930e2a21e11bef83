//! The protocol messages. Requests go to a storage node from an instance or another storage node, and replies
//! come back. Several messages can share a frame. A reply identifies its transaction or request, so order
//! does not matter.
//!
//! A reply's `id` is that of its request, and every `reason` is a human-readable sentence.

use bytes::Bytes;

use super::block_rows::BlockRows;
use super::codec::{DecodeError, Wire, WireReader, WireWriter, wire_enum, wire_struct};
use super::instance_message::{InstanceAddress, WriterSlotSet};
use crate::acceptor::{AcceptorCheckpoint, is_plausible_closure};
use crate::ids::{
    Ballot, BulkPayloadId, Epoch, Incarnation, Key, KeyVersion, Seq, StorageId, StreamPosition, TxnId,
    TxnOutcome, VersionVector, WriterSlot,
};
use crate::locks::messages::{LockReply, LockRequest};
use crate::membership::{DiskGeneration, DiskGenerations, JoinReport};
use crate::purge::PurgeStatus;
use crate::txn::SharedTxn;

/// The newest wire version that this build supports. A new message or field is marked with `since` and the
/// version that introduced it. Any other change needs a new message.
///
/// Two things are the same in all versions, so that incompatible builds can report the mismatch: a frame
/// starts with its version, and [`Reply::Refused`] is the byte 2 followed by a string.
pub const WIRE_VERSION: u8 = 10;
/// The oldest supported wire version. It is the previous release's, because upgrades replace one node at a time.
pub const WIRE_OLDEST: u8 = 9;
/// The wire version in which data on disk and the payloads of large transactions are encoded, whatever
/// version the peers use. Changing it needs a new disk format version.
pub const STORED_VERSION: u8 = 4;

/// Identifies the process that opens a connection to a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerIdentity {
    /// An instance, with its name (such as `shop-0`), its ordinal (0 to 15) and its promotion tier (0 to 15,
    /// lowest first).
    Instance { name: String, ordinal: u16, tier: u8, incarnation: Incarnation },
    /// Another storage node of the volume.
    Storage { id: StorageId, incarnation: Incarnation },
    /// The archiver, which stores the change log.
    Archive { incarnation: Incarnation },
    /// An instance's connection to the lock server.
    LockClient { ordinal: u16, incarnation: Incarnation },
}
wire_enum!(PeerIdentity { 1 => Instance { name, ordinal, tier, incarnation }, 2 => Storage { id, incarnation }, 3 => Archive { incarnation }, 4 => LockClient { ordinal, incarnation } });

/// An instance's role, shown in status output and used by the election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InstanceRole {
    /// The instance holds a writer slot and may write.
    Writer,
    /// The instance is read-only and applies the writers' changes.
    #[default]
    Reader,
}
wire_enum!(InstanceRole { 1 => Writer, 2 => Reader });

/// The largest quorum of storage nodes that answers an instance's heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReachableQuorum {
    None,
    Read,
    /// Also assumed until the instance reports another value.
    #[default]
    Write,
}
wire_enum!(ReachableQuorum { 1 => None, 2 => Read, 3 => Write });

/// The reason of a [`Reply::ReadRefused`] that no retry can cure. Instances compare the text.
pub const SNAPSHOT_TOO_OLD: &str =
    "the transaction's snapshot is older than the row versions that the storage node retains";

/// A storage node's first-round (fast) vote on a proposal. The vote is durable before it is sent, and never
/// changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// No conflict. This node now holds a write intent for the key versions that the transaction writes or
    /// checks.
    Accept,
    /// A key has a newer committed version.
    Stale,
    /// Another undecided transaction has a conflicting write intent.
    Locked { by: TxnId },
    /// A conflicting transaction is being recovered, and has reserved one of the same key versions.
    Reserved { by: TxnId },
}
wire_enum!(Vote { 1 => Accept, 2 => Stale, 3 => Locked { by }, 4 => Reserved { by } });

/// What a storage node knows about the outcome of a decided transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordedTxnOutcome {
    /// The node knows the decision.
    Decided(TxnOutcome),
    /// The transaction was decided long ago and its outcome is forgotten here. It must not be treated as
    /// either outcome.
    Unknown,
}
wire_enum!(RecordedTxnOutcome { 1 => Decided(outcome), 2 => Unknown });

/// The reply to `Prepare`: a node's promise for one transaction, and what it has voted and accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promise {
    pub txn: TxnId,
    pub ballot: Ballot,
    /// The node's fast vote, if any: true for accept, false for reject.
    pub vote: Option<bool>,
    /// The highest Paxos ballot at which the node accepted an outcome, and that outcome.
    pub accepted: Option<(Ballot, TxnOutcome)>,
    /// The transaction body, if the node has it.
    pub body: Option<SharedTxn>,
    /// Undecided transactions whose write intents at this node conflict with the transaction's *writes*.
    pub holders: Vec<SharedTxn>,
}
wire_struct!(Promise { txn, ballot, vote, accepted, body, holders });

/// A transaction of a previous writer, as a storage node reports it to the instance that is acquiring the
/// writer slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencedTxn {
    /// The node's Paxos promise for this transaction, at the ballot of the fence request.
    pub promise: Promise,
    /// The decision, if known.
    pub decided: Option<TxnOutcome>,
}
wire_struct!(FencedTxn { promise, decided });

/// The record that ends all older epochs of a writer slot when a new writer takes over. Undecided
/// transactions of those epochs that it does not list are aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochClosure {
    pub writer_slot: WriterSlot,
    /// The new epoch, which replaces all older ones.
    pub epoch: Epoch,
    /// The holder of the new epoch.
    pub incarnation: Incarnation,
    /// The ballot with which the new writer fenced the older epochs.
    pub ballot: Ballot,
    /// For each older epoch, the highest sequence number up to which some node of the new writer's quorum
    /// knew all decisions.
    pub settled: Vec<(Epoch, Seq)>,
    /// The known transactions after the positions in `settled`, in order, with their outcomes.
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
        match is_plausible_closure(&closure) {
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
    /// Whether to return only the newest version of each row, for a storage node that copies all rows from a
    /// peer. `from` is then ignored.
    pub newest: bool,
    /// The response must include all transactions up to this version vector. The storage node waits until it
    /// has applied them.
    pub at_least: VersionVector,
    /// Further ranges to read in the same way. The storage node may omit the last ones, or all of them.
    pub more: Vec<BlockRange>,
}
wire_struct!(BlockRequest { id, start, end, reverse, bytes_max, from, newest, at_least, more });

impl BlockRequest {
    /// Returns a request for each of the ranges.
    pub fn parts(&self) -> impl Iterator<Item = BlockRequest> {
        let first =
            BlockRange { start: self.start.clone(), end: self.end.clone(), bytes_max: self.bytes_max };
        [first].into_iter().chain(self.more.iter().cloned()).map(|BlockRange { start, end, bytes_max }| {
            let (from, at_least) = (self.from.clone(), self.at_least.clone());
            BlockRequest { start, end, bytes_max, from, at_least, more: Vec::new(), ..*self }
        })
    }
}

/// A further range of a [`BlockRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockRange {
    pub start: Key,
    pub end: Option<Key>,
    pub bytes_max: u32,
}
wire_struct!(BlockRange { start, end, bytes_max });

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
    pub versions: smallvec::SmallVec<RowVersion, 1>,
}
wire_struct!(RowVersions { key, versions });

/// All rows of a contiguous key range, as of one version vector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowBlock {
    pub id: u64,
    pub start: Key,
    /// Exclusive end of the range, or `None` if unbounded.
    pub end: Option<Key>,
    /// Every row in the range, in key order, with every version that may be needed.
    pub rows: BlockRows,
    /// The version vector up to which the block includes all writes.
    pub at: VersionVector,
    /// Whether tombstones visible in the request's snapshot may have been purged ([`crate::purge`]).
    pub purged: bool,
}
wire_struct!(RowBlock { id, start, end, rows, at, purged });

/// One item of the feed of decided transactions, which is in apply order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeFeedItem {
    /// A committed transaction.
    Commit(SharedTxn),
    /// All transactions of the writer slot are decided up to this position. Those that were not sent as
    /// commits were aborted.
    Advance { writer_slot: WriterSlot, to: StreamPosition },
}
impl ChangeFeedItem {
    /// Returns the writer slot and position that a subscriber reaches by applying this item.
    pub fn end_position(&self) -> (WriterSlot, StreamPosition) {
        match self {
            ChangeFeedItem::Commit(txn) => (txn.id.writer_slot, txn.id.position()),
            ChangeFeedItem::Advance { writer_slot, to } => (*writer_slot, *to),
        }
    }
}
wire_enum!(ChangeFeedItem { 1 => Commit(txn), 2 => Advance { writer_slot, to } });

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
    /// The version vector up to which the instance has applied transactions.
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
    /// Where the instance accepts connections from the other instances ([`Request::DirectLinks`]).
    pub address: Option<InstanceAddress>,
    pub quorum: ReachableQuorum,
}
wire_struct!(InstanceInfo {
    name,
    ordinal,
    tier,
    incarnation,
    role,
    applied,
    lag_us,
    silent_ms,
    connected,
    reads,
    address,
    quorum
});

/// The holder of a writer slot, as known to one storage node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterSlotInfo {
    pub writer_slot: WriterSlot,
    /// The highest epoch granted for the writer slot. `incarnation` is the process that holds it.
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
    /// Sent when the value changes. It has no reply.
    ReachableQuorum(ReachableQuorum),
    /// A multi-master instance's address for the other instances, and the writers that send it their commits
    /// directly. The feed may delay those writers' commits. Sent after the handshake and on every change.
    DirectLinks { address: InstanceAddress, writers: WriterSlotSet },
    /// Requests a first-round (fast) vote on the transaction.
    Propose(SharedTxn),
    /// Paxos phase 2, sent in the coordinator's second round or during recovery. A COMMIT always includes the
    /// transaction body.
    Accept { txn: TxnId, ballot: Ballot, value: TxnOutcome, body: Option<SharedTxn> },
    /// Paxos phase 1: requests a promise to reject lower ballots. It includes the transaction body if the
    /// sender has it.
    Prepare { txn: TxnId, ballot: Ballot, body: Option<SharedTxn> },
    /// Announces that the transaction committed or aborted. It includes the transaction body if the node may
    /// lack it.
    Decide { txn: TxnId, outcome: TxnOutcome, body: Option<SharedTxn> },
    /// Requests the writer slot for an incarnation, and a promise to reject older epochs. The ballot applies
    /// to every transaction of those epochs.
    Fence { writer_slot: WriterSlot, epoch: Epoch, incarnation: Incarnation, ballot: Ballot },
    /// Asks the node to accept the record that ends a writer slot's older epochs and starts a new one.
    Activate(EpochClosure),
    /// Announces that a quorum has accepted the end of the older epochs, so the new epoch has started.
    Activated(EpochClosure),
    /// Requests the node's committed and pending transactions, for a linearizable read. A writer includes its
    /// writer slot and epoch, and learns whether it has been fenced.
    ReadIndex { id: u64, holds: Option<(WriterSlot, Epoch)> },
    /// In multi-master mode, asks which read lease holders have not applied the sender's transaction. Only
    /// nodes that know it to be committed reply. If `late` is set, the leases of those holders are no longer
    /// renewed.
    Readers { txn: TxnId, late: bool },
    /// Reports a reader's applied position, which writers wait for.
    Applied(VersionVector),
    /// Subscribes to the decided transactions after this version vector, and cancels any older subscription.
    /// `number` counts the instance's subscriptions.
    Subscribe { number: u64, from: VersionVector },
    /// Cancels the feed subscription.
    Unsubscribe,
    /// Requests a block of rows.
    Read(BlockRequest),
    /// Requests the outcomes and bodies of these transactions, for catch-up or transaction recovery.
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
    /// Requests a peer's membership state and how far it knows all decisions, and reports the same for the
    /// sender.
    Status { membership: Membership, settled: Vec<(WriterSlot, Epoch, Seq)> },
    /// Announces the current disk generation of every storage node. A generation increases when the disk is
    /// replaced.
    Generations(DiskGenerations),
    /// Announces a new disk for this storage node, and requests a report of all known transactions.
    Join(StorageId, DiskGeneration),
    /// Requests the acceptor state from which a storage node with a new disk starts. The number is the
    /// request id.
    Base(u64),
    /// A fragment of a bulk payload of `total` bytes, sent before the transaction that references it. An
    /// empty fragment only asks how many bytes the node has.
    Piece { record: BulkPayloadId, total: u64, from: u64, bytes: Bytes },
    /// Discards the uploaded payload of a large transaction that will not commit.
    Forget(BulkPayloadId),
    /// Requests one fragment of a large transaction's payload from a peer, starting at offset `from`.
    Pull { record: BulkPayloadId, from: u64 },
    /// A message to the lock server, on the connection of a [`PeerIdentity::LockClient`].
    Locks(LockRequest),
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
    29 => InstanceAttributes { tier, reads },
    30 => TimeIndex(id),
    31 => BaseBackup(target_time),
    32 => DirectLinks { address, writers },
    33 => ReachableQuorum(quorum),
    40 => Digest { id, start, end, at, rows },
    41 => LiveDigest { id, start, end, at, rows },
    60 => Locks(request),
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
    /// The node's first-round (fast) vote on the transaction, which is already durable.
    Voted { txn: TxnId, vote: Vote },
    /// The node does not vote, because the transaction is being recovered and the node has promised this
    /// ballot.
    InRecovery(TxnId, Ballot),
    /// The node does not vote, because the given epoch has superseded the transaction's epoch.
    Fenced(TxnId, Epoch),
    /// The node does not vote, because it cannot accept proposals now: its disk is full or has no data yet,
    /// or it is overloaded.
    Unable { txn: TxnId, reason: String },
    /// The transaction has already been decided.
    Settled { txn: TxnId, settled: RecordedTxnOutcome },
    /// The node accepted this outcome for the transaction at this Paxos ballot.
    Accepted { txn: TxnId, ballot: Ballot, value: TxnOutcome },
    /// The ballot is refused: a higher one was promised.
    Nack { txn: TxnId, ballot: Ballot, promised: Ballot },
    /// COMMIT cannot be accepted at this ballot while these transactions have conflicting write intents here.
    Blocked(TxnId, Ballot, Vec<SharedTxn>),
    /// COMMIT cannot be accepted at this ballot, because a key that the transaction writes already has a
    /// committed version with the same or a higher number.
    StaleSlot(TxnId, Ballot),
    /// The reply to `Prepare`.
    Promised(Promise),
    /// The node granted the writer slot and will reject its older epochs. The fields report those epochs'
    /// transactions.
    FenceOk {
        writer_slot: WriterSlot,
        epoch: Epoch,
        ballot: Ballot,
        /// For each older epoch, the sequence number up to which this node knows all decisions.
        settled: Vec<(Epoch, Seq)>,
        /// Every transaction of an older epoch that the node knows after the positions in `settled`.
        older: Vec<FencedTxn>,
        /// The epoch closures (final transaction lists) that this node has accepted for the writer slot.
        /// Accepting one also accepts ABORT for the transactions that it omits.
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
    /// The node accepted the record that ends the writer slot's older epochs.
    ActivateOk { writer_slot: WriterSlot, epoch: Epoch, ballot: Ballot },
    /// The node refused the record that ends the writer slot's older epochs. `promised` is the highest ballot
    /// that it has promised.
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
    /// The read lease holders that may not have applied this transaction. Sent by a node that has the
    /// transaction, with every accept and in reply to `Readers`. `earlier` means that the node also has the
    /// writer's earlier transactions of that epoch.
    Readers { txn: TxnId, readers: Vec<Incarnation>, earlier: bool },
    /// Relays another instance's applied position.
    Applied { incarnation: Incarnation, applied: VersionVector },
    /// The changes that the node sends from now on belong to the subscription with this number.
    Subscribed { number: u64 },
    /// The next decided transactions, in apply order, and the oldest snapshot that any instance uses (`low`).
    Feed { items: Vec<ChangeFeedItem>, low: VersionVector },
    /// The requested transactions are no longer available. The subscriber must drop its cache and continue
    /// from this version vector.
    FeedReset { at: VersionVector },
    /// The reply to `Read`.
    Block(RowBlock),
    /// The reply to a `Read` of several ranges: the blocks of the first ones.
    Blocks(Vec<RowBlock>),
    /// This node cannot serve the read now.
    ReadRefused { id: u64, reason: String },
    /// The node is still applying the rows that the read needs. The requester should retry.
    ReadLater { id: u64 },
    /// The reply to `Fetch`: the known outcomes, and the bodies of commits.
    Fetched { id: u64, known: Vec<(TxnId, TxnOutcome)>, bodies: Vec<SharedTxn> },
    /// The reply to `Digest`.
    DigestIs {
        id: u64,
        /// The digest of the rows, or `None` if the node has not reached the requested version vector or no
        /// longer has the row versions for it.
        digest: Option<(u64, u64)>,
        /// The rows at the requested vector, if they were requested.
        rows: Vec<RowVersions>,
    },
    /// The reply to `TimeIndex`: a version vector that covers every commit acknowledged before the request,
    /// and that the node's row store has applied.
    TimeIndexed { id: u64, at: VersionVector },
    /// The next bytes of the requested base backup. An empty value marks the end.
    BaseBackup(Bytes),
    /// The reply to `Status`.
    StatusIs {
        membership: Membership,
        /// For each writer slot and epoch, the sequence number up to which the node knows all decisions.
        settled: Vec<(WriterSlot, Epoch, Seq)>,
        /// The version vector up to which the node's row store is durable.
        durable: VersionVector,
        writer_slots: Vec<WriterSlotInfo>,
        /// For each writer slot, the record that ended its older epochs and started the current one, for a
        /// peer that missed it.
        closures: Vec<EpochClosure>,
    },
    /// The node's progress toward tombstone purging. A voting member sends it as a second reply to `Status`.
    PurgeStatus(PurgeStatus),
    /// Sent to an instance with the heartbeat reply: the volume purges tombstones, so the instance's cache
    /// may too.
    Purging,
    /// The disk generation of every storage node, as known to the sender. It applies to all following
    /// replies. Sent after `Welcome` and whenever a disk is replaced.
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
    /// The node does not vote, because it has not received the complete payload of this large transaction.
    Lacks(BulkPayloadId),
    /// The node cannot store a large transaction's payload now, because its disk is full or has no data yet.
    /// Also sent if the node does not have a requested payload.
    Unheld { record: BulkPayloadId, reason: String },
    /// The reply to `Pull`: a fragment of a bulk payload of `total` bytes.
    Piece { record: BulkPayloadId, total: u64, from: u64, bytes: Bytes },
    /// A message from the lock server, on the connection of a [`PeerIdentity::LockClient`].
    Locks(LockReply),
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
    39 => TimeIndexed { id, at },
    40 => DigestIs { id, digest, rows },
    41 => BaseBackup(bytes),
    42 => PurgeStatus(status),
    43 => Purging,
    44 => Blocks(blocks),
    60 => Locks(reply),
});

impl Reply {
    /// Returns the reply to a read that has found these blocks.
    pub fn with_blocks(blocks: Vec<RowBlock>) -> Reply {
        <[RowBlock; 1]>::try_from(blocks).map_or_else(Reply::Blocks, |[block]| Reply::Block(block))
    }
}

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
