//! What objects are called, and what a store holds of a volume by their names.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use node_archive::{Moment, seal, unseal};
use node_base_backup::About;

/// A chunk's name. Its number alone may be used twice, once everything had to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChunkName {
    /// The first mark in it, and the last one. Without any both are the next one behind it.
    pub(crate) first: Moment,
    pub(crate) last: Moment,
    pub(crate) number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SeedName {
    /// The first moment that it serves.
    pub(crate) since: Moment,
    /// Whoever begins from it goes on with this chunk.
    pub(crate) begins: ChunkName,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    /// A file of seeds, by its checksum.
    File(u128),
    Seed(SeedName),
    Snapshot(String),
    Chunk(ChunkName),
    /// What a large transaction of that chunk wrote, by its file's name.
    Record(ChunkName, String),
    /// See [`FolderHead`].
    Head,
}

/// A position in a folder's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    Chunk(ChunkName),
    /// The numbers of the neighbours show that this chunk is missing. The rest of its name is unknown.
    Hole(u64),
}

impl Slot {
    pub(crate) fn chunk(&self) -> Option<ChunkName> {
        match self {
            Slot::Chunk(chunk) => Some(*chunk),
            Slot::Hole(_) => None,
        }
    }
    pub(crate) fn holds(&self, chunk: ChunkName) -> bool {
        self.chunk().is_some_and(|own| own.is_version_of(chunk))
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Slot::Chunk(chunk) => Object::Chunk(*chunk).fmt(f),
            Slot::Hole(number) => write!(f, "chunks/*-{number:010}/history"),
        }
    }
}

/// The newest chunk and seed that were uploaded to a folder. Without it, their loss would look like an earlier end of the history.
/// Folders of earlier releases have no head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FolderHead {
    pub(crate) chunk: ChunkName,
    pub(crate) seed: Option<SeedName>,
    /// The host and the directory of the archive that wrote it.
    pub(crate) location: String,
}

impl FolderHead {
    pub(crate) fn encode(&self) -> String {
        let seed = self.seed.map(|seed| Object::Seed(seed).to_string()).unwrap_or_default();
        seal(&format!("{}\n{seed}\n{}", self.chunk, self.location))
    }
    /// A damaged head counts as absent: it holds no data.
    pub(crate) fn decode(bytes: &[u8]) -> Option<FolderHead> {
        let mut lines = unseal(bytes)?.split('\n');
        let chunk = ChunkName::parse(lines.next()?)?;
        let seed =
            if let Some(Object::Seed(seed)) = Object::parse(lines.next()?) { Some(seed) } else { None };
        Some(FolderHead { chunk, seed, location: lines.next()?.to_owned() })
    }
}

/// What the description of a seed or a snapshot says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) made: u64,
    /// The size of each file, by its checksum.
    pub(crate) files: BTreeMap<u128, u64>,
}

impl Contents {
    pub(crate) fn of(about: &About) -> Contents {
        Contents {
            made: about.made,
            files: about.files.iter().map(|part| (part.checksum, part.bytes)).collect(),
        }
    }
}

impl fmt::Display for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016}-{:016}-{:010}", self.first.0, self.last.0, self.number)
    }
}

impl ChunkName {
    /// A chunk that was open at a shutdown is uploaded as it is, and again with a later end once it has been completed.
    pub(crate) fn is_version_of(self, other: ChunkName) -> bool {
        (self.first, self.number) == (other.first, other.number)
    }
    fn parse(text: &str) -> Option<ChunkName> {
        let mut numbers = text.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        let name = ChunkName { first: Moment(next()?), last: Moment(next()?), number: next()? };
        numbers.next().is_none().then_some(name)
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Object::File(checksum) => write!(f, "files/{checksum:032x}"),
            Object::Seed(SeedName { since, begins }) => write!(f, "seeds/{:016}.{begins}", since.0),
            Object::Snapshot(name) => write!(f, "snapshots/{name}"),
            Object::Chunk(chunk) => write!(f, "chunks/{chunk}/history"),
            Object::Record(chunk, name) => write!(f, "chunks/{chunk}/{name}"),
            Object::Head => write!(f, "head"),
        }
    }
}

