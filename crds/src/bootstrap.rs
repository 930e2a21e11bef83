//! `spec.bootstrap`: the source of a new cluster's initial data.

use jiff::Timestamp;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backup::{S3_SHAPE, S3Spec};
use crate::manifest::FieldShape;
use crate::names::ClusterName;
use crate::rules;
use crate::setup::{IMPORT_SHAPE, ImportSource, InitScript, SCRIPTS_SHAPE};
use crate::snapshots::is_valid_name;
use crate::validate::is_subdomain;

/// A new cluster's initial data: at most one source, which cannot be added or removed after creation, and
/// SQL scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BootstrapSpec {
    /// Clones another cluster in the same namespace at a point in time. The source cluster must have a
    /// backtrackWindow or a backup. The clone may have a different mode and different numbers of instances
    /// and storage nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point_in_time: Option<PointInTime>,
    /// Restores a snapshot of another cluster in the same namespace. The source cluster's mode and its
    /// numbers of instances and storage nodes may differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<SnapshotSource>,
    /// Restores a backup from object storage, for example of a cluster that lost its disks or that ran
    /// elsewhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<ObjectStoreSource>,
    /// Name of a VolumeSnapshot in the same namespace to restore. The VolumeSnapshot must have been created
    /// through spec.backup.volumeSnapshots. The source cluster's mode and its numbers of instances and
    /// storage nodes may differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshot: Option<String>,
    /// Copies databases from a running MySQL or Aurora MySQL server. Its fields can be corrected until the
    /// import has completed. The Imported condition reports the progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportSource>,
    /// SQL scripts that run once each, in order, as the administrator; at most 64. They run after the data of
    /// the source has arrived. Scripts can be added later. The InitSQLApplied condition reports the progress.
    #[serde(rename = "initSQL", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "k8s",
        schemars(length(max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))
    )]
    pub init_sql: Option<Vec<InitScript>>,
}

/// A source cluster and the point in time at which to clone it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PointInTime {
    /// Name of the AuroraCluster to clone. That cluster must be in the same namespace.
    pub cluster: String,
    /// Point in time to clone, in UTC, such as 2026-12-24T08:30:00Z. Defaults to the creation time of this
    /// resource; the operator then fills in the exact time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// A snapshot of another cluster to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SnapshotSource {
    /// Name of the AuroraCluster that has the snapshot. That cluster must be in the same namespace.
    pub cluster: String,
    /// Name of the snapshot to restore, as listed in the source cluster's status.snapshots.
    pub name: String,
    /// Time at which the snapshot was taken, in UTC. Leave this field unset: the operator fills it in, so
    /// that a later snapshot with the same name is not mistaken for this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// A backup in object storage to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ObjectStoreSource {
    /// Name of the cluster that wrote the backup. Defaults to the name of this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Point in time to restore, in UTC, such as 2026-12-24T08:30:00Z. Defaults to the latest restorable
    /// time. Cannot be combined with snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// Name of a snapshot in the backup to restore. Cannot be combined with time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// ID of the cluster volume to restore, as 16 hexadecimal digits. Needed only if several clusters with
    /// the same name have written backups to this location.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// The S3 bucket that holds the backup. Defaults to spec.backup.store.s3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Spec>,
}

/// The fields that a manifest may set in `spec.bootstrap`.
pub(crate) const SHAPE: FieldShape = FieldShape::Object(&[
    ("pointInTime", FieldShape::Object(&[("cluster", FieldShape::Any), ("time", FieldShape::Any)])),
    (
        "snapshot",
        FieldShape::Object(&[
            ("cluster", FieldShape::Any),
            ("name", FieldShape::Any),
            ("time", FieldShape::Any),
        ]),
    ),
    (
        "store",
        FieldShape::Object(&[
            ("cluster", FieldShape::Any),
            ("time", FieldShape::Any),
            ("snapshot", FieldShape::Any),
            ("volume", FieldShape::Any),
            ("s3", S3_SHAPE),
        ]),
    ),
    ("volumeSnapshot", FieldShape::Any),
    ("import", IMPORT_SHAPE),
    ("initSQL", SCRIPTS_SHAPE),
]);

