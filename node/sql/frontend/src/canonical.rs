//! Queries of views as MySQL shows them, whatever way they were written.

use std::ops::Range;

use node_sql_functions::{Instead, JsonColumn, JsonRows};
use node_sql_types::literals::quoted;
use node_sql_types::types::{ColumnMeta, ColumnType};

use super::ast::{
    Body, Call, Edge, Expr, ExprKind, IndexHint, Item, JoinCondition, JoinKind, OrderItem, Query, Select,
    SetOp, TableRef, Window,
};
use super::binder::{Binder, NamedQuery};
use super::columns::check_column_name;
use super::ddl::is_among;
use super::functions::is_native;
use super::lexer::LexMode;
use super::parser;
use super::print::{Print, joined, string};
use super::scope::{Scope, ScopeTable};

/// The query of a view, in which every column is named, so that it stays what it is when its tables get more. `None` for
/// what is not known here: such a view keeps the text that it was made with.
pub(crate) fn canonical_view(
    binder: &mut Binder<'_>,
    query: &Query,
    columns: &[ColumnMeta],
) -> Option<String> {
    // Strings are written with backslashes.
    if binder.ctx.session.variables.no_backslash_escapes() {
        return None;
    }
    let names = columns.iter().map(|column| column.name.clone()).collect();
    let mode = LexMode::of(binder.ctx.session.variables.sql_mode());
    let text = Printer { binder, scopes: Vec::new(), aliases: Vec::new(), items: 0 }
        .query(query, Names::Given(names))?;
    // Each operator gets parentheses: those of a long chain are more than can be read again.
    parser::parse(&text, mode).is_ok().then_some(text)
}

/// A column of a view that has its name only for what is written there gets another, if that is no name or another column's.
/// Whether any did.
pub(crate) fn name_apart(columns: &mut [ColumnMeta], query: &Query) -> bool {
    let items = first_items(&query.body);
    let is_star = |item: &&Item| matches!(item, Item::Star(_));
    let before = items.iter().take_while(|item| !is_star(item)).count();
    let after = items.iter().rev().take_while(|item| !is_star(item)).count();
    let count = columns.len();
    let unnamed = |n: usize| {
        let place = if n < before { Some(n) } else { (items.len() + n).checked_sub(count) };
        let item = place.filter(|_| n < before || count - n <= after).and_then(|place| items.get(place));
        matches!(item, Some(Item::Expr(expr, None)) if !matches!(expr.kind, ExprKind::Column { .. }))
    };
    let mut renamed = false;
    for n in (0..count).filter(|n| unnamed(*n)) {
        if check_column_name(&columns[n].name).is_err() {
            columns[n].name = format!("Name_exp_{}", n + 1);
            renamed = true;
        }
    }
    for n in 0..count {
        let same = |one: &ColumnMeta, name: &str| one.name.eq_ignore_ascii_case(name);
        let Some(twin) = columns[..n].iter().position(|column| same(column, &columns[n].name)) else {
            continue;
        };
        let Some(changed) = [n, twin].into_iter().find(|n| unnamed(*n)) else { continue };
        let mut name = format!("Name_exp_{}", columns[changed].name);
        let mut tries = 0;
        while columns.iter().any(|column| same(column, &name)) {
            tries += 1;
            name = format!("Name_exp_{tries}_{}", columns[changed].name);
        }
        columns[changed].name = name;
        renamed = true;
    }
    renamed
}

fn first_items(body: &Body) -> &[Item] {
    match body {
        Body::Select(select) => &select.items,
        Body::Nested(query) => first_items(&query.body),
        Body::Set { left, .. } => first_items(left),
        Body::Values(_) => &[],
    }
}

/// The operator between queries, and whether it has ALL, if nothing else is said of them all.
fn set_of(body: &Body) -> Option<(SetOp, bool)> {
    match body {
        Body::Set { op, all, .. } => Some((*op, *all)),
        Body::Nested(query) if query.is_bare() => set_of(&query.body),
        _ => None,
    }
}

