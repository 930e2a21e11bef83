//! The snapshots of a playground: where they are, what they are called, and what is done with them.
//!
//! ```text
//! DATA_DIR/snapshots/NAME/       a snapshot (`node_base_backup`)
//! DATA_DIR/snapshots/.NAME/      one in the making, or for a moment
//! ```
//! They share files with the disks from which they were made and with those that begin from them, and outlive both.

use std::fs::{self, OpenOptions};
use std::io::{self, BufWriter};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crds::snapshots::is_name;
use node_base_backup::{About, Seed, SeedError};

use crate::layout::{Layout, LayoutError, hint, sync_dir};
use crate::status::table;

/// What the names of the snapshots begin with that undo a restore.
const UNDO_PREFIX: &str = "before-restore-";
/// How many of them are kept.
pub(crate) const UNDO_KEPT: usize = 10;
/// An empty file that marks such a snapshot. Those that users or earlier releases made lack it and are never removed.
const UNDO_MARK: &str = "automatic";
/// How many names an error lists.
const NAMES_LISTED: usize = 20;

#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error(
        "{0:?} cannot be a snapshot's name: use up to 63 letters, digits, dots, hyphens and underscores, beginning with a \
         letter or a digit"
    )]
    Name(String),
    #[error(
        "there is a snapshot {name} already: choose another name, or remove it with {}",
        hint(data_dir, &format!("snapshots {name} --delete"))
    )]
    Taken { name: String, data_dir: PathBuf },
    #[error("there is no snapshot {name}: {}", listed(others))]
    Unknown { name: String, others: Vec<String> },
    #[error("{0:?} is there already: name a new file")]
    FileTaken(PathBuf),
    #[error(transparent)]
    Seed(#[from] SeedError),
    #[error(transparent)]
    Layout(#[from] LayoutError),
}

/// The newest of these names, which are sorted by age.
fn listed(names: &[String]) -> String {
    match names.len().saturating_sub(NAMES_LISTED) {
        _ if names.is_empty() => "there is none at all".to_owned(),
        0 => format!("the names are {}", names.join(", ")),
        older => format!("the newest of {} are {}", names.len(), names[older..].join(", ")),
    }
}

/// Where a playground keeps its snapshots.
#[derive(Clone, Debug)]
pub(crate) struct Shelf {
    dir: PathBuf,
    data_dir: PathBuf,
}

impl Shelf {
    pub(crate) fn of(layout: &Layout) -> Shelf {
        Shelf { dir: layout.snapshots_dir(), data_dir: layout.root().to_owned() }
    }
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }
    /// The names of all, damaged ones as well.
    pub(crate) fn names(&self) -> Result<Vec<String>, SnapshotError> {
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(LayoutError::io("read", &self.dir))?,
        };
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        Ok(names.filter(|name| is_name(name)).collect())
    }
    /// All of them, the oldest first. What is damaged is named as well, without what it says.
    pub(crate) fn all(&self) -> Result<Vec<(String, Option<Seed>)>, SnapshotError> {
        let opened = |name: String| (name.clone(), Seed::open(&self.dir.join(name)).ok());
        let mut all: Vec<_> = self.names()?.into_iter().map(opened).collect();
        all.sort_by_key(|(name, seed)| (seed.as_ref().map(|seed| seed.about().made), name.clone()));
        Ok(all)
    }
    /// One of them.
    pub(crate) fn find(&self, name: &str) -> Result<Seed, SnapshotError> {
        if !is_name(name) || !self.dir.join(name).exists() {
            let others = self.all()?.into_iter().map(|(name, _)| name).collect();
            return Err(SnapshotError::Unknown { name: name.to_owned(), others });
        }
        Ok(Seed::open(&self.dir.join(name))?)
    }
    /// Takes a name for a new one: the given one, or else the next number behind a word. Gives it back with that of an empty
    /// directory in which the snapshot can be made.
    pub(crate) fn begin(
        &self,
        given: Option<&str>,
        otherwise: &str,
    ) -> Result<(String, String), SnapshotError> {
        if let Some(name) = given.filter(|name| !is_name(name)) {
            return Err(SnapshotError::Name(name.to_owned()));
        }
        fs::create_dir_all(&self.dir).map_err(LayoutError::io("create", &self.dir))?;
        for number in 1_u64.. {
            let name = given.map_or_else(|| format!("{otherwise}-{number}"), str::to_owned);
            let hidden = format!(".{name}");
            let place = self.dir.join(&hidden);
            // Of two who want the same name one is first.
            match fs::create_dir(&place) {
                Ok(()) if !self.dir.join(&name).exists() => return Ok((name, hidden)),
                Ok(()) => self.forget(&hidden)?,
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(LayoutError::io("create", &place)(error).into()),
            }
            if given.is_some() {
                return Err(self.taken(&name));
            }
        }
        unreachable!("there are more numbers than names")
    }
    /// Removes what has become of one in the making.
    pub(crate) fn empty(&self, hidden: &str) -> Result<(), SnapshotError> {
        self.forget(hidden)?;
        let place = self.dir.join(hidden);
        Ok(fs::create_dir(&place).map_err(LayoutError::io("create", &place))?)
    }
    /// What has been made is a snapshot of that name now, unless somebody was quicker.
    pub(crate) fn keep(&self, hidden: &str, name: &str) -> Result<(), SnapshotError> {
        let place = self.dir.join(name);
        if place.exists() {
            return Err(self.taken(name));
        }
        fs::rename(self.dir.join(hidden), &place).map_err(LayoutError::io("create", &place))?;
        Ok(sync_dir(&self.dir)?)
    }
    fn taken(&self, name: &str) -> SnapshotError {
        SnapshotError::Taken { name: name.to_owned(), data_dir: self.data_dir.clone() }
    }
    /// The numbers and names of the snapshots that are named like those that undo a restore, in ascending order.
    fn undo_names(&self) -> Result<Vec<(u32, String)>, SnapshotError> {
        let numbered = |name: String| Some((name.strip_prefix(UNDO_PREFIX)?.parse().ok()?, name));
        let mut all: Vec<(u32, String)> = self.names()?.into_iter().filter_map(numbered).collect();
        all.sort();
        Ok(all)
    }
    /// The name for the state before the next restore. The numbers of rotated snapshots are not reused.
    pub(crate) fn next_undo_name(&self) -> Result<String, SnapshotError> {
        let last = self.undo_names()?.last().map_or(0, |(number, _)| u64::from(*number));
        Ok(format!("{UNDO_PREFIX}{}", last + 1))
    }
    /// Marks `newest` as automatic and removes the oldest automatic snapshots, except `in_use`. Returns the removed names.
    pub(crate) fn rotate_undo(&self, newest: &str, in_use: &str) -> Result<Vec<String>, SnapshotError> {
        let mark = |name: &str| self.dir.join(name).join(UNDO_MARK);
        fs::write(mark(newest), "").map_err(LayoutError::io("write", &mark(newest)))?;
        let names = self.undo_names()?.into_iter().map(|(_, name)| name);
        let mut old: Vec<String> = names.filter(|name| mark(name).exists()).collect();
        old.truncate(old.len().saturating_sub(UNDO_KEPT));
        old.retain(|name| name != in_use);
        old.iter().try_for_each(|name| self.forget(name))?;
        Ok(old)
    }
    /// Removes one, or what is left of one.
    pub(crate) fn forget(&self, name: &str) -> Result<(), SnapshotError> {
        let place = self.dir.join(name);
        match fs::remove_dir_all(&place) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => Ok(removed.map_err(LayoutError::io("remove", &place))?),
        }
    }
    /// Removes what was in the making when somebody died.
    pub(crate) fn tidy(&self) {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let hidden = entries.filter_map(|entry| entry.file_name().into_string().ok());
        for name in hidden.filter(|name| name.starts_with('.')) {
            // It is only in the way: the next start tries again.
            let _ = self.forget(&name);
        }
        // Fails unless it is empty.
        let _ = fs::remove_dir(&self.dir);
    }
    /// The list for people.
    pub(crate) fn table(&self) -> Result<String, SnapshotError> {
        let mut rows = vec![["NAME", "AGE", "CLUSTER", "SIZE", "FREED BY --delete"].map(str::to_owned)];
        for (name, seed) in self.all()? {
            rows.push(match seed {
                Some(seed) => {
                    let About { cluster, made, .. } = seed.about();
                    [name, age(*made), cluster.clone(), size(seed.about().bytes()), size(seed.own_bytes())]
                }
                None => [name, "damaged".to_owned(), "-".to_owned(), "-".to_owned(), "-".to_owned()],
            });
        }
        Ok(match rows.len() {
            1 => format!("There are no snapshots: make one with {}.", hint(&self.data_dir, "snapshot")),
            _ => table(&rows).trim_end().to_owned(),
        })
    }
}

