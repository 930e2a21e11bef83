//! Inbound replication, and a cluster's part in a blue/green deployment (`docs/rfcs/0029-blue-green.md`).
//!
//! These modules read a source's events and show the status. The session's `applier` applies the events, its
//! `replication_commands` change the state, and its `replication_agent` runs the threads.

pub(crate) mod deployment;
pub(crate) mod insert_order;
pub(crate) mod source;
pub(crate) mod source_table;
pub(crate) mod status;
mod values;
