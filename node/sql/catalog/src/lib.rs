//! The SQL catalog and shared data structures: tables, accounts, stored programs, plans, and session and
//! instance state.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod account_policy;
pub mod accounts;
pub mod administrator;
pub mod builtin_accounts;
pub mod catalog;
pub mod catalog_rows;
pub mod column_spec;
pub mod context;
pub mod convert;
mod effective_privileges;
pub mod encoding;
pub mod event_schedule;
pub mod faults;
pub mod format_versions;
pub mod forwarding;
pub mod fulltext;
pub mod indexes;
pub mod large_values;
pub mod live_rows;
pub mod load_data;
pub mod named_locks;
pub mod partitions;
pub mod performance_schema;
pub mod plan;
pub mod profiling;
pub mod retry;
pub mod row_store;
pub mod sha_crypt;
pub mod statistics;
pub mod status;
pub mod stored_program;
pub mod table_locks;
pub mod variables;
pub mod xa;
