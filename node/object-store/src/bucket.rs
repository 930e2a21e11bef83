//! A bucket, or rather the part of one that a cluster has: files go in and come out.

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
use node_archive::{Fault, Moment, Problem, is_volume};
use node_base_backup::{ABOUT, About};
use object_store::aws::AmazonS3Builder;
use object_store::path::Path as Key;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::time;
use xxhash_rust::xxh3::Xxh3Default;

use crate::http::Web;
use crate::names::{Contents, FolderHead, Held, Object};
use crate::owner::Owner;
use crate::{Reason, StoreError, file};

/// Files go up in pieces of this size: S3 takes no smaller ones.
const PIECE_BYTES: usize = 8 << 20;
/// How long the next bytes of an answer may take.
const SILENCE: Duration = Duration::from_secs(30);
/// What is not there after so long is tried again later, by whoever wants it.
const PATIENCE: Duration = Duration::from_secs(15);
const RETRIES: usize = 3;
const OWNER: &str = "owner";

/// Where the store is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    pub bucket: String,
    /// Before the names of all objects.
    pub prefix: Option<String>,
    /// An address such as `https://minio.example:9000`; without one it is Amazon's.
    pub endpoint: Option<String>,
    pub region: Option<String>,
}

/// Who uses the store.
#[derive(Clone)]
pub struct Keys {
    id: String,
    secret: String,
    token: Option<String>,
    /// Whom to believe of the store's certificate, besides those whom the system does: PEM.
    authorities: Option<Vec<u8>>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({})", self.id)
    }
}

impl Keys {
    /// Those in a file of lines such as `AWS_ACCESS_KEY_ID=…`, or in a directory with a file for each, which is how Kubernetes
    /// gives a Secret, or those in the environment. Nobody else is asked for any.
    pub fn read(path: Option<&Path>) -> Result<Keys, StoreError> {
        if let Some(dir) = path.filter(|path| path.is_dir()) {
            let file = |name: &str| std::fs::read(dir.join(name)).ok().filter(|bytes| !bytes.is_empty());
            let value = |name: &str| Some(String::from_utf8(file(name)?).ok()?.trim().to_owned());
            let (id, secret) =
                value("AWS_ACCESS_KEY_ID").zip(value("AWS_SECRET_ACCESS_KEY")).ok_or(StoreError::NoSecret)?;
            return Ok(Keys { id, secret, token: value("AWS_SESSION_TOKEN"), authorities: file("ca.crt") });
        }
        let text = path
            .map(|path| std::fs::read_to_string(path).map_err(|error| StoreError::Keys(path.into(), error)));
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
                Ok(Keys { id, secret, token: value("AWS_SESSION_TOKEN"), authorities: None })
            }
            _ => Err(StoreError::NoKeys),
        }
    }
}

/// What a cluster has in a store.
#[derive(Clone, Debug)]
pub struct Bucket {
    name: String,
    /// Of all that the cluster has.
    root: Key,
    store: Arc<dyn ObjectStore>,
}

impl Bucket {
    pub fn open(place: &Place, keys: &Keys, cluster: &str) -> Result<Bucket, StoreError> {
        let retry = RetryConfig { max_retries: RETRIES, retry_timeout: PATIENCE, ..RetryConfig::default() };
        // Keys are always given: without any this crate would look for some on the network.
        let mut builder = AmazonS3Builder::new()
            .with_http_connector(Web::new(keys.authorities.as_deref()))
            .with_retry(retry)
            .with_bucket_name(&place.bucket)
            .with_access_key_id(&keys.id)
            .with_secret_access_key(&keys.secret)
            .with_region(place.region.as_deref().unwrap_or("us-east-1"));
        if let Some(token) = &keys.token {
            builder = builder.with_token(token);
        }
        if let Some(endpoint) = &place.endpoint {
            builder = builder.with_endpoint(endpoint).with_allow_http(endpoint.starts_with("http://"));
        }
        let store = Arc::new(builder.build().map_err(|error| StoreError::Place(Reason::from(&error)))?);
        Ok(Bucket::on(store, &place.bucket, place.prefix.as_deref().unwrap_or_default(), cluster))
    }

    pub(crate) fn on(store: Arc<dyn ObjectStore>, name: &str, prefix: &str, cluster: &str) -> Bucket {
        Bucket { name: name.to_owned(), root: Key::from(prefix).join(cluster), store }
    }

