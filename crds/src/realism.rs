//! `spec.realism`: optional simulation of Aurora behavior that applications must tolerate. A setting that the
//! instances apply is translated into server variables, so it works the same on every platform and can change at run
//! time. The operator and the playground apply the resume time themselves.

use std::collections::BTreeMap;
use std::time::Duration;

#[cfg(feature = "k8s")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::cluster::ClusterMode;
use crate::manifest::FieldShape;
use crate::rules;

/// Simulates Amazon Aurora's DNS delay, replica lag, failover time, resume time and connection limit. Unset fields
/// are not simulated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RealismSpec {
    /// Preset that supplies defaults for the other realism fields. Fields that you set explicitly override
    /// it. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<Preset>,
    /// Number of seconds after a failover for which the cluster endpoint still points to the old writer,
    /// which simulates DNS caching. From 0 to 600. Defaults to 0, or to 20 with the Aurora preset.
    /// SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_endpoint_seconds: Option<i32>,
    /// Artificial replica lag in milliseconds, from 0 to 10000. Defaults to 0, or to 20 with the Aurora
    /// preset. SingleMaster mode only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_lag_milliseconds: Option<i32>,
    /// Minimum time without a writer during a failover, in seconds, from 0 to 600. Defaults to
    /// maxFailoverSeconds if that is set; otherwise to 0, or to 6 with the Aurora preset. SingleMaster mode
    /// only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_failover_seconds: Option<i32>,
    /// Maximum simulated time without a writer during a failover, in seconds, from 0 to 600. Defaults to
    /// minFailoverSeconds if that is set; otherwise to 0, or to 16 with the Aurora preset. SingleMaster mode
    /// only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_failover_seconds: Option<i32>,
    /// Minimum time for which connections wait while the cluster resumes from auto-pause, in seconds, from 0 to 60.
    /// Defaults to 0, or to 15 with the Aurora preset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resume_seconds: Option<i32>,
    /// Aurora instance class, such as db.r6g.large, whose default max_connections is applied to each
    /// instance. The instance class does not affect CPU or memory. Defaults to db.t4g.medium with the Aurora
    /// preset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_class: Option<String>,
    /// Whether failures look as on Aurora: a replica refuses writes with error 1836, a promoted replica closes its
    /// connections, and connections to a frozen writer hang. Defaults to false, also with the Aurora preset. It
    /// has no effect in MultiMaster mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aurora_failures: Option<bool>,
    /// Whether the cluster has Aurora's default sql_mode, which is empty, and refuses SET GLOBAL. Defaults to
    /// false, also with the Aurora preset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aurora_defaults: Option<bool>,
}

/// Preset that supplies defaults for the other realism fields. Aurora uses values that are documented or
/// measured for Amazon Aurora MySQL. Fields that you set explicitly override the preset. SingleMaster mode
/// only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "k8s", derive(JsonSchema))]
pub enum Preset {
    /// Values for Amazon Aurora MySQL. `docs/development/simulating-aurora.md` gives the source of each.
    Aurora,
}

/// The fields that a manifest may set in `spec.realism`.
pub(crate) const SHAPE: FieldShape = FieldShape::Object(FIELDS);
const FIELDS: &[(&str, FieldShape)] = &[
    ("preset", FieldShape::Any),
    ("staleEndpointSeconds", FieldShape::Any),
    ("replicaLagMilliseconds", FieldShape::Any),
    ("minFailoverSeconds", FieldShape::Any),
    ("maxFailoverSeconds", FieldShape::Any),
    ("resumeSeconds", FieldShape::Any),
    ("instanceClass", FieldShape::Any),
    ("auroraFailures", FieldShape::Any),
    ("auroraDefaults", FieldShape::Any),
];

/// The server variables for failovers and replicas, which apply only in single-master mode.
pub(crate) const SINGLE_MASTER_PARAMETERS: [&str; 4] = [
    "borealis_stale_endpoint_seconds",
    "borealis_replica_lag_milliseconds",
    "borealis_min_failover_seconds",
    "borealis_max_failover_seconds",
];

