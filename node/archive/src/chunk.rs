//! A chunk: a piece of the decided history with its marks, as bytes that only grow.
//!
//! ```text
//! chunk   frame*, then the length of the last frame, u32, if the chunk is complete
//! frame   length u32 and crc32c u32 of what follows; a tag; the head (first), items, a mark, or the summary (last)
//! ```
//! Numbers are little-endian; what is in the frames has the layout of all that is stored ([`node_core::wire`]). Whatever ends
//! in the middle of a frame ends before it.

use bytes::{BufMut, Bytes, BytesMut};
use node_core::ids::{RecordId, RunId, Vector};
use node_core::wire::{DecodeError, FeedItem, Reader, Wire, Writer};

use crate::Moment;

/// The newest format, which this build writes.
pub const FORMAT: u64 = 1;

const FRAME_HEAD_BYTES: usize = 8;
const TAIL_BYTES: usize = 4;
const HEAD: u8 = 1;
const ITEMS: u8 = 2;
const MARK: u8 = 3;
const SUMMARY: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    #[error(
        "it has the format {found}, and this version reads formats up to {FORMAT}: use that version or a newer one"
    )]
    Newer { found: u64 },
    #[error("it is damaged")]
    Damaged,
    #[error("it is damaged: {0}")]
    Unreadable(#[from] DecodeError),
}

/// Everything that had been acknowledged at a moment is up to the vector, and nothing that began after the answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// When it was asked for.
    pub asked: Moment,
    /// When the answer came.
    pub answered: Moment,
    pub at: Vector,
}

impl Mark {
    /// What is to be applied of these on the way to it.
    pub fn of(&self, mut items: Vec<FeedItem>) -> Vec<FeedItem> {
        items.retain_mut(|item| match item {
            FeedItem::Commit(txn) => self.at.sees(txn.id),
            FeedItem::Advance { seat, to } => {
                *to = self.at.get(*seat).min(*to);
                true
            }
        });
        items
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// In an order in which they can be applied.
    Items(Vec<FeedItem>),
    Mark(Mark),
}

/// What a chunk covers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Whoever has everything up to here can go on with it,
    pub from: Vector,
    /// and then has everything up to there.
    pub to: Vector,
    pub first: Option<Mark>,
    pub last: Option<Mark>,
    /// What large transactions wrote, outside the chunk.
    pub records: Vec<RecordId>,
    pub bytes: u64,
}

fn put_mark(mark: &Mark, out: &mut Writer<'_>) {
    (mark.asked.0, mark.answered.0, mark.at.clone()).put(out);
}

fn get_mark(from: &mut Reader) -> Result<Mark, DecodeError> {
    let (asked, answered, at): (u64, u64, Vector) = Wire::get(from)?;
    Ok(Mark { asked: Moment(asked), answered: Moment(answered), at })
}

impl Summary {
    fn put(&self, out: &mut Writer<'_>) {
        (self.from.clone(), self.to.clone(), self.bytes).put(out);
        for mark in [&self.first, &self.last] {
            mark.is_some().put(out);
            mark.iter().for_each(|mark| put_mark(mark, out));
        }
        let records: Vec<(RunId, u64)> = self.records.iter().map(|id| (id.run, id.number)).collect();
        records.put(out);
    }
    fn get(from: &mut Reader) -> Result<Summary, DecodeError> {
        let (begin, to, bytes) = Wire::get(from)?;
        let mut mark = || if bool::get(from)? { get_mark(from).map(Some) } else { Ok(None) };
        let (first, last) = (mark()?, mark()?);
        let records: Vec<(RunId, u64)> = Wire::get(from)?;
        let records = records.into_iter().map(|(run, number)| RecordId { run, number }).collect();
        Ok(Summary { from: begin, to, first, last, records, bytes })
    }
    fn count(&mut self, entry: &Entry) {
        match entry {
            Entry::Mark(mark) => {
                self.first.get_or_insert_with(|| mark.clone());
                self.last = Some(mark.clone());
            }
            Entry::Items(items) => {
                for item in items {
                    let (seat, to) = item.reaches();
                    self.to.advance(seat, to);
                    if let FeedItem::Commit(txn) = item {
                        self.records.extend(txn.bulk.as_ref().map(|bulk| bulk.record));
                    }
                }
            }
        }
    }
    /// Of a complete chunk, from its end.
    pub fn of_end(end: &[u8]) -> Result<Summary, ChunkError> {
        let (rest, length) = end.split_last_chunk::<TAIL_BYTES>().ok_or(ChunkError::Damaged)?;
        let start =
            rest.len().checked_sub(u32::from_le_bytes(*length) as usize).ok_or(ChunkError::Damaged)?;
        let (tag, payload) = next(&mut Bytes::copy_from_slice(&rest[start..])).ok_or(ChunkError::Damaged)?;
        match tag {
            SUMMARY => Ok(Summary::get(&mut Reader::new(payload))?),
            _ => Err(ChunkError::Damaged),
        }
    }
}

