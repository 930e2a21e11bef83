//! Uploads a volume's chunks and seeds. Every file is verified on the way, so that local damage never reaches the store.

use std::io;
use std::path::Path;
use std::time::Instant;

use node_archive::{End, Fault, is_record_intact, read_chunk};
use node_base_backup::{ABOUT, Seed};

use crate::copier::{LOOK_EVERY, Work};
use crate::names::{ChunkName, Contents, FolderHead, Object};
use crate::{StoreError, rules};

impl Work<'_> {
    /// A file that was pruned meanwhile, or that is damaged, does not hold up the others. Returns its fault.
    pub(crate) fn tolerate(&mut self, uploaded: Result<(), StoreError>) -> Result<Option<Fault>, StoreError> {
        let fault = match uploaded {
            Ok(()) => return Ok(None),
            Err(StoreError::File { path, source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                Fault::of(&path)
            }
            Err(StoreError::Damaged(fault)) => fault,
            Err(error) => return Err(error),
        };
        if fault.file.exists() && self.damaged.insert(fault.file.clone()) {
            tracing::error!(%fault, "a local file is not uploaded");
        }
        Ok(Some(fault))
    }

    /// Fails if one of these files is known to be damaged.
    fn check_undamaged<'p>(&self, mut paths: impl Iterator<Item = &'p Path>) -> Result<(), StoreError> {
        paths.find(|path| self.damaged.contains(*path)).map_or(Ok(()), |path| Err(damaged(path)))
    }

    pub(crate) async fn put(&mut self, volume: &str, object: Object, from: &Path) -> Result<(), StoreError> {
        self.bucket().put(&self.state.folder(volume), &object, from).await?;
        self.held(volume).sizes.remove(&object);
        self.held(volume).add(object);
        Ok(())
    }

    pub(crate) async fn put_chunks(&mut self, volume: &str) -> Result<(), StoreError> {
        self.looked = Instant::now();
        self.look(volume)?;
        for (index, name) in self.missing(volume).chunks {
            let uploaded = self.put_chunk(volume, index, name).await;
            self.tolerate(uploaded)?;
        }
        self.put_head(volume).await?;
        self.tell(Ok(()));
        Ok(())
    }

    fn missing(&self, volume: &str) -> rules::Missing {
        let Some((known, folder)) = self.known.get(volume).zip(self.folders.get(volume)) else {
            return rules::Missing::default();
        };
        rules::missing(known, &folder.held, self.retention_start(), self.is_superseded(volume))
    }

    async fn put_chunk(&mut self, volume: &str, index: usize, name: ChunkName) -> Result<(), StoreError> {
        let summary = self.known[volume].chunks[index].1.clone();
        let (path, dir) =
            (self.archive.place_of_chunk(volume, name.number), self.archive.place_of_records(volume));
        for record in summary.records.iter().map(|record| format!("{record}.rec")) {
            let (from, object) = (dir.join(&record), Object::Record(name, record));
            if !self.held(volume).has(&object) {
                self.check_undamaged([path.as_path(), &from].into_iter())?;
                if !is_record_intact(&from)? {
                    return Err(damaged(&from));
                }
                self.put(volume, object, &from).await?;
            }
        }
        if self.held(volume).chunks.contains(&name) {
            return Ok(());
        }
        self.check_undamaged([path.as_path()].into_iter())?;
        if !read_chunk(&path)?
            .is_some_and(|read| read.end != End::Damaged && *read.chunk.summary() == summary)
        {
            return Err(damaged(&path));
        }
        self.confirm_owner().await?;
        self.put(volume, Object::Chunk(name), &path).await
    }

    pub(crate) async fn put_seeds(&mut self, volume: &str) -> Result<(), StoreError> {
        for name in self.missing(volume).seeds {
            let dir = self.archive.place_of_seed(volume, name.since);
            let uploaded = match Seed::open(&dir) {
                Ok(seed) => self.put_seed(volume, Object::Seed(name), &seed).await,
                Err(error) => Err(StoreError::Damaged(Fault::of_seed(&dir, &error))),
            };
            self.tolerate(uploaded)?;
        }
        self.put_head(volume).await
    }

    /// Uploads the missing files of a seed or a snapshot, and then its description.
    pub(crate) async fn put_seed(
        &mut self,
        volume: &str,
        object: Object,
        seed: &Seed,
    ) -> Result<(), StoreError> {
        let held = self.held(volume);
        held.forget_wrong_sizes(&Contents::of(seed.about()));
        let missing = seed.about().files.iter().filter(|part| !held.files.contains(&part.checksum));
        let missing: Vec<_> =
            missing.map(|part| (Object::File(part.checksum), seed.dir().join(&part.path))).collect();
        self.check_undamaged(missing.iter().map(|(_, path)| path.as_path()))?;
        for (file, path) in missing {
            if !self.held(volume).has(&file) {
                self.put(volume, file, &path).await?;
            }
            // All of them may take hours, and the history does not wait for that.
            if let Some(recording) = self.recording.clone().filter(|_| self.looked.elapsed() >= LOOK_EVERY) {
                self.put_chunks(&recording).await?;
            }
        }
        // The description may have been damaged since the seed was opened.
        Seed::open(seed.dir()).map_err(|error| StoreError::Damaged(Fault::of_seed(seed.dir(), &error)))?;
        self.confirm_owner().await?;
        self.put(volume, object.clone(), &seed.dir().join(ABOUT)).await?;
        self.held(volume).describe(&object, Some(Contents::of(seed.about())));
        Ok(())
    }

    /// Records the newest chunk and seed, so that a restore notices when they are gone.
    async fn put_head(&mut self, volume: &str) -> Result<(), StoreError> {
        let location = self.owner.as_ref().map(crate::owner::Owner::location).unwrap_or_default();
        let held = self.held(volume);
        let Some(chunk) = held.chunks.last().copied().max(held.head.as_ref().map(|head| head.chunk)) else {
            return Ok(());
        };
        let head = FolderHead { chunk, seed: held.seeds.keys().next_back().copied(), location };
        if held.head.as_ref() != Some(&head) {
            self.bucket().set_head(&self.state.folder(volume), &head).await?;
            self.held(volume).head = Some(head);
        }
        Ok(())
    }
}

fn damaged(path: &Path) -> StoreError {
    StoreError::Damaged(Fault::of(path))
}
