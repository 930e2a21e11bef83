//! Tests green's manifest and the status, and runs whole reconciliations against a mock API server.

use crds::blue_green::DeploymentState::{self, *};
use crds::blue_green::{AuroraBlueGreenStatus, FINALIZER};
use crds::cluster::{API_VERSION, AuroraCluster};
use crds::names::{
    ANNOTATION_ENDPOINT_NAME, ANNOTATION_GREEN_OF, ANNOTATION_REPLACED_BY, APPLICATION, LABEL_INSTANCE,
    LABEL_MANAGED_BY, LABEL_NAME, OPERATOR,
};
use crds::validate::validate_spec;
use k8s_openapi::jiff::Timestamp;
use kube::Resource;
use kube::api::PartialObjectMeta;
use node_api::blue_green::DeploymentStatus;
use node_api::replication::LogCoordinates;
use serde_json::{Value, from_value, json};

use super::observe::ObservedDeployment;
use super::*;
use crate::controller::build::tests::settings;
use crate::controller::tests::api_server::MockApiServer;
use crate::metrics::OperatorMetrics;

pub(super) fn cluster(name: &str, spec: Value) -> AuroraCluster {
    let mut cluster = AuroraCluster::new(name, from_value(spec).unwrap());
    cluster.spec.backtrack_window.get_or_insert("1h".to_owned());
    cluster.metadata.namespace = Some("prod".to_owned());
    (cluster.metadata.uid, cluster.metadata.generation) = (Some(format!("uid-{name}")), Some(1));
    cluster
}

pub(super) fn annotated(mut cluster: AuroraCluster, key: &str, value: &str) -> AuroraCluster {
    cluster.annotations_mut().insert(key.to_owned(), value.to_owned());
    cluster
}

pub(super) fn deployment(green: Value) -> AuroraBlueGreen {
    let mut deployment =
        AuroraBlueGreen::new("upgrade", from_value(json!({ "blue": "shop", "green": green })).unwrap());
    deployment.metadata.namespace = Some("prod".to_owned());
    deployment.metadata.uid = Some("0a1b2c3d-4e5f-6789".to_owned());
    deployment
}

pub(super) fn with_conditions(mut cluster: AuroraCluster, kinds: &[&str]) -> AuroraCluster {
    let condition = |kind| json!({ "type": kind, "status": "True", "observedGeneration": 1 });
    let conditions: Vec<Value> = kinds.iter().map(condition).collect();
    cluster.status = from_value(json!({ "observedGeneration": 1, "conditions": conditions })).unwrap();
    cluster
}

/// Returns an object with the labels of the cluster `labelled_as`, which `controller` controls.
pub(super) fn child(name: &str, labelled_as: &str, controller: Option<&str>) -> PartialObjectMeta {
    let labels = json!({ LABEL_NAME: APPLICATION, LABEL_INSTANCE: labelled_as, LABEL_MANAGED_BY: OPERATOR });
    let owners = controller.map(|name| [cluster(name, json!({})).controller_owner_ref(&())]);
    let metadata =
        json!({ "name": name, "resourceVersion": "7", "labels": labels, "ownerReferences": owners });
    from_value(json!({ "metadata": metadata })).unwrap()
}

/// Returns a new deployment of the ready cluster `shop`, whose green will be `next`.
pub(super) fn new_deployment() -> ObservedDeployment {
    let blue = cluster("shop", json!({ "users": [{ "name": "web" }] }));
    ObservedDeployment {
        deployment: deployment(json!({ "name": "next" })),
        status: AuroraBlueGreenStatus::default(),
        blue: Some(with_conditions(blue, &["Ready", "Backtrack"])),
        green: None,
        is_green_name_taken: Ok(false),
        unshared_secrets: None,
    }
}

/// Returns that deployment once green is ready.
pub(super) fn active_deployment() -> ObservedDeployment {
    let mut observed = new_deployment();
    let manifest = green::manifest(&observed.deployment, observed.blue.as_ref().unwrap()).unwrap();
    let mut green = cluster("next", json!(manifest.spec));
    green.metadata.annotations = manifest.metadata.annotations;
    observed.green = Some(with_conditions(green, &["Ready"]));
    observed.status.green = Some("next".to_owned());
    observed.deployment.finalizers_mut().push(FINALIZER.to_owned());
    observed
}

pub(super) fn operator_context(server: &MockApiServer) -> Context {
    Context::new(server.client(), settings(), Arc::new(OperatorMetrics::new()))
}

pub(super) fn cluster_path(name: &str) -> String {
    format!("/apis/{API_VERSION}/namespaces/prod/auroraclusters/{name}")
}

/// Stores the status for an observation, and returns the reasons and messages of its events.
fn observe(resources: &mut ObservedDeployment, state: DeploymentState, attempt: u32) -> Vec<String> {
    let resume_at =
        (state == SwitchoverCompleted).then(|| LogCoordinates { file: "log.7".to_owned(), position: 157 });
    let observed = DeploymentStatus { state, attempt, resume_at, ..DeploymentStatus::default() };
    let new =
        status::next_status(resources, status::with_resources(observed, resources), Timestamp::UNIX_EPOCH);
    let events = status::transition_events(&resources.status, &new);
    resources.status = new;
    events.iter().map(|event| format!("{} {}", event.reason, event.message)).collect()
}