const FAILURES_PARAMETER: &str = "borealis_aurora_failures";
/// The server variable that an instance class sets.
const CONNECTIONS_PARAMETER: &str = "max_connections";

/// One realism setting and the server variable that implements it.
struct EffectiveSetting {
    /// The setting as a command-line argument, such as `staleEndpointSeconds=20`.
    assignment: String,
    parameter: &'static str,
    value: String,
}

const SECONDS_MAX: i32 = 600;
/// Maximum simulated resume time. It must stay below the times for which connections and commands wait for a resume.
const RESUME_SECONDS_MAX: i32 = 60;
/// Maximum simulated replica lag. It must stay below the time for which a read waits for a replica to catch
/// up; a replica with more lag would never become ready.
const LAG_MILLISECONDS_MAX: i32 = 10_000;

impl RealismSpec {
    /// Returns the values of the Aurora preset.
    fn aurora_preset() -> RealismSpec {
        RealismSpec {
            preset: None,
            stale_endpoint_seconds: Some(20),
            replica_lag_milliseconds: Some(20),
            min_failover_seconds: Some(6),
            max_failover_seconds: Some(16),
            resume_seconds: Some(15),
            instance_class: Some("db.t4g.medium".to_owned()),
            aurora_failures: None,
            aurora_defaults: None,
        }
    }

    /// Parses command-line arguments: `off`, `aurora`, or `field=value` pairs such as
    /// `replicaLagMilliseconds=50`.
    ///
    /// # Errors
    ///
    /// Returns a message if an argument is malformed. Value ranges are checked later, when the cluster is
    /// validated.
    pub fn parse_args<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Option<RealismSpec>, String> {
        let (mut fields, mut off) = (Map::new(), false);
        for word in words {
            let (name, value) = match word.split_once('=') {
                _ if word.eq_ignore_ascii_case("off") => {
                    off = true;
                    continue;
                }
                None if word.eq_ignore_ascii_case("aurora") => ("preset", Value::from("Aurora")),
                Some((name, value)) if FIELDS.iter().any(|(field, _)| *field == name) => {
                    match (name, value.parse::<i32>()) {
                        ("preset" | "instanceClass", _) => (name, Value::from(value)),
                        ("auroraFailures" | "auroraDefaults", _) => {
                            let is_on = value
                                .parse::<bool>()
                                .map_err(|_| format!("{name} must be true or false, not {value:?}"))?;
                            (name, Value::from(is_on))
                        }
                        (_, Ok(number)) => (name, Value::from(number)),
                        (_, Err(_)) => {
                            return Err(format!("{name} must be an integer without a unit, not {value:?}"));
                        }
                    }
                }
                Some(_) | None => {
                    let names: Vec<&str> = FIELDS.iter().skip(1).map(|(field, _)| *field).collect();
                    return Err(format!(
                        "unknown realism setting {word}: use off, aurora, or FIELD=VALUE, where FIELD is one of {}",
                        names.join(", ")
                    ));
                }
            };
            fields.insert(name.to_owned(), value);
        }
        match (off, fields.is_empty()) {
            (true, true) => Ok(None),
            (true, false) => {
                Err("off cannot be combined with other settings; any setting that you omit is off".to_owned())
            }
            (false, true) => Err("specify off, aurora, or at least one FIELD=VALUE".to_owned()),
            (false, false) => {
                serde_json::from_value(Value::Object(fields)).map(Some).map_err(|e| e.to_string())
            }
        }
    }

    /// Returns a merge patch that replaces all of `spec.realism` with these settings.
    pub fn patch(realism: Option<&RealismSpec>) -> Value {
        let given =
            realism.map(|realism| serde_json::to_value(realism).expect("RealismSpec serializes to JSON"));
        let all = given.map(|given| {
            let value = |name: &str| given.get(name).cloned().unwrap_or(Value::Null);
            Value::Object(FIELDS.iter().map(|(name, _)| ((*name).to_owned(), value(name))).collect())
        });
        json!({ "spec": { "realism": all } })
    }

