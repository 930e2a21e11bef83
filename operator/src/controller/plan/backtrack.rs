//! The way back in place, step by step. How far it is stands in the status, and what there is to be follows from that: so an
//! operator that ends on the way is followed by one that goes on.
//!
//! ```text
//! Preparing   the archive makes the moment, while the cluster serves: what cannot be reached ends here, and nothing has changed
//! Stopping    instances end
//! Recording   the archive records the last that they wrote: it can be gone back to as well
//! Replacing   storage nodes end
//! Beginning   they start again, each from the moment; then the instances do
//! ```

use crds::conditions::{EventReason, Phase};
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::status::{BacktrackStage, RequestedBacktrack};
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;

use super::Step;
use super::requests::acknowledge;
use super::snapshots::kept;
use crate::controller::build::beginning::Beginning;
use crate::controller::observe::Observed;
use crate::controller::status::Note;

/// How long the last that was written is waited for. Without it there is a way back still, though none forwards to the end.
const LAST_MOMENT: SignedDuration = SignedDuration::from_secs(20);

/// What to do next, and how far it is then.
pub(super) fn steps(want: &ValidatedCluster, seen: &Observed) -> (Vec<Step>, Option<RequestedBacktrack>) {
    let handled = || acknowledge(seen, ANNOTATION_BACKTRACK_TO);
    match (&seen.backtrack_to, &seen.status.requested_backtrack) {
        (None, None) => (vec![], None),
        (Some(to), None) => match begin(want, seen, to) {
            // Once it is in the status, the annotation is acknowledged.
            Ok(request) => (vec![], Some(request)),
            Err(why) => (vec![handled(), refuse(why)], None),
        },
        (asked, Some(request)) => {
            let taken = asked.as_ref().filter(|to| **to == request.to).map(|_| handled());
            let (steps, next) = go_on(seen, request);
            (taken.into_iter().chain(steps).collect(), next)
        }
    }
}

pub(crate) fn refuse(why: String) -> Step {
    let text = format!("{why}; nothing has changed");
    Step::Tell(Note { kind: EventType::Warning, reason: EventReason::BacktrackRefused, text })
}

fn begin(want: &ValidatedCluster, seen: &Observed, to: &str) -> Result<RequestedBacktrack, String> {
    want.window().ok_or("there is no backtrackWindow: the history is not kept")?;
    if want.hibernated {
        return Err("the cluster is hibernated".to_owned());
    }
    // A resource that is created again from its manifest has lost the record of what was handled, but still has its volumes.
    let starts = seen.status.phase.is_empty() || seen.status.phase == Phase::Creating.to_string();
    if starts && seen.manifest.present.contains_key(ANNOTATION_BACKTRACK_TO) {
        return Err(format!("the manifest requests a backtrack to {to} while the cluster is still starting"));
    }
    let snapshot = kept(seen).unwrap_or_default().iter().find(|snapshot| snapshot.name == to);
    let moment = match snapshot {
        Some(snapshot) => i64::try_from(snapshot.time).ok(),
        None => to.parse().ok().map(|time: Timestamp| time.as_millisecond()),
    };
    let moment = moment
        .ok_or_else(|| format!("{to:?} is neither a snapshot nor a time, such as 2026-12-24T08:30:00Z"))?;
    Ok(RequestedBacktrack {
        to: to.to_owned(),
        moment,
        stage: BacktrackStage::Preparing,
        since: seen.now.to_string(),
    })
}

fn go_on(seen: &Observed, request: &RequestedBacktrack) -> (Vec<Step>, Option<RequestedBacktrack>) {
    let now = |stage| Some(RequestedBacktrack { stage, since: seen.now.to_string(), ..request.clone() });
    let same = || Some(request.clone());
    let since: Option<Timestamp> = request.since.parse().ok();
    let no_storage = seen.storage.iter().all(|node| node.pod.is_none());
    match request.stage {
        // What becomes of it says the archive.
        BacktrackStage::Preparing => {
            let address = seen.archive.as_ref().and_then(|archive| archive.pod.address);
            let moment = u64::try_from(request.moment).unwrap_or_default();
            (address.map(|archive| Step::Prepare { archive, moment }).into_iter().collect(), same())
        }
        BacktrackStage::Stopping => {
            (vec![], if seen.kept.no_instance { now(BacktrackStage::Recording) } else { same() })
        }
        BacktrackStage::Recording => {
            let latest = seen.archive.as_ref().and_then(|archive| archive.says()?.latest_restorable_time);
            let latest = latest.and_then(|latest| i64::try_from(latest).ok());
            let recorded = since.is_none_or(|since| latest.is_some_and(|at| at > since.as_millisecond()));
            let late = since.is_none_or(|since| seen.now.duration_since(since) > LAST_MOMENT);
            (vec![], if recorded || late { now(BacktrackStage::Replacing) } else { same() })
        }
        BacktrackStage::Replacing => {
            (vec![], if no_storage { now(BacktrackStage::Beginning) } else { same() })
        }
        BacktrackStage::Beginning if seen.storage.iter().all(|node| node.votes()) => {
            let text = format!("the cluster has gone back to {}", request.to);
            (vec![Step::Tell(Note { kind: EventType::Normal, reason: EventReason::Backtracked, text })], None)
        }
        BacktrackStage::Beginning => (vec![], same()),
    }
}

