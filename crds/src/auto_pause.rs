//! Auto-pause: a cluster without client connections stops its instances, and the next connection starts them
//! again (docs/rfcs/0022-auto-pause.md).

use std::time::Duration;

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::manifest::FieldShape;

/// The longest idle time, which is also Aurora's.
const AFTER_MAX: Duration = Duration::from_hours(24);
pub(crate) const AFTER_MESSAGE: &str =
    "autoPause.after must be a number of seconds, minutes or hours from 1s to 24h, such as 300s or 5m";

/// Settings for pausing an idle cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub struct AutoPause {
    /// How long the cluster must have no client connection before it pauses, in seconds, minutes or hours,
    /// such as 300s or 5m. From 1s to 24h.
    pub after: String,
}

/// The fields that a manifest may set in `spec.autoPause`.
pub(crate) const SHAPE: FieldShape = FieldShape::Object(&[("after", FieldShape::Any)]);

impl AutoPause {
    /// Returns the settings for an idle time in seconds.
    pub fn from_seconds(seconds: u64) -> AutoPause {
        AutoPause { after: format!("{seconds}s") }
    }

    /// Returns the idle time, or `None` if `after` is invalid.
    pub fn duration(&self) -> Option<Duration> {
        let units = [('s', 1), ('m', 60), ('h', 3_600)];
        let (number, unit) =
            units.into_iter().find_map(|(suffix, unit)| Some((self.after.strip_suffix(suffix)?, unit)))?;
        let seconds = number.parse::<u64>().ok()?.checked_mul(unit)?;
        let is_plain = number.starts_with(|first| matches!(first, '1'..='9'));
        Some(Duration::from_secs(seconds)).filter(|after| is_plain && *after <= AFTER_MAX)
    }

    /// Validates `spec.autoPause` and returns the idle time.
    pub(crate) fn validate(&self, require: &mut impl FnMut(bool, &str, &str)) -> Option<Duration> {
        let after = self.duration();
        require(after.is_some(), "spec.autoPause.after", AFTER_MESSAGE);
        after
    }
}

/// The stages of auto-pause, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum AutoPauseStage {
    /// The instances run, and the endpoints route to them.
    #[default]
    Active,
    /// The cluster is idle and about to pause. New connections wait.
    Pausing,
    /// The instances are stopped. A connection resumes the cluster.
    Paused,
    /// The instances are starting. New connections wait.
    Resuming,
}

/// State of auto-pause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct AutoPauseStatus {
    /// Current stage: Active, Pausing (about to stop the instances), Paused (no instance runs) or Resuming
    /// (the instances are starting).
    pub stage: AutoPauseStage,
    /// Time at which the current stage started, in UTC.
    pub since: String,
    /// The metadata.generation of the spec when the current stage started. A newer spec resumes the cluster.
    pub generation: i64,
    /// The reason why the cluster cannot pause even if it is idle. Absent if nothing prevents a pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_is_one_number_with_a_unit_of_up_to_a_day() {
        let seconds = |after: &str| AutoPause { after: after.into() }.duration().map(|after| after.as_secs());
        assert_eq!(["1s", "5m", "24h", "86400s"].map(seconds), [1, 300, 86_400, 86_400].map(Some));
        for invalid in ["", "s", "0s", "05m", "+5m", "300", "1.5h", "1h30m", "25h", "86401s", "1d", "5é"] {
            assert_eq!(seconds(invalid), None, "{invalid}");
        }
    }
}
