//! Downloads and verifies what one point in time or one snapshot needs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use futures::{StreamExt, TryStreamExt, stream};
use node_archive::{Archive, ArchiveError, Fault, Head, Moment, Problem};
use node_base_backup::{ABOUT, About, Seed};

use crate::names::{ChunkName, Held, Object, SeedName, Slot};
use crate::{Bucket, StoreError, file, rules};

/// Objects that are on their way at once.
pub(crate) const AT_ONCE: usize = 8;

/// The point in time that [`fetch`] has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    pub moment: Moment,
    /// Descriptions of the volume that it belongs to, and of the other volumes with history.
    pub volume: String,
    pub other_volumes: Vec<String>,
}

/// Downloads into an empty directory, which is an archive then. Without a wanted moment it takes the last one that was uploaded, and
/// fails if only an earlier one can be restored. `volume`: of two with one name.
pub async fn fetch(
    bucket: &Bucket,
    cluster: &str,
    volume: Option<&str>,
    wanted: Option<Moment>,
    into: &Path,
) -> Result<Fetched, StoreError> {
    let all = folders(bucket, volume).await?;
    let latest = all.values().filter_map(|held| held.timeline().pop()).map(|chunk| chunk.last).max();
    let latest = latest.ok_or_else(|| StoreError::Nothing(cluster.to_owned()))?;
    let moment = wanted.unwrap_or(latest);
    let extents = || all.iter().filter_map(|(name, held)| Some((name, held.extent()?)));
    let after = extents().map(|(_, (first, _))| first).filter(|first| *first > moment).min();
    let Some(folder) = choose(cluster, &all, moment)? else {
        return Err(StoreError::Absent { wanted: moment, before: None, after });
    };
    let others = || extents().filter(|(name, _)| *name != folder);
    let earlier = others().map(|(_, (_, last))| last).filter(|last| *last < moment).max();
    match Download::new(bucket, folder).history(&all[folder], moment, into).await {
        Ok(moment) => Ok(Fetched {
            moment,
            volume: all[folder].description(folder),
            other_volumes: others().map(|(name, _)| all[name].description(name)).collect(),
        }),
        Err(StoreError::Archive(ArchiveError::Blocked { wanted, fault, before })) => {
            Err(ArchiveError::Blocked { wanted, fault, before: before.or(earlier) }.into())
        }
        Err(StoreError::Archive(ArchiveError::Absent { before, after: next })) => Err(match wanted {
            Some(wanted) => StoreError::Absent { wanted, before: before.or(earlier), after: next.or(after) },
            None => StoreError::Incomplete { latest, before: before.or(earlier) },
        }),
        Err(error) => Err(error),
    }
}

/// Downloads a snapshot into an empty directory, which is a seed then. The moment that it is of. `volume`: of two that have one
/// of that name.
pub async fn fetch_snapshot(
    bucket: &Bucket,
    cluster: &str,
    volume: Option<&str>,
    name: &str,
    into: &Path,
) -> Result<Moment, StoreError> {
    let (all, object) = (folders(bucket, volume).await?, Object::Snapshot(name.to_owned()));
    let mut found = all.iter().filter(|(_, held)| held.has(&object));
    let Some((folder, held)) = found.next() else {
        let others = all.values().flat_map(|held| held.snapshots.keys().cloned()).collect();
        return Err(StoreError::NoSnapshot { cluster: cluster.to_owned(), name: name.to_owned(), others });
    };
    for (other, other_held) in found {
        if bucket.read(other, &object).await? != bucket.read(folder, &object).await? {
            let volumes = (held.description(folder), other_held.description(other));
            return Err(StoreError::Ambiguous { cluster: cluster.to_owned(), volumes });
        }
    }
    let mut download = Download::new(bucket, folder);
    download.seed(object, into).await?;
    match Seed::open(into).and_then(|seed| seed.verify().map(|()| seed)) {
        Ok(seed) => Ok(Moment(seed.about().made)),
        Err(error) => Err(StoreError::Damaged(download.in_store(Fault::of_seed(into, &error)))),
    }
}

/// Lists all folders, or only the named one.
pub(crate) async fn folders(
    bucket: &Bucket,
    only: Option<&str>,
) -> Result<BTreeMap<String, Held>, StoreError> {
    let mut all = BTreeMap::new();
    for name in bucket.volumes().await?.into_iter().filter(|name| only.is_none_or(|only| only == name)) {
        let held = bucket.held(&name).await?;
        all.insert(name, held);
    }
    Ok(all)
}

/// The folder that was written to at a moment.
fn choose<'a>(
    cluster: &str,
    all: &'a BTreeMap<String, Held>,
    moment: Moment,
) -> Result<Option<&'a String>, StoreError> {
    let until = |held: &Held| held.timeline().into_iter().filter(|chunk| chunk.first <= moment).collect();
    let timelines: Vec<(&String, Vec<ChunkName>)> =
        all.iter().map(|(name, held)| (name, until(held))).collect();
    let begun = timelines.iter().filter(|(_, chunks)| !chunks.is_empty());
    let Some((name, chunks)) = begun.max_by_key(|(_, chunks)| chunks.last()) else { return Ok(None) };
    // One cluster's volumes follow each other.
    let mut others = timelines.iter().filter(|(other, _)| other != name && all[*other].extent().is_some());
    match others.find(|(_, other)| rules::overlap(chunks, other)) {
        Some((other, _)) => {
            let volumes = (all[*name].description(name), all[*other].description(other));
            Err(StoreError::Ambiguous { cluster: cluster.to_owned(), volumes })
        }
        None => Ok(Some(name)),
    }
}

