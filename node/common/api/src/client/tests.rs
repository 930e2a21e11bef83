//! Tests the client against a mock node that sends prepared bytes.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::NodeStatus;

const CHUNKED_HEAD: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
const SHORT_TIMEOUT: Duration = Duration::from_millis(50);

fn response(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn chunked(chunks: &[&str]) -> String {
    chunks
        .iter()
        .fold(CHUNKED_HEAD.to_owned(), |text, chunk| format!("{text}{:x}\r\n{chunk}\r\n", chunk.len()))
}

async fn listen() -> (NodeClient, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    (NodeClient::new(listener.local_addr().unwrap()).with_timeout(Duration::from_secs(60)), listener)
}

/// Reads one request, sends `response`, and returns the request's text.
async fn respond(stream: impl AsyncRead + AsyncWrite + Unpin, response: &str) -> String {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).await.unwrap(), 0, "incomplete request: {head}");
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await.unwrap();
    // The client may close the connection before it has read the whole response.
    let _ = stream.write_all(response.as_bytes()).await;
    let _ = stream.flush().await;
    head + std::str::from_utf8(&body).unwrap()
}

/// Starts a node that responds once and closes the connection. The task returns the request.
async fn mock_node(response: String) -> (NodeClient, JoinHandle<String>) {
    let (client, listener) = listen().await;
    (client, tokio::spawn(async move { respond(listener.accept().await.unwrap().0, &response).await }))
}

/// Starts a node that responds once and then sends nothing. The task ends when the client disconnects.
async fn stalled_node(response: String) -> (NodeClient, JoinHandle<()>) {
    let (client, listener) = listen().await;
    let node = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        respond(&mut stream, &response).await;
        let _ = stream.read_to_end(&mut Vec::new()).await;
    });
    (client, node)
}

fn assert_request(request: &str, method: &str, path: &str, authorized: bool, body: &str) {
    assert!(request.starts_with(&format!("{method} {path} HTTP/1.1\r\n")), "{request}");
    assert_eq!(request.contains("\r\nauthorization: Basic abc\r\n"), authorized, "{request}");
    assert!(request.ends_with(&format!("\r\n\r\n{body}")), "{request}");
}

