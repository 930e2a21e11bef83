//! Fixtures shared by the unit tests. Transactions belong to a writer slot's first epoch.

use crate::acceptor::AcceptorRowReader;
use crate::ids::{BulkPayloadId, Epoch, Incarnation, Key, KeyVersion, Seq, TxnId, VersionVector, WriterSlot};
use crate::quorum::{ClusterMode, Quorum};
use crate::txn::SharedTxn;
use crate::wire::{InstanceInfo, WIRE_VERSION, Wire, WireReader};

pub(crate) fn txn(writer_slot: u16, seq: u64) -> TxnId {
    TxnId { writer_slot: WriterSlot(writer_slot), epoch: Epoch(1), seq: Seq(seq) }
}

pub(crate) fn up_to(writer_slot: u16, seq: u64) -> VersionVector {
    let mut vector = VersionVector::new();
    vector.advance(WriterSlot(writer_slot), txn(writer_slot, seq).position());
    vector
}

pub(crate) fn quorum(nodes: usize, mode: ClusterMode) -> Quorum {
    Quorum::new(nodes, mode).expect("the size is possible")
}

/// Returns the description of a newly connected instance.
pub(crate) fn instance(ordinal: u16, tier: u8, incarnation: Incarnation) -> InstanceInfo {
    let name = format!("shop-{ordinal}");
    InstanceInfo { name, ordinal, tier, incarnation, connected: true, ..InstanceInfo::default() }
}

/// A storage node with an empty row store.
pub(crate) struct EmptyNode;

impl AcceptorRowReader for EmptyNode {
    fn latest_version(&mut self, _: &Key, _: &VersionVector) -> Option<KeyVersion> {
        None
    }
    fn payload_bytes_stored(&mut self, _: BulkPayloadId) -> u64 {
        0
    }
    fn load_large_txn(&mut self, _: &SharedTxn) -> Option<SharedTxn> {
        None
    }
    fn applied_since(&mut self, _: &VersionVector) -> Option<Vec<SharedTxn>> {
        Some(Vec::new())
    }
}

/// Generates random numbers and messages, deterministically from a seed.
pub(crate) struct Fuzzer(u64);

impl Fuzzer {
    /// Creates a generator. `seed` must not be 0.
    pub(crate) fn new(seed: u64) -> Fuzzer {
        Fuzzer(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        // xorshift64 (Marsaglia, "Xorshift RNGs", 2003).
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) % end
    }
    /// Returns a random decodable message. Most numbers in it are small, so that many messages refer to the
    /// same objects.
    pub(crate) fn message<M: Wire>(&mut self, tags: u64) -> M {
        loop {
            let mut bytes = vec![self.below(tags) as u8];
            while bytes.len() < 400 {
                match self.below(60) {
                    0 => bytes.extend([&[0xff; 9][..], &[1]].concat()), // the largest number
                    1 => bytes.extend([&[0xff; 8][..], &[0x3f]].concat()),
                    2 => bytes.push(self.below(256) as u8),
                    _ => bytes.push(self.below(3) as u8),
                }
            }
            if let Ok(message) = M::get(&mut WireReader::with_version(bytes.into(), WIRE_VERSION)) {
                return message;
            }
        }
    }
}
