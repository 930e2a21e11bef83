//! Access to one cluster's prefix in an S3 bucket: listing, uploading, downloading and deleting objects.

mod put;
#[cfg(test)]
mod tests;

use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use node_archive::{FileProblem, RestorePoint, UnusableFile, is_volume_id};
use node_base_backup::{BackupManifest, MANIFEST_FILE};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::multipart::MultipartStore;
use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::time;

pub(crate) use self::put::PART_BYTES_MIN;
use crate::credentials::CredentialSource;
use crate::environment::Environment;
use crate::http::{ProxySettings, S3HttpClient};
use crate::object_names::{LatestUploadsManifest, ManifestSummary, ObjectName, VolumeFolderListing};
use crate::ownership::PrefixOwner;
use crate::{CredentialsRequestError, ObjectStoreError, RootCause, causes, file_error};

/// Maximum wait for the next bytes of a response body.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// A request is not retried after this time. The caller may try again later.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRIES: usize = 3;
const OWNER_OBJECT: &str = "owner";

/// The address of an S3 bucket and a key prefix within it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketLocation {
    pub bucket: String,
    /// Prefix for all object keys.
    pub prefix: Option<String>,
    /// Endpoint URL, such as `https://minio.example:9000`. Defaults to Amazon S3.
    pub endpoint: Option<String>,
    pub region: Option<String>,
}

/// The S3 operations that a [`Bucket`] uses.
pub(crate) trait S3Client: ObjectStore + MultipartStore {}

impl<T: ObjectStore + MultipartStore> S3Client for T {}

/// A client for one cluster's objects in a bucket.
#[derive(Clone, Debug)]
pub struct Bucket {
    name: String,
    /// The key prefix of all the cluster's objects.
    root: Key,
    store: Arc<dyn S3Client>,
    /// The client for uploads once the object store has rejected checksums. Amazon S3 needs none.
    without_checksums: Option<Arc<dyn S3Client>>,
    rejects_checksums: Arc<AtomicBool>,
}

impl Bucket {
    /// Creates a client without sending a request. `keys` is a file with lines such as `AWS_ACCESS_KEY_ID=…`,
    /// or a directory with one file per variable and optionally `ca.crt` (a mounted Kubernetes Secret).
    /// Without `keys`, the credentials come from the standard AWS chain.
    pub fn open(
        location: &BucketLocation,
        keys: Option<&Path>,
        cluster: &str,
    ) -> Result<Bucket, ObjectStoreError> {
        Bucket::open_with_environment(location, keys, cluster, &Environment::from_process())
    }

    fn open_with_environment(
        location: &BucketLocation,
        keys: Option<&Path>,
        cluster: &str,
        environment: &Environment,
    ) -> Result<Bucket, ObjectStoreError> {
        let invalid = |error: object_store::Error| ObjectStoreError::InvalidConfig(RootCause::from(&error));
        let (url, region) = (location.base_url()?, location.region_or_default());
        let source = CredentialSource::select(keys, environment, region)?;
        let extra_cas = keys.and_then(|dir| fs::read(dir.join("ca.crt")).ok());
        let http = S3HttpClient::new(extra_cas.as_deref(), ProxySettings::from_environment(environment));
        let retry =
            RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        let builder = AmazonS3Builder::new()
            .with_credentials(source.into_provider(&http, &retry).map_err(invalid)?)
            .with_http_connector(http)
            .with_retry(retry)
            .with_bucket_name(&location.bucket)
            .with_region(region)
            // The URL already names the bucket, in its host or in its path.
            .with_endpoint(url)
            .with_virtual_hosted_style_request(true)
            // Objects are deleted one at a time, and not every service implements `DeleteObjects`.
            .with_disable_bulk_delete(true);
        let plain: Arc<dyn S3Client> = Arc::new(builder.clone().build().map_err(invalid)?);
        let prefix = location.prefix.as_deref().unwrap_or_default();
        if !sends_checksums(environment)? {
            return Ok(Bucket::with_store(plain, &location.bucket, prefix, cluster));
        }
        let store = Arc::new(builder.with_checksum_algorithm(Checksum::SHA256).build().map_err(invalid)?);
        let without_checksums = location.endpoint.is_some().then_some(plain);
        Ok(Bucket { without_checksums, ..Bucket::with_store(store, &location.bucket, prefix, cluster) })
    }

    pub(crate) fn with_store(store: Arc<dyn S3Client>, name: &str, prefix: &str, cluster: &str) -> Bucket {
        let root = Key::from(prefix).join(cluster);
        Bucket {
            name: name.to_owned(),
            root,
            store,
            without_checksums: None,
            rejects_checksums: Arc::default(),
        }
    }

