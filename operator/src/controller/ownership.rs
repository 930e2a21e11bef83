//! The operator changes only objects that belong to the cluster. Before a plan is applied, each object that it writes and that
//! the watches do not show as owned is looked up, and the steps that would touch another owner's object are dropped.

use crds::cluster::Mode;
use crds::names::{APPLICATION, LABEL_INSTANCE, LABEL_MANAGED_BY, LABEL_NAME, OPERATOR};
use crds::validate::ValidatedCluster;
use futures::future::try_join_all;
use kube::ResourceExt;

use super::apply::api;
use super::observe::{ObserveError, Observed};
use super::plan::{Plan, Step};
use crate::children::{ChildRef, ClusterRef, Kind, owner_uid};
use crate::context::Context;

/// Whether an object belongs to the cluster of this name: the cluster controls it, or it has the cluster's labels and no
/// controller, as after `kubectl delete --cascade=orphan` or a restore of the namespace.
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
pub(super) async fn restrict(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    seen: &Observed,
    plan: &mut Plan,
) -> Result<Vec<ChildRef>, ObserveError> {
    let look_up =
        async |child: ChildRef| match api(context, at, child.kind).get_metadata_opt(&child.name).await {
            Ok(found) => Ok(found.is_some_and(|found| !is_owned(&found, &at.name)).then_some(child)),
            Err(error) => Err(ObserveError::Owner { name: child.name, source: Box::new(error) }),
        };
    let foreign = try_join_all(unverified(want, seen, plan).into_iter().map(look_up)).await?;
    Ok(drop_conflicts(want, seen, plan, foreign.into_iter().flatten().collect()))
}

/// The objects that a step writes or depends on. An EndpointSlice would add its addresses to any Service of its name.
fn targets(step: &Step) -> Vec<ChildRef> {
    let (Step::Apply(object) | Step::Renew(object)) = step else { return vec![] };
    let child = object.child.clone();
    let service = ChildRef { kind: Kind::Service, name: child.name.clone() };
    if child.kind == Kind::EndpointSlice { vec![child, service] } else { vec![child] }
}

fn unverified(want: &ValidatedCluster, seen: &Observed, plan: &Plan) -> Vec<ChildRef> {
    // The publisher writes this one, but cannot report a conflict.
    let published = (want.mode == Mode::SingleMaster)
        .then(|| ChildRef { kind: Kind::EndpointSlice, name: want.name.cluster_endpoint() });
    let mut all: Vec<ChildRef> = plan.steps.iter().flat_map(targets).chain(published).collect();
    all.retain(|child| !seen.owns(child));
    all.sort();
    all.dedup();
    all
}

