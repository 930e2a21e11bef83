//! SQLite functions that need the running statement: MATCH ... AGAINST, scan hints and calls to stored functions.

use std::fmt::Write as _;

use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::scan_hints::pack_hint;
use node_sql_functions::{Args, FunctionResult, ScalarFn};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::connection::with_current_engine;
use crate::stored_programs::call_function;

/// Implements `match_rank(search, text, key)`: the relevance of the row with that key, or 0 if it does not
/// match.
fn match_rank(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (search, text) = (args.text(0)?, args.get(1).text());
    let (Some(text), Some(key)) = (text, args.get(2).bytes()) else { return Ok(Value::Double(0.0)) };
    let rank = with_current_engine(|engine| {
        SqlResult::Ok(
            engine.fulltext_matches(&search, &text)?.get(&*key).map_or(0.0, |rank| f64::from(*rank)),
        )
    });
    Ok(Value::Double(rank.unwrap_or_else(|| Err(no_statement_error()))?))
}

/// Implements `match_rows(search, text)`: the keys of the matching rows, as a JSON array of hex strings.
fn match_rows(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (search, text) = (args.text(0)?, args.get(1).text());
    let mut rows = String::from("[");
    if let Some(text) = text {
        let found = with_current_engine(|engine| engine.fulltext_matches(&search, &text))
            .unwrap_or_else(|| Err(no_statement_error()))?;
        for key in found.keys() {
            rows.push_str(if rows.len() > 1 { ",\"" } else { "\"" });
            key.iter().for_each(|byte| _ = write!(rows, "{byte:02X}"));
            rows.push('"');
        }
    }
    rows.push(']');
    Ok(Value::Text(rows))
}

fn scan_hint(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let fields: Vec<Value> = args.iter().map(|arg| arg.to_value()).collect();
    Ok(Value::Bytes(pack_hint(&fields)))
}

fn no_statement_error() -> SqlError {
    SqlError::internal("a full-text search ran outside a statement")
}

/// Implements `call_function(database, name, invoker, ...)`, which calls a stored function.
fn call_stored_function(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (database, name) = (args.text(0)?, args.text(1)?);
    let values = args.iter().skip(3).map(|arg| arg.to_value()).collect();
    Ok(call_function(&database, &name, args.get(2).text().as_deref(), values)?)
}

/// Functions that every connection registers in addition to [`node_sql_functions`].
pub(crate) const FUNCTIONS: &[(&str, ScalarFn, bool)] = &[
    ("call_function", call_stored_function, false),
    ("call_deterministic_function", call_stored_function, true),
    ("scan_hint", scan_hint, true),
    ("match_rank", match_rank, true),
    ("match_rows", match_rows, true),
];