/// What the items of a list are called.
#[derive(Clone)]
enum Names {
    Given(Vec<String>),
    /// As they are written.
    Own,
    /// Within an expression only those have names that were given some.
    Chosen,
}

/// Writes MySQL's SQL.
struct Printer<'b, 'a> {
    binder: &'b mut Binder<'a>,
    scopes: Vec<Scope>,
    /// Names of the items of the innermost list, where they may be used.
    aliases: Vec<String>,
    /// How many items all lists have had so far.
    items: usize,
}

/// An item of a list.
struct Shown {
    text: String,
    name: Option<String>,
    /// It is no more than a literal.
    literal: bool,
}

fn is_literal(expr: &Expr) -> bool {
    use ExprKind::{Bool, Bytes, Decimal, Double, Int, Null, Str};
    matches!(expr.kind, Null | Bool(_) | Int(_) | Decimal(_) | Double(_) | Str(_) | Bytes(_))
}

/// `path columns (…)` of JSON_TABLE.
fn json_rows(rows: &JsonRows) -> Option<String> {
    let column = |column: &JsonColumn| {
        let typed = |name: &str, ty: &ColumnType| {
            let charset =
                ty.collation().map(|collation| format!(" character set {}", collation.info().charset));
            format!("{} {ty}{}", quoted(name), charset.unwrap_or_default())
        };
        let instead = |instead: &Instead, when: &str| match instead {
            Instead::Null => String::new(),
            Instead::Default(text) => format!(" default {} on {when}", string(text)),
            Instead::Error => format!(" error on {when}"),
        };
        Some(match column {
            JsonColumn::Number(name) => format!("{} for ordinality", quoted(name)),
            JsonColumn::Exists { name, ty, path } => {
                format!("{} exists path {}", typed(name, ty), string(path))
            }
            JsonColumn::Value { name, ty, path, on_empty, on_error } => {
                let (empty, error) = (instead(on_empty, "empty"), instead(on_error, "error"));
                format!("{} path {}{empty}{error}", typed(name, ty), string(path))
            }
            JsonColumn::Nested(rows) => format!("nested path {}", json_rows(rows)?),
        })
    };
    Some(format!("{} columns ({})", string(&rows.path), joined(&rows.columns, ", ", column)?))
}

/// ` (a,b)` behind the name of a query, if its columns are named.
fn column_names(names: &[String]) -> String {
    let all: Vec<String> = names.iter().map(|name| quoted(name)).collect();
    if all.is_empty() { String::new() } else { format!(" ({})", all.join(",")) }
}

/// What stands before a name in a database, if that is said.
fn in_database(database: Option<&String>) -> String {
    database.map(|database| format!("{}.", quoted(database))).unwrap_or_default()
}

/// A column with its table, and that with its database, unless it has an alias.
fn column_name(table: &ScopeTable, column: &str) -> String {
    let source = table.source.as_ref().filter(|(_, name)| table.database.is_some() && *name == table.alias);
    let database = in_database(source.map(|(database, _)| database));
    format!("{database}{}.{}", quoted(&table.alias), quoted(column))
}

/// Texts say no character set: a view has the one that it was made with.
impl Print for Printer<'_, '_> {
    /// With the table that it is of.
    fn column(&self, qualifier: &[String], name: &str) -> Option<String> {
        if qualifier.is_empty() && self.aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name)) {
            return Some(quoted(name));
        }
        let mut scopes = self.scopes.iter().rev();
        let (scope, place) =
            scopes.find_map(|scope| Some((scope, scope.find_column(qualifier, name).ok().flatten()?)))?;
        Some(column_name(&scope.tables[place.0], scope.name_of(place)))
    }
    fn subquery(&mut self, query: &Query) -> Option<String> {
        self.query(query, Names::Chosen)
    }
    fn function(&mut self, call: &Call) -> Option<String> {
        let text = self.call(call)?;
        Some(match &call.over {
            None => text,
            Some(Window { name: Some(name), is_named: true, .. }) => format!("{text} OVER {}", quoted(name)),
            Some(window) => format!("{text} OVER {}", self.window(window)?),
        })
    }
}

