//! The rows of a block, divided into *chunks* that an instance's cache keeps without decoding them (RFC 28).

use std::cmp::Ordering;
use std::ops::Range;

use bytes::Bytes;

use super::codec::{DecodeError, Wire, WireReader, WireWriter};
use super::message::{RowVersion, RowVersions};
use super::packed_rows::{JoinedBytes, PackedRow, PackedRows, RowPacker, SplitBytes};
use crate::ids::{Key, KeyVersion};

/// A chunk of a response ends at this size, which leaves room for writes before the cache must split it.
const CHUNK_ROWS: usize = 192;
const CHUNK_BYTES: usize = 48 << 10;

/// The rows of a contiguous key range.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowChunk {
    pub(crate) packed: PackedRows,
    /// The rows that are deleted, large or have several versions, in key order. If a key is packed too, these
    /// versions are the newer ones.
    pub(crate) unpacked: Vec<RowVersions>,
}

/// A row of a chunk. At least one of its parts exists.
#[derive(Clone, Copy)]
pub(crate) struct ChunkRow<'a> {
    pub(crate) unpacked: Option<&'a RowVersions>,
    pub(crate) packed: Option<PackedRow<'a>>,
}

impl<'a> ChunkRow<'a> {
    pub(crate) fn key(&self) -> SplitBytes<'a> {
        let whole = || SplitBytes(&[], self.unpacked.map_or(&[], |row| &row.key));
        self.packed.map_or_else(whole, |row| row.key)
    }

    pub(crate) fn joined_key(&self, joined: &mut JoinedBytes) -> Key {
        self.unpacked.map_or_else(|| joined.join(self.key()), |row| row.key.clone())
    }

    /// Returns the newest version that `is_visible` accepts.
    #[inline]
    pub(crate) fn find_version(
        &self,
        is_visible: impl Fn(KeyVersion) -> bool,
        joined: &mut JoinedBytes,
    ) -> Option<RowVersion> {
        match self.unpacked.and_then(|row| row.versions.iter().find(|version| is_visible(version.ver))) {
            Some(version) => Some(version.clone()),
            None => Some(self.packed.as_ref().filter(|row| is_visible(row.ver))?.version(joined)),
        }
    }

    /// Returns all versions. They do not keep the chunk's buffer alive.
    pub(crate) fn to_versions(self) -> RowVersions {
        let packed = || RowVersions { key: self.key().to_bytes(), versions: Default::default() };
        let mut row = self.unpacked.map_or_else(packed, Clone::clone);
        row.versions
            .extend(self.packed.map(|row| RowVersion { ver: row.ver, value: Some(row.value.to_bytes()) }));
        row
    }
}

/// Iterates over some of a chunk's rows in key order.
pub(crate) struct ChunkRows<'a> {
    chunk: &'a RowChunk,
    packed: Range<usize>,
    unpacked: &'a [RowVersions],
}

impl ChunkRows<'_> {
    /// Counts the rows without visiting each.
    pub(crate) fn len(&self) -> usize {
        self.packed.len()
            + self.unpacked.iter().filter(|row| self.chunk.packed.find(&row.key).is_none()).count()
    }
}

/// Returns the row that comes first, where `Less` is the order in which a packed key comes first.
#[inline]
fn earlier<'a>(
    packed: Option<PackedRow<'a>>,
    unpacked: Option<&'a RowVersions>,
    order: impl Fn(Ordering) -> Ordering,
) -> Option<ChunkRow<'a>> {
    let order = match (&packed, unpacked) {
        (None, None) => return None,
        (Some(packed), Some(unpacked)) => order(packed.key.compare(&unpacked.key)),
        _ => Ordering::Equal,
    };
    Some(ChunkRow { packed: packed.filter(|_| order.is_le()), unpacked: unpacked.filter(|_| order.is_ge()) })
}

impl<'a> Iterator for ChunkRows<'a> {
    type Item = ChunkRow<'a>;
    #[inline]
    fn next(&mut self) -> Option<ChunkRow<'a>> {
        let packed = self.packed.clone().next().map(|index| self.chunk.packed.row(index));
        let row = earlier(packed, self.unpacked.first(), |order| order)?;
        self.packed.start += usize::from(row.packed.is_some());
        self.unpacked = &self.unpacked[usize::from(row.unpacked.is_some())..];
        Some(row)
    }
}

