//! Binding of expressions: converts syntax tree nodes into expressions with a MySQL type and SQLite SQL.

pub(crate) mod aggregates;
mod array_index_hints;
mod binary_strings;
mod casts;
pub(crate) mod coerce;
pub(crate) mod collations;
pub(crate) mod compare;
pub(crate) mod conditional;
mod conditions;
pub(crate) mod fulltext;
pub(crate) mod functions;
mod implied_conditions;
mod json_values;
pub(crate) mod operator_chains;
mod operators;
pub(crate) mod out_of_range;
pub(crate) mod parameters;
pub(crate) mod result_types;
pub(crate) mod timestamps;
pub(crate) mod type_rules;
pub(crate) mod typed_expr;
pub(crate) mod user_variables;
pub(crate) mod volatility;
pub(crate) mod windows;

use node_sql_parser::ast::{Expr, ExprKind, Limit, Query, QueryBody, VariableScope};
use node_sql_parser::literals::canonical_temporal_literal;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::{ColumnType, IntKind, LobKind, Value, flags};

use super::binder::Binder;
use super::sql::{Sql, quote_text, sql};
use crate::clause::Clause;
use crate::expression::coerce::integer_literal;
use crate::expression::type_rules::{TypeClass, decimal, double_with_scale, fsp, type_class, varchar};
use crate::expression::typed_expr::{DecimalScale, TypedExpr, TypedExprKind, column_coercibility};
use crate::mode::Usage;
use crate::query::select::SelectOptions;

/// The maximum length of the SQLite SQL generated for one expression.
const SQL_BYTES_MAX: usize = 16 << 20;

const ARRAY_OUTSIDE_OF_INDEX: &str = "Use of CAST( .. AS .. ARRAY) outside of functional index in CREATE(non-SELECT)/ALTER TABLE or in general expressions";

fn type_of_number(value: &Value) -> Option<ColumnType> {
    match value {
        Value::Int(_) => Some(ColumnType::BIGINT),
        Value::UInt(_) => Some(ColumnType::BIGINT_UNSIGNED),
        Value::Double(_) => Some(ColumnType::DOUBLE),
        Value::Null | Value::Text(_) | Value::Bytes(_) => None,
    }
}