#[test]
fn green_keeps_the_credentials_backups_and_scheduler_of_blue() {
    let blue = cluster(
        "shop",
        json!({
            "users": [{ "name": "web" }],
            "promotionTiers": { "shop-1": 0 },
            "backup": { "snapshots": { "schedule": "0 3 * * *" } },
            "parameters": { "binlog_format": "ROW", "max_connections": 10 },
            "service": { "type": "NodePort", "nodePorts": { "shop-cluster": 30306 } },
        }),
    );
    let deployment = deployment(json!({ "engineVersion": "8.4", "parameters": { "max_connections": 20 } }));
    let green = green::manifest(&deployment, &blue).unwrap();
    assert!(green::is_standby_of(&green, &deployment) && green::changes(&blue, &green).is_none());
    let spec = validate_spec(&green.name_any(), &green.spec).unwrap();
    assert_eq!([spec.name.as_str(), &spec.secret_name], ["shop-green-0a1b2c", "shop-admin"]);
    assert_eq!(spec.setup.users[0].password_secret_key_ref.as_ref().unwrap().name, "shop-user-web");
    assert!(spec.snapshots.is_some() && spec.tier(1) == 0 && spec.service.node_ports.is_empty());
    let parameters = json!({
        "binlog_format": "ROW", "borealis_engine_version": "8.4", "event_scheduler": "ON", "max_connections": "20",
    });
    assert_eq!(json!(spec.parameters), parameters);
    let changed = cluster("shop", json!({ "users": [{ "name": "reports" }] }));
    assert_eq!(green::changes(&changed, &green).unwrap()["users"][0]["name"], "reports");
}

#[test]
fn green_of_a_clone_runs_no_events_and_is_named_after_the_endpoints() {
    let blue = cluster("shop-green-ffffff", json!({ "bootstrap": { "pointInTime": { "cluster": "shop" } } }));
    let green =
        green::manifest(&deployment(json!({})), &annotated(blue, ANNOTATION_ENDPOINT_NAME, "shop")).unwrap();
    assert_eq!(green.name_any(), "shop-green-0a1b2c");
    assert_eq!(green.spec.parameters["event_scheduler"].to_string(), "OFF");
    assert_eq!(green::name(&deployment(json!({})), Some(&cluster(&"a".repeat(40), json!({})))).len(), 40);
}

#[test]
fn unsuitable_blue_is_refused() {
    for (blue, reason) in [
        (cluster("shop", json!({ "mode": "MultiMaster" })), "SingleMaster"),
        (cluster("shop", json!({ "backtrackWindow": "0" })), "backtrackWindow"),
        (cluster("shop", json!({ "autoPause": { "after": "5m" } })), "autoPause"),
        (annotated(cluster("shop", json!({})), ANNOTATION_REPLACED_BY, "next"), "replaced by next"),
        (annotated(cluster("shop", json!({})), ANNOTATION_GREEN_OF, "other"), "another deployment"),
    ] {
        let refusal = green::manifest(&deployment(json!({})), &blue).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
    let newer = cluster("shop", json!({ "engineVersion": "8.4" }));
    let refusal = green::manifest(&deployment(json!({ "engineVersion": "8.0" })), &newer).unwrap_err();
    assert!(refusal.contains("cannot be older"), "{refusal}");
}

#[test]
fn deployment_is_available_only_while_green_is_ready_with_its_spec() {
    for (generation, phase) in [(2, Provisioning), (1, Available)] {
        let mut resources = active_deployment();
        resources.green.as_mut().unwrap().metadata.generation = Some(generation);
        observe(&mut resources, Available, 0);
        assert_eq!(resources.status.phase, phase);
        resources.green = None;
        observe(&mut resources, Provisioning, 0);
        assert_eq!(resources.status.phase, InvalidConfiguration);
    }
}

#[test]
fn status_never_returns_to_an_earlier_switchover() {
    let mut resources = active_deployment();
    assert_eq!(observe(&mut resources, SwitchoverFailed, 1).len(), 2);
    assert_eq!(observe(&mut resources, SwitchoverInProgress, 2).len(), 1);
    assert!(observe(&mut resources, SwitchoverFailed, 1).is_empty());
    assert_eq!(resources.status.phase, SwitchoverInProgress);
    let completed = "SwitchoverCompleted Binary log coordinates in green environment after switchover: file log.7 and position 157";
    assert_eq!(observe(&mut resources, SwitchoverCompleted, 2), [completed]);
    let status = resources.status.clone();
    observe(&mut resources, InvalidConfiguration, 0);
    assert_eq!(resources.status, status);
}

/// An operator, and an API server that holds a deployment and its clusters. No cluster has a writer.
struct Fixture {
    server: MockApiServer,
    context: Arc<BlueGreenContext>,
    path: String,
}

impl Fixture {
    fn new(observed: ObservedDeployment) -> Fixture {
        let server = MockApiServer::default();
        let path = format!("/apis/{API_VERSION}/namespaces/prod/aurorabluegreens/upgrade");
        server.write(&path, json!(AuroraBlueGreen { status: Some(observed.status), ..observed.deployment }));
        for cluster in observed.blue.iter().chain(&observed.green) {
            server.write(&cluster_path(&cluster.name_any()), json!(cluster));
        }
        let operator = Arc::new(operator_context(&server));
        Fixture { server, context: Arc::new(BlueGreenContext { operator, sessions: Mutex::default() }), path }
    }

    fn deployment(&self) -> AuroraBlueGreen {
        from_value(self.server.get(&self.path).unwrap()).unwrap()
    }

    fn details(&self) -> String {
        self.deployment().status.unwrap().details
    }

    fn mark_deleted(&self, path: &str) {
        self.server.write(path, json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } }));
    }

    fn open_sessions(&self) -> usize {
        self.context.sessions.lock().len()
    }

    async fn reconcile(&self) -> Action {
        reconcile(Arc::new(self.deployment()), self.context.clone()).await.unwrap()
    }
}