    /// Returns a one-line summary of the active settings, in the form that [`RealismSpec::parse_args`] accepts.
    pub fn describe(realism: Option<&RealismSpec>) -> String {
        RealismSpec::describe_with_parameters(realism, &BTreeMap::new())
    }

    /// Returns a one-line summary of the active realism settings. A setting that one of the cluster's
    /// `parameters` overrides is left out of the summary and gets a warning line instead.
    pub fn describe_with_parameters(
        realism: Option<&RealismSpec>,
        parameters: &BTreeMap<String, String>,
    ) -> String {
        let settings = realism.map(RealismSpec::effective_settings).unwrap_or_default();
        let resume = realism.and_then(RealismSpec::effective_resume_seconds);
        if settings.is_empty() && resume.is_none() {
            return "off: no simulated endpoint delay, replica lag or failover delay".to_owned();
        }
        let (mut active, mut warnings) = (Vec::new(), String::new());
        for EffectiveSetting { assignment, parameter, value } in settings {
            match parameters.get(parameter).filter(|actual| **actual != value) {
                Some(actual) => warnings.push_str(&format!(
                    "\nWarning: {assignment} has no effect, because the parameter {parameter} is set to {actual}. \
                     Remove that parameter to get {value}."
                )),
                None if parameter == CONNECTIONS_PARAMETER => active.push(format!("{assignment} ({parameter} is {value})")),
                None => active.push(assignment),
            }
        }
        active.dedup();
        active.extend(resume.map(|seconds| format!("resumeSeconds={seconds}")));
        let active = if active.is_empty() { "none".to_owned() } else { active.join(" ") };
        format!("active settings: {active}{warnings}")
    }

    /// Validates `spec.realism`. Calls `require` for each rule with whether it holds, the field's path and
    /// the error message.
    pub(crate) fn validate(&self, mode: ClusterMode, mut require: impl FnMut(bool, &str, &str)) {
        // Destructured exhaustively, so that a new field must be handled here.
        let RealismSpec {
            preset,
            stale_endpoint_seconds,
            replica_lag_milliseconds,
            min_failover_seconds,
            max_failover_seconds,
            resume_seconds,
            instance_class,
            aurora_failures: _,
            aurora_defaults: _,
        } = self;
        let within = |value: &Option<i32>, limit| value.is_none_or(|value| (0..=limit).contains(&value));
        let at = |field: &str| format!("spec.realism.{field}");
        require(
            within(stale_endpoint_seconds, SECONDS_MAX),
            &at("staleEndpointSeconds"),
            rules::STALE_ENDPOINT,
        );
        require(
            within(replica_lag_milliseconds, LAG_MILLISECONDS_MAX),
            &at("replicaLagMilliseconds"),
            rules::REPLICA_LAG,
        );
        let range = within(min_failover_seconds, SECONDS_MAX) && within(max_failover_seconds, SECONDS_MAX);
        require(range, &at("minFailoverSeconds"), rules::FAILOVER_SECONDS);
        require(within(resume_seconds, RESUME_SECONDS_MAX), &at("resumeSeconds"), rules::RESUME_SECONDS);
        let class = instance_class.as_deref().is_none_or(|class| max_connections(class).is_some());
        require(class, &at("instanceClass"), rules::INSTANCE_CLASS);
        let single_master_values =
            [stale_endpoint_seconds, replica_lag_milliseconds, min_failover_seconds, max_failover_seconds];
        let replicas = preset.is_some() || single_master_values.iter().any(|field| field.is_some());
        require(mode == ClusterMode::SingleMaster || !replicas, "spec.realism", rules::REALISM_MODE);
    }

    /// Returns the server variables that implement these settings.
    pub fn parameters(&self) -> BTreeMap<String, String> {
        self.effective_settings()
            .into_iter()
            .map(|setting| (setting.parameter.to_owned(), setting.value))
            .collect()
    }

    /// Returns the minimum time that a resume from auto-pause takes.
    pub fn resume_delay(&self) -> Duration {
        let seconds = self.effective_resume_seconds().and_then(|seconds| seconds.try_into().ok());
        Duration::from_secs(seconds.unwrap_or(0))
    }

