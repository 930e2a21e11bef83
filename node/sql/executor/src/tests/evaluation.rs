//! Tests of expressions, functions and type conversions.

mod charsets;
mod conversions;
mod expressions;
mod mixed_types;
mod translation;
mod values;
