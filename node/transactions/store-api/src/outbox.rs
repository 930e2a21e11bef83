//! The rows with which a transaction commits its events.

use bytes::{Buf, BufMut, Bytes, TryGetError};
use node_binlog::{LogFile, TransactionHeader};
use node_core::ids::VersionVector;
use node_sql_types::error::SqlResult;

use crate::keys::prefix_range;
use crate::log_rows::{Index, corrupt_row};
use crate::row_store::{Key, KeyRange};

/// The limit for the events of one transaction. Positions have 32 bits, and a file has up to 1 GiB before its last
/// transaction.
pub const JOURNAL_BYTES_MAX: usize = 2 << 30;
/// Events that are larger after compression are stored in chunks. That costs a row, but sequencing does not copy it.
const INLINE_BYTES_MAX: usize = 640;
pub const CHUNK_BYTES: usize = 128 << 10;
/// Precedes the name of a prepared XA transaction that has events. The value is its [`TransactionHeader`]. Releases that
/// would commit such a transaction unlogged do not look here.
pub const LOGGED_NAMES_PREFIX: [u8; 6] = [0xff, 0xff, 0xff, 0xfe, 0, 3];

/// Returns the keys with [`LOGGED_NAMES_PREFIX`].
pub fn prepared_headers_range() -> KeyRange {
    prefix_range(LOGGED_NAMES_PREFIX.to_vec())
}

/// Identifies an entry, and sorts it after all entries that its transaction depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The result of [`rank`] for what the instance had applied, and for the dependencies of those commits.
    pub rank: (u64, u64),
    /// A random ID of the process.
    pub process: u64,
    /// Counts the process's entries.
    pub counter: u64,
}

/// Maps version vectors to a total order in which a vector follows all that it covers.
pub fn rank(applied: &VersionVector) -> (u64, u64) {
    applied
        .iter()
        .fold((0, 0), |(epochs, seqs), (_, position)| (epochs + position.epoch.0, seqs + position.seq.0))
}

/// Returns the rows of an entry. All commits of the process with a counter below `floor` must have returned.
pub fn rows(stamp: Stamp, floor: u64, header: TransactionHeader, events: &[u8]) -> Vec<(Key, Bytes)> {
    let mut chunks: Vec<Bytes> = events.chunks(CHUNK_BYTES).map(compress).collect();
    let (process, counter, count) = (stamp.process, stamp.counter, chunks.len() as u32);
    let inline = chunks.pop_if(|chunk| count == 1 && chunk.len() <= INLINE_BYTES_MAX);
    let mut value = Vec::with_capacity(64 + inline.as_ref().map_or(0, Bytes::len));
    let body = inline.map_or(Body::Chunks { process, counter, count }, Body::Inline);
    let record = Record { header, body };
    [stamp.rank.0, stamp.rank.1, floor].into_iter().for_each(|number| value.put_u64(number));
    record.encode(&mut value);
    let chunks = record.chunk_keys().into_iter().zip(chunks);
    chunks.chain([(Index::Outbox.key(&[process, counter]), value.into())]).collect()
}

/// Every storage node and instance copies each byte, and the two images of an updated row are mostly equal.
fn compress(events: &[u8]) -> Bytes {
    lz4_flex::block::compress_prepend_size(events).into_boxed_slice().into()
}

/// Returns the events of a chunk or an inline body.
pub fn decompress(stored: &[u8]) -> SqlResult<Vec<u8>> {
    let (size, block) = lz4_flex::block::uncompressed_size(stored).map_err(corrupt_row)?;
    lz4_flex::block::decompress(block, size.min(CHUNK_BYTES)).map_err(corrupt_row)
}

pub struct Entry {
    pub key: Key,
    pub stamp: Stamp,
    pub floor: u64,
    pub record: Record,
}

impl Entry {
    pub fn decode((key, mut value): (Key, Bytes)) -> Result<Self, TryGetError> {
        let mut id = &key[key.len().saturating_sub(16)..];
        let rank = (value.try_get_u64()?, value.try_get_u64()?);
        let stamp = Stamp { rank, process: id.try_get_u64()?, counter: id.try_get_u64()? };
        Ok(Self { key, stamp, floor: value.try_get_u64()?, record: Record::decode(&mut value)? })
    }
}

/// Returns a row of the outbox without its transaction's events.
pub fn without_events(key: Key, value: Bytes) -> SqlResult<Bytes> {
    let Entry { stamp, floor, record, .. } = Entry::decode((key, value)).map_err(corrupt_row)?;
    Ok(rows(stamp, floor, record.header, &[]).pop().map(|(_, value)| value).unwrap_or_default())
}

/// A transaction in the outbox or in a page.
pub struct Record {
    pub header: TransactionHeader,
    pub body: Body,
}

pub enum Body {
    Inline(Bytes),
    Chunks { process: u64, counter: u64, count: u32 },
}

impl Record {
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.header.encode(out);
        match &self.body {
            Body::Inline(events) => {
                out.put_u16(events.len() as u16);
                out.extend_from_slice(events);
            }
            Body::Chunks { process, counter, count } => {
                out.put_u16(0);
                out.put_u64(*process);
                out.put_u64(*counter);
                out.put_u32(*count);
            }
        }
    }

    fn decode(bytes: &mut Bytes) -> Result<Self, TryGetError> {
        let header = TransactionHeader::decode(bytes)?;
        let body = match usize::from(bytes.try_get_u16()?) {
            0 => Body::Chunks {
                process: bytes.try_get_u64()?,
                counter: bytes.try_get_u64()?,
                count: bytes.try_get_u32()?,
            },
            requested if requested > bytes.len() => {
                return Err(TryGetError { requested, available: bytes.len() });
            }
            length => Body::Inline(bytes.split_to(length)),
        };
        Ok(Self { header, body })
    }

    pub fn chunk_keys(&self) -> Vec<Key> {
        let Body::Chunks { process, counter, count } = self.body else { return Vec::new() };
        (0..count).map(|number| Index::Chunks.key(&[process, counter, number.into()])).collect()
    }
}

/// Consecutive transactions of a file. The key has the file's number and the position after them.
pub struct Page {
    pub start: u64,
    /// The number of earlier transactions in the file.
    pub first_index: u64,
    /// How many of those have another server's GTID.
    pub replicated_before: u64,
    pub records: Vec<Record>,
}

impl Page {
    /// Set in the stored `first_index` if `replicated_before` follows it.
    const HAS_REPLICATED: u64 = 1 << 63;

    /// Returns the bytes that precede the records of a file's next page.
    pub fn header(file: &LogFile) -> Vec<u8> {
        let mut out = file.end_of_transactions().to_be_bytes().to_vec();
        if file.replicated_transactions == 0 {
            out.put_u64(file.transactions);
        } else {
            out.put_u64(file.transactions | Self::HAS_REPLICATED);
            out.put_u64(file.replicated_transactions);
        }
        out
    }

    pub fn decode(mut value: Bytes) -> Result<Self, TryGetError> {
        let (start, index) = (value.try_get_u64()?, value.try_get_u64()?);
        let replicated_before = if index & Self::HAS_REPLICATED == 0 { 0 } else { value.try_get_u64()? };
        let first_index = index & !Self::HAS_REPLICATED;
        let mut page = Self { start, first_index, replicated_before, records: Vec::new() };
        while !value.is_empty() {
            page.records.push(Record::decode(&mut value)?);
        }
        Ok(page)
    }
}
