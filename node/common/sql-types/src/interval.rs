//! INTERVAL parsing and date arithmetic.

use crate::temporal::{DateTime, civil_from_days, days_in_month};

const MICROS_PER_SECOND: i64 = 1_000_000;
const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;

/// An INTERVAL value, in months and microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    pub months: i64,
    pub micros: i64,
}

pub const fn months(months: i64) -> Interval {
    Interval { months, micros: 0 }
}

pub const fn micros(micros: i64) -> Interval {
    Interval { months: 0, micros }
}

/// The length of each simple unit. A composite unit is named after the first and last units that it spans.
static INTERVAL_UNITS: [(&str, Interval); 9] = [
    ("QUARTER", months(3)),
    ("YEAR", months(12)),
    ("MONTH", months(1)),
    ("WEEK", micros(7 * MICROS_PER_DAY)),
    ("DAY", micros(MICROS_PER_DAY)),
    ("HOUR", micros(3600 * MICROS_PER_SECOND)),
    ("MINUTE", micros(60 * MICROS_PER_SECOND)),
    ("SECOND", micros(MICROS_PER_SECOND)),
    ("MICROSECOND", micros(1)),
];

/// Returns the simple units that make up an INTERVAL unit such as `DAY_SECOND`, largest first.
pub fn unit_components(unit: &str) -> Option<&'static [(&'static str, Interval)]> {
    let (first, last) = unit.split_once('_').unwrap_or((unit, unit));
    let position = |name: &str| INTERVAL_UNITS.iter().position(|(known, _)| *known == name);
    Some(&INTERVAL_UNITS[position(first)?..=position(last)?])
}

pub fn parse_composite_interval(text: &str, units: &[(&str, Interval)]) -> Option<Interval> {
    let negative = text.trim_start().starts_with('-');
    let runs: Vec<&str> = text.split(|c: char| !c.is_ascii_digit()).filter(|r| !r.is_empty()).collect();
    let mut total = Interval::default();
    // With fewer numbers than units, the largest units are omitted.
    for (run, (name, one)) in runs.iter().zip(&units[units.len().checked_sub(runs.len())?..]) {
        let number: i64 = match *name {
            // The digits after the decimal point are a fraction of a second.
            "MICROSECOND" => format!("{run:0<6}").get(..6)?.parse().ok()?,
            _ => run.parse().ok()?,
        };
        total.months = total.months.checked_add(number.checked_mul(one.months)?)?;
        total.micros = total.micros.checked_add(number.checked_mul(one.micros)?)?;
    }
    Some(if negative { Interval { months: -total.months, micros: -total.micros } } else { total })
}

impl Interval {
    /// Returns the exact length, or `None` if the interval includes months, which vary in length.
    pub fn exact_micros(self) -> Option<i64> {
        (self.months == 0).then_some(self.micros)
    }
    /// Returns the approximate length, using the average length of a month.
    pub fn approximate_seconds(self) -> i64 {
        self.months.saturating_mul(2_629_746).saturating_add(self.micros / MICROS_PER_SECOND)
    }
}

/// Parses the amount and unit of an INTERVAL expression.
pub fn parse_interval(amount: &str, unit: &str) -> Option<Interval> {
    let units = unit_components(unit)?;
    let [(_, one)] = units else { return parse_composite_interval(amount, units) };
    let count: i64 = amount.trim().parse().ok()?;
    Some(Interval { months: count.checked_mul(one.months)?, micros: count.checked_mul(one.micros)? })
}

/// Adds an interval `times` times.
pub fn add_intervals(at: DateTime, interval: Interval, times: i64) -> Option<DateTime> {
    add_interval(
        at,
        Interval { months: interval.months.checked_mul(times)?, micros: interval.micros.checked_mul(times)? },
    )
}

/// Adds an interval, clamping the day to the end of the month. Returns `None` outside the years 0 to 9999.
pub fn add_interval(at: DateTime, interval: Interval) -> Option<DateTime> {
    let mut moved = at;
    if interval.months != 0 {
        let months = (i64::from(at.year) * 12 + i64::from(at.month) - 1).checked_add(interval.months)?;
        if !(0..=9999 * 12 + 11).contains(&months) {
            return None;
        }
        moved.year = (months / 12) as u32;
        moved.month = (months % 12) as u32 + 1;
        moved.day = at.day.min(days_in_month(moved.year, moved.month));
    }
    let micros = moved.to_micros().checked_add(interval.micros)?;
    let year = civil_from_days(micros.div_euclid(MICROS_PER_DAY)).0;
    (0..=9999).contains(&year).then(|| DateTime::from_micros(micros))
}
