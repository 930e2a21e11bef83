//! `spec.tls`: encryption of a cluster's connections.

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use node_api::NodeTlsMode;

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
    pub between_nodes: Option<NodeTlsMode>,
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
