//! The append-only write-ahead log that makes votes and promises durable.
//!
//! The log is a directory of segments named `accept-GENERATION.log`. Segments are recycled, and preallocated
//! with zeros so that an append changes no file metadata. A segment is a header followed by batches, each
//! aligned to 8 bytes:
//!
//! ```text
//! segment header   magic "BORLOG01"  generation u64  first sequence u64  crc32c u32  zeros to 64 bytes
//! batch            length u32  crc32c u32  sequence u64  generation u64  payload   (integers little-endian)
//! payload          one record after the other: length u32, bytes
//! ```
//!
//! A batch's checksum covers everything after it. Sequence numbers count batches and generations count
//! segments, both without gaps. Each append is a single synchronous write (`O_DSYNC`, which on Linux is one
//! system call and was measured to be no slower than direct I/O of whole pages), and the next append starts
//! only after it returns.
//!
//! Invariant: only the last batch ever written can be torn, and that batch was never acknowledged. A damaged
//! batch followed by a valid one means that the disk lost durable data: [`AcceptLogError::Damaged`].
//!
//! Opening the log never writes after a torn tail. It starts a new segment with a checkpoint of all state
//! that is still needed, so that older segments can be dropped whole.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_os::file::{SynchronousFile, sync_all};

use crate::disk::{FileError, file_error, ignore_not_found, sync_dir};
use crate::format_versions::LOG_FORMAT;

mod scan;
#[cfg(test)]
mod tests;

pub(crate) use scan::find_damage;

/// Size of a segment, unless a single batch needs more.
pub(crate) const SEGMENT_BYTES: u64 = 8 << 20;
/// Write size for preallocation. The page cache keeps each write as one unit, and a later append has to scan
/// the whole unit, so it is kept small.
const FILL_BYTES: usize = 16 << 10;
/// Maximum number of unused segments kept for reuse.
const SPARES_MAX: usize = 2;
/// Start of a segment header. Two digits follow, giving the format version of the segment and its records.
const MAGIC: &[u8; 6] = b"BORLOG";
const MAGIC_BYTES: usize = 8;
const SEGMENT_HEADER_BYTES: u64 = 64;
const BATCH_HEADER_BYTES: usize = 24;
const ALIGN: usize = 8;

#[derive(Debug, thiserror::Error)]
pub enum AcceptLogError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The disk lost data that had been made durable.
    #[error("{path:?} is damaged at byte {at}: the write-ahead log records stored there are lost")]
    Damaged { path: PathBuf, at: u64 },
    /// A log segment was written by a newer release, in a format that this one cannot read. Nothing on the
    /// disk was changed.
    #[error(
        "{path:?} has format {found}, and this build of borealis-node reads formats up to {LOG_FORMAT}: run \
         the version that wrote it, or a newer one"
    )]
    NewerFormat { path: PathBuf, found: u32 },
}

