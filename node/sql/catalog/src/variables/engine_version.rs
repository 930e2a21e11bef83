//! The differences between the variables of Aurora MySQL 3 and 8.4. `table.txt` lists those of both.

use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};

use super::GlobalVariables;
use super::definitions::{self, VariableDef};
use super::ineffective_settings::{parameter_definition, parse_parameter};

pub const REMOVED_IN_8_4: &[&str] = &[
    "avoid_temporal_upgrade",
    "binlog_transaction_dependency_tracking",
    "default_authentication_plugin",
    "expire_logs_days",
    "have_openssl",
    "have_ssl",
    "log_bin_use_v1_row_events",
    "master_info_repository",
    "new",
    "old",
    "relay_log_info_file",
    "relay_log_info_repository",
    "show_old_temporals",
    "slave_rows_search_algorithms",
    "transaction_write_set_extraction",
];
const ADDED_IN_8_4: &[&str] = &[
    "explain_json_format_version",
    "performance_schema_max_meter_classes",
    "performance_schema_max_metric_classes",
    "restrict_fk_on_non_standard_key",
    "set_operations_buffer_size",
    "tls_certificates_enforced_validation",
];
const DEFAULTS_IN_8_4: &[(&str, &str)] = &[
    ("aurora_version", "8.4.7"),
    ("authentication_policy", "*:caching_sha2_password"),
    ("innodb_version", "8.4.7"),
    ("require_secure_transport", "ON"),
    ("version", "8.4.7"),
];

/// Returns whether a parameter selects version 8.4.
pub fn selects_8_4(name: &str, value: &str) -> bool {
    parameter_definition(name).is_ok_and(|variable| {
        variable.name == "borealis_engine_version"
            && parse_parameter(name, variable, value).is_ok_and(|version| version.text() == "8.4")
    })
}

/// Returns the version that a cluster's parameters select.
pub(super) fn selected_version(parameters: &[(String, String)]) -> EngineVersion {
    let is_8_4 = parameters.iter().any(|(name, value)| selects_8_4(name, value));
    if is_8_4 { EngineVersion::V8_4 } else { EngineVersion::V8_0 }
}

impl GlobalVariables {
    /// Returns the variables that version 8.4 lacks, and to which the cluster's parameters give a value.
    pub fn set_but_removed_in_8_4(&self) -> SqlResult<Vec<&'static str>> {
        let (ineffective, mut names) = (self.ineffective_parameters(), Vec::new());
        for name in REMOVED_IN_8_4 {
            let variable = definitions::definition(name)?;
            let is_ineffective =
                ineffective.keys().any(|it| parameter_definition(it).is_ok_and(|it| it.name == *name));
            if is_ineffective || self.has(variable) && self.value(name) != self.default_value(variable)? {
                names.push(*name);
            }
        }
        Ok(names)
    }

    pub(super) fn has(&self, variable: &VariableDef) -> bool {
        let missing = if self.version.is_8_4() { REMOVED_IN_8_4 } else { ADDED_IN_8_4 };
        !missing.contains(&variable.name)
    }

    /// Fails with error 1193 unless this version has the variable.
    pub(super) fn definition(&self, name: &str) -> SqlResult<&'static VariableDef> {
        let variable = definitions::definition(name)?;
        if self.has(variable) { Ok(variable) } else { Err(SqlError::unknown_variable(variable.name)) }
    }

    pub(super) fn definitions(&self) -> impl Iterator<Item = &'static VariableDef> {
        definitions::all().iter().filter(|variable| self.has(variable))
    }

    pub(super) fn default_text(&self, variable: &VariableDef) -> &'static str {
        let changed =
            DEFAULTS_IN_8_4.iter().find(|(name, _)| self.version.is_8_4() && *name == variable.name);
        changed.map_or(variable.default, |(_, default)| default)
    }
}
