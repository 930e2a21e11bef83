//! The instance role: a MySQL server without local storage.
//!
//! [`volume`] communicates with the storage nodes on one thread. [`engine`] holds the cache, locks and
//! transactions, and implements `node-sql`'s `Store` trait. [`server`] exposes them through the MySQL
//! protocol. [`volume_api`] is the interface between the engine and the volume.

#![allow(missing_docs, reason = "comments say what names and types do not")]

pub mod engine;
mod lock_server_link;
pub mod role;
pub mod server;
mod simulated_delays;
pub mod stats;
pub mod variable_list;
pub mod volume;
pub mod volume_api;

pub use node_sql::DroppedDataFilter;
