//! Tests of the API against an in-memory fake platform.

mod deletion_protection;
mod deployments;
mod model;
mod parameters;
mod persistence;
mod security_groups;
mod settings;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::HeaderMap;
use jiff::{SignedDuration, Timestamp};

use crate::http::ApiState;
use crate::metadata::FileMetadataStore;
use crate::platform::{
    ClusterParameters, CustomEndpoint, DbCluster, DbDeployment, DbInstance, DbSnapshot, GreenSettings,
    NewCluster, Platform, PlatformError, PlatformResult, RenamedCluster, ResourceState, SnapshotListing,
};
use crate::{AccessKeys, RdsService};

/// Returns an available cluster whose first instance is the writer.
pub(crate) fn cluster(name: &str, instances: &[&str]) -> DbCluster {
    let instance = |(index, name): (usize, &&str)| DbInstance {
        name: (*name).to_owned(),
        state: ResourceState::Available,
        writer: index == 0,
        host: format!("127.1.0.{index}"),
        port: 3306,
        zone: index as u8 % 3,
        tier: 1,
        incarnation: 1,
    };
    DbCluster {
        engine_version: None,
        name: name.to_owned(),
        state: ResourceState::Available,
        multi_master: false,
        user: "admin".to_owned(),
        port: 3306,
        endpoint: Some("127.1.0.100".to_owned()),
        reader: Some("127.1.0.101".to_owned()),
        custom_endpoints: BTreeMap::new(),
        instances: instances.iter().enumerate().map(instance).collect(),
        restorable_range: None,
        backtrack_failed: false,
        deletion_protection: None,
        pause: crate::platform::PauseState::Running,
    }
}

type ExternalResources = (Vec<DbSnapshot>, Vec<(String, CustomEndpoint)>);

/// An in-memory platform that applies every request immediately.
#[derive(Default)]
pub(crate) struct FakePlatform {
    clusters: Mutex<Vec<DbCluster>>,
    parameters: Mutex<BTreeMap<String, String>>,
    auto_pause: Mutex<Option<Duration>>,
    snapshots: Mutex<Vec<String>>,
    /// Snapshots and endpoints created outside the API, if the test allows that.
    external: Mutex<Option<ExternalResources>>,
    /// The error with which the next backtrack fails.
    backtrack_error: Mutex<Option<PlatformError>>,
    deployment: Mutex<Option<DbDeployment>>,
}

impl FakePlatform {
    fn update_cluster(&self, cluster: &str, change: impl FnOnce(&mut DbCluster)) -> PlatformResult {
        let mut all = self.clusters.lock().expect("the lock is not poisoned");
        all.iter_mut()
            .find(|one| one.name == cluster)
            .map(change)
            .ok_or_else(|| PlatformError::ClusterNotFound(cluster.to_owned()))
    }
}

