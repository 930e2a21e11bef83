//! Numeric SQL functions. Exact decimals are passed as strings, and integer overflow is an error.

use node_error_codes::{ER_DIVISION_BY_ZERO, ER_INVALID_ARGUMENT_FOR_LOGARITHM, ER_WARN_DATA_OUT_OF_RANGE};
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::{SqlError, WarningLevel};
use node_sql_types::numeric_order::{decimal_parts, parse_leading_double, parse_leading_number};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{Value, format_float, shortest_decimal};
use node_tables::column_conversion::{self, integer_value, rounded_integer};
use node_tables::encoding::Cell;
use num_bigint::BigInt;

use super::big_decimal::{BigDecimal, decimal_overflow_error};
use super::division::scale_of_quotient;
use super::number_format::{convert_base, format_fixed, format_number};
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};
use super::string::length_arg;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("acos(real) double?", |args, _| apply_float_function(args, f64::acos)),
    function("asin(real) double?", |args, _| apply_float_function(args, f64::asin)),
    function("atan atan2(real[, real]) double?", |args, _| match args.len() {
        2 => Ok(args.double(0)?.atan2(args.double(1)?).into()),
        _ => apply_float_function(args, f64::atan),
    }),
    function("bin(text:int) text? 64", |args, ctx| convert_base(&args.text(0)?, 10, 2, ctx))
        .length(|_| Some(65)),
    function("bit_count(text:bytes) int", |args, _| {
        let ones = match args.get(0) {
            Cell::Bytes(bytes) => bytes.iter().map(|byte| byte.count_ones()).sum(),
            _ => args.int(0)?.count_ones(),
        };
        Ok(Value::Int(ones.into()))
    }),
    // Implements `CONV(digits, from_base, to_base)`, which converts a number between bases.
    function("conv(text:int, whole, whole) text? 64", |args, ctx| {
        // MySQL truncates the base to 32 bits.
        let base = |at: usize| args.int(at).map(|base| i64::from(base as i32));
        convert_base(&args.text(0)?, base(1)?, base(2)?, ctx)
    })
    .length(|_| Some(65)),
    function("cos(real) double?", |args, _| apply_float_function(args, f64::cos)),
    function("cot(real) double?, overflows", |args, _| apply_float_function(args, |x| 1.0 / x.tan())),
    function("degrees(real) double", |args, _| apply_float_function(args, f64::to_degrees)),
    function("exp(real) double?, overflows", |args, _| apply_float_function(args, f64::exp)),
    function("format(text:decimal, whole[, text]) text 120", format_number)
        .length(|it| Some(it.max_chars(0) / 3 + 32 + it.max_chars(0))),
    function("ln(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::ln, ctx)?.into())),
    function("log(real[, real]) double?", |args, ctx| {
        let first = logarithm(args, 0, f64::ln, ctx)?;
        match args.len() {
            2 if first == 0.0 => Err(division_by_zero(ctx)),
            2 => Ok((logarithm(args, 1, f64::ln, ctx)? / first).into()),
            _ => Ok(first.into()),
        }
    }),
    function("log10(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::log10, ctx)?.into())),
    function("log2(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::log2, ctx)?.into())),
    function("oct(text:int) text? 64", |args, ctx| convert_base(&args.text(0)?, 10, 8, ctx))
        .length(|_| Some(65)),
    function("pi() double!", |_, _| Ok(std::f64::consts::PI.into())),
    function("pow power(real, real) double?, overflows", |args, _| {
        let value = args.double(0)?.powf(args.double(1)?);
        let error = SqlError::value_out_of_range;
        if value.is_finite() { Ok(Value::Double(value)) } else { Err(error("DOUBLE", "pow()").into()) }
    }),
    function("radians(real) double", |args, _| apply_float_function(args, f64::to_radians)),
    function("sin(real) double?", |args, _| apply_float_function(args, f64::sin)),
    function("sqrt(real) double?", |args, _| apply_float_function(args, f64::sqrt)),
    function("tan(real) double?", |args, _| apply_float_function(args, f64::tan)),
];

/// Internal numeric functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("bit_xor_of", |args, _| Ok(Value::Int(args.int(0)? ^ args.int(1)?))),
    ("to_float", |args, _| match args.double(0)? as f32 {
        value if value.is_finite() => Ok(f64::from(value).into()),
        _ => Err(SqlError::value_out_of_range("DOUBLE", "the expression").into()),
    }),
    ("in_bigint", |args, _| match args.double(0)? {
        value if value.abs() < 2_f64.powi(63) => Ok(value.into()),
        _ => Err(bigint_overflow_error()),
    }),
    ("cast_int", |args, _| Ok(Value::Int(cast_integer(args, i64::MAX.into())? as i64))),
    ("cast_unsigned", |args, _| Ok(unsigned_from_bits(cast_integer(args, u64::MAX.into())? as i64))),
    // `number_text(number, digits, decimals)`: pads an integer with zeros, or formats a double with fixed
    // decimals.
    ("number_text", |args, _| {
        let (digits, decimals) = (length_arg(args, 1)?, length_arg(args, 2)?);
        Ok(match args.get(0) {
            Cell::Double(number) => format_fixed(number, decimals).into(),
            _ => format!("{:0>digits$}", args.text(0)?).into(),
        })
    }),
    ("dec_average", average),
    ("dec_cast", cast_decimal),
    // `dec_shown(x, scale)`: rounds a decimal to its display scale. A quotient that is a double, because one
    // operand was a floating-point client parameter, stays a double.
    ("dec_shown", |args, _| {
        let scale = args.get(1).int().unwrap_or(0).clamp(0, 30) as u32;
        let number = number(args, 0)?;
        match number.decimal_parts().and_then(|(value, from)| rescale(value, from, scale)) {
            Some(value) => decimal_result(value, scale),
            None if number.is_real() => Ok(args.double(0)?.into()),
            None => big_decimal_arg(args, 0)?.rounded(scale).to_value(),
        }
    }),
    // MySQL gives a number of seconds a fraction only if it is not zero.
    ("dec_seconds", |args, _| {
        let text = args.text(0)?;
        Ok(text.trim_end_matches('0').strip_suffix('.').unwrap_or(&text).into())
    }),
    // Replaces a negative decimal by -1, which an unsigned column rejects.
    ("for_unsigned", |args, _| {
        Ok(if number(args, 0)?.to_f64() < 0.0 { "-1".into() } else { args.get(0).to_value() })
    }),
    ("float_text", |args, _| Ok(format_float(args.double(0)? as f32).into())),
    ("my_interval", |args, _| {
        let Ok(value) = args.double(0) else { return Ok(Value::Int(-1)) };
        // As in MySQL's INTERVAL(), a NULL bound counts as reached.
        let reached = |n: &usize| args.get(*n).double().is_none_or(|limit| value >= limit);
        Ok(Value::Int((1..args.len()).take_while(reached).count() as i64))
    }),
    ("my_num", parse_numeric_prefix),
    ("num_abs", |args, _| abs_or_negate(args, i64::checked_abs, i128::abs, f64::abs)),
    ("num_add", |args, _| {
        add_or_subtract(args, i64::checked_add, i128::checked_add, |x, y| x + y, |x, y| x + y)
    }),
    ("num_ceil", |args, _| round_to_integer(args, |value, unit| -(-value).div_euclid(unit), f64::ceil)),
    ("num_div", div),
    ("num_floor", |args, _| round_to_integer(args, i128::div_euclid, f64::floor)),
    ("num_idiv", integer_divide),
    ("num_mod", modulo),
    ("num_mul", mul),
    ("num_neg", |args, _| abs_or_negate(args, i64::checked_neg, |x| -x, |x| -x)),
    ("num_round", |args, _| round_or_truncate(args, divide_rounded, f64::round_ties_even)),
    ("num_sign", |args, _| {
        let value = number(args, 0)?.to_f64();
        Ok(Value::Int(i64::from(value > 0.0) - i64::from(value < 0.0)))
    }),
    ("num_sub", |args, _| {
        add_or_subtract(args, i64::checked_sub, i128::checked_sub, |x, y| x - y, |x, y| x - y)
    }),
    ("num_truncate", |args, _| round_or_truncate(args, |value, unit| value / unit, f64::trunc)),
    ("of_bits", |args, _| Ok(unsigned_from_bits(args.int(0)?))),
    // `quantified(all, found, rows)`: the result of an ALL or ANY comparison with a subquery. `found` is the
    // result of comparing with the subquery's least or greatest value. `rows` is 0 if the subquery has no
    // rows, and NULL if any of its values is NULL.
    ("quantified", |args, _| {
        let (all, found) = (args.int(0)?, args.get(1));
        Ok(match (found.int(), args.get(2).int()) {
            (Some(found), _) if found != all => Value::Int(found),
            (_, Some(0)) => Value::Int(all),
            (Some(found), Some(_)) => Value::Int(found),
            _ => Value::Null,
        })
    }),
    // `set_number(value, 'member,…')`: the bit mask of a SET value.
    ("set_number", |args, _| {
        let (value, members) = (args.text(0)?, args.text(1)?);
        if value.is_empty() {
            return Ok(Value::Int(0));
        }
        let held = |member: &str| value.split(',').any(|one| one == member);
        let bit = |(position, member): (usize, &str)| u64::from(held(member)) << position;
        Ok(unsigned_from_bits(members.split(',').enumerate().map(bit).sum::<u64>() as i64))
    }),
    // `set_text(value)`: the text of a SET value, omitting the member that is an empty string.
    ("set_text", |args, _| {
        let text = args.text(0)?;
        let members: Vec<&str> = text.split(',').filter(|member| !member.is_empty()).collect();
        Ok(members.join(",").into())
    }),
    ("shift_left", |args, _| shift(args, u64::checked_shl)),
    ("shift_right", |args, _| shift(args, u64::checked_shr)),
    ("to_bits", |args, ctx| Ok(Value::Int(to_bits(args, ctx)?))),
    ("unsigned_math", unsigned_math),
    // Converts a value for comparison with integers above `i64::MAX`.
    ("unsigned_operand", |args, _| {
        let integer = match number(args, 0)? {
            NumericValue::Int(value) => return Ok(Value::Int(value)),
            NumericValue::Decimal(value, scale) => {
                power_of_ten(scale).filter(|unit| value % unit == 0).map(|unit| value / unit)
            }
            // Such integers are text in SQLite, which sorts after every double.
            NumericValue::Real(value) if value >= i64::MAX as f64 => return Ok(format!("{value:.0}").into()),
            NumericValue::BigDecimal(_) | NumericValue::Real(_) => None,
        };
        match integer {
            Some(integer) if integer <= i128::from(u64::MAX) => Ok(integer_value(integer)),
            _ => Ok(number(args, 0)?.to_f64().into()),
        }
    }),
    // Like `my_num`, but preserves every unsigned 64-bit integer.
    ("unsigned_num", |args, ctx| match args.text(0)?.trim_ascii().parse::<u64>() {
        Ok(integer) => Ok(integer_value(integer.into())),
        Err(_) => parse_numeric_prefix(args, ctx),
    }),
    // Like `my_num`, but preserves an integer that a double cannot represent exactly.
    ("whole_num", |args, ctx| {
        let text = args.text(0)?;
        match text.trim_ascii().parse::<i64>() {
            Ok(integer) if integer.unsigned_abs() > 1 << 53 => Ok(Value::Int(integer)),
            _ => parse_numeric_prefix(args, ctx),
        }
    }),
];

/// `my_num(text, 'all' | 'two')`: parses the numeric prefix of a string. The optional second argument
/// suppresses the truncation warning: `all` for any trailing text, and `two` for exactly two trailing bytes.
fn parse_numeric_prefix(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (Cell::Text(bytes) | Cell::Bytes(bytes)) = args.get(0) else {
        return apply_float_function(args, |x| x);
    };
    let text = String::from_utf8_lossy(bytes);
    let (number, integer, rest) = parse_leading_number(&text);
    let ignore_rest = match args.get(1).text().as_deref() {
        Some("all") => true,
        Some(_) => rest.len() == 2,
        None => false,
    };
    if !integer && !ignore_rest && !text.trim_ascii().is_empty() {
        super::warn_truncated(ctx, "DOUBLE", &text);
    }
    // Clamp a string that overflows a double.
    Ok(number.clamp(f64::MIN, f64::MAX).into())
}

/// An integer, decimal or floating-point operand.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum NumericValue {
    Int(i64),
    /// `(digits, scale)`, representing digits / 10^scale.
    Decimal(i128, u32),
    /// An exact number too long for an `i128`, with its approximate value; see [`BigDecimal`].
    BigDecimal(f64),
    Real(f64),
}