    fn key(&self, volume: &str, object: &Object) -> Key {
        let parts = object.to_string();
        parts.split('/').fold(self.root.clone().join(volume), |key, part| key.join(part))
    }

    /// The prefix, for messages.
    pub fn url(&self) -> String {
        format!("s3://{}/{}", self.name, self.root)
    }

    /// The fault of an object, by its name within a volume's folder.
    pub(crate) fn fault(&self, volume: &str, object: impl fmt::Display, problem: Problem) -> Fault {
        Fault { file: format!("{}/{volume}/{object}", self.url()).into(), problem }
    }

    /// The cluster that may write. An unreadable record counts as absent.
    pub(crate) async fn owner(&self) -> Result<Option<Owner>, StoreError> {
        let bytes = self.read_key(&self.root.clone().join(OWNER)).await?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    pub(crate) async fn set_owner(&self, owner: &Owner) -> Result<(), StoreError> {
        let bytes = serde_json::to_vec(owner).expect("plain data becomes JSON");
        self.store.put(&self.root.clone().join(OWNER), bytes.into()).await.map(drop).map_err(self.failed())
    }

    pub(crate) async fn set_head(&self, volume: &str, head: &FolderHead) -> Result<(), StoreError> {
        self.store
            .put(&self.key(volume, &Object::Head), head.encode().into())
            .await
            .map(drop)
            .map_err(self.failed())
    }

    fn failed(&self) -> impl Fn(object_store::Error) -> StoreError {
        use object_store::Error;
        |error| {
            let reason = Reason::from(&error);
            // Of lists it says no more than the words.
            let code = |code: &str| reason.to_string().contains(&format!("status code: {code}"));
            match error {
                Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => StoreError::Refused(reason),
                Error::NotFound { .. } => StoreError::Missing(self.name.clone(), reason),
                _ if code("401") || code("403") => StoreError::Refused(reason),
                _ if code("404") => StoreError::Missing(self.name.clone(), reason),
                _ => StoreError::Away(reason),
            }
        }
    }

    /// The volumes of which there is something.
    pub(crate) async fn volumes(&self) -> Result<Vec<String>, StoreError> {
        let listed = self.store.list_with_delimiter(Some(&self.root)).await.map_err(self.failed())?;
        let names = listed.common_prefixes.iter().filter_map(|folder| folder.filename().map(str::to_owned));
        Ok(names.filter(|name| is_volume(name)).collect())
    }

    /// Whether history of a volume has come since then.
    pub(crate) async fn has_written(&self, volume: &str, since: Moment) -> Result<bool, StoreError> {
        let chunks = self.root.clone().join(volume).join("chunks");
        let offset = chunks.clone().join(format!("{:016}", since.0));
        let next = self.store.list_with_offset(Some(&chunks), &offset).try_next().await;
        Ok(next.map_err(self.failed())?.is_some())
    }

    /// What there is of a volume.
    pub(crate) async fn held(&self, volume: &str) -> Result<Held, StoreError> {
        let root = self.root.clone().join(volume);
        // The head is read first, so that the listing includes what it names even while the owner uploads.
        let head = self.read(volume, &Object::Head).await?.and_then(|bytes| FolderHead::decode(&bytes));
        let mut held = Held { head, ..Held::default() };
        let mut listed = self.store.list(Some(&root));
        while let Some(one) = listed.try_next().await.map_err(self.failed())? {
            let within = one
                .location
                .prefix_match(&root)
                .map(|parts| parts.map(|part| part.as_ref().to_owned()).collect::<Vec<_>>().join("/"));
            if let Some(object) = within.and_then(|name| Object::parse(&name)) {
                held.sizes.insert(object.clone(), one.size);
                held.add(object);
            }
        }
        Ok(held)
    }

    /// Reads the descriptions of the listed seeds and snapshots, except those that are unchanged since `before`. A file with the
    /// wrong size then counts as missing.
    pub(crate) async fn describe(
        &self,
        volume: &str,
        held: &mut Held,
        before: Option<&Held>,
    ) -> Result<(), StoreError> {
        let seeds = held.seeds.keys().copied().map(Object::Seed);
        for object in seeds.chain(held.snapshots.keys().cloned().map(Object::Snapshot)).collect::<Vec<_>>() {
            let unchanged = before.filter(|before| before.sizes.get(&object) == held.sizes.get(&object));
            let contents = match unchanged.and_then(|before| before.contents(&object)) {
                Some(contents) => Some(contents.clone()),
                None => {
                    let text = self.read(volume, &object).await?;
                    text.and_then(|text| About::read(Path::new(ABOUT), &text).ok()).as_ref().map(Contents::of)
                }
            };
            contents.iter().for_each(|contents| held.forget_wrong_sizes(contents));
            held.describe(&object, contents);
        }
        Ok(())
    }

    /// Uploads a file. A file of a seed is refused unless it has the checksum that names it.
    pub(crate) async fn put(&self, volume: &str, object: &Object, from: &Path) -> Result<(), StoreError> {
        let key = self.key(volume, object);
        let mut from_file = File::open(from).map_err(file("open", from))?;
        let mut hasher = Xxh3Default::new();
        let mut next = || {
            let bytes = piece(&mut from_file).map_err(file("read", from))?;
            hasher.update(&bytes);
            match object {
                Object::File(checksum) if bytes.len() < PIECE_BYTES && hasher.digest128() != *checksum => {
                    Err(StoreError::Damaged(Fault::of(from)))
                }
                _ => Ok(bytes),
            }
        };
        let first = next()?;
        if first.len() < PIECE_BYTES {
            return self.store.put(&key, first.into()).await.map(drop).map_err(self.failed());
        }
        let mut upload = self.store.put_multipart(&key).await.map_err(self.failed())?;
        let sent = async {
            let mut bytes = first;
            while !bytes.is_empty() {
                upload.put_part(bytes.into()).await.map_err(self.failed())?;
                bytes = next()?;
            }
            upload.complete().await.map(drop).map_err(self.failed())
        };
        let sent = sent.await;
        if sent.is_err() {
            // What has arrived costs money until it is thrown away. If that fails the bucket's own rules have to.
            let _ = upload.abort().await;
        }
        sent
    }

    /// `None`: there is no such object.
    pub(crate) async fn read(&self, volume: &str, object: &Object) -> Result<Option<Bytes>, StoreError> {
        self.read_key(&self.key(volume, object)).await
    }

    async fn read_key(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        let mut all = Vec::new();
        let collect = |piece: &[u8]| {
            all.extend_from_slice(piece);
            Ok(())
        };
        Ok(self.stream_key(key, collect).await?.then(|| all.into()))
    }

    /// Downloads into a file. False: there is no such object, and no file.
    pub(crate) async fn get(&self, volume: &str, object: &Object, into: &Path) -> Result<bool, StoreError> {
        let mut to = File::create(into).map_err(file("write", into))?;
        let found =
            self.stream(volume, object, |piece| to.write_all(piece).map_err(file("write", into))).await?;
        if !found {
            std::fs::remove_file(into).map_err(file("remove", into))?;
        }
        Ok(found)
    }

    /// Passes an object to `take` piece by piece. False: there is no such object.
    pub(crate) async fn stream(
        &self,
        volume: &str,
        object: &Object,
        take: impl FnMut(&[u8]) -> Result<(), StoreError>,
    ) -> Result<bool, StoreError> {
        self.stream_key(&self.key(volume, object), take).await
    }

    async fn stream_key(
        &self,
        key: &Key,
        mut take: impl FnMut(&[u8]) -> Result<(), StoreError>,
    ) -> Result<bool, StoreError> {
        let mut bytes = match self.store.get(key).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(false),
            got => got.map_err(self.failed())?.into_stream(),
        };
        loop {
            let next = time::timeout(SILENCE, bytes.next()).await.unwrap_or_else(|_| Some(Err(silent())));
            let Some(piece) = next else { return Ok(true) };
            take(&piece.map_err(self.failed())?)?;
        }
    }

    /// What is gone already is no error.
    pub(crate) async fn remove(&self, volume: &str, object: &Object) -> Result<(), StoreError> {
        match self.store.delete(&self.key(volume, object)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed()(error)),
        }
    }
}

/// As much of a file as goes up at once; less at its end.
fn piece(from: &mut File) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    from.take(PIECE_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes.into())
}

fn silent() -> object_store::Error {
    object_store::Error::Generic { store: "S3", source: "nothing comes any more".into() }
}