/// The source cluster from which a new cluster is bootstrapped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceCluster {
    /// Name of the source cluster.
    pub cluster: String,
    /// The snapshot to restore; `None` for a point-in-time restore.
    pub snapshot: Option<String>,
    /// The target time, once it has been determined.
    pub time: Option<String>,
}

/// A bootstrap source other than a running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "boxing a variant would change the released API")]
pub enum RecoverySource {
    /// A backup in object storage.
    Store(ObjectStoreRestore),
    /// The VolumeSnapshot with this name.
    Volume(String),
}

/// A validated request to restore from object storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectStoreRestore {
    /// Name of the cluster that wrote the backup.
    pub cluster: String,
    /// Target time in milliseconds since the Unix epoch; `None` for the latest restorable time.
    pub moment: Option<u64>,
    /// The snapshot to restore instead of a point in time.
    pub snapshot: Option<String>,
    /// The ID of the cluster volume to restore. It is needed if several clusters with the same name have
    /// written backups to the bucket.
    pub volume: Option<String>,
    /// The bucket, from `spec.bootstrap` or else from `spec.backup`.
    pub s3: Option<S3Spec>,
}

impl BootstrapSpec {
    /// Validates `spec.bootstrap`. Calls `require` for each rule with whether it holds, the field's path and
    /// the error message.
    pub(crate) fn validate(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let BootstrapSpec { snapshot, store, volume_snapshot, init_sql, .. } = self;
        let sources = self.source_count();
        require(sources == 1 || (sources == 0 && init_sql.is_some()), "spec.bootstrap", rules::BOOTSTRAP);
        store.iter().for_each(|store| store.validate(require));
        let named = volume_snapshot.as_deref().is_none_or(is_subdomain);
        require(named, "spec.bootstrap.volumeSnapshot", rules::VOLUME_SNAPSHOT_NAME);
        if let Some(SnapshotSource { name, .. }) = snapshot {
            require(is_valid_name(name), "spec.bootstrap.snapshot.name", rules::SNAPSHOT_NAME);
        }
        let Some(SourceCluster { cluster, snapshot, time }) = self.origin() else { return };
        let at = match snapshot {
            Some(_) => "spec.bootstrap.snapshot",
            None => "spec.bootstrap.pointInTime",
        };
        require(ClusterName::is_valid(&cluster), at, rules::BOOTSTRAP_CLUSTER);
        require(time.as_deref().is_none_or(is_utc_timestamp), at, rules::BOOTSTRAP_TIME);
    }

    fn source_count(&self) -> usize {
        let BootstrapSpec { point_in_time, snapshot, store, volume_snapshot, import, init_sql: _ } = self;
        let is_set = [
            point_in_time.is_some(),
            snapshot.is_some(),
            store.is_some(),
            volume_snapshot.is_some(),
            import.is_some(),
        ];
        is_set.into_iter().filter(|is_set| *is_set).count()
    }

    /// Returns whether the cluster starts as a copy of other data. Init SQL alone does not count.
    pub(crate) fn has_source(&self) -> bool {
        self.source_count() > 0
    }

    /// Returns the source cluster, if the bootstrap source is a cluster in the same namespace.
    pub(crate) fn origin(&self) -> Option<SourceCluster> {
        match (&self.point_in_time, &self.snapshot) {
            (Some(PointInTime { cluster, time }), _) => {
                Some(SourceCluster { cluster: cluster.clone(), snapshot: None, time: time.clone() })
            }
            (None, Some(SnapshotSource { cluster, name, time })) => Some(SourceCluster {
                cluster: cluster.clone(),
                snapshot: Some(name.clone()),
                time: time.clone(),
            }),
            (None, None) => None,
        }
    }

    /// Returns the backup or VolumeSnapshot from which cluster `name` is restored. `backup_bucket` is the
    /// default bucket.
    pub(crate) fn source(&self, name: &str, backup_bucket: Option<&S3Spec>) -> Option<RecoverySource> {
        let store =
            self.store.as_ref().map(|store| RecoverySource::Store(store.to_recovery(name, backup_bucket)));
        store.or_else(|| self.volume_snapshot.clone().map(RecoverySource::Volume))
    }

