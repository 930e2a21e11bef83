//! A cluster's health in one line. The `status` commands and the console show the same value.

use std::fmt;

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthState {
    Healthy,
    /// The cluster accepts writes, but a node is down or unreachable, or a table needs repair.
    Degraded,
    /// The cluster accepts no writes, or none through its cluster endpoint.
    Unavailable,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Health {
    pub state: HealthState,
    pub summary: String,
}

impl fmt::Display for Health {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.state {
            HealthState::Healthy => "Healthy",
            HealthState::Degraded => "Degraded",
            HealthState::Unavailable => "Unavailable",
        };
        write!(out, "{state}: {}", self.summary)
    }
}
