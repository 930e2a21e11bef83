//! Scans of system tables, which compute only the rows about the databases and tables that a query names.
//!
//! For an OR, SQLite restarts a cursor's scan for each branch, and skips the row keys that it has seen. A cursor
//! therefore keeps every row that it has computed, even if the object changes meanwhile, and a row's position is its key.

use std::collections::{HashMap, HashSet};

use node_sql_catalog::context::SessionContext;
use node_sql_catalog::log_position::is_position_variable;
use node_sql_types::error::SqlResult;
use node_sql_types::like::like_matches;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;
use node_tables::encoding::push_key;

use super::TableScan;

/// A join restarts the scan of its inner table for every outer row. After this many different filters, the scan
/// computes all rows once.
const FILTERS_MAX: usize = 8;
/// The columns that name the object which a row describes. An [`ObjectFilter`] tests no others.
const FILTERED_COLUMNS: [&str; 3] = ["TABLE_SCHEMA", "CONSTRAINT_SCHEMA", "TABLE_NAME"];
/// The column of `global_variables` and `session_variables` that follows the name.
const VARIABLE_VALUE: usize = 1;

/// The rows of a system table, and the positions of those that match the current scan.
#[derive(Default)]
pub(super) struct SystemTableRows {
    rows: Vec<Vec<Value>>,
    /// The filters for which rows have been computed.
    filters: Vec<ObjectFilter>,
    pub(super) found: Vec<usize>,
    key_column: usize,
    /// Buffer for the current row's key.
    key: Option<Value>,
    /// Row positions, keyed by the values of the columns in the bit mask `by`.
    index: HashMap<Vec<u8>, Vec<usize>>,
    by: i32,
    /// The rows of the variables that show the binary log's position, while they lack their values. Those take a
    /// commit to compute, and drivers read other variables whenever they connect.
    pending_positions: Vec<usize>,
}

impl SystemTableRows {
    /// Adds the rows about the objects that have none yet. A filter passes all rows of an object or none of them.
    fn add_new_objects(&mut self, table: &TableDef, mut rows: Vec<Vec<Value>>) {
        let columns: Vec<usize> = FILTERED_COLUMNS.iter().filter_map(|name| table.column(name)).collect();
        let object_of = |row: &Vec<Value>| -> Vec<Option<String>> {
            columns.iter().map(|column| row.get(*column).and_then(Value::display)).collect()
        };
        if !self.rows.is_empty() {
            let known: HashSet<_> = self.rows.iter().map(object_of).collect();
            rows.retain(|row| !known.contains(&object_of(row)));
        }
        if matches!(table.name.as_str(), "global_variables" | "session_variables") {
            let pending = (0..rows.len()).filter(|row| is_position_variable(&rows[*row][0].text()));
            self.pending_positions.extend(pending.map(|row| self.rows.len() + row));
        }
        self.rows.append(&mut rows);
        (self.by, self.key_column) = (0, table.columns.len());
    }

    /// Returns a cell of a row that the scan has found. The column after the last one is the row key.
    pub(super) fn cell(
        &mut self,
        position: usize,
        column: usize,
        context: &SessionContext,
    ) -> Option<&Value> {
        let row = *self.found.get(position)?;
        if column == self.key_column {
            return Some(self.key.insert(Value::Int(row as i64)));
        }
        if column == VARIABLE_VALUE && self.pending_positions.contains(&row) {
            self.compute_positions(context);
        }
        self.rows[row].get(column)
    }

    /// An unknown position is empty, so that the other variables can be listed on a replica and without a quorum.
    fn compute_positions(&mut self, context: &SessionContext) {
        let rows = &mut self.rows;
        for row in self.pending_positions.drain(..) {
            let killed = context.session.lock().kill.flag();
            let value = context.instance.position_variable(&rows[row][0].text(), killed);
            rows[row][VARIABLE_VALUE] = value.unwrap_or_default().into();
        }
    }