impl Printer<'_, '_> {
    /// The parentheses of a window.
    fn window(&mut self, window: &Window) -> Option<String> {
        let mut text = "(".to_owned();
        if let Some(name) = &window.name {
            text.push_str(&format!("{} ", quoted(name)));
        }
        for (word, terms) in [("PARTITION", &window.partition_by), ("ORDER", &window.order_by)] {
            if !terms.is_empty() {
                text.push_str(&format!("{word} BY {} ", self.order(terms, &[])?));
            }
        }
        if let Some(frame) = &window.frame {
            let (start, end) = (self.edge(&frame.start)?, self.edge(&frame.end)?);
            let word = if frame.by_rows { "ROWS" } else { "RANGE" };
            text.push_str(&format!("{word} BETWEEN {start} AND {end}"));
        }
        Some(text + ") ")
    }

    fn edge(&mut self, edge: &Edge) -> Option<String> {
        let side = |following: &bool| if *following { "FOLLOWING" } else { "PRECEDING" };
        Some(match edge {
            Edge::Current => "CURRENT ROW".to_owned(),
            Edge::Unbounded { following } => format!("UNBOUNDED {}", side(following)),
            Edge::Offset { amount, unit, following } => {
                let amount = self.expr(amount)?;
                let amount = match unit {
                    Some(unit) => format!("INTERVAL {amount} {} ", unit.to_ascii_lowercase()),
                    None => amount,
                };
                format!("{amount} {}", side(following))
            }
        })
    }

    fn call(&mut self, call: &Call) -> Option<String> {
        // A quoted name is said to be of a database without one.
        let named = call.database.as_ref().filter(|database| !database.is_empty());
        let database = named.or(self.binder.ctx.session.database.as_ref());
        let is_mysqls = call.database.is_none() && is_native(&call.name);
        let stored = database
            .filter(|_| !is_mysqls)
            .and_then(|database| self.binder.ctx.catalog.routine(database, &call.name, true).ok().flatten());
        if stored.is_some() || call.database.is_some() {
            let name = stored.as_ref().map_or(&call.name, |stored| &stored.routine.name);
            return Some(format!("{}{}({})", in_database(named), quoted(name), self.list(&call.args)?));
        }
        if let ("week", [date]) = (call.name.as_str(), call.args.as_slice()) {
            // Which week is the first stays as it is now.
            let mode = self.binder.ctx.session.variables.number("default_week_format");
            return Some(format!("week({},{mode})", self.expr(date)?));
        }
        if call.name != "group_concat" && !call.star && !call.distinct {
            return self.native_call(call);
        }
        let mut args = self.list(&call.args)?;
        if call.name == "group_concat" {
            if !call.order_by.is_empty() {
                let order = |item: &OrderItem| {
                    let direction = if item.descending { "DESC" } else { "ASC" };
                    Some(format!("{} {direction}", self.expr(&item.expr)?))
                };
                args.push_str(&format!(" order by {}", joined(&call.order_by, ",", order)?));
            }
            args.push_str(&format!(" separator {}", string(call.separator.as_deref().unwrap_or(","))));
        }
        if call.star {
            args.push('0');
        }
        let distinct = if call.distinct { "distinct " } else { "" };
        Some(format!("{}({distinct}{args})", call.name))
    }

    /// `names`: what the columns of the whole view are called.
    fn query(&mut self, query: &Query, names: Names) -> Option<String> {
        if query.with.queries.is_empty() {
            return self.query_body(query, names);
        }
        let named = self.binder.named.len();
        let text = self.query_with(query, names);
        self.binder.named.truncate(named);
        text
    }

    fn query_with(&mut self, query: &Query, names: Names) -> Option<String> {
        self.binder.with_clause(&query.with).ok()?;
        let parts = joined(&query.with.queries, ", ", |cte| {
            let text = self.query(&cte.query, Names::Own)?;
            Some(format!("{}{} as ({text})", quoted(&cte.name), column_names(&cte.columns)))
        })?;
        let recursive = if query.with.recursive { "recursive " } else { "" };
        Some(format!("with {recursive}{parts} {}", self.query_body(query, names)?))
    }