fn power_of_ten(n: u32) -> Option<i128> {
    10_i128.checked_pow(n)
}

/// A fast path of `parse_decimal` for up to 18 digits without whitespace, which covers almost all decimals.
fn parse_short_decimal(text: &[u8]) -> Option<(i64, u32)> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    if digits.len() > 18 {
        return None;
    }
    let (mut value, mut point) = (0, None);
    for (position, c) in digits.iter().enumerate() {
        match c {
            b'0'..=b'9' => value = value * 10 + i64::from(c - b'0'),
            b'.' if point.is_none() => point = Some(position),
            _ => return None,
        }
    }
    let scale = point.map_or(0, |point| digits.len() - point - 1);
    let any = digits.len() > usize::from(point.is_some());
    any.then_some((if digits.len() < text.len() { -value } else { value }, scale as u32))
}

/// Parses `[-]digits[.digits]`. Returns `None` for other input or more than 38 digits.
pub(super) fn parse_decimal(text: &str) -> Option<(i128, u32)> {
    let text = text.trim();
    let (negative, digits) = (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text));
    let (mut value, mut scale, mut point, mut any) = (0_i128, 0, false, false);
    for c in digits.bytes() {
        match c {
            b'.' if !point => point = true,
            b'0'..=b'9' => {
                value = value.checked_mul(10)?.checked_add(i128::from(c - b'0'))?;
                scale += u32::from(point);
                any = true;
            }
            _ => return None,
        }
    }
    any.then_some((if negative { -value } else { value }, scale))
}

