//! Marks one-shot annotations as handled, so that applying the same manifest again does nothing (see `crate::requests`).

use crds::conditions::EventReason;
use crds::names::{ANNOTATION_BACKTRACK_TO, ANNOTATION_FAILOVER_TO};
use kube::runtime::events::EventType;

use super::ReconcileStep;
use crate::controller::observe::ObservedCluster;
use crate::controller::status::ClusterEvent;
use crate::requests::handled_values;

/// How many handled values of each request annotation are remembered. Older values keep a rolled-back
/// manifest from repeating its request.
const RECORDED_MAX: usize = 32;

/// Returns the step that marks the annotation's current request as handled.
pub(super) fn mark_handled(observed: &ObservedCluster, annotation: &'static str) -> ReconcileStep {
    match observed.manifest.present.get(annotation) {
        Some(value) => record_handled(observed, annotation, value),
        None => ReconcileStep::RemoveAnnotation(annotation),
    }
}

/// Returns whether the annotation comes from a manifest and has been handled.
pub(super) fn is_handled(observed: &ObservedCluster, annotation: &str) -> bool {
    observed
        .manifest
        .present
        .get(annotation)
        .is_some_and(|value| handled_values(&observed.status, annotation).contains(value))
}

fn record_handled(observed: &ObservedCluster, annotation: &'static str, value: &str) -> ReconcileStep {
    // Repeating a failover loses no data, so remember only the last failover target. A manifest can then move
    // the writer back and forth.
    let limit = if annotation == ANNOTATION_FAILOVER_TO { 1 } else { RECORDED_MAX };
    let others = handled_values(&observed.status, annotation).iter().filter(|other| *other != value);
    let mut values: Vec<String> = others.cloned().chain([value.to_owned()]).collect();
    values.drain(..values.len().saturating_sub(limit));
    ReconcileStep::RecordHandled { annotation, values }
}

/// Updates the record of handled values for annotations that have no pending request.
pub(super) fn steps(observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let mut steps = Vec::new();
    if let Some(value) = observed.manifest.present.get(ANNOTATION_BACKTRACK_TO)
        && is_handled(observed, ANNOTATION_BACKTRACK_TO)
        && handled_values(&observed.status, ANNOTATION_BACKTRACK_TO).last() != Some(value)
    {
        let text = format!(
            "ignored the backtrack request {value:?}, because an earlier manifest has already made it. To repeat the backtrack, add a new suffix to the value, such as #2"
        );
        let event =
            ClusterEvent { kind: EventType::Warning, reason: EventReason::BacktrackIgnored, message: text };
        // Recording the value as the most recent one makes the warning appear only once.
        steps.extend([
            record_handled(observed, ANNOTATION_BACKTRACK_TO, value),
            ReconcileStep::EmitEvent(event),
        ]);
    }
    steps
}

#[cfg(test)]
mod tests;
