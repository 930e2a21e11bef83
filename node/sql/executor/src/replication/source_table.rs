//! Matches the columns of a source's table with those of the local one, and decodes row images.
//!
//! As in MySQL, columns match by position, and either side may have more of them. Their types must be equal unless
//! `replica_type_conversions` allows a conversion.

use std::sync::Arc;

use mysql_common::binlog::events::{OptionalMetaExtractor, RowsEventData, TableMapEvent};
use mysql_common::constants::ColumnType as WireType;
use mysql_common::io::ParseBuf;
use node_binlog::column_layout;
use node_error_codes::ER_SERVER_REPLICA_CONVERSION_FAILED;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::source::{damaged_event, decoding};
use super::values::SourceColumn;

/// The values that an event has, by the position of the local column.
pub(crate) type RowImage = Vec<Option<Value>>;

pub(crate) struct SourceTable {
    pub(crate) table: Arc<TableDef>,
    /// Each column of the source, with the position of its local counterpart.
    columns: Vec<(SourceColumn, Option<usize>)>,
}

/// A group of types that can be converted to each other, and the capacities of one of them.
fn type_family(code: u8, metadata: &[u8]) -> (&'static str, [u32; 2]) {
    use WireType as T;
    let [first, second] = [0, 1].map(|at| u32::from(metadata.get(at).copied().unwrap_or(0)));
    let (family, size) = match T::try_from(code).unwrap_or(T::MYSQL_TYPE_NULL) {
        T::MYSQL_TYPE_TINY => ("integer", 1),
        T::MYSQL_TYPE_SHORT => ("integer", 2),
        T::MYSQL_TYPE_INT24 => ("integer", 3),
        T::MYSQL_TYPE_LONG => ("integer", 4),
        T::MYSQL_TYPE_LONGLONG => ("integer", 8),
        T::MYSQL_TYPE_FLOAT | T::MYSQL_TYPE_DOUBLE => ("float", first),
        T::MYSQL_TYPE_NEWDECIMAL => return ("decimal", [first.saturating_sub(second), second]),
        T::MYSQL_TYPE_BIT => ("bit", second * 8 + first),
        T::MYSQL_TYPE_STRING if first == T::MYSQL_TYPE_ENUM as u32 => ("enum", second),
        T::MYSQL_TYPE_STRING if first == T::MYSQL_TYPE_SET as u32 => ("set", second),
        T::MYSQL_TYPE_STRING => ("string", second | (!first & 0x30) << 4),
        T::MYSQL_TYPE_VARCHAR => ("string", second << 8 | first),
        T::MYSQL_TYPE_BLOB => ("string", u32::MAX >> (32 - 8 * first.clamp(1, 4))),
        T::MYSQL_TYPE_TIME2 => ("time", first),
        T::MYSQL_TYPE_DATETIME2 => ("datetime", first),
        T::MYSQL_TYPE_TIMESTAMP2 => ("timestamp", first),
        T::MYSQL_TYPE_DATE => ("date", 0),
        T::MYSQL_TYPE_YEAR => ("year", 0),
        T::MYSQL_TYPE_JSON => ("json", 0),
        T::MYSQL_TYPE_GEOMETRY => ("geometry", 0),
        _ => ("unknown", 0),
    };
    (family, [size, 0])
}

fn describe_type((family, size): (&str, [u32; 2])) -> String {
    match (family, size) {
        ("integer", [bytes, _]) => {
            ["tinyint", "smallint", "mediumint", "int", "bigint"][bytes.min(5) as usize - 1].to_owned()
        }
        ("float", [8, _]) => "double".to_owned(),
        ("decimal", [whole, scale]) => format!("decimal({},{scale})", whole + scale),
        ("string", [bytes, _]) => format!("string({bytes}(bytes))"),
        ("float" | "enum" | "set", _) | (_, [0, _]) => family.to_owned(),
        (_, [size, _]) => format!("{family}({size})"),
    }
}

/// Fails if the event has the names of the columns, and they show that a value would land in another column. A column
/// that merely has another name is accepted.
pub(crate) fn check_column_positions(map: &TableMapEvent<'_>, table: &TableDef) -> SqlResult<()> {
    let optional = OptionalMetaExtractor::new(map.iter_optional_meta()).map_err(damaged_event)?;
    let names = optional.iter_column_name().map(|name| Ok(name.map_err(damaged_event)?.name().into_owned()));
    let names: Vec<String> = names.collect::<SqlResult<_>>()?;
    let logged = table.columns.iter().filter(|column| column.functional_index_expression().is_none());
    for (position, column) in logged.enumerate() {
        if let Some(on_blue) = names.iter().position(|name| name.eq_ignore_ascii_case(&column.name))
            && on_blue != position
        {
            let text = format!(
                "Column '{}' of table '{}.{}' is number {} on blue but number {} on green, so values would land in \
                 the wrong columns. Give green's table blue's columns in blue's order, with any new ones at the end, \
                 and call mysql.rds_start_replication",
                column.name,
                table.database,
                table.name,
                on_blue + 1,
                position + 1
            );
            return Err(SqlError::new(ER_SERVER_REPLICA_CONVERSION_FAILED, text));
        }
    }
    Ok(())
}

