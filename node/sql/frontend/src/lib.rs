//! From MySQL's text to what [`node_sql_catalog::plan`] describes: a lexer and parser of MySQL's dialect, and a
//! translator that gives every expression a type and a collation and writes SQLite's SQL for it.
//!
//! The parser is our own: result columns are named by the text they were written as, errors point at a
//! place in the text, and MySQL's operators bind as MySQL's do.
#![allow(
    missing_docs,
    reason = "only the crates of the SQL layer use it: comments stand where names do not tell"
)]

mod aggregates;
mod ast;
mod binder;
mod canonical;
mod changes;
mod choice;
mod collations;
mod columns;
mod compare;
mod conclusions;
mod ddl;
mod deep;
mod deprecated;
mod events;
mod expression;
mod factors;
mod forms;
mod from;
mod functions;
mod grouping;
mod hints;
mod join_order;
mod lexer;
mod matching;
mod measured;
mod mentions;
mod out_of_range;
mod parse_accounts;
mod parse_alter;
mod parse_change;
mod parse_ddl;
mod parse_expression;
mod parse_faults;
mod parse_function;
mod parse_handler;
mod parse_locks;
mod parse_partitions;
mod parse_program;
mod parse_query;
mod parse_statement;
mod parse_types;
mod parser;
mod partition_rules;
mod passwords;
mod print;
mod privileges;
mod program_rules;
mod programs;
mod recursion;
mod results;
mod scope;
mod select;
mod shows;
mod sql;
mod statements;
pub mod system_tables;
mod table_rules;
mod typed;
mod typing;
mod user_variables;
mod views;
mod windows;

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, Characteristics, Routine, TableDef};
use node_sql_catalog::context::{Host, SessionState};
use node_sql_catalog::plan::{Access, Query, Statement, Translated};
use node_sql_catalog::program::{Piece, Program};
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

pub use functions::functions;
use lexer::LexMode;
pub use lexer::{first_statement, no_parameters, statement_text};
pub use mentions::{Mentions, mentions};
pub use out_of_range::out_of_range_expression;
pub use parse_ddl::option_place;
pub use parse_partitions::{numbered as numbered_partitions, subpartition};
pub use parse_program::parse_program;
use parser::Parsed;
pub use partition_rules::{PartitionExpression, partition_expression};
pub use passwords::without_passwords;
pub use print::shown_expression;
pub use program_rules::ProgramKind;
pub use programs::{compile, compile_trigger};
use sql::sql;
pub use table_rules::{check_auto_increment, check_definition, name_checks};
pub use views::view_columns;

/// What a translation may look at.
#[derive(Clone, Copy)]
pub struct TranslateContext<'a> {
    /// Tables.
    pub catalog: &'a dyn Catalog,
    /// The session: its database and variables.
    pub session: &'a SessionState,
    /// The instance.
    pub host: &'a dyn Host,
    /// It is for a part of a statement that has begun: LOCK TABLES says nothing of what functions and triggers use.
    pub nested: bool,
    /// What a SELECT of one value without tables gives, if it looks at nothing else than its parameters.
    pub constant: &'a dyn Fn(&str, &[Value]) -> Option<Value>,
    /// The values of its parameters, where it is translated for them.
    pub parameters: &'a [Value],
}

