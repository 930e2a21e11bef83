//! Marks one-shot annotations as handled, so that applying the same manifest again does nothing (see `crate::requests`).

use crds::conditions::EventReason;
use crds::names::{ANNOTATION_BACKTRACK_TO, ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_FAILOVER_TO};
use kube::runtime::events::EventType;

use super::Step;
use crate::controller::observe::Observed;
use crate::controller::status::Note;
use crate::requests::handled;

/// How many values of each annotation are recorded. Older ones matter when a manifest is rolled back.
const RECORDED_MAX: usize = 32;

/// Marks the annotation's current request as handled.
pub(super) fn acknowledge(seen: &Observed, annotation: &'static str) -> Step {
    match seen.manifest.present.get(annotation) {
        Some(value) => record(seen, annotation, value),
        None => Step::Take(annotation),
    }
}

/// Whether the annotation comes from a manifest and has been handled.
pub(super) fn is_handled(seen: &Observed, annotation: &str) -> bool {
    seen.manifest
        .present
        .get(annotation)
        .is_some_and(|value| handled(&seen.status, annotation).contains(value))
}

fn record(seen: &Observed, annotation: &'static str, value: &str) -> Step {
    // A failover loses nothing, so a manifest may move the writer back and forth.
    let limit = if annotation == ANNOTATION_FAILOVER_TO { 1 } else { RECORDED_MAX };
    let others = handled(&seen.status, annotation).iter().filter(|other| *other != value);
    let mut values: Vec<String> = others.cloned().chain([value.to_owned()]).collect();
    values.drain(..values.len().saturating_sub(limit));
    Step::Record { annotation, values }
}

/// Keeps the record up to date for annotations that request nothing.
pub(super) fn steps(seen: &Observed) -> Vec<Step> {
    let mut steps = Vec::new();
    // Earlier releases removed a handled annotation and recorded nothing.
    for annotation in [ANNOTATION_BACKTRACK_TO, ANNOTATION_FAILOVER_TO, ANNOTATION_DELETE_SNAPSHOT] {
        if let Some(value) = seen.manifest.removed.get(annotation)
            && handled(&seen.status, annotation).is_empty()
        {
            steps.push(record(seen, annotation, value));
        }
    }
    if let Some(value) = seen.manifest.present.get(ANNOTATION_BACKTRACK_TO)
        && is_handled(seen, ANNOTATION_BACKTRACK_TO)
        && handled(&seen.status, ANNOTATION_BACKTRACK_TO).last() != Some(value)
    {
        let text = format!(
            "an earlier manifest has already requested the backtrack {value:?}; nothing has changed. To repeat it, \
             give the value a new suffix, such as #2"
        );
        let note = Note { kind: EventType::Warning, reason: EventReason::BacktrackIgnored, text };
        // The value becomes the last one, so the warning is given once.
        steps.extend([record(seen, ANNOTATION_BACKTRACK_TO, value), Step::Tell(note)]);
    }
    steps
}

#[cfg(test)]
mod tests;
