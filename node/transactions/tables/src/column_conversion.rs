//! Converts values to column types as MySQL does, raising errors in strict mode and warnings otherwise.

use std::borrow::Cow;
use std::iter::{repeat, repeat_n};

use node_error_codes::{
    ER_CANT_CREATE_GEOMETRY_OBJECT, ER_INVALID_JSON_TEXT, ER_WARN_INVALID_TIMESTAMP, ER_WRONG_SRID_FOR_COLUMN,
};
use node_sql_geometry::{Geometry, geometry_kind};
use node_sql_types::charset::{Charset, count_fitting_chars, first_unrepresentable, replace_unrepresentable};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::json::{Json, JsonParseError};
use node_sql_types::literals::u64_from_be_bytes;
use node_sql_types::numeric_order::{DecimalParts, decimal_parts};
use node_sql_types::schema::ColumnDef;
use node_sql_types::temporal::{
    AllowedZeroDates, DateTime, MAX_TIME_MICROS, deprecated_delimiter_warning, format_time, has_date_fields,
    is_zero_date, pad_date_number, parse_datetime_prefix, parse_time_prefix, parse_zero_date,
};
use node_sql_types::time_zone::{SqlTimeZone, apply_utc_offset};
use node_sql_types::types::{ColumnType, GeometryKind, INVALID_ENUM_MARKER, Value};

/// Converts a value to a column's type, and adjusts it without a warning if it does not fit.
pub fn convert_silently(value: Value, column: &ColumnDef, zone: SqlTimeZone) -> SqlResult<Value> {
    ColumnConverter { strict: false, row: 1, zone, zero_dates: AllowedZeroDates::ALL, warn: &mut |_, _| {} }
        .convert(value, column)
}

/// Converts values to column types, and decides how invalid or out-of-range values are reported.
pub struct ColumnConverter<'a> {
    /// Raise errors instead of warnings (strict mode without IGNORE).
    pub strict: bool,
    /// The 1-based row number within the statement, for messages.
    pub row: usize,
    /// The session time zone. TIMESTAMP values are stored in UTC.
    pub zone: SqlTimeZone,
    pub zero_dates: AllowedZeroDates,
    /// Callback that receives warnings and notes.
    pub warn: &'a mut dyn FnMut(WarningLevel, SqlError),
}

