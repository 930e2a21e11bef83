//! ALTER TABLE … EXCHANGE PARTITION. Partitions do not affect how rows are stored, so both tables are copied.

use std::collections::HashSet;
use std::sync::Arc;

use node_error_codes::{
    ER_PARTITION_EXCHANGE_FOREIGN_KEY, ER_PARTITION_EXCHANGE_PART_TABLE,
    ER_PARTITION_INSTEAD_OF_SUBPARTITION, ER_ROW_DOES_NOT_MATCH_PARTITION, ER_TABLES_DIFFERENT_METADATA,
};
use node_schema_change::{CatalogSession, ChangePlan, ChangeSteps, RowBatches, TableChange};
use node_sql_catalog::schema::partitions::predicate_for_names;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, TableName};
use node_store_api::row_store::{Key, ReadMode, StoreTxn};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::decode_row;

use super::DdlExecutor;
use super::partitions::not_partitioned_error;
use crate::auto_increment::{largest_used_value, record_used_value};
use crate::virtual_columns::VirtualColumns;

struct ExchangeSteps<'s, 'a> {
    executor: &'s mut DdlExecutor<'a>,
    /// The partitioned table, and the other one.
    names: [&'s TableName; 2],
    partition: &'s str,
    /// The condition for the partition's rows.
    condition: String,
}

impl ChangeSteps for ExchangeSteps<'_, '_> {
    fn plan(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<ChangePlan> {
        let executor = &mut *self.executor;
        let (partitioned, other) =
            (executor.lock_table(txn, self.names[0])?, executor.lock_table(txn, self.names[1])?);
        self.condition = executor.validate_exchange(&partitioned, self.partition, &other)?;
        let mut tables = Vec::new();
        for old in [partitioned, other] {
            let mut new = old.clone();
            executor.choose_weights(txn, (Some(&old), &mut new), true, &[])?;
            new.id = executor.next_table_id(txn)?;
            executor.changing_tables.push(old.id);
            tables.push(TableChange { old, new: Some(new) });
        }
        executor.has_garbage = true;
        Ok(ChangePlan { tables, reads_rows: true })
    }

    fn prepare(&mut self, session: &CatalogSession<'_>, tables: &[TableChange]) -> SqlResult<()> {
        self.executor.claim.clone_from(&session.claim);
        let result = self.executor.exchange_rows(tables, &self.condition);
        self.executor.claim = None;
        result
    }

    /// A table's counter stays above its own earlier values and those that it has received.
    fn adjust(&mut self, txn: &mut dyn StoreTxn, current: &TableDef, new: &mut TableDef) -> SqlResult<()> {
        let Some(column) = new.auto_increment_column() else { return Ok(()) };
        let store = &**self.executor.store;
        let before = largest_used_value(current, column, txn, ReadMode::Latest)?;
        let received = largest_used_value(new, column, txn, ReadMode::Latest)?;
        let last = before.max(received).max(store.last_auto_increment(current.id).unwrap_or(0));
        if last > 0 { Ok(record_used_value(store, txn, new.id, last)?) } else { Ok(()) }
    }

    fn finish(&mut self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        self.executor.log_statement(txn)
    }
}

impl DdlExecutor<'_> {
    pub(super) fn exchange_partition(
        &mut self,
        table: &TableName,
        partition: &str,
        other: &TableName,
    ) -> SqlResult<()> {
        let session = self.catalog_session();
        let condition = String::new();
        session.change_tables(&mut ExchangeSteps {
            executor: self,
            names: [table, other],
            partition,
            condition,
        })
    }

