//! The custom endpoints of a manifest.

use std::collections::BTreeSet;

use mysql::Conn;
use mysql::prelude::Queryable;
use serde_json::json;

use crate::harness::{PlaygroundFixture, TestManifest, instance, port_of};

fn up(mode: &'static str, extra_spec: &'static str) -> PlaygroundFixture {
    PlaygroundFixture::up(&TestManifest { mode, instances: 2, storage: 3, extra_spec }, &[])
}

/// Waits until the custom endpoint with this index routes to these instances, and checks that connections reach them.
fn assert_routes(cluster: &PlaygroundFixture, index: usize, names: &[&str]) {
    let state = cluster.wait_for("the targets", |state| state["customs"][index]["targets"] == json!(names));
    let address = cluster.address("it-0").tcp_port(port_of(&state["customs"][index]["port"]));
    let reached = (0..4).map(|_| {
        let mut connection = Conn::new(address.clone()).expect("the first attempt succeeds");
        connection.query_first("SELECT @@aurora_server_id").expect("it runs").expect("a row")
    });
    assert_eq!(Vec::from_iter(reached.collect::<BTreeSet<String>>()), names);
}

#[test]
fn endpoint_of_all_writers_avoids_a_failed_one() {
    let cluster = up("MultiMaster", "  endpoints: {all: {}, second: {except: [it-0]}}\n");
    assert_routes(&cluster, 1, &["it-1"]);
    for fault in ["keep-down", "freeze", "isolate"] {
        assert_routes(&cluster, 0, &["it-0", "it-1"]);
        cluster.playground(&["break", fault, "it-0", "--for", "10m"]);
        assert_routes(&cluster, 0, &["it-1"]);
        cluster.playground(&["break", "heal"]);
    }
    let address = format!("127.0.0.1:{}", cluster.status()["customs"][1]["port"]);
    let table = cluster.playground(&["status"]);
    assert!(
        table.lines().any(|line| line.split_whitespace().take(3).eq(["second", &address, "it-1"])),
        "{table}"
    );
}

#[test]
fn isolated_former_writer_is_not_ready_and_leaves_the_endpoints() {
    let cluster = up("SingleMaster", "  endpoints: {all: {}, readers: {onlyReaders: true}}\n");
    let (old, new) = (cluster.writer(), cluster.replica());
    assert_routes(&cluster, 1, &[&new]);
    cluster.playground(&["break", "isolate", &old, "--for", "10m"]);
    cluster.wait_for_another_writer(&old);
    assert_routes(&cluster, 0, &[&new]);
    let state = cluster.printed_status();
    assert_eq!(instance(&state, &old)["state"], "unready");
    assert_eq!(
        (&state["health"]["state"], &state["customs"][1]["targets"]),
        (&json!("degraded"), &json!([]))
    );
    cluster.playground(&["break", "heal"]);
    assert_routes(&cluster, 1, &[&old]);
}
