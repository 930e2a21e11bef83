//! The types of a prepared statement's parameters, which follow the rules of MySQL 8.0.
//!
//! PREPARE derives each parameter's type from its context. At execution, a string is converted to a number or a
//! time where one is expected. If a value then does not fit its derived type, the statement is planned again, with
//! the types of all its values.

use std::borrow::Cow;

use node_sql_types::charset::Charset;
use node_sql_types::collation::is_like_prefix_char;
use node_sql_types::numeric_order::{decimal_parts, parse_leading_double};
use node_sql_types::temporal::{
    AllowedZeroDates, DateTime, MAX_TIME_MICROS, format_time, pad_date_number, parse_datetime, parse_time,
    parse_zero_date,
};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::Value;
use serde::{Deserialize, Serialize};

use crate::column_conversion::decimal_text;

/// The type of a parameter or of its value. Each is the widest SQL type of its kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterType {
    Int,
    Unsigned,
    Decimal,
    Double,
    Date,
    Time,
    DateTime,
    #[default]
    Text,
    Bytes,
    /// Like `Unsigned`, but a string is never read as a decimal. No value has this type.
    Bit,
    /// Like `Bit`, but a signed integer fits too.
    Year,
}

/// What a parameter's context says about its type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParameterContext {
    /// The value is used as it is, as in LIMIT.
    #[default]
    AnyValue,
    /// The parameter has its value's type, as in CAST, after a string has been parsed as this type. This does not
    /// affect the other parameters.
    TypedByValue(ParameterType),
    /// The value must be an integer of at least this size, as in LAG and NTILE.
    CountFrom(i64),
    /// The value is assigned as it is to a column of this type. If it does not fit, the other parameters are retyped.
    Assigned(ParameterType),
    /// The value is assigned to a BIT or YEAR column, which must not take a DECIMAL for a string.
    BitOrYear,
    /// The value is a string: the pattern of a LIKE that an index may answer.
    Pattern,
    Derived(ParameterType),
}

/// How a plan treats the value of a parameter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParameterBinding {
    /// The value has the type that PREPARE has given to the parameter.
    #[default]
    AsPrepared,
    /// The value has this type instead.
    Retyped(ParameterType),
    /// The value is not valid for this type. The plan casts it, with a warning, unless it is used as a string.
    CastTo(ParameterType),
    /// The value is a TIME where a date is expected. It gets the zero date.
    TimeWithoutDate,
    /// The value is a pattern that does not start with a wildcard.
    PrefixPattern,
    /// The value is not allowed in its context.
    Invalid,
}

/// The session settings on which the conversion of parameters depends.
#[derive(Clone, Copy)]
pub struct ParameterConverter {
    pub zone: SqlTimeZone,
    /// The client's character set, if it is not UTF-8.
    pub charset: Option<Charset>,
}

impl ParameterType {
    /// Returns the type of a value, or `None` for NULL. `declared` is the type that a text value represents.
    fn of_value(value: &Value, declared: Option<&Self>) -> Option<Self> {
        Some(match value {
            Value::Null => return None,
            Value::Int(_) => Self::Int,
            Value::UInt(_) => Self::Unsigned,
            Value::Double(_) => Self::Double,
            Value::Text(_) => declared.copied().unwrap_or_default(),
            Value::Bytes(_) => Self::Bytes,
        })
    }

    fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::Unsigned | Self::Decimal | Self::Double)
    }

    fn is_temporal(self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::DateTime)
    }

    /// Like [`Self::accepts`], for a column of this type. For an integer column, a string has the type of its number.
    fn accepts_assigned(self, value: &Value, actual: Self) -> bool {
        let number = match (self, actual) {
            (Self::Int | Self::Unsigned, Self::Text) => parse_number(&value.text(), self),
            _ => None,
        };
        self.accepts(number.map_or(actual, |(_, ty)| ty))
    }

    /// Returns whether MySQL keeps the prepared statement if a parameter of this type gets a value of type `actual`.
    fn accepts(self, actual: Self) -> bool {
        self == actual
            || matches!(actual, Self::Text | Self::Bytes)
            || match self {
                Self::Decimal => matches!(actual, Self::Int | Self::Unsigned),
                Self::Double => actual.is_number(),
                Self::Date => actual != Self::DateTime,
                Self::Time => actual != Self::Date,
                Self::DateTime => true,
                Self::Int | Self::Unsigned | Self::Bit | Self::Year | Self::Text | Self::Bytes => false,
            }
    }
}

