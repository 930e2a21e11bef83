//! Mutual TLS between the nodes of a cluster.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::SystemTime;

use crds::names::Component;
use crds::node_tls::CertificateAuthorities;
use mysql::prelude::Queryable;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, command_line, poll, query_value, run,
};

fn manifest(between_nodes: &'static str) -> TestManifest {
    TestManifest { storage: 3, extra_spec: between_nodes, ..TestManifest::single_master() }
}

fn dir(cluster: &PlaygroundFixture, component: Component) -> PathBuf {
    cluster.data().join("tls").join(component.label())
}

/// An instance process that the playground does not manage, and its log.
struct ExternalInstance {
    process: Child,
    log: std::io::Lines<BufReader<std::process::ChildStderr>>,
}

impl Drop for ExternalInstance {
    fn drop(&mut self) {
        self.process.kill().expect("it is ours");
        self.process.wait().expect("it ends");
    }
}

impl ExternalInstance {
    /// Starts an instance that tries to join the cluster.
    fn start(cluster: &PlaygroundFixture, certificates: Option<&Path>) -> ExternalInstance {
        let process = cluster.status()["instances"][0]["pid"].to_string();
        let command = command_line(&process);
        let mut words = command.iter().skip_while(|word| *word != "--storage");
        let storage = words.nth(1).expect("an instance knows the storage nodes");
        let mut node = borealis_node();
        node.args(["instance", "--cluster", "it", "--mode", "single-master", "--name", "it-9"])
            .args(["--storage", storage, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"])
            .env("BOREALIS_PASSWORD", "secret")
            .stderr(Stdio::piped());
        if let Some(dir) = certificates {
            node.arg("--peer-certificates").arg(dir);
        }
        let mut process = node.spawn().expect("it starts");
        let log = BufReader::new(process.stderr.take().expect("it is piped")).lines();
        ExternalInstance { process, log }
    }
    /// Returns the first log line that contains any of these words.
    fn wait_for_log_line(&mut self, words: &[&str]) -> String {
        let mut lines = self.log.by_ref().map(|line| line.expect("text"));
        lines.find(|line| words.iter().any(|word| line.contains(word))).expect("it says so before it ends")
    }
}

#[test]
fn required_mtls_allows_write_forwarding_and_rejects_unknown_peers() {
    let cluster = PlaygroundFixture::up(&manifest("  tls:\n    betweenNodes: Required\n"), &[]);
    let mut writer = cluster.connect(&cluster.writer());
    run(&mut writer, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v LONGTEXT)");
    let mut replica = cluster.connect_with_long_timeout(&cluster.replica());
    poll(DEFAULT_TIMEOUT, || replica.query_drop("TABLE t").ok()).expect("the replica has the table");
    run(&mut replica, "SET aurora_replica_read_consistency = 'SESSION'");
    for _ in 0..20 {
        run(&mut replica, "INSERT INTO t (v) VALUES ('passed on')");
    }
    // This value is sent as a bulk payload, and reaches the replica as bulk data.
    run(&mut writer, "INSERT INTO t (v) VALUES (REPEAT('large', 2000000))");
    assert_eq!(query_value(&mut replica, "SELECT COUNT(*) FROM t"), 21);
    assert_eq!(query_value(&mut replica, "SELECT MAX(LENGTH(v)) FROM t"), 10_000_000);
    assert!(cluster.http("it-0", "/v1/status").contains(r#""between_nodes":"Required""#));

    let ended = ["MySQL protocol", "not connected"];
    let said = ExternalInstance::start(&cluster, None).wait_for_log_line(&ended);
    assert!(said.contains("only accepts TLS connections"), "{said}");
    let said =
        ExternalInstance::start(&cluster, Some(&dir(&cluster, Component::Storage))).wait_for_log_line(&ended);
    assert!(said.contains("instance.it.borealis.internal"), "{said}");
    // An instance with the right certificate is accepted.
    let said = ExternalInstance::start(&cluster, Some(&dir(&cluster, Component::Instance)))
        .wait_for_log_line(&ended);
    assert!(said.contains("MySQL protocol"), "{said}");
}

#[test]
fn preferred_mtls_admits_instances_without_certificates() {
    let cluster = PlaygroundFixture::up(&manifest("  tls:\n    betweenNodes: Preferred\n"), &[]);
    let said =
        ExternalInstance::start(&cluster, None).wait_for_log_line(&["MySQL protocol", "not connected"]);
    assert!(said.contains("MySQL protocol"), "{said}");
}

#[test]
fn ca_rotation_needs_no_restart_and_does_not_interrupt_writes() {
    let cluster = PlaygroundFixture::up(&manifest("  tls:\n    betweenNodes: Required\n"), &[]);
    let mut writer = cluster.connect(&cluster.writer());
    run(&mut writer, "CREATE TABLE t (id INT PRIMARY KEY)");
    let parts = [Component::Storage, Component::Instance];
    let old = std::fs::read_to_string(dir(&cluster, parts[0]).join("ca.crt")).expect("a certificate");
    let now = SystemTime::now();
    let new = CertificateAuthorities::new("it", now).expect("an authority");
    let write = |component, file: &str, text: &str| {
        std::fs::write(dir(&cluster, component).join(file), text).expect("the file can be written");
    };
    // A restarted replica and all other nodes must trust each other.
    let mut round = 0;
    let mut restart_replica = || {
        let replica = cluster.replica();
        cluster.playground(&["kill", &replica]);
        cluster.playground(&["start", &replica]);
        let connected = poll(DEFAULT_TIMEOUT, || {
            round += 1;
            writer.query_drop(format!("INSERT INTO t VALUES ({round})")).expect("writes go on");
            cluster.status()["instances"].as_array()?.iter().all(|one| one["state"] == "ready").then_some(())
        });
        connected.expect("the replica is one of the cluster");
    };
    parts.iter().for_each(|component| write(*component, "ca.crt", &format!("{old}{}", new.trust_bundle())));
    restart_replica();
    for component in parts {
        let issued = new.issue("it", component, now).expect("a certificate");
        write(component, "tls.crt", &issued.certificate);
        write(component, "tls.key", &issued.key);
    }
    restart_replica();
    parts.iter().for_each(|component| write(*component, "ca.crt", &new.trust_bundle()));
    restart_replica();
}
