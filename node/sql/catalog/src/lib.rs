//! What statements are about and what they become: tables, accounts, programs, plans, and what sessions and instances know.
#![allow(
    missing_docs,
    reason = "only the crates of the SQL layer use it: comments stand where names do not tell"
)]

pub mod account_rules;
pub mod accounts;
pub mod administrator;
pub mod again;
pub mod catalog;
pub mod catalog_rows;
pub mod context;
pub mod convert;
pub mod described;
pub mod door;
pub mod encoding;
pub mod faults;
pub mod forms;
pub mod fulltext;
pub mod indexes;
pub mod large;
pub mod live_rows;
pub mod load;
pub mod named_locks;
pub mod partitions;
pub mod performance;
pub mod plan;
pub mod profiling;
pub mod program;
mod rights;
pub mod salted;
pub mod schedule;
pub mod server_accounts;
pub mod statistics;
pub mod status;
pub mod store;
pub mod table_locks;
pub mod variables;
pub mod xa;
