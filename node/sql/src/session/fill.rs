//! CREATE TABLE … SELECT: a table comes with its rows, or not at all.
//!
//! Its definition is there before them, so that nobody else takes the name, and is *unfilled*: other instances know no such
//! table, and sessions of this one wait for it. The transaction that brings the rows makes it whole. If that never comes, the
//! next writer throws the table away, or whoever wants the name.

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, TableDef, TableState};
use node_sql_catalog::catalog_rows::pending_key;
use node_sql_catalog::context::Instance;
use node_sql_catalog::plan::{Insert, InsertSource, Selected, Statement, TableName};
use node_sql_types::error::{SqlError, SqlResult};

use super::Session;
use crate::change::Changed;
use crate::connection::BindValues;
use crate::ddl::write_table;

/// While it lives, sessions of this instance know a table of that name that is not whole yet.
pub(super) struct Filling {
    instance: Arc<Instance>,
    name: (String, String),
}

impl Drop for Filling {
    fn drop(&mut self) {
        self.instance.filling.lock().remove(&self.name);
    }
}

impl Session {
    pub(super) fn begin_to_fill(&self, table: &TableDef) -> Filling {
        let (instance, name) = (self.context.instance.clone(), (table.database.clone(), table.name.clone()));
        instance.filling.lock().insert(name.clone());
        Filling { instance, name }
    }

    /// Puts the rows into the new table; without them there is none.
    pub(super) fn fill(
        &mut self,
        table: &TableDef,
        select: &Selected,
        temporary: bool,
        values: BindValues<'_>,
    ) -> SqlResult<Changed> {
        let (database, name) = (table.database.clone(), table.name.clone());
        self.catalog_at_plan = self.store.catalog_version();
        let view = if temporary { self.view() } else { self.view().of_all_sessions() };
        let created = view.table(&database, &name)?;
        let created = created.ok_or_else(|| SqlError::no_such_table(&database, &name))?;
        let insert = Statement::Insert(Insert {
            table: created.clone(),
            kind: select.kind,
            columns: select.columns.clone(),
            source: InsertSource::Select(select.query.clone()),
            on_duplicate: None,
            through: None,
        });
        if temporary {
            let filled = self.change(&insert, values);
            if filled.is_err() {
                self.drop_temporary(&[TableName { database, table: name }], true, true)?;
            }
            return filled;
        }
        // Its rows, and that it is whole, are one transaction.
        self.start(Some(false));
        let filled = self.change(&insert, values).and_then(|changed| {
            self.make_whole(&created)?;
            self.commit()?;
            Ok(changed)
        });
        if filled.is_err() {
            self.forget_transaction();
            self.define_with(|definer| definer.discard_unfilled(created.id))?;
        }
        filled
    }

    fn make_whole(&self, table: &TableDef) -> SqlResult<()> {
        let mut slot = self.slot.lock();
        let txn = slot.txn.as_mut().ok_or_else(|| SqlError::internal("no open transaction"))?;
        txn.delete(pending_key(table.id))?;
        match table.state {
            TableState::Unfilled => {
                let whole =
                    TableDef { state: TableState::Public, version: table.version + 1, ..table.clone() };
                write_table(&mut **txn, &whole)
            }
            TableState::Public | TableState::ReadOnly => Ok(()),
        }
    }
}
