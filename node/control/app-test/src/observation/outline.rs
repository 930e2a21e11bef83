//! The part of a text or a time that stays the same when its generated parts change. An outline is compared if the
//! value itself varies, as in a list whose order varies, a document with an ID, or an expiry date.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::observation::data::ColumnKind;

/// Moves the boundary between two hours away from the usual intervals, which are multiples of five minutes.
const BOUNDARY_SECONDS: i64 = 450;

/// Returns an empty text if the value has no outline.
pub(crate) fn outline(kind: ColumnKind, value: &str, run_start: Timestamp) -> String {
    match kind {
        ColumnKind::Time => hours_ahead(value, run_start).map(|hours| hours.to_string()).unwrap_or_default(),
        ColumnKind::Text if value.contains([',', ';', ' ', '\n', '[', '{']) => words(value),
        _ => String::new(),
    }
}

/// All past times count as zero, because a fixed one falls further behind with every run.
fn hours_ahead(value: &str, run_start: Timestamp) -> Option<i64> {
    let time = value.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp();
    Some(((time.as_second() - run_start.as_second() + BOUNDARY_SECONDS) / 3_600).max(0))
}

/// Returns the sorted words. Those with a digit may be generated, so they are only counted.
fn words(value: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_.+/=".contains(letter);
    let words = value.split(is_separator).filter(|word| !word.is_empty());
    let mut words =
        Vec::from_iter(words.map(|word| if word.contains(char::is_numeric) { "#" } else { word }));
    words.sort_unstable();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outline_ignores_order_generated_words_and_the_current_time() {
        let start: Timestamp = "2027-01-02T10:00:00Z".parse().unwrap();
        for (kind, value, expected) in [
            (ColumnKind::Text, r#"["pen", "ink", "a1-b2", 12.5]"#, "# # ink pen"),
            (ColumnKind::Text, "random-token", ""),
            (ColumnKind::Time, "2027-01-02 10:00:07.250", "0"),
            (ColumnKind::Time, "2020-01-01", "0"),
            (ColumnKind::Time, "2027-02-01 09:59:59", "720"),
            (ColumnKind::Time, "12:30:00", ""),
        ] {
            assert_eq!(outline(kind, value, start), expected, "{value}");
        }
    }
}
