//! The SQL frontend: translates MySQL statements into the plans of [`node_sql_catalog::plan`]. It consists of
//! a lexer and parser for MySQL's dialect, and a binder that resolves names, gives every expression a type
//! and collation, and generates SQLite SQL.
//!
//! The parser is hand-written because result columns are named after their source text, errors must point to
//! a position in the statement, and operators must have MySQL's precedence.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

mod aggregates;
mod ast;
mod binder;
mod canonical_view;
mod coerce;
mod collations;
mod columns;
mod compare;
mod conditional;
mod cte;
mod ddl;
mod deprecations;
mod dml;
mod events;
mod expression;
mod from;
mod fulltext;
mod functions;
mod grouping;
mod hints;
mod join_order;
mod lexer;
mod or_factoring;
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
mod performance_schema;
mod print;
mod privileges;
mod program_rules;
mod redaction;
mod result_types;
mod scope;
mod select;
mod show;
mod sql;
mod stack_guard;
mod statements;
mod stored_programs;
pub mod system_tables;
mod table_rules;
mod transitive_equalities;
mod type_rules;
mod typed_expr;
mod user_variables;
mod view_dependencies;
mod views;
mod windows;

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, Routine, RoutineCharacteristics, TableDef};
use node_sql_catalog::context::{Host, SessionState};
use node_sql_catalog::plan::{Query, Statement, StatementPlan, TableAccess};
use node_sql_catalog::stored_program::{SqlFragment, StoredProgram};
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

pub use functions::builtin_functions;
use lexer::LexMode;
pub use lexer::{decode_statement, split_first_statement, unexpected_parameter_error};
pub use out_of_range::out_of_range_expression;
pub use parse_ddl::table_option_order;
pub use parse_partitions::{assign_subpartitions, numbered_partitions};
pub use parse_program::parse_program;
use parser::ParsedStatement;
pub use partition_rules::{PartitionExpression, analyze_partition_expression};
pub use print::canonical_expression_text;
pub use program_rules::ProgramKind;
pub use redaction::redact_passwords;
use sql::sql;
pub use stored_programs::{compile_routine, compile_trigger};
pub use table_rules::{check_auto_increment, check_table_definition, name_check_constraints};
pub use view_dependencies::{ViewDependencies, view_dependencies};
pub use views::current_view_columns;

/// The catalog, session and instance state that translation depends on.
#[derive(Clone, Copy)]
pub struct TranslateContext<'a> {
    /// Provides the definitions of databases, tables, routines and accounts.
    pub catalog: &'a dyn Catalog,
    /// The session's default database and variables.
    pub session: &'a SessionState,
    /// The instance on which the statement runs.
    pub host: &'a dyn Host,
    /// Whether this is a stored function or trigger inside a running statement. LOCK TABLES does not restrict
    /// these.
    pub nested: bool,
    /// Evaluates a single-value SELECT without tables, for constant folding. Returns `None` if it depends on
    /// more than its parameters.
    pub eval_constant: &'a dyn Fn(&str, &[Value]) -> Option<Value>,
    /// The parameter values, if the statement is being translated for specific values.
    pub parameters: &'a [Value],
}

