//! Executes the steps of a reconciliation plan in order. All decisions are made in `plan`.

mod address_hints;
mod endpoint_move;
mod eviction;
mod pause;
mod secret_keys;

use std::net::IpAddr;

use crds::cluster::{API_VERSION, AuroraCluster, KIND};
use crds::conditions::EventReason;
use crds::names::{ANNOTATION_FAILOVER_TO, LABEL_ROLE};
use crds::status::{BacktrackStage, RequestedBacktrack, RequestedFailover};
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::events::EventType;
use node_api::client::{ClientError, NodeClient, OperationProgress, TlsVerifyConfig};
use node_api::{SettingsUpdate, SnapshotRequest, StepDownRequest};
use serde_json::{Value, json};
use tracing::warn;

use super::build::{DesiredObject, OwnerCluster};
use super::observe::{ObserveError, ObservedCluster};
use super::ownership::is_owned;
use super::plan::backtrack::rejection_event;
use super::plan::rollout::RolloutProgress;
use super::plan::{ReconcilePlan, ReconcileStep};
use super::status::ClusterEvent;
use super::volume_snapshots;
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObjectVersion};
use crate::context::{AppliedObjects, Context, FIELD_MANAGER};
use crate::zones::LABEL_ZONE;

/// Pod annotation with the time at which the operator last made the kubelet resync the pod.
const ANNOTATION_REFRESHED: &str = "borealis.dev/refreshed";

#[derive(Debug, thiserror::Error)]
#[error("failed to {action} {target}")]
pub(crate) struct ApplyError {
    action: &'static str,
    target: String,
    #[source]
    source: Box<kube::Error>,
}

impl ApplyError {
    /// Describes the error if validation, a quota, an admission policy or RBAC rejected the request.
    fn rejection(&self) -> Option<String> {
        match &*self.source {
            kube::Error::Api(status) if matches!(status.code, 400 | 403 | 422) => {
                Some(format!("{self}: {}", status.message))
            }
            _ => None,
        }
    }
}

/// The result of executing a reconciliation plan.
#[derive(Debug, Default)]
pub(crate) struct ReconcileOutcome {
    pub(crate) applied: AppliedObjects,
    /// The resource version after this reconciliation's changes to the resource.
    pub(crate) version: Option<String>,
    pub(crate) requested_failover: Option<RequestedFailover>,
    pub(crate) requested_backtrack: Option<RequestedBacktrack>,
    pub(crate) rollout: Option<RolloutProgress>,
    pub(crate) events: Vec<ClusterEvent>,
    /// Objects of other owners that have names which the cluster needs.
    pub(crate) conflicts: Vec<ChildRef>,
    /// Whether a request was sent to a node and its effect has not been observed yet.
    pub(crate) awaiting_nodes: bool,
    /// Whether the remaining steps were skipped because a patch of the resource did not succeed.
    pub(crate) stopped_early: bool,
    /// The first error from a step that no other step depends on, such as labeling or evicting a pod. The
    /// remaining steps were still executed, unless there is a `rejection`.
    pub(crate) deferred_error: Option<ApplyError>,
    /// The error message if the API server rejected a required step, so that the remaining steps were skipped.
    pub(crate) rejection: Option<String>,
    /// The API server's message if it rejected a volume expansion.
    pub(crate) expansion_error: Option<String>,
    /// The error message if a snapshot could not be created or deleted.
    pub(crate) snapshot_error: Option<String>,
}

