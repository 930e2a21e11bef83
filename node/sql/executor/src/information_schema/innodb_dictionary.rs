//! InnoDB's data dictionary tables about columns, indexes and foreign keys, using InnoDB's type codes.

use node_sql_types::schema::{ColumnDef, ForeignKey};
use node_sql_types::types::{ColumnType, StorageClass, Value};
use node_tables::definition::{IndexDef, TableDef};

use super::{count, row_with_zero_defaults, text};

type NamedCells = Vec<(&'static str, Value)>;

/// Returns a table's rows in INNODB_COLUMNS, INNODB_INDEXES, INNODB_FIELDS, INNODB_FOREIGN or
/// INNODB_FOREIGN_COLS.
pub(super) fn rows(system_table: &TableDef, table: &TableDef) -> Vec<Vec<Value>> {
    let index_id = |id: u32| {
        ("INDEX_ID", number_cell(system_table, "INDEX_ID", u64::from(table.id) << 16 | u64::from(id)))
    };
    let key_id = |key: &ForeignKey| ("ID", text(format!("{}/{}", table.database, key.name)));
    let mut all: Vec<NamedCells> = Vec::new();
    match system_table.name.as_str() {
        "INNODB_COLUMNS" => all.extend(table.columns.iter().enumerate().map(|(position, column)| {
            let length = ("LEN", count(column.ty.key_bytes()));
            vec![
                ("NAME", text(&column.name)),
                ("POS", count(position)),
                ("MTYPE", count(innodb_main_type(column))),
                length,
            ]
        })),
        "INNODB_INDEXES" => {
            let row = |id, name: &str, kind: u8, fields: usize| {
                let cells =
                    [("TYPE", count(kind)), ("N_FIELDS", count(fields)), ("MERGE_THRESHOLD", count(50))];
                [index_id(id), ("NAME", text(name)), ("SPACE", count(table.id))]
                    .into_iter()
                    .chain(cells)
                    .collect()
            };
            if table.primary().is_none() {
                // InnoDB adds a row id and its two system columns.
                all.push(row(1, "GEN_CLUST_INDEX", 1, table.columns.len() + 3));
            }
            all.extend(
                table.indexes.iter().map(|index| {
                    row(index.id, &index.name, index_type(index), index_field_count(table, index))
                }),
            );
        }
        "INNODB_FIELDS" => {
            for index in &table.indexes {
                let names = index.columns.iter().map(|column| text(&table.columns[*column].name));
                all.extend(
                    names
                        .enumerate()
                        .map(|(part, name)| vec![index_id(index.id), ("NAME", name), ("POS", count(part))]),
                );
            }
        }
        "INNODB_FOREIGN" => all.extend(table.foreign_keys.iter().map(|key| {
            vec![
                key_id(key),
                ("FOR_NAME", text(format!("{}/{}", table.database, table.name))),
                ("REF_NAME", text(format!("{}/{}", key.parent_database, key.parent_table))),
                ("N_COLS", count(key.columns.len())),
                (
                    "TYPE",
                    count(
                        referential_action_bit(&key.on_delete, [1, 2, 16])
                            | referential_action_bit(&key.on_update, [4, 8, 32]),
                    ),
                ),
            ]
        })),
        _ => {
            for key in &table.foreign_keys {
                all.extend(key.columns.iter().zip(&key.parent_columns).zip(1..).map(
                    |((own, parent), position)| {
                        vec![
                            key_id(key),
                            ("FOR_COL_NAME", text(own)),
                            ("REF_COL_NAME", text(parent)),
                            ("POS", count(position)),
                        ]
                    },
                ));
            }
        }
    }
    all.into_iter()
        .map(|cells| {
            row_with_zero_defaults(system_table, cells.into_iter().chain([("TABLE_ID", count(table.id))]))
        })
        .collect()
}

/// Converts a number to a cell of a system table's column. If the column is VARBINARY, the cell holds the
/// decimal digits.
pub(super) fn number_cell(system_table: &TableDef, column: &str, number: u64) -> Value {
    match system_table.column(column).map(|position| &system_table.columns[position].ty) {
        Some(ColumnType::VarBinary(_)) => Value::Bytes(number.to_string().into_bytes()),
        _ => count(number),
    }
}

fn innodb_main_type(column: &ColumnDef) -> u8 {
    match &column.ty {
        ColumnType::Geometry { .. } => 14,
        ty if ty.is_lob() || *ty == ColumnType::Json => 5,
        ColumnType::Char { .. } => 13,
        ColumnType::VarChar { .. } => 12,
        ColumnType::VarBinary(_) => 4,
        ColumnType::Float { .. } => 9,
        ColumnType::Double { .. } => 10,
        ColumnType::Bit(_) => 3,
        ColumnType::Date | ColumnType::Enum { .. } | ColumnType::Set { .. } => 6,
        ty if ty.storage_class() == StorageClass::Integer => 6,
        _ => 3,
    }
}

fn index_type(index: &IndexDef) -> u8 {
    let bits = [(index.primary, 1), (index.unique, 2), (index.fulltext, 32), (index.spatial, 64)];
    bits.into_iter().filter_map(|(is, bit)| is.then_some(bit)).sum()
}

/// Returns an index's N_FIELDS value in INNODB_INDEXES. For the primary key, this counts all columns plus
/// InnoDB's two system columns. For a secondary index, it counts the indexed columns plus any other primary
/// key columns.
fn index_field_count(table: &TableDef, index: &IndexDef) -> usize {
    match table.primary() {
        _ if index.fulltext => index.columns.len(),
        _ if index.primary => table.columns.len() + 2,
        Some(key) => {
            index.columns.len() + key.columns.iter().filter(|column| !index.columns.contains(column)).count()
        }
        None => index.columns.len() + 1,
    }
}

fn referential_action_bit(action: &str, [cascade, set_null, none]: [u8; 3]) -> u8 {
    match action {
        "CASCADE" => cascade,
        "SET NULL" => set_null,
        "NO ACTION" => none,
        _ => 0,
    }
}
