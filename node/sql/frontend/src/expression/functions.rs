//! Binding of function calls.
//!
//! Most built-in functions are bound from a signature that is declared next to their implementation
//! (`functions::signature`). This module also defines the functions that need custom binding logic, because
//! their binding depends on more than the argument types.

mod control_flow;
pub(crate) mod json;
mod numbers;
mod strings;
mod temporal;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::OnceLock;

use node_sql_functions::{
    ArgType, MAX_DIRECT_ARGS, MaxLengthFn, MaxResultLength, Nullability, OperandInfo, Operands,
    ResultMetadata, ReturnType, Signature, UNLIMITED_ARGS, is_session_dependent, signatures,
};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::functions::{AggregateOrWindowKind, is_boolean_syntax, is_space_sensitive_function};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, GeometryKind, LobKind};

use super::binary_strings::{adopt_charset, unify_charsets};
use super::type_rules::{TypeClass, max_char_length, type_class, varchar};
use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::sql::{Sql, quote_text, sql};

/// A built-in function with custom binding logic.
struct SpecialCaseFunction {
    /// The function's name and its synonyms, separated by spaces.
    names: &'static str,
    /// The minimum and maximum number of arguments.
    arity: (usize, usize),
    translate: BindCallFn,
    result_properties: ResultMetadata,
}

type BindCallFn = fn(&mut Binder<'_>, &FunctionCall) -> SqlResult<TypedExpr>;

const fn special_case_function(
    names: &'static str,
    arguments: (usize, usize),
    translate: BindCallFn,
) -> SpecialCaseFunction {
    SpecialCaseFunction { names, arity: arguments, translate, result_properties: ResultMetadata::UNKNOWN }
}

impl SpecialCaseFunction {
    const fn length(mut self, length: MaxResultLength) -> Self {
        self.result_properties.length = length;
        self
    }
    const fn digits(self, digits: u32) -> Self {
        self.length(MaxResultLength::Digits(digits))
    }
    /// Gives an integer result the display length of the longest operand.
    const fn length_of_longest_operand(self) -> Self {
        self.length(MaxResultLength::IntegerFn(|operands| {
            operands.iter().map(|operand| operand.characters).max()
        }))
    }
    const fn length_of_first_operand(self) -> Self {
        self.length(MaxResultLength::IntegerFn(|operands| Some(operands.first()?.characters)))
    }
    const fn null_if_any_operand_null(mut self) -> Self {
        self.result_properties.nullable = Nullability::IfAnyArgNullable;
        self
    }
    const fn never_null(mut self) -> Self {
        self.result_properties.nullable = Nullability::Never;
        self
    }
}

/// Returns all built-in functions that have custom binding logic, indexed by name.
fn special_case_functions() -> &'static HashMap<&'static str, &'static SpecialCaseFunction> {
    static ALL: OnceLock<HashMap<&'static str, &'static SpecialCaseFunction>> = OnceLock::new();
    ALL.get_or_init(|| {
        let all = [
            control_flow::FUNCTIONS,
            json::FUNCTIONS,
            numbers::FUNCTIONS,
            strings::FUNCTIONS,
            temporal::FUNCTIONS,
            MISC_FUNCTIONS,
        ];
        all.into_iter()
            .flatten()
            .flat_map(|special_case_function| {
                special_case_function.names.split(' ').map(move |name| (name, special_case_function))
            })
            .collect()
    })
}

/// Returns whether a lower-case name is one of MySQL's built-in functions.
pub(crate) fn is_builtin(name: &str) -> bool {
    special_case_functions().contains_key(name)
        || signatures().contains_key(name)
        || AggregateOrWindowKind::by_name(name).is_some()
}

/// Returns whether an expression is a boolean rather than a number. This matters because CHECK constraints must be
/// boolean, and JSON distinguishes booleans from numbers.
pub(crate) fn is_boolean_expr(expr: &Expr) -> bool {
    let ExprKind::Function(call) = &expr.kind else { return is_boolean_syntax(expr) == Some(true) };
    let is_boolean = |signature: &Signature| matches!(signature.return_type, ReturnType::Boolean);
    call.database.is_none()
        && (matches!(&*call.name, "isnull" | "regexp_like" | "strcmp")
            || signatures().get(&*call.name).is_some_and(is_boolean))
}

