//! The messages. Requests go to a storage node (from an instance or from another storage node), replies
//! come back; both travel many to a frame on one stream, and a reply names the transaction or the request
//! it answers, so order does not matter.
//!
//! The `id` of an answer is that of its question, and every `reason` is a sentence for a person.

use bytes::Bytes;

use super::codec::{DecodeError, Reader, Wire, Writer, wire_enum, wire_struct};
use crate::acceptor::{Checkpoint, is_plausible};
use crate::ids::{
    Ballot, Epoch, Key, Outcome, Position, RecordId, RunId, Seat, Seq, StorageId, TxnId, Vector, Ver,
};
use crate::membership::{Generation, Generations, JoinReport};
use crate::purge::PurgeStatus;
use crate::txn::SharedTxn;

/// The newest wire version that this build speaks. A new message or field says `since` which version it is there; any other
/// change of a message needs a new message.
///
/// Two things are the same in all versions, so that any two builds can tell each other why they do not talk: a frame begins
/// with its version, and [`Reply::Refused`] is the byte 2 and a text.
pub const WIRE_VERSION: u8 = 6;
/// The oldest one: at most that of the release before, since an upgrade replaces one node after the other.
pub const WIRE_OLDEST: u8 = 4;
/// What is stored, and bulk records, have the layout of this version, whoever speaks what. Another one is a new format of
/// the disks.
pub const STORED_VERSION: u8 = 4;

/// Who opens a connection to a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// An instance: its name, as `shop-0`, its ordinal, 0 to 15, and its promotion tier, 0 (first) to 15.
    Instance { name: String, ordinal: u16, tier: u8, run: RunId },
    /// Another storage node of the volume.
    Storage { id: StorageId, run: RunId },
    /// Who keeps the decided history. The release before, which does not know of it, hangs up.
    Archive { run: RunId },
}
wire_enum!(Peer { 1 => Instance { name, ordinal, tier, run }, 2 => Storage { id, run }, 3 => Archive { run } });

/// What an instance is doing; shown to people and used by the election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Holds a seat and may write.
    Writer,
    /// Follows.
    #[default]
    Reader,
}
wire_enum!(Role { 1 => Writer, 2 => Reader });

/// A node's fast vote on a proposal. Durable before it is sent; never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// No objection; the node now holds the transaction's slots.
    Accept,
    /// A key has a newer committed version.
    Stale,
    /// Another undecided transaction holds a slot.
    Locked { by: TxnId },
    /// Another transaction is being recovered on a slot.
    Reserved { by: TxnId },
}
wire_enum!(Vote { 1 => Accept, 2 => Stale, 3 => Locked { by }, 4 => Reserved { by } });

/// An answer about an outcome that is settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The node knows the decision.
    Decided(Outcome),
    /// Decided long ago; the outcome is no longer known here. Nobody may turn it into either.
    Unknown,
}
wire_enum!(Settled { 1 => Decided(outcome), 2 => Unknown });

/// What a node promises, or has accepted, about one transaction: the answer to Prepare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promise {
    pub txn: TxnId,
    pub ballot: Ballot,
    /// The node's fast vote: true accepted, false rejected.
    pub vote: Option<bool>,
    /// The highest classic ballot accepted, and its value.
    pub accepted: Option<(Ballot, Outcome)>,
    /// The record, where the node has it.
    pub body: Option<SharedTxn>,
    /// Undecided holders at this node that conflict with the transaction's *writes*.
    pub holders: Vec<SharedTxn>,
}
wire_struct!(Promise { txn, ballot, vote, accepted, body, holders });

/// One older transaction as a fenced node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FencedTxn {
    /// At the fence's ballot.
    pub promise: Promise,
    /// The decision, where known.
    pub decided: Option<Outcome>,
}
wire_struct!(FencedTxn { promise, decided });

/// A list that closes all older streams of a seat: what it does not name is aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closing {
    pub seat: Seat,
    /// The new epoch: all older ones end here.
    pub epoch: Epoch,
    /// Who holds the new epoch.
    pub run: RunId,
    /// The fence's ballot.
    pub ballot: Ballot,
    /// Below and at these positions everything is settled at the fencer's quorum, by stream.
    pub settled: Vec<(Epoch, Seq)>,
    /// Every listed older transaction above that, in order, with its outcome.
    pub listed: Vec<(TxnId, Outcome)>,
    /// Records of the committed ones.
    pub bodies: Vec<SharedTxn>,
}

