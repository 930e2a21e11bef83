//! `spec.backup`: backups that outlast `backtrackWindow`. These are snapshots, and a continuous backup in
//! object storage from which a cluster can be restored after it has lost all its disks.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use node_api::command::BucketOptions;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::manifest::FieldShape;
use crate::rules;
use crate::snapshots::{self, Schedule, SnapshotsSpec};
use crate::validate::is_subdomain;

/// Backup configuration: where backups are stored and how long they are retained.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupSpec {
    /// Object storage to which the cluster's change log and snapshots are continuously backed up. To restore
    /// from this backup, use spec.bootstrap.store. The Backup condition reports the state of the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<ObjectStoreSpec>,
    /// Retention period for point-in-time recovery from object storage, in days, from 1d to 365d. Defaults to
    /// 7d.
    #[serde(default = "default_retention")]
    pub retention: String,
    /// Schedule for automatic snapshots. Snapshots are stored on the archive pod's volume. The Snapshots
    /// condition reports the state of the snapshots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<SnapshotsSpec>,
    /// If set, a Kubernetes VolumeSnapshot of the archive pod's volume is created for each snapshot. The
    /// VolumeSnapshot survives the loss of that volume and is deleted together with the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshots: Option<VolumeSnapshotsSpec>,
}

/// Settings for the Kubernetes VolumeSnapshots that are created for a cluster's snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeSnapshotsSpec {
    /// Name of the VolumeSnapshotClass to use. Defaults to the storage driver's default class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
}

fn default_retention() -> String {
    "7d".to_owned()
}

/// Object storage for backups. Only S3 is supported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ObjectStoreSpec {
    /// The Amazon S3 or S3-compatible bucket that stores the backups.
    pub s3: S3Spec,
}

/// Location and credentials of an Amazon S3 or S3-compatible bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct S3Spec {
    /// Name of the S3 bucket, 3 to 63 characters.
    pub bucket: String,
    /// Prefix for all object keys in the bucket. The cluster's name is appended to the prefix. Defaults to no
    /// prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// URL of an S3-compatible service, such as https://minio.example:9000. Defaults to Amazon S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Region of the bucket. Defaults to us-east-1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Name of a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally ca.crt if
    /// the service uses a private CA. If unset, the credentials come from the standard AWS chain, such as the
    /// IAM role of serviceAccountName. The playground ignores this field and uses the standard chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// Name of the ServiceAccount for the archive pod, the only pod that accesses the bucket. Use it for an
    /// IAM role with IRSA or EKS Pod Identity. Defaults to storageTemplate.serviceAccountName. The playground
    /// ignores this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
}

/// The fields that a manifest may set in `spec.backup`.
pub(crate) const SHAPE: FieldShape = FieldShape::Object(&[
    ("store", FieldShape::Object(&[("s3", S3_SHAPE)])),
    ("retention", FieldShape::Any),
    ("snapshots", snapshots::SHAPE),
    ("volumeSnapshots", FieldShape::Object(&[("className", FieldShape::Any)])),
]);
pub(crate) const S3_SHAPE: FieldShape = FieldShape::Object(&[
    ("bucket", FieldShape::Any),
    ("prefix", FieldShape::Any),
    ("endpoint", FieldShape::Any),
    ("region", FieldShape::Any),
    ("secretName", FieldShape::Any),
    ("serviceAccountName", FieldShape::Any),
]);

/// The validated configuration of a backup to object storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectStoreBackup {
    /// The bucket that stores the backup.
    pub s3: S3Spec,
    /// Minimum retention period for point-in-time recovery.
    pub retention: Duration,
}

/// A backup location that `verify --only` can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    /// The named snapshots on the cluster's own disk.
    Snapshots,
    /// The archived change log on the cluster's own disk.
    Archive,
    /// The change log and the snapshots in the object store.
    Store,
}

impl BackupLocation {
    /// Returns the value that selects this location on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            BackupLocation::Snapshots => "snapshots",
            BackupLocation::Archive => "archive",
            BackupLocation::Store => "store",
        }
    }
}

impl FromStr for BackupLocation {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<BackupLocation, Self::Err> {
        let mut all = [BackupLocation::Snapshots, BackupLocation::Archive, BackupLocation::Store].into_iter();
        all.find(|part| part.as_str() == word).ok_or("must be snapshots, archive or store")
    }
}