/// Returns all built-in functions except aggregates, with their minimum and maximum number of arguments.
pub fn builtin_functions() -> impl Iterator<Item = (&'static str, (usize, usize))> {
    let special_case_function = special_case_functions()
        .iter()
        .map(|(name, special_case_function)| (*name, special_case_function.arity));
    let others = signatures().iter().filter(|(name, _)| !special_case_functions().contains_key(*name));
    special_case_function.chain(others.map(|(name, signature)| (*name, signature.arg_count)))
}

const MISC_FUNCTIONS: &[SpecialCaseFunction] = &[
    special_case_function("grouping", (1, UNLIMITED_ARGS), |binder, call| {
        binder.bind_grouping_function(call)
    }),
    special_case_function("name_const", (2, 2), |binder, call| match binder.bind_args(call)?.as_slice() {
        // NAME_CONST returns its second argument. The first only names the result column; see `source_text`.
        [name, value] if name.is_literal() && value.is_literal() && !type_class(&value.ty).is_temporal() => {
            Ok(value.clone())
        }
        _ => Err(SqlError::wrong_arguments("NAME_CONST")),
    }),
    special_case_function("version", (0, 0), |binder, call| {
        let length = binder.ctx.session.variables.get("version")?.text().len() as u32;
        let version = binder.bind_by_signature(call, Vec::new())?;
        Ok(TypedExpr { ty: varchar(length, Collation::system()), ..version })
    }),
];

/// MySQL functions that are not implemented. Unimplemented spatial functions are not listed, because they are
/// recognized by the prefixes `st_` and `mbr`.
const UNSUPPORTED_FUNCTIONS: &str =
    "distance json_storage_free master_pos_wait source_pos_wait validate_password_strength";

/// Aurora's functions that call other AWS services. They also fail with error 1235.
const AWS_SERVICE_FUNCTIONS: &[&str] = &[
    "aws_comprehend_detect_sentiment",
    "aws_comprehend_detect_sentiment_confidence",
    "lambda_async",
    "lambda_sync",
];

/// Returns the rules for the length and nullability of a function's result.
pub(crate) fn result_properties(name: &str) -> ResultMetadata {
    let known = signatures().get(name).map(|signature| signature.metadata);
    known
        .or_else(|| {
            special_case_functions()
                .get(name)
                .map(|special_case_function| special_case_function.result_properties)
        })
        .unwrap_or(ResultMetadata::UNKNOWN)
}

pub(crate) fn argument_count_error(name: &str) -> SqlError {
    let name = name.to_ascii_uppercase();
    SqlError::new(1582, format!("Incorrect parameter count in the call to native function '{name}'"))
}

/// Returns whether a function's result depends on the time or on the session.
pub(crate) fn is_volatile(name: &str, arguments: usize) -> bool {
    let is_niladic_form = |special_case_function: &SpecialCaseFunction| {
        special_case_function.arity.0 == 0
            && special_case_function
                .names
                .split(' ')
                .any(|special_case_function| special_case_function == name)
    };
    let reads_clock = || temporal::FUNCTIONS.iter().any(is_niladic_form);
    is_session_dependent(name) || reads_clock() && (name != "unix_timestamp" || arguments == 0)
}

/// Returns the maximum length of a string result, in characters.
pub(crate) fn max_result_chars(length: MaxLengthFn, operands: &[OperandInfo]) -> Option<u32> {
    length(&Operands(operands)).map(|length| u32::try_from(length).unwrap_or(u32::MAX))
}

fn is_number_or_temporal(value: &TypedExpr) -> bool {
    type_class(&value.ty).is_number() || type_class(&value.ty).is_temporal()
}

/// Returns the positions of the arguments from which a string result takes its collation.
fn collation_sources(signature: &Signature, count: usize) -> Range<usize> {
    match signature.return_type {
        _ if signature.any_binary => usize::from(signature.arg_types(0) == ArgType::Integer)..count,
        ReturnType::SameAsInput => 0..1,
        _ => 0..count,
    }
}

