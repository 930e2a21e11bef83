//! Faults that a statement brings about, as in Aurora: `ALTER SYSTEM CRASH` and `ALTER SYSTEM SIMULATE …`.
//!
//! What this instance meets is its host's to do. A replica's failure is ordered where the writer is and happens where the
//! replica is, so the order goes the way that everything takes to a replica: as a row of the catalog.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

use crate::catalog_rows::{decode, encode, fault_key};
use crate::store::Key;

/// What is to go wrong.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// This instance ends at once, as if killed.
    Crash,
    /// Replicas do not hear of new transactions.
    Replicas(ReplicaFault),
    /// Storage nodes, as this instance meets them.
    Disks(DiskFault),
}

/// `SIMULATE … READ REPLICA FAILURE`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplicaFault {
    /// In this share of the time, 0 to 1.
    pub share: f64,
    /// One replica, or all.
    pub replica: Option<String>,
    /// How long; of an order that was read, what is left of it.
    pub time: Duration,
}

/// `SIMULATE … DISK FAILURE` and `… DISK CONGESTION`.
#[derive(Clone, Debug, PartialEq)]
pub struct DiskFault {
    /// In this share of the time, 0 to 1.
    pub share: f64,
    /// The storage node by its number, or all of them.
    pub node: Option<u64>,
    /// Each answer comes later by something between these; `None`: no answer comes.
    pub delay: Option<(Duration, Duration)>,
    /// How long.
    pub time: Duration,
}

#[derive(Serialize, Deserialize)]
struct Row {
    fault: ReplicaFault,
    /// Milliseconds since 1970.
    ends: u64,
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl ReplicaFault {
    /// The row that orders it.
    pub fn row(&self) -> SqlResult<Bytes> {
        let ends = u64::try_from((now() + self.time).as_millis()).map_err(SqlError::internal)?;
        encode(ends, &Row { fault: self.clone(), ends })
    }
    /// The order that a row is, if it is one and not over.
    pub fn of_row(key: &Key, value: Option<&Bytes>) -> Option<ReplicaFault> {
        if *key != fault_key() {
            return None;
        }
        let Row { fault, ends } = decode(value?).ok()?;
        let time = Duration::from_millis(ends).checked_sub(now())?;
        Some(ReplicaFault { time, ..fault })
    }
}