impl ReconcileOutcome {
    /// Returns the step's value if it succeeded. Otherwise keeps the error, unless an earlier step failed too.
    fn defer_error<T>(&mut self, result: Result<T, ApplyError>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.deferred_error.get_or_insert(error);
                None
            }
        }
    }

    /// Skips the rest of the plan because a request annotation could not be marked as handled. If the
    /// annotation requested a failover, that failover has not started and is dropped.
    fn abort_on_unacknowledged_request(&mut self, annotation: &str) {
        self.stopped_early = true;
        if annotation == ANNOTATION_FAILOVER_TO {
            self.requested_failover = None;
        }
    }

    fn record_refused_step_down(&mut self, error: &NodeRequestError) {
        let message = format!("the writer did not step down: {error}");
        self.events.push(ClusterEvent {
            kind: EventType::Warning,
            reason: EventReason::FailoverRefused,
            message,
        });
        self.requested_failover = None;
    }

    fn record_sent_settings(
        &mut self,
        at: &ClusterRef,
        instance: IpAddr,
        sent: Result<(), NodeRequestError>,
    ) {
        self.awaiting_nodes = true;
        if let Err(error) = sent {
            warn!(cluster = at.name, namespace = at.namespace, %instance, %error, "failed to send settings to an instance");
        }
    }

    fn record_eviction(&mut self, pod: &str, evicted: Result<bool, ApplyError>) {
        if let (Some(false), Some(rollout)) = (self.defer_error(evicted), &mut self.rollout) {
            rollout.message = format!("the PodDisruptionBudget does not currently allow evicting {pod}");
        }
    }

    /// Records the result of a snapshot request. `Ok(false)` means that it is still in progress.
    fn record_snapshot_result(&mut self, finished: Result<bool, NodeRequestError>) {
        match finished {
            Ok(finished) => self.awaiting_nodes |= !finished,
            Err(error) => self.snapshot_error = Some(error.to_string()),
        }
    }
}

