//! Identifiers, positions and version vectors. They are newtypes so that, for example, a sequence number
//! cannot be used as an epoch.

use std::fmt;

use bytes::Bytes;
use smallvec::SmallVec;

/// A key of a row or of an index entry: table id, index id and order-preserving columns (see `node-sql`).
pub type Key = Bytes;

/// A hash map indexed by row key.
pub type KeyMap<V> = std::collections::HashMap<Key, V, foldhash::fast::RandomState>;

/// A writer slot: the right to write one sequence of transactions, held by one instance at a time.
///
/// In multi-master mode every instance has its own slot, numbered by its ordinal. In single-master mode there
/// is only slot 0, which the writer holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WriterSlot(pub u16);

/// Increases each time a writer slot is acquired. Storage nodes reject all older epochs of the slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub u64);

/// A transaction's sequence number within its writer slot and epoch. It starts at 1 and has no gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seq(pub u64);

/// Identifies one lifetime of a process. It is random and never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u64);

/// Identifies a connection to a storage node, uniquely until the node restarts. Later connections have higher
/// numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// Identifies a bulk payload: the writes of a large transaction, which are sent and stored separately from
/// its proposal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BulkPayloadId {
    pub incarnation: Incarnation,
    /// Sequence number among the payloads that this process has created.
    pub number: u64,
}

/// A storage node's number within its volume, from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StorageId(pub u8);

/// The version number of a key. It increases by one with each write, and jumps when a purged key is written
/// again. 0 means that the key was never written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Height(pub u64);

/// Identifies a stream: the transactions of one writer slot in one epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxnStreamId {
    pub writer_slot: WriterSlot,
    pub epoch: Epoch,
}

/// A position in a writer slot's history, ordered by epoch and then by sequence number. Each stream of a
/// writer slot is fully decided before its next stream begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamPosition {
    pub epoch: Epoch,
    /// The last transaction included.
    pub seq: Seq,
}

/// Identifies a transaction by its writer slot, epoch and sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxnId {
    pub writer_slot: WriterSlot,
    pub epoch: Epoch,
    pub seq: Seq,
}

impl TxnId {
    pub fn stream(self) -> TxnStreamId {
        TxnStreamId { writer_slot: self.writer_slot, epoch: self.epoch }
    }
    pub fn position(self) -> StreamPosition {
        StreamPosition { epoch: self.epoch, seq: self.seq }
    }
}

/// Identifies a version of a key by its version number (`height`) and the transaction that wrote it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyVersion {
    pub height: Height,
    pub txn: TxnId,
}

/// A Paxos ballot for deciding one transaction. Round 0 is the initial (fast) vote, round 1 is reserved for
/// the transaction's own coordinator, and higher rounds are for recovery. Ballots are ordered by round, then
/// by proposer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    pub round: u32,
    /// The proposer, which breaks ties within a round.
    pub proposer: Incarnation,
}

impl Ballot {
    /// The ballot of the fast vote, which is lower than all others.
    pub const FAST: Ballot = Ballot { round: 0, proposer: Incarnation(0) };
    /// The ballot that a transaction's own coordinator uses if the fast vote does not decide.
    pub const COORDINATOR: Ballot = Ballot { round: 1, proposer: Incarnation(0) };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TxnOutcome {
    /// The transaction's writes take effect.
    Commit,
    /// The transaction has no effect.
    Abort,
}

/// One position per writer slot, describing a snapshot or a node's progress. An absent slot is at position
/// zero.
///
/// In single-master mode the vector has one position, which corresponds to Aurora's LSN.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct VersionVector(SmallVec<(WriterSlot, StreamPosition), 2>);

impl VersionVector {
    pub fn new() -> VersionVector {
        VersionVector::default()
    }
    /// Returns the writer slot's position, or zero if the slot is absent.
    pub fn get(&self, writer_slot: WriterSlot) -> StreamPosition {
        self.index_of(writer_slot).map_or(StreamPosition::default(), |index| self.0[index].1)
    }
    /// Moves the writer slot forward to `to`. Returns false if it was already there or beyond.
    pub fn advance(&mut self, writer_slot: WriterSlot, to: StreamPosition) -> bool {
        match self.index_of(writer_slot) {
            Ok(index) if self.0[index].1 >= to => false,
            Ok(index) => {
                self.0[index].1 = to;
                true
            }
            Err(_) if to == StreamPosition::default() => false,
            Err(index) => {
                self.0.insert(index, (writer_slot, to));
                true
            }
        }
    }
    /// Searches for a slot's entry. Once every writer has committed, the slot's number is its index.
    fn index_of(&self, writer_slot: WriterSlot) -> Result<usize, usize> {
        let (entries, number) = (&self.0[..], usize::from(writer_slot.0));
        match (entries.get(number), entries.last()) {
            (Some(entry), _) if entry.0 == writer_slot => Ok(number),
            (_, Some(last)) if last.0 < writer_slot => Err(entries.len()),
            _ => entries.binary_search_by_key(&writer_slot, |entry| entry.0),
        }
    }
    /// Raises this vector to the least upper bound of both.
    pub fn join(&mut self, other: &VersionVector) {
        for (writer_slot, position) in other.iter() {
            self.advance(writer_slot, position);
        }
    }
    /// Returns the greatest lower bound of both vectors.
    pub fn meet(&self, other: &VersionVector) -> VersionVector {
        let mut low = VersionVector::new();
        for (writer_slot, position) in self.iter() {
            low.advance(writer_slot, position.min(other.get(writer_slot)));
        }
        low
    }
    /// Returns whether this vector is at or beyond `other` in every writer slot.
    pub fn covers(&self, other: &VersionVector) -> bool {
        other.iter().all(|(writer_slot, position)| self.get(writer_slot) >= position)
    }
    /// Returns whether the transaction's writes are visible in a snapshot at this vector.
    pub fn sees(&self, txn: TxnId) -> bool {
        self.get(txn.writer_slot) >= txn.position()
    }
    pub fn iter(&self) -> impl Iterator<Item = (WriterSlot, StreamPosition)> + '_ {
        self.0.iter().copied()
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}:{}", self.writer_slot.0, self.epoch.0, self.seq.0)
    }
}

impl fmt::Display for BulkPayloadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.incarnation.0, self.number)
    }
}

impl fmt::Display for StreamPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.epoch.0, self.seq.0)
    }
}

impl fmt::Display for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let writer_slots: Vec<String> =
            self.iter().map(|(writer_slot, at)| format!("{}/{at}", writer_slot.0)).collect();
        write!(f, "[{}]", writer_slots.join(" "))
    }
}

impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
