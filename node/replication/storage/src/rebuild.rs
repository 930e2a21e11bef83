//! Builds a base backup for a point in time by replaying the change log on top of an older base backup
//! (`docs/rfcs/0013-archive.md`).

use std::io;
use std::path::{Path, PathBuf};

use node_archive::{Archive, ArchiveError, ChunkEntry, RestorePoint, RestoreSource, TimeIndexEntry};
use node_base_backup::{BaseBackup, BaseBackupError};
use node_core::wire::{BlockRequest, ChangeFeedItem};

use crate::applier;
use crate::base_backup;
use crate::bulk_payloads::{BulkPayloadError, BulkPayloadStore};
use crate::disk::ignore_not_found;
use crate::format_versions::{self, FormatError, ROWS_FORMAT};
use crate::rows::{RowStore, RowStoreError};

/// Block size for reading the rows of a base backup.
const READ_BYTES: u32 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("the archived rows have a format that this build does not support")]
    Format(#[from] FormatError),
    #[error("cannot read or write the data files")]
    Rows(#[from] RowStoreError),
    #[error("cannot read the data files of large transactions")]
    BulkPayloads(#[from] BulkPayloadError),
    #[error("cannot prepare the directory {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Returns the point in time of the base backup in a directory, or `None` if it cannot be opened.
pub fn base_backup_time(backup: &Path) -> Option<RestorePoint> {
    BaseBackup::open(backup).ok().map(|backup| RestorePoint(backup.manifest().created_at_ms))
}

/// Builds a base backup for the latest restore point at or before `target_time`. `into` is an empty
/// directory. If it is on the archive's disk, files are hard-linked and need no extra space. All inputs are
/// verified first, so the result is complete or the call fails.
pub fn rebuild(
    archive: &Path,
    target_time: RestorePoint,
    into: &Path,
) -> Result<TimeIndexEntry, RebuildError> {
    let source = Archive::new(archive).find_verified(target_time)?;
    let work = into.with_added_extension("work");
    let built = replay_change_log(&source, &work, into);
    ignore_not_found(std::fs::remove_dir_all(&work)).map_err(|error| RebuildError::Dir(work, error))?;
    built.map(|()| source.time_entry)
}

fn replay_change_log(source: &RestoreSource, work: &Path, into: &Path) -> Result<(), RebuildError> {
    let (manifest, low) = (source.base_backup.manifest(), &source.time_entry.at);
    format_versions::check_format_supported(
        source.base_backup.dir(),
        u64::from(manifest.rows_format),
        ROWS_FORMAT,
    )?;
    let unusable = |error| RebuildError::Dir(work.to_owned(), error);
    ignore_not_found(std::fs::remove_dir_all(work)).map_err(unusable)?;
    source.base_backup.restore_files(work)?;
    let (_store, mut writer) = RowStore::open(&work.join("rows"))?;
    let records =
        BulkPayloadStore::open(&link_bulk_payloads(source, work).map_err(unusable)?, None, writer.budget())?;
    for chunk in &source.chunks {
        for entry in source.read_entries(chunk)? {
            let ChunkEntry::Items(items) = entry else { continue };
            applier::apply_items(
                &mut writer,
                &records,
                &source.time_entry.filter_items(items),
                low,
                &applier::FOREGROUND,
            )?;
            writer.flush_if_due()?;
        }
    }
    let end: Vec<ChangeFeedItem> =
        low.iter().map(|(writer_slot, to)| ChangeFeedItem::Advance { writer_slot, to }).collect();
    writer.apply(&end, low);
    let files = writer.capture_files()?;
    let manifest = base_backup::new_manifest(
        &files.at,
        manifest.cluster.clone(),
        manifest.volume.clone(),
        source.time_entry.requested_at,
    );
    Ok(base_backup::write_base_backup(files, manifest, into)?)
}

/// Verifies a base backup, opens it as a storage node would, and passes every live key and value to `visit`.
/// `work` is a temporary directory, which is removed afterwards.
pub fn read_rows(
    backup: &BaseBackup,
    work: &Path,
    mut visit: impl FnMut(&[u8], &[u8]),
) -> Result<(), RebuildError> {
    let clear = || {
        ignore_not_found(std::fs::remove_dir_all(work))
            .map_err(|error| RebuildError::Dir(work.to_owned(), error))
    };
    format_versions::check_format_supported(
        backup.dir(),
        u64::from(backup.manifest().rows_format),
        ROWS_FORMAT,
    )?;
    backup.verify()?;
    clear()?;
    let mut read = || -> Result<(), RebuildError> {
        backup.restore_files(work)?;
        let (store, _writer) = RowStore::open(&work.join("rows"))?;
        let mut request = BlockRequest { bytes_max: READ_BYTES, newest: true, ..BlockRequest::default() };
        loop {
            let block = store.read_block(&request)?;
            for row in &block.rows.to_vec() {
                if let Some(value) = row.versions.first().and_then(|newest| newest.value.as_ref()) {
                    visit(&row.key, value);
                }
            }
            let Some(end) = block.end else { return Ok(()) };
            request.start = end;
        }
    };
    let read = read();
    clear().and(read)
}

/// Hard-links the archive's data files of large transactions into a private directory. The archive's own
/// directory must not be opened, because opening it deletes files that are still being written.
fn link_bulk_payloads(source: &RestoreSource, work: &Path) -> io::Result<PathBuf> {
    let dir = work.join("records");
    std::fs::create_dir_all(&dir)?;
    for entry in std::fs::read_dir(&source.bulk_payload_dir)? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|end| end == "rec") {
            std::fs::hard_link(entry.path(), dir.join(entry.file_name()))?;
        }
    }
    Ok(dir)
}