impl Binder<'_> {
    /// Binds a scalar expression.
    pub(crate) fn bind_expr(&mut self, expr: &Expr) -> SqlResult<TypedExpr> {
        self.bind_expr_as(expr, Usage::Value)
    }

    fn bind_expr_as(&mut self, expr: &Expr, usage: Usage) -> SqlResult<TypedExpr> {
        let substitute = self.scope().substitutes.iter().find(|(known, _)| known == expr);
        let substitute = substitute.map(|(_, value)| value.clone());
        if let Some(value) = self.parameters.take_early_operand(expr).or(substitute) {
            self.operands.push(value.operand_properties());
            return Ok(value);
        }

        // An expression that the current ROLLUP level groups by keeps its value, even if it contains columns
        // that this level sets to NULL.
        let is_grouping_term =
            self.mode().rollup.as_ref().is_some_and(|rolled| rolled.grouped.contains(expr));
        let operands = std::mem::take(&mut self.operands);
        let volatile_calls = self.volatility.calls;
        let value = self.bind_splitting_long_chain(expr, |binder| match is_grouping_term {
            true => binder.bind_without_rollup(expr, usage),
            false => binder.bind_with_parameter_types(expr, usage),
        });
        let own_operands = std::mem::replace(&mut self.operands, operands);
        let mut value = self.evaluate_as_mysql(expr, value?, volatile_calls);
        result_types::infer_result_properties(
            expr,
            &mut value,
            &own_operands,
            self.ctx.session.variables.is_strict(),
        );
        value.constant = result_types::is_constant(expr, &own_operands) && !value.is_volatile();
        self.operands.push(value.operand_properties());
        // Some operators repeat an operand in the generated SQL, so nested expressions can make the SQL grow
        // exponentially.
        if value.sql().estimated_len() > SQL_BYTES_MAX {
            return Err(SqlError::nested_too_deeply());
        }
        if self.mode().in_aggregate || !self.is_rolled_up(expr, &value) {
            return Ok(self.functional_index_column(expr, &value).unwrap_or(value));
        }
        Ok(TypedExpr { nullable: true, ..value.with_sql(Sql::null()) })
    }

    /// Not inlined, so that a mode does not enlarge the stack frame of every nested expression.
    #[inline(never)]
    fn bind_without_rollup(&mut self, expr: &Expr, usage: Usage) -> SqlResult<TypedExpr> {
        self.with_mode(self.mode().without_rollup(), |binder| binder.bind_with_parameter_types(expr, usage))
    }

    /// Returns whether the expression is a GROUP BY term that is NULL at the current ROLLUP level.
    pub(crate) fn is_rolled_up(&self, expr: &Expr, value: &TypedExpr) -> bool {
        let Some(level) = &self.mode().rollup else { return false };
        // In a subquery, the same text may name other columns.
        let is_own = level.depth == self.scopes.len();
        level
            .rolled_up
            .iter()
            .any(|(term, sql)| is_own && term == expr || !value.constant && *sql == value.sql())
    }

    fn bind_expr_kind(&mut self, expr: &Expr, usage: Usage) -> SqlResult<TypedExpr> {
        let boolean = |sql: Sql| TypedExpr::new(sql, ColumnType::BIGINT).not_null();
        match &expr.kind {
            ExprKind::Null => Ok(TypedExpr::literal(Value::Null, ColumnType::Null)),
            ExprKind::Bool(value) => Ok(integer_literal(u64::from(*value))),
            ExprKind::Int(value) => Ok(integer_literal(*value)),
            ExprKind::Decimal(digits) => Ok(decimal_literal(digits)),
            ExprKind::Double(value) => Ok(TypedExpr::literal(Value::Double(*value), ColumnType::DOUBLE)),
            ExprKind::Str(text) => {
                let ty = varchar(text.chars().count() as u32, self.input.collation);
                Ok(TypedExpr::literal(Value::Text(self.convert_literal(text)), ty))
            }
            ExprKind::Bytes(bytes) => {
                let ty = ColumnType::VarBinary(bytes.len() as u32);
                Ok(TypedExpr::literal(Value::Bytes(bytes.clone()), ty)
                    .with_coercibility(Coercibility::Coercible))
            }
            ExprKind::Temporal(ty, text) => {
                let local = self.shift_to_session_time_zone(text);
                let text = canonical_temporal_literal(ty, &local, self.zero_dates())?;
                Ok(TypedExpr::literal(Value::Text(text), ty.clone()))
            }
            ExprKind::Param(number) => Ok(self.bind_parameter(*number)),

            ExprKind::Column { qualifier, name } => self.resolve_column(qualifier, name),
            ExprKind::UserVar(name) => {
                Ok(self.load_data_field(name).unwrap_or_else(|| self.bind_user_variable(name)))
            }
            ExprKind::Assign(name, value) => self.bind_variable_assignment(name, value),
            ExprKind::SysVar(scope, name) => self.bind_system_variable(*scope, name),
            ExprKind::Not(inner) => {
                Ok(TypedExpr::new(sql!("(NOT {})", self.bind_boolean(inner, usage)?), ColumnType::BIGINT))
            }
            ExprKind::Negate(inner) => self.bind_negate(inner),
            ExprKind::BitNot(inner) => self.bind_bit_not(inner),
            ExprKind::Binary(op, left, right) => self.bind_binary_op(*op, left, right, usage),
            ExprKind::IsNull(inner, not) => {
                let test = if *not { "IS NOT NULL" } else { "IS NULL" };
                Ok(boolean(sql!("({} {})", self.bind_expr(inner)?.sql(), test)))
            }
            ExprKind::IsBool(inner, value, not) => {
                let (test, usage) = match value {
                    Some(true) => ("TRUE", usage),
                    Some(false) => ("FALSE", usage),
                    None => ("NULL", Usage::Value),
                };
                let not = if *not { "NOT " } else { "" };
                Ok(boolean(sql!("({} IS {}{})", self.bind_boolean(inner, usage)?, not, test)))
            }
            ExprKind::In(value, items, not) => self.bind_in_list(value, items, *not, usage),
            ExprKind::InQuery(value, query, not) => self.bind_in_subquery(value, query, *not),
            ExprKind::Quantified(op, value, all, query) => self.bind_quantified(*op, value, *all, query),
            ExprKind::Between(value, low, high, not) => self.bind_between(value, low, high, *not),
            ExprKind::Like { value, pattern, escape, not } => {
                self.bind_like(value, pattern, escape.as_deref(), *not)
            }
            ExprKind::Regexp(value, pattern, not) => self.bind_regexp(value, pattern, *not),
            ExprKind::Case { operand, whens, otherwise } => {
                let whens = whens.iter().map(|(when, then)| (when, then));
                self.bind_case(operand.as_deref(), whens, otherwise.as_deref(), self.is_case_statement(expr))
            }
            ExprKind::Cast(inner, ty) => self.bind_cast(inner, ty),
            ExprKind::CastArray(..) => Err(SqlError::unsupported(ARRAY_OUTSIDE_OF_INDEX)),
            ExprKind::Using(inner, charset) => self.bind_convert_using(inner, charset),
            ExprKind::Introduced(inner, charset) => self.bind_introducer(inner, charset),
            ExprKind::Collate(inner, name) => self.bind_collate(inner, name),
            ExprKind::Function(call) => self.bind_call(call),
            ExprKind::DateAdd(base, interval, minus) => self.bind_date_add(base, interval, *minus),
            ExprKind::Exists(query) => Ok(boolean(sql!("(EXISTS ({}))", self.bind_subquery(query)?.sql))),
            ExprKind::Subquery(query) => self.bind_scalar_subquery(query),
            ExprKind::Row(_) => Err(SqlError::operand_columns(1)),
            ExprKind::Match(columns, against, mode) => self.bind_match_relevance(columns, against, *mode),
            ExprKind::Values(name) => {
                let ordinal = self.row_scope.as_ref().and_then(|d| d.table.column(name));
                match ordinal {
                    Some(ordinal) => Ok(self.duplicate_key_row_value(ordinal, true)),
                    None if self.row_scope.is_some() => {
                        Err(SqlError::unknown_column(name, Clause::SelectList))
                    }
                    None => Ok(TypedExpr::literal(Value::Null, ColumnType::Null)),
                }
            }
            ExprKind::Default(Some(column)) => self.bind_default_function(&column.0, &column.1),
            ExprKind::Default(None) => Err(SqlError::misplaced_default()),
        }
    }

    fn is_case_statement(&self, case: &Expr) -> bool {
        self.input.case_statement == Some(case.start) && self.mode().view_depth == 0
    }

    fn bind_scalar_subquery(&mut self, query: &Query) -> SqlResult<TypedExpr> {
        let plain = query.with.queries.is_empty() && matches!(query.body, QueryBody::Select(_));
        let selected = self.bind_subquery_with_options(
            query,
            SelectOptions { unrounded: plain, scalar: true, ..SelectOptions::default() },
        )?;
        let [column] = selected.columns.as_slice() else { return Err(SqlError::operand_columns(1)) };
        let sql = match returns_at_most_one_row(query, selected.single_row) {
            true => sql!("({})", selected.sql),
            // If a scalar subquery returns several rows, SQLite silently uses the first, whereas MySQL raises
            // an error.
            false => sql!("(SELECT only_row(c0) FROM ({}))", selected.sql),
        };
        // A scalar subquery without FROM is treated like the expression that it selects.
        let bare = matches!(&query.body, QueryBody::Select(select) if select.from.is_none());
        let mut value =
            TypedExpr::from_node(TypedExprKind::Subquery { sql, reads_tables: !bare }, column.ty.clone());
        if !bare && type_rules::is_enum_or_set(&column.ty) {
            // A subquery returns a member's name, without its number.
            let ty = varchar(value.max_chars(), value.collation().unwrap_or(self.input.collation));
            value = TypedExpr::from_node(
                TypedExprKind::Subquery { sql: value.as_string(), reads_tables: true },
                ty,
            );
        }
        if selected.unrounded {
            value = value.with_extended_scale();
        }
        value.nullable = !bare || column.flags & flags::NOT_NULL == 0;
        value.stored_type = match column.ty {
            ColumnType::Int { unsigned, .. } => {
                let length = column.length.unwrap_or_else(|| column.ty.protocol_length());
                let kind = if length < 10 { IntKind::Int } else { IntKind::Big };
                Some(ColumnType::Int { kind, unsigned, width: None })
            }
            _ => column.stored_type.clone(),
        };
        Ok(value.with_coercibility(column_coercibility(column)))
    }

    /// Binds `@name := value`.
    fn bind_variable_assignment(&mut self, name: &str, value: &Expr) -> SqlResult<TypedExpr> {
        let value = self.bind_expr(value)?;
        self.output.cacheable = false;
        let decimal = u8::from(type_class(&value.ty) == TypeClass::Decimal);
        let sql = sql!(
            "set_user_variable({},{},{},{}{})",
            quote_text(name),
            value.unrounded().sql(),
            decimal,
            value.ty.text_collation().map_or(0, |collation| usize::from(collation.info().id)),
            self.record_variable_use(name)
        );
        Ok(TypedExpr { digits: value.digits, ..TypedExpr::new(sql, value.ty) })
    }

    fn bind_user_variable(&mut self, name: &str) -> TypedExpr {
        // A user variable has the type of its current value, so the plan cannot be cached.
        self.output.cacheable = false;
        let sql = sql!("user_variable({}{})", quote_text(name), self.record_variable_use(name));
        let assigned = self.ctx.session.user_variable_type(name);
        if assigned.is_decimal {
            // A decimal user variable has the widest DECIMAL type, but is displayed with the scale of its
            // current value.
            return TypedExpr { digits: DecimalScale::Dynamic, ..TypedExpr::new(sql, decimal(65, 30)) };
        }
        let value = self.ctx.session.user_variable(name);
        let ty = value.and_then(type_of_number).unwrap_or(match value {
            Some(Value::Bytes(_)) => ColumnType::Blob(LobKind::Long),
            _ => ColumnType::Text {
                kind: LobKind::Long,
                collation: assigned.collation.unwrap_or(self.input.collation),
            },
        });
        // A date, or a variable that has never held a string, cannot conflict with a column's collation.
        let has_no_collation = assigned.collation.is_none() && !matches!(value, Some(Value::Bytes(_)));
        TypedExpr::new(sql, ty).with_coercibility(if has_no_collation {
            Coercibility::Coercible
        } else {
            Coercibility::Implicit
        })
    }

    fn bind_system_variable(&mut self, scope: Option<VariableScope>, name: &str) -> SqlResult<TypedExpr> {
        let variables = &self.ctx.session.variables;
        let value = match scope {
            Some(VariableScope::Global) => variables.get_global(name)?,
            Some(VariableScope::Session) => variables.get_session(name)?,
            None => variables.get(name)?,
        };
        let ty = match value {
            Value::Int(_) if variables.is_signed(name)? => ColumnType::BIGINT,
            Value::Int(_) | Value::UInt(_) => ColumnType::BIGINT_UNSIGNED,
            Value::Double(_) => double_with_scale(Some(6)),
            _ => varchar(512, Collation::system()),
        };
        let scope = if scope == Some(VariableScope::Global) { "global" } else { "session" };
        let sql = sql!("system_variable('{}',{})", scope, quote_text(name));
        Ok(TypedExpr::new(sql, ty).with_coercibility(Coercibility::Sysconst))
    }

    fn bind_default_function(&mut self, qualifier: &[String], name: &str) -> SqlResult<TypedExpr> {
        let value = self.resolve_column(qualifier, name)?;
        let tables = self.scopes.iter().rev().filter_map(|scope| {
            let (table, _) = scope.find_column(qualifier, name).ok()??;
            scope.tables[table].table.as_ref()
        });
        let mut tables = tables.chain(self.row_scope.as_ref().map(|row| &row.table));
        let Some(column) = tables.find_map(|t| Some(t.columns[t.column(name)?].clone())) else {
            return Err(SqlError::no_default(name));
        };
        if crate::default_expression(&column).is_some() {
            return Err(SqlError::default_as_val_generated());
        }
        self.bind_column_default(&column, &value.ty)
    }

    /// Binds a column's default value as an expression.
    pub(crate) fn bind_column_default(
        &mut self,
        column: &ColumnDef,
        ty: &ColumnType,
    ) -> SqlResult<TypedExpr> {
        match &column.default {
            None => Err(SqlError::no_default(&column.name)),
            Some(ColumnDefault::Null) => Ok(TypedExpr::literal(Value::Null, ty.clone())),
            Some(ColumnDefault::Literal(text)) => {
                let literal =
                    TypedExpr::literal(Value::Text(text.clone()), varchar(16_383, self.input.collation));
                let target = match ty {
                    ColumnType::Int { unsigned: true, .. } | ColumnType::Bit(_) => {
                        &ColumnType::BIGINT_UNSIGNED
                    }
                    ColumnType::Int { .. } => &ColumnType::BIGINT,
                    ColumnType::Timestamp(digits) => &ColumnType::DateTime(*digits),
                    other => other,
                };
                Ok(if type_class(ty) == TypeClass::Text { literal } else { literal.cast(target) })
            }
            Some(ColumnDefault::CurrentTimestamp) => {
                Ok(TypedExpr::new(sql!("my_now({})", fsp(ty)), ColumnType::DateTime(fsp(ty))))
            }
            Some(ColumnDefault::Expression(text)) => {
                let value = self.bind_expr(&node_sql_parser::parse_expression_text(text)?)?;
                Ok(if crate::default_expression(column).is_some() { value } else { value.cast(ty) })
            }
        }
    }
}

