//! On an API server that only keeps what it is given.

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

/// Objects by their paths.
#[derive(Default)]
struct Server {
    objects: Mutex<BTreeMap<String, Value>>,
    /// So many changes come too late: somebody else was quicker.
    races: Mutex<u32>,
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

/// What is given as text is kept in base64.
fn encode(object: &mut Value) {
    let Some(Value::Object(texts)) = object.as_object_mut().and_then(|object| object.remove("stringData"))
    else {
        return;
    };
    for (name, text) in texts {
        object["data"][name] = json!(ByteString(text.as_str().expect("it is a text").as_bytes().to_vec()));
    }
}

impl Server {
    fn answer(&self, method: &Method, path: &str, body: &[u8]) -> (StatusCode, Value) {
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
                let of_kind = objects.iter().filter(|(place, _)| place.starts_with(&format!("{path}/")));
                let items: Vec<Value> = of_kind.map(|(_, object)| object.clone()).collect();
                (
                    StatusCode::OK,
                    json!({ "apiVersion": "v1", "kind": "List", "metadata": {}, "items": items }),
                )
            }
            "POST" => {
                let mut object = body();
                let place = format!("{path}/{}", object["metadata"]["name"].as_str().expect("a name"));
                object["metadata"]["uid"] = place.clone().into();
                object["metadata"]["resourceVersion"] = version.into();
                encode(&mut object);
                if objects.contains_key(&place) {
                    return failed(StatusCode::CONFLICT);
                }
                objects.insert(place, object.clone());
                (StatusCode::CREATED, object)
            }
            "DELETE" => {
                objects.retain(|place, _| !place.starts_with(path));
                (StatusCode::OK, json!({ "kind": "Status", "apiVersion": "v1", "status": "Success" }))
            }
            method => {
                let Some(object) = objects.get_mut(path) else { return failed(StatusCode::NOT_FOUND) };
                if method == "PATCH" {
                    let (patch, mut races) = (body(), self.races.lock());
                    if *races > 0 && patch["metadata"]["resourceVersion"].is_string() {
                        *races -= 1;
                        return failed(StatusCode::CONFLICT);
                    }
                    merge(object, patch);
                    encode(object);
                }
                (StatusCode::OK, object.clone())
            }
        }
    }

    /// The operator says this of a cluster.
    fn tell(&self, cluster: &str, status: Value) {
        let mut objects = self.objects.lock();
        let mut all = objects.iter_mut();
        let (_, found) = all
            .find(|(place, _)| place.ends_with(&format!("/auroraclusters/{cluster}")))
            .expect("it is there");
        merge(found, json!({ "status": status }));
    }

    fn object(&self, kind: &str, name: &str) -> Option<Value> {
        let objects = self.objects.lock();
        objects
            .iter()
            .find(|(place, _)| place.ends_with(&format!("/{kind}/{name}")))
            .map(|(_, one)| one.clone())
    }

    fn text(&self, secret: &str, key: &str) -> String {
        let secret = self.object("secrets", secret).expect("it is there");
        let ByteString(bytes) = serde_json::from_value(secret["data"][key].clone()).expect("it has that key");
        String::from_utf8(bytes).expect("it is a text")
    }
}

fn clusters() -> (Runtime, Arc<Server>, Clusters) {
    let runtime = Runtime::new().expect("a runtime");
    let server = Arc::new(Server::default());
    let served = server.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let served = served.clone();
        async move {
            let (head, body) = request.into_parts();
            let body: Bytes = body.collect_bytes().await.expect("it is whole");
            let (status, answer) = served.answer(&head.method, head.uri.path(), &body);
            let answer = Response::builder().status(status).body(Body::from(answer.to_string().into_bytes()));
            Ok::<_, Infallible>(answer.expect("it is well-formed"))
        }
    });
    let client = {
        let _inside = runtime.enter();
        Client::new(service, "prod")
    };
    let template = AuroraClusterSpec {
        parameters: parameters::written(&[("a".into(), "1".into())].into()),
        ..Default::default()
    };
    let clusters = Clusters::new(client, "prod", template, runtime.handle().clone());
    (runtime, server, clusters)
}

