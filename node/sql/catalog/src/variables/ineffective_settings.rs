//! Decides whether a value assigned to a system variable takes effect. SET statements and cluster parameters
//! follow the same rules.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::Value;

use super::GlobalVariables;
use super::authentication::AuthenticationPolicy;
use super::definitions::{
    VariableAssignmentEffect, VariableDef, VariableScopes, VariableType, definition, display_value,
    validate_value,
};

const UNSUPPORTED_MODES: SqlMode = SqlMode::PAD_CHAR_TO_FULL_LENGTH.union(SqlMode::TIME_TRUNCATE_FRACTIONAL);

/// Variables that configure failovers and replicas, which a multi-master cluster does not have.
const SINGLE_MASTER_VARIABLES: &[&str] = &[
    "borealis_aurora_failures",
    "borealis_max_failover_seconds",
    "borealis_min_failover_seconds",
    "borealis_replica_lag_milliseconds",
    "borealis_stale_endpoint_seconds",
];

/// Parts of the names of variables that configure the binary log.
const BINARY_LOG_NAME_PARTS: &[&str] = &["binlog", "log_bin", "gtid", "relay_log", "expire_logs"];

/// The server option whose value is the opposite of `character_set_client_handshake`.
const SKIP_HANDSHAKE: &str = "skip_character_set_client_handshake";

const LOWER_CASE_NAMES: &str = "lower_case_table_names";

const NO_SUCH_COMPONENT: &str = "it tunes a part of MySQL that Borealis does not have";
const NOT_IMPLEMENTED: &str = "Borealis does not implement it";
const SINGLE_MASTER_ONLY: &str = "it applies only in single-master mode";

/// Why a value does not take effect, and what the variable holds instead.
pub(super) struct IneffectiveSetting {
    /// The value to store.
    pub(super) stored: Value,
    /// The warning's text.
    pub(super) message: String,
    /// The error to raise if SET must reject the value.
    pub(super) refusal: Option<SqlError>,
}

impl IneffectiveSetting {
    /// Describes an assignment that is ignored, so that the variable keeps its `effective` value.
    fn reverted(variable: &VariableDef, reason: &str, effective: Value) -> Self {
        let (name, shown) = (variable.name, display_value(variable, &effective));
        let message = format!("Setting '{name}' has no effect: {reason}. The value in force is '{shown}'");
        Self { stored: effective, message, refusal: None }
    }

    /// Describes an assignment that has no effect but is stored anyway, because no other value is in effect
    /// and tools read back what they set.
    fn stored(variable: &VariableDef, reason: &str, value: &Value) -> Self {
        let message = format!("Setting '{}' has no effect: {reason}", variable.name);
        Self { stored: value.clone(), message, refusal: None }
    }

    fn refused_with(self, error: SqlError) -> Self {
        Self { refusal: Some(error), ..self }
    }
}

