//! A seed of a moment: an older one, and what has happened until then (`docs/rfcs/0013-archive.md`).

use std::io;
use std::path::{Path, PathBuf};

use node_archive::{Archive, ArchiveError, Entry, Found, Mark, Moment};
use node_base_backup::{Seed, SeedError};
use node_core::wire::{FeedItem, ReadBlock};

use crate::applier;
use crate::disk::removed;
use crate::formats::{self, FormatError, ROWS_FORMAT};
use crate::records::{RecordError, Records};
use crate::rows::{RowStore, RowsError};
use crate::seed;

/// How much of a seed's rows is in memory at once while they are read.
const READ_BYTES: u32 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error("the rows of the archive have a format that this build does not read")]
    Format(#[from] FormatError),
    #[error("the rows cannot be read or written")]
    Rows(#[from] RowsError),
    #[error("the records of large transactions cannot be used")]
    Records(#[from] RecordError),
    #[error("cannot make room in {0:?}")]
    Dir(PathBuf, #[source] io::Error),
}

/// Which moment a seed is of; nothing if there is none.
pub fn moment_of(seed: &Path) -> Option<Moment> {
    Seed::open(seed).ok().map(|seed| Moment(seed.about().made))
}

/// Makes a seed of the last marked moment that is no later than the wanted one. `into`: an empty directory, on the disk of the
/// archive where that is to take no room. Every file is verified first: the seed is complete, or there is none.
pub fn rebuild(archive: &Path, wanted: Moment, into: &Path) -> Result<Mark, RebuildError> {
    let found = Archive::of(archive).find_verified(wanted)?;
    let work = into.with_added_extension("work");
    let built = build(&found, &work, into);
    removed(std::fs::remove_dir_all(&work)).map_err(|error| RebuildError::Dir(work, error))?;
    built.map(|()| found.mark)
}

fn build(found: &Found, work: &Path, into: &Path) -> Result<(), RebuildError> {
    let (about, low) = (found.seed.about(), &found.mark.at);
    formats::check_newer(found.seed.dir(), u64::from(about.rows_format), ROWS_FORMAT)?;
    let unusable = |error| RebuildError::Dir(work.to_owned(), error);
    removed(std::fs::remove_dir_all(work)).map_err(unusable)?;
    found.seed.lay(work)?;
    let (_store, mut writer) = RowStore::open(&work.join("rows"))?;
    let records = Records::open(&share_records(found, work).map_err(unusable)?, None)?;
    for chunk in &found.chunks {
        for entry in found.entries(chunk)? {
            let Entry::Items(items) = entry else { continue };
            applier::apply(&mut writer, &records, &found.mark.of(items), low, &applier::AWAITED)?;
            writer.write_if_due()?;
        }
    }
    let end: Vec<FeedItem> = low.iter().map(|(seat, to)| FeedItem::Advance { seat, to }).collect();
    writer.take(&end, low);
    let files = writer.hand_out()?;
    let about = seed::about(&files.at, about.cluster.clone(), about.volume.clone(), found.mark.asked);
    Ok(seed::write(files, about, into)?)
}

/// Verifies a seed, opens it as a storage node would, and passes every live key and its value to `visit`. `work`: a directory for
/// temporary files, which is removed afterwards.
pub fn read_rows(seed: &Seed, work: &Path, mut visit: impl FnMut(&[u8], &[u8])) -> Result<(), RebuildError> {
    let clear =
        || removed(std::fs::remove_dir_all(work)).map_err(|error| RebuildError::Dir(work.to_owned(), error));
    formats::check_newer(seed.dir(), u64::from(seed.about().rows_format), ROWS_FORMAT)?;
    seed.verify()?;
    clear()?;
    let mut read = || -> Result<(), RebuildError> {
        seed.lay(work)?;
        let (store, _writer) = RowStore::open(&work.join("rows"))?;
        let mut request = ReadBlock { bytes_max: READ_BYTES, newest: true, ..ReadBlock::default() };
        loop {
            let block = store.read_block(&request)?;
            for row in &block.rows {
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

/// Gives the archive's records to nobody else: whoever opens some may remove what is not whole.
fn share_records(found: &Found, work: &Path) -> io::Result<PathBuf> {
    let dir = work.join("records");
    std::fs::create_dir_all(&dir)?;
    for entry in std::fs::read_dir(&found.records)? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|end| end == "rec") {
            std::fs::hard_link(entry.path(), dir.join(entry.file_name()))?;
        }
    }
    Ok(dir)
}
