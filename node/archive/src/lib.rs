//! The archive: the decided history of a volume since a seed, with marks of time, from which it can be had as it was at any
//! moment (`docs/rfcs/0013-archive.md`).
//!
//! ```text
//! DIR/VOLUME/seeds/MOMENT/    a seed (`node_base_backup`), and the first moment that it serves
//! DIR/VOLUME/seeds/new/       one that waits for its first mark
//! DIR/VOLUME/chunks/NUMBER    history and marks
//! DIR/VOLUME/records/         what large transactions wrote, as storage nodes keep it
//! DIR/VOLUME/head             the number of the newest complete chunk, and its last mark
//! DIR/VOLUME/seed-request     a reader found damage: the writer is to get a new seed
//! DIR/lock                    held by the only writer
//! DIR/readers                 whoever reads has it shared: nothing goes meanwhile
//! ```
//! [`Recorder`], [`Chunk`] and [`Known`] have no IO: the simulation runs them.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod chunk;
mod directory;
mod integrity;
mod recorder;
mod rules;
mod search;
#[cfg(test)]
mod tests;
mod writer;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

pub use chunk::{Chunk, ChunkError, Content, End, Entry, FORMAT, Mark, Summary};
pub use directory::{Archive, is_volume};
pub use integrity::{Fault, Head, Problem, is_record_intact, read_chunk, seal, unseal};
pub use recorder::Recorder;
pub use rules::{Base, Known, Unneeded, Way};
pub use search::Found;
pub use writer::Writer;

use jiff::Timestamp;
use node_base_backup::{About, SeedError};
use node_core::ids::{Epoch, Position, Seat, Seq, Vector};

/// Milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub u64);

impl fmt::Display for Moment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_millisecond(i64::try_from(self.0).unwrap_or(i64::MAX));
        write!(out, "{:.3}", time.unwrap_or_default())
    }
}

/// What to tell somebody whose moment is not there: those before and after it that are.
pub fn nearest(before: Option<Moment>, after: Option<Moment>) -> String {
    match (before, after) {
        (Some(last), Some(next)) => format!("the nearest moments are {last} and {next}"),
        (Some(last), None) => format!("the last moment is {last}"),
        (None, Some(first)) => format!("the first moment is {first}"),
        (None, None) => "there is no moment at all".to_owned(),
    }
}

/// Tells the user which earlier point in time can be restored instead.
pub fn fallback(before: Option<Moment>) -> String {
    match before {
        Some(before) => {
            format!("The latest restorable point before it is {before}: ask for that time to restore it")
        }
        None => "No earlier point is restorable".to_owned(),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("cannot {action} {path:?}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{path:?} cannot be read")]
    Chunk { path: PathBuf, source: ChunkError },
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// The moments around the one that was asked for, which are there.
    #[error("the archive does not have that moment")]
    Absent { before: Option<Moment>, after: Option<Moment> },
    /// The moment was recorded, but a file that it needs is unusable. `before` has been verified.
    #[error("cannot restore {wanted}: {fault}. {}", fallback(*before))]
    Blocked { wanted: Moment, fault: Fault, before: Option<Moment> },
    #[error("{0}")]
    File(Fault),
}

impl ArchiveError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ArchiveError {
        move |source| ArchiveError::Io { action, path: path.to_owned(), source }
    }
    /// True if there is no room: it may work later.
    pub fn is_full(&self) -> bool {
        let full = |source: &io::Error| {
            matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        match self {
            ArchiveError::Io { source, .. } => full(source),
            ArchiveError::Seed(SeedError::Full { .. }) => true,
            ArchiveError::Seed(_)
            | ArchiveError::Chunk { .. }
            | ArchiveError::Absent { .. }
            | ArchiveError::Blocked { .. }
            | ArchiveError::File(_) => false,
        }
    }
}

/// What a seed has.
pub fn vector(about: &About) -> Vector {
    let mut at = Vector::new();
    for (seat, epoch, seq) in &about.at {
        at.advance(Seat(*seat), Position { epoch: Epoch(*epoch), seq: Seq(*seq) });
    }
    at
}
