//! The account that reads a system table: its privileges decide which rows and definitions it sees.

use std::sync::Arc;

use node_sql_catalog::accounts::{Privileges, Rights, Who};
use node_sql_catalog::catalog::{Catalog, Routine, TableDef};
use node_sql_catalog::context::Context;
use node_sql_types::error::SqlResult;
use node_sql_types::types::Value;

pub(crate) struct Viewer {
    pub(crate) account: Who,
    pub(crate) rights: Arc<Rights>,
}

impl Viewer {
    pub(crate) fn of(catalog: &dyn Catalog, ctx: &Context) -> SqlResult<Self> {
        let (account, roles) = {
            let session = ctx.session.lock();
            (session.account.clone(), session.roles.clone())
        };
        Ok(Self { rights: catalog.rights(&account, &roles)?, account })
    }

    /// Its privileges on a column. Without any it does not see the column.
    pub(super) fn on_column(&self, table: &TableDef, column: &str) -> Privileges {
        let all =
            Privileges::SELECT.and(Privileges::INSERT).and(Privileges::UPDATE).and(Privileges::REFERENCES);
        if table.id == 0 && (self.rights.is_all() || table.database == super::IS) {
            return Privileges::SELECT;
        }
        if self.rights.is_all() || table.temporary.is_some() {
            return all;
        }
        all.without(all.without(self.rights.on_column(&table.database, &table.name, column)))
    }

    /// Keeps the rows about columns that it sees. A row has the column's name at `place`.
    pub(super) fn of_columns(
        &self,
        table: &TableDef,
        place: usize,
        mut rows: Vec<Vec<Value>>,
    ) -> Vec<Vec<Value>> {
        rows.retain(|row| !self.on_column(table, &row[place].text()).is_empty());
        rows
    }

    pub(super) fn sees_triggers(&self, table: &TableDef) -> bool {
        self.rights.on_table(&table.database, &table.name).has(Privileges::TRIGGER)
    }

    pub(super) fn sees_view_definition(&self, view: &TableDef) -> bool {
        self.rights.sees_view_definition(&self.account, view)
    }

    pub(crate) fn sees_body(&self, routine: &Routine) -> bool {
        self.rights.sees_routine_body(&self.account, routine)
    }
}
