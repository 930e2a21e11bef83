//! The messages that multi-master instances send directly to each other (RFC 21).
//!
//! Apart from `Hello`, a message may be lost, repeated or reordered without harm.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::codec::{DecodeError, Wire, WireReader, WireWriter, wire_enum, wire_struct};
use super::message::Reply;
use crate::ids::{Incarnation, StorageId, TxnId, VersionVector, WriterSlot};
use crate::membership::DiskGenerations;
use crate::txn::SharedTxn;

/// Where an instance accepts connections from the other instances. The storage nodes distribute it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceAddress {
    pub socket: SocketAddr,
    /// A random number that a connecting instance must present. Only a process that is connected to the same
    /// volume can learn it.
    pub token: u64,
}
wire_struct!(InstanceAddress { socket, token });

impl Wire for SocketAddr {
    fn put(&self, out: &mut WireWriter<'_>) {
        let bits = match self.ip() {
            IpAddr::V4(ip) => u128::from(ip.to_bits()),
            IpAddr::V6(ip) => ip.to_bits(),
        };
        (self.is_ipv6(), (bits >> 64) as u64, bits as u64).put(out);
        self.port().put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (is_ipv6, high, low): (bool, u64, u64) = Wire::get(from)?;
        let bits = (u128::from(high) << 64) | u128::from(low);
        let ip = match (is_ipv6, u32::try_from(bits)) {
            (true, _) => IpAddr::V6(Ipv6Addr::from_bits(bits)),
            (false, Ok(bits)) => IpAddr::V4(Ipv4Addr::from_bits(bits)),
            (false, Err(_)) => return Err(DecodeError::Range { what: "an IPv4 address" }),
        };
        Ok(SocketAddr::new(ip, Wire::get(from)?))
    }
}

/// A set of multi-master writer slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriterSlotSet {
    bits: u16,
}
wire_struct!(WriterSlotSet { bits });

impl WriterSlotSet {
    /// Returns the writer slot's bit. An instance's ordinal is at most 15, so a higher slot has none.
    fn bit(writer_slot: WriterSlot) -> u16 {
        1u16.checked_shl(u32::from(writer_slot.0)).unwrap_or(0)
    }
    pub(crate) fn insert(&mut self, writer_slot: WriterSlot) {
        self.bits |= WriterSlotSet::bit(writer_slot);
    }
    pub(crate) fn is_empty(self) -> bool {
        self.bits == 0
    }
    pub(crate) fn contains(self, writer_slot: WriterSlot) -> bool {
        self.bits & WriterSlotSet::bit(writer_slot) != 0
    }
}

impl FromIterator<WriterSlot> for WriterSlotSet {
    fn from_iter<I: IntoIterator<Item = WriterSlot>>(writer_slots: I) -> WriterSlotSet {
        let mut set = WriterSlotSet::default();
        writer_slots.into_iter().for_each(|writer_slot| set.insert(writer_slot));
        set
    }
}

/// The storage nodes' replies to a relayed proposal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RelayedVotes {
    pub txn: TxnId,
    /// The disk generations under which the nodes replied.
    pub generations: DiskGenerations,
    pub replies: Vec<(StorageId, Reply)>,
    /// The instances to which the relay has sent the commit, if the votes have decided it.
    pub distributed_to: WriterSlotSet,
}
wire_struct!(RelayedVotes { txn, generations, replies, distributed_to });

/// AUTO_INCREMENT values that the sender has reserved for one statement (RFC 32).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReservedIds {
    pub table: u32,
    /// How many times the table's numbering has been reset.
    pub reset_count: u64,
    pub last: u64,
}
wire_struct!(ReservedIds { table, reset_count, last });

/// What a writer has done with a table's AUTO_INCREMENT values before it learnt of [`ReservedIds`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsedIds {
    /// The writer has given out no value above this one, up to the end of the reservation.
    pub last_within: u64,
    /// The writer's counter.
    pub last: u64,
}
wire_struct!(UsedIds { last_within, last });

