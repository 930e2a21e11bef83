//! The cluster state that the console shows: the JSON of `GET /v1/cluster`. For compatibility, fields may be
//! added but never removed.

use std::net::SocketAddr;

use crds::cluster::ClusterMode;
use node_api::{Fault, NodeStatus};
use serde::{Deserialize, Serialize};

/// The current state of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ClusterView {
    pub name: String,
    pub mode: ClusterMode,
    /// The writer, in single-master mode. The cluster endpoint may not point to it yet.
    pub writer: Option<String>,
    pub endpoints: Vec<EndpointView>,
    #[serde(rename = "members")]
    pub nodes: Vec<NodeView>,
    /// The active network partitions.
    #[serde(rename = "cuts")]
    pub partitions: Vec<NetworkPartition>,
    /// Names of the supported actions; empty if the console is read-only.
    pub actions: Vec<&'static str>,
}

/// An address that applications connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EndpointView {
    /// `cluster`, `reader`, or the name of an instance.
    pub name: String,
    pub host: String,
    pub port: u16,
    /// The instances to which new connections are routed.
    #[serde(rename = "leads_to")]
    pub targets: Vec<String>,
}

/// An instance or a storage node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeView {
    pub name: String,
    pub zone: String,
    pub state: NodeState,
    /// The status that the node last reported; `None` while it is unreachable.
    pub status: Option<NodeStatus>,
    /// The simulated fault that `break` has started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// True for an instance, false for a storage node.
    pub instance: bool,
    /// Address of the node's HTTP API.
    #[serde(skip)]
    pub http: SocketAddr,
}

/// The state of a node's process, as observed from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// The node is running but has not become ready since it started.
    Starting,
    /// The node is ready to serve.
    Ready,
    /// The node is running but reports that it is not ready.
    Unready,
    /// The process is frozen, and its connections stay open.
    Paused,
    /// The process was shut down gracefully.
    Stopped,
    /// The process was killed or crashed.
    Dead,
}

/// A one-way network partition: messages from `from` do not reach `to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NetworkPartition {
    pub from: String,
    pub to: String,
}

/// An action on the cluster: the body of `POST /v1/actions`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub enum ConsoleAction {
    /// Kills a process. It stays down until it is started again.
    Kill {
        name: String,
    },
    /// Shuts a process down gracefully.
    Stop {
        name: String,
    },
    Start {
        name: String,
    },
    /// Freezes a process, which simulates a hung host.
    Pause {
        name: String,
    },
    Resume {
        name: String,
    },
    /// Partitions a node from all other nodes, in both directions.
    #[serde(rename = "cut")]
    Partition {
        name: String,
    },
    /// Heals the network partitions of one node, or of all nodes.
    Heal {
        name: Option<String>,
    },
    /// Erases a storage node's disk and restarts the node with an empty one.
    LoseDisk {
        name: String,
    },
    /// Switches over to the named replica, or to the best candidate.
    FailOver {
        to: Option<String>,
    },
    /// Takes a snapshot of the cluster.
    Snapshot {
        name: Option<String>,
    },
    /// Restores the cluster in place from a snapshot.
    Restore {
        name: String,
    },
    /// Backtracks the cluster in place to a point in time.
    Backtrack {
        to: String,
    },
    /// Starts a clone from the current data, a point in time or a snapshot.
    Clone {
        at: Option<String>,
        snapshot: Option<String>,
    },
    /// Sets the backtrack window, such as `24h`.
    #[serde(rename = "keep_moments")]
    SetBacktrackWindow {
        window: String,
    },
    /// Configures the simulation of Aurora's behavior: `aurora`, `off`, or `field=value` pairs of
    /// `spec.realism`.
    Realism {
        to: String,
    },
}

impl ClusterView {
    /// Returns the instance that the cluster endpoint points to.
    pub fn cluster_endpoint_target(&self) -> Option<&str> {
        let cluster = self.endpoints.iter().find(|endpoint| endpoint.name == "cluster")?;
        cluster.targets.first().map(String::as_str)
    }

    pub fn find_node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.iter().find(|member| member.name == name)
    }
}