fn drop_conflicts(
    want: &ValidatedCluster,
    seen: &Observed,
    plan: &mut Plan,
    mut foreign: Vec<ChildRef>,
) -> Vec<ChildRef> {
    let mut blocked = foreign.clone();
    // A new StatefulSet mounts whatever claim has the right name. The storage nodes of a running cluster already use theirs.
    let is_new_set = |child: &ChildRef| {
        child.kind == Kind::StatefulSet
            && !seen.children.contains_key(child)
            && (seen.kept.is_new() || child.name != want.name.storage())
    };
    for set in plan.steps.iter().flat_map(targets).filter(is_new_set) {
        let claims = seen.claims.iter().flatten();
        for claim in claims.filter(|claim| claim.is_of(&set.name) && !claim.is_usable_by(&want.name)) {
            foreign.push(ChildRef { kind: Kind::PersistentVolumeClaim, name: claim.name.clone() });
            blocked.push(set.clone());
        }
    }
    if seen.kept.is_new() && !foreign.is_empty() {
        // Half a cluster is of no use, and would leave claims behind.
        plan.steps.clear();
    }
    // Certificates are useless without the authority that has issued them.
    let blocks_secrets = blocked.iter().any(|child| child.kind == Kind::Secret);
    plan.steps.retain(|step| match step {
        Step::Create(object) | Step::Renew(object) if blocks_secrets && object.child.kind == Kind::Secret => {
            object.child.name == want.secret_name
        }
        _ => !targets(step).iter().any(|child| blocked.contains(child)),
    });
    foreign
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Service;
    use serde_json::{Value, json};

    use super::*;
    use crate::children::ChildSeen;
    use crate::controller::apply::Done;
    use crate::controller::build::tests::{owner, settings};
    use crate::controller::build::{self, Kept};
    use crate::controller::claims::ClaimSeen;
    use crate::controller::plan::plan;
    use crate::controller::plan::tests::{seen, specified};
    use crate::controller::status::{next, notes};

    fn whole_plan(seen: &Observed) -> Plan {
        plan(&specified(), seen, build::objects(&specified(), &owner(), &settings(), &seen.kept))
    }

    fn service(name: &str) -> ChildRef {
        ChildRef { kind: Kind::Service, name: name.to_owned() }
    }

    #[test]
    fn an_object_is_owned_by_its_controller_or_without_one_by_all_three_labels() {
        let owned = |metadata: Value| {
            let service: Service =
                serde_json::from_value(json!({ "metadata": metadata })).expect("a Service");
            is_owned(&service, "shop")
        };
        let labels = specified().name.labels();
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
    fn a_new_cluster_with_a_name_conflict_creates_nothing_and_says_why() {
        let mut seen = Observed { kept: Kept::default(), ..seen("---") };
        let mut plan = whole_plan(&seen);
        assert!(unverified(&specified(), &seen, &plan).contains(&service("shop-storage")));
        let conflicts = drop_conflicts(&specified(), &seen, &mut plan, vec![service("shop-storage")]);
        assert_eq!(plan.steps, []);
        let done = Done { conflicts, ..Done::default() };
        for warnings in [1, 0] {
            let status = next(&specified(), &seen, &done, "");
            let ready = &status.conditions[0];
            assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "NameConflict"));
            assert!(ready.message.contains("Service shop-storage"), "{}", ready.message);
            let told = notes(&seen.status, &status);
            assert_eq!(told.iter().filter(|note| note.text == ready.message).count(), warnings);
            seen.status = status;
        }
    }

    #[test]
    fn a_running_cluster_skips_only_the_foreign_service_and_its_endpoints() {
        let seen = seen("xrr");
        let mut plan = whole_plan(&seen);
        let before = plan.steps.len();
        drop_conflicts(&specified(), &seen, &mut plan, vec![service("shop-2")]);
        assert_eq!(plan.steps.len(), before - 2);
        assert!(plan.steps.iter().flat_map(targets).all(|child| child.name != "shop-2"));
    }

    #[test]
    fn claims_of_a_deleted_cluster_are_used_and_those_of_another_application_are_not() {
        let cases = [
            (json!(specified().name.archive_selector()), true),
            (json!({ LABEL_INSTANCE: "shop" }), true),
            (json!({}), true),
            (json!({ LABEL_INSTANCE: "shop", LABEL_NAME: "minio" }), false),
            (json!({ "app": "files" }), false),
        ];
        for (labels, usable) in cases {
            let labels = serde_json::from_value(labels).expect("labels");
            let claim = ClaimSeen { name: "data-shop-storage-0".to_owned(), labels, ..ClaimSeen::default() };
            let seen = Observed { kept: Kept::default(), claims: Some(vec![claim.clone()]), ..seen("---") };
            let mut plan = whole_plan(&seen);
            let protects = |step: &Step| matches!(step, Step::AnnotateClaim { annotations, .. } if annotations.to_string().contains("Prune=false"));
            assert_eq!(plan.steps.iter().any(protects), usable, "{claim:?}");
            let conflicts = drop_conflicts(&specified(), &seen, &mut plan, vec![]);
            assert_eq!((conflicts.is_empty(), plan.steps.is_empty()), (usable, !usable), "{claim:?}");
        }
    }

    #[test]
    fn a_service_that_only_has_the_clusters_labels_is_not_deleted() {
        let mut seen = seen("Wrr");
        // `kubectl expose service shop-0 --name shop-public` copies them.
        seen.children.insert(service("shop-public"), ChildSeen::default());
        assert!(!whole_plan(&seen).steps.iter().any(|step| matches!(step, Step::Delete(_))));
    }
}
