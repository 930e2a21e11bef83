//! Numbers: exact decimals as text, integers that do not overflow silently.

use node_sql_catalog::context::{Context, Level};
use node_sql_catalog::convert::integer_value;
use node_sql_catalog::encoding::Cell;
use node_sql_types::error::SqlError;
use node_sql_types::numeric_order::{leading_double, leading_number};
use node_sql_types::types::{Value, format_float};
use num_bigint::BigInt;

use super::raw::{Args, Outcome, Scalar, Stop};
use super::signature::{Function, function};
use super::text::count;
use super::wide::{Wide, out_of_range};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("acos(real) double?", |args, _| real(args, f64::acos)),
    function("asin(real) double?", |args, _| real(args, f64::asin)),
    function("atan atan2(real[, real]) double?", |args, _| match args.len() {
        2 => Ok(args.double(0)?.atan2(args.double(1)?).into()),
        _ => real(args, f64::atan),
    }),
    function("bin(text) text? 64", |args, ctx| in_base(&args.text(0)?, 10, 2, ctx)).length(|_| Some(65)),
    function("bit_count(text) int", |args, _| {
        let ones = match args.get(0) {
            Cell::Bytes(bytes) => bytes.iter().map(|byte| byte.count_ones()).sum(),
            _ => args.int(0)?.count_ones(),
        };
        Ok(Value::Int(ones.into()))
    }),
    // `CONV(digits, from, to)`
    function("conv(text, whole, whole) text? 64", |args, ctx| {
        // Of a base MySQL keeps 32 bits.
        let base = |at: usize| args.int(at).map(|base| i64::from(base as i32));
        in_base(&args.text(0)?, base(1)?, base(2)?, ctx)
    })
    .length(|_| Some(65)),
    function("cos(real) double?", |args, _| real(args, f64::cos)),
    function("cot(real) double?", |args, _| real(args, |x| 1.0 / x.tan())),
    function("degrees(real) double", |args, _| real(args, f64::to_degrees)),
    function("exp(real) double?", |args, _| real(args, f64::exp)),
    function("format(whole, whole[, text]) text 120", format)
        .length(|it| Some(it.characters(0) / 3 + 32 + it.characters(0))),
    function("ln(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::ln, ctx)?.into())),
    function("log(real[, real]) double?", |args, ctx| {
        let first = logarithm(args, 0, f64::ln, ctx)?;
        match args.len() {
            2 if first == 0.0 => Err(by_zero(ctx)),
            2 => Ok((logarithm(args, 1, f64::ln, ctx)? / first).into()),
            _ => Ok(first.into()),
        }
    }),
    function("log10(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::log10, ctx)?.into())),
    function("log2(real) double?", |args, ctx| Ok(logarithm(args, 0, f64::log2, ctx)?.into())),
    function("oct(text) text? 64", |args, ctx| in_base(&args.text(0)?, 10, 8, ctx)).length(|_| Some(65)),
    function("pi() double!", |_, _| Ok(std::f64::consts::PI.into())),
    function("pow power(real, real) double?", |args, _| {
        let value = args.double(0)?.powf(args.double(1)?);
        let error = SqlError::value_out_of_range;
        if value.is_finite() { Ok(Value::Double(value)) } else { Err(error("DOUBLE", "pow()").into()) }
    }),
    function("radians(real) double", |args, _| real(args, f64::to_radians)),
    function("sin(real) double?", |args, _| real(args, f64::sin)),
    function("sqrt(real) double?", |args, _| real(args, f64::sqrt)),
    function("tan(real) double?", |args, _| real(args, f64::tan)),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[
    ("bit_xor_of", |args, _| Ok(Value::Int(args.int(0)? ^ args.int(1)?))),
    ("to_float", |args, _| match args.double(0)? as f32 {
        value if value.is_finite() => Ok(f64::from(value).into()),
        _ => Err(SqlError::value_out_of_range("DOUBLE", "the expression").into()),
    }),
    ("in_bigint", |args, _| match args.double(0)? {
        value if value.abs() < 2_f64.powi(63) => Ok(value.into()),
        _ => Err(big()),
    }),
    // `in_range(number, low, high, column)`: as strict as a column of a table.
    ("in_range", |args, ctx| {
        let (number, low, high) = (args.int(0)?, args.int(1)?, args.int(2)?);
        if (low..=high).contains(&number) || !ctx.session.lock().variables.strict() {
            return Ok(Value::Int(number.clamp(low, high)));
        }
        Err(SqlError::out_of_range(&args.text(3)?, 1).into())
    }),
    ("cast_int", |args, _| Ok(Value::Int(cast_integer(args, i64::MAX.into())? as i64))),
    ("cast_unsigned", |args, _| Ok(unsigned(cast_integer(args, u64::MAX.into())? as i64))),
    // `number_text(number, digits, decimals)`: with zeros in front, or so many digits after the point.
    ("number_text", |args, _| {
        let (digits, decimals) = (count(args, 1)?, count(args, 2)?);
        Ok(match args.get(0) {
            Cell::Double(number) => fixed_text(number, decimals).into(),
            _ => format!("{:0>digits$}", args.text(0)?).into(),
        })
    }),
    ("dec_average", average),
    ("dec_cast", cast_decimal),
    // `dec_shown(x, scale)`: of the client's parameters some make a quotient a double, which it stays.
    ("dec_shown", |args, _| {
        let scale = args.get(1).int().unwrap_or(0).clamp(0, 30) as u32;
        let number = number(args, 0)?;
        match number.parts().and_then(|(value, from)| rescale(value, from, scale)) {
            Some(value) => decimal(value, scale),
            None if number.is_real() => Ok(args.double(0)?.into()),
            None => wide(args, 0)?.rounded(scale).shown(),
        }
    }),
    ("float_text", |args, _| Ok(format_float(args.double(0)? as f32).into())),
    ("my_interval", |args, _| {
        let Ok(value) = args.double(0) else { return Ok(Value::Int(-1)) };
        // One that is NULL is passed over.
        let reached = |n: &usize| args.get(*n).double().is_none_or(|limit| value >= limit);
        Ok(Value::Int((1..args.len()).take_while(reached).count() as i64))
    }),
    ("my_num", my_num),
    ("num_abs", |args, _| with_sign(args, i64::checked_abs, i128::abs, f64::abs)),
    ("num_add", |args, _| sum(args, i64::checked_add, i128::checked_add, |x, y| x + y, |x, y| x + y)),
    ("num_ceil", |args, _| to_whole(args, |value, unit| -(-value).div_euclid(unit), f64::ceil)),
    ("num_div", div),
    ("num_floor", |args, _| to_whole(args, i128::div_euclid, f64::floor)),
    ("num_idiv", integer_divide),
    ("num_mod", modulo),
    ("num_mul", mul),
    ("num_neg", |args, _| with_sign(args, i64::checked_neg, |x| -x, |x| -x)),
    ("num_round", |args, _| shorten(args, divide_rounded, f64::round_ties_even)),
    ("num_sign", |args, _| {
        let value = number(args, 0)?.double();
        Ok(Value::Int(i64::from(value > 0.0) - i64::from(value < 0.0)))
    }),
    ("num_sub", |args, _| sum(args, i64::checked_sub, i128::checked_sub, |x, y| x - y, |x, y| x - y)),
    ("num_truncate", |args, _| shorten(args, |value, unit| value / unit, f64::trunc)),
    ("of_bits", |args, _| Ok(unsigned(args.int(0)?))),
    // `quantified(all, found, rows)`: what ALL or ANY says once it is known whether the comparison with the least or greatest
    // row holds, and whether there are rows: 0 for none, NULL if one is.
    ("quantified", |args, _| {
        let (all, found) = (args.int(0)?, args.get(1));
        Ok(match (found.int(), args.get(2).int()) {
            (Some(found), _) if found != all => Value::Int(found),
            (_, Some(0)) => Value::Int(all),
            (Some(found), Some(_)) => Value::Int(found),
            _ => Value::Null,
        })
    }),
    // `set_number(value, 'member,…')`: its bits.
    ("set_number", |args, _| {
        let (value, members) = (args.text(0)?, args.text(1)?);
        if value.is_empty() {
            return Ok(Value::Int(0));
        }
        let held = |member: &str| value.split(',').any(|one| one == member);
        let bit = |(place, member): (usize, &str)| u64::from(held(member)) << place;
        Ok(unsigned(members.split(',').enumerate().map(bit).sum::<u64>() as i64))
    }),
    // `set_text(value)`: without the member that is ''.
    ("set_text", |args, _| {
        let text = args.text(0)?;
        let members: Vec<&str> = text.split(',').filter(|member| !member.is_empty()).collect();
        Ok(members.join(",").into())
    }),
    ("shift_left", |args, _| shift(args, u64::checked_shl)),
    ("shift_right", |args, _| shift(args, u64::checked_shr)),
    ("to_bits", |args, ctx| Ok(Value::Int(to_bits(args, ctx)?))),
    ("unsigned_math", unsigned_math),
    // What integers above i64::MAX are compared with.
    ("unsigned_operand", |args, _| {
        let whole = match number(args, 0)? {
            Number::Int(value) => return Ok(Value::Int(value)),
            Number::Dec(value, scale) => {
                power(scale).filter(|unit| value % unit == 0).map(|unit| value / unit)
            }
            Number::Long(_) | Number::Real(_) => None,
        };
        match whole {
            Some(whole) if whole <= i128::from(u64::MAX) => Ok(integer_value(whole)),
            _ => Ok(number(args, 0)?.double().into()),
        }
    }),
    // `my_num`, but an integer that no double is stays one.
    ("whole_num", |args, ctx| {
        let text = args.text(0)?;
        match text.trim_ascii().parse::<i64>() {
            Ok(whole) if whole.unsigned_abs() > 1 << 53 => Ok(Value::Int(whole)),
            _ => my_num(args, ctx),
        }
    }),
];

/// `my_num(text, 'all' | 'two')`: the number that a text begins with, and what may follow it without a warning.
fn my_num(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (Cell::Text(bytes) | Cell::Bytes(bytes)) = args.get(0) else { return real(args, |x| x) };
    let text = String::from_utf8_lossy(bytes);
    let (number, whole, rest) = leading_number(&text);
    let overlooked = match args.get(1).text().as_deref() {
        Some("all") => true,
        Some(_) => rest.len() == 2,
        None => false,
    };
    if !whole && !overlooked && !text.trim_ascii().is_empty() {
        super::warn_of_cut(ctx, "DOUBLE", &text);
    }
    // The text of one that is too large.
    Ok(number.clamp(f64::MIN, f64::MAX).into())
}

/// A number of any kind.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Number {
    Int(i64),
    /// `(digits, scale)`: digits / 10^scale.
    Dec(i128, u32),
    /// An exact one with more digits than that, and what it is about: see [`Wide`].
    Long(f64),
    Real(f64),
}

fn power(n: u32) -> Option<i128> {
    10_i128.checked_pow(n)
}

/// The same of up to 18 digits and nothing around them, as nearly all decimals are.
fn parse_short(text: &[u8]) -> Option<(i64, u32)> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    if digits.len() > 18 {
        return None;
    }
    let (mut value, mut point) = (0, None);
    for (place, c) in digits.iter().enumerate() {
        match c {
            b'0'..=b'9' => value = value * 10 + i64::from(c - b'0'),
            b'.' if point.is_none() => point = Some(place),
            _ => return None,
        }
    }
    let scale = point.map_or(0, |point| digits.len() - point - 1);
    let any = digits.len() > usize::from(point.is_some());
    any.then_some((if digits.len() < text.len() { -value } else { value }, scale as u32))
}

