//! Operators of numbers, bits and truth.

use node_sql_types::error::SqlResult;
use node_sql_types::types::{ColumnType, IntKind, Value};

use super::super::ast::{BinaryOp, Expr, ExprKind};
use super::super::binder::Binder;
use super::super::print::operator;
use super::super::sql::{Sql, sql};
use super::super::typed::Typed;
use super::super::typing::{
    Class, class, computed_type, decimal, decimal_digits, double_with, fixed_digits, operand_digits,
    text_length,
};

/// Half of the numbers that have no sign.
const HALF: u64 = 1 << 63;

impl Typed {
    /// As a truth value.
    pub(super) fn truth(&self) -> Sql {
        let class = class(&self.ty);
        if self.ty == ColumnType::Json {
            return sql!("json_holds({})", self.sql());
        }
        let text = matches!(class, Class::Text | Class::Blob) && !self.is_parameter();
        if text || class.is_temporal() { self.number().sql() } else { self.exact().sql() }
    }
}

/// True if sums and products of two of these cannot leave 64 bits.
fn is_small(value: &Typed) -> bool {
    match (value.value(), &value.ty) {
        (Some(Value::Int(value)), _) => value.unsigned_abs() < 1 << 31,
        (None, ColumnType::Int { kind, unsigned, .. }) => {
            *kind < IntKind::Int || (*kind == IntKind::Int && !unsigned)
        }
        (None, ColumnType::Year) => true,
        _ => false,
    }
}

/// How many digits after the point a quotient has before it is shown, of numbers with so many: MySQL computes with nine
/// at a time.
pub(crate) fn quotient_digits(dividend: u8, divisor: u8, more: u8) -> u8 {
    let nines = |digits: u8| digits.div_ceil(9) * 9;
    let (whole, given) = (nines(dividend) + nines(divisor), dividend + divisor);
    nines(whole + more.saturating_sub(whole - given)).min(72)
}

/// Whether it is a binary string, and no hexadecimal literal, which is a number where one is wanted.
fn is_binary(value: &Typed) -> bool {
    class(&value.ty) == Class::Blob && !value.is_literal()
}

/// `more`: see [`Binder::more_digits`].
fn arithmetic_type(op: BinaryOp, left: &Typed, right: &Typed, more: u8) -> ColumnType {
    let (lc, rc) = (class(&left.ty), class(&right.ty));
    // A remainder has the sign of what is divided.
    let unsigned = left.ty.is_unsigned() || (right.ty.is_unsigned() && op != BinaryOp::Modulo);
    let integer = if unsigned { ColumnType::BIGINT_UNSIGNED } else { ColumnType::BIGINT };
    if op == BinaryOp::IntegerDivide {
        return integer;
    }
    if lc == Class::Double || rc == Class::Double {
        let more = if op == BinaryOp::Divide { u32::from(more) } else { 0 };
        let fixed = fixed_digits(&left.ty).zip(fixed_digits(&right.ty));
        return double_with(fixed.map(|(one, other)| one.max(other) + more));
    }
    if lc == Class::Int && rc == Class::Int && op != BinaryOp::Divide {
        return integer;
    }
    let digits = |value: &Typed| {
        let (precision, scale) = operand_digits(value);
        (u32::from(precision), u32::from(scale))
    };
    let ((p1, s1), (p2, s2)) = (digits(left), digits(right));
    let (w1, w2) = (p1.saturating_sub(s1), p2.saturating_sub(s2));
    let scale = s1.max(s2);
    match op {
        BinaryOp::Multiply => decimal(p1 + p2, s1 + s2),
        BinaryOp::Divide => decimal(p1 + s2 + u32::from(more), (s1 + u32::from(more)).min(30)),
        BinaryOp::Modulo => decimal(w1.max(w2) + scale, scale),
        _ => decimal(w1.max(w2) + scale + 1, scale),
    }
}