/// Executes the plan.
///
/// # Errors
///
/// Stops at the first required step that fails. Earlier steps stay in effect and are safe to repeat. If the API
/// server rejected the step, the error is returned in the outcome instead, so that the status reports it.
pub(crate) async fn apply(
    context: &Context,
    at: &ClusterRef,
    plan: ReconcilePlan,
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Result<ReconcileOutcome, ApplyError> {
    let mut outcome = ReconcileOutcome {
        applied: observed.applied.clone(),
        version: observed.version.clone(),
        requested_failover: plan.requested_failover,
        requested_backtrack: plan.requested_backtrack,
        rollout: plan.rollout,
        ..ReconcileOutcome::default()
    };
    for step in plan.steps {
        if let Err(error) = apply_step(context, at, step, desired, observed, &mut outcome).await {
            let Some(rejection) = error.rejection() else { return Err(error) };
            (outcome.rejection, outcome.deferred_error) = (Some(rejection), Some(error));
            // The skipped steps would have advanced these operations.
            outcome.requested_failover.clone_from(&observed.status.requested_failover);
            outcome.requested_backtrack.clone_from(&observed.status.requested_backtrack);
            break;
        }
        if outcome.stopped_early {
            break;
        }
    }
    Ok(outcome)
}

/// Executes one step and records its result in `outcome`.
async fn apply_step(
    context: &Context,
    at: &ClusterRef,
    step: ReconcileStep,
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &mut ReconcileOutcome,
) -> Result<(), ApplyError> {
    match step {
        ReconcileStep::SetRoleLabel { pod, role } => {
            outcome.defer_error(set_pod_label(context, at, &pod, (LABEL_ROLE, role)).await);
        }
        ReconcileStep::ReportEndpointMove(ip) => endpoint_move::report(context, at, ip, desired).await,
        ReconcileStep::SetZoneLabel { pod, zone } => {
            outcome.defer_error(set_pod_label(context, at, &pod, (LABEL_ZONE, Some(&zone))).await);
        }
        ReconcileStep::Apply(object) => apply_object(context, at, object, outcome).await?,
        ReconcileStep::ApplyBestEffort(object) => {
            let applied = apply_object(context, at, object, outcome).await;
            outcome.defer_error(applied);
        }
        ReconcileStep::Create(object) => create_if_absent(context, at, &object).await?,
        ReconcileStep::Delete(child) => {
            delete_if_owned(context, at, &child, DeleteParams::background()).await?;
            outcome.applied.remove(&child);
        }
        ReconcileStep::RemoveAnnotation(name) => remove_annotation(context, at, name, outcome).await?,
        ReconcileStep::RecordHandled { annotation, values } => {
            let recorded =
                record_handled_values(context, at, &mut outcome.version, annotation, &values).await;
            if outcome.defer_error(recorded) != Some(true) {
                outcome.abort_on_unacknowledged_request(annotation);
            }
        }
        ReconcileStep::PrepareRestorePoint { archive, target_time } => {
            prepare_restore_point(archive, target_time, observed, outcome).await;
        }
        ReconcileStep::CreateSnapshot { archive, name } => {
            let request = SnapshotRequest { name, remove: false };
            let finished = send_snapshot_request(context, at, archive, &request, desired).await;
            outcome.record_snapshot_result(finished);
        }
        ReconcileStep::DeleteSnapshot { archive, name, volume_snapshot } => {
            let finished = delete_snapshot(context, at, (archive, name), volume_snapshot, desired).await;
            outcome.record_snapshot_result(finished);
        }
        ReconcileStep::CreateVolumeSnapshot(object) => {
            let created = create_if_absent(context, at, &object).await;
            outcome.record_snapshot_result(created.map(|()| true).map_err(NodeRequestError::VolumeSnapshot));
        }
        ReconcileStep::SendSettings { instance, settings } => {
            let sent = send_settings(context, at, instance, &settings, desired).await;
            outcome.record_sent_settings(at, instance, sent);
        }
        ReconcileStep::SendAddressHints(delivery) => {
            outcome.awaiting_nodes |=
                address_hints::send(context, at, &delivery, desired).await.unwrap_or(true);
        }
        ReconcileStep::PreparePause { instances, request } => {
            pause::send(context, at, &instances, &request, desired).await;
        }
        ReconcileStep::RouteActivator(routes) => context.activator.set_routes(at, routes),
        ReconcileStep::CloseActivator => context.activator.close(at),
        ReconcileStep::PatchSpec(spec) => patch_spec(context, at, spec, None, outcome).await,
        ReconcileStep::OverrideSpec(spec) => {
            patch_spec(context, at, spec, Some(FIELD_MANAGER), outcome).await
        }
        ReconcileStep::SetManagedFields(entries) => set_managed_fields(context, at, &entries, outcome).await,
        ReconcileStep::EvictPod { pod, uid } => {
            outcome.record_eviction(&pod, eviction::evict(context, at, &pod, &uid, None).await);
        }
        ReconcileStep::ForceEvictPod { pod, uid } => {
            outcome.defer_error(eviction::evict(context, at, &pod, &uid, Some(0)).await);
        }
        ReconcileStep::StepDown { writer, epoch, others, to } => {
            let request = StepDownRequest { to, epoch: Some(epoch) };
            if let Err(error) = request_step_down(context, at, (writer, &others), &request, desired).await {
                outcome.record_refused_step_down(&error);
            }
        }
        ReconcileStep::RefreshPod { pod } => {
            outcome.awaiting_nodes = true;
            outcome.defer_error(trigger_pod_resync(context, at, &pod, observed).await);
        }
        // All PVCs share one StorageClass, so if one expansion is rejected, all will be.
        ReconcileStep::ExpandClaim { .. } if outcome.expansion_error.is_some() => {}
        ReconcileStep::ExpandClaim { claim, to } => {
            outcome.expansion_error = expand_claim(context, at, &claim, &to).await?;
        }
        ReconcileStep::AnnotateClaim { claim, annotations } => {
            outcome.defer_error(annotate_claim(context, at, &claim, annotations).await);
        }
        ReconcileStep::SetClaimOwner { claim, is_owned } => {
            outcome.defer_error(set_claim_owner(context, &observed.owner, &claim, is_owned).await);
        }
        ReconcileStep::UpdateSecretKeys { secret, addresses } => {
            let updated = secret_keys::update(context, at, secret, &addresses, outcome).await;
            outcome.defer_error(updated);
        }
        ReconcileStep::DeleteOrphaning(child) => {
            delete_if_owned(context, at, &child, DeleteParams::orphan()).await?
        }
        ReconcileStep::EmitEvent(event) => outcome.events.push(event),
    }
    Ok(())
}

fn apply_error(action: &'static str, target: &str) -> impl FnOnce(kube::Error) -> ApplyError {
    let target = target.to_owned();
    move |source| ApplyError { action, target, source: Box::new(source) }
}

pub(crate) fn ignore_not_found(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => other,
    }
}

