//! MySQL statements over a row store: SQLite plans and reads through virtual tables, changes are applied
//! by our own code. No network, no storage: see [`store`] for what is needed of the rows.

mod access;
mod change;
mod connection;
mod cursor;
mod ddl;
mod definer_context;
mod diagnostics;
mod events;
mod explain;
mod foreign;
pub mod forward;
mod help;
pub mod information_schema;
mod interpreter;
mod numbers;
mod row_rules;
mod rows;
mod schema;
mod search;
pub mod session;
pub mod show;
mod spill;
mod statement_functions;
mod stored_programs;
mod table;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use node_sql_catalog::administrator::Administrator;
pub use node_sql_catalog::live_rows::LiveRows;
pub use node_sql_catalog::{accounts, context, convert, encoding, faults, forms, store, variables};
pub use node_sql_types::{charset, coercibility, collation, error, temporal, types};

pub use events::Scheduler;
pub use {node_sql_frontend as translate, node_sql_functions as functions};
