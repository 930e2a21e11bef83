//! What the status says when objects of other owners have names that the cluster needs.

use crds::conditions::{ConditionType, EventReason, Reason};
use crds::status::{AuroraClusterStatus, Condition};
use kube::runtime::events::EventType;

use super::{Draft, condition};
use crate::children::ChildRef;
use crate::controller::observe::Observed;

/// Replaces the conditions `Ready` and `Degraded` while there is a conflict.
pub(super) fn report(conditions: &mut [Condition], seen: &Observed, conflicts: &[ChildRef]) {
    if conflicts.is_empty() {
        return;
    }
    let names: Vec<String> =
        conflicts.iter().map(|one| format!("{} {}", one.kind.name(), one.name)).collect();
    let message = format!(
        "the cluster needs the names of objects that it does not own and will not change: {}. Remove or rename them, or \
         give the cluster another name",
        names.join(", ")
    );
    for (kind, state) in [(ConditionType::Ready, false), (ConditionType::Degraded, true)] {
        if let Some(old) = conditions.iter_mut().find(|one| one.condition_type == kind.to_string()) {
            let draft = Draft { kind, state, reason: Reason::NameConflict, message: message.clone() };
            *old = draft.finish(&seen.status, seen.generation, seen.now);
        }
    }
}

pub(super) fn tell(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    tell: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| condition(status, ConditionType::Ready));
    if now.reason == Reason::NameConflict.to_string() && before.message != now.message {
        tell(EventType::Warning, EventReason::NameConflict, now.message);
    }
}
