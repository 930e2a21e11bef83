//! `spec.bootstrap`: what a new cluster begins with, in the place of an empty volume.

use jiff::Timestamp;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backup::{S3, S3Spec};
use crate::manifest::Shape;
use crate::names::ClusterName;
use crate::rules;
use crate::snapshots::is_name;
use crate::validate::is_subdomain;

/// What a new cluster begins with; an empty volume where absent. Cannot change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BootstrapSpec {
    /// The rows of another cluster of this namespace as they were at a moment. That one needs a backtrackWindow. Number of storage
    /// nodes, mode and instances may differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point_in_time: Option<PointInTime>,
    /// A snapshot of another cluster of this namespace. Number of storage nodes, mode and instances may differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<FromSnapshot>,
    /// What a store has of a cluster: one that has lost its disks, or that ran elsewhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<FromStore>,
    /// A VolumeSnapshot of this namespace, which a cluster has kept by backup.volumeSnapshots. Number of storage nodes, mode and
    /// instances may differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_snapshot: Option<String>,
}

/// A cluster as it was at a moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PointInTime {
    /// Its name.
    pub cluster: String,
    /// The moment, in UTC, such as 2026-12-24T08:30:00Z. Absent: when this resource was created; the operator writes here which
    /// moment that is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// A cluster as a snapshot has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FromSnapshot {
    /// The cluster's name.
    pub cluster: String,
    /// The snapshot's.
    pub name: String,
    /// The moment that it is of. Nobody needs to say it: the operator writes it here, so that another snapshot of that name is not
    /// taken for this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// A cluster as a store has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct FromStore {
    /// The name that it had there; that of the new one where absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The moment, in UTC, such as 2026-12-24T08:30:00Z; the last one that is there where absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// A snapshot that the store has, in the place of a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// Which volume, where two clusters of one name have used the store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// Where the store is; the place that backup names where absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Spec>,
}

/// Its fields.
pub(crate) const SHAPE: Shape = Shape::Object(&[
    ("pointInTime", Shape::Object(&[("cluster", Shape::Any), ("time", Shape::Any)])),
    ("snapshot", Shape::Object(&[("cluster", Shape::Any), ("name", Shape::Any), ("time", Shape::Any)])),
    (
        "store",
        Shape::Object(&[
            ("cluster", Shape::Any),
            ("time", Shape::Any),
            ("snapshot", Shape::Any),
            ("volume", Shape::Any),
            ("s3", S3),
        ]),
    ),
    ("volumeSnapshot", Shape::Any),
]);

/// The cluster with whose rows another one begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// Its name.
    pub cluster: String,
    /// The snapshot, if it is one; otherwise a moment of its history.
    pub snapshot: Option<String>,
    /// The moment, once that is settled.
    pub time: Option<String>,
}

/// Where the rows come from that a cluster begins with, if not from another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A store.
    Store(Recovery),
    /// The VolumeSnapshot of that name.
    Volume(String),
}

/// What is to come from a store, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The name that the cluster had there.
    pub cluster: String,
    /// In milliseconds since 1970; the last one that is there where absent.
    pub moment: Option<u64>,
    /// A snapshot, in the place of a moment.
    pub snapshot: Option<String>,
    /// One of several volumes.
    pub volume: Option<String>,
    /// Where the store is, if anybody says so.
    pub s3: Option<S3Spec>,
}

impl BootstrapSpec {
    /// Tells `require` of every rule whether it is kept.
    pub(crate) fn check(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let BootstrapSpec { point_in_time, snapshot, store, volume_snapshot } = self;
        let given = [point_in_time.is_some(), snapshot.is_some(), store.is_some(), volume_snapshot.is_some()];
        let count = given.into_iter().filter(|given| *given).count();
        require(count == 1, "spec.bootstrap", rules::BOOTSTRAP);
        store.iter().for_each(|store| store.check(require));
        let named = volume_snapshot.as_deref().is_none_or(is_subdomain);
        require(named, "spec.bootstrap.volumeSnapshot", rules::VOLUME_SNAPSHOT_NAME);
        if let Some(FromSnapshot { name, .. }) = snapshot {
            require(is_name(name), "spec.bootstrap.snapshot.name", rules::SNAPSHOT_NAME);
        }
        let Some(Origin { cluster, snapshot, time }) = self.origin() else { return };
        let at = match snapshot {
            Some(_) => "spec.bootstrap.snapshot",
            None => "spec.bootstrap.pointInTime",
        };
        require(ClusterName::is_well_formed(&cluster), at, rules::BOOTSTRAP_CLUSTER);
        require(time.as_deref().is_none_or(is_time), at, rules::BOOTSTRAP_TIME);
    }

