//! An archive's volume that began as a copy of another's: of what is on it one snapshot stays, with which a cluster begins. The rest is
//! the other cluster's, whose history goes on elsewhere.

use std::io;
use std::path::{Path, PathBuf};

use node_archive::Moment;
use node_base_backup::{Seed, SeedError};

use super::snapshots::{DIR, Snapshots};
use crate::disk::{removed, sync_dir};

/// What is left of the others.
const GONE: &str = "gone";

#[derive(Debug, thiserror::Error)]
pub enum CopiedError {
    #[error("the volume has no snapshot {}: {}", name.as_deref().unwrap_or("at all"), if others.is_empty() { "there is none".to_owned() } else { format!("the names are {}", others.join(", ")) })]
    Unknown { name: Option<String>, others: Vec<String> },
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error("cannot change what is in {0:?}")]
    Disk(PathBuf, #[source] io::Error),
}

/// Puts the snapshot of that name, or the newest one, there as a seed, and removes everything else. Whatever ends it in between, it
/// can be done again. The moment that it is of.
pub fn leave_one(archive: &Path, name: Option<&str>, into: &Path) -> Result<Moment, CopiedError> {
    let failed = |error| CopiedError::Disk(archive.to_owned(), error);
    let kept = archive.join(DIR);
    if kept.exists() {
        let mut all = Snapshots::of(archive.to_owned()).all();
        let found = match name {
            Some(name) => all.iter().position(|one| one.name == name),
            None => all.len().checked_sub(1),
        };
        let Some(found) = found else {
            let others = all.into_iter().map(|one| one.name).collect();
            return Err(CopiedError::Unknown { name: name.map(str::to_owned), others });
        };
        removed(std::fs::remove_dir_all(into)).map_err(failed)?;
        let snapshot = Seed::open(&kept.join(all.swap_remove(found).name))?;
        // The other snapshots are removed below, so this one must be intact.
        snapshot.verify()?;
        snapshot.place(into)?;
        sync_dir(archive).map_err(failed)?;
        // From here on it is the one that counts.
        removed(std::fs::remove_dir_all(archive.join(GONE))).map_err(failed)?;
        std::fs::rename(&kept, archive.join(GONE)).and_then(|()| sync_dir(archive)).map_err(failed)?;
    }
    let seed = Seed::open(into)?;
    for entry in std::fs::read_dir(archive).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path != into {
            let gone =
                if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
            gone.map_err(failed)?;
        }
    }
    sync_dir(archive).map_err(failed)?;
    Ok(Moment(seed.about().made))
}

#[cfg(test)]
mod tests {
    use node_base_backup::Maker;
    use node_core::ids::Vector;

    use super::*;
    use crate::seed::about;

    fn snapshot(archive: &Path, name: &str, moment: u64) {
        let mut maker = Maker::new(&archive.join(DIR).join(name));
        maker.write("rows/table".to_owned(), name.as_bytes()).expect("there is room");
        let about = about(&Vector::new(), "shop".to_owned(), "7".to_owned(), Moment(moment));
        maker.finish(about).expect("there is room");
    }

    #[test]
    fn one_snapshot_is_left_and_nothing_of_the_other_cluster() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (archive, into) = (dir.path().join("archive"), dir.path().join("archive/recovered"));
        let copied = || {
            removed(std::fs::remove_dir_all(&archive)).expect("removed");
            snapshot(&archive, "monday", 7);
            snapshot(&archive, "tuesday", 8);
            std::fs::create_dir_all(archive.join("volumes/7")).expect("made");
            std::fs::write(archive.join("lock"), "").expect("written");
        };
        copied();
        let unknown = leave_one(&archive, Some("friday"), &into).expect_err("there is none");
        assert!(unknown.to_string().ends_with("friday: the names are monday, tuesday"), "{unknown}");
        assert_eq!(leave_one(&archive, Some("monday"), &into).expect("it is there"), Moment(7));
        let left = || std::fs::read_dir(&archive).expect("it is there").count();
        assert_eq!(
            (left(), std::fs::read(into.join("rows/table")).expect("it is there")),
            (1, b"monday".to_vec())
        );
        assert_eq!(leave_one(&archive, Some("monday"), &into).expect("again"), Moment(7));
        copied();
        assert_eq!(leave_one(&archive, None, &into).expect("there are some"), Moment(8), "the newest");
        assert_eq!(left(), 1);
    }
}
