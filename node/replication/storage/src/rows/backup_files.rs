//! Captures a consistent set of the row store's files for a base backup (`docs/rfcs/0012-base-backups.md`).
//!
//! The result is what a crash would leave, minus the transaction records, which a new volume does not need.
//! The row store stays open and its background threads keep running. An SSTable that they replace is not
//! deleted while the [`RowStoreFiles`] value exists.

use std::any::Any;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Keyspace};
use node_core::ids::VersionVector;

use super::{META_FORMAT, RowStore, RowStoreError, RowWriter, journal, store_error};
use crate::format_versions;

/// File name prefix of a tree's SSTable lists. The file `current` names the newest list.
const VERSION_FILE_PREFIX: &str = "v";
const CURRENT_FILE: &str = "current";

pub(crate) struct RowStoreFiles {
    /// The version vector of the transactions that the captured rows include.
    pub(crate) at: VersionVector,
    pub(crate) format: u32,
    /// The immutable SSTables: source path, relative target path and checksum.
    pub(crate) sstables: Vec<(PathBuf, String, u128)>,
    /// The files other than SSTables, which are small enough to copy into memory: relative target path and
    /// content.
    pub(crate) small_files: Vec<(String, Vec<u8>)>,
    /// How long the row store stopped applying transactions while its files were captured.
    pub(crate) pause: Duration,
    /// Prevents the SSTables from being deleted.
    _pinned_versions: Vec<Box<dyn Any + Send>>,
}

impl RowWriter {
    /// Flushes the memtable and captures the row store's current files.
    pub(crate) fn capture_files(&mut self) -> Result<RowStoreFiles, RowStoreError> {
        let started_at = Instant::now();
        self.persist()?;
        let mut files = RowStoreFiles {
            at: self.applied().clone(),
            format: self.store.read_meta(META_FORMAT, "format")?,
            sstables: Vec::new(),
            small_files: Vec::new(),
            pause: Duration::ZERO,
            _pinned_versions: Vec::new(),
        };
        self.store
            .add_files(&mut files)
            .map_err(|error| store_error("read", &self.store.path)(error.into()))?;
        files.pause = started_at.elapsed();
        Ok(files)
    }
    /// Records that a row store restored from a base backup has no transaction records up to its applied
    /// position.
    pub(crate) fn init_from_base_backup(&mut self) -> Result<(), RowStoreError> {
        self.retained_from = self.applied.iter().collect();
        self.persist_retained_from()
    }
}

impl RowStore {
    fn add_files(&self, files: &mut RowStoreFiles) -> io::Result<()> {
        let kept = [&self.latest, &self.history, &self.meta];
        let index_keyspaces = self.index_keyspaces().map_err(io::Error::other)?;
        // Read each keyspace's highest flushed sequence number first, so that data flushed during the capture
        // is in both the captured journal and the captured SSTables.
        let persisted = kept.map(|keyspace| (keyspace.id(), keyspace.tree.get_highest_persisted_seqno()));
        let persisted_seqno = |keyspace| match persisted.iter().find(|(id, _)| *id == keyspace) {
            Some((_, had)) => *had,
            None => Some(u64::MAX),
        };
        let (name, rest) = journal::unflushed_batches(&self.path, &persisted_seqno)?;
        files.small_files.push((name, rest));
        for keyspace in kept.into_iter().chain(&index_keyspaces) {
            add_keyspace(&self.path, keyspace, files)?;
        }
        for name in ["version", "lock", format_versions::ROWS_FORMAT_FILE] {
            files.small_files.push((name.to_owned(), fs::read(self.path.join(name))?));
        }
        // Keyspace 0 is fjall's list of keyspaces, which only this thread changes.
        add_small_files(&self.path, &self.path.join("keyspaces/0"), files)
    }
}

fn add_keyspace(store: &Path, keyspace: &Keyspace, files: &mut RowStoreFiles) -> io::Result<()> {
    let (dir, within) = (keyspace.path(), |path: &Path| relative_path(store, path));
    loop {
        let version = keyspace.tree.current_version();
        let (current, list) =
            (fs::read(dir.join(CURRENT_FILE))?, dir.join(format!("{VERSION_FILE_PREFIX}{}", version.id())));
        // fjall writes a new list of SSTables to disk before using it, so retry until the list on disk is the
        // one in use.
        if current.first_chunk() != Some(&version.id().to_le_bytes()) {
            std::thread::yield_now();
            continue;
        }
        match fs::read(&list) {
            Ok(text) => files.small_files.push((within(&list), text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        }
        files.small_files.push((within(&dir.join(CURRENT_FILE)), current));
        let tables = version.iter_tables().map(|table| {
            let path: &PathBuf = &table.path;
            (path.clone(), within(path), table.checksum().into_u128())
        });
        files.sstables.extend(tables);
        files._pinned_versions.push(Box::new(version));
        return Ok(());
    }
}

/// Recursively reads every file in `dir` into memory and adds it to the captured files.
fn add_small_files(store: &Path, dir: &Path, files: &mut RowStoreFiles) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        match path.is_dir() {
            true => add_small_files(store, &path, files)?,
            false => files.small_files.push((relative_path(store, &path), fs::read(&path)?)),
        }
    }
    Ok(())
}

fn relative_path(store: &Path, path: &Path) -> String {
    let path = path.strip_prefix(store).expect("the row store's files are inside its directory");
    path.to_str().expect("the row store's file names are ASCII").to_owned()
}
