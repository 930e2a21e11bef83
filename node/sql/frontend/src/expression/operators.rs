//! Binding of arithmetic and bitwise operators.

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_parser::print::operator_symbol;
use node_sql_types::error::SqlResult;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnType, IntKind, Value};

use super::super::binder::Binder;
use super::super::sql::{Sql, sql};
use super::type_rules::{
    TypeClass, arithmetic_result_type, decimal, double_with_scale, fixed_scale, max_char_length,
    operand_precision_and_scale, type_class,
};
use super::typed_expr::TypedExpr;
use crate::mode::Usage;

/// 2^63, the absolute value of the smallest BIGINT.
const I64_MIN_MAGNITUDE: u64 = 1 << 63;

impl TypedExpr {
    /// Returns the SQL of the value in a boolean context.
    pub(super) fn as_boolean(&self) -> Sql {
        let class = type_class(&self.ty);
        if self.ty == ColumnType::Json {
            return sql!("json_holds({})", self.sql());
        }
        let text = matches!(class, TypeClass::Text | TypeClass::Blob);
        if text || class.is_temporal() { self.as_number().sql() } else { self.unrounded().sql() }
    }
}

/// Returns whether the value is small enough that the sum or product of two such values cannot overflow 64
/// bits.
fn fits_32_bits(value: &TypedExpr) -> bool {
    match (value.literal_value(), &value.ty) {
        (Some(Value::Int(value)), _) => value.unsigned_abs() < 1 << 31,
        (None, ColumnType::Int { kind, unsigned, .. }) => {
            *kind < IntKind::Int || (*kind == IntKind::Int && !unsigned)
        }
        (None, ColumnType::Year) => true,
        _ => false,
    }
}

/// Returns whether a bit operator treats the value as a binary string. Hexadecimal literals are excluded,
/// because bit operators treat them as numbers.
fn is_binary(value: &TypedExpr) -> bool {
    type_class(&value.ty) == TypeClass::Blob && !value.is_literal()
}

/// Returns the result type of an arithmetic operator. `increment` is [`Binder::div_precision_increment`].
fn arithmetic_type(op: BinaryOp, left: &TypedExpr, right: &TypedExpr, increment: u8) -> ColumnType {
    let (lc, rc) = (type_class(&left.ty), type_class(&right.ty));
    // A remainder has the sign of the dividend.
    let unsigned = left.ty.is_unsigned() || (right.ty.is_unsigned() && op != BinaryOp::Modulo);
    let integer = if unsigned { ColumnType::BIGINT_UNSIGNED } else { ColumnType::BIGINT };
    if op == BinaryOp::IntegerDivide {
        return integer;
    }
    if lc == TypeClass::Double || rc == TypeClass::Double {
        let increment = if op == BinaryOp::Divide { u32::from(increment) } else { 0 };
        let fixed = fixed_scale(&left.ty).zip(fixed_scale(&right.ty));
        return double_with_scale(fixed.map(|(one, other)| one.max(other) + increment));
    }
    if lc == TypeClass::Int && rc == TypeClass::Int && op != BinaryOp::Divide {
        return integer;
    }
    let digits = |value: &TypedExpr| {
        let (precision, scale) = operand_precision_and_scale(value);
        (u32::from(precision), u32::from(scale))
    };
    let ((p1, s1), (p2, s2)) = (digits(left), digits(right));
    let (w1, w2) = (p1.saturating_sub(s1), p2.saturating_sub(s2));
    let scale = s1.max(s2);
    match op {
        BinaryOp::Multiply => decimal(p1 + p2, s1 + s2),
        BinaryOp::Divide => decimal(p1 + s2 + u32::from(increment), (s1 + u32::from(increment)).min(30)),
        BinaryOp::Modulo => decimal(w1.max(w2) + scale, scale),
        _ => decimal(w1.max(w2) + scale + 1, scale),
    }
}