    /// The cluster of the same namespace that it begins from, if so.
    pub(crate) fn origin(&self) -> Option<Origin> {
        match (&self.point_in_time, &self.snapshot) {
            (Some(PointInTime { cluster, time }), _) => {
                Some(Origin { cluster: cluster.clone(), snapshot: None, time: time.clone() })
            }
            (None, Some(FromSnapshot { cluster, name, time })) => {
                Some(Origin { cluster: cluster.clone(), snapshot: Some(name.clone()), time: time.clone() })
            }
            (None, None) => None,
        }
    }

    /// Where the rows of the cluster of that name come from otherwise, whose own store is there.
    pub(crate) fn source(&self, name: &str, own: Option<&S3Spec>) -> Option<Source> {
        let store = self.store.as_ref().map(|store| Source::Store(store.recovery(name, own)));
        store.or_else(|| self.volume_snapshot.clone().map(Source::Volume))
    }

    /// Whether another one may take its place: it is the same, or says what was left to the operator.
    pub(crate) fn may_become(&self, other: &BootstrapSpec) -> bool {
        let same = match (self.origin(), other.origin()) {
            (Some(one), Some(mut other)) => {
                if one.time.is_none() {
                    other.time = None;
                }
                one == other
            }
            (one, other) => one == other,
        };
        same && self.store == other.store && self.volume_snapshot == other.volume_snapshot
    }
}

impl FromStore {
    fn check(&self, require: &mut impl FnMut(bool, &str, &str)) {
        let FromStore { cluster, time, snapshot, volume, s3 } = self;
        let at = "spec.bootstrap.store";
        require(
            cluster.as_deref().is_none_or(ClusterName::is_well_formed),
            at,
            rules::BOOTSTRAP_STORE_CLUSTER,
        );
        require(time.as_deref().is_none_or(is_time), at, rules::BOOTSTRAP_TIME);
        require(snapshot.as_deref().is_none_or(is_name), at, rules::SNAPSHOT_NAME);
        require(snapshot.is_none() || time.is_none(), at, rules::BOOTSTRAP_ONE);
        require(volume.as_deref().is_none_or(is_volume), at, rules::BOOTSTRAP_VOLUME);
        s3.iter().for_each(|s3| s3.check("spec.bootstrap.store.s3", require));
    }

    /// For the cluster of that name, whose own store is there.
    fn recovery(&self, name: &str, own: Option<&S3Spec>) -> Recovery {
        let moment = self.time.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
        Recovery {
            cluster: self.cluster.clone().unwrap_or_else(|| name.to_owned()),
            moment: moment.and_then(|moment| u64::try_from(moment.as_millisecond()).ok()),
            snapshot: self.snapshot.clone(),
            volume: self.volume.clone(),
            s3: self.s3.as_ref().or(own).cloned(),
        }
    }
}

fn is_volume(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// `2026-12-24T08:30:00Z`, with or without a fraction.
fn is_time(text: &str) -> bool {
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
    fn times_are_in_utc_to_the_second_or_finer() {
        assert!(["2026-12-24T08:30:00Z", "2026-12-24T08:30:00.123Z"].into_iter().all(is_time));
        let wrong = [
            "",
            "now",
            "2026-12-24",
            "2026-12-24T08:30:00",
            "2026-12-24T08:30:00.Z",
            "2026-12-24T08:30:00+01:00",
        ];
        assert!(!wrong.into_iter().any(is_time));
    }

    #[test]
    fn what_was_left_to_the_operator_may_be_said_and_nothing_else_changes() {
        let from = |cluster: &str, time: Option<&str>| {
            let (cluster, time) = (cluster.to_owned(), time.map(str::to_owned));
            BootstrapSpec { point_in_time: Some(PointInTime { cluster, time }), ..Default::default() }
        };
        let (open, said) = (from("shop", None), from("shop", Some("a")));
        assert!(open.may_become(&said) && said.may_become(&said));
        assert!(!said.may_become(&open) && !open.may_become(&from("other", None)));
        let snapshot = |name: &str, time: Option<&str>| {
            let time = time.map(str::to_owned);
            let snapshot = FromSnapshot { cluster: "shop".to_owned(), name: name.to_owned(), time };
            BootstrapSpec { snapshot: Some(snapshot), ..Default::default() }
        };
        let monday = snapshot("monday", None);
        assert!(monday.may_become(&snapshot("monday", Some("a"))) && !monday.may_become(&open));
        assert!(!monday.may_become(&snapshot("tuesday", None)) && !open.may_become(&monday));
    }
}