/// Formats a decimal in canonical form.
pub(super) fn decimal_text(value: i128, scale: u32) -> String {
    let scale = scale as usize;
    let digits = format!("{:0>width$}", value.unsigned_abs(), width = scale + 1);
    let (integer, fraction) = digits.split_at(digits.len() - scale);
    let sign = if value < 0 { "-" } else { "" };
    if scale == 0 { format!("{sign}{integer}") } else { format!("{sign}{integer}.{fraction}") }
}

/// Divides, rounding half away from zero.
fn divide_rounded(value: i128, by: i128) -> i128 {
    let (quotient, rest) = (value / by, value % by);
    let away = (rest.unsigned_abs() * 2) >= by.unsigned_abs();
    if away { quotient + (if (value < 0) == (by < 0) { 1 } else { -1 }) } else { quotient }
}

/// Changes a decimal's scale, rounding half away from zero.
pub(super) fn rescale(value: i128, from: u32, to: u32) -> Option<i128> {
    if to == from {
        Some(value)
    } else if to > from {
        value.checked_mul(power_of_ten(to - from)?)
    } else {
        Some(divide_rounded(value, power_of_ten(from - to)?))
    }
}

fn bigint_overflow_error() -> NullOrError {
    SqlError::value_out_of_range("BIGINT", "the expression").into()
}

