use std::net::Ipv4Addr;

use crds::certificates::ServerCertificates;
use crds::cluster::{AuroraClusterSpec, IntOrString, PodTemplate};
use crds::validate::validate_spec;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::*;
use crate::child_cache::ObservedPod;

pub(crate) fn shop(change: impl FnOnce(&mut AuroraClusterSpec)) -> ValidatedCluster {
    let mut spec = AuroraClusterSpec::default();
    change(&mut spec);
    validate_spec("shop", &spec).expect("the specification is allowed")
}

pub(crate) fn owner() -> OwnerCluster {
    OwnerCluster { namespace: "prod".to_owned(), name: "shop".to_owned(), uid: "u-1".to_owned() }
}

pub(crate) fn settings() -> OperatorSettings {
    OperatorSettings {
        image: "example.org/borealis:1".to_owned(),
        image_pull_policy: "IfNotPresent".to_owned(),
        watch_namespace: None,
        identity: "operator-0".to_owned(),
        any_address: Ipv4Addr::UNSPECIFIED.into(),
        cluster_domain: Default::default(),
    }
}

fn all_objects(desired: &ValidatedCluster) -> Vec<DesiredObject> {
    let backend = EndpointBackend {
        address: "10.0.0.7".parse().expect("it is an address"),
        pod: ObservedPod { name: "shop-0".to_owned(), node: Some("n".to_owned()), ..ObservedPod::default() },
    };
    let mut objects = desired_objects(desired, &owner(), &settings(), &ObservedBuildInputs::default());
    objects.push(endpoint_slice(&desired.name, &owner(), "shop-cluster", &[backend], Some(3), false));
    let [authority, certificate, key] = ["ca", "crt", "key"].map(str::to_owned);
    let certificates = ServerCertificates { authority, certificate, key };
    objects.push(credentials_secret(
        desired,
        &owner(),
        &GeneratedCredentials {
            user: "admin".to_owned(),
            password: "secret".to_owned(),
            certificates,
            domain: Default::default(),
        },
    ));
    objects
}

/// Asserts that `body` survives a round trip through its Kubernetes type, which would drop a misspelled
/// field.
fn assert_round_trips<K: Serialize + DeserializeOwned>(body: &Value) {
    let typed: K = serde_json::from_value(body.clone()).expect("the type takes it");
    let round_tripped = serde_json::to_value(&typed).expect("it is plain data");
    assert_covers("", &round_tripped, body);
}

fn assert_covers(path: &str, actual: &Value, expected: &Value) {
    match expected {
        Value::Object(fields) => {
            for (name, value) in fields {
                let empty = matches!(value, Value::Object(o) if o.is_empty())
                    || matches!(value, Value::Array(a) if a.is_empty());
                if !empty {
                    assert_covers(&format!("{path}.{name}"), &actual[name], value);
                }
            }
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                assert_covers(&format!("{path}[{index}]"), &actual[index], value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            assert_eq!(actual, expected, "{path}");
        }
    }
}

#[test]
fn objects_round_trip_through_kubernetes_types() {
    let desired = shop(|spec| {
        spec.storage.storage_class_name = Some("fast".to_owned());
        spec.parameters.insert("max_connections".to_owned(), IntOrString::Int(200));
        spec.instance_template.tolerations =
            vec![crds::cluster::Toleration { key: Some("db".to_owned()), ..Default::default() }];
        spec.instance_template.node_selector.insert("disk".to_owned(), "ssd".to_owned());
        spec.storage_template = full_scheduling_template();
    });
    let made =
        node_tls::PeerCertificates::new(&desired.name, None, Timestamp::UNIX_EPOCH).expect("certificates");
    let claim = volume_snapshots::restored_archive_claim(
        &desired,
        &owner(),
        "orders-monday-7",
        Some("monday"),
        "20Gi",
    );
    for object in
        all_objects(&desired).into_iter().chain(node_tls::secrets(&desired, &owner(), &made)).chain([claim])
    {
        match object.child.kind {
            ChildKind::StatefulSet => assert_round_trips::<StatefulSet>(&object.body),
            ChildKind::Service => assert_round_trips::<Service>(&object.body),
            ChildKind::EndpointSlice => assert_round_trips::<EndpointSlice>(&object.body),
            ChildKind::PodDisruptionBudget => assert_round_trips::<PodDisruptionBudget>(&object.body),
            ChildKind::Secret => assert_round_trips::<Secret>(&object.body),
            ChildKind::PersistentVolumeClaim => assert_round_trips::<PersistentVolumeClaim>(&object.body),
            ChildKind::VolumeSnapshot => unreachable!("it is of an extension, and not the cluster's"),
        }
    }
}

/// Returns a pod template that sets every scheduling field.
fn full_scheduling_template() -> PodTemplate {
    let node_term = json!({ "matchExpressions": [{ "key": "disk", "operator": "In", "values": ["ssd"] }] });
    let pods = json!({
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": { "matchLabels": { "app": "noisy" } },
        "namespaces": ["other"],
    });
    let template = json!({
        "affinity": {
            "nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [node_term] },
                "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 5, "preference": node_term }],
            },
            "podAntiAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": [pods],
                "preferredDuringSchedulingIgnoredDuringExecution": [{ "weight": 5, "podAffinityTerm": pods }],
            },
        },
        "topologySpreadConstraints": [{
            "topologyKey": "topology.kubernetes.io/zone",
            "maxSkew": 1,
            "whenUnsatisfiable": "DoNotSchedule",
            "minDomains": 3,
        }],
        "priorityClassName": "databases",
        "imagePullSecrets": [{ "name": "registry" }],
        "serviceAccountName": "shop",
    });
    serde_json::from_value(template).expect("they are its fields")
}

