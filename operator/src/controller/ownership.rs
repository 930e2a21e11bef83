//! The operator changes only objects that belong to the cluster. Before a plan is applied, each object that it writes and that
//! the watches do not show as owned is looked up, and the steps that would touch another owner's object are dropped.

use crds::cluster::{AuroraCluster, ClusterMode};
use crds::names::{APPLICATION, LABEL_INSTANCE, LABEL_MANAGED_BY, LABEL_NAME, OPERATOR};
use crds::validate::ValidatedCluster;
use futures::future::try_join_all;
use kube::{Api, ResourceExt};

use super::apply::dynamic_api;
use super::observe::{ObserveError, ObservedCluster};
use super::plan::{ReconcilePlan, ReconcileStep};
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, owner_uid};
use crate::context::Context;

/// Returns whether an object belongs to the named cluster: the cluster controls it, or it has the cluster's
/// labels and no controller, as after `kubectl delete --cascade=orphan` or a restore of the namespace.
pub(crate) fn is_owned(object: &impl ResourceExt, cluster: &str) -> bool {
    let has_controller = object.owner_references().iter().any(|owner| owner.controller == Some(true));
    let labels = [(LABEL_NAME, APPLICATION), (LABEL_INSTANCE, cluster), (LABEL_MANAGED_BY, OPERATOR)];
    let has_label = |(key, value): (&str, &str)| object.labels().get(key).is_some_and(|found| found == value);
    owner_uid(object, cluster).is_some() || (!has_controller && labels.into_iter().all(has_label))
}

/// Drops the steps that would touch objects of another owner, and returns those objects.
///
/// # Errors
///
/// If the API server does not say whether an object exists.
pub(super) async fn restrict_plan_to_owned_objects(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &mut ReconcilePlan,
) -> Result<Vec<ChildRef>, ObserveError> {
    let look_up = async |child: ChildRef| match dynamic_api(context, at, child.kind)
        .get_metadata_opt(&child.name)
        .await
    {
        Ok(found) => Ok(found.is_some_and(|found| !is_owned(&found, &at.name)).then_some(child)),
        Err(error) => Err(ObserveError::Owner { name: child.name, source: Box::new(error) }),
    };
    let foreign =
        try_join_all(targets_with_unverified_owner(desired, observed, plan).into_iter().map(look_up)).await?;
    let mut foreign: Vec<ChildRef> = foreign.into_iter().flatten().collect();
    let reserved = reserved_stateful_set(context, at, desired, observed).await?;
    foreign.extend(reserved.filter(|set| !foreign.contains(set)));
    Ok(drop_conflicting_steps(desired, observed, plan, foreign))
}

