//! What the status says of a cluster of which nothing shall run, or nothing yet while it goes back to a moment.

use crds::conditions::{ConditionType, EventReason, Phase, Reason};
use crds::status::{AuroraClusterStatus, Condition};
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;

use super::{Draft, Facts, Note};
use crate::controller::observe::Observed;
use crate::controller::plan::backtrack::progress;

fn asleep(seen: &Observed) -> bool {
    seen.kept.no_instance && seen.storage.iter().all(|node| node.pod.is_none())
}

pub(super) fn phase(want: &ValidatedCluster, seen: &Observed) -> Option<Phase> {
    if seen.kept.backtracks.is_some() {
        return Some(Phase::Backtracking);
    }
    want.hibernated.then(|| if asleep(seen) { Phase::Hibernated } else { Phase::Hibernating })
}

/// In the place of those that tell what is missing: nothing is.
pub(super) fn conditions(facts: &Facts, seen: &Observed) -> Vec<Condition> {
    let done = asleep(seen);
    let back = seen.status.requested_backtrack.as_ref().filter(|_| seen.kept.backtracks.is_some());
    let (reason, message) = match back {
        Some(request) => (Reason::Backtracking, progress(seen, request)),
        None if done => (Reason::Hibernated, "nothing runs; the volumes stay".to_owned()),
        None => (Reason::Hibernated, "pods are ending".to_owned()),
    };
    let states = [
        (ConditionType::Ready, false),
        (ConditionType::WriterAvailable, facts.writes),
        (ConditionType::StorageQuorum, facts.quorum),
        (ConditionType::Progressing, !done || back.is_some()),
        (ConditionType::Degraded, false),
    ];
    let draft = |(kind, state)| Draft { kind, state, reason, message: message.clone() };
    let finish = |draft: Draft| draft.finish(&seen.status, seen.generation, seen.now);
    states.map(draft).into_iter().map(finish).collect()
}

/// In the place of the Events that tell what is lost: nothing is. `None`: the cluster is not hibernated.
pub(super) fn note(old: &AuroraClusterStatus, new: &AuroraClusterStatus) -> Option<Vec<Note>> {
    let phases = [Phase::Hibernating, Phase::Hibernated, Phase::Backtracking];
    let [hibernating, hibernated, backtracking] = phases.map(|phase| phase.to_string());
    if new.phase == hibernating || new.phase == backtracking {
        return Some(vec![]);
    }
    let text = "nothing runs; the volumes stay".to_owned();
    let note = Note { kind: EventType::Normal, reason: EventReason::Hibernated, text };
    (new.phase == hibernated).then(|| if old.phase == hibernated { vec![] } else { vec![note] })
}

#[cfg(test)]
mod tests {
    use crate::controller::apply::Done;
    use crate::controller::build::tests::{owner, settings, shop};
    use crate::controller::build::{self, Kept};
    use crate::controller::plan::{plan, tests::seen};
    use crate::controller::status::{next, notes};

    #[test]
    fn instances_end_first_then_the_storage_nodes_and_nothing_is_reported_lost() {
        let want = shop(|spec| spec.hibernated = true);
        let replicas = |no_instance| {
            let objects =
                build::objects(&want, &owner(), &settings(), &Kept { no_instance, ..Kept::default() });
            let counts = objects.into_iter().map(|object| object.body["spec"]["replicas"].clone());
            counts.filter_map(|count| count.as_u64()).collect::<Vec<_>>()
        };
        assert_eq!((replicas(false), replicas(true)), (vec![6, 0], vec![0, 0]));
        let mut seen = seen("Wrr");
        seen.status = next(&shop(|_| {}), &seen, &Done::default(), "");
        let mut phases = vec![];
        for (instances, storage) in [(true, true), (false, true), (false, false)] {
            seen.instances.iter_mut().filter(|_| !instances).for_each(|one| one.pod = None);
            seen.storage.iter_mut().filter(|_| !storage).for_each(|one| one.pod = None);
            seen.kept.no_instance = !instances;
            assert!(plan(&want, &seen, vec![]).rollout.is_none());
            let status = next(&want, &seen, &Done::default(), "");
            let told = notes(&seen.status, &status).into_iter().map(|note| note.reason.to_string());
            phases.push(format!("{}{}", status.phase, told.collect::<String>()));
            seen.status = status;
        }
        assert_eq!(phases, ["Hibernating", "Hibernating", "HibernatedHibernated"]);
    }
}
