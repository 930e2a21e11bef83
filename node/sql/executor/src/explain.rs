//! EXPLAIN: presents SQLite's query plan in MySQL's output formats.

use std::collections::HashMap;
use std::time::Duration;

use node_sql_catalog::plan::{ExplainStatement, ExplainTable};
use node_sql_frontend::SORTED_ROWS_ALIAS;
use node_sql_parser::ast::ExplainFormat;
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use serde_json::{Map, Value as Json, json};

/// A row of SQLite's EXPLAIN QUERY PLAN: id, parent id and detail text.
pub(crate) type QueryPlanRow = (i64, i64, String);

/// One SELECT (query block) of the statement.
#[derive(Debug)]
struct ExplainQueryBlock {
    kind: &'static str,
    tables: Vec<TableAccess>,
    uses_filesort: bool,
    uses_temporary: bool,
    /// Positions of the nested query blocks.
    children: Vec<usize>,
}

/// How one table is accessed.
#[derive(Debug, PartialEq)]
struct TableAccess {
    name: String,
    access: &'static str,
    key: Option<String>,
    /// The index columns that are used.
    parts: Vec<String>,
    key_length: Option<usize>,
    rows: Option<u64>,
    /// Number of index columns that are compared with constants.
    constants: usize,
}

impl ExplainQueryBlock {
    fn new(kind: &'static str) -> Self {
        Self { kind, tables: Vec::new(), uses_filesort: false, uses_temporary: false, children: Vec::new() }
    }
}

fn is_sorting_subquery(alias: &str) -> bool {
    alias.strip_prefix(SORTED_ROWS_ALIAS).is_some_and(|number| number.parse::<usize>().is_ok())
}

/// Groups the lines of SQLite's query plan into query blocks (one per SELECT), outermost first.
fn query_blocks(plan: &[QueryPlanRow], shown: &[ExplainTable]) -> Vec<ExplainQueryBlock> {
    let mut blocks = vec![ExplainQueryBlock::new("SIMPLE")];
    // Maps each plan line to its query block, and each derived table to the block that produces it.
    let (mut block_of_line, mut derived) = (HashMap::from([(0, 0)]), HashMap::new());
    for (id, parent, detail) in plan {
        let mut at = block_of_line.get(parent).copied().unwrap_or(0);
        let words: Vec<&str> = detail.split(' ').collect();
        let within = match words[..] {
            ["CO-ROUTINE" | "MATERIALIZE", name, ..] if is_sorting_subquery(name) => None,
            ["CO-ROUTINE" | "MATERIALIZE", name, ..] => {
                derived.insert(name.to_owned(), blocks.len() + 1);
                Some("DERIVED")
            }
            ["SCALAR" | "LIST", "SUBQUERY", ..] => Some("SUBQUERY"),
            ["CORRELATED", ..] => Some("DEPENDENT SUBQUERY"),
            ["UNION" | "EXCEPT" | "INTERSECT" | "RIGHT", ..] => Some("UNION"),
            _ => None,
        };
        if let Some(kind) = within {
            blocks.push(ExplainQueryBlock::new(kind));
            let new = blocks.len() - 1;
            blocks[at].children.push(new);
            at = new;
        }
        block_of_line.insert(*id, at);
        match words[..] {
            ["SCAN", "CONSTANT", "ROW"] => {}
            ["SCAN", name, ..] if is_sorting_subquery(name) => {}
            ["SCAN" | "SEARCH", name, ..] => {
                let scan = parse_table_access(name, detail, shown, &derived, blocks[at].tables.is_empty());
                blocks[at].tables.push(scan);
            }
            ["USE", "TEMP", "B-TREE", .., "BY"] if detail.ends_with("ORDER BY") => {
                blocks[at].uses_filesort = true
            }
            ["USE", "TEMP", ..] => blocks[at].uses_temporary = true,
            _ => {}
        }
    }
    if blocks.len() > 1 {
        blocks[0].kind = "PRIMARY";
    }
    blocks
}

