//! The COLUMNS, STATISTICS and ST_GEOMETRY_COLUMNS system tables.

use node_sql_catalog::catalog::TableStats;
use node_sql_frontend::{binary_default, canonical_expression_text};
use node_sql_types::literals::upper_hex;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::spatial_reference::SpatialReferenceSystem;
use node_sql_types::types::{ColumnType, IntKind, StorageClass, Value};
use node_tables::definition::{IndexDef, TableDef};

use super::{MetadataVisibility, count, text};
use crate::show::current_timestamp;

pub(super) fn data_type(ty: &ColumnType) -> String {
    let full = ty.to_string();
    let end = full.find(['(', ' ']).unwrap_or(full.len());
    full[..end].to_owned()
}

pub(super) fn column_key(table: &TableDef, ordinal: usize) -> &'static str {
    let first = |i: &&IndexDef| i.columns.first() == Some(&ordinal);
    // Without a primary key, the first unique NOT NULL index is shown as PRI.
    let is_candidate_key = |index: &&IndexDef| {
        index.unique
            && index.prefixes.is_empty()
            && index.columns.iter().all(|at| !table.columns[*at].nullable)
    };
    let primary =
        table.primary().or_else(|| table.indexes_in_display_order().into_iter().find(is_candidate_key));
    if primary.is_some_and(|p| p.columns.contains(&ordinal)) {
        "PRI"
    } else if table.indexes.iter().filter(first).any(|i| i.unique && i.columns.len() == 1) {
        "UNI"
    } else if table.indexes.iter().any(|i| first(&i)) {
        "MUL"
    } else {
        ""
    }
}

pub(super) fn default_text(column: &ColumnDef) -> (Value, &'static str) {
    if let Some(bytes) = binary_default(column) {
        // MySQL shows only the bytes before the first zero.
        let digits = upper_hex(bytes.split(|byte| *byte == 0).next().unwrap_or_default());
        let is_empty = bytes.is_empty() && matches!(column.ty, ColumnType::VarBinary(_));
        return (text(if is_empty { digits } else { format!("0x{digits}") }), "");
    }
    match &column.default {
        None | Some(ColumnDefault::Null) => (Value::Null, ""),
        Some(ColumnDefault::Literal(value)) => match column.ty {
            ColumnType::Bit(_) => (text(format!("b'{:b}'", value.parse::<u64>().unwrap_or(0))), ""),
            _ => (text(value), ""),
        },
        Some(ColumnDefault::CurrentTimestamp) => (text(current_timestamp(&column.ty)), "DEFAULT_GENERATED"),
        Some(ColumnDefault::Expression(expression)) => {
            (text(escaped_expression(expression)), "DEFAULT_GENERATED")
        }
    }
}

/// Escapes an expression as MySQL stores it, inside a string literal.
pub(super) fn escaped_expression(expression: &str) -> String {
    canonical_expression_text(expression).replace('\\', "\\\\").replace('\'', "\\'")
}

pub(super) fn columns(table: &TableDef, viewer: &MetadataVisibility) -> Vec<Vec<Value>> {
    let table = &*table.for_display(viewer.zone);
    let make = |(ordinal, column): (usize, &ColumnDef)| {
        let (default, generated) = default_text(column);
        let on_update = column.on_update_now.then(|| format!("on update {}", current_timestamp(&column.ty)));
        let mut extra = vec![if column.auto_increment { "auto_increment" } else { "" }, generated];
        extra.extend(on_update.as_deref());
        extra.extend(column.generated.as_ref().map(|by| match by.stored {
            true => "STORED GENERATED",
            false => "VIRTUAL GENERATED",
        }));
        extra.extend(column.invisible.then_some("INVISIBLE"));
        extra.retain(|word| !word.is_empty());
        let collation = column.ty.collation();
        let bytes = i64::from(column.ty.protocol_length());
        let (length, octets) = match &column.ty {
            ColumnType::Text { kind, .. } => {
                let most = i64::try_from(kind.max_bytes()).ok();
                (most, most)
            }
            ColumnType::Geometry { .. } => (None, None),
            ty if ty.storage_class() == StorageClass::Blob => (Some(bytes), Some(bytes)),
            _ => {
                let octets = collation.map(|collation| bytes / 4 * i64::from(collation.max_char_bytes()));
                (octets.map(|_| bytes / 4), octets)
            }
        };
        let (precision, scale) = precision_and_scale(&column.ty);
        let temporal =
            matches!(column.ty, ColumnType::Time(_) | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            text(&column.name),
            count(ordinal + 1),
            default,
            text(if column.nullable { "YES" } else { "NO" }),
            text(data_type(&column.ty)),
            length.into(),
            octets.into(),
            precision.into(),
            scale.into(),
            temporal.then(|| i64::from(column.ty.decimals())).into(),
            collation.map(|c| c.info().charset.to_owned()).into(),
            collation.map(|c| c.name().to_owned()).into(),
            text(column.ty.to_string()),
            text(column_key(table, ordinal)),
            text(extra.join(" ")),
            text(
                viewer
                    .column_privileges(table, &column.name)
                    .names()
                    .collect::<Vec<_>>()
                    .join(",")
                    .to_lowercase(),
            ),
            text(&column.comment),
            text(column.generated.as_ref().map_or(String::new(), |by| escaped_expression(&by.expression))),
            srid_of(column).into(),
        ]
    };
    let own =
        table.columns.iter().enumerate().filter(|(_, column)| column.functional_index_expression().is_none());
    viewer.retain_visible_columns(table, 3, own.map(make).collect())
}

