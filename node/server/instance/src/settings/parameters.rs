//! Checks a cluster's parameters, and applies changes of them to a running server.

use std::collections::{BTreeMap, BTreeSet};

use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};

use crate::server::{ParameterUpdate, check_parameter};

pub(super) type Parameters = BTreeMap<String, String>;

/// Returns the parameters that would prevent a start, each with the reason.
pub(super) fn refused_parameters(parameters: &Parameters) -> BTreeMap<String, String> {
    let all =
        InstanceInfo { parameters: parameters.clone().into_iter().collect(), ..InstanceInfo::default() };
    if GlobalVariables::new(&all).is_ok() {
        return BTreeMap::new();
    }
    let refusal = |(name, value): (String, String)| {
        check_parameter(&name, &value).err().map(|error| (name, error.to_string()))
    };
    all.parameters.into_iter().filter_map(refusal).collect()
}

pub(super) fn without_refused(parameters: &Parameters) -> Parameters {
    let refused = refused_parameters(parameters);
    parameters.clone().into_iter().filter(|(name, _)| !refused.contains_key(name)).collect()
}

/// Sets or removes the selected parameters so that they are as in `source`.
pub(super) fn replace_parameters(
    target: &mut Parameters,
    source: &Parameters,
    select: impl Fn(&str) -> bool,
) {
    target.retain(|name, _| !select(name));
    target.extend(source.clone().into_iter().filter(|(name, _)| select(name)));
}

/// The parameters that a server has been given.
#[derive(Clone, Debug)]
pub(super) struct ServerParameters {
    initial: Parameters,
    pub(super) current: Parameters,
    pub(super) at_restart: BTreeSet<String>,
    pub(super) refused: BTreeMap<String, String>,
}

impl ServerParameters {
    pub(super) fn new(initial: Parameters) -> Self {
        let refused = refused_parameters(&initial);
        Self { current: initial.clone(), initial, at_restart: BTreeSet::new(), refused }
    }

    /// Calls `set` for each difference, with `None` for a parameter that returns to its default.
    pub(super) fn apply(
        &mut self,
        to: Parameters,
        mut set: impl FnMut(&str, Option<&str>) -> ParameterUpdate,
    ) {
        // Removals come first, because another spelling of the same variable may replace a parameter.
        let removed = self.current.keys().filter(|name| !to.contains_key(*name));
        let changed = to.keys().filter(|name| self.current.get(*name) != to.get(*name));
        for name in removed.chain(changed) {
            self.refused.remove(name);
            self.at_restart.remove(name);
            match set(name, to.get(name).map(String::as_str)) {
                ParameterUpdate::Applied => {}
                // The parameter is back at its startup value, so no restart is needed.
                ParameterUpdate::AtRestart if self.initial.get(name) == to.get(name) => {}
                ParameterUpdate::AtRestart => _ = self.at_restart.insert(name.clone()),
                // Ignore the failure to reset an unknown parameter, which has no default.
                ParameterUpdate::Refused(_) if !to.contains_key(name) => {}
                ParameterUpdate::Refused(reason) => _ = self.refused.insert(name.clone(), reason),
            }
        }
        self.current = to;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> Parameters {
        pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
    }

    #[test]
    fn only_static_parameters_wait_for_a_restart() {
        let mut server = ServerParameters::new(Parameters::new());
        let mut apply = |pairs: &[(&str, &str)]| {
            server.apply(parameters(pairs), |name, value| match (name, value) {
                ("max_connections", Some("many")) => ParameterUpdate::Refused("wrong value".to_owned()),
                ("max_connections", _) => ParameterUpdate::Applied,
                ("port", _) => ParameterUpdate::AtRestart,
                _ => ParameterUpdate::Refused("unknown".to_owned()),
            });
            format!("{:?} {:?}", server.at_restart, Vec::from_iter(server.refused.keys()))
        };
        assert_eq!(apply(&[("max_connections", "300"), ("port", "1"), ("x", "1")]), r#"{"port"} ["x"]"#);
        assert_eq!(apply(&[("max_connections", "many"), ("port", "1")]), r#"{"port"} ["max_connections"]"#);
        assert_eq!(apply(&[("max_connections", "300")]), "{} []");
    }

    #[test]
    fn parameter_survives_a_change_of_its_spelling() {
        let variables = GlobalVariables::new(&InstanceInfo::default()).unwrap();
        let mut server = ServerParameters::new(Parameters::new());
        for name in ["log_bin", "log-bin"] {
            server.apply(parameters(&[(name, "ON")]), |name, value| {
                variables.set_parameter(name, value).unwrap();
                ParameterUpdate::Applied
            });
            assert!(variables.requests_binary_log(), "{name}");
        }
    }
}
