//! The lexer, syntax tree and parser for MySQL's dialect. This crate does not resolve names or infer types.
//!
//! The parser is hand-written because result columns are named after their source text, errors must point to
//! a position in the statement, and operators must have MySQL's precedence.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

pub mod ast;
pub mod client_text;
pub mod column_types;
pub mod credentials;
mod deprecations;
mod facts;
pub mod functions;
pub mod identifiers;
mod implicit_commit;
#[cfg(test)]
mod keyword_tests;
pub mod lexer;
pub mod literals;
mod parser;
pub mod print;
pub mod program_rules;
pub mod redaction;
pub mod stack_guard;
pub mod stored_program;

use node_sql_types::collation::Collation;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::{Routine, RoutineCharacteristics, View};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::ColumnType;

pub use facts::StatementFacts;
pub use implicit_commit::is_committing_ddl;
pub use parser::ddl::table_option_order;
pub use parser::hints::{statement_time_limit, variable_hints};
pub use parser::partitions::{assign_subpartitions, numbered_partitions};
pub use parser::program::parse_program;
pub use parser::replica_text::{rewrite_for_replica, without_overrides, without_rename};
pub use parser::{ParsedStatement, parse, parse_statement};

/// Returns the names of the columns that an expression references.
pub fn referenced_column_names(text: &str) -> SqlResult<Vec<String>> {
    Ok(parse_expression_text(text)?.subexpressions().into_iter().filter_map(ast::Expr::column_name).collect())
}

/// Parses the query of a view, which stays valid when the engine version changes.
pub fn parse_view(view: &View) -> SqlResult<ast::Statement> {
    let parse_as = |version| parse(&view.query, SqlMode::from_stored(&view.sql_mode).with_version(version));
    Ok(parse_as(EngineVersion::V8_0).or_else(|_| parse_as(EngineVersion::V8_4))?.0)
}

/// Parses a CREATE PROCEDURE or CREATE FUNCTION statement whose routine name includes its database.
pub fn parse_routine(text: &str) -> SqlResult<Routine> {
    match parse(text, SqlMode::default())?.0 {
        ast::Statement::CreateRoutine { routine, .. } => Ok(*routine),
        _ => Err(SqlError::syntax(text, 1)),
    }
}

/// Parses a routine's characteristics, such as DETERMINISTIC and SQL SECURITY.
pub fn parse_characteristics(text: &str) -> SqlResult<RoutineCharacteristics> {
    let tokens = lexer::tokenize(text, SqlMode::default())?;
    parser::Parser::new(text, SqlMode::default(), &tokens).parse_characteristics()
}

/// Parses a column type. String types get the given collation.
pub fn parse_column_type(text: &str, collation: Collation) -> SqlResult<ColumnType> {
    let tokens = lexer::tokenize(text, SqlMode::default())?;
    let (ty, _) = parser::Parser::new(text, SqlMode::default(), &tokens).parse_column_type()?;
    Ok(column_types::with_collation(ty, collation))
}

/// What turns a standalone expression into a statement.
const EXPRESSION_PREFIX: &str = "SELECT ";

/// Returns the text of a part of the expression that [`parse_expression_text`] parsed from `text`.
pub fn subexpression_text<'t>(text: &'t str, part: &ast::Expr) -> &'t str {
    &text[part.start - EXPRESSION_PREFIX.len()..part.end - EXPRESSION_PREFIX.len()]
}

/// Parses a standalone expression, such as a column default.
pub fn parse_expression_text(text: &str) -> SqlResult<ast::Expr> {
    let select = format!("{EXPRESSION_PREFIX}{text}");
    let (statement, _) = parse(&select, SqlMode::default())?;
    if let ast::Statement::Query(query) = statement
        && let ast::QueryBody::Select(select) = query.body
        && let Some(ast::SelectListItem::Expr(expr, None)) = select.items.into_iter().next()
    {
        return Ok(expr);
    }
    Err(SqlError::syntax(text, 1))
}
