//! `spec.replication`: the MySQL server whose binary log a cluster follows.

use node_api::MYSQL_PORT;
use node_api::replication::{LogCoordinates, ReplicationSource, SourceConnection, SourceTls, StartPosition};
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::ClusterMode;
use crate::manifest::FieldShape::{self, Any, Object};
use crate::rules;
use crate::validate::is_subdomain;

/// The offset of the first event in a binary log file.
const FIRST_POSITION: i64 = 4;
pub(crate) const GTIDS_LENGTH_MAX: usize = 16_384;

/// A source of binary log replication. Set either logFile and logPosition, or autoPosition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReplicationSpec {
    /// Host name or IP address of the source.
    pub host: String,
    /// TCP port of the source. Defaults to 3306.
    #[serde(default = "default_port")]
    pub port: i32,
    /// Name of the Secret with the keys username and password of an account that has the privilege REPLICATION
    /// SLAVE, and optionally ca.crt with the CA certificates that verify the source.
    pub secret_name: String,
    /// Protection of the connection: VerifyIdentity (the default) encrypts it and verifies the source's certificate
    /// and host name, VerifyCA omits the host name, Required only encrypts it, and Disabled does neither.
    #[serde(default = "default_tls")]
    pub tls: SourceTls,
    /// File of the source's binary log in which replication starts, such as binlog.000042. Requires logPosition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_file: Option<String>,
    /// Offset in logFile of the first transaction to apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_position: Option<i64>,
    /// If true, replication starts with the first transaction whose GTID has not been applied. Defaults to false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_position: bool,
    /// GTID set of the transactions that the cluster already has, such as gtid_purged of a dump. Requires
    /// autoPosition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_gtids: Option<String>,
}

fn default_port() -> i32 {
    MYSQL_PORT.into()
}

fn default_tls() -> SourceTls {
    SourceTls::VerifyIdentity
}

/// The fields that a manifest may set in `spec.replication`.
pub(crate) const SHAPE: FieldShape = Object(&[
    ("host", Any),
    ("port", Any),
    ("secretName", Any),
    ("tls", Any),
    ("logFile", Any),
    ("logPosition", Any),
    ("autoPosition", Any),
    ("appliedGtids", Any),
]);

/// A `spec.replication` that has passed validation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ValidatedReplication {
    /// The source's host.
    pub host: String,
    /// The source's port.
    pub port: u16,
    /// Name of the Secret with `username`, `password` and optionally `ca.crt`.
    pub secret_name: String,
    /// The protection of the connection.
    pub tls: SourceTls,
    /// Where replication starts.
    pub start: StartPosition,
}

/// The error for a Secret that lacks a required key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Secret {secret} has no UTF-8 text in the key {key}")]
pub struct MissingSecretKey {
    /// The Secret's name.
    pub secret: String,
    /// The key.
    pub key: &'static str,
}

impl ReplicationSpec {
    /// Calls `require` for each rule with whether it holds, the field's path and the error message. The result is
    /// meaningful only if all rules hold.
    pub(crate) fn validate(
        &self,
        mode: ClusterMode,
        require: &mut impl FnMut(bool, &str, &str),
    ) -> Option<ValidatedReplication> {
        let ReplicationSpec {
            host,
            port,
            secret_name,
            tls,
            log_file,
            log_position,
            auto_position,
            applied_gtids,
        } = self;
        let port = u16::try_from(*port).ok().filter(|port| *port > 0);
        let start = match (log_file.clone(), *log_position, auto_position, applied_gtids.clone()) {
            (Some(file), Some(position), false, None) => {
                Some(StartPosition::Coordinates(LogCoordinates { file, position: position.unsigned_abs() }))
            }
            (None, None, true, applied) => Some(StartPosition::AfterGtids(applied.unwrap_or_default())),
            _ => None,
        };
        require(mode == ClusterMode::SingleMaster, "spec.replication", rules::REPLICATION_MODE);
        require(start.is_some(), "spec.replication", rules::REPLICATION_START);
        require(consists_of(host, 253, "-._:"), "spec.replication.host", rules::REPLICATION_HOST);
        require(port.is_some(), "spec.replication.port", rules::REPLICATION_PORT);
        require(is_subdomain(secret_name), "spec.replication.secretName", rules::REPLICATION_SECRET);
        let is_file = log_file.as_deref().is_none_or(|file| consists_of(file, 255, "-._"));
        require(is_file, "spec.replication.logFile", rules::REPLICATION_FILE);
        let is_position = log_position.is_none_or(|position| position >= FIRST_POSITION);
        require(is_position, "spec.replication.logPosition", rules::REPLICATION_POSITION);
        let is_gtid_set = |set: &str| set.is_empty() || consists_of(set, GTIDS_LENGTH_MAX, "-_:, \n");
        let is_applied_set = applied_gtids.as_deref().is_none_or(is_gtid_set);
        require(is_applied_set, "spec.replication.appliedGtids", rules::REPLICATION_GTIDS);
        let (host, secret_name) = (host.clone(), secret_name.clone());
        Some(ValidatedReplication { host, port: port?, secret_name, tls: *tls, start: start? })
    }
}

