//! The order in which a rebuild copies the rows. A table without a key keeps that order, and a new AUTO_INCREMENT column
//! numbers the rows in it.

use bytes::Bytes;
use node_schema_change::{CatalogSession, RowBatches};
use node_sql_parser::ast::{AlterAction, SortColumn};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};
use node_store_api::row_store::{Key, ReadMode};
use node_tables::definition::TableDef;
use node_tables::encoding::{decode_row, push_key};

use super::mysql_equivalence::{clustering_candidates, numbering_index};

/// Maximum size of the keys that ALTER TABLE … ORDER BY sorts in memory.
const SORTED_BYTES_MAX: usize = 256 << 20;
/// The size of the rows above which a batch of sorted rows ends.
const BATCH_BYTES: usize = 256 << 10;
const BATCH_ROWS: usize = 256;

/// Returns the columns of ALTER TABLE … ORDER BY. InnoDB ignores them if it keeps the new table in the order of a key.
pub(in crate::ddl) fn requested_order<'a>(actions: &[&'a AlterAction], new: &TableDef) -> &'a [SortColumn] {
    let order = actions.iter().find_map(|action| match action {
        AlterAction::OrderBy(columns) => Some(columns.as_slice()),
        _ => None,
    });
    order.filter(|_| clustering_candidates(new).is_empty()).unwrap_or_default()
}

/// The rows that a rebuild has yet to copy.
pub(super) enum RemainingRows {
    InKeyOrder(RowBatches),
    /// The row keys, the next one last.
    Sorted(Vec<Key>),
}

impl RemainingRows {
    pub(super) fn new(
        session: &CatalogSession<'_>,
        (old, new): (&TableDef, &TableDef),
        order: &[SortColumn],
    ) -> SqlResult<Self> {
        if !order.is_empty() {
            return sorted_row_keys(session, old, order).map(Self::Sorted);
        }
        Ok(Self::InKeyOrder(numbering_index(old, new).map_or_else(
            || RowBatches::of_table(old.id),
            |index| RowBatches::in_index_order(old.id, index.id),
        )))
    }

    /// Returns the next rows, or `None` after the last one.
    pub(super) fn read_batch(
        &mut self,
        session: &CatalogSession<'_>,
    ) -> SqlResult<Option<Vec<(Key, Bytes)>>> {
        let keys = match self {
            Self::InKeyOrder(position) => return session.read_batch(position),
            Self::Sorted(keys) if keys.is_empty() => return Ok(None),
            Self::Sorted(keys) => keys,
        };
        session.check_not_killed()?;
        let rows = session.transaction(|txn| {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            for key in keys.iter().rev().take(BATCH_ROWS) {
                let row = txn.get(key, ReadMode::Latest)?;
                let row = row.ok_or_else(|| SqlError::internal("a row has disappeared during a rebuild"))?;
                bytes += row.len();
                rows.push((key.clone(), row));
                if bytes > BATCH_BYTES {
                    break;
                }
            }
            Ok(rows)
        })?;
        keys.truncate(keys.len() - rows.len());
        Ok(Some(rows))
    }
}

/// Returns the keys of all rows in reverse order.
fn sorted_row_keys(
    session: &CatalogSession<'_>,
    table: &TableDef,
    order: &[SortColumn],
) -> SqlResult<Vec<Key>> {
    let mut columns = Vec::new();
    for SortColumn { name, descending } in order {
        let position = table.column(name).ok_or_else(|| SqlError::unknown_column(name, "order clause"))?;
        let column = &table.columns[position];
        if column.is_computed_on_read || matches!(column.ty, ColumnType::Json | ColumnType::Geometry { .. }) {
            return Err(SqlError::unsupported("ALTER TABLE … ORDER BY a virtual, JSON or spatial column"));
        }
        columns.push((position, &column.ty, *descending));
    }
    let (mut position, mut sorted, mut bytes) = (RowBatches::of_table(table.id), Vec::new(), 0);
    while let Some(rows) = session.read_batch(&mut position)? {
        for (key, row) in rows {
            let (row, mut sort_key) = (decode_row(table, &row)?, Vec::new());
            for (position, ty, descending) in &columns {
                let start = sort_key.len();
                push_sort_key(&row[*position], ty, &mut sort_key);
                sort_key[start..].iter_mut().filter(|_| *descending).for_each(|byte| *byte = !*byte);
            }
            bytes += sort_key.capacity() + key.len() + size_of::<(Vec<u8>, Key)>();
            sorted.push((sort_key, Key::copy_from_slice(&key)));
        }
        if bytes > SORTED_BYTES_MAX {
            return Err(SqlError::unsupported("ALTER TABLE … ORDER BY with more than 256 MiB of sort keys"));
        }
    }
    sorted.sort_unstable();
    Ok(sorted.into_iter().rev().map(|(_, key)| key).collect())
}

/// Like [`push_key`], but ENUM and SET values sort by their numbers.
fn push_sort_key(value: &Value, ty: &ColumnType, out: &mut Vec<u8>) {
    let number = match ty {
        _ if value.is_null() => None,
        ColumnType::Enum { labels, .. } => {
            Some(labels.iter().position(|label| *label == value.text()).map_or(0, |at| at as u64 + 1))
        }
        ColumnType::Set { labels, .. } => {
            let bit = |member| labels.iter().position(|label| label == member).map_or(0, |at| 1 << at);
            Some(value.text().split(',').map(bit).sum())
        }
        _ => None,
    };
    match number {
        Some(number) => push_key(&Value::UInt(number), &ColumnType::BIGINT_UNSIGNED, None, out),
        None => push_key(value, ty, None, out),
    }
}
