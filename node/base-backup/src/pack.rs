//! A seed as one file: a line that says what it is and how long its `seed.json` is, then that, then all files, one after
//! the other and without anything between them.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use crate::files::{self, digest, failed, sync_all};
use crate::{ABOUT, About, Seed, SeedError};

const NAME: &str = "borealis snapshot ";
const HEAD_BYTES: usize = NAME.len() + 12 + 1;
/// No `seed.json` is longer.
const ABOUT_BYTES_MAX: u64 = 256 << 20;

impl Seed {
    /// Writes it as one file. Each checksum is compared on the way: nobody is given what is damaged.
    pub fn pack(&self, path: &Path, to: &mut impl Write) -> Result<(), SeedError> {
        let about = self.about.text();
        let head = format!("{NAME}{:>12}\n", about.len());
        to.write_all(head.as_bytes()).and_then(|()| to.write_all(&about)).map_err(failed("write", path))?;
        for part in &self.about.files {
            let from = self.dir.join(&part.path);
            let mut file = File::open(&from).map_err(failed("read", &from))?;
            let sum = digest(&mut file, |piece| to.write_all(piece)).map_err(failed("write", path))?;
            files::compare(&from, sum, part.checksum)?;
        }
        to.flush().map_err(failed("write", path))
    }

    /// What one that is a file says of itself.
    pub fn look(path: &Path) -> Result<About, SeedError> {
        let mut from = File::open(path).map_err(failed("read", path))?;
        Seed::about_in(path, &mut from)
    }

    fn about_in(path: &Path, from: &mut impl Read) -> Result<About, SeedError> {
        let text = read_about(from);
        let text =
            text.map_err(|error| SeedError::Damaged { path: path.to_owned(), reason: error.to_string() })?;
        About::read(path, &text)
    }

    /// Reads one that is a file, and puts it into a directory, which is made. After an error that may hold a part of it.
    pub fn unpack(path: &Path, into: &Path) -> Result<Seed, SeedError> {
        Seed::receive(path, &mut File::open(path).map_err(failed("read", path))?, into)
    }

    /// The same with one that comes from elsewhere; `path` is for errors.
    pub fn receive(path: &Path, from: &mut impl Read, into: &Path) -> Result<Seed, SeedError> {
        let damaged = |reason: &str| SeedError::Damaged { path: path.to_owned(), reason: reason.to_owned() };
        let about = Seed::about_in(path, from)?;
        let mut synced = files::directories(into, &about.files)?;
        files::unlink(&into.join(ABOUT))?;
        for part in &about.files {
            let place = into.join(&part.path);
            let mut file = files::create(&place)?;
            let mut bytes = 0;
            let sum = digest(&mut from.by_ref().take(part.bytes), |piece| {
                bytes += piece.len() as u64;
                file.write_all(piece)
            });
            let sum = sum.map_err(failed("write", &place))?;
            if bytes != part.bytes {
                return Err(damaged(&format!("its end is missing, from {} on", part.path)));
            }
            if sum != part.checksum {
                return Err(damaged(&format!("the checksum of {} is wrong", part.path)));
            }
            synced.push(place);
        }
        synced.reverse();
        sync_all(synced)?;
        about.write(into)?;
        Ok(Seed { dir: into.to_owned(), about })
    }
}

/// The text of `seed.json`.
fn read_about(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let strange = || io::Error::other("it is no snapshot of Borealis");
    let mut head = [0; HEAD_BYTES];
    from.read_exact(&mut head).map_err(|_| strange())?;
    let length =
        |head: &str| head.strip_prefix(NAME)?.strip_suffix('\n')?.trim_start_matches(' ').parse().ok();
    let length = str::from_utf8(&head).ok().and_then(length);
    let length: u64 = length.filter(|length| *length <= ABOUT_BYTES_MAX).ok_or_else(strange)?;
    let mut text = Vec::new();
    from.take(length).read_to_end(&mut text)?;
    Ok(text)
}