/// Translates one statement.
///
/// # Errors
///
/// 1064 for what is no statement, and all errors of names and types.
pub fn translate(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<Translated> {
    deep::with_room_for(sql.len(), || translated(sql, ctx))
}

fn translated(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<Translated> {
    let mode = LexMode::of(ctx.session.variables.sql_mode());
    let Parsed { statement, parameters, warnings, assigned } = parser::parse_statement(sql, mode)?;
    let mut binder = binder::Binder::new(ctx, sql);
    binder.assignments.names = assigned;
    let time_limit = hints::time_limit(&statement);
    let mut statement = binder.plan(statement)?;
    if let Statement::Query(query) | Statement::SelectInto(query, _) = &mut statement {
        query.time_limit = time_limit;
    }
    let binder::Binder { cacheable, typed_by_parameters, .. } = binder;
    Ok(Translated { statement, parameters, cacheable, typed_by_parameters, warnings })
}

/// Translates a piece of a stored program.
pub fn translate_piece(
    program: &Program,
    piece: &Piece,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Translated> {
    deep::with_room_for(piece.text.len(), || translated_piece(program, piece, ctx))
}

fn translated_piece(program: &Program, piece: &Piece, ctx: &TranslateContext<'_>) -> SqlResult<Translated> {
    let Parsed { statement, parameters, assigned, .. } =
        parser::parse_statement(&piece.text, LexMode::of(&program.sql_mode))?;
    let mut binder = binder::Binder::new(ctx, &piece.text);
    binder.assignments.names = assigned;
    binder.locals = piece.locals.clone();
    binder.database = Some(program.database.clone());
    binder.definer.clone_from(&program.definer);
    binder.trigger_table.clone_from(&program.trigger_table);
    binder.full_groups = grouping::has_full_groups(&program.sql_mode);
    let statement = binder.plan(statement)?;
    // Sessions share the plans of programs: what one of them may do says nothing of others.
    let cacheable = binder.cacheable && program.definer.is_some();
    Ok(Translated { statement, parameters, cacheable, typed_by_parameters: false, warnings: Vec::new() })
}

/// Translates an expression over the columns of one row, which is bound as the old one.
pub fn translate_on_row(text: &str, table: &Arc<TableDef>, ctx: &TranslateContext<'_>) -> SqlResult<Query> {
    translate_for_column(text, table, None, ctx)
}

/// The same for a column of this type.
pub fn translate_for_column(
    text: &str,
    table: &Arc<TableDef>,
    ty: Option<&ColumnType>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    let expr = parse_expression_text(text)?;
    let mut binder = binder::Binder::new(ctx, text);
    binder.duplicate = Some(binder::DuplicateRow { table: table.clone(), ..binder::DuplicateRow::default() });
    binder.scopes.push(scope::Scope::new());
    let mut value = binder.expr(&expr)?;
    if let Some(ty) = ty {
        value = value.given_to(ty);
    }
    // A table of an earlier release may have an expression that reads other tables.
    binder.authorize_accesses(&Statement::Nothing)?;
    Ok(binder.finish(&sql!("SELECT {}", value.sql()), vec![ColumnMeta::expression("", value.ty)]))
}

/// Translates a look at the rows of a table that fulfil a condition: gives their keys, and a value of each.
pub fn translate_where(
    table: &Arc<TableDef>,
    access: Access,
    condition: &str,
    value: &str,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    let mut binder = binder::Binder::new(ctx, condition);
    let from = binder.use_table(table, access, "t");
    let mut scope = scope::Scope::new();
    scope.push(scope::ScopeTable::stored(table, &table.name, "t", false));
    binder.scopes.push(scope);
    let filter = binder.condition(&parse_expression_text(condition)?)?;
    let value = binder.expr(&parse_expression_text(value)?)?.sql();
    Ok(binder.finish(&sql!("SELECT t._k,{} FROM {} WHERE {}", value, from, filter), Vec::new()))
}

/// The names of the columns in an expression.
pub fn columns_of_expression(text: &str) -> SqlResult<Vec<String>> {
    Ok(parse_expression_text(text)?.flattened().into_iter().filter_map(ast::Expr::column_name).collect())
}

/// A CREATE PROCEDURE or CREATE FUNCTION that names its database.
pub fn parse_routine(text: &str) -> SqlResult<Routine> {
    match parser::parse(text, LexMode::default())?.0 {
        ast::Statement::CreateRoutine { routine, .. } => Ok(*routine),
        _ => Err(node_sql_types::error::SqlError::syntax(text, 1)),
    }
}

/// What is said of a stored routine.
pub fn parse_characteristics(text: &str) -> SqlResult<Characteristics> {
    let tokens = lexer::tokens(text, LexMode::default())?;
    parser::Parser::new(text, LexMode::default(), &tokens).characteristics()
}

/// A column's type, whose texts have this collation.
pub(crate) fn parse_column_type(text: &str, collation: Collation) -> SqlResult<ColumnType> {
    let tokens = lexer::tokens(text, LexMode::default())?;
    let (ty, _) = parser::Parser::new(text, LexMode::default(), &tokens).column_type()?;
    Ok(columns::with_collation(ty, collation))
}

/// Checks that text is an expression, and parses it (defaults of columns).
pub(crate) fn parse_expression_text(text: &str) -> SqlResult<ast::Expr> {
    let select = format!("SELECT {text}");
    let (statement, _) = parser::parse(&select, LexMode::default())?;
    if let ast::Statement::Query(query) = statement
        && let ast::Body::Select(select) = query.body
        && let Some(ast::Item::Expr(expr, None)) = select.items.into_iter().next()
    {
        return Ok(expr);
    }
    Err(node_sql_types::error::SqlError::syntax(text, 1))
}