pub(crate) fn dynamic_api(context: &Context, at: &ClusterRef, kind: ChildKind) -> Api<DynamicObject> {
    let resource = match kind {
        ChildKind::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
        ChildKind::Service => ApiResource::erase::<Service>(&()),
        ChildKind::EndpointSlice => ApiResource::erase::<EndpointSlice>(&()),
        ChildKind::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
        ChildKind::Secret => ApiResource::erase::<Secret>(&()),
        ChildKind::PersistentVolumeClaim => ApiResource::erase::<PersistentVolumeClaim>(&()),
        ChildKind::VolumeSnapshot => volume_snapshots::api_resource(),
    };
    Api::namespaced_with(context.client.clone(), &at.namespace, &resource)
}

async fn apply_object(
    context: &Context,
    at: &ClusterRef,
    object: DesiredObject,
    outcome: &mut ReconcileOutcome,
) -> Result<(), ApplyError> {
    // Force the server-side apply; otherwise one `kubectl edit` would make every later reconciliation fail
    // with a field conflict.
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    let objects = dynamic_api(context, at, object.child.kind);
    let body = Patch::Apply(&object.body);
    let mut applied = objects.patch(&object.child.name, &parameters, &body).await;
    if let (ChildKind::StatefulSet, Err(kube::Error::Api(status))) = (object.child.kind, &applied)
        && status.code == 422
        && object.body["spec"]["updateStrategy"]["type"] == "OnDelete"
    {
        // The StatefulSet has an older operator's update strategy. Kubernetes defaulted its `rollingUpdate`
        // field, which is invalid with `OnDelete`, and server-side apply cannot remove a field that it does
        // not own.
        let strategy = json!({ "spec": { "updateStrategy": { "type": "OnDelete", "rollingUpdate": null } } });
        let changed =
            objects.patch(&object.child.name, &PatchParams::default(), &Patch::Merge(strategy)).await;
        applied = match changed {
            Ok(_) => objects.patch(&object.child.name, &parameters, &body).await,
            Err(_) => applied,
        };
    }
    let target = format!("{} {}", object.child.kind.name(), object.child.name);
    let applied = applied.map_err(apply_error("apply", &target))?;
    let hash = object.hash();
    outcome.applied.insert(object.child, (hash, ObjectVersion::from_object(&applied)));
    Ok(())
}

/// Deletes the object if it belongs to the cluster.
async fn delete_if_owned(
    context: &Context,
    at: &ClusterRef,
    child: &ChildRef,
    params: DeleteParams,
) -> Result<(), ApplyError> {
    let objects = dynamic_api(context, at, child.kind);
    let found = objects.get_metadata_opt(&child.name).await.map_err(apply_error("delete", &child.name))?;
    let Some(found) = found.filter(|found| is_owned(found, &at.name)) else { return Ok(()) };
    let params = params.preconditions(Preconditions { uid: found.metadata.uid, resource_version: None });
    match objects.delete(&child.name, &params).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        deleted => deleted.map(|_| ()).map_err(apply_error("delete", &child.name)),
    }
}

