//! Rows that each have one version and a small value, packed into one buffer (RFC 28). Storage nodes send this
//! format, and an instance's cache keeps it.
//!
//! ```text
//! buffer: row ‖ row ‖ … ‖ the offset of each row (2 bytes, little-endian)
//! row:    shared key bytes ‖ length of the rest ‖ rest of the key ‖
//!         height ‖ writer slot ‖ epoch ‖ sequence number ‖ shared value bytes ‖ rest of the value
//! ```
//!
//! Every row is relative to the first one: it omits the leading bytes that they share, and stores the differences
//! of their version numbers. A row is therefore decoded on its own, which allows a binary search.

use std::cmp::Ordering;
use std::ops::Range;

use bytes::{Bytes, BytesMut};

use super::codec::{COUNTER_MAX, DecodeError, Wire, WireReader, WireWriter};
use super::message::RowVersion;
use crate::ids::{Epoch, Height, Key, KeyVersion, Seq, TxnId, WriterSlot};

const OFFSET_BYTES: usize = size_of::<u16>();
/// A row with a key and value of this size is not packed, because blocks are rebuilt with the cache locked.
const UNPACKED_BYTES_MIN: usize = 16 << 10;
/// Only short values, such as the row keys in an index, omit a prefix. A longer one is read without a copy.
const SHARING_VALUE_BYTES_MAX: usize = 64;
/// The size of the allocations that consecutive decoded keys share.
const KEY_BUFFER_BYTES: usize = 4 << 10;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct FirstRow {
    key: Range<usize>,
    value: Range<usize>,
    ver: KeyVersion,
}

/// A sorted list of packed rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackedRows {
    bytes: Bytes,
    count: usize,
    first: FirstRow,
}

/// A byte string in two parts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SplitBytes<'a>(pub(crate) &'a [u8], pub(crate) &'a [u8]);

impl SplitBytes<'_> {
    pub(crate) fn compare(self, other: &[u8]) -> Ordering {
        let (head, tail) = other.split_at(self.0.len().min(other.len()));
        self.0.cmp(head).then_with(|| self.1.cmp(tail))
    }
    pub(crate) fn to_bytes(self) -> Bytes {
        [self.0, self.1].concat().into()
    }
    pub(crate) fn copy_to(self, buffer: &mut Vec<u8>) {
        buffer.clear();
        buffer.extend_from_slice(self.0);
        buffer.extend_from_slice(self.1);
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedRow<'a> {
    pub(crate) key: SplitBytes<'a>,
    pub(crate) ver: KeyVersion,
    pub(crate) value: SplitBytes<'a>,
    rows: &'a PackedRows,
    index: usize,
}

impl PackedRow<'_> {
    pub(crate) fn version(&self, joined: &mut JoinedBytes) -> RowVersion {
        let value = match self.value {
            SplitBytes([], whole) => self.rows.bytes.slice_ref(whole),
            split => joined.join(split),
        };
        RowVersion { ver: self.ver, value: Some(value) }
    }
}

/// Joins the parts of many keys and short values with few allocations.
#[derive(Default)]
pub(crate) struct JoinedBytes {
    free: BytesMut,
    allocated: usize,
}

impl JoinedBytes {
    pub(crate) fn join(&mut self, SplitBytes(head, tail): SplitBytes<'_>) -> Key {
        let length = head.len() + tail.len();
        if self.free.capacity() < length {
            self.allocated = (8 * self.allocated).min(KEY_BUFFER_BYTES).max(length);
            self.free = BytesMut::with_capacity(self.allocated);
        }
        self.free.extend_from_slice(head);
        self.free.extend_from_slice(tail);
        self.free.split().freeze()
    }
}

#[inline]
fn take_uint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[inline]
fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    take_uint(bytes)?.try_into().ok()
}