/// Builds a call of an internal SQL function. Arguments beyond SQLite's limit are packed into
/// `many_arguments` calls.
pub(crate) fn build_call_sql(name: impl Into<Sql>, args: impl IntoIterator<Item = Sql>) -> Sql {
    let (name, args): (Sql, Vec<Sql>) = (name.into(), args.into_iter().collect());
    if args.len() <= MAX_DIRECT_ARGS {
        return sql!("{}({})", name, Sql::join(args, ","));
    }
    let parts = args
        .chunks(MAX_DIRECT_ARGS)
        .map(|part| sql!("many_arguments({})", Sql::join(part.iter().cloned(), ",")));
    sql!("{}({})", name, Sql::join(parts, ","))
}

/// Moves the leading arguments into a nested call, to stay within SQLite's argument limit. Valid only for
/// associative functions.
fn nest_excess_arguments(call: &FunctionCall) -> FunctionCall {
    let (first, rest) = call.args.split_at(MAX_DIRECT_ARGS);
    let inner = FunctionCall { args: first.to_vec(), ..call.clone() };
    let (start, end) = (first[0].start, first[MAX_DIRECT_ARGS - 1].end);
    let inner = Expr { kind: ExprKind::Function(Box::new(inner)), start, end };
    FunctionCall { args: std::iter::once(inner).chain(rest.iter().cloned()).collect(), ..call.clone() }
}

/// Returns whether a built-in function reads an argument as an integer, where no signature says so.
pub(super) fn is_integer_argument(function: &str, position: usize) -> bool {
    matches!(
        (function, position),
        ("timestampadd" | "benchmark" | "last_insert_id", 0)
            | ("round" | "truncate" | "week" | "yearweek" | "sha2" | "bin_to_uuid" | "uuid_to_bin", 1)
            | ("locate", 2)
            | ("export_set", 0 | 4)
            | ("regexp_instr", 2..=4)
            | ("regexp_substr", 2 | 3)
            | ("regexp_replace", 3 | 4)
            | ("maketime", 0 | 1)
            | ("char", _)
    )
}

/// Converts an argument to the type that the function expects. `at` is its index in the call.
fn coerce_argument(arg_type: ArgType, value: &TypedExpr, call: &FunctionCall, at: usize) -> Sql {
    let is_text = matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Blob);
    match arg_type {
        ArgType::Text => value.as_string(),
        ArgType::Bytes => value.as_bytes(),
        ArgType::Integer if is_text && value.as_conditional().is_some() => value.as_bitwise_operand(),
        ArgType::Integer if value.numeric_value_differs_from_text() => value.as_number().sql(),
        ArgType::Integer if value.has_own_integer() || value.has_hidden_digits() => {
            value.as_bitwise_operand()
        }
        ArgType::Integer if is_text => {
            sql!("to_bits({})", value.sql())
        }
        ArgType::Integer if type_class(&value.ty) == TypeClass::Double => value.sql(),
        ArgType::Integer => value.as_string(),
        ArgType::Real if is_text || value.numeric_value_differs_from_text() => {
            value.as_fractional_number().sql()
        }
        ArgType::Real => value.unrounded().sql(),
        ArgType::Date if matches!(type_class(&value.ty), TypeClass::Decimal | TypeClass::Double) => {
            value.as_date()
        }
        ArgType::Date if value.has_temporal_value() => value.mark_date_source(value.as_datetime()),
        ArgType::Date => value.mark_date_source(value.as_string()),
        ArgType::Time => value.unrounded().as_time(),
        ArgType::Document => json::document_argument(&call.name, at, value),
        ArgType::JsonValue => as_json_argument(value, call.args.get(at)),
    }
}