fn parse_table_access(
    name: &str,
    detail: &str,
    shown: &[ExplainTable],
    derived: &HashMap<String, usize>,
    first: bool,
) -> TableAccess {
    let table = shown.iter().find(|table| table.sql == name);
    let full_scan = |name: String| {
        let (access, parts) = ("ALL", Vec::new());
        TableAccess { name, access, key: None, parts, key_length: None, rows: None, constants: 0 }
    };
    let alias = table.map_or(name, |table| &table.alias).to_owned();
    let Some((_, label)) =
        detail.split_once(" VIRTUAL TABLE INDEX ").and_then(|(_, label)| label.split_once(':'))
    else {
        return full_scan(derived.get(name).map_or(alias, |block| format!("<derived{block}>")));
    };
    // The access plan's label has the form `index equal=n ...`; the `access_path` module writes it.
    let Some((index, attributes)) = label.rsplit_once(" equal=") else {
        let access = if label == "row key" { "eq_ref" } else { "ALL" };
        return TableAccess { access, ..full_scan(alias) };
    };
    let attributes: Vec<&str> = attributes.split(' ').collect();
    let is = |word: &str| attributes.contains(&word);
    let equal: usize = attributes[0].parse().unwrap_or(0);
    let rows = attributes
        .iter()
        .find_map(|attribute| attribute.strip_prefix("rows="))
        .and_then(|rows| rows.parse().ok());
    let access = match equal {
        _ if is("single") => {
            if first {
                "const"
            } else {
                "eq_ref"
            }
        }
        _ if is("range") || is("in") => "range",
        0 if is("ordered") && index != "rows" => "index",
        0 => return TableAccess { rows, ..full_scan(alias) },
        _ => "ref",
    };
    let definition = table.and_then(|table| table.definition.as_ref());
    let columns =
        definition.and_then(|table| table.indexes.iter().find(|it| it.name == index).map(|it| (table, it)));
    let used = if equal == 0 && !is("range") { usize::MAX } else { equal + usize::from(is("range")) };
    let columns = columns.map(|(table, index)| {
        let columns = index.columns.iter().take(used).filter_map(|column| table.columns.get(*column));
        columns.collect::<Vec<_>>()
    });
    let parts = columns.iter().flatten().map(|column| column.name.clone()).collect();
    let bytes = |column: &&ColumnDef| column.ty.key_bytes() + usize::from(column.nullable);
    let key_length = columns.map(|columns| columns.iter().map(bytes).sum());
    let constants = if first && matches!(access, "const" | "ref") { equal } else { 0 };
    TableAccess { name: alias, access, key: Some(index.to_owned()), parts, key_length, rows, constants }
}

/// Estimates how many rows a plan examines. The row counts of joined tables are multiplied.
pub(crate) fn estimate_examined_rows(plan: &[QueryPlanRow]) -> u64 {
    let rows = |block: &ExplainQueryBlock| {
        block.tables.iter().filter_map(|scan| scan.rows).fold(1, u64::saturating_mul)
    };
    query_blocks(plan, &[]).iter().map(rows).fold(0, u64::saturating_add)
}

/// Returns the result columns of an EXPLAIN format.
pub(crate) fn columns(form: ExplainFormat) -> Vec<ColumnMeta> {
    if form != ExplainFormat::Traditional {
        return vec![ColumnMeta::expression("EXPLAIN", ColumnType::varchar(65_535))];
    }
    let text = ["select_type", "table", "partitions", "type", "possible_keys", "key", "key_len", "ref"];
    let mut all = vec![ColumnMeta::expression("id", ColumnType::BIGINT)];
    all.extend(text.map(|name| ColumnMeta::expression(name, ColumnType::varchar(256))));
    // The `partitions` column may list every partition of a table.
    all[3].ty = ColumnType::long_text();
    all.push(ColumnMeta::expression("rows", ColumnType::BIGINT));
    // `filtered` is a percentage.
    let share = ColumnType::Double { unsigned: false, digits: Some((5, 2)), zerofill: false };
    all.push(ColumnMeta::expression("filtered", share));
    all.push(ColumnMeta::expression("Extra", ColumnType::varchar(255)));
    all
}

