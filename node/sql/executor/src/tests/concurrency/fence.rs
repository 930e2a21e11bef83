//! Tests of the record with which a blue/green deployment refuses writes.

use node_api::blue_green::{DeploymentMember, DeploymentRecord, Phase};
use node_api::replication::{ClusterObservation, ReplicationCommand};
use node_sql_types::error::SqlResult;

use crate::ReplicationAgent;
use crate::tests::{TestClient, TestServer};

fn send(client: &mut TestClient, command: &ReplicationCommand) -> SqlResult<String> {
    let json = serde_json::to_string(command).unwrap();
    let result = client.execute("ALTER SYSTEM REPLICATION ?", &[json.into()])?;
    Ok(result.rows.first().map(|row| row[0].text().into_owned()).unwrap_or_default())
}

fn stored(client: &mut TestClient) -> DeploymentRecord {
    let observed = send(client, &ReplicationCommand::Observe).unwrap();
    serde_json::from_str::<ClusterObservation>(&observed).unwrap().deployment.unwrap()
}

fn store(client: &mut TestClient, record: DeploymentRecord) -> SqlResult<String> {
    send(client, &ReplicationCommand::StoreDeployment(Box::new(record)))
}

fn first_record() -> DeploymentRecord {
    let member = |name: &str| DeploymentMember { cluster: name.into(), endpoint: name.into(), port: 3306 };
    DeploymentRecord::new("bgd-1".into(), member("blue"), member("green"))
}

fn enter(client: &mut TestClient, phase: Phase, deadline_ms: u64) -> SqlResult<String> {
    let record = DeploymentRecord { phase, deadline_ms, ..stored(client) };
    store(client, record)
}

fn blue(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)");
    store(&mut client, first_record()).unwrap();
    client
}

#[test]
fn fence_refuses_every_way_to_write_also_after_a_failover() {
    let server = TestServer::new();
    let mut controller = blue(&server);
    controller.run("CREATE FUNCTION f() RETURNS INT BEGIN DELETE FROM t; RETURN 1; END");
    let endings = [
        ("BEGIN; INSERT INTO t VALUES (2)", "COMMIT"),
        ("SET autocommit = 0; INSERT INTO t VALUES (3)", "SET autocommit = 1"),
        ("BEGIN; INSERT INTO t VALUES (4)", "BEGIN"),
        ("XA START 'a'; INSERT INTO t VALUES (5); XA END 'a'", "XA PREPARE 'a'"),
        ("XA START 'b'; INSERT INTO t VALUES (6); XA END 'b'", "XA COMMIT 'b' ONE PHASE"),
    ];
    let open = endings.map(|(start, end)| {
        let mut client = server.client();
        client.run(start);
        (client, end)
    });
    enter(&mut controller, Phase::Fenced, u64::MAX).unwrap();
    for (mut client, end) in open {
        assert_eq!(client.error(end).0, 1290, "{end}");
        assert!(!client.0.in_transaction(), "{end}");
    }
    for mut client in [controller, TestServer::with_store(&server.store).client()] {
        for sql in [
            "UPDATE t SET id = 7",
            "SELECT f()",
            "TRUNCATE t",
            "DROP TABLE t",
            "CREATE TABLE u SELECT 1",
            "CREATE USER u",
            "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1",
            "CREATE TEMPORARY TABLE shadow (id INT); CREATE TABLE u LIKE shadow",
        ] {
            assert_eq!(client.error(sql).0, 1290, "{sql}");
        }
        client.run("INSERT INTO shadow SELECT * FROM t; ALTER TABLE shadow ADD n INT; TRUNCATE shadow");
        assert_eq!(client.rows("SELECT * FROM t"), "1");
        assert_eq!(client.rows("SELECT DISTINCT status FROM mysql.rds_topology"), "SWITCHOVER_IN_PROGRESS");
    }
}

#[test]
fn decision_is_final_and_an_old_observation_changes_nothing() {
    let server = TestServer::new();
    let mut client = blue(&server);
    enter(&mut client, Phase::Fenced, u64::MAX).unwrap();
    let fenced = stored(&mut client);
    enter(&mut client, Phase::Decided, 0).unwrap();
    assert!(store(&mut client, fenced.rolled_back("too late")).is_err());
    assert!(enter(&mut client, Phase::Available, 0).is_err());
    let remove = ReplicationCommand::RemoveDeployment("bgd-1".into());
    assert!(send(&mut client, &remove).is_err());
    enter(&mut client, Phase::Completed, 0).unwrap();
    assert_eq!(client.rows("SELECT DISTINCT status FROM mysql.rds_topology"), "SWITCHOVER_COMPLETED");
    assert_eq!(client.error("DELETE FROM t").0, 1290);
    send(&mut client, &remove).unwrap();
    assert_eq!(client.affected("DELETE FROM t"), 1);
}

#[test]
fn writer_lifts_a_fence_at_its_deadline_without_a_controller() {
    let server = TestServer::new();
    let mut client = blue(&server);
    enter(&mut client, Phase::Fenced, 1).unwrap();
    let _agent = ReplicationAgent::start(server.sessions().clone()).unwrap();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while stored(&mut client).phase == Phase::Fenced {
        assert!(std::time::Instant::now() < deadline, "the fence stays");
        std::thread::yield_now();
    }
    assert_eq!(stored(&mut client).failure.as_deref(), Some("the switchover timed out"));
    assert_eq!(client.affected("DELETE FROM t"), 1);
}

#[test]
fn prepared_transaction_prevents_a_fence() {
    let server = TestServer::new();
    let mut client = blue(&server);
    client.run("XA START 'a'; INSERT INTO t VALUES (2); XA END 'a'; XA PREPARE 'a'");
    enter(&mut client, Phase::Fenced, u64::MAX).unwrap();
    assert_eq!(stored(&mut client).failure.as_deref(), Some("blue has a prepared XA transaction"));
    client.run("XA COMMIT 'a'");
}