#[tokio::test]
async fn commands_use_the_released_routes_and_bodies() {
    let (client, node) = mock_node(response("202 Accepted", "stepping down\n")).await;
    let request = StepDownRequest { to: Some("shop-1".into()), epoch: Some(3) };
    client.step_down(&request, "Basic abc").await.unwrap();
    assert_request(&node.await.unwrap(), "POST", "/v1/resign", true, r#"{"to":"shop-1","epoch":3}"#);

    let (client, node) = mock_node(response("200 OK", r#"{"at_restart":["port"]}"#)).await;
    let status = client.apply_settings(&SettingsUpdate::default(), "Basic abc").await.unwrap();
    assert_eq!(status.at_restart, ["port".to_owned()].into());
    assert_request(&node.await.unwrap(), "POST", "/v1/settings", true, r#"{"parameters":{},"tier":0}"#);

    let (client, node) = mock_node(response("201 Created", "")).await;
    client.create_base_backup(&BaseBackupRequest { into: "a".into() }).await.unwrap();
    assert_request(&node.await.unwrap(), "POST", "/v1/seed", false, r#"{"into":"a"}"#);

    let (client, node) = mock_node(response("202 Accepted", "")).await;
    assert_eq!(client.prepare_restore_point(7).await.unwrap(), OperationProgress::Pending);
    assert_request(
        &node.await.unwrap(),
        "POST",
        "/v1/moment",
        false,
        &serde_json::json!({ "moment": 7 }).to_string(),
    );

    let (client, node) = mock_node(response("201 Created", "")).await;
    let request = SnapshotRequest { name: "a".into(), remove: true };
    assert_eq!(client.manage_snapshot(&request, "Basic abc").await.unwrap(), OperationProgress::Complete);
    assert_request(&node.await.unwrap(), "POST", "/v1/snapshot", true, r#"{"name":"a","remove":true}"#);
}

#[tokio::test]
async fn queries_distinguish_no_result_from_an_error() {
    let (client, node) = mock_node(response("200 OK", r#"[{"number":5}]"#)).await;
    assert_eq!(client.conflicts(4, "Basic abc").await.unwrap()[0].number, 5);
    assert_request(&node.await.unwrap(), "GET", "/v1/conflicts?after=4", true, "");

    let (client, node) = mock_node(response("204 No Content", "")).await;
    assert_eq!(client.trace_next_write().await.unwrap(), None);
    assert_request(&node.await.unwrap(), "GET", "/v1/writes/next", false, "");

    let position = WriterSlotPosition { seat: 1, epoch: 2, seq: 3 };
    let (client, node) = mock_node(response("200 OK", "1.5")).await;
    assert_eq!(client.arrival_time(&position).await.unwrap(), Some(1.5));
    assert_request(&node.await.unwrap(), "GET", "/v1/writes/arrival?seat=1&epoch=2&seq=3", false, "");
    let (client, _) = mock_node(response("404 Not Found", "")).await;
    assert_eq!(client.arrival_time(&position).await.unwrap(), None);
    let (client, _) = mock_node(response("500 Internal Server Error", "1.5")).await;
    assert!(matches!(client.arrival_time(&position).await, Err(ClientError::Rejected { .. })));
}

#[tokio::test]
async fn error_status_is_reported_with_a_bounded_explanation() {
    let (client, _) = mock_node(response("503 Service Unavailable", "the archive is stopping\n")).await;
    assert_eq!(
        client.watch_status().await.unwrap_err().to_string(),
        "the node responded with HTTP 503 Service Unavailable: the archive is stopping"
    );
    let (client, _) = mock_node(response("400 Bad Request", &"€".repeat(1000))).await;
    let Err(ClientError::Rejected { body, .. }) = client.metrics().await else {
        panic!("expected a rejection")
    };
    assert_eq!(body, "€".repeat(233));
}

#[tokio::test]
async fn step_down_succeeds_if_the_node_exits_before_sending_the_body() {
    let (client, _) = mock_node("HTTP/1.1 202 Accepted\r\ncontent-length: 14\r\n\r\n".into()).await;
    client.step_down(&StepDownRequest::default(), "Basic abc").await.unwrap();
}

#[tokio::test]
async fn malformed_truncated_and_oversized_responses_are_errors() {
    for text in ["", "not HTTP\r\n\r\n", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nshort"] {
        let (client, _) = mock_node(text.into()).await;
        assert!(matches!(client.metrics().await, Err(ClientError::Http(_))), "{text}");
    }
    let (client, _) = mock_node(response("200 OK", "<html>")).await;
    assert!(matches!(client.conflicts(0, "").await, Err(ClientError::InvalidJson(_))));
    let (client, _) = mock_node(response("200 OK", &"a".repeat(RESPONSE_BYTES_MAX))).await;
    assert_eq!(client.metrics().await.unwrap().len(), RESPONSE_BYTES_MAX);
    let (client, _) = mock_node(response("200 OK", &"a".repeat(RESPONSE_BYTES_MAX + 1))).await;
    assert!(matches!(client.metrics().await, Err(ClientError::ResponseTooLarge)));
}

#[tokio::test]
async fn silent_node_causes_a_timeout() {
    // The kernel accepts the connection, as it does for a paused process.
    let (client, _listener) = listen().await;
    assert!(matches!(client.with_timeout(SHORT_TIMEOUT).metrics().await, Err(ClientError::Timeout(_))));

    let (client, _node) = stalled_node(chunked(&["partial"])).await;
    assert!(matches!(client.with_timeout(SHORT_TIMEOUT).metrics().await, Err(ClientError::Timeout(_))));

    let (client, node) = stalled_node(chunked(&[])).await;
    let mut stream = client.watch_status().await.unwrap().with_read_timeout(Some(SHORT_TIMEOUT));
    assert!(matches!(stream.next().await, Err(ClientError::Timeout(_))));
    drop(stream);
    node.await.expect("dropping the stream closes the connection");
}

async fn watched_storage_ids(response: String) -> Result<Vec<u8>, ClientError> {
    let (client, node) = mock_node(response).await;
    let (mut stream, mut ids) = (client.watch_status().await?, Vec::new());
    while let Some(status) = stream.next().await? {
        let NodeStatus::Storage(status) = status else { panic!("expected a storage node: {status:?}") };
        ids.push(status.id);
    }
    assert_request(&node.await.unwrap(), "GET", "/v1/status?watch", false, "");
    Ok(ids)
}

#[tokio::test]
async fn watch_reassembles_lines_and_ends_when_the_node_exits() {
    // The statuses lack most fields, like those of an older release, and one has a field of a newer release.
    let chunks =
        ["{\"kind\":\"stor", "age\",\"id\":1}\n\n{\"kind\":\"storage\",\"id\":2,\"new\":0}\n", "{\"ki"];
    let unfinished = chunked(&chunks);
    let finished = format!("{}0\r\n\r\n", chunked(&chunks[..2]));
    let unchunked = format!("HTTP/1.0 200 OK\r\n\r\n{}", chunks.concat());
    for response in [unfinished, finished, unchunked] {
        assert_eq!(watched_storage_ids(response).await.unwrap(), [1, 2]);
    }
    assert!(matches!(watched_storage_ids(chunked(&["{}\n"])).await, Err(ClientError::InvalidJson(_))));
}

#[tokio::test]
async fn watch_limits_each_line_but_not_the_stream() {
    let line = |padding: usize| format!("{{\"kind\":\"storage\"}}{}\n", " ".repeat(padding));
    let half = line(RESPONSE_BYTES_MAX / 2);
    assert_eq!(watched_storage_ids(chunked(&[&half, &half, &half])).await.unwrap().len(), 3);
    let result = watched_storage_ids(chunked(&[&line(RESPONSE_BYTES_MAX)])).await;
    assert!(matches!(result, Err(ClientError::ResponseTooLarge)));
}

/// Returns an acceptor with a new self-signed certificate, and the settings that trust that certificate.
fn tls_identity() -> (TlsAcceptor, TlsVerifyConfig) {
    let identity = rcgen::generate_simple_self_signed(["instance.shop".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into())
        .unwrap();
    let trust_bundle = identity.cert.pem().into_bytes();
    (
        Arc::new(config).into(),
        TlsVerifyConfig { trust_bundle, server_name: "instance.shop".into(), required: true },
    )
}

#[tokio::test]
async fn tls_verifies_the_issuer_and_the_name() {
    let (acceptor, trust) = tls_identity();
    let (client, listener) = listen().await;
    tokio::spawn(async move {
        loop {
            if let Ok(stream) = acceptor.accept(listener.accept().await.unwrap().0).await {
                respond(stream, &response("200 OK", "up 1")).await;
            }
        }
    });
    assert_eq!(client.clone().with_tls(Some(trust.clone())).metrics().await.unwrap(), "up 1");
    for wrong in [tls_identity().1, TlsVerifyConfig { server_name: "instance.other".into(), ..trust }] {
        assert!(matches!(client.clone().with_tls(Some(wrong)).metrics().await, Err(ClientError::Tls(_))));
    }
}

#[tokio::test]
async fn node_without_tls_is_reached_only_if_tls_is_optional() {
    let (client, listener) = listen().await;
    tokio::spawn(async move {
        // Reject the handshakes of both requests, then serve the fallback of the second request.
        for _ in 0..2 {
            drop(listener.accept().await.unwrap());
        }
        respond(listener.accept().await.unwrap().0, &response("200 OK", "up 1")).await;
    });
    let (_, trust) = tls_identity();
    assert!(matches!(client.clone().with_tls(Some(trust.clone())).metrics().await, Err(ClientError::Tls(_))));
    assert_eq!(
        client.with_tls(Some(TlsVerifyConfig { required: false, ..trust })).metrics().await.unwrap(),
        "up 1"
    );
}
