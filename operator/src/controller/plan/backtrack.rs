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
//!
//! No disk changes before `Beginning`, so a backtrack that gets stuck earlier is abandoned and the cluster starts again. From
//! `Beginning` on it finishes with a write quorum, and stays in `status.incompleteBacktrack` until every node votes again
//! (`docs/rfcs/0012-seeds.md`).

use crds::conditions::{EventReason, Phase};
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::status::{BacktrackStage, RequestedBacktrack};
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;

use super::requests::acknowledge;
use super::snapshots::kept;
use super::{Plan, Step};
use crate::children::PodSeen;
use crate::controller::build::beginning::{Beginning, LABEL_BACKTRACK, LABEL_VOLUME_FORMED};
use crate::controller::build::budget::{storage_to_spare, write_quorum};
use crate::controller::observe::{Observed, StorageSeen};
use crate::controller::status::Note;

/// How long the last that was written is waited for. Without it there is a way back still, though none forwards to the end.
const LAST_MOMENT: SignedDuration = SignedDuration::from_secs(20);
/// How long a missing pod may take to return before the request is refused. The cluster serves meanwhile.
const PREPARING_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// How long pods may take to terminate: twice their grace period, and longer than DNS caches their addresses.
const TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// How long a quorum of storage nodes waits for the others.
const BEGINNING_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// What to do next, and how far it is then.
pub(super) fn steps(want: &ValidatedCluster, seen: &Observed) -> (Vec<Step>, Option<RequestedBacktrack>) {
    let handled = || acknowledge(seen, ANNOTATION_BACKTRACK_TO);
    match (&seen.backtrack_to, &seen.status.requested_backtrack) {
        (None, None) => (replace_late_pods(seen), None),
        (Some(to), None) => match begin(want, seen, to) {
            // Once it is in the status, the annotation is acknowledged.
            Ok(request) => (vec![], Some(request)),
            Err(why) => (vec![handled(), refuse(why)], None),
        },
        (asked, Some(request)) => {
            let taken = asked.as_ref().filter(|to| **to == request.to).map(|_| handled());
            let (steps, next) = go_on(want, seen, request);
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
    let starts = seen.kept.is_new()
        || seen.status.phase.is_empty()
        || seen.status.phase == Phase::Creating.to_string();
    if starts && seen.manifest.present.contains_key(ANNOTATION_BACKTRACK_TO) {
        return Err(format!("the manifest requests a backtrack to {to} while the cluster is still starting"));
    }
    let snapshot = kept(seen).unwrap_or_default().iter().find(|snapshot| snapshot.name == to);
    let moment = match snapshot {
        Some(snapshot) => i64::try_from(snapshot.time).ok(),
        None => to.parse().ok().map(|time: Timestamp| time.as_millisecond()),
    };
    if moment.is_none() && kept(seen).is_none() && seen.status.snapshots.iter().any(|one| one.name == to) {
        return Err(format!("cannot look up the snapshot {to}: the archive does not answer"));
    }
    let moment = moment
        .ok_or_else(|| format!("{to:?} is neither a snapshot nor a time, such as 2026-12-24T08:30:00Z"))?;
    Ok(RequestedBacktrack {
        to: to.to_owned(),
        moment,
        stage: BacktrackStage::Preparing,
        since: seen.now.to_string(),
    })
}

fn go_on(
    want: &ValidatedCluster,
    seen: &Observed,
    request: &RequestedBacktrack,
) -> (Vec<Step>, Option<RequestedBacktrack>) {
    let now = |stage| Some(RequestedBacktrack { stage, since: seen.now.to_string(), ..request.clone() });
    let same = || Some(request.clone());
    let since: Option<Timestamp> = request.since.parse().ok();
    let exceeds = |timeout| since.is_none_or(|since| seen.now.duration_since(since) > timeout);
    let awaited = awaited(seen, request.stage);
    let give_up = |problem: &str| {
        let why = format!("cannot backtrack to {}: {problem}: {}", request.to, describe(&awaited));
        (vec![refuse(why)], None)
    };
    match request.stage {
        // What becomes of it says the archive.
        BacktrackStage::Preparing if awaited.is_empty() => {
            let address = seen.archive.as_ref().and_then(|archive| archive.pod.address);
            let moment = u64::try_from(request.moment).unwrap_or_default();
            (address.map(|archive| Step::Prepare { archive, moment }).into_iter().collect(), same())
        }
        BacktrackStage::Preparing => {
            let unschedulable = |pod: &PodSeen| pod.address.is_none() && pod.trouble.is_some();
            if exceeds(PREPARING_TIMEOUT) || awaited.iter().any(|(_, pod)| pod.is_some_and(unschedulable)) {
                return give_up("bring back or replace these pods first");
            }
            (vec![], same())
        }
        BacktrackStage::Stopping if seen.kept.no_instance => (vec![], now(BacktrackStage::Recording)),
        // An instance that may still run must not meet the new volume.
        BacktrackStage::Stopping if exceeds(TERMINATION_TIMEOUT) => give_up("these pods did not terminate"),
        BacktrackStage::Stopping => (vec![], same()),
        BacktrackStage::Recording => {
            let latest = seen.archive.as_ref().and_then(|archive| archive.says()?.latest_restorable_time);
            let latest = latest.and_then(|latest| i64::try_from(latest).ok());
            let recorded = since.is_none_or(|since| latest.is_some_and(|at| at > since.as_millisecond()));
            (vec![], if recorded || exceeds(LAST_MOMENT) { now(BacktrackStage::Replacing) } else { same() })
        }
        BacktrackStage::Replacing if awaited.is_empty() => (vec![], now(BacktrackStage::Beginning)),
        BacktrackStage::Replacing if !exceeds(TERMINATION_TIMEOUT) => (vec![], same()),
        BacktrackStage::Replacing if quorum_can_begin(want, seen) => (vec![], now(BacktrackStage::Beginning)),
        BacktrackStage::Replacing => give_up("these pods do not respond"),
        BacktrackStage::Beginning => {
            let quorum =
                seen.storage.iter().filter(|node| has_begun(node)).count() >= write_quorum(want).into();
            let without = match describe(&awaited) {
                _ if seen.storage.iter().all(has_begun) => String::new(),
                missing if quorum && exceeds(BEGINNING_TIMEOUT) => format!(" without {missing}"),
                _ => return (vec![], same()),
            };
            let text = format!("the cluster has gone back to {}{without}", request.to);
            (vec![Step::Tell(Note { kind: EventType::Normal, reason: EventReason::Backtracked, text })], None)
        }
    }
}

/// A terminating pod may still vote in the old volume.
fn has_begun(node: &StorageSeen) -> bool {
    node.votes() && node.pod.as_ref().is_some_and(|pod| !pod.deleting)
}

fn archive_answers(seen: &Observed) -> bool {
    seen.archive.as_ref().is_some_and(|archive| !archive.pod.deleting && archive.says().is_some())
}

/// Whether the backtrack can go on although some storage pods are stuck terminating.
fn quorum_can_begin(want: &ValidatedCluster, seen: &Observed) -> bool {
    let left: Vec<&PodSeen> = seen.storage.iter().filter_map(|node| node.pod.as_ref()).collect();
    // The image of an earlier release forms a volume only from all disks.
    let is_own_image = seen.status.upgrade_available.is_none();
    is_own_image
        && archive_answers(seen)
        && left.len() <= storage_to_spare(want).into()
        && left.iter().all(|pod| pod.deleting)
}

/// The pods that a stage is waiting for, by name.
fn awaited(seen: &Observed, stage: BacktrackStage) -> Vec<(String, Option<&PodSeen>)> {
    let storage = seen.storage.iter().filter(|node| match stage {
        // A node need not vote: a backtrack also recovers from lost or full disks.
        BacktrackStage::Preparing => {
            node.says().is_none() || node.pod.as_ref().is_none_or(|pod| pod.deleting)
        }
        BacktrackStage::Stopping | BacktrackStage::Recording => false,
        BacktrackStage::Replacing => node.pod.is_some(),
        BacktrackStage::Beginning => !has_begun(node),
    });
    let instances = seen.instances.iter().filter(|instance| match (stage, &instance.pod) {
        // Its machine is probably unreachable, so it would not terminate. One that crashes would.
        (BacktrackStage::Preparing, Some(pod)) => {
            pod.address.is_some() && pod.trouble.is_none() && instance.says().is_none()
        }
        (BacktrackStage::Stopping, Some(_)) => true,
        _ => false,
    });
    let needs_archive = match stage {
        BacktrackStage::Stopping => false,
        BacktrackStage::Beginning => !seen.storage.iter().any(has_begun),
        BacktrackStage::Preparing | BacktrackStage::Recording | BacktrackStage::Replacing => true,
    };
    let archive = (needs_archive && !archive_answers(seen))
        .then(|| ("the archive".to_owned(), seen.archive.as_ref().map(|archive| &archive.pod)));
    let storage = storage.map(|node| (node.name.clone(), node.pod.as_ref()));
    storage.chain(instances.map(|one| (one.name.clone(), one.pod.as_ref()))).chain(archive).collect()
}

fn describe(pods: &[(String, Option<&PodSeen>)]) -> String {
    let each = pods.iter().map(|(name, pod)| match pod.and_then(|pod| pod.trouble.as_ref()) {
        Some(trouble) => format!("{name} ({trouble})"),
        None => name.clone(),
    });
    each.collect::<Vec<_>>().join(", ")
}

/// What the backtrack is doing and which pods it is waiting for, for a condition.
pub(crate) fn progress(seen: &Observed, request: &RequestedBacktrack) -> String {
    let text = format!("the cluster goes back to {} ({:?})", request.to, request.stage);
    match awaited(seen, request.stage).as_slice() {
        [] => text,
        pods => format!("{text}; waiting for {}", describe(pods)),
    }
}

/// The backtrack that some storage node has missed. `next`: what this pass has made of the request.
pub(crate) fn incomplete(seen: &Observed, next: Option<&RequestedBacktrack>) -> Option<RequestedBacktrack> {
    let finished =
        under_way(seen).filter(|request| request.stage == BacktrackStage::Beginning && next.is_none());
    let last = finished.or(seen.status.incomplete_backtrack.as_ref());
    last.filter(|_| !seen.storage.iter().all(has_begun)).cloned()
}

/// The backtrack that every disk must have gone through before its storage node may start.
pub(crate) fn required(seen: &Observed) -> Option<&RequestedBacktrack> {
    let running = under_way(seen).filter(|request| request.stage == BacktrackStage::Beginning);
    running.or(seen.status.incomplete_backtrack.as_ref())
}

/// A pod from before the volume formed would ask the archive for a moment that may have expired by now.
fn replace_late_pods(seen: &Observed) -> Vec<Step> {
    let late = seen.storage.iter().filter(|node| seen.status.incomplete_backtrack.is_some() && !node.votes());
    late.filter_map(|node| node.pod.as_ref())
        .filter(|pod| !pod.deleting && pod.trouble.is_some() && !pod.labels.contains_key(LABEL_VOLUME_FORMED))
        .map(|pod| Step::Replace { pod: pod.name.clone(), uid: pod.uid.clone() })
        .collect()
}

/// Takes over the backtrack that a deleted resource of this name has left on its claims, before any pod is created.
pub(crate) fn resume(want: &ValidatedCluster, seen: &Observed) -> Option<Plan> {
    if !seen.kept.is_new() || seen.status.requested_backtrack.is_some() {
        return None;
    }
    let mut claims = seen.claims.iter().flatten().filter(|claim| claim.is_usable_by(&want.name));
    let request = claims.find_map(|claim| claim.backtrack())?;
    let (steps, _) = steps(want, seen);
    Some(Plan { steps, requested_backtrack: Some(request), ..super::endpoints(want, seen) })
}

/// The value of [`LABEL_BACKTRACK`] that the storage Service must select, so that no client finds a node of the old volume.
pub(crate) fn fence(want: &ValidatedCluster, seen: &Observed) -> Option<String> {
    if under_way(seen).is_some_and(|request| request.stage == BacktrackStage::Replacing) {
        return Some("none".to_owned());
    }
    let label = beginning(want, seen)?.label();
    let is_old = |pod: &PodSeen| pod.deleting && pod.labels.get(LABEL_BACKTRACK) != Some(&label);
    seen.storage.iter().filter_map(|node| node.pod.as_ref()).any(is_old).then_some(label)
}

/// What the cluster is on the way to, once its instances have to end for it.
pub(crate) fn under_way(seen: &Observed) -> Option<&RequestedBacktrack> {
    seen.status.requested_backtrack.as_ref().filter(|request| request.stage != BacktrackStage::Preparing)
}

/// What disks begin from, from the last stage on until all of them have.
pub(crate) fn beginning(want: &ValidatedCluster, seen: &Observed) -> Option<Beginning> {
    let request = required(seen)?;
    let moment = u64::try_from(request.moment).ok()?;
    Some(Beginning {
        cluster: want.name.clone(),
        between_nodes: want.between_nodes.unwrap_or_default(),
        moment,
        // The same moment may be gone back to again.
        name: format!("back to {moment} since {}", request.since),
        replaces: true,
        formed: seen.status.incomplete_backtrack.as_ref() == Some(request),
    })
}

#[cfg(test)]
mod tests;
