//! Plans the endpoints that a blue/green switchover has moved from one cluster to another.
//!
//! Each inherited Service mirrors one of the cluster's own endpoints. Its type, ports and annotations stay as they were,
//! so the operator creates it if it is missing but never applies it.

use crds::validate::ValidatedCluster;
use serde_json::json;

use super::{ReconcilePlan, ReconcileStep, auto_pause};
use crate::blue_green::role::ANNOTATION_MIRRORS;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::build::selectorless_service;
use crate::controller::observe::ObservedCluster;
use crate::controller::observe::routing::affects_routing;

fn service(name: &str) -> ChildRef {
    ChildRef { kind: ChildKind::Service, name: name.to_owned() }
}

/// Returns the name of the inherited Service for one of the cluster's own, and the suffix that they share.
fn inherited_service<'a>(observed: &ObservedCluster, own: &'a str) -> Option<(String, &'a str)> {
    let suffix = own.strip_prefix(&observed.owner.name)?.strip_prefix('-')?;
    Some((format!("{}-{suffix}", observed.role.current_inherited_name()?), suffix))
}

/// Returns the Service that mirrors one of the cluster's own, once it has been handed over.
pub(super) fn mirror_of(observed: &ObservedCluster, own: &str) -> Option<String> {
    inherited_service(observed, own).map(|(name, _)| name).filter(|name| observed.owns(&service(name)))
}

/// Plans the inherited Services that do not exist, such as that of a new instance.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let missing = |own: String| {
        let (name, suffix) =
            inherited_service(observed, &own).filter(|(name, _)| !observed.owns(&service(name)))?;
        let mut object = selectorless_service(desired, &observed.owner, name);
        object.body["metadata"]["annotations"] = json!({ ANNOTATION_MIRRORS: suffix });
        // Without its annotations, an internal load balancer would be public.
        if !desired.service.annotations.is_empty() {
            object.body["spec"]["type"] = json!("ClusterIP");
        }
        Some(ReconcileStep::Create(object))
    };
    auto_pause::endpoint_services(desired).into_iter().filter_map(missing).collect()
}

/// Returns the object whose presence in the spec keeps `child` from being obsolete, or `None` if it must be kept
/// because it is being handed over.
pub(super) fn counterpart(observed: &ObservedCluster, child: &ChildRef) -> Option<ChildRef> {
    let suffix = |child: &ChildRef| observed.children.get(child)?.annotations.get(ANNOTATION_MIRRORS);
    match suffix(child).or(suffix(&service(&child.name))) {
        _ if !affects_routing(child) => Some(child.clone()),
        Some(suffix) => observed
            .role
            .current_inherited_name()
            .map(|_| ChildRef { kind: child.kind, name: format!("{}-{suffix}", observed.owner.name) }),
        None => (!observed.role.has_lost_own_endpoints()).then(|| child.clone()),
    }
}

/// Drops the steps that would write the endpoints which the cluster's successor has taken over.
pub(crate) fn yield_endpoints(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &mut ReconcilePlan,
) {
    if observed.role.has_lost_own_endpoints() {
        let names = auto_pause::endpoint_services(desired);
        let is_endpoint = |child: &ChildRef| affects_routing(child) && names.contains(&child.name);
        plan.steps.retain(|step| !matches!(step, ReconcileStep::Apply(object) if is_endpoint(&object.child)));
    }
}

#[cfg(test)]
mod tests {
    use crds::names::ClusterName;

    use super::*;
    use crate::child_cache::ObservedChild;
    use crate::controller::build::desired_objects;
    use crate::controller::build::tests::{owner, settings};
    use crate::controller::plan::plan;
    use crate::controller::plan::tests::{default_spec, observed_cluster, set_published_writer};

    /// Returns a cluster that owns Services of the former cluster `old`.
    fn heir(suffixes: &[&str]) -> ObservedCluster {
        let mut observed = observed_cluster("Wrr");
        set_published_writer(&mut observed, "shop-0 10.0.0.1", 1);
        for suffix in suffixes {
            let annotations = [(ANNOTATION_MIRRORS.to_owned(), (*suffix).to_owned())].into();
            let child = ObservedChild { annotations, owner: Some(owner().uid), ..ObservedChild::default() };
            observed.children.insert(service(&format!("old-{suffix}")), child);
        }
        observed
    }

    fn routing_steps(observed: &ObservedCluster, prefix: &str) -> Vec<String> {
        let objects = desired_objects(&default_spec(), &owner(), &settings(), &Default::default());
        let mut plan = plan(&default_spec(), observed, objects);
        yield_endpoints(&default_spec(), observed, &mut plan);
        let describe = |step: ReconcileStep| {
            let (verb, child) = match step {
                ReconcileStep::Apply(object) => ("apply", object.child),
                ReconcileStep::Create(object) => ("create", object.child),
                ReconcileStep::Delete(child) => ("delete", child),
                _ => return None,
            };
            (affects_routing(&child) && child.name.starts_with(prefix))
                .then(|| format!("{verb} {} {}", child.kind.name(), child.name))
        };
        plan.steps.into_iter().filter_map(describe).collect()
    }

    #[test]
    fn inherited_endpoints_follow_the_topology_until_they_are_passed_on() {
        let mut observed = heir(&["cluster", "cluster-ro", "0", "1", "3"]);
        assert!(
            routing_steps(&observed, "old").is_empty(),
            "the resource's annotation has not been seen yet"
        );
        observed.role.inherited_name = ClusterName::new("old");
        let expected = [
            "apply EndpointSlice old-cluster-ro",
            "apply EndpointSlice old-0",
            "apply EndpointSlice old-1",
            "create Service old-2",
            "delete Service old-3",
        ];
        assert_eq!(routing_steps(&observed, "old"), expected);
        observed.role.replaced_by = Some("next".to_owned());
        assert!(routing_steps(&observed, "old").is_empty());
        assert!(routing_steps(&observed, "shop").contains(&"apply Service shop-cluster".to_owned()));
    }

    #[test]
    fn replaced_cluster_keeps_only_its_headless_services() {
        let mut observed = heir(&[]);
        observed.role.replaced_by = Some("next".to_owned());
        observed
            .children
            .insert(service("shop-7"), ObservedChild { owner: Some(owner().uid), ..Default::default() });
        assert_eq!(
            routing_steps(&observed, "shop"),
            ["apply Service shop-storage", "apply Service shop-instances"]
        );
    }
}