#[inline]
fn take_relative(bytes: &mut &[u8], base: u64) -> Option<u64> {
    let zigzag = take_uint(bytes)?;
    Some(base.wrapping_add((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()))
}

#[inline]
fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

fn push_uint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn push_relative(out: &mut Vec<u8>, value: u64, base: u64) {
    let difference = value.wrapping_sub(base).cast_signed();
    push_uint(out, ((difference << 1) ^ (difference >> 63)).cast_unsigned());
}

/// Decodes an encoded [`RowVersion`] without copying its value. Returns `None` for a tombstone or for invalid bytes.
pub fn decode_live_version(mut bytes: &[u8]) -> Option<(KeyVersion, &[u8])> {
    let counter = |bytes: &mut &[u8]| take_uint(bytes).filter(|number| *number <= COUNTER_MAX);
    let height = Height(counter(&mut bytes)?);
    let writer_slot = WriterSlot(take_uint(&mut bytes)?.try_into().ok()?);
    let txn = TxnId { writer_slot, epoch: Epoch(counter(&mut bytes)?), seq: Seq(counter(&mut bytes)?) };
    let mut value = bytes.strip_prefix(&[1])?;
    (take_length(&mut value)? == value.len()).then_some((KeyVersion { height, txn }, value))
}

impl PackedRows {
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Copies the buffer, so that it keeps no larger allocation alive.
    pub(crate) fn detach(&mut self) {
        self.bytes = Bytes::copy_from_slice(&self.bytes);
    }

    #[inline]
    fn rows_and_offsets(&self) -> (&[u8], &[[u8; OFFSET_BYTES]]) {
        let (rows, offsets) = self.bytes.split_at(self.bytes.len() - self.count * OFFSET_BYTES);
        (rows, offsets.as_chunks().0)
    }

    #[inline]
    fn encoded_row(&self, index: usize) -> Option<&[u8]> {
        let (rows, offsets) = self.rows_and_offsets();
        let offset = |index: usize| offsets.get(index).map(|at| u16::from_le_bytes(*at).into());
        rows.get(offset(index)?..offset(index + 1).unwrap_or(rows.len()))
    }

    #[inline]
    fn take_key<'a>(&'a self, row: &mut &'a [u8]) -> Option<SplitBytes<'a>> {
        let (shared, rest) = (take_length(row)?, take_length(row)?);
        Some(SplitBytes(self.bytes[self.first.key.clone()].get(..shared)?, row.split_off(..rest)?))
    }

    #[inline]
    fn decode(&self, index: usize) -> Option<PackedRow<'_>> {
        let (mut row, base) = (self.encoded_row(index)?, self.first.ver);
        let key = self.take_key(&mut row)?;
        let height = Height(take_relative(&mut row, base.height.0)?);
        let writer_slot = WriterSlot(take_uint(&mut row)?.try_into().ok()?);
        let epoch = Epoch(take_relative(&mut row, base.txn.epoch.0)?);
        let seq = Seq(take_relative(&mut row, base.txn.seq.0)?);
        let shared = self.bytes[self.first.value.clone()].get(..take_length(&mut row)?)?;
        let ver = KeyVersion { height, txn: TxnId { writer_slot, epoch, seq } };
        Some(PackedRow { key, ver, value: SplitBytes(shared, row), rows: self, index })
    }

    #[inline]
    pub(crate) fn row(&self, index: usize) -> PackedRow<'_> {
        self.decode(index).expect("the rows were validated when they were received")
    }

    /// Returns the index of the first row whose key is not below `key`.
    pub(crate) fn lower_bound(&self, key: &[u8]) -> usize {
        self.lower_bound_within(0..self.count, key)
    }

    fn lower_bound_within(&self, Range { start: mut low, end: mut high }: Range<usize>, key: &[u8]) -> usize {
        let first = &self.bytes[self.first.key.clone()];
        let common = common_prefix_len(first, key);
        // A row differs from the first one at the end of its shared part, so one byte decides most comparisons.
        let is_below = |SplitBytes(shared, rest): SplitBytes<'_>| match key.get(shared.len()..) {
            Some(tail) if shared.len() <= common => {
                rest.first().cmp(&tail.first()).then_with(|| rest.cmp(tail)).is_lt()
            }
            _ => first.get(common) < key.get(common),
        };
        while low < high {
            let middle = low.midpoint(high);
            match self.encoded_row(middle).and_then(|mut row| self.take_key(&mut row)).is_some_and(is_below) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<PackedRow<'_>> {
        self.decode(self.lower_bound(key)).filter(|row| row.key.compare(key).is_eq())
    }

    /// Returns the rows if every one of them can be decoded, and their keys ascend.
    fn validate(bytes: Bytes, count: usize, ver: KeyVersion) -> Option<PackedRows> {
        bytes.len().checked_sub(count.checked_mul(OFFSET_BYTES)?)?;
        let mut rows = PackedRows { bytes, count, first: FirstRow { ver, ..FirstRow::default() } };
        if count == 0 {
            return Some(rows);
        }
        let first = rows.decode(0)?;
        let position = |part: &[u8]| {
            let start = part.as_ptr().addr() - rows.bytes.as_ptr().addr();
            start..start + part.len()
        };
        rows.first = FirstRow { key: position(first.key.1), value: position(first.value.1), ver };
        let mut previous = Vec::new();
        for index in 0..count {
            let PackedRow { key, ver, .. } = rows.decode(index)?;
            if ver.height.0.max(ver.txn.epoch.0).max(ver.txn.seq.0) > COUNTER_MAX
                || index > 0 && key.compare(&previous).is_le()
            {
                return None;
            }
            key.copy_to(&mut previous);
        }
        Some(rows)
    }
}

impl Wire for PackedRows {
    fn put(&self, out: &mut WireWriter<'_>) {
        (self.count as u64).put(out);
        self.first.ver.put(out);
        self.bytes.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let (count, base, bytes): (u16, KeyVersion, Bytes) = Wire::get(from)?;
        PackedRows::validate(bytes, count.into(), base).ok_or(DecodeError::Range { what: "packed rows" })
    }
}

