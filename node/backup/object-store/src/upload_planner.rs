//! Plans which objects to upload and which to delete. The functions are deterministic and do no I/O.

use std::collections::BTreeSet;

use node_archive::{ArchiveIndex, RestorePoint};

use crate::object_names::{
    BaseBackupName, ChunkName, ChunkOrGap, ManifestSummary, ObjectName, VolumeFolderListing,
};

/// Returns the object names of the archive's change log chunks, which must all be complete. A name includes
/// the chunk's time range, so trailing chunks without any timestamp have no name yet.
pub(crate) fn chunk_names(archive: &ArchiveIndex) -> Vec<ChunkName> {
    let mut chunk_names: Vec<ChunkName> = Vec::with_capacity(archive.chunks.len());
    for (number, chunk) in archive.chunks.iter().rev() {
        let own = chunk
            .first
            .as_ref()
            .zip(chunk.last.as_ref())
            .map(|(first, last)| (first.requested_at, last.requested_at));
        let next = chunk_names.last().map(|next| (next.first, next.first));
        chunk_names.extend(own.or(next).map(|(first, last)| ChunkName { first, last, number: *number }));
    }
    chunk_names.reverse();
    chunk_names
}

/// Returns the archive's chunks that follow a gap in the change log.
pub(crate) fn chunks_after_gaps(archive: &ArchiveIndex) -> BTreeSet<ChunkName> {
    chunk_names(archive)
        .into_iter()
        .enumerate()
        .skip(1)
        .filter(|(index, _)| !archive.continues_previous(*index))
        .map(|(_, name)| name)
        .collect()
}

/// The local files that the object store lacks, in upload order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UploadPlan {
    /// The change log chunks to upload, each with its position in the archive index. For some, only the data
    /// files of large transactions are missing.
    pub(crate) chunks: Vec<(usize, ChunkName)>,
    /// The base backups to upload, newest first, because older ones may never be needed.
    pub(crate) backups: Vec<BaseBackupName>,
}

/// Plans the uploads for a volume, omitting objects that [`plan_deletions`] would delete again.
pub(crate) fn plan_uploads(
    archive: &ArchiveIndex,
    listing: &VolumeFolderListing,
    start: RestorePoint,
    ended: bool,
) -> UploadPlan {
    let names = chunk_names(archive);
    if ended && names.last().is_none_or(|chunk| chunk.last < start) {
        return UploadPlan::default();
    }
    let complete: BTreeSet<BaseBackupName> = listing.complete_backups().collect();
    let oldest = complete.iter().rev().find(|seed| seed.since <= start).or(complete.first());
    let mut seeds = base_backup_names(archive, &names);
    seeds.retain(|seed| {
        !complete.contains(seed) && oldest.is_none_or(|oldest| oldest.since > start || seed > oldest)
    });
    let needed_from = oldest.map(|oldest| seeds.iter().chain([oldest]).map(|seed| seed.first_chunk).min());
    let needs_upload = |(index, name): &(usize, ChunkName)| {
        let chunk = &archive.chunks[*index].1;
        // A change log chunk without timestamps takes its name from the next chunk, so its name is unknown if
        // the next chunk is lost.
        let named =
            chunk.first.is_some() || names.get(index + 1).is_some_and(|next| next.number == name.number + 1);
        named
            && needed_from.flatten().is_none_or(|from| from <= *name)
            && (!listing.chunks.contains(name)
                || listing.bulk_payloads_of(*name).count() < chunk.bulk_payloads.len())
    };
    UploadPlan { chunks: names.iter().copied().enumerate().filter(needs_upload).collect(), backups: seeds }
}

/// Returns the names of the base backups, newest first. Omits a backup if the first change log chunk to
/// replay after it is incomplete.
fn base_backup_names(archive: &ArchiveIndex, chunk_names: &[ChunkName]) -> Vec<BaseBackupName> {
    let named = archive.backups.iter().enumerate().rev().filter_map(|(index, seed)| {
        let marked = |(_, chunk): &(u64, node_archive::ChunkSummary)| {
            chunk.last.as_ref().is_some_and(|mark| mark.requested_at >= seed.since)
        };
        let plan = archive.plan_restore(seed.since, archive.chunks.iter().position(marked)?)?;
        let begins = chunk_names.get(plan.chunks.start).filter(|_| plan.backup == index)?;
        Some(BaseBackupName { since: seed.since, first_chunk: *begins })
    });
    named.collect()
}

