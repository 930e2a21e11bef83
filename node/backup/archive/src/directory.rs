//! Directory layout of an archive, and read access to it for restores.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_base_backup::BaseBackup;
use node_core::ids::BulkPayloadId;

use crate::integrity::read_chunk;
use crate::{
    ArchiveError, ArchiveIndex, BaseBackupInfo, ChunkContents, ChunkSummary, RestorePoint, UnusableFile,
    backup_version_vector,
};

/// Name of the directory that holds a new base backup until the archive has recorded a restore point that
/// includes it.
pub(crate) const PENDING_BACKUP_DIR: &str = "new";
/// A restore or verification that finds a damaged archive file creates this file, to ask the archiving
/// process for a new base backup.
pub(crate) const BACKUP_REQUEST_FILE: &str = "seed-request";

/// Returns whether `name` is a volume ID (16 hexadecimal digits).
pub fn is_volume_id(name: &str) -> bool {
    name.len() == 16 && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// A cluster's archive directory. It has one subdirectory for each storage volume that the cluster has had,
/// named after the volume's ID.
#[derive(Clone, Debug)]
pub struct Archive {
    root: PathBuf,
}

impl Archive {
    pub fn new(root: &Path) -> Archive {
        Archive { root: root.to_owned() }
    }
    pub fn exists(&self) -> bool {
        self.root.exists()
    }
    /// Returns the archive directory of a volume.
    pub fn volume_dir(&self, volume: u64) -> PathBuf {
        self.root.join(format!("{volume:016x}"))
    }
    /// Returns the directory in which to put a base backup that the archive writer has requested.
    pub fn pending_backup_dir(&self, volume: &str) -> PathBuf {
        self.root.join(volume).join("seeds").join(PENDING_BACKUP_DIR)
    }
    pub fn chunk_file(&self, volume: &str, number: u64) -> PathBuf {
        chunk_path(&self.root.join(volume), number)
    }
    /// Returns the directory of a base backup, which is named after its earliest restore point.
    pub fn base_backup_dir(&self, volume: &str, since: RestorePoint) -> PathBuf {
        base_backup_path(&self.root.join(volume), since)
    }
    pub fn bulk_payload_dir(&self, volume: &str) -> PathBuf {
        self.root.join(volume).join("records")
    }
    /// Builds the index of the base backups and change log files in a volume's archive, reusing the entries
    /// in `cached`. Set `open` if the volume is being archived: the file that is still being written is then
    /// omitted.
    pub fn scan_volume(
        &self,
        volume: &str,
        cached: &ArchiveIndex,
        open: bool,
    ) -> Result<ArchiveIndex, ArchiveError> {
        scan(&self.root.join(volume), cached, open).map(|scan| scan.index)
    }
    /// Requests a new base backup from the volume's archive writer, so that later restore points no longer
    /// depend on the existing change log.
    pub fn request_base_backup(&self, volume: &str) {
        request_base_backup(&self.root.join(volume));
    }
    /// Returns the archive directories of all volumes.
    pub(crate) fn volume_dirs(&self) -> Result<Vec<PathBuf>, ArchiveError> {
        let dirs = entry_names(&self.root)?.into_iter().filter(|name| is_volume_id(name));
        Ok(dirs.map(|name| self.root.join(name)).collect())
    }
    fn open_lock_file(&self) -> Result<File, ArchiveError> {
        let path = self.root.join("readers");
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        opened.map_err(ArchiveError::io("open", &path))
    }
    pub(crate) fn lock_shared(&self) -> Result<File, ArchiveError> {
        let lock = self.open_lock_file()?;
        lock.lock_shared().map_err(ArchiveError::io("lock", &self.root))?;
        Ok(lock)
    }
    /// Takes the exclusive lock that is required to delete files. Returns `None` while a reader holds the
    /// shared lock.
    pub(crate) fn try_lock_exclusive(&self) -> Result<Option<File>, ArchiveError> {
        let lock = self.open_lock_file()?;
        Ok(lock.try_lock().is_ok().then_some(lock))
    }
    /// Returns the time ranges in which every point is restorable, oldest first.
    pub fn restorable_ranges(&self) -> Result<Vec<(RestorePoint, RestorePoint)>, ArchiveError> {
        if !self.exists() {
            return Ok(Vec::new());
        }
        let _lock = self.lock_shared()?;
        let mut spans = Vec::new();
        for dir in self.volume_dirs()? {
            spans.extend(load_index(&dir)?.restorable_ranges());
        }
        spans.sort();
        Ok(spans)
    }
}

pub(crate) fn request_base_backup(dir: &Path) {
    // The request is only a hint. If the disk is full or read-only, the next scheduled base backup has the
    // same effect.
    let _ = fs::write(dir.join(BACKUP_REQUEST_FILE), "");
}

pub(crate) fn bulk_payload_path(dir: &Path, record: BulkPayloadId) -> PathBuf {
    dir.join("records").join(format!("{record}.rec"))
}

pub(crate) fn base_backup_path(dir: &Path, since: RestorePoint) -> PathBuf {
    dir.join("seeds").join(format!("{:016}", since.0))
}

pub(crate) fn chunk_path(dir: &Path, number: u64) -> PathBuf {
    dir.join("chunks").join(format!("{number:010}"))
}

/// Returns the sorted entry names of a directory, or an empty list if it does not exist.
pub(crate) fn entry_names(dir: &Path) -> Result<Vec<String>, ArchiveError> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(ArchiveError::io("read", dir))?,
    };
    let mut entry_names: Vec<String> =
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    entry_names.sort();
    Ok(entry_names)
}

