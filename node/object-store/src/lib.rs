//! The archive's copy in an object store: what a cluster comes back from that has lost all its disks
//! (`docs/rfcs/0014-object-stores.md`).
//!
//! ```text
//! PREFIX/CLUSTER/owner                         the cluster that may write
//! PREFIX/CLUSTER/VOLUME/head                   the names of the newest chunk and seed
//! PREFIX/CLUSTER/VOLUME/files/CHECKSUM         a file of seeds: each once, however many seeds have it
//! PREFIX/CLUSTER/VOLUME/seeds/MOMENT.CHUNK     what a seed says of itself; since MOMENT it serves, from CHUNK on
//! PREFIX/CLUSTER/VOLUME/snapshots/NAME         what a snapshot says of itself, which is a seed that stays
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/history   a chunk
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/ID.rec    what its large transactions wrote
//! ```
//! An object that names others is uploaded after them and deleted before them. Only `owner` and `head` change.
//!
//! [`Copier`] follows an archive's directory, and nobody waits for it; [`fetch`] brings back what one moment needs. What goes
//! where, and when it goes, [`rules`] decides without IO.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod audit;
mod bucket;
mod copier;
mod fetch;
mod http;
mod names;
mod owner;
mod rules;
mod snapshots;
#[cfg(test)]
mod tests;
mod upload;

use std::path::PathBuf;

pub use audit::{Audit, audit};
pub use bucket::{Bucket, Keys, Place};
pub use copier::{Access, Copier, StoreStatus};
pub use fetch::{Fetched, fetch, fetch_snapshot};
pub use owner::Conflict;

use node_archive::{ArchiveError, Fault, Moment, fallback};

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(
        "there are no keys for the store: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with them"
    )]
    NoKeys,
    #[error("there are no keys for the store: its Secret needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")]
    NoSecret,
    #[error("cannot read the keys for the store in {0:?}")]
    Keys(PathBuf, #[source] std::io::Error),
    #[error("the store cannot be used as it is described")]
    Place(#[source] Reason),
    #[error("the store refuses the keys, or what they are used for")]
    Refused(#[source] Reason),
    #[error("the store has no bucket {0}, or no such object")]
    Missing(String, #[source] Reason),
    #[error("the store does not answer as it should")]
    Away(#[source] Reason),
    #[error("cannot {action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: std::io::Error },
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{0}")]
    Damaged(Fault),
    #[error(
        "this cluster is not backed up, because another cluster ({owner}) owns {prefix}. {why}. You can also set another prefix, or \
         start a playground with `up --take-over-store`"
    )]
    Occupied { prefix: String, owner: String, why: Conflict },
    #[error("this cluster is a restore drill, so it never writes to the store")]
    Drill,
    #[error(
        "cannot restore the latest point in the store, {latest}: no seed and unbroken history lead to it. {}",
        fallback(*before)
    )]
    Incomplete { latest: Moment, before: Option<Moment> },
    #[error("two copies of one cluster wrote different histories into the store, for example {}. {}", object.display(), fallback(*before))]
    Mixed { object: PathBuf, before: Option<Moment> },
    #[error("the store has nothing of a cluster {0}")]
    Nothing(String),
    #[error("the store has no snapshot {name} of {cluster}: {}", if others.is_empty() { "there is none at all".to_owned() } else { format!("the names are {}", others.join(", ")) })]
    NoSnapshot { cluster: String, name: String, others: Vec<String> },
    /// With the moments around it that are there.
    #[error("{wanted} is not in the store: {}", node_archive::nearest(*before, *after))]
    Absent { wanted: Moment, before: Option<Moment>, after: Option<Moment> },
    #[error(
        "the store has this twice, because two clusters named {cluster} wrote to it: say which volume to restore, {} or {}",
        volumes.0, volumes.1
    )]
    Ambiguous { cluster: String, volumes: (String, String) },
}

/// What lies at the bottom of an error of the store's: above it are the same words again, and some are whole pages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Reason(String);

impl From<&object_store::Error> for Reason {
    fn from(error: &object_store::Error) -> Reason {
        const CHARS_MAX: usize = 300;
        let mut bottom: &dyn std::error::Error = error;
        while let Some(source) = bottom.source() {
            bottom = source;
        }
        let words = bottom.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
        Reason(words.chars().take(CHARS_MAX).collect())
    }
}

/// For `map_err`: a file cannot be used.
pub(crate) fn file(
    action: &'static str,
    path: &std::path::Path,
) -> impl FnOnce(std::io::Error) -> StoreError {
    move |source| StoreError::File { action, path: path.to_owned(), source }
}
