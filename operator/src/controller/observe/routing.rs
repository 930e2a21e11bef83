//! Observes when a cluster's endpoints last changed. Kubernetes does not report when its nodes have applied such a
//! change, so the status waits for a fixed time afterwards. The same wait lets the replicas apply what the setup has
//! written.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crds::realism::simulated_replica_lag;
use crds::setup::SetupSpec;
use crds::validate::ValidatedCluster;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::ObservedCluster;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::plan::endpoints::are_published;

/// A hash of everything that decides where connections go, and of the setup's progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoutingState {
    pub(crate) fingerprint: u64,
    /// When the hash last changed, plus any replica lag that delays the setup.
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
    let steps: BTreeSet<String> = observed.setup.steps.iter().map(|step| format!("{step:?}")).collect();
    (&observed.setup.revision, steps).hash(&mut hasher);
    let fingerprint = hasher.finish();
    let unchanged =
        observed.cache.routing.take().filter(|old| is_published && old.fingerprint == fingerprint);
    let changed_at = observed.now + setup_lag(desired, observed);
    observed.cache.routing = Some(unchanged.unwrap_or(RoutingState { fingerprint, changed_at }));
}

/// Returns how long the slowest replica takes to see what the setup has written.
fn setup_lag(desired: &ValidatedCluster, observed: &ObservedCluster) -> SignedDuration {
    const LAG_MAX: Duration = Duration::from_secs(60);
    let reported = observed.instances.iter().filter_map(|one| one.live_status()?.lag_ms);
    let reported = reported.filter_map(|lag| Duration::try_from_secs_f64(lag / 1000.0).ok());
    let lag = reported.fold(simulated_replica_lag(&desired.parameters), Duration::max).min(LAG_MAX);
    let has_setup = desired.setup != SetupSpec::default();
    SignedDuration::try_from(lag).ok().filter(|_| has_setup).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::plan::tests::{default_spec, observed_cluster, set_published_writer};

    #[test]
    fn progress_of_the_setup_counts_once_the_replicas_can_have_seen_it() {
        let (mut desired, mut observed) = (default_spec(), observed_cluster("Wrr"));
        desired.setup.users = serde_json::from_str(r#"[{"name": "web"}]"#).unwrap();
        desired.parameters.insert("borealis_replica_lag_milliseconds".to_owned(), "5000".to_owned());
        set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
        observe(&desired, &mut observed);
        observed.now += SignedDuration::from_secs(60);
        observed.setup.revision = "new".to_owned();
        observe(&desired, &mut observed);
        assert_eq!(observed.cache.routing.unwrap().changed_at, observed.now + SignedDuration::from_secs(5));
    }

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
