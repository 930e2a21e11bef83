//! The administrator's Secret, made only where there is none.

use crds::certificates::{self, CertificateError, Certificates};
use crds::cluster::AuroraCluster;
use crds::cluster::Mode;
use crds::names::ClusterName;
use crds::node_api::MYSQL_PORT;
use crds::rules::INSTANCES_MAX;
use crds::validate::ValidatedCluster;
use form_urlencoded::byte_serialize;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use serde_json::json;

use super::{Object, Owner, metadata, object};
use crate::children::Kind;

/// Name of the administrator where nobody chooses another.
pub(crate) const USER: &str = "admin";

/// What is not in the specification.
#[derive(Clone, Debug)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) certificates: Certificates,
}

impl Credentials {
    /// With certificates for every endpoint that the cluster may have, whatever its number of instances.
    pub(crate) fn new(
        want: &ValidatedCluster,
        namespace: &str,
        password: String,
    ) -> Result<Credentials, CertificateError> {
        let services = [want.name.cluster_endpoint(), want.name.reader_endpoint()];
        let instances = (0..INSTANCES_MAX as u16).map(|ordinal| want.name.instance(ordinal));
        let names = services.into_iter().chain(instances).flat_map(|service| {
            let short = format!("{service}.{namespace}");
            [ClusterName::host(&service, namespace), format!("{short}.svc"), short, service]
        });
        // Those that lead to some instances have names of their own.
        let names = names.chain([ClusterName::host("*", namespace)]);
        // Through a port-forward.
        let names = names.chain(["localhost".to_owned(), "127.0.0.1".to_owned()]).collect();
        let certificates = certificates::issue(want.name.as_str(), names)?;
        Ok(Credentials { user: USER.to_owned(), password, certificates })
    }
}

/// The name of a cluster's Secret.
pub(crate) fn secret_of(cluster: &AuroraCluster) -> String {
    let named = cluster.spec.credentials.secret_name.clone();
    named.unwrap_or_else(|| format!("{}-admin", cluster.name_any()))
}

/// What it says under a key, if that is anything.
pub(crate) fn read(secret: &Secret, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok().filter(|value| !value.is_empty())
}

/// The Secret, with everything that an application needs to connect.
pub(crate) fn secret(want: &ValidatedCluster, owner: &Owner, made: &Credentials) -> Object {
    let Credentials { user, password, certificates } = made;
    let service = match want.mode {
        Mode::SingleMaster => want.name.cluster_endpoint(),
        Mode::MultiMaster => want.name.instance(0),
    };
    let host = ClusterName::host(&service, &owner.namespace);
    let database = &want.database;
    let data = json!({
        "type": "Opaque",
        "stringData": {
            "username": user,
            "password": password,
            "host": host,
            "port": MYSQL_PORT.to_string(),
            "database": database,
            "uri": uri(user, password, &host, database),
            "ca.crt": certificates.authority,
            "tls.crt": certificates.certificate,
            "tls.key": certificates.key,
        }
    });
    object(Kind::Secret, "v1", metadata(owner, &want.name, &want.secret_name, &[]), data)
}

/// Where to connect, and as whom.
pub(crate) fn uri(user: &str, password: &str, host: &str, database: &str) -> String {
    // As in a form, but for the space: in the place of a password a plus sign is itself.
    let encoded = |part: &str| byte_serialize(part.as_bytes()).collect::<String>().replace('+', "%20");
    let [user, password] = [user, password].map(encoded);
    format!("mysql://{user}:{password}@{host}:{MYSQL_PORT}/{database}")
}
