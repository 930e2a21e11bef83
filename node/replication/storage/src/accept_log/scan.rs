//! Recovery scan of the accept log: finds the end of the log and detects data lost before it.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::{
    ALIGN, AcceptLogError, BATCH_HEADER_BYTES, LOG_FORMAT, MAGIC, MAGIC_BYTES, SEGMENT_HEADER_BYTES, Segment,
    align, file_error,
};

#[derive(Default)]
pub(super) struct AcceptLogScan {
    pub(super) segments: VecDeque<Segment>,
    pub(super) spares: Vec<PathBuf>,
    /// Spare segment files that were being preallocated when the process exited. They may be shorter than a
    /// segment.
    pub(super) unfinished: Vec<PathBuf>,
    pub(super) next_sequence: u64,
}

pub(super) fn scan(dir: &Path, replay: &mut dyn FnMut(Bytes)) -> Result<AcceptLogScan, AcceptLogError> {
    let mut found = AcceptLogScan { next_sequence: 1, ..AcceptLogScan::default() };
    for (generation, path) in list_segments(dir, &mut found)? {
        let data = Bytes::from(std::fs::read(&path).map_err(file_error("read", &path))?);
        let (named, first_sequence) = match parse_segment_header(&data) {
            Some(SegmentHeader { format, .. }) if format > LOG_FORMAT => {
                return Err(AcceptLogError::NewerFormat { path, found: format });
            }
            Some(header) => (header.generation, header.first_sequence),
            None => return Err(AcceptLogError::Damaged { path, at: 0 }),
        };
        let follows = match found.segments.back() {
            // Earlier segments may have been dropped, so the oldest one may start at any sequence number.
            None => {
                found.next_sequence = first_sequence;
                true
            }
            Some(before) => generation == before.generation + 1 && first_sequence == found.next_sequence,
        };
        if named != generation || !follows {
            return Err(AcceptLogError::Damaged { path, at: 0 });
        }
        let end = replay_segment(&data, generation, &mut found.next_sequence, replay);
        if let Some(at) = find_later_batch(&data, end, generation, found.next_sequence) {
            tracing::error!(path = %path.display(), end, at, "the write-ahead log is corrupt: valid records follow damaged ones");
            return Err(AcceptLogError::Damaged { path, at: end as u64 });
        }
        let (bytes, end) = (data.len() as u64, end as u64);
        found.segments.push_back(Segment { generation, path, bytes, end, damaged: false });
    }
    Ok(found)
}

/// Returns the segment files by generation, and adds the spare files to `found`.
fn list_segments(dir: &Path, found: &mut AcceptLogScan) -> Result<BTreeMap<u64, PathBuf>, AcceptLogError> {
    let mut segments = BTreeMap::new();
    for entry in std::fs::read_dir(dir).map_err(file_error("list", dir))? {
        let path = entry.map_err(file_error("list", dir))?.path();
        let Some(name) = path.file_name().and_then(|name| name.to_str()) else { continue };
        let Some(name) = name.strip_suffix(".log") else { continue };
        if let Some(generation) =
            name.strip_prefix("accept-").and_then(|hex| u64::from_str_radix(hex, 16).ok())
        {
            segments.insert(generation, path);
        } else if name.starts_with("spare-") {
            match name.ends_with("-new") {
                true => found.unfinished.push(path),
                false => found.spares.push(path),
            }
        }
    }
    Ok(segments)
}

fn u32_at(data: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(data.get(at..at + 4)?.try_into().ok()?))
}

fn u64_at(data: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(data.get(at..at + 8)?.try_into().ok()?))
}

struct SegmentHeader {
    format: u32,
    generation: u64,
    first_sequence: u64,
}

/// Parses a segment header, or returns `None` if it is damaged. For a newer format version, only the `format`
/// field is meaningful.
fn parse_segment_header(data: &[u8]) -> Option<SegmentHeader> {
    let digits = data.get(..MAGIC_BYTES)?.strip_prefix(MAGIC)?;
    let format = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let intact =
        u32_at(data, 24)? == crc32c::crc32c(data.get(..24)?) && data.len() as u64 >= SEGMENT_HEADER_BYTES;
    intact.then_some(SegmentHeader {
        format,
        generation: u64_at(data, 8)?,
        first_sequence: u64_at(data, 16)?,
    })
}

/// Returns the sequence number and payload range of the batch at offset `at`, if a valid batch of this
/// generation is there.
fn batch_at(data: &[u8], at: usize, generation: u64) -> Option<(u64, std::ops::Range<usize>)> {
    if u64_at(data, at + 16)? != generation {
        return None;
    }
    let payload = u32_at(data, at)?;
    let end = (at + BATCH_HEADER_BYTES).checked_add(payload as usize)?;
    let covered = data.get(at + 8..end)?;
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&payload.to_le_bytes()), covered);
    (u32_at(data, at + 4)? == checksum).then_some((u64_at(data, at + 8)?, at + BATCH_HEADER_BYTES..end))
}

/// Passes the records of every valid batch to `replay` and returns the offset after the last one.
fn replay_segment(
    data: &Bytes,
    generation: u64,
    next_sequence: &mut u64,
    replay: &mut dyn FnMut(Bytes),
) -> usize {
    let mut at = SEGMENT_HEADER_BYTES as usize;
    while let Some((sequence, payload)) = batch_at(data, at, generation) {
        if sequence != *next_sequence {
            break;
        }
        let mut record_at = payload.start;
        while let Some(len) = u32_at(&data[..payload.end], record_at) {
            let start = record_at + 4;
            let end = (start + len as usize).min(payload.end);
            // Copy the record, so that a long-lived record does not keep the whole segment in memory.
            replay(Bytes::copy_from_slice(&data[start..end]));
            record_at = end;
        }
        at = align(payload.end);
        *next_sequence += 1;
    }
    at
}

/// Returns the offset of the first invalid header or batch in a segment's data, if there is one.
pub(crate) fn find_damage(data: &[u8], segment: &Segment) -> Option<usize> {
    let &Segment { generation, end, .. } = segment;
    if parse_segment_header(data).is_none_or(|header| header.generation != generation) {
        return Some(0);
    }
    let mut at = SEGMENT_HEADER_BYTES as usize;
    while (at as u64) < end {
        match batch_at(data, at, generation) {
            Some((_, payload)) => at = align(payload.end),
            None => return Some(at),
        }
    }
    (at as u64 != end).then_some(at)
}

/// Searches for a valid batch after offset `end`. Appends are sequential, so such a batch proves that the
/// damaged batch before it had been durable.
fn find_later_batch(data: &[u8], end: usize, generation: u64, next_sequence: u64) -> Option<usize> {
    let mut at = end;
    while at + BATCH_HEADER_BYTES <= data.len() {
        if let Some((sequence, _)) = batch_at(data, at, generation)
            && sequence >= next_sequence
        {
            return Some(at);
        }
        at += ALIGN;
    }
    None
}