fn bigint(value: i128) -> FunctionResult {
    i64::try_from(value).map(Value::Int).map_err(|_| bigint_overflow_error())
}

impl NumericValue {
    pub(super) fn from_cell(arg: Cell<'_>) -> Option<Self> {
        Some(match arg {
            Cell::Null => return None,
            Cell::Int(value) => Self::Int(value),
            Cell::Double(value) => Self::Real(value),
            Cell::Text(bytes) | Cell::Bytes(bytes) => {
                if let Some((value, scale)) = parse_short_decimal(bytes) {
                    return Some(Self::Decimal(i128::from(value), scale));
                }
                let text = String::from_utf8_lossy(bytes);
                match parse_decimal(&text) {
                    Some((value, scale)) => Self::Decimal(value, scale),
                    None if BigDecimal::parse(arg).is_some() => Self::BigDecimal(parse_leading_double(&text)),
                    None => Self::Real(parse_leading_double(&text)),
                }
            }
        })
    }
    fn to_f64(self) -> f64 {
        match self {
            Self::Int(value) => value as f64,
            Self::Decimal(value, scale) => decimal_text(value, scale).parse().unwrap_or(0.0),
            Self::BigDecimal(value) | Self::Real(value) => value,
        }
    }
    fn is_real(self) -> bool {
        matches!(self, Self::Real(_))
    }
    fn decimal_parts(self) -> Option<(i128, u32)> {
        match self {
            Self::Int(value) => Some((i128::from(value), 0)),
            Self::Decimal(value, scale) => Some((value, scale)),
            Self::BigDecimal(_) | Self::Real(_) => None,
        }
    }
}

