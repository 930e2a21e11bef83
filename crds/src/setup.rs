//! The parts of the spec that the operator applies with SQL once a writer is available: the import, the
//! databases, the users and the init SQL scripts.

use std::collections::BTreeSet;

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::AuroraClusterSpec;
use crate::manifest::FieldShape;
use crate::manifest::FieldShape::{Any, List, Object};
use crate::rules;
use crate::validate::is_subdomain;

/// The database in which the operator records the progress of the setup.
pub const JOURNAL_DATABASE: &str = "borealis_operator";
const RESERVED_DATABASES: [&str; 5] =
    ["mysql", "information_schema", "performance_schema", "sys", JOURNAL_DATABASE];
/// Maximum number of entries in each list.
const ENTRIES_MAX: usize = 64;

// The CRD checks names with OpenAPI patterns, which do not count toward the cost limit of CEL rules.
#[cfg(feature = "k8s")]
mod pattern {
    pub(super) const OBJECT: &str = "^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$";
    pub(super) const KEY: &str = "^[-._A-Za-z0-9]{1,253}$";
    pub(super) const SCRIPT: &str = "^[-._A-Za-z0-9]{1,63}$";
    pub(super) const USER: &str = "^[-._A-Za-z0-9]{1,32}$";
    pub(super) const USER_HOST: &str = "^[-._:/%a-z0-9]{1,255}$";
    pub(super) const SERVER_HOST: &str = "^[-._:A-Za-z0-9]{1,253}$";
    pub(super) const IDENTIFIER: &str = "^[-_$A-Za-z0-9]{1,64}$";
    pub(super) const IDENTIFIER_OR_ALL: &str = "^([*]|[-_$A-Za-z0-9]{1,64})$";
    pub(super) const CHARSET: &str = "^[_a-z0-9]{1,64}$";
    pub(super) const PRIVILEGE: &str = "^[_ A-Z0-9]{1,64}$";
}

/// A key of a ConfigMap or Secret in the cluster's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub struct KeyReference {
    /// Name of the ConfigMap or Secret.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::OBJECT)))]
    pub name: String,
    /// Key in its data.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::KEY)))]
    pub key: String,
}

/// An SQL script that runs once. Set exactly one of configMapKeyRef and secretKeyRef.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InitScript {
    /// Name under which the script's progress is recorded. A script with a new name runs again.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::SCRIPT)))]
    pub name: String,
    /// The ConfigMap key that holds the script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyReference>,
    /// The Secret key that holds the script. The status never quotes such a script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyReference>,
}

/// A running MySQL or Aurora MySQL server from which databases are copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ImportSource {
    /// Host name or IP address of the server.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::SERVER_HOST)))]
    pub host: String,
    /// TCP port of the server. Defaults to 3306.
    #[serde(default = "default_port")]
    #[cfg_attr(feature = "k8s", schemars(range(min = 1, max = 65535)))]
    pub port: i32,
    /// Name of the Secret with the keys username and password for the server, and optionally ca.crt with the
    /// CA certificates that verify the server.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::OBJECT)))]
    pub secret_name: String,
    /// Names of the databases to copy; 1 to 64.
    #[cfg_attr(
        feature = "k8s",
        schemars(length(min = 1, max = ENTRIES_MAX), inner(regex(pattern = pattern::IDENTIFIER)))
    )]
    pub databases: Vec<String>,
    /// Protection of the connection to the server: VerifyIdentity (the default) encrypts it and verifies the
    /// server's certificate and host name, Required only encrypts it, and Disabled does neither.
    #[serde(default)]
    pub tls: ImportTlsMode,
}

fn default_port() -> i32 {
    3306
}

/// Protection of the connection to the source of an import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum ImportTlsMode {
    /// The certificate must be valid for the host, and be issued by a public CA or by one in ca.crt.
    #[default]
    VerifyIdentity,
    /// The connection is encrypted, and any certificate is accepted.
    Required,
    /// The connection is not encrypted.
    Disabled,
}

/// A database that the operator creates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSpec {
    /// Name of the database.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::IDENTIFIER)))]
    pub name: String,
    /// Default character set for new tables, such as utf8mb4. If unset, the operator does not manage it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::CHARSET)))]
    pub character_set: Option<String>,
    /// Default collation for new tables, such as utf8mb4_bin. If unset, the operator does not manage it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::CHARSET)))]
    pub collation: Option<String>,
}

