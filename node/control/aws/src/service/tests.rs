//! Tests that stop one platform call halfway and run other requests meanwhile.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use axum::http::HeaderMap;

use super::*;
use crate::http::ApiState;
use crate::metadata::{ApiMetadata, FileMetadataStore};
use crate::persistence::lock;
use crate::platform::{
    ClusterParameters, CustomEndpoint, DbCluster, NewCluster, PlatformResult, SnapshotListing,
};
use crate::tests::cluster;

/// Only a test that fails waits this long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The platform's side of a blocked call.
struct Gate {
    reached: Sender<()>,
    release: Receiver<()>,
}

#[derive(Default)]
struct BlockingPlatform {
    clusters: Mutex<Vec<DbCluster>>,
    /// The calls that block, such as `create shop`.
    gates: Mutex<BTreeMap<String, Gate>>,
    /// The calls that have ended.
    calls: Mutex<Vec<String>>,
}

impl BlockingPlatform {
    fn call(&self, method: &str, cluster: &str) -> PlatformResult {
        let call = format!("{method} {cluster}");
        let gate = lock(&self.gates).remove(call.trim());
        if let Some(Gate { reached, release }) = gate {
            drop(reached);
            let _ = release.recv();
        }
        lock(&self.calls).push(call);
        Ok(())
    }

    fn count(&self, call: &str) -> usize {
        lock(&self.calls).iter().filter(|one| *one == call).count()
    }
}

macro_rules! recorded_methods {
    ($($method:ident($($argument:ty),*);)*) => {
        $(fn $method(&self, cluster: &str $(, _: $argument)*) -> PlatformResult {
            self.call(stringify!($method), cluster)
        })*
    };
}

impl Platform for BlockingPlatform {
    recorded_methods! {
        start(); stop(); add_instance(&str, u8); remove_instance(&str); restart_instance(&str);
        fail_over(Option<&str>); backtrack(Timestamp); change_password(&str); check_parameter(&str);
        set_endpoints(Vec<CustomEndpoint>, &str); take_snapshot(&str); delete_snapshot();
    }
    fn clusters(&self) -> Vec<DbCluster> {
        let listing = lock(&self.clusters).clone();
        self.call("clusters", "").expect("calls never fail");
        listing
    }
    fn writer(&self, _: &str) -> Option<(String, u16)> {
        None
    }
    fn create(&self, new: NewCluster) -> PlatformResult {
        lock(&self.clusters)
            .push(cluster(&new.name, &[&format!("{}-a", new.name), &format!("{}-b", new.name)]));
        self.call("create", &new.name)
    }
    fn delete(&self, cluster: &str, _: Option<&str>) -> PlatformResult {
        lock(&self.clusters).retain(|one| one.name != cluster);
        self.call("delete", cluster)
    }
    fn apply_parameters(
        &self,
        cluster: &str,
        _: Option<&ClusterParameters>,
        _: &BTreeMap<String, u8>,
    ) -> PlatformResult<Vec<String>> {
        self.call("apply_parameters", cluster).map(|()| Vec::new())
    }
    fn snapshots(&self) -> SnapshotListing {
        SnapshotListing::Unknown
    }
    fn clusters_with_operations(&self) -> std::collections::BTreeSet<String> {
        lock(&self.clusters).iter().map(|one| one.name.clone()).collect()
    }
    fn continue_operations(&self, cluster: &str) {
        self.call("continue_operations", cluster).expect("calls never fail");
    }
}

#[derive(Clone)]
struct Api {
    platform: Arc<BlockingPlatform>,
    service: Arc<RdsService>,
    state: ApiState,
    dir: Arc<tempfile::TempDir>,
}

fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "a request is blocked");
        std::thread::park_timeout(Duration::from_millis(1));
    }
}

fn join<T>(thread: JoinHandle<T>) -> T {
    wait_until(|| thread.is_finished());
    thread.join().expect("the thread does not panic")
}

