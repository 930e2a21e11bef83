//! `spec.tls`: encryption of a cluster's connections.

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// TLS settings for client connections and for connections between the cluster's pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct TlsSpec {
    /// Whether clients are required to use TLS. The only value is Disabled (the default), which makes TLS
    /// optional: every instance still offers it.
    pub mode: TlsMode,
    /// Mutual TLS between the cluster's pods: Required, Preferred or Disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_nodes: Option<BetweenNodes>,
}

/// Whether clients are required to use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum TlsMode {
    /// TLS is optional for clients. (The value is not called "Off", because YAML parsers read that as the
    /// boolean false.)
    #[default]
    Disabled,
}

/// Mutual TLS between the cluster's pods, with certificates that the operator issues and renews. Required
/// rejects unencrypted connections, Preferred accepts both kinds, and Disabled turns TLS off. A change is
/// rolled out in steps while the cluster runs. If unset, the operator fills it in: Required for a new cluster
/// that runs the operator's image, and the current mode for an existing cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum BetweenNodes {
    /// Connections between nodes are neither encrypted nor authenticated.
    #[default]
    Disabled,
    /// Nodes accept both kinds of connection, and use TLS if the peer supports it.
    Preferred,
    /// Nodes reject connections without mutual TLS.
    Required,
}

impl BetweenNodes {
    /// Returns the value of the node's `--peer-tls` option.
    pub fn argument(self) -> &'static str {
        match self {
            BetweenNodes::Disabled => "disabled",
            BetweenNodes::Preferred => "preferred",
            BetweenNodes::Required => "required",
        }
    }
}