impl Object {
    /// By its name within the volume's folder; nothing if it is not one of ours.
    pub(crate) fn parse(text: &str) -> Option<Object> {
        let mut parts = text.split('/');
        let object = match (parts.next()?, parts.next()?, parts.next()) {
            ("files", checksum, None) => Object::File(u128::from_str_radix(checksum, 16).ok()?),
            ("seeds", name, None) => {
                let (since, begins) = name.split_once('.')?;
                let since = Moment(since.parse().ok()?);
                Object::Seed(SeedName { since, begins: ChunkName::parse(begins)? })
            }
            ("snapshots", name, None) => Object::Snapshot(name.to_owned()),
            ("chunks", chunk, Some("history")) => Object::Chunk(ChunkName::parse(chunk)?),
            ("chunks", chunk, Some(name)) if name.ends_with(".rec") => {
                Object::Record(ChunkName::parse(chunk)?, name.to_owned())
            }
            _ => return None,
        };
        parts.next().is_none().then_some(object)
    }
}

/// What a store holds of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) files: BTreeSet<u128>,
    /// With their descriptions, where those have been read.
    pub(crate) seeds: BTreeMap<SeedName, Option<Contents>>,
    pub(crate) snapshots: BTreeMap<String, Option<Contents>>,
    pub(crate) chunks: BTreeSet<ChunkName>,
    pub(crate) records: BTreeSet<(ChunkName, String)>,
    pub(crate) head: Option<FolderHead>,
    /// As the last listing gave them.
    pub(crate) sizes: BTreeMap<Object, u64>,
}

