//! Chooses an instance for each connection to a reader endpoint or a custom endpoint.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::endpoint_routing::RouteTarget;

/// Lets the instances take turns, like Aurora's round-robin DNS. Open connections do not count, so that a client that
/// connects repeatedly reaches every replica, whatever connections other clients hold.
#[derive(Clone, Default)]
pub(crate) struct LoadBalancer {
    /// The sequence number of the last connection that was routed to each instance.
    last_chosen: Arc<Mutex<HashMap<String, u64>>>,
}

impl LoadBalancer {
    /// Chooses the one of `candidates` that has waited longest for its turn.
    pub(super) fn choose(&self, candidates: &[RouteTarget]) -> Option<RouteTarget> {
        let mut last_chosen = self.last_chosen.lock().unwrap_or_else(PoisonError::into_inner);
        let chosen = candidates.iter().min_by_key(|one| last_chosen.get(&one.name).copied())?;
        let sequence_number = last_chosen.values().max().map_or(0, |last| last + 1);
        last_chosen.insert(chosen.name.clone(), sequence_number);
        Some(chosen.clone())
    }
}