/// Returns the rows of EXPLAIN. For EXPLAIN ANALYZE, `actual` holds the execution time and row count.
pub(crate) fn rows(
    explained: &ExplainStatement,
    plan: &[QueryPlanRow],
    actual: Option<(Duration, u64)>,
) -> Vec<Vec<Value>> {
    let blocks = query_blocks(plan, &explained.tables);
    match explained.format {
        ExplainFormat::Traditional => traditional_format_rows(&blocks),
        ExplainFormat::Json => {
            let document = json!({ "query_block": query_block_json(&blocks, 0) });
            vec![vec![Value::Text(format_json(&document, ""))]]
        }
        ExplainFormat::Tree | ExplainFormat::Analyze => {
            let mut text = String::new();
            write_tree_format(&blocks, 0, 0, &mut text);
            if let Some((time, rows)) = actual
                && let Some(end) = text.find('\n')
            {
                let milliseconds = time.as_secs_f64() * 1000.0;
                text.insert_str(end, &format!(" (actual time={milliseconds:.3} rows={rows} loops=1)"));
            }
            vec![vec![Value::Text(text)]]
        }
    }
}

fn traditional_format_rows(blocks: &[ExplainQueryBlock]) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for (block, id) in blocks.iter().zip(1_i64..) {
        let mut extra: Vec<&str> = Vec::new();
        if block.uses_temporary {
            extra.push("Using temporary");
        }
        if block.uses_filesort {
            extra.push("Using filesort");
        }
        let row = |scan: Option<&TableAccess>, extra: &str| {
            let key = || Value::from(scan.and_then(|scan| scan.key.as_deref()));
            vec![
                id.into(),
                block.kind.into(),
                scan.map(|scan| scan.name.as_str()).into(),
                Value::Null,
                scan.map(|scan| scan.access).into(),
                key(),
                key(),
                scan.and_then(|scan| scan.key_length).map(|length| length.to_string()).into(),
                scan.filter(|scan| scan.constants > 0)
                    .map(|scan| vec!["const"; scan.constants].join(","))
                    .into(),
                scan.and_then(|scan| scan.rows).map(|rows| rows as i64).into(),
                scan.map(|_| 100.0).into(),
                Some(extra).filter(|extra| !extra.is_empty()).into(),
            ]
        };
        if block.tables.is_empty() && block.children.is_empty() {
            rows.push(row(None, "No tables used"));
        }
        for (at, scan) in block.tables.iter().enumerate() {
            rows.push(row(Some(scan), if at == 0 { extra.join("; ") } else { String::new() }.as_str()));
        }
    }
    rows
}

/// Formats the cost of reading `rows` rows in MySQL's cost units.
fn format_cost(rows: u64) -> String {
    format!("{:.2}", 0.25 + 0.1 * rows as f64)
}

fn query_block_json(blocks: &[ExplainQueryBlock], at: usize) -> Json {
    let block = &blocks[at];
    let mut all = Map::new();
    let table = |scan: &TableAccess| {
        let mut table = Map::new();
        table.insert("table_name".to_owned(), scan.name.as_str().into());
        table.insert("access_type".to_owned(), scan.access.into());
        if let Some(key) = &scan.key {
            table.insert("possible_keys".to_owned(), json!([key]));
            table.insert("key".to_owned(), key.as_str().into());
            table.insert("used_key_parts".to_owned(), json!(scan.parts));
        }
        if scan.constants > 0 {
            table.insert("ref".to_owned(), json!(vec!["const"; scan.constants]));
        }
        if let Some(length) = scan.key_length {
            table.insert("key_length".to_owned(), length.to_string().into());
        }
        if let Some(rows) = scan.rows {
            table.insert("rows_examined_per_scan".to_owned(), rows.into());
            table.insert("rows_produced_per_join".to_owned(), rows.into());
        }
        table.insert("filtered".to_owned(), "100.00".into());
        table.insert("cost_info".to_owned(), json!({ "prefix_cost": format_cost(scan.rows.unwrap_or(1)) }));
        json!({ "table": table })
    };
    match &block.tables[..] {
        [] if block.children.is_empty() => {
            all.insert("message".to_owned(), "No tables used".into());
        }
        [] => {}
        [one] => {
            all.insert("table".to_owned(), table(one)["table"].take());
        }
        many => {
            all.insert("nested_loop".to_owned(), many.iter().map(table).collect());
        }
    }
    // Grouping and ordering operations wrap the tables that they apply to.
    let done = [
        (block.uses_temporary, "grouping_operation", "using_temporary_table"),
        (block.uses_filesort, "ordering_operation", "using_filesort"),
    ];
    for (_, operation, how) in done.into_iter().filter(|(is, ..)| *is) {
        all.insert(how.to_owned(), true.into());
        all = Map::from_iter([(operation.to_owned(), Json::Object(all))]);
    }
    if !block.children.is_empty() {
        let within = block.children.iter().map(|at| json!({ "query_block": query_block_json(blocks, *at) }));
        all.insert("subqueries".to_owned(), within.collect());
    }
    all.insert("select_id".to_owned(), (at + 1).into());
    if !block.tables.is_empty() {
        let rows = block.tables.iter().map(|scan| scan.rows.unwrap_or(1)).sum();
        all.insert("cost_info".to_owned(), json!({ "query_cost": format_cost(rows) }));
    }
    Json::Object(all)
}