impl Api {
    fn new() -> Api {
        let (platform, dir) =
            (Arc::new(BlockingPlatform::default()), tempfile::tempdir().expect("a directory"));
        let store = FileMetadataStore(dir.path().join("rds.json"));
        let service = Arc::new(RdsService::open(platform.clone(), store, None).expect("the store is empty"));
        Api { platform, state: ApiState::new(service.clone()), service, dir: Arc::new(dir) }
    }

    fn spawn<T: Send + 'static>(&self, work: impl FnOnce(&Api) -> T + Send + 'static) -> JoinHandle<T> {
        let api = self.clone();
        std::thread::spawn(move || work(&api))
    }

    fn send(&self, service: &str, path: &str, body: &str) -> String {
        let mut headers = HeaderMap::new();
        let scope = format!("test/20261224/eu-west-1/{service}/aws4_request");
        let signed = format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0");
        headers.insert("authorization", signed.parse().expect("a header value"));
        // Equal requests count as retries.
        headers.insert("amz-sdk-invocation-id", body.parse().expect("a header value"));
        self.state.dispatch(path, &headers, body.as_bytes()).text
    }

    fn start(&self, request: &str) -> JoinHandle<String> {
        let body = format!("Action={request}");
        self.spawn(move |api| api.send("rds", "/", &body))
    }

    fn run(&self, request: &str) -> String {
        let response = join(self.start(request));
        assert!(!response.contains("<Error>"), "{request}: {response}");
        response
    }

    /// Starts a thread and waits until it makes the named platform call, which returns once the sender is dropped.
    fn block<T>(&self, call: &str, start: impl FnOnce() -> JoinHandle<T>) -> (JoinHandle<T>, Sender<()>) {
        let ((reached, has_reached), (releaser, release)) = (mpsc::channel(), mpsc::channel());
        lock(&self.platform.gates).insert(call.to_owned(), Gate { reached, release });
        let thread = start();
        assert_eq!(has_reached.recv_timeout(TIMEOUT), Err(mpsc::RecvTimeoutError::Disconnected), "{call}");
        (thread, releaser)
    }

    /// Starts a request and waits until it waits for a lock.
    fn start_waiting(&self, request: &str) -> JoinHandle<String> {
        let before = self.service.locks.waiting();
        let thread = self.start(request);
        wait_until(|| self.service.locks.waiting() > before);
        thread
    }

    fn observe(&self) {
        join(self.spawn(|api| api.service.observe_clusters()));
    }

    fn saved(&self) -> ApiMetadata {
        ApiMetadata::load(&FileMetadataStore(self.dir.path().join("rds.json"))).expect("the file is valid")
    }
}

fn create(cluster: &str) -> String {
    format!(
        "CreateDBCluster&DBClusterIdentifier={cluster}&Engine=aurora-mysql&MasterUsername=boss\
         &MasterUserPassword=secret-word&Tags.Tag.1.Key=name&Tags.Tag.1.Value={cluster}&BackupRetentionPeriod=7"
    )
}

fn saved_retention(api: &Api, cluster: &str) -> Option<String> {
    api.saved().clusters.get(cluster)?.attributes.get("BackupRetentionPeriod").map(str::to_owned)
}

#[test]
fn slow_action_delays_only_actions_on_its_own_cluster() {
    let api = Api::new();
    api.run(&create("slow"));
    let modify =
        "ModifyDBCluster&DBClusterIdentifier=slow&MasterUserPassword=another-word&BackupRetentionPeriod=3";
    let (slow, release) = api.block("change_password slow", || api.start(modify));
    let reboot = api.start_waiting("RebootDBInstance&DBInstanceIdentifier=slow-b");

    api.run(&create("other"));
    api.run("RebootDBInstance&DBInstanceIdentifier=other-b");
    assert!(api.run("DescribeDBClusters&DBClusterIdentifier=slow").contains("<BackupRetentionPeriod>7<"));
    let statement = r#"{"resourceArn":"arn:aws:rds:eu-west-1:000000000000:cluster:slow","secretArn":"login-secret","sql":"SELECT 1"}"#;
    let response = join(api.spawn(move |api| api.send("rds-data", "/Execute", statement)));
    assert!(response.contains("HttpEndpointNotEnabledException"), "{response}");
    api.observe();
    let continued = ["slow", "other"].map(|name| api.platform.count(&format!("continue_operations {name}")));
    assert_eq!((continued, api.platform.count("restart_instance slow")), ([0, 1], 0));

    drop(release);
    assert!(join(slow).contains("<BackupRetentionPeriod>3<") && !join(reboot).contains("<Error>"));
    assert_eq!(
        ["slow", "other"].map(|name| saved_retention(&api, name)),
        ["3", "7"].map(|days| Some(days.into()))
    );
}

