//! Functions for the assignments of UPDATE and INSERT, and for the columns of recursive CTEs.

use node_sql_catalog::context::SessionContext;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::ColumnDef;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::types::Value;
use node_tables::column_conversion::{ColumnConverter, convert_silently};

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("as_stored", as_stored),
    ("store_number", store_number),
    ("report_missing_default", report_missing_default),
];

/// `as_stored(value, column definition as JSON)` lets later assignments read a value as its column will store it.
/// The assignment itself reports a value that does not fit.
fn as_stored(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let column = args.parsed_constant(1, parse_column)?;
    let zone = ctx.session.lock().variables.zone();
    Ok(convert_silently(args.get(0).to_value(), &column, zone)?)
}

/// `store_number(value, column definition as JSON)` converts a value for a numeric column. A value that does not fit is
/// an error in strict mode, and is otherwise adjusted with a warning.
fn store_number(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let column = args.parsed_constant(1, parse_column)?;
    let mut session = ctx.session.lock();
    let (strict, zone) = (session.variables.is_strict(), session.variables.zone());
    let warn = &mut |level, error| session.add_condition(level, &error);
    let mut converter = ColumnConverter { strict, row: 1, zone, zero_dates: AllowedZeroDates::ALL, warn };
    Ok(converter.convert(args.get(0).to_value(), &column)?)
}

fn parse_column(json: &[u8]) -> SqlResult<ColumnDef> {
    serde_json::from_slice(json).map_err(SqlError::internal)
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
