//! Tests of schema changes and stored definitions.

mod check_table;
mod concurrent_changes;
mod crashes;
mod definitions;
mod earlier_releases;
mod format_versions;
mod innodb_limits;
mod partitions;
mod replica_temporary_tables;
mod sort_order;
mod tables;
mod templates;
mod views;
