//! Named snapshots: name validation, and the schedule that creates and prunes them.

use std::str::FromStr;

use croner::Cron;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::manifest::FieldShape;
use crate::rules;

/// Maximum length of a snapshot name, in characters.
const NAME_CHARS_MAX: usize = 63;
/// Maximum number of scheduled snapshots to retain.
const KEEP_MAX: i32 = 100;
/// Name format of scheduled snapshots. The names sort chronologically.
const SCHEDULED_NAME_FORMAT: &str = "scheduled-%Y-%m-%d-%H-%M";

/// Schedule for automatic snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SnapshotsSpec {
    /// Cron schedule in UTC (minute, hour, day of month, month, day of week), such as 0 3 * * *. The first
    /// snapshot is taken immediately, and a missed one is taken as soon as possible.
    pub schedule: String,
    /// Number of scheduled snapshots to retain, from 1 to 100; older ones are deleted. Manual snapshots are
    /// not affected. Defaults to 7.
    #[serde(default = "default_keep")]
    pub keep: i32,
}

fn default_keep() -> i32 {
    7
}

/// The fields that a manifest may set in `spec.backup.snapshots`.
pub(crate) const SHAPE: FieldShape =
    FieldShape::Object(&[("schedule", FieldShape::Any), ("keep", FieldShape::Any)]);

/// A validated snapshot schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    times: String,
    keep: usize,
}

/// The snapshots that a schedule needs to create and delete now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DueSnapshots {
    /// Name of the snapshot to create.
    pub make: Option<String>,
    /// Names of the expired snapshots to delete.
    pub remove: Vec<String>,
}

