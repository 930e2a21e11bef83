//! Validation of date and time literals.

use node_error_codes::ER_WRONG_VALUE;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::{self, AllowedZeroDates};
use node_sql_types::types::ColumnType;

/// Validates the text of a DATE, TIME or TIMESTAMP literal, and returns it in canonical form.
pub fn canonical_temporal_literal(ty: &ColumnType, text: &str, zeros: AllowedZeroDates) -> SqlResult<String> {
    let invalid = |kind: &str| SqlError::new(ER_WRONG_VALUE, format!("Incorrect {kind} value: '{text}'"));
    let date = |kind: &str| {
        let parsed = temporal::parse_datetime(text).or_else(|| temporal::parse_zero_date(text, zeros));
        parsed.ok_or_else(|| invalid(kind))
    };
    // `2024-01-01 10:00:00` is not a valid DATE or TIME literal, and `2024-01-01` is not a valid TIMESTAMP
    // literal.
    let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty());
    let has_time = match numbers.clone().count() {
        1 => numbers.map(str::len).sum::<usize>() > 8,
        count => count > 3,
    };
    Ok(match ty {
        ColumnType::Date if has_time => return Err(invalid("DATE")),
        ColumnType::Date => date("DATE")?.format_date(),
        ColumnType::Time(_) if has_time && text.trim().get(1..).is_some_and(|rest| rest.contains('-')) => {
            return Err(invalid("TIME"));
        }
        ColumnType::Time(digits) => {
            let time = temporal::parse_time(text).filter(|time| time.abs() <= temporal::MAX_TIME_MICROS);
            temporal::format_time(time.ok_or_else(|| invalid("TIME"))?, *digits)
        }
        _ if !has_time => return Err(invalid("DATETIME")),
        ColumnType::DateTime(digits) | ColumnType::Timestamp(digits) => date("DATETIME")?.format(*digits),
        _ => date("DATETIME")?.format(0),
    })
}

/// Returns the number of fractional digits in a time literal, at most 6.
pub fn fraction_digits(text: &str) -> u8 {
    let digits = |rest: &str| rest.bytes().take_while(u8::is_ascii_digit).count();
    text.split_once('.').map_or(0, |(_, rest)| digits(rest).min(6) as u8)
}