/// Reads an argument as an arbitrary-precision decimal.
pub(super) fn big_decimal_arg(args: &Args<'_>, at: usize) -> FunctionResult<BigDecimal> {
    BigDecimal::parse(args.get(at)).ok_or(NullOrError::Null)
}

/// Reads the first two arguments as arbitrary-precision decimals with a common scale.
fn aligned_big_decimals(args: &Args<'_>) -> FunctionResult<(BigInt, BigInt, u32)> {
    let (a, b) = (big_decimal_arg(args, 0)?, big_decimal_arg(args, 1)?);
    let scale = a.scale.max(b.scale);
    Ok((a.digits_at_scale(scale, false), b.digits_at_scale(scale, false), scale))
}

pub(super) fn number(args: &Args<'_>, at: usize) -> FunctionResult<NumericValue> {
    NumericValue::from_cell(args.get(at)).ok_or(NullOrError::Null)
}

fn decimal_result(value: i128, scale: u32) -> FunctionResult {
    Ok(Value::Text(decimal_text(value, scale)))
}

/// Returns a double result, or error 1690 if it overflowed.
fn finite_result(value: f64) -> FunctionResult {
    if value.is_infinite() {
        return Err(SqlError::value_out_of_range("DOUBLE", "the expression").into());
    }
    Ok(value.into())
}

/// Applies a floating-point function. An undefined result is NULL, and overflow is an error.
fn apply_float_function(args: &Args<'_>, function: fn(f64) -> f64) -> FunctionResult {
    finite_result(function(args.double(0)?))
}

/// Computes a logarithm. A non-positive argument yields NULL and a warning.
fn logarithm(
    args: &Args<'_>,
    at: usize,
    function: fn(f64) -> f64,
    ctx: &SessionContext,
) -> FunctionResult<f64> {
    let x = args.double(at)?;
    if x > 0.0 {
        return Ok(function(x));
    }
    ctx.session.lock().warn(
        WarningLevel::Warning,
        ER_INVALID_ARGUMENT_FOR_LOGARITHM,
        "Invalid argument for logarithm",
    );
    Err(NullOrError::Null)
}

fn number_pair(args: &Args<'_>) -> FunctionResult<(NumericValue, NumericValue)> {
    Ok((number(args, 0)?, number(args, 1)?))
}

/// Shifts bits. A negative count, or one of 64 or more, yields 0.
fn shift(args: &Args<'_>, by: fn(u64, u32) -> Option<u64>) -> FunctionResult {
    let (value, places) = (args.int(0)? as u64, u32::try_from(args.int(1)?).unwrap_or(64));
    Ok(Value::Int(by(value, places).unwrap_or(0) as i64))
}

/// Yields NULL, with a warning if `sql_mode` has ERROR_FOR_DIVISION_BY_ZERO.
fn division_by_zero(ctx: &SessionContext) -> NullOrError {
    let mut session = ctx.session.lock();
    if session.variables.sql_mode().contains(SqlMode::ERROR_FOR_DIVISION_BY_ZERO) {
        session.warn(WarningLevel::Warning, ER_DIVISION_BY_ZERO, "Division by 0");
    }
    NullOrError::Null
}

/// Reads the operands of a division, and yields NULL if the divisor is zero.
fn dividend_and_divisor(
    args: &Args<'_>,
    ctx: &SessionContext,
) -> FunctionResult<(NumericValue, NumericValue)> {
    let (a, b) = number_pair(args)?;
    let zero = b.decimal_parts().map_or_else(|| b.to_f64() == 0.0, |(value, _)| value == 0);
    if zero { Err(division_by_zero(ctx)) } else { Ok((a, b)) }
}

/// Converts two exact numbers to a common scale.
fn align_scales(a: NumericValue, b: NumericValue) -> Option<(i128, i128, u32)> {
    let ((x, s), (y, t)) = (a.decimal_parts()?, b.decimal_parts()?);
    let scale = s.max(t);
    Some((x.checked_mul(power_of_ten(scale - s)?)?, y.checked_mul(power_of_ten(scale - t)?)?, scale))
}