#[tokio::test]
async fn green_is_not_created_until_blue_has_stored_the_deployment() {
    let fixture = Fixture::new(new_deployment());
    assert_eq!(fixture.reconcile().await, Action::requeue(Duration::ZERO));
    assert_eq!(fixture.deployment().finalizers(), [FINALIZER]);
    assert_eq!(fixture.reconcile().await, Action::requeue(POLL_INTERVAL));
    assert_eq!(fixture.details(), "blue: the connection failed: the cluster has no writer");
    assert_eq!((fixture.server.get(&cluster_path("next")), fixture.open_sessions()), (None, 1));
}

#[tokio::test]
async fn cluster_of_another_owner_is_not_adopted_as_green() {
    let fixture = Fixture::new(new_deployment());
    let other = annotated(cluster("next", json!({})), ANNOTATION_GREEN_OF, "upgrade-ffffffffffff");
    fixture.server.write(&cluster_path("next"), json!(other));
    assert_eq!(fixture.reconcile().await, Action::requeue(SLOW_POLL_INTERVAL));
    let deployment = fixture.deployment();
    assert!(deployment.finalizers().is_empty());
    let status = deployment.status.unwrap();
    assert_eq!((status.phase, status.green, fixture.open_sessions()), (InvalidConfiguration, None, 0));
}

#[tokio::test]
async fn green_is_found_if_the_operator_stopped_before_it_wrote_the_status() {
    let fixture = Fixture::new(ObservedDeployment { status: Default::default(), ..active_deployment() });
    assert_eq!(fixture.reconcile().await, Action::requeue(POLL_INTERVAL));
    assert_eq!(fixture.deployment().status.unwrap().green.as_deref(), Some("next"));
}

#[tokio::test]
async fn secrets_are_shared_once_and_again_after_blue_gains_a_user() {
    let fixture = Fixture::new(active_deployment());
    let secret = "/api/v1/namespaces/prod/secrets/shop-user-web";
    fixture.server.write(secret, json!(child("shop-user-web", "shop", Some("shop"))));
    let users = json!({ "spec": { "users": [{ "name": "web" }, { "name": "reports" }] } });
    for patches in [1, 2] {
        for _ in 0..3 {
            fixture.reconcile().await;
        }
        assert_eq!(fixture.server.requests_for(secret).len(), patches);
        // The mock replaces the owners, which a strategic merge would not.
        fixture.server.write(secret, json!(child("shop-user-web", "shop", Some("shop"))));
        fixture.server.write(&cluster_path("shop"), users.clone());
    }
    assert_eq!(fixture.server.get(&cluster_path("next")).unwrap()["spec"]["users"][1]["name"], "reports");
}

#[tokio::test]
async fn finalizer_stays_until_no_cluster_can_have_the_deployment() {
    let fixture = Fixture::new(active_deployment());
    fixture
        .server
        .write(&fixture.path, json!({ "metadata": { "finalizers": ["example.org/other", FINALIZER] } }));
    fixture.mark_deleted(&fixture.path);
    assert_eq!(fixture.reconcile().await, Action::requeue(POLL_INTERVAL));
    assert!(fixture.details().starts_with("the deletion waits for both clusters: blue:"));
    assert_eq!(fixture.deployment().finalizers().len(), 2);

    fixture.mark_deleted(&cluster_path("shop"));
    fixture.mark_deleted(&cluster_path("next"));
    assert_eq!(fixture.reconcile().await, Action::requeue(Duration::ZERO));
    assert_eq!(fixture.deployment().finalizers(), ["example.org/other"]);
    assert_eq!(fixture.reconcile().await, Action::await_change());
    assert_eq!((fixture.details().as_str(), fixture.open_sessions()), ("", 0));
}
