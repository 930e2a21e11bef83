//! What the API knows beside the clusters, in Kubernetes: a ConfigMap, and for names and passwords a Secret. Another Secret has
//! the key with which clients sign.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource};
use node_aws::Keys;
use node_aws::store::{EVENTS, SECRETS, Shelf, Subjects};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::Handle;

use super::AwsError;
use crate::controller::build::pod::{API_KEY, API_KEY_SECRET};
use crate::controller::observe::random_word;

/// Of the ConfigMap, and of the Secret with the key.
pub(super) const NAME: &str = API_KEY_SECRET;
/// Of the Secret with everybody's names and passwords.
const NAME_OF_SECRETS: &str = "borealis-aws-secrets";
/// Events that are kept: a ConfigMap has a megabyte.
const EVENTS_MAX: usize = 1_000;
/// Like all of the Secret, variables that AWS's clients read: a pod can take it as it is.
const KEY_ID: &str = API_KEY[0];
const KEY: &str = API_KEY[1];

pub(super) struct Objects {
    client: Client,
    namespace: String,
    runtime: Handle,
    /// What is there now.
    kept: Mutex<Subjects>,
}

fn text<T>(data: Option<BTreeMap<String, T>>, name: &str, read: fn(T) -> Option<String>) -> Option<String> {
    data?.remove(name).and_then(read)
}

fn of_secret(secret: Option<Secret>, name: &str) -> Option<String> {
    text(secret?.data, name, |bytes| String::from_utf8(bytes.0).ok())
}

impl Objects {
    pub(super) fn new(client: Client, namespace: &str, runtime: Handle) -> Objects {
        Objects { client, namespace: namespace.to_owned(), runtime, kept: Mutex::default() }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The key with which clients sign: what the Secret says, or a random one where there is none yet. `endpoint` is where they
    /// find the API.
    pub(super) async fn keys(&self, endpoint: &str) -> Result<Keys, AwsError> {
        let secrets: Api<Secret> = self.api();
        if secrets.get_opt(NAME).await?.is_none() {
            let (id, key) =
                random_word(16).and_then(|id| Ok((id, random_word(40)?))).map_err(AwsError::Random)?;
            let secret = json!({
                "metadata": { "name": NAME },
                "stringData": { KEY_ID: id, KEY: key, "AWS_ENDPOINT_URL": endpoint, "AWS_REGION": "eu-west-1" },
            });
            let secret = serde_json::from_value(secret).expect("it is a Secret");
            match secrets.create(&PostParams::default(), &secret).await {
                // Somebody else has made it meanwhile.
                Err(kube::Error::Api(status)) if status.code == 409 => {}
                made => drop(made?),
            }
        }
        let secret = secrets.get(NAME).await?;
        let [id, key] = [KEY_ID, KEY].map(|name| of_secret(Some(secret.clone()), name));
        Ok(Keys(id.zip(key).into_iter().filter(|(_, key)| !key.is_empty()).collect()))
    }

    async fn write<K>(&self, name: &str, data: BTreeMap<&String, Value>) -> Result<(), kube::Error>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let (version, kind) = (K::api_version(&()), K::kind(&()));
        let body = json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "data": data });
        let how = PatchParams::apply("borealis-operator/aws").force();
        self.api::<K>().patch(name, &how, &Patch::Apply(body)).await.map(drop)
    }
}

impl Shelf for Objects {
    fn read(&self) -> io::Result<Subjects> {
        let read = async {
            let map = self.api::<ConfigMap>().get_opt(NAME).await?;
            let secrets = self.api::<Secret>().get_opt(NAME_OF_SECRETS).await?;
            Ok::<_, kube::Error>((
                map.and_then(|map| map.data).unwrap_or_default(),
                of_secret(secrets, SECRETS),
            ))
        };
        let (mut texts, secrets) = self.runtime.block_on(read).map_err(io::Error::other)?;
        texts.extend(secrets.map(|text| (SECRETS.to_owned(), text)));
        let subject = |(name, text): (String, String)| Ok((name, serde_json::from_str(&text)?));
        let all: Subjects = texts.into_iter().map(subject).collect::<io::Result<_>>()?;
        self.kept.lock().clone_from(&all);
        Ok(all)
    }

    fn keep(&self, mut all: Subjects) -> io::Result<()> {
        if let Some(Value::Array(events)) = all.get_mut(EVENTS) {
            events.drain(..events.len().saturating_sub(EVENTS_MAX));
        }
        let mut kept = self.kept.lock();
        let (secrets, others): (Vec<_>, Vec<_>) = all.iter().partition(|(subject, _)| *subject == SECRETS);
        let changed =
            |part: &[(&String, &Value)]| part.iter().any(|(name, value)| kept.get(*name) != Some(value));
        if changed(&others) {
            let data = others.into_iter().map(|(name, value)| (name, value.to_string().into())).collect();
            self.runtime.block_on(self.write::<ConfigMap>(NAME, data)).map_err(io::Error::other)?;
        }
        if changed(&secrets) {
            let data = |value: &Value| json!(ByteString(value.to_string().into_bytes()));
            let data = secrets.into_iter().map(|(name, value)| (name, data(value))).collect();
            self.runtime.block_on(self.write::<Secret>(NAME_OF_SECRETS, data)).map_err(io::Error::other)?;
        }
        *kept = all;
        Ok(())
    }
}
