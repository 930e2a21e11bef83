//! InnoDB's own tables about columns, indexes and foreign keys, with the numbers that it has for their kinds.

use node_sql_catalog::catalog::{ColumnDef, ForeignKey, IndexDef, TableDef};
use node_sql_types::types::{ColumnType, Storage, Value};

use super::{count, counted_row, text};

type Cells = Vec<(&'static str, Value)>;

/// The rows of a stored table in one of INNODB_COLUMNS, _INDEXES, _FIELDS, _FOREIGN and _FOREIGN_COLS.
pub(super) fn rows(of: &TableDef, table: &TableDef) -> Vec<Vec<Value>> {
    let index_id = |id: u32| ("INDEX_ID", number(of, "INDEX_ID", u64::from(table.id) << 16 | u64::from(id)));
    let key_id = |key: &ForeignKey| ("ID", text(format!("{}/{}", table.database, key.name)));
    let mut all: Vec<Cells> = Vec::new();
    match of.name.as_str() {
        "INNODB_COLUMNS" => all.extend(table.columns.iter().enumerate().map(|(place, column)| {
            let length = ("LEN", count(column.ty.key_bytes()));
            vec![
                ("NAME", text(&column.name)),
                ("POS", count(place)),
                ("MTYPE", count(main_type(column))),
                length,
            ]
        })),
        "INNODB_INDEXES" => {
            let row = |id, name: &str, kind: u8, fields: usize| {
                let told =
                    [("TYPE", count(kind)), ("N_FIELDS", count(fields)), ("MERGE_THRESHOLD", count(50))];
                [index_id(id), ("NAME", text(name)), ("SPACE", count(table.id))]
                    .into_iter()
                    .chain(told)
                    .collect()
            };
            if table.primary().is_none() {
                // With a number for the row, and the two that every row has.
                all.push(row(1, "GEN_CLUST_INDEX", 1, table.columns.len() + 3));
            }
            all.extend(
                table
                    .indexes
                    .iter()
                    .map(|index| row(index.id, &index.name, index_type(index), fields(table, index))),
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
                    count(action_bit(&key.on_delete, [1, 2, 16]) | action_bit(&key.on_update, [4, 8, 32])),
                ),
            ]
        })),
        _ => {
            for key in &table.foreign_keys {
                all.extend(key.columns.iter().zip(&key.parent_columns).zip(1..).map(
                    |((own, parent), place)| {
                        vec![
                            key_id(key),
                            ("FOR_COL_NAME", text(own)),
                            ("REF_COL_NAME", text(parent)),
                            ("POS", count(place)),
                        ]
                    },
                ));
            }
        }
    }
    all.into_iter()
        .map(|cells| counted_row(of, cells.into_iter().chain([("TABLE_ID", count(table.id))])))
        .collect()
}

/// A number for a column, which in some of these tables has its digits as bytes.
pub(super) fn number(of: &TableDef, column: &str, number: u64) -> Value {
    match of.column(column).map(|place| &of.columns[place].ty) {
        Some(ColumnType::VarBinary(_)) => Value::Bytes(number.to_string().into_bytes()),
        _ => count(number),
    }
}

fn main_type(column: &ColumnDef) -> u8 {
    match &column.ty {
        ColumnType::Geometry { .. } => 14,
        ty if ty.is_large() || *ty == ColumnType::Json => 5,
        ColumnType::Char { .. } => 13,
        ColumnType::VarChar { .. } => 12,
        ColumnType::VarBinary(_) => 4,
        ColumnType::Float { .. } => 9,
        ColumnType::Double { .. } => 10,
        ColumnType::Bit(_) => 3,
        ColumnType::Date | ColumnType::Enum { .. } | ColumnType::Set { .. } => 6,
        ty if ty.storage() == Storage::Integer => 6,
        _ => 3,
    }
}

fn index_type(index: &IndexDef) -> u8 {
    let bits = [(index.primary, 1), (index.unique, 2), (index.fulltext, 32), (index.spatial, 64)];
    bits.into_iter().filter_map(|(is, bit)| is.then_some(bit)).sum()
}

/// The primary key has all columns and two of InnoDB's; any other has what it lacks of the primary key.
fn fields(table: &TableDef, index: &IndexDef) -> usize {
    match table.primary() {
        _ if index.fulltext => index.columns.len(),
        _ if index.primary => table.columns.len() + 2,
        Some(key) => {
            index.columns.len() + key.columns.iter().filter(|column| !index.columns.contains(column)).count()
        }
        None => index.columns.len() + 1,
    }
}

fn action_bit(action: &str, [cascade, set_null, none]: [u8; 3]) -> u8 {
    match action {
        "CASCADE" => cascade,
        "SET NULL" => set_null,
        "NO ACTION" => none,
        _ => 0,
    }
}