impl Platform for FakePlatform {
    fn clusters(&self) -> Vec<DbCluster> {
        self.clusters.lock().expect("the lock is not poisoned").clone()
    }
    fn writer(&self, _: &str) -> Option<(String, u16)> {
        None
    }
    fn create(&self, new: NewCluster) -> PlatformResult {
        self.set_auto_pause(&new.name, new.auto_pause)?;
        *self.parameters.lock().expect("the lock is not poisoned") = new.parameters;
        let window = SignedDuration::from_secs(new.backtrack_window.into());
        let restorable = (!window.is_zero()).then(|| (Timestamp::now() - window, Timestamp::now()));
        let cluster = DbCluster { user: new.user, restorable_range: restorable, ..cluster(&new.name, &[]) };
        self.clusters.lock().expect("the lock is not poisoned").push(cluster);
        Ok(())
    }
    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> PlatformResult {
        if final_snapshot.is_some() {
            return self.update_cluster(cluster, |cluster| cluster.state = ResourceState::Deleting);
        }
        self.clusters.lock().expect("the lock is not poisoned").retain(|one| one.name != cluster);
        Ok(())
    }
    fn set_deletion_protection(&self, cluster: &str, enabled: bool) -> PlatformResult {
        self.update_cluster(cluster, |one| one.deletion_protection = Some(enabled))
    }
    fn set_backtrack_window(&self, cluster: &str, seconds: u32) -> PlatformResult {
        self.update_cluster(cluster, |one| {
            one.restorable_range = one.restorable_range.filter(|_| seconds > 0)
        })
    }
    fn set_auto_pause(&self, _: &str, after: Option<Duration>) -> PlatformResult {
        *self.auto_pause.lock().expect("the lock is not poisoned") = after;
        Ok(())
    }
    fn start(&self, cluster: &str) -> PlatformResult {
        self.update_cluster(cluster, |one| one.state = ResourceState::Available)
    }
    fn stop(&self, cluster: &str) -> PlatformResult {
        self.update_cluster(cluster, |one| one.state = ResourceState::Stopped)
    }
    fn add_instance(&self, of: &str, name: &str, tier: u8) -> PlatformResult {
        self.update_cluster(of, |one| {
            let new = cluster("", &[name]).instances.remove(0);
            let writer = one.instances.is_empty();
            let zone = one.instances.len() as u8 % 3;
            one.instances.push(DbInstance { writer, tier, zone, ..new });
        })
    }
    fn remove_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        self.update_cluster(cluster, |one| one.instances.retain(|instance| instance.name != name))
    }
    fn restart_instance(&self, cluster: &str, name: &str) -> PlatformResult {
        self.update_cluster(cluster, |one| {
            one.instances.iter_mut().filter(|one| one.name == name).for_each(|one| one.incarnation += 1);
        })
    }
    fn fail_over(&self, cluster: &str, to: Option<&str>) -> PlatformResult {
        self.update_cluster(cluster, |one| {
            let next = one.instances.iter().find(|one| !one.writer && to.is_none_or(|to| to == one.name));
            let next = next.map(|next| next.name.clone());
            one.instances.iter_mut().for_each(|one| one.writer = Some(&one.name) == next.as_ref());
        })
    }
    fn backtrack(&self, cluster: &str, to: Timestamp) -> PlatformResult {
        if let Some(error) = self.backtrack_error.lock().expect("the lock is not poisoned").take() {
            return Err(error);
        }
        self.update_cluster(cluster, |one| {
            one.backtrack_failed = one.restorable_range.is_none_or(|(first, _)| to < first);
        })
    }
    fn apply_parameters(
        &self,
        _: &str,
        parameters: Option<&ClusterParameters>,
        _: &BTreeMap<String, u8>,
    ) -> PlatformResult<Vec<String>> {
        let parameters = parameters.expect("they are given");
        self.parameters.lock().expect("the lock is not poisoned").clone_from(&parameters.values);
        Ok(parameters.pending_reboot.iter().cloned().collect())
    }
    fn change_password(&self, _: &str, _: &str) -> PlatformResult {
        Ok(())
    }
    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, _: &str) -> PlatformResult {
        let listening = endpoints.into_iter().map(|one| (one.name, "127.1.0.200".to_owned())).collect();
        self.update_cluster(cluster, |one| one.custom_endpoints = listening)
    }
    fn check_parameter(&self, name: &str, _: &str) -> PlatformResult {
        if matches!(name, "max_connections" | "gtid_mode") {
            Ok(())
        } else {
            Err(PlatformError::UnknownParameter(name.to_owned()))
        }
    }
    fn take_snapshot(&self, _: &str, name: &str) -> PlatformResult {
        self.snapshots.lock().expect("the lock is not poisoned").push(name.to_owned());
        Ok(())
    }
    fn delete_snapshot(&self, name: &str) -> PlatformResult {
        self.snapshots.lock().expect("the lock is not poisoned").retain(|one| one != name);
        Ok(())
    }
    fn snapshots(&self) -> SnapshotListing {
        match &*self.external.lock().expect("the lock is not poisoned") {
            Some((snapshots, _)) => SnapshotListing::All(snapshots.clone()),
            None => {
                let complete =
                    self.snapshots.lock().expect("the lock is not poisoned").iter().cloned().collect();
                SnapshotListing::RequestedOnly { complete, creating: <_>::default() }
            }
        }
    }
    fn deployments(&self) -> Vec<DbDeployment> {
        self.deployment.lock().expect("the lock is not poisoned").iter().cloned().collect()
    }
    fn create_deployment(
        &self,
        blue: &str,
        green: &GreenSettings,
    ) -> PlatformResult<(DbDeployment, Vec<(String, String)>)> {
        Ok(self.start_green(blue, green))
    }
    fn switch_over(&self, _: &str, _: Duration) -> PlatformResult<u32> {
        Ok(self.deployments()[0].status.attempt + 1)
    }
    fn rename_members(&self, _: &str) -> PlatformResult<Option<[RenamedCluster; 2]>> {
        Ok(self.rename_clusters())
    }
    fn delete_deployment(&self, _: &str, deletes_green: bool) -> PlatformResult {
        let deleted = self.deployment.lock().expect("the lock is not poisoned").take();
        deleted.filter(|_| deletes_green).map_or(Ok(()), |deleted| self.delete(&deleted.target, None))
    }
    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        self.external
            .lock()
            .expect("the lock is not poisoned")
            .as_ref()
            .map(|(_, endpoints)| endpoints.clone())
    }
}

