//! Observes the sizes of the storage nodes' PVCs and of the StatefulSet's volume claim template.
//!
//! Both sizes are read only while they may differ from the spec: after the size changes, and once after
//! the operator starts.

use crds::names::Component;
use crds::quantity::parse_quantity;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::ownership::is_owned;
use crate::child_cache::ClusterRef;
use crate::context::Context;

/// The storage size in the spec and the size in the StatefulSet's volume claim template, as of the last time
/// that all volumes matched the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CachedVolumeSizes {
    specified: String,
    pub(crate) template_size: String,
}

impl CachedVolumeSizes {
    pub(crate) fn matches_spec(&self, desired: &ValidatedCluster) -> bool {
        self.specified == desired.storage_size
    }
}

/// The current sizes of the storage volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedVolumes {
    /// Size in the StatefulSet's volume claim template.
    pub(crate) template_size: String,
    pub(crate) claims: Vec<VolumeClaimSize>,
    /// The error message if the PVCs could not be listed.
    pub(crate) read_error: Option<String>,
}

/// The requested and actual size of a storage node's PVC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeClaimSize {
    pub(crate) name: String,
    /// The size in the PVC's storage request.
    pub(crate) requested: String,
    /// The capacity of the bound volume, if there is one.
    pub(crate) capacity: Option<String>,
    /// When the PVC's `FileSystemResizePending` condition became true.
    pub(crate) resize_pending_since: Option<Timestamp>,
}

/// Returns whether the quantity `size` is less than `than`.
pub(crate) fn is_smaller(size: &str, than: &str) -> bool {
    parse_quantity(size) < parse_quantity(than)
}

impl VolumeClaimSize {
    /// Returns whether the named storage pod mounts this PVC.
    pub(crate) fn belongs_to_pod(&self, pod: &str) -> bool {
        self.name.strip_prefix("data-") == Some(pod)
    }

    /// Returns whether the volume is at least as large as the spec requires.
    pub(crate) fn is_large_enough(&self, desired: &ValidatedCluster) -> bool {
        // An unbound PVC will get a volume of the size that it requests.
        !is_smaller(self.capacity.as_ref().unwrap_or(&self.requested), &desired.storage_size)
    }

    fn from_pvc(claim: &PersistentVolumeClaim) -> VolumeClaimSize {
        let size = |Quantity(text): &Quantity| text.clone();
        let spec =
            claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage"));
        let status = claim.status.as_ref();
        let waits = status.and_then(|status| status.conditions.as_ref()).into_iter().flatten();
        let waits = waits.filter(|one| one.type_ == "FileSystemResizePending" && one.status == "True");
        VolumeClaimSize {
            name: claim.name_any(),
            requested: spec.map(size).unwrap_or_default(),
            capacity: status.and_then(|status| status.capacity.as_ref()?.get("storage")).map(size),
            resize_pending_since: waits.filter_map(|one| Some(one.last_transition_time.as_ref()?.0)).next(),
        }
    }
}

impl ObservedVolumes {
    /// Returns the largest size that any PVC requests. A request can never be lowered.
    pub(crate) fn largest_request(&self) -> Option<String> {
        let requested = self.claims.iter().map(|claim| &claim.requested);
        requested.max_by_key(|size| parse_quantity(size)).cloned()
    }

    /// Returns the PVCs that are too small and whose request has not been raised yet.
    pub(crate) fn claims_to_expand<'a>(
        &'a self,
        desired: &'a ValidatedCluster,
    ) -> impl Iterator<Item = &'a VolumeClaimSize> {
        self.claims.iter().filter(|claim| {
            !claim.is_large_enough(desired) && is_smaller(&claim.requested, &desired.storage_size)
        })
    }

    /// Returns whether all PVCs request the new size, so that the StatefulSet must be recreated with a larger
    /// claim template.
    pub(crate) fn needs_new_template(&self, desired: &ValidatedCluster) -> bool {
        self.read_error.is_none()
            && self.claims_to_expand(desired).next().is_none()
            && is_smaller(&self.template_size, &desired.storage_size)
    }

    /// Returns the sizes to cache, if the template and all volumes match the spec.
    pub(crate) fn verified_sizes(&self, desired: &ValidatedCluster) -> Option<CachedVolumeSizes> {
        let complete = !is_smaller(&self.template_size, &desired.storage_size)
            && self.claims.iter().all(|claim| claim.is_large_enough(desired));
        complete.then(|| CachedVolumeSizes {
            specified: desired.storage_size.clone(),
            template_size: self.template_size.clone(),
        })
    }
}

/// Reads the volume sizes. Returns `None` if they are known to match the spec, or if the cluster has no
/// storage StatefulSet.
///
/// # Errors
///
/// Fails if the StatefulSet or the PVCs cannot be read.
pub(crate) async fn observe_volumes(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    settled: Option<&CachedVolumeSizes>,
) -> Result<Option<ObservedVolumes>, kube::Error> {
    if settled.is_some_and(|settled| settled.matches_spec(desired)) {
        return Ok(None);
    }
    let sets: Api<StatefulSet> = Api::namespaced(context.client.clone(), &at.namespace);
    let set = sets.get_opt(&desired.name.storage()).await?;
    let Some(set) = set.filter(|set| is_owned(set, &at.name)) else { return Ok(None) };
    let templates = set.spec.volume_claim_templates.unwrap_or_default();
    let template_size =
        templates.first().map(|claim| VolumeClaimSize::from_pvc(claim).requested).unwrap_or_default();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let labels = desired.name.selector(Component::Storage);
    let labels = labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",");
    let (claims, read_error) = match claims.list(&ListParams::default().labels(&labels)).await {
        Ok(claims) => (claims.items, None),
        // An RBAC role written for an earlier release does not allow listing PVCs.
        Err(kube::Error::Api(status)) if status.code == 403 => (vec![], Some(status.message.clone())),
        Err(error) => return Err(error),
    };
    let of_nodes = |claim: &VolumeClaimSize| {
        (0..desired.storage_nodes).any(|id| claim.belongs_to_pod(&desired.name.storage_node(id)))
    };
    let claims = claims.iter().map(VolumeClaimSize::from_pvc).filter(of_nodes).collect();
    Ok(Some(ObservedVolumes { template_size, claims, read_error }))
}
