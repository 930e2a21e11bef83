//! Observes the sizes of a cluster's PVCs and of the storage StatefulSet's volume claim template.
//!
//! Both sizes are read only while they may differ from the spec: after the size changes, and once after
//! the operator starts.

use crds::quantity::parse_quantity;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::ownership::is_owned;
use crate::child_cache::{ClusterRef, cluster_selector};
use crate::context::Context;

/// The sizes in the spec, in the StatefulSet's volume claim template and of the volumes, as of the last time
/// that all volumes matched the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CachedVolumeSizes {
    specified: (String, Option<String>),
    pub(crate) template_size: String,
    /// The status needs these, because the pass that has read them may fail to write it.
    pub(crate) storage_size: Option<String>,
    pub(crate) archive_size: Option<String>,
}

impl CachedVolumeSizes {
    pub(crate) fn matches_spec(&self, desired: &ValidatedCluster) -> bool {
        self.specified == specified_sizes(desired)
    }
}

/// Returns the size of a storage node's volume, and the size of the archive's volume if there is an archive.
fn specified_sizes(desired: &ValidatedCluster) -> (String, Option<String>) {
    (desired.storage_size.clone(), desired.effective_backtrack_window().map(|_| desired.archive_size.clone()))
}

/// The current sizes of a cluster's volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedVolumes {
    /// Size in the StatefulSet's volume claim template.
    pub(crate) template_size: String,
    /// The storage nodes' PVCs, and then the archive's PVC.
    pub(crate) claims: Vec<VolumeClaimSize>,
    /// The error message if the PVCs could not be listed.
    pub(crate) read_error: Option<String>,
}

/// The requested and actual size of a PVC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeClaimSize {
    pub(crate) name: String,
    /// The size in the PVC's storage request.
    pub(crate) requested: String,
    /// The capacity of the bound volume, if there is one.
    pub(crate) capacity: Option<String>,
    /// When the PVC's `FileSystemResizePending` condition became true.
    pub(crate) resize_pending_since: Option<Timestamp>,
    /// The storage driver's message if it fails to expand the volume.
    pub(crate) resize_error: Option<String>,
}

/// Returns whether the quantity `size` is less than `than`.
pub(crate) fn is_smaller(size: &str, than: &str) -> bool {
    parse_quantity(size) < parse_quantity(than)
}

/// Returns whether two quantities are equal, such as `1Ti` and `1024Gi`.
pub(crate) fn is_same_size(one: &str, other: &str) -> bool {
    parse_quantity(one) == parse_quantity(other)
}

impl VolumeClaimSize {
    /// Returns whether the named pod mounts this PVC.
    pub(crate) fn belongs_to_pod(&self, pod: &str) -> bool {
        self.name.strip_prefix("data-") == Some(pod)
    }

    pub(crate) fn is_archive(&self, desired: &ValidatedCluster) -> bool {
        self.name == desired.name.archive_claim()
    }

    pub(crate) fn desired_size<'a>(&self, desired: &'a ValidatedCluster) -> &'a str {
        if self.is_archive(desired) { &desired.archive_size } else { &desired.storage_size }
    }

    /// Returns the size without an unfinished expansion. A volume that is larger than requested counts with
    /// the requested size, so that the spec can always return to it.
    pub(crate) fn current_size(&self) -> &str {
        self.capacity
            .as_ref()
            .filter(|capacity| is_smaller(capacity, &self.requested))
            .unwrap_or(&self.requested)
    }

    /// Returns whether the volume is at least as large as the spec requires.
    pub(crate) fn is_large_enough(&self, desired: &ValidatedCluster) -> bool {
        // An unbound PVC will get a volume of the size that it requests.
        !is_smaller(self.capacity.as_ref().unwrap_or(&self.requested), self.desired_size(desired))
    }

    /// Returns whether the PVC has an unfinished expansion to a size that the spec no longer asks for.
    pub(crate) fn requests_too_much(&self, desired: &ValidatedCluster) -> bool {
        is_smaller(self.current_size(), &self.requested)
            && is_smaller(self.desired_size(desired), &self.requested)
    }

    pub(crate) fn from_pvc(claim: &PersistentVolumeClaim) -> VolumeClaimSize {
        let size = |Quantity(text): &Quantity| text.clone();
        let spec =
            claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage"));
        let status = claim.status.as_ref();
        let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let condition = |kind: &str| conditions.iter().find(|one| one.type_ == kind && one.status == "True");
        VolumeClaimSize {
            name: claim.name_any(),
            requested: spec.map(size).unwrap_or_default(),
            capacity: status.and_then(|status| status.capacity.as_ref()?.get("storage")).map(size),
            resize_pending_since: condition("FileSystemResizePending")
                .and_then(|pending| Some(pending.last_transition_time.as_ref()?.0)),
            resize_error: condition("ControllerResizeError")
                .or(condition("NodeResizeError"))
                .and_then(|error| error.message.clone()),
        }
    }
}

