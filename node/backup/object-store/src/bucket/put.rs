//! Writes objects: upload checksums, multipart uploads, and the clean-up of uploads that were interrupted.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_archive::UnusableFile;
use object_store::ObjectStoreExt;
use object_store::path::Path as Key;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use super::{Bucket, S3Client};
use crate::object_names::ObjectName;
use crate::{ObjectStoreError, file_error};

/// The smallest part size for multipart uploads. S3 rejects parts that are too small.
pub(crate) const PART_BYTES_MIN: usize = 8 << 20;
/// S3's limit on the parts of one upload.
const PARTS_MAX: u64 = 10_000;

/// The local record of a multipart upload in progress. The object store bills an upload's parts until the
/// upload is completed or aborted, and does not list them as objects.
#[derive(Serialize, Deserialize)]
struct PendingUpload {
    bucket_url: String,
    key: String,
    id: String,
}

impl Bucket {
    /// Returns the client for uploads.
    fn uploading_client(&self) -> &dyn S3Client {
        match &self.without_checksums {
            Some(client) if self.rejects_checksums.load(Ordering::Relaxed) => client.as_ref(),
            _ => self.store.as_ref(),
        }
    }

    /// Returns whether a failed upload should be repeated without checksum headers, which some S3-compatible
    /// services do not implement. The request's signature still covers the SHA-256 of the content.
    fn falls_back_after(&self, result: &Result<(), ObjectStoreError>) -> bool {
        let Err(ObjectStoreError::Unavailable(cause)) = result else { return false };
        let text = cause.to_string().to_ascii_lowercase();
        let is_unsupported = text.contains("status code: 501")
            || (text.contains("status code: 400")
                && text.contains("checksum")
                && !text.contains("baddigest"));
        let falls_back = is_unsupported
            && self.without_checksums.is_some()
            && !self.rejects_checksums.swap(true, Ordering::Relaxed);
        if falls_back {
            tracing::warn!(%cause, "the object store rejects upload checksums, so uploads continue without them");
        }
        falls_back
    }

    pub(super) async fn put(&self, key: &Key, bytes: Bytes) -> Result<(), ObjectStoreError> {
        loop {
            let result = self.uploading_client().put(key, bytes.clone().into()).await;
            let result = result.map(drop).map_err(self.error_mapper());
            if !self.falls_back_after(&result) {
                return result;
            }
        }
    }

    /// Uploads a file. A base backup file is rejected unless its content matches the checksum in its object
    /// name. A multipart upload is recorded in the file `record` until it is completed or aborted.
    pub(crate) async fn upload(
        &self,
        volume: &str,
        object: &ObjectName,
        from: &Path,
        record: &Path,
    ) -> Result<(), ObjectStoreError> {
        let key = self.object_key(volume, object);
        loop {
            let mut parts = PartReader::open(from, object)?;
            let first = parts.read_part()?;
            if first.len() < parts.part_bytes {
                return self.put(&key, first).await;
            }
            let result = self.put_parts(&key, first, parts, record).await;
            if !self.falls_back_after(&result) {
                return result;
            }
        }
    }

    async fn put_parts(
        &self,
        key: &Key,
        first: Bytes,
        mut parts: PartReader<'_>,
        record: &Path,
    ) -> Result<(), ObjectStoreError> {
        let client = self.uploading_client();
        let id = client.create_multipart(key).await.map_err(self.error_mapper())?;
        let upload = PendingUpload { bucket_url: self.url(), key: key.to_string(), id };
        // A full disk must not stop the upload, because the upload lets the archive delete files.
        if let Err(error) =
            fs::write(record, serde_json::to_vec(&upload).expect("the record serializes to JSON"))
        {
            tracing::warn!(%error, ?record, "cannot record a multipart upload");
        }
        let sent = async {
            let (mut bytes, mut uploaded) = (first, Vec::new());
            while !bytes.is_empty() {
                let part = client.put_part(key, &upload.id, uploaded.len(), bytes.into()).await;
                uploaded.push(part.map_err(self.error_mapper())?);
                bytes = parts.read_part()?;
            }
            client.complete_multipart(key, &upload.id, uploaded).await.map(drop).map_err(self.error_mapper())
        };
        let sent = sent.await;
        if sent.is_ok() || self.abort(key, &upload.id).await {
            // A record that remains only causes one needless abort.
            let _ = fs::remove_file(record);
        }
        sent
    }

    /// Aborts the multipart upload that a crash, a shutdown or an outage has left in the file `record`.
    pub(crate) async fn abort_interrupted_upload(&self, record: &Path) {
        let Ok(bytes) = fs::read(record) else { return };
        let upload = serde_json::from_slice::<PendingUpload>(&bytes).ok();
        if let Some(upload) = upload.filter(|upload| upload.bucket_url == self.url())
            && let Ok(key) = Key::parse(&upload.key)
            && !self.abort(&key, &upload.id).await
        {
            return;
        }
        let _ = fs::remove_file(record);
    }

    /// Aborts a multipart upload. Returns false if another attempt should follow later.
    async fn abort(&self, key: &Key, id: &String) -> bool {
        match self.store.abort_multipart(key, id).await.map_err(self.error_mapper()) {
            Ok(()) | Err(ObjectStoreError::NotFound(..)) => true,
            Err(ObjectStoreError::AccessDenied(cause)) => {
                tracing::warn!(%cause, %key, "cannot abort a multipart upload; its parts remain until a lifecycle rule removes them");
                true
            }
            Err(_) => false,
        }
    }
}

/// Returns the size of the parts in which a file is uploaded.
fn part_bytes(file_bytes: u64) -> usize {
    usize::try_from(file_bytes.div_ceil(PARTS_MAX)).unwrap_or(usize::MAX).max(PART_BYTES_MIN)
}

/// Reads a file in parts, and verifies its checksum at the end.
struct PartReader<'a> {
    path: &'a Path,
    file: File,
    part_bytes: usize,
    hasher: Xxh3Default,
    checksum: Option<u128>,
}

impl<'a> PartReader<'a> {
    fn open(path: &'a Path, object: &ObjectName) -> Result<PartReader<'a>, ObjectStoreError> {
        let file = File::open(path).map_err(file_error("open", path))?;
        let part_bytes = part_bytes(file.metadata().map_err(file_error("read", path))?.len());
        let checksum = if let ObjectName::File(checksum) = object { Some(*checksum) } else { None };
        Ok(PartReader { path, file, part_bytes, hasher: Xxh3Default::new(), checksum })
    }

    /// Reads the next part. The last part is shorter than the others, and may be empty.
    fn read_part(&mut self) -> Result<Bytes, ObjectStoreError> {
        let mut bytes = Vec::new();
        let mut part = (&self.file).take(self.part_bytes as u64);
        part.read_to_end(&mut bytes).map_err(file_error("read", self.path))?;
        self.hasher.update(&bytes);
        if bytes.len() < self.part_bytes && self.checksum.is_some_and(|sum| sum != self.hasher.digest128()) {
            return Err(ObjectStoreError::Damaged(UnusableFile::for_file(self.path)));
        }
        Ok(bytes.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_grow_so_that_no_file_needs_more_than_ten_thousand() {
        let limit = PART_BYTES_MIN as u64 * 10_000;
        assert_eq!([0, limit, limit + 1].map(part_bytes), [8 << 20, 8 << 20, (8 << 20) + 1]);
        for file_bytes in [limit + 1, 100 << 30, 5 << 40] {
            assert!(file_bytes.div_ceil(part_bytes(file_bytes) as u64) <= 10_000);
        }
    }
}
