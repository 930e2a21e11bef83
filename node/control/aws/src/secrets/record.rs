//! A stored secret and its versions.
//!
//! A staging label is attached to at most one version. If a secret has versions, one of them is `AWSCURRENT`.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::random;

pub(super) const CURRENT: &str = "AWSCURRENT";
const PREVIOUS: &str = "AWSPREVIOUS";
/// AWS appends a hyphen and six random characters to the name in a secret's ARN.
const ARN_SUFFIX_LENGTH: usize = 6;
/// Limits for the versions of one secret that have no label. On Kubernetes, all secrets share 1 MiB.
const UNLABELED_VERSIONS_MAX: usize = 100;
const UNLABELED_BYTES_MAX: usize = 128 << 10;

/// A Secrets Manager secret. Its tags are stored with the tags of other resources.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredSecret {
    /// The random suffix of the secret's ARN.
    pub(super) suffix: String,
    pub(super) created: Timestamp,
    /// When an action last changed the secret.
    pub(super) updated: Option<Timestamp>,
    pub(super) description: String,
    #[serde(flatten)]
    pub(super) versions: SecretVersions,
    /// For a secret scheduled for deletion: the time until which it can be restored.
    #[serde(rename = "goes")]
    pub(crate) deletion_time: Option<Timestamp>,
    /// The cluster whose managed password this secret holds.
    pub(crate) cluster: Option<String>,
    pub(super) kms_key_id: Option<String>,
    /// The request field `Type`, which names the partner that holds an external secret.
    pub(super) partner_type: Option<String>,
    pub(super) policy: Option<String>,
    pub(super) rotation: Option<RotationSettings>,
    pub(super) rotated: Option<Timestamp>,
    pub(super) replication: Option<Replication>,
}

impl StoredSecret {
    pub(super) fn new(now: Timestamp) -> StoredSecret {
        StoredSecret {
            suffix: random::alphanumeric(ARN_SUFFIX_LENGTH),
            created: now,
            ..StoredSecret::default()
        }
    }

    /// Returns whether the secret is active or can still be restored.
    pub(super) fn exists_at(&self, now: Timestamp) -> bool {
        self.deletion_time.is_none_or(|at| now < at)
    }

    pub(super) fn last_changed(&self) -> Timestamp {
        let versions = self.versions.iter().map(|version| version.created);
        versions.chain(self.updated).fold(self.created, Ord::max)
    }
}

/// The settings of `RotateSecret`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RotationSettings {
    pub(super) is_enabled: bool,
    pub(super) lambda_arn: Option<String>,
    pub(super) rules: Option<RotationRules>,
    pub(super) external_role_arn: Option<String>,
    pub(super) external_metadata: Option<Vec<(String, String)>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RotationRules {
    pub(super) days: Option<u32>,
    pub(super) schedule: Option<String>,
    pub(super) duration: Option<String>,
}

/// The regions to which a secret is replicated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Replication {
    pub(super) primary_region: String,
    /// The KMS key of each replica, by region.
    pub(super) replicas: BTreeMap<String, String>,
}

/// A string or a binary value. The default has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SecretValue {
    pub(super) text: Option<String>,
    /// Base64-encoded bytes.
    pub(super) binary: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SecretVersion {
    pub(super) id: String,
    pub(super) created: Timestamp,
    pub(super) stages: BTreeSet<String>,
    pub(super) value: SecretValue,
}

/// The versions of a secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "StoredVersions", into = "StoredVersions")]
pub(super) struct SecretVersions(Vec<SecretVersion>);

impl SecretVersions {
    pub(super) fn iter(&self) -> impl Iterator<Item = &SecretVersion> {
        self.0.iter()
    }

    pub(super) fn with_id(&self, id: &str) -> Option<&SecretVersion> {
        self.iter().find(|version| version.id == id)
    }

    pub(super) fn with_stage(&self, stage: &str) -> Option<&SecretVersion> {
        self.iter().find(|version| version.stages.contains(stage))
    }

    /// Adds a version and moves the labels to it. The first version is always `AWSCURRENT`.
    pub(super) fn add(&mut self, id: String, value: SecretValue, stages: &[&str], now: Timestamp) {
        let becomes_current = self.0.is_empty() || stages.contains(&CURRENT);
        self.0.push(SecretVersion { id: id.clone(), created: now, stages: BTreeSet::new(), value });
        if becomes_current {
            self.move_stage(CURRENT, Some(&id));
        }
        for stage in stages {
            self.move_stage(stage, Some(&id));
        }
        self.remove_oldest_unlabeled();
    }

    /// Detaches a label, and attaches it to the version `to`. The version that loses `AWSCURRENT` becomes
    /// `AWSPREVIOUS`.
    pub(super) fn move_stage(&mut self, stage: &str, to: Option<&str>) {
        let from = self.with_stage(stage).map(|version| version.id.clone());
        if from.as_deref() == to {
            return;
        }
        for version in &mut self.0 {
            if Some(version.id.as_str()) == to {
                version.stages.insert(stage.to_owned());
            } else {
                version.stages.remove(stage);
            }
        }
        if stage == CURRENT && from.is_some() {
            self.move_stage(PREVIOUS, from.as_deref());
        }
    }

    fn remove_oldest_unlabeled(&mut self) {
        self.0.sort_by_key(|version| version.created);
        self.0.reverse();
        let (mut count, mut bytes) = (0, 0);
        self.0.retain(|SecretVersion { stages, value, .. }| {
            if !stages.is_empty() {
                return true;
            }
            count += 1;
            bytes += value.text.iter().chain(&value.binary).map(String::len).sum::<usize>();
            count <= UNLABELED_VERSIONS_MAX && bytes <= UNLABELED_BYTES_MAX
        });
        self.0.reverse();
    }
}

/// The stored form of [`SecretVersions`]. Releases without versions read and write only the first four fields,
/// which hold the current version. A secret without versions has neither `text` nor `binary`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredVersions {
    version: String,
    changed: Timestamp,
    text: Option<String>,
    binary: Option<String>,
    /// The labels of the current version, apart from `AWSCURRENT`.
    other_stages: BTreeSet<String>,
    other_versions: Vec<SecretVersion>,
}

impl From<StoredVersions> for SecretVersions {
    fn from(stored: StoredVersions) -> SecretVersions {
        let StoredVersions { version, changed, text, binary, mut other_stages, mut other_versions } = stored;
        if text.is_some() || binary.is_some() {
            other_stages.insert(CURRENT.to_owned());
            let value = SecretValue { text, binary };
            other_versions.push(SecretVersion { id: version, created: changed, stages: other_stages, value });
        }
        SecretVersions(other_versions)
    }
}

impl From<SecretVersions> for StoredVersions {
    fn from(SecretVersions(mut other_versions): SecretVersions) -> StoredVersions {
        let Some(position) = other_versions.iter().position(|version| version.stages.contains(CURRENT))
        else {
            return StoredVersions { other_versions, ..StoredVersions::default() };
        };
        let SecretVersion { id, created, mut stages, value } = other_versions.remove(position);
        stages.remove(CURRENT);
        let SecretValue { text, binary } = value;
        StoredVersions { version: id, changed: created, text, binary, other_stages: stages, other_versions }
    }
}
