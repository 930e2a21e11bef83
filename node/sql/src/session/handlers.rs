//! HANDLER: a client walks through a table by one of its indexes, a statement at a time.
//!
//! Each READ is a query of its own, for the rows behind the last one; which one that was the keys of its index and of its row
//! tell.

use node_sql_catalog::catalog::{Catalog, IndexDef, TableDef};
use node_sql_catalog::plan::{Handler, HandlerFrom, HandlerRead, Statement};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quoted;
use node_sql_types::types::Value;

use super::{ResultSink, Session};
use crate::connection::BindValues;

/// A table that has been opened.
#[derive(Clone, Debug)]
pub(super) struct Opened {
    database: String,
    table: String,
    /// The index by which it was read last, and where.
    place: Option<(String, Place)>,
}

#[derive(Clone, Debug)]
enum Place {
    /// At the row with these keys.
    Row(Vec<Value>),
    /// Behind the last row; false: before the first.
    Beyond(bool),
}

/// A column of a key, and whether the index has it in descending order.
type KeyPart = (String, bool);

impl Session {
    /// OPEN and CLOSE.
    pub(super) fn open_or_close(&mut self, handler: &Handler) -> SqlResult<()> {
        match handler {
            Handler::Open { database, table, alias } => {
                let database = database.clone().or_else(|| self.database());
                let database = database.ok_or_else(SqlError::no_database_selected)?;
                if self.handlers.contains_key(alias) {
                    return Err(SqlError::not_unique(alias));
                }
                // Whoever opens it has to be allowed to read it.
                self.plan(&format!("SELECT * FROM {}.{}", quoted(&database), quoted(table)))?;
                let found = self.view().table(&database, table)?;
                if found.is_none_or(|found| found.view.is_some()) {
                    return Err(SqlError::wrong_kind(&database, table, "BASE TABLE"));
                }
                let opened = Opened { database, table: table.clone(), place: None };
                self.handlers.insert(alias.clone(), opened);
            }
            Handler::Close(alias) => {
                self.handlers.remove(alias).ok_or_else(|| SqlError::unknown_handler(alias))?;
            }
            Handler::Read(_) => {}
        }
        Ok(())
    }

    pub(super) fn read_handler(&mut self, read: &HandlerRead, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let opened = self.handlers.get(&read.alias).ok_or_else(|| SqlError::unknown_handler(&read.alias))?;
        let Opened { database, table: name, place } = opened.clone();
        let table = self.view().table(&database, &name)?;
        let table = table.ok_or_else(|| SqlError::no_such_table(&database, &name))?;
        let index = match &read.index {
            Some(index) => table.index(index).ok_or_else(|| SqlError::no_such_index(index, &read.alias))?,
            None => table.primary().ok_or_else(|| SqlError::unsupported("HANDLER without a primary key"))?,
        };
        let place = place.filter(|(by, _)| *by == index.name).map(|(_, place)| place);
        let keys = key_parts(&table, index)?;
        let (condition, forward, parameters) = rows_asked(read, &keys, place.as_ref());
        let order = keys.iter().map(|(column, descending)| {
            format!("{column}{}", if *descending == forward { " DESC" } else { "" })
        });
        let columns: Vec<&str> = keys.iter().map(|(column, _)| column.as_str()).collect();
        let sql = format!(
            "SELECT *,{} FROM {}.{} AS {} WHERE ({condition}) AND ({}) ORDER BY {} LIMIT {}",
            columns.join(","),
            quoted(&database),
            quoted(&name),
            quoted(&read.alias),
            read.filter.as_deref().unwrap_or("TRUE"),
            order.collect::<Vec<_>>().join(","),
            read.limit
        );
        let plan = self.plan(&sql)?;
        let Statement::Query(query) = &plan.translated.statement else {
            return Err(SqlError::internal("HANDLER gave no query"));
        };
        let shown = query.columns.len() - keys.len();
        sink.columns(&query.columns[..shown])?;
        let mut last = None;
        self.read(query, BindValues { parameters: &parameters, ..BindValues::default() }, &mut |row| {
            last = Some(row[shown..].to_vec());
            sink.row(&row[..shown])
        })
        .map_err(SqlError::for_good)?;
        if let Some(opened) = self.handlers.get_mut(&read.alias) {
            opened.place = Some((index.name.clone(), last.map_or(Place::Beyond(forward), Place::Row)));
        }
        sink.done(&self.completion())
    }
}

/// The columns of an index, and then those that tell its rows apart.
fn key_parts(table: &TableDef, index: &IndexDef) -> SqlResult<Vec<KeyPart>> {
    let primary = table.primary().ok_or_else(|| SqlError::unsupported("HANDLER without a primary key"))?;
    let others = primary.columns.iter().filter(|column| !index.columns.contains(column));
    let part = |(place, column): (usize, &usize)| {
        (quoted(&table.columns[*column].name), index.descending.get(place) == Some(&true))
    };
    Ok(index.columns.iter().chain(others).enumerate().map(part).collect())
}

/// The condition for the rows, whether they are read in the order of the index, and what its parameters are.
fn rows_asked(read: &HandlerRead, keys: &[KeyPart], place: Option<&Place>) -> (String, bool, Vec<Value>) {
    let forward = matches!(read.from, HandlerFrom::First | HandlerFrom::Next);
    match (&read.from, place) {
        (HandlerFrom::Next | HandlerFrom::Previous, Some(Place::Row(row))) => beyond(keys, row, forward),
        (HandlerFrom::Next | HandlerFrom::Previous, Some(Place::Beyond(end))) if *end == forward => {
            ("FALSE".to_owned(), forward, Vec::new())
        }
        (HandlerFrom::Key(sign, width, values), _) => {
            let columns: Vec<&str> = keys.iter().take(*width).map(|(column, _)| column.as_str()).collect();
            let condition = format!("({}) {sign} {values}", columns.join(","));
            match sign.starts_with('<') {
                // Backwards the rows without a value come last.
                true => (format!("{condition} OR {} IS NULL", columns[0]), false, Vec::new()),
                false => (condition, true, Vec::new()),
            }
        }
        _ => ("TRUE".to_owned(), forward, Vec::new()),
    }
}

/// Rows whose keys come after (or before) others. NULL is less than all values.
fn beyond(keys: &[KeyPart], place: &[Value], forward: bool) -> (String, bool, Vec<Value>) {
    let (mut ways, mut parameters) = (Vec::new(), Vec::new());
    for at in 0..keys.len() {
        let (column, descending) = &keys[at];
        let same: String = keys[..at].iter().map(|(column, _)| format!("{column} <=> ? AND ")).collect();
        let differs = match (forward != *descending, place[at].is_null()) {
            (true, true) => format!("{column} IS NOT NULL"),
            (true, false) => format!("{column} > ?"),
            (false, true) => continue,
            (false, false) => format!("({column} < ? OR {column} IS NULL)"),
        };
        ways.push(format!("({same}{differs})"));
        parameters.extend_from_slice(&place[..at]);
        parameters.extend((!place[at].is_null()).then(|| place[at].clone()));
    }
    (ways.join(" OR "), forward, parameters)
}