/// A MySQL account that the operator creates and keeps up to date.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UserSpec {
    /// User name of the account. It must not be the administrator's.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::USER)))]
    pub name: String,
    /// Host part of the account. Defaults to %, which allows every client address.
    #[serde(default = "any_host", skip_serializing_if = "is_any_host")]
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::USER_HOST)))]
    pub host: String,
    /// The Secret key that holds the password. If unset, the operator creates the Secret CLUSTER-user-NAME
    /// with a random password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_secret_key_ref: Option<KeyReference>,
    /// If true, the account can connect only with TLS. Defaults to false.
    #[serde(default, rename = "requireTLS", skip_serializing_if = "std::ops::Not::not")]
    pub require_tls: bool,
    /// All privileges of the account; at most 64 entries. The operator revokes every other privilege and
    /// role. If unset, the operator does not manage the account's privileges. Removing this field revokes all
    /// privileges once.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "k8s", schemars(length(max = ENTRIES_MAX)))]
    pub grants: Option<Vec<GrantSpec>>,
}

fn any_host() -> String {
    "%".to_owned()
}

// Skipping a default also keeps it out of the CRD. If the API server filled in a field of a list item, every
// `kubectl apply` would report a change.
fn is_any_host(host: &str) -> bool {
    host == "%"
}

impl UserSpec {
    /// Returns the name of the Secret that the operator creates if the spec names none.
    pub fn generated_secret_name(&self, cluster: &str) -> String {
        let name = self.name.to_ascii_lowercase().replace(['_', '.'], "-");
        format!("{cluster}-user-{name}").trim_end_matches('-').to_owned()
    }
}

/// Privileges on all databases, on one database or on one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub struct GrantSpec {
    /// Names of MySQL privileges in upper case, such as SELECT, CREATE VIEW, ALL or GRANT OPTION.
    #[cfg_attr(
        feature = "k8s",
        schemars(length(min = 1, max = ENTRIES_MAX), inner(regex(pattern = pattern::PRIVILEGE)))
    )]
    pub privileges: Vec<String>,
    /// Exact name of the database, or * for global privileges.
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::IDENTIFIER_OR_ALL)))]
    pub database: String,
    /// Name of a table or view in the database. If unset, the privileges apply to the whole database.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "k8s", schemars(regex(pattern = pattern::IDENTIFIER)))]
    pub table: Option<String>,
}

/// Everything that the operator applies with SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SetupSpec {
    /// `spec.bootstrap.import`.
    pub import: Option<ImportSource>,
    /// `spec.databases`.
    pub databases: Vec<DatabaseSpec>,
    /// `spec.users`.
    pub users: Vec<UserSpec>,
    /// `spec.bootstrap.initSQL`.
    pub scripts: Vec<InitScript>,
}

/// Progress of the import, the init SQL scripts, the databases and the users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct SetupStatus {
    /// Hash of the spec fields that the conditions Imported, DatabasesApplied, InitSQLApplied and
    /// UsersApplied describe.
    pub revision: String,
    /// Names of the init SQL scripts that have run to their end. These scripts never run again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub completed_scripts: Vec<String>,
    /// Whether the operator manages accounts, which it locks when they are removed from spec.users.
    pub manages_users: bool,
    /// Whether the operator has applied spec.replication, and resets the source when that field is removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub manages_replication: bool,
    /// Progress of spec.bootstrap.import.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportProgress>,
}

/// Progress of an import. The counts start at zero in every attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ImportProgress {
    /// Current stage of the import: CreatingSchema, Copying, Verifying or Completed.
    pub stage: String,
    /// Number of attempts that have started to copy.
    pub attempts: i64,
    /// Number of tables to copy.
    pub tables: i64,
    /// Number of tables whose rows have been copied.
    pub tables_copied: i64,
    /// Number of tables whose copy has the same checksum as the source.
    pub tables_verified: i64,
    /// Number of rows that have been copied.
    pub rows_copied: i64,
    /// The source's estimate of the total number of rows.
    pub rows_estimated: i64,
    /// Total size of the copied values in bytes.
    pub bytes_copied: i64,
}

const KEY_SHAPE: FieldShape = Object(&[("name", Any), ("key", Any)]);
pub(crate) const SCRIPTS_SHAPE: FieldShape =
    List(&Object(&[("name", Any), ("configMapKeyRef", KEY_SHAPE), ("secretKeyRef", KEY_SHAPE)]));
pub(crate) const IMPORT_SHAPE: FieldShape =
    Object(&[("host", Any), ("port", Any), ("secretName", Any), ("databases", Any), ("tls", Any)]);
pub(crate) const DATABASES_SHAPE: FieldShape =
    List(&Object(&[("name", Any), ("characterSet", Any), ("collation", Any)]));
pub(crate) const USERS_SHAPE: FieldShape = List(&Object(&[
    ("name", Any),
    ("host", Any),
    ("passwordSecretKeyRef", KEY_SHAPE),
    ("requireTLS", Any),
    ("grants", List(&Object(&[("privileges", Any), ("database", Any), ("table", Any)]))),
]));

