use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use node_mysql::{Account, ConnectionInfo, Handler, HandoffReceiver, Server, ServerOptions};

use super::*;

/// Rejects all logins. These tests only need the server greeting.
struct RejectingBackend;

impl node_mysql::Backend for RejectingBackend {
    fn account(&self, _user: &str, _host: &str) -> Option<Account> {
        None
    }
    fn open(&self, _info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError> {
        Err(MysqlError::new(1045, "Access denied"))
    }
}

/// An instance whose greeting has its name in place of the server version.
struct FakeInstance {
    backend: RouteTarget,
    _server: Server,
}

fn instance(name: &str) -> FakeInstance {
    let (backend, handoff_receiver) = frozen_instance(name);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let config = ServerOptions { server_version: name.into(), ..ServerOptions::default() };
    let server = Server::serve(listener, Some(handoff_receiver), config, Arc::new(RejectingBackend))
        .expect("it starts");
    FakeInstance { backend, _server: server }
}

/// Returns an instance that never accepts connections. Its socket handoff stays open as long as the returned
/// receiver.
fn frozen_instance(name: &str) -> (RouteTarget, HandoffReceiver) {
    let (handoff, handoff_receiver) = HandoffReceiver::new().expect("a pair of sockets");
    (RouteTarget { name: name.into(), handoff: Arc::new(handoff) }, handoff_receiver)
}

fn routes(writer: Option<&RouteTarget>, replicas: &[&RouteTarget]) -> EndpointRoutes {
    let replicas: Vec<RouteTarget> = replicas.iter().map(|one| (*one).clone()).collect();
    let instances = writer.into_iter().chain(&replicas).cloned().collect();
    EndpointRoutes { writer: writer.cloned(), replicas, instances, ..EndpointRoutes::default() }
}

/// Starts a cluster endpoint and a reader endpoint, and returns their addresses.
fn endpoints(routes: &watch::Sender<EndpointRoutes>) -> (SocketAddr, SocketAddr) {
    let listener = || TcpListener::bind("127.0.0.1:0").expect("a port");
    let (cluster, reader) = (listener(), listener());
    let address = |of: &TcpListener| of.local_addr().expect("an address");
    let addresses = (address(&cluster), address(&reader));
    let reads = EndpointKind::Reader(LoadBalancer::default());
    start(vec![(cluster, EndpointKind::Cluster), (reader, reads)], &routes.subscribe()).expect("a thread");
    addresses
}

fn connect(address: SocketAddr) -> StdStream {
    let stream = StdStream::connect(address).expect("connected");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    stream
}

/// Reads the next packet's payload.
fn read_packet(stream: &mut StdStream) -> Vec<u8> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).expect("a packet");
    let mut payload = vec![0; usize::from(header[0])];
    stream.read_exact(&mut payload).expect("all of it");
    payload
}

/// Connects and returns the name of the instance that sent the greeting.
fn greeting(address: SocketAddr) -> (String, StdStream) {
    let mut stream = connect(address);
    let greeting = read_packet(&mut stream);
    let name = greeting[1..].split(|byte| *byte == 0).next().expect("a version");
    (String::from_utf8_lossy(name).into_owned(), stream)
}

fn assert_closed(mut stream: StdStream) {
    assert_eq!(stream.read(&mut [0]).expect("the end of the connection, in time"), 0);
}

#[test]
fn demoted_writer_connections_close_and_new_ones_reach_the_new_writer() {
    let (a, b) = (instance("a"), instance("b"));
    let (sender, _keep) = watch::channel(routes(Some(&a.backend), &[&b.backend]));
    let (cluster, reader) = endpoints(&sender);
    let [(_, mut kept), (name, old)] = [greeting(cluster), greeting(cluster)];
    assert_eq!(name, "a");
    sender.send_replace(routes(None, &[&b.backend]));
    // This connection is served by the thread that has just received the new routes.
    assert_eq!(greeting(reader).0, "b");
    kept.write_all(&[1, 0, 0, 1, 0]).expect("still open");
    assert_eq!(
        read_packet(&mut kept)[0],
        0xff,
        "the old writer keeps it, and answers, while no new one is known"
    );
    sender.send_replace(routes(Some(&b.backend), &[]));
    assert_closed(old);
    assert_eq!(greeting(cluster).0, "b");
}

#[test]
fn frozen_writer_connections_close_after_failover() {
    let ((a, _handoff_receiver), b) = (frozen_instance("a"), instance("b"));
    let (sender, _keep) = watch::channel(routes(Some(&a), &[&b.backend]));
    let (cluster, reader) = endpoints(&sender);
    let old = connect(cluster);
    // One thread handles connections in order, so the connection above has been handed off by now.
    assert_eq!(greeting(reader).0, "b");
    sender.send_replace(routes(Some(&b.backend), &[]));
    assert_closed(old);
}

