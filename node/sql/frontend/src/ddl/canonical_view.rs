//! Prints a view's query in the canonical form that MySQL uses in SHOW CREATE VIEW.

use node_sql_parser::ast::{
    Expr, ExprKind, FrameBound, FunctionCall, IndexHint, JoinCondition, JoinKind, JsonTableColumn,
    JsonTableFallback, JsonTableSpec, OrderItem, Query, QueryBody, Select, SelectListItem, SetOp, TableRef,
    Window,
};
use node_sql_parser::identifiers::contains_ignore_case;
use node_sql_parser::parse;
use node_sql_parser::print::{ExprPrinter, quote_string, try_join};
use node_sql_types::collation::charset_default_collation;
use node_sql_types::literals::quote_identifier;
use node_sql_types::types::{ColumnMeta, ColumnType};

use super::columns::check_column_name;
use crate::binder::Binder;
use crate::expression::functions::{CallSignature, is_boolean_expr};
use crate::scope::{Scope, ScopeTable};

/// Returns the canonical text of a view's query. `*` is expanded, so the view is unaffected when columns are
/// added to its tables. Returns `None` for constructs that the printer does not support; such a view keeps
/// its original text.
pub(crate) fn canonical_view_text(
    binder: &mut Binder<'_>,
    query: &Query,
    columns: &[ColumnMeta],
) -> Option<String> {
    // The canonical text uses backslash escapes in strings, so it cannot be used under NO_BACKSLASH_ESCAPES.
    if binder.ctx.session.variables.no_backslash_escapes() {
        return None;
    }
    let names = columns.iter().map(|column| column.name.clone()).collect();
    let mode = binder.ctx.session.variables.sql_mode();
    let text = ViewPrinter { binder, scopes: Vec::new(), aliases: Vec::new(), item_count: 0 }
        .print_query(query, SelectItemAliasMode::Explicit(names))?;
    // Every operator is parenthesized, so a long chain may be nested too deeply to parse again.
    parse(&text, mode).is_ok().then_some(text)
}

