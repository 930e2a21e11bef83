//! The SQL frontend: translates MySQL statements into the plans of [`node_sql_catalog::plan`].
//!
//! [`node_sql_parser`] builds the syntax tree. The binder in this crate resolves names, gives every expression
//! a type and collation, checks privileges, and generates SQLite SQL.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

mod binder;
mod clause;
mod ddl;
mod dml;
mod expression;
mod mode;
mod performance_schema;
mod privileges;
mod query;
mod rds_configuration;
mod scope;
mod show;
mod sql;
mod statements;
pub mod system_tables;
mod variable_assignment;

use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::{SessionHost, SessionState};
use node_sql_catalog::parameters::{ParameterBinding, ParameterContext};
use node_sql_catalog::plan::{Query, Statement, StatementPlan, TableAccess};
use node_sql_parser::stack_guard::with_stack_for_statement;
use node_sql_parser::stored_program::{FragmentTarget, SqlFragment, StoredProgram};
use node_sql_parser::{ParsedStatement, ast, parse_expression_text, parse_statement, statement_time_limit};
use node_sql_types::error::SqlResult;
use node_sql_types::schema::ColumnDef;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnMeta, Value};
use node_tables::definition::TableDef;

use mode::BindMode;
use sql::sql;

pub use ddl::canonical_expression::canonical_expression_text;
pub use ddl::columns::{binary_default, default_expression};
pub use ddl::constraint_names::ConstraintNames;
pub use ddl::invisible_primary_key::has_generated_primary_key;
pub use ddl::parent_keys::{find_unique_key, is_restricted_key, missing_unique_key_error};
pub use ddl::partition_expression::{PartitionExpression, analyze_partition_expression};
pub use ddl::stored_programs::{compile_routine, compile_trigger};
pub use ddl::table_validation::{
    check_auto_increment, check_row_size, check_table_definition, name_check_constraints,
};
pub use ddl::view_dependencies::{ViewDependencies, view_dependencies};
pub use ddl::views::current_view_columns;
pub use expression::functions::{CallSignature, builtin_functions, builtin_signature};
pub use expression::out_of_range::out_of_range_expression;
pub use expression::type_rules::{TypeClass, type_class};
pub use privileges::can_inject_faults;
pub use query::select::SORTED_ROWS_ALIAS;

/// The catalog, session and instance state that translation depends on.
#[derive(Clone, Copy)]
pub struct TranslateContext<'a> {
    /// Provides the definitions of databases, tables, routines and accounts.
    pub catalog: &'a dyn Catalog,
    /// The session's default database and variables.
    pub session: &'a SessionState,
    /// The instance on which the statement runs.
    pub host: &'a dyn SessionHost,
    /// Whether this is a stored function or trigger inside a running statement. LOCK TABLES does not restrict
    /// these.
    pub nested: bool,
    /// Evaluates a single-value SELECT without tables, for constant folding. Returns `None` if the result
    /// depends on anything other than the given parameter values.
    pub eval_constant: &'a dyn Fn(&str, &[Value]) -> Option<Value>,
    /// How to treat each parameter. The list is empty when the statement is prepared.
    pub parameters: &'a [ParameterBinding],
}

