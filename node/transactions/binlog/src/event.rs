//! The framing of events, both as they are stored and as they are sent.

use bytes::BufMut;
use node_sql_types::length_encoding::put_lenenc;

pub(crate) const HEADER_BYTES: usize = 19;
pub(crate) const CHECKSUM_BYTES: usize = 4;
/// A stored event starts with its type, its flags and the length of its body.
pub(crate) const STORED_HEADER_BYTES: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventType(pub u8);

impl EventType {
    pub const QUERY: Self = Self(2);
    pub const ROTATE: Self = Self(4);
    pub const FORMAT_DESCRIPTION: Self = Self(15);
    pub const XID: Self = Self(16);
    pub const TABLE_MAP: Self = Self(19);
    pub const HEARTBEAT: Self = Self(27);
    pub const WRITE_ROWS: Self = Self(30);
    pub const UPDATE_ROWS: Self = Self(31);
    pub const DELETE_ROWS: Self = Self(32);
    pub const GTID: Self = Self(33);
    pub const ANONYMOUS_GTID: Self = Self(34);
    pub const PREVIOUS_GTIDS: Self = Self(35);
}

/// An event without a time, a position or a checksum.
#[derive(Clone, Copy, Debug)]
pub struct StoredEvent<'a> {
    pub kind: EventType,
    pub flags: u8,
    pub body: &'a [u8],
}

impl<'a> StoredEvent<'a> {
    pub(crate) fn new(kind: EventType, body: &'a [u8]) -> Self {
        Self { kind, flags: 0, body }
    }

    /// Takes the first event from `bytes`, if it is complete.
    pub fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let ([kind, flags, length @ ..], rest) = bytes.split_first_chunk::<STORED_HEADER_BYTES>()?;
        let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        *bytes = rest;
        Some(Self { kind: EventType(*kind), flags: *flags, body })
    }

    pub(crate) fn store(self, out: &mut Vec<u8>) {
        out.extend([self.kind.0, self.flags]);
        out.put_u32_le(self.body.len() as u32);
        out.extend(self.body);
    }
}

/// Returns the size in a file of an event with this body.
pub(crate) fn event_size(body_bytes: usize) -> u64 {
    (HEADER_BYTES + body_bytes + CHECKSUM_BYTES) as u64
}

/// Appends a length-encoded integer.
pub(crate) fn put_length(out: &mut Vec<u8>, number: usize) {
    put_lenenc(out, number as u64);
}

pub(crate) fn put_with_length(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.extend(bytes);
}

/// Packs bits, starting with the least significant one of each byte.
pub(crate) fn bitmap(bits: impl Iterator<Item = bool>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (position, bit) in bits.enumerate() {
        bytes.resize(position / 8 + 1, 0);
        bytes[position / 8] |= u8::from(bit) << (position % 8);
    }
    bytes
}