async fn create_if_absent(
    context: &Context,
    at: &ClusterRef,
    object: &DesiredObject,
) -> Result<(), ApplyError> {
    let objects = dynamic_api(context, at, object.child.kind);
    let body: DynamicObject = serde_json::from_value(object.body.clone())
        .map_err(|error| apply_error("create", &object.child.name)(kube::Error::SerdeError(error)))?;
    let parameters = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
    match objects.create(&parameters, &body).await {
        Ok(_) => Ok(()),
        // The object already exists; keep it as it is.
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        Err(error) => Err(apply_error("create", &object.child.name)(error)),
    }
}

async fn set_pod_label(
    context: &Context,
    at: &ClusterRef,
    pod: &str,
    (label, value): (&str, Option<&str>),
) -> Result<(), ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = json!({ "metadata": { "labels": { label: value } } });
    let patched = pods.patch_metadata(pod, &PatchParams::default(), &Patch::Merge(patch)).await;
    ignore_not_found(patched.map(|_| ())).map_err(apply_error("label pod", pod))
}

async fn trigger_pod_resync(
    context: &Context,
    at: &ClusterRef,
    pod: &str,
    observed: &ObservedCluster,
) -> Result<(), ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = json!({ "metadata": { "annotations": { ANNOTATION_REFRESHED: observed.now.to_string() } } });
    let patched = pods.patch_metadata(pod, &PatchParams::default(), &Patch::Merge(patch)).await;
    ignore_not_found(patched.map(|_| ())).map_err(apply_error("refresh pod", pod))
}

async fn annotate_claim(
    context: &Context,
    at: &ClusterRef,
    claim: &str,
    annotations: Value,
) -> Result<(), ApplyError> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let patched = claims.patch_metadata(claim, &PatchParams::default(), &patch).await;
    ignore_not_found(patched.map(|_| ())).map_err(apply_error("annotate PersistentVolumeClaim", claim))
}

/// Adds or removes the cluster's owner reference. A strategic merge leaves other owners unchanged.
async fn set_claim_owner(
    context: &Context,
    owner: &OwnerCluster,
    claim: &str,
    is_owned: bool,
) -> Result<(), ApplyError> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &owner.namespace);
    let reference = match is_owned {
        true => json!({ "apiVersion": API_VERSION, "kind": KIND, "name": owner.name, "uid": owner.uid }),
        false => json!({ "$patch": "delete", "uid": owner.uid }),
    };
    let patch = Patch::Strategic(json!({ "metadata": { "ownerReferences": [reference] } }));
    let patched = claims.patch_metadata(claim, &PatchParams::default(), &patch).await;
    ignore_not_found(patched.map(|_| ()))
        .map_err(apply_error("set the owner of PersistentVolumeClaim", claim))
}

/// Sets a PVC's storage request to `to`. Returns the API server's message if it rejects the expansion.
async fn expand_claim(
    context: &Context,
    at: &ClusterRef,
    claim: &str,
    to: &str,
) -> Result<Option<String>, ApplyError> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = json!({ "spec": { "resources": { "requests": { "storage": to } } } });
    match claims.patch(claim, &PatchParams::default(), &Patch::Merge(patch)).await {
        Ok(_) => Ok(None),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 422) => Ok(Some(status.message.clone())),
        Err(error) => Err(apply_error("expand PersistentVolumeClaim", claim)(error)),
    }
}

async fn patch_spec(
    context: &Context,
    at: &ClusterRef,
    spec: Value,
    manager: Option<&str>,
    outcome: &mut ReconcileOutcome,
) {
    let patched = patch_cluster(context, at, &mut outcome.version, json!({ "spec": spec }), manager).await;
    outcome.stopped_early = outcome.defer_error(patched) == Some(false);
}

/// After a concurrent change of the resource, the reconciliation that follows tries again.
async fn set_managed_fields(
    context: &Context,
    at: &ClusterRef,
    entries: &[ManagedFieldsEntry],
    outcome: &mut ReconcileOutcome,
) {
    let patch = json!({ "metadata": { "managedFields": entries } });
    let patched = patch_cluster(context, at, &mut outcome.version, patch, None).await;
    outcome.defer_error(patched);
}