impl Wire for Closing {
    fn put(&self, out: &mut Writer<'_>) {
        (self.seat, self.epoch, self.run).put(out);
        self.ballot.put(out);
        self.settled.put(out);
        self.listed.put(out);
        self.bodies.put(out);
    }
    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let (seat, epoch, run) = Wire::get(from)?;
        let (ballot, settled) = (Wire::get(from)?, Wire::get(from)?);
        let (listed, bodies) = (Wire::get(from)?, Wire::get(from)?);
        let closing = Closing { seat, epoch, run, ballot, settled, listed, bodies };
        match is_plausible(&closing) {
            true => Ok(closing),
            false => Err(DecodeError::Range { what: "a closing" }),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadBlock {
    pub id: u64,
    pub start: Key,
    /// First key not wanted; `None`: to the end of the keys.
    pub end: Option<Key>,
    /// Where to begin: false from the start upwards, true from the end downwards.
    pub reverse: bool,
    /// About how many bytes to answer with.
    pub bytes_max: u32,
    /// Every version that a snapshot from here on may see must be in the answer.
    pub from: Vector,
    /// Only the newest versions are wanted, for a copy: `from` is of no account.
    pub newest: bool,
    /// The answer must include everything up to here; the node waits for it.
    pub at_least: Vector,
}
wire_struct!(ReadBlock { id, start, end, reverse, bytes_max, from, newest, at_least });

/// A version of a row in a block; without a value the row is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersion {
    pub ver: Ver,
    pub value: Option<Bytes>,
}
wire_struct!(RowVersion { ver, value });

/// A row with its versions, newest first; never without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersions {
    pub key: Key,
    pub versions: Vec<RowVersion>,
}
wire_struct!(RowVersions { key, versions });

/// Rows of a contiguous key range, complete as of a vector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    pub id: u64,
    pub start: Key,
    /// First key not covered; `None`: to the end of the keys.
    pub end: Option<Key>,
    /// Every row in the range, in key order, with every version that may be needed.
    pub rows: Vec<RowVersions>,
    /// What the block includes.
    pub at: Vector,
    /// Tombstones that the snapshot of the question sees may be missing ([`crate::purge`]).
    pub purged: bool,
}
wire_struct!(Block { id, start, end, rows, at } since 6 { purged });

/// One step of the decided history, in an order in which it can be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedItem {
    /// A committed transaction.
    Commit(SharedTxn),
    /// Everything of the seat up to the position is settled; what was not sent was aborted.
    Advance { seat: Seat, to: Position },
}
impl FeedItem {
    /// Whoever has applied it has everything of this seat up to there.
    pub fn reaches(&self) -> (Seat, Position) {
        match self {
            FeedItem::Commit(txn) => (txn.id.seat, txn.id.position()),
            FeedItem::Advance { seat, to } => (*seat, *to),
        }
    }
}
wire_enum!(FeedItem { 1 => Commit(txn), 2 => Advance { seat, to } });

/// An instance as a storage node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceInfo {
    pub name: String,
    pub ordinal: u16,
    /// Promotion tier.
    pub tier: u8,
    pub run: RunId,
    /// What it says it is.
    pub role: Role,
    /// How far it has applied.
    pub applied: Vector,
    /// Its lag behind the present when it last measured it, in microseconds; 0 for a writer.
    pub lag_us: u32,
    /// Milliseconds since it was last heard; 0 while the connection is live and talking.
    pub silent_ms: u32,
    /// False once its connection to this node is gone.
    pub connected: bool,
    /// [`Request::About`]; 0: it has not said so.
    pub reads: u8,
}
wire_struct!(InstanceInfo { name, ordinal, tier, run, role, applied, lag_us, silent_ms, connected } since 5 { reads });

/// Who holds a seat, as far as a storage node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeatInfo {
    pub seat: Seat,
    /// The highest epoch granted, and to whom.
    pub epoch: Epoch,
    pub run: RunId,
    /// True once the older epochs are closed and the holder may write.
    pub active: bool,
}
wire_struct!(SeatInfo { seat, epoch, run, active });

/// A storage node's standing in its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// Nothing on disk; the volume has not been formed here.
    Empty,
    /// Forming the volume with this identity; not yet confirmed by all.
    Forming(u64),
    /// A voting member of the volume with this identity.
    Member(u64),
    /// Its disk was empty or damaged although the volume exists: it does not vote.
    Lost(u64),
}
wire_enum!(Membership { 1 => Empty, 2 => Forming(volume), 3 => Member(volume), 4 => Lost(volume) });

