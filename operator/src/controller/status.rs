//! The status after a pass: pure, from what was seen and done; and its writing, with the Events that the
//! difference to the status before is worth.

mod backtrack;
mod backup;
pub(crate) mod bootstrap;
mod conflicts;
mod hibernation;
mod parameters;
mod protection;
mod snapshots;
mod volumes;

use std::collections::BTreeMap;

use crds::cluster::{API_VERSION, AuroraCluster, KIND, Mode};
use crds::conditions::{ConditionType, EventReason, Phase, Reason};
use crds::names::{ANNOTATION_PAUSED, ClusterName, Component};
use crds::node_api::{InstanceState, MYSQL_PORT, Role, TakeoverReason};
use crds::status::{
    AuroraClusterStatus, Condition, EndpointsStatus, FailoverSummary, InstanceSummary, StorageNodeSummary,
    StorageSummary,
};
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Api, Resource, ResourceExt};
use serde_json::json;
use tracing::warn;

use super::apply::Done;
use super::build::budget::write_quorum;
use super::observe::{InstanceSeen, Observed, StorageSeen};
use super::plan::backtrack::incomplete;
use super::plan::rollout::Rollout;
use super::plan::settings::refused;
use super::plan::snapshots::made;
use super::volumes::Volumes;
use crate::children::ClusterRef;
use crate::context::{Context, FIELD_MANAGER};
use crate::nodes::coarse_lag;

/// An Event to be.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Note {
    pub(crate) kind: EventType,
    pub(crate) reason: EventReason,
    pub(crate) text: String,
}

