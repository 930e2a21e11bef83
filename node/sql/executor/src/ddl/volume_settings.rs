//! The settings that are fixed when the volume is created.

use node_sql_types::error::SqlResult;
use node_sql_types::name_case::VolumeSettings;
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::{databases_range, decode, encode, volume_settings_key};

use super::DdlExecutor;

impl DdlExecutor<'_> {
    /// Returns the volume's settings. A writer records the `requested` ones on a new volume, and a replica gets
    /// `None` until then. Call this before the first database is created.
    pub(crate) fn volume_settings(
        &mut self,
        requested: VolumeSettings,
        writer: bool,
    ) -> SqlResult<Option<VolumeSettings>> {
        let key = volume_settings_key();
        self.transaction(|executor, txn| {
            txn.require_linearizable_reads()?;
            // Read the databases first: a writer records the settings before it creates one.
            let has_databases = !txn.scan(&databases_range(), false, 1, ReadMode::Latest)?.is_empty();
            if let Some(row) = txn.get(&key, ReadMode::Latest)? {
                return decode(&row).map(Some);
            }
            if has_databases {
                return Ok(Some(VolumeSettings { lower_case_table_names: false }));
            }
            if !writer {
                return Ok(None);
            }
            if let Some(row) = txn.lock(&key, executor.wait)? {
                return decode(&row).map(Some);
            }
            txn.put(key.clone(), encode(0, &requested)?)?;
            Ok(Some(requested))
        })
    }
}
