//! What a table's definition computes and demands of each row: defaults, generated columns and CHECK.

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, ColumnDef, Default, TableDef};
use node_sql_catalog::plan::Query;
use node_sql_frontend::{translate_for_column, translate_on_row};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use crate::connection::{BindValues, Engine, with_translation};

/// Expressions over the columns of one row.
pub(crate) struct RowRules {
    /// DEFAULT (expression).
    defaults: Vec<(usize, Query)>,
    generated: Vec<(usize, Query)>,
    /// By their names.
    checks: Vec<(String, Query)>,
    /// Whether the row has a partition, and what an error says of one that has none.
    placed: Option<(Query, Query)>,
}

impl RowRules {
    /// Those of a table; `None` if it has none.
    pub(crate) fn of(
        table: &Arc<TableDef>,
        engine: &Engine,
        catalog: &dyn Catalog,
    ) -> SqlResult<Option<Self>> {
        let checked = table.checks.iter().any(|check| check.enforced);
        let plain = |column: &ColumnDef| {
            column.generated.is_none() && !matches!(column.default, Some(Default::Expression(_)))
        };
        let partitioning = table.partitioning.as_ref();
        let fits = partitioning.and_then(|all| Some((all.condition_of_all(table)?, all.value())));
        if !checked && fits.is_none() && table.columns.iter().all(plain) {
            return Ok(None);
        }
        let translate =
            |text: &str| with_translation(&engine.context, catalog, |ctx| translate_on_row(text, table, ctx));
        let for_column = |text: &str, column: &ColumnDef| {
            with_translation(&engine.context, catalog, |ctx| {
                translate_for_column(text, table, Some(&column.ty), ctx)
            })
        };
        let (mut defaults, mut generated, mut checks) = (Vec::new(), Vec::new(), Vec::new());
        for (place, column) in table.columns.iter().enumerate() {
            if let Some(Default::Expression(text)) = &column.default {
                defaults.push((place, for_column(text, column)?));
            }
            if let Some(by) = &column.generated {
                generated.push((
                    place,
                    match column.ty {
                        ColumnType::Json => for_column(&by.expression, column)?,
                        _ => translate(&by.expression)?,
                    },
                ));
            }
        }
        for check in table.checks.iter().filter(|check| check.enforced) {
            checks.push((check.name.clone(), translate(&check.expression)?));
        }
        let placed = match fits {
            Some((fits, value)) => Some((translate(&fits)?, translate(&value)?)),
            None => None,
        };
        Ok(Some(Self { defaults, generated, checks, placed }))
    }

    /// What a column is by default in a row whose other columns are known.
    pub(crate) fn default_of(&self, engine: &Engine, column: usize, row: &[Value]) -> SqlResult<Value> {
        let Some((_, query)) = self.defaults.iter().find(|(place, _)| *place == column) else {
            return Ok(Value::Null);
        };
        value_of(engine, query, row)
    }

    /// Computes the generated columns.
    pub(crate) fn generate(
        &self,
        engine: &Engine,
        table: &TableDef,
        row: &mut [Value],
        shown: &dyn Fn(&[Value]) -> Vec<Value>,
        fit: &mut dyn FnMut(Value, &ColumnDef) -> SqlResult<Value>,
    ) -> SqlResult<()> {
        for (place, query) in &self.generated {
            row[*place] = fit(value_of(engine, query, &shown(row))?, &table.columns[*place])?;
        }
        Ok(())
    }

    /// Computes the generated columns and looks at the checks. `shown` gives the row as statements see it, `fit` brings a
    /// value into a column's type.
    pub(crate) fn apply(
        &self,
        engine: &Engine,
        table: &TableDef,
        row: &mut [Value],
        shown: &dyn Fn(&[Value]) -> Vec<Value>,
        fit: &mut dyn FnMut(Value, &ColumnDef) -> SqlResult<Value>,
    ) -> SqlResult<()> {
        self.generate(engine, table, row, shown, fit)?;
        let value_of = |query: &Query, row: &[Value]| value_of(engine, query, &shown(row));
        for (name, query) in &self.checks {
            // NULL does not violate it.
            let value = value_of(query, row)?;
            if !value.is_null() && node_sql_types::numeric_order::leading_double(&value.text()) == 0.0 {
                return Err(SqlError::new(3819, format!("Check constraint '{name}' is violated.")));
            }
        }
        if let Some((fits, value)) = &self.placed
            && value_of(fits, row)?.text() != "1"
        {
            let value = value_of(value, row)?.display();
            return Err(SqlError::no_partition(value.as_deref().unwrap_or("NULL")));
        }
        Ok(())
    }
}

fn value_of(engine: &Engine, query: &Query, row: &[Value]) -> SqlResult<Value> {
    let found = engine.one_row(query, BindValues { old: row, ..BindValues::default() }, true)?;
    Ok(found.into_iter().next().unwrap_or(Value::Null))
}
