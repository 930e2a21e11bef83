//! The archive's copy in an object store: what a cluster comes back from that has lost all its disks
//! (`docs/rfcs/0014-object-stores.md`).
//!
//! ```text
//! PREFIX/CLUSTER/VOLUME/files/CHECKSUM         a file of seeds: each once, however many seeds have it
//! PREFIX/CLUSTER/VOLUME/seeds/MOMENT.CHUNK     what a seed says of itself; since MOMENT it serves, from CHUNK on
//! PREFIX/CLUSTER/VOLUME/snapshots/NAME         what a snapshot says of itself, which is a seed that stays
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/history   a chunk
//! PREFIX/CLUSTER/VOLUME/chunks/CHUNK/ID.rec    what its large transactions wrote
//! ```
//! Objects are written once. What names others comes after them and goes before them, so that whatever is there is whole.
//!
//! [`Copier`] follows an archive's directory, and nobody waits for it; [`fetch`] brings back what one moment needs. What goes
//! where, and when it goes, [`rules`] decides without IO.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod bucket;
mod copier;
mod fetch;
mod http;
mod names;
mod rules;
mod snapshots;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

pub use bucket::{Bucket, Keys, Place};
pub use copier::{Copier, StoreStatus};
pub use fetch::fetch;
pub use snapshots::fetch_snapshot;

use node_archive::{ArchiveError, Moment};
use node_seed::SeedError;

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
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error(
        "another cluster with the name {0} has just written to this part of the store: give this one another prefix, or wait until \
         that one has been silent for five minutes"
    )]
    Occupied(String),
    #[error("the store has nothing of a cluster {0}")]
    Nothing(String),
    #[error("the store has no snapshot {name} of {cluster}: {}", if others.is_empty() { "there is none at all".to_owned() } else { format!("the names are {}", others.join(", ")) })]
    NoSnapshot { cluster: String, name: String, others: Vec<String> },
    /// With the moments around it that are there.
    #[error("{wanted} is not in the store: {}", node_archive::nearest(*before, *after))]
    Absent { wanted: Moment, before: Option<Moment>, after: Option<Moment> },
    #[error(
        "what is wanted of {cluster} is there twice, of two clusters of that name or of one that has lost its history: say which \
         volume, {} or {}",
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