/// Translates one statement into a plan.
///
/// # Errors
///
/// 1064 for a syntax error, and any error of name resolution or type checking.
pub fn translate(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<StatementPlan> {
    with_stack_for_statement(sql.len(), || parse_and_bind(sql, ctx))
}

fn parse_and_bind(sql: &str, ctx: &TranslateContext<'_>) -> SqlResult<StatementPlan> {
    let mode = ctx.session.variables.sql_mode();
    let ParsedStatement { statement, parameters, warnings, assigned, facts } = parse_statement(sql, mode)?;
    let mut binder = binder::Binder::new(ctx, sql);
    binder.input.is_client_statement = true;
    binder.parameters.contexts = vec![ParameterContext::AnyValue; parameters];
    binder.assignments.names = assigned;
    let time_limit = statement_time_limit(&statement);
    let mut statement = binder.plan_statement(statement)?;
    if let Statement::Query(query) | Statement::SelectInto(query, _) = &mut statement {
        query.time_limit = time_limit;
    }
    let (cacheable, parameter_contexts) = (binder.output.cacheable, binder.parameters.contexts);
    Ok(StatementPlan {
        statement,
        parameter_count: parameters,
        cacheable,
        parameter_contexts,
        limit_parameters: binder.parameters.limits,
        warnings,
        facts,
    })
}

/// Translates one statement or expression of a stored program.
pub fn translate_program_statement(
    program: &StoredProgram,
    piece: &SqlFragment,
    ctx: &TranslateContext<'_>,
) -> SqlResult<StatementPlan> {
    with_stack_for_statement(piece.text.len(), || parse_and_bind_program_statement(program, piece, ctx))
}

fn parse_and_bind_program_statement(
    program: &StoredProgram,
    piece: &SqlFragment,
    ctx: &TranslateContext<'_>,
) -> SqlResult<StatementPlan> {
    let ParsedStatement { mut statement, parameters, assigned, facts, .. } =
        parse_statement(&piece.text, program.sql_mode)?;
    if let (ast::Statement::Set(items), Some(position)) = (&mut statement, piece.assignment) {
        *items = vec![items.swap_remove(position)];
    }
    let mut binder = binder::Binder::new(ctx, &piece.text);
    binder.assignments.names = assigned;
    binder.input.locals = piece.locals.clone();
    binder.input.assigned_type = match piece.target {
        Some(FragmentTarget::Variable(slot)) => Some(program.variables[slot].ty.clone()),
        Some(FragmentTarget::Result) => program.returns.clone(),
        Some(FragmentTarget::CaseStatement) | None => None,
    };
    if let Some(FragmentTarget::CaseStatement) = piece.target {
        binder.input.case_statement = first_select_item(&statement).map(|case| case.start);
    }
    binder.input.collation = program.collation.unwrap_or(binder.input.collation);
    binder.input.trigger_table.clone_from(&program.trigger_table);
    binder.input.only_full_group_by = program.sql_mode.contains(SqlMode::ONLY_FULL_GROUP_BY);
    let (database, definer) = (Some(program.database.clone()), program.definer.clone());
    let mode = BindMode { database, definer, ..BindMode::TOP_LEVEL };
    let statement = binder.with_mode(mode, |binder| binder.plan_statement(statement))?;
    // Sessions share the plans of stored programs, so a plan checked against the invoker's privileges cannot
    // be cached.
    let cacheable = binder.output.cacheable && program.definer.is_some();
    Ok(StatementPlan {
        statement,
        parameter_count: parameters,
        cacheable,
        parameter_contexts: Vec::new(),
        limit_parameters: Vec::new(),
        warnings: Vec::new(),
        facts,
    })
}

fn first_select_item(statement: &ast::Statement) -> Option<&ast::Expr> {
    let ast::Statement::Query(query) = statement else { return None };
    let ast::QueryBody::Select(select) = &query.body else { return None };
    select.items.first()?.expr()
}

/// Translates an expression over the columns of one row. At execution time, the row's values are passed as
/// the statement's old row.
pub fn translate_row_expression(
    text: &str,
    table: &Arc<TableDef>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    translate_for_column(text, table, None, ctx)
}

/// Translates an expression over the columns of one row, and coerces it for `column`, if given.
pub fn translate_for_column(
    text: &str,
    table: &Arc<TableDef>,
    column: Option<&ColumnDef>,
    ctx: &TranslateContext<'_>,
) -> SqlResult<Query> {
    let expr = parse_expression_text(text)?;
    let mut binder = binder::Binder::new(ctx, text);
    binder.row_scope = Some(dml::upsert::OnDuplicateKeyContext::for_row_of(table));
    binder.scopes.push(scope::Scope::new());
    let mut value = binder.bind_expr(&expr)?;
    if let Some(column) = column {
        value = value.coerce_for_assignment(&column.ty);
    }
    // Check privileges, because a table created by an earlier release may have an expression that reads other
    // tables.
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
    let from = binder.register_table_use(table, access, "t");
    let mut scope = scope::Scope::new();
    scope.push(scope::ScopeTable::stored(table, &table.name, "t", false));
    binder.scopes.push(scope);
    let filter = binder.bind_condition(&parse_expression_text(condition)?)?;
    let value = binder.bind_expr(&parse_expression_text(value)?)?.sql();
    Ok(binder.finish_query(&sql!("SELECT t._k,{} FROM {} WHERE {}", value, from, filter), Vec::new()))
}