    /// What follows the WITH.
    fn query_body(&mut self, query: &Query, names: Names) -> Option<String> {
        let shown = if let Names::Given(names) = &names { names.clone() } else { Vec::new() };
        let mut text = match &query.body {
            Body::Select(select) => return self.select(select, query, names),
            Body::Nested(inner) if query.is_bare() => return self.query(inner, names),
            body => self.body(body, names)?,
        };
        let term = |item: &OrderItem| {
            let name = match &item.expr.kind {
                ExprKind::Column { qualifier, name } if qualifier.is_empty() => name,
                ExprKind::Int(n) => shown.get(usize::try_from(*n).ok()?.checked_sub(1)?)?,
                _ => return None,
            };
            Some(format!("{}{}", quoted(name), if item.descending { " desc" } else { "" }))
        };
        if !query.order_by.is_empty() {
            text.push_str(&format!(" order by {}", joined(&query.order_by, ",", term)?));
        }
        Some(text + &self.limit(query)?)
    }

    fn body(&mut self, body: &Body, names: Names) -> Option<String> {
        match body {
            Body::Select(select) => self.select(select, &Query::of(body.clone()), names),
            Body::Nested(query) if query.is_bare() => self.query(query, names),
            Body::Nested(query) => Some(format!("({})", self.query(query, names)?)),
            Body::Set { op, all, left, right } => {
                let word = match op {
                    SetOp::Union => "union",
                    SetOp::Intersect => "intersect",
                    SetOp::Except => "except",
                };
                let others = if let Names::Chosen = names { Names::Chosen } else { Names::Own };
                let apart = |text: String, is: bool| if is { format!("({text})") } else { text };
                let first =
                    apart(self.body(left, names)?, set_of(left).is_some_and(|(inner, _)| inner != *op));
                let second =
                    apart(self.body(right, others)?, set_of(right).is_some_and(|it| it != (*op, *all)));
                Some(format!("{first} {word}{} {second}", if *all { " all" } else { "" }))
            }
            Body::Values(rows) => {
                let rows = joined(rows, ",", |row| Some(format!("row({})", self.list(row)?)))?;
                Some(format!("values {rows}"))
            }
        }
    }

    fn limit(&mut self, query: &Query) -> Option<String> {
        let Some(limit) = &query.limit else { return Some(String::new()) };
        Some(format!(
            " limit {}",
            joined(limit.offset.iter().chain([&limit.count]), ",", |it| self.expr(it))?
        ))
    }

    /// Terms, which may be numbers of items of the list. Literals say nothing there.
    fn order(&mut self, items: &[OrderItem], list: &[Shown]) -> Option<String> {
        joined(items, ",", |item| {
            let place = match item.expr.kind {
                ExprKind::Int(n) => usize::try_from(n).ok().and_then(|n| list.get(n.checked_sub(1)?)),
                _ => None,
            };
            let text = match place {
                Some(shown) if !shown.literal => shown.text.clone(),
                None if !is_literal(&item.expr) => self.expr(&item.expr)?,
                _ => "''".to_owned(),
            };
            Some(format!("{text}{}", if item.descending { " desc" } else { "" }))
        })
    }

    /// WINDOW, of which those are left that are named.
    fn windows(&mut self, select: &Select, order_by: &[OrderItem]) -> Option<String> {
        let mut named: Vec<String> = Vec::new();
        let items = select.items.iter().filter_map(Item::expr);
        for part in items.chain(order_by.iter().map(|item| &item.expr)).flat_map(Expr::flattened) {
            if let ExprKind::Function(call) = &part.kind {
                named.extend(call.over.as_ref().and_then(|window| window.name.clone()));
            }
        }
        for (name, window) in select.windows.iter().rev() {
            if is_among(name, &named) {
                named.extend(window.name.clone());
            }
        }
        let used = select.windows.iter().filter(|(name, _)| is_among(name, &named));
        let text = joined(used, ",", |(name, window)| {
            Some(format!("{} AS {}", quoted(name), self.window(window)?))
        })?;
        Some(if text.is_empty() { text } else { format!(" window {text}") })
    }

