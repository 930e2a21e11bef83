//! Numeric functions that need custom binding.

use node_sql_parser::ast::{BinaryOp, FunctionCall};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, IntKind, Value};

use super::{CustomFunction, custom};
use crate::binder::Binder;
use crate::expression::aggregates::reads_rows;
use crate::expression::type_rules::{
    TypeClass, arithmetic_result_type, decimal, precision_and_scale, type_class,
};
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    custom("abs(real:result) any, overflows", |binder, call| {
        let args = binder.bind_args(call)?;
        let number = numeric_argument(&args[0]);
        let sql = sql!("num_abs({})", number.sql());
        Ok(TypedExpr::new(sql, arithmetic_result_type(number.ty)).with_scale_of(&args))
    })
    .length_of_first_operand(),
    custom("bin oct", |binder, call| binder.bind_base_conversion(call)),
    // `borealis_key_hash(uses_old_hash, column, …)` is the hash of PARTITION BY KEY.
    custom("borealis_key_hash(any, any, …) int!", |binder, call| {
        let args = binder.bind_args(call)?;
        let types: Vec<&ColumnType> = args[1..].iter().map(|column| &column.ty).collect();
        let types = quote_text(&serde_json::to_string(&types).map_err(SqlError::internal)?);
        let values = args[1..].iter().map(|column| match column.ty {
            ColumnType::Timestamp(digits) => binder
                .utc_column(column)
                .unwrap_or_else(|| sql!("timestamp_to_utc({},{})", column.sql(), digits)),
            ColumnType::Enum { .. } | ColumnType::Set { .. } => column.as_string(),
            _ => column.sql(),
        });
        let sql = sql!("key_hash({},{},{})", args[0].sql(), types, Sql::join(values, ","));
        Ok(TypedExpr::new(sql, ColumnType::BIGINT).not_null())
    }),
    custom("bit_count", |binder, call| {
        let mut args = binder.bind_args(call)?;
        // For a binary string, BIT_COUNT counts the bits of all its bytes.
        if type_class(&args[0].ty) != TypeClass::Blob || args[0].is_literal() {
            args[0] = TypedExpr::new(args[0].as_bitwise_operand(), ColumnType::BIGINT);
        }
        binder.bind_by_signature(call, args)
    }),
    custom("ceil ceiling(real:result) any", |binder, call| binder.bind_floor_or_ceiling(call, "num_ceil")),
    custom("conv", |binder, call| binder.bind_base_conversion(call)),
    custom("floor(real:result) any", |binder, call| binder.bind_floor_or_ceiling(call, "num_floor")),
    custom("format", |binder, call| {
        let mut args = binder.bind_args(call)?;
        args[0] = format_function_operand(&args[0]);

        binder.bind_by_signature(call, args)
    }),
    custom("mod(real:result, real:result) any?", |binder, call| {
        let args = binder.bind_args(call)?;
        binder.bind_arithmetic(BinaryOp::Modulo, &args[0], &args[1])
    })
    .length_of_first_operand(),
    custom("pi", |binder, call| {
        // PI() is displayed with six decimals but computed at full precision.
        let ty = ColumnType::Double { unsigned: false, digits: Some((8, 6)), zerofill: false };
        Ok(TypedExpr { ty, ..binder.bind_by_signature(call, Vec::new())? })
    }),
    custom("rand", |binder, call| {
        let mut args = binder.bind_args(call)?;
        if args.first().is_some_and(|seed| seed.constant || !reads_rows(&call.args[0]) && !seed.is_volatile())
        {
            // RAND with a constant seed produces one random sequence for the whole statement. Number each
            // such call, so that it gets its own sequence.
            binder.random_calls += 1;
            args.push(TypedExpr::literal(Value::Int(binder.random_calls), ColumnType::BIGINT));
        }
        let list = Sql::join(args.iter().map(|arg| arg.unrounded().sql()), ",");
        Ok(TypedExpr::new(sql!("my_rand({})", list), ColumnType::DOUBLE))
    }),
    custom("round(any:decimal[, whole]) any", |binder, call| {
        binder.bind_round_or_truncate(call, "num_round")
    }),
    custom("sign(real) int?", |binder, call| {
        let args = binder.bind_args(call)?;
        Ok(TypedExpr::new(sql!("num_sign({})", numeric_argument(&args[0]).sql()), ColumnType::BIGINT))
    }),
    custom("truncate(any:decimal[, whole]) any", |binder, call| {
        binder.bind_round_or_truncate(call, "num_truncate")
    }),
];

