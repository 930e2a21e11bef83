//! What to do next, as data. No client and no clock: equal inputs give equal plans.
//!
//! Where the cluster endpoint leads is not decided here, but by every replica of the operator (`crate::publisher`).
//!
//! Invariants:
//! - From the loss of a writer until the cluster endpoint leads to the next one no other EndpointSlice is written:
//!   kube-proxy would hold the next change, which is the new writer's, back for a second.
//! - A failover that was asked for is taken before anything is done about it, so that nobody does it twice.

pub(crate) mod backtrack;
pub(crate) mod beginnings;
mod endpoints;
mod failover;
pub(crate) mod image;
pub(crate) mod peers;
mod requests;
pub(crate) mod rollout;
mod secret;
pub(crate) mod settings;
pub(crate) mod snapshots;
mod volumes;

use std::net::IpAddr;

use crds::conditions::EventReason;
use crds::node_api::Settings;
use crds::status::{RequestedBacktrack, RequestedFailover};
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;
use serde_json::Value;

use super::build::{self, Object};
use super::observe::Observed;
use super::status::Note;
use crate::children::{ChildRef, Kind};
use rollout::Rollout;

/// One thing to do.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// Sets or removes the label that tells a pod's role.
    Label { pod: String, role: Option<&'static str> },
    /// Sets the label that tells a pod's zone.
    Locate { pod: String, zone: String },
    /// Server-side apply.
    Apply(Object),
    /// Server-side apply to what works as it is, for now.
    Renew(Object),
    /// Creates the object if there is none of its name.
    Create(Object),
    /// Deletes what is no longer asked for.
    Delete(ChildRef),
    /// Takes an annotation away that has been heeded. Whatever follows is left out if the resource has changed since it was seen.
    Take(&'static str),
    /// Records in the status which values of an annotation have been handled. Later steps are skipped if the resource has
    /// changed since it was observed.
    Record { annotation: &'static str, values: Vec<String> },
    /// Has the archive make a moment.
    Prepare { archive: IpAddr, moment: u64 },
    /// Has the archive keep a snapshot by name.
    Snapshot { archive: IpAddr, name: String },
    /// Has it keep one no longer, once its VolumeSnapshot is gone, if it has one.
    Forget { archive: IpAddr, name: String, copy: Option<String> },
    /// Has the volumes' storage keep what is on the archive's.
    Copy(Object),
    /// Asks the writer of that epoch to hand over, once the replicas know to whom.
    Resign { writer: IpAddr, epoch: u64, others: Vec<IpAddr>, to: Option<String> },
    /// Tells an instance what to go by from now on.
    Configure { instance: IpAddr, settings: Settings },
    /// Writes these fields into the specification. Whatever follows is left out if the resource has changed since it was
    /// seen.
    Specify(Value),
    /// Deletes that very pod, so that Kubernetes makes it anew, unless that would exceed its disruption budget.
    Replace { pod: String, uid: String },
    /// Changes something about the pod that nobody reads, so that its kubelet looks at it.
    Refresh { pod: String },
    /// Has a storage node's claim ask for a larger volume.
    Grow { claim: String, to: String },
    /// Sets annotations of a claim; null removes one.
    AnnotateClaim { claim: String, annotations: Value },
    /// Deletes the object and leaves what belongs to it: the next pass makes it anew, and it takes that over.
    Release(ChildRef),
    /// Says so.
    Tell(Note),
}

/// Everything to do, in order, and what becomes of a failover that was asked for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    pub(crate) requested_failover: Option<RequestedFailover>,
    /// What becomes of a way back that was asked for.
    pub(crate) requested_backtrack: Option<RequestedBacktrack>,
    /// How far pods are being replaced, if they are.
    pub(crate) rollout: Option<Rollout>,
}

/// Decides.
pub(crate) fn plan(want: &ValidatedCluster, seen: &Observed, objects: Vec<Object>) -> Plan {
    let mut steps = endpoints::steps(want, seen);
    steps.extend(image::steps(want, seen));
    steps.extend(peers::steps(want, seen));
    if let Some(credentials) = &seen.new_credentials {
        steps.push(Step::Create(build::secret(want, &seen.owner, credentials)));
        steps.push(Step::Tell(Note {
            kind: EventType::Normal,
            reason: EventReason::CredentialsCreated,
            text: format!("made the Secret {} with a random password", want.secret_name),
        }));
    }
    if let Some((made, there)) = &seen.new_peer_certificates {
        let secrets = build::peers::secrets(want, &seen.owner, made);
        let there = [there.authorities, there.certificates];
        steps.extend(secrets.into_iter().zip(there).map(|(secret, there)| match there {
            true => Step::Renew(secret),
            false => Step::Create(secret),
        }));
    }
    // First, so that the claims record a backtrack before any disk is replaced.
    steps.extend(super::claims::steps(want, seen));
    let orphans = orphans(seen, &objects, want);
    steps.extend(objects.into_iter().filter(|object| is_stale(seen, object)).map(Step::Apply));
    steps.extend(orphans.into_iter().map(Step::Delete));
    steps.extend(volumes::steps(want, seen));
    steps.extend(seen.zones.iter().cloned().map(|(pod, zone)| Step::Locate { pod, zone }));
    steps.extend(secret::steps(seen));
    steps.extend(settings::steps(want, seen));
    let (back, requested_backtrack) = backtrack::steps(want, seen);
    steps.extend(back);
    let (failover, requested_failover) = failover::steps(want, seen);
    steps.extend(failover);
    let (replacements, requested_failover, rollout) = rollout::steps(want, seen, requested_failover);
    steps.extend(replacements);
    steps.extend(snapshots::steps(want, seen));
    steps.extend(requests::steps(seen));
    Plan { steps, requested_failover, requested_backtrack, rollout }
}

/// Only where the endpoints lead, and the pods' labels.
pub(crate) fn endpoints(want: &ValidatedCluster, seen: &Observed) -> Plan {
    let requested_failover = seen.status.requested_failover.clone();
    let requested_backtrack = seen.status.requested_backtrack.clone();
    Plan { steps: endpoints::steps(want, seen), requested_failover, requested_backtrack, rollout: None }
}

/// Whether an object must be applied: it is not there, was changed by somebody else, or something else is
/// asked for than was applied last.
fn is_stale(seen: &Observed, object: &Object) -> bool {
    let there = seen.children.get(&object.child);
    if there.is_some_and(|child| child.deleting) {
        // Once it is gone it is made again.
        return false;
    }
    let there = there.map(|child| &child.version);
    match seen.applied.get(&object.child) {
        Some((hash, version)) => *hash != object.hash() || there != Some(version),
        None => true,
    }
}

/// Owned objects that nothing asks for: the endpoints of instances that were scaled away.
fn orphans(seen: &Observed, objects: &[Object], want: &ValidatedCluster) -> Vec<ChildRef> {
    // Addresses of pods that are gone for long may soon be somebody else's.
    let slices = if seen.sleeps(want) { vec![] } else { endpoints::slices(want) };
    let wanted = |child: &ChildRef| match child.kind {
        Kind::Secret | Kind::PersistentVolumeClaim | Kind::VolumeSnapshot => true,
        Kind::EndpointSlice => slices.contains(&child.name),
        Kind::StatefulSet | Kind::Service | Kind::PodDisruptionBudget => {
            objects.iter().any(|object| object.child == *child)
        }
    };
    seen.children.keys().filter(|child| seen.owns(child) && !wanted(child)).cloned().collect()
}

#[cfg(test)]
pub(crate) mod tests;
