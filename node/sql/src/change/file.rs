//! LOAD DATA: what becomes of a file's rows, and what is said of those that do not fit.

use std::cmp::Ordering;
use std::sync::atomic;

use node_sql_catalog::catalog::ColumnDef;
use node_sql_catalog::load::FileRows;
use node_sql_catalog::plan::{Insert, InsertRow};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::Change;
use super::insert::InsertState;
use crate::connection::BindValues;

/// What a file's rows are to be, and what the current one is not.
#[derive(Default)]
pub(super) struct FromFile {
    /// The column that each field is for; `None` for one that is only put into a variable.
    fields: Vec<Option<usize>>,
    /// How many columns the current row has no field for.
    missing: usize,
}

impl FromFile {
    pub(super) fn has_field_of(&self, column: usize) -> bool {
        self.fields.contains(&Some(column))
    }
}

impl Change<'_> {
    pub(super) fn insert_file(
        &self,
        insert: &Insert,
        mut rows: FileRows<'_>,
        fields: &[Option<usize>],
        row: &InsertRow,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let kill = self.engine.context.session.lock().kill.flag();
        state.file = Some(FromFile { fields: fields.to_vec(), missing: 0 });
        while let Some(given) = rows.next_row()? {
            if kill.load(atomic::Ordering::SeqCst) {
                return Err(SqlError::interrupted());
            }
            if let Some(file) = &mut state.file {
                file.missing = fields.iter().skip(given.len()).flatten().count();
            }
            let values = BindValues { parameters: &given, ..self.values };
            self.insert_cells(insert, row, values, state)?;
            if given.len().cmp(&fields.len()) == Ordering::Greater {
                let text = "was truncated; it contained more data than there were input columns";
                self.warn(SqlError::new(1262, format!("Row {} {text}", state.number)));
            }
        }
        Ok(())
    }

    /// A warning for each column that the current row of a file has nothing for.
    pub(super) fn warn_of_missing(&self, state: &InsertState) {
        for _ in 0..state.file.as_ref().map_or(0, |file| file.missing) {
            let text = format!("Row {} doesn't contain data for all columns", state.number);
            self.warn(SqlError::new(1261, text));
        }
    }

    /// A file's NULL for a column that has none.
    pub(super) fn null_in_file(&self, column: &ColumnDef, row: usize, strict: bool) -> SqlResult<Value> {
        let name = &column.name;
        let text =
            format!("Column set to default value; NULL supplied to NOT NULL column '{name}' at row {row}");
        self.misfit(SqlError::new(1263, text), strict, super::instead_of_null(column))
    }
}
