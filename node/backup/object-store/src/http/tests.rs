//! Tests of the HTTP client against a local server that numbers its connections.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use object_store::ObjectStoreExt;
use object_store::aws::AmazonS3Builder;
use object_store::client::{HttpError, HttpErrorKind, HttpRequestBody, HttpService};
use object_store::path::Path;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::{ProxySettings, S3HttpClient};
use crate::RootCause;
use crate::mock_server::{MockResponse, MockServer, tls_identity};

/// The number of connections after which a test server stops accepting.
const MAX_CONNECTIONS: usize = 4;

/// Starts a server, and returns its URL.
fn serve(tls: Option<Arc<ServerConfig>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let scheme = if tls.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{}", listener.local_addr().expect("a bound address"));
    thread::spawn(move || {
        for (number, socket) in (1..=MAX_CONNECTIONS).zip(listener.incoming().flatten()) {
            let session = tls.clone().map(|tls| ServerConnection::new(tls).expect("a TLS session"));
            thread::spawn(move || match session {
                Some(session) => handle_connection(StreamOwned::new(session, socket), number),
                None => handle_connection(socket, number),
            });
        }
    });
    url
}

/// Responds to each request with the connection's number. Some paths make the connection fail instead.
fn handle_connection(stream: impl Read + Write, number: usize) {
    let mut stream = BufReader::new(stream);
    for served in 0.. {
        let lines = stream.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { return };
        if path.ends_with("/close-if-reused") && served > 0 {
            return;
        }
        let truncate = path == "/truncate";
        let length = if truncate { 2 } else { 1 };
        let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{number}");
        if stream.get_mut().write_all(response.as_bytes()).is_err() || truncate {
            return;
        }
    }
}

fn direct_client() -> S3HttpClient {
    S3HttpClient::new(None, ProxySettings::default())
}

/// Returns a client that logs in to `proxy`, and uses it even for the test's servers on the loopback address.
fn proxied_client(variable: &str, proxy: &MockServer, certificate: Option<&str>) -> S3HttpClient {
    let url = proxy.url.replace("://", "://me:secret@");
    let mut proxies = ProxySettings::from_environment(&[(variable, url)].into_iter().collect());
    proxies.exceptions.clear();
    S3HttpClient::new(certificate.map(str::as_bytes), proxies)
}

/// Sends a request, and returns the number of the connection that carried it.
async fn get(client: &S3HttpClient, url: &str) -> Result<String, HttpError> {
    let request = http::Request::get(url).body(HttpRequestBody::empty()).expect("a valid URL");
    let body = client.call(request).await?.into_body().bytes().await?;
    // Let the background tasks return the connection to the pool.
    tokio::task::yield_now().await;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

#[tokio::test]
async fn tls_connection_is_reused_and_needs_a_trusted_ca() {
    let (tls, certificate) = tls_identity();
    let url = serve(Some(tls));

    let client = S3HttpClient::new(Some(certificate.as_bytes()), ProxySettings::default());
    for _ in 0..3 {
        assert_eq!(get(&client, &url).await.expect("a response"), "1");
    }
    let untrusted = get(&direct_client(), &url).await.expect_err("an unknown CA");
    assert_eq!(untrusted.kind(), HttpErrorKind::Connect);
}

#[tokio::test]
async fn request_is_retried_when_the_server_closes_a_pooled_connection() {
    let (url, client) = (serve(None), direct_client());
    assert_eq!(get(&client, &url).await.expect("a response"), "1");
    let store = AmazonS3Builder::new()
        .with_http_connector(client.clone())
        .with_endpoint(&url)
        .with_allow_http(true)
        .with_bucket_name("backups")
        .with_access_key_id("test")
        .with_secret_access_key("test")
        .build()
        .expect("a valid configuration");
    let object = store.get(&Path::from("close-if-reused")).await.expect("a retry on a new connection");
    assert_eq!(object.bytes().await.expect("a body"), "2");
}

#[tokio::test]
async fn truncated_body_is_an_interruption_and_discards_the_connection() {
    let (url, client) = (serve(None), direct_client());
    let error = get(&client, &format!("{url}/truncate")).await.expect_err("a short body");
    assert_eq!(error.kind(), HttpErrorKind::Interrupted);
    assert_eq!(get(&client, &url).await.expect("a response"), "2");
}

#[test]
fn connection_of_an_idle_runtime_is_not_used_by_another_runtime() {
    let (url, client) = (serve(None), direct_client());
    let runtimes = [(); 2]
        .map(|()| tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime"));
    for (runtime, connection) in runtimes.iter().zip(["1", "2"]) {
        for _ in 0..2 {
            assert_eq!(runtime.block_on(get(&client, &url)).expect("a response"), connection);
        }
    }
}

#[tokio::test]
async fn https_request_uses_a_tunnel_and_verifies_the_server() {
    let (tls, certificate) = tls_identity();
    let proxy = MockServer::start_with_tunnel(Some(tls), |_| MockResponse::ok("tunnel"));
    let origin = MockServer::start(|_| MockResponse::ok("direct"));
    let address = origin.url.trim_start_matches("http://");
    let url = format!("https://{address}/key");
    let client = proxied_client("HTTPS_PROXY", &proxy, Some(&certificate));
    assert_eq!(get(&client, &url).await.expect("a response"), "tunnel");
    let requests = proxy.take_requests();
    let seen: Vec<_> =
        requests.iter().map(|one| (one.line.as_str(), one.header("proxy-authorization"))).collect();
    assert_eq!(
        seen,
        [(format!("CONNECT {address}").as_str(), Some("Basic bWU6c2VjcmV0")), ("GET /key", None)]
    );
    let untrusted = get(&proxied_client("HTTPS_PROXY", &proxy, None), &url).await.expect_err("an unknown CA");
    assert!(RootCause::of(&untrusted).to_string().contains("certificate"), "{untrusted:?}");
}

#[tokio::test]
async fn plain_request_is_forwarded_with_its_whole_url() {
    let proxy = MockServer::start(|_| MockResponse::ok("forwarded"));
    let origin = MockServer::start(|_| MockResponse::ok("direct"));
    let url = format!("{}/key?list-type=2", origin.url);
    assert_eq!(
        get(&proxied_client("http_proxy", &proxy, None), &url).await.expect("a response"),
        "forwarded"
    );
    let request = &proxy.take_requests()[0];
    assert_eq!(request.line, format!("GET {url}"));
    assert_eq!(request.header("proxy-authorization"), Some("Basic bWU6c2VjcmV0"));
}

#[tokio::test]
async fn refused_tunnel_names_the_proxy_but_not_its_password() {
    let proxy = MockServer::start(|_| MockResponse::new(407, ""));
    let origin = MockServer::start(|_| MockResponse::ok("direct"));
    let url = origin.url.replace("http:", "https:");
    let error = get(&proxied_client("HTTPS_PROXY", &proxy, None), &url).await.expect_err("no tunnel");
    let text = RootCause::of(&error).to_string();
    assert!(
        text.contains(&proxy.url) && text.contains("authorization") && !text.contains("secret"),
        "{text}"
    );
}
