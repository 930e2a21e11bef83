//! The binary encoding: unsigned LEB128 for integers, a length prefix for bytes and lists, and a tag byte for
//! enum variants. Encoders and decoders know their wire version and omit the fields and messages that it
//! lacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};

use crate::apply_order::OVER;
use crate::ids::{
    Ballot, BulkPayloadId, Epoch, Height, Incarnation, KeyVersion, Seq, StorageId, StreamPosition, TxnId,
    TxnOutcome, TxnStreamId, VersionVector, WriterSlot,
};
use crate::txn::{BulkPayloadRef, KeyRange, ReadCheck, Txn, Write};
use crate::wire::{STORED_VERSION, WIRE_OLDEST, WIRE_VERSION};

/// An error decoding a message or a stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("a message from another node is truncated")]
    Incomplete,
    /// The tag matches no variant of the type.
    #[error("unknown variant {tag} of {what}")]
    Tag { what: &'static str, tag: u64 },
    #[error("a number is out of range for {what}")]
    Range { what: &'static str },
    #[error(
        "the other node uses network protocol version {version}, and this build of borealis-node supports versions {WIRE_OLDEST} to {WIRE_VERSION}: upgrade a cluster by one release at a time"
    )]
    Version { version: u8 },
}

/// Maximum memory reserved for a list before its items are decoded.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// The longest encoding of an integer. Its last byte holds one bit.
const UINT_BYTES_MAX: usize = 10;

/// Decodes values from a buffer. Decoded `Bytes` fields share that buffer.
pub struct WireReader {
    bytes: Bytes,
    version: u8,
}

impl WireReader {
    /// Creates a reader for stored data, which uses [`STORED_VERSION`].
    pub fn new(bytes: Bytes) -> WireReader {
        WireReader::with_version(bytes, STORED_VERSION)
    }
    pub fn with_version(bytes: Bytes, version: u8) -> WireReader {
        WireReader { bytes, version }
    }
    /// Returns the wire version being decoded.
    pub(crate) fn version(&self) -> u8 {
        self.version
    }
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
    pub fn remaining(&self) -> usize {
        self.bytes.len()
    }
    /// Skips at most `len` bytes, and returns their number.
    pub fn skip(&mut self, len: u64) -> u64 {
        let skipped = len.min(self.bytes.len() as u64);
        self.bytes.advance(skipped as usize);
        skipped
    }
    #[inline]
    pub(crate) fn read_byte(&mut self) -> Result<u8, DecodeError> {
        let byte = *self.bytes.first().ok_or(DecodeError::Incomplete)?;
        self.bytes.advance(1);
        Ok(byte)
    }
    /// Returns the next `len` bytes without copying them.
    fn take(&mut self, len: usize) -> Result<Bytes, DecodeError> {
        if self.bytes.len() < len {
            return Err(DecodeError::Incomplete);
        }
        Ok(self.bytes.split_to(len))
    }
    #[inline]
    pub fn read_uint(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0u64;
        for (index, &byte) in self.bytes.iter().enumerate() {
            if index == UINT_BYTES_MAX - 1 && byte > 1 {
                return Err(DecodeError::Range { what: "integer" });
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.bytes.advance(index + 1);
                return Ok(value);
            }
        }
        Err(DecodeError::Incomplete)
    }
}

/// Encodes values into a buffer in one wire version.
pub struct WireWriter<'a> {
    bytes: &'a mut BytesMut,
    version: u8,
}

impl WireWriter<'_> {
    /// Creates a writer for stored data, which uses [`STORED_VERSION`].
    pub fn new(bytes: &mut BytesMut) -> WireWriter<'_> {
        WireWriter::with_version(bytes, STORED_VERSION)
    }
    pub fn with_version(bytes: &mut BytesMut, version: u8) -> WireWriter<'_> {
        WireWriter { bytes, version }
    }
    /// Returns the wire version being encoded.
    pub(crate) fn version(&self) -> u8 {
        self.version
    }
    #[inline]
    pub(crate) fn put_u8(&mut self, byte: u8) {
        self.bytes.extend_from_slice(&[byte]);
    }
    #[inline]
    fn put_slice(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }
}