    fn select(&mut self, select: &Select, query: &Query, names: Names) -> Option<String> {
        if select.assigns {
            return None;
        }
        let scope = match &select.from {
            Some(from) => self.binder.scope_of(from).ok()?,
            None => Scope::new(),
        };
        self.scopes.push(scope);
        let outer = std::mem::take(&mut self.aliases);
        let text = self.select_in_scope(select, query, names);
        self.aliases = outer;
        self.scopes.pop();
        text
    }

    fn select_in_scope(&mut self, select: &Select, query: &Query, names: Names) -> Option<String> {
        let from = match &select.from {
            Some(from) => format!(" from {}", self.table(from, &mut 0)?),
            None if select.filter.is_some() => " from DUAL ".to_owned(),
            None => String::new(),
        };
        let (mut items, mut aliases) = (Vec::new(), Vec::new());
        for item in &select.items {
            self.items += 1;
            let (expr, alias) = match item {
                Item::Expr(expr, alias) => (expr, alias),
                Item::Star(qualifier) => {
                    items.extend(self.star(qualifier)?);
                    continue;
                }
            };
            let name = match (alias, &expr.kind) {
                (Some(alias), _) => Some(alias.clone()),
                (None, _) if matches!(names, Names::Chosen) => None,
                (None, ExprKind::Column { name: text, .. } | ExprKind::Str(text)) => Some(text.clone()),
                (None, _) => Some(self.binder.written(expr)),
            };
            let name = name.map(|name| match check_column_name(&name) {
                Err(_) if alias.is_none() => format!("Name_exp_{}", self.items),
                _ => name,
            });
            aliases.extend(alias.clone());
            items.push(Shown { text: self.expr(expr)?, name, literal: is_literal(expr) });
        }
        if let Names::Given(names) = names {
            items.iter_mut().zip(names).for_each(|(item, name)| item.name = Some(name));
        }
        let shown = |item: &Shown| match &item.name {
            Some(name) => format!("{} AS {}", item.text, quoted(name)),
            None => item.text.clone(),
        };
        let list: Vec<String> = items.iter().map(shown).collect();
        let distinct = if select.distinct { "distinct " } else { "" };
        let mut text = format!("select {distinct}{}{from}", list.join(","));
        if let Some(filter) = &select.filter {
            text.push_str(&format!(" where {}", self.truth(filter)?));
        }
        if !select.group_by.is_empty() {
            self.aliases =
                aliases.iter().filter(|alias| self.column(&[], alias).is_none()).cloned().collect();
            let rollup = if select.rollup { " with rollup" } else { "" };
            text.push_str(&format!(" group by {}{rollup}", self.order(&select.group_by, &items)?));
        }
        self.aliases = aliases;
        if let Some(having) = &select.having {
            text.push_str(&format!(" having {}", self.truth(having)?));
        }
        text.push_str(&self.windows(select, &query.order_by)?);
        if !query.order_by.is_empty() {
            text.push_str(&format!(" order by {}", self.order(&query.order_by, &items)?));
        }
        Some(text + &self.limit(query)?)
    }

    /// What `*` shows now.
    fn star(&self, qualifier: &[String]) -> Option<Vec<Shown>> {
        let scope = self.scopes.last()?;
        let column = |place: (usize, usize)| {
            let name = scope.name_of(place);
            let text = column_name(&scope.tables[place.0], name);
            Shown { text, name: Some(name.to_owned()), literal: false }
        };
        Some(scope.shown_by(qualifier).into_iter().map(column).collect())
    }

