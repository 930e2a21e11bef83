//! Changes of computed tables that say what is measured, or show what has been; histograms and checksums.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::catalog::IndexDef;
use node_sql_catalog::plan::{Checksum, Histograms, Measured, Statement, TableName};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quoted;

use super::ast::{Assignment, Body, ChangedRows, Expr, Item, Name, Query, Select, TableRef};
use super::binder::Binder;
use super::privileges::Usage;
use crate::system_tables;

/// What can be switched, by tables and the columns that name their rows.
const SWITCHES: [(&str, &str); 3] =
    [("setup_consumers", "NAME"), ("setup_instruments", "NAME"), ("threads", "PROCESSLIST_ID")];
const SWITCHED: [&str; 4] = ["ENABLED", "TIMED", "INSTRUMENTED", "HISTORY"];

impl Binder<'_> {
    /// UPDATE of what is measured; `None`: of something else.
    pub(super) fn switch(
        &mut self,
        rows: &ChangedRows,
        assignments: &[Assignment],
    ) -> SqlResult<Option<Statement>> {
        let TableRef::Table { name, .. } = &rows.tables else { return Ok(None) };
        let measures = self.database_of(name.database.as_deref()).is_ok_and(|it| it == "performance_schema");
        let found = SWITCHES.iter().find(|(table, _)| measures && table.eq_ignore_ascii_case(&name.name));
        let Some((table, key)) = found else { return Ok(None) };
        let mut items = vec![Item::Expr(Expr::column(key), None)];
        let mut columns = Vec::new();
        for assignment in assignments {
            let name = assignment.column.to_ascii_uppercase();
            if !SWITCHED.contains(&name.as_str()) {
                return Err(SqlError::wrong_perfschema_usage());
            }
            columns.push(name);
            items.push(Item::Expr(assignment.value.clone(), None));
        }
        let (from, filter) = (Some(rows.tables.clone()), rows.filter.clone());
        let query = Query::of(Body::Select(Box::new(Select { items, from, filter, ..Select::default() })));
        self.refuse_hidden_table("UPDATE", "performance_schema", table)?;
        let query = Box::new(self.whole_query(&query)?);
        if let Some(defined) = system_tables::table("performance_schema", table) {
            self.accesses.table(&defined, Usage::Change, self.ctx.session);
        }
        let source = ("performance_schema".to_owned(), (*table).to_owned());
        columns.iter().for_each(|column| self.accesses.require(Some(&source), column, Privileges::UPDATE));
        Ok(Some(Statement::Measured(Measured::Set { table: (*table).to_owned(), columns, query })))
    }

    pub(super) fn checksum(&mut self, names: &[Name], quick: bool) -> SqlResult<Statement> {
        let mut tables = Vec::new();
        for name in names {
            let database = self.database_of(name.database.as_deref())?;
            let found = self.ctx.catalog.table(&database, &name.name)?;
            tables.push((format!("{database}.{}", name.name), found));
        }
        self.cacheable = false;
        Ok(Statement::Checksum(Checksum { tables, quick }))
    }

    /// ANALYZE TABLE … UPDATE HISTOGRAM and DROP HISTOGRAM.
    pub(super) fn histograms(
        &mut self,
        name: &Name,
        mut columns: Vec<String>,
        buckets: Option<u32>,
    ) -> SqlResult<Statement> {
        let table = self.table(name)?;
        if table.view.is_some() || table.id == 0 {
            return Err(SqlError::wrong_kind(&table.database, &table.name, "BASE TABLE"));
        }
        columns.sort();
        columns.dedup();
        let mut all = Vec::new();
        for written in columns {
            let Some(place) = table.column(&written) else {
                all.push((written, Err("does not exist.")));
                continue;
            };
            let column = table.columns[place].name.clone();
            let alone = |index: &IndexDef| index.unique && index.columns == [place];
            if table.indexes.iter().any(alone) {
                all.push((column, Err("is covered by a single-part unique index.")));
                continue;
            }
            let of = quoted(&column);
            let from = format!("{}.{}", quoted(&table.database), quoted(&table.name));
            let sql = format!("SELECT {of}, COUNT(*) FROM {from} GROUP BY {of} ORDER BY {of}");
            all.push((column, Ok(self.own_query(&sql)?)));
        }
        self.cacheable = false;
        Ok(Statement::Histograms(Histograms { table, columns: all, buckets }))
    }
}

/// TRUNCATE of a computed table.
pub(super) fn forget(name: &TableName) -> Option<Statement> {
    let table = system_tables::table(&name.database, &name.table)?;
    let forgets = table.database == "performance_schema" || table.name.contains("_log");
    let (database, table) = (table.database.clone(), table.name.clone());
    forgets.then_some(Statement::Measured(Measured::Forget { database, table }))
}
