//! The interface between the RDS API and the system that runs the clusters: the playground or Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use jiff::Timestamp;
use node_api::blue_green::DeploymentStatus;

/// The result of a platform operation.
pub type PlatformResult<T = ()> = Result<T, PlatformError>;

/// The reason why a platform operation failed. The message is sent to the client. The AWS error code depends
/// on the action, because each action documents its own codes.
#[derive(Debug, thiserror::Error)]
pub enum PlatformError {
    #[error("cluster {0} not found")]
    ClusterNotFound(String),
    #[error("instance {0} not found")]
    InstanceNotFound(String),
    #[error("snapshot {0} not found")]
    SnapshotNotFound(String),
    #[error("the snapshot is still being created")]
    SnapshotIncomplete,
    #[error("a cluster can have at most {max} instances")]
    TooManyInstances { max: usize },
    /// The request names an unknown parameter. The message is the same as the one that Amazon RDS returns.
    #[error("Could not find parameter with name: {0}")]
    UnknownParameter(String),
    /// The target time is outside the cluster's restorable time ranges.
    #[error("{0}")]
    TimeNotRestorable(String),
    /// A value in the request is invalid, whatever the state of the cluster.
    #[error("{0}")]
    InvalidValue(String),
    /// The current state of the cluster does not allow the operation.
    #[error("{0}")]
    InvalidState(String),
    /// The platform, or the cluster's mode, does not support the operation.
    #[error("{0}")]
    Unsupported(String),
    /// The system that runs the clusters failed or rejected a request.
    #[error(transparent)]
    Backend(Box<dyn Error + Send + Sync>),
}

impl PlatformError {
    /// Wraps an error of the system that runs the clusters.
    pub fn backend(error: impl Error + Send + Sync + 'static) -> PlatformError {
        PlatformError::Backend(Box::new(error))
    }
}

