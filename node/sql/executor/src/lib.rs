//! Executes MySQL statements on a row store. SQLite plans and runs queries through virtual tables, and this
//! crate applies the changes. It has no networking or storage of its own; see [`store`] for the interface
//! that it needs.

mod access_path;
mod auto_increment;
mod binary_log;
mod connection;
mod cursor;
mod ddl;
mod definer_context;
mod diagnostics;
mod dml;
mod events;
mod explain;
mod fault_rule_store;
mod foreign_keys;
pub mod forward;
mod found_rows;
mod fulltext_search;
mod help;
pub mod information_schema;
mod innodb_limits;
mod interpreter;
mod replication;
mod row_expressions;
mod rows;
mod schema;
pub mod session;
pub mod show;
mod spill;
mod statement_functions;
mod stored_programs;
mod system_variables;
mod table_damage;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod virtual_columns;
mod virtual_table;

pub use binary_log::BinaryLogAgent;
pub use events::EventScheduler;
pub use information_schema::conflicts::ConflictDescription;
pub use node_sql_functions as functions;
pub use replication::ReplicationAgent;
