//! The modes that appear in a cluster's spec, on a node's command line and in its status. The doc comments of
//! the enums are also descriptions in the CRD.

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Write topology of a cluster: one writer (SingleMaster) or several (MultiMaster).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
pub enum ClusterMode {
    /// One instance is the writer; the others are read replicas.
    #[default]
    SingleMaster,
    /// Every instance accepts reads and writes.
    MultiMaster,
}

impl ClusterMode {
    /// Returns the value of the node's `--mode` option.
    pub fn argument(self) -> &'static str {
        match self {
            ClusterMode::SingleMaster => "single-master",
            ClusterMode::MultiMaster => "multi-master",
        }
    }
}

/// Mutual TLS between the cluster's pods, with certificates that the operator issues and renews. Required
/// rejects unencrypted connections, Preferred accepts both kinds, and Disabled turns TLS off. A change is
/// rolled out in steps while the cluster runs. If unset, the operator fills it in: Required for a new cluster
/// that runs the operator's image, and the current mode for an existing cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
pub enum NodeTlsMode {
    /// Connections between nodes are neither encrypted nor authenticated.
    #[default]
    Disabled,
    /// Nodes accept both kinds of connection, and use TLS if the peer supports it.
    Preferred,
    /// Nodes reject connections without mutual TLS.
    Required,
}

impl NodeTlsMode {
    /// Returns the value of the node's `--peer-tls` option.
    pub fn argument(self) -> &'static str {
        match self {
            NodeTlsMode::Disabled => "disabled",
            NodeTlsMode::Preferred => "preferred",
            NodeTlsMode::Required => "required",
        }
    }
}