impl ObservedVolumes {
    pub(crate) fn storage_claims<'a>(
        &'a self,
        desired: &'a ValidatedCluster,
    ) -> impl Iterator<Item = &'a VolumeClaimSize> {
        self.claims.iter().filter(|claim| !claim.is_archive(desired))
    }

    /// Returns the size below which `spec.storage.size` cannot be set.
    pub(crate) fn storage_size(&self, desired: &ValidatedCluster) -> Option<String> {
        let sizes = self.storage_claims(desired).map(VolumeClaimSize::current_size);
        sizes.max_by_key(|size| parse_quantity(size)).map(str::to_owned)
    }

    /// Returns the size below which `spec.storage.archiveSize` cannot be set.
    pub(crate) fn archive_size(&self, desired: &ValidatedCluster) -> Option<String> {
        let claim = self.claims.iter().find(|claim| claim.is_archive(desired))?;
        Some(claim.current_size().to_owned())
    }

    /// Returns the PVCs that are too small and request another size than the spec. The request is too high if
    /// the user has lowered a size that the storage could not provide.
    pub(crate) fn claims_to_expand<'a>(
        &'a self,
        desired: &'a ValidatedCluster,
    ) -> impl Iterator<Item = &'a VolumeClaimSize> {
        self.claims.iter().filter(|claim| {
            !claim.is_large_enough(desired) && !is_same_size(&claim.requested, claim.desired_size(desired))
        })
    }

    /// Returns whether the storage StatefulSet must be recreated with another claim template. A larger template
    /// waits until the volumes have grown, so that no new PVC requests a size that the storage cannot provide.
    pub(crate) fn needs_new_template(&self, desired: &ValidatedCluster) -> bool {
        let has_grown = self.storage_claims(desired).all(|claim| claim.is_large_enough(desired));
        self.read_error.is_none()
            && (is_smaller(&desired.storage_size, &self.template_size)
                || (has_grown && is_smaller(&self.template_size, &desired.storage_size)))
    }

    /// Returns the sizes to cache, if the template and all volumes match the spec.
    pub(crate) fn verified_sizes(&self, desired: &ValidatedCluster) -> Option<CachedVolumeSizes> {
        let complete = is_same_size(&self.template_size, &desired.storage_size)
            && self
                .claims
                .iter()
                .all(|claim| claim.is_large_enough(desired) && !claim.requests_too_much(desired));
        complete.then(|| CachedVolumeSizes {
            specified: specified_sizes(desired),
            template_size: self.template_size.clone(),
            storage_size: self.storage_size(desired),
            archive_size: self.archive_size(desired),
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
    let labels = cluster_selector(&at.name);
    let (claims, read_error) = match claims.list(&ListParams::default().labels(&labels)).await {
        Ok(claims) => (claims.items, None),
        // A role that the user manages may not allow listing PVCs.
        Err(kube::Error::Api(status)) if status.code == 403 => (vec![], Some(status.message.clone())),
        Err(error) => return Err(error),
    };
    let storage = (0..desired.storage_nodes).map(|id| format!("data-{}", desired.name.storage_node(id)));
    let names = storage.chain(desired.effective_backtrack_window().map(|_| desired.name.archive_claim()));
    let claims = names.filter_map(|name| claims.iter().find(|claim| claim.name_any() == name));
    let claims = claims.map(VolumeClaimSize::from_pvc).collect();
    Ok(Some(ObservedVolumes { template_size, claims, read_error }))
}
