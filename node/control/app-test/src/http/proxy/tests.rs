use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);

fn start() -> (Proxy, TcpListener) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = Address { host: "127.0.0.1".into(), port: server.local_addr().unwrap().port() };
    (Proxy::start("127.0.0.1:0".parse().unwrap(), address).unwrap(), server)
}

struct Peer(BufReader<TcpStream>);

impl Peer {
    fn new(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(BufReader::new(stream))
    }

    fn client(proxy: &Proxy, request: &str) -> Self {
        let mut client = Self::new(TcpStream::connect(proxy.address).unwrap());
        client.send(request);
        client
    }

    fn send(&mut self, text: &str) {
        self.0.get_mut().write_all(text.as_bytes()).unwrap();
    }

    fn read_until(&mut self, end: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(end) {
            assert_ne!(self.0.read_line(&mut text).unwrap(), 0, "{text}");
        }
        text
    }

    fn head(&mut self) -> String {
        self.read_until("\r\n\r\n")
    }
}

#[test]
fn request_goes_only_to_the_server_and_can_be_replayed() {
    let ((proxy, server), other) = (start(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (arrivals, host) = (proxy.intercept(), other.local_addr().unwrap());
    assert!(Peer::client(&proxy, &format!("CONNECT {host} HTTP/1.1\r\n\r\n")).head().contains(" 405 "));
    let mut client = Peer::client(
        &proxy,
        &format!("POST http://{host}/a?b HTTP/1.1\r\nHost: {host}\r\nContent-Length: 2\r\n\r\nx\n"),
    );
    let arrival = arrivals.recv_timeout(TIMEOUT).unwrap();
    let serve = || {
        let mut peer = Peer::new(server.accept().unwrap().0);
        let request = peer.read_until("x\n");
        peer.send("HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n");
        request
    };
    let (request, answer) = (arrival.request.clone(), arrival.forward());
    let first = serve();
    assert_eq!(answer.recv_timeout(TIMEOUT).unwrap().response.unwrap().status, 201);
    assert!(first.starts_with("POST /a?b HTTP/1.1") && client.head().contains(" 201 "), "{first}");
    let replay = proxy.replay(request);
    assert_eq!((serve(), replay.result.recv_timeout(TIMEOUT).unwrap().unwrap().0.status), (first, 201));
    other.set_nonblocking(true).unwrap();
    assert!(other.accept().is_err());
}

#[test]
fn websockets_and_event_streams_pass_through_without_a_response_to_compare() {
    let (proxy, server) = start();
    let (arrivals, upgrade) = (proxy.intercept(), "Connection: upgrade\r\nUpgrade: websocket\r\n");
    for (headers, response) in [
        (upgrade, format!("101 Switching\r\n{upgrade}")),
        ("", "200 OK\r\nContent-Type: text/event-stream\r\n".into()),
    ] {
        let mut client = Peer::client(&proxy, &format!("GET / HTTP/1.1\r\nHost: a\r\n{headers}\r\n"));
        let answer = arrivals.recv_timeout(TIMEOUT).unwrap().forward();
        let mut peer = Peer::new(server.accept().unwrap().0);
        peer.head();
        peer.send(&format!("HTTP/1.1 {response}\r\n"));
        assert!(answer.recv_timeout(TIMEOUT).unwrap().response.is_none());
        peer.send("event\n");
        client.read_until("event\n");
        if !headers.is_empty() {
            client.send("reply\n");
            peer.read_until("reply\n");
        }
    }
}

#[test]
fn large_upload_arrives_whole_but_is_not_kept() {
    let ((proxy, server), length) = (start(), 2 * BODY_BYTES_MAX);
    let arrivals = proxy.intercept();
    std::thread::scope(|scope| {
        let request =
            format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{}", "x".repeat(length));
        let client = scope.spawn({
            let proxy = &proxy;
            move || Peer::client(proxy, &request).head()
        });
        let arrival = arrivals.recv_timeout(TIMEOUT).unwrap();
        assert!(arrival.obstacle.is_some());
        drop(arrival.forward());
        let (mut peer, mut body) = (Peer::new(server.accept().unwrap().0), vec![0; length]);
        peer.head();
        peer.0.read_exact(&mut body).unwrap();
        peer.send("HTTP/1.1 204 No Content\r\n\r\n");
        assert!(client.join().unwrap().contains(" 204 ") && body.iter().all(|byte| *byte == b'x'));
    });
}
