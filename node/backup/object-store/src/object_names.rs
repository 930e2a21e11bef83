//! Object naming in the object store, and the parsed listing of a volume's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use node_archive::{RestorePoint, append_checksum, strip_checksum};
use node_base_backup::BackupManifest;

/// The object store name of a chunk (one file of the change log). The number alone is not unique, because
/// numbering restarts after the local archive is emptied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChunkName {
    /// The first timestamp recorded in the change log chunk. For a chunk without timestamps, `first` and
    /// `last` are both the next timestamp in the change log.
    pub(crate) first: RestorePoint,
    pub(crate) last: RestorePoint,
    pub(crate) number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BaseBackupName {
    /// The earliest point in time that can be restored from this base backup.
    pub(crate) since: RestorePoint,
    /// The first change log chunk to replay on top of this base backup.
    pub(crate) first_chunk: ChunkName,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ObjectName {
    /// A base backup file, identified by its checksum.
    File(u128),
    BaseBackup(BaseBackupName),
    Snapshot(String),
    Chunk(ChunkName),
    /// The data file of a large transaction, identified by its change log chunk and its file name.
    BulkPayload(ChunkName, String),
    /// The object that names the newest change log chunk and base backup uploaded to the folder.
    Head,
}

/// A position in the sequence of change log chunks: either a chunk that exists or one that is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChunkOrGap {
    Chunk(ChunkName),
    /// A chunk that is missing, judging by the numbers of its neighbours. Only its number is known.
    Hole(u64),
}

impl ChunkOrGap {
    pub(crate) fn chunk(&self) -> Option<ChunkName> {
        match self {
            ChunkOrGap::Chunk(chunk) => Some(*chunk),
            ChunkOrGap::Hole(_) => None,
        }
    }
    pub(crate) fn contains(&self, chunk: ChunkName) -> bool {
        self.chunk().is_some_and(|own| own.is_version_of(chunk))
    }
}

impl fmt::Display for ChunkOrGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChunkOrGap::Chunk(chunk) => ObjectName::Chunk(*chunk).fmt(f),
            ChunkOrGap::Hole(number) => write!(f, "chunks/*-{number:010}/history"),
        }
    }
}

/// The content of the `head` object, which names the newest change log chunk and base backup uploaded to a
/// folder. Without it, losing those objects would look like a shorter change log. Folders of earlier releases
/// have no `head` object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LatestUploadsManifest {
    pub(crate) chunk: ChunkName,
    pub(crate) base_backup: Option<BaseBackupName>,
    /// The host and directory of the archive that uploaded these objects.
    pub(crate) location: String,
}

impl LatestUploadsManifest {
    pub(crate) fn encode(&self) -> String {
        let seed = self.base_backup.map(|seed| ObjectName::BaseBackup(seed).to_string()).unwrap_or_default();
        append_checksum(&format!("{}\n{seed}\n{}", self.chunk, self.location))
    }
    /// Parses a head object. A damaged one is treated as absent, because it holds no user data.
    pub(crate) fn decode(bytes: &[u8]) -> Option<LatestUploadsManifest> {
        let mut lines = strip_checksum(bytes)?.split('\n');
        let chunk = ChunkName::parse(lines.next()?)?;
        let seed = if let Some(ObjectName::BaseBackup(seed)) = ObjectName::parse(lines.next()?) {
            Some(seed)
        } else {
            None
        };
        Some(LatestUploadsManifest { chunk, base_backup: seed, location: lines.next()?.to_owned() })
    }
}

/// The parts of a base backup's or snapshot's manifest that are needed to plan uploads and deletions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManifestSummary {
    pub(crate) created_at_ms: u64,
    /// The size of each file, by its checksum.
    pub(crate) files: BTreeMap<u128, u64>,
}