/// Converts a value that is inserted into a JSON document. The value must be tagged with its type, because
/// SQLite cannot distinguish JSON or decimals from strings, or booleans from integers.
fn as_json_argument(value: &TypedExpr, written: Option<&Expr>) -> Sql {
    match type_class(&value.ty) {
        _ if value.ty == ColumnType::Json => sql!("as_json({})", value.as_document()),
        _ if matches!(value.ty, ColumnType::Geometry { .. }) => {
            sql!("as_json(my_st_asgeojson({}))", value.sql())
        }
        TypeClass::Int if written.is_some_and(is_boolean_expr) => sql!("json_truth({})", value.sql()),
        TypeClass::Double => sql!("CAST({} AS REAL)", value.sql()),
        TypeClass::Decimal => sql!("as_json({})", value.unrounded().sql()),
        TypeClass::Int if matches!(value.ty, ColumnType::Bit(_)) => {
            sql!("json_bytes({},{})", value.ty.protocol_type(), value.bit_as_bytes().sql())
        }
        TypeClass::Int if value.ty.can_exceed_i64() => sql!("as_json({})", value.sql()),
        TypeClass::Text | TypeClass::Time | TypeClass::DateTime => value.as_json_string(),
        TypeClass::Blob => {
            let number = if let ColumnType::VarBinary(_) = value.ty { 15 } else { value.ty.protocol_type() };
            sql!("json_bytes({},{})", number, value.sql())
        }
        _ => value.sql(),
    }
}

