//! Carries a plan out, in order. Decides nothing.

use std::net::IpAddr;
use std::time::Duration;

use crds::cluster::AuroraCluster;
use crds::conditions::EventReason;
use crds::names::{ANNOTATION_FAILOVER_TO, LABEL_ROLE};
use crds::node_api::{MomentRequest, ResignRequest, Settings, SnapshotRequest};
use crds::status::{BacktrackStage, RequestedBacktrack, RequestedFailover};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, EvictParams, Patch, PatchParams, PostParams, Preconditions,
};
use kube::runtime::events::EventType;
use serde_json::{Value, json};
use tokio::time::timeout;
use tracing::warn;

use super::build::Object;
use super::observe::{ObserveError, Observed};
use super::ownership::is_owned;
use super::plan::backtrack::refuse;
use super::plan::rollout::Rollout;
use super::plan::{Plan, Step};
use super::status::Note;
use super::storage_copies;
use crate::children::{ChildRef, ClusterRef, Kind, Version};
use crate::context::{Applied, Context, FIELD_MANAGER};
use crate::node_client::{self, NodeError, Trust};
use crate::zones::LABEL_ZONE;

/// Annotation of a pod: when its kubelet was last made to look at it.
const ANNOTATION_REFRESHED: &str = "borealis.dev/refreshed";
/// How long a disruption budget may say no before it is believed.
const BUDGET_PATIENCE: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
#[error("failed to {action} {what}")]
pub(crate) struct ApplyError {
    action: &'static str,
    what: String,
    #[source]
    source: Box<kube::Error>,
}

/// What a plan came to.
#[derive(Debug, Default)]
pub(crate) struct Done {
    pub(crate) applied: Applied,
    /// The resource's version after the changes that this pass has made to it.
    pub(crate) version: Option<String>,
    pub(crate) requested_failover: Option<RequestedFailover>,
    pub(crate) requested_backtrack: Option<RequestedBacktrack>,
    pub(crate) rollout: Option<Rollout>,
    pub(crate) notes: Vec<Note>,
    /// Objects of other owners that have names which the cluster needs.
    pub(crate) conflicts: Vec<ChildRef>,
    /// Instances were told what to go by, and have yet to say that they do.
    pub(crate) told: bool,
    /// The first label, image or replacement that was refused. Nothing else depends on them, so the rest was done all the
    /// same.
    pub(crate) refused: Option<ApplyError>,
    /// Why volumes do not grow, in Kubernetes' words.
    pub(crate) growth_refused: Option<String>,
    /// Why a snapshot is not made or removed, for a person.
    pub(crate) snapshot_refused: Option<String>,
}

impl Done {
    /// The request in this annotation is still pending, so nothing has been done about it.
    fn not_acknowledged(&mut self, annotation: &str) {
        if annotation == ANNOTATION_FAILOVER_TO {
            self.requested_failover = None;
        }
    }

    /// What came of something that was asked for a snapshot's sake. False: it is under way.
    fn hear(&mut self, done: Result<bool, OrderError>) {
        match done {
            Ok(done) => self.told |= !done,
            Err(error) => self.snapshot_refused = Some(error.to_string()),
        }
    }
}