#[test]
fn stale_endpoint_routes_to_old_writer_and_keeps_those_connections() {
    let (a, b) = (instance("a"), instance("b"));
    let slow = EndpointRoutes { stale_writer: Some("a".into()), ..routes(Some(&b.backend), &[&a.backend]) };
    let (sender, _keep) = watch::channel(slow.clone());
    let (cluster, reader) = endpoints(&sender);
    let (name, mut stays) = greeting(cluster);
    assert_eq!(name, "a");
    sender.send_replace(routes(Some(&b.backend), &[&a.backend]));
    assert_eq!(greeting(cluster).0, "b");
    // This connection is served by the thread that has just received the new routes.
    assert_eq!(greeting(reader).0, "a");
    stays.write_all(&[1, 0, 0, 1, 0]).expect("still open");
    assert_eq!(read_packet(&mut stays)[0], 0xff, "it is answered");
    sender.send_replace(EndpointRoutes { instances: vec![b.backend.clone()], ..slow });
    assert_eq!(
        read_packet(&mut connect(cluster))[..3],
        [0xff, 0x1d, 0x04],
        "the instance is gone, so the connection fails immediately"
    );
}

#[test]
fn connection_waits_for_a_writer() {
    let a = instance("a");
    let (sender, _keep) = watch::channel(EndpointRoutes::default());
    let (cluster, _) = endpoints(&sender);
    let waiting = std::thread::spawn(move || greeting(cluster).0);
    sender.send_replace(routes(Some(&a.backend), &[]));
    assert_eq!(waiting.join().expect("no panic"), "a");
}

#[test]
fn connection_is_rejected_with_an_error_if_no_writer_appears() {
    let (sender, _keep) = watch::channel(EndpointRoutes::default());
    let (cluster, _) = endpoints(&sender);
    let mut stream = connect(cluster);
    let refused = read_packet(&mut stream);
    assert_eq!(refused[..3], [0xff, 0x1d, 0x04], "error 1053");
    assert_eq!(refused[3..], *b"The cluster currently has no writer; try again");
    assert_closed(stream);
}

#[test]
fn reader_endpoint_reaches_each_replica_whatever_connections_are_open() {
    let (a, b, c) = (instance("a"), instance("b"), instance("c"));
    let (sender, _keep) = watch::channel(routes(Some(&a.backend), &[&b.backend, &c.backend]));
    let (_, reader) = endpoints(&sender);
    let mut open: Vec<_> = (0..6).map(|_| greeting(reader)).collect();
    assert_eq!(open.iter().map(|(name, _)| name.as_str()).collect::<String>(), "bcbcbc");
    open.retain(|(name, _)| name == "b");
    assert_eq!((0..4).map(|_| greeting(reader).0).collect::<String>(), "bcbc");
}

#[test]
fn replicas_take_turns_while_others_come_and_go() {
    let instances = ["a", "b", "c"].map(frozen_instance);
    let replicas: Vec<RouteTarget> = instances.iter().map(|(target, _)| target.clone()).collect();
    let balancer = LoadBalancer::default();
    let turns = |candidates: &[RouteTarget], count| -> String {
        (0..count).map(|_| balancer.choose(candidates).expect("there are replicas").name).collect()
    };
    assert_eq!(turns(&replicas, 6), "abcabc");
    assert_eq!(turns(&replicas[1..], 3), "bcb");
    assert_eq!(turns(&replicas, 6), "acbacb");
}

#[test]
fn reader_endpoint_falls_back_to_the_writer() {
    let a = instance("a");
    let (sender, _keep) = watch::channel(routes(Some(&a.backend), &[]));
    assert_eq!(greeting(endpoints(&sender).1).0, "a");
}

#[test]
fn connection_is_counted_and_waits_while_the_cluster_pauses() {
    let (old, new) = (instance("old"), instance("new"));
    let pausing = EndpointRoutes { holds_connections: true, ..routes(Some(&old.backend), &[]) };
    let clients = pausing.clients.clone();
    let sender = watch::Sender::new(pausing);
    let mut client = connect(endpoints(&sender).0);
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(clients.watch_first_connection().wait_for(|count| count.open == 1)).expect("it arrives");
    sender.send_replace(routes(Some(&new.backend), &[]));
    assert!(read_packet(&mut client)[1..].starts_with(b"new"));
}
