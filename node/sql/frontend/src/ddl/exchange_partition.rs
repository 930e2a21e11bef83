//! Binds the second table of ALTER TABLE … EXCHANGE PARTITION.

use node_error_codes::ER_PARTITION_EXCHANGE_TEMP_TABLE;
use node_sql_parser::ast::{AlterAction, PartitionChange};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;

use crate::binder::Binder;

impl Binder<'_> {
    pub(crate) fn resolve_exchanged_table(&self, name: &TableName) -> SqlResult<TableName> {
        let database = self.resolve_database(Some(name.database.as_str()).filter(|it| !it.is_empty()))?;
        Ok(TableName { database, table: name.table.clone() })
    }

    pub(super) fn bind_exchange_partition(
        &self,
        partition: String,
        name: &TableName,
    ) -> SqlResult<AlterAction> {
        let table = self.resolve_exchanged_table(name)?;
        if self.ctx.catalog.table(&table.database, &table.table)?.is_some_and(|it| it.temporary.is_some()) {
            let text = format!("Table to exchange with partition is temporary: '{}'", table.table);
            return Err(SqlError::new(ER_PARTITION_EXCHANGE_TEMP_TABLE, text));
        }
        Ok(AlterAction::Partitions(PartitionChange::Exchange { partition, table }))
    }
}
