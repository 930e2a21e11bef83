//! What a statement is translated against and runs in: the `Catalog` trait, accounts, system variables, plans, and the
//! state of sessions and of their instance.
//!
//! Only the SQL layer and the server may depend on this crate. Stored formats belong to `node-tables`, locks to
//! `node-coordination`, and syntax to `node-sql-parser`.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod accounts;
pub mod catalog;
pub mod context;
pub mod load_data;
pub mod log_position;
pub mod parameters;
pub mod performance_schema;
pub mod plan;
pub mod replica_fault;
pub mod replication;
pub mod schema;
pub mod session;
pub mod status;
pub mod variables;