struct TestClient {
    state: ApiState,
    service: Arc<RdsService>,
    platform: Arc<FakePlatform>,
    folder: tempfile::TempDir,
}

impl TestClient {
    fn new() -> TestClient {
        TestClient::with_keys(None)
    }

    fn with_keys(keys: Option<AccessKeys>) -> TestClient {
        let (folder, platform) = (tempfile::tempdir().expect("a folder"), Arc::new(FakePlatform::default()));
        let metadata_store = FileMetadataStore(folder.path().join("rds.json"));
        let service = RdsService::open(platform.clone(), metadata_store, keys).expect("nothing is there yet");
        let service = Arc::new(service);
        TestClient { state: ApiState::new(service.clone()), service, platform, folder }
    }

    fn send(&self, call: &str, text: &str) -> (u16, String) {
        self.send_to("rds", call, text)
    }

    fn send_to(&self, service: &str, call: &str, text: &str) -> (u16, String) {
        let mut headers = signed_headers(service);
        if !call.is_empty() {
            headers.insert("amz-sdk-invocation-id", call.parse().expect("a value"));
        }
        let answer =
            self.state.dispatch("/", &headers, format!("Version=2014-10-31&Action={text}").as_bytes());
        self.service.observe_clusters();
        (answer.status, answer.text)
    }

    /// Sends a request that must succeed and returns the response body.
    fn expect_success(&self, text: &str) -> String {
        let (status, answer) = self.send("", text);
        assert_eq!(status, 200, "{text}: {answer}");
        answer
    }

    /// Sends a request that must fail and returns the HTTP status and error code.
    fn expect_error(&self, text: &str) -> (u16, String) {
        let (status, answer) = self.send("", text);
        let code = answer.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
        (status, code.unwrap_or_else(|| panic!("{text} unexpectedly succeeded: {answer}")).0.to_owned())
    }

    fn with_cluster() -> TestClient {
        let client = TestClient::new();
        client.expect_success(&format!(
            "{CREATE}&Tags.Tag.1.Key=env&Tags.Tag.1.Value=dev&BackupRetentionPeriod=7"
        ));
        for name in ["a", "b"] {
            client.expect_success(&instance(name));
        }
        client
    }
}

const CREATE: &str = "CreateDBCluster&DBClusterIdentifier=Shop&Engine=aurora-mysql&MasterUsername=boss&MasterUserPassword=secret-word";

const SCALING: &str = "ServerlessV2ScalingConfiguration.";
const MANUAL: &str = include_str!("../../../../docs/reference/rds-api.md");

fn signed_headers(service: &str) -> HeaderMap {
    let signed = format!(
        "AWS4-HMAC-SHA256 Credential=test/20261224/eu-west-1/{service}/aws4_request, SignedHeaders=host, Signature=0"
    );
    HeaderMap::from_iter([(axum::http::header::AUTHORIZATION, signed.parse().expect("a value"))])
}

