//! A cluster's snapshots in the store. The listing of the store decides what is uploaded. A snapshot is deleted there only if this
//! archive has a marker for it, so an archive that has lost its disk deletes nothing.
//!
//! ```text
//! ARCHIVE/stored-snapshots/NAME    the volume, and the moment that it is of
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use node_archive::{Fault, is_volume};
use node_base_backup::{ABOUT, Seed};

use crate::copier::{Work, create_marker, names};
use crate::names::Object;
use crate::{StoreError, file};

const STORED: &str = "stored-snapshots";

/// Distinguishes snapshots of one name.
struct Marker {
    name: String,
    volume: String,
    made: u64,
}

impl Work<'_> {
    fn marker_path(&self, name: &str) -> PathBuf {
        self.copier.archive.join(STORED).join(name)
    }

    fn markers(&self) -> Result<Vec<Marker>, StoreError> {
        let mut markers = Vec::new();
        for name in names(&self.copier.archive.join(STORED))? {
            let path = self.marker_path(&name);
            let text = String::from_utf8_lossy(&fs::read(&path).map_err(file("read", &path))?).into_owned();
            let fields = text.split_once(' ').filter(|(volume, _)| is_volume(volume));
            match fields.and_then(|(volume, made)| Some((volume.to_owned(), made.parse().ok()?))) {
                Some((volume, made)) => markers.push(Marker { name, volume, made }),
                // A crash has left it empty. It is written again if the snapshot exists.
                None => fs::remove_file(&path).map_err(file("remove", &path))?,
            }
        }
        Ok(markers)
    }

    /// The volumes of all snapshots that are to be uploaded, kept or deleted.
    pub(crate) fn snapshot_volumes(&self) -> Result<BTreeSet<String>, StoreError> {
        let local = self.snapshots.values().map(|(_, seed)| seed.about().volume.clone());
        Ok(self.markers()?.into_iter().map(|marker| marker.volume).chain(local).collect())
    }

    /// Opens the local snapshots that are new. Returns those that cannot be opened.
    pub(crate) fn read_snapshots(&mut self) -> Result<Vec<(String, Fault)>, StoreError> {
        let (mut before, mut unreadable) = (std::mem::take(&mut self.snapshots), Vec::new());
        for name in names(&self.copier.snapshots)?.into_iter().filter(|name| !name.starts_with('.')) {
            let dir = self.copier.snapshots.join(&name);
            let Ok(modified) = fs::metadata(dir.join(ABOUT)).and_then(|found| found.modified()) else {
                continue;
            };
            let cached = before.remove(&name).filter(|(then, _)| *then == modified);
            match cached.map_or_else(|| Seed::open(&dir), |(_, seed)| Ok(seed)) {
                Ok(seed) => drop(self.snapshots.insert(name, (modified, seed))),
                Err(error) => unreadable.push((name, Fault::of_seed(&dir, &error))),
            }
        }
        Ok(unreadable)
    }

    /// Uploads the snapshots that are not complete in the store. Returns a message if one of them is damaged here.
    pub(crate) async fn put_snapshots(
        &mut self,
        mut failed: Vec<(String, Fault)>,
    ) -> Result<Option<String>, StoreError> {
        // A damaged snapshot is no concern of the backup while the store has a complete copy.
        failed.retain(|(name, _)| {
            !self.folders.values().any(|folder| folder.held.complete_snapshot(name).is_some())
        });
        for name in self.snapshots.keys().cloned().collect::<Vec<_>>() {
            let seed = &self.snapshots[&name].1;
            let (volume, made) = (seed.about().volume.clone(), seed.about().made);
            create_marker(&self.marker_path(&name), &format!("{volume} {made}"))?;
            if self.folders.get(&volume).and_then(|folder| folder.held.complete_snapshot(&name)) != Some(made)
            {
                let seed = seed.clone();
                let uploaded = self.put_seed(&volume, Object::Snapshot(name.clone()), &seed).await;
                failed.extend(self.tolerate(uploaded)?.map(|fault| (name, fault)));
            }
        }
        let failed =
            failed.into_iter().find(|(name, _)| self.copier.snapshots.join(name).join(ABOUT).exists());
        Ok(failed.map(|(name, fault)| {
            format!("the snapshot {name} cannot be uploaded, because {fault}: delete it")
        }))
    }

    /// Deletes the snapshots that were deleted or replaced here. The copy of a snapshot that is damaged here stays.
    pub(crate) async fn remove_snapshots(&mut self) -> Result<(), StoreError> {
        for Marker { name, volume, made } in self.markers()? {
            let local =
                self.snapshots.get(&name).map(|(_, seed)| (seed.about().volume.clone(), seed.about().made));
            let obsolete = match &local {
                Some((new_volume, new_made)) => (new_volume, *new_made) != (&volume, made),
                None => !self.copier.snapshots.join(&name).exists(),
            };
            if !obsolete {
                continue;
            }
            let stored = self.held(&volume).snapshots.get(&name);
            if stored.is_some_and(|stored| stored.as_ref().is_none_or(|stored| stored.made == made)) {
                self.confirm_owner().await?;
                self.remove(&volume, &Object::Snapshot(name.clone())).await?;
            }
            let path = self.marker_path(&name);
            fs::remove_file(&path).map_err(file("remove", &path))?;
            if let Some((volume, made)) = local {
                create_marker(&path, &format!("{volume} {made}"))?;
            }
        }
        Ok(())
    }
}
