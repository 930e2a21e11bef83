//! Selects an instance's settings from its command line, its requests and the volume's record. It does no I/O.

use node_api::{InstanceSettings, SettingsGeneration, SettingsUpdate};
use node_sql_catalog::variables::switches_binary_log;

use super::parameters::{Parameters, replace_parameters};
use super::record::{ClusterSettings, SettingsRecord, fingerprint};

/// The newest settings that one instance knows.
#[derive(Clone, Debug)]
pub(super) struct SettingsSelection {
    instance: String,
    is_multi_master: bool,
    /// The fingerprint of the command line, if that has no generation.
    command_line: Option<u64>,
    pub(super) settings: ClusterSettings,
    pub(super) tier: u8,
    /// Whether the settings are the instance's own, and have been neither stored nor superseded.
    pub(super) is_unstored: bool,
    /// The revision of the record with which the settings were last compared.
    compared_revision: Option<u64>,
}

impl SettingsSelection {
    pub(super) fn from_command_line(
        instance: String,
        is_multi_master: bool,
        InstanceSettings { parameters, tier }: InstanceSettings,
        generation: Option<SettingsGeneration>,
    ) -> Self {
        Self {
            instance,
            is_multi_master,
            command_line: generation.is_none().then(|| fingerprint(&parameters)),
            settings: ClusterSettings {
                generation,
                is_from_command_line: true,
                parameters,
                ..ClusterSettings::default()
            },
            tier,
            is_unstored: true,
            compared_revision: None,
        }
    }

    /// Takes the settings of a request, unless the instance has a later generation.
    pub(super) fn receive(&mut self, update: SettingsUpdate) {
        let SettingsUpdate { settings: InstanceSettings { parameters, tier }, generation, tiers, deferred } =
            update;
        if !generation.as_ref().is_some_and(|generation| self.supersedes(generation)) {
            self.settings =
                ClusterSettings { generation, is_from_command_line: false, parameters, tiers, deferred };
            (self.tier, self.is_unstored, self.compared_revision) = (tier, true, None);
        }
    }

    fn supersedes(&self, generation: &SettingsGeneration) -> bool {
        self.settings.generation.as_ref().is_some_and(|own| generation.precedes(own))
    }

    /// Takes the record's settings if they are newer.
    pub(super) fn compare(&mut self, record: &SettingsRecord) {
        if record.revision == 0 {
            self.is_unstored = true;
        } else if self.is_unstored && !self.is_newer_than(record)
            || !self.is_unstored && self.compared_revision != Some(record.revision)
        {
            self.adopt(&record.settings);
        }
        self.compared_revision = Some(record.revision);
    }

    fn is_newer_than(&self, record: &SettingsRecord) -> bool {
        let is_latest = self.compared_revision.is_none_or(|revision| revision == record.revision);
        let is_request = !self.settings.is_from_command_line;
        match (&self.settings.generation, self.command_line) {
            (Some(generation), _) => record.accepts_generation(generation, is_request && is_latest),
            (None, Some(command_line)) if !is_request && self.compared_revision.is_none() => {
                record.accepts_command_line(&self.instance, command_line, self.is_multi_master)
            }
            (None, _) => is_latest,
        }
    }

    fn adopt(&mut self, stored: &ClusterSettings) {
        if stored.is_plain_command_line() && self.settings.generation.is_none() {
            // Hand-started instances may differ, but they share one binary log.
            replace_parameters(&mut self.settings.parameters, &stored.parameters, switches_binary_log);
        } else {
            // An instance that was added again has a new tier in the same generation.
            if stored.generation.is_none() || stored.generation != self.settings.generation {
                self.tier = stored.tiers.get(&self.instance).copied().unwrap_or(self.tier);
            }
            self.settings.clone_from(stored);
        }
        self.is_unstored = false;
    }

    /// Returns what a writer must store in place of `record`, which [`Self::compare`] has just seen.
    pub(super) fn updated_record(&self, record: &SettingsRecord) -> Option<SettingsRecord> {
        let mut updated = record.clone();
        if self.is_unstored {
            updated.replace_settings(&self.settings);
        }
        updated.command_lines.extend(self.command_line.map(|print| (self.instance.clone(), print)));
        (updated != *record).then_some(updated)
    }

    pub(super) fn mark_stored(&mut self, record: &SettingsRecord) {
        (self.is_unstored, self.compared_revision) = (false, Some(record.revision));
    }

    /// Returns the parameters for a server that has the `running` ones. A new writer does not defer those of the
    /// binary log, because it would undo what a restarted predecessor has done.
    pub(super) fn live_parameters(&self, running: &Parameters, is_new_writer: bool) -> Parameters {
        let mut parameters = self.settings.parameters.clone();
        replace_parameters(&mut parameters, running, |name| {
            self.settings.deferred.contains(name) && !(is_new_writer && switches_binary_log(name))
        });
        parameters
    }
}

#[cfg(test)]
mod tests;