/// Writes a snapshot as one file, which must be a new one.
pub(crate) fn pack(seed: &Seed, path: &Path) -> Result<(), SnapshotError> {
    if path.exists() {
        return Err(SnapshotError::FileTaken(path.to_owned()));
    }
    let part = path.with_added_extension("part");
    // It has the hashes of passwords.
    let created = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&part);
    let created = created.map_err(LayoutError::io("create", &part)).map_err(SnapshotError::from);
    let packed = created.and_then(|file| {
        seed.pack(path, &mut BufWriter::new(&file))?;
        Ok(file.sync_all().map_err(LayoutError::io("write", path))?)
    });
    match packed {
        Ok(()) => Ok(fs::rename(&part, path).map_err(LayoutError::io("create", path))?),
        Err(error) => {
            let _ = fs::remove_file(&part);
            Err(error)
        }
    }
}

/// What a snapshot says of itself that is a file, or a directory.
pub(crate) fn look(path: &Path) -> Result<About, SnapshotError> {
    Ok(match path.is_dir() {
        true => Seed::open(path)?.about().clone(),
        false => Seed::look(path)?,
    })
}

/// How long ago, in the largest unit of which there are two.
fn age(made: u64) -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH + Duration::from_millis(made));
    let seconds = since.unwrap_or_default().as_secs();
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