    fn effective_resume_seconds(&self) -> Option<i32> {
        self.resume_seconds.or(self.preset_values().resume_seconds)
    }

    fn preset_values(&self) -> RealismSpec {
        match self.preset {
            Some(Preset::Aurora) => RealismSpec::aurora_preset(),
            None => RealismSpec::default(),
        }
    }

    /// Returns the settings with server variables that are set explicitly or by the preset.
    fn effective_settings(&self) -> Vec<EffectiveSetting> {
        let preset = self.preset_values();
        let (min, max) = match (self.min_failover_seconds, self.max_failover_seconds) {
            (None, None) => (preset.min_failover_seconds, preset.max_failover_seconds),
            // If only one of the minimum and maximum failover times is set, it is used for both.
            (min, max) => (min.or(max), max.or(min)),
        };
        let class = self.instance_class.as_ref().or(preset.instance_class.as_ref());
        let numbers = [
            ("staleEndpointSeconds", self.stale_endpoint_seconds.or(preset.stale_endpoint_seconds)),
            ("replicaLagMilliseconds", self.replica_lag_milliseconds.or(preset.replica_lag_milliseconds)),
            ("minFailoverSeconds", min),
            ("maxFailoverSeconds", max),
        ];
        let numbers =
            numbers.into_iter().zip(SINGLE_MASTER_PARAMETERS).filter_map(|((field, number), parameter)| {
                let value = number?.to_string();
                Some(EffectiveSetting { assignment: format!("{field}={value}"), parameter, value })
            });
        let class = class.and_then(|class| {
            let (assignment, value) = (format!("instanceClass={class}"), max_connections(class)?.to_string());
            Some(EffectiveSetting { assignment, parameter: CONNECTIONS_PARAMETER, value })
        });
        let switches = [
            ("auroraFailures", self.aurora_failures, FAILURES_PARAMETER, "ON"),
            ("auroraDefaults", self.aurora_defaults, "sql_mode", ""),
            ("auroraDefaults", self.aurora_defaults, "borealis_allow_set_global", "OFF"),
        ];
        let switches = switches.into_iter().filter(|(_, is_on, ..)| *is_on == Some(true)).map(
            |(field, _, parameter, value)| EffectiveSetting {
                assignment: format!("{field}=true"),
                parameter,
                value: value.to_owned(),
            },
        );
        numbers.chain(class).chain(switches).collect()
    }
}

/// Returns whether these server variables make failures look as on Aurora.
pub fn has_aurora_failures(parameters: &BTreeMap<String, String>) -> bool {
    parameters
        .get(FAILURES_PARAMETER)
        .is_some_and(|value| ["ON", "1", "TRUE"].contains(&value.to_uppercase().as_str()))
}

/// Returns the longest simulated failover delay that these server variables allow.
pub fn max_failover_delay(parameters: &BTreeMap<String, String>) -> Duration {
    let seconds = |name| parameters.get(name).and_then(|value| value.parse().ok()).unwrap_or(0);
    let bounds = ["borealis_min_failover_seconds", "borealis_max_failover_seconds"].map(seconds);
    Duration::from_secs(bounds.into_iter().max().unwrap_or(0))
}

/// Returns the replica lag that these server variables simulate.
pub fn simulated_replica_lag(parameters: &BTreeMap<String, String>) -> Duration {
    let milliseconds =
        parameters.get("borealis_replica_lag_milliseconds").and_then(|value| value.parse().ok());
    Duration::from_millis(milliseconds.unwrap_or(0))
}

