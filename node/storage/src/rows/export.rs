//! Rewrites a seed for export (`docs/rfcs/0012-seeds.md`).
//!
//! A seed shares the store's files, which also hold superseded versions and deleted rows. The rewritten seed is a new store
//! with only the newest version of each row that exists. It needs no tombstones, because a volume that begins from it has
//! no vote, reader or peer from before.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use node_base_backup::{About, FORMAT, Seed, SeedError};
use node_core::ids::Key;
use node_core::wire::{FeedItem, RowVersion};

use super::{RowStore, RowsError, encode};
use crate::disk::removed;
use crate::formats::{self, FormatError, ROWS_FORMAT};
use crate::seed;

/// Gets each row in key order. Returns the value to export, `None` to leave the row out, or why it cannot decide.
pub type ExportFilter<'a> = &'a mut dyn FnMut(&[u8], Bytes) -> Result<Option<Bytes>, String>;

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error("the rows of the snapshot have a format that this build does not read")]
    Format(#[from] FormatError),
    #[error("the rows of the snapshot cannot be rewritten")]
    Rows(#[from] RowsError),
    #[error("a row of the snapshot cannot be exported: {0}")]
    Filter(String),
    #[error("cannot remove {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Makes a seed with the live rows of the seed in `from`. `into` is an empty directory.
pub fn export(from: &Path, into: &Path, filter: ExportFilter<'_>) -> Result<(), ExportError> {
    let source = Seed::open(from)?;
    formats::check_newer(from, u64::from(source.about().rows_format), ROWS_FORMAT)?;
    source.verify()?;
    let work = into.join("work");
    let rewritten = rewrite(&source, &work, into, filter);
    let cleared = removed(std::fs::remove_dir_all(&work)).map_err(|error| ExportError::Dir(work, error));
    rewritten.and(cleared.map(drop))
}

fn rewrite(source: &Seed, work: &Path, into: &Path, filter: ExportFilter<'_>) -> Result<(), ExportError> {
    source.lay(work)?;
    let (old, _old_writer) = RowStore::open(&work.join("rows"))?;
    let (new, mut writer) = RowStore::open(&work.join("live"))?;
    let mut rows = old.scan((&Key::new(), None), false, usize::MAX)?;
    assert!(rows.border.is_none(), "a store that was just opened has no rows in memory");
    let mut ingestion = new.latest.start_ingestion().map_err(new.failed("change"))?;
    while let Some(row) = rows.next_row()? {
        let mut row = row.newest();
        let Some(RowVersion { ver, value: Some(value) }) = row.versions.pop() else { continue };
        if let Some(value) = filter(&row.key, value).map_err(ExportError::Filter)? {
            let version = encode(&RowVersion { ver, value: Some(value) });
            ingestion.write(&row.key[..], &version[..]).map_err(new.failed("change"))?;
        }
    }
    ingestion.finish().map_err(new.failed("change"))?;
    let end: Vec<FeedItem> = rows.at.iter().map(|(seat, to)| FeedItem::Advance { seat, to }).collect();
    writer.take(&end, &rows.at);
    writer.end_copy(&rows.at)?;
    let about = About { format: FORMAT, rows_format: ROWS_FORMAT, ..source.about().clone() };
    Ok(seed::write(writer.hand_out()?, about, into)?)
}