/// Returns a new cluster's instance StatefulSet if another cluster's archive has or may later need that name. A cluster
/// that already has StatefulSets or PVCs keeps its name.
pub(super) async fn reserved_stateful_set(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Result<Option<ChildRef>, ObserveError> {
    let has_data =
        observed.claims.iter().flatten().any(|claim| claim.belongs_to_stateful_set(&desired.name.storage()));
    let is_new = observed.workloads.is_new_cluster() && !has_data;
    let Some(other) = desired.name.archive_namesake().filter(|_| is_new) else { return Ok(None) };
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    match clusters.get_metadata_opt(other.as_str()).await {
        Ok(found) => Ok(found.map(|_| ChildRef { kind: ChildKind::StatefulSet, name: at.name.clone() })),
        Err(error) => Err(ObserveError::Owner { name: other.to_string(), source: Box::new(error) }),
    }
}

/// Returns the objects that a step writes or affects. An EndpointSlice affects the Service of the same name,
/// to which it adds its addresses.
fn step_targets(step: &ReconcileStep) -> Vec<ChildRef> {
    let (ReconcileStep::Apply(object) | ReconcileStep::ApplyBestEffort(object)) = step else { return vec![] };
    let child = object.child.clone();
    let service = ChildRef { kind: ChildKind::Service, name: child.name.clone() };
    if child.kind == ChildKind::EndpointSlice { vec![child, service] } else { vec![child] }
}

fn targets_with_unverified_owner(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ReconcilePlan,
) -> Vec<ChildRef> {
    // Also check the cluster endpoint's EndpointSlice. The `publisher` task writes it outside the plan, and
    // cannot report a name conflict itself.
    let published = (desired.mode == ClusterMode::SingleMaster && !observed.role.has_lost_own_endpoints())
        .then(|| ChildRef { kind: ChildKind::EndpointSlice, name: desired.name.cluster_endpoint() });
    let mut all: Vec<ChildRef> = plan.steps.iter().flat_map(step_targets).chain(published).collect();
    all.retain(|child| !observed.owns(child));
    all.sort();
    all.dedup();
    all
}

fn drop_conflicting_steps(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &mut ReconcilePlan,
    mut foreign: Vec<ChildRef>,
) -> Vec<ChildRef> {
    let mut blocked = foreign.clone();
    // A new StatefulSet mounts any PVC with a matching name, so check who owns its PVCs. Skip that check for
    // a running cluster's storage StatefulSet, whose pods already use their PVCs.
    let is_new_set = |child: &ChildRef| {
        child.kind == ChildKind::StatefulSet
            && !observed.children.contains_key(child)
            && (observed.workloads.is_new_cluster() || child.name != desired.name.storage())
    };
    for set in plan.steps.iter().flat_map(step_targets).filter(is_new_set) {
        let claims = observed.claims.iter().flatten();
        for claim in claims
            .filter(|claim| claim.belongs_to_stateful_set(&set.name) && !claim.is_usable_by(&desired.name))
        {
            foreign.push(ChildRef { kind: ChildKind::PersistentVolumeClaim, name: claim.name.clone() });
            blocked.push(set.clone());
        }
    }
    if observed.workloads.is_new_cluster() && !foreign.is_empty() {
        // A name conflict prevents the cluster from being created, so create none of its objects: a partial
        // cluster is useless and would leave PVCs behind.
        plan.steps.clear();
    }
    // Certificates are useless without their CA, so a conflict on one TLS Secret blocks both.
    let blocks_secrets = blocked.iter().any(|child| child.kind == ChildKind::Secret);
    plan.steps.retain(|step| match step {
        ReconcileStep::Create(object) | ReconcileStep::ApplyBestEffort(object)
            if blocks_secrets && object.child.kind == ChildKind::Secret =>
        {
            object.child.name == desired.secret_name
        }
        _ => !step_targets(step).iter().any(|child| blocked.contains(child)),
    });
    foreign
}

#[cfg(test)]
mod tests {
    use crds::cluster::AuroraClusterSpec;
    use crds::validate::validate_spec;
    use k8s_openapi::api::core::v1::Service;
    use serde_json::{Value, json};

    use super::*;
    use crate::child_cache::ObservedChild;
    use crate::controller::apply::ReconcileOutcome;
    use crate::controller::build::tests::{owner, settings};
    use crate::controller::build::{self, ExistingWorkloads};
    use crate::controller::plan::plan;
    use crate::controller::plan::tests::{default_spec, observed_cluster};
    use crate::controller::status::{next_status, transition_events};
    use crate::controller::volume_claims::ObservedVolumeClaim;

    fn full_plan(observed: &ObservedCluster) -> ReconcilePlan {
        plan(
            &default_spec(),
            observed,
            build::desired_objects(
                &default_spec(),
                &owner(),
                &settings(),
                &observed.workloads.clone().into(),
            ),
        )
    }

    fn service(name: &str) -> ChildRef {
        ChildRef { kind: ChildKind::Service, name: name.to_owned() }
    }

    #[test]
    fn ownership_requires_controller_reference_or_all_three_labels() {
        let owned = |metadata: Value| {
            let service: Service =
                serde_json::from_value(json!({ "metadata": metadata })).expect("a Service");
            is_owned(&service, "shop")
        };
        let labels = default_spec().name.labels();
        let controller = |kind, name| json!([{ "apiVersion": "v1", "kind": kind, "name": name, "uid": "u", "controller": true }]);
        assert!(owned(json!({ "ownerReferences": controller("AuroraCluster", "shop") })));
        assert!(owned(json!({ "labels": labels })));
        assert!(!owned(json!({})));
        assert!(!owned(json!({ "labels": { LABEL_INSTANCE: "shop", LABEL_MANAGED_BY: "Helm" } })));
        assert!(!owned(
            json!({ "labels": labels, "ownerReferences": controller("AuroraCluster", "shop-0") })
        ));
        assert!(!owned(json!({ "labels": labels, "ownerReferences": controller("Redis", "shop") })));
    }

    #[test]
    fn new_cluster_with_name_conflict_creates_nothing_and_reports_it() {
        let mut observed =
            ObservedCluster { workloads: ExistingWorkloads::default(), ..observed_cluster("---") };
        let mut plan = full_plan(&observed);
        assert!(
            targets_with_unverified_owner(&default_spec(), &observed, &plan)
                .contains(&service("shop-storage"))
        );
        let conflicts =
            drop_conflicting_steps(&default_spec(), &observed, &mut plan, vec![service("shop-storage")]);
        assert_eq!(plan.steps, []);
        let outcome = ReconcileOutcome { conflicts, ..ReconcileOutcome::default() };
        for warnings in [1, 0] {
            let status = next_status(&default_spec(), &observed, &outcome, "");
            let ready = &status.conditions[0];
            assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "NameConflict"));
            assert!(ready.message.contains("Service shop-storage"), "{}", ready.message);
            let reported = transition_events(&observed.status, &status);
            assert_eq!(reported.iter().filter(|event| event.message == ready.message).count(), warnings);
            observed.status = status;
        }
    }

    #[test]
    fn cluster_names_whose_objects_collide_are_invalid_or_reserved() {
        let spec =
            AuroraClusterSpec { backtrack_window: Some("1h".to_owned()), ..AuroraClusterSpec::default() };
        let objects = |cluster: &ValidatedCluster| -> Vec<ChildRef> {
            let all = build::desired_objects(cluster, &owner(), &settings(), &Default::default());
            all.into_iter().map(|object| object.child).collect()
        };
        let shop = validate_spec("shop", &spec).expect("the spec is valid");
        let taken = objects(&shop);
        // Every object's name starts with its cluster's name, so only the prefixes of these names can collide.
        let prefixes =
            taken.iter().flat_map(|child| ("shop-".len()..=child.name.len()).map(|end| &child.name[..end]));
        let others = prefixes.filter_map(|name| validate_spec(name, &spec).ok());
        let colliding: Vec<_> =
            others.filter(|other| objects(other).iter().any(|child| taken.contains(child))).collect();
        assert!(!colliding.is_empty());
        for other in colliding {
            assert_eq!(other.name.archive_namesake().as_ref(), Some(&shop.name), "{}", other.name);
        }
    }

    #[test]
    fn a_running_cluster_skips_only_the_foreign_service_and_its_endpoints() {
        let observed = observed_cluster("xrr");
        let mut plan = full_plan(&observed);
        let before = plan.steps.len();
        drop_conflicting_steps(&default_spec(), &observed, &mut plan, vec![service("shop-2")]);
        assert_eq!(plan.steps.len(), before - 2);
        assert!(plan.steps.iter().flat_map(step_targets).all(|child| child.name != "shop-2"));
    }

    #[test]
    fn claims_of_deleted_cluster_are_reused_but_foreign_claims_are_not() {
        let cases = [
            (json!(default_spec().name.archive_selector()), true),
            (json!({ LABEL_INSTANCE: "shop" }), true),
            (json!({}), true),
            (json!({ LABEL_INSTANCE: "shop", LABEL_NAME: "minio" }), false),
            (json!({ "app": "files" }), false),
        ];
        for (labels, usable) in cases {
            let labels = serde_json::from_value(labels).expect("labels");
            let claim = ObservedVolumeClaim {
                name: "data-shop-storage-0".to_owned(),
                labels,
                ..ObservedVolumeClaim::default()
            };
            let observed = ObservedCluster {
                workloads: ExistingWorkloads::default(),
                claims: Some(vec![claim.clone()]),
                ..observed_cluster("---")
            };
            let mut plan = full_plan(&observed);
            let protects = |step: &ReconcileStep| matches!(step, ReconcileStep::AnnotateClaim { annotations, .. } if annotations.to_string().contains("Prune=false"));
            assert_eq!(plan.steps.iter().any(protects), usable, "{claim:?}");
            let conflicts = drop_conflicting_steps(&default_spec(), &observed, &mut plan, vec![]);
            assert_eq!((conflicts.is_empty(), plan.steps.is_empty()), (usable, !usable), "{claim:?}");
        }
    }

    #[test]
    fn a_service_that_only_has_the_clusters_labels_is_not_deleted() {
        let mut observed = observed_cluster("Wrr");
        // `kubectl expose service shop-0 --name shop-public` copies the labels.
        observed.children.insert(service("shop-public"), ObservedChild::default());
        assert!(!full_plan(&observed).steps.iter().any(|step| matches!(step, ReconcileStep::Delete(_))));
    }
}
