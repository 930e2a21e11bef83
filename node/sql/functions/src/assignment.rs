//! Lets the later assignments of a statement read a value as its column will store it.

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::column_conversion::ColumnConverter;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;
use node_sql_types::temporal::AllowedZeroDates;

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("as_stored", as_stored)];

/// `as_stored(value, column definition as JSON)`. The assignment itself reports a value that does not fit.
fn as_stored(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let column: ColumnDef =
        serde_json::from_slice(&args.bytes(1)?).map_err(|error| SqlError::internal(error.to_string()))?;
    let zone = ctx.session.lock().variables.zone();
    let mut converter = ColumnConverter {
        strict: false,
        row: 1,
        zone,
        zero_dates: AllowedZeroDates::ALL,
        warn: &mut |_, _| {},
    };
    Ok(converter.convert(args.get(0).to_value(), &column)?)
}
