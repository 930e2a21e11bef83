//! Counts the client connections of all endpoints, for auto-pause. Traffic between nodes and status requests
//! do not pass through the endpoints, so they never count.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;

/// The connections that have arrived at a cluster's endpoints, whether they wait or have reached an instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientConnections(Arc<watch::Sender<ConnectionCount>>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionCount {
    pub(crate) open: usize,
    /// When the last connection ended. `None` until the endpoints listen, which in a container is after its
    /// initialization.
    pub(crate) last_closed: Option<Instant>,
}

/// Counts as an open connection until it is dropped.
pub(super) struct ConnectionGuard(ClientConnections);

impl PartialEq for ClientConnections {
    fn eq(&self, other: &ClientConnections) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ClientConnections {}

impl ClientConnections {
    pub(crate) fn count(&self) -> ConnectionCount {
        *self.0.borrow()
    }

    /// Returns a receiver that is notified when a connection arrives while there is no other.
    pub(crate) fn watch_first_connection(&self) -> watch::Receiver<ConnectionCount> {
        self.0.subscribe()
    }

    pub(super) fn start_idle_timer(&self) {
        self.0.send_modify(|count| count.last_closed = Some(Instant::now()));
    }

    pub(super) fn register(&self) -> ConnectionGuard {
        self.0.send_if_modified(|count| {
            count.open += 1;
            count.open == 1
        });
        ConnectionGuard(self.clone())
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.0.send_if_modified(|count| {
            count.open -= 1;
            count.last_closed = count.last_closed.map(|_| Instant::now());
            false
        });
    }
}
