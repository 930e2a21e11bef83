//! Exports a snapshot: the storage layer rewrites the rows, and the SQL layer decides which of them are live.

use std::path::Path;

use node_instance::LiveRows;

/// Makes a seed in the empty directory `into` with only the live rows of the seed in `from`.
pub(crate) fn live_rows(from: &Path, into: &Path) -> Result<(), String> {
    let mut live = LiveRows::default();
    node_storage::export(from, into, &mut |key, value| {
        live.filter(key, value).map_err(|error| error.to_string())
    })
    .map_err(|error| node_storage::chain(&error))
}
