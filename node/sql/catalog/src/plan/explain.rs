//! Plans for EXPLAIN statements.

use std::sync::Arc;

use node_sql_parser::ast::ExplainFormat;
use node_tables::definition::TableDef;

use super::Query;

/// A statement to explain.
#[derive(Clone, Debug)]
pub struct ExplainStatement {
    pub query: Query,
    pub format: ExplainFormat,
    pub tables: Vec<ExplainTable>,
    /// The user variable that receives the plan instead of the client.
    pub into: Option<String>,
}

/// A table in the FROM clause of an explained query.
#[derive(Clone, Debug)]
pub struct ExplainTable {
    /// The table's name in the SQLite query.
    pub sql: String,
    pub alias: String,
    /// `None` for a derived table.
    pub definition: Option<Arc<TableDef>>,
}