/// A frame with what `put` writes.
fn frame(tag: u8, put: impl FnOnce(&mut Writer<'_>)) -> Bytes {
    let mut out = BytesMut::zeroed(FRAME_HEAD_BYTES);
    out.put_u8(tag);
    put(&mut Writer::new(&mut out));
    let (head, payload) = out.split_at_mut(FRAME_HEAD_BYTES);
    let length = u32::try_from(payload.len()).expect("messages are shorter");
    head[..4].copy_from_slice(&length.to_le_bytes());
    head[4..].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
    out.freeze()
}

/// The next frame, if all of it is there and as it was written.
fn next(bytes: &mut Bytes) -> Option<(u8, Bytes)> {
    let length = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let checksum = u32::from_le_bytes(bytes.get(4..FRAME_HEAD_BYTES)?.try_into().ok()?);
    let end = FRAME_HEAD_BYTES.checked_add(length)?;
    let payload = bytes.get(FRAME_HEAD_BYTES..end)?;
    let tag = *payload.first()?;
    (crc32c::crc32c(payload) == checksum).then(|| (tag, bytes.split_to(end).slice(FRAME_HEAD_BYTES + 1..)))
}

/// A chunk in the making. All bytes that it gives are its content, one after the other.
#[derive(Clone, Debug)]
pub struct Chunk {
    summary: Summary,
}

impl Chunk {
    pub fn begin(from: Vector) -> (Chunk, Bytes) {
        let bytes = frame(HEAD, |out| (FORMAT, from.clone()).put(out));
        let summary = Summary { to: from.clone(), from, bytes: bytes.len() as u64, ..Summary::default() };
        (Chunk { summary }, bytes)
    }
    pub fn put(&mut self, entry: &Entry) -> Bytes {
        self.summary.count(entry);
        let bytes = match entry {
            Entry::Items(items) => frame(ITEMS, |out| items.put(out)),
            Entry::Mark(mark) => frame(MARK, |out| put_mark(mark, out)),
        };
        self.summary.bytes += bytes.len() as u64;
        bytes
    }
    pub fn summary(&self) -> &Summary {
        &self.summary
    }
    /// It is complete with this.
    pub fn end(self) -> Bytes {
        let last = frame(SUMMARY, |out| self.summary.put(out));
        let mut bytes = BytesMut::from(&last[..]);
        bytes.put_u32_le(u32::try_from(last.len()).expect("it is short"));
        bytes.freeze()
    }
}

/// Why reading a chunk stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The summary was reached, and it agrees with the entries.
    Complete,
    /// The bytes ran out: the chunk is still being written, or it was truncated.
    Open,
    /// A checksum is wrong, or the summary disagrees with the entries.
    Damaged,
}

/// What a chunk holds.
#[derive(Clone, Debug)]
pub struct Content {
    pub entries: Vec<Entry>,
    /// Where one that is not complete goes on.
    pub chunk: Chunk,
    pub end: End,
}

impl Content {
    /// Reads a chunk up to the first frame that is incomplete or damaged. The caller must decide by `end` whether that is enough.
    pub fn read(mut bytes: Bytes) -> Result<Content, ChunkError> {
        let (HEAD, head) = next(&mut bytes).ok_or(ChunkError::Damaged)? else {
            return Err(ChunkError::Damaged);
        };
        let mut head = Reader::new(head);
        match u64::get(&mut head)? {
            found @ FORMAT.. if found > FORMAT => return Err(ChunkError::Newer { found }),
            _ => {}
        }
        let (mut chunk, _) = Chunk::begin(Wire::get(&mut head)?);
        let mut entries = Vec::new();
        while let Some((tag, payload)) = next(&mut bytes) {
            let length = (FRAME_HEAD_BYTES + 1 + payload.len()) as u64;
            let mut payload = Reader::new(payload);
            let entry = match tag {
                ITEMS => Entry::Items(Wire::get(&mut payload)?),
                MARK => Entry::Mark(get_mark(&mut payload)?),
                SUMMARY => {
                    let agrees = Summary::get(&mut payload)? == chunk.summary;
                    let tail = (length as u32).to_le_bytes();
                    let end = match agrees && tail.starts_with(&bytes) {
                        true if bytes.len() == TAIL_BYTES => End::Complete,
                        true => End::Open,
                        false => End::Damaged,
                    };
                    return Ok(Content { entries, chunk, end });
                }
                _ => return Err(ChunkError::Damaged),
            };
            chunk.summary.count(&entry);
            chunk.summary.bytes += length;
            entries.push(entry);
        }
        let length = bytes.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
        let whole_frame = length.is_some_and(|length| length.saturating_add(FRAME_HEAD_BYTES) <= bytes.len());
        Ok(Content { entries, chunk, end: if whole_frame { End::Damaged } else { End::Open } })
    }
}
