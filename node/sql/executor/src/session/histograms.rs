//! ANALYZE TABLE ... UPDATE HISTOGRAM. The planner does not use histograms; they exist because tools display
//! them and dumps recreate them.

use node_sql_catalog::plan::{HistogramUpdate, Query};
use node_sql_functions::base64;
use node_sql_parser::ast::Show;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::TableName;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::TableDef;

use super::{ResultSink, Session};
use crate::connection::BindValues;
use crate::show::columns;

/// Returns the `data-type` name of a column type in a histogram.
fn histogram_data_type(ty: &ColumnType) -> &'static str {
    match ty {
        ColumnType::Int { unsigned, .. } => ["int", "uint"][usize::from(*unsigned)],
        ColumnType::Decimal { .. } => "decimal",
        ColumnType::Float { .. } | ColumnType::Double { .. } => "double",
        ColumnType::Date => "date",
        ColumnType::Time(_) => "time",
        ColumnType::DateTime(_) | ColumnType::Timestamp(_) => "datetime",
        ColumnType::Year => "int",
        ColumnType::Enum { .. } => "enum",
        ColumnType::Set { .. } => "set",
        _ => "string",
    }
}

fn histogram_value_json(value: &Value, kind: &str) -> String {
    match kind {
        "int" | "uint" | "decimal" | "double" => value.text().into_owned(),
        "string" => format!("\"base64:type254:{}\"", base64(value.text().as_bytes())),
        _ => format!("\"{}\"", value.text()),
    }
}

/// Row, NULL and distinct value counts of a column.
#[derive(Default)]
struct ColumnValueCounts {
    rows: u64,
    nulls: u64,
    values: u64,
}

impl Session {
    pub(super) fn change_histograms(
        &mut self,
        change: &HistogramUpdate,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let table = &change.table;
        let name = TableName { database: table.database.clone(), table: table.name.clone() };
        let (mut updated, mut rows) = (Vec::new(), Vec::new());
        for (column, counted) in &change.columns {
            let known = table.histograms.iter().any(|(other, _)| other == column);
            let (kind, message) = match (counted, change.buckets) {
                (Err(error), Some(_)) => ("Error", error.to_string()),
                (Ok(query), Some(buckets)) => {
                    updated.push((
                        column.clone(),
                        Some(self.build_histogram(table, column, query, buckets, values)?),
                    ));
                    ("status", format!("Histogram statistics created for column '{column}'."))
                }
                (_, None) if known => {
                    updated.push((column.clone(), None));
                    ("status", format!("Histogram statistics removed for column '{column}'."))
                }
                (_, None) => ("Error", format!("No histogram statistics found for column '{column}'.")),
            };
            let place = format!("{}.{}", name.database, name.table);
            rows.push(vec![place, "histogram".to_owned(), kind.to_owned(), message]);
        }
        if !updated.is_empty() {
            let _writers_blocked = self.block_writers_in_cluster(&name)?;
            self.with_ddl_executor(|executor| executor.set_histograms(&name, updated))?;
        }
        let shown = Show::Maintenance { rows, analyzed: Vec::new(), checked: Vec::new() };
        sink.columns(&columns(&shown))?;
        if let Show::Maintenance { rows, .. } = shown {
            for row in rows {
                sink.row(&row.into_iter().map(Value::Text).collect::<Vec<_>>())?;
            }
        }
        sink.done(&self.completion())
    }

    /// Builds a column's histogram as JSON. It reads the values twice, so that only the buckets need memory.
    fn build_histogram(
        &mut self,
        table: &TableDef,
        column: &str,
        query: &Query,
        buckets: u32,
        values: BindValues<'_>,
    ) -> SqlResult<String> {
        let count =
            |row: &[Value]| row.get(1).and_then(|count| count.text().parse::<u64>().ok()).unwrap_or(0);
        let mut all = ColumnValueCounts::default();
        self.run_query(query, values, &mut |row| {
            all.rows += count(row);
            if row[0].is_null() {
                all.nulls += count(row)
            } else {
                all.values += 1
            }
            Ok(())
        })?;
        let ty = table.column(column).map(|place| table.columns[place].ty.clone()).unwrap_or(ColumnType::INT);
        let kind = histogram_data_type(&ty);
        let singleton = all.values <= u64::from(buckets);
        let share = |rows: u64| rows as f64 / all.rows.max(1) as f64;
        let (mut shown, mut so_far, mut open_bucket) = (Vec::new(), 0, None::<(String, u64)>);
        self.run_query(query, values, &mut |row| {
            if row[0].is_null() {
                return Ok(());
            }
            so_far += count(row);
            let value = histogram_value_json(&row[0], kind);
            if singleton {
                shown.push(format!("[{value}, {:?}]", share(so_far)));
                return Ok(());
            }
            let (first, distinct) = open_bucket.take().unwrap_or_else(|| (value.clone(), 0));
            // A bucket ends once it holds its share of the rows.
            let full = (shown.len() as u64 + 1) * (all.rows - all.nulls) / u64::from(buckets);
            if so_far >= full {
                shown.push(format!("[{first}, {value}, {:?}, {}]", share(so_far), distinct + 1));
            } else {
                open_bucket = Some((first, distinct + 1));
            }
            Ok(())
        })?;
        let now = DateTime::from_micros(self.context.session.lock().statement.start_micros).format(6);
        let collation = ty.collation().map_or(8, |collation| collation.info().id);
        let histogram_type = if singleton { "singleton" } else { "equi-height" };
        Ok(format!(
            "{{\"buckets\": [{}], \"data-type\": \"{kind}\", \"null-values\": {:?}, \"collation-id\": {collation}, \
             \"last-updated\": \"{now}\", \"sampling-rate\": 1.0, \"histogram-type\": \"{histogram_type}\", \
             \"number-of-buckets-specified\": {buckets}}}",
            shown.join(", "),
            share(all.nulls)
        ))
    }
}