const LIST: &str = "must have at most 64 entries, each with a different name";
const REFERENCE: &str = "must have the name of a ConfigMap or Secret, and one of its keys";
const DATABASE: &str = "a database name must consist of 1 to 64 letters, digits, '-', '_' or '$', and must not be mysql, information_schema, performance_schema, sys or borealis_operator";

impl SetupSpec {
    /// Collects the fields from a cluster's spec. Calls `require` for each rule with whether it holds, the
    /// field's path and the error message.
    pub(crate) fn validated(
        cluster: &str,
        spec: &AuroraClusterSpec,
        require: &mut impl FnMut(bool, &str, &str),
    ) -> SetupSpec {
        let bootstrap = spec.bootstrap.clone().unwrap_or_default();
        let setup = SetupSpec {
            import: bootstrap.import,
            databases: spec.databases.clone(),
            users: spec.users.clone(),
            scripts: bootstrap.init_sql.unwrap_or_default(),
        };
        setup.validate(cluster, require);
        setup
    }

    fn validate(&self, cluster: &str, require: &mut impl FnMut(bool, &str, &str)) {
        let SetupSpec { import, databases, users, scripts } = self;
        import.iter().for_each(|import| import.validate(require));
        require(is_unique_list(databases.iter().map(|one| &one.name)), "spec.databases", LIST);
        for (index, DatabaseSpec { name, character_set, collation }) in databases.iter().enumerate() {
            let at = format!("spec.databases[{index}]");
            require(is_user_database(name), &at, DATABASE);
            let mut names = character_set.iter().chain(collation);
            let message = "characterSet and collation must consist of lowercase letters, digits or '_'";
            require(names.all(|name| is_word(name, 64, "_") && is_lowercase(name)), &at, message);
        }
        require(is_unique_list(users.iter().map(|one| &one.name)), "spec.users", LIST);
        let mut generated = BTreeSet::new();
        for (index, user) in users.iter().enumerate() {
            let at = format!("spec.users[{index}]");
            user.validate(&at, require);
            let secret = user.generated_secret_name(cluster);
            let message = format!("another user also needs the Secret {secret}: set passwordSecretKeyRef");
            require(user.password_secret_key_ref.is_some() || generated.insert(secret), &at, &message);
        }
        require(is_unique_list(scripts.iter().map(|one| &one.name)), "spec.bootstrap.initSQL", LIST);
        for (index, InitScript { name, config_map_key_ref, secret_key_ref }) in scripts.iter().enumerate() {
            let at = format!("spec.bootstrap.initSQL[{index}]");
            let message = "name must consist of 1 to 63 letters, digits, '-', '.' or '_'";
            require(is_word(name, 63, "-._"), &at, message);
            require(config_map_key_ref.is_some() != secret_key_ref.is_some(), &at, rules::INIT_SQL_SOURCE);
            let mut references = config_map_key_ref.iter().chain(secret_key_ref);
            require(references.all(KeyReference::is_valid), &at, REFERENCE);
        }
    }
}

impl ImportSource {
    fn validate(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let ImportSource { host, port, secret_name, databases, tls: _ } = self;
        let at = "spec.bootstrap.import";
        require(is_word(host, 253, "-._:"), at, "host must be a host name or an IP address");
        require((1..=65535).contains(port), at, "port must be between 1 and 65535");
        require(is_subdomain(secret_name), at, "secretName must be the name of a Secret");
        let is_list = !databases.is_empty() && is_unique_list(databases.iter());
        require(is_list, at, "databases must have 1 to 64 different names");
        require(databases.iter().all(|name| is_user_database(name)), at, DATABASE);
    }
}

impl UserSpec {
    fn validate(&self, at: &str, require: &mut impl FnMut(bool, &str, &str)) {
        let UserSpec { name, host, password_secret_key_ref, require_tls: _, grants } = self;
        require(
            is_word(name, 32, "-._"),
            at,
            "name must consist of 1 to 32 letters, digits, '-', '.' or '_'",
        );
        let message = "host must be a lowercase host name, an IP address or a pattern, such as 10.%";
        require(is_word(host, 255, "-._:/%") && is_lowercase(host), at, message);
        let is_reference = password_secret_key_ref.iter().all(KeyReference::is_valid);
        require(is_reference, &format!("{at}.passwordSecretKeyRef"), REFERENCE);
        let grants = grants.as_deref().unwrap_or_default();
        require(grants.len() <= ENTRIES_MAX, at, "grants must have at most 64 entries");
        for (index, GrantSpec { privileges, database, table }) in grants.iter().enumerate() {
            let at = format!("{at}.grants[{index}]");
            let is_privilege = |name: &String| is_word(name, 64, "_ ") && *name == name.to_ascii_uppercase();
            let is_list =
                (1..=ENTRIES_MAX).contains(&privileges.len()) && privileges.iter().all(is_privilege);
            require(is_list, &at, "privileges must have 1 to 64 names in upper case, such as SELECT");
            let are_names =
                (database == "*" || is_identifier(database)) && table.as_deref().is_none_or(is_identifier);
            require(
                are_names,
                &at,
                "database and table must consist of 1 to 64 letters, digits, '-', '_' or '$'",
            );
            require(database != "*" || table.is_none(), &at, "table requires a database other than *");
        }
    }
}

