//! Schema change statements. They supply only what SQL would: the new definitions and the conversion of rows. The
//! protocol is the production code of [`node_schema_change`].
//!
//! They take no metadata locks, like the rebuilds of an upgrade, because safety must not depend on those.

use node_error_codes::ER_DUP_ENTRY;
use node_locks::runtime;
use node_schema_change::{
    CatalogSession, ChangePlan, ChangeSteps, RowBatches, RunningChange, TableChange, check_not_changing,
    drop_table, truncate_table,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::types::Value;
use node_store_api::row_store::StoreTxn;
use node_tables::catalog_rows::{decode, table_key, write_table};
use node_tables::definition::TableDef;
use node_tables::encoding::{decode_row, encode_row};

use super::schema_tables::{ROWS, TABLES, insert_row, new_table, reference_key, table_name, value_index};
use super::threads::sleep;
use crate::net::{MS, Micros};

/// The longest time that a slow statement spends on its rows.
const WORK_MAX: Micros = 300 * MS;

pub(super) fn random_below(limit: u64) -> u64 {
    runtime::random_u64() % limit
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StatementKind {
    Rebuild,
    /// The rebuild of two tables that an upgrade publishes together.
    RebuildBoth,
    /// Adds an index, and drops the oldest if there are two.
    ReplaceIndex,
    DropIndexes,
    /// Keeps the other table read-only too, as the parent table.
    AddForeignKey,
    SwapNames,
    Truncate,
    /// Drops the table, and creates it again.
    Drop,
    /// CREATE TABLE IF NOT EXISTS ... SELECT.
    Create,
}

#[derive(Clone, Debug)]
pub(super) struct SchemaStatement {
    kind: StatementKind,
    /// The statement's table, and the other one.
    pub(super) names: [TableName; 2],
}

impl SchemaStatement {
    pub(super) fn random() -> Self {
        let kind = match random_below(20) {
            0..5 => StatementKind::Rebuild,
            5..7 => StatementKind::RebuildBoth,
            7..11 => StatementKind::ReplaceIndex,
            11 => StatementKind::DropIndexes,
            12..17 => StatementKind::AddForeignKey,
            17 => StatementKind::SwapNames,
            18 => StatementKind::Truncate,
            _ => StatementKind::Drop,
        };
        let first = random_below(TABLES);
        Self { kind, names: [first, (first + 1) % TABLES].map(table_name) }
    }

    pub(super) fn create(table: u64) -> Self {
        Self { kind: StatementKind::Create, names: [table, (table + 1) % TABLES].map(table_name) }
    }

    pub(super) fn run(&self, session: &CatalogSession<'_>) -> SqlResult<()> {
        let [name, other] = &self.names;
        match self.kind {
            StatementKind::Create => create_filled_table(session, name),
            StatementKind::Drop => {
                session.transaction(|txn| {
                    match txn.lock(&table_key(&name.database, &name.table), session.wait)? {
                        Some(row) => drop_table(txn, &decode(&row)?),
                        None => Ok(()),
                    }
                })?;
                create_filled_table(session, name)
            }
            StatementKind::Truncate => session.transaction(|txn| {
                let (table, id) = (session.lock_table(txn, name)?, session.allocate_table_id(txn)?);
                truncate_table(txn, TableDef { comment: id.to_string(), ..table }, id)
            }),
            StatementKind::SwapNames => session.transaction(|txn| {
                let tables = [session.lock_table(txn, name)?, session.lock_table(txn, other)?];
                tables.into_iter().zip([other, name]).try_for_each(|(table, to)| {
                    write_table(
                        txn,
                        &TableDef { name: to.table.clone(), version: table.version + 1, ..table },
                    )
                })
            }),
            _ => session.change_tables(&mut AlterSteps { statement: self, session }),
        }
    }
}

/// Takes a long time in some statements, and fails in some.
fn work_on_rows() -> SqlResult<()> {
    if random_below(3) == 0 {
        sleep(random_below(WORK_MAX));
    }
    if random_below(6) == 0 { Err(SqlError::new(ER_DUP_ENTRY, "Duplicate entry")) } else { Ok(()) }
}

fn create_filled_table(session: &CatalogSession<'_>, name: &TableName) -> SqlResult<()> {
    let change = RunningChange::new(session.instance);
    let created = session.transaction(|txn| {
        if let Some(row) = txn.lock(&table_key(&name.database, &name.table), session.wait)? {
            return check_not_changing(&decode(&row)?).map(|()| None);
        }
        let id = session.allocate_table_id(txn)?;
        session.create_table(txn, new_table(name, id), Some(&change)).map(|()| Some(id))
    })?;
    let Some(id) = created else { return Ok(()) };
    let filled = work_on_rows().and_then(|()| {
        let table = session.read_definition(name)?;
        session.transaction(|txn| {
            for number in 0..ROWS / 2 {
                let row = [Value::Int(number as i64), Value::Int(0)];
                insert_row(txn, &table, &row)?;
                txn.put(reference_key(&table, number), encode_row(&table, &row))?;
            }
            session.publish_filled_table(txn, &change, &table)
        })
    });
    filled.inspect_err(|_| _ = session.cancel(&change, [id].into_iter()))
}

struct AlterSteps<'a> {
    statement: &'a SchemaStatement,
    session: &'a CatalogSession<'a>,
}

impl AlterSteps<'_> {
    fn plan_table(&self, txn: &mut dyn StoreTxn, name: &TableName) -> SqlResult<TableChange> {
        let old = self.session.lock_table(txn, name)?;
        let mut new = old.clone();
        match self.statement.kind {
            StatementKind::Rebuild | StatementKind::RebuildBoth => {
                new.id = self.session.allocate_table_id(txn)?
            }
            StatementKind::ReplaceIndex => {
                if new.indexes.len() > 2 {
                    new.indexes.remove(1);
                }
                new.indexes.push(value_index(new.next_index_id));
                new.next_index_id += 1;
            }
            StatementKind::DropIndexes => new.indexes.truncate(1),
            _ => {}
        }
        Ok(TableChange { old, new: Some(new) })
    }
}

impl ChangeSteps for AlterSteps<'_> {
    fn plan(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<ChangePlan> {
        let SchemaStatement { kind, names: [name, other] } = self.statement;
        let mut tables = vec![self.plan_table(txn, name)?];
        match kind {
            StatementKind::RebuildBoth => tables.push(self.plan_table(txn, other)?),
            StatementKind::AddForeignKey => {
                tables.push(TableChange { old: self.session.lock_table(txn, other)?, new: None });
            }
            _ => {}
        }
        Ok(ChangePlan { tables, reads_rows: *kind == StatementKind::AddForeignKey })
    }

    fn prepare(&mut self, session: &CatalogSession<'_>, tables: &[TableChange]) -> SqlResult<()> {
        for TableChange { old, new } in tables {
            let Some(new) = new else { continue };
            if new.id == old.id {
                session.build_added_indexes(old, new)?;
                continue;
            }
            let mut position = RowBatches::of_table(old.id);
            while let Some(rows) = session.read_batch(&mut position)? {
                session.transaction(|txn| {
                    rows.iter().try_for_each(|(_, row)| insert_row(txn, new, &decode_row(old, row)?))
                })?;
            }
        }
        work_on_rows()
    }
}
