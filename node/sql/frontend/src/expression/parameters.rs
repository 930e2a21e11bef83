//! Derives the type of each `?` parameter from its context, as MySQL 8.0 does when it prepares a statement.
//!
//! An expression is *untyped* if it is a parameter, or takes its type only from untyped operands, as `? + ?` does.
//! It gets its type from the first typed operand beside it, or else the type that its operator expects.

use node_sql_catalog::parameters::{ParameterBinding, ParameterContext, ParameterType};
use node_sql_functions::ParameterRule;
use node_sql_parser::ast::{BinaryOp, Expr, ExprKind, Limit};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::is_like_prefix_char;
use node_sql_types::error::SqlResult;
use node_sql_types::types::ColumnType;

use super::compare::is_date;
use super::functions::CallSignature;
use super::type_rules::{TypeClass, decimal, fsp, type_class, varchar};
use super::typed_expr::{DecimalScale, TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::mode::Usage;
use crate::query::scan_hints::is_literal_or_parameter;
use crate::sql::{Sql, sql};

#[derive(Default)]
pub(crate) struct ParameterInference {
    pub(crate) contexts: Vec<ParameterContext>,
    /// The parameters that are a LIMIT or an OFFSET.
    pub(crate) limits: Vec<usize>,
    /// Operands that were bound early to find their types, by their addresses in the syntax tree.
    early_operands: Vec<(*const Expr, TypedExpr)>,
}

impl ParameterInference {
    pub(super) fn take_early_operand(&mut self, expr: &Expr) -> Option<TypedExpr> {
        let position = self.early_operands.iter().position(|(operand, _)| std::ptr::eq(*operand, expr))?;
        Some(self.early_operands.remove(position).1)
    }

    pub(crate) fn note_limit(&mut self, limit: &Limit) {
        for number in std::iter::once(&limit.count).chain(&limit.offset) {
            if let ExprKind::Param(number) = number.kind {
                self.limits.push(number);
            }
        }
    }

    /// Sets the context of a parameter, unless an enclosing expression has done so.
    fn set_context(&mut self, number: usize, context: ParameterContext) {
        if let Some(unset @ ParameterContext::AnyValue) = self.contexts.get_mut(number) {
            *unset = context;
        }
    }
}

/// Returns the type of a parameter that stands beside a value of type `ty`.
pub(crate) fn parameter_type(ty: &ColumnType) -> ParameterType {
    match type_class(ty) {
        _ if matches!(ty, ColumnType::Bit(_)) => ParameterType::Bit,
        _ if *ty == ColumnType::Year => ParameterType::Year,
        TypeClass::Int if ty.is_unsigned() => ParameterType::Unsigned,
        TypeClass::Int => ParameterType::Int,
        TypeClass::Decimal => ParameterType::Decimal,
        TypeClass::Double => ParameterType::Double,
        TypeClass::Date => ParameterType::Date,
        TypeClass::Time => ParameterType::Time,
        TypeClass::DateTime => ParameterType::DateTime,
        TypeClass::Blob => ParameterType::Bytes,
        TypeClass::Text | TypeClass::Null => ParameterType::Text,
    }
}

/// Like NaN in MySQL, negative infinity is out of range in arithmetic, and every column is greater.
fn nan_substitute() -> TypedExpr {
    TypedExpr::new(Sql::text("(-9e999)"), ColumnType::DOUBLE)
}

/// Returns the operands from which an expression takes its type, and their type if nothing else determines it.
fn type_sources(expr: &Expr) -> Option<(Vec<&Expr>, ParameterType)> {
    use BinaryOp::{Add, Divide, Modulo, Multiply, Subtract};
    Some(match &expr.kind {
        ExprKind::Binary(Add | Subtract | Multiply | Divide | Modulo, left, right) => {
            (vec![left, right], ParameterType::Double)
        }
        ExprKind::Negate(inner) => (vec![inner], ParameterType::Double),
        ExprKind::Case { whens, otherwise, .. } => {
            (whens.iter().map(|(_, then)| then).chain(otherwise.as_deref()).collect(), ParameterType::Text)
        }
        ExprKind::Function(call) => {
            let signature = call.signature()?;
            let is_source = |(position, arg): &(usize, &Expr)| match signature.argument(*position).rule {
                Some(ParameterRule::Result) => true,
                Some(ParameterRule::Follower) => {
                    innermost_type_sources(arg).all(|source| matches!(source.kind, ExprKind::Param(_)))
                }
                _ => false,
            };
            let mut sources = call.args.iter().enumerate().filter(is_source).peekable();
            let default = signature.argument(sources.peek()?.0).parameter_type();
            (sources.map(|(_, arg)| arg).collect(), default.unwrap_or(ParameterType::Text))
        }
        _ => return None,
    })
}

/// Returns the innermost operands from which an expression takes its type.
fn innermost_type_sources(expr: &Expr) -> impl Iterator<Item = &Expr> {
    let mut pending = vec![expr];
    std::iter::from_fn(move || {
        loop {
            let next = pending.pop()?;
            let Some((operands, _)) = type_sources(next) else { return Some(next) };
            pending.extend(operands);
        }
    })
}

/// Returns the operands that take the type of the first typed one among them, and their type if none has one.
fn peer_operands(expr: &Expr) -> (Vec<&Expr>, ParameterType) {
    use BinaryOp::{BitAnd, BitOr, BitXor, IntegerDivide};
    let compared: Vec<&Expr> = match &expr.kind {
        ExprKind::Binary(BitAnd | BitOr | BitXor, left, right) => {
            return (vec![left, right], ParameterType::Bytes);
        }
        ExprKind::Binary(IntegerDivide, left, right) => return (vec![left, right], ParameterType::Int),
        ExprKind::Binary(op, left, right) if op.is_comparison() => vec![left, right],
        ExprKind::Between(value, low, high, _) => vec![value, low, high],
        ExprKind::Case { operand, whens, .. } => {
            let is_compared = |when: &&Expr| operand.is_some() || matches!(when.kind, ExprKind::Param(_));
            whens.iter().map(|(when, _)| when).filter(is_compared).chain(operand.as_deref()).collect()
        }
        ExprKind::In(value, items, _) => std::iter::once(&**value).chain(items).collect(),
        ExprKind::Function(call) => {
            let rule = |position| call.signature()?.argument(position).rule;
            let args = call.args.iter().enumerate();
            args.filter(|(position, _)| rule(*position) == Some(ParameterRule::Peer))
                .map(|(_, arg)| arg)
                .collect()
        }
        _ => Vec::new(),
    };
    (compared, ParameterType::Text)
}

impl Binder<'_> {
    /// Returns the parameters from which an untyped expression takes its type, or `None` for a typed expression.
    fn untyped_parameters(&self, expr: &Expr) -> Option<Vec<usize>> {
        let number = |source: &Expr| match source.kind {
            ExprKind::Param(number)
                if self.has_derived_type(number)
                    && self.parameters.contexts.get(number) == Some(&ParameterContext::AnyValue) =>
            {
                Some(number)
            }
            _ => None,
        };
        innermost_type_sources(expr).map(number).collect()
    }

    /// Returns whether a parameter stands for the type that PREPARE has derived, whatever its value is.
    fn has_derived_type(&self, number: usize) -> bool {
        matches!(self.parameter_binding(number), ParameterBinding::AsPrepared | ParameterBinding::OwnType(_))
    }

    /// Returns whether an expression is computed from parameters alone. MIN and MAX take such an argument for a DOUBLE:
    /// with the value `'abc'`, `MAX(COALESCE(?))` is 0, whereas `MAX(?)` is `'abc'`.
    pub(super) fn is_computed_from_parameters(&self, expr: &Expr) -> bool {
        type_sources(expr).is_some()
            && innermost_type_sources(expr)
                .all(|source| matches!(source.kind, ExprKind::Param(number) if self.has_derived_type(number)))
    }

    /// Gives an expression this context if it is a parameter.
    pub(crate) fn expect_context(&mut self, expr: &Expr, context: ParameterContext) {
        if let ExprKind::Param(number) = expr.kind {
            self.parameters.set_context(number, context);
        }
    }

    pub(crate) fn parameter_binding(&self, number: usize) -> ParameterBinding {
        self.ctx.parameters.get(number).copied().unwrap_or_default()
    }

    /// Returns whether the pattern of a LIKE is computed once for each execution, and is likely to have a constant prefix.
    pub(super) fn is_bound_prefix_pattern(&mut self, pattern: &Expr) -> bool {
        if let ExprKind::Function(call) = &pattern.kind
            && call.name == "concat"
            && call.database.is_none()
        {
            let is_constant = |part: &Expr| match &part.kind {
                ExprKind::Column { qualifier, name } => self.find_local_variable(qualifier, name).is_some(),
                _ => is_literal_or_parameter(part),
            };
            let has_no_prefix = match call.args.first().map(|first| &first.kind) {
                Some(ExprKind::Str(text)) => !text.starts_with(is_like_prefix_char),
                _ => false,
            };
            return !has_no_prefix && call.args.iter().all(is_constant);
        }
        let ExprKind::Param(number) = pattern.kind else { return false };
        self.parameters.set_context(number, ParameterContext::Pattern);
        self.parameter_binding(number) == ParameterBinding::PrefixPattern
    }

    /// Gives an expression this type if it is untyped.
    pub(crate) fn expect_type(&mut self, expr: &Expr, ty: ParameterType) {
        if self.parameters.contexts.is_empty() {
            return;
        }
        for number in self.untyped_parameters(expr).unwrap_or_default() {
            self.parameters.set_context(number, ParameterContext::Derived(ty));
        }
    }

    /// Binds an expression after deriving the types of its untyped operands.
    pub(super) fn bind_with_parameter_types(&mut self, expr: &Expr, usage: Usage) -> SqlResult<TypedExpr> {
        if self.parameters.contexts.is_empty() {
            return self.bind_expr_kind(expr, usage);
        }
        let outer = std::mem::take(&mut self.parameters.early_operands);
        let value = self.derive_operand_types(expr).and_then(|()| self.bind_expr_kind(expr, usage));
        self.parameters.early_operands = outer;
        // If the branches have a string as their common type, a bound date gets no time of day.
        if value.as_ref().is_ok_and(|value| type_class(&value.ty) == TypeClass::Text)
            && let Some((branches, _)) = type_sources(expr)
        {
            self.keep_sent_types(branches, &[ParameterType::DateTime]);
        }
        value
    }

    fn derive_operand_types(&mut self, expr: &Expr) -> SqlResult<()> {
        let (peers, default) = peer_operands(expr);
        self.share_type(&peers, default)?;

        if let Some((operands, default)) = type_sources(expr) {
            return self.share_type(&operands, default);
        }
        match &expr.kind {
            ExprKind::Binary(BinaryOp::ShiftLeft | BinaryOp::ShiftRight, left, right) => {
                self.expect_type(left, ParameterType::Bytes);
                self.expect_type(right, ParameterType::Int);
            }
            ExprKind::Binary(BinaryOp::BitAnd | BinaryOp::BitOr | BinaryOp::BitXor, ..) => {
                self.keep_sent_types(peers, &[ParameterType::Double])
            }
            ExprKind::Assign(_, value) => self.expect_context(value, ParameterContext::TextOrBytes),
            ExprKind::BitNot(inner) => self.expect_type(inner, ParameterType::Bytes),
            ExprKind::Cast(inner, ty) => {
                let expected =
                    if let ColumnType::Time(_) = ty { ParameterType::DateTime } else { parameter_type(ty) };
                let is_parsed = matches!(ty, ColumnType::Int { .. } | ColumnType::Time(_));
                let parsed_as = if is_parsed { expected } else { ParameterType::Text };
                self.expect_context(inner, ParameterContext::TypedByValue(parsed_as));
                self.expect_type(inner, expected);
            }
            ExprKind::DateAdd(base, interval, _) => {
                let unit = interval.unit.as_str();
                let is_date_unit =
                    matches!(unit, "DAY" | "WEEK" | "MONTH" | "QUARTER" | "YEAR" | "YEAR_MONTH");
                self.expect_type(
                    base,
                    if is_date_unit { ParameterType::Date } else { ParameterType::DateTime },
                );
                if !unit.contains('_') {
                    self.expect_type(
                        &interval.amount,
                        if unit == "SECOND" { ParameterType::Decimal } else { ParameterType::Int },
                    );
                }
            }
            ExprKind::Function(call) => {
                let Some(signature) = call.signature() else { return Ok(()) };
                for (position, argument) in call.args.iter().enumerate() {
                    let declared = signature.argument(position);
                    if let Some(context) = declared.parameter_context() {
                        self.expect_context(argument, context);
                    }
                    if let Some(ty) = declared.parameter_type() {
                        self.expect_type(argument, ty);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Keeps the dates that are bound in an expression from getting a time of day, because it is read as a number.
    pub(super) fn keep_sent_dates(&mut self, expr: &Expr) {
        if !self.parameters.contexts.is_empty() {
            for source in innermost_type_sources(expr) {
                if let ExprKind::Param(number) = source.kind
                    && let Some(context @ ParameterContext::Derived(ParameterType::DateTime)) =
                        self.parameters.contexts.get_mut(number)
                {
                    *context = ParameterContext::DateOrDateTime;
                }
            }
        }
    }

    /// Lets the parameters among `operands` keep the types with which the client sends them, instead of widening them
    /// to one of `types`. A DATE that is sent for `NULLIF(?, datetime_column)` gets no time of day.
    pub(super) fn keep_sent_types<'e>(
        &mut self,
        operands: impl IntoIterator<Item = &'e Expr>,
        types: &[ParameterType],
    ) {
        for operand in operands {
            if let ExprKind::Param(number) = operand.kind
                && let Some(context) = self.parameters.contexts.get_mut(number)
                && let ParameterContext::Derived(ty) = *context
                && types.contains(&ty)
            {
                *context = ParameterContext::TypedByValue(ty);
            }
        }
    }

    /// Gives the untyped operands the type of the first typed one, or else `default`.
    /// Rows do so column by column.
    fn share_type(&mut self, operands: &[&Expr], default: ParameterType) -> SqlResult<()> {
        if let Some(ExprKind::Row(first)) = operands.first().map(|first| &first.kind) {
            return (0..first.len()).try_for_each(|position| {
                let column = operands.iter().filter_map(|row| {
                    if let ExprKind::Row(row) = &row.kind { row.get(position) } else { None }
                });
                self.share_type(&column.collect::<Vec<_>>(), default)
            });
        }
        let (untyped, typed): (Vec<&Expr>, Vec<&Expr>) =
            operands.iter().partition(|operand| self.untyped_parameters(operand).is_some());
        if untyped.is_empty() {
            return Ok(());
        }
        let mut ty = typed.first().map_or(Ok(default), |first| self.bind_type_source(first))?;
        // BIT and YEAR would drop a fraction that a later operand allows, as in `COALESCE(?, year_column, 1.5)`.
        for other in typed.iter().skip(1) {
            if matches!(ty, ParameterType::Bit | ParameterType::Year)
                && let wider @ (ParameterType::Decimal | ParameterType::Double) =
                    self.bind_type_source(other)?
            {
                ty = wider;
            }
        }
        untyped.into_iter().for_each(|operand| self.expect_type(operand, ty));
        Ok(())
    }

    /// Binds an operand early, and returns the type of a parameter that stands beside it.
    fn bind_type_source(&mut self, source: &Expr) -> SqlResult<ParameterType> {
        let operand_count = self.operands.len();
        let value = self.bind_expr(source)?;
        self.operands.truncate(operand_count);
        let ty = parameter_type(&value.ty);
        self.parameters.early_operands.push((std::ptr::from_ref(source), value));
        Ok(ty)
    }

    /// Returns whether `expr` is a parameter whose value is not NULL, but needs a cast to its date or time type.
    pub(super) fn is_cast_to_temporal(&self, expr: &Expr) -> bool {
        let ExprKind::Param(number) = expr.kind else { return false };
        match self.parameter_binding(number) {
            ParameterBinding::CastTo(ty) => ty.is_temporal(),
            binding => binding == ParameterBinding::TimeWithoutDate,
        }
    }

    pub(super) fn bind_parameter(&mut self, number: usize) -> TypedExpr {
        self.parameters.set_context(number, ParameterContext::Derived(ParameterType::Text));
        match (self.parameter_binding(number), self.parameters.contexts.get(number)) {
            (ParameterBinding::CastTo(ty), _) => {
                let bound = self.unconverted_parameter(number);
                let cast = bound.cast(&self.typed_parameter(number, ty).ty);
                TypedExpr {
                    node: TypedExprKind::CastParameter { cast: cast.sql(), bound: bound.sql() },
                    ..cast
                }
            }
            (ParameterBinding::NotANumber, _) => nan_substitute(),
            (ParameterBinding::TimeWithoutDate, _) => {
                let bound = self.typed_parameter(number, ParameterType::Time);
                let node =
                    TypedExprKind::TimeWithoutDate { datetime: bound.as_datetime(), time: bound.sql() };
                TypedExpr::from_node(node, ColumnType::DateTime(6))
            }
            (ParameterBinding::Retyped(ParameterType::Bytes), _) => {
                self.typed_parameter(number, ParameterType::Bytes).with_coercibility(Coercibility::Coercible)
            }
            (ParameterBinding::Retyped(ty) | ParameterBinding::OwnType(ty), _)
            | (_, Some(&ParameterContext::Derived(ty))) => self.typed_parameter(number, ty),
            (_, Some(ParameterContext::CountFrom(_))) => self.typed_parameter(number, ParameterType::Int),
            _ => self.unconverted_parameter(number),
        }
    }

    /// Makes the parameters among the branches of IF, CASE or COALESCE documents if the other branches are.
    pub(super) fn type_parameters_as_json(&self, branches: &mut [TypedExpr]) {
        let is_untyped = |branch: &TypedExpr| match branch.node {
            TypedExprKind::Parameter(number) => {
                self.parameter_binding(number) == ParameterBinding::AsPrepared
            }
            _ => false,
        };
        if branches
            .iter()
            .find(|branch| !is_untyped(branch))
            .is_some_and(|first| first.ty == ColumnType::Json)
        {
            branches
                .iter_mut()
                .filter(|branch| is_untyped(branch))
                .for_each(|branch| branch.ty = ColumnType::Json);
        }
    }

    /// Records that a parameter is assigned to a column of type `ty`.
    pub(crate) fn note_assigned_parameter(&mut self, number: usize, ty: &ColumnType) {
        let context = match ty {
            ColumnType::Bit(_) | ColumnType::Year => ParameterContext::BitOrYear(parameter_type(ty)),
            ColumnType::Json => return,
            _ => ParameterContext::Assigned(parameter_type(ty)),
        };
        self.parameters.set_context(number, context);
    }

    /// Binds a parameter that is assigned to a column of type `ty`.
    pub(crate) fn bind_assigned_parameter(&mut self, number: usize, ty: &ColumnType) -> TypedExpr {
        self.note_assigned_parameter(number, ty);
        if self.parameter_binding(number) != ParameterBinding::NotANumber {
            return self
                .temporal_parameter_for(number, ty)
                .unwrap_or_else(|| self.unconverted_parameter(number));
        }
        match type_class(ty) {
            TypeClass::Int | TypeClass::Decimal | TypeClass::Text | TypeClass::Blob => {
                TypedExpr::new(Sql::text("0"), ColumnType::BIGINT)
            }
            _ if self.ctx.session.variables.is_strict() => nan_substitute(),
            _ => TypedExpr::null(ColumnType::Null),
        }
    }

    /// Binds a date or time parameter with its own type if a column of type `ty` would misread its string form.
    pub(crate) fn temporal_parameter_for(&self, number: usize, ty: &ColumnType) -> Option<TypedExpr> {
        let ParameterBinding::Retyped(sent) = self.parameter_binding(number) else { return None };
        let value = self.typed_parameter(number, sent);
        let (from, to) = (type_class(&value.ty), type_class(ty));
        let changes_kind =
            to.is_number() || to.is_temporal() && (from == TypeClass::Time) != (to == TypeClass::Time);
        // Unlike in an expression, a bound time gets today's date.
        (from.is_temporal() && changes_kind).then(|| TypedExpr::new(value.sql(), value.ty))
    }

    /// Binds a parameter as a string, for a consumer that accepts a value of any type.
    pub(crate) fn unconverted_parameter(&self, number: usize) -> TypedExpr {
        self.typed_parameter(number, ParameterType::Text)
    }

    fn typed_parameter(&self, number: usize, ty: ParameterType) -> TypedExpr {
        let digits =
            if ty == ParameterType::Decimal { DecimalScale::Dynamic } else { DecimalScale::Declared };
        let ty = match ty {
            ParameterType::Int => ColumnType::BIGINT,
            ParameterType::Unsigned | ParameterType::Bit | ParameterType::Year => ColumnType::BIGINT_UNSIGNED,
            ParameterType::Decimal => decimal(65, 30),
            ParameterType::Double => ColumnType::DOUBLE,
            ParameterType::Date => ColumnType::Date,
            ParameterType::Time => ColumnType::Time(6),
            ParameterType::DateTime => ColumnType::DateTime(6),
            ParameterType::Text => varchar(16_383, self.input.collation),
            ParameterType::Bytes => ColumnType::VarBinary(65_535),
        };
        TypedExpr { digits, ..TypedExpr::from_node(TypedExprKind::Parameter(number), ty) }
    }
}

impl TypedExpr {
    /// If this is a string parameter, gives it the collation of a compared value that would otherwise conflict with it,
    /// such as the result of a stored function.
    pub(super) fn inherit_collation(&mut self, other: &Self) {
        if self.is_parameter()
            && other.coercibility == self.coercibility
            && let (ColumnType::VarChar { collation, .. }, Some(inherited)) =
                (&mut self.ty, other.collation())
        {
            *collation = inherited;
        }
    }

    /// Returns whether this is a TIME that is bound where a date is expected.
    pub(super) fn is_time_without_date(&self) -> bool {
        matches!(self.node, TypedExprKind::TimeWithoutDate { .. })
    }

    /// If this is a string that is bound where a date is expected, but is not exactly one, returns its SQL.
    fn inexact_date_parameter(&self) -> Option<&Sql> {
        match &self.node {
            TypedExprKind::CastParameter { bound, .. } if is_date(self) => Some(bound),
            _ => None,
        }
    }

    /// Converts an inexact date parameter for a search of `column`, in which MySQL is more tolerant than in a cast.
    pub(super) fn into_search_value(self, column: &Self) -> Self {
        match self.inexact_date_parameter() {
            Some(bound) if is_date(column) && column.is_table_column() => {
                Self::new(sql!("searched_datetime({})", bound), ColumnType::DateTime(6))
            }
            _ => self,
        }
    }

    /// If this is a parameter of a wider type than `other`, converts it for a comparison that leaves `other`
    /// unchanged, so that an index can be used.
    pub(super) fn parameter_compared_with(&self, other: &Self) -> Option<Sql> {
        use TypeClass::{Date, DateTime, Text, Time};
        let value = match self.inexact_date_parameter() {
            Some(bound) => sql!("to_datetime({},6)", bound),
            None if self.is_parameter() => self.sql(),
            None => return None,
        };
        Some(match (type_class(&self.ty), type_class(&other.ty)) {
            (Date | DateTime | Text, Date) => sql!("date_operand({},0)", value),
            (Date | DateTime | Text, DateTime) => sql!("datetime_operand({},{})", value, fsp(&other.ty)),
            (Time, Time) if other.is_table_column() => value,
            (TypeClass::Decimal, TypeClass::Int) if other.is_table_column() => {
                sql!("unsigned_operand({})", value)
            }
            _ => return None,
        })
    }
}
