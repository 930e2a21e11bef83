//! Snapshots by name: moments that stay when the history has gone that led to them. Each is a seed of its own, which shares files
//! with the history's seeds for as long as those have them.
//!
//! ```text
//! DIR/snapshots/NAME/     one that is kept
//! DIR/snapshots/.new/     one in the making
//! DIR/snapshots/.gone/    what is being removed
//! ```

use std::io;
use std::path::PathBuf;

use node_archive::Moment;
use node_base_backup::Seed;

use crate::disk::{removed, sync_dir};
use crate::reads::chain;
use crate::rebuild::rebuild;

/// Where in an archive they are.
pub(super) const DIR: &str = "snapshots";
const NEW: &str = ".new";
const GONE: &str = ".gone";

/// A snapshot as its archive tells of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub name: String,
    /// The moment that it is of.
    pub moment: Moment,
    /// What all its files have.
    pub bytes: u64,
}

/// Those of an archive. Names are names of files.
#[derive(Clone, Debug)]
pub(super) struct Snapshots {
    archive: PathBuf,
    dir: PathBuf,
}

impl Snapshots {
    pub(super) fn of(archive: PathBuf) -> Snapshots {
        Snapshots { dir: archive.join(DIR), archive }
    }

    /// All that can be used, the oldest first.
    pub(super) fn all(&self) -> Vec<Snapshot> {
        let entries = std::fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let seeds = names.filter(|name| !name.starts_with('.')).filter_map(|name| {
            let seed = match Seed::open(&self.dir.join(&name)) {
                Ok(seed) => seed,
                Err(error) => {
                    tracing::warn!(name, reason = chain(&error), "a snapshot cannot be used");
                    return None;
                }
            };
            let (moment, bytes) = (Moment(seed.about().made), seed.about().bytes());
            Some(Snapshot { name, moment, bytes })
        });
        let mut all: Vec<Snapshot> = seeds.collect();
        all.sort_by(|one, other| (one.moment, &one.name).cmp(&(other.moment, &other.name)));
        all
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.dir.join(name).exists()
    }

    /// The one that is of this very moment.
    pub(super) fn find(&self, moment: Moment) -> Option<Seed> {
        let found = self.all().into_iter().find(|one| one.moment == moment)?;
        Seed::open(&self.dir.join(found.name)).ok()
    }

    /// Keeps a moment that the history has. Takes as long as it takes to apply what has happened since the last seed.
    pub(super) fn make(&self, name: &str, moment: Moment) -> Result<(), String> {
        let new = self.dir.join(NEW);
        let failed = |error: io::Error| format!("there is no room for a snapshot in {:?}: {error}", self.dir);
        removed(std::fs::remove_dir_all(&new)).map_err(failed)?;
        std::fs::create_dir_all(&self.dir).map_err(failed)?;
        if let Err(error) = rebuild(&self.archive, moment, &new) {
            let _ = std::fs::remove_dir_all(&new);
            return Err(chain(&error));
        }
        std::fs::rename(&new, self.dir.join(name)).and_then(|()| sync_dir(&self.dir)).map_err(failed)
    }

    /// It need not be there.
    pub(super) fn remove(&self, name: &str) -> Result<(), String> {
        let gone = self.dir.join(GONE);
        let remove = || {
            removed(std::fs::remove_dir_all(&gone))?;
            // Whatever happens on the way, half of it is no snapshot.
            removed(std::fs::rename(self.dir.join(name), &gone))?;
            removed(std::fs::remove_dir_all(&gone))
        };
        remove().map(drop).map_err(|error| format!("{name} cannot be removed: {error}"))
    }
}
