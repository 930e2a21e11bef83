//! Direct connections and shared voting rounds between multi-master instances.

use std::io::{Read, Write};
use std::net::TcpStream;

use mysql::Conn;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, members, poll, port_of, query_value, run,
};

const INSTANCES: [&str; 3] = ["it-0", "it-1", "it-2"];
const UPDATES_PER_CLIENT: usize = 100;

/// Returns the sum of a metric over the nodes with these HTTP ports.
fn metric_sum(ports: &[u16], name: &str) -> f64 {
    let value = |port: &u16| {
        let mut stream = TcpStream::connect(("127.0.0.1", *port)).expect("the HTTP interface listens");
        write!(stream, "GET /metrics HTTP/1.1\r\nHost: it\r\nConnection: close\r\n\r\n").expect("it reads");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("it responds");
        let prefix = format!("borealis_node_{name} ");
        let value = page.lines().find_map(|line| line.strip_prefix(&prefix)).expect("the metric exists");
        value.trim().parse::<f64>().expect("the value is a number")
    };
    ports.iter().map(value).sum()
}

fn update(client: &mut Conn, row: usize) {
    run(client, &format!("UPDATE counter SET n = n + 1 WHERE id = {row}"));
}

/// The cluster requires TLS between its nodes, and all connections pass through the fault proxies.
#[test]
fn instances_share_rounds_and_fall_back_when_partitioned() {
    let manifest =
        TestManifest { extra_spec: "  tls:\n    betweenNodes: Required\n", ..TestManifest::multi_master() };
    let cluster = PlaygroundFixture::up(&manifest, &["--partitionable"]);
    let status = cluster.status();
    let ports = |kind| members(&status, kind).map(|node| port_of(&node["http"])).collect::<Vec<_>>();
    let (instances, storage) = (ports("instances"), ports("storage"));
    let wait_for_links = |count: u32| {
        let is_reached = || (metric_sum(&instances, "direct_links") as u32 == count).then_some(());
        assert!(poll(DEFAULT_TIMEOUT, is_reached).is_some(), "the instances do not have {count} links");
    };
    let mut clients: Vec<Conn> = INSTANCES.iter().cycle().take(8).map(|name| cluster.connect(name)).collect();
    run(&mut clients[0], "CREATE TABLE counter (id INT PRIMARY KEY, n BIGINT NOT NULL)");
    run(
        &mut clients[0],
        "INSERT INTO counter VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0), (7, 0)",
    );
    wait_for_links(6);

    // Returns the instances' frames and the storage nodes' log writes for each update.
    let measure = |clients: &mut [Conn]| {
        let totals =
            || [metric_sum(&instances, "frames_sent_total"), metric_sum(&storage, "log_writes_total")];
        let (before, updates) = (totals(), (clients.len() * UPDATES_PER_CLIENT) as f64);
        std::thread::scope(|scope| {
            for (row, client) in clients.iter_mut().enumerate() {
                scope.spawn(move || (0..UPDATES_PER_CLIENT).for_each(|_| update(client, row)));
            }
        });
        let after = totals();
        [0, 1].map(|index| (after[index] - before[index]) / updates)
    };
    // A busy host adds timeouts and splits groups of commits, so the best of several attempts counts.
    let mut assert_cost = |count: usize, is_cheap: fn([f64; 2]) -> bool| {
        let mut costs = (0..10).map(|_| measure(&mut clients[..count]));
        assert!(costs.any(|cost| {
            println!("{count} clients: frames sent by instances and log writes per update: {cost:.2?}");
            is_cheap(cost)
        }));
    };
    // The limits leave room for a busy host. The simulation checks the exact counts.
    assert_cost(1, |[_, log_writes]| log_writes < 7.0);
    assert_cost(8, |[_, log_writes]| log_writes < 3.0);
    assert!(metric_sum(&instances, "relayed_proposals_total") > 0.0);

    cluster.playground(&["partition", "it-0", "it-1"]);
    for (writer, reader) in [(0, 1), (1, 0), (0, 2), (1, 0)] {
        let query = "SELECT n FROM counter WHERE id = 0";
        let before = query_value(&mut clients[writer], query);
        update(&mut clients[writer], 0);
        assert_eq!(query_value(&mut clients[reader], query), before + 1, "a stale read");
    }
    wait_for_links(4);
    cluster.playground(&["heal"]);
    wait_for_links(6);
    cluster.playground(&["kill", "it-0"]);
    update(&mut clients[1], 1);
    cluster.playground(&["start", "it-0"]);
    cluster.wait_until_ready();
    wait_for_links(6);
}