impl DoubleEndedIterator for ChunkRows<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let packed = self.packed.clone().next_back().map(|index| self.chunk.packed.row(index));
        let row = earlier(packed, self.unpacked.last(), Ordering::reverse)?;
        self.packed.end -= usize::from(row.packed.is_some());
        self.unpacked = &self.unpacked[..self.unpacked.len() - usize::from(row.unpacked.is_some())];
        Some(row)
    }
}

impl RowChunk {
    /// Returns the rows from `start` up to the exclusive `end`. `None` is unbounded.
    pub(crate) fn range(&self, start: Option<&[u8]>, end: Option<&[u8]>) -> ChunkRows<'_> {
        let position = |key: &[u8]| {
            (self.packed.lower_bound(key), self.unpacked.partition_point(|row| &row.key[..] < key))
        };
        let to = end.map_or((self.packed.len(), self.unpacked.len()), position);
        let from = start.map_or((0, 0), position);
        ChunkRows {
            chunk: self,
            packed: from.0.min(to.0)..to.0,
            unpacked: &self.unpacked[from.1.min(to.1)..to.1],
        }
    }

    pub(crate) fn iter(&self) -> ChunkRows<'_> {
        self.range(None, None)
    }

    pub(crate) fn find(&self, key: &[u8]) -> ChunkRow<'_> {
        let unpacked = self.unpacked.binary_search_by(|row| row.key[..].cmp(key)).ok();
        ChunkRow { unpacked: unpacked.map(|index| &self.unpacked[index]), packed: self.packed.find(key) }
    }

    /// Copies all keys and values, so that they do not keep a network frame alive.
    fn detach(&mut self) {
        self.packed.detach();
        for row in &mut self.unpacked {
            let values = row.versions.iter_mut().filter_map(|version| version.value.as_mut());
            values.chain([&mut row.key]).for_each(|bytes| *bytes = Bytes::copy_from_slice(bytes));
        }
    }
}

/// Builds a chunk from rows that are added in key order.
#[derive(Default)]
pub(crate) struct ChunkBuilder {
    packer: RowPacker,
    unpacked: Vec<RowVersions>,
    unpacked_bytes: usize,
    /// Buffers for the key and the value of a packed row.
    buffers: [Vec<u8>; 2],
}

impl ChunkBuilder {
    pub(crate) fn push(&mut self, row: RowVersions) {
        if let [RowVersion { ver, value: Some(value) }] = &row.versions[..]
            && self.packer.push(&row.key, *ver, value)
        {
            return;
        }
        let values = row.versions.iter().filter_map(|version| version.value.as_ref());
        self.unpacked_bytes +=
            size_of::<RowVersions>() + row.key.len() + values.map(Bytes::len).sum::<usize>();
        self.unpacked.push(row);
    }

    /// Adds rows of another chunk. `edit` may remove some or all versions of a row that is deleted or has several.
    pub(crate) fn extend(&mut self, mut rows: ChunkRows<'_>, edit: impl Fn(&mut RowVersions)) {
        while let Some(row) = rows.next() {
            self.copy(row, &edit);
            let next_unpacked = rows.unpacked.first().map(|row| &row.key);
            rows.packed.start +=
                self.packer.extend_unchanged(&rows.chunk.packed, rows.packed.clone(), next_unpacked);
        }
    }

    fn copy(&mut self, row: ChunkRow<'_>, edit: impl FnOnce(&mut RowVersions)) {
        row.packed.iter().for_each(|packed| self.packer.keep_base_of(packed));
        if let ChunkRow { unpacked: Some(RowVersions { key, versions }), packed: None } = row
            && let [RowVersion { ver, value: Some(value) }] = &versions[..]
            && self.packer.push(key, *ver, value)
        {
            return;
        }
        if let ChunkRow { unpacked: None, packed: Some(packed @ PackedRow { key, ver, value, .. }) } = row {
            if self.packer.push_unchanged(&packed) {
                return;
            }
            let [key_buffer, value_buffer] = &mut self.buffers;
            key.copy_to(key_buffer);
            if !value.0.is_empty() {
                value.copy_to(value_buffer);
            }
            if self.packer.push(key_buffer, ver, if value.0.is_empty() { value.1 } else { value_buffer }) {
                return;
            }
        }
        let mut row = row.to_versions();
        edit(&mut row);
        if !row.versions.is_empty() {
            self.push(row);
        }
    }

    pub(crate) fn finish(&mut self) -> RowChunk {
        let mut unpacked = std::mem::take(&mut self.unpacked);
        unpacked.shrink_to_fit();
        self.unpacked_bytes = 0;
        RowChunk { packed: self.packer.finish(), unpacked }
    }
}

