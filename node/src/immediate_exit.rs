//! Makes SIGQUIT end a node immediately, without a graceful shutdown.
//!
//! `kubectl aurora break kill` uses this signal to crash a node. As PID 1 of a container, a process ignores every
//! signal from inside the container that has no handler, including SIGKILL.

use tokio::signal::unix::{SignalKind, signal};
use tracing::warn;

use crate::role::NodeRoleError;

/// Runs a role, and exits the process if it receives SIGQUIT meanwhile.
pub(crate) async fn exit_on_sigquit(
    role: impl Future<Output = Result<(), NodeRoleError>>,
) -> Result<(), NodeRoleError> {
    let mut quit = signal(SignalKind::quit())
        .map_err(|source| NodeRoleError::System { action: "listen for signals", source })?;
    tokio::spawn(async move {
        if quit.recv().await.is_some() {
            warn!(signal = "SIGQUIT", "exiting immediately");
            std::process::exit(128 + SignalKind::quit().as_raw_value());
        }
    });
    role.await
}