impl ColumnConverter<'_> {
    /// Returns the error in strict mode; otherwise records a warning and returns the nearest valid value.
    fn reject_or_warn(&mut self, error: SqlError, nearest: Value) -> SqlResult<Value> {
        if self.strict {
            return Err(error);
        }
        (self.warn)(WarningLevel::Warning, error);
        Ok(nearest)
    }

    /// Like `reject_or_warn`, but the warning is the generic "Data truncated".
    fn reject_or_warn_truncated(&mut self, error: SqlError, name: &str, nearest: Value) -> SqlResult<Value> {
        let error = if self.strict { error } else { SqlError::truncated(name, self.row) };
        self.reject_or_warn(error, nearest)
    }

    /// Records a note about insignificant truncation, which is allowed even in strict mode.
    fn note_truncated(&mut self, name: &str) {
        (self.warn)(WarningLevel::Note, SqlError::truncated(name, self.row));
    }

    /// Converts a value to a column's type. NULL is returned unchanged; the caller checks nullability.
    ///
    /// # Errors
    ///
    /// Errors 1264, 1265, 1292, 1366, 1406 and 3140 in strict mode.
    pub fn convert(&mut self, value: Value, column: &ColumnDef) -> SqlResult<Value> {
        if value.is_null() {
            return Ok(Value::Null);
        }
        let name = column.name.as_str();
        match &column.ty {
            ColumnType::Null => Ok(value),
            ColumnType::Int { kind, unsigned, .. } => {
                self.convert_to_integer(&value, kind.range(*unsigned), name)
            }
            ColumnType::Bit(width) => self.convert_to_bit(&value, *width, name),
            ColumnType::Year => self.convert_to_year(&value, name),
            ColumnType::Decimal { precision, scale, .. } if is_stored_decimal(&value, *precision, *scale) => {
                Ok(value)
            }
            ColumnType::Decimal { precision, scale, unsigned, .. } => {
                self.convert_to_decimal(&value, *precision, *scale, *unsigned, name)
            }
            ColumnType::Float { unsigned, digits, .. } => {
                let number = self.convert_to_double(&value, *unsigned, *digits, f32::MAX.into(), name)?;
                Ok(if let Value::Double(number) = number { f64::from(number as f32).into() } else { number })
            }
            ColumnType::Double { unsigned, digits, .. } => {
                self.convert_to_double(&value, *unsigned, *digits, f64::MAX, name)
            }
            ColumnType::Char { length, .. } => {
                let mut text =
                    self.convert_to_column_charset(fit_double_to_length(value, *length), column)?;
                text.truncate(text.trim_end_matches(' ').len());
                self.truncate_to_char_length(text, *length, name)
            }
            ColumnType::VarChar { length, .. } => {
                let text = self.convert_to_column_charset(fit_double_to_length(value, *length), column)?;
                self.truncate_to_char_length(text, *length, name)
            }
            ColumnType::Text { kind, collation } => {
                let text = self.convert_to_column_charset(value, column)?;
                if text.len().saturating_mul(collation.max_char_bytes() as usize) <= kind.max_bytes() {
                    return Ok(Value::Text(text));
                }
                let length = count_fitting_chars(collation.info().charset, &text, kind.max_bytes());
                self.truncate_to_char_length(text, length as u32, name)
            }
            ColumnType::Binary(length) => {
                let mut padded = self.truncate_to_byte_length(
                    fit_double_to_length(value, *length),
                    *length as usize,
                    name,
                )?;
                padded.resize(*length as usize, 0);
                Ok(Value::Bytes(padded))
            }
            ColumnType::VarBinary(length) => self
                .truncate_to_byte_length(fit_double_to_length(value, *length), *length as usize, name)
                .map(Value::Bytes),
            ColumnType::Blob(kind) => {
                self.truncate_to_byte_length(value, kind.max_bytes(), name).map(Value::Bytes)
            }
            ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_) => {
                self.convert_to_date(&value, column)
            }
            ColumnType::Time(fsp) => self.convert_to_time(&value, *fsp, name),
            ColumnType::Enum { labels, collation } => match enum_label(&value, labels, *collation) {
                Some(label) => Ok(Value::Text(label)),
                None => self
                    .reject_or_warn(SqlError::truncated(name, self.row), invalid_enum_value(labels).into()),
            },
            ColumnType::Set { labels, collation } => self.convert_to_set(&value, labels, *collation, name),
            ColumnType::Json => convert_json(&value, name),
            ColumnType::Geometry { kind, srid } => convert_geometry(value, *kind, *srid, name),
        }
    }

    /// Parses the numeric prefix of a value. Also returns an error if a string is not entirely numeric.
    fn parse_number(&self, value: &Value, kind: &str, name: &str) -> (DecimalParts, Option<SqlError>) {
        let text = value.text();
        let (parts, garbage) = decimal_parts(text.as_bytes());
        let wrong = garbage && matches!(value, Value::Text(_) | Value::Bytes(_));
        let begins_as_number = || {
            let first = text.trim_start().bytes().find(|c| !matches!(c, b'-' | b'+' | b'.'));
            first.is_some_and(|c| c.is_ascii_digit())
        };
        let error = wrong.then(|| match begins_as_number() {
            true => SqlError::truncated(name, self.row),
            false => SqlError::incorrect_value(kind, &text, name, self.row),
        });
        (parts, error)
    }

    fn convert_to_integer(
        &mut self,
        value: &Value,
        (low, high): (i128, i128),
        name: &str,
    ) -> SqlResult<Value> {
        let (wide, wrong) = match value {
            Value::Int(v) => (i128::from(*v), None),
            Value::UInt(v) => (i128::from(*v), None),
            // Doubles round half to even, unlike decimals.
            Value::Double(v) => (v.round_ties_even() as i128, None),
            other => {
                let (parts, wrong) = self.parse_number(other, "integer", name);
                (rounded_integer(&parts), wrong)
            }
        };
        let nearest = integer_value(wide.clamp(low, high));
        match wrong {
            _ if !(low..=high).contains(&wide) => {
                self.reject_or_warn(SqlError::out_of_range(name, self.row), nearest)
            }
            Some(error) => self.reject_or_warn(error, nearest),
            None => Ok(nearest),
        }
    }

    fn convert_to_bit(&mut self, value: &Value, width: u8, name: &str) -> SqlResult<Value> {
        // A string is interpreted as a big-endian bit string.
        let bits = |bytes: &[u8]| {
            let leading_zeros = bytes.iter().take_while(|byte| **byte == 0).count();
            if bytes.len() - leading_zeros > 8 {
                i128::MAX
            } else {
                i128::from(u64_from_be_bytes(&bytes[leading_zeros..]))
            }
        };
        let number = match value {
            Value::Null => 0,
            Value::Int(v) => i128::from(*v as u64),
            Value::UInt(v) => i128::from(*v),
            Value::Double(v) => *v as i128,
            // An integer above `i64::MAX` arrives as a string of digits.
            Value::Text(text) if text.len() > 8 && text.parse::<u64>().is_ok() => text.parse().unwrap_or(0),
            Value::Text(text) => bits(text.as_bytes()),
            Value::Bytes(bytes) => bits(bytes),
        };
        let high = (1 << width) - 1;
        if (0..=high).contains(&number) {
            return Ok(integer_value(number));
        }
        let error = match self.strict {
            true => SqlError::too_long(name, self.row),
            false => SqlError::out_of_range(name, self.row),
        };
        self.reject_or_warn(error, integer_value(high))
    }

    fn convert_to_year(&mut self, value: &Value, name: &str) -> SqlResult<Value> {
        let (number, wrong) = match value {
            Value::Double(number) => (*number as i128, None),
            other => {
                let (parts, wrong) = self.parse_number(other, "integer", name);
                (rounded_integer(&parts), wrong)
            }
        };
        let year = match number {
            // The string '0000' is year 0; other zero strings mean 2000.
            0 if matches!(value, Value::Text(text) if text.len() != 4) && wrong.is_none() => 2000,
            0 => 0,
            1..=69 => number + 2000,
            70..=99 => number + 1900,
            1901..=2155 => number,
            _ => return self.reject_or_warn(SqlError::out_of_range(name, self.row), Value::Int(0)),
        };
        let year = Value::Int(year as i64);
        match wrong {
            Some(error) => self.reject_or_warn(error, year),
            None => Ok(year),
        }
    }

    fn convert_to_decimal(
        &mut self,
        value: &Value,
        precision: u8,
        scale: u8,
        unsigned: bool,
        name: &str,
    ) -> SqlResult<Value> {
        let (parts, wrong) = self.parse_number(value, "decimal", name);
        if let Some(error) = wrong {
            let error = match self.strict {
                true => SqlError::incorrect_value("decimal", &value.text(), name, self.row),
                false => error,
            };
            self.reject_or_warn(error, Value::Null)?;
        }
        let text = decimal_text(&parts, scale);
        if unsigned && text.starts_with('-') {
            let zero = decimal_text(&ZERO, scale).into();
            return self.reject_or_warn(SqlError::out_of_range(name, self.row), zero);
        }
        let integer_digits = text.split('.').next().map_or(0, |w| w.trim_start_matches(['-', '0']).len());
        let max_integer_digits = precision.saturating_sub(scale);
        if integer_digits <= usize::from(max_integer_digits) {
            if i32::try_from(parts.digits.len()).is_ok_and(|all| all - parts.exponent > i32::from(scale)) {
                self.note_truncated(name);
            }
            return Ok(Value::Text(text));
        }
        let nines = vec![9; usize::from(precision)];
        let largest =
            DecimalParts { negative: parts.negative, exponent: i32::from(max_integer_digits), digits: nines };
        self.reject_or_warn(SqlError::out_of_range(name, self.row), decimal_text(&largest, scale).into())
    }

    fn convert_to_double(
        &mut self,
        value: &Value,
        unsigned: bool,
        digits: Option<(u8, u8)>,
        mut largest: f64,
        name: &str,
    ) -> SqlResult<Value> {
        let mut number = match value {
            Value::Int(v) => *v as f64,
            Value::UInt(v) => *v as f64,
            Value::Double(v) => *v,
            other => {
                let (parts, wrong) = self.parse_number(other, "double", name);
                if wrong.is_some() {
                    self.reject_or_warn(SqlError::truncated(name, self.row), Value::Null)?;
                }
                decimal_to_double(&parts)
            }
        };
        if let Some((precision, scale)) = digits {
            let unit = 10_f64.powi(scale.into());
            // Like MySQL, round only the fractional part, with ties to even.
            number = number.floor() + ((number - number.floor()) * unit).round_ties_even() / unit;
            largest = 10_f64.powi(i32::from(precision) - i32::from(scale)) - 1.0 / unit;
        }
        let nearest = if !number.is_finite() || number.abs() > largest {
            largest.copysign(number)
        } else if unsigned && number < 0.0 {
            0.0
        } else {
            return Ok(Value::Double(number));
        };
        self.reject_or_warn(SqlError::out_of_range(name, self.row), Value::Double(nearest))
    }

    /// Converts a value to a string that contains only characters of the column's character set.
    fn convert_to_column_charset(&mut self, value: Value, column: &ColumnDef) -> SqlResult<String> {
        let charset = column.ty.collation().unwrap_or_default().info().charset;
        match value {
            Value::Text(text) => match first_unrepresentable(charset, &text) {
                None => Ok(text),
                Some(wrong) => {
                    self.reject_invalid_string(&text.as_bytes()[wrong..], column)?;
                    Ok(replace_unrepresentable(charset, &text).into_owned())
                }
            },
            Value::Bytes(bytes) => {
                if let Some(charset) = Charset::by_name(charset) {
                    return Ok(charset.decode(&bytes).into_owned());
                }
                match String::from_utf8(bytes) {
                    Ok(text) => self.convert_to_column_charset(Value::Text(text), column),
                    Err(error) => {
                        let wrong = error.utf8_error().valid_up_to();
                        let bytes = error.into_bytes();
                        self.reject_invalid_string(&bytes[wrong..], column)?;
                        Ok(String::from_utf8_lossy(&bytes[..wrong]).into_owned())
                    }
                }
            }
            other => Ok(other.text().into_owned()),
        }
    }

    /// Raises error or warning 1366 for bytes that are invalid in the column's character set.
    fn reject_invalid_string(&mut self, bytes: &[u8], column: &ColumnDef) -> SqlResult<()> {
        const MAX_DISPLAYED_BYTES: usize = 6;
        let letter = |byte: &u8| match byte {
            b' '..=b'~' => char::from(*byte).to_string(),
            _ => format!("\\x{byte:02X}"),
        };
        let mut shown: String = bytes.iter().take(MAX_DISPLAYED_BYTES).map(letter).collect();
        if bytes.len() > MAX_DISPLAYED_BYTES {
            shown.push_str("...");
        }
        let error = SqlError::incorrect_value("string", &shown, &column.name, self.row);
        self.reject_or_warn(error, Value::Null).map(drop)
    }

    fn truncate_to_char_length(&mut self, mut text: String, length: u32, name: &str) -> SqlResult<Value> {
        let length = length as usize;
        if text.len() <= length {
            return Ok(Value::Text(text));
        }
        let Some((end, _)) = text.char_indices().nth(length) else { return Ok(Value::Text(text)) };
        // Trailing spaces are truncated with a note, even in strict mode.
        let blank = text[end..].bytes().all(|c| c == b' ');
        text.truncate(end);
        if blank {
            self.note_truncated(name);
            return Ok(Value::Text(text));
        }
        self.reject_or_warn_truncated(SqlError::too_long(name, self.row), name, Value::Text(text))
    }

    fn truncate_to_byte_length(&mut self, value: Value, length: usize, name: &str) -> SqlResult<Vec<u8>> {
        let mut bytes = match value {
            Value::Bytes(bytes) => bytes,
            Value::Text(text) => text.into_bytes(),
            other => other.text().into_owned().into_bytes(),
        };
        if bytes.len() > length {
            self.reject_or_warn_truncated(SqlError::too_long(name, self.row), name, Value::Null)?;
            bytes.truncate(length);
        }
        Ok(bytes)
    }

    fn convert_to_date(&mut self, value: &Value, column: &ColumnDef) -> SqlResult<Value> {
        let text = match value {
            // Read as dates, the numbers 1 to 100 would be in the year 2000 with no month, so they are
            // invalid.
            Value::Int(1..=100) => Cow::Borrowed(""),
            Value::Int(number) if *number > MAX_DATETIME_NUMBER => Cow::Borrowed(""),
            Value::Int(number) => Cow::Owned(pad_date_number(*number)),
            Value::Double(number) if *number > MAX_DATETIME_NUMBER as f64 => Cow::Borrowed(""),
            // A fractional part is valid only if the number is a datetime that includes seconds.
            Value::Double(number) if number.fract().abs() > 0.0 && *number < 1e8 => Cow::Borrowed(""),
            Value::Double(number) => {
                let text = format_with_nanoseconds(*number);
                let fraction = text.find('.').map_or("", |point| &text[point..]);
                Cow::Owned(pad_date_number(*number as i64) + fraction)
            }
            other => other.text(),
        };
        // A value with an offset is an instant, which a detour through local time could make ambiguous.
        let mut zone = self.zone;
        let text = apply_utc_offset(text, || {
            if matches!(column.ty, ColumnType::Timestamp(_)) {
                zone = SqlTimeZone::UTC;
            }
            zone
        });
        let date = column.ty == ColumnType::Date;
        let shown =
            |at: DateTime| Value::Text(if date { at.format_date() } else { at.format(column.ty.decimals()) });
        let begin = parse_datetime_prefix(&text);
        if begin.is_none() && is_zero_date(&text) && !self.strict {
            return Ok(shown(DateTime::default()));
        }
        let timestamp = matches!(column.ty, ColumnType::Timestamp(_));
        let zero_dates = if timestamp { self.zero_dates.for_timestamp() } else { self.zero_dates };
        if begin.is_none()
            && let Some(at) = parse_zero_date(&text, zero_dates)
        {
            return Ok(shown(at));
        }
        let when = |at| if timestamp { zone.resolve_local(at) } else { (at, true) };
        let parsed = begin.map(|begin| when(begin.value));
        let exists_in_zone = parsed.is_none_or(|(_, exists_in_zone)| exists_in_zone);
        let digits = if date { 0 } else { column.ty.decimals() };
        if parsed.is_some_and(|(at, _)| at.overflows_when_rounded(digits)) {
            return self.reject_or_warn(SqlError::datetime_overflow(), shown(DateTime::default()));
        }
        // The fraction is rounded first, so a DATE column stores 23:59:59.5 as the next day.
        let parsed = parsed.map(|(at, _)| at.round(digits));
        let timestamps = MICROS_PER_SECOND..=i64::from(i32::MAX) * MICROS_PER_SECOND + 999_999;
        let parsed = parsed.filter(|at| !timestamp || timestamps.contains(&at.to_micros()));
        if let Some(at) = parsed
            && begin.is_some_and(|begin| !begin.has_trailing)
            && exists_in_zone
        {
            if date && at.time_micros() != 0 {
                self.note_temporal_truncated("date", value, &column.name);
            }
            if let Value::Text(text) = value
                && let Some(odd) = deprecated_delimiter_warning(text, self.row)
            {
                (self.warn)(WarningLevel::Warning, odd);
            }
            return Ok(shown(at));
        }
        let kind = if date { "date" } else { "datetime" };
        let out_of_range = match value {
            Value::Int(number) => !(0..10_000_101_000_000).contains(number),
            Value::UInt(_) => true,
            Value::Double(number) => !(0.0..10_000_101_000_000.0).contains(number),
            _ => parsed.is_none() && has_date_fields(&text),
        };
        let error = match out_of_range {
            _ if self.strict => SqlError::incorrect_temporal(kind, &value.text(), &column.name, self.row),
            _ if !exists_in_zone => {
                let text = format!("Invalid TIMESTAMP value in column '{}' at row {}", column.name, self.row);
                SqlError::new(ER_WARN_INVALID_TIMESTAMP, text)
            }
            true => SqlError::out_of_range(&column.name, self.row),
            false => SqlError::truncated(&column.name, self.row),
        };
        self.reject_or_warn(error, shown(parsed.unwrap_or_default()))
    }

    /// Records a note that the time part of a date, or the date part of a time, was discarded.
    fn note_temporal_truncated(&mut self, kind: &str, value: &Value, name: &str) {
        let note = match self.strict {
            true => SqlError::incorrect_temporal(kind, &value.text(), name, self.row),
            false => SqlError::truncated(name, self.row),
        };
        (self.warn)(WarningLevel::Note, note);
    }

    fn convert_to_time(&mut self, value: &Value, fsp: u8, name: &str) -> SqlResult<Value> {
        let (text, number) = match value {
            Value::Double(number) => (Cow::Owned(format_with_nanoseconds(*number)), *number),
            Value::Int(number) => (value.text(), *number as f64),
            Value::UInt(number) => (value.text(), *number as f64),
            _ => (value.text(), 0.0),
        };
        if text.is_empty() {
            return Ok(Value::Text(format_time(0, fsp)));
        }
        let text = apply_utc_offset(text, || self.zone);
        // A large number may be a full datetime.
        let has_date = number >= 10_000_000_000.0;
        let begin = parse_time_prefix(&text).filter(|_| number.abs() <= MAX_DATETIME_NUMBER as f64);
        let too_large = (MAX_TIME_MICROS + 1) * if number < 0.0 { -1 } else { 1 };
        // A number with invalid minutes or seconds converts to zero.
        let nothing = number.abs() <= 8_385_959.0;
        let micros = begin.map_or(if nothing { 0 } else { too_large }, |begin| begin.value);
        let nearest = Value::Text(format_time(micros.clamp(-MAX_TIME_MICROS, MAX_TIME_MICROS), fsp));
        let in_range = micros.abs() <= MAX_TIME_MICROS;
        if begin.is_some_and(|begin| !begin.has_trailing) && in_range {
            if has_date || text.contains('-') && parse_datetime_prefix(&text).is_some() {
                self.note_temporal_truncated("time", value, name);
            }
            return Ok(nearest);
        }
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let is_long = number == 0.0 && digits > 9 && text[..digits].parse::<u32>().is_err();
        let is_time = text.contains(':') || !is_long && !decimal_parts(text.as_bytes()).1;
        let error = match !in_range || begin.is_none() && is_time {
            _ if self.strict => SqlError::incorrect_temporal("time", &text, name, self.row),
            true => SqlError::out_of_range(name, self.row),
            false => SqlError::truncated(name, self.row),
        };
        self.reject_or_warn(error, nearest)
    }

    fn convert_to_set(
        &mut self,
        value: &Value,
        labels: &[String],
        collation: Collation,
        name: &str,
    ) -> SqlResult<Value> {
        let beyond = |bits: u64| labels.len() < 64 && bits >> labels.len() != 0;
        let (bits, unknown) = match value {
            Value::Int(v) => (*v as u64, beyond(*v as u64)),
            Value::UInt(v) => (*v, beyond(*v)),
            Value::Double(v) => (*v as i64 as u64, beyond(*v as i64 as u64)),
            other => {
                let text = other.text();
                let trimmed = text.trim_end_matches(' ');
                // A string of only spaces is not a valid member.
                let mut all = (0_u64, trimmed.is_empty() && !text.is_empty());
                for part in trimmed.split(',').filter(|_| !trimmed.is_empty()) {
                    match labels.iter().position(|l| collation.compare(l, part).is_eq()) {
                        Some(position) => all.0 |= 1 << position,
                        None => all.1 = true,
                    }
                }
                // A string that is not a list of SET members may be the SET's bit mask as a number.
                match text.parse::<u64>() {
                    Ok(bits) if all.1 && !beyond(bits) => (bits, false),
                    _ => all,
                }
            }
        };
        let members: Vec<_> =
            labels.iter().enumerate().filter(|(i, _)| bits >> i & 1 == 1).map(|(_, l)| l.as_str()).collect();
        let kept = match members.as_slice() {
            [""] => ",".into(),
            members => Value::Text(members.join(",")),
        };
        if unknown { self.reject_or_warn(SqlError::truncated(name, self.row), kept) } else { Ok(kept) }
    }
}

