//! The catalog row of `SIMULATE … READ REPLICA FAILURE`. The fault is requested on the writer but happens on the
//! replica, so the request is replicated.

use std::time::Duration;

use bytes::Bytes;
use node_fault_rules::unix_time;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::ReplicaFault;
use node_tables::catalog_rows::{decode, encode};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct ReplicaFaultRow {
    fault: ReplicaFault,
    /// Unix time in milliseconds.
    #[serde(rename = "ends")]
    end_time_ms: u64,
}

/// Encodes the catalog row that requests a fault.
pub fn encode_replica_fault(fault: &ReplicaFault) -> SqlResult<Bytes> {
    let end_time_ms =
        u64::try_from((unix_time() + fault.duration).as_millis()).map_err(SqlError::internal)?;
    encode(end_time_ms, &ReplicaFaultRow { fault: fault.clone(), end_time_ms })
}

/// Decodes a fault from the catalog row that requests it. Returns `None` if the fault has expired.
pub fn decode_replica_fault(value: &Bytes) -> Option<ReplicaFault> {
    let ReplicaFaultRow { fault, end_time_ms } = decode(value).ok()?;
    let duration = Duration::from_millis(end_time_ms).checked_sub(unix_time())?;
    Some(ReplicaFault { duration, ..fault })
}
