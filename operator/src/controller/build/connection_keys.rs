//! Builds the keys that tell an application how to connect, for the Secrets of the administrator and the users.

use std::collections::BTreeMap;

use crds::cluster::ClusterMode;
use crds::names::ClusterDomain;
use crds::setup::UserSpec;
use crds::validate::ValidatedCluster;
use form_urlencoded::byte_serialize;
use node_api::MYSQL_PORT;

use crate::setup::connection::trim_line_break;

/// The text values of a Secret, by key.
pub(crate) type SecretKeys = BTreeMap<String, String>;

/// Returns the keys that do not depend on the password, for `user` or else for the administrator.
pub(crate) fn address_keys(
    desired: &ValidatedCluster,
    namespace: &str,
    domain: &ClusterDomain,
    user: Option<&UserSpec>,
) -> SecretKeys {
    let name = &desired.name;
    let (writers, reader) = match desired.mode {
        ClusterMode::SingleMaster => (vec![name.cluster_endpoint()], name.reader_endpoint()),
        ClusterMode::MultiMaster => {
            ((0..desired.instances).map(|ordinal| name.instance(ordinal)).collect(), name.instance(0))
        }
    };
    let hosts: Vec<String> = writers.iter().map(|service| domain.host(service, namespace)).collect();
    let addresses: Vec<String> = hosts.iter().map(|host| format!("{host}:{MYSQL_PORT}")).collect();
    let keys = [
        ("host", hosts[0].clone()),
        ("readerHost", domain.host(&reader, namespace)),
        ("port", MYSQL_PORT.to_string()),
        ("writers", addresses.join(",")),
        ("database", default_database(desired, user).to_owned()),
    ];
    keys.map(|(key, value)| (key.to_owned(), value)).into()
}

/// Returns the cluster's database, unless the user's grants name only others. A login to it would then be refused.
fn default_database<'a>(desired: &'a ValidatedCluster, user: Option<&'a UserSpec>) -> &'a str {
    let grants = user.into_iter().flat_map(|user| user.grants.iter().flatten());
    let granted: Vec<&str> =
        grants.map(|grant| grant.database.as_str()).filter(|name| *name != "*").collect();
    let own = desired.database.as_str();
    granted.first().copied().filter(|_| !granted.contains(&own)).unwrap_or(own)
}

/// Adds the URIs, if `keys` has the credentials.
pub(crate) fn with_uris(mut keys: SecretKeys) -> SecretKeys {
    for (uri, host) in [("uri", "host"), ("readerUri", "readerHost")] {
        let parts =
            ["username", "password", host, "database"].map(|key| Some(trim_line_break(keys.get(key)?)));
        if let [Some(user), Some(password), Some(host), Some(database)] = parts {
            keys.insert(uri.to_owned(), connection_uri(&user, &password, &host, &database));
        }
    }
    keys
}

/// Returns the keys of a generated Secret that must change. An edited `host` is kept, as in earlier releases.
pub(crate) fn outdated_keys(current: &SecretKeys, addresses: &SecretKeys) -> SecretKeys {
    let mut keys = current.clone();
    keys.extend(addresses.clone().into_iter().filter(|(key, _)| key != "host" || !current.contains_key(key)));
    with_uris(keys).into_iter().filter(|(key, value)| current.get(key) != Some(value)).collect()
}

/// Returns a `mysql://` connection URI.
pub(crate) fn connection_uri(user: &str, password: &str, host: &str, database: &str) -> String {
    // Use form encoding, except for spaces: outside a URI's query, `+` is a literal plus sign.
    let encoded = |value: &str| byte_serialize(value.as_bytes()).collect::<String>().replace('+', "%20");
    let [user, password, database] = [user, password, database].map(encoded);
    format!("mysql://{user}:{password}@{host}:{MYSQL_PORT}/{database}")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::controller::build::tests::shop;

    fn addresses(mode: ClusterMode, instances: i32) -> SecretKeys {
        let desired = shop(|spec| (spec.mode, spec.instances) = (mode, instances));
        address_keys(&desired, "prod", &"k".parse().unwrap(), None)
    }

    #[test]
    fn secret_of_an_earlier_release_gets_the_missing_keys_and_keeps_its_own() {
        let old =
            json!({ "username": "web", "password": "a b+/@:%é\n", "host": "db", "port": "3306", "x": "y" });
        let expected = json!({
            "database": "app",
            "readerHost": "shop-cluster-ro.prod.svc.k",
            "writers": "shop-cluster.prod.svc.k:3306",
            "uri": "mysql://web:a%20b%2B%2F%40%3A%25%C3%A9@db:3306/app",
            "readerUri": "mysql://web:a%20b%2B%2F%40%3A%25%C3%A9@shop-cluster-ro.prod.svc.k:3306/app",
        });
        let changes = outdated_keys(&from_value(old).unwrap(), &addresses(ClusterMode::SingleMaster, 3));
        assert_eq!(json!(changes), expected);
    }

    #[test]
    fn scaling_changes_only_the_writers() {
        let mut current = addresses(ClusterMode::MultiMaster, 3);
        current.extend(["username", "password"].map(|key| (key.to_owned(), "a".to_owned())));
        let changes = outdated_keys(&with_uris(current), &addresses(ClusterMode::MultiMaster, 2));
        assert_eq!(json!(changes), json!({ "writers": "shop-0.prod.svc.k:3306,shop-1.prod.svc.k:3306" }));
    }

    #[test]
    fn database_is_one_that_the_user_may_open() {
        let database = |names: &[&str]| {
            let grants = names.iter().map(|name| json!({ "database": name, "privileges": ["SELECT"] }));
            let user = from_value(json!({ "name": "web", "grants": Vec::from_iter(grants) })).unwrap();
            default_database(&shop(|_| {}), Some(&user)).to_owned()
        };
        assert_eq!([database(&[]), database(&["*"]), database(&["logs", "app"])], ["app"; 3]);
        assert_eq!(database(&["*", "logs", "reports"]), "logs");
    }
}