/// Runs clusters on behalf of the API. Long operations continue in the background, and [`Platform::clusters`] shows
/// their progress.
///
/// Methods are called from many threads. Those that change a cluster never overlap for the same cluster, and may wait
/// for it. The others must not wait for any cluster.
pub trait Platform: Send + Sync + 'static {
    /// Returns the current state of all clusters.
    fn clusters(&self) -> Vec<DbCluster>;
    /// Returns the host and port at which this process can reach the writer, or `None` while there is no
    /// writer.
    fn writer(&self, cluster: &str) -> Option<(String, u16)>;
    /// Creates a cluster without instances.
    fn create(&self, new: NewCluster) -> PlatformResult;
    /// Stops a cluster and deletes its data. `final_snapshot` names a snapshot that
    /// [`Platform::take_final_snapshot`] has just started; the cluster is then deleted only after it succeeds.
    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> PlatformResult;
    /// Changes the setting that [`DbCluster::deletion_protection`] reports. It is called only if that is not `None`.
    fn set_deletion_protection(&self, _cluster: &str, _enabled: bool) -> PlatformResult {
        Err(PlatformError::Unsupported("this platform has no deletion protection".to_owned()))
    }
    /// Changes the backtrack window. 0 disables backtracking.
    fn set_backtrack_window(&self, _cluster: &str, _seconds: u32) -> PlatformResult {
        Err(PlatformError::Unsupported("this platform cannot change the backtrack window".to_owned()))
    }
    /// Sets how long the cluster must be idle before it pauses. `None` disables automatic pausing.
    fn set_auto_pause(&self, _cluster: &str, after: Option<Duration>) -> PlatformResult {
        match after {
            Some(_) => Err(PlatformError::Unsupported("this platform cannot pause clusters".to_owned())),
            None => Ok(()),
        }
    }
    /// Starts to resume a cluster that has paused automatically. Returns whether it is paused or still resuming.
    /// This method may overlap with any other.
    fn resume_if_paused(&self, _cluster: &str) -> PlatformResult<bool> {
        Ok(false)
    }
    /// Returns the clusters for which [`Platform::continue_operations`] has work. They may have been deleted.
    fn clusters_with_operations(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }
    /// Takes the next steps of a cluster's long operations. It is never called during an action on that cluster.
    fn continue_operations(&self, _cluster: &str) {}
    fn start(&self, cluster: &str) -> PlatformResult;
    fn stop(&self, cluster: &str) -> PlatformResult;
    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> PlatformResult;
    fn remove_instance(&self, cluster: &str, name: &str) -> PlatformResult;
    fn restart_instance(&self, cluster: &str, name: &str) -> PlatformResult;
    /// Switches the writer role over to the named instance, or to the best candidate.
    fn fail_over(&self, cluster: &str, to: Option<&str>) -> PlatformResult;
    /// Rewinds the cluster in place to another point in time. Fails with
    /// [`PlatformError::TimeNotRestorable`] if the archive does not cover that time.
    fn backtrack(&self, cluster: &str, to: Timestamp) -> PlatformResult;
    /// Applies server variables, if given, and promotion tiers by instance name. Returns the variables that
    /// take effect only after a restart.
    fn apply_parameters(
        &self,
        cluster: &str,
        parameters: Option<&ClusterParameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> PlatformResult<Vec<String>>;
    fn change_password(&self, cluster: &str, password: &str) -> PlatformResult;
    /// Sets all custom endpoints of a cluster. `changed` names the one that was created, modified or deleted.
    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, changed: &str) -> PlatformResult;
    /// Returns all custom endpoints with their cluster names, if they can also be changed outside this API.
    /// Returns `None` if only this API manages them.
    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        None
    }
    /// Checks that the server supports this variable and value.
    fn check_parameter(&self, name: &str, value: &str) -> PlatformResult;
    /// Starts a snapshot of the cluster's current state.
    fn take_snapshot(&self, cluster: &str, name: &str) -> PlatformResult;
    /// Starts a snapshot that must outlive the cluster, which has no instances.
    fn take_final_snapshot(&self, cluster: &str, name: &str) -> PlatformResult {
        self.take_snapshot(cluster, name)
    }
    fn delete_snapshot(&self, name: &str) -> PlatformResult;
    fn snapshots(&self) -> SnapshotListing;
    /// Returns the blue/green deployments.
    fn deployments(&self) -> Vec<DbDeployment> {
        Vec::new()
    }
    /// Starts to create green, and lists it at once. Also returns the names of blue's instances and of their copies.
    /// Fails with [`PlatformError::InvalidState`] if the cluster cannot be a source.
    fn create_deployment(
        &self,
        _blue: &str,
        _green: &GreenSettings,
    ) -> PlatformResult<(DbDeployment, Vec<(String, String)>)> {
        Err(deployments_unsupported())
    }
    /// Starts a switchover, and returns its [`DeploymentStatus::attempt`].
    fn switch_over(&self, _deployment: &str, _timeout: Duration) -> PlatformResult<u32> {
        Err(deployments_unsupported())
    }
    /// Once a switchover has moved the names, starts to use them in all methods, and returns the changes to blue and
    /// green. A platform that has restarted uses them from the start, and returns the same changes.
    fn rename_members(&self, _deployment: &str) -> PlatformResult<Option<[RenamedCluster; 2]>> {
        Err(deployments_unsupported())
    }
    /// Makes the two clusters independent, or deletes green. Succeeds if the deployment does not exist.
    fn delete_deployment(&self, _deployment: &str, _deletes_green: bool) -> PlatformResult {
        Err(deployments_unsupported())
    }
}

fn deployments_unsupported() -> PlatformError {
    PlatformError::Unsupported(
        "the RDS API supports blue/green deployments only in the playground, with `up --aws`".to_owned(),
    )
}

/// The observed state of a blue/green deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DbDeployment {
    pub id: String,
    /// The names of blue and green, as in [`Platform::clusters`].
    pub source: String,
    pub target: String,
    pub status: DeploymentStatus,
}

/// How green differs from blue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GreenSettings {
    pub major_version: String,
    pub parameters: BTreeMap<String, String>,
    /// Whether green lacks those server variables of blue that are not in `parameters`.
    pub replaces_parameters: bool,
}

/// A cluster's names before and after a switchover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenamedCluster {
    pub from: String,
    pub to: String,
    /// The new name of each instance, by its old one.
    pub instances: BTreeMap<String, String>,
}

/// The snapshots that Kubernetes or the playground reports to the RDS API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotListing {
    /// The state of the snapshots requested through this API. A snapshot in neither set has failed.
    RequestedOnly { complete: BTreeSet<String>, creating: BTreeSet<String> },
    /// All snapshots, on a platform where they can also be created and deleted outside this API.
    All(Vec<DbSnapshot>),
    /// The snapshots cannot be listed right now. The API keeps its snapshot metadata, but no snapshot can be
    /// used.
    Unknown,
}