fn consists_of(text: &str, length_max: usize, punctuation: &str) -> bool {
    (1..=length_max).contains(&text.len())
        && text.chars().all(|char| char.is_ascii_alphanumeric() || punctuation.contains(char))
}

impl ValidatedReplication {
    /// Returns the source for `ReplicationCommand::ApplyManifest`. `secret_value` reads a key of the Secret.
    ///
    /// # Errors
    ///
    /// Fails if the user name or the password is missing or empty.
    pub fn source(
        &self,
        secret_value: impl Fn(&str) -> Option<String>,
    ) -> Result<ReplicationSource, MissingSecretKey> {
        // A value from a file usually ends with a line break.
        let required = |key| {
            let value = secret_value(key).map(|value| value.trim_end_matches(['\n', '\r']).to_owned());
            let missing = || MissingSecretKey { secret: self.secret_name.clone(), key };
            value.filter(|value| !value.is_empty()).ok_or_else(missing)
        };
        let connection = SourceConnection {
            host: self.host.clone(),
            port: self.port,
            user: required("username")?,
            password: required("password")?,
            tls: self.tls,
            ca: secret_value("ca.crt").filter(|pem| !pem.is_empty()),
        };
        Ok(ReplicationSource { connection, start: self.start.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::validate_spec;

    fn validated(mode: &str, fields: &str) -> Result<ValidatedReplication, Vec<String>> {
        let spec = format!("{{mode: {mode}, replication: {{host: db, secretName: source, {fields}}}}}");
        match validate_spec("shop", &serde_yaml_ng::from_str(&spec).unwrap()) {
            Ok(cluster) => Ok(cluster.replication.unwrap()),
            Err(errors) => Err(errors.into_iter().map(|error| error.message).collect()),
        }
    }

    #[test]
    fn source_has_the_defaults_and_the_values_of_the_secret() {
        let replication = validated("SingleMaster", "logFile: binlog.000002, logPosition: 4").unwrap();
        let source = replication.source(|key| (key != "ca.crt").then(|| format!("{key}\n"))).unwrap();
        let SourceConnection { port, user, password, tls, ca, .. } = source.connection;
        assert_eq!((port, tls, ca), (3306, SourceTls::VerifyIdentity, None));
        assert_eq!([user, password], ["username", "password"]);
        let start = LogCoordinates { file: "binlog.000002".to_owned(), position: 4 };
        assert_eq!(source.start, StartPosition::Coordinates(start));
        let missing = replication.source(|key| (key == "username").then(|| key.to_owned())).unwrap_err();
        assert_eq!(missing.key, "password");
    }

    #[test]
    fn each_mistake_gives_one_error() {
        let automatic = validated("SingleMaster", "autoPosition: true").unwrap();
        assert_eq!(automatic.start, StartPosition::AfterGtids(String::new()));
        assert_eq!(validated("MultiMaster", "autoPosition: true").unwrap_err(), [rules::REPLICATION_MODE]);
        for (fields, message) in [
            ("", rules::REPLICATION_START),
            ("logFile: a", rules::REPLICATION_START),
            ("logFile: a, logPosition: 4, autoPosition: true", rules::REPLICATION_START),
            ("logFile: a, logPosition: 4, appliedGtids: a", rules::REPLICATION_START),
            ("logFile: a/b, logPosition: 4", rules::REPLICATION_FILE),
            ("logFile: a, logPosition: -4", rules::REPLICATION_POSITION),
            ("autoPosition: true, port: 65536", rules::REPLICATION_PORT),
            ("autoPosition: true, appliedGtids: a;b", rules::REPLICATION_GTIDS),
        ] {
            assert_eq!(validated("SingleMaster", fields).unwrap_err(), [message], "{fields}");
        }
    }
}
