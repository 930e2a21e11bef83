//! Finds the files that restore a point in time, and verifies them.
//!
//! The search starts from what the chunks' summaries claim. When a file turns out to be damaged, the index is corrected to what is
//! really readable and the search starts again. So an older seed replaces a damaged one, damage that a restore does not depend on
//! never blocks it, and a refusal names a point that has been verified.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use node_base_backup::Seed;
use node_core::ids::Vector;
use node_core::wire::FeedItem;

use crate::directory::{self, chunk_path, record_path, seed_path};
use crate::integrity::{Head, is_record_intact, read_chunk};
use crate::{Archive, ArchiveError, Chunk, End, Entry, Fault, Known, Mark, Moment, Summary, Way};

/// How a volume was at a moment.
#[derive(Debug)]
pub struct Found {
    /// The last one that is no later than what was asked for.
    pub mark: Mark,
    pub seed: Seed,
    /// What has happened since, in order.
    pub chunks: Vec<PathBuf>,
    /// Where the bulk records are.
    pub records: PathBuf,
    /// How far each of the chunks has to reach.
    ends: Vec<Vector>,
    /// Nothing goes while this is held.
    _held: File,
}

impl Found {
    /// What a chunk holds, in order. Fails if that is less than the restore needs.
    pub fn entries(&self, chunk: &Path) -> Result<Vec<Entry>, ArchiveError> {
        let end = self.chunks.iter().position(|path| path == chunk).map(|index| &self.ends[index]);
        match read_chunk(chunk)? {
            Some(content) if end.is_some_and(|end| content.chunk.summary().to.covers(end)) => {
                Ok(content.entries)
            }
            _ => Err(ArchiveError::File(Fault::of(chunk))),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    /// Only the chunk with the mark is read.
    Mark,
    /// Every file that the restore needs is read.
    Everything,
}

enum Outcome {
    Reachable { volume: usize, mark: Mark, way: Way },
    Blocked(Fault),
    Absent,
}

impl Archive {
    /// How to come to a moment, as far as the summaries of the chunks show it.
    pub fn find(&self, wanted: Moment) -> Result<Found, ArchiveError> {
        self.search(wanted, Depth::Mark)
    }

    /// Like [`Archive::find`], and verifies the checksums of the seed, the chunks and the bulk records.
    pub fn find_verified(&self, wanted: Moment) -> Result<Found, ArchiveError> {
        self.search(wanted, Depth::Everything)
    }

    /// Reads every file of the history, and returns those that are missing or damaged.
    pub fn verify(&self) -> Result<Vec<Fault>, ArchiveError> {
        let _held = self.lock_shared()?;
        let mut faults = Vec::new();
        for mut volume in self.indexes()? {
            faults.extend(volume.verify_all()?);
        }
        Ok(faults)
    }

    fn indexes(&self) -> Result<Vec<VolumeIndex>, ArchiveError> {
        self.volumes()?.into_iter().map(VolumeIndex::read).collect()
    }

    fn search(&self, wanted: Moment, depth: Depth) -> Result<Found, ArchiveError> {
        if !self.exists() {
            return Err(ArchiveError::Absent { before: None, after: None });
        }
        let lock = self.lock_shared()?;
        let mut volumes = self.indexes()?;
        match locate(&mut volumes, wanted, depth)? {
            Outcome::Reachable { volume, mark, way } => {
                let VolumeIndex { dir, known, .. } = &volumes[volume];
                let seed = Seed::open(&seed_path(dir, known.seeds[way.seed].since))?;
                let needed = &known.chunks[way.chunks];
                let chunks = needed.iter().map(|(number, _)| chunk_path(dir, *number)).collect();
                let mut ends: Vec<Vector> = needed.iter().map(|(_, chunk)| chunk.to.clone()).collect();
                ends.pop();
                ends.push(mark.at.clone());
                Ok(Found { mark, seed, chunks, records: dir.join("records"), ends, _held: lock })
            }
            Outcome::Blocked(fault) => {
                volumes.iter().for_each(VolumeIndex::request_seed_if_needed);
                Err(ArchiveError::Blocked { wanted, fault, before: last_before(&mut volumes, wanted)? })
            }
            Outcome::Absent => {
                let spans: Vec<_> = volumes.iter().flat_map(|volume| volume.known.spans()).collect();
                let before = spans.iter().map(|(_, end)| *end).filter(|end| *end < wanted).max();
                let after = spans.iter().map(|(begin, _)| *begin).filter(|begin| *begin > wanted).min();
                Err(ArchiveError::Absent { before, after })
            }
        }
    }
}

fn locate(volumes: &mut [VolumeIndex], wanted: Moment, depth: Depth) -> Result<Outcome, ArchiveError> {
    loop {
        let active =
            volumes.iter().enumerate().filter_map(|(index, one)| Some((one.active_at(wanted)?, index)));
        let Some((_, index)) = active.max() else { return Ok(Outcome::Absent) };
        let volume = &mut volumes[index];
        let Some(target) = volume.chunk_at(wanted) else {
            let fault = volume.bad_chunks.values().next().cloned();
            return Ok(fault.map_or(Outcome::Absent, Outcome::Blocked));
        };
        let Some(entries) = volume.entries(target)? else { continue };
        let summary = &volume.known.chunks[target].1;
        let limit = wanted.min(summary.last.as_ref().map_or(wanted, |last| last.asked));
        let mark = entries.into_iter().rev().find_map(|entry| match entry {
            Entry::Mark(mark) if mark.asked <= limit && summary.to.covers(&mark.at) => Some(mark),
            Entry::Mark(_) | Entry::Items(_) => None,
        });
        let Some(mark) = mark else { return Ok(Outcome::Absent) };
        if limit < wanted
            && let Some(fault) = volume.lost_marks_after(target)
        {
            return Ok(Outcome::Blocked(fault));
        }
        if mark.asked.is_long_before(wanted) {
            return Ok(Outcome::Absent);
        }
        let Some(way) = volume.known.way(mark.asked, target) else {
            return Ok(volume.cause_of_gap(target, mark.asked).map_or(Outcome::Absent, Outcome::Blocked));
        };
        if depth == Depth::Mark || volume.verify_way(&way, &mark)? {
            return Ok(Outcome::Reachable { volume: index, mark, way });
        }
    }
}

/// The latest point before `limit` whose files are all intact.
fn last_before(volumes: &mut [VolumeIndex], mut limit: Moment) -> Result<Option<Moment>, ArchiveError> {
    while let Some(candidate) = volumes.iter().filter_map(|volume| volume.candidate_before(limit)).max() {
        if let Outcome::Reachable { mark, .. } = locate(volumes, candidate, Depth::Everything)? {
            return Ok(Some(mark.asked));
        }
        limit = candidate;
    }
    Ok(None)
}

/// What is usable of a volume's archive, and why the rest is not.
struct VolumeIndex {
    dir: PathBuf,
    known: Known,
    bad_chunks: BTreeMap<u64, Fault>,
    bad_seeds: BTreeMap<Moment, Fault>,
    verified_seeds: BTreeSet<Moment>,
}

impl VolumeIndex {
    fn read(dir: PathBuf) -> Result<VolumeIndex, ArchiveError> {
        // The head is read first, because the writer may complete more chunks meanwhile.
        let head = Head::read(&dir);
        let scan = directory::scan(&dir, &Known::default(), false)?;
        let known = scan.known;
        let numbers: Vec<u64> = known.chunks.iter().map(|(number, _)| *number).collect();
        let newest = numbers.last().copied();
        let mut bad: Vec<u64> = scan.unfinished.iter().copied().filter(|one| Some(*one) < newest).collect();
        bad.extend(numbers.windows(2).filter(|pair| pair[0] + 1 < pair[1]).map(|pair| pair[0] + 1));
        let mut marks =
            known.chunks.iter().filter_map(|(_, chunk)| chunk.first.as_ref().zip(chunk.last.as_ref()));
        let (first_mark, last_mark) = (marks.clone().next(), marks.next_back());
        if let Some(head) = head.filter(|head| last_mark.is_none_or(|(_, last)| last.asked < head.last)) {
            let truncated = newest.filter(|newest| scan.unfinished.contains(newest));
            bad.push(truncated.unwrap_or(newest.map_or(head.number, |newest| newest + 1)));
        }
        // Pruning never removes a chunk that the oldest seed needs.
        if let (Some(seed), Some((number @ 2.., first))) = (known.seeds.first(), known.chunks.first())
            && (!seed.at.covers(&first.from) || first_mark.is_some_and(|(first, _)| seed.since < first.asked))
        {
            bad.push(number - 1);
        }
        let bad_chunks =
            bad.into_iter().map(|number| (number, Fault::of(&chunk_path(&dir, number)))).collect();
        Ok(VolumeIndex { dir, known, bad_chunks, bad_seeds: scan.bad_seeds, verified_seeds: BTreeSet::new() })
    }

    /// The last chunk with a mark that is no later than `wanted`.
    fn chunk_at(&self, wanted: Moment) -> Option<usize> {
        let begun =
            |(_, chunk): &(u64, Summary)| chunk.first.as_ref().is_some_and(|mark| mark.asked <= wanted);
        self.known.chunks.iter().rposition(begun)
    }

    /// A time, no later than `wanted`, at which this was the cluster's volume.
    fn active_at(&self, wanted: Moment) -> Option<Moment> {
        match self.chunk_at(wanted) {
            Some(index) => self.known.chunks[index].1.first.as_ref().map(|mark| mark.asked),
            None => self.known.seeds.first().map(|seed| seed.since).filter(|since| *since <= wanted),
        }
    }

    /// The fault that may have destroyed marks between this chunk's last mark and the next known one.
    fn lost_marks_after(&self, chunk: usize) -> Option<Fault> {
        let next = self.known.chunks[chunk + 1..].iter().find(|(_, chunk)| chunk.first.is_some());
        let numbers = self.known.chunks[chunk].0..next.map_or(u64::MAX, |(number, _)| *number);
        self.bad_chunks.range(numbers).next().map(|(_, fault)| fault.clone())
    }

    /// The fault because of which no seed leads to a mark in this chunk. `None`: the history was never recorded.
    fn cause_of_gap(&self, chunk: usize, moment: Moment) -> Option<Fault> {
        let begin = self.known.begin_of_row(chunk);
        let previous = begin.checked_sub(1).map_or(0, |index| self.known.chunks[index].0);
        let bad_chunk = self.bad_chunks.range(previous..self.known.chunks[begin].0).next();
        let bad_seed = self.bad_seeds.range(..=moment).next_back();
        bad_chunk.map(|(_, fault)| fault).or(bad_seed.map(|(_, fault)| fault)).cloned()
    }

    /// The latest mark before `limit` that ends a chunk and seems to be reachable.
    fn candidate_before(&self, limit: Moment) -> Option<Moment> {
        let spans = self.known.spans();
        let ends = self.known.chunks.iter().rev().filter_map(|(_, chunk)| Some(chunk.last.as_ref()?.asked));
        ends.filter(|end| *end < limit).find(|end| spans.iter().any(|(from, to)| (from..=to).contains(&end)))
    }

    /// Reads a chunk. `None`: it holds less than the index said, and the index has been corrected.
    fn entries(&mut self, index: usize) -> Result<Option<Vec<Entry>>, ArchiveError> {
        let (number, expected) = &mut self.known.chunks[index];
        let (number, path) = (*number, chunk_path(&self.dir, *number));
        let Some(content) = read_chunk(&path)? else {
            self.bad_chunks.insert(number, Fault::of(&path));
            self.known.chunks.remove(index);
            return Ok(None);
        };
        let actual = content.chunk.summary();
        let shorter = actual.bytes < expected.bytes || actual.from != expected.from;
        if shorter || content.end == End::Damaged {
            self.bad_chunks.entry(number).or_insert_with(|| Fault::of(&path));
        }
        if shorter {
            *expected = actual.clone();
        }
        Ok((!shorter).then_some(content.entries))
    }

    /// False: the seed is damaged, and has been removed from the index.
    fn verify_seed(&mut self, index: usize) -> bool {
        let since = self.known.seeds[index].since;
        if self.verified_seeds.insert(since) {
            let dir = seed_path(&self.dir, since);
            if let Err(error) = Seed::open(&dir).and_then(|seed| seed.verify()) {
                self.bad_seeds.insert(since, Fault::of_seed(&dir, &error));
                self.known.seeds.remove(index);
                return false;
            }
        }
        true
    }

    /// Verifies every file on the way to a mark. False: one is damaged, and the index has been corrected.
    fn verify_way(&mut self, way: &Way, mark: &Mark) -> Result<bool, ArchiveError> {
        if !self.verify_seed(way.seed) {
            return Ok(false);
        }
        let seeded = self.known.seeds[way.seed].at.clone();
        for index in way.chunks.clone() {
            let Some(entries) = self.entries(index)? else { return Ok(false) };
            let Some((position, fault)) = self.first_bad_record(&entries, &seeded, &mark.at)? else {
                continue;
            };
            // The chunk is usable up to the transaction whose record is lost.
            let (number, summary) = &mut self.known.chunks[index];
            let (mut usable, _) = Chunk::begin(summary.from.clone());
            entries[..position].iter().for_each(|entry| drop(usable.put(entry)));
            if usable.summary().bytes >= summary.bytes {
                return Err(ArchiveError::File(fault));
            }
            *summary = usable.summary().clone();
            self.bad_chunks.insert(*number, fault);
            return Ok(false);
        }
        Ok(true)
    }

    /// The first entry with a large transaction between two vectors whose record is missing or damaged.
    fn first_bad_record(
        &self,
        entries: &[Entry],
        from: &Vector,
        to: &Vector,
    ) -> Result<Option<(usize, Fault)>, ArchiveError> {
        for (position, entry) in entries.iter().enumerate() {
            let Entry::Items(items) = entry else { continue };
            for item in items {
                if let FeedItem::Commit(txn) = item
                    && let Some(bulk) = &txn.bulk
                    && !from.sees(txn.id)
                    && to.sees(txn.id)
                {
                    let path = record_path(&self.dir, bulk.record);
                    if !is_record_intact(&path)? {
                        return Ok(Some((position, Fault::of(&path))));
                    }
                }
            }
        }
        Ok(None)
    }

    fn verify_all(&mut self) -> Result<Vec<Fault>, ArchiveError> {
        let mut bad_records = Vec::new();
        // Backwards, because a check may remove its entry from the index.
        for index in (0..self.known.seeds.len()).rev() {
            self.verify_seed(index);
        }
        for index in (0..self.known.chunks.len()).rev() {
            for record in &self.known.chunks[index].1.records {
                let path = record_path(&self.dir, *record);
                if !is_record_intact(&path)? {
                    bad_records.push(Fault::of(&path));
                }
            }
            self.entries(index)?;
        }
        self.request_seed_if_needed();
        Ok(self.bad_seeds.values().chain(self.bad_chunks.values()).cloned().chain(bad_records).collect())
    }

    /// Asks the writer for a new seed if the damage also affects the present.
    fn request_seed_if_needed(&self) {
        let newest = self.known.seeds.last();
        let needed_from =
            newest.and_then(|seed| self.known.first_for(seed, self.known.chunks.len().checked_sub(1)?));
        let affected = match (newest, needed_from) {
            (Some(seed), Some(first)) => {
                self.bad_seeds.range(seed.since..).next().is_some()
                    || self.bad_chunks.range(self.known.chunks[first].0..).next().is_some()
            }
            _ => !self.bad_seeds.is_empty() || !self.bad_chunks.is_empty(),
        };
        if affected {
            directory::request_seed(&self.dir);
        }
    }
}
