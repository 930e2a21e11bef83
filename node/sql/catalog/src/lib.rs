//! The SQL catalog and shared data structures: tables, accounts, stored programs, plans, and session and
//! instance state.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod accounts;
pub mod binary_log;
pub mod catalog;
pub mod column_conversion;
pub mod context;
pub mod fault_injection;
pub mod load_data;
pub mod name_case;
pub mod parameters;
pub mod performance_schema;
pub mod plan;
pub mod schema;
pub mod session;
pub mod status;
pub mod storage;
pub mod variables;
