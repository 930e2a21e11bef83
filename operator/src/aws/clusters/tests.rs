//! Tests against a fake API server that only stores objects.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Bytes;
use axum::http::{Method, Request, Response, StatusCode};
use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use k8s_openapi::ByteString;
use kube::client::Body;
use tokio::runtime::Runtime;

use super::*;
use crate::controller::observe::random_token;

/// An in-memory API server that stores objects by URL path.
#[derive(Default)]
struct FakeApiServer {
    objects: Mutex<BTreeMap<String, Value>>,
    /// Number of upcoming patches that fail with a conflict.
    pending_conflicts: Mutex<u32>,
}

fn merge(into: &mut Value, patch: Value) {
    let Value::Object(fields) = patch else {
        *into = patch;
        return;
    };
    if !into.is_object() {
        *into = json!({});
    }
    for (name, value) in fields {
        match value {
            Value::Null => drop(into.as_object_mut().expect("it is one").remove(&name)),
            value => merge(&mut into[name], value),
        }
    }
}

/// Converts `stringData` to base64-encoded `data`, as the API server does.
fn encode_string_data(object: &mut Value) {
    let Some(Value::Object(texts)) = object.as_object_mut().and_then(|object| object.remove("stringData"))
    else {
        return;
    };
    for (name, text) in texts {
        object["data"][name] = json!(ByteString(text.as_str().expect("it is a text").as_bytes().to_vec()));
    }
}

impl FakeApiServer {
    fn respond(&self, method: &Method, path: &str, body: &[u8]) -> (StatusCode, Value) {
        let mut objects = self.objects.lock();
        let body = || serde_json::from_slice::<Value>(body).expect("it is JSON");
        let failed = |code: StatusCode| {
            (code, json!({ "status": "Failure", "code": code.as_u16(), "message": code.to_string() }))
        };
        // …/namespaces/NAMESPACE/KIND[/NAME]
        let collection = path.split("/namespaces/").nth(1).expect("it has one").split('/').count() == 2;
        let version = (objects.len() + 1).to_string();
        match method.as_str() {
            "GET" if collection => {
                let of_kind =
                    objects.iter().filter(|(object_path, _)| object_path.starts_with(&format!("{path}/")));
                let items: Vec<Value> = of_kind.map(|(_, object)| object.clone()).collect();
                (
                    StatusCode::OK,
                    json!({ "apiVersion": "v1", "kind": "List", "metadata": {}, "items": items }),
                )
            }
            "POST" => {
                let mut object = body();
                let object_path = format!("{path}/{}", object["metadata"]["name"].as_str().expect("a name"));
                object["metadata"]["uid"] = random_token(16).expect("randomness").into();
                object["metadata"]["resourceVersion"] = version.into();
                encode_string_data(&mut object);
                if objects.contains_key(&object_path) {
                    return failed(StatusCode::CONFLICT);
                }
                objects.insert(object_path, object.clone());
                (StatusCode::CREATED, object)
            }
            "DELETE" => {
                objects.retain(|object_path, _| !object_path.starts_with(path));
                (StatusCode::OK, json!({ "kind": "Status", "apiVersion": "v1", "status": "Success" }))
            }
            method => {
                let Some(object) = objects.get_mut(path) else { return failed(StatusCode::NOT_FOUND) };
                if method == "PATCH" {
                    let (patch, mut pending_conflicts) = (body(), self.pending_conflicts.lock());
                    if *pending_conflicts > 0 && patch["metadata"]["resourceVersion"].is_string() {
                        *pending_conflicts -= 1;
                        return failed(StatusCode::CONFLICT);
                    }
                    merge(object, patch);
                    encode_string_data(object);
                }
                (StatusCode::OK, object.clone())
            }
        }
    }

    /// Sets a cluster's status, as the operator would.
    fn set_status(&self, cluster: &str, status: Value) {
        let mut objects = self.objects.lock();
        let mut all = objects.iter_mut();
        let (_, found) = all
            .find(|(object_path, _)| object_path.ends_with(&format!("/auroraclusters/{cluster}")))
            .expect("it is there");
        merge(found, json!({ "status": status }));
    }