/// Patches the resource if it still has `version`, and updates `version`. Returns false if the resource was
/// modified or deleted concurrently.
async fn patch_cluster(
    context: &Context,
    at: &ClusterRef,
    version: &mut Option<String>,
    to: Value,
    manager: Option<&str>,
) -> Result<bool, ApplyError> {
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let mut patch = to;
    patch["metadata"]["resourceVersion"] = json!(version);
    let parameters = PatchParams { field_manager: manager.map(str::to_owned), ..PatchParams::default() };
    match clusters.patch_metadata(&at.name, &parameters, &Patch::Merge(patch)).await {
        Ok(changed) => {
            *version = changed.metadata.resource_version;
            Ok(true)
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(apply_error("patch AuroraCluster", &at.name)(error)),
    }
}

async fn remove_annotation(
    context: &Context,
    at: &ClusterRef,
    annotation: &str,
    outcome: &mut ReconcileOutcome,
) -> Result<(), ApplyError> {
    let removal = json!({ "metadata": { "annotations": { annotation: null } } });
    if !patch_cluster(context, at, &mut outcome.version, removal, None).await? {
        outcome.abort_on_unacknowledged_request(annotation);
    }
    Ok(())
}

/// Records an annotation's handled values in the status. Like [`patch_cluster`], it requires the resource to
/// have `version`.
///
/// This update is a merge patch, so the field does not belong to the server-side apply of the status: neither
/// a reconciliation of a stale resource nor an older operator can remove it.
async fn record_handled_values(
    context: &Context,
    at: &ClusterRef,
    version: &mut Option<String>,
    annotation: &str,
    values: &[String],
) -> Result<bool, ApplyError> {
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let status = json!({ "handledAnnotations": { annotation: values } });
    let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": version }, "status": status }));
    // Use strict field validation: an older CRD would silently drop `status.handledAnnotations`, and the
    // annotation's request would be repeated forever.
    match clusters.patch_status(&at.name, &PatchParams::default().validation_strict(), &patch).await {
        Ok(changed) => {
            *version = changed.metadata.resource_version;
            Ok(true)
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(apply_error("record the handled annotation", annotation)(error)),
    }
}

#[derive(Debug, thiserror::Error)]
enum NodeRequestError {
    #[error("failed to read Secret {name}: {source}")]
    Secret { name: String, source: Box<kube::Error> },
    #[error("{}", super::format_error_chain(.0))]
    Certificates(ObserveError),
    #[error("{0}")]
    Node(ClientError),
    #[error("{name}: {message}")]
    Snapshot { name: String, message: String },
    #[error("{}", super::format_error_chain(.0))]
    VolumeSnapshot(ApplyError),
}

async fn request_step_down(
    context: &Context,
    at: &ClusterRef,
    (writer, others): (IpAddr, &[IpAddr]),
    request: &StepDownRequest,
    desired: &ValidatedCluster,
) -> Result<(), NodeRequestError> {
    let (authorization, trust) =
        (admin_authorization(context, at, desired).await?, load_trust(context, at, desired).await?);
    let step_down = |address| {
        let (client, authorization) = (NodeClient::for_pod(address).with_tls(trust.clone()), &authorization);
        async move { client.step_down(request, authorization).await }
    };
    // Failures to notify the replicas are ignored. A replica that misses the notification may promote itself,
    // as in an unplanned failover.
    let _ = futures::future::join_all(others.iter().map(|other| step_down(*other))).await;
    step_down(writer).await.map_err(NodeRequestError::Node)
}

/// Asks the archive to build the restore point for a backtrack. Advances the backtrack to `Stopping` once the
/// restore point is ready, and abandons the backtrack if the archive rejects the request.
async fn prepare_restore_point(
    archive: IpAddr,
    target_time: u64,
    observed: &ObservedCluster,
    outcome: &mut ReconcileOutcome,
) {
    let Some(request) = &mut outcome.requested_backtrack else { return };
    match NodeClient::for_pod(archive).prepare_restore_point(target_time).await {
        Ok(OperationProgress::Complete) => {
            (request.stage, request.since) = (BacktrackStage::Stopping, observed.now.to_string());
        }
        Ok(OperationProgress::Pending) => {}
        Err(ClientError::Rejected { body, .. }) => {
            if let ReconcileStep::EmitEvent(event) = rejection_event(body) {
                outcome.events.push(event);
            }
            outcome.requested_backtrack = None;
        }
        // The next reconciliation sends the request to the archive again.
        Err(error) => {
            warn!(%archive, %error, "failed to ask the backup archive to prepare the data for a restore")
        }
    }
}

/// Deletes a snapshot from the archive, together with its VolumeSnapshot if it has one.
async fn delete_snapshot(
    context: &Context,
    at: &ClusterRef,
    (archive, name): (IpAddr, String),
    volume_snapshot: Option<String>,
    desired: &ValidatedCluster,
) -> Result<bool, NodeRequestError> {
    if let Some(volume_snapshot) = volume_snapshot {
        // Delete the VolumeSnapshot before the archive's snapshot. If this fails, the archive still lists the
        // snapshot, so the next reconciliation retries.
        let child = ChildRef { kind: ChildKind::VolumeSnapshot, name: volume_snapshot };
        delete_if_owned(context, at, &child, DeleteParams::background())
            .await
            .map_err(NodeRequestError::VolumeSnapshot)?;
    }
    send_snapshot_request(context, at, archive, &SnapshotRequest { name, remove: true }, desired).await
}

/// Sends a snapshot request to the archive. Returns false while it is in progress.
async fn send_snapshot_request(
    context: &Context,
    at: &ClusterRef,
    archive: IpAddr,
    request: &SnapshotRequest,
    desired: &ValidatedCluster,
) -> Result<bool, NodeRequestError> {
    let (authorization, trust) =
        (admin_authorization(context, at, desired).await?, load_trust(context, at, desired).await?);
    let result = NodeClient::for_pod(archive).with_tls(trust).manage_snapshot(request, &authorization).await;
    result.map(|progress| progress == OperationProgress::Complete).map_err(|error| match error {
        ClientError::Rejected { body, .. } => {
            NodeRequestError::Snapshot { name: request.name.clone(), message: body }
        }
        error => NodeRequestError::Node(error),
    })
}

async fn send_settings(
    context: &Context,
    at: &ClusterRef,
    instance: IpAddr,
    settings: &SettingsUpdate,
    desired: &ValidatedCluster,
) -> Result<(), NodeRequestError> {
    let (authorization, trust) =
        (admin_authorization(context, at, desired).await?, load_trust(context, at, desired).await?);
    NodeClient::for_pod(instance)
        .with_tls(trust)
        .apply_settings(settings, &authorization)
        .await
        .map(drop)
        .map_err(NodeRequestError::Node)
}

async fn load_trust(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
) -> Result<Option<TlsVerifyConfig>, NodeRequestError> {
    super::node_tls::load_tls_trust(context, at, desired).await.map_err(NodeRequestError::Certificates)
}

/// Returns the `Authorization` header, with the administrator's credentials, that nodes require for commands.
async fn admin_authorization(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
) -> Result<String, NodeRequestError> {
    let name = &desired.secret_name;
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
    let secret = secrets.get(name).await;
    let secret =
        secret.map_err(|source| NodeRequestError::Secret { name: name.clone(), source: Box::new(source) })?;
    let value = |key: &str| secret.data.as_ref().and_then(|data| data.get(key)).map(|value| value.0.clone());
    let (user, password) = (value("username").unwrap_or_default(), value("password").unwrap_or_default());
    Ok(node_api::basic_authorization(&user, &password))
}
