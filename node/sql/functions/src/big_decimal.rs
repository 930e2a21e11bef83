//! Arbitrary-precision decimals for values that exceed 128 bits. MySQL computes with up to 81 digits.

use node_sql_types::error::SqlError;
use node_sql_types::types::Value;
use node_tables::encoding::Cell;
use num_bigint::BigInt;

use super::sqlite_binding::{FunctionResult, NullOrError};

/// MySQL's DECIMAL format stores nine digits in each 32-bit word, with separate words for the integer part
/// and the fraction.
const DIGITS_PER_WORD: usize = 9;
const MAX_WORDS: usize = 9;

/// The longest string that is parsed as a decimal.
const MAX_INPUT_BYTES: usize = 256;

/// A decimal with the value `digits / 10^scale`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct BigDecimal {
    pub(super) digits: BigInt,
    pub(super) scale: u32,
}

fn power_of_ten(digits: u32) -> BigInt {
    BigInt::from(10).pow(digits)
}

pub(super) fn decimal_overflow_error() -> NullOrError {
    SqlError::value_out_of_range("DECIMAL", "the expression").into()
}

impl BigDecimal {
    /// Parses an integer or `[-]digits[.digits]`.
    pub(super) fn parse(cell: Cell<'_>) -> Option<Self> {
        let text = cell.text()?;
        let (integer_part, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
        // No valid decimal is this long, and parsing it would be slow.
        if text.len() > MAX_INPUT_BYTES {
            return None;
        }
        let plain = |digits: &str| digits.bytes().all(|c| c.is_ascii_digit());
        if !plain(integer_part.trim_start_matches(['-', '+'])) || !plain(fraction) {
            return None;
        }
        let digits = format!("{integer_part}{fraction}").parse().ok()?;
        Some(Self { digits, scale: u32::try_from(fraction.len()).ok()? })
    }
    /// Returns the digits at another scale, rounded half away from zero or truncated.
    pub(super) fn digits_at_scale(&self, scale: u32, truncate: bool) -> BigInt {
        if scale >= self.scale {
            return &self.digits * power_of_ten(scale - self.scale);
        }
        let unit = power_of_ten(self.scale - scale);
        let half = if truncate { BigInt::default() } else { &unit / 2 };
        // Integer division truncates toward zero.
        (if self.digits < BigInt::default() { &self.digits - half } else { &self.digits + half }) / unit
    }
    /// Rounds to the given scale.
    pub(super) fn rounded(&self, scale: u32) -> Self {
        Self { digits: self.digits_at_scale(scale, false), scale }
    }
    /// Rounds or truncates to `places` decimals. A negative count zeroes digits before the decimal point.
    pub(super) fn round_or_truncate(&self, places: i32, truncate: bool) -> Self {
        // Never increase the scale.
        let scale = places.clamp(0, 30).unsigned_abs().min(self.scale);
        if places >= 0 {
            return Self { digits: self.digits_at_scale(scale, truncate), scale };
        }
        let zeros = places.unsigned_abs();
        let above = Self { digits: self.digits.clone(), scale: self.scale + zeros };
        Self { digits: above.digits_at_scale(0, truncate) * power_of_ten(zeros), scale }
    }
    /// Divides, truncating the quotient to `scale` decimals.
    pub(super) fn divide(&self, divisor: &Self, scale: u32) -> Self {
        let digits =
            &self.digits * power_of_ten(divisor.scale + scale) / (&divisor.digits * power_of_ten(self.scale));
        Self { digits, scale }
    }
    /// Returns the nearest value that has at most `precision` digits.
    pub(super) fn clamp_to_precision(self, precision: u32) -> Self {
        let max: BigInt = power_of_ten(precision) - 1;
        Self { digits: self.digits.clamp(-max.clone(), max), ..self }
    }
    /// Formats the number, keeping as many fractional digits as fit in MySQL's representation.
    ///
    /// # Errors
    ///
    /// Error 1690 if the integer part does not fit.
    pub(super) fn to_value(&self) -> FunctionResult {
        let scale = self.scale as usize;
        let text = format!("{:0>width$}", self.digits.magnitude().to_string(), width = scale + 1);
        let (integer_part, fraction) = text.split_at(text.len() - scale);
        let max_fraction_digits = MAX_WORDS
            .checked_sub(integer_part.len().div_ceil(DIGITS_PER_WORD))
            .ok_or_else(decimal_overflow_error)?
            * DIGITS_PER_WORD;
        let fraction = &fraction[..scale.min(max_fraction_digits)];
        let sign = if self.digits < BigInt::default() { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        Ok(Value::Text(format!("{sign}{integer_part}{point}{fraction}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_decimal(text: &str) -> BigDecimal {
        BigDecimal::parse(Cell::Text(text.as_bytes())).expect("a number")
    }

    #[test]
    fn big_decimals_parse_round_truncate_and_divide() {
        let long = parse_decimal("-12345678901234567890123456789012345678901.25");
        assert_eq!(
            long.round_or_truncate(1, false),
            parse_decimal("-12345678901234567890123456789012345678901.3")
        );
        assert_eq!(
            long.round_or_truncate(1, true),
            parse_decimal("-12345678901234567890123456789012345678901.2")
        );
        assert_eq!(parse_decimal("15").round_or_truncate(-1, false), parse_decimal("20"));
        assert_eq!(parse_decimal("1").divide(&parse_decimal("0.3"), 4), parse_decimal("3.3333"));
        assert_eq!(parse_decimal("1234").clamp_to_precision(2), parse_decimal("99"));
        assert_eq!(BigDecimal::parse(Cell::Text(b"1e5")), None);
    }
}