fn add_or_subtract(
    args: &Args<'_>,
    integers: fn(i64, i64) -> Option<i64>,
    decimals: fn(i128, i128) -> Option<i128>,
    big_decimals: fn(BigInt, BigInt) -> BigInt,
    reals: fn(f64, f64) -> f64,
) -> FunctionResult {
    match number_pair(args)? {
        (NumericValue::Int(x), NumericValue::Int(y)) => {
            integers(x, y).map(Value::Int).ok_or_else(bigint_overflow_error)
        }
        (a @ NumericValue::Real(_), b) | (a, b @ NumericValue::Real(_)) => {
            finite_result(reals(a.to_f64(), b.to_f64()))
        }
        (a, b) => match align_scales(a, b).and_then(|(x, y, scale)| Some((decimals(x, y)?, scale))) {
            Some((value, scale)) => decimal_result(value, scale),
            None => {
                let (x, y, scale) = aligned_big_decimals(args)?;
                BigDecimal { digits: big_decimals(x, y), scale }.to_value()
            }
        },
    }
}

fn mul(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (a, b) = number_pair(args)?;
    if let (NumericValue::Int(x), NumericValue::Int(y)) = (a, b) {
        return x.checked_mul(y).map(Value::Int).ok_or_else(bigint_overflow_error);
    }
    if a.is_real() || b.is_real() {
        return finite_result(a.to_f64() * b.to_f64());
    }
    let exact = a.decimal_parts().zip(b.decimal_parts()).and_then(|((x, s), (y, t))| {
        let scale = (s + t).min(30);
        Some((rescale(x.checked_mul(y)?, s + t, scale)?, scale))
    });
    if let Some((product, scale)) = exact {
        return decimal_result(product, scale);
    }
    let (a, b) = (big_decimal_arg(args, 0)?, big_decimal_arg(args, 1)?);
    let product = BigDecimal { digits: a.digits * b.digits, scale: a.scale + b.scale };
    product.rounded(product.scale.min(30)).to_value()
}

/// `num_div(a, b[, div_precision_increment])`. Without the increment, an exact quotient is truncated to an integer.
fn div(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    let scale = if args.len() > 2 { scale_of_quotient(args)? } else { 0 };
    if a.is_real() || b.is_real() {
        return finite_result(a.to_f64() / b.to_f64());
    }
    let parts = a.decimal_parts().zip(b.decimal_parts());
    match parts.and_then(|((x, s), (y, t))| {
        Some(x.checked_mul(power_of_ten(t + scale)?)? / y.checked_mul(power_of_ten(s)?)?)
    }) {
        Some(value) => decimal_result(value, scale),
        None => big_decimal_arg(args, 0)?.divide(&big_decimal_arg(args, 1)?, scale).to_value(),
    }
}

fn integer_divide(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    if let Some((x, y, _)) = align_scales(a, b) {
        return bigint(x / y);
    }
    // Doubles are divided using their shortest decimal representation.
    let digits = |number: NumericValue, at: usize| match number {
        NumericValue::Real(value) => BigDecimal::parse(Cell::Text(shortest_decimal(value).as_bytes()))
            .ok_or_else(bigint_overflow_error),
        _ => big_decimal_arg(args, at),
    };
    i64::try_from(digits(a, 0)?.divide(&digits(b, 1)?, 0).digits)
        .map(Value::Int)
        .map_err(|_| bigint_overflow_error())
}

fn modulo(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    if let (NumericValue::Int(x), NumericValue::Int(y)) = (a, b) {
        return Ok(Value::Int(x.wrapping_rem(y)));
    }
    match align_scales(a, b) {
        Some((x, y, scale)) => decimal_result(x % y, scale),
        None if a.is_real() || b.is_real() => Ok((a.to_f64() % b.to_f64()).into()),
        None => {
            let (x, y, scale) = aligned_big_decimals(args)?;
            BigDecimal { digits: x % y, scale }.to_value()
        }
    }
}

fn abs_or_negate(
    args: &Args<'_>,
    integers: fn(i64) -> Option<i64>,
    decimals: fn(i128) -> i128,
    reals: fn(f64) -> f64,
) -> FunctionResult {
    match number(args, 0)? {
        NumericValue::Int(value) => integers(value).map(Value::Int).ok_or_else(bigint_overflow_error),
        NumericValue::Decimal(value, scale) => decimal_result(decimals(value), scale),
        NumericValue::BigDecimal(value) => {
            let number = big_decimal_arg(args, 0)?;
            let changes = (reals(value) < 0.0) != (value < 0.0);
            BigDecimal { digits: if changes { -number.digits } else { number.digits }, ..number }.to_value()
        }
        NumericValue::Real(value) => Ok(Value::Double(reals(value))),
    }
}