impl Binder<'_> {
    pub(super) fn bit_not(&mut self, inner: &Expr) -> SqlResult<Typed> {
        let value = self.expr(inner)?;
        if is_binary(&value) {
            let sql = sql!("binary_bits('~',{},{})", value.sql(), value.sql());
            return Ok(Typed::new(sql, ColumnType::VarBinary(text_length(&value.ty))));
        }
        Ok(Typed::new(sql!("of_bits(~{})", value.bits()), ColumnType::BIGINT_UNSIGNED))
    }

    pub(super) fn negate(&mut self, inner: &Expr) -> SqlResult<Typed> {
        match &inner.kind {
            ExprKind::Int(HALF) => return Ok(Typed::literal(Value::Int(i64::MIN), ColumnType::BIGINT)),
            // And back again, however often.
            ExprKind::Negate(innermost) if innermost.kind == ExprKind::Int(HALF) => {
                return Ok(Typed::literal(Value::Text(HALF.to_string()), decimal(19, 0)));
            }
            _ => {}
        }
        let positive = self.expr(inner)?;
        let number = positive.number();
        let literal = match number.value() {
            Some(Value::Int(value)) => value.checked_neg().map(Value::Int),
            Some(Value::UInt(value)) => {
                return Ok(Typed::literal(Value::Text(format!("-{value}")), decimal(20, 0)));
            }
            Some(Value::Double(value)) => Some(Value::Double(-value)),
            Some(Value::Text(digits)) => Some(Value::Text(match digits.strip_prefix('-') {
                Some(rest) => rest.to_owned(),
                // A decimal has no zero below another.
                None if digits.bytes().all(|c| matches!(c, b'0' | b'.')) => digits.clone(),
                None => format!("-{digits}"),
            })),
            _ => None,
        };
        let ty = match &number.ty {
            ColumnType::Int { .. } | ColumnType::Bit(_) | ColumnType::Year => ColumnType::BIGINT,
            other => computed_type(other.clone()),
        };
        if let Some(value) = literal {
            return Ok(Typed::literal(value, ty));
        }
        let mut sql = sql!("num_neg({})", number.sql());
        // Half of what has no sign is too large to have one.
        if ty == ColumnType::BIGINT && number.ty.is_unsigned() {
            sql = sql!("num_idiv({},1)", sql);
        }
        Ok(Typed::new(sql, ty).with_digits_of(&[positive]))
    }

    pub(super) fn binary(&mut self, op: BinaryOp, left: &Expr, right: &Expr) -> SqlResult<Typed> {
        if op.is_comparison() {
            return self.comparison(op, left, right);
        }
        if op.is_logical() {
            let (l, r) = (self.condition(left)?, self.condition(right)?);
            let sql = match op {
                BinaryOp::And => sql!("({} AND {})", l, r),
                BinaryOp::Or => sql!("({} OR {})", l, r),
                _ => sql!("((NOT {}) <> (NOT {}))", l, r),
            };
            return Ok(Typed::new(sql, ColumnType::BIGINT));
        }
        let (l, r) = (self.expr(left)?, self.expr(right)?);
        match op {
            BinaryOp::BitOr
            | BinaryOp::BitAnd
            | BinaryOp::BitXor
            | BinaryOp::ShiftLeft
            | BinaryOp::ShiftRight => Ok(bit_operation(op, &l, &r)),
            BinaryOp::Concat => {
                self.agreed_collation(&[&l, &r], "concat", false)?;
                let length = l.characters().saturating_add(r.characters());
                Ok(self.text_result(sql!("my_concat({},{})", l.text(), r.text()), length, &[&l, &r]))
            }
            _ => self.arithmetic(op, &l, &r),
        }
    }

    /// `+ - * / DIV %`.
    pub(crate) fn arithmetic(&mut self, op: BinaryOp, left: &Typed, right: &Typed) -> SqlResult<Typed> {
        let (mut l, mut r) = (left.operand(), right.operand());
        // A parameter counts as what stands beside it.
        if left.is_parameter() && class(&r.ty) == Class::Int {
            l.ty = ColumnType::BIGINT;
        }
        if right.is_parameter() && class(&l.ty) == Class::Int {
            r.ty = ColumnType::BIGINT;
        }
        let (lc, rc) = (class(&l.ty), class(&r.ty));
        if lc == Class::Null || rc == Class::Null {
            if l.is_literal() && r.is_literal() {
                return Ok(Typed::literal(Value::Null, ColumnType::Null));
            }
            // What is beside it is evaluated: an aggregate makes one row of many.
            return Ok(Typed::new(sql!("({} + {})", l.sql(), r.sql()), ColumnType::Null));
        }
        let parameter = left.is_parameter() || right.is_parameter();
        let unsigned = l.ty.is_unsigned() || r.ty.is_unsigned();
        let unsigned = unsigned && !(op == BinaryOp::Subtract && self.subtracts_below_zero());
        let ty = match arithmetic_type(op, &l, &r, self.more_digits()) {
            ColumnType::Int { .. } if op == BinaryOp::Subtract && !unsigned => ColumnType::BIGINT,
            ty => ty,
        };
        let double = lc == Class::Double || rc == Class::Double;
        let name = match op {
            BinaryOp::Modulo => "num_mod",
            BinaryOp::Divide => "num_div",
            BinaryOp::Add => "num_add",
            BinaryOp::Subtract => "num_sub",
            _ => "num_mul",
        };
        if double && op != BinaryOp::IntegerDivide && !parameter {
            // SQLite has infinite numbers, MySQL has errors.
            return Ok(Typed::new(sql!("{}({},{})", name, l.real(), r.real()), ty));
        }
        let sql = match lc == Class::Int && rc == Class::Int {
            true => integer_arithmetic(op, &l, &r, unsigned, parameter),
            false => None,
        };
        let sql = sql.unwrap_or_else(|| {
            let (a, b) = (l.sql(), r.sql());
            match op {
                BinaryOp::Divide => {
                    let (dividend, divisor) = (decimal_digits(&l.ty).1, decimal_digits(&r.ty).1);
                    sql!("num_div({},{},{})", a, b, quotient_digits(dividend, divisor, self.more_digits()))
                }
                BinaryOp::IntegerDivide if unsigned && !double => {
                    sql!("unsigned_math('+',num_div({},{},0),0)", a, b)
                }
                BinaryOp::IntegerDivide if unsigned => sql!("unsigned_math('+',num_idiv({},{}),0)", a, b),
                BinaryOp::IntegerDivide => sql!("num_idiv({},{})", a, b),
                _ => sql!("{}({},{})", name, a, b),
            }
        });
        let mut result = Typed::new(sql, ty);
        if op == BinaryOp::Divide || left.has_more_digits() || right.has_more_digits() {
            result = result.with_more_digits();
        }
        let may_be_null = matches!(op, BinaryOp::Divide | BinaryOp::IntegerDivide | BinaryOp::Modulo);
        result.nullable = l.nullable || r.nullable || may_be_null;
        Ok(result)
    }

    /// `NO_UNSIGNED_SUBTRACTION`.
    fn subtracts_below_zero(&self) -> bool {
        self.ctx.session.variables.sql_mode().contains("NO_UNSIGNED_SUBTRACTION")
    }

    /// How many digits a quotient has that what is divided has not.
    pub(crate) fn more_digits(&self) -> u8 {
        u8::try_from(self.ctx.session.variables.number("div_precision_increment")).unwrap_or(4)
    }

    pub(super) fn regexp(&mut self, value: &Expr, pattern: &Expr, not: bool) -> SqlResult<Typed> {
        let args = [self.expr(value)?, self.expr(pattern)?];
        let how = self.how_matched(&args, "regexp_like")?;
        let sql = sql!("regexp_like({},{},{})", how, args[0].text(), args[1].text());
        Ok(Typed::new(if not { sql!("(NOT {})", sql) } else { sql }, ColumnType::BIGINT))
    }
}

