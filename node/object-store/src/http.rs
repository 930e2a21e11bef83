//! HTTP client for the object store: hyper's connection pool, with the workspace's rustls.

#[cfg(test)]
mod tests;

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use http::Uri;
use http_body_util::BodyExt;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector as TcpConnector;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use node_locks::Mutex;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::{runtime, time};
use tower::{BoxError, Service};

const TCP_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time for name resolution, the TCP connection and the TLS handshake together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time until the response headers arrive. The largest request uploads a few megabytes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Amazon S3 closes a connection that is idle for about 20 seconds, so the pool closes it first.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

type PooledClient = Client<TimeoutConnector, HttpRequestBody>;

#[derive(Clone, Debug)]
pub(crate) struct S3HttpClient {
    connector: TimeoutConnector,
    /// The connection pool, and the runtime whose tasks drive its connections.
    pool: Arc<Mutex<Option<(runtime::Id, PooledClient)>>>,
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
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the crypto provider supports the default TLS versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut tcp = TcpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(TCP_CONNECT_TIMEOUT));
        S3HttpClient { connector: TimeoutConnector(HttpsConnector::from((tcp, tls))), pool: Arc::default() }
    }

    /// Returns the pool of the calling runtime. A connection makes progress only while the runtime that
    /// opened it is running, so a call from another runtime starts a new pool.
    fn pool(&self) -> PooledClient {
        let current = runtime::Handle::current().id();
        let mut pool = self.pool.lock();
        pool.take_if(|(owner, _)| *owner != current);
        let (_, client) = pool.get_or_insert_with(|| {
            let client = Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(IDLE_TIMEOUT)
                .build(self.connector.clone());
            (current, client)
        });
        client.clone()
    }
}

#[async_trait]
impl HttpService for S3HttpClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = time::timeout(RESPONSE_TIMEOUT, self.pool().request(request))
            .await
            .map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?
            .map_err(|error| HttpError::new(error_kind(&error), error))?;
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

impl HttpConnector for S3HttpClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

/// Classifies a failed request. The `object_store` crate always retries `Connect` and `Request` errors, which
/// covers a pooled connection that the server closes just as it is reused.
fn error_kind(error: &legacy::Error) -> HttpErrorKind {
    if !error.is_connect() {
        return HttpErrorKind::Request;
    }
    let timed_out = std::iter::successors(error.source(), |cause| (*cause).source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::TimedOut);
    if timed_out { HttpErrorKind::Timeout } else { HttpErrorKind::Connect }
}

/// Applies [`CONNECT_TIMEOUT`] to a connector, which has no time limit of its own for the TLS handshake.
#[derive(Clone, Debug)]
struct TimeoutConnector(HttpsConnector<TcpConnector>);

impl Service<Uri> for TimeoutConnector {
    type Response = <HttpsConnector<TcpConnector> as Service<Uri>>::Response;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = time::timeout(CONNECT_TIMEOUT, self.0.call(uri));
        Box::pin(async {
            connecting.await.map_err(|elapsed| io::Error::new(io::ErrorKind::TimedOut, elapsed))?
        })
    }
}
