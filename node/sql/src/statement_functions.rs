//! Functions that need the statement around them: MATCH … AGAINST (what a row is worth, and which rows there are), and stored
//! functions.

use std::fmt::Write as _;

use node_sql_catalog::context::Context;
use node_sql_functions::{Args, Outcome, Scalar};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::connection::with_running;
use crate::stored_programs::call_function;

/// `(search, text, key)`: what the row with the key is worth; 0 if it was not found.
fn match_rank(args: &Args<'_>, _: &Context) -> Outcome {
    let (search, text) = (args.text(0)?, args.get(1).text());
    let (Some(text), Some(key)) = (text, args.get(2).bytes()) else { return Ok(Value::Double(0.0)) };
    let rank = with_running(|engine| {
        SqlResult::Ok(engine.matches(&search, &text)?.get(&*key).map_or(0.0, |rank| f64::from(*rank)))
    });
    Ok(Value::Double(rank.unwrap_or_else(|| Err(outside()))?))
}

/// `(search, text)`: the keys of the rows that are found, as a JSON array of hexadecimal texts.
fn match_rows(args: &Args<'_>, _: &Context) -> Outcome {
    let (search, text) = (args.text(0)?, args.get(1).text());
    let mut rows = String::from("[");
    if let Some(text) = text {
        let found =
            with_running(|engine| engine.matches(&search, &text)).unwrap_or_else(|| Err(outside()))?;
        for key in found.keys() {
            rows.push_str(if rows.len() > 1 { ",\"" } else { "\"" });
            key.iter().for_each(|byte| _ = write!(rows, "{byte:02X}"));
            rows.push('"');
        }
    }
    rows.push(']');
    Ok(Value::Text(rows))
}

fn outside() -> SqlError {
    SqlError::internal("a search outside a statement")
}

/// `(database, name, …)`.
fn call(args: &Args<'_>, _: &Context) -> Outcome {
    let (database, name) = (args.text(0)?, args.text(1)?);
    let values = args.iter().skip(3).map(|arg| arg.value()).collect();
    Ok(call_function(&database, &name, args.get(2).text().as_deref(), values)?)
}

/// What a connection has beside [`node_sql_functions`].
pub(crate) const FUNCTIONS: &[(&str, Scalar)] =
    &[("call_function", call), ("match_rank", match_rank), ("match_rows", match_rows)];
