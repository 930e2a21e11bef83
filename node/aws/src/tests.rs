//! The API on clusters that are only written down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::http::HeaderMap;
use jiff::{SignedDuration, Timestamp};

use crate::http::Served;
use crate::platform::{
    Cluster, CustomEndpoint, Done, Instance, NewCluster, Parameters, Platform, Refused, Snapshot, Snapshots,
    State,
};
use crate::store::FileShelf;
use crate::{Keys, Service};

/// A cluster that serves; the first instance writes.
pub(crate) fn cluster(name: &str, instances: &[&str]) -> Cluster {
    let instance = |(place, name): (usize, &&str)| Instance {
        name: (*name).to_owned(),
        state: State::Available,
        writer: place == 0,
        host: format!("127.1.0.{place}"),
        port: 3306,
        zone: place as u8 % 3,
        tier: 1,
        run: 1,
    };
    Cluster {
        name: name.to_owned(),
        state: State::Available,
        multi_master: false,
        user: "admin".to_owned(),
        port: 3306,
        endpoint: Some("127.1.0.100".to_owned()),
        reader: Some("127.1.0.101".to_owned()),
        customs: BTreeMap::new(),
        instances: instances.iter().enumerate().map(instance).collect(),
        restorable: None,
        backtrack_failed: false,
    }
}

type Others = (Vec<Snapshot>, Vec<(String, CustomEndpoint)>);

/// Does at once what it is told.
#[derive(Default)]
struct Paper {
    clusters: Mutex<Vec<Cluster>>,
    parameters: Mutex<BTreeMap<String, String>>,
    snapshots: Mutex<Vec<String>>,
    /// What others have made, where they may.
    others: Mutex<Option<Others>>,
}

impl Paper {
    fn with(&self, cluster: &str, change: impl FnOnce(&mut Cluster)) -> Done {
        let mut all = self.clusters.lock().expect("nobody panics");
        all.iter_mut().find(|one| one.name == cluster).map(change).ok_or_else(|| "gone".to_owned())
    }
}

