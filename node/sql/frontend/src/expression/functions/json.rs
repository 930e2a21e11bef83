//! JSON functions that need custom binding.

use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::collation_by_name;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind};

use super::{CustomFunction, argument_count_error, build_call_sql, custom, is_number_or_temporal};
use crate::binder::Binder;
use crate::expression::type_rules::{is_enum_or_set, type_class, varchar};
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    custom("json_quote", |binder, call| {
        let args = binder.bind_args(call)?;
        if is_number_or_temporal(&args[0]) || args[0].ty == ColumnType::Json {
            return Err(SqlError::incorrect_type());
        }
        binder.bind_by_signature(call, args)
    }),
    custom("json_valid", |binder, call| {
        let args = binder.bind_args(call)?;
        if is_number_or_temporal(&args[0]) || args[0].is_binary_string() {
            return Ok(TypedExpr::new(sql!("iif({} IS NULL,NULL,0)", args[0].sql()), ColumnType::BIGINT));
        }
        binder.bind_by_signature(call, args)
    }),
    custom("json_object", |binder, call| {
        let args = with_text_keys(binder.bind_args(call)?);
        binder.bind_by_signature(call, args)
    }),
    custom("member_of", |binder, call| {
        let args = binder.bind_args(call)?;
        // A multi-valued index converts the array's strings to its own type.
        let is_temporal =
            type_class(&args[1].ty).is_temporal() && binder.indexed_array(&call.args[0]).is_none();
        let temporal = is_temporal.then(|| {
            sql!(
                "temporal_member_of({},{})",
                document_argument("member of", 0, &args[0]),
                args[1].as_json_string()
            )
        });
        let test = binder.bind_by_signature(call, args)?;
        Ok(match temporal {
            Some(sql) => test.with_sql(sql),
            None => test,
        })
    }),
    custom("json_search(document, any, any, …) json?", |binder, call| binder.bind_json_search(call)),
    custom("json_value(any[, any]) any?", |binder, call| binder.bind_json_value(call, None)),
];

/// Converts the argument at index `at` of a function to a document. As in MySQL, a value of the wrong type is an error
/// only when it is evaluated.
pub(crate) fn document_argument(function: &str, at: usize, value: &TypedExpr) -> Sql {
    if value.ty == ColumnType::Json {
        sql!("as_json({})", value.as_document())
    } else if is_number_or_temporal(value) || is_enum_or_set(&value.ty) {
        sql!("invalid_document({},{},{})", quote_text(function), at + 1, value.sql())
    } else if value.is_binary_string() {
        sql!("binary_document({})", value.sql())
    } else {
        value.as_string()
    }
}

/// Converts every second argument to a string, because an object's keys are not formatted as JSON values.
pub(crate) fn with_text_keys(mut args: Vec<TypedExpr>) -> Vec<TypedExpr> {
    args.iter_mut()
        .step_by(2)
        .for_each(|key| *key = TypedExpr::new(key.as_string(), ColumnType::varchar(255)));
    args
}

impl Binder<'_> {
    fn bind_json_search(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        // The document's strings are like binary-collated literals, so a column's collation takes precedence.
        let has_precedence = matches!(args[2].coercibility, Coercibility::Explicit | Coercibility::Implicit);
        let collation = if has_precedence { args[2].ty.sqlite_collation() } else { "BINARY" };
        let first = [document_argument(&call.name, 0, &args[0]), sql!("'{}'", collation)];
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
        let sql = sql!(
            "json_value_as({},{},{})",
            document_argument(&call.name, 0, document),
            path.as_string(),
            encoded_type
        );
        Ok(TypedExpr::new(sql, ty))
    }
}