/// Reads `[-]digits[.digits]`; `None` for anything else or more digits than 38.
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

/// The canonical text of a decimal.
pub(super) fn decimal_text(value: i128, scale: u32) -> String {
    let scale = scale as usize;
    let digits = format!("{:0>width$}", value.unsigned_abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if value < 0 { "-" } else { "" };
    if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}

/// A double with so many digits after the point: zeros follow those that tell it from all others.
fn fixed_text(value: f64, decimals: usize) -> String {
    let shortest = value.to_string();
    let own = shortest.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    match own <= decimals {
        true if decimals == 0 => shortest,
        true => format!("{shortest}{}{:0<2$}", if own == 0 { "." } else { "" }, "", decimals - own),
        false => format!("{value:.decimals$}"),
    }
}

/// Divides, rounding half away from zero.
fn divide_rounded(value: i128, by: i128) -> i128 {
    let (quotient, rest) = (value / by, value % by);
    let away = (rest.unsigned_abs() * 2) >= by.unsigned_abs();
    if away { quotient + (if (value < 0) == (by < 0) { 1 } else { -1 }) } else { quotient }
}

/// Brings a decimal to a scale, rounding half away from zero.
pub(super) fn rescale(value: i128, from: u32, to: u32) -> Option<i128> {
    if to == from {
        Some(value)
    } else if to > from {
        value.checked_mul(power(to - from)?)
    } else {
        Some(divide_rounded(value, power(from - to)?))
    }
}

fn big() -> Stop {
    SqlError::value_out_of_range("BIGINT", "the expression").into()
}

fn bigint(value: i128) -> Outcome {
    i64::try_from(value).map(Value::Int).map_err(|_| big())
}

impl Number {
    pub(super) fn of(arg: Cell<'_>) -> Option<Self> {
        Some(match arg {
            Cell::Null => return None,
            Cell::Int(value) => Self::Int(value),
            Cell::Double(value) => Self::Real(value),
            Cell::Text(bytes) | Cell::Bytes(bytes) => {
                if let Some((value, scale)) = parse_short(bytes) {
                    return Some(Self::Dec(i128::from(value), scale));
                }
                let text = String::from_utf8_lossy(bytes);
                match parse_decimal(&text) {
                    Some((value, scale)) => Self::Dec(value, scale),
                    None if Wide::read(arg).is_some() => Self::Long(leading_double(&text)),
                    None => Self::Real(leading_double(&text)),
                }
            }
        })
    }
    fn double(self) -> f64 {
        match self {
            Self::Int(value) => value as f64,
            Self::Dec(value, scale) => decimal_text(value, scale).parse().unwrap_or(0.0),
            Self::Long(value) | Self::Real(value) => value,
        }
    }
    fn is_real(self) -> bool {
        matches!(self, Self::Real(_))
    }
    fn parts(self) -> Option<(i128, u32)> {
        match self {
            Self::Int(value) => Some((i128::from(value), 0)),
            Self::Dec(value, scale) => Some((value, scale)),
            Self::Long(_) | Self::Real(_) => None,
        }
    }
}

/// The same with room for all its digits.
fn wide(args: &Args<'_>, at: usize) -> Outcome<Wide> {
    Wide::read(args.get(at)).ok_or(Stop::Null)
}

/// Two of them at one scale.
fn wide_aligned(args: &Args<'_>) -> Outcome<(BigInt, BigInt, u32)> {
    let (a, b) = (wide(args, 0)?, wide(args, 1)?);
    let scale = a.scale.max(b.scale);
    Ok((a.at(scale, false), b.at(scale, false), scale))
}

fn number(args: &Args<'_>, at: usize) -> Outcome<Number> {
    Number::of(args.get(at)).ok_or(Stop::Null)
}

fn decimal(value: i128, scale: u32) -> Outcome {
    Ok(Value::Text(decimal_text(value, scale)))
}

/// 1690 for a real number that is too large.
fn finite(value: f64) -> Outcome {
    if value.is_infinite() {
        return Err(SqlError::value_out_of_range("DOUBLE", "the expression").into());
    }
    Ok(value.into())
}

/// A function of a real number: NULL where there is no result, an error where it is too large.
fn real(args: &Args<'_>, function: fn(f64) -> f64) -> Outcome {
    finite(function(args.double(0)?))
}

/// NULL and a warning for what has none.
fn logarithm(args: &Args<'_>, at: usize, function: fn(f64) -> f64, ctx: &Context) -> Outcome<f64> {
    let x = args.double(at)?;
    if x > 0.0 {
        return Ok(function(x));
    }
    ctx.session.lock().warn(Level::Warning, 3020, "Invalid argument for logarithm");
    Err(Stop::Null)
}

fn pair(args: &Args<'_>) -> Outcome<(Number, Number)> {
    Ok((number(args, 0)?, number(args, 1)?))
}

/// Bits moved by so many places; by more than there are, or by less than none, all are gone.
fn shift(args: &Args<'_>, by: fn(u64, u32) -> Option<u64>) -> Outcome {
    let (value, places) = (args.int(0)? as u64, u32::try_from(args.int(1)?).unwrap_or(64));
    Ok(Value::Int(by(value, places).unwrap_or(0) as i64))
}

/// What is divided by zero is NULL.
fn by_zero(ctx: &Context) -> Stop {
    let mut session = ctx.session.lock();
    if session.variables.sql_mode().contains("ERROR_FOR_DIVISION_BY_ZERO") {
        session.warn(Level::Warning, 1365, "Division by 0");
    }
    Stop::Null
}

/// A number and what it is divided by.
fn dividend_and_divisor(args: &Args<'_>, ctx: &Context) -> Outcome<(Number, Number)> {
    let (a, b) = pair(args)?;
    let zero = b.parts().map_or_else(|| b.double() == 0.0, |(value, _)| value == 0);
    if zero { Err(by_zero(ctx)) } else { Ok((a, b)) }
}

/// Two exact numbers at one scale.
fn aligned(a: Number, b: Number) -> Option<(i128, i128, u32)> {
    let ((x, s), (y, t)) = (a.parts()?, b.parts()?);
    let scale = s.max(t);
    Some((x.checked_mul(power(scale - s)?)?, y.checked_mul(power(scale - t)?)?, scale))
}

/// `a + b`, `a - b`.
fn sum(
    args: &Args<'_>,
    integers: fn(i64, i64) -> Option<i64>,
    decimals: fn(i128, i128) -> Option<i128>,
    wides: fn(BigInt, BigInt) -> BigInt,
    reals: fn(f64, f64) -> f64,
) -> Outcome {
    match pair(args)? {
        (Number::Int(x), Number::Int(y)) => integers(x, y).map(Value::Int).ok_or_else(big),
        (a @ Number::Real(_), b) | (a, b @ Number::Real(_)) => finite(reals(a.double(), b.double())),
        (a, b) => match aligned(a, b).and_then(|(x, y, scale)| Some((decimals(x, y)?, scale))) {
            Some((value, scale)) => decimal(value, scale),
            None => {
                let (x, y, scale) = wide_aligned(args)?;
                Wide { digits: wides(x, y), scale }.shown()
            }
        },
    }
}

fn mul(args: &Args<'_>, _: &Context) -> Outcome {
    let (a, b) = pair(args)?;
    if let (Number::Int(x), Number::Int(y)) = (a, b) {
        return x.checked_mul(y).map(Value::Int).ok_or_else(big);
    }
    if a.is_real() || b.is_real() {
        return finite(a.double() * b.double());
    }
    let exact = a.parts().zip(b.parts()).and_then(|((x, s), (y, t))| {
        let scale = (s + t).min(30);
        Some((rescale(x.checked_mul(y)?, s + t, scale)?, scale))
    });
    if let Some((product, scale)) = exact {
        return decimal(product, scale);
    }
    let (a, b) = (wide(args, 0)?, wide(args, 1)?);
    let product = Wide { digits: a.digits * b.digits, scale: a.scale + b.scale };
    product.rounded(product.scale.min(30)).shown()
}

/// `num_div(a, b, digits)`: those after the last are cut.
fn div(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    let scale = args.get(2).int().and_then(|s| u32::try_from(s).ok()).unwrap_or(4);
    if a.is_real() || b.is_real() {
        return finite(a.double() / b.double());
    }
    let parts = a.parts().zip(b.parts());
    match parts
        .and_then(|((x, s), (y, t))| Some(x.checked_mul(power(t + scale)?)? / y.checked_mul(power(s)?)?))
    {
        Some(value) => decimal(value, scale),
        None => wide(args, 0)?.over(&wide(args, 1)?, scale).shown(),
    }
}

fn integer_divide(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    if let Some((x, y, _)) = aligned(a, b) {
        return bigint(x / y);
    }
    // The digits that reals show are divided.
    let digits = |number: Number, at: usize| match number {
        Number::Real(value) => Wide::read(Cell::Text(value.to_string().as_bytes())).ok_or_else(big),
        _ => wide(args, at),
    };
    i64::try_from(digits(a, 0)?.over(&digits(b, 1)?, 0).digits).map(Value::Int).map_err(|_| big())
}

fn modulo(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (a, b) = dividend_and_divisor(args, ctx)?;
    if let (Number::Int(x), Number::Int(y)) = (a, b) {
        return Ok(Value::Int(x.wrapping_rem(y)));
    }
    match aligned(a, b) {
        Some((x, y, scale)) => decimal(x % y, scale),
        None if a.is_real() || b.is_real() => Ok((a.double() % b.double()).into()),
        None => {
            let (x, y, scale) = wide_aligned(args)?;
            Wide { digits: x % y, scale }.shown()
        }
    }
}

fn with_sign(
    args: &Args<'_>,
    integers: fn(i64) -> Option<i64>,
    decimals: fn(i128) -> i128,
    reals: fn(f64) -> f64,
) -> Outcome {
    match number(args, 0)? {
        Number::Int(value) => integers(value).map(Value::Int).ok_or_else(big),
        Number::Dec(value, scale) => decimal(decimals(value), scale),
        Number::Long(value) => {
            let number = wide(args, 0)?;
            let changes = (reals(value) < 0.0) != (value < 0.0);
            Wide { digits: if changes { -number.digits } else { number.digits }, ..number }.shown()
        }
        Number::Real(value) => Ok(Value::Double(reals(value))),
    }
}

/// FLOOR and CEILING. What no BIGINT holds stays a decimal.
fn to_whole(args: &Args<'_>, decimals: fn(i128, i128) -> i128, reals: fn(f64) -> f64) -> Outcome {
    match number(args, 0)? {
        Number::Int(value) => Ok(Value::Int(value)),
        Number::Dec(value, scale) => {
            Ok(integer_value(decimals(value, power(scale).ok_or_else(out_of_range)?)))
        }
        Number::Long(_) => {
            let number = wide(args, 0)?;
            let cut = number.at(0, true);
            let rest = &number.digits - &cut * Wide { digits: 1.into(), scale: 0 }.at(number.scale, true);
            // One more or one less where that is the way and something was cut.
            let step = decimals(if rest < BigInt::default() { -1 } else { 1 }, 2);
            let whole = if rest == BigInt::default() { cut } else { cut + step };
            Wide { digits: whole, scale: 0 }.shown()
        }
        Number::Real(value) => Ok(reals(value).into()),
    }
}

/// ROUND and TRUNCATE to so many digits: `divide` drops places of exact numbers, `whole` those of others.
fn shorten(args: &Args<'_>, divide: fn(i128, i128) -> i128, whole: fn(f64) -> f64) -> Outcome {
    let (number, digits) = (number(args, 0)?, args.int(1)?.clamp(-81, 81) as i32);
    let without = |value: i128, places: u32| power(places).map_or(0, |unit| divide(value, unit) * unit);
    match number {
        Number::Int(value) if digits >= 0 => Ok(Value::Int(value)),
        Number::Int(value) => bigint(without(i128::from(value), digits.unsigned_abs())),
        // What rounds makes one of a half and more.
        Number::Dec(..) | Number::Long(_) => wide(args, 0)?.shortened(digits, divide(1, 2) == 0).shown(),
        Number::Real(value) => {
            let factor = 10_f64.powi(digits);
            let scaled = value * factor;
            let shortened = scaled.is_finite() && factor != 0.0;
            Ok(if shortened { whole(scaled) / factor } else { value }.into())
        }
    }
}

/// `dec_cast(x, precision, scale)`: beyond the precision, the largest there is.
fn cast_decimal(args: &Args<'_>, ctx: &Context) -> Outcome {
    let number = number(args, 0)?;
    if let (Number::Real(_), Cell::Text(bytes)) = (number, args.get(0)) {
        let text = String::from_utf8_lossy(bytes);
        if !leading_number(&text).1 {
            super::warn_of_cut(ctx, "DECIMAL", &text);
        }
    }
    let precision = args.get(1).int().unwrap_or(65).clamp(1, 65) as u32;
    let scale = args.get(2).int().unwrap_or(0).clamp(0, 30) as u32;
    if let Some(value) = number.parts().and_then(|(value, from)| rescale(value, from, scale))
        && let Some(limit) = power(precision)
    {
        if value.abs() >= limit {
            warn_of_range(ctx);
        }
        return decimal(value.clamp(1 - limit, limit - 1), scale);
    }
    let number = match number {
        // Its shortest digits are rounded, not the binary ones.
        Number::Real(value) => Wide::read(Cell::Text(value.to_string().as_bytes())),
        _ => Wide::read(args.get(0)),
    };
    let number = number.ok_or(Stop::Null)?.rounded(scale);
    let nearest = number.clone().within(precision);
    if nearest != number {
        warn_of_range(ctx);
    }
    nearest.shown()
}

fn warn_of_range(ctx: &Context) {
    let text = "Out of range value for column '(null)' at row 1";
    ctx.session.lock().warn(Level::Warning, 1264, text);
}

/// `unsigned_math(operator, a, b)` of integers, one of them unsigned: and so is the result.
fn unsigned_math(args: &Args<'_>, ctx: &Context) -> Outcome {
    let out_of_range = || Stop::from(SqlError::value_out_of_range("BIGINT UNSIGNED", "the expression"));
    let whole = |at: usize| -> Outcome<i128> {
        let (value, scale) = number(args, at)?.parts().ok_or_else(out_of_range)?;
        rescale(value, scale, 0).ok_or_else(out_of_range)
    };
    let (a, b) = (whole(1)?, whole(2)?);
    let result = match &*args.text(0)? {
        "/" | "%" if b == 0 => return Err(by_zero(ctx)),
        "+" => a + b,
        "-" => a - b,
        "*" => a.checked_mul(b).ok_or_else(out_of_range)?,
        "/" => a / b,
        // It has the sign of what is divided, which may be a signed number.
        _ => return Ok(integer_value(a % b)),
    };
    u64::try_from(result).map(|_| integer_value(result)).map_err(|_| out_of_range())
}

/// A decimal as an integer: rounded, and the nearest there is.
fn cast_integer(args: &Args<'_>, largest: i128) -> Outcome<i128> {
    let Cell::Text(bytes) = args.get(0) else { return Ok(args.int(0)?.into()) };
    let text = String::from_utf8_lossy(bytes);
    let whole = parse_decimal(&text).and_then(|(value, scale)| rescale(value, scale, 0));
    let whole = whole.unwrap_or_else(|| leading_integer(&text));
    Ok(whole.clamp(i128::from(i64::MIN), largest))
}

/// The 64 bits of what is wanted as an integer: of text its leading integer (up to 2^64 - 1, of which the
/// upper half shows as negative).
fn to_bits(args: &Args<'_>, ctx: &Context) -> Outcome<i64> {
    let text = match args.get(0) {
        Cell::Text(bytes) | Cell::Bytes(bytes) => String::from_utf8_lossy(bytes),
        _ => return args.int(0),
    };
    if text.trim_ascii().parse::<i64>().is_err() && text.trim_ascii().parse::<u64>().is_err() {
        super::warn_of_cut(ctx, "INTEGER", &text);
    }
    // The upper half keeps its bits.
    Ok(leading_integer(&text).clamp(i128::from(i64::MIN), i128::from(u64::MAX)) as i64)
}

fn leading_integer(text: &str) -> i128 {
    let text = text.trim_start();
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text).bytes().take_while(u8::is_ascii_digit);
    let size =
        digits.fold(0i128, |all, digit| all.saturating_mul(10).saturating_add(i128::from(digit - b'0')));
    if text.starts_with('-') { -size } else { size }
}

