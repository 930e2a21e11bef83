//! Optional simulation of Aurora's delays: failover time, replica lag, and a stale cluster endpoint. They are
//! server variables, all zero by default, so that a manifest, a command or SQL can set them.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use node_sql_catalog::context::ReaderKind;
use node_sql_catalog::variables::GlobalVariables;

use crate::server::integer_variable;

/// The current values of the simulated delays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SimulatedDelays {
    /// How long endpoints wait before routing to a new writer.
    pub(crate) stale_endpoint: Duration,
    pub(crate) replica_lag: Duration,
    /// Minimum and maximum time without a writer during a failover.
    pub(crate) failover: (Duration, Duration),
    /// Whether a replica may collect the feed for a few milliseconds, because its readers wait for the commits anyway.
    batches_feed: bool,
}

impl SimulatedDelays {
    pub(crate) fn from_variables(variables: &GlobalVariables) -> SimulatedDelays {
        let seconds = |name| Duration::from_secs(integer_variable(variables, name, 0));
        SimulatedDelays {
            stale_endpoint: seconds("borealis_stale_endpoint_seconds"),
            replica_lag: Duration::from_millis(integer_variable(
                variables,
                "borealis_replica_lag_milliseconds",
                0,
            )),
            failover: (seconds("borealis_min_failover_seconds"), seconds("borealis_max_failover_seconds")),
            batches_feed: ReaderKind::from_variables(variables) != ReaderKind::Live,
        }
    }

    pub(crate) fn with_min_lag(self, lag: Duration) -> SimulatedDelays {
        SimulatedDelays { replica_lag: self.replica_lag.max(lag), ..self }
    }
}

/// The simulated delays, in milliseconds, shared with the thread that communicates with the storage nodes.
#[derive(Debug, Default)]
pub(crate) struct SharedSimulatedDelays {
    lag: AtomicU64,
    failover: [AtomicU64; 2],
    batches_feed: AtomicBool,
}

impl SharedSimulatedDelays {
    pub(crate) fn set(&self, realism: &SimulatedDelays) {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.lag.store(milliseconds(realism.replica_lag), Ordering::Relaxed);
        self.batches_feed.store(realism.batches_feed, Ordering::Relaxed);
        let (min, max) = realism.failover;
        for (slot, time) in self.failover.iter().zip([min, max.max(min)]) {
            slot.store(milliseconds(time), Ordering::Relaxed);
        }
    }
    pub(crate) fn batches_feed(&self) -> bool {
        self.batches_feed.load(Ordering::Relaxed)
    }
    pub(crate) fn lag(&self) -> Duration {
        Duration::from_millis(self.lag.load(Ordering::Relaxed))
    }
    pub(crate) fn failover(&self) -> (u64, u64) {
        let [min, max] = &self.failover;
        (min.load(Ordering::Relaxed), max.load(Ordering::Relaxed))
    }
}
