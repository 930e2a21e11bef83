//! The TABLES and PARTITIONS system tables, and table size estimates.

use node_sql_catalog::catalog::{Catalog, TableStats};
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::partitions::PartitioningFunction;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use super::views::resolve_view_columns;
use super::{INFORMATION_SCHEMA, SchemaObjectFilter, count, datetime_from_seconds, matching_tables, text};

/// Returns a table's creation time, or NULL for a system table.
fn table_creation_time(table: &TableDef) -> Value {
    if table.id == 0 {
        return Value::Null;
    }
    let created = i64::try_from(table.created).unwrap_or(0).saturating_mul(1_000_000);
    text(DateTime::from_micros(created).format(0))
}

/// Estimated size of an index entry.
const INDEX_ENTRY_BYTES: u64 = 32;

/// Estimates the size of a row. Strings are rarely as long as their type allows.
fn row_bytes(table: &TableDef) -> u64 {
    let columns = table.columns.iter().map(|column| column.ty.key_bytes().min(24) as u64);
    20 + columns.sum::<u64>()
}

/// Returns the size of `entries` entries, rounded up to whole InnoDB pages.
fn page_aligned_size_bytes(entries: u64, bytes: u64) -> u64 {
    const PAGE: u64 = 16_384;
    (entries * bytes).div_ceil(PAGE).max(1) * PAGE
}

fn partition_count(table: &TableDef) -> u64 {
    table.partitioning.as_ref().map_or(1, |all| all.partitions.len().max(1) as u64)
}

/// Returns the size estimates for `information_schema.TABLES`: the columns from TABLE_ROWS through DATA_FREE.
pub(super) fn size_estimate_cells(table: &TableDef, rows: u64) -> [u64; 6] {
    let others = table.indexes.iter().filter(|index| !index.primary).count() as u64;
    // Each partition has pages of its own.
    let parts = partition_count(table);
    let all = |bytes| parts * page_aligned_size_bytes(rows / parts, bytes);
    let data = all(row_bytes(table));
    [rows, data.checked_div(rows).unwrap_or(0), data, 0, others * all(INDEX_ENTRY_BYTES), 0]
}

/// Returns the rows of `information_schema.TABLES`. `system_table` is the definition of that table.
pub(super) fn rows(
    system_table: &TableDef,
    catalog: &dyn Catalog,
    ctx: &SessionContext,
    filter: &SchemaObjectFilter<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let [created, comment] =
        ["CREATE_TIME", "TABLE_COMMENT"].map(|name| system_table.column(name).unwrap_or_default());
    let mut rows = Vec::new();
    for table in matching_tables(catalog, filter, true)? {
        let mut row = table_row(&table, catalog.table_stats(&table)?);
        if row[created].is_null() {
            row[created] = datetime_from_seconds(ctx.instance.performance.start_time_secs);
        }
        // Show an invalid view's error in TABLE_COMMENT, which is how users find broken views.
        if let Err(invalid) = resolve_view_columns(&table, catalog, ctx) {
            row[comment] = text(invalid.message);
        }
        rows.push(row);
    }
    Ok(rows)
}

fn table_row(
    table: &TableDef,
    TableStats { statistics, next_auto_increment: next, last_modified_micros: changed_micros }: TableStats,
) -> Vec<Value> {
    let rows = statistics.rows();
    if table.view.is_some() || table.database == "sys" && table.id == 0 && table.name != "sys_config" {
        // Clients recognize a view by its NULL columns.
        let mut row = vec!["def".into(), text(&table.database), text(&table.name), "VIEW".into()];
        row.resize(20, Value::Null);
        row[14] = table_creation_time(table);
        row.push("VIEW".into());
        return row;
    }
    let stored = table.id != 0;
    let computed = table.database == INFORMATION_SCHEMA;
    let kind = if computed { "SYSTEM VIEW" } else { "BASE TABLE" };
    let mut row = vec![
        "def".into(),
        text(&table.database),
        text(&table.name),
        text(kind),
        if computed { Value::Null } else { text(&table.engine) },
        Value::Int(10),
        if computed { Value::Null } else { "Dynamic".into() },
    ];
    // Show a size of 0 for a system table, because its row count is unknown until a query computes its rows.
    row.extend(size_estimate_cells(table, rows).map(|size| count(if stored { size } else { 0 })));
    row.extend([
        next.map(count).into(),
        table_creation_time(table),
        changed_micros.map(|micros| DateTime::from_micros(micros).format(0)).into(),
        Value::Null,
        if computed { Value::Null } else { text(table.collation.name()) },
        Value::Null,
        text(create_options(table)),
        text(&table.comment),
    ]);
    row
}

/// Formats a table's options for the CREATE_OPTIONS column.
fn create_options(table: &TableDef) -> String {
    let option = |(name, value): &(String, String)| match name.as_str() {
        "ROW_FORMAT" => format!("row_format={value}"),
        "COMPRESSION" => format!("COMPRESSION=\"{}\"", value.trim_matches('\'')),
        name => format!("{}={value}", name.to_lowercase()),
    };
    let mut all: Vec<String> = table.options.iter().map(option).collect();
    all.extend(table.partitioning.as_ref().map(|_| "partitioned".to_owned()));
    all.join(" ")
}

pub(super) fn partitions(
    table: &TableDef,
    TableStats { statistics, last_modified_micros: changed_micros, .. }: TableStats,
) -> Vec<Vec<Value>> {
    if table.id == 0 {
        return Vec::new();
    }
    let each = statistics.rows() / partition_count(table);
    let each = match table.view {
        Some(_) => [0; 6],
        None => size_estimate_cells(&TableDef { partitioning: None, ..table.clone() }, each),
    };
    let changed: Value = changed_micros.map(|micros| DateTime::from_micros(micros).format(0)).into();
    let row = |position: Option<(usize, Option<usize>)>| {
        let (all, partition) = match (&table.partitioning, position) {
            (Some(all), Some((position, _))) => (Some(all), Some(&all.partitions[position])),
            _ => (None, None),
        };
        let within = position.and_then(|(_, within)| within);
        let (rule, rule_within) =
            (all.map(|all| &all.rule), all.and_then(|all| all.subpartition_rule.as_ref()));
        let number =
            |position: Option<usize>| -> Value { position.map(|position| position as i64 + 1).into() };
        let described =
            partition.map(|partition| partition.values.to_string()).filter(|text| !text.is_empty());
        let mut row = vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            partition.map(|partition| partition.name.as_str()).into(),
            partition.zip(within).map(|(partition, within)| partition.subpartitions[within].as_str()).into(),
            number(position.map(|(position, _)| position)),
            number(within),
            rule.map(PartitioningFunction::method_name).into(),
            rule_within.map(PartitioningFunction::method_name).into(),
            rule.map(PartitioningFunction::expression_sql).into(),
            rule_within.map(PartitioningFunction::expression_sql).into(),
            described.into(),
        ];
        // Rows are not counted per partition, so each shows an equal share.
        row.extend(each.map(count));
        row.extend([table_creation_time(table), changed.clone(), Value::Null, Value::Null]);
        let comment = partition.map_or("", |partition| &partition.comment);
        let group = if partition.is_some() { "default" } else { "" };
        row.extend([text(comment), group.into(), Value::Null]);
        row
    };
    let Some(all) = &table.partitioning else { return vec![row(None)] };
    let each = all.partitions.iter().enumerate().flat_map(|(position, partition)| {
        match partition.subpartitions.len() {
            0 => vec![row(Some((position, None)))],
            count => (0..count).map(|within| row(Some((position, Some(within))))).collect(),
        }
    });
    each.collect()
}
