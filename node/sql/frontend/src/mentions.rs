//! The tables and stored functions that a view's query names, whether they exist or not.

use std::collections::BTreeSet;

use node_sql_catalog::catalog::View;
use node_sql_types::error::SqlResult;

use super::ast::{
    Body, Call, Expr, ExprKind, JoinCondition, OrderItem, Query, Select, Statement, TableRef, Window,
};
use super::functions::is_native;
use super::lexer::LexMode;
use super::{deep, parser};

/// Each with its database.
#[derive(Debug, Default)]
pub struct Mentions {
    /// Views among them.
    pub tables: BTreeSet<(String, String)>,
    /// In lower case.
    pub functions: BTreeSet<(String, String)>,
}

/// What a view of that database names itself.
///
/// # Errors
///
/// If its text cannot be read.
pub fn mentions(view: &View, database: &str) -> SqlResult<Mentions> {
    deep::with_room_for(view.query.len(), || {
        let (statement, _) = parser::parse(&view.query, LexMode::of(&view.sql_mode))?;
        let database = view.database.as_deref().unwrap_or(database);
        let mut walk = Walk { database, common: Vec::new(), found: Mentions::default() };
        if let Statement::Query(query) = &statement {
            walk.query(query);
        }
        Ok(walk.found)
    })
}

struct Walk<'a> {
    /// Of names that have none.
    database: &'a str,
    /// The common table expressions that can be named here: they hide tables.
    common: Vec<&'a str>,
    found: Mentions,
}

impl<'a> Walk<'a> {
    fn query(&mut self, query: &'a Query) {
        let outside = self.common.len();
        for common in &query.with.queries {
            self.common.extend(query.with.recursive.then_some(common.name.as_str()));
            self.query(&common.query);
            self.common.push(&common.name);
        }
        self.body(&query.body);
        self.terms(&query.order_by);
        self.common.truncate(outside);
    }

    fn body(&mut self, body: &'a Body) {
        deep::with_room(|| match body {
            Body::Select(select) => self.select(select),
            Body::Set { left, right, .. } => [left, right].into_iter().for_each(|side| self.body(side)),
            Body::Nested(query) => self.query(query),
            Body::Values(rows) => rows.iter().flatten().for_each(|value| self.expr(value)),
        });
    }

    fn select(&mut self, select: &'a Select) {
        select.from.iter().for_each(|from| self.table(from));
        select.exprs().for_each(|expr| self.expr(expr));
        self.terms(&select.group_by);
        select.windows.iter().for_each(|(_, window)| self.window(window));
    }

    fn table(&mut self, table: &'a TableRef) {
        match table {
            TableRef::Table { name, .. } => {
                if name.database.is_some() || !self.common.contains(&name.name.as_str()) {
                    let database = name.database.as_deref().unwrap_or(self.database);
                    self.found.tables.insert((database.to_owned(), name.name.clone()));
                }
            }
            TableRef::Derived { query, .. } => self.query(query),
            TableRef::JsonTable { document, .. } => self.expr(document),
            TableRef::Join { left, right, condition, .. } => {
                self.table(left);
                self.table(right);
                if let JoinCondition::On(condition) = condition {
                    self.expr(condition);
                }
            }
        }
    }

    fn expr(&mut self, expr: &'a Expr) {
        for part in deep::with_room(|| expr.flattened()) {
            part.query().into_iter().for_each(|query| self.query(query));
            match &part.kind {
                ExprKind::Function(call) => self.call(call),
                ExprKind::Like { escape: Some(escape), .. } => self.expr(escape),
                _ => {}
            }
        }
    }

    fn call(&mut self, call: &'a Call) {
        let named = call.database.as_deref().filter(|database| !database.is_empty());
        if call.database.is_some() || !is_native(&call.name) {
            self.found.functions.insert((named.unwrap_or(self.database).to_owned(), call.name.clone()));
        }
        self.terms(&call.order_by);
        call.over.iter().for_each(|window| self.window(window));
    }

    fn window(&mut self, window: &'a Window) {
        self.terms(&window.partition_by);
        self.terms(&window.order_by);
    }

    fn terms(&mut self, terms: &'a [OrderItem]) {
        terms.iter().for_each(|term| self.expr(&term.expr));
    }
}
