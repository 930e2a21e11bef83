//! Finds and verifies the archive files needed to restore a point in time.
//!
//! The search first trusts the summary at the end of each change log file. When a file turns out to be
//! damaged, the index is corrected to match what is readable and the search restarts. As a result, an older
//! base backup can replace a damaged one, a restore is never blocked by damage in files that it does not
//! need, and an error suggests only a verified restore point.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use node_base_backup::BaseBackup;
use node_core::ids::VersionVector;
use node_core::wire::ChangeFeedItem;

use crate::directory::{self, base_backup_path, bulk_payload_path, chunk_path};
use crate::integrity::{ArchiveHead, is_bulk_payload_intact, read_chunk};
use crate::{
    Archive, ArchiveError, ArchiveIndex, ChunkEncoder, ChunkEntry, ChunkReadStopReason, ChunkSummary,
    RestorePlan, RestorePoint, TimeIndexEntry, UnusableFile,
};

/// The archive files needed to restore a volume to a point in time.
#[derive(Debug)]
pub struct RestoreSource {
    /// The latest time index entry at or before the target time.
    pub time_entry: TimeIndexEntry,
    pub base_backup: BaseBackup,
    /// The chunk files to replay on top of the base backup, in order.
    pub chunks: Vec<PathBuf>,
    /// The directory that holds the data of large transactions (bulk payloads).
    pub bulk_payload_dir: PathBuf,
    /// For each change log file, the position that the restore must have reached after replaying it.
    ends: Vec<VersionVector>,
    /// A shared lock on the archive, which prevents the deletion of old files during the restore.
    _lock: File,
}

