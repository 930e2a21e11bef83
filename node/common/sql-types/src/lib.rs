//! MySQL's vocabulary: values, column types, collations, dates, JSON, keywords and errors, and the plain definitions that
//! both the parser and the storage of tables use. Nothing here reads a volume or knows a session.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod accounts;
pub mod charset;
pub mod coercibility;
pub mod collation;
pub mod engine_version;
pub mod error;
pub mod faults;
pub mod interval;
pub mod isolation;
pub mod json;
pub mod keywords;
pub mod length_encoding;
pub mod like;
pub mod literals;
pub mod locales;
pub mod name_case;
pub mod numeric_order;
pub mod schema;
pub mod spatial_reference;
pub mod sql_mode;
pub mod temporal;
pub mod time_zone;
pub mod types;
