//! Downloads and verifies the objects needed to restore a point in time or a snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use futures::{StreamExt, TryStreamExt, stream};
use node_archive::{Archive, ArchiveError, ArchiveHead, FileProblem, RestorePoint, UnusableFile};
use node_base_backup::{BackupManifest, BaseBackup, MANIFEST_FILE};

use crate::object_names::{BaseBackupName, ChunkName, ChunkOrGap, ObjectName, VolumeFolderListing};
use crate::{Bucket, ObjectStoreError, file_error, upload_planner};

/// Maximum number of concurrent downloads.
pub(crate) const CONCURRENT_DOWNLOADS: usize = 8;

/// The restore point that [`fetch`] downloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedRestorePoint {
    pub restore_point: RestorePoint,
    /// A human-readable description of the restore point's volume.
    pub volume: String,
    pub other_volumes: Vec<String>,
}

/// Downloads the base backup and change log for a restore point into an empty directory, laid out as a local
/// archive. Without `target_time`, uses the latest uploaded point and fails if only an earlier one is
/// restorable. `volume` selects between clusters that share a name.
pub async fn fetch(
    bucket: &Bucket,
    cluster: &str,
    volume: Option<&str>,
    target_time: Option<RestorePoint>,
    into: &Path,
) -> Result<FetchedRestorePoint, ObjectStoreError> {
    let all = list_folders(bucket, volume).await?;
    let latest =
        all.values().filter_map(|listing| listing.chunks_in_order().pop()).map(|chunk| chunk.last).max();
    let latest = latest.ok_or_else(|| ObjectStoreError::NoBackup(cluster.to_owned()))?;
    let time = target_time.unwrap_or(latest);
    let extents = || all.iter().filter_map(|(name, listing)| Some((name, listing.time_range()?)));
    let after = extents().map(|(_, (first, _))| first).filter(|first| *first > time).min();
    let Some(folder) = select_folder(cluster, &all, time)? else {
        return Err(ObjectStoreError::NotCovered { target_time: time, before: None, after });
    };
    let others = || extents().filter(|(name, _)| *name != folder);
    let earlier = others().map(|(_, (_, last))| last).filter(|last| *last < time).max();
    match FolderDownloader::new(bucket, folder).download_restore_point(&all[folder], time, into).await {
        Ok(time) => Ok(FetchedRestorePoint {
            restore_point: time,
            volume: all[folder].description(folder),
            other_volumes: others().map(|(name, _)| all[name].description(name)).collect(),
        }),
        Err(ObjectStoreError::Archive(ArchiveError::Blocked { target_time, fault, before })) => {
            Err(ArchiveError::Blocked { target_time, fault, before: before.or(earlier) }.into())
        }
        Err(ObjectStoreError::Archive(ArchiveError::NotCovered { before, after: next })) => {
            Err(match target_time {
                Some(target_time) => ObjectStoreError::NotCovered {
                    target_time,
                    before: before.or(earlier),
                    after: next.or(after),
                },
                None => ObjectStoreError::Incomplete { latest, before: before.or(earlier) },
            })
        }
        Err(error) => Err(error),
    }
}

/// Downloads a snapshot into an empty directory, which becomes a base backup, and returns its point in time.
/// `volume` selects between snapshots that share a name.
pub async fn fetch_snapshot(
    bucket: &Bucket,
    cluster: &str,
    volume: Option<&str>,
    name: &str,
    into: &Path,
) -> Result<RestorePoint, ObjectStoreError> {
    let (all, object) = (list_folders(bucket, volume).await?, ObjectName::Snapshot(name.to_owned()));
    let mut found = all.iter().filter(|(_, listing)| listing.contains(&object));
    let Some((folder, listing)) = found.next() else {
        let others = all.values().flat_map(|listing| listing.snapshots.keys().cloned()).collect();
        return Err(ObjectStoreError::NoSnapshot {
            cluster: cluster.to_owned(),
            name: name.to_owned(),
            others,
        });
    };
    for (other, other_listing) in found {
        if bucket.read(other, &object).await? != bucket.read(folder, &object).await? {
            let volumes = (listing.description(folder), other_listing.description(other));
            return Err(ObjectStoreError::Ambiguous { cluster: cluster.to_owned(), volumes });
        }
    }
    let mut download = FolderDownloader::new(bucket, folder);
    download.download_base_backup(object, into).await?;
    match BaseBackup::open(into).and_then(|seed| seed.verify().map(|()| seed)) {
        Ok(seed) => Ok(RestorePoint(seed.manifest().created_at_ms)),
        Err(error) => Err(ObjectStoreError::Damaged(
            download.with_remote_object_name(UnusableFile::from_backup_error(into, &error)),
        )),
    }
}

