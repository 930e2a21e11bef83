//! How tables are stored as keys and values: their definitions, the catalog's rows, and the encoding of rows and index
//! entries.
//!
//! A change here can change stored bytes; see [`format_versions`]. The crate knows no session, account or plan.
#![allow(missing_docs, reason = "items are documented where their names are not enough")]

pub mod catalog_rows;
pub mod column_conversion;
pub mod definition;
pub mod encoding;
pub mod export_filter;
pub mod format_versions;
pub mod fulltext;
pub mod key_parts;
pub mod multi_valued;
pub mod sort_order;
