//! TABLES and PARTITIONS, and about how large a table is.

use node_sql_catalog::catalog::{Catalog, Counts, TableDef};
use node_sql_catalog::context::Context;
use node_sql_catalog::partitions::Rule;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::Value;

use super::views::present;
use super::{Asked, IS, count, moment, tables_asked, text};

/// NULL for a computed one, which is as old as the server.
fn table_created(table: &TableDef) -> Value {
    if table.id == 0 {
        return Value::Null;
    }
    let created = i64::try_from(table.created).unwrap_or(0).saturating_mul(1_000_000);
    text(DateTime::from_micros(created).text(0))
}

/// About how long an index's entry is.
const INDEX_ENTRY: u64 = 32;

/// About how many bytes a row has: texts are rarely as long as they may be.
fn row_bytes(table: &TableDef) -> u64 {
    let columns = table.columns.iter().map(|column| column.ty.key_bytes().min(24) as u64);
    20 + columns.sum::<u64>()
}

/// The size of so many entries, in whole pages of InnoDB's.
fn pages(entries: u64, bytes: u64) -> u64 {
    const PAGE: u64 = 16_384;
    (entries * bytes).div_ceil(PAGE).max(1) * PAGE
}

fn partition_count(table: &TableDef) -> u64 {
    table.partitioning.as_ref().map_or(1, |all| all.partitions.len().max(1) as u64)
}

/// TABLE_ROWS to DATA_FREE.
pub(super) fn sizes(table: &TableDef, rows: u64) -> [u64; 6] {
    let others = table.indexes.iter().filter(|index| !index.primary).count() as u64;
    // Each partition has pages of its own.
    let parts = partition_count(table);
    let all = |bytes| parts * pages(rows / parts, bytes);
    let data = all(row_bytes(table));
    [rows, data.checked_div(rows).unwrap_or(0), data, 0, others * all(INDEX_ENTRY), 0]
}

/// The rows of TABLES, which is `of`.
pub(super) fn rows(
    of: &TableDef,
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let [created, comment] = ["CREATE_TIME", "TABLE_COMMENT"].map(|name| of.column(name).unwrap_or_default());
    let mut rows = Vec::new();
    for table in tables_asked(catalog, asked, true)? {
        let mut row = table_row(&table, catalog.counts(&table)?);
        if row[created].is_null() {
            row[created] = moment(ctx.instance.performance.began_seconds);
        }
        // That is how people find broken views.
        if let Err(invalid) = present(&table, catalog, ctx) {
            row[comment] = text(invalid.message);
        }
        rows.push(row);
    }
    Ok(rows)
}

fn table_row(table: &TableDef, Counts { statistics, next, changed_micros }: Counts) -> Vec<Value> {
    let rows = statistics.rows();
    if table.view.is_some() || table.database == "sys" && table.id == 0 && table.name != "sys_config" {
        // Clients tell a view by what it has not.
        let mut row = vec!["def".into(), text(&table.database), text(&table.name), "VIEW".into()];
        row.resize(20, Value::Null);
        row[14] = table_created(table);
        row.push("VIEW".into());
        return row;
    }
    let stored = table.id != 0;
    let computed = table.database == IS;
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
    // How many rows a computed table has is not known before it is read.
    row.extend(sizes(table, rows).map(|size| count(if stored { size } else { 0 })));
    row.extend([
        next.map(count).into(),
        table_created(table),
        changed_micros.map(|micros| DateTime::from_micros(micros).text(0)).into(),
        Value::Null,
        if computed { Value::Null } else { text(table.collation.name()) },
        Value::Null,
        text(create_options(table)),
        text(&table.comment),
    ]);
    row
}

/// As CREATE_OPTIONS has them.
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
    Counts { statistics, changed_micros, .. }: Counts,
) -> Vec<Vec<Value>> {
    if table.id == 0 {
        return Vec::new();
    }
    let each = statistics.rows() / partition_count(table);
    let each = match table.view {
        Some(_) => [0; 6],
        None => sizes(&TableDef { partitioning: None, ..table.clone() }, each),
    };
    let changed: Value = changed_micros.map(|micros| DateTime::from_micros(micros).text(0)).into();
    let row = |place: Option<(usize, Option<usize>)>| {
        let (all, partition) = match (&table.partitioning, place) {
            (Some(all), Some((place, _))) => (Some(all), Some(&all.partitions[place])),
            _ => (None, None),
        };
        let within = place.and_then(|(_, within)| within);
        let (rule, rule_within) = (all.map(|all| &all.rule), all.and_then(|all| all.within.as_ref()));
        let number = |place: Option<usize>| -> Value { place.map(|place| place as i64 + 1).into() };
        let described =
            partition.map(|partition| partition.values.to_string()).filter(|text| !text.is_empty());
        let mut row = vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            partition.map(|partition| partition.name.as_str()).into(),
            partition.zip(within).map(|(partition, within)| partition.within[within].as_str()).into(),
            number(place.map(|(place, _)| place)),
            number(within),
            rule.map(Rule::method).into(),
            rule_within.map(Rule::method).into(),
            rule.map(Rule::told_by).into(),
            rule_within.map(Rule::told_by).into(),
            described.into(),
        ];
        // Nobody counts them apart.
        row.extend(each.map(count));
        row.extend([table_created(table), changed.clone(), Value::Null, Value::Null]);
        let comment = partition.map_or("", |partition| &partition.comment);
        let group = if partition.is_some() { "default" } else { "" };
        row.extend([text(comment), group.into(), Value::Null]);
        row
    };
    let Some(all) = &table.partitioning else { return vec![row(None)] };
    let each =
        all.partitions.iter().enumerate().flat_map(|(place, partition)| match partition.within.len() {
            0 => vec![row(Some((place, None)))],
            count => (0..count).map(|within| row(Some((place, Some(within))))).collect(),
        });
    each.collect()
}