#[test]
fn retry_of_a_running_create_gets_its_response_and_another_create_is_refused() {
    let api = Api::new();
    let (first, release) = api.block("create shop", || api.start(&create("shop")));
    let retry = api.start(&create("shop"));
    let duplicate = api.start_waiting(&create("SHOP"));
    // A reader fills in defaults for the cluster that the platform already lists.
    assert!(api.run("DescribeDBClusters").contains("<DBClusterIdentifier>shop<"));
    drop(release);
    assert_eq!(join(first), join(retry));
    assert!(join(duplicate).contains("DBClusterAlreadyExistsFault"));
    assert_eq!((api.platform.count("create shop"), saved_retention(&api, "shop")), (1, Some("7".into())));
}

#[test]
fn outdated_listing_does_not_drop_the_metadata_of_a_new_cluster() {
    let api = Api::new();
    api.run(&create("old"));
    let (observer, release) = api.block("clusters", || api.spawn(|api| api.service.observe_clusters()));
    api.run(&create("new"));
    drop(release);
    join(observer);
    assert_eq!(saved_retention(&api, "new"), Some("7".into()));
    assert_eq!(api.saved().tags["cluster:new"]["name"], "new");
}

#[test]
fn cleanup_that_an_action_has_delayed_happens_later() {
    let api = Api::new();
    api.run(&create("shop"));
    api.observe();
    lock(&api.platform.clusters)[0].instances.clear();
    let delete = "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true";
    let (deletion, release) = api.block("delete shop", || api.start(delete));
    api.observe();
    drop(release);
    join(deletion);
    api.observe();
    assert!(api.saved().clusters.is_empty() && !api.saved().tags.contains_key("cluster:shop"));
}

#[test]
fn parameter_group_waits_for_the_clusters_that_are_joining_it() {
    let api = Api::new();
    let group = "DBClusterParameterGroupName=mine";
    api.run(&format!(
        "CreateDBClusterParameterGroup&{group}&DBParameterGroupFamily=aurora-mysql8.0&Description=-"
    ));
    let (slow, release) = api.block("create slow", || api.start(&format!("{}&{group}", create("slow"))));
    let parameter = "Parameters.Parameter.1.ParameterName=max_connections&Parameters.Parameter.1.ParameterValue=50\
                     &Parameters.Parameter.1.ApplyMethod=immediate";
    let modify = api.start_waiting(&format!("ModifyDBClusterParameterGroup&{group}&{parameter}"));
    let delete = api.start_waiting(&format!("DeleteDBClusterParameterGroup&{group}"));
    api.run(&format!("{}&{group}", create("other")));
    drop(release);
    assert!(!join(slow).contains("<Error>") && !join(modify).contains("<Error>"));
    assert!(join(delete).contains("InvalidDBParameterGroupState"));
    assert_eq!(["slow", "other"].map(|name| api.platform.count(&format!("apply_parameters {name}"))), [1, 1]);
}

#[test]
fn platform_without_deployments_refuses_them() {
    let api = Api::new();
    api.run(&create("shop"));
    let source = "Source=arn:aws:rds:eu-west-1:000000000000:cluster:shop";
    let response = join(api.start(&format!("CreateBlueGreenDeployment&BlueGreenDeploymentName=up&{source}")));
    assert!(response.contains("InvalidParameterCombination"), "{response}");
    assert!(response.contains("only in the playground"), "{response}");
    assert!(api.saved().deployments.is_empty());
}