/// Packs rows that are added in key order.
#[derive(Default)]
pub(crate) struct RowPacker {
    rows: Vec<u8>,
    offsets: Vec<u8>,
    first: FirstRow,
    /// The version to which the rows will be relative, instead of the first row's.
    base: Option<KeyVersion>,
}

impl RowPacker {
    /// Adds a packed row without encoding it again. Returns false if it is relative to another first row.
    pub(crate) fn push_unchanged(&mut self, row: &PackedRow<'_>) -> bool {
        let is_compatible = !self.offsets.is_empty()
            && self.first.ver == row.rows.first.ver
            && self.rows[self.first.key.clone()].starts_with(row.key.0)
            && self.rows[self.first.value.clone()].starts_with(row.value.0);
        let (true, Ok(offset), Some(encoded)) =
            (is_compatible, u16::try_from(self.rows.len()), row.rows.encoded_row(row.index))
        else {
            return false;
        };
        self.rows.extend_from_slice(encoded);
        self.offsets.extend_from_slice(&offset.to_le_bytes());
        true
    }

    /// Adds the rows of `range` that precede the key `end` with one copy, and returns their number. Adds none if they
    /// are relative to another first row, or do not fit.
    pub(crate) fn extend_unchanged(
        &mut self,
        from: &PackedRows,
        range: Range<usize>,
        end: Option<&Key>,
    ) -> usize {
        let is_same =
            |own: &Range<usize>, other: &Range<usize>| self.rows[own.clone()] == from.bytes[other.clone()];
        if range.is_empty()
            || self.offsets.is_empty()
            || self.first.ver != from.first.ver
            || !is_same(&self.first.key, &from.first.key)
            || !is_same(&self.first.value, &from.first.value)
        {
            return 0;
        }
        let range = range.start..end.map_or(range.end, |end| from.lower_bound_within(range, end));
        let (rows, offsets) = from.rows_and_offsets();
        let offset =
            |index: usize| offsets.get(index).map_or(rows.len(), |at| u16::from_le_bytes(*at).into());
        let (start, base) = (offset(range.start), self.rows.len());
        let copied = &rows[start..offset(range.end)];
        if base + copied.len() > u16::MAX.into() {
            return 0;
        }
        self.rows.extend_from_slice(copied);
        self.offsets
            .extend(range.clone().flat_map(|index| ((base + offset(index) - start) as u16).to_le_bytes()));
        range.len()
    }

    /// Prepares for packing the rows of `row`'s buffer again, if `row` is the first one of both.
    pub(crate) fn keep_base_of(&mut self, row: &PackedRow<'_>) {
        if row.index == 0 && self.offsets.is_empty() {
            self.base = Some(row.rows.first.ver);
            self.rows.reserve(row.rows.bytes.len());
            self.offsets.reserve(row.rows.count * OFFSET_BYTES);
        }
    }

    /// Adds a row, or returns false if it is too large.
    pub(crate) fn push(&mut self, key: &[u8], ver: KeyVersion, value: &[u8]) -> bool {
        let Ok(offset) = u16::try_from(self.rows.len()) else { return false };
        if key.len() + value.len() >= UNPACKED_BYTES_MIN {
            return false;
        }
        let (out, first, is_first) = (&mut self.rows, &mut self.first, self.offsets.is_empty());
        if is_first {
            first.ver = self.base.take().unwrap_or(ver);
        }
        let shared_key = common_prefix_len(&out[first.key.clone()], key);
        let shared_value = if value.len() <= SHARING_VALUE_BYTES_MAX {
            common_prefix_len(&out[first.value.clone()], value)
        } else {
            0
        };
        push_uint(out, shared_key as u64);
        push_uint(out, (key.len() - shared_key) as u64);
        let key_start = out.len();
        out.extend_from_slice(&key[shared_key..]);
        push_relative(out, ver.height.0, first.ver.height.0);
        push_uint(out, ver.txn.writer_slot.0.into());
        push_relative(out, ver.txn.epoch.0, first.ver.txn.epoch.0);
        push_relative(out, ver.txn.seq.0, first.ver.txn.seq.0);
        push_uint(out, shared_value as u64);
        out.extend_from_slice(&value[shared_value..]);
        if is_first {
            (first.key, first.value) = (key_start..key_start + key.len(), out.len() - value.len()..out.len());
        }
        self.offsets.extend_from_slice(&offset.to_le_bytes());
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.offsets.len() / OFFSET_BYTES
    }

    pub(crate) fn bytes(&self) -> usize {
        self.rows.len() + self.offsets.len()
    }

    /// Returns the rows in a buffer of exactly their size, and empties the packer.
    pub(crate) fn finish(&mut self) -> PackedRows {
        let (bytes, count) = ([&self.rows[..], &self.offsets].concat().into(), self.len());
        self.rows.clear();
        self.offsets.clear();
        PackedRows { bytes, count, first: std::mem::take(&mut self.first) }
    }
}