/// An unsigned integer by its 64 bits. What no integer of SQLite holds is text, which is also greater than any
/// of its integers.
pub(super) fn unsigned(bits: i64) -> Value {
    if bits >= 0 { Value::Int(bits) } else { Value::Text((bits as u64).to_string()) }
}

/// Digits of one base in another; bases below zero are of numbers with a sign.
fn in_base(text: &str, from: i64, to: i64, ctx: &Context) -> Outcome {
    if text.is_empty() || ![from, to].iter().all(|base| (2..=36).contains(&base.abs())) {
        return Err(Stop::Null);
    }
    let text = text.trim();
    let (negative, digits) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
    let base = from.unsigned_abs() as u32;
    if !digits.starts_with(|c: char| c.is_digit(base)) {
        super::warn_of_cut(ctx, "DECIMAL", text);
    }
    let magnitude = digits
        .chars()
        .map_while(|c| c.to_digit(base))
        .fold(0u64, |n, d| n.saturating_mul(u64::from(base)).saturating_add(u64::from(d)));
    let value = if negative { (magnitude as i64).wrapping_neg() as u64 } else { magnitude };
    let signed = to < 0 && (value as i64) < 0;
    let mut rest = if signed { (value as i64).unsigned_abs() } else { value };
    // From the last digit.
    let mut digits = Vec::new();
    while rest > 0 || digits.is_empty() {
        let digit = char::from_digit((rest % to.unsigned_abs()) as u32, 36).unwrap_or('0');
        digits.push(digit.to_ascii_uppercase());
        rest /= to.unsigned_abs();
    }
    digits.extend(signed.then_some('-'));
    Ok(digits.iter().rev().collect::<String>().into())
}

