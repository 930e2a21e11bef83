//! Binding of function calls.
//!
//! Most built-in functions are bound from the [`Signature`] that is declared next to their implementation. The
//! `FUNCTIONS` tables of the submodules declare those whose binding depends on more than that.

mod control_flow;
pub(crate) mod json;
mod numbers;
mod registry;
mod strings;
mod temporal;

use std::ops::Range;

use node_error_codes::ER_WRONG_PARAMCOUNT_TO_NATIVE_FCT;
use node_sql_functions::{
    ArgType, MAX_DIRECT_ARGS, MaxLengthFn, MaxResultLength, OperandInfo, Operands, ParameterRule, Property,
    ReturnType, Signature,
};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::functions::{AggregateOrWindowKind, is_space_sensitive_function};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, GeometryKind, LobKind};

use super::binary_strings::{adopt_charset, unify_charsets};
use super::type_rules::{TypeClass, max_char_length, type_class, varchar};
use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::clause::Clause;
use crate::sql::{Sql, quote_text, sql};

pub use registry::{CallSignature, builtin_functions, builtin_signature};
pub(crate) use registry::{CustomFunction, custom, is_boolean_expr};

const MISC_FUNCTIONS: &[CustomFunction] = &[
    custom("current_user", |binder, call| {
        let user = binder.bind_plain_call(call)?;
        Ok(match binder.view_definer() {
            Some(definer) => user.with_sql(definer),
            None => user,
        })
    }),
    custom("grouping(any, …) int!", |binder, call| binder.bind_grouping_function(call)),
    custom("name_const(any, any) any?", |binder, call| match binder.bind_args(call)?.as_slice() {
        // NAME_CONST returns its second argument. The first only names the result column; see `source_text`.
        [name, value] if name.is_literal() && value.is_literal() && !type_class(&value.ty).is_temporal() => {
            Ok(value.clone())
        }
        _ => Err(SqlError::wrong_arguments("NAME_CONST")),
    }),
    custom("version", |binder, call| {
        let length = binder.ctx.session.variables.get("version")?.text().len() as u32;
        Ok(TypedExpr { ty: varchar(length, Collation::system()), ..binder.bind_plain_call(call)? })
    }),
];

/// MySQL functions that are not implemented. Unimplemented spatial functions are not listed, because they are
/// recognized by the prefixes `st_` and `mbr`.
const UNSUPPORTED_FUNCTIONS: &str = "distance json_storage_free validate_password_strength";

/// Aurora's functions that call other AWS services. They also fail with error 1235.
const AWS_SERVICE_FUNCTIONS: &[&str] = &[
    "aws_comprehend_detect_sentiment",
    "aws_comprehend_detect_sentiment_confidence",
    "lambda_async",
    "lambda_sync",
];