/// Parses a column's literal default. A BIT default is a number; any other stays a string.
pub fn parse_default_literal(text: &str, ty: &ColumnType) -> Value {
    match (ty, text.parse()) {
        (ColumnType::Bit(_), Ok(bits)) => Value::UInt(bits),
        _ => text.into(),
    }
}

/// Converts an integer to the value used both in stored rows and in SQLite: an `i64` if it fits, otherwise a
/// string of digits.
pub fn integer_value(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Text(number.to_string()), Value::Int)
}

/// Converts the value of an AUTO_INCREMENT column to an unsigned number for the table's counter. Returns
/// `None` for a negative integer.
pub fn auto_increment_value(value: &Value) -> Option<u64> {
    match value {
        Value::Int(number) => u64::try_from(*number).ok(),
        Value::UInt(number) => Some(*number),
        Value::Double(number) => Some(*number as u64),
        // Integers above `i64::MAX` are stored as strings.
        Value::Text(digits) => digits.parse().ok(),
        _ => None,
    }
}

const MICROS_PER_SECOND: i64 = 1_000_000;

/// The largest valid datetime in YYYYMMDDhhmmss format.
const MAX_DATETIME_NUMBER: i64 = 99_991_231_235_959;

/// Formats a time given as a number, with nine fractional digits unless the fraction is zero. The default
/// formatting of a double could drop significant digits.
fn format_with_nanoseconds(number: f64) -> String {
    let nanoseconds = ((number - number.trunc()).abs() * 1e9).round();
    match nanoseconds {
        0.0 => format!("{number:.0}"),
        _ => format!("{:.0}.{nanoseconds:09}", number.trunc()),
    }
}

