//! `kubectl aurora port-forward`, with local servers in place of the pods.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::fake_kubectl::FakeKubectl;

const TIMEOUT: Duration = Duration::from_secs(30);

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a server that sends the pod's name to each client, and then echoes the client's lines.
fn start_pod(kubectl: &FakeKubectl, name: &'static str) {
    let listener = listen_as_pod(kubectl, name);
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            thread::spawn(move || {
                writeln!(client, "{name}")?;
                std::io::copy(&mut &client, &mut &client)
            });
        }
    });
}

fn listen_as_pod(kubectl: &FakeKubectl, name: &str) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let port = listener.local_addr().expect("the listener is bound").port();
    kubectl.write(&format!("{name}.port"), &port.to_string());
    listener
}

fn slice(service: &str, pods: &[&str]) -> Value {
    let endpoints: Vec<Value> = pods.iter().map(|pod| json!({ "targetRef": { "name": pod } })).collect();
    let labels = json!({ "kubernetes.io/service-name": service });
    json!({ "metadata": { "name": service, "labels": labels }, "endpoints": endpoints })
}

fn connect(address: &str) -> BufReader<TcpStream> {
    let stream = TcpStream::connect(address).expect("the plugin is listening");
    stream.set_read_timeout(Some(TIMEOUT)).expect("the timeout is valid");
    BufReader::new(stream)
}

/// Returns the next line, or an empty string if the connection has closed.
fn read_line(connection: &mut BufReader<TcpStream>) -> String {
    let mut line = String::new();
    connection.read_line(&mut line).expect("the plugin responds");
    line.trim().to_owned()
}

#[test]
fn new_connections_follow_the_endpoint() {
    let kubectl = FakeKubectl::new();
    let slices = [slice("shop-cluster", &["shop-0"]), slice("shop-cluster-ro", &["shop-1", "shop-2"])];
    kubectl.write("slices", &json!({ "items": slices }).to_string());
    kubectl.write("slice-events", "");
    let error = kubectl.error_of("port-forward --port 0");
    assert!(error.contains("failed to forward a port to pod/shop-"), "{error}");

    for name in ["shop-0", "shop-1", "shop-2"] {
        start_pod(&kubectl, name);
    }
    let mut command = kubectl.plugin("port-forward shop cluster reader --port 0");
    let mut plugin = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let (sender, lines) = mpsc::channel();
    let stdout = BufReader::new(plugin.0.stdout.take().unwrap());
    thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let next_line = || lines.recv_timeout(TIMEOUT).unwrap();
    let [_title, _header, cluster, reader] = std::array::from_fn(|_| next_line());
    let [cluster, reader] = [cluster, reader].map(|row| row.split_whitespace().nth(1).unwrap().to_owned());
    let route_cluster_endpoint = |pods: &[&str], expected: &str| {
        let event = json!({ "type": "MODIFIED", "object": slice("shop-cluster", pods) });
        kubectl.append_line("slice-events", &event.to_string());
        assert_eq!(next_line(), format!("shop-cluster now routes to {expected}"));
    };

    assert_eq!([(); 2].map(|()| read_line(&mut connect(&reader))), ["shop-1", "shop-2"]);
    let mut old_connection = connect(&cluster);
    assert_eq!(read_line(&mut old_connection), "shop-0");

    // A client that connects while the writer is frozen reaches the next writer.
    let _frozen = listen_as_pod(&kubectl, "shop-3");
    route_cluster_endpoint(&["shop-3"], "shop-3");
    let mut waiting = connect(&cluster);
    route_cluster_endpoint(&["shop-1"], "shop-1");
    assert_eq!(read_line(&mut waiting), "shop-1");

    writeln!(old_connection.get_mut(), "still open").unwrap();
    assert_eq!(read_line(&mut old_connection), "still open");

    route_cluster_endpoint(&[], "no instance");
    assert_eq!(read_line(&mut connect(&cluster)), "");
}
