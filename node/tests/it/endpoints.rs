//! The endpoints of a single-master cluster: where they route, and when they close connections.

use std::io::{self, Read};
use std::net::TcpStream;

use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, instance, parent_of, port_of, query_value, signal,
};

/// Opens a connection that reads the server's greeting and then sends nothing.
fn open_idle_connection(cluster: &PlaygroundFixture, endpoint: &str) -> TcpStream {
    let port = port_of(&cluster.status()[endpoint]["port"]);
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(DEFAULT_TIMEOUT)).expect("a timeout");
    let mut header = [0; 4];
    stream.read_exact(&mut header).expect("a greeting");
    let mut greeting = vec![0; usize::from(header[0])];
    stream.read_exact(&mut greeting).expect("all of it");
    stream
}

fn wait_until_closed(mut stream: TcpStream) {
    let end = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(io::ErrorKind::ConnectionReset)), "still open: {end:?}");
}

/// Keeps a process suspended until the guard is dropped.
struct SuspendGuard(Vec<String>);

impl SuspendGuard {
    fn new(pid: String) -> SuspendGuard {
        let frozen = SuspendGuard(vec![pid]);
        signal("STOP", &frozen.0);
        frozen
    }
}

impl Drop for SuspendGuard {
    fn drop(&mut self) {
        signal("CONT", &self.0);
    }
}

#[test]
fn connections_work_and_close_while_the_endpoint_process_is_suspended() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() },
        &[],
    );
    let writer = cluster.writer();
    let mut connections = [cluster.connect("cluster"), cluster.connect("reader")];
    let idle = open_idle_connection(&cluster, "cluster");
    let mut direct = cluster.connect(&writer);
    let frozen = SuspendGuard::new(
        parent_of(&instance(&cluster.status(), &writer)["pid"].to_string()).expect("it runs"),
    );
    for connection in &mut connections {
        assert_eq!(query_value(connection, "SELECT 1"), 1);
    }
    // The process list has the client's own address.
    let host = format!("localhost:{}", idle.local_addr().expect("an address").port());
    let id = query_value(
        &mut direct,
        &format!("SELECT id FROM information_schema.processlist WHERE host = '{host}'"),
    );
    direct.query_drop(format!("KILL {id}")).expect("it is there");
    wait_until_closed(idle);
    drop(frozen);
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT 1"), 1);
}

#[test]
fn idle_connection_is_closed_when_writer_freezes_or_replica_dies() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { instances: 2, storage: 3, ..TestManifest::single_master() },
        &[],
    );
    let (writer, silent) = (cluster.writer(), open_idle_connection(&cluster, "cluster"));
    cluster.playground(&["pause", &writer]);
    wait_until_closed(silent);
    let state = cluster.status();
    assert_eq!(instance(&state, &writer)["state"], "paused", "{state:#}");
    cluster.playground(&["resume", &writer]);
    cluster.wait_until_ready();

    let (replica, silent) = (cluster.replica(), open_idle_connection(&cluster, "reader"));
    cluster.playground(&["kill", &replica]);
    wait_until_closed(silent);
}