/// The next status. `own`: the image that this operator offers.
pub(crate) fn next(want: &ValidatedCluster, seen: &Observed, done: &Done, own: &str) -> AuroraClusterStatus {
    let old = &seen.status;
    let wanted = || seen.instances.iter().filter(|instance| instance.ordinal < want.instances);
    let ready = wanted().filter(|instance| instance.ready()).count();
    let voting = seen.storage.iter().filter(|node| node.votes()).count();
    let quorum = voting >= usize::from(write_quorum(want));
    let writer = seen.writer(want);
    let facts = Facts {
        instances: usize::from(want.instances),
        ready,
        storage: usize::from(want.storage_nodes),
        voting,
        quorum,
        writes: match want.mode {
            Mode::SingleMaster => writer.is_some(),
            Mode::MultiMaster => seen.instances.iter().any(InstanceSeen::writes),
        },
    };
    let was_ready = was_ready(old) || restarts_degraded(seen);
    let mut conditions = facts.conditions(was_ready, seen);
    if want.hibernated {
        conditions = hibernation::conditions(&facts, seen);
    }
    conflicts::report(&mut conditions, seen, &done.conflicts);
    let updating = if seen.paused { paused() } else { updating(done.rollout.as_ref(), &refused(want, seen)) };
    conditions.push(updating.finish(old, seen.generation, seen.now));
    conditions.push(volumes::resizing(want, seen, done).finish(old, seen.generation, seen.now));
    let protected = seen.protection.map(protection::protected);
    conditions.extend(protected.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let backtrack = backtrack::condition(want, seen);
    conditions.extend(backtrack.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let begun = bootstrap::begun(want, seen);
    conditions.extend(begun.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let stored = backup::condition(want, seen);
    conditions.extend(stored.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let kept = snapshots::condition(want, seen, done);
    conditions.extend(kept.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let ineffective = parameters::warning(want, seen);
    conditions.extend(ineffective.map(|draft| draft.finish(old, seen.generation, seen.now)));
    let (earliest_restorable_time, latest_restorable_time) = backtrack::times(want, seen);
    // Epochs of the moment to come have been used before.
    let keeps_writer = want.mode == Mode::SingleMaster && seen.kept.backtracks.is_none();
    AuroraClusterStatus {
        observed_generation: seen.generation,
        phase: hibernation::phase(want, seen).unwrap_or_else(|| facts.phase(was_ready)).to_string(),
        updating: done.rollout.as_ref().map(|rollout| format!("{}/{}", rollout.updated, rollout.pods)),
        upgrade_available: want.image.as_ref().filter(|image| *image != own).map(|_| own.to_owned()),
        ready: format!("{ready}/{}", want.instances),
        // While there is none, the last one is remembered: the condition says that it is gone.
        writer: writer
            .map(|(writer, _)| writer.name.clone())
            .or_else(|| old.writer.clone())
            .filter(|_| keeps_writer),
        epoch: writer.map(|(_, epoch)| signed(epoch)).or(old.epoch).filter(|_| keeps_writer),
        endpoints: endpoints(want, &seen.owner.namespace),
        instances: seen.instances.iter().map(|i| instance_summary(i, writer.map(|(w, _)| w))).collect(),
        instance_count: i32::try_from(seen.instances.iter().filter(|i| i.pod.is_some()).count())
            .unwrap_or(i32::MAX),
        selector: selector(want),
        storage: StorageSummary {
            ready: format!("{voting}/{}", want.storage_nodes),
            quorum,
            size: seen.volumes.as_ref().and_then(Volumes::size).or_else(|| old.storage.size.clone()),
            nodes: seen.storage.iter().map(storage_summary).collect(),
        },
        last_failover: last_failover(old, writer, seen.now),
        requested_failover: done.requested_failover.clone(),
        requested_backtrack: done.requested_backtrack.clone(),
        incomplete_backtrack: incomplete(seen, done.requested_backtrack.as_ref()),
        handled_annotations: old.handled_annotations.clone(),
        earliest_restorable_time,
        latest_restorable_time,
        backup: backup::summary(want, seen),
        snapshots: snapshots::all(want, seen),
        snapshot_made: made(seen).map(str::to_owned),
        bootstrap_time: bootstrap::time(want, seen),
        credentials_secret: want.secret_name.clone(),
        conditions,
    }
}

/// The status of a cluster whose specification is not allowed: what was known stays.
pub(crate) fn invalid(cluster: &AuroraCluster, message: &str, now: Timestamp) -> AuroraClusterStatus {
    let old = cluster.status.clone().unwrap_or_default();
    let generation = cluster.metadata.generation.unwrap_or_default();
    let condition = |kind, state, reason| Draft { kind, state, reason, message: message.to_owned() };
    let drafts = [
        condition(ConditionType::Ready, false, Reason::InvalidSpec),
        condition(ConditionType::Degraded, true, Reason::InvalidSpec),
    ];
    let mut conditions: Vec<Condition> =
        drafts.into_iter().map(|draft| draft.finish(&old, generation, now)).collect();
    let kept =
        old.conditions.iter().filter(|o| conditions.iter().all(|c| c.condition_type != o.condition_type));
    let kept: Vec<Condition> = kept.cloned().collect();
    conditions.extend(kept);
    AuroraClusterStatus {
        observed_generation: generation,
        phase: Phase::Invalid.to_string(),
        conditions,
        ..old
    }
}

/// Whether the cluster has been whole before.
fn was_ready(old: &AuroraClusterStatus) -> bool {
    !matches!(old.phase.as_str(), "" | "Creating" | "Invalid" | "Hibernating" | "Hibernated" | "Backtracking")
}

/// Whether a backtrack has just ended without some pod. The cluster may stay incomplete for long, which is not `Creating`.
fn restarts_degraded(seen: &Observed) -> bool {
    let mut pods = seen.instances.iter().filter_map(|instance| instance.pod.as_ref());
    seen.status.phase == Phase::Backtracking.to_string()
        && (!seen.storage.iter().all(StorageSeen::votes) || pods.any(|pod| pod.deleting))
}

/// What the phase and the conditions follow from.
#[derive(Clone, Copy, Debug)]
struct Facts {
    instances: usize,
    ready: usize,
    storage: usize,
    voting: usize,
    quorum: bool,
    writes: bool,
}

impl Facts {
    fn complete(&self) -> bool {
        self.quorum && self.writes && self.ready >= self.instances && self.voting >= self.storage
    }

    fn phase(&self, was_ready: bool) -> Phase {
        if self.complete() {
            Phase::Available
        } else if !was_ready {
            Phase::Creating
        } else if !self.quorum {
            Phase::QuorumLost
        } else if !self.writes {
            Phase::FailingOver
        } else {
            Phase::Degraded
        }
    }

    /// What is missing, in one sentence each.
    fn missing(&self, silent: &[&str]) -> Vec<(Reason, String)> {
        let mut missing = Vec::new();
        if self.voting < self.storage {
            let mut text = format!("{} of {} storage nodes vote", self.voting, self.storage);
            if !silent.is_empty() {
                text = format!("{text} (missing: {})", silent.join(", "));
            }
            missing.push((Reason::StorageUnavailable, text));
        }
        if !self.writes {
            missing.push((Reason::NoWriter, "no instance accepts writes".to_owned()));
        }
        if self.ready < self.instances {
            let text = format!("{} of {} instances are ready", self.ready, self.instances);
            missing.push((Reason::InstancesUnavailable, text));
        }
        missing
    }

    fn conditions(&self, was_ready: bool, seen: &Observed) -> Vec<Condition> {
        let (old, generation, now) = (&seen.status, seen.generation, seen.now);
        let silent = seen.storage.iter().filter(|node| was_ready && !node.votes());
        let missing = self.missing(&silent.map(|node| node.name.as_str()).collect::<Vec<_>>());
        let text = missing.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("; ");
        let whole = "everything is there as specified".to_owned();
        let first_reason = missing.first().map_or(Reason::AsSpecified, |(reason, _)| *reason);
        let starting = match first_reason {
            Reason::StorageUnavailable => Reason::StorageStarting,
            _ => Reason::InstancesStarting,
        };
        let complete = self.complete();
        let reason_if_missing = if was_ready { first_reason } else { starting };
        let drafts = [
            Draft {
                kind: ConditionType::Ready,
                state: complete,
                reason: if complete { Reason::AsSpecified } else { reason_if_missing },
                message: if complete { whole.clone() } else { text.clone() },
            },
            Draft {
                kind: ConditionType::WriterAvailable,
                state: self.writes,
                reason: if self.writes { Reason::WriterServing } else { Reason::NoWriter },
                message: if self.writes {
                    "an instance accepts writes"
                } else {
                    "no instance accepts writes"
                }
                .to_owned(),
            },
            Draft {
                kind: ConditionType::StorageQuorum,
                state: self.quorum,
                reason: if self.quorum { Reason::QuorumReached } else { Reason::QuorumLost },
                message: format!("{} of {} storage nodes vote", self.voting, self.storage),
            },
            Draft {
                kind: ConditionType::Progressing,
                state: !complete,
                reason: if complete { Reason::AsSpecified } else { starting },
                message: if complete { whole.clone() } else { text.clone() },
            },
            Draft {
                kind: ConditionType::Degraded,
                state: was_ready && !complete,
                reason: if was_ready && !complete { first_reason } else { Reason::NothingMissing },
                message: if was_ready && !complete {
                    text
                } else {
                    "nothing that was there is missing".into()
                },
            },
        ];
        drafts.into_iter().map(|draft| draft.finish(old, generation, now)).collect()
    }
}

fn updating(rollout: Option<&Rollout>, refused: &BTreeMap<String, String>) -> Draft {
    let (reason, message) = match rollout {
        None if !refused.is_empty() => {
            let each = refused.iter().map(|(name, why)| format!("{name}: {why}"));
            let each = each.collect::<Vec<_>>().join("; ");
            (Reason::ParametersRefused, format!("parameters that no server takes are left out: {each}"))
        }
        None => (Reason::UpToDate, "all pods are made as specified".to_owned()),
        Some(Rollout { updated, pods, now, stalled }) => {
            let reason = if *stalled { Reason::Stalled } else { Reason::Replacing };
            (reason, format!("{updated} of {pods} pods are made as specified; {now}"))
        }
    };
    Draft { kind: ConditionType::Updating, state: rollout.is_some(), reason, message }
}

fn paused() -> Draft {
    let message = format!(
        "nothing but where the endpoints lead is changed until the annotation {ANNOTATION_PAUSED} is gone"
    );
    Draft { kind: ConditionType::Updating, state: false, reason: Reason::Paused, message }
}

/// A condition without its times.
struct Draft {
    kind: ConditionType,
    state: bool,
    reason: Reason,
    message: String,
}

impl Draft {
    /// The time of the last transition stays while the status does.
    fn finish(self, old: &AuroraClusterStatus, generation: i64, now: Timestamp) -> Condition {
        let condition_type = self.kind.to_string();
        let status = if self.state { "True" } else { "False" };
        let before = old.conditions.iter().find(|c| c.condition_type == condition_type && c.status == status);
        let since = before.map(|before| before.last_transition_time.clone());
        Condition {
            condition_type,
            status: status.to_owned(),
            reason: self.reason.to_string(),
            message: self.message,
            last_transition_time: since.unwrap_or_else(|| whole_seconds(now)),
            observed_generation: generation,
        }
    }
}

fn whole_seconds(now: Timestamp) -> String {
    Timestamp::from_second(now.as_second()).unwrap_or(now).to_string()
}

fn signed(epoch: u64) -> i64 {
    i64::try_from(epoch).unwrap_or(i64::MAX)
}

fn endpoints(want: &ValidatedCluster, namespace: &str) -> EndpointsStatus {
    let address = |service: &str| format!("{}:{MYSQL_PORT}", ClusterName::host(service, namespace));
    let single = want.mode == Mode::SingleMaster;
    let names = (0..want.instances).map(|ordinal| want.name.instance(ordinal));
    EndpointsStatus {
        cluster: single.then(|| address(&want.name.cluster_endpoint())),
        reader: single.then(|| address(&want.name.reader_endpoint())),
        instances: names.map(|name| (name.clone(), address(&name))).collect::<BTreeMap<_, _>>(),
    }
}

fn selector(want: &ValidatedCluster) -> String {
    let labels = want.name.selector(Component::Instance);
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

fn instance_summary(instance: &InstanceSeen, writer: Option<&InstanceSeen>) -> InstanceSummary {
    let says = instance.says();
    let role = match says.map(|status| status.role) {
        // Of two that take themselves for the writer, the newer epoch is right.
        Some(Role::Writer) if writer.is_some_and(|writer| writer.name != instance.name) => "fenced",
        Some(Role::Writer) => "writer",
        Some(Role::Reader) => "reader",
        None => "unknown",
    };
    let state = says.map_or("unreachable", |status| match status.state {
        InstanceState::Starting => "starting",
        InstanceState::Recovering => "recovering",
        InstanceState::Available => "available",
        InstanceState::Isolated => "isolated",
        InstanceState::Stopping => "stopping",
    });
    InstanceSummary {
        name: instance.name.clone(),
        role: role.to_owned(),
        state: state.to_owned(),
        ready: instance.ready(),
        lag_milliseconds_at_most: says.and_then(|status| status.lag_ms).map(coarse_lag),
        zone: instance
            .pod
            .as_ref()
            .and_then(|pod| pod.zone.clone())
            .or_else(|| says.and_then(|status| status.zone.clone())),
    }
}

fn storage_summary(node: &StorageSeen) -> StorageNodeSummary {
    let zone = node.pod.as_ref().and_then(|pod| pod.zone.clone());
    StorageNodeSummary {
        name: node.name.clone(),
        voting: node.votes(),
        zone: zone.or_else(|| node.says().and_then(|status| status.zone.clone())),
    }
}

/// A new epoch is a failover, unless it is the cluster's first writer.
fn last_failover(
    old: &AuroraClusterStatus,
    writer: Option<(&InstanceSeen, u64)>,
    now: Timestamp,
) -> Option<FailoverSummary> {
    let before = || old.last_failover.clone();
    let Some((writer, epoch)) = writer else { return before() };
    let (Some(old_writer), Some(old_epoch)) = (&old.writer, old.epoch) else { return before() };
    if signed(epoch) <= old_epoch {
        return before();
    }
    let takeover = writer.says().and_then(|status| status.takeover.clone());
    let reason = takeover.as_ref().map_or("Unknown", |takeover| match takeover.reason {
        TakeoverReason::FirstStart => "FirstStart",
        TakeoverReason::Resigned => "Resigned",
        TakeoverReason::Disconnected => "Disconnected",
        TakeoverReason::Silent => "Silent",
    });
    Some(FailoverSummary {
        from: Some(old_writer.clone()),
        to: writer.name.clone(),
        reason: reason.to_owned(),
        // A float from outside: `as` saturates, which is what is wanted.
        milliseconds: takeover.map(|takeover| takeover.milliseconds.max(0.0).round() as i64),
        time: whole_seconds(now),
    })
}

/// The Events that the change from one status to the next is worth.
pub(crate) fn notes(old: &AuroraClusterStatus, new: &AuroraClusterStatus) -> Vec<Note> {
    let is = |status: &AuroraClusterStatus, kind: ConditionType| {
        let kind = kind.to_string();
        status.conditions.iter().find(|c| c.condition_type == kind).map(|c| c.status == "True")
    };
    if let Some(note) = hibernation::note(old, new) {
        return note;
    }
    let mut notes = Vec::new();
    let mut tell = |kind, reason, text: String| notes.push(Note { kind, reason, text });
    let changed = |kind| (is(old, kind).unwrap_or(false), is(new, kind).unwrap_or(false));
    if let (true, false) = changed(ConditionType::StorageQuorum) {
        let text = format!("writes wait: {} storage nodes vote", new.storage.ready);
        tell(EventType::Warning, EventReason::StorageQuorumLost, text);
    }
    if let (true, (false, true)) = (was_ready(old), changed(ConditionType::StorageQuorum)) {
        let text = format!("{} storage nodes vote", new.storage.ready);
        tell(EventType::Normal, EventReason::StorageQuorumRestored, text);
    }
    if let (true, false) = changed(ConditionType::WriterAvailable) {
        let who = old.writer.as_deref().unwrap_or("the writer");
        let text = format!("{who} does not accept writes any more");
        tell(EventType::Warning, EventReason::WriterLost, text);
    }
    if let (Some(writer), Some(epoch)) = (&new.writer, new.epoch)
        && old.epoch != new.epoch
    {
        let took =
            new.last_failover.as_ref().filter(|failover| old.last_failover.as_ref() != Some(*failover));
        let text = match took {
            Some(FailoverSummary { from: Some(from), reason, milliseconds: Some(ms), .. }) => {
                format!("{writer} took over from {from} with epoch {epoch} in {ms} ms ({reason})")
            }
            Some(FailoverSummary { from: Some(from), .. }) => {
                format!("{writer} took over from {from} with epoch {epoch}")
            }
            Some(_) | None => format!("{writer} holds the volume with epoch {epoch}"),
        };
        tell(EventType::Normal, EventReason::WriterPromoted, text);
    }
    update_notes(old, new, &mut tell);
    volumes::tell(old, new, &mut tell);
    conflicts::tell(old, new, &mut tell);
    parameters::tell(old, new, &mut tell);
    protection::tell(old, new, &mut tell);
    if let (false, true) = changed(ConditionType::Ready) {
        let text = format!("{} instances are ready, {} storage nodes vote", new.ready, new.storage.ready);
        tell(EventType::Normal, EventReason::BecameReady, text);
    }
    notes
}

fn condition(status: &AuroraClusterStatus, kind: ConditionType) -> Condition {
    let kind = kind.to_string();
    status.conditions.iter().find(|one| one.condition_type == kind).cloned().unwrap_or_default()
}

/// What a rollout is worth: its beginning, its end, and what keeps it.
fn update_notes(
    old: &AuroraClusterStatus,
    new: &AuroraClusterStatus,
    tell: &mut impl FnMut(EventType, EventReason, String),
) {
    let [before, now] = [old, new].map(|status| condition(status, ConditionType::Updating));
    let [stalled, refused] = [Reason::Stalled, Reason::ParametersRefused].map(|reason| reason.to_string());
    if now.reason == refused && before.message != now.message {
        tell(EventType::Warning, EventReason::ParametersRefused, now.message.clone());
    }
    match (before.status == "True", now.status == "True") {
        (false, true) => tell(EventType::Normal, EventReason::UpdateStarted, now.message.clone()),
        (true, false) => tell(EventType::Normal, EventReason::UpdateFinished, now.message.clone()),
        (true, true) | (false, false) => {}
    }
    if now.reason == stalled && before.reason != stalled {
        tell(EventType::Warning, EventReason::UpdateStalled, now.message);
    }
}

/// Writes the status, if it changed, and publishes the Events. An Event that is lost is not worth a pass.
///
/// # Errors
///
/// If the API server refuses the status.
pub(crate) async fn write(
    context: &Context,
    at: &ClusterRef,
    cluster: &AuroraCluster,
    seen: &Observed,
    done: &Done,
    status: &AuroraClusterStatus,
) -> Result<(), kube::Error> {
    debug_assert_eq!(cluster.name_any(), at.name, "the status is written to the cluster that was seen");
    // A refusal comes before the status, because the plugin takes a request that ends without one for a success. The success
    // comes after it, so that a pass with an outdated resource does not report it again.
    let (after, before): (Vec<_>, Vec<_>) =
        done.notes.iter().partition(|note| note.reason == EventReason::Backtracked);
    for note in notes(&seen.status, status).iter().chain(before) {
        publish(context, &cluster.object_ref(&()), note).await;
    }
    // Such a pass must not rewind a backtrack either: disks identify it by the time of its last stage.
    let backtracks = |status: &AuroraClusterStatus| {
        status.requested_backtrack.is_some() || status.incomplete_backtrack.is_some()
    };
    let version = done.version.as_deref().filter(|_| backtracks(&seen.status) || backtracks(status));
    if cluster.status.as_ref() == Some(status) || patch(context, cluster, status, version).await? {
        for note in after {
            publish(context, &cluster.object_ref(&()), note).await;
        }
    }
    Ok(())
}

/// Writes a whole status, only to that `version` of the resource if one is given. False: the resource has changed or is gone.
///
/// # Errors
///
/// If the API server refuses it.
pub(crate) async fn patch(
    context: &Context,
    cluster: &AuroraCluster,
    status: &AuroraClusterStatus,
    version: Option<&str>,
) -> Result<bool, kube::Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &namespace);
    // Only `Step::Record` writes this field.
    let status = AuroraClusterStatus { handled_annotations: BTreeMap::new(), ..status.clone() };
    let mut body = json!({ "apiVersion": API_VERSION, "kind": KIND, "status": status });
    if let Some(version) = version {
        body["metadata"] = json!({ "resourceVersion": version });
    }
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    match clusters.patch_status(&cluster.name_any(), &parameters, &Patch::Apply(body)).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Publishes one Event about a cluster.
pub(crate) async fn publish(context: &Context, cluster: &ObjectReference, note: &Note) {
    let event = Event {
        type_: note.kind,
        reason: note.reason.to_string(),
        note: Some(note.text.chars().take(1024).collect()),
        action: note.reason.to_string(),
        secondary: None,
    };
    // A recorder of its own: a shared one merges Events of one reason and keeps the first one's text, so that
    // a second failover would seem to lead to the first one's writer.
    let recorder = Recorder::new(context.client.clone(), context.reporter.clone());
    if let Err(error) = recorder.publish(&event, cluster).await {
        warn!(%error, reason = %note.reason, "failed to publish an Event");
    }
}

#[cfg(test)]
mod tests;
