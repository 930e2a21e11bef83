//! What MySQL's values are: types, collations, dates, numbers and documents, the words of its language, and its errors.
#![allow(
    missing_docs,
    reason = "only the crates of the SQL layer use it: comments stand where names do not tell"
)]

pub mod charset;
pub mod coercibility;
pub mod collation;
pub mod error;
pub mod interval;
pub mod json;
pub mod keywords;
pub mod letters;
pub mod like;
pub mod literals;
pub mod locales;
pub mod numeric_order;
pub mod temporal;
pub mod types;
pub mod zone;