/// Returns the text of each element with this name.
fn texts(xml: &str, element: &str) -> Vec<String> {
    xml.split(&format!("<{element}>"))
        .skip(1)
        .filter_map(|rest| rest.split('<').next())
        .map(str::to_owned)
        .collect()
}

fn filter(name: &str, value: &str) -> String {
    format!("Filters.Filter.1.Name={name}&Filters.Filter.1.Values.Value.1={value}")
}

fn instance(name: &str) -> String {
    format!(
        "CreateDBInstance&DBInstanceIdentifier={name}&DBInstanceClass=db.r6g.large&Engine=aurora-mysql&DBClusterIdentifier=shop"
    )
}

#[test]
fn cluster_reports_its_creation_attributes() {
    let client = TestClient::with_cluster();
    let answer = client.expect_success(
        "DescribeDBClusters&DBClusterIdentifier=arn:aws:rds:eu-west-1:000000000000:cluster:shop",
    );
    for part in [
        "<DescribeDBClustersResponse xmlns=\"http://rds.amazonaws.com/doc/2014-10-31/\"><DescribeDBClustersResult><DBClusters><DBCluster>",
        "<DBClusterIdentifier>shop</DBClusterIdentifier>",
        "<Status>available</Status>",
        "<EngineMode>provisioned</EngineMode>",
        "<MasterUsername>boss</MasterUsername>",
        "<BackupRetentionPeriod>7</BackupRetentionPeriod>",
        "<DBInstanceIdentifier>a</DBInstanceIdentifier><IsClusterWriter>true</IsClusterWriter>",
        "<TagList><Tag><Key>env</Key><Value>dev</Value></Tag></TagList>",
    ] {
        assert!(answer.contains(part), "{part} is not in {answer}");
    }
    assert!(!answer.contains("secret-word"));
}

#[test]
fn invalid_requests_return_aurora_error_codes() {
    let client = TestClient::with_cluster();
    client.expect_success("ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=true");
    for (call, status, code) in [
        ("CreateBranch", 400, "InvalidAction"),
        ("DescribeDBClusters&DBClusterIdentifier=x", 404, "DBClusterNotFoundFault"),
        ("DescribeDBInstances&DBInstanceIdentifier=x", 404, "DBInstanceNotFound"),
        ("DescribeDBClusters&MaxRecords=5", 400, "InvalidParameterValue"),
        ("DescribeDBClusters&Filters.Filter.1.Name=colour", 400, "InvalidParameterValue"),
        ("DeleteDBCluster&SkipFinalSnapshot=true", 400, "MissingParameter"),
        (
            "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true",
            400,
            "InvalidParameterCombination",
        ),
        (CREATE, 400, "DBClusterAlreadyExistsFault"),
        (&instance("a"), 400, "DBInstanceAlreadyExists"),
        (&instance("-"), 400, "InvalidParameterValue"),
        (
            "FailoverDBCluster&DBClusterIdentifier=shop&TargetDBInstanceIdentifier=a",
            400,
            "InvalidDBInstanceState",
        ),
        (
            "FailoverDBCluster&DBClusterIdentifier=shop&TargetDBInstanceIdentifier=x",
            404,
            "DBInstanceNotFound",
        ),
        ("StartDBCluster&DBClusterIdentifier=shop", 400, "InvalidDBClusterStateFault"),
        ("DescribeDBSubnetGroups&DBSubnetGroupName=x", 404, "DBSubnetGroupNotFoundFault"),
        ("DescribeDBClusterParameters&DBClusterParameterGroupName=x", 404, "DBParameterGroupNotFound"),
        ("DescribeDBClusterSnapshots&DBClusterSnapshotIdentifier=x", 404, "DBClusterSnapshotNotFoundFault"),
        ("DeleteDBClusterEndpoint&DBClusterEndpointIdentifier=x", 400, "DBClusterEndpointNotFoundFault"),
    ] {
        assert_eq!(client.expect_error(call), (status, code.to_owned()), "{call}");
    }
    client.expect_success("ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=false");
    let delete = "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true";
    assert_eq!(client.expect_error(delete).1, "InvalidDBClusterStateFault", "it has instances");
}

