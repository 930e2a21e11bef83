//! Whether a value takes effect. SET and the cluster's parameters use the same rules.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::GlobalVariables;
use super::definitions::{Definition, Effect, Reach, check, definition, display};

/// The code of the warning about a value without effect.
pub const NO_EFFECT: u16 = 1235;

const UNSUPPORTED_MODES: &[&str] =
    &["ALLOW_INVALID_DATES", "PAD_CHAR_TO_FULL_LENGTH", "TIME_TRUNCATE_FRACTIONAL"];

/// Variables about failovers and replicas, which a multi-master cluster does not have.
const OF_SINGLE_MASTER: &[&str] = &[
    "borealis_max_failover_seconds",
    "borealis_min_failover_seconds",
    "borealis_replica_lag_milliseconds",
    "borealis_stale_endpoint_seconds",
];

const NOT_IMPLEMENTED: &str = "Borealis does not implement it";
const SINGLE_MASTER_ONLY: &str = "it applies only in single-master mode";

/// Why a value does not take effect, and what the variable holds instead.
pub(super) struct Ineffective {
    /// The value to store.
    pub(super) stored: Value,
    /// The warning's text.
    pub(super) message: String,
    /// The error of SET, if SET does not accept the value.
    pub(super) refusal: Option<SqlError>,
}

impl Ineffective {
    /// The variable keeps `in_force`.
    fn reverted(variable: &Definition, reason: &str, in_force: Value) -> Self {
        let (name, shown) = (variable.name, display(variable, &in_force));
        let message = format!("Setting '{name}' has no effect: {reason}. The value in force is '{shown}'");
        Self { stored: in_force, message, refusal: None }
    }

    /// The variable shows `value`. No other value is in force, and tools read back what they have set.
    fn stored(variable: &Definition, reason: &str, value: &Value) -> Self {
        let message = format!("Setting '{}' has no effect: {reason}", variable.name);
        Self { stored: value.clone(), message, refusal: None }
    }

    fn refused_with(self, error: SqlError) -> Self {
        Self { refusal: Some(error), ..self }
    }
}

impl GlobalVariables {
    /// `None` if the variable honours `value`, which has passed [`check`].
    pub(super) fn ineffective(&self, variable: &Definition, value: &Value) -> SqlResult<Option<Ineffective>> {
        let name = variable.name;
        let in_force = match variable.effect {
            Effect::State => self.value(name),
            _ => self.default_of(variable)?,
        };
        if value.text().eq_ignore_ascii_case(&in_force.text()) {
            return Ok(None);
        }
        let reverted = |reason| Ineffective::reverted(variable, reason, in_force.clone());
        let unsupported =
            |mode| SqlError::unsupported(format!("{name} = {}{mode}", display(variable, value)));
        Ok(match variable.effect {
            Effect::Startup | Effect::Permits => None,
            Effect::Tunes => {
                let reason = "it tunes a part of MySQL that Borealis does not have";
                Some(Ineffective::stored(variable, reason, value))
            }
            Effect::Ignored => Some(reverted(NOT_IMPLEMENTED)),
            Effect::Refused => Some(reverted(NOT_IMPLEMENTED).refused_with(unsupported(""))),
            Effect::State => Some(
                reverted("it reports the state of the instance")
                    .refused_with(SqlError::read_only_variable(name)),
            ),
            Effect::Fixed => {
                Some(reverted("it is fixed in Borealis").refused_with(SqlError::read_only_variable(name)))
            }
            Effect::Acts => match (name, self.multi_master) {
                ("sql_mode", _) => unsupported_modes(&value.text()),
                ("auto_increment_increment" | "auto_increment_offset", true) => {
                    Some(reverted("in multi-master mode each instance has its own series of ids"))
                }
                ("transaction_isolation", true) if value.text() == "SERIALIZABLE" => Some(
                    reverted("SERIALIZABLE is not available in multi-master mode")
                        .refused_with(SqlError::not_serializable()),
                ),
                (_, true) if OF_SINGLE_MASTER.contains(&name) => {
                    Some(reverted(SINGLE_MASTER_ONLY).refused_with(unsupported(" in multi-master mode")))
                }
                (
                    "aurora_replica_read_consistency"
                    | "aurora_fwd_writer_idle_timeout"
                    | "aurora_fwd_writer_max_connections_pct",
                    true,
                ) => Some(Ineffective::stored(variable, SINGLE_MASTER_ONLY, value)),
                ("aurora_mm_session_consistency_level", false) => {
                    Some(Ineffective::stored(variable, "it applies only in multi-master mode", value))
                }
                _ => None,
            },
        })
    }

    /// Applies one of the cluster's parameters, or with `None` removes it. A value without effect is accepted and recorded in
    /// [`Self::ineffective_parameters`].
    ///
    /// # Errors
    ///
    /// 1193 for an unknown name; 1231 and others for a value that the variable's type does not have.
    pub fn set_parameter(&self, name: &str, value: Option<&str>) -> SqlResult<()> {
        let variable = definition(name)?;
        let value = match value {
            None => self.default_of(variable)?,
            // MySQL's `--log-bin=NAME` takes the name of a file.
            Some(text) if variable.name == "log_bin" => {
                check(variable, &text.into()).unwrap_or(Value::Int(1))
            }
            Some(text) => check(variable, &text.into())?,
        };
        let default = self.default_of(variable)?;
        let ineffective = match variable.reach {
            Reach::Session if value != default => {
                Some(Ineffective::reverted(variable, "only a session can set it", default))
            }
            // The role of the instance decides, and it changes at a failover.
            _ if variable.effect == Effect::State => (value != default)
                .then(|| Ineffective::stored(variable, "it reports the state of the instance", &value)),
            _ => self.ineffective(variable, &value)?,
        };
        let mut reported = self.ineffective_parameters.write();
        let value = match ineffective {
            Some(Ineffective { stored, message, .. }) => {
                reported.insert(name.to_owned(), message);
                stored
            }
            None => {
                reported.remove(name);
                value
            }
        };
        if variable.effect != Effect::State {
            self.put_with_partner(variable.name, value);
        }
        Ok(())
    }
}

/// Whether a changed parameter takes effect only when the instance starts again.
pub fn needs_restart(name: &str) -> bool {
    definition(name).is_ok_and(|variable| variable.effect == Effect::Startup)
}

/// The other modes of a `sql_mode` take effect.
fn unsupported_modes(modes: &str) -> Option<Ineffective> {
    let (missing, supported): (Vec<&str>, Vec<&str>) =
        modes.split(',').partition(|mode| UNSUPPORTED_MODES.contains(mode));
    let refusal = SqlError::unsupported(format!("sql_mode = {}", missing.first()?));
    let (missing, supported) = (missing.join(","), supported.join(","));
    let message = format!(
        "Setting 'sql_mode' to {missing} has no effect: {NOT_IMPLEMENTED}. The value in force is '{supported}'"
    );
    Some(Ineffective { stored: supported.into(), message, refusal: Some(refusal) })
}
