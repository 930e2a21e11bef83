//! How a seed is made.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::files::{checksum, create, failed, link_or_copy, sync_all};
use crate::{About, Part, Seed, SeedError};

/// A seed in the making. The directory is there, and empty.
pub struct Maker {
    dir: PathBuf,
    files: Vec<Part>,
    /// What has been made and is not durable yet.
    new: Vec<PathBuf>,
}

impl Maker {
    pub fn new(dir: &Path) -> Maker {
        Maker { dir: dir.to_owned(), files: Vec::new(), new: Vec::new() }
    }
    fn place(&mut self, path: &str) -> Result<PathBuf, SeedError> {
        let place = self.dir.join(path);
        let inner = place.parent().expect("a file is in a directory").to_owned();
        if !self.new.contains(&inner) {
            fs::create_dir_all(&inner).map_err(failed("make", &inner))?;
            self.new.push(inner);
        }
        Ok(place)
    }
    /// Shares a file that nobody will ever write to again. Its checksum is known.
    pub fn share(&mut self, from: &Path, path: String, checksum: u128) -> Result<(), SeedError> {
        let place = self.place(&path)?;
        if !link_or_copy(from, &place, checksum)? {
            self.new.push(place.clone());
        }
        let bytes = fs::metadata(&place).map_err(failed("read", &place))?.len();
        self.files.push(Part { path, bytes, checksum, shared: true });
        Ok(())
    }
    /// Adds a small file with this content.
    pub fn write(&mut self, path: String, content: &[u8]) -> Result<(), SeedError> {
        let place = self.place(&path)?;
        create(&place)?.write_all(content).map_err(failed("write", &place))?;
        self.new.push(place);
        self.files.push(Part {
            path,
            bytes: content.len() as u64,
            checksum: checksum(content),
            shared: false,
        });
        Ok(())
    }
    /// All files are here: makes them durable, and a seed of them. `about` says everything but which they are.
    pub fn finish(self, about: About) -> Result<Seed, SeedError> {
        sync_all(self.new.into_iter().rev())?;
        let about = About { files: self.files, ..about };
        about.write(&self.dir)?;
        Ok(Seed { dir: self.dir, about })
    }
}
