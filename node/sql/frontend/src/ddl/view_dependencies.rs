//! Finds the tables and stored functions that a view's query references, whether or not they exist.

use std::collections::BTreeSet;

use node_sql_parser::ast::{
    Expr, ExprKind, FunctionCall, JoinCondition, OrderItem, Query, QueryBody, Select, Statement, TableRef,
    Window,
};
use node_sql_parser::parse_view;
use node_sql_parser::stack_guard;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::programs::View;

use crate::expression::functions::CallSignature;

/// The objects that a view references, as `(database, name)` pairs.
#[derive(Debug, Default)]
pub struct ViewDependencies {
    /// The referenced tables and views.
    pub tables: BTreeSet<(String, String)>,
    /// The referenced stored functions, with names in lower case.
    pub functions: BTreeSet<(String, String)>,
}

/// Returns the direct dependencies of a view in `database`.
///
/// # Errors
///
/// Fails if the view's query cannot be parsed.
pub fn view_dependencies(view: &View, database: &str) -> SqlResult<ViewDependencies> {
    stack_guard::with_stack_for_statement(view.query.len(), || {
        let statement = parse_view(view)?;
        let database = view.database.as_deref().unwrap_or(database);
        let mut walk =
            ViewDependencyCollector { database, ctes: Vec::new(), dependencies: ViewDependencies::default() };
        if let Statement::Query(query) = &statement {
            walk.visit_query(query);
        }
        Ok(walk.dependencies)
    })
}

struct ViewDependencyCollector<'a> {
    /// The database of unqualified names.
    database: &'a str,
    /// The common table expressions in scope, which hide tables with the same name.
    ctes: Vec<&'a str>,
    dependencies: ViewDependencies,
}

impl<'a> ViewDependencyCollector<'a> {
    fn visit_query(&mut self, query: &'a Query) {
        let outside = self.ctes.len();
        for common in &query.with.queries {
            self.ctes.extend(query.with.recursive.then_some(common.name.as_str()));
            self.visit_query(&common.query);
            self.ctes.push(&common.name);
        }
        self.visit_body(&query.body);
        self.visit_order_terms(&query.order_by);
        self.ctes.truncate(outside);
    }

    fn visit_body(&mut self, body: &'a QueryBody) {
        stack_guard::with_stack_growth(|| match body {
            QueryBody::Select(select) => self.visit_select(select),
            QueryBody::Set { left, right, .. } => {
                [left, right].into_iter().for_each(|side| self.visit_body(side))
            }
            QueryBody::Nested(query) => self.visit_query(query),
            QueryBody::Values(rows) => rows.iter().flatten().for_each(|value| self.visit_expr(value)),
        });
    }

    fn visit_select(&mut self, select: &'a Select) {
        select.from.iter().for_each(|from| self.visit_table(from));
        select.exprs().for_each(|expr| self.visit_expr(expr));
        self.visit_order_terms(&select.group_by);
        select.windows.iter().for_each(|(_, window)| self.visit_window(window));
    }

    fn visit_table(&mut self, table: &'a TableRef) {
        match table {
            TableRef::Table { name, .. } => {
                if name.database.is_some() || !self.ctes.contains(&name.name.as_str()) {
                    let database = name.database.as_deref().unwrap_or(self.database);
                    self.dependencies.tables.insert((database.to_owned(), name.name.clone()));
                }
            }
            TableRef::Derived { query, .. } => self.visit_query(query),
            TableRef::JsonTable { document, .. } => self.visit_expr(document),
            TableRef::Join { left, right, condition, .. } => {
                self.visit_table(left);
                self.visit_table(right);
                if let JoinCondition::On(condition) = condition {
                    self.visit_expr(condition);
                }
            }
        }
    }

    fn visit_expr(&mut self, expr: &'a Expr) {
        for part in stack_guard::with_stack_growth(|| expr.subexpressions()) {
            part.subquery().into_iter().for_each(|query| self.visit_query(query));
            match &part.kind {
                ExprKind::Function(call) => self.visit_call(call),
                ExprKind::Like { escape: Some(escape), .. } => self.visit_expr(escape),
                _ => {}
            }
        }
    }

    fn visit_call(&mut self, call: &'a FunctionCall) {
        let named = call.database.as_deref().filter(|database| !database.is_empty());
        if !call.is_builtin() {
            self.dependencies
                .functions
                .insert((named.unwrap_or(self.database).to_owned(), call.name.clone()));
        }
        self.visit_order_terms(&call.order_by);
        call.over.iter().for_each(|window| self.visit_window(window));
    }

    fn visit_window(&mut self, window: &'a Window) {
        self.visit_order_terms(&window.partition_by);
        self.visit_order_terms(&window.order_by);
    }

    fn visit_order_terms(&mut self, terms: &'a [OrderItem]) {
        terms.iter().for_each(|term| self.visit_expr(&term.expr));
    }
}