/// Lists the objects of all volume folders, or only of the named one.
pub(crate) async fn list_folders(
    bucket: &Bucket,
    only: Option<&str>,
) -> Result<BTreeMap<String, VolumeFolderListing>, ObjectStoreError> {
    let mut all = BTreeMap::new();
    for name in bucket.list_volumes().await?.into_iter().filter(|name| only.is_none_or(|only| only == name)) {
        let listing = bucket.list_folder(&name).await?;
        all.insert(name, listing);
    }
    Ok(all)
}

/// Selects the folder of the volume that was being archived at `time`.
fn select_folder<'a>(
    cluster: &str,
    all: &'a BTreeMap<String, VolumeFolderListing>,
    time: RestorePoint,
) -> Result<Option<&'a String>, ObjectStoreError> {
    let until = |listing: &VolumeFolderListing| {
        listing.chunks_in_order().into_iter().filter(|chunk| chunk.first <= time).collect()
    };
    let timelines: Vec<(&String, Vec<ChunkName>)> =
        all.iter().map(|(name, listing)| (name, until(listing))).collect();
    let begun = timelines.iter().filter(|(_, chunks)| !chunks.is_empty());
    let Some((name, chunks)) = begun.max_by_key(|(_, chunks)| chunks.last()) else { return Ok(None) };
    // The volumes of one cluster never overlap in time, so an overlap means that two clusters share the name.
    let mut others =
        timelines.iter().filter(|(other, _)| other != name && all[*other].time_range().is_some());
    match others.find(|(_, other)| upload_planner::overlaps_in_time(chunks, other)) {
        Some((other, _)) => {
            let volumes = (all[*name].description(name), all[*other].description(other));
            Err(ObjectStoreError::Ambiguous { cluster: cluster.to_owned(), volumes })
        }
        None => Ok(Some(name)),
    }
}

/// Downloads objects of one folder into local files. A missing object leaves no file, which verification
/// reports later.
struct FolderDownloader<'a> {
    bucket: &'a Bucket,
    folder: &'a str,
    /// The name of the object from which each local file was downloaded, for error messages.
    sources: BTreeMap<PathBuf, String>,
}

