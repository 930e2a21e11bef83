//! Lets the later assignments of a statement read a value as its column will store it.

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::column_conversion::convert_silently;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("as_stored", as_stored)];

/// `as_stored(value, column definition as JSON)`. The assignment itself reports a value that does not fit.
fn as_stored(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let column = args
        .parsed_constant(1, |json| serde_json::from_slice::<ColumnDef>(json).map_err(SqlError::internal))?;
    let zone = ctx.session.lock().variables.zone();
    Ok(convert_silently(args.get(0).to_value(), &column, zone)?)
}
