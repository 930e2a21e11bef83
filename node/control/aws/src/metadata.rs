//! Metadata that only the RDS API knows: groups, tags, events, and the attributes that clients have set on
//! clusters and instances. It is written in full to a [`MetadataStore`], such as a file, after each change.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::ec2::SecurityGroup;
use crate::ec2::rules::Rule;
use crate::events::RdsEvent;
use crate::query_fields::RequestFields;

/// Number of events kept. Aurora keeps events for 14 days.
const EVENTS_MAX: usize = 5_000;

/// The serialized metadata, by section name.
pub type MetadataSections = Map<String, Value>;
/// Name of the metadata section that holds user names and passwords, and must be kept confidential.
pub const SECRETS_SECTION: &str = "secrets";
/// Name of the metadata section that holds the list of RDS events, newest last. The list grows over time.
pub const EVENTS_SECTION: &str = "events";

/// A part of the metadata that may have its own size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoragePart {
    /// The section [`SECRETS_SECTION`].
    Secrets,
    /// All other sections.
    Resources,
}

/// Persistent storage for the API's metadata.
pub trait MetadataStore: Send + Sync + 'static {
    /// Loads the metadata. The result is empty if nothing has been saved yet.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be read or is corrupt.
    fn load(&self) -> io::Result<MetadataSections>;
    /// Replaces the stored metadata.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be written. Each [`StoragePart`] then has its old or its new content.
    fn save(&self, all: MetadataSections) -> io::Result<()>;
    /// Returns by how many bytes a part of the stored metadata can still grow.
    fn free_bytes(&self, _part: StoragePart) -> usize {
        usize::MAX
    }
}

/// Stores the metadata in a file that only its owner can read.
pub struct FileMetadataStore(pub PathBuf);

impl MetadataStore for FileMetadataStore {
    fn load(&self) -> io::Result<MetadataSections> {
        match fs::read(&self.0) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::from),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(MetadataSections::new()),
            Err(error) => Err(error),
        }
    }

    fn save(&self, all: MetadataSections) -> io::Result<()> {
        node_atomic_file::write_private(&self.0, serde_json::to_vec(&all)?)
    }
}

/// Tag values by key.
pub(crate) type Tags = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ApiMetadata {
    pub(crate) clusters: BTreeMap<String, ResourceMetadata>,
    pub(crate) instances: BTreeMap<String, ResourceMetadata>,
    /// Cluster parameter groups.
    pub(crate) parameter_groups: BTreeMap<String, ParameterGroup>,
    pub(crate) db_parameter_groups: BTreeMap<String, ParameterGroup>,
    /// EC2 security groups by ID.
    pub(crate) security_groups: BTreeMap<String, SecurityGroup>,
    /// The rules of all security groups, by rule ID.
    pub(crate) security_group_rules: BTreeMap<String, Rule>,
    pub(crate) subnet_groups: BTreeMap<String, SubnetGroup>,
    pub(crate) endpoints: BTreeMap<String, CustomEndpointRecord>,
    pub(crate) snapshots: BTreeMap<String, SnapshotRecord>,
    /// Backtracks by cluster name, newest last.
    pub(crate) backtracks: BTreeMap<String, Vec<BacktrackRecord>>,
    pub(crate) secrets: BTreeMap<String, crate::secrets::StoredSecret>,
    /// Blue/green deployments by ID.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) deployments: BTreeMap<String, crate::deployments::StoredDeployment>,
    /// Tags by resource type and name, as in an ARN: `cluster:shop`.
    pub(crate) tags: BTreeMap<String, Tags>,
    pub(crate) events: VecDeque<RdsEvent>,
}

/// The creation time of a cluster or instance and the attributes that clients have set on it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ResourceMetadata {
    pub(crate) created: Timestamp,
    #[serde(rename = "said")]
    pub(crate) attributes: RequestFields,
    /// For an instance: whether changed cluster parameters are waiting for its restart.
    #[serde(default)]
    #[serde(rename = "waits_for_reboot")]
    pub(crate) pending_reboot: bool,
    /// For a cluster: the server variables that this API applied last. Earlier releases did not store them, and
    /// applied exactly the cluster parameter group.
    #[serde(default)]
    pub(crate) applied_variables: Option<BTreeMap<String, String>>,
    /// The name from which the resource ID is derived, if a switchover has renamed the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) original_name: Option<String>,
}

impl Default for ResourceMetadata {
    /// Returns metadata for a cluster or instance that was created outside this API. The current time is used
    /// as its creation time.
    fn default() -> ResourceMetadata {
        ResourceMetadata {
            created: Timestamp::now(),
            attributes: RequestFields::default(),
            pending_reboot: false,
            applied_variables: None,
            original_name: None,
        }
    }
}

impl ResourceMetadata {
    /// Returns an ID that is unique even among resources that have had the same name.
    pub(crate) fn resource_id(&self, prefix: &str, name: &str) -> String {
        let mut digest = DefaultHasher::new();
        (self.original_name.as_deref().unwrap_or(name), self.created.as_millisecond()).hash(&mut digest);
        let first = digest.finish();
        first.hash(&mut digest);
        format!("{prefix}-{first:016X}{:010X}", digest.finish() >> 24)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ParameterGroup {
    pub(crate) family: String,
    pub(crate) description: String,
    pub(crate) parameters: BTreeMap<String, GroupParameter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupParameter {
    pub(crate) value: String,
    /// The apply method: `immediate` or `pending-reboot`.
    pub(crate) method: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SubnetGroup {
    pub(crate) description: String,
    pub(crate) subnets: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CustomEndpointRecord {
    pub(crate) cluster: String,
    /// The endpoint type: `ANY` or `READER`.
    pub(crate) kind: String,
    pub(crate) members: Vec<String>,
    /// The endpoint routes to all instances except these.
    pub(crate) excluded: Vec<String>,
    /// Whether all instances in the endpoint's explicit member list have been deleted. The endpoint then
    /// routes to no instance, although an empty list normally means all instances.
    #[serde(default)]
    #[serde(rename = "to_nobody")]
    pub(crate) has_no_members: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotRecord {
    pub(crate) cluster: String,
    pub(crate) created: Timestamp,
    /// The source cluster's metadata at the time of the snapshot.
    #[serde(rename = "of")]
    pub(crate) cluster_metadata: ResourceMetadata,
    pub(crate) user: String,
}

/// A backtrack request and its status.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BacktrackRecord {
    pub(crate) id: String,
    pub(crate) to: Timestamp,
    #[serde(rename = "asked")]
    pub(crate) requested_at: Timestamp,
    #[serde(rename = "way")]
    pub(crate) status: BacktrackStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum BacktrackStatus {
    Applying,
    Completed,
    Failed,
}

impl BacktrackStatus {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            BacktrackStatus::Applying => "applying",
            BacktrackStatus::Completed => "completed",
            BacktrackStatus::Failed => "failed",
        }
    }
}

impl ApiMetadata {
    pub(crate) fn load(metadata_store: &dyn MetadataStore) -> io::Result<ApiMetadata> {
        serde_json::from_value(Value::Object(metadata_store.load()?)).map_err(io::Error::from)
    }

    pub(crate) fn save(&self, metadata_store: &dyn MetadataStore) -> io::Result<()> {
        match serde_json::to_value(self)? {
            Value::Object(all) => metadata_store.save(all),
            _ => unreachable!("a struct serializes to a JSON object"),
        }
    }

    pub(crate) fn add_events(&mut self, events: Vec<RdsEvent>) {
        self.events.extend(events);
        let surplus = self.events.len().saturating_sub(EVENTS_MAX);
        self.events.drain(..surplus);
    }
}