    fn object_key(&self, volume: &str, object: &ObjectName) -> Key {
        let parts = object.to_string();
        parts.split('/').fold(self.root.clone().join(volume), |key, part| key.join(part))
    }

    /// Returns the prefix as an `s3://` URL, for messages.
    pub fn url(&self) -> String {
        format!("s3://{}/{}", self.name, self.root)
    }

    /// Builds the report of a damaged or missing object, given the object's name within a volume's folder.
    pub(crate) fn unusable_object_report(
        &self,
        volume: &str,
        object: impl fmt::Display,
        problem: FileProblem,
    ) -> UnusableFile {
        UnusableFile { file: format!("{}/{volume}/{object}", self.url()).into(), problem }
    }

    /// Reads which cluster may write to this prefix. An unreadable owner object is treated as absent.
    pub(crate) async fn read_owner(&self) -> Result<Option<PrefixOwner>, ObjectStoreError> {
        let bytes = self.read_key(&self.root.clone().join(OWNER_OBJECT)).await?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    pub(crate) async fn set_owner(&self, owner: &PrefixOwner) -> Result<(), ObjectStoreError> {
        let bytes = serde_json::to_vec(owner).expect("the owner record serializes to JSON");
        self.put(&self.root.clone().join(OWNER_OBJECT), bytes.into()).await
    }

    pub(crate) async fn write_head_object(
        &self,
        volume: &str,
        head: &LatestUploadsManifest,
    ) -> Result<(), ObjectStoreError> {
        self.put(&self.object_key(volume, &ObjectName::Head), head.encode().into()).await
    }

    fn error_mapper(&self) -> impl Fn(object_store::Error) -> ObjectStoreError {
        use object_store::Error;
        |error| {
            if let Some(failure) =
                causes(&error).find_map(|cause| cause.downcast_ref::<CredentialsRequestError>())
            {
                return ObjectStoreError::CredentialsRequest(failure.clone());
            }
            let reason = RootCause::from(&error);
            // For list requests, the HTTP status is available only in the error text.
            let code = |code: &str| reason.to_string().contains(&format!("status code: {code}"));
            match error {
                Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
                    ObjectStoreError::AccessDenied(reason)
                }
                Error::NotFound { .. } => ObjectStoreError::NotFound(self.name.clone(), reason),
                _ if code("401") || code("403") => ObjectStoreError::AccessDenied(reason),
                _ if code("404") => ObjectStoreError::NotFound(self.name.clone(), reason),
                _ => ObjectStoreError::Unavailable(reason),
            }
        }
    }

    /// Lists the volumes that have a folder under the prefix.
    pub(crate) async fn list_volumes(&self) -> Result<Vec<String>, ObjectStoreError> {
        let listed = self.store.list_with_delimiter(Some(&self.root)).await.map_err(self.error_mapper())?;
        let names = listed.common_prefixes.iter().filter_map(|folder| folder.filename().map(str::to_owned));
        Ok(names.filter(|name| is_volume_id(name)).collect())
    }

    /// Returns whether a volume has a change log chunk that starts after `since`.
    pub(crate) async fn has_chunks_since(
        &self,
        volume: &str,
        since: RestorePoint,
    ) -> Result<bool, ObjectStoreError> {
        let chunks = self.root.clone().join(volume).join("chunks");
        let offset = chunks.clone().join(format!("{:016}", since.0));
        let next = self.store.list_with_offset(Some(&chunks), &offset).try_next().await;
        Ok(next.map_err(self.error_mapper())?.is_some())
    }

    /// Lists the objects in a volume's folder.
    pub(crate) async fn list_folder(&self, volume: &str) -> Result<VolumeFolderListing, ObjectStoreError> {
        let root = self.root.clone().join(volume);
        // Read the `head` object, which names the newest uploads, before listing. The listing then includes
        // the objects that `head` names, even while a cluster is uploading.
        let head = self
            .read(volume, &ObjectName::Head)
            .await?
            .and_then(|bytes| LatestUploadsManifest::decode(&bytes));
        let mut listing = VolumeFolderListing { head, ..VolumeFolderListing::default() };
        let mut listed = self.store.list(Some(&root));
        while let Some(one) = listed.try_next().await.map_err(self.error_mapper())? {
            let within = one
                .location
                .prefix_match(&root)
                .map(|parts| parts.map(|part| part.as_ref().to_owned()).collect::<Vec<_>>().join("/"));
            if let Some(object) = within.and_then(|name| ObjectName::parse(&name)) {
                listing.sizes.insert(object.clone(), one.size);
                listing.add(object);
            }
        }
        Ok(listing)
    }

