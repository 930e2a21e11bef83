//! Computes the virtual columns that stored rows may lack (`ColumnDef::is_computed_on_read`).

use std::sync::Arc;

use node_sql_catalog::plan::{BindParameterSource, Query};
use node_sql_types::error::SqlResult;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;
use node_tables::column_conversion::convert_silently;
use node_tables::definition::TableDef;

use crate::connection::QueryEngine;
use crate::dml::{null_replacement, row_in_time_zone};
use crate::row_expressions::{evaluate_on_row, translate_generated_columns};

/// The expressions of a table's computed columns, for one statement.
pub(crate) struct VirtualColumns {
    table: Arc<TableDef>,
    /// By column position.
    queries: Vec<Option<Query>>,
    zone: SqlTimeZone,
}

impl VirtualColumns {
    pub(crate) fn new(table: &Arc<TableDef>, engine: &QueryEngine) -> SqlResult<Self> {
        let catalog = engine.schema_view();
        let generated =
            translate_generated_columns(table, engine, &catalog, |column| column.is_computed_on_read)?;
        Ok(Self::from_translated(table, engine, &generated))
    }

    /// Takes the expressions from the result of [`translate_generated_columns`].
    pub(crate) fn from_translated(
        table: &Arc<TableDef>,
        engine: &QueryEngine,
        generated: &[(usize, Query)],
    ) -> Self {
        let mut queries = vec![None; table.columns.len()];
        for (position, query) in generated.iter().filter(|(at, _)| table.columns[*at].is_computed_on_read) {
            queries[*position] = Some(query.clone());
        }
        Self { table: table.clone(), queries, zone: engine.context.session.lock().variables.zone() }
    }

    pub(crate) fn compute_all(&self, engine: &QueryEngine, row: &mut [Value]) -> SqlResult<()> {
        (0..row.len()).try_for_each(|position| self.evaluate(engine, position, row))
    }

    /// Computes one column and those that it depends on.
    pub(crate) fn compute(&self, engine: &QueryEngine, position: usize, row: &mut [Value]) -> SqlResult<()> {
        let mut is_needed = vec![false; row.len()];
        is_needed[position] = true;
        // A generated column can refer only to earlier generated columns.
        for (at, query) in self.queries.iter().enumerate().rev() {
            for bind in query.iter().flat_map(|query| &query.binds) {
                if let BindParameterSource::Old(source) = bind {
                    is_needed[*source] |= is_needed[at];
                }
            }
        }
        (0..=position).filter(|at| is_needed[*at]).try_for_each(|at| self.evaluate(engine, at, row))
    }

    /// As in MySQL, the existing rows were not validated, and a value that does not fit is adjusted.
    fn evaluate(&self, engine: &QueryEngine, position: usize, row: &mut [Value]) -> SqlResult<()> {
        let Some(query) = &self.queries[position] else { return Ok(()) };
        let column = &self.table.columns[position];

        row[position] = match evaluate_on_row(engine, query, &row_in_time_zone(&self.table, row, self.zone))?
        {
            Value::Null if column.nullable => Value::Null,
            Value::Null => null_replacement(column),
            value => convert_silently(value, column, self.zone)?,
        };
        Ok(())
    }
}
