//! Binding of CASE and of the functions that return one of their arguments, such as IF, COALESCE and
//! GREATEST.

use std::sync::Arc;

use node_sql_catalog::parameters::ParameterType;
use node_sql_functions::MaxResultLength;
use node_sql_parser::ast::{BinaryOp, Expr, FunctionCall};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::parse_datetime_prefix;
use node_sql_types::types::{ColumnType, IntKind, LobKind};

use super::temporal::string_fraction_digits;
use super::{CustomFunction, custom};
use crate::binder::Binder;
use crate::expression::compare::{invalid_date_as_zero, is_date};
use crate::expression::conditional::{BranchSelector, ConditionalExpr, has_cast_parameter};
use crate::expression::json_values::booleans_as_json;
use crate::expression::type_rules::{
    TypeClass, fsp, max_char_length, precision_and_scale, returned_argument_type, type_class, varchar,
};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    custom("any_value(any) any?, never too long, keeps small integers", |binder, call| {
        binder.bind_any_value(&call.args[0])
    })
    .length_of_longest_operand(),
    custom("coalesce(any:result, …) any?, selects, never too long, associative", |binder, call| {
        binder.bind_coalesce(call)
    })
    .length_of_longest_operand(),
    custom("elt", |binder, call| binder.bind_elt(call)),
    custom(
        "greatest(any:result, any:result[, any:follower, …]) any, selects, never too long, associative",
        |binder, call| binder.bind_greatest_or_least(call, "max"),
    )
    .length_of_longest_operand(),
    custom("if(any, any:result, any:result) any?, selects, never too long, keeps date", |binder, call| {
        match call.args.as_slice() {
            [test, yes, no] => binder.bind_case(None, [(test, yes)], Some(no), false),
            _ => Err(super::argument_count_error("if")),
        }
    })
    .length(MaxResultLength::IntegerFn(|operands| {
        operands.get(1..)?.iter().map(|operand| operand.characters).max()
    })),
    custom(
        "ifnull(any:result, any:result) any?, selects, never too long, keeps small integers, keeps bigint",
        |binder, call| binder.bind_coalesce(call),
    ),
    custom(
        "least(any:result, any:result[, any:follower, …]) any, selects, never too long, associative",
        |binder, call| binder.bind_greatest_or_least(call, "min"),
    )
    .length_of_longest_operand(),
    custom("nullif(any:result, any:result) any?, selects", |binder, call| binder.bind_null_if(call))
        .length_of_first_operand(),
];

const INT_UNSIGNED: ColumnType = ColumnType::Int { kind: IntKind::Int, unsigned: true, width: None };

/// Maps BIT to BIGINT UNSIGNED, which is the result type when a function such as GREATEST returns one of
/// several BIT values.
fn bit_to_unsigned(ty: ColumnType) -> ColumnType {
    if let ColumnType::Bit(_) = ty { ColumnType::BIGINT_UNSIGNED } else { ty }
}

/// Returns whether a parameter of type TIME is combined with a date. Read as a time, it does not get today's date.
fn mixes_bound_time(args: &[TypedExpr]) -> bool {
    args.iter().any(is_date)
        && args.iter().any(|arg| arg.is_parameter() && type_class(&arg.ty) == TypeClass::Time)
}

/// Returns whether MySQL's common type of the operands is VARCHAR or VARBINARY, provided that it is a string.
fn merges_to_varchar(operands: &[TypedExpr]) -> bool {
    let has = |test: fn(&ColumnType) -> bool| operands.iter().any(|operand| test(&operand.ty));
    !has(ColumnType::is_lob)
        && (has(|ty| matches!(ty, ColumnType::VarChar { .. } | ColumnType::VarBinary(_)))
            || !has(|ty| matches!(ty, ColumnType::Char { .. } | ColumnType::Binary(_))))
}

/// Returns whether one of the operands of a decimal result has another scale, which it keeps until it is displayed.
fn has_varying_scale(operands: &[TypedExpr], ty: &ColumnType) -> bool {
    let differs = |operand: &TypedExpr| {
        operand.has_extended_scale()
            || operand.ty != ColumnType::Null
                && precision_and_scale(&operand.ty).1 != precision_and_scale(ty).1
    };
    type_class(ty) == TypeClass::Decimal && operands.iter().any(differs)
}