/// The rows of a [`super::RowBlock`], in key order.
#[derive(Clone, Debug, Default)]
pub struct BlockRows {
    /// None of them is empty.
    pub(crate) chunks: Vec<RowChunk>,
}

impl BlockRows {
    pub fn to_vec(&self) -> Vec<RowVersions> {
        self.rows().map(ChunkRow::to_versions).collect()
    }

    pub(crate) fn rows(&self) -> impl DoubleEndedIterator<Item = ChunkRow<'_>> {
        self.chunks.iter().flat_map(RowChunk::iter)
    }

    /// Copies the rows out of the network frame that delivered them. Call this before the cache is locked.
    pub fn detach(&mut self) {
        self.chunks.iter_mut().for_each(RowChunk::detach);
    }
}

impl PartialEq for BlockRows {
    fn eq(&self, other: &BlockRows) -> bool {
        self.to_vec() == other.to_vec()
    }
}
impl Eq for BlockRows {}

impl FromIterator<RowVersions> for BlockRows {
    fn from_iter<I: IntoIterator<Item = RowVersions>>(rows: I) -> BlockRows {
        let mut builder = BlockRowsBuilder::default();
        rows.into_iter().for_each(|row| builder.push(row));
        builder.finish()
    }
}

/// Builds the rows of a block, which are added in key order.
#[derive(Default)]
pub struct BlockRowsBuilder {
    rows: BlockRows,
    chunk: ChunkBuilder,
}

impl BlockRowsBuilder {
    pub fn push(&mut self, row: RowVersions) {
        self.chunk.push(row);
        self.end_chunk_at(CHUNK_ROWS);
    }

    /// Adds a row that has one version.
    pub fn push_version(&mut self, key: &[u8], ver: KeyVersion, value: &[u8]) {
        if !self.chunk.packer.push(key, ver, value) {
            let version = RowVersion { ver, value: Some(Bytes::copy_from_slice(value)) };
            self.chunk.push(RowVersions { key: Bytes::copy_from_slice(key), versions: [version].into() });
        }
        self.end_chunk_at(CHUNK_ROWS);
    }

    fn end_chunk_at(&mut self, rows: usize) {
        let ChunkBuilder { packer, unpacked, unpacked_bytes, .. } = &self.chunk;
        if packer.len() + unpacked.len() >= rows || packer.bytes() + unpacked_bytes >= CHUNK_BYTES {
            self.rows.chunks.push(self.chunk.finish());
        }
    }

    pub fn finish(mut self) -> BlockRows {
        self.end_chunk_at(1);
        self.rows
    }
}

/// Returns whether the keys ascend, and each row has versions, newest first.
fn are_ordered(rows: &[RowVersions]) -> bool {
    let has_chain = |row: &RowVersions| {
        !row.versions.is_empty() && row.versions.is_sorted_by(|a, b| a.ver.height > b.ver.height)
    };
    rows.is_sorted_by(|a, b| a.key < b.key) && rows.iter().all(has_chain)
}

const OUT_OF_ORDER: DecodeError = DecodeError::Range { what: "the order of a block's rows" };

impl Wire for RowChunk {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.packed.put(out);
        self.unpacked.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let RowChunk { packed, unpacked } = RowChunk { packed: Wire::get(from)?, unpacked: Wire::get(from)? };
        let is_valid = packed.len() + unpacked.len() > 0
            && are_ordered(&unpacked)
            && unpacked.iter().all(|row| packed.find(&row.key).is_none());
        if is_valid { Ok(RowChunk { packed, unpacked }) } else { Err(OUT_OF_ORDER) }
    }
}