impl ManifestSummary {
    pub(crate) fn from_manifest(manifest: &BackupManifest) -> ManifestSummary {
        ManifestSummary {
            created_at_ms: manifest.created_at_ms,
            files: manifest.files.iter().map(|part| (part.checksum, part.bytes)).collect(),
        }
    }
}

impl fmt::Display for ChunkName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016}-{:016}-{:010}", self.first.0, self.last.0, self.number)
    }
}

impl ChunkName {
    /// Returns whether both names refer to the same change log chunk. A chunk that was still being written at
    /// shutdown is uploaded twice: first as it is, and again with a later end time once it is complete.
    pub(crate) fn is_version_of(self, other: ChunkName) -> bool {
        (self.first, self.number) == (other.first, other.number)
    }
    fn parse(text: &str) -> Option<ChunkName> {
        let mut numbers = text.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        let name = ChunkName { first: RestorePoint(next()?), last: RestorePoint(next()?), number: next()? };
        numbers.next().is_none().then_some(name)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObjectName::File(checksum) => write!(f, "files/{checksum:032x}"),
            ObjectName::BaseBackup(BaseBackupName { since, first_chunk }) => {
                write!(f, "seeds/{:016}.{first_chunk}", since.0)
            }
            ObjectName::Snapshot(name) => write!(f, "snapshots/{name}"),
            ObjectName::Chunk(chunk) => write!(f, "chunks/{chunk}/history"),
            ObjectName::BulkPayload(chunk, name) => write!(f, "chunks/{chunk}/{name}"),
            ObjectName::Head => write!(f, "head"),
        }
    }
}

impl ObjectName {
    /// Parses an object name relative to the volume's folder. Returns `None` for an unrecognized name.
    pub(crate) fn parse(text: &str) -> Option<ObjectName> {
        let mut parts = text.split('/');
        let object = match (parts.next()?, parts.next()?, parts.next()) {
            ("files", checksum, None) => ObjectName::File(u128::from_str_radix(checksum, 16).ok()?),
            ("seeds", name, None) => {
                let (since, first_chunk) = name.split_once('.')?;
                let since = RestorePoint(since.parse().ok()?);
                ObjectName::BaseBackup(BaseBackupName { since, first_chunk: ChunkName::parse(first_chunk)? })
            }
            ("snapshots", name, None) => ObjectName::Snapshot(name.to_owned()),
            ("chunks", chunk, Some("history")) => ObjectName::Chunk(ChunkName::parse(chunk)?),
            ("chunks", chunk, Some(name)) if name.ends_with(".rec") => {
                ObjectName::BulkPayload(ChunkName::parse(chunk)?, name.to_owned())
            }
            _ => return None,
        };
        parts.next().is_none().then_some(object)
    }
}

/// The objects in a volume's folder in the object store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeFolderListing {
    pub(crate) files: BTreeSet<u128>,
    /// The base backups, each with its manifest summary if that has been loaded.
    pub(crate) backups: BTreeMap<BaseBackupName, Option<ManifestSummary>>,
    pub(crate) snapshots: BTreeMap<String, Option<ManifestSummary>>,
    pub(crate) chunks: BTreeSet<ChunkName>,
    pub(crate) bulk_payloads: BTreeSet<(ChunkName, String)>,
    pub(crate) head: Option<LatestUploadsManifest>,
    /// Object sizes from the last listing.
    pub(crate) sizes: BTreeMap<ObjectName, u64>,
}

