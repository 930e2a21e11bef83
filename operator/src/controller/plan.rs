//! Computes the reconciliation plan from the desired and observed state. It uses no client and no clock, so
//! equal inputs give equal plans.
//!
//! The cluster endpoint is not planned here: every operator replica updates it (`crate::endpoint_publisher`).
//!
//! Invariants:
//! - No other EndpointSlice is written between the loss of a writer and the switch of the cluster endpoint,
//!   because kube-proxy would then delay the switch by a second.
//! - A failover request is acknowledged before it is acted on, so that it never runs twice.

pub(crate) mod address_hints;
mod archive;
pub(crate) mod auto_pause;
pub(crate) mod backtrack;
pub(crate) mod bootstrap;
pub(crate) mod endpoints;
mod failover;
pub(crate) mod image;
pub(crate) mod inherited_endpoints;
mod node_ports;
pub(crate) mod node_tls;
pub(crate) mod operations;
mod requests;
pub(crate) mod rollout;
pub(crate) mod secret;
pub(crate) mod settings;
pub(crate) mod setup;
pub(crate) mod snapshots;
mod volumes;

use std::net::IpAddr;

use crds::conditions::EventReason;
use crds::status::{RequestedBacktrack, RequestedFailover};
use crds::validate::ValidatedCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::runtime::events::EventType;
use node_api::{PauseRequest, SettingsUpdate};
use serde_json::Value;

use super::build::connection_keys::SecretKeys;
use super::build::{self, DesiredObject};
use super::observe::ObservedCluster;
use super::resolve::DesiredCluster;
use super::status::ClusterEvent;
use crate::activator::ActivatorRoutes;
use crate::child_cache::{ChildKind, ChildRef};
use crate::context::OperatorSettings;
use rollout::RolloutProgress;