impl AcceptLogError {
    /// Returns whether the disk is full, in which case the same append may succeed later.
    pub(crate) fn is_disk_full(&self) -> bool {
        matches!(self, AcceptLogError::File(error) if error.is_disk_full())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Segment {
    /// The segment's number, which increases by one with each new segment.
    pub(crate) generation: u64,
    pub(crate) path: PathBuf,
    bytes: u64,
    /// Offset of the end of the last complete batch.
    pub(crate) end: u64,
    /// A damaged segment is deleted instead of being recycled.
    damaged: bool,
}

/// Passes every record in `dir` to `records`, like [`AcceptLog::open`], but without modifying any file.
pub(crate) fn replay_read_only(dir: &Path, records: &mut dyn FnMut(Bytes)) -> Result<(), AcceptLogError> {
    scan::scan(dir, records).map(drop)
}

/// The accept log of one storage node, open for appending.
pub(crate) struct AcceptLog {
    dir: PathBuf,
    segment_bytes: u64,
    /// The live segments, oldest first.
    segments: VecDeque<Segment>,
    /// The open file of the newest segment, once one has been started.
    active: Option<SynchronousFile>,
    /// Sequence number of the next batch.
    sequence: u64,
    spares: Vec<PathBuf>,
    buffer: Vec<u8>,
}

impl AcceptLog {
    /// Opens the log in `dir`, creating the directory if necessary, and passes every record to `replay`,
    /// oldest first.
    ///
    /// Call [`AcceptLog::start_segment`] before appending.
    pub(crate) fn open(dir: &Path, replay: &mut dyn FnMut(Bytes)) -> Result<AcceptLog, AcceptLogError> {
        std::fs::create_dir_all(dir).map_err(file_error("create", dir))?;
        let found = scan::scan(dir, replay)?;
        for path in &found.unfinished {
            std::fs::remove_file(path).map_err(file_error("remove", path))?;
        }
        Ok(AcceptLog {
            dir: dir.to_owned(),
            segment_bytes: SEGMENT_BYTES,
            segments: found.segments,
            active: None,
            sequence: found.next_sequence,
            spares: found.spares,
            buffer: Vec::new(),
        })
    }
    /// Deletes the directory of an accept log that has lost records, and so cannot be trusted to hold this
    /// node's Paxos promises.
    pub(crate) fn discard(dir: &Path) -> Result<(), AcceptLogError> {
        ignore_not_found(std::fs::remove_dir_all(dir)).map_err(file_error("remove", dir))?;
        Ok(())
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }
    /// Returns the generation of the segment being written, if there is one.
    pub(crate) fn active_generation(&self) -> Option<u64> {
        self.active.as_ref().and_then(|_| self.segments.back()).map(|segment| segment.generation)
    }
    /// Preallocates a spare segment, so that in-flight transactions can still be decided when the disk is
    /// full. After an error, the log remains usable without a spare.
    pub(crate) fn reserve_spare_segment(&mut self) -> Result<(), AcceptLogError> {
        if self.spares.is_empty() {
            let spare = self.take_spare_segment(self.segment_bytes)?;
            self.spares.push(spare);
        }
        Ok(())
    }
    /// Keeps one spare segment on a disk that is nearly full. Returns false if a flush would let the log delete
    /// more segments.
    pub(crate) fn shrink_spares(&mut self) -> Result<bool, AcceptLogError> {
        while self.spares.len() > 1
            && let Some(spare) = self.spares.pop()
        {
            std::fs::remove_file(&spare).map_err(file_error("remove", &spare))?;
        }
        Ok(self.segments.len() <= 1)
    }
    /// Returns the disk space used by all segments and spares.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum::<u64>()
            + self.spares.len() as u64 * self.segment_bytes
    }
    /// Returns a copy of the list of live segments, oldest first.
    pub(crate) fn segments(&self) -> Vec<Segment> {
        self.segments.iter().cloned().collect()
    }
    /// Marks a segment as damaged, so that it is later deleted instead of recycled. Returns false if there is
    /// no such segment.
    pub(crate) fn mark_damaged(&mut self, generation: u64) -> bool {
        let segment = self.segments.iter_mut().find(|segment| segment.generation == generation);
        segment.map(|segment| segment.damaged = true).is_some()
    }
    /// Returns whether these records do not fit into the active segment, or there is no active segment.
    pub(crate) fn needs_new_segment(&self, records: &[Bytes]) -> bool {
        match (&self.active, self.segments.back()) {
            (Some(_), Some(segment)) => segment.end + batch_bytes(records) > segment.bytes,
            _ => true,
        }
    }
    /// Starts a new segment and returns its number. The segment begins with `checkpoint`: records that repeat
    /// the state still needed from older segments. Those may be dropped once the data that the checkpoint
    /// omits is durable elsewhere. After an error, the log is unchanged and the call may be retried.
    pub(crate) fn start_segment(&mut self, checkpoint: &[Bytes]) -> Result<u64, AcceptLogError> {
        // Make the segment at least twice as large as the checkpoint records that start it, so that these
        // repeated records never make up more than half of the bytes written.
        let least = if checkpoint.len() > 1 { 2 * batch_bytes(checkpoint) } else { batch_bytes(checkpoint) };
        let bytes = self.segment_bytes.max(SEGMENT_HEADER_BYTES + least);
        let generation = self.next_generation();
        let spare = self.take_spare_segment(bytes)?;
        let mut start = segment_header(generation, self.sequence);
        if !checkpoint.is_empty() {
            encode_batch(&mut start, checkpoint, self.sequence, generation);
        }
        let path = self.dir.join(format!("accept-{generation:016x}.log"));
        match self.prepare_segment(&spare, &path, &start) {
            Ok(file) => self.active = Some(file),
            Err(error) => {
                match bytes == self.segment_bytes {
                    true => self.spares.push(spare),
                    // Delete an oversized segment file instead of keeping it for reuse. A retry recreates it
                    // under the same name, so it would be listed twice.
                    false => drop(std::fs::remove_file(&spare)),
                }
                return Err(error);
            }
        }
        self.sequence += u64::from(!checkpoint.is_empty());
        let end = start.len() as u64;
        self.segments.push_back(Segment { generation, path, bytes, end, damaged: false });
        Ok(generation)
    }
    /// Appends a batch and returns once it is durable. After an error, the call may be retried with the same
    /// records, and nothing else may be appended before them.
    pub(crate) fn append(&mut self, records: &[Bytes]) -> Result<(), AcceptLogError> {
        let full = self.needs_new_segment(records);
        let (Some(file), Some(segment), false) = (&self.active, self.segments.back_mut(), full) else {
            panic!("append to a full segment, or before start_segment");
        };
        self.buffer.clear();
        encode_batch(&mut self.buffer, records, self.sequence, segment.generation);
        file.write_all_at(&self.buffer, segment.end).map_err(file_error("append to", &segment.path))?;
        segment.end += self.buffer.len() as u64;
        self.sequence += 1;
        if self.buffer.capacity() > 1 << 20 {
            self.buffer = Vec::new();
        }
        Ok(())
    }
    /// Deletes or recycles every segment older than `generation`. After an error, the call may be retried.
    pub(crate) fn delete_segments_before(&mut self, generation: u64) -> Result<(), AcceptLogError> {
        let mut dropped = false;
        while self.segments.len() > 1 && self.segments[0].generation < generation {
            let segment = &self.segments[0];
            let useful = segment.bytes == self.segment_bytes && !segment.damaged;
            if self.spares.len() < SPARES_MAX && useful {
                let spare = self.dir.join(format!("spare-{:016x}.log", segment.generation));
                std::fs::rename(&segment.path, &spare).map_err(file_error("rename", &segment.path))?;
                self.spares.push(spare);
            } else {
                std::fs::remove_file(&segment.path).map_err(file_error("remove", &segment.path))?;
            }
            self.segments.pop_front();
            dropped = true;
        }
        if dropped {
            sync_dir(&self.dir).map_err(file_error("sync", &self.dir))?;
        }
        Ok(())
    }
    fn next_generation(&self) -> u64 {
        self.segments.back().map_or(1, |segment| segment.generation + 1)
    }
    fn take_spare_segment(&mut self, bytes: u64) -> Result<PathBuf, AcceptLogError> {
        if bytes == self.segment_bytes
            && let Some(spare) = self.spares.pop()
        {
            return Ok(spare);
        }
        // If the file has a non-standard size, put the size into its name, so that it cannot collide with a
        // spare segment of the standard size.
        let size = if bytes == self.segment_bytes { String::new() } else { format!("-{bytes}") };
        let path = self.dir.join(format!("spare-{:016x}{size}-new.log", self.next_generation()));
        if let Err(error) = fill_with_zeros(&path, bytes) {
            // Delete the partial file, which would only use up scarce disk space.
            drop(std::fs::remove_file(&path));
            return Err(error.into());
        }
        Ok(path)
    }

    /// Writes the segment's header and first batch into a preallocated spare file and then renames that file,
    /// so that a segment is never seen incomplete.
    fn prepare_segment(
        &self,
        spare: &Path,
        path: &Path,
        start: &[u8],
    ) -> Result<SynchronousFile, AcceptLogError> {
        let file = SynchronousFile::open(spare).map_err(file_error("open", spare))?;
        file.write_all_at(start, 0).map_err(file_error("write", spare))?;
        std::fs::rename(spare, path).map_err(file_error("rename", spare))?;
        if let Err(error) = sync_dir(&self.dir) {
            // Undo the rename, so that the caller can retry the whole operation.
            std::fs::rename(path, spare).map_err(file_error("rename", path))?;
            return Err(file_error("sync", &self.dir)(error).into());
        }
        Ok(file)
    }
}

fn fill_with_zeros(path: &Path, bytes: u64) -> Result<(), FileError> {
    let file = File::create(path).map_err(file_error("create", path))?;
    let zeros = vec![0u8; FILL_BYTES];
    let mut at = 0;
    while at < bytes {
        let len = (bytes - at).min(zeros.len() as u64);
        file.write_all_at(&zeros[..len as usize], at).map_err(file_error("preallocate", path))?;
        at += len;
    }
    sync_all(&file).map_err(file_error("sync", path))
}

fn segment_header(generation: u64, first_sequence: u64) -> Vec<u8> {
    let mut header = Vec::with_capacity(SEGMENT_HEADER_BYTES as usize);
    header.extend_from_slice(MAGIC);
    header.extend_from_slice(format!("{LOG_FORMAT:02}").as_bytes());
    assert!(header.len() == MAGIC_BYTES, "the format version has two digits");
    header.extend_from_slice(&generation.to_le_bytes());
    header.extend_from_slice(&first_sequence.to_le_bytes());
    header.extend_from_slice(&crc32c::crc32c(&header).to_le_bytes());
    header.resize(SEGMENT_HEADER_BYTES as usize, 0);
    header
}

fn align(len: usize) -> usize {
    len.next_multiple_of(ALIGN)
}

fn batch_bytes(records: &[Bytes]) -> u64 {
    align(BATCH_HEADER_BYTES + records.iter().map(|record| 4 + record.len()).sum::<usize>()) as u64
}

/// Appends an encoded batch to `out`, whose length must be a multiple of [`ALIGN`].
fn encode_batch(out: &mut Vec<u8>, records: &[Bytes], sequence: u64, generation: u64) {
    let start = out.len();
    out.extend_from_slice(&[0; 8]);
    out.extend_from_slice(&sequence.to_le_bytes());
    out.extend_from_slice(&generation.to_le_bytes());
    for record in records {
        let len = u32::try_from(record.len()).expect("a record is smaller than a frame");
        out.extend_from_slice(&len.to_le_bytes());
        out.extend_from_slice(record);
    }
    let payload =
        u32::try_from(out.len() - start - BATCH_HEADER_BYTES).expect("a batch is smaller than 4 GiB");
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&payload.to_le_bytes()), &out[start + 8..]);
    out[start..start + 4].copy_from_slice(&payload.to_le_bytes());
    out[start + 4..start + 8].copy_from_slice(&checksum.to_le_bytes());
    out.resize(align(out.len()), 0);
}