impl VolumeFolderListing {
    pub(crate) fn add(&mut self, object: ObjectName) {
        match object {
            ObjectName::File(checksum) => drop(self.files.insert(checksum)),
            ObjectName::BaseBackup(seed) => drop(self.backups.entry(seed).or_default()),
            ObjectName::Snapshot(name) => drop(self.snapshots.entry(name).or_default()),
            ObjectName::Chunk(chunk) => drop(self.chunks.insert(chunk)),
            ObjectName::BulkPayload(chunk, name) => drop(self.bulk_payloads.insert((chunk, name))),
            ObjectName::Head => {}
        }
    }
    pub(crate) fn remove(&mut self, object: &ObjectName) {
        self.sizes.remove(object);
        match object {
            ObjectName::File(checksum) => drop(self.files.remove(checksum)),
            ObjectName::BaseBackup(seed) => drop(self.backups.remove(seed)),
            ObjectName::Snapshot(name) => drop(self.snapshots.remove(name)),
            ObjectName::Chunk(chunk) => drop(self.chunks.remove(chunk)),
            ObjectName::BulkPayload(chunk, name) => drop(self.bulk_payloads.remove(&(*chunk, name.clone()))),
            ObjectName::Head => self.head = None,
        }
    }
    pub(crate) fn contains(&self, object: &ObjectName) -> bool {
        match object {
            ObjectName::File(checksum) => self.files.contains(checksum),
            ObjectName::BaseBackup(seed) => self.backups.contains_key(seed),
            ObjectName::Snapshot(name) => self.snapshots.contains_key(name),
            ObjectName::Chunk(chunk) => self.chunks.contains(chunk),
            ObjectName::BulkPayload(chunk, name) => self.bulk_payloads.contains(&(*chunk, name.clone())),
            ObjectName::Head => self.head.is_some(),
        }
    }
    /// Returns the manifest summary of a base backup or snapshot, if it has been loaded.
    pub(crate) fn manifest(&self, object: &ObjectName) -> Option<&ManifestSummary> {
        match object {
            ObjectName::BaseBackup(seed) => self.backups.get(seed)?.as_ref(),
            ObjectName::Snapshot(name) => self.snapshots.get(name)?.as_ref(),
            ObjectName::File(_) | ObjectName::Chunk(_) | ObjectName::BulkPayload(..) | ObjectName::Head => {
                None
            }
        }
    }
    pub(crate) fn set_manifest(&mut self, object: &ObjectName, contents: Option<ManifestSummary>) {
        match object {
            ObjectName::BaseBackup(seed) => drop(self.backups.insert(*seed, contents)),
            ObjectName::Snapshot(name) => drop(self.snapshots.insert(name.clone(), contents)),
            ObjectName::File(_) | ObjectName::Chunk(_) | ObjectName::BulkPayload(..) | ObjectName::Head => {}
        }
    }
    /// Treats files as missing if their listed size differs from the size in the manifest.
    pub(crate) fn drop_files_with_wrong_size(&mut self, contents: &ManifestSummary) {
        for (file, bytes) in &contents.files {
            if self.sizes.get(&ObjectName::File(*file)).is_some_and(|listed| listed != bytes) {
                self.files.remove(file);
            }
        }
    }
    fn manifest_if_complete(&self, object: &ObjectName) -> Option<&ManifestSummary> {
        self.manifest(object).filter(|contents| contents.files.keys().all(|file| self.files.contains(file)))
    }
    /// Returns the base backups whose manifest is readable and whose files all exist, oldest first.
    pub(crate) fn complete_backups(&self) -> impl Iterator<Item = BaseBackupName> {
        self.backups
            .keys()
            .copied()
            .filter(|seed| self.manifest_if_complete(&ObjectName::BaseBackup(*seed)).is_some())
    }
    /// Returns a snapshot's creation time if all its files exist.
    pub(crate) fn complete_snapshot_time(&self, name: &str) -> Option<u64> {
        self.manifest_if_complete(&ObjectName::Snapshot(name.to_owned()))
            .map(|contents| contents.created_at_ms)
    }
    /// Returns the base backups that should exist: those in the listing, and the one that the `head` object
    /// names as the newest.
    pub(crate) fn expected_backups(&self) -> impl Iterator<Item = BaseBackupName> {
        let named = self
            .head
            .as_ref()
            .and_then(|head| head.base_backup)
            .filter(|seed| !self.backups.contains_key(seed));
        self.backups.keys().copied().chain(named)
    }
    pub(crate) fn bulk_payloads_of(&self, chunk: ChunkName) -> impl Iterator<Item = &String> {
        self.bulk_payloads
            .range((chunk, String::new())..)
            .take_while(move |(of, _)| *of == chunk)
            .map(|(_, name)| name)
    }
    /// Returns the change log chunks that are listed or referenced by another object, in order. For a chunk
    /// that was uploaded twice, returns the longer upload.
    pub(crate) fn chunks_in_order(&self) -> Vec<ChunkName> {
        let mut all = self.chunks.clone();
        all.extend(
            self.expected_backups()
                .map(|seed| seed.first_chunk)
                .chain(self.head.as_ref().map(|head| head.chunk)),
        );
        let mut chunks: Vec<ChunkName> = all.into_iter().rev().collect();
        chunks.dedup_by(|shorter, longer| shorter.is_version_of(*longer));
        chunks.reverse();
        chunks
    }
    /// Returns the time range from the oldest base backup to the end of the change log, ignoring gaps.
    pub(crate) fn time_range(&self) -> Option<(RestorePoint, RestorePoint)> {
        let (seed, last) = (self.backups.keys().next()?, self.chunks.last()?.last);
        (seed.since <= last).then_some((seed.since, last))
    }
    /// Returns the newest time range for which no base backup file and no change log chunk is missing. `gaps`
    /// holds the chunks that follow a gap in the change log.
    pub(crate) fn restorable_range(
        &self,
        gaps: &BTreeSet<ChunkName>,
    ) -> Option<(RestorePoint, RestorePoint)> {
        let mut chunks = self.chunks_in_order();
        chunks.retain(|chunk| self.chunks.contains(chunk));
        let seeds: Vec<BaseBackupName> = self.complete_backups().collect();
        let runs = chunks.chunk_by(|one, next| one.number + 1 == next.number && !gaps.contains(next));
        runs.rev().find_map(|run| {
            let last = run.last()?.last;
            let begins_here =
                |seed: &&BaseBackupName| run.iter().any(|chunk| chunk.is_version_of(seed.first_chunk));
            seeds.iter().filter(|seed| seed.since <= last).find(begins_here).map(|seed| (seed.since, last))
        })
    }
    /// Describes the folder by its time range and the archive that wrote it, so that a user can distinguish
    /// it from others.
    pub(crate) fn description(&self, folder: &str) -> String {
        let time = self
            .time_range()
            .map_or_else(|| "no history".to_owned(), |(first, last)| format!("{first} to {last}"));
        let writer = self.head.as_ref().map(|head| format!(", written by {}", head.location));
        format!("{folder} ({time}{})", writer.unwrap_or_default())
    }
    pub(crate) fn is_empty(&self) -> bool {
        *self == VolumeFolderListing::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_names_round_trip() {
        let (first, last) = (RestorePoint(1_798_101_000_000), RestorePoint(1_798_101_030_000));
        let chunk = ChunkName { first, last, number: 7 };
        let seed = BaseBackupName { since: RestorePoint(1_798_101_002_000), first_chunk: chunk };
        let named = [
            (ObjectName::File(0xab), "files/000000000000000000000000000000ab"),
            (
                ObjectName::BaseBackup(seed),
                "seeds/0001798101002000.0001798101000000-0001798101030000-0000000007",
            ),
            (ObjectName::Snapshot("v.2_b-1".into()), "snapshots/v.2_b-1"),
            (ObjectName::Chunk(chunk), "chunks/0001798101000000-0001798101030000-0000000007/history"),
            (
                ObjectName::BulkPayload(chunk, "a-1.rec".into()),
                "chunks/0001798101000000-0001798101030000-0000000007/a-1.rec",
            ),
        ];
        for (object, name) in named {
            assert_eq!(object.to_string(), name);
            assert_eq!(ObjectName::parse(name), Some(object));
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
            assert_eq!(ObjectName::parse(other), None, "{other}");
        }
    }
}
