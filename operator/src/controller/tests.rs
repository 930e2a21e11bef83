//! Runs whole reconciliations against a mock API server.

pub(crate) mod api_server;
mod blockers;
mod operations;
mod reserved_names;

use axum::http::Method;
use crds::cluster::{API_VERSION, KIND};
use kube::core::DeserializeGuard;
use serde_json::{Value, json};

use super::*;
use crate::metrics::OperatorMetrics;
use api_server::MockApiServer;

const SECRET: &str = "/api/v1/namespaces/prod/secrets/shop-admin";

fn cluster_path() -> String {
    format!("/apis/{API_VERSION}/namespaces/prod/auroraclusters/shop")
}

/// An operator, and an API server that holds the cluster `shop`.
struct Fixture {
    server: MockApiServer,
    context: Arc<Context>,
}

impl Fixture {
    fn new(spec: Value) -> Fixture {
        let server = MockApiServer::default();
        let metadata = json!({ "name": "shop", "namespace": "prod", "uid": "uid-shop", "generation": 1 });
        let cluster = json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec });
        server.write(&cluster_path(), cluster);
        let metrics = Arc::new(OperatorMetrics::new());
        let context = Arc::new(Context::new(server.client(), build::tests::settings(), metrics));
        Fixture { server, context }
    }

    fn cluster(&self) -> Value {
        self.server.get(&cluster_path()).unwrap()
    }

    /// Reconciles a copy of the resource, which may be stale.
    async fn reconcile_copy(&self, cluster: Value) -> Action {
        let cluster = DeserializeGuard(Ok(serde_json::from_value(cluster).unwrap()));
        reconcile(Arc::new(cluster), self.context.clone()).await.unwrap()
    }

    async fn reconcile(&self) -> Action {
        self.reconcile_copy(self.cluster()).await
    }

    fn stateful_sets(&self) -> Vec<Value> {
        self.server.find("/statefulsets/")
    }

    fn event_count(&self, reason: &str) -> usize {
        self.server.find("/events/").iter().filter(|event| event["reason"] == reason).count()
    }
}

#[tokio::test]
async fn new_cluster_gets_its_defaults_secrets_workloads_and_status() {
    let fixture = Fixture::new(json!({ "instances": 2 }));
    assert_eq!(fixture.reconcile().await, Action::requeue(RESYNC_INTERVAL));
    let cluster = fixture.cluster();
    assert_eq!(cluster["spec"]["image"], fixture.context.settings.image);
    assert_eq!(cluster["spec"]["tls"]["betweenNodes"], "Required");
    assert_eq!(cluster["status"]["phase"], "Creating");
    assert_eq!(fixture.server.find("/secrets/").len(), 3, "credentials, CA and node certificates");
    let replicas: Vec<Value> =
        fixture.stateful_sets().iter().map(|set| set["spec"]["replicas"].clone()).collect();
    assert_eq!(replicas, [2, 6]);
}

#[tokio::test]
async fn secret_is_created_after_a_version_conflict_stops_the_plan() {
    let fixture = Fixture::new(json!({}));
    let stale = fixture.cluster();
    fixture.server.write(&cluster_path(), json!({ "metadata": { "labels": { "team": "a" } } }));
    assert_eq!(fixture.reconcile_copy(stale).await, Action::requeue(RETRY_DELAY));
    assert_eq!((fixture.server.get(SECRET), fixture.stateful_sets().len()), (None, 0));

    fixture.reconcile().await;
    assert!(fixture.server.get(SECRET).is_some());
    assert_eq!(fixture.stateful_sets().len(), 2);
}

#[tokio::test]
async fn secret_is_created_once_and_cached_only_after_it_was_read() {
    let fixture = Fixture::new(json!({}));
    for _ in 0..3 {
        fixture.reconcile().await;
    }
    assert_eq!(fixture.server.requests_for(SECRET), [Method::GET, Method::GET]);
    assert_eq!(fixture.event_count("CredentialsCreated"), 1);
}

#[tokio::test]
async fn clone_creates_nothing_and_polls_while_its_source_is_missing() {
    let fixture = Fixture::new(json!({ "bootstrap": { "pointInTime": { "cluster": "orders" } } }));
    assert_eq!(fixture.reconcile().await, Action::requeue(FAST_POLL_INTERVAL));
    assert_eq!((fixture.server.get(SECRET), fixture.stateful_sets().len()), (None, 0));
    let conditions = fixture.cluster()["status"]["conditions"].to_string();
    assert!(conditions.contains("source cluster orders not found"), "{conditions}");
}

#[tokio::test]
async fn invalid_spec_is_reported_once_and_creates_no_workloads() {
    let fixture = Fixture::new(json!({ "instances": 99 }));
    for _ in 0..2 {
        assert_eq!(fixture.reconcile().await, Action::requeue(RESYNC_INTERVAL));
    }
    assert_eq!(fixture.event_count("InvalidSpec"), 1);
    assert_eq!(fixture.stateful_sets().len(), 0);
}

#[tokio::test]
async fn uninstall_asks_only_clusters_with_auto_pause_to_resume() {
    let fixture = Fixture::new(json!({}));
    let client = fixture.server.client();
    crate::uninstall::resume_clusters(&client, Some("prod")).await.unwrap();
    assert_eq!(fixture.server.requests_for(&cluster_path()), [] as [Method; 0]);

    let paused = json!({ "stage": "Paused", "since": "", "generation": 1 });
    fixture.server.write(&cluster_path(), json!({ "status": { "autoPause": paused } }));
    let stages = crate::uninstall::request_resume(&client, Some("prod")).await.unwrap();
    assert_eq!(stages, [("prod/shop".to_owned(), crds::auto_pause::AutoPauseStage::Paused)]);
    assert_eq!(fixture.cluster()["metadata"]["annotations"][crds::names::ANNOTATION_RESUME], "true");
}
