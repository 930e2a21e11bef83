//! MySQL's basic building blocks: values, column types, collations, dates, JSON, keywords and errors.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod charset;
pub mod coercibility;
pub mod collation;
pub mod engine_version;
pub mod error;
pub mod interval;
pub mod json;
pub mod keywords;
pub mod like;
pub mod literals;
pub mod locales;
pub mod numeric_order;
pub mod sql_mode;
pub mod temporal;
pub mod time_zone;
pub mod types;
