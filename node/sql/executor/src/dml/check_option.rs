//! WITH CHECK OPTION for a row that an upsert does not insert, because it has a duplicate key.

use node_sql_catalog::plan::Insert;
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

use super::DmlExecutor;
use crate::rows::{RowWriter, delete_row, with_txn};

impl DmlExecutor<'_> {
    /// Checks the row against the view that it is inserted through. A view's condition reads only stored rows, so the
    /// row briefly takes the place of its duplicates.
    pub(super) fn check_row_with_duplicates(&self, insert: &Insert, row: &[Value]) -> SqlResult<()> {
        let Some(filter) = insert.write_filter.as_ref().filter(|filter| !filter.checks.is_empty()) else {
            return Ok(());
        };
        let (table, slot) = (&insert.table, &self.engine.slot);
        let writer = RowWriter { is_upsert: true, logged_by: None, ..self.row_writer(table) };
        let store_and_check = || loop {
            match writer.insert(row, &|| Ok(()))? {
                Ok(key) => return self.enforce_view_check_option(Some(filter), &key),
                Err(duplicate) => {
                    let old = writer.read(&duplicate.row_key)?.ok_or(duplicate.error)?;
                    with_txn(slot, |txn| delete_row(txn, table, &duplicate.row_key, &old))?;
                }
            }
        };
        let mark = with_txn(slot, |txn| Ok(txn.savepoint()))?;
        let checked = store_and_check();
        with_txn(slot, |txn| {
            txn.rollback_to(mark);
            Ok(())
        })?;
        checked
    }
}