/// To a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// The first message of a connection. A node of another cluster hangs up.
    Hello { peer: Peer, cluster: String },
    /// I am here, this far, and nobody of mine reads below `low`.
    Heartbeat {
        /// Counts up; comes back in the answer.
        beat: u64,
        role: Role,
        /// The epoch with which it holds the one seat of single-master mode and asks for a lease; else 0.
        epoch: Epoch,
        applied: Vector,
        low: Vector,
        /// Its lag behind the present when it was last measured, in microseconds; 0 for a writer.
        lag_us: u32,
    },
    /// What an instance says of itself once it has been greeted, and whenever it changes: its promotion tier, and up to
    /// which form it reads what instances store.
    About { tier: u8, reads: u8 },
    /// Vote on this.
    Propose(SharedTxn),
    /// Second round, or a recoverer's. The record always comes with COMMIT.
    Accept { txn: TxnId, ballot: Ballot, value: Outcome, body: Option<SharedTxn> },
    /// Promise to take no older ballot, and say what you know. With the record, where the recoverer has it.
    Prepare { txn: TxnId, ballot: Ballot, body: Option<SharedTxn> },
    /// It is decided. With the record, where the node may lack it.
    Decide { txn: TxnId, outcome: Outcome, body: Option<SharedTxn> },
    /// Promise to take no older epoch of the seat, which this run wants. The ballot is for every older transaction.
    Fence { seat: Seat, epoch: Epoch, run: RunId, ballot: Ballot },
    /// Accept that this is how the older epochs ended.
    Activate(Closing),
    /// A quorum has accepted the closing: it is chosen.
    Activated(Closing),
    /// Which transactions exist? (for a read of the present) With the seat and the epoch that the asker writes as: a
    /// fenced one is told so.
    ReadIndex { id: u64, holds: Option<(Seat, Epoch)> },
    /// Multi-master: who may read without asking, and lacks this transaction of the asker? Answered by nodes that know
    /// it to be committed. `late`: it has taken long, and those who lack it get no more leases until they ask again.
    Readers { txn: TxnId, late: bool },
    /// A reader has applied this: others wait for it.
    Applied(Vector),
    /// Send the decided history from here on, and nothing more of an older subscription. The number counts those of the
    /// instance.
    Subscribe { number: u64, from: Vector },
    /// No more history: it comes from another node.
    Unsubscribe,
    /// Rows, please.
    Read(ReadBlock),
    /// Between nodes, and from recoverers: send what you know of these.
    Fetch { id: u64, txns: Vec<TxnId> },
    /// Between nodes: what were these rows at that vector? (to find what a disk or a bug has changed) `end`: the first key
    /// not meant; `None`: to the end of the keys. `rows`: the rows themselves are wanted.
    Digest { id: u64, start: Key, end: Option<Key>, at: Vector, rows: bool },
    /// As Digest, without tombstones: nodes that purge have different ones.
    LiveDigest { id: u64, start: Key, end: Option<Key>, at: Vector, rows: bool },
    /// From an archive: which vector has everything that is acknowledged by now? Whoever is not answered asks again.
    Mark(u64),
    /// From an archive: the rows as they are now, as one file (0). To an archive: as they were at that moment, in milliseconds
    /// since 1970.
    Seed(u64),
    /// Between nodes: how far are you, and who are you? With how far the asker has settled everything, by stream.
    Status { membership: Membership, settled: Vec<(Seat, Epoch, Seq)> },
    /// These disks stand behind the storage nodes' numbers.
    Generations(Generations),
    /// From a new disk: it takes this storage node's number; what do you know to exist?
    Join(StorageId, Generation),
    /// From a new disk: a state to begin from. The number pairs the answer with the question.
    Base(u64),
    /// A part of a bulk record of `total` bytes, ahead of the transaction that names it. Without bytes it only asks how
    /// much the node has.
    Piece { record: RecordId, total: u64, from: u64, bytes: Bytes },
    /// No transaction will name this bulk record.
    Forget(RecordId),
    /// Between nodes: the bulk record from here on, as much as fits into a piece.
    Pull { record: RecordId, from: u64 },
}
wire_enum!(Request {
    1 => Hello { peer, cluster },
    2 => Heartbeat { beat, role, epoch, applied, low, lag_us },
    3 => Propose(txn),
    4 => Accept { txn, ballot, value, body },
    5 => Prepare { txn, ballot, body },
    6 => Decide { txn, outcome, body },
    7 => Fence { seat, epoch, run, ballot },
    8 => Activate(closing),
    9 => Activated(closing),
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
    29 => About { tier, reads } since 5,
    30 => Mark(id) since 5,
    31 => Seed(moment) since 5,
    40 => Digest { id, start, end, at, rows },
    41 => LiveDigest { id, start, end, at, rows } since 6,
});

