//! Exports a snapshot without obsolete data. The storage layer rewrites the rows, and the SQL layer decides
//! which of them are still in use.

use std::path::Path;

use node_playground::ExportError;
use node_tables::export_filter::DroppedDataFilter;

/// Copies only the live rows of the base backup in `from` to a new base backup in the empty directory `into`.
pub(crate) fn export_live_rows(from: &Path, into: &Path) -> Result<(), ExportError> {
    let mut live = DroppedDataFilter::default();
    node_storage::export(from, into, &mut |key, value| {
        live.filter(key, value).map_err(|error| error.to_string())
    })
    .map_err(ExportError::from)
}