impl GlobalVariables {
    /// Returns why assigning `value` to the variable has no effect, or `None` if it takes effect. The value
    /// must already have passed [`validate_value`].
    pub(super) fn find_ineffective_setting(
        &self,
        variable: &VariableDef,
        value: &Value,
    ) -> SqlResult<Option<IneffectiveSetting>> {
        let name = variable.name;
        let effective = match variable.effect {
            VariableAssignmentEffect::InstanceState => self.value(name),
            _ => self.default_value(variable)?,
        };
        if value.text().eq_ignore_ascii_case(&effective.text()) {
            return Ok(None);
        }
        let reverted = |reason| IneffectiveSetting::reverted(variable, reason, effective.clone());
        let unsupported =
            |mode| SqlError::unsupported(format!("{name} = {}{mode}", display_value(variable, value)));
        Ok(match variable.effect {
            VariableAssignmentEffect::AtStartup if value.text() == "sha256_password" => {
                Some(reverted("Borealis does not have the plugin sha256_password"))
            }
            VariableAssignmentEffect::AtStartup if name == LOWER_CASE_NAMES && value.text() == "2" => {
                Some(reverted("the value 2 needs a case-insensitive file system"))
            }
            VariableAssignmentEffect::AtStartup | VariableAssignmentEffect::PermissionOnly => None,
            VariableAssignmentEffect::StoredOnly
                if name.starts_with("binlog_") && self.is_binary_log_open() =>
            {
                Some(reverted(NOT_IMPLEMENTED))
            }
            VariableAssignmentEffect::StoredOnly => {
                Some(IneffectiveSetting::stored(variable, NO_SUCH_COMPONENT, value))
            }
            VariableAssignmentEffect::Ignored if name.ends_with("_storage_engine") => {
                let refusal = check_engine_stores_rows(&value.text()).err();
                Some(IneffectiveSetting { refusal, ..reverted(NOT_IMPLEMENTED) })
            }
            VariableAssignmentEffect::Ignored => Some(reverted(NOT_IMPLEMENTED)),
            VariableAssignmentEffect::Refused => {
                Some(reverted(NOT_IMPLEMENTED).refused_with(unsupported("")))
            }
            VariableAssignmentEffect::InstanceState => Some(
                reverted("it reports the state of the instance")
                    .refused_with(SqlError::read_only_variable(name)),
            ),
            VariableAssignmentEffect::ReadOnly => {
                Some(reverted("it is fixed in Borealis").refused_with(SqlError::read_only_variable(name)))
            }
            VariableAssignmentEffect::Applied => match (name, self.multi_master) {
                ("sql_mode", _) => check_unsupported_sql_modes(SqlMode::from_stored(&value.text())),
                ("authentication_policy", _) => AuthenticationPolicy::parse(&value.text())
                    .filter(|policy| policy.requires_more_factors)
                    .map(|_| reverted("accounts have only one factor").refused_with(unsupported(""))),
                ("auto_increment_increment", true) if value.text() != self.interleaved_step.to_string() => {
                    let reason = "in multi-master mode the step must be 1 or 16";
                    Some(reverted(reason).refused_with(unsupported(" in multi-master mode: use 1 or 16")))
                }
                ("auto_increment_offset", true) => {
                    Some(reverted("in multi-master mode each instance has its own series of ids"))
                }
                (_, true) if SINGLE_MASTER_VARIABLES.contains(&name) => {
                    Some(reverted(SINGLE_MASTER_ONLY).refused_with(unsupported(" in multi-master mode")))
                }
                (
                    "aurora_replica_read_consistency"
                    | "aurora_read_replica_read_committed"
                    | "borealis_local_write_forwarding"
                    | "aurora_fwd_writer_idle_timeout"
                    | "aurora_fwd_writer_max_connections_pct",
                    true,
                ) => Some(IneffectiveSetting::stored(variable, SINGLE_MASTER_ONLY, value)),
                ("aurora_mm_session_consistency_level", false) => {
                    Some(IneffectiveSetting::stored(variable, "it applies only in multi-master mode", value))
                }
                ("borealis_row_locks", false) => {
                    let reason = "in single-master mode, the only writer already holds all row locks";
                    Some(IneffectiveSetting::stored(variable, reason, value))
                }
                _ => None,
            },
        })
    }

    /// Sets `@@lower_case_table_names` to the volume's value, and reports a parameter that `requested` another.
    pub fn adopt_lower_case_table_names(&self, enabled: bool, requested: Option<bool>) -> SqlResult<()> {
        let variable = definition(LOWER_CASE_NAMES)?;
        let value = validate_value(variable, &Value::from(enabled))?;
        if requested == Some(!enabled) {
            let reason = "it is fixed when the cluster is created";
            let message = IneffectiveSetting::reverted(variable, reason, value.clone()).message;
            self.ineffective_parameters.write().insert(LOWER_CASE_NAMES.to_owned(), message);
        }
        self.put(LOWER_CASE_NAMES, value);
        Ok(())
    }

    /// Applies a cluster parameter, or removes it if `value` is `None`. A value without effect is accepted
    /// and recorded in [`Self::ineffective_parameters`].
    ///
    /// # Errors
    ///
    /// Error 1193 for an unknown name; 1231 and others for an invalid value. A parameter that only tunes
    /// InnoDB or configures the binary log accepts any value.
    pub fn set_parameter(&self, name: &str, value: Option<&str>) -> SqlResult<()> {
        let variable = parameter_definition(name)?;
        if self.set_log_parameter(name, variable.name, value) {
            return Ok(());
        }
        if value.is_some() && !self.has(variable) {
            let message =
                format!("Setting '{}' has no effect: this engine version does not have it", variable.name);
            self.ineffective_parameters.write().insert(name.to_owned(), message);
            return Ok(());
        }
        let is_removed = value.is_none();
        let default = self.default_value(variable)?;
        let parsed = value.map_or_else(|| Ok(default.clone()), |text| parse_parameter(name, variable, text));
        // Server options have more forms than variables.
        let is_unparsed = parsed.is_err() && tolerates_invalid_value(variable);
        let value = if is_unparsed { default.clone() } else { parsed? };
        let no_effect = match variable.scopes {
            _ if is_unparsed => {
                Some(IneffectiveSetting::reverted(variable, "its value is not valid", default))
            }
            VariableScopes::Session if value != default => {
                Some(IneffectiveSetting::reverted(variable, "only a session can set it", default))
            }
            // Such a variable reports the instance's role, which changes at failover, so a parameter cannot
            // override it.
            _ if variable.effect == VariableAssignmentEffect::InstanceState => {
                (value != default).then(|| {
                    IneffectiveSetting::stored(variable, "it reports the state of the instance", &value)
                })
            }
            _ => self.find_ineffective_setting(variable, &value)?,
        };
        let is_default = is_removed || no_effect.is_some();
        let mut reported = self.ineffective_parameters.write();
        let value = match no_effect {
            Some(IneffectiveSetting { stored, message, .. }) => {
                reported.insert(name.to_owned(), message);
                stored
            }
            None => {
                reported.remove(name);
                value
            }
        };
        if variable.effect != VariableAssignmentEffect::InstanceState {
            self.assign(variable.name, value, is_default);
        }
        Ok(())
    }
}