impl Binder<'_> {
    pub(super) fn bind_bit_not(&mut self, inner: &Expr) -> SqlResult<TypedExpr> {
        let value = self.bind_expr(inner)?;
        if is_binary(&value) {
            let sql = sql!("binary_bits('~',{},{})", value.sql(), value.sql());
            return Ok(TypedExpr::new(sql, ColumnType::VarBinary(max_char_length(&value.ty))));
        }
        Ok(TypedExpr::new(sql!("of_bits(~{})", value.as_bitwise_operand()), ColumnType::BIGINT_UNSIGNED))
    }

    pub(super) fn bind_negate(&mut self, inner: &Expr) -> SqlResult<TypedExpr> {
        match &inner.kind {
            ExprKind::Int(I64_MIN_MAGNITUDE) => {
                return Ok(TypedExpr::literal(Value::Int(i64::MIN), ColumnType::BIGINT));
            }
            // Negating the smallest BIGINT again overflows, so the result is a decimal.
            ExprKind::Negate(innermost) if innermost.kind == ExprKind::Int(I64_MIN_MAGNITUDE) => {
                return Ok(TypedExpr::literal(Value::Text(I64_MIN_MAGNITUDE.to_string()), decimal(19, 0)));
            }
            _ => {}
        }
        let positive = self.bind_expr(inner)?;
        let number = positive.as_arithmetic_operand();
        let literal = match number.literal_value() {
            Some(Value::Int(value)) => value.checked_neg().map(Value::Int),
            Some(Value::UInt(value)) => {
                return Ok(TypedExpr::literal(Value::Text(format!("-{value}")), decimal(20, 0)));
            }
            Some(Value::Double(value)) => Some(Value::Double(-value)),
            Some(Value::Text(digits)) => Some(Value::Text(match digits.strip_prefix('-') {
                Some(rest) => rest.to_owned(),
                // Decimals have no negative zero.
                None if digits.bytes().all(|c| matches!(c, b'0' | b'.')) => digits.clone(),
                None => format!("-{digits}"),
            })),
            _ => None,
        };
        let ty = match &number.ty {
            ColumnType::Int { .. } | ColumnType::Bit(_) | ColumnType::Year => ColumnType::BIGINT,
            other => arithmetic_result_type(other.clone()),
        };
        if let Some(value) = literal {
            return Ok(TypedExpr::literal(value, ty));
        }
        let mut sql = sql!("num_neg({})", number.sql());
        // Negating a large unsigned value can overflow BIGINT. Integer division by 1 adds the range check.
        if ty == ColumnType::BIGINT && number.ty.is_unsigned() {
            sql = sql!("num_idiv({},1)", sql);
        }
        Ok(TypedExpr::new(sql, ty).with_scale_of(&[positive]))
    }

    pub(super) fn bind_binary_op(
        &mut self,
        op: BinaryOp,
        left: &Expr,
        right: &Expr,
        usage: Usage,
    ) -> SqlResult<TypedExpr> {
        if op.is_comparison() {
            return self.bind_comparison(op, left, right, usage);
        }
        if op.is_logical() {
            return self.bind_logical_op(op, left, right, usage);
        }
        let (l, r) = (self.bind_expr(left)?, self.bind_expr(right)?);
        match op {
            BinaryOp::BitOr
            | BinaryOp::BitAnd
            | BinaryOp::BitXor
            | BinaryOp::ShiftLeft
            | BinaryOp::ShiftRight => Ok(bit_operation(op, &l, &r)),
            BinaryOp::Concat => self.concatenate(&[l, r]),
            _ => self.bind_arithmetic(op, &l, &r),
        }
    }

    /// Binds `+`, `-`, `*`, `/`, `DIV` and `%`.
    pub(crate) fn bind_arithmetic(
        &mut self,
        op: BinaryOp,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> SqlResult<TypedExpr> {
        let (l, r) = (left.as_arithmetic_operand(), right.as_arithmetic_operand());
        let (lc, rc) = (type_class(&l.ty), type_class(&r.ty));
        if lc == TypeClass::Null || rc == TypeClass::Null {
            if l.is_literal() && r.is_literal() {
                return Ok(TypedExpr::literal(Value::Null, ColumnType::Null));
            }
            // The result is NULL, but keep the non-NULL operand in the SQL: if it is an aggregate, removing
            // it would change the number of result rows.
            return Ok(TypedExpr::new(sql!("({} + {})", l.sql(), r.sql()), ColumnType::Null));
        }

        let unsigned = l.ty.is_unsigned() || r.ty.is_unsigned();
        let unsigned = unsigned && !(op == BinaryOp::Subtract && self.no_unsigned_subtraction());
        let ty = match arithmetic_type(op, &l, &r, self.div_precision_increment()) {
            ColumnType::Int { .. } if op == BinaryOp::Subtract && !unsigned => ColumnType::BIGINT,
            ty => ty,
        };
        let double = lc == TypeClass::Double || rc == TypeClass::Double;
        let name = match op {
            BinaryOp::Modulo => "num_mod",
            BinaryOp::Divide => "num_div",
            BinaryOp::Add => "num_add",
            BinaryOp::Subtract => "num_sub",
            _ => "num_mul",
        };
        if double && op != BinaryOp::IntegerDivide {
            // On overflow SQLite returns infinity, whereas MySQL raises an error.
            return Ok(TypedExpr::new(sql!("{}({},{})", name, l.as_real(), r.as_real()), ty));
        }
        let sql = match lc == TypeClass::Int && rc == TypeClass::Int {
            true => integer_arithmetic(op, &l, &r, unsigned),
            false => None,
        };
        let sql = sql.unwrap_or_else(|| {
            let (a, b) = (l.sql(), r.sql());
            match op {
                BinaryOp::Divide => sql!("num_div({},{},{})", a, b, self.div_precision_increment()),
                BinaryOp::IntegerDivide if unsigned && !double => {
                    sql!("unsigned_math('+',num_div({},{}),0)", a, b)
                }
                BinaryOp::IntegerDivide if unsigned => sql!("unsigned_math('+',num_idiv({},{}),0)", a, b),
                BinaryOp::IntegerDivide => sql!("num_idiv({},{})", a, b),
                _ => sql!("{}({},{})", name, a, b),
            }
        });
        let mut result = TypedExpr::new(sql, ty);
        if op == BinaryOp::Divide || left.has_extended_scale() || right.has_extended_scale() {
            result = result.with_extended_scale();
        }
        let may_be_null = matches!(op, BinaryOp::Divide | BinaryOp::IntegerDivide | BinaryOp::Modulo);
        result.nullable = l.nullable || r.nullable || may_be_null;
        Ok(result)
    }

    /// Returns whether `sql_mode` includes `NO_UNSIGNED_SUBTRACTION`.
    fn no_unsigned_subtraction(&self) -> bool {
        self.ctx.session.variables.sql_mode().contains(SqlMode::NO_UNSIGNED_SUBTRACTION)
    }

    /// Returns the number of digits that division adds to the dividend's scale.
    pub(crate) fn div_precision_increment(&self) -> u8 {
        u8::try_from(self.ctx.session.variables.get_int("div_precision_increment")).unwrap_or(4)
    }

    pub(super) fn bind_regexp(&mut self, value: &Expr, pattern: &Expr, not: bool) -> SqlResult<TypedExpr> {
        let args = [self.bind_expr(value)?, self.bind_expr(pattern)?];
        let case_flag = self.regexp_case_flag(&args, "regexp_like")?;
        let sql = sql!(
            "regexp_like({},{},{})",
            case_flag,
            args[0].bit_as_bytes().as_string(),
            args[1].bit_as_bytes().as_string()
        );
        Ok(TypedExpr::new(if not { sql!("(NOT {})", sql) } else { sql }, ColumnType::BIGINT))
    }
}

