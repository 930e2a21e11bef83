//! An archive as whoever goes back in time reads it.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_base_backup::Seed;
use node_core::ids::RecordId;

use crate::integrity::read_chunk;
use crate::{ArchiveError, Base, Content, Fault, Known, Moment, Summary, vector};

/// A seed that waits for its first mark.
pub(crate) const NEW: &str = "new";
/// A file by which a reader that found damage asks the writer for a new seed.
pub(crate) const SEED_REQUEST: &str = "seed-request";

/// Whether a name is the id of a volume: 16 hexadecimal digits.
pub fn is_volume(name: &str) -> bool {
    name.len() == 16 && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The archives of a cluster: one of each volume that it has had.
#[derive(Clone, Debug)]
pub struct Archive {
    root: PathBuf,
}

impl Archive {
    pub fn of(root: &Path) -> Archive {
        Archive { root: root.to_owned() }
    }
    pub fn exists(&self) -> bool {
        self.root.exists()
    }
    /// That of a volume.
    pub fn volume(&self, volume: u64) -> PathBuf {
        self.root.join(format!("{volume:016x}"))
    }
    /// The place for a seed that its archive has asked for.
    pub fn place_of_new(&self, volume: &str) -> PathBuf {
        self.root.join(volume).join("seeds").join(NEW)
    }
    /// A chunk of a volume's.
    pub fn place_of_chunk(&self, volume: &str, number: u64) -> PathBuf {
        chunk_path(&self.root.join(volume), number)
    }
    /// A seed of a volume's, by the first moment that it serves.
    pub fn place_of_seed(&self, volume: &str, since: Moment) -> PathBuf {
        seed_path(&self.root.join(volume), since)
    }
    /// Where a volume's bulk records are.
    pub fn place_of_records(&self, volume: &str) -> PathBuf {
        self.root.join(volume).join("records")
    }
    /// What there is of a volume. What was known before is not read again. `open`: it is written to, and the chunk in the making is
    /// left out.
    pub fn look(&self, volume: &str, before: &Known, open: bool) -> Result<Known, ArchiveError> {
        scan(&self.root.join(volume), before, open).map(|scan| scan.known)
    }
    /// Asks the writer of a volume for a new seed, so that the present no longer depends on the history so far.
    pub fn request_seed(&self, volume: &str) {
        request_seed(&self.root.join(volume));
    }
    /// Those of all volumes.
    pub(crate) fn volumes(&self) -> Result<Vec<PathBuf>, ArchiveError> {
        let dirs = names(&self.root)?.into_iter().filter(|name| is_volume(name));
        Ok(dirs.map(|name| self.root.join(name)).collect())
    }
    fn lock(&self) -> Result<File, ArchiveError> {
        let path = self.root.join("readers");
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        opened.map_err(ArchiveError::io("open", &path))
    }
    pub(crate) fn lock_shared(&self) -> Result<File, ArchiveError> {
        let lock = self.lock()?;
        lock.lock_shared().map_err(ArchiveError::io("lock", &self.root))?;
        Ok(lock)
    }
    /// Whoever removes something has it; `None` while somebody reads.
    pub(crate) fn lock_alone(&self) -> Result<Option<File>, ArchiveError> {
        let lock = self.lock()?;
        Ok(lock.try_lock().is_ok().then_some(lock))
    }
    /// From when to when every moment can be reached, the oldest first.
    pub fn spans(&self) -> Result<Vec<(Moment, Moment)>, ArchiveError> {
        if !self.exists() {
            return Ok(Vec::new());
        }
        let _held = self.lock_shared()?;
        let mut spans = Vec::new();
        for dir in self.volumes()? {
            spans.extend(known(&dir)?.spans());
        }
        spans.sort();
        Ok(spans)
    }
}

pub(crate) fn request_seed(dir: &Path) {
    // The request is only a hint: on a full or read-only disk the next scheduled seed serves as well.
    let _ = fs::write(dir.join(SEED_REQUEST), "");
}

pub(crate) fn record_path(dir: &Path, record: RecordId) -> PathBuf {
    dir.join("records").join(format!("{record}.rec"))
}

pub(crate) fn seed_path(dir: &Path, since: Moment) -> PathBuf {
    dir.join("seeds").join(format!("{:016}", since.0))
}

pub(crate) fn chunk_path(dir: &Path, number: u64) -> PathBuf {
    dir.join("chunks").join(format!("{number:010}"))
}

/// Names in a directory, in order; none if there is no directory.
pub(crate) fn names(dir: &Path) -> Result<Vec<String>, ArchiveError> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(ArchiveError::io("read", dir))?,
    };
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// What is in a volume's archive. Damaged seeds and chunks are left out: what is behind them is behind a gap.
pub(crate) fn known(dir: &Path) -> Result<Known, ArchiveError> {
    scan(dir, &Known::default(), false).map(|scan| scan.known)
}

/// A volume's directory, judged by the descriptions of its seeds and the summaries of its chunks.
#[derive(Default)]
pub(crate) struct Scan {
    pub(crate) known: Known,
    /// The numbers of chunks without a valid summary.
    pub(crate) unfinished: Vec<u64>,
    pub(crate) bad_seeds: BTreeMap<Moment, Fault>,
}

pub(crate) fn scan(dir: &Path, before: &Known, open: bool) -> Result<Scan, ArchiveError> {
    let mut scan = Scan::default();
    for name in names(&dir.join("seeds"))? {
        let Ok(since) = name.parse().map(Moment) else { continue };
        if let Some(seed) = before.seeds.iter().find(|seed| seed.since == since) {
            scan.known.seeds.push(seed.clone());
            continue;
        }
        let path = seed_path(dir, since);
        match Seed::open(&path) {
            Ok(seed) => scan.known.seeds.push(Base { since, at: vector(seed.about()) }),
            Err(error) => drop(scan.bad_seeds.insert(since, Fault::of_seed(&path, &error))),
        }
    }
    for name in names(&dir.join("chunks"))? {
        let Ok(number) = name.parse() else { continue };
        if let Ok(index) = before.chunks.binary_search_by_key(&number, |(number, _)| *number) {
            scan.known.chunks.push(before.chunks[index].clone());
            continue;
        }
        let path = chunk_path(dir, number);
        if let Ok(summary) = summary(&path) {
            scan.known.chunks.push((number, summary));
            continue;
        }
        scan.unfinished.push(number);
        if !open && let Some(content) = read_chunk(&path)? {
            scan.known.chunks.push((number, content.chunk.summary().clone()));
        }
    }
    Ok(scan)
}

/// Reads a chunk.
pub(crate) fn content(path: &Path) -> Result<Content, ArchiveError> {
    let bytes = fs::read(path).map_err(ArchiveError::io("read", path))?;
    Content::read(Bytes::from(bytes)).map_err(|source| ArchiveError::Chunk { path: path.to_owned(), source })
}

/// What a complete chunk says of itself at its end.
pub(crate) fn summary(path: &Path) -> Result<Summary, ArchiveError> {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        let mut tail = [0; 4];
        file.seek(SeekFrom::Start(length.saturating_sub(4)))?;
        file.read_exact(&mut tail)?;
        let wanted = (u64::from(u32::from_le_bytes(tail)) + 4).min(length);
        file.seek(SeekFrom::Start(length - wanted))?;
        let mut end = Vec::new();
        file.read_to_end(&mut end)?;
        Ok(end)
    };
    let end = read().map_err(ArchiveError::io("read", path))?;
    Summary::of_end(&end).map_err(|source| ArchiveError::Chunk { path: path.to_owned(), source })
}