fn new(name: &str) -> NewCluster {
    NewCluster {
        name: name.to_owned(),
        multi_master: false,
        user: "boss".to_owned(),
        password: Some("100%".to_owned()),
        database: Some("sales".to_owned()),
        parameters: [("max_connections".to_owned(), "77".to_owned())].into(),
        port: None,
        backtrack_window: 86_400,
        from: None,
    }
}

#[test]
fn a_cluster_begins_without_instances_and_with_the_password_that_it_was_given() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    let resource = server.object("auroraclusters", "shop").expect("it is there");
    let spec = &resource["spec"];
    assert_eq!(
        (&spec["hibernated"], &spec["database"], &spec["backtrackWindow"]),
        (&true.into(), &"sales".into(), &"24h".into())
    );
    assert_eq!(spec["parameters"], json!({ "a": "1", "max_connections": "77" }));
    assert!(resource["metadata"]["annotations"].get(ANNOTATION_PAUSED).is_none(), "the operator may begin");
    assert_eq!(server.text("shop-admin", "username"), "boss");
    assert_eq!(
        server.text("shop-admin", "uri"),
        "mysql://boss:100%25@shop-cluster.prod.svc.cluster.local:3306/sales"
    );
    let seen = clusters.clusters().remove(0);
    assert_eq!((seen.state, seen.user.as_str(), seen.instances.len()), (State::Available, "boss", 0));
    clusters.change_password("shop", "new").expect("it is changed");
    assert_eq!(server.text("shop-admin", "password"), "new");
    assert!(server.text("shop-admin", "uri").contains("boss:new@"));
    clusters.change_password("shop", "a b+c").expect("it is changed");
    assert!(server.text("shop-admin", "uri").contains("boss:a%20b%2Bc@"));
}

#[test]
fn where_its_secret_cannot_be_made_a_cluster_is_not_either() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    server.objects.lock().retain(|place, _| !place.ends_with("/auroraclusters/shop"));
    assert!(clusters.create(new("shop")).is_err());
    assert_eq!(server.object("auroraclusters", "shop"), None);
}

#[test]
fn a_change_is_made_again_where_somebody_else_was_quicker() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    *server.races.lock() = 3;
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
    assert_eq!(clusters.clusters()[0].state, State::Stopping);
}

#[test]
fn what_kubernetes_has_not_is_refused() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    assert!(clusters.stop("shop").expect_err("nothing runs").contains("no instances"));
    assert!(clusters.create(NewCluster { port: Some(3307), ..new("other") }).is_err());
    assert!(clusters.create(new("other-storage")).expect_err("the name").contains("-storage"));
    assert!(clusters.take_snapshot("shop", "monday").is_err());
    let from = |origin| NewCluster { from: Some(origin), ..new("copy") };
    clusters.create(from(Origin::Cluster("shop".to_owned()))).expect("its history is kept");
    let copy = server.object("auroraclusters", "copy").expect("it is there");
    assert_eq!(copy["spec"]["bootstrap"]["pointInTime"]["cluster"], "shop");
    assert_eq!(server.text("copy-admin", "password"), "100%", "that of the source");
    clusters.create(NewCluster { backtrack_window: 0, ..new("plain") }).expect("it is made");
    clusters
        .create(NewCluster { name: "copy-2".to_owned(), ..from(Origin::Cluster("plain".to_owned())) })
        .expect("its history is kept from now on");
    let plain = server.object("auroraclusters", "plain").expect("it is there");
    assert_eq!(plain["spec"]["backtrackWindow"], "24h");
}

fn names(clusters: &Clusters) -> Vec<(String, bool)> {
    let Snapshots::All(all) = clusters.snapshots() else { panic!("the server answers") };
    all.into_iter().map(|one| (one.name, one.complete)).collect()
}