const ZERO: DecimalParts = DecimalParts { negative: false, exponent: 0, digits: Vec::new() };

/// Formats a decimal with `scale` fractional digits, rounding half away from zero.
pub fn decimal_text(parts: &DecimalParts, scale: u8) -> String {
    let scale = usize::from(scale);
    // Always emit at least one digit before the decimal point.
    let integer_digits = parts.exponent.max(1);
    let leading_zeros = repeat_n(0, (integer_digits - parts.exponent) as usize);
    let digits = leading_zeros.chain(parts.digits.iter().copied()).chain(repeat(0));
    let mut digits: Vec<u8> = digits.take(integer_digits as usize + scale + 1).collect();
    let mut carry = digits.pop().is_some_and(|next| next >= 5);
    for digit in digits.iter_mut().rev() {
        if !carry {
            break;
        }
        *digit = (*digit + 1) % 10;
        carry = *digit == 0;
    }
    if carry {
        digits.insert(0, 1);
    }
    let mut text = String::with_capacity(digits.len() + 2);
    if parts.negative && digits.iter().any(|&d| d != 0) {
        text.push('-');
    }
    let (integer_digits, fraction) = digits.split_at(digits.len() - scale);
    text.extend(integer_digits.iter().map(|d| char::from(b'0' + d)));
    if scale > 0 {
        text.push('.');
        text.extend(fraction.iter().map(|d| char::from(b'0' + d)));
    }
    text
}

