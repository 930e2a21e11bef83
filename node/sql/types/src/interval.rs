//! INTERVAL: what so much of a unit adds to a date.

use crate::temporal::{DateTime, civil_from_days, days_in_month};

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

/// What an INTERVAL adds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    pub months: i64,
    pub micros: i64,
}

pub const fn months(months: i64) -> Span {
    Span { months, micros: 0 }
}

pub const fn micros(micros: i64) -> Span {
    Span { months: 0, micros }
}

/// What one of each unit adds. A composite unit names the first and the last of those it is made of.
static UNITS: [(&str, Span); 9] = [
    ("QUARTER", months(3)),
    ("YEAR", months(12)),
    ("MONTH", months(1)),
    ("WEEK", micros(7 * DAY)),
    ("DAY", micros(DAY)),
    ("HOUR", micros(3600 * SECOND)),
    ("MINUTE", micros(60 * SECOND)),
    ("SECOND", micros(SECOND)),
    ("MICROSECOND", micros(1)),
];

/// What a unit is made of, from the largest: itself, if it is not composite.
pub fn units(unit: &str) -> Option<&'static [(&'static str, Span)]> {
    let (first, last) = unit.split_once('_').unwrap_or((unit, unit));
    let place = |name: &str| UNITS.iter().position(|(known, _)| *known == name);
    Some(&UNITS[place(first)?..=place(last)?])
}

pub fn composite(text: &str, units: &[(&str, Span)]) -> Option<Span> {
    let negative = text.trim_start().starts_with('-');
    let runs: Vec<&str> = text.split(|c: char| !c.is_ascii_digit()).filter(|r| !r.is_empty()).collect();
    let mut total = Span::default();
    // With fewer numbers than units, the largest units are left out.
    for (run, (name, one)) in runs.iter().zip(&units[units.len().checked_sub(runs.len())?..]) {
        let number: i64 = match *name {
            // Digits after the point are a fraction.
            "MICROSECOND" => format!("{run:0<6}").get(..6)?.parse().ok()?,
            _ => run.parse().ok()?,
        };
        total.months = total.months.checked_add(number.checked_mul(one.months)?)?;
        total.micros = total.micros.checked_add(number.checked_mul(one.micros)?)?;
    }
    Some(if negative { Span { months: -total.months, micros: -total.micros } } else { total })
}

impl Span {
    /// `None` for months, which are not equally long.
    pub fn exact_micros(self) -> Option<i64> {
        (self.months == 0).then_some(self.micros)
    }
    /// About how long it is: a month has its average length.
    pub fn seconds(self) -> i64 {
        self.months.saturating_mul(2_629_746).saturating_add(self.micros / SECOND)
    }
}

/// What so much of a unit adds, as it was written.
pub fn span_of_text(amount: &str, unit: &str) -> Option<Span> {
    let units = units(unit)?;
    let [(_, one)] = units else { return composite(amount, units) };
    let count: i64 = amount.trim().parse().ok()?;
    Some(Span { months: count.checked_mul(one.months)?, micros: count.checked_mul(one.micros)? })
}

/// So many spans later.
pub fn later(at: DateTime, span: Span, times: i64) -> Option<DateTime> {
    shifted(at, Span { months: span.months.checked_mul(times)?, micros: span.micros.checked_mul(times)? })
}

/// Adds, keeping within the calendar's years.
pub fn shifted(at: DateTime, span: Span) -> Option<DateTime> {
    let mut moved = at;
    if span.months != 0 {
        let months = (i64::from(at.year) * 12 + i64::from(at.month) - 1).checked_add(span.months)?;
        if !(0..=9999 * 12 + 11).contains(&months) {
            return None;
        }
        moved.year = (months / 12) as u32;
        moved.month = (months % 12) as u32 + 1;
        moved.day = at.day.min(days_in_month(moved.year, moved.month));
    }
    let micros = moved.to_micros().checked_add(span.micros)?;
    let year = civil_from_days(micros.div_euclid(DAY)).0;
    (0..=9999).contains(&year).then(|| DateTime::from_micros(micros))
}