#[inline]
pub(crate) fn put_uint(out: &mut WireWriter<'_>, mut value: u64) {
    while value >= 0x80 {
        out.put_u8((value as u8) | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// A value that can be encoded in the wire format.
pub trait Wire: Sized {
    /// Appends the value's bytes.
    fn put(&self, out: &mut WireWriter<'_>);
    fn get(from: &mut WireReader) -> Result<Self, DecodeError>;
    /// Encodes the value for storage.
    fn to_bytes(&self) -> Bytes {
        self.encode_for_version(STORED_VERSION)
    }
    /// Encodes the value for a peer that uses this wire version.
    fn encode_for_version(&self, version: u8) -> Bytes {
        let mut out = BytesMut::new();
        self.put(&mut WireWriter::with_version(&mut out, version));
        out.freeze()
    }
}

/// Caches a message's encoding, so that a broadcast can reuse it for peers with the same wire version.
pub struct CachedEncoding<'a, M> {
    message: &'a M,
    encoded: Option<(u8, Bytes)>,
}

impl<'a, M: Wire> CachedEncoding<'a, M> {
    pub fn new(message: &'a M) -> CachedEncoding<'a, M> {
        CachedEncoding { message, encoded: None }
    }
    pub fn encode_for_version(&mut self, version: u8) -> Bytes {
        match &self.encoded {
            Some((of, bytes)) if *of == version => bytes.clone(),
            _ => {
                let bytes = self.message.encode_for_version(version);
                self.encoded = Some((version, bytes.clone()));
                bytes
            }
        }
    }
}

macro_rules! wire_uint {
    ($($type:ty),*) => {$(
        impl Wire for $type {
            fn put(&self, out: &mut WireWriter<'_>) {
                put_uint(out, u64::from(*self));
            }
            fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
                <$type>::try_from(from.read_uint()?).map_err(|_| DecodeError::Range { what: stringify!($type) })
            }
        }
    )*};
}
wire_uint!(u8, u16, u32, u64);

macro_rules! wire_newtype {
    ($($type:ident),*) => {$(
        impl Wire for $type {
            fn put(&self, out: &mut WireWriter<'_>) {
                self.0.put(out);
            }
            fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
                Ok($type(Wire::get(from)?))
            }
        }
    )*};
}
wire_newtype!(WriterSlot, Incarnation, StorageId);

/// Upper bound for decoded counters. No real counter gets this high, so code that increments one need not
/// check for overflow.
pub(super) const COUNTER_MAX: u64 = 1 << 62;

#[inline]
fn read_counter(from: &mut WireReader, what: &'static str) -> Result<u64, DecodeError> {
    from.read_uint()
        .and_then(|number| if number <= COUNTER_MAX { Ok(number) } else { Err(DecodeError::Range { what }) })
}

impl Wire for Epoch {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.0.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        read_counter(from, "an epoch").map(Epoch)
    }
}
impl Wire for Height {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.0.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        read_counter(from, "a height").map(Height)
    }
}
/// Decodes a sequence number as a bounded counter, but also allows [`OVER`], which marks a completely
/// finished epoch.
impl Wire for Seq {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.0.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        match from.read_uint()? {
            number if number <= COUNTER_MAX || number == OVER.0 => Ok(Seq(number)),
            _ => Err(DecodeError::Range { what: "a sequence number" }),
        }
    }
}

/// Implements [`Wire`] for a struct by encoding its fields in order. Fields marked `since` a version are
/// omitted for older peers and decoded as their default.
macro_rules! wire_struct {
    ($type:ident { $($field:ident),* $(,)? } $(since $version:literal { $($later:ident),* $(,)? })*) => {
        impl $crate::wire::Wire for $type {
            fn put(&self, out: &mut $crate::wire::WireWriter<'_>) {
                $($crate::wire::Wire::put(&self.$field, out);)*
                $(if out.version() >= $version {
                    $($crate::wire::Wire::put(&self.$later, out);)*
                })*
            }
            fn get(from: &mut $crate::wire::WireReader) -> Result<Self, $crate::wire::DecodeError> {
                $(let $field = $crate::wire::Wire::get(from)?;)*
                $($(let $later = match from.version() >= $version {
                    true => $crate::wire::Wire::get(from)?,
                    false => Default::default(),
                };)*)*
                Ok($type { $($field,)* $($($later,)*)* })
            }
        }
    };
}
pub(crate) use wire_struct;

