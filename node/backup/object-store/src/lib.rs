//! Backup of the archive to an object store, from which a cluster can be restored after losing all its disks
//! (`docs/rfcs/0014-object-stores.md`).
//!
//! ```text
//! PREFIX/CLUSTER/owner                         the cluster that may write
//! PREFIX/CLUSTER/VOLUME/head                   the names of the newest chunk and base backup
//! PREFIX/CLUSTER/VOLUME/files/CHECKSUM         a base backup file, stored once however many backups contain it
//! PREFIX/CLUSTER/VOLUME/seeds/TIME.CHUNK       a base backup's manifest; valid from TIME, replay starts at CHUNK
//! PREFIX/CLUSTER/VOLUME/snapshots/NAME         the manifest of a snapshot (a named base backup)
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/history   a chunk of the change log
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/ID.rec    a bulk payload of that chunk
//! ```
//! An object that refers to others is uploaded after them and deleted before them. Only `owner` and `head`
//! are ever overwritten.
//!
//! [`Uploader`] uploads the archive asynchronously, and [`fetch`] downloads what one restore point needs.
//! [`planner`] decides, without I/O, what to upload and what to delete.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod bucket;
mod credentials;
mod download;
mod endpoint;
mod environment;
mod http;
mod integrity_check;
#[cfg(test)]
mod mock_server;
mod object_names;
mod ownership;
mod snapshots;
#[cfg(test)]
mod tests;
mod upload;
mod upload_planner;
mod uploader;

use std::error::Error;
use std::path::PathBuf;

pub use bucket::{Bucket, BucketLocation};
pub use credentials::{CredentialsError, CredentialsRequestError};
pub use download::{FetchedRestorePoint, fetch, fetch_snapshot};
pub use integrity_check::{IntegrityReport, audit};
pub use ownership::OwnershipConflict;
pub use uploader::{PrefixAccess, UploadStatus, Uploader};

use node_archive::{ArchiveError, RestorePoint, UnusableFile, describe_fallback};

#[derive(Debug, thiserror::Error)]
pub enum ObjectStoreError {
    #[error("no credentials for the object store")]
    NoCredentials(#[from] CredentialsError),
    #[error("no credentials for the object store")]
    CredentialsRequest(#[source] CredentialsRequestError),
    #[error("invalid object store configuration")]
    InvalidConfig(#[source] RootCause),
    #[error("the object store denied access: check the credentials and their permissions")]
    AccessDenied(#[source] RootCause),
    #[error("bucket {0} or the requested object does not exist in the object store")]
    NotFound(String, #[source] RootCause),
    #[error("the object store is unavailable or returned an unexpected response")]
    Unavailable(#[source] RootCause),
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{0}")]
    Damaged(UnusableFile),
    #[error(
        "this cluster is not backed up, because another cluster ({owner}) owns {prefix}. {conflict}. You can also set another prefix, or \
         start a playground with `up --take-over-store`"
    )]
    PrefixOwned { prefix: String, owner: String, conflict: OwnershipConflict },
    #[error("this cluster is a restore drill, so it never writes to the object store")]
    Drill,
    #[error(
        "cannot restore the latest point in the object store, {latest}: every base backup is separated from that point by a gap in the change log. {}",
        describe_fallback(*before)
    )]
    Incomplete { latest: RestorePoint, before: Option<RestorePoint> },
    #[error("two copies of one cluster wrote different histories to the object store, for example {}. {}", object.display(), describe_fallback(*before))]
    ForkedHistory { object: PathBuf, before: Option<RestorePoint> },
    #[error("the object store has no backup of cluster {0}")]
    NoBackup(String),
    #[error("the object store has no snapshot {name} of cluster {cluster}: {}", if others.is_empty() { "the cluster has no snapshots".to_owned() } else { format!("the available snapshots are {}", others.join(", ")) })]
    NoSnapshot { cluster: String, name: String, others: Vec<String> },
    /// The target time is not in the backup. `before` and `after` are the nearest restore points.
    #[error("{target_time} is not covered by the backup in the object store: {}", node_archive::describe_nearest_points(*before, *after))]
    NotCovered { target_time: RestorePoint, before: Option<RestorePoint>, after: Option<RestorePoint> },
    #[error(
        "the restore source is ambiguous, because two clusters named {cluster} wrote to the object store: specify which volume to restore, {} or {}",
        volumes.0, volumes.1
    )]
    Ambiguous { cluster: String, volumes: (String, String) },
}

/// The innermost cause of an object store error, shortened. The outer errors repeat it, and some contain
/// whole response pages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RootCause(String);

impl RootCause {
    pub(crate) fn of(error: &(dyn Error + 'static)) -> RootCause {
        const CHARS_MAX: usize = 300;
        let innermost = causes(error).last().unwrap_or(error);
        let words = innermost.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        RootCause(words.chars().take(CHARS_MAX).collect())
    }
}

impl From<&object_store::Error> for RootCause {
    fn from(error: &object_store::Error) -> RootCause {
        RootCause::of(error)
    }
}

/// Returns an error and its sources, outermost first.
pub(crate) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |cause| (*cause).source())
}

/// Returns a `map_err` adapter that records the failed action and the local file.
pub(crate) fn file_error(
    action: &'static str,
    path: &std::path::Path,
) -> impl FnOnce(std::io::Error) -> ObjectStoreError {
    move |source| ObjectStoreError::File { action, path: path.to_owned(), source }
}
