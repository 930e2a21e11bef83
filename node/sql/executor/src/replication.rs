//! Inbound replication, and a cluster's part in a blue/green deployment (`docs/rfcs/0029-blue-green.md`).
//!
//! `agent` runs the threads, and `applier` applies a source's events through an `ApplierSession`. The session's
//! `replication_commands` change the stored state.

mod agent;
mod applier;
pub(crate) mod deployment;
pub(crate) mod insert_order;
pub(crate) mod source;
pub(crate) mod source_table;
pub(crate) mod status;
mod values;

pub use agent::ReplicationAgent;

/// Returns whether a source's changes of a table are ignored. Amazon RDS logs those of its own tables, such as its
/// heartbeat. The time zones are built in.
pub(crate) fn is_ignored_table(database: &str, name: &str) -> bool {
    database == "mysql" && (name.starts_with("rds_") || name.starts_with("time_zone"))
}