/// Converts the first argument of FORMAT to the number that is formatted.
fn format_function_operand(value: &TypedExpr) -> TypedExpr {
    let class = type_class(&value.ty);
    // The string form of a FLOAT, or of a conditional expression's branch, would round differently. So would the
    // digits of a time as a decimal.
    let is_string_with_number = class == TypeClass::Text && value.has_own_numeric_value();
    match class == TypeClass::Double || class.is_temporal() || is_string_with_number {
        true => TypedExpr::new(value.as_real(), ColumnType::DOUBLE),
        false => value.as_number(),
    }
}

/// Converts the argument of a rounding function, ABS or SIGN to a number.
fn numeric_argument(value: &TypedExpr) -> TypedExpr {
    let mut number = value.as_arithmetic_operand();
    if let ColumnType::Bit(_) | ColumnType::Year = number.ty {
        number.ty = ColumnType::BIGINT_UNSIGNED;
    }
    if type_class(&value.ty).is_temporal() {
        number = TypedExpr::new(number.as_real(), ColumnType::DOUBLE);
    }
    if let ColumnType::Int { unsigned, .. } = number.ty {
        number.ty = ColumnType::Int { kind: IntKind::Big, unsigned, width: None };
    }
    number
}

impl Binder<'_> {
    fn bind_base_conversion(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let mut args = self.bind_args(call)?;
        if args[0].is_bytes_literal() {
            args[0] = args[0].as_number();
        }
        self.bind_by_signature(call, args)
    }

    fn bind_floor_or_ceiling(
        &mut self,
        call: &FunctionCall,
        sql_function: &'static str,
    ) -> SqlResult<TypedExpr> {
        let number = numeric_argument(&self.bind_args(call)?[0]);
        let (precision, scale) = precision_and_scale(&number.ty);
        let digits = u32::from(precision.saturating_sub(scale)) + 1;
        let sql = sql!("{}({})", sql_function, number.sql());
        Ok(match type_class(&number.ty) {
            TypeClass::Int => number.clone().with_sql(number.sql()),
            TypeClass::Double => TypedExpr::new(sql, ColumnType::DOUBLE),
            // A result that may not fit a BIGINT stays a decimal.
            TypeClass::Decimal if digits > 18 => {
                TypedExpr::new(sql!("dec_cast({},65,0)", sql), decimal(digits, 0))
            }
            _ => TypedExpr::new(sql, ColumnType::BIGINT),
        })
    }

    fn bind_round_or_truncate(
        &mut self,
        call: &FunctionCall,
        sql_function: &'static str,
    ) -> SqlResult<TypedExpr> {
        let mut args = self.bind_args(call)?;
        if let Some(digits) = args.get_mut(1)
            && let Some(folded) = self.fold_integer(digits)
        {
            *digits = TypedExpr::literal(Value::Int(folded), ColumnType::BIGINT);
        }
        let mut number = numeric_argument(&args[0]);
        // A hexadecimal literal is rounded as a double, like a string.
        if args[0].is_bytes_literal() {
            number = TypedExpr::new(number.as_real(), ColumnType::DOUBLE);
        }
        let (precision, scale) = precision_and_scale(&number.ty);
        let is_decimal = type_class(&number.ty) == TypeClass::Decimal;
        let digits = match args.get(1) {
            None => Sql::from(0),
            // The result cannot have more decimals than the argument's scale.
            Some(digits) if is_decimal && digits.integer_literal().is_some() => {
                Sql::from(digits.integer_literal().unwrap_or(0).min(scale.into()))
            }
            Some(digits) if is_decimal && !digits.ty.can_exceed_i64() => {
                sql!("min({},{})", digits.as_bitwise_operand(), scale)
            }
            Some(digits) => digits.sql(),
        };
        let sql = sql!("{}({},{})", sql_function, number.sql(), digits);
        let integer_digits = u32::from(precision.saturating_sub(scale));
        // Rounding can carry into one more integer digit.
        let carry = u32::from(sql_function == "num_round");
        Ok(match (type_class(&number.ty), args.get(1)) {
            (TypeClass::Double, _) => TypedExpr::new(sql, ColumnType::DOUBLE),
            // If the number of decimals is not a literal, the result is displayed with the argument's scale.
            (TypeClass::Decimal, Some(digits)) if !digits.is_literal() => {
                TypedExpr::new(sql, decimal(u32::from(precision) + 1, scale.into())).with_extended_scale()
            }
            (TypeClass::Decimal, digits) => {
                let result_scale = match digits.map(TypedExpr::integer_literal) {
                    None => 0,
                    Some(Some(digits)) => digits.clamp(0, scale.into()) as u32,
                    Some(None) => u32::from(scale),
                };
                TypedExpr::new(sql, decimal(integer_digits + result_scale + carry, result_scale))
            }
            _ if number.ty.can_exceed_i64() => {
                TypedExpr::new(sql!("unsigned_math('+',{},0)", sql), number.ty)
            }
            _ => TypedExpr::new(sql, number.ty),
        })
    }
}
