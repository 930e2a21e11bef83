//! Writes a volume's archive: appends to the change log, adds newly delivered base backups and deletes
//! expired files. An archive has only one such writer at a time.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use node_base_backup::BaseBackup;
use node_core::ids::VersionVector;
use node_core::wire::ChangeFeedItem;

use crate::directory::{
    self, BACKUP_REQUEST_FILE, PENDING_BACKUP_DIR, base_backup_path, bulk_payload_path, chunk_path,
};
use crate::{
    Archive, ArchiveError, ArchiveHead, ArchiveIndex, BaseBackupInfo, ChangeLogRecorder, ChunkEncoder,
    ChunkEntry, ChunkSummary, RestorePoint, TimeIndexEntry, backup_version_vector,
};

/// A change log file (chunk) is closed, and a new one started, once it reaches this size.
const CHUNK_BYTES: u64 = 16 << 20;

/// Appends a volume's change log to its archive.
pub struct ArchiveWriter {
    archive: Archive,
    dir: PathBuf,
    recorder: ChangeLogRecorder,
    /// The index of the archive's files. Its last change log file is the one being written.
    index: ArchiveIndex,
    chunk: Option<(File, ChunkEncoder)>,
    /// The change log position of a new base backup that cannot be used until the archive records a restore
    /// point at or after that position.
    pending_backup: Option<VersionVector>,
    /// The number of the last change log file that was completed, even if that file has since been damaged or
    /// removed.
    completed: u64,
    /// True once a reader that found damage has requested a new base backup, and the change log file that was
    /// open at that time has been completed.
    backup_requested: bool,
}

