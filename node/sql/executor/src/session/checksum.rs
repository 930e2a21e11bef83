//! CHECKSUM TABLE. The result equals InnoDB's for the same rows, so a copy can be compared with its source.
//!
//! A row's checksum is the CRC-32 of its NULL bitmap and its columns in MySQL's in-memory format. The row
//! checksums are summed, so row order does not matter.

use std::sync::Arc;

use node_binlog::record_format::{encode_value, encode_zero_value};
use node_sql_catalog::plan::ChecksumTable;
use node_sql_functions::Crc;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::ReadMode;
use node_tables::definition::TableDef;
use node_tables::encoding::decode_row;

use super::{ResultSink, Session};
use crate::rows::with_txn;
use crate::virtual_columns::VirtualColumns;

const BATCH: usize = 256;

impl Session {
    pub(super) fn checksum(&mut self, request: &ChecksumTable, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let columns = [("Table", ColumnType::varchar(256)), ("Checksum", ColumnType::BIGINT)];
        sink.columns(&columns.map(|(name, ty)| ColumnMeta::expression(name, ty)))?;
        for (name, table) in &request.tables {
            let sum = match table.as_ref().filter(|table| table.view.is_none() && table.id != 0) {
                Some(table) if !request.quick => Value::Int(self.table_checksum(table)?.into()),
                _ => Value::Null,
            };
            sink.row(&[name.as_str().into(), sum])?;
        }
        sink.done(&self.completion())
    }

    fn table_checksum(&mut self, table: &Arc<TableDef>) -> SqlResult<u32> {
        let virtual_columns = VirtualColumns::new(table, &self.engine)?;
        self.begin_statement()?;
        let mut range = index_range(table.id, ROW_INDEX);
        let mut sum = 0_u32;
        loop {
            let rows = with_txn(&self.slot, |txn| txn.scan(&range, false, BATCH, ReadMode::Snapshot));
            let rows = rows.map_err(|error| self.abort_statement(error))?;
            for (_, row) in &rows {
                let mut row = decode_row(table, row)?;
                virtual_columns
                    .compute_all(&self.engine, &mut row)
                    .map_err(|error| self.abort_statement(error))?;
                sum = sum.wrapping_add(row_checksum(table, &row));
            }
            match rows.last() {
                Some((last, _)) if rows.len() == BATCH => range.start = key_after(last),
                _ => break,
            }
        }
        self.end_statement()?;
        Ok(sum)
    }
}

/// Returns whether MySQL treats the type as variable-length.
fn is_variable_length(ty: &ColumnType) -> bool {
    matches!(
        ty,
        ColumnType::VarChar { .. }
            | ColumnType::VarBinary(_)
            | ColumnType::Text { .. }
            | ColumnType::Blob(_)
            | ColumnType::Json
            | ColumnType::Geometry { .. }
    )
}

fn row_checksum(table: &TableDef, row: &[Value]) -> u32 {
    // Fixed-length rows reserve one extra bit in the NULL bitmap.
    let own = usize::from(!table.columns.iter().any(|column| is_variable_length(&column.ty)));
    let nullable = table.columns.iter().zip(row).filter(|(column, _)| column.nullable);
    let bits: Vec<bool> =
        std::iter::repeat_n(true, own).chain(nullable.map(|(_, value)| value.is_null())).collect();
    let byte = |bits: &[bool]| {
        // The unused bits of the NULL bitmap are set to 1.
        (0..8).fold(0, |byte, position| {
            byte | u8::from(bits.get(position).copied().unwrap_or(true)) << position
        })
    };
    let mut crc = Crc::new();
    crc.update(&bits.chunks(8).map(byte).collect::<Vec<_>>());
    table.columns.iter().zip(row).for_each(|(column, value)| crc.update(&encode_column(column, value)));
    crc.sum()
}

/// Encodes a value in MySQL's in-memory format. NULL is encoded as the column's default.
fn encode_column(column: &ColumnDef, value: &Value) -> Vec<u8> {
    let default = match &column.default {
        Some(ColumnDefault::Literal(text)) if matches!(column.ty, ColumnType::Timestamp(_)) => {
            Some(text.trim_end_matches("+00:00"))
        }
        Some(ColumnDefault::Literal(text)) => Some(text.as_str()),
        _ => None,
    };
    match (value, default) {
        (Value::Null, _) if column.ty == ColumnType::Json => b"null".to_vec(),
        (Value::Null, None) => encode_zero_value(&column.ty),
        (Value::Null, Some(default)) => encode_value(&column.ty, &default.into()),
        _ => encode_value(&column.ty, value),
    }
}