    fn object(&self, kind: &str, name: &str) -> Option<Value> {
        let objects = self.objects.lock();
        objects
            .iter()
            .find(|(object_path, _)| object_path.ends_with(&format!("/{kind}/{name}")))
            .map(|(_, one)| one.clone())
    }

    fn secret_value(&self, secret: &str, key: &str) -> String {
        let secret = self.object("secrets", secret).expect("it is there");
        let ByteString(bytes) = serde_json::from_value(secret["data"][key].clone()).expect("it has that key");
        String::from_utf8(bytes).expect("it is a text")
    }
}

fn clusters() -> (Runtime, Arc<FakeApiServer>, KubernetesPlatform) {
    let runtime = Runtime::new().expect("a runtime");
    let server = Arc::new(FakeApiServer::default());
    let served = server.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let served = served.clone();
        async move {
            let (head, body) = request.into_parts();
            let body: Bytes = body.collect_bytes().await.expect("it is whole");
            let (status, response) = served.respond(&head.method, head.uri.path(), &body);
            let response =
                Response::builder().status(status).body(Body::from(response.to_string().into_bytes()));
            Ok::<_, Infallible>(response.expect("it is well-formed"))
        }
    });
    let client = {
        let _inside = runtime.enter();
        Client::new(service, "prod")
    };
    let template = AuroraClusterSpec {
        parameters: parameters::to_spec_parameters(&[("a".into(), "1".into())].into()),
        ..Default::default()
    };
    let clusters = KubernetesPlatform::new(
        client,
        "prod",
        "k8s.example".parse().expect("a domain"),
        template,
        runtime.handle().clone(),
    );
    (runtime, server, clusters)
}

fn new_cluster(name: &str) -> NewCluster {
    NewCluster {
        name: name.to_owned(),
        multi_master: false,
        user: "boss".to_owned(),
        password: Some("100%".to_owned()),
        database: Some("sales".to_owned()),
        parameters: [("max_connections".to_owned(), "77".to_owned())].into(),
        port: None,
        backtrack_window: 86_400,
        deletion_protection: None,
        auto_pause: None,
        from: None,
    }
}

#[test]
fn new_cluster_has_no_instances_and_uses_given_password() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    let resource = server.object("auroraclusters", "shop").expect("it is there");
    let spec = &resource["spec"];
    assert_eq!(
        (&spec["hibernated"], &spec["database"], &spec["backtrackWindow"]),
        (&true.into(), &"sales".into(), &"24h".into())
    );
    assert_eq!(spec["parameters"], json!({ "a": "1", "max_connections": "77" }));
    assert!(resource["metadata"]["annotations"].get(ANNOTATION_PAUSED).is_none(), "the operator may begin");
    assert_eq!(server.secret_value("shop-admin", "username"), "boss");
    assert_eq!(
        server.secret_value("shop-admin", "uri"),
        "mysql://boss:100%25@shop-cluster.prod.svc.k8s.example:3306/sales"
    );
    let observed = clusters.clusters().remove(0);
    assert_eq!(
        (observed.state, observed.user.as_str(), observed.instances.len()),
        (ResourceState::Available, "boss", 0)
    );
    clusters.change_password("shop", "new").expect("it is changed");
    assert_eq!(server.secret_value("shop-admin", "password"), "new");
    assert!(server.secret_value("shop-admin", "uri").contains("boss:new@"));
    clusters.change_password("shop", "a b+c").expect("it is changed");
    assert!(server.secret_value("shop-admin", "uri").contains("boss:a%20b%2Bc@"));
}

#[test]
fn cluster_is_deleted_if_secret_creation_fails() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    server.objects.lock().retain(|object_path, _| !object_path.ends_with("/auroraclusters/shop"));
    assert!(clusters.create(new_cluster("shop")).is_err());
    assert_eq!(server.object("auroraclusters", "shop"), None);
}