    /// Loads the manifests of the listed base backups and snapshots, reusing those that are unchanged since
    /// the earlier listing `before`. A file whose size differs from the size in its manifest is then treated
    /// as missing.
    pub(crate) async fn load_manifests(
        &self,
        volume: &str,
        listing: &mut VolumeFolderListing,
        before: Option<&VolumeFolderListing>,
    ) -> Result<(), ObjectStoreError> {
        let seeds = listing.backups.keys().copied().map(ObjectName::BaseBackup);
        for object in
            seeds.chain(listing.snapshots.keys().cloned().map(ObjectName::Snapshot)).collect::<Vec<_>>()
        {
            let unchanged = before.filter(|before| before.sizes.get(&object) == listing.sizes.get(&object));
            let contents = match unchanged.and_then(|before| before.manifest(&object)) {
                Some(contents) => Some(contents.clone()),
                None => {
                    let text = self.read(volume, &object).await?;
                    text.and_then(|text| BackupManifest::parse(Path::new(MANIFEST_FILE), &text).ok())
                        .as_ref()
                        .map(ManifestSummary::from_manifest)
                }
            };
            contents.iter().for_each(|contents| listing.drop_files_with_wrong_size(contents));
            listing.set_manifest(&object, contents);
        }
        Ok(())
    }

    /// Reads a whole object into memory. Returns `None` if it does not exist.
    pub(crate) async fn read(
        &self,
        volume: &str,
        object: &ObjectName,
    ) -> Result<Option<Bytes>, ObjectStoreError> {
        self.read_key(&self.object_key(volume, object)).await
    }

    async fn read_key(&self, key: &Key) -> Result<Option<Bytes>, ObjectStoreError> {
        let mut all = Vec::new();
        let collect = |block: &[u8]| {
            all.extend_from_slice(block);
            Ok(())
        };
        Ok(self.stream_key(key, collect).await?.then(|| all.into()))
    }

    /// Downloads an object into a file. If the object does not exist, leaves no file and returns false.
    pub(crate) async fn download(
        &self,
        volume: &str,
        object: &ObjectName,
        into: &Path,
    ) -> Result<bool, ObjectStoreError> {
        let mut to = File::create(into).map_err(file_error("write", into))?;
        let found = self
            .stream(volume, object, |block| to.write_all(block).map_err(file_error("write", into)))
            .await?;
        if !found {
            fs::remove_file(into).map_err(file_error("remove", into))?;
        }
        Ok(found)
    }

    /// Streams an object to `consume`. Returns false if the object does not exist.
    pub(crate) async fn stream(
        &self,
        volume: &str,
        object: &ObjectName,
        consume: impl FnMut(&[u8]) -> Result<(), ObjectStoreError>,
    ) -> Result<bool, ObjectStoreError> {
        self.stream_key(&self.object_key(volume, object), consume).await
    }

    async fn stream_key(
        &self,
        key: &Key,
        mut consume: impl FnMut(&[u8]) -> Result<(), ObjectStoreError>,
    ) -> Result<bool, ObjectStoreError> {
        let mut bytes = match self.store.get(key).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(false),
            got => got.map_err(self.error_mapper())?.into_stream(),
        };
        loop {
            let next = time::timeout(READ_TIMEOUT, bytes.next())
                .await
                .unwrap_or_else(|_| Some(Err(read_timeout_error())));
            let Some(block) = next else { return Ok(true) };
            consume(&block.map_err(self.error_mapper())?)?;
        }
    }

    /// Deletes an object. A missing object is not an error.
    pub(crate) async fn remove(&self, volume: &str, object: &ObjectName) -> Result<(), ObjectStoreError> {
        match self.store.delete(&self.object_key(volume, object)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.error_mapper()(error)),
        }
    }
}

fn sends_checksums(environment: &Environment) -> Result<bool, ObjectStoreError> {
    let name = "AWS_REQUEST_CHECKSUM_CALCULATION";
    match environment.get(name).map(str::to_ascii_lowercase).as_deref() {
        None | Some("when_supported") => Ok(true),
        Some("when_required") => Ok(false),
        Some(other) => Err(ObjectStoreError::InvalidConfig(RootCause(format!(
            "{name} must be when_supported or when_required, not {other:?}"
        )))),
    }
}

fn read_timeout_error() -> object_store::Error {
    object_store::Error::Generic { store: "S3", source: "timed out reading the response body".into() }
}