/// Refuses the storage engines whose tables discard their rows or pass them to other tables. Any other engine is
/// accepted, because an InnoDB table stores the same rows.
///
/// # Errors
///
/// Error 1235 for such an engine.
pub fn check_engine_stores_rows(engine: &str) -> SqlResult<()> {
    let refused = ["BLACKHOLE", "FEDERATED", "MERGE", "MRG_MYISAM"];
    match refused.iter().find(|name| name.eq_ignore_ascii_case(engine)) {
        Some(name) => Err(SqlError::unsupported(format!("the storage engine {name}"))),
        None => Ok(()),
    }
}

/// Returns whether changing this parameter requires an instance restart.
pub fn needs_restart(name: &str) -> bool {
    parameter_definition(name).is_ok_and(|variable| variable.effect == VariableAssignmentEffect::AtStartup)
}

/// Returns whether this parameter turns the binary log on or off.
pub fn switches_binary_log(name: &str) -> bool {
    parameter_definition(name).is_ok_and(|variable| matches!(variable.name, "log_bin" | "binlog_format"))
}

/// As in MySQL's server options, `-` and `_` are interchangeable in a parameter's name.
fn normalize_parameter_name(name: &str) -> String {
    name.to_ascii_lowercase().replace('-', "_")
}

/// Returns the variable that a parameter sets. Some server options are not named after their variable.
pub(super) fn parameter_definition(name: &str) -> SqlResult<&'static VariableDef> {
    definition(match normalize_parameter_name(name).as_str() {
        "default_time_zone" => "time_zone",
        SKIP_HANDSHAKE => "character_set_client_handshake",
        name => name,
    })
}

/// Converts the text of the parameter `name` to a value of its variable.
pub(super) fn parse_parameter(name: &str, variable: &VariableDef, text: &str) -> SqlResult<Value> {
    let value = match (&variable.kind, text.parse()) {
        // A choice can be given by its position, as in `innodb_doublewrite=0`.
        (VariableType::Enum(_), Ok(position)) => validate_value(variable, &text.into())
            .or_else(|_| validate_value(variable, &Value::Int(position)))?,
        _ => validate_value(variable, &text.into())?,
    };
    let is_negated = normalize_parameter_name(name) == SKIP_HANDSHAKE;
    Ok(if is_negated { Value::from(value == Value::Int(0)) } else { value })
}

/// Returns whether an invalid value of a parameter is only reported: for InnoDB's internals, the binary log, and
/// the cache size, which RDS parameter groups give as a formula.
fn tolerates_invalid_value(variable: &VariableDef) -> bool {
    let name = variable.name;
    let has_effect =
        matches!(variable.effect, VariableAssignmentEffect::Applied | VariableAssignmentEffect::AtStartup);
    !has_effect && name.starts_with("innodb_")
        || name == "innodb_buffer_pool_size"
        || BINARY_LOG_NAME_PARTS.iter().any(|part| name.contains(part))
}

/// Reports unsupported modes in a `sql_mode` value. The remaining modes still take effect.
fn check_unsupported_sql_modes(modes: SqlMode) -> Option<IneffectiveSetting> {
    let (missing, supported) = (modes.intersection(UNSUPPORTED_MODES), modes.difference(UNSUPPORTED_MODES));
    let refusal = SqlError::unsupported(format!("sql_mode = {}", missing.names().next()?));
    let message = format!(
        "Setting 'sql_mode' to {missing} has no effect: {NOT_IMPLEMENTED}. The value in force is '{supported}'"
    );
    Some(IneffectiveSetting { stored: supported.to_string().into(), message, refusal: Some(refusal) })
}
