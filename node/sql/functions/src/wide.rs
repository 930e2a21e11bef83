//! Decimals with more digits than 128 bits hold: MySQL computes with up to 81.

use node_sql_catalog::encoding::Cell;
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;
use num_bigint::BigInt;

use super::raw::{Outcome, Stop};

/// MySQL keeps nine digits in a word, on each side of the point.
const WORD: usize = 9;
const WORDS_MAX: usize = 9;

/// Longest text that is read as one.
const TEXT_MAX: usize = 256;

/// `digits / 10^scale`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Wide {
    pub(super) digits: BigInt,
    pub(super) scale: u32,
}

fn power(digits: u32) -> BigInt {
    BigInt::from(10).pow(digits)
}

pub(super) fn out_of_range() -> Stop {
    SqlError::value_out_of_range("DECIMAL", "the expression").into()
}

impl Wide {
    /// An integer, or `[-]digits[.digits]`.
    pub(super) fn read(cell: Cell<'_>) -> Option<Self> {
        let text = cell.text()?;
        let (whole, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
        // Nothing has as many, and reading them would take long.
        if text.len() > TEXT_MAX {
            return None;
        }
        let plain = |digits: &str| digits.bytes().all(|c| c.is_ascii_digit());
        if !plain(whole.trim_start_matches(['-', '+'])) || !plain(fraction) {
            return None;
        }
        let digits = format!("{whole}{fraction}").parse().ok()?;
        Some(Self { digits, scale: u32::try_from(fraction.len()).ok()? })
    }
    /// Its digits at a scale: rounded half away from zero, or cut.
    pub(super) fn at(&self, scale: u32, cut: bool) -> BigInt {
        if scale >= self.scale {
            return &self.digits * power(scale - self.scale);
        }
        let unit = power(self.scale - scale);
        let half = if cut { BigInt::default() } else { &unit / 2 };
        // A division cuts towards zero.
        (if self.digits < BigInt::default() { &self.digits - half } else { &self.digits + half }) / unit
    }
    /// The same number, rounded to a scale.
    pub(super) fn rounded(&self, scale: u32) -> Self {
        Self { digits: self.at(scale, false), scale }
    }
    /// With so many digits after the point; below zero places before it are zeros.
    pub(super) fn shortened(&self, places: i32, cut: bool) -> Self {
        // What has fewer digits keeps them.
        let scale = places.clamp(0, 30).unsigned_abs().min(self.scale);
        if places >= 0 {
            return Self { digits: self.at(scale, cut), scale };
        }
        let zeros = places.unsigned_abs();
        let above = Self { digits: self.digits.clone(), scale: self.scale + zeros };
        Self { digits: above.at(0, cut) * power(zeros), scale }
    }
    /// `a / b`, cut after so many digits.
    pub(super) fn over(&self, divisor: &Self, scale: u32) -> Self {
        let digits = &self.digits * power(divisor.scale + scale) / (&divisor.digits * power(self.scale));
        Self { digits, scale }
    }
    /// The nearest that has so many digits.
    pub(super) fn within(self, precision: u32) -> Self {
        let most: BigInt = power(precision) - 1;
        Self { digits: self.digits.clamp(-most.clone(), most), ..self }
    }
    /// As text, with as many digits after the point as MySQL has room for.
    ///
    /// # Errors
    ///
    /// 1690 if there is none for those before it.
    pub(super) fn shown(&self) -> Outcome {
        let scale = self.scale as usize;
        let text = format!("{:0>width$}", self.digits.magnitude().to_string(), width = scale + 1);
        let (whole, fraction) = text.split_at(text.len() - scale);
        let room = WORDS_MAX.checked_sub(whole.len().div_ceil(WORD)).ok_or_else(out_of_range)? * WORD;
        let fraction = &fraction[..scale.min(room)];
        let sign = if self.digits < BigInt::default() { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        Ok(Value::Text(format!("{sign}{whole}{point}{fraction}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wide(text: &str) -> Wide {
        Wide::read(Cell::Text(text.as_bytes())).expect("a number")
    }

    #[test]
    fn long_decimals_are_read_rounded_cut_and_divided() {
        let long = wide("-12345678901234567890123456789012345678901.25");
        assert_eq!(long.shortened(1, false), wide("-12345678901234567890123456789012345678901.3"));
        assert_eq!(long.shortened(1, true), wide("-12345678901234567890123456789012345678901.2"));
        assert_eq!(wide("15").shortened(-1, false), wide("20"));
        assert_eq!(wide("1").over(&wide("0.3"), 4), wide("3.3333"));
        assert_eq!(wide("1234").within(2), wide("99"));
        assert_eq!(Wide::read(Cell::Text(b"1e5")), None);
    }
}
