//! Tests of queries and data changes.

mod changes;
mod foreign_keys;
mod fulltext;
mod grouping;
mod joins;
mod queries;
mod refusals;
