//! The single-file form of a base backup: a header line with a magic string and the manifest's length, then
//! the manifest, then all files concatenated.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use crate::files::{self, file_error, stream_with_checksum, sync_all};
use crate::{BackupManifest, BaseBackup, BaseBackupError, MANIFEST_FILE};

const MAGIC: &str = "borealis snapshot ";
const HEADER_BYTES: usize = MAGIC.len() + 12 + 1;
/// Maximum accepted size of a manifest.
const MANIFEST_BYTES_MAX: u64 = 256 << 20;

impl BaseBackup {
    /// Writes the base backup as a single file. Checksums are verified while writing, so damaged data is
    /// never exported successfully.
    pub fn pack(&self, path: &Path, to: &mut impl Write) -> Result<(), BaseBackupError> {
        let manifest = self.manifest.encode();
        let head = format!("{MAGIC}{:>12}\n", manifest.len());
        to.write_all(head.as_bytes())
            .and_then(|()| to.write_all(&manifest))
            .map_err(file_error("write", path))?;
        for part in &self.manifest.files {
            let from = self.dir.join(&part.path);
            let mut file = File::open(&from).map_err(file_error("read", &from))?;
            let sum = stream_with_checksum(&mut file, |block| to.write_all(block))
                .map_err(file_error("write", path))?;
            files::check_checksum(&from, sum, part.checksum)?;
        }
        to.flush().map_err(file_error("write", path))
    }

    /// Reads the manifest of a packed base backup file.
    pub fn read_packed_manifest(path: &Path) -> Result<BackupManifest, BaseBackupError> {
        let mut from = File::open(path).map_err(file_error("read", path))?;
        BaseBackup::parse_packed_manifest(path, &mut from)
    }

    fn parse_packed_manifest(path: &Path, from: &mut impl Read) -> Result<BackupManifest, BaseBackupError> {
        let text = read_manifest_bytes(from);
        let text = text
            .map_err(|error| BaseBackupError::Damaged { path: path.to_owned(), reason: error.to_string() })?;
        BackupManifest::parse(path, &text)
    }

    /// Unpacks a base backup file into a directory, which is created if necessary. After an error, the
    /// directory may hold some of the files.
    pub fn unpack(path: &Path, into: &Path) -> Result<BaseBackup, BaseBackupError> {
        BaseBackup::unpack_from(path, &mut File::open(path).map_err(file_error("read", path))?, into)
    }

    /// Like [`BaseBackup::unpack`], but reads from a stream. `path` is used only in error messages.
    pub fn unpack_from(
        path: &Path,
        from: &mut impl Read,
        into: &Path,
    ) -> Result<BaseBackup, BaseBackupError> {
        let damaged =
            |reason: &str| BaseBackupError::Damaged { path: path.to_owned(), reason: reason.to_owned() };
        let manifest = BaseBackup::parse_packed_manifest(path, from)?;
        let mut synced = files::create_directories(into, &manifest.files)?;
        files::unlink(&into.join(MANIFEST_FILE))?;
        for part in &manifest.files {
            let target = into.join(&part.path);
            let mut file = files::create_file(&target)?;
            let mut bytes = 0;
            let sum = stream_with_checksum(&mut from.by_ref().take(part.bytes), |block| {
                bytes += block.len() as u64;
                file.write_all(block)
            });
            let sum = sum.map_err(file_error("write", &target))?;
            if bytes != part.bytes {
                return Err(damaged(&format!("the file is truncated at {}", part.path)));
            }
            if sum != part.checksum {
                return Err(damaged(&format!("the checksum of {} is wrong", part.path)));
            }
            synced.push(target);
        }
        synced.reverse();
        sync_all(synced)?;
        manifest.write(into)?;
        Ok(BaseBackup { dir: into.to_owned(), manifest })
    }
}

/// Reads the header line and returns the raw manifest that follows it.
fn read_manifest_bytes(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let invalid_header = || io::Error::other("not a Borealis snapshot file");
    let mut head = [0; HEADER_BYTES];
    from.read_exact(&mut head).map_err(|_| invalid_header())?;
    let length =
        |head: &str| head.strip_prefix(MAGIC)?.strip_suffix('\n')?.trim_start_matches(' ').parse().ok();
    let length = str::from_utf8(&head).ok().and_then(length);
    let length: u64 = length.filter(|length| *length <= MANIFEST_BYTES_MAX).ok_or_else(invalid_header)?;
    let mut text = Vec::new();
    from.take(length).read_to_end(&mut text)?;
    Ok(text)
}