/// Carries the plan out.
///
/// # Errors
///
/// At the first step that the API server refuses; the steps before it stand, and repeating them is harmless.
pub(crate) async fn apply(
    context: &Context,
    at: &ClusterRef,
    plan: Plan,
    seen: &Observed,
) -> Result<Done, ApplyError> {
    let mut done = Done {
        applied: seen.applied.clone(),
        requested_failover: plan.requested_failover,
        requested_backtrack: plan.requested_backtrack,
        rollout: plan.rollout,
        ..Done::default()
    };
    let mut version = seen.version.clone();
    for step in plan.steps {
        match step {
            Step::Label { pod, role } => {
                let refused = label(context, at, &pod, (LABEL_ROLE, role)).await.err();
                done.refused = done.refused.or(refused);
            }
            Step::Locate { pod, zone } => {
                let refused = label(context, at, &pod, (LABEL_ZONE, Some(&zone))).await.err();
                done.refused = done.refused.or(refused);
            }
            Step::Apply(object) => apply_object(context, at, object, &mut done).await?,
            Step::Renew(object) => {
                let refused = apply_object(context, at, object, &mut done).await.err();
                done.refused = done.refused.or(refused);
            }
            Step::Create(object) => create(context, at, &object).await?,
            Step::Delete(child) => {
                delete(context, at, &child, DeleteParams::background()).await?;
                done.applied.remove(&child);
            }
            Step::Take(annotation) => {
                let taken = json!({ "metadata": { "annotations": { annotation: null } } });
                if !change(context, at, &mut version, taken).await? {
                    done.not_acknowledged(annotation);
                    break;
                }
            }
            Step::Record { annotation, values } => {
                let recorded = record(context, at, &mut version, annotation, &values).await;
                if !matches!(recorded, Ok(true)) {
                    done.refused = done.refused.or(recorded.err());
                    done.not_acknowledged(annotation);
                    break;
                }
            }
            Step::Prepare { archive, moment } => prepare(archive, moment, seen, &mut done).await,
            Step::Snapshot { archive, name } => {
                let request = SnapshotRequest { name, remove: false };
                done.hear(snapshot(context, at, archive, &request, seen).await);
            }
            Step::Forget { archive, name, copy } => {
                done.hear(forget(context, at, (archive, name), copy, seen).await);
            }
            Step::Copy(object) => {
                done.hear(create(context, at, &object).await.map(|()| true).map_err(OrderError::Copy))
            }
            Step::Configure { instance, settings } => {
                done.told = true;
                if let Err(error) = configure(context, at, instance, &settings, seen).await {
                    warn!(cluster = at.name, namespace = at.namespace, %instance, %error, "failed to tell an instance its settings");
                }
            }
            Step::Specify(spec) => match change(context, at, &mut version, json!({ "spec": spec })).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(refused) => done.refused = done.refused.or(Some(refused)),
            },
            Step::Replace { pod, uid } => match replace(context, at, &pod, uid).await {
                Ok(true) => {}
                Ok(false) => done.rollout.iter_mut().for_each(|rollout| {
                    rollout.now = format!("the disruption budget does not allow to replace {pod} now");
                }),
                Err(refused) => done.refused = done.refused.or(Some(refused)),
            },
            Step::Resign { writer, epoch, others, to } => {
                let request = ResignRequest { to, epoch: Some(epoch) };
                if let Err(error) = resign(context, at, (writer, &others), &request, seen).await {
                    let text = format!("the writer did not hand over: {error}");
                    let note = Note { kind: EventType::Warning, reason: EventReason::FailoverRefused, text };
                    done.notes.push(note);
                    done.requested_failover = None;
                }
            }
            Step::Refresh { pod } => {
                done.told = true;
                let refreshed = refresh(context, at, &pod, seen).await.err();
                done.refused = done.refused.or(refreshed);
            }
            // What one volume's class refuses, it refuses all.
            Step::Grow { .. } if done.growth_refused.is_some() => {}
            Step::Grow { claim, to } => done.growth_refused = grow(context, at, &claim, &to).await?,
            Step::AnnotateClaim { claim, annotations } => {
                let refused = annotate_claim(context, at, &claim, annotations).await.err();
                done.refused = done.refused.or(refused);
            }
            Step::Release(child) => delete(context, at, &child, DeleteParams::orphan()).await?,
            Step::Tell(note) => done.notes.push(note),
        }
    }
    Ok(Done { version, ..done })
}

fn failed(action: &'static str, what: &str) -> impl FnOnce(kube::Error) -> ApplyError {
    let what = what.to_owned();
    move |source| ApplyError { action, what, source: Box::new(source) }
}

fn ignore_absent(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => other,
    }
}

pub(super) fn api(context: &Context, at: &ClusterRef, kind: Kind) -> Api<DynamicObject> {
    let resource = match kind {
        Kind::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
        Kind::Service => ApiResource::erase::<Service>(&()),
        Kind::EndpointSlice => ApiResource::erase::<EndpointSlice>(&()),
        Kind::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
        Kind::Secret => ApiResource::erase::<Secret>(&()),
        Kind::PersistentVolumeClaim => ApiResource::erase::<PersistentVolumeClaim>(&()),
        Kind::VolumeSnapshot => storage_copies::resource(),
    };
    Api::namespaced_with(context.client.clone(), &at.namespace, &resource)
}

async fn apply_object(
    context: &Context,
    at: &ClusterRef,
    object: Object,
    done: &mut Done,
) -> Result<(), ApplyError> {
    // Forced: without it, somebody's `kubectl edit` would make every later pass fail with a conflict.
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    let objects = api(context, at, object.child.kind);
    let body = Patch::Apply(&object.body);
    let mut applied = objects.patch(&object.child.name, &parameters, &body).await;
    if let (Kind::StatefulSet, Err(kube::Error::Api(status))) = (object.child.kind, &applied)
        && status.code == 422
    {
        // It has the strategy of an older operator, for which Kubernetes has filled in what this one may not have: an apply
        // cannot take away what no apply has set.
        let strategy = json!({ "spec": { "updateStrategy": { "type": "OnDelete", "rollingUpdate": null } } });
        let changed =
            objects.patch(&object.child.name, &PatchParams::default(), &Patch::Merge(strategy)).await;
        applied = match changed {
            Ok(_) => objects.patch(&object.child.name, &parameters, &body).await,
            Err(_) => applied,
        };
    }
    let what = format!("{} {}", object.child.kind.name(), object.child.name);
    let applied = applied.map_err(failed("apply", &what))?;
    let hash = object.hash();
    done.applied.insert(object.child, (hash, Version::of(&applied)));
    Ok(())
}