impl BackupSpec {
    /// Validates `spec.backup`. Calls `require` for each rule with whether it holds, the field's path and the
    /// error message.
    pub(crate) fn validate(
        &self,
        require: &mut impl FnMut(bool, &str, &str),
    ) -> (Option<ObjectStoreBackup>, Option<Schedule>) {
        let BackupSpec { store, retention, snapshots, volume_snapshots } = self;
        let any = store.is_some() || snapshots.is_some() || volume_snapshots.is_some();
        require(any, "spec.backup", rules::BACKUP);
        let class = volume_snapshots.as_ref().and_then(|volumes| volumes.class_name.as_deref());
        require(
            class.is_none_or(is_subdomain),
            "spec.backup.volumeSnapshots.className",
            rules::VOLUME_SNAPSHOT_CLASS,
        );
        store.iter().for_each(|store| store.s3.validate("spec.backup.store.s3", require));
        let days = parse_retention_days(retention);
        require(days.is_some(), "spec.backup.retention", rules::RETENTION);
        let retention = Duration::from_secs(days.unwrap_or_default() * 86_400);
        let backup = store.as_ref().map(|store| ObjectStoreBackup { s3: store.s3.clone(), retention });
        (backup, snapshots.as_ref().and_then(|snapshots| snapshots.validate(require)))
    }
}

impl S3Spec {
    /// Validates the bucket settings, calling `require` with the result of each rule. `at` is the path of
    /// these settings in the manifest.
    pub(crate) fn validate(&self, at: &str, require: &mut impl FnMut(bool, &str, &str)) {
        let S3Spec { bucket, prefix, endpoint, region: _, secret_name: _, service_account_name } = self;
        require(is_bucket_name(bucket), &format!("{at}.bucket"), rules::BUCKET);
        let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-_./".contains(char);
        let prefixed = prefix.as_deref().is_none_or(|prefix| prefix.chars().all(is_allowed));
        require(prefixed, &format!("{at}.prefix"), rules::PREFIX);
        let address = |text: &str| {
            let schemes = ["https://", "http://"];
            schemes.iter().any(|scheme| text.strip_prefix(scheme).is_some_and(|host| !host.is_empty()))
        };
        require(endpoint.as_deref().is_none_or(address), &format!("{at}.endpoint"), rules::ENDPOINT);
        require(
            service_account_name.as_deref().is_none_or(is_subdomain),
            &format!("{at}.serviceAccountName"),
            rules::S3_SERVICE_ACCOUNT,
        );
    }

    /// Returns the node's command-line options for this bucket, without the credentials.
    pub fn arguments(&self) -> Vec<String> {
        self.bucket_options(None).build().into_strings()
    }

    /// Returns the `borealis-node` command-line options that select this bucket. `credentials` is the path of
    /// the access key.
    pub fn bucket_options(&self, credentials: Option<PathBuf>) -> BucketOptions {
        let S3Spec { bucket, prefix, endpoint, region, secret_name: _, service_account_name: _ } =
            self.clone();
        BucketOptions { bucket, prefix, endpoint, region, credentials }
    }
}

fn is_bucket_name(name: &str) -> bool {
    let edge = |char: char| char.is_ascii_lowercase() || char.is_ascii_digit();
    (3..=63).contains(&name.len())
        && name.chars().all(|char| edge(char) || "-.".contains(char))
        && name.starts_with(edge)
        && name.ends_with(edge)
}

fn parse_retention_days(text: &str) -> Option<u64> {
    let digits = text.strip_suffix('d').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    digits
        .parse()
        .ok()
        .filter(|parse_retention_days| (1..=365).contains(parse_retention_days) && !digits.starts_with('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_account_needs_a_valid_name_and_no_secret() {
        for (name, expected) in [("shop-backup", None), ("Shop", Some("s3.serviceAccountName"))] {
            let s3 = serde_json::json!({ "bucket": "backups", "serviceAccountName": name });
            let s3: S3Spec = serde_json::from_value(s3).expect("a bucket");
            let mut rejected = None;
            s3.validate("s3", &mut |holds, field: &str, _: &str| {
                if !holds {
                    rejected = Some(field.to_owned());
                }
            });
            assert_eq!(rejected.as_deref(), expected);
        }
    }
}
