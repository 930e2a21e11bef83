//! Simulates the disk that holds a storage node's accept log, the write-ahead log of its votes and promises.
//!
//! Each append is one write with one checksum, and the next append starts only when it has finished. A
//! completed write is therefore durable. After a crash, the batch in flight is either complete or torn, and a
//! torn batch reads as absent.
//!
//! The checksum reveals a flipped bit at the next start. Durable data is lost in that case, so the node is
//! treated as having lost its disk. A flipped bit in the last batch cannot be distinguished from a torn
//! write, and the production log treats it as one, so the simulation never corrupts that batch.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::Random;
use crate::net::{MS, Micros};

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LogContents {
    /// All records, oldest first.
    Records(Vec<Bytes>),
    /// Nothing was ever written.
    Empty,
    /// Durable data is corrupted.
    Damaged,
}

struct LogBatch {
    records: Vec<Bytes>,
    damaged: bool,
}

struct LogSegment {
    generation: u64,
    batches: Vec<LogBatch>,
}

pub(crate) struct SimDisk {
    segments: VecDeque<LogSegment>,
    next_generation: u64,
    /// The batch of log records being written, and whether it starts a new log segment.
    writing: Option<(Vec<Bytes>, bool)>,
    segment_batches: usize,
    pub(crate) slow_until: Micros,
    pub(crate) full_until: Micros,
}

impl SimDisk {
    /// Creates an empty disk whose log starts a new segment every `segment_batches` batches.
    pub(crate) fn new(segment_batches: usize) -> SimDisk {
        SimDisk {
            segments: VecDeque::new(),
            next_generation: 1,
            writing: None,
            segment_batches,
            slow_until: 0,
            full_until: 0,
        }
    }
    /// Returns whether the next batch of log records must start a new log segment.
    pub(crate) fn needs_segment(&self) -> bool {
        self.segments.back().is_none_or(|segment| segment.batches.len() >= self.segment_batches)
    }
    /// Starts writing a batch, in a new segment if `segment` is set. Returns the write's duration, or `None`
    /// if the disk is full.
    pub(crate) fn write(
        &mut self,
        records: Vec<Bytes>,
        segment: bool,
        now: Micros,
        random: &mut Random,
    ) -> Option<Micros> {
        assert!(self.writing.is_none(), "the log writes one batch at a time");
        if now < self.full_until {
            return None;
        }
        self.writing = Some((records, segment));
        Some(match now < self.slow_until {
            true => random.between(20, 300) * MS,
            false => 150 + random.below(1_500),
        })
    }
    /// Completes the write in flight. Returns the segment's generation if the write started a new segment.
    pub(crate) fn complete_write(&mut self) -> Option<u64> {
        let (records, begins) = self.writing.take()?;
        if begins {
            self.segments.push_back(LogSegment { generation: self.next_generation, batches: Vec::new() });
            self.next_generation += 1;
        }
        let segment = self.segments.back_mut().expect("a segment is begun before it is appended to");
        segment.batches.push(LogBatch { records, damaged: false });
        begins.then_some(segment.generation)
    }
    /// Simulates a process or host crash. The write in flight either completes or is lost.
    pub(crate) fn crash(&mut self, random: &mut Random) {
        if self.writing.is_some() && random.chance(50) {
            self.complete_write();
        }
        self.writing = None;
    }
    pub(crate) fn newest_segment(&self) -> Option<u64> {
        self.segments.back().map(|segment| segment.generation)
    }
    pub(crate) fn delete_segments_before(&mut self, generation: u64) {
        while self.segments.len() > 1 && self.segments[0].generation < generation {
            self.segments.pop_front();
        }
    }
    /// Reads the log.
    pub(crate) fn open(&self) -> LogContents {
        if self.segments.is_empty() {
            return LogContents::Empty;
        }
        let batches = self.segments.iter().flat_map(|segment| &segment.batches);
        if batches.clone().any(|batch| batch.damaged) {
            return LogContents::Damaged;
        }
        LogContents::Records(batches.flat_map(|batch| batch.records.iter().cloned()).collect())
    }
    /// Flips a bit in a batch other than the last. Returns false if there is no such batch.
    pub(crate) fn corrupt_random_batch(&mut self, random: &mut Random) -> bool {
        let mut batches: Vec<&mut LogBatch> =
            self.segments.iter_mut().flat_map(|segment| &mut segment.batches).collect();
        batches.pop();
        if batches.is_empty() {
            return false;
        }
        let pick = random.below(batches.len() as u64) as usize;
        batches[pick].damaged = true;
        true
    }
    pub(crate) fn wipe(&mut self) {
        *self = SimDisk::new(self.segment_batches);
    }
}
