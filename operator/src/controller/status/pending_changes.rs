//! Finds what a healthy cluster still has to do before it runs its spec.
//!
//! Pods and settings are always compared with the spec. The other checks hold back only a generation that has never
//! been `Ready`, so that neither an upgrade of the operator nor routine work makes a cluster unready.

use crds::auto_pause::AutoPauseStage;
use crds::conditions::{ConditionReason, ConditionType};
use crds::status::{AuroraClusterStatus, Condition};
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::SignedDuration;

use super::{ConditionDraft, find_condition, was_ready};
use crate::controller::apply::ReconcileOutcome;
use crate::controller::observe::routing::affects_routing;
use crate::controller::observe::{ObservedCluster, ObservedInstance};
use crate::controller::plan::settings::has_confirmed_settings;
use crate::controller::volume_claims::owner_steps;

/// How long the nodes get to apply a change of the endpoints. kube-proxy syncs at most once a second.
const PROPAGATION_DELAY: SignedDuration = SignedDuration::from_secs(2);

/// Returns whether the current generation has been `Ready`. Earlier releases have no `SpecApplied` condition.
pub(super) fn is_spec_applied(observed: &ObservedCluster) -> bool {
    let conditions = [ConditionType::SpecApplied, ConditionType::Ready];
    let mut conditions = conditions.into_iter().map(|kind| find_condition(&observed.status, kind));
    conditions.any(|one| one.status == "True" && one.observed_generation == observed.generation)
}

/// Returns a condition with the reason and the message of the first unfinished change. `status` is the next status.
pub(super) fn first_pending_change(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ReconcileOutcome,
    status: &AuroraClusterStatus,
) -> Option<Condition> {
    let is_new_spec = !is_spec_applied(observed);
    let [updating, resizing] =
        [ConditionType::Updating, ConditionType::Resizing].map(|kind| find_condition(status, kind));
    let pending = |reason, message: String| {
        let draft = ConditionDraft { kind: ConditionType::Ready, state: false, reason, message };
        Some(draft.into_condition(&observed.status, observed.generation, observed.now))
    };
    if observed.paused {
        return is_new_spec.then_some(updating);
    }
    if let Some(pause) = status.auto_pause.as_ref().filter(|pause| pause.stage == AutoPauseStage::Paused) {
        let message = "the cluster resumes to apply the changed spec".to_owned();
        return pending(ConditionReason::Resuming, message)
            .filter(|_| pause.generation != observed.generation);
    }
    if outcome.rollout.is_some() {
        return Some(updating);
    }
    let (kept, removed): (Vec<&ObservedInstance>, Vec<_>) =
        observed.instances.iter().partition(|one| one.ordinal < desired.instances);
    if let Some(instance) = kept.iter().find(|one| !has_confirmed_settings(desired, one)) {
        let message = format!("waiting for {} to apply the parameters and its promotion tier", instance.name);
        return pending(ConditionReason::ChangePending, message);
    }
    if is_new_spec {
        if updating.reason == ConditionReason::ParametersRefused.to_string() {
            return Some(updating);
        }
        if resizing.status == "True" {
            return Some(resizing);
        }
        // A pod on a lost Kubernetes node stays terminating, but serves no client.
        let is_running = |one: &&&ObservedInstance| {
            one.live_status().is_some() || one.pod.as_ref().is_some_and(|pod| !pod.deleting)
        };
        if let Some(instance) = removed.iter().find(is_running) {
            return pending(ConditionReason::ChangePending, format!("waiting for {} to stop", instance.name));
        }
        if outcome.stopped_early || !owner_steps(desired, observed).is_empty() {
            return pending(ConditionReason::ChangePending, "updating the cluster's objects".to_owned());
        }
    }
    let message = "waiting for the change to reach all endpoints".to_owned();
    pending(ConditionReason::EndpointsPending, message).filter(|_| are_endpoints_pending(observed, outcome))
}

/// Returns whether a start, a change of the spec or a rolling update has changed the endpoints so recently that a
/// connection could fail.
pub(super) fn are_endpoints_pending(observed: &ObservedCluster, outcome: &ReconcileOutcome) -> bool {
    let old = &observed.status;
    let is_finishing = !is_spec_applied(observed)
        || !was_ready(old)
        || old.updating.is_some()
        || find_condition(old, ConditionType::Ready).reason == ConditionReason::EndpointsPending.to_string();
    let is_recent = |at| observed.now.duration_since(at) < PROPAGATION_DELAY;
    let has_just_changed = outcome.applied.iter().any(|(child, applied)| {
        affects_routing(child)
            && observed.applied.get(child) != Some(applied)
            && observed.children.get(child).is_none_or(|cached| cached.version != applied.1)
    });
    is_finishing
        && (has_just_changed || observed.cache.routing.as_ref().is_some_and(|one| is_recent(one.changed_at)))
}

#[cfg(test)]
mod tests;
