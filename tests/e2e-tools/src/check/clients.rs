//! The workload clients. Each is a thread that runs one type of transaction in a loop until the run ends.

pub(crate) mod bank;
pub(crate) mod freshness;
pub(crate) mod hot_rows;
pub(crate) mod idle_transactions;
pub(crate) mod job_queue;
pub(crate) mod list_append;
pub(crate) mod liveness;
pub(crate) mod named_locks;
pub(crate) mod schema;
pub(crate) mod unique_inserts;
pub(crate) mod xa;
