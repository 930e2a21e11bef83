//! Startup configuration of a storage node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use node_core::ids::StorageId;
use node_core::quorum::ClusterMode;

use crate::certificates::Certificates;
use crate::scrub::ScrubConfig;

#[derive(Clone, Debug)]
pub struct StorageConfig {
    pub id: StorageId,
    /// The listen address. Port 0 selects a free port, which the status reports.
    pub listen: SocketAddr,
    pub zone: String,
    /// The cluster's name. Connections from other clusters are refused.
    pub cluster: String,
    /// Whether the volume is single-master or multi-master.
    pub mode: ClusterMode,
    /// `host:port` of all storage nodes, indexed by ID. This node's own entry is unused. Names are
    /// resolved for every connection.
    pub peers: Vec<String>,
    pub data_dir: PathBuf,
    pub scrub: ScrubConfig,
    /// Certificates for mutual TLS. Without them, connections are neither encrypted nor authenticated.
    pub certificates: Option<Arc<Certificates>>,
}