pub(super) fn srid_of(column: &ColumnDef) -> Option<i64> {
    match column.ty {
        ColumnType::Geometry { srid, .. } => srid.map(i64::from),
        _ => None,
    }
}

/// Returns a table's rows in `st_geometry_columns`.
pub(super) fn geometry_columns(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |column: &ColumnDef| {
        let ColumnType::Geometry { kind, srid } = column.ty else { return None };
        let system =
            srid.and_then(|srid| SpatialReferenceSystem::from_srid(srid).ok()).map(|system| system.name);
        let names = ["def", &table.database, &table.name, &column.name].map(text);
        Some(names.into_iter().chain([system.into(), srid_of(column).into(), text(kind.name())]).collect())
    };
    table.columns.iter().filter_map(row).collect()
}

pub(super) fn precision_and_scale(ty: &ColumnType) -> (Option<i64>, Option<i64>) {
    match ty {
        ColumnType::Int { kind, unsigned, .. } => {
            let digits = match kind {
                IntKind::Tiny => 3,
                IntKind::Small => 5,
                IntKind::Medium => 7,
                IntKind::Int => 10,
                IntKind::Big => 19 + i64::from(*unsigned),
            };
            (Some(digits), Some(0))
        }
        ColumnType::Decimal { precision, scale, .. } => {
            (Some(i64::from(*precision)), Some(i64::from(*scale)))
        }
        ColumnType::Float { digits: Some((precision, scale)), .. }
        | ColumnType::Double { digits: Some((precision, scale)), .. } => {
            (Some(i64::from(*precision)), Some(i64::from(*scale)))
        }
        ColumnType::Float { .. } => (Some(12), None),
        ColumnType::Double { .. } => (Some(22), None),
        ColumnType::Bit(n) => (Some(i64::from(*n)), None),
        _ => (None, None),
    }
}

pub(super) fn statistics(table: &TableDef, TableStats { statistics, .. }: TableStats) -> Vec<Vec<Value>> {
    let mut all = Vec::new();
    let number = |index: &IndexDef| table.indexes.iter().position(|known| known.id == index.id);
    for index in table.indexes_in_display_order() {
        for (position, &ordinal) in index.columns.iter().enumerate() {
            let column = &table.columns[ordinal];
            all.push(vec![
                "def".into(),
                text(&table.database),
                text(&table.name),
                Value::Int(i64::from(!index.unique)),
                text(&table.database),
                text(&index.name),
                count(position + 1),
                if column.functional_index_expression().is_some() { Value::Null } else { text(&column.name) },
                match index.descending.get(position) {
                    _ if index.fulltext => Value::Null,
                    Some(true) => "D".into(),
                    _ => "A".into(),
                },
                // For the cardinality of a spatial index, assume that all geometries are distinct.
                count(
                    number(index)
                        .filter(|_| !index.spatial)
                        .map_or(statistics.rows(), |index| statistics.cardinality(index, position + 1)),
                ),
                match index.prefixes.get(position).copied().flatten() {
                    // A geometry's bounding rectangle takes 32 bytes.
                    _ if index.spatial => Value::Int(32),
                    prefix => prefix.map(i64::from).into(),
                },
                Value::Null,
                text(if column.nullable { "YES" } else { "" }),
                match (index.fulltext, index.spatial) {
                    (true, _) => "FULLTEXT".into(),
                    (_, true) => "SPATIAL".into(),
                    _ => "BTREE".into(),
                },
                "".into(),
                text(&index.comment),
                text(if index.invisible { "NO" } else { "YES" }),
                column.functional_index_expression().map(escaped_expression).into(),
            ]);
        }
    }
    all
}
