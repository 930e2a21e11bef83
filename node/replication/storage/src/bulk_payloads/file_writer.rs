//! Writes the data of a large transaction into the archive, sequentially, as it is fetched from one storage
//! node.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use node_core::ids::BulkPayloadId;

pub(crate) struct PayloadFileWriter {
    file: File,
    part: PathBuf,
    bytes: u64,
    checksum: u32,
}

impl PayloadFileWriter {
    pub(crate) fn create(dir: &Path, record: BulkPayloadId) -> io::Result<PayloadFileWriter> {
        let part = dir.join(format!("{record}.part"));
        Ok(PayloadFileWriter { file: File::create(&part)?, part, bytes: 0, checksum: 0 })
    }
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.bytes)?;
        self.bytes += bytes.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        Ok(())
    }
    pub(crate) fn complete(self) -> io::Result<()> {
        self.file.write_all_at(&self.checksum.to_le_bytes(), self.bytes)?;
        node_os::file::sync_all(&self.file)?;
        std::fs::rename(&self.part, self.part.with_extension("rec"))
    }
}