    /// Returns whether `spec.bootstrap` may be updated to `other`. An update may fill in a target time that
    /// was unset, correct the fields of an import, and change the scripts.
    pub(crate) fn can_change_to(&self, other: &BootstrapSpec) -> bool {
        let same = match (self.origin(), other.origin()) {
            (Some(one), Some(mut other)) => {
                if one.time.is_none() {
                    other.time = None;
                }
                one == other
            }
            (one, other) => one == other,
        };
        same && self.store == other.store
            && self.volume_snapshot == other.volume_snapshot
            && self.import.is_some() == other.import.is_some()
    }
}

impl ObjectStoreSource {
    fn validate(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let ObjectStoreSource { cluster, time, snapshot, volume, s3 } = self;
        let at = "spec.bootstrap.store";
        require(cluster.as_deref().is_none_or(ClusterName::is_valid), at, rules::BOOTSTRAP_STORE_CLUSTER);
        require(time.as_deref().is_none_or(is_utc_timestamp), at, rules::BOOTSTRAP_TIME);
        require(snapshot.as_deref().is_none_or(is_valid_name), at, rules::SNAPSHOT_NAME);
        require(snapshot.is_none() || time.is_none(), at, rules::BOOTSTRAP_TIME_OR_SNAPSHOT);
        require(volume.as_deref().is_none_or(is_volume_id), at, rules::BOOTSTRAP_VOLUME);
        s3.iter().for_each(|s3| s3.validate("spec.bootstrap.store.s3", require));
    }

    /// Builds the restore request. If the spec omits the source cluster or the bucket, `name` and
    /// `backup_bucket` are used.
    fn to_recovery(&self, name: &str, backup_bucket: Option<&S3Spec>) -> ObjectStoreRestore {
        let target_time = self.time.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
        ObjectStoreRestore {
            cluster: self.cluster.clone().unwrap_or_else(|| name.to_owned()),
            moment: target_time.and_then(|target_time| u64::try_from(target_time.as_millisecond()).ok()),
            snapshot: self.snapshot.clone(),
            volume: self.volume.clone(),
            s3: self.s3.as_ref().or(backup_bucket).cloned(),
        }
    }
}

fn is_volume_id(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Returns whether `text` has the form `2026-12-24T08:30:00Z`, with optional fractional seconds.
fn is_utc_timestamp(text: &str) -> bool {
    let shape: String = text.chars().map(|char| if char.is_ascii_digit() { '0' } else { char }).collect();
    let fraction = shape.strip_prefix("0000-00-00T00:00:00").and_then(|rest| rest.strip_suffix('Z'));
    let is_fraction = |rest: &str| {
        rest.strip_prefix('.').is_some_and(|digits| !digits.is_empty() && "000000000".starts_with(digits))
    };
    fraction.is_some_and(|rest| rest.is_empty() || is_fraction(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_must_be_utc_with_seconds() {
        assert!(["2026-12-24T08:30:00Z", "2026-12-24T08:30:00.123Z"].into_iter().all(is_utc_timestamp));
        let wrong = [
            "",
            "now",
            "2026-12-24",
            "2026-12-24T08:30:00",
            "2026-12-24T08:30:00.Z",
            "2026-12-24T08:30:00+01:00",
        ];
        assert!(!wrong.into_iter().any(is_utc_timestamp));
    }

    #[test]
    fn only_an_unset_time_may_be_filled_in() {
        let from = |cluster: &str, time: Option<&str>| {
            let (cluster, time) = (cluster.to_owned(), time.map(str::to_owned));
            BootstrapSpec { point_in_time: Some(PointInTime { cluster, time }), ..Default::default() }
        };
        let (open, said) = (from("shop", None), from("shop", Some("a")));
        assert!(open.can_change_to(&said) && said.can_change_to(&said));
        assert!(!said.can_change_to(&open) && !open.can_change_to(&from("other", None)));
        let snapshot = |name: &str, time: Option<&str>| {
            let time = time.map(str::to_owned);
            let snapshot = SnapshotSource { cluster: "shop".to_owned(), name: name.to_owned(), time };
            BootstrapSpec { snapshot: Some(snapshot), ..Default::default() }
        };
        let monday = snapshot("monday", None);
        assert!(monday.can_change_to(&snapshot("monday", Some("a"))) && !monday.can_change_to(&open));
        assert!(!monday.can_change_to(&snapshot("tuesday", None)) && !open.can_change_to(&monday));
    }
}