/// Returns Aurora MySQL's default `max_connections` for an instance class, or `None` if Aurora's
/// documentation does not list the class.
pub fn max_connections(class: &str) -> Option<i32> {
    let (family, size) = class.strip_prefix("db.")?.split_once('.')?;
    let mut letters = family.bytes();
    let (kind, generation) = (letters.next()?, letters.next()?);
    let rest_is_plain = letters.all(|letter| letter.is_ascii_lowercase());
    if !generation.is_ascii_digit() || !rest_is_plain {
        return None;
    }
    let thousands = match size {
        "small" if kind == b't' => return Some(45),
        "medium" if kind == b't' => return Some(90),
        "large" if kind == b't' => return Some(135),
        "large" => 1,
        "xlarge" => 2,
        "2xlarge" => 3,
        "4xlarge" => 4,
        "8xlarge" => 5,
        "12xlarge" | "16xlarge" => 6,
        "24xlarge" => 7,
        _ => return None,
    };
    match kind {
        b'r' => Some(1000 * thousands),
        // Aurora's X instance classes have twice the memory of the R classes of the same size, and so allow
        // more connections.
        b'x' if size != "24xlarge" => Some(1000 * (thousands + 1)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_class_gives_documented_connection_limit() {
        let known = [
            ("db.t3.small", 45),
            ("db.t4g.medium", 90),
            ("db.t4g.large", 135),
            ("db.r5.large", 1000),
            ("db.r6g.16xlarge", 6000),
            ("db.r5.24xlarge", 7000),
            ("db.x2g.large", 2000),
            ("db.x2g.16xlarge", 7000),
        ];
        for (class, connections) in known {
            assert_eq!(max_connections(class), Some(connections), "{class}");
        }
        for unknown in
            ["db.serverless", "db.m5.large", "db.r5", "r5.large", "db.t3.xlarge", "db.rr.large", ""]
        {
            assert_eq!(max_connections(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn explicit_fields_override_preset() {
        let parsed = RealismSpec::parse_args(["aurora", "staleEndpointSeconds=10", "maxFailoverSeconds=3"]);
        let parameters = parsed.expect("it is right").expect("it is something").parameters();
        let expected = [
            ("borealis_max_failover_seconds", "3"),
            ("borealis_min_failover_seconds", "3"),
            ("borealis_replica_lag_milliseconds", "20"),
            ("borealis_stale_endpoint_seconds", "10"),
            ("max_connections", "90"),
        ];
        assert_eq!(parameters, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert_eq!(RealismSpec::default().parameters(), BTreeMap::new());
    }

    #[test]
    fn summary_uses_the_accepted_names_and_reports_overridden_settings() {
        let aurora = RealismSpec::parse_args(["aurora"]).expect("valid");
        let delays = "active settings: staleEndpointSeconds=20 replicaLagMilliseconds=20 minFailoverSeconds=6 maxFailoverSeconds=16";
        assert_eq!(
            RealismSpec::describe(aurora.as_ref()),
            format!("{delays} instanceClass=db.t4g.medium (max_connections is 90) resumeSeconds=15")
        );
        let parameters = [("max_connections".to_owned(), "200".to_owned())].into();
        let text = RealismSpec::describe_with_parameters(aurora.as_ref(), &parameters);
        let warning = "Warning: instanceClass=db.t4g.medium has no effect, because the parameter max_connections is set to 200.";
        assert!(text.starts_with(&format!("{delays} resumeSeconds=15\n{warning}")), "{text}");
    }

    #[test]
    fn preset_sets_the_resume_time_unless_it_is_overridden() {
        let seconds = |words: &str| {
            let parsed = RealismSpec::parse_args(words.split(' ')).expect("valid").expect("not off");
            parsed.resume_delay().as_secs()
        };
        let cases = ["aurora", "aurora resumeSeconds=0", "resumeSeconds=3", "auroraDefaults=true"];
        assert_eq!(cases.map(seconds), [15, 0, 3, 0]);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        let error = RealismSpec::parse_args(["staleEndpointSeconds=10s"]).expect_err("it has a unit");
        assert_eq!(error, r#"staleEndpointSeconds must be an integer without a unit, not "10s""#);
        assert_eq!(RealismSpec::parse_args(["off"]), Ok(None));
        for wrong in [&["of"][..], &["lag=3"], &["off", "aurora"], &[], &["replicaLagMilliseconds=much"]] {
            assert!(RealismSpec::parse_args(wrong.iter().copied()).is_err(), "{wrong:?}");
        }
    }
}
