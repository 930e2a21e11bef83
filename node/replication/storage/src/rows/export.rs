//! Rewrites a base backup for export (`docs/rfcs/0012-base-backups.md`).
//!
//! A base backup shares the row store's files, which also hold superseded versions and deleted rows. The
//! export is a new row store with only the newest version of each live row. It needs no tombstones, because a
//! volume restored from it has no earlier votes, readers or peers.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_base_backup::{BACKUP_FORMAT, BackupManifest, BaseBackup, BaseBackupError};
use node_core::ids::Key;
use node_core::wire::{ChangeFeedItem, RowVersion};

use super::{RowStore, RowStoreError, encode};
use crate::base_backup;
use crate::disk::ignore_not_found;
use crate::format_versions::{self, FormatError, ROWS_FORMAT};

/// Called for each row in key order. Returns the value to export, `None` to omit the row, or an error.
pub type ExportFilter<'a, E> = &'a mut dyn FnMut(&[u8], Bytes) -> Result<Option<Bytes>, E>;

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    #[error("the snapshot's rows have a format that this build does not support")]
    Format(#[from] FormatError),
    #[error("cannot rewrite the snapshot's rows")]
    Rows(#[from] RowStoreError),
    #[error("cannot export a row of the snapshot: {0}")]
    Filter(Box<dyn Error + Send + Sync>),
    #[error("cannot remove {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Creates a base backup in the empty directory `into` with only the live rows of the base backup in `from`.
pub fn export<E: Into<Box<dyn Error + Send + Sync>>>(
    from: &Path,
    into: &Path,
    filter: ExportFilter<'_, E>,
) -> Result<(), ExportError> {
    let source = BaseBackup::open(from)?;
    format_versions::check_format_supported(from, u64::from(source.manifest().rows_format), ROWS_FORMAT)?;
    source.verify()?;
    let work = into.join("work");
    let rewritten = rewrite_live_rows(&source, &work, into, filter);
    let cleared =
        ignore_not_found(std::fs::remove_dir_all(&work)).map_err(|error| ExportError::Dir(work, error));
    rewritten.and(cleared.map(drop))
}

fn rewrite_live_rows<E: Into<Box<dyn Error + Send + Sync>>>(
    source: &BaseBackup,
    work: &Path,
    into: &Path,
    filter: ExportFilter<'_, E>,
) -> Result<(), ExportError> {
    source.restore_files(work)?;
    let (old, _old_writer) = RowStore::open(&work.join("rows"))?;
    let (new, mut writer) = RowStore::open(&work.join("live"))?;
    for index in old.row_trees().into_iter().filter_map(|(tree, _)| tree) {
        writer.create_tree(index)?;
    }
    let mut rows = old.scan((&Key::new(), None), false, usize::MAX)?;
    assert!(rows.limit_key.is_none(), "a store that was just opened has no rows in memory");
    let (trees, failed) = (new.row_trees(), new.store_error("change"));
    let mut ingestions = BTreeMap::new();
    for (tree, keyspace) in &trees {
        ingestions.insert(*tree, keyspace.start_ingestion().map_err(&failed)?);
    }
    while let Some(row) = rows.next_row()? {
        let mut row = row.into_newest();
        let Some(RowVersion { ver, value: Some(value) }) = row.versions.pop() else { continue };
        if let Some(value) = filter(&row.key, value).map_err(|error| ExportError::Filter(error.into()))? {
            let version = encode(&RowVersion { ver, value: Some(value) });
            let ingestion =
                ingestions.get_mut(&new.tree_id_of(&row.key)).expect("each tree has an ingestion");
            ingestion.write(&row.key[..], &version[..]).map_err(&failed)?;
        }
    }
    ingestions.into_values().try_for_each(|ingestion| ingestion.finish()).map_err(&failed)?;
    let end: Vec<ChangeFeedItem> =
        rows.at.iter().map(|(writer_slot, to)| ChangeFeedItem::Advance { writer_slot, to }).collect();
    writer.apply(&end, &rows.at);
    writer.finish_copy(&rows.at)?;
    let manifest = BackupManifest {
        format: BACKUP_FORMAT,
        rows_format: if trees.len() > 1 { ROWS_FORMAT } else { format_versions::PURGED_ROWS_FORMAT },
        ..source.manifest().clone()
    };
    Ok(base_backup::write_base_backup(writer.capture_files()?, manifest, into)?)
}
