//! Per-row expressions of a table definition: defaults, generated columns, CHECK constraints and partition
//! conditions.

use std::sync::Arc;

use node_error_codes::ER_CHECK_CONSTRAINT_VIOLATED;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::{BindParameterSource, Query};
use node_sql_catalog::schema::partitions::any_partition_predicate;
use node_sql_frontend::{TranslateContext, translate_for_column, translate_row_expression};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use crate::connection::{BindValues, QueryEngine, with_translate_context};
use crate::virtual_columns::VirtualColumns;

/// The per-row expressions of one table, translated to SQLite queries.
pub(crate) struct RowExpressions {
    /// Expression defaults, by column position.
    defaults: Vec<(usize, Query)>,
    generated: Vec<(usize, Query)>,
    /// Enforced CHECK constraints with their names.
    checks: Vec<(String, Query)>,
    /// For a partitioned table: a query that tests whether a row belongs to any partition, and a query for
    /// the value to show in the error if it does not.
    partition_check: Option<(Query, Query)>,
    pub(crate) virtual_columns: VirtualColumns,
}

impl RowExpressions {
    /// Translates a table's per-row expressions. Returns `None` if it has none.
    pub(crate) fn for_table(
        table: &Arc<TableDef>,
        engine: &QueryEngine,
        catalog: &dyn Catalog,
    ) -> SqlResult<Option<Self>> {
        let checked = table.checks.iter().any(|check| check.enforced);
        let plain = |column: &ColumnDef| {
            column.generated.is_none() && !matches!(column.default, Some(ColumnDefault::Expression(_)))
        };
        let partitioning = table.partitioning.as_ref();
        let fits = partitioning
            .and_then(|all| Some((any_partition_predicate(all, table)?, all.unmatched_value_sql())));
        if !checked && fits.is_none() && table.columns.iter().all(plain) {
            return Ok(None);
        }
        let translate = |text: &str| {
            with_translate_context(&engine.context, catalog, |ctx| translate_row_expression(text, table, ctx))
        };
        let (mut defaults, mut checks) = (Vec::new(), Vec::new());
        for (position, column) in table.columns.iter().enumerate() {
            if let Some(ColumnDefault::Expression(text)) = &column.default {
                let translate =
                    |ctx: &TranslateContext<'_>| translate_for_column(text, table, Some(column), ctx);
                defaults.push((position, with_translate_context(&engine.context, catalog, translate)?));
            }
        }
        let generated = translate_generated_columns(table, engine, catalog, |_| true)?;
        for check in table.checks.iter().filter(|check| check.enforced) {
            checks.push((check.name.clone(), translate(&check.expression)?));
        }
        let partition_check = match fits {
            Some((fits, value)) => Some((translate(&fits)?, translate(&value)?)),
            None => None,
        };
        let virtual_columns = VirtualColumns::from_translated(table, engine, &generated);
        Ok(Some(Self { defaults, generated, checks, partition_check, virtual_columns }))
    }

    pub(crate) fn reads_column(&self, position: usize) -> bool {
        let of_columns = self.defaults.iter().chain(&self.generated).map(|(_, query)| query);
        let queries = of_columns
            .chain(self.checks.iter().map(|(_, query)| query))
            .chain(self.partition_check.iter().map(|(fits, _)| fits));
        queries
            .flat_map(|query| &query.binds)
            .any(|bind| matches!(bind, BindParameterSource::Old(at) if *at == position))
    }

    /// Evaluates a column's default expression against the other columns of the row.
    pub(crate) fn evaluate_default(
        &self,
        engine: &QueryEngine,
        column: usize,
        row: &[Value],
    ) -> SqlResult<Value> {
        let Some((_, query)) = self.defaults.iter().find(|(position, _)| *position == column) else {
            return Ok(Value::Null);
        };
        evaluate_on_row(engine, query, row)
    }

    /// Computes the generated columns whose positions `is_needed` accepts.
    pub(crate) fn compute_generated_columns(
        &self,
        engine: &QueryEngine,
        table: &TableDef,
        row: &mut [Value],
        to_session_row: &dyn Fn(&[Value]) -> Vec<Value>,
        convert: &mut dyn FnMut(Value, &ColumnDef) -> SqlResult<Value>,
        is_needed: impl Fn(usize) -> bool,
    ) -> SqlResult<()> {
        for (position, query) in self.generated.iter().filter(|(position, _)| is_needed(*position)) {
            row[*position] =
                convert(evaluate_on_row(engine, query, &to_session_row(row))?, &table.columns[*position])?;
        }
        Ok(())
    }

    /// Computes the generated columns, then evaluates the CHECK constraints and the partition condition.
    /// `to_session_row` returns the row as statements see it, and `convert` converts a value to a column's
    /// type.
    pub(crate) fn apply(
        &self,
        engine: &QueryEngine,
        table: &TableDef,
        row: &mut [Value],
        to_session_row: &dyn Fn(&[Value]) -> Vec<Value>,
        convert: &mut dyn FnMut(Value, &ColumnDef) -> SqlResult<Value>,
    ) -> SqlResult<()> {
        self.compute_generated_columns(engine, table, row, to_session_row, convert, |_| true)?;
        self.check_row(engine, row, to_session_row)
    }

    /// Evaluates the CHECK constraints and the partition condition.
    pub(crate) fn check_row(
        &self,
        engine: &QueryEngine,
        row: &[Value],
        to_session_row: &dyn Fn(&[Value]) -> Vec<Value>,
    ) -> SqlResult<()> {
        let evaluate = |query: &Query, row: &[Value]| evaluate_on_row(engine, query, &to_session_row(row));
        for (name, query) in &self.checks {
            // A NULL result does not violate a CHECK constraint.
            let value = evaluate(query, row)?;
            if !value.is_null() && node_sql_types::numeric_order::parse_leading_double(&value.text()) == 0.0 {
                return Err(SqlError::new(
                    ER_CHECK_CONSTRAINT_VIOLATED,
                    format!("Check constraint '{name}' is violated."),
                ));
            }
        }
        if let Some((fits, value)) = &self.partition_check
            && evaluate(fits, row)?.text() != "1"
        {
            let value = evaluate(value, row)?.display();
            return Err(SqlError::no_partition(value.as_deref().unwrap_or("NULL")));
        }
        Ok(())
    }
}

/// Translates the generated columns that `is_needed` accepts, and returns each with its position.
pub(crate) fn translate_generated_columns(
    table: &Arc<TableDef>,
    engine: &QueryEngine,
    catalog: &dyn Catalog,
    is_needed: impl Fn(&ColumnDef) -> bool,
) -> SqlResult<Vec<(usize, Query)>> {
    let mut queries = Vec::new();
    for (position, column) in table.columns.iter().enumerate().filter(|(_, column)| is_needed(column)) {
        let Some(by) = &column.generated else { continue };
        let translate =
            |ctx: &TranslateContext<'_>| translate_for_column(&by.expression, table, Some(column), ctx);
        queries.push((position, with_translate_context(&engine.context, catalog, translate)?));
    }
    Ok(queries)
}

pub(crate) fn evaluate_on_row(engine: &QueryEngine, query: &Query, row: &[Value]) -> SqlResult<Value> {
    let found = engine.query_one_row(query, BindValues { old: row, ..BindValues::default() }, true)?;
    Ok(found.into_iter().next().unwrap_or(Value::Null))
}