/// From a storage node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The answer to Hello.
    Welcome { id: StorageId, run: RunId, membership: Membership, zone: String },
    /// The connection is refused, and why; the node hangs up.
    Refused { reason: String },
    /// The answer to Heartbeat, with the number of the lease that the node grants or prolongs ([`crate::lease`],
    /// [`crate::readers`]); 0: none.
    Beat { beat: u64, lease: u64 },
    /// Who holds which seat and which instances are here; sent at once when it changes.
    Topology { seats: Vec<SeatInfo>, instances: Vec<InstanceInfo> },
    /// A durable fast vote.
    Voted { txn: TxnId, vote: Vote },
    /// Not a vote: the transaction is in recovery here, and this ballot was promised.
    InRecovery(TxnId, Ballot),
    /// Not a vote: the transaction's epoch is over, replaced by this one.
    Fenced(TxnId, Epoch),
    /// Not a vote: the node cannot take more now (a full disk, an empty one, too much queued).
    Unable { txn: TxnId, reason: String },
    /// The transaction is settled.
    Settled { txn: TxnId, settled: Settled },
    /// The value was accepted at the ballot.
    Accepted { txn: TxnId, ballot: Ballot, value: Outcome },
    /// The ballot is refused: a higher one was promised.
    Nack { txn: TxnId, ballot: Ballot, promised: Ballot },
    /// COMMIT cannot be accepted at this ballot while these hold the transaction's slots here.
    Blocked(TxnId, Ballot, Vec<SharedTxn>),
    /// COMMIT cannot be accepted at this ballot: a write of the transaction is at or below a committed version.
    StaleSlot(TxnId, Ballot),
    /// The answer to Prepare.
    Promised(Promise),
    /// The answer to Fence.
    FenceOk {
        seat: Seat,
        epoch: Epoch,
        ballot: Ballot,
        /// By older stream: everything up to here is settled at this node.
        settled: Vec<(Epoch, Seq)>,
        /// Every older transaction above that with any record.
        older: Vec<FencedTxn>,
        /// Every closing this node has accepted for the seat, so that what they abort is seen.
        closings: Vec<Closing>,
    },
    /// The fence is refused for now: the seat's holder has a lease of this node, or may have one of an earlier run
    /// of it ([`crate::lease`]).
    Leased(Seat, Epoch, Ballot),
    /// The fence is refused: a higher ballot or epoch was promised.
    FenceNack {
        seat: Seat,
        epoch: Epoch,
        ballot: Ballot,
        /// The highest ballot promised for the seat or one of its transactions.
        promised: Ballot,
        /// The highest epoch granted for the seat, if to another run.
        granted: Epoch,
    },
    /// The closing was accepted.
    ActivateOk { seat: Seat, epoch: Epoch, ballot: Ballot },
    /// The closing is refused; the highest ballot promised.
    ActivateNack { seat: Seat, epoch: Epoch, ballot: Ballot, promised: Ballot },
    /// The answer to ReadIndex.
    Index {
        id: u64,
        /// The highest committed position known per seat.
        committed: Vector,
        /// Undecided transactions held here.
        pending: Vec<TxnId>,
        /// False if the asker's epoch is over.
        current: bool,
        /// The number of the lease that comes with this: [`crate::readers`]; 0: none.
        lease: u64,
    },
    /// Who has a lease to read without asking, and may lack this transaction, which the node has: said with every accept,
    /// and as the answer to Readers. `earlier`: it has all of its stream before it as well.
    Readers { txn: TxnId, readers: Vec<RunId>, earlier: bool },
    /// Another instance has applied this.
    Applied { run: RunId, applied: Vector },
    /// The history that follows is of this subscription.
    Subscribed { number: u64 },
    /// A piece of the decided history, in order, and the oldest snapshot anybody reads.
    Feed { items: Vec<FeedItem>, low: Vector },
    /// The history from there on is no longer here: forget what you hold and go on from this vector.
    FeedReset { at: Vector },
    /// Rows.
    Block(Block),
    /// The rows cannot be read here now.
    ReadRefused { id: u64, reason: String },
    /// The rows that a read waits for are not here yet, but on their way: it is worth asking again.
    ReadLater { id: u64 },
    /// The answer to Fetch: outcomes known, with records of commits.
    Fetched { id: u64, known: Vec<(TxnId, Outcome)>, bodies: Vec<SharedTxn> },
    /// The answer to Digest.
    DigestIs {
        id: u64,
        /// Of the rows; `None` if the node has not come to the vector yet, or no longer has what was then.
        digest: Option<(u64, u64)>,
        /// The rows with their version of then, if they were wanted.
        rows: Vec<RowVersions>,
    },
    /// The answer to Mark: the node's rows are there.
    Marked { id: u64, at: Vector },
    /// The next bytes of the answer to Seed; none: that was all.
    Seed(Bytes),
    /// The answer to Status.
    StatusIs {
        membership: Membership,
        /// How far it has settled everything, by stream.
        settled: Vec<(Seat, Epoch, Seq)>,
        /// What its rows include durably.
        durable: Vector,
        seats: Vec<SeatInfo>,
        /// The closing by which each seat's present epoch began: whoever missed it needs it.
        closings: Vec<Closing>,
    },
    /// A member's second answer to Status.
    PurgeStatus(PurgeStatus),
    /// To an instance, with the answer to Heartbeat: the volume purges tombstones, and the instance's cache may.
    Purging,
    /// The disks behind the storage nodes' numbers: everything said after it is said under these. Sent after
    /// Welcome, and whenever it changes.
    Generations(Generations),
    /// The answer to Join: everything this member knows to exist.
    JoinOk(StorageId, Generation, JoinReport),
    /// This disk has the number, or had it later.
    JoinNack(StorageId, Generation),
    /// The answer to Base, with its number: the member's state without its votes and promises.
    Base(u64, Checkpoint),
    /// The answer to Piece: how much of the bulk record the node has. All of it is told once it is durable.
    Held { record: RecordId, upto: u64 },
    /// Not a vote: the transaction's bulk record is not here, or not all of it.
    Lacks(RecordId),
    /// The node can take nothing of the bulk record now (a full disk, an empty one), or has nothing of one that was
    /// asked for.
    Unheld { record: RecordId, reason: String },
    /// The answer to Pull: a part of a bulk record of `total` bytes.
    Piece { record: RecordId, total: u64, from: u64, bytes: Bytes },
}
wire_enum!(Reply {
    1 => Welcome { id, run, membership, zone },
    2 => Refused { reason },
    3 => Beat { beat, lease },
    4 => Topology { seats, instances },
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
    15 => FenceOk { seat, epoch, ballot, settled, older, closings },
    16 => FenceNack { seat, epoch, ballot, promised, granted },
    17 => ActivateOk { seat, epoch, ballot },
    18 => ActivateNack { seat, epoch, ballot, promised },
    19 => Index { id, committed, pending, current, lease },
    20 => Feed { items, low },
    21 => FeedReset { at },
    22 => Block(block),
    23 => ReadRefused { id, reason },
    24 => Fetched { id, known, bodies },
    25 => StatusIs { membership, settled, durable, seats, closings },
    26 => Generations(generations),
    27 => JoinOk(node, generation, report),
    28 => JoinNack(node, current),
    29 => Base(id, checkpoint),
    30 => Leased(seat, epoch, ballot),
    31 => Held { record, upto },
    32 => Unheld { record, reason },
    33 => Piece { record, total, from, bytes },
    34 => Lacks(record),
    35 => ReadLater { id },
    36 => Readers { txn, readers, earlier },
    37 => Applied { run, applied },
    38 => Subscribed { number },
    39 => Marked { id, at } since 5,
    40 => DigestIs { id, digest, rows },
    41 => Seed(bytes) since 5,
    42 => PurgeStatus(status) since 6,
    43 => Purging since 6,
});

/// The reason, if the frame is a [`Reply::Refused`] of whichever version.
pub fn refusal(frame: &Bytes) -> Option<String> {
    let mut reader = Reader::new(frame.clone());
    let _version = reader.byte().ok()?;
    reader.byte().ok().filter(|tag| *tag == 2)?;
    String::get(&mut reader).ok()
}

/// Takes the messages out of a frame.
pub fn decode_frame<M: Wire>(bytes: Bytes) -> Result<Vec<M>, DecodeError> {
    let version = *bytes.first().ok_or(DecodeError::Incomplete)?;
    if !(WIRE_OLDEST..=WIRE_VERSION).contains(&version) {
        return Err(DecodeError::Version { version });
    }
    let mut reader = Reader::of_version(bytes.slice(1..), version);
    let mut messages = Vec::new();
    while !reader.is_empty() {
        messages.push(M::get(&mut reader)?);
    }
    Ok(messages)
}