fn bit_operation(op: BinaryOp, left: &TypedExpr, right: &TypedExpr) -> TypedExpr {
    let sign = match op {
        BinaryOp::BitOr => Some("|"),
        BinaryOp::BitAnd => Some("&"),
        BinaryOp::BitXor => Some("^"),
        _ => None,
    };
    let blobs = type_class(&left.ty) == TypeClass::Blob && type_class(&right.ty) == TypeClass::Blob;
    if let Some(sign) = sign.filter(|_| blobs && (is_binary(left) || is_binary(right))) {
        let length = max_char_length(&left.ty).max(max_char_length(&right.ty));
        let sql = sql!("binary_bits('{}',{},{})", sign, left.sql(), right.sql());
        return TypedExpr::new(sql, ColumnType::VarBinary(length));
    }
    if sign.is_none() && is_binary(left) {
        let is_left_shift = u8::from(op == BinaryOp::ShiftLeft);
        let sql = sql!("binary_shift({},{},{})", left.sql(), right.as_bitwise_operand(), is_left_shift);
        return TypedExpr::new(sql, ColumnType::VarBinary(max_char_length(&left.ty)));
    }
    let small = |value: &TypedExpr| value.integer_literal().is_some_and(|value| value >= 0);
    let (l, r) = (left.as_bitwise_operand(), right.as_bitwise_operand());
    let sql = match op {
        BinaryOp::BitAnd if small(left) || small(right) => sql!("({} & {})", l, r),
        BinaryOp::BitAnd => sql!("of_bits(({} & {}))", l, r),
        BinaryOp::BitOr => sql!("of_bits(({} | {}))", l, r),
        BinaryOp::BitXor => sql!("of_bits(bit_xor_of({},{}))", l, r),
        BinaryOp::ShiftLeft => sql!("of_bits(shift_left({},{}))", l, r),
        _ => sql!("of_bits(shift_right({},{}))", l, r),
    };
    TypedExpr::new(sql, ColumnType::BIGINT_UNSIGNED)
}

/// Returns specialized SQL for arithmetic on two integers, or `None` if the generic numeric function should
/// be used.
fn integer_arithmetic(op: BinaryOp, left: &TypedExpr, right: &TypedExpr, unsigned: bool) -> Option<Sql> {
    // An unsigned result needs a run-time range check if either operand may be negative.
    let positive =
        |value: &TypedExpr| value.ty.is_unsigned() || value.integer_literal().is_some_and(|value| value >= 0);
    let checked = unsigned && !(positive(left) && positive(right));
    let safe = !checked && fits_32_bits(left) && fits_32_bits(right);
    let (a, b) = (left.sql(), right.sql());
    let sign = match op {
        BinaryOp::IntegerDivide => "/",
        BinaryOp::Divide => return None,
        _ => operator_symbol(op),
    };
    Some(match op {
        BinaryOp::Add | BinaryOp::Multiply if safe => sql!("({} {} {})", a, sign, b),
        BinaryOp::Subtract if safe && !unsigned => sql!("({} - {})", a, b),
        _ if unsigned => sql!("unsigned_math('{}',{},{})", sign, a, b),
        // The result may be negative, but must fit a signed BIGINT.
        BinaryOp::Subtract if left.ty.is_unsigned() || right.ty.is_unsigned() => {
            sql!("num_idiv(num_sub({},{}),1)", a, b)
        }
        BinaryOp::Modulo if right.integer_literal().is_some_and(|divisor| divisor > 0) => {
            sql!("({} % {})", a, b)
        }
        _ => return None,
    })
}