impl RestoreSource {
    /// Reads the entries of a change log file in order. Fails if the file ends before the position that the
    /// restore needs.
    pub fn read_entries(&self, chunk: &Path) -> Result<Vec<ChunkEntry>, ArchiveError> {
        let end = self.chunks.iter().position(|path| path == chunk).map(|index| &self.ends[index]);
        match read_chunk(chunk)? {
            Some(content) if end.is_some_and(|end| content.chunk.summary().to.covers(end)) => {
                Ok(content.entries)
            }
            _ => Err(ArchiveError::File(UnusableFile::for_file(chunk))),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum VerifyLevel {
    /// Read only the change log file that holds the time index entry for the target time.
    TargetChunk,
    /// Read every file that the restore needs.
    AllFiles,
}

enum RestorePointSearchResult {
    Restorable { volume: usize, mark: TimeIndexEntry, plan: RestorePlan },
    Blocked(UnusableFile),
    NotCovered,
}

impl Archive {
    /// Finds the files needed to restore `target_time`, without verifying the checksums of all of them.
    pub fn find(&self, target_time: RestorePoint) -> Result<RestoreSource, ArchiveError> {
        self.search(target_time, VerifyLevel::TargetChunk)
    }

    /// Finds the files needed to restore `target_time`, and verifies the checksums of the base backup, the
    /// change log and the data of large transactions.
    pub fn find_verified(&self, target_time: RestorePoint) -> Result<RestoreSource, ArchiveError> {
        self.search(target_time, VerifyLevel::AllFiles)
    }

    /// Reads every file of the archive and returns those that are missing or damaged.
    pub fn verify(&self) -> Result<Vec<UnusableFile>, ArchiveError> {
        let _lock = self.lock_shared()?;
        let mut faults = Vec::new();
        for mut volume in self.load_volume_indexes()? {
            faults.extend(volume.verify_all()?);
        }
        Ok(faults)
    }

    fn load_volume_indexes(&self) -> Result<Vec<VolumeArchiveIndex>, ArchiveError> {
        self.volume_dirs()?.into_iter().map(VolumeArchiveIndex::read).collect()
    }

    fn search(&self, target_time: RestorePoint, depth: VerifyLevel) -> Result<RestoreSource, ArchiveError> {
        if !self.exists() {
            return Err(ArchiveError::NotCovered { before: None, after: None });
        }
        let lock = self.lock_shared()?;
        let mut volumes = self.load_volume_indexes()?;
        match locate_restore_point(&mut volumes, target_time, depth)? {
            RestorePointSearchResult::Restorable { volume, mark, plan } => {
                let VolumeArchiveIndex { dir, index: known, .. } = &volumes[volume];
                let seed = BaseBackup::open(&base_backup_path(dir, known.backups[plan.backup].since))?;
                let needed = &known.chunks[plan.chunks];
                let chunks = needed.iter().map(|(number, _)| chunk_path(dir, *number)).collect();
                let mut ends: Vec<VersionVector> = needed.iter().map(|(_, chunk)| chunk.to.clone()).collect();
                ends.pop();
                ends.push(mark.at.clone());
                Ok(RestoreSource {
                    time_entry: mark,
                    base_backup: seed,
                    chunks,
                    bulk_payload_dir: dir.join("records"),
                    ends,
                    _lock: lock,
                })
            }
            RestorePointSearchResult::Blocked(fault) => {
                volumes.iter().for_each(VolumeArchiveIndex::request_backup_if_needed);
                Err(ArchiveError::Blocked {
                    target_time,
                    fault,
                    before: last_intact_point_before(&mut volumes, target_time)?,
                })
            }
            RestorePointSearchResult::NotCovered => {
                let spans: Vec<_> =
                    volumes.iter().flat_map(|volume| volume.index.restorable_ranges()).collect();
                let before = spans.iter().map(|(_, end)| *end).filter(|end| *end < target_time).max();
                let after = spans.iter().map(|(begin, _)| *begin).filter(|begin| *begin > target_time).min();
                Err(ArchiveError::NotCovered { before, after })
            }
        }
    }
}

fn locate_restore_point(
    volumes: &mut [VolumeArchiveIndex],
    target_time: RestorePoint,
    depth: VerifyLevel,
) -> Result<RestorePointSearchResult, ArchiveError> {
    loop {
        let active = volumes
            .iter()
            .enumerate()
            .filter_map(|(index, one)| Some((one.latest_known_use_time(target_time)?, index)));
        let Some((_, index)) = active.max() else { return Ok(RestorePointSearchResult::NotCovered) };
        let volume = &mut volumes[index];
        let Some(target) = volume.chunk_at(target_time) else {
            let fault = volume.bad_chunks.values().next().cloned();
            return Ok(fault.map_or(RestorePointSearchResult::NotCovered, RestorePointSearchResult::Blocked));
        };
        let Some(entries) = volume.read_entries(target)? else { continue };
        let summary = &volume.index.chunks[target].1;
        let limit = target_time.min(summary.last.as_ref().map_or(target_time, |last| last.requested_at));
        let mark = entries.into_iter().rev().find_map(|entry| match entry {
            ChunkEntry::TimeIndexEntry(mark) if mark.requested_at <= limit && summary.to.covers(&mark.at) => {
                Some(mark)
            }
            ChunkEntry::TimeIndexEntry(_) | ChunkEntry::Items(_) => None,
        });
        let Some(mark) = mark else { return Ok(RestorePointSearchResult::NotCovered) };
        if limit < target_time
            && let Some(fault) = volume.unusable_file_after_chunk(target)
        {
            return Ok(RestorePointSearchResult::Blocked(fault));
        }
        if mark.requested_at.is_long_before(target_time) {
            return Ok(RestorePointSearchResult::NotCovered);
        }
        let Some(plan) = volume.index.plan_restore(mark.requested_at, target) else {
            return Ok(volume
                .unusable_file_causing_gap(target, mark.requested_at)
                .map_or(RestorePointSearchResult::NotCovered, RestorePointSearchResult::Blocked));
        };
        if depth == VerifyLevel::TargetChunk || volume.verify_plan(&plan, &mark)? {
            return Ok(RestorePointSearchResult::Restorable { volume: index, mark, plan });
        }
    }
}

/// Returns the latest restore point before `limit` whose files are all intact.
fn last_intact_point_before(
    volumes: &mut [VolumeArchiveIndex],
    mut limit: RestorePoint,
) -> Result<Option<RestorePoint>, ArchiveError> {
    while let Some(candidate) = volumes.iter().filter_map(|volume| volume.restorable_time_before(limit)).max()
    {
        if let RestorePointSearchResult::Restorable { mark, .. } =
            locate_restore_point(volumes, candidate, VerifyLevel::AllFiles)?
        {
            return Ok(Some(mark.requested_at));
        }
        limit = candidate;
    }
    Ok(None)
}

/// The usable files of a volume's archive, and the problem found in each unusable file.
struct VolumeArchiveIndex {
    dir: PathBuf,
    index: ArchiveIndex,
    bad_chunks: BTreeMap<u64, UnusableFile>,
    bad_backups: BTreeMap<RestorePoint, UnusableFile>,
    verified_backups: BTreeSet<RestorePoint>,
}

impl VolumeArchiveIndex {
    fn read(dir: PathBuf) -> Result<VolumeArchiveIndex, ArchiveError> {
        // Read the `head` file, which names the newest complete change log file, before scanning the
        // directory. If `head` were read later, it could name a file that was completed after the scan and so
        // appears to be missing.
        let head = ArchiveHead::read(&dir);
        let scan = directory::scan(&dir, &ArchiveIndex::default(), false)?;
        let known = scan.index;
        let numbers: Vec<u64> = known.chunks.iter().map(|(number, _)| *number).collect();
        let newest = numbers.last().copied();
        let mut bad: Vec<u64> = scan.unfinished.iter().copied().filter(|one| Some(*one) < newest).collect();
        bad.extend(numbers.windows(2).filter(|pair| pair[0] + 1 < pair[1]).map(|pair| pair[0] + 1));
        let mut marks =
            known.chunks.iter().filter_map(|(_, chunk)| chunk.first.as_ref().zip(chunk.last.as_ref()));
        let (first_mark, last_mark) = (marks.clone().next(), marks.next_back());
        if let Some(head) =
            head.filter(|head| last_mark.is_none_or(|(_, last)| last.requested_at < head.last))
        {
            let truncated = newest.filter(|newest| scan.unfinished.contains(newest));
            bad.push(truncated.unwrap_or(newest.map_or(head.number, |newest| newest + 1)));
        }
        // If the oldest base backup needs a change log file from before the first one found, that file has
        // been lost: pruning never deletes a file that a base backup needs.
        if let (Some(seed), Some((number @ 2.., first))) = (known.backups.first(), known.chunks.first())
            && (!seed.at.covers(&first.from)
                || first_mark.is_some_and(|(first, _)| seed.since < first.requested_at))
        {
            bad.push(number - 1);
        }
        let bad_chunks = bad
            .into_iter()
            .map(|number| (number, UnusableFile::for_file(&chunk_path(&dir, number))))
            .collect();
        Ok(VolumeArchiveIndex {
            dir,
            index: known,
            bad_chunks,
            bad_backups: scan.bad_backups,
            verified_backups: BTreeSet::new(),
        })
    }

    /// Returns the last change log file that has a time index entry at or before `target_time`.
    fn chunk_at(&self, target_time: RestorePoint) -> Option<usize> {
        let begun = |(_, chunk): &(u64, ChunkSummary)| {
            chunk.first.as_ref().is_some_and(|mark| mark.requested_at <= target_time)
        };
        self.index.chunks.iter().rposition(begun)
    }

    /// Returns a time, at or before `target_time`, at which the cluster is known to have been using this
    /// volume.
    fn latest_known_use_time(&self, target_time: RestorePoint) -> Option<RestorePoint> {
        match self.chunk_at(target_time) {
            Some(index) => self.index.chunks[index].1.first.as_ref().map(|mark| mark.requested_at),
            None => self.index.backups.first().map(|seed| seed.since).filter(|since| *since <= target_time),
        }
    }

    /// Returns the damaged or missing file, if any, that may have held the restore points between this change
    /// log file's last one and the next known one.
    fn unusable_file_after_chunk(&self, chunk: usize) -> Option<UnusableFile> {
        let next = self.index.chunks[chunk + 1..].iter().find(|(_, chunk)| chunk.first.is_some());
        let numbers = self.index.chunks[chunk].0..next.map_or(u64::MAX, |(number, _)| *number);
        self.bad_chunks.range(numbers).next().map(|(_, fault)| fault.clone())
    }

    /// Returns the damaged or missing file that prevents restoring a time in this change log file from any
    /// base backup. Returns `None` if the gap exists because that part of the change log was never archived.
    fn unusable_file_causing_gap(&self, chunk: usize, target_time: RestorePoint) -> Option<UnusableFile> {
        let begin = self.index.first_chunk_of_contiguous_run(chunk);
        let previous = begin.checked_sub(1).map_or(0, |index| self.index.chunks[index].0);
        let bad_chunk = self.bad_chunks.range(previous..self.index.chunks[begin].0).next();
        let bad_seed = self.bad_backups.range(..=target_time).next_back();
        bad_chunk.map(|(_, fault)| fault).or(bad_seed.map(|(_, fault)| fault)).cloned()
    }

    /// Returns the latest time before `limit` that is the last restore point of a change log file and is
    /// restorable according to the index. The files are not verified.
    fn restorable_time_before(&self, limit: RestorePoint) -> Option<RestorePoint> {
        let spans = self.index.restorable_ranges();
        let ends =
            self.index.chunks.iter().rev().filter_map(|(_, chunk)| Some(chunk.last.as_ref()?.requested_at));
        ends.filter(|end| *end < limit).find(|end| spans.iter().any(|(from, to)| (from..=to).contains(&end)))
    }

    /// Reads the entries of a change log file. If the file holds less than the index says, corrects the index
    /// and returns `None`.
    fn read_entries(&mut self, index: usize) -> Result<Option<Vec<ChunkEntry>>, ArchiveError> {
        let (number, expected) = &mut self.index.chunks[index];
        let (number, path) = (*number, chunk_path(&self.dir, *number));
        let Some(content) = read_chunk(&path)? else {
            self.bad_chunks.insert(number, UnusableFile::for_file(&path));
            self.index.chunks.remove(index);
            return Ok(None);
        };
        let actual = content.chunk.summary();
        let shorter = actual.bytes < expected.bytes || actual.from != expected.from;
        if shorter || content.end == ChunkReadStopReason::Damaged {
            self.bad_chunks.entry(number).or_insert_with(|| UnusableFile::for_file(&path));
        }
        if shorter {
            *expected = actual.clone();
        }
        Ok((!shorter).then_some(content.entries))
    }

    /// Verifies a base backup. If it is damaged, removes it from the index and returns false.
    fn verify_base_backup(&mut self, index: usize) -> bool {
        let since = self.index.backups[index].since;
        if self.verified_backups.insert(since) {
            let dir = base_backup_path(&self.dir, since);
            if let Err(error) = BaseBackup::open(&dir).and_then(|seed| seed.verify()) {
                self.bad_backups.insert(since, UnusableFile::from_backup_error(&dir, &error));
                self.index.backups.remove(index);
                return false;
            }
        }
        true
    }

    /// Verifies every file of a restore plan. If one is damaged, corrects the index and returns false.
    fn verify_plan(&mut self, plan: &RestorePlan, mark: &TimeIndexEntry) -> Result<bool, ArchiveError> {
        if !self.verify_base_backup(plan.backup) {
            return Ok(false);
        }
        let backup_version_vector = self.index.backups[plan.backup].at.clone();
        for index in plan.chunks.clone() {
            let Some(entries) = self.read_entries(index)? else { return Ok(false) };
            let Some((position, fault)) =
                self.first_bad_bulk_payload(&entries, &backup_version_vector, &mark.at)?
            else {
                continue;
            };
            // A large transaction's data file is missing or damaged, so this change log file is usable only
            // up to that transaction.
            let (number, summary) = &mut self.index.chunks[index];
            let (mut usable, _) = ChunkEncoder::start(summary.from.clone());
            entries[..position].iter().for_each(|entry| drop(usable.append(entry)));
            if usable.summary().bytes >= summary.bytes {
                return Err(ArchiveError::File(fault));
            }
            *summary = usable.summary().clone();
            self.bad_chunks.insert(*number, fault);
            return Ok(false);
        }
        Ok(true)
    }

    /// Finds the first change log entry with a large transaction between `from` and `to` whose data file
    /// (bulk payload) is missing or damaged.
    fn first_bad_bulk_payload(
        &self,
        entries: &[ChunkEntry],
        from: &VersionVector,
        to: &VersionVector,
    ) -> Result<Option<(usize, UnusableFile)>, ArchiveError> {
        for (position, entry) in entries.iter().enumerate() {
            let ChunkEntry::Items(items) = entry else { continue };
            for item in items {
                if let ChangeFeedItem::Commit(txn) = item
                    && let Some(bulk) = &txn.bulk
                    && !from.sees(txn.id)
                    && to.sees(txn.id)
                {
                    let path = bulk_payload_path(&self.dir, bulk.record);
                    if !is_bulk_payload_intact(&path)? {
                        return Ok(Some((position, UnusableFile::for_file(&path))));
                    }
                }
            }
        }
        Ok(None)
    }

    fn verify_all(&mut self) -> Result<Vec<UnusableFile>, ArchiveError> {
        let mut bad_records = Vec::new();
        // Iterate backwards, because verifying a damaged base backup removes it from the index.
        for index in (0..self.index.backups.len()).rev() {
            self.verify_base_backup(index);
        }
        for index in (0..self.index.chunks.len()).rev() {
            for record in &self.index.chunks[index].1.bulk_payloads {
                let path = bulk_payload_path(&self.dir, *record);
                if !is_bulk_payload_intact(&path)? {
                    bad_records.push(UnusableFile::for_file(&path));
                }
            }
            self.read_entries(index)?;
        }
        self.request_backup_if_needed();
        Ok(self.bad_backups.values().chain(self.bad_chunks.values()).cloned().chain(bad_records).collect())
    }

    /// Requests a new base backup if a damaged archive file prevents restoring the latest restore point.
    fn request_backup_if_needed(&self) {
        let newest = self.index.backups.last();
        let needed_from = newest
            .and_then(|seed| self.index.first_chunk_to_replay(seed, self.index.chunks.len().checked_sub(1)?));
        let affected = match (newest, needed_from) {
            (Some(seed), Some(first)) => {
                self.bad_backups.range(seed.since..).next().is_some()
                    || self.bad_chunks.range(self.index.chunks[first].0..).next().is_some()
            }
            _ => !self.bad_backups.is_empty() || !self.bad_chunks.is_empty(),
        };
        if affected {
            directory::request_base_backup(&self.dir);
        }
    }
}