#[test]
fn snapshots_are_the_operator_s_and_stay_for_whom_they_are_needed() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(NewCluster { backtrack_window: 0, ..new("shop") }).expect("it is made");
    assert!(clusters.take_snapshot("shop", "monday").expect_err("nothing runs").contains("no instance"));
    clusters.add_instance("shop", "a", 1).expect("there is room");
    clusters.take_snapshot("shop", "monday").expect("it is ordered");
    let shop = || server.object("auroraclusters", "shop").expect("it is there");
    assert_eq!(shop()["metadata"]["annotations"][ANNOTATION_SNAPSHOT], "monday");
    assert_eq!(shop()["spec"]["backtrackWindow"], "24h", "snapshots are made of the history");
    assert_eq!(names(&clusters), [("monday".to_owned(), false)]);
    assert!(clusters.take_snapshot("shop", "tuesday").expect_err("one at a time").contains("monday"));
    let time = "2026-12-24T08:30:00Z";
    let there = |names: &[&str]| {
        let all: Vec<_> = names.iter().map(|name| json!({ "name": name, "time": time })).collect();
        server.tell("shop", json!({ "snapshots": all, "snapshotMade": "monday" }));
    };
    there(&["scheduled-2026-12-24-03-00", "monday"]);
    let scheduled = ("rds:shop-2026-12-24-03-00".to_owned(), true);
    assert_eq!(names(&clusters), [scheduled.clone(), ("monday".to_owned(), true)]);
    let origin = |name: &str| Some(Origin::Snapshot(name.to_owned()));
    clusters.create(NewCluster { from: origin("monday"), ..new("copy") }).expect("it is complete");
    let begins = server.object("auroraclusters", "copy").expect("it is there")["spec"]["bootstrap"].clone();
    assert_eq!(begins, json!({ "snapshot": { "cluster": "shop", "name": "monday" } }));
    assert!(clusters.delete_snapshot("monday").expect_err("it is needed").contains("copy"));
    assert!(clusters.delete("shop", None).expect_err("it is needed").contains("copy"));
    server.tell("copy", json!({ "conditions": [{ "type": "Bootstrapped", "status": "True" }] }));
    assert!(clusters.delete("shop", None).expect_err("it would go as well").contains("monday"));
    clusters.delete_snapshot("monday").expect("nobody needs it");
    assert_eq!(shop()["metadata"]["annotations"][ANNOTATION_DELETE_SNAPSHOT], "monday");
    assert_eq!(names(&clusters), [scheduled]);
    clusters.delete("shop", None).expect("what the schedule has made goes with it");
}

#[test]
fn a_snapshot_that_cannot_be_made_keeps_its_cluster_and_can_be_deleted() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    clusters.add_instance("shop", "a", 1).expect("there is room");
    clusters.take_snapshot("shop", "last").expect("it is ordered");
    assert!(clusters.delete("shop", Some("last")).expect_err("it would be lost").contains("last"));
    assert!(clusters.delete_snapshot("last").expect_err("it may succeed").contains("still being made"));
    let trouble = json!({ "type": "Snapshots", "status": "False", "reason": "SnapshotTrouble" });
    server.tell("shop", json!({ "conditions": [trouble] }));
    clusters.delete_snapshot("last").expect("the request is withdrawn");
    assert_eq!(names(&clusters), []);
    assert!(server.object("auroraclusters", "shop").is_some());
}

#[test]
fn custom_endpoints_follow_their_instances_into_other_pods() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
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
    assert_eq!(pods("reports"), json!([]), "to nobody, not to all");
    clusters.set_endpoints("shop", vec![], "reports").expect("it is there");
    assert_eq!(known(), [endpoint("others", &[], true)]);
}

#[test]
fn a_deleted_cluster_is_there_until_its_pods_are_gone() {
    let (_runtime, server, clusters) = clusters();
    clusters.create(new("shop")).expect("it is made");
    let pod = json!({ "metadata": { "name": "shop-0", "labels": { LABEL_INSTANCE: "shop" } } });
    server.answer(&Method::POST, "/api/v1/namespaces/prod/pods", pod.to_string().as_bytes());
    clusters.delete("shop", None).expect("it is there");
    assert_eq!(clusters.clusters()[0].state, State::Deleting);
    server.answer(&Method::DELETE, "/api/v1/namespaces/prod/pods/shop-0", b"");
    assert_eq!(clusters.clusters(), []);
}
