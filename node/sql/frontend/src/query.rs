//! Binding of queries, and the rewrites that help SQLite plan them.

pub(crate) mod cte;
pub(crate) mod from;
pub(crate) mod grouping;
pub(crate) mod join_order;
pub(crate) mod or_factoring;
mod range_hints;
pub(crate) mod scan_hints;
pub(crate) mod select;
mod semijoin;
pub(crate) mod transitive_equalities;