#[test]
fn patch_is_retried_on_conflict() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    *server.pending_conflicts.lock() = 3;
    clusters.add_instance("shop", "a", 0).expect("there is room");
    clusters.add_instance("shop", "b", 1).expect("there is room");
    let spec = server.object("auroraclusters", "shop").expect("it is there")["spec"].clone();
    assert_eq!((&spec["instances"], &spec["hibernated"]), (&2.into(), &false.into()));
    assert_eq!(spec["promotionTiers"], json!({ "shop-0": 0 }));
    clusters.fail_over("shop", Some("b")).expect("it is asked for");
    let notes =
        server.object("auroraclusters", "shop").expect("it is there")["metadata"]["annotations"].clone();
    assert_eq!(notes[ANNOTATION_FAILOVER_TO], "shop-1");
    clusters.stop("shop").expect("it has instances");
    assert_eq!(clusters.clusters()[0].state, ResourceState::Stopping);
}

#[test]
fn unsupported_operations_are_rejected() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    assert!(clusters.stop("shop").expect_err("nothing runs").to_string().contains("no instances"));
    assert!(clusters.create(NewCluster { port: Some(3307), ..new_cluster("other") }).is_err());
    assert!(
        clusters.create(new_cluster("other-storage")).expect_err("the name").to_string().contains("-storage")
    );
    assert!(clusters.take_snapshot("shop", "monday").is_err());
    let from = |origin| NewCluster { from: Some(origin), ..new_cluster("copy") };
    clusters.create(from(RestoreSource::LatestState("shop".to_owned()))).expect("its history is kept");
    let copy = server.object("auroraclusters", "copy").expect("it is there");
    assert_eq!(copy["spec"]["bootstrap"]["pointInTime"]["cluster"], "shop");
    assert_eq!(server.secret_value("copy-admin", "password"), "100%", "that of the source");
    clusters.create(NewCluster { backtrack_window: 0, ..new_cluster("plain") }).expect("it is made");
    clusters
        .create(NewCluster {
            name: "copy-2".to_owned(),
            ..from(RestoreSource::LatestState("plain".to_owned()))
        })
        .expect("its history is kept from now on");
    let plain = server.object("auroraclusters", "plain").expect("it is there");
    assert_eq!(plain["spec"]["backtrackWindow"], "24h");
}

fn names(clusters: &KubernetesPlatform) -> Vec<(String, bool)> {
    let SnapshotListing::All(all) = clusters.snapshots() else { panic!("the server answers") };
    all.into_iter().map(|one| (one.name, one.complete)).collect()
}

#[test]
fn snapshots_are_requested_from_operator_and_kept_while_needed() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(NewCluster { backtrack_window: 0, ..new_cluster("shop") }).expect("it is made");
    assert!(
        clusters
            .take_snapshot("shop", "monday")
            .expect_err("nothing runs")
            .to_string()
            .contains("no instance")
    );
    clusters.add_instance("shop", "a", 1).expect("there is room");
    clusters.take_snapshot("shop", "monday").expect("it is ordered");
    let shop = || server.object("auroraclusters", "shop").expect("it is there");
    assert_eq!(shop()["metadata"]["annotations"][ANNOTATION_SNAPSHOT], "monday");
    assert_eq!(shop()["spec"]["backtrackWindow"], "24h", "snapshots are made of the history");
    assert_eq!(names(&clusters), [("monday".to_owned(), false)]);
    assert!(
        clusters.take_snapshot("shop", "tuesday").expect_err("one at a time").to_string().contains("monday")
    );
    let time = "2026-12-24T08:30:00Z";
    let existing = |names: &[&str]| {
        let all: Vec<_> = names.iter().map(|name| json!({ "name": name, "time": time })).collect();
        server.set_status("shop", json!({ "snapshots": all, "snapshotMade": "monday" }));
    };
    existing(&["scheduled-2026-12-24-03-00", "monday"]);
    let scheduled = ("rds:shop-2026-12-24-03-00".to_owned(), true);
    assert_eq!(names(&clusters), [scheduled.clone(), ("monday".to_owned(), true)]);
    let origin = |name: &str| Some(RestoreSource::DbSnapshot(name.to_owned()));
    clusters.create(NewCluster { from: origin("monday"), ..new_cluster("copy") }).expect("it is complete");
    let begins = server.object("auroraclusters", "copy").expect("it is there")["spec"]["bootstrap"].clone();
    assert_eq!(begins, json!({ "snapshot": { "cluster": "shop", "name": "monday" } }));
    assert!(clusters.delete_snapshot("monday").expect_err("it is needed").to_string().contains("copy"));
    assert!(clusters.delete("shop", None).expect_err("it is needed").to_string().contains("copy"));
    server.set_status("copy", json!({ "conditions": [{ "type": "Bootstrapped", "status": "True" }] }));
    assert!(clusters.delete("shop", None).expect_err("it would go as well").to_string().contains("monday"));
    clusters.delete_snapshot("monday").expect("no cluster depends on it");
    assert_eq!(shop()["metadata"]["annotations"][ANNOTATION_DELETE_SNAPSHOT], "monday");
    assert_eq!(names(&clusters), [scheduled]);
    clusters.delete("shop", None).expect("what the schedule has made goes with it");
}