/// Returns the objects that are not needed to restore any point from `start` on, in deletion order. `ended`
/// is true if the volume is no longer being archived.
pub(crate) fn plan_deletions(
    listing: &VolumeFolderListing,
    start: RestorePoint,
    ended: bool,
) -> Vec<ObjectName> {
    let is_expired = ended && listing.chunks.last().is_none_or(|chunk| chunk.last < start);
    // Only a complete base backup can replace older ones.
    let replacement = listing.complete_backups().filter(|seed| seed.since <= start).last();
    let oldest = replacement.as_ref().or(listing.backups.keys().next());
    let begins = match oldest {
        _ if is_expired => None,
        Some(oldest) => Some(oldest),
        None => return unused_files(listing, &[]),
    };
    let is_obsolete = |chunk: &ChunkName| begins.is_none_or(|seed| *chunk < seed.first_chunk);
    let seeds = listing.backups.keys().filter(|seed| begins.is_none_or(|oldest| *seed < oldest));
    let seeds: Vec<&BaseBackupName> = seeds.collect();
    let records = listing.bulk_payloads.iter().filter(|(chunk, _)| is_obsolete(chunk));
    let mut all: Vec<ObjectName> =
        listing.head.iter().filter(|_| is_expired).map(|_| ObjectName::Head).collect();
    all.extend(seeds.iter().map(|seed| ObjectName::BaseBackup(**seed)));
    all.extend(
        listing.chunks.iter().filter(|chunk| is_obsolete(chunk)).map(|chunk| ObjectName::Chunk(*chunk)),
    );
    all.extend(records.map(|(chunk, name)| ObjectName::BulkPayload(*chunk, name.clone())));
    all.extend(unused_files(listing, &seeds));
    all
}

/// Returns the backup files that no snapshot or base backup uses once the base backups in `removed` are
/// deleted. Returns nothing if any manifest is unreadable or missing.
fn unused_files(listing: &VolumeFolderListing, removed: &[&BaseBackupName]) -> Vec<ObjectName> {
    let seeds = listing.expected_backups().filter(|seed| !removed.contains(&seed));
    let seeds = seeds.map(|seed| listing.manifest(&ObjectName::BaseBackup(seed)));
    let kept: Option<Vec<&ManifestSummary>> =
        seeds.chain(listing.snapshots.values().map(Option::as_ref)).collect();
    let Some(kept) = kept else { return Vec::new() };
    let unused =
        listing.files.iter().filter(|file| !kept.iter().any(|contents| contents.files.contains_key(file)));
    unused.map(|file| ObjectName::File(*file)).collect()
}

/// Returns the sequence of change log chunks up to `time`, with placeholders for missing chunks. A missing
/// chunk at the end may have contained `time`.
pub(crate) fn chunks_and_gaps_until(timeline: &[ChunkName], time: RestorePoint) -> Vec<ChunkOrGap> {
    let (mut slots, mut previous) = (Vec::new(), None::<ChunkName>);
    for chunk in timeline {
        let hole = previous.filter(|previous| previous.number + 1 < chunk.number && previous.last < time);
        slots.extend(hole.map(|previous| ChunkOrGap::Hole(previous.number + 1)));
        if chunk.first > time {
            break;
        }
        slots.push(ChunkOrGap::Chunk(*chunk));
        previous = Some(*chunk);
    }
    slots
}

/// Returns whether two change logs overlap in time.
pub(crate) fn overlaps_in_time(one: &[ChunkName], other: &[ChunkName]) -> bool {
    other.iter().any(|chunk| {
        let next = one.partition_point(|own| own.last < chunk.first);
        one.get(next).is_some_and(|own| own.first <= chunk.last)
    })
}

/// The first evidence that two archives have written to the same folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangeLogFork {
    pub(crate) chunk: ChunkName,
    /// The last point in time that both change logs share.
    pub(crate) before: Option<RestorePoint>,
}

pub(crate) fn find_fork(chunks: &[ChunkName]) -> Option<ChangeLogFork> {
    // A second chunk with number 1 does not mean that another archive wrote here: numbering restarts after
    // the local archive has been emptied.
    let forks =
        |pair: &[ChunkName]| pair[1].first < pair[0].last || (2..=pair[0].number).contains(&pair[1].number);
    let index = chunks.windows(2).position(forks)?;
    let chunk = chunks[index + 1];
    let shared =
        chunks[..=index].iter().rev().find(|one| one.number < chunk.number && one.last <= chunk.first);
    Some(ChangeLogFork { chunk, before: shared.map(|one| one.last) })
}
