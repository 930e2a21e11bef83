//! The list of a SELECT.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnMeta;

use super::super::ast::{Expr, ExprKind, Item, Select};
use super::super::binder::Binder;
use super::super::grouping::first_of_group;
use super::super::lexer::{LexMode, Tok, narrow, tokens};
use super::super::privileges::ColumnSource;
use super::super::scope::Place;
use super::super::typed::Typed;
use super::super::windows::function_of_window;

/// An item of a list, or a column of its `*`.
pub(crate) struct SelectItem {
    /// As written; `None` for what `*` gave.
    pub(crate) expr: Option<Expr>,
    pub(super) alias: Option<String>,
    pub(crate) value: Typed,
    pub(super) meta: ColumnMeta,
    /// The column that it is, if it is one.
    pub(crate) place: Option<Place>,
}

impl SelectItem {
    pub(super) fn is_of_window(&self) -> bool {
        self.expr.as_ref().and_then(function_of_window).is_some()
    }
}

impl Binder<'_> {
    /// The items, of which columns with several values in a group have the first row's.
    pub(super) fn items_of_groups(&mut self, select: &Select) -> SqlResult<Vec<SelectItem>> {
        let items = self.items(select)?;
        let arbitrary = self.arbitrary(select, &items);
        if arbitrary.is_empty() {
            return Ok(items);
        }
        self.scope_mut().arbitrary = arbitrary;
        self.items(select)
    }

    pub(super) fn items(&mut self, select: &Select) -> SqlResult<Vec<SelectItem>> {
        let mut items = Vec::new();
        let scope = self.scope_mut();
        scope.aliases.clear();
        scope.seen.clear();
        scope.ahead = select.items.iter().filter_map(Item::alias).collect();
        // A merged view reads a plain column only if the statement uses it.
        let defers = self.accesses.defers_items_of(select);
        for item in &select.items {
            self.scope_mut().number = items.len() + 1;
            let deferred = defers && item.expr().is_none_or(|expr| self.column_of(expr).is_some());
            let muted = self.accesses.mute(deferred || self.accesses.is_muted());
            match item {
                Item::Star(qualifier) => self.star(qualifier, &mut items)?,
                Item::Expr(expr, alias) => {
                    let item = self.item(select, expr, alias.as_ref())?;
                    items.push(item);
                }
            }
            self.accesses.mute(muted);
        }
        if defers {
            let sources = items.iter().map(|item| self.source_of(item.place?)).collect();
            self.accesses.set_sources(sources);
        }
        Ok(items)
    }

    fn source_of(&self, place: Place) -> Option<ColumnSource> {
        Some((self.scope().tables[place.0].source.clone()?, self.scope().name_of(place).to_owned()))
    }

    /// An item that is no `*`.
    fn item(&mut self, select: &Select, expr: &Expr, alias: Option<&String>) -> SqlResult<SelectItem> {
        let seen = self.scope().seen.len();
        let value = self.grouped_or_not(expr)?;
        if self.is_grouped_by(select, expr) {
            self.scope_mut().seen.truncate(seen);
        }
        let place = self.column_of(expr);
        let mut meta = value.meta(narrow(self.item_name(expr, alias, &value, place)));
        if !value.is_stored()
            && let ExprKind::Column { qualifier, name } = &expr.kind
            && let Ok(Some((table, column))) = self.scope().find_column(qualifier, name)
        {
            self.scope().tables[table].name_origin(column, &mut meta);
        }
        self.scope_mut().aliases.extend(alias.cloned().zip(Some(expr.clone())));
        Ok(SelectItem { expr: Some(expr.clone()), alias: alias.cloned(), value, meta, place })
    }

    /// The name of the result column.
    fn item_name(&self, expr: &Expr, alias: Option<&String>, value: &Typed, place: Option<Place>) -> String {
        let literal = match &expr.kind {
            ExprKind::Introduced(inner, _) => &inner.kind,
            kind => kind,
        };
        match (alias, literal) {
            // Blanks in front are no part of it.
            (Some(alias), _) => alias.trim_start_matches(|c: char| c <= ' ').to_owned(),
            (None, ExprKind::Null) => "NULL".to_owned(),
            (None, ExprKind::Column { name, .. }) => match (value.stored(), place) {
                (Some(column), _) => column.name.clone(),
                // What is read as a part of this query names its columns itself.
                (None, Some(place)) if self.scope().tables[place.0].defined_names => {
                    self.scope().name_of(place).to_owned()
                }
                _ => name.clone(),
            },
            // Of several that stand side by side the first.
            (None, ExprKind::Str(text)) => match tokens(&self.written(expr), LexMode::default()) {
                Ok(parts) if parts.len() > 2 => match &parts[0].tok {
                    Tok::Str(first) => first.clone(),
                    _ => text.clone(),
                },
                _ => text.clone(),
            },
            (None, _) => self.written(expr),
        }
    }

    fn star(&mut self, qualifier: &[String], items: &mut Vec<SelectItem>) -> SqlResult<()> {
        let scope = self.scopes.last().unwrap_or(&self.outside);
        if scope.tables.is_empty() {
            return Err(SqlError::no_tables_used());
        }
        let places = scope.shown_by(qualifier);
        if places.is_empty() {
            return Err(SqlError::unknown_table(qualifier.join(".")));
        }
        for (t, c) in places.iter().copied() {
            let column = &scope.tables[t].columns[c];
            self.accesses.column(scope.tables[t].source.as_ref(), &column.name);
            let mut value = scope.tables[t].column(c);
            if self.rolled.iter().flat_map(|rolled| &rolled.gone).any(|(_, sql)| *sql == column.sql) {
                value = Typed::null(value.ty);
            }
            let mut meta = value.meta(column.name.clone());
            if scope.arbitrary.contains(&(t, c)) {
                value = first_of_group(value);
            }
            scope.tables[t].name_origin(c, &mut meta);
            items.push(SelectItem { expr: None, alias: None, value, meta, place: Some((t, c)) });
        }
        let first = items.len() - places.len();
        for (n, place) in places.into_iter().enumerate() {
            self.scope_mut().number = first + n + 1;
            self.scope_mut().see(place, false);
        }
        Ok(())
    }

    /// The place (from 1) of a select item that a term of ORDER BY or GROUP BY means.
    pub(super) fn item_place(
        &self,
        expr: &Expr,
        items: &[SelectItem],
        place: &str,
    ) -> SqlResult<Option<usize>> {
        match &expr.kind {
            ExprKind::Int(n) => match usize::try_from(*n) {
                Ok(n) if (1..=items.len()).contains(&n) => return Ok(Some(n)),
                _ => return Err(SqlError::unknown_column(n.to_string(), place)),
            },
            ExprKind::Column { qualifier, name } if qualifier.is_empty() => {
                // An expression under that name, or a column that is shown under it.
                let expression = |item: &SelectItem| {
                    item.place.is_none() && item.alias.as_ref().is_some_and(|a| a.eq_ignore_ascii_case(name))
                };
                if let Some(n) = items.iter().position(expression) {
                    return Ok(Some(n + 1));
                }
                let shown =
                    |item: &SelectItem| item.place.is_some() && item.meta.name.eq_ignore_ascii_case(name);
                if let Some(first) = items.iter().position(shown) {
                    let sql = items[first].value.sql();
                    if items[first..].iter().any(|item| shown(item) && item.value.sql() != sql) {
                        return Err(SqlError::ambiguous_column(name, place));
                    }
                    return Ok(Some(first + 1));
                }
            }
            _ => {}
        }
        Ok(items.iter().position(|i| i.expr.as_ref() == Some(expr)).map(|n| n + 1))
    }

    /// Whether MySQL puts the rows into a table before it shows them: for DISTINCT, windows, and groups by what is computed,
    /// unless an aggregate needs them sorted.
    pub(super) fn is_stored(&self, select: &Select, items: &[SelectItem]) -> SqlResult<bool> {
        let (mut windows, mut sorted) = (false, false);
        for expr in items.iter().filter_map(|item| item.expr.as_ref()) {
            expr.each(&mut |part| {
                if let ExprKind::Function(call) = &part.kind {
                    windows |= call.over.is_some();
                    let gathers =
                        matches!(call.name.as_str(), "group_concat" | "json_arrayagg" | "json_objectagg");
                    sorted |= call.distinct || gathers;
                }
            });
        }
        if select.distinct || windows {
            return Ok(true);
        }
        for term in select.group_by.iter().filter(|_| !sorted) {
            let place = self.item_place(&term.expr, items, "group statement")?;
            if place.is_some_and(|place| !items[place - 1].value.is_stored()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
