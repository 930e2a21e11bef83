//! Schema objects other than tables and databases, and their validation.

pub mod column_spec;
pub mod event_schedule;
pub mod fulltext_search;
pub mod indexes;
pub mod partitions;
pub mod statistics;
pub mod stored_program;
pub mod stored_statistics;
