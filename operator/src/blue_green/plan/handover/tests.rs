use crds::blue_green::AuroraBlueGreenStatus;
use crds::names::OPERATOR;
use serde_json::from_value;

use super::*;
use crate::blue_green::apply::move_endpoints;
use crate::blue_green::tests::{
    active_deployment, annotated, child, cluster, cluster_path, deployment, operator_context, with_conditions,
};
use crate::child_cache::LABEL_SLICE_MANAGER;
use crate::controller::tests::api_server::MockApiServer;

fn green() -> AuroraCluster {
    active_deployment().green.unwrap()
}

fn children_of_blue(names: &[&str]) -> Vec<PartialObjectMeta> {
    names.iter().map(|name| child(name, "shop", Some("shop"))).collect()
}

/// Returns an EndpointSlice that a cluster has pointed to a pod.
fn slice(name: &str, owner: &str, pod: &str) -> EndpointSlice {
    let mut metadata = json!(child(name, owner, Some(owner)).metadata);
    metadata["labels"][LABEL_EPOCH] = json!("9");
    metadata["labels"][LABEL_SLICE_MANAGER] = json!(OPERATOR);
    let endpoints = json!([{ "addresses": ["10.0.0.1"], "targetRef": { "name": pod } }]);
    from_value(json!({ "metadata": metadata, "addressType": "IPv4", "endpoints": endpoints })).unwrap()
}

fn before_handover() -> ObservedHandover {
    ObservedHandover {
        blue: active_deployment().blue,
        blue_slices: children_of_blue(&["shop-cluster", "shop-cluster-ro"]),
        blue_services: children_of_blue(&[
            "shop-cluster",
            "shop-cluster-ro",
            "shop-12",
            "shop-custom-reports",
        ]),
        blue_secrets: children_of_blue(&["shop-admin", "shop-user-web"]),
        green_slices: vec![slice("next-cluster", "next", "next-0")],
    }
}

fn after_handover() -> ObservedHandover {
    let blue = annotated(cluster("shop", json!({})), ANNOTATION_REPLACED_BY, "next");
    ObservedHandover {
        blue: Some(with_conditions(blue, &["Replaced"])),
        blue_slices: Vec::new(),
        blue_services: Vec::new(),
        blue_secrets: Vec::new(),
        green_slices: vec![
            slice("shop-cluster", "next", "next-0"),
            slice("shop-cluster-ro", "next", "next-1"),
        ],
    }
}

/// Plans for a green that has its annotation.
fn resumed_plan(observed: &ObservedHandover) -> HandoverPlan {
    plan(&deployment(json!({})), &annotated(green(), ANNOTATION_ENDPOINT_NAME, "shop"), observed)
}

fn describe(plan: &HandoverPlan) -> Vec<String> {
    let describe = |step: &HandoverStep| match step {
        HandoverStep::Annotate { cluster, key, value } => format!("{cluster} {key}={value}"),
        HandoverStep::Transfer { kind, objects } => {
            let names: Vec<&str> = objects.iter().map(|(name, _)| name.as_str()).collect();
            format!("{} {}", kind.name(), names.join(" "))
        }
    };
    plan.steps.iter().map(describe).collect()
}

#[test]
fn handover_annotates_the_clusters_and_then_moves_slices_services_and_secrets() {
    let plan = plan(&deployment(json!({})), &green(), &before_handover());
    let expected = [
        "shop borealis.dev/replaced-by=next",
        "next borealis.dev/endpoint-name=shop",
        "EndpointSlice shop-cluster shop-cluster-ro",
        "Service shop-cluster shop-cluster-ro shop-12 shop-custom-reports",
        "Secret shop-admin shop-user-web",
    ];
    assert_eq!(describe(&plan), expected);
    assert!(!plan.is_complete);
}

#[test]
fn endpoint_changes_its_owner_in_one_conditional_write() {
    for suffix in ["cluster", "cluster-ro", "12", "custom-reports"] {
        let name = format!("shop-{suffix}");
        let observed = ObservedHandover { blue_services: children_of_blue(&[&name]), ..after_handover() };
        let metadata = json!({
            "resourceVersion": "7",
            "ownerReferences": [green().controller_owner_ref(&())],
            "labels": { LABEL_INSTANCE: "next", LABEL_EPOCH: null },
            "annotations": { ANNOTATION_MIRRORS: suffix },
        });
        let transfer = HandoverStep::Transfer { kind: ChildKind::Service, objects: vec![(name, metadata)] };
        assert_eq!(resumed_plan(&observed).steps, [transfer]);
    }
}

#[test]
fn objects_of_other_owners_and_private_objects_of_blue_stay() {
    let mut headless = child("shop-custom-storage", "shop", Some("shop"));
    headless.labels_mut().insert(LABEL_COMPONENT.to_owned(), "storage".to_owned());
    let endpoints = vec![
        headless,
        child("shop-instances", "shop", Some("shop")),
        child("shop-custom-exposed", "shop", None),
        child("shop-cluster", "shop", Some("other")),
    ];
    let plan = resumed_plan(&ObservedHandover {
        blue_slices: endpoints.clone(),
        blue_services: endpoints,
        blue_secrets: vec![
            child("shop-admin", "shop", Some("other")),
            child("shop-ca", "shop", Some("shop")),
        ],
        ..after_handover()
    });
    assert_eq!((plan.steps, plan.is_complete), (vec![], true));
}