/// Translates one statement into a plan.
///
/// # Errors
///
/// 1064 for a syntax error, and any error of name resolution or type checking.
pub fn translate(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<StatementPlan> {
    stack_guard::with_stack_for_statement(sql.len(), || parse_and_bind(sql, ctx))
}

fn parse_and_bind(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<StatementPlan> {
    let mode = LexMode::from_sql_mode(ctx.session.variables.sql_mode());
    let ParsedStatement { statement, parameters, warnings, assigned } = parser::parse_statement(sql, mode)?;
    let mut binder = binder::Binder::new(ctx, sql);
    binder.assignments.names = assigned;
    let time_limit = hints::statement_time_limit(&statement);
    let mut statement = binder.plan_statement(statement)?;
    if let Statement::Query(query) | Statement::SelectInto(query, _) = &mut statement {
        query.time_limit = time_limit;
    }
    let binder::Binder { cacheable, typed_by_parameters, .. } = binder;
    Ok(StatementPlan { statement, parameter_count: parameters, cacheable, typed_by_parameters, warnings })
}

/// Translates one statement or expression of a stored program.
pub fn translate_program_statement(
    program: &StoredProgram,
    piece: &SqlFragment,
    ctx: &TranslateContext<'_>,
) -> SqlResult<StatementPlan> {
    stack_guard::with_stack_for_statement(piece.text.len(), || {
        parse_and_bind_program_statement(program, piece, ctx)
    })
}

fn parse_and_bind_program_statement(
    program: &StoredProgram,
    piece: &SqlFragment,
    ctx: &TranslateContext<'_>,
) -> SqlResult<StatementPlan> {
    let ParsedStatement { statement, parameters, assigned, .. } =
        parser::parse_statement(&piece.text, LexMode::from_sql_mode(&program.sql_mode))?;
    let mut binder = binder::Binder::new(ctx, &piece.text);
    binder.assignments.names = assigned;
    binder.locals = piece.locals.clone();
    binder.database = Some(program.database.clone());
    binder.definer.clone_from(&program.definer);
    binder.trigger_table.clone_from(&program.trigger_table);
    binder.only_full_group_by = grouping::has_only_full_group_by(&program.sql_mode);
    let statement = binder.plan_statement(statement)?;
    // Sessions share the plans of stored programs, so a plan checked against the invoker's privileges cannot
    // be cached.
    let cacheable = binder.cacheable && program.definer.is_some();
    Ok(StatementPlan {
        statement,
        parameter_count: parameters,
        cacheable,
        typed_by_parameters: false,
        warnings: Vec::new(),
    })
}

/// Translates an expression over the columns of one row, which is bound as the old row.
pub fn translate_row_expression(
    text: &str,
    table: &Arc<TableDef>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    translate_for_column(text, table, None, ctx)
}

/// Translates an expression over the columns of one row, and coerces it for a column of type `ty`, if given.
pub fn translate_for_column(
    text: &str,
    table: &Arc<TableDef>,
    ty: Option<&ColumnType>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    let expr = parse_expression_text(text)?;
    let mut binder = binder::Binder::new(ctx, text);
    binder.duplicate =
        Some(binder::DuplicateKeyContext { table: table.clone(), ..binder::DuplicateKeyContext::default() });
    binder.scopes.push(scope::Scope::new());
    let mut value = binder.bind_expr(&expr)?;
    if let Some(ty) = ty {
        value = value.coerce_for_assignment(ty);
    }
    // A table created by an earlier release may have an expression that reads other tables.
    binder.authorize_accesses(&Statement::NoOp)?;
    Ok(binder.finish_query(&sql!("SELECT {}", value.sql()), vec![ColumnMeta::expression("", value.ty)]))
}

/// Translates a scan of the rows that satisfy `condition`. The query returns each row's key and `value`.
pub fn translate_filtered_scan(
    table: &Arc<TableDef>,
    access: TableAccess,
    condition: &str,
    value: &str,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    let mut binder = binder::Binder::new(ctx, condition);
    let from = binder.use_table(table, access, "t");
    let mut scope = scope::Scope::new();
    scope.push(scope::ScopeTable::stored(table, &table.name, "t", false));
    binder.scopes.push(scope);
    let filter = binder.bind_condition(&parse_expression_text(condition)?)?;
    let value = binder.bind_expr(&parse_expression_text(value)?)?.sql();
    Ok(binder.finish_query(&sql!("SELECT t._k,{} FROM {} WHERE {}", value, from, filter), Vec::new()))
}

/// Returns the names of the columns that an expression references.
pub fn referenced_column_names(text: &str) -> SqlResult<Vec<String>> {
    Ok(parse_expression_text(text)?.subexpressions().into_iter().filter_map(ast::Expr::column_name).collect())
}

/// Parses a CREATE PROCEDURE or CREATE FUNCTION statement whose routine name includes its database.
pub fn parse_routine(text: &str) -> SqlResult<Routine> {
    match parser::parse(text, LexMode::default())?.0 {
        ast::Statement::CreateRoutine { routine, .. } => Ok(*routine),
        _ => Err(node_sql_types::error::SqlError::syntax(text, 1)),
    }
}

/// Parses a routine's characteristics, such as DETERMINISTIC and SQL SECURITY.
pub fn parse_characteristics(text: &str) -> SqlResult<RoutineCharacteristics> {
    let tokens = lexer::tokenize(text, LexMode::default())?;
    parser::Parser::new(text, LexMode::default(), &tokens).parse_characteristics()
}

/// Parses a column type. String types get the given collation.
pub(crate) fn parse_column_type(text: &str, collation: Collation) -> SqlResult<ColumnType> {
    let tokens = lexer::tokenize(text, LexMode::default())?;
    let (ty, _) = parser::Parser::new(text, LexMode::default(), &tokens).parse_column_type()?;
    Ok(columns::with_collation(ty, collation))
}

/// Parses a standalone expression, such as a column default.
pub(crate) fn parse_expression_text(text: &str) -> SqlResult<ast::Expr> {
    let select = format!("SELECT {text}");
    let (statement, _) = parser::parse(&select, LexMode::default())?;
    if let ast::Statement::Query(query) = statement
        && let ast::QueryBody::Select(select) = query.body
        && let Some(ast::SelectListItem::Expr(expr, None)) = select.items.into_iter().next()
    {
        return Ok(expr);
    }
    Err(node_sql_types::error::SqlError::syntax(text, 1))
}