/// Implements [`Wire`] for an enum with the given tags. Only top-level messages may be marked `since` a
/// version. An older peer is sent nothing in their place, so the sender must not depend on a reply.
macro_rules! wire_enum {
    ($type:ident {
        $($tag:literal => $variant:ident $({ $($field:ident),* $(,)? })? $(($($part:ident),*))? $(since $version:literal)?),*
        $(,)?
    }) => {
        impl $crate::wire::Wire for $type {
            fn put(&self, out: &mut $crate::wire::WireWriter<'_>) {
                match self {
                    $($type::$variant $({ $($field),* })? $(($($part),*))? => {
                        $(if out.version() < $version {
                            return;
                        })?
                        out.put_u8($tag);
                        $($($crate::wire::Wire::put($field, out);)*)?
                        $($($crate::wire::Wire::put($part, out);)*)?
                    })*
                }
            }
            fn get(from: &mut $crate::wire::WireReader) -> Result<Self, $crate::wire::DecodeError> {
                match from.read_byte()? {
                    $($tag $(if from.version() >= $version)? => {
                        $($(let $field = $crate::wire::Wire::get(from)?;)*)?
                        $($(let $part = $crate::wire::Wire::get(from)?;)*)?
                        Ok($type::$variant $({ $($field),* })? $(($($part),*))?)
                    })*
                    tag => Err($crate::wire::DecodeError::Tag { what: stringify!($type), tag: u64::from(tag) }),
                }
            }
        }
    };
}
pub(crate) use wire_enum;

wire_struct!(TxnStreamId { writer_slot, epoch });
wire_struct!(KeyVersion { height, txn });

impl Wire for StreamPosition {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.epoch.put(out);
        self.seq.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        Ok(StreamPosition { epoch: Wire::get(from)?, seq: Seq(read_counter(from, "a position")?) })
    }
}
impl Wire for TxnId {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.writer_slot.put(out);
        self.position().put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (writer_slot, StreamPosition { epoch, seq }) = (Wire::get(from)?, Wire::get(from)?);
        Ok(TxnId { writer_slot, epoch, seq })
    }
}
impl Wire for Ballot {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.round.put(out);
        self.proposer.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        match (Wire::get(from)?, Wire::get(from)?) {
            (round, proposer) if round <= u32::MAX / 2 => Ok(Ballot { round, proposer }),
            _ => Err(DecodeError::Range { what: "a ballot" }),
        }
    }
}
wire_enum!(TxnOutcome { 1 => Commit, 2 => Abort });
wire_struct!(Write { key, base, value });
wire_struct!(ReadCheck { key, base });
wire_struct!(BulkPayloadId { incarnation, number });
wire_struct!(KeyRange { first, last });
wire_struct!(BulkPayloadRef { record, bytes, ranges });

/// Decodes the fields of a write that precede its value. Returns the write, whose value is empty unless it is a
/// deletion, and the length of the value, which follows in the input.
pub fn read_write_header(from: &mut WireReader) -> Result<(Write, u64), DecodeError> {
    let (key, base) = (Wire::get(from)?, Wire::get(from)?);
    let has_value: bool = Wire::get(from)?;
    let bytes = if has_value { from.read_uint()? } else { 0 };
    Ok((Write { key, base, value: has_value.then(Bytes::new) }, bytes))
}

/// Encoded in place of the number of writes to mark a large transaction. A reference to its payload follows
/// instead of the writes.
const BULK_MARKER: u64 = u64::MAX;