/// Rounds to an integer, half away from zero. Values too large for an `i128` saturate.
pub fn rounded_integer(parts: &DecimalParts) -> i128 {
    if parts.exponent > 37 {
        return if parts.negative { i128::MIN } else { i128::MAX };
    }
    decimal_text(parts, 0).parse().unwrap_or(0)
}

/// Returns whether a value is a non-negative decimal in the form that a column of this size stores.
fn is_stored_decimal(value: &Value, precision: u8, scale: u8) -> bool {
    let Value::Text(text) = value else { return false };
    let Some(point) = text.len().checked_sub(usize::from(scale) + 1) else { return false };
    let is_digits = |part: &[u8]| !part.is_empty() && part.iter().all(u8::is_ascii_digit);
    let (integer, fraction) = text.as_bytes().split_at(point);
    fraction[0] == b'.'
        && is_digits(integer)
        && is_digits(&fraction[1..])
        && (integer == b"0" || integer[0] != b'0' && point <= usize::from(precision.saturating_sub(scale)))
}

fn decimal_to_double(parts: &DecimalParts) -> f64 {
    let digits: String = parts.digits.iter().map(|d| char::from(b'0' + d)).collect();
    let sign = if parts.negative { "-" } else { "" };
    format!("{sign}0.{digits}0e{}", parts.exponent).parse().unwrap_or(0.0)
}

