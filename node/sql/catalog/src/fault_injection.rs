//! Aurora's fault injection queries: `ALTER SYSTEM CRASH` and `ALTER SYSTEM SIMULATE …`.
//!
//! The host process injects faults that affect this instance. A replica failure is requested on the writer
//! but happens on the replica, so the request is replicated as a catalog row.

pub mod rules;
pub mod trace;
pub mod user_errors;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use node_locks::Mutex;
use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

use self::rules::{FaultRule, FaultRuleSet};
use self::user_errors::UserErrorStats;
use crate::storage::catalog_rows::{decode, encode};

/// A fault requested by ALTER SYSTEM.
#[derive(Clone, Debug, PartialEq)]
pub enum InjectedFault {
    /// This instance exits immediately, as if killed.
    Crash,
    /// Replicas stop receiving new transactions.
    Replicas(ReplicaFault),
    /// Storage nodes appear slow or unavailable to this instance.
    Disks(DiskFault),
    Rule(FaultRule),
    /// ALTER SYSTEM END SIMULATION.
    End,
}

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
}

/// `SIMULATE … READ REPLICA FAILURE`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplicaFault {
    /// Fraction of the time during which the fault is active, from 0 to 1.
    #[serde(rename = "share")]
    pub fraction: f64,
    /// The affected replica; `None` means all replicas.
    pub replica: Option<String>,
    /// How long the fault lasts. In a fault decoded from its catalog row, this is the remaining time.
    #[serde(rename = "time")]
    pub duration: Duration,
}

/// `SIMULATE … DISK FAILURE` and `… DISK CONGESTION`.
#[derive(Clone, Debug, PartialEq)]
pub struct DiskFault {
    /// Fraction of the time during which the fault is active, from 0 to 1.
    pub fraction: f64,
    /// The number of the affected storage node; `None` means all nodes.
    pub node: Option<u64>,
    /// Minimum and maximum delay added to each response; `None` drops the responses.
    pub delay: Option<(Duration, Duration)>,
    pub duration: Duration,
}

#[derive(Serialize, Deserialize)]
struct ReplicaFaultRow {
    fault: ReplicaFault,
    /// Unix time in milliseconds.
    #[serde(rename = "ends")]
    end_time_ms: u64,
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl ReplicaFault {
    /// Encodes the catalog row that requests this fault.
    pub fn encode_row(&self) -> SqlResult<Bytes> {
        let end_time_ms =
            u64::try_from((unix_time() + self.duration).as_millis()).map_err(SqlError::internal)?;
        encode(end_time_ms, &ReplicaFaultRow { fault: self.clone(), end_time_ms })
    }
    /// Decodes a simulated replica failure from the catalog row that requests it. Returns `None` if the fault has expired.
    pub fn from_row(value: &Bytes) -> Option<ReplicaFault> {
        let ReplicaFaultRow { fault, end_time_ms } = decode(value).ok()?;
        let duration = Duration::from_millis(end_time_ms).checked_sub(unix_time())?;
        Some(ReplicaFault { duration, ..fault })
    }
}