/// Returns whether `name` is a valid snapshot name: up to 63 letters, digits, dots, hyphens and underscores,
/// starting with a letter or digit.
pub fn is_valid_name(name: &str) -> bool {
    name.len() <= NAME_CHARS_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Returns the time in a scheduled snapshot's name, or `None` for a manual snapshot.
pub fn scheduled_at(name: &str) -> Option<Timestamp> {
    let time = DateTime::strptime(SCHEDULED_NAME_FORMAT, name)
        .ok()?
        .to_zoned_datetime(TimeZone::UTC)
        .ok()?
        .timestamp();
    (scheduled_name(time) == name).then_some(time)
}

fn scheduled_name(now: Timestamp) -> String {
    now.strftime(SCHEDULED_NAME_FORMAT).to_string()
}

impl SnapshotsSpec {
    /// Validates `spec.backup.snapshots`. Calls `require` for each rule with whether it holds, the field's
    /// path and the error message.
    pub(crate) fn validate(&self, require: &mut impl FnMut(bool, &str, &str)) -> Option<Schedule> {
        let SnapshotsSpec { schedule, keep } = self;
        let is_valid = is_cron_schedule(schedule);
        require(is_valid, "spec.backup.snapshots.schedule", rules::SCHEDULE);
        require((1..=KEEP_MAX).contains(keep), "spec.backup.snapshots.keep", rules::KEEP);
        let keep = usize::try_from(*keep).ok()?;
        is_valid.then(|| Schedule { times: schedule.clone(), keep })
    }
}

/// Returns whether `text` is a five-field cron expression of numbers, names, ranges, steps and lists, without
/// nonstandard extensions.
fn is_cron_schedule(text: &str) -> bool {
    let is_standard_field = |field: &str| {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"*,-/".contains(&byte);
        let mut words = field.split(|char: char| !char.is_ascii_alphabetic());
        !field.is_empty() && field.bytes().all(plain) && words.all(|word| matches!(word.len(), 0 | 3))
    };
    text.split(' ').count() == 5 && text.split(' ').all(is_standard_field) && Cron::from_str(text).is_ok()
}

/// Returns the schedule's first occurrence after `last`.
fn next_occurrence(schedule: &str, last: Timestamp) -> Option<Timestamp> {
    let last = chrono::DateTime::from_timestamp(last.as_second(), 0)?;
    let occurrence = Cron::from_str(schedule).ok()?.find_next_occurrence(&last, false).ok()?;
    Timestamp::from_second(occurrence.timestamp()).ok()
}

impl Schedule {
    /// Returns which snapshots to create and delete, given the names of the existing ones.
    pub fn due<'a>(&self, names: impl IntoIterator<Item = &'a str>, now: Timestamp) -> DueSnapshots {
        let scheduled = names.into_iter().filter_map(|name| Some((scheduled_at(name)?, name)));
        let mut scheduled: Vec<(Timestamp, &str)> = scheduled.collect();
        scheduled.sort_unstable();
        // Ignore snapshots dated in the future, which a temporarily wrong clock may have produced.
        let last = scheduled.iter().rev().map(|(time, _)| *time).find(|time| *time <= now);
        let due = last.is_none_or(|last| {
            next_occurrence(&self.times, last).is_some_and(|occurrence| occurrence <= now)
        });
        let surplus = scheduled.len().saturating_sub(self.keep);
        DueSnapshots {
            make: due.then(|| scheduled_name(now)),
            remove: scheduled[..surplus].iter().map(|(_, name)| (*name).to_owned()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::RULES;

    /// Evaluates a CEL rule's pattern as the API server would.
    fn matches_cel_rule(message: &str, text: &str) -> bool {
        let rule = RULES.iter().find(|rule| rule.message == message).expect("there is one");
        let pattern = rule.expression.strip_prefix("self.matches('").and_then(|rest| rest.strip_suffix("')"));
        let pattern = fancy_regex::Regex::new(pattern.expect("it is a pattern")).expect("it is a right one");
        pattern.is_match(text).expect("it is simple")
    }

    #[test]
    fn schedule_validation_matches_cel_rule() {
        for right in ["0 3 * * *", "*/15 * * * *", "0,30 8-18/2 1,15 jan-mar mon-fri", "59 23 31 12 7"] {
            assert!(is_cron_schedule(right) && matches_cel_rule(rules::SCHEDULE, right), "{right}");
        }
        let wrong = [
            "",
            "0 3 * *",
            "0 3 * * * *",
            "60 3 * * *",
            "0 24 * * *",
            "0 3 0 * *",
            "0 3 * 13 *",
            "0 3 * * 8",
            "0 3 L * *",
            "0  3 * * *",
            " 0 3 * * *",
            "@daily",
            "0 3 * * * UTC",
            "H 3 * * *",
            "0 3 ? * *",
            "0 3 * * mon#1",
        ];
        for wrong in wrong {
            assert!(!is_cron_schedule(wrong) && !matches_cel_rule(rules::SCHEDULE, wrong), "{wrong}");
        }
    }

    #[test]
    fn name_validation_matches_cel_rule() {
        let long = "x".repeat(64);
        for (name, right) in [
            ("monday", true),
            ("Before.v2_1", true),
            (&long[1..], true),
            (&long, false),
            ("", false),
            (".hidden", false),
            ("a/b", false),
            ("a b", false),
        ] {
            assert_eq!(
                (is_valid_name(name), matches_cel_rule(rules::SNAPSHOT_NAME, name)),
                (right, right),
                "{name}"
            );
        }
    }

    #[test]
    fn schedule_creates_due_snapshots_and_prunes_only_its_own() {
        let schedule = Schedule { times: "0 3 * * *".to_owned(), keep: 2 };
        let due = |names: &[&str], now: &str| {
            let DueSnapshots { make, remove } =
                schedule.due(names.iter().copied(), now.parse().expect("a time"));
            (make.unwrap_or_default(), remove.join(" "))
        };
        let own = ["scheduled-2026-12-22-03-00", "scheduled-2026-12-23-03-00", "scheduled-2026-12-24-03-00"];
        let is = |make: &str, remove: &str| (make.to_owned(), remove.to_owned());
        assert_eq!(
            due(&["monday"], "2026-12-24T17:05:09Z"),
            is("scheduled-2026-12-24-17-05", ""),
            "the first"
        );
        assert_eq!(due(&own[..2], "2026-12-24T02:59:59Z"), is("", ""));
        assert_eq!(
            due(&own[..2], "2026-12-24T03:00:00Z"),
            is(own[2], ""),
            "the old ones stay until it is there"
        );
        assert_eq!(due(&own, "2026-12-24T03:00:01Z"), is("", own[0]));
        assert_eq!(
            due(&own[..1], "2026-12-24T09:30:00Z"),
            is("scheduled-2026-12-24-09-30", ""),
            "it was missed"
        );
        let future = ["scheduled-2031-01-01-00-00"];
        assert_eq!(due(&future, "2026-12-24T09:30:00Z"), is("scheduled-2026-12-24-09-30", ""));
        for other in ["scheduled-monday", "scheduled-2026-12-24-3-00", "scheduled-2026-12-24-03-00-x"] {
            assert_eq!(scheduled_at(other), None, "{other}");
        }
    }
}