#[test]
fn stuck_snapshot_blocks_cluster_deletion_until_deleted() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    clusters.add_instance("shop", "a", 1).expect("there is room");
    clusters.take_snapshot("shop", "last").expect("it is ordered");
    assert!(
        clusters
            .take_final_snapshot("shop", "final")
            .expect_err("it would be lost")
            .to_string()
            .contains("last")
    );
    assert!(
        clusters
            .delete_snapshot("last")
            .expect_err("it may succeed")
            .to_string()
            .contains("still being created")
    );
    let failure = json!({ "type": "Snapshots", "status": "False", "reason": "SnapshotTrouble" });
    server.set_status("shop", json!({ "conditions": [failure] }));
    clusters.delete_snapshot("last").expect("the request is withdrawn");
    assert_eq!(names(&clusters), []);
    assert!(server.object("auroraclusters", "shop").is_some());
}

#[test]
fn custom_endpoints_follow_instances_to_other_pods() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    for name in ["a", "b", "c"] {
        clusters.add_instance("shop", name, 1).expect("there is room");
    }
    let endpoint = |name: &str, instances: &[&str], except| {
        let instances = instances.iter().map(|one| (*one).to_owned()).collect();
        CustomEndpoint { name: name.to_owned(), only_readers: except, instances, except }
    };
    let all = vec![endpoint("others", &["a"], true), endpoint("reports", &["a", "c"], false)];
    for one in &all {
        clusters.set_endpoints("shop", all.clone(), &one.name).expect("it is possible");
    }
    let spec = || server.object("auroraclusters", "shop").expect("it is there")["spec"]["endpoints"].clone();
    let pods = |field: &str| spec()[field]["instances"].clone();
    assert_eq!(spec()["others"], json!({ "except": ["shop-0"], "onlyReaders": true }));
    assert_eq!(pods("reports"), json!(["shop-0", "shop-2"]));
    let known = || -> Vec<CustomEndpoint> {
        clusters.endpoints().expect("the server answers").into_iter().map(|(_, one)| one).collect()
    };
    assert_eq!(known(), all);
    clusters.remove_instance("shop", "a").expect("it is there");
    assert_eq!(known(), [endpoint("others", &[], true), endpoint("reports", &["c"], false)]);
    assert_eq!(pods("reports"), json!(["shop-0"]), "the last one has moved there");
    clusters.remove_instance("shop", "c").expect("it is there");
    assert_eq!(pods("reports"), json!([]), "the endpoint has no instances, rather than all");
    clusters.set_endpoints("shop", vec![], "reports").expect("it is there");
    assert_eq!(known(), [endpoint("others", &[], true)]);
}

