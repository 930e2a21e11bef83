//! The storage nodes' volumes: their claims, and the size that the StatefulSet's template names for new ones.
//!
//! They are read only while they may be other than specified: after a change of the size, and once after this program has
//! started.

use crds::names::Component;
use crds::quantity::units;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::ownership::is_owned;
use crate::children::ClusterRef;
use crate::context::Context;

/// The size that was specified when the volumes were last found to have it, and that of the template then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Settled {
    specified: String,
    pub(crate) template: String,
}

impl Settled {
    pub(crate) fn is_about(&self, want: &ValidatedCluster) -> bool {
        self.specified == want.storage_size
    }
}

/// What there is, where it may be other than specified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Volumes {
    /// Size that the StatefulSet gives to new volumes.
    pub(crate) template: String,
    pub(crate) claims: Vec<Claim>,
    /// Why the claims are not known.
    pub(crate) hidden: Option<String>,
}

/// A claim to a storage node's volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) name: String,
    /// The size that it asks for.
    pub(crate) asked: String,
    /// The size that its volume has, once it has one.
    pub(crate) has: Option<String>,
    /// Since when its file system waits for a pod that begins to use it.
    pub(crate) waits_since: Option<Timestamp>,
}

/// Whether a size is less than another.
pub(crate) fn less(size: &str, than: &str) -> bool {
    units(size) < units(than)
}

impl Claim {
    /// Of a storage node's pod.
    pub(crate) fn is_of(&self, pod: &str) -> bool {
        self.name.strip_prefix("data-") == Some(pod)
    }

    /// Whether its volume is as large as specified.
    pub(crate) fn is_large_enough(&self, want: &ValidatedCluster) -> bool {
        // One that has no volume yet gets one of the size that it asks for.
        !less(self.has.as_ref().unwrap_or(&self.asked), &want.storage_size)
    }

    fn of(claim: &PersistentVolumeClaim) -> Claim {
        let size = |Quantity(text): &Quantity| text.clone();
        let spec =
            claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage"));
        let status = claim.status.as_ref();
        let waits = status.and_then(|status| status.conditions.as_ref()).into_iter().flatten();
        let waits = waits.filter(|one| one.type_ == "FileSystemResizePending" && one.status == "True");
        Claim {
            name: claim.name_any(),
            asked: spec.map(size).unwrap_or_default(),
            has: status.and_then(|status| status.capacity.as_ref()?.get("storage")).map(size),
            waits_since: waits.filter_map(|one| Some(one.last_transition_time.as_ref()?.0)).next(),
        }
    }
}

impl Volumes {
    /// The largest size that any claim asks for: claims cannot ask for less again.
    pub(crate) fn size(&self) -> Option<String> {
        let asked = self.claims.iter().map(|claim| &claim.asked);
        asked.max_by_key(|size| units(size)).cloned()
    }

    /// Claims to volumes that are too small, and that do not ask for more yet.
    pub(crate) fn modest<'a>(&'a self, want: &'a ValidatedCluster) -> impl Iterator<Item = &'a Claim> {
        self.claims
            .iter()
            .filter(|claim| !claim.is_large_enough(want) && less(&claim.asked, &want.storage_size))
    }

    /// Whether it is time for a StatefulSet that gives the specified size to new volumes.
    pub(crate) fn needs_new_template(&self, want: &ValidatedCluster) -> bool {
        self.hidden.is_none()
            && self.modest(want).next().is_none()
            && less(&self.template, &want.storage_size)
    }

    /// What to remember, if nothing is left to do.
    pub(crate) fn settled(&self, want: &ValidatedCluster) -> Option<Settled> {
        let whole = !less(&self.template, &want.storage_size)
            && self.claims.iter().all(|claim| claim.is_large_enough(want));
        whole.then(|| Settled { specified: want.storage_size.clone(), template: self.template.clone() })
    }
}

/// Reads them, unless they were as specified before. `None`: there is nothing to do about them.
///
/// # Errors
///
/// If the API server does not show the StatefulSet.
pub(crate) async fn look(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    settled: Option<&Settled>,
) -> Result<Option<Volumes>, kube::Error> {
    if settled.is_some_and(|settled| settled.is_about(want)) {
        return Ok(None);
    }
    let sets: Api<StatefulSet> = Api::namespaced(context.client.clone(), &at.namespace);
    let set = sets.get_opt(&want.name.storage()).await?;
    let Some(set) = set.filter(|set| is_owned(set, &at.name)) else { return Ok(None) };
    let templates = set.spec.volume_claim_templates.unwrap_or_default();
    let template = templates.first().map(|claim| Claim::of(claim).asked).unwrap_or_default();
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let labels = want.name.selector(Component::Storage);
    let labels = labels.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",");
    let (claims, hidden) = match claims.list(&ListParams::default().labels(&labels)).await {
        Ok(claims) => (claims.items, None),
        // Somebody else has written this operator's rights, for a former release.
        Err(kube::Error::Api(status)) if status.code == 403 => (vec![], Some(status.message.clone())),
        Err(error) => return Err(error),
    };
    let of_nodes = |claim: &Claim| (0..want.storage_nodes).any(|id| claim.is_of(&want.name.storage_node(id)));
    let claims = claims.iter().map(Claim::of).filter(of_nodes).collect();
    Ok(Some(Volumes { template, claims, hidden }))
}
