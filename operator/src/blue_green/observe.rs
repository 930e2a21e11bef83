//! Reads the objects of a deployment from the API server. The caches are not used, because a decision must not rest
//! on a copy that predates the operator's own last write.

use crds::blue_green::{AuroraBlueGreen, AuroraBlueGreenStatus, DeploymentState, FINALIZER};
use crds::cluster::AuroraCluster;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, PartialObjectMeta};
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};

use super::session::DeploymentSession;
use super::{BlueGreenError, green};
use crate::child_cache::{ChildKind, ClusterRef, cluster_selector, endpoint_slice_selector};
use crate::context::Context;
use crate::controller::apply::dynamic_api;

/// The observed state of a deployment. A cluster that is being deleted counts as missing.
///
/// The `Result` fields hold the message of a failed read, which the status reports if the plan needs that value.
pub(super) struct ObservedDeployment {
    pub(super) deployment: AuroraBlueGreen,
    pub(super) status: AuroraBlueGreenStatus,
    pub(super) blue: Option<AuroraCluster>,
    pub(super) green: Option<AuroraCluster>,
    /// Whether another cluster, or its volumes, have the name that a new deployment would give to green.
    pub(super) is_green_name_taken: Result<bool, String>,
    /// The Secrets with blue's labels, until they have been shared with green.
    pub(super) unshared_secrets: Option<Result<Vec<PartialObjectMeta>, String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReconcileStage {
    /// Green has not been created.
    New,
    /// The writers may have a record of the deployment.
    Active,
    /// The deployment has been finalized, or old blue has been deleted after the switchover.
    Ended,
}

impl ObservedDeployment {
    pub(super) fn stage(&self) -> ReconcileStage {
        if self.is_deleted() {
            if self.has_finalizer() { ReconcileStage::Active } else { ReconcileStage::Ended }
        } else if self.is_completed() && self.blue.is_none() {
            ReconcileStage::Ended
        } else if self.green.is_none() && self.status.green.is_none() {
            ReconcileStage::New
        } else {
            ReconcileStage::Active
        }
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.deployment.metadata.deletion_timestamp.is_some()
    }

    pub(super) fn has_finalizer(&self) -> bool {
        self.deployment.finalizers().iter().any(|name| name == FINALIZER)
    }

    /// Returns whether the stored status is the final one.
    pub(super) fn is_completed(&self) -> bool {
        self.status.phase == DeploymentState::SwitchoverCompleted
    }