#[test]
fn second_switchover_passes_on_the_inherited_name_even_if_blue_is_deleted() {
    let mut deployment = deployment(json!({}));
    deployment.status =
        Some(AuroraBlueGreenStatus { endpoint_name: Some("first".to_owned()), ..Default::default() });
    let blue = after_handover().blue.map(|blue| annotated(blue, ANNOTATION_ENDPOINT_NAME, "first"));
    for blue in [blue, None] {
        let blue_services = children_of_blue(&["first-cluster", "shop-cluster"]);
        let plan = plan(&deployment, &green(), &ObservedHandover { blue, blue_services, ..after_handover() });
        assert_eq!(describe(&plan), ["next borealis.dev/endpoint-name=first", "Service first-cluster"]);
    }
}

#[test]
fn handover_is_complete_once_blue_has_yielded_everything_and_no_endpoint_leads_to_it() {
    assert!(resumed_plan(&after_handover()).is_complete);
    assert!(resumed_plan(&ObservedHandover { blue: None, ..after_handover() }).is_complete);
    let with_slices = |writer, reader| ObservedHandover {
        green_slices: vec![slice(writer, "next", "next-0"), slice("shop-cluster-ro", "next", reader)],
        ..after_handover()
    };
    let unaware_blue = after_handover().blue.map(|blue| with_conditions(blue, &["Ready"]));
    let mut without_epoch = after_handover();
    without_epoch.green_slices[0].labels_mut().remove(LABEL_EPOCH);
    let unfinished = [
        ObservedHandover { blue: unaware_blue, ..after_handover() },
        ObservedHandover { blue_slices: before_handover().blue_slices, ..after_handover() },
        ObservedHandover { blue_services: before_handover().blue_services, ..after_handover() },
        ObservedHandover { blue_secrets: before_handover().blue_secrets, ..after_handover() },
        with_slices("shop-cluster", "shop-1"),
        with_slices("next-cluster", "next-1"),
        without_epoch,
    ];
    for (index, observed) in unfinished.iter().enumerate() {
        assert!(!resumed_plan(observed).is_complete, "case {index}");
    }
}

const SLICE: &str = "/apis/discovery.k8s.io/v1/namespaces/prod/endpointslices/shop-cluster";
const SERVICE: &str = "/api/v1/namespaces/prod/services/shop-cluster";
const SECRET: &str = "/api/v1/namespaces/prod/secrets/shop-admin";

#[tokio::test]
async fn handover_that_is_interrupted_at_any_step_continues_there() {
    let writes = ["/auroraclusters/shop", "/auroraclusters/next", SLICE, SERVICE, SECRET];
    for (interrupted, forbidden) in writes.into_iter().enumerate() {
        let server = MockApiServer::default();
        server.write(&cluster_path("shop"), json!(active_deployment().blue));
        server.write(&cluster_path("next"), json!(green()));
        server.write(SLICE, json!(slice("shop-cluster", "shop", "shop-0")));
        server.write(SERVICE, json!(child("shop-cluster", "shop", Some("shop"))));
        server.write(SECRET, json!(child("shop-admin", "shop", Some("shop"))));
        // Each attempt is that of a new operator, which knows only the stored objects.
        let attempt = async || {
            let green = from_value(server.get(&cluster_path("next")).unwrap()).unwrap();
            move_endpoints(&operator_context(&server), &deployment(json!({})), &green).await.ok()
        };
        let metadata = |path: &str| server.get(path).unwrap()["metadata"].clone();
        let is_moved = |path| metadata(path)["ownerReferences"] == json!([green().controller_owner_ref(&())]);
        let applied = || {
            [
                metadata(&cluster_path("shop"))["annotations"][ANNOTATION_REPLACED_BY] == "next",
                metadata(&cluster_path("next"))["annotations"][ANNOTATION_ENDPOINT_NAME] == "shop",
                is_moved(SLICE),
                is_moved(SERVICE),
                is_moved(SECRET),
            ]
        };

        server.forbid_writes(Some(forbidden));
        assert_eq!(attempt().await, None, "{forbidden}");
        assert_eq!(applied(), std::array::from_fn(|step| step < interrupted), "{forbidden}");
        server.forbid_writes(None);
        assert_eq!(attempt().await, Some(false), "{forbidden}");
        assert_eq!(applied(), [true; 5], "{forbidden}");

        // The two clusters' own reconciliations do the rest.
        server.write(&cluster_path("shop"), json!(after_handover().blue));
        assert_eq!(attempt().await, Some(false), "the endpoint still leads to blue");
        server.write(SLICE, json!(slice("shop-cluster", "next", "next-0")));
        server.forbid_writes(Some("/"));
        assert_eq!(attempt().await, Some(true), "{forbidden}");
    }
}