impl ParameterConverter {
    /// Converts the values of one execution, and returns the bindings of the plan that they need. The list of
    /// bindings is empty if the prepared plan fits. `declared` has the types that text values represent.
    pub fn resolve<'v>(
        self,
        contexts: &[ParameterContext],
        values: &'v [Value],
        declared: &[ParameterType],
    ) -> (Cow<'v, [Value]>, Vec<ParameterBinding>) {
        let mut values = Cow::Borrowed(values);
        let (mut types, mut is_reprepared) = (Vec::with_capacity(contexts.len()), false);
        let mut bindings = Vec::new();
        let mut bind = |at: usize, binding| {
            bindings.resize(contexts.len(), ParameterBinding::AsPrepared);
            bindings[at] = binding;
        };
        for (at, context) in contexts.iter().enumerate().take(values.len()) {
            let actual = ParameterType::of_value(&values[at], declared.get(at));
            let (expected, derived) = match (*context, &values[at]) {
                (ParameterContext::Derived(ParameterType::Year), Value::Int(0..)) => {
                    types.push((at, Some(ParameterType::Int), ParameterType::Int));
                    continue;
                }
                (ParameterContext::Derived(ParameterType::Bit), Value::Text(text))
                    if matches!(text.parse(), Ok(..0_i64)) =>
                {
                    (ParameterType::Unsigned, Some(ParameterType::Unsigned))
                }
                (ParameterContext::Derived(ParameterType::Bit | ParameterType::Year), value) => {
                    if actual == Some(ParameterType::Text) {
                        let is_unsigned = value.text().trim().parse::<u64>().is_ok();
                        let derived = if is_unsigned { ParameterType::Unsigned } else { ParameterType::Int };
                        types.push((at, Some(derived), ParameterType::Text));
                        continue;
                    }
                    (ParameterType::Unsigned, Some(ParameterType::Unsigned))
                }
                (ParameterContext::Derived(derived), _) => (derived, Some(derived)),
                (ParameterContext::Pattern, Value::Text(pattern))
                    if pattern.starts_with(is_like_prefix_char) && actual == Some(ParameterType::Text) =>
                {
                    bind(at, ParameterBinding::PrefixPattern);
                    continue;
                }
                (ParameterContext::Pattern, _) => (ParameterType::Text, Some(ParameterType::Text)),
                (ParameterContext::TypedByValue(expected), _) => (expected, None),
                (ParameterContext::CountFrom(least), value) => {
                    let is_exact = matches!(
                        actual,
                        Some(ParameterType::Int | ParameterType::Unsigned | ParameterType::Text)
                    );
                    match value.text().parse().ok().filter(|count| is_exact && *count >= least) {
                        Some(count) => values.to_mut()[at] = Value::Int(count),
                        None => bind(at, ParameterBinding::Invalid),
                    }
                    continue;
                }
                (ParameterContext::BitOrYear, Value::Text(text))
                    if actual == Some(ParameterType::Decimal) =>
                {
                    if let Some(number) = round_to_integer(text) {
                        values.to_mut()[at] = number;
                    }
                    continue;
                }
                (
                    ParameterContext::Assigned(ParameterType::Int | ParameterType::Unsigned),
                    Value::Int(_) | Value::UInt(_),
                ) => continue,
                (ParameterContext::Assigned(column), value) => {
                    is_reprepared |= actual.is_some_and(|actual| !column.accepts_assigned(value, actual));
                    continue;
                }
                (ParameterContext::AnyValue | ParameterContext::BitOrYear, _) => continue,
            };
            let Some(mut actual) = actual else { continue };
            if let Some(converted) = self.interpret(&values[at], actual, expected) {
                (values.to_mut()[at], actual) = converted;
            }
            is_reprepared |= derived.is_some_and(|derived| !derived.accepts(actual));
            types.push((at, derived, actual));
        }
        for (at, derived, actual) in types {
            let binding = match derived {
                _ if is_reprepared => ParameterBinding::Retyped(actual),
                _ if derived.unwrap_or_default() == actual => continue,
                Some(derived) => match self.widen(&values[at], actual, derived) {
                    Some(value) => {
                        values.to_mut()[at] = value;
                        continue;
                    }
                    None if actual == ParameterType::Time => ParameterBinding::TimeWithoutDate,
                    None if derived.is_number() || derived.is_temporal() => ParameterBinding::CastTo(derived),
                    None => ParameterBinding::Retyped(actual),
                },
                None => ParameterBinding::Retyped(actual),
            };
            bind(at, binding);
        }
        (values, bindings)
    }

    /// Converts a value to the kind that its context expects, if that loses nothing. Decimals and times also get
    /// the canonical form in which plans compare them.
    fn interpret(
        self,
        value: &Value,
        actual: ParameterType,
        derived: ParameterType,
    ) -> Option<(Value, ParameterType)> {
        use ParameterType::{Decimal, Text, Time};
        match value {
            Value::Int(number) if derived == Time => self.parse_temporal(&number.to_string(), derived),
            Value::Int(number) if derived.is_temporal() => {
                self.parse_temporal(&pad_date_number(*number), derived)
            }
            Value::Text(text) if actual == Decimal => {
                parse_number(text, Decimal).or_else(|| Some((value.clone(), Text)))
            }
            Value::Text(text) if actual.is_temporal() => {
                self.parse_temporal(text, actual).or_else(|| Some((value.clone(), Text)))
            }
            Value::Text(text) if derived.is_number() => parse_number(text, derived),
            // The number 0 is the zero date, but the string is not.
            Value::Text(text) if derived != Time && text.trim() == "0" => None,
            Value::Text(text) if derived.is_temporal() => self.parse_temporal(text, derived),

            _ => None,
        }
    }

    /// Converts a value of type `actual` to the wider type `derived`.
    fn widen(self, value: &Value, actual: ParameterType, derived: ParameterType) -> Option<Value> {
        use ParameterType::{Bytes, Date, DateTime, Decimal, Double, Text, Time};
        let text = value.text();
        Some(match (actual, derived) {
            (_, Decimal) if actual.is_number() => text.into_owned().into(),
            (_, Double) if actual.is_number() => Value::Double(parse_leading_double(&text)),
            (Decimal | Double, Time) => self.parse_temporal(&text, Time)?.0,
            (Decimal | Double, Date | DateTime) => {
                let parsed = parse_partial_date(&pad_date_number(text.split('.').next()?.parse().ok()?))?;
                if derived == Date { parsed.format_date() } else { parsed.format(6) }.into()
            }
            (Text, ParameterType::Unsigned) => Value::UInt(text.trim().parse().ok()?),
            (Date, DateTime) => parse_partial_date(&text)?.format(6).into(),
            (Text, Bytes) => Value::Bytes(
                self.charset
                    .map_or(Cow::Borrowed(text.as_bytes()), |charset| charset.encode(&text))
                    .into_owned(),
            ),
            _ => return None,
        })
    }

    fn parse_temporal(self, text: &str, expected: ParameterType) -> Option<(Value, ParameterType)> {
        // A string with both a date and a time keeps its date, in case the statement is prepared again.
        let is_datetime =
            || text.trim().contains([' ', 'T']) && text.contains('-') && parse_datetime(text).is_some();
        if expected == ParameterType::Time && !is_datetime() {
            let micros = parse_time(text).filter(|micros| micros.abs() <= MAX_TIME_MICROS)?;
            return Some((format_time(micros, 6).into(), expected));
        }
        let parsed = parse_partial_date(&apply_utc_offset(text.into(), || self.zone))?;
        Some(match parsed.time_micros() == 0 && !text.trim().contains([' ', 'T']) {
            true => (parsed.format_date().into(), ParameterType::Date),
            false => (parsed.format(6).into(), ParameterType::DateTime),
        })
    }
}