/// Deletes the object if it belongs to the cluster.
async fn delete(
    context: &Context,
    at: &ClusterRef,
    child: &ChildRef,
    how: DeleteParams,
) -> Result<(), ApplyError> {
    let objects = api(context, at, child.kind);
    let found = objects.get_metadata_opt(&child.name).await.map_err(failed("delete", &child.name))?;
    let Some(found) = found.filter(|found| is_owned(found, &at.name)) else { return Ok(()) };
    let how = how.preconditions(Preconditions { uid: found.metadata.uid, resource_version: None });
    match objects.delete(&child.name, &how).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        deleted => deleted.map(|_| ()).map_err(failed("delete", &child.name)),
    }
}

async fn create(context: &Context, at: &ClusterRef, object: &Object) -> Result<(), ApplyError> {
    let objects = api(context, at, object.child.kind);
    let body: DynamicObject = serde_json::from_value(object.body.clone())
        .map_err(|error| failed("create", &object.child.name)(kube::Error::SerdeError(error)))?;
    let parameters = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
    match objects.create(&parameters, &body).await {
        Ok(_) => Ok(()),
        // Somebody was faster: theirs counts.
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        Err(error) => Err(failed("create", &object.child.name)(error)),
    }
}

async fn label(
    context: &Context,
    at: &ClusterRef,
    pod: &str,
    (label, value): (&str, Option<&str>),
) -> Result<(), ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = json!({ "metadata": { "labels": { label: value } } });
    let patched = pods.patch_metadata(pod, &PatchParams::default(), &Patch::Merge(patch)).await;
    ignore_absent(patched.map(|_| ())).map_err(failed("label the pod", pod))
}

async fn refresh(context: &Context, at: &ClusterRef, pod: &str, seen: &Observed) -> Result<(), ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let patch = json!({ "metadata": { "annotations": { ANNOTATION_REFRESHED: seen.now.to_string() } } });
    let patched = pods.patch_metadata(pod, &PatchParams::default(), &Patch::Merge(patch)).await;
    ignore_absent(patched.map(|_| ())).map_err(failed("refresh the pod", pod))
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
    ignore_absent(patched.map(|_| ())).map_err(failed("annotate the claim", claim))
}

/// Has a claim ask for that size. What comes back is why that is not to be had.
async fn grow(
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
        Err(error) => Err(failed("enlarge the volume of", claim)(error)),
    }
}

/// Has the pod made anew. False: its disruption budget does not allow that now.
async fn replace(context: &Context, at: &ClusterRef, pod: &str, uid: String) -> Result<bool, ApplyError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    // That very pod: whoever was faster has replaced it already.
    let preconditions = Some(Preconditions { uid: Some(uid), resource_version: None });
    let delete_options = Some(DeleteParams { preconditions, ..DeleteParams::default() });
    let evict = EvictParams { delete_options, ..EvictParams::default() };
    match timeout(BUDGET_PATIENCE, pods.evict(pod, &evict)).await {
        Ok(Ok(_)) => Ok(true),
        Ok(Err(kube::Error::Api(status))) if matches!(status.code, 404 | 409) => Ok(true),
        Ok(Err(kube::Error::Api(status))) if status.code == 429 => Ok(false),
        Ok(Err(error)) => Err(failed("replace the pod", pod)(error)),
        // The client asks again and again while the budget says no.
        Err(_) => Ok(false),
    }
}

