//! LOAD DATA: inserts the rows of a file and warns about rows with missing or extra fields.

use std::cmp::Ordering;
use std::sync::atomic;

use node_error_codes::{ER_WARN_NULL_TO_NOTNULL, ER_WARN_TOO_FEW_RECORDS, ER_WARN_TOO_MANY_RECORDS};
use node_sql_catalog::load_data::LoadDataRowReader;
use node_sql_catalog::plan::{Insert, InsertRow, LoadDataField};
use node_sql_catalog::session::user_variable_type::UserVariableType;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::Value;

use super::DmlExecutor;
use super::insert::InsertState;
use crate::connection::BindValues;

/// The field mapping of a LOAD DATA statement, and the state of its current row.
#[derive(Default)]
pub(super) struct LoadDataState {
    fields: Vec<LoadDataField>,
    /// Number of columns for which the current row has no field.
    missing: usize,
}

impl LoadDataState {
    pub(super) fn has_field_for(&self, column: usize) -> bool {
        self.fields.contains(&LoadDataField::Column(column))
    }
}

impl DmlExecutor<'_> {
    pub(super) fn insert_rows_from_file(
        &self,
        insert: &Insert,
        mut rows: LoadDataRowReader<'_>,
        fields: &[LoadDataField],
        row: &InsertRow,
        state: &mut InsertState,
    ) -> SqlResult<()> {
        let kill = self.engine.context.session.lock().kill.flag();
        state.file = Some(LoadDataState { fields: fields.to_vec(), missing: 0 });
        while let Some(row_fields) = rows.next_row(fields.len())? {
            if kill.load(atomic::Ordering::SeqCst) {
                return Err(SqlError::interrupted());
            }
            if let Some(file) = &mut state.file {
                let is_column = |field: &&LoadDataField| matches!(field, LoadDataField::Column(_));
                file.missing = fields.iter().skip(row_fields.len()).filter(is_column).count();
            }
            self.assign_field_variables(fields, &row_fields)?;
            let values = BindValues { parameters: &row_fields, ..self.values };
            self.evaluate_and_insert_row(insert, row, values, state)?;
            if row_fields.len().cmp(&fields.len()) == Ordering::Greater {
                let text = "was truncated; it contained more data than there were input columns";
                self.warn(SqlError::new(
                    ER_WARN_TOO_MANY_RECORDS,
                    format!("Row {} {text}", state.row_number),
                ));
            }
        }
        Ok(())
    }

    /// Assigns a row's fields to their user variables, which triggers, functions and later statements can read.
    fn assign_field_variables(&self, fields: &[LoadDataField], values: &[Value]) -> SqlResult<()> {
        for (position, field) in fields.iter().enumerate() {
            if let LoadDataField::Variable(name) = field {
                let value = values.get(position).cloned().unwrap_or(Value::Null);
                self.engine.context.session.lock().set_user_variable(
                    name,
                    value,
                    UserVariableType::default(),
                )?;
            }
        }
        Ok(())
    }

    /// Raises a warning for each column that the current row of the file lacks.
    pub(super) fn warn_missing_fields(&self, state: &InsertState) {
        for _ in 0..state.file.as_ref().map_or(0, |file| file.missing) {
            let text = format!("Row {} doesn't contain data for all columns", state.row_number);
            self.warn(SqlError::new(ER_WARN_TOO_FEW_RECORDS, text));
        }
    }

    /// Handles a NULL field for a NOT NULL column.
    pub(super) fn replace_null_field(
        &self,
        column: &ColumnDef,
        row: usize,
        strict: bool,
    ) -> SqlResult<Value> {
        let name = &column.name;
        let text =
            format!("Column set to default value; NULL supplied to NOT NULL column '{name}' at row {row}");
        self.fail_or_warn(
            SqlError::new(ER_WARN_NULL_TO_NOTNULL, text),
            strict,
            super::null_replacement(column),
        )
    }
}