/// Rounds a double that is longer than a string column to as many digits as fit, with or without an exponent.
fn fit_double_to_length(value: Value, length: u32) -> Value {
    let fits = |text: &str| text.len() <= length as usize;
    let number = match value {
        Value::Double(number) if !fits(&value.text()) => number,
        other => return other,
    };
    let rounded = (0..=16).rev().filter_map(|decimals| format!("{number:.decimals$e}").parse::<f64>().ok());
    let mut forms = rounded
        .filter(|it| it.is_finite())
        .flat_map(|it| [Value::Double(it).text().into_owned(), format!("{it:e}")]);
    forms.find(|text| fits(text)).map_or(value, Value::Text)
}

/// Returns the value stored for an invalid ENUM member.
pub fn invalid_enum_value(labels: &[String]) -> &'static str {
    if labels.iter().any(String::is_empty) { INVALID_ENUM_MARKER } else { "" }
}

fn enum_label(value: &Value, labels: &[String], collation: Collation) -> Option<String> {
    let by_number = |n: i64| labels.get(usize::try_from(n).ok()?.checked_sub(1)?).cloned();
    match value {
        Value::Int(v) => by_number(*v),
        Value::UInt(v) => by_number(i64::try_from(*v).ok()?),
        Value::Double(v) => by_number(*v as i64),
        other => {
            let text = other.text();
            if text == INVALID_ENUM_MARKER {
                return Some(invalid_enum_value(labels).to_owned());
            }
            let found = labels.iter().find(|l| collation.compare(l, text.trim_end_matches(' ')).is_eq());
            // The string '0' denotes the special value that MySQL stores for an invalid ENUM member.
            let none = || (text.trim() == "0").then(|| invalid_enum_value(labels).to_owned());
            found.cloned().or_else(|| by_number(text.trim().parse().ok()?)).or_else(none)
        }
    }
}

