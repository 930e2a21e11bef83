//! Verifies a backup in the object store by reading every object that a restore could need. Nothing is
//! written.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use node_archive::{
    ChunkContents, ChunkReadStopReason, FileProblem, RestorePoint, UnusableFile, is_bulk_payload_intact,
};
use xxhash_rust::xxh3::Xxh3Default;

use crate::download::{CONCURRENT_DOWNLOADS, list_folders};
use crate::object_names::{ChunkName, ChunkOrGap, ObjectName, VolumeFolderListing};
use crate::{Bucket, ObjectStoreError, file_error, upload_planner};

/// The result of verifying a backup in the object store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IntegrityReport {
    /// A human-readable description of each volume.
    pub volumes: Vec<String>,
    pub snapshots: Vec<String>,
    pub objects: usize,
    pub faults: Vec<UnusableFile>,
}

/// A damaged or missing file, with the base backup, snapshot or change log chunk that it makes unusable.
type IntegrityFinding = (ObjectName, UnusableFile);

/// Verifies the backups of all volumes in the object store, or only of the one named by `volume`. `work` is
/// an existing directory for temporary files.
pub async fn audit(
    bucket: &Bucket,
    volume: Option<&str>,
    work: &Path,
) -> Result<IntegrityReport, ObjectStoreError> {
    let mut audit = IntegrityReport::default();
    for (folder, mut listing) in list_folders(bucket, volume).await? {
        bucket.load_manifests(&folder, &mut listing, None).await?;
        let mut findings = verify_base_backups(bucket, &folder, &listing).await?;
        findings.extend(verify_change_log(bucket, &folder, &listing, work).await?);
        if !findings.is_empty() {
            // Ignore objects that the cluster which owns the backup deleted during the verification.
            let now = bucket.list_folder(&folder).await?;
            let oldest = now.expected_backups().map(|seed| seed.first_chunk).min();
            findings.retain(|(affected, _)| match affected {
                ObjectName::Chunk(chunk) => oldest.is_some_and(|oldest| oldest <= *chunk),
                ObjectName::BaseBackup(seed) => now.expected_backups().any(|expected| expected == *seed),
                other => now.contains(other),
            });
        }
        audit.faults.extend(findings.into_iter().map(|(_, fault)| fault));
        audit.objects += listing.sizes.len();
        audit.volumes.push(listing.description(&folder));
        audit.snapshots.extend(listing.snapshots.into_keys());
    }
    audit.faults.sort_by(|one, other| one.file.cmp(&other.file));
    audit.faults.dedup();
    Ok(audit)
}

async fn verify_base_backups(
    bucket: &Bucket,
    folder: &str,
    listing: &VolumeFolderListing,
) -> Result<Vec<IntegrityFinding>, ObjectStoreError> {
    let (mut findings, mut users) = (Vec::new(), BTreeMap::<u128, Vec<ObjectName>>::new());
    let snapshots = listing.snapshots.keys().cloned().map(ObjectName::Snapshot);
    for object in listing.expected_backups().map(ObjectName::BaseBackup).chain(snapshots) {
        match listing.manifest(&object) {
            Some(contents) => {
                contents.files.keys().for_each(|file| users.entry(*file).or_default().push(object.clone()));
            }
            None => {
                let problem =
                    if listing.contains(&object) { FileProblem::Damaged } else { FileProblem::Missing };
                findings.push((object.clone(), bucket.unusable_object_report(folder, object, problem)));
            }
        }
    }
    let checks = stream::iter(users).map(|(checksum, users)| async move {
        let (object, mut hasher) = (ObjectName::File(checksum), Xxh3Default::new());
        let hash = |piece: &[u8]| {
            hasher.update(piece);
            Ok(())
        };
        let problem = match bucket.stream(folder, &object, hash).await? {
            true if hasher.digest128() == checksum => return Ok::<_, ObjectStoreError>(Vec::new()),
            true => FileProblem::Damaged,
            false => FileProblem::Missing,
        };
        Ok(users
            .into_iter()
            .map(|user| (user, bucket.unusable_object_report(folder, &object, problem)))
            .collect())
    });
    findings.extend(checks.buffer_unordered(CONCURRENT_DOWNLOADS).try_concat().await?);
    Ok(findings)
}

async fn verify_change_log(
    bucket: &Bucket,
    folder: &str,
    listing: &VolumeFolderListing,
    work: &Path,
) -> Result<Vec<IntegrityFinding>, ObjectStoreError> {
    let Some(oldest) = listing.expected_backups().map(|seed| seed.first_chunk).min() else {
        return Ok(Vec::new());
    };
    let chunks: Vec<ChunkName> =
        listing.chunks_in_order().into_iter().filter(|chunk| *chunk >= oldest).collect();
    let mut findings = Vec::new();
    for pair in upload_planner::chunks_and_gaps_until(&chunks, RestorePoint(u64::MAX)).windows(2) {
        if let [ChunkOrGap::Chunk(chunk), hole @ ChunkOrGap::Hole(_)] = pair {
            findings.push((
                ObjectName::Chunk(*chunk),
                bucket.unusable_object_report(folder, hole, FileProblem::Missing),
            ));
        }
    }
    let checks = stream::iter(chunks).map(|chunk| async move {
        let faults = verify_chunk(bucket, folder, chunk, work).await?;
        Ok::<Vec<IntegrityFinding>, ObjectStoreError>(
            faults.into_iter().map(|fault| (ObjectName::Chunk(chunk), fault)).collect(),
        )
    });
    findings.extend(checks.buffer_unordered(CONCURRENT_DOWNLOADS).try_concat().await?);
    Ok(findings)
}

async fn verify_chunk(
    bucket: &Bucket,
    folder: &str,
    chunk: ChunkName,
    work: &Path,
) -> Result<Vec<UnusableFile>, ObjectStoreError> {
    let object = ObjectName::Chunk(chunk);
    let Some(bytes) = bucket.read(folder, &object).await? else {
        return Ok(vec![bucket.unusable_object_report(folder, object, FileProblem::Missing)]);
    };
    // A change log chunk that was still being written at shutdown has no closing summary. It is intact if its
    // contents reach the end time given in its name.
    let intact = |content: &ChunkContents| match content.end {
        ChunkReadStopReason::Complete => true,
        ChunkReadStopReason::Open => {
            content.chunk.summary().last.as_ref().is_some_and(|mark| mark.requested_at == chunk.last)
        }
        ChunkReadStopReason::Damaged => false,
    };
    let Some(content) = ChunkContents::read(bytes).ok().filter(intact) else {
        return Ok(vec![bucket.unusable_object_report(folder, object, FileProblem::Damaged)]);
    };
    let mut faults = Vec::new();
    for record in &content.chunk.summary().bulk_payloads {
        let name = format!("{record}.rec");
        let (path, object) = (work.join(format!("{chunk}.{name}")), ObjectName::BulkPayload(chunk, name));
        if !bucket.download(folder, &object, &path).await? {
            faults.push(bucket.unusable_object_report(folder, object, FileProblem::Missing));
            continue;
        }
        if !is_bulk_payload_intact(&path)? {
            faults.push(bucket.unusable_object_report(folder, object, FileProblem::Damaged));
        }
        fs::remove_file(&path).map_err(file_error("remove", &path))?;
    }
    Ok(faults)
}
