//! The body of `POST /v1/settings`, and the generation that orders a cluster's settings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::InstanceSettings;

/// Environment variable with the [`SettingsGeneration`] of an instance's command line. It is not an option, because
/// the images of earlier releases would refuse that.
pub const SETTINGS_GENERATION_VARIABLE: &str = "BOREALIS_SETTINGS_GENERATION";

/// Identifies one version of a cluster's settings. Its text form is `SOURCE:NUMBER`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsGeneration {
    /// Who counts the generations, such as the UID of an `AuroraCluster`. A new source replaces the previous one.
    pub source: String,
    /// Increases with each change that the source makes.
    pub number: u64,
}

impl SettingsGeneration {
    /// Returns whether the same source has made `other` later.
    pub fn precedes(&self, other: &SettingsGeneration) -> bool {
        self.source == other.source && self.number < other.number
    }
}

impl fmt::Display for SettingsGeneration {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.source, self.number)
    }
}

impl FromStr for SettingsGeneration {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.rsplit_once(':').filter(|(source, _)| !source.is_empty());
        parts
            .and_then(|(source, number)| Some(Self { source: source.into(), number: number.parse().ok()? }))
            .ok_or("must be SOURCE:NUMBER, such as shop:1")
    }
}

/// Body of `POST /v1/settings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsUpdate {
    /// The settings of the instance that receives the request.
    #[serde(flatten)]
    pub settings: InstanceSettings,
    /// An update without a generation counts as the newest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<SettingsGeneration>,
    /// The promotion tiers of all instances, by name. A replica cannot store its own.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tiers: BTreeMap<String, u8>,
    /// The parameters whose new values must wait for each instance's restart.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub deferred: BTreeSet<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generation_round_trips_through_text() {
        let generation = SettingsGeneration { source: "a:b".into(), number: 7 };
        assert_eq!(generation.to_string().parse(), Ok(generation));
        for text in ["", "7", ":7", "a:", "a:-1"] {
            assert!(text.parse::<SettingsGeneration>().is_err(), "{text}");
        }
    }

    #[test]
    fn update_is_compatible_with_the_released_body() {
        let settings = InstanceSettings { parameters: [("a".into(), "b".into())].into(), tier: 3 };
        let plain = SettingsUpdate { settings: settings.clone(), ..SettingsUpdate::default() };
        assert_eq!(serde_json::from_value::<SettingsUpdate>(serde_json::json!(settings)).unwrap(), plain);
        let full = SettingsUpdate { generation: "a:1".parse().ok(), ..plain };
        assert_eq!(serde_json::from_value::<InstanceSettings>(serde_json::json!(full)).unwrap(), settings);
    }
}