#[test]
fn unsigned_requests_are_rejected() {
    let client = TestClient::new();
    let answer = client.state.dispatch("/", &HeaderMap::new(), b"Action=DescribeDBClusters");
    assert_eq!(answer.status, 403);
    assert!(answer.text.contains("<Code>MissingAuthenticationToken</Code>"));
}

#[test]
fn configured_keys_require_a_valid_signature() {
    let client = TestClient::with_keys(Some(AccessKeys(vec![("test".to_owned(), "secret".to_owned())])));
    assert_eq!(client.expect_error("DescribeDBClusters"), (403, "IncompleteSignature".to_owned()));
}

#[test]
fn retried_request_is_executed_once() {
    let client = TestClient::new();
    let first = client.send("call-1", CREATE);
    assert_eq!((first.0, client.send("call-1", CREATE)), (200, first));
    assert_eq!(client.send("call-2", CREATE).0, 400);
}

#[test]
fn failover_events_are_reported_in_order() {
    let client = TestClient::with_cluster();
    let answer = client.expect_success("FailoverDBCluster&DBClusterIdentifier=shop");
    assert!(answer.contains("<Status>failing-over</Status>"), "{answer}");
    assert!(client.expect_success("DescribeDBClusters").contains("<Status>available</Status>"));
    let events = client.expect_success("DescribeEvents&SourceType=db-cluster&SourceIdentifier=shop");
    let messages: Vec<&str> =
        events.split("<Message>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
    assert_eq!(messages[0], "DB cluster created");
    assert_eq!(messages[1], "Started cross AZ failover to DB instance: b");
    assert_eq!(messages[2], "Completed customer initiated failover to DB instance: b");
}

#[test]
fn parameter_group_changes_apply_to_its_clusters() {
    let client = TestClient::with_cluster();
    client.expect_success("CreateDBClusterParameterGroup&DBClusterParameterGroupName=g&DBParameterGroupFamily=aurora-mysql8.0&Description=d");
    client.expect_success("ModifyDBCluster&DBClusterIdentifier=shop&DBClusterParameterGroupName=g");
    let set = "ModifyDBClusterParameterGroup&DBClusterParameterGroupName=g&Parameters.Parameter.1.ApplyMethod=immediate&Parameters.Parameter.1.ParameterValue=77&Parameters.Parameter.1.ParameterName=";
    client.expect_success(&format!("{set}max_connections"));
    assert_eq!(client.platform.parameters.lock().expect("the lock is not poisoned")["max_connections"], "77");
    assert_eq!(client.expect_error(&format!("{set}colour")).1, "InvalidParameterValue");
    assert!(!client.expect_success("DescribeDBClusters").contains("pending-reboot"));
    client.expect_success(&format!("{set}max_connections").replace("immediate", "pending-reboot"));
    assert!(client.expect_success("DescribeDBClusters").contains("pending-reboot"));
    let delete = "DeleteDBClusterParameterGroup&DBClusterParameterGroupName=g";
    assert_eq!(client.expect_error(delete).1, "InvalidDBParameterGroupState");
    client
        .expect_success("ResetDBClusterParameterGroup&DBClusterParameterGroupName=g&ResetAllParameters=true");
    assert!(client.platform.parameters.lock().expect("the lock is not poisoned").is_empty());
}

#[test]
fn cluster_with_a_window_can_backtrack() {
    let client = TestClient::with_cluster();
    let back = |to: Timestamp| format!("BacktrackDBCluster&DBClusterIdentifier=shop&BacktrackTo={to}");
    assert_eq!(client.expect_error(&back(Timestamp::now())).1, "InvalidDBClusterStateFault", "it has none");
    client
        .expect_success(&CREATE.replace("Shop", "other").replace("&Engine", "&BacktrackWindow=3600&Engine"));
    let back = |to| back(to).replace("shop", "other");
    let minute = SignedDuration::from_mins(1);
    assert_eq!(client.expect_error(&back(Timestamp::now() + minute)).1, "InvalidParameterValue");
    assert!(client.expect_success(&back(Timestamp::now() - minute)).contains("<Status>applying</Status>"));
    client.expect_success(&back(Timestamp::now() - minute * 100));
    let listed = client.expect_success("DescribeDBClusterBacktracks&DBClusterIdentifier=other");
    let states: Vec<&str> =
        listed.split("<Status>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
    assert_eq!(states, ["completed", "failed"]);
    let restore = "RestoreDBClusterToPointInTime&DBClusterIdentifier=third&RestoreToTime=2026-12-24T10:00:00Z&SourceDBClusterIdentifier=";
    assert_eq!(client.expect_error(&format!("{restore}shop")).1, "InvalidParameterCombination");
    client.expect_success(&format!("{restore}other"));
}

#[test]
fn backtrack_falls_back_to_the_earliest_time_only_if_the_target_is_not_restorable() {
    let client = TestClient::new();
    client.expect_success(&format!("{CREATE}&BacktrackWindow=3600"));
    let request = format!(
        "BacktrackDBCluster&DBClusterIdentifier=shop&BacktrackTo={}&UseEarliestTimeOnPointInTimeUnavailable=true",
        Timestamp::now() - SignedDuration::from_mins(1)
    );
    let fail_once =
        |error| *client.platform.backtrack_error.lock().expect("the lock is not poisoned") = Some(error);
    fail_once(PlatformError::backend(std::io::Error::other("connection reset")));
    assert_eq!(client.expect_error(&request).1, "InvalidParameterValue");
    fail_once(PlatformError::TimeNotRestorable("the change log has a gap".to_owned()));
    assert!(client.expect_success(&request).contains("<Status>applying</Status>"));
}

#[test]
fn externally_managed_snapshots_and_endpoints_are_listed() {
    let client = TestClient::with_cluster();
    let external = |names: &[(&str, bool)], endpoints: &[&str]| {
        let snapshot = |(name, complete): &(&str, bool)| DbSnapshot {
            name: (*name).to_owned(),
            cluster: "shop".to_owned(),
            created_at: Timestamp::UNIX_EPOCH,
            complete: *complete,
        };
        let endpoint = |name: &&str| {
            let (name, instances) = ((*name).to_owned(), vec!["b".to_owned()]);
            ("shop".to_owned(), CustomEndpoint { name, only_readers: false, instances, except: true })
        };
        let all = (names.iter().map(snapshot).collect(), endpoints.iter().map(endpoint).collect());
        *client.platform.external.lock().expect("the lock is not poisoned") = Some(all);
    };
    external(&[("monday", true), ("rds:shop-2026-12-24-03-00", true), ("new", false)], &["reports"]);
    let listed = client.expect_success("DescribeDBClusterSnapshots&SnapshotType=automated");
    assert_eq!(listed.matches("<DBClusterSnapshotIdentifier>").count(), 1, "{listed}");
    let listed = client.expect_success("DescribeDBClusterSnapshots&DBClusterIdentifier=shop");
    for (part, count) in [
        ("<MasterUsername>boss</MasterUsername>", 3),
        ("<Status>available</Status>", 2),
        ("<Status>creating</Status>", 1),
        ("<SnapshotCreateTime>1970-01-01T00:00:00Z</SnapshotCreateTime>", 3),
    ] {
        assert_eq!(listed.matches(part).count(), count, "{part}: {listed}");
    }
    let restore =
        "RestoreDBClusterFromSnapshot&Engine=aurora-mysql&DBClusterIdentifier=old&SnapshotIdentifier=";
    assert_eq!(client.expect_error(&format!("{restore}new")).1, "InvalidDBClusterSnapshotStateFault");
    client.expect_success(&format!(
        "{restore}arn:aws:rds:eu-west-1:000000000000:cluster-snapshot:rds:shop-2026-12-24-03-00"
    ));
    let delete = "DeleteDBClusterSnapshot&DBClusterSnapshotIdentifier=";
    let automated = client.expect_error(&format!("{delete}rds:shop-2026-12-24-03-00"));
    assert_eq!(automated.1, "InvalidDBClusterSnapshotStateFault");
    let endpoint = client.expect_success("DescribeDBClusterEndpoints&DBClusterEndpointIdentifier=reports");
    assert!(endpoint.contains("<ExcludedMembers><member>b</member></ExcludedMembers>"), "{endpoint}");
    external(&[], &[]);
    assert_eq!(client.expect_error(&format!("{delete}monday")).1, "DBClusterSnapshotNotFoundFault");
    let gone = "DeleteDBClusterEndpoint&DBClusterEndpointIdentifier=reports";
    assert_eq!(client.expect_error(gone).1, "DBClusterEndpointNotFoundFault");
}

#[test]
fn failed_final_snapshot_keeps_cluster_and_its_endpoints() {
    let client = TestClient::new();
    client.expect_success(CREATE);
    let endpoint = "DBClusterEndpointIdentifier=reports";
    client.expect_success(&format!(
        "CreateDBClusterEndpoint&DBClusterIdentifier=shop&EndpointType=ANY&{endpoint}"
    ));
    client.expect_success("DeleteDBCluster&DBClusterIdentifier=shop&FinalDBSnapshotIdentifier=last");
    client.platform.snapshots.lock().expect("the lock is not poisoned").clear();
    client
        .platform
        .update_cluster("shop", |cluster| cluster.state = ResourceState::Available)
        .expect("it has stayed");
    assert!(client.expect_success("DescribeDBClusterSnapshots").contains("<Status>failed</Status>"));
    assert!(client.expect_success("DescribeEvents").contains("its final snapshot failed"));
    assert!(client.expect_success(&format!("DescribeDBClusterEndpoints&{endpoint}")).contains("reports"));
    let restore =
        "RestoreDBClusterFromSnapshot&Engine=aurora-mysql&DBClusterIdentifier=old&SnapshotIdentifier=last";
    assert_eq!(client.expect_error(restore).1, "InvalidDBClusterSnapshotStateFault");

    client.expect_success("DeleteDBClusterSnapshot&DBClusterSnapshotIdentifier=last");
    client.expect_success("DeleteDBCluster&DBClusterIdentifier=shop&FinalDBSnapshotIdentifier=last");
    client.platform.clusters.lock().expect("the lock is not poisoned").clear();
    client.service.observe_clusters();
    client.expect_success(CREATE);
    assert!(!client.expect_success("DescribeDBClusterEndpoints").contains("reports"));
}

#[test]
fn paging_continues_after_a_deletion() {
    let client = TestClient::new();
    for number in 10..35 {
        client.expect_success(&format!("CreateDBSubnetGroup&DBSubnetGroupName=s{number}&DBSubnetGroupDescription=d&SubnetIds.SubnetIdentifier.1=x"));
    }
    let first = client.expect_success("DescribeDBSubnetGroups&MaxRecords=20");
    assert!(first.contains("<Marker>s29</Marker>"), "{first}");
    client.expect_success("DeleteDBSubnetGroup&DBSubnetGroupName=s29");
    let second = client.expect_success("DescribeDBSubnetGroups&MaxRecords=20&Marker=s29");
    assert_eq!(second.matches("<DBSubnetGroup>").count(), 5);
    assert!(!second.contains("<Marker>"));
}

#[test]
fn metadata_survives_a_restart() {
    let client = TestClient::with_cluster();
    client.expect_success("AddTagsToResource&ResourceName=arn:aws:rds:eu-west-1:000000000000:db:a&Tags.Tag.1.Key=k&Tags.Tag.1.Value=v");
    let metadata_store = FileMetadataStore(client.folder.path().join("rds.json"));
    let again = RdsService::open(client.platform.clone(), metadata_store, None).expect("it is there");
    let client = TestClient { state: ApiState::new(Arc::new(again)), ..client };
    let tags =
        client.expect_success("ListTagsForResource&ResourceName=arn:aws:rds:eu-west-1:000000000000:db:a");
    assert!(tags.contains("<Key>k</Key><Value>v</Value>"), "{tags}");
}

#[test]
fn manual_contains_the_table_of_actions() {
    assert!(
        MANUAL.contains(&crate::actions_markdown_table()),
        "docs/reference/rds-api.md must contain this table:\n{}",
        crate::actions_markdown_table()
    );
}
