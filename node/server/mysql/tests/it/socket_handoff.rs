use std::io::{self, PipeReader, Read};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use node_mysql::HandoffSender;

use crate::backend::serve_with_handoff;
use crate::raw::RawClient;

/// A listener that accepts connections and hands them off to the server.
struct Endpoint {
    listener: TcpListener,
    sender: HandoffSender,
}

impl Endpoint {
    fn new(sender: HandoffSender) -> Self {
        Self { listener: TcpListener::bind(("127.0.0.1", 0)).expect("a free port"), sender }
    }
    /// Opens a connection and returns its client and server sockets.
    fn accept(&self) -> (TcpStream, TcpStream) {
        let address = self.listener.local_addr().expect("an address");
        let client = TcpStream::connect(address).expect("it listens");
        (client, self.listener.accept().expect("a connection").0)
    }
    /// Returns a logged-in client, the endpoint's copy of its socket, and the pipe.
    fn log_in(&self) -> (RawClient, TcpStream, PipeReader) {
        let (client, accepted) = self.accept();
        let pipe = self.sender.hand_off(&accepted).expect("the handoff socket is open");
        let mut raw = RawClient::from_socket(client);
        raw.log_in();
        (raw, accepted, pipe)
    }
}

fn assert_eof(mut pipe: PipeReader) {
    // Blocks until the pipe is closed.
    assert_eq!(pipe.read(&mut [0]).expect("a pipe can be read"), 0);
}

#[test]
fn handed_off_connection_keeps_client_address_and_closes_its_pipe() {
    let (server, sender) = serve_with_handoff();
    let (mut client, _accepted, pipe) = Endpoint::new(sender).log_in();
    client.ping();
    let port = client.socket.local_addr().expect("an address").port();
    assert_eq!(server.registry().processes()[0].host, format!("localhost:{port}"));
    drop(client);
    assert_eof(pipe);
    assert!(server.registry().is_empty());
}

#[test]
fn server_closes_a_handed_off_socket_that_the_sender_still_holds() {
    let (server, sender) = serve_with_handoff();
    let (mut client, _accepted, pipe) = Endpoint::new(sender).log_in();
    let id = server.registry().processes()[0].id;
    assert!(server.registry().kill_connection(id));
    assert!(client.is_closed());
    assert_eof(pipe);
}

#[test]
fn server_keeps_running_after_the_handoff_sender_closes() {
    let (server, sender) = serve_with_handoff();
    let endpoint = Endpoint::new(sender);
    let (mut old, _accepted, _pipe) = endpoint.log_in();
    drop(endpoint);
    RawClient::login(server.local_addr()).ping();
    old.ping();
}

#[test]
fn stopped_server_accepts_no_handoff() {
    let (server, sender) = serve_with_handoff();
    let endpoint = Endpoint::new(sender);
    assert!(server.shutdown(Duration::from_secs(5)));
    let (_client, accepted) = endpoint.accept();
    let refused = endpoint.sender.hand_off(&accepted).expect_err("the door is closed");
    assert_eq!(refused.kind(), io::ErrorKind::BrokenPipe);
}