    /// USING as an ON; `None` without names.
    fn alike(&self, names: &[String], left: Range<usize>, right: Range<usize>) -> Option<String> {
        let tables = &self.scopes.last()?.tables;
        let column = |name: &String, range: &Range<usize>| {
            tables[range.clone()].iter().find_map(|table| {
                let column = table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))?;
                Some(column_name(table, &column.name))
            })
        };
        let pair = |name| Some(format!("({} = {})", column(name, &left)?, column(name, &right)?));
        let pairs = joined(names, " and ", pair).filter(|_| !names.is_empty())?;
        Some(if names.len() == 1 { pairs } else { format!("({pairs})") })
    }

    /// The condition of a join of the tables in these places, if it has one; NATURAL may have none.
    fn join_condition(
        &mut self,
        condition: &JoinCondition,
        left: Range<usize>,
        right: Range<usize>,
    ) -> Option<Option<String>> {
        match condition {
            JoinCondition::None => Some(None),
            JoinCondition::On(on) => self.truth(on).map(Some),
            JoinCondition::Using(names) => self.alike(names, left, right).map(Some),
            JoinCondition::Natural => {
                let tables = &self.scopes.last()?.tables;
                let names = |tables: &[ScopeTable]| -> Vec<String> {
                    tables.iter().flat_map(|table| &table.columns).map(|it| it.name.clone()).collect()
                };
                let (mut common, others) = (names(&tables[left.clone()]), names(&tables[right.clone()]));
                common.retain(|name| is_among(name, &others));
                Some(self.alike(&common, left, right))
            }
        }
    }

    /// `at`: which table of the scope comes next.
    fn table(&mut self, table: &TableRef, at: &mut usize) -> Option<String> {
        if !matches!(table, TableRef::Join { .. }) {
            *at += 1;
        }
        Some(match table {
            TableRef::Table { name, alias, partitions, hints } if partitions.is_empty() => {
                let is_named = |named: &NamedQuery| named.name.eq_ignore_ascii_case(&name.name);
                let default = self.binder.ctx.session.database.as_ref();
                let default = default.filter(|_| !self.binder.named.iter().any(is_named));
                let database = in_database(name.database.as_ref().or(default));
                let alias = alias.as_ref().filter(|alias| **alias != name.name);
                let alias = alias.map(|alias| format!(" {}", quoted(alias)));
                let hint = |hint: &IndexHint| {
                    let one = |name: &String| match name.eq_ignore_ascii_case("PRIMARY") {
                        true => format!(" {} (PRIMARY)", hint.words),
                        false => format!(" {} ({})", hint.words, quoted(name)),
                    };
                    match hint.indexes.as_slice() {
                        [] => format!(" {} ()", hint.words),
                        names => names.iter().map(one).collect(),
                    }
                };
                let hints: String = hints.iter().map(hint).collect();
                format!("{database}{}{}{hints}", quoted(&name.name), alias.unwrap_or_default())
            }
            TableRef::Derived { query, alias, columns, lateral } => {
                // Unless it is lateral it sees nothing of what stands beside it.
                let hidden = if *lateral { None } else { Some(self.scopes.pop()?) };
                let text = self.query(query, Names::Own);
                self.scopes.extend(hidden);
                let word = if *lateral { "lateral " } else { "" };
                format!("{word}({}) {}{}", text?, quoted(alias), column_names(columns))
            }
            TableRef::JsonTable { document, rows, alias } => {
                let rows = json_rows(rows)?;
                format!("json_table({}, {rows}) {}", self.expr(document)?, quoted(alias))
            }
            TableRef::Join { left, right, kind, condition } => {
                let begin = *at;
                let left = self.table(left, at)?;
                let middle = *at;
                let right = self.table(right, at)?;
                let word = match kind {
                    JoinKind::Inner => "join",
                    JoinKind::Left => "left join",
                    JoinKind::Right => "right join",
                };
                match self.join_condition(condition, begin..middle, middle..*at)? {
                    Some(on) => format!("({left} {word} {right} on({on}))"),
                    None => format!("({left} {word} {right})"),
                }
            }
            TableRef::Table { .. } => return None,
        })
    }
}