impl<'a> FolderDownloader<'a> {
    fn new(bucket: &'a Bucket, folder: &'a str) -> FolderDownloader<'a> {
        FolderDownloader { bucket, folder, sources: BTreeMap::new() }
    }

    /// Rewrites the report of a damaged or missing file so that it names the remote object instead of its
    /// local copy.
    fn with_remote_object_name(&self, fault: UnusableFile) -> UnusableFile {
        // A missing data file of a large transaction is not in the listing, so its change log chunk is
        // unknown. Name the chunk with a wildcard.
        let unlisted = || format!("chunks/*/{}", fault.file.file_name().unwrap_or_default().display());
        let name = self.sources.get(&fault.file).cloned().unwrap_or_else(unlisted);
        self.bucket.unusable_object_report(self.folder, name, fault.problem)
    }

    async fn download_all(
        &mut self,
        mut objects: Vec<(ObjectName, PathBuf)>,
    ) -> Result<(), ObjectStoreError> {
        objects.retain(|(object, path)| self.sources.insert(path.clone(), object.to_string()).is_none());
        let (bucket, folder) = (self.bucket, self.folder);
        let gets = stream::iter(objects).map(|(object, path)| async move {
            let dir = path.parent().expect("a download path has a parent directory");
            fs::create_dir_all(dir).map_err(file_error("create", dir))?;
            bucket.download(folder, &object, &path).await
        });
        gets.buffer_unordered(CONCURRENT_DOWNLOADS).try_collect::<Vec<bool>>().await.map(drop)
    }

    async fn download_base_backup(
        &mut self,
        object: ObjectName,
        into: &Path,
    ) -> Result<(), ObjectStoreError> {
        let path = into.join(MANIFEST_FILE);
        self.download_all(vec![(object, path.clone())]).await?;
        let manifest = fs::read(&path).ok().and_then(|text| BackupManifest::parse(&path, &text).ok());
        let files = manifest.into_iter().flat_map(|manifest| manifest.files);
        self.download_all(files.map(|part| (ObjectName::File(part.checksum), into.join(part.path))).collect())
            .await
    }

    /// Downloads the newest base backup from which `time` can be restored, and the change log chunks after
    /// it. Tries older base backups until it has verified that `time` is restorable, or has found an earlier
    /// restorable time to suggest.
    async fn download_restore_point(
        &mut self,
        listing: &VolumeFolderListing,
        time: RestorePoint,
        into: &Path,
    ) -> Result<RestorePoint, ObjectStoreError> {
        let (archive, slots) =
            (Archive::new(into), upload_planner::chunks_and_gaps_until(&listing.chunks_in_order(), time));
        let (dir, records) = (into.join(self.folder), archive.bulk_payload_dir(self.folder));
        fs::create_dir_all(&records).map_err(file_error("create", &records))?;
        // Renumber the local chunks consecutively, because chunk numbers in the object store may repeat.
        let chunk_path = |index: usize| archive.chunk_file(self.folder, index as u64 + 1);
        let chunk_paths: Vec<PathBuf> = (0..=slots.len()).map(chunk_path).collect();
        let last = match slots.last() {
            Some(ChunkOrGap::Chunk(chunk)) => {
                self.sources
                    .insert(chunk_paths[slots.len()].clone(), ChunkOrGap::Hole(chunk.number + 1).to_string());
                chunk.last
            }
            Some(ChunkOrGap::Hole(_)) | None => RestorePoint(u64::MAX),
        };
        ArchiveHead { number: slots.len() as u64, last }.write(&dir)?;
        let mut failure: Option<ArchiveError> = None;
        let seeds: BTreeSet<BaseBackupName> =
            listing.expected_backups().filter(|seed| seed.since <= time).collect();
        for seed in seeds.into_iter().rev() {
            let Some(first) = slots.iter().position(|slot| slot.contains(seed.first_chunk)) else { continue };
            self.check_no_forked_history(&slots, first)?;
            self.download_base_backup(
                ObjectName::BaseBackup(seed),
                &archive.base_backup_dir(self.folder, seed.since),
            )
            .await?;
            let mut objects = Vec::new();
            for (slot, chunk_path) in slots.iter().zip(&chunk_paths).skip(first) {
                let ChunkOrGap::Chunk(chunk) = slot else {
                    self.sources.insert(chunk_path.clone(), slot.to_string());
                    continue;
                };
                objects.push((ObjectName::Chunk(*chunk), chunk_path.clone()));
                let named = listing.bulk_payloads_of(*chunk);
                objects.extend(
                    named.map(|name| (ObjectName::BulkPayload(*chunk, name.clone()), records.join(name))),
                );
            }
            self.download_all(objects).await?;
            let (error, before) = match archive.find_verified(time) {
                Ok(found) => return Ok(found.time_entry.requested_at),
                Err(ArchiveError::Blocked { target_time, fault, before }) => (
                    ArchiveError::Blocked { target_time, fault: self.with_remote_object_name(fault), before },
                    before,
                ),
                Err(error @ ArchiveError::NotCovered { before, .. }) => (error, before),
                Err(error) => return Err(error.into()),
            };
            failure = Some(error);
            if before.is_some() {
                break;
            }
        }
        Err(failure.unwrap_or(ArchiveError::NotCovered { before: None, after: None }).into())
    }

    /// Fails if two clusters wrote to this folder, which was possible in releases that did not record which
    /// cluster owns a backup prefix.
    fn check_no_forked_history(&self, slots: &[ChunkOrGap], first: usize) -> Result<(), ObjectStoreError> {
        let chunks = |slots: &[ChunkOrGap]| slots.iter().filter_map(ChunkOrGap::chunk).collect::<Vec<_>>();
        let Some(fork) = upload_planner::find_fork(&chunks(&slots[first..])) else { return Ok(()) };
        let before = upload_planner::find_fork(&chunks(slots)).and_then(|fork| fork.before);
        let fault = self.bucket.unusable_object_report(
            self.folder,
            ObjectName::Chunk(fork.chunk),
            FileProblem::Damaged,
        );
        Err(ObjectStoreError::ForkedHistory { object: fault.file, before })
    }
}