#[test]
fn scheduling_overrides_are_applied() {
    let desired = shop(|spec| spec.storage_template = full_scheduling_template());
    let pod = workload(&desired, "shop-storage")["spec"]["template"]["spec"].clone();
    assert_eq!(
        (&pod["priorityClassName"], &pod["serviceAccountName"]),
        (&json!("databases"), &json!("shop"))
    );
    assert_eq!(pod["imagePullSecrets"], json!([{ "name": "registry" }]));
    let spread = pod["topologySpreadConstraints"].as_array().expect("there are some");
    let hows: Vec<_> = spread.iter().map(|one| (&one["topologyKey"], &one["whenUnsatisfiable"])).collect();
    let expected = [
        (&json!("kubernetes.io/hostname"), &json!("ScheduleAnyway")),
        (&json!("topology.kubernetes.io/zone"), &json!("DoNotSchedule")),
    ];
    assert_eq!(hows, expected, "one replaces the operator's own");
    assert_eq!(spread[1]["labelSelector"], spread[0]["labelSelector"], "it counts the cluster's own pods");
}

#[test]
fn objects_have_cluster_owner_and_namespace() {
    for object in all_objects(&shop(|_| {})) {
        let metadata = &object.body["metadata"];
        assert_eq!(metadata["ownerReferences"][0]["uid"], "u-1", "{:?}", object.child);
        assert_eq!(metadata["namespace"], "prod");
        assert_eq!(metadata["labels"]["app.kubernetes.io/instance"], "shop");
    }
}

fn names(desired: &ValidatedCluster, kind: ChildKind) -> Vec<String> {
    let objects = desired_objects(desired, &owner(), &settings(), &ObservedBuildInputs::default());
    objects.into_iter().filter(|o| o.child.kind == kind).map(|o| o.child.name).collect()
}

#[test]
fn single_master_has_cluster_reader_and_instance_endpoints() {
    let services = names(&shop(|_| {}), ChildKind::Service);
    let expected =
        ["shop-storage", "shop-instances", "shop-cluster", "shop-cluster-ro", "shop-0", "shop-1", "shop-2"];
    assert_eq!(services, expected);
}

#[test]
fn multi_master_has_instance_endpoints_only() {
    let desired = shop(|spec| spec.mode = ClusterMode::MultiMaster);
    assert_eq!(
        names(&desired, ChildKind::Service),
        ["shop-storage", "shop-instances", "shop-0", "shop-1", "shop-2"]
    );
}

fn workload(desired: &ValidatedCluster, name: &str) -> Value {
    let objects = desired_objects(desired, &owner(), &settings(), &ObservedBuildInputs::default());
    let found = objects.into_iter().find(|o| o.child.kind == ChildKind::StatefulSet && o.child.name == name);
    found.expect("there is such a StatefulSet").body
}