impl ArchiveWriter {
    /// Opens a volume's archive for appending, truncating any partial frame left by a crash.
    pub fn open(archive: &Archive, volume: u64) -> Result<ArchiveWriter, ArchiveError> {
        let dir = archive.volume_dir(volume);
        for inner in ["seeds", "chunks", "records"] {
            let inner = dir.join(inner);
            fs::create_dir_all(&inner).map_err(ArchiveError::io("create", &inner))?;
        }
        let mut known = directory::load_index(&dir)?;
        let at = known.chunks.last().map_or_else(VersionVector::new, |(_, chunk)| chunk.to.clone());
        let last = known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        // Each base backup is named after its first restore point, and a crash may have lost that restore
        // point from the end of the change log. Remove such backups, so that a new one is requested.
        let newest = last.as_ref().map_or(RestorePoint::default(), |mark| mark.requested_at);
        for lost in known.backups.extract_if(.., |seed| seed.since > newest) {
            remove_dir(&base_backup_path(&dir, lost.since))?;
        }
        let recorder = ChangeLogRecorder::new(at, last);
        let (archive, completed) = (archive.clone(), ArchiveHead::read(&dir).map_or(0, |head| head.number));
        let mut writer = ArchiveWriter {
            archive,
            dir,
            recorder,
            index: known,
            chunk: None,
            pending_backup: None,
            completed,
            backup_requested: false,
        };
        writer.reopen_last_chunk()?;
        Ok(writer)
    }
    /// Reopens the last change log file for appending if it is incomplete.
    fn reopen_last_chunk(&mut self) -> Result<(), ArchiveError> {
        let Some((number, _)) = self.index.chunks.last() else { return Ok(()) };
        let path = chunk_path(&self.dir, *number);
        // A completed change log file is never modified, because it may already have been uploaded to the
        // object store.
        if *number <= self.completed || directory::read_summary(&path).is_ok() {
            return Ok(());
        }
        let chunk = directory::load_chunk(&path)?.chunk;
        let mut file = OpenOptions::new().write(true).open(&path).map_err(ArchiveError::io("open", &path))?;
        let truncated = file
            .set_len(chunk.summary().bytes)
            .and_then(|()| io::Seek::seek(&mut file, io::SeekFrom::End(0)));
        truncated.map_err(ArchiveError::io("write", &path))?;
        self.chunk = Some((file, chunk));
        Ok(())
    }
    /// Returns the version vector up to which the change log has been archived.
    pub fn position(&self) -> &VersionVector {
        self.recorder.position()
    }
    /// Returns the time ranges in which every point is restorable, oldest first.
    pub fn restorable_ranges(&self) -> Vec<(RestorePoint, RestorePoint)> {
        self.index.restorable_ranges()
    }
    /// Returns a pair that identifies the latest restorable state: the change log position of the last
    /// restore point, and the time of the newest base backup.
    pub fn latest_restorable_state(&self) -> (Option<VersionVector>, Option<RestorePoint>) {
        (self.last_time_entry().map(|mark| mark.at.clone()), self.index.backups.last().map(|seed| seed.since))
    }
    fn last_time_entry(&self) -> Option<&TimeIndexEntry> {
        self.index.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.as_ref())
    }
    /// Returns whether all queued time index entries have been written.
    pub fn is_caught_up(&self) -> bool {
        self.recorder.is_caught_up()
    }
    /// Returns whether the end of the change log can be restored from the newest base backup.
    pub fn is_latest_restorable(&self) -> bool {
        self.index.backups.last().is_some_and(|seed| self.index.is_contiguous_from(&seed.at))
    }
    pub fn bulk_payload_dir(&self) -> PathBuf {
        self.dir.join("records")
    }
    /// Resumes archiving at the position `at`, leaving a gap in the change log.
    pub fn skip_to(&mut self, at: VersionVector) -> Result<(), ArchiveError> {
        self.complete_chunk()?;
        self.recorder = ChangeLogRecorder::new(at, self.last_time_entry().cloned());
        self.discard_pending_backup()
    }
    /// Appends the change log items that are not archived yet. The data files of any large transactions among
    /// them (bulk payloads) must already be in the archive.
    pub fn append_items(&mut self, items: Vec<ChangeFeedItem>) -> Result<(), ArchiveError> {
        let from = self.recorder.position().clone();
        let items = self.recorder.accept_items(items);
        if !items.is_empty() {
            self.write_entry(&from, &ChunkEntry::Items(items))?;
        }
        self.write_ready_time_entries()
    }
    /// Adds an entry that maps a time to a change log position. The entry is written once all transactions up
    /// to that position are archived.
    pub fn add_time_entry(&mut self, mark: TimeIndexEntry) -> Result<(), ArchiveError> {
        self.recorder.queue_time_entry(mark);
        self.write_ready_time_entries()
    }
    fn write_ready_time_entries(&mut self) -> Result<(), ArchiveError> {
        for mark in self.recorder.take_ready_entries() {
            let before = self.chunk.as_ref().and_then(|(_, chunk)| chunk.summary().last.as_ref());
            if before.is_some_and(|before| before.requested_at.is_long_before(mark.requested_at)) {
                self.complete_chunk()?;
            }
            let at = self.recorder.position().clone();
            self.write_entry(&at, &ChunkEntry::TimeIndexEntry(mark.clone()))?;
            if self.pending_backup.as_ref().is_some_and(|seed| mark.at.covers(seed)) {
                let (new, since) = (self.dir.join("seeds").join(PENDING_BACKUP_DIR), mark.requested_at);
                let backup_dir = base_backup_path(&self.dir, since);
                fs::rename(&new, &backup_dir).map_err(ArchiveError::io("rename", &new))?;
                self.index.backups.extend(self.pending_backup.take().map(|at| BaseBackupInfo { since, at }));
                if std::mem::take(&mut self.backup_requested) {
                    remove_file(&self.dir.join(BACKUP_REQUEST_FILE))?;
                }
            }
        }
        Ok(())
    }
    fn write_entry(&mut self, from: &VersionVector, entry: &ChunkEntry) -> Result<(), ArchiveError> {
        if self.chunk.is_none() {
            let number = self.index.chunks.last().map_or(0, |(number, _)| *number).max(self.completed) + 1;
            let path = chunk_path(&self.dir, number);
            let (chunk, bytes) = ChunkEncoder::start(from.clone());
            let file = File::create(&path).and_then(|mut file| file.write_all(&bytes).map(|()| file));
            self.index.chunks.push((number, chunk.summary().clone()));
            self.chunk = Some((file.map_err(ArchiveError::io("write", &path))?, chunk));
        }
        let (file, chunk) = self.chunk.as_mut().expect("a chunk was opened above");
        let written = file.write_all(&chunk.append(entry));
        let known = self.index.chunks.last_mut().expect("the open chunk is the last one in the index");
        known.1 = chunk.summary().clone();
        let (number, long) = (known.0, known.1.bytes >= CHUNK_BYTES);
        written.map_err(ArchiveError::io("write", &chunk_path(&self.dir, number)))?;
        if long { self.complete_chunk() } else { Ok(()) }
    }
    /// Completes and syncs the open change log file. The next entry starts a new file.
    pub fn complete_chunk(&mut self) -> Result<(), ArchiveError> {
        let Some((mut file, chunk)) = self.chunk.take() else { return Ok(()) };
        let number = self.index.chunks.last().expect("the open chunk is the last one in the index").0;
        let path = chunk_path(&self.dir, number);
        let written = file.write_all(&chunk.finish()).and_then(|()| node_os::file::sync_all(&file));
        // The change log file's directory entry must be durable before the `head` file records it as the
        // newest complete file.
        let written = written.and_then(|()| node_atomic_file::sync_dir(&self.dir.join("chunks")));
        written.map_err(ArchiveError::io("write", &path))?;
        self.completed = number;
        ArchiveHead {
            number,
            last: self.last_time_entry().map_or(RestorePoint::default(), |mark| mark.requested_at),
        }
        .write(&self.dir)
    }

    // ---- base backups ----

    /// Adds a newly delivered base backup to the archive, if there is one. Returns whether the archive is
    /// still waiting for a base backup.
    pub fn poll_base_backup(&mut self, now: RestorePoint, window_ms: u64) -> Result<bool, ArchiveError> {
        if self.pending_backup.is_some() {
            return Ok(false);
        }
        if !self.backup_requested && self.dir.join(BACKUP_REQUEST_FILE).exists() {
            // A reader found damage and requested a new base backup. The damage may be in the open change log
            // file, so complete that file, and the new backup will not depend on it.
            self.complete_chunk()?;
            self.backup_requested = true;
        }
        if !self.backup_requested && !self.index.needs_base_backup(now, window_ms) {
            return Ok(false);
        }
        let new = self.dir.join("seeds").join(PENDING_BACKUP_DIR);
        if !new.exists() {
            return Ok(true);
        }
        let Ok(seed) = BaseBackup::open(&new) else {
            return self.discard_pending_backup().map(|()| true);
        };
        let at = backup_version_vector(seed.manifest());
        if !self.index.is_contiguous_from(&at) {
            // Discard this base backup: it was taken before a gap in the change log, so no later time can be
            // restored from it.
            self.discard_pending_backup()?;
            return Ok(true);
        }
        self.recorder.note_base_backup(&at);
        self.pending_backup = Some(at);
        Ok(false)
    }
    fn discard_pending_backup(&mut self) -> Result<(), ArchiveError> {
        self.pending_backup = None;
        remove_dir(&self.dir.join("seeds").join(PENDING_BACKUP_DIR))
    }

    // ---- pruning ----

    /// Deletes the archive files, of the current and earlier volumes, that are not needed to restore any time
    /// at or after `start`. Does nothing while a reader holds the archive's lock.
    pub fn prune(&mut self, start: RestorePoint) -> Result<(), ArchiveError> {
        let exclusive_lock = self.archive.try_lock_exclusive()?;
        if exclusive_lock.is_some() { self.remove_unneeded(start) } else { Ok(()) }
    }
    fn remove_unneeded(&mut self, start: RestorePoint) -> Result<(), ArchiveError> {
        for dir in self.archive.volume_dirs()?.into_iter().filter(|dir| *dir != self.dir) {
            let known = directory::load_index(&dir)?;
            let newest = known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.as_ref());
            if newest.is_none_or(|mark| mark.requested_at < start) {
                remove_dir(&dir)?;
            }
        }
        let unneeded = self.index.plan_prune(start);
        for seed in self.index.backups.drain(..unneeded.backups) {
            remove_dir(&base_backup_path(&self.dir, seed.since))?;
        }
        for (number, chunk) in self.index.chunks.drain(..unneeded.chunks) {
            remove_chunk(&self.dir, number, &chunk)?;
        }
        Ok(())
    }
    /// Frees disk space by taking the first of these steps that applies: delete the archive of an earlier
    /// volume; delete the files from before the second oldest base backup; delete the whole archive. Returns
    /// false if nothing is left to delete or a reader holds the archive's lock.
    pub fn free_disk_space(&mut self) -> Result<bool, ArchiveError> {
        let Some(_exclusive_lock) = self.archive.try_lock_exclusive()? else { return Ok(false) };
        let others = self.archive.volume_dirs()?.into_iter().find(|dir| *dir != self.dir);
        if let Some(oldest) = others {
            return remove_dir(&oldest).map(|()| true);
        }
        if let Some(second) = self.index.backups.get(1).map(|seed| seed.since) {
            return self.remove_unneeded(second).map(|()| true);
        }
        let had_chunks = !self.index.chunks.is_empty();
        // Drop the open change log file without completing it, because the disk may have no space for its
        // summary.
        self.chunk = None;
        let at = self.recorder.position().clone();
        self.index = ArchiveIndex::default();
        self.completed = 0;
        remove_file(&ArchiveHead::path(&self.dir))?;
        self.recorder = ChangeLogRecorder::new(at, None);
        self.discard_pending_backup()?;
        for inner in ["seeds", "chunks", "records"] {
            let inner = self.dir.join(inner);
            remove_dir(&inner)?;
            fs::create_dir_all(&inner).map_err(ArchiveError::io("create", &inner))?;
        }
        Ok(had_chunks)
    }
}

fn remove_dir(path: &Path) -> Result<(), ArchiveError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(ArchiveError::io("remove", path)),
    }
}

fn remove_file(path: &Path) -> Result<(), ArchiveError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(ArchiveError::io("remove", path)),
    }
}

fn remove_chunk(dir: &Path, number: u64, chunk: &ChunkSummary) -> Result<(), ArchiveError> {
    let records = chunk.bulk_payloads.iter().map(|record| bulk_payload_path(dir, *record));
    records.chain([chunk_path(dir, number)]).try_for_each(|path| remove_file(&path))
}
