//! What runs the clusters: a playground, say.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// What came of an order; if nothing, a sentence that says why.
pub type Done = Result<(), String>;

/// Why a cluster cannot go by something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// It is in no state for it.
    Now(String),
    /// No server would.
    Ever(String),
}

impl From<String> for Refused {
    fn from(why: String) -> Refused {
        Refused::Now(why)
    }
}

/// Runs clusters. Everything here answers soon: what takes longer goes on by itself, and shows in [`Platform::clusters`].
pub trait Platform: Send + Sync + 'static {
    /// All clusters as they are now.
    fn clusters(&self) -> Vec<Cluster>;
    /// Where this process reaches the instance that writes: a host and a port. None while there is no such instance.
    fn writer(&self, cluster: &str) -> Option<(String, u16)>;
    /// Begins a cluster without instances.
    fn create(&self, new: NewCluster) -> Done;
    /// Ends a cluster and removes its data. `final_snapshot` has just been ordered: unless it succeeds, the cluster must stay.
    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> Done;
    fn start(&self, cluster: &str) -> Done;
    fn stop(&self, cluster: &str) -> Done;
    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> Done;
    fn remove_instance(&self, cluster: &str, name: &str) -> Done;
    fn restart_instance(&self, cluster: &str, name: &str) -> Done;
    /// The writer hands over, to this instance or to the best one.
    fn fail_over(&self, cluster: &str, to: Option<&str>) -> Done;
    /// Takes the cluster to another moment, in place.
    fn backtrack(&self, cluster: &str, to: Timestamp) -> Done;
    /// Server variables, where they change, and promotion tiers by the instances' names. Which variables wait for a restart.
    fn go_by(
        &self,
        cluster: &str,
        parameters: Option<&Parameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> Result<Vec<String>, Refused>;
    fn change_password(&self, cluster: &str, password: &str) -> Done;
    /// All custom endpoints of a cluster, after this one has changed or is gone.
    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, changed: &str) -> Done;
    /// All that there are, with their clusters, where others change them as well. `None`: only this API knows them.
    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        None
    }
    /// Whether a server can have this variable.
    fn check_parameter(&self, name: &str, value: &str) -> Done;
    /// Keeps what the cluster has now.
    fn take_snapshot(&self, cluster: &str, name: &str) -> Done;
    fn delete_snapshot(&self, name: &str) -> Done;
    fn snapshots(&self) -> Snapshots;
}

/// What is known of the snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Snapshots {
    /// The state of those that this API has ordered. One that is in neither set has failed.
    Ordered { complete: BTreeSet<String>, creating: BTreeSet<String> },
    /// All that there are: others make and remove them as well.
    All(Vec<Snapshot>),
    /// Whoever knows does not answer: none is forgotten, and none can be used.
    Unknown,
}

/// A snapshot that there is, or will be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Begins with [`AUTOMATED`] where a schedule has made it.
    pub name: String,
    pub cluster: String,
    pub taken: Timestamp,
    pub complete: bool,
}

/// What the names of snapshots begin with that nobody has ordered.
pub const AUTOMATED: &str = "rds:";

/// The server variables of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
    pub values: BTreeMap<String, String>,
    /// A running server keeps these as they are until it starts again.
    pub at_restart: BTreeSet<String>,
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
    /// How far it can go back, in seconds.
    pub backtrack_window: u32,
    /// It begins with what is in there, and with the password of its cluster.
    pub from: Option<Origin>,
}

impl NewCluster {
    /// How far it can go back, as manifests say it: minutes go as far as 999.
    pub fn window(&self) -> Option<String> {
        match self.backtrack_window.div_ceil(60) {
            0 => None,
            minutes @ 1..1_000 => Some(format!("{minutes}m")),
            minutes => Some(format!("{}h", minutes.div_ceil(60))),
        }
    }
}

/// Where a new cluster has its rows from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    Snapshot(String),
    /// What that cluster has now.
    Cluster(String),
    /// What it had then.
    Moment(String, Timestamp),
}

/// A cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub name: String,
    pub state: State,
    pub multi_master: bool,
    pub user: String,
    /// Of all endpoints.
    pub port: u16,
    /// Names or addresses of the cluster endpoint and the reader endpoint; none in multi-master mode. Here and below an empty one
    /// stands for the host where the client has found this API.
    pub endpoint: Option<String>,
    pub reader: Option<String>,
    /// The same of custom endpoints, by their names.
    pub customs: BTreeMap<String, String>,
    pub instances: Vec<Instance>,
    /// The first and the last moment to which it can go back, if it can.
    pub restorable: Option<(Timestamp, Timestamp)>,
    /// The last time it did not get there.
    pub backtrack_failed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub name: String,
    pub state: State,
    pub writer: bool,
    pub host: String,
    pub port: u16,
    /// From 0.
    pub zone: u8,
    pub tier: u8,
    /// Another one after each start.
    pub run: u64,
}

/// What a cluster or an instance is doing, in the words of the RDS API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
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

impl State {
    pub(crate) fn word(self) -> &'static str {
        match self {
            State::Creating => "creating",
            State::Available => "available",
            State::Rebooting => "rebooting",
            State::Backtracking => "backtracking",
            State::Starting => "starting",
            State::Stopping => "stopping",
            State::Stopped => "stopped",
            State::Deleting => "deleting",
            State::Failed => "failed",
        }
    }
}

/// An endpoint that leads to some instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomEndpoint {
    pub name: String,
    /// It never leads to the writer.
    pub only_readers: bool,
    /// The instances that it leads to, or with `except` all but those.
    pub instances: Vec<String>,
    pub except: bool,
}