/// JSON keys in MySQL's output order. Other keys follow them.
const JSON_KEY_ORDER: [&str; 18] = [
    "select_id",
    "message",
    "table_name",
    "access_type",
    "possible_keys",
    "key",
    "used_key_parts",
    "key_length",
    "ref",
    "rows_examined_per_scan",
    "rows_produced_per_join",
    "filtered",
    "cost_info",
    "using_temporary_table",
    "using_filesort",
    "grouping_operation",
    "ordering_operation",
    "table",
];

/// Pretty-prints a JSON document at the given indentation.
fn format_json(document: &Json, indent: &str) -> String {
    let within = format!("{indent}  ");
    let (open, parts, close): (_, Vec<String>, _) = match document {
        Json::Object(all) => {
            let mut all: Vec<_> = all.iter().collect();
            all.sort_by_key(|(key, _)| {
                JSON_KEY_ORDER.iter().position(|known| known == key).unwrap_or(JSON_KEY_ORDER.len())
            });
            let part = |(key, value): (&String, &Json)| format!("\"{key}\": {}", format_json(value, &within));
            ('{', all.into_iter().map(part).collect(), '}')
        }
        Json::Array(all) => ('[', all.iter().map(|value| format_json(value, &within)).collect(), ']'),
        other => return other.to_string(),
    };
    format!("{open}\n{within}{}\n{indent}{close}", parts.join(&format!(",\n{within}")))
}

fn write_tree_format(blocks: &[ExplainQueryBlock], at: usize, mut depth: usize, text: &mut String) {
    let block = &blocks[at];
    let mut line = |depth: usize, what: &str| text.push_str(&format!("{}-> {what}\n", "    ".repeat(depth)));
    if at > 0 {
        line(depth, &format!("{} #{}", block.kind.to_lowercase(), at + 1));
        depth += 1;
    }
    for (is, what) in
        [(block.uses_filesort, "Sort"), (block.uses_temporary, "Aggregate using temporary table")]
    {
        if is {
            line(depth, what);
            depth += 1;
        }
    }
    if block.tables.len() > 1 {
        line(depth, "Nested loop join");
        depth += 1;
    }
    if block.tables.is_empty() && block.children.is_empty() {
        line(depth, "Rows fetched before execution  (cost=0..0 rows=1)");
    }
    for scan in &block.tables {
        let how = match scan.access {
            "ALL" => "Table scan",
            "index" => "Index scan",
            "range" => "Index range scan",
            "ref" => "Index lookup",
            _ => "Single-row index lookup",
        };
        let using = scan.key.as_ref().map_or_else(String::new, |key| format!(" using {key}"));
        let rows = scan.rows.map_or_else(String::new, |rows| format!("  (rows={rows})"));
        line(depth, &format!("{how} on {}{using}{rows}", scan.name));
    }
    for within in &block.children {
        write_tree_format(blocks, *within, depth + usize::from(!block.tables.is_empty()), text);
    }
}
