//! Expressions: from MySQL's to typed ones.

mod casts;
mod operators;

use node_sql_catalog::catalog::{ColumnDef, Default};
use node_sql_catalog::plan::Scope as VariableScope;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{self, ZeroDates};
use node_sql_types::types::{ColumnType, IntKind, LobKind, Value, flags};

use super::ast::{BinaryOp, Body, Expr, ExprKind, Limit, Query};
use super::binder::Binder;
use super::forms::integer_literal;
use super::results;
use super::select::Wanted;
use super::sql::{Sql, quote_text, sql};
use super::typed::{Digits, Node, Typed, coercibility_of};
use super::typing::{Class, class, decimal, double_with, fsp, varchar};
pub(crate) use operators::quotient_digits;

/// Longest expression in SQLite's SQL.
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
    /// An expression of one column.
    pub(crate) fn expr(&mut self, expr: &Expr) -> SqlResult<Typed> {
        if let Some(column) = self.indexed_column(expr) {
            return Ok(column);
        }
        // What rows are still grouped by is what it was, with all that stands in it.
        let whole = self.rolled.as_ref().is_some_and(|rolled| rolled.kept.contains(expr));
        let rolled = if whole { self.rolled.take() } else { None };
        let operands = std::mem::take(&mut self.operands);
        let value = self.in_steps(expr, |binder| binder.expression(expr));
        let own = std::mem::replace(&mut self.operands, operands);
        if whole {
            self.rolled = rolled;
        }
        let mut value = value?;
        results::settle(expr, &mut value, &own, self.ctx.session.variables.strict());
        value.constant = results::is_constant(expr, &own);
        self.operands.push(value.operand_facts());
        // Some operands are needed twice, and so are those within them.
        if value.sql().bytes() > SQL_BYTES_MAX {
            return Err(SqlError::nested_too_deeply());
        }
        if self.in_aggregate || !self.is_rolled(expr, &value) {
            return Ok(value);
        }
        Ok(Typed { nullable: true, ..value.written_as(Sql::null()) })
    }

    /// The column of an index on just this expression. Of results it would tell the client a name that nobody knows.
    fn indexed_column(&mut self, expr: &Expr) -> Option<Typed> {
        if self.indexed.is_empty() || self.scope().place == "field list" {
            return None;
        }
        let found = self.indexed.iter().find(|(indexed, ..)| indexed == expr);
        let (alias, name) = found.map(|(_, alias, name)| (alias.clone(), name.clone()))?;
        // Its table may be out of reach here.
        self.resolve(&[alias], &name).ok()
    }

    /// Whether a ROLLUP has put rows with different values of this together.
    pub(crate) fn is_rolled(&self, expr: &Expr, value: &Typed) -> bool {
        let same = |(term, sql): &(Expr, Sql)| term == expr || (value.is_stored() && *sql == value.sql());
        self.rolled.as_ref().is_some_and(|rolled| rolled.gone.iter().any(same))
    }

    fn parameter(&self, number: usize) -> Typed {
        Typed::of(Node::Parameter(number), varchar(255, self.collation))
    }

    /// A parameter that nothing beside it says a type for: it has that of its value.
    fn free_parameter(&mut self, number: usize) -> Typed {
        self.typed_by_parameters = true;
        let ty = match self.ctx.parameters.get(number) {
            Some(Value::Null) => Some(ColumnType::Null),
            given => given.and_then(type_of_number),
        };
        match ty {
            Some(ty) => Typed::of(Node::Parameter(number), ty),
            None => self.parameter(number),
        }
    }

    /// An operand of something that reads a parameter as what stands beside it.
    pub(crate) fn operand(&mut self, expr: &Expr) -> SqlResult<Typed> {
        match expr.kind {
            ExprKind::Param(number) => Ok(self.parameter(number)),
            _ => self.expr(expr),
        }
    }

    /// The same, where a parameter may stand beside others only.
    pub(crate) fn operand_beside(&mut self, expr: &Expr, others: &[&Expr]) -> SqlResult<Typed> {
        match others.iter().all(|other| matches!(other.kind, ExprKind::Param(_))) {
            true => self.expr(expr),
            false => self.operand(expr),
        }
    }

    fn expression(&mut self, expr: &Expr) -> SqlResult<Typed> {
        let truth = |sql: Sql| Typed::new(sql, ColumnType::BIGINT).not_null();
        match &expr.kind {
            ExprKind::Null => Ok(Typed::literal(Value::Null, ColumnType::Null)),
            ExprKind::Bool(value) => Ok(integer_literal(u64::from(*value))),
            ExprKind::Int(value) => Ok(integer_literal(*value)),
            ExprKind::Decimal(digits) => Ok(decimal_literal(digits)),
            ExprKind::Double(value) => Ok(Typed::literal(Value::Double(*value), ColumnType::DOUBLE)),
            ExprKind::Str(text) => {
                let ty = varchar(text.chars().count() as u32, self.collation);
                Ok(Typed::literal(Value::Text(text.clone()), ty))
            }
            ExprKind::Bytes(bytes) => {
                let ty = ColumnType::VarBinary(bytes.len() as u32);
                Ok(Typed::literal(Value::Bytes(bytes.clone()), ty))
            }
            ExprKind::Temporal(ty, text) => {
                let local = self.local_text(text);
                temporal_literal(ty, &local, self.zero_dates())
            }
            ExprKind::Param(number) => Ok(self.free_parameter(*number)),
            kind @ (ExprKind::UserVar(_) | ExprKind::Column { .. }) if !self.fields.is_empty() => {
                match (self.field(kind), kind) {
                    (Some(field), _) => Ok(self.parameter(field)),
                    (None, ExprKind::Column { name, .. }) => {
                        Err(SqlError::unknown_column(name, "field list"))
                    }
                    (None, ExprKind::UserVar(name)) => Ok(self.user_variable(name)),
                    _ => Err(SqlError::internal("no name")),
                }
            }
            ExprKind::Column { qualifier, name } => self.resolve(qualifier, name),
            ExprKind::UserVar(name) => Ok(self.user_variable(name)),
            ExprKind::Assign(name, value) => {
                let value = self.expr(value)?;
                self.cacheable = false;
                let decimal = u8::from(class(&value.ty) == Class::Decimal);
                let sql = sql!(
                    "set_user_variable({},{},{}{})",
                    quote_text(name),
                    value.sql(),
                    decimal,
                    self.use_variable(name)
                );
                Ok(Typed::new(sql, value.ty))
            }
            ExprKind::SysVar(scope, name) => self.system_variable(*scope, name),
            ExprKind::Not(inner) => {
                Ok(Typed::new(sql!("(NOT {})", self.condition(inner)?), ColumnType::BIGINT))
            }
            ExprKind::Negate(inner) => self.negate(inner),
            ExprKind::BitNot(inner) => self.bit_not(inner),
            ExprKind::Binary(op, left, right) => self.binary(*op, left, right),
            ExprKind::IsNull(inner, not) => {
                let test = if *not { "IS NOT NULL" } else { "IS NULL" };
                Ok(truth(sql!("({} {})", self.expr(inner)?.sql(), test)))
            }
            ExprKind::IsBool(inner, value, not) => {
                let test = match value {
                    Some(true) => "TRUE",
                    Some(false) => "FALSE",
                    None => "NULL",
                };
                let not = if *not { "NOT " } else { "" };
                Ok(truth(sql!("({} IS {}{})", self.condition(inner)?, not, test)))
            }
            ExprKind::In(value, items, not) => self.in_list(value, items, *not),
            ExprKind::InQuery(value, query, not) => self.in_query(value, query, *not),
            ExprKind::Quantified(op, value, all, query) => self.quantified(*op, value, *all, query),
            ExprKind::Between(value, low, high, not) => self.between(value, low, high, *not),
            ExprKind::Like { value, pattern, escape, not } => {
                self.like(value, pattern, escape.as_deref(), *not)
            }
            ExprKind::Regexp(value, pattern, not) => self.regexp(value, pattern, *not),
            ExprKind::Case { operand, whens, otherwise } => {
                let whens = whens.iter().map(|(when, then)| (when, then));
                self.case(operand.as_deref(), whens, otherwise.as_deref())
            }
            ExprKind::Cast(inner, ty) => self.cast_to(inner, ty),
            ExprKind::CastArray(..) => Err(SqlError::unsupported(ARRAY_OUTSIDE_OF_INDEX)),
            ExprKind::Using(inner, charset) => self.using(inner, charset),
            ExprKind::Introduced(inner, charset) => self.introduced(inner, charset),
            ExprKind::Collate(inner, name) => self.collate(inner, name),
            ExprKind::Function(call) => self.call(call),
            ExprKind::DateAdd(base, interval, minus) => self.date_add(base, interval, *minus),
            ExprKind::Exists(query) => Ok(truth(sql!("(EXISTS ({}))", self.subquery(query)?.sql))),
            ExprKind::Subquery(query) => self.value_of_query(query),
            ExprKind::Row(_) => Err(SqlError::operand_columns(1)),
            ExprKind::Match(columns, against, mode) => self.match_rank(columns, against, *mode),
            ExprKind::Values(name) => {
                let ordinal = self.duplicate.as_ref().and_then(|d| d.table.column(name));
                match ordinal {
                    Some(ordinal) => Ok(self.duplicate_value(ordinal, true)),
                    None if self.duplicate.is_some() => Err(SqlError::unknown_column(name, "field list")),
                    None => Ok(Typed::literal(Value::Null, ColumnType::Null)),
                }
            }
            ExprKind::Default(Some(name)) => self.default_of(name),
            ExprKind::Default(None) => Err(SqlError::misplaced_default()),
        }
    }

    /// A subquery that stands for a value.
    fn value_of_query(&mut self, query: &Query) -> SqlResult<Typed> {
        let plain = query.with.queries.is_empty() && matches!(query.body, Body::Select(_));
        let selected =
            self.subquery_for(query, Wanted { all_digits: plain, scalar: true, ..Wanted::default() })?;
        let [column] = selected.columns.as_slice() else { return Err(SqlError::operand_columns(1)) };
        let sql = match gives_one_row(query, selected.one_row) {
            true => sql!("({})", selected.sql),
            // SQLite would take the first.
            false => sql!("(SELECT only_row(c0) FROM ({}))", selected.sql),
        };
        // Without a table it is as good as what stands in it.
        let bare = matches!(&query.body, Body::Select(select) if select.from.is_none());
        let mut value = Typed::of(Node::Query { sql, reads: !bare }, column.ty.clone());
        if selected.all_digits {
            value = value.with_more_digits();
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
        Ok(value.with_coercibility(coercibility_of(column)))
    }

    /// A condition on rows, or one of several that all have to hold.
    pub(crate) fn filter(&mut self, expr: &Expr) -> SqlResult<Sql> {
        match &expr.kind {
            ExprKind::Binary(BinaryOp::And, left, right) => {
                Ok(sql!("({} AND {})", self.filter(left)?, self.filter(right)?))
            }
            // `0000-00-00` is found as NULL where there is no NULL.
            ExprKind::IsNull(inner, false) => {
                let value = self.expr(inner)?;
                let never_null = value.stored().is_some_and(|column| column.flags & flags::NOT_NULL != 0);
                Ok(match value.ty {
                    ColumnType::Date | ColumnType::DateTime(_) if never_null => {
                        sql!("({} IS NULL OR {} < '0000-00-01')", value.sql(), value.sql())
                    }
                    _ => sql!("({} IS NULL)", value.sql()),
                })
            }
            _ => self.condition(expr),
        }
    }

    /// An expression used as a truth value.
    pub(crate) fn condition(&mut self, expr: &Expr) -> SqlResult<Sql> {
        match self.match_condition(expr)? {
            Some(found) => Ok(found),
            None => Ok(self.expr(expr)?.truth()),
        }
    }

    /// The same in IF and CASE, where a document is what it is as a number.
    pub(crate) fn test(&mut self, expr: &Expr) -> SqlResult<Sql> {
        if let Some(found) = self.match_condition(expr)? {
            return Ok(found);
        }
        let value = self.expr(expr)?;
        Ok(if value.ty == ColumnType::Json { value.number().truth() } else { value.truth() })
    }

    fn user_variable(&mut self, name: &str) -> Typed {
        // Its type is that of its present value, so the translation holds for this time only.
        self.cacheable = false;
        let sql = sql!("user_variable({}{})", quote_text(name), self.use_variable(name));
        if self.ctx.session.decimal_variables.contains(name) {
            // With as many digits as there may be, of which it shows those that it has.
            return Typed { digits: Digits::Own, ..Typed::new(sql, decimal(65, 30)) };
        }
        let value = self.ctx.session.user_variables.get(name);
        let ty = value.and_then(type_of_number).unwrap_or(match value {
            Some(Value::Bytes(_)) => ColumnType::Blob(LobKind::Long),
            _ => ColumnType::Text { kind: LobKind::Long, collation: self.collation },
        });
        Typed::new(sql, ty).with_coercibility(Coercibility::Implicit)
    }

    fn system_variable(&mut self, scope: Option<VariableScope>, name: &str) -> SqlResult<Typed> {
        let variables = &self.ctx.session.variables;
        let value = match scope {
            Some(VariableScope::Global) => variables.get_global(name)?,
            Some(VariableScope::Session) => variables.get_own(name)?,
            None => variables.get(name)?,
        };
        let ty = match value {
            Value::Int(_) if variables.has_sign(name)? => ColumnType::BIGINT,
            Value::Int(_) | Value::UInt(_) => ColumnType::BIGINT_UNSIGNED,
            Value::Double(_) => double_with(Some(6)),
            _ => varchar(512, Collation::of_system()),
        };
        let scope = if scope == Some(VariableScope::Global) { "global" } else { "session" };
        let sql = sql!("system_variable('{}',{})", scope, quote_text(name));
        Ok(Typed::new(sql, ty).with_coercibility(Coercibility::Sysconst))
    }

    fn default_of(&mut self, name: &str) -> SqlResult<Typed> {
        let value = self.resolve(&[], name)?;
        let tables = self.scopes.iter().rev().flat_map(|s| &s.tables).filter_map(|t| t.table.as_ref());
        let mut tables = tables.chain(self.duplicate.as_ref().map(|row| &row.table));
        let Some(column) = tables.find_map(|t| Some(t.columns[t.column(name)?].clone())) else {
            return Err(SqlError::no_default(name));
        };
        if matches!(column.default, Some(Default::Expression(_))) {
            return Err(SqlError::default_as_val_generated());
        }
        self.default_value(&column, &value.ty)
    }

    /// The default of a column as an expression.
    pub(crate) fn default_value(&mut self, column: &ColumnDef, ty: &ColumnType) -> SqlResult<Typed> {
        match &column.default {
            None => Err(SqlError::no_default(&column.name)),
            Some(Default::Null) => Ok(Typed::literal(Value::Null, ty.clone())),
            Some(Default::Literal(text)) => {
                let literal = Typed::literal(Value::Text(text.clone()), varchar(16_383, self.collation));
                let target = match ty {
                    ColumnType::Int { .. } | ColumnType::Bit(_) => &ColumnType::BIGINT,
                    other => other,
                };
                Ok(if class(ty) == Class::Text { literal } else { literal.cast(target) })
            }
            Some(Default::CurrentTimestamp) => {
                Ok(Typed::new(sql!("my_now({})", fsp(ty)), ColumnType::DateTime(fsp(ty))))
            }
            Some(Default::Expression(text)) => {
                let expr = super::parse_expression_text(text)?;
                self.expr(&expr)
            }
        }
    }
}

