//! The cluster state that the console shows: the JSON of `GET /v1/cluster`. For compatibility, fields may be
//! added but never removed.

use std::net::SocketAddr;

use crds::cluster::ClusterMode;
use node_api::{Fault, FaultKind, NodeStatus};
use serde::{Deserialize, Serialize};

use crate::health::Health;

/// The current state of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ClusterView {
    pub name: String,
    /// The name, with what tells a copy from its source.
    pub title: String,
    pub mode: ClusterMode,
    pub health: Health,
    /// The active `realism` settings, as the `realism` command prints them.
    pub realism: Option<String>,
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
    /// Whether network partitions cut the node off from a quorum of storage nodes. Set by
    /// [`ClusterView::with_derived_fields`].
    #[serde(rename = "partitioned")]
    pub is_partitioned: bool,
    /// The actions that make sense for the node in its current state. Set by [`ClusterView::with_derived_fields`].
    pub actions: Vec<&'static str>,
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
    /// Starts a fault with a duration, as the `break` command does.
    Break {
        kind: FaultKind,
        /// A node, a zone or `writer`.
        name: String,
        #[serde(rename = "for")]
        duration: String,
    },
    /// Ends every fault of one node, or of the cluster.
    Recover {
        name: Option<String>,
    },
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
    /// Ends the network partitions and the faults with a duration of one node, or of all nodes.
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

impl NodeView {
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_partitioned || self.fault.is_some_and(|fault| !fault.kind.stops_node())
    }

    /// Returns the process's incarnation, if it reports a status.
    pub(crate) fn instance_run(&self) -> Option<&str> {
        match self.status.as_ref()? {
            NodeStatus::Instance(status) => Some(&status.run),
            NodeStatus::Storage(_) | NodeStatus::Archive(_) => None,
        }
    }

    fn allows(&self, action: &str, has_partition: bool) -> bool {
        let is_down = matches!(self.state, NodeState::Dead | NodeState::Stopped);
        let is_running = !is_down && self.state != NodeState::Paused;
        match action {
            "break" => is_running || self.fault.is_some(),
            "recover" => !is_running || self.fault.is_some() || has_partition,
            "kill" => !is_down,
            "lose_disk" => !self.instance,
            _ => false,
        }
    }
}

impl ClusterView {
    /// Fills in the fields of each node that follow from the rest of the view.
    #[must_use]
    pub fn with_derived_fields(mut self) -> ClusterView {
        let storage: Vec<String> =
            self.nodes.iter().filter(|node| !node.instance).map(|node| node.name.clone()).collect();
        for node in &mut self.nodes {
            let cut_peers: Vec<&String> = (self.partitions.iter())
                .flat_map(|cut| [(&cut.from, &cut.to), (&cut.to, &cut.from)])
                .filter_map(|(end, peer)| (*end == node.name).then_some(peer))
                .collect();
            let has_partition = !cut_peers.is_empty();
            let reachable = storage.iter().filter(|name| !cut_peers.contains(name)).count();
            node.is_partitioned = has_partition && reachable <= storage.len() / 2;
            node.actions =
                self.actions.iter().copied().filter(|action| node.allows(action, has_partition)).collect();
        }
        self
    }

    /// Returns the instance that the cluster endpoint points to.
    pub fn cluster_endpoint_target(&self) -> Option<&str> {
        self.find_endpoint("cluster")?.targets.first().map(String::as_str)
    }

    pub(crate) fn find_endpoint(&self, name: &str) -> Option<&EndpointView> {
        self.endpoints.iter().find(|endpoint| endpoint.name == name)
    }

    pub fn find_node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.iter().find(|member| member.name == name)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::health::HealthState;

    pub(crate) fn ready_node(name: &str, instance: bool) -> NodeView {
        NodeView {
            name: name.into(),
            zone: "zone-1".into(),
            state: NodeState::Ready,
            status: None,
            fault: None,
            is_partitioned: false,
            actions: Vec::new(),
            instance,
            http: ([127, 0, 0, 1], 1).into(),
        }
    }

    pub(crate) fn view_of(nodes: Vec<NodeView>) -> ClusterView {
        ClusterView {
            name: "shop".into(),
            title: "shop".into(),
            mode: ClusterMode::SingleMaster,
            health: Health { state: HealthState::Healthy, summary: String::new() },
            realism: None,
            writer: None,
            endpoints: Vec::new(),
            nodes,
            partitions: Vec::new(),
            actions: vec!["break", "recover", "lose_disk", "snapshot"],
        }
    }

    #[test]
    fn only_a_node_without_a_quorum_is_partitioned() {
        let partitioned = |cuts: &[(&str, &str)]| {
            let mut view = view_of(["a", "b", "x", "y", "z"].map(|name| ready_node(name, name < "x")).into());
            let cut = |(from, to): &(&str, &str)| NetworkPartition { from: (*from).into(), to: (*to).into() };
            view.partitions = cuts.iter().map(cut).collect();
            let nodes = view.with_derived_fields().nodes.into_iter();
            nodes.filter(|node| node.is_partitioned).map(|node| node.name).collect::<String>()
        };
        assert_eq!(partitioned(&[("a", "b"), ("a", "x"), ("a", "y"), ("a", "z")]), "a");
        assert_eq!(partitioned(&[("x", "a"), ("x", "b"), ("x", "y"), ("z", "x")]), "x");
        assert_eq!(partitioned(&[("a", "x"), ("x", "a")]), "");
    }

    #[test]
    fn actions_of_a_node_depend_on_its_state() {
        let dead = NodeView { state: NodeState::Dead, ..ready_node("a", true) };
        let kept_down =
            NodeView { fault: Some(Fault { kind: FaultKind::KeepDown, until: 1 }), ..dead.clone() };
        let view = view_of(vec![ready_node("x", false), dead, kept_down]).with_derived_fields();
        let actions: Vec<_> = view.nodes.iter().map(|node| node.actions.join(" ")).collect();
        assert_eq!(actions, ["break lose_disk", "recover", "break recover"]);
    }
}
