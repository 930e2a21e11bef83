//! Reads the Secrets and ConfigMaps that a setup needs, and creates the Secrets with generated passwords.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use crds::replication::ValidatedReplication;
use crds::setup::{InitScript, KeyReference, UserSpec};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::PostParams;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use node_api::replication::ReplicationSource;
use node_setup::init_sql::{LoadedScript, script_source};
use node_setup::users::Password;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::SetupTask;
use super::connection::{Credentials, trim_line_break};
use crate::child_cache::ClusterRef;
use crate::controller::build::connection_keys::with_uris;
use crate::controller::build::read_secret_value;
use crate::controller::observe::random_token;
use crate::controller::ownership::is_owned;

#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    /// The user has to correct an object or the operator's permissions.
    #[error("{0}")]
    Unusable(String),
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl SourceError {
    pub(super) fn from_api(action: &str, kind: &str, name: &str, error: kube::Error) -> SourceError {
        match error {
            kube::Error::Api(status) if status.code == 404 => {
                SourceError::Unusable(format!("{kind} {name} does not exist"))
            }
            kube::Error::Api(status) if matches!(status.code, 400 | 403 | 422) => {
                SourceError::Unusable(format!("failed to {action} {kind} {name}: {}", status.message))
            }
            error => SourceError::Unavailable(format!("failed to {action} {kind} {name}: {error}")),
        }
    }
}

/// The versions of Secrets and ConfigMaps by kind and name; `None` if an object cannot be read.
pub(super) type ObjectVersions = BTreeMap<(&'static str, String), Option<String>>;

/// The namespace of a cluster.
pub(super) struct Sources {
    pub(super) client: Client,
    pub(super) at: ClusterRef,
}

impl Sources {
    pub(super) fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.at.namespace)
    }

    async fn get<K>(&self, name: &str) -> Result<K, SourceError>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        self.api::<K>()
            .get(name)
            .await
            .map_err(|error| SourceError::from_api("read", &K::kind(&()), name, error))
    }

    /// Returns the version of each object whose change requires a pass.
    pub(super) async fn versions(&self, task: &SetupTask) -> ObjectVersions {
        let scripts =
            || task.spec.scripts.iter().filter(|script| !task.completed_scripts.contains(&script.name));
        let passwords = task.spec.users.iter().map(|user| self.password_key(user).name);
        let secrets = scripts().filter_map(|script| Some(script.secret_key_ref.as_ref()?.name.clone()));
        let config_maps =
            scripts().filter_map(|script| Some(script.config_map_key_ref.as_ref()?.name.clone()));
        let source = task.replication.as_ref().map(|replication| replication.secret_name.clone());
        let mut versions = ObjectVersions::new();
        for name in passwords.chain(secrets).chain(source).collect::<BTreeSet<_>>() {
            let found = self.api::<Secret>().get_metadata(&name).await.ok();
            versions.insert(("Secret", name), found.as_ref().map(version));
        }
        for name in config_maps.collect::<BTreeSet<_>>() {
            let found = self.api::<ConfigMap>().get_metadata(&name).await.ok();
            versions.insert(("ConfigMap", name), found.as_ref().map(version));
        }
        versions
    }

    /// Returns the credentials in a Secret, and the Secret's version.
    pub(super) async fn credentials(&self, name: &str) -> Result<(Credentials, String), SourceError> {
        let secret: Secret = self.get(name).await?;
        let credentials = Credentials::read(|key| read_secret_value(&secret, key));
        Ok((credentials.ok_or_else(|| missing_key("Secret", name, "username"))?, version(&secret)))
    }

    pub(super) async fn replication_source(
        &self,
        spec: &ValidatedReplication,
    ) -> Result<ReplicationSource, SourceError> {
        let secret: Secret = self.get(&spec.secret_name).await?;
        spec.source(|key| read_secret_value(&secret, key))
            .map_err(|error| SourceError::Unusable(error.to_string()))
    }

    pub(super) async fn script(&self, script: &InitScript) -> Result<LoadedScript, SourceError> {
        let (kind, KeyReference { name, key }) = script_source(script);
        let is_secret = script.secret_key_ref.is_some();
        let bytes = if is_secret {
            self.get::<Secret>(name).await?.data.and_then(|mut data| Some(data.remove(key)?.0))
        } else {
            let ConfigMap { data, binary_data, .. } = self.get(name).await?;
            let binary = binary_data.and_then(|mut data| Some(data.remove(key)?.0));
            data.and_then(|mut data| data.remove(key)).map(String::into_bytes).or(binary)
        };
        LoadedScript::decode(
            script.name.clone(),
            bytes.ok_or_else(|| missing_key(kind, name, key))?,
            is_secret,
        )
        .map_err(|error| SourceError::Unusable(format!("{kind} {name}, key {key}: {error}")))
    }

    pub(super) async fn password(&self, user: &UserSpec, task: &SetupTask) -> Result<Password, SourceError> {
        let KeyReference { name, key } = self.password_key(user);
        let secret = match task.user_secrets.get(&user.name) {
            Some(template) => self.generated_secret(&name, template.clone()).await?,
            None => self.get(&name).await?,
        };
        let text = read_secret_value(&secret, &key)
            .map(|text| trim_line_break(&text))
            .filter(|text| !text.is_empty());
        Ok(Password {
            text: text.ok_or_else(|| missing_key("Secret", &name, &key))?,
            version: version(&secret),
        })
    }

    fn password_key(&self, user: &UserSpec) -> KeyReference {
        let generated =
            || KeyReference { name: user.generated_secret_name(&self.at.name), key: "password".to_owned() };
        user.password_secret_key_ref.clone().unwrap_or_else(generated)
    }

    async fn generated_secret(
        &self,
        name: &str,
        mut template: serde_json::Value,
    ) -> Result<Secret, SourceError> {
        let failed = |action| move |error| SourceError::from_api(action, "Secret", name, error);
        match self.api::<Secret>().get_opt(name).await.map_err(failed("read"))? {
            Some(secret) if is_owned(&secret, &self.at.name) => Ok(secret),
            Some(_) => Err(SourceError::Unusable(format!(
                "Secret {name} exists and does not belong to this cluster: to use it, set passwordSecretKeyRef"
            ))),
            None => {
                let password =
                    random_token(24).map_err(|error| SourceError::Unavailable(error.to_string()))?;
                template["stringData"]["password"] = json!(password);
                let keys = serde_json::from_value(template["stringData"].take()).expect("the keys are text");
                template["stringData"] = json!(with_uris(keys));
                let secret = serde_json::from_value(template).expect("the template is a Secret");
                self.api::<Secret>().create(&PostParams::default(), &secret).await.map_err(failed("create"))
            }
        }
    }
}

fn version(object: &impl ResourceExt) -> String {
    format!("{}/{}", object.uid().unwrap_or_default(), object.resource_version().unwrap_or_default())
}

fn missing_key(kind: &str, name: &str, key: &str) -> SourceError {
    SourceError::Unusable(format!("{kind} {name} has no UTF-8 text in the key {key}"))
}