impl KeyReference {
    fn is_valid(&self) -> bool {
        is_subdomain(&self.name) && is_word(&self.key, 253, "-._")
    }
}

/// Returns whether `text` consists of 1 to `length_max` ASCII letters, digits or characters of `punctuation`.
fn is_word(text: &str, length_max: usize, punctuation: &str) -> bool {
    (1..=length_max).contains(&text.len())
        && text.chars().all(|char| char.is_ascii_alphanumeric() || punctuation.contains(char))
}

fn is_lowercase(text: &str) -> bool {
    !text.bytes().any(|byte| byte.is_ascii_uppercase())
}

fn is_identifier(name: &str) -> bool {
    is_word(name, 64, "-_$")
}

fn is_user_database(name: &str) -> bool {
    is_identifier(name) && !RESERVED_DATABASES.contains(&name.to_ascii_lowercase().as_str())
}

fn is_unique_list<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> bool {
    let count = names.len();
    count <= ENTRIES_MAX && names.collect::<BTreeSet<_>>().len() == count
}

#[cfg(test)]
mod tests {
    use crate::cluster::AuroraClusterSpec;
    use crate::validate::{validate_change, validate_spec};

    const SCRIPTS: &str = "initSQL: [{name: a, configMapKeyRef: {name: sql, key: a.sql}}]";
    const IMPORT: &str = "import: {host: db.example.org, secretName: source, databases: [shop]}";

    fn spec(yaml: &str) -> AuroraClusterSpec {
        serde_yaml_ng::from_str(yaml).unwrap()
    }

    fn bootstrap(fields: &[&str]) -> AuroraClusterSpec {
        spec(&format!("bootstrap: {{{}}}", fields.join(", ")))
    }

    #[test]
    fn only_a_source_of_data_disables_the_event_scheduler() {
        let is_disabled = |fields: &[&str]| {
            validate_spec("shop", &bootstrap(fields)).unwrap().parameters.contains_key("event_scheduler")
        };
        assert!(!is_disabled(&[SCRIPTS]));
        assert!(is_disabled(&[IMPORT]) && is_disabled(&[SCRIPTS, "volumeSnapshot: monday"]));
    }

    #[test]
    fn scripts_may_change_but_the_kind_of_source_may_not() {
        let (none, scripts, import) = (spec("{}"), bootstrap(&[SCRIPTS]), bootstrap(&[IMPORT]));
        let corrected = bootstrap(&[SCRIPTS, &IMPORT.replace("db.", "mysql.")]);
        for (old, new) in [(&none, &scripts), (&scripts, &none), (&import, &corrected)] {
            assert_eq!(validate_change(old, new), Ok(()));
        }
        for (old, new) in [(&none, &import), (&import, &scripts), (&scripts, &bootstrap(&["store: {}"]))] {
            assert!(validate_change(old, new).is_err());
        }
    }

    #[test]
    fn invalid_entries_are_rejected() {
        for (wrong, expected) in [
            ("bootstrap: {initSQL: [{name: a}]}", "exactly one of configMapKeyRef and secretKeyRef"),
            (&format!("bootstrap: {{{IMPORT}, store: {{}}}}"), "exactly one of pointInTime"),
            ("bootstrap: {import: {host: a, secretName: b, databases: [mysql]}}", "must not be mysql"),
            ("bootstrap: {import: {host: a, secretName: b, databases: []}}", "1 to 64 different"),
            ("databases: [{name: a}, {name: a}]", "different name"),
            ("databases: [{name: 'a`b'}]", "a database name"),
            ("databases: [{name: a, collation: 'x y'}]", "characterSet and collation"),
            ("users: [{name: \"o'neil\"}]", "1 to 32 letters"),
            ("users: [{name: a_b}, {name: a-b}]", "shop-user-a-b"),
            ("users: [{name: a, grants: [{privileges: ['SELECT;'], database: a}]}]", "upper case"),
            ("users: [{name: a, grants: [{privileges: [ALL], database: '*', table: t}]}]", "other than *"),
        ] {
            let errors = validate_spec("shop", &spec(wrong)).unwrap_err();
            assert!(errors.len() == 1 && errors[0].to_string().contains(expected), "{wrong}: {errors:?}");
        }
    }
}
