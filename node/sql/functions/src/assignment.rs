//! Functions for the assignments of UPDATE and INSERT.

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::column_conversion::convert_silently;
use node_sql_catalog::context::{SessionContext, WarningLevel};
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] =
    &[("as_stored", as_stored), ("report_missing_default", report_missing_default)];

/// `as_stored(value, column definition as JSON)` lets later assignments read a value as its column will store it.
/// The assignment itself reports a value that does not fit.
fn as_stored(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let column = args
        .parsed_constant(1, |json| serde_json::from_slice::<ColumnDef>(json).map_err(SqlError::internal))?;
    let zone = ctx.session.lock().variables.zone();
    Ok(convert_silently(args.get(0).to_value(), &column, zone)?)
}

/// Reports that DEFAULT is assigned to the named column, which has none.
fn report_missing_default(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (error, mut session) = (SqlError::no_default(&args.text(0)?), ctx.session.lock());
    if session.statement.strict_dml {
        return Err(error.into());
    }
    session.add_condition(WarningLevel::Warning, &error);
    Ok(Value::Null)
}
