//! Fault rules, which aim a fault at a statement or a commit (`docs/rfcs/0023-fault-rules.md`): the rules in force
//! and their effects on users. Also the trace through which a test follows and controls an application.
//!
//! The clauses of a single rule are in [`node_sql_types::faults`].
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

pub mod rules;
pub mod trace;
pub mod tracer;
pub mod user_errors;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_locks::Mutex;

use crate::rules::FaultRuleSet;
use crate::tracer::Tracer;
use crate::user_errors::UserErrorStats;

/// The state of fault injection that an instance's sessions share.
#[derive(Default)]
pub struct InstanceFaults {
    /// The rules, with the catalog version at which they were read.
    pub rules: Mutex<Option<(u64, Arc<FaultRuleSet>)>>,
    /// The number of simulated zero-downtime restarts.
    pub restarts: AtomicU64,
    /// The writer term in which a FAILOVER or CRASH rule has fired.
    pub ended_term: Mutex<Option<u64>>,
    pub user_errors: UserErrorStats,
    pub tracer: Tracer,
}

/// Returns the time by which faults expire on all instances.
pub fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
