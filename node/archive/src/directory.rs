//! An archive as whoever goes back in time reads it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_seed::Seed;

use crate::{ArchiveError, Base, ChunkError, Content, Entry, Known, Mark, Moment, Summary, vector};

/// A seed that waits for its first mark.
pub(crate) const NEW: &str = "new";

/// The archives of a cluster: one of each volume that it has had.
#[derive(Clone, Debug)]
pub struct Archive {
    root: PathBuf,
}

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
    /// Nothing goes while this is held.
    _held: File,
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
        look(&self.root.join(volume), before, open)
    }
    /// Those of all volumes.
    pub(crate) fn volumes(&self) -> Result<Vec<PathBuf>, ArchiveError> {
        let dirs = names(&self.root)?.into_iter().filter(|name| name.len() == 16);
        Ok(dirs.map(|name| self.root.join(name)).collect())
    }
    fn lock(&self) -> Result<File, ArchiveError> {
        let path = self.root.join("readers");
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        opened.map_err(ArchiveError::io("open", &path))
    }
    fn lock_shared(&self) -> Result<File, ArchiveError> {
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
    /// How to come to a moment.
    pub fn find(&self, wanted: Moment) -> Result<Found, ArchiveError> {
        let absent = || -> Result<ArchiveError, ArchiveError> {
            let spans = self.spans()?;
            let before = spans.iter().map(|(_, end)| *end).filter(|end| *end < wanted).max();
            let after = spans.iter().map(|(begin, _)| *begin).filter(|begin| *begin > wanted).min();
            Ok(ArchiveError::Absent { before, after })
        };
        if !self.exists() {
            return Err(absent()?);
        }
        let lock = self.lock_shared()?;
        let mut newest: Option<(Mark, usize, Known, PathBuf)> = None;
        for dir in self.volumes()? {
            let known = known(&dir)?;
            let begun =
                |(_, chunk): &(u64, Summary)| chunk.first.as_ref().is_some_and(|mark| mark.asked <= wanted);
            let Some(chunk) = known.chunks.iter().rposition(begun) else { continue };
            let marks = content(&chunk_path(&dir, known.chunks[chunk].0))?.entries.into_iter();
            let marks = marks.filter_map(|entry| match entry {
                Entry::Mark(mark) if mark.asked <= wanted => Some(mark),
                Entry::Mark(_) | Entry::Items(_) => None,
            });
            let Some(mark) = marks.last() else { continue };
            if newest.as_ref().is_none_or(|(other, ..)| other.asked < mark.asked) {
                newest = Some((mark, chunk, known, dir));
            }
        }
        let near = |mark: &Mark| !mark.asked.is_long_before(wanted);
        let Some((mark, chunk, known, dir)) = newest.filter(|(mark, ..)| near(mark)) else {
            return Err(absent()?);
        };
        let Some(way) = known.way(mark.asked, chunk) else { return Err(absent()?) };
        let seed = Seed::open(&seed_path(&dir, known.seeds[way.seed].since))?;
        let chunks = known.chunks[way.chunks].iter().map(|(number, _)| chunk_path(&dir, *number)).collect();
        Ok(Found { mark, seed, chunks, records: dir.join("records"), _held: lock })
    }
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
    look(dir, &Known::default(), false)
}

fn look(dir: &Path, before: &Known, open: bool) -> Result<Known, ArchiveError> {
    let mut known = Known::default();
    for name in names(&dir.join("seeds"))? {
        let Ok(since) = name.parse().map(Moment) else { continue };
        if let Some(seed) = before.seeds.iter().find(|seed| seed.since == since) {
            known.seeds.push(seed.clone());
        } else if let Ok(seed) = Seed::open(&seed_path(dir, since)) {
            known.seeds.push(Base { since, at: vector(seed.about()) });
        }
    }
    for name in names(&dir.join("chunks"))? {
        let Ok(number) = name.parse() else { continue };
        if let Ok(index) = before.chunks.binary_search_by_key(&number, |(number, _)| *number) {
            known.chunks.push(before.chunks[index].clone());
            continue;
        }
        let path = chunk_path(dir, number);
        let found = match summary(&path) {
            Err(_) if open => continue,
            // One that is not complete has to be read.
            Err(_) => content(&path).map(|content| content.chunk.summary().clone()),
            found => found,
        };
        match found {
            Ok(summary) => known.chunks.push((number, summary)),
            Err(ArchiveError::Chunk { source: ChunkError::Damaged | ChunkError::Unreadable(_), .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(known)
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

impl Found {
    /// What a chunk holds, in order.
    pub fn entries(&self, chunk: &Path) -> Result<Vec<Entry>, ArchiveError> {
        content(chunk).map(|content| content.entries)
    }
}
