//! The console's SQL sessions.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::harness::{PlaygroundFixture, TestManifest};

fn post_sql(status: &Value, sql: &str) -> Value {
    let host = status["console"].as_str().and_then(|url| url.split('/').nth(2)).expect("it has a console");
    let credential = |key: &str| status["credentials"][key].as_str().expect("it is text").as_bytes();
    let login = node_api::basic_authorization(credential("user"), credential("password"));
    let body = json!({ "session": "a", "endpoint": "cluster", "sql": sql }).to_string();
    let headers = format!("Host: {host}\r\nAuthorization: {login}\r\nContent-Type: application/json");
    let (mut stream, mut response) = (TcpStream::connect(host).expect("it listens"), String::new());
    write!(stream, "POST /v1/sql HTTP/1.0\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .expect("it reads");
    stream.read_to_string(&mut response).expect("it responds");
    serde_json::from_str(response.split_once("\r\n\r\n").expect("it has a body").1).expect("the body is JSON")
}

#[test]
fn sql_session_uses_tls_and_reports_affected_rows_and_later_errors() {
    let extra_spec = "  parameters: {require_secure_transport: 'ON'}\n";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::small() }, &[]);
    let status = cluster.status();
    for (sql, expected) in [
        ("CREATE TABLE t (id INT PRIMARY KEY)", json!([[], 0, null])),
        ("INSERT INTO t VALUES (1), (2), (3)", json!([[], 3, null])),
        ("SELECT 1; INSERT INTO t VALUES (1)", json!([[["1"]], 0, 1062])),
        ("DELETE FROM t WHERE id > 1; SELECT id FROM t; SELECT 7", json!([[["1"]], 2, null])),
    ] {
        let response = post_sql(&status, sql);
        assert_eq!(
            json!([response["rows"], response["affected"], response["error"]["code"]]),
            expected,
            "{sql}"
        );
    }
}

#[test]
fn console_stays_read_only_under_the_rds_api() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &["--aws", "0", "--read-only"]);
    let response = post_sql(&cluster.status(), "DROP DATABASE app");
    assert!(response.to_string().contains("read-only"), "{response}");
}
