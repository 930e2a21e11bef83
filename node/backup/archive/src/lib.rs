//! The archive for point-in-time recovery: base backups of a volume, and the change log since then with a
//! time index (`docs/rfcs/0013-archive.md`).
//!
//! ```text
//! DIR/VOLUME/seeds/TIME/      a base backup (`node_base_backup`), named after its earliest restore point
//! DIR/VOLUME/seeds/new/       a base backup that is waiting for its first time index entry
//! DIR/VOLUME/chunks/NUMBER    the change log and time index entries
//! DIR/VOLUME/records/         bulk payloads of large transactions, in the storage nodes' file format
//! DIR/VOLUME/head             the number of the newest complete chunk, and its last indexed time
//! DIR/VOLUME/seed-request     created by a reader that found damage, to request a new base backup
//! DIR/lock                    held by the single writer
//! DIR/readers                 readers hold a shared lock on this file, which blocks pruning
//! ```
//! [`ChangeLogRecorder`], [`ChunkEncoder`] and [`ArchiveIndex`] do no I/O, so the simulation can run them.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod chunk;
mod directory;
mod index;
mod integrity;
mod recorder;
mod restore_source;
#[cfg(test)]
mod tests;
mod writer;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

pub use chunk::{
    CHUNK_FORMAT, ChunkContents, ChunkEncoder, ChunkEntry, ChunkError, ChunkReadStopReason, ChunkSummary,
    TimeIndexEntry,
};
pub use directory::{Archive, is_volume_id};
pub use index::{ArchiveIndex, BaseBackupInfo, PrunePlan, RestorePlan};
pub use integrity::{
    ArchiveHead, FileProblem, UnusableFile, append_checksum, is_bulk_payload_intact, read_chunk,
    strip_checksum,
};
pub use recorder::ChangeLogRecorder;
pub use restore_source::RestoreSource;
pub use writer::ArchiveWriter;

use jiff::Timestamp;
use node_base_backup::{BackupManifest, BaseBackupError};
use node_core::ids::{Epoch, Seq, StreamPosition, VersionVector, WriterSlot};

/// A point in time, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RestorePoint(pub u64);

impl fmt::Display for RestorePoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_millisecond(i64::try_from(self.0).unwrap_or(i64::MAX));
        write!(out, "{:.3}", time.unwrap_or_default())
    }
}

/// Describes the restore points nearest to an unavailable target time, for use in an error message.
pub fn describe_nearest_points(before: Option<RestorePoint>, after: Option<RestorePoint>) -> String {
    match (before, after) {
        (Some(last), Some(next)) => format!("the nearest restore points are {last} and {next}"),
        (Some(last), None) => format!("the latest restore point is {last}"),
        (None, Some(first)) => format!("the earliest restore point is {first}"),
        (None, None) => "there are no restore points".to_owned(),
    }
}

/// Describes which earlier point in time can be restored instead, for use in an error message.
pub fn describe_fallback(before: Option<RestorePoint>) -> String {
    match before {
        Some(before) => {
            format!("The latest restorable point before it is {before}: specify that time to restore it")
        }
        None => "No earlier point is restorable".to_owned(),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("cannot {action} {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot read {path:?}")]
    Chunk { path: PathBuf, source: ChunkError },
    #[error(transparent)]
    BaseBackup(#[from] BaseBackupError),
    /// The target time is not in the archive. `before` and `after` are the nearest restore points.
    #[error("the archive does not cover the requested point in time")]
    NotCovered { before: Option<RestorePoint>, after: Option<RestorePoint> },
    /// The target time was archived, but a file required to restore it is missing or unusable. `before` is an
    /// earlier restore point whose files have been verified.
    #[error("cannot restore {target_time}: {fault}. {}", describe_fallback(*before))]
    Blocked { target_time: RestorePoint, fault: UnusableFile, before: Option<RestorePoint> },
    #[error("{0}")]
    File(UnusableFile),
}

impl ArchiveError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ArchiveError {
        move |source| ArchiveError::Io { action, path: path.to_owned(), source }
    }
    /// Returns whether the error is caused by a full disk, in which case a retry may succeed.
    pub fn is_disk_full(&self) -> bool {
        let full = |source: &io::Error| {
            matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        match self {
            ArchiveError::Io { source, .. } => full(source),
            ArchiveError::BaseBackup(BaseBackupError::DiskFull { .. }) => true,
            ArchiveError::BaseBackup(_)
            | ArchiveError::Chunk { .. }
            | ArchiveError::NotCovered { .. }
            | ArchiveError::Blocked { .. }
            | ArchiveError::File(_) => false,
        }
    }
}

/// Returns the version vector of a base backup.
pub fn backup_version_vector(manifest: &BackupManifest) -> VersionVector {
    let mut at = VersionVector::new();
    for (writer_slot, epoch, seq) in &manifest.at {
        at.advance(WriterSlot(*writer_slot), StreamPosition { epoch: Epoch(*epoch), seq: Seq(*seq) });
    }
    at
}
