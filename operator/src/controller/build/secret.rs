//! Builds the administrator's credentials Secret, which is created only if it does not exist.

use crds::certificates::{self, CertificateError, ServerCertificates};
use crds::cluster::AuroraCluster;
use crds::names::ClusterDomain;
use crds::rules::INSTANCES_MAX;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use serde_json::json;

use super::connection_keys::{address_keys, with_uris};
use super::{DesiredObject, OwnerCluster, new_object, owned_metadata};
use crate::child_cache::ChildKind;

pub(crate) const DEFAULT_ADMIN_USER: &str = "admin";

/// The contents of the credentials Secret that do not come from the spec.
#[derive(Clone, Debug)]
pub(crate) struct GeneratedCredentials {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) certificates: ServerCertificates,
    /// The cluster domain that the certificates cover.
    pub(crate) domain: ClusterDomain,
}

impl GeneratedCredentials {
    /// Generates a server certificate that covers every endpoint the cluster can have, regardless of its
    /// current number of instances.
    pub(crate) fn new(
        desired: &ValidatedCluster,
        namespace: &str,
        domain: &ClusterDomain,
        password: String,
    ) -> Result<GeneratedCredentials, CertificateError> {
        let services = [desired.name.cluster_endpoint(), desired.name.reader_endpoint()];
        let instances = (0..INSTANCES_MAX as u16).map(|ordinal| desired.name.instance(ordinal));
        let names = services.into_iter().chain(instances).flat_map(|service| {
            let short = format!("{service}.{namespace}");
            [domain.host(&service, namespace), format!("{short}.svc"), short, service]
        });
        // The wildcard covers custom endpoints.
        let names = names.chain([domain.host("*", namespace)]);
        // Clients that use a port-forward connect to localhost.
        let names = names.chain(["localhost".to_owned(), "127.0.0.1".to_owned()]).collect();
        let certificates = certificates::issue(desired.name.as_str(), names)?;
        Ok(GeneratedCredentials {
            user: DEFAULT_ADMIN_USER.to_owned(),
            password,
            certificates,
            domain: domain.clone(),
        })
    }
}

/// Returns the name of a cluster's credentials Secret.
pub(crate) fn credentials_secret_name(cluster: &AuroraCluster) -> String {
    let named = cluster.spec.credentials.secret_name.clone();
    named.unwrap_or_else(|| format!("{}-admin", cluster.name_any()))
}

/// Returns the value of a key, or `None` if it is missing, empty or not UTF-8.
pub(crate) fn read_secret_value(secret: &Secret, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok().filter(|value| !value.is_empty())
}

/// Builds the Secret with everything that an application needs to connect.
pub(crate) fn credentials_secret(
    desired: &ValidatedCluster,
    owner: &OwnerCluster,
    credentials: &GeneratedCredentials,
) -> DesiredObject {
    let GeneratedCredentials { user, password, certificates, domain } = credentials;
    let mut keys = address_keys(desired, &owner.namespace, domain, None);
    let generated = [
        ("username", user),
        ("password", password),
        ("ca.crt", &certificates.authority),
        ("tls.crt", &certificates.certificate),
        ("tls.key", &certificates.key),
    ];
    keys.extend(generated.map(|(key, value)| (key.to_owned(), value.clone())));
    let data = json!({ "type": "Opaque", "stringData": with_uris(keys) });
    new_object(ChildKind::Secret, "v1", owned_metadata(owner, &desired.name, &desired.secret_name, &[]), data)
}