/// Implements FLOOR and CEILING. A result outside the BIGINT range stays a decimal.
fn round_to_integer(
    args: &Args<'_>,
    decimals: fn(i128, i128) -> i128,
    reals: fn(f64) -> f64,
) -> FunctionResult {
    match number(args, 0)? {
        NumericValue::Int(value) => Ok(Value::Int(value)),
        NumericValue::Decimal(value, scale) => {
            Ok(integer_value(decimals(value, power_of_ten(scale).ok_or_else(decimal_overflow_error)?)))
        }
        NumericValue::BigDecimal(_) => {
            let number = big_decimal_arg(args, 0)?;
            let cut = number.digits_at_scale(0, true);
            let rest = &number.digits
                - &cut * BigDecimal { digits: 1.into(), scale: 0 }.digits_at_scale(number.scale, true);
            // If a fraction was dropped, adjust by one in the rounding direction.
            let step = decimals(if rest < BigInt::default() { -1 } else { 1 }, 2);
            let integer = if rest == BigInt::default() { cut } else { cut + step };
            BigDecimal { digits: integer, scale: 0 }.to_value()
        }
        NumericValue::Real(value) => Ok(reals(value).into()),
    }
}

/// Implements ROUND and TRUNCATE. The callback `divide` removes the excess digits of exact numbers, and
/// `round_real` removes those of doubles.
fn round_or_truncate(
    args: &Args<'_>,
    divide: fn(i128, i128) -> i128,
    round_real: fn(f64) -> f64,
) -> FunctionResult {
    let (number, digits) = (number(args, 0)?, args.int(1)?.clamp(-308, 309) as i32);
    let without =
        |value: i128, places: u32| power_of_ten(places).map_or(0, |unit| divide(value, unit) * unit);
    match number {
        NumericValue::Int(value) if digits >= 0 => Ok(Value::Int(value)),
        NumericValue::Int(value) => bigint(without(i128::from(value), digits.unsigned_abs())),
        // Find out whether this is ROUND or TRUNCATE: `divide(1, 2)` is 0 when truncating and 1 when
        // rounding.
        NumericValue::Decimal(..) | NumericValue::BigDecimal(_) => {
            big_decimal_arg(args, 0)?.round_or_truncate(digits, divide(1, 2) == 0).to_value()
        }
        NumericValue::Real(value) => Ok(round_double(value, digits, round_real).into()),
    }
}

/// Scales by a power of ten and back, as MySQL does. A negative power is not exact, so it divides instead.
pub(super) fn round_double(value: f64, digits: i32, round: fn(f64) -> f64) -> f64 {
    let factor = 10_f64.powf(digits.abs().into());
    match value * factor {
        _ if digits < 0 => round(value / factor) * factor,
        scaled if scaled.is_finite() => round(scaled) / factor,
        _ => value,
    }
}

/// `dec_cast(x, precision, scale)`: casts to DECIMAL, clamping values that exceed the precision.
fn cast_decimal(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let number = number(args, 0)?;
    if let (NumericValue::Real(_), Cell::Text(bytes)) = (number, args.get(0)) {
        let text = String::from_utf8_lossy(bytes);
        if !parse_leading_number(&text).1 {
            super::warn_truncated(ctx, "DECIMAL", &text);
        }
    }
    let precision = args.get(1).int().unwrap_or(65).clamp(1, 65) as u32;
    let scale = args.get(2).int().unwrap_or(0).clamp(0, 30) as u32;
    if let Some(value) = number.decimal_parts().and_then(|(value, from)| rescale(value, from, scale))
        && let Some(limit) = power_of_ten(precision)
    {
        if value.abs() >= limit {
            warn_out_of_range(ctx);
        }
        return decimal_result(value.clamp(1 - limit, limit - 1), scale);
    }
    let number = match number {
        // A string with an exponent or trailing text keeps the digits that a double would lose.
        NumericValue::Real(value) if value.abs() < 1e66 && matches!(args.get(0), Cell::Text(_)) => {
            let text = column_conversion::decimal_text(&decimal_parts(&args.bytes(0)?).0, scale as _);
            BigDecimal::parse(Cell::Text(text.as_bytes()))
        }
        // Round the shortest decimal representation, not the binary value.
        NumericValue::Real(value) => BigDecimal::parse(Cell::Text(shortest_decimal(value).as_bytes())),
        _ => BigDecimal::parse(args.get(0)),
    };
    let number = number.ok_or(NullOrError::Null)?.rounded(scale);
    let nearest = number.clone().clamp_to_precision(precision);
    if nearest != number {
        warn_out_of_range(ctx);
    }
    nearest.to_value()
}

