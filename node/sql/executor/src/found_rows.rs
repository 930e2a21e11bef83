//! SQL_CALC_FOUND_ROWS: the query produces all rows, so that they can be counted, and its LIMIT is applied here.

use node_sql_catalog::plan::{BindParameterSource, LimitOffset};
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use crate::connection::BindValues;

/// Returns a callback that passes only the rows of the page to `on_row`.
pub(crate) fn filter_page(
    page: &LimitOffset,
    values: BindValues<'_>,
    on_row: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
) -> impl FnMut(&[Value]) -> SqlResult<()> {
    let number = |bind: &BindParameterSource| values.resolve(bind).text().parse::<u64>().unwrap_or(0);
    let from = page.offset.as_ref().map_or(0, number);
    let (returned, mut seen) = (from..from.saturating_add(number(&page.count)), 0);
    move |row| {
        seen += 1;
        if returned.contains(&(seen - 1)) { on_row(row) } else { Ok(()) }
    }
}