/// A message from one instance to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceMessage {
    /// The first message in each direction. It identifies the sender. Both sides send the token of the
    /// instance that accepted the connection.
    Hello { incarnation: Incarnation, writer_slot: WriterSlot, token: u64 },
    /// Tests whether messages pass in both directions.
    Ping(u64),
    /// The response to the `Ping` with this number.
    Pong(u64),
    /// One of the sender's transactions has committed.
    Committed(SharedTxn),
    /// One of the sender's transactions has aborted.
    Aborted(TxnId),
    /// The sender's applied position, which the receiver waits for before it acknowledges a commit.
    Applied(VersionVector),
    /// Asks the receiver to send the proposal to the storage nodes with its next voting round, after the
    /// decisions of the commits in `committed`.
    Propose { txn: SharedTxn, committed: Vec<TxnId> },
    /// The response to `Propose`.
    Votes(RelayedVotes),
    /// A fast quorum has accepted another writer's transaction that the sender has relayed.
    RelayedCommit(SharedTxn),
    /// These instances have applied a commit of the receiver that the sender has distributed.
    AppliedBy { txn: TxnId, readers: Vec<Incarnation> },
    /// Asks the receiver to generate only values above the reservation from now on.
    SkipIds { request: u64, reserved: ReservedIds },
    /// The response to `SkipIds`. An instance that is not a writer reports nothing.
    SkippedIds { request: u64, used: Option<UsedIds> },
}
wire_enum!(InstanceMessage {
    // The tags differ from those of `Request` and `Reply`, so a connection to the wrong port fails at once.
    101 => Hello { incarnation, writer_slot, token },
    102 => Ping(number),
    103 => Pong(number),
    104 => Committed(txn),
    105 => Aborted(txn),
    106 => Applied(applied),
    107 => Propose { txn, committed },
    108 => Votes(votes),
    109 => RelayedCommit(txn),
    110 => AppliedBy { txn, readers },
    111 => SkipIds { request, reserved } since 10,
    112 => SkippedIds { request, used } since 10,
});

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures::{txn, up_to};
    use crate::wire::{Request, Vote, WIRE_VERSION};

    fn assert_round_trip<M: Wire + PartialEq + std::fmt::Debug>(message: &M) {
        let bytes = message.encode_for_version(WIRE_VERSION);
        let decode = |len| M::get(&mut WireReader::with_version(bytes.slice(..len), WIRE_VERSION));
        assert!((0..bytes.len()).all(|len| decode(len).is_err()), "{message:?}");
        assert_eq!(decode(bytes.len()).as_ref(), Ok(message));
    }

    #[test]
    fn messages_round_trip_and_reject_truncation() {
        let replies = vec![(StorageId(5), Reply::Voted { txn: txn(1, 2), vote: Vote::Accept })];
        let messages = [
            InstanceMessage::Hello { incarnation: Incarnation(7), writer_slot: WriterSlot(2), token: 9 },
            InstanceMessage::Ping(300),
            InstanceMessage::Pong(300),
            InstanceMessage::Committed(Arc::default()),
            InstanceMessage::Aborted(txn(1, 2)),
            InstanceMessage::Applied(up_to(1, 2)),
            InstanceMessage::Propose { txn: Arc::default(), committed: vec![txn(1, 1)] },
            InstanceMessage::Votes(RelayedVotes { txn: txn(1, 2), replies, ..RelayedVotes::default() }),
            InstanceMessage::RelayedCommit(Arc::default()),
            InstanceMessage::AppliedBy { txn: txn(1, 2), readers: vec![Incarnation(7)] },
            InstanceMessage::SkipIds {
                request: 3,
                reserved: ReservedIds { table: 9, reset_count: 1, last: 300 },
            },
            InstanceMessage::SkippedIds { request: 3, used: Some(UsedIds { last_within: 17, last: 305 }) },
        ];
        messages.iter().for_each(assert_round_trip);
    }

    #[test]
    fn addresses_round_trip() {
        for socket in ["192.0.2.1:7400", "[2001:db8::1]:7400", "[::1]:40000"] {
            let address = InstanceAddress { socket: socket.parse().expect("a valid address"), token: 1 };
            let request = Request::DirectLinks { address, writers: [WriterSlot(15)].into_iter().collect() };
            assert_round_trip(&request);
        }
    }
}
