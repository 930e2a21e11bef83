//! The types of a prepared statement's parameters, which follow the rules of MySQL 8.0.
//!
//! PREPARE derives each parameter's type from its context. At execution, a string is converted to a number or a
//! time where one is expected. If a value then does not fit its derived type, the statement is planned again, with
//! the types of all its values, and keeps those types for later executions.

use std::borrow::Cow;

use node_sql_types::charset::Charset;
use node_sql_types::collation::is_like_prefix_char;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::numeric_order::{decimal_parts, parse_leading_double};
use node_sql_types::temporal::{
    AllowedZeroDates, DateTime, MAX_TIME_MICROS, format_time, pad_date_number, parse_datetime, parse_time,
    parse_zero_date,
};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::Value;
use node_tables::column_conversion::decimal_text;
use serde::{Deserialize, Serialize};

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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterContext {
    /// The value is used as it is, as in LIMIT.
    #[default]
    AnyValue,
    /// The parameter has its value's type, as in CAST, after a string has been parsed as this type. This does not
    /// affect the other parameters.
    TypedByValue(ParameterType),
    /// Like a derived DATETIME, but a date gets no time of day.
    DateOrDateTime,
    /// The value must be an integer of at least this size, as in LAG and NTILE.
    CountFrom(i64),
    /// The value is assigned as it is to a column of this type. If it does not fit, the other parameters are retyped.
    Assigned(ParameterType),
    /// Like `Assigned`, for a BIT or YEAR column, which must not take a DECIMAL for a string.
    BitOrYear(ParameterType),
    /// Like a derived string, but a binary value stays binary, as in JSON_ARRAY.
    TextOrBytes,
    /// A string whose characters are counted, as in LEFT. A binary value is text only if it is ASCII.
    CountedText,
    /// The value is a string: the pattern of a LIKE that an index may answer.
    Pattern,
    Derived(ParameterType),
    /// The type of the value with which an earlier execution has prepared the statement again.
    Retained(ParameterType),
    /// Like `Retained`, for a value that is assigned to a column.
    RetainedAssigned(ParameterType),
}

impl ParameterContext {
    /// Returns the context for later executions of a statement that has been prepared again with a value of this type.
    pub fn after_repreparation(self, ty: ParameterType) -> Self {
        match self {
            Self::Pattern | Self::TextOrBytes | Self::CountedText if ty == ParameterType::Text => self,
            Self::Derived(_)
            | Self::TypedByValue(_)
            | Self::Pattern
            | Self::TextOrBytes
            | Self::CountedText => Self::Retained(ty),
            Self::Assigned(_) => Self::RetainedAssigned(ty),
            Self::BitOrYear(_) => Self::BitOrYear(ty),
            _ => self,
        }
    }
}

/// How a plan treats the value of a parameter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParameterBinding {
    /// The value has the type that PREPARE has given to the parameter.
    #[default]
    AsPrepared,
    /// The statement has been prepared again with a value of this type, from which other parameters may derive theirs.
    Retyped(ParameterType),
    /// The value has this type, but the other parameters keep the types that PREPARE has given to them.
    OwnType(ParameterType),
    /// The value is not valid for this type. The plan casts it, with a warning, unless it is used as a string.
    CastTo(ParameterType),
    /// The value is a TIME where a date is expected. It gets the zero date.
    TimeWithoutDate,
    /// The value is a pattern that does not start with a wildcard.
    PrefixPattern,
    /// The value is NaN, which SQLite would turn into NULL.
    NotANumber,
    /// The value is not allowed in its context.
    Invalid,
}

/// The values of one execution, after conversion.
pub struct ResolvedParameters<'v> {
    pub values: Cow<'v, [Value]>,
    /// What the plan needs to know about the values. The list is empty if the prepared plan fits.
    pub bindings: Vec<ParameterBinding>,
    /// If the statement must be prepared again: the type of each value, or `None` for NULL.
    pub new_types: Option<Vec<Option<ParameterType>>>,
}

impl ResolvedParameters<'_> {
    /// Checks the values that are a LIMIT or an OFFSET. SQLite would read a negative one as no limit, and refuse one
    /// that does not fit a signed integer.
    pub fn check_limits(&mut self, limits: &[usize]) -> SqlResult<()> {
        for &at in limits {
            let number = self.values.get(at).map_or(0.0, |value| parse_leading_double(&value.text()));
            if number < 0.0 {
                return Err(SqlError::value_out_of_range("unsigned integer", "EXECUTE"));
            }
            if number >= i64::MAX as f64 {
                self.values.to_mut()[at] = Value::Int(i64::MAX);
            }
        }
        Ok(())
    }
}