impl Binder<'_> {
    pub(crate) fn bind_call(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        if call.database.is_some() {
            return self.bind_stored_function(call);
        }
        if call.args.len() > MAX_DIRECT_ARGS && matches!(&*call.name, "coalesce" | "greatest" | "least") {
            return self.bind_call(&nest_excess_arguments(call));
        }
        if let Some(grouping) = AggregateOrWindowKind::by_name(&call.name) {
            return self.bind_aggregate(call, grouping);
        }
        if call.over.is_some() || call.distinct || call.star {
            return Err(SqlError::syntax(&call.name, 1));
        }
        let special_case_function = special_case_functions().get(&*call.name);
        let known = special_case_function.map(|special_case_function| special_case_function.arity);
        let known = known.or_else(|| signatures().get(&*call.name).map(|signature| signature.arg_count));
        let Some((min_args, max_args)) = known else { return self.bind_stored_function(call) };
        if call.args.len() < min_args || call.args.len() > max_args {
            return Err(argument_count_error(&call.name));
        }
        if let Some(special_case_function) = special_case_function {
            return (special_case_function.translate)(self, call);
        }
        let args = self.bind_args(call)?;
        let value = self.bind_by_signature(call, args)?;
        Ok(match self.view_definer().filter(|_| call.name == "current_user") {
            Some(definer) => value.with_sql(definer),
            None => value,
        })
    }

    /// Inside a view with SQL SECURITY DEFINER, returns the view's definer as a `user@host` literal.
    fn view_definer(&self) -> Option<Sql> {
        let definer = self.mode.definer.as_ref().filter(|_| self.mode.view_depth > 0)?;
        Some(Sql::from(quote_text(&definer.to_string())))
    }

    fn bind_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        let bind = |(position, arg)| {
            let value = self.bind_expr(arg)?;
            let is_plain_number = type_class(&value.ty).is_number()
                && !value.has_own_integer()
                && !value.has_hidden_digits()
                && !matches!(value.ty, ColumnType::Bit(_));
            let needs_integer = call.database.is_none() && is_integer_argument(&call.name, position);
            if !needs_integer || is_plain_number || value.is_null_literal() {
                return Ok(value);
            }
            let integer = TypedExpr::new(value.as_bitwise_operand(), ColumnType::BIGINT);
            Ok(TypedExpr { nullable: value.nullable, constant: value.constant, ..integer })
        };
        call.args.iter().enumerate().map(bind).collect()
    }

    /// Binds a function whose translation depends only on its signature and arguments.
    fn bind_by_signature(&mut self, call: &FunctionCall, mut args: Vec<TypedExpr>) -> SqlResult<TypedExpr> {
        let Some(signature) = signatures().get(&*call.name) else {
            return Err(SqlError::internal("a built-in function has no signature"));
        };
        let reads_string = matches!(signature.return_type, ReturnType::SameAsInput | ReturnType::DerivedText)
            || matches!(&*call.name, "char_length" | "character_length");
        for (at, arg) in args.iter_mut().enumerate() {
            let arg_type = signature.arg_types(at);
            if arg_type == ArgType::Bytes || reads_string && arg_type == ArgType::Text {
                *arg = arg.bit_as_bytes();
            }
        }
        let sources = collation_sources(signature, args.len());
        if signature.binary_follows_first_arg {
            adopt_charset(&mut args, 0, self.input.collation);
        } else if signature.any_binary {
            unify_charsets(&mut args[sources]);
        }
        let form = |(at, arg): (usize, &TypedExpr)| coerce_argument(signature.arg_types(at), arg, call, at);
        let sql = build_call_sql(format!("my_{}", call.name), args.iter().enumerate().map(form));
        Ok(self.typed_call_result(signature, sql, &args))
    }

    /// Builds the typed expression of a function call from its SQL and the result type that its signature
    /// declares.
    fn typed_call_result(&self, signature: &Signature, sql: Sql, args: &[TypedExpr]) -> TypedExpr {
        let sources = &args[collation_sources(signature, args.len())];
        let length = || match signature.metadata.length {
            _ if signature.max_chars.is_some() => signature.max_chars,
            MaxResultLength::TextFn(length) => {
                max_result_chars(length, &args.iter().map(TypedExpr::operand_properties).collect::<Vec<_>>())
            }
            _ => args
                .first()
                .filter(|_| matches!(signature.return_type, ReturnType::SameAsInput))
                .map(TypedExpr::max_chars),
        };
        let text = |collation| varchar(length().unwrap_or(u32::MAX / 4), collation);
        let result = match signature.return_type {
            ReturnType::Int | ReturnType::Boolean => TypedExpr::new(sql, ColumnType::BIGINT),
            ReturnType::Unsigned => TypedExpr::new(sql, ColumnType::BIGINT_UNSIGNED),
            ReturnType::Double => TypedExpr::new(sql, ColumnType::DOUBLE),
            ReturnType::Text => TypedExpr::new(sql, text(self.input.collation)),
            ReturnType::SameAsInput if sources.iter().any(TypedExpr::is_binary_string) => {
                TypedExpr::new(sql!("CAST({} AS BLOB)", sql), text(Collation::binary()))
                    .with_combined_coercibility(sources)
            }
            ReturnType::SameAsInput | ReturnType::DerivedText => {
                self.derive_string_result(sql, length().unwrap_or(u32::MAX / 4), sources)
            }
            ReturnType::Blob => TypedExpr::new(sql, ColumnType::Blob(LobKind::Long))
                .with_coercibility(Coercibility::Coercible),
            ReturnType::Date => TypedExpr::new(sql, ColumnType::Date),
            ReturnType::JsonDocument => TypedExpr::new(sql, ColumnType::Json),
            ReturnType::Geometry(kind) => TypedExpr::new(sql, ColumnType::Geometry { kind, srid: None }),
            ReturnType::Coordinate | ReturnType::Srid if args.len() > 1 => {
                TypedExpr::new(sql, ColumnType::Geometry { kind: GeometryKind::Any, srid: None })
            }
            ReturnType::Coordinate => TypedExpr::new(sql, ColumnType::DOUBLE),
            ReturnType::Srid => TypedExpr::new(sql, ColumnType::BIGINT),
            ReturnType::SystemText => {
                TypedExpr::new(sql, text(Collation::system())).with_coercibility(Coercibility::Sysconst)
            }
        };
        // Strings extracted from JSON have a case-sensitive collation.
        match signature.collation.and_then(Collation::by_name) {
            Some(collation) => TypedExpr {
                ty: varchar(max_char_length(&result.ty), collation),
                coercibility: Coercibility::Coercible,
                ..result
            },
            None => result,
        }
    }

    /// Returns a comma-separated list of arguments, converted for insertion into a JSON document.
    pub(crate) fn json_argument_list(&self, args: &[TypedExpr], written: &[Expr]) -> Sql {
        Sql::join(args.iter().zip(written).map(|(arg, written)| as_json_argument(arg, Some(written))), ",")
    }

    /// Binds GROUPING(), which has one bit for each argument that ROLLUP has set to NULL.
    fn bind_grouping_function(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let Some(rolled) = self.mode.rollup.take() else {
            return Err(SqlError::misused_aggregate());
        };
        let args =
            call.args.iter().map(|arg| self.bind_groupable_expr(arg)).collect::<SqlResult<Vec<_>>>()?;
        self.mode.rollup = Some(rolled);
        let bit = |(arg, value)| i64::from(self.is_rolled_up(arg, value));
        let bits = call.args.iter().zip(&args).map(bit).fold(0, |bits, bit| bits * 2 + bit);
        Ok(TypedExpr::new(Sql::from(bits), ColumnType::BIGINT).not_null())
    }

    fn bind_stored_function(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let database = call.database.clone().filter(|named| !named.is_empty());
        let known = |name: &str| {
            UNSUPPORTED_FUNCTIONS.split(' ').any(|missing| missing == name)
                || AWS_SERVICE_FUNCTIONS.contains(&name)
                || name.starts_with("st_")
                || name.starts_with("mbr")
        };
        let native = call.database.is_none() && known(&call.name);
        let unsupported = || SqlError::unsupported(format!("{}()", call.name.to_ascii_uppercase()));
        let database = self.resolve_database(database.as_deref());
        let database = database.map_err(|error| if native { unsupported() } else { error })?;
        let missing = || {
            let name = format!("{database}.{}", call.name);
            if call.database.as_ref().is_some_and(String::is_empty) && is_space_sensitive_function(&call.name)
            {
                let reason =
                    "Check the 'Function Name Parsing and Resolution' section in the Reference Manual";
                return SqlError::func_inexistent_name_collision(&name, reason);
            }
            SqlError::does_not_exist("FUNCTION", &name)
        };
        let found = self.ctx.catalog.routine(&database, &call.name, true)?;
        if found.is_none() && native {
            return Err(unsupported());
        }
        self.check_function_visible(&database, &call.name)?;
        let found = found.ok_or_else(missing)?;
        let (expected, got) = (found.routine.parameters.len(), call.args.len());
        if expected != got {
            let function = ["FUNCTION", &database, &found.routine.name];
            return Err(SqlError::wrong_argument_count(function, expected, got));
        }
        let mut list = vec![Sql::from(quote_text(&database)), Sql::from(quote_text(&call.name))];
        // A view's definer is the invoker of the functions that the view calls.
        list.push(self.view_definer().unwrap_or_else(|| Sql::text("NULL")));
        for (arg, parameter) in call.args.iter().zip(&found.routine.parameters) {
            self.expect_type(arg, super::parameters::parameter_type(&parameter.ty));
            let value = self.bind_expr(arg)?;
            let value = self.coerce_assigned(value, arg, &parameter.ty);
            let is_number = type_class(&parameter.ty).is_number()
                || value.is_column() && type_class(&value.ty).is_number();
            list.push(if is_number { value.sql() } else { value.as_string() });
        }
        self.output.calls_functions = true;
        self.output.accesses.record_function_call(&database, &call.name);
        let ty = found.routine.returns.clone().unwrap_or(ColumnType::Null);
        let list = Sql::join(list, ",");
        let is_deterministic = node_sql_parser::parse_characteristics(&found.routine.characteristics)?
            .deterministic
            == Some(true);
        self.volatility.deterministic_calls += usize::from(is_deterministic);
        let sql = match is_deterministic {
            // MySQL reuses the result of a DETERMINISTIC function only in conditions.
            true if matches!(self.scope().clause, "where clause" | "on clause" | "having clause") => {
                sql!("call_deterministic_function({})", list)
            }
            true => sql!("call_function({})", list),
            false => self.call_for_each_row(sql!("call_function({})", list)),
        };
        let mut result = TypedExpr::new(sql, ty.clone()).with_coercibility(Coercibility::Coercible);
        (result.length, result.stored_type) = (Some(max_char_length(&ty)), Some(ty));
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use node_sql_parser::functions::is_reserved_function_name;
    use node_sql_types::keywords::RESERVED;

    use super::is_builtin;

    #[test]
    fn parser_knows_every_builtin_function_with_a_reserved_name() {
        let differs =
            |word: &&&str| is_reserved_function_name(word) != is_builtin(&word.to_ascii_lowercase());
        assert_eq!(RESERVED.iter().filter(differs).collect::<Vec<_>>(), Vec::<&&str>::new());
    }
}