impl Platform for Paper {
    fn clusters(&self) -> Vec<Cluster> {
        self.clusters.lock().expect("nobody panics").clone()
    }
    fn writer(&self, _: &str) -> Option<(String, u16)> {
        None
    }
    fn create(&self, new: NewCluster) -> Done {
        let window = SignedDuration::from_secs(new.backtrack_window.into());
        let restorable = (!window.is_zero()).then(|| (Timestamp::now() - window, Timestamp::now()));
        let cluster = Cluster { user: new.user, restorable, ..cluster(&new.name, &[]) };
        self.clusters.lock().expect("nobody panics").push(cluster);
        Ok(())
    }
    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> Done {
        if final_snapshot.is_some() {
            return self.with(cluster, |cluster| cluster.state = State::Deleting);
        }
        self.clusters.lock().expect("nobody panics").retain(|one| one.name != cluster);
        Ok(())
    }
    fn start(&self, cluster: &str) -> Done {
        self.with(cluster, |one| one.state = State::Available)
    }
    fn stop(&self, cluster: &str) -> Done {
        self.with(cluster, |one| one.state = State::Stopped)
    }
    fn add_instance(&self, of: &str, name: &str, tier: u8) -> Done {
        self.with(of, |one| {
            let new = cluster("", &[name]).instances.remove(0);
            let writer = one.instances.is_empty();
            let zone = one.instances.len() as u8 % 3;
            one.instances.push(Instance { writer, tier, zone, ..new });
        })
    }
    fn remove_instance(&self, cluster: &str, name: &str) -> Done {
        self.with(cluster, |one| one.instances.retain(|instance| instance.name != name))
    }
    fn restart_instance(&self, cluster: &str, name: &str) -> Done {
        self.with(cluster, |one| {
            one.instances.iter_mut().filter(|one| one.name == name).for_each(|one| one.run += 1);
        })
    }
    fn fail_over(&self, cluster: &str, to: Option<&str>) -> Done {
        self.with(cluster, |one| {
            let next = one.instances.iter().find(|one| !one.writer && to.is_none_or(|to| to == one.name));
            let next = next.map(|next| next.name.clone());
            one.instances.iter_mut().for_each(|one| one.writer = Some(&one.name) == next.as_ref());
        })
    }
    fn backtrack(&self, cluster: &str, to: Timestamp) -> Done {
        self.with(cluster, |one| {
            one.backtrack_failed = one.restorable.is_none_or(|(first, _)| to < first);
        })
    }
    fn go_by(
        &self,
        _: &str,
        parameters: Option<&Parameters>,
        _: &BTreeMap<String, u8>,
    ) -> Result<Vec<String>, Refused> {
        let parameters = parameters.expect("they are given");
        self.parameters.lock().expect("nobody panics").clone_from(&parameters.values);
        Ok(parameters.at_restart.iter().cloned().collect())
    }
    fn change_password(&self, _: &str, _: &str) -> Done {
        Ok(())
    }
    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, _: &str) -> Done {
        let listening = endpoints.into_iter().map(|one| (one.name, "127.1.0.200".to_owned())).collect();
        self.with(cluster, |one| one.customs = listening)
    }
    fn check_parameter(&self, name: &str, _: &str) -> Done {
        if name == "max_connections" {
            Ok(())
        } else {
            Err(format!("Could not find parameter with name: {name}"))
        }
    }
    fn take_snapshot(&self, _: &str, name: &str) -> Done {
        self.snapshots.lock().expect("nobody panics").push(name.to_owned());
        Ok(())
    }
    fn delete_snapshot(&self, name: &str) -> Done {
        self.snapshots.lock().expect("nobody panics").retain(|one| one != name);
        Ok(())
    }
    fn snapshots(&self) -> Snapshots {
        match &*self.others.lock().expect("nobody panics") {
            Some((snapshots, _)) => Snapshots::All(snapshots.clone()),
            None => {
                let complete = self.snapshots.lock().expect("nobody panics").iter().cloned().collect();
                Snapshots::Ordered { complete, creating: <_>::default() }
            }
        }
    }
    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        self.others.lock().expect("nobody panics").as_ref().map(|(_, endpoints)| endpoints.clone())
    }
}

struct Client {
    served: Served,
    service: Arc<Service>,
    paper: Arc<Paper>,
    folder: tempfile::TempDir,
}

impl Client {
    fn new() -> Client {
        Client::with_keys(None)
    }

    fn with_keys(keys: Option<Keys>) -> Client {
        let (folder, paper) = (tempfile::tempdir().expect("a folder"), Arc::new(Paper::default()));
        let shelf = FileShelf(folder.path().join("rds.json"));
        let service = Service::open(paper.clone(), shelf, keys).expect("nothing is there yet");
        let service = Arc::new(service);
        Client { served: Served::new(service.clone()), service, paper, folder }
    }

    fn send(&self, call: &str, text: &str) -> (u16, String) {
        let mut headers = HeaderMap::new();
        let signed = "AWS4-HMAC-SHA256 Credential=test/20261224/eu-west-1/rds/aws4_request, SignedHeaders=host, Signature=0";
        headers.insert("authorization", signed.parse().expect("a value"));
        if !call.is_empty() {
            headers.insert("amz-sdk-invocation-id", call.parse().expect("a value"));
        }
        let answer =
            self.served.answer_at("/", &headers, format!("Version=2014-10-31&Action={text}").as_bytes());
        self.service.look();
        (answer.status, answer.text)
    }

    /// The answer to something that goes well.
    fn ask(&self, text: &str) -> String {
        let (status, answer) = self.send("", text);
        assert_eq!(status, 200, "{text}: {answer}");
        answer
    }

    /// The code of an error.
    fn fault(&self, text: &str) -> (u16, String) {
        let (status, answer) = self.send("", text);
        let code = answer.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
        (status, code.unwrap_or_else(|| panic!("{text} went well: {answer}")).0.to_owned())
    }

    fn with_cluster() -> Client {
        let client = Client::new();
        client.ask(&format!("{CREATE}&Tags.Tag.1.Key=env&Tags.Tag.1.Value=dev&BackupRetentionPeriod=7"));
        for name in ["a", "b"] {
            client.ask(&instance(name));
        }
        client
    }
}

