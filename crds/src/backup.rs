//! `spec.backup`: what is kept for longer than `backtrackWindow`: snapshots, and a copy of the cluster's history in a store of its
//! own, from which it comes back when all its disks are lost.

use std::str::FromStr;
use std::time::Duration;

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::manifest::Shape;
use crate::rules;
use crate::snapshots::{self, Schedule, SnapshotsSpec};
use crate::validate::is_subdomain;

/// What is kept, where, and for how long.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupSpec {
    /// Where a copy of the history is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreSpec>,
    /// How long ago a moment may be to which the store can take the cluster back: 1d to 365d.
    #[serde(default = "a_week")]
    pub retention: String,
    /// Snapshots at certain times. They are on the volume of the history; the condition Snapshots says how they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<SnapshotsSpec>,
    /// Each snapshot is kept by the volumes' storage, too, as a VolumeSnapshot. It goes with the snapshot, and stays when the volume
    /// of the history is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshots: Option<VolumeSnapshotsSpec>,
}

/// How the volumes' storage keeps snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeSnapshotsSpec {
    /// Name of a VolumeSnapshotClass; the storage's usual one where absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
}

fn a_week() -> String {
    "7d".to_owned()
}

/// A store of the one kind that there is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StoreSpec {
    /// A bucket of Amazon S3, or of anything that speaks like it.
    pub s3: S3Spec,
}

/// A bucket, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct S3Spec {
    /// Its name.
    pub bucket: String,
    /// What the names of all objects begin with; behind it comes the cluster's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// An address such as https://minio.example:9000; without one it is Amazon's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Its region; us-east-1 if nothing is said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and with ca.crt if the store's certificate is of an authority of
    /// your own. The playground has the keys from its environment, or from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
}

/// Its fields.
pub(crate) const SHAPE: Shape = Shape::Object(&[
    ("store", Shape::Object(&[("s3", S3)])),
    ("retention", Shape::Any),
    ("snapshots", snapshots::SHAPE),
    ("volumeSnapshots", Shape::Object(&[("className", Shape::Any)])),
]);
pub(crate) const S3: Shape = Shape::Object(&[
    ("bucket", Shape::Any),
    ("prefix", Shape::Any),
    ("endpoint", Shape::Any),
    ("region", Shape::Any),
    ("secretName", Shape::Any),
]);

/// A copy in a store, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// Where it is kept.
    pub s3: S3Spec,
    /// How long ago a moment may be, at least.
    pub retention: Duration,
}

/// One of the places where a cluster has backups, as `verify --only` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupPart {
    /// The named snapshots on the cluster's own disk.
    Snapshots,
    /// The history on the cluster's own disk.
    Archive,
    /// The history and the snapshots in the object store.
    Store,
}

impl BackupPart {
    /// Its name on a command line.
    pub fn word(self) -> &'static str {
        match self {
            BackupPart::Snapshots => "snapshots",
            BackupPart::Archive => "archive",
            BackupPart::Store => "store",
        }
    }
}

impl FromStr for BackupPart {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<BackupPart, Self::Err> {
        let mut all = [BackupPart::Snapshots, BackupPart::Archive, BackupPart::Store].into_iter();
        all.find(|part| part.word() == word).ok_or("use snapshots, archive or store")
    }
}

impl BackupSpec {
    /// Gives each mistake to `require`, as [`crate::validate`] does.
    pub(crate) fn check(
        &self,
        require: &mut impl FnMut(bool, &str, &str),
    ) -> (Option<Backup>, Option<Schedule>) {
        let BackupSpec { store, retention, snapshots, volume_snapshots } = self;
        let any = store.is_some() || snapshots.is_some() || volume_snapshots.is_some();
        require(any, "spec.backup", rules::BACKUP);
        let class = volume_snapshots.as_ref().and_then(|volumes| volumes.class_name.as_deref());
        require(
            class.is_none_or(is_subdomain),
            "spec.backup.volumeSnapshots.className",
            rules::VOLUME_SNAPSHOT_CLASS,
        );
        store.iter().for_each(|store| store.s3.check("spec.backup.store.s3", require));
        let days = days(retention);
        require(days.is_some(), "spec.backup.retention", rules::RETENTION);
        let retention = Duration::from_secs(days.unwrap_or_default() * 86_400);
        let backup = store.as_ref().map(|store| Backup { s3: store.s3.clone(), retention });
        (backup, snapshots.as_ref().and_then(|snapshots| snapshots.check(require)))
    }
}

impl S3Spec {
    /// Gives each mistake to `require`. `at`: where it stands.
    pub(crate) fn check(&self, at: &str, require: &mut impl FnMut(bool, &str, &str)) {
        let S3Spec { bucket, prefix, endpoint, region: _, secret_name: _ } = self;
        require(is_bucket(bucket), &format!("{at}.bucket"), rules::BUCKET);
        let usual = |char: char| char.is_ascii_alphanumeric() || "-_./".contains(char);
        let prefixed = prefix.as_deref().is_none_or(|prefix| prefix.chars().all(usual));
        require(prefixed, &format!("{at}.prefix"), rules::PREFIX);
        let address = |text: &str| {
            let schemes = ["https://", "http://"];
            schemes.iter().any(|scheme| text.strip_prefix(scheme).is_some_and(|host| !host.is_empty()))
        };
        require(endpoint.as_deref().is_none_or(address), &format!("{at}.endpoint"), rules::ENDPOINT);
    }

    /// What a node is told of it, but for the keys.
    pub fn arguments(&self) -> Vec<String> {
        let S3Spec { bucket, prefix, endpoint, region, secret_name: _ } = self;
        let given = [
            ("--store-bucket", Some(bucket)),
            ("--store-prefix", prefix.as_ref()),
            ("--store-endpoint", endpoint.as_ref()),
            ("--store-region", region.as_ref()),
        ];
        let given = given.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?.clone()]));
        given.flatten().collect()
    }
}

fn is_bucket(name: &str) -> bool {
    let edge = |char: char| char.is_ascii_lowercase() || char.is_ascii_digit();
    (3..=63).contains(&name.len())
        && name.chars().all(|char| edge(char) || "-.".contains(char))
        && name.starts_with(edge)
        && name.ends_with(edge)
}

fn days(text: &str) -> Option<u64> {
    let digits = text.strip_suffix('d').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    digits.parse().ok().filter(|days| (1..=365).contains(days) && !digits.starts_with('0'))
}