/// One step of a reconciliation plan.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ReconcileStep {
    /// Sets or removes a pod's role label.
    SetRoleLabel { pod: String, role: Option<&'static str> },
    /// Tells a former writer that the cluster endpoint has just left it.
    ReportEndpointMove(IpAddr),
    /// Sets a pod's zone label.
    SetZoneLabel { pod: String, zone: String },
    /// Applies the object with server-side apply.
    Apply(DesiredObject),
    /// Applies an object whose current version still works, so a failure does not stop the plan.
    ApplyBestEffort(DesiredObject),
    /// Creates the object unless one with its name exists.
    Create(DesiredObject),
    /// Deletes an object that is no longer desired.
    Delete(ChildRef),
    /// Removes a request annotation that has been handled. Later steps are skipped if the resource has
    /// changed since it was observed.
    RemoveAnnotation(&'static str),
    /// Records in the status which values of an annotation have been handled. Later steps are skipped if the resource has
    /// changed since it was observed.
    RecordHandled { annotation: &'static str, values: Vec<String> },
    /// Asks the archive to build a restore point.
    PrepareRestorePoint { archive: IpAddr, target_time: u64 },
    /// Asks the archive to create a named snapshot.
    CreateSnapshot { archive: IpAddr, name: String },
    /// Deletes a snapshot's VolumeSnapshot, if it has one, and then the snapshot.
    DeleteSnapshot { archive: IpAddr, name: String, volume_snapshot: Option<String> },
    /// Creates a VolumeSnapshot of the archive's volume.
    CreateVolumeSnapshot(DesiredObject),
    /// Tells the replicas which instance should become the writer, then asks the writer of this epoch to step
    /// down.
    StepDown { writer: IpAddr, epoch: u64, others: Vec<IpAddr>, to: Option<String> },
    /// Sends new settings to a running instance.
    SendSettings { instance: IpAddr, settings: SettingsUpdate },
    /// Asks idle instances to refuse new clients before a pause, or to accept them again.
    PreparePause { instances: Vec<IpAddr>, request: PauseRequest },
    /// Sets the instances to which the activator relays the cluster's connections.
    RouteActivator(ActivatorRoutes),
    /// Closes the activator's listeners for the cluster.
    CloseActivator,
    /// Tells nodes the IP addresses of the storage pods.
    SendAddressHints(address_hints::HintDelivery),
    /// Merges these defaults into the spec. Later steps are skipped if the resource has changed since it was
    /// observed.
    PatchSpec(Value),
    /// Like `PatchSpec`, for values that replace a user's. The operator keeps owning these fields.
    OverrideSpec(Value),
    /// Replaces the resource's `managedFields`, unless the resource has changed since it was observed.
    SetManagedFields(Vec<ManagedFieldsEntry>),
    /// Evicts the pod with this UID so that it is recreated, unless its PodDisruptionBudget forbids that.
    EvictPod { pod: String, uid: String },
    /// Like `EvictPod`, but does not wait for the kubelet to stop the pod.
    ForceEvictPod { pod: String, uid: String },
    /// Updates an annotation on the pod so that the kubelet resyncs its mounted Secrets.
    RefreshPod { pod: String },
    /// Sets the storage request of a PVC to a size above its volume's capacity.
    ExpandClaim { claim: String, to: String },
    /// Sets annotations on a PVC. A null value removes an annotation.
    AnnotateClaim { claim: String, annotations: Value },
    /// Adds or removes the owner reference through which a PVC is deleted with the cluster.
    SetClaimOwner { claim: String, is_owned: bool },
    /// Brings the addresses and URIs in a generated Secret up to date.
    UpdateSecretKeys { secret: ChildRef, addresses: SecretKeys },
    /// Deletes the object but orphans its dependents. The next reconciliation recreates the object, which
    /// then adopts the orphans.
    DeleteOrphaning(ChildRef),
    /// Emits a Kubernetes event.
    EmitEvent(ClusterEvent),
}

/// The ordered steps of one reconciliation, and the next state of the operations in progress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ReconcilePlan {
    pub(crate) steps: Vec<ReconcileStep>,
    pub(crate) requested_failover: Option<RequestedFailover>,
    /// The next state of the requested backtrack.
    pub(crate) requested_backtrack: Option<RequestedBacktrack>,
    /// The progress of the rolling update, if one is in progress.
    pub(crate) rollout: Option<RolloutProgress>,
}

/// Computes the plan for a reconciliation. A paused cluster, a resumed backtrack and a bootstrap that cannot
/// create pods yet each get a reduced plan.
pub(super) fn choose_plan(
    desired: &DesiredCluster,
    observed: &ObservedCluster,
    operator: &OperatorSettings,
) -> ReconcilePlan {
    let spec = &desired.spec;
    if observed.paused {
        return plan_endpoints_only(spec, observed);
    }
    let reduced = backtrack::resume_backtrack(spec, observed)
        .or_else(|| desired.bootstrap.replacement_plan(spec, observed));
    let mut chosen = reduced.unwrap_or_else(|| {
        let mut startup_spec = spec.clone();
        startup_spec.parameters = settings::accepted_parameters(spec, observed);
        plan(
            spec,
            observed,
            build::desired_objects(&startup_spec, &observed.owner, operator, &desired.pinned),
        )
    });
    chosen.steps.extend(address_hints::step(observed));
    chosen
}

/// Computes the complete plan for a cluster.
pub(crate) fn plan(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    objects: Vec<DesiredObject>,
) -> ReconcilePlan {
    let mut steps = endpoints::steps(desired, observed);
    // This step precedes the other patches of the resource, which change its `managedFields`.
    steps.extend(super::field_managers::step(observed));
    steps.extend(super::lost_nodes::steps(desired, observed));
    steps.extend(image::steps(desired, observed));
    steps.extend(node_tls::steps(desired, observed));
    if let Some(credentials) = &observed.new_credentials {
        steps.push(ReconcileStep::Create(build::credentials_secret(desired, &observed.owner, credentials)));
        steps.push(ReconcileStep::EmitEvent(ClusterEvent {
            kind: EventType::Normal,
            reason: EventReason::CredentialsCreated,
            message: format!("created Secret {} with a random administrator password", desired.secret_name),
        }));
    }
    if let Some((certificates, existing)) = &observed.new_peer_certificates {
        let secrets = build::node_tls::secrets(desired, &observed.owner, certificates);
        let existing = [existing.authorities, existing.certificates];
        steps.extend(secrets.into_iter().zip(existing).map(|(secret, existing)| match existing {
            true => ReconcileStep::ApplyBestEffort(secret),
            false => ReconcileStep::Create(secret),
        }));
    }
    // Annotate the PVCs first, so that they record a backtrack before any disk's data is replaced.
    steps.extend(super::volume_claims::steps(desired, observed));
    steps.extend(node_ports::release_steps(desired, observed, &objects));
    let orphans = find_obsolete_children(observed, &objects, desired);
    steps
        .extend(objects.into_iter().filter(|object| needs_apply(observed, object)).map(ReconcileStep::Apply));
    steps.extend(inherited_endpoints::steps(desired, observed));
    steps.extend(orphans.into_iter().map(ReconcileStep::Delete));
    steps.extend(volumes::steps(desired, observed));
    steps.extend(
        observed
            .missing_zone_labels
            .iter()
            .cloned()
            .map(|(pod, zone)| ReconcileStep::SetZoneLabel { pod, zone }),
    );
    steps.extend(secret::steps(observed));
    steps.extend(secret::key_steps(desired, observed));
    steps.extend(settings::downgrade_warning(desired, observed));
    steps.extend(settings::steps(desired, observed));
    let (backtrack_steps, requested_backtrack) = backtrack::steps(desired, observed);
    steps.extend(backtrack_steps);
    let (failover, requested_failover) = failover::steps(desired, observed);
    steps.extend(failover);
    let (replacements, requested_failover, rollout) = rollout::steps(desired, observed, requested_failover);
    steps.extend(replacements);
    steps.extend(operations::record_snapshots_on_claim(desired, observed));
    steps.extend(archive::steps(desired, observed));
    steps.extend(snapshots::steps(desired, observed));
    steps.extend(requests::steps(observed));
    steps.extend(auto_pause::acknowledge_resume(desired, observed));
    ReconcilePlan { steps, requested_failover, requested_backtrack, rollout }
}

/// Computes a plan that updates only the endpoints and the pods' role labels.
pub(crate) fn plan_endpoints_only(desired: &ValidatedCluster, observed: &ObservedCluster) -> ReconcilePlan {
    let requested_failover = observed.status.requested_failover.clone();
    let requested_backtrack = observed.status.requested_backtrack.clone();
    ReconcilePlan {
        steps: endpoints::steps(desired, observed),
        requested_failover,
        requested_backtrack,
        rollout: None,
    }
}

/// Returns whether an object must be applied: it is missing, it was modified externally, or its desired state
/// has changed.
fn needs_apply(observed: &ObservedCluster, object: &DesiredObject) -> bool {
    let existing = observed.children.get(&object.child);
    if existing.is_some_and(|child| child.deleting) {
        // The object is being deleted, and will be recreated once the deletion has finished.
        return false;
    }
    let existing = existing.map(|child| &child.version);
    match observed.applied.get(&object.child) {
        Some((hash, version)) => *hash != object.hash() || existing != Some(version),
        None => true,
    }
}

/// Returns the owned objects that are no longer desired, such as the endpoints of instances removed by
/// scaling down.
fn find_obsolete_children(
    observed: &ObservedCluster,
    objects: &[DesiredObject],
    desired: &ValidatedCluster,
) -> Vec<ChildRef> {
    // Delete a hibernated cluster's EndpointSlices, because its pod addresses may be reassigned to other
    // pods.
    let slices = if observed.is_hibernated(desired) {
        vec![]
    } else if auto_pause::keeps_slices(desired, observed) {
        auto_pause::endpoint_services(desired)
    } else {
        endpoints::managed_slice_names(desired)
    };
    let is_desired = |child: &ChildRef| match child.kind {
        ChildKind::Secret | ChildKind::PersistentVolumeClaim | ChildKind::VolumeSnapshot => true,
        ChildKind::EndpointSlice => slices.contains(&child.name),
        ChildKind::StatefulSet | ChildKind::Service | ChildKind::PodDisruptionBudget => {
            objects.iter().any(|object| object.child == *child)
        }
    };
    let is_obsolete = |child: &&ChildRef| {
        observed.owns(child)
            && inherited_endpoints::counterpart(observed, child).is_some_and(|own| !is_desired(&own))
    };
    observed.children.keys().filter(is_obsolete).cloned().collect()
}

#[cfg(test)]
pub(crate) mod tests;