const CREATE: &str = "CreateDBCluster&DBClusterIdentifier=Shop&Engine=aurora-mysql&MasterUsername=boss&MasterUserPassword=secret-word";

fn instance(name: &str) -> String {
    format!(
        "CreateDBInstance&DBInstanceIdentifier={name}&DBInstanceClass=db.r6g.large&Engine=aurora-mysql&DBClusterIdentifier=shop"
    )
}

#[test]
fn a_cluster_says_again_what_it_was_made_with() {
    let client = Client::with_cluster();
    let answer =
        client.ask("DescribeDBClusters&DBClusterIdentifier=arn:aws:rds:eu-west-1:000000000000:cluster:shop");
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
fn wrong_calls_have_auroras_codes() {
    let client = Client::with_cluster();
    client.ask("ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=true");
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
        (
            "ModifyDBCluster&DBClusterIdentifier=shop&EnableHttpEndpoint=true",
            400,
            "InvalidParameterCombination",
        ),
        ("DescribeDBSubnetGroups&DBSubnetGroupName=x", 404, "DBSubnetGroupNotFoundFault"),
        ("DescribeDBClusterParameters&DBClusterParameterGroupName=x", 404, "DBParameterGroupNotFound"),
        ("DescribeDBClusterSnapshots&DBClusterSnapshotIdentifier=x", 404, "DBClusterSnapshotNotFoundFault"),
        ("DeleteDBClusterEndpoint&DBClusterEndpointIdentifier=x", 400, "DBClusterEndpointNotFoundFault"),
    ] {
        assert_eq!(client.fault(call), (status, code.to_owned()), "{call}");
    }
    client.ask("ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=false");
    let delete = "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true";
    assert_eq!(client.fault(delete).1, "InvalidDBClusterStateFault", "it has instances");
}

#[test]
fn without_a_signature_nothing_is_answered() {
    let client = Client::new();
    let answer = client.served.answer_at("/", &HeaderMap::new(), b"Action=DescribeDBClusters");
    assert_eq!(answer.status, 403);
    assert!(answer.text.contains("<Code>MissingAuthenticationToken</Code>"));
}

#[test]
fn where_there_are_keys_nothing_is_answered_without_one() {
    let client = Client::with_keys(Some(Keys(vec![("test".to_owned(), "secret".to_owned())])));
    assert_eq!(client.fault("DescribeDBClusters"), (403, "IncompleteSignature".to_owned()));
}

#[test]
fn a_call_that_is_sent_again_is_carried_out_once() {
    let client = Client::new();
    let first = client.send("call-1", CREATE);
    assert_eq!((first.0, client.send("call-1", CREATE)), (200, first));
    assert_eq!(client.send("call-2", CREATE).0, 400);
}