/// Builds the result of an expression that returns one of its operands.
fn selected_from(operands: &[TypedExpr], node: TypedExprKind, ty: ColumnType) -> TypedExpr {
    let result = TypedExpr::from_node(node, ty).with_combined_coercibility(operands);
    if has_varying_scale(operands, &result.ty) { result.with_extended_scale() } else { result }
}

impl Binder<'_> {
    /// Returns the operands' common type, and their SQL converted to it so that SQLite's built-in functions
    /// compare them correctly.
    pub(crate) fn coerce_to_common_type(&self, operands: &[TypedExpr]) -> (ColumnType, Vec<Sql>) {
        let ty = self.unify_types(operands);
        let real = type_class(&ty) == TypeClass::Double;
        let form =
            |value: &TypedExpr| if real { value.unrounded().coerce_to(&ty) } else { value.coerce_to(&ty) };
        let forms = operands.iter().map(form).collect();
        (ty, forms)
    }

    /// Coerces the operands to their common type, without rounding decimals to their display scale.
    fn coerce_to_common_type_unrounded(&self, operands: &[TypedExpr]) -> (ColumnType, Vec<Sql>) {
        let (ty, mut forms) = self.coerce_to_common_type(operands);
        if has_varying_scale(operands, &ty) {
            // A decimal is text in SQLite, which sorts every integer before every text.
            let form = |value: &TypedExpr| match type_class(&value.ty) {
                TypeClass::Int => sql!("CAST({} AS TEXT)", value.sql()),
                _ => value.unrounded().sql(),
            };
            forms = operands.iter().map(form).collect();
        }
        (ty, forms)
    }

    /// Binds CASE or IF. A stored program's CASE statement compares JSON values like `=`, and not as text.
    pub(crate) fn bind_case<'e>(
        &mut self,
        operand: Option<&Expr>,
        whens: impl IntoIterator<Item = (&'e Expr, &'e Expr)>,
        otherwise: Option<&Expr>,
        is_statement: bool,
    ) -> SqlResult<TypedExpr> {
        let whens = Vec::from_iter(whens);
        let mut compared: Vec<TypedExpr> =
            operand.map(|operand| self.bind_expr(operand)).transpose()?.into_iter().collect();

        let (mut tests, mut values) = (Vec::new(), Vec::new());
        for (when, then) in &whens {
            match operand {
                Some(_) => compared.push(self.bind_expr(when)?),
                None => tests.push(self.bind_branch_condition(when)?),
            }
            values.push(self.bind_expr(then)?);
        }
        if !compared.is_empty() {
            match is_statement {
                true => booleans_as_json(
                    &mut compared,
                    operand.into_iter().chain(whens.iter().map(|(when, _)| *when)),
                ),
                false => compared = compared.iter().map(TypedExpr::json_as_text).collect(),
            }
            tests = self.simple_case_conditions(compared)?;
        }
        if let Some(otherwise) = otherwise {
            values.push(self.bind_expr(otherwise)?);
        }
        self.type_parameters_as_json(&mut values);
        let nullable = otherwise.is_none() || values.iter().any(|value| value.nullable);
        let (ty, forms) = self.coerce_to_common_type_unrounded(&values);
        if type_class(&ty) == TypeClass::Text {
            self.require_common_collation(&values, "case", false)?;
        }
        let selector = BranchSelector::Case { tests, otherwise: otherwise.is_some() };
        let choice = ConditionalExpr::new(selector, values.clone(), &ty, forms);
        let mut result = selected_from(&values, TypedExprKind::Conditional(Arc::new(choice)), ty);
        result.nullable = nullable;
        if let ColumnType::Bit(_) = result.ty {
            result.stored_type = Some(INT_UNSIGNED);
        }
        Ok(result)
    }

    /// Builds the conditions of `CASE x WHEN a … WHEN b …` from the list `[x, a, b, …]`.
    fn simple_case_conditions(&mut self, mut compared: Vec<TypedExpr>) -> SqlResult<Vec<Sql>> {
        let is_text = |value: &TypedExpr| type_class(&value.ty) == TypeClass::Text;

        self.unify_operand_collations(&mut compared, "case")?;
        let mut tests = Vec::new();
        for when in compared.iter().skip(1) {
            let operand = &compared[0];
            // If the operand is a string, a date in WHEN is compared as a string. `CASE '2024-1-31' WHEN d` does not
            // match, although `'2024-1-31' = d` is true.
            let when = match is_text(operand) && type_class(&when.ty).is_temporal() {
                true => self.as_connection_string(when),
                false if is_text(when) && type_class(&operand.ty) == TypeClass::Time => {
                    TypedExpr::new(sql!("listed_time({})", when.as_time()), ColumnType::Time(6))
                }
                false => invalid_date_as_zero(when, operand, self.zero_dates()),
            };
            tests.push(self.compare_without_collation_check(BinaryOp::Equal, operand, &when)?.sql());
        }
        Ok(tests)
    }

    /// Converts a number or date to a string in the connection's collation.
    pub(crate) fn as_connection_string(&self, value: &TypedExpr) -> TypedExpr {
        TypedExpr::new(value.as_string(), varchar(max_char_length(&value.ty), self.input.collation))
            .with_coercibility(Coercibility::Numeric)
    }

    /// Binds ANY_VALUE, which only exempts its operand from ONLY_FULL_GROUP_BY.
    fn bind_any_value(&mut self, operand: &Expr) -> SqlResult<TypedExpr> {
        let use_counts: Vec<usize> = self.scopes.iter().map(|scope| scope.column_uses.len()).collect();
        let value = self.bind_expr(operand)?;
        for (scope, count) in self.scopes.iter_mut().zip(use_counts) {
            scope.column_uses.iter_mut().skip(count).for_each(|column_use| column_use.is_any_value = true);
        }
        Ok(match value.ty {
            ColumnType::Bit(_) => TypedExpr::new(value.sql(), ColumnType::BIGINT_UNSIGNED),
            ColumnType::Enum { .. } | ColumnType::Set { .. } => {
                TypedExpr::new(value.as_string(), returned_argument_type(&value.ty))
                    .with_coercibility(value.coercibility)
            }
            _ => value,
        })
    }

    fn bind_null_if(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        // NULLIF returns a date or time as a string, in the form in which the client has sent it.
        self.keep_sent_types(call.args.first(), &[ParameterType::DateTime, ParameterType::Time]);
        let args = self.bind_args(call)?;
        if args.iter().all(|arg| matches!(type_class(&arg.ty), TypeClass::Text | TypeClass::Null)) {
            self.require_common_collation(&args, &call.name, true)?;
        }
        // Unlike a comparison, NULLIF reads a conditional string as it is displayed.
        let displayed = |arg: &TypedExpr| match &arg.node {
            TypedExprKind::Conditional(_)
                if type_class(&arg.ty) == TypeClass::Text && args.iter().any(is_date) =>
            {
                arg.clone().with_sql(arg.sql())
            }
            _ => arg.clone(),
        };
        let mut compared = [displayed(&args[0]), displayed(&args[1])];
        booleans_as_json(&mut compared, &call.args);
        let [one, other] = compared;
        let (one, other) = self.fold_date_operands(one, other);
        let test = self.compare_without_collation_check(BinaryOp::Equal, &one, &other)?.sql();
        let value = &args[0];
        let is_temporal = type_class(&value.ty).is_temporal();
        let ty = match &value.ty {
            // NULLIF returns a temporal value as a string.
            ty if is_temporal => varchar(
                max_char_length(ty),
                Collation::by_name("latin1_swedish_ci").unwrap_or(self.input.collation),
            ),
            ColumnType::Year => INT_UNSIGNED,
            ty => returned_argument_type(ty),
        };
        let choice = ConditionalExpr::new(
            BranchSelector::NullIf(test),
            vec![value.clone()],
            &ty,
            [value.uncast_string().filter(|_| is_temporal).unwrap_or_else(|| value.unrounded().sql())],
        );
        let result = TypedExpr::from_node(TypedExprKind::Conditional(Arc::new(choice)), ty);
        if is_temporal {
            return Ok(result.with_coercibility(Coercibility::Numeric));
        }
        let stored_type = match &result.ty {
            ColumnType::Text { collation, .. } => {
                Some(ColumnType::Text { kind: LobKind::Long, collation: *collation })
            }
            ColumnType::Blob(_) => Some(ColumnType::Blob(LobKind::Long)),
            ColumnType::Bit(_) => Some(INT_UNSIGNED),
            _ => None,
        };
        Ok(TypedExpr { stored_type, ..result }
            .with_scale_of(&args[..1])
            .with_combined_coercibility(&args[..1]))
    }

    /// Binds COALESCE or IFNULL.
    fn bind_coalesce(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let mut args = self.bind_args(call)?;
        self.type_parameters_as_json(&mut args);
        let (ty, mut forms) = self.coerce_to_common_type_unrounded(&args);
        let ty = bit_to_unsigned(ty);
        if type_class(&ty) == TypeClass::Text {
            self.require_common_collation(&args, &call.name, false)?;
        }

        let node = match forms.len() {
            count @ 2..
                if type_class(&ty).is_temporal()
                    && (has_cast_parameter(&args) || mixes_bound_time(&args)) =>
            {
                let tests = forms[..count - 1].iter().map(|form| sql!("({} IS NOT NULL)", form)).collect();
                let selector = BranchSelector::Case { tests, otherwise: true };
                TypedExprKind::Conditional(Arc::new(ConditionalExpr::new(selector, args.clone(), &ty, forms)))
            }
            1 => TypedExprKind::Computed(forms.remove(0)),
            _ if ty == ColumnType::Json => TypedExprKind::SelectedJson {
                text: sql!("coalesce({})", Sql::join(forms, ",")),
                document: sql!("coalesce({})", Sql::join(args.iter().map(TypedExpr::as_document), ",")),
            },
            _ if type_class(&ty) == TypeClass::DateTime
                && args.iter().any(|arg| {
                    arg.ty == ColumnType::Date || matches!(arg.node, TypedExprKind::WidenedDate { .. })
                }) =>
            {
                let own = args.iter().zip(&forms).map(|(arg, form)| match &arg.node {
                    TypedExprKind::WidenedDate { original, .. } => original.clone(),
                    _ if is_date(arg) => arg.sql(),
                    _ => form.clone(),
                });
                let original = sql!("coalesce({})", Sql::join(own, ","));
                TypedExprKind::WidenedDate { value: sql!("coalesce({})", Sql::join(forms, ",")), original }
            }
            _ => TypedExprKind::SelectedOperand(sql!("coalesce({})", Sql::join(forms, ","))),
        };
        let mut result = selected_from(&args, node, ty);
        result.nullable = args.iter().all(|arg| arg.nullable);
        Ok(result)
    }

    fn bind_elt(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let elements = args[1..].to_vec();
        let result = self.bind_by_signature(call, args.clone())?;
        let has_numbers = elements.iter().any(TypedExpr::numeric_value_differs_from_text);
        let position = args[0].as_bitwise_operand();
        let form = |element: &TypedExpr| match type_class(&result.ty) == TypeClass::Blob
            || element.is_binary_string()
        {
            true => element.coerce_to(&result.ty),
            false => sql!("my_text({})", element.bit_as_bytes().as_string()),
        };
        let forms: Vec<Sql> = elements.iter().map(form).collect();
        let choice = ConditionalExpr::new(BranchSelector::Elt(position), elements, &result.ty, forms);
        if !has_numbers {
            return Ok(result.with_sql(choice.sql().clone()));
        }
        Ok(TypedExpr { node: TypedExprKind::Conditional(Arc::new(choice)), ..result })
    }

    /// Binds GREATEST or LEAST. `sql_function` is SQLite's `max` or `min`.
    fn bind_greatest_or_least(
        &mut self,
        call: &FunctionCall,
        sql_function: &'static str,
    ) -> SqlResult<TypedExpr> {
        let args: Vec<_> = self.bind_args(call)?.iter().map(TypedExpr::json_as_text).collect();
        if let Some(date) = self.greatest_or_least_date(sql_function, &args) {
            return Ok(date);
        }
        let (ty, forms) = self.coerce_to_common_type_unrounded(&args);
        let ty = bit_to_unsigned(ty);
        let collation = match type_class(&ty) {
            TypeClass::Text => ty.collation().unwrap_or(self.input.collation).sqlite_name(),
            _ => ty.sqlite_collation(),
        };
        let sql = self.evaluate_in_order(forms, |mut forms| {
            // Among equal values, SQLite's `min` returns the last and its `max` the first, so reverse the
            // arguments.
            forms.reverse();
            if collation != "BINARY" || forms.iter().any(Sql::has_collate) {
                forms[0] = forms[0].collate(collation);
            }
            sql!("{}({})", sql_function, Sql::join(forms, ","))
        });
        // If a TIME or YEAR is among the arguments of a VARCHAR result, they are compared again where a number is
        // needed. For the TIME `00:20:24`, `GREATEST(t, '9')` is `'9'`, but `GREATEST(t, '9') + 0` is 2024.
        let node = if matches!(type_class(&ty), TypeClass::Text | TypeClass::Blob)
            && merges_to_varchar(&args)
            && args.iter().any(|arg| matches!(arg.ty, ColumnType::Time(_) | ColumnType::Year))
        {
            let number = sql!("{}({})", sql_function, Sql::join(args.iter().map(TypedExpr::as_real), ","));
            let integers = Sql::join(args.iter().map(TypedExpr::as_bitwise_operand), ",");
            let number = TypedExpr::new(number, ColumnType::DOUBLE)
                .with_integer(|_| sql!("{}({})", sql_function, integers));
            TypedExprKind::StringWithNumber(sql, Box::new(number))
        } else if args.iter().any(TypedExpr::is_time_without_date) || mixes_bound_time(&args) {
            // A TIME parameter gets the zero date. If the result is read as a time, as in `HOUR(GREATEST(?, d))`, the
            // times of day are therefore compared only if no argument has a real date.
            let has_date = |arg: &TypedExpr| sql!("{} >= '0000-00-01'", arg.sql());
            let has_date = Sql::join(args.iter().filter(|arg| is_date(arg)).map(has_date), " OR ");
            let times = args.iter().map(|arg| sql!("to_time({},6)", arg.as_time()).collate("time"));
            let time = sql!("iif({},{},{}({}))", has_date, &sql, sql_function, Sql::join(times, ","));
            match type_class(&ty) {
                TypeClass::Date | TypeClass::DateTime => {
                    TypedExprKind::TimeWithoutDate { datetime: sql, time }
                }
                _ => TypedExprKind::TemporalString { text: sql.clone(), date: sql, time, folded: None },
            }
        } else {
            TypedExprKind::SelectedOperand(sql)
        };
        Ok(selected_from(&args, node, ty))
    }

    /// Binds GREATEST or LEAST of dates mixed with other types, which are read as dates where possible and as
    /// strings otherwise.
    fn greatest_or_least_date(&self, sql_function: &'static str, args: &[TypedExpr]) -> Option<TypedExpr> {
        let fits = |arg: &TypedExpr| !arg.is_null_literal() && type_class(&arg.ty) != TypeClass::Time;
        if !args.iter().any(is_date) || args.iter().all(is_date) || !args.iter().all(fits) {
            return None;
        }
        let args: Vec<TypedExpr> = args.iter().map(|arg| self.fold_string_constant(arg)).collect();
        let digits = |arg: &TypedExpr| match (type_class(&arg.ty), arg.string_literal()) {
            (TypeClass::Text, Some(text)) if parse_datetime_prefix(text).is_some() => {
                string_fraction_digits(arg)
            }
            (TypeClass::Int, _) => 0,
            (TypeClass::Decimal, _) => precision_and_scale(&arg.ty).1.min(6),
            (class, _) if class.is_temporal() => fsp(&arg.ty),
            _ => 6,
        };
        let has_time = args.iter().any(|arg| type_class(&arg.ty) == TypeClass::DateTime);
        let digits = args.iter().map(digits).max().filter(|_| has_time);
        let digits = digits.map_or_else(Sql::null, Sql::from);
        let binary =
            |arg: &TypedExpr| type_class(&arg.ty) == TypeClass::Blob || matches!(arg.ty, ColumnType::Bit(_));
        let binary = args.iter().any(binary);
        let collation = if binary { "BINARY" } else { self.common_collation(&args).sqlite_name() };
        let length = args.iter().map(TypedExpr::max_chars).max().unwrap_or(0);
        let text = varchar(length, self.input.collation);
        let list = Sql::join(args.iter().map(|arg| arg.coerce_to(&text)), ",");
        let operands = sql!("('{}',{},{},{})", sql_function, digits, quote_text(collation), list);
        let date = sql!("extreme_date{}", &operands);
        let number = TypedExpr::new(sql!("extreme_date_number{}", operands), ColumnType::DOUBLE);
        let result = self.derive_string_result(date.clone(), length, &args);
        let node = match merges_to_varchar(&args) {
            true => TypedExprKind::StringWithNumber(date, Box::new(number)),
            false => TypedExprKind::SelectedOperand(date),
        };
        Some(TypedExpr { node, ..result })
    }
}
