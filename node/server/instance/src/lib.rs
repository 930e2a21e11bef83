//! The instance role: a MySQL server without local storage.
//!
//! [`volume`] communicates with the storage nodes on one thread. [`node_engine`] runs the transactions, and
//! [`server`] exposes them through the MySQL protocol.

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod lock_server_link;
pub mod role;
pub mod server;
pub mod settings;
mod simulated_delays;
pub mod stats;
pub mod variable_list;
pub mod volume;

pub use node_sql::ConflictDescription;
