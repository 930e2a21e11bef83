//! Encoding and decoding of chunks: append-only files that hold a part of the change log and its time index
//! entries.
//!
//! ```text
//! chunk   frame*, then the length of the last frame, u32, if the chunk is complete
//! frame   length u32 and crc32c u32 of what follows; a tag; the head (first), items, a mark, or the summary (last)
//! ```
//! Numbers are little-endian, and frame payloads use the encoding of [`node_core::wire`]. A chunk that is
//! truncated inside a frame is read up to the previous frame.

use bytes::{BufMut, Bytes, BytesMut};
use node_core::ids::{BulkPayloadId, Incarnation, VersionVector};
use node_core::wire::{ChangeFeedItem, DecodeError, Wire, WireReader, WireWriter};

use crate::RestorePoint;

/// The newest chunk format version. This build writes it.
pub const CHUNK_FORMAT: u64 = 1;

const FRAME_HEADER_BYTES: usize = 8;
const TRAILER_BYTES: usize = 4;
const TAG_HEADER: u8 = 1;
const TAG_ITEMS: u8 = 2;
const TAG_TIME_INDEX: u8 = 3;
const TAG_SUMMARY: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    #[error(
        "the archived change log file has format version {found}, but this build supports versions up to {CHUNK_FORMAT}: use the release that wrote it or a newer one"
    )]
    NewerFormat { found: u64 },
    #[error("the archived change log file is damaged")]
    Damaged,
    #[error("the archived change log file is damaged: {0}")]
    Unreadable(#[from] DecodeError),
}

/// Maps a point in time to a position in the change log (a version vector), which the archiver requests from
/// a storage node. The position includes every transaction acknowledged before that request was sent, and
/// none that began after the response arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeIndexEntry {
    /// When the archiver requested the version vector from a storage node.
    pub requested_at: RestorePoint,
    /// When the storage node's response arrived.
    pub responded_at: RestorePoint,
    pub at: VersionVector,
}