fn bit_operation(op: BinaryOp, left: &Typed, right: &Typed) -> Typed {
    let sign = match op {
        BinaryOp::BitOr => Some("|"),
        BinaryOp::BitAnd => Some("&"),
        BinaryOp::BitXor => Some("^"),
        _ => None,
    };
    let blobs = class(&left.ty) == Class::Blob && class(&right.ty) == Class::Blob;
    if let Some(sign) = sign.filter(|_| blobs && (is_binary(left) || is_binary(right))) {
        let length = text_length(&left.ty).max(text_length(&right.ty));
        let sql = sql!("binary_bits('{}',{},{})", sign, left.sql(), right.sql());
        return Typed::new(sql, ColumnType::VarBinary(length));
    }
    let small = |value: &Typed| value.integer().is_some_and(|value| value >= 0);
    let (l, r) = (left.bits(), right.bits());
    let sql = match op {
        BinaryOp::BitAnd if small(left) || small(right) => sql!("({} & {})", l, r),
        BinaryOp::BitAnd => sql!("of_bits(({} & {}))", l, r),
        BinaryOp::BitOr => sql!("of_bits(({} | {}))", l, r),
        BinaryOp::BitXor => sql!("of_bits(bit_xor_of({},{}))", l, r),
        BinaryOp::ShiftLeft => sql!("of_bits(shift_left({},{}))", l, r),
        _ => sql!("of_bits(shift_right({},{}))", l, r),
    };
    Typed::new(sql, ColumnType::BIGINT_UNSIGNED)
}

/// Of two integers what is not done as with other numbers.
fn integer_arithmetic(
    op: BinaryOp,
    left: &Typed,
    right: &Typed,
    unsigned: bool,
    parameter: bool,
) -> Option<Sql> {
    // Unsigned results are checked if they might be below zero.
    let positive = |value: &Typed| value.ty.is_unsigned() || value.integer().is_some_and(|value| value >= 0);
    let checked = unsigned && !(positive(left) && positive(right));
    let safe = !parameter && !checked && is_small(left) && is_small(right);
    let (a, b) = (left.sql(), right.sql());
    let sign = match op {
        BinaryOp::IntegerDivide => "/",
        BinaryOp::Divide => return None,
        _ => operator(op),
    };
    Some(match op {
        BinaryOp::Add | BinaryOp::Multiply if safe => sql!("({} {} {})", a, sign, b),
        BinaryOp::Subtract if safe && !unsigned => sql!("({} - {})", a, b),
        _ if unsigned => sql!("unsigned_math('{}',{},{})", sign, a, b),
        // Below zero it may be, but no larger than a BIGINT.
        BinaryOp::Subtract if left.ty.is_unsigned() || right.ty.is_unsigned() => {
            sql!("num_idiv(num_sub({},{}),1)", a, b)
        }
        BinaryOp::Modulo if right.integer().is_some_and(|divisor| divisor > 0) => sql!("({} % {})", a, b),
        _ => return None,
    })
}
