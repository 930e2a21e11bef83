//! The times and snapshots to which the cluster can be restored. They are polled once a second while a
//! browser is connected, and sent to the browser in the server-sent event named `past`.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use serde::Serialize;

use crate::ActionError;

/// A cluster's restorable time ranges and snapshots. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct RestorePoints {
    /// When this information was collected; 0 if restores are not supported.
    pub at: u64,
    /// Whether the change log is being archived.
    #[serde(rename = "kept")]
    pub archiving: bool,
    /// The restorable time ranges, oldest first.
    pub spans: Vec<(u64, u64)>,
    /// The named snapshots, oldest first.
    pub snapshots: Vec<SnapshotInfo>,
    /// The archive's current error message, if any.
    #[serde(rename = "trouble")]
    pub last_error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SnapshotInfo {
    pub name: String,
    #[serde(rename = "made")]
    pub created_at: u64,
}

/// A callback that fetches the restore points. The callback returns `None` if the restore points are
/// temporarily unavailable.
pub type FetchRestorePoints =
    Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Option<RestorePoints>> + Send>> + Send + Sync>;

/// A callback that returns the restore point which a backtrack or a clone uses for a target time. It may block.
pub type FindRestorePoint = Arc<dyn Fn(&str) -> Result<u64, ActionError> + Send + Sync>;