/// What the cluster is on the way to, once its instances have to end for it.
pub(crate) fn under_way(seen: &Observed) -> Option<&RequestedBacktrack> {
    seen.status.requested_backtrack.as_ref().filter(|request| request.stage != BacktrackStage::Preparing)
}

/// What disks begin from at the last stage.
pub(crate) fn beginning(want: &ValidatedCluster, request: &RequestedBacktrack) -> Option<Beginning> {
    let moment = u64::try_from(request.moment).ok()?;
    (request.stage == BacktrackStage::Beginning).then(|| Beginning {
        cluster: want.name.clone(),
        between_nodes: want.between_nodes.unwrap_or_default(),
        moment,
        // The same moment may be gone back to again.
        name: format!("back to {moment} since {}", request.since),
        replaces: true,
    })
}

#[cfg(test)]
mod tests {
    use crds::node_api::{ArchiveStatus, NodeStatus};

    use super::*;
    use crate::children::PodSeen;
    use crate::controller::build::tests::shop;
    use crate::controller::observe::ArchiveSeen;
    use crate::controller::plan::tests::seen;
    use crate::nodes::NodeSeen;

    const TO: &str = "2023-11-14T22:00:00Z";

    fn take() -> Step {
        Step::Take(ANNOTATION_BACKTRACK_TO)
    }

    /// As the next pass sees it.
    fn pass(seen: &mut Observed) -> (Vec<Step>, Option<BacktrackStage>) {
        let want = shop(|spec| spec.backtrack_window = Some("24h".to_owned()));
        let (steps, request) = steps(&want, seen);
        if steps.contains(&take()) {
            seen.backtrack_to = None;
        }
        seen.status.requested_backtrack = request;
        (steps, seen.status.requested_backtrack.as_ref().map(|request| request.stage))
    }

    fn archive(latest: i64) -> Option<ArchiveSeen> {
        let latest = u64::try_from(latest).ok();
        let status = ArchiveStatus { latest_restorable_time: latest, ..ArchiveStatus::default() };
        let pod = PodSeen { address: "10.0.0.9".parse().ok(), ..PodSeen::default() };
        Some(ArchiveSeen { pod, node: NodeSeen::heard(Some(NodeStatus::Archive(status)), true) })
    }

    #[test]
    fn a_cluster_goes_back_stage_by_stage_whoever_carries_it_out() {
        use BacktrackStage::{Beginning, Preparing, Recording, Replacing, Stopping};
        let mut seen = seen("Wrr");
        let now = seen.now.as_millisecond();
        (seen.backtrack_to, seen.archive) = (Some(TO.to_owned()), archive(now));
        assert_eq!(pass(&mut seen), (vec![], Some(Preparing)));
        let (steps, stage) = pass(&mut seen);
        assert!(steps[0] == take() && matches!(steps[1], Step::Prepare { .. }) && stage == Some(Preparing));
        assert!(under_way(&seen).is_none(), "the cluster serves");
        seen.status.requested_backtrack.as_mut().expect("it is asked for").stage = Stopping;
        assert_eq!(pass(&mut seen).1, Some(Stopping), "instances are there");
        seen.kept.no_instance = true;
        assert_eq!(pass(&mut seen).1, Some(Recording));
        assert_eq!(pass(&mut seen).1, Some(Recording), "the end is not recorded");
        seen.archive = archive(now + 1);
        assert_eq!(pass(&mut seen).1, Some(Replacing));
        assert_eq!(pass(&mut seen).1, Some(Replacing), "storage nodes are there");
        let nodes = seen.storage.clone();
        seen.storage.iter_mut().for_each(|node| (node.pod, node.node) = (None, NodeSeen::default()));
        assert_eq!(pass(&mut seen).1, Some(Beginning));
        assert_eq!(pass(&mut seen).1, Some(Beginning), "they have yet to begin");
        seen.storage = nodes;
        let (steps, stage) = pass(&mut seen);
        assert!(matches!(&steps[..], [Step::Tell(_)]) && stage.is_none());
    }

    #[test]
    fn what_cannot_be_is_refused_before_anything_ends() {
        let mut seen = seen("Wrr");
        for (to, window) in [("yesterday", Some("24h")), (TO, None), (TO, Some("0"))] {
            seen.backtrack_to = Some(to.to_owned());
            let want = shop(|spec| spec.backtrack_window = window.map(str::to_owned));
            let (steps, request) = steps(&want, &seen);
            assert!(
                matches!(&steps[..], [Step::Take(_), Step::Tell(_)]) && request.is_none(),
                "{to} {window:?}"
            );
        }
    }
}
