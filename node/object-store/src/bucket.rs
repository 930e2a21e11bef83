//! Access to one cluster's prefix in an S3 bucket: listing, uploading, downloading and deleting objects.

use std::collections::BTreeMap;
use std::env;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use node_archive::{FileProblem, RestorePoint, UnusableFile, is_volume_id};
use node_base_backup::{BackupManifest, MANIFEST_FILE};
use object_store::aws::AmazonS3Builder;
use object_store::path::Path as Key;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::time;
use xxhash_rust::xxh3::Xxh3Default;

use crate::http::S3HttpClient;
use crate::object_names::{LatestUploadsManifest, ManifestSummary, ObjectName, VolumeFolderListing};
use crate::ownership::PrefixOwner;
use crate::{ObjectStoreError, RootCause, file_error};

/// Part size for multipart uploads. S3 rejects parts that are too small.
const UPLOAD_PART_BYTES: usize = 8 << 20;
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

/// Static credentials for the object store.
#[derive(Clone)]
pub struct S3Credentials {
    id: String,
    secret: String,
    token: Option<String>,
    /// PEM CA certificates to trust in addition to the system's.
    ca_certificates: Option<Vec<u8>>,
}

impl fmt::Debug for S3Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({})", self.id)
    }
}

impl S3Credentials {
    /// Loads credentials from `path`, or from the environment if there is no path. `path` is either a file
    /// with lines such as `AWS_ACCESS_KEY_ID=…` or a directory with one file per key (a mounted Kubernetes
    /// Secret). No other credential provider is used.
    pub fn load(path: Option<&Path>) -> Result<S3Credentials, ObjectStoreError> {
        if let Some(dir) = path.filter(|path| path.is_dir()) {
            let file = |name: &str| std::fs::read(dir.join(name)).ok().filter(|bytes| !bytes.is_empty());
            let value = |name: &str| Some(String::from_utf8(file(name)?).ok()?.trim().to_owned());
            let (id, secret) = value("AWS_ACCESS_KEY_ID")
                .zip(value("AWS_SECRET_ACCESS_KEY"))
                .ok_or(ObjectStoreError::IncompleteSecret)?;
            return Ok(S3Credentials {
                id,
                secret,
                token: value("AWS_SESSION_TOKEN"),
                ca_certificates: file("ca.crt"),
            });
        }
        let text = path.map(|path| {
            std::fs::read_to_string(path)
                .map_err(|error| ObjectStoreError::ReadCredentials(path.into(), error))
        });
        let lines = text.transpose()?.map(|text| {
            let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
            pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect::<BTreeMap<_, _>>()
        });
        let value = |name: &str| {
            let value = match &lines {
                Some(lines) => lines.get(name).cloned(),
                None => env::var(name).ok(),
            };
            value.filter(|value| !value.is_empty())
        };
        match (value("AWS_ACCESS_KEY_ID"), value("AWS_SECRET_ACCESS_KEY")) {
            (Some(id), Some(secret)) => {
                Ok(S3Credentials { id, secret, token: value("AWS_SESSION_TOKEN"), ca_certificates: None })
            }
            _ => Err(ObjectStoreError::NoCredentials),
        }
    }
}

/// A client for one cluster's objects in a bucket.
#[derive(Clone, Debug)]
pub struct Bucket {
    name: String,
    /// The key prefix of all the cluster's objects.
    root: Key,
    store: Arc<dyn ObjectStore>,
}

impl Bucket {
    pub fn open(
        location: &BucketLocation,
        credentials: &S3Credentials,
        cluster: &str,
    ) -> Result<Bucket, ObjectStoreError> {
        let retry =
            RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        // Always pass credentials explicitly. Otherwise the `object_store` crate would look for some over the
        // network.
        let mut builder = AmazonS3Builder::new()
            .with_http_connector(S3HttpClient::new(credentials.ca_certificates.as_deref()))
            .with_retry(retry)
            .with_bucket_name(&location.bucket)
            .with_access_key_id(&credentials.id)
            .with_secret_access_key(&credentials.secret)
            .with_region(location.region.as_deref().unwrap_or("us-east-1"));
        if let Some(token) = &credentials.token {
            builder = builder.with_token(token);
        }
        if let Some(endpoint) = &location.endpoint {
            builder = builder.with_endpoint(endpoint).with_allow_http(endpoint.starts_with("http://"));
        }
        let store = Arc::new(
            builder.build().map_err(|error| ObjectStoreError::InvalidConfig(RootCause::from(&error)))?,
        );
        Ok(Bucket::with_store(
            store,
            &location.bucket,
            location.prefix.as_deref().unwrap_or_default(),
            cluster,
        ))
    }

    pub(crate) fn with_store(store: Arc<dyn ObjectStore>, name: &str, prefix: &str, cluster: &str) -> Bucket {
        Bucket { name: name.to_owned(), root: Key::from(prefix).join(cluster), store }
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
        self.store
            .put(&self.root.clone().join(OWNER_OBJECT), bytes.into())
            .await
            .map(drop)
            .map_err(self.error_mapper())
    }

    pub(crate) async fn write_head_object(
        &self,
        volume: &str,
        head: &LatestUploadsManifest,
    ) -> Result<(), ObjectStoreError> {
        self.store
            .put(&self.object_key(volume, &ObjectName::Head), head.encode().into())
            .await
            .map(drop)
            .map_err(self.error_mapper())
    }

    fn error_mapper(&self) -> impl Fn(object_store::Error) -> ObjectStoreError {
        use object_store::Error;
        |error| {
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

    /// Uploads a file. A base backup file is rejected unless its content matches the checksum in its object
    /// name.
    pub(crate) async fn upload(
        &self,
        volume: &str,
        object: &ObjectName,
        from: &Path,
    ) -> Result<(), ObjectStoreError> {
        let key = self.object_key(volume, object);
        let mut from_file = File::open(from).map_err(file_error("open", from))?;
        let mut hasher = Xxh3Default::new();
        let mut next = || {
            let bytes = read_part(&mut from_file).map_err(file_error("read", from))?;
            hasher.update(&bytes);
            match object {
                ObjectName::File(checksum)
                    if bytes.len() < UPLOAD_PART_BYTES && hasher.digest128() != *checksum =>
                {
                    Err(ObjectStoreError::Damaged(UnusableFile::for_file(from)))
                }
                _ => Ok(bytes),
            }
        };
        let first = next()?;
        if first.len() < UPLOAD_PART_BYTES {
            return self.store.put(&key, first.into()).await.map(drop).map_err(self.error_mapper());
        }
        let mut upload = self.store.put_multipart(&key).await.map_err(self.error_mapper())?;
        let sent = async {
            let mut bytes = first;
            while !bytes.is_empty() {
                upload.put_part(bytes.into()).await.map_err(self.error_mapper())?;
                bytes = next()?;
            }
            upload.complete().await.map(drop).map_err(self.error_mapper())
        };
        let sent = sent.await;
        if sent.is_err() {
            // Uploaded parts are billed until the upload is aborted. If the abort fails, the bucket's
            // lifecycle rules must remove them.
            let _ = upload.abort().await;
        }
        sent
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
            std::fs::remove_file(into).map_err(file_error("remove", into))?;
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

/// Reads the next upload part from a file. The last part may be shorter.
fn read_part(from: &mut File) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    from.take(UPLOAD_PART_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

fn read_timeout_error() -> object_store::Error {
    object_store::Error::Generic { store: "S3", source: "timed out reading the response body".into() }
}