/// `FORMAT(x, digits[, locale])`: with separators of thousands.
fn format(args: &Args<'_>, _: &Context) -> Outcome {
    let (number, digits) = (number(args, 0)?, args.int(1)?.clamp(0, 30) as u32);
    let text = match number {
        Number::Real(value) => fixed_text(value, digits as usize),
        _ => wide(args, 0)?.rounded(digits).shown()?.text().into_owned(),
    };
    let locale = args.get(2).text().unwrap_or_default();
    let style = STYLES.iter().find(|(.., of)| of.split(' ').any(|one| one.eq_ignore_ascii_case(&locale)));
    let (point, separator, groups, _) = style.copied().unwrap_or(('.', ",", 3, ""));
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let (sign, whole) = whole.split_at(usize::from(whole.starts_with('-')));
    let mut grouped = sign.to_owned();
    for (n, c) in whole.char_indices() {
        let left = whole.len() - n;
        let begins = left == 3 || left > 3 && (left - 3).is_multiple_of(groups);
        grouped.push_str(if n > 0 && begins { separator } else { "" });
        grouped.push(c);
    }
    if !fraction.is_empty() {
        grouped.push(point);
        grouped.push_str(fraction);
    }
    Ok(grouped.into())
}

/// What locales put before fractions and between thousands, and how many digits stand together above those.
const STYLES: &[(char, &str, usize, &str)] = &[
    ('.', ",", 2, "en_IN ta_IN te_IN"),
    ('.', "", 3, "ar_SA sr_RS sr_YU"),
    ('.', "'", 3, "de_CH"),
    (',', "'", 3, "it_CH rm_CH"),
    (',', "\u{a0}", 3, "bg_BG"),
    (',', " ", 3, "cs_CZ es_CR et_EE fi_FI lv_LV mk_MK ru_RU sk_SK sv_FI sv_SE"),
    (',', "", 3, "ca_ES de_AT el_GR eu_ES fr_BE fr_CA fr_CH fr_FR fr_LU gl_ES hr_HR it_IT nl_BE nl_NL"),
    (',', "", 3, "pl_PL pt_BR pt_PT sl_SI"),
    (',', ".", 3, "be_BY da_DK de_BE de_DE de_LU es_AR es_BO es_CL es_CO es_EC es_ES es_PY es_UY"),
    (',', ".", 3, "es_VE fo_FO hu_HU id_ID is_IS lt_LT mn_MN nb_NO no_NO ro_RO ru_UA sq_AL"),
    (',', ".", 3, "tr_TR uk_UA vi_VN"),
];

/// `dec_average('sum count', scale)`.
fn average(args: &Args<'_>, _: &Context) -> Outcome {
    let text = args.text(0)?;
    let scale = args.get(1).int().unwrap_or(4).clamp(0, 30) as u32;
    let (sum, count) = text.split_once(' ').ok_or(Stop::Null)?;
    let [sum, count] = [sum, count].map(|number| Wide::read(Cell::Text(number.as_bytes())));
    let (sum, count) = sum.zip(count).ok_or(Stop::Null)?;
    sum.over(&count, scale.max(sum.scale)).shown()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_read_written_and_rounded_half_away_from_zero() {
        assert_eq!(parse_decimal("-12.50"), Some((-1250, 2)));
        assert_eq!(parse_decimal("1e3"), None);
        assert_eq!(decimal_text(-5, 2), "-0.05");
        assert_eq!(rescale(-25, 1, 0), Some(-3));
        assert_eq!(rescale(1005, 3, 2), Some(101));
    }
}