pub(crate) fn argument_count_error(name: &str) -> SqlError {
    let name = name.to_ascii_uppercase();
    SqlError::new(
        ER_WRONG_PARAMCOUNT_TO_NATIVE_FCT,
        format!("Incorrect parameter count in the call to native function '{name}'"),
    )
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
        _ if signature.has(Property::BinaryIfAnyIs) => {
            usize::from(signature.argument(0).ty == ArgType::Integer)..count
        }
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

/// Converts an argument that is read as an integer to a number. The function itself rounds a plain number.
fn integer_argument(value: TypedExpr) -> TypedExpr {
    let is_bits = value.is_bytes_literal() || matches!(value.ty, ColumnType::Bit(_));
    let is_plain_number = type_class(&value.ty).is_number()
        && !is_bits
        && !value.has_own_integer()
        && !value.has_hidden_digits();
    if is_plain_number || value.is_null_literal() {
        return value;
    }
    let integer = match is_bits.then(|| value.as_number()).filter(|number| number.ty.can_exceed_i64()) {
        Some(unsigned) => TypedExpr::new(unsigned.sql(), ColumnType::BIGINT_UNSIGNED),
        None => TypedExpr::new(value.as_bitwise_operand(), ColumnType::BIGINT),
    };
    TypedExpr { nullable: value.nullable, constant: value.constant, ..integer }
}

/// Converts an argument to the type that the function expects. `at` is its index in the call.
fn coerce_argument(arg_type: ArgType, value: &TypedExpr, call: &FunctionCall, at: usize) -> Sql {
    let is_text = matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Blob);
    match arg_type {
        ArgType::Text => value.as_string(),
        ArgType::Bytes => value.as_bytes(),
        // `bind_args` has already made it a number.
        ArgType::Integer if type_class(&value.ty) == TypeClass::Double => value.sql(),
        ArgType::Integer => value.as_string(),
        ArgType::Real if is_text || value.numeric_value_differs_from_text() => {
            value.as_fractional_number().sql()
        }
        ArgType::Any | ArgType::Real => value.unrounded().sql(),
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
        let is_scalar = AggregateOrWindowKind::by_name(&call.name).is_none();
        if is_scalar && (call.over.is_some() || call.distinct || call.star) {
            return Err(SqlError::syntax(&call.name, 1));
        }
        let Some(function) = registry::builtins().get(&*call.name) else {
            return self.bind_stored_function(call);
        };
        let (min_args, max_args) = function.signature.arg_count;
        // The parser has counted the arguments of an aggregate or window function.
        if is_scalar && !(min_args..=max_args).contains(&call.args.len()) {
            return Err(argument_count_error(&call.name));
        }
        if call.args.len() > MAX_DIRECT_ARGS && function.signature.has(Property::Associative) {
            return self.bind_call(&nest_excess_arguments(call));
        }
        (function.bind)(self, call)
    }

    /// Binds a call for which the signature says everything.
    fn bind_plain_call(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        self.bind_by_signature(call, args)
    }

    /// Inside a view with SQL SECURITY DEFINER, returns the view's definer as a `user@host` literal.
    fn view_definer(&self) -> Option<Sql> {
        let definer = self.mode().definer.as_ref().filter(|_| self.mode().view_depth > 0)?;
        Some(Sql::from(quote_text(&definer.to_string())))
    }

    /// Binds the arguments of a built-in function. Those that its signature declares as integers become numbers.
    fn bind_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        let signature = call.signature();
        let bind = |(position, arg)| {
            let value = self.bind_expr(arg)?;
            let is_integer = signature.is_some_and(|it| it.argument(position).ty == ArgType::Integer);
            Ok(if is_integer { integer_argument(value) } else { value })
        };
        call.args.iter().enumerate().map(bind).collect()
    }

    /// Binds a function whose translation depends only on its signature and arguments.
    fn bind_by_signature(&mut self, call: &FunctionCall, mut args: Vec<TypedExpr>) -> SqlResult<TypedExpr> {
        let Some(signature) = call.signature() else {
            return Err(SqlError::internal("a built-in function has no signature"));
        };
        let reads_string = matches!(signature.return_type, ReturnType::SameAsInput | ReturnType::DerivedText);
        for (at, arg) in args.iter_mut().enumerate() {
            let declared = signature.argument(at);
            if declared.ty == ArgType::Bytes
                || declared.rule == Some(ParameterRule::Counted)
                || reads_string && declared.ty == ArgType::Text
            {
                *arg = arg.bit_as_bytes();
            }
        }
        let sources = collation_sources(signature, args.len());
        if signature.has(Property::BinaryIfFirstIs) {
            adopt_charset(&mut args, 0, self.input.collation);
        } else if signature.has(Property::BinaryIfAnyIs) {
            unify_charsets(&mut args[sources]);
        }
        let form = |(at, arg): (usize, &TypedExpr)| coerce_argument(signature.argument(at).ty, arg, call, at);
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
            ReturnType::Any => {
                TypedExpr::new(sql, args.first().map_or(ColumnType::Null, |arg| arg.ty.clone()))
            }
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
            ReturnType::DateTime => TypedExpr::new(sql, ColumnType::DateTime(0)),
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
        if self.mode().rollup.is_none() {
            return Err(SqlError::misused_aggregate());
        }
        let args = self.with_mode(self.mode().without_rollup(), |binder| {
            call.args.iter().map(|arg| binder.bind_groupable_expr(arg)).collect::<SqlResult<Vec<_>>>()
        })?;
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
            true if matches!(self.scope().clause, Clause::Where | Clause::On | Clause::Having) => {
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