/// Whether a query cannot give several rows. `select`: what its SELECT says of itself.
fn gives_one_row(query: &Query, select: bool) -> bool {
    let limited = |limit: &Limit| matches!(limit.count.kind, ExprKind::Int(0 | 1));
    if query.limit.as_ref().is_some_and(limited) {
        return true;
    }
    match &query.body {
        Body::Select(_) => select,
        Body::Nested(query) => gives_one_row(query, select),
        Body::Values(rows) => rows.len() == 1,
        Body::Set { .. } => false,
    }
}

fn decimal_literal(digits: &str) -> Typed {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let whole = whole.trim_start_matches('0');
    let scale = fraction.len().min(30);
    let shown = if whole.is_empty() { "0" } else { whole };
    let text = if scale == 0 { shown.to_owned() } else { format!("{shown}.{}", &fraction[..scale]) };
    let ty = decimal((whole.len() + scale).max(1) as u32, scale as u32);
    Typed::literal(Value::Text(text), ty)
}

pub(super) fn temporal_literal(ty: &ColumnType, text: &str, zeros: ZeroDates) -> SqlResult<Typed> {
    let wrong = |kind: &str| SqlError::new(1525, format!("Incorrect {kind} value: '{text}'"));
    let date = |kind: &str| {
        let parsed = temporal::parse_datetime(text).or_else(|| temporal::parse_zero_date(text, zeros));
        parsed.ok_or_else(|| wrong(kind))
    };
    // `2024-01-01 10:00:00` is no DATE and no TIME, and `2024-01-01` no TIMESTAMP.
    let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty());
    let timed = match numbers.clone().count() {
        1 => numbers.map(str::len).sum::<usize>() > 8,
        count => count > 3,
    };
    let canonical = match ty {
        ColumnType::Date if timed => return Err(wrong("DATE")),
        ColumnType::Date => date("DATE")?.date_text(),
        ColumnType::Time(_) if timed && text.trim().get(1..).is_some_and(|rest| rest.contains('-')) => {
            return Err(wrong("TIME"));
        }
        ColumnType::Time(digits) => {
            let time = temporal::parse_time(text).filter(|time| time.abs() <= temporal::MAX_TIME_MICROS);
            temporal::time_text(time.ok_or_else(|| wrong("TIME"))?, *digits)
        }
        _ if !timed => return Err(wrong("DATETIME")),
        other => date("DATETIME")?.text(fsp(other)),
    };
    Ok(Typed::literal(Value::Text(canonical), ty.clone()))
}
