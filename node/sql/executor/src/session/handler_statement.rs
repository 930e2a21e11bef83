//! The HANDLER statement, with which a client steps through a table by one of its indexes.
//!
//! Each READ is a separate query for the rows after the last one returned, which is identified by its index
//! key and primary key.

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Statement;
use node_sql_parser::ast::{HandlerPosition, HandlerRead, HandlerStatement};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::types::Value;
use node_tables::definition::{IndexDef, TableDef};

use super::{ResultSink, Session};
use crate::connection::BindValues;

/// A table opened with HANDLER ... OPEN.
#[derive(Clone, Debug)]
pub(super) struct OpenHandlerTable {
    database: String,
    table: String,
    /// The index that was read last, and the position in it.
    position: Option<(String, HandlerCursor)>,
}

#[derive(Clone, Debug)]
enum HandlerCursor {
    /// At the row with these key values.
    Row(Vec<Value>),
    /// After the last row (`true`) or before the first (`false`).
    PastEnd(bool),
}

/// A quoted key column, and whether the index sorts it in descending order.
type KeyPart = (String, bool);

impl Session {
    /// Executes HANDLER ... OPEN and HANDLER ... CLOSE.
    pub(super) fn open_or_close_handler(&mut self, handler: &HandlerStatement) -> SqlResult<()> {
        match handler {
            HandlerStatement::Open { database, table, alias } => {
                let database = database.clone().or_else(|| self.database());
                let database = database.ok_or_else(SqlError::no_database_selected)?;
                if self.open_handlers.contains_key(alias) {
                    return Err(SqlError::non_unique_table_alias(alias));
                }
                // Plan a SELECT to check that the account may read the table.
                self.plan(&format!(
                    "SELECT * FROM {}.{}",
                    quote_identifier(&database),
                    quote_identifier(table)
                ))?;
                let found = self.schema_view().table(&database, table)?;
                if found.is_none_or(|found| found.view.is_some()) {
                    return Err(SqlError::wrong_object_type(&database, table, "BASE TABLE"));
                }
                let opened = OpenHandlerTable { database, table: table.clone(), position: None };
                self.open_handlers.insert(alias.clone(), opened);
            }
            HandlerStatement::Close(alias) => {
                self.open_handlers.remove(alias).ok_or_else(|| SqlError::unknown_handler(alias))?;
            }
            HandlerStatement::Read(_) => {}
        }
        Ok(())
    }

    pub(super) fn execute_handler_read(
        &mut self,
        read: &HandlerRead,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let opened =
            self.open_handlers.get(&read.alias).ok_or_else(|| SqlError::unknown_handler(&read.alias))?;
        let OpenHandlerTable { database, table: name, position } = opened.clone();
        let table = self.schema_view().table(&database, &name)?;
        let table = table.ok_or_else(|| SqlError::no_such_table(&database, &name))?;
        let index = match &read.index {
            Some(index) => table.index(index).ok_or_else(|| SqlError::no_such_index(index, &read.alias))?,
            None => table.primary().ok_or_else(|| SqlError::unsupported("HANDLER without a primary key"))?,
        };
        let position = position.filter(|(by, _)| *by == index.name).map(|(_, position)| position);
        let keys = key_parts(&table, index)?;
        let (condition, forward, parameters) = handler_read_condition(read, &keys, position.as_ref());
        let order = keys.iter().map(|(column, descending)| {
            format!("{column}{}", if *descending == forward { " DESC" } else { "" })
        });
        let columns: Vec<&str> = keys.iter().map(|(column, _)| column.as_str()).collect();
        let sql = format!(
            "SELECT *,{} FROM {}.{} AS {} WHERE ({condition}) AND ({}) ORDER BY {} LIMIT {}",
            columns.join(","),
            quote_identifier(&database),
            quote_identifier(&name),
            quote_identifier(&read.alias),
            read.filter.as_deref().unwrap_or("TRUE"),
            order.collect::<Vec<_>>().join(","),
            read.limit
        );
        let plan = self.plan(&sql)?;
        let Statement::Query(query) = &plan.translated.statement else {
            return Err(SqlError::internal("HANDLER READ did not translate to a query"));
        };
        let shown = query.columns.len() - keys.len();
        sink.columns(&query.columns[..shown])?;
        let mut last = None;
        self.run_query(query, BindValues { parameters: &parameters, ..BindValues::default() }, &mut |row| {
            last = Some(row[shown..].to_vec());
            sink.row(&row[..shown])
        })
        .map_err(SqlError::without_retry)?;
        if let Some(opened) = self.open_handlers.get_mut(&read.alias) {
            opened.position =
                Some((index.name.clone(), last.map_or(HandlerCursor::PastEnd(forward), HandlerCursor::Row)));
        }
        sink.done(&self.completion())
    }
}