fn convert_json(value: &Value, name: &str) -> SqlResult<Value> {
    if let Value::Bytes(_) = value {
        return Err(SqlError::invalid_json_charset());
    }
    if matches!(value, Value::Int(_) | Value::UInt(_) | Value::Double(_)) {
        let why = "not a JSON text, may need CAST";
        let text = format!("Invalid JSON text: \"{why}\" at position 0 in value for column '{name}'.");
        return Err(SqlError::new(ER_INVALID_JSON_TEXT, text));
    }
    match Json::parse(&value.text()) {
        Ok(document) => Ok(Value::Text(document.to_string())),
        Err(JsonParseError { reason: why, offset: at }) => {
            let text = format!("Invalid JSON text: \"{why}\" at position {at} in value for column '{name}'.");
            Err(SqlError::new(ER_INVALID_JSON_TEXT, text))
        }
    }
}

/// Checks that a value is a geometry of the column's type and, if the column has an SRID, of that SRID.
fn convert_geometry(value: Value, kind: GeometryKind, srid: Option<u32>, name: &str) -> SqlResult<Value> {
    let found = match &value {
        Value::Bytes(bytes) => Geometry::from_bytes(bytes),
        _ => None,
    };
    let found = found.filter(|found| kind == GeometryKind::Any || geometry_kind(&found.shape) == kind);
    let Some(found) = found else {
        let text = "Cannot get geometry object from data you send to the GEOMETRY field";
        return Err(SqlError::new(ER_CANT_CREATE_GEOMETRY_OBJECT, text));
    };
    match srid {
        Some(own) if own != found.srid => {
            let text = format!(
                "The SRID of the geometry does not match the SRID of the column '{name}'. The SRID of the geometry is {}, but the SRID of the column is {own}. Consider changing the SRID of the geometry or the SRID property of the column.",
                found.srid
            );
            Err(SqlError::new(ER_WRONG_SRID_FOR_COLUMN, text))
        }
        _ => Ok(value),
    }
}