    /// Returns the condition for the partition's rows.
    fn validate_exchange(&self, table: &TableDef, partition: &str, other: &TableDef) -> SqlResult<String> {
        let all = table.partitioning.as_ref().ok_or_else(not_partitioned_error)?;
        let refuse = |code, what: &str| {
            Err(SqlError::new(code, format!("Table to exchange with partition {what}: '{}'", other.name)))
        };
        if other.partitioning.is_some() {
            return refuse(ER_PARTITION_EXCHANGE_PART_TABLE, "is partitioned");
        }
        if [table, other].iter().any(|it| !it.foreign_keys.is_empty())
            || !self.children_of(table)?.is_empty()
            || !self.children_of(other)?.is_empty()
        {
            return refuse(ER_PARTITION_EXCHANGE_FOREIGN_KEY, "has foreign key references");
        }
        let condition = predicate_for_names(all, table, &[partition.to_owned()])?;
        if all
            .partitions
            .iter()
            .any(|it| it.name.eq_ignore_ascii_case(partition) && !it.subpartitions.is_empty())
        {
            return Err(SqlError::new(
                ER_PARTITION_INSTEAD_OF_SUBPARTITION,
                "Subpartitioned table, use subpartition instead of partition",
            ));
        }
        if !has_same_structure(table, other) {
            return Err(SqlError::new(ER_TABLES_DIFFERENT_METADATA, "Tables have different definitions"));
        }
        Ok(condition)
    }

    fn exchange_rows(&mut self, tables: &[TableChange], condition: &str) -> SqlResult<()> {
        let [
            TableChange { old: table, new: Some(new_table) },
            TableChange { old: other, new: Some(new_other) },
        ] = tables
        else {
            return Err(SqlError::internal("an exchange needs two tables"));
        };
        // Even WITHOUT VALIDATION, a row cannot be stored in the wrong partition.
        if !self.find_matching_rows(other, &format!("({condition}) IS NOT TRUE"))?.is_empty() {
            return Err(SqlError::new(
                ER_ROW_DOES_NOT_MATCH_PARTITION,
                "Found a row that does not match the partition",
            ));
        }
        let leaving: HashSet<Key> = self.find_matching_rows(table, condition)?.into_iter().collect();
        self.copy_selected_rows(table, new_table, |key| !leaving.contains(key))?;
        self.copy_selected_rows(table, new_other, |key| leaving.contains(key))?;
        self.copy_selected_rows(other, new_table, |_| true)
    }

    fn copy_selected_rows(
        &mut self,
        from: &TableDef,
        to: &TableDef,
        is_selected: impl Fn(&Key) -> bool,
    ) -> SqlResult<()> {
        let virtual_columns = VirtualColumns::new(&Arc::new(from.clone()), self.engine)?;
        let mut position = RowBatches::of_table(from.id);
        while let Some(batch) = self.catalog_session().read_batch(&mut position)? {
            let mut rows = Vec::new();
            for (_, row) in batch.iter().filter(|(key, _)| is_selected(key)) {
                let mut row = decode_row(from, row)?;
                virtual_columns.compute_all(self.engine, &mut row)?;
                rows.push(row);
            }
            self.write_rows(to, &rows)?;
        }
        Ok(())
    }
}

/// Returns whether the tables have the same columns, indexes and enforced constraints.
fn has_same_structure(table: &TableDef, other: &TableDef) -> bool {
    let is_same_column = |(a, b): (&ColumnDef, &ColumnDef)| {
        a.has_name(&b.name) && (&a.ty, a.nullable, &a.generated) == (&b.ty, b.nullable, &b.generated)
    };
    let is_in_other = |index: &IndexDef| {
        other.index(&index.name).is_some_and(|it| {
            (&it.columns, &it.prefixes, it.unique) == (&index.columns, &index.prefixes, index.unique)
        })
    };
    let checks = |table: &TableDef| -> HashSet<String> {
        table.checks.iter().filter(|check| check.enforced).map(|check| check.expression.clone()).collect()
    };
    (table.columns.len(), table.indexes.len()) == (other.columns.len(), other.indexes.len())
        && table.columns.iter().zip(&other.columns).all(is_same_column)
        && table.indexes.iter().all(is_in_other)
        && checks(table) == checks(other)
}
