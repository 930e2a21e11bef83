use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);

fn start() -> (Proxy, TcpListener) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = Address { host: "127.0.0.1".into(), port: server.local_addr().unwrap().port() };
    (Proxy::start("127.0.0.1:0".parse().unwrap(), address, TIMEOUT).unwrap(), server)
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

    fn read_to_end(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.0.read_to_end(&mut bytes).unwrap();
        bytes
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
    assert_eq!((serve(), replay.result.recv_timeout(TIMEOUT).unwrap().unwrap().status), (first, 201));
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

#[test]
fn messages_pass_byte_for_byte_also_to_a_client_that_has_shut_down_its_side() {
    let (proxy, server) = start();
    let chunks = "Transfer-Encoding: chunked\r\n\r\n2;a=b\r\nok\r\n0\r\nChecksum: 7\r\n\r\n";
    let request =
        format!("POST /<a>?q={{\"é>\":5}} HTTP/1.1\r\nX-a: 1\r\nAccept-Encoding: br\r\nx-A: 2\r\n{chunks}");
    let headers = String::from_iter((0..200).map(|number| format!("X-{number}: a\r\n")));
    let response = format!("HTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 Fine\r\n{headers}{chunks}");
    let mut client = Peer::client(&proxy, &request.repeat(2));
    client.0.get_ref().shutdown(Shutdown::Write).unwrap();
    for _ in 0..2 {
        let mut peer = Peer::new(server.accept().unwrap().0);
        assert_eq!(peer.read_until("7\r\n\r\n"), request);
        peer.send(&response);
    }
    assert_eq!(String::from_utf8(client.read_to_end()).unwrap(), response.repeat(2));
}

#[test]
fn compressed_response_reaches_the_client_unchanged_and_is_judged_by_its_content() {
    let ((proxy, server), content) = (start(), br#"{"error": "no"}"#);
    let (arrivals, level) = (proxy.intercept(), flate2::Compression::fast());
    let encoders: [(_, Box<dyn Read>); 4] = [
        ("gzip", Box::new(flate2::read::GzEncoder::new(&content[..], level))),
        ("deflate", Box::new(flate2::read::ZlibEncoder::new(&content[..], level))),
        // One uncompressed block of each format.
        ("br", Box::new([0x0b, 0x07, 0x80][..].chain(&content[..]).chain(&[3][..]))),
        ("zstd", Box::new([0x28, 0xb5, 0x2f, 0xfd, 0x20, 15, 0x79, 0, 0][..].chain(&content[..]))),
    ];
    for (coding, mut encoder) in encoders {
        let mut response = format!("HTTP/1.1 200 OK\r\nContent-Encoding: {coding}\r\n\r\n").into_bytes();
        encoder.read_to_end(&mut response).unwrap();
        let mut client = Peer::client(&proxy, "GET / HTTP/1.1\r\n\r\n");
        let answer = arrivals.recv_timeout(TIMEOUT).unwrap().forward();
        let mut peer = Peer::new(server.accept().unwrap().0);
        peer.head();
        peer.0.into_inner().write_all(&response).unwrap();
        assert!(answer.recv_timeout(TIMEOUT).unwrap().response.unwrap().is_failure(), "{coding}");
        assert_eq!(client.read_to_end(), response);
    }
}

#[test]
fn offer_of_http2_is_removed_and_other_protocols_get_an_explanation() {
    let (proxy, server) = start();
    let offer = "Connection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAEA\r\nUpgrade: h2c\r\n";
    let _client = Peer::client(&proxy, &format!("GET / HTTP/1.1\r\n{offer}Host: a\r\n\r\n"));
    assert_eq!(Peer::new(server.accept().unwrap().0).head(), "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(proxy.refusals(), []);
    let answer = |request| Peer::client(&proxy, request).read_to_end();
    // The preface, an empty SETTINGS frame, and the HEADERS frame of stream 1.
    let frames = answer("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\0\x01\x05\0\0\0\x01");
    let text = String::from_utf8_lossy(&frames);
    assert!(
        text.contains("\x01\x05\0\0\0\x01\0\x07:status\x03505") && text.contains("grpc-message"),
        "{text:?}"
    );
    assert!(text.ends_with(NO_HTTP2));
    assert_eq!(answer("\x16\x03\x01"), TLS_HANDSHAKE_FAILURE);
    assert_eq!(proxy.refusals(), [("HTTP/2 connections", NO_HTTP2), ("TLS connections", NO_TLS)]);
    assert!(answer("GET /a b HTTP/1.1\r\n\r\n").ends_with(b"is not METHOD TARGET HTTP/1.1\n"));
}

#[test]
fn requests_count_as_unanswered_after_their_clients_have_gone() {
    let (mut proxy, server) = start();
    let arrivals = proxy.intercept();
    drop(Peer::client(&proxy, "POST / HTTP/1.1\r\n\r\n"));
    let arrival = arrivals.recv_timeout(TIMEOUT).unwrap();
    drop(proxy.replay(arrival.request.clone()));
    drop((arrival.forward(), arrivals));
    let mut peers = [(); 2].map(|()| Peer::new(server.accept().unwrap().0));
    proxy.answer_timeout = Duration::ZERO;
    assert_eq!(proxy.drain(), 2);
    assert!(Peer::client(&proxy, "POST / HTTP/1.1\r\n\r\n").head().contains(" 502 "));
    peers.iter_mut().for_each(|peer| peer.send("HTTP/1.1 204 No Content\r\n\r\n"));
    proxy.answer_timeout = TIMEOUT;
    assert_eq!(proxy.drain(), 0);
}
