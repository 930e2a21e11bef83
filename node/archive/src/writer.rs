//! A volume's archive as its only writer has it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use node_base_backup::Seed;
use node_core::ids::Vector;
use node_core::wire::FeedItem;

use crate::directory::{self, NEW, SEED_REQUEST, chunk_path, record_path, seed_path};
use crate::{
    Archive, ArchiveError, Base, Chunk, Entry, Head, Known, Mark, Moment, Recorder, Summary, vector,
};

/// A chunk is complete when it is so long.
const CHUNK_BYTES: u64 = 16 << 20;

/// Records a volume's history.
pub struct Writer {
    archive: Archive,
    dir: PathBuf,
    recorder: Recorder,
    /// The last chunk is the one in the making.
    known: Known,
    chunk: Option<(File, Chunk)>,
    /// There is a seed that waits for a mark which has all of it.
    pending: Option<Vector>,
    /// The number of the last chunk that was completed, even if its file has since been damaged or removed.
    completed: u64,
    /// A reader has asked for a new seed, and the chunk that was open then has been completed.
    seed_requested: bool,
}

impl Writer {
    /// Goes on with what is there. What a crash has left in part is cut off.
    pub fn open(archive: &Archive, volume: u64) -> Result<Writer, ArchiveError> {
        let dir = archive.volume(volume);
        for inner in ["seeds", "chunks", "records"] {
            let inner = dir.join(inner);
            fs::create_dir_all(&inner).map_err(ArchiveError::io("create", &inner))?;
        }
        let mut known = directory::known(&dir)?;
        let at = known.chunks.last().map_or_else(Vector::new, |(_, chunk)| chunk.to.clone());
        let last = known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        // A crash may have taken the mark that named a seed: then another one is wanted.
        let newest = last.as_ref().map_or(Moment::default(), |mark| mark.asked);
        for lost in known.seeds.extract_if(.., |seed| seed.since > newest) {
            remove_dir(&seed_path(&dir, lost.since))?;
        }
        let recorder = Recorder::new(at, last);
        let (archive, completed) = (archive.clone(), Head::read(&dir).map_or(0, |head| head.number));
        let mut writer = Writer {
            archive,
            dir,
            recorder,
            known,
            chunk: None,
            pending: None,
            completed,
            seed_requested: false,
        };
        writer.go_on()?;
        Ok(writer)
    }
    /// Opens the chunk that was in the making.
    fn go_on(&mut self) -> Result<(), ArchiveError> {
        let Some((number, _)) = self.known.chunks.last() else { return Ok(()) };
        let path = chunk_path(&self.dir, *number);
        // A chunk that was completed is never changed again, because a store may have a copy of it.
        if *number <= self.completed || directory::summary(&path).is_ok() {
            return Ok(());
        }
        let chunk = directory::content(&path)?.chunk;
        let mut file = OpenOptions::new().write(true).open(&path).map_err(ArchiveError::io("open", &path))?;
        let cut = file
            .set_len(chunk.summary().bytes)
            .and_then(|()| io::Seek::seek(&mut file, io::SeekFrom::End(0)));
        cut.map_err(ArchiveError::io("write", &path))?;
        self.chunk = Some((file, chunk));
        Ok(())
    }
    /// Everything up to here is recorded.
    pub fn at(&self) -> &Vector {
        self.recorder.at()
    }
    /// The newest moment that can be reached, and from when on.
    pub fn spans(&self) -> Vec<(Moment, Moment)> {
        self.known.spans()
    }
    /// What the newest restorable point consists of: the vector of the last mark, and the newest seed.
    pub fn restorable(&self) -> (Option<Vector>, Option<Moment>) {
        (self.last_mark().map(|mark| mark.at.clone()), self.known.seeds.last().map(|seed| seed.since))
    }
    fn last_mark(&self) -> Option<&Mark> {
        self.known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.as_ref())
    }
    /// Whether every mark is recorded.
    pub fn is_marked(&self) -> bool {
        self.recorder.is_marked()
    }
    /// Whether the present can be reached.
    pub fn is_served(&self) -> bool {
        self.known.seeds.last().is_some_and(|seed| self.known.reaches(&seed.at))
    }
    /// Where bulk records go.
    pub fn records(&self) -> PathBuf {
        self.dir.join("records")
    }
    /// The history goes on here, and what is between is gone.
    pub fn skip_to(&mut self, at: Vector) -> Result<(), ArchiveError> {
        self.complete()?;
        self.recorder = Recorder::new(at, self.last_mark().cloned());
        self.forget_new()
    }
    /// Records what is new of these. The bulk records that they name are there.
    pub fn take(&mut self, items: Vec<FeedItem>) -> Result<(), ArchiveError> {
        let from = self.recorder.at().clone();
        let items = self.recorder.take(items);
        if !items.is_empty() {
            self.write(&from, &Entry::Items(items))?;
        }
        self.write_marks()
    }
    /// Somebody has said what was acknowledged at a moment.
    pub fn mark(&mut self, mark: Mark) -> Result<(), ArchiveError> {
        self.recorder.mark(mark);
        self.write_marks()
    }
    fn write_marks(&mut self) -> Result<(), ArchiveError> {
        for mark in self.recorder.due() {
            let before = self.chunk.as_ref().and_then(|(_, chunk)| chunk.summary().last.as_ref());
            if before.is_some_and(|before| before.asked.is_long_before(mark.asked)) {
                self.complete()?;
            }
            let at = self.recorder.at().clone();
            self.write(&at, &Entry::Mark(mark.clone()))?;
            if self.pending.as_ref().is_some_and(|seed| mark.at.covers(seed)) {
                let (new, since) = (self.dir.join("seeds").join(NEW), mark.asked);
                let place = seed_path(&self.dir, since);
                fs::rename(&new, &place).map_err(ArchiveError::io("rename", &new))?;
                self.known.seeds.extend(self.pending.take().map(|at| Base { since, at }));
                if std::mem::take(&mut self.seed_requested) {
                    remove_file(&self.dir.join(SEED_REQUEST))?;
                }
            }
        }
        Ok(())
    }
    fn write(&mut self, from: &Vector, entry: &Entry) -> Result<(), ArchiveError> {
        if self.chunk.is_none() {
            let number = self.known.chunks.last().map_or(0, |(number, _)| *number).max(self.completed) + 1;
            let path = chunk_path(&self.dir, number);
            let (chunk, bytes) = Chunk::begin(from.clone());
            let file = File::create(&path).and_then(|mut file| file.write_all(&bytes).map(|()| file));
            self.known.chunks.push((number, chunk.summary().clone()));
            self.chunk = Some((file.map_err(ArchiveError::io("write", &path))?, chunk));
        }
        let (file, chunk) = self.chunk.as_mut().expect("it was just begun");
        let written = file.write_all(&chunk.put(entry));
        let known = self.known.chunks.last_mut().expect("it is the last one");
        known.1 = chunk.summary().clone();
        let (number, long) = (known.0, known.1.bytes >= CHUNK_BYTES);
        written.map_err(ArchiveError::io("write", &chunk_path(&self.dir, number)))?;
        if long { self.complete() } else { Ok(()) }
    }
    /// Completes the chunk in the making: the next one begins with what comes next.
    pub fn complete(&mut self) -> Result<(), ArchiveError> {
        let Some((mut file, chunk)) = self.chunk.take() else { return Ok(()) };
        let number = self.known.chunks.last().expect("it is the last one").0;
        let path = chunk_path(&self.dir, number);
        let written = file.write_all(&chunk.end()).and_then(|()| file.sync_all());
        // The chunk's name must be durable before the head refers to it.
        let written = written.and_then(|()| File::open(self.dir.join("chunks"))?.sync_all());
        written.map_err(ArchiveError::io("write", &path))?;
        self.completed = number;
        Head { number, last: self.last_mark().map_or(Moment::default(), |mark| mark.asked) }.write(&self.dir)
    }

    // ---- seeds ----

    /// Looks for a seed that somebody has made for this archive. Whether one is wanted still.
    pub fn look_for_seed(&mut self, now: Moment, window_ms: u64) -> Result<bool, ArchiveError> {
        if self.pending.is_some() {
            return Ok(false);
        }
        if !self.seed_requested && self.dir.join(SEED_REQUEST).exists() {
            // The damage may be in the open chunk, so the new seed must not need that one.
            self.complete()?;
            self.seed_requested = true;
        }
        if !self.seed_requested && !self.known.wants_seed(now, window_ms) {
            return Ok(false);
        }
        let new = self.dir.join("seeds").join(NEW);
        if !new.exists() {
            return Ok(true);
        }
        let Ok(seed) = Seed::open(&new) else {
            return self.forget_new().map(|()| true);
        };
        let at = vector(seed.about());
        if !self.known.reaches(&at) {
            // It was made before the gap.
            self.forget_new()?;
            return Ok(true);
        }
        self.recorder.seeded(&at);
        self.pending = Some(at);
        Ok(false)
    }
    fn forget_new(&mut self) -> Result<(), ArchiveError> {
        self.pending = None;
        remove_dir(&self.dir.join("seeds").join(NEW))
    }

    // ---- what goes ----

    /// Removes what is not needed to come to any moment from `start` on, of this volume and of those before it. Not while
    /// somebody reads.
    pub fn prune(&mut self, start: Moment) -> Result<(), ArchiveError> {
        let alone = self.archive.lock_alone()?;
        if alone.is_some() { self.remove_unneeded(start) } else { Ok(()) }
    }
    fn remove_unneeded(&mut self, start: Moment) -> Result<(), ArchiveError> {
        for dir in self.archive.volumes()?.into_iter().filter(|dir| *dir != self.dir) {
            let known = directory::known(&dir)?;
            let newest = known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.as_ref());
            if newest.is_none_or(|mark| mark.asked < start) {
                remove_dir(&dir)?;
            }
        }
        let unneeded = self.known.unneeded(start);
        for seed in self.known.seeds.drain(..unneeded.seeds) {
            remove_dir(&seed_path(&self.dir, seed.since))?;
        }
        for (number, chunk) in self.known.chunks.drain(..unneeded.chunks) {
            remove_chunk(&self.dir, number, &chunk)?;
        }
        Ok(())
    }
    /// Makes room: older volumes go, then what the second oldest seed does not need. Without one everything goes, and the
    /// history begins anew. False if nothing can go: there is nothing left, or somebody reads.
    pub fn make_room(&mut self) -> Result<bool, ArchiveError> {
        let Some(_alone) = self.archive.lock_alone()? else { return Ok(false) };
        let others = self.archive.volumes()?.into_iter().find(|dir| *dir != self.dir);
        if let Some(oldest) = others {
            return remove_dir(&oldest).map(|()| true);
        }
        if let Some(second) = self.known.seeds.get(1).map(|seed| seed.since) {
            return self.remove_unneeded(second).map(|()| true);
        }
        let had = !self.known.chunks.is_empty();
        // Without room for its end it is not completed.
        self.chunk = None;
        let at = self.recorder.at().clone();
        self.known = Known::default();
        self.completed = 0;
        remove_file(&Head::path(&self.dir))?;
        self.recorder = Recorder::new(at, None);
        self.forget_new()?;
        for inner in ["seeds", "chunks", "records"] {
            let inner = self.dir.join(inner);
            remove_dir(&inner)?;
            fs::create_dir_all(&inner).map_err(ArchiveError::io("create", &inner))?;
        }
        Ok(had)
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

fn remove_chunk(dir: &Path, number: u64, chunk: &Summary) -> Result<(), ArchiveError> {
    let records = chunk.records.iter().map(|record| record_path(dir, *record));
    records.chain([chunk_path(dir, number)]).try_for_each(|path| remove_file(&path))
}
