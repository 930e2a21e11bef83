//! The row store interface, and the formats in which rows and definitions are stored.

pub mod catalog_rows;
pub mod encoding;
pub mod export_filter;
pub mod format_versions;
pub mod key_parts;
pub mod row_store;
