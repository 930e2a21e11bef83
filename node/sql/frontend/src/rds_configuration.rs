//! Binding of UPDATE on `mysql.rds_configuration`.

use node_sql_catalog::plan::Statement;
use node_sql_parser::ast::{
    Assignment, Query, QueryBody, RowSelectionClauses, Select, SelectListItem, TableRef,
};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};

use super::binder::Binder;
use super::privileges::TableUsage;
use crate::system_tables;

const DATABASE: &str = "mysql";
const TABLE: &str = "rds_configuration";

impl Binder<'_> {
    /// Binds an UPDATE of the table's `value` column. Returns `None` for any other table.
    pub(super) fn bind_rds_configuration_update(
        &mut self,
        rows: &RowSelectionClauses,
        assignments: &[Assignment],
    ) -> SqlResult<Option<Statement>> {
        let TableRef::Table { name, .. } = &rows.tables else { return Ok(None) };
        if name.name != TABLE || self.resolve_database(name.database.as_deref())? != DATABASE {
            return Ok(None);
        }
        self.require_any_table_privilege("UPDATE", DATABASE, TABLE)?;
        let value = match assignments {
            [assignment] if assignment.column.eq_ignore_ascii_case("value") => assignment.value.clone(),
            _ => return Err(SqlError::unsupported("changing columns of rds_configuration other than value")),
        };
        let select = Select {
            items: vec![SelectListItem::Expr(value, None)],
            from: Some(rows.tables.clone()),
            filter: rows.filter.clone(),
            ..Select::default()
        };
        let query = self.plan_query(&Query::from_body(QueryBody::Select(Box::new(select))))?;
        if let Some(table) = system_tables::table(DATABASE, TABLE) {
            self.output.accesses.record_table(&table, TableUsage::Change, self.ctx.session);
        }
        self.output.accesses.require(
            Some(&(DATABASE.to_owned(), TABLE.to_owned())),
            "value",
            Privileges::UPDATE,
        );
        Ok(Some(Statement::SetRdsConfiguration(query)))
    }
}