    /// Returns green, unless it has been released or another cluster has taken its name.
    pub(super) fn standby(&self) -> Option<&AuroraCluster> {
        self.green.as_ref().filter(|green| green::is_standby_of(green, &self.deployment))
    }
}

/// The objects that a switchover hands from blue to green.
pub(super) struct ObservedHandover {
    /// Blue, even if it is being deleted.
    pub(super) blue: Option<AuroraCluster>,
    pub(super) blue_slices: Vec<PartialObjectMeta>,
    pub(super) blue_services: Vec<PartialObjectMeta>,
    pub(super) blue_secrets: Vec<PartialObjectMeta>,
    pub(super) green_slices: Vec<EndpointSlice>,
}

/// Returns the API for a kind in the deployment's namespace.
pub(super) fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(
    context: &Context,
    deployment: &AuroraBlueGreen,
) -> Api<K> {
    Api::namespaced(context.client.clone(), &deployment.namespace().unwrap_or_default())
}

pub(super) fn blue_ref(deployment: &AuroraBlueGreen) -> ClusterRef {
    ClusterRef { namespace: deployment.namespace().unwrap_or_default(), name: deployment.spec.blue.clone() }
}

/// Reads the deployment, and gives the clusters' credentials to the session. Returns `None` if the resource is gone.
pub(super) async fn observe(
    context: &Context,
    cached: &AuroraBlueGreen,
    session: &mut DeploymentSession,
) -> Result<Option<ObservedDeployment>, kube::Error> {
    let found = api::<AuroraBlueGreen>(context, cached).get_opt(&cached.name_any()).await?;
    let Some(deployment) = found.filter(|found| found.uid() == cached.uid()) else { return Ok(None) };
    let status = deployment.status.clone().unwrap_or_default();
    let clusters = api::<AuroraCluster>(context, cached);
    let is_live = |cluster: &AuroraCluster| cluster.metadata.deletion_timestamp.is_none();
    let blue = clusters.get_opt(&deployment.spec.blue).await?.filter(is_live);
    let green_name = status.green.clone().unwrap_or_else(|| green::name(&deployment, blue.as_ref()));
    let namesake = clusters.get_opt(&green_name).await?;
    let has_namesake = namesake.is_some();
    // The operator may have stopped between the creation of green and the update of the status.
    let is_green = |found: &AuroraCluster| status.green.is_some() || green::is_standby_of(found, &deployment);
    let green = namesake.filter(is_live).filter(is_green);
    let mut observed = ObservedDeployment {
        deployment,
        status,
        blue,
        green,
        is_green_name_taken: Ok(has_namesake),
        unshared_secrets: None,
    };
    let describe = |error: kube::Error| BlueGreenError::from(error).to_string();
    match observed.stage() {
        ReconcileStage::Ended => return Ok(Some(observed)),
        ReconcileStage::New if observed.blue.is_some() && !has_namesake => {
            let claims = list(context, cached, ChildKind::PersistentVolumeClaim, &green_name).await;
            observed.is_green_name_taken = claims.map(|claims| !claims.is_empty()).map_err(describe);
        }
        ReconcileStage::Active if observed.standby().is_some() && !session.has_shared_secrets => {
            let secrets = list(context, cached, ChildKind::Secret, &observed.deployment.spec.blue).await;
            observed.unshared_secrets = Some(secrets.map_err(describe));
        }
        ReconcileStage::New | ReconcileStage::Active => {}
    }
    session.set_clusters(observed.blue.as_ref(), observed.green.as_ref()).await?;
    Ok(Some(observed))
}

/// Reads blue, then its objects, and then green's. In another order, the handover could appear complete although blue
/// has just taken an object back, or a slice has changed its owner between two lists.
pub(super) async fn observe_handover(
    context: &Context,
    deployment: &AuroraBlueGreen,
    green: &AuroraCluster,
) -> Result<ObservedHandover, kube::Error> {
    let blue = api::<AuroraCluster>(context, deployment).get_opt(&deployment.spec.blue).await?;
    let of_blue = |kind| list(context, deployment, kind, &deployment.spec.blue);
    let (blue_slices, blue_services, blue_secrets) = futures::try_join!(
        of_blue(ChildKind::EndpointSlice),
        of_blue(ChildKind::Service),
        of_blue(ChildKind::Secret)
    )?;
    let of_green = select(ChildKind::EndpointSlice, &green.name_any());
    let green_slices = api::<EndpointSlice>(context, deployment).list(&of_green).await?.items;
    Ok(ObservedHandover { blue, blue_slices, blue_services, blue_secrets, green_slices })
}

/// Lists the objects of a kind that have a cluster's labels.
async fn list(
    context: &Context,
    deployment: &AuroraBlueGreen,
    kind: ChildKind,
    cluster: &str,
) -> Result<Vec<PartialObjectMeta>, kube::Error> {
    Ok(dynamic_api(context, &blue_ref(deployment), kind).list_metadata(&select(kind, cluster)).await?.items)
}

fn select(kind: ChildKind, cluster: &str) -> ListParams {
    let labels = match kind {
        // Kubernetes copies a Service's labels to the slices that it manages itself.
        ChildKind::EndpointSlice => format!("{},{}", cluster_selector(cluster), endpoint_slice_selector()),
        _ => cluster_selector(cluster),
    };
    ListParams::default().labels(&labels)
}