fn command(body: &Value) -> String {
    let command = body["spec"]["template"]["spec"]["containers"][0]["command"].as_array();
    let words = command.expect("there is a command").iter().map(|word| word.as_str().unwrap_or_default());
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn storage_nodes_get_peer_dns_names() {
    let desired = shop(|spec| spec.storage.nodes = 3);
    assert_eq!(
        command(&workload(&desired, "shop-storage")),
        "borealis-node storage --id-from-hostname --cluster shop --mode single-master --nodes 3 \
         --peers shop-storage-0.shop-storage:7400,shop-storage-1.shop-storage:7400,shop-storage-2.shop-storage:7400 \
         --data-dir /data --listen 0.0.0.0:7400 --http 0.0.0.0:8080"
    );
}

#[test]
fn instances_get_parameters_and_password_file() {
    let desired = shop(|spec| {
        spec.storage.nodes = 3;
        spec.parameters.insert("max_connections".to_owned(), IntOrString::Int(200));
    });
    let command = command(&workload(&desired, "shop"));
    assert!(command.contains("--parameter max_connections=200"), "{command}");
    assert!(command.contains("--password-file /etc/borealis/credentials/password"), "{command}");
    assert!(
        command.contains("--name-from-hostname --cluster shop --mode single-master --storage shop-storage-0")
    );
}

#[test]
fn promotion_tiers_are_passed_as_a_list() {
    let desired = shop(|spec| _ = spec.promotion_tiers.insert("shop-2".to_owned(), 0));
    let body = workload(&desired, "shop");
    let variables = &body["spec"]["template"]["spec"]["containers"][0]["env"];
    assert_eq!(variables[2], json!({ "name": "BOREALIS_TIERS", "value": "shop-2=0" }));
}

#[test]
fn only_instances_get_the_generation_of_their_settings() {
    let pinned =
        ObservedBuildInputs { settings_generation: "u-1:7".parse().ok(), ..ObservedBuildInputs::default() };
    let variable = json!({ "name": "BOREALIS_SETTINGS_GENERATION", "value": "u-1:7" }).to_string();
    let mut objects = desired_objects(&shop(|_| {}), &owner(), &settings(), &pinned);
    objects.retain(|object| object.body["spec"]["template"].to_string().contains(&variable));
    assert_eq!(Vec::from_iter(objects.iter().map(|object| object.child.name.as_str())), ["shop"]);
}

#[test]
fn scaling_does_not_change_pod_template() {
    for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
        let template = |instances| {
            let desired = shop(|spec| {
                (spec.mode, spec.instances) = (mode, instances);
                if mode == ClusterMode::SingleMaster {
                    spec.promotion_tiers.insert("shop-2".to_owned(), 0);
                }
            });
            workload(&desired, "shop")["spec"]["template"].clone()
        };
        assert_eq!(template(2), template(4));
    }
}

#[test]
fn pods_meet_the_restricted_security_standard() {
    for name in ["shop", "shop-storage"] {
        let body = workload(&shop(|_| {}), name);
        let pod = &body["spec"]["template"]["spec"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
        let container = &pod["containers"][0]["securityContext"];
        assert_eq!(container["allowPrivilegeEscalation"], false);
        assert_eq!(container["readOnlyRootFilesystem"], true);
        assert_eq!(container["capabilities"]["drop"], json!(["ALL"]));
    }
}

#[test]
fn user_labels_cannot_override_selector_labels() {
    let desired = shop(|spec| {
        let labels = &mut spec.instance_template.labels;
        labels.insert("team".to_owned(), "web".to_owned());
        labels.insert("app.kubernetes.io/instance".to_owned(), "other".to_owned());
    });
    let body = workload(&desired, "shop");
    let labels = &body["spec"]["template"]["metadata"]["labels"];
    assert_eq!((&labels["team"], &labels["app.kubernetes.io/instance"]), (&json!("web"), &json!("shop")));
}

#[test]
fn disruption_budget_preserves_write_quorum() {
    for (nodes, spare) in [(6, 2), (3, 1)] {
        let desired = shop(|spec| spec.storage.nodes = nodes);
        let budget = disruption_budget::storage_disruption_budget(&desired, &owner());
        assert_eq!(budget.body["spec"]["maxUnavailable"], spare);
    }
}

#[test]
fn object_hashes_are_deterministic() {
    let hashes = || all_objects(&shop(|_| {})).iter().map(DesiredObject::hash).collect::<Vec<_>>();
    assert_eq!(hashes(), hashes());
}