/// A snapshot that is complete or being created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DbSnapshot {
    /// The snapshot's name. It starts with [`AUTOMATED_SNAPSHOT_PREFIX`] for a scheduled snapshot.
    pub name: String,
    pub cluster: String,
    pub created_at: Timestamp,
    pub complete: bool,
}

/// Name prefix of scheduled snapshots.
pub const AUTOMATED_SNAPSHOT_PREFIX: &str = "rds:";

/// The server variables of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterParameters {
    pub values: BTreeMap<String, String>,
    /// Variables whose new values take effect only when an instance restarts.
    pub pending_reboot: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCluster {
    pub name: String,
    pub multi_master: bool,
    pub user: String,
    pub password: Option<String>,
    pub database: Option<String>,
    pub parameters: BTreeMap<String, String>,
    pub port: Option<u16>,
    /// Backtrack window in seconds.
    pub backtrack_window: u32,
    /// The requested deletion protection, for a platform that has such a setting.
    pub deletion_protection: Option<bool>,
    /// How long the cluster must be idle before it pauses, or `None` if it never pauses.
    pub auto_pause: Option<Duration>,
    /// The source of the initial data. The cluster also inherits the source's password.
    pub from: Option<RestoreSource>,
}

/// Formats a backtrack window for a manifest: in minutes up to 999, otherwise in hours.
pub fn backtrack_window_spec(seconds: u32) -> Option<String> {
    match seconds.div_ceil(60) {
        0 => None,
        minutes @ 1..1_000 => Some(format!("{minutes}m")),
        minutes => Some(format!("{}h", minutes.div_ceil(60))),
    }
}

/// The source of a new cluster's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreSource {
    DbSnapshot(String),
    /// The current state of the named cluster.
    LatestState(String),
    /// The state of the named cluster at a point in time.
    PointInTime(String, Timestamp),
}

/// The observed state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DbCluster {
    pub name: String,
    pub state: ResourceState,
    pub multi_master: bool,
    /// The major version, unless it is the default one.
    pub engine_version: Option<String>,
    pub user: String,
    /// The port shared by all endpoints.
    pub port: u16,
    /// Host of the cluster endpoint. Multi-master clusters have neither a cluster endpoint nor a reader
    /// endpoint. In all host fields, an empty string means the host that the client used to reach this API.
    pub endpoint: Option<String>,
    pub reader: Option<String>,
    /// Hosts of the custom endpoints, by endpoint name.
    pub custom_endpoints: BTreeMap<String, String>,
    pub instances: Vec<DbInstance>,
    /// The earliest and latest restorable times, if backtracking is enabled.
    pub restorable_range: Option<(Timestamp, Timestamp)>,
    /// Whether the most recent backtrack failed.
    pub backtrack_failed: bool,
    /// The platform's own deletion protection, or `None` if it has no such setting.
    pub deletion_protection: Option<bool>,
    pub pause: PauseState,
}

/// The stages of auto-pause, in order. As on AWS, a paused cluster and its instances stay
/// [`ResourceState::Available`], and the writer keeps its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseState {
    Running,
    Pausing,
    Paused,
    Resuming,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DbInstance {
    pub name: String,
    pub state: ResourceState,
    pub writer: bool,
    pub host: String,
    pub port: u16,
    /// Zero-based index of the availability zone.
    pub zone: u8,
    pub tier: u8,
    /// An ID of the instance's process, which changes each time the instance starts.
    pub incarnation: u64,
}

/// The state of a cluster or an instance, as the RDS API names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceState {
    Creating,
    Available,
    Rebooting,
    Backtracking,
    Starting,
    Stopping,
    Stopped,
    Deleting,
    Failed,
}

impl ResourceState {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ResourceState::Creating => "creating",
            ResourceState::Available => "available",
            ResourceState::Rebooting => "rebooting",
            ResourceState::Backtracking => "backtracking",
            ResourceState::Starting => "starting",
            ResourceState::Stopping => "stopping",
            ResourceState::Stopped => "stopped",
            ResourceState::Deleting => "deleting",
            ResourceState::Failed => "failed",
        }
    }
}

/// An endpoint that routes to a subset of the instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomEndpoint {
    pub name: String,
    /// Whether the writer is excluded.
    pub only_readers: bool,
    /// The instances to route to or, if `except` is set, the instances to exclude.
    pub instances: Vec<String>,
    pub except: bool,
}
