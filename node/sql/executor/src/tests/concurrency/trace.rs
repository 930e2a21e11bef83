//! Tests of the events that a session reports to a test of an application.

use std::time::Duration;

use node_fault_rules::trace::{
    OPT_IN_PARAMETER, TRACE_VERSION, TraceCommand, TraceEvent, TraceRecord, TraceRequest, TraceSettings,
};
use node_sql_types::literals::quote_string;

use crate::tests::{TestClient, TestServer};

fn send(client: &mut TestClient, request: TraceRequest) -> Vec<TraceRecord> {
    let json = serde_json::to_string(&TraceCommand { version: TRACE_VERSION, token: 1, request }).unwrap();
    let result = client.execute(&format!("ALTER SYSTEM TRACE {}", quote_string(&json)), &[]).unwrap();
    result.rows.iter().map(|row| serde_json::from_str(&row[0].text()).unwrap()).collect()
}

#[test]
fn rollback_of_a_write_is_reported_once() {
    for (script, expected) in [
        ("BEGIN; INSERT INTO t VALUES (1); ROLLBACK", 1),
        // Django's test cases set a savepoint before they use a table.
        ("SET autocommit = 0; SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; ROLLBACK; ROLLBACK", 1),
        ("BEGIN; SELECT * FROM t; ROLLBACK", 0),
        ("BEGIN; INSERT INTO t VALUES (1); COMMIT; ROLLBACK", 0),
    ] {
        let server = TestServer::new().with_parameters(&[(OPT_IN_PARAMETER, "ON")]);
        let (mut test, mut application) = (server.client(), server.client());
        test.run("CREATE TABLE t (id INT PRIMARY KEY)");
        send(&mut test, TraceRequest::Attach(TraceSettings::default()));
        application.run(script);
        let records = send(&mut test, TraceRequest::Poll { acknowledged: 0, wait: Duration::ZERO });
        let rollbacks = records.iter().filter(|record| matches!(record.event, TraceEvent::RolledBack));
        assert_eq!(rollbacks.count(), expected, "{script}");
    }
}
