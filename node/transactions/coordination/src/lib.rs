//! How sessions take turns: the metadata locks of one instance, and the named locks and table locks that hold across
//! the instances of a cluster.
//!
//! The crate performs no I/O of its own. It sees its process through [`ClusterHost`] and a session through
//! [`LockingSession`], so the server and the simulation run the same code.
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

pub mod cluster_locks;
pub mod lock_listing;
pub mod table_locks;

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use node_core::liveness::InstanceHealth;
use node_locks::Mutex;
use node_sql_types::error::SqlResult;

use crate::cluster_locks::{ClusterLocks, SessionClusterLocks};
use crate::table_locks::{LockWaitLimits, MetadataLockManager};

/// What an instance's process knows about its cluster. All methods may be called from any thread.
pub trait ClusterHost: Send + Sync + 'static {
    /// Returns this instance's name (`@@aurora_server_id`).
    fn server_id(&self) -> String;
    /// Returns a number that uniquely identifies the current period (term) in which this instance is a
    /// writer.
    fn writer_term(&self) -> u64;
    /// Returns the health of the named instance in this writer term. It is `Gone` once the term has ended.
    fn writer_health(&self, server_id: &str, writer_term: u64) -> InstanceHealth;
    /// Returns whether every instance in the cluster can read this catalog format version
    /// ([`node_tables::format_versions`]).
    /// While that is unknown, it waits, and finally fails with error 1030.
    fn all_instances_support_format(&self, format_version: u8) -> SqlResult<bool>;
    /// Kills a query or a connection. Returns false if the connection does not exist.
    fn kill(&self, id: u64, connection: bool) -> bool;
}

/// The state through which the sessions of an instance coordinate.
pub struct CoordinationState {
    pub host: Arc<dyn ClusterHost>,
    pub table_locks: MetadataLockManager,
    /// The locks that hold across instances. Set at startup, and only in multi-master mode.
    pub cluster_locks: OnceLock<Arc<ClusterLocks>>,
    /// The table ID and [`node_tables::catalog_rows::PendingDdl::change_id`] of each pending row whose session is
    /// still working on the change.
    pub running_schema_changes: Mutex<HashSet<(u32, u64)>>,
}

impl CoordinationState {
    pub fn new(host: Arc<dyn ClusterHost>) -> Self {
        Self {
            host,
            table_locks: MetadataLockManager::default(),
            cluster_locks: OnceLock::new(),
            running_schema_changes: Mutex::default(),
        }
    }
}

/// A session that requests locks.
pub trait LockingSession {
    /// Returns the state of the session's instance.
    fn coordination(&self) -> &CoordinationState;
    /// Returns the limits for a wait that starts now and lasts at most `lock_wait_timeout`.
    fn wait_limits(&self) -> LockWaitLimits;
    /// Returns the locks that the session holds across instances.
    fn cluster_locks(&self) -> Arc<SessionClusterLocks>;
}