/// Builds the index of a volume's archive. Damaged base backups and change log files are omitted, so they
/// appear as gaps in the restorable time ranges.
pub(crate) fn load_index(dir: &Path) -> Result<ArchiveIndex, ArchiveError> {
    scan(dir, &ArchiveIndex::default(), false).map(|scan| scan.index)
}

/// The result of scanning a volume's archive directory. The scan reads only the manifests of base backups and
/// the summaries of change log files.
#[derive(Default)]
pub(crate) struct VolumeArchiveScan {
    pub(crate) index: ArchiveIndex,
    /// The numbers of the change log files (chunks) that do not end with a valid summary.
    pub(crate) unfinished: Vec<u64>,
    pub(crate) bad_backups: BTreeMap<RestorePoint, UnusableFile>,
}

pub(crate) fn scan(dir: &Path, cached: &ArchiveIndex, open: bool) -> Result<VolumeArchiveScan, ArchiveError> {
    let mut scan = VolumeArchiveScan::default();
    for name in entry_names(&dir.join("seeds"))? {
        let Ok(since) = name.parse().map(RestorePoint) else { continue };
        if let Some(backup) = cached.backups.iter().find(|backup| backup.since == since) {
            scan.index.backups.push(backup.clone());
            continue;
        }
        let path = base_backup_path(dir, since);
        match BaseBackup::open(&path) {
            Ok(backup) => scan
                .index
                .backups
                .push(BaseBackupInfo { since, at: backup_version_vector(backup.manifest()) }),
            Err(error) => {
                drop(scan.bad_backups.insert(since, UnusableFile::from_backup_error(&path, &error)))
            }
        }
    }
    for name in entry_names(&dir.join("chunks"))? {
        let Ok(number) = name.parse() else { continue };
        if let Ok(index) = cached.chunks.binary_search_by_key(&number, |(number, _)| *number) {
            scan.index.chunks.push(cached.chunks[index].clone());
            continue;
        }
        let path = chunk_path(dir, number);
        if let Ok(summary) = read_summary(&path) {
            scan.index.chunks.push((number, summary));
            continue;
        }
        scan.unfinished.push(number);
        if !open && let Some(content) = read_chunk(&path)? {
            scan.index.chunks.push((number, content.chunk.summary().clone()));
        }
    }
    Ok(scan)
}

pub(crate) fn load_chunk(path: &Path) -> Result<ChunkContents, ArchiveError> {
    let bytes = fs::read(path).map_err(ArchiveError::io("read", path))?;
    ChunkContents::read(Bytes::from(bytes))
        .map_err(|source| ArchiveError::Chunk { path: path.to_owned(), source })
}

/// Reads the summary at the end of a complete chunk file.
pub(crate) fn read_summary(path: &Path) -> Result<ChunkSummary, ArchiveError> {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        let mut tail = [0; 4];
        file.seek(SeekFrom::Start(length.saturating_sub(4)))?;
        file.read_exact(&mut tail)?;
        let trailer_bytes = (u64::from(u32::from_le_bytes(tail)) + 4).min(length);
        file.seek(SeekFrom::Start(length - trailer_bytes))?;
        let mut end = Vec::new();
        file.read_to_end(&mut end)?;
        Ok(end)
    };
    let end = read().map_err(ArchiveError::io("read", path))?;
    ChunkSummary::from_trailer(&end).map_err(|source| ArchiveError::Chunk { path: path.to_owned(), source })
}