/// Returns whether a query returns at most one row. `select` is true if that is already known of the SELECT
/// inside the query.
pub(crate) fn returns_at_most_one_row(query: &Query, select: bool) -> bool {
    let limited = |limit: &Limit| matches!(limit.count.kind, ExprKind::Int(0 | 1));
    if query.limit.as_ref().is_some_and(limited) {
        return true;
    }
    match &query.body {
        QueryBody::Select(_) => select,
        QueryBody::Nested(query) => returns_at_most_one_row(query, select),
        QueryBody::Values(rows) => rows.len() == 1,
        QueryBody::Set { .. } => false,
    }
}

fn decimal_literal(digits: &str) -> TypedExpr {
    let (integer_part, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    // Leading zeros count as one digit, so `0.5` is wider than `.5`.
    let zeros = usize::from(integer_part.starts_with('0'));
    let integer_part = integer_part.trim_start_matches('0');
    let scale = fraction.len().min(30);
    let shown = if integer_part.is_empty() { "0" } else { integer_part };
    let text = if scale == 0 { shown.to_owned() } else { format!("{shown}.{}", &fraction[..scale]) };
    let ty = decimal((zeros + integer_part.len() + scale) as u32, scale as u32);
    TypedExpr::literal(Value::Text(text), ty)
}
