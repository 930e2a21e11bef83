//! The value of FOUND_ROWS(). With SQL_CALC_FOUND_ROWS, the query produces all rows, so that they can be counted, and
//! its LIMIT is applied here.

use node_sql_catalog::context::UNKNOWN_FOUND_ROWS;
use node_sql_catalog::plan::{BindParameterSource, LimitOffset, Query};
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use crate::connection::BindValues;

fn number(bind: &BindParameterSource, values: BindValues<'_>) -> u64 {
    match values.resolve(bind) {
        // MySQL reads a local variable as unsigned.
        Value::Int(number) => number.cast_unsigned(),
        other => other.text().parse().unwrap_or(0),
    }
}

/// Returns the value of FOUND_ROWS() after a query has produced `count` rows. It includes the rows before an OFFSET,
/// which SQLite does not count: only a following row shows that they all exist.
pub(crate) fn found_rows(query: &Query, values: BindValues<'_>, count: u64) -> u64 {
    match query.offset.as_ref().map_or(0, |offset| number(offset, values)) {
        1.. if count == 0 => UNKNOWN_FOUND_ROWS,
        skipped => skipped.saturating_add(count),
    }
}

/// Returns a callback that passes only the rows of the page to `on_row`.
pub(crate) fn filter_page(
    page: &LimitOffset,
    values: BindValues<'_>,
    on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
) -> impl FnMut(&[Value]) -> SqlResult<()> {
    let from = page.offset.as_ref().map_or(0, |offset| number(offset, values));
    let (returned, mut seen) = (from..from.saturating_add(number(&page.count, values)), 0);
    move |row| {
        seen += 1;
        if returned.contains(&(seen - 1)) { on_row(row) } else { Ok(()) }
    }
}
