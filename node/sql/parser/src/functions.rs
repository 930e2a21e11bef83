//! Properties of built-in functions that affect how a call is parsed or printed.

use node_sql_types::keywords::FUNCTION_TOKENS;

use crate::ast::{Expr, ExprKind};
use crate::identifiers::contains_ignore_case;

/// The reserved words that are also the names of built-in functions.
const RESERVED_FUNCTION_NAMES: &[&str] = &[
    "char",
    "cume_dist",
    "current_date",
    "current_time",
    "current_timestamp",
    "current_user",
    "database",
    "dense_rank",
    "first_value",
    "grouping",
    "if",
    "insert",
    "interval",
    "lag",
    "last_value",
    "lead",
    "left",
    "localtime",
    "localtimestamp",
    "mod",
    "nth_value",
    "ntile",
    "percent_rank",
    "rank",
    "repeat",
    "replace",
    "right",
    "row_number",
    "schema",
    "utc_date",
    "utc_time",
    "utc_timestamp",
];

/// Returns whether a reserved word, in any case, is also the name of a built-in function.
pub fn is_reserved_function_name(word: &str) -> bool {
    contains_ignore_case(word, RESERVED_FUNCTION_NAMES)
}

pub fn is_space_sensitive_function(word: &str) -> bool {
    FUNCTION_TOKENS.iter().any(|function| word.eq_ignore_ascii_case(function))
}

/// Whether a function that computes its result from several rows is an aggregate or a window function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AggregateOrWindowKind {
    Aggregate,
    /// A function that is valid only with an OVER clause.
    Window,
}

impl AggregateOrWindowKind {
    pub fn by_name(name: &str) -> Option<Self> {
        match name {
            "count" | "sum" | "avg" | "min" | "max" | "group_concat" | "bit_and" | "bit_or" | "bit_xor"
            | "std" | "stddev" | "stddev_pop" | "stddev_samp" | "variance" | "var_pop" | "var_samp"
            | "json_arrayagg" | "json_objectagg" => Some(Self::Aggregate),
            "row_number" | "rank" | "dense_rank" | "lag" | "lead" | "ntile" | "first_value"
            | "last_value" | "nth_value" | "percent_rank" | "cume_dist" => Some(Self::Window),
            _ => None,
        }
    }
}

/// Returns whether an expression is a boolean rather than a number, or `None` for a call of a built-in function,
/// whose signature decides.
pub fn is_boolean_syntax(expr: &Expr) -> Option<bool> {
    use ExprKind::{Between, Bool, Exists, In, InQuery, IsBool, IsNull, Like, Not, Quantified, Regexp};
    Some(match &expr.kind {
        Bool(_) | Not(_) | IsNull(..) | IsBool(..) | In(..) | Between(..) | Like { .. } | Regexp(..) => true,
        InQuery(..) | Exists(_) | Quantified(..) => true,
        ExprKind::Binary(op, ..) => op.is_comparison() || op.is_logical(),
        ExprKind::Function(call) if call.database.is_none() => return None,
        _ => false,
    })
}