impl TimeIndexEntry {
    /// Returns the change log items that must be applied to restore this entry's point in time, and drops the
    /// later ones.
    pub fn filter_items(&self, mut items: Vec<ChangeFeedItem>) -> Vec<ChangeFeedItem> {
        items.retain_mut(|item| match item {
            ChangeFeedItem::Commit(txn) => self.at.sees(txn.id),
            ChangeFeedItem::Advance { writer_slot, to } => {
                *to = self.at.get(*writer_slot).min(*to);
                true
            }
        });
        items
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChunkEntry {
    /// Committed transactions and writer position updates, in an order in which they can be applied.
    Items(Vec<ChangeFeedItem>),
    TimeIndexEntry(TimeIndexEntry),
}

/// The range of the change log that one archive file (chunk) contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChunkSummary {
    /// The change log position that a restore must have reached before it can replay this chunk file.
    pub from: VersionVector,
    /// The change log position that a restore reaches by replaying this chunk file.
    pub to: VersionVector,
    pub first: Option<TimeIndexEntry>,
    pub last: Option<TimeIndexEntry>,
    /// The IDs of the large transactions' data (bulk payloads) that this chunk file refers to. That data is
    /// stored in separate files.
    pub bulk_payloads: Vec<BulkPayloadId>,
    pub bytes: u64,
}

fn encode_time_entry(mark: &TimeIndexEntry, out: &mut WireWriter<'_>) {
    (mark.requested_at.0, mark.responded_at.0, mark.at.clone()).put(out);
}

fn decode_time_entry(from: &mut WireReader) -> Result<TimeIndexEntry, DecodeError> {
    let (requested_at, responded_at, at): (u64, u64, VersionVector) = Wire::get(from)?;
    Ok(TimeIndexEntry {
        requested_at: RestorePoint(requested_at),
        responded_at: RestorePoint(responded_at),
        at,
    })
}

impl ChunkSummary {
    fn encode(&self, out: &mut WireWriter<'_>) {
        (self.from.clone(), self.to.clone(), self.bytes).put(out);
        for mark in [&self.first, &self.last] {
            mark.is_some().put(out);
            mark.iter().for_each(|mark| encode_time_entry(mark, out));
        }
        let records: Vec<(Incarnation, u64)> =
            self.bulk_payloads.iter().map(|id| (id.incarnation, id.number)).collect();
        records.put(out);
    }
    fn decode(from: &mut WireReader) -> Result<ChunkSummary, DecodeError> {
        let (begin, to, bytes) = Wire::get(from)?;
        let mut mark = || if bool::get(from)? { decode_time_entry(from).map(Some) } else { Ok(None) };
        let (first, last) = (mark()?, mark()?);
        let records: Vec<(Incarnation, u64)> = Wire::get(from)?;
        let records =
            records.into_iter().map(|(run, number)| BulkPayloadId { incarnation: run, number }).collect();
        Ok(ChunkSummary { from: begin, to, first, last, bulk_payloads: records, bytes })
    }
    fn add_entry(&mut self, entry: &ChunkEntry) {
        match entry {
            ChunkEntry::TimeIndexEntry(mark) => {
                self.first.get_or_insert_with(|| mark.clone());
                self.last = Some(mark.clone());
            }
            ChunkEntry::Items(items) => {
                for item in items {
                    let (writer_slot, to) = item.end_position();
                    self.to.advance(writer_slot, to);
                    if let ChangeFeedItem::Commit(txn) = item {
                        self.bulk_payloads.extend(txn.bulk.as_ref().map(|bulk| bulk.record));
                    }
                }
            }
        }
    }
    /// Parses the summary from the last bytes of a complete change log file (chunk).
    pub fn from_trailer(end: &[u8]) -> Result<ChunkSummary, ChunkError> {
        let (rest, length) = end.split_last_chunk::<TRAILER_BYTES>().ok_or(ChunkError::Damaged)?;
        let start =
            rest.len().checked_sub(u32::from_le_bytes(*length) as usize).ok_or(ChunkError::Damaged)?;
        let (tag, payload) =
            next_frame(&mut Bytes::copy_from_slice(&rest[start..])).ok_or(ChunkError::Damaged)?;
        match tag {
            TAG_SUMMARY => Ok(ChunkSummary::decode(&mut WireReader::new(payload))?),
            _ => Err(ChunkError::Damaged),
        }
    }
}

/// Builds a frame whose payload is written by `put`.
fn encode_frame(tag: u8, put: impl FnOnce(&mut WireWriter<'_>)) -> Bytes {
    let mut out = BytesMut::zeroed(FRAME_HEADER_BYTES);
    out.put_u8(tag);
    put(&mut WireWriter::new(&mut out));
    let (head, payload) = out.split_at_mut(FRAME_HEADER_BYTES);
    let length = u32::try_from(payload.len()).expect("a frame is smaller than 4 GiB");
    head[..4].copy_from_slice(&length.to_le_bytes());
    head[4..].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
    out.freeze()
}

/// Takes the next frame's tag and payload from `bytes`. Returns `None` if the frame is incomplete or its
/// checksum is wrong.
fn next_frame(bytes: &mut Bytes) -> Option<(u8, Bytes)> {
    let length = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let checksum = u32::from_le_bytes(bytes.get(4..FRAME_HEADER_BYTES)?.try_into().ok()?);
    let end = FRAME_HEADER_BYTES.checked_add(length)?;
    let payload = bytes.get(FRAME_HEADER_BYTES..end)?;
    let tag = *payload.first()?;
    (crc32c::crc32c(payload) == checksum).then(|| (tag, bytes.split_to(end).slice(FRAME_HEADER_BYTES + 1..)))
}

/// Encodes a change log file (chunk) incrementally. The file is the concatenation of all bytes that the
/// methods return.
#[derive(Clone, Debug)]
pub struct ChunkEncoder {
    summary: ChunkSummary,
}

impl ChunkEncoder {
    pub fn start(from: VersionVector) -> (ChunkEncoder, Bytes) {
        let bytes = encode_frame(TAG_HEADER, |out| (CHUNK_FORMAT, from.clone()).put(out));
        let summary =
            ChunkSummary { to: from.clone(), from, bytes: bytes.len() as u64, ..ChunkSummary::default() };
        (ChunkEncoder { summary }, bytes)
    }
    pub fn append(&mut self, entry: &ChunkEntry) -> Bytes {
        self.summary.add_entry(entry);
        let bytes = match entry {
            ChunkEntry::Items(items) => encode_frame(TAG_ITEMS, |out| items.put(out)),
            ChunkEntry::TimeIndexEntry(mark) => {
                encode_frame(TAG_TIME_INDEX, |out| encode_time_entry(mark, out))
            }
        };
        self.summary.bytes += bytes.len() as u64;
        bytes
    }
    pub fn summary(&self) -> &ChunkSummary {
        &self.summary
    }
    /// Returns the last bytes of the chunk file: the summary frame and its length.
    pub fn finish(self) -> Bytes {
        let last = encode_frame(TAG_SUMMARY, |out| self.summary.encode(out));
        let mut bytes = BytesMut::from(&last[..]);
        bytes.put_u32_le(u32::try_from(last.len()).expect("a summary frame is smaller than 4 GiB"));
        bytes.freeze()
    }
}

/// Why reading a change log file (chunk) stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkReadStopReason {
    /// The summary at the end of the file was reached, and it agrees with the file's entries.
    Complete,
    /// The file ends before its summary: it is still being written, or it was truncated.
    Open,
    /// A checksum is wrong, or the summary disagrees with the entries.
    Damaged,
}

/// The decoded contents of a chunk file.
#[derive(Clone, Debug)]
pub struct ChunkContents {
    pub entries: Vec<ChunkEntry>,
    /// The encoder state after the last valid frame, for appending to an incomplete chunk.
    pub chunk: ChunkEncoder,
    pub end: ChunkReadStopReason,
}

impl ChunkContents {
    /// Reads a change log file (chunk) up to the first frame that is incomplete or damaged. The result's
    /// `end` field says why reading stopped, and the caller decides whether that is an error.
    pub fn read(mut bytes: Bytes) -> Result<ChunkContents, ChunkError> {
        let (TAG_HEADER, head) = next_frame(&mut bytes).ok_or(ChunkError::Damaged)? else {
            return Err(ChunkError::Damaged);
        };
        let mut head = WireReader::new(head);
        match u64::get(&mut head)? {
            found @ CHUNK_FORMAT.. if found > CHUNK_FORMAT => return Err(ChunkError::NewerFormat { found }),
            _ => {}
        }
        let (mut chunk, _) = ChunkEncoder::start(Wire::get(&mut head)?);
        let mut entries = Vec::new();
        while let Some((tag, payload)) = next_frame(&mut bytes) {
            let length = (FRAME_HEADER_BYTES + 1 + payload.len()) as u64;
            let mut payload = WireReader::new(payload);
            let entry = match tag {
                TAG_ITEMS => ChunkEntry::Items(Wire::get(&mut payload)?),
                TAG_TIME_INDEX => ChunkEntry::TimeIndexEntry(decode_time_entry(&mut payload)?),
                TAG_SUMMARY => {
                    let agrees = ChunkSummary::decode(&mut payload)? == chunk.summary;
                    let tail = (length as u32).to_le_bytes();
                    let end = match agrees && tail.starts_with(&bytes) {
                        true if bytes.len() == TRAILER_BYTES => ChunkReadStopReason::Complete,
                        true => ChunkReadStopReason::Open,
                        false => ChunkReadStopReason::Damaged,
                    };
                    return Ok(ChunkContents { entries, chunk, end });
                }
                _ => return Err(ChunkError::Damaged),
            };
            chunk.summary.add_entry(&entry);
            chunk.summary.bytes += length;
            entries.push(entry);
        }
        let length = bytes.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
        let is_frame_complete =
            length.is_some_and(|length| length.saturating_add(FRAME_HEADER_BYTES) <= bytes.len());
        Ok(ChunkContents {
            entries,
            chunk,
            end: if is_frame_complete { ChunkReadStopReason::Damaged } else { ChunkReadStopReason::Open },
        })
    }
}
