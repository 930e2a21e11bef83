//! What views are made of: VIEWS, VIEW_TABLE_USAGE and VIEW_ROUTINE_USAGE.

use std::mem::take;
use std::sync::Arc;

use node_sql_definitions::accounts::Who;
use node_sql_definitions::catalog::{Catalog, CheckOption, TableDef, View};
use node_sql_definitions::context::{Context, Level};
use node_sql_translation::view_columns;
use node_sql_values::error::SqlResult;
use node_sql_values::types::Value;

use super::columns::columns;
use super::{Asked, tables_asked, text};
use crate::connection::with_translation;

/// A table as it is, or a view with the columns that it shows now; 1356 if it can show none.
pub(super) fn present(
    table: &Arc<TableDef>,
    catalog: &dyn Catalog,
    ctx: &Context,
) -> SqlResult<Arc<TableDef>> {
    if table.view.is_none() {
        return Ok(table.clone());
    }
    let columns = with_translation(ctx, catalog, |ctx| view_columns(table, ctx))?;
    Ok(columns
        .map_or_else(|| table.clone(), |columns| Arc::new(TableDef { columns, ..TableDef::clone(table) })))
}

/// The rows of COLUMNS.
pub(super) fn present_columns(
    catalog: &dyn Catalog,
    ctx: &Context,
    asked: &Asked<'_>,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in tables_asked(catalog, asked, false)? {
        match present(&table, catalog, ctx) {
            Ok(table) => rows.extend(columns(&table)),
            Err(invalid) => ctx.session.lock().warn(Level::Warning, invalid.code, invalid.message),
        }
    }
    Ok(rows)
}

pub(super) fn view_row(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |view: &View| {
        vec![
            "def".into(),
            text(&table.database),
            text(&table.name),
            text(&view.query),
            view.check.map_or("NONE", CheckOption::name).into(),
            if view.updatable { "YES" } else { "NO" }.into(),
            text(Who::of_definer(&view.definer).to_string()),
            if view.invoker { "INVOKER" } else { "DEFINER" }.into(),
            text(&view.made_with.client),
            text(&view.made_with.connection),
        ]
    };
    table.view.iter().map(row).collect()
}

/// The tables and views that each view reads itself, or the functions that it calls.
pub(super) fn usage(
    catalog: &dyn Catalog,
    asked: &Asked<'_>,
    of_functions: bool,
) -> SqlResult<Vec<Vec<Value>>> {
    let mut rows = Vec::new();
    for table in tables_asked(catalog, asked, true)?.iter().filter(|table| table.id != 0) {
        let mut names = table.view.as_ref().map_or_else(Vec::new, |view| {
            names(&view.query, view.database.as_deref().unwrap_or(&table.database), of_functions)
        });
        names.sort();
        names.dedup();
        for (database, name) in names {
            let there = match of_functions {
                true => catalog.routine(&database, &name, true)?.is_some(),
                false => catalog.table(&database, &name)?.is_some(),
            };
            if there {
                let cells: [&str; 6] = ["def", &table.database, &table.name, "def", &database, &name];
                rows.push(cells.map(text).to_vec());
            }
        }
    }
    Ok(rows)
}

/// Names of a database and what is in it, in the text that a view's query is kept as: there those of tables stand behind FROM or
/// JOIN, and those of functions before a parenthesis. What is read out of a date stands behind FROM, too, and is no table.
fn names(query: &str, own: &str, of_functions: bool) -> Vec<(String, String)> {
    let (mut found, mut rest, mut reads) = (Vec::new(), query, false);
    while let Some(next) = rest.chars().next() {
        match next {
            '`' => {
                let mut parts = Vec::new();
                while let Some((name, behind)) = quoted(rest.trim_start_matches('.'), '`') {
                    parts.push(name);
                    rest = behind;
                    if !rest.starts_with(".`") {
                        break;
                    }
                }
                if parts.is_empty() {
                    break;
                }
                let calls = rest.starts_with('(');
                match &mut parts[..] {
                    [database, name] if if of_functions { calls } else { reads } => {
                        found.push((take(database), take(name)));
                    }
                    // A function that was named without its database.
                    [name] if of_functions && calls => found.push((own.to_owned(), take(name))),
                    _ => {}
                }
                reads = false;
            }
            '\'' => rest = quoted(rest, '\'').map_or("", |(_, behind)| behind),
            '(' | ' ' => rest = &rest[1..],
            _ => {
                let end = rest.find(['`', '\'', '(', ' ']).unwrap_or(rest.len());
                reads = matches!(&rest[..end], "from" | "join" | "straight_join");
                rest = &rest[end..];
            }
        }
    }
    found
}

/// What stands in quotes at the beginning, and what behind them.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut inner, mut letters) = (String::new(), text.strip_prefix(quote)?.char_indices());
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' if quote == '\'' => _ = letters.next(),
            _ if letter != quote => inner.push(letter),
            _ if text[at + 2..].starts_with(quote) => {
                letters.next();
                inner.push(quote);
            }
            _ => return Some((inner, &text[at + 2..])),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_and_functions_are_told_from_columns() {
        let query = "select `g`(`a`.`x`) AS `x`,'from `no`.`no`' AS `s`,extract(year from `a`.`day`) AS `y` from ((`shop`.`it``s` `a` join `shop`.`u`) left join (select `shop`.`f`(1) AS `1` from `b`.`c`) `d` on((`a`.`x` = `d`.`1`)))";
        let pair = |database: &str, name: &str| (database.to_owned(), name.to_owned());
        let tables = [pair("a", "day"), pair("shop", "it`s"), pair("shop", "u"), pair("b", "c")];
        assert_eq!(names(query, "shop", false), tables);
        assert_eq!(names(query, "shop", true), [pair("shop", "g"), pair("shop", "f")]);
    }
}