/// Renames each view column whose default name (the text of its expression) is invalid or a duplicate.
/// Returns whether any column was renamed.
pub(crate) fn make_column_names_unique(columns: &mut [ColumnMeta], query: &Query) -> bool {
    let items = first_select_list(&query.body);
    let is_star = |item: &&SelectListItem| matches!(item, SelectListItem::Star(_));
    let before = items.iter().take_while(|item| !is_star(item)).count();
    let after = items.iter().rev().take_while(|item| !is_star(item)).count();
    let count = columns.len();
    let unnamed = |n: usize| {
        let position = if n < before { Some(n) } else { (items.len() + n).checked_sub(count) };
        let item =
            position.filter(|_| n < before || count - n <= after).and_then(|position| items.get(position));
        matches!(item, Some(SelectListItem::Expr(expr, None)) if !matches!(expr.kind, ExprKind::Column { .. }))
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
        let Some(duplicate) = columns[..n].iter().position(|column| same(column, &columns[n].name)) else {
            continue;
        };
        let Some(changed) = [n, duplicate].into_iter().find(|n| unnamed(*n)) else { continue };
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

fn first_select_list(body: &QueryBody) -> &[SelectListItem] {
    match body {
        QueryBody::Select(select) => &select.items,
        QueryBody::Nested(query) => first_select_list(&query.body),
        QueryBody::Set { left, .. } => first_select_list(left),
        QueryBody::Values(_) => &[],
    }
}

/// Returns the top-level set operator, looking through parentheses that have no ORDER BY or
/// LIMIT.
fn set_operator(body: &QueryBody) -> Option<SetOp> {
    match body {
        QueryBody::Set { op, .. } => Some(*op),
        QueryBody::Nested(query) if query.has_no_order_or_limit() => set_operator(&query.body),
        _ => None,
    }
}

/// Returns whether the right operand of a set operator has the same meaning without parentheses.
fn continues_chain(operand: &QueryBody, outer: SetOp, outer_all: bool) -> bool {
    match operand {
        QueryBody::Set { op, all, left, .. } => {
            (*op, *all) == (outer, outer_all)
                && outer != SetOp::Except
                && continues_chain(left, outer, outer_all)
        }
        QueryBody::Nested(query) if query.has_no_order_or_limit() => {
            continues_chain(&query.body, outer, outer_all)
        }
        _ => true,
    }
}

/// How the items of a select list are named in the output.
#[derive(Clone)]
enum SelectItemAliasMode {
    Explicit(Vec<String>),
    /// Each item is named by its alias or its source text.
    Default,
    /// In a subquery expression, only items with an alias are named.
    AliasesOnly,
}

/// Prints a view's query in MySQL syntax.
struct ViewPrinter<'b, 'a> {
    binder: &'b mut Binder<'a>,
    scopes: Vec<Scope>,
    /// The aliases of the innermost select list, in clauses that may reference them.
    aliases: Vec<String>,
    /// The number of select items printed so far, in all select lists.
    item_count: usize,
}

/// A select item in its printed form.
struct PrintedSelectItem {
    text: String,
    name: Option<String>,
    /// Whether the item is a plain literal.
    literal: bool,
}

fn is_literal(expr: &Expr) -> bool {
    use ExprKind::{Bool, Bytes, Decimal, Double, Int, Null, Str};
    matches!(expr.kind, Null | Bool(_) | Int(_) | Decimal(_) | Double(_) | Str(_) | Bytes(_))
}

/// Prints the `path columns (…)` part of JSON_TABLE.
fn print_json_table_columns(rows: &JsonTableSpec) -> Option<String> {
    let column = |column: &JsonTableColumn| {
        let typed = |name: &str, ty: &ColumnType| {
            let charset = ty.collation().map(|collation| {
                let charset = collation.info().charset;
                match charset_default_collation(charset).ok() == Some(collation) {
                    true => format!(" character set {charset}"),
                    false => format!(" character set {charset} collate {}", collation.name()),
                }
            });
            format!("{} {ty}{}", quote_identifier(name), charset.unwrap_or_default())
        };
        let fallback = |fallback: &JsonTableFallback, when: &str| match fallback {
            JsonTableFallback::Null => String::new(),
            JsonTableFallback::Default(text) => format!(" default {} on {when}", quote_string(text)),
            JsonTableFallback::Error => format!(" error on {when}"),
        };
        Some(match column {
            JsonTableColumn::Ordinality(name) => format!("{} for ordinality", quote_identifier(name)),
            JsonTableColumn::Exists { name, ty, path } => {
                format!("{} exists path {}", typed(name, ty), quote_string(path))
            }
            JsonTableColumn::Value { name, ty, path, on_empty, on_error } => {
                let (empty, error) = (fallback(on_empty, "empty"), fallback(on_error, "error"));
                format!("{} path {}{empty}{error}", typed(name, ty), quote_string(path))
            }
            JsonTableColumn::Nested(rows) => format!("nested path {}", print_json_table_columns(rows)?),
        })
    };
    Some(format!("{} columns ({})", quote_string(&rows.path), try_join(&rows.columns, ", ", column)?))
}

/// Prints the column list ` (a,b)` of a derived table or CTE, if it has one.
fn print_column_list(names: &[String]) -> String {
    let all: Vec<String> = names.iter().map(|name| quote_identifier(name)).collect();
    if all.is_empty() { String::new() } else { format!(" ({})", all.join(",")) }
}

/// Returns the `database.` prefix of a name, or an empty string if there is no database.
fn database_prefix(database: Option<&String>) -> String {
    database.map(|database| format!("{}.", quote_identifier(database))).unwrap_or_default()
}

/// Qualifies a column with its table, and also with its database unless the table has an alias.
fn qualified_column_name(table: &ScopeTable, column: &str) -> String {
    let source = table.source.as_ref().filter(|(_, name)| table.database.is_some() && *name == table.alias);
    let database = database_prefix(source.map(|(database, _)| database));
    format!("{database}{}.{}", quote_identifier(&table.alias), quote_identifier(column))
}

/// Prints string literals without a character set introducer such as `_utf8mb4`, because a view stores the
/// character set that it was created with.
impl ExprPrinter for ViewPrinter<'_, '_> {
    fn is_boolean(&self, expr: &Expr) -> Option<bool> {
        Some(is_boolean_expr(expr))
    }
    /// Prints a column qualified with its table.
    fn print_column(&self, qualifier: &[String], name: &str) -> Option<String> {
        if qualifier.is_empty() && self.aliases.iter().any(|alias| alias.eq_ignore_ascii_case(name)) {
            return Some(quote_identifier(name));
        }
        let (scope, position) = self.find_column(qualifier, name)?;
        Some(qualified_column_name(&scope.tables[position.0], scope.column_name(position)))
    }
    fn print_subquery(&mut self, query: &Query) -> Option<String> {
        self.print_query(query, SelectItemAliasMode::AliasesOnly)
    }
    fn print_function(&mut self, call: &FunctionCall) -> Option<String> {
        let text = self.print_call(call)?;
        Some(match &call.over {
            None => text,
            Some(Window { base_name: Some(name), is_reference: true, .. }) => {
                format!("{text} OVER {}", quote_identifier(name))
            }
            Some(window) => format!("{text} OVER {}", self.print_window(window)?),
        })
    }
}

impl ViewPrinter<'_, '_> {
    fn find_column(&self, qualifier: &[String], name: &str) -> Option<(&Scope, (usize, usize))> {
        self.scopes.iter().rev().find_map(|scope| Some((scope, scope.find_column(qualifier, name).ok()??)))
    }

    /// Returns whether an expression is a date or time column without fractional seconds.
    fn has_whole_seconds(&self, expr: &Expr) -> bool {
        let ExprKind::Column { qualifier, name } = &expr.kind else { return false };
        self.find_column(qualifier, name).is_some_and(|(scope, (table, column))| {
            matches!(
                scope.tables[table].columns[column].ty,
                ColumnType::Date | ColumnType::Time(0) | ColumnType::DateTime(0) | ColumnType::Timestamp(0)
            )
        })
    }

    /// Prints a parenthesized window specification.
    fn print_window(&mut self, window: &Window) -> Option<String> {
        let mut text = "(".to_owned();
        if let Some(name) = &window.base_name {
            text.push_str(&format!("{} ", quote_identifier(name)));
        }
        for (word, terms) in [("PARTITION", &window.partition_by), ("ORDER", &window.order_by)] {
            if !terms.is_empty() {
                text.push_str(&format!("{word} BY {} ", self.print_order_terms(terms, &[])?));
            }
        }
        if let Some(frame) = &window.frame {
            let (start, end) = (self.print_frame_bound(&frame.start)?, self.print_frame_bound(&frame.end)?);
            let word = if frame.by_rows { "ROWS" } else { "RANGE" };
            text.push_str(&format!("{word} BETWEEN {start} AND {end}"));
        }
        Some(text + ") ")
    }

    fn print_frame_bound(&mut self, edge: &FrameBound) -> Option<String> {
        let side = |following: &bool| if *following { "FOLLOWING" } else { "PRECEDING" };
        Some(match edge {
            FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
            FrameBound::Unbounded { following } => format!("UNBOUNDED {}", side(following)),
            FrameBound::Offset { amount, unit, following } => {
                let amount = self.print_expr(amount)?;
                let amount = match unit {
                    Some(unit) => format!("INTERVAL {amount} {} ", unit.to_ascii_lowercase()),
                    None => amount,
                };
                format!("{amount} {}", side(following))
            }
        })
    }

    fn print_call(&mut self, call: &FunctionCall) -> Option<String> {
        // The parser represents a quoted function name without a database qualifier by an empty database
        // name.
        let named = call.database.as_ref().filter(|database| !database.is_empty());
        let database = named.or(self.binder.ctx.session.database.as_ref());
        let calls_builtin = call.is_builtin();
        let stored = database
            .filter(|_| !calls_builtin)
            .and_then(|database| self.binder.ctx.catalog.routine(database, &call.name, true).ok().flatten());
        if stored.is_some() || call.database.is_some() {
            let name = stored.as_ref().map_or(&call.name, |stored| &stored.routine.name);
            return Some(format!(
                "{}{}({})",
                database_prefix(named),
                quote_identifier(name),
                self.print_list(&call.args)?
            ));
        }
        if let ("week", [date]) = (call.name.as_str(), call.args.as_slice()) {
            // Freeze the current `default_week_format` in the view's definition.
            let mode = self.binder.ctx.session.variables.get_int("default_week_format");
            return Some(format!("week({},{mode})", self.print_expr(date)?));
        }
        if let ("time" | "timestamp", [value]) = (call.name.as_str(), call.args.as_slice())
            && !self.has_whole_seconds(value)
        {
            // The canonical form is a CAST, which would round the fractional seconds.
            return Some(format!("{}({})", call.name, self.print_expr(value)?));
        }
        if call.name != "group_concat" && !call.star && !call.distinct {
            return self.print_builtin_call(call);
        }
        let mut args = self.print_list(&call.args)?;
        if call.name == "group_concat" {
            if !call.order_by.is_empty() {
                let order = |item: &OrderItem| {
                    let direction = if item.descending { "DESC" } else { "ASC" };
                    Some(format!("{} {direction}", self.print_expr(&item.expr)?))
                };
                args.push_str(&format!(" order by {}", try_join(&call.order_by, ",", order)?));
            }
            args.push_str(&format!(" separator {}", quote_string(call.separator.as_deref().unwrap_or(","))));
        }
        if call.star {
            args.push('0');
        }
        let distinct = if call.distinct { "distinct " } else { "" };
        Some(format!("{}({distinct}{args})", call.name))
    }

    /// Prints a query, naming its result columns according to `names`.
    fn print_query(&mut self, query: &Query, names: SelectItemAliasMode) -> Option<String> {
        if query.with.queries.is_empty() {
            return self.print_query_after_ctes(query, names);
        }
        let named = self.binder.ctes.len();
        let text = self.print_query_with_ctes(query, names);
        self.binder.ctes.truncate(named);
        text
    }

    fn print_query_with_ctes(&mut self, query: &Query, names: SelectItemAliasMode) -> Option<String> {
        let first = self.binder.ctes.len() + usize::from(query.with.recursive);
        self.binder.bind_with_clause(&query.with).ok()?;
        let parts = try_join((first..).zip(&query.with.queries), ", ", |(visible, cte)| {
            // A CTE sees only those before it, and itself if it is recursive.
            let hidden = self.binder.ctes.split_off(visible.min(self.binder.ctes.len()));
            let text = self.print_query(&cte.query, SelectItemAliasMode::Default)?;
            self.binder.ctes.extend(hidden);
            Some(format!("{}{} as ({text})", quote_identifier(&cte.name), print_column_list(&cte.columns)))
        })?;
        let recursive = if query.with.recursive { "recursive " } else { "" };
        Some(format!("with {recursive}{parts} {}", self.print_query_after_ctes(query, names)?))
    }

    /// Prints the part of a query that follows its WITH clause.
    fn print_query_after_ctes(&mut self, query: &Query, names: SelectItemAliasMode) -> Option<String> {
        let printed =
            if let SelectItemAliasMode::Explicit(names) = &names { names.clone() } else { Vec::new() };
        let mut text = match &query.body {
            QueryBody::Select(select) => return self.print_select(select, query, names),
            QueryBody::Nested(inner) if query.has_no_order_or_limit() => {
                return self.print_query(inner, names);
            }
            body => self.print_body(body, names)?,
        };
        let term = |item: &OrderItem| {
            let name = match &item.expr.kind {
                ExprKind::Column { qualifier, name } if qualifier.is_empty() => name,
                ExprKind::Int(n) => printed.get(usize::try_from(*n).ok()?.checked_sub(1)?)?,
                _ => return None,
            };
            Some(format!("{}{}", quote_identifier(name), if item.descending { " desc" } else { "" }))
        };
        if !query.order_by.is_empty() {
            text.push_str(&format!(" order by {}", try_join(&query.order_by, ",", term)?));
        }
        Some(text + &self.print_limit(query)?)
    }

    fn print_body(&mut self, body: &QueryBody, names: SelectItemAliasMode) -> Option<String> {
        match body {
            QueryBody::Select(select) => self.print_select(select, &Query::from_body(body.clone()), names),
            QueryBody::Nested(query) if query.has_no_order_or_limit() && query.with.queries.is_empty() => {
                self.print_query(query, names)
            }
            QueryBody::Nested(query) => Some(format!("({})", self.print_query(query, names)?)),
            QueryBody::Set { op, all, left, right } => {
                let word = match op {
                    SetOp::Union => "union",
                    SetOp::Intersect => "intersect",
                    SetOp::Except => "except",
                };
                let others = if let SelectItemAliasMode::AliasesOnly = names {
                    SelectItemAliasMode::AliasesOnly
                } else {
                    SelectItemAliasMode::Default
                };
                let parenthesize_if = |text: String, is: bool| if is { format!("({text})") } else { text };
                let first = parenthesize_if(
                    self.print_body(left, names)?,
                    set_operator(left).is_some_and(|inner| inner != *op),
                );
                let second =
                    parenthesize_if(self.print_body(right, others)?, !continues_chain(right, *op, *all));
                Some(format!("{first} {word}{} {second}", if *all { " all" } else { "" }))
            }
            QueryBody::Values(rows) => {
                let rows = try_join(rows, ",", |row| Some(format!("row({})", self.print_list(row)?)))?;
                Some(format!("values {rows}"))
            }
        }
    }

    fn print_limit(&mut self, query: &Query) -> Option<String> {
        let Some(limit) = &query.limit else { return Some(String::new()) };
        Some(format!(
            " limit {}",
            try_join(limit.offset.iter().chain([&limit.count]), ",", |it| self.print_expr(it))?
        ))
    }

    /// Prints ORDER BY or GROUP BY terms. A column position (`ORDER BY 2`) is printed as the select item that
    /// it refers to. A literal has no effect and is printed as `''`.
    fn print_order_terms(&mut self, items: &[OrderItem], list: &[PrintedSelectItem]) -> Option<String> {
        try_join(items, ",", |item| {
            let position = match item.expr.kind {
                ExprKind::Int(n) => usize::try_from(n).ok().and_then(|n| list.get(n.checked_sub(1)?)),
                _ => None,
            };
            let text = match position {
                Some(printed) if !printed.literal => printed.text.clone(),
                None if !is_literal(&item.expr) => self.print_expr(&item.expr)?,
                _ => "''".to_owned(),
            };
            Some(format!("{text}{}", if item.descending { " desc" } else { "" }))
        })
    }

    /// Prints the WINDOW clause, omitting windows that are never referenced.
    fn print_window_clause(&mut self, select: &Select, order_by: &[OrderItem]) -> Option<String> {
        let mut named: Vec<String> = Vec::new();
        let items = select.items.iter().filter_map(SelectListItem::expr);
        for part in items.chain(order_by.iter().map(|item| &item.expr)).flat_map(Expr::subexpressions) {
            if let ExprKind::Function(call) = &part.kind {
                named.extend(call.over.as_ref().and_then(|window| window.base_name.clone()));
            }
        }
        for (name, window) in select.windows.iter().rev() {
            if contains_ignore_case(name, &named) {
                named.extend(window.base_name.clone());
            }
        }
        let used = select.windows.iter().filter(|(name, _)| contains_ignore_case(name, &named));
        let text = try_join(used, ",", |(name, window)| {
            Some(format!("{} AS {}", quote_identifier(name), self.print_window(window)?))
        })?;
        Some(if text.is_empty() { text } else { format!(" window {text}") })
    }

    fn print_select(&mut self, select: &Select, query: &Query, names: SelectItemAliasMode) -> Option<String> {
        if select.assigns_variables {
            return None;
        }
        let scope = match &select.from {
            Some(from) => self.binder.resolve_table_scope(from).ok()?,
            None => Scope::new(),
        };
        self.scopes.push(scope);
        let outer = std::mem::take(&mut self.aliases);
        let text = self.print_select_in_scope(select, query, names);
        self.aliases = outer;
        self.scopes.pop();
        text
    }

    fn print_select_in_scope(
        &mut self,
        select: &Select,
        query: &Query,
        names: SelectItemAliasMode,
    ) -> Option<String> {
        let from = match &select.from {
            Some(from) => format!(" from {}", self.print_table_ref(from)?),
            None if select.filter.is_some() => " from DUAL ".to_owned(),
            None => String::new(),
        };
        let (mut items, mut aliases) = (Vec::new(), Vec::new());
        for item in &select.items {
            self.item_count += 1;
            let (expr, alias) = match item {
                SelectListItem::Expr(expr, alias) => (expr, alias),
                SelectListItem::Star(qualifier) => {
                    items.extend(self.expand_star(qualifier)?);
                    continue;
                }
            };
            let name = match (alias, &expr.kind) {
                (Some(alias), _) => Some(alias.clone()),
                (None, _) if matches!(names, SelectItemAliasMode::AliasesOnly) => None,
                (None, ExprKind::Column { name, .. }) => Some(name.clone()),
                (None, _) => Some(self.binder.expression_name(expr)),
            };
            let name = name.map(|name| match check_column_name(&name) {
                Err(_) if alias.is_none() => format!("Name_exp_{}", self.item_count),
                _ => name,
            });
            aliases.extend(alias.clone());
            items.push(PrintedSelectItem { text: self.print_expr(expr)?, name, literal: is_literal(expr) });
        }
        if let SelectItemAliasMode::Explicit(names) = names {
            items.iter_mut().zip(names).for_each(|(item, name)| item.name = Some(name));
        }
        let printed = |item: &PrintedSelectItem| match &item.name {
            Some(name) => format!("{} AS {}", item.text, quote_identifier(name)),
            None => item.text.clone(),
        };
        let list: Vec<String> = items.iter().map(printed).collect();
        let distinct = if select.distinct { "distinct " } else { "" };
        let mut text = format!("select {distinct}{}{from}", list.join(","));
        if let Some(filter) = &select.filter {
            text.push_str(&format!(" where {}", self.print_condition(filter)?));
        }
        if !select.group_by.is_empty() {
            self.aliases =
                aliases.iter().filter(|alias| self.print_column(&[], alias).is_none()).cloned().collect();
            let rollup = if select.rollup { " with rollup" } else { "" };
            text.push_str(&format!(
                " group by {}{rollup}",
                self.print_order_terms(&select.group_by, &items)?
            ));
        }
        self.aliases = aliases;
        if let Some(having) = &select.having {
            text.push_str(&format!(" having {}", self.print_condition(having)?));
        }
        text.push_str(&self.print_window_clause(select, &query.order_by)?);
        if !query.order_by.is_empty() {
            text.push_str(&format!(" order by {}", self.print_order_terms(&query.order_by, &items)?));
        }
        Some(text + &self.print_limit(query)?)
    }

    /// Expands `*` to the columns that the tables currently have.
    fn expand_star(&self, qualifier: &[String]) -> Option<Vec<PrintedSelectItem>> {
        let scope = self.scopes.last()?;
        let column = |position: (usize, usize)| {
            let name = scope.column_name(position);
            let text = qualified_column_name(&scope.tables[position.0], name);
            PrintedSelectItem { text, name: Some(name.to_owned()), literal: false }
        };
        Some(scope.expand_star(qualifier).into_iter().map(column).collect())
    }

    /// Prints a join's condition, with USING or NATURAL as equalities. The text is empty if there is no condition.
    fn print_join_condition(
        &mut self,
        condition: &JoinCondition,
        left: &TableRef,
        right: &TableRef,
    ) -> Option<String> {
        let listed = match condition {
            JoinCondition::None => return Some(String::new()),
            JoinCondition::On(on) => return self.print_condition(on),
            JoinCondition::Using(names) => Some(names.clone()),
            JoinCondition::Natural => None,
        };
        let (left, right) =
            (self.binder.resolve_table_scope(left).ok()?, self.binder.resolve_table_scope(right).ok()?);
        let names = listed.unwrap_or_else(|| {
            let visible = |scope: &Scope| -> Vec<String> {
                scope
                    .expand_star(&[])
                    .into_iter()
                    .map(|column| scope.column_name(column).to_owned())
                    .collect()
            };
            let others = visible(&right);
            visible(&left).into_iter().filter(|name| contains_ignore_case(name, &others)).collect()
        });
        let column = |name: &str, scope: &Scope| {
            let position = scope.find_column(&[], name).ok()??;
            Some(qualified_column_name(&scope.tables[position.0], scope.column_name(position)))
        };
        let pairs = try_join(&names, " and ", |name| {
            Some(format!("({} = {})", column(name, &left)?, column(name, &right)?))
        })?;
        Some(if names.len() > 1 { format!("({pairs})") } else { pairs })
    }

    fn print_table_ref(&mut self, table: &TableRef) -> Option<String> {
        Some(match table {
            TableRef::Table { name, alias, partitions, hints, .. } if partitions.is_empty() => {
                let default = self.binder.ctx.session.database.as_ref();
                let default = default.filter(|_| self.binder.find_cte(name).is_none());
                let database = database_prefix(name.database.as_ref().or(default));
                let alias = alias.as_ref().filter(|alias| **alias != name.name);
                let alias = alias.map(|alias| format!(" {}", quote_identifier(alias)));
                let hint = |hint: &IndexHint| {
                    let one = |name: &String| match name.eq_ignore_ascii_case("PRIMARY") {
                        true => format!(" {} (PRIMARY)", hint.keywords),
                        false => format!(" {} ({})", hint.keywords, quote_identifier(name)),
                    };
                    match hint.indexes.as_slice() {
                        [] => format!(" {} ()", hint.keywords),
                        names => names.iter().map(one).collect(),
                    }
                };
                let hints: String = hints.iter().map(hint).collect();
                format!("{database}{}{}{hints}", quote_identifier(&name.name), alias.unwrap_or_default())
            }
            TableRef::Derived { query, alias, columns, lateral } => {
                // A derived table cannot see the other tables of its FROM clause unless it is LATERAL.
                let hidden = if *lateral { None } else { Some(self.scopes.pop()?) };
                let text = self.print_query(query, SelectItemAliasMode::Default);
                self.scopes.extend(hidden);
                let word = if *lateral { "lateral " } else { "" };
                format!("{word}({}) {}{}", text?, quote_identifier(alias), print_column_list(columns))
            }
            TableRef::JsonTable { document, rows, alias } => {
                let rows = print_json_table_columns(rows)?;
                format!("json_table({}, {rows}) {}", self.print_expr(document)?, quote_identifier(alias))
            }
            TableRef::Join { left, right, kind, condition } => {
                let (first, second) = (self.print_table_ref(left)?, self.print_table_ref(right)?);
                let word = match kind {
                    JoinKind::Inner => "join",
                    JoinKind::Left => "left join",
                    JoinKind::Right => "right join",
                };
                match self.print_join_condition(condition, left, right)?.as_str() {
                    "" => format!("({first} {word} {second})"),
                    on => format!("({first} {word} {second} on({on}))"),
                }
            }
            TableRef::Table { .. } => return None,
        })
    }
}