fn warn_out_of_range(ctx: &SessionContext) {
    let text = "Out of range value for column '(null)' at row 1";
    ctx.session.lock().warn(WarningLevel::Warning, ER_WARN_DATA_OUT_OF_RANGE, text);
}

/// `unsigned_math(operator, a, b)`: integer arithmetic where one operand, and therefore the result, is
/// unsigned.
fn unsigned_math(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let out_of_range =
        || NullOrError::from(SqlError::value_out_of_range("BIGINT UNSIGNED", "the expression"));
    let integer = |at: usize| -> FunctionResult<i128> {
        let (value, scale) = number(args, at)?.decimal_parts().ok_or_else(out_of_range)?;
        rescale(value, scale, 0).ok_or_else(out_of_range)
    };
    let (a, b) = (integer(1)?, integer(2)?);
    let result = match &*args.text(0)? {
        "/" | "%" if b == 0 => return Err(division_by_zero(ctx)),
        "+" => a + b,
        "-" => a - b,
        "*" => a.checked_mul(b).ok_or_else(out_of_range)?,
        "/" => a / b,
        // The remainder has the sign of the dividend, which may be signed.
        _ => return Ok(integer_value(a % b)),
    };
    u64::try_from(result).map(|_| integer_value(result)).map_err(|_| out_of_range())
}

/// Rounds a decimal to an integer and clamps it to the target range.
fn cast_integer(args: &Args<'_>, largest: i128) -> FunctionResult<i128> {
    let Cell::Text(bytes) = args.get(0) else { return Ok(args.int(0)?.into()) };
    Ok(rounded_integer(&decimal_parts(bytes).0).clamp(i128::from(i64::MIN), largest))
}

/// Converts an argument to a 64-bit pattern, using the leading integer of a string. Values from 2^63 to 2^64 -
/// 1 appear negative.
fn to_bits(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult<i64> {
    let text = match args.get(0) {
        Cell::Text(bytes) | Cell::Bytes(bytes) => String::from_utf8_lossy(bytes),
        _ => return args.int(0),
    };
    if text.trim_ascii().parse::<i64>().is_err() && text.trim_ascii().parse::<u64>().is_err() {
        super::warn_truncated(ctx, "INTEGER", &text);
    }
    // Values above `i64::MAX` keep their bit pattern.
    Ok(leading_integer(&text).clamp(i128::from(i64::MIN), i128::from(u64::MAX)) as i64)
}

fn leading_integer(text: &str) -> i128 {
    let text = text.trim_start();
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text).bytes().take_while(u8::is_ascii_digit);
    let size =
        digits.fold(0i128, |all, digit| all.saturating_mul(10).saturating_add(i128::from(digit - b'0')));
    if text.starts_with('-') { -size } else { size }
}

/// Interprets 64 bits as an unsigned integer. A value above `i64::MAX` becomes a string, which SQLite sorts
/// after all integers.
pub(super) fn unsigned_from_bits(bits: i64) -> Value {
    if bits >= 0 { Value::Int(bits) } else { Value::Text((bits as u64).to_string()) }
}

/// Computes the AVG of decimals as `dec_average('sum count', scale)`. The first argument holds the sum and
/// the row count, separated by a space.
fn average(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let text = args.text(0)?;
    let scale = args.get(1).int().unwrap_or(4).clamp(0, 30) as u32;
    let (total, count) = text.split_once(' ').ok_or(NullOrError::Null)?;
    let [total, count] = [total, count].map(|number| BigDecimal::parse(Cell::Text(number.as_bytes())));
    let (total, count) = total.zip(count).ok_or(NullOrError::Null)?;
    total.divide(&count, scale.max(total.scale)).to_value()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_parse_format_and_round_half_away_from_zero() {
        assert_eq!(parse_decimal("-12.50"), Some((-1250, 2)));
        assert_eq!(parse_decimal("1e3"), None);
        assert_eq!(decimal_text(-5, 2), "-0.05");
        assert_eq!(rescale(-25, 1, 0), Some(-3));
        assert_eq!(rescale(1005, 3, 2), Some(101));
    }
}
