//! Summarizes a cluster's status in one line, for `kubectl aurora status` and the console.

use console::health::{Health, HealthState};
use crds::cluster::AuroraCluster;
use crds::conditions::{ConditionType, Phase};

pub(crate) fn summarize_health(cluster: &AuroraCluster) -> Health {
    let Some(status) = cluster.status.as_ref().filter(|status| !status.phase.is_empty()) else {
        let summary = "the operator has not reconciled this cluster yet.".to_owned();
        return Health { state: HealthState::Unavailable, summary };
    };
    let condition =
        |kind: ConditionType| status.conditions.iter().find(|one| one.condition_type == kind.to_string());
    let is_true = |kind| condition(kind).is_some_and(|one| one.status == "True");
    let is_in = |phases: &[Phase]| phases.iter().any(|phase| status.phase == phase.to_string());
    let mut problems: String =
        status.faults.iter().map(|fault| format!(" {} is {}.", fault.node, fault.describe())).collect();
    if is_true(ConditionType::TablesNeedRepair) {
        problems += " Some tables need repair.";
    }
    let state = if is_in(&[Phase::Available, Phase::AutoPaused, Phase::Resuming]) {
        let is_whole = problems.is_empty() && !is_true(ConditionType::Degraded);
        if is_whole { HealthState::Healthy } else { HealthState::Degraded }
    } else if is_true(ConditionType::WriterAvailable) && !is_in(&[Phase::QuorumLost, Phase::FailingOver]) {
        HealthState::Degraded
    } else {
        HealthState::Unavailable
    };
    let message = condition(ConditionType::Ready).map_or("", |ready| ready.message.as_str());
    Health { state, summary: format!("{message} (phase {}).{problems}", status.phase) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn health(phase: &str, has_writer: &str, faults: &Value) -> String {
        let conditions = json!([{ "type": "Ready", "message": "some are ready" }, { "type": "WriterAvailable", "status": has_writer }]);
        let mut cluster = AuroraCluster::new("shop", Default::default());
        let status = json!({ "phase": phase, "conditions": conditions, "faults": faults });
        cluster.status = serde_json::from_value(status).expect("it is a status");
        summarize_health(&cluster).to_string()
    }

    #[test]
    fn health_follows_the_phase_and_names_the_faults() {
        for (phase, has_writer, expected) in [
            ("Available", "True", "Healthy"),
            ("AutoPaused", "False", "Healthy"),
            ("Degraded", "True", "Degraded"),
            ("Creating", "False", "Unavailable"),
            ("QuorumLost", "True", "Unavailable"),
            ("Hibernated", "False", "Unavailable"),
        ] {
            assert_eq!(
                health(phase, has_writer, &json!([])),
                format!("{expected}: some are ready (phase {phase}).")
            );
        }
        assert_eq!(
            health("Available", "True", &json!([{ "node": "shop-1", "kind": "isolate" }])),
            "Degraded: some are ready (phase Available). shop-1 is isolated."
        );
    }
}