#[test]
fn deleted_cluster_is_listed_until_its_pods_terminate() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is made");
    let pod = json!({ "metadata": { "name": "shop-0", "labels": { LABEL_INSTANCE: "shop" } } });
    server.respond(&Method::POST, "/api/v1/namespaces/prod/pods", pod.to_string().as_bytes());
    clusters.delete("shop", None).expect("it is there");
    assert_eq!(clusters.clusters()[0].state, ResourceState::Deleting);
    server.respond(&Method::DELETE, "/api/v1/namespaces/prod/pods/shop-0", b"");
    assert_eq!(clusters.clusters(), []);
}

#[test]
fn deletion_protection_is_the_field_of_the_spec() {
    let (_runtime, server, clusters) = clusters();
    clusters
        .create(NewCluster { deletion_protection: Some(true), ..new_cluster("shop") })
        .expect("it is valid");
    let in_spec =
        || server.object("auroraclusters", "shop").expect("it exists")["spec"]["deletionProtection"].clone();
    assert_eq!((in_spec(), clusters.clusters()[0].deletion_protection), (json!(true), Some(true)));
    clusters.set_deletion_protection("shop", false).expect("the cluster exists");
    assert_eq!((in_spec(), clusters.clusters()[0].deletion_protection), (json!(false), Some(false)));
}

const CLAIMS: &str = "/api/v1/namespaces/prod/persistentvolumeclaims";

/// Creates `shop` with a PVC and deletes it with the final snapshot `last`. Returns the name of the holder.
fn delete_with_final_snapshot(server: &FakeApiServer, clusters: &KubernetesPlatform) -> String {
    clusters.create(NewCluster { backtrack_window: 0, ..new_cluster("shop") }).expect("it is valid");
    let claim = json!({ "metadata": { "name": "data-shop-storage-0" } });
    server.respond(&Method::POST, CLAIMS, claim.to_string().as_bytes());
    clusters.take_final_snapshot("shop", "last").expect("the cluster has no snapshots");
    clusters.delete("shop", Some("last")).expect("the deletion starts");
    let all = clusters.list_resources().expect("the server responds");
    all.iter().map(ResourceExt::name_any).find(|name| name != "shop").expect("a holder exists")
}

fn continue_operations(clusters: &KubernetesPlatform) {
    clusters.clusters_with_operations().iter().for_each(|cluster| clusters.continue_operations(cluster));
}

fn complete_final_snapshot(server: &FakeApiServer, holder: &str) {
    let status = json!({
        "snapshots": [{ "name": "last", "time": "2026-12-24T08:30:00Z" }],
        "conditions": [{ "type": "Bootstrapped", "status": "True" }],
    });
    server.set_status(holder, status);
}

fn is_hibernated(server: &FakeApiServer, cluster: &str) -> bool {
    server.object("auroraclusters", cluster).expect("it exists")["spec"]["hibernated"] == true
}

#[test]
fn final_snapshot_outlives_its_cluster_and_can_be_restored_under_the_same_name() {
    let (_runtime, server, clusters) = clusters();
    let holder = delete_with_final_snapshot(&server, &clusters);
    continue_operations(&clusters);
    let listed: Vec<_> =
        clusters.clusters().into_iter().map(|one| (one.name, one.state, one.instances)).collect();
    assert_eq!(listed, [("shop".to_owned(), ResourceState::Deleting, vec![])]);
    assert_eq!(names(&clusters), [("last".to_owned(), false)]);
    assert!(
        !is_hibernated(&server, "shop")
            && clusters.get_resource("shop").expect("it exists").spec.has_archive()
    );

    complete_final_snapshot(&server, &holder);
    continue_operations(&clusters);
    assert_eq!(
        (clusters.clusters(), server.object("persistentvolumeclaims", "data-shop-storage-0")),
        (vec![], None)
    );
    continue_operations(&clusters);
    assert!(is_hibernated(&server, &holder));
    let SnapshotListing::All(snapshots) = clusters.snapshots() else { panic!("the server responds") };
    assert_eq!((snapshots[0].cluster.as_str(), snapshots[0].complete), ("shop", true));

    // Kubernetes would collect the deleted cluster's Secret.
    server.respond(&Method::DELETE, "/api/v1/namespaces/prod/secrets/shop-admin", b"");
    let from = Some(RestoreSource::DbSnapshot("last".to_owned()));
    clusters
        .create(NewCluster { from, password: None, ..new_cluster("shop") })
        .expect("the snapshot is complete");
    assert_eq!(server.secret_value("shop-admin", "password"), "100%");
    continue_operations(&clusters);
    assert!(!is_hibernated(&server, &holder));
    assert!(
        clusters.delete_snapshot("last").expect_err("it is needed").to_string().contains("being restored")
    );
    server.set_status("shop", json!({ "conditions": [{ "type": "Bootstrapped", "status": "True" }] }));
    continue_operations(&clusters);
    assert!(is_hibernated(&server, &holder));
    clusters.delete_snapshot("last").expect("no cluster depends on it");
    assert_eq!((server.object("auroraclusters", &holder), clusters.clusters().len()), (None, 1));
}