impl SourceTable {
    /// `conversions` is the value of `replica_type_conversions`.
    pub(crate) fn new(map: &TableMapEvent<'_>, table: Arc<TableDef>, conversions: &str) -> SqlResult<Self> {
        let optional = OptionalMetaExtractor::new(map.iter_optional_meta()).map_err(damaged_event)?;
        let (mut signedness, mut collations) = (optional.iter_signedness(), optional.iter_charset());
        let is_logged = |position: &usize| table.columns[*position].functional_index_expression().is_none();
        let mut positions = (0..table.columns.len()).filter(is_logged);
        let allows = |mode: &str| conversions.split(',').any(|one| one.trim().eq_ignore_ascii_case(mode));
        let mut columns = Vec::new();
        for index in 0..map.columns_count() as usize {
            let unknown = || damaged_event(format!("column {index} has an unknown type"));
            let code = map.get_raw_column_type(index).ok().flatten().ok_or_else(unknown)? as u8;
            let metadata = map.get_column_metadata(index).unwrap_or_default().to_vec();
            let (source, position) = (type_family(code, &metadata), positions.next());
            let local = position.map(|position| &table.columns[position].ty);
            if let Some(ty) = local {
                let (local_code, local_metadata) = column_layout(ty);
                let target = type_family(local_code, &local_metadata);
                let is_lossless = source.1.iter().zip(target.1).all(|(from, to)| *from <= to);
                let is_allowed =
                    source.0 == target.0 && allows(if is_lossless { "ALL_NON_LOSSY" } else { "ALL_LOSSY" });
                if (code, &metadata) != (local_code, &local_metadata) && !is_allowed {
                    let text = format!(
                        "Column {index} of table '{}.{}' cannot be converted from type '{}' to type '{ty}'",
                        table.database,
                        table.name,
                        describe_type(source)
                    );
                    return Err(SqlError::new(ER_SERVER_REPLICA_CONVERSION_FAILED, text));
                }
            }
            let is_numeric = matches!(source.0, "integer" | "float" | "decimal" | "year");
            let is_unsigned = is_numeric.then(|| signedness.next()).flatten();
            let collation = (source.0 == "string").then(|| collations.next()).flatten();
            let column = SourceColumn {
                ty: map.get_column_type(index).ok().flatten().ok_or_else(unknown)?,
                metadata,
                is_unsigned: is_unsigned.unwrap_or_else(|| local.is_some_and(|ty| ty.is_unsigned())),
                collation: collation.transpose().map_err(damaged_event)?.and_then(Collation::by_id),
            };
            columns.push((column, position));
        }
        Ok(Self { table: table.clone(), columns })
    }

    /// Returns whether the source has a counterpart of a local column.
    pub(crate) fn has_column(&self, position: usize) -> bool {
        self.columns.iter().any(|(_, local)| *local == Some(position))
    }

    /// Calls `visit` with the old and the new image of each row.
    pub(crate) fn for_each_row(
        &self,
        event: &RowsEventData<'_>,
        mut visit: impl FnMut(Option<RowImage>, Option<RowImage>) -> SqlResult<()>,
    ) -> SqlResult<()> {
        let [before, after] = [event.columns_before_image(), event.columns_after_image()].map(|bits| {
            bits.map(|bits| {
                bits.iter_ones().take_while(|index| *index < self.columns.len()).collect::<Vec<_>>()
            })
        });
        if event.num_columns() != self.columns.len() as u64 {
            return Err(damaged_event("the number of columns differs from the table map's"));
        }
        let mut data = ParseBuf(event.rows_data());
        // An insert of only default values may have no columns, and then has no data either.
        loop {
            let rest = data.len();
            let mut image = |present: &Option<Vec<usize>>| {
                present.as_ref().map(|present| decoding(|| self.read_image(present, &mut data))).transpose()
            };
            visit(image(&before)?, image(&after)?)?;
            match data.len() {
                0 => return Ok(()),
                left if left == rest => return Err(damaged_event("a row has no columns")),
                _ => {}
            }
        }
    }

    fn read_image(&self, present: &[usize], data: &mut ParseBuf<'_>) -> SqlResult<RowImage> {
        let nulls =
            data.checked_eat(present.len().div_ceil(8)).ok_or_else(|| damaged_event("a row is cut short"))?;
        let mut image = vec![None; self.table.columns.len()];
        for (bit, index) in present.iter().enumerate() {
            let (column, position) = &self.columns[*index];
            let position = position.filter(|position| !self.table.columns[*position].is_virtual());
            let value = match nulls[bit / 8] >> (bit % 8) & 1 {
                1 => Value::Null,
                _ => column.read(data, position.map(|position| &self.table.columns[position]))?,
            };
            if let Some(position) = position {
                image[position] = Some(value);
            }
        }
        Ok(image)
    }
}