impl Held {
    pub(crate) fn add(&mut self, object: Object) {
        match object {
            Object::File(checksum) => drop(self.files.insert(checksum)),
            Object::Seed(seed) => drop(self.seeds.entry(seed).or_default()),
            Object::Snapshot(name) => drop(self.snapshots.entry(name).or_default()),
            Object::Chunk(chunk) => drop(self.chunks.insert(chunk)),
            Object::Record(chunk, name) => drop(self.records.insert((chunk, name))),
            Object::Head => {}
        }
    }
    pub(crate) fn remove(&mut self, object: &Object) {
        self.sizes.remove(object);
        match object {
            Object::File(checksum) => drop(self.files.remove(checksum)),
            Object::Seed(seed) => drop(self.seeds.remove(seed)),
            Object::Snapshot(name) => drop(self.snapshots.remove(name)),
            Object::Chunk(chunk) => drop(self.chunks.remove(chunk)),
            Object::Record(chunk, name) => drop(self.records.remove(&(*chunk, name.clone()))),
            Object::Head => self.head = None,
        }
    }
    pub(crate) fn has(&self, object: &Object) -> bool {
        match object {
            Object::File(checksum) => self.files.contains(checksum),
            Object::Seed(seed) => self.seeds.contains_key(seed),
            Object::Snapshot(name) => self.snapshots.contains_key(name),
            Object::Chunk(chunk) => self.chunks.contains(chunk),
            Object::Record(chunk, name) => self.records.contains(&(*chunk, name.clone())),
            Object::Head => self.head.is_some(),
        }
    }
    /// The description of a seed or a snapshot.
    pub(crate) fn contents(&self, object: &Object) -> Option<&Contents> {
        match object {
            Object::Seed(seed) => self.seeds.get(seed)?.as_ref(),
            Object::Snapshot(name) => self.snapshots.get(name)?.as_ref(),
            Object::File(_) | Object::Chunk(_) | Object::Record(..) | Object::Head => None,
        }
    }
    pub(crate) fn describe(&mut self, object: &Object, contents: Option<Contents>) {
        match object {
            Object::Seed(seed) => drop(self.seeds.insert(*seed, contents)),
            Object::Snapshot(name) => drop(self.snapshots.insert(name.clone(), contents)),
            Object::File(_) | Object::Chunk(_) | Object::Record(..) | Object::Head => {}
        }
    }
    /// Treats the files as missing whose listed size differs from their description.
    pub(crate) fn forget_wrong_sizes(&mut self, contents: &Contents) {
        for (file, bytes) in &contents.files {
            if self.sizes.get(&Object::File(*file)).is_some_and(|listed| listed != bytes) {
                self.files.remove(file);
            }
        }
    }
    fn complete(&self, object: &Object) -> Option<&Contents> {
        self.contents(object).filter(|contents| contents.files.keys().all(|file| self.files.contains(file)))
    }
    /// The seeds whose description is readable and whose files are all there, the oldest first.
    pub(crate) fn complete_seeds(&self) -> impl Iterator<Item = SeedName> {
        self.seeds.keys().copied().filter(|seed| self.complete(&Object::Seed(*seed)).is_some())
    }
    /// When a snapshot was made, if all of it is there.
    pub(crate) fn complete_snapshot(&self, name: &str) -> Option<u64> {
        self.complete(&Object::Snapshot(name.to_owned())).map(|contents| contents.made)
    }
    /// The seeds that are listed or that the head names.
    pub(crate) fn expected_seeds(&self) -> impl Iterator<Item = SeedName> {
        let named =
            self.head.as_ref().and_then(|head| head.seed).filter(|seed| !self.seeds.contains_key(seed));
        self.seeds.keys().copied().chain(named)
    }
    pub(crate) fn records_of(&self, chunk: ChunkName) -> impl Iterator<Item = &String> {
        self.records
            .range((chunk, String::new())..)
            .take_while(move |(of, _)| *of == chunk)
            .map(|(_, name)| name)
    }
    /// The chunks that are listed or that another object names, in order, each in its longest version.
    pub(crate) fn timeline(&self) -> Vec<ChunkName> {
        let mut all = self.chunks.clone();
        all.extend(
            self.expected_seeds().map(|seed| seed.begins).chain(self.head.as_ref().map(|head| head.chunk)),
        );
        let mut chunks: Vec<ChunkName> = all.into_iter().rev().collect();
        chunks.dedup_by(|shorter, longer| shorter.is_version_of(*longer));
        chunks.reverse();
        chunks
    }
    /// From the oldest seed to the end of the history, whatever is missing in between.
    pub(crate) fn extent(&self) -> Option<(Moment, Moment)> {
        let (seed, last) = (self.seeds.keys().next()?, self.chunks.last()?.last);
        (seed.since <= last).then_some((seed.since, last))
    }
    /// The newest period for which no seed file and no chunk is missing. `gaps`: chunks that do not continue their predecessors.
    pub(crate) fn span(&self, gaps: &BTreeSet<ChunkName>) -> Option<(Moment, Moment)> {
        let mut chunks = self.timeline();
        chunks.retain(|chunk| self.chunks.contains(chunk));
        let seeds: Vec<SeedName> = self.complete_seeds().collect();
        let runs = chunks.chunk_by(|one, next| one.number + 1 == next.number && !gaps.contains(next));
        runs.rev().find_map(|run| {
            let last = run.last()?.last;
            let begins_here = |seed: &&SeedName| run.iter().any(|chunk| chunk.is_version_of(seed.begins));
            seeds.iter().filter(|seed| seed.since <= last).find(begins_here).map(|seed| (seed.since, last))
        })
    }
    /// Lets a user tell this folder from others.
    pub(crate) fn description(&self, folder: &str) -> String {
        let time = self
            .extent()
            .map_or_else(|| "no history".to_owned(), |(first, last)| format!("{first} to {last}"));
        let writer = self.head.as_ref().map(|head| format!(", written by {}", head.location));
        format!("{folder} ({time}{})", writer.unwrap_or_default())
    }
    pub(crate) fn is_empty(&self) -> bool {
        *self == Held::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_say_what_objects_are() {
        let (first, last) = (Moment(1_798_101_000_000), Moment(1_798_101_030_000));
        let chunk = ChunkName { first, last, number: 7 };
        let seed = SeedName { since: Moment(1_798_101_002_000), begins: chunk };
        let named = [
            (Object::File(0xab), "files/000000000000000000000000000000ab"),
            (Object::Seed(seed), "seeds/0001798101002000.0001798101000000-0001798101030000-0000000007"),
            (Object::Snapshot("v.2_b-1".into()), "snapshots/v.2_b-1"),
            (Object::Chunk(chunk), "chunks/0001798101000000-0001798101030000-0000000007/history"),
            (
                Object::Record(chunk, "a-1.rec".into()),
                "chunks/0001798101000000-0001798101030000-0000000007/a-1.rec",
            ),
        ];
        for (object, name) in named {
            assert_eq!(object.to_string(), name);
            assert_eq!(Object::parse(name), Some(object));
        }
        for other in [
            "",
            "notes.txt",
            "files/x",
            "files/1/2",
            "seeds/1",
            "chunks/1-2-3",
            "chunks/1-2-3/other",
            "chunks/1-2/history",
        ] {
            assert_eq!(Object::parse(other), None, "{other}");
        }
    }
}
