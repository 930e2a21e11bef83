//! Chooses an instance for each connection to a reader endpoint or a custom endpoint.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::endpoint_routing::RouteTarget;

/// Chooses the instance with the fewest open connections. Instances with equal counts take turns, so that a client
/// that connects repeatedly reaches every replica, as it does on Aurora.
#[derive(Clone, Default)]
pub(crate) struct LoadBalancer(Arc<Mutex<HashMap<String, InstanceLoad>>>);

/// The order of the fields is the order in which they are compared.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct InstanceLoad {
    open_connections: usize,
    /// The sequence number of the last connection that was routed to the instance.
    last_chosen: u64,
}

impl LoadBalancer {
    /// Chooses one of `candidates`, and counts a connection to it until [`LoadBalancer::release`] is called.
    pub(super) fn acquire(&self, candidates: &[RouteTarget]) -> Option<RouteTarget> {
        let mut loads = self.loads();
        let chosen = candidates.iter().min_by_key(|one| loads.get(&one.name).copied().unwrap_or_default())?;
        let sequence_number = loads.values().map(|load| load.last_chosen).max().unwrap_or(0) + 1;
        let load = loads.entry(chosen.name.clone()).or_default();
        load.open_connections += 1;
        load.last_chosen = sequence_number;
        Some(chosen.clone())
    }

    pub(super) fn release(&self, target: &RouteTarget) {
        if let Some(load) = self.loads().get_mut(&target.name) {
            load.open_connections = load.open_connections.saturating_sub(1);
        }
    }

    fn loads(&self) -> MutexGuard<'_, HashMap<String, InstanceLoad>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
