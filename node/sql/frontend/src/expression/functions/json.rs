//! JSON functions that need custom binding.

use node_sql_functions::{ArgType, UNLIMITED_ARGS};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::collation_by_name;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind};

use super::{
    SpecialCaseFunction, argument_count_error, build_call_sql, coerce_argument, is_number_or_temporal,
    special_case_function,
};
use crate::binder::Binder;
use crate::expression::coerce::integer_literal;
use crate::expression::type_rules::{is_enum_or_set, varchar};
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[SpecialCaseFunction] = &[
    special_case_function("json_quote", (1, 1), |binder, call| {
        let args = binder.bind_args(call)?;
        if is_number_or_temporal(&args[0]) || args[0].ty == ColumnType::Json {
            return Err(SqlError::incorrect_type());
        }
        binder.bind_by_signature(call, args)
    }),
    special_case_function("json_valid", (1, 1), |binder, call| {
        let args = binder.bind_args(call)?;
        if is_number_or_temporal(&args[0]) {
            return Ok(integer_literal(0));
        }
        binder.bind_by_signature(call, args)
    }),
    special_case_function("json_object", (0, UNLIMITED_ARGS), |binder, call| {
        let args = with_text_keys(binder.bind_args(call)?);
        binder.bind_by_signature(call, args)
    }),
    special_case_function("json_search", (3, UNLIMITED_ARGS), |binder, call| binder.bind_json_search(call)),
    special_case_function("json_value", (1, 2), |binder, call| binder.bind_json_value(call, None)),
];

/// Checks the type of a function's first argument.
pub(super) fn require_document(call: &FunctionCall, value: &TypedExpr) -> SqlResult<()> {
    if is_number_or_temporal(value) || is_enum_or_set(&value.ty) {
        return Err(SqlError::invalid_type_for_json(&call.name, "a JSON string or JSON type is required"));
    }
    Ok(())
}

/// Converts every second argument to a string, because an object's keys are not formatted as JSON values.
pub(crate) fn with_text_keys(mut args: Vec<TypedExpr>) -> Vec<TypedExpr> {
    args.iter_mut()
        .step_by(2)
        .for_each(|key| *key = TypedExpr::new(key.as_string(), ColumnType::varchar(255)));
    args
}

fn document_sql(call: &FunctionCall, value: &TypedExpr) -> SqlResult<Sql> {
    require_document(call, value).map(|()| coerce_argument(ArgType::Document, value, None))
}

impl Binder<'_> {
    fn bind_json_search(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        // The document's strings are like binary-collated literals, so a column's collation takes precedence.
        let has_precedence = matches!(args[2].coercibility, Coercibility::Explicit | Coercibility::Implicit);
        let collation = if has_precedence { args[2].ty.sqlite_collation() } else { "BINARY" };
        let first = [document_sql(call, &args[0])?, sql!("'{}'", collation)];
        let all: Vec<_> = first.into_iter().chain(args[1..].iter().map(TypedExpr::as_string)).collect();
        Ok(TypedExpr::new(build_call_sql("my_json_search", all), ColumnType::Json))
    }

    fn bind_json_value(
        &mut self,
        call: &FunctionCall,
        returning: Option<&ColumnType>,
    ) -> SqlResult<TypedExpr> {
        // The parser represents RETURNING as a call whose only argument is a CAST of the plain call.
        if let [Expr { kind: ExprKind::Cast(plain, ty), .. }] = &call.args[..]
            && let ExprKind::Function(plain) = &plain.kind
        {
            return self.bind_json_value(plain, Some(ty));
        }
        let [document, path] = &self.bind_args(call)?[..] else {
            return Err(argument_count_error(&call.name));
        };
        let collation = collation_by_name("utf8mb4_0900_bin")?;
        let ty = match returning {
            None => varchar(512, collation),
            Some(ColumnType::Char { length: u32::MAX, .. }) => {
                ColumnType::Text { kind: LobKind::Long, collation }
            }
            Some(ColumnType::Char { length, .. }) => varchar(*length, collation),
            Some(ColumnType::Binary(length)) => ColumnType::VarBinary(*length),
            Some(ty) => ty.clone(),
        };
        let encoded_type = quote_text(&serde_json::to_string(&ty).map_err(SqlError::internal)?);
        let sql =
            sql!("json_value_as({},{},{})", document_sql(call, document)?, path.as_string(), encoded_type);
        Ok(TypedExpr::new(sql, ty))
    }
}
