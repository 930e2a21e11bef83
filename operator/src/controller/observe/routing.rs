//! Observes when a cluster's endpoints last changed. Kubernetes does not report when its nodes have applied such a
//! change, so the status waits for a fixed time afterwards.

use std::hash::{DefaultHasher, Hash, Hasher};

use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::Timestamp;

use super::ObservedCluster;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::plan::endpoints::are_published;

/// A hash of everything that decides where connections go, and the time since which it has been the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoutingState {
    pub(crate) fingerprint: u64,
    pub(crate) changed_at: Timestamp,
}

pub(crate) fn affects_routing(child: &ChildRef) -> bool {
    matches!(child.kind, ChildKind::Service | ChildKind::EndpointSlice)
}

/// Updates `observed.cache.routing`.
pub(super) fn observe(desired: &ValidatedCluster, observed: &mut ObservedCluster) {
    let mut hasher = DefaultHasher::new();
    let cached = observed.children.iter().map(|(child, object)| (child, &object.version));
    // The caches may not have the operator's latest writes yet.
    let applied = observed.applied.iter().map(|(child, (_, version))| (child, version));
    cached.chain(applied).filter(|(child, _)| affects_routing(child)).for_each(|one| one.hash(&mut hasher));
    // In multi-master mode, Kubernetes writes the EndpointSlices from the pods' readiness.
    let pods = observed.instances.iter().filter_map(|instance| instance.pod.as_ref());
    pods.for_each(|pod| (&pod.uid, pod.ready).hash(&mut hasher));
    let is_published = are_published(desired, observed);
    is_published.hash(&mut hasher);
    let fingerprint = hasher.finish();
    let unchanged =
        observed.cache.routing.take().filter(|old| is_published && old.fingerprint == fingerprint);
    observed.cache.routing =
        Some(unchanged.unwrap_or(RoutingState { fingerprint, changed_at: observed.now }));
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::SignedDuration;

    use super::*;
    use crate::controller::plan::tests::{default_spec, observed_cluster, set_published_writer};

    #[test]
    fn routing_is_stable_once_the_writer_is_published_and_no_pod_changes() {
        let mut observed = observed_cluster("Wrr");
        let has_changed = |observed: &mut ObservedCluster| {
            observed.now += SignedDuration::from_secs(1);
            observe(&default_spec(), observed);
            observed.cache.routing.as_ref().unwrap().changed_at == observed.now
        };
        assert!(has_changed(&mut observed) && has_changed(&mut observed));
        set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
        assert!(has_changed(&mut observed) && !has_changed(&mut observed));
        observed.instances[1].pod.as_mut().unwrap().ready = false;
        assert!(has_changed(&mut observed) && !has_changed(&mut observed));
    }
}
