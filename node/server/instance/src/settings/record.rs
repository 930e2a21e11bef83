//! The catalog row with the cluster's settings, and the rules that decide which settings are newer.

use std::collections::{BTreeMap, BTreeSet};

use node_api::SettingsGeneration;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::parameters::{Parameters, without_refused};

/// Number of earlier sources, and of earlier sets of parameters, that the record remembers.
const HISTORY_MAX: usize = 32;

/// One version of the cluster's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ClusterSettings {
    pub(super) generation: Option<SettingsGeneration>,
    /// Otherwise the settings come from a request.
    pub(super) is_from_command_line: bool,
    pub(super) parameters: Parameters,
    /// An instance that is not listed keeps its tier.
    pub(super) tiers: BTreeMap<String, u8>,
    /// The parameters whose new values wait for each instance's restart.
    pub(super) deferred: BTreeSet<String>,
}

impl ClusterSettings {
    /// Returns whether these are the options of one hand-started instance, which others need not share.
    pub(super) fn is_plain_command_line(&self) -> bool {
        self.is_from_command_line && self.generation.is_none()
    }
}

/// The stored settings, with the history that reveals an outdated command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SettingsRecord {
    /// `@@server_uuid`. A clone, a restore or a backtrack makes a new volume, which ignores the copied record.
    pub(super) volume: String,
    /// Counts the changes of `settings`. It is 0 if none are stored.
    pub(super) revision: u64,
    pub(super) settings: ClusterSettings,
    /// The last generation that was stored, even if settings without one have followed.
    generation: Option<SettingsGeneration>,
    earlier_sources: Vec<String>,
    /// The fingerprints of the parameters that were stored before.
    earlier_parameters: Vec<u64>,
    /// By instance, the fingerprint of the last command line without a generation with which it was a writer.
    pub(super) command_lines: BTreeMap<String, u64>,
}

/// Identifies the parameters that take effect. The operator leaves refused ones out of a pod's command line. The
/// result is stored, so it must not change between releases.
pub(super) fn fingerprint(parameters: &Parameters) -> u64 {
    let pairs = without_refused(parameters).into_iter().map(|(name, value)| format!("{name}={value}\0"));
    xxh3_64(pairs.collect::<String>().as_bytes())
}

impl SettingsRecord {
    pub(super) fn new(volume: String) -> Self {
        Self { volume, ..Self::default() }
    }

    /// Returns whether settings with this generation are newer. `is_new_request` says that they have arrived in a
    /// request since the record last changed. Only such a request can correct a generation or bring back a source.
    pub(super) fn accepts_generation(&self, offered: &SettingsGeneration, is_new_request: bool) -> bool {
        match &self.generation {
            Some(stored) if stored.source == offered.source => {
                stored.precedes(offered) || is_new_request && stored == offered
            }
            Some(_) | None => is_new_request || !self.earlier_sources.contains(&offered.source),
        }
    }

    /// Returns whether a command line without a generation was edited, and not merely run again.
    pub(super) fn accepts_command_line(&self, instance: &str, offered: u64, is_multi_master: bool) -> bool {
        let is_unchanged = self.command_lines.get(instance) == Some(&offered);
        if self.settings.is_plain_command_line() {
            // A replica records nothing, so in single-master mode the recorded command line may not be the last one.
            return !(is_unchanged && is_multi_master);
        }
        !is_unchanged
            && !self.earlier_parameters.contains(&offered)
            && fingerprint(&self.settings.parameters) != offered
    }

    pub(super) fn replace_settings(&mut self, settings: &ClusterSettings) {
        if self.revision > 0 && self.settings == *settings {
            return;
        }
        if self.revision > 0 && self.settings.parameters != settings.parameters {
            remember(&mut self.earlier_parameters, fingerprint(&self.settings.parameters));
        }
        if let Some(generation) = &settings.generation
            && let Some(previous) = self.generation.replace(generation.clone())
            && previous.source != generation.source
        {
            remember(&mut self.earlier_sources, previous.source);
            self.earlier_parameters.clear();
        }
        self.settings.clone_from(settings);
        self.revision += 1;
    }
}

fn remember<T: PartialEq>(history: &mut Vec<T>, item: T) {
    history.retain(|known| *known != item);
    history.insert(0, item);
    history.truncate(HISTORY_MAX);
}