/// Parses a date whose parts may be zero. As in MySQL, `12:00:00` is therefore the date 2012-00-00.
fn parse_partial_date(text: &str) -> Option<DateTime> {
    parse_datetime(text).or_else(|| parse_zero_date(text, AllowedZeroDates::ZEROS))
}

/// Parses a whole string as the narrowest type that holds it, starting with `expected`.
fn parse_number(text: &str, expected: ParameterType) -> Option<(Value, ParameterType)> {
    use ParameterType::{Decimal, Double, Int, Unsigned};
    let text = text.trim_ascii();
    // MySQL reads a negative integer as a DECIMAL.
    let integer = || {
        let number: u64 = text.parse().ok().filter(|_| matches!(expected, Int | Unsigned))?;
        let signed = i64::try_from(number).ok().filter(|_| expected == Int);
        Some(signed.map_or((Value::UInt(number), Unsigned), |signed| (Value::Int(signed), Int)))
    };
    integer().or_else(|| {
        let double = text.parse::<f64>().ok().filter(|double| double.is_finite())?;
        if expected == Double || double.abs() >= 1e65 {
            return Some((Value::Double(double), Double));
        }
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let fraction_digits = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let scale = i64::try_from(fraction_digits).ok()?.saturating_sub(exponent.parse().ok()?).clamp(0, 30);
        Some((decimal_text(&decimal_parts(text.as_bytes()).0, scale as u8).into(), Decimal))
    })
}

/// Rounds the text of a DECIMAL. Returns `None` if it is not one.
fn round_to_integer(text: &str) -> Option<Value> {
    let (exact, _) = parse_number(text, ParameterType::Decimal)?;
    let rounded = decimal_text(&decimal_parts(exact.text().as_bytes()).0, 0);
    rounded.parse().map(Value::UInt).or_else(|_| rounded.parse().map(Value::Int)).ok()
}