impl Wire for Txn {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.id.put(out);
        self.deps.put(out);
        if let Some(bulk) = &self.bulk {
            put_uint(out, BULK_MARKER);
            return bulk.put(out);
        }
        self.writes.put(out);
        self.checks.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (id, deps) = (Wire::get(from)?, Wire::get(from)?);
        match from.read_uint()? {
            BULK_MARKER => {
                let (writes, checks, bulk) = (Vec::new(), Vec::new(), Some(Wire::get(from)?));
                Ok(Txn { id, deps, writes, checks, bulk })
            }
            count => {
                let (writes, checks) = (get_items(from, count)?, Wire::get(from)?);
                Ok(Txn { id, deps, writes, checks, bulk: None })
            }
        }
    }
}

impl Wire for bool {
    fn put(&self, out: &mut WireWriter<'_>) {
        out.put_u8(u8::from(*self));
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        match from.read_byte()? {
            0 => Ok(false),
            1 => Ok(true),
            tag => Err(DecodeError::Tag { what: "bool", tag: u64::from(tag) }),
        }
    }
}

impl Wire for Bytes {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        out.put_slice(self);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let len = usize::try_from(from.read_uint()?).map_err(|_| DecodeError::Incomplete)?;
        from.take(len)
    }
}

impl Wire for String {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        out.put_slice(self.as_bytes());
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let bytes: Bytes = Wire::get(from)?;
        String::from_utf8(bytes.to_vec()).map_err(|_| DecodeError::Range { what: "text" })
    }
}

impl<T: Wire> Wire for Option<T> {
    fn put(&self, out: &mut WireWriter<'_>) {
        match self {
            None => out.put_u8(0),
            Some(value) => {
                out.put_u8(1);
                value.put(out);
            }
        }
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        match from.read_byte()? {
            0 => Ok(None),
            1 => Ok(Some(T::get(from)?)),
            tag => Err(DecodeError::Tag { what: "option", tag: u64::from(tag) }),
        }
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        for item in self {
            item.put(out);
        }
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let count = from.read_uint()?;
        get_items(from, count)
    }
}

/// Encoded like a `Vec`.
impl<T: Wire> Wire for smallvec::SmallVec<T, 1> {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        Ok(match from.read_uint()? {
            1 => [T::get(from)?].into(),
            count => get_items(from, count)?.into(),
        })
    }
}

impl<T: Wire + Ord> Wire for BTreeSet<T> {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        Ok(Vec::get(from)?.into_iter().collect())
    }
}

fn get_items<T: Wire>(from: &mut WireReader, count: u64) -> Result<Vec<T>, DecodeError> {
    let count = usize::try_from(count).map_err(|_| DecodeError::Incomplete)?;
    // Every item takes at least one byte.
    if count > from.bytes.len() {
        return Err(DecodeError::Incomplete);
    }
    // A decoded item can take hundreds of bytes, so limit what a corrupt count can reserve.
    let mut items = Vec::with_capacity(count.min(RESERVED_BYTES_MAX / size_of::<T>().max(1)));
    for _ in 0..count {
        items.push(T::get(from)?);
    }
    Ok(items)
}

impl<T: Wire> Wire for Arc<T> {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.as_ref().put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        Ok(Arc::new(T::get(from)?))
    }
}

macro_rules! wire_tuple {
    ($($part:ident $index:tt),*) => {
        impl<$($part: Wire),*> Wire for ($($part),*) {
            fn put(&self, out: &mut WireWriter<'_>) {
                $(self.$index.put(out);)*
            }
            fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
                Ok(($($part::get(from)?),*))
            }
        }
    };
}
wire_tuple!(A 0, B 1);
wire_tuple!(A 0, B 1, C 2);

impl Wire for VersionVector {
    fn put(&self, out: &mut WireWriter<'_>) {
        put_uint(out, self.len() as u64);
        for entry in self.iter() {
            entry.put(out);
        }
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let mut vector = VersionVector::new();
        for _ in 0..from.read_uint()? {
            let (writer_slot, position) = Wire::get(from)?;
            vector.advance(writer_slot, position);
        }
        Ok(vector)
    }
}