/// Changes the resource of that version, which becomes another. False: it is not as it was, so somebody may have done the
/// same, or something else.
async fn change(
    context: &Context,
    at: &ClusterRef,
    version: &mut Option<String>,
    to: Value,
) -> Result<bool, ApplyError> {
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let mut patch = to;
    patch["metadata"]["resourceVersion"] = json!(version);
    match clusters.patch_metadata(&at.name, &PatchParams::default(), &Patch::Merge(patch)).await {
        Ok(changed) => {
            *version = changed.metadata.resource_version;
            Ok(true)
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(failed("change the resource", &at.name)(error)),
    }
}

/// Records the handled values of an annotation, like [`change`] only in that version of the resource.
///
/// This is a merge patch, so the field does not belong to the server-side apply of the status: neither a pass with an
/// outdated resource nor an older operator can remove it.
async fn record(
    context: &Context,
    at: &ClusterRef,
    version: &mut Option<String>,
    annotation: &str,
    values: &[String],
) -> Result<bool, ApplyError> {
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let status = json!({ "handledAnnotations": { annotation: values } });
    let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": version }, "status": status }));
    // An older resource definition would drop the field silently, and the request would run again and again.
    match clusters.patch_status(&at.name, &PatchParams::default().validation_strict(), &patch).await {
        Ok(changed) => {
            *version = changed.metadata.resource_version;
            Ok(true)
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(error) => Err(failed("record in the status", annotation)(error)),
    }
}

#[derive(Debug, thiserror::Error)]
enum OrderError {
    #[error("failed to read the Secret {name}: {source}")]
    Secret { name: String, source: Box<kube::Error> },
    #[error("{}", super::chain(.0))]
    Certificates(ObserveError),
    #[error("{0}")]
    Node(node_client::NodeError),
    #[error("{name}: {why}")]
    Snapshot { name: String, why: String },
    #[error("{}", super::chain(.0))]
    Copy(ApplyError),
}

async fn resign(
    context: &Context,
    at: &ClusterRef,
    (writer, others): (IpAddr, &[IpAddr]),
    request: &ResignRequest,
    seen: &Observed,
) -> Result<(), OrderError> {
    let (authorization, trust) = (authorization(context, at, seen).await?, trust(context, at, seen).await?);
    // One that does not hear it may take the seat itself: then the failover went elsewhere, as after a failure.
    let told =
        others.iter().map(|other| node_client::resign(*other, request, &authorization, trust.as_ref()));
    let _ = futures::future::join_all(told).await;
    node_client::resign(writer, request, &authorization, trust.as_ref()).await.map_err(OrderError::Node)
}

/// Has the archive make a moment. Once it is there the cluster may end for it; if it cannot be had the request is dropped.
async fn prepare(archive: IpAddr, moment: u64, seen: &Observed, done: &mut Done) {
    let Some(request) = &mut done.requested_backtrack else { return };
    match node_client::prepare(archive, &MomentRequest { moment }).await {
        Ok(true) => {
            (request.stage, request.since) = (BacktrackStage::Stopping, seen.now.to_string());
        }
        Ok(false) => {}
        Err(NodeError::Refused { body, .. }) => {
            if let Step::Tell(note) = refuse(body) {
                done.notes.push(note);
            }
            done.requested_backtrack = None;
        }
        // It is asked again.
        Err(error) => warn!(%archive, %error, "failed to ask the archive for a moment"),
    }
}

/// Has the archive keep a snapshot no longer.
async fn forget(
    context: &Context,
    at: &ClusterRef,
    (archive, name): (IpAddr, String),
    copy: Option<String>,
    seen: &Observed,
) -> Result<bool, OrderError> {
    if let Some(copy) = copy {
        // First: by the snapshot that is left the next pass knows that it has to go.
        let child = ChildRef { kind: Kind::VolumeSnapshot, name: copy };
        delete(context, at, &child, DeleteParams::background()).await.map_err(OrderError::Copy)?;
    }
    snapshot(context, at, archive, &SnapshotRequest { name, remove: true }, seen).await
}

/// False: it is in the making.
async fn snapshot(
    context: &Context,
    at: &ClusterRef,
    archive: IpAddr,
    request: &SnapshotRequest,
    seen: &Observed,
) -> Result<bool, OrderError> {
    let (authorization, trust) = (authorization(context, at, seen).await?, trust(context, at, seen).await?);
    let kept = node_client::snapshot(archive, request, &authorization, trust.as_ref()).await;
    kept.map_err(|error| match error {
        NodeError::Refused { body, .. } => OrderError::Snapshot { name: request.name.clone(), why: body },
        error => OrderError::Node(error),
    })
}

async fn configure(
    context: &Context,
    at: &ClusterRef,
    instance: IpAddr,
    settings: &Settings,
    seen: &Observed,
) -> Result<(), OrderError> {
    let (authorization, trust) = (authorization(context, at, seen).await?, trust(context, at, seen).await?);
    node_client::configure(instance, settings, &authorization, trust.as_ref()).await.map_err(OrderError::Node)
}

async fn trust(context: &Context, at: &ClusterRef, seen: &Observed) -> Result<Option<Trust>, OrderError> {
    super::peers::trust(context, at, seen).await.map_err(OrderError::Certificates)
}

/// What a node asks for before it takes orders: the administrator's name and password.
async fn authorization(context: &Context, at: &ClusterRef, seen: &Observed) -> Result<String, OrderError> {
    let name = &seen.secret_name;
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
    let secret = secrets.get(name).await;
    let secret =
        secret.map_err(|source| OrderError::Secret { name: name.clone(), source: Box::new(source) })?;
    let value = |key: &str| secret.data.as_ref().and_then(|data| data.get(key)).map(|value| value.0.clone());
    let (user, password) = (value("username").unwrap_or_default(), value("password").unwrap_or_default());
    Ok(crds::node_api::basic_authorization(&user, &password))
}
