use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use node_mysql::ServerOptions;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, StreamOwned};

use crate::backend::{TestBackend, serve_with};
use crate::raw::{CAPABILITIES, RawClient, handshake_prefix, packet};

const SSL: u32 = 1 << 11;

fn configurations() -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let certified = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der()));
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![certified.cert.der().clone()], key)
        .expect("a matching key");
    let mut roots = RootCertStore::empty();
    roots.add(certified.cert.der().clone()).expect("a root");
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    (Arc::new(server), Arc::new(client))
}

/// Builds a handshake response without a password.
fn login(user: &str) -> Vec<u8> {
    let mut payload = handshake_prefix(CAPABILITIES | SSL);
    payload.extend_from_slice(user.as_bytes());
    payload.extend_from_slice(b"\0\0mysql_native_password\0");
    payload
}

/// Sends the SSLRequest and the ClientHello in one write, as some clients do.
fn encrypt(raw: RawClient, config: Arc<ClientConfig>) -> RawClient<StreamOwned<ClientConnection, TcpStream>> {
    let name = ServerName::try_from("localhost").expect("a name");
    let mut tls = ClientConnection::new(config, name).expect("a connection");
    let mut first = packet(1, &handshake_prefix(CAPABILITIES | SSL));
    tls.write_tls(&mut first).expect("a hello");
    let RawClient { mut socket, salt, greeting } = raw;
    socket.write_all(&first).expect("taken");
    RawClient { socket: StreamOwned::new(tls, socket), salt, greeting }
}

fn server(tls: Option<Arc<ServerConfig>>) -> (node_mysql::Server, Arc<TestBackend>) {
    serve_with(ServerOptions { tls, ..ServerOptions::default() }, TestBackend::default())
}

#[test]
fn a_login_and_large_answers_go_through_tls() {
    let (tls, client) = configurations();
    let (server, _) = server(Some(tls));
    let mut raw = encrypt(RawClient::connect(server.local_addr()), client);
    raw.write(2, &login("careful"));
    let (sequence, answer) = raw.read().expect("an answer");
    assert_eq!((sequence, answer[0]), (3, 0));
    raw.query("rows 1000 1000");
    assert_eq!(raw.read().expect("an answer"), (1, vec![2]), "two columns");
    let mut bytes = 0;
    while bytes < 1_000_000 {
        bytes += raw.read().expect("a packet").1.len();
    }
}

#[test]
fn token_is_requested_only_over_tls() {
    let (tls, client) = configurations();
    let (server, _) = server(Some(tls));
    let token = format!("iam@{}\0", server.local_addr());
    for (token, first) in [(token.as_str(), 0), ("guessed\0", 0xff)] {
        let mut raw = encrypt(RawClient::connect(server.local_addr()), client.clone());
        raw.write(2, &login("iam"));
        let (sequence, asked) = raw.read().expect("an answer");
        assert!(asked.starts_with(b"\xfemysql_clear_password\0"), "{asked:?}");
        raw.write(sequence + 1, token.as_bytes());
        assert_eq!(raw.read().expect("an answer").1[0], first);
    }
    let mut raw = RawClient::connect(server.local_addr());
    raw.send_response("iam", b"", "mysql_native_password");
    let (sequence, asked) = raw.read().expect("an answer");
    assert!(asked.starts_with(b"\xfemysql_native_password\0"), "{asked:?}");
    raw.write(sequence + 1, b"");
    assert_eq!(raw.read_error().1, 1045);
}

#[test]
fn client_may_pause_between_ssl_request_and_tls_handshake() {
    let (tls, client) = configurations();
    // With many connections, an idle client is parked after ten milliseconds.
    let config = ServerOptions { tls: Some(tls), park_above: 0, ..ServerOptions::default() };
    let (server, _) = serve_with(config, TestBackend::default());
    let mut raw = RawClient::connect(server.local_addr());
    raw.write(1, &handshake_prefix(CAPABILITIES | SSL));
    raw.socket.set_read_timeout(Some(Duration::from_millis(100))).expect("a timeout");
    assert!(raw.socket.read(&mut [0]).is_err(), "neither an answer nor the end");
    raw.socket.set_read_timeout(None).expect("no timeout");
    let name = ServerName::try_from("localhost").expect("a name");
    let tls = ClientConnection::new(client, name).expect("a connection");
    let RawClient { socket, salt, greeting } = raw;
    let mut raw = RawClient { socket: StreamOwned::new(tls, socket), salt, greeting };
    raw.write(2, &login("careful"));
    assert_eq!(raw.read().expect("an answer").1[0], 0);
}

#[test]
fn an_account_may_require_tls() {
    let (tls, _) = configurations();
    let (server, _) = server(Some(tls));
    let mut raw = RawClient::connect(server.local_addr());
    raw.send_response("careful", b"", "mysql_native_password");
    assert_eq!(raw.read_error().1, 1045);
}

#[test]
fn tls_is_not_offered_without_a_certificate_and_refused_if_asked_for() {
    let (server, _) = server(None);
    let mut raw = RawClient::connect(server.local_addr());
    let version = raw.greeting.iter().position(|byte| *byte == 0).expect("a version");
    let low = u16::from_le_bytes([raw.greeting[version + 14], raw.greeting[version + 15]]);
    assert_eq!(u32::from(low) & SSL, 0);
    raw.write(1, &handshake_prefix(CAPABILITIES | SSL));
    assert_eq!(raw.read_error().1, 1043);
}

#[test]
fn invalid_tls_handshake_closes_only_that_connection() {
    let (tls, _) = configurations();
    let (server, _) = server(Some(tls));
    let mut raw = RawClient::connect(server.local_addr());
    raw.write(1, &handshake_prefix(CAPABILITIES | SSL));
    raw.socket.write_all(b"this is no TLS at all").expect("taken");
    while raw.socket.read(&mut [0; 64]).is_ok_and(|count| count > 0) {}
    RawClient::login(server.local_addr()).ping();
}
