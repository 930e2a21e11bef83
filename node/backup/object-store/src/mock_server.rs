//! An HTTP server on the loopback address that acts as S3, STS, a credentials agent or a proxy in tests.
//! The server never opens a connection.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use node_locks::Mutex;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// The number of connections after which a server stops accepting. Each connection carries one request.
const MAX_CONNECTIONS: usize = 64;

pub(crate) struct MockRequest {
    /// The method and the target, such as `GET /key`.
    pub(crate) line: String,
    headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
}

impl MockRequest {
    fn read(stream: &mut impl Read) -> Option<MockRequest> {
        let mut stream = BufReader::new(stream);
        let mut lines = stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let line = lines.next()?.rsplit_once(' ')?.0.to_owned();
        let header = |line: String| {
            line.split_once(':').map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()))
        };
        let headers: BTreeMap<String, String> = lines.filter_map(header).collect();
        let mut body = vec![0; headers.get("content-length").map_or(Some(0), |length| length.parse().ok())?];
        stream.read_exact(&mut body).ok()?;
        Some(MockRequest { line, headers, body })
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }
}

pub(crate) struct MockResponse {
    status: u16,
    headers: String,
    body: String,
}

impl MockResponse {
    pub(crate) fn new(status: u16, body: &str) -> MockResponse {
        MockResponse { status, headers: String::new(), body: body.to_owned() }
    }

    pub(crate) fn ok(body: &str) -> MockResponse {
        MockResponse::new(200, body)
    }

    pub(crate) fn with_header(mut self, name: &str, value: &str) -> MockResponse {
        self.headers.push_str(&format!("{name}: {value}\r\n"));
        self
    }
}

pub(crate) struct MockServer {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<MockRequest>>>,
}

impl MockServer {
    pub(crate) fn start(respond: impl FnMut(&MockRequest) -> MockResponse + Send + 'static) -> MockServer {
        MockServer::start_with_tunnel(None, respond)
    }

    /// With `tls`, the server accepts a `CONNECT` request and then acts as the server behind the tunnel.
    pub(crate) fn start_with_tunnel(
        tls: Option<Arc<ServerConfig>>,
        mut respond: impl FnMut(&MockRequest) -> MockResponse + Send + 'static,
    ) -> MockServer {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("a bound address"));
        let requests: Arc<Mutex<Vec<MockRequest>>> = Arc::default();
        let log = Arc::clone(&requests);
        thread::spawn(move || {
            for mut socket in listener.incoming().flatten().take(MAX_CONNECTIONS) {
                let Some(tls) = &tls else {
                    serve_request(socket, &mut respond, &log);
                    continue;
                };
                log.lock().extend(MockRequest::read(&mut socket));
                let _ = socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
                let session = ServerConnection::new(Arc::clone(tls)).expect("a TLS session");
                serve_request(StreamOwned::new(session, socket), &mut respond, &log);
            }
        });
        MockServer { url, requests }
    }

    /// Returns the requests since the previous call.
    pub(crate) fn take_requests(&self) -> Vec<MockRequest> {
        std::mem::take(&mut *self.requests.lock())
    }
}

fn serve_request(
    mut stream: impl Read + Write,
    respond: &mut impl FnMut(&MockRequest) -> MockResponse,
    log: &Mutex<Vec<MockRequest>>,
) {
    let Some(request) = MockRequest::read(&mut stream) else { return };
    let MockResponse { status, headers, body } = respond(&request);
    log.lock().push(request);
    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}"
    );
    let _ = stream.write_all(text.as_bytes()).and_then(|()| stream.flush());
}

/// Returns a TLS configuration for the loopback address, and its self-signed certificate in PEM format.
pub(crate) fn tls_identity() -> (Arc<ServerConfig>, String) {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let tls = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the default TLS versions")
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into())
        .expect("a matching key");
    (Arc::new(tls), identity.cert.pem())
}