#[test]
fn a_failover_is_told_in_order() {
    let client = Client::with_cluster();
    let answer = client.ask("FailoverDBCluster&DBClusterIdentifier=shop");
    assert!(answer.contains("<Status>failing-over</Status>"), "{answer}");
    assert!(client.ask("DescribeDBClusters").contains("<Status>available</Status>"));
    let events = client.ask("DescribeEvents&SourceType=db-cluster&SourceIdentifier=shop");
    let messages: Vec<&str> =
        events.split("<Message>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
    assert_eq!(messages[0], "DB cluster created");
    assert_eq!(messages[1], "Started cross AZ failover to DB instance: b");
    assert_eq!(messages[2], "Completed customer initiated failover to DB instance: b");
}

#[test]
fn parameters_reach_the_clusters_of_their_group() {
    let client = Client::with_cluster();
    client.ask("CreateDBClusterParameterGroup&DBClusterParameterGroupName=g&DBParameterGroupFamily=aurora-mysql8.0&Description=d");
    client.ask("ModifyDBCluster&DBClusterIdentifier=shop&DBClusterParameterGroupName=g");
    let set = "ModifyDBClusterParameterGroup&DBClusterParameterGroupName=g&Parameters.Parameter.1.ApplyMethod=immediate&Parameters.Parameter.1.ParameterValue=77&Parameters.Parameter.1.ParameterName=";
    client.ask(&format!("{set}max_connections"));
    assert_eq!(client.paper.parameters.lock().expect("nobody panics")["max_connections"], "77");
    assert_eq!(client.fault(&format!("{set}colour")).1, "InvalidParameterValue");
    assert!(!client.ask("DescribeDBClusters").contains("pending-reboot"));
    client.ask(&format!("{set}max_connections").replace("immediate", "pending-reboot"));
    assert!(client.ask("DescribeDBClusters").contains("pending-reboot"));
    let delete = "DeleteDBClusterParameterGroup&DBClusterParameterGroupName=g";
    assert_eq!(client.fault(delete).1, "InvalidDBParameterGroupState");
    client.ask("ResetDBClusterParameterGroup&DBClusterParameterGroupName=g&ResetAllParameters=true");
    assert!(client.paper.parameters.lock().expect("nobody panics").is_empty());
}

#[test]
fn a_cluster_with_a_window_goes_back() {
    let client = Client::with_cluster();
    let back = |to: Timestamp| format!("BacktrackDBCluster&DBClusterIdentifier=shop&BacktrackTo={to}");
    assert_eq!(client.fault(&back(Timestamp::now())).1, "InvalidDBClusterStateFault", "it has none");
    client.ask(&CREATE.replace("Shop", "other").replace("&Engine", "&BacktrackWindow=3600&Engine"));
    let back = |to| back(to).replace("shop", "other");
    let minute = SignedDuration::from_mins(1);
    assert_eq!(client.fault(&back(Timestamp::now() + minute)).1, "InvalidParameterValue");
    assert!(client.ask(&back(Timestamp::now() - minute)).contains("<Status>applying</Status>"));
    client.ask(&back(Timestamp::now() - minute * 100));
    let listed = client.ask("DescribeDBClusterBacktracks&DBClusterIdentifier=other");
    let states: Vec<&str> =
        listed.split("<Status>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
    assert_eq!(states, ["completed", "failed"]);
    let restore = "RestoreDBClusterToPointInTime&DBClusterIdentifier=third&RestoreToTime=2026-12-24T10:00:00Z&SourceDBClusterIdentifier=";
    assert_eq!(client.fault(&format!("{restore}shop")).1, "InvalidParameterCombination");
    client.ask(&format!("{restore}other"));
}

#[test]
fn what_others_make_and_remove_is_known() {
    let client = Client::with_cluster();
    let others = |names: &[(&str, bool)], endpoints: &[&str]| {
        let snapshot = |(name, complete): &(&str, bool)| Snapshot {
            name: (*name).to_owned(),
            cluster: "shop".to_owned(),
            taken: Timestamp::UNIX_EPOCH,
            complete: *complete,
        };
        let endpoint = |name: &&str| {
            let (name, instances) = ((*name).to_owned(), vec!["b".to_owned()]);
            ("shop".to_owned(), CustomEndpoint { name, only_readers: false, instances, except: true })
        };
        let all = (names.iter().map(snapshot).collect(), endpoints.iter().map(endpoint).collect());
        *client.paper.others.lock().expect("nobody panics") = Some(all);
    };
    others(&[("monday", true), ("rds:shop-2026-12-24-03-00", true), ("new", false)], &["reports"]);
    let listed = client.ask("DescribeDBClusterSnapshots&SnapshotType=automated");
    assert_eq!(listed.matches("<DBClusterSnapshotIdentifier>").count(), 1, "{listed}");
    let listed = client.ask("DescribeDBClusterSnapshots&DBClusterIdentifier=shop");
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
    assert_eq!(client.fault(&format!("{restore}new")).1, "InvalidDBClusterSnapshotStateFault");
    client.ask(&format!(
        "{restore}arn:aws:rds:eu-west-1:000000000000:cluster-snapshot:rds:shop-2026-12-24-03-00"
    ));
    let delete = "DeleteDBClusterSnapshot&DBClusterSnapshotIdentifier=";
    let automated = client.fault(&format!("{delete}rds:shop-2026-12-24-03-00"));
    assert_eq!(automated.1, "InvalidDBClusterSnapshotStateFault");
    let endpoint = client.ask("DescribeDBClusterEndpoints&DBClusterEndpointIdentifier=reports");
    assert!(endpoint.contains("<ExcludedMembers><member>b</member></ExcludedMembers>"), "{endpoint}");
    others(&[], &[]);
    assert_eq!(client.fault(&format!("{delete}monday")).1, "DBClusterSnapshotNotFoundFault");
    let gone = "DeleteDBClusterEndpoint&DBClusterEndpointIdentifier=reports";
    assert_eq!(client.fault(gone).1, "DBClusterEndpointNotFoundFault");
}

#[test]
fn a_cluster_whose_final_snapshot_fails_keeps_its_endpoints_until_it_is_really_deleted() {
    let client = Client::new();
    client.ask(CREATE);
    let endpoint = "DBClusterEndpointIdentifier=reports";
    client.ask(&format!("CreateDBClusterEndpoint&DBClusterIdentifier=shop&EndpointType=ANY&{endpoint}"));
    client.ask("DeleteDBCluster&DBClusterIdentifier=shop&FinalDBSnapshotIdentifier=last");
    client.paper.snapshots.lock().expect("nobody panics").clear();
    client.paper.with("shop", |cluster| cluster.state = State::Available).expect("it has stayed");
    assert!(client.ask("DescribeDBClusterSnapshots").contains("<Status>failed</Status>"));
    assert!(client.ask("DescribeEvents").contains("its final snapshot failed"));
    assert!(client.ask(&format!("DescribeDBClusterEndpoints&{endpoint}")).contains("reports"));
    let restore =
        "RestoreDBClusterFromSnapshot&Engine=aurora-mysql&DBClusterIdentifier=old&SnapshotIdentifier=last";
    assert_eq!(client.fault(restore).1, "InvalidDBClusterSnapshotStateFault");

    client.ask("DeleteDBClusterSnapshot&DBClusterSnapshotIdentifier=last");
    client.ask("DeleteDBCluster&DBClusterIdentifier=shop&FinalDBSnapshotIdentifier=last");
    client.paper.clusters.lock().expect("nobody panics").clear();
    client.service.look();
    client.ask(CREATE);
    assert!(!client.ask("DescribeDBClusterEndpoints").contains("reports"));
}

#[test]
fn lists_come_in_pages() {
    let client = Client::new();
    for number in 10..35 {
        client.ask(&format!("CreateDBSubnetGroup&DBSubnetGroupName=s{number}&DBSubnetGroupDescription=d&SubnetIds.SubnetIdentifier.1=x"));
    }
    let first = client.ask("DescribeDBSubnetGroups&MaxRecords=20");
    assert!(first.contains("<Marker>s29</Marker>"), "{first}");
    let second = client.ask("DescribeDBSubnetGroups&MaxRecords=20&Marker=s29");
    assert_eq!(second.matches("<DBSubnetGroup>").count(), 5);
    assert!(!second.contains("<Marker>"));
}

#[test]
fn what_was_said_outlives_the_process() {
    let client = Client::with_cluster();
    client.ask("AddTagsToResource&ResourceName=arn:aws:rds:eu-west-1:000000000000:db:a&Tags.Tag.1.Key=k&Tags.Tag.1.Value=v");
    let shelf = FileShelf(client.folder.path().join("rds.json"));
    let again = Service::open(client.paper.clone(), shelf, None).expect("it is there");
    let client = Client { served: Served::new(Arc::new(again)), ..client };
    let tags = client.ask("ListTagsForResource&ResourceName=arn:aws:rds:eu-west-1:000000000000:db:a");
    assert!(tags.contains("<Key>k</Key><Value>v</Value>"), "{tags}");
}

#[test]
fn the_manual_has_the_table_of_actions() {
    let page = include_str!("../../../docs/aws.md");
    assert!(page.contains(&crate::table()), "docs/aws.md is to have this table:\n{}", crate::table());
}