/// Returns the columns of an index, followed by the primary key columns that make its entries unique.
fn key_parts(table: &TableDef, index: &IndexDef) -> SqlResult<Vec<KeyPart>> {
    let primary = table.primary().ok_or_else(|| SqlError::unsupported("HANDLER without a primary key"))?;
    let others = primary.columns.iter().filter(|column| !index.columns.contains(column));
    let part = |(position, column): (usize, &usize)| {
        (quote_identifier(&table.columns[*column].name), index.descending.get(position) == Some(&true))
    };
    Ok(index.columns.iter().chain(others).enumerate().map(part).collect())
}

/// Returns the WHERE condition of a READ, whether it scans forward, and its parameters.
fn handler_read_condition(
    read: &HandlerRead,
    keys: &[KeyPart],
    position: Option<&HandlerCursor>,
) -> (String, bool, Vec<Value>) {
    let forward = matches!(read.from, HandlerPosition::First | HandlerPosition::Next);
    match (&read.from, position) {
        (HandlerPosition::Next | HandlerPosition::Previous, Some(HandlerCursor::Row(row))) => {
            keyset_condition(keys, row, forward)
        }
        (HandlerPosition::Next | HandlerPosition::Previous, Some(HandlerCursor::PastEnd(end)))
            if *end == forward =>
        {
            ("FALSE".to_owned(), forward, Vec::new())
        }
        (HandlerPosition::Key(sign, width, values), _) => {
            let columns: Vec<&str> = keys.iter().take(*width).map(|(column, _)| column.as_str()).collect();
            let condition = format!("({}) {sign} {values}", columns.join(","));
            match sign.starts_with('<') {
                // NULLs come last in a backward scan.
                true => (format!("{condition} OR {} IS NULL", columns[0]), false, Vec::new()),
                false => (condition, true, Vec::new()),
            }
        }
        _ => ("TRUE".to_owned(), forward, Vec::new()),
    }
}

/// Builds the condition for rows after (or before) the given key values. NULL sorts before all other values.
fn keyset_condition(keys: &[KeyPart], position: &[Value], forward: bool) -> (String, bool, Vec<Value>) {
    let (mut alternatives, mut parameters) = (Vec::new(), Vec::new());
    for at in 0..keys.len() {
        let (column, descending) = &keys[at];
        let same: String = keys[..at].iter().map(|(column, _)| format!("{column} <=> ? AND ")).collect();
        let differs = match (forward != *descending, position[at].is_null()) {
            (true, true) => format!("{column} IS NOT NULL"),
            (true, false) => format!("{column} > ?"),
            (false, true) => continue,
            (false, false) => format!("({column} < ? OR {column} IS NULL)"),
        };
        alternatives.push(format!("({same}{differs})"));
        parameters.extend_from_slice(&position[..at]);
        parameters.extend((!position[at].is_null()).then(|| position[at].clone()));
    }
    (alternatives.join(" OR "), forward, parameters)
}