impl Wire for BlockRows {
    fn put(&self, out: &mut WireWriter<'_>) {
        self.chunks.put(out);
    }
    fn get(from: &mut WireReader) -> Result<Self, DecodeError> {
        let chunks: Vec<RowChunk> = Wire::get(from)?;
        let precedes = |a: &RowChunk, b: &RowChunk| {
            let ends = a.iter().next_back().zip(b.iter().next());
            ends.is_some_and(|(last, first)| last.key().compare(&first.key().to_bytes()).is_lt())
        };
        if chunks.is_sorted_by(precedes) { Ok(BlockRows { chunks }) } else { Err(OUT_OF_ORDER) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::ids::{Epoch, Height, Seq, TxnId, WriterSlot};
    use crate::wire::{WIRE_OLDEST, WIRE_VERSION, decode_live_version};

    fn version() -> impl Strategy<Value = RowVersion> {
        let number = || prop_oneof![0u64..300, 1u64 << 41..1 << 62];
        let size = prop_oneof![40 => 0usize..80, 4 => 200usize..2_000, 1 => Just(20_000)];
        let value = proptest::option::weighted(0.9, (size, 0u8..2).prop_map(|(size, byte)| vec![byte; size]));
        (number(), 0u16..16, number(), number(), value).prop_map(|(height, slot, epoch, seq, value)| {
            let txn = TxnId { writer_slot: WriterSlot(slot), epoch: Epoch(epoch), seq: Seq(seq) };
            RowVersion { ver: KeyVersion { height: Height(height), txn }, value: value.map(Bytes::from) }
        })
    }

    fn rows() -> impl Strategy<Value = Vec<RowVersions>> {
        let versions = prop_oneof![9 => Just(1), 1 => Just(3)]
            .prop_flat_map(|count| proptest::collection::vec(version(), count));
        proptest::collection::btree_map(proptest::collection::vec(0u8..3, 0..9), versions, 0..300).prop_map(
            |rows| {
                let row = |(key, versions): (Vec<u8>, Vec<RowVersion>)| {
                    let by_height: BTreeMap<_, _> =
                        versions.into_iter().map(|it| (it.ver.height, it)).collect();
                    RowVersions { key: key.into(), versions: by_height.into_values().rev().collect() }
                };
                rows.into_iter().map(row).collect()
            },
        )
    }

    fn decode(bytes: Bytes, version: u8) -> Result<BlockRows, DecodeError> {
        BlockRows::get(&mut WireReader::with_version(bytes, version))
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]
        #[test]
        fn rows_survive_packing_and_every_wire_version(rows in rows()) {
            let block: BlockRows = rows.iter().cloned().collect();
            for version in WIRE_OLDEST..=WIRE_VERSION {
                let received = decode(block.encode_for_version(version), version);
                prop_assert_eq!(received.map(|block| block.to_vec()), Ok(rows.clone()));
            }
            let backward: Vec<_> = block.rows().rev().map(ChunkRow::to_versions).collect();
            prop_assert!(backward.iter().rev().eq(&rows));
            for version in rows.iter().flat_map(|row| &row.versions) {
                let live = version.value.as_ref().map(|value| (version.ver, &value[..]));
                let encoded = version.to_bytes();
                prop_assert_eq!(decode_live_version(&encoded), live);
            }
        }

        #[test]
        fn chunk_finds_every_key_and_is_copied_from_any_of_them(
            rows in rows(),
            bounds in proptest::collection::vec(proptest::collection::vec(0u8..3, 0..10), 8),
        ) {
            for chunk in rows.into_iter().collect::<BlockRows>().chunks {
                let rows: Vec<RowVersions> = chunk.iter().map(ChunkRow::to_versions).collect();
                prop_assert!(rows.iter().all(|row| chunk.find(&row.key).to_versions() == *row));
                for start in bounds.iter().map(|start| &start[..]).chain([&[][..]]) {
                    let mut builder = ChunkBuilder::default();
                    builder.extend(chunk.range(Some(start), None), |_| {});
                    let copy: Vec<RowVersions> = builder.finish().iter().map(ChunkRow::to_versions).collect();
                    prop_assert!(copy.iter().eq(rows.iter().filter(|row| &row.key[..] >= start)));
                }
            }
        }

        #[test]
        fn damaged_block_is_refused_or_stays_sorted(rows in rows(), damage: [(prop::sample::Index, u8); 8]) {
            let encoded = rows.into_iter().collect::<BlockRows>().encode_for_version(WIRE_VERSION);
            for (position, byte) in damage {
                let mut bytes = encoded.to_vec();
                *position.get_mut(&mut bytes) = byte;
                if let Ok(block) = decode(bytes.into(), WIRE_VERSION) {
                    prop_assert!(are_ordered(&block.to_vec()));
                }
            }
        }
    }

    #[test]
    fn unsorted_rows_and_rows_without_versions_are_refused() {
        let version = RowVersion { ver: KeyVersion::default(), value: Some(Bytes::new()) };
        let row = |key: &'static str| RowVersions { key: key.into(), versions: [version.clone()].into() };
        let empty = RowVersions { versions: Default::default(), ..row("c") };
        for rows in [vec![row("b"), row("a")], vec![row("a"), row("a")], vec![row("a"), empty]] {
            let block: BlockRows = rows.into_iter().collect();
            for version in [WIRE_OLDEST, WIRE_VERSION] {
                assert!(decode(block.encode_for_version(version), version).is_err(), "{block:?}");
            }
        }
    }
}
