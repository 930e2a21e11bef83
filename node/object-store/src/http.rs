//! HTTP client for the object store. It uses the workspace's rustls and opens one connection per request.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::header::HOST;
use http::uri::{PathAndQuery, Scheme};
use http::{HeaderValue, Uri};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time;
use tokio_rustls::TlsConnector;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time until the response headers arrive. The largest request uploads a few megabytes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(crate) struct S3HttpClient {
    tls: Arc<ClientConfig>,
}

impl S3HttpClient {
    /// Creates a client that trusts the system's CAs (or those in `SSL_CERT_FILE`) plus the PEM certificates
    /// in `extra_cas`.
    pub(crate) fn new(extra_cas: Option<&[u8]>) -> S3HttpClient {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let extra_cas = extra_cas.into_iter().flat_map(CertificateDer::pem_slice_iter);
        roots.add_parsable_certificates(extra_cas.filter_map(Result::ok));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config
            .expect("the crypto provider supports the default TLS versions")
            .with_root_certificates(roots);
        S3HttpClient { tls: Arc::new(config.with_no_client_auth()) }
    }

    async fn send_request(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let invalid_uri = || {
            http_error(HttpErrorKind::Unknown)(io::Error::other(format!("invalid object store URL {uri}")))
        };
        let (host, secure) = (uri.host().ok_or_else(invalid_uri)?, uri.scheme() != Some(&Scheme::HTTP));
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let connected =
            time::timeout(CONNECT_TIMEOUT, TcpStream::connect((host.trim_matches(['[', ']']), port))).await;
        let stream = connected.map_err(timed_out)?.map_err(http_error(HttpErrorKind::Connect))?;
        // Disable Nagle's algorithm: the connection carries only this one request.
        let _ = stream.set_nodelay(true);
        if !secure {
            return send(stream, request).await;
        }
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|error| http_error(HttpErrorKind::Unknown)(io::Error::other(error)))?;
        let encrypted =
            time::timeout(CONNECT_TIMEOUT, TlsConnector::from(self.tls.clone()).connect(name, stream)).await;
        send(encrypted.map_err(timed_out)?.map_err(http_error(HttpErrorKind::Connect))?, request).await
    }
}

fn http_error(kind: HttpErrorKind) -> impl Fn(io::Error) -> HttpError {
    move |error| HttpError::new(kind, error)
}

fn timed_out(error: time::error::Elapsed) -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, error)
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    mut request: HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let broken = |error| HttpError::new(HttpErrorKind::Request, error);
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // The connection task is aborted when the response body is dropped.
    let connection = ConnectionTask(tokio::spawn(async move { drop(connection.await) }).abort_handle());
    let authority =
        request.uri().authority().map(|authority| authority.as_str().to_owned()).unwrap_or_default();
    let host =
        HeaderValue::from_str(&authority).expect("the authority of a valid URL is a valid header value");
    request.headers_mut().insert(HOST, host);
    let path = request.uri().path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/"));
    *request.uri_mut() = Uri::from(path);
    let response = time::timeout(RESPONSE_TIMEOUT, sender.send_request(request))
        .await
        .map_err(timed_out)?
        .map_err(broken)?;
    Ok(response.map(|body| HttpResponseBody::new(ResponseBody { body, _connection: connection })))
}

#[async_trait]
impl HttpService for S3HttpClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send_request(request).await
    }
}

impl HttpConnector for S3HttpClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

/// Aborts the task that drives an HTTP connection when dropped.
struct ConnectionTask(AbortHandle);

impl Drop for ConnectionTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct ResponseBody {
    body: Incoming,
    _connection: ConnectionTask,
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = HttpError;
    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(
            frame.map(|frame| frame.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))),
        )
    }
    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
