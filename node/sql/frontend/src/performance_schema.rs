//! Binding of UPDATE and TRUNCATE on `performance_schema` and log tables, and of histogram and CHECKSUM TABLE
//! statements.

use node_sql_catalog::plan::{
    ChecksumTable, HistogramError, HistogramUpdate, InstrumentationChange, Statement,
};
use node_sql_parser::ast::{
    Assignment, Expr, QualifiedName, Query, QueryBody, RowSelectionClauses, Select, SelectListItem, TableRef,
};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::schema::TableName;
use node_tables::definition::IndexDef;

use super::binder::Binder;
use super::privileges::TableUsage;
use crate::system_tables;

/// The updatable `performance_schema` tables, each with its key column.
const SETUP_TABLES: [(&str, &str); 3] =
    [("setup_consumers", "NAME"), ("setup_instruments", "NAME"), ("threads", "PROCESSLIST_ID")];
const UPDATABLE_COLUMNS: [&str; 4] = ["ENABLED", "TIMED", "INSTRUMENTED", "HISTORY"];

impl Binder<'_> {
    /// Binds an UPDATE that enables or disables instrumentation. Returns `None` for any other table.
    pub(super) fn bind_setup_table_update(
        &mut self,
        rows: &RowSelectionClauses,
        assignments: &[Assignment],
    ) -> SqlResult<Option<Statement>> {
        let TableRef::Table { name, .. } = &rows.tables else { return Ok(None) };
        let is_performance_schema =
            self.resolve_database(name.database.as_deref()).is_ok_and(|it| it == "performance_schema");
        let found = SETUP_TABLES
            .iter()
            .find(|(table, _)| is_performance_schema && table.eq_ignore_ascii_case(&name.name));
        let Some((table, key)) = found else { return Ok(None) };
        let mut items = vec![SelectListItem::Expr(Expr::column(key), None)];
        let mut columns = Vec::new();
        for assignment in assignments {
            let name = assignment.column.to_ascii_uppercase();
            if !UPDATABLE_COLUMNS.contains(&name.as_str()) {
                return Err(SqlError::wrong_perfschema_usage());
            }
            columns.push(name);
            items.push(SelectListItem::Expr(assignment.value.clone(), None));
        }
        let (from, filter) = (Some(rows.tables.clone()), rows.filter.clone());
        let query = Query::from_body(QueryBody::Select(Box::new(Select {
            items,
            from,
            filter,
            ..Select::default()
        })));
        self.require_any_table_privilege("UPDATE", "performance_schema", table)?;
        let query = Box::new(self.plan_query(&query)?);
        if let Some(defined) = system_tables::table("performance_schema", table) {
            self.output.accesses.record_table(&defined, TableUsage::Change, self.ctx.session);
        }
        let source = ("performance_schema".to_owned(), (*table).to_owned());
        columns
            .iter()
            .for_each(|column| self.output.accesses.require(Some(&source), column, Privileges::UPDATE));
        Ok(Some(Statement::Instrumentation(InstrumentationChange::Set {
            table: (*table).to_owned(),
            columns,
            query,
        })))
    }

    pub(super) fn bind_checksum(&mut self, names: &[QualifiedName], quick: bool) -> SqlResult<Statement> {
        let mut tables = Vec::new();
        for name in names {
            let database = self.resolve_database(name.database.as_deref())?;
            let found = self.ctx.catalog.table(&database, &name.name)?;
            tables.push((format!("{database}.{}", name.name), found));
        }
        self.output.cacheable = false;
        Ok(Statement::Checksum(ChecksumTable { tables, quick }))
    }

    /// Binds ANALYZE TABLE … UPDATE HISTOGRAM or DROP HISTOGRAM.
    pub(super) fn bind_histograms(
        &mut self,
        name: &QualifiedName,
        mut columns: Vec<String>,
        buckets: Option<u32>,
    ) -> SqlResult<Statement> {
        let table = self.resolve_table(name)?;
        if table.view.is_some() || table.id == 0 {
            return Err(SqlError::wrong_object_type(&table.database, &table.name, "BASE TABLE"));
        }
        columns.sort();
        columns.dedup();
        let mut all = Vec::new();
        for written in columns {
            let Some(ordinal) = table.column(&written) else {
                all.push((written.clone(), Err(HistogramError::UnknownColumn(written))));
                continue;
            };
            let column = table.columns[ordinal].name.clone();
            let is_single_column_key = |index: &IndexDef| index.unique && index.columns == [ordinal];
            if table.indexes.iter().any(is_single_column_key) {
                all.push((column.clone(), Err(HistogramError::UniqueColumn(column))));
                continue;
            }
            let quoted_column = quote_identifier(&column);
            let from = format!("{}.{}", quote_identifier(&table.database), quote_identifier(&table.name));
            let sql = format!(
                "SELECT {quoted_column}, COUNT(*) FROM {from} GROUP BY {quoted_column} ORDER BY {quoted_column}"
            );
            all.push((column, Ok(self.plan_internal_query(&sql)?)));
        }
        self.output.cacheable = false;
        Ok(Statement::Histograms(HistogramUpdate { table, columns: all, buckets }))
    }
}

/// Plans TRUNCATE of a `performance_schema` or log table. Returns `None` for any other table.
pub(super) fn plan_system_table_truncate(name: &TableName) -> Option<Statement> {
    let table = system_tables::table(&name.database, &name.table)?;
    let is_truncatable = table.database == "performance_schema" || table.name.contains("_log");
    let (database, table) = (table.database.clone(), table.name.clone());
    is_truncatable.then_some(Statement::Instrumentation(InstrumentationChange::Truncate { database, table }))
}