/// Copies objects of one folder into local files. A missing object leaves no file, which the verification then reports.
struct Download<'a> {
    bucket: &'a Bucket,
    folder: &'a str,
    /// The object behind each local path, for error messages.
    sources: BTreeMap<PathBuf, String>,
}

impl<'a> Download<'a> {
    fn new(bucket: &'a Bucket, folder: &'a str) -> Download<'a> {
        Download { bucket, folder, sources: BTreeMap::new() }
    }

    /// Names the object in the place of its local copy.
    fn in_store(&self, fault: Fault) -> Fault {
        // The listing does not say to which chunk a missing record belongs.
        let unlisted = || format!("chunks/*/{}", fault.file.file_name().unwrap_or_default().display());
        let name = self.sources.get(&fault.file).cloned().unwrap_or_else(unlisted);
        self.bucket.fault(self.folder, name, fault.problem)
    }

    async fn get_all(&mut self, mut objects: Vec<(Object, PathBuf)>) -> Result<(), StoreError> {
        objects.retain(|(object, path)| self.sources.insert(path.clone(), object.to_string()).is_none());
        let (bucket, folder) = (self.bucket, self.folder);
        let gets = stream::iter(objects).map(|(object, path)| async move {
            let dir = path.parent().expect("it is in a directory");
            fs::create_dir_all(dir).map_err(file("create", dir))?;
            bucket.get(folder, &object, &path).await
        });
        gets.buffer_unordered(AT_ONCE).try_collect::<Vec<bool>>().await.map(drop)
    }

    async fn seed(&mut self, object: Object, into: &Path) -> Result<(), StoreError> {
        let path = into.join(ABOUT);
        self.get_all(vec![(object, path.clone())]).await?;
        let about = fs::read(&path).ok().and_then(|text| About::read(&path, &text).ok());
        let files = about.into_iter().flat_map(|about| about.files);
        self.get_all(files.map(|part| (Object::File(part.checksum), into.join(part.path))).collect()).await
    }

    /// Downloads the newest seed that serves the moment and the chunks from there on. Older seeds follow until the moment, or an
    /// earlier one to offer in its place, has been verified.
    async fn history(&mut self, held: &Held, moment: Moment, into: &Path) -> Result<Moment, StoreError> {
        let (archive, slots) = (Archive::of(into), rules::slots_until(&held.timeline(), moment));
        let (dir, records) = (into.join(self.folder), archive.place_of_records(self.folder));
        fs::create_dir_all(&records).map_err(file("create", &records))?;
        // Local chunks are numbered in their order, because the store may use a number twice.
        let place = |index: usize| archive.place_of_chunk(self.folder, index as u64 + 1);
        let places: Vec<PathBuf> = (0..=slots.len()).map(place).collect();
        let last = match slots.last() {
            Some(Slot::Chunk(chunk)) => {
                self.sources.insert(places[slots.len()].clone(), Slot::Hole(chunk.number + 1).to_string());
                chunk.last
            }
            Some(Slot::Hole(_)) | None => Moment(u64::MAX),
        };
        Head { number: slots.len() as u64, last }.write(&dir)?;
        let mut failure: Option<ArchiveError> = None;
        let seeds: BTreeSet<SeedName> = held.expected_seeds().filter(|seed| seed.since <= moment).collect();
        for seed in seeds.into_iter().rev() {
            let Some(first) = slots.iter().position(|slot| slot.holds(seed.begins)) else { continue };
            self.refuse_fork(&slots, first)?;
            self.seed(Object::Seed(seed), &archive.place_of_seed(self.folder, seed.since)).await?;
            let mut objects = Vec::new();
            for (slot, place) in slots.iter().zip(&places).skip(first) {
                let Slot::Chunk(chunk) = slot else {
                    self.sources.insert(place.clone(), slot.to_string());
                    continue;
                };
                objects.push((Object::Chunk(*chunk), place.clone()));
                let named = held.records_of(*chunk);
                objects.extend(named.map(|name| (Object::Record(*chunk, name.clone()), records.join(name))));
            }
            self.get_all(objects).await?;
            let (error, before) = match archive.find_verified(moment) {
                Ok(found) => return Ok(found.mark.asked),
                Err(ArchiveError::Blocked { wanted, fault, before }) => {
                    (ArchiveError::Blocked { wanted, fault: self.in_store(fault), before }, before)
                }
                Err(error @ ArchiveError::Absent { before, .. }) => (error, before),
                Err(error) => return Err(error.into()),
            };
            failure = Some(error);
            if before.is_some() {
                break;
            }
        }
        Err(failure.unwrap_or(ArchiveError::Absent { before: None, after: None }).into())
    }

    /// Releases without an owner object let a cluster and its copy write into one folder.
    fn refuse_fork(&self, slots: &[Slot], first: usize) -> Result<(), StoreError> {
        let chunks = |slots: &[Slot]| slots.iter().filter_map(Slot::chunk).collect::<Vec<_>>();
        let Some(fork) = rules::fork(&chunks(&slots[first..])) else { return Ok(()) };
        let before = rules::fork(&chunks(slots)).and_then(|fork| fork.before);
        let fault = self.bucket.fault(self.folder, Object::Chunk(fork.chunk), Problem::Damaged);
        Err(StoreError::Mixed { object: fault.file, before })
    }
}
