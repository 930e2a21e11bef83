//! Binding of the field list and the SET clause of LOAD DATA. The fields of each line are passed as parameters.

use std::sync::Arc;

use node_sql_catalog::plan::{BindParameterSource, InsertRow, InsertValue, LoadDataField};
use node_sql_parser::ast::{IntoTarget, LoadDataSource};
use node_sql_types::error::{SqlError, SqlResult};
use node_tables::definition::TableDef;

use crate::binder::Binder;
use crate::clause::Clause;
use crate::expression::typed_expr::TypedExpr;

impl Binder<'_> {
    /// Returns the target of each field, and the row that is built from the fields.
    pub(super) fn bind_load_data_row(
        &mut self,
        file: &LoadDataSource,
        table: &Arc<TableDef>,
        columns: &[usize],
    ) -> SqlResult<(Vec<LoadDataField>, InsertRow)> {
        let target = |field: &IntoTarget| match field {
            IntoTarget::Local(_, name) => table
                .column(name)
                .map(LoadDataField::Column)
                .ok_or_else(|| SqlError::unknown_column(name, Clause::SelectList)),
            IntoTarget::User(name) => Ok(LoadDataField::Variable(name.clone())),
            IntoTarget::File | IntoTarget::S3 => Err(SqlError::internal("a field of LOAD DATA is a file")),
        };
        let fields: Vec<LoadDataField> = match &file.fields {
            Some(fields) => fields.iter().map(target).collect::<SqlResult<_>>()?,
            None => columns.iter().copied().map(LoadDataField::Column).collect(),
        };
        let mut cells = vec![InsertValue::Default; table.columns.len()];
        let mut scope = self.default_row_scope(table)?;
        for (field, target) in fields.iter().enumerate() {
            let &LoadDataField::Column(column) = target else { continue };
            cells[column] = InsertValue::Bound(BindParameterSource::Parameter(field));
            scope.tables[0].columns[column].sql =
                self.unconverted_parameter(field).as_stored_in_column(&table.columns[column]);
        }
        let (mut assigned, mut values) = (Vec::new(), Vec::new());
        for assignment in &file.set {
            let name = &assignment.column;
            assigned
                .push(table.column(name).ok_or_else(|| SqlError::unknown_column(name, Clause::SelectList))?);
            values.push(assignment.value.clone());
        }
        self.input.load_data_fields = file.fields.clone().unwrap_or_default();
        let set = self.bind_row_in_scope(&values, table, &assigned, Some(scope))?;
        assigned.into_iter().zip(set.cells).for_each(|(column, cell)| cells[column] = cell);
        let cells = columns.iter().map(|column| cells[*column].clone()).collect();
        Ok((fields, InsertRow { cells, expressions: set.expressions }))
    }

    /// Returns the last field that LOAD DATA reads into a user variable.
    pub(crate) fn load_data_field(&self, variable: &str) -> Option<TypedExpr> {
        let is_target = |field: &IntoTarget| matches!(field, IntoTarget::User(name) if name == variable);
        Some(self.unconverted_parameter(self.input.load_data_fields.iter().rposition(is_target)?))
    }
}