/// The result of checking a value against its context, regardless of the other parameters.
#[derive(Default)]
struct CheckedParameter {
    converted: Option<Value>,
    /// The type of the converted value, or `None` for NULL.
    actual: Option<ParameterType>,
    /// The parameter's type in the prepared plan, or `None` if it follows the value.
    derived: Option<ParameterType>,
    is_mismatch: bool,
    /// The binding, if the context alone determines it.
    binding: Option<ParameterBinding>,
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

    pub fn is_temporal(self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::DateTime)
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
                Self::Bit => actual == Self::Unsigned,
                Self::Year => matches!(actual, Self::Int | Self::Unsigned),
                Self::Int | Self::Unsigned | Self::Text | Self::Bytes => false,
            }
    }
}

impl ParameterConverter {
    /// Converts the values of one execution. `declared` has the types that text values represent.
    pub fn resolve<'v>(
        self,
        contexts: &[ParameterContext],
        sent: &'v [Value],
        declared: &[ParameterType],
    ) -> ResolvedParameters<'v> {
        use ParameterBinding::{OwnType, Retyped};
        use ParameterType::{Bytes, Text};
        let mut values = Cow::Borrowed(sent);
        let mut checked = Vec::with_capacity(contexts.len());
        for (at, context) in contexts.iter().enumerate().take(values.len()) {
            if let Some(text) = self.bytes_as_text(*context, &values[at]) {
                values.to_mut()[at] = text;
            }
            let mut parameter = self.check(*context, &values[at], declared.get(at));
            if let Some(value) = parameter.converted.take() {
                values.to_mut()[at] = value;
            }
            checked.push(parameter);
        }
        let is_reprepared = checked.iter().any(|parameter| parameter.is_mismatch);
        let mut bindings = Vec::new();
        for (at, parameter) in checked.iter_mut().enumerate() {
            let is_string = parameter.actual == Some(Text) && parameter.binding.is_none();
            if is_reprepared && is_string && matches!(sent[at], Value::Bytes(_)) {
                // The parameter no longer has a derived character set in which its bytes could be read.
                values.to_mut()[at] = sent[at].clone();
                parameter.actual = Some(Bytes);
            }
            let unchanged = match contexts[at] {
                ParameterContext::Retained(ty) if !is_reprepared => Retyped(ty),
                _ => ParameterBinding::AsPrepared,
            };
            let binding = match (parameter.binding, parameter.actual, parameter.derived) {
                _ if parameter.binding != Some(ParameterBinding::Invalid)
                    && matches!(values[at], Value::Double(number) if number.is_nan()) =>
                {
                    ParameterBinding::NotANumber
                }
                (Some(binding), ..) => binding,
                (_, None, _) => unchanged,
                (_, Some(actual), _) if is_reprepared => Retyped(actual),
                (_, Some(actual), derived) if derived.unwrap_or_default() == actual => unchanged,
                (_, Some(actual), None) => OwnType(actual),
                (_, Some(actual), Some(derived)) => match self.widen(&values[at], actual, derived) {
                    Some(value) => {
                        values.to_mut()[at] = value;
                        unchanged
                    }
                    None if actual == ParameterType::Time => ParameterBinding::TimeWithoutDate,
                    None if derived.is_number() || derived.is_temporal() => ParameterBinding::CastTo(derived),
                    None => OwnType(actual),
                },
            };
            // Many drivers send binary data as a string, which must not fail to be read as text beside a column.
            let is_invalid_text = || matches!(&values[at], Value::Bytes(bytes) if !self.is_text(bytes));
            let binding =
                if binding == Retyped(Bytes) && is_invalid_text() { OwnType(Bytes) } else { binding };
            if binding != ParameterBinding::AsPrepared {
                bindings.resize(contexts.len(), ParameterBinding::AsPrepared);
                bindings[at] = binding;
            }
        }
        let new_types = is_reprepared.then(|| checked.iter().map(|parameter| parameter.actual).collect());
        ResolvedParameters { values, bindings, new_types }
    }

    /// Checks one value against its context.
    fn check(
        self,
        context: ParameterContext,
        value: &Value,
        declared: Option<&ParameterType>,
    ) -> CheckedParameter {
        use ParameterContext::{Derived, Pattern};
        use ParameterType::{Bit, DateTime, Decimal, Int, Text, Unsigned, Year};
        let actual = ParameterType::of_value(value, declared);
        let plain = CheckedParameter { actual, ..CheckedParameter::default() };
        let as_prepared =
            |converted| CheckedParameter { converted, binding: Some(ParameterBinding::AsPrepared), ..plain };
        let (expected, derived) = match (context, value) {
            (Derived(Year), Value::Int(0..)) => (Int, Some(Int)),
            (Derived(Bit), Value::Text(text)) if matches!(text.parse(), Ok(..0_i64)) => {
                (Unsigned, Some(Unsigned))
            }
            (Derived(Bit | Year), Value::Text(text)) if actual == Some(Text) => {
                (Text, Some(if text.trim().parse::<u64>().is_ok() { Unsigned } else { Int }))
            }
            (Derived(Bit | Year), _) => (Unsigned, Some(Unsigned)),
            (Derived(derived) | ParameterContext::Retained(derived), _) => (derived, Some(derived)),
            (ParameterContext::DateOrDateTime, _) => {
                (DateTime, parse_partial_date(&value.text()).is_none().then_some(DateTime))
            }
            (Pattern, Value::Text(pattern))
                if pattern.starts_with(is_like_prefix_char) && actual == Some(Text) =>
            {
                return CheckedParameter { binding: Some(ParameterBinding::PrefixPattern), ..plain };
            }
            (Pattern | ParameterContext::TextOrBytes | ParameterContext::CountedText, _) => {
                (Text, Some(Text))
            }
            (ParameterContext::TypedByValue(expected), _) => (expected, None),
            (ParameterContext::CountFrom(least), _) => {
                let is_exact = matches!(actual, Some(Int | Unsigned | Text));
                return match value.text().parse().ok().filter(|count| is_exact && *count >= least) {
                    Some(count) => as_prepared(Some(Value::Int(count))),
                    None => CheckedParameter { binding: Some(ParameterBinding::Invalid), ..plain },
                };
            }
            (ParameterContext::BitOrYear(ty), _) => {
                let rounded = (actual == Some(Decimal)).then(|| round_to_integer(&value.text())).flatten();
                let is_mismatch = actual.is_some_and(|actual| !ty.accepts(actual));
                return CheckedParameter { is_mismatch, ..as_prepared(rounded) };
            }
            (ParameterContext::Assigned(DateTime), _) if actual == Some(ParameterType::Time) => {
                return CheckedParameter { binding: actual.map(ParameterBinding::Retyped), ..plain };
            }
            (ParameterContext::AnyValue, _)
            | (ParameterContext::Assigned(Int | Unsigned), Value::Int(_) | Value::UInt(_))
            | (ParameterContext::Assigned(DateTime), _) => {
                return as_prepared(None);
            }
            (ParameterContext::Assigned(ty) | ParameterContext::RetainedAssigned(ty), _) => {
                let is_retained = context != ParameterContext::Assigned(ty);
                return actual.map_or_else(
                    || as_prepared(None),
                    |sent| self.check_assigned(value, sent, ty, is_retained),
                );
            }
        };
        let (converted, converted_type) =
            actual.and_then(|actual| self.interpret(value, actual, expected)).unzip();
        let actual = converted_type.or(actual);
        let is_mismatch = derived.zip(actual).is_some_and(|(derived, actual)| !derived.accepts(actual));
        CheckedParameter { converted, actual, derived, is_mismatch, binding: None }
    }

    /// Checks a value that is assigned to a column. `ty` is the column's type, unless it is retained.
    fn check_assigned(
        self,
        value: &Value,
        sent: ParameterType,
        ty: ParameterType,
        is_retained: bool,
    ) -> CheckedParameter {
        use ParameterType::{Decimal, Text};
        let (parsed, parsed_type) =
            matches!(sent, Text | Decimal).then(|| self.interpret(value, sent, ty)).flatten().unzip();
        let actual = parsed_type.filter(|_| sent == Text).unwrap_or(sent);
        let may_need_cast = sent.is_temporal() && (is_retained || sent != ty);
        CheckedParameter {
            // A numeric column converts a string itself.
            converted: parsed.filter(|_| sent == Decimal || is_retained && ty.is_number()),
            actual: Some(actual),
            derived: None,
            is_mismatch: !ty.accepts(actual),
            binding: Some(if may_need_cast {
                ParameterBinding::Retyped(sent)
            } else {
                ParameterBinding::AsPrepared
            }),
        }
    }

    /// Reads a binary string as text where another type is expected, provided that this preserves its bytes.
    fn bytes_as_text(self, context: ParameterContext, value: &Value) -> Option<Value> {
        use ParameterContext::{
            AnyValue, CountFrom, CountedText, DateOrDateTime, Derived, Pattern, Retained, TypedByValue,
        };
        let Value::Bytes(bytes) = value else { return None };
        let expects_other_type = match context {
            Derived(ty) | Retained(ty) => ty != ParameterType::Bytes,
            TypedByValue(ty) => ty != ParameterType::Text,
            // A row count in LIMIT.
            AnyValue => bytes.iter().all(u8::is_ascii_digit),
            CountedText => bytes.is_ascii(),
            _ => matches!(context, Pattern | DateOrDateTime | CountFrom(_)),
        };
        (expects_other_type && self.is_text(bytes)).then(|| Value::Text(value.text().into_owned()))
    }

    /// Returns whether the bytes are the same string in the client's character set and in UTF-8.
    fn is_text(self, bytes: &[u8]) -> bool {
        if self.charset.is_some() { bytes.is_ascii() } else { str::from_utf8(bytes).is_ok() }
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