pub(crate) fn size(bytes: u64) -> String {
    match bytes >> 20 {
        0 => format!("{} KiB", bytes >> 10),
        mebibytes @ 1..10_240 => format!("{mebibytes} MiB"),
        mebibytes => format!("{} GiB", mebibytes >> 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shelf() -> (tempfile::TempDir, Shelf) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let layout = Layout::of(Some(&dir.path().join("play"))).expect("a path");
        (dir, Shelf::of(&layout))
    }

    #[test]
    fn names_are_free_once_and_stay_within_the_directory() {
        let (_dir, shelf) = shelf();
        for name in ["", "..", ".hidden", "a/b", "-f", "ä", &"x".repeat(64)] {
            assert!(matches!(shelf.begin(Some(name), "x"), Err(SnapshotError::Name(_))), "{name}");
            assert!(matches!(shelf.find(name), Err(SnapshotError::Unknown { .. })), "{name}");
        }
        let (name, hidden) = shelf.begin(Some("monday.1"), "x").expect("free");
        assert!(shelf.all().expect("read").is_empty(), "it is in the making");
        let taken = || matches!(shelf.begin(Some("monday.1"), "x"), Err(SnapshotError::Taken { .. }));
        assert!(taken());
        shelf.keep(&hidden, &name).expect("kept");
        assert!(taken() && taken());
        let text = shelf.find("tuesday").expect_err("unknown").to_string();
        assert_eq!(text, "there is no snapshot tuesday: the names are monday.1");
    }

    #[test]
    fn a_number_is_found_for_who_gives_no_name() {
        let (_dir, shelf) = shelf();
        let names = [(); 2].map(|()| shelf.begin(None, "snapshot").expect("free"));
        assert_eq!([&names[0].0, &names[1].0], ["snapshot-1", "snapshot-2"]);
        shelf.keep(&names[0].1, &names[0].0).expect("kept");
        assert_eq!(shelf.begin(None, "snapshot").expect("free").0, "snapshot-3");
    }

    #[test]
    fn what_was_in_the_making_is_tidied_away_and_an_empty_directory_with_it() {
        let (_dir, shelf) = shelf();
        shelf.begin(Some("half"), "x").expect("made");
        shelf.tidy();
        assert!(!shelf.dir().exists());
    }

    #[test]
    fn only_the_oldest_automatic_snapshots_are_rotated() {
        let (_dir, shelf) = shelf();
        let make = || {
            let (name, hidden) = shelf.begin(Some(&shelf.next_undo_name().expect("read")), "").expect("free");
            shelf.keep(&hidden, &name).expect("kept");
            name
        };
        assert_eq!(make(), "before-restore-1", "a user or an earlier release has made it");
        for _ in 0..UNDO_KEPT {
            assert!(shelf.rotate_undo(&make(), "ready").expect("rotated").is_empty());
        }
        assert!(shelf.rotate_undo(&make(), "before-restore-2").expect("rotated").is_empty(), "it is in use");
        assert_eq!(
            shelf.rotate_undo(&make(), "ready").expect("rotated"),
            ["before-restore-2", "before-restore-3"]
        );
        assert_eq!(shelf.names().expect("read").len(), UNDO_KEPT + 1);
        assert_eq!(make(), "before-restore-14");
    }

    #[test]
    fn an_error_lists_only_the_newest_names() {
        let names: Vec<String> = (1..=200).map(|number| format!("s{number}")).collect();
        assert!(listed(&names).starts_with("the newest of 200 are s181, s182"));
    }

    #[test]
    fn ages_are_short() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64;
        let ago = |seconds: u64| age(now - seconds * 1000);
        assert_eq!([ago(5), ago(600), ago(8_000), ago(400_000)], ["5s", "10m", "2h", "4d"]);
    }
}