/// Returns the implicit default of a NOT NULL column, used in non-strict mode and for rows that predate the
/// column.
pub fn implicit_default(ty: &ColumnType) -> Value {
    match ty {
        ColumnType::Null => Value::Null,
        ColumnType::Int { .. } | ColumnType::Bit(_) | ColumnType::Year => Value::Int(0),
        ColumnType::Decimal { scale, .. } => Value::Text(decimal_text(&ZERO, *scale)),
        ColumnType::Float { .. } | ColumnType::Double { .. } => Value::Double(0.0),
        ColumnType::Char { .. }
        | ColumnType::VarChar { .. }
        | ColumnType::Text { .. }
        | ColumnType::Set { .. } => Value::Text(String::new()),
        ColumnType::Binary(n) => Value::Bytes(vec![0; *n as usize]),
        ColumnType::VarBinary(_) | ColumnType::Blob(_) | ColumnType::Geometry { .. } => {
            Value::Bytes(Vec::new())
        }
        ColumnType::Date => Value::Text("0000-00-00".to_owned()),
        ColumnType::Time(fsp) => Value::Text(format_time(0, *fsp)),
        ColumnType::DateTime(_) | ColumnType::Timestamp(_) => Value::Text("0000-00-00 00:00:00".to_owned()),
        ColumnType::Enum { labels, .. } => Value::Text(labels.first().cloned().unwrap_or_default()),
        ColumnType::Json => Value::Text("null".to_owned()),
    }
}

#[cfg(test)]
mod tests;