    fn find(&mut self, table: &TableDef, by: i32, filter_values: &[Value]) {
        let rows = &self.rows;
        self.found.clear();
        if by == 0 || !filter_values.iter().all(|value| matches!(value, Value::Text(_))) {
            self.found.extend(0..rows.len());
            return;
        }
        let columns: Vec<usize> =
            (0..table.columns.len().min(31)).filter(|position| by >> position & 1 == 1).collect();
        let key_of = |values: &mut dyn Iterator<Item = &Value>| {
            let mut key = Vec::new();
            for (value, column) in values.zip(&columns) {
                push_key(value, &table.columns[*column].ty, None, &mut key);
            }
            key
        };
        if self.by != by {
            self.by = by;
            self.index.clear();
            for (position, row) in rows.iter().enumerate() {
                let key = key_of(&mut columns.iter().map(|column| &row[*column]));
                self.index.entry(key).or_default().push(position);
            }
        }
        self.found.extend(self.index.get(&key_of(&mut filter_values.iter())).into_iter().flatten());
    }
}

/// The objects whose rows a scan may need. It errs towards a match, because the rows are compared again.
#[derive(Default, PartialEq)]
struct ObjectFilter {
    database: Option<String>,
    table: Option<String>,
    table_pattern: Option<String>,
}

impl ObjectFilter {
    fn new(table: &TableDef, by: i32, values: &[Value], pattern: Option<&Value>) -> Self {
        let columns =
            table.columns.iter().take(31).enumerate().filter(|(position, _)| by >> position & 1 == 1);
        let mut filter = Self::default();
        for ((_, column), value) in columns.zip(values) {
            let Value::Text(text) = value else { continue };
            match column.name.as_str() {
                "TABLE_SCHEMA" | "CONSTRAINT_SCHEMA" => filter.database = Some(text.clone()),
                "TABLE_NAME" => filter.table = Some(text.clone()),
                _ => {}
            }
        }
        if let Some(Value::Bytes(pattern)) = pattern
            && pattern.is_ascii()
        {
            filter.table_pattern = Some(String::from_utf8_lossy(pattern).to_ascii_lowercase());
        }
        filter
    }

    fn matches(&self, database: &str, table: Option<&str>) -> bool {
        let may_equal = |wanted: &Option<String>, name: &str| {
            wanted.as_ref().is_none_or(|it| {
                it.trim_end().eq_ignore_ascii_case(name) || !it.is_ascii() || !name.is_ascii()
            })
        };
        let may_be_like = |name: &str| {
            let pattern = self.table_pattern.as_ref().filter(|_| name.is_ascii());
            pattern.is_none_or(|pattern| like_matches(&name.to_ascii_lowercase(), pattern, Some('\\'), None))
        };
        may_equal(&self.database, database)
            && table.is_none_or(|name| may_equal(&self.table, name) && may_be_like(name))
    }
}

impl TableScan {
    /// Starts a scan of a system table. The arguments are the values of the columns in the bit mask `by`, and
    /// possibly a LIKE pattern for TABLE_NAME.
    pub(crate) fn start_system_table_scan(&mut self, by: i32, arguments: &[Value]) -> SqlResult<()> {
        self.at = 0;
        let Some(provider) = &self.module.computed else { return Ok(()) };
        let table = &*self.module.table;
        let (values, pattern) = arguments.split_at(by.count_ones() as usize);
        let filter = ObjectFilter::new(table, by, values, pattern.first());
        let known = &self.computed.filters;
        if !known.iter().any(|known| *known == filter || *known == ObjectFilter::default()) {
            let filter = if known.len() < FILTERS_MAX { filter } else { ObjectFilter::default() };
            let rows = provider.rows(table, &|database, name| filter.matches(database, name))?;
            self.computed.add_new_objects(table, rows);
            self.computed.filters.push(filter);
        }
        if by >> VARIABLE_VALUE & 1 == 1 {
            self.computed.compute_positions(&provider.context);
        }
        self.computed.find(table, by, values);
        Ok(())
    }
}