#[test]
fn deleting_an_incomplete_final_snapshot_cancels_the_deletion() {
    let (_runtime, server, clusters) = clusters();
    delete_with_final_snapshot(&server, &clusters);
    clusters.delete_snapshot("last").expect("the snapshot exists");
    continue_operations(&clusters);
    let shop = clusters.clusters().remove(0);
    assert_eq!(
        (shop.state, shop.instances, is_hibernated(&server, "shop")),
        (ResourceState::Available, vec![], true)
    );
}

#[test]
fn cluster_that_is_protected_during_its_final_snapshot_is_kept() {
    let (_runtime, server, clusters) = clusters();
    let holder = delete_with_final_snapshot(&server, &clusters);
    clusters.set_deletion_protection("shop", true).expect("the cluster exists");
    complete_final_snapshot(&server, &holder);
    continue_operations(&clusters);
    assert!(server.object("auroraclusters", "shop").is_some());
    assert!(server.object("persistentvolumeclaims", "data-shop-storage-0").is_some());
}

#[test]
fn auto_pause_is_set_in_the_spec_and_only_a_paused_cluster_is_resumed() {
    let (_runtime, server, clusters) = clusters();
    let auto_pause = Some(Duration::from_secs(300));
    clusters.create(NewCluster { auto_pause, ..new_cluster("shop") }).expect("it is valid");
    clusters.add_instance("shop", "a", 1).expect("the cluster exists");
    let resource = || server.object("auroraclusters", "shop").expect("it exists");
    assert_eq!(resource()["spec"]["autoPause"], json!({ "after": "300s" }));
    for (stage, is_paused, is_requested) in
        [("Active", false, false), ("Resuming", true, false), ("Paused", true, true)]
    {
        server.set_status("shop", json!({ "autoPause": { "stage": stage } }));
        assert_eq!(clusters.resume_if_paused("shop").expect("the cluster exists"), is_paused, "{stage}");
        let annotation = &resource()["metadata"]["annotations"][crds::names::ANNOTATION_RESUME];
        assert_eq!(annotation.is_string(), is_requested, "{stage}");
    }
    clusters.set_auto_pause("shop", None).expect("the cluster exists");
    assert_eq!(resource()["spec"].get("autoPause"), None);
}

#[test]
fn backtrack_window_changes_but_is_not_removed_from_under_snapshots() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new_cluster("shop")).expect("it is valid");
    let window =
        || server.object("auroraclusters", "shop").expect("it exists")["spec"]["backtrackWindow"].clone();
    server.set_status("shop", json!({ "snapshots": [{ "name": "monday", "time": "2026-12-24T08:30:00Z" }] }));
    clusters.set_backtrack_window("shop", 3_600).expect("the archive stays");
    let refusal = clusters.set_backtrack_window("shop", 0).expect_err("the snapshot needs the archive");
    assert!(refusal.to_string().contains("delete monday first"), "{refusal}");
    assert_eq!(window(), "60m");
    server.set_status("shop", json!({ "snapshots": [] }));
    clusters.set_backtrack_window("shop", 0).expect("nothing needs the archive");
    assert_eq!(window(), Value::Null);
}
